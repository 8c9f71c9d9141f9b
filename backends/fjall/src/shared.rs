//! State shared by an engine and its ingest: the open database, and how it is reopened after an error.
//!
//! A reader holds the map, and the files can only be reopened while nobody does: the tables of an old version delete
//! their files when the last reader goes, and a new database may have given the names to others by then.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

use backend::folder::Folder;
use backend::{Error, Health};
use fjall::PersistMode;

use crate::database::{Map, Opened, Opener};

/// Whether there is a database.
enum State {
    Open(Opened),
    /// It could not be reopened; the next write tries again.
    Failed {
        reason: String,
        folder: Arc<Folder>,
    },
    Closed,
}

/// State shared by an engine and its ingest.
pub(crate) struct Shared {
    state: RwLock<State>,
    opener: Opener,
    /// Whether an ingest is alive.
    ingesting: AtomicBool,
    /// An install has failed: what is on disk may be ahead of what is in memory.
    suspicious: AtomicBool,
    /// Half an ingest or replaced tables lie in the folder, and go when the files are opened.
    has_orphan_files: AtomicBool,
    /// Why the last write failed, if it did.
    trouble: Mutex<Option<String>>,
    pub(crate) ingests: AtomicU64,
    pub(crate) compactions: AtomicU64,
    pub(crate) compaction_written_bytes: AtomicU64,
}

fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    pub(crate) fn open(opener: Opener, folder: &Arc<Folder>) -> Result<Self, Error> {
        let opened = opener.open(folder)?;
        Ok(Self {
            state: RwLock::new(State::Open(opened)),
            opener,
            ingesting: AtomicBool::default(),
            suspicious: AtomicBool::default(),
            has_orphan_files: AtomicBool::default(),
            trouble: Mutex::default(),
            ingests: AtomicU64::default(),
            compactions: AtomicU64::default(),
            compaction_written_bytes: AtomicU64::default(),
        })
    }

    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Does something with the database, if there is one.
    pub(crate) fn with<T>(&self, body: impl FnOnce(&Opened) -> T) -> Result<T, Error> {
        match &*self.state() {
            State::Open(opened) => Ok(body(opened)),
            State::Failed { reason, .. } => {
                let source = io::Error::other(reason.clone());
                Err(Error::io("open the database anew", source))
            }
            State::Closed => Err(Error::Closed),
        }
    }

    /// The map, which stays readable for as long as somebody holds it.
    pub(crate) fn map(&self) -> Result<Arc<Map>, Error> {
        self.with(|opened| Arc::clone(&opened.map))
    }

    /// Makes sure that the database takes writes: after an error its files are reopened.
    ///
    /// # Errors
    /// [`Error::Io`] while somebody reads, and when the files cannot be opened; the next call tries again.
    pub(crate) fn mend(&self) -> Result<(), Error> {
        // A compaction that failed has poisoned the journal, which is empty otherwise.
        let poisoned = match self.with(|opened| opened.database.persist(PersistMode::Buffer)) {
            Ok(persisted) => persisted.is_err(),
            Err(Error::Closed) => return Err(Error::Closed),
            Err(_) => true,
        };
        let needed = poisoned || self.suspicious.load(Ordering::Acquire);
        if !needed && !self.has_orphan_files.load(Ordering::Acquire) {
            return Ok(());
        }
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        let folder = match &*state {
            State::Open(opened) if Arc::strong_count(&opened.map) > 1 => {
                let busy = io::Error::new(io::ErrorKind::ResourceBusy, "it is being read");
                return if needed {
                    Err(Error::io("open the database anew after an error", busy))
                } else {
                    Ok(())
                };
            }
            State::Open(opened) => Arc::clone(&opened.map.folder),
            State::Failed { folder, .. } => Arc::clone(folder),
            State::Closed => return Err(Error::Closed),
        };
        // The old database must be gone first: it has the files in use.
        *state = State::Closed;
        match self.opener.open(&folder) {
            Ok(opened) => {
                *state = State::Open(opened);
                self.suspicious.store(false, Ordering::Release);
                self.has_orphan_files.store(false, Ordering::Release);
                Ok(())
            }
            Err(error) => {
                let reason = error.to_string();
                *state = State::Failed { reason, folder };
                Err(error)
            }
        }
    }

    /// Takes the place of the one ingest.
    pub(crate) fn begin_ingest(&self) -> Result<(), Error> {
        if self.ingesting.swap(true, Ordering::AcqRel) {
            Err(Error::IngestInProgress)
        } else {
            Ok(())
        }
    }

    /// Gives the place back.
    pub(crate) fn end_ingest(&self) {
        self.ingesting.store(false, Ordering::Release);
    }

    /// After an install or a compaction that failed.
    pub(crate) fn suspect(&self) {
        self.suspicious.store(true, Ordering::Release);
    }

    /// After an ingest or a compaction that left files behind.
    pub(crate) fn note_orphan_files(&self) {
        self.has_orphan_files.store(true, Ordering::Release);
    }

    /// Remembers for [`Shared::health`] how a write went; mistakes of the caller are no trouble.
    pub(crate) fn note<T>(&self, result: &Result<T, Error>) {
        let trouble = match result {
            Ok(_) => None,
            Err(error @ (Error::Io { .. } | Error::Corrupt { .. })) => Some(error.to_string()),
            Err(_) => return,
        };
        *lock(&self.trouble) = trouble;
    }

    pub(crate) fn health(&self) -> Health {
        match (&*self.state(), &*lock(&self.trouble)) {
            (State::Closed, _) => Health::Failed {
                reason: "the engine is closed".to_owned(),
            },
            (State::Failed { reason, .. }, _) => Health::Failed {
                reason: reason.clone(),
            },
            (State::Open(_), Some(reason)) => Health::ReadOnly {
                reason: reason.clone(),
            },
            (State::Open(_), None) => Health::Ok,
        }
    }

    pub(crate) fn close(&self) -> Result<(), Error> {
        if self.ingesting.load(Ordering::Acquire) {
            return Err(Error::IngestInProgress);
        }
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        *state = State::Closed;
        Ok(())
    }
}
