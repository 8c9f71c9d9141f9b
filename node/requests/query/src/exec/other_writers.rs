//! Writes of others to a standby that is not read-only. Its follower must hear of each before it is executed, or it could
//! overwrite a newer row.
//!
//! ```text
//!  write ─► UPDATE of the table's position ─► the write itself
//!             └─ after many partitions, or if it fails for an eventually consistent table: the table is stopped
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Mutation, Partitions};
use cql_plan::{BoundConditional, ReadBeforeWrite};
use cql_protocol::{Consistency, ErrorBody, ErrorKind, WriteType};
use cql_schema::{Standby, Table};
use cql_types::{Seconds, TableId, Token};
use node_auth::Login;
use node_cluster::{ClusterState, ViewRebuild};
use node_coordinator::{Coordinator, WriteCause, WriteError};
use node_env::{Deadline, TaskGroup, injected_bug};
use node_group0::Group0Handle;

use super::ddl::standby::{CLOSE, cause, stop, update_position};
use crate::authorization::{Caller, try_written_tables};
use crate::failure;
use crate::other_writes::{OtherWrites, Verdict};
use crate::statement::StatementKind;

/// How long a write to an eventually consistent table waits for the position. Its write time protects it anyway.
const SHORT_WAIT: Duration = Duration::from_millis(250);

const STOP_RETRY: Duration = Duration::from_secs(1);

/// Whether a follower must hear of the partitions that a statement of this caller writes.
#[inline]
pub(super) fn is_noted(kind: &StatementKind, caller: &Caller) -> bool {
    let check = |table: &Table| match table.standby() {
        Some(standby) if standby.notes_others() => Err(()),
        Some(_) | None => Ok(()),
    };
    try_written_tables(kind, &check).is_err() && caller.follower.is_none()
}

/// The partitions that a request may write.
#[derive(Default)]
pub(super) struct Written {
    partitions: BTreeMap<TableId, BTreeSet<Token>>,
    /// The tables that may get values, and not only deletions and nulls.
    with_values: BTreeSet<TableId>,
}

impl Written {
    pub(super) fn add(&mut self, table: TableId, token: Token) {
        self.partitions.entry(table).or_default().insert(token);
        self.with_values.insert(table);
    }

    pub(super) fn add_writes<'w>(
        &mut self,
        mutations: &[Mutation],
        drafts: impl IntoIterator<Item = &'w ReadBeforeWrite>,
    ) {
        for mutation in mutations {
            let tokens = self.partitions.entry(mutation.table).or_default();
            tokens.insert(mutation.token);
            let mut rows = mutation.update.rows.iter();
            if rows.any(|(_, row)| row.as_ref().is_live(Seconds::MIN)) {
                self.with_values.insert(mutation.table);
            }
        }
        for draft in drafts {
            let Partitions::Keys(keys) = &draft.command().partitions else {
                unreachable!("a write reads a range of partitions")
            };
            for key in keys {
                self.add(draft.table().id, draft.table().token(key));
            }
        }
    }

    pub(super) fn add_conditional(&mut self, bound: &BoundConditional) {
        for one in std::iter::once(bound).chain(&bound.others) {
            self.add(one.table.id, one.table.token(&one.update.key));
        }
    }
}

/// Refuses values for a followed table while one of its unique indexes is not rebuilt. Transactions do not check that for
/// such a table, because they cannot tell its follower from others.
fn check_rebuilt(state: &ClusterState, table: &Table) -> Result<(), ErrorBody> {
    for index in table.indexes().iter().filter(|index| index.is_unique()) {
        let cause = match index.table.and_then(|id| state.view_rebuild(id)) {
            None => continue,
            Some(ViewRebuild::Violated) => WriteCause::UniqueIndexViolated,
            Some(ViewRebuild::AwaitsRestore | ViewRebuild::Running) => {
                WriteCause::UniqueIndexNotRebuilt
            }
        };
        let error = WriteError::Rejected(cause(Box::from(&*index.name)));
        return Err(failure::write(
            &error,
            Consistency::Quorum,
            WriteType::Simple,
        ));
    }
    Ok(())
}

