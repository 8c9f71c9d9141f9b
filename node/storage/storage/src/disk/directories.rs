//! The directories of a node, one for its data and one for its commit logs: whose they are, of which format and engine, and
//! that no other process uses them.
//!
//! ```text
//! messina data 3
//! identity 0f1e2d3c4b5a69788796a5b4c3d2e1f0
//! engine lsm
//! ```
//!
//! Both have a file that says this. The identity is random and stands in every segment of the log too, so data never meets
//! the log of another node. The directory of the logs gets its file first: where the data has one, the logs must have the
//! same, or acknowledged writes would be missing without a word.
//!
//! The first attached index or compression dictionary makes the version 4: an older program would flush rows without their
//! postings, and misread compressed ones. Encryption makes it 5, with a line `keyring ID` before the engine. A finalized
//! upgrade, or a new cluster, makes it 6 with or without that line, so that release 0.5 refuses the directories.

pub(crate) mod copies;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use backend::Factory;
use node_env::files::{Access, FileLock, read_optional, replace_file};
use node_env::{FileError, FileErrorKind, Files, Rng, SyncPoint};
use parking_lot::Mutex;

use crate::commitlog::segment::{HEADER, SegmentHeader};
use crate::commitlog::{DirectoryId, LogId};
use crate::disk::LOG_RESERVE_FILE;
use crate::error::StorageError;
use crate::options::StorageOptions;

/// The folder of snapshots in the data directory.
pub const SNAPSHOTS_DIRECTORY: &str = "snapshots";

/// The folders that a node makes for itself.
pub const SYNC_DIRECTORY: SyncPoint = SyncPoint("storage.directory");
/// The content of the format file, before it gets its name.
pub const SYNC_FORMAT: SyncPoint = SyncPoint("storage.format");
/// The name of the format file.
pub const SYNC_FORMAT_NAME: SyncPoint = SyncPoint("storage.format-name");

/// The file in both directories that the process using them holds a lock on.
const LOCK_FILE: &str = "LOCK";

/// The name of the format file, in both directories.
const FORMAT_FILE: &str = "FORMAT";

/// Its name while it is written.
const NEW_FORMAT_FILE: &str = "FORMAT.new";

/// What the format file said before directories had an identity.
const FIRST_FORMAT: &str = "messina data 1\n";

/// The engine of directories that do not name theirs, and of those that call it [`LSM_WAS`].
const LSM: &str = "lsm";

/// What the second format called the engine [`LSM`]. Since the third it is the name of another one.
const LSM_WAS: &str = "fjall";

/// The version of new directories. They may have to go back to the previous release, if they join a cluster that can.
const INITIAL_VERSION: u8 = 3;

/// The version from the first mark of an attached index, or the first compression dictionary, on.
pub(crate) const INDEXED_VERSION: u8 = 4;

const ENCRYPTED_VERSION: u8 = 5;

/// The version that the previous release refuses. It allows every stored format of this one.
pub(crate) const FINALIZED_VERSION: u8 = 6;

/// The content of a format file.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Format {
    /// That the directory is ours.
    First,
    /// Also whose it is, which engine made it, and what it may contain. Each version includes the ones before it.
    Named {
        id: DirectoryId,
        engine: String,
        version: u8,
        /// The ID of the keyring of an encrypted directory.
        keyring: Option<String>,
    },
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::First => f.write_str(FIRST_FORMAT),
            Self::Named {
                id,
                engine,
                version,
                keyring,
            } => {
                writeln!(f, "messina data {version}\nidentity {id}")?;
                if let Some(keyring) = keyring {
                    writeln!(f, "keyring {keyring}")?;
                }
                writeln!(f, "engine {engine}")
            }
        }
    }
}

