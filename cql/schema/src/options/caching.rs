//! `caching`: which keys and rows are kept in memory.

use crate::error::SchemaError;
use crate::options::property::{Reader, parse_boolean};
use crate::options::{OptionMap, TableOptions};

impl TableOptions {
    /// Whether rows that are read singly stay in the row cache. They do unless `caching` asks for nothing to be cached.
    #[must_use]
    pub fn caches_rows(&self) -> bool {
        self.caching.values().any(|value| value != "NONE")
    }

    /// Whether `caching` limits the rows of a partition to a number.
    pub(super) fn limits_cached_rows(&self) -> bool {
        let rows = self.caching.get("rows_per_partition");
        rows.is_some_and(|rows| rows.parse::<u32>().is_ok())
    }
}

/// Checks `caching` and gives its stored form.
pub(crate) fn caching(property: Reader<'_>) -> Result<OptionMap, SchemaError> {
    let none = || "NONE".to_owned();
    let (mut keys, mut rows, mut enabled) = (none(), none(), None);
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
            "enabled" => {
                enabled = Some(parse_boolean(&value).ok_or_else(|| {
                    property.config(format!(
                        "Invalid value '{value}' for caching sub-option 'enabled': only true and false are allowed."
                    ))
                })?);
            }
            other => {
                return Err(property
                    .config(format!(
                        "Invalid caching sub-options [{other}]: only 'keys' and 'rows_per_partition' are allowed."
                    ))
                    .did_you_mean(other, ["keys", "rows_per_partition"]));
            }
        }
    }
    // ScyllaDB's switch, in Cassandra's terms.
    match enabled {
        Some(false) => (keys, rows) = (none(), none()),
        Some(true) if rows == "NONE" => keys = "ALL".to_owned(),
        Some(true) | None => {}
    }
    Ok([
        ("keys".to_owned(), keys),
        ("rows_per_partition".to_owned(), rows),
    ]
    .into())
}
