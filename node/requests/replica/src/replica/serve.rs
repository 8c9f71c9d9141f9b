//! Requests of the other shards, in the order in which they come.
//!
//! What need not wait is done at once, as for a client of this shard, and only the rest becomes a task.
//! Responses that depend on the log wait for it together; a sync releases all that it covers.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::vec::Drain;

use cql_types::ShardId;
use futures_util::future::LocalBoxFuture;
use node_env::{Deadline, Stopwatch, TaskGroup};
use node_storage::{LogError, LogPosition};
use tokio::task::yield_now;

use super::Replica;
use crate::error::{ApplyError, FetchError, NoResponse};
use crate::fallback::{ApplyOutcome, Fallback, PointError};
use crate::mailbox::ShardResult;
use crate::request::{ReplicaRequest, ReplicaResponse, Write};
use crate::shard_client::ShardClient;
use crate::shard_handle::{Control, Incoming, RequestEnvelope, RequestQueue, SlotNumber};
use crate::update::Update;

/// Requests that are taken up in one poll: some tenths of a millisecond.
const REQUESTS_PER_POLL: usize = 64;

/// A poll also ends after this long, since a slice takes many times as long as a point read.
const POLL_TIME_MAX: Duration = Duration::from_micros(500);

/// Requests between two clock checks.
const REQUESTS_PER_CLOCK_CHECK: usize = 8;

struct ShardServer {
    replica: Rc<Replica>,
    shard_client: Rc<ShardClient>,
    tasks: Rc<TaskGroup>,
    held: VecDeque<HeldResponse>,
}

/// A response that waits for the log.
struct HeldResponse {
    until: LogPosition,
    responder: Responder,
    response: ReplicaResponse,
}

/// Sends the response to the requesting shard, or an error if it is dropped.
struct Responder {
    shard_client: Rc<ShardClient>,
    shard: ShardId,
    slot: Option<SlotNumber>,
}

impl Responder {
    fn respond(mut self, response: ReplicaResponse) {
        self.complete(Ok(response));
    }

    fn complete(&mut self, response: ShardResult) {
        if let Some(slot) = self.slot.take() {
            self.shard_client.respond(self.shard, slot, response);
        }
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        self.complete(Err(NoResponse::Dropped));
    }
}

/// Serves the requests of other shards; never ends while the shard runs.
///
/// # Cancel safety
/// Requests that were taken out of the queue are lost; their senders are told.
pub fn serve_shards(
    replica: Rc<Replica>,
    shard_client: Rc<ShardClient>,
    queue: RequestQueue,
    tasks: Rc<TaskGroup>,
) -> LocalBoxFuture<'static, ()> {
    Box::pin(serve_queue(replica, shard_client, queue, tasks))
}

async fn serve_queue(
    replica: Rc<Replica>,
    shard_client: Rc<ShardClient>,
    queue: RequestQueue,
    tasks: Rc<TaskGroup>,
) {
    let mut server = ShardServer {
        replica: Rc::clone(&replica),
        shard_client: Rc::clone(&shard_client),
        tasks,
        held: VecDeque::new(),
    };
    let mut batch = Vec::new();
    loop {
        let first = server.held.front().map(|held| held.until);
        tokio::select! {
            biased;
            durable = replica.store.durable(first.unwrap_or_default()), if first.is_some() => {
                shard_client.batch(replica.fast_paths(), || server.release(durable));
            }
            () = queue.recv_many(&mut batch, REQUESTS_PER_POLL) => {
                server.dispatch_all(&mut batch).await;
                if !queue.is_empty() {
                    yield_now().await;
                }
            }
        }
    }
}

/// Drops a read at its deadline, and does not begin one that has waited until then.
async fn read_until<T>(
    deadline: Deadline,
    read: impl Future<Output = Result<T, FetchError>>,
) -> Result<T, FetchError> {
    let late = || FetchError::NoResponse(NoResponse::TimedOut);
    if deadline.has_passed() {
        return Err(late());
    }
    deadline.run(read).await.map_err(|_| late())?
}

impl ShardServer {
    async fn dispatch_all(&mut self, batch: &mut Vec<Incoming>) {
        let shard_client = Rc::clone(&self.shard_client);
        let mut rest = batch.drain(..);
        loop {
            shard_client.batch(self.replica.fast_paths(), || self.dispatch_some(&mut rest));
            if rest.as_slice().is_empty() {
                return;
            }
            yield_now().await;
        }
    }

