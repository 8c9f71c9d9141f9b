//! Random SSTables against a sorted list.

use std::collections::BTreeMap;

use backend::{Compression, Error, MAX_KEY_BYTES};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::support::{
    BLOCKING, Disk, EXTRACTOR, PREFIX_BYTES, Rng, Row, finish, get, index, open, options,
    random_rows, scan, verify,
};
use crate::table::{Descriptor, Kind, Lookup, Purpose};

/// Few different bytes make keys that are prefixes of each other, and lengths around that of a partition's prefix.
fn random_key(rng: &mut Rng) -> Vec<u8> {
    let mut key = vec![7; [0, PREFIX_BYTES - 4][index(rng.below(2))]];
    key.extend((0..=rng.below(8)).map(|_| [0, 1, 255][index(rng.below(3))]));
    key
}

fn random_table(rng: &mut Rng) -> Vec<Row> {
    let (count, lengths, kinds) = (
        [1, 20, 2500][index(rng.below(3))],
        [1, 3, 200][index(rng.below(3))],
        1 + rng.below(8),
    );
    let entries = (0..count).map(|_| {
        let mut value =
            vec![9; 12 * index(rng.below(3).min(lengths - 1)) + index(rng.below(lengths))];
        value.splice(..value.len().min(2), rng.bytes(value.len().min(2)));
        (
            random_key(rng),
            (Kind(rng.below(kinds).try_into().unwrap()), value),
        )
    });
    let entries = BTreeMap::from_iter(entries).into_iter();
    entries
        .map(|(key, (kind, value))| (key, kind, value))
        .collect()
}

fn write_with_changing_options(disk: &Disk, rows: &[Row], rng: &mut Rng) -> Descriptor {
    let extractor = EXTRACTOR.filter(|_| rng.below(4) > 0);
    let mut writer = disk.writer(extractor, Purpose::Ingest);
    writer.set_last_run(rng.below(2) == 0);
    let period = [3, 100, usize::MAX][index(rng.below(3))];
    for (number, (key, kind, value)) in rows.iter().enumerate() {
        if number % period == 0 {
            writer.set_options(&options(|options| {
                options.compression = [
                    Compression::None,
                    Compression::Lz4,
                    Compression::Zstd { level: 3 },
                ][index(rng.below(3))];
                options.block_bytes = [None, Some(0), Some(700)][index(rng.below(3))];
                options.filter_false_positive_rate = [0.0, 0.01, 1.0][index(rng.below(3))];
            }));
        }
        writer.add(key, *kind, value).unwrap();
    }
    finish(writer, &[])
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn every_read_agrees_with_a_sorted_list(seed in 0..u64::MAX / 2) {
        let (rng, disk) = (&mut Rng(seed), Disk::default());
        disk.0.lock().bytes = vec![0; index(rng.below(100))];
        let rows = random_table(rng);
        let descriptor = write_with_changing_options(&disk, &rows, rng);
        let table = open(&disk.cache([0, 20_000, 1 << 22][index(rng.below(3))]), &descriptor);
        prop_assert_eq!(&scan(table.sequential_cursor()).unwrap(), &rows);
        let report = verify(&table);
        prop_assert_eq!((report.damage, report.entries, report.bytes), (vec![], descriptor.entries(), descriptor.length));
        let deletes = rows.iter().filter(|row| row.1 == Kind::DELETE).count();
        prop_assert_eq!(index(descriptor.count(Kind::DELETE)), deletes);
        for (key, kind, value) in &rows {
            prop_assert_eq!(get(&table, key).unwrap(), Some((*kind, value.clone())));
            prop_assert!(table.may_contain_prefix(&Lookup::new(key, EXTRACTOR), BLOCKING).unwrap());
        }
        let (mut cursor, mut at) = (table.cursor(BLOCKING), None::<usize>);
        for _ in 0..600 {
            let key = random_key(rng);
            let (below, up_to) = (rows.partition_point(|row| row.0 < key), rows.partition_point(|row| row.0 <= key));
            prop_assert_eq!(get(&table, &key).unwrap().is_some(), below != up_to);
            let (moved, expected) = match rng.below(10) {
                0 => (cursor.seek(&key), Some(below)),
                1 => (cursor.seek_for_prev(&key), up_to.checked_sub(1)),
                2 => (cursor.seek_before(&key), below.checked_sub(1)),
                3 => (cursor.seek_to_last(), Some(rows.len() - 1)),
                4..7 => (cursor.next(), at.map(|at| at + 1)),
                _ => (cursor.prev(), at.and_then(|at| at.checked_sub(1))),
            };
            at = expected.filter(|at| *at < rows.len());
            let found = moved.unwrap().then(|| (cursor.key().to_vec(), cursor.kind(), cursor.value().to_vec()));
            prop_assert_eq!(found.as_ref(), at.map(|at| &rows[at]));
        }
        prop_assert_eq!(table.damage(), None);
    }
}

