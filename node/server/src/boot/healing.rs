//! Starts the parts of self-healing that a node needs when it returns.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_types::ShardId;
use node_cluster::ClusterState;
use node_coordinator::Coordinator;
use node_env::{Deadline, Env, Published, TaskGroup, injected_bug};
use node_group0::Group0Task;
use node_membership::healing::{cut_off, lease};
use node_repair::{DeliveryContext, DeliveryService, is_marked_out, says_marked_out};
use node_rpc::{Endpoint, Handlers, Peers};
use tokio::time::sleep;

use super::shared::NodeShared;
use crate::error::BootError;
use crate::tasks::spawn_until_stopped;

/// How long a node that comes back waits for the others to tell it what it has missed.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);

/// Most nodes have caught up after this, and need not ask whether they are marked out. Their peers
/// get as long again to respond.
const ASK_DELAY: Duration = Duration::from_secs(1);

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Lets a node catch up with group 0 before it serves. One that reaches no majority goes on with
/// what it has, unless a peer says that it is marked out: its tablets may then be on other nodes.
pub(super) async fn catch_up(
    running: &mut Group0Task,
    env: &Env,
    published: &Published<ClusterState>,
    endpoint: &Endpoint,
) {
    let mut is_out = false;
    loop {
        let asking = async {
            sleep(ASK_DELAY).await;
            is_out = is_out || ask_if_out(env, published, endpoint).await;
            std::future::pending().await
        };
        let has_caught_up = tokio::select! {
            biased;
            has_caught_up = running.catch_up(CATCH_UP_TIMEOUT) => has_caught_up,
            never = asking => never,
        };
        // A node in recovery mode gets the tables of its peers only when the recovery ends.
        let is_suspended = running.is_suspended();
        if is_suspended && !is_out {
            is_out = ask_if_out(env, published, endpoint).await;
        }
        let awaits_recovery = is_suspended && !injected_bug!(env.bugs, ServeDuringRecovery);
        if (has_caught_up && !awaits_recovery) || !is_out || env.fail_stop.is_ended() {
            return;
        }
        if awaits_recovery {
            running.await_recovery().await;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Whether a peer says that this node is marked out, which is logged.
async fn ask_if_out(env: &Env, published: &Published<ClusterState>, endpoint: &Endpoint) -> bool {
    if injected_bug!(env.bugs, ServeBeforeCatchUp) {
        return false;
    }
    let peers = Peers::new(endpoint.clone(), ShardId(0));
    let is_out = is_marked_out(&peers, &published.load(), Deadline::after(ASK_DELAY)).await;
    if is_out {
        tracing::warn!(
            "this node is marked out by self-healing, and does not serve before it has caught up with group 0"
        );
    }
    is_out
}

/// Keeps a node that is cut off from the Raft leader from answering alone, from this call on.
pub(super) fn watch_leader_contact(node: &NodeShared, tasks: &TaskGroup) -> Result<(), BootError> {
    let peers = Rc::new(Peers::new(node.endpoint.clone(), ShardId(0)));
    let published = Arc::clone(&node.published);
    let believes_peers = !injected_bug!(node.env.bugs, IgnorePeerThatSaysOut);
    let says_out: cut_off::SaysOut = Box::new(move |host| {
        let (peers, published) = (Rc::clone(&peers), Arc::clone(&published));
        Box::pin(async move {
            let state = published.load();
            let answer = says_marked_out(&peers, &state, host, Deadline::after(ASK_DELAY)).await;
            answer.map(|is_out| is_out && believes_peers)
        })
    });
    spawn_until_stopped(tasks, "lease", lease::start(node.balancer_context()))?;
    let watching = cut_off::start(node.balancer_context(), says_out);
    spawn_until_stopped(tasks, "contact with the leader", watching)
}

/// Starts the delivery of retained rows, and adds its verb to the handlers. Shard 0 of one node
/// calls shard 0 of another, so the other shards need none.
pub(super) fn start_delivery(
    node: &NodeShared,
    coordinator: &Rc<Coordinator>,
    handlers: Handlers,
    tasks: &TaskGroup,
) -> Result<Handlers, BootError> {
    if coordinator.shard() != ShardId(0) {
        return Ok(handlers);
    }
    let (streams, options) = (node.streams.clone(), node.balancing.clone());
    let service = DeliveryService::new(DeliveryContext {
        env: node.env.clone(),
        storage: node.storage.clone(),
        states: Arc::clone(&node.published),
        liveness: node.liveness.clone(),
        shards: node.requests.clone(),
        coordinator: Rc::clone(coordinator),
        group0: node.group0.clone(),
        peers: Peers::new(node.endpoint.clone(), ShardId(0)),
        stream_throttle: Box::new(move |bytes| {
            streams.throttle(bytes, options.load().stream_bytes_per_second)
        }),
    });
    let handlers = service.register_handlers(handlers);
    spawn_until_stopped(
        tasks,
        "retained rows",
        coordinator.in_background(service.run()),
    )?;
    Ok(handlers)
}
