//! Turns the postings that a merge changes in a vector index into changes of its lists.
//!
//! Splits happen here too, so they are atomic with the rows, and writers wait for them as for any flush. Offload threads
//! share the reads and the arithmetic with the flush worker.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_mutation::Postings;
use cql_schema::{Index, Table, VectorIndex};
use cql_types::{Seconds, decode_token};
use cql_vector::{Changes, Code, Directory, Growth, Store, padded, rotate};
use node_layout::error::StorageError;
use node_layout::long_keys::Reader;

use super::{DeadTokens, FlushHost, WriteEntry};
use crate::change_bytes::{VECTOR_CHANGE_BYTES, vector_put_bytes};
use crate::layout::{IndexId, RowKey};
use crate::vector::cache::VectorCache;
use crate::vector::layout::{
    Member, centroid_key, encode_centroid, encode_header, header_key, visit_members,
};

/// About a quarter of a millisecond of work.
const POSTINGS_PER_TASK: usize = 128;

/// What a merge changes in the lists of an index. Most of it is encoded only as it is written.
#[derive(Default)]
pub(super) struct Entries {
    /// The keys of the stored postings that it deletes or puts again. They ascend.
    replaced: Vec<Vec<u8>>,
    lists: Changes<Member>,
    /// Centroids and the header, with their values or without to delete them.
    directory: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

impl Entries {
    /// Makes an index forget its lists.
    pub(super) fn without_header(id: IndexId) -> Self {
        Self {
            directory: BTreeMap::from([(header_key(id), None)]),
            ..Self::default()
        }
    }

    /// Writes them in key order.
    pub(super) fn write(self, id: IndexId, write: &mut WriteEntry<'_>) -> Result<(), StorageError> {
        let postings = self.lists.iter().flat_map(|(&list, members)| {
            let members = members.iter();
            members.map(move |(member, code)| (member, code.is_some().then_some(list)))
        });
        let mut replaced = self.replaced.into_iter().peekable();
        for (_, member, list) in in_key_order(postings) {
            let key = member.posting_key(id);
            while let Some(deleted) = replaced.next_if(|stored| *stored < key) {
                write(&deleted, None)?;
            }
            replaced.next_if_eq(&key);
            let value = list.map(|list| member.posting_value(list));
            write(&key, value.as_deref())?;
        }
        for deleted in replaced {
            write(&deleted, None)?;
        }
        for (&list, members) in &self.lists {
            let codes = members.iter().map(|(member, code)| (member, code.as_ref()));
            for (_, member, code) in in_key_order(codes) {
                let value = code.map(|code| member.member_value(list, code));
                write(&member.member_key(id, list), value.as_deref())?;
            }
        }
        for (key, value) in &self.directory {
            write(key, value.as_deref())?;
        }
        Ok(())
    }
}

/// A new posting, and the value of its cell.
type Put = (Member, Box<[u8]>);

/// The postings of one index that wait for the end of a merge. A put wins over a delete.
#[derive(Default)]
pub(super) struct VectorChanges {
    /// By the key of the posting.
    postings: BTreeMap<Vec<u8>, Option<Put>>,
}

impl VectorChanges {
    pub(super) fn len(&self) -> usize {
        self.postings.len()
    }

    /// Returns the bytes that it takes.
    pub(super) fn put(&mut self, id: IndexId, member: Member, vector: &[u8]) -> usize {
        let bytes = vector_put_bytes(member.position.len(), vector);
        self.postings
            .insert(member.posting_key(id), Some((member, vector.into())));
        bytes
    }

    /// Returns the bytes that it takes.
    pub(super) fn delete(&mut self, key: Vec<u8>) -> usize {
        let bytes = VECTOR_CHANGE_BYTES + key.len();
        self.postings.entry(key).or_default();
        bytes
    }

