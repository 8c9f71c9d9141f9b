//! Chooses the DROP or TRUNCATE that a restore undoes, from the journals and the automatic snapshots of the nodes.
//!
//! **It is the last destructive statement in its scope or nothing, and no table of it returns twice.**

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cql_types::escape_controls;
use jiff::{SignedDuration, Timestamp};
use node_env::{ColdCollect as _, ColdFromIter as _, ColdSort as _};
use node_snapshot::{Description, Id, Journal, KeptTable, Loss, LossKind, Names, SavedTable, Step};

use crate::cluster::Cluster;
use crate::snapshots::{self, Found, Incarnation};

/// After so many microseconds, the rows of a truncated table are more likely unwanted than lost.
const RECENT_MICROS: i64 = 3_600 * 1_000_000;

/// What the journals keep among the undone tables for one that `--replace` has filled, until it is truncated again. It matches no
/// loss, so `--undo` can still take the replacement's own truncation back.
pub(crate) fn replaced_key(table: &SavedTable) -> Incarnation {
    let text = format!("replaced {}", table.id);
    (Id::checksum(text.as_bytes()), table.truncation)
}

/// A statement, or several that every node has applied at once.
struct Last<'l> {
    /// In microseconds since the epoch.
    at: i64,
    /// As in CQL.
    text: String,
    /// Empty if only its snapshot tells of it.
    losses: Vec<&'l Loss>,
    tables: BTreeSet<Incarnation>,
}

/// The losses that the nodes have recorded, each once and with its time, the oldest first.
///
/// A node that applies several statements at once knows only an interval for each, so the earliest end counts.
fn history(journals: &BTreeMap<Id, Journal>) -> Vec<(i64, &Loss)> {
    let mut statements = Vec::from_iter(journals.values().flat_map(|journal| &journal.statements));
    statements.cold_sort_by_key(|statement| (statement.at, Reverse(statement.after)));
    let (mut all, mut times, mut tables) = (Vec::new(), BTreeMap::new(), BTreeSet::new());
    for statement in statements {
        for loss in &statement.losses {
            let key = (loss.kind, &loss.keyspace, &loss.table, &loss.name);
            if times.get(&key).is_none_or(|at| *at <= statement.after)
                && loss.incarnation.is_none_or(|table| tables.insert(table))
            {
                times.insert(key, statement.at);
                all.push((statement.at, loss));
            }
        }
    }
    all
}

/// The scope of a table has its columns, views and indexes.
fn is_in(names: &Names, loss: &Loss) -> bool {
    names.has(&loss.keyspace, Some(&loss.table))
        || matches!(loss.kind, LossKind::View | LossKind::Index)
            && names.has(&loss.keyspace, Some(&loss.name))
}

fn statement(loss: &Loss) -> String {
    let Loss {
        keyspace,
        table,
        name,
        ..
    } = loss;
    let name = escape_controls(name);
    match loss.kind {
        LossKind::Keyspace => format!("DROP KEYSPACE {keyspace}"),
        LossKind::Table => format!("DROP TABLE {keyspace}.{name}"),
        LossKind::Rows => format!("TRUNCATE {keyspace}.{name}"),
        LossKind::View => format!("DROP MATERIALIZED VIEW {keyspace}.{name}"),
        LossKind::Index => format!("DROP INDEX {keyspace}.{name}"),
        LossKind::Column => format!("ALTER TABLE {keyspace}.{table} DROP {name}"),
        LossKind::Type => format!("DROP TYPE {keyspace}.{name}"),
        LossKind::Function => format!("DROP FUNCTION {keyspace}.{name}"),
        LossKind::Aggregate => format!("DROP AGGREGATE {keyspace}.{name}"),
    }
}

fn last_recorded<'l>(history: &[(i64, &'l Loss)], names: &Names) -> Option<Last<'l>> {
    let at = history.iter().rfind(|(_, loss)| is_in(names, loss))?.0;
    let together = history
        .iter()
        .filter(|(time, _)| *time == at)
        .map(|(_, loss)| *loss);
    let losses = Vec::from_iter(together.clone().filter(|loss| is_in(names, loss)));
    let text = match together
        .clone()
        .find(|loss| loss.kind == LossKind::Keyspace)
    {
        Some(keyspace) => statement(keyspace),
        None => Vec::from_iter(losses.iter().map(|loss| statement(loss))).join("; "),
    };
    let tables = losses
        .iter()
        .filter_map(|loss| loss.incarnation)
        .cold_collect();
    Some(Last {
        at,
        text,
        losses,
        tables,
    })
}

