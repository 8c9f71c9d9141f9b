//! `compaction`: strategies, and what each of their options may be.
//!
//! The options set the parameters of an engine's one strategy, if it takes any. All are checked and shown again, so that a slip
//! is found here and not where the schema is used next.

use cql_spec::options::compaction::{COMMON, MIB, PACKAGE, STRATEGIES, THRESHOLDS};
use cql_spec::options::defaults;

use crate::error::SchemaError;
use crate::options::property::Reader;
use crate::options::rule::{check_all, number, size};
use crate::options::{OptionMap, TableOptions};

/// The one sub-option that every engine follows.
pub(super) const TOMBSTONE_INTERVAL: &str = "tombstone_compaction_interval";

const FANOUT_DEFAULT: u8 = 4;

/// More runs would make reads slow, and delay writes.
const FANOUT_MAX: u8 = 32;

/// The runs that a scaling parameter of the unified strategy merges at a time: `T4` and 2 mean four, and leveling two.
fn scaled_fanout(parameter: &str) -> i64 {
    let parameter = parameter.trim();
    match parameter.strip_prefix('T') {
        Some(fanout) => fanout.parse().unwrap_or(FANOUT_DEFAULT.into()),
        None => parameter
            .parse::<i32>()
            .map_or(2, |w| i64::from(w.max(0)) + 2),
    }
}

impl TableOptions {
    fn has_strategy(&self, class: &str) -> bool {
        self.compaction
            .get("class")
            .is_some_and(|own| own.ends_with(class))
    }

    /// `false` if compactions are to run only on request.
    #[must_use]
    pub fn is_compaction_enabled(&self) -> bool {
        let enabled = self.compaction.get("enabled");
        !enabled.is_some_and(|text| text.eq_ignore_ascii_case("false"))
    }

    fn wanted_fanout(&self) -> Option<i64> {
        if self.has_strategy("LeveledCompactionStrategy") {
            Some(2)
        } else if let Some(parameters) = self.compaction.get("scaling_parameters") {
            parameters.split(',').next().map(scaled_fanout)
        } else {
            let threshold = self.compaction.get("min_threshold");
            threshold.and_then(|text| text.parse().ok())
        }
    }

    /// How many sorted runs of similar size are merged at a time, from 2 to 32.
    #[must_use]
    pub fn compaction_fanout(&self) -> u8 {
        let wanted = self.wanted_fanout();
        let fanout = wanted.map(|wanted| wanted.clamp(2, FANOUT_MAX.into()));
        fanout
            .and_then(|fanout| u8::try_from(fanout).ok())
            .unwrap_or(FANOUT_DEFAULT)
    }

    /// The length of a time window, if the strategy has them.
    #[must_use]
    pub fn compaction_window_seconds(&self) -> Option<u64> {
        let unit = match self
            .compaction
            .get("compaction_window_unit")
            .map(String::as_str)
        {
            Some("MINUTES") => 60,
            Some("HOURS") => 3_600,
            Some(_) | None => 86_400,
        };
        let size = self.compaction.get("compaction_window_size");
        let size: u32 = size.and_then(|text| text.parse().ok()).unwrap_or(1);
        self.has_strategy("TimeWindowCompactionStrategy")
            .then(|| unit * u64::from(size.max(1)))
    }

    /// Within how many seconds deleted data is to leave the disk once it may be purged, if the table says so.
    #[must_use]
    pub fn tombstone_compaction_interval_s(&self) -> Option<u32> {
        let seconds: u64 = self
            .compaction
            .get(TOMBSTONE_INTERVAL)?
            .trim()
            .parse()
            .ok()?;
        Some(u32::try_from(seconds).unwrap_or(u32::MAX))
    }

    /// Why a sub-option changes nothing even with an engine that follows `compaction`, unless it has its default.
    pub(super) fn why_compaction_ignores(&self, key: &str, value: &str) -> Option<String> {
        let fanout = self.compaction_fanout();
        let is_followed = match key {
            "class" | "enabled" | "compaction_window_size" | "compaction_window_unit" => true,
            TOMBSTONE_INTERVAL => true,
            "min_threshold" => {
                value == defaults::MIN_THRESHOLD.to_string() || value == fanout.to_string()
            }
            "scaling_parameters" => {
                let mut levels = value.trim_end_matches(',').split(',');
                levels.all(|level| scaled_fanout(level) == i64::from(fanout))
            }
            "max_threshold" => value == defaults::MAX_THRESHOLD.to_string(),
            "timestamp_resolution" => value == "MICROSECONDS",
            _ => false,
        };
        let why = match key {
            "min_threshold" | "scaling_parameters" => {
                format!("{fanout} sorted runs are merged at a time")
            }
            "timestamp_resolution" => "time windows take write times for microseconds".to_owned(),
            _ => "the storage engine has no such setting".to_owned(),
        };
        (!is_followed).then_some(why)
    }

