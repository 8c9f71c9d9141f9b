//! What a restore reads: a backup of either format, or snapshots on the nodes.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_backup_format::restore::{Wanted, time_text};
use node_nodetool::remote::size;
use node_snapshot::{
    Catalog, CellExpiry, Chunk, Id, LiveTables, Member, SavedRange, SavedTable, StepError, covers,
    describe_missing_tokens, is_of_deleted_replicas,
};

use crate::cluster::{Cluster, EXPORTS_AT_ONCE, ReadError};
use crate::coverage::Gaps;
use crate::dispatch::NodeLocation;
use crate::node_source::{Scheduled, ask_for_plan};
use crate::repository::{Repository, contents};
use crate::schema::has_raft_groups;
use crate::selection::Selection;
use crate::snapshots::Found;
use crate::verify::{PROBLEMS_MAX, bad_chunks, report};

const READS_AHEAD: usize = 4;

enum Origin {
    Backup(Repository),
    Scheduled(Box<Scheduled>),
    Snapshot(Tags),
}

/// By table and host.
type Tags = BTreeMap<(Id, Id), String>;

fn tag_of<'t>(tags: &'t Tags, table: Id, range: &SavedRange) -> &'t str {
    let Some(tag) = tags.get(&(table, range.host)) else {
        unreachable!("each range came from a snapshot")
    };
    tag
}

/// The rule for a state of this time in microseconds, unless the restore makes a copy.
const fn expiry_from(time: i64) -> CellExpiry {
    CellExpiry {
        saved_at: time.div_euclid(1_000_000),
        removes_ttls: false,
    }
}

pub(crate) struct Source {
    /// `backup ID`, `backup ID with the writes up to TIME`, or `snapshot TAG`.
    pub(crate) name: String,
    /// Whether it is the snapshot of a DROP or TRUNCATE, whose tag depends on the nodes that are asked.
    pub(crate) is_automatic: bool,
    /// Whether it goes into emptied tables. Such a restore must not resume a merge of the same rows.
    pub(crate) is_replacement: bool,
    pub(crate) catalog: Catalog,
    pub(crate) roles: Vec<String>,
    /// A sentence for each table of which a snapshot has only some tablets, and for what a backup lacks.
    pub(crate) missing_tokens: Vec<String>,
    /// Whether it may lack rows, or writes at QUORUM or LOCAL_QUORUM, of the state that is asked for.
    pub(crate) is_partial: bool,
    pub(crate) expiry: CellExpiry,
    origin: Origin,
}

impl Source {
    fn new(
        name: String,
        mut catalog: Catalog,
        selection: &Selection,
        origin: Origin,
    ) -> Result<Self, String> {
        let names = &selection.only;
        selection
            .apply(&mut catalog)
            .map_err(|why| format!("{name}: {why}"))?;
        for (name, keyspace) in &mut catalog.keyspaces {
            if !names.0.is_empty() && !names.0.contains(name) {
                let tables = || {
                    catalog
                        .tables
                        .iter()
                        .filter(|table| table.keyspace == *name)
                };
                keyspace
                    .functions
                    .retain(|one| tables().any(|table| table.functions.contains(&one.signature)));
                keyspace.types.retain(|one| {
                    let of_functions = keyspace.functions.iter().map(|function| &function.types);
                    let mut used = tables().map(|table| &table.types).chain(of_functions);
                    used.any(|types| types.contains(&one.name))
                });
            }
        }
        let must_cover = matches!(&origin, Origin::Snapshot(tags) if !tags.values().any(|tag| is_of_deleted_replicas(tag)));
        for table in &mut catalog.tables {
            table.ranges.sort_by_key(|range| range.first);
            if must_cover && !covers(&table.ranges, i64::MIN, i64::MAX) {
                return Err(format!(
                    "{name} lacks tablets of {}: it was not taken on all nodes, or some have cleared it, are down or have left; --except leaves the table out",
                    table.full_name()
                ));
            }
            // Ascending rows are the cheapest to import.
            table.ranges.sort_by_key(|range| range.host);
        }
        Ok(Self {
            name,
            is_automatic: false,
            is_replacement: false,
            catalog,
            roles: Vec::new(),
            missing_tokens: Vec::new(),
            is_partial: false,
            expiry: expiry_from(0),
            origin,
        })
    }

