//! The audit trail of one request.
//!
//! Statements are noted where they are authorized, on whichever thread; the records leave with the outcome, before the answer.
//! If the client goes away first they leave without it, so hanging up hides nothing.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cql_types::Consistency;
use node_coordinator::{AuditRecord, Coordinator};

use crate::policy::Audit;
use crate::statement::{Statement, shown};

/// The name of a client that has not logged in.
pub const ANONYMOUS: &str = "anonymous";

/// Beyond so many records of a batch there is one more only for another table.
const RECORDS_MAX: usize = 256;

/// The records of a request so far.
#[derive(Debug)]
pub(crate) struct Trail {
    audit: Arc<Audit>,
    username: String,
    source: IpAddr,
    records: Mutex<Vec<AuditRecord>>,
}

impl Trail {
    fn records(&self) -> MutexGuard<'_, Vec<AuditRecord>> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wants(&self, category: &str) -> bool {
        self.audit.categories.has(|name| name == category)
    }

    /// A statement that is executed at a level, or without one prepared. One that is denied is of interest to `AUTH`, too.
    pub(crate) fn note_statement(
        &self,
        statement: &Statement,
        level: Option<Consistency>,
        is_denied: bool,
    ) {
        let category = match statement.kind.category() {
            _ if level.is_none() => "PREPARE",
            own if is_denied && !self.wants(own) => "AUTH",
            own => own,
        };
        if self.wants(category) {
            // An attempt is of interest wherever it aims.
            let subjects = statement.kind.subjects().into_iter();
            for (keyspace, table) in subjects.filter(|subject| is_denied || self.watches(*subject))
            {
                self.note(category, statement.shown(), level, keyspace, table);
            }
        }
    }

    fn watches(&self, subject: (Option<&str>, Option<&str>)) -> bool {
        let objects = &self.audit.objects;
        let (Some(keyspace), table) = subject else {
            return true;
        };
        let table_in = |name: &str, is_it: &dyn Fn(&str) -> bool| {
            name.split_once('.')
                .is_some_and(|(home, table)| home == keyspace && is_it(table))
        };
        // DROP KEYSPACE takes the tables along.
        table.is_none()
            && objects
                .included
                .iter()
                .any(|name| table_in(name, &|_| true))
            || objects.has(|name| name == keyspace || table_in(name, &|name| Some(name) == table))
    }

    /// Something that is no statement.
    pub(crate) fn note_event(&self, category: &'static str, operation: &str) {
        if self.wants(category) {
            self.note(category, &shown(operation), None, None, None);
        }
    }

    fn note(
        &self,
        category: &'static str,
        text: &str,
        consistency: Option<Consistency>,
        keyspace: Option<&str>,
        table: Option<&str>,
    ) {
        let mut records = self.records();
        let is_noted = records.len() >= RECORDS_MAX
            && records
                .iter()
                .any(|one| one.keyspace.as_deref() == keyspace && one.table.as_deref() == table);
        if !is_noted {
            // The names in a definition are not checked yet, and may have any length.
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

/// A request that is audited.
pub(crate) struct Audited {
    pub(crate) trail: Arc<Trail>,
    coordinator: Rc<Coordinator>,
}

impl Audited {
    /// `None` if nothing of this user is.
    pub(crate) fn begin(
        audit: Option<&Arc<Audit>>,
        username: &str,
        source: IpAddr,
        coordinator: &Rc<Coordinator>,
    ) -> Option<Self> {
        let audit = Arc::clone(audit.filter(|audit| audit.users.has(|name| name == username))?);
        Some(Self {
            trail: Arc::new(Trail {
                audit,
                username: username.to_owned(),
                source,
                records: Mutex::default(),
            }),
            coordinator: Rc::clone(coordinator),
        })
    }

    /// Whether there is no record, and none can come.
    pub(crate) fn is_idle(&self) -> bool {
        Arc::strong_count(&self.trail) == 1
            && self.trail.records().is_empty()
            && !self.trail.wants("ERROR")
    }

    /// Waits until the records are kept.
    ///
    /// # Cancel safety
    /// They are kept all the same.
    pub(crate) async fn finish(self, has_failed: bool) {
        if has_failed && self.trail.records().is_empty() {
            // Without its text: nobody can tell where the password is in what does not parse.
            self.trail.note_event("ERROR", "REQUEST_FAILURE");
        }
        if let Some(stored) = self.keep(Some(has_failed)) {
            stored.await;
        }
    }

    fn keep(&self, error: Option<bool>) -> Option<impl Future<Output = ()> + use<>> {
        let mut records = std::mem::take(&mut *self.trail.records());
        for record in &mut records {
            record.error = error;
            if self.trail.audit.to_log {
                record.log();
            }
        }
        let ttl = self.trail.audit.table_ttl.filter(|_| !records.is_empty())?;
        Some(self.coordinator.keep_audit(records, ttl))
    }
}

impl Drop for Audited {
    fn drop(&mut self) {
        drop(self.keep(None));
    }
}
