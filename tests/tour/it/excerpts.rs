//! What the README and the tutorial quote is the same as in its source.

use std::{fs, path::Path};

use quorate_harness::{cluster::root, pages::section};

use crate::site::page;

#[test]
fn shown_code_is_that_of_the_examples() {
    for (name, language, example) in [
        ("README.md", "yaml\n", "shortest.yaml"),
        ("docs/get-started.md", "python\n", "tutorial/app.py"),
    ] {
        let (text, source) = (page(name), page(&format!("docs/examples/{example}")));
        let blocks = text.split("```");
        let shown: Vec<_> = blocks
            .filter_map(|block| block.strip_prefix(language))
            .collect();
        assert!(!shown.is_empty(), "{name} shows nothing of {example}");
        for block in shown {
            assert!(source.contains(block), "{example} lacks\n{block}");
        }
    }
}

/// Whether a text lists the account `default` under `serviceAccounts`, in any style of YAML or
/// JSON.
fn admits_the_default_account(text: &str) -> bool {
    text.split("serviceAccounts").skip(1).any(|rest| {
        let Some(rest) = rest.trim_start_matches('"').strip_prefix(':') else {
            return false;
        };
        let items: Vec<_> = if let Some(flow) = rest.trim_start().strip_prefix('[') {
            flow.split(']').next().unwrap().split(',').collect()
        } else {
            let lines = rest.lines().skip(1);
            lines
                .map_while(|line| line.trim().strip_prefix("- "))
                .collect()
        };
        let mut names = items
            .iter()
            .filter_map(|item| item.split_whitespace().next());
        names.any(|name| name.trim_matches(['"', '\'']) == "default")
    })
}

fn files_that_admit_it(path: &Path) -> Vec<String> {
    if let Ok(folder) = fs::read_dir(path) {
        let inside = folder.map(|entry| files_that_admit_it(&entry.unwrap().path()));
        return inside.flatten().collect();
    }
    let text = String::from_utf8_lossy(&fs::read(path).unwrap()).into_owned();
    Vec::from_iter(admits_the_default_account(&text).then(|| path.display().to_string()))
}

/// Every pod that names no account has that one, and would get a Secret that is added later.
#[test]
fn no_example_gives_the_default_account_access() {
    for (text, expected) in [
        ("access: {serviceAccounts: [web, default]}", true),
        ("serviceAccounts:\n  - web\n  - 'default' # all", true),
        (r#"{"serviceAccounts": ["default"]}"#, true),
        ("serviceAccounts: [web] # not default", false),
    ] {
        assert_eq!(admits_the_default_account(text), expected, "{text}");
    }
    for place in ["README.md", "docs", "charts", "gitops"] {
        assert_eq!(files_that_admit_it(&root().join(place)), [""; 0]);
    }
}

/// Whether a row's figures are all in the section of the benchmarks to which it links.
fn is_measured(row: &str) -> bool {
    let (_, link) = row.split_once("benchmarks.md#").unwrap();
    let (anchor, cells) = link.split_once(')').unwrap();
    let benchmarks = page("docs/benchmarks.md").to_lowercase();
    let section = section(&benchmarks, &anchor.replace('-', " ")).unwrap();
    let measured: Vec<_> = section.split([' ', '*']).collect();
    let mut figures = cells
        .split(' ')
        .filter(|word| word.starts_with(char::is_numeric));
    figures.all(|figure| measured.contains(&figure))
}

#[test]
fn the_readme_has_the_figures_of_the_benchmarks() {
    let readme = page("README.md");
    let lines = section(&readme, "Figures").unwrap().lines();
    let rows: Vec<_> = lines
        .filter(|line| line.starts_with("| "))
        .skip(1)
        .collect();
    for row in &rows {
        assert!(is_measured(row), "copy from docs/benchmarks.md: {row}");
    }
    assert!(!is_measured(&format!("{} 1.2345 ms", rows[0])));
}

#[test]
fn the_readme_has_the_table_of_the_drills() {
    let table = |name: &str| -> Vec<String> {
        let text = page(name);
        let lines = section(&text, "What a bad change costs").unwrap().lines();
        (lines.filter(|line| line.starts_with("| ")).map(From::from)).collect()
    };
    let quoted = table("README.md");
    assert!(quoted.len() > 1, "the README has no table");
    assert_eq!(quoted, table("tests/pods/drills/README.md"));
}
