//! The parts of the engine API that an engine may use, but that this one does not need.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{
    Bytes, CacheLookups, Damage, Engine, Error, Factory, FilterMemory, ReadOptions, Reclaimed,
    Scan, Snapshot, VerifyReport, Visitor,
};

fn provided_methods<F: Factory, E: Engine, S: Snapshot, C: Scan>() {
    let _: fn(&F) -> bool = F::limits_filter_memory;
    let _: fn(&E, ReadOptions) -> Arc<dyn Snapshot> = E::snapshot_with;
    let _: fn(&E) -> Arc<dyn Snapshot> = E::survivors;
    let _: fn(&E) -> Damage = E::damage;
    let _: fn(&E, &Range<Vec<u8>>, &Range<Vec<u8>>) -> Result<(), Error> = E::mark_restored;
    let _: fn(&E, &[u8], Option<&[u8]>) -> Result<Reclaimed, Error> = E::discard_range;
    let _: fn(&E, &Path) -> Result<(), Error> = E::checkpoint;
    let _: fn(&E, &AtomicBool) -> Result<VerifyReport, Error> = E::verify;
    let _: fn(&E, &[u8], &[u8]) -> Option<u64> = E::approximate_size;
    let _: fn(&E) -> Option<Vec<([u8; 4], CacheLookups)>> = E::take_cache_lookups;
    let _: fn(&E) -> Option<u64> = E::cache_bytes;
    let _: fn(&E) -> u64 = E::compaction_backlog_bytes;
    let _: fn(&E, bool) -> bool = E::minimize_space_amplification;
    let _: fn(&E, u64) = E::limit_filter_memory;
    let _: fn(&E) -> FilterMemory = E::filter_memory;
    let _: fn(&S, &[&[u8]], &mut Vec<Option<Bytes>>) -> Result<(), Error> = S::multi_get;
    let _: fn(&mut C, &mut Visitor<'_>) -> Result<(), Error> = C::visit;
}

/// An engine builds these structs, so a new field would break it.
fn results() {
    let _ = CacheLookups { hits: 0, misses: 0 };
    let _ = Damage { awaits_compaction: false, lost: Vec::new() };
    let _ = FilterMemory { used_bytes: 0, reclaimed_bytes: 0 };
    let _ = backend::Ingested { puts: 0, deletes: 0, bytes: 0 };
    let _ = Reclaimed { bytes: 0 };
    let _ = VerifyReport { entries: 0, bytes: 0, damage: Vec::new(), complete: true };
}

/// The engine uses the aliases of these names.
const _: fn(backend::Goal) -> backend::CompactionGoal = |goal| goal;
const _: fn(backend::folder::Folder) -> backend::directory::DatabaseDirectory = |folder| folder;
