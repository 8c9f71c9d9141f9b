//! A panic of the engine is an error of the call that ran into it, and the node goes on.
//!
//! Storage already copes with a call that has done any part of its work and then failed: the log is kept until an ingest
//! has succeeded, and ingesting again changes nothing. So a panic needs no rule of its own.
//!
//! Since all calls pass through here, it also announces to the [`ShardScope`] those that read the disk.
//!
//! Snapshots and scans are not wrapped, which would cost every read an allocation; their one user, `layout::long_keys`, calls
//! [`catch_panic`] itself. So does repair for the changes that it reads.

use std::ops::{Bound, Range};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{
    Backlog, Bytes, CacheLookups, Changes, CompactionGoal, Damage, Direction, DiskBudget, Engine,
    EntryCheck, Error, Export, FileRange, FilterMemory, Health, Import, Ingest, Ingested, Piece,
    PieceChunk, Progress, ReadOptions, Reclaimed, Scan, Snapshot, Stats, Unencrypted, VerifyReport,
};
use node_env::ShardScope;
use node_env::spawn::panic_text;
pub(crate) use node_layout::panic::{catch_panic, panicked};

use super::blocking_guard::guard;

/// An engine whose calls do not panic, and whether its last `schedule_rewrite` has.
pub(crate) struct PanicSafeEngine(Arc<dyn Engine>, AtomicBool);

impl PanicSafeEngine {
    pub(crate) fn new(engine: Arc<dyn Engine>) -> Self {
        Self(engine, AtomicBool::new(false))
    }
}

fn snapshot(take: impl FnOnce() -> Arc<dyn Snapshot>) -> Arc<dyn Snapshot> {
    catch_unwind(AssertUnwindSafe(take))
        .unwrap_or_else(|panic| Arc::new(NoSnapshot(panic_text(&*panic))))
}

