//! Bytes that are not ours, or were changed on the way: an error, never a panic, never a wrong shape.

use bytes::Bytes;
use cql_mutation::{
    DecodeError, Mutation, Narrowing, PartitionHeader, Partitions, Position, RangeTombstones,
    ReadCommand, ReadResult, ReplicaRows, Row, RowMutation, RowRead, RowRef, reconcile_narrowed,
};
use cql_types::Seconds;
use proptest::prelude::*;

use crate::generate::{row, update, writes};
use crate::reading::{Copying, Data};
use crate::replicas::read_rows;
use crate::table::{clustering, partition, table, token};

fn decode_everything(bytes: &[u8]) {
    if let Ok(row) = RowRef::parse(bytes) {
        let _ = (
            Row::from(row).to_string(),
            row.is_live(Seconds(0)),
            row.max_timestamp(),
        );
        assert!(RowRef::parse(row.to_buf().merged(&row.to_buf()).as_bytes()).is_ok());
    }
    // Unchecked bytes may say anything, but must not panic.
    let _ = Row::from(RowRef::trusted(bytes)).to_string();
    if let Ok(mutation) = Mutation::decode(bytes) {
        let mut again = Vec::new();
        mutation.encode(&mut again);
        assert_eq!(Mutation::decode(&again), Ok(mutation));
    }
    if let Some(view) = RowMutation::parse(bytes) {
        assert_eq!(Mutation::decode(bytes), Ok(view.to_mutation()));
    }
    let _ = Mutation::peek(bytes);
    let _ = PartitionHeader::decode(bytes);
    let _ = PartitionHeader::decode_for_read(bytes);
    let _ = RangeTombstones::new().add_chunk(bytes);
    let _ = Position::decode(bytes);
    let _ = ReadCommand::decode(bytes);
    let _ = RowRead::decode(bytes);
    let table = table();
    let keys = Partitions::Keys((0..4).map(partition).collect());
    let mut command = ReadCommand::all_of(&table, keys, Seconds(0));
    command.narrowing = Some(Narrowing::new(0).into());
    if let Ok(rows) = ReplicaRows::decode(bytes, &command, &table) {
        let mut again = Vec::new();
        rows.encode(&mut again);
        assert_eq!(
            ReplicaRows::decode(&again, &command, &table).as_ref(),
            Ok(&rows)
        );
        let _ = reconcile_narrowed(&command, &table, &mut [rows]);
    }
    if let Ok(result) = ReadResult::decode(&Bytes::copy_from_slice(bytes)) {
        assert_eq!(result.iter().count() as u64, result.row_count());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn noise_does_not_panic(format in 0..3_u8, bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        decode_everything(&bytes);
        decode_everything(&[vec![format], bytes].concat());
    }

    #[test]
    fn noise_of_an_unknown_format_is_rejected(
        format in 0x10..=u8::MAX, noise in prop::collection::vec(any::<u8>(), 0..200),
    ) {
        let bytes = Bytes::from([vec![format], noise].concat());
        for error in [
            Mutation::decode(&bytes).err(),
            Mutation::peek(&bytes).err(),
            PartitionHeader::decode(&bytes).err(),
            ReadCommand::decode(&bytes).err(),
            ReadResult::decode(&bytes).err(),
        ] {
            let names_it = matches!(error, Some(DecodeError::UnknownFormat { found, .. }) if found == format);
            prop_assert!(names_it, "{:?}", error);
        }
    }

    #[test]
    fn noise_after_a_mutation_is_rejected(
        writes in writes(8), noise in prop::collection::vec(any::<u8>(), 1..200),
    ) {
        let mut bytes = Vec::new();
        Mutation::new(&table(), partition(1), update(&writes)).encode(&mut bytes);
        prop_assert!(Mutation::decode(&bytes).is_ok());
        bytes.extend(noise);
        prop_assert!(Mutation::decode(&bytes).is_err());
    }

    #[test]
    fn changed_bytes_do_not_panic(
        row in row(), writes in writes(8), at in any::<prop::sample::Index>(), to in any::<u8>(),
        cut in any::<prop::sample::Index>(),
    ) {
        let mutation = Mutation::new(&table(), partition(1), update(&writes));
        let mut encoded = Vec::new();
        mutation.encode(&mut encoded);
        let command = ReadCommand::all_of(&table(), Partitions::Keys(vec![partition(1)]), Seconds(0));
        let data = Data::from([(1, vec![mutation.update])]);
        let mut rows = Vec::new();
        read_rows(&command, &table(), &data, Copying::Whole).encode(&mut rows);
        let command = ReadCommand { narrowing: Some(Narrowing::new(0).into()), columns: Default::default(), ..command };
        let (mut asked, mut narrowed) = (Vec::new(), Vec::new());
        command.encode(&mut asked);
        read_rows(&command, &table(), &data, Copying::Whole).encode(&mut narrowed);
        for bytes in [row.as_bytes(), &encoded, &rows, &asked, &narrowed] {
            let mut changed = bytes.to_vec();
            changed[at.index(bytes.len())] = to;
            decode_everything(&changed);
            decode_everything(&bytes[..cut.index(bytes.len())]);
        }
        prop_assert!(Mutation::decode(&encoded[..cut.index(encoded.len())]).is_err());
    }

    #[test]
    fn a_changed_paging_state_is_an_error(
        pk in any::<i32>(), ck in any::<i32>(), at in any::<prop::sample::Index>(), xor in 1..=255_u8,
    ) {
        let position = Position {
            token: token(pk),
            key: partition(pk),
            clustering: Some(clustering(ck)),
            partition_has_rows: true,
            remaining_rows: Some(7),
            remaining_in_partition: None,
        };
        let mut bytes = position.encode();
        prop_assert_eq!(Position::decode(&bytes), Ok(position));
        let at = at.index(bytes.len());
        bytes[at] ^= xor;
        prop_assert!(Position::decode(&bytes).is_err());
    }
}

#[test]
fn counts_are_checked_before_anything_is_reserved() {
    // A mutation that claims 2^60 rows.
    let mut bytes = vec![1];
    bytes.extend_from_slice(&[0; 16]);
    bytes.extend_from_slice(&[1, 0x61, 0]);
    bytes.extend_from_slice(&[0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10]);
    let what = "the number of rows";
    assert_eq!(
        Mutation::decode(&bytes),
        Err(DecodeError::Truncated { what })
    );
}

#[test]
fn unknown_formats_and_flags_are_errors() {
    let format = RowRef::parse(&[2, 0, 0, 0, 0, 0, 0, 0, 0]).unwrap_err();
    assert_eq!(
        format.to_string(),
        "a row has unknown format 2; it may have been written by a newer version"
    );
    for flags in [0x20, 0x40, 0x80, 0x02] {
        let bytes = [1, flags, 0, 0, 0, 0, 0, 0, 0];
        let found = RowRef::parse(&bytes);
        assert_eq!(
            found,
            Err(DecodeError::UnknownFlags {
                what: "a row",
                found: flags
            })
        );
    }
    let head = RowRef::parse(&[1, 0, 0, 0, 0, 0, 0, 0, 0, 0x80, 0]);
    assert_eq!(
        head,
        Err(DecodeError::UnknownFlags {
            what: "a cell of a row",
            found: 0x80
        })
    );
    assert_eq!(
        PartitionHeader::decode(&[1, 0x08]),
        Err(DecodeError::UnknownFlags {
            what: "a partition header",
            found: 8
        })
    );
}

#[test]
fn a_row_may_not_hold_what_it_deletes() {
    // Row deletion at 0, then a cell at the base time.
    let shadowed = RowRef::parse(&[1, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0x00, 0]);
    let what = "a row contains data shadowed by its own deletion";
    assert_eq!(shadowed, Err(DecodeError::Invalid { what }));
}
