//! What `messina backup` and `messina restore` ask of nodes. Field names are wire format.

use std::time::Duration;

use bytes::Bytes;
use node_cluster::backups::RestoreCheck;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::catalog::{Catalog, Names};
use crate::chunk::{Chunk, ChunkInfo};
use crate::columns::ColumnMap;
use crate::cut_step::{CutRound, CutStep};
use crate::error::StepError;
use crate::format::{FormatError, Id, decode_document, encode_document, put_part, take_part};
use crate::journal::RestoreRecord;
use crate::location_check::LocationCheck;
use crate::missing_rows::MissingRowsStep;
use crate::progress::{BackupReport, RangeProgress};
use crate::snapshot_step::SnapshotStep;

/// A document and chunks, each after its length. The document of a response is a `Result`.
pub struct Message<T> {
    /// The document.
    pub value: T,
    /// The rows.
    pub chunks: Vec<Chunk>,
}

impl<T> Message<T> {
    /// Its bytes.
    pub fn encode(value: &T, chunks: &[Chunk]) -> Bytes
    where
        T: Serialize,
    {
        let mut out = Vec::new();
        put_part(&encode_document(value), &mut out);
        out.reserve_exact(chunks.iter().map(|chunk| 4 + chunk.as_bytes().len()).sum());
        for chunk in chunks {
            put_part(chunk.as_bytes(), &mut out);
        }
        out.into()
    }

    /// Reads the document, and the headers of the chunks.
    ///
    /// # Errors
    /// It is newer or damaged.
    pub fn decode(mut bytes: Bytes) -> Result<Self, FormatError>
    where
        T: DeserializeOwned,
    {
        let (value, mut chunks) = (decode_document(&take_part(&mut bytes)?)?, Vec::new());
        while !bytes.is_empty() {
            chunks.push(Chunk::parse(take_part(&mut bytes)?)?);
        }
        Ok(Self { value, chunks })
    }
}

/// A step and who takes it.
#[derive(Clone, Serialize, Deserialize)]
pub struct Request {
    /// The response has a `Result` for each. None means the node that is asked, with the plain response.
    pub hosts: Vec<Id>,
    /// What they do.
    pub step: Step,
}

impl Request {
    /// Unlike [`Message::encode`], this is not compiled again in each crate that calls it.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        Message::encode(self, &[])
    }
}

/// A [`Request`] with limits. Either decodes as the other, so a release without them ignores them.
#[derive(Clone, Serialize, Deserialize)]
pub struct LimitedRequest {
    /// As in [`Request`].
    pub hosts: Vec<Id>,
    /// As in [`Request`].
    pub step: Step,
    /// What the step does not wait for.
    #[serde(default)]
    pub limits: Limits,
}

impl LimitedRequest {
    /// As [`Request::encode`].
    #[must_use]
    pub fn encode(&self, chunks: &[Chunk]) -> Bytes {
        Message::encode(self, chunks)
    }
}

/// What a step does not wait for.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Limits {
    /// How long a node waits for something that makes no progress. With it, no step waits for a node that is down.
    pub stall_seconds: Option<u32>,
    /// The replicas that an import may leave out.
    pub without: Vec<Id>,
    /// Those of them that lack disk space. If it is set, an import reports such replicas in its result instead of failing.
    #[serde(default)]
    pub full: Option<Vec<Id>>,
    /// Whether the command encrypts the rows that it stores, or stores none. Otherwise a node with a key exports no backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stores_no_plaintext: bool,
    /// As in [`Step::Execute`], for the steps before a restore's first change. The command of release 0.5 lacks it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_rebuilds: bool,
}

/// Why a node with a key hands out no backup. The command recognizes this text.
pub const NEEDS_ENCRYPTION: &str = "the node has an encryption key, so its backups must be encrypted; pass --key-file or --key-command, which need a command of release 0.5 or later";

/// The replicas that lack the disk space for an import, each with the reason; `None` if all have the rows.
pub type FullReplicas = Option<Vec<(Id, String)>>;

/// The text of a [`Step::Job`], and where its response goes.
pub type JobStep = (String, oneshot::Sender<Result<String, StepError>>);

/// The text and the limits of a [`Step::Restore`], and where its response goes.
pub type RestoreStep = (String, Limits, oneshot::Sender<Result<String, StepError>>);

