//! The view of a mutation of one row gives the bytes and the results of the owned mutation.

use cql_mutation::{
    ClusteringKey, Liveness, Mutation, PARTITION_END, PartitionUpdate, RowBuf, RowBuilder,
    RowMutation, merge,
};
use cql_schema::ColumnNumber;
use cql_types::WriteTime;
use proptest::prelude::*;

use crate::generate::{row, update, writes};
use crate::table::{clustering, partition, table};

fn insert(timestamp: i64, cells: impl IntoIterator<Item = (u16, usize)>) -> RowBuf {
    let (mut row, timestamp) = (RowBuilder::new(), WriteTime(timestamp));
    row.liveness(Liveness::non_expiring(timestamp));
    for (number, length) in cells {
        let value = vec![timestamp.0 as u8; length];
        row.set(ColumnNumber(number), timestamp, &value);
    }
    row.finish()
}

/// Rows as an INSERT writes them, on both sides of the limits of a plain row, and any others.
fn any_row() -> impl Strategy<Value = RowBuf> {
    let length = || prop_oneof![9 => 0..3_usize, 1 => 126..130_usize];
    let few = prop::collection::btree_map(0..9_u16, length(), 0..5);
    let many = (62..67_u16).prop_map(|count| (0..count).map(|number| (number, 1)));
    prop_oneof![
        3 => (0..3_i64, few).prop_map(|(time, cells)| insert(time, cells)),
        1 => (0..3_i64, many).prop_map(|(time, cells)| insert(time, cells)),
        2 => row().prop_filter("an empty row", |row| !row.as_ref().is_empty()),
    ]
}

fn mutation_of(key: ClusteringKey, row: RowBuf) -> Mutation {
    Mutation::new(&table(), partition(1), PartitionUpdate::of_row(key, row))
}

fn encoded(mutation: &Mutation) -> Vec<u8> {
    let mut bytes = Vec::new();
    mutation.encode(&mut bytes);
    bytes
}

#[test]
fn a_row_of_the_same_length_is_overwritten_in_place() {
    let mut stored = insert(1, [(0, 5), (1, 3)]);
    let address = stored.as_bytes().as_ptr();
    let newer = insert(2, [(0, 3), (1, 5)]);
    let mutation = mutation_of(clustering(1), newer.clone());
    RowMutation::of(&mutation).unwrap().merge_into(&mut stored);
    assert_eq!((stored.as_bytes().as_ptr(), &stored), (address, &newer));
}

#[test]
fn paxos_state_has_no_view() {
    let state = mutation_of(ClusteringKey::new(PARTITION_END), insert(1, []));
    assert!(RowMutation::of(&state).is_none());
    assert!(RowMutation::parse(&encoded(&state)).is_none());
}

#[test]
fn lengths_with_needless_bytes_stay_within_the_bound() {
    let mutation = mutation_of(clustering(1), insert(1, [(0, 5)]));
    let (clustering, row) = &mutation.update.rows[0];
    let padded = |part: &[u8]| [&[part.len() as u8 | 0x80][..], &[0x80; 8], &[0], part].concat();
    let bytes = [
        encoded(&mutation)[..17].to_vec(),
        padded(mutation.key.as_bytes()),
        vec![0, 1],
        padded(clustering.as_bytes()),
        padded(row.as_bytes()),
    ]
    .concat();
    let view = RowMutation::parse(&bytes).unwrap();
    assert_eq!(view.to_mutation(), mutation);
    assert!(bytes.len() <= view.encoded_len());
}

proptest! {
    #[test]
    fn a_view_encodes_and_merges_as_its_mutation(new in any_row(), old in any_row()) {
        let mutation = mutation_of(clustering(1), new.clone());
        let bytes = encoded(&mutation);
        let mut merged = Vec::new();
        merge(old.as_ref(), new.as_ref(), &mut merged);
        for view in [RowMutation::of(&mutation), RowMutation::parse(&bytes)] {
            let view = view.unwrap();
            prop_assert_eq!(&view.to_mutation(), &mutation);
            prop_assert_eq!(view.encoded_len(), mutation.encoded_len());
            prop_assert_eq!(Some(view.min_timestamp()), mutation.update.min_timestamp());
            if let Some(columns) = view.plain_columns() {
                let numbers = new.as_ref().cells().map(|(number, _)| 1_u64 << number.0);
                prop_assert_eq!(columns, numbers.sum::<u64>());
            }
            let (mut again, mut stored) = (Vec::new(), old.clone());
            view.encode(&mut again);
            prop_assert_eq!(&again, &bytes);
            view.merge_into(&mut stored);
            prop_assert_eq!(stored.as_bytes(), &merged[..]);
        }
    }

    #[test]
    fn a_view_omits_nothing_of_any_mutation(writes in writes(3)) {
        let mutation = Mutation::new(&table(), partition(1), update(&writes));
        let bytes = encoded(&mutation);
        let views = [RowMutation::of(&mutation), RowMutation::parse(&bytes)];
        prop_assert_eq!(views[0].is_some(), views[1].is_some());
        for view in views.into_iter().flatten() {
            prop_assert_eq!(&view.to_mutation(), &mutation);
        }
    }

    #[test]
    fn a_view_accepts_no_bytes_that_decoding_rejects(
        row in any_row(), at in any::<prop::sample::Index>(), to in any::<u8>(),
    ) {
        let whole = encoded(&mutation_of(clustering(1), row));
        let (at, mut changed) = (at.index(whole.len()), whole.clone());
        changed[at] = to;
        if let Some(view) = RowMutation::parse(&changed) {
            prop_assert_eq!(Mutation::decode(&changed), Ok(view.to_mutation()));
        }
        prop_assert!(RowMutation::parse(&whole[..at]).is_none());
        prop_assert!(RowMutation::parse(&[&whole[..], &[to]].concat()).is_none());
    }
}
