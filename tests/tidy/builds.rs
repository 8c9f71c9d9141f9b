//! Rules that keep the production build fast, and the test build short and complete.

use crate::tree::{File, Tree};

/// These need a process of their own; see `backends/trials`.
const TRIALS: [&str; 2] = ["power_loss.rs", "full_disk.rs"];

/// Languages of code blocks that rustdoc does not run.
const NOT_RUST: [&str; 6] = ["text", "sh", "cql", "yaml", "json", "toml"];

/// Settings of `release` and `dist` that lower the optimisation of any crate.
pub(crate) fn weakened_profiles(tree: &Tree) -> Vec<String> {
    let manifest = tree.files.iter().find(|file| file.path == "Cargo.toml");
    let (mut findings, mut is_production) = (Vec::new(), false);
    for (number, line) in manifest.unwrap().source_lines() {
        if line.starts_with('[') {
            is_production =
                line.starts_with("[profile.release") || line.starts_with("[profile.dist");
        }
        if is_production && !line.starts_with('#') && line.contains("opt-level") {
            findings.push(format!(
                "Cargo.toml:{number}: users run this profile, so every crate keeps level 3; shorten the build in another way"
            ));
        }
    }
    findings
}

/// Files that cargo would link as test programs of their own.
pub(crate) fn separate_test_programs(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    for manifest in tree.manifests() {
        if manifest.text.contains("autotests = false") {
            continue;
        }
        let folder = manifest.path.replace("Cargo.toml", "tests/");
        let programs = Vec::from_iter(tree.rust().filter_map(|file| {
            let name = file.path.strip_prefix(&folder)?;
            let is_program = !name.trim_end_matches("/main.rs").contains('/');
            (is_program && !TRIALS.contains(&name)).then_some(name)
        }));
        if programs.len() > 1 {
            findings.push(format!(
                "{folder}: each of {programs:?} is linked separately; make them modules of it/main.rs"
            ));
        }
    }
    findings
}

/// Tests and examples that `test = false` or `doctest = false` would leave unrun.
pub(crate) fn hidden_tests(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    for manifest in tree.manifests() {
        let library = manifest.text.split("\n[lib]\n").nth(1).unwrap_or_default();
        let is_off = |key: &str| {
            let mut settings = library.lines().take_while(|line| !line.starts_with('['));
            settings.any(|line| line == format!("{key} = false"))
        };
        let folder = manifest.path.replace("Cargo.toml", "src/");
        for file in tree.rust() {
            let name = file.path.strip_prefix(&folder);
            if name.is_none_or(|name| name.starts_with("bin/")) {
                continue;
            }
            for (key, has_any) in [("test", has_test(file)), ("doctest", has_example(file))] {
                if has_any && is_off(key) {
                    findings.push(format!(
                        "{}: its {key} is never run; remove `{key} = false` from {}",
                        file.path, manifest.path
                    ));
                }
            }
        }
    }
    findings
}

fn has_test(file: &File) -> bool {
    file.text.lines().any(|line| line.trim() == "#[cfg(test)]")
}

fn has_example(file: &File) -> bool {
    let fences = file.text.lines().filter_map(|line| {
        let line = line.trim_start();
        let text = line.strip_prefix("///").or(line.strip_prefix("//!"))?;
        text.trim_start().strip_prefix("```")
    });
    fences
        .step_by(2)
        .any(|language| !NOT_RUST.contains(&language))
}
