//! The file `VERIFIED`, which keeps the progress of verification over a restart. No data depends on it.

use std::path::Path;
use std::time::Duration;

use node_env::files::{SyncPoint, read_optional, replace_file};
use node_env::{Env, FileError};

const FILE: &str = "VERIFIED";
const NEW_FILE: &str = "VERIFIED.new";
const MAGIC: &[u8] = b"MSNAVER1";
const SYNC: SyncPoint = SyncPoint("storage.verified");

/// It has room for a million ranges.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// For each file, a time since the epoch at which it was intact or did not exist yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Record {
    /// The highest number of each range of files, ascending, and their time.
    ranges: Vec<(u64, Duration)>,
    /// The time of the files behind the last range.
    listed: Duration,
}

impl Record {
    /// `files` ascend. Neighbours whose times differ by less than `precision` may share the earlier one.
    pub(super) fn new(
        files: impl IntoIterator<Item = (u64, Duration)>,
        listed: Duration,
        precision: Duration,
    ) -> Self {
        let step = |time: Duration| time.as_millis() / precision.as_millis().max(1);
        let mut ranges: Vec<(u64, Duration)> = Vec::new();
        for (number, time) in files {
            match ranges.last_mut() {
                Some(last) if step(last.1) == step(time) => *last = (number, time.min(last.1)),
                Some(_) | None => ranges.push((number, time)),
            }
        }
        Self { ranges, listed }
    }

    /// All files have this time.
    pub(super) const fn uniform(listed: Duration) -> Self {
        Self {
            ranges: Vec::new(),
            listed,
        }
    }

    pub(super) fn time_of(&self, number: u64) -> Duration {
        let range = self.ranges.partition_point(|(last, _)| *last < number);
        self.ranges
            .get(range)
            .map_or(self.listed, |(_, time)| *time)
    }

    /// `None` if there is no file.
    ///
    /// # Errors
    /// Why it cannot be used.
    pub(super) fn load(env: &Env, directory: &Path) -> Result<Option<Self>, String> {
        let path = directory.join(FILE);
        let bytes = read_optional(&*env.files, &path, FILE_BYTES_MAX);
        let bytes = bytes.map_err(|error| error.to_string())?;
        let corrupt = || format!("{} is corrupt", path.display());
        let record = bytes.map(|bytes| Self::decode(&bytes).ok_or_else(corrupt));
        record.transpose()
    }

    pub(super) fn save(&self, env: &Env, directory: &Path) -> Result<(), FileError> {
        let (new, path) = (directory.join(NEW_FILE), directory.join(FILE));
        replace_file(&*env.files, &new, &path, &self.encode(), SYNC, SYNC)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let ranges = self.ranges.iter();
        let numbers = ranges.flat_map(|(last, time)| [*last, millis(*time)]);
        let mut out = MAGIC.to_vec();
        out.extend(millis(self.listed).to_le_bytes());
        out.extend(numbers.flat_map(u64::to_le_bytes));
        out.extend(crc32fast::hash(&out).to_le_bytes());
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let time = |bytes: &[u8; 8]| Duration::from_millis(u64::from_le_bytes(*bytes));
        let (checked, checksum) = bytes.split_last_chunk()?;
        let ([listed, ranges @ ..], []) = checked.strip_prefix(MAGIC)?.as_chunks() else {
            return None;
        };
        let ranges = ranges.as_chunks().0.iter();
        (crc32fast::hash(checked).to_le_bytes() == *checksum).then(|| Self {
            ranges: Vec::from_iter(ranges.map(|[last, at]| (u64::from_le_bytes(*last), time(at)))),
            listed: time(listed),
        })
    }
}

/// Parses any bytes as a file `VERIFIED` whose checksum is right.
///
/// # Panics
/// The parser has a bug.
#[doc(hidden)]
pub fn fuzz_verified(bytes: &[u8]) {
    let mut file = [MAGIC, bytes].concat();
    file.extend(crc32fast::hash(&file).to_le_bytes());
    if let Some(record) = Record::decode(&file) {
        assert_eq!(Record::decode(&record.encode()), Some(record));
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn any_times_come_back_and_any_bytes_cause_no_panic() {
        let mut rng = SeededRng::new(1);
        for count in 0..100 {
            let mut time = || Duration::from_millis(rng.next_u64());
            let files = Vec::from_iter((0..count).map(|number| (number, time())));
            let record = Record::new(files.clone(), time(), Duration::ZERO);
            let stored = Record::decode(&record.encode()).unwrap();
            assert!(files.iter().all(|it| stored.time_of(it.0) == it.1));
            let mut bytes = vec![0; rng.index(64)];
            rng.fill(&mut bytes);
            fuzz_verified(&bytes);
        }
    }

    #[test]
    fn neighbours_share_the_earlier_time_and_any_damage_is_refused() {
        let seconds = Duration::from_secs;
        let files = [(0, 15), (3, 11), (4, 19), (9, 40), (12, 12)];
        let files = files.map(|(number, time)| (number, seconds(time)));
        let record = Record::new(files, seconds(50), seconds(10));
        let times = [0, 4, 9, 12, 13].map(|number| record.time_of(number).as_secs());
        assert_eq!(times, [11, 11, 40, 12, 50]);
        let bytes = record.encode();
        assert_eq!((bytes.len(), Record::decode(&bytes)), (68, Some(record)));
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert_eq!(Record::decode(&flipped), None);
            assert_eq!(Record::decode(&bytes[..at]), None);
        }
    }
}
