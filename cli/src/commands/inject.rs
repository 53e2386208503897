//! `inject`: adds the sidecar to pods in manifests, offline, as the chart's admission policy does.

use std::path::Path;

use quorate_injection::{
    InjectOutcome, InjectionProblem, Parameters, inject, request, warnings, workload::Places,
};
use quorate_resolve::{Position, to_yaml, yaml::Node};
use serde_json::Value;

use crate::{
    commands::lint::{Diagnostic, diagnostics_text},
    exit::{CliError, Exit, Result},
    format::Style,
    manifest::{
        files::{self, ManifestText},
        pods::CONFIGS,
    },
    options::{self, Output},
    pointer,
    printer::{Printer, note, write_stdout},
};

const UNSUPPORTED: &str = "not injected: this is in no pod template (metadata beside \
    spec.containers); add the sidecar by hand, or leave it to the cluster's policy with \
    --skip-unsupported";

/// Runs the command.
///
/// # Errors
/// Fails when a file cannot be read, or the output cannot be written.
pub fn run(printer: Printer, options: &options::InjectArgs) -> Result {
    if matches!(printer.output, Output::Json | Output::JsonPath(_)) {
        return Err(CliError::new(
            "inject writes manifests: unchanged ones as they are, changed ones as YAML; remove -o json",
        ));
    }
    let parameters = parameters(options)?;
    let mut injection = inject_files(&files::read(&options.manifests.filename)?, &parameters);
    if options.skip_unsupported {
        injection.notes.append(&mut injection.unsupported);
    } else {
        injection.problems.append(&mut injection.unsupported);
    }
    let diagnostics = if injection.problems.is_empty() {
        &injection.notes
    } else {
        &injection.problems
    };
    if !diagnostics.is_empty() {
        note(diagnostics_text(Style::default(), diagnostics).trim_end());
    }
    if !injection.problems.is_empty() {
        return Ok(Exit::Failed);
    }
    write_stdout(&injection.text)?;
    Ok(Exit::Ok)
}

/// The parameters of a file, or the chart's defaults; `--image` takes precedence.
fn parameters(options: &options::InjectArgs) -> Result<Parameters> {
    let parameters = match &options.parameters {
        Some(path) => parameters_in(path)?,
        None => Parameters::default(),
    };
    Ok(match &options.image {
        Some(image) => parameters.with_image(image.clone()),
        None => parameters,
    })
}

/// Reads the first ConfigMap that has all parameters. The file may have other objects too, like the
/// output of `helm template`, or be a list from `kubectl get`.
fn parameters_in(path: &Path) -> Result<Parameters> {
    let name = path.display();
    let mut missing = None;
    for text in files::read(&[path.to_owned()])? {
        for document in quorate_resolve::yaml::parse(&text.text)
            .0
            .iter()
            .map(Node::value)
        {
            let items = document["items"]
                .as_array()
                .map_or(std::slice::from_ref(&document), Vec::as_slice);
            for map in items.iter().filter(|object| object["kind"] == "ConfigMap") {
                match Parameters::of(map) {
                    Ok(parameters) => return Ok(parameters),
                    Err(error) => missing = Some(error),
                }
            }
        }
    }
    let reason = missing.map_or_else(
        || "it has no ConfigMap".to_owned(),
        |error| error.to_string(),
    );
    Err(CliError::new(format!(
        "{name}: {reason}; pass the ConfigMap RELEASE-injection-… of the chart"
    )))
}

/// The result of injecting manifests.
#[derive(Debug, Default)]
struct Injection {
    text: String,
    problems: Vec<Diagnostic>,
    notes: Vec<Diagnostic>,
    /// Labels and annotations that ask for a sidecar where no pod template is.
    unsupported: Vec<Diagnostic>,
}

fn inject_files(texts: &[ManifestText], parameters: &Parameters) -> Injection {
    let mut injection = Injection::default();
    for text in texts {
        for part in parts(&text.text) {
            injection.take(&text.name, &part, parameters);
        }
    }
    injection
}

impl Injection {
    fn take(&mut self, file: &str, part: &Part<'_>, parameters: &Parameters) {
        let (nodes, errors) = quorate_resolve::yaml::parse(part.text);
        let at = |position: Position, message: String| Diagnostic {
            file: file.to_owned(),
            line: part.line + position.line,
            column: position.column,
            object: None,
            message,
        };
        self.problems.extend(
            errors
                .into_iter()
                .map(|error| at(error.position, error.reason)),
        );
        let (mut documents, mut changed) = (Vec::new(), false);
        for node in &nodes {
            let mut document = node.value();
            let places = Places::of(&document);
            self.unsupported
                .extend(places.unsupported.iter().map(|path| Diagnostic {
                    object: Some(object(node, path)),
                    ..at(node.walk(path).0, UNSUPPORTED.to_owned())
                }));
            for path in places.pods {
                let Some(pod) = document.pointer_mut(&pointer::of(&path)) else {
                    continue;
                };
                let whose = |line: Diagnostic| Diagnostic {
                    object: Some(object(node, &path)),
                    ..line
                };
                let line = |problem: InjectionProblem| {
                    let position = position_of(&problem, node, &path);
                    whose(at(position, problem.to_string()))
                };
                let warnings = warnings(pod, parameters);
                match inject(pod, parameters) {
                    Ok(InjectOutcome::Injected) => {
                        changed = true;
                        self.notes.extend(warnings.into_iter().map(line));
                    }
                    Ok(InjectOutcome::AlreadyInjected) => {}
                    Ok(InjectOutcome::NotRequested) => {
                        self.notes.extend(
                            misplaced_annotation_note(node, &path)
                                .map(|(position, text)| whose(at(position, text))),
                        );
                    }
                    Err(problems) => {
                        self.problems.extend(problems.into_iter().map(line));
                    }
                }
            }
            documents.push(document);
        }
        self.write(part.text, changed.then_some(documents));
    }