/// The newest snapshot that no journal has, as one of the previous release.
fn last_unrecorded<'l>(history: &[(i64, &Loss)], kept: &[(Id, KeptTable)]) -> Option<Last<'l>> {
    let mut seen =
        BTreeSet::cold_from_iter(history.iter().filter_map(|(_, loss)| loss.incarnation));
    let earliest = Vec::from_iter(
        kept.iter()
            .map(|(_, one)| one)
            .filter(|one| seen.insert(one.incarnation)),
    );
    let last = earliest.last()?;
    let tagged = earliest.iter().filter(|one| one.tag == last.tag);
    Some(Last {
        at: last.created_at,
        text: if last.tag.starts_with("dropped") {
            "DROP"
        } else {
            "TRUNCATE"
        }
        .to_owned(),
        losses: Vec::new(),
        tables: tagged.map(|one| one.incarnation).cold_collect(),
    })
}

fn last_of<'l>(
    history: &[(i64, &'l Loss)],
    kept: &[(Id, KeptTable)],
    names: &Names,
) -> Option<Last<'l>> {
    let candidates = last_unrecorded(history, kept).into_iter();
    let candidates = candidates.chain(last_recorded(history, names));
    candidates.max_by_key(|last| last.at)
}

impl Last<'_> {
    /// `` `TRUNCATE k.t` of 2026-12-30T08:00:00Z, 2h 5m ago``.
    fn describe(&self, now: i64) -> String {
        let time = Timestamp::from_second(self.at / 1_000_000).unwrap_or_default();
        let age = SignedDuration::from_secs(now.saturating_sub(self.at).max(0) / 1_000_000);
        format!("`{}` of {time}, {age:#} ago", self.text)
    }

    fn warn_of_omissions(
        &self,
        cluster: &Cluster<'_>,
        kept: &BTreeSet<Incarnation>,
        undone: &BTreeSet<Incarnation>,
    ) {
        for loss in &self.losses {
            let why = match loss.incarnation {
                Some(table) if undone.contains(&table) => "it was brought back before",
                Some(table) if !kept.contains(&table) => "no node has its snapshot",
                Some(_) | None => continue,
            };
            cluster.warn(&format!(
                "{}.{} is left out: {why}",
                loss.keyspace, loss.name
            ));
        }
        if self.losses.is_empty() {
            cluster.warn("no journal has this statement, as during or before an upgrade, so it is not known whether a view, an index or a column was dropped later");
        }
    }

    /// Why it cannot be undone by its snapshot, if it is no DROP or TRUNCATE of tables alone.
    fn obstacle(&self) -> Option<String> {
        let has = |kind| self.losses.iter().any(|loss| loss.kind == kind);
        let owners = self.losses.iter().map(|loss| (&loss.keyspace, &loss.table));
        let has_several_owners = BTreeSet::cold_from_iter(owners).len() > 1;
        if has_several_owners && !self.tables.is_empty() && !has(LossKind::Keyspace) {
            let tables = self.losses.iter().filter(|loss| loss.incarnation.is_some());
            let commands =
                String::from_iter(tables.map(|loss| {
                    format!("\n  messina restore --undo {}.{}", loss.keyspace, loss.name)
                }));
            return Some(format!(
                "These statements took effect together, or their order is not known. Name one table at a time:{commands}"
            ));
        }
        if let Some(create) = self.losses.iter().find_map(|loss| loss.create.as_ref()) {
            return Some(format!(
                "Views and indexes have no snapshot. Create it again:\n{create}"
            ));
        }
        let why = if has(LossKind::Column) {
            "A dropped column has no snapshot. Restore a backup under another name with --as, and copy its values."
        } else if has(LossKind::Type) {
            "A type has no snapshot. Create it again."
        } else if has(LossKind::Function) || has(LossKind::Aggregate) {
            "A function or aggregate has no snapshot. Create it again."
        } else if self.losses.len() > 1 && !has(LossKind::Keyspace) {
            "The order of these statements is not known. Name one table."
        } else {
            return None;
        };
        Some(why.to_owned())
    }
}

