//! The target has none of the source's constraints while rows are copied.
//!
//! Stored rows can be older than a constraint, and a row is written in one statement for each of its write times, of
//! which not all have its `NOT NULL` columns. The state file has each constraint before it is dropped, so that a run that
//! is killed loses none. The same holds for the other rules that a copy suspends.

use std::collections::{BTreeMap, BTreeSet};

use cql_client::quote_identifier;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{Mutex, Notify};

use super::definitions;
use super::schema::{self, execute};
use super::state::State;
use crate::declaration::Declaration;
use crate::error::{Error, say};
use crate::fault::Fault;
use crate::request::RING;
use crate::source::{Cluster, Source};
use crate::table::{Table, joined};

/// What the target gets at the end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Afterwards {
    /// The constraints that it has had.
    Own,
    /// Those that the source has now.
    OfSource,
}

/// For each column with constraints, the statement that sets them.
pub(super) fn statements(table: &str, columns: &[Declaration]) -> BTreeMap<String, String> {
    let all = columns.iter().filter_map(|column| {
        let name = quote_identifier(&column.name).to_string();
        let statement = format!(
            "ALTER TABLE IF EXISTS {table} ALTER IF EXISTS {name} CHECK {};",
            column.check.as_ref()?
        );
        Some((name, statement))
    });
    all.collect()
}

/// The target's statements for those columns that the source has `ours` for.
pub(super) async fn of_target(
    to: &Cluster,
    table: &Table,
    ours: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, Error> {
    if ours.is_empty() {
        return Ok(BTreeMap::new());
    }
    let declared = table.declarations(&to.session).await;
    let mut theirs = statements(&table.quoted(), &declared.map_err(|e| to.blame(&e))?);
    theirs.retain(|column, _| ours.contains_key(column));
    Ok(theirs)
}

/// Whether an entry of the state file is for another rule. Their names begin with a word, as no quoted column does.
fn is_rule(name: &str) -> bool {
    name.starts_with("the ")
}

fn lines(statements: &BTreeMap<String, String>) -> String {
    joined(statements.values(), "", |one| format!("\n  {one}"))
}

/// A killed run may have dropped them, and this one may lack its state file.
pub(super) async fn warn_of_missing(
    to: &Cluster,
    table: &Table,
    source: &[Declaration],
) -> Result<(), Error> {
    let name = table.quoted();
    let mut missing = statements(&name, source);
    let theirs = of_target(to, table, &missing).await?;
    missing.retain(|column, _| !theirs.contains_key(column));
    if !missing.is_empty() {
        say(&format!(
            "{name}: the target lacks constraints of the source; these statements add them:{}",
            lines(&missing)
        ));
    }
    Ok(())
}

async fn either([first, second]: &mut [Signal; 2]) {
    tokio::select! {
        _ = first.recv() => {}
        _ = second.recv() => {}
    }
}

/// Drops the target's constraints, and adds them again.
pub(crate) struct Constraints<'a> {
    to: &'a Cluster,
    hosts: BTreeSet<String>,
    pub(super) state: &'a State,
    /// Whether the operator allows it for tables that have rows.
    pub(super) has_consent: bool,
    /// A signal waits for it, because a `DROP CHECK` in flight could otherwise take effect last.
    dropping: Mutex<()>,
    has_suspended: Notify,
}

impl<'a> Constraints<'a> {
    pub(super) async fn new(
        to: &'a Cluster,
        state: &'a State,
        has_consent: bool,
    ) -> Result<Self, Error> {
        let hosts = to.hosts().await?.into_iter().map(|(id, _)| id).collect();
        state.check_target(&hosts)?;
        Ok(Self {
            to,
            hosts,
            state,
            has_consent,
            dropping: Mutex::new(()),
            has_suspended: Notify::new(),
        })
    }

    /// Whether an earlier run of this copy has begun with the table.
    pub(super) async fn has_begun(&self, table: &Table) -> Result<bool, Error> {
        let Some(saved) = self.state.get(&table.quoted()) else {
            return Ok(false);
        };
        Ok(saved.ids[1] == schema::id(self.to, table).await?)
    }

    /// Whether the table has rows although this copy has not begun with it.
    async fn is_in_use(&self, table: &Table) -> Result<bool, Error> {
        if self.has_begun(table).await? {
            return Ok(false);
        }
        let rows = Source::new(self.to, table.clone()).await?;
        Ok(!rows.is_empty(RING).await?)
    }

    /// Drops the target's constraints on the columns that have any on the source.
    pub(super) async fn suspend(
        &self,
        table: &Table,
        source: &[Declaration],
        afterwards: Afterwards,
    ) -> Result<(), Fault> {
        let (to, name) = (self.to, table.quoted());
        let ours = statements(&name, source);
        let theirs = of_target(to, table, &ours).await?;
        if !theirs.is_empty() && !self.has_consent && self.is_in_use(table).await? {
            return Err(Fault::permanent(
                "the target's table has rows, and the copy would drop its constraints for all writers until it ends; \
                 allow that with --suspend-constraints, or leave the table out with --exclude",
            ));
        }
        let mut pending = self.state.constraints(&name);
        let end = match afterwards {
            Afterwards::Own => {
                pending.extend(theirs.clone());
                "until the table is copied"
            }
            Afterwards::OfSource => {
                pending.retain(|name, _| is_rule(name));
                pending.extend(ours);
                "and adding those of the source when the command ends"
            }
        };
        let _dropping = self.dropping.lock().await;
        if !pending.is_empty() {
            self.catch_signals().await;
        }
        self.state.set_constraints(&name, pending, &self.hosts)?;
        if !theirs.is_empty() {
            say(&format!(
                "{name}: dropping constraints on the target {end}. If the command is killed, repeat it, or run:{}",
                lines(&theirs)
            ));
        }
        for column in theirs.keys() {
            let dropped =
                execute(to, &format!("ALTER TABLE {name} ALTER {column} DROP CHECK")).await?;
            dropped.map_err(|why| {
                Fault::Permanent(to.blame(&format!(
                "cannot suspend the constraints on {column}, which stored rows may violate: {why}"
            )))
            })?;
        }
        Ok(())
    }

