//! One seed: a machine, several runs of a node on it, clients, crashes, and what every run must find.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use backend_memory::{EngineKind, Fault, Operation};
use messina_sim::engines::Engines;
use node_env::files::{Crash, Fault as FileFault, SyncFault, WriteFault};
use node_env::{Clock as _, FastPaths, InjectedBugs, Rng, SeededRng, SyncPoint, TaskGroup};

use crate::actor::{Actor, Faults, Stop};
use crate::machine::{Machine, Node, run};
use crate::verify::{verify_group0_log, verify_rows, verify_schema};
use crate::world::{Coverage, KEYSPACE, Workload, World};

/// The parameters of a scenario.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScenarioConfig {
    pub(crate) seed: u64,
    /// `None` leaves the engine to the seed.
    pub(crate) engine: Option<EngineKind>,
    pub(crate) runs: u32,
    /// A sync that does nothing.
    pub(crate) ignored: Option<SyncPoint>,
    /// Rules that the storage does not keep.
    pub(crate) bugs: InjectedBugs,
    pub(crate) fast_paths: FastPaths,
    /// How long a wall clock that has jumped must keep to its new time until the node follows it.
    pub(crate) clock_jump_timeout: Duration,
    pub(crate) workload: Workload,
    /// Whether files of the logs are damaged while the node is down.
    pub(crate) corrupts_logs: bool,
    /// Whether statements, answers and the ends of runs are printed.
    pub(crate) is_verbose: bool,
}

impl ScenarioConfig {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            engine: None,
            runs: 7,
            ignored: None,
            bugs: InjectedBugs::NONE,
            fast_paths: FastPaths::ENABLED,
            clock_jump_timeout: Duration::from_secs(600),
            workload: Workload::Mixed,
            corrupts_logs: false,
            is_verbose: false,
        }
    }
}

/// The result of a scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ScenarioResult {
    /// A hash of every statement, answer and byte on the disk.
    pub(crate) trace: u64,
    /// Answers that clients got.
    pub(crate) responses: u64,
    /// What it was about.
    pub(crate) coverage: Coverage,
    /// Names of the syncs that were asked for.
    pub(crate) syncs: BTreeSet<&'static str>,
}

/// How a run ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// As soon as everything was read: what was read must have been durable.
    Immediately,
    /// At some moment.
    Moment,
    /// At some change of a file.
    FileChange(u64),
    /// At some operation of the engine.
    EngineOperation(Operation, u64),
    /// At some moment, after something has failed.
    TransientFault(TransientFault),
    /// By a stop in good order.
    Stop,
}

/// What fails once while the machine stays up, after so many others of its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TransientFault {
    Sync(u64),
    /// A write to a log, after so many bytes.
    Write(u64, usize),
    /// So many more bytes fit into the files, until the end of the run.
    FullFiles(u64),
    EngineIo(Operation, u64),
    EngineFull(Operation, u64),
}

/// By how much the time of a node may be wrong: wall clocks are set back and forth by some seconds while it is down.
const CLOCK_ERROR_S: i64 = 30;

pub(crate) struct Scenario {
    pub(crate) machine: Machine,
    pub(crate) world: Rc<RefCell<World>>,
    pub(crate) rng: SeededRng,
    /// In which run the logs of a generation were written.
    pub(crate) runs: BTreeMap<u32, u32>,
    corrupts_logs: bool,
}

