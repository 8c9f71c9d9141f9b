//! An ingest: the engine's bulk ingestion, begun with the first entry.

use std::sync::Arc;

use backend::{Entries, Error, Ingest, Ingested};
use lsm_tree::{AnyIngestion, AnyTree};
use self_cell::self_cell;
use send_wrapper::SendWrapper;

use crate::error::translate;
use crate::opener::OpenTree;
use crate::state::LsmState;

/// The writer, until it is finished.
type Writer<'tree> = Option<AnyIngestion<'tree>>;

self_cell!(
    struct OwnedWriter {
        owner: AnyTree,

        #[not_covariant]
        dependent: Writer,
    }
);

/// The one ingest of an engine.
pub(crate) struct LsmIngest {
    /// `None` before the first entry. The tree's writer has parts that cannot move, so its thread is checked.
    writer: Option<SendWrapper<OwnedWriter>>,
    entries: Entries,
    failed: bool,
    state: Arc<LsmState>,
    open: Arc<OpenTree>,
}

impl LsmIngest {
    pub(crate) fn new(state: Arc<LsmState>, open: Arc<OpenTree>) -> Self {
        Self {
            writer: None,
            entries: Entries::default(),
            failed: false,
            state,
            open,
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
        self.state
            .faults
            .check()
            .map_err(|error| writing(error.into()))?;
        let writer = match &mut self.writer {
            Some(writer) => writer,
            empty => {
                let tree = self.open.tree_to_write(&self.state.opener)?.clone();
                let writer = OwnedWriter::try_new(tree, |tree| tree.ingestion().map(Some));
                empty.insert(SendWrapper::new(writer.map_err(writing)?))
            }
        };
        let long_values = self.state.in_place.long_values();
        let _turn = long_values.turn_for(value.map_or(0, <[u8]>::len));
        let written = writer.with_dependent_mut(|_, writer| match (writer, value) {
            (Some(writer), Some(value)) => writer.write(key, value),
            (Some(writer), None) => writer.write_tombstone(key),
            (None, _) => Ok(()),
        });
        written.map_err(writing)?;
        self.entries.add(key, value);
        Ok(())
    }

    fn install(&mut self) -> Result<Ingested, Error> {
        let Some(writer) = &mut self.writer else {
            return Ok(self.entries.taken());
        };
        let installing = |error| translate("install an ingest", error);
        self.state.install(&self.open, || {
            self.state
                .faults
                .check()
                .map_err(|error| installing(error.into()))?;
            let finished =
                writer.with_dependent_mut(|_, writer| writer.take().map(AnyIngestion::finish));
            finished.unwrap_or(Ok(())).map_err(installing)
        })?;
        self.writer = None;
        Ok(self.entries.taken())
    }
}

impl Ingest for LsmIngest {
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

impl Drop for LsmIngest {
    fn drop(&mut self) {
        if self.writer.take().is_some() {
            self.state.note_orphan_files();
        }
        self.state.end_ingest(&self.open);
    }
}
