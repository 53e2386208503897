//! What `lock run` does in one way on Linux, and in another on macOS and other Unix systems.

#[cfg(target_os = "linux")]
pub use linux::{end_with_parent, is_ignored, this_program};
#[cfg(not(target_os = "linux"))]
pub use posix::{end_with_parent, is_ignored, this_program};

#[cfg(target_os = "linux")]
mod linux {
    use std::{fs, io, process::Command};

    use rustix::process::{Signal, set_parent_process_death_signal};

    /// Returns a command that starts this program, even if its file was replaced.
    #[expect(clippy::unnecessary_wraps, reason = "it can fail on other systems")]
    pub fn this_program() -> io::Result<Command> {
        Ok(Command::new("/proc/self/exe"))
    }

    /// Asks for SIGKILL at the end of the parent, in case the guardian is killed with it.
    pub fn end_with_parent() -> rustix::io::Result<()> {
        set_parent_process_death_signal(Some(Signal::KILL))
    }

    /// Returns whether this process ignores a signal.
    pub fn is_ignored(signal: Signal) -> bool {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
        mask.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok())
            .is_some_and(|mask| mask & (1 << (signal.as_raw() - 1)) != 0)
    }
}

// Linux compiles this module too, so that each build checks it.
#[cfg_attr(target_os = "linux", allow(dead_code))]
mod posix {
    use std::{env, io, process::Command};

    use rustix::process::Signal;

    /// Returns a command that starts this program.
    pub fn this_program() -> io::Result<Command> {
        env::current_exe().map(Command::new)
    }

    /// Does nothing: only the guardian ends the command.
    #[allow(clippy::unnecessary_wraps, reason = "it can fail on Linux")]
    pub const fn end_with_parent() -> rustix::io::Result<()> {
        Ok(())
    }

    /// Returns whether this process ignores a signal. `sigaction` would need unsafe code.
    pub fn is_ignored(signal: Signal) -> bool {
        is_ignored_by(&mut Command::new("/bin/sh"), signal)
    }

    /// A shell cannot trap a signal that was ignored at its start.
    fn is_ignored_by(shell: &mut Command, signal: Signal) -> bool {
        let probe = format!("trap 'exit 1' {0}; kill -{0} $$; exit 0", signal.as_raw());
        shell
            .args(["-c", &probe])
            .output()
            .is_ok_and(|output| output.status.success())
    }

    #[test]
    fn a_shell_shows_which_signals_are_ignored() {
        let under_nohup = |signal| is_ignored_by(Command::new("nohup").arg("sh"), signal);
        assert!(under_nohup(Signal::HUP) && !under_nohup(Signal::USR1));
    }
}
