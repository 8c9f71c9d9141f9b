//! What a restore reads: a backup, or snapshots on the nodes.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_snapshot::{
    Catalog, Chunk, Id, Names, SavedRange, SavedTable, covers, is_of_deleted_replicas,
};

use crate::cluster::{Cluster, EXPORTS_AT_ONCE};
use crate::repository::Repository;
use crate::snapshots;

const READS_AHEAD: usize = 4;

enum Origin {
    Backup(Repository),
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

pub(crate) struct Source {
    /// `backup ID` or `snapshot TAG`.
    pub(crate) name: String,
    pub(crate) catalog: Catalog,
    pub(crate) roles: Vec<String>,
    origin: Origin,
}

impl Source {
    fn new(
        name: String,
        mut catalog: Catalog,
        names: &Names,
        origin: Origin,
    ) -> Result<Self, String> {
        catalog
            .select(names)
            .map_err(|why| format!("{name}: {why}"))?;
        for (name, keyspace) in &mut catalog.keyspaces {
            if !names.0.is_empty() && !names.0.contains(name) {
                keyspace.types.retain(|one| {
                    catalog
                        .tables
                        .iter()
                        .any(|table| table.keyspace == *name && table.types.contains(&one.name))
                });
            }
        }
        let must_cover = matches!(&origin, Origin::Snapshot(tags) if !tags.values().any(|tag| is_of_deleted_replicas(tag)));
        for table in &mut catalog.tables {
            table.ranges.sort_by_key(|range| range.first);
            if must_cover && !covers(&table.ranges, i64::MIN, i64::MAX) {
                return Err(format!(
                    "{name} lacks tablets of {}: it was not taken on all nodes, or some have cleared it or left",
                    table.full_name()
                ));
            }
            // Ascending rows are the cheapest to import.
            table.ranges.sort_by_key(|range| range.host);
        }
        Ok(Self {
            name,
            catalog,
            roles: Vec::new(),
            origin,
        })
    }

    pub(crate) async fn backup(
        repository: Repository,
        id: Option<&str>,
        names: &Names,
    ) -> Result<Self, String> {
        let backup = repository.backup(id).await?;
        let source = Self::new(
            format!("backup {}", backup.id),
            backup.catalog,
            names,
            Origin::Backup(repository),
        )?;
        Ok(Self {
            roles: backup.roles,
            ..source
        })
    }

    /// Without a tag, the newest automatic snapshot with something that is named.
    pub(crate) async fn snapshot(
        cluster: &Cluster<'_>,
        tag: Option<&str>,
        names: &Names,
    ) -> Result<Self, String> {
        let (tag, found) = snapshots::find(cluster, tag, names).await?;
        if is_of_deleted_replicas(&tag) {
            cluster.warn("this snapshot has only the replicas that an ALTER KEYSPACE deleted, each as it was at that moment; other tablets and later writes are not in it");
        }
        let mut tags = Tags::new();
        // The last schema stays: it knows all columns.
        let (mut keyspaces, mut tables) = (BTreeMap::new(), BTreeMap::<_, SavedTable>::new());
        for manifest in found {
            let catalog = manifest.catalog;
            keyspaces.extend(catalog.keyspaces);
            for mut table in catalog
                .tables
                .into_iter()
                .filter(|table| names.has(&table.keyspace, Some(&table.name)))
            {
                if let Some(range) = table.ranges.first() {
                    tags.insert((table.id, range.host), manifest.tag.clone());
                }
                if let Some(older) = tables.remove(&table.full_name()) {
                    if (older.id, older.truncation) != (table.id, table.truncation) {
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
        Self::new(
            format!("snapshot {tag}"),
            catalog,
            names,
            Origin::Snapshot(tags),
        )
    }

    /// Reads everything once. Afterwards each range lists its chunks.
    pub(crate) async fn verify(&mut self, cluster: &Cluster<'_>) -> Result<(), String> {
        let tags = match &self.origin {
            Origin::Backup(repository) => {
                return repository
                    .verify(&self.catalog, false, &cluster.progress)
                    .await;
            }
            Origin::Snapshot(tags) => tags,
        };
        cluster
            .progress
            .begin("ranges to verify", self.catalog.ranges().count());
        let ranges = self
            .catalog
            .tables
            .iter_mut()
            .flat_map(|table| table.ranges.iter_mut().zip(std::iter::repeat(table.id)));
        let list = async |(range, table): (&mut SavedRange, Id)| {
            let tag = tag_of(tags, table, range);
            range.chunks = Some(
                cluster
                    .export((tag, table, range), |_| None, async |_| Ok(()))
                    .await?,
            );
            cluster.progress.advance(1, 0);
            Ok(())
        };
        stream::iter(ranges)
            .map(list)
            .buffer_unordered(EXPORTS_AT_ONCE)
            .try_collect()
            .await
    }

    /// Gives the chunks of a range to `take`, in their order.
    pub(crate) async fn read(
        &self,
        cluster: &Cluster<'_>,
        table: Id,
        range: &SavedRange,
        mut take: impl AsyncFnMut(Chunk) -> Result<(), String>,
    ) -> Result<(), String> {
        match &self.origin {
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
                    .await?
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
