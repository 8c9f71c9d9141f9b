//! The restorable times as a text, which is the same in `messina backup list` and in the refusal of a restore. Pure.

use std::fmt::Display;

use crate::span::Coverage;

/// A time in microseconds, rounded down to milliseconds.
#[must_use]
pub fn span_time(micros: i64) -> String {
    jiff::Timestamp::from_millisecond(micros.div_euclid(1_000)).map_or_else(
        |_| "an unknown time".to_owned(),
        |time| format!("{time:.3}"),
    )
}

/// Both ends of the text lie within the times from `from` to before `until`.
#[must_use]
pub fn span_period(from: i64, until: i64) -> String {
    format!(
        "{} to {}",
        span_time(from.saturating_add(999)),
        span_time(until.saturating_sub(1))
    )
}

/// The line for an entry of [`crate::Span::merged`]. `backups` has the IDs of its bases, in their order.
#[must_use]
pub fn span_line(entry: (i64, i64, Coverage), backups: &[impl Display]) -> String {
    let (from, until, coverage) = entry;
    let partial = coverage.partial_base.and_then(|base| backups.get(base));
    let writes = match (partial, coverage.is_complete) {
        (None, true) => "all writes".to_owned(),
        (None, false) => "at least the writes at QUORUM".to_owned(),
        (Some(id), true) => format!("without what backup {id} lacks"),
        (Some(id), false) => {
            format!("without what backup {id} lacks, and later writes below QUORUM may be missing")
        }
    };
    format!("  {}  {writes}", span_period(from, until))
}
