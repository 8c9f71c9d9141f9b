//! An operator who adds, decommissions, removes and replaces nodes, moves and resizes tablets and changes the factor, while
//! faults aim at the transitions.
//!
//! A round is one or two operations beside some faults. Then the network is healed, and the operations must end.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::One;
use cql_types::Uuid;
use futures_util::future::join_all;
use messina::boot::NodeShared;
use messina_sim::machine::Machine;
use messina_sim::tablets::{migration, replicas, tablets, unfinished};
use node_cluster::{ClusterState, load_profiles};
use node_config::InternodeCompression;
use node_env::injection::{Action, Parameters, Times};
use node_env::{Clock as _, Deadline, Rng as _, SeededRng, TaskGroup};
use node_group0::{Group0Error, NodeOperation};
use node_rpc::verb;
use system_tables::types::{NodeRequest, NodeState, TabletStage};
use tokio::time::{sleep, timeout};

use crate::world::{Host, TIMEOUT, Variant, World, random_duration, voters};
use crate::{damage, faults, healing, strong, update};

const ROUNDS: usize = 4;
const FAULTS_PER_ROUND: usize = 3;
const NODES_MAX: usize = 7;

const POLL: Duration = Duration::from_millis(100);

/// A node that is killed never responds.
const CALL_TIMEOUT: Duration = Duration::from_secs(7);

pub(crate) const STAGES: [TabletStage; 7] = [
    TabletStage::AllowWriteBothReadOld,
    TabletStage::WriteBothReadOld,
    TabletStage::Streaming,
    TabletStage::Streaming,
    TabletStage::WriteBothReadNew,
    TabletStage::UseNew,
    TabletStage::Cleanup,
];

/// The variant of a workload, for a cluster that begins with so many nodes.
pub(crate) fn variant(of_workload: Variant, nodes: u8, seed: u64) -> Variant {
    let mut rng = SeededRng::new(seed).fork("churn variant");
    let factor = [1, 2, 3, 3, 3][rng.index(5)];
    Variant {
        replication_factor: of_workload.replication_factor.min(factor).min(nodes),
        loses_nodes: !rng.one_in(3),
        ..of_workload
    }
}

/// In a third of the scenarios the few rows of a workload are enough to split tablets evenly. In
/// another third its few rows and requests make tablets uneven and hot.
pub(crate) fn set_up(machine: &mut Machine, seed: u64) {
    let balancing = &mut machine.options.balancing;
    balancing.load_interval = Duration::from_secs(2);
    if seed.is_multiple_of(3) {
        (balancing.target_tablet_bytes, balancing.balances_by_load) = (1 << 10, false);
    } else if seed % 3 == 2 {
        (balancing.target_tablet_bytes, balancing.hot_requests) = (16 << 10, 2);
    }
    // In most, they move as files, and in several parts.
    if seed % 5 != 4 {
        machine.options.storage.streamed_file_bytes = 1..=2 << 10;
    }
    // In a quarter, nodes have names, and are replaced by them.
    if seed % 4 == 3 {
        machine.set_name(&format!("node-{}", machine.options.identity.listen_address));
    }
    if seed % 4 == 1 {
        machine.options.config.options.internode_compression = InternodeCompression::All;
    }
}

pub(crate) fn keyspace_options(seed: u64) -> &'static str {
    if seed % 7 == 6 {
        " AND tablets = {'enabled': false}"
    } else {
        " AND tablets = {'initial': 1}"
    }
}

/// Never asks for what would lose acknowledged writes, or the quorum of group 0.
pub(crate) struct Operator<'a> {
    world: &'a Rc<World>,
    tasks: &'a TaskGroup,
    set_up: &'a dyn Fn(Machine) -> Machine,
    last_number: Cell<u8>,
    factor: Cell<usize>,
    /// While the factor changes, or is about to be undercut, no node may be lost; nor a second one.
    is_fragile: Cell<bool>,
    has_many_tablets: Cell<bool>,
}

