//! The base backups of a location, and the times to which each can restore which tables.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use node_archive::{Base, Index, Interval, LATEST, Losses, Scope, Span, import_end};
use node_backup_format::restore::{Failure, time_text};
use node_backup_format::{BackupId, Backups, Damage, LostTables, Root, lost_tables};
use node_env::ColdFromIter as _;
use node_snapshot::{Id, SavedTable};

use crate::draft::first_few;
use crate::restore_error::{failure, is_bad_object};

/// Nodes that are well have archived a write after so many microseconds.
pub(crate) const LAG_MICROS: i64 = 60_000_000;

pub(crate) const DAMAGED: &str =
    "a verification has found damage, and no later backup has this table";

pub(crate) const LOADED_ROWS: &str = "a restore has loaded rows";

/// The tables whose objects are gone from a backup, or the error of its schema.
type Lost = Result<LostTables, String>;

/// The backups that archived writes can complete. A position stands for a root and its base.
#[derive(Default)]
pub(crate) struct BaseBackups {
    /// The oldest comes first.
    pub(crate) roots: Vec<Root>,
    pub(crate) bases: Vec<Base>,
    /// What is lost of each backup whose objects were listed.
    lost: BTreeMap<BackupId, Lost>,
    /// Those that began before this time do not count, because their restores may meet a damaged object.
    pub(crate) damaged_before: Option<i64>,
    /// Whether a base counts for a table only if it has enough replicas for all writes at QUORUM.
    pub(crate) needs_quorum: bool,
}

/// The last time of one table in a timeline.
#[derive(Clone)]
pub(crate) struct LastTime {
    /// With the position of its base.
    pub(crate) found: Option<(i64, usize)>,
    /// Why there is none, or none within the usual lag of the end of the archive.
    pub(crate) reason: Option<String>,
}

pub(crate) fn scope_of(tables: &[&SavedTable]) -> Scope {
    if tables.is_empty() {
        return Scope::of_no_table();
    }
    Scope {
        keyspaces: BTreeSet::cold_from_iter(tables.iter().map(|table| table.keyspace.clone())),
        tables: BTreeSet::cold_from_iter(tables.iter().map(|table| table.id)),
        ..Scope::default()
    }
}

/// Why a backup that had to do without some replicas cannot restore a table.
pub(crate) fn missing_rows(root: &Root, table: &SavedTable) -> Option<String> {
    let id = root.id;
    (!root.has_whole(table.id))
        .then(|| format!("backup {id} lacks the rows of tablets that had no readable replica"))
}

/// The reason for a table of [`LostTables::lacking_quorum`].
pub(crate) fn lacks_quorum(id: BackupId) -> String {
    format!(
        "backup {id} has lost or left out most replicas of a tablet, so even writes at QUORUM may be missing"
    )
}

/// What the last verification has recorded for [`BaseBackups::damaged_before`]. A restore can do without a bad record.
pub(crate) async fn damaged_before(backups: &Backups) -> Result<Option<i64>, Failure> {
    match Box::pin(Damage::load(backups)).await {
        Ok(damage) => Ok(damage.map(|damage| damage.before)),
        Err(error) if error.fault.is_of_object() => Ok(None),
        Err(error) => Err(failure(error)),
    }
}

/// A line for each cause, with its tables.
pub(crate) fn cause_lines<'t>(causes: impl Iterator<Item = (&'t SavedTable, String)>) -> String {
    let mut by_cause = BTreeMap::<String, Vec<String>>::new();
    for (table, cause) in causes {
        by_cause.entry(cause).or_default().push(table.full_name());
    }
    let lines = by_cause.into_iter();
    String::from_iter(lines.map(|(cause, names)| format!("\n  {}: {cause}", names.join(", "))))
}

