//! A page of fragments, made of many small mutation reads.

use std::collections::{BTreeMap, VecDeque};
use std::ops::{ControlFlow, RangeBounds as _};

use cql_schema::Table;
use cql_types::{PartitionKey, Token, length_u32};

use super::cursor::Cursor;
use super::table::Fragment;
use crate::clustering::{ClusteringKey, PARTITION_END, Slice, Slices};
use crate::codec::put_bytes;
use crate::read::{
    FilterRow, ITEM_PARTITION, ITEM_ROW, Partitions, Position, ReadCommand, ReadResult,
    ReplicaRows, Statics,
};
use crate::update::PartitionUpdate;

/// The bounds of one read, which is converted without yielding.
const READ_BYTES: u64 = 32 << 10;
const READ_VISITS: u64 = 128;

/// Turns the answers to [`FragmentPage::next_read`] into a page.
pub struct FragmentPage<'a> {
    base: &'a Table,
    table: &'a Table,
    command: &'a ReadCommand,
    parts: VecDeque<Partitions>,
    /// The last partition that was begun.
    partition: Option<(Token, PartitionKey)>,
    /// `None` once that has ended.
    cursor: Option<Cursor>,
    items: Vec<u8>,
    rows: u64,
}

impl<'a> FragmentPage<'a> {
    /// For a command on `table`, the [fragments table](super::fragments_table) of `base`. `parts` are the single keys or the
    /// ranges that are left, in order. `None` if the paging state belongs to another statement.
    #[must_use]
    pub fn new(
        base: &'a Table,
        table: &'a Table,
        command: &'a ReadCommand,
        parts: VecDeque<Partitions>,
    ) -> Option<Self> {
        let resume = command.resume.as_deref();
        Some(Self {
            base,
            table,
            command,
            parts,
            partition: resume.map(|at| (at.token, at.key.clone())),
            cursor: match resume.and_then(|at| at.clustering.as_ref()) {
                Some(bytes) => Some(Cursor::decode(bytes)?),
                None => None,
            },
            items: Vec::new(),
            rows: 0,
        })
    }

    /// Bytes of the rows so far.
    #[must_use]
    pub fn filled_bytes(&self) -> u64 {
        self.items.len() as u64
    }

    fn has_no_room(&self) -> bool {
        let page = &self.command.page;
        self.rows >= page.rows.min(self.command.rows_left()) || self.filled_bytes() >= page.bytes
    }

    /// What to read of the base table; `None` if the page is complete.
    #[must_use]
    pub fn next_read(&self) -> Option<ReadCommand> {
        if self.has_no_room() {
            return None;
        }
        let all_of = |partitions| ReadCommand::all_of(self.base, partitions, self.command.now);
        let mut read;
        if let (Some((_, key)), Some(cursor)) = (&self.partition, &self.cursor) {
            read = all_of(Partitions::Keys(vec![key.clone()]));
            read.slices = Slices::new([Slice {
                start: cursor.from.clone(),
                end: PARTITION_END.into(),
            }]);
            if cursor.is_static_done {
                read.statics = Statics::Skip;
            }
        } else {
            read = all_of(self.parts.front()?.clone());
            if let Partitions::Range { start, end } = read.partitions {
                read.resume = self
                    .resume_at(None)
                    .filter(|at| (start, end).contains(&at.token));
            }
        }
        (read.page.bytes, read.page.visits) = (READ_BYTES, READ_VISITS);
        Some(read)
    }

    /// Takes the answer to [`FragmentPage::next_read`].
    pub fn add_answer(&mut self, answer: ReplicaRows) {
        if self.cursor.is_some() {
            let _ = match answer.partitions.first() {
                Some(rest) => self.list(&rest.update, rest.complete_to.as_ref()),
                None => self.list(&PartitionUpdate::default(), None),
            };
            return;
        }
        for one in answer.partitions {
            self.partition = Some((one.token, one.key));
            if self.list(&one.update, one.complete_to.as_ref()).is_break() {
                return;
            }
        }
        match (answer.complete_to, self.parts.front()) {
            (Some(last), Some(Partitions::Range { .. })) => self.partition = Some(last),
            (None, _) | (_, Some(Partitions::Keys(_)) | None) => drop(self.parts.pop_front()),
        }
    }

