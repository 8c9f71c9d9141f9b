//! The leader's part in a backup: snapshots on all nodes, their uploads, and the root manifest.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::timeuuid_micros;
use futures_util::future::join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_backup_format::{
    BackupId, LeftOut, Root, SavedSchema, draft_folder, follow, pin, unpin_all,
};
use node_cluster::backups::{BackupPhase, BackupState, GoodBackup, Run, Step as StateStep};
use node_env::ColdFromIter as _;
use node_repository::{Fault, OBJECT_BYTES_MAX};
use node_snapshot::{
    CUT_ATTEMPTS, Catalog, CutScope, CutStep, Description, Id, Manifest, Member, Names, Step,
    decode_document, has_replicas,
};
use serde::de::DeserializeOwned;
use system_tables::Timestamp;
use tokio::time::sleep;

use crate::draft::{Draft, Taken, UploadResult, first_few};
use crate::leader::{Leader, Stop, record, unexpected_report};
use crate::order::{Report, UploadOrder, Work};
use crate::schema_check::check_schema;
use crate::snapshots::tag_of;

/// How often the snapshots are taken while the schema or the tablets keep changing.
const ATTEMPTS: u32 = 10;
const ATTEMPT_PAUSE: Duration = Duration::from_secs(1);

/// The leader holds the manifests of so many snapshots at once.
const MANIFESTS_AT_ONCE: usize = 4;

/// A node builds on the newest of so many backups that has it.
const BASES_MAX: usize = 8;

/// The nodes that the backup does without, by host ID.
type Failures = BTreeMap<Id, LeftOut>;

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

async fn cut<T: DeserializeOwned>(leader: &Leader<'_>, step: CutStep) -> Result<T, Stop> {
    let (host, step) = (leader.node.own_host(), Step::Cut(step));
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
    let (mut failures, mut changed) = (Failures::new(), String::new());
    let mut failed_cuts = 0;
    for attempt in 0..ATTEMPTS {
        let now = leader.node.env.clock.request_time().0;
        let began_at = timeline.map_or(now, |_| archived_at.min(now));
        let live = describe(leader).await?;
        let tag = tag_of(id, time_of(leader.claim.owner), attempt);
        let scope = |hosts| CutScope {
            tag: tag.clone(),
            names: Names::default(),
            hosts,
        };
        let up = live
            .members
            .iter()
            .filter(|one| !one.is_down)
            .map(|one| one.host);
        let hosts = up.filter(|host| !failures.contains_key(host)).collect();
        let is_cut: bool = cut(leader, CutStep::Begin(scope(hosts))).await?;
        let taken = match take_all(leader, &live, &tag, &mut failures).await {
            Ok(taken) => taken,
            Err(table) => {
                changed = table;
                sleep(ATTEMPT_PAUSE).await;
                continue;
            }
        };
        let hosts = taken.iter().map(|node| node.host).collect();
        let cut_warning: Option<String> = cut(leader, CutStep::Verify(scope(hosts))).await?;
        let lacks_cut = cut_warning.is_some();
        if let Some(warning) = cut_warning {
            failed_cuts += 1;
            if is_cut && failed_cuts < CUT_ATTEMPTS && attempt + 1 < ATTEMPTS {
                sleep(ATTEMPT_PAUSE).await;
                continue;
            }
            warnings.push(warning);
        }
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
            began_at,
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
        };
        let draft = Draft {
            tag,
            newest: None,
            root,
            schema,
            taken,
        };
        draft.check_snapshots().map_err(Stop::Failed)?;
        return Ok(draft);
    }
    Err(Stop::Failed(format!(
        "the schema or the tablets of {changed} changed during each of {ATTEMPTS} snapshots"
    )))
}

/// Takes a snapshot on each node that has not failed. The error is a table that a snapshot has in another state than `live`.
async fn take_all(
    leader: &Leader<'_>,
    live: &Description,
    tag: &str,
    failures: &mut Failures,
) -> Result<Vec<Taken>, String> {
    if live.catalog.tables.is_empty() {
        return Ok(Vec::new());
    }
    for member in live.members.iter().filter(|member| member.is_down) {
        leave_out(failures, member, format!("node {} is down", member.address));
    }
    let members = live.members.iter();
    let members = Vec::from_iter(members.filter(|member| !failures.contains_key(&member.host)));
    let orders = members
        .iter()
        .map(|member| leader.order(member.host, Work::Snapshot(tag.to_owned())));
    let reports = join_all(orders).await;
    let mut checked = stream::iter(members.into_iter().zip(reports))
        .map(|(member, report)| async move {
            let found = check_snapshot(leader, member, report, tag, &live.catalog);
            (member, found.await)
        })
        .buffered(MANIFESTS_AT_ONCE);
    let mut taken = Vec::new();
    while let Some((member, found)) = checked.next().await {
        match found {
            Ok((_, Some(table))) => return Err(table),
            Ok((node, None)) => taken.push(node),
            Err(why) => leave_out(failures, member, why),
        }
    }
    Ok(taken)
}

/// Also returns a table of which the snapshot has another version, or lacks a replica.
async fn check_snapshot(
    leader: &Leader<'_>,
    member: &Member,
    report: Result<Report, String>,
    tag: &str,
    catalog: &Catalog,
) -> Result<(Taken, Option<String>), String> {
    let Report::Snapshot(began_at, ended_at) = report? else {
        return Err(unexpected_report());
    };
    let (host, address) = (member.host, member.address.clone());
    let manifest: Option<Manifest> = leader.call_step(host, &Step::Find(tag.to_owned())).await?;
    let manifest = manifest.ok_or_else(|| format!("node {address}: its snapshot was cleared"))?;
    let own = BTreeMap::cold_from_iter(manifest.catalog.tables.iter().map(|own| (own.id, own)));
    let changed = catalog.tables.iter().find(|table| {
        let own = own.get(&table.id);
        !own.is_some_and(|own| has_replicas(own, host, table, &table.ranges))
    });
    let taken = Taken {
        host,
        address,
        began_at,
        ended_at,
        base: None,
    };
    Ok((taken, changed.map(|table| table.full_name())))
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
    let order = UploadOrder {
        backup: draft.root.id,
        tag: draft.tag.clone(),
        newest: draft.newest,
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
