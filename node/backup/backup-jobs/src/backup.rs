//! The leader's part in a backup: snapshots on all nodes, their uploads, and the root manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_types::timeuuid_micros;
use futures_util::future::join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_backup_format::{
    BackupId, LeftOut, Root, SavedSchema, draft_folder, follow, pin, unpin_all,
};
use node_cluster::ClusterFeature;
use node_cluster::backups::{BackupPhase, BackupState, GoodBackup, Run, Step as StateStep};
use node_repository::{Fault, OBJECT_BYTES_MAX};
use node_snapshot::{
    Catalog, CutMode, CutScope, CutStep, Description, Id, Manifest, Member, Names, NodeSnapshot,
    NodeSnapshots, SnapshotSender, Step, StepError, changed_tables, decode_document,
    take_cluster_snapshot,
};
use serde::de::DeserializeOwned;
use system_tables::Timestamp;
use tokio::time::sleep;

use crate::draft::{Draft, Taken, UploadResult, first_few};
use crate::leader::{Leader, Stop, record, unexpected_report};
use crate::order::{Report, UploadOrder, Work};
use crate::schema_check::check_schema;
use crate::snapshots::tag_of;

/// How often the snapshots are taken while the schema or the tablets keep changing. The last ones do without those tables.
const ATTEMPTS: u32 = 10;
const ATTEMPT_PAUSE: Duration = Duration::from_secs(1);

/// The leader holds the manifests of so many snapshots at once.
const MANIFESTS_AT_ONCE: usize = 4;

/// A node builds on the newest of so many backups that has it.
const BASES_MAX: usize = 8;

/// The nodes that the backup does without, by host ID.
type Failures = BTreeMap<Id, LeftOut>;

/// A node's snapshot, and the tables that it has in another state than was planned.
type Checked = (Taken, Vec<Id>);

pub(crate) async fn run(
    leader: &Leader<'_>,
    id: BackupId,
    state: &BackupState,
    run: &Run,
) -> Result<GoodBackup, Stop> {
    let (backups, ids) = (&leader.backups, leader.backups.ids().await?);
    let is_taken = run.phase != Some(BackupPhase::Snapshots);
    let root = if is_taken && ids.contains(&id) {
        backups.root(id).await?
    } else if let Some(newer) = ids.last().filter(|newest| **newest >= id) {
        // A prune would take the objects of this backup for those of one that has failed.
        return Err(Stop::Failed(format!(
            "the location already has the later backup {newer}; the next backup follows it"
        )));
    } else if is_taken {
        upload(leader, read_draft(leader, id).await?).await?
    } else {
        let mut draft = take_snapshots(leader, id, state.timeline.map(Id::from)).await?;
        let warning = check_schema(leader, &draft.schema.catalog).await;
        draft.root.warnings.extend(warning);
        choose_bases(leader, &ids, &mut draft).await?;
        let name = format!("{}/{:016x}", draft_folder(id), time_of(leader.claim.owner));
        backups.write(&name, &draft).await?;
        advance(leader, BackupPhase::Upload).await?;
        upload(leader, draft).await?
    };
    advance(leader, BackupPhase::Cleanup).await?;
    if let Err(error) = clean_up(leader, id).await {
        tracing::warn!(%error, "failed to clean up after a backup; a prune does it later");
    }
    let sizes = root.nodes.iter().map(|node| node.uploaded.new_bytes);
    let (bytes, new_bytes) = (root.bytes(), sizes.fold(0, u64::saturating_add));
    tracing::info!(%id, bytes, new_bytes, "saved a scheduled backup");
    let warning = Some(root.warnings.join("; ")).filter(|text| !text.is_empty());
    if let Some(warning) = &warning {
        tracing::warn!(%id, %warning, "a scheduled backup may not restore everything");
    }
    Ok(GoodBackup {
        id: id.to_string(),
        snapshot_time: snapshot_time(&root),
        bytes,
        warning,
    })
}

/// The time by which the retention goes.
pub(crate) const fn snapshot_time(root: &Root) -> Timestamp {
    Timestamp(root.began_at.div_euclid(1_000))
}

/// The time of a command on the clock of group 0, which never goes back.
fn time_of(command: Id) -> i64 {
    timeuuid_micros(&command.uuid()).unwrap_or(0)
}

async fn advance(leader: &Leader<'_>, phase: BackupPhase) -> Result<(), Stop> {
    let step = StateStep::Advance(leader.claim.run.uuid(), phase);
    record(leader.node, leader.claim.owner.uuid(), step).await
}

