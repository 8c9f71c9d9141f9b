//! Installs the files of another node as the oldest runs of their range.
//!
//! This node has taken writes to the range meanwhile, and its headers, large rows and other puts would
//! hide those of the files. So the job reads what the engine has of the range into a memtable, and
//! flushes that as if the files were all there is. One install then replaces the range by the files
//! and that flush. The job locks the range throughout, so no other flush is lost with the old runs.

use std::sync::Arc;

use backend::Snapshot;
use cql_types::{Space, TableId, Uuid};
use node_env::injected_bug;
use tokio::sync::oneshot;

use super::memtable::MemtableFlush;
use super::partition::gc_due;
use super::received_files::{FileEntries, ReceivedFiles};
use super::sink::Sink;
use super::{FlushContext, FlushJob, Step};
use crate::commitlog::LogPosition;
use crate::engine::operands::rule::is_indexed;
use crate::error::StorageError;
use crate::layout::long_keys::Reader;
use crate::layout::metadata_keys::encode_gc_index_key;
use crate::memtable::Memtable;
use crate::read::export::{ExportCursor, SmallRows, export_snapshot};
use crate::space::SpaceRange;
use crate::spaces::watermark::WatermarkPin;
use crate::statistics::observer::Observer;

/// So much of this node's rows is read in a step.
const STEP_BYTES: usize = 64 << 10;

/// The files, an empty memtable, and who is told if the range has to come as rows, and why.
pub(crate) struct FileJob {
    pub(crate) files: ReceivedFiles,
    pub(crate) memtable: Memtable,
    pub(crate) declined: oneshot::Sender<&'static str>,
}

/// An install in progress.
pub(crate) enum FileInstall {
    Reading(Box<Reading>),
    Flushing(Box<Flushing>),
    Ended,
}

/// This node's rows are read from a cursor on.
pub(crate) struct Reading {
    job: FileJob,
    snapshot: Arc<dyn Snapshot>,
    cursor: ExportCursor,
}

/// They are flushed onto the files.
pub(crate) struct Flushing {
    space: Space,
    flush: MemtableFlush,
    observer: Observer,
    _pin: WatermarkPin,
}

impl FileJob {
    fn decline(self, why: &'static str) -> FileInstall {
        // If the caller is gone, so is the stream.
        _ = self.declined.send(why);
        FileInstall::Ended
    }

    /// The caller must hold the lock of the range.
    pub(crate) fn begin(self, context: &FlushContext) -> FileInstall {
        let range = self.files.range;
        let overlaps = |dead: SpaceRange| {
            dead.space == range.space && dead.first <= range.last && range.first <= dead.last
        };
        if context.catalogs.spaces.rules().dead_ranges().any(overlaps) {
            return self.decline("it was dropped");
        }
        // The build of an index that is created from here on waits for the lock.
        if is_indexed(&context.catalogs.indexes.load(), range.space)
            && !injected_bug!(context.bugs, FilesWithoutPostings)
        {
            return self.decline("its table has an index");
        }
        FileInstall::Reading(Box::new(Reading {
            job: self,
            snapshot: context.engine.snapshot(),
            cursor: ExportCursor::before(range.first),
        }))
    }

    fn begin_flush(self, context: &FlushContext) -> Result<FileInstall, StorageError> {
        let ReceivedFiles {
            range: SpaceRange { space, .. },
            import,
            entries,
            _pin: pin,
        } = self.files;
        let FileEntries {
            changed,
            observer,
            tombstones,
            large_rows,
            ..
        } = entries;
        let reader = Reader::of(import.snapshot()?);
        let mut sink = Sink::onto_files(context, reader, import.into_ingest()?, changed);
        let (grace_s, now) = (
            context.catalogs.spaces.rules().gc_grace_s(space),
            context.clock.purge_seconds(),
        );
        for (prefix, earliest) in tombstones {
            if !injected_bug!(context.bugs, FilesWithoutTombstoneIndex) {
                let due = gc_due(earliest.deleted_at, grace_s, now);
                sink.put_index(encode_gc_index_key(due, &prefix));
            }
        }
        for (prefix, clustering) in large_rows {
            sink.index_large_row(&prefix, &clustering);
        }
        Ok(FileInstall::Flushing(Box::new(Flushing {
            space,
            flush: MemtableFlush::onto_files(Arc::new(self.memtable), sink, context),
            observer,
            _pin: pin,
        })))
    }
}

impl Reading {
    fn step(mut self: Box<Self>, context: &FlushContext) -> Result<FileInstall, StorageError> {
        if injected_bug!(context.bugs, FilesReplaceOwnRows) {
            return self.job.begin_flush(context);
        }
        // A memtable does not keep the table of a mutation.
        let (range, table) = (self.job.files.range, TableId(Uuid::from_u128(0)));
        let (snapshot, decoded) = (Arc::clone(&self.snapshot), SmallRows::Decoded);
        let chunk = export_snapshot(snapshot, table, range, &self.cursor, STEP_BYTES, decoded)?;
        let memtable = &mut self.job.memtable;
        for one in chunk.mutations {
            memtable.apply(
                range.space,
                one.token,
                one.key,
                one.update,
                LogPosition::NONE,
            );
        }
        // This bounds the time for which flushes wait, too.
        if memtable.bytes() > self.job.files.entries.memory_bytes {
            return Ok(self
                .job
                .decline("this node has too many rows of it already"));
        }
        match chunk.next {
            Some(cursor) => {
                self.cursor = cursor;
                Ok(FileInstall::Reading(self))
            }
            None => self.job.begin_flush(context),
        }
    }
}

impl FlushJob for FileInstall {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        *self = match std::mem::replace(self, Self::Ended) {
            Self::Reading(reading) => reading.step(context)?,
            Self::Flushing(mut flushing) => match flushing.flush.step(context)? {
                Step::More => Self::Flushing(flushing),
                Step::Finished => {
                    context.tombstone_gc.copied_into(flushing.space);
                    flushing.observer.submit();
                    Self::Ended
                }
            },
            Self::Ended => Self::Ended,
        };
        Ok(match self {
            Self::Reading(_) | Self::Flushing(_) => Step::More,
            Self::Ended => Step::Finished,
        })
    }
}