    pub(crate) async fn backup(
        cluster: &Cluster<'_>,
        repository: Repository,
        id: Option<&str>,
        selection: &Selection,
    ) -> Result<Self, String> {
        let mut backup = repository.backup(id).await?;
        let live = cluster.live_tables(&selection.only).await?;
        live.follow(&mut backup.catalog);
        let time = backup.id.parse::<jiff::Timestamp>().unwrap_or_default();
        let source = Self::new(
            format!("backup {}", backup.id),
            backup.catalog,
            selection,
            Origin::Backup(repository),
        )?;
        let warnings = source.catalog.tables.iter().filter_map(|table| {
            let (name, why) = (table.full_name(), table.why_partial()?);
            Some(format!(
                "Warning: {name} was {why} during the backup, and may lack rows"
            ))
        });
        Ok(Self {
            missing_tokens: warnings.collect(),
            roles: backup.roles,
            expiry: expiry_from(time.as_microsecond()),
            ..source
        })
    }

    /// A backup of format 2, or the state at a time.
    pub(crate) async fn of_nodes(
        cluster: &Cluster<'_>,
        location: NodeLocation,
        wanted: Wanted,
        selection: &Selection,
    ) -> Result<Self, String> {
        let (at, until) = (wanted.at, wanted.at.map(time_text));
        let left_out = wanted.except.clone();
        let plan = ask_for_plan(cluster, &location, wanted).await?;
        plan.catalog.clone().select(&selection.only).map_err(|why| {
            format!("{why}\nCheck the name. `messina backup status` lists the backups and each DROP, with the values for --at")
        })?;
        // The latest time may leave out more tables than the command line does.
        let mut except = selection.except.clone();
        let chosen = plan.catalog.tables.iter().filter(|table| {
            selection.only.has(&table.keyspace, Some(&table.name)) && !selection.excepts(table)
        });
        let names = chosen.map(SavedTable::full_name);
        except.extend(names.filter(|name| left_out.contains(name)));
        let only = selection.only.clone();
        let selection = &Selection { only, except };
        let name = match until {
            Some(time) => format!("backup {} with the writes up to {time}", plan.backup),
            None => format!("backup {}", plan.backup),
        };
        let eventual =
            plan.catalog.tables.iter().filter(|table| {
                !has_raft_groups(plan.catalog.keyspaces.get(&table.keyspace), table)
            });
        let eventual_tables = eventual.map(|table| table.id).collect();
        let origin = Origin::Scheduled(Box::new(Scheduled {
            location,
            backup: plan.backup,
            bases: plan.bases,
            tasks: plan.tasks,
            unreadable: plan.unreadable,
            eventual_tables,
            readers: Vec::new(),
            bytes: None,
            tokens: Vec::new(),
        }));
        let source = Self::new(name, plan.catalog, selection, origin)?;
        let warnings = plan.warnings.iter();
        Ok(Self {
            roles: plan.roles,
            expiry: expiry_from(at.unwrap_or(plan.backup.millis().saturating_mul(1_000))),
            missing_tokens: warnings.map(|text| format!("Warning: {text}")).collect(),
            is_partial: plan.is_partial,
            ..source
        })
    }

    /// Notes what it lacks of the state that is asked for.
    pub(crate) fn add_loss(&mut self, text: &str) {
        self.missing_tokens.push(format!("Warning: {text}"));
        self.is_partial = true;
    }

    /// The work of the nodes, if it is they that read the location.
    pub(crate) fn scheduled_part(&self) -> Option<&Scheduled> {
        match &self.origin {
            Origin::Scheduled(scheduled) => Some(scheduled.as_ref()),
            Origin::Backup(_) | Origin::Snapshot(_) => None,
        }
    }

