//! Damage is detected and named, and costs no more than the data blocks that it hits.

use std::ops::Range;
use std::sync::Arc;

use backend::{Error, Keyring, ReadOptions};
use rstest::rstest;

use super::support::{
    BLOCKING, Disk, EXTRACTOR, Row, documents, finish, frames, get, index, open, options,
    random_rows, scan, series, verify,
};
use crate::block::frame::{Part, Seed, seal, seal_header};
use crate::table::{Descriptor, Lookup, Purpose, Salvaged, Table, TableFile};

/// Checks that each row is either salvaged or reported as lost, and returns the lost ones.
fn salvage<'a>(table: &Arc<Table>, rows: &'a [Row]) -> Vec<&'a Row> {
    let (mut salvage, mut found, mut lost) = (table.salvage(&[]), Vec::new(), Vec::new());
    while let Some(item) = salvage.next().unwrap() {
        match item {
            Salvaged::Entry { key, kind, value } => {
                found.push((key.to_vec(), kind, value.to_vec()))
            }
            Salvaged::Lost { keys, what } => {
                assert!(what.contains("7.sst"), "{what}");
                lost.push(keys);
            }
        }
    }
    let is_lost = |row: &&Row| lost.iter().any(|keys| keys.contains(&row.0));
    assert!(rows.iter().filter(|row| !is_lost(row)).eq(&found));
    rows.iter().filter(is_lost).collect()
}

/// Checks that reads give each row or an error, and returns how many are lost.
fn check_reads(disk: &Disk, descriptor: &Descriptor, rows: &[Row]) -> usize {
    let table = disk.table(descriptor);
    let lost = salvage(&table, rows);
    for row in rows {
        match get(&table, &row.0) {
            Ok(found) => assert_eq!(found, Some((row.1, row.2.clone()))),
            Err(error) => assert!(matches!(error, Error::Corrupt { .. }) && lost.contains(&row)),
        }
    }
    match scan(table.cursor(BLOCKING)) {
        Ok(scanned) => assert!(scanned == rows),
        Err(error) => assert!(!lost.is_empty(), "{error}"),
    }
    let report = verify(&disk.table(descriptor));
    assert!(report.complete && !report.damage.is_empty());
    assert_eq!(index(report.entries), rows.len() - lost.len());
    lost.len()
}

/// An SSTable with a block for each row, behind another one.
fn small_blocks(rows: &[Row]) -> (Disk, Descriptor) {
    small_blocks_on(Disk::default(), rows)
}

fn small_blocks_on(disk: Disk, rows: &[Row]) -> (Disk, Descriptor) {
    disk.write(&rows[..1], &options(|_| ()), false);
    let descriptor = disk.write(
        rows,
        &options(|options| options.block_bytes = Some(1)),
        false,
    );
    (disk, descriptor)
}

fn places(disk: &Disk, descriptor: &Descriptor, part: Part) -> Vec<Range<usize>> {
    let frames = frames(disk, descriptor)
        .into_iter()
        .filter(|frame| frame.2[0] == part as u8);
    frames
        .map(|(offset, length, _)| offset..offset + length)
        .collect()
}

#[rstest]
fn each_flipped_byte_is_detected_and_costs_at_most_its_data_block(
    #[values(Disk::default(), Disk::encrypted())] disk: Disk,
) {
    let rows = series(2, 2);
    let (disk, descriptor) = small_blocks_on(disk, &rows);
    let data = places(&disk, &descriptor, Part::Data);
    for at in index(descriptor.offset)..index(descriptor.offset + descriptor.length) {
        disk.0.lock().bytes[at] ^= 1 << (at % 8);
        let is_data = data.iter().any(|block| block.contains(&at));
        assert_eq!(
            check_reads(&disk, &descriptor, &rows),
            usize::from(is_data),
            "at {at}"
        );
        disk.0.lock().bytes[at] ^= 1 << (at % 8);
    }
}

/// A wrong descriptor would give a loss the filter of other keys.
#[rstest]
fn the_footers_of_a_damaged_file_give_the_right_sstables_or_fewer(
    #[values(Disk::default(), Disk::encrypted())] disk: Disk,
) {
    let (rows, mut writer) = (series(2, 2), disk.writer(EXTRACTOR, Purpose::Compaction));
    writer.add(&rows[0].0, rows[0].1, &rows[0].2).unwrap();
    let first = writer.finish_table().unwrap().unwrap();
    let second = finish(writer, &rows[1..]);
    let length = second.offset + second.length;
    let describe = |it: &Descriptor| (it.offset, it.length, it.footer());
    let (written, cache) = ([&second, &first].map(describe), disk.cache(4 << 20));
    let list = || {
        let file = TableFile::new(&cache, 7, "7.damaged".into());
        let tables = Table::list_by_footers(&file, length);
        Vec::from_iter(tables.iter().map(|table| describe(table.descriptor())))
    };
    assert_eq!(list(), written);
    for bit in 0..8 * index(length) {
        disk.0.lock().bytes[bit / 8] ^= 1 << (bit % 8);
        assert!(written.starts_with(&list()), "at bit {bit}");
        disk.0.lock().bytes[bit / 8] ^= 1 << (bit % 8);
    }
}

