//! The program `quorate-sidecar`.

/// How the program is linked. Cargo links it again when these change: hack/release/static.sh.
const _: Option<&str> = option_env!("QUORATE_LINK");
const _: &str = include_str!("../cold-code.ld");

fn main() -> anyhow::Result<()> {
    // Otherwise, in a pod that shares its process namespace, a process of the same user could read
    // the sidecar's token through /proc.
    #[cfg(target_os = "linux")]
    rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    quorate_tls::install();
    quorate_sidecar::commands::run()
}
