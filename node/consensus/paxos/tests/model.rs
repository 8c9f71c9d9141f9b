//! Proposers and acceptors over a network that loses messages and delays some for very long.
//!
//! It reaches interleavings that the cluster simulator seldom does, such as a quorum of responses from different eras.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test fails by a panic"
)]

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use cql_mutation::{PartitionUpdate, RowBuf};
use cql_types::{Seconds, WriteTime};
use node_env::simulation::run;
use node_env::{Rng as _, SeededRng, TaskGroup};
use node_paxos::{
    AcceptorState, Ballot, Next, Proposal, Proposer, ProposerId, Summary, Value, state_row,
};
use tokio::sync::mpsc;

/// The origins of the values that a replica has applied.
type Rows = BTreeSet<Ballot>;

#[derive(Default)]
struct Acceptor {
    row: Option<RowBuf>,
    rows: Rows,
}

impl Acceptor {
    fn state(&self, id: ProposerId) -> AcceptorState {
        self.row
            .as_ref()
            .map(|row| state_row::parse(row.as_ref(), id).unwrap())
            .unwrap_or_default()
    }

    fn store(&mut self, mut update: PartitionUpdate) {
        let new = state_row::take(&mut update).unwrap();
        self.row = Some(self.row.take().map_or(new.clone(), |row| row.merged(&new)));
    }
}

struct World {
    acceptors: RefCell<Vec<Acceptor>>,
    rng: RefCell<SeededRng>,
    tasks: TaskGroup,
    clock: Cell<i64>,
    accepts: RefCell<BTreeMap<Ballot, usize>>,
    decided: RefCell<Rows>,
    /// What each value has read, and what its proposer was told of it.
    read: RefCell<BTreeMap<Ballot, Rows>>,
    told: RefCell<BTreeMap<Ballot, bool>>,
    recovered: Cell<usize>,
}

impl World {
    fn majority(&self) -> usize {
        self.acceptors.borrow().len() / 2 + 1
    }

    async fn delay(&self) {
        let most = if self.rng.borrow_mut().one_in(6) {
            200
        } else {
            6
        };
        let millis = self.rng.borrow_mut().below(most);
        tokio::time::sleep(Duration::from_millis(millis)).await;
    }

