//! The moves and recovery of tablets, and this node's relation to its peers.

use std::fmt;
use std::net::IpAddr;

use cql_types::{HostId, ShardId, Token, Uuid};
use futures_util::future::BoxFuture;
use node_api_types::{DataAtRisk, DryRun, LostTablet, SelfHealing, Stakes};

use super::error::AdminError;

/// The area that [`AdminApi::membership`](crate::AdminApi::membership) returns.
pub trait MembershipApi {
    /// Gives a tablet to another shard or node, and waits until that serves it.
    ///
    /// With `force` it may go to another data center, or to the rack of another replica.
    /// A committed move completes if the future is dropped.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: the tablet is not where it is said to be, or cannot go where it should.
    /// [`AdminError::Timeout`]: it is committed and in progress.
    fn move_tablet(
        &self,
        wanted: TabletMove,
        force: bool,
    ) -> BoxFuture<'static, Result<(), AdminError>>;

    /// What a change would do, by this node's view of the cluster. Nothing changes.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: it is invalid, or no flag would make it acceptable.
    fn dry_run(&self, change: &DryRun) -> Result<Stakes, AdminError>;

    /// The strongly consistent tablets that have lost their Raft majority; with `force`, each continues from one replica.
    ///
    /// # Errors
    /// [`AdminError::Failed`] if a replica does not respond, or without a quorum of group 0.
    fn recover_tablets(
        &self,
        force: bool,
    ) -> BoxFuture<'static, Result<Vec<LostTablet>, AdminError>>;

    /// What is lost with the nodes that have these host ids or addresses, or else with those that are down.
    ///
    /// # Errors
    /// [`AdminError::Rejected`] for an unknown node.
    fn data_at_risk(&self, dead: &[String]) -> Result<DataAtRisk, AdminError>;

    /// The ID of the cluster. A node whose group was deleted for a recovery has none.
    fn cluster_id(&self) -> Option<Uuid>;

    /// Self-healing as this node sees it.
    fn self_healing(&self) -> SelfHealing;

    /// Announces the maintenance of a node for so many seconds, or ends it. `node` is a host id or
    /// an address; without one it is this node.
    ///
    /// # Errors
    /// [`AdminError::Rejected`] for an unknown node, a time out of range, or before all nodes are
    /// upgraded. [`AdminError::Failed`] without a quorum of group 0.
    fn set_maintenance(
        &self,
        node: Option<String>,
        seconds: Option<u32>,
    ) -> BoxFuture<'static, Result<(), AdminError>>;

    /// The wall clock is right, though it has jumped; done when that lasts over a restart.
    fn confirm_clock(&self) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Closes all connections with the node at that address. They are opened again when they are needed.
    fn disconnect(&self, address: IpAddr);
}

/// A tablet that is to go to another shard or node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TabletMove {
    /// The keyspace of its table.
    pub keyspace: String,
    /// The name of the tablet's table.
    pub table: String,
    /// A token that it owns.
    pub token: Token,
    /// Node and shard that have it.
    pub from: (HostId, ShardId),
    /// Node and shard that get it.
    pub to: (HostId, ShardId),
}

/// The description in `system.group0_history`.
impl fmt::Display for TabletMove {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            keyspace,
            table,
            token: Token(token),
            from: (from_host, from),
            to: (to_host, to),
        } = self;
        write!(
            f,
            "move the tablet of {keyspace}.{table} with token {token} \
             from shard {from} of node {from_host} to shard {to} of node {to_host}"
        )
    }
}
