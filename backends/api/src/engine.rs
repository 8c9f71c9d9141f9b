//! The traits of an open engine: writing, reading and maintenance.
//!
//! Every method may be called from any thread at any time (C17) and may block for the disk.
//! The clause numbers refer to [`contract`](crate::contract).

pub(crate) mod files;
pub(crate) mod live_file;
pub(crate) mod pieces;

use std::ops::{Bound, ControlFlow, Range};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use self::files::{Export, FileRange, Import};
use self::live_file::LiveFile;
use self::pieces::Piece;
use crate::budget::DiskBudget;
use crate::capability::Capability;
use crate::changes::Changes;
use crate::error::Error;
use crate::properties::Sstable;

/// A key and its value.
pub type Entry = (Bytes, Bytes);

/// An open engine: one ordered map from bytes to bytes.
///
/// A value that an engine hands out shares the engine's block: cloning costs a reference count, and holding a small
/// value holds its whole block (some KiB), so long-lived holders copy what they keep.
pub trait Engine: Send + Sync {
    /// The newest value of `key`, or `None`.
    ///
    /// The same as `snapshot().get(key)`, but cheaper.
    ///
    /// # Errors
    /// [`Error::Corrupt`] when the bytes on disk are damaged, [`Error::Io`], [`Error::Closed`].
    /// A key that is too long or empty is never there: `None`.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// The map as it is now, unchanged for as long as the snapshot lives (C5).
    ///
    /// Cheap (a few reference counts); does not touch the disk and does not wait for an install (C16).
    /// It pins the files it reads, so drop it early.
    fn snapshot(&self) -> Arc<dyn Snapshot>;

    /// As [`snapshot`](Self::snapshot), for reads that must not wait for the disk or fill the cache (C33).
    ///
    /// The default ignores the options, so a shard waits for this engine's disk.
    fn snapshot_with(&self, _options: ReadOptions) -> Arc<dyn Snapshot> {
        self.snapshot()
    }

    /// A salvage snapshot: as [`snapshot`](Self::snapshot), but keys lost to corruption are absent instead of an error, so
    /// that a flush can overwrite them (C31).
    fn survivors(&self) -> Arc<dyn Snapshot> {
        self.snapshot()
    }

    /// A sequence number that divides the ingests which have finished from all later ones (C43).
    /// It does not touch the disk.
    ///
    /// `None`, the default, without [`Feature::Changes`](crate::Feature::Changes)
    /// or when the engine is closed.
    fn sequence(&self) -> Option<u64> {
        None
    }

    /// What was ingested since [`sequence`](Self::sequence) returned this number (C43). It does not
    /// touch the disk, and is `None` where that method is.
    fn changes_since(&self, _sequence: u64) -> Option<Arc<dyn Changes>> {
        None
    }

    /// The damage that the engine knows of. Cheap; an engine that cannot isolate damage reports none.
    fn damage(&self) -> Damage {
        Damage::default()
    }

    /// Declares that the keys `restored` of `lost`, one of [`Damage::lost`], are complete again. Durable when it returns.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Closed`].
    fn mark_restored(
        &self,
        _lost: &Range<Vec<u8>>,
        _restored: &Range<Vec<u8>>,
    ) -> Result<(), Error> {
        Ok(())
    }

    /// Begins the only write there is: a sorted batch, installed whole by [`Ingest::finish`].
    ///
    /// An engine may do a compaction step first when the caller let too many runs pile up; see [`Stats::runs_limit`].
    ///
    /// # Errors
    /// [`Error::IngestInProgress`] while another ingest lives (C13), [`Error::Io`], [`Error::Closed`].
    fn ingest(&self) -> Result<Box<dyn Ingest>, Error>;

    /// Begins to read a range as it is stored now, for an engine with the same
    /// [file format](crate::Factory::file_format) (C41). It does not touch the disk.
    ///
    /// # Errors
    /// [`Error::Lost`] if keys of the range are lost, [`Error::Closed`]. [`Error::Io`], the default,
    /// without a file format.
    fn export_range(&self, _range: &FileRange) -> Result<Arc<dyn Export>, Error> {
        Err(Error::no_file_format())
    }

