//! Writes SSTables. Index and filter partitions go between the data blocks, so only the top index grows in memory.

use std::sync::Arc;

use backend::{
    Bytes, Compression, Error, MAX_KEY_BYTES, MAX_VALUE_BYTES, PrefixExtractor, RangeOptions,
};
use encryption::FileKey;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::block::copied::CopiedBlock;
use crate::block::data::{DataBlock, DataBuilder, Kind};
use crate::block::encoder::{BUFFER_BYTES_KEPT, Encoder};
use crate::block::filter::{FilterSize, hash_key, hash_prefix};
use crate::block::frame::{Codec, Handle, Part, Payload};
use crate::block::index::{IndexBuilder, TopIndex, separator};
use crate::block::input::common_prefix;
use crate::block::training::SharedDictionaries;
use crate::file_system::WriteFile;
use crate::table::descriptor::Descriptor;
use crate::table::lookup::{header_number, prefix_of};
use crate::table::output::Output;

/// An ingest holds up writes, and compactions soon rewrite its blocks.
const INGEST_ZSTD_LEVEL_MAX: i8 = 1;

/// Larger values of [`RangeOptions::block_bytes`] are lowered to this.
const BLOCK_BYTES_MAX: usize = 16 << 20;

const INDEX_PARTITION_BYTES: usize = 4 << 10;

/// An index partition has this many blocks even with long separators, so that the top index stays the smaller level.
const INDEX_PARTITION_BLOCKS_MIN: usize = 16;

const FILTER_PARTITION_HASHES: usize = 4096;

/// Who writes. An ingest caps the Zstandard level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Ingest,
    Compaction,
}

/// The options that all entries of a data block share.
#[derive(Clone, Copy, PartialEq, Eq)]
struct BlockOptions {
    compression: Compression,
    bytes: Option<usize>,
}

impl BlockOptions {
    fn new(options: &RangeOptions, purpose: Purpose) -> Self {
        let mut compression = options.compression;
        if let (Compression::Zstd { level }, Purpose::Ingest) = (&mut compression, purpose) {
            // Level 0 stands for the library's default, which is above the cap.
            if *level == 0 || *level > INGEST_ZSTD_LEVEL_MAX {
                *level = INGEST_ZSTD_LEVEL_MAX;
            }
        }
        let bytes = options
            .block_bytes
            .map(|bytes| (bytes as usize).min(BLOCK_BYTES_MAX));
        Self { compression, bytes }
    }
}

/// The data block that is being filled.
struct OpenBlock {
    builder: DataBuilder,
    options: BlockOptions,
    separator: Vec<u8>,
    /// The first four key bytes of the last block, by which the owner tells its tables apart.
    space: Option<[u8; 4]>,
}

/// The filter partition that is being filled.
struct OpenFilter {
    hashes: Vec<u64>,
    size: Option<FilterSize>,
    separator: Vec<u8>,
}

/// Appends SSTables to one file, one after another. After an error, drop it.
pub(crate) struct TableWriter {
    output: Output,
    file_number: u64,
    extractor: Option<PrefixExtractor>,
    purpose: Purpose,
    is_last_run: bool,
    /// The options of the next entry.
    options: (BlockOptions, Option<FilterSize>),
    /// The open SSTable so far.
    table: Descriptor,
    /// It is empty between SSTables.
    last_key: Vec<u8>,
    block: OpenBlock,
    encoder: Encoder,
    /// The dictionary of the open SSTable, if its blocks are copied ones that need it.
    copied_dictionary: Option<Bytes>,
    filter: OpenFilter,
    index: IndexBuilder,
    index_separator: Vec<u8>,
    index_partitions: IndexBuilder,
    filter_partitions: IndexBuilder,
    scratch: Vec<u8>,
}

impl TableWriter {
    /// Writes `file`, whose number is `file_number`, from `offset` on.
    pub(crate) fn new(
        file: Box<dyn WriteFile>,
        file_number: u64,
        offset: u64,
        extractor: Option<PrefixExtractor>,
        purpose: Purpose,
    ) -> Self {
        let defaults = RangeOptions::default();
        let options = BlockOptions::new(&defaults, purpose);
        let size = FilterSize::for_rate(defaults.filter_false_positive_rate);
        Self {
            output: Output::new(file, offset),
            file_number,
            extractor,
            purpose,
            is_last_run: false,
            options: (options, size),
            table: Descriptor::default(),
            last_key: Vec::new(),
            block: OpenBlock {
                builder: DataBuilder::default(),
                options,
                separator: Vec::new(),
                space: None,
            },
            encoder: Encoder::default(),
            copied_dictionary: None,
            filter: OpenFilter {
                hashes: Vec::new(),
                size,
                separator: Vec::new(),
            },
            index: IndexBuilder::default(),
            index_separator: Vec::new(),
            index_partitions: IndexBuilder::default(),
            filter_partitions: IndexBuilder::default(),
            scratch: Vec::new(),
        }
    }

