//! Decides which stored objects hold an earlier value of a Secret, and which of them can go. Pure.
//!
//! Guarantees that nothing is erased which a pod needs to start its containers again, and that a
//! version of a pod template loses its record and all its copies together.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use k8s_openapi::api::core::v1::Secret;
use kube::{ResourceExt, api::ObjectMeta};
use quorate_crds::{
    ConfigReplicaSpec, DistributedConfig,
    head::{Bundle, Head},
    names,
};
use quorate_resolve::{
    Keys, SourceKind, Sources,
    failure::{self, FailedPod},
    inputs::StoredInputs,
    workload::{Source, copies},
};
use serde::Serialize;

/// The most users of one object that are named.
const MAX_USERS: usize = 5;

/// A stored ConfigMap or Secret.
#[derive(Clone, Debug)]
pub struct Object {
    pub source: Source,
    pub uid: Option<String>,
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.fmt(f)
    }
}

/// What pods and configs use.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Unit {
    /// The version of a pod template with this suffix.
    Version(String),
    /// A revision of this config.
    Revision(String, i64),
}

#[derive(Clone, Debug)]
enum Role {
    /// The record of the version with this suffix.
    Record(String),
    /// One of its copies.
    Copy(String),
    /// An entry in this config's history.
    Revision(String, i64),
    /// The published Secret of this config, with its revision.
    Head(String, i64),
    /// The candidate of this config, with its revision.
    Candidate(String, Option<i64>),
    Agreed,
    /// The inputs of some content of this config.
    Inputs(String),
    /// The log of a pod that failed under this config.
    Failure(String),
}

/// An object that Quorate has stored.
#[derive(Clone, Debug)]
pub struct Holder {
    object: Object,
    role: Role,
    /// The hash of its content, or of the content that its pod had.
    hash: Option<String>,
    /// Whether it holds an earlier value.
    is_stale: bool,
    /// Whether its content comes from the Secret at all.
    is_related: bool,
    /// For a published Secret of a config with users, the last revision that has passed.
    passed: Option<i64>,
}

impl Holder {
    /// A ConfigMap holds no value of a Secret, but a copy goes with its version.
    pub fn of_config_map(metadata: &ObjectMeta) -> Option<Self> {
        let (_, suffix) = copy_of(metadata)?;
        Some(Self::new(metadata, false, Role::Copy(suffix.to_owned())))
    }

    fn new(metadata: &ObjectMeta, is_secret: bool, role: Role) -> Self {
        let name = metadata.name.clone().unwrap_or_default();
        Self {
            object: Object {
                source: Source { is_secret, name },
                uid: metadata.uid.clone(),
            },
            role,
            hash: None,
            is_stale: false,
            is_related: false,
            passed: None,
        }
    }

    pub const fn is_stale(&self) -> bool {
        self.is_stale
    }

    fn unit(&self) -> Option<Unit> {
        match &self.role {
            Role::Record(suffix) | Role::Copy(suffix) => Some(Unit::Version(suffix.clone())),
            Role::Revision(config, revision) => Some(Unit::Revision(config.clone(), *revision)),
            Role::Head(..)
            | Role::Candidate(..)
            | Role::Agreed
            | Role::Inputs(_)
            | Role::Failure(_) => None,
        }
    }

    fn has_inputs_of(&self, content: &Self) -> bool {
        let (
            Role::Inputs(own),
            Role::Revision(config, _) | Role::Head(config, _) | Role::Candidate(config, _),
        ) = (&self.role, &content.role)
        else {
            return false;
        };
        own == config && self.hash == content.hash
    }

    /// The config of which this is a revision.
    const fn config(&self) -> Option<&String> {
        match &self.role {
            Role::Revision(config, _) | Role::Head(config, _) => Some(config),
            _ => None,
        }
    }
}

/// The name of a copy's source, and the suffix of its version.
fn copy_of(metadata: &ObjectMeta) -> Option<(&str, &str)> {
    let is_copy = metadata.labels.as_ref()?.get(names::LABEL_KIND)? == names::KIND_COPY;
    (metadata.name.as_ref()?.rsplit_once(".q-")).filter(|_| is_copy)
}

/// A config whose layers or files read the Secret.
pub struct Reader {
    pub name: String,
    /// The files that its sources give now. There are none if they do not resolve.
    pub files: Bundle,
    pub has_users: bool,
}

