//! Where a merge writes: rows are merged with their older version, shadowed, purged, and put, deleted or left alone.
//! Where the engine takes them, ordinary rows go in as operands instead, and nothing is read.
//!
//! Everything goes into the engine's ingest at once, which lives from the first entry to the end of the merge: nothing
//! waits in memory but postings and entries of the tombstone GC index, and nothing is visible before [`Sink::finish`].
//!
//! What the engine has lost, or has damaged and cannot isolate, counts as absent here, since new rows must not
//! wait for old ones that nobody can read. Bytes that were read and make no sense are set aside, in a space of their own.

use std::collections::BTreeMap;
use std::sync::Arc;

use backend::{Engine, Ingest, ReadOptions};
use bytes::Bytes;
use cql_mutation::{Deletion, PurgePolicy, Purged, RowBuf, RowRef, Shadowed, merge, purge, shadow};
use cql_types::{Space, WriteTime};
use node_env::injected_bug;

use super::FlushContext;
use super::hidden::HiddenEntries;
use super::list_time::ListTime;
use super::stored_metadata::NumberChange;
use super::turn::Turn;
use crate::engine::operands::rule::{BlindWrite, OperandRule};
use crate::error::StorageError;
use crate::index::flush::PostingsBuffer;
use crate::layout::VALUE_MAX;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::{CUT_KEY_BYTES, Reader, Writer};
use crate::layout::metadata_keys::{MetadataKey, encode_damaged, encode_gc_row_key};
use crate::layout::value::{decode_number, encode_number};
use crate::losses::SinceLoss;
use crate::metrics::stats::NodeCounters;
use crate::read::row_cache::{ChangedKeys, RowCache};
use crate::scheduling::cpu_priority::{TimeSlice, Urgency};
use crate::statistics::observer::Observer;
use crate::statistics::shared::Statistics;

/// The output of one merge, and its state of the engine.
pub(crate) struct Sink {
    /// The engine as it was when the merge began; nobody writes its locked tokens meanwhile.
    pub(crate) reader: Reader,
    /// The same, for rows whose blocks are not worth caching; made when the first one comes.
    bypassing: Option<Reader>,
    /// The last key that `bypassing` has prefetched.
    prefetched_to: Vec<u8>,
    /// What `reader` reads, unless that is the files of an import.
    pub(crate) stored: SinceLoss,
    /// There are none without a loss, and none among the files of an import.
    hidden: Option<HiddenEntries>,
    /// There is none if the engine takes no operands.
    operands: Option<OperandRule>,
    engine: Arc<dyn Engine>,
    /// Begun with the first entry.
    writer: Option<Writer>,
    pub(crate) turn: Turn,
    row_cache: Arc<RowCache>,
    pub(super) changed: ChangedKeys,
    pub(crate) postings: PostingsBuffer,
    /// What lies behind all partitions in key order: values, or nothing to delete an entry.
    last: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    metadata: Vec<(Vec<u8>, NumberChange)>,
    /// For each space the largest write time of anything that was purged.
    purged: BTreeMap<Space, WriteTime>,
    pub(crate) stats: MergeStats,
    pub(super) statistics: Arc<Statistics>,
    observer: Observer,
    slice: TimeSlice,
    /// The row that was merged last.
    scratch: Vec<u8>,
    /// Rows that lost something to a deletion or a purge.
    trimmed: u64,
    /// The install also removes this node's earlier entries, which `reader` does not see.
    replaces_range: bool,
}

/// Counts of a merge; added to the node's only when it is installed.
#[derive(Debug, Default)]
pub(crate) struct MergeStats {
    /// Rows merged.
    pub(crate) rows: u64,
    /// Rows among them that were written as operands.
    operands: u64,
    /// Rows whose stored version was looked up.
    lookups: u64,
    /// Rows among those merged of which the engine had an older version.
    pub(super) with_older: u64,
    /// Rows of which nothing was left.
    pub(crate) dropped: u64,
    /// Older rows that a range or partition tombstone removed or trimmed.
    pub(super) shadowed: u64,
    /// Range and partition tombstones purged.
    pub(crate) tombstones_purged: u64,
    /// Older values that could not be read.
    damaged: u64,
    /// Bytes of keys and values written.
    bytes: u64,
}

