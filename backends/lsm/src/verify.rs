//! Verification: every byte of every file against the checksum that the manifest keeps.
//!
//! The `fjall` engine has the same files, and uses this too.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use backend::page_cache::DirectFile;
use backend::{Bytes, Error, LiveFile, VerifyReport};
use lsm_tree::Table;
use xxhash_rust::xxh3::Xxh3;

use crate::error::is_unreadable;
use crate::losses::Losses;
use crate::manifest;
use crate::view::table_bytes;

/// How much is read before looking whether to stop.
const CHUNK_BYTES: usize = 256 * 1024;

/// Has the checksums of salvaged files, one a line, since the manifest keeps those of the old ones.
pub(crate) const CHECKSUMS_FILE: &str = "salvaged";

/// The directory of an engine, and that of its tree.
pub type Directories<'a> = (&'a Path, &'a Path);

/// The tree numbers its tables from 0, which stands for the manifest.
fn number_of(table: &Table) -> u64 {
    table.id() + 1
}

/// As [`backend::Engine::live_files`].
pub fn live_files<'a>(tables: impl Iterator<Item = &'a Table>) -> Vec<LiveFile> {
    let files = tables.map(|table| {
        let keys = &table.metadata.key_range;
        let keys = Bytes::copy_from_slice(keys.min())..[keys.max(), &[0][..]].concat().into();
        LiveFile::new(number_of(table), table_bytes(table), keys)
    });
    files.chain([LiveFile::rest(0)]).collect()
}

/// Checks the manifest and all tables, and reports the known losses too.
///
/// # Errors
/// [`Error::Io`] if a file cannot be read.
pub fn verify<'a>(
    directories: Directories<'_>,
    tables: impl Iterator<Item = &'a Table>,
    losses: &Losses,
    cancel: &AtomicBool,
    on_read: &mut dyn FnMut(u64),
) -> Result<VerifyReport, Error> {
    let mut report = verify_manifest(directories.1)?;
    let lost = losses.list();
    report.damage.extend(lost.iter().map(ToString::to_string));
    for table in tables.take_while(|_| !cancel.load(Ordering::Relaxed)) {
        let found = TableCheck::open(directories.0, table)?.run(losses, cancel, on_read)?;
        report.entries += found.entries;
        report.bytes += found.bytes;
        report.damage.extend(found.damage);
    }
    report.complete = !cancel.load(Ordering::Relaxed);
    Ok(report)
}

/// Checks the manifest of a tree that must exist, before it is opened. The tree ignores the checksum that it has stored.
///
/// # Errors
/// [`Error::Corrupt`] if it is damaged or missing; [`Error::Io`] if it cannot be read.
pub fn check_manifest(tree_directory: &Path) -> Result<(), Error> {
    let current = manifest::read(tree_directory)?;
    current.map(drop).ok_or_else(|| Error::Corrupt {
        what: format!("{} has no manifest", tree_directory.display()),
    })
}

/// Checks the manifest of an open tree before a checkpoint copies it.
///
/// # Errors
/// [`Error::Corrupt`] if it is damaged; [`Error::Io`] if it cannot be read.
pub fn check_live_manifest(tree_directory: &Path) -> Result<(), Error> {
    manifest::verify(tree_directory)
}

/// Whether the file of a table is not on the disk as it was written.
pub(crate) fn fails_checksum(directory: &Path, table: &Table) -> Result<bool, Error> {
    let check = TableCheck::open(directory, table)?;
    match check.checksum(&AtomicBool::new(false), &mut |_| {}) {
        // While the list of salvaged files cannot be read, a new file would fail too.
        Ok(found) => Ok(found.is_some_and(|sum| {
            sum != check.checksum && matches!(is_salvaged(directory, sum), Ok(false))
        })),
        Err(error) if is_unreadable(&error) => Ok(true),
        Err(error) => Err(verifying(error)),
    }
}