    /// All that changes in the index. Both readers have all other merges that changed its lists, and not this one;
    /// `lists` fails for lost entries.
    pub(super) fn apply(
        self,
        id: IndexId,
        (table, index, options): (&Arc<Table>, &Index, VectorIndex),
        context: &impl FlushHost,
        cache: &VectorCache,
        [reader, lists]: [&Reader; 2],
    ) -> Result<Entries, StorageError> {
        let dimension = padded(options.dimension.into());
        let header = cache.header(lists, id, dimension)?;
        let before = header.as_ref().map(|header| header.directory.clone());
        let before = before.unwrap_or_else(|| Directory::new(Vec::new(), dimension));
        // Ids follow the clock, so that they do not return after a header is lost.
        let now = context.request_time().0.max(0).cast_unsigned();
        let last_id = header
            .as_ref()
            .map_or(now, |header| header.last_id.max(now));
        let keys: Arc<[Vec<u8>]> = self.postings.keys().cloned().collect();
        let puts = self.postings.values().flatten();
        let added = Vec::from_iter(puts.map(|(member, _)| member.clone()));
        let store = Arc::new(StoredVectors {
            id,
            definition: (Arc::clone(table), index.clone(), options),
            changes: self,
            reader: reader.clone(),
            lists: lists.clone(),
            purged_until: context.purged_until(),
            is_dead: context.dead_tokens(),
        });
        let older = reader.clone();
        let read = move |key: &Vec<u8>| {
            let value = older.get(key);
            value.map(|value| value.map(|value| Member::of_posting(key, &value)))
        };
        let stored = context.map_items(Arc::clone(&keys), POSTINGS_PER_TASK, read)?;
        let mut growth = Growth::new(store, context, before, last_id);
        let mut replaced = Vec::new();
        for (key, stored) in keys.iter().zip(stored) {
            if let Some(posting) = stored {
                replaced.push(key.clone());
                if let Some((member, list)) = posting {
                    growth.remove(list, member);
                }
            }
        }
        context.count_skipped_vectors(growth.insert(&added)?);
        let (after, changes, last_id) = growth.finish()?;
        let mut directory = BTreeMap::new();
        let before = header.as_ref().map(|header| &header.directory);
        for list in before
            .iter()
            .flat_map(|before| before.lists())
            .filter(|list| after.get(list.id).is_none())
        {
            directory.insert(centroid_key(id, list.id), None);
        }
        for list in after
            .lists()
            .iter()
            .filter(|list| before.is_none_or(|before| before.get(list.id).is_none()))
        {
            let centroid = encode_centroid(&list.centroid);
            directory.insert(centroid_key(id, list.id), Some(centroid));
        }
        directory.insert(header_key(id), Some(encode_header(last_id, after.lists())));
        Ok(Entries {
            replaced,
            lists: changes,
            directory,
        })
    }
}

/// Leaves one change for each key: its last put, or else a delete. Each begins with the front of its member.
fn in_key_order<'m, T>(
    changes: impl Iterator<Item = (&'m Member, Option<T>)>,
) -> Vec<(u64, &'m Member, Option<T>)> {
    let mut changes = Vec::from_iter(changes.map(|(member, put)| (member.front, member, put)));
    changes.sort_by(|a, b| a.0.cmp(&b.0).then_with(|| a.1.cmp_keys(b.1)));
    changes.dedup_by(|next, kept| {
        let is_repeated = next.0 == kept.0 && next.1.cmp_keys(kept.1).is_eq();
        if is_repeated && next.2.is_some() {
            std::mem::swap(next, kept);
        }
        is_repeated
    });
    changes
}

/// The lists before a merge, and the vectors before and in it.
struct StoredVectors {
    id: IndexId,
    definition: (Arc<Table>, Index, VectorIndex),
    changes: VectorChanges,
    reader: Reader,
    lists: Reader,
    /// Compactions may have removed the postings that expired by then, and their rows may have been written again.
    purged_until: Seconds,
    is_dead: DeadTokens,
}

impl StoredVectors {
    /// Whether the stored row of a member has its vector, which is then in `postings`.
    fn find(&self, member: &Member, postings: &mut Postings) -> Result<bool, StorageError> {
        let token = member.position.first_chunk().copied().map(decode_token);
        let is_alive = token.is_some_and(|token| !(self.is_dead)(self.id.space, token));
        let Some(row) = RowKey::of_position(&member.position).filter(|_| is_alive) else {
            return Ok(false);
        };
        let (table, index, _) = &self.definition;
        let found = row.find(
            &self.reader,
            table,
            self.id.space,
            usize::MAX,
            |key, value| {
                key.with_value(value).is_some_and(|row| {
                    postings.set(table, index, &row, usize::MAX);
                    postings.iter().any(|posting| posting.path == member.digest)
                })
            },
        )?;
        Ok(found == Some(true))
    }
}

impl Store for StoredVectors {
    type Key = Member;
    type Error = StorageError;