/// Tells followers of the other writes that one shard coordinates.
pub(super) struct OtherWriters {
    coordinator: Rc<Coordinator>,
    group0: Group0Handle,
    counts: OtherWrites,
    stops: TaskGroup,
}

impl OtherWriters {
    pub(super) fn new(
        coordinator: Rc<Coordinator>,
        group0: Group0Handle,
        counts: OtherWrites,
    ) -> Self {
        Self {
            coordinator,
            group0,
            counts,
            stops: TaskGroup::new("stops of standby tables"),
        }
    }

    /// Notes the partitions of a request that was admitted in `state`.
    ///
    /// # Errors
    /// The request must not be executed.
    pub(super) async fn note(
        &self,
        state: &ClusterState,
        login: Option<&Login>,
        written: Written,
    ) -> Result<(), ErrorBody> {
        if injected_bug!(state.local.bugs, WriteWithoutNote) {
            return Ok(());
        }
        let ids = written.with_values.iter();
        let tables = ids.filter_map(|id| state.schema.table_by_id(*id));
        for table in tables.filter(|table| table.is_followed()) {
            check_rebuilt(state, table)?;
        }
        for (id, tokens) in &written.partitions {
            if let Some(table) = state.schema.table_by_id(*id)
                && let Some(standby) = table.standby().filter(|one| one.notes_others())
            {
                let verdict = self.counts.add(state, *id, standby.follower, tokens.len());
                self.note_table(table, login, tokens, verdict).await?;
            }
        }
        Ok(())
    }

    async fn note_table(
        &self,
        table: &Arc<Table>,
        login: Option<&Login>,
        tokens: &BTreeSet<Token>,
        verdict: Verdict,
    ) -> Result<(), ErrorBody> {
        let (coordinator, is_strong) = (&self.coordinator, table.is_strongly_consistent);
        let assignments = match verdict {
            Verdict::Stopping if !is_strong => return Ok(()),
            Verdict::Stopping | Verdict::TooMany => CLOSE.to_owned(),
            Verdict::Note => {
                let now = coordinator.clock().request_time().0;
                let entries = tokens.iter().map(|token| format!("{}: {now}", token.0));
                let entries = Vec::from_iter(entries).join(", ");
                format!("written = written + {{{entries}}}, term = null")
            }
        };
        let timeout = (!is_strong).then_some(SHORT_WAIT);
        let updated = update_position(coordinator, table, &assignments, timeout).await;
        if verdict == Verdict::TooMany || updated.is_err() && !is_strong {
            self.begin_stop(table, login);
        }
        let bugs = coordinator.state().local.bugs;
        let failed = updated.err().filter(|_| is_strong);
        let Some(error) = failed.filter(|_| !injected_bug!(bugs, WriteAfterFailedNote)) else {
            return Ok(());
        };
        // The positions go with the last followed table, and their leader may have heard of that first.
        let is_free =
            |state: &ClusterState| !state.standby_of(table.id).is_some_and(Standby::is_followed);
        let freed = Deadline::after(SHORT_WAIT).run(coordinator.await_state(is_free));
        freed.await.map_err(|_| {
            let why = format!(
                "{}.{} is a standby, and its follower cannot be told of the write, so nothing was written; try again, or run `messina promote`. The update of its position has failed: {}",
                table.keyspace, table.name, error.message
            );
            ErrorBody::new(ErrorKind::Overloaded, why)
        })
    }

    /// Stops a table as soon as group 0 takes that, unless this node is at it already.
    fn begin_stop(&self, table: &Arc<Table>, login: Option<&Login>) {
        let Some(stopping) = self.counts.begin_stop(table.id) else {
            return;
        };
        let (coordinator, group0) = (Rc::clone(&self.coordinator), self.group0.clone());
        let (table, cause) = (Arc::clone(table), cause(&coordinator, login, "has written"));
        // Only a shard that stops rejects it.
        let _is_running = self.stops.spawn("stop of a table", async move {
            while let Err(error) = stop(&coordinator, &group0, &table, &cause).await {
                tracing::debug!(%error, "failed to stop a standby's table; retrying");
                tokio::time::sleep(STOP_RETRY).await;
            }
            drop(stopping);
        });
    }
}
