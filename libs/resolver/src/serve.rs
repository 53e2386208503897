//! The main loop of a worker process.

use std::{
    convert::Infallible,
    env,
    io::{self, Write},
    panic, process,
    sync::Once,
};

use quorate_resolve::{Bundle, Problem, ProblemKind, Problems, Resolution, resolve_observed};

use crate::{
    ARGUMENT, Job, Limits, kernel,
    wire::{self, Reply},
};

/// The memory that a worker may keep after a job. The next job has that much less.
const MAX_GROWTH: u64 = 4 << 20;

/// If this process was started as a worker, serves jobs until its parent ends, and exits.
pub fn serve_if_worker() {
    if env::args_os().nth(1).is_none_or(|first| first != ARGUMENT) {
        return;
    }
    // A panic's message may hold a Secret. Standard error is read only after the end, so panics
    // that libraries catch must not fill it.
    let once = Once::new();
    panic::set_hook(Box::new(move |panic| {
        if let Some(place) = panic.location() {
            once.call_once(|| eprintln!("panic at {place}"));
        }
    }));
    let Err(error) = serve();
    let _ = writeln!(io::stderr(), "{error}");
    process::exit(1);
}

fn serve() -> io::Result<Infallible> {
    let input = &mut io::stdin().lock();
    let limits: Limits = wire::read(input)?;
    let at_start = kernel::address_space();
    kernel::confine(at_start.map(|bytes| bytes + (u64::from(limits.memory_mib) << 20)))?;
    loop {
        kernel::allow_cpu(limits.cpu_seconds)?;
        let began = kernel::cpu_time();
        let result = resolve(Job(wire::read_bytes(input)?));
        let done = Reply::Done {
            result: result
                .as_ref()
                .map(|done| Box::new(done.notes.clone()))
                .map_err(Clone::clone),
            cpu_time: kernel::cpu_time().saturating_sub(began),
            is_spent: kernel::address_space() > at_start.map(|bytes| bytes + MAX_GROWTH),
        };
        send(&done, result.as_ref().ok().map(|done| &done.bundle))?;
    }
}

fn resolve(job: Job) -> Result<Resolution, Problems> {
    // Nothing but depth keeps JSON that this program wrote from being read.
    let (config, sources, published) = job.decode().map_err(|_| {
        let reason = "an inline layer or the schema is nested deeper than 64 levels";
        Problems(vec![Problem::new(ProblemKind::SourceInvalid, reason)])
    })?;
    // If the parent is gone, the last reply fails too.
    resolve_observed(&config, &sources, published.as_ref(), &|part| {
        drop(send(&Reply::At(part), None));
    })
}

fn send(reply: &Reply, bundle: Option<&Bundle>) -> io::Result<()> {
    let mut output = io::BufWriter::new(io::stdout().lock());
    wire::write(&mut output, reply)?;
    if let Some(bundle) = bundle {
        wire::write_bundle(&mut output, bundle)?;
    }
    output.flush()
}
