//! What a node asks of all nodes to take, list or clear the snapshots of its cluster. Field names are wire format.
//!
//! No response has a manifest: those of hundreds of nodes would all be in the memory of the node that asks.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::catalog::Names;
use crate::step::Take;

/// One node's part in a command for the snapshots of all nodes.
#[derive(Clone, Serialize, Deserialize)]
pub enum SnapshotStep {
    /// Catches up with the schema, and returns whether a snapshot has this tag.
    Prepare(String),
    /// Takes a snapshot, whose tag must be new.
    Take(Take),
    /// Returns a [`TableUsage`](crate::TableUsage) for each table of each snapshot.
    List,
    /// Removes these tables from one snapshot or all, and returns the tags of those that have changed.
    Clear(Option<String>, Names),
}

impl SnapshotStep {
    /// How long a node may take. A snapshot may copy all data, and a removal waits for one that is being taken.
    pub(crate) const fn timeout(&self) -> Duration {
        Duration::from_secs(match self {
            Self::Prepare(_) | Self::List => 30,
            Self::Clear(..) => 300,
            Self::Take(_) => 3_000,
        })
    }
}
