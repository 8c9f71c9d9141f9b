//! The bytes of an SSTable are pinned, and no change of them makes a decoder panic.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::io::Write as _;

use backend::Compression;
use rstest::rstest;

use super::support::{
    BLOCKING, Disk, EXTRACTOR, Rng, Row, documents, finish, frames, index, options, scan, series,
    verify,
};
use crate::block::frame::{self, HEADER_BYTES, Part, Seed};
use crate::table::{Descriptor, Kind, Purpose, fuzz_table};

/// Rows for a block of each encoding and compression.
fn rows() -> Vec<Row> {
    let mut rows = series(5, 20);
    rows[3] = (rows[3].0.clone(), Kind::DELETE, vec![]);
    rows[44].1 = Kind(7);
    for (number, row) in rows.iter_mut().enumerate() {
        match number / 20 {
            0 => row.2.truncate(2),
            1 | 3 => row.2 = b"some text, ".repeat(number % 20),
            _ => {}
        }
    }
    rows
}

fn write() -> (Disk, Descriptor) {
    let disk = Disk::default();
    let mut writer = disk.writer(EXTRACTOR, Purpose::Compaction);
    for (number, (key, kind, value)) in rows().iter().enumerate() {
        writer.set_options(&options(|options| {
            options.block_bytes = Some(4096 + u32::try_from(number / 20).unwrap());
            (options.compression, options.filter_false_positive_rate) = match number {
                ..20 => (Compression::None, 1.0),
                20..60 => (Compression::Lz4, 0.01),
                60.. => (Compression::Zstd { level: 3 }, 0.1),
            };
        }));
        writer.add(key, *kind, value).unwrap();
    }
    let descriptor = finish(writer, &[]);
    (disk, descriptor)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}

#[test]
fn the_writer_gives_the_pinned_bytes() {
    let (disk, descriptor) = write();
    let mut mint = goldenfile::Mint::new("tests/golden");
    let mut file = mint.new_goldenfile("sstable.txt").unwrap();
    let frames = frames(&disk, &descriptor);
    let bytes = &disk.0.lock().bytes;
    for (offset, length, [part, encoding, compression, _]) in frames {
        writeln!(
            file,
            "# part {part}, encoding {encoding}, compression {compression}"
        )
        .unwrap();
        let (header, block) = bytes[offset..offset + length].split_at(HEADER_BYTES);
        for line in [header].into_iter().chain(block.chunks(48)) {
            writeln!(file, "{}", hex(line)).unwrap();
        }
    }
    writeln!(file, "# footer").unwrap();
    for line in bytes[index(descriptor.top_index.end())..].chunks(48) {
        writeln!(file, "{}", hex(line)).unwrap();
    }
}

#[test]
fn the_pinned_bytes_are_read_by_their_footer_alone_at_any_offset() {
    let text = std::fs::read_to_string("tests/golden/sstable.txt").unwrap();
    let digits = String::from_iter(text.lines().filter(|line| !line.starts_with('#')));
    let bytes = Vec::from_iter(
        (0..digits.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()),
    );
    check_by_footer(&bytes, &rows());
}

/// Another version of the library may compress differently, so only the reading is pinned.
#[rstest]
#[case("dictionary.sst", Compression::Lz4)]
#[case("zstd-dictionary.sst", Compression::Zstd { level: 3 })]
fn an_sstable_with_a_dictionary_is_read(#[case] name: &str, #[case] compression: Compression) {
    let (path, mut rows) = (&format!("tests/golden/{name}"), series(1, 200));
    let value = Rng(0).bytes(100).repeat(30);
    rows.iter_mut().for_each(|row| row.2.extend(&value));
    let disk = Disk::default();
    let chosen = options(|it| it.compression = compression);
    assert!(disk.write(&rows, &chosen, true).dictionaries.is_some());
    check_by_footer(&disk.0.lock().bytes, &rows);
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() && !std::fs::exists(path).unwrap() {
        let mut mint = goldenfile::Mint::new("tests/golden");
        let differ = Box::new(goldenfile::differs::binary_diff);
        let file = mint.new_goldenfile_with_differ(name, differ);
        file.unwrap().write_all(&disk.0.lock().bytes).unwrap();
    }
    check_by_footer(&std::fs::read(path).unwrap(), &rows);
}

#[test]
fn an_sstable_with_a_trained_dictionary_is_read() {
    let (path, rows) = ("tests/golden/zstd-trained.sst", documents(700));
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() && !std::fs::exists(path).unwrap() {
        let disk = Disk::default();
        let chosen = options(|it| it.compression = Compression::Zstd { level: 3 });
        assert!(disk.write(&rows, &chosen, true).dictionaries.is_some());
        let mut mint = goldenfile::Mint::new("tests/golden");
        let differ = Box::new(goldenfile::differs::binary_diff);
        let file = mint.new_goldenfile_with_differ("zstd-trained.sst", differ);
        file.unwrap().write_all(&disk.0.lock().bytes).unwrap();
    }
    check_by_footer(&std::fs::read(path).unwrap(), &rows);
}

fn check_by_footer(bytes: &[u8], rows: &[Row]) {
    let (rest, length) = bytes
        .strip_suffix(b"\x01MSNASSTB")
        .unwrap()
        .split_last_chunk()
        .unwrap();
    let mut footer = &rest[rest.len() - u32::from_le_bytes(*length) as usize + HEADER_BYTES..];
    let descriptor = Descriptor {
        offset: 5,
        length: bytes.len() as u64,
        ..Descriptor::decode(&mut footer).unwrap()
    };
    let disk = Disk::default();
    disk.0.lock().bytes = [&[0; 5][..], bytes].concat();
    let table = disk.table(&descriptor);
    assert_eq!(scan(table.cursor(BLOCKING)).unwrap(), rows);
    assert_eq!(verify(&table).damage, [""; 0]);
}

/// Each frame, each block behind its header, each data block decoded, and a descriptor.
fn samples() -> Vec<Vec<u8>> {
    let (disk, descriptor) = write();
    let mut samples = vec![Vec::new()];
    descriptor.encode(&mut samples[0]);
    for (offset, length, _) in frames(&disk, &descriptor) {
        let frame = disk.0.lock().bytes[offset..offset + length].to_vec();
        let seed = Some(Seed::new(descriptor.salt, offset as u64));
        if let Ok(plain) = frame::decode(Cow::Borrowed(&frame), Part::Data, seed, None) {
            let mut split = Vec::new();
            if crate::block::split::Splitter::default().encode(&plain, &mut split) {
                assert_eq!(crate::block::split::decode(&split).unwrap(), plain);
                samples.push(split);
            }
            samples.push(frame.clone());
        }
        samples.push(frame[HEADER_BYTES..].to_vec());
    }
    samples
}

#[test]
fn changed_blocks_cause_no_panic() {
    let rng = &mut Rng(0);
    for sample in samples() {
        for _ in 0..300 {
            let mut bytes = sample.clone();
            for _ in 0..=rng.below(3) {
                let at = index(rng.below(bytes.len() as u64));
                bytes[at] = [0, 1, 0xff, rng.bytes(1)[0]][index(rng.below(4))];
            }
            if rng.below(8) == 0 {
                bytes.truncate(index(rng.below(bytes.len() as u64)));
            }
            fuzz_table(&bytes);
        }
    }
}
