//! What a leader does for each request.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use cql_types::{Token, WriteTime};
use list_append::Value;
use node_transactions::{
    Command, Decision, Grant, Leaders, Locked, Mode, Participants, Partition, Prepared, Status,
    Ticket, TransactionId, Vote, recover,
};
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::leader::{Entry, Leader, List};
use crate::world::{Shared, TICK, World};

/// Returns `None` if the leader is deposed first.
async fn until(leader: &Shared, holds: impl Fn(&Leader) -> bool) -> Option<()> {
    while !holds(&leader.borrow()) {
        if leader.borrow().is_deposed {
            return None;
        }
        sleep(TICK).await;
    }
    Some(())
}

async fn committed(leader: &Shared, number: usize) -> Option<()> {
    until(leader, |leader| leader.committed >= number).await
}

async fn barrier(world: &World, leader: &Shared) -> Option<()> {
    let leads = !leader.borrow().is_deposed;
    world.delay().await;
    leads.then_some(())
}

/// Locks a partition, and releases it when its time is up.
async fn lock(
    world: &World,
    leader: &Shared,
    (token, id, mode): (Token, TransactionId, Mode),
    may_wait: bool,
) -> Option<Ticket> {
    let ticket = if may_wait {
        let (sender, receiver) = oneshot::channel();
        // No safety rule depends on the order of the waiters.
        let began = TICK * u32::try_from(id.0 % 5).unwrap();
        leader
            .borrow_mut()
            .locks
            .enqueue(token, id, mode, began, sender);
        receiver.await.ok()?
    } else {
        leader.borrow_mut().locks.try_lock(token, id, mode)?
    };
    let (own, limit) = (Rc::clone(leader), world.timeout() / 2);
    world.spawn(async move {
        sleep(limit).await;
        own.borrow_mut().locks.release(token, ticket);
    });
    Some(ticket)
}

/// A write outside of transactions, which reads its list on the leader.
pub(crate) async fn append(world: &Rc<World>, token: Token, value: Value) -> Option<()> {
    let id = TransactionId(world.next().into());
    let handle = async move |world: Rc<World>, leader: Shared| {
        let ticket = lock(&world, &leader, (token, id, Mode::Exclusive), true).await?;
        let number = {
            let mut leader = leader.borrow_mut();
            let (list, time) = (leader.latest.list(token), leader.next_time());
            leader.locks.release(token, ticket).then_some(())?;
            leader.propose(Entry::Write(token, [list, vec![value]].concat(), time))
        };
        committed(&leader, number).await
    };
    world.call(token, handle).await
}

/// A linearizable read outside of transactions.
pub(crate) async fn read(world: &Rc<World>, token: Token) -> Option<List> {
    let handle = async move |world: Rc<World>, leader: Shared| {
        barrier(&world, &leader).await?;
        let writers =
            |leader: &Leader| BTreeSet::from_iter(leader.applied.records.writers(&(token..=token)));
        let prepared = writers(&leader.borrow());
        until(&leader, |leader| writers(leader).is_disjoint(&prepared)).await?;
        Some(leader.borrow().applied.list(token))
    };
    world.call(token, handle).await
}

/// A leader may begin a recovery at any time, also one that is deposed.
pub(crate) async fn recover_records(world: Rc<World>) {
    while !world.is_stopped.get() {
        sleep(TICK).await;
        for leader in world.all_leaders() {
            let leader = leader.borrow();
            let records = leader.applied.records.iter();
            for (_, id, record) in records.filter(|_| world.below(40) == 0) {
                let requests = Requests::new(&world, id, Arc::clone(record.partitions()));
                world.spawn(async move {
                    recover(&requests, &requests.partitions).await;
                });
            }
        }
    }
}

pub(crate) struct Requests {
    world: Rc<World>,
    id: TransactionId,
    pub(crate) partitions: Arc<[Partition]>,
    pub(crate) written: BTreeSet<Token>,
}

impl Requests {
    pub(crate) fn new(world: &Rc<World>, id: TransactionId, partitions: Arc<[Partition]>) -> Self {
        Self {
            world: Rc::clone(world),
            id,
            partitions,
            written: BTreeSet::new(),
        }
    }

    fn mode(&self, token: Token) -> Mode {
        if self.written.contains(&token) {
            Mode::Exclusive
        } else {
            Mode::Shared
        }
    }
}

