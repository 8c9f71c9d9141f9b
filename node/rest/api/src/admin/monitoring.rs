//! The state of this node: its mode, status, metrics and reports.

use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;
use node_api_types::reports::{MonitorRequest, Selection};

use super::error::AdminError;
use crate::status::{Mode, NodeStatus, Series};

/// The area that [`AdminApi::monitoring`](crate::AdminApi::monitoring) returns.
pub trait MonitoringApi {
    /// The node's current mode.
    fn mode(&self) -> Mode;

    /// Time since the process started.
    fn uptime(&self) -> Duration;

    /// Whether the node listens for drivers.
    fn native_transport(&self) -> bool;

    /// Bytes of the engine's files.
    fn disk_bytes(&self) -> u64;

    /// Who this node is.
    ///
    /// # Errors
    /// [`AdminError::Starting`] until there is a cluster.
    fn identity(&self) -> Result<Identity, AdminError>;

    /// Asks every subsystem how it is doing.
    fn status(&self) -> BoxFuture<'static, NodeStatus>;

    /// The metrics by kind of request and by table, which a status leaves out.
    fn series(&self) -> BoxFuture<'static, Vec<Series>>;

    /// Monitoring data, as JSON.
    fn monitor(
        &self,
        request: MonitorRequest,
        selection: Selection,
    ) -> BoxFuture<'static, Result<String, AdminError>>;
}

/// Name and place of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The node's host ID, a UUID.
    pub host_id: String,
    /// The cluster's name.
    pub cluster_name: String,
    /// The version that drivers are told to be compatible with, as in `system.local`.
    pub release_version: String,
    /// The version of this program.
    pub program_version: String,
    /// The version of the schema, a UUID.
    pub schema_version: String,
    /// The partitioner's class name, as drivers know it.
    pub partitioner: String,
    /// The snitch's class name.
    pub snitch: String,
    /// The address that other nodes know.
    pub address: IpAddr,
    /// Where drivers connect.
    pub native: (IpAddr, u16),
    /// The URL at which Prometheus reads metrics; `None` if they are switched off.
    pub metrics: Option<String>,
}
