//! Finds out what a restore would do, before it changes anything.

use std::collections::{BTreeMap, BTreeSet};

use node_env::ColdFromIter as _;
use node_snapshot::{
    ColumnMap, Description, Member, Names, RestoreMarker, SavedRange, SavedTable, Step, covers,
};

use crate::cluster::Cluster;
use crate::expiry;
use crate::schema::{
    self, has_raft_groups, has_transactional_mode, is_strongly_consistent, replication,
};
use crate::session::{replace_marker, resumes};
use crate::source::Source;

/// What the operator has allowed.
pub(crate) struct Consent {
    pub(crate) merges: bool,
    pub(crate) replaces: bool,
    /// Then a truncated table keeps what was written since.
    pub(crate) undoes: bool,
    /// Whether it may end the unfinished restore of another state. With `--at latest`, the operator may mean to resume that.
    pub(crate) ends_others: bool,
}

/// What a restore is going to do.
pub(crate) struct Plan {
    pub(crate) live: Description,
    /// A line for each keyspace that is created, and each table.
    pub(crate) actions: Vec<String>,
    pub(crate) warnings: Vec<String>,
    /// The tables with data of their own that get rows.
    pub(crate) merged: Vec<String>,
    /// The tables that are emptied first.
    pub(crate) replaced: Vec<String>,
    /// The tables that an earlier run has begun with.
    pub(crate) resumed: Vec<String>,
    /// The views and indexes that cannot be created, and why.
    pub(crate) unfit: BTreeMap<String, String>,
}

/// A staging table is described only by its own name, so that is added.
pub(crate) fn keyspaces(source: &Source) -> Names {
    let tables = source.catalog.tables.iter();
    let staging = tables.filter(|table| node_snapshot::is_staging_name(&table.name));
    let names = source.catalog.keyspaces.keys().cloned();
    Names(names.chain(staging.map(SavedTable::full_name)).collect())
}

/// Whether the keyspaces, types and tables that exist can take the rows, and the others can be created.
pub(crate) async fn plan(
    cluster: &Cluster<'_>,
    source: &Source,
    consent: &Consent,
) -> Result<Plan, String> {
    let live = cluster.describe(&keyspaces(source)).await?;
    if consent.replaces && !live.can_replace {
        return Err(
            "some nodes run a release without --replace; finish the upgrade first".to_owned(),
        );
    }
    schema::check_types(&source.catalog, &live.catalog)?;
    let mut plan = Plan {
        live,
        actions: Vec::new(),
        warnings: Vec::new(),
        merged: Vec::new(),
        replaced: Vec::new(),
        resumed: Vec::new(),
        unfit: BTreeMap::new(),
    };
    plan.add_keyspaces(source);
    for saved in &source.catalog.tables {
        plan.add_table(cluster, source, saved, consent).await?;
        let target = plan.live.catalog.table(&saved.keyspace, &saved.name);
        plan.warnings.extend(expiry::check(saved, target)?);
        plan.warnings.extend(target.and_then(stopped_follower));
    }
    if plan.live.can_plan {
        plan.try_statements(cluster, source, consent).await?;
    }
    Ok(plan)
}

impl Plan {
    /// A keyspace that exists is not altered.
    fn add_keyspaces(&mut self, source: &Source) {
        let words = |text: &str| String::from_iter(text.split_whitespace());
        for (name, saved) in &source.catalog.keyspaces {
            let Some(live) = self.live.catalog.keyspaces.get(name) else {
                self.actions.push(format!(
                    "keyspace {name}: create it with the replication {}",
                    replication(saved)
                ));
                let (replicas, nodes) =
                    (replica_count(replication(saved)), self.live.members.len());
                if replicas > nodes {
                    self.warnings.push(format!(
                        "keyspace {name} asks for {replicas} replicas, but the cluster has nodes for only {nodes}; \
                         add nodes, or choose another replication with --replication"
                    ));
                }
                continue;
            };
            match [saved, live].map(is_strongly_consistent) {
                [true, false] => self.warnings.push(format!(
                    "keyspace {name} was saved with consistency = 'global', but exists without it: its tables will be only eventually consistent. \
                     To keep strong consistency, drop the keyspace first, or use another name with --as"
                )),
                [false, true] => self.warnings.push(format!(
                    "keyspace {name} was saved as eventually consistent, but exists with consistency = 'global': its tables will be strongly consistent"
                )),
                [true, true] | [false, false] => {}
            }
            for one in &saved.functions {
                let same = live
                    .functions
                    .iter()
                    .find(|other| other.signature == one.signature);
                if same.is_some_and(|other| other.create != one.create) {
                    self.warnings.push(format!("{} exists with another definition than the saved one, and keeps it, also for masks", one.subject(name)));
                }
            }
            if words(replication(saved)) != words(replication(live)) {
                self.warnings.push(format!(
                    "keyspace {name} exists, and keeps the replication {} instead of {}",
                    replication(live),
                    replication(saved)
                ));
            }
        }
    }

