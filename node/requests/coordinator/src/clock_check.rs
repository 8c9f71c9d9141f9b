//! A node whose clock the others have outvoted coordinates nothing: its writes would have wrong times, and its reads would
//! miss rows that live or find some that have expired.

use std::time::Duration;

use cql_types::TableId;
use node_env::NodeClock;
use system_tables::{HomeKind, catalog};
use thiserror::Error;

/// Why a request is rejected; nothing was done, and another node can do it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "the clock of this node is far from those of the other nodes, so it coordinates no requests and nothing was \
     executed; retry on another node, and synchronize the clocks"
)]
pub struct ClockOutvoted;

/// Whether the node's clock allows it to coordinate a request to these tables. Its local system tables stay open for drivers and operators.
///
/// # Errors
/// It does not.
#[inline]
pub(crate) fn check_clock(
    clock: &NodeClock,
    tables: impl IntoIterator<Item = TableId>,
) -> Result<(), ClockOutvoted> {
    let is_local =
        |id| catalog::find(id).is_some_and(|table| table.home() != HomeKind::Distributed);
    if clock.is_outvoted() && !tables.into_iter().all(is_local) {
        return Err(ClockOutvoted);
    }
    Ok(())
}

/// Waits until the clock may decide that hints and logged batches are too old.
pub(crate) async fn await_checked_clock(clock: &NodeClock) {
    while !clock.is_checked() {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
