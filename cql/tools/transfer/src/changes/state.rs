//! The progress of the readers, and the one file that keeps it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use cql_client::quote_identifier;
use cql_types::Uuid;
use serde::{Deserialize, Serialize};

use super::cli::{Settings, Start};
use super::verify::Doubt;
use crate::error::{Error, warn};
use crate::feed::position::Position;
use crate::request::TokenRange;
use crate::state_file::StateFile;

/// The progress in one table.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Saved {
    pub(super) table: String,
    pub(super) position: Position,
    /// What is left to scan.
    pub(super) snapshot: Vec<TokenRange>,
    /// Whether the snapshot has not had its turn, so that no row has been delivered.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_waiting: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) doubts: Vec<Doubt>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged, expecting = "it has neither a table nor a keyspace")]
enum Contents {
    Table(Saved),
    Keyspace {
        keyspace: String,
        /// Whether a table that appears begins with a snapshot.
        has_snapshots: bool,
        /// By their IDs.
        tables: BTreeMap<String, Saved>,
    },
}

pub(super) struct State {
    pub(super) file: Option<StateFile>,
    /// Whether an earlier run has written the file.
    pub(super) is_resumed: bool,
    /// `None` until the reader of a single table has a position.
    contents: RefCell<Option<Contents>>,
    is_changed: Cell<bool>,
}

impl State {
    pub(super) fn open(settings: &Settings) -> Result<Self, Error> {
        let lock = |path| StateFile::lock(path, "reader");
        let file = settings.state.as_deref().map(lock).transpose()?;
        let mut contents = file.as_ref().map(StateFile::read).transpose()?.flatten();
        let is_resumed = contents.is_some();
        if let (Some(file), Some(contents)) = (&file, &mut contents) {
            let owner = match contents {
                Contents::Table(saved) => settings.table.is_none().then(|| saved.table.clone()),
                Contents::Keyspace {
                    keyspace,
                    has_snapshots,
                    ..
                } => {
                    *has_snapshots |= settings.has_snapshot;
                    (settings.table.is_some() || *keyspace != settings.keyspace)
                        .then(|| format!("the keyspace {}", quote_identifier(keyspace)))
                }
            };
            if let Some(owner) = owner {
                let why = format!("{file} belongs to {owner}; name another file with --state");
                return Err(why.into());
            }
            if settings.has_snapshot || settings.from != Start::Now {
                warn(&format!("Resuming from {file}; delete it to begin again."));
            }
        }
        let of_keyspace = || Contents::Keyspace {
            keyspace: settings.keyspace.clone(),
            has_snapshots: settings.has_snapshot,
            tables: BTreeMap::new(),
        };
        let contents = contents.or_else(|| settings.table.is_none().then(of_keyspace));
        Ok(Self {
            file,
            is_resumed,
            contents: RefCell::new(contents),
            is_changed: Cell::new(true),
        })
    }

    pub(super) fn has_snapshots(&self) -> bool {
        matches!(
            *self.contents.borrow(),
            Some(Contents::Keyspace {
                has_snapshots: true,
                ..
            })
        )
    }

    /// The progress of the single table, if that is what the file is for.
    pub(super) fn of_table(&self) -> Option<Saved> {
        match self.contents.borrow().as_ref()? {
            Contents::Table(saved) => Some(saved.clone()),
            Contents::Keyspace { .. } => None,
        }
    }

    /// The progress in a table of the keyspace.
    pub(super) fn get(&self, id: Uuid) -> Option<Saved> {
        match self.contents.borrow().as_ref()? {
            Contents::Table(_) => None,
            Contents::Keyspace { tables, .. } => tables.get(&id.to_string()).cloned(),
        }
    }

    /// Forgets the tables of the keyspace for whose ID and progress `keeps` is false.
    pub(super) fn retain(&self, mut keeps: impl FnMut(Uuid, &Saved) -> bool) {
        if let Some(Contents::Keyspace { tables, .. }) = &mut *self.contents.borrow_mut() {
            let count = tables.len();
            tables.retain(|id, saved| id.parse().is_ok_and(|id| keeps(id, saved)));
            self.is_changed.update(|was| was || tables.len() < count);
        }
    }

    /// The progress of a keyspace waits for [`State::flush`], since each page of each table would rewrite that of all.
    pub(super) fn note(&self, id: Uuid, saved: &Saved) -> Result<(), Error> {
        self.is_changed.set(true);
        match &mut *self.contents.borrow_mut() {
            Some(Contents::Keyspace { tables, .. }) => {
                tables.insert(id.to_string(), saved.clone());
                return Ok(());
            }
            contents => *contents = Some(Contents::Table(saved.clone())),
        }
        self.flush()
    }

    pub(super) fn flush(&self) -> Result<(), Error> {
        if let (Some(file), true) = (&self.file, self.is_changed.get()) {
            file.write(&*self.contents.borrow())?;
        }
        self.is_changed.set(false);
        Ok(())
    }
}
