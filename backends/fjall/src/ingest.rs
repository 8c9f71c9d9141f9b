//! An ingest: fjall's bulk ingestion, begun with the first entry.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use backend::{Entries, Error, Ingest, Ingested};
use self_cell::self_cell;
use send_wrapper::SendWrapper;

use crate::database::Map;
use crate::error::translate;
use crate::state::FjallState;

/// An instruction to a writer.
enum Step<'entry> {
    Put(&'entry [u8], &'entry [u8]),
    Delete(&'entry [u8]),
    Finish,
}

/// fjall's ingestion, whose type has no name outside of fjall.
type Writer<'map> = Box<dyn FnMut(Step<'_>) -> fjall::Result<()> + 'map>;

self_cell!(
    struct OwnedWriter {
        owner: Arc<Map>,

        #[not_covariant]
        dependent: Writer,
    }
);

fn writer(map: Arc<Map>) -> fjall::Result<OwnedWriter> {
    OwnedWriter::try_new(map, |map| {
        let mut ingestion = Some(map.keyspace.start_ingestion()?);
        let write: Writer<'_> = Box::new(move |step| match (step, &mut ingestion) {
            (Step::Put(key, value), Some(ingestion)) => ingestion.write(key, value),
            (Step::Delete(key), Some(ingestion)) => ingestion.write_tombstone(key),
            (Step::Finish, _) => ingestion.take().map_or(Ok(()), |whole| whole.finish()),
            (Step::Put(..) | Step::Delete(_), None) => Ok(()),
        });
        Ok(write)
    })
}

/// The same through the tree, which does not wake the worker.
fn quiet_writer(map: Arc<Map>) -> fjall::Result<OwnedWriter> {
    OwnedWriter::try_new(map, |map| {
        let mut ingestion = Some(map.keyspace.tree.ingestion()?);
        let write: Writer<'_> = Box::new(move |step| {
            let written = match (step, &mut ingestion) {
                (Step::Put(key, value), Some(ingestion)) => ingestion.write(key, value),
                (Step::Delete(key), Some(ingestion)) => ingestion.write_tombstone(key),
                (Step::Finish, _) => ingestion.take().map_or(Ok(()), |whole| whole.finish()),
                (Step::Put(..) | Step::Delete(_), None) => Ok(()),
            };
            written.map_err(fjall::Error::from)
        });
        Ok(write)
    })
}

/// The one ingest of an engine.
pub(crate) struct FjallIngest {
    /// `None` before the first entry and after the install. fjall's writer has parts that cannot move, so its thread is
    /// checked.
    writer: Option<SendWrapper<OwnedWriter>>,
    entries: Entries,
    failed: bool,
    state: Arc<FjallState>,
}

impl FjallIngest {
    /// The caller has taken the place of the one ingest, which this gives back.
    pub(crate) fn new(state: Arc<FjallState>) -> Self {
        Self {
            writer: None,
            entries: Entries::default(),
            failed: false,
            state,
        }
    }

    fn add(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        if self.failed {
            return Err(Error::IngestFailed);
        }
        let added = self.try_add(key, value);
        if added.is_err() {
            self.failed = true;
            self.state.record_outcome(&added);
        }
        added
    }

    fn try_add(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        self.entries.check(key, value)?;
        let writing = |error| translate("write an ingest", error);
        let writer = match &mut self.writer {
            Some(writer) => writer,
            empty => {
                let map = self.state.map()?;
                let writer = if self.state.will_wake_worker(&map) {
                    writer(map)
                } else {
                    quiet_writer(map)
                };
                empty.insert(SendWrapper::new(writer.map_err(writing)?))
            }
        };
        let long_values = self.state.in_place.long_values();
        let _turn = long_values.turn_for(value.map_or(0, <[u8]>::len));
        let step = value.map_or(Step::Delete(key), |value| Step::Put(key, value));
        writer
            .with_dependent_mut(|_, write| write(step))
            .map_err(writing)?;
        self.entries.add(key, value);
        Ok(())
    }

    fn install(&mut self) -> Result<Ingested, Error> {
        if let Some(writer) = &mut self.writer {
            let installing = self.state.install.lock();
            let finished = writer.with_dependent_mut(|_, write| write(Step::Finish));
            drop(installing);
            if let Err(error) = finished {
                self.state.mark_for_recovery();
                return Err(translate("install an ingest", error));
            }
            self.writer = None;
            self.state.refresh_view();
        }
        self.state.ingests.fetch_add(1, Ordering::Relaxed);
        Ok(self.entries.taken())
    }
}

impl Ingest for FjallIngest {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.add(key, Some(value))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Error> {
        self.add(key, None)
    }

    fn finish(mut self: Box<Self>) -> Result<Ingested, Error> {
        if self.failed {
            return Err(Error::IngestFailed);
        }
        let installed = self.install();
        self.state.record_outcome(&installed);
        installed
    }

    fn abort(self: Box<Self>) {}
}

impl Drop for FjallIngest {
    fn drop(&mut self) {
        if self.writer.take().is_some() {
            self.state.note_orphan_files();
        }
        self.state.end_ingest();
    }
}
