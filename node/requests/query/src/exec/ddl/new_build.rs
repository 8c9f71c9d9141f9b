//! Gives a new view or index a moment, so that on a small table CREATE returns with the outcome of the build.
//!
//! Only here is a unique index given up, and its CREATE then fails. One whose CREATE has succeeded stays, whatever its build finds.

use std::sync::Arc;
use std::time::Duration;

use cql_protocol::ErrorBody;
use cql_schema::{Change, Column, CreateIndex, DropIndex, FailedBuild, Index, Schema, Table};
use cql_syntax::Permission;
use cql_types::TableId;
use node_auth::{Login, User};
use node_cluster::{ClusterState, ViewRebuild};
use node_coordinator::{Coordinator, TablePause};
use node_env::Deadline;
use node_group0::{Author, Group0Error, Group0Handle};

use crate::failure;

/// How long CREATE waits for a build.
const SHORT_BUILD: Duration = Duration::from_secs(1);

/// It waits longer on a strongly consistent table, whose view cannot be read before, and whose unique index may fail.
const SHORT_STRONG_BUILD: Duration = Duration::from_secs(5);

const AWAITS_RESTORE: &str = "The table is being restored or copied to a standby, and its views and global and unique indexes are built when that ends; see `messina nodetool health`";

const VIEW_GOES_ON: &str = "The view is still being built, and cannot be read until then; see `messina nodetool viewbuildstatus`";

const UNIQUE_GOES_ON: &str = "The unique index is still being built, and can admit duplicates until then; see `messina nodetool viewbuildstatus`. If rows violate it, `messina nodetool health` says so, and the build ends once they are corrected";

const VIOLATED: &str = "Rows violate the unique index, so it is not built and can admit duplicates; `messina nodetool health` says more, and the build ends once they are corrected";

const NAME_TAKEN: &str = "No unique index was created, because another index has its name; drop that one, or choose another name";

/// The build that a statement begins. It goes by IDs and numbers, because names may change while the statement waits.
pub(in crate::exec) struct NewBuild {
    /// The new table or view, or the table of the index.
    table: TableId,
    is_index: bool,
    is_unique: bool,
    /// The number of the unique index; `None` if another index had its name.
    number: Option<u32>,
    login: Option<Login>,
}

impl NewBuild {
    /// The build of a statement, in the schema that it has left or found.
    pub(in crate::exec) fn of(
        change: &Change,
        schema: &Schema,
        login: Option<&Login>,
    ) -> Option<Self> {
        let (table, index) = if let Change::CreateIndex(create) = change {
            (schema.table(&create.keyspace, &create.table)?, Some(create))
        } else if let Change::CreateView(create) = change {
            (schema.table(&create.keyspace, &create.name)?, None)
        } else if let Change::CreateTable(create) = change
            && create.copies.indexes
        {
            (schema.table(&create.keyspace, &create.name)?, None)
        } else {
            return None;
        };
        let unique = index.filter(|create| !create.unique.is_empty());
        Some(Self {
            table: table.id,
            is_index: index.is_some(),
            is_unique: unique.is_some(),
            number: unique.and_then(|create| unique_number(create, table)),
            login: login.cloned(),
        })
    }

    fn table_in(&self, state: &ClusterState) -> Option<Arc<Table>> {
        state.schema.table_by_id(self.table).cloned()
    }

    /// As [`Self::wait`], for a statement that has done nothing. Its client must not wrongly take the values for unique.
    ///
    /// The CREATE of another client may still give the index up, so this one waits for as long. Then group 0 decides between
    /// the two.
    pub(in crate::exec) async fn wait_for_existing(
        &self,
        coordinator: &Coordinator,
        group0: &Group0Handle,
        text: &str,
    ) -> Result<Option<String>, ErrorBody> {
        if self.number.is_none() {
            return Ok(self.is_unique.then(|| NAME_TAKEN.to_owned()));
        }
        let in_first_build = |state: &ClusterState| {
            let id = self
                .table_in(state)
                .and_then(|table| self.index(&table)?.table);
            id.filter(|id| !state.is_view_built(*id) && state.view_rebuild(*id).is_none())
        };
        let has_ended = |state: &ClusterState| in_first_build(state).is_none();
        let _may_go_on = Deadline::after(SHORT_STRONG_BUILD)
            .run(coordinator.await_state(has_ended))
            .await;
        let state = coordinator.local_shards().state();
        if let Some(table) = self
            .table_in(&state)
            .filter(|table| self.index(table).is_none())
        {
            return Err(failure::invalid(self.failure(&state, &table)));
        }
        let Some(index) = in_first_build(&state) else {
            return Ok(None);
        };
        let warning = self.warning(&state);
        drop(state);
        let kept = group0.keep_index(index).await;
        kept.map_err(|error| failure::group0(&error, text))?;
        Ok(Some(warning.to_owned()))
    }

