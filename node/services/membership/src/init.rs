//! The start of a new node with `wait_for_init`: it joins the cluster of its seeds, or creates one at an operator's request.
//! With `cluster_id` it joins only that cluster, and creates none.
//!
//! It asks only the addresses that its seeds have now. A caller or an address of an earlier round may be of another cluster.
//! It may also be of this node's own, whose seeds have all lost their directories, so a member that calls prevents a new cluster.

use std::time::Duration;

use cql_types::HostId;
use futures_util::future::LocalBoxFuture;
use node_api::{InitRequest, Startup};
use node_env::{Backoff, Deadline, Env};
use node_group0::InitState;
use node_rpc::Membership;

use crate::LOGGER;
use crate::discovery::DiscoveryClient;

/// The pause between two rounds, and what each seed adds to it: all new nodes ask all seeds.
const ROUND_PAUSE: Duration = Duration::from_millis(250);
const PAUSE_PER_SEED: Duration = Duration::from_millis(10);

/// How often the log says why the node waits.
const WARNING_PERIOD: Duration = Duration::from_secs(10);

/// The delay of a refusal. Its jitter keeps two requests that have met from being repeated in step.
const REFUSAL_DELAY: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(1));

/// A node takes no request for so long after its start. Members call a node that is down at least once a second.
const INIT_DELAY: Duration = Duration::from_secs(2);

/// A call of a member prevents a new cluster for so long. Members that miss a node ask their seeds at least every 20 s.
const CALLER_TIMEOUT: Duration = Duration::from_secs(30);

/// Waits for a member to join through; `None` if this node is to create the cluster.
///
/// `has_begun_join` says whether an earlier run has found a cluster, and `may_create` why the options forbid a new one.
///
/// # Cancel safety
/// Not safe: start the node again.
pub fn wait_for_cluster<'a>(
    client: &'a DiscoveryClient,
    membership: &'a Membership,
    env: &'a Env,
    startup: &'a Startup,
    has_begun_join: bool,
    may_create: Result<(), String>,
) -> LocalBoxFuture<'a, Option<HostId>> {
    Box::pin(await_init_or_member(
        client,
        membership,
        env,
        startup,
        has_begun_join,
        may_create,
    ))
}

async fn await_init_or_member(
    client: &DiscoveryClient,
    membership: &Membership,
    env: &Env,
    startup: &Startup,
    has_begun_join: bool,
    may_create: Result<(), String>,
) -> Option<HostId> {
    let (idle, may_create) = if let Some(id) = client.cluster_id {
        let why = format!(
            "cluster_id says that this node belongs to the cluster {id}; start the members of that cluster, or remove cluster_id if all are lost"
        );
        (InitState::Joining, Err(why))
    } else if has_begun_join {
        let why = "this node has begun to join a cluster; start the members of that cluster, or empty the workdir of this node if all are lost";
        (InitState::Joining, Err(why.to_owned()))
    } else {
        (InitState::Waiting, may_create)
    };
    let set_state = |state| client.discovery.borrow_mut().set_init(state);
    let (mut rng, mut next_warning) = (env.rng("init"), Deadline::after(Duration::ZERO));
    let mut request: Option<InitRequest> = None;
    let (first_request, mut caller) = (Deadline::after(INIT_DELAY), None);
    loop {
        set_state(request.as_ref().map_or(idle, |_| InitState::Creating));
        let survey = client.survey().await;
        if let Some(address) = membership.take_heard_member() {
            caller = Some((address, Deadline::after(CALLER_TIMEOUT)));
        }
        let existing = caller.filter(|(_, until)| !until.has_passed()).map(|(address, _)| {
            format!(
                "the node at {address} is a member of a cluster with this cluster_name; add it to the seeds to join that cluster, \
                 or choose another cluster_name for a new one"
            )
        });
        let why = match survey.members(client.cluster_id) {
            Ok(members) => {
                if let Some(&(member, _)) = members.first() {
                    set_state(InitState::Joining);
                    client.address_book.advertised.borrow_mut().extend(members);
                    return Some(member);
                }
                let absence = client.cluster_id.map(|id| survey.describe_absence(id));
                absence.or_else(|| existing.clone()).unwrap_or_else(|| format!(
                    "no seed that responds belongs to a cluster ({}); start its members, or run `messina nodetool init` if the cluster is new",
                    survey.describe()
                ))
            }
            Err(why) => why,
        };
        if let Some(InitRequest { nodes, reply }) = request {
            let decision = may_create.clone().and_then(|()| survey.check_init(nodes));
            let decision = decision.and(existing.map_or(Ok(()), Err));
            if decision.is_ok() {
                tracing::info!(target: LOGGER, nodes, "creating a new cluster on request");
                drop(reply.send(decision));
                return None;
            }
            set_state(idle);
            tokio::time::sleep(REFUSAL_DELAY.with_jitter(0, &mut rng)).await;
            drop(reply.send(decision));
        }
        if next_warning.has_passed() {
            next_warning = Deadline::after(WARNING_PERIOD);
            tracing::warn!(target: LOGGER, why, "waiting for a cluster, because wait_for_init or cluster_id is set");
        }
        startup.set_wait(Some(format!("waiting for a cluster: {why}")));
        let pause = ROUND_PAUSE + PAUSE_PER_SEED * cql_types::length_u32(survey.responses.len());
        request = if first_request.has_passed() {
            Deadline::after(pause).run(startup.next_init()).await.ok()
        } else {
            tokio::time::sleep(pause).await;
            None
        };
    }
}
