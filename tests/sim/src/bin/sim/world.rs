//! The machines of a scenario, which start their nodes again whenever those die, and what must hold of every state.

mod host_damage;
mod tally;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use backend_memory::{EngineKind, MemoryDisk};
use cql_protocol::{OutgoingParameters, Version};
use cql_types::{Consistency, HostId, Uuid, timeuuid_micros};
use messina::boot::{NodeShared, Phase};
use messina_sim::machine::{Client, Machine, Node};
use messina_sim::tablets::{check_tablets, tablets};
use messina_tests::client::{ClientError, Connection, SUPERUSER};
use messina_tests::transactions::Rows;
use node_cluster::ClusterState;
use node_config::Config;
use node_env::files::Crash;
use node_env::{
    Clock as _, Deadline, Files as _, Pause, Rng as _, SeededRng, SimClock, SimFiles, SyncPoint,
    TaskGroup,
};
use node_rpc::simulation::{SimLink, SimNetwork};
use node_storage::{LogId, ShardStore, SyncMode};
use system_tables::system::{group0_history, raft_snapshot_config};
use tokio::io::DuplexStream;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

pub(crate) use host_damage::{HEALING_TIMEOUT, HostDamage};
use tally::Tally;
pub(crate) use tally::TallyGuard;

/// Whatever takes longer hangs: three rounds of the batch log, and a little.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(200);

/// Why a start may fail and be tried again: a node that founds or joins waits for no longer than a change may take, and the
/// others must have noticed the death of a node that it replaces.
const RETRIED: [&str; 2] = ["] timed out", "is up; decommission it"];

/// No scenario has so many machines, those that are gone included.
const MACHINES_MAX: u8 = 64;

const HAS_LEFT: &str = "it has left the cluster";

/// A node that crashes at the end of its decommission learns at its next start that it has left.
const LEFT_WHILE_DOWN: &str = "this node was decommissioned";

/// A machine, as faults and clients reach it.
pub(crate) struct Host {
    pub(crate) address: IpAddr,
    pub(crate) engine: EngineKind,
    pub(crate) requires_lease: bool,
    pub(crate) files: RefCell<SimFiles>,
    pub(crate) disk: RefCell<MemoryDisk>,
    pub(crate) clock: Arc<SimClock>,
    pub(crate) stall: Pause,
    pub(crate) pause: Pause,
    /// When it was killed, or its disk began to fail.
    pub(crate) deaths: RefCell<Vec<Instant>>,
    /// Known once it has served.
    pub(crate) id: Cell<Option<HostId>>,
    /// Whether it was asked to leave.
    pub(crate) is_leaving: Cell<bool>,
    /// Whether it has died for good.
    pub(crate) is_lost: Cell<bool>,
    /// Whether it is to start once more, after the cluster was recovered without it, and has not stopped yet.
    pub(crate) will_return: Cell<bool>,
    pub(crate) revived: Notify,
    /// Whether it runs on an older copy of its disks, and has not been refused yet. The operator then forces its start.
    pub(crate) is_stale: Cell<bool>,
    /// Whether its commit logs were damaged. The operator then starts it without those that it names.
    pub(crate) has_damaged_logs: Cell<bool>,
    /// Some of its data has no other replica, so a replacement is no remedy.
    pub(crate) has_only_copies: Cell<bool>,
    /// Whether it was started by force, and is not repaired yet.
    pub(crate) lacks_writes: Cell<bool>,
    /// Whether its clock is hours wrong.
    pub(crate) has_wrong_clock: Cell<bool>,
    /// Whether its clock was ever hours wrong.
    pub(crate) had_wrong_clock: Cell<bool>,
    /// Whether damage has ever struck where it may have cost a copy of a write.
    pub(crate) was_damaged: Cell<bool>,
    damage: RefCell<Option<HostDamage>>,
    /// Whether the operator has switched automatic repair on.
    has_enabled_auto_repair: Cell<bool>,
    /// Whether it stays down until [`Host::start`].
    is_stopped: Cell<bool>,
    /// Its machine, on the way to or from the caller of [`Host::stop`].
    machine: RefCell<Option<Machine>>,
    started: Notify,
    run_ended: Notify,
    /// Until its next run, the node may end by itself.
    expects_crash: Cell<bool>,
    killed: Notify,
    node: RefCell<Option<Node>>,
    /// The version of the topology and the fence that it has had.
    versions: Cell<(i64, i64)>,
    /// The members in the last state that it has served with.
    known_members: RefCell<BTreeSet<HostId>>,
    /// Whether it is marked out, and has been without knowing of some member.
    has_missed_join: Cell<bool>,
}

