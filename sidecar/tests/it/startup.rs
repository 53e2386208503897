//! The file that lets the other containers start.

use std::{pin::pin, sync::Arc};

use futures::FutureExt;
use quorate_coordination::Boottime;
use quorate_sidecar::{Shared, startup::announce};

use crate::support::test_env::options;

#[test]
fn the_start_waits_for_the_files_of_all_configs() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join(".started");
    let arguments = ["--config=db", "--started-file", file.to_str().unwrap()];
    let shared = Shared::new(options(directory.path(), &arguments), Arc::new(Boottime));
    let mut announced = pin!(announce(&shared));
    for config in ["web", "db"] {
        assert!(announced.as_mut().now_or_never().is_none() && !file.exists());
        shared.health.set_revision(config, 1);
    }
    announced.now_or_never().unwrap().unwrap();
    assert!(file.exists());
}
