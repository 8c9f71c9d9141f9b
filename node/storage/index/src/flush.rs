//! The postings that a merge changes. They sort behind all rows, so they wait in memory until the end of its ingest.
//!
//! The postings of an entry follow from its key and value alone; a merge puts those that only the newer value has, and deletes
//! those that only the older one has. A cell that moves to another part of its row is both put and deleted, and the put wins.
//!
//! Memory is bounded. A merge without room for a put moves the mark back to that entry, and one without room for a delete
//! asks for a sweep; an index build then does what was left out.
//!
//! A merge also changes the postings ahead of the mark, except those of a vector index. So a slice may build any keys
//! at any time, and leaves no surplus postings if the node stops before the mark has passed them.

mod host;
#[cfg(test)]
mod tests;
mod vectors;

pub use host::{DeadTokens, FlushHost};

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use cql_mutation::{Posting, Postings, VECTOR_TERM};
use cql_schema::{Index, Table};
use cql_types::{Space, length_u32};
use node_env::{InjectedBugs, injected_bug};
use node_layout::error::StorageError;
use node_layout::key::parse_space_token;
use node_layout::long_keys::Reader;
use tokio::sync::OwnedSemaphorePermit;

use crate::catalog::{IndexCatalog, Indexes, attached};
use crate::change_bytes::{ChangeBytes, TERM_CHANGE_BYTES};
use crate::layout::{
    ENTRY_POSTINGS_BYTES_MAX, IndexId, PREFIX_BYTES, PostingValue, RowKey, StoredPosting,
};
use crate::mark::Mark;
use crate::vector::filter_cache::PostingsChange;
use crate::vector::layout::Member;
use vectors::{Entries, VectorChanges};

/// Operators set the level of these lines by this name.
const LOGGER: &str = "node_storage::flush::postings";

/// About a quarter of a millisecond of sorting.
const COMPARISONS_PER_YIELD: u64 = 1 << 14;

/// A build of a vector index ends its slice at so many vectors: about half a second.
const SLICE_VECTORS: usize = 8_192;

/// The keys of one index have 32-bit offsets. Only an allowance lets a merge come this far.
const KEYS_BYTES_MAX: usize = 1 << 31;

/// A put or delete that waits.
struct Change {
    /// The first bytes of its key, which decide most comparisons.
    front: u64,
    /// Where its key lies, without the prefix of the index.
    start: u32,
    end: u32,
    value: Option<PostingValue>,
}

const _: () = assert!(size_of::<Change>() <= TERM_CHANGE_BYTES);

impl Change {
    fn key<'k>(&self, keys: &'k [u8]) -> &'k [u8] {
        let key = keys.get(self.start as usize..self.end as usize);
        key.unwrap_or_default()
    }
}

/// The changes of one index.
#[derive(Default)]
struct Changes {
    keys: Vec<u8>,
    changes: Vec<Change>,
    /// Most of the changes are in sorted runs.
    has_runs: bool,
    /// A vector index forgets its lists.
    drops_header: bool,
    vectors: VectorChanges,
    /// What `vectors` has changed in the lists.
    entries: Entries,
}

impl Changes {
    /// Returns the bytes that it takes.
    fn push(&mut self, key: [&[u8]; 5], value: Option<PostingValue>) -> usize {
        let start = self.keys.len();
        key.iter()
            .for_each(|part| self.keys.extend_from_slice(part));
        let front = self.keys.get(start..).and_then(<[u8]>::first_chunk);
        self.changes.push(Change {
            front: front.map_or(0, |front| u64::from_be_bytes(*front)),
            start: length_u32(start),
            end: length_u32(self.keys.len()),
            value,
        });
        self.keys.len() - start + TERM_CHANGE_BYTES
    }

    fn append(&mut self, other: Self) {
        assert_eq!(other.vectors.len(), 0, "vectors are gathered by one thread");
        let offset = self.keys.len();
        self.keys.extend_from_slice(&other.keys);
        let moved = other.changes.into_iter().map(|change| Change {
            start: length_u32(offset + change.start as usize),
            end: length_u32(offset + change.end as usize),
            ..change
        });
        self.changes.extend(moved);
        self.has_runs = true;
    }

