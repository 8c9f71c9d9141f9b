//! A list of mutations, in writes and in batchlog entries: each follows its length, a u32, big-endian.

use cql_mutation::{BorrowedBatch, Mutation};
use cql_types::length_u32;

use crate::error::MessageError;

pub(crate) fn encode<'m>(
    mutations: impl IntoIterator<Item = &'m Mutation> + Clone,
    out: &mut Vec<u8>,
) {
    out.reserve(
        mutations
            .clone()
            .into_iter()
            .map(|one| 4 + one.encoded_len())
            .sum(),
    );
    append(mutations, out);
}

/// As [`encode`], for a caller that has reserved the room.
pub(super) fn append<'m>(mutations: impl IntoIterator<Item = &'m Mutation>, out: &mut Vec<u8>) {
    for mutation in mutations {
        let start = out.len();
        out.extend([0; 4]);
        mutation.encode(out);
        let (length, bytes) = out.split_at_mut(start).1.split_at_mut(4);
        length.copy_from_slice(&length_u32(bytes.len()).to_be_bytes());
    }
}

/// The bytes of the first mutation, and the rest.
fn split_first(data: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = data.split_first_chunk()?;
    rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)
}

/// The bytes of the mutation, if the list has exactly one.
#[inline]
pub(crate) fn single(data: &[u8]) -> Option<&[u8]> {
    let (mutation, rest) = split_first(data)?;
    rest.is_empty().then_some(mutation)
}

/// The view of a list, or `None` if it is empty or must be decoded.
pub(crate) fn borrow(mut data: &[u8]) -> Option<BorrowedBatch<'_>> {
    let mut batch = BorrowedBatch::default();
    loop {
        let (mutation, rest) = split_first(data)?;
        batch = batch.with_mutation(mutation)?;
        if rest.is_empty() {
            return Some(batch);
        }
        data = rest;
    }
}

/// Decodes the first mutation, and leaves the rest in `data`.
///
/// # Errors
/// It is malformed.
pub fn decode_next(data: &mut &[u8]) -> Result<Mutation, MessageError> {
    let (mutation, rest) = split_first(data).ok_or(MessageError::Truncated)?;
    *data = rest;
    Ok(Mutation::decode(mutation)?)
}

pub(crate) fn decode(mut data: &[u8]) -> Result<Vec<Mutation>, MessageError> {
    let mut mutations = Vec::new();
    while !data.is_empty() {
        mutations.push(decode_next(&mut data)?);
    }
    Ok(mutations)
}

#[cfg(test)]
mod tests {
    use cql_mutation::{ClusteringKey, Liveness, PartitionUpdate, RowBuilder};
    use cql_schema::Table;
    use cql_types::{CqlType, PartitionKey, WriteTime};

    use super::*;

    #[test]
    fn mutations_come_back_and_damage_is_named() {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Blob);
        let table = table.build().unwrap();
        let mutations: Vec<Mutation> = (0..3_u8)
            .map(|key| {
                let mut row = RowBuilder::new();
                row.liveness(Liveness::non_expiring(WriteTime(i64::from(key))));
                let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.take());
                let key = PartitionKey::from_components(&[&[key]]).unwrap();
                Mutation::new(&table, key, update)
            })
            .collect();
        let mut data = Vec::new();
        encode(&mutations, &mut data);
        assert_eq!(borrow(&data).unwrap().to_mutations(), mutations);
        assert!(borrow(&[]).is_none());
        assert_eq!(decode(&data), Ok(mutations));
        let one = data.len() / 3;
        for end in (0..data.len()).filter(|end| end % one != 0) {
            assert!(decode(data.get(..end).unwrap()).is_err(), "{end}");
            assert!(borrow(data.get(..end).unwrap()).is_none(), "{end}");
        }
    }
}
