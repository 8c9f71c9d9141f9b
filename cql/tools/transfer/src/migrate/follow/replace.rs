//! Applies changes to a strongly consistent target, where the last write wins whatever its time on the source.
//!
//! Each changed row is read from the source and written whole. A row that changes after that is in a later page.
//! A large row may exceed what one write can have, so it gets only the columns that differ, in several requests.
//! No write is retried here, since a first attempt that arrives late would undo what follows it.

use std::collections::HashMap;

use futures_util::{StreamExt, TryStreamExt, stream};

use super::deltas::remaining_ttl;
use super::ranges;
use crate::error::Error;
use crate::fault::Fault;
use crate::feed::change::{Change, Operation};
use crate::migrate::guesses::marker;
use crate::migrate::pieces::{self, STATEMENT_BYTES, stored_bytes};
use crate::migrate::rows::DUPLICATE;
use crate::migrate::statements::{REQUESTS, Statements, Write};
use crate::migrate::writes::Writes;
use crate::request::{Retry, bound_key, push_unset, push_value};
use crate::source::{Cell, Marker, Row, Source, key_condition};
use crate::table::{Column, Kind, joined};

/// Only a row with more different TTLs than this takes several requests.
const ROW_STATEMENTS: usize = 1_000;
/// Seconds by which the TTLs of a cell and of its copy can differ through rounding and the time between their reads.
const TTL_SLACK: u32 = 5;

/// The key of a row, with the rest of its own TTL if an `INSERT` has told it.
type Changed = (Vec<Vec<u8>>, Option<i32>);

pub(super) struct Replace<'a> {
    from: &'a Source<'a>,
    to: &'a Source<'a>,
    queries: Statements<'a>,
    statements: &'a Statements<'a>,
    writes: Writes<'a>,
    /// The columns of each of the source's unique indexes.
    unique: Vec<Vec<usize>>,
}

/// `false` if a unique index has refused the write.
fn is_written(result: Result<(), Fault>) -> Result<bool, Fault> {
    match result {
        Err(Fault::Permanent(error)) if error.0.contains(DUPLICATE) => Ok(false),
        result => result.map(|()| true),
    }
}

fn is_same(ours: &[Cell], theirs: &[Cell]) -> bool {
    let is_same_cell = |(a, b): (&Cell, &Cell)| {
        (&a.path, &a.value, a.ttl == 0) == (&b.path, &b.value, b.ttl == 0)
            && a.ttl.abs_diff(b.ttl) <= TTL_SLACK
    };
    ours.len() == theirs.len() && ours.iter().zip(theirs).all(is_same_cell)
}

impl<'a> Replace<'a> {
    pub(super) async fn new(
        from: &'a Source<'a>,
        to: &'a Source<'a>,
        statements: &'a Statements<'a>,
        unique: Vec<Vec<usize>>,
    ) -> Result<Self, Error> {
        let (queries, writes) = (
            Statements::new(from.cluster),
            Writes::new(to, 0).await?.merging(true),
        );
        Ok(Self {
            from,
            to,
            queries,
            statements,
            writes,
            unique,
        })
    }

    pub(super) async fn apply(&self, changes: &[Change]) -> Result<(), Fault> {
        let now = self.from.cluster.environment.wall_micros();
        let (mut rows, mut deleted) = (HashMap::new(), Vec::new());
        for change in changes {
            match change.operation {
                Operation::Insert => {
                    _ = rows.insert(change.key.clone(), Some(remaining_ttl(change, now)))
                }
                Operation::Update | Operation::DeleteRow => {
                    _ = rows.entry(change.key.clone()).or_default()
                }
                Operation::DeleteRange(_) | Operation::DeletePartition => {
                    deleted.extend(ranges::deleted(&self.to.table, change))
                }
                Operation::Snapshot | Operation::Truncate => {}
            }
        }
        deleted.sort();
        deleted.dedup();
        let each = || stream::iter(&deleted).map(Ok);
        each()
            .try_for_each_concurrent(REQUESTS, |(condition, values)| {
                self.delete(condition, values.clone())
            })
            .await?;
        // The feed of a strongly consistent source is in order, so whatever outlives a deletion follows it.
        if self.from.takes_times {
            each()
                .try_for_each_concurrent(REQUESTS, |(condition, values)| {
                    self.restore(condition, values.clone())
                })
                .await?;
        }
        let attempts = stream::iter(rows).map(|row| async {
            is_written(self.refresh(&row).await).map(|is| (!is).then_some(row))
        });
        let refused: Vec<_> = attempts.buffer_unordered(REQUESTS).try_collect().await?;
        for row in refused.iter().flatten() {
            self.take_over_values(row).await?;
        }
        Ok(())
    }

    async fn delete(&self, condition: &str, values: Vec<u8>) -> Result<(), Fault> {
        let text = format!("DELETE FROM {} WHERE {condition}", self.to.table.quoted());
        self.statements
            .send(&[(text.into(), values)], Retry(1))
            .await
    }

    async fn delete_row(&self, key: &[Vec<u8>]) -> Result<(), Fault> {
        self.delete(&key_condition(&self.to.table, false), bound_key(key))
            .await
    }

    /// Copies the rows of a deleted range that were newer than the deletion.
    async fn restore(&self, condition: &str, values: Vec<u8>) -> Result<(), Fault> {
        let query = self.queries.get(&self.from.query(condition)).await?;
        let mut rows = self.from.select(&query, values);
        while let Some(row) = rows.next().await? {
            self.write(&row, None).await?;
        }
        Ok(())
    }

