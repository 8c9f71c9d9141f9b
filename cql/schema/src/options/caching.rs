//! `caching`: which keys and rows are kept in memory.

use crate::error::SchemaError;
use crate::options::OptionMap;
use crate::options::property::{Reader, parse_boolean};

/// Checks `caching` and gives its stored form.
pub(crate) fn caching(property: Reader<'_>) -> Result<OptionMap, SchemaError> {
    let mut keys = "NONE".to_owned();
    let mut rows = "NONE".to_owned();
    let word = |value: &str| {
        ["ALL", "NONE"]
            .into_iter()
            .find(|word| value.eq_ignore_ascii_case(word))
            .map(str::to_owned)
    };
    for (key, value) in property.map()? {
        match key.as_str() {
            "keys" => {
                keys = word(&value).ok_or_else(|| {
                    property.config(format!(
                        "Invalid value '{value}' for caching sub-option 'keys': only 'ALL' and 'NONE' are allowed."
                    ))
                })?;
            }
            "rows_per_partition" => {
                let count = value.trim().parse::<u32>().ok().map(|count| match count {
                    0 => "NONE".to_owned(),
                    0x7fff_ffff => "ALL".to_owned(),
                    count => count.to_string(),
                });
                rows = word(&value).or(count).ok_or_else(|| {
                    property.config(format!(
                        "Invalid value '{value}' for caching sub-option 'rows_per_partition': \
                         only 'ALL', 'NONE', and integer values are allowed."
                    ))
                })?;
            }
            // Another way to say that rows are not cached; every read goes through the same cache here.
            "enabled" if parse_boolean(&value).is_some() => {}
            other => {
                return Err(property
                    .config(format!(
                        "Invalid caching sub-options [{other}]: only 'keys' and 'rows_per_partition' are allowed."
                    ))
                    .did_you_mean(other, ["keys", "rows_per_partition"]));
            }
        }
    }
    Ok([
        ("keys".to_owned(), keys),
        ("rows_per_partition".to_owned(), rows),
    ]
    .into())
}