    /// Begins to receive the chunks of an export (C42). It does not touch the disk.
    ///
    /// # Errors
    /// [`Error::Closed`]. [`Error::Io`], the default, without a file format.
    fn import_range(&self, _range: &FileRange) -> Result<Box<dyn Import>, Error> {
        Err(Error::no_file_format())
    }

    /// The pieces that make up a range now, the oldest first (C47). It reads no entries, and ignores
    /// the ID of the range.
    ///
    /// # Errors
    /// [`Error::Lost`] if keys of the range are lost, [`Error::Closed`]. [`Error::Io`], the default,
    /// without [`Feature::Pieces`](crate::Feature::Pieces).
    fn pieces(&self, _range: &FileRange) -> Result<Vec<Arc<dyn Piece>>, Error> {
        Err(Error::no_pieces())
    }

    /// Begins to receive all chunks of the [pieces](Self::pieces) with these IDs, in this order (C48).
    /// The range has the bounds with which they were listed, and any prefix and ID. It does not touch the disk.
    ///
    /// [`Import::snapshot`] then reads their merge, without an install.
    ///
    /// # Errors
    /// [`Error::Closed`]. [`Error::Io`], the default, without
    /// [`Feature::Pieces`](crate::Feature::Pieces).
    fn import_pieces(&self, _range: &FileRange, _ids: &[u128]) -> Result<Box<dyn Import>, Error> {
        Err(Error::no_pieces())
    }

    /// Declares that nobody will ever read or write a key in `start..end` again (C23).
    ///
    /// `end: None` means to the end of the map.
    /// Whole files go at once; [`compact`](Self::compact) rewrites the rest until none of it is left.
    /// Idempotent, and not remembered across a reopen: the caller, who remembers its dead ranges, says it again.
    /// Without [`Feature::Discards`](crate::Feature::Discards) nothing happens, and hooks have to drop the keys.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Closed`]; the range may be partly gone then, and calling again is right.
    fn discard_range(&self, _start: &[u8], _end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        Ok(Reclaimed::default())
    }

    /// Does one step of maintenance on the caller's thread and says whether more is due.
    ///
    /// Call until [`Progress::Idle`] after ingests and discards; concurrent calls wait for each other.
    /// A step of [`CompactionGoal::Due`] is bounded by a few files, one of [`CompactionGoal::Everything`] by the size of the map.
    ///
    /// # Errors
    /// [`Error::Io`] or [`Error::Corrupt`]: nothing was changed, reads go on, and a later call tries again (C15).
    /// [`Error::IngestInProgress`]: after a failed install the engine must recover first, and cannot while an
    /// ingest lives; try again later.
    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error>;

    /// As [`compact`](Self::compact) with [`CompactionGoal::Due`], on a disk that may be short of space: the step is chosen to
    /// fit the budget, and [`Progress::Idle`] also means that none does. The default ignores the budget.
    ///
    /// # Errors
    /// As [`compact`](Self::compact).
    fn compact_within(&self, _budget: &dyn DiskBudget) -> Result<Progress, Error> {
        self.compact(CompactionGoal::Due)
    }

    /// Asks [`compact_within`](Self::compact_within) to rewrite each present file once, a step each. That frees the space that
    /// [`CompactionGoal::Everything`] would, and needs only that of one file. Does not wait, and ends with a reopen.
    fn schedule_rewrite(&self) {}

    /// The bytes of the files that a [scheduled rewrite](Self::schedule_rewrite) has not reached. `None`, the default, if the
    /// engine cannot rewrite file by file.
    fn rewrite_backlog_bytes(&self) -> Option<u64> {
        None
    }

    /// Says that reads have passed about `passed` entries in `start..end` which the hooks would remove. The engine may have
    /// [`compact`](Self::compact) show them that range soon, if it finds that worth the cost. Does not wait.
    fn suggest_compaction(&self, _start: &[u8], _end: &[u8], _passed: u64) {}

    /// Rewrites the engine's own records if they may still name keys of files that are gone, for the sake of erasure. It
    /// writes nothing if no file has changed since the last call, and the next call repeats one that has failed.
    fn compact_metadata(&self) {}

