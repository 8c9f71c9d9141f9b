//! Stores the audit trail of this node in `system.audit_log`.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use cql_types::Consistency;
use node_env::NodeClock;
use node_replica::LocalShards;
use system_tables::system::audit_log;
use system_tables::{Stamp, Timestamp};
use tokio::sync::oneshot;

use crate::background::BackgroundTasks;
use crate::system_tables::SystemTableStore;
use crate::unique_ids::UniqueIds;

/// The logger of the audit trail, which no level silences.
pub const AUDIT_LOGGER: &str = "audit";

/// What a client has asked for.
#[derive(Debug, Clone)]
pub struct AuditRecord {
    /// The role, or the name that a login was tried with.
    pub username: String,
    /// Where the client is.
    pub source: IpAddr,
    /// The kind of request, in capitals.
    pub category: &'static str,
    /// That of a statement.
    pub consistency: Option<Consistency>,
    /// The keyspace that it concerns, if any.
    pub keyspace: Option<String>,
    /// The table or type in it.
    pub table: Option<String>,
    /// Its text, without passwords.
    pub operation: String,
    /// Whether it failed; `None` if the client went away before.
    pub error: Option<bool>,
}

impl AuditRecord {
    /// Writes it to the log, as one line whatever its texts hold.
    pub fn log(&self) {
        let Self {
            username,
            source,
            category,
            consistency,
            keyspace,
            table,
            operation,
            error,
        } = self;
        let consistency = consistency.map(tracing::field::display);
        tracing::info!(target: AUDIT_LOGGER, category, username, %source, keyspace, table, consistency, error, operation);
    }
}

/// Writes the audit records of one shard.
pub struct AuditStore {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) tables: Rc<SystemTableStore>,
    pub(crate) tasks: Rc<BackgroundTasks>,
    pub(crate) ids: Rc<UniqueIds>,
    pub(crate) clock: Arc<NodeClock>,
}

impl AuditStore {
    /// Stores records for so many seconds, whether or not anybody waits for the future, which ends when they are durable.
    /// Those that cannot be stored go to the log.
    pub fn store(
        self: &Rc<Self>,
        records: Vec<AuditRecord>,
        ttl: u32,
    ) -> impl Future<Output = ()> + use<> {
        const DAY_MILLIS: i64 = 86_400_000;
        let (audit, (busy, done)) = (Rc::clone(self), oneshot::channel::<()>());
        self.tasks.spawn("store audit records", async move {
                let node = audit.local.state().local.listen_address;
                let rows = records.iter().cloned().map(|record| {
                    let at = audit.clock.request_time();
                    let row = audit_log::Row {
                        event_time: audit.ids.timeuuid(at.0),
                        category: record.category.to_owned(),
                        consistency: record.consistency.map(|level| level.to_string()),
                        error: record.error,
                        keyspace_name: record.keyspace,
                        operation: record.operation,
                        source: record.source,
                        table_name: record.table,
                        username: record.username,
                    };
                    audit_log::insert(
                        &audit_log::Key {
                            date: Timestamp(at.millis() / DAY_MILLIS * DAY_MILLIS),
                            node,
                        },
                        &row,
                        Stamp {
                            at,
                            ttl_s: Some(ttl),
                        },
                    )
                });
                if let Err(error) = audit.tables.write(rows).await {
                    tracing::error!(%error, "failed to write to system.audit_log; it may lack the following records");
                    records.iter().for_each(AuditRecord::log);
                }
                drop(busy);
            });
        async { drop(done.await) }
    }
}
