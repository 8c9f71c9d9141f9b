//! A key with its hashes, and which of them an SSTable's filters have.

use backend::PrefixExtractor;

use crate::block::filter::{hash_key, hash_prefix};
use crate::table::descriptor::Descriptor;

/// The prefix of a key, if it has one.
#[inline]
pub(super) fn prefix_of(key: &[u8], extractor: Option<PrefixExtractor>) -> Option<&[u8]> {
    key.get(..(extractor?.prefix_len)(key)?)
}

/// The first four bytes of a key, if it is the header of its partition; see [`PrefixExtractor`].
///
/// Every read looks for a header, and few tables have any. Without special care each read would probe
/// one more filter line in every run, and fetch a second block of a large partition from the last run.
#[inline]
pub(super) fn header_number(key: &[u8], prefix: &[u8]) -> Option<u64> {
    let front = key
        .first_chunk()
        .filter(|_| key.get(prefix.len()..) == Some(&[0, 0]))?;
    Some(u32::from_be_bytes(*front).into())
}

/// A key with its hashes, computed once for all runs.
#[derive(Clone, Copy)]
pub(crate) struct Lookup<'a> {
    pub(crate) key: &'a [u8],
    hash: u64,
    extractor: Option<u8>,
    prefix: Option<(&'a [u8], u64)>,
    header: Option<u64>,
}

impl<'a> Lookup<'a> {
    #[inline]
    pub(crate) fn new(key: &'a [u8], extractor: Option<PrefixExtractor>) -> Self {
        let prefix = prefix_of(key, extractor);
        Self {
            key,
            hash: hash_key(key),
            extractor: extractor.map(|extractor| extractor.id),
            prefix: prefix.map(|prefix| (prefix, hash_prefix(prefix))),
            header: prefix.and_then(|prefix| header_number(key, prefix)),
        }
    }

    /// Whether the key is a partition header.
    #[inline]
    pub(super) fn is_header(&self) -> bool {
        self.header.is_some()
    }

    /// Whether the key is a partition header, and an SSTable has none that begins like it.
    #[inline]
    pub(super) fn is_absent_header(&self, table: &Descriptor) -> bool {
        let known = self.header.zip(table.headers.as_ref());
        self.extractor == table.extractor
            && known.is_some_and(|(number, headers)| !headers.contains(&number))
    }

    /// The hash that the filter of an SSTable has if that has the key; `None` if it cannot be known.
    #[inline]
    pub(super) fn hash_in(&self, table: &Descriptor) -> Option<u64> {
        if !table.is_last_run || table.extractor.is_none() {
            return Some(self.hash);
        }
        (self.extractor == table.extractor).then(|| match self.prefix {
            Some(_) if self.header.is_some() && table.headers.is_some() => self.hash,
            Some((_, hash)) => hash,
            None => self.hash,
        })
    }

    /// The prefix, and its hash if the filters of an SSTable have such prefixes.
    pub(super) fn prefix_in(&self, table: &Descriptor) -> Option<(&'a [u8], Option<u64>)> {
        let (prefix, hash) = self.prefix?;
        Some((prefix, (self.extractor == table.extractor).then_some(hash)))
    }
}
