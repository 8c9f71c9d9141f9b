//! Opening an engine, and what an engine can do.

use std::path::PathBuf;
use std::sync::Arc;

use encryption::Keyring;

use crate::capability::Capability;
use crate::engine::Engine;
use crate::error::Error;
use crate::gc::GcHooks;

/// Opens engines of one kind.
pub trait Factory: Send + Sync {
    /// The name that `--backend` takes.
    fn name(&self) -> &'static str;

    /// This engine's capabilities beyond the clauses that all must keep.
    fn capabilities(&self) -> &'static [Capability];

    /// Whether its engines obey [`Engine::limit_filter_memory`].
    // No `Capability`: engines that declare `Capability::ALL` would claim it unasked.
    fn limits_filter_memory(&self) -> bool {
        false
    }

    /// Whether its engines run several ingests and several compaction steps at a time (C34, C35).
    fn supports_concurrency(&self) -> bool {
        false
    }

    /// Whether its engines take [operands](crate::Ingest::merge) and keep [properties](crate::PropertyHooks) (C36 to C39).
    fn supports_merge(&self) -> bool {
        false
    }

    /// Whether its engines can tell [what was ingested](crate::Engine::changes_since) since a sequence number (C43).
    fn supports_changes(&self) -> bool {
        false
    }

    /// Whether its engines obey [`RangeHooks`](crate::RangeHooks) (C40).
    fn supports_range_options(&self) -> bool {
        false
    }

    /// Names the format in which its engines [export](Engine::export_range) and
    /// [import](Engine::import_range) ranges (C41, C42); `None` if they do not.
    ///
    /// Nodes exchange files only if these names are equal, so a change of the format needs another.
    fn file_format(&self) -> Option<&'static str> {
        None
    }

    /// Whether its engines list and import [pieces](Engine::pieces) (C47, C48). Their chunks have the
    /// [file format](Self::file_format), which every later release of the engine must then import.
    fn supports_pieces(&self) -> bool {
        false
    }

    /// Whether its engines take a [keyring](Self::open_with_keyring), and then encrypt their files (C45, C46).
    fn supports_encryption(&self) -> bool {
        false
    }

    /// Opens the database in a directory and creates it when there is none (C27).
    ///
    /// # Errors
    /// [`Error::Locked`] when it is open already, [`Error::Format`] when another version wrote it,
    /// [`Error::Corrupt`] or [`Error::Io`] when it cannot be read.
    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error>;

    /// As [`open`](Self::open). With a keyring the engine encrypts all that it writes, and its
    /// compactions rewrite what is still in the clear (C45). The database and its checkpoints need
    /// that keyring from then on.
    ///
    /// # Errors
    /// Those of [`open`](Self::open). [`Error::is_wrong_key`] holds if the database needs another
    /// keyring (C46). [`Error::Io`], the default, for a keyring without
    /// [`supports_encryption`](Self::supports_encryption).
    fn open_with_keyring(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
        keyring: Option<Arc<Keyring>>,
    ) -> Result<Arc<dyn Engine>, Error> {
        match keyring {
            Some(_) => Err(Error::no_encryption()),
            None => self.open(options, hooks),
        }
    }
}

/// Where and how to open a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenOptions {
    /// The directory of the database; made, with its parents, when missing.
    pub directory: PathBuf,
    /// The most bytes that the block cache may hold, filters and indexes included.
    pub cache_bytes: u64,
}

impl OpenOptions {
    /// Options for a directory, with a cache of 16 MiB.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        Self {
            directory: directory.into(),
            cache_bytes: 16 * 1024 * 1024,
        }
    }
}