/// How the nodes and the keyspace of a scenario are set up.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Variant {
    pub(crate) replication_factor: u8,
    pub(crate) sync: SyncMode,
    /// Whether machines may die for good, with the writes that only they have.
    pub(crate) loses_nodes: bool,
    /// Whether the keyspace is strongly consistent.
    pub(crate) is_strong: bool,
    /// Whether its tables may become strongly consistent at any time, and then need a majority of their replicas.
    pub(crate) converts: bool,
    /// Whether self-healing is on, and nodes stay away for it.
    pub(crate) is_healing: bool,
    /// Whether bits flip, blocks tear and reads fail.
    pub(crate) has_damage: bool,
}

impl Variant {
    pub(crate) const DEFAULT: Self = Self {
        replication_factor: 3,
        sync: SyncMode::Batch,
        loses_nodes: false,
        is_strong: false,
        converts: false,
        is_healing: false,
        has_damage: false,
    };
}

/// How often things have happened in scenarios.
pub(crate) type Counts = BTreeMap<&'static str, u64>;

/// Of the statements that have succeeded.
pub(crate) const STATEMENTS: &str = "statements";

/// Of the transitions that self-healing has begun.
pub(crate) const HEALED: &str = "replicas healed";

pub(crate) struct World {
    pub(crate) variant: Variant,
    pub(crate) network: SimNetwork,
    pub(crate) counts: RefCell<Counts>,
    /// The lowest replication factor that the keyspace has had or was to get.
    pub(crate) least_factor: Cell<u8>,
    /// The number of replicas to which an operator is lowering all tablets.
    pub(crate) coming_factor: Cell<Option<usize>>,
    /// Whether an operator has done something that recovers tablets.
    pub(crate) may_recover_tablets: Cell<bool>,
    /// How many faults have made the links of a node so slow that a request may time out while its connection opens.
    pub(crate) slow_senders: Cell<usize>,
    /// While any is in force, no damage strikes.
    pub(crate) damage_bans: Tally,
    pub(crate) replacements_for_damage: Tally,
    /// The nodes whose snapshots or archives may be damaged; `None` while there are none that will be read.
    pub(crate) damaged_snapshots: RefCell<Option<BTreeSet<HostId>>>,
    /// From the first fault that may have cost a copy of a write, until the last such damage was over.
    pub(crate) damage_period: Cell<Option<(Instant, Instant)>>,
    /// While any is in force, new requests wait.
    pub(crate) request_holds: Tally,
    pub(crate) running_requests: Tally,
    /// The machines that have not left or died for good.
    hosts: RefCell<Vec<Rc<Host>>>,
    /// Machines that were given up and still run, behind a cut that is not healed.
    cut_off: RefCell<BTreeSet<IpAddr>>,
    /// The newest state that any node has published.
    newest: RefCell<Option<Arc<ClusterState>>>,
    /// Notified when that changes.
    pub(crate) has_advanced: Notify,
    /// The transitions that were counted, by id and direction.
    transitions: RefCell<BTreeSet<(Uuid, bool)>>,
    /// Of the group 0 tables, by the id of their state.
    digests: RefCell<BTreeMap<Uuid, u128>>,
    /// The term of each committed entry of the Raft log, by its group and index.
    committed: RefCell<BTreeMap<(Option<Uuid>, i64), i64>>,
}

pub(crate) fn random_duration(rng: &mut SeededRng, most_millis: u64) -> Duration {
    Duration::from_millis(rng.between(1, most_millis))
}

pub(crate) async fn until(what: &str, every: Duration, holds: impl AsyncFn() -> bool) {
    let deadline = Deadline::after(TIMEOUT);
    while !holds().await {
        assert!(!deadline.has_passed(), "timed out waiting until {what}");
        sleep(every).await;
    }
}

/// Stores a master key on a machine, and returns the path of its file.
pub(crate) fn write_key(machine: &Machine, path: &str) -> PathBuf {
    const WHY: SyncPoint = SyncPoint("the key of a simulated machine");
    let path = PathBuf::from(path);
    let (files, directory) = (&machine.sim.files, path.parent().unwrap());
    files.create_dir_all(directory, WHY).unwrap();
    let file = files.create(&path, 0, WHY).unwrap();
    let key = "0123456789abcdef".repeat(4);
    file.write_at(0, key.as_bytes()).unwrap();
    file.sync_data(WHY).unwrap();
    files.sync_dir(directory, WHY).unwrap();
    path
}

/// The cells of an answer that are not null, row after row.
pub(crate) type Cells = Vec<Vec<u8>>;

pub(crate) fn ints<T: FromIterator<i32>>(cells: Cells) -> T {
    cells
        .into_iter()
        .map(|cell| i32::from_be_bytes(cell.try_into().unwrap()))
        .collect()
}

