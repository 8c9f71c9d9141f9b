//! A key with its hashes, and which of them an SSTable's filters have.

use backend::PrefixExtractor;

use crate::block::filter::{hash_key, hash_prefix};
use crate::table::descriptor::Descriptor;

/// The prefix of a key, if it has one.
#[inline]
pub(super) fn prefix_of(key: &[u8], extractor: Option<PrefixExtractor>) -> Option<&[u8]> {
    key.get(..(extractor?.prefix_len)(key)?)
}

/// A key with its hashes, computed once for all runs.
#[derive(Clone, Copy)]
pub(crate) struct Lookup<'a> {
    pub(crate) key: &'a [u8],
    hash: u64,
    extractor: Option<u8>,
    prefix: Option<(&'a [u8], u64)>,
}

impl<'a> Lookup<'a> {
    #[inline]
    pub(crate) fn new(key: &'a [u8], extractor: Option<PrefixExtractor>) -> Self {
        Self {
            key,
            hash: hash_key(key),
            extractor: extractor.map(|extractor| extractor.id),
            prefix: prefix_of(key, extractor).map(|prefix| (prefix, hash_prefix(prefix))),
        }
    }

    /// The hash that the filter of an SSTable has if that has the key; `None` if it cannot be known.
    #[inline]
    pub(super) fn hash_in(&self, table: &Descriptor) -> Option<u64> {
        if !table.is_last_run || table.extractor.is_none() {
            return Some(self.hash);
        }
        (self.extractor == table.extractor).then(|| self.prefix.map_or(self.hash, |(_, hash)| hash))
    }

    /// The prefix, and its hash if the filters of an SSTable have such prefixes.
    pub(super) fn prefix_in(&self, table: &Descriptor) -> Option<(&'a [u8], Option<u64>)> {
        let (prefix, hash) = self.prefix?;
        Some((prefix, (self.extractor == table.extractor).then_some(hash)))
    }
}
