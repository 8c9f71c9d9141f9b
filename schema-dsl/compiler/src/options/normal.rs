//! The normal form of options: a cluster shows them with packages, defaults and spellings of its own.

use std::collections::BTreeMap;

use cql_spec::options::cdc::CdcOptions;
use cql_spec::options::{DefaultValue, OPTIONS, OptionSpec, defaults, tablets, tombstone_gc};

use super::values::{OptionValue, Options};
use crate::names::short_class;

type Map = BTreeMap<String, String>;

/// The value that a table has for an option, whether it sets it or not.
pub fn effective(options: &Options, spec: &OptionSpec) -> OptionValue {
    match options.get(spec.name) {
        Some(value) => value.clone(),
        None => default(options, spec),
    }
}

/// Do two values of an option mean the same?
pub fn is_same(spec: &OptionSpec, a: &OptionValue, b: &OptionValue) -> bool {
    normal(spec, a) == normal(spec, b)
}

/// The options that differ from their defaults, in their shortest form.
pub fn without_defaults(options: &Options) -> Options {
    let set = OPTIONS.iter().filter_map(|spec| {
        let value = options.get(spec.name)?;
        (!is_same(spec, value, &default(options, spec))).then(|| (spec, normal(spec, value)))
    });
    Options { set: set.collect() }
}

fn default(options: &Options, spec: &OptionSpec) -> OptionValue {
    let map = |entries: &[(&str, &str)]| {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        OptionValue::Map(entries.iter().map(owned).collect())
    };
    let is_leveled = matches!(options.get("compaction"), Some(OptionValue::Map(entries))
        if entries.iter().any(|(_, value)| short_class(value) == "LeveledCompactionStrategy"));
    // `Debug` keeps the point of `1.0`, as DESCRIBE does.
    let chance = |chance: f64| OptionValue::Number(format!("{chance:?}"));
    match spec.default {
        DefaultValue::Chance(_) if spec.name == "bloom_filter_fp_chance" && is_leveled => {
            chance(defaults::LEVELED_BLOOM_FILTER_FP_CHANCE)
        }
        DefaultValue::Chance(default) => chance(default),
        DefaultValue::Whole(number) => OptionValue::Number(number.to_string()),
        DefaultValue::Boolean(on) => OptionValue::Boolean(on),
        DefaultValue::Text(text) => OptionValue::Text(text.to_owned()),
        DefaultValue::Class(class) => map(&[("class", class)]),
        DefaultValue::Map(entries) => map(entries),
    }
}

fn normal(spec: &OptionSpec, value: &OptionValue) -> OptionValue {
    match value {
        OptionValue::Map(_) if spec.name == CdcOptions::NAME => cdc(value.as_cdc()),
        OptionValue::Number(text) => OptionValue::Number(number(text)),
        OptionValue::Boolean(_) => value.clone(),
        OptionValue::Text(text) => OptionValue::Text(match spec.name {
            "speculative_retry" | "additional_write_policy" => {
                speculation(text).unwrap_or_else(|| text.clone())
            }
            "read_repair" => text.to_uppercase(),
            "transactional_mode" => text.to_lowercase(),
            _ => text.clone(),
        }),
        OptionValue::Map(entries) => {
            let mut entries = Vec::from_iter(map(spec.name, entries.iter().cloned().collect()));
            entries.sort_by_key(|(key, _)| key != "class");
            OptionValue::Map(entries)
        }
    }
}

/// The boolean where it says all, because Cassandra takes no map.
fn cdc(options: CdcOptions) -> OptionValue {
    let pairs = options.entries().zip(CdcOptions::default().entries());
    let mut entries = Vec::from_iter(
        pairs
            .filter(|(own, default)| own != default)
            .map(|(own, _)| own),
    );
    entries.sort_by_key(|(key, _)| key != "enabled");
    if options.enabled && entries.len() > 1 {
        OptionValue::Map(entries)
    } else {
        OptionValue::Boolean(options.enabled)
    }
}

fn number(text: &str) -> String {
    text.trim()
        .parse::<f64>()
        .map_or_else(|_| text.to_owned(), |number| number.to_string())
}

fn map(option: &str, mut map: Map) -> Map {
    let mut implied: &[(&str, u32)] = &[];
    match option {
        "caching" => return caching(&map),
        "compaction" => {
            implied = &[
                ("min_threshold", defaults::MIN_THRESHOLD),
                ("max_threshold", defaults::MAX_THRESHOLD),
            ]
        }
        "compression" => {
            for (old, new) in [
                ("sstable_compression", "class"),
                ("chunk_length_kb", "chunk_length_in_kb"),
            ] {
                if let Some(value) = map.remove(old) {
                    map.insert(new.to_owned(), value);
                }
            }
            let is_off = map
                .remove("enabled")
                .is_some_and(|on| on.eq_ignore_ascii_case("false"));
            if is_off || map.get("class").is_none_or(String::is_empty) {
                return Map::from([("enabled".to_owned(), "false".to_owned())]);
            }
            implied = &[("chunk_length_in_kb", defaults::CHUNK_LENGTH_IN_KB)];
        }
        "tombstone_gc" => {
            implied = &[(tombstone_gc::DELAY, defaults::PROPAGATION_DELAY_IN_SECONDS)]
        }
        "tablets" => map.retain(|_, value| number(value) != "0"),
        _ => {}
    }
    for (key, value) in &mut map {
        match key.as_str() {
            "class" => *value = short_class(value).to_owned(),
            tablets::PER_SHARD => *value = number(value),
            _ => {}
        }
    }
    map.retain(|key, value| {
        !implied
            .iter()
            .any(|(name, default)| name == key && default.to_string() == *value)
    });
    map
}

fn caching(map: &Map) -> Map {
    let of = |key: &str| {
        map.get(key)
            .map_or("NONE".to_owned(), |value| value.to_uppercase())
    };
    let (mut keys, mut rows) = (of("keys"), of("rows_per_partition"));
    if rows == "0" {
        rows = "NONE".to_owned();
    }
    match of("enabled").as_str() {
        "FALSE" => (keys, rows) = ("NONE".to_owned(), "NONE".to_owned()),
        "TRUE" if rows == "NONE" => keys = "ALL".to_owned(),
        _ => {}
    }
    Map::from([
        ("keys".to_owned(), keys),
        ("rows_per_partition".to_owned(), rows),
    ])
}

/// `ALWAYS`, `NEVER`, `99p`, `50ms` or `MIN(99p,50ms)`; none if it is no spelling of these.
pub(super) fn speculation(text: &str) -> Option<String> {
    let threshold = |text: &str| {
        let digits = text.trim_end_matches(char::is_alphabetic);
        let unit = match text.get(digits.len()..)? {
            "P" | "PERCENTILE" => "p",
            "MS" => "ms",
            _ => return None,
        };
        Some(format!("{}{unit}", digits.parse::<f64>().ok()?))
    };
    let text = text.to_uppercase().replace(' ', "");
    match (text.as_str(), text.split_once('(')) {
        ("ALWAYS", _) => Some(text),
        ("NEVER" | "NONE", _) => Some("NEVER".to_owned()),
        (_, Some((function @ ("MIN" | "MAX"), arguments))) => {
            let (a, b) = arguments.strip_suffix(')')?.split_once(',')?;
            let mut both = [threshold(a)?, threshold(b)?];
            both.sort_by_key(|one| one.ends_with("ms"));
            Some(format!("{function}({})", both.join(",")))
        }
        (single, _) => threshold(single),
    }
}
