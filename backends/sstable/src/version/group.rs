//! Compaction groups and what they consist of: sorted runs of virtual SSTables.

use std::fmt;
use std::sync::Arc;

use backend::PrefixExtractor;
use bytes::Bytes;

use crate::block::input::compare;
use crate::key_range::{KeyRange, successor};
use crate::table::{Kind, Lookup, LossFilter, Table, TableFile};

/// Orders the sorted runs of a group: a newer run has a higher one.
///
/// An ingest takes a new number for its runs in all groups. So a number that is in use means the
/// same age in both halves of a group that is split. Only a join renumbers runs.
pub(crate) type RunId = u64;

/// A file of SSTables.
pub(crate) struct DataFile {
    pub(crate) number: u64,
    /// The bytes of all SSTables that were written to it.
    pub(crate) bytes: u64,
    /// The file is removed only when nobody holds this any more.
    pub(crate) handle: Arc<TableFile>,
}

/// An SSTable as it was written.
pub(crate) struct PhysicalSstable {
    pub(crate) file: Arc<DataFile>,
    pub(crate) table: Arc<Table>,
    pub(crate) properties: Bytes,
}

impl fmt::Debug for DataFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "file {}", self.number)
    }
}

impl fmt::Debug for PhysicalSstable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} at {}", self.file, self.table.descriptor().offset)
    }
}

/// The keys `start..end` of a physical SSTable. Its other keys do not exist for anybody.
#[derive(Clone, Debug)]
pub(crate) struct VirtualSstable {
    pub(crate) physical: Arc<PhysicalSstable>,
    pub(crate) start: Bytes,
    /// It is above `start`, and not a part of the range.
    pub(crate) end: Bytes,
    /// About how many bytes of the file lie between the bounds.
    pub(crate) bytes: u64,
    /// The sequence number of the newest install that has brought some of its entries (C43).
    pub(crate) sequence: u64,
}

impl VirtualSstable {
    /// Stands for the sequence number of the install that adds an SSTable. So its entries count as
    /// new in whichever run they land, unless a compaction says what they were made of.
    pub(crate) const NEW: u64 = u64::MAX;

    /// All of a physical SSTable, with new entries.
    pub(crate) fn whole(physical: Arc<PhysicalSstable>) -> Self {
        let descriptor = physical.table.descriptor();
        Self {
            start: descriptor.first_key.clone(),
            end: successor(&descriptor.last_key),
            bytes: descriptor.length,
            sequence: Self::NEW,
            physical,
        }
    }

    /// The same with another sequence number.
    pub(crate) fn with_sequence(self, sequence: u64) -> Self {
        Self { sequence, ..self }
    }

    /// Whether its bounds hide nothing of the physical SSTable.
    pub(crate) fn is_whole(&self) -> bool {
        let descriptor = self.physical.table.descriptor();
        self.start <= descriptor.first_key && descriptor.last_key < self.end
    }

    pub(crate) fn range(&self) -> KeyRange {
        KeyRange {
            start: self.start.clone(),
            end: Some(self.end.clone()),
        }
    }

    /// About how many entries lie between the bounds.
    pub(crate) fn entries(&self) -> u64 {
        let descriptor = self.physical.table.descriptor();
        let share = u128::from(descriptor.entries()) * u128::from(self.bytes)
            / u128::from(descriptor.length.max(1));
        u64::try_from(share).map_or(descriptor.entries(), |share| {
            share.min(descriptor.entries())
        })
    }

    /// Describes it to the hooks.
    pub(crate) fn summary(&self) -> backend::Sstable<'_> {
        backend::Sstable {
            first_key: &self.start,
            // A bound that is no key's successor has no predecessor, and so stands for it.
            last_key: self.end.strip_suffix(&[0]).unwrap_or(&self.end),
            disk_bytes: self.bytes,
            properties: &self.physical.properties,
        }
    }
}

/// A sorted run: at least one SSTable, in key order, and no two of them overlap.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) id: RunId,
    pub(crate) sstables: Vec<VirtualSstable>,
    /// The sum over its SSTables.
    pub(crate) bytes: u64,
}

impl Run {
    /// The SSTable whose bounds include `key`.
    #[inline]
    pub(crate) fn find(&self, key: &[u8]) -> Option<&VirtualSstable> {
        let index = self
            .sstables
            .partition_point(|it| compare(&it.end, key).is_le());
        self.sstables
            .get(index)
            .filter(|it| compare(&it.start, key).is_le())
    }

    /// The highest sequence number of its SSTables.
    pub(crate) fn sequence(&self) -> u64 {
        let sequences = self.sstables.iter().map(|it| it.sequence);
        sequences.max().unwrap_or(0)
    }