impl Participants for Requests {
    async fn query(&self, Partition { token, .. }: Partition, since: WriteTime) -> Option<Status> {
        let id = self.id;
        let handle = async move |world: Rc<World>, leader: Shared| {
            leader.borrow_mut().locks.refuse(token, id);
            let status = leader.borrow().latest.records.status(token, id, since);
            let number = leader.borrow_mut().propose(Entry::Empty);
            committed(&leader, number).await?;
            if status == Status::Forgotten {
                world.count("forgotten");
            }
            Some(status)
        };
        self.world.call(token, handle).await
    }

    async fn resolve(&self, Partition { token, .. }: Partition, decision: Decision) -> bool {
        let id = self.id;
        let handle = async move |_: Rc<World>, leader: Shared| {
            let number = leader.borrow_mut().resolve(token, id, decision);
            committed(&leader, number).await
        };
        self.world.call(token, handle).await.is_some()
    }

    fn forget(&self, Partition { token, .. }: Partition, is_known: bool) {
        let entry = Entry::Record(token, self.id, Command::Forget { is_known });
        let handle =
            async move |_: Rc<World>, leader: Shared| Some(leader.borrow_mut().propose(entry));
        drop(self.world.call(token, handle));
    }
}

impl Leaders for Requests {
    type Rows = List;
    type Write = List;

    async fn lock(&self, Partition { token, .. }: Partition, may_wait: bool) -> Locked<List> {
        let wanted = (token, self.id, self.mode(token));
        let handle = async move |world: Rc<World>, leader: Shared| {
            let Some(ticket) = lock(&world, &leader, wanted, may_wait).await else {
                world.count("busy");
                return Some(Locked::Busy);
            };
            let leader = leader.borrow();
            let list = leader.latest.list(token);
            let grant = Grant {
                archive_time: 6,
                ticket,
                time: leader.next_time(),
                has_uncommitted: list != leader.applied.list(token),
            };
            Some(Locked::Granted(grant, list))
        };
        let response = self.world.call(token, handle).await;
        response.unwrap_or(Locked::Failed)
    }

    fn release(&self, Partition { token, .. }: Partition, ticket: Ticket) {
        let handle = async move |_: Rc<World>, leader: Shared| {
            Some(leader.borrow_mut().locks.release(token, ticket))
        };
        drop(self.world.call(token, handle));
    }

    async fn await_writes(&self, Partition { token, .. }: Partition, ticket: Ticket) -> bool {
        let handle = async move |_: Rc<World>, leader: Shared| {
            let (own, number) = {
                let leader = leader.borrow();
                ((leader.group, leader.term), leader.logged())
            };
            (own == (ticket.group, ticket.term)).then_some(())?;
            committed(&leader, number).await
        };
        self.world.call(token, handle).await.is_some()
    }

    async fn confirm(&self, Partition { token, .. }: Partition, ticket: Ticket) -> bool {
        let handle = async move |world: Rc<World>, leader: Shared| {
            let was_held = leader.borrow_mut().locks.release(token, ticket);
            barrier(&world, &leader).await?;
            Some(was_held)
        };
        self.world.call(token, handle).await == Some(true)
    }

    async fn write(
        &self,
        Partition { token, .. }: Partition,
        ticket: Ticket,
        list: List,
    ) -> Option<bool> {
        let handle = async move |_: Rc<World>, leader: Shared| {
            if !leader.borrow_mut().locks.release(token, ticket) {
                return Some(false);
            }
            let entry = Entry::Write(token, list, leader.borrow().next_time());
            let number = leader.borrow_mut().propose(entry);
            committed(&leader, number).await.map(|()| true)
        };
        self.world.call(token, handle).await
    }

    async fn status(&self, partition: Partition, since: WriteTime) -> Option<Status> {
        self.query(partition, since).await
    }

    async fn prepare(
        &self,
        (partition, grant): (Partition, Grant),
        partitions: &Arc<[Partition]>,
        write: Option<List>,
    ) -> Vote {
        let (token, id) = (partition.token, self.id);
        let (partitions, mode) = (Arc::clone(partitions), self.mode(token));
        let handle = async move |_: Rc<World>, leader: Shared| {
            if !leader.borrow_mut().locks.prepare(token, grant.ticket) {
                return Some(Vote::Refused);
            }
            let time = leader.borrow().next_time().max(grant.time);
            let command = Command::Prepare(Prepared {
                archive_time: 6,
                partitions,
                mode,
                write,
                time,
            });
            let number = leader
                .borrow_mut()
                .propose(Entry::Record(token, id, command));
            committed(&leader, number).await?;
            Some(Vote::Prepared(time))
        };
        let response = self.world.call(token, handle).await;
        response.unwrap_or(Vote::Unknown)
    }
}