    /// Leaves out the saved ranges and archived writes of its one table that have none of these ascending tokens.
    pub(crate) fn keep_tokens(&mut self, tokens: &[i64]) {
        for table in &mut self.catalog.tables {
            table.ranges.retain(|range| {
                let own = range.first..=range.last;
                tokens.iter().any(|token| own.contains(token))
            });
            if let Origin::Scheduled(scheduled) = &mut self.origin {
                scheduled.keep_tokens(table.id, tokens.to_vec());
            }
        }
    }

    /// `3 tables, 1.50 GiB`.
    pub(crate) fn describe_contents(&self) -> String {
        let Some(scheduled) = self.scheduled_part() else {
            return contents(&self.catalog);
        };
        let count = self.catalog.tables.len();
        let noun = if count == 1 { "table" } else { "tables" };
        let bytes = scheduled.bytes.map(|bytes| format!(", {}", size(bytes)));
        format!("{count} {noun}{}", bytes.unwrap_or_default())
    }

    pub(crate) async fn snapshot(
        cluster: &Cluster<'_>,
        found: Found,
        selection: &Selection,
    ) -> Result<Self, String> {
        let Found {
            tag,
            manifests,
            is_automatic,
        } = found;
        let names = &selection.only;
        let live = cluster.live_tables(names).await?;
        // A node that has missed a rename has kept the table under its former name.
        let last = manifests
            .last()
            .map(|one| LiveTables::of_catalog(&one.catalog));
        let time = manifests.iter().map(|manifest| manifest.created_at).min();
        let mut tags = Tags::new();
        // The last schema stays: it knows all columns.
        let (mut keyspaces, mut tables) = (BTreeMap::new(), BTreeMap::<_, SavedTable>::new());
        for manifest in manifests {
            let mut catalog = manifest.catalog;
            last.iter().for_each(|last| last.follow(&mut catalog));
            live.follow(&mut catalog);
            keyspaces.extend(catalog.keyspaces);
            for mut table in catalog.tables {
                if !names.has(&table.keyspace, Some(&table.name)) {
                    // The selection removes it, and first tells of it if its former name is given.
                    if table.saved_as.is_some() {
                        tables.insert(table.full_name(), table);
                    }
                    continue;
                }
                if let Some(range) = table.ranges.first() {
                    tags.insert((table.id, range.host), manifest.tag.clone());
                }
                if let Some(older) = tables.remove(&table.full_name()) {
                    if (older.id, older.truncation) != (table.id, table.truncation)
                        && !selection.excepts(&table)
                    {
                        return Err(format!(
                            "{} was dropped or truncated between the nodes' snapshots `{tag}`; clear those that you do not want",
                            table.full_name()
                        ));
                    }
                    table.ranges.extend(older.ranges);
                }
                tables.insert(table.full_name(), table);
            }
        }
        let catalog = Catalog {
            keyspaces,
            tables: tables.into_values().collect(),
        };
        let source = Self::new(
            format!("snapshot {tag}"),
            catalog,
            selection,
            Origin::Snapshot(tags),
        )?;
        let tables = source.catalog.tables.iter();
        let missing_tokens = Vec::from_iter(tables.filter_map(describe_missing_tokens));
        Ok(Self {
            is_automatic,
            expiry: expiry_from(time.unwrap_or_default()),
            is_partial: !missing_tokens.is_empty(),
            missing_tokens,
            ..source
        })
    }

