//! Data lost to damage: ranges of keys whose values cannot be read any more.
//!
//! A table with a damaged block is replaced by one with what can be read of it, so that compactions go on; see
//! [`salvage`](crate::salvage). What was in the block is gone, and nobody may be told that it never was. So the ranges are kept
//! in a file, `lost`, one a line: the newest sequence number that is concerned, the table, first key, and the key behind the last.
//! Repair removes the ranges that it has restored from other replicas.
//! An operator who has restored the rows, or does without them, removes the file while the node is stopped.
//!
//! Release 0.5 would refuse a checksum, so the file has the list three times, and two equal copies correct the third.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::{Bound, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::directory::sync_directory;
use backend::{Direction, Error};
use lsm_tree::SeqNo;
use parking_lot::Mutex;

use crate::discards::KeyRange;
use crate::error::is_damage;

pub(crate) const LOST_FILE: &str = "lost";

/// How often the file has the list.
const COPIES: usize = 3;

/// Keys of a table of which something may be lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// Newer values are whole.
    pub(crate) seqno: SeqNo,
    pub(crate) table: u64,
    pub(crate) keys: KeyRange,
}

impl Loss {
    /// The error that a read of these keys returns.
    #[must_use]
    pub fn error(&self) -> Error {
        let end = self.keys.end.as_deref().unwrap_or_default();
        Error::Lost {
            what: self.to_string(),
            keys: Box::new((self.keys.start.to_vec(), end.to_vec())),
        }
    }

    /// Its keys.
    #[must_use]
    pub fn range(&self) -> Range<Vec<u8>> {
        self.keys.start.clone()..self.keys.end.clone().unwrap_or_default()
    }

    /// The loss that a value of `key` must be newer than, if there is any.
    #[must_use]
    pub fn of_key<'a>(losses: &'a [Self], key: &[u8]) -> Option<&'a Self> {
        let touched = losses.iter().filter(|loss| loss.keys.contains(key));
        touched.max_by_key(|loss| loss.seqno)
    }

    /// Whether it may have replaced or deleted a value with this sequence number.
    #[must_use]
    pub const fn outdates(&self, seqno: SeqNo) -> bool {
        seqno <= self.seqno
    }

    /// Of the losses that a range touches, the one that a scan comes to first.
    #[must_use]
    pub fn first_in_scan(
        losses: &[Self],
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Option<Self> {
        let touched = losses.iter().filter(|loss| {
            let begins = match end {
                Bound::Unbounded => true,
                Bound::Included(end) => loss.keys.start[..] <= *end,
                Bound::Excluded(end) => loss.keys.start[..] < *end,
            };
            let ends = match (start, &loss.keys.end) {
                (Bound::Unbounded, _) | (_, None) => true,
                (Bound::Included(start) | Bound::Excluded(start), Some(end)) => *start < end[..],
            };
            begins && ends
        });
        let first = match direction {
            Direction::Forward => touched.min_by_key(|loss| &loss.keys.start),
            Direction::Reverse => touched.max_by_key(|loss| &loss.keys.end),
        };
        first.cloned()
    }

    /// Whether a scan has come to its keys, or beyond them, when it is at `key`; `None` is the scan's end.
    #[must_use]
    pub fn is_reached(&self, key: Option<&[u8]>, direction: Direction) -> bool {
        match (key, direction) {
            (None, _) => true,
            (Some(key), Direction::Forward) => key >= &self.keys.start[..],
            (Some(key), Direction::Reverse) => {
                self.keys.end.as_ref().is_none_or(|end| key < &end[..])
            }
        }
    }

    fn to_line(&self) -> String {
        let end = self.keys.end.as_deref().unwrap_or_default();
        let (start, end) = (hex(&self.keys.start), hex(end));
        format!("{} {} {start} {end}\n", self.seqno, self.table)
    }

    fn parse(line: &str) -> Option<Self> {
        let mut words = line.split(' ');
        let (seqno, table) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
        let (start, end) = (unhex(words.next()?)?, unhex(words.next()?)?);
        let loss = Self {
            seqno,
            table,
            keys: KeyRange::new(&start, Some(&end)),
        };
        words.next().is_none().then_some(loss)
    }
}

impl std::fmt::Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let end = self.keys.end.as_deref().unwrap_or_default();
        write!(
            f,
            "keys {} to {} were lost with a block of table {}",
            self.keys.start.escape_ascii(),
            end.escape_ascii(),
            self.table
        )
    }
}

/// The losses of a database.
pub struct Losses {
    /// Somebody has met a damaged block, and nobody has looked for its table yet.
    pub damaged: Arc<AtomicBool>,
    /// A [search](Self::search) has cleared `damaged`, and has not ended.
    is_searching: Mutex<bool>,
    file: PathBuf,
    list: Mutex<Arc<[Loss]>>,
    /// It is held while the file is written, for which readers of the list must not wait.
    writing: Mutex<()>,
}

