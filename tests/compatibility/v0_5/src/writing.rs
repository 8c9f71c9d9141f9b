//! The state of a notebook, and the ingests that change it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use backend::{Bytes, Error, FileRange, Ingest, Ingested, MAX_KEY_BYTES, MAX_VALUE_BYTES};

use crate::page::{Map, Page};

#[derive(Default)]
pub(crate) struct State {
    /// `None` once closed.
    pub page: Option<Page>,
    pub ingesting: bool,
    /// Why the last write failed, if it did.
    pub trouble: Option<String>,
    pub ingests: u64,
    pub compactions: u64,
    pub compacted_bytes: u64,
}

impl State {
    pub fn page(&self) -> Result<&Page, Error> {
        self.page.as_ref().ok_or(Error::Closed)
    }

    pub fn install(&mut self, sequence: u64, map: Map) -> Result<(), Error> {
        let mut page = Page { sequence, ..self.page()?.with(map)? };
        let stored = page.store();
        self.trouble = stored.as_ref().err().map(ToString::to_string);
        stored.map_err(|error| Error::io("write the notebook", error))?;
        self.page = Some(page);
        Ok(())
    }
}

pub(crate) fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

enum Change {
    Put(Bytes),
    Operand(Bytes),
    Delete,
}

/// An ingest: changes in key order, which nobody sees before they are in the file.
pub(crate) struct Writing {
    /// A range, and what replaces it below the changes.
    imported: Option<(FileRange, Map)>,
    changes: Vec<(Bytes, Change)>,
    done: Ingested,
    failed: bool,
    can_merge: bool,
    shared: Arc<Mutex<State>>,
}

impl Writing {
    pub fn begin(
        shared: &Arc<Mutex<State>>,
        imported: Option<(FileRange, Map)>,
    ) -> Result<Box<dyn Ingest>, Error> {
        let mut state = lock(shared);
        let can_merge = state.page()?.binding.operator.is_some();
        if std::mem::replace(&mut state.ingesting, true) {
            return Err(Error::IngestInProgress);
        }
        let (changes, done, shared) = (Vec::new(), Ingested::default(), Arc::clone(shared));
        Ok(Box::new(Self { imported, changes, done, failed: false, can_merge, shared }))
    }

    fn add(&mut self, key: &[u8], change: Change) -> Result<(), Error> {
        let value_bytes = match &change {
            Change::Put(value) | Change::Operand(value) => value.len(),
            Change::Delete => 0,
        };
        let mistake = if self.failed {
            Some(Error::IngestFailed)
        } else if !(1..=MAX_KEY_BYTES).contains(&key.len()) {
            Some(Error::KeyLength { bytes: key.len() })
        } else if value_bytes > MAX_VALUE_BYTES {
            Some(Error::ValueLength { bytes: value_bytes })
        } else if self.changes.last().is_some_and(|(last, _)| key <= &last[..]) {
            Some(Error::OutOfOrder)
        } else if matches!(change, Change::Operand(_)) && !self.can_merge {
            Some(Error::no_merge_operator())
        } else {
            None
        };
        if let Some(mistake) = mistake {
            self.failed = true;
            return Err(mistake);
        }
        match change {
            Change::Put(_) | Change::Operand(_) => self.done.puts += 1,
            Change::Delete => self.done.deletes += 1,
        }
        self.done.bytes += (key.len() + value_bytes) as u64;
        self.changes.push((Bytes::copy_from_slice(key), change));
        Ok(())
    }
}

impl Ingest for Writing {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.add(key, Change::Put(Bytes::copy_from_slice(value)))
    }

    fn merge(&mut self, key: &[u8], operand: &[u8]) -> Result<(), Error> {
        self.add(key, Change::Operand(Bytes::copy_from_slice(operand)))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Error> {
        self.add(key, Change::Delete)
    }

    fn finish(mut self: Box<Self>) -> Result<Ingested, Error> {
        if self.failed {
            return Err(Error::IngestFailed);
        }
        let (imported, changes) = (self.imported.take(), std::mem::take(&mut self.changes));
        let mut state = lock(&self.shared);
        if imported.is_some() || !changes.is_empty() {
            let (mut map, sequence) = (Map::clone(&state.page()?.map), state.page()?.sequence + 1);
            if let Some((range, mut records)) = imported {
                let (start, end) = range.bounds();
                map.retain(|key, _| *key < start || end.as_ref().is_some_and(|end| key >= end));
                records.values_mut().for_each(|record| record.sequence = sequence);
                map.append(&mut records);
            }
            for (key, change) in changes {
                let record = map.entry(key).or_default();
                record.sequence = sequence;
                match change {
                    Change::Put(value) => record.versions = vec![value],
                    Change::Operand(operand) => record.versions.push(operand),
                    Change::Delete => record.versions.clear(),
                }
            }
            state.install(sequence, map)?;
        }
        state.ingests += 1;
        drop(state);
        Ok(self.done)
    }

    fn abort(self: Box<Self>) {}
}

impl Drop for Writing {
    fn drop(&mut self) {
        lock(&self.shared).ingesting = false;
    }
}
