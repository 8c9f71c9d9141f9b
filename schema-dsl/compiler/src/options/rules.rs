//! Values of options that a cluster would refuse or ignore, found before anything is applied.

use cql_spec::options::cdc::{CdcOptions, InvalidEntry};
use cql_spec::options::compaction::STRATEGIES;
use cql_spec::options::compression::COMPRESSORS;
use cql_spec::options::{
    MAX_TTL_SECONDS, RATE_LIMIT_KEYS, READ_REPAIR_MODES, TRANSACTIONAL_MODES, tablets, tombstone_gc,
};
use cql_suggest::did_you_mean;

use super::normal::speculation;
use super::values::OptionValue;
use crate::ast::{Setting, Value};
use crate::codes;
use crate::diagnostic::{Diagnostic, Severity};
use crate::names::short_class;

/// The values that a key of a map takes.
#[derive(Clone, Copy)]
pub(crate) enum Rule {
    Any,
    Whole,
    /// A whole number from 1 to this.
    UpTo(u32),
    Number,
    /// A number from the first to the second.
    Between(f64, f64),
    /// One of these words, in any case.
    Word(&'static [&'static str]),
}

pub(crate) const BOOLEAN: Rule = Rule::Word(&["true", "false"]);

/// Turns an error into the warning that only `plan` and `apply` refuse, since released versions compile files with such values.
pub(crate) fn for_clusters_only(diagnostic: Diagnostic) -> Diagnostic {
    if diagnostic.severity == Severity::Error {
        Diagnostic {
            code: codes::S0221,
            severity: Severity::Warning,
            ..diagnostic
        }
    } else {
        diagnostic
    }
}

pub(super) fn check(setting: &Setting, value: &OptionValue, diagnostics: &mut Vec<Diagnostic>) {
    let name = setting.name.text.as_str();
    let within = |text: &str, min: f64, max: f64| {
        text.parse()
            .is_ok_and(|number| (min..=max).contains(&number))
    };
    let expected = match (name, value) {
        ("bloom_filter_fp_chance" | "crc_check_chance", OptionValue::Number(text))
            if !within(text, 0.0, 1.0) =>
        {
            "a number from 0 to 1"
        }
        ("default_ttl", OptionValue::Number(text))
            if !within(text, 0.0, MAX_TTL_SECONDS.into()) =>
        {
            "at most 20 years, `7300d`"
        }
        ("min_index_interval" | "max_index_interval", OptionValue::Number(text))
            if text.parse::<std::num::NonZeroU32>().is_err() =>
        {
            "a whole number from 1"
        }
        ("speculative_retry" | "additional_write_policy", OptionValue::Text(text))
            if speculation(text).is_none() =>
        {
            "`ALWAYS`, `NEVER`, a percentile such as `99p`, or a time such as `50ms`"
        }
        ("read_repair", OptionValue::Text(text))
            if !READ_REPAIR_MODES.contains(&text.to_uppercase().as_str()) =>
        {
            "`BLOCKING` or `NONE`"
        }
        ("transactional_mode", OptionValue::Text(text))
            if !TRANSACTIONAL_MODES.contains(&text.to_lowercase().as_str()) =>
        {
            "`full` or `off`"
        }
        ("compaction", OptionValue::Map(entries))
            if entries.iter().all(|(key, _)| key != "class") =>
        {
            "a map with a `class`"
        }
        ("cdc", OptionValue::Map(entries)) if entries.iter().all(|(key, _)| key != "enabled") => {
            "a map with `enabled`"
        }
        _ => return map(name, &setting.value, diagnostics),
    };
    let message = format!("invalid value for `{name}`");
    diagnostics.push(
        Diagnostic::error(codes::S0208, setting.value.span(), message)
            .help(format!("write {expected}")),
    );
}