/// Tells earlier values from current ones.
pub struct Judge<'a> {
    /// The Secret's name.
    pub secret: &'a str,
    /// Its keys. A deleted Secret has none.
    pub current: Keys,
    pub readers: Vec<Reader>,
}

impl Judge<'_> {
    /// Describes a Secret that Quorate has stored.
    pub fn holder(&self, secret: &Secret) -> Option<Holder> {
        let holder = |role| Holder::new(&secret.metadata, true, role);
        if let Some((source, suffix)) = copy_of(&secret.metadata) {
            return Some(Holder {
                is_stale: source == self.secret && self.has_earlier_value(&Keys::from(secret)),
                ..holder(Role::Copy(suffix.to_owned()))
            });
        }
        let config = secret.labels().get(names::LABEL_CONFIG).cloned();
        let (config, name) = (config.unwrap_or_default(), secret.name_any());
        let revision = || secret.annotations().get(names::REVISION)?.parse().ok();
        let role = match secret.type_.as_deref()? {
            names::VERSION_TYPE => Role::Record(name.rsplit_once(".quorate-v")?.1.to_owned()),
            names::REVISION_TYPE => Role::Revision(config.clone(), revision()?),
            names::HEAD_TYPE => Role::Head(config.clone(), revision()?),
            names::CANDIDATE_TYPE => Role::Candidate(config.clone(), revision()),
            names::AGREED_TYPE if secret.annotations().contains_key(names::HASH) => Role::Agreed,
            names::INPUTS_TYPE => {
                let inputs = StoredInputs::from_secret(secret);
                return Some(Holder {
                    hash: secret.annotations().get(names::HASH).cloned(),
                    is_stale: inputs
                        .is_none_or(|inputs| self.has_earlier_input(&config, &inputs.sources)),
                    ..holder(Role::Inputs(config))
                });
            }
            failure::TYPE => {
                let json = &secret.data.as_ref()?.get(failure::KEY)?.0;
                let failed = serde_json::from_slice::<FailedPod>(json).ok();
                return Some(Holder {
                    hash: failed.map(|failed| failed.hash),
                    ..holder(Role::Failure(config))
                });
            }
            _ => return None,
        };
        let reader = self.readers.iter().find(|reader| reader.name == config);
        let Ok(head) = Head::from_secret(secret) else {
            // A damaged revision cannot be restored, and may hold any value.
            return Some(Holder {
                is_stale: reader.is_some(),
                ..holder(role)
            });
        };
        let source = Source {
            is_secret: true,
            name: self.secret.to_owned(),
        };
        let is_used =
            matches!(role, Role::Head(..)) && reader.is_some_and(|reader| reader.has_users);
        let (passed, Head { hash, bundle, .. }) = (head.last_passed().filter(|_| is_used), head);
        let copied = copies(&bundle).remove(&source);
        Some(Holder {
            hash: Some(hash),
            passed,
            is_stale: match (reader, &copied) {
                (Some(reader), _) => has_other_secret_file(&bundle, &reader.files),
                (None, copied) => (copied.iter()).any(|keys| self.has_earlier_value(keys)),
            },
            is_related: reader.is_some() || copied.is_some(),
            ..holder(role)
        })
    }

    fn has_earlier_input(&self, config: &str, inputs: &Sources) -> bool {
        let own = (inputs.keys.iter())
            .filter(|(source, _)| source.kind == SourceKind::Secret && source.name == self.secret);
        let is_reader = self.readers.iter().any(|reader| reader.name == config);
        let mut shared = inputs.shared.iter().filter_map(|(reference, file)| {
            let owner = self
                .readers
                .iter()
                .find(|reader| reader.name == reference.config.name)?;
            Some((file.as_ref().ok()?, owner.files.files.get(&reference.file)))
        });
        own.flat_map(|(_, keys)| keys)
            .any(|keys| self.has_earlier_value(keys))
            || is_reader
                && shared.any(|(file, now)| {
                    file.is_secret && now.is_none_or(|now| now.bytes != file.text.as_bytes())
                })
    }

    fn has_earlier_value(&self, keys: &Keys) -> bool {
        let is_current = |value: &Vec<u8>| self.current.0.values().any(|now| now == value);
        (keys.0.values()).any(|value| !value.is_empty() && !is_current(value))
    }
}

/// A rendered file does not say where its values are from, so any secret file counts that the
/// sources no longer give.
fn has_other_secret_file(old: &Bundle, current: &Bundle) -> bool {
    let mut secret_files = old.files.values().filter(|file| file.secret);
    secret_files.any(|file| current.files.values().all(|now| now.bytes != file.bytes))
}

