//! Wherever a crash or a full disk ends a publication, a reader sees one complete set. The next
//! publication or start completes the new one and leaves nothing behind.

use std::{
    cell::Cell,
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::{
        fs::{MetadataExt, PermissionsExt, symlink},
        process::ExitStatusExt,
    },
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use jiff::Timestamp;
use quorate_crds::head::{Bundle, BundleFile, Head};
use quorate_sidecar::files::{
    atomic_writer::{AtomicWriter, WriteError, store_of},
    disk::{Disk, RealDisk},
};
use rustix::{
    fs::Mode,
    process::{Signal, getpid, kill_process, umask},
};

use crate::support::files::overwrite;

/// Lets `steps` system calls succeed. Then it ends the process, or fails every write as a full disk
/// does.
struct Faulty {
    steps: Cell<usize>,
    kills: bool,
}

impl Faulty {
    fn step(&self) -> io::Result<()> {
        let left = self.steps.get();
        if left > 0 {
            self.steps.set(left - 1);
            return Ok(());
        }
        if self.kills {
            kill_process(getpid(), Signal::KILL).unwrap();
        }
        Err(io::Error::from_raw_os_error(
            rustix::io::Errno::NOSPC.raw_os_error(),
        ))
    }
}

impl Disk for Faulty {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.step()?;
        RealDisk.create_dir(path)
    }
    fn create(&self, path: &Path) -> io::Result<File> {
        self.step()?;
        RealDisk.create(path)
    }
    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<()> {
        // A write may end half-way.
        RealDisk.write(file, &bytes[..bytes.len() / 2])?;
        self.step()?;
        RealDisk.write(file, &bytes[bytes.len() / 2..])
    }
    fn set_mode(&self, file: &File, mode: u32) -> io::Result<()> {
        self.step()?;
        RealDisk.set_mode(file, mode)
    }
    fn sync(&self, file: &File) -> io::Result<()> {
        self.step()?;
        RealDisk.sync(file)
    }
    fn link(&self, target: &Path, path: &Path) -> io::Result<()> {
        self.step()?;
        RealDisk.link(target, path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.step()?;
        RealDisk.rename(from, to)
    }
    // A full disk does not prevent removals.
    fn remove(&self, path: &Path) -> io::Result<()> {
        if self.kills {
            self.step()?;
        }
        RealDisk.remove(path)
    }
    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        if self.kills {
            self.step()?;
        }
        RealDisk.remove_dir(path)
    }
}

type Files = BTreeMap<String, String>;

fn files(pairs: &[(&str, &str)]) -> Files {
    pairs
        .iter()
        .map(|(path, text)| ((*path).to_owned(), (*text).to_owned()))
        .collect()
}

fn old() -> Files {
    files(&[
        ("a.yaml", "old"),
        ("b/c.json", "old"),
        ("b/gone", "old"),
        ("removed", "old"),
    ])
}

fn new() -> Files {
    files(&[
        ("a.yaml", "new!"),
        ("b/c.json", "new!"),
        ("b/d/e", "new!"),
        ("added", "new!"),
    ])
}

fn head(revision: i64, files: &Files) -> Head {
    let file = |text: &String| BundleFile {
        mode: 0o440,
        secret: false,
        bytes: text.clone().into_bytes(),
    };
    let files = files
        .iter()
        .map(|(path, text)| (path.clone(), file(text)))
        .collect();
    Head::next(
        None,
        revision,
        Bundle {
            salt: None,
            files,
            provenance: Vec::new(),
        },
        Timestamp::UNIX_EPOCH,
    )
}

/// Publishes a head as the sidecar does.
fn publish<D: Disk>(writer: &AtomicWriter<D>, head: &Head) -> Result<(), WriteError> {
    let staged = writer.stage(head, None)?;
    writer.activate(&staged.folder, &staged.set, &[])
}

/// Starts as the sidecar does.
fn start(directory: &Path, head: &Head) {
    let writer = AtomicWriter::open(RealDisk, directory.into());
    if writer
        .recover(&[])
        .unwrap()
        .is_none_or(|published| published.revision != head.revision)
    {
        publish(&writer, head).unwrap();
    }
}