    /// Dispatches as many messages as the time of one poll allows.
    fn dispatch_some(&mut self, rest: &mut Drain<'_, Incoming>) {
        let poll = (rest.len() > REQUESTS_PER_CLOCK_CHECK).then(Stopwatch::start);
        for (index, incoming) in rest.enumerate() {
            self.dispatch(incoming);
            let checks_clock = (index + 1).is_multiple_of(REQUESTS_PER_CLOCK_CHECK);
            if checks_clock && poll.is_some_and(|poll| poll.elapsed() > POLL_TIME_MAX) {
                return;
            }
        }
    }

    fn dispatch(&mut self, incoming: Incoming) {
        match incoming {
            Incoming::Request(envelope) => {
                // As on a connection, a panic costs the request that caused it.
                if catch_unwind(AssertUnwindSafe(|| self.serve_for_level(envelope))).is_err() {
                    tracing::error!(
                        "a cross-shard request panicked; other requests are not affected"
                    );
                }
            }
            Incoming::Control(control) => self.control(control),
        }
    }

    fn serve_for_level(&mut self, mut envelope: RequestEnvelope) {
        let Some(share) = envelope.share.take() else {
            return self.serve(envelope);
        };
        let scheduler = Rc::clone(&self.shard_client.scheduler);
        scheduler.spend(&scheduler.class(share), || self.serve(envelope));
    }

    fn serve(&mut self, envelope: RequestEnvelope) {
        let responder = Responder {
            shard_client: Rc::clone(&self.shard_client),
            shard: envelope.from,
            slot: Some(envelope.slot),
        };
        let replica = Rc::clone(&self.replica);
        match envelope.request {
            ReplicaRequest::Write(Write { mutations, origin }) => {
                match replica.try_apply(mutations, None, origin) {
                    Ok(ApplyOutcome::Applied(position)) => {
                        self.hold(position, responder, ReplicaResponse::Written(Ok(())))
                    }
                    // Only the sender can route it again.
                    Ok(ApplyOutcome::Declined(mutations, Fallback::TabletMoved)) => {
                        let moved = Err(ApplyError::Moved(mutations));
                        responder.respond(ReplicaResponse::Written(moved));
                    }
                    Ok(ApplyOutcome::Declined(mutations, _)) => {
                        self.write(Write { mutations, origin }, responder)
                    }
                    Err(error) => responder.respond(ReplicaResponse::Written(Err(error))),
                }
            }
            ReplicaRequest::ReadNow(mut point) => {
                let read = &point.read;
                let found = replica.read_point(&read.table, &read.command, point.token, read.moves);
                match point.reserve_for(found) {
                    Ok(found) => {
                        let rows = ReplicaResponse::Now(point, Ok(found.result));
                        self.hold(found.depends_on, responder, rows);
                    }
                    Err(error) => responder.respond(ReplicaResponse::Now(point, Err(error))),
                }
            }
            ReplicaRequest::ReadMutations(read, deadline) => self.spawn_read(async move {
                let rows = read_until(deadline, replica.read_mutations(&read)).await;
                responder.respond(ReplicaResponse::Mutations(rows));
            }),
            ReplicaRequest::Read(read, deadline) => self.spawn_read(async move {
                let rows = read_until(deadline, replica.read_durable(&read)).await;
                responder.respond(ReplicaResponse::Rows(rows));
            }),
            ReplicaRequest::Update(update, deadline) => self.update(update, deadline, responder),
        }
    }

    #[inline(never)]
    fn write(&self, write: Write, responder: Responder) {
        let replica = Rc::clone(&self.replica);
        self.spawn(async move {
            let written = replica.write_durable(write).await;
            responder.respond(ReplicaResponse::Written(written));
        });
    }

    #[inline(never)]
    fn update(&mut self, update: Arc<Update>, deadline: Deadline, responder: Responder) {
        let response = |updated| ReplicaResponse::Updated(Box::new(updated));
        match self.replica.update_now(&update) {
            Ok(Some((updated, position))) => {
                self.hold(position, responder, response(Ok(Some(updated))))
            }
            Err(error) => responder.respond(response(Err(error))),
            Ok(None) => {
                let replica = Rc::clone(&self.replica);
                self.spawn(async move {
                    let durable = async {
                        let Some((updated, position)) =
                            replica.update_until(&update, deadline).await?
                        else {
                            return Ok(None);
                        };
                        replica
                            .store
                            .durable(position)
                            .await
                            .map_err(ApplyError::Log)?;
                        Ok(Some(updated))
                    };
                    responder.respond(response(durable.await));
                });
            }
        }
    }