    /// The positions of the SSTables that overlap `start..end`.
    pub(crate) fn positions(&self, start: &[u8], end: Option<&[u8]>) -> std::ops::Range<usize> {
        let from = self.sstables.partition_point(|it| *it.end <= *start);
        let to = match end {
            Some(end) if end <= start => from,
            Some(end) => self.sstables.partition_point(|it| *it.start < *end),
            None => self.sstables.len(),
        };
        from..to
    }

    /// The SSTables that overlap `range`.
    pub(crate) fn within(&self, range: &KeyRange) -> &[VirtualSstable] {
        self.overlapping(&range.start, range.end.as_deref())
    }

    /// The SSTables that overlap `start..end`.
    pub(crate) fn overlapping(&self, start: &[u8], end: Option<&[u8]>) -> &[VirtualSstable] {
        let positions = self.positions(start, end);
        self.sstables.get(positions).unwrap_or_default()
    }
}

/// A compaction group: a range of keys with its own sorted runs. No SSTable crosses its bounds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Group {
    pub(crate) range: KeyRange,
    /// The newest comes first.
    pub(crate) runs: Vec<Arc<Run>>,
    pub(crate) rating: Rating,
}

impl Group {
    pub(crate) fn bytes(&self) -> u64 {
        self.runs.iter().map(|run| run.bytes).sum()
    }

    /// All its SSTables, from the newest run down.
    pub(crate) fn sstables(&self) -> impl Iterator<Item = &VirtualSstable> {
        self.runs.iter().flat_map(|run| &run.sstables)
    }

    /// Describes all its SSTables to the hooks, from the newest run down.
    pub(crate) fn summaries(&self) -> Vec<backend::Sstable<'_>> {
        self.sstables().map(VirtualSstable::summary).collect()
    }

    /// The SSTables below one of the run `run` that overlap it, from the newest run down.
    pub(crate) fn below<'a>(
        &'a self,
        run: RunId,
        sstable: &'a VirtualSstable,
    ) -> impl Iterator<Item = &'a VirtualSstable> {
        let older = self.runs.iter().filter(move |it| it.id < run);
        older.flat_map(|it| it.overlapping(&sstable.start, Some(&sstable.end)))
    }

    /// Whether the puts or deletes of an SSTable of the run `run` may hide older entries.
    pub(crate) fn may_hide(&self, run: RunId, sstable: &VirtualSstable) -> bool {
        let written = sstable.physical.table.descriptor();
        !written.is_last_run
            && written.count(Kind::OPERAND) < written.entries()
            && self.below(run, sstable).next().is_some()
    }
}

/// What the strategy made of a group when it last changed. It is not stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rating {
    /// The runs that count for backpressure (C35).
    pub(crate) runs: u64,
    /// About how many bytes wait for compaction.
    pub(crate) backlog_bytes: u64,
    /// It has many runs, and merging them costs little. That is usual where all shards write.
    pub(crate) is_crowded: bool,
}

/// Keys of which versions were lost with damaged bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Loss {
    pub(crate) start: Bytes,
    /// It is above `start`, and not a part of the range.
    pub(crate) end: Bytes,
    /// The runs with a higher number are newer than all that was lost. A read that has met no put
    /// or delete in them fails.
    pub(crate) run: RunId,
    /// The number of the damaged file.
    pub(crate) file: u64,
    /// The manifest lacks it, so a start reads it from the damaged file if that is still there.
    pub(crate) filter: Option<Arc<LossFilter>>,
    /// Some of the filter was once unreadable, or release 0.5 may have written without it. So keys that it rules out may have
    /// been erased as lost, and no start reads it again.
    pub(crate) has_lacked_filter: bool,
}

impl Loss {
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        *self.start <= *key && *key < *self.end
    }

    /// Whether the lost bytes may have had a version of a key.
    pub(crate) fn may_have(&self, key: &[u8], extractor: Option<PrefixExtractor>) -> bool {
        let passes = |filter: &LossFilter| filter.may_contain(&Lookup::new(key, extractor));
        self.contains(key) && self.filter.as_deref().is_none_or(passes)
    }

    /// The error of a read of its keys.
    pub(crate) fn error(&self) -> backend::Error {
        backend::Error::Lost {
            what: format!(
                "keys {} to {} were lost with a part of {}",
                self.start.escape_ascii(),
                self.end.escape_ascii(),
                crate::file_names::data(self.file)
            ),
            keys: Box::new((self.start.to_vec(), self.end.to_vec())),
        }
    }
}
