//! `messina backup`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_api::nodetool::remote::size;
use node_env::Deadline;
use node_snapshot::{
    Catalog, Chunk, ChunkInfo, Id, Manifest, Member, Names, SavedRange, Step, StepError, Take,
    covers,
};

use crate::cluster::{Cluster, EXPORTS_AT_ONCE, down};
use crate::repository::{Backup, Repository, chunk_path, contents};

/// For so long a backup can run, or be resumed.
const SNAPSHOT_TTL_SECONDS: u32 = 3 * 24 * 3_600;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) struct BackupOptions {
    pub(crate) names: Names,
    pub(crate) resumes: bool,
    pub(crate) skips_down_nodes: bool,
}

pub(crate) async fn run(
    cluster: &Cluster<'_>,
    repository: &Repository,
    options: &BackupOptions,
) -> Result<String, String> {
    let stored = RefCell::new(repository.stored_chunks().await?);
    let mut backup = if options.resumes {
        let pending = repository
            .pending()
            .await?
            .filter(|backup| !backup.catalog.tables.is_empty());
        pending.ok_or_else(|| {
            format!(
                "{} has no backup to resume; run it without --resume",
                repository.name
            )
        })?
    } else {
        begin(cluster, repository, options).await?
    };
    let upload = Upload {
        cluster,
        repository,
        tag: backup.tag(),
        stored,
        new_bytes: Cell::new(0),
    };
    if let Err(why) = upload.run(&mut backup).await {
        let _has_progress = repository.save_pending(&backup).await;
        return Err(format!(
            "{why}\nThe backup is incomplete. Finish it with --resume, or run a new one, as you must if stored data was damaged; until then the nodes keep the snapshot `{}`.",
            upload.tag
        ));
    }
    clear(cluster, &upload.tag).await;
    repository.clear_pending().await?;
    Ok(format!(
        "Saved backup {}: {}, of which {} are new.",
        backup.id,
        contents(&backup.catalog),
        size(upload.new_bytes.get())
    ))
}

fn live(members: &[Member]) -> Vec<Member> {
    members
        .iter()
        .filter(|member| !member.is_down)
        .cloned()
        .collect()
}

async fn clear(cluster: &Cluster<'_>, tag: &str) {
    let clearing = async {
        let members = live(&cluster.describe(&Names::default()).await?.members);
        cluster
            .on_all::<Vec<String>>(&members, Step::Clear(tag.to_owned()))
            .await
    };
    if let Err(error) = clearing.await {
        cluster.warn(&format!(
            "the snapshot `{tag}` stays until it expires: {error}"
        ));
    }
}

/// Takes the snapshots.
async fn begin(
    cluster: &Cluster<'_>,
    repository: &Repository,
    options: &BackupOptions,
) -> Result<Backup, String> {
    let mut first = cluster.describe(&options.names).await?;
    first.catalog.select(&options.names)?;
    let skipped = down(&first.members);
    if !skipped.is_empty() && !options.skips_down_nodes {
        return Err(format!(
            "these nodes are down: {}; start them, or save the other replicas with --skip-down-nodes",
            skipped.join(", ")
        ));
    }
    if let Ok(Some(old)) = repository.pending().await {
        cluster
            .progress
            .note(&format!("replacing the incomplete backup {}", old.id));
        clear(cluster, &old.tag()).await;
    }
    let began = jiff::Timestamp::from_microsecond(first.now).map_err(|error| error.to_string())?;
    let id = format!("{began:.3}").replace(['-', ':'], "");
    let mut backup = Backup {
        id,
        cluster: first.cluster,
        skipped,
        roles: first.roles,
        catalog: Catalog::default(),
    };
    // So that the next backup clears the snapshots if this one is killed.
    repository.save_pending(&backup).await?;
    cluster
        .progress
        .note(&format!("taking the snapshot `{}`", backup.tag()));
    let tables = first.catalog.tables.iter().map(|table| table.id).collect();
    let settled = cluster
        .on_all::<()>(&live(&first.members), Step::Settle(tables))
        .await;
    match settled {
        Ok(_) => {}
        Err(error) if backup.skipped.is_empty() => return Err(error.into()),
        // Paxos needs a majority, and the survivors of its loss need a backup most.
        Err(error) => cluster.warn(&format!(
            "unfinished conditional writes are not saved: {error}"
        )),
    }
    let taken = cluster
        .retry(async || take_snapshots(cluster, &backup, &options.names).await)
        .await;
    if taken.is_err() {
        clear(cluster, &backup.tag()).await;
        repository.clear_pending().await?;
    }
    backup.catalog = taken?;
    for table in backup
        .catalog
        .tables
        .iter()
        .filter(|table| table.restore.is_some())
    {
        cluster.warn(&format!(
            "{} is being restored, and may lack rows",
            table.full_name()
        ));
    }
    repository.save_pending(&backup).await?;
    Ok(backup)
}