    /// Makes `directory`, which must not exist or be empty, a database of its own with the content of this moment (C24).
    ///
    /// # Errors
    /// [`Error::NotEmpty`] when something is there already, [`Error::Io`].
    /// After an error the directory may hold part of a copy; remove it.
    /// [`Error::Unsupported`] without [`Feature::Checkpoints`](crate::Feature::Checkpoints).
    fn checkpoint(&self, _directory: &Path) -> Result<(), Error> {
        Err(Error::Unsupported {
            missing: Capability::Checkpoints,
        })
    }

    /// Reads everything that is stored and checks it (C25); stops early when `cancel` becomes true.
    ///
    /// An engine without a cheaper way reads its living entries, up to the first that cannot be read.
    ///
    /// # Errors
    /// [`Error::Io`] when a file cannot be read at all; damage is not an error but a finding of the report.
    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        verify_by_reading(&*self.snapshot(), cancel)
    }

    /// As [`verify`](Self::verify), and calls `on_read` after each block or chunk with the bytes
    /// read since the last call. On good data they add up to [`VerifyReport::bytes`].
    ///
    /// The node pauses in `on_read` for up to seconds to pace the verification, so the engine must
    /// hold no lock that other calls wait for. The default never calls it.
    ///
    /// # Errors
    /// As [`verify`](Self::verify).
    fn verify_with_progress(
        &self,
        cancel: &AtomicBool,
        _on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        self.verify(cancel)
    }

    /// All that is stored, as files that can be [verified](Self::verify_file) one by one (C25). It does not touch the disk.
    ///
    /// The default is one file that stands for everything.
    ///
    /// # Errors
    /// [`Error::Closed`].
    fn live_files(&self) -> Result<Vec<LiveFile>, Error> {
        Ok(vec![LiveFile::rest(self.stats().disk_bytes)])
    }

    /// As [`verify_with_progress`](Self::verify_with_progress), for one of the [live files](Self::live_files). Calls run side by
    /// side. They should read the disk itself, and leave the caches as they are.
    ///
    /// A file that is gone has no damage. The report need not repeat [`Damage::lost`]. The default verifies everything.
    ///
    /// # Errors
    /// As [`verify`](Self::verify).
    fn verify_file(
        &self,
        _number: u64,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        self.verify_with_progress(cancel, on_read)
    }

    /// Counters and sizes, cheap enough for every second.
    fn stats(&self) -> Stats;

    /// As [`stats`](Self::stats), for threads that must not wait. It may miss what the engine's own
    /// threads have done since the last call of `stats`, which a node makes regularly.
    ///
    /// The default calls `stats`. An engine must override it if that can wait for the disk.
    fn cached_stats(&self) -> Stats {
        self.stats()
    }

    /// The live data files that are in the clear (C45); as cheap as [`stats`](Self::stats).
    ///
    /// The default counts all files.
    fn unencrypted(&self) -> Unencrypted {
        let stats = self.cached_stats();
        Unencrypted {
            files: stats.files,
            bytes: stats.disk_bytes,
        }
    }

    /// About how many bytes on disk hold the keys in `start..end`; `None` if the engine cannot tell. It may read indexes.
    fn approximate_size(&self, _start: &[u8], _end: &[u8]) -> Option<u64> {
        None
    }

    /// Block cache lookups since the last call, by the first four bytes of their keys; `None` if the engine does not count them.
    fn take_cache_lookups(&self) -> Option<Vec<([u8; 4], CacheLookups)>> {
        None
    }

    /// [`Stats::cache_bytes`], without a lock that an install holds and without a walk over files. The row cache borrows the
    /// rest of the cache's capacity. The default, `None`, lends nothing.
    fn cache_bytes(&self) -> Option<u64> {
        None
    }

    /// The bytes that reads have inserted into the block cache since the engine was opened; as cheap as
    /// [`cache_bytes`](Self::cache_bytes).
    ///
    /// The default, `None`, means that the engine ignores [`limit_cache`](Self::limit_cache).
    fn cache_inserted_bytes(&self) -> Option<u64> {
        None
    }

    /// Shrinks the block cache to about `bytes`, or lets it grow to them, until the next call or a
    /// reopen. It may keep more for filters and indexes, and never exceeds its capacity.
    fn limit_cache(&self, _bytes: u64) {}

    /// About how many bytes of files wait for compaction; as cheap as [`stats`](Self::stats).
    ///
    /// The default assumes runs of equal size, of which three may stay.
    fn compaction_backlog_bytes(&self) -> u64 {
        let stats = self.cached_stats();
        stats.disk_bytes / stats.runs.max(1) * stats.runs.saturating_sub(3)
    }

    /// The key ranges that have more than `runs` sorted runs, in key order; as cheap as [`stats`](Self::stats) if they are few.
    ///
    /// The default, `None`, means that [`Stats::runs`] applies to all keys.
    fn backlog_above(&self, _runs: u64) -> Option<Vec<Backlog>> {
        None
    }

    /// Asks that [`CompactionGoal::Due`] rewrite more, in small steps, so that the hooks see old entries soon after new ones
    /// come among them. Holds until the next call or a reopen, and does not wait.
    ///
    /// Returns whether the engine now does so. If not, the caller reclaims space with [`CompactionGoal::Everything`].
    fn minimize_space_amplification(&self, _is_enabled: bool) -> bool {
        false
    }

    /// Keeps the Bloom filters in use within `bytes`, until the next call or a reopen. Reads give the same at any limit (C49).
    ///
    /// Nothing happens without [`Feature::FilterMemory`](crate::Feature::FilterMemory).
    fn limit_filter_memory(&self, _bytes: u64) {}

    /// The sizes of the Bloom filters; zero without [`Feature::FilterMemory`](crate::Feature::FilterMemory).
    fn filter_memory(&self) -> FilterMemory {
        FilterMemory::default()
    }

    /// Whether the engine takes writes, and if not, why (C29).
    fn health(&self) -> Health;

    /// Ends the engine; afterwards every call answers [`Error::Closed`] (C28).
    ///
    /// Idempotent.
    /// Snapshots and scans that live stay readable; the directory can be opened again when they are gone.
    ///
    /// # Errors
    /// [`Error::IngestInProgress`] while an ingest lives.
    fn close(&self) -> Result<(), Error>;
}

