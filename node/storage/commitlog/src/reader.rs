//! Reads the commit log of an earlier run for replay, frame by frame. The rules for torn tails and holes are in
//! `docs/internals/storage-format.md`.
//!
//! A frame that was read is not always durable, and a sync does not always help: after one that failed, the operating
//! system shows bytes that it will never write again. So the frames that no later one calls durable are written once
//! more, in place, and synced, before anything of the log is believed.
//!
//! Cost: one segment in memory at a time; the crc of every frame; the last batch is read and written twice.
//!
//! # Invariants
//! * Sequences come out ascending by one; copies of a frame come out once.
//! * A frame that is known to have been durable comes out or the replay fails. Later frames say so, the engine says so with
//!   every flush, and a damaged header says that somebody has used its segment.
//! * Only an operator can let a replay go on without them, log by log ([`OnMissing::Skip`]).

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cql_types::Uuid;
use encryption::ReadKey;
use node_env::files::{Access, EntryKind, read_all};
use node_env::{File, FileError, FileErrorKind, Files};

use super::cipher;
use super::frame::{self, ALIGN, Frame, Kind};
use super::segment::{HEADER, KEY_BLOCK, LogId, SegmentHeader, decode_key_block, frames_start};
use super::state::FIRST_NUMBER;
use super::{LogLocation, SYNC_LOG_REMOVALS, SYNC_LOG_REPLAY};

/// Operators set the level of these lines by this name.
const LOGGER: &str = "node_storage::commitlog::reader";

/// No segment is longer; a longer file is not ours.
const SEGMENT_MAX: u64 = 2 << 30;

/// Why an old log cannot be replayed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// A file could not be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// Frames that were acknowledged are missing or damaged.
    #[error("commit log {log} has a hole: frame {missing} is missing at byte {offset} of {}, and frame {seen} \
         proves that it was durable; {}", .file.display(), Remedy(.log))]
    Hole {
        /// The log, as its files begin: `0000000007-0001`.
        log: String,
        /// The segment where reading stopped.
        file: PathBuf,
        /// The offset there.
        offset: u64,
        /// The first missing sequence.
        missing: u64,
        /// A later frame that proves it.
        seen: u64,
    },
    /// The end of a log is missing, or all of it: the engine knows that it was longer.
    #[error("commit log {log} ends with frame {last}, but frame {durable} was durable; {}", Remedy(.log))]
    Short {
        /// The log, as its files begin: `0000000007-0001`.
        log: String,
        /// The last frame that is there.
        last: u64,
        /// The last one that is known to have been durable.
        durable: u64,
    },
    /// A log was not done with, and has no files.
    #[error("the files of commit log {log} are missing in {}; {}", .directory.display(), Remedy(.log))]
    Gone {
        /// The log, as its files begin: `0000000007-0001`.
        log: String,
        /// Where they should be.
        directory: PathBuf,
    },
    /// A segment is damaged, and may have held frames that are nowhere else.
    #[error("{} of commit log {log} is damaged: {what}; {}", .file.display(), Remedy(.log))]
    Damaged {
        /// The log, as its files begin: `0000000007-0001`.
        log: String,
        /// The damaged segment.
        file: PathBuf,
        /// The part of it that cannot be read.
        what: &'static str,
    },
    /// A frame checks, but what is in it cannot be understood.
    #[error(
        "frame {sequence} of commit log {log} cannot be read: {what}; was it written by a newer version?"
    )]
    Frame {
        /// The log, as its files begin: `0000000007-0001`.
        log: String,
        /// The frame's sequence number.
        sequence: u64,
        /// The part of the frame that cannot be understood.
        what: String,
    },
    /// A frame writes to a table that was never defined, as far as the node's own tables say.
    #[error(
        "frame {sequence} of commit log {log} writes to table {table}, whose schema was lost with the end of \
         the commit log of the system tables: restore data and commit logs from a backup, replace this node, or start once with \
         --start-without-commitlog {log} to skip the rows of such tables, in one list with any logs that you \
         already name; the files of the log are kept"
    )]
    Undefined {
        /// The log, as its files begin: `0000000007-0001`.
        log: String,
        /// The frame's sequence number.
        sequence: u64,
        /// The table's id.
        table: Uuid,
    },
    /// The node lacks the key of a segment. Nothing is lost, so no option skips it.
    #[error("cannot decrypt {}: {why}", .file.display())]
    Key {
        /// The encrypted segment.
        file: PathBuf,
        /// The cause and its remedy.
        why: String,
    },
    /// A file in a log's folder is not a segment of it.
    #[error("{} is not a segment of this commit log: {what}; move it away", .file.display())]
    NotASegment {
        /// The foreign file.
        file: PathBuf,
        /// The rule for segments that it breaks.
        what: &'static str,
    },
}