/// The voters of group 0, the outgoing ones included.
pub(crate) fn voters(state: &ClusterState) -> BTreeSet<HostId> {
    let groups = raft_snapshot_config::scan(&*state.system_cache).unwrap();
    let members = groups.into_iter().flat_map(|group| group.rows);
    let voters = members.filter(|member| member.can_vote);
    voters.map(|member| HostId(member.server_id)).collect()
}

fn members(state: &ClusterState) -> BTreeSet<HostId> {
    let hosts = state.topology.present().map(|(id, _)| id);
    hosts.filter(|id| state.topology.is_member(*id)).collect()
}

impl Host {
    /// Whether it may answer alone for replicas that self-healing has moved to a node of which it
    /// does not know. Only a lease rules that out.
    pub(crate) fn may_answer_from_old_data(&self) -> bool {
        !self.requires_lease && self.has_missed_join.get()
    }

    fn note_missed_join(&self, newest: &ClusterState) {
        let is_out = self.id.get().is_some_and(|id| newest.topology.is_out(id));
        let is_unaware = || !members(newest).is_subset(&self.known_members.borrow());
        self.has_missed_join
            .set(is_out && (self.has_missed_join.get() || is_unaware()));
    }

    /// `None` unless it serves.
    pub(crate) fn shared(&self) -> Option<NodeShared> {
        Some(self.node.borrow().as_ref()?.shared.clone())
    }

    /// The store of its system tables; `None` unless it serves.
    pub(crate) fn local_store(&self) -> Option<ShardStore> {
        Some(self.node.borrow().as_ref()?.local.clone())
    }

    /// `None` unless it has damage that is neither healed nor remedied yet.
    pub(crate) fn damage(&self) -> Option<HostDamage> {
        self.damage.borrow().clone()
    }

    pub(crate) fn set_damage(&self, damage: Option<HostDamage>) {
        self.damage.replace(damage);
    }

    /// In the running node, and for its later starts.
    pub(crate) fn enable_auto_repair(&self) {
        self.has_enabled_auto_repair.set(true);
        if let Some(node) = self.shared() {
            let mut config = Config::clone(&node.config.load());
            config.options.auto_repair_enabled = true;
            node.config.publish(config);
        }
    }

    /// Whether it stays down until [`Host::start`].
    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.get()
    }

    /// The client's end of a new connection that takes so many bytes without waiting.
    pub(crate) async fn pipe(&self, shard: usize, bytes: usize) -> DuplexStream {
        let pipe = self
            .pause
            .clone()
            .scope(async { Some(self.node.borrow().as_ref()?.pipe(shard, bytes)) })
            .await;
        // A node that is down is a connection without another end.
        pipe.unwrap_or_else(|| tokio::io::duplex(1).0)
    }

    /// A new connection, of a role whose password is its name if there are logins.
    pub(crate) async fn log_in(&self, shard: usize, role: &str) -> Result<Client, ClientError> {
        Connection::start(self.pipe(shard, 64 << 10).await, Version::V4, None)
            .await?
            .log_in(role, role)
            .await
    }

    pub(crate) fn expect_crash(&self) {
        self.expects_crash.set(true);
        self.deaths.borrow_mut().push(Instant::now());
    }

    /// Flushes and purges, if it serves and is quick about it.
    pub(crate) async fn purge(&self) {
        let purging = self.node.borrow().as_ref().map(Node::purge);
        if let Some(purging) = purging {
            let purged = timeout(Duration::from_secs(1), purging).await;
            tracing::info!(node = %self.address, ?purged, "purged");
        }
    }

    /// Flushes its shards, and perhaps its system tables, if it serves and is quick about it.
    pub(crate) async fn flush(&self, has_system_tables: bool) {
        let mut stores = Vec::from_iter(self.local_store().filter(|_| has_system_tables));
        if let Some(node) = &*self.node.borrow() {
            stores.extend(node.shards.iter().map(|it| it.replica.store().clone()));
        }
        for store in stores {
            let _may_fail = timeout(Duration::from_secs(1), store.flush()).await;
        }
    }

    /// Kills the node, and lends its machine until [`Host::start`].
    pub(crate) async fn stop(&self) -> Machine {
        self.is_stopped.set(true);
        self.kill();
        let has_stopped = async || self.machine.borrow().is_some();
        until("a node has stopped", Duration::from_millis(5), has_stopped).await;
        self.machine.take().unwrap()
    }

    /// Starts the node again, on the disks that the machine has now.
    pub(crate) fn start(&self, machine: Machine) {
        self.files.replace(machine.sim.files.clone());
        self.disk.replace(machine.disk.clone());
        if self.is_stale.get() {
            self.versions.take();
        }
        self.machine.replace(Some(machine));
        self.is_stopped.set(false);
        self.started.notify_one();
    }

    /// Sets the option that a refusal to start names, if the operator expects that refusal.
    fn override_refusal(&self, why: &str, machine: &mut Machine) -> bool {
        let value_of = |flag| why.split_once(flag)?.1.split(' ').next();
        // No repair would follow if damage had cost the log.
        let may_skip_log =
            self.has_damaged_logs.get() && self.damage().is_none_or(|known| !known.may_lose_writes);
        let saves_only_copies =
            self.has_only_copies.get() && why.contains("If its data has no other replica");
        let force_start = &mut machine.options.config.options.force_start;
        if let Some(code) = value_of("--force-start ")
            && (self.is_stale.take() || force_start.is_some())
        {
            *force_start = Some(code.to_owned());
        } else if let Some(log) = value_of("--start-without-commitlog ")
            && (may_skip_log || saves_only_copies)
        {
            machine
                .options
                .storage
                .start_without
                .push(LogId::parse(log).unwrap());
        } else {
            return false;
        }
        true
    }

    /// Runs an operator's call in the node. `None` unless that serves from its beginning to its end, which comes in time.
    pub(crate) async fn call<T>(
        &self,
        limit: Duration,
        call: impl AsyncFnOnce(NodeShared) -> T,
    ) -> Option<T> {
        let node = self.shared().filter(|_| !self.expects_crash.get())?;
        tokio::select! {
            biased;
            () = self.run_ended.notified() => None,
            result = timeout(limit, call(node)) => result.ok(),
        }
    }

    /// Also while it starts.
    pub(crate) fn kill(&self) {
        self.expect_crash();
        self.killed.notify_waiters();
    }
}

