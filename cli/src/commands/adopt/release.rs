//! Finds where a chart keeps `podLabels` and `podAnnotations`, in the Secret of its Helm release.
//!
//! A release has passwords among its values, so only the names of keys leave this file.

use std::{collections::BTreeSet, io::Read};

use base64::{Engine, prelude::BASE64_STANDARD};
use flate2::bufread::GzDecoder;
use kube::{
    ResourceExt,
    api::{DynamicObject, ListParams},
};
use quorate_injection::request::list;
use quorate_resolve::cost;
use serde_json::Value;

use crate::{
    cluster::{Cluster, list_readable},
    printer::note,
};

/// The most bytes of a release that are inflated. Its Secret holds at most 1 MiB.
const MAX_BYTES: u64 = 32 << 20;

/// The paths of `podLabels` and `podAnnotations` in a chart's values, where they are known.
pub type Places = [Option<Vec<String>>; 2];

/// The keys, in the order of [`Places`].
pub const KEYS: [&str; 2] = ["podLabels", "podAnnotations"];

/// Reads the places from the deployed release of a workload, if there is a readable one.
pub async fn places(cluster: &Cluster, workload: &DynamicObject) -> Places {
    let Some(name) = workload
        .annotations()
        .get(quorate_crds::names::HELM_RELEASE)
    else {
        return Places::default();
    };
    let labels = format!("owner=helm,status=deployed,name={name}");
    let listed = list_readable(&cluster.secrets(), &ListParams::default().labels(&labels)).await;
    let secrets = listed.unwrap_or_else(|error| {
        note(&format!("the chart's values are not read: {error}"));
        Vec::new()
    });
    let newest = secrets.iter().max_by_key(|it| it.creation_timestamp());
    let release = newest.and_then(|secret| decode(&secret.data.as_ref()?.get("release")?.0));
    let kind = workload.types.as_ref().map_or("", |types| &types.kind);
    release.map_or_else(Places::default, |release| {
        KEYS.map(|key| place(&release, (kind, &workload.name_any()), key))
    })
}

fn decode(stored: &[u8]) -> Option<Value> {
    let (packed, mut json) = (BASE64_STANDARD.decode(stored).ok()?, Vec::new());
    let mut inflated = GzDecoder::new(&packed[..]).take(MAX_BYTES);
    inflated.read_to_end(&mut json).ok()?;
    cost::check_json(&json).ok()?;
    serde_json::from_slice(&json).ok()
}

/// Returns the path of a key. The workload's template knows it best, but may take the key from a
/// helper, and a release stores neither the templates nor the defaults of its subcharts.
fn place(release: &Value, (kind, name): (&str, &str), key: &str) -> Option<Vec<String>> {
    let file = source_file(release["manifest"].as_str()?, kind, name).unwrap_or_default();
    let (charts, _) = file.split_once("/templates/").unwrap_or_default();
    let subchart: Vec<String> = charts.split("/charts/").skip(1).map(Into::into).collect();
    let mut paths = mentioned(&template(release, file).unwrap_or_default(), key);
    if paths.is_empty() {
        for values in [&release["chart"]["values"], &release["config"]] {
            let own = subchart.iter().fold(values, |values, name| &values[name]);
            declared(own, key, &[], &mut paths);
        }
    }
    let parents = choose(paths, name).or_else(|| (!subchart.is_empty()).then(Vec::new))?;
    Some([subchart, parents, vec![key.to_owned()]].concat())
}

/// Returns the file that has made an object, such as `shop/templates/deployment.yaml`.
fn source_file<'m>(manifest: &'m str, kind: &str, name: &str) -> Option<&'m str> {
    cost::check_yaml(manifest.as_bytes()).ok()?;
    manifest.split("---\n# Source: ").find_map(|part| {
        let (file, text) = part.split_once('\n')?;
        let object: Value = serde_yaml::from_str(text).ok()?;
        (object["kind"] == kind && object["metadata"]["name"] == name).then_some(file)
    })
}

fn template(release: &Value, file: &str) -> Option<String> {
    let (_, name) = file.split_once('/')?;
    let mut templates = list(&release["chart"]["templates"]).iter();
    let data = templates.find(|template| template["name"] == name)?["data"].as_str()?;
    String::from_utf8(BASE64_STANDARD.decode(data).ok()?).ok()
}