/// Advice for an operator whose log is incomplete.
struct Remedy<'a>(&'a str);

impl fmt::Display for Remedy<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "acknowledged writes are lost: restore the file, replace this node, or start once with \
             --start-without-commitlog {} to continue without them, in one list with any logs that you already name",
            self.0
        )
    }
}

/// A segment of an old log.
#[derive(Debug)]
struct OldSegment {
    file: Arc<dyn File>,
    path: PathBuf,
    header: SegmentHeader,
    /// `None` if the segment is plain, or its key block is damaged.
    key: Option<ReadKey>,
}

impl OldSegment {
    fn new(
        location: &LogLocation,
        file: Arc<dyn File>,
        path: PathBuf,
        header: SegmentHeader,
    ) -> Result<Self, ReplayError> {
        let key = if header.is_encrypted {
            read_key(location, &*file, &path)?
        } else {
            None
        };
        Ok(Self {
            file,
            path,
            header,
            key,
        })
    }

    /// The offset of its first frame.
    fn start(&self) -> usize {
        frames_start(self.header.is_encrypted)
    }
}

/// The key of an encrypted segment. A damaged key block matters only once a frame of the segment is needed.
fn read_key(
    location: &LogLocation,
    file: &dyn File,
    path: &Path,
) -> Result<Option<ReadKey>, ReplayError> {
    let missing = |why: String| ReplayError::Key {
        file: path.to_owned(),
        why,
    };
    let Some(keyring) = &location.keyring else {
        let why = "the node has no key; set encryption_key_file or encryption_key_command";
        return Err(missing(why.to_owned()));
    };
    let mut block = [0; KEY_BLOCK];
    file.read_at(HEADER as u64, &mut block)?;
    let key = decode_key_block(&block).map(|header| keyring.read_key(cipher::PURPOSE, &header));
    key.transpose()
        .map_err(|error| missing(format!("{error}; restore the keyring of this node")))
}

/// Up to where the engine knows a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KnownLog {
    /// Frames up to here are in the engine.
    pub flushed: u64,
    /// Frames up to here were durable at the last flush.
    pub durable: u64,
    /// The first segment that was still needed after the last flush; older versions did not note it.
    pub first_segment: Option<u64>,
}

impl KnownLog {
    /// The number from which on no segment may be missing, if anybody knows one.
    fn first_needed(self) -> Option<u64> {
        // Until something is flushed, no segment goes.
        let unflushed = (self.flushed == 0).then_some(FIRST_NUMBER);
        self.first_segment.or(unflushed)
    }
}

/// The treatment of frames that were durable and are not there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnMissing {
    /// The replay fails.
    Fail,
    /// It goes on with the next frame that is there: an operator has said so.
    Skip,
}

/// An old log, being read.
#[derive(Debug)]
pub struct LogReader {
    id: LogId,
    directory: PathBuf,
    on_missing: OnMissing,
    segments: Vec<OldSegment>,
    /// Files of the log without a readable header.
    headerless: Vec<HeaderlessFile>,
    /// Numbers of segments, by the names of files and by their headers.
    numbers: BTreeSet<u64>,
    /// No segment from this one on may be missing.
    first_needed: Option<u64>,
    /// The segment in `bytes`.
    at: usize,
    bytes: Vec<u8>,
    offset: usize,
    next: u64,
    has_ended: bool,
    /// The highest sequence that the engine or some frame calls durable.
    durable: u64,
    /// Where frames begin that were written when the same sequence was durable, from the last that begin at or before
    /// the first frame that nothing calls durable.
    writes: VecDeque<WriteGroup>,
    /// For each segment, the end of the frames that were read.
    ends: Vec<usize>,
}

