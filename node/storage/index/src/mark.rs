//! The mark of an index in a space: how far it is built. It changes in the same ingest as the postings.

use std::collections::BTreeMap;

use backend::{CompactionGoal, Direction, Engine};
use cql_mutation::{ANALYSIS_VERSION, prefix_end};
use cql_types::Space;
use node_layout::error::StorageError;
use node_layout::key::parse_space_token;
use node_layout::long_keys::Reader;
use node_layout::value::{put_bytes, take_bytes};

use super::layout::IndexId;

/// Operators set the level of these lines by this name.
const LOGGER: &str = "node_storage::index::mark";

const MARK_FORMAT: u8 = 68;

/// The part of a version that holds for every index. The other bytes are versions of Unicode.
const fn revision(version: u32) -> u8 {
    version.to_be_bytes()[0]
}

/// What is stored for an index that uses no Unicode tables. Release 0.5 compares all four bytes, so they stay as it has them.
const VERSION_WITHOUT_UNICODE: u32 = u32::from_be_bytes([revision(ANALYSIS_VERSION), 17, 18, 17]);

/// The state of an index in a space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    version: u32,
    /// Entries from this key on may lack postings, and flushes pass them by; `None` if the index is built.
    pub build_from: Option<Vec<u8>>,
    /// Postings from this key on may be surplus; `None` if none are.
    pub sweep_from: Option<Vec<u8>>,
}

/// Marks come before all postings, since no table has space 0.
fn marks_prefix() -> Vec<u8> {
    [Space::POSTINGS, Space::STORE]
        .map(|space| space.0.to_be_bytes())
        .concat()
}

/// The marks at a start. A damaged block among them is isolated first; its indexes are then rebuilt.
pub fn load_marks(engine: &dyn Engine) -> Result<BTreeMap<IndexId, Mark>, StorageError> {
    /// An engine may isolate one file in each step.
    const STEPS_MAX: usize = 64;
    let read = || Mark::read_all(&Reader::for_flush(engine));
    for _ in 0..STEPS_MAX {
        match read() {
            // A bad sector gives an I/O error until it is isolated.
            Err(error) if engine.damage().awaits_compaction => {
                tracing::warn!(target: LOGGER, %error, "looking for the damaged block, which reads all data files");
                // The step may go on to fail at other damage.
                drop(engine.compact(CompactionGoal::Due));
            }
            marks => return marks,
        }
    }
    read()
}

impl Default for Mark {
    fn default() -> Self {
        Self::new()
    }
}

impl Mark {
    /// Of an index without postings.
    pub const fn new() -> Self {
        Self {
            version: ANALYSIS_VERSION,
            build_from: Some(Vec::new()),
            sweep_from: None,
        }
    }

    /// Of an index whose postings cannot be trusted.
    pub fn stale() -> Self {
        Self::stale_from(&[])
    }

    /// Of an index that has missed changes of the entries from this key on.
    pub fn stale_from(key: &[u8]) -> Self {
        Self {
            build_from: Some(key.to_vec()),
            ..Self::new()
        }
        .with_surplus()
    }

    /// The same, when any of its postings may be surplus.
    pub fn with_surplus(&self) -> Self {
        Self {
            sweep_from: Some(Vec::new()),
            ..self.clone()
        }
    }

    /// Combines two concurrent changes of `before`. Where both have moved a position, the one that leaves more work counts.
    pub(crate) fn merge(&mut self, before: &Self, theirs: &Self) {
        for (ours, before, theirs) in [
            (&mut self.build_from, &before.build_from, &theirs.build_from),
            (&mut self.sweep_from, &before.sweep_from, &theirs.sweep_from),
        ] {
            let is_earlier = theirs.is_some() && (ours.is_none() || theirs < ours);
            if theirs != before && (ours == before || is_earlier) {
                ours.clone_from(theirs);
            }
        }
    }

    /// Its index uses no Unicode tables, so it is current whichever ones the node had that stored it.
    pub(crate) const fn ignore_unicode(&mut self) {
        if revision(self.version) == revision(ANALYSIS_VERSION) {
            self.version = ANALYSIS_VERSION;
        }
    }

    /// Whether its postings have the terms that this version computes. A stored mark may be current only once its index is defined.
    #[inline]
    pub const fn is_current(&self) -> bool {
        self.version == ANALYSIS_VERSION
    }

    /// Whether the entry with this key has its postings.
    #[inline]
    pub fn covers(&self, key: &[u8]) -> bool {
        self.is_current() && self.build_from.as_deref().is_none_or(|from| key < from)
    }

    /// Whether all entries have their postings.
    pub const fn is_built(&self) -> bool {
        self.is_current() && self.build_from.is_none()
    }

    /// The built part of the token ring.
    pub fn permille(&self) -> u64 {
        match &self.build_from {
            _ if !self.is_current() => 0,
            None => 1_000,
            Some(from) => parse_space_token(from).map_or(0, |(_, token)| {
                (token.unsigned() / (u64::MAX / 1_000)).min(999)
            }),
        }
    }

