//! What an operator asks of repair.

use cql_types::{Token, Uuid};

/// Which tablets are repaired.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RepairTablets {
    /// Those that this node is a replica of.
    #[default]
    Local,
    /// Its share of those.
    Primary,
    /// Those of the whole cluster.
    All,
    /// Those that own these tokens.
    Owning(Vec<Token>),
}

/// A repair. An empty list restricts nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RepairRequest {
    /// Its keyspace.
    pub keyspace: String,
    /// Tables or views; a table brings its views and global indexes.
    pub tables: Vec<String>,
    /// Which of their tablets.
    pub tablets: RepairTablets,
    /// Ranges of the ring, each from behind its first token up to its second. They may wrap around.
    pub ranges: Vec<(Token, Token)>,
    /// The addresses or host ids of the nodes that take part.
    pub hosts: Vec<String>,
    /// The data centers that take part.
    pub data_centers: Vec<String>,
    /// Nodes that do not.
    pub ignored_hosts: Vec<String>,
    /// Whether only the changes since the last repair are compared, where that proves as much.
    pub is_incremental: bool,
}

/// A repair that is queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RepairId {
    /// Its sequence number on this node, which is the entity of its task.
    pub number: u32,
    /// Its task.
    pub task: Uuid,
}