    /// Returns a warning if a build goes on that the client must know of, and an error if it has failed.
    pub(super) async fn wait(
        &self,
        coordinator: &Coordinator,
        group0: &Group0Handle,
        text: &str,
    ) -> Result<Option<String>, ErrorBody> {
        let has_ended = |state: &ClusterState| {
            self.table_in(state).is_none_or(|table| {
                self.has_ended(state, &table) || self.violated(state, &table).is_some()
            })
        };
        let awaits_restore = |state: &ClusterState| {
            let table = self.table_in(state)?;
            let base = table.view.as_ref().map_or(table.id, |view| view.base);
            let views = state.schema.table_by_id(base)?.views();
            let is_waiting =
                |view: &TableId| state.view_rebuild(*view) == Some(ViewRebuild::AwaitsRestore);
            Some(views.iter().any(is_waiting))
        };
        if awaits_restore(&coordinator.local_shards().state()) == Some(true) {
            return Ok(Some(AWAITS_RESTORE.to_owned()));
        }
        let is_strong = self
            .table_in(&coordinator.local_shards().state())
            .is_some_and(|table| {
                table.is_strongly_consistent && (table.view.is_some() || self.is_unique)
            });
        let deadline = Deadline::after(if is_strong {
            SHORT_STRONG_BUILD
        } else {
            SHORT_BUILD
        });
        let waited = deadline.run(coordinator.await_state(has_ended)).await;
        if !is_strong {
            // A longer build goes on, and reads warn until it ends.
            return Ok(None);
        }
        let mut goes_on = waited.is_err();
        let violated = {
            let state = coordinator.local_shards().state();
            self.table_in(&state)
                .and_then(|table| self.violated(&state, &table))
        };
        if let Some((table, drop)) = violated {
            let given_up = give_up(coordinator, group0, table, drop).await;
            goes_on = !given_up.map_err(|error| failure::group0(&error, text))?;
        }
        if goes_on {
            let warning = self.warning(&coordinator.local_shards().state());
            return Ok(Some(warning.to_owned()));
        }
        // The next request of the client may go to any node. One that is late refuses it for a moment.
        let _unconfirmed = coordinator
            .schema_agreement()
            .wait(|state| state.newest_change())
            .await;
        let state = coordinator.local_shards().state();
        match self.table_in(&state) {
            Some(table) if self.is_unique && self.index(&table).is_none() => {
                Err(failure::invalid(self.failure(&state, &table)))
            }
            Some(_) | None => Ok(None),
        }
    }

    /// The new unique index, unless it is gone.
    fn index<'t>(&self, table: &'t Table) -> Option<&'t Index> {
        let number = self.number?;
        table.indexes().iter().find(|one| one.number == number)
    }

    /// The table of the new unique index and the change that drops it, if rows violate it. Those of a restore never drop it.
    fn violated(&self, state: &ClusterState, table: &Table) -> Option<(Arc<Table>, DropIndex)> {
        let index = self.index(table)?;
        let id = index.table.filter(|id| state.view_rebuild(*id).is_none())?;
        let rows = state.view_violation(id)?;
        let drop = DropIndex {
            keyspace: table.keyspace.to_string(),
            name: index.name.to_string(),
            if_exists: true,
            failed_build: Some(FailedBuild {
                table: id,
                reason: format!("Cannot build the unique index {}: {rows}", index.name),
            }),
        };
        Some((Arc::clone(state.schema.table_by_id(id)?), drop))
    }

    fn has_ended(&self, state: &ClusterState, table: &Table) -> bool {
        let is_built = |index: &Index| index.table.is_none_or(|id| state.is_view_built(id));
        match table.view {
            Some(_) => state.is_view_built(table.id),
            None if table.is_strongly_consistent && self.is_index => {
                self.index(table).is_none_or(is_built)
            }
            None => table.indexes().iter().all(is_built),
        }
    }

    fn warning(&self, state: &ClusterState) -> &'static str {
        if !self.is_unique {
            VIEW_GOES_ON
        } else if state.builds_views_for_all() {
            UNIQUE_GOES_ON
        } else {
            "The unique index is still being built; see `messina nodetool viewbuildstatus`. If rows violate it, it is dropped, and build_failure in system.messina_indexes names them"
        }
    }

    /// The reason quotes keys, and a role may create an index on a table that it may not read.
    fn failure(&self, state: &ClusterState, table: &Table) -> String {
        let may_read = self.login.clone().is_none_or(|login| {
            User::new(login, &state.access)
                .check_table(Permission::Select, table)
                .is_ok()
        });
        match state.index_build_failure(table) {
            Some(reason) if may_read => format!("{reason}; change the rows, and create the index again"),
            Some(_) => "Cannot build the unique index: rows have the same value, or one with a TTL; a role with SELECT on the table is told which".to_owned(),
            None => "The unique index was dropped before it was built".to_owned(),
        }
    }
}

