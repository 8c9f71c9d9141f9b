//! The immutable parts of a key range, which a backup saves once each (C47, C48).
//!
//! ```text
//!   Engine::pieces ─► Piece::read ──chunks, kept for years──► Import::add ◄─ Engine::import_pieces
//!                                                                  └─► Import::snapshot
//! ```

use crate::error::Error;

/// What one stored file has of a key range. It keeps that file on disk, so drop it early.
pub trait Piece: Send + Sync {
    /// The ID of its content, which is the same in each checkpoint and after a reopen. A piece with
    /// other entries has another ID, in whichever database it is.
    fn id(&self) -> u128;

    /// About how many bytes its chunks have. It may read indexes.
    fn bytes(&self) -> u64;

    /// Reads and verifies the chunk at `cursor`, of about `bytes` and at least one block. The cursor
    /// is empty for the first chunk, and may be read any number of times. No chunk is encrypted.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`]; [`Error::Format`] for a cursor that no chunk has named.
    fn read(&self, cursor: &[u8], bytes: usize) -> Result<PieceChunk, Error>;
}

/// What [`Piece::read`] returns. Each piece has at least one chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PieceChunk {
    /// What [`Import::add`](crate::Import::add) takes.
    pub bytes: Vec<u8>,
    /// The cursor of the next chunk; `None` in the last.
    pub next: Option<Vec<u8>>,
}
