//! Restarts a program as kubelet would, and copies what it does into the history.

use std::{
    fs::File,
    io::{BufRead, BufReader},
    path::PathBuf,
};

use anyhow::Result;
use quorate_harness::process::Process;

use crate::{
    files::FileReader,
    history::{History, Mark},
};

/// How a program is started.
pub struct Launch {
    pub name: String,
    pub program: PathBuf,
    pub arguments: Vec<String>,
    pub environment: Vec<(&'static str, String)>,
    pub log: PathBuf,
}

impl Launch {
    fn start(&self) -> Result<Process> {
        Process::start(&self.program, &self.arguments, &self.environment, &self.log)
    }
}

pub struct Supervised {
    pub launch: Launch,
    pub process: Process,
    /// The address of `/metrics`.
    pub address: Option<String>,
    pub is_leader: bool,
    /// The files of a sidecar.
    pub files: Option<FileReader>,
    is_down: bool,
    may_end: bool,
    output: BufReader<File>,
    line: Vec<u8>,
}

impl Supervised {
    pub fn start(launch: Launch, files: Option<FileReader>) -> Result<Self> {
        Ok(Self {
            process: launch.start()?,
            output: BufReader::new(File::open(&launch.log)?),
            launch,
            address: None,
            is_leader: false,
            files,
            is_down: false,
            may_end: false,
            line: Vec::new(),
        })
    }

    /// Kills the program, or lets it start again.
    pub fn set_down(&mut self, is_down: bool) {
        self.is_down = is_down;
        if is_down {
            self.may_end = true;
            self.process.kill();
        }
    }

    pub fn poll(&mut self, history: &History) -> Result<()> {
        // In this order, so that the output of an ended program is complete.
        let ended = self.process.ended();
        self.read_output(history)?;
        if let Some(files) = self.files.as_mut().filter(|files| files.has_switched()) {
            files.read(history);
        }
        if let Some(status) = ended.filter(|_| !self.is_down) {
            if !self.may_end {
                history.record(Mark::Crashed.note(format!("{}: {status}", self.launch.name)));
            }
            (self.may_end, self.is_leader) = (false, false);
            self.line.clear();
            self.process = self.launch.start()?;
        }
        Ok(())
    }

    fn read_output(&mut self, history: &History) -> Result<()> {
        while self.output.read_until(b'\n', &mut self.line)? > 0 && self.line.ends_with(b"\n") {
            let line = String::from_utf8_lossy(&self.line);
            if line.starts_with('{') {
                history.add(serde_json::from_str(&line)?);
            } else if line.contains("panicked at") || line.contains("a panic:") {
                history.record(Mark::Crashed.note(format!("{}: {line}", self.launch.name)));
            } else if let Some((_, rest)) = line.split_once("listening address=") {
                self.address = rest.split_whitespace().next().map(str::to_owned);
            }
            self.is_leader |= line.contains("elected as the leader term=");
            self.is_leader &= !line.contains("is no longer the leader");
            self.line.clear();
        }
        Ok(())
    }
}