/// Whether a salvage has written a file with this checksum.
fn is_salvaged(directory: &Path, checksum: u128) -> io::Result<bool> {
    match fs::read(directory.join(CHECKSUMS_FILE)) {
        // A damaged line must not hide the others, or their tables would be rewritten without end.
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).contains(&format!("{checksum:032x}"))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

fn verify_manifest(tree_directory: &Path) -> Result<VerifyReport, Error> {
    let damage = match manifest::verify(tree_directory) {
        Err(Error::Corrupt { what }) => vec![what],
        verified => verified.map(|()| Vec::new())?,
    };
    Ok(VerifyReport {
        damage,
        complete: true,
        ..VerifyReport::default()
    })
}

/// The verification of one live file. It holds no part of the tree, so its pauses delay neither a salvage nor the removal
/// of other files.
pub struct FileCheck(Subject);

enum Subject {
    Manifest { tree_directory: PathBuf },
    Table(TableCheck),
    Gone,
}

impl FileCheck {
    /// Begins [`backend::Engine::verify_file`].
    ///
    /// # Errors
    /// [`Error::Io`] if the file cannot be opened.
    pub fn open<'a>(
        (directory, tree_directory): Directories<'_>,
        mut tables: impl Iterator<Item = &'a Table>,
        number: u64,
    ) -> Result<Self, Error> {
        let subject = match tables.find(|table| number_of(table) == number) {
            Some(table) => Subject::Table(TableCheck::open(directory, table)?),
            None if number == LiveFile::REST => Subject::Manifest {
                tree_directory: tree_directory.to_owned(),
            },
            None => Subject::Gone,
        };
        Ok(Self(subject))
    }

    /// Reads the file.
    ///
    /// # Errors
    /// [`Error::Io`] if it cannot be read.
    pub fn run(
        self,
        losses: &Losses,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        match self.0 {
            Subject::Manifest { tree_directory } => verify_manifest(&tree_directory),
            Subject::Table(table) => table.run(losses, cancel, on_read),
            Subject::Gone => Ok(VerifyReport {
                complete: true,
                ..VerifyReport::default()
            }),
        }
    }
}

struct TableCheck {
    file: DirectFile,
    /// The engine's.
    directory: PathBuf,
    /// Names the file and its keys.
    name: String,
    checksum: u128,
    entries: u64,
}

impl TableCheck {
    fn open(directory: &Path, table: &Table) -> Result<Self, Error> {
        let keys = &table.metadata.key_range;
        Ok(Self {
            file: DirectFile::open(&table.path).map_err(verifying)?,
            directory: directory.to_owned(),
            name: format!(
                "file {} with keys {} to {}",
                table.path.display(),
                keys.min().escape_ascii(),
                keys.max().escape_ascii()
            ),
            checksum: table.checksum().into_u128(),
            entries: table.metadata.item_count,
        })
    }

    fn run(
        &self,
        losses: &Losses,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        let mut report = VerifyReport::default();
        let found = self.checksum(cancel, &mut |bytes| {
            report.bytes += bytes;
            on_read(bytes);
        });
        let is_listed = |sum| is_salvaged(&self.directory, sum).unwrap_or(false);
        let fault = match found {
            Ok(None) => return Ok(report),
            Ok(Some(sum)) if sum == self.checksum || is_listed(sum) => None,
            Ok(Some(_)) => Some("has a checksum mismatch"),
            Err(error) if is_unreadable(&error) => Some("cannot be read from the disk"),
            Err(error) => return Err(verifying(error)),
        };
        if let Some(fault) = fault {
            // So that the next compaction isolates it, and repair can restore it.
            losses.damaged.store(true, Ordering::Release);
            report.damage.push(format!("{} {fault}", self.name));
        } else {
            report.entries = self.entries;
        }
        report.complete = true;
        Ok(report)
    }

    /// `None` when cancelled.
    fn checksum(
        &self,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> io::Result<Option<u128>> {
        let (size, mut chunk, mut hash) = (self.file.size()?, Vec::new(), Xxh3::new());
        for offset in (0..size).step_by(CHUNK_BYTES) {
            if cancel.load(Ordering::Relaxed) {
                return Ok(None);
            }
            let rest = usize::try_from(size - offset).unwrap_or(CHUNK_BYTES);
            chunk.resize(rest.min(CHUNK_BYTES), 0);
            self.file.read_at(offset, &mut chunk)?;
            hash.update(&chunk);
            on_read(chunk.len() as u64);
        }
        Ok(Some(hash.digest128()))
    }
}

fn verifying(error: io::Error) -> Error {
    Error::io("verify a table", error)
}
