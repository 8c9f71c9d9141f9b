//! Requests of the other shards, in the order in which they come.
//!
//! What need not wait is done at once, as for a client of this shard, and only the rest becomes a task.
//! Answers that depend on the log wait for it together; a sync releases all that it covers.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use cql_types::ShardId;
use node_env::TaskGroup;
use node_storage::{LogError, LogPosition};
use tokio::task::yield_now;

use super::Replica;
use crate::error::{ApplyError, FetchError, NoAnswer};
use crate::request::{ReplicaAnswer, ReplicaRequest};
use crate::shards::{Asked, Control, Incoming, RequestQueue, SlotNumber};
use crate::siblings::{Answer, Siblings};

/// Requests that are taken up in one turn: some tenths of a millisecond.
const REQUESTS_PER_TURN: usize = 64;

struct Serving {
    replica: Rc<Replica>,
    siblings: Rc<Siblings>,
    tasks: Rc<TaskGroup>,
    held: VecDeque<Held>,
}

/// An answer that waits for the log.
struct Held {
    until: LogPosition,
    asker: Asker,
    answer: ReplicaAnswer,
}

/// Who is to be answered. If that does not happen, it is told so.
struct Asker {
    siblings: Rc<Siblings>,
    shard: ShardId,
    slot: Option<SlotNumber>,
}

impl Asker {
    fn answer(mut self, answer: ReplicaAnswer) {
        self.tell(Ok(answer));
    }

    fn tell(&mut self, answer: Answer) {
        if let Some(slot) = self.slot.take() {
            self.siblings.shard(self.shard).answer(slot, answer);
        }
    }
}

impl Drop for Asker {
    fn drop(&mut self) {
        self.tell(Err(NoAnswer::Dropped));
    }
}

impl Replica {
    /// Serves the requests of other shards; never ends while the shard runs.
    ///
    /// # Cancel safety
    /// Requests that were taken out of the queue are lost; their senders are told.
    pub async fn serve(
        self: Rc<Self>,
        siblings: Rc<Siblings>,
        mut queue: RequestQueue,
        tasks: Rc<TaskGroup>,
    ) {
        let mut serving = Serving {
            replica: Rc::clone(&self),
            siblings,
            tasks,
            held: VecDeque::new(),
        };
        let mut some = Vec::new();
        loop {
            let first = serving.held.front().map(|held| held.until);
            tokio::select! {
                biased;
                durable = self.store.durable(first.unwrap_or_default()), if first.is_some() => {
                    serving.release(durable);
                }
                count = queue.0.recv_many(&mut some, REQUESTS_PER_TURN) => {
                    if count == 0 {
                        return;
                    }
                    for incoming in some.drain(..) {
                        serving.take(incoming);
                    }
                    if !queue.0.is_empty() {
                        yield_now().await;
                    }
                }
            }
        }
    }
}

impl Serving {
    fn take(&mut self, incoming: Incoming) {
        match incoming {
            Incoming::Asked(asked) => {
                // As on a connection, a panic costs the request that caused it.
                if catch_unwind(AssertUnwindSafe(|| self.serve_for_level(asked))).is_err() {
                    tracing::error!("a request of another shard panicked; the others go on");
                }
            }
            Incoming::Control(control) => self.control(control),
        }
    }

    fn serve_for_level(&mut self, mut asked: Asked) {
        let Some(share) = asked.share.take() else {
            return self.serve(asked);
        };
        let scheduler = Rc::clone(&self.siblings.scheduler);
        scheduler.spend(&scheduler.class(share), || self.serve(asked));
    }

