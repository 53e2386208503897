//! The routes that search and compare values, and the values of a change that waits for a person.

use std::sync::Arc;

use axum::{
    extract::{Query, State},
    response::Response,
};
use quorate_crds::{Account, names};
use serde::Deserialize;
use serde_json::{Value, json};

use super::api::{Scope, respond};
use crate::{
    cluster::Cluster,
    exit::{CliError, Result},
    pointer, revision_store,
    values::{self, catalog::Entry, compare::Environment},
};

/// Responds with each value of a config as its JSON text, since JavaScript rounds large integers.
pub fn respond_with_texts(mut document: Value) -> Response {
    write_as_texts(&mut document);
    respond(&document)
}

fn write_as_texts(part: &mut Value) {
    match part {
        Value::Array(items) => items.iter_mut().for_each(write_as_texts),
        Value::Object(fields) => {
            for (name, field) in fields {
                if matches!(name.as_str(), "value" | "unconfirmedValue") {
                    *field = field.to_string().into();
                } else {
                    write_as_texts(field);
                }
            }
        }
        _ => {}
    }
}

#[derive(Deserialize)]
pub struct Search {
    text: String,
}

pub async fn search(scope: State<Arc<Scope>>, request: Query<Search>) -> Result<Response> {
    let query = values::search::Query {
        text: &request.text,
        all_namespaces: scope.all_namespaces,
        selector: None,
    };
    let found = Box::pin(values::search::run(&scope.cluster, &query, &|_, _| {})).await?;
    Ok(respond_with_texts(json!(found)))
}

/// Two namespaces. Without `to`, the second side is the environment of the command line.
#[derive(Deserialize)]
pub struct Namespaces {
    from: String,
    to: Option<String>,
}

pub async fn compare(scope: State<Arc<Scope>>, request: Query<Namespaces>) -> Result<Response> {
    let (other, context) = match (&request.to, &scope.other) {
        (Some(namespace), _) => (scope.within(namespace)?, None),
        (None, Some(other)) => (other.clone(), scope.other_context.as_deref()),
        (None, None) => {
            return Err(CliError::not_found(
                "start the dashboard with --to-namespace, --to-context or -A",
            ));
        }
    };
    let from = Environment {
        cluster: &scope.within(&request.from)?,
        context: None,
        name: None,
    };
    let to = Environment {
        cluster: &other,
        context,
        name: None,
    };
    let comparison = Box::pin(values::compare::run(&from, &to)).await?;
    Ok(respond_with_texts(json!(comparison)))
}

/// Words the failure to read a revision for a user who may not read the config's files.
pub async fn without_refusal(cluster: &Cluster, name: &str, error: CliError) -> CliError {
    let secrets = [names::head_name(name), names::candidate_name(name)];
    for secret in secrets {
        if revision_store::get(cluster, &secret)
            .await
            .is_err_and(|of| of.code() == Some(403))
        {
            return CliError::new("you may not read the Secrets that store these files");
        }
    }
    error
}

/// The keys of the last change with their written values, for a user who may not read the files.
/// There is none if the status is about another change.
pub async fn last_change(cluster: &Cluster, name: &str) -> Result<Option<Value>> {
    let config = cluster.config(name).await?;
    let account = config.status.as_ref().and_then(|of| of.account.as_deref());
    let last = account.map(Account::changes).and_then(<[_]>::first);
    let subject = account.and_then(|account| account.change.as_ref());
    let Some(change) = last.filter(|last| subject.is_none_or(|subject| subject == *last)) else {
        return Ok(None);
    };
    let traced = values::trace(cluster, &config).await?;
    let unknown = values::explanation::unknown_parts(&traced);
    // The values of the other layers would pass for the new ones.
    if traced.is_unseen || unknown.iter().any(|part| !part.secret) {
        return Ok(None);
    }
    let entry = Entry::of(&traced, None);
    let mut change = change.clone();
    change.forget_secret_keys();
    // The key of a copied file has no slash before it.
    let changed: Vec<_> = (change.sources.iter().flat_map(|source| &source.keys))
        .map(|key| format!("/{}", key.trim_start_matches('/')))
        .collect();
    let mut keys = Vec::new();
    for key in &changed {
        let mut rows = entry
            .rows
            .iter()
            .filter(|row| pointer::is_within(&row.key, key))
            .peekable();
        if rows.peek().is_none() {
            keys.push(json!({"key": key, "unknown": entry.may_hide(key)}));
        }
        keys.extend(rows.map(|row| json!(row)));
    }
    let published = values::reader::read_head(cluster, &config).await.ok();
    if let Some(head) = published.as_ref().and_then(|of| of.head()) {
        let earlier = Entry::of(&traced, Some(head)).rows;
        for key in &mut keys {
            let old = earlier
                .iter()
                .find(|row| key["key"] == row.key && key["value"] != row.value);
            key["old"] = json!(old.map(|row| row.value.to_string()));
        }
    }
    Ok(Some(
        json!({"files": [], "change": change, "keys": keys, "unknown": unknown}),
    ))
}
