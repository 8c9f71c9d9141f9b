//! Takes the steps that are meant for this node, on any thread.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, TableId};
use futures_util::future::{LocalBoxFuture, try_join_all};
use node_cluster::backups::RestoreCheck;
use node_cluster::{ClusterFeature, ClusterState};
use node_env::{InjectionPoint, Published, Stopwatch, offload};
use node_group0::Group0Handle;
use node_replica::ShardHandle;
use node_storage::{ExportCursor, SmallRows, SpaceRange};
use serde::Serialize;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::archived_schema::saved_roles;
use crate::backup_tasks::BackupTasks;
use crate::catalog::{Catalog, Names, SavedRange, local_ranges, replica_ranges};
use crate::chunk::{Chunk, RAW_BYTES_MAX};
use crate::columns::ColumnMap;
use crate::counters::BackupCounters;
use crate::cut_rounds::Rounds;
use crate::cut_state::Cuts;
use crate::disk_space::lack_of_space;
use crate::error::StepError;
use crate::execute::{execute, truncate};
use crate::format::Id;
use crate::import::{Target, await_compactions};
use crate::journal::{Journal, RestoreRecord};
use crate::location_check::LocationChecker;
use crate::manifest::{Content, Manifest, check_tag};
use crate::missing_rows::QueuedScan;
use crate::plan::plan;
use crate::reader::{Read, find_range, gone, read_chunk};
use crate::renames::LiveTables;
use crate::restore_activity::RestoreActivity;
use crate::settle::{Settlement, TabletRun, settle, tablet_runs};
use crate::stall_timeout::StallTimeout;
use crate::step::{
    Cursor, Description, Exported, FailingBuild, JobStep, LimitedRequest, Limits, Member, Message,
    RestoreStep, Step, Take,
};
use crate::store::{SNAPSHOTS_MAX, Snapshots};
use crate::take::write_snapshot;

const BEFORE_STEP: InjectionPoint = InjectionPoint::new(
    "backup_before_step",
    "a node is about to take any step of a backup or restore; a failure is retried",
);
const BEFORE_SNAPSHOT: InjectionPoint = InjectionPoint::new(
    "snapshot_before_write",
    "a snapshot has flushed, and is about to write its files",
);
const BEFORE_EXPORT: InjectionPoint = InjectionPoint::new(
    "backup_before_export",
    "a chunk of a snapshot is about to be read; a failure is retried",
);
const AFTER_STATEMENT: InjectionPoint = InjectionPoint::new(
    "restore_after_statement",
    "a restore has changed schema or roles; a failure is retried",
);
const BEFORE_IMPORT: InjectionPoint = InjectionPoint::new(
    "restore_before_import",
    "a replica is about to import restored rows; a failure is retried",
);

const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// A node's part in snapshots, backups and restores.
pub struct BackupService {
    /// Its snapshots.
    pub snapshots: Arc<Snapshots>,
    /// The states of the cluster.
    pub states: Arc<Published<ClusterState>>,
    /// For schema and roles.
    pub group0: Group0Handle,
    /// Whether REST admits only superusers.
    pub has_authenticator: bool,
    /// Whether the node has a key for backups.
    pub needs_encryption: bool,
    /// All shards, to flush.
    pub shards: Vec<ShardHandle>,
    /// All shards, for Paxos.
    pub settlers: Vec<mpsc::Sender<Settlement>>,
    /// All shards, to look for missing rows.
    pub scanners: Vec<mpsc::Sender<QueuedScan>>,
    /// The Raft groups, which must cover imported rows.
    pub strong: node_strong::StrongHandle,
    /// The nodes that are silent.
    pub down: Published<BTreeSet<HostId>>,
    /// How long to pause after so many bytes.
    pub throttle: Box<dyn Fn(u64) -> Duration + Send + Sync>,
    /// The bytes that an import should have at most.
    pub import_bytes: u64,
    /// One for each export or import in progress.
    pub permits: Semaphore,
    /// The cuts through transactions that its next snapshots show.
    pub cuts: Arc<Cuts>,
    /// Lists the views that this node fails to build.
    pub failing_builds: Box<dyn Fn() -> Vec<FailingBuild> + Send + Sync>,
    /// Has the views of a table checked and repaired once they are built.
    pub check_views: Box<dyn Fn(TableId) + Send + Sync>,
    /// Which restores still run.
    pub restores: RestoreActivity,
    /// The backup commands that use this node.
    pub tasks: BackupTasks,
    /// The queue of the thread that runs the jobs of the schedule.
    pub job_steps: mpsc::Sender<JobStep>,
    /// What those jobs have done here.
    pub counters: BackupCounters,
    /// The last restore check of which this node has heard.
    pub restore_check: Published<Option<RestoreCheck>>,
    /// Tries a location before it gets a schedule.
    pub check_location: LocationChecker,
    /// The queue of the thread that reads locations for restores.
    pub restore_steps: mpsc::Sender<RestoreStep>,
}