impl MergeStats {
    fn count(self, counters: &NodeCounters) {
        counters.rows_merged.add(self.rows);
        counters.operands.add(self.operands);
        counters.row_lookups.add(self.lookups);
        counters.rows_with_older.add(self.with_older);
        counters.rows_dropped.add(self.dropped);
        counters.rows_shadowed.add(self.shadowed);
        counters.tombstones_purged.add(self.tombstones_purged);
        counters.damaged.add(self.damaged);
        counters.bytes_written.add(self.bytes);
    }
}

/// The row before and after.
pub(super) struct RowChange<'a> {
    pub(super) key: &'a [u8],
    pub(super) older: Option<&'a Bytes>,
    pub(super) newer: RowRef<'a>,
    pub(super) deletion: Option<Deletion>,
}

impl Sink {
    /// Takes the snapshot of the engine; the job must have its lock.
    pub(super) fn new(context: &FlushContext) -> Self {
        Self::with_reader(context, None)
    }

    /// Merges with the files of an import, which `reader` reads, and writes to the ingest that ends
    /// it. `changed` has their keys.
    pub(super) fn onto_files(
        context: &FlushContext,
        reader: Reader,
        ingest: Box<dyn Ingest>,
        changed: ChangedKeys,
    ) -> Self {
        Self {
            bypassing: Some(reader.clone()),
            writer: Some(Writer::new(ingest, reader.clone())),
            changed,
            hidden: None,
            replaces_range: !injected_bug!(context.bugs, FilesKeepShadowedRows),
            ..Self::with_reader(context, Some(reader))
        }
    }

    fn with_reader(context: &FlushContext, reader: Option<Reader>) -> Self {
        let stored = SinceLoss::new(&context.engine, &context.catalogs.spaces, context.bugs);
        let reader = reader.unwrap_or_else(|| stored.reader());
        let postings = PostingsBuffer::new(&context.catalogs.indexes, context.bugs);
        let operands = context.catalogs.statistics.supports_merge.then(|| {
            let thresholds = context.catalogs.statistics.large_data.lock().thresholds();
            let indexes = Arc::clone(&postings.indexes);
            OperandRule::new(
                reader.clone(),
                indexes,
                context.part_bytes,
                thresholds,
                context.bugs,
            )
        });
        Self {
            reader,
            bypassing: None,
            prefetched_to: Vec::new(),
            hidden: HiddenEntries::new(&stored),
            stored,
            operands,
            engine: Arc::clone(&context.engine),
            writer: None,
            turn: Turn::new(context.memory.clone()),
            row_cache: Arc::clone(&context.row_cache),
            changed: ChangedKeys::default(),
            postings,
            last: BTreeMap::new(),
            metadata: Vec::new(),
            purged: BTreeMap::new(),
            stats: MergeStats::default(),
            statistics: Arc::clone(&context.catalogs.statistics),
            observer: Observer::of_ingest(&context.catalogs.statistics),
            slice: TimeSlice::new(&context.cpu_priority, Urgency::NONE),
            scratch: Vec::new(),
            trimmed: 0,
            replaces_range: false,
        }
    }

    /// For merges that no write makes urgent, and that must end on a busy CPU too.
    pub(crate) fn of_background_work(context: &FlushContext) -> Self {
        Self {
            slice: TimeSlice::new(&context.cpu_priority, Urgency::MEDIUM),
            ..Self::new(context)
        }
    }

    /// The stored value of a key, as far as it can be read.
    pub(super) fn older(&mut self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.look_up(key, false)
    }

    /// As [`Sink::older`], for a row with an empty clustering key. Lookups of such rows touch blocks all over the table, and
    /// would fill the block cache with them.
    pub(super) fn older_bare_row(
        &mut self,
        key: &[u8],
        newer: RowRef<'_>,
    ) -> Result<Option<Bytes>, StorageError> {
        self.look_up(key, self.row_cache.replaces_block(newer.as_bytes()))
    }

