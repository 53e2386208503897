//! MariaDB, go-ini and configparser get the same from a merged INI file as from its layer, apart
//! from the override. Otherwise there is a warning or a refusal.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use super::{folder, read::Read, targets::unordered};
use crate::support::TestSources;

/// What follows `[a]`. All readers must get the same, without a warning.
const KEPT: &[&str] = &[
    "x=1\ny = 2\n\n[b]\nz=3",
    "x=1\r\n; c\r\ny=2\r\n",
    "  x=1\n  y=2",
    "x=1\nskip-y\nz=",
    "x=1\ny=\"a # b\" # c\nz='d' ; e",
    "x=1\ny=a=b\nz==",
    "x=1\nurl:http://h/l?page=2",
    "x=1\nurl: http://h/l?page=2",
    "x=1\nurl :a=b",
    "x=1\nurl:a = b",
    "x=1\nurl:a  =b",
    "x=1\n\"y=z\"=2",
    "x=1\ny=\n  a\n\n  b",
    "x=1\ny=a \\\n  b",
    "x=1\ny=D:\\data\\\n\nz=2",
    "x=1\ny=D:\\data\\",
    "x=1\ny=\"\"\"a \n# b\nz=c\"\"\"",
    "x=1\ny=`a\n# b\nz=c`",
    "y=a\"\"\"\nx=1",
    "y=1\nx=1\ny=2",
    "x=1\n[b]\ny=1\n[a]\nz=1",
    "x=1\n[b] ; c\ny=1",
    "x=1\ny=1\n!include INCLUDED\n",
    "x=1\n!include INCLUDED\n[a]\ny=2",
    "x=1\ny=a\u{a0}b",
];

/// Documents that some reader would misread after a merge.
const DOUBTFUL: &[&str] = &[
    "x=1\n[b]\n!include INCLUDED\n[a]\ny=2",
    "x=1\n[b]\ny=1\n[a]\n!include INCLUDED\n",
    "x=1\ny=1\n!include INCLUDED",
    "x=1\n!include INCLUDED\ny=2\n!include INCLUDED",
    "x=1\ny=1\n!include INCLUDED\ny=2",
    "x=1\n[b]\ny=1\n[a]\ny=2",
    "x=1\ny-z=1\ny_z=2\ny-z=3",
    "x=1\ny\nskip-y\ny",
    "x=D:\\data\\\ny=2",
    "y=D:\\data\\\n[b]\nx=1",
    "x=1\n  y=2",
    "x=1\n  skip-y",
    "y=1\n  x=1",
    "y=1\n  [b]\nx=1",
    "x: 1",
    "x:1",
    "x=1\ny=2\u{a0}",
    "x=1\ny\u{a0}=2",
    "x=1\ny=2\rz=3\n",
    "x=1\n[b] ; [c]\ny=1",
    "y=`a\nx=1",
];

/// The last value of each option, with its section unless the reader joins them. `None`: an error.
type Options = Option<BTreeMap<String, String>>;

fn by_library(language: &'static str, name: &'static str, files: &[PathBuf]) -> Vec<Options> {
    let text = |read: Read| match read {
        Read::Text(text) => text,
        other => format!("{other:?}"),
    };
    let options = |read| match read {
        Read::Map(members) => Some(
            members
                .into_iter()
                .map(|(k, v)| (text(k), text(v)))
                .collect(),
        ),
        _ => None,
    };
    let read = unordered(language, name).read(files, files[0].parent().unwrap());
    read.into_iter().map(options).collect()
}

/// A server reads several sections, and the last of all spellings of an option wins.
fn by_mariadb(files: &[PathBuf]) -> Vec<Options> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../hack/debian.sh");
    let found = Command::new(script)
        .arg("my_print_defaults")
        .output()
        .unwrap();
    assert!(found.status.success(), "{found:?}");
    let program = String::from_utf8(found.stdout).unwrap();
    let read = |file: &PathBuf| {
        let mut command = Command::new(program.trim_end());
        command.arg(format!("--defaults-file={}", file.display()));
        let output = command.args(["a", "b"]).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let options = text.split_terminator('\n').map(|line| {
            let name = line.split('=').next().unwrap().replace('_', "-");
            let name = name.trim_start_matches("--").trim_start_matches("skip-");
            (format!("a/{name}"), line.to_owned())
        });
        output.status.success().then(|| options.collect())
    };
    files.iter().map(read).collect()
}

#[test]
fn ini_readers_get_the_same_or_there_is_a_warning() {
    let folder = folder("ini");
    let included = folder.join("included.cnf");
    fs::write(&included, "[a]\ny=included\n").unwrap();
    let spec = "{layers: [{name: a, configMapRef: {name: m, key: my.cnf}}, \
                {name: b, inline: {a: {x: new, added: new}}}], files: [{path: my.cnf}]}";
    let (mut cases, mut files) = (Vec::new(), Vec::new());
    for (index, case) in KEPT.iter().chain(DOUBTFUL).enumerate() {
        let text = format!("[a]\n{case}").replace("INCLUDED", included.to_str().unwrap());
        let sources = TestSources::default().map("m", &[("my.cnf", text.as_bytes())]);
        let is_refused = sources.resolve(spec).is_err();
        let is_silent = !is_refused && sources.warnings(spec).is_empty();
        assert_eq!(is_silent, index < KEPT.len(), "{case:?}");
        if !is_refused {
            for (name, text) in [("before", text), ("after", sources.file(spec, "my.cnf"))] {
                files.push(folder.join(format!("{index}-{name}.cnf")));
                fs::write(files.last().unwrap(), text).unwrap();
            }
            cases.push((case, is_silent));
        }
    }
    for (reader, read) in [
        ("MariaDB", by_mariadb(&files)),
        ("go-ini", by_library("go", "go-ini", &files)),
        ("configparser", by_library("python", "configparser", &files)),
    ] {
        let (mut compared, mut misread) = (0, 0);
        for ((case, is_silent), pair) in cases.iter().zip(read.chunks(2)) {
            // The document is in another dialect.
            let Some(mut expected) = pair[0].clone() else {
                continue;
            };
            for key in ["x", "added"] {
                let own = (reader == "MariaDB").then(|| format!("--{key}=new"));
                expected.insert(format!("a/{key}"), own.unwrap_or_else(|| "new".into()));
            }
            if *is_silent {
                assert_eq!(pair[1], Some(expected), "{reader}: {case:?}");
                compared += 1;
            } else {
                misread += usize::from(pair[1] != Some(expected));
            }
        }
        // Negative control: the reader notices what the warnings are about.
        assert!(
            compared > 12 && misread > 0,
            "{reader}: {compared}, {misread}"
        );
    }
}
