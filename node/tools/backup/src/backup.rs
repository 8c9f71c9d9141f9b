//! `messina backup`.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_env::{ColdFromIter as _, Deadline};
use node_nodetool::remote::size;
use node_repository::Fault;
use node_snapshot::{
    Catalog, Chunk, ChunkInfo, Description, NEEDS_ENCRYPTION, SavedRange, SavedTable, Step,
};

use crate::cluster::{Cluster, EXPORTS_AT_ONCE, ReadError, down, is_passing};
use crate::coverage::Gaps;
use crate::repository::{Backup, Repository, contents, omissions};
use crate::reuse::Reuse;
use crate::schema;
use crate::selection::Selection;
use crate::take::{ClusterSnapshot, clear, time_id};
use crate::task::BackupTask;

/// For so long a backup can run, or be resumed.
const SNAPSHOT_TTL_SECONDS: u32 = 3 * 24 * 3_600;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) struct BackupOptions {
    pub(crate) selection: Selection,
    pub(crate) resumes: bool,
    pub(crate) skips_down_nodes: bool,
}

pub(crate) async fn run(
    cluster: &Cluster<'_>,
    repository: &Repository,
    options: &BackupOptions,
    task: &BackupTask<'_>,
) -> Result<String, String> {
    let stored = Reuse::new(repository, repository.stored_chunks().await?);
    let first = cluster.describe(&options.selection.only).await?;
    if first.needs_encryption && !repository.objects.is_encrypted() {
        return Err(NEEDS_ENCRYPTION.to_owned());
    }
    if options.skips_down_nodes {
        cluster.give_up_down(&first.members);
    }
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
        begin(cluster, repository, options, &first).await?
    };
    let unfit = check_schema(cluster, &backup.catalog, &first).await?;
    let upload = Upload {
        cluster,
        repository,
        task,
        tag: backup.tag(),
        stored,
        new_bytes: Cell::new(0),
        skips_down_nodes: options.skips_down_nodes,
        gaps: Gaps::default(),
    };
    let warnings = match upload.run(&mut backup).await {
        Ok(warnings) => warnings,
        Err(why) => {
            let _has_progress = repository.save_pending(&backup).await;
            return Err(format!(
                "{why}\nThe backup is incomplete. Finish it with --resume, or run a new one, as you must if stored data was damaged. Either goes on without a dead node with --skip-down-nodes. Until then the nodes keep the snapshot `{}`.",
                upload.tag
            ));
        }
    };
    clear(cluster, &upload.tag).await;
    repository.clear_pending().await?;
    let place = (repository.resolved.as_ref())
        .map_or_else(String::new, |path| format!(" It is in {}", path.display()));
    Ok(format!(
        "Saved backup {}: {}, of which {} are new{}.{place}{unfit}{warnings}",
        backup.id,
        contents(&backup.catalog),
        size(upload.new_bytes.get()),
        omissions(&backup)
    ))
}

/// Warns of each statement that a restore into an empty cluster could not run, and returns a line for the summary if there is any.
///
/// The rows are saved all the same: they can be restored into a table that is created by other means.
async fn check_schema(
    cluster: &Cluster<'_>,
    catalog: &Catalog,
    live: &Description,
) -> Result<String, String> {
    if !live.can_plan {
        return Ok(String::new());
    }
    let mut statements = schema::statements(catalog, &Catalog::default(), |_| None);
    statements.extend(catalog.tables.iter().flat_map(schema::dependent_statements));
    let mut subjects = Vec::new();
    for (statement, why) in schema::failures(cluster, &statements, true).await? {
        cluster.warn(&format!(
            "a restore cannot create {} as it is saved: {why}",
            statement.subject
        ));
        subjects.push(statement.subject.as_str());
    }
    Ok(if subjects.is_empty() {
        String::new()
    } else {
        format!(
            "\nWarning: a restore cannot create {}.",
            subjects.join(", ")
        )
    })
}