impl World {
    /// All nodes start at once.
    pub(crate) fn start(
        seed: u64,
        nodes: u8,
        variant: Variant,
        set_up: impl Fn(Machine) -> Machine,
        tasks: &TaskGroup,
    ) -> Rc<Self> {
        let rng = SeededRng::new(seed);
        let network = SimNetwork::new(rng.fork("network"));
        let world = Rc::new(Self {
            variant,
            network,
            counts: RefCell::default(),
            least_factor: Cell::new(variant.replication_factor),
            coming_factor: Cell::new(None),
            may_recover_tablets: Cell::new(false),
            slow_senders: Cell::new(0),
            damage_bans: Tally::default(),
            replacements_for_damage: Tally::default(),
            damaged_snapshots: RefCell::default(),
            damage_period: Cell::new(None),
            request_holds: Tally::default(),
            running_requests: Tally::default(),
            hosts: RefCell::default(),
            cut_off: RefCell::default(),
            newest: RefCell::default(),
            has_advanced: Notify::new(),
            transitions: RefCell::default(),
            digests: RefCell::default(),
            committed: RefCell::default(),
        });
        for number in 1..=nodes {
            let machine = set_up(Machine::in_network(&world.network, number, seed));
            // Only some seeds, so that those which have found a bug replay as they did.
            machine.disk.miss_cache_every((seed % 8 == 4).then_some(7));
            world.add(machine, rng.fork(&format!("machine {}", number - 1)), tasks);
        }
        world
    }

    /// Starts one more machine.
    pub(crate) fn add(
        self: &Rc<Self>,
        machine: Machine,
        rng: SeededRng,
        tasks: &TaskGroup,
    ) -> Rc<Host> {
        let host = Rc::new(Host {
            address: machine.options.identity.listen_address,
            engine: machine.engine,
            requires_lease: machine.options.balancing.requires_lease,
            files: RefCell::new(machine.sim.files.clone()),
            disk: RefCell::new(machine.disk.clone()),
            clock: Arc::clone(&machine.sim.clock),
            stall: machine.stall.clone(),
            pause: Pause::default(),
            deaths: RefCell::default(),
            id: Cell::new(None),
            is_leaving: Cell::new(false),
            is_lost: Cell::new(false),
            will_return: Cell::new(false),
            revived: Notify::new(),
            is_stale: Cell::new(false),
            has_damaged_logs: Cell::new(false),
            has_only_copies: Cell::new(false),
            lacks_writes: Cell::new(false),
            has_wrong_clock: Cell::new(false),
            had_wrong_clock: Cell::new(false),
            was_damaged: Cell::new(false),
            damage: RefCell::default(),
            has_enabled_auto_repair: Cell::new(false),
            is_stopped: Cell::new(false),
            machine: RefCell::default(),
            started: Notify::new(),
            run_ended: Notify::new(),
            expects_crash: Cell::new(false),
            killed: Notify::new(),
            node: RefCell::default(),
            versions: Cell::default(),
            known_members: RefCell::default(),
            has_missed_join: Cell::new(false),
        });
        self.hosts.borrow_mut().push(Rc::clone(&host));
        let (world, running) = (Rc::clone(self), Rc::clone(&host));
        let running = async move { world.keep_running(&running, machine, rng).await };
        tasks.spawn("machine", running).unwrap();
        host
    }