impl BaseBackups {
    /// Reads all roots, or the one that is named. What is known of their objects stays.
    pub(crate) async fn read_roots(
        &mut self,
        backups: &Backups,
        named: Option<BackupId>,
    ) -> Result<(), Failure> {
        let ids = match named {
            Some(id) => vec![id],
            None => backups.ids().await.map_err(failure)?,
        };
        (self.roots, self.bases) = (Vec::new(), Vec::new());
        for id in ids {
            let root = match backups.root(id).await {
                Ok(root) => root,
                // An older backup restores the same times.
                Err(error) if is_bad_object(&error) && named.is_none() => continue,
                Err(error) => return Err(failure(error)),
            };
            if let Some(timeline) = root.timeline {
                self.bases.push(Base {
                    timeline,
                    begin: root.began_at,
                    end: root.ended_at,
                    group0_time: root.group0_time,
                    is_whole: root.is_whole(),
                    lacks_cut: root.lacks_cut,
                });
                self.roots.push(root);
            }
        }
        Ok(())
    }

    /// Lists the objects of a backup, once. Returns whether that has shown a new loss, which may change the choice of a base.
    pub(crate) async fn finds_loss(
        &mut self,
        backups: &Backups,
        position: usize,
    ) -> Result<bool, Failure> {
        let root = self.roots.get(position);
        let Some(root) = root.filter(|root| !self.lost.contains_key(&root.id)) else {
            return Ok(false);
        };
        let lost = match Box::pin(lost_tables(backups, root)).await {
            Ok(tables) => Ok(tables),
            Err(error) if error.fault.is_of_object() => Err(error.message),
            Err(error) => return Err(failure(error)),
        };
        let is_intact = (lost.as_ref())
            .is_ok_and(|lost| lost.unreadable.is_empty() && lost.lacking_quorum.is_empty());
        self.lost.insert(root.id, lost);
        Ok(!is_intact)
    }

    /// Lets the bases count that may be damaged or lack writes at QUORUM. Returns whether that may add any.
    pub(crate) fn accept_doubtful(&mut self) -> bool {
        let mut listed = self.lost.values().flatten();
        let is_short = listed.any(|lost| !lost.lacking_quorum.is_empty());
        let needed_quorum = std::mem::take(&mut self.needs_quorum);
        self.damaged_before.take().is_some() || (needed_quorum && is_short)
    }

    /// Whether [`Self::finds_loss`] has looked at a base.
    pub(crate) fn is_listed(&self, position: usize) -> bool {
        let root = self.roots.get(position);
        root.is_some_and(|root| self.lost.contains_key(&root.id))
    }

    /// The newest comes first.
    pub(crate) fn timelines_by_age(&self) -> Vec<Id> {
        let mut seen = BTreeSet::new();
        let all = self.bases.iter().rev().map(|base| base.timeline);
        all.filter(|timeline| seen.insert(*timeline)).collect()
    }

    /// The position of the newest base of a timeline that had ended by `time`.
    pub(crate) fn newest_base(&self, timeline: Id, time: i64) -> Option<usize> {
        let mut bases = self.bases.iter();
        bases.rposition(|base| base.timeline == timeline && base.end <= time)
    }

    fn lost_rows(&self, root: &Root, table: &SavedTable) -> Option<String> {
        if self.damaged_before.is_some_and(|time| root.began_at < time) {
            return Some(DAMAGED.to_owned());
        }
        let why = match self.lost.get(&root.id)? {
            Ok(lost) if self.needs_quorum && lost.lacking_quorum.contains(&table.id) => {
                return Some(lacks_quorum(root.id));
            }
            Ok(lost) => lost.unreadable.get(&table.id)?,
            Err(why) => why,
        };
        Some(format!("backup {} cannot be read: {why}", root.id))
    }

    /// A backup that cannot be read is of no use even if missing writes are allowed.
    fn unusable_for(&self, tables: &[&SavedTable], allows_missing_writes: bool) -> BTreeSet<usize> {
        let lacks = |root: &Root, table: &SavedTable| {
            self.lost_rows(root, table).is_some()
                || (!allows_missing_writes && !root.has_whole(table.id))
        };
        let roots = self.roots.iter().enumerate();
        let unusable = roots.filter(|(_, root)| tables.iter().any(|table| lacks(root, table)));
        BTreeSet::cold_from_iter(unusable.map(|(position, _)| position))
    }

    pub(crate) fn span_of(
        &self,
        index: &Index,
        tables: &[&SavedTable],
        allows_missing_writes: bool,
    ) -> Span {
        let scope = Scope {
            allows_missing_writes,
            unusable_bases: self.unusable_for(tables, allows_missing_writes),
            ..scope_of(tables)
        };
        Span::of(std::slice::from_ref(index), &self.bases, &scope)
    }

