//! The row cache beside ingests, and within its memory.

use cql_mutation::{CellRef, RowBuf, RowBuilder};
use cql_schema::ColumnNumber;
use cql_types::{PartitionKey, Seconds, Space, Token, WriteTime};

use super::*;
use crate::layout::key::PartitionPrefix;

const ROW: &[u8] = b"partition\x02\0";
const HEADER: &[u8] = b"partition\0\0";

fn cache(bytes: u64) -> Arc<RowCache> {
    Arc::new(RowCache::new(bytes, 1, InjectedBugs::NONE))
}

fn key(token: i64, clustering: &[u8]) -> Vec<u8> {
    let partition = PartitionKey::from_slice(b"key").unwrap();
    let prefix = PartitionPrefix::new(Space::FIRST_DYNAMIC, Token(token), &partition);
    prefix.row(clustering).to_vec()
}

fn row_of(cache: &RowCache, key: &[u8]) -> Option<Vec<u8>> {
    Some(cache.get(key)?.record()?.row.to_vec())
}

fn ingest(cache: &Arc<RowCache>, key: &[u8], meanwhile: impl FnOnce()) {
    let mut changed = ChangedKeys::default();
    cache.note(&mut changed, key);
    cache.invalidate(changed, || (), meanwhile);
}

#[test]
fn an_ingest_removes_the_row_whose_key_or_header_it_writes() {
    let cache = cache(1 << 20);
    for (key, stays) in [(ROW, false), (HEADER, false), (b"other\x02\0", true)] {
        cache.insert(cache.epoch(), ROW, Some(b"header"), b"row");
        let found = StoredRow::Cached(cache.get(ROW).unwrap());
        assert_eq!(found.header(), Some(&b"header"[..]));
        assert_eq!(found.row(), Some(&b"row"[..]));
        ingest(&cache, key, || assert_eq!(cache.get(ROW).is_some(), stays));
    }
}

#[test]
fn a_read_that_overlaps_an_install_adds_nothing() {
    let cache = cache(1 << 20);
    let (before, mut during) = (cache.epoch(), cache.epoch());
    ingest(&cache, ROW, || {
        during = cache.epoch();
        cache.insert(before, ROW, None, b"old");
        cache.insert(during, ROW, None, b"old");
    });
    cache.insert(before, ROW, None, b"old");
    cache.insert(during, ROW, None, b"old");
    assert!(cache.get(ROW).is_none());
}

#[test]
fn an_install_stops_the_fills_of_its_range_only_and_until_it_ends() {
    let cache = cache(1 << 20);
    let (slow, neighbour, far) = (key(1, b""), key(2, b""), key(i64::MAX, b""));
    let is_taken = |key: &[u8]| {
        cache.insert(cache.epoch(), key, None, b"row");
        cache.get(key).is_some()
    };
    ingest(&cache, &slow, || {
        assert!(is_taken(&far));
        ingest(&cache, &neighbour, || ());
        assert!(!is_taken(&slow));
    });
    assert!(is_taken(&slow));
}

#[test]
fn a_flush_updates_an_entry_unless_it_has_a_header_or_was_read_again() {
    // The header of the entry before the flush, whether a read adds the old row during it, and the row afterwards.
    let cases = [
        (Some(None), false, Some(&b"new"[..])),
        (Some(Some(&b"header"[..])), false, None),
        (Some(None), true, None),
        (None, true, None),
        (None, false, None),
    ];
    for (before, is_read_again, after) in cases {
        let cache = cache(1 << 20);
        if let Some(header) = before {
            cache.insert(cache.epoch(), ROW, header, b"old");
        }
        let mut changed = ChangedKeys::default();
        cache.note(&mut changed, ROW);
        cache.update(&mut changed, ROW, b"new");
        if is_read_again {
            cache.insert(cache.epoch(), ROW, None, b"old");
        }
        cache.invalidate(changed, || (), || ());
        assert_eq!(row_of(&cache, ROW).as_deref(), after);
    }
}