    /// Encrypts the whole file with a key that is its own. Call it before the first entry.
    pub(crate) fn encrypt_with(&mut self, key: FileKey) {
        assert!(
            self.last_key.is_empty(),
            "an SSTable has begun in the clear"
        );
        self.output.key = Some(key);
    }

    /// Whether the SSTables that begin from now on are the last run of their keys; at first they are not.
    pub(crate) fn set_last_run(&mut self, is_last_run: bool) {
        self.is_last_run = is_last_run;
    }

    /// The options of the entries from now on, also in later SSTables. Equal options begin no new block.
    pub(crate) fn set_options(&mut self, options: &RangeOptions) {
        let size = FilterSize::for_rate(options.filter_false_positive_rate);
        self.options = (BlockOptions::new(options, self.purpose), size);
    }

    /// Adds an entry, and begins an SSTable if none is open.
    ///
    /// # Errors
    /// [`Error::OutOfOrder`] within one SSTable, [`Error::KeyLength`], [`Error::ValueLength`], [`Error::Io`].
    pub(crate) fn add(&mut self, key: &[u8], kind: Kind, value: &[u8]) -> Result<(), Error> {
        if !(1..=MAX_KEY_BYTES).contains(&key.len()) {
            return Err(Error::KeyLength { bytes: key.len() });
        }
        if value.len() > MAX_VALUE_BYTES {
            return Err(Error::ValueLength { bytes: value.len() });
        }
        let common = common_prefix(&self.last_key, key);
        if key.get(common) <= self.last_key.get(common) {
            return Err(Error::OutOfOrder);
        }
        if self.last_key.is_empty() {
            self.begin_table(key);
        } else if self.block.builder.entries() > 0
            && self.is_block_full(key.len() - common + value.len())
        {
            self.finish_block()?;
        }
        if self.block.builder.entries() == 0 {
            self.begin_block(key);
            // Otherwise the few bytes that end the block would move it to a buffer of twice the size.
            if value.len() > BUFFER_BYTES_KEPT {
                self.block.builder.reserve(key.len() + value.len());
            }
        }
        self.block.builder.add(key, common, kind, value);
        let prefix = prefix_of(key, self.extractor);
        self.count_entry(key, prefix, common, kind, value)?;
        // Otherwise its copy would stay in memory while the caller reads the next one.
        if value.len() > BUFFER_BYTES_KEPT && self.is_block_full(0) {
            self.finish_block()?;
        }
        Ok(())
    }