    /// The responses of a majority; the other requests go on.
    async fn round<T: 'static>(
        self: &Rc<Self>,
        serve: impl Fn(&mut Acceptor) -> Option<T> + Clone + 'static,
    ) -> Option<Vec<T>> {
        let count = self.acceptors.borrow().len();
        let (sender, mut responses) = mpsc::channel(count);
        for index in 0..count {
            let (world, serve, sender) = (Rc::clone(self), serve.clone(), sender.clone());
            let call = async move {
                world.delay().await;
                if world.rng.borrow_mut().one_in(8) {
                    return;
                }
                let response = serve(&mut world.acceptors.borrow_mut()[index]);
                world.delay().await;
                if let Some(response) = response.filter(|_| !world.rng.borrow_mut().one_in(12)) {
                    let _gave_up = sender.try_send(response);
                }
            };
            self.tasks.spawn("call", call).unwrap();
        }
        drop(sender);
        let mut granted = Vec::new();
        while granted.len() < self.majority() {
            granted.push(responses.recv().await?);
        }
        Some(granted)
    }

    async fn propose(self: &Rc<Self>, ballot: Ballot, value: Option<Value>) -> Option<()> {
        let (world, majority, proposal) =
            (Rc::clone(self), self.majority(), Proposal { ballot, value });
        let accept = move |acceptor: &mut Acceptor| {
            let state = acceptor.state(ProposerId(0));
            state.may_accept(ballot).then_some(())?;
            acceptor.store(state_row::accept(&proposal, &state));
            let mut accepts = world.accepts.borrow_mut();
            *accepts.entry(ballot).or_default() += 1;
            let decided = proposal
                .value
                .as_ref()
                .filter(|_| accepts[&ballot] >= majority);
            world
                .decided
                .borrow_mut()
                .extend(decided.map(|value| value.origin));
            Some(())
        };
        self.round(accept).await.map(drop)
    }

    async fn commit(self: &Rc<Self>, ballot: Ballot, value: Value) -> Option<()> {
        let origin = value.origin;
        assert!(
            self.decided.borrow().contains(&origin),
            "an undecided value is committed"
        );
        self.round(move |acceptor| {
            acceptor.rows.insert(origin);
            acceptor.store(state_row::commit(
                ballot,
                &value,
                PartitionUpdate::default(),
            ));
            Some(())
        })
        .await?;
        let has_it = |acceptor: &Acceptor| {
            acceptor.rows.contains(&origin) && acceptor.state(ProposerId(0)).committed >= ballot
        };
        let mut acceptors = self.acceptors.borrow_mut();
        if acceptors.iter().all(has_it) {
            acceptors
                .iter_mut()
                .for_each(|acceptor| acceptor.store(state_row::prune(ballot, Seconds(0))));
        }
        Some(())
    }

    /// One attempt, as the coordinator makes it. `Some` ends the request.
    async fn attempt(
        self: &Rc<Self>,
        id: ProposerId,
        proposer: &mut Proposer,
        own: &mut Option<Ballot>,
        writes: bool,
    ) -> Option<()> {
        // Two proposers may choose the same ballot.
        self.clock
            .set(self.clock.get() + i64::from(!self.rng.borrow_mut().one_in(8)));
        let (ballot, before) = (
            Ballot(WriteTime(self.clock.get())),
            self.decided.borrow().clone(),
        );
        let prepare = move |acceptor: &mut Acceptor| {
            let state = Some(acceptor.state(id)).filter(|state| state.may_promise(ballot))?;
            acceptor.store(state_row::promise(ballot, &state));
            Some((state, acceptor.rows.clone()))
        };
        let promises = self.round(prepare).await?;
        let summary = Summary::of(promises.iter().map(|(state, _)| state));
        let next = proposer.next(&summary);
        if let Some(lost) = own.take_if(|_| !proposer.is_pending()) {
            self.told.borrow_mut().insert(lost, false);
        }
        if let Some(Proposal {
            ballot,
            value: Some(value),
        }) = summary.missing_commit.clone()
        {
            self.commit(ballot, value).await?;
        }
        let (ballot, value) = match next {
            Next::Unknown => panic!("no two proposers share an id"),
            Next::Clear => return self.propose(ballot, None).await.and(None),
            Next::Applied(value) => {
                self.recovered.set(self.recovered.get() + 1);
                (value.origin, value)
            }
            Next::Finish(value) => (
                self.propose(ballot, Some(value.clone()))
                    .await
                    .map(|()| ballot)?,
                value,
            ),
            Next::Evaluate => {
                let is_short =
                    summary.is_uniform && promises.iter().all(|(_, rows)| *rows == promises[0].1);
                let rows = if is_short {
                    promises[0].1.clone()
                } else {
                    self.round(|acceptor| Some(acceptor.rows.clone()))
                        .await?
                        .into_iter()
                        .flatten()
                        .collect()
                };
                if !writes {
                    if !(is_short && summary.is_settled()) {
                        self.propose(ballot, None).await?;
                    }
                    assert!(
                        rows.is_superset(&before),
                        "a read misses a value that was decided before it"
                    );
                    return Some(());
                }
                let value = Value::new(ballot, id, &PartitionUpdate::default());
                proposer.propose(&value);
                *own = Some(ballot);
                assert!(
                    self.read.borrow_mut().insert(ballot, rows).is_none(),
                    "two majorities promised one ballot"
                );
                (
                    self.propose(ballot, Some(value.clone()))
                        .await
                        .map(|()| ballot)?,
                    value,
                )
            }
        };
        let is_own = proposer.owns(&value);
        if is_own {
            self.told.borrow_mut().insert(value.origin, true);
        }
        self.commit(ballot, value).await;
        is_own.then_some(())
    }

    async fn client(self: Rc<Self>, id: ProposerId) {
        loop {
            let (mut proposer, mut own, writes) =
                (Proposer::default(), None, !self.rng.borrow_mut().one_in(3));
            // Some requests are abandoned.
            while self
                .attempt(id, &mut proposer, &mut own, writes)
                .await
                .is_none()
                && !self.rng.borrow_mut().one_in(10)
            {
                self.delay().await;
            }
            self.delay().await;
        }
    }
}