    fn look_up(&mut self, key: &[u8], bypass_cache: bool) -> Result<Option<Bytes>, StorageError> {
        self.slice.count_entry();
        self.stats.lookups += 1;
        // An error is met again below.
        if (bypass_cache || key <= self.prefetched_to.as_slice())
            && !self.stored.is_lost(key)
            && let Ok(older) = self.bypassing().get(key)
        {
            return Ok(older);
        }
        match self.reader.get(key) {
            Err(error) if error.is_damage() => {
                self.damaged(key, None, &error);
                // The put that follows would hide the intact operands above the damage.
                self.reader.get_since_loss(key)
            }
            read => read,
        }
    }

    fn bypassing(&mut self) -> &Reader {
        let options = ReadOptions {
            nonblocking: false,
            bypass_cache: true,
        };
        let snapshot = || Reader::of(self.engine.snapshot_with(options));
        self.bypassing.get_or_insert_with(snapshot)
    }

    /// A guess whether a row that closely follows the last one in its space will be read.
    pub(super) fn expects_read(&self, row: RowRef<'_>) -> bool {
        (self.operands.as_ref()).is_none_or(|rule| rule.expects_read(row))
    }

    /// Announces the keys that are read next; they ascend. Returns whether the engine has a use for that.
    pub(super) fn prefetch(&mut self, keys: &[&[u8]]) -> bool {
        let is_used = self.bypassing().prefetch(keys);
        if let Some(last) = keys.last().filter(|_| is_used) {
            self.prefetched_to = last.to_vec();
        }
        is_used
    }

    /// Deletes the entries of `start..end` that a loss hides, when the merge passes them; ranges ascend.
    pub(super) fn delete_hidden(&mut self, start: &[u8], end: &[u8]) -> Result<(), StorageError> {
        match &mut self.hidden {
            Some(hidden) => hidden.add(start, end),
            None => Ok(()),
        }
    }

    /// Deletes the hidden entries that are due before `key` is written, or before the merge ends.
    #[inline]
    fn pass_hidden(&mut self, key: Option<&[u8]>) -> Result<(), StorageError> {
        while let Some(hidden) = &mut self.hidden
            && let Some(found) = hidden.next_up_to(key)?
        {
            if found.len() >= CUT_KEY_BYTES {
                self.rewrite_list(&found)?;
            } else if key != Some(found.as_slice()) {
                self.slice.count_entry();
                self.row_cache.note(&mut self.changed, &found);
                self.writer()?.delete(&found)?;
            }
        }
        Ok(())
    }

    /// Notes that a stored value is damaged, and keeps its bytes if there are any.
    pub(super) fn damaged(&mut self, key: &[u8], value: Option<&Bytes>, error: &StorageError) {
        let name = Bytes::copy_from_slice(key);
        tracing::error!(key = ?name, kept = value.is_some(), error = %error, "stored data is damaged; the flush continues without it");
        self.stats.damaged += 1;
        if let Some(value) = value {
            self.last.insert(encode_damaged(key), Some(value.to_vec()));
        }
    }

    /// Keeps a value that the engine would refuse, in pieces. No batch that the log takes has one; a merge that insisted on it
    /// would fail for ever.
    fn set_aside(&mut self, key: &[u8], value: &[u8]) {
        let name = Bytes::copy_from_slice(key);
        tracing::error!(key = ?name, bytes = value.len(), max = VALUE_MAX, "a value is too large to be stored; it is quarantined, and reads will not return it");
        self.stats.damaged += 1;
        for (number, piece) in (0_u32..).zip(value.chunks(VALUE_MAX / 4)) {
            let key = [&encode_damaged(key)[..], &number.to_be_bytes()].concat();
            self.last.insert(key, Some(piece.to_vec()));
        }
    }

    /// Adds an entry of the tombstone GC index.
    pub(crate) fn put_index(&mut self, entry: Vec<u8>) {
        self.last.insert(entry, Some(encode_number(0).to_vec()));
    }