/// How the reads of a snapshot use the disk and the cache. The default is that of [`Engine::snapshot`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// A read that would wait for the disk may fail with [`Error::would_block`]; the caller repeats it on another thread.
    pub nonblocking: bool,
    /// Values that are not cached are not worth caching.
    pub bypass_cache: bool,
}

/// The map at one moment.
pub trait Snapshot: Send + Sync {
    /// The value of `key` at the snapshot's moment.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`].
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// Begins to read the keys between the bounds, in the given direction (C2, C3).
    ///
    /// Reads lazily, owns what it needs and may outlive the snapshot (C6).
    /// Bounds that cross each other are an empty range.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`].
    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error>;

    /// Appends the value of each key to `out`, in the order of `keys` (C7).
    ///
    /// Ascending keys are read neighbour by neighbour; any other order is right too, but slower.
    ///
    /// # Errors
    /// As [`get`](Self::get); `out` then holds the answers before the failed one.
    fn multi_get(&self, keys: &[&[u8]], out: &mut Vec<Option<Bytes>>) -> Result<(), Error> {
        out.reserve(keys.len());
        for key in keys {
            out.push(self.get(key)?);
        }
        Ok(())
    }

    /// Announces that [`get`](Self::get) will be called for these ascending keys, so that the engine can have the disk read
    /// their blocks side by side. It changes no value (C7), and leaves errors to those calls. It replaces the last announcement.
    ///
    /// A flush calls it on a blocking snapshot that bypasses the cache. Returns `false`, the default, if this snapshot has
    /// no use for it.
    fn prefetch(&self, _keys: &[&[u8]]) -> bool {
        false
    }

    /// For a key whose read fails with [`Error::Lost`]: the merge of the operands that are newer than all that was lost (C37).
    ///
    /// # Errors
    /// As [`get`](Self::get), but never [`Error::Lost`].
    fn get_since_loss(&self, _key: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(None)
    }

    /// Whether a lost block may have had a version of `key`, also if a newer put hides that (C37). It does not touch the disk.
    ///
    /// `None`, the default, if the engine knows no more than the ranges of [`Damage::lost`]. That does not depend on the key.
    fn may_have_lost(&self, _key: &[u8]) -> Option<bool> {
        None
    }

    /// Shows `visitor` each SSTable that may have a key in `start..end`, without reading the disk (C39).
    ///
    /// Returns `false`, the default, if the engine keeps no properties.
    fn visit_sstables(
        &self,
        _start: &[u8],
        _end: &[u8],
        _visitor: &mut SstableVisitor<'_>,
    ) -> bool {
        false
    }

