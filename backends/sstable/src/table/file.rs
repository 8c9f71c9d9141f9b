//! A file of SSTables.

use std::io;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use backend::Error;
use encryption::{KeyHeader, ReadKey};

use crate::block::cipher::PURPOSE;
use crate::cache::TableCache;
use crate::cache::open_files::PinnedFile;
use crate::file_system::ReadFile;

/// A file of SSTables, which is opened on demand and closed when this is dropped.
///
/// The file may be closed and opened again at any time, so it must keep its name while this lives. Each of its SSTables, and
/// so each cursor, holds it.
pub(crate) struct TableFile {
    pub(super) cache: Arc<TableCache>,
    id: u64,
    number: u64,
    path: PathBuf,
    pinned: PinnedFile,
    /// It takes all reads if it is there.
    direct: Option<Arc<dyn ReadFile>>,
    /// The first read of an encrypted file derives it. All its SSTables share it, since it takes 600 bytes.
    key: OnceLock<Box<ReadKey>>,
}

impl TableFile {
    pub(crate) fn new(cache: &Arc<TableCache>, number: u64, path: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            cache: Arc::clone(cache),
            id: cache.new_id(),
            number,
            path,
            pinned: PinnedFile::new(),
            direct: None,
            key: OnceLock::new(),
        })
    }

    /// Another handle, whose reads go to `direct`. It does not keep the file from being removed.
    pub(crate) fn read_through(&self, direct: Arc<dyn ReadFile>) -> Arc<Self> {
        Arc::new(Self {
            cache: Arc::clone(&self.cache),
            id: self.cache.new_id(),
            number: self.number,
            path: self.path.clone(),
            pinned: PinnedFile::new(),
            direct: Some(direct),
            key: OnceLock::new(),
        })
    }

    pub(super) fn is_direct(&self) -> bool {
        self.direct.is_some()
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The key of the file, whose SSTables all have this header.
    #[inline]
    pub(super) fn key(&self, header: &KeyHeader) -> Result<&ReadKey, Error> {
        match self.key.get() {
            Some(key) => Ok(&**key),
            None => self.derive_key(header),
        }
    }

    #[cold]
    fn derive_key(&self, header: &KeyHeader) -> Result<&ReadKey, Error> {
        let path = self.path.display();
        let Some(keyring) = &self.cache.keyring else {
            let why = format!("{path} is encrypted, but no key was given");
            return Err(Error::wrong_key(why));
        };
        let key = keyring.read_key(PURPOSE, header);
        let key = key.map_err(|error| Error::wrong_key(format!("{path}: {error}")))?;
        Ok(&**self.key.get_or_init(|| Box::new(key)))
    }

    pub(super) fn read_at(&self, offset: u64, out: &mut [u8], nonblocking: bool) -> io::Result<()> {
        let cached;
        let file = if let Some(pinned) = self.pinned.get() {
            pinned
        } else if let Some(direct) = &self.direct {
            direct
        } else {
            cached = self.cache.files.get(self.id, &self.path, nonblocking)?;
            self.cache.files.pin(self.id, &cached, &self.pinned);
            &cached
        };
        if nonblocking {
            file.read_cached_at(offset, out)
        } else {
            file.read_at(offset, out)
        }
    }

    /// As [`ReadFile::start_reading`]. If the file cannot be opened, the read that follows says so.
    pub(super) fn start_reading(&self, offset: u64, bytes: NonZeroU64) {
        if let Some(pinned) = self.pinned.get() {
            pinned.start_reading(offset, bytes);
        } else if !self.is_direct()
            && let Ok(file) = self.cache.files.get(self.id, &self.path, false)
        {
            file.start_reading(offset, bytes);
        }
    }
}

impl Drop for TableFile {
    fn drop(&mut self) {
        self.cache.files.close(self.id, &mut self.pinned);
    }
}
