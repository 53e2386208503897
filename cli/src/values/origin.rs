//! Names the object that has the values of a layer. Pure.

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, Layer, ObjectRef};
use quorate_resolve::{
    SourceKind, SourceRef, Sources, config_reference, pointer, shared::SharedRef,
};

use super::reference_to;

/// Where a layer has its values.
pub struct Place {
    /// The ConfigMap, Secret, inline layer or shared file, for people.
    pub origin: String,
    /// The shared file, if it is one.
    pub file: Option<SharedRef>,
    /// The tokens of the pointer below which its values are.
    pub at: Vec<String>,
    pub is_secret: bool,
}

/// Finds a layer by its name. `platform/base` is the layer `base` of the config that the layer
/// `platform` refers to.
pub fn place(config: &DistributedConfig, sources: &Sources, name: &str) -> Option<Place> {
    let (own, inner) = name.split_once('/').unwrap_or((name, ""));
    let layer = config.spec.layers.iter().find(|layer| layer.name == own)?;
    let at = pointer::tokens(layer.at.as_deref().unwrap_or_default())?;
    let target = layer.config_ref.as_ref();
    if let Some(target) = target.filter(|_| !inner.is_empty())
        && let Some(Some(other)) = sources.configs.get(&config_reference(config, target))
    {
        let mut place = place(other, sources, inner)?;
        place.at.splice(..0, at);
        return Some(place);
    }
    let inline = || format!("layer {own} of {}", reference_to(config));
    Some(Place {
        origin: object_of(config, layer).unwrap_or_else(inline),
        file: target.and_then(|target| SharedRef::of(config, target)),
        at,
        is_secret: layer.secret_ref.is_some(),
    })
}

/// Describes the source of a layer as its config names it.
pub fn source(config: &DistributedConfig, name: &str) -> String {
    let (own, inner) = name.split_once('/').unwrap_or((name, ""));
    let mut text = match config.spec.layers.iter().find(|layer| layer.name == own) {
        Some(layer) => {
            let at = layer.at.as_ref().map(|at| format!(" at {at}"));
            object_of(config, layer).unwrap_or_else(|| "inline".into()) + &at.unwrap_or_default()
        }
        None => "a layer that was removed from the spec".to_owned(),
    };
    if !inner.is_empty() {
        text = format!("layer {inner} of {text}");
    }
    text
}

/// The object that a layer refers to, with its key or file.
fn object_of(config: &DistributedConfig, layer: &Layer) -> Option<String> {
    let object = |kind, object: &ObjectRef| {
        let reference = SourceRef {
            kind,
            namespace: config.namespace().unwrap_or_default(),
            name: object.name.clone(),
        };
        let key = object.key.as_ref().map(|key| format!(" key {key}"));
        reference.to_string() + &key.unwrap_or_default()
    };
    Some(match (&layer.config_map_ref, &layer.secret_ref) {
        (Some(map), _) => object(SourceKind::ConfigMap, map),
        (_, Some(secret)) => object(SourceKind::Secret, secret),
        (None, None) => {
            let target = layer.config_ref.as_ref()?;
            let file = target.file.as_ref().map(|file| format!(" file {file}"));
            config_reference(config, target).to_string() + &file.unwrap_or_default()
        }
    })
}
