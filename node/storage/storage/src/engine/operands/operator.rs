//! The merge operator, and the prefix by which filters find a partition.

use backend::{MergeOperator, Merged, PrefixExtractor};
use cql_mutation::{RowRef, merge, replaces};
use cql_types::Space;

use crate::engine::properties::format::{Properties, space_of};
use crate::layout::key::{parse_space_token, prefix_len};
use crate::layout::long_keys::CUT_KEY_BYTES;
use crate::layout::metadata_keys::MetadataKey;
use crate::layout::value::decode_number;
use crate::statistics::row_summary::RowSummary;

/// Space, token and partition key. Filters are stored, so another rule needs another id.
pub(crate) const PARTITION_PREFIX: PrefixExtractor = PrefixExtractor {
    id: 1,
    prefix_len: partition_prefix_len,
};

fn partition_prefix_len(key: &[u8]) -> Option<usize> {
    let (space, _) = parse_space_token(key)?;
    // Behind the cut, a key has the number of a piece instead of its own bytes.
    space
        .is_for_data()
        .then(|| prefix_len(key).filter(|len| *len < CUT_KEY_BYTES))?
}

/// Merges rows cell by cell, and the numbers of the store by their maximum.
pub(crate) struct RowMerge;

impl MergeOperator for RowMerge {
    fn merge(&self, key: &[u8], older: &[u8], newer: &[u8], out: &mut Vec<u8>) -> Merged {
        if key.starts_with(&Space::STORE.0.to_be_bytes()) {
            if !is_larger_number(key, older, newer) {
                return Merged::Newer;
            }
            out.extend_from_slice(older);
            return Merged::Written;
        }
        let (older, newer) = (RowRef::trusted(older), RowRef::trusted(newer));
        if replaces(newer, older) {
            return Merged::Newer;
        }
        merge(older, newer, out);
        Merged::Written
    }

    fn supersedes(&self, key: &[u8], value: &[u8], older: &mut dyn Iterator<Item = &[u8]>) -> bool {
        let space = space_of(key);
        if !space.is_for_data() {
            return false;
        }
        let row = RowSummary::of(RowRef::trusted(value));
        for properties in older {
            if !Properties::parse(properties)
                .is_some_and(|older| row.overwrites(&older.rows(space)))
            {
                return false;
            }
        }
        true
    }
}

/// What is no number counts as the smallest one.
fn is_larger_number(key: &[u8], one: &[u8], other: &[u8]) -> bool {
    let [one, other] = [one, other].map(|value| decode_number(value).ok());
    if MetadataKey::decode(key) == Some(MetadataKey::Assigned) {
        one.map(u64::cast_signed) > other.map(u64::cast_signed)
    } else {
        one > other
    }
}