/// Returns the parents of the key in each `.Values.PARENTS.KEY` of a template.
fn mentioned(template: &str, key: &str) -> BTreeSet<Vec<String>> {
    let path = |rest: &str| {
        let mut words = rest.split(|c: char| !c.is_ascii_alphanumeric() && !"._".contains(c));
        let mut path: Vec<String> = words.next()?.split('.').map(Into::into).collect();
        (path.pop()? == key).then_some(path)
    };
    template
        .split(".Values.")
        .skip(1)
        .filter_map(path)
        .collect()
}

/// Collects the parents of the key in values. The parser has bounded their depth.
fn declared(values: &Value, key: &str, parents: &[String], found: &mut BTreeSet<Vec<String>>) {
    for (name, value) in values.as_object().into_iter().flatten() {
        if name == key {
            found.insert(parents.to_vec());
        } else if value.is_object() {
            let below = [parents, std::slice::from_ref(name)].concat();
            declared(value, key, &below, found);
        }
    }
}

/// Chooses the parents that the workload is named after, as `argocd-repo-server` is after
/// `repoServer`, or else the top level, or else the only ones.
fn choose(mut paths: BTreeSet<Vec<String>>, workload: &str) -> Option<Vec<String>> {
    // Global values reach the pods of all workloads.
    paths.retain(|path| path.first().is_none_or(|first| first != "global"));
    let plain = |name: &str| name.replace(['-', '_'], "").to_lowercase();
    let rank = |path: &Vec<String>| {
        let parent = plain(path.last().map_or("", String::as_str));
        plain(workload).ends_with(&parent).then_some(parent.len())
    };
    let best = paths.iter().map(rank).max()?;
    paths.retain(|path| rank(path) == best);
    paths.pop_first().filter(|_| paths.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_manifest_that_aliases_inflate_is_not_read() {
        let file = |aliases: usize| {
            let (text, aliases) = ("x".repeat(100_000), "*a,".repeat(aliases));
            let manifest = format!(
                "---\n# Source: f\nkind: Pod\nmetadata: {{name: p}}\na: &a {text}\nb: [{aliases}]"
            );
            source_file(&manifest, "Pod", "p").is_some()
        };
        assert!(file(2) && !file(200));
    }

    #[test]
    fn the_keys_are_found_where_the_chart_reads_them() {
        let (own, sub) = ("shop/templates/a.yaml", "shop/charts/db/templates/a.yaml");
        let two = "{server: {podLabels: {}}, repoServer: {podLabels: {}}}";
        #[rustfmt::skip]
        let cases = [
            (own, "", "{podLabels: {}, metrics: {podLabels: {}}}", "web", "podLabels"),
            (own, "", "{a: {b: {podLabels: null}}, global: {podLabels: {}}}", "web", "a.b.podLabels"),
            (own, "", two, "shop-server", "server.podLabels"),
            (own, "", two, "shop-repo-server", "repoServer.podLabels"),
            (own, "", two, "web", ""),
            (own, "", "{}", "web", ""),
            (own, "{{ toYaml $.Values.server.podLabels}}", two, "web", "server.podLabels"),
            (own, "{{ .Values.a.podLabelsOff }}", "{podLabels: {}}", "web", "podLabels"),
            (sub, "{{ .Values.server.podLabels }}", two, "web", "db.podLabels"),
            (sub, "", "{podLabels: {}, db: {main: {podLabels: {}}}}", "web", "db.main.podLabels"),
        ];
        for (file, template, values, name, expected) in cases {
            let object = |file, kind| {
                format!("---\n# Source: {file}\nkind: {kind}\nmetadata: {{name: {name}}}\n")
            };
            let release = json!({
                "manifest": object("shop/charts/x/templates/b.yaml", "Service") + &object(file, "Deployment"),
                "chart": {
                    "values": serde_yaml::from_str::<Value>(values).unwrap(),
                    "templates": [{"name": "templates/a.yaml", "data": BASE64_STANDARD.encode(template)}],
                },
            });
            let path = place(&release, ("Deployment", name), "podLabels");
            assert_eq!(path.unwrap_or_default().join("."), expected, "{release}");
        }
    }
}
