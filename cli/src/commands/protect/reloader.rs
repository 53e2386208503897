//! Translates Reloader's annotations of a workload into those of protection. Pure.

use std::collections::BTreeMap;

use quorate_crds::{ProtectedWorkload, Span, names::PROTECT};
use quorate_protection::Settings;
use quorate_resolve::workload::{Source, is_name};
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    format::{Style, Tone, printable},
    protection::Inventory,
};

const DOMAIN: &str = "reloader.stakater.com/";
const SETTLE_TIME: &str = "quorate.io/settle-time";

/// The annotations that restart the pods for the same sources as Reloader does.
#[derive(Debug, Default, Serialize)]
pub struct Translation {
    /// Reloader's annotations.
    replaces: Vec<String>,
    annotations: BTreeMap<&'static str, String>,
    /// What has no counterpart, or works in another way.
    differences: Vec<String>,
}

/// What Reloader's annotations say about the ConfigMaps, or about the Secrets.
#[derive(Default)]
struct Choice<'a> {
    has_all: bool,
    named: Vec<&'a str>,
    excluded: Vec<&'a str>,
}

#[derive(Default)]
struct Request<'a> {
    config_maps: Choice<'a>,
    secrets: Choice<'a>,
    searches: bool,
    is_turned_off: bool,
}

impl Translation {
    /// Returns `None` for a workload without such annotations. `level` is the value that
    /// `quorate.io/protect` should get.
    pub fn of(workload: &Value, inventory: &Inventory, level: &str) -> Option<Self> {
        let (mut translation, mut request) = (Self::default(), Request::default());
        let holders = [&workload["spec"]["template"], workload].into_iter();
        let all = holders.filter_map(|holder| holder["metadata"]["annotations"].as_object());
        let all: BTreeMap<_, _> = all.flatten().collect();
        for (key, value) in all {
            translation.read(&mut request, key, value.as_str().unwrap_or_default());
        }
        if translation.replaces.is_empty() {
            return None;
        }
        translation.name_differences(&request, inventory);
        if request.has_triggers() {
            translation.choose_sources(&request, inventory);
        }
        let is_off = request.is_turned_off && !request.has_triggers();
        let level = if is_off { "false" } else { level };
        translation.annotations.insert(PROTECT, level.into());
        Some(translation)
    }

    fn read<'a>(&mut self, request: &mut Request<'a>, key: &str, value: &'a str) {
        let is_true = ["true", "True", "TRUE", "1"].contains(&value);
        let names = value.split(',').map(str::trim);
        let names = names.filter(|name| !name.is_empty());
        match key.split_once(DOMAIN) {
            // Reloader writes these two itself.
            None | Some((_, "last-reloaded-from" | "paused-at")) => return,
            Some(("", "auto")) => {
                request.config_maps.has_all |= is_true;
                request.secrets.has_all |= is_true;
                request.is_turned_off = !is_true;
            }
            Some(("", "search")) => request.searches = is_true,
            Some(("configmap.", "auto")) => request.config_maps.has_all |= is_true,
            Some(("secret.", "auto")) => request.secrets.has_all |= is_true,
            Some(("configmap.", "reload")) => request.config_maps.named.extend(names),
            Some(("secret.", "reload")) => request.secrets.named.extend(names),
            Some(("configmaps.exclude.", "reload")) => request.config_maps.excluded.extend(names),
            Some(("secrets.exclude.", "reload")) => request.secrets.excluded.extend(names),
            Some(("deployment.", "pause-period")) => self.pause(key, value),
            Some(_) => self.differences.push(format!("{key} has no counterpart")),
        }
        self.replaces.push(key.to_owned());
    }

    fn pause(&mut self, key: &str, value: &str) {
        let period = value.parse::<Span>().ok().map(|span| span.to_string());
        let is_valid = |period: &String| {
            let workload = json!({"metadata": {"annotations": {SETTLE_TIME: period}}});
            Settings::of(&workload).warnings.is_empty()
        };
        match period.filter(is_valid) {
            Some(period) => drop(self.annotations.insert(SETTLE_TIME, period)),
            None => (self.differences).push(format!(
                "{key} is not in whole hours, minutes and seconds: set {SETTLE_TIME} yourself"
            )),
        }
    }

    fn choose_sources(&mut self, request: &Request<'_>, inventory: &Inventory) {
        // A workload that replaces no pod depends on kubelet's updates, with Reloader too.
        let restarts = |source: &&Source| {
            !inventory.uses[*source].needs_updates && request.restarts_for(source, inventory)
        };
        let (copied, live): (Vec<_>, Vec<_>) = inventory.uses.keys().partition(restarts);
        let joined = |sources: Vec<&Source>| {
            let names: Vec<_> = sources.iter().map(ToString::to_string).collect();
            names.join(",")
        };
        let all = ProtectedWorkload::ALL.to_owned();
        let (copied, live) = if request.config_maps.has_all && request.secrets.has_all {
            (all, joined(live))
        } else {
            (joined(copied), all)
        };
        let lists = [("quorate.io/copied", copied), ("quorate.io/live", live)];
        (self.annotations).extend(lists.into_iter().filter(|(_, list)| !list.is_empty()));
    }

    fn name_differences(&mut self, request: &Request<'_>, inventory: &Inventory) {
        for (is_secret, choice) in [(false, &request.config_maps), (true, &request.secrets)] {
            for name in &choice.named {
                let source = Source {
                    is_secret,
                    name: (*name).to_owned(),
                };
                if !is_name(name) {
                    self.differences.push(format!(
                        "patterns such as {source} have no counterpart, so all sources of that kind are listed"
                    ));
                } else if !inventory.uses.contains_key(&source) {
                    self.differences.push(format!(
                        "{source} will restart nothing, unless the pods name it, as in a volume"
                    ));
                }
            }
        }
        if request.searches {
            self.differences.push(format!(
                "the search has no counterpart, so the list has the sources that now have {DOMAIN}match, or that you may not read"
            ));
        }
    }

    pub fn text(&self, style: Style) -> String {
        let title = printable(&format!(
            "In place of Reloader's {}:",
            self.replaces.join(", ")
        ));
        let mut text = format!("\n{}\n", style.paint(Tone::Strong, &title));
        for (key, value) in &self.annotations {
            text += &format!("  {key}: \"{value}\"\n");
        }
        for difference in &self.differences {
            text += &format!("- {}\n", printable(difference));
        }
        text
    }
}