    /// Appends a document. Unchanged text stays as it is, with its comments.
    fn write(&mut self, text: &str, changed: Option<Vec<Value>>) {
        let begins_document = text.starts_with("---");
        if !self.text.is_empty() {
            if !self.text.ends_with('\n') {
                self.text.push('\n');
            }
            if !begins_document {
                self.text += "---\n";
            }
        }
        let Some(documents) = changed else {
            self.text += text;
            return;
        };
        if begins_document {
            self.text += "---\n";
        }
        self.text += &documents
            .into_iter()
            .map(|document| to_yaml(&document.into()))
            .collect::<Vec<_>>()
            .join("---\n");
    }
}

/// A document of a file, with the `---` line before it.
struct Part<'t> {
    text: &'t str,
    /// The number of lines before the document.
    line: usize,
}

fn parts(text: &str) -> Vec<Part<'_>> {
    let (mut parts, mut begin, mut begin_line, mut offset) = (Vec::new(), 0, 0, 0);
    for (number, line) in text.split_inclusive('\n').enumerate() {
        let is_marker = line
            .strip_prefix("---")
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace));
        if is_marker && offset > begin {
            parts.push(Part {
                text: &text[begin..offset],
                line: begin_line,
            });
            (begin, begin_line) = (offset, number);
        }
        offset += line.len();
    }
    parts.push(Part {
        text: &text[begin..],
        line: begin_line,
    });
    parts
}

/// The position of the annotation that a problem names, or else of the pod.
fn position_of(problem: &InjectionProblem, node: &Node, path: &[String]) -> Position {
    let name = problem.annotation.as_deref().unwrap_or_default();
    let name = format!("{}{name}", request::PREFIX);
    let rest = ["metadata".to_owned(), "annotations".to_owned(), name];
    node.walk(&path.iter().cloned().chain(rest).collect::<Vec<_>>())
        .0
}

/// A note for a workload that has the annotation itself, and not in its pod template.
fn misplaced_annotation_note(node: &Node, path: &[String]) -> Option<(Position, String)> {
    let annotation_of = |holder: &[String]| {
        let field = ["metadata", "annotations", CONFIGS].map(str::to_owned);
        let (position, _, is_there) = node.walk(&[holder, &field].concat());
        is_there.then_some(position)
    };
    if annotation_of(path).is_some() {
        return None;
    }
    let position = annotation_of(path_of_object(path))?;
    let note = format!("not injected: {CONFIGS} belongs in the pod template");
    Some((position, note))
}

/// The path to the object that a pod or template belongs to, which may be an item of a list.
fn path_of_object(path: &[String]) -> &[String] {
    let is_item = matches!(path, [first, _, ..] if first == "items");
    &path[..if is_item { 2 } else { 0 }]
}