#[deny(clippy::missing_trait_methods)]
impl Engine for PanicSafeEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        ShardScope::check_may_block("read a key");
        catch_panic(|| self.0.get(key))
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        guard(snapshot(|| self.0.snapshot()))
    }

    fn snapshot_with(&self, options: ReadOptions) -> Arc<dyn Snapshot> {
        let taken = snapshot(|| self.0.snapshot_with(options));
        if options.nonblocking {
            taken
        } else {
            guard(taken)
        }
    }

    fn survivors(&self) -> Arc<dyn Snapshot> {
        guard(snapshot(|| self.0.survivors()))
    }

    fn sequence(&self) -> Option<u64> {
        catch_panic(|| Ok(self.0.sequence())).ok()?
    }

    fn changes_since(&self, sequence: u64) -> Option<Arc<dyn Changes>> {
        catch_panic(|| Ok(self.0.changes_since(sequence))).ok()?
    }

    fn damage(&self) -> Damage {
        catch_panic(|| Ok(self.0.damage())).unwrap_or_default()
    }

    fn mark_restored(&self, lost: &Range<Vec<u8>>, restored: &Range<Vec<u8>>) -> Result<(), Error> {
        catch_panic(|| self.0.mark_restored(lost, restored))
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        Ok(Box::new(PanicSafeIngest(Some(catch_panic(|| {
            self.0.ingest()
        })?))))
    }

    fn export_range(&self, range: &FileRange) -> Result<Arc<dyn Export>, Error> {
        let export = catch_panic(|| self.0.export_range(range))?;
        Ok(Arc::new(PanicSafeExport(export)))
    }

    fn import_range(&self, range: &FileRange) -> Result<Box<dyn Import>, Error> {
        let import = catch_panic(|| self.0.import_range(range))?;
        Ok(Box::new(PanicSafeImport(import)))
    }

    fn pieces(&self, range: &FileRange) -> Result<Vec<Arc<dyn Piece>>, Error> {
        let pieces = catch_panic(|| self.0.pieces(range))?.into_iter();
        let wrap = |piece| Arc::new(PanicSafePiece(piece)) as Arc<dyn Piece>;
        Ok(pieces.map(wrap).collect())
    }

    fn import_pieces(&self, range: &FileRange, ids: &[u128]) -> Result<Box<dyn Import>, Error> {
        let import = catch_panic(|| self.0.import_pieces(range, ids))?;
        Ok(Box::new(PanicSafeImport(import)))
    }

    fn unencrypted(&self) -> Unencrypted {
        // No files would pass for a finished encryption.
        let unknown = Unencrypted { files: 1, bytes: 0 };
        catch_panic(|| Ok(self.0.unencrypted())).unwrap_or(unknown)
    }

    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        catch_panic(|| self.0.discard_range(start, end))
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        catch_panic(|| self.0.compact(goal))
    }

    fn compact_within(&self, budget: &dyn DiskBudget) -> Result<Progress, Error> {
        catch_panic(|| self.0.compact_within(budget))
    }

    fn suggest_compaction(&self, start: &[u8], end: &[u8], passed: u64) {
        // The hook has logged a panic.
        drop(catch_unwind(AssertUnwindSafe(|| {
            self.0.suggest_compaction(start, end, passed)
        })));
    }

    fn compact_metadata(&self) {
        // The hook has logged a panic.
        drop(catch_unwind(AssertUnwindSafe(|| self.0.compact_metadata())));
    }

    fn schedule_rewrite(&self) {
        // The hook has logged a panic.
        let scheduled = catch_unwind(AssertUnwindSafe(|| self.0.schedule_rewrite()));
        self.1.store(scheduled.is_err(), Ordering::SeqCst);
    }

    fn rewrite_backlog_bytes(&self) -> Option<u64> {
        // If nothing was scheduled, an empty backlog would pass for a finished rewrite.
        if self.1.load(Ordering::SeqCst) {
            return None;
        }
        catch_panic(|| Ok(self.0.rewrite_backlog_bytes())).ok()?
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        ShardScope::check_may_block("make a checkpoint");
        catch_panic(|| self.0.checkpoint(directory))
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        ShardScope::check_may_block("verify files");
        catch_panic(|| self.0.verify(cancel))
    }

    fn live_files(&self) -> Result<Vec<backend::LiveFile>, Error> {
        catch_panic(|| self.0.live_files())
    }

    fn verify_file(
        &self,
        number: u64,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        ShardScope::check_may_block("verify a file");
        catch_panic(|| self.0.verify_file(number, cancel, on_read))
    }

    fn verify_with_progress(
        &self,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        ShardScope::check_may_block("verify files");
        catch_panic(|| self.0.verify_with_progress(cancel, on_read))
    }

    fn stats(&self) -> Stats {
        catch_panic(|| Ok(self.0.stats())).unwrap_or(Stats {
            // Zero would let tombstone GC forget dead spaces.
            pending_discards: 1,
            ..Stats::default()
        })
    }

    fn cached_stats(&self) -> Stats {
        catch_panic(|| Ok(self.0.cached_stats())).unwrap_or(Stats {
            // Zero would let tombstone GC forget dead spaces.
            pending_discards: 1,
            ..Stats::default()
        })
    }

    fn approximate_size(&self, start: &[u8], end: &[u8]) -> Option<u64> {
        ShardScope::check_may_block("estimate a size");
        catch_panic(|| Ok(self.0.approximate_size(start, end))).ok()?
    }

    fn take_cache_lookups(&self) -> Option<Vec<([u8; 4], CacheLookups)>> {
        catch_panic(|| Ok(self.0.take_cache_lookups())).ok()?
    }

    fn cache_inserted_bytes(&self) -> Option<u64> {
        catch_panic(|| Ok(self.0.cache_inserted_bytes())).ok()?
    }

    fn limit_cache(&self, bytes: u64) {
        // The hook has logged a panic, and the old limit stays.
        let _ = catch_unwind(AssertUnwindSafe(|| self.0.limit_cache(bytes)));
    }

    fn cache_bytes(&self) -> Option<u64> {
        catch_panic(|| Ok(self.0.cache_bytes())).ok()?
    }

    fn compaction_backlog_bytes(&self) -> u64 {
        catch_panic(|| Ok(self.0.compaction_backlog_bytes())).unwrap_or(0)
    }

    fn backlog_above(&self, runs: u64) -> Option<Vec<Backlog>> {
        catch_panic(|| Ok(self.0.backlog_above(runs))).ok()?
    }

    fn minimize_space_amplification(&self, is_enabled: bool) -> bool {
        let call = || self.0.minimize_space_amplification(is_enabled);
        catch_unwind(AssertUnwindSafe(call)).unwrap_or(false)
    }

    fn limit_filter_memory(&self, bytes: u64) {
        // The hook has logged a panic, and the old limit stays.
        let _ = catch_unwind(AssertUnwindSafe(|| self.0.limit_filter_memory(bytes)));
    }

    fn filter_memory(&self) -> FilterMemory {
        catch_panic(|| Ok(self.0.filter_memory())).unwrap_or_default()
    }

    fn health(&self) -> Health {
        catch_panic(|| Ok(self.0.health())).unwrap_or_else(|error| Health::ReadOnly {
            reason: error.to_string(),
        })
    }

    fn close(&self) -> Result<(), Error> {
        catch_panic(|| self.0.close())
    }
}