    async fn add_table(
        &mut self,
        cluster: &Cluster<'_>,
        source: &Source,
        saved: &SavedTable,
        consent: &Consent,
    ) -> Result<(), String> {
        let (name, live) = (saved.full_name(), &self.live.catalog);
        let Some(target) = live.table(&saved.keyspace, &saved.name) else {
            let dependents = String::from_iter(
                saved
                    .dependents
                    .iter()
                    .map(|one| format!(", with {}", one.name)),
            );
            self.actions.push(format!(
                "{name}: create the table{dependents}, and load its rows"
            ));
            let keyspace = [live, &source.catalog]
                .into_iter()
                .find_map(|catalog| catalog.keyspaces.get(&saved.keyspace));
            if !cluster.absent().is_empty() && has_raft_groups(keyspace, saved) {
                self.warnings.push(format!(
                    "{name} is strongly consistent, so tablets that are placed on a node that is down give up that replica. \
                     Stop no other node until new ones are built"
                ));
            }
            return Ok(());
        };
        check_writable(target)?;
        let other = other_restore(source, saved, target, consent)?;
        self.warnings.extend(other);
        ColumnMap::new(saved, target).map_err(|why| {
            format!("cannot restore into {name}: {why}; use another name with --as")
        })?;
        let (renamed, dropped) = describe_columns(saved, target);
        self.actions.extend(renamed);
        self.warnings.extend(dropped);
        if has_transactional_mode(saved) && !has_transactional_mode(target) {
            self.warnings.push(format!(
                "{name} was saved with a transactional_mode, but exists without one, and stays so. \
                 To keep the mode, drop the table first, or use another name with --as"
            ));
        }
        if has_raft_groups(live.keyspaces.get(&saved.keyspace), target) {
            self.warnings.extend(absent_replicas(cluster, target)?);
            let rebuilds = self.live.rebuilds_views;
            // An interrupted run has created the unique indexes of a copy, which needed no node that is down.
            if !(rebuilds && target.id != saved.id && resumes(source, saved, target)) {
                self.warnings
                    .extend(strong_views(cluster, target, rebuilds)?);
            }
        } else if self.live.rebuilds_views && target.dependents.iter().any(|one| one.view.is_some())
        {
            self.warnings.push(format!(
                "the views and global indexes of {name} are emptied and built again after the load; until then, views lack rows, and queries by those indexes scan the table"
            ));
        }
        // Once totals are folded, a saved one would count twice, or one sum would replace the other.
        let may_merge =
            (consent.merges || consent.undoes && target.id == saved.id) && !saved.has_counters();
        if consent.replaces {
            check_columns(saved, target)?;
            if source.scheduled_part().is_none() && !has_all_tokens(&saved.ranges) {
                return Err(format!(
                    "{} lacks some tablets of {name}, whose rows a replacement would discard; use --merge, or another name with --as",
                    source.name
                ));
            }
        }
        // The rows of a node that is down would otherwise outlast the replacement.
        let may_hide_data = consent.replaces
            && target
                .ranges
                .iter()
                .any(|range| cluster.is_absent(range.host));
        let may_have_data = may_merge || consent.replaces;
        let action = if resumes(source, saved, target) {
            self.resumed.push(name.clone());
            "resume loading its rows"
        } else if !may_hide_data
            && !has_data(cluster, &self.live.members, target, may_have_data).await?
        {
            "load the rows into the empty table"
        } else if consent.replaces {
            check_replicas(cluster, target)?;
            self.replaced.push(name.clone());
            "replace all its rows; a snapshot keeps the present ones, and clients see only a part of the rows until the end"
        } else if may_merge {
            if !self.live.rebuilds_views {
                check_unique_indexes(source, target, consent)?;
            }
            self.merged.push(name.clone());
            "merge into a table that has data; newer writes and deletions win, but rows that were truncated, or whose tombstones are purged, return"
        } else {
            let remedy = remedy_for_rows(saved);
            return Err(format!("{name} has rows or tombstones; {remedy}"));
        };
        self.actions.push(format!("{name}: {action}"));
        Ok(())
    }