    /// A snapshot that reads the same in `ranges`, and pins only the files that have keys there. What it
    /// reads elsewhere is undefined. It does not touch the disk.
    ///
    /// `None`, the default, if the engine cannot do that; the caller then keeps this one.
    fn restricted_to(&self, _ranges: &[Range<Vec<u8>>]) -> Option<Arc<dyn Snapshot>> {
        None
    }
}

/// Takes an SSTable and the number of its sorted run; SSTables with the same number share no key.
pub type SstableVisitor<'a> = dyn FnMut(usize, Sstable<'_>) + 'a;

/// A scan in progress.
pub trait Scan: Send {
    /// The next entry, or `None` at the end and ever after.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`]; the scan has ended then and answers `None`.
    fn next(&mut self) -> Result<Option<Entry>, Error>;

    /// Lends the next entries to `visitor` until it breaks or the scan ends (C7). The scan continues behind the last one lent.
    ///
    /// Override it if entries are cheaper to borrow than to own; index searches read thousands.
    ///
    /// # Errors
    /// As [`next`](Self::next).
    fn visit(&mut self, visitor: &mut Visitor<'_>) -> Result<(), Error> {
        while let Some((key, value)) = self.next()? {
            if visitor(&key, &value).is_break() {
                break;
            }
        }
        Ok(())
    }
}

/// Takes the key and the value of an entry; see [`Scan::visit`].
pub type Visitor<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// Which end of a range a scan begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Ascending keys.
    Forward,
    /// Descending keys.
    Reverse,
}

/// A sorted batch on its way in: keys strictly ascending, nothing visible before [`finish`](Self::finish).
///
/// Dropping it is [`abort`](Self::abort).
/// It may live for long, beside reads and compactions, and holds little memory whatever its size.
/// Its owner may move before it begins and not afterwards: every call, and the drop, comes from the thread of the first
/// entry, because the writers of some engines cannot move. An engine may panic otherwise.
pub trait Ingest: Send {
    /// Adds a value; it replaces the older one whole.
    ///
    /// # Errors
    /// [`Error::OutOfOrder`], [`Error::KeyLength`], [`Error::ValueLength`], [`Error::Io`]; any of them fails the ingest,
    /// which answers [`Error::IngestFailed`] from then on (C8).
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error>;

    /// Removes a key; it need not exist.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    fn delete(&mut self, key: &[u8]) -> Result<(), Error>;

    /// Adds an operand, which the [merge operator](crate::MergeOperator) combines with the older value (C36). It counts as a put.
    ///
    /// # Errors
    /// As [`put`](Self::put). [`Error::Io`], the default, without [`Feature::Merge`](crate::Feature::Merge) or
    /// without an operator.
    fn merge(&mut self, _key: &[u8], _operand: &[u8]) -> Result<(), Error> {
        Err(Error::no_merge_operator())
    }

