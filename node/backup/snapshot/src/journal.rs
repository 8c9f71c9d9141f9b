//! A node's record of destructive statements and of restores, in the file `restore.journal`. Field names are file and wire format.
//!
//! **A node that has the snapshot of a DROP or TRUNCATE knows every later destructive statement, or says that it may not.** So an
//! undo that asks the nodes with the snapshot never takes an older statement for the last one.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

use node_env::files::{Access, read_optional, replace_file};
use node_env::{ColdFromIter as _, Env, FileError, SyncPoint};
use node_storage::Storage;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::catalog::Names;
use crate::format::{Id, decode_document, encode_document};

/// The file is written whole. A single statement may have more losses.
const STATEMENTS_MAX: usize = 1_000;
const LOSSES_MAX: usize = 20_000;
const RESTORES_MAX: usize = 64;
const UNDONE_MAX: usize = 20_000;
const FILE_BYTES_MAX: u64 = 256 << 20;

/// The purpose of the file's key, which is part of its format.
const PURPOSE: &str = "restore journal";

/// What a node remembers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Journal {
    /// The oldest first.
    pub statements: VecDeque<Statement>,
    /// If the last statement that is known is not later than this time, a later one may be missing.
    pub forgotten_until: i64,
    /// The last phase of each recent restore.
    pub restores: VecDeque<RestoreRecord>,
    /// The tables of automatic snapshots that were restored under their own names; see [`Loss::incarnation`].
    pub undone: VecDeque<(Id, i64)>,
}

/// A destructive statement, or several that the node has applied at once.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Statement {
    /// The time of the change of group 0 before it, in microseconds since the epoch.
    pub after: i64,
    /// The time of the last change that was applied with it.
    pub at: i64,
    /// What it has removed.
    pub losses: Vec<Loss>,
}

/// Something that a statement has removed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Loss {
    /// What it was.
    pub kind: LossKind,
    /// Without quotes, as are the other names.
    pub keyspace: String,
    /// The table, or the one that it belonged to; empty for a keyspace or a type.
    pub table: String,
    /// Its own name.
    pub name: String,
    /// For the rows of a table: its ID and its previous truncation.
    pub incarnation: Option<(Id, i64)>,
    /// For a column, a view or an index: the ID of its table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table_id: Option<Id>,
    /// For a view or an index: the statement that makes it again.
    pub create: Option<String>,
}

/// What a statement can remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LossKind {
    /// Each of its tables is another loss.
    Keyspace,
    /// With its views and indexes.
    Table,
    /// The rows of a truncated table.
    Rows,
    /// A materialized view.
    View,
    /// An index.
    Index,
    /// A column.
    Column,
    /// A user type.
    Type,
    /// A function, named by its signature.
    Function,
    /// An aggregate, named by its signature.
    Aggregate,
}

/// How far a restore has come.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RestoreRecord {
    /// Stands for what is restored, and under which names.
    pub id: Id,
    /// Orders the records of that ID, of which a node that was down has an old one.
    pub serial: u64,
    /// What is done.
    pub phase: Phase,
}

/// The parts of a restore in which the markers of its tables cannot tell how far it has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// It creates these keyspaces, and grants their permissions.
    Creating(Vec<String>),
    /// All is restored, and only the markers are left to remove. The ID stands for the tables that have got the rows.
    Loaded(Id),
    /// It has ended, and has undone the loss of these tables.
    Ended(Vec<(Id, i64)>),
}

/// The journal of this node.
pub(crate) struct JournalFile {
    env: Env,
    storage: Storage,
    path: PathBuf,
    sync: SyncPoint,
    journal: Mutex<Journal>,
    /// Held while the file is written, so that the newest content comes last.
    saving: Mutex<()>,
    /// Whether the file lacks something that is in memory.
    is_stale: AtomicBool,
}

impl JournalFile {
    pub(crate) fn new(env: &Env, storage: &Storage, sync: SyncPoint) -> Self {
        Self {
            env: env.clone(),
            storage: storage.clone(),
            path: storage.data_directory().join("restore.journal"),
            sync,
            journal: Mutex::default(),
            saving: Mutex::default(),
            is_stale: AtomicBool::new(false),
        }
    }

    /// The name of a file that could not be brought up to date.
    fn stale_path(&self) -> PathBuf {
        self.path.with_extension("stale")
    }