    fn members(&self, list: u64) -> Result<Vec<(Member, Code)>, StorageError> {
        let dimension = padded(self.definition.2.dimension.into());
        let mut members = Vec::new();
        visit_members(&self.lists, self.id, list, |stored, code| {
            if stored.posting.expires_at > self.purged_until {
                members.push((Member::of(stored)?, Code::from_bytes(code, dimension)?));
            }
            Some(())
        })?;
        Ok(members)
    }

    fn vector(&self, member: &Member) -> Result<Option<Vec<f32>>, StorageError> {
        let mut postings = Postings::default();
        let value = match self.changes.postings.get(&member.posting_key(self.id)) {
            Some(put) => put
                .as_ref()
                .filter(|(put, _)| put == member)
                .map(|(_, value)| &value[..]),
            None if self.find(member, &mut postings)? => postings.vector(),
            None => None,
        };
        let vector = value.and_then(|value| self.definition.2.decode(value).ok());
        Ok(vector.map(|vector| rotate(&vector)))
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Space;

    use super::*;

    const ID: IndexId = IndexId {
        space: Space(7),
        number: 3,
    };

    fn member(front: u64, rest: &[u8], expiry: i64) -> Member {
        Member {
            front,
            position: [&front.to_be_bytes()[..], rest].concat().into(),
            digest: [5; 8],
            expires_at: Seconds(expiry),
        }
    }

    #[test]
    fn each_key_is_written_once_and_in_order_and_a_put_wins() {
        let code = Code::new(&[1.0; 64], &[0.0; 64]);
        let put = |member: &Member| (member.clone(), Some(code.clone()));
        let delete = |member: &Member| (member.clone(), None);
        // The key of the longer position comes first, since the digest follows the shorter one.
        let [moved, longer] = [member(2, &[], 1), member(2, &[4], 1)];
        let [old, renewed] = [1, 2].map(|expiry| member(4, &[], expiry));
        let [first, between, last] = [1, 3, 5].map(|front| member(front, &[], 1));
        let replaced = [&first, &between, &old, &last].map(|member| member.posting_key(ID));
        let gains = [put(&moved), put(&longer), delete(&old), put(&renewed)];
        let entries = Entries {
            replaced: replaced.into(),
            lists: BTreeMap::from([
                (8, BTreeMap::from(gains)),
                (9, BTreeMap::from([delete(&moved)])),
            ]),
            ..Entries::without_header(ID)
        };
        let mut expected = BTreeMap::from([(moved.member_key(ID, 9), None)]);
        expected.insert(header_key(ID), None);
        for member in [first, between, last] {
            expected.insert(member.posting_key(ID), None);
        }
        for member in [moved, longer, renewed] {
            expected.insert(member.posting_key(ID), Some(member.posting_value(8)));
            let value = member.member_value(8, &code);
            expected.insert(member.member_key(ID, 8), Some(value));
        }
        let mut written = Vec::new();
        let result = entries.write(ID, &mut |key, value| {
            written.push((key.to_vec(), value.map(<[u8]>::to_vec)));
            Ok(())
        });
        result.unwrap();
        assert_eq!(written, Vec::from_iter(expected));
    }
}