impl Format {
    /// `None` for anything that no version up to this one wrote.
    fn parse(text: &str) -> Option<Self> {
        if text == FIRST_FORMAT {
            return Some(Self::First);
        }
        let (version, rest) = text.strip_prefix("messina data ")?.split_once('\n')?;
        let (id, rest) = rest.strip_prefix("identity ")?.split_once('\n')?;
        let (keyring, rest) = match rest.strip_prefix("keyring ") {
            Some(rest) => {
                let (keyring, rest) = rest.split_once('\n')?;
                (Some(keyring.to_owned()), rest)
            }
            None => (None, rest),
        };
        let engine = rest.strip_prefix("engine ")?.strip_suffix('\n')?;
        let (version, engine) = match (version, &keyring) {
            ("2", None) if engine == LSM_WAS => (INITIAL_VERSION, LSM),
            ("2" | "3", None) => (INITIAL_VERSION, engine),
            ("4", None) => (INDEXED_VERSION, engine),
            ("5", Some(_)) => (ENCRYPTED_VERSION, engine),
            ("6", _) => (6, engine),
            _ => return None,
        };
        let number = DirectoryId::parse(id)?;
        (number.to_string() == id && !engine.contains('\n')).then(|| Self::Named {
            id: number,
            engine: engine.to_owned(),
            version,
            keyring,
        })
    }
}

/// The owner of the two directories.
enum Owner {
    /// Nobody's: this is a first start, or one of which the first was cut short.
    Nobody,
    /// Ours, from before directories had an identity.
    Unnamed,
    /// Ours.
    Named {
        id: DirectoryId,
        engine: String,
        version: u8,
    },
}

/// Directories in use by this process.
pub(crate) struct Directories {
    pub(crate) id: DirectoryId,
    /// The version in the data directory's format file.
    pub(crate) version: u8,
    /// Let go of when dropped.
    pub(crate) locks: Vec<Box<dyn FileLock>>,
}

/// Takes both directories into use, and makes them ours if they are empty. Nothing is written into directories that are
/// not ours, not even the lock file.
pub(crate) fn claim(
    files: &dyn Files,
    options: &StorageOptions,
    factory: &dyn Factory,
    rng: &mut impl Rng,
) -> Result<Directories, StorageError> {
    let (directory, logs) = (&*options.directory, &*options.log_directory);
    if let Owner::Nobody = owner(files, directory, logs)? {
        reject_nested(files, directory, logs)?;
        reject_nested(files, logs, directory)?;
    }
    files.create_dirs_all(&[directory, logs], SYNC_DIRECTORY)?;
    let mut locks = vec![files.lock(&directory.join(LOCK_FILE))?];
    if logs != directory {
        locks.push(files.lock(&logs.join(LOCK_FILE))?);
    }
    // Another process may have made them its own until now.
    let id = match owner(files, directory, logs)? {
        Owner::Named {
            id,
            engine,
            version,
        } => {
            if engine != factory.name() {
                return Err(StorageError::OtherEngine {
                    directory: directory.to_owned(),
                    found: engine,
                    wanted: factory.name(),
                });
            }
            // The process that wrote it may have been killed before its name was durable.
            files.sync_dir(directory, SYNC_FORMAT_NAME)?;
            if version < FINALIZED_VERSION {
                undo_partial_finalization(files, directory, logs)?;
            }
            return Ok(Directories { id, version, locks });
        }
        Owner::Unnamed => {
            let has_engine = files.entry(&options.engine_directory())?.is_some();
            if has_engine && factory.name() != LSM {
                return Err(StorageError::OtherEngine {
                    directory: directory.to_owned(),
                    found: LSM.to_owned(),
                    wanted: factory.name(),
                });
            }
            DirectoryId::random(rng)
        }
        Owner::Nobody => DirectoryId::random(rng),
    };
    let format = Format::Named {
        id,
        engine: factory.name().to_owned(),
        version: INITIAL_VERSION,
        keyring: None,
    };
    write_formats(files, directory, logs, &format)?;
    Ok(Directories {
        id,
        version: INITIAL_VERSION,
        locks,
    })
}

