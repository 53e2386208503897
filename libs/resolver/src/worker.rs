//! A worker as its parent sees it.

use std::{
    env,
    io::{self, BufReader, BufWriter, Read, Write},
    process::{Child, Command, ExitStatus, Stdio},
    time::Duration,
};

use quorate_resolve::{Location, Problem, ProblemKind, Problems, Resolution};

use crate::{
    ARGUMENT, Job, Limits, kernel,
    wire::{self, Reply},
};

/// Resolves one config at a time. Its process starts with the first job, and is replaced after it
/// has ended.
pub struct Worker {
    limits: Limits,
    process: Option<Process>,
}

/// The result of a job.
pub struct Outcome {
    /// The files, or the problems. A job past a limit has one of [`ProblemKind::LimitExceeded`].
    pub result: Result<Resolution, Problems>,
    /// The CPU time of the job; `None` if it went past a limit.
    pub cpu_time: Option<Duration>,
}

impl Worker {
    /// Creates a worker without a process.
    #[must_use]
    pub const fn new(limits: Limits) -> Self {
        Self {
            limits,
            process: None,
        }
    }

    /// Runs a job, and blocks until it is done or past a limit.
    ///
    /// # Errors
    /// The process cannot start, has a bug, or was killed. That says nothing about the input.
    pub fn run(&mut self, job: &Job) -> io::Result<Outcome> {
        let running = self
            .process
            .take_if(|process| matches!(process.0.try_wait(), Ok(None)));
        let mut process = running.map_or_else(|| Process::start(self.limits), Ok)?;
        let mut at = Location::Whole;
        if let Ok((outcome, is_spent)) = process.exchange(job, &mut at) {
            self.process = (!is_spent).then_some(process);
            return Ok(outcome);
        }
        let (status, last_words) = process.end()?;
        let limit = self.exceeded(status, &last_words).ok_or_else(|| {
            io::Error::other(format!("it ended ({status}) {last_words}").trim_end())
        })?;
        let problem = Problem::new(
            ProblemKind::LimitExceeded,
            format!("{} needs {limit}", subject(&at)),
        );
        Ok(Outcome {
            result: Err(Problems(vec![problem.within(at)])),
            cpu_time: None,
        })
    }

    /// Names the limit that has ended a process, and what to do.
    fn exceeded(&self, status: ExitStatus, last_words: &str) -> Option<String> {
        let Limits {
            cpu_seconds,
            memory_mib,
        } = self.limits;
        let (limit, value, variable) = if kernel::is_out_of_cpu(status) {
            (
                format!("{cpu_seconds} s of CPU time"),
                "cpuSeconds",
                Limits::CPU_VARIABLE,
            )
        } else if last_words.contains("overflowed its stack") {
            return Some("more than the limit of the stack; nest it less deeply".to_owned());
        } else if last_words.contains("memory allocation") || kernel::is_fault(status) {
            (
                format!("{memory_mib} MiB of memory"),
                "memoryMiB and resources.limits.memory",
                Limits::MEMORY_VARIABLE,
            )
        } else {
            return None;
        };
        Some(format!(
            "more than the limit of {limit}, with the work before it; simplify it, or raise \
             operator.resolver.{value} in the chart ({variable} for the plugin)"
        ))
    }
}

/// A problem names its layer or file by itself.
fn subject(at: &Location) -> String {
    match at {
        Location::File(_, part) if **part == Location::Whole => "rendering it".to_owned(),
        Location::File(_, part) | Location::Layer(_, part) => subject(part),
        Location::Schema => "validation.schema".to_owned(),
        Location::Rule(index) => format!("rule {}", index + 1),
        Location::Field(field) => format!("spec.{field}"),
        Location::Whole => "reading it".to_owned(),
    }
}

struct Process(Child);

impl Process {
    fn start(limits: Limits) -> io::Result<Self> {
        // This is the running program even after its file was replaced.
        let program = if cfg!(target_os = "linux") {
            "/proc/self/exe".into()
        } else {
            env::current_exe()?
        };
        let mut process = Command::new(program)
            .arg(ARGUMENT)
            .env("RUST_BACKTRACE", "0")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map(Self)?;
        wire::write(pipe(&mut process.0.stdin)?, &limits)?;
        Ok(process)
    }

    /// Returns the outcome, and whether the process is spent. `at` follows the work.
    fn exchange(&mut self, job: &Job, at: &mut Location) -> io::Result<(Outcome, bool)> {
        let mut input = BufWriter::new(pipe(&mut self.0.stdin)?);
        wire::write_bytes(&mut input, &job.0)?;
        input.flush()?;
        let output = &mut BufReader::new(pipe(&mut self.0.stdout)?);
        loop {
            match wire::read(output)? {
                Reply::At(part) => *at = part,
                Reply::Done {
                    result,
                    cpu_time,
                    is_spent,
                } => {
                    let result = match result {
                        Err(problems) => Err(problems),
                        Ok(notes) => Ok(Resolution {
                            bundle: wire::read_bundle(output)?,
                            notes: *notes,
                        }),
                    };
                    return Ok((
                        Outcome {
                            result,
                            cpu_time: Some(cpu_time),
                        },
                        is_spent,
                    ));
                }
            }
        }
    }

    /// Closes the pipes, which ends a process that still runs. Returns its status and its standard
    /// error.
    fn end(mut self) -> io::Result<(ExitStatus, String)> {
        self.0.stdout = None;
        let (status, mut last_words) = (self.0.wait()?, String::new());
        pipe(&mut self.0.stderr)?
            .take(1024)
            .read_to_string(&mut last_words)?;
        Ok((status, last_words))
    }
}

fn pipe<T>(end: &mut Option<T>) -> io::Result<&mut T> {
    end.as_mut().ok_or_else(|| io::ErrorKind::BrokenPipe.into())
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
