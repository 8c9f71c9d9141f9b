//! The manifest: the file that says what a database consists of.
//!
//! It begins with a snapshot, and each commit appends a record of edits. Its room is allocated when
//! it is made, so that a discard works on a full disk. A log that has outgrown its snapshot is
//! replaced by a new file. A large snapshot is written ahead of that, while records still go to the
//! old file; they are copied to the new one before it takes the name.

mod cipher;
mod edits;
mod log;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use backend::{Error, Keyring};
use encryption::DOCUMENT_OVERHEAD;

use self::cipher::Tag;
use self::edits::{Replay, encode_snapshot};
pub(crate) use self::edits::{encode_edit, repeat_losses};
use self::log::{
    ENCRYPTED_FORMAT_VERSION, FORMAT_VERSION, FRAME_BYTES, HEADER_BYTES, Header, PAGE_BYTES, Repair,
};
use crate::data_files::DataFiles;
use crate::file_names::{MANIFEST, NEW_MANIFEST};
use crate::file_system::{FileSystem, ReadFile, WriteFile};
use crate::real_files::RealFileSystem;
use crate::table::TableCache;
use crate::version::Version;

/// The log may grow by the size of its snapshot and this much. As much again is kept in reserve for
/// the time when no new file can be made.
const ROOM_BYTES: usize = 30 << 10;

/// [`Manifest::erase_room`] writes no more, since a full copy-on-write file system needs space even to overwrite.
const ERASED_BYTES_MAX: usize = 32 << 10;

/// A manifest is read in parts of this size.
const READ_BYTES: usize = 128 << 10;

/// The writer of a directory's manifest.
pub(crate) struct Manifest {
    file_system: Arc<dyn FileSystem>,
    directory: PathBuf,
    keyring: Option<Arc<Keyring>>,
    /// `None` if there is no manifest, if it is not known which file has that name, or if that file
    /// is in the clear although there is a keyring.
    current: Option<Current>,
    /// Whether this process has made the names of the manifest and of its directory durable.
    is_name_durable: bool,
    is_directory_durable: bool,
    /// The damage that was found at open, until a verification reports it.
    findings: Vec<String>,
    /// Counts the files that it has begun under the name [`NEW_MANIFEST`]. Each takes it from the one before.
    new_files: u64,
    /// The edits that were appended since the snapshot of a [`Rollover`] that is in progress.
    edits_since_snapshot: Option<Vec<u8>>,
    /// Whether the file may have records of SSTables that are gone, and so their first and last keys.
    has_history: bool,
}

/// A new file, whose snapshot can be written without access to the [`Manifest`].
pub(crate) struct Rollover {
    number: u64,
    file: Box<dyn WriteFile>,
    keyring: Option<Arc<Keyring>>,
    format_version: u64,
}

/// What has become of a [`Rollover`].
pub(crate) struct WrittenSnapshot {
    number: u64,
    file: io::Result<Current>,
}

struct Current {
    /// It is opened for the first write.
    file: Option<Box<dyn WriteFile>>,
    half_bytes: usize,
    end: usize,
    /// A new file is made when the log would grow beyond this.
    rollover_at: usize,
    /// From here on a [`Rollover`] is due, unless the snapshot is small or one has begun.
    early_rollover_at: Option<usize>,
    /// That of the last record, if the records are encrypted.
    last_tag: Tag,
    repairs: VecDeque<Repair>,
}

impl Manifest {
    /// The writer for a directory that has no manifest. It makes one when it is first needed.
    pub(crate) fn absent(files: &DataFiles, directory: &Path) -> Self {
        Self {
            file_system: Arc::clone(&files.file_system),
            directory: directory.to_owned(),
            keyring: files.cache.keyring.clone(),
            current: None,
            is_name_durable: false,
            is_directory_durable: false,
            findings: Vec::new(),
            new_files: 0,
            edits_since_snapshot: None,
            has_history: true,
        }
    }