impl Request<'_> {
    fn has_triggers(&self) -> bool {
        let chooses = |choice: &Choice<'_>| choice.has_all || !choice.named.is_empty();
        self.searches || chooses(&self.config_maps) || chooses(&self.secrets)
    }

    /// Whether Reloader restarts the pods for a source, or may do so.
    fn restarts_for(&self, source: &Source, inventory: &Inventory) -> bool {
        let choice = if source.is_secret {
            &self.secrets
        } else {
            &self.config_maps
        };
        let stored = inventory.stored.get(source);
        let is_left_out = choice.excluded.contains(&source.name.as_str())
            || stored.is_some_and(|stored| stored.is_ignored_by_reloader);
        let is_named = (choice.named.iter()).any(|name| *name == source.name || !is_name(name));
        let may_match = inventory.forbidden.contains_key(source)
            || stored.is_some_and(|stored| stored.is_matched_by_reloader);
        !is_left_out && (choice.has_all || is_named || (self.searches && may_match))
    }
}

#[cfg(test)]
mod tests {
    use quorate_resolve::workload::uses;

    use super::*;
    use crate::protection::Stored;

    /// `~` stands for Reloader's domain. Of the sources, `flags` is ignored and `tls` matches.
    fn translate(annotations: &str) -> Option<Translation> {
        let annotations = format!("{{{}}}", annotations.replace('~', DOMAIN));
        let annotations: Value = serde_yaml::from_str(&annotations).unwrap();
        let template = json!({"metadata": {"annotations": annotations}, "spec": {"volumes": [
            {"configMap": {"name": "web"}}, {"configMap": {"name": "flags"}},
            {"secret": {"secretName": "db"}}, {"secret": {"secretName": "tls"}}]}});
        let mut inventory = Inventory {
            uses: uses(&template),
            ..Inventory::default()
        };
        for source in inventory.uses.keys() {
            let stored = Stored {
                is_ignored_by_reloader: source.name == "flags",
                is_matched_by_reloader: source.name == "tls",
                ..Stored::default()
            };
            inventory.stored.insert(source.clone(), stored);
        }
        Translation::of(&json!({"spec": {"template": template}}), &inventory, "true")
    }

    #[test]
    fn each_annotation_has_its_counterpart_or_names_the_difference() {
        #[rustfmt::skip]
        let cases = [
            ("~auto: 'true'", "copied=all live=configmap/flags protect=true", ""),
            ("~auto: 'false'", "protect=false", ""),
            ("~auto: 'true', secrets.exclude.~reload: db", "copied=all live=configmap/flags,secret/db protect=true", ""),
            ("secret.~auto: 'true'", "copied=secret/db,secret/tls live=all protect=true", ""),
            ("configmap.~reload: web, secret.~reload: 'tls, other'", "copied=configmap/web,secret/tls live=all protect=true", "secret/other will restart nothing"),
            ("secret.~reload: 'd.*'", "copied=secret/db,secret/tls live=all protect=true", "patterns such as"),
            ("~search: 'true'", "copied=secret/tls live=all protect=true", "the search has no"),
            ("deployment.~pause-period: 90s", "protect=true settle-time=1m30s", ""),
            ("deployment.~pause-period: 0.5m", "protect=true", "is not in whole"),
            ("~rollout-strategy: restart", "protect=true", "rollout-strategy has no counterpart"),
        ];
        for (given, expected, difference) in cases {
            let translation = translate(given).unwrap();
            let pairs = translation.annotations.iter();
            let pairs: Vec<_> = pairs.map(|(key, value)| format!("{key}={value}")).collect();
            assert_eq!(pairs.join(" ").replace("quorate.io/", ""), expected);
            let differences = translation.differences.concat();
            assert!(differences.contains(difference), "{given}: {differences}");
            assert_eq!(differences.is_empty(), difference.is_empty(), "{given}");
            let workload = json!({"metadata": {"annotations": translation.annotations}});
            assert!(Settings::of(&workload).warnings.is_empty(), "{given}");
        }
    }

    #[test]
    fn other_annotations_need_no_translation() {
        assert!(translate("team: shop, ~last-reloaded-from: web").is_none());
    }
}