    /// Sorts them by key, a put before a delete.
    fn sort(&mut self, yield_cpu: impl Fn()) {
        let mut comparisons = 0_u64;
        let keys = &self.keys;
        let compare = |a: &Change, b: &Change| {
            comparisons += 1;
            if comparisons.is_multiple_of(COMPARISONS_PER_YIELD) {
                yield_cpu();
            }
            let by_key = a.front.cmp(&b.front);
            let by_key = by_key.then_with(|| a.key(keys).cmp(b.key(keys)));
            by_key.then_with(|| a.value.is_none().cmp(&b.value.is_none()))
        };
        // Only the stable sort merges runs, and only the other one needs no memory.
        if self.has_runs {
            self.changes.sort_by(compare);
        } else {
            self.changes.sort_unstable_by(compare);
        }
    }

    fn write(
        mut self,
        id: IndexId,
        host: &impl FlushHost,
        write: &mut WriteEntry<'_>,
    ) -> Result<(), StorageError> {
        self.sort(|| host.yield_cpu());
        let keys = &self.keys;
        self.changes
            .dedup_by(|a, b| a.front == b.front && a.key(keys) == b.key(keys));
        let (mut key, mut value) = (id.key(&[]), Vec::new());
        for change in &self.changes {
            key.truncate(PREFIX_BYTES);
            key.extend_from_slice(change.key(keys));
            value.clear();
            change
                .value
                .iter()
                .for_each(|posting| posting.encode(&mut value));
            write(&key, change.value.map(|_| value.as_slice()))?;
        }
        Ok(())
    }
}

/// Puts a value or deletes a key; keys ascend.
pub type WriteEntry<'a> = dyn FnMut(&[u8], Option<&[u8]>) -> Result<(), StorageError> + 'a;

/// The changes to postings and marks in one merge.
pub struct PostingsBuffer {
    catalog: Arc<IndexCatalog>,
    /// As of the beginning of the merge.
    pub indexes: Arc<Indexes>,
    /// The marks that change; `None` removes one.
    marks: BTreeMap<IndexId, Option<Mark>>,
    /// The requested rebuilds that begin with this merge.
    pub restarted: Vec<IndexId>,
    /// For each index, the key from which it leaves the postings as they are.
    skipped: BTreeMap<IndexId, Vec<u8>>,
    /// The keys that it builds beside other slices.
    built: Option<(IndexId, Range<Vec<u8>>)>,
    changes: BTreeMap<IndexId, Changes>,
    /// The space of the last entry, and its table if it has postings.
    space: (Space, Option<Arc<Table>>),
    put_bytes: usize,
    deleted_bytes: usize,
    /// What it may take beside its shares, because its memtable has reserved that.
    pub allowance: ChangeBytes,
    /// Shares of the memory for postings, beside its own.
    borrowed: Vec<OwnedSemaphorePermit>,
    /// They last until its postings are installed, or it has failed.
    announced: Vec<PostingsChange>,
    /// Postings put and deleted.
    counts: (u64, u64),
    older: Postings,
    newer: Postings,
    bugs: InjectedBugs,
}

impl PostingsBuffer {
    /// Begins a merge, which then shows it each entry that it [replaces](Self::replace).
    pub fn new(catalog: &Arc<IndexCatalog>, bugs: InjectedBugs) -> Self {
        Self {
            indexes: catalog.load(),
            catalog: Arc::clone(catalog),
            marks: BTreeMap::new(),
            restarted: Vec::new(),
            skipped: BTreeMap::new(),
            built: None,
            changes: BTreeMap::new(),
            space: (Space::STORE, None),
            put_bytes: 0,
            deleted_bytes: 0,
            allowance: ChangeBytes::default(),
            borrowed: Vec::new(),
            announced: Vec::new(),
            counts: (0, 0),
            older: Postings::default(),
            newer: Postings::default(),
            bugs,
        }
    }

    /// The mark as this merge leaves it.
    pub fn mark(&self, id: IndexId) -> Option<&Mark> {
        match self.marks.get(&id) {
            Some(changed) => changed.as_ref(),
            None => self.indexes.marks().get(&id),
        }
    }

    /// Replaces the mark with this merge; `None` removes it.
    pub fn set_mark(&mut self, id: IndexId, mark: Option<Mark>) {
        if self.mark(id) != mark.as_ref() {
            self.marks.insert(id, mark);
        }
    }

    /// Stores that no entry of an index can be trusted. The merge must change nothing else of it.
    pub fn start_over(&mut self, id: IndexId) {
        self.skip_from(id, &[]);
        self.changes.entry(id).or_default().drops_header = true;
    }

