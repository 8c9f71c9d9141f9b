//! Files grow with the data, so that their number stays bounded.

use std::sync::Arc;

use backend::{CompactionGoal, Factory, KeepAll, OpenOptions, Progress};
use backend_lsm::LsmFactory;
use xxhash_rust::xxh3::xxh3_128_with_seed;

const TABLE_BYTES: u64 = 64 << 10;
const INGESTS: u64 = 24;
const ROWS: u64 = 12_000;

/// A value that does not compress.
fn value(number: u64) -> Vec<u8> {
    let part = |seed| xxh3_128_with_seed(&number.to_be_bytes(), seed).to_le_bytes();
    (0..64).flat_map(part).collect()
}

#[test]
fn lower_levels_and_major_compactions_write_larger_files() {
    let folder = tempfile::tempdir().unwrap();
    let engine = LsmFactory::default()
        .with_table_bytes(TABLE_BYTES)
        .with_tables_wanted(12)
        .open(&OpenOptions::new(folder.path()), Arc::new(KeepAll))
        .unwrap();
    for first in 0..INGESTS {
        let mut ingest = engine.ingest().unwrap();
        for number in (0..ROWS).filter(|number| number % INGESTS == first) {
            ingest.put(&number.to_be_bytes(), &value(number)).unwrap();
        }
        ingest.finish().unwrap();
        while engine.compact(CompactionGoal::Due).unwrap() != Progress::Idle {}
    }
    let stats = engine.stats();
    assert!(
        stats.files < stats.disk_bytes / TABLE_BYTES / 2,
        "{stats:?}"
    );
    for number in 0..ROWS {
        let found = engine.get(&number.to_be_bytes()).unwrap();
        assert_eq!(found.as_deref(), Some(&value(number)[..]));
    }
    engine.compact(CompactionGoal::Everything).unwrap();
    assert!(engine.stats().files <= 13, "{:?}", engine.stats());
}