/// Runs a scenario.
///
/// # Errors
/// What must not be, in words.
pub(crate) fn run_scenario(config: ScenarioConfig) -> Result<ScenarioResult, String> {
    run(config.seed, async {
        let mut scenario = Scenario {
            machine: Machine::new(config.seed),
            world: Rc::default(),
            rng: SeededRng::new(config.seed).fork("story"),
            runs: BTreeMap::new(),
            corrupts_logs: config.corrupts_logs,
        };
        {
            let mut world = scenario.world.borrow_mut();
            world.is_verbose = config.is_verbose;
            world.workload = config.workload;
        }
        let of_seed = Engines::of_seed(config.seed).of_node(1);
        scenario.machine.engine = config.engine.unwrap_or(of_seed);
        // The corruption of logs knows only the offsets of plain segments.
        if !config.corrupts_logs {
            scenario.machine.choose_keyring(config.seed);
        }
        scenario.machine.bugs = config.bugs;
        scenario.machine.fast_paths = config.fast_paths;
        scenario.machine.clock_jump_timeout = config.clock_jump_timeout;
        if let Some(point) = config.ignored {
            scenario.machine.sim.files.ignore_sync(point);
        }
        for run_index in 0..config.runs {
            scenario
                .run_node(run_index)
                .await
                .map_err(|why| format!("run {run_index}: {why}"))?;
        }
        scenario
            .verify_final()
            .await
            .map_err(|why| format!("at the end: {why}"))?;
        let mut world = scenario.world.borrow_mut();
        let files = scenario.machine.sim.files.trace_hash();
        world.trace.add(&format!("{files:x}"));
        Ok(ScenarioResult {
            trace: world.trace.0,
            responses: world.answered,
            coverage: world.coverage,
            syncs: scenario
                .machine
                .sim
                .files
                .sync_counts()
                .into_keys()
                .collect(),
        })
    })
}

impl Scenario {
    /// Boots a node, looks whether everything is there, lets clients act, and ends it.
    async fn run_node(&mut self, run_index: u32) -> Result<(), String> {
        self.world.borrow_mut().run_index = run_index;
        self.interrupted_boots().await;
        while run_index > 0 && self.rng.one_in(4) {
            self.boot_with_fault().await?;
        }
        let node = if self.corrupts_logs {
            self.boot_on_corrupt_logs().await?
        } else {
            self.boot().await?
        };
        let end = match self.rng.below(10) {
            0 if run_index > 0 => End::Immediately,
            0..4 => End::Moment,
            4..7 => End::FileChange(self.rng.below(250)),
            7 => End::TransientFault(self.transient_fault()),
            8 => {
                let operations = [Operation::Put, Operation::Install, Operation::Compact];
                let operation = operations[self.rng.index(operations.len())];
                End::EngineOperation(operation, self.rng.below(12))
            }
            _ => End::Stop,
        };
        if self.world.borrow().is_verbose {
            println!(
                "run {run_index}: {} shards, ends {end:?}",
                node.shards.len()
            );
        }
        for slot in &mut self.world.borrow_mut().tables {
            if let Some(table) = &mut slot.table {
                table.has_one_shard = node.shards.len() == 1;
            }
        }
        self.verify_node(&node, run_index == 0).await?;
        if end != End::Immediately {
            self.act(&node, end).await?;
        }
        self.end(node, end).await
    }

    fn transient_fault(&mut self) -> TransientFault {
        let operations = [Operation::Put, Operation::Install, Operation::Compact];
        let operation = operations[self.rng.index(operations.len())];
        match self.rng.below(6) {
            0 | 1 => TransientFault::Sync(self.rng.below(40)),
            2 => TransientFault::Write(self.rng.below(40), self.rng.index(600)),
            3 => TransientFault::FullFiles(self.rng.below(100_000)),
            4 => TransientFault::EngineIo(operation, self.rng.below(12)),
            _ => TransientFault::EngineFull(operation, self.rng.below(12)),
        }
    }

    fn inject_fault(&self, transient_fault: TransientFault) {
        let (files, disk) = (&self.machine.sim.files, &self.machine.disk);
        match transient_fault {
            TransientFault::Sync(skip) => {
                files.inject(FileFault::Sync(None, SyncFault::Fail), skip)
            }
            TransientFault::Write(skip, bytes) => {
                let torn = FileFault::Write("/log/".to_owned(), WriteFault::Torn { bytes });
                files.inject(torn, skip);
            }
            TransientFault::FullFiles(more) => files.set_quota(Some(files.used() + more)),
            TransientFault::EngineIo(operation, skip) => disk.inject(operation, skip, Fault::Io),
            TransientFault::EngineFull(operation, skip) => {
                disk.inject(operation, skip, Fault::NoSpace)
            }
        }
    }

    pub(crate) async fn boot(&mut self) -> Result<Node, String> {
        let shards = u32::try_from(1 + self.rng.below(4)).unwrap();
        let booted = tokio::time::timeout(Duration::from_secs(120), self.machine.boot(shards));
        match booted.await {
            Ok(Ok(node)) => Ok(node),
            Ok(Err(error)) => Err(format!(
                "the node does not start with {shards} shards: {error}"
            )),
            Err(_) => Err(format!(
                "the node takes too long to start with {shards} shards"
            )),
        }
    }