    /// Responds when the log is durable up to a position. Responses that wait leave in order.
    fn hold(&mut self, until: LogPosition, responder: Responder, response: ReplicaResponse) {
        if self.replica.store.is_durable(until) {
            return responder.respond(response);
        }
        let last = self
            .held
            .back()
            .map_or(LogPosition::NONE, |held| held.until);
        self.held.push_back(HeldResponse {
            until: until.max(last),
            responder,
            response,
        });
    }

    fn release(&mut self, durable: Result<(), LogError>) {
        if let Err(error) = durable {
            for held in self.held.drain(..) {
                held.responder.respond(match held.response {
                    ReplicaResponse::Written(_) => {
                        ReplicaResponse::Written(Err(ApplyError::Log(error.clone())))
                    }
                    ReplicaResponse::Rows(_) => {
                        ReplicaResponse::Rows(Err(FetchError::Log(error.clone())))
                    }
                    ReplicaResponse::Mutations(_) => {
                        ReplicaResponse::Mutations(Err(FetchError::Log(error.clone())))
                    }
                    ReplicaResponse::Updated(_) => ReplicaResponse::Updated(Box::new(Err(
                        ApplyError::Log(error.clone()).into(),
                    ))),
                    ReplicaResponse::Now(read, _) => {
                        let failed = PointError::Failed(FetchError::Log(error.clone()));
                        ReplicaResponse::Now(read, Err(failed))
                    }
                });
            }
            return;
        }
        let store = &self.replica.store;
        while let Some(held) = self.held.pop_front_if(|held| store.is_durable(held.until)) {
            held.responder.respond(held.response);
        }
    }

    fn control(&self, control: Control) {
        let replica = Rc::clone(&self.replica);
        // Those who have given up take no response.
        match control {
            Control::ReleaseTablets(ranges, reply) => self.spawn(async move {
                if let Some(released) = replica.release_tablets(&ranges).await {
                    let _ = reply.send(released);
                }
            }),
            Control::AwaitMigratable(table, token, reply) => self.spawn(async move {
                replica.await_migratable(table, token).await;
                let _ = reply.send(());
            }),
            Control::AwaitTablet(table, token, reply) => self.spawn(async move {
                replica.await_tablet(table, token).await;
                let _ = reply.send(());
            }),
            Control::Flush(reply) => self.spawn(async move {
                let flushed = replica.store.flush().await;
                let _ = reply.send(flushed.map_err(FetchError::from));
            }),
            Control::FlushRanges(ranges, reply) => self.spawn(async move {
                // The shard's last look at the state may be older than its caller's, and let writes in that skip a replica.
                drop(replica.state());
                let flushed = replica.store.flush_ranges(&ranges).await;
                let _ = reply.send(flushed.map_err(FetchError::from));
            }),
            Control::SealAndHold(hold, reply) => {
                drop(reply.send(replica.store.seal_and_hold(hold)))
            }
            Control::Stats(reply) => drop(reply.send(replica.stats())),
            Control::UnflushedSizes(reply) => drop(reply.send(replica.store.unflushed_sizes())),
        }
    }

    /// A read may take long, so it waits for turns even without a level.
    fn spawn_read(&self, work: impl Future<Output = ()> + 'static) {
        let scheduler = &self.shard_client.scheduler;
        let work = Rc::clone(scheduler).scope(scheduler.current(), work);
        // A closed group means that the shard stops; what is dropped tells the others.
        let _ = self.tasks.spawn("cross-shard request", work);
    }

    fn spawn(&self, work: impl Future<Output = ()> + 'static) {
        let (name, scheduler) = ("cross-shard request", &self.shard_client.scheduler);
        // A closed group means that the shard stops; what is dropped tells the others.
        let _ = match scheduler.current() {
            None => self.tasks.spawn(name, work),
            Some(share) => self
                .tasks
                .spawn(name, Rc::clone(scheduler).scope(share, work)),
        };
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use node_env::simulation::run;
    use tokio::time::sleep;

    use super::*;

    #[test]
    fn a_read_ends_at_its_deadline_and_does_not_begin_after_it() {
        run(async {
            let (deadline, begun) = (Deadline::after(Duration::from_secs(1)), Cell::new(0));
            for _ in 0..2 {
                let read = async {
                    begun.set(begun.get() + 1);
                    sleep(Duration::from_secs(2)).await;
                    Ok(())
                };
                let outcome = read_until(deadline, read).await;
                assert!(matches!(
                    outcome,
                    Err(FetchError::NoResponse(NoResponse::TimedOut))
                ));
            }
            assert_eq!(begun.get(), 1);
        });
    }
}
