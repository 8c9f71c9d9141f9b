//! The Raft log of group 0, its recovery, and the finalization of an upgrade.

use std::time::Duration;

use cql_types::HostId;
use futures_util::future::BoxFuture;
use node_api_types::{RecoveryStatus, UpgradeStatus};

use super::error::AdminError;

/// The area that [`AdminApi::group0`](crate::AdminApi::group0) returns.
pub trait Group0Api {
    /// The node that leads the Raft log; nil while there is none.
    fn leader(&self) -> HostId;

    /// Runs an operation on the Raft log, and waits up to `timeout` for it.
    ///
    /// # Errors
    /// It was not done in time, or the node stops.
    fn raft_admin(
        &self,
        task: RaftAdminOp,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Checks, after a read barrier, that every table with CDC has its log.
    ///
    /// # Errors
    /// There is no quorum within the timeout of group 0, or a log is missing.
    fn check_cdc_streams(&self) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Asks all members where they stand in group 0.
    fn recovery_status(&self) -> BoxFuture<'static, Result<RecoveryStatus, AdminError>>;

    /// Forms a new group 0 without the members that have these host ids or addresses.
    fn recover(&self, dead: Vec<String>) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Asks all nodes how far they are with the upgrade from the previous release.
    fn upgrade_status(&self) -> BoxFuture<'static, Result<UpgradeStatus, AdminError>>;

    /// Finalizes that upgrade, and waits until every node has raised its data format.
    ///
    /// # Errors
    /// [`AdminError::Rejected`] if a node has not confirmed it, and nothing has changed. After any other error the upgrade may be
    /// finalized; asking again is right.
    fn finalize_upgrade(&self) -> BoxFuture<'static, Result<UpgradeStatus, AdminError>>;
}

/// An operator's request to the Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftAdminOp {
    /// Waits until this node has applied all committed entries.
    ReadBarrier,
    /// Transfers leadership, if this node is the leader.
    StepDown,
    /// Compacts the log up to the applied index.
    Snapshot,
}