impl Losses {
    /// Reads the file of a database; most have none. It rewrites one that lacks an intact copy of the list.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Corrupt`].
    pub fn read(directory: &Path) -> Result<Self, Error> {
        let file = directory.join(LOST_FILE);
        let stored = match fs::read(&file) {
            Ok(stored) => stored,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(Error::io("read the list of lost keys", error)),
        };
        let Some(list) = decode(&stored) else {
            return Err(Error::Corrupt {
                what: format!("{} is not a valid list of lost keys", file.display()),
            });
        };
        let lacks_copy = encode(&list).as_bytes() != stored.as_slice();
        let losses = Self {
            damaged: Arc::default(),
            is_searching: Mutex::default(),
            file,
            list: Mutex::new(list.into()),
            writing: Mutex::default(),
        };
        if lacks_copy {
            // A full disk must not stop the start, and the next change writes all copies anyway.
            losses.replace(<[Loss]>::to_vec).ok();
        }
        Ok(losses)
    }

    /// Has the next compaction look for a damaged block, if the error may come from one.
    pub fn note_failure(&self, error: &Error) {
        self.damaged.fetch_or(is_damage(error), Ordering::Release);
    }

    /// Whether a damaged block may exist whose keys are not in the list yet.
    pub fn awaits_compaction(&self) -> bool {
        let is_searching = self.is_searching.lock();
        *is_searching || self.damaged.load(Ordering::Acquire)
    }

    /// Runs `replace_first` if somebody has met damage, and returns whether it has replaced a table. The caller runs one search
    /// at a time.
    ///
    /// # Errors
    /// Those of `replace_first`; the next search tries again.
    pub fn search(
        &self,
        replace_first: impl FnOnce() -> Result<bool, Error>,
    ) -> Result<bool, Error> {
        {
            // The flag is cleared first, since a reader may meet new damage in a table that the search has passed.
            let mut is_searching = self.is_searching.lock();
            *is_searching |= self.damaged.swap(false, Ordering::AcqRel);
            if !*is_searching {
                return Ok(false);
            }
        }
        let replaced = replace_first();
        let mut is_searching = self.is_searching.lock();
        let may_have_more = !matches!(replaced, Ok(false));
        self.damaged.fetch_or(may_have_more, Ordering::Release);
        *is_searching = false;
        replaced
    }

    /// As they are now.
    pub fn list(&self) -> Arc<[Loss]> {
        self.list.lock().clone()
    }

    /// The newest sequence number of anything that was lost.
    pub fn newest(&self) -> Option<SeqNo> {
        self.list().iter().map(|loss| loss.seqno).max()
    }

    /// Adds losses, durably.
    pub(crate) fn add(&self, new: Vec<Loss>) -> Result<(), Error> {
        // A salvage that was cut short finds the same once more.
        self.replace(|list| {
            list.iter()
                .cloned()
                .chain(new.into_iter().filter(|loss| !list.contains(loss)))
                .collect()
        })
    }

    /// Takes the keys `restored` out of the first loss of the keys `lost`, durably. Another table may have lost the same
    /// keys since the caller has looked.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn remove(&self, lost: &Range<Vec<u8>>, restored: &Range<Vec<u8>>) -> Result<(), Error> {
        let mut is_found = false;
        let rest = |loss: &Loss| {
            if loss.range() != *lost || std::mem::replace(&mut is_found, true) {
                return vec![loss.clone()];
            }
            let before = KeyRange::new(&lost.start, Some(lost.end.as_slice().min(&restored.start)));
            let after = KeyRange::new(lost.start.as_slice().max(&restored.end), Some(&lost.end));
            [before, after]
                .into_iter()
                .filter(|keys| !keys.is_empty())
                .map(|keys| Loss { keys, ..*loss })
                .collect()
        };
        self.replace(|list| list.iter().flat_map(rest).collect())
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "an engine owns the files of its directory"
    )]
    fn replace(&self, change: impl FnOnce(&[Loss]) -> Vec<Loss>) -> Result<(), Error> {
        let writing = |error| Error::io("write the list of lost keys", error);
        let _writing = self.writing.lock();
        let all = change(&self.list());
        let lines = encode(&all);
        let temporary = self.file.with_file_name(".tmp-lost");
        let mut file = File::create(&temporary).map_err(writing)?;
        file.write_all(lines.as_bytes()).map_err(writing)?;
        file.sync_all().map_err(writing)?;
        fs::rename(&temporary, &self.file).map_err(writing)?;
        if let Some(folder) = self.file.parent() {
            sync_directory(folder).map_err(writing)?;
        }
        *self.list.lock() = all.into();
        Ok(())
    }
}

fn encode(losses: &[Loss]) -> String {
    let lines: String = losses.iter().map(Loss::to_line).collect();
    lines.repeat(COPIES)
}

/// Without a majority every line counts, so damage in one copy can only widen a loss.
fn decode(stored: &[u8]) -> Option<Vec<Loss>> {
    let text = std::str::from_utf8(majority(stored).unwrap_or(stored)).ok()?;
    let mut seen = BTreeSet::new();
    let lines = text.lines().filter(|line| seen.insert(*line));
    lines.map(Loss::parse).collect()
}

