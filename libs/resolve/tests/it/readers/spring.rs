//! Spring Boot binds the same from a merged file as from its layers, or there is a warning.

use std::{fs, path::Path, process::Command};

use super::read::PROGRAMS;
use crate::support::TestSources;

/// Ways to write a value, a list and a map. Each layer has its own number in place of `@`.
const DOCUMENTS: [&[&str]; 3] = [
    &[
        "app: {base-url: u@}",
        "app: {baseUrl: u@}",
        "app.base-url: u@",
        "app.base_url=u@",
        "app.base-url=u@",
        "App: {BASEURL: u@}",
    ],
    &[
        "app: {hosts: [a@, b@]}",
        "app.hosts: [a@]",
        "app.hosts[0]=a@",
        "app.hosts=a@,b@",
        "app.hosts[0]: a@\napp.hosts[1]: b@",
        "app.hosts[0]: a@",
        "app: {hosts: []}",
    ],
    &[
        "app: {limits: {a.b: v@}}",
        "app.limits.a.b=v@",
        "app.limits[a.b]=v@",
        "app.limits.[a.b]=v@",
        "app.limits[/c]=v@",
        "app: {limits: {'[a.b]': v@}}",
        "app: {limits: {c: v@}}",
        "app.limits.C=v@",
        "app: {limits: {/c: v@}}",
    ],
];

#[test]
fn spring_binds_the_same_or_there_is_a_warning() {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("spring");
    let _ = fs::remove_dir_all(&root);
    let (mut cases, mut folders) = (Vec::new(), String::new());
    let pairs = DOCUMENTS
        .iter()
        .flat_map(|ways| ways.iter().flat_map(|a| ways.iter().map(move |b| [a, b])));
    for (pair, path) in pairs.flat_map(|pair| [(pair, "f.yaml"), (pair, "f.properties")]) {
        let layers = [0, 1].map(|n| {
            let extension = if pair[n].contains('=') {
                "properties"
            } else {
                "yaml"
            };
            (
                format!("{n}.{extension}"),
                pair[n].replace('@', &n.to_string()),
            )
        });
        let sources = TestSources::default().map(
            "m",
            &layers
                .each_ref()
                .map(|(key, text)| (key.as_str(), text.as_bytes())),
        );
        let [a, b] = layers
            .each_ref()
            .map(|(key, _)| format!("configMapRef: {{name: m, key: {key}}}"));
        let spec =
            format!("{{layers: [{{name: a, {a}}}, {{name: b, {b}}}], files: [{{path: {path}}}]}}");
        // Properties refuse two spellings of one key.
        if path != "f.yaml" && pair[0] != pair[1] && sources.resolve(&spec).is_err() {
            continue;
        }
        // YAML refuses text over a list.
        if path == "f.yaml" && pair[1] == &"app.hosts=a@,b@" && sources.resolve(&spec).is_err() {
            continue;
        }
        let merged = [(path.to_owned(), sources.file(&spec, path))];
        for files in [&layers[..], &merged] {
            let folder = root.join(format!("{}-{}", cases.len(), files.len()));
            fs::create_dir_all(&folder).unwrap();
            for (name, text) in files {
                fs::write(folder.join(name), text).unwrap();
            }
            folders += &format!("{}\n", folder.display());
        }
        cases.push((pair, sources.warnings(&spec)));
    }
    fs::write(root.join("list"), folders).unwrap();
    let output = Command::new(PROGRAMS.join("read.sh"))
        .args(["java", "Spring"])
        .stdin(fs::File::open(root.join("list")).unwrap())
        .output()
        .unwrap();
    let bound: Vec<_> = str::from_utf8(&output.stdout).unwrap().lines().collect();
    assert_eq!(bound.len(), 2 * cases.len(), "{output:?}");
    let (warned, silent): (Vec<_>, Vec<_>) = cases
        .iter()
        .zip(bound.chunks(2))
        .filter(|(_, bound)| bound[0] != bound[1])
        .partition(|((_, warnings), _)| warnings.contains("does not override"));
    assert!(silent.is_empty(), "{silent:#?}");
    assert!(
        warned.len() > 10,
        "Spring must see a difference sometimes: {bound:?}"
    );
    assert!(
        cases
            .iter()
            .all(|([a, b], warnings)| a != b || warnings.is_empty())
    );
}