    fn serve(&mut self, asked: Asked) {
        let asker = Asker {
            siblings: Rc::clone(&self.siblings),
            shard: asked.by,
            slot: Some(asked.slot),
        };
        let replica = Rc::clone(&self.replica);
        match asked.request {
            ReplicaRequest::Write(write) if replica.has_room(&write.mutations) => {
                match replica.apply(write.mutations, write.origin) {
                    Ok(position) => self.hold(position, asker, ReplicaAnswer::Written(Ok(()))),
                    Err(error) => asker.answer(ReplicaAnswer::Written(Err(error))),
                }
            }
            ReplicaRequest::Write(write) => self.spawn(async move {
                let written = replica.write_durable(write).await;
                asker.answer(ReplicaAnswer::Written(written));
            }),
            ReplicaRequest::ReadNow(read) => {
                match replica.read_now(&read.table, &read.command, read.moves) {
                    Ok(Some(found)) => {
                        let rows = ReplicaAnswer::Now(read, Ok(Some(found.result)));
                        self.hold(found.depends_on, asker, rows);
                    }
                    Ok(None) => asker.answer(ReplicaAnswer::Now(read, Ok(None))),
                    Err(error) => asker.answer(ReplicaAnswer::Now(read, Err(error))),
                }
            }
            ReplicaRequest::Versions(read) => self.spawn(async move {
                let rows = replica.versions(&read).await;
                asker.answer(ReplicaAnswer::Versions(rows));
            }),
            ReplicaRequest::Read(read) => self.spawn(async move {
                let rows = replica.read_durable(&read).await;
                asker.answer(ReplicaAnswer::Rows(rows));
            }),
        }
    }

    /// Answers when the log is durable up to a position. Answers that wait leave in order.
    fn hold(&mut self, until: LogPosition, asker: Asker, answer: ReplicaAnswer) {
        if self.replica.store.is_durable(until) {
            return asker.answer(answer);
        }
        let last = self
            .held
            .back()
            .map_or(LogPosition::NONE, |held| held.until);
        self.held.push_back(Held {
            until: until.max(last),
            asker,
            answer,
        });
    }

    fn release(&mut self, durable: Result<(), LogError>) {
        if let Err(error) = durable {
            for held in self.held.drain(..) {
                held.asker.answer(match held.answer {
                    ReplicaAnswer::Written(_) => {
                        ReplicaAnswer::Written(Err(ApplyError::Log(error.clone())))
                    }
                    ReplicaAnswer::Rows(_) => {
                        ReplicaAnswer::Rows(Err(FetchError::Log(error.clone())))
                    }
                    ReplicaAnswer::Versions(_) => {
                        ReplicaAnswer::Versions(Err(FetchError::Log(error.clone())))
                    }
                    ReplicaAnswer::Now(read, _) => {
                        ReplicaAnswer::Now(read, Err(FetchError::Log(error.clone())))
                    }
                });
            }
            return;
        }
        let store = &self.replica.store;
        while let Some(held) = self.held.pop_front_if(|held| store.is_durable(held.until)) {
            held.asker.answer(held.answer);
        }
    }

    fn control(&self, control: Control) {
        let replica = Rc::clone(&self.replica);
        // Those who have given up take no answer.
        match control {
            Control::HandOver(ranges, reply) => self.spawn(async move {
                if let Some(handed) = replica.hand_over(&ranges).await {
                    let _ = reply.send(handed);
                }
            }),
            Control::Departure(table, token, reply) => self.spawn(async move {
                replica.departure(table, token).await;
                let _ = reply.send(());
            }),
            Control::Arrival(table, token, reply) => self.spawn(async move {
                replica.arrival(table, token).await;
                let _ = reply.send(());
            }),
            Control::Flush(reply) => self.spawn(async move {
                let flushed = replica.store.flush().await;
                let _ = reply.send(flushed.map_err(FetchError::from));
            }),
            Control::Sizes(reply) => drop(reply.send(replica.sizes())),
        }
    }

    fn spawn(&self, work: impl Future<Output = ()> + 'static) {
        let (name, scheduler) = ("request of another shard", &self.siblings.scheduler);
        // A closed group means that the shard stops; what is dropped tells the others.
        let _ = match scheduler.current() {
            None => self.tasks.spawn(name, work),
            Some(share) => self
                .tasks
                .spawn(name, Rc::clone(scheduler).scope(share, work)),
        };
    }
}
