//! A busy reader of a set of two files sees complete sets only.

use std::{
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering},
    },
    thread,
};

use jiff::Timestamp;
use quorate_crds::head::{Bundle, BundleFile, Head};
use quorate_sidecar::files::{atomic_writer::AtomicWriter, disk::RealDisk};

use crate::support::{files::overwrite, test_env};

const PUBLICATIONS: i64 = 1_000;
const BYTES: usize = 20_000;

/// Each file consists of its revision's number, repeated, so that a torn file shows.
fn text(revision: i64) -> Vec<u8> {
    let digits = format!("{revision:08}");
    digits
        .as_bytes()
        .iter()
        .copied()
        .cycle()
        .take(BYTES)
        .collect()
}

fn head(revision: i64) -> Head {
    let file = || BundleFile {
        mode: 0o444,
        secret: false,
        bytes: text(revision),
    };
    let files = [("a".to_owned(), file()), ("b".to_owned(), file())].into();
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

fn atomically(writer: &AtomicWriter<RealDisk>, revision: i64) {
    let staged = writer.stage(&head(revision), None).unwrap();
    writer.activate(&staged.folder, &staged.set, &[]).unwrap();
}

/// The negative control: rewrites the files of the active set.
fn in_place(writer: &AtomicWriter<RealDisk>, revision: i64) {
    for name in ["a", "b"] {
        overwrite(
            &writer.directory().join("..data").join(name),
            text(revision),
        )
        .unwrap();
    }
}

/// Resolves `..data` once, then reads both files. They must be complete and of one revision. As on
/// a ConfigMap volume, a reader starts again if a switch has deleted its folder.
fn read_set(directory: &Path) -> Result<i64, String> {
    let active =
        || fs::read_link(directory.join("..data")).map_err(|error| format!("..data: {error}"));
    let sets = loop {
        let folder = active()?;
        match ["a", "b"].map(|name| fs::read(directory.join(&folder).join(name))) {
            [Ok(a), Ok(b)] => break [a, b],
            _ if active()? != folder => {}
            _ => return Err(format!("a file is missing in {}", folder.display())),
        }
    };
    let seen = std::str::from_utf8(sets[0].get(..8).ok_or("an empty or torn file")?)
        .unwrap()
        .parse()
        .unwrap();
    if sets.iter().all(|bytes| *bytes == text(seen)) {
        Ok(seen)
    } else {
        Err(format!(
            "torn or mixed: {} bytes beginning with {seen}",
            sets[0].len()
        ))
    }
}

/// Publishes while a reader reads all the time, and returns how many sets it saw. Each set gets
/// time to be read, so every one must be seen.
fn hammer(publish: impl Fn(&AtomicWriter<RealDisk>, i64)) -> Result<usize, String> {
    let home = tempfile::tempdir_in("/dev/shm").unwrap();
    let writer = AtomicWriter::new(RealDisk, home.path().join("web"));
    atomically(&writer, 1);
    let (publishers, reads) = (Arc::new(()), AtomicUsize::new(0));
    thread::scope(|scope| {
        // A panic drops this too, so that the reader ends and the test does not hang.
        let publisher = Arc::clone(&publishers);
        let reader = scope.spawn(|| {
            let mut seen = std::collections::BTreeSet::new();
            while Arc::strong_count(&publishers) > 1 {
                seen.insert(read_set(writer.directory())?);
                reads.fetch_add(1, Ordering::Relaxed);
            }
            Ok(seen.len())
        });
        let read_twice = || {
            // The first of two reads may have begun before the switch.
            let enough = reads.load(Ordering::Relaxed) + 2;
            while reads.load(Ordering::Relaxed) < enough && !reader.is_finished() {
                thread::yield_now();
            }
        };
        read_twice();
        for revision in 2..=PUBLICATIONS {
            publish(&writer, revision);
            read_twice();
        }
        drop(publisher);
        reader.join().unwrap()
    })
}

#[test]
fn a_thousand_publications_are_read_atomically() {
    assert_eq!(
        hammer(atomically),
        Ok(usize::try_from(PUBLICATIONS).unwrap())
    );
}

#[test]
fn the_reader_detects_writing_in_place() {
    let fault = hammer(in_place).unwrap_err();
    assert!(fault.contains("torn") || fault.contains("mixed"), "{fault}");
}

#[tokio::test]
async fn the_head_watcher_publishes_atomically() {
    let server = test_env::Server::default();
    server.publish(&head(1));
    let pod = test_env::Pod::start(&server, &[]);
    let directory = pod.directory.path().join("web");
    pod.wait_until("the first set", || directory.join("b").exists())
        .await;
    let (ended, seen) = (
        Arc::new(AtomicBool::new(false)),
        Arc::new(AtomicI64::new(0)),
    );
    let (end, last) = (Arc::clone(&ended), Arc::clone(&seen));
    let reader = thread::spawn(move || {
        while !end.load(Ordering::Relaxed) {
            last.store(read_set(&directory)?, Ordering::Relaxed);
        }
        Ok::<(), String>(())
    });
    for revision in 2..=200 {
        server.publish(&head(revision));
        let is_seen = || seen.load(Ordering::Relaxed) == revision || reader.is_finished();
        pod.wait_until("the next set", is_seen).await;
    }
    ended.store(true, Ordering::Relaxed);
    assert_eq!(reader.join().unwrap(), Ok(()));
}
