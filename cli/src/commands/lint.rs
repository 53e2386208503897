//! `lint`: reports every mistake in manifests, with file and line, offline.

use std::collections::BTreeSet;

use quorate_crds::{DistributedConfigSpec, Output, Rollout, field_path};
use quorate_resolve::{ProblemKind, Resolution, SourceRef, Sources, merge, output, required};
use serde::Serialize;

use crate::{
    exit::{CliError, Exit, Result},
    format::{Style, Tone, count, printable},
    manifest::{
        crd::{self, Violation},
        files::{self, ManifestText},
        locate,
        objects::{Finding, Manifests, Object},
        pod_checks, protected,
        warnings::{self, Lines, Subject},
    },
    options,
    printer::{Printer, note},
    protection,
    resolver::resolve_change,
    values::explanation::name_of,
};

/// The result of `lint`.
#[derive(Debug, PartialEq, Serialize)]
pub struct LintReport {
    /// The number of checked configs.
    pub configs: usize,
    /// The number of checked workloads and namespaces that have `quorate.io/protect`.
    pub protected: usize,
    /// All problems, sorted by file and line.
    pub problems: Vec<Diagnostic>,
    /// Whether a config has more problems than are listed.
    #[serde(rename = "hasMore", skip_serializing_if = "std::ops::Not::not")]
    pub has_more: bool,
    /// Parts that are valid, but probably not meant. Warnings do not change the exit code.
    pub warnings: Vec<Diagnostic>,
}

/// A problem, and where to fix it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Diagnostic {
    /// Path of the file, as given.
    pub file: String,
    /// Line, from 1.
    pub line: usize,
    /// Column, from 1.
    pub column: usize,
    /// The object that has the problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    /// The problem, and how to fix it.
    pub message: String,
}

/// Runs the command.
///
/// # Errors
/// Fails when a file cannot be read, or no file has a config or a protected workload.
pub fn run(printer: Printer, namespace: &str, options: &options::LintArgs) -> Result {
    let texts = files::read_tree(&options.manifests.filename, options.recursive)?;
    let (report, notes) = check_with_pods(&texts, namespace, options.allow_missing);
    if report.configs + report.protected == 0 && report.problems.is_empty() {
        note_warnings(&report);
        return Err(CliError::not_found(
            "the files have no DistributedConfig, and no workload with quorate.io/protect",
        ));
    }
    for text in &notes {
        note(text);
    }
    printer.print(&report, |style| text(style, &report))?;
    Ok(if report.problems.is_empty() {
        Exit::Ok
    } else {
        Exit::Failed
    })
}

/// Like [`check`], but also checks pod templates, on which no file of a config depends.
#[must_use]
pub fn check_with_pods(
    texts: &[ManifestText],
    namespace: &str,
    allow_missing: bool,
) -> (LintReport, Vec<String>) {
    let (mut report, notes) = check(texts, namespace, allow_missing);
    let manifests = Manifests::of(texts, namespace);
    let mut found = pod_checks::check(&manifests, allow_missing);
    report.protected = protected::check(&manifests, namespace, &mut found);
    for (all, more) in [
        (&mut report.problems, found.problems),
        (&mut report.warnings, found.warnings),
    ] {
        all.extend(more.iter().map(|finding| line(finding, texts)));
        all.sort_by_cached_key(|one| {
            let file = texts.iter().position(|text| text.name == one.file);
            (file, one.line, one.column)
        });
    }
    (report, notes)
}

