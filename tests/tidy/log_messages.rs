//! `nodetool report` shows the messages of warnings and errors, so what varies in one must not be a key, a value or a secret.

use crate::tree::Tree;

/// It lists the files whose messages are cut.
pub(crate) const REDACTION: &str = "node/services/monitor/src/redaction.rs";

/// Files whose messages vary only in names and figures.
const NAMES_ONLY: [&str; 8] = [
    "node/metadata/group0/src/handle.rs",
    "node/services/membership/src/clocks/readings.rs",
    "node/services/membership/src/discovery.rs",
    "node/services/membership/src/group0_recovery.rs",
    "node/services/monitor/src/health.rs",
    "node/services/monitor/src/reports/statements.rs",
    "node/server/src/boot/stored_names.rs",
    "node/storage/storage/src/statistics/large_data/record.rs",
];

/// Whether the message of a call, which is given from behind its parenthesis, has a placeholder that is no constant.
fn varies(call: &str) -> bool {
    let (mut depth, mut is_in_string, mut letters) = (1, false, call.chars());
    while depth > 0
        && let Some(letter) = letters.next()
    {
        match (letter, is_in_string) {
            ('"', _) => is_in_string = !is_in_string,
            ('\\', true) => _ = letters.next(),
            ('{', true) if depth == 1 && !letters.as_str().starts_with(char::is_uppercase) => {
                return true;
            }
            ('(', false) => depth += 1,
            (')', false) => depth -= 1,
            _ => {}
        }
    }
    false
}

/// Files with a varying message that are in neither list.
pub(crate) fn unreviewed_messages(tree: &Tree) -> Vec<String> {
    let redaction = tree.rust().find(|file| file.path == REDACTION).unwrap();
    let unlisted = tree.rust().filter(|file| {
        file.path.starts_with("node/")
            && !file.is_test()
            && !NAMES_ONLY.contains(&file.path.as_str())
            && !redaction.text.contains(&format!("\"{}\"", file.path))
    });
    let varying = unlisted.filter(|file| {
        let text = String::from_iter(file.source_lines().map(|(_, line)| line));
        let calls = ["warn!(", "error!("].map(|name| text.split(name).skip(1));
        calls.into_iter().flatten().any(varies)
    });
    varying
        .map(|file| {
            format!(
                "{}: the message of a warning or error varies; move what varies into a field, or list the file in {REDACTION}",
                file.path
            )
        })
        .collect()
}