impl<'a> Operator<'a> {
    pub(crate) fn new(
        world: &'a Rc<World>,
        tasks: &'a TaskGroup,
        set_up: &'a dyn Fn(Machine) -> Machine,
    ) -> Self {
        Self {
            world,
            tasks,
            set_up,
            last_number: Cell::new(world.hosts().len().try_into().unwrap()),
            factor: Cell::new(world.variant.replication_factor.into()),
            is_fragile: Cell::new(false),
            has_many_tablets: Cell::new(false),
        }
    }

    pub(crate) fn world(&self) -> &World {
        self.world
    }

    pub(crate) async fn run(
        &self,
        name: &str,
        inject_fault: impl AsyncFn(&str, &mut SeededRng),
        kinds: &[String],
        rng: &SeededRng,
    ) {
        // Or all workloads would see the same operations.
        let rng = rng.fork(name);
        self.run_rounds(ROUNDS, inject_fault, kinds, &rng).await;
    }

    pub(crate) async fn run_rounds(
        &self,
        rounds: usize,
        inject_fault: impl AsyncFn(&str, &mut SeededRng),
        kinds: &[String],
        rng: &SeededRng,
    ) {
        for round in 0..rounds {
            let mut rng = rng.fork(&format!("round {round}"));
            let count = 1 + u64::from(rng.one_in(2));
            let operations = (0..count).map(|_| self.operate(SeededRng::new(rng.next_u64())));
            let operations = join_all(Vec::from_iter(operations));
            let reshaping = self.reshape(rng.fork("reshape"));
            let faults = async {
                for _ in 0..FAULTS_PER_ROUND {
                    let kind = &kinds[rng.index(kinds.len())];
                    if kind == "all" && !rng.one_in(3) {
                        disturb_transition(self.world, &mut rng).await;
                    } else {
                        inject_fault(kind, &mut rng).await;
                    }
                    sleep(random_duration(&mut rng, 1_000)).await;
                }
                self.world.heal_network();
            };
            tokio::join!(operations, reshaping, faults);
        }
    }

    /// Splits or merges strongly consistent tablets, moves them between shards, and sets or clears
    /// the data center of their leaders, beside whatever else happens.
    async fn reshape(&self, mut rng: SeededRng) {
        if !self.world.variant.is_strong {
            return;
        }
        for _ in 0..3 {
            sleep(random_duration(&mut rng, 1_000)).await;
            if rng.one_in(3) {
                self.resize(&mut rng).await;
                let mut own = rng.fork("merge");
                if !self.has_many_tablets.get() && own.one_in(3) {
                    strong::lose_group_0_in_a_merge(self.world, own).await;
                }
            } else if let Some(node) = self.any_node(&mut rng) {
                strong::move_between_shards(self.world, &node, &mut rng).await;
            }
        }
        if rng.one_in(2) {
            let name = ["datacenter1", "datacenter1", ""][rng.index(3)];
            let alter = format!("ALTER KEYSPACE k WITH leader_data_center = '{name}'");
            assert!(self.alter(&alter, &mut rng).await, "{alter} was refused");
        }
    }

    /// Adds the nodes that the factor needs, and waits until all tablets are at rest on all nodes.
    pub(crate) async fn finish(&self, rng: &mut SeededRng) {
        while self.world.hosts().len() < self.factor.get() {
            self.join(None, rng).await;
        }
        let mut deadline = Deadline::after(TIMEOUT);
        loop {
            self.world.extend_deadline(&mut deadline);
            let before = self.world.state();
            sleep(Duration::from_secs(3)).await;
            let state = self.world.state();
            let work = unfinished(&state, self.world.hosts().len(), self.factor.get());
            let work = work.or_else(|| healing::unfinished(self.world));
            if work.is_none() && tablets(&state) == tablets(&before) {
                self.stop_balancing_by_load();
                let has_profiles =
                    |state: &ClusterState| !load_profiles(&state.system_cache).is_empty();
                if !has_profiles(&before) && !has_profiles(&state) {
                    return healing::count_deliveries(self.world);
                }
                self.world.count("rests with load profiles");
            }
            let work = work.unwrap_or_else(|| "tablets keep changing".to_owned());
            assert!(
                !deadline.has_passed(),
                "the cluster does not come to rest: {work}{}",
                self.obstacles()
            );
        }
    }

