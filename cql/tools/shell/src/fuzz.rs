//! Feeds any text to all that reads what users type and what servers answer.

use crate::complete::{Names, Schema, complete, is_in_file_name};
use crate::copy_options::CopyOptions;
use crate::ini::Ini;
use crate::report::{Report, locate};
use crate::split::{Splitter, split};
use crate::terminal::Colors;
use crate::{commands, config, help, highlight};

struct OneName;

impl Schema for OneName {
    fn keyspace(&self) -> Option<String> {
        Some("k".to_owned())
    }

    fn names(&self, _: &Names) -> Vec<String> {
        vec!["É".to_owned()]
    }
}

/// The bytes are a script, and after a `|` a server's error message or a `cqlshrc`.
///
/// # Panics
/// The shell has a fault.
pub fn input(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let (script, message) = text.split_once('|').unwrap_or((&text, ""));
    assert!(highlight::highlight(script).len() >= script.len());
    is_in_file_name(script);
    help::topic(script);
    config::fuzz(message.as_bytes());
    // `CONFIGFILE` would read any file of the machine.
    if let Ok(cqlshrc) = Ini::parse("cqlshrc", message.as_bytes())
        && !script.to_ascii_lowercase().contains("configfile")
    {
        let options = CopyOptions {
            cqlshrc,
            time_format: None,
        };
        let _any = options.add_to(script, Some("k"));
    }
    for at in [script.floor_char_boundary(script.len() / 2), script.len()] {
        assert!(complete(script, at, &OneName).0 <= at);
    }
    let mut as_cqlsh = Splitter::default();
    for line in script.split('\n') {
        if as_cqlsh.drop_unlexable(line).is_none() {
            as_cqlsh.push(line);
        }
    }
    let (statements, rest) = split(script);
    for statement in statements
        .into_iter()
        .chain(rest.map(|(statement, _)| statement))
    {
        let line = script
            .split('\n')
            .nth(statement.line - 1)
            .unwrap_or_default();
        let there: String = line.chars().skip(statement.column).collect();
        assert!(there.starts_with(statement.text.split('\n').next().unwrap_or_default()));
        commands::parse(&statement.text);
        let (message, place) = locate(message, &statement.text);
        let report = Report {
            message: &message,
            place,
            statement: &statement,
            file: None,
        };
        assert!(
            !report
                .render(Some(30), Colors(false))
                .contains(|c: char| c.is_control() && c != '\n')
        );
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    const SCRIPT: &str = "(SELECT |FROM |BEGIN BATCH |APPLY BATCH|BEGIN TRANSACTION |COMMIT |LET a = |a\\.|SHOW SESSION |LOGIN |COPY |ALTER ROLE |PASSWORD |desc |TO |WITH |SHOW CREATE |\\\\d|CREATE INDEX USING |caching = \\{|\\$\\$|/\\*|\\*/|--|[;'\"\n\r\t .(a1é東\x1b]){0,16}";
    const MESSAGE: &str = "line [0-3]:-?[0-9] x|x \\(line [0-3]:[0-9] '[a é']{0,3}'\\)(; y)?|Unknown identifier [aé]|";
    const CQLSHRC: &str =
        "(\\[copy\\]\n|\\[DEFAULT\\]\n|a = |%\\(a\\)s|[\\[\\]%(=:;\n\r \u{a0}afé.3]){0,16}";

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, cases: 2000, ..ProptestConfig::default() })]

        #[test]
        fn no_input_breaks_the_shell(script in SCRIPT, message in prop_oneof![MESSAGE, CQLSHRC]) {
            super::input(format!("{script}|{message}").as_bytes());
        }
    }
}