/// A DROP or TRUNCATE of tables that has not been undone.
pub(crate) struct LostRows {
    /// In microseconds since the epoch.
    pub(crate) at: i64,
    /// With its time and age.
    pub(crate) statement: String,
    /// Whether it is so long ago that its rows go into a table with data only after a confirmation.
    pub(crate) is_old: bool,
    pub(crate) is_of_keyspace: bool,
    pub(crate) tables: Vec<String>,
    pub(crate) incarnations: BTreeSet<Incarnation>,
    pub(crate) has_any_snapshot: bool,
    pub(crate) has_all_snapshots: bool,
}

/// What the nodes know of the destructive statements in some keyspaces or tables.
pub(crate) struct Records {
    kept: Vec<(Id, KeptTable)>,
    journals: BTreeMap<Id, Journal>,
}

impl Records {
    pub(crate) async fn read(
        cluster: &Cluster<'_>,
        live: &Description,
        names: &Names,
    ) -> Result<Self, String> {
        let mut journals = BTreeMap::<Id, Journal>::new();
        let kept = snapshots::kept(cluster, &live.members, names).await?;
        if live.has_journals {
            let read =
                cluster.on_present::<Journal>(&live.members, Step::ReadJournal(names.clone()));
            journals.extend(
                read.await?
                    .into_iter()
                    .map(|(member, journal)| (member.host, journal)),
            );
        }
        let statements = journals.values().flat_map(|journal| &journal.statements);
        let losses = statements.flat_map(|statement| &statement.losses);
        for create in losses.filter_map(|loss| loss.create.as_deref()) {
            cluster.user_texts.add_statement(create);
        }
        Ok(Self { kept, journals })
    }

    /// Forgets the statements that have removed no table and no rows.
    pub(crate) fn keep_losses_of_rows(&mut self) {
        let journals = self.journals.values_mut();
        for statement in journals.flat_map(|journal| &mut journal.statements) {
            statement.losses.retain(|loss| {
                matches!(
                    loss.kind,
                    LossKind::Keyspace | LossKind::Table | LossKind::Rows
                )
            });
        }
    }

    fn undone(&self) -> BTreeSet<Incarnation> {
        let undone = self.journals.values().flat_map(|journal| &journal.undone);
        undone.copied().cold_collect()
    }

    /// The last statement, unless it has been undone, or its tables have been replaced. `live` are the tables of `names`.
    pub(crate) fn lost_rows(
        &self,
        names: &Names,
        live: &[SavedTable],
        now: i64,
    ) -> Option<LostRows> {
        let (history, undone) = (history(&self.journals), self.undone());
        let last = last_of(&history, &self.kept, names)?;
        let mut lost = BTreeSet::cold_from_iter(last.tables.difference(&undone).copied());
        for table in live {
            if undone.contains(&replaced_key(table)) {
                lost.retain(|(id, _)| *id != table.id);
            }
        }
        let kept = BTreeSet::cold_from_iter(self.kept.iter().map(|(_, one)| one.incarnation));
        let is_lost = |loss: &Loss| loss.incarnation.is_some_and(|table| lost.contains(&table));
        let tables = last.losses.iter().filter(|loss| is_lost(loss));
        let is_of_keyspace = last
            .losses
            .iter()
            .any(|loss| loss.kind == LossKind::Keyspace);
        (!lost.is_empty()).then(|| LostRows {
            at: last.at,
            statement: last.describe(now),
            is_old: now.saturating_sub(last.at) > RECENT_MICROS,
            // The tables of a dropped keyspace may have returned one by one.
            is_of_keyspace: last.losses.is_empty() || is_of_keyspace && lost == last.tables,
            tables: tables
                .map(|loss| format!("{}.{}", loss.keyspace, loss.name))
                .collect(),
            incarnations: lost.clone(),
            has_any_snapshot: !lost.is_disjoint(&kept),
            has_all_snapshots: lost.is_subset(&kept),
        })
    }

    /// The time and the text of each statement, the oldest first, and whether it has been undone.
    pub(crate) fn statements(&self, names: &Names) -> Vec<(i64, String, bool)> {
        let (history, undone) = (history(&self.journals), self.undone());
        let together = history.chunk_by(|one, next| one.0 == next.0);
        let statements = together.filter_map(|losses| last_recorded(losses, names));
        Vec::from_iter(statements.map(|one| {
            let is_undone = !one.tables.is_empty() && one.tables.is_subset(&undone);
            (one.at, one.text, is_undone)
        }))
    }

