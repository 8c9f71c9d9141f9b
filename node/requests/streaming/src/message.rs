//! The request and the response of the verb `stream`.
//!
//! The request is CBOR. The response is a list of pieces, each after its length as a u32, little-endian: first the next cursor
//! as CBOR, or nothing at the end; then the stored rows, which may be none; then the mutations.

use bytes::Bytes;
use cql_mutation::{DecodeError, Mutation};
use cql_types::{TableId, Token, Uuid, length_u32, timeuuid_micros};
use node_cluster::ClusterState;
use node_rpc::body::{self, BadBody};
use node_storage::{ExportChunk, ExportCursor, StoredRows, StoredRowsError};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

/// Begins the refusal of a source that has lost a part of the tablet. Older receivers take it for any other refusal, and retry.
pub(crate) const LOSS_PREFIX: &str = "the source has lost ";

/// Asks for the next chunk of a tablet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChunkRequest {
    pub(crate) session: u128,
    pub(crate) table: u128,
    pub(crate) first: i64,
    pub(crate) last: i64,
    /// The last truncation of the table that the receiver has applied.
    pub(crate) truncation: i64,
    /// The time of the receiver's version of the table. A source with a later one may have columns that the receiver lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) schema_time: Option<i64>,
    /// The Paxos state, and not the rows.
    pub(crate) is_paxos_state: bool,
    pub(crate) cursor: Cursor,
    /// About how long the chunk should be.
    pub(crate) bytes: u32,
    /// The [`StoredRows::FORMAT`] of the receiver, if it takes rows that are not decoded.
    #[serde(default)]
    pub(crate) row_format: Option<u8>,
    /// For a strongly consistent tablet: the id of the source in the Raft group, whose id is the session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) member: Option<u64>,
    /// What the source need not send. With it, cursors are those of a
    /// [`RepairChunk`](node_storage::RepairChunk). It needs the cluster feature `stream_comparison`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) known: Option<Known>,
    /// Asks for files instead of rows, from the token of the cursor on. It needs the cluster feature
    /// `file_streams`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) files: Option<FileRequest>,
}

/// A step in the transfer of one part of a tablet as files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileRequest {
    /// The host ID of the receiver, for which a source keeps one export in each session.
    pub(crate) receiver: u128,
    /// The ID that the receiver has given this part.
    pub(crate) part: u64,
    pub(crate) step: FileStep,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FileStep {
    /// Begins an export of about `bytes`, which ends at the token `until` or before. The response is
    /// an [`Offer`] in CBOR.
    Open {
        format: String,
        until: i64,
        bytes: u64,
    },
    /// Reads it at a cursor of the engine. The response is the engine's chunk, or is empty if the
    /// export is gone or cannot be read.
    Read(ByteBuf),
}

/// The part that a source has chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offer {
    /// Its last token.
    pub(crate) last: i64,
    /// About its bytes on disk; `None` if it is to be pulled as rows.
    pub(crate) bytes: Option<u64>,
}

/// What the engines of both nodes know a part by.
pub(crate) fn transfer_id(session: Uuid, part: u64) -> u128 {
    session.as_u128() ^ u128::from(part)
}

/// Reads the response to [`FileStep::Open`] for the tokens `first..=until`.
pub(crate) fn decode_offer(bytes: &[u8], first: Token, until: Token) -> Result<Offer, ChunkError> {
    let offer: Offer = body::from_bytes(bytes).map_err(ChunkError::Offer)?;
    if !(first.0..=until.0).contains(&offer.last) {
        return Err(ChunkError::Foreign);
    }
    Ok(offer)
}

/// The fragments that the receiver has from the cursor of its request on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Known {
    /// Where they end; `None` at the end of the tablet.
    pub(crate) end: Option<Cursor>,
    /// The second at which expiry was judged.
    pub(crate) now: i64,
    /// The layers of the sketch in `hashes`; `None` if those are plain u64s, little-endian.
    pub(crate) layers: Option<u8>,
    pub(crate) hashes: ByteBuf,
    pub(crate) flush: Flush,
}

/// Nodes flush at different times, so their engines differ in recent writes until both flush.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Flush {
    /// The source sends all that differs.
    Forbidden,
    /// It may ask for a flush instead.
    Allowed,
    /// The receiver has flushed, and the source does before it reads.
    First,
}