    /// Has the next round of tombstone GC find out when a large row dies.
    pub(crate) fn index_large_row(&mut self, prefix: &PartitionPrefix, clustering: &[u8]) {
        let now = self.statistics.clock.purge_seconds();
        self.put_index(encode_gc_row_key(now, prefix, clustering));
    }

    /// Removes an entry that lies behind all partitions, such as one of the tombstone GC index.
    pub(crate) fn delete_last(&mut self, entry: Vec<u8>) {
        self.last.insert(entry, None);
    }

    fn writer(&mut self) -> Result<&mut Writer, StorageError> {
        Ok(match &mut self.writer {
            Some(writer) => writer,
            none => none.insert(Writer::new(self.engine.ingest()?, self.reader.clone())),
        })
    }

    /// Writes a row without reading its stored version, if the rule allows that; keys ascend. `is_visible` says that reads see
    /// its memtable until the install, so that an operand can stay in the row cache.
    #[inline]
    pub(super) fn try_blind_write(
        &mut self,
        key: &[u8],
        row: RowRef<'_>,
        is_visible: bool,
    ) -> Result<bool, StorageError> {
        // No properties tell whether a lost version was the head of a large row.
        if self.stored.is_lost(key) {
            return Ok(false);
        }
        match (self.operands.as_mut()).and_then(|rule| rule.admits(key, row)) {
            None => return Ok(false),
            Some(BlindWrite::Put) => {
                // Nothing is purged, since only a delete would then hide the stored version.
                self.stats.rows += 1;
                self.replace(key, None, Some(row.as_bytes()))?;
                return Ok(true);
            }
            Some(BlindWrite::Operand) => {}
        }
        self.slice.count_entry();
        self.pass_hidden(Some(key))?;
        self.writer()?.merge(key, row.as_bytes())?;
        self.row_cache.note(&mut self.changed, key);
        if is_visible {
            self.row_cache.merge_operand(&mut self.changed, key, row);
        }
        self.observer.observe_entry(key, None, Some(row.as_bytes()));
        self.stats.rows += 1;
        self.stats.operands += 1;
        self.stats.bytes += (key.len() + row.as_bytes().len()) as u64;
        Ok(true)
    }

    /// Puts or deletes an entry, and does nothing else; keys ascend.
    pub(super) fn write(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), StorageError> {
        self.slice.count_entry();
        if let Some(value) = value.filter(|value| value.len() > VALUE_MAX) {
            self.set_aside(key, value);
            return Ok(());
        }
        self.pass_hidden(Some(key))?;
        self.row_cache.note(&mut self.changed, key);
        let writer = self.writer()?;
        let written = match value {
            Some(value) => writer.put(key, value),
            None => writer.delete(key),
        };
        if let Err(StorageError::Engine(backend::Error::OutOfOrder)) = written {
            // The engine compares the keys anyway. As an error, this would come back with every try.
            unreachable!("a merge wrote {key:?} after a larger key");
        }
        self.stats.bytes += (key.len() + value.map_or(0, <[u8]>::len)) as u64;
        written
    }

