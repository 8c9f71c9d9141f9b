//! The parts of the engine API that release 0.5 added, and that this engine does not need.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::conformance::{Check, Encrypted, Feature, OPTIONAL_CHECKS};
use backend::{
    Backlog, Bytes, Changes, CompactionStrategy, Compression, DiskBudget, Engine, Error, Factory,
    FileRange, GcHooks, Import, Keyring, MAX_PROPERTIES_BYTES, MergeOperator, OverlappingSstables,
    Piece, PieceChunk, PrefixExtractor, PropertyCollector, PropertyHooks, Published, RangeHooks,
    RangeOptions, Snapshot, Sstable, Stats, VerifyReport,
};

fn provided_methods<F: Factory, E: Engine, S: Snapshot, C: Changes>() {
    let _: fn(&F) -> bool = F::supports_concurrency;
    let _: fn(&F) -> bool = F::supports_range_options;
    let _: fn(&F) -> bool = F::supports_pieces;
    let _: fn(&E, &FileRange) -> Result<Vec<Arc<dyn Piece>>, Error> = E::pieces;
    let _: fn(&E, &FileRange, &[u128]) -> Result<Box<dyn Import>, Error> = E::import_pieces;
    let _: fn(&E) = E::schedule_rewrite;
    let _: fn(&E) -> Option<u64> = E::rewrite_backlog_bytes;
    let _: fn(&E, &AtomicBool, &mut dyn FnMut(u64)) -> Result<VerifyReport, Error> =
        E::verify_with_progress;
    let _: fn(&E) -> Stats = E::cached_stats;
    let _: fn(&E) -> Option<u64> = E::cache_inserted_bytes;
    let _: fn(&E, u64) = E::limit_cache;
    let _: fn(&E, u64) -> Option<Vec<Backlog>> = E::backlog_above;
    let _: fn(&S, &[u8]) -> Result<Option<Bytes>, Error> = S::get_since_loss;
    let _: fn(&C, &[u8], &[u8]) -> bool = C::is_worth_reading;
}

/// What an engine calls.
fn hooks<G, M, P, C, R, B>()
where
    G: GcHooks,
    M: MergeOperator,
    P: PropertyHooks,
    C: PropertyCollector,
    R: RangeHooks,
    B: DiskBudget,
{
    let _: fn(&G) -> Option<Arc<dyn RangeHooks>> = G::range_hooks;
    let _: fn(&G) -> Option<PrefixExtractor> = G::prefix_extractor;
    let _: fn(&M, &[u8], &[u8], &mut dyn Iterator<Item = &[u8]>) -> bool = M::supersedes;
    let _: fn(&P, Sstable<'_>, u64) -> Option<i64> = P::time_window;
    let _: fn(&P, Sstable<'_>, &mut dyn OverlappingSstables) -> bool = P::is_expired;
    let _: fn(&P, &[Sstable<'_>]) -> bool = P::is_worth_compacting;
    let _: fn(&P, &[Sstable<'_>], u64) -> bool = P::is_overdue;
    let _: fn(&mut C, &[u8], usize, Option<&[u8]>) = C::add_with_prefix;
    let _: fn(&R, &[u8], &[u8], &[u8]) -> Option<Vec<u8>> = R::split_key;
    let _: fn(&R, &[u8]) -> (RangeOptions, Option<Vec<u8>>) = R::options;
    let _: fn(&R) -> bool = R::is_ready;
    let _: fn(&R, &[u8], Option<&[u8]>, u64) -> Option<u64> = R::next_watched_sequence;
    let _: fn(&B) -> bool = B::is_short;
}

/// An engine implements these traits, so a new method without a default would break it.
struct Empty;

impl Piece for Empty {
    fn id(&self) -> u128 {
        0
    }

    fn bytes(&self) -> u64 {
        0
    }

    fn read(&self, _cursor: &[u8], _bytes: usize) -> Result<PieceChunk, Error> {
        Ok(PieceChunk { bytes: Vec::new(), next: None })
    }
}

impl OverlappingSstables for Empty {
    fn any(&mut self, _matches: &mut dyn FnMut(Sstable<'_>) -> bool) -> bool {
        false
    }
}

/// An engine builds or destructures these structs and matches these enums, so a new field or variant would break it.
fn values(range: FileRange, extractor: PrefixExtractor, options: RangeOptions) {
    let _ = Backlog { start: Vec::new(), end: None::<Vec<u8>>, runs: 0_u64 };
    let FileRange { id, prefix, start, end } = range;
    let _: (u128, [u8; 4], Vec<u8>, Option<Vec<u8>>) = (id, prefix, start, end);
    let PrefixExtractor { id, prefix_len } = extractor;
    let _: (u8, fn(&[u8]) -> Option<usize>) = (id, prefix_len);
    let _: (Option<u32>, f64) = (options.block_bytes, options.filter_false_positive_rate);
    let _: (u8, u64) = match options.compaction {
        CompactionStrategy::Tiered { fanout } => (fanout, 0),
        CompactionStrategy::TimeWindow { fanout, window_seconds } => (fanout, window_seconds),
        CompactionStrategy::Disabled => (0, 0),
    };
    let _: i8 = match RangeOptions::default().compression {
        Compression::None | Compression::Lz4 => 0,
        Compression::Zstd { level } => level,
    };
}

fn helpers(published: Published<u8, u16>, keyring: &Keyring) {
    let _: usize = MAX_PROPERTIES_BYTES;
    let _: [fn() -> Error; 3] = [Error::no_file_format, Error::no_pieces, Error::no_encryption];
    let _: fn(&Error) -> bool = Error::is_wrong_key;
    let _: fn(&File, u64, &mut [u8]) -> io::Result<()> = backend::page_cache::read_at;
    let _: fn(u8) -> Published<u8, u16> = Published::new;
    let _: (u8, u64, u8) = (published.load(), published.epoch(), published.replace(0));
    let _: u16 = published.with(|value| u16::from(*value), |handle| *handle);

    // An engine with blocks has a key for each file.
    let (key, block) = (keyring.file_key("blocks"), &mut [0; 32]);
    key.encrypt(0, &[], block);
    if let Ok(key) = keyring.read_key("blocks", &key.header()) {
        let _: bool = key.decrypt(0, &[], block).is_ok();
    }
}

fn conformance(factory: impl Factory) -> impl Factory {
    let _ = [Feature::Concurrency, Feature::RangeOptions, Feature::Pieces];
    let _: Option<(&Check, Feature)> = OPTIONAL_CHECKS.first().map(|it| (&it.check, it.feature));
    Encrypted::new(factory)
}