#[test]
fn the_longest_keys_and_long_values_are_read_back() {
    let long_key = |last| [vec![3; MAX_KEY_BYTES - 1], vec![last]].concat();
    let mut rows = Vec::from_iter((0..40).map(|last| (long_key(last), Kind::PUT, vec![last; 5])));
    rows[7].2 = vec![1; 5 << 20];
    rows[8].2 = Rng(0).bytes(1 << 20);
    for compression in [Compression::Lz4, Compression::Zstd { level: 1 }] {
        let disk = Disk::default();
        let chosen = options(|options| {
            (options.compression, options.block_bytes) = (
                compression,
                (compression != Compression::Lz4).then_some(u32::MAX),
            )
        });
        let table = disk.table(&disk.write(&rows, &chosen, false));
        assert!(scan(table.cursor(BLOCKING)).unwrap() == rows);
        assert!(get(&table, &rows[8].0).unwrap().unwrap().1 == rows[8].2);
        assert_eq!(verify(&table).damage, [""; 0]);
    }
}

#[test]
fn a_writer_refuses_bad_keys_and_orders_each_sstable_by_itself() {
    let disk = Disk::default();
    let mut writer = disk.writer(None, Purpose::Ingest);
    assert_eq!(writer.finish_table().unwrap(), None);
    for length in [0, MAX_KEY_BYTES + 1] {
        let added = writer.add(&vec![1; length], Kind::PUT, b"");
        assert!(matches!(added, Err(Error::KeyLength { .. })));
    }
    writer.add(b"bb", Kind::PUT, b"first").unwrap();
    for key in ["bb", "b", "ba", "a"] {
        assert!(matches!(
            writer.add(key.as_bytes(), Kind::PUT, b""),
            Err(Error::OutOfOrder)
        ));
    }
    assert_eq!(writer.last_key(), Some(&b"bb"[..]));
    let first = writer.finish_table().unwrap().unwrap();
    let second = finish(writer, &[(b"a".to_vec(), Kind::DELETE, vec![])]);
    assert_eq!(second.offset, first.length);
    assert_eq!(
        get(&disk.table(&first), b"bb").unwrap(),
        Some((Kind::PUT, b"first".to_vec()))
    );
    assert_eq!(
        get(&disk.table(&second), b"a").unwrap(),
        Some((Kind::DELETE, vec![]))
    );
}

#[test]
fn offsets_and_keys_are_estimated_within_a_block_or_two() {
    let (disk, rows) = (Disk::default(), random_rows(3000));
    let descriptor = disk.write(
        &rows,
        &options(|options| options.block_bytes = Some(500)),
        true,
    );
    let table = disk.table(&descriptor);
    assert_eq!(table.approximate_offset(&rows[0].0).unwrap(), 0);
    assert_eq!(table.approximate_offset(&[255]).unwrap(), descriptor.length);
    assert_eq!(table.key_at_offset(0).unwrap(), rows[0].0);
    for tenth in 1..=10 {
        let offset = descriptor.length * tenth / 10;
        let key = table.key_at_offset(offset).unwrap();
        let below = rows.partition_point(|row| row.0 < key) as u64;
        assert!(
            below.abs_diff(300 * tenth) < 40,
            "{below} rows are below {tenth} tenths"
        );
        assert!(table.approximate_offset(&key).unwrap().abs_diff(offset) < 10_000);
    }
}
