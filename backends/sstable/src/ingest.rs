//! Ingests: one file with an SSTable for each group that they touch, and one manifest record.

use std::sync::Arc;

use backend::{Error, Ingest, Ingested, MAX_KEY_BYTES, MAX_VALUE_BYTES};
use bytes::Bytes;
use parking_lot::Mutex;

use crate::output::Output;
use crate::replacement::Replacement;
use crate::state::State;
use crate::table::{Kind, Purpose};

/// The ingests of an engine.
#[derive(Debug, Default)]
pub(crate) struct IngestCounts {
    pub(crate) living: u64,
    pub(crate) finished: u64,
}

/// An ingest. Any number of them may live at a time.
pub(crate) struct SstableIngest {
    state: Arc<State>,
    counts: Arc<Mutex<IngestCounts>>,
    /// It is `None` once the ingest has failed.
    output: Option<Output>,
    /// The end of the group in which the open SSTable began. The install narrows the SSTable if that
    /// group has been split since.
    group_end: Option<Bytes>,
    taken: Ingested,
    /// The files that are installed with it, if it ends an import.
    replacement: Option<Replacement>,
}

impl SstableIngest {
    pub(crate) fn begin(
        state: &Arc<State>,
        counts: &Arc<Mutex<IngestCounts>>,
        replacement: Option<Replacement>,
    ) -> Result<Self, Error> {
        // A close holds this lock, and so never finds an ingest that has just begun.
        let mut locked = counts.lock();
        state.context()?;
        locked.living += 1;
        Ok(Self {
            state: Arc::clone(state),
            counts: Arc::clone(counts),
            output: Some(Output::new(state, Purpose::Ingest)),
            group_end: None,
            taken: Ingested::default(),
            replacement,
        })
    }

    #[inline]
    fn add(&mut self, key: &[u8], kind: Kind, value: &[u8]) -> Result<(), Error> {
        self.write(key, kind, value)
            .map_err(|error| self.fail(error))?;
        self.taken.bytes += (key.len() + value.len()) as u64;
        self.taken.deletes += u64::from(kind == Kind::DELETE);
        self.taken.puts += u64::from(kind != Kind::DELETE);
        Ok(())
    }

    #[inline]
    fn write(&mut self, key: &[u8], kind: Kind, value: &[u8]) -> Result<(), Error> {
        let Some(output) = &mut self.output else {
            return Err(Error::IngestFailed);
        };
        if key.is_empty() || key.len() > MAX_KEY_BYTES {
            return Err(Error::KeyLength { bytes: key.len() });
        }
        if value.len() > MAX_VALUE_BYTES {
            return Err(Error::ValueLength { bytes: value.len() });
        }
        if kind == Kind::OPERAND && self.state.hooks.merge.is_none() {
            return Err(Error::no_merge_operator());
        }
        let is_file_full = output.file_bytes() >= self.state.sizes.file_bytes;
        let is_group_left = self.group_end.as_deref().is_some_and(|end| key >= end);
        let last_key = output.last_key();
        if is_file_full || is_group_left || last_key.is_none() {
            // Within an SSTable, its writer checks the order.
            if last_key.is_some_and(|last| key <= last) {
                return Err(Error::OutOfOrder);
            }
            if is_file_full {
                output.end_file()?;
            } else {
                output.end_sstable()?;
            }
            self.group_end = self.state.version()?.group_of(key).range.end.clone();
        }
        output.add(key, kind, value)
    }

    #[cold]
    fn fail(&mut self, error: Error) -> Error {
        // A caller's mistake says nothing about the disk.
        if matches!(&error, Error::Io { source, .. } if source.kind() != std::io::ErrorKind::Unsupported)
        {
            self.state.note(Some(&error));
        }
        self.output = None;
        error
    }
}

impl Ingest for SstableIngest {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.add(key, Kind::PUT, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Error> {
        self.add(key, Kind::DELETE, &[])
    }

    fn merge(&mut self, key: &[u8], operand: &[u8]) -> Result<(), Error> {
        self.add(key, Kind::OPERAND, operand)
    }

    fn finish(mut self: Box<Self>) -> Result<Ingested, Error> {
        let mut output = self.output.take().ok_or(Error::IngestFailed)?;
        if self.taken != Ingested::default() || self.replacement.is_some() {
            let installed = output.finish().and_then(|sstables| {
                if let Some(replacement) = &self.replacement {
                    return replacement.install(&self.state, sstables);
                }
                self.state.install_and_keep_files(|change| {
                    let run = change.version().next_run();
                    sstables.iter().for_each(|sstable| change.add(run, sstable));
                    Ok(())
                })
            });
            self.state.note(installed.as_ref().err());
            installed?;
        }
        self.counts.lock().finished += 1;
        Ok(self.taken)
    }

    fn abort(self: Box<Self>) {}
}

impl Drop for SstableIngest {
    fn drop(&mut self) {
        (self.output, self.replacement) = (None, None);
        self.counts.lock().living -= 1;
    }
}
