//! Schema changes, role changes and TRUNCATE: committed through group 0, then awaited on the other nodes.

pub(super) mod conversion;
pub(super) mod new_build;
pub(super) mod standby;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::ErrorBody;
use cql_schema::{Change, CreateIndex, Schema, Table, check_not_staging};
use cql_types::{HostId, Uuid};
use node_auth::Login;
use node_coordinator::{Coordinator, TablePause};
use node_group0::recovery::Markers;
use node_group0::{Author, ChangeOutcome, Group0Error, Group0Handle, TruncateStatement};

use crate::authorization::Requester;
use crate::clients::Clients;
use crate::exec::ddl_log::DdlLog;
use crate::exec::generated::Generated;
use crate::exec::offload::OffloadQueue;
use crate::exec::outcome::Outcome;
use crate::failure;
use crate::responder::Responder;
use crate::response::{Response, SyncWait};
use crate::statement::{Group0Statement, Utility};
use new_build::NewBuild;

/// Executes one statement that goes through group 0.
pub(super) struct DdlExecutor {
    pub(super) coordinator: Rc<Coordinator>,
    pub(super) clients: Rc<Clients>,
    pub(super) group0: Group0Handle,
    pub(super) offload: Rc<OffloadQueue>,
}

impl DdlExecutor {
    /// Proposes the change, and responds once it is applied.
    pub(super) fn execute(
        self,
        responder: Responder,
        utility: &Utility,
        statement: &Group0Statement,
        requester: Requester,
    ) -> Outcome {
        let (text, mut statement) = (Arc::clone(&utility.text), statement.clone());
        let description = utility.description.clone();
        Outcome::later(responder, async move {
            let generated = Generated::fill_in(&mut statement)?;
            let outcome = self
                .commit(statement, requester, &text, &description)
                .await
                .inspect_err(|error| self.clients.counters.count(error))?;
            let mut bytes = BytesMut::new();
            match &outcome.done {
                Some(done) => responder.encoder.schema_change(
                    &mut bytes,
                    responder.head(&outcome.warnings),
                    &crate::schema_event(done),
                ),
                None if let Some(generated) = generated.as_ref().filter(|_| !outcome.is_noop) => {
                    generated.respond(responder, &outcome.warnings, &mut bytes)?;
                }
                None => responder.void(&outcome.warnings, &mut bytes),
            }
            Ok(Response::new(bytes, SyncWait::NONE))
        })
    }

    /// Waits for a change of the schema that drops these tables. They take their votes with them, so their transactions end first.
    pub(super) async fn change_schema(
        &self,
        dropped: Vec<Arc<Table>>,
        change: impl Future<Output = Result<ChangeOutcome, Group0Error>>,
    ) -> Result<ChangeOutcome, Group0Error> {
        let pause = Box::pin(TablePause::begin(self.coordinator.strong(), dropped)).await;
        let mut outcome = change.await?;
        if let Some(pause) = pause {
            // A leader that has not applied the DROP would otherwise prepare again.
            let _unconfirmed = self
                .coordinator
                .schema_agreement()
                .wait(|state| state.schema.version())
                .await;
            if !pause.is_drained {
                outcome.warnings.push("some transactions that use the dropped tables did not end within 10 s, and their other partitions decide them; see `messina nodetool transactions`".to_owned());
            }
        }
        Ok(outcome)
    }

    async fn commit(
        &self,
        statement: Group0Statement,
        Requester {
            login,
            follower,
            offload_lock,
            ..
        }: Requester,
        text: &str,
        description: &str,
    ) -> Result<ChangeOutcome, ErrorBody> {
        let (coordinator, failed) = (&self.coordinator, |error| failure::group0(&error, text));
        if coordinator.clock().is_outvoted() {
            return Err(failure::clock(node_coordinator::ClockOutvoted));
        }
        if let Group0Statement::Schema(change) = &statement {
            check_not_staging(change).map_err(|error| failure::invalid(error.message))?;
        }
        let is_about_access = matches!(statement, Group0Statement::Access(_));
        let mut build = None;
        let converted = conversion::converted_table(&statement, &coordinator.state());
        let before = coordinator.local_shards().state().schema.clone();
        // A step of a recovery, which changes only this node.
        let is_local = matches!(&statement, Group0Statement::Truncate(table, _) if &*table.keyspace == "system");
        let log = DdlLog::begin(&statement, login.as_ref(), description);
        let mut outcome = match statement {
            Group0Statement::Schema(mut change) => {
                set_default_class(&mut change, self.clients.policy.load().defaults_to_sai);
                let dropped = dropped_tables(&change, &coordinator.local_shards().state().schema);
                let author = self.author(login.clone(), follower);
                let proposal = self
                    .group0
                    .change_schema(change.clone(), author, description);
                let committed = log.follow(self.change_schema(dropped, proposal)).await;
                let outcome = committed.map_err(failed)?;
                if let Some(schema) = &outcome.schema {
                    build = NewBuild::of(&change, schema, login.as_ref());
                }
                outcome
            }
            Group0Statement::Truncate(table, timeout) => {
                if follower.is_none() && table.is_followed() {
                    let cause = standby::cause(coordinator, login.as_ref(), "has run TRUNCATE");
                    let stopping = standby::stop(coordinator, &self.group0, &table, &cause);
                    let stopped = Box::pin(stopping).await;
                    stopped.map_err(|error| failure::truncate(&error, text))?;
                }
                let name = Arc::clone(&table.name);
                let statement = Some(TruncateStatement { name, follower });
                log.follow(
                    self.group0
                        .truncate(table.id, statement, timeout, description),
                )
                .await
                .map_err(|error| failure::truncate(&error, text))?
            }
            Group0Statement::Access(mut change) => {
                if change.needs_hash() {
                    let _guard = offload_lock.lock().await;
                    let salt =
                        u128::from(coordinator.unique()) << 64 | u128::from(coordinator.unique());
                    change = self.offload.run(move || change.with_hash(salt)).await?;
                }
                log.follow(
                    self.group0
                        .change_access(&change, login.as_ref(), description),
                )
                .await
                .map_err(failed)?
            }
        };
        if is_local {
            return Ok(outcome);
        }
        outcome.warnings.extend(self.audit_warnings(&before));
        self.await_agreement(is_about_access, &mut outcome).await;
        Box::pin(standby::complete_fences(coordinator, &mut outcome)).await?;
        if let Some(build) = build {
            outcome.warnings.extend(if outcome.done.is_some() {
                Box::pin(build.wait(coordinator, &self.group0, text)).await?
            } else {
                Box::pin(build.wait_for_existing(coordinator, &self.group0, text)).await?
            });
        }
        if let Some(table) = converted {
            let warnings = &mut outcome.warnings;
            warnings.extend(conversion::usage_warnings(
                table,
                &self.clients,
                coordinator,
            ));
            warnings.extend(Box::pin(conversion::wait(table, coordinator)).await?);
        }
        Ok(outcome)
    }