#[test]
fn zeroed_stretches_cost_only_the_data_blocks_in_them() {
    let rows = series(4, 120);
    let (disk, descriptor) = small_blocks(&rows);
    let (data, original) = (
        places(&disk, &descriptor, Part::Data),
        disk.0.lock().bytes.clone(),
    );
    let partitions = places(&disk, &descriptor, Part::Index);
    let top = places(&disk, &descriptor, Part::TopIndex)[0].clone();
    let (first, second) = (partitions[0].clone(), partitions[1].clone());
    let cases = [
        vec![first.clone(), second.clone()],
        vec![first.start - 200..first.end + 200, second.clone()],
        vec![first.start - 200..first.start + 5, top.clone()],
        vec![data[0].start..data[2].end, first.clone()],
        vec![
            data[5].clone(),
            data[7].start + 30..data[7].end,
            top.clone(),
        ],
        vec![data[479].end..top.start, top.clone()],
        vec![data[478].end - 1..top.start, top.clone()],
        vec![data[0].start..top.start, top],
    ];
    for stretches in cases {
        disk.0.lock().bytes.clone_from(&original);
        stretches
            .iter()
            .for_each(|stretch| disk.0.lock().bytes[stretch.clone()].fill(0));
        let is_hit = |block: &&Range<usize>| {
            disk.0.lock().bytes[(*block).clone()] != original[(*block).clone()]
        };
        let hit = data.iter().filter(is_hit).count();
        assert_eq!(check_reads(&disk, &descriptor, &rows), hit, "{stretches:?}");
    }
}

#[rstest]
fn a_truncated_file_keeps_the_blocks_before_its_end(
    #[values(Disk::default(), Disk::encrypted())] disk: Disk,
) {
    let rows = random_rows(30);
    let (disk, descriptor) = small_blocks_on(disk, &rows);
    let data = places(&disk, &descriptor, Part::Data);
    for (end, lost) in [
        (data[29].end, 0),
        (data[20].start + 100, 10),
        (data[10].start + 3, 20),
        (0, 30),
    ] {
        disk.0.lock().bytes.truncate(end);
        assert_eq!(check_reads(&disk, &descriptor, &rows), lost);
    }
}

#[test]
fn a_dictionary_costs_keys_only_if_both_copies_are_damaged() {
    let (disk, rows) = (Disk::default(), documents(1000));
    let descriptor = disk.write(&rows, &options(|_| ()), true);
    assert_eq!(verify(&disk.table(&descriptor)).damage, [""; 0]);
    let original = disk.0.lock().bytes.clone();
    let [first, second] = places(&disk, &descriptor, Part::Dictionary)
        .try_into()
        .unwrap();
    let top = places(&disk, &descriptor, Part::TopIndex)[0].clone();
    let lost_without = |stretches: &[&Range<usize>]| {
        disk.0.lock().bytes.clone_from(&original);
        for stretch in stretches {
            disk.0.lock().bytes[stretch.start + 30..stretch.end].fill(0);
        }
        check_reads(&disk, &descriptor, &rows)
    };
    assert_eq!(lost_without(&[&first]), 0);
    assert_eq!(lost_without(&[&first, &top]), 0);
    assert_eq!(lost_without(&[&second]), 0);
    assert!((300..600).contains(&lost_without(&[&first, &second])));
    disk.0.lock().bytes = original[..second.start].to_vec();
    assert_eq!(check_reads(&disk, &descriptor, &rows), 0);
}

#[test]
fn a_dictionary_that_the_disk_refuses_is_not_lost() {
    let (disk, rows) = (Disk::default(), documents(1000));
    let descriptor = disk.write(&rows, &options(|_| ()), true);
    let [first, second] = places(&disk, &descriptor, Part::Dictionary)
        .try_into()
        .unwrap();
    let read = || get(&disk.table(&descriptor), &rows[999].0);
    disk.0.lock().bad_sectors = first;
    assert!(read().unwrap().is_some());
    disk.0.lock().bytes[second].fill(0);
    assert!(matches!(read(), Err(Error::Io { .. })));
}