    /// Some starts are cut short.
    async fn interrupted_boots(&mut self) {
        while self.rng.one_in(3) {
            let changes = self.rng.below(60);
            self.machine.sim.files.go_down_after(changes);
            let shards = u32::try_from(1 + self.rng.below(4)).unwrap();
            let booted = tokio::time::timeout(Duration::from_secs(120), self.machine.boot(shards));
            let node = booted.await.ok().and_then(Result::ok);
            self.world.borrow_mut().coverage.starts_interrupted += u64::from(node.is_none());
            if node.is_some() {
                // What was replayed is on its way to the engine.
                tokio::time::sleep(Duration::from_micros(self.rng.below(15_000))).await;
            }
            self.crash(node).await;
        }
    }

    /// Files or engine fail while the node starts: it starts all the same, or it ends with a reason.
    async fn boot_with_fault(&mut self) -> Result<(), String> {
        let transient_fault = match self.transient_fault() {
            // A start makes few changes.
            TransientFault::Sync(skip) => TransientFault::Sync(skip % 12),
            TransientFault::Write(skip, bytes) => TransientFault::Write(skip % 4, bytes),
            TransientFault::FullFiles(more) => TransientFault::FullFiles(more / 2),
            other => other,
        };
        self.inject_fault(transient_fault);
        let shards = u32::try_from(1 + self.rng.below(4)).unwrap();
        let booted = tokio::time::timeout(Duration::from_secs(120), self.machine.boot(shards));
        let node = match booted.await {
            Ok(booted) => booted.ok(),
            Err(_) => return Err(format!("a start hangs after {transient_fault:?}")),
        };
        self.world.borrow_mut().coverage.starts_failed += u64::from(node.is_none());
        if let Some(node) = &node {
            tokio::time::sleep(Duration::from_micros(self.rng.below(15_000))).await;
            if let Some(panic) = node.panicked().await {
                return Err(format!("{transient_fault:?} at a start: {panic}"));
            }
        }
        self.machine.sim.files.set_quota(None);
        self.crash(node).await;
        Ok(())
    }

    async fn crash(&mut self, node: Option<Node>) {
        let micros = i64::try_from(self.rng.below(5_000_000)).unwrap();
        match self.rng.below(4) {
            // Wall clocks are set back, too.
            0 => self.machine.sim.clock.jump_wall_micros(-micros),
            // It takes a while until the machine is there again, and tombstones may go.
            1 | 2 => self.machine.sim.clock.jump_wall_micros(5 * micros),
            _ => {}
        }
        let seed = self.rng.next_u64();
        let how = if self.rng.one_in(3) {
            Crash::Process
        } else {
            Crash::Power { seed }
        };
        self.machine.crash(node, how, seed).await;
    }

    async fn actor(&mut self, node: &Node, name: &str) -> Result<Actor, String> {
        let shard = self.rng.index(node.shards.len());
        let client = node
            .connect(shard)
            .await
            .map_err(|error| error.to_string())?;
        Ok(Actor {
            world: Rc::clone(&self.world),
            client,
            rng: self.rng.fork(name),
            number: (0, 1),
            faults: Faults::None,
            node: node.shared.clone(),
            prepared: BTreeMap::new(),
        })
    }

    /// What must be there is there, on every shard.
    async fn verify_node(&mut self, node: &Node, is_first: bool) -> Result<(), String> {
        let describe = |stop: Stop| match stop {
            Stop::Failed(text) => text,
            Stop::Down => "no answer".to_owned(),
            Stop::Unknown(code) => format!("{code:?}"),
        };
        let mut actor = self.actor(node, "look").await?;
        if is_first {
            let text = format!(
                "CREATE KEYSPACE {KEYSPACE} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}}"
            );
            actor
                .request_ok(&text, &messina_tests::client::one())
                .await
                .map_err(describe)?;
        }
        for shard in 0..node.shards.len() {
            actor.client = node
                .connect(shard)
                .await
                .map_err(|error| error.to_string())?;
            verify_schema(&mut actor).await.map_err(describe)?;
        }
        let length = self.machine.options.group0.log_retention;
        verify_group0_log(&mut actor, length)
            .await
            .map_err(describe)?;
        verify_rows(&mut actor).await.map_err(describe)
    }

