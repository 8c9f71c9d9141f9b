//! The receiver's side: checks each block, and writes an SSTable for each of the export's.
//!
//! No manifest lists its files before the install, so a start removes them after a crash.

use std::collections::VecDeque;
use std::sync::Arc;

use backend::{EntryCheck, Error, FileRange, Import, Ingest, Snapshot};
use parking_lot::Mutex;

use super::chunk::{Footer, Section, halves, label};
use crate::block::copied::CopiedBlock;
use crate::block::dictionary::LoadedDictionary;
use crate::block::frame::Fault;
use crate::change::Change;
use crate::compaction::Compactor;
use crate::ingest::{IngestCounts, SstableIngest};
use crate::key_range::KeyRange;
use crate::output::Output;
use crate::replacement::Replacement;
use crate::snapshot::ThreadSnapshots;
use crate::state::State;
use crate::table::Kind;
use crate::version::{Version, VirtualSstable};
use crate::view::{View, unknown_kind};

/// A file of this part of the usual size takes no more SSTables, so that a merge of one frees it.
const FILE_SHARE: u64 = 16;

/// An import. It does not keep the engine from closing.
pub(crate) struct SstableImport {
    state: Arc<State>,
    counts: Arc<Mutex<IngestCounts>>,
    space: [u8; 4],
    label: u64,
    /// The first chunk sets it.
    export: Option<u64>,
    cursor: Vec<u8>,
    open: Option<OpenSstable>,
    /// All SSTables, once they are durable.
    complete: Option<Arc<Version>>,
    /// It is `None` once the import has failed.
    replacement: Option<Replacement>,
    pieces: Option<Pieces>,
}

/// The progress of an import of pieces (C48), each of which is an export of its own.
struct Pieces {
    /// Those after the one that is being added.
    ids: VecDeque<u128>,
    /// The last key that was added. A piece that begins above it joins the run of the one before.
    last_key: Vec<u8>,
}

/// The SSTable of the last section.
struct OpenSstable {
    position: usize,
    run: usize,
    dictionary: Option<LoadedDictionary>,
}

fn refused(how: &str) -> Error {
    Error::Corrupt {
        what: format!("a received file {how}"),
    }
}

fn block_error(fault: Fault) -> Error {
    match fault {
        Fault::Damaged(how) => refused(&format!("has a data block that {how}")),
        Fault::Unsupported(how) => Error::Format {
            what: format!("a received file has a data block that {how}"),
        },
    }
}

impl SstableImport {
    pub(crate) fn begin(
        state: &Arc<State>,
        counts: &Arc<Mutex<IngestCounts>>,
        compactor: &Arc<Compactor>,
        range: &FileRange,
    ) -> Result<Self, Error> {
        state.context()?;
        let (start, end) = range.bounds();
        Ok(Self {
            state: Arc::clone(state),
            counts: Arc::clone(counts),
            space: range.prefix,
            label: label(range),
            export: None,
            cursor: Vec::new(),
            open: None,
            complete: None,
            replacement: Some(Replacement {
                compactor: Arc::clone(compactor),
                range: KeyRange::new(&start, end.as_deref()),
                files: Output::of_import(state),
                runs: Vec::new(),
            }),
            pieces: None,
        })
    }

    /// Makes a new import take the chunks of these pieces instead of those of an export.
    pub(crate) fn expecting_pieces(mut self, ids: &[u128]) -> Self {
        self.pieces = Some(Pieces {
            ids: ids.iter().copied().collect(),
            last_key: Vec::new(),
        });
        if !self.begin_next_piece() {
            self.complete = Some(Arc::default());
        }
        self
    }

    /// Returns whether another piece is to come.
    fn begin_next_piece(&mut self) -> bool {
        let Some(id) = self.pieces.as_mut().and_then(|it| it.ids.pop_front()) else {
            return false;
        };
        let (label, export) = halves(id);
        (self.label, self.export, self.open) = (label, Some(export), None);
        self.cursor.clear();
        true
    }

    fn add_chunk(
        &mut self,
        chunk: &[u8],
        check: &mut EntryCheck<'_>,
        replacement: &mut Replacement,
    ) -> Result<(), Error> {
        let (footer, mut frames) =
            Footer::split(chunk).map_err(|_| refused("is truncated, or has a damaged footer"))?;
        if footer.label != self.label || *self.export.get_or_insert(footer.export) != footer.export
        {
            return Err(refused("belongs to another transfer"));
        }
        if self.complete.is_some()
            || footer.cursor != self.cursor
            || footer.next.as_ref() == Some(&self.cursor)
        {
            return Err(refused("is out of order"));
        }
        for section in &footer.sections {
            self.add_section(section, &mut frames, check, replacement)?;
        }
        if let Some(next) = footer.next {
            self.cursor = next;
        } else if !self.begin_next_piece() {
            self.complete = Some(Arc::new(finish_files(replacement)?));
        }
        Ok(())
    }