    /// Reads everything once. Afterwards each range lists its chunks, and those that cannot be read are gone.
    /// The nodes do not read their first `done` tasks again.
    pub(crate) async fn verify(
        &mut self,
        cluster: &Cluster<'_>,
        members: &[Member],
        done: usize,
    ) -> Result<(), String> {
        if let Origin::Scheduled(scheduled) = &mut self.origin {
            scheduled.find_readers(cluster, members).await?;
            return scheduled.check_objects(cluster, &self.catalog, done).await;
        }
        let gaps = Gaps::default();
        match &self.origin {
            Origin::Scheduled(_) => unreachable!("the nodes have verified it"),
            Origin::Backup(repository) => self.verify_files(cluster, repository, &gaps).await?,
            Origin::Snapshot(tags) => {
                cluster
                    .progress
                    .begin("ranges to verify", self.catalog.ranges().count());
                let tables = self.catalog.tables.iter();
                let ranges = tables.flat_map(|table| std::iter::repeat(table).zip(&table.ranges));
                let list = async |(table, range): (&SavedTable, &SavedRange)| {
                    let tag = tag_of(tags, table.id, range);
                    let listed = cluster
                        .export((tag, table.id, range), |_| None, async |_| Ok(()))
                        .await;
                    cluster.progress.advance(1, 0);
                    match listed {
                        Ok(chunks) => Ok(Some(((table.id, range.host, range.first), chunks))),
                        Err(error) => gaps.add_unread(cluster, table, range, error).map(|()| None),
                    }
                };
                let listed = stream::iter(ranges)
                    .map(list)
                    .buffer_unordered(EXPORTS_AT_ONCE);
                let listed: Vec<_> = listed.try_collect().await?;
                let mut listed = BTreeMap::from_iter(listed.into_iter().flatten());
                for table in &mut self.catalog.tables {
                    for range in &mut table.ranges {
                        range.chunks = listed.remove(&(table.id, range.host, range.first));
                    }
                }
            }
        }
        let hosts = gaps.remove_from(&mut self.catalog);
        for host in hosts
            .into_iter()
            .filter(|host| self.is_automatic && !cluster.is_absent(*host))
        {
            cluster.warn(&format!(
                "a snapshot cannot be repaired; if that of node {} is damaged, remove it with `nodetool clearsnapshot` after the restore",
                cluster.address(host)
            ));
        }
        Ok(())
    }

    async fn verify_files(
        &self,
        cluster: &Cluster<'_>,
        repository: &Repository,
        gaps: &Gaps,
    ) -> Result<(), String> {
        let bad = bad_chunks(repository, &self.catalog, false, &cluster.progress).await?;
        if bad.len() >= PROBLEMS_MAX {
            return Err(report(&bad));
        }
        for table in &self.catalog.tables {
            for range in &table.ranges {
                if let Some(why) = range
                    .chunks
                    .iter()
                    .flatten()
                    .find_map(|chunk| bad.get(chunk))
                {
                    let error = ReadError::Replica(StepError::Permanent(why.to_string()));
                    gaps.add_unread(cluster, table, range, error)
                        .map_err(|_| report(&bad))?;
                }
            }
        }
        Ok(())
    }

    /// Gives the chunks of a range to `take`, in their order.
    pub(crate) async fn read(
        &self,
        cluster: &Cluster<'_>,
        table: Id,
        range: &SavedRange,
        mut take: impl AsyncFnMut(Chunk) -> Result<(), String>,
    ) -> Result<(), ReadError> {
        match &self.origin {
            Origin::Scheduled(_) => unreachable!("its tables have no ranges"),
            Origin::Snapshot(tags) => cluster
                .export(
                    (tag_of(tags, table, range), table, range),
                    |_| Some(Vec::new()),
                    take,
                )
                .await
                .map(drop),
            Origin::Backup(repository) => {
                // No request stays open while `take` waits for a node.
                for some in range
                    .chunks
                    .as_deref()
                    .unwrap_or_default()
                    .chunks(READS_AHEAD)
                {
                    for chunk in futures_util::future::try_join_all(
                        some.iter().map(|info| repository.chunk(*info)),
                    )
                    .await
                    .map_err(String::from)?
                    {
                        cluster.progress.advance(0, chunk.info.raw_bytes as usize);
                        take(chunk).await?;
                    }
                }
                Ok(())
            }
        }
    }
}