    /// Clients act, the storage flushes, until the run ends.
    async fn act(&mut self, node: &Node, end: End) -> Result<(), String> {
        let clients = i32::try_from(1 + self.rng.below(6)).unwrap();
        let run_ends = {
            let mut world = self.world.borrow_mut();
            world.acts = 0;
            world.acts_max = 10 + self.rng.below(80);
            Rc::clone(&world.run_ends)
        };
        let acting = TaskGroup::new("clients");
        for number in 0..clients {
            let name = format!("client {number} of {}", self.world.borrow().next);
            let mut actor = self.actor(node, &name).await?;
            actor.number = (number, clients);
            actor.faults = match end {
                End::Immediately | End::Moment | End::Stop => Faults::None,
                End::FileChange(_) | End::EngineOperation(..) => Faults::Planned,
                End::TransientFault(_) => Faults::Errors,
            };
            acting.spawn(name, actor.run()).unwrap();
        }
        match end {
            End::Immediately | End::Moment | End::Stop => {}
            End::TransientFault(transient_fault) => self.inject_fault(transient_fault),
            End::FileChange(changes) => self.machine.sim.files.go_down_after(changes),
            End::EngineOperation(operation, skip) => {
                let seed = self.rng.next_u64();
                self.machine
                    .disk
                    .inject(operation, skip, Fault::Crash { seed });
            }
        }
        let _maintenance = maintenance(node, &self.world, &mut self.rng);
        let watch = watch_clock(node, &self.machine, &self.world, self.rng.fork("clock"));
        let clock = TaskGroup::new("clock");
        clock.spawn("clock", watch).unwrap();
        tokio::select! {
            biased;
            () = run_ends.notified() => {}
            () = all_stopped(&acting) => {}
            () = node.shared.env.fail_stop.ended() => {}
        }
        if let End::Stop = end {
            // Everybody gets the answer that is still due.
            let wait_max = Duration::from_secs(120);
            if tokio::time::timeout(wait_max, all_stopped(&acting))
                .await
                .is_err()
            {
                return Err("a client waits for ever".to_owned());
            }
        } else {
            tokio::time::sleep(Duration::from_micros(self.rng.below(600))).await;
        }
        if let Ok(panic) = tokio::time::timeout(Duration::ZERO, acting.panicked()).await {
            return Err(format!("bug in the scenario itself: {}", panic.text));
        }
        if let Some(panic) = node.panicked().await {
            return Err(format!("a task of the node panicked: {panic}"));
        }
        self.world.borrow_mut().failure.take().map_or(Ok(()), Err)
    }

    async fn end(&mut self, node: Node, end: End) -> Result<(), String> {
        let clock = Arc::clone(&node.shared.env.clock);
        let jump = std::mem::take(&mut self.world.borrow_mut().clock_jump);
        self.machine.sim.clock.jump_wall_micros(-jump);
        match end {
            End::Stop => node.stop().await,
            End::Immediately
            | End::Moment
            | End::TransientFault(_)
            | End::FileChange(_)
            | End::EngineOperation(..) => {
                self.machine.sim.files.set_quota(None);
                self.crash(Some(node)).await;
            }
        }
        self.world.borrow_mut().node_down(clock.expiry_seconds().0);
        self.note_logs();
        Ok(())
    }

    async fn verify_final(&mut self) -> Result<(), String> {
        let node = self.boot().await?;
        self.verify_node(&node, false).await?;
        node.stop().await;
        Ok(())
    }
}

