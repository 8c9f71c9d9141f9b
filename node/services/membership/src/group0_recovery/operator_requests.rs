//! Carries out an operator's requests about recovery.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::HostId;
use node_api::{RecoveryNode, RecoveryStatus};
use node_cluster::ClusterState;
use node_env::{ColdCollect as _, ColdSort as _, Deadline, InjectionPoint};
use node_group0::recovery::{Id, Procedure, RecoveryError, RecoveryStep, Survey};
use node_topology::{Force, RemovalError, check_data_loss, data_at_risk};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::handle::Request;
use super::member_rpc::Member;
use crate::LOGGER;

/// Within this time after a node has died, its last heartbeat expires and a majority elects another leader.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the survivors may take to install the founder's tables.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(30);

const POLL_PERIOD: Duration = Duration::from_millis(100);

pub(super) const BEFORE_FOUNDING: InjectionPoint = InjectionPoint::new(
    "group0_recovery_before_founding",
    "`nodetool recover` has put all survivors in recovery mode",
);

pub(super) const AFTER_FOUNDING: InjectionPoint = InjectionPoint::new(
    "group0_recovery_after_founding",
    "`nodetool recover` has had the new group founded, and has not told the other survivors",
);

pub(super) async fn serve(member: &Member, mut requests: mpsc::Receiver<Request>) {
    while let Some(request) = requests.recv().await {
        match request {
            Request::Status(reply) => drop(reply.send(status(member).await)),
            Request::Recover(dead, reply) => drop(reply.send(recover(member, &dead).await)),
            Request::MarkRemoved { dead, force, reply } => {
                drop(reply.send(mark_removed(member, dead, force).await))
            }
        }
    }
}

async fn status(member: &Member) -> Result<RecoveryStatus, RecoveryError> {
    let deadline = Deadline::after(SILENCE_TIMEOUT);
    let mut survey = member.survey().await?;
    // An election is no lost quorum, and the operator chooses the next step by this answer.
    while !survey.has_quorum() && survey.can_elect() && !deadline.has_passed() {
        sleep(POLL_PERIOD).await;
        survey = member.survey().await?;
    }
    let missing = survey
        .members
        .keys()
        .filter(|id| !survey.reports.contains_key(id));
    let data_loss = example_of_loss(
        &member.book.published.load(),
        &missing.map(|id| id.host()).collect(),
    );
    let mut members = Vec::from_iter(&survey.members);
    members.cold_sort_by_key(|(_, address)| **address);
    let nodes = members.into_iter().map(|(id, _)| RecoveryNode {
        host_id: id.to_string(),
        address: survey.name(*id),
        state: survey
            .reports
            .get(id)
            .map(|one| one.state.name().to_owned()),
        applied_index: survey.reports.get(id).map(|one| one.applied),
    });
    Ok(RecoveryStatus {
        has_quorum: survey.has_quorum(),
        founder: survey.best.to_string(),
        nodes: nodes.collect(),
        data_loss,
    })
}

/// The worst that is lost with some nodes, if that includes writes of a quorum.
fn example_of_loss(state: &ClusterState, dead: &BTreeSet<HostId>) -> Option<String> {
    match check_data_loss(state, dead) {
        Err(RemovalError::LastReplica { table, .. }) => Some(format!(
            "some tablets, such as one of {table}, have no surviving replica, and would begin again empty"
        )),
        Err(RemovalError::Quorum {
            table,
            lost,
            replicas,
            ..
        }) => Some(format!(
            "some tablets, such as one of {table}, lose {lost} of {replicas} replicas, and the writes that only those have"
        )),
        Err(other @ RemovalError::TooFewNodes { .. }) => Some(other.to_string()),
        Ok(()) if dead.is_empty() => None,
        Ok(()) => {
            let mut risks = data_at_risk(state, dead).into_iter();
            let table = risks.find(|risk| risk.without_quorum > 0)?.table;
            Some(format!(
                "some tablets, such as one of {}.{}, lose most of their replicas in a data center, and the LOCAL_QUORUM writes that only those have",
                table.keyspace, table.name
            ))
        }
    }
}