/// Returns the problems of the manifests, and notes on what could not be checked.
#[must_use]
pub fn check(
    texts: &[ManifestText],
    namespace: &str,
    allow_missing: bool,
) -> (LintReport, Vec<String>) {
    let manifests = Manifests::of(texts, namespace);
    let (mut sources, unread) = manifests.sources();
    sources.unknown.allows_missing = allow_missing;
    let sources = crate::shared::rendered(sources);
    let mut findings = manifests.findings.clone();
    findings.extend(unread);
    let mut linter = Linter {
        manifests: &manifests,
        sources,
        notes: Vec::new(),
        past_a_limit: BTreeSet::new(),
        has_more: false,
        warnings: Vec::new(),
    };
    let mut warnings = Vec::new();
    let lines: Vec<Lines<'_>> = texts.iter().map(|file| Lines::of(&file.text)).collect();
    for object in manifests.configs() {
        findings.extend(linter.check_config(object));
        // Warnings parse and merge the layers in this process, which has no limits.
        if linter.past_a_limit.contains(&object.reference) {
            continue;
        }
        if let (Ok(config), Some(lines)) = (object.config(), lines.get(object.file)) {
            let merged = merge(&config, &linter.sources).ok();
            let subject = Subject {
                object,
                config: &config,
                merged: merged.as_ref(),
            };
            warnings.extend(warnings::of(&subject, &manifests, lines));
        }
    }
    warnings.append(&mut linter.warnings);
    let sorted = |mut findings: Vec<Finding>| {
        findings.sort_by_key(|finding| (finding.file, finding.position));
        findings
            .iter()
            .map(|finding| line(finding, texts))
            .collect()
    };
    let report = LintReport {
        configs: manifests.configs().count(),
        protected: 0,
        problems: sorted(findings),
        has_more: linter.has_more,
        warnings: sorted(warnings),
    };
    (report, linter.notes)
}

/// Returns the problems of single objects, which no source in a cluster can mend.
#[must_use]
pub fn check_forms(manifests: &Manifests, texts: &[ManifestText]) -> Vec<Diagnostic> {
    let mut findings = [manifests.findings.clone(), manifests.sources().1].concat();
    for object in manifests.configs() {
        let violations = crd::check(&object.node);
        findings.extend(
            violations
                .iter()
                .map(|violation| violation_finding(object, violation)),
        );
        let unread = object.config().err().filter(|_| violations.is_empty());
        findings
            .extend(unread.map(|error| object.finding(object.node.position, error.to_string())));
    }
    findings
        .iter()
        .map(|finding| line(finding, texts))
        .collect()
}

pub(super) fn line(finding: &Finding, texts: &[ManifestText]) -> Diagnostic {
    Diagnostic {
        file: texts
            .get(finding.file)
            .map_or_default(|text| text.name.clone()),
        line: finding.position.line,
        column: finding.position.column,
        object: finding.object.clone(),
        message: finding.reason.clone(),
    }
}

/// Checks the configs of manifests.
struct Linter<'m> {
    manifests: &'m Manifests,
    sources: Sources,
    /// The parts that could not be checked.
    notes: Vec<String>,
    /// The configs that the worker process could not finish.
    past_a_limit: BTreeSet<SourceRef>,
    /// Whether problems were left out.
    has_more: bool,
    /// The warnings that the operator would give too.
    warnings: Vec<Finding>,
}

impl Linter<'_> {
    fn check_config(&mut self, object: &Object) -> Vec<Finding> {
        let mut violations = crd::check(&object.node);
        let mut findings: Vec<Finding> = violations
            .iter()
            .map(|violation| violation_finding(object, violation))
            .collect();
        let config = match object.config() {
            Ok(config) => config,
            Err(error) => {
                // Reported only if the schema found nothing: its messages are better.
                if findings.is_empty() {
                    findings.push(object.finding(object.node.walk(&["spec"]).0, error.to_string()));
                }
                return findings;
            }
        };
        let has_selector = config.spec.selects_pods();
        for problem in config
            .spec
            .rollout
            .as_ref()
            .map_or_default(|rollout| Rollout::problems(rollout, has_selector))
        {
            let violation = Violation {
                path: problem.path,
                reason: problem.reason,
            };
            if !is_reported(&violations, &violation.path) {
                findings.push(violation_finding(object, &violation));
                violations.push(violation);
            }
        }
        if let Some(text) = not_offline(object, &config.spec) {
            self.notes.push(text);
            return findings;
        }
        let absent = required(&config, &self.sources);
        // A malformed source has a problem of its own.
        let exists = |source: &_| self.manifests.find(source).is_some();
        let ignores_missing = !absent.is_empty() && absent.iter().all(exists);
        let resolved = resolve_change(&config, &self.sources, None);
        if let Some(done) = resolved
            .as_ref()
            .ok()
            .filter(|done| !done.notes.unknown.is_empty())
        {
            let names: Vec<_> = done.notes.unknown.iter().map(name_of).collect();
            self.notes.push(format!(
                "{}: checked without {}, which the manifests lack",
                object.reference,
                names.join(", ")
            ));
        }
        for warning in resolved.iter().flat_map(|done| &done.notes.warnings) {
            let located = locate::locate(warning, object, &config, self.manifests);
            self.warnings.push(Finding {
                file: located.file,
                ..object.finding(located.position, warning.to_string())
            });
        }
        for violation in output_violations(&config.spec, resolved.as_ref().ok()) {
            findings.push(violation_finding(object, &violation));
        }
        let Err(problems) = resolved else {
            // An optional source that is missing leaves no problem to explain.
            let hints = absent
                .iter()
                .filter_map(|source| self.manifests.misspelt_kind(source));
            self.warnings
                .extend(hints.map(|hint| object.finding(object.node.position, hint)));
            return findings;
        };
        for problem in problems.0 {
            if problem.kind == ProblemKind::Omitted {
                self.has_more = true;
                continue;
            }
            if problem.kind == ProblemKind::LimitExceeded {
                self.past_a_limit.insert(object.reference.clone());
            }
            let located = locate::locate(&problem, object, &config, self.manifests);
            let waived = ignores_missing && problem.kind == ProblemKind::SourceMissing;
            if !waived && !is_reported(&violations, &located.path) {
                let (position, mut reason) = (located.position, problem.to_string());
                let mut named = absent
                    .iter()
                    .filter(|source| reason.contains(&format!("{source} ")));
                if let Some(hint) = named.find_map(|source| self.manifests.lookalike(source)) {
                    reason += &format!("; {hint}");
                }
                findings.push(Finding {
                    file: located.file,
                    ..object.finding(position, reason)
                });
            }
        }
        findings
    }
}