#[test]
fn each_decided_value_has_read_all_before_it_and_its_proposer_is_told_the_truth() {
    let (mut applied, mut lost, mut recovered) = (0, 0, 0);
    let is_covered = test_seeds::cover_or_asked("MESSINA_PAXOS_SEEDS", 0..20, |seed| {
        run(async {
            let world = Rc::new(World {
                acceptors: RefCell::new(
                    (0..3 + seed % 2 * 2).map(|_| Acceptor::default()).collect(),
                ),
                rng: RefCell::new(SeededRng::new(seed)),
                tasks: TaskGroup::new("model"),
                clock: Cell::new(1),
                accepts: RefCell::default(),
                decided: RefCell::default(),
                read: RefCell::default(),
                told: RefCell::default(),
                recovered: Cell::new(0),
            });
            for id in 0..3 {
                world
                    .tasks
                    .spawn("client", Rc::clone(&world).client(ProposerId(id)))
                    .unwrap();
            }
            let ended = tokio::time::timeout(Duration::from_secs(30), world.tasks.panicked()).await;
            assert!(ended.is_err(), "seed {seed}: {ended:?}");
            let decided = world.decided.borrow();
            for origin in decided.iter() {
                assert!(
                    world.read.borrow()[origin]
                        .iter()
                        .eq(decided.range(..origin)),
                    "seed {seed}: {origin:?} read other values"
                );
            }
            for (origin, is_applied) in world.told.borrow().iter() {
                assert_eq!(
                    decided.contains(origin),
                    *is_applied,
                    "seed {seed}: {origin:?}"
                );
                applied += usize::from(*is_applied);
                lost += usize::from(!*is_applied);
            }
            recovered += world.recovered.get();
        });
        applied > 0 && lost > 0 && recovered > 0
    });
    assert!(
        is_covered,
        "{applied} applied, {lost} lost, {recovered} recovered"
    );
}

#[test]
fn a_proposal_of_an_unknown_format_is_not_read_as_absent() {
    let value = Value::new(
        Ballot(WriteTime(7)),
        ProposerId(1),
        &PartitionUpdate::default(),
    );
    let proposal = Proposal {
        ballot: Ballot(WriteTime(9)),
        value: Some(value),
    };
    let row =
        state_row::take(&mut state_row::accept(&proposal, &AcceptorState::default())).unwrap();
    assert_eq!(
        state_row::parse(row.as_ref(), ProposerId(1))
            .unwrap()
            .accepted
            .as_ref(),
        Some(&proposal)
    );
    let mut bytes = row.as_bytes().to_vec();
    let format = bytes.len() - proposal.value_bytes().len();
    bytes[format] = 200;
    let later = RowBuf::parse(&bytes).unwrap();
    assert_eq!(
        state_row::parse(later.as_ref(), ProposerId(1)),
        Err(node_paxos::FormatError::Unknown(200))
    );
}

/// An acceptor that has promised ballot 9.
fn promised() -> AcceptorState {
    AcceptorState {
        promised: Ballot(WriteTime(9)),
        ..AcceptorState::default()
    }
}

#[test]
#[should_panic(expected = "promises rise")]
fn a_ballot_is_not_promised_twice() {
    drop(state_row::promise(Ballot(WriteTime(9)), &promised()));
}

#[test]
#[should_panic(expected = "an acceptor keeps its promises")]
fn a_proposal_below_a_promise_is_not_stored() {
    let proposal = Proposal {
        ballot: Ballot(WriteTime(8)),
        value: None,
    };
    drop(state_row::accept(&proposal, &promised()));
}