    /// Otherwise tablets would move again when they cool, or under the requests of a check.
    fn stop_balancing_by_load(&self) {
        for node in self.world.serving() {
            let mut options = *node.balancing.load();
            if std::mem::take(&mut options.balances_by_load) {
                node.balancing.publish(options);
            }
        }
    }

    fn obstacles(&self) -> String {
        let leader = self
            .world
            .leader()
            .and_then(|node| self.world.host(node).shared());
        let obstacles = leader.map_or("; there is no leader".to_owned(), |node| {
            format!("; obstacles: {:?}", node.group0.reports().obstacles.load())
        });
        let damage = self.world.hosts().into_iter().filter_map(|host| {
            let known = host.damage()?;
            Some(format!("; {} has {known:?}", host.address))
        });
        obstacles + &String::from_iter(damage)
    }

    async fn wait(&self, what: &str, mut holds: impl AsyncFnMut() -> bool) {
        let mut deadline = Deadline::after(TIMEOUT);
        while !holds().await {
            self.world.extend_deadline(&mut deadline);
            assert!(
                !deadline.has_passed(),
                "timed out waiting until {what}{}",
                self.obstacles()
            );
            sleep(POLL).await;
        }
    }

    /// The nodes that have joined, and were not asked to leave.
    fn staying(&self) -> Vec<Rc<Host>> {
        let mut hosts = self.world.hosts();
        hosts.retain(|host| host.id.get().is_some() && !host.is_leaving.get());
        hosts
    }

    /// One operation that the cluster can bear now.
    async fn operate(&self, mut rng: SeededRng) {
        sleep(random_duration(&mut rng, 600)).await;
        let is_first = !self.world.counts.borrow().contains_key(healing::ABSENCES);
        if self.world.variant.is_healing && !self.is_fragile.get() && (is_first || rng.one_in(2)) {
            return self.alone(Box::pin(self.absent_node(&mut rng))).await;
        }
        loop {
            let (staying, is_fragile) = (self.staying(), self.is_fragile.get());
            let host = &staying[rng.index(staying.len())];
            let is_needed = staying.len() <= self.factor.get();
            // A damaged node may have to be replaced, so it counts neither for a quorum nor as a copy.
            let is_damaged = self.world.is_damaged();
            let has_spare = staying.len() > 2 + usize::from(is_damaged);
            match rng.below(12) {
                0 | 1 if self.world.hosts().len() < NODES_MAX => self.join(None, &mut rng).await,
                2 | 3 if !is_fragile && has_spare && !is_needed => {
                    self.decommission(host, false, &mut rng).await
                }
                2 if !is_fragile && has_spare && !is_damaged => {
                    self.world.coming_factor.set(Some(staying.len() - 1));
                    self.alone(self.decommission(host, true, &mut rng)).await;
                    self.world.coming_factor.set(None);
                }
                3 if is_fragile && staying.len() > self.factor.get().max(3) => {
                    self.decommission(host, false, &mut rng).await
                }
                4 | 5 if self.can_lose() => self.alone(self.replace(host, &mut rng)).await,
                6 | 7 if self.can_lose() => {
                    self.alone(self.remove(host, is_needed, &mut rng)).await
                }
                8 | 9 if !is_fragile => self.alone(self.change_factor(&mut rng)).await,
                10 => self.move_tablets(&mut rng).await,
                11 => self.resize(&mut rng).await,
                _ => continue,
            }
            return;
        }
    }

    async fn ensure_free_node(&self, rng: &mut SeededRng) {
        while self.staying().len() <= self.factor.get().max(3) {
            self.join(None, rng).await;
        }
    }

