//! The options of tables, views and indexes. A server judges them only when it applies them, so `options.txt` lists its verdicts.

use serde_json::Value;

use super::catalog::Record;
use super::report::{Level, Report};

const RULES: &str = include_str!("options.txt");
const PACKAGES: [&str; 3] = [
    "org.apache.cassandra.db.compaction.",
    "org.apache.cassandra.io.compress.",
    "org.apache.cassandra.index.sasi.analyzer.",
];
/// The other columns of `system_schema.tables` and `views`.
const NO_OPTIONS: &str = "keyspace_name table_name view_name id flags base_table_id base_table_name \
    include_all_columns where_clause security_label";

fn verdict(option: &str, value: &str) -> Option<&'static str> {
    let is_match = |pattern: &str| match pattern.split_once('=') {
        Some(("*", _)) => true,
        Some((bound, _)) => value.parse::<u64>().ok() > bound.trim_start_matches('>').parse().ok(),
        None => pattern.eq_ignore_ascii_case(value),
    };
    RULES.lines().find_map(|line| {
        let mut words = line.strip_prefix(option)?.strip_prefix(' ')?.split(' ');
        let verdict = words.next()?;
        words.next()?.split(',').any(is_match).then_some(verdict)
    })
}

/// `refusal` says what happens if Messina refuses the value. Returns whether it does.
fn judge(object: &str, option: &str, value: &str, refusal: &str, report: &mut Report) -> bool {
    let value = PACKAGES
        .iter()
        .find_map(|package| value.strip_prefix(package))
        .unwrap_or(value);
    let (level, text) = match verdict(option, value) {
        Some("kept") => return false,
        Some("ignored") => (
            Level::Differs,
            "Messina accepts these options, but does not follow them. See \"Storage options\" in docs/guide/cql.md.",
        ),
        Some("deadline") => (
            Level::Differs,
            "In Messina this option is a deadline by which deleted data leaves the disk, and not the minimum age of an SSTable. \
             A short one causes much rewriting, so remove it unless you need that deadline. See \"Erasing data by a deadline\" in \
             docs/operations/large-data.md.",
        ),
        Some("refused") => (Level::Blocked, refusal),
        _ => (
            Level::NotChecked,
            "The check does not know these options. To see whether Messina accepts them, copy with --only schema.",
        ),
    };
    let option = option.trim_start_matches("index.");
    report.add(level, text, format!("{object}: {option} = {value:.100}"));
    level == Level::Blocked
}

/// Checks a row of `system_schema.tables` or `views`.
pub(super) fn check_table(name: &str, row: &Record, report: &mut Report) {
    let refusal = "Messina refuses these options. The copy creates a table without them, and a view not at all; choose other values.";
    for (option, value) in &row.0 {
        match value {
            _ if NO_OPTIONS.split(' ').any(|column| column == option) => {}
            Value::Null => {}
            Value::String(text) => _ = judge(name, option, text, refusal, report),
            Value::Object(_) => {
                let mut entries = row.map(option);
                let mut is_refused =
                    |key, value| judge(name, &format!("{option}.{key}"), value, refusal, report);
                // The options of a foreign class mean nothing here, and may be secret.
                if !entries
                    .remove("class")
                    .is_some_and(|class| is_refused("class", class))
                {
                    entries
                        .into_iter()
                        .for_each(|(key, value)| _ = is_refused(key, value));
                }
            }
            other => _ = judge(name, option, &other.to_string(), refusal, report),
        }
    }
}

/// Checks a row of `system_schema.indexes`.
pub(super) fn check_index(row: &Record, report: &mut Report) {
    let refusal = "Messina refuses these indexes. Replace each with an index that docs/guide/indexes.md describes.";
    let (name, mut options) = (row.qualified("index_name"), row.map("options"));
    options.remove("target");
    if options
        .remove("class_name")
        .is_some_and(|class| judge(&name, "index.class_name", class, refusal, report))
    {
        return;
    }
    let locale = options.get("tokenization_locale");
    let language = locale
        .and_then(|locale| locale.split(['_', '-']).next())
        .unwrap_or("en");
    for (key, value) in options {
        let needs_language = matches!(
            key,
            "tokenization_enable_stemming" | "tokenization_skip_stop_words"
        );
        let value = match (needs_language, value.eq_ignore_ascii_case("true")) {
            (true, true) => language,
            (true, false) => "false",
            (false, _) => value,
        };
        judge(&name, &format!("index.{key}"), value, refusal, report);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn no_rule_hides_a_later_one() {
        for line in RULES
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
        {
            let words = Vec::from_iter(line.split(' '));
            for value in words[2].split(',') {
                assert_eq!(
                    verdict(words[0], value.rsplit('=').next().unwrap()),
                    Some(words[1]),
                    "{line}"
                );
            }
        }
    }

    #[test]
    fn the_tombstone_compaction_interval_differs() {
        let mut report = Report::default();
        let table = json!({"compaction": {"tombstone_compaction_interval": "3600"}});
        check_table("k.t", &from_value(table).unwrap(), &mut report);
        assert_eq!(
            report.lines(),
            ["DIFFERS k.t: compaction.tombstone_compaction_interval = 3600"]
        );
    }

    #[test]
    fn foreign_classes_are_blocked_and_unknown_options_are_not_checked() {
        let mut report = Report::default();
        let table = json!({"id": "1", "memtable": null, "nodesync": {"enabled": "true"},
            "compression": {"class": "com.example.LZ4Compressor", "key": "secret"}});
        check_table("k.t", &from_value(table).unwrap(), &mut report);
        for options in [
            json!({"class_name": "com.example.Index", "password": "secret"}),
            json!({"target": "v", "tokenization_locale": "de_DE", "tokenization_skip_stop_words": "TRUE", "tokenization_enable_stemming": "true"}),
        ] {
            let index = json!({"keyspace_name": "k", "index_name": "i", "options": options});
            check_index(&from_value(index).unwrap(), &mut report);
        }
        assert_eq!(
            report.lines(),
            [
                "BLOCKED k.i: class_name = com.example.Index",
                "BLOCKED k.i: tokenization_skip_stop_words = de",
                "BLOCKED k.t: compression.class = com.example.LZ4Compressor",
                "NOT CHECKED k.t: nodesync.enabled = true",
            ]
        );
    }
}
