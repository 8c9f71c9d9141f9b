//! One Paxos round: a request to the acceptors, until a majority has granted it or cannot.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use cql_mutation::ReadResult;
use cql_types::{Consistency, HostId};
use futures_util::future::{Either, select};
use node_cluster::VersionHold;
use node_env::{Deadline, Stopwatch, injected_bug};
use node_paxos::{AcceptorState, Ballot, Proposal, Summary};
use node_replica::truncation::fence_of;
use node_replica::{Fence, FencingToken, Operation, ShardView, Update, Updated, Vote, WriteError};
use smallvec::SmallVec;
use tokio::time::sleep;

use super::error::Failure;
use super::service::{Partition, Paxos};
use crate::quorum::{Quorum, Verdict};
use crate::remote_replicas::UpdateCall;

/// The acceptors of a partition in one version of the topology.
pub(super) struct Acceptors {
    pub(super) state: Rc<ShardView>,
    pub(super) partition: Partition,
    pub(super) quorum: Quorum,
    pub(super) fence: Fence,
    pub(super) deadline: Deadline,
    /// The majority that is asked first. Empty once all are asked.
    chosen: RefCell<SmallVec<HostId, 3>>,
    _version: Rc<VersionHold>,
}

/// The promises of a majority.
pub(super) struct Promises(SmallVec<(AcceptorState, Option<ReadResult>, HostId), 3>);

impl Promises {
    pub(super) fn summary(&self) -> Summary {
        Summary::of(self.0.iter().map(|(state, ..)| state))
    }

    /// The acceptors whose last commit has this ballot.
    pub(super) fn holders(&self, ballot: Ballot) -> SmallVec<HostId, 3> {
        let holders = self
            .0
            .iter()
            .filter(|(state, ..)| state.committed == ballot);
        holders.map(|(.., host)| *host).collect()
    }

    /// The rows, if all have sent the same.
    pub(super) fn into_rows(mut self) -> Option<ReadResult> {
        let rows = self.0.pop()?.1?;
        self.0
            .iter()
            .all(|(_, other, _)| {
                other
                    .as_ref()
                    .is_some_and(|other| other.has_same_rows(&rows))
            })
            .then_some(rows)
    }
}

/// The requests in flight. They are so few that polling all is cheaper than a waker for each.
struct Votes<F>(SmallVec<(HostId, Pin<Box<F>>), 3>);

impl<F: Future> Votes<F> {
    fn next(&mut self) -> impl Future<Output = Option<(HostId, F::Output)>> + Unpin {
        poll_fn(|context| {
            for (index, (_, request)) in self.0.iter_mut().enumerate() {
                if let Poll::Ready(vote) = request.as_mut().poll(context) {
                    return Poll::Ready(Some((self.0.swap_remove(index).0, vote)));
                }
            }
            if self.0.is_empty() {
                Poll::Ready(None)
            } else {
                Poll::Pending
            }
        })
    }
}

impl Acceptors {
    /// # Errors
    /// The table is gone, or no majority is alive.
    pub(super) fn new(
        paxos: &Paxos,
        partition: &Partition,
        serial: Consistency,
        deadline: Deadline,
    ) -> Result<Self, WriteError> {
        let (state, table) = (paxos.local.state(), &partition.table);
        let route = state
            .route(table.id)
            .filter(|route| !route.has_replaced(table));
        let quorum = route.and_then(|route| {
            let mut sets = route.replica_sets(partition.token);
            if injected_bug!(paxos.bugs, OneReplicaSetVotes) {
                sets.write = sets.pending.take().unwrap_or(sets.write);
            }
            Quorum::for_sets(&state, table, serial, sets)
        });
        let quorum = quorum.ok_or_else(|| WriteError::no_table(table.id))?;
        quorum
            .check_alive(|host| paxos.remote.is_up(&state, host))
            .map_err(WriteError::Unavailable)?;
        Ok(Self {
            fence: fence_of(&state, [table.id]),
            _version: paxos.local.replica().hold_version(),
            partition: partition.clone(),
            state,
            quorum,
            deadline,
            chosen: RefCell::default(),
        })
    }

    /// Whether the standby state of the table has changed since the write was admitted.
    pub(super) fn is_fenced(&self) -> bool {
        let table = &self.partition.table;
        let route = self.state.route(table.id);
        route.is_some_and(|route| route.has_fenced(table))
    }

