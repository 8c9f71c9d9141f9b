//! The nodes and keyspaces of the cluster, and where their data is placed.

use std::net::IpAddr;

use cql_types::{HostId, Token};

use super::error::AdminError;

/// The area that [`AdminApi::ring`](crate::AdminApi::ring) returns.
pub trait RingApi {
    /// All nodes that have not left, itself first.
    ///
    /// # Errors
    /// [`AdminError::Starting`] until there is a cluster.
    fn endpoints(&self) -> Result<Vec<Endpoint>, AdminError>;

    /// Keyspaces by name, the node's own included.
    ///
    /// # Errors
    /// [`AdminError::Starting`] until there is a cluster.
    fn keyspaces(&self) -> Result<Vec<Keyspace>, AdminError>;

    /// The tablets of a table, ascending.
    ///
    /// # Errors
    /// An unknown table, or one that each node has for itself.
    fn tablets(&self, keyspace: &str, table: &str) -> Result<Vec<Tablet>, AdminError>;

    /// The ranges of the ring with their replicas in a vnode keyspace, ascending; the first one wraps around.
    ///
    /// # Errors
    /// An unknown keyspace, or one without vnodes.
    fn vnodes(&self, keyspace: &str) -> Result<Vec<Tablet>, AdminError>;

    /// The token of a partition key, given as text with colons between its columns.
    ///
    /// # Errors
    /// An unknown table, or a text that is no key of it.
    fn token(&self, keyspace: &str, table: &str, key: &str) -> Result<Token, AdminError>;
}

/// A node of the cluster, as this one sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The address that nodes know.
    pub address: IpAddr,
    /// The node's host ID, a UUID.
    pub host_id: String,
    /// The node's `node_name`.
    pub name: Option<String>,
    /// The data center that the node is in.
    pub data_center: String,
    /// The rack that the node is in.
    pub rack: String,
    /// Whether the node responds.
    pub liveness: Liveness,
    /// Whether the node is joining or leaving.
    pub membership: Membership,
    /// The node's tokens on the ring, ascending.
    pub tokens: Vec<Token>,
    /// The address that drivers know.
    pub rpc_address: IpAddr,
    /// Bytes of its engine's files; `None` while it is not heard.
    pub disk_bytes: Option<u64>,
    /// The version of its schema, a UUID; `None` while it is not heard.
    pub schema_version: Option<String>,
}

/// A tablet; it owns the tokens behind those of the one before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tablet {
    /// The last token that it owns.
    pub last_token: Token,
    /// The nodes that keep it.
    pub hosts: Vec<HostId>,
}

/// Whether a node is joining the cluster or leaving it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    /// It has yet to take part, or to get the replicas of the node that it replaces.
    Joining,
    /// Neither.
    Normal,
    /// It is being decommissioned.
    Leaving,
    /// It is dead, and can never come back.
    Excluded,
}

/// Whether a node responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// It does.
    Up,
    /// It does not.
    Down,
}

/// A keyspace and its tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keyspace {
    /// Without quotes.
    pub name: String,
    /// The user, the system, or nobody for virtual ones.
    pub owner: KeyspaceOwner,
    /// Where its data is.
    pub placement: Placement,
    /// The names of its tables.
    pub tables: Vec<String>,
}

/// The owner of a keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyspaceOwner {
    /// The database's.
    System,
    /// A user's.
    User,
}

/// Where the data of a keyspace is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// Each node has its own.
    Local,
    /// All nodes have the same.
    Everywhere,
    /// In tablets, each on some nodes.
    Tablets,
    /// On the nodes that the ring names.
    Vnodes,
}