/// A file of a log whose header does not check.
#[derive(Debug)]
struct HeaderlessFile {
    file: Arc<dyn File>,
    path: PathBuf,
    header: Unreadable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unreadable {
    /// All zero: the machine stopped before the header was durable, and frames are not durable before it.
    NeverWritten,
    /// A header is written whole or not at all, so this one was whole once.
    Damaged,
}

/// The first of some frames that were written together.
#[derive(Clone, Copy, Debug)]
struct WriteGroup {
    sequence: u64,
    durable_before: u64,
    /// Where it is: the segment, and the place in it.
    at: usize,
    offset: usize,
}

/// A frame that checked, without its borrow.
#[derive(Clone, Copy, Debug)]
struct Peeked {
    sequence: u64,
    durable_before: u64,
    kind: Kind,
    /// Bytes of the body.
    body: usize,
    /// Bytes of the frame.
    size: usize,
}

impl LogReader {
    /// Lists the segments of a log and reads their headers; frames up to the flushed one are not needed any more.
    pub fn open(
        location: &LogLocation,
        known: KnownLog,
        on_missing: OnMissing,
    ) -> Result<Self, ReplayError> {
        let mut reader = Self {
            id: location.id,
            directory: location.directory.clone(),
            on_missing,
            segments: Vec::new(),
            headerless: Vec::new(),
            numbers: BTreeSet::new(),
            first_needed: known.first_needed(),
            at: 0,
            bytes: Vec::new(),
            offset: 0,
            next: known.flushed + 1,
            has_ended: false,
            durable: known.durable,
            writes: VecDeque::new(),
            ends: Vec::new(),
        };
        for entry in location.files.list(&location.directory)? {
            if entry.kind != EntryKind::Directory
                && LogId::of_file(&entry.name) == Some(location.id)
            {
                reader.add(location, location.directory.join(&entry.name))?;
            }
        }
        // A recycled segment has its new name before its new header, and neither is durable at once.
        let headers = reader.segments.iter().map(|segment| segment.header.number);
        reader.numbers.extend(headers);
        reader.segments.sort_by_key(|segment| segment.header.number);
        reader.ends = vec![HEADER; reader.segments.len()];
        reader.start()?;
        Ok(reader)
    }

    /// Reads the header of one of the log's files.
    fn add(&mut self, location: &LogLocation, path: PathBuf) -> Result<(), ReplayError> {
        let file = location.files.open(&path, Access::ReadWrite)?;
        self.numbers.extend(number_of(&path));
        let mut head = [0; HEADER];
        let read = file.read_at(0, &mut head)?;
        let Some((header, owner)) = head.get(..read).and_then(SegmentHeader::decode) else {
            let header = if head == [0; HEADER] {
                Unreadable::NeverWritten
            } else {
                Unreadable::Damaged
            };
            if header == Unreadable::Damaged && read < HEADER {
                // A file has its full length before it gets a header.
                self.report(ReplayError::Damaged {
                    log: self.id.to_string(),
                    file: path.clone(),
                    what: "it is shorter than its header",
                })?;
            }
            let recovered_header = match header {
                Unreadable::NeverWritten => None,
                Unreadable::Damaged => header_of_frames(&*file, &path, location.id)?,
            };
            match recovered_header {
                Some(header) => {
                    tracing::warn!(target: LOGGER, file = %path.display(), "commit log segment header is damaged; reading its frames without it");
                    self.segments
                        .push(OldSegment::new(location, file, path, header)?);
                }
                None => self.headerless.push(HeaderlessFile { file, path, header }),
            }
            return Ok(());
        };
        if owner.is_some_and(|owner| owner != location.owner) {
            return Err(ReplayError::NotASegment {
                file: path,
                what: "it belongs to another data directory",
            });
        }
        if header.log != location.id.number() {
            return Err(ReplayError::NotASegment {
                file: path,
                what: "it belongs to another log",
            });
        }
        if file.len()? < header.length {
            self.report(ReplayError::Damaged {
                log: self.id.to_string(),
                file: path.clone(),
                what: "it is shorter than its header says",
            })?;
        }
        self.segments
            .push(OldSegment::new(location, file, path, header)?);
        Ok(())
    }

    /// Something that was durable is missing: the end of the replay, unless an operator has said that it goes on.
    fn report(&self, error: ReplayError) -> Result<(), ReplayError> {
        match self.on_missing {
            OnMissing::Fail => Err(error),
            OnMissing::Skip => {
                tracing::error!(target: LOGGER, %error, "skipping missing commit log frames, as requested");
                Ok(())
            }
        }
    }

