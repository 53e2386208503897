//! Gives each simulation a copy of the real process. So no static of a library carries over to the
//! next seed, and what was prepared before costs nothing.

use std::{
    fs::{self, File},
    io::{self, PipeReader, Write},
    os::{fd::AsRawFd, unix::process::ExitStatusExt},
    process::ExitStatus,
    thread,
};

/// A simulation that needs more processor time is in an endless loop.
const CPU_SECONDS: libc::rlimit = libc::rlimit {
    rlim_cur: 60,
    rlim_max: 60,
};

/// Futures are large in a debug build.
const STACK_BYTES: usize = 64 << 20;

/// A running copy.
pub struct Child {
    pid: libc::pid_t,
    result: PipeReader,
}

/// Runs `work` on a new thread of a copy of this process, which must have only one thread.
pub fn fork(is_silent: bool, work: impl FnOnce() -> String + Send + 'static) -> io::Result<Child> {
    assert_eq!(fs::read_dir("/proc/self/task")?.count(), 1);
    let ((result, mut writer), null) = (io::pipe()?, File::create("/dev/null")?);
    // SAFETY: no other thread exists that could hold a lock.
    match unsafe { libc::fork() } {
        -1 => return Err(io::Error::last_os_error()),
        0 => {}
        pid => return Ok(Child { pid, result }),
    }
    // SAFETY: the limit and the descriptors are valid, and no other thread reads the environment.
    unsafe {
        // The machine's certificates are no part of a simulation, and parsing them is slow.
        std::env::set_var("SSL_CERT_FILE", "/dev/null");
        std::env::remove_var("SSL_CERT_DIR");
        libc::setrlimit(libc::RLIMIT_CPU, &CPU_SECONDS);
        if is_silent {
            libc::dup2(null.as_raw_fd(), libc::STDOUT_FILENO);
            libc::dup2(null.as_raw_fd(), libc::STDERR_FILENO);
        }
    }
    let thread = thread::Builder::new().stack_size(STACK_BYTES);
    let thread = thread.spawn(move || writer.write_all(work().as_bytes()));
    let has_failed = !matches!(thread.map(thread::JoinHandle::join), Ok(Ok(Ok(()))));
    std::process::exit(has_failed.into())
}

impl Child {
    /// Waits for the result of the work.
    pub fn wait(self) -> io::Result<String> {
        let (result, mut status) = (io::read_to_string(self.result), 0);
        // SAFETY: the pointer is to a local variable.
        unsafe { libc::waitpid(self.pid, &raw mut status, 0) };
        match status {
            0 => result,
            _ => Err(io::Error::other(ExitStatus::from_raw(status).to_string())),
        }
    }
}
