//! Which SSTables keep their filters when not all of them fit.

use std::ops::Range;
use std::sync::Arc;

use backend::{DiskBudget, Engine};

use crate::support::{Database, key, merge};

/// The keys of each of four tablets are this far apart.
const TABLET_KEYS: u32 = 1 << 24;

/// Each tablet has three runs of so many rows. The first has the largest filters.
const ROWS: [u32; 4] = [12_000, 6_000, 6_000, 6_000];

/// An engine with room for half of its filters.
fn short_of_memory(database: &Database) -> Arc<dyn Engine> {
    let engine = database.open();
    for run in 0..3 {
        for (tablet, rows) in (0..).zip(ROWS) {
            let keys = (0..rows).map(|row| tablet * TABLET_KEYS + 4 * row + run);
            merge(&*engine, keys, b"a").expect("an ingest");
        }
    }
    engine.limit_filter_memory(engine.filter_memory().used_bytes / 2);
    engine
}

/// The blocks that 5,000 reads of each of some tablets visit. Only the last run has their keys.
fn blocks_read(engine: &dyn Engine, tablets: Range<u32>) -> u64 {
    engine.take_cache_lookups();
    for tablet in tablets {
        for row in 0..5_000 {
            let found = engine.get(&key(tablet * TABLET_KEYS + 4 * row));
            assert!(found.expect("a read").is_some());
        }
    }
    let lookups = engine.take_cache_lookups().expect("they are counted");
    lookups.iter().map(|(_, it)| it.hits + it.misses).sum()
}

/// A disk without room for a merge.
struct NoRoom;

impl DiskBudget for NoRoom {
    fn is_short(&self) -> bool {
        false
    }

    fn spare_bytes(&self) -> u64 {
        0
    }

    fn loan_bytes_max(&self) -> u64 {
        0
    }

    fn borrow(&self, _bytes: u64) {}
}

/// The call with which a node looks for work every few seconds. It leaves the SSTables as they are.
fn tick(engine: &dyn Engine) {
    engine.compact_within(&NoRoom).expect("a step");
    assert_eq!(engine.stats().compaction_written_bytes, 0);
}

#[test]
fn the_filters_follow_the_reads() {
    let database = Database::new();
    let engine = short_of_memory(&database);
    let memory = engine.filter_memory();
    let limit = (memory.used_bytes + memory.reclaimed_bytes) / 2;
    // By size alone, each read of the first tablet visits all its runs.
    assert!(blocks_read(&*engine, 0..1) > 14_900);
    for hot in [0, 3, 0] {
        let has_its_filters = |_| {
            tick(&*engine);
            blocks_read(&*engine, hot..hot + 1) < 5_100
        };
        assert!((0..8).any(has_its_filters), "tablet {hot}");
        assert!(engine.filter_memory().used_bytes <= limit);
    }
}

#[test]
fn even_reads_move_no_filter() {
    let database = Database::new();
    let engine = short_of_memory(&database);
    let of_each = || [0, 1, 2, 3].map(|tablet| blocks_read(&*engine, tablet..tablet + 1));
    let first = of_each();
    for _ in 0..8 {
        tick(&*engine);
        assert_eq!(of_each(), first);
    }
}