    /// The key of an index's mark in the engine.
    pub fn key(id: IndexId) -> Vec<u8> {
        [&marks_prefix()[..], &id.encode()].concat()
    }

    /// Its value in the engine.
    pub fn encode(&self, ignores_unicode: bool) -> Vec<u8> {
        let version = if ignores_unicode && self.is_current() {
            VERSION_WITHOUT_UNICODE
        } else {
            self.version
        };
        let mut out = vec![MARK_FORMAT];
        out.extend(version.to_le_bytes());
        for from in [&self.build_from, &self.sweep_from] {
            out.push(from.is_some().into());
            from.iter().for_each(|from| put_bytes(from, &mut out));
        }
        out
    }

    pub(super) fn decode(value: &[u8]) -> Option<Self> {
        let (version, rest) = value.strip_prefix(&[MARK_FORMAT])?.split_first_chunk()?;
        let mut at = 0;
        let mut key = || {
            at += 1;
            match rest.get(at - 1)? {
                0 => Some(None),
                1 => Some(Some(take_bytes(rest, &mut at)?.to_vec())),
                _ => None,
            }
        };
        let mark = Self {
            version: u32::from_le_bytes(*version),
            build_from: key()?,
            sweep_from: key()?,
        };
        (at == rest.len()).then_some(mark)
    }

    /// The mark in a snapshot; `None` if it has none that can be read.
    pub fn read(
        reader: &Reader,
        id: IndexId,
        ignores_unicode: bool,
    ) -> Result<Option<Self>, StorageError> {
        let value = reader.get(&Self::key(id))?;
        let mut mark = value.and_then(|value| Self::decode(&value));
        if ignores_unicode && let Some(mark) = &mut mark {
            mark.ignore_unicode();
        }
        Ok(mark)
    }

    /// All marks of a snapshot. One that cannot be decoded counts as one of another version.
    fn read_all(reader: &Reader) -> Result<BTreeMap<IndexId, Self>, StorageError> {
        let prefix = marks_prefix();
        let mut scan = reader.scan(prefix.clone(), prefix_end(&prefix), Direction::Forward)?;
        let mut marks = BTreeMap::new();
        while let Some((key, value)) = scan.next()? {
            let id = key.get(prefix.len()..).and_then(IndexId::decode);
            let mark = Self::decode(&value).unwrap_or_else(|| Self {
                version: 0,
                ..Self::stale()
            });
            marks.insert(
                id.ok_or(StorageError::corrupt("the key of an index mark"))?,
                mark,
            );
        }
        Ok(marks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The mark of a built index, as the engine holds it.
    fn stored(version: [u8; 4]) -> Vec<u8> {
        let version = u32::from_be_bytes(version).to_le_bytes();
        [&[MARK_FORMAT][..], &version, &[0, 0]].concat()
    }

    #[test]
    fn an_index_without_unicode_stays_built_and_keeps_the_bytes_of_release_0_5() {
        // The release, and its source built by a later and by an earlier Rust.
        for version in [[1, 17, 18, 17], [1, 18, 18, 17], [1, 16, 18, 17]] {
            let mut mark = Mark::decode(&stored(version)).unwrap();
            assert!(!mark.is_current());
            assert_eq!(mark.encode(false), stored(version));
            mark.ignore_unicode();
            assert!(mark.is_built());
            assert_eq!(mark.encode(true), stored([1, 17, 18, 17]));
            assert_eq!(mark.encode(false), stored(ANALYSIS_VERSION.to_be_bytes()));
        }
    }

    #[test]
    fn another_revision_outdates_an_index_without_unicode_too() {
        for version in [[0; 4], [2, 17, 18, 17]] {
            let mut mark = Mark::decode(&stored(version)).unwrap();
            mark.ignore_unicode();
            assert!(!mark.is_current());
            assert_eq!(mark.encode(true), stored(version));
        }
    }

    #[test]
    fn concurrent_changes_keep_progress_unless_it_is_undone() {
        let built_to = |key: &[u8]| Mark {
            build_from: Some(key.to_vec()),
            ..Mark::new()
        };
        let built = Mark {
            build_from: None,
            ..Mark::new()
        };
        let before = built_to(b"m");
        for (one, other, merged) in [
            (
                built_to(b"t"),
                Mark::stale_from(b"c"),
                Mark::stale_from(b"c"),
            ),
            (
                built.clone(),
                Mark::stale_from(b"c"),
                Mark::stale_from(b"c"),
            ),
            (built.clone(), before.with_surplus(), built.with_surplus()),
            (
                Mark::stale_from(b"d"),
                Mark::stale_from(b"c"),
                Mark::stale_from(b"c"),
            ),
            (built_to(b"t"), before.clone(), built_to(b"t")),
        ] {
            for (mut ours, theirs) in [(one.clone(), &other), (other.clone(), &one)] {
                ours.merge(&before, theirs);
                assert_eq!(ours, merged);
            }
        }
    }
}