    async fn catch_signals(&self) {
        self.has_suspended.notify_one();
        // Their handlers are installed meanwhile.
        tokio::task::yield_now().await;
    }

    /// Runs the statement `suspend`, and has [`Self::resume`] run `resume`. Returns `false` if the target keeps the rule.
    pub(super) async fn suspend_rule(
        &self,
        table: &str,
        rule: &str,
        suspend: &str,
        resume: &str,
    ) -> Result<bool, Error> {
        debug_assert!(is_rule(rule));
        let _dropping = self.dropping.lock().await;
        self.catch_signals().await;
        let earlier = self.state.constraints(table);
        let mut pending = earlier.clone();
        pending.insert(rule.to_owned(), resume.to_owned());
        self.state.set_constraints(table, pending, &self.hosts)?;
        say(&format!(
            "{table}: suspending {rule} on the target for stored rows, at most until the command ends. If the command is killed, repeat it, or run: {resume}"
        ));
        if let Err(why) = execute(self.to, suspend).await? {
            say(&format!("{table}: the target keeps {rule}: {why}"));
            self.state.set_constraints(table, earlier, &self.hosts)?;
            return Ok(false);
        }
        Ok(true)
    }

    /// Adds the suspended constraints of a table, and returns how many the target refused. Those stay in the state file.
    pub(super) async fn resume(&self, table: &str) -> Result<u64, Error> {
        self.resume_chosen(table, |_| true).await
    }

    /// Restores only the other rules, because a followed table has no constraints until the command ends.
    pub(super) async fn resume_rules(&self, table: &str) -> Result<u64, Error> {
        self.resume_chosen(table, is_rule).await
    }

    /// Restores the views, indexes and guardrails before a copy of the schema, which must see the target's own.
    pub(super) async fn resume_dropped(&self) -> Result<(), Error> {
        let is_dropped = |name: &str| {
            let kinds = [
                "the view ",
                "the index ",
                "the option large_data_guardrails_enabled",
            ];
            kinds.iter().any(|kind| name.starts_with(kind))
        };
        for table in self.state.tables_with_constraints() {
            // What the target refuses stays in the state file, and counts when the command ends.
            self.resume_chosen(&table, is_dropped).await?;
        }
        Ok(())
    }

    async fn resume_chosen(&self, table: &str, is_chosen: fn(&str) -> bool) -> Result<u64, Error> {
        let (mut left, mut refused) = (BTreeMap::new(), 0);
        for (column, statement) in self.state.constraints(table) {
            if !is_chosen(&column) {
                left.insert(column, statement);
                continue;
            }
            let added = execute(self.to, &statement).await.map_err(|error| {
                let tables = self.state.tables_with_constraints().join(", ");
                format!("the constraints or options of {tables} are still suspended {error}; run the same command again")
            });
            if let Err(why) = added? {
                say(&format!("{table}: REFUSED {statement} {why}"));
                left.insert(column, statement);
                refused += 1;
            }
        }
        self.state.set_constraints(table, left, &self.hosts)?;
        Ok(refused)
    }

    pub(super) async fn resume_all(&self) -> Result<u64, Error> {
        let mut refused = 0;
        for table in self.state.tables_with_constraints() {
            refused += self.resume(&table).await?;
        }
        Ok(refused)
    }

    /// Waits until the views and unique indexes that this run or an earlier one has dropped are built, which a row can prevent.
    pub(super) async fn await_rebuilds(&self, keyspaces: &[String]) -> Result<(), Error> {
        let rebuilds = self.state.rebuilds();
        if rebuilds.is_empty() {
            return Ok(());
        }
        Box::pin(definitions::await_builds(
            self.to,
            keyspaces,
            Some(&rebuilds),
        ))
        .await?;
        // One that the target has refused to create has no build yet.
        if !self.state.tables_with_constraints().is_empty() {
            return Ok(());
        }
        self.state.forget_rebuilds(keyspaces)
    }

    /// Runs the copy. Once that has suspended constraints, SIGINT and SIGTERM add them again before they end it.
    /// A second signal ends it at once, since the target may not answer.
    pub(super) async fn guard<T>(
        &self,
        copy: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let mut copy = Box::pin(copy);
        let interruption = async {
            if self.state.tables_with_constraints().is_empty() {
                self.has_suspended.notified().await;
            }
            let listen = |kind| signal(kind).map_err(|e| e.to_string());
            let mut signals = [
                listen(SignalKind::interrupt())?,
                listen(SignalKind::terminate())?,
            ];
            either(&mut signals).await;
            Ok::<_, Error>(signals)
        };
        let mut signals = tokio::select! {
            biased;
            signals = interruption => signals?,
            result = &mut copy => return result,
        };
        say(
            "Adding the suspended constraints and options again. Interrupt once more to exit without them.",
        );
        tokio::select! {
            biased;
            result = self.stop(copy) => result,
            () = either(&mut signals) => Err(format!(
                "interrupted twice, so the target may lack the constraints of {}; run the same command again",
                self.state.tables_with_constraints().join(", ")
            ).into()),
        }
    }

    async fn stop<T>(&self, copy: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let _dropping = tokio::select! {
            biased;
            dropping = self.dropping.lock() => dropping,
            result = copy => return result,
        };
        self.resume_all().await?;
        Err("interrupted; run the same command again to resume".into())
    }
}