    /// Gives the cluster the replicas and nodes that self-healing needs, and takes a node away.
    /// If only a free node is lacking, that joins meanwhile.
    async fn absent_node(&self, rng: &mut SeededRng) {
        let staying = self.staying();
        if staying.len() == 3 && self.factor.get() == 3 && !self.world.is_damaged() {
            let (host, mut other) = (&staying[rng.index(staying.len())], rng.fork("late join"));
            let joining = async {
                sleep(random_duration(&mut other, 6_000)).await;
                self.world.count(healing::LATE_JOINS);
                self.join(None, &mut other).await;
            };
            tokio::join!(healing::absence(self.world, host, rng), joining);
            return;
        }
        self.ensure_free_node(rng).await;
        if self.factor.get() < 3 {
            self.set_factor(3, rng).await;
        }
        let ban = self.world.damage_bans.enter();
        if self.world.is_damaged() {
            damage::until_healed(self.world).await;
            // The other operation of the round may have decommissioned the free node meanwhile.
            self.ensure_free_node(rng).await;
        }
        let staying = self.staying();
        let host = &staying[rng.index(staying.len())];
        drop(ban);
        healing::absence(self.world, host, rng).await;
    }

    async fn alone(&self, operation: impl Future<Output = ()>) {
        self.is_fragile.set(true);
        operation.await;
        self.is_fragile.set(false);
    }

    fn can_lose(&self) -> bool {
        let (state, factor, staying) =
            (self.world.state(), self.factor.get(), self.staying().len());
        let is_one_leaving = self.world.hosts().iter().any(|host| host.is_leaving.get());
        self.world.variant.loses_nodes
            && !self.is_fragile.get()
            && !self.world.is_damaged()
            // A Raft group needs its majority.
            && factor > 1 + usize::from(self.world.variant.is_strong)
            && voters(&state).len() >= 3
            && staying >= if is_one_leaving { factor.max(3) + 1 } else { 3 }
            && tablets(&state)
                .iter()
                .all(|tablet| tablet.replicas.len() == factor)
            && (!self.world.variant.is_strong
                || (state.user_tablets().flat_map(|(_, map)| map.tablets().iter()))
                    .all(|tablet| tablet.replicas.len() == factor))
            // A cancelled forced decommission may still be taking a voter away.
            && (!self.world.variant.is_strong
                || (state.tablets.transitions())
                    .all(|(.., transition)| transition.new_replicas.len() >= factor))
    }

    /// The clock of a new node is up to two seconds behind.
    pub(crate) async fn join(&self, replaced: Option<&Host>, rng: &mut SeededRng) {
        self.last_number.update(|number| number + 1);
        let mut machine =
            Machine::in_network(&self.world.network, self.last_number.get(), rng.next_u64());
        if let Some(dead) = replaced {
            if rng.one_in(2) && !self.world.is_cut_off(dead) {
                let std::net::IpAddr::V4(address) = dead.address else {
                    unreachable!()
                };
                machine =
                    Machine::in_network(&self.world.network, address.octets()[3], rng.next_u64());
            }
            machine.set_replaced(dead.id.get().unwrap());
        }
        let members = self.staying();
        let right = members.iter().find(|host| !host.has_wrong_clock.get());
        let time =
            right.unwrap_or(&members[0]).clock.wall_micros() - rng.below(2_000_000).cast_signed();
        let mut machine =
            (self.set_up)(machine.joining(members.iter().map(|host| host.address), time));
        if let Some(dead) = replaced {
            let state = self.world.state();
            let old = &state.topology.nodes[&dead.id.get().unwrap()];
            machine.options.identity.rack.clone_from(&old.rack);
            if let Some(name) = &old.name {
                machine.set_name(name);
                // With fewer replicas, the new node would wait for an operator.
                let mut all = state
                    .user_tablets()
                    .flat_map(|(_, map)| map.tablets().iter());
                let mut moves = state.tablets.transitions();
                if all.all(|tablet| tablet.replicas.len() >= 3)
                    && moves.all(|(.., one)| one.new_replicas.len() >= 3)
                {
                    machine.options.identity.join.replace = None;
                    self.world.count("replacements by name");
                }
            }
        }
        let host = self
            .world
            .add(machine, SeededRng::new(rng.next_u64()), self.tasks);
        tracing::info!(node = %host.address, "operator: join");
        self.wait("a node has joined", async || host.id.get().is_some())
            .await;
        self.world.count(if replaced.is_some() {
            "replacements"
        } else {
            "joins"
        });
    }

