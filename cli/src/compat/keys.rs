//! The deprecated keys of the output. Each function writes a flattened field under both names.
#![allow(
    clippy::ref_option,
    clippy::trivially_copy_pass_by_ref,
    reason = "these are serde's signatures"
)]

use quorate_crds::{CandidateStatus, RolledBack};
use serde::{Serialize, Serializer};

pub fn id<S: Serializer>(id: &str, to: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Keys<'a> {
        id: &'a str,
        item: &'a str,
    }
    Keys { id, item: id }.serialize(to)
}

pub fn messages<S: Serializer, V: Serialize>(messages: &[V], to: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Keys<'a, V> {
        messages: &'a [V],
        items: &'a [V],
    }
    let items = messages;
    Keys { messages, items }.serialize(to)
}

pub fn matches_spec<S: Serializer>(matches: &bool, to: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Keys {
        matches_spec: bool,
        as_in_set: bool,
    }
    let keys = Keys {
        matches_spec: *matches,
        as_in_set: *matches,
    };
    keys.serialize(to)
}

pub fn rolled_back<S: Serializer>(entry: &Option<RolledBack>, to: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Keys<'a> {
        rolled_back: &'a RolledBack,
        refused: &'a RolledBack,
    }
    let keys = entry.as_ref().map(|entry| Keys {
        rolled_back: entry,
        refused: entry,
    });
    keys.serialize(to)
}

pub fn running_revision<S: Serializer>(revision: &Option<i64>, to: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Keys {
        running_revision: i64,
        runs: i64,
    }
    let keys = revision.map(|revision| Keys {
        running_revision: revision,
        runs: revision,
    });
    keys.serialize(to)
}

/// Writes a candidate, which is not flattened, with both names of its `total`.
pub fn candidate<S: Serializer>(
    status: &Option<CandidateStatus>,
    to: S,
) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Keys<'a> {
        #[serde(flatten)]
        status: &'a CandidateStatus,
        asked: i32,
    }
    let keys = status.as_ref().map(|status| Keys {
        status,
        asked: status.total,
    });
    keys.serialize(to)
}