/// Looks at the wall clock each second, as a node does. Now and then that is wrong for some seconds, by an hour or by days,
/// and the time that the node goes by must stay right.
fn watch_clock(
    node: &Node,
    machine: &Machine,
    world: &Rc<RefCell<World>>,
    mut rng: SeededRng,
) -> impl Future<Output = ()> + 'static {
    const HOUR: i64 = 3_600_000_000;
    let (clock, wall) = (
        Arc::clone(&node.shared.env.clock),
        Arc::clone(&machine.sim.clock),
    );
    let world = Rc::clone(world);
    async move {
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            clock.follow_wall();
            let jump = world.borrow().clock_jump;
            let right = (wall.wall_micros() - jump).div_euclid(1_000_000);
            let seconds = clock.expiry_seconds().0 - right;
            if seconds.abs() > CLOCK_ERROR_S {
                let why =
                    format!("the node's time is wrong by {seconds} s after a jump of {jump} µs");
                return world.borrow_mut().fail(why);
            }
            let next = match jump {
                0 if rng.one_in(3) => {
                    let hours = i64::try_from(rng.between(1, 500)).unwrap();
                    if rng.one_in(2) {
                        hours * HOUR
                    } else {
                        -hours * HOUR
                    }
                }
                0 => 0,
                _ if rng.one_in(3) => {
                    world.borrow_mut().coverage.clock_jumps += 1;
                    0
                }
                jump => jump,
            };
            wall.jump_wall_micros(next - jump);
            world.borrow_mut().clock_jump = next;
        }
    }
}

async fn all_stopped(clients: &TaskGroup) {
    while !clients.running().is_empty() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Soon, and now and then late.
async fn random_delay(rng: &mut SeededRng, late: Duration) {
    let micros = if rng.one_in(30) {
        rng.between(60_000, u64::try_from(late.as_micros()).unwrap())
    } else {
        rng.between(500, 40_000)
    };
    tokio::time::sleep(Duration::from_micros(micros)).await;
}

/// Flushes and cleans up at odd moments, all at once, until it is dropped.
fn maintenance(node: &Node, world: &Rc<RefCell<World>>, rng: &mut SeededRng) -> TaskGroup {
    let maintenance = TaskGroup::new("upkeep");
    let stores = node.shards.iter().map(|shard| shard.replica.store());
    for (slot_index, store) in stores.chain([&node.local]).enumerate() {
        let (store, mut rng) = (store.clone(), rng.fork(&format!("flushes {slot_index}")));
        let world = Rc::clone(world);
        let flushes = async move {
            loop {
                random_delay(&mut rng, Duration::from_secs(20)).await;
                let quiet_until = world.borrow().quiet_until;
                if let Some(moment) = quiet_until
                    && !rng.one_in(4)
                {
                    tokio::time::sleep_until(moment).await;
                }
                // What fails here is found by the reads.
                drop(store.flush().await);
            }
        };
        maintenance
            .spawn(format!("flushes {slot_index}"), flushes)
            .unwrap();
    }
    let (storage, mut rng) = (node.shared.storage.clone(), rng.fork("clean-ups"));
    if world.borrow().workload == Workload::FlushesDuringGc {
        let clean_ups = flush_during_gc(node, &world.borrow(), rng);
        maintenance.spawn("clean-ups", clean_ups).unwrap();
        return maintenance;
    }
    let clean_ups = async move {
        loop {
            random_delay(&mut rng, Duration::from_millis(500)).await;
            drop(storage.purge_tombstones().await);
        }
    };
    maintenance.spawn("clean-ups", clean_ups).unwrap();
    maintenance
}

/// Starts tombstone GC after each deletion, and flushes a few of its steps later. GC runs at no
/// other time, so that the tombstones that are due are still there.
fn flush_during_gc(
    node: &Node,
    world: &World,
    mut rng: SeededRng,
) -> impl Future<Output = ()> + use<> {
    let (storage, deleted) = (node.shared.storage.clone(), Rc::clone(&world.deleted));
    let stores = node.shards.iter().map(|shard| shard.replica.store());
    let stores = Vec::from_iter(stores.cloned());
    async move {
        loop {
            // A pause ends in a flush too, since a late write in a memtable keeps tombstones.
            let deletion = tokio::time::timeout(Duration::from_secs(1), deleted.notified()).await;
            let purge = async {
                if deletion.is_ok() {
                    drop(storage.purge_tombstones().await);
                }
            };
            let flush = async {
                tokio::time::sleep(Duration::from_micros(rng.below(4_000))).await;
                for store in &stores {
                    drop(store.flush().await);
                }
            };
            tokio::join!(biased; purge, flush);
        }
    }
}
