//! The clients of the workload of transactions.
//!
//! A transaction takes milliseconds and a fault seconds, so a steady load would be dear, and would hardly ever be struck midway.
//! These clients mostly rest, and send bursts just before a fault and whenever the tablets change.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::Quorum;
use futures_util::StreamExt as _;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use messina_tests::client::ClientError;
use messina_tests::transactions::{COMMITS, Client, Failure, Response, Setup, Workload};
use node_env::injection::{Action, Parameters, Times};
use node_env::{Rng as _, SeededRng};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::world::{World, random_duration, until};

const BURST_CLIENTS: usize = 5;

/// No further client begins while so many are waiting.
const CLIENTS_MAX: usize = 16;

/// The longest time without a new client.
const REST_MS: u64 = 1_000;

/// About the time of a transaction, from its first lock until it is forgotten.
const TRANSACTION_MS: u64 = 25;

/// A run with fewer commits of several rows has shown nothing.
const COMMITS_MIN: u64 = 4;

const STEPS: [&str; 5] = [
    "transaction_before_prepare",
    "transaction_before_prepare",
    "transaction_before_query",
    "transaction_before_resolve",
    "transaction_before_resolve",
];

/// Delays one step of a transaction at one node, so that reads, faults and changes of tablets meet its locks and records.
pub(crate) fn delay_step(world: &World, rng: &mut SeededRng) {
    let host = world.host(rng.index(world.hosts().len()));
    let Some(node) = host.shared() else { return };
    let longest_ms = if rng.one_in(4) { 2_500 } else { 100 };
    let delay = Action::Delay(random_duration(rng, longest_ms));
    let (point, once) = (STEPS[rng.index(STEPS.len())], Times::Once { skip: 0 });
    tracing::info!(node = %host.address, point, ?delay, "delaying a step");
    let injections = node.env.injections;
    let enabled = injections.enable(point, delay, once, Parameters::new());
    enabled.unwrap();
}

/// The requests that a client sends, one after the other.
#[derive(Clone, Copy)]
enum Job {
    Mixed(usize),
    Transfers(usize),
}

pub(crate) struct Load<'a> {
    pub(crate) setup: Setup,
    world: &'a World,
    workload: RefCell<Rc<Workload>>,
    generation: Cell<i32>,
    rng: RefCell<SeededRng>,
    is_paused: Cell<bool>,
    jobs: RefCell<Vec<Job>>,
    has_jobs: Notify,
    /// The jobs that are queued or running.
    unfinished: Cell<usize>,
}

impl Client for Load<'_> {
    /// As a driver, it avoids the nodes that are down.
    fn run<'a>(&'a self, statement: &'a str) -> LocalBoxFuture<'a, Response> {
        let nodes = self.world.hosts().len();
        let first = self.rng.borrow_mut().index(nodes);
        let is_up = |node: &usize| self.world.host(*node).shared().is_some();
        let node = (first..first + nodes).find(is_up).unwrap_or(first);
        Box::pin(async move {
            let response = self.world.request_rows(node, Quorum, statement).await;
            response.map_err(|error| match (&error, error.code()) {
                (ClientError::Stream(_), _) => Failure::Unknown(error.to_string()),
                (_, Some(ErrorCode::Invalid)) => Failure::Invalid(error.to_string()),
                (_, None | Some(ErrorCode::SyntaxError)) => panic!("{statement}: {error}"),
                (_, Some(_)) => Failure::of_message(error.to_string()),
            })
        })
    }
}

impl<'a> Load<'a> {
    /// It begins paused.
    pub(crate) fn new(world: &'a World, setup: Setup, seed: u64) -> Self {
        Self {
            setup,
            world,
            workload: RefCell::new(Rc::new(Workload::new(setup, 0))),
            generation: Cell::new(0),
            rng: RefCell::new(SeededRng::new(seed).fork("load")),
            is_paused: Cell::new(true),
            jobs: RefCell::default(),
            has_jobs: Notify::new(),
            unfinished: Cell::new(0),
        }
    }

    pub(crate) fn workload(&self) -> Rc<Workload> {
        Rc::clone(&self.workload.borrow())
    }

    fn new_rng(&self) -> SeededRng {
        SeededRng::new(self.rng.borrow_mut().next_u64())
    }

