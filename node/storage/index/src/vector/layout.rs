//! The entries of a vector index. Each key begins with `FFFFFFFD [space][index]`.
//!
//! ```text
//! posting    00 02 [position] [digest]        as any posting, and its list (u64)
//! member     01 [list] [position] [digest]    as any posting, and its code
//! centroid   02 [list]                        46, the rotated floats
//! header     03                               47, the last id, and for each list its id, version (u64) and size (u32)
//! ```
//!
//! Numbers are big-endian in keys and little-endian in values. The digest is that of the vector.

use std::cmp::Ordering;
use std::sync::Arc;

use backend::Direction;
use cql_mutation::{Posting, VECTOR_TERM, prefix_end};
use cql_types::Seconds;
use cql_vector::{Code, List};
use node_layout::error::StorageError;
use node_layout::long_keys::Reader;

use crate::layout::{IndexId, PostingValue, StoredPosting, damaged_posting};

const KIND_MEMBER: u8 = 1;
const KIND_CENTROID: u8 = 2;
const KIND_HEADER: u8 = 3;

const CENTROID_FORMAT: u8 = 70;
const HEADER_FORMAT: u8 = 71;

/// Of one list in the header.
const LIST_BYTES: usize = 20;

/// One vector of a row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// The first bytes of the position. They decide most comparisons, which then follow no pointer.
    pub front: u64,
    /// The position of the row.
    pub position: Arc<[u8]>,
    /// Tells this vector from other versions of the cell.
    pub digest: [u8; 8],
    /// When the cell expires.
    pub expires_at: Seconds,
}

impl Member {
    /// `None` if the posting is not that of a vector.
    pub fn of(stored: &StoredPosting<'_>) -> Option<Self> {
        Some(Self {
            front: u64::from_be_bytes(*stored.position.first_chunk()?),
            position: stored.position.into(),
            digest: stored.posting.path.try_into().ok()?,
            expires_at: stored.posting.expires_at,
        })
    }

    /// The order of the keys of two members, as postings and in one list.
    pub fn cmp_keys(&self, other: &Self) -> Ordering {
        let shared = self.position.len().min(other.position.len());
        let (own, own_rest) = self.position.split_at(shared);
        let (theirs, their_rest) = other.position.split_at(shared);
        own.cmp(theirs).then_with(|| {
            let own = own_rest.iter().chain(&self.digest);
            own.cmp(their_rest.iter().chain(&other.digest))
        })
    }

    fn value(&self, term: &[u8], payload: &[u8]) -> Vec<u8> {
        let posting = Posting {
            term,
            path: &self.digest,
            expires_at: self.expires_at,
        };
        PostingValue::of(&posting).with_payload(payload)
    }

    /// The key of its posting.
    pub fn posting_key(&self, id: IndexId) -> Vec<u8> {
        id.key(&[VECTOR_TERM, &self.position, &self.digest])
    }

    /// The value of its posting, which names its list.
    pub fn posting_value(&self, list: u64) -> Vec<u8> {
        self.value(VECTOR_TERM, &list.to_le_bytes())
    }

    /// The member that a posting stands for, and its list.
    pub fn of_posting(key: &[u8], value: &[u8]) -> Option<(Self, u64)> {
        let list = u64::from_le_bytes(PostingValue::payload(value).try_into().ok()?);
        Some((Self::of(&StoredPosting::parse(key, value)?)?, list))
    }

    /// Its key among the members of a list.
    pub fn member_key(&self, id: IndexId, list: u64) -> Vec<u8> {
        id.key_of_kind(
            KIND_MEMBER,
            &[&list.to_be_bytes(), &self.position, &self.digest],
        )
    }

    /// Its value among the members of a list, which holds its code.
    pub fn member_value(&self, list: u64, code: &Code) -> Vec<u8> {
        self.value(&list.to_be_bytes(), code.as_bytes())
    }
}

