//! Applies changes to a target that takes write times.

use std::collections::HashMap;

use futures_util::future::try_join;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::deltas::Deltas;
use crate::error::warn;
use crate::fault::Fault;
use crate::feed::change::{Change, Operation};
use crate::migrate::lists;
use crate::migrate::rows::BATCH_STATEMENTS;
use crate::migrate::statements::{REQUESTS, Statements, Write};
use crate::request::{BATCH_BYTES, Retry, replicas, token};
use crate::source::{Cell, Row, Source};
use crate::table::is_list;

/// Elements can expire meanwhile, and the clocks of the target's nodes can put them out of order.
const LIST_ATTEMPTS: usize = 3;

/// What a row needs after its deltas.
#[derive(Default)]
struct Check {
    has_lists: bool,
    /// The latest write time at which it has only lost cells.
    emptied_at: Option<i64>,
}

pub(super) struct Replay<'a> {
    from: &'a Source<'a>,
    to: &'a Source<'a>,
    statements: &'a Statements<'a>,
    deltas: Deltas<'a>,
}

impl<'a> Replay<'a> {
    pub(super) fn new(
        from: &'a Source<'a>,
        to: &'a Source<'a>,
        statements: &'a Statements<'a>,
    ) -> Self {
        Self {
            from,
            to,
            statements,
            deltas: Deltas::new(&to.table),
        }
    }

    fn now(&self) -> i64 {
        self.from.cluster.environment.wall_micros()
    }

    pub(super) async fn apply(&self, changes: &[Change]) -> Result<(), Fault> {
        let batches = stream::iter(self.batches(changes)).map(Ok);
        batches
            .try_for_each_concurrent(REQUESTS, |batch| self.send(batch))
            .await?;
        let mut checks: HashMap<&[Vec<u8>], Check> = HashMap::new();
        for change in changes {
            let mut elements = change
                .deltas
                .iter()
                .filter(|delta| delta.value.is_some() || delta.removed.is_some());
            if elements.any(|delta| self.to.table.columns.get(delta.column).is_some_and(is_list)) {
                checks.entry(&change.key).or_default().has_lists = true;
            }
            if change.only_deletes() && !change.is_static {
                let check = checks.entry(&change.key).or_default();
                check.emptied_at = check.emptied_at.max(change.write_time);
            }
        }
        let checks = stream::iter(checks).map(Ok);
        checks
            .try_for_each_concurrent(REQUESTS, |(key, check)| self.check(key, check))
            .await
    }

    /// The deltas, grouped by replica.
    fn batches(&self, changes: &[Change]) -> Vec<Vec<Write<'_>>> {
        let (table, cluster, now) = (
            &self.to.table,
            self.to.cluster.session.get_cluster_state(),
            self.now(),
        );
        let (mut batches, mut open) = (Vec::new(), HashMap::new());
        for change in changes {
            let writes = self.deltas.of(change, now);
            let bytes: usize = writes.iter().map(|(_, values)| values.len()).sum();
            let token = token(
                change
                    .key
                    .iter()
                    .take(table.partition_len())
                    .map(Vec::as_slice),
            );
            let group = replicas(&cluster, &table.keyspace, &table.name, token);
            let (batch, size): &mut (Vec<_>, usize) = open.entry(group).or_default();
            if batch.len() + writes.len() > BATCH_STATEMENTS || *size + bytes > BATCH_BYTES {
                batches.push(std::mem::take(batch));
                *size = 0;
            }
            batch.extend(writes);
            *size += bytes;
        }
        batches.extend(open.into_values().map(|(batch, _)| batch));
        batches
    }

    async fn send(&self, batch: Vec<Write<'_>>) -> Result<(), Fault> {
        // The target may take only smaller batches.
        if self.statements.send(&batch, Retry(2)).await.is_err() {
            for write in batch {
                self.statements.send(&[write], Retry(4)).await?;
            }
        }
        Ok(())
    }

    async fn check(&self, key: &[Vec<u8>], check: Check) -> Result<(), Fault> {
        let row = Row::of_key(&self.to.table, key);
        let (ours, mut theirs) = try_join(self.from.find(&row), self.to.find(&row)).await?;
        if check.has_lists {
            theirs = self
                .equalize_lists(ours.as_ref().unwrap_or(&row), theirs)
                .await?;
        }
        // A copy that had to guess has inserted each row, but one that the source has only updated ends with its last cell.
        if check.emptied_at.is_some()
            && ours.is_none()
            && theirs.is_some_and(|row| row.cells.is_empty())
        {
            let deletion = Change {
                operation: Operation::DeleteRow,
                key: row.key,
                write_time: check.emptied_at,
                ..Change::default()
            };
            self.send(self.deltas.of(&deletion, self.now())).await?;
        }
        Ok(())
    }

    /// Returns the target's row afterwards.
    async fn equalize_lists(
        &self,
        ours: &Row,
        mut theirs: Option<Row>,
    ) -> Result<Option<Row>, Fault> {
        let table = &self.to.table;
        let lists = || {
            table
                .columns
                .iter()
                .enumerate()
                .filter(|(_, column)| is_list(column))
        };
        for attempt in 0.. {
            let requests = Vec::from_iter(lists().flat_map(|(at, column)| {
                let present: &[Cell] = theirs.as_ref().map_or(&[], |row| row.cells_of(at));
                lists::requests(
                    table,
                    column,
                    ours,
                    [ours.cells_of(at), present],
                    self.now(),
                )
            }));
            if requests.is_empty() {
                break;
            }
            if attempt == LIST_ATTEMPTS {
                let (name, key) = (table.quoted(), ours.describe(table));
                warn(&format!(
                    "warning: {name}: a list of {key} still differs; nothing else may write to the target"
                ));
                break;
            }
            for request in requests {
                self.statements.send(&request, Retry(1)).await?;
            }
            theirs = self.to.find(ours).await?;
        }
        Ok(theirs)
    }
}