    /// The statement to undo, for the operator, and its snapshot. A copy under the name `rename` can be made any number of times.
    pub(crate) async fn undo(
        &self,
        cluster: &Cluster<'_>,
        live: &Description,
        names: &Names,
        rename: Option<&str>,
    ) -> Result<(String, Found), String> {
        let (scope, Self { kept, journals }) = (names.0.concat(), self);
        let history = history(journals);
        let no_snapshot = |of: &str| {
            format!(
                "no node has an automatic snapshot of {of}: it has expired or was cleared, or auto_snapshot or allow_auto_snapshot was off"
            )
        };
        let last = last_of(&history, kept, names).ok_or_else(|| {
            format!(
                "{}; see `nodetool listsnapshots`. Views and indexes have none: create them again",
                no_snapshot(&format!("`{scope}`"))
            )
        })?;
        let statement = last.describe(live.now);
        let refuse = |why: &str| {
            let mut earlier = kept
                .iter()
                .filter(|(_, one)| !last.tables.contains(&one.incarnation));
            let hint = earlier.next_back().map(|(_, one)| {
            format!("\nFor an earlier statement, name its table, or its snapshot: the newest is `messina restore {scope} --at {}`", one.tag)
        });
            format!(
                "cannot undo the last DROP or TRUNCATE in `{scope}`, {statement}.\n{why}{}\nNothing was changed.",
                hint.unwrap_or_default()
            )
        };
        if let Some(why) = last.obstacle() {
            return Err(refuse(&why));
        }
        let copies = Vec::from_iter(
            kept.iter()
                .filter(|(_, one)| last.tables.contains(&one.incarnation)),
        );
        let Some((_, first)) = copies.first() else {
            return Err(refuse(&format!(
                "Its rows are gone, as {}.",
                no_snapshot("it")
            )));
        };
        let forgotten = copies.iter().filter_map(|(host, _)| journals.get(host));
        if forgotten
            .map(|journal| journal.forgotten_until)
            .min()
            .is_some_and(|until| last.at <= until)
        {
            return Err(refuse(&format!(
                "The nodes do not know whether a later statement has followed. To load its rows anyway, run `messina restore {scope} --at {} --merge`.",
                first.tag
            )));
        }
        let mut wanted = BTreeSet::cold_from_iter(copies.iter().map(|(_, one)| one.incarnation));
        let is_copy = rename.is_some_and(|name| {
            let own = Names(vec![name.to_owned()]);
            let mut losses = last.losses.iter();
            name != scope && !losses.any(|loss| own.has(&loss.keyspace, Some(&loss.table)))
        });
        let undone = if is_copy {
            BTreeSet::new()
        } else {
            self.undone()
        };
        if wanted.is_subset(&undone) {
            return Err(refuse(&format!(
                "It is already undone. Loading its rows again could bring deleted ones back; for that, run `messina restore {scope} --at {} --merge`.",
                first.tag
            )));
        }
        last.warn_of_omissions(cluster, &wanted, &undone);
        wanted.retain(|table| !undone.contains(table));
        let found = snapshots::automatic(cluster, &live.members, kept, &first.tag, &wanted).await?;
        Ok((statement, found))
    }
}

#[cfg(test)]
mod tests {
    use node_snapshot::Statement;

    use super::*;

    #[test]
    fn a_truncation_is_old_after_an_hour() {
        let loss = Loss {
            kind: LossKind::Rows,
            keyspace: "k".to_owned(),
            table: "t".to_owned(),
            name: "t".to_owned(),
            incarnation: Some((Id(1), 0)),
            table_id: None,
            create: None,
        };
        let mut journal = Journal::default();
        journal.statements.push_back(Statement {
            after: 0,
            at: 1,
            losses: vec![loss],
        });
        let records = Records {
            kept: Vec::new(),
            journals: BTreeMap::from([(Id(2), journal)]),
        };
        let is_old = |now| {
            let lost = records.lost_rows(&Names::default(), &[], now);
            lost.unwrap().is_old
        };
        assert_eq!([2, RECENT_MICROS + 2].map(is_old), [false, true]);
    }
}