async fn draft_names(
    leader: &Leader<'_>,
    id: BackupId,
) -> Result<Vec<String>, node_repository::Error> {
    let objects = leader.backups.repository.list(&draft_folder(id), None);
    objects.map_ok(|object| object.name).try_collect().await
}

/// A former leader may write its draft at any time, but no leader after the one whose snapshots count writes any.
async fn read_draft(leader: &Leader<'_>, id: BackupId) -> Result<Draft, Stop> {
    let name = draft_names(leader, id).await?.into_iter().max();
    let name = name
        .ok_or_else(|| Stop::Failed(format!("the location has lost the draft of backup {id}")))?;
    Ok(leader
        .backups
        .read(&name, OBJECT_BYTES_MAX, decode_document)
        .await?)
}

async fn clean_up(leader: &Leader<'_>, id: BackupId) -> Result<(), node_repository::Error> {
    for name in draft_names(leader, id).await? {
        leader.backups.repository.delete(&name).await?;
    }
    unpin_all(&leader.backups, leader.claim.run).await
}

async fn describe(leader: &Leader<'_>) -> Result<Description, Stop> {
    let (host, step) = (leader.node.own_host(), Step::Describe(Names::default()));
    leader.call_step(host, &step).await.map_err(Stop::Failed)
}

fn leave_out(failures: &mut Failures, member: &Member, why: String) {
    let (host, address) = (member.host, member.address.clone());
    failures.insert(host, LeftOut { host, address, why });
}

/// Has the nodes finish their Paxos proposals and apply their Raft logs, and returns a warning if some could not.
///
/// Some replica has applied each acknowledged write, and the survivors of a lost majority need a backup most.
async fn settle(leader: &Leader<'_>) -> Result<Option<String>, Stop> {
    let live = describe(leader).await?;
    let step = Step::Settle(live.catalog.tables.iter().map(|table| table.id).collect());
    let members = live.members.iter().filter(|member| !member.is_down);
    let results = join_all(members.map(|member| leader.call_step::<()>(member.host, &step))).await;
    let causes = first_few(results.into_iter().filter_map(Result::err), ", ");
    Ok((!causes.is_empty()).then(|| {
        format!("some replicas lack the conditional and strongly consistent writes that they had not applied ({causes})")
    }))
}

/// Has the nodes archive their hints and batchlog entries again, and returns those that have not.
///
/// This comes before all snapshots, so they have each write that is delivered before its node finds it.
async fn archive_undelivered(
    leader: &Leader<'_>,
    timeline: Id,
    began_at: i64,
) -> Result<Failures, Stop> {
    let (live, mut failures) = (describe(leader).await?, Failures::new());
    for member in live.members.iter().filter(|member| member.is_down) {
        leave_out(&mut failures, member, "it was down".to_owned());
    }
    let members = Vec::from_iter(live.members.iter().filter(|member| !member.is_down));
    let orders = members
        .iter()
        .map(|member| leader.order(member.host, Work::Undelivered(timeline, began_at)));
    let reports = join_all(orders).await;
    for (member, report) in members.into_iter().zip(reports) {
        if let Err(why) = report {
            leave_out(&mut failures, member, why);
        }
    }
    Ok(failures)
}