/// Tablets keep moving meanwhile, so the result counts only if each replica of one moment is in its node's snapshot.
async fn take_snapshots(
    cluster: &Cluster<'_>,
    backup: &Backup,
    names: &Names,
) -> Result<Catalog, StepError> {
    // These steps have had their retries.
    let give_up = |error: StepError| StepError::Permanent(error.into());
    let description = cluster.describe(names).await.map_err(give_up)?;
    let (mut catalog, mut members) = (description.catalog, description.members);
    catalog.select(names).map_err(StepError::Permanent)?;
    members
        .retain(|member| !backup.skipped.contains(&member.address) && !catalog.tables.is_empty());
    let take = Take {
        tag: backup.tag(),
        names: names.clone(),
        ttl: SNAPSHOT_TTL_SECONDS,
        skip_flush: false,
    };
    let manifests: Vec<Manifest> = cluster
        .on_all(&members, Step::Take(take))
        .await
        .map_err(give_up)?;
    for table in &mut catalog.tables {
        let replicas = std::mem::take(&mut table.ranges);
        for (member, manifest) in members.iter().zip(&manifests) {
            let own = manifest
                .catalog
                .table(&table.keyspace, &table.name)
                .filter(|own| {
                    let mut expected = replicas
                        .iter()
                        .filter(|replica| replica.host == member.host);
                    (own.id, own.version, own.truncation)
                        == (table.id, table.version, table.truncation)
                        && expected.all(|replica| has_replica(&own.ranges, replica))
                });
            let Some(own) = own else {
                cluster
                    .on_all::<Vec<String>>(&members, Step::Clear(backup.tag()))
                    .await
                    .map_err(give_up)?;
                return Err(StepError::Transient(format!(
                    "the schema or the tablets of {} changed during the snapshot",
                    table.full_name()
                )));
            };
            table
                .ranges
                .extend(own.ranges.iter().map(|range| SavedRange {
                    chunks: None,
                    ..*range
                }));
        }
        table.ranges.sort_by_key(|range| range.first);
        if table.ranges.is_empty() && replicas.is_empty() {
            cluster.warn(&format!(
                "{} has no replicas; only its schema is saved",
                table.full_name()
            ));
        }
        if !replicas.is_empty() && !covers(&table.ranges, i64::MIN, i64::MAX) {
            return Err(StepError::Permanent(format!(
                "all replicas of a tablet of {} are down; start one, or leave the table out with --only",
                table.full_name()
            )));
        }
    }
    Ok(catalog)
}

/// The ranges of one node ascend, and do not overlap.
fn has_replica(own: &[SavedRange], replica: &SavedRange) -> bool {
    let (_, rest) = own.split_at(own.partition_point(|range| range.last < replica.first));
    covers(rest, replica.first, replica.last)
}

/// Copies the chunks that a location lacks.
struct Upload<'u> {
    cluster: &'u Cluster<'u>,
    repository: &'u Repository,
    tag: String,
    stored: RefCell<BTreeMap<Id, u64>>,
    new_bytes: Cell<u64>,
}