/// The number of the unique index that a statement asks for, if its table has one.
fn unique_number(create: &CreateIndex, table: &Table) -> Option<u32> {
    let columns = create
        .unique
        .iter()
        .filter_map(|one| table.column(&one.name));
    let columns = Vec::from_iter(columns.map(Column::id));
    let found = table.indexes().iter().find(|index| {
        index.is_unique()
            && index.unique == columns
            && index.ignores_case() == create.ignores_case()
    });
    found.map(|index| index.number)
}

/// Gives the views and global indexes of a schema batch their moment, and returns the warnings of the builds that go on.
/// The batch has succeeded as a whole, so none of them is given up.
pub(in crate::exec) async fn wait_for_all(
    coordinator: &Coordinator,
    builds: &[TableId],
) -> Vec<String> {
    let unbuilt = |state: &ClusterState| {
        let ids = builds.iter().filter(|id| !state.is_view_built(**id));
        Vec::from_iter(ids.filter_map(|id| state.schema.table_by_id(*id).cloned()))
    };
    let awaits_restore = |state: &ClusterState, view: &Table| {
        state.view_rebuild(view.id) == Some(ViewRebuild::AwaitsRestore)
    };
    let has_ended = |state: &ClusterState| {
        let is_held = |view: &Arc<Table>| {
            awaits_restore(state, view) || state.view_violation(view.id).is_some()
        };
        unbuilt(state).iter().all(is_held)
    };
    let is_strong = {
        let schema = &coordinator.local_shards().state().schema;
        let mut views = builds.iter().filter_map(|id| schema.table_by_id(*id));
        views.any(|view| view.is_strongly_consistent)
    };
    let moment = if is_strong {
        SHORT_STRONG_BUILD
    } else {
        SHORT_BUILD
    };
    let _may_go_on = Deadline::after(moment)
        .run(coordinator.await_state(has_ended))
        .await;
    if is_strong {
        // The next request of the client may go to any node.
        let _unconfirmed = coordinator
            .schema_agreement()
            .wait(|state| state.newest_change())
            .await;
    }
    let state = coordinator.local_shards().state();
    let warning = |view: &Arc<Table>| {
        let base = state.schema.base_of(view);
        let index = base.indexes().iter().find(|one| one.table == Some(view.id));
        let text = match index {
            _ if awaits_restore(&state, view) => AWAITS_RESTORE,
            Some(_) if state.view_violation(view.id).is_some() => VIOLATED,
            Some(index) if index.is_unique() => UNIQUE_GOES_ON,
            None if view.is_strongly_consistent => VIEW_GOES_ON,
            // Reads warn until such a build ends.
            Some(_) | None => return None,
        };
        let name = index.map_or(&view.name, |index| &index.name);
        Some(format!("{}.{name}: {text}", view.keyspace))
    };
    Vec::from_iter(unbuilt(&state).iter().filter_map(warning))
}

/// Drops a new unique index that rows violate. Returns false if it stays, because its transactions have not ended or
/// clients rely on it.
async fn give_up(
    coordinator: &Coordinator,
    group0: &Group0Handle,
    table: Arc<Table>,
    drop: DropIndex,
) -> Result<bool, Group0Error> {
    // A dropped table takes its votes with it, so its transactions end first.
    let pause = TablePause::begin(coordinator.strong(), vec![table]).await;
    if pause.as_ref().is_some_and(|pause| !pause.is_drained) {
        return Ok(false);
    }
    let description = format!(
        "drop the unique index {}.{}, whose build has failed",
        drop.keyspace, drop.name
    );
    let dropped = group0
        .change_schema(Change::DropIndex(drop), Author::default(), &description)
        .await;
    if matches!(dropped, Err(Group0Error::Schema(_))) {
        return Ok(false);
    }
    dropped?;
    // A leader that has not applied the DROP would prepare again once the pause ends.
    let _unconfirmed = coordinator
        .schema_agreement()
        .wait(|state| state.schema.version())
        .await;
    Ok(true)
}