async fn take_snapshots(
    leader: &Leader<'_>,
    id: BackupId,
    timeline: Option<Id>,
) -> Result<Draft, Stop> {
    let mut warnings = Vec::from_iter(settle(leader).await?);
    let archived_at = leader.node.env.clock.request_time().0;
    let mut unarchived = match timeline {
        Some(timeline) => archive_undelivered(leader, timeline, archived_at).await?,
        None => Failures::new(),
    };
    let mut sender = JobSender {
        leader,
        id,
        attempts: 0,
        changes: 0,
        planned: None,
        addresses: BTreeMap::new(),
        down: Failures::new(),
    };
    let taken = take_cluster_snapshot(&mut sender).await?;
    let Some(Planned { live, tag, time }) = sender.planned else {
        unreachable!("each attempt is planned")
    };
    let mut failures = sender.down;
    for (host, why) in taken.failed {
        let address = sender.addresses.remove(&host).unwrap_or_default();
        let why = why.to_string();
        failures.insert(host, LeftOut { host, address, why });
    }
    let lacks_cut = taken.cut_warning.is_some();
    warnings.extend(taken.cut_warning);
    // A node that is left out has a warning of its own.
    unarchived.retain(|host, _| !failures.contains_key(host));
    if !unarchived.is_empty() {
        let nodes = unarchived.values();
        let nodes = nodes.map(|node| format!("{} ({})", node.address, node.why));
        warnings.push(format!(
            "a restore to a time may lack writes at ANY and parts of failed batches that were waiting on node {}",
            first_few(nodes, ", ")
        ));
    }
    let root = Root {
        id,
        cluster: live.cluster,
        began_at: timeline.map_or(time, |_| archived_at.min(time)),
        ended_at: leader.node.env.clock.request_time().0,
        group0_time: time_of(leader.claim.run),
        timeline,
        keyspaces: live.catalog.keyspaces.keys().cloned().collect(),
        tables: live.catalog.tables.len(),
        nodes: Vec::new(),
        left_out: failures.into_values().collect(),
        missing: Vec::new(),
        lacks_undelivered: !unarchived.is_empty(),
        lacks_cut,
        warnings,
    };
    let schema = SavedSchema {
        roles: live.roles,
        catalog: live.catalog,
        replicas: BTreeMap::new(),
    };
    let mut draft = Draft {
        tag,
        newest: None,
        root,
        schema,
        taken: Vec::new(),
    };
    let mut changed = BTreeSet::<Id>::new();
    for (_, (node, tables)) in taken.nodes {
        draft.taken.push(node);
        changed.extend(tables);
    }
    draft.check_snapshots().map_err(Stop::Failed)?;
    draft.leave_out_changed(&changed).map_err(Stop::Failed)?;
    Ok(draft)
}

/// An attempt, with the tables and replicas that its snapshots must have.
struct Planned {
    live: Description,
    tag: String,
    /// When it began, in microseconds.
    time: i64,
}

/// Sends the steps of the snapshots as the leader's orders.
struct JobSender<'s> {
    leader: &'s Leader<'s>,
    id: BackupId,
    attempts: u32,
    /// The attempts during which a table has changed.
    changes: u32,
    planned: Option<Planned>,
    /// The addresses of the members of all attempts.
    addresses: BTreeMap<Id, String>,
    /// The nodes that were down at the beginning of any attempt.
    down: Failures,
}

impl JobSender<'_> {
    /// Release 0.5 would restore the rows of such a table as if they had the saved columns.
    fn leaves_out_changed(&self) -> bool {
        let state = self.leader.node.service.states.load();
        self.changes + 1 == ATTEMPTS && state.feature_enabled(ClusterFeature::FINALIZED)
    }

    async fn check_snapshot(
        &self,
        host: Id,
        report: Result<Report, String>,
        (tag, catalog): (&str, &Catalog),
    ) -> Result<NodeSnapshot<Checked>, String> {
        let Report::Snapshot(began_at, ended_at) = report? else {
            return Err(unexpected_report());
        };
        let address = self.addresses.get(&host).cloned().unwrap_or_default();
        let step = Step::Find(tag.to_owned());
        let manifest: Option<Manifest> = self.leader.call_step(host, &step).await?;
        let manifest =
            manifest.ok_or_else(|| format!("node {address}: its snapshot was cleared"))?;
        let taken = Taken {
            host,
            address,
            began_at,
            ended_at,
            base: None,
        };
        let changed = changed_tables(&manifest.catalog, host, catalog);
        let repeated_for = changed.first().filter(|_| !self.leaves_out_changed());
        Ok(NodeSnapshot {
            kept: (taken, Vec::from_iter(changed.iter().map(|table| table.id))),
            changed: repeated_for.map(|table| table.full_name()),
        })
    }
}

