//! Why a recovery does not go on.

use thiserror::Error;

/// Why a recovery does not go on. Nodes are named by their addresses.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RecoveryError {
    /// The group works.
    #[error("group 0 has a quorum and needs no recovery; remove or replace dead nodes as usual")]
    HasQuorum,
    /// These were not confirmed as dead.
    #[error("no response from {0}; start these nodes, or confirm that they are gone for good")]
    Unconfirmed(String),
    /// These were, but are not.
    #[error(
        "still up: {0}; a survivor must run this release and be reachable, and any other node must be stopped"
    )]
    Alive(String),
    /// The operator has named no member.
    #[error("there is no node {0} in this cluster; `nodetool status` lists the nodes")]
    UnknownNode(String),
    /// The founder is not the newest survivor.
    #[error(
        "node {0} has applied more of group 0 than the founder; make it the recovery leader, or stop it for good and restart the founder"
    )]
    Newer(String),
    /// It was not there when a new group was founded from older tables.
    #[error(
        "node {0} has applied changes that the recovered group lacks; stop it and remove it, or stop that group and recover from this node"
    )]
    Diverged(String),
    /// It names another founder, or has founded a group.
    #[error("node {0} has another recovery_leader; set the same one on all nodes and restart them")]
    OtherLeader(String),
    /// These have yet to do their part of a manual procedure.
    #[error("waiting for {0} to {1}")]
    Waiting(String, &'static str),
    /// Every survivor was interrupted while it installed a snapshot.
    #[error(
        "no survivor has complete group 0 tables; bring another node back, or restore a backup"
    )]
    NoTables,
    /// A step was decided for an earlier state.
    #[error("group 0 has changed meanwhile, perhaps by another recovery; try again")]
    Stale,
    /// The node cannot take a step now.
    #[error("the node is joining, installing a snapshot or stopping; try again")]
    Busy,
    /// The step needs recovery mode.
    #[error("this is only allowed in recovery mode; see docs/operations/recovery.md")]
    NotInRecovery,
    /// An operator would end the upgrade on one node.
    #[error(
        "this node is upgrading onto group 0, so group0_upgrade_state can only be set to 'recovery'; see docs/operations/recovery.md"
    )]
    Upgrading,
    /// A client has written something else.
    #[error(
        "system.scylla_local takes only one of these at a time: setting group0_upgrade_state to at most 64 bytes, deleting it, or deleting raft_group0_id"
    )]
    InvalidWrite,
    /// The local tables are damaged, or another node has failed.
    #[error("{0}")]
    Failed(String),
}

pub(crate) fn failed(error: impl ToString) -> RecoveryError {
    RecoveryError::Failed(error.to_string())
}
