//! SSTables: the interface of their writer and reader. The bodies follow; the signatures stay.
#![expect(dead_code, unused_variables, reason = "only the interface so far")]

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{
    Bytes, CacheLookups, Error, FilterMemory, PrefixExtractor, RangeOptions, ReadOptions,
    VerifyReport,
};

use crate::file_system::{FileSystem, WriteFile};

/// What an entry is: a number below [`Kind::COUNT`]. An SSTable stores a value with any kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Kind(pub(crate) u8);

impl Kind {
    pub(crate) const PUT: Self = Self(0);
    pub(crate) const DELETE: Self = Self(1);
    pub(crate) const OPERAND: Self = Self(2);
    /// The numbers from 3 up to this are free.
    pub(crate) const COUNT: usize = 8;
}

/// What the manifest keeps of an SSTable, so that startup opens no file. It has private fields too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Descriptor {
    /// Where it begins in its file.
    pub(crate) offset: u64,
    /// Its bytes on disk.
    pub(crate) length: u64,
    /// The entries of each kind.
    pub(crate) counts: [u64; Kind::COUNT],
    pub(crate) first_key: Bytes,
    pub(crate) last_key: Bytes,
    /// The bytes of its keys and values.
    pub(crate) raw_bytes: u64,
    pub(crate) filter_bytes: u64,
    pub(crate) index_bytes: u64,
    /// It was written as the last run.
    pub(crate) is_last_run: bool,
}

impl Descriptor {
    pub(crate) fn entries(&self) -> u64 {
        unreachable!()
    }
    pub(crate) fn count(&self, kind: Kind) -> u64 {
        unreachable!()
    }
    /// Appends it to a manifest record.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        unreachable!()
    }
    /// Takes one from the front of `input`; `None` if it is malformed.
    pub(crate) fn decode(input: &mut &[u8]) -> Option<Self> {
        unreachable!()
    }
}

/// Who writes. An ingest caps the Zstandard level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Ingest,
    Compaction,
}

/// Appends SSTables to one file, one after another. After an error, drop it. It is `Send`.
pub(crate) struct TableWriter;

impl TableWriter {
    /// Writes `file`, whose number is `file_number`, from `offset` on.
    pub(crate) fn new(
        file: Box<dyn WriteFile>,
        file_number: u64,
        offset: u64,
        extractor: Option<PrefixExtractor>,
        purpose: Purpose,
    ) -> Self {
        unreachable!()
    }
    /// Whether the SSTables from now on are the last run of their keys; at first they are not. Call it between SSTables.
    pub(crate) fn set_last_run(&mut self, is_last_run: bool) {
        unreachable!()
    }
    /// The options of the entries from now on, also in later SSTables. Equal options cost nothing.
    pub(crate) fn set_options(&mut self, options: &RangeOptions) {
        unreachable!()
    }
    /// Adds an entry, and begins an SSTable if none is open. It fails with `OutOfOrder` (within one SSTable), `KeyLength`,
    /// `ValueLength` or `Io`.
    pub(crate) fn add(&mut self, key: &[u8], kind: Kind, value: &[u8]) -> Result<(), Error> {
        unreachable!()
    }
    /// The last key of the open SSTable; `None` if none is open.
    pub(crate) fn last_key(&self) -> Option<&[u8]> {
        unreachable!()
    }
    /// About how many bytes the open SSTable has on disk.
    pub(crate) fn table_bytes(&self) -> u64 {
        unreachable!()
    }
    /// About how long the file is, with what is buffered; exact between SSTables.
    pub(crate) fn file_bytes(&self) -> u64 {
        unreachable!()
    }
    /// Ends the open SSTable; `None` if none is open. Its bytes may still be buffered.
    pub(crate) fn finish_table(&mut self) -> Result<Option<Descriptor>, Error> {
        unreachable!()
    }
    /// Writes what is buffered, and returns the file, which the caller syncs. No SSTable may be open.
    pub(crate) fn finish(self) -> Result<Box<dyn WriteFile>, Error> {
        unreachable!()
    }
}

