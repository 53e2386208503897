//! The identity of this process, which other clients of a lock, counter or queue see.

use quorate_coordination::{Process, Session, TERMINATION_LOG};

use crate::{
    cluster::Cluster,
    exit::{CliError, Result},
    printer::note,
};

/// The longest identity that the coordination library accepts, in characters.
const MAX_CHARS: usize = 200;

/// Creates a session: identified by the pod's name in a pod, by `user@machine` elsewhere.
///
/// # Errors
/// Fails when the system has no random numbers.
pub fn session(cluster: &Cluster) -> Result<Session> {
    #[cfg(windows)]
    let machine = std::env::var("COMPUTERNAME").unwrap_or_else(|_| "windows".into());
    #[cfg(unix)]
    let machine = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let process = ProcessIdentity::of(|name| std::env::var(name).ok(), &machine);
    let mut session = Session::new(&process.identity)
        .map_err(|error| CliError::new(format!("no random numbers: {error}")))?;
    session.signs = cluster.has_pod_token;
    Ok(match process.pod {
        Some((pod, uid, container)) => session.with_process(Process::of_pod(pod, uid, container)),
        None => session,
    })
}

/// Creates a session whose locks are released when its container ends, if the container is named.
///
/// # Errors
/// Fails when the system has no random numbers.
pub fn holder_session(cluster: &Cluster) -> Result<Session> {
    let mut session = session(cluster)?;
    if let Some(process) = &mut session.process
        && process.container.is_some()
        && let Err(error) = process.mark_instance(TERMINATION_LOG)
    {
        note(&format!(
            "{TERMINATION_LOG} cannot be written: {error}: if this container crashes, others wait \
             until the lock expires or the pod ends"
        ));
    }
    Ok(session)
}

/// The identity that the environment variables give.
#[derive(Debug, PartialEq, Eq)]
struct ProcessIdentity {
    identity: String,
    /// The pod's name and UID, and the container's name if known.
    pod: Option<(String, String, Option<String>)>,
}

impl ProcessIdentity {
    fn of(environment: impl Fn(&str) -> Option<String>, machine: &str) -> Self {
        let variable = |name: &str| environment(name).filter(|value| !value.is_empty());
        let pod = variable("POD_NAME");
        let user = variable("USER").or_else(|| variable("USERNAME"));
        let identity = pod.clone().unwrap_or_else(|| match user {
            Some(user) => format!("{user}@{machine}"),
            None => machine.to_owned(),
        });
        let plain = identity.chars().map(|c| {
            if c.is_control() || c.is_whitespace() {
                '-'
            } else {
                c
            }
        });
        let identity = plain.take(MAX_CHARS).collect();
        // Without the UID, an earlier pod of this name could be meant.
        let pod = pod.and_then(|pod| Some((pod, variable("POD_UID")?, variable("CONTAINER_NAME"))));
        Self { identity, pod }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(environment: &[(&str, &str)]) -> ProcessIdentity {
        let variable = |name: &str| {
            environment
                .iter()
                .find(|(n, _)| *n == name)
                .map(|(_, value)| (*value).to_owned())
        };
        ProcessIdentity::of(variable, "laptop")
    }

    #[test]
    fn the_identity_is_the_pod_or_the_user() {
        let pod = [
            ("POD_NAME", "web-0"),
            ("POD_UID", "u"),
            ("CONTAINER_NAME", "app"),
            ("USER", "root"),
        ];
        let of_pod = |container: Option<&str>| {
            Some(("web-0".into(), "u".into(), container.map(str::to_owned)))
        };
        assert_eq!(
            of(&pod),
            ProcessIdentity {
                identity: "web-0".into(),
                pod: of_pod(Some("app"))
            }
        );
        assert_eq!(of(&pod[..2]).pod, of_pod(None));
        assert_eq!(
            of(&pod[..1]),
            ProcessIdentity {
                identity: "web-0".into(),
                pod: None
            }
        );
        assert_eq!(
            of(&[("USER", "al ice"), ("POD_NAME", "")]).identity,
            "al-ice@laptop"
        );
        assert_eq!(of(&[]).identity, "laptop");
    }
}
