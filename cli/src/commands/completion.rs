//! `completion`: scripts for shells, and the answers that kubectl's own completion asks for.

use clap::{Command, CommandFactory};
use clap_complete::Shell;
use k8s_openapi::{NamespaceResourceScope, api::coordination::v1::Lease};
use kube::{
    Api, Resource, ResourceExt,
    api::{ListParams, ObjectMeta, PartialObjectMeta},
};
use quorate_crds::{
    ClusterQuorum, DistributedConfig, DistributedCounter, DistributedQueue, names::LOCK,
};
use serde::de::DeserializeOwned;

use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Exit, Result},
    options::{Options, Target},
    printer::write_stdout,
};

/// Prints the completion script of a shell for `kubectl-quorate`.
///
/// # Errors
/// Fails when standard output cannot be written.
pub fn script(shell: Shell) -> Result {
    let mut command = Options::command().bin_name("kubectl-quorate");
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "kubectl-quorate", &mut script);
    let script = String::from_utf8(script).map_err(|error| CliError::new(error.to_string()))?;
    write_stdout(&script)?;
    Ok(Exit::Ok)
}

/// Prints the completions for `kubectl_complete-quorate`: one per line, then a directive for
/// kubectl.
///
/// # Errors
/// Fails when standard output cannot be written.
pub async fn answer(arguments: &[String], target: &Target) -> Result {
    let mut candidates = candidates(&mut Options::command(), arguments);
    if let Some(kind) = candidates.kind {
        candidates
            .values
            .extend(object_names(kind, target, arguments).await);
    }
    let last = arguments.last().map_or_default(String::as_str);
    candidates.values.retain(|value| value.starts_with(last));
    // Directives of Cobra. 0: complete file names too; 4: do not.
    let directive = if candidates.files { 0 } else { 4 };
    candidates.values.push(format!(":{directive}\n"));
    write_stdout(&candidates.values.join("\n"))?;
    Ok(Exit::Ok)
}

/// The completions of the last argument.
#[derive(Debug, Default, PartialEq, Eq)]
struct Candidates {
    values: Vec<String>,
    /// The kind of objects whose names complete it.
    kind: Option<ObjectKind>,
    /// Whether file names complete it.
    files: bool,
}

/// The kind of objects whose names are completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ObjectKind {
    Configs,
    Locks,
    Counters,
    Queues,
    ClusterQuorums,
}

fn candidates(command: &mut Command, arguments: &[String]) -> Candidates {
    command.build();
    let (last, before) = arguments
        .split_last()
        .map_or(("", &[][..]), |(last, before)| (last.as_str(), before));
    let (mut current, mut positionals, mut pending) = (&*command, 0, None);
    for argument in before {
        if pending.take().is_some() {
            continue;
        }
        if argument.starts_with('-') {
            pending = option(current, argument).filter(|_| !argument.contains('='));
        } else if let Some(next) = current.find_subcommand(argument) {
            current = next;
        } else {
            positionals += 1;
        }
    }
    if let Some(option) = pending {
        let values = option
            .get_possible_values()
            .iter()
            .map(|value| value.get_name().to_owned())
            .collect();
        let files = matches!(
            option.get_id().as_str(),
            "filename" | "kubeconfig" | "directory" | "parameters"
        );
        return Candidates {
            values,
            files,
            kind: None,
        };
    }
    if last.starts_with('-') {
        let long = current
            .get_arguments()
            .filter(|argument| !argument.is_hide_set())
            .filter_map(clap::Arg::get_long);
        return Candidates {
            values: long.map(|name| format!("--{name}")).collect(),
            ..Candidates::default()
        };
    }
    if current.has_subcommands() {
        let visible = current.get_subcommands().filter(|sub| !sub.is_hide_set());
        return Candidates {
            values: visible.map(|sub| sub.get_name().to_owned()).collect(),
            ..Candidates::default()
        };
    }
    // The command of `lock run` has any number of arguments.
    let trailing = || {
        current
            .get_positionals()
            .last()
            .filter(|argument| argument.is_last_set())
    };
    let argument = current.get_positionals().nth(positionals).or_else(trailing);
    let values = argument.map_or_default(clap::Arg::get_possible_values);
    Candidates {
        values: values
            .iter()
            .map(|value| value.get_name().to_owned())
            .collect(),
        kind: argument.and_then(|argument| match argument.get_id().as_str() {
            "name" => Some(ObjectKind::Configs),
            "lock" => Some(ObjectKind::Locks),
            "counter" => Some(ObjectKind::Counters),
            "queue" => Some(ObjectKind::Queues),
            "set" => Some(ObjectKind::ClusterQuorums),
            _ => None,
        }),
        files: argument.is_some_and(|argument| argument.get_id() == "command"),
    }
}

