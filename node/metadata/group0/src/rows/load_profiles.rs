//! The rows of `system.messina_load_profiles`.

use cql_types::WriteTime;
use node_cluster::ProfileChange;
use system_tables::{Change, Group0};

use crate::command::COMMAND_MAX;

/// The most bytes that a profile and each of its ranges take in a frame, as entry and as rows.
const PROFILE_BYTES: usize = 512;
const RANGE_BYTES: usize = 96;

/// The rows of as many changes as fit into a command. The leader finds the others again.
pub(crate) fn profile_rows(
    changes: &[ProfileChange],
    frame_max: usize,
    at: WriteTime,
) -> Change<Group0> {
    let (mut rows, mut bytes_left) = (Change::new(), (frame_max / 2).min(COMMAND_MAX));
    for (key, profile) in changes {
        let bytes = PROFILE_BYTES + profile.ranges.len() * RANGE_BYTES;
        if let Some(left) = bytes_left.checked_sub(bytes) {
            bytes_left = left;
            rows.add(profile.rows(*key, at));
        }
    }
    rows
}