    /// Leaves the postings of the entries from this key on to a build and a sweep.
    fn skip_from(&mut self, id: IndexId, key: &[u8]) {
        let unbuilt = self.mark(id).and_then(|mark| mark.build_from.as_deref());
        let mark = Mark::stale_from(unbuilt.map_or(key, |from| from.min(key)));
        // Even a mark that stays as it is counts as changed, since a slice may move it meanwhile.
        self.marks.insert(id, Some(mark));
        self.skipped.insert(id, key.to_vec());
    }

    /// It has the postings of these keys, which may lie ahead of the mark. If it `moves_mark`, the
    /// mark goes as far as this and the earlier slices have left no gap.
    pub fn add_built(&mut self, id: IndexId, keys: Range<Vec<u8>>, moves_mark: bool) {
        self.built = Some((id, keys));
        if let Some(mark) = self.mark(id).filter(|_| moves_mark).cloned() {
            self.marks.insert(id, Some(mark));
        }
    }

    /// The memory that its postings take.
    #[inline]
    pub const fn bytes(&self) -> usize {
        self.put_bytes + self.deleted_bytes
    }

    /// The [bytes](Self::bytes) at which it is half full.
    #[inline]
    pub fn half_bytes(&self) -> usize {
        self.catalog.share_bytes.div_ceil(2)
    }

    /// Sorts its postings, so that the buffer to which they are [appended](Self::append) need only merge them.
    pub fn sort(&mut self, yield_cpu: impl Fn()) {
        for changes in self.changes.values_mut() {
            changes.sort(&yield_cpu);
        }
    }

    /// Takes the postings that another thread has gathered for a build.
    ///
    /// # Panics
    /// The other buffer changes marks or vectors.
    pub fn append(&mut self, other: Self) {
        assert!(!other.changes_marks(), "marks are changed by one thread");
        self.put_bytes += other.put_bytes;
        self.deleted_bytes += other.deleted_bytes;
        for (id, changes) in other.changes {
            self.changes.entry(id).or_default().append(changes);
        }
    }

    /// Whether a build has gathered enough for one ingest.
    #[inline]
    pub fn is_half_full(&self) -> bool {
        self.bytes() >= self.half_bytes()
            || self
                .changes
                .values()
                .any(|changes| changes.vectors.len() >= SLICE_VECTORS)
    }

    /// An entry of a table gets another value.
    #[inline]
    pub fn replace(&mut self, key: &[u8], older: Option<&[u8]>, newer: Option<&[u8]>) {
        if !self.indexes.marks().is_empty() {
            self.replace_indexed(key, older, newer);
        }
    }

    fn replace_indexed(&mut self, key: &[u8], older: Option<&[u8]>, newer: Option<&[u8]>) {
        let Some((space, _)) = parse_space_token(key) else {
            return;
        };
        if space != self.space.0 {
            self.enter(space);
        }
        let Some(table) = self.space.1.take() else {
            return;
        };
        if let Some(row) = RowKey::of_entry(&table, key) {
            for index in attached(&table) {
                let id = IndexId {
                    space,
                    number: index.number,
                };
                if !self.changes_postings(id, index, key) {
                    continue;
                }
                self.borrow_memory();
                if self.is_full(id) {
                    self.skip_from(id, key);
                } else {
                    self.add(id, (&table, index), &row, older, newer);
                }
            }
        }
        self.space.1 = Some(table);
    }

    fn changes_postings(&self, id: IndexId, index: &Index, key: &[u8]) -> bool {
        let is_skipped = self
            .skipped
            .get(&id)
            .is_some_and(|from| from.as_slice() <= key);
        let stops_at_mark =
            index.vector().is_some() || injected_bug!(self.bugs, IndexFlushStopsAtMark);
        !is_skipped
            && self
                .mark(id)
                .is_some_and(|mark| !stops_at_mark || mark.covers(key))
    }

    fn bytes_max(&self) -> ChangeBytes {
        let share_bytes = self.catalog.share_bytes * (1 + self.borrowed.len());
        ChangeBytes {
            puts: share_bytes + self.allowance.puts,
            deletes: share_bytes / 2 + self.allowance.deletes,
        }
    }

    fn is_full(&self, id: IndexId) -> bool {
        let has_too_many_keys = |changes: &Changes| changes.keys.len() > KEYS_BYTES_MAX;
        self.put_bytes > self.bytes_max().puts
            || self.changes.get(&id).is_some_and(has_too_many_keys)
    }