    /// The next frame after the flushed position, or `None` at the end: then all of them are durable.
    ///
    /// # Errors
    /// [`ReplayError::Hole`], [`ReplayError::Short`], [`ReplayError::Damaged`], [`ReplayError::File`].
    #[expect(
        clippy::should_implement_trait,
        reason = "a frame borrows from the reader"
    )]
    pub fn next(&mut self) -> Result<Option<Frame<'_>>, ReplayError> {
        loop {
            if self.has_ended {
                return Ok(None);
            }
            let Some(peeked) = self.peek() else {
                self.advance()?;
                continue;
            };
            self.track_durable(peeked);
            let body = self.offset + frame::HEADER;
            self.offset += peeked.size;
            if let Some(end) = self.ends.get_mut(self.at) {
                *end = self.offset;
            }
            if peeked.kind == Kind::End || peeked.sequence < self.next {
                continue; // in the engine already, or a second copy
            }
            self.next = peeked.sequence + 1;
            let Some(length) = self.decrypt(peeked, body)? else {
                continue;
            };
            let Some(body) = self.bytes.get(body..body + length) else {
                unreachable!("peeked frame {} is out of bounds", peeked.sequence)
            };
            return Ok(Some(Frame {
                sequence: peeked.sequence,
                durable_before: peeked.durable_before,
                kind: Kind::Mutations,
                body,
            }));
        }
    }

    /// Decrypts the body at `start` in place if it is encrypted, and returns the length of the plaintext.
    /// `None` if the frame is damaged and an operator has said to skip it.
    fn decrypt(&mut self, frame: Peeked, start: usize) -> Result<Option<usize>, ReplayError> {
        let body = self.bytes.get_mut(start..start + frame.body);
        let (Some(segment), Some(body)) = (self.segments.get(self.at), body) else {
            unreachable!("peeked frame {} is out of bounds", frame.sequence)
        };
        let is_encrypted = frame.kind == Kind::Encrypted;
        // The checksum is right, so a failure here is never a torn write.
        let what = if is_encrypted != segment.header.is_encrypted {
            "a frame and the header disagree on whether it is encrypted"
        } else if !is_encrypted {
            return Ok(Some(frame.body));
        } else if let Some(key) = &segment.key {
            match cipher::decrypt(key, self.id, frame.sequence, frame.durable_before, body) {
                Some(length) => return Ok(Some(length)),
                None => "an encrypted frame was modified or moved",
            }
        } else {
            "its key block cannot be read"
        };
        self.report(ReplayError::Damaged {
            log: self.id.to_string(),
            file: segment.path.clone(),
            what,
        })?;
        Ok(None)
    }

    /// Keeps in mind what the frame at the current place says of durability.
    fn track_durable(&mut self, frame: Peeked) {
        let Peeked {
            sequence,
            durable_before,
            ..
        } = frame;
        let newest = self.writes.back();
        if newest.is_none_or(|last| last.durable_before != durable_before || last.at != self.at) {
            self.writes.push_back(WriteGroup {
                sequence,
                durable_before,
                at: self.at,
                offset: self.offset,
            });
        }
        self.durable = self.durable.max(durable_before);
        while let Some(second) = self.writes.get(1)
            && second.sequence <= self.durable + 1
        {
            self.writes.pop_front();
        }
    }

    /// Writes the frames that nothing calls durable once more, and syncs them.
    fn make_durable(&mut self) -> Result<(), ReplayError> {
        let Some(first) = self.writes.front() else {
            return Ok(());
        };
        let (mut begin, from) = (first.offset, first.at);
        for (segment, &end) in self.segments.iter().zip(&self.ends).skip(from) {
            if end > HEADER {
                if begin <= segment.start() {
                    // The header becomes durable with the first frames.
                    begin = 0;
                }
                let mut bytes = vec![0; end - begin];
                let read = segment.file.read_at(begin as u64, &mut bytes)?;
                bytes.truncate(read);
                segment.file.write_at(begin as u64, &bytes)?;
                segment.file.sync_data(SYNC_LOG_REPLAY)?;
            }
            begin = 0;
        }
        Ok(())
    }

    fn salt(&self) -> u64 {
        self.segments
            .get(self.at)
            .map_or(0, |segment| segment.header.salt)
    }

    /// A frame at the current place that is not beyond the next one.
    fn peek(&self) -> Option<Peeked> {
        let (frame, size) = frame::parse(self.bytes.get(self.offset..)?, self.salt())?;
        let Frame {
            sequence,
            durable_before,
            kind,
            body,
        } = frame;
        (sequence <= self.next).then_some(Peeked {
            sequence,
            durable_before,
            kind,
            body: body.len(),
            size,
        })
    }

    fn start(&mut self) -> Result<(), ReplayError> {
        if self.segments.is_empty() {
            return self.end();
        }
        self.load(0)?;
        match self.peek() {
            Some(_) => Ok(()),
            None => self.advance(),
        }
    }

    fn load(&mut self, at: usize) -> Result<(), ReplayError> {
        let Some(segment) = self.segments.get(at) else {
            return Ok(());
        };
        // One segment in memory, not two.
        self.bytes = Vec::new();
        self.bytes = read_all(&*segment.file, SEGMENT_MAX)?;
        self.at = at;
        self.offset = segment.start();
        Ok(())
    }

    /// The current segment says no more: finds the segment that goes on, or ends, or reports what is missing.
    fn advance(&mut self) -> Result<(), ReplayError> {
        let (stopped_at, stopped_offset) = (self.at, self.offset);
        let mut proof = self.proof_of_hole();
        for at in stopped_at + 1..self.segments.len() {
            self.load(at)?;
            if self.peek().is_some() {
                return Ok(());
            }
            proof = proof.or(self.proof_of_hole());
        }
        if let (Some(seen), Some(segment)) = (proof, self.segments.get(stopped_at)) {
            self.report(ReplayError::Hole {
                log: self.id.to_string(),
                file: segment.path.clone(),
                offset: stopped_offset as u64,
                missing: self.next,
                seen,
            })?;
            return self.skip_hole(stopped_at, stopped_offset);
        }
        self.end()
    }

    /// Goes on with the first frame behind a hole.
    fn skip_hole(&mut self, from: usize, offset: usize) -> Result<(), ReplayError> {
        for at in from..self.segments.len() {
            self.load(at)?;
            if at == from {
                self.offset = offset;
            }
            let is_next =
                |frame: &Frame<'_>| frame.kind != Kind::End && frame.sequence >= self.next;
            let next = self.frames().find(|(_, frame)| is_next(frame));
            if let Some((offset, sequence)) = next.map(|(at, frame)| (at, frame.sequence)) {
                (self.offset, self.next) = (offset, sequence);
                return Ok(());
            }
        }
        self.end()
    }

    /// No segment goes on: either this is where the log ended, or files are damaged or missing.
    fn end(&mut self) -> Result<(), ReplayError> {
        self.has_ended = true;
        self.bytes = Vec::new();
        for HeaderlessFile { file, path, header } in &self.headerless {
            // A segment has its length before the next one is made. If a later one went on, nothing is missing.
            if file.len()? == 0 && number_of(path).is_some_and(|number| self.is_gap(number)) {
                self.report(ReplayError::Damaged {
                    log: self.id.to_string(),
                    file: path.clone(),
                    what: "it is empty, but later segments exist",
                })?;
            }
            let bytes = read_all(&**file, SEGMENT_MAX)?;
            let mut frames = frames(&bytes, HEADER, frame::parse_without_header);
            let is_missing = frames.any(|(_, frame)| match header {
                Unreadable::NeverWritten => frame.durable_before >= self.next,
                Unreadable::Damaged => frame.sequence >= self.next,
            });
            if is_missing {
                self.report(ReplayError::Damaged {
                    log: self.id.to_string(),
                    file: path.clone(),
                    what: "its header cannot be read, and it holds frames that exist nowhere else",
                })?;
            } else if *header == Unreadable::Damaged {
                tracing::warn!(target: LOGGER, file = %path.display(), "commit log segment header is damaged; no frames are missing");
            }
        }
        if let Some(number) = self.missing_segment() {
            self.report(ReplayError::Damaged {
                log: self.id.to_string(),
                file: self.directory.join(self.id.file_name(number)),
                what: "it is missing, but later segments exist",
            })?;
        }
        if self.durable >= self.next {
            self.report(ReplayError::Short {
                log: self.id.to_string(),
                last: self.next - 1,
                durable: self.durable,
            })?;
        }
        self.make_durable()
    }

    /// A segment that may have gone on with the log: it is not there, and later ones, which have no frames, are.
    fn missing_segment(&self) -> Option<u64> {
        let read = self.segments.iter().zip(&self.ends);
        let read = read.filter(|(_, end)| **end > HEADER);
        let last = read.map(|(segment, _)| segment.header.number).max();
        let first = self.first_needed?.max(last.unwrap_or_default());
        let highest = *self.numbers.last()?;
        (first..highest).find(|number| !self.numbers.contains(number))
    }

    /// Whether there are segments behind this number, and none of them went on with the log.
    fn is_gap(&self, number: u64) -> bool {
        let later = self.segments.iter().zip(&self.ends);
        let mut later = later
            .filter(|(segment, _)| segment.header.number > number)
            .peekable();
        later.peek().is_some() && later.all(|(_, end)| *end == HEADER)
    }

    /// Frames that check, from the current place on.
    fn frames(&self) -> impl Iterator<Item = (usize, Frame<'_>)> {
        let salt = self.salt();
        frames(&self.bytes, self.offset, move |bytes| {
            // Almost all places fail at the salt, so look at nothing else first.
            let is_ours = bytes.get(8..16) == Some(&salt.to_le_bytes());
            is_ours.then(|| frame::parse(bytes, salt)).flatten()
        })
    }

    /// The sequence of a valid frame, from the current place on, that was written when the next one was durable.
    fn proof_of_hole(&self) -> Option<u64> {
        let mut frames = self.frames();
        let proof = frames.find(|(_, frame)| frame.durable_before >= self.next);
        proof.map(|(_, frame)| frame.sequence)
    }
}

