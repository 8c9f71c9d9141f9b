//! The leader's part in verifications and prunes. Both divide by the nodes that have written the objects, and any node takes a share.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use node_archive::{Index, SKEW_MICROS, archiving_hosts};
use node_backup_format::{
    BackupId, Damage, Kept, Root, Verified, expire, verify_earlier_documents,
};
use node_cluster::backups::{BackupChange, BackupState, JobResult};
use node_env::ColdFromIter as _;
use node_repository::Error;
use node_snapshot::Id;
use system_tables::Timestamp;

use crate::draft::first_few;
use crate::leader::{Leader, Stop, change, unexpected_report};
use crate::order::{Report, Work};
use crate::retention;

/// The share of a node that fails is given to the others once.
const ROUNDS: usize = 2;

/// Has the live nodes work on the objects of `hosts`. Each takes its own, so that a new leader gives the same orders.
async fn spread(
    leader: &Leader<'_>,
    mut hosts: Vec<Id>,
    work: impl Fn(Vec<Id>) -> Work,
) -> Result<Vec<Report>, Stop> {
    let (mut workers, mut reports, mut causes) = (leader.node.live_nodes(), Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        let mut shares = BTreeMap::<Id, Vec<Id>>::new();
        let mut turns = workers.iter().copied().cycle();
        for &host in &hosts {
            let own = workers.contains(&host).then_some(host);
            if let Some(worker) = own.or_else(|| turns.next()) {
                shares.entry(worker).or_default().push(host);
            }
        }
        let orders =
            (shares.iter()).map(|(worker, share)| leader.order(*worker, work(share.clone())));
        let results = join_all(orders).await;
        for ((worker, share), result) in shares.iter().zip(results) {
            match result {
                Ok(report) => {
                    reports.push(report);
                    hosts.retain(|host| !share.contains(host));
                }
                Err(why) => {
                    causes.push(why);
                    workers.retain(|other| other != worker);
                }
            }
        }
    }
    if hosts.is_empty() {
        return Ok(reports);
    }
    let causes = first_few(causes, "; ");
    Err(Stop::Failed(format!(
        "no node could finish the job: {causes}"
    )))
}

fn findings(reports: Vec<Report>) -> Result<Verified, Stop> {
    let mut all = Verified::default();
    for report in reports {
        let Report::Verify(found) = report else {
            return Err(Stop::Failed(unexpected_report()));
        };
        all.absorb(found);
    }
    Ok(all)
}

/// A document that cannot be read is a finding, or the restore check would not learn that other objects are unverified.
fn unless_bad<T>(read: Result<T, Error>, all: &mut Verified) -> Result<Option<T>, Error> {
    match read {
        Err(error) if error.fault.is_of_object() => {
            all.absorb(Verified::of_bad_object(error));
            Ok(None)
        }
        read => read.map(Some),
    }
}

/// Verifies the last good backup, and then those before it and the archive.
pub(crate) async fn verify(
    leader: &Leader<'_>,
    state: &BackupState,
    id: BackupId,
) -> Result<JobResult, Stop> {
    let mut all = Verified::default();
    let root = unless_bad(leader.backups.root(id).await, &mut all)?;
    unless_bad(leader.backups.schema(id).await, &mut all)?;
    if let Some(root) = &root {
        let hosts = root.nodes.iter().map(|node| node.host).collect();
        let reports = spread(leader, hosts, |hosts| Work::Verify(id, hosts)).await?;
        all.absorb(findings(reports)?);
    }
    let now = || leader.node.env.clock.request_time().0;
    let is_whole = root.as_ref().is_some_and(Root::is_whole);
    let Some(root) = root.filter(|_| all.bad_objects == 0) else {
        // The next backup builds on earlier ones for what this one lacks, so it must know their bad objects too.
        if !is_whole {
            drop(Box::pin(verify_earlier(leader, id)).await);
        }
        // Without their names, even known objects count against this backup.
        let unnamed = Verified {
            examples: Vec::new(),
            ..all
        };
        record_damage(leader, &[(now(), &unnamed)]).await;
        return Err(Stop::Failed(format!(
            "backup {id} has {} bad objects, whose content the next backup uploads again: {}",
            all.bad_objects,
            first_few(all.examples, "; ")
        )));
    };
    tracing::info!(%id, bytes = all.bytes, "verified a scheduled backup");
    let earlier = verify_earlier(leader, id).await?;
    let (mut archive, writes) = verify_archive(leader, state).await?;
    // The restore check reads the documents itself, and rules out only their times.
    record_damage(leader, &[(root.began_at, &earlier), (now(), &writes)]).await;
    archive.absorb(writes);
    let findings = [
        ("earlier backups have", earlier),
        ("the archive has", archive),
    ];
    let bad = findings.into_iter().filter(|one| one.1.bad_objects > 0);
    let damage = Vec::from_iter(bad.map(|(subject, found)| {
        let examples = first_few(found.examples, "; ");
        format!("{subject} {} bad objects: {examples}", found.bad_objects)
    }));
    if damage.is_empty() {
        return Ok(JobResult::Done);
    }
    let damage = damage.join(". Also, ");
    tracing::warn!(%damage, "an earlier scheduled backup or the archive is damaged");
    Ok(JobResult::EarlierDamage(damage))
}