/// What the SSTables of an engine share: the block cache, the filters' memory, open files and reports of damage.
pub(crate) struct TableCache;

impl TableCache {
    pub(crate) fn new(
        file_system: Arc<dyn FileSystem>,
        cache_bytes: u64,
        extractor: Option<PrefixExtractor>,
    ) -> Arc<Self> {
        unreachable!()
    }
    pub(crate) fn extractor(&self) -> Option<PrefixExtractor> {
        unreachable!()
    }
    /// As [`backend::Engine::cache_bytes`].
    pub(crate) fn cache_bytes(&self) -> u64 {
        unreachable!()
    }
    /// As [`backend::Engine::take_cache_lookups`].
    pub(crate) fn take_lookups(&self) -> Vec<([u8; 4], CacheLookups)> {
        unreachable!()
    }
    /// All lookups so far. It only grows.
    pub(crate) fn total_lookups(&self) -> CacheLookups {
        unreachable!()
    }
    /// As [`backend::Engine::limit_filter_memory`]. It covers each living [`Table`], also later ones.
    pub(crate) fn limit_filter_memory(&self, bytes: u64) {
        unreachable!()
    }
    pub(crate) fn filter_memory(&self) -> FilterMemory {
        unreachable!()
    }
    /// The file number and offset of each living [`Table`] that [is damaged](Table::damage). It is cheap.
    pub(crate) fn damaged(&self) -> Vec<(u64, u64)> {
        unreachable!()
    }
}

/// A file of SSTables, which is opened on demand and closed when this is dropped. The file may be closed and opened again at
/// any time, so it must keep its name while this lives. Each [`Table`], and so each cursor, holds it.
pub(crate) struct TableFile;

impl TableFile {
    pub(crate) fn new(cache: &Arc<TableCache>, number: u64, path: PathBuf) -> Arc<Self> {
        unreachable!()
    }
    pub(crate) fn number(&self) -> u64 {
        unreachable!()
    }
    pub(crate) fn path(&self) -> &Path {
        unreachable!()
    }
    /// Keeps `guard` until the file is closed for the last time; its `Drop` may remove the file. Only the first call counts.
    pub(crate) fn hold(&self, guard: Box<dyn std::any::Any + Send + Sync>) {
        unreachable!()
    }
}

/// A key with its hashes, computed once for all runs.
#[derive(Clone, Copy)]
pub(crate) struct Lookup<'a> {
    pub(crate) key: &'a [u8],
}

impl<'a> Lookup<'a> {
    pub(crate) fn new(key: &'a [u8], extractor: Option<PrefixExtractor>) -> Self {
        unreachable!()
    }
    /// The length of the key's prefix, if it has one.
    pub(crate) fn prefix_len(&self) -> Option<usize> {
        unreachable!()
    }
}

/// Reads one SSTable. Virtual SSTables share it, and apply their bounds themselves.
///
/// Damage gives `Error::Corrupt`, which names file, offset and part. Reads get past a damaged filter or index.
pub(crate) struct Table;

