//! What reads cost in system calls and memory.

use std::sync::Arc;

use backend::{CacheLookups, Error, FilterMemory, PrefixExtractor, ReadOptions};

use super::support::{
    BLOCKING, Disk, EXTRACTOR, PREFIX_BYTES, get, key, open, options, random_rows, scan, series,
    verify,
};
use crate::cache::open_files::{OpenFiles, PinnedFile};
use crate::cache::recent_blocks::RecentBlocks;
use crate::table::{Kind, Lookup, Table};

const NONBLOCKING: ReadOptions = ReadOptions {
    nonblocking: true,
    ..BLOCKING
};

/// How many of 10,000 keys pass the filter.
fn passes(table: &Table, key: impl Fn(u64) -> Vec<u8>) -> usize {
    let passes = |number: &u64| {
        table
            .may_contain(&Lookup::new(&key(*number), EXTRACTOR), BLOCKING)
            .unwrap()
    };
    (1_000_000..1_010_000).filter(passes).count()
}

#[test]
fn filters_keep_their_false_positive_rates() {
    let rows = series(6000, 1);
    for (rate, expected) in [
        (0.1, 600..1150),
        (0.01, 40..120),
        (0.001, 1..16),
        (1.0, 9950..10_001),
    ] {
        let disk = Disk::default();
        let descriptor = disk.write(
            &rows,
            &options(|options| options.filter_false_positive_rate = rate),
            false,
        );
        let passed = passes(&disk.table(&descriptor), |number| key(number, &[]));
        assert!(
            expected.contains(&passed),
            "{passed} passed at a rate of {rate}"
        );
        assert_eq!(descriptor.filter_bytes == 0, rate >= 1.0);
    }
}

#[test]
fn the_last_run_filters_by_prefixes_alone_and_only_with_its_extractor() {
    let (disk, rows) = (Disk::default(), series(100, 60));
    let [upper, last] =
        [false, true].map(|is_last| disk.table(&disk.write(&rows, &options(|_| ()), is_last)));
    assert!(last.descriptor().filter_bytes * 20 < upper.descriptor().filter_bytes);
    let absent_row = |number: u64| key(number % 100, &number.to_be_bytes());
    assert!(passes(&upper, absent_row) < 200 && passes(&last, absent_row) > 9700);
    let other = Some(PrefixExtractor {
        id: 2,
        prefix_len: |_| Some(6),
    });
    for table in [upper, last] {
        let has_prefix = |number: &u64| {
            table
                .may_contain_prefix(&Lookup::new(&key(*number, &[]), EXTRACTOR), BLOCKING)
                .unwrap()
        };
        assert_eq!((0..100).filter(has_prefix).count(), 100);
        assert!((100..1100).filter(has_prefix).count() < 30);
        for (row, extractor) in rows
            .iter()
            .step_by(50)
            .zip([other, None].into_iter().cycle())
        {
            let lookup = Lookup::new(&row.0, extractor);
            assert!(table.may_contain(&lookup, BLOCKING).unwrap());
            assert!(table.may_contain_prefix(&lookup, BLOCKING).unwrap());
        }
    }
}

#[test]
fn the_last_run_rules_out_absent_partition_headers() {
    let header = |number: u64| [&key(number % 100, &[])[..PREFIX_BYTES], &[0, 0]].concat();
    let (disk, mut rows) = (Disk::default(), series(100, 60));
    rows.extend(
        (0..100)
            .step_by(10)
            .map(|it| (header(it), Kind::PUT, vec![1])),
    );
    rows.sort_by(|a, b| a.0.cmp(&b.0));
    let mut descriptor = disk.write(&rows, &options(|_| ()), true);
    let table = disk.table(&descriptor);
    assert!((1000..2000).contains(&passes(&table, header)));
    for number in 0..100 {
        let found = get(&table, &header(number)).unwrap();
        assert_eq!(found.is_some(), number % 10 == 0);
    }
    assert_eq!(verify(&table).damage, [""; 0]);
    descriptor.headers = Some(0..0);
    let damage = verify(&disk.table(&descriptor)).damage.concat();
    assert!(damage.contains("rules out a stored partition header"));
    // If the descriptor says nothing of headers, the filter is not trusted to have them.
    descriptor.headers = None;
    assert!(passes(&disk.table(&descriptor), header) > 9700);
}

#[test]
fn a_header_of_a_table_that_has_none_is_ruled_out_without_a_filter() {
    let in_table =
        |table: u8, rest: &[u8]| [&[0, 0, 0, table][..], &[7; PREFIX_BYTES - 4], rest].concat();
    let rows = (1..=5).flat_map(|table| {
        let header = [2, 4].contains(&table).then(|| in_table(table, &[0, 0]));
        header.into_iter().chain([in_table(table, &[2, 0])])
    });
    let rows = Vec::from_iter(rows.map(|key| (key, Kind::PUT, vec![1])));
    let (disk, unfiltered) = (
        Disk::default(),
        options(|it| it.filter_false_positive_rate = 1.0),
    );
    let table = disk.table(&disk.write(&rows, &unfiltered, false));
    let passes = |number| {
        let key = in_table(number, &[0, 0]);
        table
            .may_contain(&Lookup::new(&key, EXTRACTOR), BLOCKING)
            .unwrap()
    };
    assert_eq!(
        [1, 2, 3, 4, 5].map(passes),
        [false, true, true, true, false]
    );
}