    /// Repeats a request until it is recorded or refused, or is no longer needed.
    async fn submit(
        &self,
        mut attempt: impl FnMut() -> Option<(NodeShared, NodeOperation)>,
        is_moot: impl Fn() -> bool,
    ) -> Result<Option<Uuid>, String> {
        let mut outcome = Ok(None);
        self.wait("a request is recorded", async || {
            let Some((node, operation)) = attempt().filter(|_| !is_moot()) else {
                return is_moot();
            };
            let response = timeout(CALL_TIMEOUT, node.group0.operate(operation.clone())).await;
            tracing::info!(?operation, ?response, "operator: request");
            match response {
                Ok(Ok(accepted)) => outcome = Ok(accepted.pending),
                Ok(Err(Group0Error::InvalidOperation(refusal))) if !is_moot() => {
                    outcome = Err(refusal.to_string())
                }
                Ok(Err(_)) | Err(_) => return false,
            }
            true
        })
        .await;
        outcome
    }

    async fn decommission(&self, host: &Host, force: bool, rng: &mut SeededRng) {
        tracing::info!(node = %host.address, force, "operator: decommission");
        host.is_leaving.set(true);
        let attempt = || Some((host.shared()?, NodeOperation::Decommission { force }));
        let mut outcome = self.submit(attempt, || !self.world.has(host)).await;
        if let Ok(Some(id)) = outcome {
            if rng.one_in(6) {
                sleep(random_duration(rng, 100)).await;
                let attempt = || Some((self.any_node(rng)?, NodeOperation::Cancel(id)));
                let _maybe_too_late = self.submit(attempt, || false).await;
            }
            let ended = || {
                self.world
                    .state()
                    .request(id)
                    .and_then(|request| request.outcome)
            };
            self.wait("a decommission has ended", async || ended().is_some())
                .await;
            outcome = ended().unwrap().map(|()| None);
        }
        tracing::info!(node = %host.address, ?outcome, "operator: decommission has ended");
        if outcome.is_err() {
            host.is_leaving.set(false);
            return self.world.count("failed decommissions");
        }
        self.wait("a node knows that it has left", async || {
            !self.world.has(host)
        })
        .await;
        self.world.count("decommissions");
    }

    fn any_node(&self, rng: &mut SeededRng) -> Option<NodeShared> {
        let staying = self.staying();
        staying[rng.index(staying.len())].shared()
    }

    async fn lose(&self, host: &Host, rng: &mut SeededRng) {
        if host.requires_lease && !self.world.is_damaged() && !rng.fork("cut off").one_in(4) {
            tracing::info!(node = %host.address, "operator: a node is cut off for good");
            self.world.cut_off(host);
        } else {
            tracing::info!(node = %host.address, "operator: a node dies for good");
            self.world.lose(host);
        }
        if self.world.variant.has_damage && host.damage().is_none() {
            // The rebuild reads cold data, so it is what finds bad blocks.
            Box::pin(damage::strike_any(self.world, rng)).await;
        }
        sleep(random_duration(rng, 3_000)).await;
    }

    async fn wait_until_rebuilt(&self, host: &Host) {
        let id = host.id.get().unwrap();
        self.wait(
            "a dead node is gone, and its replicas are rebuilt",
            async || {
                let state = self.world.state();
                !state.topology.is_member(id) && state.tablets_naming(id) == 0
            },
        )
        .await;
        if self.world.is_cut_off(host) {
            self.wait("a removal or replacement has ended", async || {
                let state = self.world.state();
                let mut requests = state.topology.nodes.values().filter_map(|one| one.request);
                !requests.any(|one| matches!(one, NodeRequest::Remove | NodeRequest::Replace))
            })
            .await;
            Box::pin(healing::assert_refuses(self.world, host)).await;
            self.world.end_cut_off(host);
        }
    }

