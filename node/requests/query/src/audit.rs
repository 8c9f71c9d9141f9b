//! The audit trail of one request.
//!
//! Statements are recorded where they are authorized, on whichever thread; the records leave with the outcome, before the response.
//! If the client goes away first they leave without it, so hanging up hides nothing.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

use cql_schema::{Change, Schema, Table};
use cql_syntax::Permission;
use cql_types::Consistency;
use node_auth::{CheckedResource, needs_superuser};
use node_coordinator::{AuditRecord, Coordinator};
use parking_lot::Mutex;

use crate::policy::Audit;
use crate::statement::{Statement, StatementKind, UtilityKind, described, redacted};

/// The name of a client that has not logged in.
pub const ANONYMOUS: &str = "anonymous";

/// Beyond so many records of a batch there is one more only for another table.
const RECORDS_MAX: usize = 256;

/// One thing that authorization has looked at.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Check<'s> {
    Table(Permission, &'s Table),
    Change(&'s Change),
    Keyspace(&'s str),
}

impl Check<'_> {
    fn is_for_superusers(self) -> bool {
        matches!(self, Self::Table(permission, table) if needs_superuser(permission, table))
    }

    fn resource(self, schema: &Schema) -> CheckedResource {
        match self {
            Self::Table(permission, table) => CheckedResource::of_table(permission, table, schema),
            Self::Change(change) => CheckedResource::of_change(change, schema),
            Self::Keyspace(keyspace) => CheckedResource {
                keyspace: keyspace.into(),
                names: Vec::new(),
                needs_superuser: false,
            },
        }
    }
}

/// The checks of one statement. The default keeps none, so that a request without an audit allocates nothing.
#[derive(Debug, Default)]
pub(crate) struct Checks<'s>(Option<Vec<Check<'s>>>);

impl<'s> Checks<'s> {
    pub(crate) fn kept_if(is_audited: bool) -> Self {
        Self(is_audited.then(Vec::new))
    }

    pub(crate) fn note_check(&mut self, check: Check<'s>) {
        if let Some(checks) = &mut self.0 {
            checks.push(check);
        }
    }
}

/// The records of a request so far.
#[derive(Debug)]
pub(crate) struct AuditTrail {
    audit: Arc<Audit>,
    username: String,
    source: IpAddr,
    records: Mutex<Vec<AuditRecord>>,
    /// The consistency level of the request, if that is a schema batch. Its statements are recorded one by one.
    schema_batch: OnceLock<Consistency>,
}

impl AuditTrail {
    fn wants(&self, category: &str) -> bool {
        self.audit.categories.has(|name| name == category)
    }

    /// A statement that is executed at a level, or without one prepared. One that is denied is of interest to `AUTH`, too.
    /// `sent` is the client's text, if the statement is parameterized.
    pub(crate) fn record_statement(
        &self,
        statement: &Statement,
        sent: Option<&str>,
        level: Option<Consistency>,
        is_denied: bool,
        checks: &Checks<'_>,
        schema: &Schema,
    ) {
        if let (StatementKind::Utility(utility), Some(level)) = (&statement.kind, level)
            && matches!(utility.kind, UtilityKind::SchemaBatch(_))
            && !is_denied
        {
            self.schema_batch.get_or_init(|| level);
            return;
        }
        let also_reads = matches!(&statement.kind, StatementKind::Transaction(one) if one.plan.reads().next().is_some());
        let category = match statement.kind.category() {
            _ if level.is_none() => "PREPARE",
            // A write must not hide the reads of its transaction.
            "DML" if also_reads && !self.wants("DML") && self.wants("QUERY") => "QUERY",
            category if is_denied && !self.wants(category) => "AUTH",
            category => category,
        };
        let checks = checks.0.as_deref().unwrap_or_default();
        let is_privileged = checks.iter().any(|check| check.is_for_superusers());
        let is_admin = is_privileged && level.is_some() && self.wants("ADMIN");
        if !is_admin && !self.wants(category) {
            return;
        }
        let shown = if is_privileged {
            Some(without_hashes(sent.unwrap_or(&statement.text)))
        } else {
            sent.map(described)
        };
        let text = || shown.as_deref().unwrap_or_else(|| statement.redacted());
        if checks.is_empty() {
            self.record(category, text(), level, None, None);
        }
        let resources = Vec::from_iter(checks.iter().map(|check| check.resource(schema)));
        self.record_resources(category, text(), level, (is_denied, is_admin), &resources);
    }

    /// A statement of a schema batch, as if it had come alone to this schema.
    pub(crate) fn record_batched(
        &self,
        text: &str,
        change: &Change,
        is_denied: bool,
        schema: &Schema,
    ) {
        let category = if is_denied && !self.wants("DDL") {
            "AUTH"
        } else {
            "DDL"
        };
        if self.wants(category) {
            let (level, resource) = (
                self.schema_batch.get().copied(),
                Check::Change(change).resource(schema),
            );
            self.record_resources(
                category,
                &described(text),
                level,
                (is_denied, false),
                &[resource],
            );
        }
    }

