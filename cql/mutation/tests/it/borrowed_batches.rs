//! The view of encoded mutations gives their bytes and their rows, or leaves them to decoding.

use cql_mutation::{
    BorrowedBatch, ClusteringKey, Liveness, Mutation, PARTITION_END, PartitionUpdate, RowBuilder,
};
use cql_schema::ColumnNumber;
use cql_types::WriteTime;
use proptest::prelude::*;

use crate::generate::{update, writes};
use crate::table::{partition, table};

/// A mutation with a row under each key. The later a row comes, the older it is.
fn mutation_of(keys: &[&[u8]]) -> Mutation {
    let rows = keys.iter().zip(0_i64..).map(|(key, age)| {
        let (mut row, time) = (RowBuilder::new(), WriteTime(5_000 - age));
        row.liveness(Liveness::non_expiring(time));
        row.set(ColumnNumber(0), time, b"value");
        (ClusteringKey::new(key), row.finish())
    });
    let update = PartitionUpdate {
        rows: rows.collect(),
        ..PartitionUpdate::default()
    };
    Mutation::new(&table(), partition(1), update)
}

fn encoded(mutation: &Mutation) -> Vec<u8> {
    let mut bytes = Vec::new();
    mutation.encode(&mut bytes);
    bytes
}

fn borrowed(bytes: &[u8]) -> Option<BorrowedBatch<'_>> {
    BorrowedBatch::default().with_mutation(bytes)
}

#[test]
fn each_mutation_keeps_its_bytes_and_its_rows() {
    let owned = [mutation_of(&[b"a", b"b", b"c"]), mutation_of(&[b"a"])];
    let bytes = owned.each_ref().map(encoded);
    let batch = borrowed(&bytes[0]).unwrap();
    let batch = batch.with_mutation(&bytes[1]).unwrap();
    assert_eq!(batch.to_mutations(), owned);
    let bound: usize = owned.iter().map(Mutation::encoded_len).sum();
    assert_eq!(batch.encoded_len(), bound);
    for (at, one) in batch.mutations().enumerate() {
        assert!(std::ptr::eq(one.as_bytes(), bytes[at].as_slice()));
        assert_eq!(Some(one.min_timestamp()), owned[at].update.min_timestamp());
    }
}

#[test]
fn unordered_rows_paxos_state_and_empty_mutations_have_no_view() {
    let cases: [&[&[u8]]; 4] = [&[b"b", b"a"], &[b"a", b"a"], &[b"a", PARTITION_END], &[]];
    for keys in cases {
        assert!(borrowed(&encoded(&mutation_of(keys))).is_none(), "{keys:?}");
    }
}

#[test]
fn the_rows_of_a_batch_are_bounded() {
    let bytes = encoded(&mutation_of(&[b"a", b"b"]));
    let batch_of = |count: usize| {
        (0..count).try_fold(BorrowedBatch::default(), |batch, _| {
            batch.with_mutation(&bytes)
        })
    };
    assert!(batch_of(512).is_some() && batch_of(513).is_none());
}

#[test]
fn lengths_with_more_needless_bytes_than_the_bound_allows_have_no_view() {
    let mutation = mutation_of(&[b"a", b"b", b"c"]);
    let padded = |part: &[u8]| [&[part.len() as u8 | 0x80][..], &[0x80; 8], &[0], part].concat();
    let mut bytes = encoded(&mutation)[..17].to_vec();
    bytes.extend(padded(mutation.key.as_bytes()));
    bytes.extend([0_u8, 3]);
    for (key, row) in &mutation.update.rows {
        bytes.extend(padded(key.as_bytes()));
        bytes.extend(padded(row.as_bytes()));
    }
    assert_eq!(Mutation::decode(&bytes), Ok(mutation));
    assert!(borrowed(&bytes).is_none());
}

proptest! {
    #[test]
    fn a_batch_omits_nothing_of_any_mutation(writes in writes(5)) {
        let mutation = Mutation::new(&table(), partition(1), update(&writes));
        let bytes = encoded(&mutation);
        let only_rows = PartitionUpdate {
            rows: mutation.update.rows.clone(),
            ..PartitionUpdate::default()
        };
        let has_view = !only_rows.is_empty() && only_rows == mutation.update;
        let copies = borrowed(&bytes).map(|batch| batch.to_mutations());
        prop_assert_eq!(copies, has_view.then_some(vec![mutation]));
    }

    /// These rows also have deletions, collections and cells that expire.
    #[test]
    fn a_batch_checks_any_row_as_decoding_does(
        writes in writes(8), at in any::<prop::sample::Index>(), to in any::<u8>(),
    ) {
        let only_rows = PartitionUpdate {
            rows: update(&writes).rows,
            ..PartitionUpdate::default()
        };
        let mut bytes = encoded(&Mutation::new(&table(), partition(1), only_rows));
        let at = at.index(bytes.len());
        bytes[at] = to;
        if let Some(batch) = borrowed(&bytes) {
            prop_assert_eq!(Mutation::decode(&bytes), Ok(batch.to_mutations().remove(0)));
        }
    }

    #[test]
    fn a_batch_accepts_no_bytes_that_decoding_rejects(
        at in any::<prop::sample::Index>(), to in any::<u8>(),
    ) {
        let whole = encoded(&mutation_of(&[b"a", b"b", b"c"]));
        let (at, mut changed) = (at.index(whole.len()), whole.clone());
        changed[at] = to;
        if let Some(batch) = borrowed(&changed) {
            prop_assert_eq!(Mutation::decode(&changed), Ok(batch.to_mutations().remove(0)));
        }
        prop_assert!(borrowed(&whole[..at]).is_none());
        prop_assert!(borrowed(&[&whole[..], &[to]].concat()).is_none());
    }
}
