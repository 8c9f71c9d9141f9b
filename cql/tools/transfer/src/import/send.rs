//! Writes the rows of an import.
//!
//! Each row has a write time of its own, rising with its place in the file, so the last of two rows with one key wins
//! in whatever order they arrive.

use std::sync::atomic::{AtomicUsize, Ordering};

use cql_client::describe_failure;
use cql_types::CqlType;
use scylla::client::session::Session;
use scylla::errors::ExecutionError;
use scylla::statement::Consistency;
use scylla::statement::prepared::PreparedStatement;

use super::convert::Converted;
use super::target::Target;
use crate::error::Error;
use crate::request::{Bound, Retry, WriteOutcome, prepare, write};
use crate::table::{Column, Kind, joined};

pub(super) struct Sender<'a> {
    session: &'a Session,
    row: PreparedStatement,
    /// For a partition that has only static values.
    statics: Option<PreparedStatement>,
    /// For each value that the statement of a counter table binds, its index in the row; and the same for statics.
    counter_order: Option<[Vec<usize>; 2]>,
    /// Whether the statements end with a write time.
    pub(super) has_timestamps: bool,
    /// Microseconds between rows. A list that is written twice at one time has its elements twice, so each attempt
    /// for a row with a list has a later time.
    pub(super) stride: i64,
    retry: Retry,
    /// It falls when the cluster finds batches too large.
    pub(super) batch_rows: AtomicUsize,
}

fn text(target: &Target, columns: &[&Column], has_timestamps: bool) -> String {
    let table = target.table.quoted();
    if target.table.has_counters() {
        let (keys, counters): (Vec<&Column>, Vec<_>) = columns.iter().partition(|c| c.is_key());
        let add = joined(counters, ", ", |c| format!("{0} = {0} + ?", c.quoted()));
        let key = joined(keys, " AND ", |c| format!("{} = ?", c.quoted()));
        return format!("UPDATE {table} SET {add} WHERE {key}");
    }
    let using = match (target.options.ttl, has_timestamps) {
        (Some(ttl), true) => format!(" USING TTL {ttl} AND TIMESTAMP ?"),
        (Some(ttl), false) => format!(" USING TTL {ttl}"),
        (None, true) => " USING TIMESTAMP ?".to_owned(),
        (None, false) => String::new(),
    };
    let names = joined(columns, ", ", |column| column.quoted());
    let markers = vec!["?"; columns.len()].join(", ");
    format!("INSERT INTO {table} ({names}) VALUES ({markers}){using}")
}

impl<'a> Sender<'a> {
    pub(super) async fn new(
        session: &'a Session,
        consistency: Consistency,
        target: &Target,
    ) -> Result<Self, Error> {
        let (options, has_counters) = (&target.options, target.table.has_counters());
        let all: Vec<&Column> = target.columns.iter().collect();
        let mut shared = all.clone();
        shared.retain(|column| matches!(column.kind, Kind::Partition | Kind::Static));
        if has_counters && (options.ttl.is_some() || all.iter().all(|column| column.is_key())) {
            return Err(
                "a table of counters needs a counter among the columns, and takes no TTL".into(),
            );
        }
        // Strongly consistent tables assign their own write times.
        let timed = prepare(session, &text(target, &all, true)).await;
        let has_timestamps = timed.is_ok() && !has_counters;
        let mut row = match timed {
            Ok(row) => row,
            Err(_) => prepare(session, &text(target, &all, false)).await?,
        };
        let mut statics = None;
        if shared.iter().any(|column| column.kind == Kind::Static) {
            statics = Some(prepare(session, &text(target, &shared, has_timestamps)).await?);
        }
        for statement in statics.iter_mut().chain([&mut row]) {
            statement.set_consistency(consistency);
            statement.set_request_timeout(options.timeout);
        }
        let order = |columns: &[&Column]| {
            let keys = columns.iter().filter(|column| column.is_key()).count();
            (keys..columns.len()).chain(0..keys).collect()
        };
        let has_list = all
            .iter()
            .any(|c| c.is_multi_cell && matches!(c.ty, CqlType::List { .. }));
        Ok(Self {
            session,
            row,
            statics,
            counter_order: has_counters.then(|| [order(&all), order(&shared)]),
            has_timestamps,
            stride: if has_list {
                options.attempts.min(4).into()
            } else {
                1
            },
            retry: Retry(options.attempts),
            // A batch that fails does not tell which of its increments were applied.
            batch_rows: AtomicUsize::new(if has_timestamps {
                options.batch_rows
            } else {
                1
            }),
        })
    }