    fn load(&self, path: &Path) -> Result<Option<Journal>, String> {
        let stored = read_optional(&*self.env.files, path, FILE_BYTES_MAX);
        let decrypt = |stored| self.env.decrypt(PURPOSE, path, stored);
        match stored.and_then(|stored| stored.map(decrypt).transpose()) {
            Ok(Some(bytes)) => decode_document(&bytes).map_err(|error| error.to_string()),
            Ok(None) => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Whether a file has content that is not encrypted.
    fn is_plain(&self, path: &Path) -> bool {
        let mut head = [0; encryption::DOCUMENT_PREFIX_LEN];
        let file = self.env.files.open(path, Access::Read);
        let read = file.and_then(|file| file.read_at(0, &mut head));
        read.is_ok_and(|bytes| bytes > 0) && !encryption::is_encrypted(&head)
    }

    /// Reads the file, and encrypts a plain one if the node has a keyring: its statements name tables and columns. Blocks.
    pub(crate) fn open(&self, newest_snapshot: i64) {
        self.recover(newest_snapshot);
        let paths = [
            self.path.clone(),
            self.stale_path(),
            self.path.with_extension("new"),
        ];
        if self.env.keyring.is_some() && paths.iter().any(|path| self.is_plain(path)) {
            self.save();
        }
    }

    /// If the file is stale or damaged, no snapshot up to the time `newest_snapshot` can be undone.
    fn recover(&self, newest_snapshot: i64) {
        let incomplete = match self.load(&self.path) {
            Ok(Some(journal)) => return *self.journal.lock() = journal,
            Ok(None) => self.load(&self.stale_path()),
            Err(why) => Err(why),
        };
        let incomplete = incomplete.unwrap_or_else(|why| {
            tracing::warn!(path = %self.path.display(), why, "failed to read the journal of DROP and TRUNCATE; undo needs another node's");
            Some(Journal::default())
        });
        if let Some(mut journal) = incomplete {
            journal.forgotten_until = journal.forgotten_until.max(newest_snapshot);
            *self.journal.lock() = journal;
        }
    }

    /// With the losses in the keyspaces of `names`.
    pub(crate) fn read(&self, names: &Names) -> Journal {
        let mut journal = self.journal.lock().clone();
        journal.statements.retain_mut(|statement| {
            statement
                .losses
                .retain(|loss| names.has(&loss.keyspace, None));
            !statement.losses.is_empty()
        });
        journal
    }

    /// Forgets the statements after a time, which a crash has kept from taking effect. Returns whether there were any.
    pub(crate) fn forget_after(&self, time: i64) -> bool {
        let statements = &mut self.journal.lock().statements;
        let count = statements.len();
        statements.retain(|statement| statement.at <= time);
        statements.len() < count
    }

    /// In memory.
    pub(crate) fn add_statement(&self, statement: Statement) {
        let journal = &mut *self.journal.lock();
        journal.statements.push_back(statement);
        let mut losses: usize = journal.statements.iter().map(|one| one.losses.len()).sum();
        while (journal.statements.len() > STATEMENTS_MAX || losses > LOSSES_MAX)
            && journal.statements.len() > 1
            && let Some(oldest) = journal.statements.pop_front()
        {
            losses -= oldest.losses.len();
            journal.forgotten_until = journal.forgotten_until.max(oldest.at);
        }
    }

    /// Blocks.
    pub(crate) fn add_restore(&self, mut record: RestoreRecord) {
        {
            let journal = &mut *self.journal.lock();
            if let Phase::Ended(undone) = &mut record.phase {
                let known = BTreeSet::cold_from_iter(journal.undone.iter().copied());
                journal
                    .undone
                    .extend(undone.drain(..).filter(|one| !known.contains(one)));
                // No more tables than that are in the statements, so their losses are forgotten too.
                let excess = journal.undone.len().saturating_sub(UNDONE_MAX);
                journal.undone.drain(..excess);
            }
            journal.restores.retain(|old| old.id != record.id);
            journal.restores.push_front(record);
            journal.restores.truncate(RESTORES_MAX);
        }
        self.save();
    }

    /// Makes it durable, or else marks the file as stale, which needs no free space. Blocks.
    pub(crate) fn save(&self) {
        if let Err(error) = self.try_save() {
            tracing::warn!(%error, "failed to save the journal of DROP and TRUNCATE; until a retry succeeds, undo after a restart needs another node's");
        }
    }

    /// Notes that a save could not begin.
    pub(crate) fn mark_stale(&self) {
        self.is_stale.store(true, SeqCst);
    }

    pub(crate) fn is_stale(&self) -> bool {
        self.is_stale.load(SeqCst)
    }

    /// Repeats a save that has failed. Blocks.
    pub(crate) fn save_if_stale(&self) -> Result<(), FileError> {
        if self.is_stale() {
            self.try_save()
        } else {
            Ok(())
        }
    }

    fn try_save(&self) -> Result<(), FileError> {
        let (_alone, files) = (self.saving.lock(), &self.env.files);
        let bytes = encode_document(&self.journal.lock().clone());
        let bytes = self.env.encrypt(PURPOSE, &bytes);
        let (new, directory) = (
            self.path.with_extension("new"),
            self.path.parent().unwrap_or(&self.path),
        );
        self.storage.disk().make_room_for_record(bytes.len() as u64);
        let written = replace_file(&**files, &new, &self.path, &bytes, self.sync, self.sync);
        self.is_stale.store(written.is_err(), SeqCst);
        if written.is_ok() {
            drop(files.remove(&self.stale_path()));
        } else {
            let renamed = files.rename(&self.path, &self.stale_path());
            let _is_marked = renamed.and_then(|()| files.sync_dir(directory, self.sync));
        }
        written
    }
}
