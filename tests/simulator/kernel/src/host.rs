//! The real process of a simulation. Each seed has its own, so that no static of a library carries
//! over. libfaketime gives it its wall clock and its `getrandom`.

use std::{
    fs::{self, File},
    hash::{DefaultHasher, Hasher},
    io,
    os::unix::fs::FileExt,
    path::Path,
    process::Command,
    thread,
    time::{Duration, UNIX_EPOCH},
};

use rustix::process::{Resource, Rlimit, setrlimit};

use crate::EPOCH;

/// A simulation that needs more processor time is in an endless loop.
const CPU_SECONDS: Rlimit = Rlimit {
    current: Some(60),
    maximum: Some(60),
};

/// Futures are large in a debug build.
const STACK_BYTES: usize = 64 << 20;

const CLOCK_FILE: &str = "wall-clock";

/// Returns a command that runs this program again, in an empty folder, as the host of a seed.
pub fn command(libfaketime: &Path, folder: &Path, seed: u64) -> io::Result<Command> {
    fs::write(folder.join(CLOCK_FILE), EPOCH.to_string())?;
    // libfaketime's generator needs an odd seed of 63 well mixed bits.
    let mut mixed = DefaultHasher::new();
    mixed.write_u64(seed);
    // Unlike the program's path, this stays the same file during a build.
    let mut command = Command::new("/proc/self/exe");
    command
        .current_dir(folder)
        .env("LD_PRELOAD", libfaketime)
        // This seeds hash maps, and through them Tokio's `select!`.
        .env("FAKERANDOM_SEED", (mixed.finish() >> 1 | 1).to_string())
        .env_remove("FAKETIME")
        .env("FAKETIME_TIMESTAMP_FILE", CLOCK_FILE)
        .env("FAKETIME_FMT", "%s")
        .env("FAKETIME_NO_CACHE", "1")
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
        .env("NO_FAKE_STAT", "1")
        .env("TZ", "UTC0")
        // The machine's certificates are no part of a simulation, and parsing them is slow.
        .env("SSL_CERT_FILE", "/dev/null")
        .env_remove("SSL_CERT_DIR");
    Ok(command)
}

/// Runs the simulation of a process that [`command`] has started.
pub fn run<T: Send + 'static>(simulation: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    if UNIX_EPOCH.elapsed().ok() != Some(Duration::from_secs(EPOCH.unsigned_abs())) {
        return Err(io::Error::other("libfaketime has not set the wall clock"));
    }
    setrlimit(Resource::Cpu, CPU_SECONDS)?;
    let thread = thread::Builder::new().stack_size(STACK_BYTES);
    let result = thread.spawn(simulation)?.join();
    result.map_err(|_| io::Error::other("the simulation has panicked"))
}

/// The file that libfaketime reads whenever somebody asks for the time of day.
pub(crate) struct WallClock(File);

impl WallClock {
    pub fn open() -> io::Result<Self> {
        File::options().write(true).open(CLOCK_FILE).map(Self)
    }

    /// Sets the time since 1970. All texts have the same length, so nothing of the last one stays.
    pub fn set(&self, time: Duration) -> io::Result<()> {
        let text = format!("{}.{:09}", time.as_secs(), time.subsec_nanos());
        self.0.write_all_at(text.as_bytes(), 0)
    }
}
