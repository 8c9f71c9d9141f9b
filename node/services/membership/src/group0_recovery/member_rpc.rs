//! This node in the upgrade and recovery of group 0: its responses, and its requests to the other members.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use cql_types::HostId;
use futures_util::future::join_all;
use node_env::{ColdCollect as _, ColdFromIter as _, Deadline, Env, Published};
use node_group0::Group0Handle;
use node_group0::recovery::{Id, MemberReport, RecoveryError, RecoveryStep, Survey};
use node_liveness::Heartbeat;
use node_rpc::{Handlers, Peer, Peers, Reply, body, verb};

use crate::address_book::AddressBook;

/// How long a node may take to report, and to persist a step.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Responses name members that this node has not heard of yet, and those may name more.
const SURVEY_ROUNDS: usize = 3;

/// Links the RPC handlers to the recovery task, which fills it once group 0 has started.
#[derive(Clone, Default)]
pub struct MemberSlot(pub(super) Rc<OnceCell<Rc<Member>>>);

impl MemberSlot {
    /// The handlers of `group0_state` and `group0_recovery`.
    pub fn handlers(&self) -> Handlers {
        let slot = Rc::clone(&self.0);
        let respond = move |step: Result<RecoveryStep, body::BadBody>| {
            let member = slot.get().cloned();
            Reply::later(async move {
                let step = step.map_err(|bad| bad.to_string())?;
                let report = member.ok_or("the node is starting")?.step(step).await;
                Ok(body::to_bytes(&report.map_err(|error| error.to_string())?).into())
            })
        };
        let report = respond.clone();
        Handlers::default()
            .with(&verb::GROUP0_STATE, move |_| {
                report(Ok(RecoveryStep::Report))
            })
            .with(&verb::GROUP0_RECOVERY, move |request| {
                respond(RecoveryStep::from_bytes(&request.body))
            })
    }
}

pub(super) struct Member {
    pub(super) id: Id,
    pub(super) env: Env,
    pub(super) group0: Group0Handle,
    pub(super) peers: Rc<Peers>,
    pub(super) book: Rc<AddressBook>,
    pub(super) heartbeats: Published<BTreeMap<HostId, Heartbeat>>,
    pub(super) may_upgrade: bool,
    /// What this start was meant to do; both count for one recovery.
    pub(super) recovery_leader: Cell<Option<Id>>,
    pub(super) seeks_group: Cell<bool>,
}

impl Member {
    /// Takes a step on this node.
    pub(super) async fn step(&self, step: RecoveryStep) -> Result<MemberReport, RecoveryError> {
        let taken = Deadline::after(STEP_TIMEOUT).run(self.group0.recovery_step(step));
        let mut report = taken.await.map_err(|_| RecoveryError::Busy)??;
        if !report.markers.is_detached {
            self.recovery_leader.set(None);
            self.seeks_group.set(false);
        }
        report.hears = self
            .heartbeats
            .load()
            .keys()
            .map(|host| Id::from(*host))
            .cold_collect();
        report.may_upgrade |= self.may_upgrade;
        report.recovery_leader = self.recovery_leader.get();
        report.seeks_group = self.seeks_group.get();
        Ok(report)
    }

    /// Has any member take a step. `address` counts if this node knows none.
    async fn call(
        &self,
        id: Id,
        address: Option<IpAddr>,
        step: RecoveryStep,
    ) -> Result<MemberReport, RecoveryError> {
        if id == self.id {
            return self.step(step).await;
        }
        let named = address.map(|address| Peer {
            address: (address, self.book.storage_port).into(),
            host_id: Some(id.host()),
        });
        let peer = self
            .book
            .peer(id.host())
            .or(named)
            .ok_or_else(|| RecoveryError::UnknownNode(id.to_string()))?;
        let (verb, request, timeout) = match step {
            RecoveryStep::Report => (&verb::GROUP0_STATE, Vec::new(), REPORT_TIMEOUT),
            step => (&verb::GROUP0_RECOVERY, body::to_bytes(&step), STEP_TIMEOUT),
        };
        let failed =
            |why: String| RecoveryError::Failed(format!("node {}: {why}", peer.address.ip()));
        let response = self
            .peers
            .call(peer, verb, &request, Deadline::after(timeout))
            .await;
        MemberReport::from_bytes(&response.map_err(|error| failed(error.to_string()))?)
            .map_err(|bad| failed(bad.to_string()))
    }

    /// Has a survivor take a step.
    pub(super) async fn ask(
        &self,
        survey: &Survey,
        id: Id,
        step: RecoveryStep,
    ) -> Result<MemberReport, RecoveryError> {
        self.call(id, survey.members.get(&id).copied().flatten(), step)
            .await
    }

    /// Has every survivor take a step.
    pub(super) async fn ask_all(
        &self,
        survey: &Survey,
        step: impl Fn(&MemberReport) -> RecoveryStep,
    ) -> Result<BTreeMap<Id, MemberReport>, RecoveryError> {
        let calls = survey
            .reports
            .iter()
            .map(async |(id, report)| Ok((*id, self.ask(survey, *id, step(report)).await?)));
        join_all(calls).await.into_iter().collect()
    }

    /// Asks all members where they stand.
    pub(super) async fn survey(&self) -> Result<Survey, RecoveryError> {
        let mut reports =
            BTreeMap::cold_from_iter([(self.id, self.step(RecoveryStep::Report).await?)]);
        let mut asked = BTreeMap::cold_from_iter([(self.id, None)]);
        for _ in 0..SURVEY_ROUNDS {
            // A founder that has joined after this node's last state is known only by its messages.
            let mut new = BTreeMap::cold_from_iter(
                self.book
                    .advertised
                    .borrow()
                    .keys()
                    .map(|host| (Id::from(*host), None)),
            );
            let topology = &self.book.published.load().topology;
            new.retain(|id, _| !topology.nodes.contains_key(&id.host()));
            new.extend(reports.values().flat_map(|report| report.members.clone()));
            new.retain(|id, _| !asked.contains_key(id));
            let calls = new.iter().map(async |(id, address)| {
                Some((
                    *id,
                    self.call(*id, *address, RecoveryStep::Report).await.ok()?,
                ))
            });
            reports.extend(join_all(calls).await.into_iter().flatten());
            asked.extend(new);
        }
        Survey::new(reports, self.env.bugs)
    }
}