    /// Adds a value that has no postings; keys ascend.
    pub(super) fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        if MetadataKey::decode(key).is_some() {
            let change = NumberChange::Set(decode_number(value)?);
            self.metadata.push((key.to_vec(), change));
        }
        self.write(key, Some(value))
    }

    /// Writes the list of long keys again that has this piece, without the pieces that `reader` hides; keys ascend.
    pub(super) fn rewrite_list(&mut self, piece: &[u8]) -> Result<(), StorageError> {
        self.changed.note_all();
        self.writer()?.rewrite_list(piece)
    }

    /// Raises a number that all workers write. Their ingests are installed in any order, so the engine keeps the maximum.
    pub(super) fn put_maximum(
        &mut self,
        context: &FlushContext,
        key: &[u8],
        number: u64,
    ) -> Result<(), StorageError> {
        if !context.is_concurrent || injected_bug!(context.bugs, SharedKeysWithoutMaximum) {
            return self.put(key, &encode_number(number));
        }
        let change = NumberChange::Raise(number);
        self.metadata.push((key.to_vec(), change));
        self.writer()?.merge(key, &encode_number(number))
    }

    /// Removes a key that has no postings; keys ascend.
    pub(crate) fn delete(&mut self, key: &[u8]) -> Result<(), StorageError> {
        if MetadataKey::decode(key).is_some() {
            self.metadata.push((key.to_vec(), NumberChange::Remove));
        }
        self.write(key, None)
    }

    /// Puts, deletes, or leaves a value as it is, and its postings with it.
    pub(crate) fn replace(
        &mut self,
        key: &[u8],
        older: Option<&[u8]>,
        newer: Option<&[u8]>,
    ) -> Result<(), StorageError> {
        // The older value of a lost key may not be the stored one.
        if older == newer && !self.stored.is_lost(key) {
            // A cached row that a deletion in the files shadows would return once that is purged.
            if self.replaces_range {
                self.row_cache.note(&mut self.changed, key);
            }
            // A hidden piece of its list may have the version that a purged deletion was for.
            if newer.is_none() && key.len() >= CUT_KEY_BYTES {
                self.pass_hidden(Some(key))?;
            }
            return Ok(());
        }
        if newer.is_none_or(|newer| newer.len() <= VALUE_MAX) {
            self.postings.replace(key, older, newer);
            self.observer.observe_entry(key, older, newer);
        }
        self.write(key, newer)
    }

    /// Merges a row, takes away what the deletion shadows and what the policy allows, and writes what is left.
    pub(super) fn row(
        &mut self,
        space: Space,
        policy: &PurgePolicy,
        change: RowChange<'_>,
    ) -> Result<(), StorageError> {
        let Some(older) = change.older else {
            return self.merged_row(space, policy, change);
        };
        let mut scratch = std::mem::take(&mut self.scratch);
        scratch.clear();
        merge(RowRef::trusted(older), change.newer, &mut scratch);
        let newer = RowRef::trusted(&scratch);
        let written = self.merged_row(space, policy, RowChange { newer, ..change });
        self.scratch = scratch;
        written
    }

    /// As [`Sink::row`], for a row with an empty clustering key from a memtable that reads see. It stays in the row cache.
    pub(super) fn visible_bare_row(
        &mut self,
        space: Space,
        policy: &PurgePolicy,
        change: RowChange<'_>,
    ) -> Result<(), StorageError> {
        let (key, has_older, trimmed) = (change.key, change.older.is_some(), self.trimmed);
        self.row(space, policy, change)?;
        if has_older && self.trimmed == trimmed {
            self.row_cache.update(&mut self.changed, key, &self.scratch);
        }
        Ok(())
    }

    /// As [`Sink::row`], where the newer version has the older one in it.
    pub(super) fn merged_row(
        &mut self,
        space: Space,
        policy: &PurgePolicy,
        change: RowChange<'_>,
    ) -> Result<(), StorageError> {
        self.stats.rows += 1;
        self.stats.with_older += u64::from(change.older.is_some());
        let left = self.trim(space, policy, change.newer, change.deletion);
        self.trimmed += u64::from(!matches!(left, Remainder::Same));
        let newer = match &left {
            Remainder::Same => Some(change.newer.as_bytes()),
            Remainder::Less(row) => Some(row.as_bytes()),
            Remainder::Nothing => {
                self.stats.dropped += 1;
                None
            }
        };
        self.replace(change.key, change.older.map(|older| &older[..]), newer)
    }

    fn trim(
        &mut self,
        space: Space,
        policy: &PurgePolicy,
        row: RowRef<'_>,
        deletion: Option<Deletion>,
    ) -> Remainder {
        let shadowed = match deletion.map(|deletion| shadow(row, deletion)) {
            Some(Shadowed::Gone) => return Remainder::Nothing,
            Some(Shadowed::Partly(rest)) => Some(rest),
            Some(Shadowed::Untouched) | None => None,
        };
        let view = shadowed.as_ref().map_or(row, RowBuf::as_ref);
        match (self.purge(space, policy, view), shadowed) {
            (Purged::Unchanged, None) => Remainder::Same,
            (Purged::Unchanged, Some(rest)) => Remainder::Less(rest),
            (Purged::Changed(rest), _) => Remainder::Less(rest),
            (Purged::Nothing, _) => Remainder::Nothing,
        }
    }

    /// Drops what the policy allows, and notes what it was.
    pub(crate) fn purge(&mut self, space: Space, policy: &PurgePolicy, row: RowRef<'_>) -> Purged {
        let purged = purge(row, policy);
        if purged != Purged::Unchanged
            && let Some(newest) = policy.newest_purged(row)
        {
            self.purged(space, newest);
        }
        purged
    }

    /// Notes that a tombstone of this write time was purged.
    pub(crate) fn purged(&mut self, space: Space, time: WriteTime) {
        let newest = self.purged.entry(space).or_insert(WriteTime::MIN);
        *newest = time.max(*newest);
    }

    pub(super) fn has_purged(&self) -> bool {
        !self.purged.is_empty()
    }

    /// Whether writes older than what was purged have arrived since: then nothing may be purged this time.
    pub(crate) fn purged_above_watermark(&self, watermark_of: impl Fn(Space) -> WriteTime) -> bool {
        self.purged
            .iter()
            .any(|(space, newest)| watermark_of(*space) <= *newest)
    }

    /// Installs everything: atomic, durable, visible. Without an entry there is nothing to install.
    pub(crate) fn finish(&mut self, context: &FlushContext) -> Result<(), StorageError> {
        self.pass_hidden(None)?;
        let changes_lists = self.postings.list_spaces().next().is_some();
        let list_time = changes_lists.then(|| ListTime::start(context));
        if changes_lists {
            self.renew_snapshot(context)?;
        }
        let none = PostingsBuffer::new(&context.catalogs.indexes, context.bugs);
        let mut postings = std::mem::replace(&mut self.postings, none);
        if injected_bug!(context.bugs, PostingsInSecondIngest) {
            self.install(context)?;
        }
        // It comes before the marks are merged, since damage changes one.
        postings.change_lists(context, &self.reader)?;
        // Marks are read, written and installed in this one step, so a simulation never waits here.
        let _marks = postings.changes_marks().then(|| context.marks.lock());
        postings.merge_concurrent_marks();
        postings.write(context, &mut |key, value| self.write(key, value))?;
        for (key, value) in std::mem::take(&mut self.last) {
            self.write(&key, value.as_deref())?;
        }
        let install = changes_lists.then(|| context.background.cpu_watch());
        self.install(context)?;
        self.observer.submit();
        postings.installed(context);
        if let Some(time) = list_time {
            time.count(install.as_ref(), context);
        }
        std::mem::take(&mut self.stats).count(&context.counters);
        Ok(())
    }

    /// Other flushes may have changed the lists of a vector index since this one began, and moved the members of any token.
    fn renew_snapshot(&mut self, context: &FlushContext) -> Result<(), StorageError> {
        self.stored = SinceLoss::new(&context.engine, &context.catalogs.spaces, context.bugs);
        self.reader = self.stored.reader();
        match &mut self.writer {
            Some(writer) => writer.set_older(self.reader.clone()),
            None => Ok(()),
        }
    }

    fn install(&mut self, context: &FlushContext) -> Result<(), StorageError> {
        if self.replaces_range && injected_bug!(context.bugs, FilesKeepCachedRows) {
            self.changed = ChangedKeys::default();
        }
        if let Some(writer) = self.writer.take() {
            let changed = std::mem::take(&mut self.changed);
            let give_way = || _ = self.slice.count_entry();
            let metadata = std::mem::take(&mut self.metadata);
            context.metadata.install(metadata, || {
                (self.row_cache).invalidate(changed, give_way, || writer.finish())
            })?;
            context.backlog.update(&*context.engine);
            context.compactor.wake();
        }
        Ok(())
    }
}

/// The rest of a row.
enum Remainder {
    Same,
    Less(RowBuf),
    Nothing,
}
