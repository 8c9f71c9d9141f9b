//! The `cdc` option in statements, and among the `extensions` of a table.

use cql_spec::options::cdc::{CdcOptions, InvalidEntry, Preimage};
use cql_types::{length_u32, length_usize};

use super::map::OptionMap;
use super::property::Reader;
use crate::error::SchemaError;

const NO_COMMIT_LOG_FILES: &str = "cdc = true keeps no commit log files in cdc_raw: read the changes with SELECT * FROM CHANGES(<table>), or from <table>_scylla_cdc_log";

/// The option that replaces `before`. A table without CDC has the defaults, since none is stored.
pub(super) fn parse(
    property: Reader<'_>,
    before: CdcOptions,
    warnings: &mut Vec<String>,
) -> Result<CdcOptions, SchemaError> {
    let mut options = CdcOptions::default();
    let Ok(map) = property.map() else {
        options.enabled = property.boolean()?;
        warnings.extend(options.enabled.then(|| NO_COMMIT_LOG_FILES.to_owned()));
        warnings.extend(reset_warning(before, options, &OptionMap::new()));
        warnings.extend(readers_warning(before, options));
        return Ok(options);
    };
    if let Some(value) = map.get("enabled") {
        set(&mut options, property, "enabled", value)?;
    }
    for (key, value) in &map {
        match set(&mut options, property, key, value) {
            // Released versions accept any map that leaves CDC off.
            Err(error) if !before.enabled && !options.enabled => {
                warnings.push(format!("ignored: {error}"));
            }
            checked => checked?,
        }
    }
    if options.enabled {
        warnings.extend(reset_warning(before, options, &map));
        warnings.extend(readers_warning(before, options));
        return Ok(options);
    }
    if before.enabled && !map.contains_key("enabled") {
        return Err(property
            .invalid("The cdc option lacks the sub-option 'enabled'".to_owned())
            .help("the map replaces all sub-options; add 'enabled': true or 'enabled': false"));
    }
    if options != CdcOptions::default() {
        warnings.push("the sub-options of 'cdc' have no effect without 'enabled': true".to_owned());
    }
    Ok(CdcOptions::default())
}

/// Names the sub-options that change because a statement omits them, which would surprise the consumers of the log.
fn reset_warning(before: CdcOptions, after: CdcOptions, written: &OptionMap) -> Option<String> {
    let pairs = before.entries().zip(after.entries());
    let reset = pairs.filter(|(old, new)| old != new && !written.contains_key(&old.0));
    let reset =
        Vec::from_iter(reset.map(|((key, old), (_, new))| format!("'{key}' from {old} to {new}")));
    (before.enabled && after.enabled && !reset.is_empty()).then(|| {
        format!("the cdc option replaces all sub-options, so it has reset {}; to keep a sub-option, name it", reset.join(", "))
    })
}

/// Says what a change of the log's content means for its readers.
fn readers_warning(before: CdcOptions, after: CdcOptions) -> Option<String> {
    let loses_preimages = matches!(
        (before.preimage, after.preimage),
        (Preimage::Full, Preimage::Written) | (Preimage::Full | Preimage::Written, Preimage::Off)
    );
    let warning = if !before.enabled || !after.enabled {
        None
    } else if before.keys_only != after.keys_only {
        Some("a new 'delta' is a gap for all readers of the feed; begin again with a snapshot")
    } else {
        (loses_preimages || before.postimage && !after.postimage).then_some(
            "the feed goes on with fewer images; readers that need them should check cdc$preimage and cdc$postimage, or run messina changes with --require",
        )
    };
    warning.map(str::to_owned)
}

fn set(
    options: &mut CdcOptions,
    property: Reader<'_>,
    key: &str,
    value: &str,
) -> Result<(), SchemaError> {
    options.set(key, value).map_err(|error| match error {
        InvalidEntry::Key => property
            .invalid(format!("Unknown cdc sub-option '{key}'"))
            .one_of(key, CdcOptions::KEYS),
        InvalidEntry::Value(expected) => property
            .invalid(format!(
                "Invalid value '{value}' for cdc sub-option '{key}'"
            ))
            .help(format!("write {expected}")),
    })
}

/// The option as ScyllaDB's consumers read it: a count, then keys and values after their lengths,
/// all little-endian. It is `None` while CDC is off, because drivers take any entry for enabled.
#[must_use]
pub fn to_extension(options: CdcOptions) -> Option<Vec<u8>> {
    options.enabled.then(|| {
        let mut bytes = length_u32(CdcOptions::KEYS.len()).to_le_bytes().to_vec();
        for text in options.entries().flat_map(<[String; 2]>::from) {
            bytes.extend(length_u32(text.len()).to_le_bytes());
            bytes.extend(text.bytes());
        }
        bytes
    })
}

/// Reads what [`to_extension`] has returned; `None` for other bytes.
#[must_use]
pub fn from_extension(bytes: &[u8]) -> Option<CdcOptions> {
    let (_count, mut rest) = bytes.split_first_chunk::<4>()?;
    let mut next_text = || {
        let (len, after) = rest.split_first_chunk()?;
        let text;
        (text, rest) = after.split_at_checked(length_usize(u32::from_le_bytes(*len).into()))?;
        str::from_utf8(text).ok()
    };
    let mut options = CdcOptions::default();
    for _ in CdcOptions::KEYS {
        options.set(next_text()?, next_text()?).ok()?;
    }
    (to_extension(options)? == bytes).then_some(options)
}
