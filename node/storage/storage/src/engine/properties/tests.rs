//! Properties against the rows that they describe.

use backend::{MAX_PROPERTIES_BYTES, MergeOperator as _, Merged, PropertyCollector as _};
use cql_mutation::{CellRef, Deletion, Liveness, RowBuf, RowBuilder, head_of, merge};
use cql_schema::ColumnNumber;
use cql_types::{PartitionKey, Seconds, Space, Token, WriteTime};
use node_env::{Rng as _, SeededRng};

use super::collector::Collector;
use super::format::{Properties, fuzz_properties, position_of};
use crate::engine::operands::operator::{PARTITION_PREFIX, RowMerge};
use crate::layout::key::{Kind, PartitionPrefix};
use crate::layout::metadata_keys::{MetadataKey, encode_gc_index_key};
use crate::layout::value::encode_number;

const SPACE: Space = Space(2_000);

fn prefix(space: Space, token: i64) -> PartitionPrefix {
    let key = PartitionKey::from_slice(b"a\0b").unwrap();
    PartitionPrefix::new(space, Token(token), &key)
}

fn key(space: Space, token: i64) -> Vec<u8> {
    prefix(space, token).row(&[]).to_vec()
}

fn collect<'a>(entries: impl IntoIterator<Item = (Vec<u8>, &'a RowBuf)>) -> Vec<u8> {
    let mut collector = Box::new(Collector::new(Some(Seconds(1_000))));
    for (key, row) in entries {
        collector.add(&key, Some(row.as_bytes()));
    }
    collector.finish()
}

fn row_of(bytes: usize, time: i64) -> RowBuf {
    let mut row = RowBuilder::new();
    row.set(ColumnNumber(0), WriteTime(time), &vec![7; bytes]);
    row.finish()
}

fn random_row(rng: &mut SeededRng, earliest: i64) -> RowBuf {
    let mut row = RowBuilder::new();
    let time = WriteTime(earliest + rng.below(4).cast_signed());
    let deletion = Deletion {
        timestamp: WriteTime(time.0 - 1),
        deleted_at: Seconds(rng.below(3).cast_signed()),
    };
    match rng.below(6) {
        0 => _ = row.delete_row(deletion),
        1 => _ = row.liveness(Liveness::expiring(time, 5, Seconds(9))),
        2 => {}
        _ => _ = row.liveness(Liveness::non_expiring(time)),
    }
    for number in [0, 1].map(ColumnNumber) {
        match rng.below(6) {
            0 => {}
            1 => _ = row.tombstone(number, time, deletion.deleted_at),
            2 => _ = row.cell(number, CellRef::expiring(time, 5, Seconds(9), b"e")),
            _ => _ = row.set(number, time, &rng.below(3).to_le_bytes()),
        }
    }
    if rng.below(3) == 0 {
        if rng.below(2) == 0 {
            row.collection_deletion(ColumnNumber(2), deletion);
        }
        row.element(
            ColumnNumber(2),
            &rng.below(3).to_le_bytes(),
            CellRef::live(time, b""),
        );
    }
    if rng.below(10) == 0 {
        row.set(ColumnNumber(64), time, b"high");
    }
    row.finish()
}

#[test]
fn a_read_stops_only_where_older_rows_would_change_no_byte() {
    let (mut rng, key, mut stops) = (SeededRng::new(1), key(SPACE, 0), 0);
    for _ in 0..10_000 {
        let (older, newer) = (random_row(&mut rng, 10), random_row(&mut rng, 12));
        let (mut expected, mut out) = (Vec::new(), Vec::new());
        merge(older.as_ref(), newer.as_ref(), &mut expected);
        match RowMerge.merge(&key, older.as_bytes(), newer.as_bytes(), &mut out) {
            Merged::Newer => assert_eq!(newer.as_bytes(), expected),
            Merged::Written => assert_eq!(out, expected),
        }
        let properties = collect([(key.clone(), &older)]);
        if RowMerge.supersedes(&key, newer.as_bytes(), &mut [&properties[..]].into_iter()) {
            assert_eq!(newer.as_bytes(), expected, "{older:?} under {newer:?}");
            stops += 1;
        }
    }
    assert!((2_000..8_000).contains(&stops), "{stops}");
    let unknown = &mut [&[][..]].into_iter();
    assert!(!RowMerge.supersedes(&key, row_of(1, 99).as_bytes(), unknown));
}