fn map(name: &str, value: &Value, diagnostics: &mut Vec<Diagnostic>) {
    let Value::Map(entries, _) = value else {
        return;
    };
    let keys: &[(&str, Rule)] = match name {
        "caching" => &[
            ("keys", Rule::Word(&["ALL", "NONE"])),
            ("rows_per_partition", Rule::Any),
            ("enabled", BOOLEAN),
        ],
        "cdc" => return diagnostics.extend(entries.iter().filter_map(check_cdc_entry)),
        "per_partition_rate_limit" => &RATE_LIMIT_KEYS.map(|key| (key, Rule::Whole)),
        "tablets" => &[
            (tablets::COUNT, Rule::Whole),
            (tablets::PER_SHARD, Rule::Number),
            (tablets::EXPECTED_SIZE, Rule::Whole),
        ],
        "tombstone_gc" => &[
            (tombstone_gc::MODE, Rule::Word(&tombstone_gc::MODE_NAMES)),
            (tombstone_gc::DELAY, Rule::Whole),
        ],
        _ => {
            let classes: &[&str] = if name == "compaction" {
                &STRATEGIES.map(|strategy| strategy.class)
            } else {
                &COMPRESSORS.map(|(class, _)| class)
            };
            let class = entries.iter().find(|(key, _)| key.text == "class");
            return diagnostics.extend(class.and_then(|(_, class)| unknown_class(class, classes)));
        }
    };
    diagnostics.extend(
        entries
            .iter()
            .filter_map(|(key, value)| check_entry(name, key, value, keys)),
    );
}

fn check_cdc_entry((key, value): &(crate::ast::Name, Value)) -> Option<Diagnostic> {
    match CdcOptions::default().set(&key.text, value.text()?).err()? {
        InvalidEntry::Key => check_entry(
            CdcOptions::NAME,
            key,
            value,
            &CdcOptions::KEYS.map(|key| (key, Rule::Any)),
        ),
        InvalidEntry::Value(expected) => {
            let message = format!("invalid value for `{}`", key.text);
            Some(
                Diagnostic::error(codes::S0208, value.span(), message)
                    .help(format!("write {expected}")),
            )
        }
    }
}

/// A class with a package of its own may be a plugin of Cassandra; any other must be known.
fn unknown_class(class: &Value, known: &[&str]) -> Option<Diagnostic> {
    let short = short_class(class.text()?);
    (!short.contains('.') && !known.contains(&short)).then(|| {
        Diagnostic::warning(
            codes::S0208,
            class.span(),
            format!("unknown class `{short}`"),
        )
        .did_you_mean(did_you_mean(short, known.iter().copied()))
        .help(format!("known classes are `{}`", known.join("`, `")))
    })
}

/// What is wrong with an entry of the map `owner`, which takes `keys`.
pub(crate) fn check_entry(
    owner: &str,
    key: &crate::ast::Name,
    value: &Value,
    keys: &[(&str, Rule)],
) -> Option<Diagnostic> {
    let names = || keys.iter().map(|(name, _)| *name);
    let Some((_, rule)) = keys.iter().find(|(name, _)| *name == key.text) else {
        let message = format!("`{owner}` has no option `{}`", key.text);
        return Some(
            Diagnostic::error(codes::S0207, key.span, message)
                .did_you_mean(did_you_mean(&key.text, names()))
                .help(format!(
                    "valid options are `{}`",
                    Vec::from_iter(names()).join("`, `")
                )),
        );
    };
    let expected = match (rule, value.text()) {
        (Rule::Any, Some(_)) => return None,
        (Rule::Whole, Some(text)) if text.parse::<u32>().is_ok() => return None,
        (Rule::Number, Some(text)) if text.parse::<f64>().is_ok_and(|number| number >= 0.0) => {
            return None;
        }
        (Rule::Between(least, most), Some(text))
            if text
                .parse::<f64>()
                .is_ok_and(|number| (*least..=*most).contains(&number)) =>
        {
            return None;
        }
        (Rule::UpTo(most), Some(text))
            if text
                .parse::<u32>()
                .is_ok_and(|number| (1..=*most).contains(&number)) =>
        {
            return None;
        }
        (Rule::Word(words), Some(text))
            if words.iter().any(|word| word.eq_ignore_ascii_case(text)) =>
        {
            return None;
        }
        (Rule::Any, _) => "a word, a number or a string".to_owned(),
        (Rule::Whole, _) => "a whole number".to_owned(),
        (Rule::Number, _) => "a number".to_owned(),
        (Rule::Between(least, most), _) => format!("a number from {least} to {most}"),
        (Rule::UpTo(most), _) => format!("a whole number from 1 to {most}"),
        (Rule::Word(words), _) => format!("one of `{}`", words.join("`, `")),
    };
    let message = format!("invalid value for `{}`", key.text);
    Some(Diagnostic::error(codes::S0208, value.span(), message).help(format!("write {expected}")))
}