    fn record_resources(
        &self,
        category: &'static str,
        text: &str,
        level: Option<Consistency>,
        (is_denied, is_admin): (bool, bool),
        resources: &[CheckedResource],
    ) {
        // Each name gets a record, so that a search finds it under a view as well as under the base table.
        let mut subjects = BTreeSet::new();
        for resource in resources {
            let names = resource.names.iter().map(|name| Some(&**name));
            let names = names.chain(resource.names.is_empty().then_some(None));
            subjects
                .extend(names.map(|name| (&*resource.keyspace, name, resource.needs_superuser)));
        }
        for (keyspace, name, is_restricted) in subjects {
            let category = if is_admin && is_restricted {
                "ADMIN"
            } else {
                category
            };
            // An attempt is of interest wherever it aims, and so is administration.
            let ignores_filter = is_denied || is_restricted || category == "ADMIN";
            if self.wants(category) && (ignores_filter || self.audit.covers(keyspace, name)) {
                self.record(category, text, level, Some(keyspace), name);
            }
        }
    }

    /// Something that is no statement.
    pub(crate) fn record_event(&self, category: &'static str, operation: &str) {
        if self.wants(category) {
            self.record(category, &redacted(operation), None, None, None);
        }
    }

    fn record(
        &self,
        category: &'static str,
        text: &str,
        consistency: Option<Consistency>,
        keyspace: Option<&str>,
        table: Option<&str>,
    ) {
        let mut records = self.records.lock();
        // No statement of a schema batch stands for another, and their number has a limit of its own.
        let is_recorded = records.len() >= RECORDS_MAX
            && self.schema_batch.get().is_none()
            && records
                .iter()
                .any(|one| one.keyspace.as_deref() == keyspace && one.table.as_deref() == table);
        if !is_recorded {
            // The names in DDL are not checked yet, and may have any length.
            let short = |name: &str| name.chars().take(256).collect();
            records.push(AuditRecord {
                username: self.username.clone(),
                source: self.source,
                category,
                consistency,
                keyspace: keyspace.map(short),
                table: table.map(short),
                operation: text.to_owned(),
                error: None,
            });
        }
    }
}

/// As [`described`], but without any literal if one may be the hash of a password, as in a write to `system_auth.roles`.
fn without_hashes(text: &str) -> String {
    if text.to_ascii_lowercase().contains("salted_hash") {
        described(&cql_syntax::normalized(text))
    } else {
        described(text)
    }
}

/// A request that is audited.
pub(crate) struct AuditedRequest {
    pub(crate) trail: Arc<AuditTrail>,
    coordinator: Rc<Coordinator>,
}

impl AuditedRequest {
    /// `None` if nothing of this user is.
    pub(crate) fn begin(
        audit: Option<&Arc<Audit>>,
        username: &str,
        source: IpAddr,
        coordinator: &Rc<Coordinator>,
    ) -> Option<Self> {
        let audit = Arc::clone(audit.filter(|audit| audit.users.has(|name| name == username))?);
        Some(Self {
            trail: Arc::new(AuditTrail {
                audit,
                username: username.to_owned(),
                source,
                records: Mutex::default(),
                schema_batch: OnceLock::new(),
            }),
            coordinator: Rc::clone(coordinator),
        })
    }

    /// Whether there is no record, and none can come.
    pub(crate) fn is_idle(&self) -> bool {
        Arc::strong_count(&self.trail) == 1
            && self.trail.records.lock().is_empty()
            && !self.trail.wants("ERROR")
    }

    /// Waits until the records are kept.
    ///
    /// # Cancel safety
    /// They are kept all the same.
    pub(crate) async fn finish(self, has_failed: bool) {
        if has_failed && self.trail.records.lock().is_empty() {
            // Without its text: nobody can tell where the password is in what does not parse.
            self.trail.record_event("ERROR", "REQUEST_FAILURE");
        }
        if let Some(stored) = self.persist(Some(has_failed)) {
            stored.await;
        }
    }

    fn persist(&self, error: Option<bool>) -> Option<impl Future<Output = ()> + use<>> {
        let mut records = std::mem::take(&mut *self.trail.records.lock());
        for record in &mut records {
            record.error = error;
            if self.trail.audit.to_log {
                record.log();
            }
        }
        let ttl = self.trail.audit.table_ttl.filter(|_| !records.is_empty())?;
        Some(self.coordinator.audit().store(records, ttl))
    }
}

impl Drop for AuditedRequest {
    fn drop(&mut self) {
        drop(self.persist(None));
    }
}

impl Audit {
    fn covers(&self, keyspace: &str, table: Option<&str>) -> bool {
        let objects = &self.objects;
        let table_in = |name: &str, is_it: &dyn Fn(&str) -> bool| {
            name.split_once('.')
                .is_some_and(|(name_keyspace, table)| name_keyspace == keyspace && is_it(table))
        };
        // DROP KEYSPACE takes the tables along.
        table.is_none()
            && objects
                .included
                .iter()
                .any(|name| table_in(name, &|_| true))
            || objects.has(|name| name == keyspace || table_in(name, &|name| Some(name) == table))
    }

    /// Warns of the tables that were audited by their names, and are not under their new ones.
    pub(crate) fn rename_warnings(&self, before: &Schema, after: &Schema) -> Vec<String> {
        let covers = |table: &Table| self.covers(&table.keyspace, Some(&*table.name));
        let changed = after.tables_changed_since(before).into_iter();
        let both = changed.filter_map(|(_, old, new)| old.zip(new));
        let escaped = both.filter(|(old, new)| covers(old) && !covers(new));
        Vec::from_iter(escaped.map(|(_, new)| {
            format!(
                "{}.{} is no longer audited; add its new name to audit_tables on each node",
                new.keyspace, new.name
            )
        }))
    }
}