/// Returns the files below a folder. Names that begin with two dots are not the user's.
fn read(folder: &Path) -> Files {
    fn walk(folder: &Path, prefix: &str, found: &mut Files) {
        for entry in fs::read_dir(folder).into_iter().flatten() {
            let entry = entry.unwrap();
            let name = entry.file_name().into_string().unwrap();
            if name.starts_with("..") {
                continue;
            }
            let path = format!("{prefix}{name}");
            match fs::metadata(entry.path()) {
                Ok(metadata) if metadata.is_dir() => {
                    walk(&entry.path(), &format!("{path}/"), found);
                }
                Ok(_) => drop(found.insert(path, fs::read_to_string(entry.path()).unwrap())),
                Err(_) => drop(found.insert(path, "dangling".into())),
            }
        }
    }
    let mut found = Files::new();
    walk(folder, "", &mut found);
    found
}

fn one_whole_set(directory: &Path, before: &Files) -> Result<(), String> {
    let seen = read(&directory.join("..data"));
    if seen == *before || seen == new() {
        Ok(())
    } else {
        Err(format!("a mixed set: {seen:?}"))
    }
}

/// A start without an API server finds a set, and the application sees the same one.
fn has_files_without_a_head(directory: &Path) {
    let writer = AtomicWriter::open(RealDisk, directory.into());
    let revision = writer.recover(&[]).unwrap().unwrap().revision;
    assert_eq!(read(directory), if revision == 1 { old() } else { new() });
}

fn whole_and_tidy(directory: &Path) {
    assert_eq!(read(&directory.join("..data")), new());
    assert_eq!(read(directory), new(), "through the links");
    for folder in [directory, &store_of(directory)] {
        let hidden = fs::read_dir(folder).unwrap().filter(|entry| {
            let name = entry.as_ref().unwrap().file_name().into_string().unwrap();
            name.starts_with("..")
        });
        assert_eq!(hidden.count(), 2, "leftovers in {}", folder.display());
    }
}

/// No test by itself, but the process that gets killed.
#[test]
fn child() {
    let Some(directory) = std::env::var_os("QUORATE_CRASH_DIRECTORY") else {
        return;
    };
    let steps = std::env::var("QUORATE_CRASH_STEPS")
        .unwrap()
        .parse()
        .unwrap();
    let disk = Faulty {
        steps: Cell::new(steps),
        kills: true,
    };
    umask(Mode::from_raw_mode(0o077));
    if std::env::var_os("QUORATE_CRASH_IN_PLACE").is_some() {
        in_place(&disk, Path::new(&directory)).unwrap();
    } else {
        publish(&AtomicWriter::new(disk, directory.into()), &head(2, &new())).unwrap();
    }
}

/// The negative control: rewrites files where they are.
fn in_place(disk: &Faulty, directory: &Path) -> io::Result<()> {
    let data = directory.join("..data");
    for (path, text) in new() {
        fs::create_dir_all(data.join(&path).parent().unwrap())?;
        disk.step()?;
        overwrite(&data.join(&path), text)?;
    }
    disk.step()?;
    fs::remove_file(data.join("removed"))?;
    fs::remove_file(data.join("b/gone"))
}

/// Runs the child, and returns whether it was killed.
fn crashes(directory: &Path, steps: usize, in_place: bool) -> bool {
    let mut child = Command::new(std::env::current_exe().unwrap());
    child
        .args(["--exact", "crash::child"])
        .env("QUORATE_CRASH_DIRECTORY", directory);
    child
        .env("QUORATE_CRASH_STEPS", steps.to_string())
        .stdout(Stdio::null());
    if in_place {
        child.env("QUORATE_CRASH_IN_PLACE", "1");
    }
    let status = child.status().unwrap();
    assert!(status.success() || status.signal() == Some(9), "{status}");
    !status.success()
}

/// Returns how often a publication was killed before one succeeded, or the mixed set that was seen.
fn crash_everywhere(before: &Files, in_place: bool) -> Result<usize, String> {
    // The volume of an injected pod, and a disk.
    let in_memory = crash_below("/dev/shm", before, in_place)?;
    Ok(in_memory.min(crash_below(env!("CARGO_TARGET_TMPDIR"), before, in_place)?))
}

