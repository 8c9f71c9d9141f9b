//! The verb `repair`: a CBOR [`Request`], and a CBOR `Result` of what its step returns.

use cql_mutation::{CounterFold, Mutation};
use cql_types::{Seconds, Token, WriteTime};
use node_storage::ExportCursor;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Request {
    /// Random, and also the seed of the hashes.
    pub(crate) session: u64,
    pub(crate) table: u128,
    pub(crate) step: Step,
}

/// The first and the last token of a tablet, or of a part of one.
pub(crate) type Tokens = (i64, i64);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    /// Delivers hints and logged batches; needs no session. Returns the second at which it began.
    FlushHints,
    /// Needs no session, but the cluster feature `repair_awaits_hints`. Returns [`OnlyCopies`].
    OnlyCopies,
    /// Returns [`Opened`].
    Open(Open),
    /// Flushes the memtables.
    Flush,
    /// Returns a [`PaxosPage`].
    ScanPaxos(Tokens, Cursor),
    /// Reads the chunk that the steps below are about. Returns a [`Summary`].
    Read(Read),
    /// Ends the chunk where the shortest one of all replicas ends. Returns a [`Summary`].
    Shorten(Option<Cursor>),
    /// Returns the layers from the first number up to the second.
    Sketch(u8, u8),
    /// Returns all hashes.
    Hashes,
    /// Returns the [`Fragments`] that it has of these hashes.
    Fetch(ByteBuf),
    /// Returns the [`Fragments`] with counters to fold.
    FetchCounters(Fold),
    /// Writes encoded mutations.
    Apply(Vec<ByteBuf>),
    /// Makes the writes durable, and ends the session. Returns those of these ranges that have not begun to move.
    Close(Vec<Tokens>),

    // The steps below need the cluster feature `incremental_repair`.
    /// As `Flush`. Returns for each range of the session its [`Mark`], if its changes are worth reading.
    FlushChanges,
    /// Returns the rows to which the changes with these hashes belong, each with the hash.
    ChangedRows(ByteBuf),
    /// As `Close`, and gives some ranges a mark of this session, each with the second of its last full repair.
    CloseAndMark(Vec<Tokens>, Vec<(Tokens, i64)>),
    /// Has these replicas read. Returns the result of each.
    RelayRead(Vec<u128>, Read),
    /// Has these replicas write. Returns the result of each.
    RelayWrites(Vec<u128>, Vec<RelayedWrite>),

    /// Needs no session, but the cluster feature `table_conversion`.
    Convert(ConvertStep),
}

/// What the coordinator of a conversion asks of every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ConvertStep {
    /// Begins a round of repairs, unless one runs or the last has this ID. Returns a [`RoundReport`] when it ends, or after
    /// some seconds.
    Round { id: u64, pace: Pace },
    /// Finishes all writes that have begun.
    Drain(Hold),
    /// Confirms that its replicas take no writes, and that none is left to be delivered. Returns a time that is not below any
    /// of their write times.
    Seal(Hold),
    /// Repairs its share of the tablets.
    Repair(Hold),
    /// Delivers its view updates.
    DrainViews(Hold),
}

/// How a round of a conversion runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Pace {
    /// It is throttled, and leaves it to its repairs to find the write times.
    First,
    /// It keeps to the budget for background work.
    Throttled,
    Urgent,
}

/// A stage of an attempt to end a conversion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hold {
    pub(crate) attempt: i64,
    /// The version of the topology in which the stage began.
    pub(crate) version: i64,
    /// Whether the views are frozen, and the step is about them.
    pub(crate) of_views: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct RoundReport {
    pub(crate) is_done: bool,
    /// Whether its waits are over, and it repairs its tablets.
    pub(crate) is_repairing: bool,
    pub(crate) tablets_done: u32,
}

/// What the replicas of a range compare of their repair marks. Their sequence numbers differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    pub(crate) session: u64,
    /// The second at which the last full repair began.
    pub(crate) full_repair: i64,
}

/// A mutation for some replicas of one data center. Numbers are positions among the replicas of its step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RelayedWrite(pub(crate) Source, pub(crate) Vec<usize>);

/// Where a relay finds a mutation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Source {
    /// It is encoded here.
    Bytes(ByteBuf),
    /// The replica at this position has the fragment with this hash.
    Held(usize, u64),
}