    /// Narrows the warning about a sub-option that is followed in part.
    pub(super) fn ignored_part(&self, key: &str) -> String {
        let is_capped = self.wanted_fanout() > Some(i64::from(FANOUT_MAX));
        match key {
            "min_threshold" | "scaling_parameters" if is_capped => format!(" above {FANOUT_MAX}"),
            "scaling_parameters" => " beyond its first value".to_owned(),
            _ => String::new(),
        }
    }
}

/// Checks `compaction` and gives its stored form.
pub(crate) fn compaction(property: Reader<'_>) -> Result<OptionMap, SchemaError> {
    let mut map = property.map()?;
    let class = map.get("class").ok_or_else(|| {
        property.config("Missing sub-option 'class' for the 'compaction' option.".to_owned())
    })?;
    let short = class.strip_prefix(PACKAGE).unwrap_or(class);
    let Some(strategy) = STRATEGIES.iter().find(|strategy| strategy.class == short) else {
        return Err(property
            .config(format!(
                "Unable to find compaction strategy class '{PACKAGE}{short}'"
            ))
            .one_of(short, STRATEGIES.iter().map(|strategy| strategy.class)));
    };
    map.insert("class".to_owned(), format!("{PACKAGE}{short}"));
    let mut known = vec![COMMON];
    known.extend(strategy.options);
    if strategy.has_thresholds {
        known.push(THRESHOLDS);
    }
    check_all(property, &map, strategy.class, &known)?;
    if strategy.has_thresholds {
        thresholds(property, &mut map)?;
        buckets(property, &map)?;
        levels(property, &map)?;
    } else {
        sizes(property, &map)?;
    }
    Ok(map)
}

/// How many tables are compacted at a time; both numbers are always stored.
fn thresholds(property: Reader<'_>, map: &mut OptionMap) -> Result<(), SchemaError> {
    let threshold = |key: &str, default: u32| match map.get(key) {
        None => Ok(default),
        Some(text) => text
            .trim()
            .parse::<u32>()
            .map_err(|_| property.config(format!("{key} must be an integer, found '{text}'"))),
    };
    let (min, max) = (
        threshold("min_threshold", defaults::MIN_THRESHOLD)?,
        threshold("max_threshold", defaults::MAX_THRESHOLD)?,
    );
    if min < 2 {
        return Err(property.config(format!(
            "Min compaction threshold cannot be less than 2 (got {min})"
        )));
    }
    if min > max {
        return Err(property.config(format!(
            "max_threshold {max} is less than min_threshold {min}"
        )));
    }
    map.insert("min_threshold".to_owned(), min.to_string());
    map.insert("max_threshold".to_owned(), max.to_string());
    Ok(())
}

fn buckets(property: Reader<'_>, map: &OptionMap) -> Result<(), SchemaError> {
    let side = |key: &str, default| {
        map.get(key)
            .and_then(|text| number(text))
            .unwrap_or(default)
    };
    let (low, high) = (side("bucket_low", 0.5), side("bucket_high", 1.5));
    if high > low {
        Ok(())
    } else {
        Err(property.config(format!(
            "bucket_high ({high}) must be greater than bucket_low ({low})"
        )))
    }
}

/// The last of the eight levels must hold a number of bytes that can be counted.
fn levels(property: Reader<'_>, map: &OptionMap) -> Result<(), SchemaError> {
    let Some(fanout) = map.get("fanout_size").and_then(|text| number(text)) else {
        return Ok(());
    };
    let table = map.get("sstable_size_in_mb").and_then(|text| number(text));
    let bytes = table.unwrap_or(160.0) * MIB * fanout.powi(8);
    if bytes < 2_f64.powi(63) {
        Ok(())
    } else {
        Err(property.config(format!(
            "fanout_size {fanout} would create an unbounded number of levels"
        )))
    }
}

fn sizes(property: Reader<'_>, map: &OptionMap) -> Result<(), SchemaError> {
    let of = |key: &str, default: f64| map.get(key).and_then(|text| size(text)).unwrap_or(default);
    let (min, target) = (
        of("min_sstable_size", 0.0),
        of("target_sstable_size", 1024.0 * MIB),
    );
    if min < target * 0.7 || min == 0.0 {
        Ok(())
    } else {
        Err(property
            .config("min_sstable_size must be less than 70 % of target_sstable_size".to_owned()))
    }
}