    /// Installs the batch: atomic, durable and visible when it returns (C9, C10).
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::IngestFailed`]: nothing of the batch is visible in this process, but after a reopen it
    /// may be there, whole (C11). Ingesting the same batch again is right in both cases.
    fn finish(self: Box<Self>) -> Result<Ingested, Error>;

    /// Forgets the batch (C12).
    fn abort(self: Box<Self>);
}

/// The puts, deletes and bytes of an ingest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ingested {
    /// Values put.
    pub puts: u64,
    /// Keys deleted.
    pub deletes: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
}

/// The space that a discard freed at once; the rest comes back by compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reclaimed {
    /// Bytes on disk that are free now, or when the last snapshot that reads them is dropped.
    pub bytes: u64,
}

/// How much a call of [`Engine::compact`] is to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionGoal {
    /// One step of what is due: levels out of shape, discarded ranges.
    Due,
    /// Rewrite everything once, so that the hooks see every key on the last level (C22).
    Everything,
}

/// The outcome of a call to [`Engine::compact`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Nothing was due.
    Idle,
    /// A step was done; more may be due.
    Worked {
        /// Bytes of files that the step replaced.
        read_bytes: u64,
        /// Bytes of files that it wrote.
        written_bytes: u64,
    },
}

/// The findings of [`Engine::verify`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VerifyReport {
    /// Entries that were read and are good.
    pub entries: u64,
    /// Bytes on disk that were checked.
    pub bytes: u64,
    /// A line for each damaged place: which file, which keys, what is wrong.
    pub damage: Vec<String>,
    /// False when `cancel` ended it early, or damage that nothing can be read behind.
    pub complete: bool,
}

/// Reads all living entries, each in a scan and by itself, so that indexes are read too.
fn verify_by_reading(snapshot: &dyn Snapshot, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
    let mut report = VerifyReport::default();
    let scan = snapshot.scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward);
    let mut next = scan.and_then(|mut scan| Ok((scan.next()?, scan)));
    while !cancel.load(Ordering::Relaxed) {
        let (entry, mut scan) = match next {
            Ok((Some(entry), scan)) => (entry, scan),
            Ok((None, _)) => {
                report.complete = true;
                break;
            }
            Err(error @ Error::Closed) => return Err(error),
            Err(error) => {
                report.damage.push(error.to_string());
                break;
            }
        };
        let (key, value) = entry;
        report.bytes += (key.len() + value.len()) as u64;
        match snapshot.get(&key) {
            Ok(Some(same)) if same == value => report.entries += 1,
            Ok(_) => report.damage.push(format!(
                "key {} has different values in a scan and a lookup",
                key.escape_ascii()
            )),
            Err(error) => report.damage.push(error.to_string()),
        }
        next = scan.next().map(|entry| (entry, scan));
    }
    Ok(report)
}

/// Sizes and counters of an engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Bytes on disk of live files.
    pub disk_bytes: u64,
    /// Live files.
    pub files: u64,
    /// Entries stored, counting every version and tombstone.
    pub entries: u64,
    /// Sorted runs that a point lookup may have to visit; grows with ingests, shrinks with compactions.
    pub runs: u64,
    /// The runs from which on [`Engine::ingest`] does a compaction step first, if there is such a number.
    /// It is far above what is left when no compaction is due, so that callers can slow down before they are stopped.
    pub runs_limit: Option<u64>,
    /// Bytes held by the block cache; at most [`OpenOptions::cache_bytes`](crate::OpenOptions::cache_bytes).
    pub cache_bytes: u64,
    /// Bytes of filters and indexes held outside the cache.
    pub pinned_bytes: u64,
    /// Discarded ranges of which something may still be on disk (C23).
    pub pending_discards: u64,
    /// Ingests finished since open.
    pub ingests: u64,
    /// Compaction steps done since open.
    pub compactions: u64,
    /// Bytes written by compactions since open.
    pub compaction_written_bytes: u64,
}

/// The data files that are not encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unencrypted {
    /// Their number.
    pub files: u64,
    /// Their bytes on disk.
    pub bytes: u64,
}

/// A key range that waits for compaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backlog {
    /// Its first key.
    pub start: Vec<u8>,
    /// The first key after it; `None` if it ends with the key space.
    pub end: Option<Vec<u8>>,
    /// Its sorted runs, counted as in [`Stats::runs`].
    pub runs: u64,
}

/// Lookups of data blocks in the block cache.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CacheLookups {
    /// Blocks that were cached.
    pub hits: u64,
    /// Blocks that were read from their files.
    pub misses: u64,
}

/// The sizes of an engine's Bloom filters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FilterMemory {
    /// Bytes of the filters that reads use. An engine that loads them on demand may hold less.
    pub used_bytes: u64,
    /// Bytes of the filters that were dropped to stay within the limit.
    pub reclaimed_bytes: u64,
}

/// Whether an engine works.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// Reads and writes work.
    Ok,
    /// The last write or compaction failed; reads work, and the next write that succeeds makes it `Ok` again.
    ReadOnly {
        /// What failed, for the log and the operator.
        reason: String,
    },
    /// The engine is closed or cannot go on; reopen it.
    Failed {
        /// What failed, for the log and the operator.
        reason: String,
    },
}

/// What [`Engine::damage`] reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Damage {
    /// A damaged block was met; the next [`Engine::compact`] finds out which keys it had.
    pub awaits_compaction: bool,
    /// The keys whose reads may fail with [`Error::Lost`].
    pub lost: Vec<Range<Vec<u8>>>,
}