    /// A machine dies for good.
    pub(crate) fn lose(&self, host: &Host) {
        host.is_lost.set(true);
        self.forget(host);
        host.kill();
    }

    /// A machine is cut off for good, also from those that come later. It runs until it crashes, or
    /// until [`World::end_cut_off`].
    pub(crate) fn cut_off(&self, host: &Host) {
        host.is_lost.set(true);
        self.forget(host);
        host.expect_crash();
        self.cut_off.borrow_mut().insert(host.address);
        self.renew_cuts();
    }

    pub(crate) fn is_cut_off(&self, host: &Host) -> bool {
        self.cut_off.borrow().contains(&host.address)
    }

    pub(crate) fn end_cut_off(&self, host: &Host) {
        self.cut_off.borrow_mut().remove(&host.address);
        host.kill();
    }

    fn renew_cuts(&self) {
        for address in self.cut_off.borrow().iter().copied() {
            let all = (1..=MACHINES_MAX).map(|last| IpAddr::V4(Ipv4Addr::new(127, 0, 0, last)));
            for other in all.filter(|other| *other != address) {
                self.network.set_cut(address, other, true);
            }
        }
    }

    /// Machines die together, with the states that only they have.
    pub(crate) fn lose_majority(&self, dead: &[Rc<Host>]) {
        for host in dead {
            host.will_return.set(true);
            self.lose(host);
        }
        let states = self.serving().into_iter().map(|node| node.published.load());
        self.newest
            .replace(states.max_by_key(|state| timeuuid_micros(&state.newest_change())));
    }

    fn forget(&self, host: &Host) {
        self.hosts
            .borrow_mut()
            .retain(|other| !std::ptr::eq(&**other, host));
    }

    /// Whether a machine has neither left nor died for good.
    pub(crate) fn has(&self, host: &Host) -> bool {
        self.hosts
            .borrow()
            .iter()
            .any(|other| std::ptr::eq(&**other, host))
    }

    /// The machines of the moment; nodes are numbered by their place here.
    pub(crate) fn hosts(&self) -> Vec<Rc<Host>> {
        self.hosts.borrow().clone()
    }

    /// Numbers wrap around, because machines may have gone since one was chosen.
    pub(crate) fn host(&self, node: usize) -> Rc<Host> {
        let hosts = self.hosts.borrow();
        Rc::clone(&hosts[node % hosts.len()])
    }

    pub(crate) fn serving(&self) -> Vec<NodeShared> {
        self.hosts()
            .iter()
            .filter_map(|host| host.shared())
            .collect()
    }

    /// An operation may wait for the healing of a replica, which has a bound of its own.
    pub(crate) fn extend_deadline(&self, deadline: &mut Deadline) {
        let is_healing = |known: HostDamage| known.struck_at.elapsed() < HEALING_TIMEOUT;
        if (self.hosts().iter()).any(|host| host.damage().is_some_and(is_healing)) {
            *deadline = Deadline::after(TIMEOUT);
        }
    }

    /// As [`until`], but the time in which damage heals does not count.
    pub(crate) async fn until(&self, what: &str, every: Duration, holds: impl AsyncFn() -> bool) {
        let mut deadline = Deadline::after(TIMEOUT);
        while !holds().await {
            self.extend_deadline(&mut deadline);
            assert!(!deadline.has_passed(), "timed out waiting until {what}");
            sleep(every).await;
        }
    }

    /// Whether some node is damaged, or is being replaced for that.
    pub(crate) fn is_damaged(&self) -> bool {
        let is_damaged = |host: &Rc<Host>| host.damage.borrow().is_some();
        self.hosts.borrow().iter().any(is_damaged) || !self.replacements_for_damage.is_zero()
    }

    /// Does what the refusal of a join asks for, if faults have put the clocks apart. Returns whether it has.
    fn synchronize_clocks(&self, refusal: &str) -> bool {
        let hosts = self.hosts();
        if !refusal.contains("synchronize the clocks and restart it") {
            return false;
        }
        // A procedure that sets a clock wrong also corrects it. Only while a node is missing can the others fail to outvote it.
        if hosts.iter().any(|host| host.has_wrong_clock.get()) {
            return !self.replacements_for_damage.is_zero();
        }
        // The group 0 tables may have the latest time already, so no clock goes back.
        let times = Vec::from_iter(hosts.iter().map(|host| host.clock.wall_micros()));
        let latest = times.iter().copied().max().unwrap();
        tracing::info!("operator: synchronizing the clocks");
        for (host, time) in hosts.iter().zip(times) {
            host.clock.jump_wall_micros(latest - time);
            host.shared().inspect(|node| node.env.clock.trust_wall());
        }
        true
    }

