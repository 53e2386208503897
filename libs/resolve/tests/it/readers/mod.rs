//! The law of files: a value is written so that every reader of the format reads exactly it, or
//! there is an error that names the pointer and the format. The judges are readers that
//! applications use, such as `PyYAML`, `SnakeYAML` and kubelet (`tests/interop/readers`).
//!
//! `make readers` prints how many values each reader reads right.

mod check;
mod corpus;
mod documents;
mod ini;
mod random;
mod read;
mod spring;
mod suites;
mod targets;

use std::{
    fs,
    path::{Path, PathBuf},
};

use check::Case;
use targets::Kind;

/// The folder for the files of a test, without those of an earlier run.
fn folder(test: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(test);
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    folder
}

#[test]
fn every_reader_gets_what_was_meant() {
    let cases: Vec<Case> = [
        corpus::strings(),
        corpus::numbers(),
        corpus::keys(),
        corpus::nested(),
        documents::of_suites(),
        random::cases(),
    ]
    .concat();
    check::check(&folder("readers"), &cases);
}

#[test]
fn flat_documents_keep_their_entries() {
    let folder = folder("flat-documents");
    let check = |kind, judge, documents| documents::check_flat(kind, judge, documents, &folder);
    check(Kind::Properties, "Properties-reader", documents::PROPERTIES);
    check(Kind::Dotenv, "sh", documents::ENV);
    check(Kind::Shell, "sh", documents::ENV);
}