    /// Spares the other acceptors two synced writes, as long as the nearest majority responds in time.
    pub(super) fn prefer_majority(&self, paxos: &Paxos) {
        let chosen = paxos
            .majority
            .choose(&self.quorum, &paxos.reader.replicated);
        if chosen.len() < self.quorum.voters().count() {
            self.chosen.replace(chosen);
        }
    }

    /// The only acceptors that were asked, unless all were.
    pub(super) fn asked(&self) -> SmallVec<HostId, 3> {
        self.chosen.borrow().clone()
    }

    pub(super) fn update(&self, operation: Operation) -> UpdateCall {
        let Partition { table, key, token } = self.partition.clone();
        let update = Update {
            table,
            key,
            token,
            fencing_token: FencingToken::Fenced(self.fence),
            operation,
        };
        UpdateCall::new(Arc::new(update), self.fence, self.deadline)
    }

    /// Returns when a majority has granted the request. Nobody waits for the other acceptors.
    pub(super) async fn round(
        &self,
        paxos: &Paxos,
        operation: Operation,
    ) -> Result<Promises, Failure> {
        // A rejected proposal may still have a majority, and that is cheaper to wait for than to find out later.
        let (may_outvote, began) = (
            matches!(operation, Operation::Propose(_)),
            Stopwatch::start(),
        );
        if matches!(operation, Operation::Propose(Proposal { value: None, .. })) {
            // No commit follows it, and a SERIAL read takes one round only if its acceptors know the same.
            self.chosen.take();
        }
        let (call, mut quorum) = (&self.update(operation), self.quorum.clone());
        let (chosen, mut votes) = (self.asked(), Votes(SmallVec::new()));
        let ask = |host| (host, Box::pin(paxos.remote.update(host, call)));
        let mut spare = SmallVec::<HostId, 3>::new();
        for host in self.quorum.voters() {
            if !paxos.remote.is_up(&self.state, host) {
                quorum.count(host, false);
            } else if chosen.is_empty() || chosen.contains(&host) {
                votes.0.push(ask(host));
            } else {
                spare.push(host);
            }
        }
        let mut ask_all = pin!(sleep(
            paxos.majority.delay().min(self.deadline.remaining() / 8)
        ));
        let (mut promises, mut rejection, mut error) = (SmallVec::new(), None, None::<WriteError>);
        while quorum.verdict() == Verdict::Open {
            let next = match rejection {
                Some(_) if !may_outvote => None,
                _ if !spare.is_empty() => {
                    let is_enough = spare.iter().all(|host| !quorum.needs(*host, &chosen));
                    if is_enough
                        && let Either::Left((next, _)) =
                            select(votes.next(), ask_all.as_mut()).await
                    {
                        next
                    } else {
                        self.chosen.take();
                        votes.0.extend(spare.drain(..).map(ask));
                        continue;
                    }
                }
                None => votes.next().await,
                Some(_) => Deadline::after(began.elapsed())
                    .run(votes.next())
                    .await
                    .unwrap_or(None),
            };
            let Some((host, vote)) = next else { break };
            quorum.count(
                host,
                matches!(vote, Ok(Updated::Vote(Vote::Promised(..) | Vote::Accepted))),
            );
            match vote {
                Ok(Updated::Vote(Vote::Promised(state, rows))) => {
                    promises.push((state, rows, host))
                }
                Ok(Updated::Vote(Vote::Accepted)) => {}
                Ok(Updated::Vote(Vote::Rejected(ballot))) => {
                    rejection = rejection.max(Some::<Ballot>(ballot))
                }
                Ok(other @ (Updated::Conditional(_) | Updated::Totals(_))) => {
                    unreachable!("a Paxos request got {other:?}")
                }
                Err(new) if matches!(error, Some(WriteError::Stale)) => drop(new),
                Err(new) => error = Some(new),
            }
        }
        match (quorum.verdict(), rejection, error) {
            (Verdict::Reached, ..) => {
                if !chosen.is_empty() {
                    let missing = quorum.pending().find(|host| chosen.contains(host));
                    paxos.majority.record(began.elapsed(), missing);
                }
                Ok(Promises(promises))
            }
            (_, Some(ballot), _) => Err(Failure::Preempted(ballot)),
            (_, None, Some(error)) => Err(Failure::Replicas(quorum.received(), error)),
            // Nodes were marked down since the attempt began.
            (_, None, None) => match self
                .quorum
                .check_alive(|host| paxos.remote.is_up(&self.state, host))
            {
                Err(unavailable) => Err(WriteError::Unavailable(unavailable).into()),
                Ok(()) => Err(Failure::Preempted(Ballot::NONE)),
            },
        }
    }
}