    /// A node that takes itself for the leader of group 0.
    pub(crate) fn leader(&self) -> Option<usize> {
        let leads = |host: &Rc<Host>| {
            host.shared()
                .is_some_and(|node| Some(node.group0.leader()) == host.id.get())
        };
        self.hosts().iter().position(leads)
    }

    /// The newest state that any node has published.
    pub(crate) fn state(&self) -> Arc<ClusterState> {
        self.newest.borrow().clone().unwrap()
    }

    /// No fault may stop the Raft group of a tablet, or start a recovery that no operator has requested.
    pub(crate) fn assert_no_failed_groups(&self, host: &Host) {
        let Some(node) = host.shared() else { return };
        let failed = node.strong.failed_groups();
        assert!(
            failed == 0 || host.damage().is_some(),
            "Raft groups have failed on {}",
            host.address
        );
        assert!(
            self.may_recover_tablets.get() || node.strong.counters().recoveries.get() == 0,
            "{} has recovered tablets unasked",
            host.address
        );
    }

    pub(crate) fn count(&self, what: &'static str) {
        *self.counts.borrow_mut().entry(what).or_default() += 1;
    }

    /// The number of transitions and rollbacks of tablets that are over.
    pub(crate) fn ended_transitions(&self) -> usize {
        self.transitions.borrow().len() - self.state().tablets.transitions().count()
    }

    /// The lowest level at which an acknowledged write survives the scenario.
    pub(crate) fn durable_level(&self) -> Consistency {
        let loses_copies = self.variant.loses_nodes || self.variant.has_damage;
        if loses_copies && !self.variant.is_strong {
            Consistency::Quorum
        } else {
            Consistency::One
        }
    }

    async fn keep_running(&self, host: &Host, mut machine: Machine, mut rng: SeededRng) {
        let address = host.address;
        machine.options.storage.log.sync = self.variant.sync;
        machine.options.group0.timeouts.change = Duration::from_secs(5);
        machine.options.group0.timeouts.truncate = Duration::from_secs(5);
        // Parts of a few bytes take long, and the scenarios of one node have them.
        if !rng.one_in(8) && !self.variant.has_damage {
            machine.options.storage.part_bytes = node_storage::PART_BYTES;
        }
        // A node can also die while the cluster is created.
        let mut is_cut_short = self.newest.borrow().is_none() && rng.fork("first start").one_in(8);
        while self.has(host) {
            // Faults of the disk were meant for the run before.
            host.files.borrow().crash(Crash::Process);
            if is_cut_short {
                host.files.borrow().go_down_after(rng.below(50));
            }
            host.expects_crash.set(is_cut_short);
            let options = &mut machine.options.config.options;
            options.auto_repair_enabled |= host.has_enabled_auto_repair.get();
            let shards = 1 + u32::from(rng.one_in(3));
            tokio::select! {
                biased;
                () = host.killed.notified() => {}
                () = sleep(Duration::from_secs(2)), if is_cut_short => host.expect_crash(),
                why = self.run_node(host, &mut machine, shards) => {
                    tracing::info!(%address, why, "node exited");
                    if why == HAS_LEFT || why.contains(LEFT_WHILE_DOWN) {
                        assert!(host.is_leaving.get(), "node {address} has left unasked");
                        self.forget(host);
                    } else if host.override_refusal(&why, &mut machine) {
                        host.expect_crash();
                    } else {
                        let gave_up = host.shared().is_none() && RETRIED.iter().any(|text| why.contains(text));
                        if !host.expects_crash.get() && !gave_up && !self.synchronize_clocks(&why) {
                            match &mut *host.damage.borrow_mut() {
                                Some(damage) => damage.exits.push(why),
                                None => panic!("node {address} exited unexpectedly: {why}"),
                            }
                        }
                        host.expect_crash();
                    }
                }
            }
            host.run_ended.notify_waiters();
            self.assert_no_failed_groups(host);
            tracing::info!(%address, "node crashed");
            let seed = rng.next_u64();
            machine
                .crash(
                    host.node.take(),
                    if rng.one_in(2) {
                        Crash::Process
                    } else {
                        Crash::Power { seed }
                    },
                    seed,
                )
                .await;
            let longest = if rng.one_in(2) { 20 } else { 6_000 };
            let downtime = random_duration(&mut rng, longest);
            if !host.is_stopped.get() {
                sleep(downtime).await;
            }
            is_cut_short = rng.one_in(4);
            if host.is_stopped.get() {
                host.machine.replace(Some(machine));
                host.started.notified().await;
                (machine, is_cut_short) = (host.machine.take().unwrap(), false);
            }
        }
        if host.will_return.get() {
            host.revived.notified().await;
            let (node, why) = match machine.boot(1).await {
                Ok(node) => {
                    let fail_stop = node.shared.env.fail_stop.clone();
                    let _in_time = timeout(Duration::from_secs(60), fail_stop.ended()).await;
                    (
                        Some(node),
                        fail_stop.reason().unwrap_or("it still serves").to_owned(),
                    )
                }
                Err(error) => (None, error.to_string()),
            };
            assert!(
                why.contains("recovered without this node"),
                "two groups go on, {address} in the former one: {why}"
            );
            machine.crash(node, Crash::Process, 0).await;
            host.will_return.set(false);
        }
    }