fn leave_out_down_nodes(
    cluster: &Cluster<'_>,
    options: &BackupOptions,
    live: &Description,
) -> Result<(), String> {
    let down = down(&live.members);
    if !down.is_empty() && !options.skips_down_nodes {
        return Err(format!(
            "these nodes are down: {}; start them, or save the other replicas with --skip-down-nodes",
            down.join(", ")
        ));
    }
    cluster.give_up_down(&live.members);
    Ok(())
}

/// Has the nodes finish their Paxos proposals and apply their Raft logs.
///
/// A failure only warns: some replica has applied each acknowledged write, and the survivors of a lost majority need a backup most.
async fn settle(
    cluster: &Cluster<'_>,
    options: &BackupOptions,
    live: &Description,
    selected: &Catalog,
) -> Result<(), String> {
    let tables = selected.tables.iter().map(|table| table.id).collect();
    let responses = cluster
        .on_each::<()>(&live.members, Step::Settle(tables))
        .await?;
    let failures = Vec::from_iter(
        responses
            .into_iter()
            .filter_map(|(member, one)| Some((member, one.err()?))),
    );
    if failures.iter().any(|(_, error)| is_passing(error)) {
        leave_out_down_nodes(
            cluster,
            options,
            &cluster.describe(&options.selection.only).await?,
        )?;
    }
    for (_, error) in failures
        .iter()
        .filter(|(member, _)| !cluster.is_absent(member.host))
    {
        cluster.warn(&format!(
            "{error}; its replicas are saved without the conditional and strongly consistent writes that it has not applied"
        ));
    }
    Ok(())
}

/// Takes the snapshots.
async fn begin(
    cluster: &Cluster<'_>,
    repository: &Repository,
    options: &BackupOptions,
    first: &Description,
) -> Result<Backup, String> {
    let mut selected = first.catalog.clone();
    options.selection.apply(&mut selected)?;
    leave_out_down_nodes(cluster, options, first)?;
    settle(cluster, options, first, &selected).await?;
    if let Ok(Some(old)) = repository.pending().await {
        cluster
            .progress
            .note(&format!("replacing the incomplete backup {}", old.id));
        clear(cluster, &old.tag()).await;
    }
    let mut backup = Backup {
        id: time_id(first.now)?,
        cluster: first.cluster.clone(),
        skipped: Vec::new(),
        partial: BTreeSet::new(),
        selection: Some(options.selection.clone()),
        roles: first.roles.clone(),
        catalog: Catalog::default(),
    };
    // So that the next backup clears the snapshots if this one is killed.
    repository.save_pending(&backup).await?;
    cluster
        .progress
        .note(&format!("taking the snapshot `{}`", backup.tag()));
    let snapshot = ClusterSnapshot {
        cluster,
        tag: backup.tag(),
        ttl: SNAPSHOT_TTL_SECONDS,
        selection: &options.selection,
        skips_down_nodes: options.skips_down_nodes,
    };
    let taken = snapshot.take().await;
    if taken.is_err() {
        repository.clear_pending().await?;
    }
    (backup.catalog, backup.skipped) = taken?;
    for table in &backup.catalog.tables {
        if let Some(why) = table.why_partial() {
            cluster.warn(&format!(
                "{} is {why}, and may lack rows",
                table.full_name()
            ));
        }
    }
    repository.save_pending(&backup).await?;
    Ok(backup)
}

