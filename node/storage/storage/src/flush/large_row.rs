//! Large rows on their way into the engine: their heads go with the rows, their parts behind all rows of the partition.
//!
//! ```text
//!  stored parts ─┐
//!  older row ────┼─► window by window: merge, shadow, purge ─► packer ─► parts of the wanted size
//!  memtable ─────┘
//! ```
//!
//! An update without deletions reads and writes only the parts that it touches; one with deletions goes over all.
//! Memory holds a window and the part that is being packed, whatever the size of the row. A set element or a map key is
//! never divided, though, so only a few flushes of a node at a time work on large rows.
//!
//! Long values are not among them: those that are stored pass by as references, new ones stay where the memtable has them,
//! and go into the engine piece by piece behind the last part of their row.
//!
//! The parts that a loss hides go when their row is written, as the hidden version of a small row does. No deletion reaches
//! their cells, so those would be back once the operator has accepted the loss.

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use backend::Direction;
use bytes::Bytes;
use cql_mutation::{
    CellPacker, CellPosition, ClusteringKey, Deletion, LongValue, PurgePolicy, Purged, RowBuf,
    RowBuilder, RowPart, RowParts, RowRef, Shadowed, WHOLE_ROW_PARTS_MAX, generation_of_parts,
    merge_heads, merge_window, row_of_head, shadow, shadow_part,
};
use cql_schema::ColumnNumber;
use cql_types::Space;
use node_env::FlushPermit;

use super::sink::Sink;
use crate::error::StorageError;
use crate::layout::key::{PartitionPrefix, STATIC_ROW};
use crate::layout::long_keys::KeyScan;
use crate::layout::parts::{StoredParts, long_value};
use crate::memtable::{Partition, Row};
use crate::statistics::row_summary::RowSummary;

/// A row without anything.
const NOTHING: RowRef<'static> = RowRef::trusted(&[]);

/// Whether two versions of a row must be merged in parts.
pub(super) fn is_large(older: Option<RowRef<'_>>, newer: &Row, part_bytes: usize) -> bool {
    needs_parts(older, newer.as_ref(), part_bytes)
}

/// As [`is_large`], for a row that is in no memtable.
pub(super) fn needs_parts(older: Option<RowRef<'_>>, newer: RowRef<'_>, part_bytes: usize) -> bool {
    let older = older.unwrap_or(NOTHING);
    let bytes = older.as_bytes().len() + newer.as_bytes().len();
    older.is_head() || newer.is_head() || bytes > WHOLE_ROW_PARTS_MAX * part_bytes
}

/// A change of one stored part, or of a piece of a long value.
pub(super) struct PartChange {
    pub(super) key: Vec<u8>,
    pub(super) older: Option<Bytes>,
    pub(super) newer: Option<Bytes>,
}

impl PartChange {
    /// Whether the row may have no permanent cell afterwards.
    fn may_end_row(&self) -> bool {
        self.newer.as_ref().is_none_or(|part| {
            let summary = RowSummary::of(RowRef::trusted(part));
            summary.has_ttl || summary.tombstones.is_some()
        })
    }
}

/// The large rows of a partition whose parts are not written yet.
pub(super) struct LargeRows {
    space: Space,
    prefix: PartitionPrefix,
    part_bytes: usize,
    /// In key order.
    pending: VecDeque<PendingRow>,
    open: Option<OpenRow>,
    /// The clustering of the open row, until it has an entry in the index of tombstone GC or needs none.
    unindexed: Option<ClusteringKey>,
    /// It is held from the first large row to the end of the partition. A job that has begun waits for no other.
    permit: Option<Arc<FlushPermit>>,
}

struct PendingRow {
    /// [`STATIC_ROW`] for the static row.
    clustering: ClusteringKey,
    /// The older static row, if it was whole: it has no key of its own.
    older_static: Option<RowBuf>,
    /// Whether the stored row is a head. Otherwise any stored parts are left from a head that was lost, and go.
    has_parts: bool,
    /// All deletions in and around the row, as a head.
    deletions: RowBuf,
    change: PartsAffected,
}