pub(crate) fn respond(value: impl Serialize) -> Bytes {
    Message::encode(&Ok::<_, StepError>(value), &[])
}

pub(crate) fn fail(error: StepError) -> Bytes {
    Message::encode(&Err::<(), _>(error), &[])
}

/// The response to an export, with its chunk unless that is known.
fn respond_with_chunk((chunk, next): Read, known: Option<Vec<Id>>) -> Bytes {
    let exported = Exported {
        chunk: chunk.as_ref().map(|chunk| chunk.info),
        next,
    };
    let wanted = chunk.filter(|chunk| known.is_some_and(|known| !known.contains(&chunk.info.id)));
    Message::encode(&Ok::<_, StepError>(exported), wanted.as_slice())
}

impl BackupService {
    /// To be registered at the start.
    pub const POINTS: &[InjectionPoint] = &[
        BEFORE_STEP,
        BEFORE_SNAPSHOT,
        BEFORE_EXPORT,
        AFTER_STATEMENT,
        BEFORE_IMPORT,
    ];

    /// Takes an encoded step here, and encodes its result.
    ///
    /// # Cancel safety
    /// Safe; a step can be repeated.
    pub fn serve(&self, request: Bytes) -> LocalBoxFuture<'_, Bytes> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            match Message::<LimitedRequest>::decode(request) {
                // The peer's REST API may be open to anybody.
                Ok(request)
                    if matches!(
                        request.value.step,
                        Step::Execute { .. } | Step::Truncate { .. }
                    ) =>
                {
                    fail(StepError::Permanent(
                        "statements are not taken from other nodes".to_owned(),
                    ))
                }
                Ok(Message { value, chunks }) => {
                    match self.check_export(&value.step, &value.limits) {
                        Ok(()) => self
                            .take_step(value.step, &chunks, &value.limits)
                            .await
                            .unwrap_or_else(fail),
                        Err(error) => fail(error),
                    }
                }
                Err(error) => fail(StepError::from(error).context("the request")),
            }
        })
    }

    /// Refuses the rows of a backup to a command that would store them in the clear. Release 0.4 says nothing of itself, but
    /// names its snapshots alike.
    pub(crate) fn check_export(&self, step: &Step, limits: &Limits) -> Result<(), StepError> {
        let is_backup = matches!(step, Step::Export { tag, .. } if tag.starts_with("backup-"));
        if self.needs_encryption && is_backup && !limits.stores_no_plaintext {
            return Err(StepError::Permanent(
                crate::step::NEEDS_ENCRYPTION.to_owned(),
            ));
        }
        Ok(())
    }

    // One thing: the table of steps.
    pub(crate) async fn take_step(
        &self,
        step: Step,
        chunks: &[Chunk],
        limits: &Limits,
    ) -> Result<Bytes, StepError> {
        let timeout = StallTimeout(limits.stall_seconds);
        let (snapshots, env) = (&self.snapshots, &self.snapshots.env);
        if !step.is_heartbeat() {
            self.pass(BEFORE_STEP, timeout).await?;
        }
        if step.needs_barrier() {
            // A cluster without a majority can still be saved, and the commands compare what nodes return.
            let _is_current = self.barrier().await;
        }
        let view = || (self.states.load(), self.down.load());
        Ok(match step {
            Step::Describe(names) => {
                let ((state, down), now) = (view(), env.clock.newest_time().0);
                let needs_encryption = self.needs_encryption;
                let run = move || respond(describe(&state, &names, &down, now, needs_encryption));
                offload(&env.spawn, "describe the cluster", run).await?
            }
            Step::Settle(tables) => {
                let (state, down) = view();
                respond(settle(&self.settlers, &state, &down, &tables, timeout).await?)
            }
            Step::Cut(_) => return Err(StepError::Permanent("it was not routed".to_owned())),
            Step::CutRound(round) => respond(Box::pin(self.rounds().take(round)).await),
            Step::Take(take) => respond(&*self.take_snapshot(take, true, false, timeout).await?),
            Step::ReadJournal(names) => respond(self.read_journal(&names)),
            Step::Record(record) => self.record_restore(record, timeout).await?,
            Step::Job(order) => respond(self.pass_to_jobs(order).await?),
            Step::Restore(text) => respond(self.pass_to_restores(text, limits).await?),
            Step::Barrier => self.barrier().await.map(respond)?,
            Step::Truncate {
                table,
                truncation,
                restore,
            } => self.empty(Target::new(table, truncation, restore)).await?,
            Step::Restoring(names, progress) => {
                let (state, now) = (self.states.load(), env.clock.monotonic());
                self.restores.note_heartbeat(&state, &names, &progress, now);
                respond(())
            }
            Step::BackingUp(report) => respond(self.tasks.note(report, env.clock.monotonic())?),
            Step::Plan {
                statements,
                is_from_scratch,
            } => {
                let (state, down) = view();
                let run = move || respond(plan(&state, &down, &statements, is_from_scratch));
                offload(&env.spawn, "plan a restore", run).await?
            }
            Step::Find(tag) => respond(snapshots.get(&tag).as_deref()),
            Step::FindAutomatic(names) => {
                respond(snapshots.kept_tables(&names, &self.live_tables()))
            }
            Step::Clear(tag) => {
                self.cuts.remove(&tag);
                let cleared = snapshots.clear(Some(tag), Names::default());
                respond(timeout.wait("another snapshot", cleared).await??)
            }
            Step::Snapshots(step) => self.take_snapshot_step(step).await?,
            Step::Export {
                tag,
                table,
                first,
                cursor,
                known,
                ..
            } => {
                let read = self.export(&tag, table, first, cursor, timeout).await?;
                let encode = move || respond_with_chunk(read, known);
                offload(&env.spawn, "copy a backup chunk", encode).await?
            }
            Step::HasData(table) => respond(self.has_data(TableId(table.uuid()), timeout).await?),
            Step::Checked(check) => respond(self.restore_check.publish(Some(*check))),
            Step::UploadProgress => respond(self.tasks.upload_progress()),
            Step::CheckLocation(check) => respond((self.check_location)(check).await?),
            Step::FailingBuilds => respond((self.failing_builds)()),
            Step::ExpiringRows(ids) => respond(self.snapshots.expiry_counts.take_counts(&ids)),
            Step::MissingRows(step) => respond(step.run(&view().0, &self.scanners).await?),
            Step::ImportLimit => respond(self.import_bytes),
            Step::Execute {
                statement,
                column_order: order,
                unique_indexes: indexes,
                awaits_rebuilds: awaits,
            } => respond(self.execute(&statement, &order, &indexes, awaits).await?),
            Step::Import {
                table,
                truncation,
                restore,
                columns,
                placement,
            } => {
                let target = Target::new(table, truncation, restore);
                let imported = self.import(target, placement, columns, chunks, timeout);
                match imported.await? {
                    Some(why) if limits.full.is_none() => return Err(StepError::Permanent(why)),
                    lack => respond(lack),
                }
            }
        })
    }

    fn rounds(&self) -> Rounds<'_> {
        Rounds {
            states: &self.states,
            strong: &self.strong,
            shards: &self.shards,
            cuts: &self.cuts,
        }
    }

    fn live_tables(&self) -> LiveTables {
        LiveTables::of_state(&self.states.load())
    }

    /// Its losses name the tables as they are called now.
    fn read_journal(&self, names: &Names) -> Journal {
        let (mut journal, live) = (self.snapshots.journal.read(names), self.live_tables());
        for statement in &mut journal.statements {
            for loss in &mut statement.losses {
                live.follow_loss(loss);
            }
        }
        journal
    }

    async fn record_restore(
        &self,
        record: RestoreRecord,
        timeout: StallTimeout,
    ) -> Result<Bytes, StepError> {
        let snapshots = Arc::clone(&self.snapshots);
        let write = move || snapshots.journal.add_restore(record);
        let written = offload(&self.snapshots.env.spawn, "record a restore", write);
        Ok(respond(timeout.wait("the disk", written).await??))
    }

    async fn pass_to_jobs(&self, order: String) -> Result<String, StepError> {
        let (respond, response) = oneshot::channel();
        drop(self.job_steps.try_send((order, respond)));
        let why = "the node is busy or stopping";
        let response = response.await;
        response.unwrap_or_else(|_| Err(StepError::Transient(why.to_owned())))
    }

    async fn pass_to_restores(&self, text: String, limits: &Limits) -> Result<String, StepError> {
        let (respond, response) = oneshot::channel();
        drop(self.restore_steps.try_send((text, limits.clone(), respond)));
        let why = "the node is busy or stopping";
        let response = response.await;
        response.unwrap_or_else(|_| Err(StepError::Transient(why.to_owned())))
    }

    async fn empty(&self, target: Target) -> Result<Bytes, StepError> {
        self.barrier().await?;
        truncate(&self.group0, &self.states.load(), target).await?;
        self.snapshots.env.injections.pass(AFTER_STATEMENT).await?;
        Ok(respond(()))
    }

    async fn execute(
        &self,
        statement: &str,
        column_order: &[String],
        unique_indexes: &[String],
        awaits_rebuilds: bool,
    ) -> Result<Vec<String>, StepError> {
        let author = node_group0::Author {
            supports_table_options: self.snapshots.supports_table_options(),
            is_restore: true,
            repairs_views: !awaits_rebuilds,
            ..Default::default()
        };
        let warnings = execute(
            &self.group0,
            &self.states.load(),
            self.has_authenticator,
            author,
            statement,
            column_order,
            unique_indexes,
        )
        .await?;
        self.snapshots.env.injections.pass(AFTER_STATEMENT).await?;
        Ok(warnings)
    }

    /// Returns the reason if the node lacks the disk space.
    async fn import(
        &self,
        target: Target,
        placement: Option<Id>,
        columns: ColumnMap,
        chunks: &[Chunk],
        timeout: StallTimeout,
    ) -> Result<Option<String>, StepError> {
        let snapshots = &self.snapshots;
        // The command of release 0.4 gives no other sign of life.
        let now = snapshots.env.clock.monotonic();
        self.restores.note(&self.states.load(), [target.table], now);
        let bytes: u64 = chunks
            .iter()
            .map(|chunk| u64::from(chunk.info.raw_bytes))
            .sum();
        let placement = placement.filter(|_| bytes <= RAW_BYTES_MAX as u64);
        let placement = placement.ok_or_else(|| {
            StepError::Permanent("the import is too large, or was not routed".to_owned())
        })?;
        self.pass(BEFORE_IMPORT, timeout).await?;
        let _permit = self.permits.acquire().await;
        if let Some(why) = lack_of_space(snapshots, bytes).await? {
            return Ok(Some(why));
        }
        let ranges = target.ranges(&self.states.load(), chunks);
        await_compactions(snapshots, &ranges).await;
        let import = target.import(
            snapshots,
            (&self.states, &self.strong, &self.group0),
            placement,
            columns,
            chunks,
            &*self.check_views,
        );
        let is_compacting = || {
            snapshots
                .storage
                .is_compaction_behind(ranges.iter().copied())
        };
        let imported = timeout.wait_unless("an import to be written", is_compacting, import);
        if let Err(error) = Box::pin(imported).await.flatten() {
            // The disk may have filled meanwhile.
            return lack_of_space(snapshots, bytes)
                .await?
                .map(Some)
                .ok_or(error);
        }
        let budget = snapshots.env.background.parallel_throttle("restores");
        self.pause(bytes, budget.charge_import(bytes)).await;
        Ok(None)
    }

    async fn pass(&self, point: InjectionPoint, timeout: StallTimeout) -> Result<(), StepError> {
        let passed = self.snapshots.env.injections.pass(point);
        Ok(timeout.wait("an error injection", passed).await??)
    }

    /// The tokens of a table, in runs of tablets that have a majority of live replicas or lack it.
    #[must_use]
    pub fn tablet_runs(&self, table: TableId) -> Vec<TabletRun> {
        tablet_runs(&self.states.load(), &self.down.load(), table)
    }

    /// Catches up with group 0.
    ///
    /// # Errors
    /// No majority responds within a few seconds.
    pub async fn barrier(&self) -> Result<(), StepError> {
        let passed = self.group0.read_barrier(BARRIER_TIMEOUT).await;
        passed.map_err(|error| StepError::Transient(error.to_string()))
    }

    /// Keeps to the throughput and to the budget. It follows the timed waits, so it cannot count as a stall.
    async fn pause(&self, bytes: u64, for_budget: Duration) {
        let pause = (self.throttle)(bytes).max(for_budget);
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }

    async fn flush(
        &self,
        ranges: Arc<[SpaceRange]>,
        timeout: StallTimeout,
    ) -> Result<(), StepError> {
        let flushed = try_join_all(
            self.shards
                .iter()
                .map(|shard| shard.flush_ranges(Arc::clone(&ranges))),
        );
        timeout
            .wait("a flush, which needs free disk space,", flushed)
            .await??;
        Ok(())
    }

    /// Takes a snapshot. With `may_exist`, one that has the tag is returned instead.
    ///
    /// # Errors
    /// A name is unknown, the tag is invalid or taken, or the disk fails.
    ///
    /// # Cancel safety
    /// Safe: there is a whole snapshot, or none.
    pub async fn take(&self, take: Take, may_exist: bool) -> Result<Arc<Manifest>, StepError> {
        self.take_snapshot(take, may_exist, false, StallTimeout(None))
            .await
    }

    /// Takes a snapshot without the tables that change meanwhile, or returns the one that has the tag. The caller must compare
    /// its tables with those that it needs.
    ///
    /// # Errors
    /// As [`Self::take`], or all tables have changed.
    pub async fn take_unchanged(&self, take: Take) -> Result<Arc<Manifest>, StepError> {
        self.take_snapshot(take, true, true, StallTimeout(None))
            .await
    }

    /// The snapshot with this tag; `None` if it can be taken.
    fn existing(&self, tag: &str, may_exist: bool) -> Result<Option<Arc<Manifest>>, StepError> {
        let all = self.snapshots.all();
        let requested = all.iter().filter(|one| one.content != Content::Kept);
        match self.snapshots.get(tag) {
            Some(manifest) if may_exist => Ok(Some(manifest)),
            Some(_) => Err(StepError::Permanent(format!(
                "snapshot `{tag}` already exists; clear it, or choose another tag"
            ))),
            None if requested.count() >= SNAPSHOTS_MAX => Err(StepError::Permanent(format!(
                "the limit of {SNAPSHOTS_MAX} snapshots is reached; clear some"
            ))),
            None => Ok(None),
        }
    }

    async fn take_snapshot(
        &self,
        take: Take,
        may_exist: bool,
        omits_changed: bool,
        timeout: StallTimeout,
    ) -> Result<Arc<Manifest>, StepError> {
        let cut = self.cuts.find(&take.tag);
        let taken = Box::pin(self.flush_and_write(take, may_exist, omits_changed, timeout)).await;
        // A snapshot that has failed, or was there already, has left the flushes held.
        if let Some(cut) = cut {
            cut.hold.end();
        }
        taken
    }

    async fn flush_and_write(
        &self,
        take: Take,
        may_exist: bool,
        omits_changed: bool,
        timeout: StallTimeout,
    ) -> Result<Arc<Manifest>, StepError> {
        let (
            Take {
                tag,
                names,
                ttl,
                skip_flush,
            },
            env,
        ) = (take, &self.snapshots.env);
        check_tag(&tag)?;
        if let Some(manifest) = self.existing(&tag, may_exist)? {
            return Ok(manifest);
        }
        let (state, created_at) = (self.states.load(), env.clock.newest_time().0);
        let list = move || {
            let mut catalog = Catalog::of(&state, &names, local_ranges);
            catalog.select(&names).map(|()| catalog)
        };
        let catalog = offload(&env.spawn, "list the tables of a snapshot", list)
            .await?
            .map_err(StepError::Permanent)?;
        if catalog.tables.is_empty() {
            return Err(StepError::Permanent(
                "there is no user table to take a snapshot of".to_owned(),
            ));
        }
        let cut = self.cuts.await_flush(&tag).await;
        if !skip_flush && cut.is_none() {
            self.flush(catalog.ranges().map(SavedRange::stored).collect(), timeout)
                .await?;
        }
        self.pass(BEFORE_SNAPSHOT, timeout).await?;
        // Only now, so that a flush that waits for space does not keep snapshots from being cleared.
        let alone = Arc::clone(&self.snapshots.changing).lock_owned().await;
        if let Some(manifest) = self.existing(&tag, may_exist)? {
            return Ok(manifest);
        }
        let (snapshots, states) = (Arc::clone(&self.snapshots), Arc::clone(&self.states));
        let content = if snapshots.takes_checkpoints(&states.load()) {
            Content::Checkpoint
        } else {
            Content::Export
        };
        let cuts = Arc::clone(&self.cuts);
        let on_fixed = move |catalog: &Catalog| {
            if let Some(cut) = cut {
                cuts.complete(cut, catalog);
            }
        };
        let write = move || {
            let _alone = alone;
            write_snapshot(
                &snapshots,
                &states,
                Manifest {
                    tag,
                    created_at,
                    ttl,
                    content,
                    catalog,
                    is_encrypted: false,
                },
                omits_changed,
                on_fixed,
            )
        };
        offload(&env.spawn, "take a snapshot", write).await?
    }

    async fn export(
        &self,
        tag: &str,
        table: Id,
        first: i64,
        cursor: Option<Cursor>,
        timeout: StallTimeout,
    ) -> Result<Read, StepError> {
        let (snapshots, env) = (Arc::clone(&self.snapshots), &self.snapshots.env);
        self.pass(BEFORE_EXPORT, timeout).await?;
        let manifest = snapshots.get(tag).ok_or_else(|| gone(tag))?;
        if manifest.content == Content::Kept {
            self.flush(
                [find_range(&manifest, table, first)?.stored()].into(),
                timeout,
            )
            .await?;
        }
        let _permit = self.permits.acquire().await;
        let (budget, watch) = (&env.background, Stopwatch::start());
        let throttle = budget.parallel_throttle("backups");
        let reading = budget.measure(&env.spawn, "export a backup chunk", move || {
            read_chunk(&snapshots, &manifest, table, first, cursor)
        });
        let (read, work) = timeout.wait("a read from the disk", reading).await??;
        let for_budget = throttle.charge_weighted(work, watch.elapsed());
        let (chunk, next) = read?;
        let bytes = chunk.as_ref().map_or(0, |chunk| chunk.info.raw_bytes);
        self.pause(bytes.into(), for_budget).await;
        Ok((chunk, next))
    }

    async fn has_data(&self, table: TableId, timeout: StallTimeout) -> Result<bool, StepError> {
        let (state, storage) = (self.states.load(), self.snapshots.storage.clone());
        let spaces = state
            .space_assignments(table)
            .into_iter()
            .flat_map(|all| all.iter());
        let ranges = Arc::from_iter(spaces.map(|one| SpaceRange {
            space: one.space,
            first: one.first,
            last: one.last,
        }));
        self.flush(Arc::clone(&ranges), timeout).await?;
        let look = move || {
            for range in &*ranges {
                let first = storage.export(
                    table,
                    *range,
                    &ExportCursor::before(range.first),
                    1,
                    SmallRows::Decoded,
                )?;
                if !first.mutations.is_empty() || first.next.is_some() {
                    return Ok(true);
                }
            }
            Ok(false)
        };
        offload(&self.snapshots.env.spawn, "look for rows", look).await?
    }
}

