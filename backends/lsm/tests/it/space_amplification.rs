//! A steady load of entries that expire. Time is counted in ingests.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use backend::{CompactionGoal, Engine, Gc, GcHooks, GcRun, OpenOptions, Progress};
use backend_lsm::LsmFactory;
use rstest::rstest;
use tempfile::TempDir;
use xxhash_rust::xxh3::xxh3_64;

const TTL: u16 = 16;
const LIVE_ENTRIES: u16 = 2_048;
const VALUE_WORDS: u64 = 192;

/// Removes the entries of ingests before this one.
#[derive(Clone, Default)]
struct Oldest(Arc<AtomicU16>);

impl GcHooks for Oldest {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(self.clone())
    }
}

impl GcRun for Oldest {
    fn visit(&mut self, key: &[u8], _value: &[u8]) -> Gc {
        let round = u16::from_be_bytes(*key.last_chunk().expect("a key ends in its ingest"));
        if round < self.0.load(Ordering::Relaxed) {
            Gc::Remove
        } else {
            Gc::Keep
        }
    }
}

/// The keys of an ingest, spread over so many partitions.
fn keys(round: u16, partitions: u64) -> BTreeSet<Vec<u8>> {
    let key = |row: u16| {
        let number = u64::from(round) << 16 | u64::from(row);
        let partition = xxh3_64(&number.to_le_bytes()) % partitions;
        let token = xxh3_64(&partition.to_le_bytes()).to_be_bytes();
        [&token[..], &number.to_be_bytes(), &round.to_be_bytes()].concat()
    };
    (0..LIVE_ENTRIES / TTL).map(key).collect()
}

/// After the first TTL, relative to the live data: the most bytes on disk, with the output of a running step. And the bytes that
/// compactions wrote for each one ingested.
fn amplification(factory: &LsmFactory, minimizes: bool, partitions: u64) -> (f64, f64) {
    let (folder, oldest) = (TempDir::new().expect("a folder"), Oldest::default());
    let engine = factory
        .open_engine(&OpenOptions::new(folder.path()), Arc::new(oldest.clone()))
        .expect("opened");
    assert_eq!(engine.minimize_space_amplification(minimizes), minimizes);
    let (rounds, mut peak) = (3 * TTL, 0);
    for round in 0..rounds {
        let mut ingest = engine.ingest().expect("an ingest");
        // Each flush of a node begins with its metadata.
        ingest.put(&[0, 0, 0xff, 0xff], b"position").expect("put");
        for key in keys(round, partitions) {
            let seed = xxh3_64(&key);
            let word = |at: u64| xxh3_64(&(seed ^ at).to_le_bytes()).to_le_bytes();
            let value = Vec::from_iter((0..VALUE_WORDS).flat_map(word));
            ingest.put(&key, &value).expect("put");
        }
        ingest.finish().expect("finished");
        let first_live = (round + 1).saturating_sub(TTL);
        oldest.0.store(first_live, Ordering::Relaxed);
        loop {
            let before = engine.stats().disk_bytes;
            let progress = engine.compact(CompactionGoal::Due).expect("a step");
            let Progress::Worked { written_bytes, .. } = progress else {
                break;
            };
            if round >= TTL {
                peak = peak.max(before + written_bytes);
            }
        }
    }
    for key in (rounds - TTL..rounds).flat_map(|round| keys(round, partitions)) {
        assert!(engine.get(&key).expect("read").is_some());
    }
    let live = f64::from(LIVE_ENTRIES) * (18 + 8 * VALUE_WORDS) as f64;
    let written = engine.stats().compaction_written_bytes as f64;
    (peak as f64 / live, written / (3.0 * live))
}

#[rstest]
#[case::a_small_database(64 << 20, u64::MAX)]
#[case::wide_partitions(64 << 20, 5)]
#[case::the_levels_of_a_large_one(128 << 10, 100)]
fn files_stay_well_below_twice_the_live_data(#[case] table_bytes: u64, #[case] partitions: u64) {
    let factory = LsmFactory::default().with_table_bytes(table_bytes);
    let (space, writes) = amplification(&factory, true, partitions);
    assert!(space < 1.7 && writes < 12.0, "{space}, {writes}");
    let (usual_space, _) = amplification(&factory, false, partitions);
    assert!(usual_space > 1.7, "{usual_space}");
}
