//! The stretches of a table that a search covers, and the lookups that are complete there.

use cql_mutation::{Lookup, Order, Partitions, Position, ReadCommand, TermSet, prefix_end};
use cql_schema::Table;
use cql_types::{PartitionKey, Space, Token, encode_partition_key, encode_token};
use node_layout::error::StorageError;
use node_layout::long_keys::Reader;
use node_layout::space::SpaceRange;
use node_layout::space::{space_of, wanted_ranges};

use super::catalog::{Indexes, ThreadIndexes};
use super::layout::{IndexId, RowKey};
use super::mark::Mark;
use super::memtable::PostingSet;
use crate::memtable::IndexedMemtable;

/// A read of more partitions than this scans them.
const KEYS_MAX: usize = 256;

/// A token range or a partition, without what earlier pages have done.
pub(super) struct Segment {
    pub(super) space: Space,
    /// The first position.
    pub(super) start: Vec<u8>,
    /// The first position behind it; `None` at the end of the ring.
    pub(super) end: Option<Vec<u8>>,
    /// The posting sets of the memtables, with the numbers of their indexes.
    sets: Vec<(u32, PostingSet)>,
    /// At most how many rows the memtables have of it.
    pub(super) unflushed_rows: usize,
    pub(super) tokens: SpaceRange,
    pub(super) key: Option<PartitionKey>,
}

fn partition_position(token: Token, key: &PartitionKey) -> Vec<u8> {
    let mut position = encode_token(token).to_vec();
    encode_partition_key(key.as_bytes(), &mut position);
    position
}

/// The first position that may be left. A reverse read searches its partition again, since postings ascend.
fn resume_position(resume: &Position, order: Order) -> Vec<u8> {
    let partition = partition_position(resume.token, &resume.key);
    match (&resume.clustering, order) {
        (None, _) => prefix_end(&partition),
        (Some(_), Order::Reverse) => partition,
        (Some(clustering), Order::Forward) => {
            let [partition, kind, clustering] = RowKey {
                partition: &partition,
                clustering: Some(clustering),
                part: None,
            }
            .position();
            [partition, kind, clustering, &[0]].concat()
        }
    }
}

impl Segment {
    fn new(tokens: SpaceRange, key: Option<&PartitionKey>, command: &ReadCommand) -> Self {
        let (mut start, end) = match key {
            Some(key) => {
                let start = partition_position(tokens.first, key);
                let end = prefix_end(&start);
                (start, Some(end))
            }
            None => (
                encode_token(tokens.first).to_vec(),
                tokens.last.next().map(|next| encode_token(next).to_vec()),
            ),
        };
        if let Some(resume) = command
            .resume
            .as_deref()
            .filter(|resume| key.is_none_or(|key| *key == resume.key))
        {
            start = start.max(resume_position(resume, command.order));
        }
        Self {
            space: tokens.space,
            start,
            end,
            sets: Vec::new(),
            unflushed_rows: 0,
            tokens,
            key: key.cloned(),
        }
    }

    pub(super) const fn index(&self, lookup: &Lookup) -> IndexId {
        IndexId {
            space: self.space,
            number: lookup.index,
        }
    }

    pub(super) fn sets(&self, lookup: &Lookup) -> impl Iterator<Item = &PostingSet> {
        let sets = self
            .sets
            .iter()
            .filter(|(number, _)| *number == lookup.index);
        sets.map(|(_, set)| set)
    }

    pub(super) fn is_behind(&self, position: &[u8]) -> bool {
        self.end.as_deref().is_some_and(|end| position >= end)
    }

    /// The keys of its entries in the engine, the end excluded.
    pub(super) fn entry_bounds(&self) -> (Vec<u8>, Vec<u8>) {
        let space = self.space.0.to_be_bytes();
        let key = |position: &[u8]| [&space, position].concat();
        (
            key(&self.start),
            self.end.as_deref().map_or_else(|| prefix_end(&space), key),
        )
    }

    /// Takes the posting sets of an index along. Returns whether every memtable with rows here has one.
    fn add_sets(&mut self, id: IndexId, memtables: &[&impl IndexedMemtable]) -> bool {
        let mut rows = 0;
        for memtable in memtables
            .iter()
            .filter(|memtable| memtable.has_some_of(&[self.tokens]))
        {
            let Some(set) = memtable.postings().set(id) else {
                return false;
            };
            rows += match &self.key {
                Some(key) => memtable.row_count(self.space, self.tokens.first, key),
                None => set.lock().len(),
            };
            self.sets.push((id.number, PostingSet::clone(set)));
        }
        self.unflushed_rows = self.unflushed_rows.max(rows);
        true
    }
}