/// Copies the chunks that a location lacks.
struct Upload<'u> {
    cluster: &'u Cluster<'u>,
    repository: &'u Repository,
    task: &'u BackupTask<'u>,
    tag: String,
    stored: Reuse<'u>,
    new_bytes: Cell<u64>,
    skips_down_nodes: bool,
    gaps: Gaps,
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
    /// Returns the lines for the summary that say why the backup may be unreadable.
    async fn run(&self, backup: &mut Backup) -> Result<String, String> {
        let mut warnings = String::new();
        self.save_all(backup).await?;
        if let Err(error) = self.stored.check(&backup.catalog).await {
            match error.fault {
                // Uploads may be all that these credentials allow.
                Fault::Refused | Fault::Unreachable | Fault::WrongKey | Fault::NotEncrypted => {
                    self.cluster.warn(&format!("cannot read {error}"));
                    warnings += "\nWarning: it shares files with earlier backups that could not be read; run `messina backup verify`.";
                }
                // If a small sample has one such file, there are probably many.
                Fault::Missing | Fault::Damaged | Fault::Unusable | Fault::Archived => {
                    self.cluster.warn(&format!("{error}; uploading all files again that this backup shares with earlier ones"));
                    self.stored.distrust();
                    self.save_all(backup).await?;
                }
            }
        }
        if self.stored.unarchived() > 0 {
            self.cluster.warn(&format!(
                "uploaded {} archived files again; exclude {} from the lifecycle rules that archive objects",
                self.stored.unarchived(),
                self.repository.name
            ));
        }
        let hosts = self.gaps.remove_from(&mut backup.catalog);
        backup
            .partial
            .extend(hosts.into_iter().map(|host| self.cluster.address(host)));
        self.task.begin_commit();
        let archived = self.repository.commit(backup).await?;
        if archived > 0 {
            self.cluster.warn(&format!(
                "files were archived during the backup ({archived} in all)"
            ));
            warnings += "\nWarning: some of its files are archived, and cannot be read until the storage service restores them.";
        }
        Ok(warnings)
    }

    /// Saves the ranges of which the location lacks a chunk.
    async fn save_all(&self, backup: &mut Backup) -> Result<(), String> {
        let mut work = BTreeMap::<_, Replicas>::new();
        for (table_at, table) in backup.catalog.tables.iter().enumerate() {
            for (range_at, range) in table.ranges.iter().enumerate() {
                if !range
                    .chunks
                    .as_ref()
                    .is_some_and(|chunks| chunks.iter().all(|chunk| self.stored.has(chunk)))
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
        self.task
            .begin(work.values().map(|replicas| replicas.to_save.len()).sum());
        let tables = BTreeMap::cold_from_iter(
            backup
                .catalog
                .tables
                .iter()
                .map(|table| (table.id, table.clone())),
        );
        let work = work
            .into_iter()
            .filter_map(|((id, _), replicas)| Some((tables.get(&id)?, replicas)));
        let saving = stream::iter(work)
            .enumerate()
            .map(|(turn, (table, replicas))| self.save(table, replicas, turn));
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
        Ok(())
    }

    /// One replica after the other, so that an equal one sends only checksums.
    async fn save(
        &self,
        table: &SavedTable,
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
                        .filter(|chunk| self.stored.has(chunk))
                        .map(|chunk| chunk.id)
                        .collect(),
                )
            };
            let exported = self
                .cluster
                .export((&self.tag, table.id, range), known, async |chunk| {
                    self.store(chunk).await
                })
                .await;
            match exported {
                Ok(chunks) => {
                    replicas.similar.push(chunks.clone());
                    range.chunks = Some(chunks);
                }
                // It may come back, and then --resume saves it.
                Err(ReadError::Replica(error)) if is_passing(&error) && !self.skips_down_nodes => {
                    return Err(error.into());
                }
                // The other replicas would put the same rows there in the clear.
                Err(ReadError::Replica(error)) if error.to_string().contains(NEEDS_ENCRYPTION) => {
                    return Err(error.into());
                }
                Err(error) => self.gaps.add_unread(self.cluster, table, range, error)?,
            }
            self.task.advance();
        }
        Ok(replicas)
    }

    async fn store(&self, chunk: Chunk) -> Result<(), String> {
        let ChunkInfo { id, bytes, .. } = chunk.info;
        if !self.stored.has(&chunk.info) {
            self.repository
                .write(&self.repository.path_of(id), chunk.as_bytes().clone())
                .await?;
            if self.stored.add(id) {
                self.new_bytes.update(|sum| sum + u64::from(bytes));
            }
        }
        Ok(())
    }
}