    /// Warns of the tables that renames have taken out of the audit since a schema.
    pub(super) fn audit_warnings(&self, before: &Schema) -> Vec<String> {
        let state = self.coordinator.local_shards().state();
        let audit = self.clients.policy.load().audit.clone();
        audit.map_or_else(Vec::new, |audit| {
            audit.rename_warnings(before, &state.schema)
        })
    }

    /// Waits until the other nodes have applied a change, and warns of those that are late.
    pub(super) async fn await_agreement(&self, is_about_access: bool, outcome: &mut ChangeOutcome) {
        let coordinator = &self.coordinator;
        coordinator.note(|| "Change committed; waiting for the other nodes to apply it".to_owned());
        // Nodes of older versions can only wait for a schema.
        let unconfirmed = coordinator.schema_agreement().wait(|state| {
            if is_about_access {
                state.newest_change()
            } else {
                state.schema.version()
            }
        });
        if let Some(nodes) = unconfirmed.await {
            tracing::warn!(
                nodes,
                "live nodes have not confirmed a schema or role change"
            );
            let subject = if is_about_access {
                "roles and permissions"
            } else {
                "schema"
            };
            outcome.warnings.push(format!(
                "the change is committed, but some nodes have not confirmed it ({nodes}); they use the previous {subject} until they catch up"
            ));
        }
    }

    pub(super) fn author(&self, login: Option<Login>, follower: Option<Uuid>) -> Author {
        let store = self.coordinator.local_shards().replica().store();
        Author {
            login,
            follower,
            guardrails: Arc::clone(&self.clients.policy.load().guardrails),
            counters: Arc::clone(&self.clients.guardrail_counters),
            downtimes: self.downtimes(),
            supports_table_options: store.supports_table_options(),
            is_restore: false,
            repairs_views: false,
        }
    }

    /// For how long nodes have been down. Without a leader this node may be the one that is cut off, and cannot tell.
    fn downtimes(&self) -> BTreeMap<HostId, Duration> {
        let mut downtimes = self.coordinator.hints().downtimes();
        if self.group0.leader() == HostId::default() {
            downtimes
                .values_mut()
                .for_each(|downtime| *downtime = Duration::ZERO);
        }
        // The survivors of a recovery may have restarted a moment ago, and have not had the time to see the dead as down.
        let unheard = self.coordinator.schema_agreement().unheard();
        let tables = &self.coordinator.local_shards().state().system_cache;
        if !unheard.is_empty()
            && Markers::read(tables).is_ok_and(|markers| markers.regrouping.is_some())
        {
            for host in unheard {
                downtimes.entry(host).or_default();
            }
        }
        downtimes
    }
}

/// The tables that a change removes. The transactions of their indexes have a partition in them too.
pub(super) fn dropped_tables(change: &Change, schema: &Schema) -> Vec<Arc<Table>> {
    let table = match change {
        Change::DropKeyspace(drop) => {
            let keyspace = schema.keyspace(&drop.name).into_iter();
            return keyspace
                .flat_map(|one| one.tables.values())
                .cloned()
                .collect();
        }
        Change::DropTable(drop) => schema.table(&drop.keyspace, &drop.name),
        Change::DropView(drop) => schema.table(&drop.keyspace, &drop.name),
        Change::DropIndex(drop) => (schema.keyspace(&drop.keyspace))
            .and_then(|keyspace| schema.table_by_id(keyspace.index(&drop.name)?.1.table?)),
        Change::CreateKeyspace(_)
        | Change::AlterKeyspace(_)
        | Change::CreateTable(_)
        | Change::AlterTable(_)
        | Change::CreateType(_)
        | Change::AlterType(_)
        | Change::DropType(_)
        | Change::CreateIndex(_)
        | Change::CreateView(_)
        | Change::CreateFunction(_)
        | Change::DropFunction(_)
        | Change::CreateAggregate(_)
        | Change::DropAggregate(_)
        | Change::Annotate(_)
        | Change::AlterView(_) => None,
    };
    table.into_iter().cloned().collect()
}

/// Makes a plain index a storage-attached one, if the node's options say so.
pub(super) fn set_default_class(change: &mut Change, defaults_to_sai: bool) {
    if let Change::CreateIndex(
        create @ CreateIndex {
            partition_key: None,
            is_custom: false,
            ..
        },
    ) = change
        && create.unique.is_empty()
        && defaults_to_sai
    {
        create.class.get_or_insert_with(|| "sai".to_owned());
    }
}