impl SnapshotSender for JobSender<'_> {
    type Kept = Checked;
    type Error = Stop;

    async fn plan_attempt(&mut self) -> Result<(CutScope, CutMode), Stop> {
        let leader = self.leader;
        let time = leader.node.env.clock.request_time().0;
        let live = describe(leader).await?;
        let tag = tag_of(self.id, time_of(leader.claim.owner), self.attempts);
        self.attempts += 1;
        let mut hosts = Vec::new();
        if !live.catalog.tables.is_empty() {
            for member in &live.members {
                self.addresses.insert(member.host, member.address.clone());
                if member.is_down {
                    let why = format!("node {} is down", member.address);
                    leave_out(&mut self.down, member, why);
                } else if !self.down.contains_key(&member.host) {
                    hosts.push(member.host);
                }
            }
        }
        let scope = CutScope {
            tag: tag.clone(),
            names: Names::default(),
            hosts,
        };
        self.planned = Some(Planned { live, tag, time });
        Ok((scope, CutMode::Drain))
    }

    async fn send_cut<T: DeserializeOwned>(&self, step: CutStep) -> Result<T, Stop> {
        let (host, step) = (self.leader.node.own_host(), Step::Cut(step));
        let response = self.leader.call_step(host, &step).await;
        response.map_err(Stop::Failed)
    }

    async fn take_snapshots(&self, scope: CutScope) -> Result<NodeSnapshots<Checked>, Stop> {
        let Some(planned) = &self.planned else {
            unreachable!("each attempt is planned")
        };
        let expected = (scope.tag.as_str(), &planned.live.catalog);
        let hosts = scope.hosts.iter().copied();
        let orders =
            (hosts.clone()).map(|host| self.leader.order(host, Work::Snapshot(scope.tag.clone())));
        let reports = join_all(orders).await;
        let checked = stream::iter(hosts.zip(reports))
            .map(|(host, report)| async move {
                let found = self.check_snapshot(host, report, expected).await;
                (host, found.map_err(StepError::Permanent))
            })
            .buffered(MANIFESTS_AT_ONCE);
        let snapshots: NodeSnapshots<Checked> = checked.collect().await;
        Ok(snapshots)
    }

    /// Each node clears its snapshot when it takes the next.
    async fn discard_attempt(&mut self, _: Vec<Id>, changed: Option<String>) -> Result<(), Stop> {
        if let Some(table) = changed {
            self.changes += 1;
            if self.changes == ATTEMPTS {
                return Err(Stop::Failed(format!(
                    "the schema or the tablets of {table} changed during each of {ATTEMPTS} snapshots"
                )));
            }
        }
        sleep(ATTEMPT_PAUSE).await;
        Ok(())
    }
}

/// Gives each node the newest backup that has it. No prune deletes the newest of all, and the others are pinned.
async fn choose_bases(
    leader: &Leader<'_>,
    ids: &[BackupId],
    draft: &mut Draft,
) -> Result<(), Stop> {
    draft.newest = ids.last().copied();
    if !follow(&leader.backups, draft.root.id, draft.newest).await? {
        let why =
            "a former leader has completed another backup meanwhile; the next backup follows it";
        return Err(Stop::Failed(why.to_owned()));
    }
    for &id in ids.iter().rev().take(BASES_MAX) {
        if draft.taken.iter().all(|node| node.base.is_some()) {
            break;
        }
        let root = match leader.backups.root(id).await {
            Ok(root) => root,
            Err(error) if error.fault == Fault::Unreachable => return Err(error.into()),
            Err(_) => continue,
        };
        let gains = |node: &Taken| node.base.is_none() && root.node(node.host).is_some();
        if !draft.taken.iter().any(gains) {
            continue;
        }
        if Some(id) != draft.newest && pin(&leader.backups, id, leader.claim.run).await.is_err() {
            continue;
        }
        for node in draft.taken.iter_mut().filter(|node| gains(node)) {
            node.base = Some(id);
        }
    }
    Ok(())
}

async fn upload_node(leader: &Leader<'_>, draft: &Draft, node: &Taken) -> UploadResult {
    // Without its root, the last good backup would pass for an unfinished one, although no verification can read it.
    let good = leader.node.backup_state().and_then(|state| state.last_good);
    let good = good.and_then(|good| BackupId::parse(&good.id));
    let order = UploadOrder {
        backup: draft.root.id,
        tag: draft.tag.clone(),
        newest: draft.newest.max(good.filter(|id| *id < draft.root.id)),
        base: node.base,
    };
    match leader.order(node.host, Work::Upload(order)).await? {
        Report::Upload(uploaded, unread) => Ok((uploaded, unread)),
        Report::Undelivered | Report::Snapshot(..) | Report::Verify(_) | Report::Sweep(_) => {
            Err(unexpected_report())
        }
    }
}

async fn upload(leader: &Leader<'_>, draft: Draft) -> Result<Root, Stop> {
    let uploads = draft
        .taken
        .iter()
        .map(|node| upload_node(leader, &draft, node));
    let results = join_all(uploads).await;
    let (root, schema) = draft.into_backup(results).map_err(Stop::Failed)?;
    // A leader that is cut off takes the other nodes for down, and must not complete the backup without them.
    advance(leader, BackupPhase::Manifest).await?;
    leader.backups.commit(&root, &schema).await?;
    Ok(root)
}