fn crash_below(folder: &str, before: &Files, in_place: bool) -> Result<usize, String> {
    fs::create_dir_all(folder).unwrap();
    for steps in 0.. {
        let above = tempfile::tempdir_in(folder).unwrap();
        // Neither the directory nor its parent exists before the first set.
        let directory = &above.path().join("configs/web");
        if !before.is_empty() {
            publish(
                &AtomicWriter::new(RealDisk, directory.into()),
                &head(1, before),
            )
            .unwrap();
        }
        let killed = crashes(directory, steps, in_place);
        one_whole_set(directory, before)?;
        if !in_place {
            if !before.is_empty() {
                has_files_without_a_head(directory);
            }
            start(directory, &head(2, &new()));
            whole_and_tidy(directory);
            // The killed process has a umask that denies access to others.
            let (data, store) = (directory.join("..data/"), store_of(directory));
            for folder in [directory, &data, &directory.join("b"), &store] {
                assert_eq!(
                    fs::metadata(folder).unwrap().permissions().mode() & 0o777,
                    0o755,
                    "{}",
                    folder.display()
                );
            }
        }
        if !killed {
            return Ok(steps);
        }
    }
    unreachable!()
}

#[test]
fn killed_before_any_step_of_a_first_publication() {
    assert!(crash_everywhere(&Files::new(), false).unwrap() > 20);
}

#[test]
fn killed_before_any_step_of_an_update() {
    assert!(crash_everywhere(&old(), false).unwrap() > 20);
}

#[test]
fn the_check_detects_writing_in_place() {
    assert!(crash_everywhere(&old(), true).is_err());
}

#[test]
fn a_full_disk_at_any_step_keeps_the_old_set() {
    for steps in 0.. {
        let directory = tempfile::tempdir().unwrap();
        let directory = &directory.path().join("web");
        publish(
            &AtomicWriter::new(RealDisk, directory.into()),
            &head(1, &old()),
        )
        .unwrap();
        let full = AtomicWriter::new(
            Faulty {
                steps: Cell::new(steps),
                kills: false,
            },
            directory.into(),
        );
        let result = publish(&full, &head(2, &new()));
        one_whole_set(directory, &old()).unwrap();
        if let Err(error) = &result {
            assert!(
                error.to_string().contains("No space left on device"),
                "{error}"
            );
        }
        start(directory, &head(2, &new()));
        whole_and_tidy(directory);
        if result.is_ok() {
            return;
        }
    }
}

/// A volume of this many bytes of the config's files. It notes the most that it has held.
struct Limited {
    root: PathBuf,
    limit: usize,
    peak: Cell<usize>,
}

