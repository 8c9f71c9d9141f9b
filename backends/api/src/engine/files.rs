//! A key range that moves to another engine as it is stored, without being encoded again (C41, C42).
//!
//! ```text
//!   Engine::export_range ─► Export::read ──chunk──► Import::add ◄─ Engine::import_range
//!                                 ▲                     │
//!                                 └─── Import::cursor ──┴─► Import::into_ingest ─► finish
//! ```

use std::ops::ControlFlow;
use std::sync::Arc;

use super::{Ingest, Snapshot};
use crate::error::Error;

/// Keys that share their first four bytes. An export and its import differ only in those.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileRange {
    /// The ID that tells the chunks of this transfer from those of all others.
    pub id: u128,
    /// The first four bytes of the keys in this engine.
    pub prefix: [u8; 4],
    /// The first key, without the prefix.
    pub start: Vec<u8>,
    /// The first key after the range, without the prefix; `None` if it ends with the prefix.
    pub end: Option<Vec<u8>>,
}

impl FileRange {
    /// The range's first key and the first key after it, with the prefix; `None` is the map's end.
    #[must_use]
    pub fn bounds(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        let key = |rest: &[u8]| [&self.prefix[..], rest].concat();
        let end = match &self.end {
            Some(end) => Some(key(end)),
            None => u32::from_be_bytes(self.prefix)
                .checked_add(1)
                .map(|next| next.to_be_bytes().to_vec()),
        };
        (key(&self.start), end)
    }
}

/// A range as it was when its export began (C41). It keeps its files on disk, so drop it early.
pub trait Export: Send + Sync {
    /// Reads the chunk at an [`Import::cursor`], of about `bytes` and at least one block. A cursor
    /// may be read any number of times.
    ///
    /// # Errors
    /// [`Error::Io`]; [`Error::Corrupt`], unless the engine leaves it to the import to find the
    /// damage; [`Error::Format`] for a cursor that no import has made.
    fn read(&self, cursor: &[u8], bytes: usize) -> Result<Vec<u8>, Error>;
}

/// A check of each stored version. It takes the key, under the import's prefix, and the value,
/// which a delete lacks. The keys ascend within each sorted run. A break refuses the import.
pub type EntryCheck<'a> = dyn FnMut(&[u8], Option<&[u8]>) -> ControlFlow<()> + 'a;

/// The files of an export on their way in (C42).
///
/// An import may move between threads, and holds little memory whatever its size. Dropping it must
/// not wait for the disk; a later compaction call, discard or open gives its bytes back.
pub trait Import: Send {
    /// The position of the next chunk, which is empty for the first. It is `None` once all have
    /// been added, and the files are durable.
    fn cursor(&self) -> Option<&[u8]>;

    /// Verifies and stores the next chunk. `check` sees each entry before any hook does.
    ///
    /// # Errors
    /// [`Error::Corrupt`] for a chunk that is damaged, truncated, out of order or of another
    /// transfer; [`Error::IngestFailed`] if `check` breaks; [`Error::Format`], [`Error::Io`],
    /// [`Error::Closed`]. Any of them fails the import, which answers [`Error::IngestFailed`] from
    /// then on.
    fn add(&mut self, chunk: &[u8], check: &mut EntryCheck<'_>) -> Result<(), Error>;

    /// Reads the imported keys, and no others.
    ///
    /// # Errors
    /// [`Error::IngestFailed`] if a chunk is missing, [`Error::Closed`].
    fn snapshot(&self) -> Result<Arc<dyn Snapshot>, Error>;

    /// Begins the ingest whose `finish` replaces all that the engine has in the range by the files,
    /// and applies its own entries above them. It may have no entries, and some outside the range.
    ///
    /// The caller lets no other ingest write the range from before it reads what it wants to keep
    /// until that `finish`, which fails with [`Error::Lost`] if keys of the range are lost.
    ///
    /// # Errors
    /// [`Error::IngestFailed`] if a chunk is missing, and those of
    /// [`Engine::ingest`](crate::Engine::ingest).
    fn into_ingest(self: Box<Self>) -> Result<Box<dyn Ingest>, Error>;
}