#[test]
fn an_operand_is_merged_only_into_a_bare_row_that_no_purge_changes() {
    let (time, second) = (WriteTime(5), Seconds(100));
    let row = |cells: &[(u16, CellRef<'_>)]| -> RowBuf {
        let mut row = RowBuilder::new();
        for (number, cell) in cells {
            row.cell(ColumnNumber(*number), *cell);
        }
        row.finish()
    };
    let (live, added) = (CellRef::live(time, b"a"), (1, CellRef::live(time, b"b")));
    let cases = [
        (&b""[..], live, Some(row(&[(0, live), added]))),
        (b"\x40clustering", live, None),
        (b"", CellRef::tombstone(time, second), None),
        (b"", CellRef::expiring(time, 10, second, b"a"), None),
    ];
    for (clustering, cached, after) in cases {
        let (cache, key) = (cache(1 << 20), key(1, clustering));
        cache.insert(cache.epoch(), &key, None, row(&[(0, cached)]).as_bytes());
        let mut changed = ChangedKeys::default();
        cache.note(&mut changed, &key);
        cache.merge_operand(&mut changed, &key, row(&[added]).as_ref());
        cache.invalidate(changed, || (), || ());
        let after = after.as_ref().map(RowBuf::as_bytes);
        assert_eq!(row_of(&cache, &key).as_deref(), after);
    }
}

#[test]
fn an_ingest_of_very_many_keys_removes_only_its_own_rows() {
    let cache = cache(1 << 20);
    let (early, late, other) = (key(1, b""), key(i64::MAX, b""), key(2, b""));
    for key in [&early, &late, &other] {
        cache.insert(cache.epoch(), key, None, b"old");
    }
    let mut changed = ChangedKeys::default();
    cache.note(&mut changed, &early);
    changed.hashes.resize(CHANGED_KEYS_MAX, 0);
    cache.note(&mut changed, &late);
    assert_eq!(changed.hashes.len(), 1);
    cache.insert(cache.epoch(), &early, None, b"old");
    cache.invalidate(changed, || (), || ());
    let cached = [&early, &late, &other].map(|key| cache.get(key).is_some());
    assert_eq!(cached, [false, false, true]);
}

#[test]
fn it_gives_way_to_memtables_and_grows_back() {
    const LIMIT: u64 = 4 << 20;
    let cache = cache(LIMIT);
    let fill = || {
        for key in 0..40_000_u32 {
            cache.insert(cache.epoch(), &key.to_be_bytes(), None, &[1; 200]);
        }
        cache.usage().0
    };
    assert!((LIMIT * 9 / 10..=LIMIT).contains(&fill()));
    cache.resize(0, LIMIT / 2);
    cache.resize(0, LIMIT / 4);
    assert!(cache.usage().0 <= LIMIT / 4);
    cache.resize(LIMIT / 2, 0);
    assert!((LIMIT * 2 / 3..=LIMIT * 3 / 4).contains(&fill()));
}

#[test]
fn a_shard_evicts_only_for_its_own_growth() {
    const LIMIT: u64 = 16 << 20;
    let cache = cache(LIMIT);
    for key in 0..20_000_u32 {
        cache.insert(cache.epoch(), &key.to_be_bytes(), None, &[1; 1_000]);
    }
    // The thread that sizes the caches has lowered the capacity, and not evicted yet.
    cache.change_memory(|memory| memory.shared_bytes = LIMIT / 4);
    let before = cache.usage().0;
    cache.resize(0, 256 << 10);
    let freed = before - cache.usage().0;
    assert!((256 << 10..512 << 10).contains(&freed), "{freed}");
    cache.set_shared_bytes(LIMIT / 4);
    assert!(cache.usage().0 <= LIMIT / 4 - (256 << 10));
}

#[test]
fn a_row_takes_little_more_than_its_bytes() {
    const LIMIT: u64 = 8 << 20;
    let cache = cache(LIMIT);
    for token in 0..50_000 {
        cache.insert(cache.epoch(), &key(token, b""), None, &[1; 200]);
    }
    let overhead = usize::try_from(LIMIT).unwrap() / cache.len() - key(0, b"").len() - 200;
    assert!(overhead < 60, "{overhead}");
}