    /// One run of a node; gives why it has ended by itself.
    async fn run_node(&self, host: &Host, machine: &mut Machine, shards: u32) -> String {
        let node = match host.pause.clone().scope(machine.boot(shards)).await {
            Ok(node) => node,
            Err(error) => return error.to_string(),
        };
        let (mut states, env) = (node.shared.published.subscribe(), node.shared.env.clone());
        let mut has_left = node.shared.group0.reports().has_left.subscribe();
        host.id.set(Some(states.load().local.host_id));
        tracing::info!(address = %host.address, id = ?host.id.get(), shards, "node is serving");
        if self.variant.has_damage {
            // A real node says so when it opens its ports. Until then, health takes it for one without replicas.
            node.shared.liveness.phase.publish(Phase::Serving);
        }
        host.node.replace(Some(node));
        assert!(
            host.had_wrong_clock.get()
                || env.clock.newest_time().0 < host.clock.wall_micros() + 60_000_000,
            "{} has a write timestamp in the future",
            host.address
        );
        loop {
            self.check(host, states.load());
            host.known_members.replace(members(states.load()));
            self.observe(states.load());
            if **has_left.load() {
                return HAS_LEFT.to_owned();
            }
            tokio::select! {
                biased;
                () = env.fail_stop.ended() => return env.fail_stop.reason().unwrap().to_owned(),
                _ = states.changed() => {}
                _ = has_left.changed() => {}
            }
        }
    }

    /// Keeps the newest state, and counts what has happened to the tablets.
    fn observe(&self, state: &Arc<ClusterState>) {
        let known = self.newest.borrow().clone();
        let age = |state: &ClusterState| timeuuid_micros(&state.newest_change());
        if known.as_ref().is_some_and(|known| age(known) >= age(state)) {
            return;
        }
        let (before, now) = (
            known.map_or(0, |known| tablets(&known).len()),
            tablets(state).len(),
        );
        if before > 0 && before != now {
            self.count(if now > before { "splits" } else { "merges" });
        }
        for (_, _, tablet, transition) in state.tablets.transitions() {
            let is_rolling_back = transition.is_rolling_back();
            if self
                .transitions
                .borrow_mut()
                .insert((transition.id, is_rolling_back))
            {
                self.count(match (tablet.pending_replica(), tablet.leaving_replica()) {
                    _ if is_rolling_back => "rollbacks",
                    _ if transition.is_healing() => HEALED,
                    (Some(_), Some(_)) => "replicas moved",
                    (Some(_), None) => "replicas added",
                    (None, _) => "replicas dropped",
                });
            }
        }
        tracing::debug!(version = state.topology.version, tablets = ?tablets(state), "new state");
        for host in self.hosts() {
            host.note_missed_join(state);
        }
        self.newest.replace(Some(Arc::clone(state)));
        self.has_advanced.notify_waiters();
    }

    fn check(&self, host: &Host, state: &ClusterState) {
        check_tablets(state);
        // Each stage of a transition is a state, and the rest takes long.
        if state.tablets.has_transitions() && !state.version.is_multiple_of(8) {
            return;
        }
        let group = node_group0::group_id(&state.system_cache).unwrap();
        for (index, term) in node_group0::committed_terms(&state.system_cache).unwrap() {
            let known = *self
                .committed
                .borrow_mut()
                .entry((group, index))
                .or_insert(term);
            assert_eq!(
                known, term,
                "{} has committed index {index} with a different term",
                host.address
            );
        }
        let history = group0_history::scan(&*state.system_cache).unwrap();
        let ids = history
            .iter()
            .flat_map(|all| &all.rows)
            .map(|row| row.state_id);
        let newest = ids
            .max_by_key(timeuuid_micros)
            .unwrap_or_else(|| panic!("{} is serving without the group 0 tables", host.address));
        let digest = state.system_cache.group0_part().digest();
        assert_eq!(
            *self.digests.borrow_mut().entry(newest).or_insert(digest),
            digest,
            "{} has diverging group 0 tables in state {newest}",
            host.address
        );
        let now = (state.topology.version, state.topology.fence_version);
        let before = host.versions.replace(now);
        assert!(
            before.0 <= now.0 && before.1 <= now.1,
            "{} regressed from {before:?} to {now:?}",
            host.address
        );
    }

