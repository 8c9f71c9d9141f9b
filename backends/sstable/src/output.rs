//! The new files of an ingest or a compaction step.

use std::sync::Arc;

use backend::{Compression, Error, MAX_PROPERTIES_BYTES, PropertyCollector, RangeOptions};
use bytes::Bytes;

use crate::block::cipher;
use crate::block::copied::CopiedBlock;
use crate::sizes::INGEST_REMOVALS;
use crate::state::State;
use crate::table::{Descriptor, Kind, Purpose, Table, TableFile, TableWriter};
use crate::version::{DataFile, PhysicalSstable, VirtualSstable};

/// A shorter SSTable does not end for the sake of a dictionary, which bounds the share of trainings.
const SPLIT_BYTES_MIN: u64 = 1 << 20;

/// Writes SSTables with their range options and properties. The caller says where to cut them.
///
/// Dropping it removes the files that were not installed, so it must outlive the install. After an
/// error, drop it.
pub(crate) struct Output {
    state: Arc<State>,
    purpose: Purpose,
    is_last_run: bool,
    /// The options of the last key, and the end of their range.
    options: Option<(RangeOptions, Option<Vec<u8>>)>,
    open: Option<OpenFile>,
    created: Vec<Arc<TableFile>>,
    sstables: Vec<VirtualSstable>,
    ended_files_bytes: u64,
    /// Its drop leaves the removal of files to others.
    is_import: bool,
}

struct OpenFile {
    handle: Arc<TableFile>,
    writer: TableWriter,
    collector: Option<Box<dyn PropertyCollector>>,
    finished: Vec<(Descriptor, Bytes)>,
}

impl Output {
    /// It makes no file before the first entry.
    pub(crate) fn new(state: &Arc<State>, purpose: Purpose) -> Self {
        Self {
            state: Arc::clone(state),
            purpose,
            is_last_run: false,
            options: None,
            open: None,
            created: Vec::new(),
            sstables: Vec::new(),
            ended_files_bytes: 0,
            is_import: false,
        }
    }

    /// As for an ingest, but dropping it only retires its files, since that may happen on any thread.
    pub(crate) fn of_import(state: &Arc<State>) -> Self {
        let mut output = Self::new(state, Purpose::Ingest);
        output.is_import = true;
        output
    }

    /// Whether the SSTables from now on are the last run of their keys. Call it between SSTables.
    pub(crate) fn set_last_run(&mut self, is_last_run: bool) {
        self.is_last_run = is_last_run;
        if let Some(open) = &mut self.open {
            open.writer.set_last_run(is_last_run);
        }
    }

    /// Adds an entry, and begins a file and an SSTable as needed. Keys ascend within an SSTable.
    #[inline]
    pub(crate) fn add(&mut self, key: &[u8], kind: Kind, value: &[u8]) -> Result<(), Error> {
        let is_in_range = |end: &Option<Vec<u8>>| end.as_deref().is_none_or(|end| key < end);
        let is_known = self
            .options
            .as_ref()
            .is_some_and(|(_, end)| is_in_range(end));
        let next = (!is_known).then(|| self.state.hooks.options(key));
        if next
            .as_ref()
            .is_some_and(|(options, _)| self.needs_own_sstable(options))
        {
            // The planner relies on a compaction's file being free once its one SSTable is rewritten.
            self.end_file()?;
        }
        let open = match &mut self.open {
            Some(open) => open,
            None => {
                let open = self.begin_file()?;
                self.open.insert(open)
            }
        };
        if let Some(next) = next {
            let (options, _) = self.options.insert(next);
            open.writer.set_options(options);
        }
        open.writer.add(key, kind, value)?;
        if let Some(hooks) = &self.state.hooks.properties {
            let collector = open.collector.get_or_insert_with(|| hooks.collector());
            collector.add(key, (kind != Kind::DELETE).then_some(value));
        }
        Ok(())
    }