    /// Takes its frames from the front of `frames`.
    fn add_section(
        &mut self,
        section: &Section,
        frames: &mut &[u8],
        check: &mut EntryCheck<'_>,
        replacement: &mut Replacement,
    ) -> Result<(), Error> {
        let (files, last) = (
            &mut replacement.files,
            self.open.as_ref().map(|it| it.position),
        );
        if last != Some(section.sstable) {
            if section.sstable != last.map_or(0, |last| last + 1) {
                return Err(refused("is out of order"));
            }
            if files.file_bytes() >= self.state.sizes.file_bytes / FILE_SHARE {
                files.end_file()?;
            } else {
                files.end_sstable()?;
            }
            files.set_last_run(section.is_last_run);
            self.open = None;
        }
        let open = self.open.get_or_insert_with(|| OpenSstable {
            position: section.sstable,
            run: section.run,
            dictionary: (!section.dictionary.is_empty())
                .then(|| LoadedDictionary::new(section.dictionary.clone())),
        });
        let takes_operands = self.state.hooks.merge.is_some();
        let mut check_entry = |key: &[u8], kind: Kind, value: &[u8]| {
            let value = match kind {
                Kind::DELETE => None,
                Kind::OPERAND if !takes_operands => return Err(Error::no_merge_operator()),
                Kind::PUT | Kind::OPERAND => Some(value),
                Kind(_) => return Err(unknown_kind(kind)),
            };
            if check(key, value).is_break() {
                return Err(Error::IngestFailed);
            }
            Ok(())
        };
        for stored in &section.blocks {
            let Some(frame) = frames.split_off(..stored.length) else {
                unreachable!("the frames are as long as the footer says");
            };
            let dictionary = open.dictionary.as_ref();
            let block = CopiedBlock::decode(frame, stored.seed, dictionary, Some(self.space));
            let block = block.map_err(block_error)?;
            // Its other keys lie between these two, and so begin with the same space.
            let range = &replacement.range;
            if !range.contains(&block.first_key) || !range.contains(&block.last_key) {
                return Err(refused("has keys outside of its range"));
            }
            match files.last_key() {
                None => {
                    let run = self.pieces.as_ref().map_or(open.run, |pieces| {
                        let before = replacement.runs.last().copied().unwrap_or(0);
                        before + usize::from(block.first_key <= pieces.last_key)
                    });
                    replacement.runs.push(run);
                }
                Some(last) if last < block.first_key.as_slice() => {}
                Some(_) => return Err(refused("has keys that do not ascend")),
            }
            files.add_block(&block, &mut check_entry)?;
            if let Some(pieces) = &mut self.pieces {
                pieces.last_key = block.last_key;
            }
        }
        Ok(())
    }
}

/// Makes the files durable, and returns a version that has only them.
fn finish_files(replacement: &mut Replacement) -> Result<Version, Error> {
    let sstables = replacement.files.finish()?;
    assert_eq!(
        sstables.len(),
        replacement.runs.len(),
        "an SSTable has no run"
    );
    let placed = || sstables.iter().zip(replacement.runs.iter().copied());
    if !placed().is_sorted_by(|(a, older), (b, newer)| (older, &a.end) <= (newer, &b.start)) {
        return Err(refused("has SSTables that overlap, or are out of order"));
    }
    // The version has one group, so nothing is narrowed.
    let estimate = |sstable: &VirtualSstable, _: &[u8], _: &[u8]| sstable.bytes;
    let mut change = Change::new(Version::default(), &estimate);
    for (sstable, run) in placed() {
        change.add(run as u64 + 1, sstable);
    }
    Ok(change.version().clone())
}

impl Import for SstableImport {
    fn cursor(&self) -> Option<&[u8]> {
        self.complete.is_none().then_some(self.cursor.as_slice())
    }

    fn add(&mut self, chunk: &[u8], check: &mut EntryCheck<'_>) -> Result<(), Error> {
        let mut replacement = self.replacement.take().ok_or(Error::IngestFailed)?;
        // The directory stays locked while this writes to it, also after a close.
        let added = (self.state.context())
            .and_then(|_context| self.add_chunk(chunk, check, &mut replacement));
        match added {
            Ok(()) => self.replacement = Some(replacement),
            Err(_) => self.complete = None,
        }
        added
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>, Error> {
        let version = self.complete.clone().ok_or(Error::IngestFailed)?;
        let view = View::new(version, self.state.context()?);
        Ok(ThreadSnapshots::new(Some(view)).blocking)
    }

    fn into_ingest(mut self: Box<Self>) -> Result<Box<dyn Ingest>, Error> {
        self.complete.take().ok_or(Error::IngestFailed)?;
        let replacement = self.replacement.take().ok_or(Error::IngestFailed)?;
        let ingest = SstableIngest::begin(&self.state, &self.counts, Some(replacement))?;
        Ok(Box::new(ingest))
    }
}