/// A crash may have left only the logs finalized. The way back then counts as open, so the previous release must accept them.
fn undo_partial_finalization(
    files: &dyn Files,
    directory: &Path,
    logs: &Path,
) -> Result<(), StorageError> {
    if let Some(Format::Named { version, .. }) = read_format(files, logs)?
        && version >= FINALIZED_VERSION
        && let Some(format) = read_format(files, directory)?
        && let Err(error) = write_format(files, logs, &format)
    {
        // A node with a full disk must start.
        tracing::warn!(%error, "failed to undo an interrupted finalization; the previous release refuses this node until a later start succeeds in that");
    }
    Ok(())
}

/// The engine that the data in a directory has, if it has any.
pub(crate) fn stored_engine(
    files: &dyn Files,
    directory: &Path,
) -> Result<Option<String>, StorageError> {
    Ok(read_format(files, directory)?.map(|format| match format {
        Format::First => LSM.to_owned(),
        Format::Named { engine, .. } => engine,
    }))
}

/// Names another engine in locked directories. Only the file of the data directory counts, and it is written last.
pub(crate) fn set_engine(
    files: &dyn Files,
    options: &StorageOptions,
    name: &str,
) -> Result<(), StorageError> {
    let (directory, logs) = (&options.directory, &options.log_directory);
    rewrite(files, directory, logs, |engine, _, _| {
        name.clone_into(engine)
    })
}

/// The ID of the keyring that the data in a directory needs, if it is encrypted.
pub(crate) fn stored_keyring(
    files: &dyn Files,
    directory: &Path,
) -> Result<Option<String>, StorageError> {
    Ok(
        read_format(files, directory)?.and_then(|format| match format {
            Format::First => None,
            Format::Named { keyring, .. } => keyring,
        }),
    )
}

/// Marks claimed directories as encrypted. Only the file of the data directory counts, and it is written last.
pub(crate) fn set_keyring(
    files: &dyn Files,
    options: &StorageOptions,
    keyring: String,
) -> Result<(), StorageError> {
    let (directory, logs) = (&options.directory, &options.log_directory);
    rewrite(files, directory, logs, |_, version, stored| {
        *version = ENCRYPTED_VERSION.max(*version);
        *stored = Some(keyring);
    })
}

/// The version of claimed directories, which only rises.
pub(crate) struct FormatVersion {
    files: Arc<dyn Files>,
    /// The directories of the data and of the logs. The lock is held while their format files are written.
    directories: Mutex<(PathBuf, PathBuf)>,
    durable: AtomicU8,
}

impl FormatVersion {
    pub(crate) fn new(files: &Arc<dyn Files>, options: &StorageOptions, version: u8) -> Self {
        Self {
            files: Arc::clone(files),
            directories: Mutex::new((options.directory.clone(), options.log_directory.clone())),
            durable: AtomicU8::new(version),
        }
    }

    pub(crate) fn is_at_least(&self, version: u8) -> bool {
        self.durable.load(Ordering::Acquire) >= version
    }

    /// Must return before anything is stored that needs this version. Blocks.
    pub(crate) fn raise(&self, wanted: u8) -> Result<(), StorageError> {
        if self.is_at_least(wanted) {
            return Ok(());
        }
        let (directory, logs) = &*self.directories.lock();
        rewrite(&*self.files, directory, logs, |_, version, _| {
            *version = wanted.max(*version);
        })?;
        self.durable.fetch_max(wanted, Ordering::Release);
        Ok(())
    }
}

/// Changes the engine, version or keyring in the format files of claimed directories.
fn rewrite(
    files: &dyn Files,
    directory: &Path,
    logs: &Path,
    change: impl FnOnce(&mut String, &mut u8, &mut Option<String>),
) -> Result<(), StorageError> {
    let mut format = read_format(files, directory)?.unwrap_or(Format::First);
    let Format::Named {
        engine,
        version,
        keyring,
        ..
    } = &mut format
    else {
        return Err(StorageError::Format {
            file: directory.join(FORMAT_FILE),
            found: "nothing of its identity".to_owned(),
        });
    };
    change(engine, version, keyring);
    write_formats(files, directory, logs, &format)
}