/// A full location must not fail the verification, which would stop the prunes. Health reports its findings anyway.
async fn record_damage(leader: &Leader<'_>, findings: &[(i64, &Verified)]) {
    if let Err(error) = Box::pin(Damage::record(&leader.backups, findings)).await {
        tracing::warn!(%error, "failed to record the findings of a verification");
    }
}

async fn verify_earlier(leader: &Leader<'_>, id: BackupId) -> Result<Verified, Stop> {
    if leader.backups.ids().await?.first() == Some(&id) {
        return Ok(Verified::default());
    }
    let mut all = verify_earlier_documents(&leader.backups, id).await?;
    let hosts = leader.backups.hosts().await?;
    let reports = spread(leader, hosts, |hosts| Work::VerifyEarlier(id, hosts)).await?;
    all.absorb(findings(reports)?);
    Ok(all)
}

/// The findings about its documents, and those about its writes.
async fn verify_archive(
    leader: &Leader<'_>,
    state: &BackupState,
) -> Result<(Verified, Verified), Stop> {
    let (repository, mut all) = (&leader.backups.repository, Verified::default());
    let timelines = node_archive::timelines(repository).await?;
    let hosts = Vec::from_iter(archiving_hosts(repository, &timelines).await?);
    let work = |hosts| Work::VerifyArchive(Vec::from_iter(timelines.iter().copied()), hosts);
    let writes = findings(spread(leader, hosts, work).await?)?;
    let good = state.last_good.as_ref();
    let began = good.map(|good| good.snapshot_time.0.saturating_mul(1_000));
    let replays_from = began.map_or(i64::MAX, |began| began.saturating_sub(SKEW_MICROS));
    let mut to_end = None;
    for timeline in timelines {
        let index = Box::pin(Index::load(repository, timeline)).await?;
        let (bad, is_in_effect) = index.verify_documents(repository).await?;
        // Unknown members end the span of a backup, even if they were replaced later.
        let blocks_later_times = is_in_effect || index.members_end(replays_from).is_some();
        let current = state.timeline.filter(|one| *one == timeline.uuid());
        to_end = to_end.or(current.filter(|_| blocks_later_times));
        for error in bad {
            all.absorb(Verified::of_bad_object(error));
        }
    }
    // No node writes a document again, but a new timeline has new ones. That comes last, because its base backup waits for this job.
    if let Some(timeline) = to_end {
        change(leader.node, BackupChange::EndTimeline(timeline)).await?;
    }
    Ok((all, writes))
}

/// When the snapshots of a backup began, and in which timeline.
type Beginnings = BTreeMap<BackupId, (Timestamp, Option<Id>)>;

async fn beginnings(leader: &Leader<'_>) -> Result<Beginnings, Stop> {
    let mut all = Beginnings::new();
    for id in leader.backups.ids().await? {
        all.insert(id, retention::beginning(&leader.backups, id).await?);
    }
    Ok(all)
}

/// Deletes the archived writes that no kept backup needs.
async fn prune_archive(
    leader: &Leader<'_>,
    state: &BackupState,
    beginnings: &Beginnings,
    kept: &Kept,
) -> Result<(), Stop> {
    let mut timelines = BTreeSet::cold_from_iter(state.timeline.map(Id::from));
    let mut times = Vec::new();
    for id in kept.ids() {
        let known = beginnings.get(id).copied();
        let (time, timeline) = known.unwrap_or((Timestamp(id.millis()), None));
        times.push(time.0.saturating_mul(1_000));
        timelines.extend(timeline);
    }
    if let Some(before) = times.into_iter().min() {
        let repository = &leader.backups.repository;
        Box::pin(node_archive::prune(repository, before, &timelines)).await?;
    }
    Ok(())
}

pub(crate) async fn prune(leader: &Leader<'_>, state: &BackupState) -> Result<(), Stop> {
    let Some(good) = &state.last_good else {
        return Ok(());
    };
    let (backups, times) = (&leader.backups, beginnings(leader).await?);
    let Some(good_id) = BackupId::parse(&good.id).filter(|id| times.contains_key(id)) else {
        return Err(Stop::Failed(format!(
            "the location lacks the last good backup, {}, so nothing is pruned until the next one",
            good.id
        )));
    };
    let all = Vec::from_iter(times.values().map(|(time, _)| *time));
    let oldest = state.schedule.oldest_kept(&all, good.snapshot_time);
    let mut old = Vec::new();
    for (&id, &(time, _)) in &times {
        if id < good_id && oldest.is_some_and(|oldest| time <= oldest) {
            old.push(id);
        }
    }
    let bases = retention::first_bases(backups, &old).await?;
    let is_expired = |id: BackupId| {
        let time = times.get(&id).map(|(time, _)| *time);
        old.binary_search(&id).is_ok() && time < oldest && !bases.contains(&id)
    };
    retention::record_kept(leader.node, backups, state).await;
    let kept = expire(backups, &is_expired).await?;
    // No backup has begun since the roots were listed, so none can build on one that is not among them.
    leader.confirm_claim().await?;
    prune_archive(leader, state, &times, &kept).await?;
    let hosts = backups.hosts().await?;
    let mut bytes = 0_u64;
    for report in spread(leader, hosts, |hosts| Work::Sweep(kept.clone(), hosts)).await? {
        let Report::Sweep(swept) = report else {
            return Err(Stop::Failed(unexpected_report()));
        };
        bytes += swept.bytes;
    }
    let expired = times.len().saturating_sub(kept.ids().len());
    tracing::info!(expired, bytes, "pruned the scheduled backups");
    Ok(())
}
