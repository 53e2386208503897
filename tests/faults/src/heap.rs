//! Measures the memory that a program has allocated and not freed. Its resident memory cannot show
//! a small leak: the allocator keeps freed pages, so that is the highest demand so far.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};

/// The file descriptor at which a program shares its count.
const DESCRIPTOR: u16 = 255;

/// Builds the library for `LD_PRELOAD` in a folder, and returns its path.
pub fn build_library(folder: &Path) -> Result<PathBuf> {
    let (source, library) = (folder.join("heap.c"), folder.join("heap.so"));
    fs::write(&source, include_str!("heap.c"))?;
    let status = Command::new("cc")
        .args(["-O2", "-shared", "-fPIC", "-fno-builtin"])
        .arg(format!("-DDESCRIPTOR={DESCRIPTOR}"))
        .arg("-o")
        .args([&library, &source])
        .status()?;
    ensure!(status.success(), "cannot compile {}", source.display());
    Ok(library)
}

/// Returns the least number of bytes in use since the last call, which leaves out work in progress.
/// The first call returns 0.
pub fn take_least(pid: u32) -> Result<usize> {
    let path = format!("/proc/{pid}/fd/{DESCRIPTOR}");
    let file = File::options().read(true).write(true).open(&path);
    let (file, mut bytes) = (file.context(path)?, [0; 8]);
    file.read_exact_at(&mut bytes, 0)?;
    file.write_all_at(&i64::MAX.to_ne_bytes(), 0)?;
    let least = i64::from_ne_bytes(bytes);
    ensure!(least < i64::MAX, "process {pid} has freed nothing");
    Ok(least.try_into()?)
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead, BufReader, Write},
        process::Stdio,
    };

    use super::*;

    #[test]
    fn a_leak_is_counted_and_a_peak_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let script = "import sys\nfor line in sys.stdin: exec(line); print(flush=True)";
        let mut python = Command::new("python3")
            .args(["-c", script])
            .env("LD_PRELOAD", build_library(folder.path()).unwrap())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (pid, mut input) = (python.id(), python.stdin.take().unwrap());
        let mut output = BufReader::new(python.stdout.take().unwrap()).lines();
        let mut least_during = |statement: &str| {
            writeln!(input, "{statement}; bytearray(10 << 20)").unwrap();
            output.next().unwrap().unwrap();
            take_least(pid).unwrap()
        };
        assert_eq!(least_during("pass"), 0);
        let before = least_during("pass");
        least_during("leak = bytearray(5 << 19)");
        assert_eq!((least_during("pass") - before) >> 20, 2);
        drop(input);
        python.wait().unwrap();
    }
}
