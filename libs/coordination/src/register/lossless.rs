//! Keeps the fields of a Lease that belong to other programs. An update replaces the whole spec,
//! and a typed object has already lost the fields that are newer than its type.

use std::{borrow::Cow, sync::Arc};

use k8s_openapi::{
    api::coordination::v1::Lease, apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry,
};
use kube::{Resource, ResourceExt, api::ObjectMeta};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Map, Value};

/// The fields of a Lease's spec that locks write.
const OWN: [&str; 5] = [
    "holderIdentity",
    "leaseDurationSeconds",
    "acquireTime",
    "renewTime",
    "leaseTransitions",
];

/// The other fields of a spec, if there are any.
pub type ForeignFields = Option<Arc<Map<String, Value>>>;

/// An object with its foreign fields. Only a Lease has any: the other kinds are Quorate's own.
#[derive(Clone, Debug)]
pub struct Lossless<K> {
    pub object: K,
    pub foreign: ForeignFields,
}

impl<K: Resource<DynamicType = ()>> Lossless<K> {
    /// Returns the `managedFields` of the next update. With none, the API server keeps its own.
    ///
    /// Tracking the owners of a Lease's fields takes a tenth of each write, and one empty entry
    /// ends it. Only server-side apply needs the owners, and it starts the tracking again.
    pub fn next_managed_fields(&self) -> Option<Vec<ManagedFieldsEntry>> {
        let owners = self.managed_fields();
        let is_update = |owner: &ManagedFieldsEntry| owner.operation.as_deref() == Some("Update");
        (is_lease::<K>() && !owners.is_empty() && owners.iter().all(is_update))
            .then(|| vec![ManagedFieldsEntry::default()])
    }
}

fn is_lease<K: Resource<DynamicType = ()>>() -> bool {
    K::kind(&()) == Lease::kind(&())
}

impl<'de, K: Resource<DynamicType = ()> + Deserialize<'de>> Deserialize<'de> for Lossless<K> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        if !is_lease::<K>() {
            let (object, foreign) = (K::deserialize(from)?, None);
            return Ok(Self { object, foreign });
        }
        let value = Value::deserialize(from)?;
        let mut foreign = value["spec"].as_object().cloned().unwrap_or_default();
        foreign.retain(|field, _| !OWN.contains(&field.as_str()));
        Ok(Self {
            object: K::deserialize(value).map_err(de::Error::custom)?,
            foreign: (!foreign.is_empty()).then(|| Arc::new(foreign)),
        })
    }
}

impl<K: Serialize> Serialize for Lossless<K> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Some(foreign) = &self.foreign else {
            return self.object.serialize(to);
        };
        let mut value = serde_json::to_value(&self.object).map_err(ser::Error::custom)?;
        if let Some(Value::Object(spec)) = value.get_mut("spec") {
            spec.extend(Map::clone(foreign));
        }
        value.serialize(to)
    }
}

impl<K: Resource<DynamicType = ()>> Resource for Lossless<K> {
    type DynamicType = ();
    type Scope = K::Scope;

    fn kind((): &()) -> Cow<'_, str> {
        K::kind(&())
    }

    fn group((): &()) -> Cow<'_, str> {
        K::group(&())
    }

    fn version((): &()) -> Cow<'_, str> {
        K::version(&())
    }

    fn plural((): &()) -> Cow<'_, str> {
        K::plural(&())
    }

    fn meta(&self) -> &ObjectMeta {
        self.object.meta()
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        self.object.meta_mut()
    }
}