/// Why versions and revisions are needed.
#[derive(Default)]
pub struct Users {
    reasons: BTreeMap<Unit, BTreeSet<String>>,
    /// The revision that each config has rejected, whose candidate is only kept to be read.
    rejected: BTreeMap<String, i64>,
}

impl Users {
    fn add(&mut self, unit: Unit, reason: String) {
        self.reasons.entry(unit).or_default().insert(reason);
    }

    /// Adds a pod that has not ended.
    pub fn add_pod(&mut self, pod: &ObjectMeta) {
        let reason = format!("pod {} uses it", pod.name.as_deref().unwrap_or_default());
        for (key, value) in pod.annotations.iter().flatten() {
            if key == names::COPIES {
                self.add(Unit::Version(value.clone()), reason.clone());
            } else if let Some(config) = key.strip_prefix(names::PIN_PREFIX)
                && let Some(revision) = names::pinned_revision(value)
            {
                self.add(Unit::Revision(config.to_owned(), revision), reason.clone());
            }
        }
    }

    /// Adds the report of such a pod's sidecar.
    pub fn add_report(&mut self, report: &ConfigReplicaSpec) {
        if let Some(revision) = report.running_revision {
            let unit = Unit::Revision(report.config.clone(), revision);
            self.add(unit, format!("pod {} uses it", report.pod));
        }
    }

    /// Adds the revisions that a config needs.
    pub fn add_config(&mut self, config: &DistributedConfig) {
        let unit = |revision| Unit::Revision(config.name_any(), revision);
        if let Some(pin) = &config.spec.pin {
            self.add(unit(pin.revision), "spec.pin names it".to_owned());
        }
        let Some(status) = &config.status else {
            return;
        };
        (self.rejected).extend(
            status
                .rolled_back
                .map(|revision| (config.name_any(), revision)),
        );
        for restart in &status.restarts {
            if let Some(revision) = restart.pinned {
                let reason = format!("{} is pinned to it", restart.workload);
                self.add(unit(revision), reason);
            }
        }
        if status.baking_since.is_some() {
            for entry in &status.history {
                let reason = "a rollback may need it until the bake time has ended";
                self.add(unit(entry.revision), reason.to_owned());
            }
        }
    }

    fn of(&self, unit: &Unit) -> Vec<String> {
        let all = self.reasons.get(unit).cloned().unwrap_or_default();
        let more = all.len().saturating_sub(MAX_USERS);
        let more = (more > 0).then(|| format!("and {more} more"));
        all.into_iter().take(MAX_USERS).chain(more).collect()
    }
}

/// An object that keeps an earlier value.
#[derive(Debug, Serialize)]
pub struct Kept {
    pub object: String,
    pub reasons: Vec<String>,
}

/// What becomes of the objects that hold an earlier value.
#[derive(Debug, Default)]
pub struct Erasure {
    /// What is deleted, in this order.
    pub erased: Vec<Object>,
    pub kept: Vec<Kept>,
}

/// Sorts the objects.
pub fn plan(holders: &[Holder], users: &Users) -> Erasure {
    let holders: &Vec<_> = &holders
        .iter()
        .map(|holder| by_its_inputs(holder, holders))
        .collect();
    let stale = || holders.iter().filter(|holder| holder.is_stale);
    let stale_units: BTreeSet<_> = stale().filter_map(Holder::unit).collect();
    let (mut erased, mut kept) = (Vec::new(), Vec::new());
    for holder in holders {
        let is_doomed = match &holder.role {
            Role::Failure(config) => may_quote_earlier_value(holder, config, holders),
            _ => holder.is_stale || (holder.unit()).is_some_and(|unit| stale_units.contains(&unit)),
        };
        if !is_doomed {
            continue;
        }
        let reasons = reasons_to_keep(holder, holders, users);
        if reasons.is_empty() {
            erased.push(holder);
        } else if holder.is_stale {
            let object = holder.object.to_string();
            kept.push(Kept { object, reasons });
        }
    }
    // A log is judged by revisions, and copies are made again from their record. A copy with an
    // earlier value is the last of its version to go, so that another run finds that version.
    erased.sort_by_key(|holder| match holder.role {
        Role::Failure(_) => (0, 0),
        Role::Record(_) => (1, 0),
        Role::Revision(_, revision) => (3, revision),
        _ => (2, i64::from(holder.is_stale)),
    });
    let erased = erased.into_iter().map(|holder| holder.object.clone());
    Erasure {
        erased: erased.collect(),
        kept,
    }
}