#[test]
fn a_block_in_another_place_or_of_another_sstable_fails() {
    let rows = random_rows(3);
    let (disk, descriptor) = small_blocks(&rows);
    let data = places(&disk, &descriptor, Part::Data);
    // The first SSTable of the file begins with the same block.
    for (from, to) in [(0, 0), (data[2].start, 1)] {
        disk.0
            .lock()
            .bytes
            .copy_within(from..from + data[to].len(), data[to].start);
        let error = get(&disk.table(&descriptor), &rows[to].0)
            .unwrap_err()
            .to_string();
        let expected = format!(
            "the data block at offset {} of 7.sst has a wrong checksum",
            data[to].start
        );
        assert!(error.contains(&expected), "{error}");
    }
}

#[test]
fn a_read_that_gets_past_damage_reports_it() {
    let rows = random_rows(3);
    for part in [Part::Filter, Part::Index, Part::TopIndex] {
        let (disk, descriptor) = small_blocks(&rows);
        let place = places(&disk, &descriptor, part)[0].clone();
        disk.0.lock().bytes[place.clone()].fill(0);
        let cache = disk.cache(1 << 20);
        let table = open(&cache, &descriptor);
        assert!(get(&table, &rows[1].0).unwrap().is_some());
        let expected = format!(
            "the {part} at offset {} of 7.sst has a wrong checksum",
            place.start
        );
        assert_eq!(table.damage(), Some(&*expected));
        assert_eq!(cache.damaged(), [(7, descriptor.offset)]);
        let nonblocking = ReadOptions {
            nonblocking: true,
            ..BLOCKING
        };
        assert!(
            table
                .get(&Lookup::new(&rows[2].0, EXTRACTOR), nonblocking)
                .unwrap()
                .is_some()
        );
        drop(table);
        assert_eq!(cache.damaged(), []);
    }
}

#[test]
fn a_cached_block_does_not_stand_for_a_stretch_of_damage() {
    let rows = random_rows(5);
    let (disk, descriptor) = small_blocks(&rows);
    let (data, cache) = (places(&disk, &descriptor, Part::Data), disk.cache(1 << 20));
    let table = open(&cache, &descriptor);
    let mut cursor = table.sequential_cursor();
    cursor.seek(&rows[1].0).unwrap();
    // The cache has kept the first of two blocks, but not the index.
    let handle = crate::block::frame::Handle {
        offset: data[1].start as u64 - descriptor.offset,
        length: data[1].len() as u64,
    };
    cache.blocks.insert(
        table.source.id,
        handle.offset,
        table.source.read(Part::Data, handle, false).unwrap(),
    );
    let partition = places(&disk, &descriptor, Part::Index)[0].clone();
    disk.0.lock().bytes[data[1].start..data[2].end].fill(0);
    disk.0.lock().bytes[partition].fill(0);
    assert!(matches!(
        get(&table, &rows[2].0),
        Err(Error::Corrupt { .. })
    ));
}

#[test]
fn an_io_error_loses_nothing_and_names_the_file() {
    let rows = random_rows(3);
    let (disk, descriptor) = small_blocks(&rows);
    let table = disk.table(&descriptor);
    let mut salvage = table.salvage(&rows[1].0);
    disk.0.lock().fails = true;
    let error = salvage.next().unwrap_err();
    assert!(
        matches!(error, Error::Io { .. }) && error.to_string().contains("of 7.sst: the disk fails")
    );
    disk.0.lock().fails = false;
    assert!(matches!(salvage.next(), Ok(Some(Salvaged::Entry { key, .. })) if key == rows[1].0));
    assert_eq!(table.damage(), None);
}

#[test]
fn a_sector_is_bad_only_if_its_read_fails_twice() {
    let rows = random_rows(3);
    let (disk, descriptor) = small_blocks(&rows);
    let table = disk.table(&descriptor);
    disk.0.lock().bad_reads = 1;
    assert!(table.sequential_cursor().seek(&[]).unwrap());
    assert_eq!(table.damage(), None);
    disk.0.lock().bad_reads = usize::MAX;
    assert!(matches!(get(&table, &rows[1].0), Err(Error::Io { .. })));
    assert!(table.damage().is_some());
    let mut salvage = table.reopen_for_salvage().salvage(&[]);
    assert!(matches!(salvage.next(), Ok(Some(Salvaged::Lost { .. }))));
}

#[test]
fn a_search_for_blocks_goes_on_behind_a_bad_sector() {
    let rows = random_rows(100);
    let (disk, descriptor) = small_blocks(&rows);
    let top = places(&disk, &descriptor, Part::TopIndex)[0].clone();
    disk.0.lock().bytes[top].fill(0);
    disk.0.lock().bad_sectors = 2048..2560;
    let lost = salvage(&disk.table(&descriptor).reopen_for_salvage(), &rows).len();
    assert!((1..10).contains(&lost), "{lost}");
}

