//! The writer's choices of encoding, compression and block size, and the space that results.

use std::sync::Arc;

use backend::{Compression, RangeOptions};

use super::support::{
    Disk, EXTRACTOR, Row, documents, finish, frames, options, random_rows, scan, series,
};
use crate::block::frame::HEADER_BYTES;
use crate::block::training::SharedDictionaries;
use crate::table::{Kind, Purpose};

/// The bytes for each row of a last run, and the encoding and compression of each data block.
fn write(rows: &[Row], options: &RangeOptions) -> (f64, Vec<[u8; 2]>) {
    let disk = Disk::default();
    let descriptor = disk.write(rows, options, true);
    assert!(scan(disk.table(&descriptor).sequential_cursor()).unwrap() == rows);
    assert!(disk.0.lock().longest_write < 300 << 10);
    let data = frames(&disk, &descriptor)
        .into_iter()
        .filter(|frame| frame.2[0] == 1);
    (
        descriptor.length as f64 / rows.len() as f64,
        data.map(|frame| [frame.2[1], frame.2[2]]).collect(),
    )
}

#[test]
fn a_time_series_is_split_also_with_odd_entries() {
    let mut rows = series(10, 1000);
    let (bytes, blocks) = write(&rows, &options(|_| ()));
    assert!(bytes < 7.0, "{bytes}");
    assert!(
        (150..200).contains(&blocks.len()) && blocks.iter().all(|block| *block == [1, 1]),
        "{blocks:?}"
    );
    for (number, row) in rows.iter_mut().enumerate() {
        match number % 97 {
            0 => row.2.extend(vec![7; number % 13]),
            1 => (row.1, row.2) = (Kind::DELETE, vec![]),
            _ if number % 3 == 0 => row.2.push(1),
            _ => {}
        }
    }
    let (bytes, _) = write(&rows, &options(|_| ()));
    assert!(bytes < 13.0, "{bytes}");
}

#[test]
fn documents_keep_small_blocks_with_lz4_and_take_no_more_than_in_cassandra() {
    let (bytes, blocks) = write(&documents(20_000), &options(|_| ()));
    assert!(bytes < 156.0 && blocks.len() > 2_000, "{bytes}");
    assert_eq!((blocks[0], blocks[2_000]), ([0, 1], [0, 3]));
}

#[test]
fn documents_get_large_blocks_with_zstandard_until_there_is_a_dictionary() {
    let chosen = options(|options| options.compression = Compression::Zstd { level: 3 });
    let (bytes, blocks) = write(&documents(20_000), &chosen);
    let large = blocks.iter().take_while(|block| **block == [0, 2]).count();
    assert!((16..20).contains(&large), "{large}");
    assert!(blocks[large..].iter().all(|block| *block == [0, 4]));
    assert!(
        bytes < 105.0 && blocks.len() > 4_000,
        "{bytes} {}",
        blocks.len()
    );
}

#[test]
fn a_flush_gets_a_dictionary_with_zstandard() {
    let (disk, rows) = (Disk::default(), documents(3000));
    let mut writer = disk.writer(EXTRACTOR, Purpose::Ingest);
    writer.set_options(&options(|it| {
        it.compression = Compression::Zstd { level: 3 }
    }));
    let flushed = finish(writer, &rows);
    assert!(flushed.dictionaries.is_some());
    assert!(scan(disk.table(&flushed).sequential_cursor()).unwrap() == rows);
}

#[test]
fn flushes_share_a_trained_dictionary() {
    let (rows, shared) = (documents(3000), Arc::new(SharedDictionaries::default()));
    let dictionary_of = |rows: &[Row], shared: Option<&Arc<SharedDictionaries>>| {
        let disk = Disk::default();
        let mut writer = disk.writer(EXTRACTOR, Purpose::Ingest);
        writer.set_options(&options(|it| {
            it.compression = Compression::Zstd { level: 3 }
        }));
        if let Some(shared) = shared {
            writer.share_dictionaries(Arc::clone(shared));
        }
        let flushed = finish(writer, rows);
        assert!(scan(disk.table(&flushed).sequential_cursor()).unwrap() == rows);
        let [copy, _] = flushed.dictionaries.unwrap();
        let stored = usize::try_from(copy.offset).unwrap()..usize::try_from(copy.end()).unwrap();
        disk.0.lock().bytes[stored][HEADER_BYTES..].to_vec()
    };
    let (first, second) = rows.split_at(1500);
    let trained = dictionary_of(first, Some(&shared));
    assert!(zstd_safe::get_dict_id(&trained).is_some());
    assert!(dictionary_of(second, Some(&shared)) == trained);
    assert!(dictionary_of(second, None) != trained);
}

