//! The exact copy of an ordered table: rows with their markers and the keys of their lists, written as changes.

use std::cell::Cell;
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use cql_types::{CqlType, push_count};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::transactions::{BYTES, CHANGES, Ordered, PARTITIONS};
use crate::error::{counted, say};
use crate::fault::Fault;
use crate::feed::change::{Change, Delta, Operation};
use crate::progress::{Progress, share};
use crate::request::{TokenRange, push_value};
use crate::source::{self, Row, Source, assembled};
use crate::table::{Column, Table};

/// A large row is written in pieces of about this size.
const PIECE_BYTES: usize = 64 << 10;
const PIECE_CELLS: usize = 256;

fn value(column: &Column, cells: &[source::Cell]) -> Vec<u8> {
    if !(column.is_multi_cell && matches!(column.ty, CqlType::List { .. })) {
        return assembled(column, cells);
    }
    let mut map = Vec::new();
    push_count(cells.len(), &mut map).expect("a piece has few cells");
    for cell in cells {
        push_value(Some(&cell.path), &mut map);
        push_value(Some(&cell.value), &mut map);
    }
    map
}

/// The changes that give an empty table this row: one for each TTL, and more if it is large.
fn changes(table: &Table, row: Row) -> Vec<Change> {
    let mut by_ttl: BTreeMap<i32, Vec<source::Cell>> = BTreeMap::new();
    let marker_ttl = row.marker.live().map(|(_, ttl)| ttl);
    by_ttl.extend(marker_ttl.map(|ttl| (ttl, Vec::new())));
    for cell in row.cells {
        by_ttl.entry(cell.ttl).or_default().push(cell);
    }
    let mut changes = Vec::new();
    for (ttl, cells) in by_ttl {
        let (mut rest, mut has_marker) = (&cells[..], marker_ttl == Some(ttl));
        while has_marker || !rest.is_empty() {
            let mut size = 0;
            let fits = rest.iter().take(PIECE_CELLS).take_while(|cell| {
                size += cell.path.len() + cell.value.len();
                size <= PIECE_BYTES
            });
            let (piece, after) = rest.split_at(fits.count().max(1).min(rest.len()));
            let deltas = piece
                .chunk_by(|a, b| a.column == b.column)
                .filter_map(|cells| {
                    let column = cells.first()?.column;
                    Some(Delta {
                        column,
                        value: Some(value(table.columns.get(column)?, cells)),
                        is_deleted: false,
                        removed: None,
                    })
                });
            changes.push(Change {
                operation: if has_marker {
                    Operation::Insert
                } else {
                    Operation::Update
                },
                key: row.key.clone(),
                is_static: row.is_static,
                deltas: deltas.collect(),
                ttl: (ttl > 0).then_some(ttl.into()),
                captured_at: row.read_at * 1_000_000,
                ..Change::default()
            });
            (rest, has_marker) = (after, false);
        }
    }
    changes
}

struct Snapshot<'a> {
    table: &'a Ordered<'a>,
    from: &'a Source<'a>,
    progress: Progress,
    rows: Cell<u64>,
    /// The monotonic time at which the copy gives way to the feed.
    pauses_at: Duration,
}

/// Copies the ranges that are left, for at most about `slice`. `from` reads exact rows.
pub(super) async fn copy(
    table: &Ordered<'_>,
    from: &Source<'_>,
    slice: Duration,
) -> Result<(), Fault> {
    let (pair, context) = (table.pair, table.pair.context);
    let ranges = pair.saved().map(|saved| saved.ranges).unwrap_or_default();
    let snapshot = Snapshot {
        table,
        from,
        progress: Progress::new(&pair.quoted, Some(ranges.iter().copied().map(share).sum())),
        rows: Cell::new(0),
        pauses_at: context.from.environment.monotonic().saturating_add(slice),
    };
    let left = (ranges.into_iter().enumerate()).filter(|(_, (after, last))| after < last);
    let copies = stream::iter(left).map(|(at, range)| snapshot.range(at, range));
    let copies = copies.buffer_unordered(context.settings.jobs);
    copies.try_collect::<()>().await?;
    let rows = counted(snapshot.rows.get(), "row");
    drop(snapshot);
    let rest = if pair.is_copied() {
        ""
    } else {
        ", and goes on after the changes so far"
    };
    say(&format!("{}: copied {rows}{rest}", pair.quoted));
    Ok(())
}

impl Snapshot<'_> {
    async fn range(&self, at: usize, range: TokenRange) -> Result<(), Fault> {
        let pair = self.table.pair;
        let (state, environment) = (pair.context.state(), self.from.cluster.environment);
        let must_pause = || environment.monotonic() >= self.pauses_at;
        if must_pause() {
            return Ok(());
        }
        let (mut rows, mut done) = (self.from.scan(range), range.0);
        while let Some(page) = rows.read().await? {
            // The last partition may go on in the next page.
            let after = page
                .last()
                .map_or(done, |last| last.token.saturating_sub(1).max(done));
            let count = page.iter().filter(|row| !row.is_static).count() as u64;
            // After a rename, these values may belong to other columns.
            if !pair.definitions.is_current(self.from.cluster).await? {
                return Err(Fault::Altered);
            }
            self.write(page).await?;
            state.advance(&pair.quoted, at, after, environment.monotonic())?;
            self.rows.update(|rows| rows + count);
            self.progress.advance(share((done, after)), self.rows.get());
            done = after;
            if done > range.0 && must_pause() {
                return Ok(());
            }
        }
        self.progress
            .advance(share((done, range.1)), self.rows.get());
        Ok(state.advance(&pair.quoted, at, range.1, environment.monotonic())?)
    }

    async fn write(&self, rows: Vec<Row>) -> Result<(), Fault> {
        let Ordered {
            pair,
            lease,
            deltas,
        } = self.table;
        let standby = (pair.context.standby.as_ref()).expect("only a standby has leases");
        let now = self.from.cluster.environment.wall_micros();
        let (mut batch, mut partitions, mut bytes) = (vec![lease.condition()], HashSet::new(), 0);
        for row in rows {
            let token = row.token;
            for change in changes(&self.from.table, row) {
                let writes = deltas.at(&change, 1, now);
                let size: usize = writes.iter().map(|(_, values)| values.len()).sum();
                let is_full = partitions.len() >= PARTITIONS
                    || batch.len() >= CHANGES
                    || bytes + size > BYTES;
                if is_full && batch.len() > 1 {
                    standby.commit(&batch).await?;
                    batch.truncate(1);
                    partitions.clear();
                    bytes = 0;
                }
                batch.extend(writes);
                partitions.insert(token);
                bytes += size;
            }
        }
        if batch.len() > 1 {
            standby.commit(&batch).await?;
        }
        Ok(())
    }
}