/// The posting sets of a shard's memtables, taken in the same poll as a snapshot of the engine.
///
/// Taking them reads nothing, so the search can begin on another thread.
pub struct UnflushedPostings {
    /// In the order of the command.
    segments: Vec<Segment>,
    lookups: Vec<Lookup>,
    /// For each index that is looked up, its number and how many of the first segments have its sets.
    segments_with_sets: Vec<(u32, usize)>,
    indexes: ThreadIndexes,
}

/// The posting sets of a shard's memtables, and the snapshot of the engine that goes with them.
pub struct IndexSnapshot {
    pub(super) reader: Reader,
    /// In the order of the command.
    pub(super) segments: Vec<Segment>,
    /// Those whose postings are complete in all segments.
    pub(super) lookups: Vec<Lookup>,
    /// A lookup was left out because its index is not built yet.
    pub is_building: bool,
}

impl UnflushedPostings {
    /// `indexes` must be loaded after the snapshot was taken: the postings of a dropped index go at any time.
    pub fn new(
        (table, command, owned_ranges): (&Table, &ReadCommand, &[SpaceRange]),
        lookups: &[Lookup],
        memtables: &[&impl IndexedMemtable],
        indexes: ThreadIndexes,
    ) -> Result<Self, StorageError> {
        let mut postings = Self {
            segments: Vec::new(),
            lookups: Vec::new(),
            segments_with_sets: Vec::new(),
            indexes,
        };
        let mut takes_ranges = true;
        match &command.partitions {
            Partitions::Keys(keys) if keys.len() > KEYS_MAX => return Ok(postings),
            Partitions::Keys(keys) => {
                // Each partition would cost all postings of a range.
                takes_ranges = keys.len() == 1;
                let resumed = command
                    .resume
                    .as_ref()
                    .and_then(|resume| keys.iter().position(|key| *key == resume.key));
                for key in keys.iter().skip(resumed.unwrap_or(0)) {
                    let token = table.token(key);
                    let space = space_of(owned_ranges, token)
                        .ok_or(StorageError::TokenNotOwned { token })?;
                    let tokens = SpaceRange {
                        space,
                        first: token,
                        last: token,
                    };
                    postings
                        .segments
                        .push(Segment::new(tokens, Some(key), command));
                }
            }
            Partitions::Range { .. } => {
                let ranges = wanted_ranges(command, owned_ranges).into_iter();
                postings
                    .segments
                    .extend(ranges.map(|tokens| Segment::new(tokens, None, command)));
            }
        }
        for lookup in lookups
            .iter()
            .filter(|lookup| takes_ranges || matches!(lookup.terms, TermSet::Exact(_)))
        {
            let mut earlier = postings.lookups.iter();
            if !earlier.any(|earlier| earlier.index == lookup.index) {
                let mut segments = postings.segments.iter_mut();
                let lacking = segments.position(|segment| {
                    let id = segment.index(lookup);
                    !segment.add_sets(id, memtables)
                });
                let count = lacking.unwrap_or(usize::MAX);
                postings.segments_with_sets.push((lookup.index, count));
            }
            postings.lookups.push(lookup.clone());
        }
        Ok(postings)
    }

    /// Reads in the snapshot how far the indexes are built.
    pub fn with_snapshot(self, reader: Reader) -> Result<IndexSnapshot, StorageError> {
        let mut snapshot = IndexSnapshot {
            reader,
            segments: self.segments,
            lookups: self.lookups,
            is_building: false,
        };
        for (number, with_sets) in self.segments_with_sets {
            if !snapshot.is_complete(number, with_sets, &self.indexes)? {
                snapshot.lookups.retain(|lookup| lookup.index != number);
            }
        }
        Ok(snapshot)
    }
}

impl IndexSnapshot {
    /// Whether any lookup can be searched.
    pub fn has_lookups(&self) -> bool {
        !self.lookups.is_empty()
    }

    /// Whether an index is complete in all segments, of which the first `with_sets` have its sets.
    fn is_complete(
        &mut self,
        number: u32,
        with_sets: usize,
        indexes: &Indexes,
    ) -> Result<bool, StorageError> {
        let mut built = None;
        for (at, segment) in self.segments.iter().enumerate() {
            let space = segment.space;
            let id = IndexId { space, number };
            if indexes.definition(id).is_none() {
                return Ok(false);
            }
            if built != Some(id) {
                let mark = Mark::read(&self.reader, id, indexes.ignores_unicode(id))?;
                let mark = mark.filter(|_| !indexes.must_rebuild(id));
                if mark.as_ref().is_some_and(Mark::is_built) {
                    built = Some(id);
                } else if !mark.is_some_and(|mark| mark.covers(&segment.entry_bounds().1)) {
                    self.is_building = true;
                    return Ok(false);
                }
            }
            if at >= with_sets {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
