//! An engine whose ingests compress rows, and whose reads give them back plain.

use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow, Range};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{
    Backlog, Bytes, CacheLookups, ChangeVisitor, Changes, CompactionGoal, Damage, Direction,
    DiskBudget, Engine, Entry, Error, Export, FileRange, FilterMemory, Health, Import, Ingest,
    Ingested, Piece, Progress, ReadOptions, Reclaimed, Scan, Snapshot, SstableVisitor, Stats,
    Unencrypted, VerifyReport, Visited, Visitor,
};
use cql_types::Space;

use super::catalog::{CompressionCatalog, Compressors, ThreadSpaces, decompress};
use super::codec::{Dictionary, is_compressed, is_compressible};
use super::stored;
use super::training::FLUSH_LEVEL_MAX;
use crate::error::StorageError;
use crate::layout::key::parse_space_token;

/// Makes the engine of a checkpoint give plain rows. Blocks.
///
/// # Errors
/// The engine's.
pub fn with_decompression(engine: Arc<dyn Engine>) -> Result<Arc<dyn Engine>, StorageError> {
    CompressingEngine::open(engine, Arc::default())
}

/// Makes a snapshot of one space, which lacks its dictionaries, give plain rows.
pub(crate) fn with_dictionaries(
    snapshot: Arc<dyn Snapshot>,
    space: Space,
    dictionaries: &[Bytes],
) -> Result<Arc<dyn Snapshot>, StorageError> {
    let parse = |bytes: &Bytes| Dictionary::new(bytes).map(Arc::new);
    let parsed: Option<Vec<_>> = dictionaries.iter().map(parse).collect();
    let parsed = parsed.ok_or(StorageError::corrupt("a compression dictionary"))?;
    let catalog = CompressionCatalog::default();
    catalog.set_dictionaries(space, parsed);
    let spaces = Arc::new(catalog.load());
    Ok(Arc::new(PlainSnapshot {
        snapshot,
        decompressor: Decompressor { spaces },
    }))
}

pub(crate) struct CompressingEngine {
    engine: Arc<dyn Engine>,
    catalog: Arc<CompressionCatalog>,
}

impl CompressingEngine {
    /// Fills the catalog with the dictionaries that the engine has.
    pub(crate) fn open(
        engine: Arc<dyn Engine>,
        catalog: Arc<CompressionCatalog>,
    ) -> Result<Arc<dyn Engine>, StorageError> {
        stored::load(&*engine, &catalog)?;
        Ok(Arc::new(Self { engine, catalog }))
    }

    /// Loaded after a snapshot was taken, it has the dictionaries of all its rows.
    fn decompressor(&self) -> Option<Decompressor> {
        self.catalog
            .may_have_compressed_rows()
            .then(|| Decompressor {
                spaces: self.catalog.load_for_read(),
            })
    }

    fn plain(&self, snapshot: Arc<dyn Snapshot>) -> Arc<dyn Snapshot> {
        match self.decompressor() {
            Some(decompressor) => Arc::new(PlainSnapshot {
                snapshot,
                decompressor,
            }),
            None => snapshot,
        }
    }
}

