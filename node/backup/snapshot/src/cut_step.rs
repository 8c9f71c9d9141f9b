//! The steps that give the snapshots of all nodes a consistent cut through transactions. Field names are wire format.

use serde::{Deserialize, Serialize};

use crate::catalog::Names;
use crate::format::Id;

/// The snapshots that share a cut.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CutScope {
    /// Their tag.
    pub tag: String,
    /// Their tables.
    pub names: Names,
    /// Their nodes.
    pub hosts: Vec<Id>,
}

/// What a backup asks of one node, which then asks the others.
#[derive(Clone, Serialize, Deserialize)]
pub enum CutStep {
    /// Makes the cut that the next snapshots show, and returns whether that has succeeded or is not needed.
    Begin(CutScope),
    /// Returns a warning unless the snapshots that were taken have each transaction wholly or not at all.
    Verify(CutScope),
}

/// One node's part in a cut. All nodes end a round before any begins the next.
#[derive(Clone, Serialize, Deserialize)]
pub struct CutRound {
    pub(crate) tag: String,
    /// The ID of one attempt.
    pub(crate) id: Id,
    pub(crate) pause_millis: u16,
    pub(crate) round: Round,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Round {
    Pause,
    Drain,
    Seal,
    /// Ends the pause, and returns a [`NodeCut`].
    Resume,
    /// Returns the [`NodeCut`] that the snapshot with the tag shows, whichever attempt has made it.
    Report,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct NodeCut {
    pub(crate) uses_transactions: bool,
    /// The attempt, if the node has no part of a transaction that was committed after its round `Drain`.
    pub(crate) id: Option<Id>,
    /// By table, the first and last tokens of the replicas that have all parts of the earlier ones.
    pub(crate) drained: Vec<(Id, Vec<(i64, i64)>)>,
}
