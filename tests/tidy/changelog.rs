//! The rule that keeps the changelog readable.

use crate::tree::Tree;

const HIGHLIGHTS_MAX: usize = 10;

/// Releases in the table of the changelog whose section does not open with a few highlights.
pub(crate) fn missing_highlights(tree: &Tree) -> Vec<String> {
    let changelog = tree.files.iter().find(|file| file.path == "CHANGELOG.md");
    let text = &changelog.unwrap().text;
    let releases = Vec::from_iter(text.lines().filter_map(|line| {
        let version = line.strip_prefix("| ")?.split(' ').next()?;
        version.starts_with(char::is_numeric).then_some(version)
    }));
    assert!(!releases.is_empty(), "the changelog lists no release");
    let findings = releases.into_iter().filter_map(|version| {
        let opening = format!("\n## {version}\n\n### Highlights\n");
        let rest = text.split_once(&opening).map_or("", |(_, rest)| rest);
        let lines = rest.lines().take_while(|line| !line.starts_with('#'));
        let count = lines.filter(|line| line.trim_start().starts_with("- ")).count();
        (!(1..=HIGHLIGHTS_MAX).contains(&count)).then(|| {
            format!(
                "CHANGELOG.md: release {version} has {count} highlights; open `## {version}` with `### Highlights` and a list of 1 to {HIGHLIGHTS_MAX}"
            )
        })
    });
    findings.collect()
}