impl Table {
    /// It reads nothing.
    pub(crate) fn new(file: Arc<TableFile>, descriptor: Descriptor) -> Arc<Self> {
        unreachable!()
    }
    pub(crate) fn descriptor(&self) -> &Descriptor {
        unreachable!()
    }
    pub(crate) fn file(&self) -> &Arc<TableFile> {
        unreachable!()
    }
    /// The entry of a key. It checks the bounds and the filter itself. The value shares its block.
    pub(crate) fn get(
        &self,
        lookup: &Lookup<'_>,
        options: ReadOptions,
    ) -> Result<Option<(Kind, Bytes)>, Error> {
        unreachable!()
    }
    /// False if the bounds or the filter rule out the key.
    pub(crate) fn may_contain(
        &self,
        lookup: &Lookup<'_>,
        options: ReadOptions,
    ) -> Result<bool, Error> {
        unreachable!()
    }
    /// False if no key has the prefix of the lookup's key; true if that has none.
    pub(crate) fn may_contain_prefix(
        &self,
        lookup: &Lookup<'_>,
        options: ReadOptions,
    ) -> Result<bool, Error> {
        unreachable!()
    }
    /// A cursor without a position. It reads ahead once a scan is long.
    pub(crate) fn cursor(self: &Arc<Self>, options: ReadOptions) -> Cursor {
        unreachable!()
    }
    /// A cursor for compactions: it bypasses the cache, counts no lookups, and reads large ranges.
    pub(crate) fn sequential_cursor(self: &Arc<Self>) -> Cursor {
        unreachable!()
    }
    /// About how many of the `length` bytes hold keys below `key`: 0 up to the first key, all behind the last.
    pub(crate) fn approximate_offset(&self, key: &[u8]) -> Result<u64, Error> {
        unreachable!()
    }
    /// A key, not always a stored one, between the first and the last, with about `offset` bytes below it.
    pub(crate) fn key_at_offset(&self, offset: u64) -> Result<Vec<u8>, Error> {
        unreachable!()
    }
    /// Reads and checks every byte, past the cache. Damage is in the report, and marks the SSTable.
    pub(crate) fn verify(self: &Arc<Self>, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        unreachable!()
    }
    /// Reads what can be read from the key `start` on, past the cache.
    pub(crate) fn salvage(self: &Arc<Self>, start: &[u8]) -> Salvage {
        unreachable!()
    }
    /// The first damage that any read has met, also if it got past it. The SSTable should then be rewritten.
    pub(crate) fn damage(&self) -> Option<&str> {
        unreachable!()
    }
}

/// A position in an SSTable. It is `Send`, and may change direction. Each move returns whether it is on an entry. A move that
/// fails, also with `would_block`, leaves the position as it was, and may be repeated.
pub(crate) struct Cursor;

impl Cursor {
    pub(crate) fn set_options(&mut self, options: ReadOptions) {
        unreachable!()
    }
    /// Goes to the first key at or above `key`; an empty key finds the first. It reads nothing if that is in the current block.
    pub(crate) fn seek(&mut self, key: &[u8]) -> Result<bool, Error> {
        unreachable!()
    }
    /// Goes to the last key at or below `key`.
    pub(crate) fn seek_for_prev(&mut self, key: &[u8]) -> Result<bool, Error> {
        unreachable!()
    }
    /// Goes to the last key below `key`.
    pub(crate) fn seek_before(&mut self, key: &[u8]) -> Result<bool, Error> {
        unreachable!()
    }
    pub(crate) fn seek_to_last(&mut self) -> Result<bool, Error> {
        unreachable!()
    }
    /// Without a position, `next` and `prev` return false.
    pub(crate) fn next(&mut self) -> Result<bool, Error> {
        unreachable!()
    }
    pub(crate) fn prev(&mut self) -> Result<bool, Error> {
        unreachable!()
    }
    pub(crate) fn is_valid(&self) -> bool {
        unreachable!()
    }
    pub(crate) fn key(&self) -> &[u8] {
        unreachable!()
    }
    pub(crate) fn kind(&self) -> Kind {
        unreachable!()
    }
    pub(crate) fn value(&self) -> &[u8] {
        unreachable!()
    }
    /// A copy, since keys are prefix-compressed.
    pub(crate) fn key_bytes(&self) -> Bytes {
        unreachable!()
    }
    /// It shares the block.
    pub(crate) fn value_bytes(&self) -> Bytes {
        unreachable!()
    }
    /// The bytes that it has read from the file.
    pub(crate) fn bytes_read(&self) -> u64 {
        unreachable!()
    }
}

/// A forward cursor that goes on behind damage. It is `Send`.
pub(crate) struct Salvage;

/// What a [`Salvage`] finds, in the order of keys.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Salvaged<'a> {
    Entry {
        key: &'a [u8],
        kind: Kind,
        value: &'a [u8],
    },
    /// Whatever the SSTable had of these keys is gone. No entry that it yields is among them.
    Lost { keys: Range<Vec<u8>>, what: String },
}

impl Salvage {
    /// It fails only with `Io` or `Format`, which say nothing about the stored bytes.
    pub(crate) fn next(&mut self) -> Result<Option<Salvaged<'_>>, Error> {
        unreachable!()
    }
}
