//! An injected bug proves something only if the product asks for it and a test switches it on.

use std::collections::BTreeSet;

use crate::tokens::{code_lines, is_name, tokens};
use crate::tree::{File, Tree};

/// The tokens from the opening delimiter of each call of a macro to its closing one, without both.
fn calls<'a>(tokens: &[&'a str], name: &str) -> Vec<Vec<&'a str>> {
    let starts = (0..tokens.len()).filter(|at| tokens[*at..].starts_with(&[name, "!"]));
    let arguments = |start: usize| {
        let mut depth = 1;
        let inside = tokens[start + 3..].iter().copied().take_while(|token| {
            depth +=
                i32::from(matches!(*token, "(" | "{")) - i32::from(matches!(*token, ")" | "}"));
            depth > 0
        });
        inside.filter(|token| is_name(token)).collect()
    };
    starts.map(arguments).collect()
}

/// The lines of a file that ship, and those of its tests, both without comments.
fn product_and_tests(file: &File) -> (String, String) {
    let product = if file.is_test() {
        Vec::new()
    } else {
        code_lines(file)
    };
    let tests = file.text.lines().skip(product.len());
    let tests = Vec::from_iter(tests.filter_map(|line| line.split("//").next()));
    (product.join("\n"), tests.join("\n"))
}

/// Declared bugs that the product does not use, that no test names, or whose name is taken.
pub(crate) fn unproven_bugs(tree: &Tree) -> Vec<String> {
    let (mut declared, mut used, mut tested) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for file in tree.rust().filter(|file| file.text.contains("bug")) {
        let (product, tests) = product_and_tests(file);
        let product = tokens(&product);
        for name in calls(&product, "declare_bugs").concat() {
            declared.push((&file.path, name.to_owned()));
        }
        for call in calls(&product, "injected_bug") {
            used.extend(call.last().map(|name| (*name).to_owned()));
        }
        for path in tokens(&tests).windows(3) {
            if let ["bugs", "::", name] = path {
                tested.insert((*name).to_owned());
            }
        }
    }
    let (mut findings, mut names) = (Vec::new(), BTreeSet::new());
    for (path, name) in &declared {
        if !names.insert(name) {
            findings.push(format!(
                "{path}: `{name}` is declared twice; rename it, or import it from the lower crate"
            ));
        }
        if !used.contains(name) {
            findings.push(format!(
                "{path}: no `injected_bug!` asks for `{name}`; remove it"
            ));
        }
        if !tested.contains(name) {
            findings.push(format!(
                "{path}: no test names `bugs::{name}`; add one that detects the bug"
            ));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bug_needs_a_use_a_test_and_a_name_of_its_own() {
        let files = [
            (
                "node/a/src/bugs.rs",
                "declare_bugs! {\n/// A comment.\nProven,\nProvenInline,\nUnused,\nUntested,\n}",
            ),
            (
                "node/a/src/write.rs",
                "#[cfg(test)]\nmod helpers;\n\
                 injected_bug!(self.bugs(),\nProven) || injected_bug!(bugs, ProvenInline);\n\
                 injected_bug!(bugs, Untested); // injected_bug!(bugs, Unused)\n\
                 #[cfg(test)]\nmod tests {\ncrate::bugs::ProvenInline; injected_bug!(bugs, Unused);\n}",
            ),
            (
                "node/b/src/bugs.rs",
                "use a::bugs::Untested;\ndeclare_bugs! {\nProven,\n}",
            ),
            (
                "tests/sim/main.rs",
                "[a::bugs::Proven, a::bugs::Unused] // a::bugs::Untested",
            ),
        ];
        let files = Vec::from(files.map(|(path, text)| File {
            path: path.to_owned(),
            text: text.to_owned(),
        }));
        assert_eq!(
            unproven_bugs(&Tree { files }),
            [
                "node/a/src/bugs.rs: no `injected_bug!` asks for `Unused`; remove it",
                "node/a/src/bugs.rs: no test names `bugs::Untested`; add one that detects the bug",
                "node/b/src/bugs.rs: `Proven` is declared twice; rename it, or import it from the lower crate",
            ]
        );
    }
}
