//! The chart's policies that take part in coordination: `fencing`, `locks` and `writers`.

use quorate_crds::names::{FENCING_TOKEN, LOCK, REDLOCK, RENEWAL, WRITER};
use serde_json::Value;

use crate::{Status, User, request::Target};

pub fn admit(
    target: &Target,
    user: &User,
    old: Option<&Value>,
    new: Option<&Value>,
) -> Result<(), Status> {
    let (kind, old) = (target.kind, old.unwrap_or(&Value::Null));
    let is_forged =
        |signature: Option<&str>| signature.is_some() && signature != user.pod_uid.as_deref();
    let (policy, is_denied) = match (kind.name.as_str(), new) {
        ("Lease", None) => {
            let holder = old["spec"]["holderIdentity"].as_str().unwrap_or_default();
            let is_held = annotation(old, LOCK).is_some() && !holder.is_empty();
            ("locks", is_held || annotation(old, REDLOCK).is_some())
        }
        ("Lease", Some(new)) => {
            let differs = |name: &&str| annotation(old, name) != annotation(new, name);
            let is_changed = [WRITER, LOCK, RENEWAL].iter().any(differs);
            ("writers", is_changed && is_forged(annotation(new, WRITER)))
        }
        ("DistributedCounter", Some(new)) if target.is_status => {
            let signature = new["status"]["lastWrite"]["uid"].as_str();
            (
                "writers",
                is_forged(signature) && old["status"] != new["status"],
            )
        }
        (name, Some(new)) if name == "Secret" || kind.schema.is_some() => {
            ("fencing", token(new)? < token(old)?)
        }
        _ => return Ok(()),
    };
    if is_denied {
        return Err(Status(
            403,
            "Forbidden",
            format!("denied by quorate-{policy}"),
        ));
    }
    Ok(())
}

fn annotation<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    object["metadata"]["annotations"][name].as_str()
}

fn token(object: &Value) -> Result<Option<u64>, Status> {
    let token = annotation(object, FENCING_TOKEN)
        .map(str::parse)
        .transpose();
    token.map_err(|_| Status::invalid("the token must be a whole number"))
}