    /// Runs a statement on a new connection.
    pub(crate) async fn request(
        &self,
        node: usize,
        level: Consistency,
        statement: &str,
    ) -> Result<Cells, ClientError> {
        let rows = self.request_rows(node, level, statement).await?;
        Ok(rows.into_iter().flatten().flatten().collect())
    }

    /// As [`World::request`], with the rows apart and with their nulls.
    pub(crate) async fn request_rows(
        &self,
        node: usize,
        level: Consistency,
        statement: &str,
    ) -> Result<Rows, ClientError> {
        let (host, shard) = (self.host(node), statement.bytes().map(usize::from).sum());
        while !self.request_holds.is_zero() {
            sleep(Duration::from_millis(10)).await;
        }
        let _running = self.running_requests.enter();
        let asking = async {
            let mut client = host.log_in(shard, SUPERUSER).await?;
            client
                .query_with(statement, &OutgoingParameters::new(level))
                .await
        };
        let node = host.address;
        tracing::info!(%node, %level, "{statement:.700} ...");
        let response = Deadline::after(TIMEOUT)
            .run(asking)
            .await
            .unwrap_or_else(|_| panic!("node {node} timed out on {statement:.100}"));
        let response = response.map(|response| response.cells());
        tracing::info!(%node, response = ?response.as_ref().map_err(ToString::to_string), "{statement:.700}");
        if response.is_ok() {
            self.count(STATEMENTS);
        }
        response
    }

    /// What each node answers at ONE: its own rows, where it is a replica.
    pub(crate) async fn request_each(&self, statement: &str) -> Vec<Cells> {
        let mut responses = Vec::new();
        for node in 0..self.hosts().len() {
            responses.push(
                self.request(node, Consistency::One, statement)
                    .await
                    .unwrap(),
            );
        }
        responses
    }

    pub(crate) fn all_serve(&self) -> bool {
        self.hosts().iter().all(|host| {
            !host.expects_crash.get()
                && host
                    .shared()
                    .is_some_and(|node| node.liveness.down.load().is_empty())
        })
    }

    /// Gives each way between two nodes what `way` says of their numbers, if anything.
    pub(crate) fn set_links(&self, way: impl Fn(usize, usize) -> Option<SimLink>) {
        for (from, sender) in self.hosts().iter().enumerate() {
            for (to, receiver) in self.hosts().iter().enumerate() {
                if let Some(way) = way(from, to) {
                    self.network.set_link(sender.address, receiver.address, way);
                }
            }
        }
    }

    /// Ends all faults of the network.
    pub(crate) fn heal_network(&self) {
        self.network.heal();
        self.renew_cuts();
        self.slow_senders.set(0);
    }

    /// Waits until nothing is left to do; then all must show one schema. No node may be damaged.
    pub(crate) async fn settle(&self) {
        let second = Duration::from_secs(1);
        // Pauses end, and connections that are stuck are given up.
        sleep(5 * second).await;
        until("all nodes are back up", second, async || self.all_serve()).await;
        sleep(3 * second).await;
        for node in self.serving() {
            node.group0.read_barrier(60 * second).await.unwrap();
            until("all topology requests are done", second, async || {
                node.published.load().topology.requests.is_empty()
            })
            .await;
        }
        for table in ["batchlog_v2", "messina_hints"] {
            let select = format!("SELECT shard FROM system.{table}");
            until(&format!("{table} is empty"), 10 * second, async || {
                self.request_each(&select).await.concat().is_empty()
            })
            .await;
        }
        // Peers are shown with what their last heartbeat has said.
        until(
            "all nodes agree on the schema version",
            second,
            async || {
                let mut versions = Vec::new();
                for table in ["local", "peers"] {
                    let select = format!("SELECT schema_version FROM system.{table}");
                    versions.extend(self.request_each(&select).await.concat());
                }
                versions == vec![versions[0].clone(); self.hosts().len().pow(2)]
            },
        )
        .await;
    }
}

/// Whether a group 0 change that has failed may be made all the same: a node is taken at its word.
pub(crate) fn may_have_applied(error: &ClientError) -> bool {
    error.code().is_none() || error.to_string().contains("the change may")
}