#[deny(clippy::missing_trait_methods)]
impl Engine for CompressingEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        match (self.engine.get(key)?, self.decompressor()) {
            (Some(value), Some(decompressor)) => decompressor.plain(key, value).map(Some),
            (value, _) => Ok(value),
        }
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        self.plain(self.engine.snapshot())
    }

    fn snapshot_with(&self, options: ReadOptions) -> Arc<dyn Snapshot> {
        self.plain(self.engine.snapshot_with(options))
    }

    fn survivors(&self) -> Arc<dyn Snapshot> {
        self.plain(self.engine.survivors())
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        let (ingest, spaces) = (self.engine.ingest()?, self.catalog.load());
        if spaces.is_empty() {
            return Ok(ingest);
        }
        Ok(Box::new(CompressingIngest {
            ingest,
            catalog: Arc::clone(&self.catalog),
            compressors: Compressors::new(spaces, FLUSH_LEVEL_MAX),
            written: BTreeMap::new(),
        }))
    }

    fn sequence(&self) -> Option<u64> {
        self.engine.sequence()
    }

    fn changes_since(&self, sequence: u64) -> Option<Arc<dyn Changes>> {
        let changes = self.engine.changes_since(sequence)?;
        Some(match self.decompressor() {
            Some(decompressor) => Arc::new(PlainChanges {
                changes,
                decompressor,
            }),
            None => changes,
        })
    }

    fn damage(&self) -> Damage {
        self.engine.damage()
    }

    fn mark_restored(&self, lost: &Range<Vec<u8>>, restored: &Range<Vec<u8>>) -> Result<(), Error> {
        self.engine.mark_restored(lost, restored)
    }

    /// A node that compresses rows sends no files, since another lacks its dictionaries.
    fn export_range(&self, range: &FileRange) -> Result<Arc<dyn Export>, Error> {
        self.engine.export_range(range)
    }

    fn import_range(&self, range: &FileRange) -> Result<Box<dyn Import>, Error> {
        self.engine.import_range(range)
    }

    fn pieces(&self, range: &FileRange) -> Result<Vec<Arc<dyn Piece>>, Error> {
        self.engine.pieces(range)
    }

    fn import_pieces(&self, range: &FileRange, ids: &[u128]) -> Result<Box<dyn Import>, Error> {
        self.engine.import_pieces(range, ids)
    }

    fn unencrypted(&self) -> Unencrypted {
        self.engine.unencrypted()
    }

    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        self.engine.discard_range(start, end)
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        self.engine.compact(goal)
    }

    fn compact_within(&self, budget: &dyn DiskBudget) -> Result<Progress, Error> {
        self.engine.compact_within(budget)
    }

    fn suggest_compaction(&self, start: &[u8], end: &[u8], passed: u64) {
        self.engine.suggest_compaction(start, end, passed);
    }

    fn compact_metadata(&self) {
        self.engine.compact_metadata();
    }

    fn schedule_rewrite(&self) {
        self.engine.schedule_rewrite();
    }

    fn rewrite_backlog_bytes(&self) -> Option<u64> {
        self.engine.rewrite_backlog_bytes()
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        self.engine.checkpoint(directory)
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        self.engine.verify(cancel)
    }

    fn live_files(&self) -> Result<Vec<backend::LiveFile>, Error> {
        self.engine.live_files()
    }

    fn verify_file(
        &self,
        number: u64,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        self.engine.verify_file(number, cancel, on_read)
    }

    fn verify_with_progress(
        &self,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        self.engine.verify_with_progress(cancel, on_read)
    }

    fn stats(&self) -> Stats {
        self.engine.stats()
    }

    fn cached_stats(&self) -> Stats {
        self.engine.cached_stats()
    }

    fn approximate_size(&self, start: &[u8], end: &[u8]) -> Option<u64> {
        self.engine.approximate_size(start, end)
    }

    fn take_cache_lookups(&self) -> Option<Vec<([u8; 4], CacheLookups)>> {
        self.engine.take_cache_lookups()
    }

    fn cache_inserted_bytes(&self) -> Option<u64> {
        self.engine.cache_inserted_bytes()
    }

    fn limit_cache(&self, bytes: u64) {
        self.engine.limit_cache(bytes);
    }

    fn cache_bytes(&self) -> Option<u64> {
        self.engine.cache_bytes()
    }

    fn compaction_backlog_bytes(&self) -> u64 {
        self.engine.compaction_backlog_bytes()
    }

    fn backlog_above(&self, runs: u64) -> Option<Vec<Backlog>> {
        self.engine.backlog_above(runs)
    }

    fn minimize_space_amplification(&self, is_enabled: bool) -> bool {
        self.engine.minimize_space_amplification(is_enabled)
    }

    fn limit_filter_memory(&self, bytes: u64) {
        self.engine.limit_filter_memory(bytes);
    }

    fn filter_memory(&self) -> FilterMemory {
        self.engine.filter_memory()
    }

    fn health(&self) -> Health {
        self.engine.health()
    }

    fn close(&self) -> Result<(), Error> {
        self.engine.close()
    }
}

#[derive(Clone)]
struct Decompressor {
    spaces: ThreadSpaces,
}

impl Decompressor {
    fn plain(&self, key: &[u8], value: Bytes) -> Result<Bytes, Error> {
        if !is_compressed(key, &value) {
            return Ok(value);
        }
        let mut plain = Vec::new();
        decompress(&self.spaces, (key, &value), &mut plain)?;
        Ok(plain.into())
    }
}

struct PlainSnapshot {
    snapshot: Arc<dyn Snapshot>,
    decompressor: Decompressor,
}

impl Snapshot for PlainSnapshot {
    fn restricted_to(&self, ranges: &[Range<Vec<u8>>]) -> Option<Arc<dyn Snapshot>> {
        Some(Arc::new(Self {
            snapshot: self.snapshot.restricted_to(ranges)?,
            decompressor: self.decompressor.clone(),
        }))
    }

    /// Operands are never compressed.
    fn get_since_loss(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.snapshot.get_since_loss(key)
    }

    fn prefetch(&self, keys: &[&[u8]]) -> bool {
        self.snapshot.prefetch(keys)
    }

    fn may_have_lost(&self, key: &[u8]) -> Option<bool> {
        self.snapshot.may_have_lost(key)
    }