    /// Reads the manifest of a directory, and repairs what a crash or damage did to one of its copies.
    pub(crate) fn open(files: &DataFiles) -> Result<(Self, Version), Error> {
        let mut manifest = Self::absent(files, &files.directory);
        let path = manifest.path();
        let (bytes, header) = manifest.read(files.file_system.open(&path))?;
        let log = log::parse(&bytes, header).map_err(|offset| damaged_twice(&path, offset))?;
        let mut replay = Replay::new(files);
        let mut apply = |offset: usize, edits: &[u8]| {
            replay.apply(edits).map_err(|misfit| Error::Corrupt {
                what: format!("{}, record at offset {offset}: {misfit}", path.display()),
            })
        };
        if header.format_version == FORMAT_VERSION {
            for &(offset, edits) in &log.records {
                apply(offset, edits)?;
            }
        } else if let Some(keyring) = &manifest.keyring {
            cipher::decrypt_each(keyring, &path, &log.records, apply)?;
        } else {
            return Err(Error::wrong_key(format!(
                "{} is encrypted, but no key was given; give the key that it was written with",
                path.display()
            )));
        }
        let findings = log
            .damaged
            .iter()
            .map(|offset| damaged_once(&path, *offset));
        manifest.findings = findings.collect();
        if header.format_version != manifest.format_version() {
            return Ok((manifest, replay.version));
        }
        let needs_repair = !log.repairs.is_empty();
        let snapshot_bytes = log.records.first().map_or(0, |(_, record)| record.len());
        manifest.current = Some(Current {
            file: None,
            half_bytes: bytes.len() / 2,
            end: log.end,
            rollover_at: (2 * snapshot_bytes + ROOM_BYTES).min(bytes.len() / 2),
            early_rollover_at: early_rollover_at(snapshot_bytes),
            last_tag: cipher::tag_of(log.records.last().map(|it| it.1).unwrap_or_default()),
            repairs: log.repairs.into(),
        });
        // Nobody may read what a loss of power could still take back. Other repairs can wait.
        if needs_repair
            && let Err(error) = manifest.settle(&replay.version)
            && log.is_tail_unsynced
        {
            return Err(error);
        }
        Ok((manifest, replay.version))
    }

    /// Replaces the file that [`Self::open`] has read, if it is in the clear although there is a keyring.
    pub(crate) fn encrypt(&mut self, version: &Version) -> Result<(), Error> {
        if self.keyring.is_some() && self.current.is_none() {
            self.settle(version)?;
        }
        Ok(())
    }

    /// Makes the next write or removal of a file begin by zeroing the room behind the log. The page
    /// cache may show zeros where the disk still has a record of a process whose syncs failed.
    pub(crate) fn erase_room(&mut self) {
        if let Some(current) = &mut self.current {
            let bytes = vec![0; (current.half_bytes - current.end).min(ERASED_BYTES_MAX)];
            for offset in [current.half_bytes + current.end, current.end] {
                let bytes = bytes.clone();
                current.repairs.push_back(Repair { offset, bytes });
            }
        }
    }

    /// Whether the disk is known to hold just the last version that was appended.
    pub(crate) fn is_settled(&self) -> bool {
        let is_repaired = self
            .current
            .as_ref()
            .is_some_and(|it| it.repairs.is_empty());
        is_repaired && self.is_name_durable && self.is_directory_durable
    }

    /// Makes the disk hold just `version`, the last that was appended.
    pub(crate) fn settle(&mut self, version: &Version) -> Result<(), Error> {
        let settled = match self.repair() {
            Ok(()) => self.sync_names(),
            Err(_) => self.roll_over(version, Some(0)),
        };
        settled.map_err(writing)
    }