    /// Takes the shares that it needs, as far as other merges have left any.
    fn borrow_memory(&mut self) {
        while (self.put_bytes > self.bytes_max().puts
            || self.deleted_bytes > self.bytes_max().deletes)
            && let Ok(share) = Arc::clone(&self.catalog.spare_shares).try_acquire_owned()
        {
            self.borrowed.push(share);
        }
    }

    /// Whether the merge writes any mark.
    pub fn changes_marks(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Adds to its marks what other merges have changed in them since it began. From here until it is
    /// [installed](Self::installed), no other merge may change a mark.
    pub fn merge_concurrent_marks(&mut self) {
        let now = self.catalog.load();
        self.marks.retain(|id, ours| {
            match (self.indexes.marks().get(id), now.marks().get(id), ours) {
                // The index was dropped, and its postings are gone.
                (Some(_), None, _) => return false,
                (Some(before), Some(theirs), Some(ours)) => ours.merge(before, theirs),
                (None, ..) | (_, _, None) => {}
            }
            true
        });
        if injected_bug!(self.bugs, IndexMarkPassesSkippedRows) {
            self.skipped.clear();
        }
        for (id, key) in &self.skipped {
            if let Some(Some(mark)) = self.marks.get_mut(id)
                && mark.covers(key)
            {
                mark.build_from = Some(key.clone());
            }
        }
        if let Some((id, keys)) = &self.built
            && let Some(Some(mark)) = self.marks.get_mut(id)
            && let Some(from) = mark.build_from.take()
        {
            let mut built = now.built_keys(*id);
            built.add(keys.clone());
            mark.build_from = built.first_gap(id.space, &from).map(|gap| gap.start);
        }
    }

    /// The merge comes to another space. An index whose postings it cannot compute must be built again.
    fn enter(&mut self, space: Space) {
        let indexes = Arc::clone(&self.indexes);
        for (&id, mark) in indexes.marks_of(space) {
            if indexes.is_dropped(id) {
                self.set_mark(id, Some(Mark::stale()));
            } else if !mark.is_current() || indexes.definition(id).is_none() {
                self.skip_from(id, &[]);
            }
        }
        self.space = (
            space,
            indexes
                .table(space)
                .filter(|_| indexes.has_postings(space))
                .cloned(),
        );
    }

    /// Adds the difference between the postings of two values of an entry.
    pub fn add(
        &mut self,
        id: IndexId,
        (table, index): (&Table, &Index),
        row: &RowKey<'_>,
        older: Option<&[u8]>,
        newer: Option<&[u8]>,
    ) {
        for (postings, value) in [(&mut self.older, older), (&mut self.newer, newer)] {
            match value.and_then(|value| row.with_value(value)) {
                Some(row) => postings.set(table, index, &row, ENTRY_POSTINGS_BYTES_MAX),
                None => postings.clear(),
            }
        }
        let deleted_bytes_max = self.bytes_max().deletes;
        let changes = self.changes.entry(id).or_default();
        let [partition, kind, clustering] = row.position();
        let mut push = |mut posting: Posting<'_>, is_put: bool| {
            if index.vector().is_some() && posting.term == VECTOR_TERM {
                let position = &row.position().concat();
                return match (
                    Member::of(&StoredPosting { posting, position }),
                    self.newer.vector(),
                ) {
                    (Some(member), Some(vector)) if is_put => {
                        changes.vectors.put(id, member, vector)
                    }
                    (Some(member), _) => changes.vectors.delete(member.posting_key(id)),
                    (None, _) => unreachable!("the path of {posting:?} is no digest"),
                };
            }
            if injected_bug!(self.bugs, PostingWithoutPath) {
                posting.path = &[];
            }
            changes.push(
                [posting.term, partition, kind, clustering, posting.path],
                is_put.then(|| PostingValue::of(&posting)),
            )
        };
        let mut leaves_surplus = false;
        {
            let (mut older, mut newer) =
                (self.older.iter().peekable(), self.newer.iter().peekable());
            loop {
                let order = match (older.peek(), newer.peek()) {
                    (None, None) => break,
                    (Some(_), None) => Ordering::Less,
                    (None, Some(_)) => Ordering::Greater,
                    (Some(old), Some(new)) => (old.term, old.path).cmp(&(new.term, new.path)),
                };
                match (
                    older.next_if(|_| order.is_le()),
                    newer.next_if(|_| order.is_ge()),
                ) {
                    (old, Some(new)) if old != Some(new) => self.put_bytes += push(new, true),
                    (Some(_), None) if self.deleted_bytes > deleted_bytes_max => {
                        leaves_surplus = true
                    }
                    (Some(old), None) => self.deleted_bytes += push(old, false),
                    _ => {}
                }
            }
        }
        if leaves_surplus {
            let mark = self.mark(id).map(Mark::with_surplus);
            self.set_mark(id, mark);
        }
    }