    fn visit_sstables(&self, start: &[u8], end: &[u8], visitor: &mut SstableVisitor<'_>) -> bool {
        self.snapshot.visit_sstables(start, end, visitor)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let value = self.snapshot.get(key)?;
        value
            .map(|value| self.decompressor.plain(key, value))
            .transpose()
    }

    fn multi_get(&self, keys: &[&[u8]], out: &mut Vec<Option<Bytes>>) -> Result<(), Error> {
        let mut stored = Vec::with_capacity(keys.len());
        let read = self.snapshot.multi_get(keys, &mut stored);
        for (key, value) in keys.iter().zip(stored) {
            out.push(
                value
                    .map(|value| self.decompressor.plain(key, value))
                    .transpose()?,
            );
        }
        read
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        Ok(Box::new(PlainScan {
            scan: Some(self.snapshot.scan(start, end, direction)?),
            decompressor: self.decompressor.clone(),
        }))
    }
}

struct PlainChanges {
    changes: Arc<dyn Changes>,
    decompressor: Decompressor,
}

impl Changes for PlainChanges {
    fn restricted_to(&self, ranges: &[Range<Vec<u8>>]) -> Option<Arc<dyn Changes>> {
        Some(Arc::new(Self {
            changes: self.changes.restricted_to(ranges)?,
            decompressor: self.decompressor.clone(),
        }))
    }

    fn visit(
        &self,
        start: &[u8],
        end: &[u8],
        visitor: &mut ChangeVisitor<'_>,
    ) -> Result<(), Error> {
        let Decompressor { spaces } = &self.decompressor;
        let (mut plain, mut decoded) = (Vec::new(), Ok(()));
        self.changes.visit(start, end, &mut |key, visited| {
            let value = match visited {
                Visited::Changed(value) if is_compressed(key, value) => value,
                Visited::Changed(_) | Visited::Skipped { .. } => return visitor(key, visited),
            };
            decoded = decompress(spaces, (key, value), &mut plain);
            match decoded {
                Ok(()) => visitor(key, Visited::Changed(&plain)),
                Err(_) => ControlFlow::Break(()),
            }
        })?;
        decoded
    }

    fn is_worth_reading(&self, start: &[u8], end: &[u8]) -> bool {
        self.changes.is_worth_reading(start, end)
    }
}

struct PlainScan {
    /// `None` after a row that could not be decompressed: an error ends a scan.
    scan: Option<Box<dyn Scan>>,
    decompressor: Decompressor,
}

impl Scan for PlainScan {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        let Some((key, value)) = self.scan.as_mut().map_or(Ok(None), |scan| scan.next())? else {
            return Ok(None);
        };
        let value = self.decompressor.plain(&key, value);
        Ok(Some((key, value.inspect_err(|_| self.scan = None)?)))
    }

    fn visit(&mut self, visitor: &mut Visitor<'_>) -> Result<(), Error> {
        let Some(scan) = &mut self.scan else {
            return Ok(());
        };
        let Decompressor { spaces } = &self.decompressor;
        let (mut plain, mut decoded) = (Vec::new(), Ok(()));
        scan.visit(&mut |key, value| {
            if !is_compressed(key, value) {
                return visitor(key, value);
            }
            decoded = decompress(spaces, (key, value), &mut plain);
            match decoded {
                Ok(()) => visitor(key, &plain),
                Err(_) => ControlFlow::Break(()),
            }
        })?;
        decoded.inspect_err(|_| self.scan = None)
    }
}

struct CompressingIngest {
    ingest: Box<dyn Ingest>,
    catalog: Arc<CompressionCatalog>,
    compressors: Compressors,
    /// The plain bytes of compressible values.
    written: BTreeMap<Space, u64>,
}

impl Ingest for CompressingIngest {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        let mut compressed = None;
        if is_compressible(key, value)
            && let Some((space, _)) = parse_space_token(key)
        {
            *self.written.entry(space).or_default() += value.len() as u64;
            compressed = self
                .compressors
                .of(space)
                .and_then(|one| one.compress(value));
        }
        self.ingest.put(key, compressed.unwrap_or(value))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Error> {
        self.ingest.delete(key)
    }

    fn merge(&mut self, key: &[u8], operand: &[u8]) -> Result<(), Error> {
        self.ingest.merge(key, operand)
    }

    fn finish(self: Box<Self>) -> Result<Ingested, Error> {
        let ingested = self.ingest.finish()?;
        for (space, bytes) in self.written {
            self.catalog.count_written(space, bytes);
        }
        Ok(ingested)
    }

    fn abort(self: Box<Self>) {
        self.ingest.abort();
    }
}
