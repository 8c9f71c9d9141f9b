//! Ranges that move between nodes as the engine's files, without their rows being decoded.
//!
//! A tablet goes in parts, each of which is installed by itself. That bounds what the sender keeps on
//! its disk, and how many of the receiver's own rows an install has to merge.

use std::sync::Arc;

use backend::{Export, FileRange};
use cql_types::{Space, Token, WriteTime, encode_token};
use node_env::injected_bug;

use crate::engine::operands::rule::is_indexed;
use crate::engine::stored_rows::StoredRows;
use crate::error::StorageError;
use crate::flush::{FileEntries, FileImportError, ReceivedFiles};
use crate::memtable::Origin;
use crate::node::Node;
use crate::space::{SpaceRange, key_bounds};

/// Rows take about so many times their bytes on disk in a memtable.
const MEMORY_FACTOR: u64 = 4;

/// The storage of a node, for streams of files. Cloning shares it.
#[derive(Clone)]
pub struct FileStorage(pub(crate) Arc<Node>);

/// A part of a range as it was when its export began. It keeps its files on disk.
#[derive(Clone)]
pub struct FileExport {
    /// Its tokens.
    pub range: SpaceRange,
    /// About how many bytes it has.
    pub bytes: u64,
    export: Arc<dyn Export>,
}

/// The files of another node on their way in. Nothing reads them before [`FileImport::install`].
pub struct FileImport {
    node: Arc<Node>,
    files: ReceivedFiles,
}

pub(crate) fn file_range(id: u128, range: SpaceRange) -> FileRange {
    FileRange {
        id,
        prefix: range.space.0.to_be_bytes(),
        start: encode_token(range.first).to_vec(),
        end: range.last.next().map(|next| encode_token(next).to_vec()),
    }
}

impl FileStorage {
    /// Names the formats of the engine's files and of the rows in them; `None` if it sends none.
    /// Nodes exchange files only if these names are equal.
    #[must_use]
    pub fn format(&self) -> Option<String> {
        let files = self.0.file_format?;
        Some(format!("{files} rows-{}", StoredRows::FORMAT))
    }

    /// Whether a space takes files. One with an attached index does not, since they have no postings.
    #[must_use]
    pub fn accepts(&self, space: Space) -> bool {
        !is_indexed(&self.0.catalogs.indexes.load(), space)
            || injected_bug!(self.0.env.bugs, FilesWithoutPostings)
    }

    fn disk_bytes(&self, range: SpaceRange) -> u64 {
        let (start, end) = key_bounds(range);
        self.0.engine.approximate_size(&start, &end).unwrap_or(0)
    }

    /// Begins to export the first part of a range: about `bytes_max`, or more if one token has that.
    /// It is `None` if the range is too small to be worth files. Blocks.
    ///
    /// # Errors
    /// The engine's.
    pub fn export(
        &self,
        id: u128,
        mut range: SpaceRange,
        bytes_max: u64,
    ) -> Result<Option<FileExport>, StorageError> {
        let (sizes, mut bytes) = (&self.0.options.streamed_file_bytes, self.disk_bytes(range));
        if bytes < *sizes.start() {
            return Ok(None);
        }
        let bytes_max = bytes_max.min(*sizes.end());
        // A short rest would be too small for files.
        if bytes > bytes_max + bytes_max / 2 {
            let (mut low, mut high) = (range.first.unsigned(), range.last.unsigned());
            loop {
                let middle = low.midpoint(high);
                range.last = Token::from_unsigned(middle);
                bytes = self.disk_bytes(range);
                if low == high || (bytes_max / 2..=bytes_max).contains(&bytes) {
                    break;
                }
                if bytes > bytes_max {
                    high = middle;
                } else {
                    low = middle + 1;
                }
            }
        }
        Ok(Some(FileExport {
            range,
            bytes,
            export: self.0.engine.export_range(&file_range(id, range))?,
        }))
    }

    /// Begins to import the export with this ID and these tokens. It is `None` if this node has more
    /// rows of them than `memory_bytes` would hold. Blocks.
    ///
    /// # Errors
    /// The engine's.
    pub fn import(
        &self,
        id: u128,
        range: SpaceRange,
        memory_bytes: usize,
        finds_newest: bool,
    ) -> Result<Option<FileImport>, StorageError> {
        if self.disk_bytes(range) > memory_bytes as u64 / MEMORY_FACTOR {
            return Ok(None);
        }
        let node = Arc::clone(&self.0);
        let watermark = if injected_bug!(node.env.bugs, PurgeBeforeFiles) {
            WriteTime::MAX
        } else {
            WriteTime::MIN
        };
        let files = ReceivedFiles {
            range,
            import: node.engine.import_range(&file_range(id, range))?,
            entries: FileEntries::new(
                &node.row_cache,
                &node.catalogs.statistics,
                memory_bytes,
                finds_newest,
            ),
            _pin: node.catalogs.watermarks.pin(range.space, watermark),
        };
        Ok(Some(FileImport { node, files }))
    }
}

impl FileExport {
    /// Reads about `bytes` from a [`FileImport::cursor`] on. Blocks.
    ///
    /// # Errors
    /// The engine's.
    pub fn read(&self, cursor: &[u8], bytes: usize) -> Result<Vec<u8>, StorageError> {
        Ok(self.export.read(cursor, bytes)?)
    }
}

impl FileImport {
    /// Where the next chunk begins; `None` once all have been added.
    #[must_use]
    pub fn cursor(&self) -> Option<&[u8]> {
        self.files.import.cursor()
    }

    /// Verifies and stores the next chunk. Blocks.
    ///
    /// # Errors
    /// Any ends the import. A full node gives [`StorageError::Refused`].
    pub fn add(&mut self, chunk: &[u8]) -> Result<(), FileImportError> {
        let has_room = self.node.disk.check_write(true);
        has_room.map_err(StorageError::Refused)?;
        self.files.add(chunk)
    }

    /// The largest write time so far, if the import was begun with `finds_newest`.
    #[must_use]
    pub fn newest(&self) -> Option<WriteTime> {
        self.files.entries.newest()
    }

    /// Merges the files with what this node has of their range; atomic, durable and visible when it
    /// returns.
    ///
    /// # Errors
    /// [`FileImportError::NeedsRows`], or the engine's. This node's rows are then as they were.
    ///
    /// # Cancel safety
    /// Safe; the files may or may not come in.
    pub async fn install(self) -> Result<(), FileImportError> {
        let Self { node, files } = self;
        let memtable = node.memtable(Origin::Import);
        node.flush_workers.install_files(files, memtable).await
    }
}
