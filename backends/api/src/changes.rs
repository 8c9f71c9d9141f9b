//! The entries that were ingested since a sequence number, which an incremental repair compares (C43).

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use crate::error::Error;

/// The result of [`Engine::changes_since`](crate::Engine::changes_since). Like a snapshot, it stands
/// still and pins the files that it reads.
pub trait Changes: Send + Sync {
    /// Shows `visitor` the keys in `start..end` in ascending order, each once, until it breaks.
    ///
    /// Keys that were lost to damage may be absent instead of an error.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`].
    fn visit(&self, start: &[u8], end: &[u8], visitor: &mut ChangeVisitor<'_>)
    -> Result<(), Error>;

    /// Whether these changes are few enough in `start..end` to be worth reading instead of all
    /// entries. They are not once compaction has merged them with most older ones. It may read indexes.
    fn is_worth_reading(&self, _start: &[u8], _end: &[u8]) -> bool {
        true
    }

    /// As [`Snapshot::restricted_to`](crate::Snapshot::restricted_to).
    fn restricted_to(&self, _ranges: &[Range<Vec<u8>>]) -> Option<Arc<dyn Changes>> {
        None
    }
}

/// What [`Changes::visit`] has found for a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visited<'a> {
    /// The key has changed, or the engine cannot rule that out. The value is that of its last put,
    /// or the merge of its new operands with none or some of its older versions.
    Changed(&'a [u8]),
    /// The engine had to read an entry that is old or a delete. The visitor sees it only so that it
    /// can count and bound its work.
    Skipped {
        /// The length of its value.
        bytes: usize,
    },
}

/// Takes a key and what was found for it.
pub type ChangeVisitor<'a> = dyn FnMut(&[u8], Visited<'_>) -> ControlFlow<()> + 'a;