fn write_formats(
    files: &dyn Files,
    directory: &Path,
    logs: &Path,
    format: &Format,
) -> Result<(), StorageError> {
    write_format(files, logs, format)?;
    if logs != directory {
        write_format(files, directory, format)?;
    }
    Ok(())
}

/// Whose the directories are; an error if they are not ours, or not one node's.
fn owner(files: &dyn Files, directory: &Path, logs: &Path) -> Result<Owner, StorageError> {
    let other_log = || StorageError::OtherLog {
        directory: directory.to_owned(),
        logs: logs.to_owned(),
    };
    match (read_format(files, directory)?, read_format(files, logs)?) {
        (
            Some(Format::Named {
                id,
                engine,
                version,
                ..
            }),
            Some(Format::Named { id: same, .. }),
        ) if id == same => Ok(Owner::Named {
            id,
            engine,
            version,
        }),
        (Some(Format::Named { .. }), Some(_)) => Err(other_log()),
        (Some(_), None) => Err(StorageError::LogsMissing {
            directory: logs.to_owned(),
        }),
        (Some(Format::First), Some(Format::First)) => Ok(Owner::Unnamed),
        // They are being given an identity, the logs first, and then nobody has written a log with it yet.
        (Some(Format::First), Some(Format::Named { .. })) => {
            if has_segment(files, logs, &|_| true)? {
                Err(other_log())
            } else {
                Ok(Owner::Unnamed)
            }
        }
        (None, found) => {
            if let Some(found) = foreign_entry(files, directory, logs)? {
                return Err(StorageError::Foreign {
                    directory: directory.to_owned(),
                    found,
                });
            }
            match (foreign_entry(files, logs, logs)?, found) {
                (None, _) => Ok(Owner::Nobody),
                (Some(_), Some(_)) => Err(other_log()),
                (Some(found), None) => Err(StorageError::Foreign {
                    directory: logs.to_owned(),
                    found,
                }),
            }
        }
    }
}

/// Refuses a new directory inside of another node's: with a path one level too deep, a node would start empty beside its
/// data. Only the `other` directory of the same node may lie around it.
fn reject_nested(files: &dyn Files, directory: &Path, other: &Path) -> Result<(), StorageError> {
    let outside = directory.ancestors().skip(1);
    for outer in outside.filter(|outer| *outer != other) {
        // What cannot be read, or is something else, is nobody's data.
        if let Ok(Some(_)) = read_format(files, outer) {
            return Err(StorageError::Inside {
                directory: directory.to_owned(),
                format: outer.join(FORMAT_FILE),
            });
        }
    }
    Ok(())
}

