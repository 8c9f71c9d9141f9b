//! Fields that follow their length, in entries, snapshots and messages.

use bytes::Buf as _;
use cql_mutation::Mutation;
use cql_types::length_u32;
use node_replica::MessageError;

/// Appends what `write` does, behind its length.
pub(crate) fn put_sized(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend([0; 4]);
    write(out);
    let length = length_u32(out.len() - start - 4).to_le_bytes();
    if let Some(field) = out.get_mut(start..start + 4) {
        field.copy_from_slice(&length);
    }
}

pub(crate) fn take_sized<'b>(bytes: &mut &'b [u8]) -> Result<&'b [u8], MessageError> {
    let length = bytes.try_get_u32_le()? as usize;
    let (piece, rest) = bytes
        .split_at_checked(length)
        .ok_or(MessageError::Truncated)?;
    *bytes = rest;
    Ok(piece)
}

pub(crate) fn put_mutations(out: &mut Vec<u8>, mutations: &[Mutation]) {
    for mutation in mutations {
        put_sized(out, |out| mutation.encode(out));
    }
}

/// Reads mutations up to the end of the bytes.
pub(crate) fn take_mutations(bytes: &[u8]) -> Result<Vec<Mutation>, MessageError> {
    append_mutations(Vec::new(), bytes)
}

/// Reads the mutations of one token. There is only one, unless the tokens of two keys collide.
pub(crate) fn take_partition_mutations(bytes: &[u8]) -> Result<Vec<Mutation>, MessageError> {
    append_mutations(Vec::with_capacity(1), bytes)
}

fn append_mutations(
    mut mutations: Vec<Mutation>,
    mut bytes: &[u8],
) -> Result<Vec<Mutation>, MessageError> {
    while !bytes.is_empty() {
        mutations.push(Mutation::decode(take_sized(&mut bytes)?)?);
    }
    Ok(mutations)
}