    /// Adds a data block of another SSTable as it is stored, and begins an SSTable if none is open.
    /// All blocks of that must come from the same one. `visit` sees each entry first, with the
    /// length of its prefix.
    ///
    /// # Errors
    /// [`Error::OutOfOrder`] within one SSTable, [`Error::Io`], or that of `visit`.
    pub(crate) fn add_block(
        &mut self,
        block: &CopiedBlock<'_>,
        mut visit: impl FnMut(&[u8], Option<usize>, Kind, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let has_own_entries = self.block.builder.entries() > 0;
        assert!(!has_own_entries, "a copied block follows other entries");
        if block.first_key <= self.last_key {
            return Err(Error::OutOfOrder);
        }
        if self.last_key.is_empty() {
            self.begin_table(&block.first_key);
            self.table.is_renamed = block.is_renamed;
        }
        separator(&self.last_key, &block.first_key).clone_into(&mut self.block.separator);
        let mut outcome = Ok(());
        let add = |key: &[u8], kind: Kind, value: &[u8]| {
            if outcome.is_ok() {
                let common = common_prefix(&self.last_key, key);
                let prefix = prefix_of(key, self.extractor);
                outcome = visit(key, prefix.map(<[u8]>::len), kind, value)
                    .and_then(|()| self.count_entry(key, prefix, common, kind, value));
            }
        };
        let entries = DataBlock::parse(&block.plain);
        let visited = entries.and_then(|entries| entries.for_each(&mut Vec::new(), add));
        assert!(visited.is_ok(), "a copied block was not checked");
        outcome?;
        if let (Some(dictionary), None) = (block.dictionary, self.table.dictionaries) {
            let payload = Payload::plain(dictionary);
            let first = self.output.put_block(Part::Dictionary, payload)?;
            self.table.dictionaries = Some([first; 2]);
            self.copied_dictionary = Some(dictionary.clone());
        }
        let handle = self.output.put_frame(block.frame)?;
        self.index_block(handle)
    }

    /// Enters an entry into the descriptor and the filter.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "a flush calls it for each row")]
    fn count_entry(
        &mut self,
        key: &[u8],
        prefix: Option<&[u8]>,
        common: usize,
        kind: Kind,
        value: &[u8],
    ) -> Result<(), Error> {
        let is_same_partition = prefix.is_some_and(|prefix| (1..=common).contains(&prefix.len()));
        let header = prefix.and_then(|prefix| header_number(key, prefix));
        if let (Some(number), Some(headers)) = (header, &mut self.table.headers) {
            let first = if headers.is_empty() {
                number
            } else {
                headers.start
            };
            *headers = first..number + 1;
        }
        self.add_to_filter(key, prefix, is_same_partition)?;
        *self
            .table
            .counts
            .get_mut(usize::from(kind.0))
            .expect("a kind is below `Kind::COUNT`") += 1;
        self.table.raw_bytes += (key.len() + value.len()) as u64;
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        Ok(())
    }

    /// The last key of the open SSTable; `None` if none is open.
    pub(crate) fn last_key(&self) -> Option<&[u8]> {
        Some(self.last_key.as_slice()).filter(|key| !key.is_empty())
    }

    /// Lets its SSTables reuse the dictionaries that other writers have trained.
    pub(crate) fn share_dictionaries(&mut self, shared: Arc<SharedDictionaries>) {
        self.encoder.shared_dictionaries = Some(shared);
    }

    /// About how long the file is, with what is buffered; exact between SSTables.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.output.end()
            + self
                .last_key()
                .map_or(0, |_| self.block.builder.len() as u64)
    }

    /// The stored bytes of the open SSTable's finished blocks; 0 if none is open.
    pub(crate) fn table_bytes(&self) -> u64 {
        self.last_key().map_or(0, |_| self.output.table_end())
    }

    /// Ends the open SSTable; `None` if none is open. Its bytes may still be buffered.
    pub(crate) fn finish_table(&mut self) -> Result<Option<Descriptor>, Error> {
        if self.last_key.is_empty() {
            return Ok(None);
        }
        if self.block.builder.entries() > 0 {
            self.finish_block()?;
        }
        self.finish_index_partition()?;
        self.finish_filter_partition()?;
        let copied = self.copied_dictionary.take();
        if let Some([_, second]) = &mut self.table.dictionaries {
            let dictionary = Payload::plain(copied.as_deref().unwrap_or(self.encoder.dictionary()));
            *second = self.output.put_block(Part::Dictionary, dictionary)?;
        }
        let top = TopIndex::encode(&mut self.index_partitions, &mut self.filter_partitions);
        let mut table = std::mem::take(&mut self.table);
        table.top_index = self
            .output
            .put_block(Part::TopIndex, Payload::plain(&top))?;
        table.index_bytes += table.top_index.length;
        table.last_key = Bytes::copy_from_slice(&self.last_key);
        self.output.end_table(&mut table);
        self.last_key.clear();
        Ok(Some(table))
    }

    /// Writes what is buffered, and returns the file, which the caller syncs. No SSTable may be open.
    pub(crate) fn finish(self) -> Result<Box<dyn WriteFile>, Error> {
        assert!(self.last_key.is_empty(), "an SSTable is still open");
        self.output.finish()
    }

    fn begin_table(&mut self, key: &[u8]) {
        let offset = self.output.end();
        let place = (u128::from(self.file_number) << 64 | u128::from(offset)).to_le_bytes();
        let header = self.output.key.as_ref().map(FileKey::header);
        // The checks of headers are readable, so with encryption they must not reveal the first key.
        let seed = header.map_or_else(|| hash_key(key), |header| hash_key(&header.to_bytes()));
        self.table = Descriptor {
            offset,
            first_key: Bytes::copy_from_slice(key),
            is_last_run: self.is_last_run,
            headers: self.extractor.map(|_| 0..0),
            extractor: self.extractor.map(|extractor| extractor.id),
            salt: xxh3_64_with_seed(&place, seed),
            key: header,
            ..Descriptor::default()
        };
        self.output.begin_table(self.table.salt);
        // An ingest holds up writes, and a dictionary slows LZ4.
        self.encoder
            .begin_table(self.purpose == Purpose::Compaction);
        self.filter.size = self.options.1;
    }