    /// Writes rows of a chunk whose first has the write time `first`. Returns those that failed, with what follows `line 7`.
    pub(super) async fn send(
        &self,
        converted: &Converted,
        first: i64,
        batch: &[usize],
    ) -> Vec<(usize, String)> {
        let (mut failed, mut parts) = (Vec::new(), vec![batch]);
        let mut repeats = 0;
        while let Some(part) = parts.pop() {
            let Err(error) = self.attempts(converted, first, part, &mut repeats).await else {
                continue;
            };
            let (why, outcome) = (describe_failure(&error), WriteOutcome::of(&error));
            if outcome == WriteOutcome::Refused && part.len() > 1 {
                if why.to_lowercase().contains("batch") {
                    self.batch_rows.fetch_min(part.len() / 2, Ordering::Relaxed);
                }
                let (left, right) = part.split_at(part.len() / 2);
                parts.extend([right, left]);
                continue;
            }
            let consequence = match outcome {
                WriteOutcome::Unknown if self.counter_order.is_some() => {
                    "the increment may have been applied, so it was not repeated; read the counter before importing this row again"
                }
                WriteOutcome::Unknown => "the row may not have been written",
                WriteOutcome::Refused | WriteOutcome::NotApplied => "the row was not written",
            };
            failed.extend(
                part.iter()
                    .map(|at| (*at, format!(": {consequence}: {why}"))),
            );
        }
        failed
    }

    /// `repeats` counts the attempts that may have been applied.
    async fn attempts(
        &self,
        converted: &Converted,
        first: i64,
        batch: &[usize],
        repeats: &mut i64,
    ) -> Result<(), Box<ExecutionError>> {
        let mut attempt = 0;
        loop {
            let later = if self.stride > 1 { *repeats } else { 0 };
            let Err(error) = self.once(converted, first + later, batch).await else {
                return Ok(());
            };
            let is_unknown = WriteOutcome::of(&error) == WriteOutcome::Unknown;
            if is_unknown && self.counter_order.is_some()
                || !self.retry.again(attempt, &error).await
            {
                return Err(error);
            }
            *repeats += i64::from(is_unknown);
            attempt += 1;
        }
    }

    async fn once(
        &self,
        converted: &Converted,
        first: i64,
        batch: &[usize],
    ) -> Result<(), Box<ExecutionError>> {
        let mut writes = Vec::with_capacity(batch.len());
        for (at, row) in batch
            .iter()
            .filter_map(|at| Some((*at, converted.rows.get(*at)?)))
        {
            let statement = self
                .statics
                .as_ref()
                .filter(|_| row.is_static)
                .unwrap_or(&self.row);
            let values = converted.values.get(row.values.clone()).unwrap_or_default();
            if let Some([of_row, of_statics]) = &self.counter_order {
                let values = reordered(values, if row.is_static { of_statics } else { of_row });
                assert_eq!(batch.len(), 1, "increments are sent alone");
                return write(self.session, &[(statement, Bound(&values, None))]).await;
            }
            let time = self
                .has_timestamps
                .then_some(first + at as i64 * self.stride);
            writes.push((statement, Bound(values, time)));
        }
        write(self.session, &writes).await
    }
}

/// The values of a row with counters in another order; a missing one is unset.
fn reordered(row: &[u8], order: &[usize]) -> Vec<u8> {
    let (values, mut out) = (crate::request::values(row).collect::<Vec<_>>(), Vec::new());
    for at in order {
        match values.get(*at).copied().flatten() {
            Some(value) => crate::request::push_value(Some(value), &mut out),
            None => crate::request::push_unset(&mut out),
        }
    }
    out
}
