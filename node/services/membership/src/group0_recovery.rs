//! Takes a node out of recovery mode and through the upgrade onto group 0. [`node_group0::recovery`] decides the steps.

mod handle;
mod member_rpc;
mod operator_requests;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use cql_types::HostId;
use futures_util::future::LocalBoxFuture;
use node_cluster::SystemTableCache;
use node_env::{Deadline, Env, InjectionPoint, Published};
use node_group0::Group0Handle;
use node_group0::recovery::{
    Id, Markers, RecoveryError, RecoveryStep, Survey, UPGRADE_LOGGER, UpgradeState, UpgradeStep,
    next_upgrade_step,
};
use node_liveness::Heartbeat;
use node_rpc::Peers;
use system_tables::system::peers;
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::LOGGER;
use crate::address_book::AddressBook;
use crate::heartbeats::HeartbeatTasks;
use handle::Request;
use member_rpc::Member;
use operator_requests::{AFTER_FOUNDING, BEFORE_FOUNDING};

pub use handle::RecoveryHandle;
pub use member_rpc::MemberSlot;

/// Between two surveys; the second for a node that is configured to stay before the upgrade.
const RETRY_PERIOD: Duration = Duration::from_millis(250);
const IDLE_PERIOD: Duration = Duration::from_secs(10);

/// How long a node that may found a group listens for heartbeats first: peers that are starting give no report yet.
const LISTEN_PERIOD: Duration = Duration::from_secs(2);

/// How often the log repeats what the node waits for.
const WARNING_PERIOD: Duration = Duration::from_secs(5);

const BEFORE_SYNCHRONIZE: InjectionPoint = InjectionPoint::new(
    "group0_upgrade_before_synchronize",
    "all peers are ready for the upgrade onto group 0, and this node is about to enter `synchronize`",
);

/// The injection points of a recovery and of the upgrade.
pub const POINTS: &[InjectionPoint] = &[BEFORE_SYNCHRONIZE, BEFORE_FOUNDING, AFTER_FOUNDING];

/// The task that recovers and upgrades group 0, before group 0 has started.
pub struct RecoveryService {
    id: Id,
    env: Env,
    slot: MemberSlot,
    peers: Rc<Peers>,
    book: Rc<AddressBook>,
    heartbeats: Published<BTreeMap<HostId, Heartbeat>>,
    may_upgrade: bool,
    leader: Option<Id>,
    seeks_group: bool,
    requests: mpsc::Receiver<Request>,
}

impl RecoveryService {
    /// Returns the operator's handle, and the service. `leader` comes from [`configured_leader`].
    pub fn new(
        env: &Env,
        tasks: &HeartbeatTasks,
        slot: &MemberSlot,
        markers: &Markers,
        leader: Option<Id>,
        may_upgrade: bool,
    ) -> (RecoveryHandle, Self) {
        let (sender, requests) = mpsc::channel(1);
        let service = Self {
            id: tasks.published.load().local.host_id.into(),
            env: env.clone(),
            slot: slot.clone(),
            peers: Rc::clone(&tasks.peers),
            book: Rc::clone(&tasks.address_book),
            heartbeats: tasks.liveness.reports.clone(),
            may_upgrade,
            leader,
            seeks_group: markers.is_detached && markers.stored_state.is_none(),
            requests,
        };
        (RecoveryHandle { requests: sender }, service)
    }

    /// Responds to the other members from this call on. The future never ends.
    pub fn start(self, group0: &Group0Handle) -> LocalBoxFuture<'static, ()> {
        let member = Rc::clone(self.slot.0.get_or_init(|| {
            Rc::new(Member {
                id: self.id,
                env: self.env,
                group0: group0.clone(),
                peers: self.peers,
                book: self.book,
                heartbeats: self.heartbeats,
                may_upgrade: self.may_upgrade,
                recovery_leader: Cell::new(self.leader),
                seeks_group: Cell::new(self.seeks_group),
            })
        }));
        let requests = self.requests;
        Box::pin(async move {
            tokio::join!(run(&member), operator_requests::serve(&member, requests));
        })
    }
}

/// The node that the option `recovery_leader` names, if the option applies to this start.
pub fn configured_leader(
    option: Option<&str>,
    markers: &Markers,
    local: HostId,
    tables: &SystemTableCache,
) -> Result<Option<Id>, Box<dyn Error>> {
    match option {
        Some(name) if markers.is_detached => find_leader(name, local, tables).map(Some),
        Some(_) => {
            tracing::warn!(
                target: LOGGER,
                "recovery_leader is ignored, because raft_group0_id was not deleted; remove the option"
            );
            Ok(None)
        }
        None => Ok(None),
    }
}