    pub(crate) async fn replace(&self, host: &Host, rng: &mut SeededRng) {
        self.lose(host, rng).await;
        self.join(Some(host), rng).await;
        self.wait_until_rebuilt(host).await;
    }

    pub(crate) async fn remove(&self, host: &Host, force: bool, rng: &mut SeededRng) {
        self.lose(host, rng).await;
        self.remove_dead(host, &[], force, rng).await;
    }

    /// Removes a node that has died, without waiting for those among `dead` that are still members.
    pub(crate) async fn remove_dead(
        &self,
        host: &Host,
        dead: &[Rc<Host>],
        force: bool,
        rng: &mut SeededRng,
    ) {
        let id = host.id.get().unwrap();
        let attempt = || {
            let node = self.any_node(rng)?;
            let (down, state) = (
                BTreeSet::clone(&node.liveness.down.load()),
                self.world.state(),
            );
            let ignore = dead.iter().filter_map(|other| other.id.get());
            let ignore = BTreeSet::from_iter(
                ignore.filter(|other| *other != id && state.topology.is_member(*other)),
            );
            down.contains(&id).then_some((
                node,
                NodeOperation::Remove {
                    host: id,
                    ignore,
                    force: force.into(),
                    down,
                },
            ))
        };
        let is_recorded = || {
            let node = &self.world.state().topology.nodes[&id];
            node.state == NodeState::Left || node.request == Some(NodeRequest::Remove)
        };
        self.submit(attempt, is_recorded).await.unwrap();
        self.wait_until_rebuilt(host).await;
        self.world.count("removals");
    }

    /// Repeats a statement until it has succeeded; gives whether it has, or was refused.
    async fn alter(&self, statement: &str, rng: &mut SeededRng) -> bool {
        let mut is_done = false;
        self.wait(&format!("{statement} has succeeded"), async || {
            let response = self
                .world
                .request(rng.index(self.world.hosts().len()), One, statement)
                .await;
            is_done = response.is_ok();
            response.err().is_none_or(|error| {
                matches!(
                    error.code(),
                    Some(ErrorCode::ConfigError | ErrorCode::SyntaxError)
                )
            })
        })
        .await;
        is_done
    }

    async fn change_factor(&self, rng: &mut SeededRng) {
        let (old, most) = (self.factor.get(), self.staying().len().min(4));
        let mut factors = Vec::from_iter((1..=most).filter(|factor| *factor != old));
        let factor = factors.swap_remove(rng.index(factors.len()));
        self.set_factor(factor, rng).await;
    }

    /// The factor of the keyspace; while it changes, the larger one.
    pub(crate) fn factor(&self) -> usize {
        self.factor.get()
    }

    pub(crate) async fn set_factor(&self, factor: usize, rng: &mut SeededRng) {
        let old = self.factor.get();
        if factor < old {
            self.world.coming_factor.set(Some(factor));
            damage::until_a_copy_is_left(self.world).await;
        }
        self.world
            .least_factor
            .update(|least| least.min(factor.try_into().unwrap()));
        self.factor.set(factor.max(old));
        let alter = format!(
            "ALTER KEYSPACE k WITH replication = {{'class': 'NetworkTopologyStrategy', 'datacenter1': {factor}}}"
        );
        assert!(self.alter(&alter, rng).await, "{alter} was refused");
        // The statement succeeds with a warning if the change outlasts it.
        let has_ended = async || self.world.state().topology.replication_changes.is_empty();
        self.wait("the factor has changed", has_ended).await;
        self.factor.set(factor);
        self.world.coming_factor.set(None);
        self.world.count("factor changes");
    }

    /// Splits the tablets, or lets them merge again.
    pub(crate) async fn resize(&self, rng: &mut SeededRng) {
        let count = if self.has_many_tablets.replace(!self.has_many_tablets.get()) {
            1
        } else {
            8
        };
        self.alter(
            &format!("ALTER TABLE k.t WITH tablets = {{'min_tablet_count': {count}}}"),
            rng,
        )
        .await;
    }

