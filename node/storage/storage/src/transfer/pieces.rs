//! Ranges that a backup saves as the pieces of an engine, and the rows that a restore reads from those.
//!
//! A piece has its rows as they are stored, so the compression dictionaries of their space go with it.

use std::sync::Arc;

use backend::{Bytes, Engine, Factory, Feature, Import, Piece, Snapshot};
use cql_types::Space;

use super::file_stream::file_range;
use crate::engine::compression::engine::with_dictionaries;
use crate::engine::compression::stored;
use crate::engine::stored_rows::StoredRows;
use crate::error::StorageError;
use crate::space::SpaceRange;

/// What an engine has of a range.
pub struct Pieces {
    /// From the oldest on.
    pub pieces: Vec<Arc<dyn Piece>>,
    /// The dictionaries that their rows may be compressed with.
    pub dictionaries: Vec<Bytes>,
}

/// Names the formats of an engine's pieces and of the rows in them; `None` if it has no pieces.
#[must_use]
pub fn piece_format(factory: &dyn Factory) -> Option<String> {
    let files = factory
        .file_format()
        .filter(|_| Feature::Pieces.is_supported_by(factory))?;
    Some(format!("{files} rows-{}", StoredRows::FORMAT))
}

/// Lists the pieces of a range of a checkpoint, and reads none of them. Blocks.
///
/// # Errors
/// The engine's; both copies of a dictionary are damaged.
pub fn list_pieces(engine: &dyn Engine, range: SpaceRange) -> Result<Pieces, StorageError> {
    Ok(Pieces {
        pieces: engine.pieces(&file_range(0, range))?,
        dictionaries: stored::of_space(engine, range.space)?,
    })
}

/// Begins to import the pieces with these IDs, which were listed for this range.
///
/// # Errors
/// The engine's.
pub fn import_pieces(
    engine: &dyn Engine,
    range: SpaceRange,
    ids: &[u128],
) -> Result<Box<dyn Import>, StorageError> {
    Ok(engine.import_pieces(&file_range(0, range), ids)?)
}

/// The plain rows of a complete import of pieces.
///
/// # Errors
/// A chunk is missing, or a dictionary is invalid.
pub fn imported_rows(
    import: &dyn Import,
    space: Space,
    dictionaries: &[Bytes],
) -> Result<Arc<dyn Snapshot>, StorageError> {
    with_dictionaries(import.snapshot()?, space, dictionaries)
}