/// The number of a segment, by the name of its file.
fn number_of(path: &Path) -> Option<u64> {
    let (_, number) = path.file_stem()?.to_str()?.rsplit_once('-')?;
    number.parse().ok()
}

/// What the header of a segment must have said, told by its name and by the frames in it, which check by themselves.
fn header_of_frames(
    file: &dyn File,
    path: &Path,
    log: LogId,
) -> Result<Option<SegmentHeader>, FileError> {
    let bytes = read_all(file, SEGMENT_MAX)?;
    let first = frames(&bytes, HEADER, frame::parse_without_header).next();
    let salt = first.and_then(|(at, _)| frame::u64_at(bytes.get(at..)?, 8));
    let is_encrypted = first.is_some_and(|(_, frame)| frame.kind == Kind::Encrypted);
    Ok(salt
        .zip(number_of(path))
        .map(|(salt, number)| SegmentHeader {
            log: log.number(),
            number,
            salt,
            length: bytes.len() as u64,
            is_encrypted,
        }))
}

/// The frames that `parse` finds in the bytes of a segment from an offset on, and where they are.
fn frames<'a>(
    bytes: &'a [u8],
    mut at: usize,
    parse: impl Fn(&'a [u8]) -> Option<(Frame<'a>, usize)>,
) -> impl Iterator<Item = (usize, Frame<'a>)> {
    std::iter::from_fn(move || {
        while let Some(rest) = bytes.get(at..)
            && rest.len() >= frame::HEADER
        {
            if let Some((frame, size)) = parse(rest) {
                let found = at;
                at += size;
                return Some((found, frame));
            }
            at += ALIGN;
        }
        None
    })
}