/// Which parts of a row change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PartsAffected {
    /// Those with new cells: nothing is deleted.
    Touched,
    /// Deletions may reach every part, or the row had none before.
    All,
    /// They go: the row is whole again.
    Removed,
}

impl LargeRows {
    pub(super) fn new(space: Space, prefix: &PartitionPrefix, part_bytes: usize) -> Self {
        Self {
            space,
            prefix: prefix.clone(),
            part_bytes,
            pending: VecDeque::new(),
            open: None,
            unindexed: None,
            permit: None,
        }
    }

    /// What stands for a row from now on: its head, or all of it if it is small. The front is not purged yet.
    ///
    /// Its parts come out of [`LargeRows::next_part`].
    pub(super) fn merge(
        &mut self,
        clustering: &[u8],
        older: Option<RowRef<'_>>,
        newer: &Row,
        deletion: Option<Deletion>,
        policy: &PurgePolicy,
        sink: &mut Sink,
    ) -> Result<RowBuf, StorageError> {
        if self.permit.is_none() {
            self.permit = Some(sink.turn.permit());
        }
        let (old, new) = (older.unwrap_or(NOTHING), newer.as_ref());
        let mut head = merge_heads(old, new);
        let mut deletions = head.clone();
        if let Some(around) = deletion {
            let row = RowBuilder::new().delete_row(around).take();
            deletions = merge_heads(deletions.as_ref(), row.as_ref());
            if let Shadowed::Partly(rest) = shadow(head.as_ref(), around) {
                head = rest;
            }
        }
        let mut pending = PendingRow {
            clustering: ClusteringKey::new(clustering),
            older_static: older
                .filter(|old| clustering == STATIC_ROW && !old.is_head())
                .map(RowRef::to_buf),
            has_parts: old.is_head(),
            deletions,
            change: PartsAffected::Touched,
        };
        // A row that shrinks gets some room to grow before it is divided again.
        let most = if old.is_head() {
            WHOLE_ROW_PARTS_MAX / 2
        } else {
            WHOLE_ROW_PARTS_MAX
        };
        let mut windows =
            self.windows(&pending, RowParts::of(old, self.part_bytes), newer, sink)?;
        let needs_liveness = sink.statistics.large_rows.needs_liveness(self.space);
        let purge = |cells: RowRef<'_>| sink.purge(self.space, policy, cells);
        if let Some(cells) = windows.all_if_below(most * self.part_bytes, purge)? {
            if old.is_head() {
                pending.change = PartsAffected::Removed;
                self.pending.push_back(pending);
            }
            let front = row_of_head(head.as_ref());
            // In a whole row, cells that have outlived the liveness column would stay, and join the next generation.
            let is_dead = needs_liveness
                && front.as_ref().liveness().is_none()
                && cells.as_ref().cell(ColumnNumber::VIEW_LIVENESS).is_none();
            return Ok(if is_dead { front } else { front.merged(&cells) });
        }
        if needs_liveness || new.has_deletions() {
            sink.index_large_row(&self.prefix, clustering);
        }
        if !old.is_head() || new.has_deletions() || windows.is_stored_outdated {
            pending.change = PartsAffected::All;
        }
        self.pending.push_back(pending);
        Ok(head)
    }

    /// `older` has the cells of the stored row if that is whole.
    fn windows(
        &self,
        pending: &PendingRow,
        older: RowParts,
        newer: &Row,
        sink: &Sink,
    ) -> Result<Windows, StorageError> {
        let mut windows = Windows {
            stored: StoredParts::new(&sink.reader, &self.prefix, &pending.clustering),
            is_stored_outdated: !pending.has_parts,
            older,
            newer: match newer.parts() {
                Some(parts) => Arc::clone(parts),
                None => Arc::new(RowParts::of(newer.as_ref(), self.part_bytes)),
            },
            deletions: pending.deletions.clone(),
            at: Some(CellPosition::default()),
        };
        if let Some(new) = windows.newer.generation() {
            let stored = generation_of_parts(|place| windows.stored.part(place))?;
            let stored = stored.filter(|_| pending.has_parts);
            match Some(new).cmp(&stored.max(windows.older.generation())) {
                Ordering::Greater => {
                    (windows.older, windows.is_stored_outdated) = (RowParts::default(), true)
                }
                Ordering::Less => windows.newer = Arc::default(),
                Ordering::Equal => {}
            }
        }
        Ok(windows)
    }

