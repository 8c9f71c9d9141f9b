//! What is known of the damage on one machine, from the first fault until it is healed or remedied.

use std::time::Duration;

use tokio::time::Instant;

/// Damage is healed or remedied within this time. Lost Paxos state takes longest.
pub(crate) const HEALING_TIMEOUT: Duration = Duration::from_secs(400);

#[derive(Debug, Clone)]
pub(crate) struct HostDamage {
    /// The time of the last fault.
    pub(crate) struck_at: Instant,
    /// Whether the node's copy of some write may be gone.
    pub(crate) may_lose_writes: bool,
    /// Whether all faults are in the engine's data files, which a running node verifies.
    pub(crate) is_in_data_files: bool,
    /// Why the node has stopped or refused to start since the last fault.
    pub(crate) exits: Vec<String>,
    /// What its health has said last.
    pub(crate) problems: Vec<String>,
    /// Whether the operator was told to replace it.
    pub(crate) needs_replacement: bool,
}