/// The option of a flag, if it takes a value.
fn option<'c>(command: &'c Command, flag: &str) -> Option<&'c clap::Arg> {
    let mut options = command
        .get_arguments()
        .filter(|argument| argument.get_action().takes_values());
    options.find(|argument| {
        let long = argument
            .get_long()
            .is_some_and(|name| flag == format!("--{name}"));
        long || argument
            .get_short()
            .is_some_and(|letter| flag == format!("-{letter}"))
    })
}

/// Lists object names in the cluster and namespace that the arguments select. Returns none on
/// errors.
async fn object_names(kind: ObjectKind, target: &Target, arguments: &[String]) -> Vec<String> {
    let value_of = |flags: [&str; 2]| {
        let after = arguments
            .windows(2)
            .find(|pair| flags.contains(&pair[0].as_str()))
            .map(|pair| pair[1].clone());
        after.or_else(|| {
            arguments.iter().find_map(|argument| {
                argument
                    .strip_prefix(&format!("{}=", flags[1]))
                    .map(str::to_owned)
            })
        })
    };
    let target = Target {
        namespace: value_of(["-n", "--namespace"]).or_else(|| target.namespace.clone()),
        context: value_of(["--context", "--context"]).or_else(|| target.context.clone()),
        kubeconfig: value_of(["--kubeconfig", "--kubeconfig"])
            .map(Into::into)
            .or_else(|| target.kubeconfig.clone()),
        cluster: value_of(["--cluster"; 2]),
        user: value_of(["--user"; 2]),
        as_user: value_of(["--as"; 2]),
        as_group: value_of(["--as-group"; 2]).into_iter().collect(),
        ..target.clone()
    };
    let Ok(cluster) = Cluster::connect(&target) else {
        return Vec::new();
    };
    match kind {
        ObjectKind::Configs => list_names::<DistributedConfig>(&cluster, |_| true).await,
        ObjectKind::Counters => list_names::<DistributedCounter>(&cluster, |_| true).await,
        ObjectKind::Queues => list_names::<DistributedQueue>(&cluster, |_| true).await,
        ObjectKind::ClusterQuorums => list_names::<ClusterQuorum>(&cluster, |_| true).await,
        // Most Leases are not Quorate locks.
        ObjectKind::Locks => {
            let is_lock = |meta: &ObjectMeta| {
                meta.annotations
                    .as_ref()
                    .is_some_and(|all| all.contains_key(LOCK))
            };
            list_names::<Lease>(&cluster, is_lock).await
        }
    }
}

async fn list_names<K>(cluster: &Cluster, is_selected: impl Fn(&ObjectMeta) -> bool) -> Vec<String>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + std::fmt::Debug
        + DeserializeOwned,
{
    let api: Api<PartialObjectMeta<K>> =
        Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let (all, mut names) = (ListParams::default(), Vec::new());
    let listed = quorate_client::list(&api, &all, |raw| {
        if let Ok(object) = raw.parse()
            && is_selected(&object.metadata)
        {
            names.push(object.name_any());
        }
    });
    // A shell has no place for an error.
    let _ = call("list", listed).await;
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complete(line: &str) -> Candidates {
        let values: Vec<String> = line.split(' ').map(str::to_owned).collect();
        candidates(&mut Options::command(), &values)
    }

    #[test]
    fn subcommands_options_and_values_are_completed() {
        let has =
            |line: &str, value: &str| complete(line).values.iter().any(|offered| offered == value);
        assert!(has("", "status") && has("-n shop ", "lint") && !has("", "__complete"));
        assert!(has("promote --", "--force") && has("promote --", "--namespace"));
        assert!(has("-o ", "json") && has("status web -o ", "yaml"));
        assert!(has("completion ", "fish") && has("lock ", "run") && has("counter ", "add"));
        assert!(has("lock run --", "--permits") && !has("", "__exec"));
    }

    #[test]
    fn object_and_file_names_are_completed() {
        for line in ["status ", "-n shop explain ", "rollback --to 3 "] {
            assert_eq!(complete(line).kind, Some(ObjectKind::Configs), "{line}");
        }
        assert_eq!(
            (complete("explain web ").kind, complete("diff web ").kind),
            (None, None)
        );
        for line in [
            "lock run --ttl 5s ",
            "lock show ",
            "-n shop lock release --force ",
        ] {
            assert_eq!(complete(line).kind, Some(ObjectKind::Locks), "{line}");
        }
        assert_eq!(complete("counter add ").kind, Some(ObjectKind::Counters));
        assert_eq!(
            complete("queue receive --wait 20s ").kind,
            Some(ObjectKind::Queues)
        );
        assert!(
            complete("lock run x -- ").files
                && complete("lock run x -- tar -c ").files
                && !complete("lock run ").files
        );
        assert!(complete("lint -f ").files && !complete("status ").files);
    }
}