    /// Durably appends a record of edits to `version`, the last that was appended.
    ///
    /// # Errors
    /// [`Error::Io`]. The record may be on the disk until the manifest [is settled](Self::is_settled).
    pub(crate) fn append(&mut self, version: &Version, edits: &[u8]) -> Result<(), Error> {
        self.settle(version)?;
        let overhead = self.keyring.as_ref().map_or(0, |_| DOCUMENT_OVERHEAD);
        let bytes = FRAME_BYTES + edits.len() + overhead;
        if self
            .current
            .as_ref()
            .is_some_and(|it| it.end + bytes > it.rollover_at)
            && let Err(error) = self.roll_over(version, Some(bytes))
        {
            let is_settled = self.is_settled();
            match &mut self.current {
                Some(current) if is_settled && current.end + bytes <= current.half_bytes => {
                    current.rollover_at = current.end + (current.half_bytes - current.end) / 8;
                }
                Some(_) | None => return Err(writing(error)),
            }
        }
        let path = self.path();
        let Some(current) = &mut self.current else {
            unreachable!("a settled manifest has a file");
        };
        let (framed, tag) = current.next_record(self.keyring.as_deref(), edits);
        assert_eq!(
            framed.len(),
            bytes,
            "a record has another length than planned"
        );
        for offset in [current.end, current.half_bytes + current.end] {
            if let Err(error) = current.write(&*self.file_system, &path, offset, &framed) {
                // The second copy goes first, or a crash would leave what looks like damage.
                let offsets = [current.half_bytes + current.end, current.end];
                let written = offsets.into_iter().filter(|written| *written <= offset);
                current.repairs.extend(written.map(|offset| Repair {
                    offset,
                    bytes: vec![0; bytes],
                }));
                // If this fails too, the next write or removal of a file tries again.
                self.repair().ok();
                return Err(writing(error));
            }
        }
        current.end += bytes;
        current.last_tag = tag;
        self.has_history = true;
        if let Some(kept) = &mut self.edits_since_snapshot {
            kept.extend_from_slice(edits);
        }
        Ok(())
    }

    pub(crate) fn is_rollover_due(&self) -> bool {
        let is_due = |it: &Current| it.early_rollover_at.is_some_and(|at| it.end >= at);
        self.current.as_ref().is_some_and(is_due)
    }

    /// Makes a new file due if the present one has history.
    pub(crate) fn drop_history(&mut self) {
        let is_wanted = self.has_history && self.edits_since_snapshot.is_none();
        if let Some(current) = self.current.as_mut().filter(|_| is_wanted) {
            current.early_rollover_at = Some(0);
        }
    }

    /// Begins a new file if that is due. It must get the version that was last appended.
    pub(crate) fn begin_rollover(&mut self) -> Option<Rollover> {
        if !self.is_rollover_due() {
            return None;
        }
        self.current.as_mut()?.early_rollover_at = None;
        let rollover = self.create().ok()?;
        self.edits_since_snapshot = Some(Vec::new());
        Some(rollover)
    }

    /// Goes on in the new file, or else removes it. Either way nothing that was appended is lost.
    pub(crate) fn finish_rollover(&mut self, written: WrittenSnapshot) {
        if written.number != self.new_files {
            return;
        }
        let edits = self.edits_since_snapshot.take();
        let has_no_edits = edits.as_ref().is_some_and(Vec::is_empty);
        let completed = written.file.ok().zip(edits).and_then(|(mut new, edits)| {
            new.catch_up(self.keyring.as_deref(), &edits).ok()?;
            Some(new)
        });
        // The next write settles what a failure leaves, and the next open removes the file.
        match completed {
            Some(new) => (self.switch_to(new).ok()).inspect(|()| self.has_history = !has_no_edits),
            None => self
                .file_system
                .remove(&self.directory.join(NEW_MANIFEST))
                .ok(),
        };
    }

    /// Durably writes the manifest of a checkpoint, which gets no room that it may never use.
    pub(crate) fn write_checkpoint(mut self, version: &Version) -> Result<(), Error> {
        self.roll_over(version, None).map_err(writing)
    }