    /// The next change among the parts, in key order. They come when all rows of the partition are written; `partition` is
    /// the one whose rows were merged.
    pub(super) fn next_part(
        &mut self,
        partition: &Partition,
        policy: &PurgePolicy,
        sink: &mut Sink,
    ) -> Result<Option<PartChange>, StorageError> {
        loop {
            if let Some(mut open) = self.open.take() {
                let change = match &mut open {
                    OpenRow::Removed(parts) => parts.next()?.map(|(key, older)| PartChange {
                        key: key.to_vec(),
                        older: Some(older),
                        newer: None,
                    }),
                    OpenRow::Merged(parts) => {
                        parts.next(|cells, sink| sink.purge(self.space, policy, cells), sink)?
                    }
                };
                if let Some(change) = change {
                    if let Some(row) = self.unindexed.take_if(|_| change.may_end_row()) {
                        sink.index_large_row(&self.prefix, row.as_bytes());
                    }
                    self.open = Some(open);
                    return Ok(Some(change));
                }
            }
            let Some(pending) = self.pending.pop_front() else {
                return Ok(None);
            };
            let (start, end) = self.prefix.parts_of(pending.clustering.as_bytes());
            sink.delete_hidden(&start, &end)?;
            let stays_large = pending.change != PartsAffected::Removed;
            self.unindexed = stays_large.then(|| pending.clustering.clone());
            self.open = Some(self.open(pending, partition, sink)?);
        }
    }

    fn open(
        &self,
        pending: PendingRow,
        partition: &Partition,
        sink: &mut Sink,
    ) -> Result<OpenRow, StorageError> {
        let clustering = pending.clustering.as_bytes();
        if pending.change == PartsAffected::Removed {
            let (start, _) = self.prefix.parts_of(clustering);
            let (_, end) = self.prefix.pieces_of(clustering);
            let parts = sink.reader.scan(start, end, Direction::Forward)?;
            return Ok(OpenRow::Removed(parts));
        }
        let newer = if clustering == STATIC_ROW {
            partition
                .extras()
                .and_then(|extras| extras.static_row.as_ref())
        } else {
            partition.row(clustering)
        };
        let Some(newer) = newer else {
            unreachable!("row {:?} has left its sealed memtable", pending.clustering);
        };
        let older = match &pending.older_static {
            Some(row) => RowParts::of(row.as_ref(), self.part_bytes),
            None => {
                // Of a head this is nothing: its cells are stored in parts.
                let older = sink.older(&self.prefix.row(clustering))?;
                let older = older.as_ref().map_or(NOTHING, |row| RowRef::trusted(row));
                RowParts::of(older, self.part_bytes)
            }
        };
        Ok(OpenRow::Merged(Box::new(MergedParts {
            windows: self.windows(&pending, older, newer, sink)?,
            affected: pending.change,
            part_bytes: self.part_bytes,
            span: None,
            ready: VecDeque::new(),
            long: BTreeMap::new(),
            piece: 0,
        })))
    }
}

enum OpenRow {
    Removed(KeyScan),
    Merged(Box<MergedParts>),
}

/// All versions of a row, side by side.
struct Windows {
    stored: StoredParts,
    /// The stored parts are of an earlier generation of a view row, or have no head, and go.
    is_stored_outdated: bool,
    older: RowParts,
    newer: Arc<RowParts>,
    deletions: RowBuf,
    /// Where the next window begins; `None` behind the last.
    at: Option<CellPosition>,
}

/// What all versions have in a window together.
struct Window {
    /// As a row, or the reference to a long value that was stored and stays.
    cells: Bytes,
    /// The long value that was stored there.
    stored: Option<LongValue>,
}

