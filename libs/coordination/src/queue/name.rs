//! Ids of messages, which are the names of their QueueItems: the queue's name, a '.', and the name
//! the message was sent under, or its hash if an object cannot have that name.

use quorate_crds::head::hex;
use sha2::{Digest, Sha256};

use super::limits::{Invalid, is_label};

/// The most characters of an object's name.
const LONGEST_OBJECT: usize = 253;
/// The most characters of a message's name.
const LONGEST_NAME: usize = 255;
/// The prefix of hashed names.
const HASHED: &str = "sha256-";

/// Returns the id of a message sent under `name`.
pub(super) fn message_id(queue: &str, name: &str) -> Result<String, Invalid> {
    let characters = name.chars().count();
    if !(1..=LONGEST_NAME).contains(&characters) {
        return Err(Invalid::Name { characters });
    }
    // A name with the prefix of hashes is hashed too, so that it cannot collide with another name's
    // hash.
    let plain = name.split('.').all(is_label) && !name.starts_with(HASHED);
    let object = format!("{queue}.{name}");
    if plain && object.len() <= LONGEST_OBJECT {
        return Ok(object);
    }
    Ok(format!(
        "{queue}.{HASHED}{}",
        &hex(&Sha256::digest(name))[..40]
    ))
}

/// Checks that a message of this queue can have this id.
pub(super) fn check_id(queue: &str, id: &str) -> Result<(), Invalid> {
    let of = id
        .strip_prefix(queue)
        .and_then(|rest| rest.strip_prefix('.'));
    let good = id.len() <= LONGEST_OBJECT && of.is_some_and(|own| own.split('.').all(is_label));
    if good {
        Ok(())
    } else {
        Err(Invalid::Message {
            id: id.to_owned(),
            queue: queue.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_message_name_maps_to_its_own_id() {
        assert_eq!(
            message_id("mails", "order-7.eu").unwrap(),
            "mails.order-7.eu"
        );
        let long = "x".repeat(255);
        let names = [
            "a",
            "A",
            "a b",
            "ä",
            "a_b",
            "-",
            "a..b",
            "sha256-",
            &long,
            &long[1..],
            "/../etc",
            "\0",
        ];
        let mut objects: Vec<String> = names
            .iter()
            .map(|name| message_id("mails", name).unwrap())
            .collect();
        let hash = objects[1].strip_prefix("mails.").unwrap().to_owned();
        objects.push(message_id("mails", &hash).unwrap());
        for object in &objects {
            assert_eq!(check_id("mails", object), Ok(()), "{object}");
            assert_eq!(crate::lock::object_name(object), Ok(()), "{object}");
        }
        let count = objects.len();
        objects.sort();
        objects.dedup();
        assert_eq!(objects.len(), count);
        assert!(message_id("mails", "").is_err() && message_id("mails", &"x".repeat(256)).is_err());
    }

    #[test]
    fn messages_of_other_queues_are_rejected() {
        for id in [
            "mail.a",
            "mails",
            "mails.",
            "mailsx.a",
            "a.mails",
            "mails.A",
            "mails.a/b",
        ] {
            let error = check_id("mails", id).unwrap_err().to_string();
            assert!(error.contains("is not a message of queue mails"), "{error}");
        }
    }
}