    /// Moves the tablets of the partitions that most workloads use. The balancer may move them back.
    pub(crate) async fn move_tablets(&self, rng: &mut SeededRng) {
        for key in 0..3 {
            let Some(node) = self.any_node(rng) else {
                continue;
            };
            let state = node.published.load();
            let replicas = replicas(&state, key);
            let others = state.topology.present().map(|(host, _)| host);
            let others = Vec::from_iter(others.filter(|host| !replicas.contains(host)));
            if others.is_empty() {
                return;
            }
            let wanted = migration(
                &state,
                key,
                replicas[rng.index(replicas.len())],
                others[rng.index(others.len())],
            );
            let moved = timeout(
                CALL_TIMEOUT,
                node.group0.move_tablet(wanted, "move by hand"),
            )
            .await;
            tracing::info!(?wanted, ?moved, "operator: move");
            if matches!(moved, Ok(Ok(_))) {
                self.world.count("moves by hand");
            }
            sleep(random_duration(rng, 600)).await;
        }
    }
}

/// Delays or fails streams or requests, or strikes the leader or a replica when a tablet reaches some stage.
async fn disturb_transition(world: &World, rng: &mut SeededRng) {
    if world.variant.is_strong && rng.one_in(4) {
        return strong::die_before_applying_members(world, rng).await;
    }
    if world.variant.is_strong && rng.one_in(5) {
        return strong::delay_merge_or_move(world, rng);
    }
    match rng.below(8) {
        0 | 1 => {
            let point = ["stream_before_fetch", "stream_before_import"][rng.index(2)];
            let action = if rng.one_in(3) {
                Action::Fail
            } else {
                Action::Delay(random_duration(rng, 2_500))
            };
            tracing::info!(point, ?action, "disturbing streams");
            for node in world.serving() {
                let times = Times::Once { skip: rng.below(2) };
                node.env
                    .injections
                    .enable(point, action, times, Parameters::new())
                    .unwrap();
                if matches!(action, Action::Fail) {
                    node.env
                        .injections
                        .enable("stream_bad_file", action, times, Parameters::new())
                        .unwrap();
                }
            }
        }
        2 => {
            let verbs = [&verb::STREAM, &verb::WRITE, &verb::HINTS, &verb::GROUP0];
            update::disturb_verb(world, verbs[rng.index(verbs.len())], rng).await;
        }
        3 => world.host(rng.index(world.hosts().len())).purge().await,
        _ => {
            let stage = STAGES[rng.index(STAGES.len())];
            let Ok(involved) =
                timeout(Duration::from_secs(2), replicas_in_stage(world, stage)).await
            else {
                return;
            };
            let replica = involved[rng.index(involved.len())];
            let replica = world
                .hosts()
                .iter()
                .position(|host| host.id.get() == Some(replica));
            let victim = if rng.one_in(3) {
                world.leader()
            } else {
                replica
            };
            let Some(victim) = victim else {
                return;
            };
            tracing::info!(?stage, "a tablet has reached the stage");
            match rng.below(6) {
                0 | 1 => world.host(victim).kill(),
                form => {
                    faults::inject_at(
                        victim,
                        ["partition", "one-way", "pause", "delay"]
                            [usize::try_from(form).unwrap() - 2],
                        world,
                        false,
                        rng,
                    )
                    .await
                }
            }
        }
    }
}

/// Waits until a tablet is in a stage; gives its old and new replicas.
pub(crate) async fn replicas_in_stage(world: &World, stage: TabletStage) -> Vec<cql_types::HostId> {
    loop {
        let state = world.state();
        if let Some((_, _, tablet, _)) = state
            .tablets
            .transitions()
            .find(|(.., transition)| transition.stage == stage)
        {
            return tablet.all_replicas().map(|replica| replica.host).collect();
        }
        world.has_advanced.notified().await;
    }
}