/// The first thing in a directory without data that no first start leaves there when it is cut short.
fn foreign_entry(
    files: &dyn Files,
    folder: &Path,
    logs: &Path,
) -> Result<Option<PathBuf>, StorageError> {
    let entries = match files.list(folder) {
        Ok(entries) => entries,
        Err(error) if error.kind == FileErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let is_foreign = |name: &str| {
        let ours = [LOCK_FILE, FORMAT_FILE, NEW_FORMAT_FILE, LOG_RESERVE_FILE].contains(&name)
            || folder.join(name) == logs;
        // An empty file system has the second; hidden files belong to tools that look after folders.
        !ours && name != "lost+found" && !name.starts_with('.')
    };
    let mut names = entries.into_iter().map(|entry| entry.name);
    Ok(names
        .find(|name| is_foreign(name))
        .map(|name| folder.join(name)))
}

/// Whether a segment says whose it is, and has a wanted identity.
fn has_segment(
    files: &dyn Files,
    logs: &Path,
    is_wanted: &dyn Fn(DirectoryId) -> bool,
) -> Result<bool, FileError> {
    for entry in files.list(logs)? {
        if LogId::of_file(&entry.name).is_none() {
            continue;
        }
        let mut head = [0; HEADER];
        let file = files.open(&logs.join(&entry.name), Access::Read)?;
        let read = file.read_at(0, &mut head)?;
        if let Some((_, Some(id))) = head.get(..read).and_then(SegmentHeader::decode)
            && is_wanted(id)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The contents of a directory's format file, if it has one.
fn read_format(files: &dyn Files, directory: &Path) -> Result<Option<Format>, StorageError> {
    let path = directory.join(FORMAT_FILE);
    let Some(bytes) = read_optional(files, &path, 1024)? else {
        return Ok(None);
    };
    let found = String::from_utf8_lossy(&bytes);
    match Format::parse(&found) {
        Some(format) => Ok(Some(format)),
        None => Err(StorageError::Format {
            file: path,
            found: found.lines().next().unwrap_or_default().to_owned(),
        }),
    }
}

fn write_format(files: &dyn Files, directory: &Path, format: &Format) -> Result<(), StorageError> {
    let (new, path) = (directory.join(NEW_FORMAT_FILE), directory.join(FORMAT_FILE));
    let bytes = format.to_string().into_bytes();
    replace_file(files, &new, &path, &bytes, SYNC_FORMAT, SYNC_FORMAT_NAME)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use backend_memory::MemoryFactory;
    use node_env::{SeededRng, SimFiles};

    use super::*;

    #[test]
    fn a_conversion_keeps_the_version() {
        for wanted in [INITIAL_VERSION, FINALIZED_VERSION] {
            let files: Arc<dyn Files> = Arc::new(SimFiles::new());
            let (options, mut rng) = (StorageOptions::new("/node", 1), SeededRng::new(1));
            let claimed = claim(&*files, &options, &MemoryFactory::default(), &mut rng).unwrap();
            let format = FormatVersion::new(&files, &options, claimed.version);
            format.raise(wanted).unwrap();
            set_engine(&*files, &options, "other").unwrap();
            let expected = Format::Named {
                id: claimed.id,
                engine: "other".to_owned(),
                version: wanted,
                keyring: None,
            };
            let found = read_format(&*files, &options.directory).unwrap();
            assert_eq!(found, Some(expected));
        }
    }

    #[test]
    fn formats_come_back_and_others_are_refused() {
        let named = |engine: &str| Format::Named {
            id: DirectoryId::parse("f1e").unwrap(),
            engine: engine.to_owned(),
            version: INITIAL_VERSION,
            keyring: None,
        };
        let text = named("lsm").to_string();
        assert_eq!(
            text,
            "messina data 3\nidentity 00000000000000000000000000000f1e\nengine lsm\n"
        );
        // What the second format called fjall is the engine lsm, and only there.
        for (version, engine, is) in [
            ("3", "lsm", "lsm"),
            ("3", "fjall", "fjall"),
            ("2", "fjall", "lsm"),
            ("2", "memory", "memory"),
        ] {
            let text = text
                .replace("data 3", &format!("data {version}"))
                .replace("lsm", engine);
            assert_eq!(Format::parse(&text), Some(named(is)), "{text}");
        }
        let encrypted = text
            .replace("data 3", "data 5")
            .replace("engine", "keyring 0a\nengine");
        let finalized = [
            text.replace("data 3", "data 6"),
            encrypted.replace("data 5", "data 6"),
        ];
        for text in finalized.iter().chain([&encrypted]) {
            assert_eq!(Format::parse(text).unwrap().to_string(), *text);
        }
        assert_eq!(Format::parse("messina data 1\n"), Some(Format::First));
        for bad in [
            "",
            "messina data 2\n",
            "messina data 3\n",
            &text.replace("data 3", "data 5"),
            &text.replace("data 3", "data 7"),
            &encrypted.replace("data 5", "data 4"),
            &text.replace("f1e", "F1E"),
            &text.replace("lsm", "lsm\nmore"),
            &text[..text.len() - 1],
        ] {
            assert_eq!(Format::parse(bad), None, "{bad:?}");
        }
    }
}
