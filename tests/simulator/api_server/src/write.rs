//! Create, update, patch and delete. The checks come in the order of kube-apiserver's.

use http::Method;
use serde_json::{Value, json};

use crate::{Kind, Object, Reply, Request, Server, Status, Store, policies, request::Target};

impl Server {
    pub(crate) fn write(
        self,
        store: &mut Store,
        target: &Target,
        request: &Request,
    ) -> Result<Reply, Status> {
        let (kind, body) = (target.kind, &request.body);
        let name = body["metadata"]["name"].as_str().unwrap_or(&target.name);
        assert!(!name.is_empty(), "not modelled: a write without a name");
        let key = target.key(name);
        let stored = store.get(key.0, &key.1).cloned();
        let old = stored.as_ref().map(|stored| &*stored.json);
        let old = old.filter(|_| request.method != Method::POST);
        let new = match (&request.method, old) {
            (&Method::POST, _) => Some(self.created(store, target, body.clone())),
            (&Method::PUT, None) if kind.name == "Lease" => {
                precondition("uid", &body["metadata"], &Value::Null)?;
                Some(self.created(store, target, body.clone()))
            }
            (_, None) => return Err(Status::not_found(name)),
            (&Method::PUT, Some(old)) => {
                precondition("uid", &body["metadata"], old)?;
                Some(updated(target, old, body.clone())?)
            }
            (&Method::PATCH, Some(old)) => {
                let mut patched = old.clone();
                if body.is_array() {
                    let refused = |error: String| Status(422, "Invalid", error);
                    let operations: json_patch::Patch = serde_json::from_value(body.clone())
                        .map_err(|error| refused(error.to_string()))?;
                    json_patch::patch(&mut patched, &operations)
                        .map_err(|error| refused(error.to_string()))?;
                } else {
                    json_patch::merge(&mut patched, body);
                }
                Some(updated(target, old, patched)?)
            }
            (_, Some(old)) => {
                precondition("uid", &body["preconditions"], old)?;
                precondition("resourceVersion", &body["preconditions"], old)?;
                None
            }
        };
        let new = new.map(|new| self.dated(target, old, new));
        if let (Some(schema), Some(new)) = (&kind.schema, &new) {
            schema.validate(old, new)?;
        }
        policies::admit(target, &request.user, old, new.as_ref())?;
        if old.is_none() && stored.is_some() {
            return Err(Status(409, "AlreadyExists", format!("{name:?} exists")));
        }
        let code = if old.is_none() { 201 } else { 200 };
        let is_same = old == new.as_ref() && !old.is_some_and(lacks_stored_status);
        let written = if is_same || !target.parameter("dryRun").is_empty() {
            new.map(Object::new)
        } else {
            store.commit(key, new)
        };
        let text = match &written {
            Some(object) => object.text(target.metadata_only),
            None => r#"{"kind":"Status","apiVersion":"v1","status":"Success"}"#,
        };
        Ok(Reply::Json(code, text.to_owned()))
    }

    /// Records the time of the two kinds of writes that the operator dates by `managedFields`: that
    /// of the data of a source, and that of a status.
    fn dated(self, target: &Target, old: Option<&Value>, mut new: Value) -> Value {
        let is_source = target.kind.name == "ConfigMap" || target.kind.name == "Secret";
        let is_report = target.is_status && target.kind.name == "DistributedConfig";
        let differs = |field: &str| old.is_none_or(|old| old[field] != new[field]);
        let mut entry = json!({
            "manager": "simulator", "operation": "Update", "time": format!("{:.0}", self.now),
        });
        if is_report && differs("status") {
            entry["subresource"] = "status".into();
            new["metadata"]["managedFields"] = json!([entry]);
        } else if is_source && new["metadata"]["ownerReferences"].is_null() && differs("data") {
            new["metadata"]["managedFields"] = json!([entry]);
        } else if let Some(old) = old {
            copy("managedFields", &old["metadata"], &mut new["metadata"]);
        }
        new
    }

    fn created(self, store: &Store, target: &Target, mut new: Value) -> Value {
        if target.kind.has_status {
            copy("status", &Value::Null, &mut new);
        }
        normalize(target, &mut new);
        let metadata = &mut new["metadata"];
        metadata["uid"] = store.next_uid().into();
        metadata["creationTimestamp"] = format!("{:.0}", self.now).into();
        if has_generation(target.kind) {
            metadata["generation"] = 1.into();
        }
        new
    }
}

fn updated(target: &Target, old: &Value, mut new: Value) -> Result<Value, Status> {
    let kind = target.kind;
    let needs_version = kind.schema.is_some() || kind.name == "Lease";
    if needs_version && new["metadata"]["resourceVersion"].is_null() {
        return Err(Status::invalid("an update needs a resourceVersion"));
    }
    precondition("resourceVersion", &new["metadata"], old)?;
    normalize(target, &mut new);
    if target.is_status {
        copy("metadata", old, &mut new);
        copy("spec", old, &mut new);
    } else if kind.has_status {
        copy("status", old, &mut new);
    }
    precondition("uid", &new["metadata"], old).map_err(|_| Status::invalid("uid is immutable"))?;
    for field in ["uid", "resourceVersion", "creationTimestamp", "generation"] {
        copy(field, &old["metadata"], &mut new["metadata"]);
    }
    let differs = |field| old[field] != new[field];
    if differs("type") || old["immutable"] == true && (differs("data") || differs("immutable")) {
        return Err(Status::invalid("the field is immutable"));
    }
    if has_generation(kind) && differs("spec") {
        let generation = old["metadata"]["generation"].as_i64().unwrap_or(1);
        new["metadata"]["generation"] = json!(generation + 1);
    }
    Ok(new)
}

/// A creation stores no status. Its default appears in each read, and the first update stores it.
fn lacks_stored_status(object: &Value) -> bool {
    let meta = |field| object["metadata"][field].as_str().unwrap();
    // A uid ends with the revision of the creation.
    !object["status"].is_null()
        && meta("uid").ends_with(&format!("{:0>12}", meta("resourceVersion")))
}

const fn has_generation(kind: &Kind) -> bool {
    kind.schema.is_some() || kind.has_status
}

fn normalize(target: &Target, object: &mut Value) {
    let drop_empty = |value: &mut Value| {
        let is_empty = |value: &Value| value.as_object().is_some_and(serde_json::Map::is_empty);
        let members = value.as_object_mut().unwrap();
        members.retain(|key, value| key == "spec" || !value.is_null() && !is_empty(value));
    };
    let mut metadata = object["metadata"].take();
    copy("managedFields", &Value::Null, &mut metadata);
    drop_empty(&mut metadata);
    match &target.kind.schema {
        Some(schema) => schema.prune(object),
        None => drop_empty(object),
    }
    object["metadata"] = metadata;
    target.complete(object);
}

fn precondition(field: &str, given: &Value, old: &Value) -> Result<(), Status> {
    if given[field].is_null() || given[field] == old["metadata"][field] {
        Ok(())
    } else {
        Err(Status(409, "Conflict", format!("it has another {field}")))
    }
}

fn copy(field: &str, from: &Value, to: &mut Value) {
    match from.get(field) {
        Some(value) => to[field] = value.clone(),
        None => drop(to.as_object_mut().unwrap().remove(field)),
    }
}
