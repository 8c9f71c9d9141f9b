//! The documents of a backup. Field names are file format.

use std::collections::BTreeMap;

use node_snapshot::{Catalog, FormatError, Id, decode_document};
use serde::{Deserialize, Serialize};

use crate::backup_id::BackupId;

/// A table and a token. The ranges of a node ascend by it.
pub type Position = (Id, i64);

/// The root manifest. A backup is complete once it has one.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Root {
    /// The name of the backup.
    pub id: BackupId,
    /// The name of the cluster.
    pub cluster: String,
    /// No snapshot began earlier, in microseconds on the clocks of the nodes. The archived writes from here on complete the backup.
    pub began_at: i64,
    /// No snapshot ended later. The backup is a base only for later times.
    pub ended_at: i64,
    /// When its job began, in microseconds on the clock of group 0. It has the rows of the restores that had ended by then.
    pub group0_time: i64,
    /// The timeline under which writes were archived before its snapshots began, if they were.
    pub timeline: Option<Id>,
    /// The names of its keyspaces.
    pub keyspaces: Vec<String>,
    /// How many tables it has.
    pub tables: usize,
    /// The nodes that have saved their replicas, by host ID.
    pub nodes: Vec<SavedNode>,
    /// The nodes that have saved nothing.
    pub left_out: Vec<LeftOut>,
    /// The tables of which some tokens have no saved replica, ascending by ID. Release 0.5 ignores this, so such a backup also
    /// has a warning, and a node that is left out or partial.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<Missing>,
    /// Whether a saved node has failed to archive its hints and batchlog entries again.
    #[serde(default)]
    pub lacks_undelivered: bool,
    /// Whether its transactions did not drain, so that it may lack one that is older than the backup.
    #[serde(default)]
    pub lacks_cut: bool,
    /// What it lacks, for the operator.
    pub warnings: Vec<String>,
}

impl Root {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode_document(bytes)
    }

    /// The bytes of its data, with those that it shares with earlier backups.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let sizes = self.nodes.iter().map(|node| node.uploaded.bytes);
        sizes.fold(0, u64::saturating_add)
    }

    /// Whether it has all replicas.
    #[must_use]
    pub fn has_all_replicas(&self) -> bool {
        self.left_out.is_empty() && self.nodes.iter().all(|node| !node.is_partial)
    }

    /// Whether it has a replica of each token of a table. It lacks nothing of a table that did not exist.
    #[must_use]
    pub fn has_whole(&self, table_id: Id) -> bool {
        self.missing_of(table_id).is_none()
    }

    /// The tokens of a table that it lacks, if there are any.
    #[must_use]
    pub fn missing_of(&self, table_id: Id) -> Option<&Missing> {
        let found = (self.missing).binary_search_by_key(&table_id, |one| one.table);
        self.missing.get(found.ok()?)
    }

    /// Whether a restore to a time finds all earlier writes in it, or in the archive since its beginning.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.has_all_replicas() && !self.lacks_undelivered
    }

    /// The node with this host ID, unless it was left out.
    #[must_use]
    pub fn node(&self, host: Id) -> Option<&SavedNode> {
        self.nodes.iter().find(|node| node.host == host)
    }
}

/// What the root manifest has of a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SavedNode {
    /// The node's host ID.
    pub host: Id,
    /// The node's address, for messages.
    pub address: String,
    /// When its snapshot began, in microseconds.
    pub began_at: i64,
    /// When its snapshot had ended.
    pub ended_at: i64,
    /// Whether it could not read some of its replicas.
    pub is_partial: bool,
    /// The node's manifest, and the size of its data.
    pub uploaded: Uploaded,
}

/// What a node has stored.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Uploaded {
    /// The random number in the name of its manifest.
    pub manifest: u64,
    /// The length of its manifest.
    pub manifest_bytes: usize,
    /// The bytes of its data.
    pub bytes: u64,
    /// The bytes that no earlier backup had.
    pub new_bytes: u64,
}

/// A node whose replicas a backup lacks.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LeftOut {
    /// The node's host ID.
    pub host: Id,
    /// The node's address, for messages.
    pub address: String,
    /// The reason.
    pub why: String,
}

