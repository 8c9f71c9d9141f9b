//! The properties of a table: what they are called here and in CQL, and what values they take.

mod normal;
mod risks;
mod rules;
mod values;

use cql_suggest::did_you_mean;

use crate::ast::{Setting, Value};
use crate::codes;
use crate::diagnostic::Diagnostic;

pub use cql_spec::options::cdc::{CdcOptions, LOG_SUFFIX};
pub use cql_spec::options::{OPTIONS, OptionKind, OptionSpec};
#[doc(hidden)]
pub use normal::{effective, is_same, without_defaults};
pub(crate) use risks::harms;
pub(crate) use rules::{BOOLEAN, Rule, check_entry, for_clusters_only};
pub use values::{OptionValue, Options};

/// What an `options` block belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// A table.
    Table,
    /// A materialized view.
    View,
}

/// Gives the settings of an `options` block their meaning.
pub fn check(settings: &[Setting], owner: Owner, diagnostics: &mut Vec<Diagnostic>) -> Options {
    let mut options = Options::default();
    let mut seen: Vec<&Setting> = Vec::new();
    for setting in settings {
        let name = setting.name.text.as_str();
        let Some(spec) = OPTIONS.iter().find(|spec| spec.name == name) else {
            let by_cql = OPTIONS
                .iter()
                .find(|spec| spec.cql == name)
                .map(|spec| spec.name);
            let suggestion =
                by_cql.or_else(|| did_you_mean(name, OPTIONS.iter().map(|spec| spec.name)));
            let all: Vec<String> = OPTIONS
                .iter()
                .map(|spec| format!("`{}`", spec.name))
                .collect();
            diagnostics.push(
                Diagnostic::error(
                    codes::S0207,
                    setting.name.span,
                    format!("unknown option `{name}`"),
                )
                .did_you_mean(suggestion)
                .help(format!("valid options are {}", all.join(", "))),
            );
            continue;
        };
        if let Some(first) = seen.iter().find(|other| other.name.text == name) {
            diagnostics.push(
                Diagnostic::error(
                    codes::S0105,
                    setting.name.span,
                    format!("the option `{name}` is set twice"),
                )
                .label("repeated here")
                .also(first.name.span, "first defined here")
                .help("remove one of them"),
            );
            continue;
        }
        seen.push(setting);
        let misplaced = match (name, owner) {
            ("synchronous_updates", Owner::Table) => {
                Some("`synchronous_updates` is an option of views")
            }
            ("default_ttl", Owner::View) => {
                Some("the rows of a view expire with those of its table")
            }
            ("transactional_mode", Owner::View) => Some("a view has the mode of its table"),
            _ => None,
        };
        if let Some(message) = misplaced {
            diagnostics.push(
                Diagnostic::error(codes::S0207, setting.name.span, message)
                    .help("remove the option"),
            );
            continue;
        }
        match value(spec, &setting.value) {
            Ok(value) => {
                let mut found = Vec::new();
                rules::check(setting, &value, &mut found);
                if name == CdcOptions::NAME && owner == Owner::View && value.as_cdc().enabled {
                    let message = "a view cannot have a CDC log";
                    found.push(
                        Diagnostic::error(codes::S0207, setting.name.span, message)
                            .help("enable CDC on its table"),
                    );
                }
                diagnostics.extend(found.into_iter().map(for_clusters_only));
                options.set.push((spec, value));
            }
            Err(expected) => {
                let message = format!("invalid value for `{name}`");
                diagnostics.push(
                    Diagnostic::error(codes::S0208, setting.value.span(), message)
                        .help(format!("write {expected}")),
                );
            }
        }
    }
    options.set.sort_by_key(|(spec, _)| spec.name);
    options
}

fn value(spec: &OptionSpec, value: &Value) -> Result<OptionValue, &'static str> {
    match (spec.kind, value) {
        (OptionKind::Seconds, Value::Number(number)) => {
            seconds(&number.text).map(|seconds| OptionValue::Number(seconds.to_string())).ok_or(
                "a duration with a unit, such as `30d`, `12h`, `10m` or `0s`, of at most 2147483647 seconds",
            )
        }
        (OptionKind::Milliseconds, Value::Number(number)) => seconds(&number.text)
            .and_then(|seconds| seconds.checked_mul(1000))
            .or_else(|| number.text.strip_suffix("ms")?.parse().ok())
            .map(|milliseconds| OptionValue::Number(milliseconds.to_string()))
            .ok_or("a duration with a unit, such as `1h` or `0s`"),
        (OptionKind::Seconds | OptionKind::Milliseconds, _) => Err("a duration with a unit, such as `30d` or `0s`"),
        (OptionKind::Number, Value::Number(number)) if !number.text.ends_with(char::is_alphabetic) => {
            Ok(OptionValue::Number(number.text.clone()))
        }
        (OptionKind::Number, _) => Err("a number without a unit"),
        (OptionKind::Text, Value::Text(text)) => Ok(OptionValue::Text(text.text.clone())),
        (OptionKind::Text, Value::Word(text) | Value::Number(text)) if spec.name != "comment" => {
            Ok(OptionValue::Text(text.text.clone()))
        }
        (OptionKind::Boolean | OptionKind::BooleanOrMap, Value::Word(word)) => word.text.parse().map(OptionValue::Boolean).or(Err("`true` or `false`")),
        (OptionKind::Boolean, _) => Err("`true` or `false`"),
        (OptionKind::Text, _) => Err("a quoted string"),
        (OptionKind::Caching, Value::Word(word)) => {
            let (keys, rows) = match word.text.as_str() {
                "all" => ("ALL", "ALL"),
                "keys" => ("ALL", "NONE"),
                "rows" => ("NONE", "ALL"),
                "none" => ("NONE", "NONE"),
                _ => return Err("`all`, `keys`, `rows`, `none` or a map"),
            };
            let entry = |key: &str, value: &str| (key.to_owned(), value.to_owned());
            Ok(OptionValue::Map(vec![entry("keys", keys), entry("rows_per_partition", rows)]))
        }
        (OptionKind::BooleanOrMap | OptionKind::Caching | OptionKind::Map, Value::Map(entries, _)) => flat(entries).map(OptionValue::Map),
        (OptionKind::BooleanOrMap, _) => Err("`true`, `false` or a map"),
        (OptionKind::Caching, _) => Err("`all`, `keys`, `rows`, `none` or a map"),
        (OptionKind::Map, _) => Err("a map such as `{ class = \"SizeTieredCompactionStrategy\" }`"),
    }
}

/// A map without maps in it, as texts.
pub fn flat(entries: &[(crate::ast::Name, Value)]) -> Result<Vec<(String, String)>, &'static str> {
    entries
        .iter()
        .map(|(key, value)| match value {
            Value::Word(name) | Value::Number(name) | Value::Text(name) => {
                Ok((key.text.clone(), name.text.clone()))
            }
            Value::Map(..) => Err("a map whose values are words, numbers or strings"),
        })
        .collect()
}

/// `30d` in seconds; none if there is no unit, another unit, or it is more than CQL's `int` holds.
fn seconds(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    let factor = match text.get(digits.len()..)? {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        "d" => 86_400,
        _ => return None,
    };
    let seconds = digits.parse::<u64>().ok()?.checked_mul(factor)?;
    (seconds <= i32::MAX as u64).then_some(seconds)
}