#[test]
fn plain_rows_and_known_prefixes_change_no_property() {
    let mut rng = SeededRng::new(3);
    for _ in 0..500 {
        let new = || Box::new(Collector::new(Some(Seconds(1_000))));
        let (mut expected, mut parsing, mut with_prefix) = (new(), new(), new());
        for number in 0..6_u32 {
            let key = key(Space(SPACE.0 + number / 3), number.into());
            // Half of the write times lie in the future.
            let time = rng.below(2_120_000_000).cast_signed();
            let mut plain = RowBuilder::new();
            plain.liveness(Liveness::non_expiring(WriteTime(time)));
            let cell = vec![7_u8; if rng.below(5) == 0 { 5_000 } else { 9 }];
            plain.set(ColumnNumber(3), WriteTime(time), &cell);
            let row = match rng.below(3) {
                0 => random_row(&mut rng, time),
                _ => plain.finish(),
            };
            let value = (rng.below(10) > 0).then_some(row.as_bytes());
            expected.add_any(&key, Some(Kind::Row), value);
            parsing.add(&key, value);
            with_prefix.add_with_prefix(&key, (PARTITION_PREFIX.prefix_len)(&key).unwrap(), value);
        }
        let expected = expected.finish();
        assert_eq!(parsing.finish(), expected);
        assert_eq!(with_prefix.finish(), expected);
    }
}

#[test]
fn numbers_of_the_store_merge_by_their_maximum() {
    let merged = |key: MetadataKey, older: i64, newer: i64| {
        let [old, new] = [older, newer].map(|number| encode_number(number.cast_unsigned()));
        let mut out = Vec::new();
        match RowMerge.merge(&key.encode(), &old, &new, &mut out) {
            Merged::Newer => newer,
            Merged::Written if out == old => older,
            Merged::Written => panic!("{out:?}"),
        }
    };
    for (a, b) in [(-1, 5), (5, -1)] {
        assert_eq!(merged(MetadataKey::Assigned, a, b), 5);
        assert_eq!(merged(MetadataKey::NextSpace, a, b), -1);
    }
}

#[test]
fn only_keys_of_partitions_have_a_prefix() {
    let (partition, len) = (prefix(SPACE, 3), PARTITION_PREFIX.prefix_len);
    for key in [
        partition.as_bytes(),
        &partition.header(),
        &partition.row(b"\0\x01"),
        &partition.end(),
    ] {
        assert_eq!(len(key), Some(partition.as_bytes().len()));
    }
    assert_eq!(len(&partition.as_bytes()[..14]), None);
    assert_eq!(len(&encode_gc_index_key(Seconds(1), &partition)), None);
    assert_eq!(len(prefix(Space::POSTINGS, 3).as_bytes()), None);
}

#[test]
fn many_tables_fit_and_a_large_one_keeps_its_own_record() {
    let mut rng = SeededRng::new(2);
    let mut entries = Vec::new();
    for number in 1_024..11_024 {
        let tokens = if Space(number) == SPACE {
            0..5_000
        } else {
            0..1
        };
        for token in tokens {
            let row = match rng.below(50) {
                0 if Space(number) != SPACE => row_of(5_000, number.into()),
                _ => random_row(&mut rng, i64::from(number) * 10),
            };
            entries.push((key(Space(number), token), row));
        }
    }
    let bytes = collect(entries.iter().map(|(key, row)| (key.clone(), row)));
    assert!(bytes.len() <= MAX_PROPERTIES_BYTES);
    let properties = Properties::parse(&bytes).unwrap();
    let own = Vec::from_iter(properties.spaces(SPACE..=SPACE));
    assert_eq!((&own[0].spaces, own[0].entries), (&(SPACE..=SPACE), 5_000));
    for (key, row) in entries.iter().filter(|(_, row)| !row.as_ref().is_empty()) {
        let space = super::format::space_of(key);
        let record = properties.spaces(space..=space).next().unwrap();
        assert!(Some(record.rows.min_timestamp) <= row.as_ref().min_timestamp());
        assert!(Some(record.rows.max_timestamp) >= row.as_ref().max_timestamp());
        let around = properties
            .large()
            .filter(|large| (large.first..=large.last).contains(&position_of(key)));
        let largest = around
            .map(|large| large.largest_row)
            .fold(record.largest_row, Ord::max);
        assert!(row.as_bytes().len() <= largest as usize);
    }
    for _ in 0..300 {
        let mut damaged = bytes.clone();
        let at = usize::try_from(rng.below(bytes.len() as u64)).unwrap();
        damaged[at] = rng.next_u64().to_le_bytes()[0];
        fuzz_properties(&damaged);
        assert!(Properties::parse(&bytes[..at]).is_none());
    }
}

/// A change of these bytes needs a new version.
#[test]
fn the_format_stays() {
    let mut expiring = RowBuilder::new();
    expiring.liveness(Liveness::expiring(WriteTime(5), 7, Seconds(9)));
    let (expiring, head) = (expiring.finish(), head_of(row_of(1, 3).as_ref()));
    let bytes = collect([(key(SPACE, 0), &expiring), (key(SPACE, 1), &head)]);
    let hex = String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
    let expected = [
        "01010102e803000000000000d0070000d007000005000000000000000500000000000000ffffffffffff",
        "ff7f0200000000000000000000000000000000000000000000000505000000000000000b000000020000",
        "000000000000000000000000003c00000000000000000007d08000000000000001000007d08000000000",
        "000001ffffffffd0070000d0070000090000000000000002000000000000000500000000000000000000",
        "00000000001f00000000000000d0070000d0070000ffffffffffffff7f020000000000000000000000",
        "0000000000000000000000000000000000000000",
    ];
    assert_eq!(hex, expected.concat());
}