/// Something that a node does at once. It has no `Debug`, because a statement may have a password hash.
#[derive(Clone, Serialize, Deserialize)]
pub enum Step {
    /// Returns a [`Description`].
    Describe(Names),
    /// Finishes the undecided Paxos proposals of these tables.
    Settle(Vec<Id>),
    /// Keeps transactions whole in the snapshots of several nodes.
    Cut(CutStep),
    /// Takes a node's part in that. Only nodes send it, and only with the cluster feature `transactions`.
    CutRound(CutRound),
    /// Returns the manifest of a new snapshot, or of the one with this tag.
    Take(Take),
    /// Returns the manifest with this tag, if there is one.
    Find(String),
    /// Returns a [`KeptTable`] for each of these tables in each automatic snapshot.
    FindAutomatic(Names),
    /// Returns the node's [`crate::Journal`], with the statements in the keyspaces of these names.
    ReadJournal(Names),
    /// Writes the phase of a restore into the node's journal.
    Record(RestoreRecord),
    /// Says that the command which restores these tables still runs, and how far it is with each target.
    Restoring(Names, Vec<(Id, RangeProgress)>),
    /// Says how far a backup command is, and returns whether its task was aborted. A node of
    /// release 0.4 responds with an error, which the command ignores.
    BackingUp(BackupReport),
    /// Tries statements of [`Step::Execute`] one after the other on a copy of the schema. Returns for each why it fails, or `None`.
    Plan {
        /// In CQL.
        statements: Vec<String>,
        /// Whether they begin without keyspaces, as in a new cluster.
        is_from_scratch: bool,
    },
    /// Begins or follows a node's part in a job of the schedule. Only nodes send it, and only once the cluster has a schedule.
    /// `node/backup/backup-jobs` defines the text and the response.
    Job(String),
    /// Tells a node the result of the leader's last restore check. A node of release 0.5 responds with an error, which the
    /// leader ignores.
    Checked(Box<RestoreCheck>),
    /// Returns the uploaded and all ranges of the node's part in a scheduled backup, if that is its latest task.
    UploadProgress,
    /// Returns whether another cluster or schedule has used the location.
    CheckLocation(LocationCheck),
    /// Has the node read a location for a restore. `node/backup/backup-format` defines the text and the response.
    Restore(String),
    /// Fails unless the node has applied all that group 0 had committed before.
    Barrier,
    /// Empties a table that a restore replaces, unless that was done.
    Truncate {
        /// The table.
        table: Id,
        /// The table's last truncation when the restore has found it.
        truncation: i64,
        /// The ID in its marker.
        restore: Id,
    },
    /// Removes the snapshot with this tag.
    Clear(String),
    /// Takes, lists or clears snapshots for an operator; it has a cluster feature of its own.
    Snapshots(SnapshotStep),
    /// Returns [`Exported`], and the chunk unless it is known.
    Export {
        /// The node that has the snapshot.
        host: Id,
        /// The snapshot.
        tag: String,
        /// A table in it.
        table: Id,
        /// The first token of one of its ranges.
        first: i64,
        /// `None` at the start.
        cursor: Option<Cursor>,
        /// The chunks that need not be sent; `None` means all.
        known: Option<Vec<Id>>,
    },
    /// Returns whether the node stores anything of this table.
    HasData(Id),
    /// Returns a [`FailingBuild`] for each view that the node fails to build. It needs the cluster feature `transactions`.
    FailingBuilds,
    /// Returns and forgets the [`crate::RowCount`] of each of these tables whose imports had cells with a TTL; see
    /// [`crate::CellExpiry`]. It needs the cluster feature `restore_records`.
    ExpiringRows(Vec<Id>),
    /// Takes a part in `restore --missing-rows`, once the upgrade from release 0.5 is finalized.
    MissingRows(MissingRowsStep),
    /// Returns the bytes before compression that one import should have at most.
    ImportLimit,
    /// Changes schema or roles, and returns the warnings.
    Execute {
        /// In CQL.
        statement: String,
        /// For CREATE TABLE: the order in which its columns are numbered.
        column_order: Vec<String>,
        /// For CREATE TABLE: the statements for the unique indexes that a new table gets in the same schema batch. Those that
        /// fail are left out without an error, as are all in a cluster that has no batches.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        unique_indexes: Vec<String>,
        /// Whether the command leaves views to a cluster that [rebuilds them](Description::rebuilds_views).
        #[serde(default)]
        awaits_rebuilds: bool,
    },
    /// Imports the chunks on all their replicas. Returns [`FullReplicas`], or between nodes only the reason.
    Import {
        /// The target.
        table: Id,
        /// Its last truncation when the restore began.
        truncation: i64,
        /// The ID in its marker.
        restore: Id,
        /// For the rows.
        columns: ColumnMap,
        /// Set between nodes: the checksum of the replicas by which the chunks were routed.
        placement: Option<Id>,
    },
}

