//! What lies between a head and the rename that publishes its files.

use std::{fs, path::Path, sync::Arc};

use futures::FutureExt;
use quorate_coordination::Boottime;
use quorate_crds::ContentRef;
use quorate_sidecar::{
    Shared,
    files::{
        atomic_writer::AtomicWriter,
        content::ContentManager,
        disk::{Disk, RealDisk},
    },
};
use tokio::sync::watch;

use crate::support::test_env::{content, options};

/// Without a runtime, any change of threads would panic.
#[test]
fn files_in_memory_are_switched_in_one_go() {
    let volume = tempfile::tempdir_in("/dev/shm").unwrap();
    let shared = Arc::new(Shared::new(options(volume.path(), &[]), Arc::new(Boottime)));
    let writer = Arc::new(AtomicWriter::new(RealDisk, volume.path().join("web")));
    let mut manager = ContentManager::new(shared, "web".into(), writer, watch::channel(None).0);
    for revision in 1..=3 {
        let head = Arc::new(content(revision));
        let own = ContentRef {
            uid: String::new(),
            revision,
            hash: head.hash.clone(),
        };
        manager
            .apply(&own, &head, None)
            .now_or_never()
            .unwrap()
            .unwrap();
        let file = fs::read_to_string(volume.path().join("web/f"));
        assert_eq!(file.unwrap(), revision.to_string());
    }
    assert!(!RealDisk.is_in_memory(Path::new("/proc/web")));
}