/// Stored inputs tell exactly what some content has, also beside an edit that was taken back.
fn by_its_inputs(holder: &Holder, holders: &[Holder]) -> Holder {
    let inputs = holders.iter().find(|inputs| inputs.has_inputs_of(holder));
    Holder {
        is_stale: holder.is_stale && inputs.is_none_or(Holder::is_stale),
        ..holder.clone()
    }
}

/// A log may have a value in any encoding, so it stays only if its pod had no earlier one.
fn may_quote_earlier_value(log: &Holder, config: &String, holders: &[Holder]) -> bool {
    let revisions = || (holders.iter()).filter(|holder| holder.config() == Some(config));
    match revisions().find(|revision| revision.hash == log.hash) {
        Some(of_pod) => of_pod.is_stale,
        None => revisions().any(|revision| revision.is_related),
    }
}

fn reasons_to_keep(holder: &Holder, holders: &[Holder], users: &Users) -> Vec<String> {
    let is_published = |config: &String, revision: i64| {
        holders.iter().any(|other| {
            matches!(&other.role, Role::Head(of, number) if of == config && *number == revision)
        })
    };
    let reason = match &holder.role {
        Role::Head(config, _) => {
            format!("it is published, and the status of dcfg/{config} says why")
        }
        Role::Revision(config, revision) if is_published(config, *revision) => {
            "it is the published revision".to_owned()
        }
        Role::Candidate(config, Some(revision)) if users.rejected.get(config) == Some(revision) => {
            return Vec::new();
        }
        Role::Inputs(_) => {
            let contents = holders
                .iter()
                .filter(|content| holder.has_inputs_of(content));
            let mut needed =
                contents.filter(|content| !reasons_to_keep(content, holders, users).is_empty());
            return Vec::from_iter(
                needed
                    .next()
                    .map(|content| format!("it has the inputs of {}", content.object)),
            );
        }
        Role::Revision(config, revision)
            if holders
                .iter()
                .any(|head| head.config() == Some(config) && head.passed == Some(*revision)) =>
        {
            "configs with waitForRollout read it until a later revision has passed".to_owned()
        }
        Role::Candidate(..) => "a rollout proposes it".to_owned(),
        Role::Agreed => "a ClusterQuorum has it, so it needs a manual repair in each member".into(),
        _ => return (holder.unit()).map_or_else(Vec::new, |unit| users.of(&unit)),
    };
    vec![reason]
}

#[cfg(test)]
mod tests {
    use quorate_crds::head::BundleFile;
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::testing::{at, config};

    fn revision(number: i64, path: &str, value: &str) -> Head {
        let file = BundleFile {
            mode: 0o440,
            secret: true,
            bytes: value.into(),
        };
        let bundle = Bundle {
            salt: None,
            files: [(path.to_owned(), file)].into(),
            provenance: Vec::new(),
        };
        Head::next(None, number, bundle, at(0))
    }

    fn metadata(name: &str, kind: &str) -> Value {
        json!({"name": name, "labels": {names::LABEL_KIND: kind, names::LABEL_CONFIG: "web"}})
    }

    /// The objects of a workload that has had the passwords `old` and `new` in the Secret `db`.
    fn stored() -> Vec<Secret> {
        let mut all = Vec::new();
        for (number, value) in [(1, "old"), (2, "new")] {
            let head = revision(number, "secret/db/password", value);
            let record = metadata(&format!("web.quorate-v{value}"), "version");
            all.push(head.to_version_secret(from_value(record).unwrap()));
            all.push(head.to_log_secret(&config()));
            for source in ["db", "other"] {
                let mut copy: Secret = Secret {
                    metadata: from_value(metadata(&format!("{source}.q-{value}"), "copy")).unwrap(),
                    ..Secret::default()
                };
                let value = k8s_openapi::ByteString(value.into());
                copy.data = Some([("password".to_owned(), value)].into());
                all.push(copy);
            }
        }
        all.push(revision(2, "secret/db/password", "new").to_head_secret(&config()));
        all
    }