    #[inline]
    fn is_block_full(&self, entry_bytes: usize) -> bool {
        let block = &self.block;
        let limit = (block.options.bytes).unwrap_or_else(|| {
            self.encoder
                .block_bytes(block.options.compression, block.builder.entries())
        });
        // An entry's three lengths and a restart point take about eight bytes.
        block.builder.len() + entry_bytes + 8 > limit || block.options != self.options.0
    }

    fn begin_block(&mut self, key: &[u8]) {
        let (block, space) = (&mut self.block, key.first_chunk().copied());
        if (block.options, block.space) != (self.options.0, space) {
            self.encoder.begin_space(space);
        }
        (block.options, block.space) = (self.options.0, space);
        separator(&self.last_key, key).clone_into(&mut block.separator);
    }

    fn finish_block(&mut self) -> Result<(), Error> {
        let BlockOptions { compression, bytes } = self.block.options;
        let mut plain = self.block.builder.finish(std::mem::take(&mut self.scratch));
        let (payload, dictionary) = self.encoder.encode(&plain, compression, bytes.is_none());
        // The dictionary goes before the blocks that need it, so that they survive a truncation of the file.
        if Codec::WITH_DICTIONARY.contains(&payload.codec) && self.table.dictionaries.is_none() {
            let first = self
                .output
                .put_block(Part::Dictionary, Payload::plain(dictionary))?;
            self.table.dictionaries = Some([first; 2]);
        }
        let handle = self.output.put_block(Part::Data, payload)?;
        if plain.len() > BUFFER_BYTES_KEPT {
            self.encoder.release_long_buffers();
        }
        plain.clear();
        plain.shrink_to(BUFFER_BYTES_KEPT);
        self.scratch = plain;
        self.index_block(handle)
    }

    /// Enters the data block that was written last into the index.
    fn index_block(&mut self, handle: Handle) -> Result<(), Error> {
        if self.index.blocks() == 0 {
            self.index_separator.clone_from(&self.block.separator);
        }
        self.index.add(&self.block.separator, handle);
        if self.index.estimated_bytes() >= INDEX_PARTITION_BYTES
            && self.index.blocks() >= INDEX_PARTITION_BLOCKS_MIN
        {
            self.finish_index_partition()?;
        }
        Ok(())
    }

    /// A partition follows its data blocks, so they can be found between it and the partition before.
    fn finish_index_partition(&mut self) -> Result<(), Error> {
        if self.index.blocks() > 0 {
            self.scratch.clear();
            self.index.finish(&mut self.scratch);
            let handle = self
                .output
                .put_block(Part::Index, Payload::plain(&self.scratch))?;
            self.index_partitions.add(&self.index_separator, handle);
            self.table.index_bytes += handle.length;
        }
        Ok(())
    }

    #[inline]
    fn add_to_filter(
        &mut self,
        key: &[u8],
        prefix: Option<&[u8]>,
        is_same_partition: bool,
    ) -> Result<(), Error> {
        if self.filter.size != self.options.1 || self.filter.hashes.len() >= FILTER_PARTITION_HASHES
        {
            self.finish_filter_partition()?;
            self.filter.size = self.options.1;
            separator(&self.last_key, key).clone_into(&mut self.filter.separator);
        }
        let OpenFilter {
            hashes,
            size: Some(_),
            ..
        } = &mut self.filter
        else {
            return Ok(());
        };
        // Each filter partition with keys of a prefix has that prefix.
        if let Some(prefix) = prefix
            && (!is_same_partition || hashes.is_empty())
        {
            hashes.push(hash_prefix(prefix));
        }
        if !self.table.is_last_run
            || prefix.is_none_or(|prefix| header_number(key, prefix).is_some())
        {
            hashes.push(hash_key(key));
        }
        Ok(())
    }

    fn finish_filter_partition(&mut self) -> Result<(), Error> {
        let mut handle = Handle {
            offset: self.output.table_end(),
            length: 0,
        };
        if let Some(size) = self.filter.size {
            self.scratch.clear();
            size.build(&self.filter.hashes, &mut self.scratch);
            handle = self
                .output
                .put_block(Part::Filter, Payload::plain(&self.scratch))?;
        }
        self.filter.hashes.clear();
        self.filter_partitions.add(&self.filter.separator, handle);
        self.table.filter_bytes += handle.length;
        Ok(())
    }
}