impl Disk for &Limited {
    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<()> {
        fn used(folder: &Path) -> usize {
            let size = |entry: fs::DirEntry| match entry.file_type().unwrap() {
                kind if kind.is_dir() => used(&entry.path()),
                kind if kind.is_file() && entry.file_name() == "f" => {
                    fs::read(entry.path()).unwrap().len()
                }
                _ => 0,
            };
            fs::read_dir(folder)
                .unwrap()
                .map(Result::unwrap)
                .map(size)
                .sum()
        }
        let needed = used(&self.root)
            + if bytes.starts_with(b"{") {
                0
            } else {
                bytes.len()
            };
        if needed > self.limit {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.peak.set(self.peak.get().max(needed));
        RealDisk.write(file, bytes)
    }
}

#[test]
fn a_volume_needs_room_for_three_sets() {
    let home = tempfile::tempdir().unwrap();
    let volume = Limited {
        root: home.path().into(),
        limit: 3000,
        peak: Cell::new(0),
    };
    let directory = home.path().join("web");
    let writer = AtomicWriter::new(&volume, directory.clone());
    let filled = |letter: &str, bytes| files(&[("f", &letter.repeat(bytes))]);
    for (revision, letter) in (1..).zip(["a", "b", "c"]) {
        publish(&writer, &head(revision, &filled(letter, 1000))).unwrap();
    }
    assert_eq!(volume.peak.get(), 3000);

    // This set fits into the store, but its copy does not fit beside it.
    publish(&writer, &head(4, &filled("d", 500))).unwrap();
    let staged = writer.stage(&head(5, &filled("e", 1500)), None).unwrap();
    writer
        .activate(&staged.folder, &staged.set, &[])
        .unwrap_err();
    assert_eq!(writer.recover(&[]).unwrap().unwrap().revision, 4);
    assert_eq!(read(&directory), filled("d", 500));
}

/// The directory of a config, and its writer.
fn writer_in(home: &tempfile::TempDir) -> (PathBuf, AtomicWriter<RealDisk>) {
    let directory = home.path().join("web");
    (directory.clone(), AtomicWriter::new(RealDisk, directory))
}

#[test]
fn nothing_is_removed_before_the_switch_is_synced() {
    struct CannotSync;
    impl Disk for CannotSync {
        fn sync(&self, _: &File) -> io::Result<()> {
            Err(io::ErrorKind::StorageFull.into())
        }
        fn is_in_memory(&self, _: &Path) -> bool {
            true
        }
    }
    let home = tempfile::tempdir().unwrap();
    let (directory, writer) = writer_in(&home);
    publish(&writer, &head(1, &old())).unwrap();
    let previous =
        [&directory, &store_of(&directory)].map(|of| of.join("..data").canonicalize().unwrap());
    publish(
        &AtomicWriter::new(CannotSync, directory.clone()),
        &head(2, &new()),
    )
    .unwrap_err();
    assert_eq!(read(&directory.join("..data")), new());
    assert_eq!(previous.map(|folder| read(&folder)), [old(), old()]);
}

#[test]
fn a_switch_deletes_the_file_and_reuses_no_path() {
    let home = tempfile::tempdir().unwrap();
    let (directory, writer) = writer_in(&home);
    let heads = [head(1, &old()), head(2, &new())];
    let mut watched: Vec<(PathBuf, File)> = Vec::new();
    for head in heads.iter().cycle().take(6) {
        // As during a trial, the store keeps the previous set.
        let (staged, kept) = (writer.stage(head, None).unwrap(), writer.active_folder());
        writer
            .activate(&staged.folder, &staged.set, kept.as_slice())
            .unwrap();
        let path = directory.join("a.yaml").canonicalize().unwrap();
        for (earlier, file) in &watched {
            assert!(*earlier != path && !earlier.exists());
            assert_eq!(file.metadata().unwrap().nlink(), 0);
        }
        watched.push((path.clone(), File::open(path).unwrap()));
    }
}

#[test]
fn a_changed_file_is_detected_at_start() {
    let home = tempfile::tempdir().unwrap();
    let (directory, writer) = writer_in(&home);
    publish(&writer, &head(2, &new())).unwrap();
    overwrite(&directory.join("..data/a.yaml"), "torn").unwrap();
    has_files_without_a_head(&directory);
    overwrite(&store_of(&directory).join("..data/a.yaml"), "torn").unwrap();
    assert_eq!(writer.verified(), None);
    start(&directory, &head(2, &new()));
    whole_and_tidy(&directory);
}

#[test]
fn a_directory_on_its_own_volume_keeps_its_store() {
    fs::create_dir_all(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let [home, volume] =
        [env!("CARGO_TARGET_TMPDIR"), "/dev/shm"].map(|of| tempfile::tempdir_in(of).unwrap());
    let directory = home.path().join("web");
    symlink(volume.path(), &directory).unwrap();
    start(&directory, &head(1, &old()));
    start(&directory, &head(2, &new()));
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1);
    has_files_without_a_head(&directory);
}

#[test]
fn foreign_files_are_never_overwritten() {
    let home = tempfile::tempdir().unwrap();
    let (directory, writer) = writer_in(&home);
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("added"), "mine").unwrap();
    assert!(matches!(
        writer.stage(&head(1, &new()), None),
        Err(WriteError::Foreign(_))
    ));
    assert_eq!(fs::read_to_string(directory.join("added")).unwrap(), "mine");
}

#[test]
fn a_path_never_leaves_the_directory() {
    let directory = tempfile::tempdir().unwrap();
    let writer = AtomicWriter::new(RealDisk, directory.path().join("inner"));
    for path in ["../out", "/etc/out", "a/../../out", "..data/x"] {
        let result = writer.stage(&head(1, &files(&[(path, "x")])), None);
        assert!(matches!(result, Err(WriteError::Path(_))), "{path}");
    }
}