/// The object that a pod or template belongs to: `Deployment web`.
fn object(node: &Node, path: &[String]) -> String {
    let own = node.walk(path_of_object(path)).1;
    let text = |node: Option<&Node>| node.and_then(Node::text).unwrap_or_default().to_owned();
    let meta = own.member("metadata");
    let name = meta.and_then(|meta| meta.member("name").or_else(|| meta.member("generateName")));
    format!("{} {}", text(own.member("kind")), text(name))
        .trim_end()
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(text: &str) -> Injection {
        inject_files(
            &[ManifestText {
                name: "web.yaml".into(),
                text: text.into(),
            }],
            &Parameters::default(),
        )
    }

    fn diagnostics(lines: &[Diagnostic]) -> String {
        diagnostics_text(Style::default(), lines)
    }

    const DEPLOYMENT: &str = "\
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}   # the shop
spec:
  template:
    metadata:
      labels: {app: web, quorate.io/inject: \"true\"}
      annotations:
        quorate.io/config: web
    spec:
      containers:
      - {name: web, image: nginx, env: [{name: DEBUG, value: 'no'}]}
";
    const CONFIG_MAP: &str =
        "apiVersion: v1\nkind: ConfigMap # stays\nmetadata: {name: a}\ndata: {x: 'no'}\n";

    #[test]
    fn only_documents_with_injected_pods_change() {
        let injection = run(&format!(
            "# first\n---\n{CONFIG_MAP}---\n{DEPLOYMENT}--- # last\n{CONFIG_MAP}"
        ));
        assert_eq!(
            (
                diagnostics(&injection.problems),
                diagnostics(&injection.notes)
            ),
            (String::new(), String::new())
        );
        let text = injection.text;
        assert!(
            text.starts_with(&format!(
                "# first\n---\n{CONFIG_MAP}---\napiVersion: apps/v1\nkind: Deployment\n"
            )),
            "{text}"
        );
        assert!(
            text.ends_with(&format!("--- # last\n{CONFIG_MAP}")),
            "{text}"
        );
        assert!(
            text.contains("\n        name: quorate-sidecar\n") && text.contains("value: \"no\""),
            "{text}"
        );
        // A second injection changes nothing.
        assert_eq!(run(&text).text, text);
    }

    #[test]
    fn the_annotation_is_enough_unless_the_label_declines() {
        let unlabelled = DEPLOYMENT.replace(", quorate.io/inject: \"true\"", "");
        assert_eq!(run(&unlabelled).text, run(DEPLOYMENT).text);
        let declined = DEPLOYMENT.replace("\"true\"", "\"false\"");
        let unannotated = unlabelled.replace("quorate.io/config: web", "x: y");
        for text in [&declined, &unannotated] {
            let injection = run(text);
            assert!(injection.text == *text && injection.notes.is_empty());
        }
        let misplaced = unannotated.replace(
            "{name: web}   #",
            "{name: web, annotations: {quorate.io/config: web}} #",
        );
        assert_eq!(
            diagnostics(&run(&misplaced).notes),
            "web.yaml:3:37: Deployment web: not injected: quorate.io/config belongs in the pod template\n"
        );
    }

    #[test]
    fn a_hidden_container_with_a_token_gets_a_note() {
        let text = DEPLOYMENT.replace(
            "config: web",
            "config: web\n        quorate.io/containers: web",
        );
        assert!(run(&text).notes.is_empty());
        let text = text + "      - {name: exporter, image: exporter}\n";
        let notes = diagnostics(&run(&text).notes);
        assert!(notes.starts_with("web.yaml:10:9: Deployment web: quorate.io/containers hides"));
        let text = text + "      automountServiceAccountToken: false\n";
        assert!(run(&text).notes.is_empty());
    }

    #[test]
    fn problems_have_file_and_line() {
        let text = format!(
            "{CONFIG_MAP}---\n{}",
            DEPLOYMENT.replace("config: web", "port: 80")
        );
        assert_eq!(
            diagnostics(&run(&text).problems),
            "web.yaml:14:9: Deployment web: quorate.io/port must be a string: put its value in quotes\n"
        );
        let text = text.replace("port: 80", "port: '80'");
        assert_eq!(
            diagnostics(&run(&text).problems),
            "web.yaml:13:7: Deployment web: quorate.io/config is missing: it names the configs to mount, such as web,db\n\
             web.yaml:14:9: Deployment web: quorate.io/port must be 1024 to 65535\n"
        );
        assert_eq!(diagnostics(&run("a: [\n").problems).lines().count(), 1);
    }

    #[test]
    fn malformed_pods_are_reported() {
        for spec in [
            "null",
            "{}",
            "{containers: [x]}",
            "{containers: [{}], securityContext: []}",
            "{containers: [{}], volumes: {}}",
        ] {
            let text = format!(
                "apiVersion: v1\nkind: Pod\nmetadata: {{name: a, labels: {{quorate.io/inject: 'true'}}, annotations: \
                 {{quorate.io/config: a}}}}\nspec: {spec}\n"
            );
            assert!(
                diagnostics(&run(&text).problems).contains("the pod's spec cannot be read"),
                "{spec}"
            );
        }
    }

    #[test]
    fn files_are_joined_as_yaml_documents() {
        let text = |name: &str, text: &str| ManifestText {
            name: name.into(),
            text: text.into(),
        };
        let texts = [
            text("a.yaml", "a: 1"),
            text("b.yaml", "---\nb: 1\n"),
            text("c.json", "{\"c\": 1}\n"),
        ];
        let injection = inject_files(&texts, &Parameters::default());
        assert_eq!(injection.text, "a: 1\n---\nb: 1\n---\n{\"c\": 1}\n");
    }

    #[test]
    fn the_items_of_a_list_are_injected() {
        let item = DEPLOYMENT.trim_end().replace('\n', "\n  ");
        let list = format!("apiVersion: v1\nkind: List\nitems:\n- {item}\n");
        let injection = run(&list.replace("config: web", "config: WEB"));
        assert!(
            diagnostics(&injection.problems)
                .starts_with("web.yaml:12:11: Deployment web: quorate.io/config must be")
        );
        assert!(run(&list).text.contains("name: quorate-sidecar"));
    }
}
