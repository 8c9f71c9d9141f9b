//! Reads any kind of snapshot as chunks.

use std::sync::Arc;

use backend::Snapshot;
use cql_types::{TableId, Token};
use node_storage::{ExportCursor, SmallRows, Storage};

use crate::catalog::SavedRange;
use crate::chunk::{CHUNK_BYTES, Chunk};
use crate::error::StepError;
use crate::format::Id;
use crate::manifest::{Content, Manifest};
use crate::step::Cursor;
use crate::store::Snapshots;

/// A chunk unless there were no rows, and a cursor unless the range has ended.
pub(crate) type Read = (Option<Chunk>, Option<Cursor>);

pub(crate) fn gone(tag: &str) -> StepError {
    StepError::Permanent(format!("snapshot `{tag}` was cleared or has expired"))
}

pub(crate) fn find_range(
    manifest: &Manifest,
    table: Id,
    first: i64,
) -> Result<&SavedRange, StepError> {
    let find = || {
        let ranges = &manifest
            .catalog
            .tables
            .iter()
            .find(|one| one.id == table)?
            .ranges;
        ranges.get(
            ranges
                .binary_search_by_key(&first, |range| range.first)
                .ok()?,
        )
    };
    find().ok_or_else(|| gone(&manifest.tag))
}

fn foreign_cursor() -> StepError {
    StepError::Permanent("the cursor belongs to another snapshot".to_owned())
}

/// Reads a range of a snapshot from a cursor on. Returns a chunk unless there were no rows, and a cursor unless the range has
/// ended. Blocks.
///
/// # Errors
/// The snapshot is gone, or cannot be read.
pub fn read_chunk(
    snapshots: &Snapshots,
    manifest: &Manifest,
    table: Id,
    first: i64,
    cursor: Option<Cursor>,
) -> Result<Read, StepError> {
    let (range, tag) = (find_range(manifest, table, first)?, &manifest.tag);
    let storage = &snapshots.storage;
    let read = match manifest.content {
        Content::Kept => read_engine(storage, &storage.engine().snapshot(), table, range, cursor),
        Content::Checkpoint => read_engine(
            storage,
            &snapshots.checkpoint(tag)?.snapshot(),
            table,
            range,
            cursor,
        ),
        Content::Export => read_file(snapshots, tag, range, cursor),
    };
    // A snapshot that was cleared meanwhile may have returned anything.
    find_range(&*snapshots.get(tag).ok_or_else(|| gone(tag))?, table, first)?;
    read
}

pub(crate) fn read_engine(
    storage: &Storage,
    rows: &Arc<dyn Snapshot>,
    table: Id,
    range: &SavedRange,
    cursor: Option<Cursor>,
) -> Result<Read, StepError> {
    let from = match cursor {
        None => ExportCursor::before(Token(range.first)),
        Some(Cursor::Entry(token, key, cell)) => ExportCursor {
            token: Token(token),
            key,
            cell,
        },
        Some(Cursor::File(_)) => return Err(foreign_cursor()),
    };
    let rows = storage.export_from(
        rows,
        TableId(table.uuid()),
        range.stored(),
        &from,
        CHUNK_BYTES,
        SmallRows::Stored,
    )?;
    Ok((
        Chunk::encode(&rows),
        rows.next
            .map(|next| Cursor::Entry(next.token.0, next.key, next.cell)),
    ))
}

fn read_file(
    snapshots: &Snapshots,
    tag: &str,
    range: &SavedRange,
    cursor: Option<Cursor>,
) -> Result<Read, StepError> {
    let Cursor::File(index) = cursor.unwrap_or(Cursor::File(0)) else {
        return Err(foreign_cursor());
    };
    let chunks = range.chunks.as_deref().unwrap_or_default();
    let Some(info) = chunks.get(index) else {
        return Ok((None, None));
    };
    let path = snapshots.path(tag, "data").join(info.id.to_string());
    let chunk = Chunk::from_file(snapshots.read_file(&path)?.into(), *info);
    let chunk = chunk.map_err(|error| StepError::from(error).context(&path.to_string_lossy()))?;
    Ok((
        Some(chunk),
        (index + 1 < chunks.len()).then_some(Cursor::File(index + 1)),
    ))
}