#[test]
fn the_filter_limit_drops_last_runs_first() {
    let (disk, rows) = (Disk::default(), series(500, 2));
    let cache = disk.cache(1 << 20);
    let [upper, last] =
        [false, true].map(|is_last| open(&cache, &disk.write(&rows, &options(|_| ()), is_last)));
    let [large, small] = [&upper, &last].map(|table| table.descriptor().filter_bytes);
    let filters = |table: &Table| passes(table, |number| key(number, &[])) < 500;
    for (limit, used_bytes, expected) in [
        (large + small - 1, large, [true, false]),
        (0, 0, [false; 2]),
        (large + small, large + small, [true; 2]),
    ] {
        cache.limit_filter_memory(limit);
        assert_eq!(
            cache.filter_memory(),
            FilterMemory {
                used_bytes,
                reclaimed_bytes: large + small - used_bytes
            }
        );
        assert_eq!([filters(&upper), filters(&last)], expected);
        assert!(get(&last, &rows[9].0).unwrap().is_some());
    }
    let loaded = cache.cache_bytes();
    cache.limit_filter_memory(0);
    assert!(cache.cache_bytes() <= loaded - large - small);
    cache.limit_filter_memory(large + small);
    let later = open(&cache, upper.descriptor());
    assert_eq!(cache.filter_memory().used_bytes, large);
    drop((upper, later));
    assert!(filters(&last));
    assert_eq!(
        cache.filter_memory(),
        FilterMemory {
            used_bytes: small,
            reclaimed_bytes: 0
        }
    );
}

#[test]
fn a_point_read_costs_one_block_and_is_counted() {
    let (disk, rows) = (Disk::default(), random_rows(1000));
    let cache = disk.cache(1 << 20);
    let table = open(&cache, &disk.write(&rows, &options(|_| ()), false));
    assert_eq!(disk.0.lock().opens, 0);
    let bypass = ReadOptions {
        bypass_cache: true,
        ..BLOCKING
    };
    for (row, options, reads) in [
        (0, BLOCKING, 4),
        (1, BLOCKING, 0),
        (500, bypass, 1),
        (500, BLOCKING, 1),
        (500, bypass, 0),
    ] {
        table
            .get(&Lookup::new(&rows[row].0, EXTRACTOR), options)
            .unwrap()
            .unwrap();
        assert_eq!(disk.take_reads(), reads);
    }
    let lookups = CacheLookups { hits: 2, misses: 3 };
    assert_eq!(cache.take_lookups(), [([0, 0, 4, 0], lookups)]);
    assert_eq!(cache.take_lookups(), []);
}

#[test]
fn a_block_that_is_not_kept_is_decoded_renamed_and_checked() {
    let bypass = ReadOptions {
        bypass_cache: true,
        ..BLOCKING
    };
    let get_once = |table: &Table, key: &[u8]| {
        let (lookup, recent) = (Lookup::new(key, EXTRACTOR), RecentBlocks::default());
        table.get_remembering(&lookup, bypass, Some(&recent))
    };
    let unfiltered = options(|it| it.filter_false_positive_rate = 1.0);
    // The blocks of the first are stored as they are, and those of the second compressed.
    for rows in [random_rows(300), series(3, 400)] {
        let disk = Disk::default();
        let mut descriptor = disk.write(&rows, &unfiltered, false);
        let table = disk.table(&descriptor);
        // Each value must outlast the later reads into the same buffer.
        let entries = Vec::from_iter(rows.iter().map(|row| get_once(&table, &row.0).unwrap()));
        for (entry, row) in entries.into_iter().zip(&rows) {
            assert_eq!(entry, Some((row.1, row.2.clone().into())));
        }
        let renamed = [&[0, 0, 3, 0][..], &rows[0].0[4..]].concat();
        (descriptor.first_key, descriptor.is_renamed) = (renamed.clone().into(), true);
        let entry = get_once(&disk.table(&descriptor), &renamed).unwrap();
        assert_eq!(entry, Some((rows[0].1, rows[0].2.clone().into())));
    }
    let (disk, rows) = (Disk::default(), random_rows(300));
    let table = disk.table(&disk.write(&rows, &unfiltered, false));
    disk.0.lock().bytes[100] ^= 1;
    let damaged = get_once(&table, &rows[0].0);
    assert!(matches!(damaged, Err(Error::Corrupt { .. })));
}

