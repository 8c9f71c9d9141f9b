//! The marker by which a cluster tells that a location is still its own.

use cql_types::Uuid;
use serde::{Deserialize, Serialize};

use crate::hex_id::HexId;

/// A value that group 0 and the location both hold, and that changes with each leader and job.
///
/// A copy of a cluster has all its IDs. But once one of the two has changed the marker, the other
/// finds one in the location that it has never made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    /// The command that set or took over the location.
    pub lineage: HexId,
    /// How often the marker has changed since.
    pub sequence: i64,
    /// The command that last changed it.
    pub id: HexId,
}

impl Marker {
    pub(super) fn first(command: Uuid) -> Self {
        Self {
            lineage: command.into(),
            sequence: 0,
            id: command.into(),
        }
    }

    pub(super) fn changed_by(self, command: Uuid) -> Self {
        Self {
            lineage: self.lineage,
            sequence: self.sequence.saturating_add(1),
            id: command.into(),
        }
    }

    /// Whether the marker of a location is this one or an earlier one. The late write of a former
    /// leader can bring back any earlier one.
    #[must_use]
    pub fn descends_from(&self, found: &Self) -> bool {
        found == self || (found.lineage == self.lineage && found.sequence < self.sequence)
    }
}
