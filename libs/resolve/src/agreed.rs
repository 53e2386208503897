//! Checks files that another cluster has made against the validation of this one.
//!
//! The schema and the rules are about the merged value, which is not sent along. It is rebuilt from
//! the files in JSON, YAML and TOML, over the value of this cluster's layers. Passing the check
//! proves something only if that value gives the same files.

use quorate_crds::{DistributedConfig, File};

use crate::{
    Bundle, Location, Merged, Notes, Observer, Origin, Problems, Resolution, Sources, Syntax, Tree,
    Value, change, file_rules,
    files::{self, Renderer},
    layers,
    notes::warning,
    parse, pointer,
    template::Templates,
};

/// Returns the same files, with a warning if they do not show the value that they were made of.
pub fn check(
    root: &DistributedConfig,
    sources: &Sources,
    (agreed, published): (&Bundle, Option<&Bundle>),
    observer: Observer<'_>,
) -> Result<Resolution, Problems> {
    let mut notes = Notes::default();
    let mut problems = file_rules::check(&root.spec, agreed, &mut Notes::default(), observer);
    let mut validation = root.spec.validation.iter();
    if validation.any(|own| own.schema.is_some() || !own.rules.is_empty()) {
        let merged = rebuilt(root, sources, agreed, observer);
        match unexplained(root, sources, agreed, &merged.tree) {
            None => problems.extend(layers::validate(root, &merged, observer)),
            Some(path) => notes.warn(
                warning("its value cannot be checked against this cluster's schema and rules")
                    .file(path),
            ),
        }
    }
    if let Some(published) = published.filter(|_| problems.is_empty()) {
        observer(Location::Field("validation"));
        problems = change::denials(root, [published, agreed], &Notes::default());
    }
    if !problems.is_empty() {
        return Err(Problems::new(problems));
    }
    let bundle = agreed.clone();
    Ok(Resolution { bundle, notes })
}

const fn is_copy(file: &File) -> bool {
    file.config_map_key_ref.is_some() || file.secret_key_ref.is_some()
}

/// Returns this cluster's value, with the parts that the files show replaced by those.
fn rebuilt(
    root: &DistributedConfig,
    sources: &Sources,
    agreed: &Bundle,
    observer: Observer<'_>,
) -> Merged {
    let own = layers::merge_observed(root, sources, observer);
    let own = own.map_or_else(|_| Tree::empty(), |merged| merged.tree);
    let mut value = own.value().unwrap_or_else(|_| own.to_json().into());
    let secret = own.secret() || agreed.files.values().any(|file| file.secret);
    for file in &root.spec.files {
        let syntax = files::syntax_of(file);
        if matches!(syntax, Syntax::Json | Syntax::Yaml | Syntax::Toml)
            && !is_copy(file)
            && file.template.is_none()
            && let Some(found) = agreed.files.get(&file.path)
            && let Ok(part) = parse(&found.bytes, syntax)
            && let Some(tokens) = pointer::tokens(file.from.as_deref().unwrap_or_default())
            && let Some(place) = tokens.iter().try_fold(&mut value, |at, key| below(at, key))
        {
            *place = part;
        }
    }
    let origin = Origin {
        secret,
        keeps_nulls: true,
        ..Origin::default()
    };
    let mut tree = Tree::patch(value, origin);
    if secret {
        tree.mark_secret_keys();
    }
    Merged {
        patches: Vec::new(),
        tree,
        layers: Vec::new(),
        hops: 0,
        notes: Notes::default(),
    }
}

/// Returns a member or item. A missing member is added.
fn below<'v>(value: &'v mut Value, token: &str) -> Option<&'v mut Value> {
    match value {
        Value::List(items) => items.get_mut(pointer::index(token)?),
        Value::Object(members) => {
            let empty = || Value::Object(indexmap::IndexMap::new());
            Some(members.entry(token.to_owned()).or_insert_with(empty))
        }
        _ => None,
    }
}

/// Returns the path of a file that this value does not give.
fn unexplained<'b>(
    root: &DistributedConfig,
    sources: &Sources,
    agreed: &'b Bundle,
    tree: &Tree,
) -> Option<&'b str> {
    let mut renderer = Renderer {
        config: root,
        sources,
        tree: Some(tree),
        templates: Templates::default(),
    };
    let (path, found) = agreed.files.iter().find(|(path, found)| {
        match root.spec.files.iter().find(|file| file.path == **path) {
            None => root.spec.files_from.is_empty(),
            Some(file) if is_copy(file) => false,
            Some(file) => {
                let own = renderer.render(file).ok().flatten();
                !own.is_some_and(|own| files::has_same_value(file, &own.bytes, &found.bytes))
            }
        }
    })?;
    // Readers of the status may not know the keys of a Secret.
    let is_public = !found.secret || root.spec.files.iter().any(|file| file.path == *path);
    Some(if is_public {
        path
    } else {
        "(a key of a Secret)"
    })
}