    async fn try_statements(
        &mut self,
        cluster: &Cluster<'_>,
        source: &Source,
        consent: &Consent,
    ) -> Result<(), String> {
        let (saved, live) = (&source.catalog, &self.live.catalog);
        let mut statements = schema::statements(saved, live, |_| None);
        let required = Vec::from_iter(statements.iter().map(|one| one.subject.clone()));
        // The original table has the views and indexes that its owner wants now.
        let copies = saved.tables.iter().filter(|table| {
            live.table(&table.keyspace, &table.name)
                .is_none_or(|target| target.id != table.id || consent.replaces)
        });
        statements.extend(copies.flat_map(schema::dependent_statements));
        for (statement, why) in schema::failures(cluster, &statements, false).await? {
            let subject = &statement.subject;
            if required.contains(subject) {
                return Err(statement.failure(&why));
            }
            let keyspace = subject.split('.').next().unwrap_or_default();
            let [was_strong, is_strong] = [saved, live].map(|catalog| {
                catalog
                    .keyspaces
                    .get(keyspace)
                    .is_some_and(is_strongly_consistent)
            });
            if is_strong && !was_strong {
                return Err(format!(
                    "cannot create {subject}: {why}\nUse another keyspace with --as, or leave it out with --except."
                ));
            }
            self.warnings.push(format!(
                "{subject} cannot be created, and is left out: {why}"
            ));
            self.unfit.insert(subject.clone(), why);
        }
        Ok(())
    }
}

/// The nodes refuse such a table too, but only once the restore has begun.
pub(crate) fn check_writable(target: &SavedTable) -> Result<(), String> {
    if target.is_read_only {
        return Err(format!(
            "{} is a read-only standby, which only its follower writes to; restore its source, use another name with --as, \
             or run `messina promote` first",
            target.full_name()
        ));
    }
    Ok(())
}

/// A warning if the table is a writable standby, which the marker of the restore stops.
fn stopped_follower(target: &SavedTable) -> Option<String> {
    target.is_followed.then(|| {
        format!(
            "{} follows a table of another cluster, and this restore stops that; to keep it following, restore its source, \
             or use another name with --as",
            target.full_name()
        )
    })
}

/// A warning if the table is in another restore, which this one ends.
fn other_restore(
    source: &Source,
    saved: &SavedTable,
    target: &SavedTable,
    consent: &Consent,
) -> Result<Option<String>, String> {
    let is_foreign = |marker: RestoreMarker| marker != replace_marker(source, saved, target);
    let has_other = target.restore.is_some_and(is_foreign) && !resumes(source, saved, target);
    let name = saved.full_name();
    if has_other && !consent.ends_others {
        return Err(format!(
            "{name} is in an unfinished restore of another state, or with other flags. Repeat the command that began it, \
             or give --at the time that it has printed; to abandon it, drop the table or reset its comment"
        ));
    }
    Ok(has_other.then(|| format!("this ends another restore into {name}, which is not complete")))
}

/// The replicas that a replication map asks for in all. It is too low for a `replication_factor` that applies to several data centers.
fn replica_count(map: &str) -> usize {
    let (mut default, mut named) = (0_usize, None::<usize>);
    for (key, value) in map.split(',').filter_map(|entry| entry.rsplit_once(':')) {
        match value.trim_matches([' ', '\'', '}']).parse::<usize>() {
            Ok(factor) if key.contains("'replication_factor'") => default = factor,
            Ok(factor) => named = Some(named.unwrap_or(0).saturating_add(factor)),
            Err(_) => {}
        }
    }
    named.unwrap_or(default)
}

