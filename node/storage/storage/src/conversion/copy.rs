//! Copies all entries of one engine into another, and compares the two.

use std::ops::Bound;

use backend::{CompactionGoal, Direction, Engine, Entry, Progress, Scan};
use node_env::{InjectedBugs, injected_bug};
use xxhash_rust::xxh3::Xxh3Default;

use super::ConversionError;
use crate::engine::panic_safe::catch_panic;
use crate::layout::metadata_keys::{dictionary_prefixes, repair_marks_prefix};

/// A crash loses at most one ingest of this size.
const INGEST_BYTES: usize = 256 << 20;

/// Progress is reported after so many bytes.
const REPORT_BYTES: usize = 4 << 20;

/// What a conversion is doing. Each stage reads all of the original.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConversionStage {
    /// It writes the copy.
    Copying,
    /// It compares the copy with the original.
    Verifying,
}

/// How far a conversion is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConversionProgress {
    /// The stage.
    pub stage: ConversionStage,
    /// About how much of it is done, in permille.
    pub permille: u64,
}

/// What both engines held when they were compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Converted {
    /// The number of entries.
    pub entries: u64,
    /// The XXH3 of their keys and values, which does not depend on the engine.
    pub checksum: u64,
}

/// The entries of the original that a copy gets, in key order.
struct Original<'a> {
    engine: &'a dyn Engine,
    scan: Box<dyn Scan>,
    /// The copy has plain rows, so it needs no dictionaries. A node trains new ones if its engine uses them.
    dictionaries: [Vec<u8>; 2],
    /// Their sequence numbers would mean other entries in the copy.
    repair_marks: Option<Vec<u8>>,
    stage: ConversionStage,
    report: &'a mut dyn FnMut(ConversionProgress),
    entries: u64,
    unreported_bytes: usize,
}

impl<'a> Original<'a> {
    fn after(
        engine: &'a dyn Engine,
        key: Option<&[u8]>,
        stage: ConversionStage,
        bugs: InjectedBugs,
        report: &'a mut dyn FnMut(ConversionProgress),
    ) -> Result<Self, backend::Error> {
        let keeps_marks = injected_bug!(bugs, ConversionKeepsRepairMarks);
        Ok(Self {
            engine,
            scan: scan(engine, key, Direction::Forward)?,
            dictionaries: dictionary_prefixes(),
            repair_marks: (!keeps_marks).then(repair_marks_prefix),
            stage,
            report,
            entries: 0,
            unreported_bytes: REPORT_BYTES,
        })
    }

    fn next(&mut self) -> Result<Option<Entry>, backend::Error> {
        while let Some((key, value)) = catch_panic(|| self.scan.next())? {
            self.entries += 1;
            self.unreported_bytes += key.len() + value.len();
            if self.unreported_bytes >= REPORT_BYTES {
                self.report_at(&key);
            }
            let mut left_out = self.dictionaries.iter().chain(&self.repair_marks);
            if !left_out.any(|prefix| key.starts_with(prefix)) {
                return Ok(Some((key, value)));
            }
        }
        Ok(None)
    }

    fn report_at(&mut self, key: &[u8]) {
        let stats = self.engine.stats();
        let (done, total) = match self.engine.approximate_size(&[0], key) {
            Some(bytes) => (bytes, stats.disk_bytes),
            None => (self.entries, stats.entries),
        };
        self.unreported_bytes = 0;
        (self.report)(ConversionProgress {
            stage: self.stage,
            permille: (done.saturating_mul(1_000) / total.max(1)).min(1_000),
        });
    }
}

fn scan(
    engine: &dyn Engine,
    after: Option<&[u8]>,
    direction: Direction,
) -> Result<Box<dyn Scan>, backend::Error> {
    let start = after.map_or(Bound::Unbounded, Bound::Excluded);
    catch_panic(|| engine.snapshot().scan(start, Bound::Unbounded, direction))
}

/// Damage in the copy costs only the copy.
fn read_copy<T>(read: impl FnOnce() -> Result<T, backend::Error>) -> Result<T, ConversionError> {
    catch_panic(read).map_err(|error| match error {
        backend::Error::Corrupt { what } | backend::Error::Lost { what, .. } => {
            ConversionError::Differs(what)
        }
        other => other.into(),
    })
}

/// Copies the entries behind the last one that `target` has. Ingests are atomic and ascend, so it has all before that.
pub(super) fn copy(
    original: &dyn Engine,
    target: &dyn Engine,
    bugs: InjectedBugs,
    report: &mut dyn FnMut(ConversionProgress),
) -> Result<(), ConversionError> {
    let last = read_copy(|| scan(target, None, Direction::Reverse)?.next())?;
    let last = last.as_ref().map(|(key, _)| &key[..]);
    let mut entries = Original::after(original, last, ConversionStage::Copying, bugs, report)?;
    let mut next = entries.next()?;
    while next.is_some() {
        let (mut ingest, mut bytes) = (target.ingest()?, 0);
        while let Some((key, value)) = next.take_if(|_| bytes < INGEST_BYTES) {
            ingest.put(&key, &value)?;
            bytes += key.len() + value.len();
            next = entries.next()?;
        }
        ingest.finish()?;
        while target.compact(CompactionGoal::Due)? != Progress::Idle {}
    }
    Ok(())
}

/// Compares each key and value.
pub(super) fn compare(
    original: &dyn Engine,
    target: &dyn Engine,
    bugs: InjectedBugs,
    report: &mut dyn FnMut(ConversionProgress),
) -> Result<Converted, ConversionError> {
    let mut expected = Original::after(original, None, ConversionStage::Verifying, bugs, report)?;
    let mut found = read_copy(|| scan(target, None, Direction::Forward))?;
    let (mut entries, mut hasher) = (0, Xxh3Default::new());
    loop {
        let entry = expected.next()?;
        if entry != read_copy(|| found.next())? {
            return Err(ConversionError::Differs(format!(
                "at entry {}",
                entries + 1
            )));
        }
        let Some((key, value)) = entry else {
            let checksum = hasher.digest();
            return Ok(Converted { entries, checksum });
        };
        for bytes in [key, value] {
            hasher.update(&(bytes.len() as u64).to_le_bytes());
            hasher.update(&bytes);
        }
        entries += 1;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use backend::{Factory as _, KeepAll, OpenOptions};
    use backend_memory::{MemoryDisk, MemoryFactory};

    use super::*;

    /// Copies a row and a mark. Returns how many entries the copy has, and whether the mark is one.
    fn copy_with_mark(bugs: InjectedBugs) -> (u64, bool) {
        let factory = MemoryFactory::new(MemoryDisk::new());
        let [original, target] = ["/original", "/target"].map(|path| {
            let options = OpenOptions::new(path);
            factory.open(&options, Arc::new(KeepAll)).unwrap()
        });
        let marks = [repair_marks_prefix(), vec![0, 0, 4, 0]].concat();
        let mut ingest = original.ingest().unwrap();
        ingest.put(&marks, b"marks").unwrap();
        ingest.put(b"row", b"value").unwrap();
        ingest.finish().unwrap();
        copy(&*original, &*target, bugs, &mut |_| {}).unwrap();
        let converted = compare(&*original, &*target, bugs, &mut |_| {}).unwrap();
        (converted.entries, target.get(&marks).unwrap().is_some())
    }

    #[test]
    fn a_copy_has_no_repair_marks() {
        assert_eq!(copy_with_mark(InjectedBugs::NONE), (1, false));
        let bug = InjectedBugs::only(crate::bugs::ConversionKeepsRepairMarks);
        assert_eq!(copy_with_mark(bug), (2, true));
    }
}