    /// Adds a data block of another SSTable as it is stored, and begins a file and an SSTable as
    /// needed. The caller ends that before any other blocks or entries. `check` sees each entry first.
    pub(crate) fn add_block(
        &mut self,
        block: &CopiedBlock<'_>,
        mut check: impl FnMut(&[u8], Kind, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let open = match &mut self.open {
            Some(open) => open,
            None => {
                let open = self.begin_file()?;
                self.open.insert(open)
            }
        };
        let is_in_range = |end: &Vec<u8>| block.first_key < *end;
        let known = self.options.as_ref();
        if !known.is_some_and(|(_, end)| end.as_ref().is_none_or(is_in_range)) {
            let (options, _) = self
                .options
                .insert(self.state.hooks.options(&block.first_key));
            open.writer.set_options(options);
        }
        if let (Some(hooks), None) = (&self.state.hooks.properties, &open.collector) {
            open.collector = Some(hooks.collector());
        }
        let collector = &mut open.collector;
        open.writer
            .add_block(block, |key, prefix_len, kind, value| {
                check(key, kind, value)?;
                if let Some(collector) = collector.as_mut() {
                    let value = (kind != Kind::DELETE).then_some(value);
                    match prefix_len {
                        Some(prefix_len) => collector.add_with_prefix(key, prefix_len, value),
                        None => collector.add(key, value),
                    }
                }
                Ok(())
            })
    }

    /// Whether a range should begin an SSTable, which lets it train a dictionary for Zstandard.
    /// The open one may have a dictionary for LZ4, with which its blocks would decode slowly.
    fn needs_own_sstable(&self, options: &RangeOptions) -> bool {
        let is_long = |open: &OpenFile| open.writer.table_bytes() >= SPLIT_BYTES_MIN;
        self.purpose == Purpose::Compaction
            && matches!(options.compression, Compression::Zstd { .. })
            && self.open.as_ref().is_some_and(is_long)
    }

    /// The last key of the open SSTable, if one is open.
    pub(crate) fn last_key(&self) -> Option<&[u8]> {
        self.open.as_ref()?.writer.last_key()
    }

    /// About how long the open file is.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.open
            .as_ref()
            .map_or(0, |open| open.writer.file_bytes())
    }

    /// About how long all its files are.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.ended_files_bytes + self.file_bytes()
    }

    /// Ends the open SSTable, if there is one. The next goes into the same file.
    pub(crate) fn end_sstable(&mut self) -> Result<(), Error> {
        self.options = None;
        if let Some(open) = &mut self.open
            && let Some(descriptor) = open.writer.finish_table()?
        {
            let properties = open.collector.take().map(PropertyCollector::finish);
            let properties = properties.filter(|it| it.len() <= MAX_PROPERTIES_BYTES);
            let properties = Bytes::copy_from_slice(&properties.unwrap_or_default());
            open.finished.push((descriptor, properties));
        }
        Ok(())
    }

    /// Ends and syncs the open file, if there is one.
    pub(crate) fn end_file(&mut self) -> Result<(), Error> {
        self.end_sstable()?;
        let Some(open) = self.open.take() else {
            return Ok(());
        };
        let synced = open.writer.finish()?.sync();
        synced.map_err(|error| Error::io("sync a data file", error))?;
        let file = Arc::new(DataFile {
            number: open.handle.number(),
            bytes: open.finished.iter().map(|(it, _)| it.length).sum(),
            handle: open.handle,
        });
        self.ended_files_bytes += file.bytes;
        for (descriptor, properties) in open.finished {
            let physical = PhysicalSstable {
                table: Table::new(Arc::clone(&file.handle), descriptor),
                file: Arc::clone(&file),
                properties,
            };
            self.sstables
                .push(VirtualSstable::whole(Arc::new(physical)));
        }
        Ok(())
    }

    /// Makes all files and their names durable, and lends the SSTables in the order of writing.
    pub(crate) fn finish(&mut self) -> Result<&[VirtualSstable], Error> {
        self.end_file()?;
        if !self.sstables.is_empty() {
            let files = &self.state.files;
            let synced = files.file_system.sync_directory(&files.directory);
            synced.map_err(|error| Error::io("sync the database directory", error))?;
        }
        Ok(&self.sstables)
    }

    /// The SSTables that [`Self::finish`] has lent.
    pub(crate) fn sstables(&self) -> &[VirtualSstable] {
        &self.sstables
    }

    fn begin_file(&mut self) -> Result<OpenFile, Error> {
        self.state.ensure_manifest()?;
        let files = &self.state.files;
        let handle = files.new_handle();
        self.created.push(Arc::clone(&handle));
        let file = files.file_system.create(handle.path());
        let file = file.map_err(|error| Error::io("create a data file", error))?;
        let extractor = self.state.hooks.extractor;
        let mut writer = TableWriter::new(file, handle.number(), 0, extractor, self.purpose);
        if let Some(keyring) = &files.cache.keyring {
            writer.encrypt_with(keyring.file_key(cipher::PURPOSE));
        }
        writer.set_last_run(self.is_last_run);
        if self.purpose == Purpose::Ingest {
            writer.share_dictionaries(Arc::clone(&files.cache.dictionaries));
        }
        Ok(OpenFile {
            handle,
            writer,
            collector: None,
            finished: Vec::new(),
        })
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        self.open = None;
        self.sstables.clear();
        let removals = match self.purpose {
            Purpose::Ingest if self.is_import => 0,
            Purpose::Ingest => self.created.len() + INGEST_REMOVALS,
            Purpose::Compaction => usize::MAX,
        };
        // After a close nobody knows what was installed, and the next open removes the rest.
        if let Ok(version) = self.state.version() {
            let created = self.created.drain(..);
            for handle in created.filter(|it| version.file(it.number()).is_none()) {
                self.state.files.retire(handle);
            }
        }
        self.state.remove_newest_unused_files(removals);
    }
}