impl Windows {
    /// The cells up to `limit` or to some place before it, without those that are deleted; `None` at the limit.
    fn next(&mut self, limit: Option<&CellPosition>) -> Result<Option<Window>, StorageError> {
        let Some(at) = self.at.take_if(|at| limit != Some(&*at)) else {
            return Ok(None);
        };
        let in_memory = [self.older.part(&at), self.newer.part(&at)];
        let in_memory = in_memory.into_iter().flatten();
        let part = self.stored.stored_part(&at)?;
        // This copies the path of a long element, so it is left to `merge_window` unless the cells may be replaced here.
        let mut part = part.map(|part| {
            if self.is_stored_outdated || RowRef::trusted(&part.cells).is_reference() {
                part.around(&at)
            } else {
                part
            }
        });
        let stored = match &mut part {
            Some(part) => self.stored_value(&at, part, in_memory.clone())?,
            None => None,
        };
        if let Some(part) = part.as_mut().filter(|_| self.is_stored_outdated) {
            part.cells = Bytes::new();
        }
        let (cells, end) = merge_window(&at, limit, part.into_iter().chain(in_memory));
        self.at = end;
        let cells = match shadow_part(RowRef::trusted(&cells), self.deletions.as_ref()) {
            Shadowed::Untouched => cells,
            Shadowed::Partly(rest) => rest.into_bytes().into(),
            Shadowed::Gone => Bytes::new(),
        };
        Ok(Some(Window { cells, stored }))
    }

    /// The long value that a stored part refers to. Of two values of one time the larger wins, so only if `others` have one
    /// of the same time is it read, and the part gets it.
    fn stored_value(
        &self,
        at: &[u8],
        part: &mut RowPart,
        others: impl Iterator<Item = RowPart>,
    ) -> Result<Option<LongValue>, StorageError> {
        let stored = long_value(&part.cells)?;
        if let Some(value) = &stored {
            let time = |cells: &Bytes| RowRef::trusted(cells).max_timestamp();
            let (new, _) = merge_window(at, part.end.as_ref(), others);
            if time(&new) == time(&part.cells) {
                part.cells = self.stored.value(value)?;
            }
        }
        Ok(stored)
    }