    /// Lists what is behind the cursor; breaks if the page is full.
    fn list(
        &mut self,
        update: &PartitionUpdate,
        complete_to: Option<&ClusteringKey>,
    ) -> ControlFlow<()> {
        if self.cursor.is_none() {
            self.emit_fragment(
                Fragment::PartitionStart(update.deletion),
                Some(&Cursor::default()),
            )?;
        }
        let mut cursor = self.cursor.clone().unwrap_or_default();
        if !std::mem::replace(&mut cursor.is_static_done, true)
            && let Some(row) = &update.static_row
        {
            self.emit_fragment(Fragment::StaticRow(row.as_ref()), Some(&cursor))?;
        }
        // A change sorts before a row at the same position, and the start of a range replaces the end of its neighbour.
        let from = cursor.from.clone();
        let ranges = update.tombstones.iter();
        let edges =
            ranges.flat_map(|range| [(range.start, Some(range.deletion)), (range.end, None)]);
        let mut sorted = BTreeMap::new();
        for (at, deletion) in [(&*from, None)].into_iter().chain(edges) {
            sorted.insert((at, false), Fragment::RangeChange(at, deletion));
        }
        for (key, row) in &update.rows {
            sorted.insert((key, true), Fragment::Row(key, row.as_ref()));
        }
        for ((at, _), fragment) in sorted {
            if complete_to.is_some_and(|last| at > last.as_bytes()) {
                break;
            }
            if let Fragment::RangeChange(_, deletion) = fragment {
                if deletion == cursor.range {
                    continue;
                }
                (cursor.from, cursor.range) = (at.into(), deletion);
            } else {
                cursor.from = Slice::row(at).end;
            }
            self.emit_fragment(fragment, Some(&cursor))?;
        }
        let Some(last) = complete_to else {
            return self.emit_fragment(Fragment::PartitionEnd, None);
        };
        cursor.from = cursor.from.max(Slice::row(last).end);
        self.cursor = Some(cursor);
        ControlFlow::Continue(())
    }

    fn emit_fragment(
        &mut self,
        fragment: Fragment<'_>,
        behind: Option<&Cursor>,
    ) -> ControlFlow<()> {
        let Some((token, key)) = &self.partition else {
            unreachable!("a fragment outside of a partition")
        };
        self.cursor = behind.cloned();
        let now = self.command.now;
        let row = fragment.to_row(self.base, &self.command.columns, now);
        let subject = FilterRow {
            key,
            clustering: Some(&[]),
            static_row: None,
            row: Some(row.as_ref()),
            now,
        };
        if self.command.filter.matches(self.table, &subject) {
            // The table has no clustering key, so each row is a partition of the result.
            self.items.push(ITEM_PARTITION);
            self.items.extend(token.0.to_le_bytes());
            put_bytes(&mut self.items, key.as_bytes());
            put_bytes(&mut self.items, &[]);
            self.items.push(ITEM_ROW);
            put_bytes(&mut self.items, &[]);
            self.items
                .extend(length_u32(row.as_bytes().len()).to_le_bytes());
            self.items.extend(row.as_bytes());
            self.rows += 1;
        }
        if self.has_no_room() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    fn resume_at(&self, remaining_rows: Option<u64>) -> Option<Box<Position>> {
        let (token, key) = self.partition.clone()?;
        Some(Box::new(Position {
            token,
            key,
            clustering: self.cursor.as_ref().map(Cursor::encode),
            partition_has_rows: true,
            remaining_rows,
            remaining_in_partition: None,
        }))
    }

    /// Whether the page may end here, although it is not complete.
    #[must_use]
    pub fn has_advanced(&self) -> bool {
        let resume = &self.command.resume;
        self.resume_at(resume.as_ref().and_then(|at| at.remaining_rows)) != *resume
    }

    /// The rows, and where the next page begins.
    #[must_use]
    pub fn into_result(self) -> ReadResult {
        let left = self.command.rows_left() - self.rows;
        let has_more = left > 0 && (self.cursor.is_some() || !self.parts.is_empty());
        ReadResult {
            more: self
                .resume_at(self.command.row_limit.map(|_| left))
                .filter(|_| has_more),
            items: self.items.into(),
            rows: self.rows,
            ..ReadResult::default()
        }
    }
}
