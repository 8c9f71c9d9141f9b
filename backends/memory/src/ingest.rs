//! An ingest: a run that grows beside the version until it is installed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use backend::{Bytes, Entries, Error, Ingest, Ingested};

use crate::disk::Operation;
use crate::engine::EngineState;
use crate::run::{Cell, Run, Version};

/// The one ingest of an engine; dropping it gives its space back.
pub(crate) struct MemoryIngest {
    state: Arc<EngineState>,
    run: Run,
    entries: Entries,
    failed: bool,
}

impl MemoryIngest {
    pub(crate) fn new(state: Arc<EngineState>) -> Self {
        Self {
            state,
            run: Run::default(),
            entries: Entries::default(),
            failed: false,
        }
    }

    fn add(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        if self.failed {
            return Err(Error::IngestFailed);
        }
        let added = self.try_add(key, value);
        self.failed = added.is_err();
        self.state.record_outcome(&added);
        added
    }

    fn try_add(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        self.entries.check(key, value)?;
        self.state.open()?;
        self.state.disk.operate(&self.state.lease, Operation::Put)?;
        let cell = Cell::new(key, value.map(Bytes::copy_from_slice));
        self.state
            .disk
            .reserve(&self.state.lease, cell.stored_bytes(key))?;
        self.entries.add(key, value);
        self.run.insert(Bytes::copy_from_slice(key), cell);
        Ok(())
    }

    fn install(&mut self) -> Result<Ingested, Error> {
        self.state.open()?;
        if self.run.is_empty() {
            return Ok(self.entries.taken());
        }
        let run = self.run.clone();
        self.state
            .disk
            .install(&self.state.lease, Operation::Install, 0, |version| {
                let mut runs = vec![Arc::new(run.with_sequence(version.sequence))];
                runs.extend(version.runs.iter().cloned());
                Version {
                    runs,
                    lost: version.lost.clone(),
                    sequence: version.sequence + 1,
                }
            })?;
        Ok(self.entries.taken())
    }
}

impl Ingest for MemoryIngest {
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
        if installed.is_ok() {
            self.state.ingests.fetch_add(1, Ordering::Relaxed);
        }
        installed
    }

    fn abort(self: Box<Self>) {}
}

impl Drop for MemoryIngest {
    fn drop(&mut self) {
        self.state.disk.release(&self.state.lease, self.run.bytes());
        self.state.ingesting.store(false, Ordering::Release);
    }
}
