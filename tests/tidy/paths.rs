//! Paths that checks and pages name. One that leads nowhere switches a check off, or misleads a reader.

use crate::log_messages::REDACTION;
use crate::tree::{File, Tree};

const TOP_FOLDERS: [&str; 8] = [
    "node/",
    "backends/",
    "schema-dsl/",
    "system-tables/",
    "cql/",
    "tests/",
    "benches/",
    "docs/",
];

/// The manual asks its reader to create these, or means them inside any crate.
const EXAMPLES: [&str; 4] = [
    "tests/it/main.rs",
    "tests/conformance.rs",
    "system-tables/tables/notes.tables",
    "system-tables/tests/notes.rs",
];

/// The character that encloses the paths of a file, if this rule reads the file.
fn quote(file: &File) -> Option<char> {
    let path = file.path.as_str();
    if path.starts_with("tests/tidy/") || path == REDACTION {
        Some('"')
    } else if path == ".ci/lint-scripts" {
        Some('\'')
    } else {
        // The changelog also names the files of earlier releases.
        (path.ends_with(".md") && path != "CHANGELOG.md").then_some('`')
    }
}

/// Quoted paths that are neither a file nor a folder. Patterns and placeholders are left alone.
pub(crate) fn stale_paths(tree: &Tree) -> Vec<String> {
    let is_path = |text: &&str| {
        let is_plain =
            |letter: char| matches!(letter, 'a'..='z' | '0'..='9' | '/' | '.' | '_' | '-');
        TOP_FOLDERS.iter().any(|top| text.starts_with(top)) && text.chars().all(is_plain)
    };
    let exists = |path: &str| {
        let paths = tree.files.iter().map(|file| file.path.as_str());
        let mut rests = paths.filter_map(|file| file.strip_prefix(path.trim_end_matches('/')));
        rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let mut findings = Vec::new();
    for (file, quote) in tree
        .files
        .iter()
        .filter_map(|file| Some((file, quote(file)?)))
    {
        for (number, line) in file.source_lines() {
            // Git's pathspecs exclude a file with `:!`.
            let quoted = line.split(quote).map(|text| text.trim_start_matches(":!"));
            let stale = quoted
                .filter(is_path)
                .filter(|path| !exists(path) && !EXAMPLES.contains(path));
            findings
                .extend(stale.map(|path| format!("{}:{number}: there is no {path}", file.path)));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_must_name_a_whole_file_or_folder() {
        let file = |path: &str, text: &str| File {
            path: path.to_owned(),
            text: text.to_owned(),
        };
        let page = "`node/base/`, `node/base/a.rs`, `node/*.rs`, `node/ba` and `node/a.rs`";
        let files = vec![file("README.md", page), file("node/base/a.rs", "")];
        let expected =
            ["node/ba", "node/a.rs"].map(|path| format!("README.md:1: there is no {path}"));
        assert_eq!(stale_paths(&Tree { files }), expected);
    }
}
