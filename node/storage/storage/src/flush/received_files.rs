//! The files of another node before their install, and what a flush would have noted of their entries.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use backend::Import;
use cql_mutation::{Deletion, PartitionHeader, RangeTombstones, RowRef};
use cql_types::WriteTime;
use node_env::spawn::MinimumShare;

use crate::error::StorageError;
use crate::layout::key::{Kind, PartitionPrefix, STATIC_ROW, parse_front, prefix_len};
use crate::layout::long_keys::CUT_KEY_BYTES;
use crate::read::row_cache::{ChangedKeys, RowCache};
use crate::scheduling::cpu_priority::YIELD_BYTES;
use crate::space::SpaceRange;
use crate::spaces::watermark::WatermarkPin;
use crate::statistics::observer::Observer;
use crate::statistics::shared::Statistics;

/// About what an entry of the tombstone GC index takes in memory besides its partition, until it is written.
const INDEX_ENTRY_BYTES: usize = 128;

/// The memory for the keys of large rows. Compactions find those beyond it.
const LARGE_ROWS_BYTES: usize = 16 << 20;

/// Why files are not installed. Nothing of them is visible then.
#[derive(Debug, thiserror::Error)]
pub enum FileImportError {
    /// They are damaged, truncated or foreign; another replica may have good ones.
    #[error("{0}")]
    Refused(String),
    /// Only a stream of rows can bring this range, for this reason.
    #[error("{0}")]
    NeedsRows(&'static str),
    /// This node cannot store them.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// A range on its way in.
pub(crate) struct ReceivedFiles {
    pub(crate) range: SpaceRange,
    pub(crate) import: Box<dyn Import>,
    pub(crate) entries: FileEntries,
    /// Their write times are not known, so no tombstone may go that could cover them.
    pub(crate) _pin: WatermarkPin,
}

/// What is known of the entries so far.
pub(crate) struct FileEntries {
    row_cache: Arc<RowCache>,
    pub(super) changed: ChangedKeys,
    pub(super) observer: Observer,
    /// The earliest partition or range tombstone of each partition that has any.
    pub(super) tombstones: BTreeMap<PartitionPrefix, Deletion>,
    /// The memory that is left for those, and then for this node's own rows of the range.
    pub(super) memory_bytes: usize,
    /// The partition and clustering of each large row, and the memory that is left for them.
    pub(super) large_rows: Vec<(PartitionPrefix, Vec<u8>)>,
    large_rows_bytes: usize,
    /// The largest write time, if it is wanted.
    newest: Option<WriteTime>,
    bytes_since_yield: usize,
    share: MinimumShare,
}

impl FileEntries {
    pub(crate) fn new(
        row_cache: &Arc<RowCache>,
        statistics: &Arc<Statistics>,
        memory_bytes: usize,
        finds_newest: bool,
    ) -> Self {
        Self {
            row_cache: Arc::clone(row_cache),
            changed: ChangedKeys::default(),
            observer: Observer::of_ingest(statistics),
            tombstones: BTreeMap::new(),
            memory_bytes,
            large_rows: Vec::new(),
            large_rows_bytes: LARGE_ROWS_BYTES,
            newest: finds_newest.then_some(WriteTime::MIN),
            bytes_since_yield: 0,
            share: MinimumShare::default(),
        }
    }

    /// The largest write time; `None` if it is not wanted, or there is none.
    pub(crate) fn newest(&self) -> Option<WriteTime> {
        self.newest.filter(|time| *time > WriteTime::MIN)
    }

    #[inline]
    fn add(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), FileImportError> {
        // A list of long keys would hide its headers from all that follows.
        if key.len() >= CUT_KEY_BYTES {
            return Err(FileImportError::NeedsRows("it has keys of 32 KiB or more"));
        }
        let at = prefix_len(key).ok_or_else(|| malformed("key"))?;
        let kind = key.get(at).and_then(|byte| Kind::from_byte(*byte));
        let kind = kind.ok_or_else(|| malformed("key"))?;
        self.row_cache.note(&mut self.changed, key);
        self.observer.observe_with_prefix(key, at, value);
        self.bytes_since_yield += key.len() + value.map_or(0, <[u8]>::len);
        // Copying a block takes a quarter of the time of decoding its rows.
        if self.bytes_since_yield >= 4 * YIELD_BYTES {
            self.bytes_since_yield = 0;
            self.share.yield_cpu();
        }
        let Some(value) = value else { return Ok(()) };
        match kind {
            Kind::Row | Kind::Part => self.add_row(key, RowRef::trusted(value)),
            Kind::Header => {
                let header = PartitionHeader::decode(value);
                let header = header.map_err(|_| malformed("partition header"))?;
                if let Some(row) = header.static_row {
                    self.add_row(key, row);
                }
                if let Some(deletion) = header.deletion {
                    self.add_tombstone(key, deletion)?;
                }
            }
            Kind::Chunk => {
                let mut ranges = RangeTombstones::new();
                let added = ranges.add_chunk(value);
                added.map_err(|_| malformed("chunk of range tombstones"))?;
                for range in ranges.iter() {
                    self.add_tombstone(key, range.deletion)?;
                }
            }
        }
        Ok(())
    }

    #[inline]
    fn add_row(&mut self, key: &[u8], row: RowRef<'_>) {
        if self.newest.is_some() {
            self.newest = self.newest.max(row.max_timestamp());
        }
        if row.is_head() {
            self.add_head(key);
        }
    }

    #[cold]
    fn add_head(&mut self, key: &[u8]) {
        let bytes = key.len() + INDEX_ENTRY_BYTES;
        if let Some(left) = self.large_rows_bytes.checked_sub(bytes)
            && let Some((.., prefix)) = parse_front(key)
        {
            let range = prefix.clustering_of_row(key);
            let clustering = range.and_then(|range| key.get(range)).unwrap_or(STATIC_ROW);
            self.large_rows.push((prefix, clustering.to_vec()));
            self.large_rows_bytes = left;
        }
    }

    fn add_tombstone(&mut self, key: &[u8], deletion: Deletion) -> Result<(), FileImportError> {
        self.newest = self.newest.map(|newest| newest.max(deletion.timestamp));
        let (.., prefix) = parse_front(key).ok_or_else(|| malformed("key"))?;
        if let Some(earliest) = self.tombstones.get_mut(&prefix) {
            earliest.deleted_at = earliest.deleted_at.min(deletion.deleted_at);
            return Ok(());
        }
        let bytes = prefix.as_bytes().len() + INDEX_ENTRY_BYTES;
        let too_many = FileImportError::NeedsRows("too many of its partitions have tombstones");
        self.memory_bytes = self.memory_bytes.checked_sub(bytes).ok_or(too_many)?;
        self.tombstones.insert(prefix, deletion);
        Ok(())
    }
}

#[cold]
fn malformed(what: &str) -> FileImportError {
    FileImportError::Refused(format!("a received file has a malformed {what}"))
}

impl ReceivedFiles {
    /// Verifies and stores the next chunk. Blocks.
    pub(crate) fn add(&mut self, chunk: &[u8]) -> Result<(), FileImportError> {
        let (entries, mut objection) = (&mut self.entries, None);
        let added = self
            .import
            .add(chunk, &mut |key, value| match entries.add(key, value) {
                Ok(()) => ControlFlow::Continue(()),
                Err(error) => {
                    objection = Some(error);
                    ControlFlow::Break(())
                }
            });
        match (objection, added) {
            (Some(error), _) => Err(error),
            (None, Ok(())) => Ok(()),
            (None, Err(backend::Error::Corrupt { what } | backend::Error::Format { what })) => {
                Err(FileImportError::Refused(what))
            }
            (None, Err(error)) => Err(StorageError::Engine(error).into()),
        }
    }
}
