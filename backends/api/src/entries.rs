//! The checks and counts that every ingest needs.

use crate::engine::Ingested;
use crate::error::Error;
use crate::{MAX_KEY_BYTES, MAX_VALUE_BYTES};

/// The entries that an ingest has taken: their keys ascend, and none is longer than allowed.
#[derive(Clone, Debug, Default)]
pub struct Entries {
    last_key: Vec<u8>,
    taken: Ingested,
}

impl Entries {
    /// Says whether an entry may come next; a deletion has no value.
    ///
    /// # Errors
    /// [`Error::KeyLength`], [`Error::ValueLength`], [`Error::OutOfOrder`].
    pub fn check(&self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        if key.is_empty() || key.len() > MAX_KEY_BYTES {
            return Err(Error::KeyLength { bytes: key.len() });
        }
        match value {
            Some(value) if value.len() > MAX_VALUE_BYTES => {
                Err(Error::ValueLength { bytes: value.len() })
            }
            // Before the first entry this is empty, and no key is.
            _ if key <= &self.last_key[..] => Err(Error::OutOfOrder),
            _ => Ok(()),
        }
    }

    /// Notes that a checked entry is written.
    pub fn add(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        self.taken.bytes += (key.len() + value.map_or(0, <[u8]>::len)) as u64;
        if value.is_some() {
            self.taken.puts += 1;
        } else {
            self.taken.deletes += 1;
        }
    }

    /// How much it was.
    #[must_use]
    pub const fn taken(&self) -> Ingested {
        self.taken
    }
}