/// The time of a table's version in a state.
pub(crate) fn schema_time(state: &ClusterState, table: TableId) -> Option<i64> {
    timeuuid_micros(&state.schema.table_by_id(table)?.version)
}

/// An [`ExportCursor`] on the wire.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    token: i64,
    key: ByteBuf,
    cell: ByteBuf,
}

impl From<ExportCursor> for Cursor {
    fn from(ExportCursor { token, key, cell }: ExportCursor) -> Self {
        Self {
            token: token.0,
            key: key.into(),
            cell: cell.into(),
        }
    }
}

impl From<Cursor> for ExportCursor {
    fn from(Cursor { token, key, cell }: Cursor) -> Self {
        Self {
            token: Token(token),
            key: key.into_vec(),
            cell: cell.into_vec(),
        }
    }
}

/// Why a response is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChunkError {
    #[error("the chunk is truncated")]
    Truncated,
    #[error("its cursor is malformed: {0}")]
    Cursor(#[from] BadBody),
    #[error("its offer of files is malformed: {0}")]
    Offer(BadBody),
    #[error("a mutation is malformed: {0}")]
    Mutation(#[from] DecodeError),
    #[error(transparent)]
    Rows(#[from] StoredRowsError),
    #[error("it has rows of a table or of tokens that were not asked for")]
    Foreign,
    #[error("its cursor makes no progress, or leaves the tablet")]
    NoProgress,
    #[error("it is the status {0}, which does not fit the request")]
    Status(u8),
}

pub(crate) fn encode_chunk(
    ExportChunk {
        mutations,
        rows,
        next,
    }: ExportChunk,
) -> Vec<u8> {
    let cursor = next.map_or_else(Vec::new, |next| body::to_bytes(&Cursor::from(next)));
    let bytes: usize = mutations.iter().map(|one| one.encoded_len() + 4).sum();
    let mut out = Vec::with_capacity(8 + cursor.len() + rows.as_bytes().len() + bytes);
    for piece in [&cursor, rows.as_bytes()] {
        out.extend(length_u32(piece.len()).to_le_bytes());
        out.extend_from_slice(piece);
    }
    for mutation in mutations {
        let start = out.len();
        out.extend([0; 4]);
        mutation.encode(&mut out);
        let length = length_u32(out.len() - start - 4).to_le_bytes();
        out.splice(start..start + 4, length);
    }
    out
}

fn next_piece<'b>(bytes: &mut &'b [u8]) -> Result<&'b [u8], ChunkError> {
    let (length, rest) = bytes.split_first_chunk().ok_or(ChunkError::Truncated)?;
    let (piece, rest) = rest
        .split_at_checked(u32::from_le_bytes(*length) as usize)
        .ok_or(ChunkError::Truncated)?;
    *bytes = rest;
    Ok(piece)
}

/// Reads the response to `request`, and checks that it is what was asked for.
pub(crate) fn decode_chunk(
    chunk: &Bytes,
    request: &ChunkRequest,
) -> Result<ExportChunk, ChunkError> {
    let mut bytes = &chunk[..];
    let from = ExportCursor::from(request.cursor.clone());
    let next = match next_piece(&mut bytes)? {
        [] => None,
        cursor => Some(ExportCursor::from(body::from_bytes::<Cursor>(cursor)?)),
    };
    if next
        .as_ref()
        .is_some_and(|next| *next <= from || next.token.0 > request.last)
    {
        return Err(ChunkError::NoProgress);
    }
    let rows = next_piece(&mut bytes)?;
    // A few rows must not keep a whole chunk in memory.
    let rows = StoredRows::parse(if rows.len() < bytes.len() {
        Bytes::copy_from_slice(rows)
    } else {
        chunk.slice_ref(rows)
    })?;
    if rows.tokens().is_some_and(|(first, last)| {
        request.row_format.is_none() || first.0 < request.first || last.0 > request.last
    }) {
        return Err(ChunkError::Foreign);
    }
    let (table, mut mutations) = (TableId(Uuid::from_u128(request.table)), Vec::new());
    while !bytes.is_empty() {
        let mutation = Mutation::decode(next_piece(&mut bytes)?)?;
        if mutation.table != table || !(request.first..=request.last).contains(&mutation.token.0) {
            return Err(ChunkError::Foreign);
        }
        mutations.push(mutation);
    }
    Ok(ExportChunk {
        mutations,
        rows,
        next,
    })
}
