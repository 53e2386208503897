//! What the README and the tutorial quote is the same as in its source.

use quorate_harness::pages::section;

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
