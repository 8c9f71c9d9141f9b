//! The merge operator, by which an ingest changes a value without reading it (C36 to C38).

/// Combines the operands of [`Ingest::merge`](crate::Ingest::merge) with older versions of their key.
///
/// Reads and compactions call it, from any thread. It must not panic or call the engine.
pub trait MergeOperator: Send + Sync {
    /// Merges two adjacent versions of a key. It must be associative, since the engine merges them in any grouping.
    ///
    /// `out` is empty, and counts only with [`Merged::Written`].
    fn merge(&self, key: &[u8], older: &[u8], newer: &[u8], out: &mut Vec<u8>) -> Merged;

    /// Whether `value` would stay as it is, whatever the SSTables with the `older` properties have for its key.
    ///
    /// A point read asks with all the older SSTables that it has yet to search, and stops if so. `false` is always right.
    fn supersedes(
        &self,
        _key: &[u8],
        _value: &[u8],
        _older: &mut dyn Iterator<Item = &[u8]>,
    ) -> bool {
        false
    }
}

/// Where the result of [`MergeOperator::merge`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merged {
    /// It equals the newer version, which need not be copied.
    Newer,
    /// It is in the buffer.
    Written,
}

/// The versions of a key that lie outside of a compaction, and that a read would merge with the one that it visits (C38).
pub trait OtherVersions {
    /// Whether an SSTable whose properties `matches` accepts may have such a version.
    ///
    /// The answer covers each ingest that finished before this call, also after the compaction began. It may read filters.
    /// Properties are empty where they are unknown, as for lost keys.
    fn any(&mut self, age: Age, matches: &mut dyn FnMut(&[u8]) -> bool) -> bool;
}

/// The side of a compaction's inputs on which other versions lie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Age {
    /// They were ingested before the inputs. A version that includes a put or a delete hides them, and so has none.
    Older,
    /// They were ingested after the inputs.
    Newer,
}
