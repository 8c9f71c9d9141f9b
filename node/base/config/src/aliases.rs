//! Aliases in the options file: the names and units of Cassandra since 4.1, and older ones of its file.
//!
//! `read_request_timeout: 5s` is `read_request_timeout_in_ms: 5000` here. The value is rewritten into the unit of the
//! option, so that there is one meaning, one range and one default.

use crate::value::{Bytes, OptionValue};
use crate::yaml::Node;

/// Another name for an option in the options file.
#[derive(Debug)]
pub(crate) struct Alias {
    /// The name in the file.
    pub(crate) name: &'static str,
    /// The option in the table.
    pub(crate) option: &'static str,
    unit: Unit,
    /// A line of a file, for the page on options.
    pub(crate) example: &'static str,
}

/// How a value is written under the other name.
#[derive(Clone, Copy, Debug)]
enum Unit {
    /// As under the option's own name.
    Same,
    /// A duration with its unit; the option counts milliseconds.
    Duration,
    /// A size with its unit; the option counts KiB.
    Kibibytes,
    /// A size with its unit; the option counts MiB.
    Mebibytes,
    /// A number of MiB; the option takes a size with its unit.
    NumberOfMebibytes,
    /// A rate with its unit; the option counts MiB per second.
    Rate,
    /// A number of megabits per second; the option counts MiB per second.
    Megabits,
}

macro_rules! aliases {
    ($($name:literal $unit:ident => $option:ident, $example:literal;)+) => {
        /// The table of aliases.
        pub(crate) const ALIASES: &[Alias] = &[ $( Alias {
            name: $name,
            option: stringify!($option),
            unit: Unit::$unit,
            example: $example,
        }, )+ ];
    };
}

aliases! {
    "seed_provider" Same => seeds, "seed_provider: [{class_name: SimpleSeedProvider, parameters: [{seeds: \"127.0.0.1\"}]}]";
    "compact_tables_enabled" Same => enable_create_table_with_compact_storage, "compact_tables_enabled: true";
    "read_request_timeout" Duration => read_request_timeout_in_ms, "read_request_timeout: 5s";
    "range_request_timeout" Duration => range_request_timeout_in_ms, "range_request_timeout: 10s";
    "write_request_timeout" Duration => write_request_timeout_in_ms, "write_request_timeout: 2000ms";
    "counter_write_request_timeout" Duration => counter_write_request_timeout_in_ms, "counter_write_request_timeout: 5s";
    "cas_contention_timeout" Duration => cas_contention_timeout_in_ms, "cas_contention_timeout: 1000ms";
    "truncate_request_timeout" Duration => truncate_request_timeout_in_ms, "truncate_request_timeout: 1m";
    "request_timeout" Duration => request_timeout_in_ms, "request_timeout: 10s";
    "group0_raft_op_timeout" Duration => group0_raft_op_timeout_in_ms, "group0_raft_op_timeout: 1m";
    "clock_jump_grace_period" Duration => clock_jump_grace_period_in_ms, "clock_jump_grace_period: 10m";
    "clock_jump_patience" Duration => clock_jump_grace_period_in_ms, "clock_jump_patience: 10m";
    "max_hint_window" Duration => max_hint_window_in_ms, "max_hint_window: 3h";
    "hinted_handoff_throttle" Kibibytes => hinted_handoff_throttle_in_kb, "hinted_handoff_throttle: 10MiB";
    "commitlog_sync_period" Duration => commitlog_sync_period_in_ms, "commitlog_sync_period: 10s";
    "compaction_large_partition_warning_threshold" Mebibytes => compaction_large_partition_warning_threshold_mb, "compaction_large_partition_warning_threshold: 100MiB";
    "commitlog_segment_size" Mebibytes => commitlog_segment_size_in_mb, "commitlog_segment_size: 32MiB";
    "batch_size_warn_threshold" Kibibytes => batch_size_warn_threshold_in_kb, "batch_size_warn_threshold: 128KiB";
    "batch_size_fail_threshold" Kibibytes => batch_size_fail_threshold_in_kb, "batch_size_fail_threshold: 1MiB";
    "native_transport_max_frame_size_in_mb" NumberOfMebibytes => native_transport_max_frame_size, "native_transport_max_frame_size_in_mb: 16";
    "stream_throughput_outbound" Rate => stream_io_throughput_mb_per_sec, "stream_throughput_outbound: 24MiB/s";
    "stream_throughput_outbound_megabits_per_sec" Megabits => stream_io_throughput_mb_per_sec, "stream_throughput_outbound_megabits_per_sec: 200";
}

/// The row of another name.
pub(crate) fn find(name: &str) -> Option<&'static Alias> {
    ALIASES.iter().find(|alias| alias.name == name)
}

impl Alias {
    /// The value as the option takes it; `None` if it needs no rewriting.
    pub(crate) fn rewritten(&self, value: &Node) -> Result<Option<String>, String> {
        let text = || {
            value
                .canonical_text()
                .ok_or_else(|| format!("expected a single value, not {}", value.describe()))
        };
        match self.unit {
            Unit::Same => Ok(None),
            Unit::Duration => milliseconds(&text()?).map(Some),
            Unit::Kibibytes => multiples(&text()?, "KiB", 1 << 10).map(Some),
            Unit::Mebibytes => multiples(&text()?, "MiB", 1 << 20).map(Some),
            Unit::NumberOfMebibytes => Ok(Some(format!("{}MB", text()?))),
            Unit::Rate => {
                let text = text()?;
                let size = text.trim().strip_suffix("/s");
                let Bytes(bytes) =
                    Bytes::from_text(size.ok_or("expected a rate such as 24MiB/s")?)?;
                Ok(Some(whole_mebibytes(bytes)))
            }
            Unit::Megabits => Ok(Some(whole_mebibytes(
                u64::from(u32::from_text(&text()?)?) * 125_000,
            ))),
        }
    }
}

/// Rounds up, because a rate of 0 means unthrottled.
fn whole_mebibytes(bytes: u64) -> String {
    bytes.div_ceil(1 << 20).to_string()
}

/// Nanoseconds of the units that Cassandra knows.
const DURATIONS: [(&str, u64); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60 * 1_000_000_000),
    ("h", 3_600 * 1_000_000_000),
    ("d", 86_400 * 1_000_000_000),
];

pub(crate) fn milliseconds(text: &str) -> Result<String, String> {
    let text = text.trim();
    let digits = text
        .find(|c: char| !c.is_ascii_digit())
        .ok_or_else(|| format!("missing unit; write {text}ms"))?;
    let (number, unit) = text.split_at(digits);
    let needed = || "expected a duration such as 500ms, 10s or 2m".to_owned();
    let number: u64 = number.parse().map_err(|_| needed())?;
    let (_, length) = DURATIONS
        .into_iter()
        .find(|(name, _)| *name == unit.trim())
        .ok_or_else(needed)?;
    let nanoseconds = number.checked_mul(length).ok_or_else(needed)?;
    if nanoseconds.is_multiple_of(1_000_000) {
        Ok((nanoseconds / 1_000_000).to_string())
    } else {
        Err("must be a whole number of milliseconds".to_owned())
    }
}

fn multiples(text: &str, unit: &str, bytes: u64) -> Result<String, String> {
    let text = text.trim();
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(format!("missing unit; write {text}{unit}"));
    }
    let Bytes(size) = Bytes::from_text(text)?;
    if size.is_multiple_of(bytes) {
        Ok((size / bytes).to_string())
    } else {
        Err(format!("must be a whole number of {unit}"))
    }
}