    /// Checks the file, and returns a line for each damaged place. A damaged copy is restored,
    /// and a file that has no intact copy is replaced.
    pub(crate) fn verify(&mut self, version: &Version) -> Result<Vec<String>, Error> {
        let Some(end) = self.current.as_ref().map(|current| current.end) else {
            return Ok(Vec::new());
        };
        self.repair().map_err(writing)?;
        let path = self.path();
        let file = self.file_system.open_direct(&path);
        let found = self.read(file).and_then(|(bytes, header)| {
            let log = log::parse(&bytes, header).map_err(|offset| damaged_twice(&path, offset))?;
            if log.end != end {
                return Err(damaged_twice(&path, log.end));
            }
            if let Some(keyring) = &self.keyring
                && (header.format_version != ENCRYPTED_FORMAT_VERSION
                    || cipher::decrypt_each(keyring, &path, &log.records, |_, _| Ok(())).is_err())
            {
                let what = format!("{} fails authentication", path.display());
                return Err(Error::Corrupt { what });
            }
            // No write is in progress, so an incomplete copy of the last record is damage too.
            let last = log.records.last().filter(|_| log.is_tail_unsynced);
            let last = last.map(|(offset, _)| bytes.len() / 2 + offset);
            let offsets = log.damaged.into_iter().chain(last);
            let findings = offsets.map(|offset| damaged_once(&path, offset));
            Ok((Vec::from_iter(findings), log.repairs))
        });
        let (mut findings, repairs) = match found {
            Ok((findings, repairs)) => (findings, Some(repairs)),
            Err(Error::Corrupt { what } | Error::Format { what }) => (vec![what], None),
            Err(Error::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                (vec![format!("{} is missing", path.display())], None)
            }
            Err(error) => return Err(error),
        };
        match (&mut self.current, repairs) {
            // Repairs need no room, so discards go on working on a full disk.
            (Some(current), Some(repairs)) => current.repairs.extend(repairs),
            // Records must not go on into a file that the next open would refuse.
            (current, _) => *current = None,
        }
        if let Err(error) = self.settle(version) {
            findings.push(format!("{} could not be replaced: {error}", path.display()));
        }
        findings.append(&mut self.findings);
        Ok(findings)
    }

    pub(crate) fn close(&mut self) {
        self.edits_since_snapshot = None;
        if let Some(current) = &mut self.current {
            current.file = None;
        }
    }

    fn path(&self) -> PathBuf {
        self.directory.join(MANIFEST)
    }

    /// The version of the files that it writes.
    fn format_version(&self) -> u64 {
        match self.keyring {
            Some(_) => ENCRYPTED_FORMAT_VERSION,
            None => FORMAT_VERSION,
        }
    }

    /// Reads the file, once a header has vouched for its size.
    fn read(&self, file: io::Result<Arc<dyn ReadFile>>) -> Result<(Vec<u8>, Header), Error> {
        let path = self.path();
        let reading = |error| Error::io("read the manifest", error);
        let corrupt = |why: &str| Error::Corrupt {
            what: format!("{} {why}", path.display()),
        };
        let file = file.map_err(reading)?;
        let size = file.size().map_err(reading)?;
        let header_at = |offset| {
            let mut bytes = [0; HEADER_BYTES];
            match file.read_at(offset, &mut bytes) {
                Ok(()) => Ok(Header::decode(&bytes)),
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
                Err(error) => Err(reading(error)),
            }
        };
        let header = match header_at(0) {
            Ok(Some(header)) => Some(header),
            Ok(None) | Err(_) => header_at(size / 2)?,
        };
        let header = header.ok_or_else(|| corrupt("has no valid header"))?;
        if !(FORMAT_VERSION..=ENCRYPTED_FORMAT_VERSION).contains(&header.format_version) {
            let what = format!(
                "{} has format version {}, and this release reads versions up to \
                 {ENCRYPTED_FORMAT_VERSION}; use the release that wrote it",
                path.display(),
                header.format_version
            );
            return Err(Error::Format { what });
        }
        let expected = header.half_bytes.saturating_mul(2);
        if size != expected {
            return Err(corrupt(&format!("has {size} bytes instead of {expected}")));
        }
        let mut bytes = vec![0; usize::try_from(size).map_err(|_| corrupt("is too large"))?];
        if read_written_parts(&*file, &mut bytes).is_err() {
            read_around_bad_pages(|offset, out| file.read_at(offset, out), &mut bytes)
                .map_err(reading)?;
        }
        Ok((bytes, header))
    }

    fn repair(&mut self) -> io::Result<()> {
        let path = self.path();
        let current = self.current.as_mut().ok_or(io::ErrorKind::NotFound)?;
        while let Some(repair) = current.repairs.pop_front() {
            let written = current.write(&*self.file_system, &path, repair.offset, &repair.bytes);
            written.inspect_err(|_| current.repairs.push_front(repair))?;
        }
        Ok(())
    }