/// A table voids the old values of a column that it has dropped, also once it has that column again. A replacement would
/// discard the present rows and then lack a part of the saved ones.
fn check_columns(saved: &SavedTable, target: &SavedTable) -> Result<(), String> {
    match dropped_columns(saved, target).next() {
        Some(column) => Err(format!(
            "{} has dropped the column `{column}` since, and cannot get its values back; use another name with --as, \
             or drop the table and repeat the command without --replace",
            saved.full_name()
        )),
        None => Ok(()),
    }
}

/// The saved columns whose values the target cannot show.
fn dropped_columns<'s>(
    saved: &'s SavedTable,
    target: &'s SavedTable,
) -> impl Iterator<Item = &'s str> {
    let cells = saved.columns.iter().filter(|one| one.number.is_some());
    let dropped = cells.filter(|column| {
        let own = saved.column_in(column, target);
        own.is_none_or(|own| own.void_until > column.void_until)
    });
    dropped.map(|column| column.name.as_str())
}

/// What becomes of the saved columns that the target has renamed or dropped.
fn describe_columns(saved: &SavedTable, target: &SavedTable) -> (Vec<String>, Vec<String>) {
    let name = saved.full_name();
    let renamed = saved.columns.iter().filter_map(|column| {
        let own = saved.column_in(column, target)?;
        let (old, new) = (&column.name, &own.name);
        (old != new).then(|| format!("{name}: the saved column `{old}` is now `{new}`"))
    });
    let dropped = dropped_columns(saved, target).map(|column| {
        format!(
            "{name} has dropped the column `{column}` since, so the rows come back without its values; a copy with --as has them"
        )
    });
    (renamed.collect(), dropped.collect())
}

/// What becomes of the views and unique indexes that a strongly consistent table has.
fn strong_views(
    cluster: &Cluster<'_>,
    target: &SavedTable,
    rebuilds: bool,
) -> Result<Option<String>, String> {
    if target.dependents.iter().all(|one| one.view.is_none()) {
        return Ok(None);
    }
    let name = target.full_name();
    match cluster.absent().first() {
        Some(host) => Err(format!(
            "the views and unique indexes of {name} cannot get the restored rows without node {}; start, replace or remove that node, or use another name with --as",
            cluster.address(*host)
        )),
        None if rebuilds => Ok(Some(format!(
            "the views and unique indexes of {name} are built again after the load; until then, the views cannot be read, and the indexes refuse writes to their columns"
        ))),
        None => Ok(Some(format!(
            "the views and unique indexes of {name} lack the restored rows until the command ends; keep clients away until then"
        ))),
    }
}

/// Imported rows pass no unique index, and present rows may have taken their values. Only a rebuild would notice that.
fn check_unique_indexes(
    source: &Source,
    target: &SavedTable,
    consent: &Consent,
) -> Result<(), String> {
    let indexes = target
        .dependents
        .iter()
        .filter(|one| schema::is_unique_index(one));
    let (names, creates): (Vec<_>, Vec<_>) = indexes.map(|one| (&*one.name, &*one.create)).unzip();
    let (noun, pronoun) = match names.len() {
        0 => return Ok(()),
        1 => ("index", "it"),
        _ => ("indexes", "them"),
    };
    let name = target.full_name();
    // After the DROP INDEX, an undo would mean that statement.
    let again = match source
        .name
        .strip_prefix("snapshot ")
        .filter(|_| consent.undoes)
    {
        Some(tag) => format!(
            "run `messina restore {name} --at {tag} --merge` with the same connection flags as now"
        ),
        None => "repeat this command".to_owned(),
    };
    Err(format!(
        "{name} has data and the unique {noun} {}, which merged rows could violate. Use another name with --as; \
         or drop the {noun}, {again}, and create {pronoun} again:\n{}",
        names.join(", "),
        creates.join("\n")
    ))
}