/// The tokens of a table of which a backup has no replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missing {
    /// The ID of the table.
    pub table: Id,
    /// `KEYSPACE.TABLE`, for messages.
    pub name: String,
    /// The first and last token of each gap, ascending.
    pub tokens: Vec<(i64, i64)>,
}

/// The schema, roles and permissions of a backup. It is apart from the root, which every list and prune reads.
#[derive(Clone, Serialize, Deserialize)]
pub struct SavedSchema {
    /// The statements for roles, service levels, and permissions outside of user keyspaces. They have password hashes.
    pub roles: Vec<String>,
    /// The keyspaces and tables, without ranges.
    pub catalog: Catalog,
    /// The fewest replicas that a tablet of each table had, saved or not. A backup of release 0.5 lacks this.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub replicas: BTreeMap<Id, usize>,
}

/// The manifest of one node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct NodeManifest {
    /// The parts of the node's data, ascending.
    pub parts: Vec<PartRef>,
}

impl NodeManifest {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode_document(bytes)
    }

    /// The parts that may have ranges of a table.
    pub fn parts_of(&self, table: Id) -> impl Iterator<Item = &PartRef> {
        let parts = self.parts.iter();
        parts.filter(move |part| part.overlaps((table, i64::MIN), (table, i64::MAX)))
    }
}

/// Names a part of a node's manifest, and says which ranges it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartRef {
    /// The backup that it belongs to.
    pub backup: BackupId,
    /// Where its first range begins.
    pub first: Position,
    /// Where its last range ends.
    pub last: Position,
    /// A random number, so that a late write cannot replace another part.
    pub unique: u64,
    /// The length of the part's manifest.
    pub bytes: usize,
}

impl PartRef {
    /// Whether it may have a range between these positions.
    #[must_use]
    pub fn overlaps(&self, first: Position, last: Position) -> bool {
        self.first <= last && first <= self.last
    }
}

/// Consecutive ranges of one node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Part {
    /// The ranges that are saved, ascending.
    pub ranges: Vec<Range>,
    /// The ranges that the node could not read.
    pub unread: Vec<Unread>,
}

impl Part {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode_document(bytes)
    }

    /// The extents of all its ranges.
    pub fn extents(&self) -> impl Iterator<Item = &Extent> {
        self.ranges.iter().flat_map(Range::extents)
    }
}

/// A tablet replica, or the part of it that lies in one space.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Range {
    /// The ID of its table.
    pub table: Id,
    /// The first token of the range.
    pub first: i64,
    /// The last token of the range.
    pub last: i64,
    /// The space of the range on its node.
    pub space: u32,
    /// The format of its pieces; `None` if it has chunks of rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<String>,
    /// The dictionaries with which the rows in its pieces are compressed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dictionaries: Vec<Blob>,
    /// The pieces of the range from the oldest on, or its chunks in their order.
    pub blobs: Vec<Blob>,
}

impl Range {
    /// The extents of its dictionaries and its data.
    pub fn extents(&self) -> impl Iterator<Item = &Extent> {
        let blobs = self.dictionaries.iter().chain(&self.blobs);
        blobs.flat_map(|blob| &blob.extents)
    }

    /// The bytes of those extents.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.extents().map(|extent| u64::from(extent.bytes)).sum()
    }
}

/// A range that a node could not read.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Unread {
    /// The ID of its table.
    pub table: Id,
    /// The first token of the range.
    pub first: i64,
    /// The last token of the range.
    pub last: i64,
    /// The reason.
    pub why: String,
}

/// What backups share: a piece, a chunk of rows or a dictionary.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Blob {
    /// The ID of the piece, or else a checksum.
    pub id: Id,
    /// One for each chunk of a piece, and otherwise one.
    pub extents: Vec<Extent>,
}

/// Some bytes of a data object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Extent {
    /// The ID of the object.
    pub object: Id,
    /// Where the bytes begin.
    pub offset: u32,
    /// How many they are.
    pub bytes: u32,
    /// Their checksum.
    pub checksum: Id,
}

impl Extent {
    /// The least length of its object.
    #[must_use]
    pub fn end(&self) -> u64 {
        u64::from(self.offset) + u64::from(self.bytes)
    }
}