    fn sync_names(&mut self) -> io::Result<()> {
        if !self.is_name_durable {
            self.file_system.sync_directory(&self.directory)?;
            self.is_name_durable = true;
        }
        if let Some(parent) = self
            .directory
            .parent()
            .filter(|_| !self.is_directory_durable)
        {
            self.file_system.sync_directory(parent)?;
        }
        self.is_directory_durable = true;
        Ok(())
    }

    /// Replaces the file by one that has a snapshot of `version`. With `next_bytes`, it has room for
    /// a record of that size and a log behind it.
    fn roll_over(&mut self, version: &Version, next_bytes: Option<usize>) -> io::Result<()> {
        let written = self
            .create()?
            .write_snapshot(encode_snapshot(version), next_bytes);
        let new = self.directory.join(NEW_MANIFEST);
        self.switch_to(written.inspect_err(|_| drop(self.file_system.remove(&new)))?)
    }

    /// Begins a new file, which ends any rollover that is in progress.
    fn create(&mut self) -> io::Result<Rollover> {
        self.new_files += 1;
        self.edits_since_snapshot = None;
        let new = self.directory.join(NEW_MANIFEST);
        let created = self.file_system.create(&new).or_else(|error| {
            self.file_system.remove(&new).map_err(|_| error)?;
            self.file_system.create(&new)
        });
        Ok(Rollover {
            number: self.new_files,
            file: created?,
            keyring: self.keyring.clone(),
            format_version: self.format_version(),
        })
    }

    /// Gives the new file, which is durable, the name of the manifest.
    fn switch_to(&mut self, new: Current) -> io::Result<()> {
        (self.current, self.is_name_durable) = (None, false);
        let name = self.directory.join(NEW_MANIFEST);
        self.file_system.rename(&name, &self.path())?;
        self.current = Some(new);
        self.sync_names()
    }
}

impl Rollover {
    /// Durably writes the snapshot, and does not pin the files of the version meanwhile.
    pub(crate) fn write(self, version: Arc<Version>) -> WrittenSnapshot {
        let snapshot = encode_snapshot(&version);
        drop(version);
        WrittenSnapshot {
            number: self.number,
            file: self.write_snapshot(snapshot, Some(0)),
        }
    }

    fn write_snapshot(
        self,
        mut snapshot: Vec<u8>,
        next_bytes: Option<usize>,
    ) -> io::Result<Current> {
        if let Some(keyring) = &self.keyring {
            snapshot = cipher::encrypt(keyring, HEADER_BYTES, &Tag::default(), &snapshot);
        }
        let last_tag = cipher::tag_of(&snapshot);
        let early_rollover_at = early_rollover_at(snapshot.len());
        let end = HEADER_BYTES + FRAME_BYTES + snapshot.len();
        let room = next_bytes.map_or(0, |next| snapshot.len() + next + ROOM_BYTES);
        let half_bytes = (end + 2 * room).next_multiple_of(PAGE_BYTES);
        let header = Header {
            format_version: self.format_version,
            half_bytes: half_bytes as u64,
        };
        let mut half = log::frame(HEADER_BYTES, &snapshot);
        drop(snapshot);
        half.splice(..0, header.encode());
        let mut file = self.file;
        file.allocate(2 * header.half_bytes)?;
        file.write_at(0, &half)?;
        file.write_at(header.half_bytes, &half)?;
        file.sync()?;
        Ok(Current {
            file: Some(file),
            half_bytes,
            end,
            rollover_at: end + room,
            early_rollover_at,
            last_tag,
            repairs: VecDeque::new(),
        })
    }
}

/// Leaves an eighth of the log's room for the records that come while the next snapshot is written.
/// A small snapshot takes no longer than a record, and so is not written ahead.
fn early_rollover_at(snapshot_bytes: usize) -> Option<usize> {
    let room = snapshot_bytes + ROOM_BYTES;
    (snapshot_bytes >= ROOM_BYTES).then_some(snapshot_bytes + room - room / 8)
}

