//! Finds the position in the manifests where a resolve problem can be fixed: in the config, or in
//! the ConfigMap or other config that a layer refers to.

use quorate_crds::{DistributedConfig, Layer};
use quorate_resolve::{
    Location, Position, Problem, ProblemKind, SourceKind, SourceRef, Syntax, limits::MAX_HOPS,
    position_of,
};

use super::{
    objects::{Manifests, Object},
    yaml::position_in_text,
};
use crate::pointer;

/// The place of a problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilePosition {
    /// Index of the file.
    pub file: usize,
    /// Position in the file.
    pub position: Position,
    /// The path in the config that has or refers to the value.
    pub path: Vec<String>,
}

/// Locates a problem of a config.
#[must_use]
pub fn locate(
    problem: &Problem,
    object: &Object,
    config: &DistributedConfig,
    manifests: &Manifests,
) -> FilePosition {
    let locator = Locator {
        manifests,
        object,
        config,
        hops: 0,
    };
    locator.locate(problem, &problem.location)
}

struct Locator<'m> {
    manifests: &'m Manifests,
    object: &'m Object,
    config: &'m DistributedConfig,
    hops: usize,
}

impl Locator<'_> {
    fn locate(&self, problem: &Problem, location: &Location) -> FilePosition {
        match location {
            Location::Whole => self.at(&["spec"]),
            Location::Field(field) => self.at(&["spec", field]),
            Location::Schema => self.at(&["spec", "validation", "schema"]),
            Location::Rule(index) => {
                self.at(&["spec", "validation", "rules", &index.to_string(), "rule"])
            }
            Location::Layer(name, part) => self.in_layer(problem, name, part),
            Location::File(path, part) => self.in_file(problem, path, part),
        }
    }

    fn in_layer(&self, problem: &Problem, name: &str, part: &Location) -> FilePosition {
        let layers = &self.config.spec.layers;
        // Of two layers with the same name, the last one is the duplicate.
        let Some(index) = layers.iter().rposition(|layer| layer.name == name) else {
            return self.at(&["spec", "layers"]);
        };
        let (layer, number) = (&layers[index], index.to_string());
        let below = |rest: &[&str]| self.at(&[&["spec", "layers", &number], rest].concat());
        match (part, &layer.config_ref) {
            (Location::Field(field), _) => below(&[field]),
            (Location::Whole, None) if problem.kind == ProblemKind::LimitExceeded => below(&[]),
            (Location::Whole, None) => self.in_source(problem, layer, &below),
            (Location::Whole, Some(_)) => below(&["configRef", "name"]),
            _ => self.in_target(problem, layer, part).map_or_else(
                || below(&["configRef", "name"]),
                |there| FilePosition {
                    path: below(&[]).path,
                    ..there
                },
            ),
        }
    }

    /// Locates a value of a layer, or a problem of the document that has it.
    fn in_source(
        &self,
        problem: &Problem,
        layer: &Layer,
        below: &dyn Fn(&[&str]) -> FilePosition,
    ) -> FilePosition {
        let tokens = problem
            .pointer
            .as_deref()
            .and_then(|at| pointer::tokens(at).ok())
            .unwrap_or_default();
        let placed = pointer::tokens(layer.at.as_deref().unwrap_or_default()).unwrap_or_default();
        let within = tokens.strip_prefix(placed.as_slice()).unwrap_or_default();
        let (kind, field, reference) = match (&layer.config_map_ref, &layer.secret_ref) {
            (Some(reference), _) => (SourceKind::ConfigMap, "configMapRef", reference),
            (_, Some(reference)) => (SourceKind::Secret, "secretRef", reference),
            _ => {
                let inline: Vec<&str> = ["inline"]
                    .into_iter()
                    .chain(within.iter().map(String::as_str))
                    .collect();
                return below(&inline);
            }
        };
        let source = SourceRef {
            kind,
            namespace: self.object.reference.namespace.clone(),
            name: reference.name.clone(),
        };
        let Some(source) = self.manifests.find(&source) else {
            return below(&[field, "name"]);
        };
        let (named, there) = if let Some(key) = &reference.key {
            ("key", in_document(source, key, problem.position, within))
        } else {
            let node = within.first().and_then(|key| source.key(key));
            ("name", node.map(|node| node.position))
        };
        let here = below(&[field, named]);
        match there {
            Some(position) => FilePosition {
                file: source.file,
                position,
                ..here
            },
            None => here,
        }
    }

    /// Locates a part of the config that a layer refers to, if it is among the manifests.
    fn in_target(&self, problem: &Problem, layer: &Layer, part: &Location) -> Option<FilePosition> {
        let target = layer.config_ref.as_ref()?;
        let own = &self.object.reference.namespace;
        let reference = SourceRef {
            kind: SourceKind::DistributedConfig,
            namespace: target.namespace.as_ref().unwrap_or(own).clone(),
            name: target.name.clone(),
        };
        let object = self
            .manifests
            .find(&reference)
            .filter(|_| self.hops < MAX_HOPS)?;
        let locator = Locator {
            manifests: self.manifests,
            object,
            config: &object.config().ok()?,
            hops: self.hops + 1,
        };
        Some(locator.locate(problem, part))
    }

    fn in_file(&self, problem: &Problem, path: &str, part: &Location) -> FilePosition {
        let files = &self.config.spec.files;
        let Some(index) = files.iter().rposition(|file| file.path == path) else {
            return self.at(&["spec", "files"]);
        };
        let (file, number) = (&files[index], index.to_string());
        let field = match part {
            Location::Field(field) => field,
            _ if problem.kind == ProblemKind::TemplateFailed => "template",
            _ if file.config_map_key_ref.is_some() => "configMapKeyRef",
            _ if file.secret_key_ref.is_some() => "secretKeyRef",
            _ if file.from.is_some() => "from",
            _ => "path",
        };
        let path = ["spec", "files", &number, field];
        let location = self.at(&path);
        match problem.position {
            Some(inner) => FilePosition {
                position: position_in_text(self.object.node.walk(&path).1, inner),
                ..location
            },
            None => location,
        }
    }

    /// The position of a path in the config, or of its nearest existing ancestor.
    fn at(&self, path: &[&str]) -> FilePosition {
        FilePosition {
            file: self.object.file,
            position: self.object.node.walk(path).0,
            path: path.iter().map(|token| (*token).to_owned()).collect(),
        }
    }
}

/// Locates a position, or else a value, in the document that a key of a ConfigMap or Secret has.
fn in_document(
    source: &Object,
    key: &str,
    position: Option<Position>,
    within: &[String],
) -> Option<Position> {
    let node = source.document(key)?;
    let inner = match position {
        Some(position) => position,
        None if within.is_empty() => return Some(node.position),
        None => position_of(node.text()?.as_bytes(), Syntax::of(key), within),
    };
    Some(position_in_text(node, inner))
}