    fn judge(secret: &'static str, values: &[&str]) -> Judge<'static> {
        let keys = values
            .iter()
            .map(|value| ((*value).into(), (*value).into()));
        Judge {
            secret,
            current: Keys(keys.collect()),
            readers: Vec::new(),
        }
    }

    /// The names of what is erased, and of what is kept.
    fn outcome(judge: &Judge<'_>, secrets: &[Secret], users: &Users) -> [String; 2] {
        let map = from_value(metadata("settings.q-old", "copy")).unwrap();
        let holders = secrets.iter().filter_map(|secret| judge.holder(secret));
        let holders: Vec<_> = holders.chain(Holder::of_config_map(&map)).collect();
        let Erasure { erased, kept } = plan(&holders, users);
        let erased: Vec<_> = erased.into_iter().map(|one| one.source.name).collect();
        let kept: Vec<_> = (kept.iter())
            .map(|kept| kept.object.trim_start_matches("secret/"))
            .collect();
        [erased.join(" "), kept.join(" ")]
    }

    fn used_by_pod(annotations: &Value) -> Users {
        let mut users = Users::default();
        users.add_pod(&from_value(json!({"name": "p", "annotations": annotations})).unwrap());
        users
    }

    #[test]
    fn a_version_and_a_revision_with_an_earlier_value_go_whole() {
        let erased = "web.quorate-vold other.q-old settings.q-old db.q-old web.quorate-r1";
        let users = used_by_pod(&json!({names::COPIES: "new"}));
        let after = |judge| outcome(&judge, &stored(), &users);
        assert_eq!(after(judge("db", &["new"])), [erased, ""]);
        // Values that the Secret still has are no earlier ones, and nor are those of others.
        assert_eq!(after(judge("db", &["new", "old", "added"])), ["", ""]);
        assert_eq!(after(judge("d", &["new"])), ["", ""]);
        // All values of a deleted Secret are.
        let in_use = "web.quorate-vnew web.quorate-r2 db.q-new web.quorate";
        assert_eq!(after(judge("db", &[])), [erased, in_use]);
    }

    #[test]
    fn what_is_in_use_stays() {
        let after = |users: &Users| outcome(&judge("db", &["new"]), &stored(), users);
        assert_eq!(
            after(&used_by_pod(&json!({names::COPIES: "old"}))),
            ["web.quorate-r1", "web.quorate-vold db.q-old"]
        );
        let history = json!([{"revision": 1, "hash": "h", "time": at(0)}]);
        let of_config = |spec: Value, status: Value| {
            let config = json!({"metadata": {"name": "web"}, "spec": spec, "status": status});
            let mut users = Users::default();
            users.add_config(&from_value(config).unwrap());
            users
        };
        for users in [
            used_by_pod(&json!({names::pin("web"): "1"})),
            of_config(json!({"pin": {"revision": 1}}), json!({})),
            of_config(json!({}), json!({"history": history, "bakingSince": at(0)})),
        ] {
            assert_eq!(after(&users)[1], "web.quorate-r1");
        }
        let at_rest = of_config(json!({}), json!({"history": history}));
        assert_eq!(after(&at_rest)[1], "");
    }

    #[test]
    fn rendered_files_are_compared_with_the_current_ones() {
        let history = [(1, "password=old"), (2, "password=new")]
            .map(|(number, text)| revision(number, "db.env", text).to_log_secret(&config()));
        let mut judge = judge("db", &["new"]);
        assert_eq!(outcome(&judge, &history, &Users::default()), ["", ""]);
        judge.readers.push(Reader {
            has_users: false,
            name: "web".to_owned(),
            files: revision(3, "renamed.env", "password=new").bundle,
        });
        let after = outcome(&judge, &history, &Users::default());
        assert_eq!(after, ["web.quorate-r1", ""]);
    }

    #[test]
    fn a_log_goes_unless_its_pod_had_the_current_values() {
        for (value, is_erased) in [("old", true), ("pruned", true), ("new", false)] {
            let hash = revision(1, "secret/db/password", value).hash;
            let json = json!({"hash": hash, "name": "p", "containers": []}).to_string();
            let log = Secret {
                metadata: from_value(metadata("web.quorate-failure", "failure")).unwrap(),
                type_: Some(failure::TYPE.to_owned()),
                data: Some([(failure::KEY.into(), k8s_openapi::ByteString(json.into()))].into()),
                ..Secret::default()
            };
            let secrets = [stored(), vec![log]].concat();
            let [erased, _] = outcome(&judge("db", &["new"]), &secrets, &Users::default());
            assert_eq!(erased.contains("failure"), is_erased, "{value}");
        }
    }
}