/// The replicas of one range of a table.
#[derive(Default)]
struct Replicas {
    /// Each with the positions of its table and of itself in the catalog.
    to_save: Vec<((usize, usize), SavedRange)>,
    /// Lists of chunks that they probably have.
    similar: Vec<Vec<ChunkInfo>>,
}

impl Upload<'_> {
    fn has(&self, chunk: &ChunkInfo) -> bool {
        self.stored.borrow().get(&chunk.id) == Some(&chunk.bytes.into())
    }

    async fn run(&self, backup: &mut Backup) -> Result<(), String> {
        let mut work = BTreeMap::<_, Replicas>::new();
        for (table_at, table) in backup.catalog.tables.iter().enumerate() {
            for (range_at, range) in table.ranges.iter().enumerate() {
                if !range
                    .chunks
                    .as_ref()
                    .is_some_and(|chunks| chunks.iter().all(|chunk| self.has(chunk)))
                {
                    work.entry((table.id, range.first))
                        .or_default()
                        .to_save
                        .push(((table_at, range_at), range.clone()));
                }
            }
        }
        // Without it, unchanged chunks cross the network, but are not stored again.
        let previous = self.repository.backup(None).await;
        for table in previous
            .into_iter()
            .flat_map(|previous| previous.catalog.tables)
        {
            for range in table.ranges {
                work.entry((table.id, range.first))
                    .and_modify(|replicas| replicas.similar.extend(range.chunks));
            }
        }
        self.cluster.progress.begin(
            "ranges to save",
            work.values().map(|replicas| replicas.to_save.len()).sum(),
        );
        let saving = stream::iter(work)
            .enumerate()
            .map(|(turn, ((table, _), replicas))| self.save(table, replicas, turn));
        let (mut saving, mut due) = (
            saving.buffer_unordered(EXPORTS_AT_ONCE),
            Deadline::after(PROGRESS_INTERVAL),
        );
        while let Some(saved) = saving.try_next().await? {
            for ((table_at, range_at), range) in saved.to_save {
                let Some(slot) = backup
                    .catalog
                    .tables
                    .get_mut(table_at)
                    .and_then(|table| table.ranges.get_mut(range_at))
                else {
                    unreachable!("the range came from this catalog")
                };
                *slot = range;
            }
            if due.has_passed() {
                self.repository.save_pending(backup).await?;
                due = Deadline::after(PROGRESS_INTERVAL);
            }
        }
        self.repository.commit(backup).await
    }

    /// One replica after the other, so that an equal one sends only checksums.
    async fn save(
        &self,
        table: Id,
        mut replicas: Replicas,
        turn: usize,
    ) -> Result<Replicas, String> {
        let first = turn % replicas.to_save.len();
        replicas.to_save.rotate_left(first);
        for (_, range) in &mut replicas.to_save {
            let known = |at: usize| {
                let candidates = replicas.similar.iter().filter_map(|chunks| chunks.get(at));
                Some(
                    candidates
                        .filter(|chunk| self.has(chunk))
                        .map(|chunk| chunk.id)
                        .collect(),
                )
            };
            let chunks = self
                .cluster
                .export((&self.tag, table, range), known, async |chunk| {
                    self.store(chunk).await
                })
                .await?;
            replicas.similar.push(chunks.clone());
            range.chunks = Some(chunks);
            self.cluster.progress.advance(1, 0);
        }
        Ok(replicas)
    }

    async fn store(&self, chunk: Chunk) -> Result<(), String> {
        let ChunkInfo { id, bytes, .. } = chunk.info;
        if !self.has(&chunk.info) {
            self.repository
                .write(&chunk_path(id), chunk.as_bytes().clone())
                .await?;
            if self.stored.borrow_mut().insert(id, bytes.into()) != Some(bytes.into()) {
                self.new_bytes.update(|sum| sum + u64::from(bytes));
            }
        }
        Ok(())
    }
}
