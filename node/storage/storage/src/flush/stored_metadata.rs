//! A copy in memory of the metadata that a node cannot start without, from which a lost block of it is written again.

use std::collections::BTreeMap;

use parking_lot::{Mutex, RwLock, RwLockWriteGuard};

use crate::layout::metadata_keys::MetadataKey;

/// What an ingest does to an entry.
#[derive(Clone, Copy, Debug)]
pub(super) enum NumberChange {
    Set(u64),
    Raise(u64),
    Remove,
}

/// The entries of [`MetadataKey`], by their encoded keys.
pub(crate) struct StoredMetadata {
    numbers: Mutex<BTreeMap<Vec<u8>, u64>>,
    /// Installs share it. Whoever writes the copy back has it alone, so it overwrites nothing newer.
    installs: RwLock<()>,
}

impl StoredMetadata {
    pub(crate) fn new(numbers: BTreeMap<Vec<u8>, u64>) -> Self {
        Self {
            numbers: Mutex::new(numbers),
            installs: RwLock::new(()),
        }
    }

    /// Runs the install of an ingest, and follows its changes if it succeeds.
    pub(super) fn install<T, E>(
        &self,
        changes: Vec<(Vec<u8>, NumberChange)>,
        install: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let _shared = (!changes.is_empty()).then(|| self.installs.read());
        let installed = install()?;
        let mut numbers = self.numbers.lock();
        for (key, change) in changes {
            match change {
                NumberChange::Set(number) => drop(numbers.insert(key, number)),
                NumberChange::Remove => drop(numbers.remove(&key)),
                NumberChange::Raise(number) => {
                    let is_signed = MetadataKey::decode(&key) == Some(MetadataKey::Assigned);
                    let known = numbers.entry(key).or_insert(number);
                    *known = if is_signed {
                        (known.cast_signed().max(number.cast_signed())).cast_unsigned()
                    } else {
                        number.max(*known)
                    };
                }
            }
        }
        Ok(installed)
    }

    /// The entries, which stay the stored ones while the guard lives.
    pub(super) fn freeze(&self) -> (BTreeMap<Vec<u8>, u64>, RwLockWriteGuard<'_, ()>) {
        let alone = self.installs.write();
        (self.numbers.lock().clone(), alone)
    }
}