/// The suffix given to a file of a damaged log, once the log was replayed without what is missing.
pub(crate) const ASIDE: &str = ".damaged";

/// The logs in a folder, by id; a folder that is missing has none.
pub fn list_logs(files: &dyn Files, folder: &Path) -> Result<Vec<LogId>, FileError> {
    list(files, folder, LogId::of_file)
}

/// As [`list_logs`], those that were set aside.
pub fn list_logs_aside(files: &dyn Files, folder: &Path) -> Result<Vec<LogId>, FileError> {
    list(files, folder, |name| {
        LogId::of_file(name.strip_suffix(ASIDE)?)
    })
}

fn list(
    files: &dyn Files,
    folder: &Path,
    of_file: impl Fn(&str) -> Option<LogId>,
) -> Result<Vec<LogId>, FileError> {
    let mut logs = match files.list(folder) {
        Ok(entries) => entries
            .iter()
            .filter_map(|entry| of_file(&entry.name))
            .collect::<Vec<_>>(),
        Err(error) if error.kind == FileErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(error),
    };
    logs.sort_unstable();
    logs.dedup();
    Ok(logs)
}

/// Removes the segments of logs that are in the engine.
pub fn remove_logs(files: &dyn Files, folder: &Path, logs: &[LogId]) -> Result<(), FileError> {
    for entry in files.list(folder)? {
        if LogId::of_file(&entry.name).is_some_and(|id| logs.contains(&id)) {
            files.remove(&folder.join(&entry.name))?;
        }
    }
    Ok(())
}

/// Gives the segments of damaged logs names that no replay looks at, durably.
pub fn set_aside_logs(files: &dyn Files, folder: &Path, logs: &[LogId]) -> Result<(), FileError> {
    for entry in files.list(folder)? {
        if LogId::of_file(&entry.name).is_some_and(|id| logs.contains(&id)) {
            let aside = folder.join(format!("{}{ASIDE}", entry.name));
            files.rename(&folder.join(&entry.name), &aside)?;
        }
    }
    files.sync_dir(folder, SYNC_LOG_REMOVALS)
}