#[test]
fn spaces_that_are_too_small_for_a_training_get_a_dictionary_of_sample_blocks() {
    let mut rows = documents(3000);
    for (number, row) in (0_u32..).zip(&mut rows) {
        row.0[..4].copy_from_slice(&(number / 80).to_be_bytes());
    }
    let chosen = options(|it| it.compression = Compression::Zstd { level: 3 });
    let (_, blocks) = write(&rows, &chosen);
    let with_dictionary = blocks.iter().filter(|block| **block == [0, 4]).count();
    assert!(with_dictionary > blocks.len() / 2, "{blocks:?}");
}

#[test]
fn only_large_sstables_of_compactions_get_a_dictionary_and_each_its_own() {
    let (disk, rows) = (Disk::default(), documents(3000));
    let flushed = finish(disk.writer(EXTRACTOR, Purpose::Ingest), &rows);
    assert_eq!(flushed.dictionaries, None);
    let mut writer = disk.writer(EXTRACTOR, Purpose::Compaction);
    let parts = [&rows[..1400], &rows[1400..1600], &rows[1600..]];
    let tables = parts.map(|rows| {
        for (key, kind, value) in rows {
            writer.add(key, *kind, value).unwrap();
        }
        writer.finish_table().unwrap().unwrap()
    });
    writer.finish().unwrap();
    let has_dictionary = tables.each_ref().map(|it| it.dictionaries.is_some());
    assert_eq!(has_dictionary, [true, false, true]);
    for (table, rows) in tables.iter().zip(parts) {
        assert!(scan(disk.table(table).sequential_cursor()).unwrap() == rows);
    }
}

#[test]
fn random_rows_stay_plain_in_small_blocks() {
    let (_, blocks) = write(&random_rows(2000), &options(|_| ()));
    assert!(
        blocks.len() > 100 && blocks.iter().all(|block| *block == [0, 0]),
        "{blocks:?}"
    );
}

#[test]
fn data_that_compresses_is_noticed_behind_data_that_does_not() {
    let mut rows = random_rows(4000);
    rows[2000..].iter_mut().for_each(|row| row.2.fill(0));
    assert!(write(&rows, &options(|_| ())).0 < 190.0);
    // The first block of another table is a sample at once.
    rows[2000..].iter_mut().for_each(|row| row.0[3] = 1);
    assert!(write(&rows, &options(|_| ())).0 < 120.0);
}

#[test]
fn options_are_obeyed() {
    let rows = series(2, 1000);
    for (compression, block) in [
        (Compression::None, [0, 0]),
        (Compression::Zstd { level: 3 }, [1, 2]),
    ] {
        let chosen = options(|options| {
            (options.compression, options.block_bytes) = (compression, Some(32 << 10))
        });
        assert_eq!(write(&rows, &chosen).1, [block; 3]);
    }
    let length = |level, purpose| {
        let mut writer = Disk::default().writer(EXTRACTOR, purpose);
        writer.set_options(&options(|options| {
            options.compression = Compression::Zstd { level }
        }));
        finish(writer, &documents(200)).length
    };
    assert_eq!(length(12, Purpose::Ingest), length(1, Purpose::Compaction));
    assert!(length(12, Purpose::Compaction) < length(1, Purpose::Compaction));
}

#[test]
fn small_tables_with_equal_options_share_blocks() {
    let disk = Disk::default();
    let mut writer = disk.writer(EXTRACTOR, Purpose::Ingest);
    for space in 0..10_000_u32 {
        writer.set_options(&options(|_| ()));
        writer
            .add(
                &[&space.to_be_bytes()[..], b"key"].concat(),
                Kind::PUT,
                b"value",
            )
            .unwrap();
    }
    assert!(frames(&disk, &finish(writer, &[])).len() < 100);
}