    /// Calls `work` once for all tables whose spans cannot differ, because a cluster may have thousands.
    pub(crate) fn for_each_table<T: Clone>(
        &self,
        index: &Index,
        tables: &[&SavedTable],
        work: impl Fn(&SavedTable) -> T,
    ) -> Vec<T> {
        let mut known = BTreeMap::new();
        let results = tables.iter().map(|&table| {
            let own = index.names_table(table.id).then_some(table.id);
            let key = (
                table.keyspace.as_str(),
                own,
                self.unusable_for(&[table], false),
            );
            known.entry(key).or_insert_with(|| work(table)).clone()
        });
        results.collect()
    }

    /// Why a restore of a table at `time` from a base is impossible, or may lack writes at QUORUM.
    pub(crate) fn obstacle(
        &self,
        index: &Index,
        position: usize,
        time: i64,
        table: &SavedTable,
    ) -> Option<String> {
        let (root, base) = (self.roots.get(position)?, self.bases.get(position)?);
        if let Some(why) = self
            .lost_rows(root, table)
            .or_else(|| missing_rows(root, table))
        {
            return Some(why);
        }
        let unknown = index.members_end(base.members_from());
        if let Some((_, error)) = unknown.filter(|(at, _)| *at <= time) {
            return Some(error.message.clone());
        }
        if !index.has_members() {
            return Some(format!(
                "the archive that follows backup {} is gone or not uploaded yet; later times need a new backup",
                root.id
            ));
        }
        let scope = scope_of(&[table]);
        let imported = import_end(index, base, &scope);
        if imported < i64::MAX && imported <= time {
            return Some(format!(
                "{LOADED_ROWS} at {}, and later times need a new backup",
                time_text(imported)
            ));
        }
        let (since, gaps) = Losses::of(index, base, time, &scope).quorum?;
        let nodes = gaps
            .iter()
            .map(|gap| format!("{} ({})", gap.address, gap.cause));
        Some(format!(
            "even writes at QUORUM may be missing from {} on, for lack of node {}",
            time_text(since),
            first_few(nodes, ", ")
        ))
    }

    /// The tables that have an [`Self::obstacle`], each with it.
    pub(crate) fn obstacles<'t>(
        &self,
        index: &Index,
        position: usize,
        time: i64,
        tables: &[&'t SavedTable],
    ) -> Vec<(&'t SavedTable, String)> {
        let found = self.for_each_table(index, tables, |table| {
            self.obstacle(index, position, time, table)
        });
        let all = tables.iter().copied().zip(found);
        Vec::from_iter(all.filter_map(|(table, why)| Some((table, why?))))
    }

    /// The way to restore a time with missing writes: from the base with which the fewest tables lack any.
    pub(crate) fn least_lossy(
        &self,
        index: &Index,
        tables: &[&SavedTable],
        time: i64,
    ) -> Option<Interval> {
        let intervals = self.span_of(index, tables, true).intervals.into_iter();
        let ways = intervals.filter(|one| (one.from..one.until).contains(&time));
        ways.min_by_key(|one| {
            let affected = self.obstacles(index, one.base, time, tables).len();
            let root = self.roots.get(one.base);
            let is_partial =
                |table: &&&SavedTable| root.is_some_and(|root| !root.has_whole(table.id));
            (
                affected,
                tables.iter().filter(is_partial).count(),
                Reverse(one.base),
            )
        })
    }

    /// The last time of each table, if it is restored alone.
    pub(crate) fn last_times(
        &self,
        index: &Index,
        timeline: Id,
        tables: &[&SavedTable],
    ) -> Vec<LastTime> {
        self.for_each_table(index, tables, |table| {
            let span = self.span_of(index, &[table], false);
            let last = span
                .intervals
                .iter()
                .map(|one| one.until.saturating_sub(1))
                .max();
            let found = last.and_then(|time| Some((time, span.choose(time, &self.bases)?.base)));
            let lags = last.is_none_or(|time| index.end().saturating_sub(time) > LAG_MICROS);
            let newest = self.newest_base(timeline, LATEST).filter(|_| lags);
            LastTime {
                found,
                reason: newest.and_then(|position| self.obstacle(index, position, LATEST, table)),
            }
        })
    }
}