fn describe(
    state: &ClusterState,
    names: &Names,
    down: &BTreeSet<HostId>,
    now: i64,
    needs_encryption: bool,
) -> Description {
    let topology = &state.topology;
    let replicas = state
        .user_tablets()
        .flat_map(|(_, map)| map.tablets())
        .flat_map(|tablet| tablet.all_replicas());
    let mut hosts = BTreeSet::from_iter(replicas.map(|replica| replica.host));
    hosts.extend(
        topology
            .nodes
            .keys()
            .filter(|host| topology.is_normal(**host)),
    );
    // Such a node may never return, and must not make every backup fail.
    let is_healed = |host: HostId| {
        topology.is_out(host)
            && down.contains(&host)
            && !state.user_tablets().any(|(_, map)| map.has_host(host))
    };
    let members = hosts
        .into_iter()
        .filter(|host| !topology.is_excluded(*host) && !is_healed(*host))
        .map(|host| Member {
            host: host.0.into(),
            address: topology
                .format_addresses([host])
                .unwrap_or_else(|| host.to_string()),
            is_down: down.contains(&host),
        });
    Description {
        cluster: state.local.cluster_name.clone(),
        now,
        members: members.collect(),
        catalog: Catalog::of(state, names, replica_ranges),
        roles: saved_roles(state),
        can_plan: true,
        has_journals: state.feature_enabled(ClusterFeature::RestoreJournal),
        needs_encryption,
        needs_cut: state.feature_enabled(ClusterFeature::Transactions)
            && state.tablets.strongly_consistent().next().is_some(),
        rebuilds_views: state.feature_enabled(ClusterFeature::RestoreRecords),
        can_replace: state.feature_enabled(ClusterFeature::BackupSchedule),
    }
}