    /// Deletes a posting by its key.
    pub fn delete(&mut self, id: IndexId, key: &[u8]) {
        let rest = key.get(PREFIX_BYTES..).unwrap_or_default();
        let is_vector = self
            .indexes
            .definition(id)
            .is_some_and(|(_, index)| index.vector().is_some());
        let changes = self.changes.entry(id).or_default();
        self.deleted_bytes += if is_vector && rest.starts_with(VECTOR_TERM) {
            changes.vectors.delete(key.to_vec())
        } else {
            changes.push([rest, &[], &[], &[], &[]], None)
        };
    }

    /// The spaces in which it has yet to [change lists](Self::change_lists).
    pub fn list_spaces(&self) -> impl Iterator<Item = Space> {
        let changes = self.changes.iter();
        changes.filter_map(|(id, changes)| (changes.vectors.len() > 0).then_some(id.space))
    }

    /// Computes the entries of the vector indexes. One that is damaged begins anew, as rows must not wait for it.
    ///
    /// From the snapshot of `reader` until this merge is [installed](Self::installed), no other one may change their lists.
    pub fn change_lists(
        &mut self,
        context: &impl FlushHost,
        reader: &Reader,
    ) -> Result<(), StorageError> {
        for (&id, changes) in &mut self.changes {
            if changes.drops_header {
                changes.entries = Entries::without_header(id);
            }
            let vectors = std::mem::take(&mut changes.vectors);
            let definition = self.indexes.definition(id).filter(|_| vectors.len() > 0);
            let Some((table, index, options)) =
                definition.and_then(|(table, index)| Some((table, index, index.vector()?)))
            else {
                continue;
            };
            // Only a rebuild may overlook lost entries, since it writes them all again, and only if the engine cannot end the loss.
            // Any other merge would take a lost header for an empty index, and searches would then miss rows without an error.
            let strict = Reader::new(context.engine());
            let is_rebuilding = self.indexes.was_damaged(id)
                && !self.indexes.marks().get(&id).is_some_and(Mark::is_built);
            let lists = if is_rebuilding && context.engine().damage().lost.is_empty() {
                reader
            } else {
                &strict
            };
            changes.entries = match vectors.apply(
                id,
                (table, index, options),
                context,
                &self.catalog.vectors,
                [reader, lists],
            ) {
                Err(error) if error.is_damage_or_loss() => {
                    self.catalog.report_damage(id);
                    tracing::error!(target: LOGGER, keyspace = %table.keyspace, index = %index.name, %error, "a vector index cannot be read; rebuilding it, and scanning meanwhile");
                    self.marks.insert(id, Some(Mark::stale()));
                    Entries::without_header(id)
                }
                changed => changed?,
            };
        }
        Ok(())
    }

    /// Writes everything, in key order. It must have [changed the lists](Self::change_lists).
    pub fn write(
        &mut self,
        context: &impl FlushHost,
        write: &mut WriteEntry<'_>,
    ) -> Result<(), StorageError> {
        for (id, mark) in &self.marks {
            let ignores_unicode = self.indexes.ignores_unicode(*id);
            let value = mark.as_ref().map(|mark| mark.encode(ignores_unicode));
            write(&Mark::key(*id), value.as_deref())?;
        }
        for (id, mut changes) in std::mem::take(&mut self.changes) {
            let filters = &self.catalog.vectors.filters;
            self.announced.push(filters.announce_change(id));
            let mut counted = |key: &[u8], value: Option<&[u8]>| {
                *if value.is_some() {
                    &mut self.counts.0
                } else {
                    &mut self.counts.1
                } += 1;
                write(key, value)
            };
            let entries = std::mem::take(&mut changes.entries);
            changes.write(id, context, &mut counted)?;
            entries.write(id, &mut counted)?;
        }
        Ok(())
    }

    /// What was written is in the engine.
    pub fn installed(self, context: &impl FlushHost) {
        context.count_postings(self.counts.0, self.counts.1);
        self.publish();
    }

    fn publish(self) {
        if let Some((id, keys)) = self.built {
            self.catalog.add_built(id, keys);
        }
        for (id, from) in &self.skipped {
            self.catalog.forget_built(*id, from);
        }
        self.catalog.installed(self.marks, &self.restarted);
    }
}
