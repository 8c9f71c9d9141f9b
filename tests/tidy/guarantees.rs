//! Each promise of the manual names its checks, so a test that is renamed or deleted must not leave one unchecked.

use std::collections::BTreeSet;

use crate::tree::Tree;

const PROMISES: &str = "docs/guide/guarantees.md";
const CHECKS: &str = "docs/internals/guarantees.md";
const SIMULATOR: &str = "tests/sim/src/bin/sim/main.rs";

fn text_of<'a>(tree: &'a Tree, path: &str) -> &'a str {
    let file = tree.files.iter().find(|file| file.path == path);
    &file.unwrap().text
}

/// The heading and the text of each section of a page.
fn sections(page: &str) -> impl Iterator<Item = (&str, &str)> {
    let sections = page.split("\n## ").skip(1);
    sections.filter_map(|section| section.split_once('\n'))
}

/// The rows of a section's table, without its header.
fn rows(section: &str) -> impl Iterator<Item = &str> {
    let lines = section.lines();
    lines.filter(|line| line.starts_with("| ")).skip(1)
}

fn quoted(text: &str, quote: char) -> impl Iterator<Item = &str> {
    text.split(quote).skip(1).step_by(2)
}

/// The functions that have the attribute of a test.
fn test_names(tree: &Tree) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for file in tree.rust() {
        let mut is_test = false;
        for line in file.text.lines().map(str::trim_start) {
            let attributes = ["#[test]", "#[tokio::test", "#[rstest"];
            is_test |= attributes.iter().any(|start| line.starts_with(start));
            if let Some(rest) = line.trim_start_matches("async ").strip_prefix("fn ") {
                names.extend(rest.split('(').next().filter(|_| is_test));
                is_test = false;
            }
        }
    }
    names
}

/// The strings in the constants of the simulator, which list its workloads and their groups.
fn workload_names(tree: &Tree) -> BTreeSet<&str> {
    let constants = text_of(tree, SIMULATOR).split("\nconst ").skip(1);
    let values = constants.filter_map(|constant| constant.split(";\n").next());
    values.flat_map(|value| quoted(value, '"')).collect()
}

/// Promises without a row of checks, and checks that do not exist.
pub(crate) fn unchecked_promises(tree: &Tree) -> Vec<String> {
    let checks = Vec::from_iter(sections(text_of(tree, CHECKS)));
    let mut findings = Vec::new();
    for (heading, text) in sections(text_of(tree, PROMISES)) {
        let promises = text.lines().filter(|line| line.starts_with("- ")).count();
        let section = checks.iter().find(|section| section.0 == heading);
        let checked = section.map_or(0, |section| rows(section.1).count());
        if promises > 0 && promises != checked {
            findings.push(format!(
                "{CHECKS}: `{heading}` has {checked} rows for {promises} promises; give each promise one row"
            ));
        }
    }
    let (tests, workloads) = (test_names(tree), workload_names(tree));
    for row in checks.iter().flat_map(|section| rows(section.1)) {
        let cells = Vec::from_iter(row.split('|').map(str::trim));
        if cells.len() != 5 || !(cells[2].contains('`') || cells[3].contains('`')) {
            findings.push(format!("{CHECKS}: name a test or a workload in {row}"));
            continue;
        }
        for (kind, cell, known) in [
            ("test", cells[2], &tests),
            ("workload", cells[3], &workloads),
        ] {
            // Another rule checks the paths.
            let names = quoted(cell, '`').filter(|name| !name.contains('/'));
            for name in names.filter(|name| !known.contains(name)) {
                findings.push(format!(
                    "{CHECKS}: there is no {kind} `{name}`; name the one that checks this promise now"
                ));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::File;

    #[test]
    fn a_promise_needs_a_row_with_checks_that_exist() {
        let files = [
            (
                PROMISES,
                "# G\n\n## Writes\n\n- One.\n- Two.\n- Three.\n\n## Reads\n\n- Four.\n\n## Prose\n\nText.\n",
            ),
            (
                CHECKS,
                "# C\n\n## Writes\n\n| Promise | Tests | Workloads |\n|---|---|---|\n\
                 | One | `plain`, `with_cases`, `tests/a.cql` | `cas`, `feed` |\n\
                 | Two | `helper` | `seed` |\n\
                 | Three | | |\n",
            ),
            (
                SIMULATOR,
                "//! A.\nconst ALL: [&str; 1] = [\n\"cas\",\n];\nconst FEED: &str = \"feed\";\nfn f() { \"seed\" }\n",
            ),
            (
                "tests/a.rs",
                "#[test]\nfn plain() {}\nfn helper() {}\n#[rstest]\n#[case(1)]\nasync fn with_cases(\n",
            ),
        ];
        let files = Vec::from(files.map(|(path, text)| File {
            path: path.to_owned(),
            text: text.to_owned(),
        }));
        let expected = [
            "`Reads` has 0 rows for 1 promises; give each promise one row",
            "there is no test `helper`; name the one that checks this promise now",
            "there is no workload `seed`; name the one that checks this promise now",
            "name a test or a workload in | Three | | |",
        ];
        assert_eq!(
            unchecked_promises(&Tree { files }),
            expected.map(|finding| format!("{CHECKS}: {finding}"))
        );
    }
}