/// Says how to see the content of a protected workload, which depends on objects in the cluster.
pub(super) fn not_offline(object: &Object, spec: &DistributedConfigSpec) -> Option<String> {
    let workload = protection::argument(&spec.workload.as_ref()?.reference());
    Some(printable(&format!(
        "{}: its content comes from the sources of {workload}, and is not resolved offline: `kubectl quorate protect {workload}` lists them, and `diff -f` previews a change",
        object.reference
    )))
}

/// The first problem of each output. Without the files, only their paths are checked.
fn output_violations(
    spec: &DistributedConfigSpec,
    resolved: Option<&Resolution>,
) -> Vec<Violation> {
    let violations = spec.outputs.iter().enumerate().filter_map(|(index, of)| {
        let mut paths = of
            .files
            .iter()
            .map(|file| &file.path)
            .chain(&of.variables_from);
        let unknown = paths.find(|path| spec.files.iter().all(|file| file.path != **path));
        let error = match unknown.filter(|_| spec.files_from.is_empty()) {
            Some(path) => output::ContentError::NoFile(path.clone()),
            None => output_problem(spec, of, resolved?)?,
        };
        Some(Violation {
            path: vec!["spec".into(), "outputs".into(), index.to_string()],
            reason: error.to_string(),
        })
    });
    violations.collect()
}

/// Why an output cannot be made. A file that an unknown source would give is not missing.
pub(super) fn output_problem(
    spec: &DistributedConfigSpec,
    of: &Output,
    resolved: &Resolution,
) -> Option<output::ContentError> {
    let error = output::keys(spec, of, &resolved.bundle).err()?;
    let is_missing = matches!(error, output::ContentError::NoFile(_));
    (!is_missing || resolved.notes.unknown.is_empty()).then_some(error)
}

/// Whether a violation was reported at this path, or at the layer or file that contains it.
fn is_reported(violations: &[Violation], path: &[String]) -> bool {
    violations
        .iter()
        .any(|violation| violation.path.len() >= 3 && path.starts_with(&violation.path))
}

fn violation_finding(object: &Object, violation: &Violation) -> Finding {
    let reason = if violation.path.is_empty() {
        violation.reason.clone()
    } else {
        format!("{}: {}", field_path(&violation.path), violation.reason)
    };
    object.finding(object.node.walk(&violation.path).0, reason)
}

/// The report as lines of `file:line:column: object: message`, which editors understand.
#[must_use]
pub fn text(style: Style, report: &LintReport) -> String {
    let configs = count(report.configs, "config", "configs");
    let protected = count(report.protected, "protected object", "protected objects");
    let configs = match (report.configs, report.protected) {
        (_, 0) => configs,
        (0, _) => protected,
        _ => format!("{configs} and {protected}"),
    };
    let problems = match report.problems.len() {
        0 => style.paint(Tone::Good, "no problems"),
        number if report.has_more => style.paint(Tone::Bad, &format!("{number} problems and more")),
        number => style.paint(Tone::Bad, &count(number, "problem", "problems")),
    };
    let warnings = match report.warnings.len() {
        0 => String::new(),
        number => format!(", {}", count(number, "warning", "warnings")),
    };
    format!(
        "{}{}{configs} checked, {problems}{warnings}\n",
        diagnostics_text(style, &report.problems),
        marked_text(style, "warning: ", &report.warnings)
    )
}