    /// Creates the tables that are missing, and waits until all nodes know that their views are built.
    pub(crate) async fn create_tables(&self) {
        self.setup.create_tables(self).await;
        let are_built = async || {
            self.world.serving().iter().all(|node| {
                let state = node.published.load();
                let [users, teams] = ["users", "teams"].map(|name| state.schema.table("k", name));
                users.zip(teams).is_some_and(|(users, teams)| {
                    let indexes = users.indexes().iter().filter_map(|index| index.table);
                    indexes.chain([teams.id]).all(|id| state.is_view_built(id))
                })
            })
        };
        if self.setup.has_users {
            self.world
                .until("the views are built", Duration::from_millis(50), are_built)
                .await;
        }
    }

    /// Begins a new history, on new rows.
    pub(crate) async fn begin(&self) {
        let generation = self.generation.replace(self.generation.get() + 1);
        let workload = Rc::new(Workload::new(self.setup, generation));
        workload.begin(self).await;
        self.workload.replace(workload);
    }

    fn start(&self, clients: usize, job: Job) {
        if !self.is_paused.get() && self.unfinished.get() < CLIENTS_MAX {
            self.unfinished.update(|count| count + clients);
            self.jobs.borrow_mut().extend(vec![job; clients]);
            self.has_jobs.notify_one();
            if self.new_rng().index(BURST_CLIENTS + 1) < clients {
                delay_step(self.world, &mut self.new_rng());
            }
        }
    }

    /// Starts some clients, and returns while their transactions are in any of their steps.
    pub(crate) async fn start_burst(&self) {
        self.start(BURST_CLIENTS, Job::Mixed(2));
        sleep(random_duration(&mut self.new_rng(), TRANSACTION_MS)).await;
    }

    /// As [`Self::start_burst`], and keeps transfers in flight for about the time of a backup.
    pub(crate) async fn start_transfers(&self) {
        self.start(2, Job::Transfers(12));
        self.start_burst().await;
    }

    async fn run_job(&self, job: Job) {
        let (workload, mut rng) = (self.workload(), self.new_rng());
        let (Job::Mixed(count) | Job::Transfers(count)) = job;
        for _ in (0..count).take_while(|_| !self.is_paused.get()) {
            sleep(Duration::from_millis(rng.below(4))).await;
            match job {
                Job::Mixed(_) => workload.act(self, &mut rng).await,
                Job::Transfers(_) => workload.transfer(self, &mut rng).await,
            }
        }
        self.unfinished.update(|count| count - 1);
    }

    /// Runs the clients until `work` has ended.
    pub(crate) async fn beside<T>(&self, work: impl Future<Output = T>) -> T {
        let (mut clients, mut rng) = (FuturesUnordered::new(), self.new_rng());
        let mut work = Box::pin(work);
        loop {
            clients.extend(self.jobs.take().into_iter().map(|job| self.run_job(job)));
            tokio::select! {
                biased;
                result = &mut work => return result,
                Some(()) = clients.next() => {}
                () = self.has_jobs.notified() => {}
                () = self.world.has_advanced.notified() => {
                    self.start(usize::from(rng.one_in(3)), Job::Mixed(1));
                }
                () = sleep(random_duration(&mut rng, REST_MS)) => self.start(1, Job::Mixed(1)),
            }
        }
    }

    pub(crate) fn resume(&self) {
        self.is_paused.set(false);
    }

    /// Returns when the running requests have ended.
    pub(crate) async fn pause(&self) {
        self.is_paused.set(true);
        let have_ended = async || self.unfinished.get() == 0;
        until("all clients rest", Duration::from_millis(20), have_ended).await;
    }

    /// Goes on until the history has enough commits to mean something. A healed cluster must get there with a few requests.
    async fn require_commits(&self) {
        let (workload, mut rng) = (self.workload(), self.new_rng());
        for _ in 0..20 * COMMITS_MIN {
            if workload.counts().get(COMMITS) >= Some(&COMMITS_MIN) {
                return;
            }
            workload.act(self, &mut rng).await;
            sleep(Duration::from_millis(50)).await;
        }
        panic!("almost nothing commits: {:?}", workload.counts());
    }

    /// Ends the history, and checks it. The faults must be healed.
    pub(crate) async fn finish(&self) {
        self.pause().await;
        self.require_commits().await;
        let workload = self.workload();
        workload.finish(self).await;
        for (what, count) in workload.counts() {
            *self.world.counts.borrow_mut().entry(what).or_default() += count;
        }
    }
}
