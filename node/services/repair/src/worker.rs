//! Coordinates the sessions that are assigned to one shard, side by side.

use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::{mpsc, oneshot};

use crate::participant::Participant;
use crate::session::Session;
use crate::tasks::{Assignment, Order, SessionOutcome};

/// Never ends, since the node keeps the sender. The job bounds how many sessions it assigns.
pub(crate) async fn run(local: &Participant, mut orders: mpsc::Receiver<Order>) {
    let mut running = FuturesUnordered::<LocalBoxFuture<'_, ()>>::new();
    loop {
        tokio::select! {
            biased;
            Some(order) = orders.recv() => running.push(serve(local, order).boxed_local()),
            Some(()) = running.next() => {}
            else => return,
        }
    }
}

async fn serve(local: &Participant, order: Order) {
    match order {
        Order::Session(assignment, reply) => coordinate(local, assignment, reply).await,
        Order::DrainViews(mut reply) => {
            tokio::select! {
                biased;
                () = local.node.coordinator.view_backlog().drain() => {}
                () = reply.closed() => return,
            }
            let _maybe_gone = reply.send(());
        }
    }
}

async fn coordinate(
    local: &Participant,
    assignment: Assignment,
    reply: oneshot::Sender<SessionOutcome>,
) {
    let mut session = Session::new(
        local,
        &assignment.task,
        (&*assignment.state, &assignment.table),
        &assignment.replicas,
        assignment.ranges.clone(),
    );
    session.parallelism = assignment.parallelism;
    let outcome = session.run(&assignment.participants).await;
    // Nobody waits any more if the node stops.
    drop(reply.send((std::mem::take(&mut session.repaired), outcome)));
}