fn find_leader(name: &str, local: HostId, tables: &SystemTableCache) -> Result<Id, Box<dyn Error>> {
    let peers = peers::scan(tables)?
        .into_iter()
        .filter_map(|(_, row)| row.host_id.map(HostId));
    let leader = peers
        .chain([local])
        .map(Id::from)
        .find(|id| name.parse() == Ok(*id));
    let leader = leader.ok_or_else(|| format!("{name:?} is not the host ID of this node or of one in system.peers; `nodetool recover` shows the best one"))?;
    tracing::warn!(target: UPGRADE_LOGGER, %leader, "recovering group 0 with a recovery leader");
    Ok(leader)
}

/// Never ends.
async fn run(member: &Member) {
    if member.recovery_leader.get().is_some() || member.seeks_group.get() {
        sleep(LISTEN_PERIOD).await;
    }
    let mut rivals = BTreeSet::new();
    let mut states = member.book.published.subscribe();
    let (mut logged, mut warned) = (
        UpgradeState::PostRaft,
        (String::new(), Deadline::after(Duration::ZERO)),
    );
    loop {
        let state = UpgradeState::of(&states.load().system_cache);
        if std::mem::replace(&mut logged, state) != state {
            log_state(state, &states.seen().system_cache);
        }
        let stepped = match state {
            UpgradeState::PostRaft => {
                states.changed().await;
                continue;
            }
            UpgradeState::Recovery => recovery_step(member, &mut rivals).await.map_err(Into::into),
            UpgradeState::PreRaft | UpgradeState::Synchronize => upgrade_step(member).await,
        };
        match stepped.map_err(|error| error.to_string()) {
            Ok(()) => {}
            Err(_) if state == UpgradeState::PreRaft && !member.may_upgrade => {
                let change = async {
                    while UpgradeState::of(&states.changed().await.system_cache) == state {}
                };
                let _is_time = Deadline::after(IDLE_PERIOD).run(change).await;
            }
            Err(why) => {
                if why != warned.0 || warned.1.has_passed() {
                    tracing::warn!(target: UPGRADE_LOGGER, state = state.name(), "{why}");
                    warned = (why, Deadline::after(WARNING_PERIOD));
                }
                sleep(RETRY_PERIOD).await;
            }
        }
    }
}

fn log_state(state: UpgradeState, tables: &SystemTableCache) {
    let stored = Markers::read(tables)
        .ok()
        .and_then(|markers| markers.stored_state);
    if let Some(value) = stored.filter(|value| UpgradeState::parse(value).is_none()) {
        tracing::error!(target: UPGRADE_LOGGER, value, "unknown group0_upgrade_state; treating it as recovery");
    }
    match state {
        UpgradeState::Recovery => {
            tracing::warn!(target: UPGRADE_LOGGER, "in RECOVERY mode: group 0 does not run, and its changes are refused")
        }
        UpgradeState::PreRaft => {
            tracing::info!(target: UPGRADE_LOGGER, "group 0 has one voter until every node is ready for the upgrade")
        }
        UpgradeState::Synchronize => {
            tracing::warn!(target: UPGRADE_LOGGER, "entered synchronize: changes are refused until all nodes have the same schema")
        }
        UpgradeState::PostRaft => {
            tracing::info!(target: UPGRADE_LOGGER, "upgrade or recovery finished: group 0 runs normally")
        }
    }
}

async fn recovery_step(member: &Member, rivals: &mut BTreeSet<Id>) -> Result<(), RecoveryError> {
    let survey = member.survey().await?;
    let Some(step) = survey.next_step_among(member.id, rivals)? else {
        sleep(4 * RETRY_PERIOD).await;
        return Ok(());
    };
    if matches!(step, RecoveryStep::Found(_)) && member.recovery_leader.get().is_some() {
        warn_of_silent_members(&survey);
    }
    member.step(step).await.map(drop)
}

/// A recovery leader cannot tell a dead member from one that has led a recovery of its own and is stopped or cut off.
fn warn_of_silent_members(survey: &Survey) {
    let members = survey.members.keys();
    let silent = members.filter(|id| !survey.reports.contains_key(id));
    let silent = Vec::from_iter(silent.map(|id| survey.name(*id))).join(", ");
    if !silent.is_empty() {
        tracing::warn!(
            target: UPGRADE_LOGGER,
            "founding a new group without a response from {silent}; if any of these was or will be started with another recovery_leader, there will be two clusters, which cannot merge"
        );
    }
}

async fn upgrade_step(member: &Member) -> Result<(), Box<dyn Error>> {
    let survey = member.survey().await?;
    let own = survey
        .reports
        .get(&member.id)
        .ok_or("waiting until this node has joined")?;
    match next_upgrade_step(own, &survey) {
        UpgradeStep::Wait(names, what) => Err(RecoveryError::Waiting(names, what).into()),
        UpgradeStep::Enter(state) => {
            if state == UpgradeState::Synchronize {
                member.env.injections.pass(BEFORE_SYNCHRONIZE).await?;
            }
            Ok(member.group0.enter_upgrade_state(state).await?)
        }
    }
}
