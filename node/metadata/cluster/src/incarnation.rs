//! Tells a table from a dropped one that had the same id.
//!
//! `CREATE TABLE ... WITH ID` counts as a truncation, so hints, batches and snapshots bring nothing of the former table.
//! But a request that is in flight may continue after a TRUNCATE, and must not continue in another table. So `truncated_by` of
//! such a table also carries the time of its creation, through all later truncations:
//!
//! ```text
//! time of the truncation   clock sequence: upper 14 bits of the creation time   node: 00, and the lower 40 bits
//! ```
//!
//! Other tables have the id of a state there, whose node never begins with 00.

use cql_types::{TableId, Uuid, WriteTime, timeuuid_from, timeuuid_micros};

use crate::state::ClusterState;

/// The `truncated_by` of a table that was created with a given id; both times are those of states.
#[must_use]
pub fn truncation_id(truncated: WriteTime, created: WriteTime) -> Uuid {
    let [_, high, low, a, b, c, d, e] = created.0.to_be_bytes();
    let sequence = u16::from_be_bytes([high, low]);
    timeuuid_from(truncated.0, [0, a, b, c, d, e], sequence)
}

fn creation_in(truncated_by: Uuid) -> Option<WriteTime> {
    let [.., high, low, 0, a, b, c, d, e] = *truncated_by.as_bytes() else {
        return None;
    };
    let micros = i64::from_be_bytes([0, high & 0x3f, low, a, b, c, d, e]);
    Some(WriteTime(micros))
}

impl ClusterState {
    /// When a table was created, if that was `WITH ID`: whatever knew its id before means another table.
    #[must_use]
    pub fn created_with_id(&self, table: TableId) -> Option<WriteTime> {
        self.truncated_by(table).and_then(creation_in)
    }

    /// The time of the [newest change](Self::newest_change); 0 before the first.
    #[must_use]
    pub fn newest_change_time(&self) -> WriteTime {
        WriteTime(timeuuid_micros(&self.newest_change()).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_times_come_back() {
        for created in [1, 1_750_000_000_123_456, (1 << 54) - 1] {
            let id = truncation_id(WriteTime(1_760_000_000_000_007), WriteTime(created));
            assert_eq!(timeuuid_micros(&id), Some(1_760_000_000_000_007));
            assert_eq!(creation_in(id), Some(WriteTime(created)));
        }
        assert_eq!(creation_in(timeuuid_from(5, [1, 0, 0, 0, 0, 0], 9)), None);
    }
}