/// The nodes for which a node may keep writes at ANY that no replica has, each with a second before which none of those began.
/// The tables of its logged batches follow likewise; release 0.5 takes those for removed nodes, whose hints count.
/// `None` if it does not know yet.
pub(crate) type OnlyCopies = Option<Vec<(u128, i64)>>;

/// Encoded mutations, each with its hash.
pub(crate) type Fragments = Vec<(u64, ByteBuf)>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Open {
    pub(crate) truncation: i64,
    /// The replicas of all its tablets, ascending.
    pub(crate) replicas: Vec<u128>,
    pub(crate) ranges: Vec<Tokens>,
    /// Such a session gives way to others.
    pub(crate) is_automatic: bool,
    /// Whether the node restores what it has lost to damage.
    pub(crate) restores: bool,
    /// Whether the coordinator does. The session then goes on during a transition, among the replicas that
    /// are written. Release 0.5 ignores this, and fails such a session.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) serves_restore: bool,
    /// Whether it is part of a conversion, which runs beside the repairs of its coordinator.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) converts: bool,
    /// Whether clients wait for it or are about to, so that it does not pause.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_urgent: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Opened {
    pub(crate) second: i64,
    pub(crate) ballot_floor: i64,
    pub(crate) process_id: u64,
    /// The second at which that process began. Only incremental repairs need it.
    #[serde(default)]
    pub(crate) started: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Read {
    pub(crate) tokens: Tokens,
    pub(crate) from: Cursor,
    pub(crate) bytes: u64,
    /// Older tombstones are left out.
    pub(crate) gc_before: i64,
    /// The second at which expiry is judged.
    pub(crate) now: i64,
    /// A node without the feature `incremental_repair` neither sends nor reads it.
    #[serde(default)]
    pub(crate) selection: Selection,
}

/// What a chunk holds of the data behind its cursor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Selection {
    #[default]
    All,
    /// The digests of the entries that were flushed since the mark of the range.
    Changes,
    /// The rows that `ChangedRows` has returned on some replica.
    Rows(Vec<Cursor>),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Summary {
    /// `None` at the end of the tokens.
    pub(crate) next: Option<Cursor>,
    pub(crate) count: usize,
    /// The XOR of the hashes.
    pub(crate) digest: u64,
    /// How long the read took, times the number of sessions that share the node.
    pub(crate) busy: std::time::Duration,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PaxosPage {
    /// The first ballot of the oldest undecided value.
    pub(crate) undecided: Option<i64>,
    pub(crate) next: Option<Cursor>,
}

/// A [`CounterFold`] on the wire.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fold {
    pub(crate) running: Vec<u64>,
    pub(crate) before: i64,
    pub(crate) now: i64,
}

impl From<Fold> for CounterFold {
    fn from(
        Fold {
            running,
            before,
            now,
        }: Fold,
    ) -> Self {
        Self {
            running,
            before: Seconds(before),
            now: WriteTime(now),
        }
    }
}

/// An [`ExportCursor`] on the wire.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Cursor(i64, ByteBuf, ByteBuf);

impl Cursor {
    pub(crate) fn before(token: i64) -> Self {
        ExportCursor::before(Token(token)).into()
    }

    pub(crate) const fn token(&self) -> i64 {
        self.0
    }

    /// About how many bytes it takes in a message.
    pub(crate) fn byte_count(&self) -> usize {
        16 + self.1.len() + self.2.len()
    }
}

impl From<ExportCursor> for Cursor {
    fn from(cursor: ExportCursor) -> Self {
        Self(cursor.token.0, cursor.key.into(), cursor.cell.into())
    }
}

impl From<Cursor> for ExportCursor {
    fn from(Cursor(token, key, cell): Cursor) -> Self {
        Self {
            token: Token(token),
            key: key.into_vec(),
            cell: cell.into_vec(),
        }
    }
}

pub(crate) fn encode_mutation(mutation: &Mutation) -> ByteBuf {
    let mut bytes = Vec::with_capacity(mutation.encoded_len());
    mutation.encode(&mut bytes);
    bytes.into()
}

pub(crate) fn encode_hashes(hashes: impl Iterator<Item = u64>) -> ByteBuf {
    Vec::from_iter(hashes.flat_map(u64::to_le_bytes)).into()
}

pub(crate) fn decode_hashes(bytes: &[u8]) -> impl Iterator<Item = u64> {
    bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes)
}