/// Lends each member of a list and its code to `visit`, in the order of the table. `None` from it means damage.
pub fn visit_members(
    reader: &Reader,
    id: IndexId,
    list: u64,
    mut visit: impl FnMut(&StoredPosting<'_>, &[u8]) -> Option<()>,
) -> Result<(), StorageError> {
    let start = id.key_of_kind(KIND_MEMBER, &[&list.to_be_bytes()]);
    let end = prefix_end(&start);
    let is_damaged = reader
        .scan(start, end, Direction::Forward)?
        .visit(|key, value| {
            let stored = StoredPosting::parse(key, value);
            match stored.and_then(|stored| visit(&stored, PostingValue::payload(value))) {
                Some(()) => std::ops::ControlFlow::Continue(()),
                None => std::ops::ControlFlow::Break(()),
            }
        })?;
    if is_damaged {
        Err(damaged_posting())
    } else {
        Ok(())
    }
}

/// The key of a list's centroid.
pub fn centroid_key(id: IndexId, list: u64) -> Vec<u8> {
    id.key_of_kind(KIND_CENTROID, &[&list.to_be_bytes()])
}

/// The value of a centroid.
pub fn encode_centroid(centroid: &[f32]) -> Vec<u8> {
    let floats = centroid.iter().flat_map(|one| one.to_le_bytes());
    [CENTROID_FORMAT].into_iter().chain(floats).collect()
}

pub(super) fn decode_centroid(value: &[u8], dimension: usize) -> Option<Arc<[f32]>> {
    let (floats, rest) = value.strip_prefix(&[CENTROID_FORMAT])?.as_chunks();
    let is_whole = floats.len() == dimension && rest.is_empty();
    is_whole.then(|| floats.iter().copied().map(f32::from_le_bytes).collect())
}

/// The key of an index's header.
pub fn header_key(id: IndexId) -> Vec<u8> {
    id.key_of_kind(KIND_HEADER, &[])
}

/// The value of a header, which names all lists.
pub fn encode_header(last_id: u64, lists: &[List]) -> Vec<u8> {
    let mut out = vec![HEADER_FORMAT];
    out.extend(last_id.to_le_bytes());
    for list in lists {
        out.extend(list.id.to_le_bytes());
        out.extend(list.version.to_le_bytes());
        out.extend(list.size.to_le_bytes());
    }
    out
}

/// The last id, which is another in each header, and the id, version and size of each list.
pub(super) fn decode_header(value: &[u8]) -> Option<(u64, impl Iterator<Item = (u64, u64, u32)>)> {
    let (last_id, rest) = value.strip_prefix(&[HEADER_FORMAT])?.split_first_chunk()?;
    let (lists, []) = rest.as_chunks::<LIST_BYTES>() else {
        return None;
    };
    let lists = lists.iter().filter_map(|list| {
        let (id, rest) = list.split_first_chunk()?;
        let (version, size) = rest.split_first_chunk()?;
        Some((
            u64::from_le_bytes(*id),
            u64::from_le_bytes(*version),
            u32::from_le_bytes(*size.first_chunk()?),
        ))
    });
    Some((u64::from_le_bytes(*last_id), lists))
}

#[cfg(test)]
mod tests {
    use cql_types::Space;
    use proptest::prelude::*;

    use super::*;

    const ID: IndexId = IndexId {
        space: Space(7),
        number: 3,
    };

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_posting_names_its_member_and_list(front: u64, rest: Vec<u8>, digest: [u8; 8], expiry: i64, list: u64) {
            let position = [&front.to_be_bytes()[..], &rest].concat();
            let member = Member { front, position: position.into(), digest, expires_at: Seconds(expiry) };
            let read = Member::of_posting(&member.posting_key(ID), &member.posting_value(list));
            prop_assert_eq!(read, Some((member, list)));
        }

        #[test]
        fn a_header_is_read_whole_or_not_at_all(last_id: u64, lists: Vec<(u64, u64, u32)>, cut in 1..LIST_BYTES) {
            let list = |&(id, version, size)| List { id, version, size, centroid: Arc::default() };
            let header = encode_header(last_id, &Vec::from_iter(lists.iter().map(list)));
            let (id, read) = decode_header(&header).unwrap();
            prop_assert_eq!((id, Vec::from_iter(read)), (last_id, lists));
            prop_assert!(decode_header(&header[..header.len().saturating_sub(cut)]).is_none());
        }
    }
}