/// Stands for a snapshot that the engine did not give, with the words of its panic.
struct NoSnapshot(String);

impl Snapshot for NoSnapshot {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, Error> {
        Err(panicked(&self.0))
    }

    fn scan(&self, _: Bound<&[u8]>, _: Bound<&[u8]>, _: Direction) -> Result<Box<dyn Scan>, Error> {
        Err(panicked(&self.0))
    }
}

struct PanicSafeExport(Arc<dyn Export>);

impl Export for PanicSafeExport {
    fn read(&self, cursor: &[u8], bytes: usize) -> Result<Vec<u8>, Error> {
        ShardScope::check_may_block("export files");
        catch_panic(|| self.0.read(cursor, bytes))
    }
}

struct PanicSafePiece(Arc<dyn Piece>);

impl Piece for PanicSafePiece {
    fn id(&self) -> u128 {
        self.0.id()
    }

    fn bytes(&self) -> u64 {
        catch_panic(|| Ok(self.0.bytes())).unwrap_or(0)
    }

    fn read(&self, cursor: &[u8], bytes: usize) -> Result<PieceChunk, Error> {
        ShardScope::check_may_block("read a piece of a backup");
        catch_panic(|| self.0.read(cursor, bytes))
    }
}

struct PanicSafeImport(Box<dyn Import>);

impl Import for PanicSafeImport {
    fn cursor(&self) -> Option<&[u8]> {
        // After a panic it seems complete, and then refuses to be installed.
        catch_panic(|| Ok(self.0.cursor())).ok()?
    }

    fn add(&mut self, chunk: &[u8], check: &mut EntryCheck<'_>) -> Result<(), Error> {
        catch_panic(|| self.0.add(chunk, check))
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>, Error> {
        catch_panic(|| self.0.snapshot())
    }

    fn into_ingest(self: Box<Self>) -> Result<Box<dyn Ingest>, Error> {
        let Self(import) = *self;
        let ingest = catch_panic(|| import.into_ingest())?;
        Ok(Box::new(PanicSafeIngest(Some(ingest))))
    }
}

/// `None` once it is finished.
struct PanicSafeIngest(Option<Box<dyn Ingest>>);

impl Ingest for PanicSafeIngest {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        catch_panic(|| self.0.as_mut().ok_or(Error::IngestFailed)?.put(key, value))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Error> {
        catch_panic(|| self.0.as_mut().ok_or(Error::IngestFailed)?.delete(key))
    }

    fn merge(&mut self, key: &[u8], operand: &[u8]) -> Result<(), Error> {
        catch_panic(|| {
            self.0
                .as_mut()
                .ok_or(Error::IngestFailed)?
                .merge(key, operand)
        })
    }

    fn finish(mut self: Box<Self>) -> Result<Ingested, Error> {
        catch_panic(|| self.0.take().ok_or(Error::IngestFailed)?.finish())
    }

    fn abort(self: Box<Self>) {}
}

impl Drop for PanicSafeIngest {
    fn drop(&mut self) {
        // The hook has logged the panic, and the next ingest shows whether the engine still works.
        let _ = catch_panic(|| Ok(self.0.take().map(Ingest::abort)));
    }
}