async fn mark_removed(
    member: &Member,
    mut dead: BTreeSet<HostId>,
    force: Force,
) -> Result<(), RecoveryError> {
    let survey = member.survey().await?;
    dead.extend(
        survey
            .reports
            .values()
            .flat_map(|one| &one.markers.removed)
            .map(|id| id.host()),
    );
    // Together with the earlier ones, which the topology does not show.
    let checked = force.check(&member.book.published.load(), &dead);
    checked.map_err(|error| RecoveryError::Failed(error.to_string()))?;
    let dead = dead.into_iter().map(Id::from).cold_collect();
    survey.check_dead(&dead)?;
    member
        .ask_all(&survey, |_| RecoveryStep::MarkRemoved(dead.clone()))
        .await
        .map(drop)
}

/// The nodes with these names. An earlier attempt may have excluded them.
fn resolve(
    member: &Member,
    survey: &Survey,
    names: &[String],
) -> Result<BTreeSet<Id>, RecoveryError> {
    let state = member.book.published.load();
    let find = |name: &String| {
        let mut members = survey.members.keys().copied();
        let found = members.find(|id| name.parse() == Ok(*id) || survey.name(*id) == *name);
        found
            .or_else(|| state.topology.find_node(name).map(Id::from))
            .ok_or_else(|| RecoveryError::UnknownNode(name.clone()))
    };
    names.iter().map(find).collect()
}

async fn recover(member: &Member, names: &[String]) -> Result<(), RecoveryError> {
    let deadline = Deadline::after(SILENCE_TIMEOUT);
    loop {
        let survey = member.survey().await?;
        let dead = resolve(member, &survey, names)?;
        if survey.has_quorum() {
            return Err(RecoveryError::HasQuorum);
        }
        let may_fall_silent =
            !deadline.has_passed() && !dead.iter().any(|id| survey.reports.contains_key(id));
        match survey.plan(Procedure::Nodetool, &dead) {
            Err(RecoveryError::Alive(_)) if may_fall_silent => sleep(POLL_PERIOD).await,
            Err(error) => return Err(error),
            Ok(_) if survey.can_elect() && !deadline.has_passed() => sleep(POLL_PERIOD).await,
            Ok(_) => {
                tracing::warn!(target: LOGGER, dead = ?names, "recovering group 0 at the request of an operator");
                crate::data_at_risk::log(
                    &member.book.published.load(),
                    dead.iter().map(|id| id.host()),
                );
                return regroup(member, &survey, &dead).await.map_err(|error| {
                    RecoveryError::Failed(format!("the recovery was interrupted: {error}. Nodes may be in recovery mode; run `nodetool recover` again"))
                });
            }
        }
    }
}

async fn regroup(
    member: &Member,
    survey: &Survey,
    dead: &BTreeSet<Id>,
) -> Result<(), RecoveryError> {
    let pass = async |point| {
        member
            .env
            .injections
            .pass(point)
            .await
            .map_err(|error| RecoveryError::Failed(error.to_string()))
    };
    // Only now are the applied indexes final.
    let suspended = member
        .ask_all(survey, |one| RecoveryStep::Suspend(one.group))
        .await?;
    let survey = &Survey::new(suspended, member.env.bugs)?;
    let plan = survey.plan(Procedure::Nodetool, dead)?;
    pass(BEFORE_FOUNDING).await?;
    let founder = member
        .ask(survey, plan.founder, RecoveryStep::Found(plan))
        .await?;
    let new = founder.markers.regrouping.ok_or(RecoveryError::Stale)?;
    pass(AFTER_FOUNDING).await?;
    let deadline = Deadline::after(INSTALL_TIMEOUT);
    loop {
        let reports = member
            .ask_all(survey, |_| RecoveryStep::Follow(new.clone()))
            .await?;
        match reports
            .iter()
            .find(|(_, one)| one.applied < founder.applied)
        {
            None => return Ok(()),
            Some((id, _)) if deadline.has_passed() => {
                return Err(RecoveryError::Waiting(
                    survey.name(*id),
                    "install the new tables",
                ));
            }
            Some(_) => sleep(POLL_PERIOD).await,
        }
    }
}