/// The list, if the file has it three times but for one byte. After a larger difference, the third may be a list of other
/// losses, which release 0.5 has added.
fn majority(stored: &[u8]) -> Option<&[u8]> {
    let length = stored.len() / COPIES;
    let (first, rest) = stored.split_at(length);
    let (second, third) = rest.split_at(length);
    let (agreed, other) = if first == second {
        (first, third)
    } else if first == third {
        (first, second)
    } else if second == third {
        (second, first)
    } else {
        return None;
    };
    let differences = agreed.iter().zip(other).filter(|(a, b)| a != b).count();
    (third.len() == length && differences <= 1).then_some(agreed)
}

/// `-` for no bytes, so that every line has four words.
fn hex(bytes: &[u8]) -> String {
    match bytes {
        [] => "-".to_owned(),
        bytes => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
    }
}

fn unhex(text: &str) -> Option<Vec<u8>> {
    if text == "-" {
        return Some(Vec::new());
    }
    let digits: Option<Vec<u8>> = text
        .chars()
        .map(|digit| u8::try_from(digit.to_digit(16)?).ok())
        .collect();
    let (pairs, rest) = digits.as_ref()?.as_chunks::<2>();
    rest.is_empty()
        .then(|| pairs.iter().map(|[high, low]| high << 4 | low).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_loss_of_the_same_keys_outlives_the_restore_of_the_first() {
        let folder = tempfile::TempDir::new().unwrap();
        let loss = |table| Loss {
            seqno: table,
            table,
            keys: KeyRange::new(b"a", Some(b"b")),
        };
        let (losses, keys) = (Losses::read(folder.path()).unwrap(), loss(1).range());
        losses.add(vec![loss(1), loss(2)]).unwrap();
        losses.remove(&keys, &keys).unwrap();
        assert_eq!(*losses.list(), [loss(2)]);
    }

    #[test]
    fn damage_is_reported_during_a_search_and_new_damage_outlives_it() {
        let folder = tempfile::TempDir::new().unwrap();
        let losses = Losses::read(folder.path()).unwrap();
        losses.damaged.store(true, Ordering::Release);
        for meets_more in [true, false] {
            let replaced = losses.search(|| {
                assert!(losses.awaits_compaction());
                losses.damaged.fetch_or(meets_more, Ordering::Release);
                Ok(false)
            });
            assert!(!replaced.unwrap());
            assert_eq!(losses.awaits_compaction(), meets_more);
        }
    }

    #[test]
    fn a_bad_sector_starts_a_search_and_a_full_disk_does_not() {
        use rustix::io::Errno;
        let folder = tempfile::TempDir::new().unwrap();
        let losses = Losses::read(folder.path()).unwrap();
        for code in [Errno::NOSPC, Errno::IO] {
            losses.note_failure(&Error::io("compact", io::Error::from(code)));
            assert_eq!(losses.awaits_compaction(), code == Errno::IO);
        }
    }

    fn loss_of(table: u64) -> Loss {
        Loss {
            seqno: 70 + table,
            table,
            keys: KeyRange::new(b"a", Some(b"b")),
        }
    }

    #[test]
    fn no_flipped_bit_changes_the_list() {
        let list = vec![loss_of(1), loss_of(2)];
        let intact = encode(&list).into_bytes();
        for bit in 0..8 * intact.len() {
            let mut flipped = intact.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&flipped).as_ref(), Some(&list), "bit {bit}");
        }
    }

    #[test]
    fn a_file_of_release_0_5_keeps_all_its_losses_and_gets_its_copies() {
        let folder = tempfile::TempDir::new().unwrap();
        let path = folder.path().join(LOST_FILE);
        let list = [loss_of(1), loss_of(2)];
        // That release keeps the repeated lines, and adds each new one once.
        for tables in [&[1_u64, 2][..], &[1, 1, 2][..], &[1, 1, 1, 2][..]] {
            let lines: String = tables.iter().map(|it| loss_of(*it).to_line()).collect();
            let mut file = File::create(&path).unwrap();
            file.write_all(lines.as_bytes()).unwrap();
            assert_eq!(*Losses::read(folder.path()).unwrap().list(), list);
            assert_eq!(fs::read_to_string(&path).unwrap(), encode(&list));
        }
    }

    #[test]
    fn losses_survive_a_reopen() {
        let folder = tempfile::TempDir::new().unwrap();
        let loss = |table| Loss {
            seqno: 7,
            table,
            keys: KeyRange::new(b"a\0", Some(b"b")),
        };
        let losses = Losses::read(folder.path()).unwrap();
        losses.add(vec![loss(1)]).unwrap();
        losses.add(vec![loss(1), loss(2)]).unwrap();
        let again = Losses::read(folder.path()).unwrap();
        assert_eq!(*again.list(), [loss(1), loss(2)]);
        let mut file = File::create(folder.path().join(LOST_FILE)).unwrap();
        file.write_all(b"7 1 6x -\n").unwrap();
        assert!(matches!(
            Losses::read(folder.path()),
            Err(Error::Corrupt { .. })
        ));
    }
}