#[test]
fn blocks_indexes_and_filters_stay_within_the_cache() {
    let (disk, rows) = (Disk::default(), random_rows(1000));
    let descriptor = disk.write(&rows, &options(|_| ()), false);
    for capacity in [0, 3000, 100_000] {
        let cache = disk.cache(capacity);
        let tables = Vec::from_iter((0..200).map(|_| open(&cache, &descriptor)));
        for (row, table) in rows.iter().zip(tables.iter().cycle()) {
            assert!(get(table, &row.0).unwrap().is_some());
            assert!(cache.cache_bytes() <= capacity);
        }
        let full = cache.cache_bytes();
        assert!(full >= capacity / 6);
        drop(tables);
        assert!(capacity == 0 || cache.cache_bytes() < full);
    }
}

#[test]
fn long_scans_read_ahead_and_compactions_leave_the_cache_alone() {
    let (disk, rows) = (Disk::default(), random_rows(5000));
    let descriptor = disk.write(&rows, &options(|_| ()), false);
    let cache = disk.cache(4 << 20);
    let table = open(&cache, &descriptor);
    assert!(scan(table.sequential_cursor()).unwrap() == rows);
    assert!(disk.take_reads() < 12);
    assert_eq!((cache.cache_bytes(), cache.take_lookups()), (0, vec![]));
    let mut cursor = table.cursor(ReadOptions {
        bypass_cache: true,
        ..BLOCKING
    });
    cursor.seek_to_last().unwrap();
    assert!(cursor.bytes_read() < 4200);
    for row in rows.iter().rev() {
        assert_eq!(cursor.key(), row.0);
        cursor.prev().unwrap();
    }
    assert!(disk.take_reads() < 20);
    assert!(scan(table.cursor(BLOCKING)).unwrap() == rows);
    assert!(disk.take_reads() < 20);
}

#[test]
fn a_read_that_would_block_can_be_repeated() {
    let (disk, rows) = (Disk::default(), random_rows(200));
    let table = disk.table(&disk.write(&rows, &options(|_| ()), false));
    let lookup = Lookup::new(&rows[0].0, EXTRACTOR);
    assert!(
        table
            .get(&lookup, NONBLOCKING)
            .unwrap_err()
            .is_would_block()
    );
    assert_eq!(disk.0.lock().opens, 0);
    table.get(&lookup, BLOCKING).unwrap();
    disk.0.lock().is_cold = true;
    let (mut cursor, mut blocked) = (table.cursor(NONBLOCKING), 0);
    cursor.seek(&[]).unwrap();
    for row in &rows {
        assert_eq!(cursor.key(), row.0);
        if let Err(error) = cursor.next() {
            assert!(error.is_would_block() && cursor.key() == row.0);
            blocked += 1;
            cursor.set_options(BLOCKING);
            cursor.next().unwrap();
            cursor.set_options(NONBLOCKING);
        }
    }
    assert!(blocked > 2 && !cursor.is_valid());
}

#[test]
fn open_files_are_bounded_and_closed() {
    let disk = Disk::default();
    let files = OpenFiles::new(Arc::new(disk.clone()), 16);
    let open_files = || Arc::strong_count(&disk.0) - 2;
    // The second round gets the pins that the first has returned.
    for ids in [0..100_u64, 100..200] {
        let mut slots = Vec::from_iter(ids.map(|id| (id, PinnedFile::new())));
        for (id, slot) in &slots {
            let file = files.get(*id, "file".as_ref(), false).unwrap();
            // Two threads may try to pin the same file.
            files.pin(*id, &file, slot);
            files.pin(*id, &file, slot);
            drop(file);
            assert!((1..=16).contains(&open_files()));
        }
        let pinned = slots.iter().filter(|(_, slot)| slot.get().is_some());
        assert_eq!(pinned.count(), 8);
        for (id, slot) in &mut slots {
            files.close(*id, slot);
        }
        assert_eq!(open_files(), 0);
    }
}

#[test]
fn a_cursor_stays_on_a_long_entry_without_its_value() {
    let rows = [1_u8, 2, 3].map(|at| (key(1, &[at]), Kind::PUT, vec![at; 600_000]));
    let disk = Disk::default();
    let table = disk.table(&disk.write(&rows, &options(|_| ()), false));
    let mut cursor = table.sequential_cursor();
    cursor.refuse_long_blocks(true);
    assert!(cursor.seek(&[]).unwrap_err().is_would_block());
    cursor.refuse_long_blocks(false);
    assert!(cursor.seek(&[]).unwrap());
    for (key, _, value) in &rows {
        let held = cursor.value_bytes();
        assert!(!held.is_unique());
        cursor.release_long_value();
        assert!(held.is_unique());
        assert_eq!(cursor.key(), key.as_slice());
        cursor.load_value().unwrap();
        assert!(cursor.value() == value.as_slice());
        cursor.release_long_value();
        assert_eq!(cursor.next().unwrap(), *key != rows[2].0);
    }
}
