//! Turns the postings that a merge changes in a vector index into changes of its lists.
//!
//! Splits happen here too, so they are atomic with the rows, and writers wait for them as for any flush. Offload threads
//! share the reads and the arithmetic with the flush worker.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_mutation::Postings;
use cql_schema::{Index, Table, VectorIndex};
use cql_types::{Seconds, decode_token};
use cql_vector::{Code, Directory, Growth, Store, padded, rotate};
use node_layout::error::StorageError;
use node_layout::long_keys::Reader;

use super::{DeadTokens, FlushHost};
use crate::layout::{IndexId, RowKey};
use crate::vector::cache::VectorCache;
use crate::vector::layout::{
    Member, centroid_key, encode_centroid, encode_header, header_key, visit_members,
};

/// About what a change takes beside its position and its vector.
const CHANGE_BYTES: usize = 128;

/// About a quarter of a millisecond of work.
const POSTINGS_PER_TASK: usize = 128;

/// Keys with their values, or without to delete them.
pub(super) type Entries = Vec<(Vec<u8>, Option<Vec<u8>>)>;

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
        let bytes = CHANGE_BYTES + 2 * member.position.len() + vector.len();
        self.postings
            .insert(member.posting_key(id), Some((member, vector.into())));
        bytes
    }

    /// Returns the bytes that it takes.
    pub(super) fn delete(&mut self, key: Vec<u8>) -> usize {
        let bytes = CHANGE_BYTES + key.len();
        self.postings.entry(key).or_default();
        bytes
    }

    /// All that changes in the index, in key order. Both readers have all other merges that changed its lists, and not this
    /// one; `lists` fails for lost entries.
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
        let mut entries = Entries::new();
        for (key, stored) in keys.iter().zip(stored) {
            if let Some(posting) = stored {
                entries.push((key.clone(), None));
                if let Some((member, list)) = posting {
                    growth.remove(list, member);
                }
            }
        }
        context.count_skipped_vectors(growth.insert(&added)?);
        let (after, changes, last_id) = growth.finish()?;
        // The keys of members come in order. Kept together, they are one run that the sort need only merge.
        let mut listed = Entries::new();
        for (list, members) in changes {
            for (member, code) in members {
                let posting = code.is_some().then(|| member.posting_value(list));
                entries.push((member.posting_key(id), posting));
                let value = code.map(|code| member.member_value(list, &code));
                listed.push((member.member_key(id, list), value));
            }
        }
        entries.append(&mut listed);
        let before = header.as_ref().map(|header| &header.directory);
        for list in before
            .iter()
            .flat_map(|before| before.lists())
            .filter(|list| after.get(list.id).is_none())
        {
            entries.push((centroid_key(id, list.id), None));
        }
        for list in after
            .lists()
            .iter()
            .filter(|list| before.is_none_or(|before| before.get(list.id).is_none()))
        {
            let centroid = encode_centroid(&list.centroid);
            entries.push((centroid_key(id, list.id), Some(centroid)));
        }
        entries.push((header_key(id), Some(encode_header(last_id, after.lists()))));
        Ok(in_key_order(entries))
    }
}

/// Leaves one entry for each key: its last put, or else a delete.
fn in_key_order(mut entries: Entries) -> Entries {
    entries.sort_by(|a, b| a.0.cmp(&b.0));
    entries.dedup_by(|(key, value), (kept_key, kept)| {
        let is_repeated = key == kept_key;
        if is_repeated && value.is_some() {
            *kept = value.take();
        }
        is_repeated
    });
    entries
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
    use super::*;

    #[test]
    fn the_last_put_of_a_key_wins_over_its_other_entries() {
        let entry = |(key, value): (u8, Option<u8>)| (vec![key], value.map(|value| vec![value]));
        let of_first = [None, Some(7), Some(8), None].map(|value| (1, value));
        let others = [(3, Some(9)), (2, None), (2, None)];
        let entries = others.into_iter().chain(of_first).map(entry).collect();
        let expected = [(1, Some(8)), (2, None), (3, Some(9))].map(entry);
        assert_eq!(in_key_order(entries), expected);
    }
}