fn has_all_tokens(ranges: &[SavedRange]) -> bool {
    let mut ranges = Vec::from_iter(ranges);
    ranges.sort_by_key(|range| range.first);
    covers(ranges.iter().copied(), i64::MIN, i64::MAX)
}

/// A truncation needs all replicas, and one that misses the marker before it may keep no snapshot.
pub(crate) fn check_replicas(cluster: &Cluster<'_>, table: &SavedTable) -> Result<(), String> {
    let mut hosts = table.ranges.iter().map(|range| range.host);
    match hosts.find(|host| cluster.is_absent(*host)) {
        Some(host) => Err(format!(
            "{} cannot be replaced without node {}, which must keep a snapshot of its replicas; \
             start, replace or remove that node, or use another name with --as",
            table.full_name(),
            cluster.address(host)
        )),
        None => Ok(()),
    }
}

/// If the table `may_merge`, a node that cannot tell counts as having data: a restore is also the way to repair a damaged table.
async fn has_data(
    cluster: &Cluster<'_>,
    members: &[Member],
    table: &SavedTable,
    may_merge: bool,
) -> Result<bool, String> {
    let responses = cluster
        .on_each::<bool>(members, Step::HasData(table.id))
        .await?;
    if responses
        .iter()
        .any(|(_, response)| *response.as_ref().unwrap_or(&may_merge))
    {
        return Ok(true);
    }
    cluster.responders(responses)?;
    Ok(false)
}

/// What becomes of the replicas that a strongly consistent table has on absent nodes.
fn absent_replicas(cluster: &Cluster<'_>, table: &SavedTable) -> Result<Option<String>, String> {
    let (name, mut leads) = (table.full_name(), BTreeMap::<_, i64>::new());
    for range in &table.ranges {
        *leads.entry(range.last).or_default() += if cluster.is_absent(range.host) { -1 } else { 1 };
    }
    let absent = || (table.ranges.iter()).filter(|range| cluster.is_absent(range.host));
    if let Some(range) = absent().find(|range| leads.get(&range.last) <= Some(&0)) {
        return Err(format!(
            "{name} is strongly consistent, and needs a majority of its replicas; start, replace or remove node {}, or leave the table out with --except",
            cluster.address(range.host)
        ));
    }
    let nodes = BTreeSet::cold_from_iter(absent().map(|range| cluster.address(range.host)));
    Ok((!nodes.is_empty()).then(|| {
        format!(
            "{name} is strongly consistent, so the tablets that get rows give up their replicas on {}. \
             Stop no other node until new ones are built, which needs that node or a spare one",
            Vec::from_iter(nodes).join(", ")
        )
    }))
}

fn remedy_for_rows(saved: &SavedTable) -> &'static str {
    if saved.has_counters() {
        "counters cannot be merged, so pass --replace to discard its rows, --as to restore a copy, or --except to leave it out"
    } else {
        "pass --missing-rows to write back the rows that were deleted since the time of --at, --replace to discard its rows, \
         --as to restore a copy, --merge to add to it, or --except to leave it out"
    }
}

#[cfg(test)]
mod tests {
    use node_snapshot::Id;

    use super::*;

    fn range(host: u128, first: i64, last: i64) -> SavedRange {
        SavedRange {
            host: Id(host),
            first,
            last,
            space: 0,
            chunks: None,
        }
    }

    #[test]
    fn the_replicas_of_all_data_centers_count() {
        let maps = [
            "{'class': 'NetworkTopologyStrategy', 'east': '3', 'west': '2'}",
            "{'class':'SimpleStrategy','replication_factor':3}",
            "{'class': 'NetworkTopologyStrategy', 'replication_factor': 3, 'east': 1}",
            "{'class': 'EverywhereStrategy'}",
        ];
        assert_eq!(maps.map(replica_count), [5, 3, 1, 0]);
    }

    #[test]
    fn a_replacement_needs_all_saved_tablets_in_any_order() {
        let (low, high) = (range(2, i64::MIN, 0), range(1, 1, i64::MAX));
        assert!(!has_all_tokens(std::slice::from_ref(&low)));
        assert!(has_all_tokens(&[high, low]));
    }
}