impl Current {
    /// The bytes that store `edits` at the end of the log, and their tag.
    fn next_record(&self, keyring: Option<&Keyring>, edits: &[u8]) -> (Vec<u8>, Tag) {
        let record: Cow<'_, [u8]> = match keyring {
            Some(keyring) => Cow::Owned(cipher::encrypt(keyring, self.end, &self.last_tag, edits)),
            None => Cow::Borrowed(edits),
        };
        (log::frame(self.end, &record), cipher::tag_of(&record))
    }

    /// Durably appends to a new file. No open reads that yet, so both copies share a sync.
    fn catch_up(&mut self, keyring: Option<&Keyring>, edits: &[u8]) -> io::Result<()> {
        if edits.is_empty() {
            return Ok(());
        }
        let (framed, tag) = self.next_record(keyring, edits);
        let fits = self.end + framed.len() <= self.rollover_at;
        let file = self.file.as_mut().filter(|_| fits);
        let file = file.ok_or(io::ErrorKind::FileTooLarge)?;
        for offset in [self.end, self.half_bytes + self.end] {
            file.write_at(offset as u64, &framed)?;
        }
        file.sync()?;
        (self.end, self.last_tag) = (self.end + framed.len(), tag);
        Ok(())
    }

    /// Writes and syncs bytes.
    fn write(
        &mut self,
        file_system: &dyn FileSystem,
        path: &Path,
        offset: usize,
        bytes: &[u8],
    ) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => self.file.insert(file_system.open_for_writing(path)?),
        };
        file.write_at(offset as u64, bytes)?;
        file.sync()
    }
}

/// Fills zeroed memory from a file. Most of a manifest is unused room, whose pages stay untouched and so
/// take no memory.
fn read_written_parts(file: &dyn ReadFile, bytes: &mut [u8]) -> io::Result<()> {
    let mut buffer = vec![0; READ_BYTES.min(bytes.len())];
    for (offset, part) in (0..).step_by(READ_BYTES).zip(bytes.chunks_mut(READ_BYTES)) {
        let read = buffer.split_at_mut(part.len()).0;
        file.read_at(offset, read)?;
        if read != part {
            part.copy_from_slice(read);
        }
    }
    Ok(())
}

/// Reads page by page. A page that the disk refuses becomes zeros, so that it is restored like other
/// damage, unless the disk refuses its copy too.
fn read_around_bad_pages(
    read: impl Fn(u64, &mut [u8]) -> io::Result<()>,
    bytes: &mut [u8],
) -> io::Result<()> {
    let (size, half_bytes) = (bytes.len() as u64, bytes.len() as u64 / 2);
    for (offset, page) in (0..).step_by(PAGE_BYTES).zip(bytes.chunks_mut(PAGE_BYTES)) {
        if read(offset, page).is_err() {
            read((offset + half_bytes) % size, page)?;
            page.fill(0);
        }
    }
    Ok(())
}

fn writing(error: io::Error) -> Error {
    Error::io("write the manifest", error)
}

fn damaged_twice(path: &Path, offset: usize) -> Error {
    Error::Corrupt {
        what: format!(
            "both copies of the record at offset {offset} of {}",
            path.display()
        ),
    }
}

fn damaged_once(path: &Path, offset: usize) -> String {
    let path = path.display();
    format!(
        "{path}: the copy at offset {offset} was damaged; the other is whole, so nothing is lost"
    )
}

/// Decodes `bytes` as a manifest and as a record of edits, for the fuzzer.
///
/// # Panics
/// A decoder has a fault.
pub fn fuzz(bytes: &[u8]) {
    // A replay opens no file.
    let file_system: Arc<dyn FileSystem> = Arc::new(RealFileSystem);
    let cache = TableCache::new(Arc::clone(&file_system), 0, None, None);
    let files = &DataFiles::new(file_system, Path::new(""), cache);
    let header = Header {
        format_version: FORMAT_VERSION,
        half_bytes: bytes.len() as u64 / 2,
    };
    if let Ok(log) = log::parse(bytes, header) {
        assert!(log.end <= bytes.len().div_ceil(2));
    }
    let mut replay = Replay::new(files);
    if replay.apply(bytes).is_ok() {
        let snapshot = encode_snapshot(&replay.version);
        let mut again = Replay::new(files);
        assert_eq!(again.apply(&snapshot), Ok(()));
        assert_eq!(encode_snapshot(&again.version), snapshot);
    }
}
