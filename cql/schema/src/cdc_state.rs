//! What a table itself needs to know of change data capture.

use cql_types::{TableId, WriteTime};

use crate::column::ColumnNumber;

/// The hidden column with a change record. It is the only one that replicas store, so the numbers
/// of the others may change with the base table.
pub const RECORD: ColumnNumber = ColumnNumber(0);

/// The feed allows a minute for nodes that still write with a former TTL, and up to another one as
/// the grace of a position.
const FORMER_TTL_MARGIN_SECONDS: i64 = 120;

/// What a base table knows of its log. It outlives `'enabled': false`, until the log is dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CdcLog {
    /// The log table.
    pub table: TableId,
    /// When the log was created, which is the timestamp of its streams.
    pub created_at: WriteTime,
    /// The time of the base table's version since which every write is captured. Feed positions
    /// of another generation are refused, because writes may be missing in between.
    pub generation: WriteTime,
    /// If the TTL has been raised, the age up to which the rows from before are sure to be kept,
    /// and when it was last raised. That age is in seconds, and is not 0.
    pub former_ttl: Option<(u32, WriteTime)>,
}

impl CdcLog {
    /// Notes that the TTL is raised from `old`. What an even shorter TTL has expired lies before
    /// the earlier raise, so the time since then can stand in for that TTL.
    pub(crate) fn raise_ttl(&mut self, old: u32, now: WriteTime) {
        let kept = self.former_ttl.map_or(old, |(ttl, until)| {
            let since = now.0.saturating_sub(until.0) / 1_000_000 - FORMER_TTL_MARGIN_SECONDS;
            u32::try_from(since).unwrap_or(0).max(ttl).min(old)
        });
        self.former_ttl = Some((kept, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_raise_keeps_the_positions_since_the_first() {
        for (seconds_later, kept) in [(10, 5), (3_600, 3_480), (90_000, 86_400)] {
            let (first, second) = (WriteTime(0), WriteTime(seconds_later * 1_000_000));
            let mut log = CdcLog {
                table: TableId::default(),
                created_at: first,
                generation: first,
                former_ttl: None,
            };
            log.raise_ttl(5, first);
            log.raise_ttl(86_400, second);
            assert_eq!(log.former_ttl, Some((kept, second)));
        }
    }
}