/// The lines of the problems.
#[must_use]
pub fn diagnostics_text(style: Style, problems: &[Diagnostic]) -> String {
    marked_text(style, "", problems)
}

/// Prints the warnings to standard error, for the commands whose output is something else.
pub fn note_warnings(report: &LintReport) {
    if !report.warnings.is_empty() {
        note(marked_text(Style::default(), "warning: ", &report.warnings).trim_end());
    }
}

fn marked_text(style: Style, mark: &str, diagnostics: &[Diagnostic]) -> String {
    let line = |diagnostic: &Diagnostic| {
        let position = format!(
            "{}:{}:{}:",
            printable(&diagnostic.file),
            diagnostic.line,
            diagnostic.column
        );
        let object = diagnostic
            .object
            .as_ref()
            .map_or_default(|object| format!("{}: ", printable(object)));
        format!(
            "{} {mark}{object}{}\n",
            style.paint(Tone::Strong, &position),
            printable(&diagnostic.message)
        )
    };
    diagnostics.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::PLAIN;

    fn report(files: &[(&str, &str)], allow_missing: bool) -> (LintReport, Vec<String>) {
        let texts: Vec<ManifestText> = files
            .iter()
            .map(|(name, text)| ManifestText {
                name: (*name).into(),
                text: (*text).into(),
            })
            .collect();
        check(&texts, "shop", allow_missing)
    }

    /// Lints a config in `web.yaml`, whose `spec` begins in line 5, together with `sources.yaml`.
    fn linted(spec: &str, sources: &str) -> Vec<String> {
        let manifest = format!(
            "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata:\n  name: web\nspec:\n{spec}"
        );
        let (report, _) = report(&[("web.yaml", &manifest), ("sources.yaml", sources)], false);
        diagnostics_text(PLAIN, &report.problems)
            .lines()
            .map(|line| line.replace("DistributedConfig shop/web: ", ""))
            .collect()
    }

    const FILES: &str = "  files:\n  - path: app.yaml\n";
    const MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: web-eu}\ndata:\n  n: \"1\"\n  values.yaml: |\n    a: 1\n    server:\n      port: 99999\n";

    const BASE: &str = "  - name: base\n    inline:\n      server: {port: 8080}\n";
    const REGION: &str = "  - name: region\n    configMapRef: {name: web-eu, key: values.yaml}\n";
    const PORT: &str = "  validation:\n    schema:\n      properties: {server: {properties: {port: {maximum: 65535}}}}\n";

    /// A name, the spec, the content of `sources.yaml`, and the beginning of each expected line.
    type Case<'c> = (&'c str, String, &'c str, &'c [&'c str]);

    fn assert_reported(cases: &[Case<'_>]) {
        for (name, spec, sources, expected) in cases {
            let found = linted(spec, sources);
            assert_eq!(found.len(), expected.len(), "{name}: {found:#?}");
            for (found, expected) in found.iter().zip(*expected) {
                assert!(
                    found.starts_with(expected),
                    "{name}: {found}\nis not {expected}"
                );
            }
        }
    }

    #[test]
    fn outputs_are_checked_as_the_operator_does() {
        let secret = "{apiVersion: v1, kind: Secret, metadata: {name: s}, stringData: {k: v}}";
        let spec = |kind, path| {
            let output = format!("{{kind: {kind}, name: o, files: [{{path: {path}}}]}}");
            format!(
                "  outputs:\n  - {output}\n{FILES}  layers: [{{name: a, secretRef: {{name: s}}}}]"
            )
        };
        let typo = "web.yaml:7:5: spec.outputs[0]: the revision has no file ap.yaml";
        let leak = "web.yaml:7:5: spec.outputs[0]: file app.yaml has a value from a Secret";
        assert_reported(&[
            ("clean", spec("Secret", "app.yaml"), secret, &[]),
            ("leak", spec("ConfigMap", "app.yaml"), secret, &[leak]),
            (
                "no source",
                spec("Secret", "ap.yaml"),
                "",
                &[typo, "web.yaml:10"],
            ),
        ]);
    }

    #[test]
    fn manifest_mistakes_have_file_line_and_reason() {
        assert_reported(&[
            ("clean", format!("{FILES}  layers:\n{BASE}"), "", &[]),
            (
                "no yaml",
                format!("{FILES}  layers: [\n{BASE}"),
                "",
                &["web.yaml:9:3: invalid YAML: "],
            ),
            (
                "twice",
                format!("{FILES}{FILES}  layers:\n{BASE}"),
                "",
                &["web.yaml:8:3: duplicate key \"files\", first in line 6"],
            ),
            (
                "typo",
                format!("{FILES}  layers:\n{BASE}    inlin: {{}}\n"),
                "",
                &[
                    "web.yaml:12:5: spec.layers[0].inlin: unknown field \"inlin\"; did you mean \"inline\"?",
                ],
            ),
            (
                "name of a folder",
                format!("{FILES}  layers:\n{BASE}"),
                "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {name: ../../web}\n",
                &["sources.yaml:3:12: \"../../web\" is not a valid name: "],
            ),
            (
                "two sources",
                format!("{FILES}  layers:\n{BASE}    secretRef: {{name: s}}\n"),
                "",
                &["web.yaml:9:5: spec.layers[0]: a layer has exactly one of inline"],
            ),
            (
                "same layer",
                format!("{FILES}  layers:\n{BASE}{BASE}"),
                "",
                &["web.yaml:12:5: spec.layers[1].name: duplicate name \"base\""],
            ),
            (
                "same path",
                format!("{FILES}  - path: app.yaml\n  layers:\n{BASE}"),
                "",
                &["web.yaml:8:5: spec.files[1].path: duplicate path \"app.yaml\""],
            ),
            (
                "rollout",
                format!(
                    "{FILES}  layers:\n{BASE}  selector: {{}}\n  rollout:\n    strategy: Canary\n    steps:\n    - pods: 50%\n    - pods: 10%\n"
                ),
                "",
                &[
                    "web.yaml:17:7: spec.rollout.steps[1].pods: step 2 must have more pods than the previous step",
                ],
            ),
            (
                "gate",
                format!(
                    "{FILES}  layers:\n{BASE}  selector: {{}}\n  rollout:\n    strategy: Canary\n    steps: [{{pods: 1}}]\n    gates:\n    - name: up\n      prometheus: {{url: 'http://p', query: up, min: 2, max: 1}}\n"
                ),
                "",
                &["web.yaml:17:7: spec.rollout.gates[0]: min 2 is above max 1"],
            ),
            (
                "no selector",
                format!("{FILES}  layers:\n{BASE}  rollout:\n    strategy: Quorum\n"),
                "",
                &["web.yaml:13:5: spec.rollout.strategy: Quorum needs spec.selector"],
            ),
            (
                "no object",
                format!("{FILES}  layers:\n{BASE}"),
                "a: 1\n",
                &["sources.yaml:1:1: not a Kubernetes object"],
            ),
            (
                "secret",
                format!("{FILES}  layers:\n{BASE}"),
                "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\ndata: {k: hunter2!}\n",
                &["sources.yaml:4:1: Secret shop/s: its data is not base64"],
            ),
            (
                "no text",
                format!("{FILES}  layers:\n{BASE}  - {{name: m, configMapRef: {{name: m}}}}\n"),
                "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: m}\ndata:\n  PORT: 8080\n",
                &[
                    "sources.yaml:5:3: ConfigMap shop/m: the value of \"PORT\" is not a string; put it in quotes",
                ],
            ),
        ]);
    }

    #[test]
    fn resolve_problems_are_located_at_their_source() {
        assert_reported(&[
            (
                "file and folder",
                format!("{FILES}  - path: app.yaml/x\n  layers:\n{BASE}"),
                "",
                &[
                    "web.yaml:8:5: file app.yaml/x: \"app.yaml\" would be both a file and a directory",
                    "web.yaml:8:5: file app.yaml/x, /: text needs a string",
                ],
            ),
            (
                "missing map",
                format!("{FILES}  layers:\n{BASE}{REGION}"),
                "",
                &["web.yaml:13:20: layer region: ConfigMap shop/web-eu does not exist"],
            ),
            (
                "missing key",
                format!(
                    "{FILES}  layers:\n{BASE}{}",
                    REGION.replace("values.yaml", "other")
                ),
                MAP,
                &["web.yaml:13:34: layer region: ConfigMap shop/web-eu has no key \"other\""],
            ),
            (
                "schema, inline",
                format!("{FILES}{PORT}  layers:\n{}", BASE.replace("8080", "80808")),
                "",
                &[
                    "web.yaml:14:16: layer base, /server/port: 80808 is greater than the maximum of 65535",
                ],
            ),
            (
                "schema, in a map's document",
                format!("{FILES}{PORT}  layers:\n{BASE}{REGION}"),
                MAP,
                &[
                    "sources.yaml:9:7: layer region, /server/port: 99999 is greater than the maximum of 65535",
                ],
            ),
            (
                "document",
                format!("{FILES}  layers:\n{BASE}{REGION}"),
                &MAP.replace("port: 99999", "port: [1"),
                &[
                    "sources.yaml:9:13: layer region: key \"values.yaml\" of ConfigMap shop/web-eu is not usable as YAML",
                ],
            ),
            (
                "rule",
                format!(
                    "{FILES}  layers:\n{BASE}  validation:\n    rules:\n    - rule: self.server.port > 1\n    - rule: self.server.port > 9000\n      message: too low\n"
                ),
                "",
                &["web.yaml:15:7: /: rule 2: too low"],
            ),
            (
                "bad schema",
                format!("{FILES}  layers:\n{BASE}  validation:\n    schema: {{type: nope}}\n"),
                "",
                &["web.yaml:13:5: validation.schema cannot be used"],
            ),
            (
                "template",
                format!(
                    "{FILES}  - path: n.conf\n    template: |\n      ok\n      listen {{{{ server.prt }}}};\n  layers:\n{BASE}"
                ),
                "",
                &["web.yaml:11:17: file n.conf: `server.prt` is undefined"],
            ),
            (
                "from",
                format!("{FILES}  - path: n.conf\n    from: /nope\n  layers:\n{BASE}"),
                "",
                &[
                    "web.yaml:9:5: file n.conf, /nope: the merged value has nothing at `from`: write a pointer such as /",
                ],
            ),
            (
                "key copied",
                format!(
                    "{FILES}  - path: k\n    secretKeyRef: {{name: s, key: k}}\n  layers:\n{BASE}"
                ),
                "",
                &["web.yaml:9:5: file k: Secret shop/s does not exist"],
            ),
        ]);
    }

    /// The warnings for an inline layer that begins in line 10.
    fn warnings(inline: &str, rest: &str) -> Vec<String> {
        let manifest = format!(
            "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {{name: web}}\nspec:\n{FILES}  \
             layers:\n  - name: base\n    inline:\n{inline}{rest}"
        );
        let (report, _) = report(&[("web.yaml", &manifest)], false);
        assert_eq!(report.problems, [], "{inline}");
        let short = |warning: &Diagnostic| {
            let message = warning.message.replace("layer base, ", "");
            format!("{}:{}: {message}", warning.line, warning.column)
        };
        report.warnings.iter().map(short).collect()
    }

    #[test]
    fn values_that_kubectl_misreads_are_warned_of() {
        let expected = |written: &str| match written {
            "no" | "off" | "N" => "false",
            "yes" | "On" | "y" => "true",
            "01234" => "668",
            "007" | "0_7" => "7",
            "02139" => "2139",
            "1.10" => "1.1",
            "2.0" => "2",
            "1_000" => "1000",
            "+41441234567" => "41441234567",
            _ => "120000",
        };
        for written in [
            "no",
            "off",
            "N",
            "yes",
            "On",
            "y",
            "01234",
            "007",
            "02139",
            "1.10",
            "2.0",
            "1_000",
            "12e4",
            "+41441234567",
        ] {
            let read = expected(written);
            let end =
                format!("kubectl reads {written} as {read}; write {written:?} if it is a string");
            for (inline, at) in [
                (format!("      a: {written}\n"), "10:10: /a"),
                (
                    format!("      ä: [x, {{b: {written}}}] # no\n"),
                    "10:18: /ä/1/b",
                ),
            ] {
                assert_eq!(warnings(&inline, ""), [format!("{at}: {end}")]);
            }
        }
        assert_eq!(
            warnings("      on: {01: a}\n", ""),
            [
                "10:7: /true: kubectl reads on as true; write \"on\" if it is a string",
                "10:12: /true/1: kubectl reads 01 as 1; write \"01\" if it is a string",
            ]
        );
        for time in ["12:30", "1:30.5"] {
            let expected = format!(
                "10:10: /t: kubectl reads {time} as a string, but tools with YAML 1.1, such as Ansible, \
                 as a number; write {time:?}"
            );
            assert_eq!(warnings(&format!("      t: {time}\n"), ""), [expected]);
        }
        // These are read as they are meant.
        for written in [
            "true",
            "False",
            "\"no\"",
            "'01234'",
            "12:60",
            "\"12:30\"",
            "2001-01-01",
            "0x1F",
            "0o17",
            "0",
            "10",
            "-1.5",
            "0.5",
            "+5",
            "1.5e3",
            "~",
            "|\n        no",
            "no thanks",
            "1.2.30",
            "!!str 010",
        ] {
            assert_eq!(
                warnings(&format!("      a: {written}\n"), ""),
                [""; 0],
                "{written}"
            );
        }
    }

    #[test]
    fn values_that_lose_their_spelling_are_warned_of() {
        let web = "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {name: web}\nspec:\n  \
                   files: [{path: a.json}]\n  layers:\n  - {name: l, at: /x, configMapRef: {name: m, key: a.yaml}}\n";
        let map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: m}\ndata:\n  a.yaml: |\n    no: 1\n    \
                   debug: off\n    id: [1_000, 12e4]\n    order: :year\n    quoted: [\"no\", ':year', true, 1.5, '12:30']\n";
        let (report, _) = report(&[("web.yaml", web), ("m.yaml", map)], false);
        assert_eq!(report.problems, []);
        let found: Vec<_> = report
            .warnings
            .iter()
            .map(|warning| {
                let (value, _) = warning.message.split_once(';').unwrap();
                format!(
                    "{}:{}:{}: {value}",
                    warning.file, warning.line, warning.column
                )
            })
            .collect();
        assert_eq!(
            found,
            [
                "web.yaml:5:12: file a.json, /x/debug: a word such as off, no or 1_000 is a string here",
                "m.yaml:8:17: layer l, /x/id/1: 12e4 is read as 120000",
            ]
        );
        let as_yaml = web.replace("a.json", "a.yaml");
        let (kept, _) = super::tests::report(&[("web.yaml", &as_yaml), ("m.yaml", map)], false);
        assert_eq!(kept.warnings, []);
    }

    #[test]
    fn keys_that_files_lack_are_warned_of() {
        let over = "  - name: over\n    inline:\n      receivers: {zipkin: , otlp: {}}\n      batch: # all\n      \
                    a: null\n      z: null\n";
        let reason = "the key has no value, so the files do not have it; write {} if they should, or null if not";
        let dropped = "`kubectl apply`, Argo CD and Helm 3 drop a null from an inline layer, so it may \
                       delete nothing; write it in a YAML document of a ConfigMap";
        assert_eq!(
            warnings("      a: 1\n      b:\n      z:\n", over),
            [
                format!("15:19: layer over, /receivers/zipkin: {reason}"),
                format!("16:7: layer over, /batch: {reason}"),
                format!("17:7: layer over, /a: {dropped}"),
                format!("18:7: layer over, /z: {dropped}"),
            ]
        );
    }

    #[test]
    fn unchecked_schema_formats_are_warned_of() {
        let schema = "  validation:\n    schema:\n      properties:\n        format: {format: cidr, enum: [{format: x}]}\n        \
                      a: {format: ipv4}\n        b: {format: int32}\n";
        assert_eq!(
            warnings("      a: 10.0.0.1\n", schema),
            ["14:26: the format \"cidr\" is unknown and not checked; use `pattern` or a rule"]
        );
    }

    #[test]
    fn warnings_are_no_problems() {
        let web = "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {name: web}\n\
                   spec:\n  files: [{path: a.yaml}]\n  layers: [{name: base, inline: {country: no}}]\n";
        let (report, _) = report(&[("web.yaml", web)], false);
        assert_eq!(
            text(PLAIN, &report),
            "web.yaml:6:43: warning: DistributedConfig shop/web: layer base, /country: kubectl reads no as false; write \
             \"no\" if it is a string\n1 config checked, no problems, 1 warning\n"
        );
    }

    #[test]
    fn problems_of_a_referenced_config_are_located_there() {
        let platform = "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {name: platform, namespace: infra}\n\
                        spec:\n  sharedWith: [shop]\n  files: [{path: a.yaml}]\n  layers:\n  - name: base\n    secretRef: {name: gone}\n";
        let web = "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {name: web}\n\
                   spec:\n  files: [{path: a.yaml}]\n  layers:\n  - name: platform\n    configRef: {name: platform, namespace: infra}\n";
        let (report, _) = report(&[("platform.yaml", platform), ("web.yaml", web)], false);
        assert_eq!(
            text(PLAIN, &report),
            "platform.yaml:9:17: DistributedConfig infra/platform: layer base: Secret infra/gone does not exist; create it, or \
             set `optional: true`\n\
             platform.yaml:9:17: DistributedConfig shop/web: layer platform/base: Secret infra/gone does not exist; create it, \
             or set `optional: true`\n\
             2 configs checked, 2 problems\n"
        );
    }

    #[test]
    fn missing_sources_can_be_allowed_with_a_note() {
        let web = "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {name: web}\n\
                   spec:\n  files: [{path: a.yaml}]\n  layers:\n  - name: eu\n    configMapRef: {name: web-eu}\n";
        let (report, notes) = report(&[("web.yaml", web)], true);
        assert_eq!(text(PLAIN, &report), "1 config checked, no problems\n");
        assert_eq!(
            notes,
            [
                "DistributedConfig shop/web: checked without ConfigMap shop/web-eu, which the manifests lack"
            ]
        );
    }

    #[test]
    fn a_missing_source_names_its_lookalike() {
        let lint = |optional: bool, kind: &str, namespace: &str| {
            let text = format!(
                "{{apiVersion: quorate.io/v1alpha1, kind: DistributedConfig, metadata: {{name: web, namespace: shop}},\n \
                 spec: {{layers: [{{name: a, configMapRef: {{name: eu, optional: {optional}}}}}]}}}}\n---\n\
                 {{apiVersion: v1, kind: {kind}, metadata: {{name: eu, namespace: {namespace}}}}}"
            );
            let (report, _) = report(&[("a.yaml", &text)], false);
            let all = report.problems.iter().chain(&report.warnings);
            all.map(|found| found.message.clone()).collect::<String>()
        };
        assert!(lint(false, "ConfigMap", "other").ends_with("in namespace \"other\""));
        for kind in ["CONFIGMAP", "ConfigMap.", "ＣｏｎｆｉｇＭａｐ"] {
            for optional in [false, true] {
                assert!(
                    lint(optional, kind, "shop").ends_with("not \"ConfigMap\""),
                    "{kind}"
                );
            }
        }
        assert!(lint(false, "Service", "shop").ends_with("`optional: true`"));
        assert_eq!(lint(true, "ConfigMap", "other"), "");
    }

    #[test]
    fn the_documented_examples_have_no_problems() {
        for text in [
            include_str!("../../../docs/examples/first.yaml"),
            include_str!("../../../docs/examples/hello.yaml"),
            include_str!("../../../docs/examples/restart.yaml"),
            include_str!("../../../docs/examples/rollout.yaml"),
            include_str!("../../../docs/examples/shared-defaults.yaml"),
        ] {
            assert_eq!(report(&[("example.yaml", text)], false).0.problems, []);
        }
    }

    #[test]
    fn the_items_of_a_list_are_checked() {
        let list = "apiVersion: v1\nkind: List\nitems:\n- apiVersion: quorate.io/v1alpha1\n  kind: DistributedConfig\n  metadata: {name: web}\n  spec:\n    files: [{path: a.yaml}]\n    layers: [{name: a}]\n";
        let (report, _) = report(&[("list.yaml", list)], false);
        assert_eq!(
            (
                report.configs,
                report.problems[0].line,
                report.problems[0].column
            ),
            (1, 9, 14)
        );
    }

    #[test]
    fn json_has_file_line_and_column() {
        let (report, _) = report(&[("x.yaml", "a: 1\n")], false);
        assert_eq!(
            serde_json::to_string(&report).unwrap(),
            r#"{"configs":0,"protected":0,"problems":[{"file":"x.yaml","line":1,"column":1,"message":"not a Kubernetes object: apiVersion and kind are required"}],"warnings":[]}"#
        );
    }
}