#[test]
fn features_of_later_releases_are_refused_and_not_taken_for_damage() {
    let rows = random_rows(1);
    for (at, expected) in [
        (19, "has encoding 9"),
        (20, "has compression 9"),
        (21, "is encrypted with key 9"),
    ] {
        let (disk, descriptor) = small_blocks(&rows);
        let place = places(&disk, &descriptor, Part::Data)[0].clone();
        disk.0.lock().bytes[place.start + at] = 9;
        seal(
            &mut disk.0.lock().bytes[place],
            Seed::new(descriptor.salt, 0),
        );
        let table = disk.table(&descriptor);
        for error in [
            get(&table, &rows[0].0).unwrap_err(),
            table.salvage(&[]).next().unwrap_err(),
        ] {
            assert!(
                matches!(&error, Error::Format { what } if what.contains(expected)),
                "{error}"
            );
        }
        assert_eq!(table.damage(), None);
    }
}

#[test]
fn malformed_blocks_with_right_checksums_cause_no_panic() {
    let (disk, rows) = (Disk::default(), series(2, 20));
    let descriptor = disk.write(
        &rows,
        &options(|options| options.block_bytes = Some(700)),
        false,
    );
    let original = disk.0.lock().bytes.clone();
    for (offset, length, _) in frames(&disk, &descriptor) {
        for (at, byte) in (10..length).flat_map(|at| [(at, 0), (at, 0x7f), (at, 0xff)]) {
            disk.0.lock().bytes.clone_from(&original);
            disk.0.lock().bytes[offset + at] = byte;
            seal(
                &mut disk.0.lock().bytes[offset..offset + length],
                Seed::new(descriptor.salt, offset as u64),
            );
            let table = disk.table(&descriptor);
            let _ = (
                get(&table, &rows[25].0),
                scan(table.cursor(BLOCKING)),
                table.key_at_offset(300),
            );
            // What verification passes must be readable.
            if table
                .verify(&false.into(), &mut |_| {})
                .is_ok_and(|report| report.damage.is_empty())
            {
                let scanned = scan(table.cursor(BLOCKING)).unwrap();
                assert!(scanned.is_sorted_by(|a, b| a.0 < b.0) && scanned.len() == rows.len());
            }
        }
    }
}

#[test]
fn no_other_block_takes_the_place_of_an_encrypted_one() {
    let rows = random_rows(3);
    let (disk, descriptor) = small_blocks_on(Disk::encrypted(), &rows);
    let (data, original) = (
        places(&disk, &descriptor, Part::Data),
        disk.0.lock().bytes.clone(),
    );
    // The longer values give a plain block that fills the place of the tag too.
    let mut forged = rows.clone();
    forged.iter_mut().for_each(|row| row.2.extend(1..=16_u8));
    let (plain_disk, plain) = small_blocks(&forged);
    let place = places(&plain_disk, &plain, Part::Data)[0].clone();
    let mut downgraded = plain_disk.0.lock().bytes[place].to_vec();
    seal(&mut downgraded, Seed::new(descriptor.salt, 0));
    // The first SSTable of the file begins with the same row.
    let [foreign, swapped] = [0, data[2].start].map(|at| original[at..][..data[0].len()].to_vec());
    for mut frame in [downgraded, foreign, swapped] {
        seal_header(&mut frame, Seed::new(descriptor.salt, 0));
        disk.0.lock().bytes[data[0].clone()].copy_from_slice(&frame);
        let error = get(&disk.table(&descriptor), &rows[0].0).unwrap_err();
        assert!(
            error.to_string().contains("fails authentication"),
            "{error}"
        );
        assert_eq!(check_reads(&disk, &descriptor, &rows), 1);
    }
}

#[test]
fn a_forged_header_hides_no_encrypted_block_from_a_search() {
    let rows = random_rows(3);
    let (disk, descriptor) = small_blocks_on(Disk::encrypted(), &rows);
    let block = places(&disk, &descriptor, Part::Data)[1].clone();
    let top = places(&disk, &descriptor, Part::TopIndex)[0].clone();
    let seed = Seed::new(descriptor.salt, block.start as u64 - descriptor.offset);
    disk.0.lock().bytes[top].fill(0);
    disk.0.lock().bytes[block.start + 18] = Part::Filter as u8;
    seal_header(&mut disk.0.lock().bytes[block], seed);
    assert_eq!(check_reads(&disk, &descriptor, &rows), 1);
}

#[test]
fn a_missing_or_wrong_key_is_not_taken_for_damage() {
    let rows = random_rows(3);
    let (disk, descriptor) = small_blocks_on(Disk::encrypted(), &rows);
    for keyring in [None, Some(Arc::new(Keyring::seeded(2)))] {
        disk.0.lock().keyring = keyring;
        let table = disk.table(&descriptor);
        assert!(get(&table, &rows[0].0).unwrap_err().is_wrong_key());
        assert!(table.salvage(&[]).next().unwrap_err().is_wrong_key());
        assert_eq!(table.damage(), None);
    }
}