    /// All cells that are left as one row, unless they take more bytes than that.
    fn all_if_below(
        &mut self,
        bytes: usize,
        mut purge: impl FnMut(RowRef<'_>) -> Purged,
    ) -> Result<Option<RowBuf>, StorageError> {
        let mut remaining = bytes;
        let mut packer = CellPacker::new(CellPosition::default(), usize::MAX);
        while let Some(Window { mut cells, .. }) = self.next(None)? {
            match purge(RowRef::trusted(&cells)) {
                Purged::Unchanged => {}
                Purged::Changed(less) => cells = less.into_bytes().into(),
                Purged::Nothing => continue,
            }
            let is_long = RowRef::trusted(&cells).is_reference();
            match remaining.checked_sub(cells.len()) {
                Some(left) if !is_long => remaining = left,
                Some(_) | None => return Ok(None),
            }
            packer.push(RowRef::trusted(&cells));
        }
        let row = packer.finish().pop();
        Ok(Some(match row {
            Some((_, cells)) => RowRef::trusted(&cells).to_buf(),
            None => RowBuilder::new().finish(),
        }))
    }
}

/// A row whose parts are being written.
struct MergedParts {
    windows: Windows,
    affected: PartsAffected,
    part_bytes: usize,
    span: Option<PartSpan>,
    /// Changes that were not taken yet.
    ready: VecDeque<PartChange>,
    /// Long values that come or go, by the place of their pieces.
    long: BTreeMap<Vec<u8>, LongChange>,
    /// Which piece of the first of them is next.
    piece: u32,
}

/// The change to the pieces of a cell.
#[derive(Default)]
struct LongChange {
    /// How many there are.
    stored: u32,
    /// The new value, and the part that it was in.
    newer: Option<(LongValue, Bytes)>,
}

/// The reach of one stored part, or of one that is still to be made.
struct PartSpan {
    start: CellPosition,
    end: Option<CellPosition>,
    /// The part that is stored there, until something takes its place.
    stored: Option<Bytes>,
    packer: CellPacker,
}

impl MergedParts {
    fn next(
        &mut self,
        purge: impl Fn(RowRef<'_>, &mut Sink) -> Purged,
        sink: &mut Sink,
    ) -> Result<Option<PartChange>, StorageError> {
        while self.ready.is_empty() {
            let Some(mut span) = self.span.take() else {
                self.span = self.next_span()?;
                match self.span {
                    Some(_) => continue,
                    None => return Ok(self.next_piece()),
                }
            };
            if let Some(Window { cells, stored }) = self.windows.next(span.end.as_ref())? {
                if let Some(value) = stored {
                    let place = StoredParts::place_of_pieces(&value);
                    self.long.entry(place).or_default().stored = value.pieces();
                }
                match purge(RowRef::trusted(&cells), sink) {
                    Purged::Unchanged => span.packer.push_part(&cells),
                    Purged::Changed(less) => span.packer.push(less.as_ref()),
                    Purged::Nothing => {}
                }
                let full = span.packer.take_full();
                self.add(full, &mut span.stored)?;
                self.span = Some(span);
            } else {
                let PartSpan {
                    start,
                    mut stored,
                    packer,
                    ..
                } = span;
                self.add(packer.finish(), &mut stored)?;
                if stored.is_some() {
                    self.ready.push_back(PartChange {
                        key: self.windows.stored.key(&start),
                        older: stored,
                        newer: None,
                    });
                }
            }
        }
        Ok(self.ready.pop_front())
    }

    /// The first new part of a stretch begins where the stored one does, and takes its place.
    fn add(
        &mut self,
        parts: Vec<(CellPosition, Bytes)>,
        stored: &mut Option<Bytes>,
    ) -> Result<(), StorageError> {
        for (place, mut cells) in parts {
            if let Some(value) = long_value(&cells)? {
                // It stays as it is, though perhaps not in the same part.
                self.long.remove(&StoredParts::place_of_pieces(&value));
            } else if let Some(value) = LongValue::of(&cells, self.part_bytes) {
                let part = std::mem::replace(&mut cells, value.reference().clone());
                let place = StoredParts::place_of_pieces(&value);
                self.long.entry(place).or_default().newer = Some((value, part));
            }
            self.ready.push_back(PartChange {
                key: self.windows.stored.key(&place),
                older: stored.take(),
                newer: Some(cells),
            });
        }
        Ok(())
    }

    /// The next change among the pieces of long values: new ones take the place of older ones, and what is left of these
    /// goes.
    fn next_piece(&mut self) -> Option<PartChange> {
        loop {
            let change = self.long.first_entry()?;
            let LongChange { stored, newer } = change.get();
            let number = self.piece;
            let newer = newer
                .as_ref()
                .filter(|(value, _)| number < value.pieces())
                .map(|(value, part)| value.piece(part, number));
            if newer.is_none() && number >= *stored {
                change.remove();
                self.piece = 0;
                continue;
            }
            self.piece += 1;
            return Some(PartChange {
                key: self.windows.stored.piece_key(change.key(), number),
                older: (number < *stored).then(Bytes::new),
                newer,
            });
        }
    }

    /// The next stretch of places that changes.
    fn next_span(&mut self) -> Result<Option<PartSpan>, StorageError> {
        let windows = &mut self.windows;
        let Some(at) = windows.at.take() else {
            return Ok(None);
        };
        let from = match self.affected {
            PartsAffected::Touched => windows.newer.next_cell(&at),
            PartsAffected::All | PartsAffected::Removed => Some(at),
        };
        let Some(from) = from else { return Ok(None) };
        let (start, end, stored) = match windows.stored.stored_part(&from)? {
            Some(part) if part.start <= from => (part.start, part.end, Some(part.cells)),
            // Nothing is stored there: the parts that were there have gone.
            behind => (CellPosition::default(), behind.map(|part| part.start), None),
        };
        windows.at = Some(start.clone());
        Ok(Some(PartSpan {
            packer: CellPacker::new(start.clone(), self.part_bytes),
            start,
            end,
            stored,
        }))
    }
}
