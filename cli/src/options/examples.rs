//! The examples at the end of the help of each everyday command.

use clap::Command;

/// The command, what its example does, and the arguments of the example.
#[rustfmt::skip]
const EXAMPLES: &[(&str, &str, &str)] = &[
    ("status", "See which configs and workloads need attention", "-A"),
    ("status", "See why a change has stopped, and what to do", "deployment/web"),
    ("watch", "Fail a pipeline unless the change runs", "web --timeout 10m"),
    ("explain", "See each value with its origin", "web"),
    ("explain", "See the values below one key", "web pool.size"),
    ("explain", "Find every config that names a host", "--search db.example.com -A"),
    ("history", "See what has changed in the last hour", "-A --since 1h"),
    ("history", "See all keys and revisions of one config's changes", "web -o wide"),
    ("diff", "Preview a pull request", "-R -f deploy/ --exit-code"),
    ("diff", "Compare staging with production", "web -n staging --to-namespace production"),
    ("diff", "Compare all configs of a namespace in two clusters", "--context eu --to-context us -n shop"),
    ("diff", "See the change that was rolled back", "web --to rejected"),
    ("dashboard", "Show all namespaces", "-A"),
    ("dashboard", "Show staging, and compare it with production", "-n staging --to-namespace production"),
    ("protect", "See what protection would do for each workload", "-A"),
    ("protect", "Turn it on for one", "deployment/web --apply"),
    ("gates", "Try the gates before a change depends on them", "web"),
    ("undo", "Roll the last change back, and wait for the pods", "web --wait"),
    ("rollback", "Go back to revision 7", "web --to 7 --wait"),
    ("unpin", "Deliver the corrected content after a rollback", "web --wait"),
    ("retry", "Try a change again after an outage", "deployment/web --wait"),
    ("promote", "Skip the remaining canary steps", "web"),
    ("abort", "Stop the change that is being tried", "web --wait"),
    ("allow", "Let a held change pass", "web"),
    ("pause", "Keep a rollout at its current step", "web"),
    ("resume", "Approve a change that waits at a pause step", "web --wait"),
    ("erase", "Delete the earlier values of a leaked password", "secret/db"),
    ("import", "Print a config for a ConfigMap", "configmap/web"),
    ("adopt", "See how a workload would switch to a config", "deployment/web --config web"),
    ("check", "Check the installation, with a trial pod", "--trial-pod"),
    ("lint", "Check a tree of manifests whose Secrets are not in Git", "-R -f deploy/ --allow-missing"),
    ("render", "Print the files that pods would read", "-f web.yaml"),
    ("dev", "Run an application on your machine with its files", "-f web.yaml --directory config -- ./web"),
    ("inject", "Print a workload with its sidecar", "-f deployment.yaml"),
];

/// Adds the examples to the help of their commands.
pub fn added(program: Command) -> Command {
    let heading = *program.get_styles().get_header();
    program.mut_subcommands(|command| {
        let own = EXAMPLES
            .iter()
            .filter(|(name, ..)| *name == command.get_name());
        let own: Vec<_> = own
            .map(|(name, purpose, arguments)| {
                format!("  # {purpose}\n  kubectl quorate {name} {arguments}")
            })
            .collect();
        if own.is_empty() {
            return command;
        }
        command.after_help(format!(
            "{heading}Examples:{heading:#}\n{}",
            own.join("\n\n")
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options;

    #[test]
    fn each_example_is_in_the_help_and_is_valid() {
        let parse = |line: &str| options::parse(line.split(' ').map(Into::into));
        for (name, _, arguments) in EXAMPLES {
            let line = format!("quorate {name} {arguments}");
            parse(&line).unwrap_or_else(|error| panic!("{line}: {error}"));
            for flag in ["-h", "--help"] {
                let help = parse(&format!("quorate {name} {flag}")).unwrap_err();
                assert!(help.to_string().contains(&line), "{help}");
            }
        }
    }
}