impl Step {
    /// Whether it must see the schema changes that any node has acknowledged.
    pub(crate) const fn needs_barrier(&self) -> bool {
        matches!(
            self,
            Self::Describe(_)
                | Self::Settle(_)
                | Self::Find(_)
                | Self::FindAutomatic(_)
                | Self::ReadJournal(_)
                | Self::Plan { .. }
                | Self::CheckLocation(_)
                | Self::HasData(_)
                | Self::MissingRows(_)
                | Self::Execute { .. }
        )
    }

    /// Whether it is sent again and again, and does no work.
    pub(crate) const fn is_heartbeat(&self) -> bool {
        matches!(
            self,
            Self::Restoring(..) | Self::BackingUp(_) | Self::Checked(_)
        )
    }

    /// Whether only nodes with the cluster feature `restore_journal` know it.
    pub(crate) const fn needs_journal(&self) -> bool {
        matches!(
            self,
            Self::ReadJournal(_) | Self::Record(_) | Self::Restoring(..)
        )
    }

    /// How long a node may take. A snapshot may wait for a compaction, or copy all data.
    #[must_use]
    pub const fn timeout(&self) -> Duration {
        if let Self::Snapshots(step) = self {
            return step.timeout();
        }
        Duration::from_secs(if matches!(self, Self::Take(_)) {
            3_000
        } else {
            300
        })
    }
}

/// A snapshot to take.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Take {
    /// Its name.
    pub tag: String,
    /// Its tables.
    pub names: Names,
    /// In seconds; 0 is for ever.
    pub ttl: u32,
    /// Whether it leaves out the memtables.
    pub skip_flush: bool,
}

/// A view whose build a node keeps retrying.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FailingBuild {
    /// The keyspace of the view.
    pub keyspace: String,
    /// The table that has its rows.
    pub view: String,
    /// The error of the last attempt.
    pub why: String,
}

/// A table in an automatic snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub struct KeptTable {
    /// Of the snapshot.
    pub tag: String,
    /// Of the snapshot, in microseconds since the epoch.
    pub created_at: i64,
    /// Its ID and its previous truncation, which are the same on all nodes.
    pub incarnation: (Id, i64),
}

/// A cluster, as one of its nodes sees it.
#[derive(Serialize, Deserialize)]
pub struct Description {
    /// Its name.
    pub cluster: String,
    /// In microseconds since the epoch.
    pub now: i64,
    /// The nodes that may have data.
    pub members: Vec<Member>,
    /// With a range for each tablet replica.
    pub catalog: Catalog,
    /// The statements for roles, service levels, and permissions outside of user keyspaces.
    pub roles: Vec<String>,
    /// Whether the node that is asked takes [`Step::Plan`].
    #[serde(default)]
    pub can_plan: bool,
    /// Whether all nodes have a journal.
    #[serde(default)]
    pub has_journals: bool,
    /// Whether the node that is asked hands out only backups that are encrypted.
    #[serde(default)]
    pub needs_encryption: bool,
    /// Whether all nodes take [`Step::Truncate`], and keep a snapshot of it.
    #[serde(default)]
    pub can_replace: bool,
    /// Whether the node that is asked takes [`Step::Cut`], and the cluster has tables that need it.
    #[serde(default)]
    pub needs_cut: bool,
    /// Whether the nodes rebuild the views and global and unique indexes of a table when its restore ends.
    #[serde(default)]
    pub rebuilds_views: bool,
}

/// A node of a cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Member {
    /// Its host ID.
    pub host: Id,
    /// For messages.
    pub address: String,
    /// By the failure detector.
    pub is_down: bool,
}

/// Where the export of a range goes on.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Cursor {
    /// At a token, a key and a cell of an engine.
    Entry(i64, Vec<u8>, Vec<u8>),
    /// At a chunk file.
    File(usize),
}

/// The response to [`Step::Export`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Exported {
    /// `None` if there were no rows.
    pub chunk: Option<ChunkInfo>,
    /// `None` at the end of the range.
    pub next: Option<Cursor>,
}