    async fn refresh(&self, (key, ttl): &Changed) -> Result<(), Fault> {
        let empty = Row::of_key(&self.to.table, key);
        match self.from.find(&empty).await? {
            Some(row) => self.write(&row, *ttl).await,
            None if empty.is_static => self.write(&empty, None).await,
            None => self.delete_row(key).await,
        }
    }

    async fn write(&self, row: &Row, ttl: Option<i32>) -> Result<(), Fault> {
        if row.cells.iter().map(stored_bytes).sum::<usize>() > STATEMENT_BYTES {
            return Box::pin(self.write_large(row)).await;
        }
        let mut writes = Vec::from_iter(self.clearing(row, &[]));
        if let Some(ttl) = ttl.filter(|_| row.cells.is_empty()) {
            let (table, mut values) = (&self.to.table, bound_key(&row.key));
            let names = joined(
                table.columns.iter().take(row.key.len()),
                ", ",
                Column::quoted,
            );
            let markers = joined(&row.key, ", ", |_| "?".into());
            push_value(Some(&ttl.to_be_bytes()), &mut values);
            writes.push((
                format!(
                    "INSERT INTO {} ({names}) VALUES ({markers}) USING TTL ?",
                    table.quoted()
                )
                .into(),
                values,
            ));
        } else if !row.cells.is_empty() || !row.is_static {
            writes.extend(self.cells(row));
        }
        for batch in writes.chunks(ROW_STATEMENTS) {
            self.statements.send(batch, Retry(1)).await?;
        }
        Ok(())
    }

    async fn write_large(&self, row: &Row) -> Result<(), Fault> {
        let mut kept = Vec::new();
        if let Some(old) = self.to.find(row).await? {
            let columns = 0..self.to.table.columns.len();
            kept.extend(columns.filter(|at| is_same(row.cells_of(*at), old.cells_of(*at))));
        }
        let mut changed = row.clone();
        changed.cells.retain(|cell| !kept.contains(&cell.column));
        // The guess needs all cells. This target takes no write time.
        if let Some(oldest) = marker(&row.cells).filter(|_| row.marker == Marker::Unknown) {
            changed.marker = Marker::Live(0, oldest.ttl);
        }
        let mut writes = Vec::from_iter(self.clearing(row, &kept));
        writes.extend(self.cells(&changed));
        for request in pieces::requests(&writes) {
            self.statements.send(request, Retry(1)).await?;
        }
        Ok(())
    }

    fn cells(&self, row: &Row) -> Vec<Write<'_>> {
        let writes = self.writes.of(row, None).into_iter();
        writes
            .map(|(statement, values)| (statement.get_statement().into(), values))
            .collect()
    }

    /// Deletes the cells that a row lacks, and all elements but those which are added with it or later.
    /// The columns with the indexes `kept` stay as they are.
    fn clearing(&self, row: &Row, kept: &[usize]) -> Option<Write<'_>> {
        let table = &self.to.table;
        let columns = || {
            table.of_kind(if row.is_static {
                Kind::Static
            } else {
                Kind::Regular
            })
        };
        let (mut values, mut is_needed) = (Vec::new(), false);
        for (at, column) in columns() {
            if !kept.contains(&at) && (column.is_multi_cell || row.cells_of(at).is_empty()) {
                push_value(None, &mut values);
                is_needed = true;
            } else {
                push_unset(&mut values);
            }
        }
        row.push_key(&mut values);
        is_needed.then(|| {
            let set = joined(columns(), ", ", |(_, column)| {
                format!("{} = ?", column.quoted())
            });
            let key = key_condition(table, row.is_static);
            (
                format!("UPDATE {} SET {set} WHERE {key}", table.quoted()).into(),
                values,
            )
        })
    }

    /// Writes a row whose unique values other rows still have on the target. The source has changed those, so the feed
    /// brings them again if they are left deleted. Nothing else may write the table meanwhile.
    async fn take_over_values(&self, (key, ttl): &Changed) -> Result<(), Fault> {
        let Some(row) = self.from.find(&Row::of_key(&self.to.table, key)).await? else {
            return self.delete_row(key).await;
        };
        let mut evicted = Vec::new();
        for index in &self.unique {
            if let Some(holder) = self.holder(index, &row).await? {
                self.delete_row(&holder).await?;
                evicted.push((holder, None));
            }
        }
        self.write(&row, *ttl).await?;
        for holder in &evicted {
            is_written(self.refresh(holder).await)?;
        }
        Ok(())
    }

    /// The key of another row of the target that has the same values in an index.
    async fn holder(&self, index: &[usize], row: &Row) -> Result<Option<Vec<Vec<u8>>>, Fault> {
        let value = |at: &usize| {
            row.key
                .get(*at)
                .or_else(|| Some(&row.cells_of(*at).first()?.value))
                .cloned()
        };
        let Some(values) = index.iter().map(value).collect::<Option<Vec<_>>>() else {
            return Ok(None);
        };
        let columns = index.iter().filter_map(|at| self.to.table.columns.get(*at));
        let condition = joined(columns, " AND ", |column| {
            format!("{} = ?", column.quoted())
        });
        let query = self
            .statements
            .get(&self.to.query(&format!("{condition} ALLOW FILTERING")))
            .await?;
        let mut rows = self.to.select(&query, bound_key(&values));
        while let Some(other) = rows.next().await? {
            if !other.is_static && other.key != row.key {
                return Ok(Some(other.key));
            }
        }
        Ok(None)
    }
}
