//! What all procedures need: the schema, faults beside them, changes of the topology, repairs, and the way back to rest.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use cql_types::Consistency::One;
use node_env::injection::{Action, Parameters, Scope, Times};
use node_env::{Rng as _, SeededRng};
use node_rpc::verb;
use tokio::time::{sleep, timeout};

use super::clients::Clients;
use super::plan::{Feature, Plan};
use super::renames::RenamedTables;
use crate::churn::Operator;
use crate::world::{Host, TallyGuard, World, random_duration};
use crate::{damage, faults, nodetool, strong, update};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(100);

/// Both are longer than clocks differ and messages are delayed, and far shorter than an outage.
const GRACE_S: u32 = 300;
const PROPAGATION_DELAY_S: u32 = 120;

pub(crate) struct Cluster<'a> {
    pub(crate) world: &'a World,
    pub(crate) plan: &'a Plan,
    pub(crate) operator: Operator<'a>,
    pub(crate) clients: Clients<'a>,
    pub(crate) has_wrong_clock: Cell<bool>,
    /// While it is held, no damage strikes.
    pub(crate) damage_ban: Cell<Option<TallyGuard<'a>>>,
    /// For choices whose number depends on the product, so that those of the procedures do not.
    retries: RefCell<SeededRng>,
}

/// A node fails at an injection point until the guard is dropped or the node dies.
pub(crate) fn fail_at(host: &Host, point: &str) -> Option<Scope> {
    tracing::info!(node = %host.address, point, "failing");
    let injections = host.shared()?.env.injections;
    Some(
        injections
            .enable_within(point, Action::Fail, Times::Always, Parameters::new())
            .unwrap(),
    )
}

impl<'a> Cluster<'a> {
    pub(crate) fn new(
        world: &'a World,
        plan: &'a Plan,
        operator: Operator<'a>,
        clients: Clients<'a>,
    ) -> Self {
        let retries = RefCell::new(SeededRng::new(plan.seed).fork("retries"));
        Self {
            world,
            plan,
            operator,
            clients,
            has_wrong_clock: Cell::new(false),
            damage_ban: Cell::new(None),
            retries,
        }
    }

    pub(crate) fn new_rng(&self) -> SeededRng {
        SeededRng::new(self.retries.borrow_mut().next_u64())
    }

    /// Waits until all damage is healed. No more strikes until [`Self::allow_damage`], or the end of the round.
    pub(crate) async fn ban_damage(&self) {
        self.damage_ban.set(Some(self.world.damage_bans.enter()));
        damage::until_healed(self.world).await;
    }

    /// Ends the ban with a fault, because the rest of a procedure may be over before the next one is due.
    pub(crate) async fn allow_damage(&self, rng: &SeededRng) {
        self.damage_ban.set(None);
        damage::strike_now(self.world, rng).await;
    }

    pub(crate) fn any_host(&self) -> Rc<Host> {
        self.world
            .host(self.new_rng().index(self.world.hosts().len()))
    }

    /// The base tables of the keyspace `k`.
    pub(crate) fn tables(&self) -> &'static [&'static str] {
        if self.plan.has(Feature::Counters) {
            &["t", "n"]
        } else {
            &["t"]
        }
    }

    pub(crate) async fn create_schema(&self) {
        let keyspace = format!(
            "CREATE KEYSPACE IF NOT EXISTS k WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {}}}{}",
            self.plan.factor,
            if self.plan.has(Feature::Strong) {
                strong::KEYSPACE_OPTIONS
            } else {
                " AND tablets = {'initial': 1}"
            }
        );
        self.clients.insist(One, &keyspace).await;
        let mode = self
            .plan
            .gc_mode()
            .map_or_else(String::new, |mode| format!("'mode': '{mode}', "));
        for table in self.tables() {
            let columns = match *table {
                "t" => "p int, c int, v int, filler text, PRIMARY KEY (p, c)",
                _ => "p int PRIMARY KEY, n counter",
            };
            let create = format!(
                "CREATE TABLE IF NOT EXISTS k.{table} ({columns}) WITH gc_grace_seconds = {GRACE_S} \
                 AND tombstone_gc = {{{mode}'propagation_delay_in_seconds': {PROPAGATION_DELAY_S}}}"
            );
            self.clients.insist(One, &create).await;
        }
        for create in self
            .clients
            .renamed
            .iter()
            .flat_map(RenamedTables::creations)
        {
            self.clients.insist(One, &create).await;
        }
        self.create_dependents().await;
    }

    pub(crate) async fn create_dependents(&self) {
        if let Some(load) = &self.clients.transactions {
            Box::pin(load.create_tables()).await;
        }
        if self.plan.has(Feature::Index) {
            self.clients
                .insist(One, "CREATE INDEX IF NOT EXISTS ON k.t (v)")
                .await;
        }
        if self.plan.has(Feature::View) {
            let view = "CREATE MATERIALIZED VIEW IF NOT EXISTS k.v AS SELECT p, c, v FROM k.t \
                        WHERE p IS NOT NULL AND c IS NOT NULL AND v IS NOT NULL PRIMARY KEY (v, p, c)";
            self.clients.insist(One, view).await;
        }
    }

    /// Runs `work` beside a few faults of the plan's kinds, which are then healed.
    pub(crate) async fn under_faults<T>(
        &self,
        rng: &mut SeededRng,
        work: impl Future<Output = T>,
    ) -> T {
        let (world, mut rng) = (self.world, SeededRng::new(rng.next_u64()));
        let mut kinds = self.plan.faults.clone();
        // A node that starts and hears no other goes by its own clock.
        kinds.retain(|kind| !self.has_wrong_clock.get() || *kind == "full-disk");
        let faults = async {
            for _ in 0..kinds.len().min(2) {
                self.clients.start_transactions().await;
                match kinds[rng.index(kinds.len())] {
                    "verb" => {
                        update::disturb_verb(
                            world,
                            verb::VERBS[rng.index(verb::VERBS.len())],
                            &mut rng,
                        )
                        .await
                    }
                    "raft" => strong::inject_fault(world, &mut rng).await,
                    "full-disk" => self.fill_disk(&mut rng).await,
                    kind => faults::inject(kind, world, false, &mut rng).await,
                }
                sleep(random_duration(&mut rng, 1_500)).await;
            }
            world.heal_network();
        };
        tokio::join!(faults, work).1
    }

    /// For some seconds, a node has no room beyond its files, while clients write more than its commit log holds.
    async fn fill_disk(&self, rng: &mut SeededRng) {
        let host = self.world.host(rng.index(self.world.hosts().len()));
        tracing::info!(node = %host.address, "a disk is full");
        let disk = host.disk.borrow().clone();
        disk.set_capacity(Some(disk.used_bytes()));
        let (time, filler) = (
            2 * SECOND + random_duration(rng, 3_000),
            "x".repeat(8 << 10),
        );
        let writing = async {
            for number in 0..24 {
                let update = format!(
                    "UPDATE k.t SET filler = '{filler}' WHERE p = {} AND c = 0",
                    -1 - number % 3
                );
                let _maybe_refused = self.world.request(0, One, &update).await;
            }
            host.purge().await;
        };
        let _in_time = tokio::join!(timeout(time, writing), sleep(time));
        disk.set_capacity(None);
        // The node looks for space only now and then.
        sleep(2 * SECOND).await;
        self.world.count("full disks");
    }

    /// Begins to move tablets, and returns when the operator's command does.
    pub(crate) async fn change_topology(&self, rng: &mut SeededRng) {
        let (operator, nodes, mut own) = (&self.operator, self.world.hosts().len(), self.new_rng());
        match (rng.below(7), operator.factor()) {
            (0 | 1, factor) if factor < nodes.min(4) => {
                operator.set_factor(factor + 1, &mut own).await
            }
            (0..=2, factor @ 2..) => operator.set_factor(factor - 1, &mut own).await,
            (3, _) => operator.resize(&mut own).await,
            (_, factor) if factor < nodes => operator.move_tablets(&mut own).await,
            _ => operator.set_factor(nodes - 1, &mut own).await,
        }
    }

    /// Runs `nodetool cluster repair`; gives why it has not succeeded in time.
    pub(crate) async fn repair(&self, limit: Duration) -> Result<(), String> {
        let request = nodetool::repair_request("k", &[]);
        nodetool::repair(&self.any_host(), &request, limit).await
    }

    /// Whether all nodes serve, and have applied all changes of group 0.
    pub(crate) async fn has_caught_up(&self) -> bool {
        for host in self.world.hosts() {
            self.world.assert_no_failed_groups(&host);
            let passing = host.call(2 * SECOND, async |node| {
                node.group0.read_barrier(2 * SECOND).await
            });
            if !matches!(passing.await, Some(Ok(()))) {
                return false;
            }
        }
        true
    }

    pub(crate) async fn catch_up(&self) {
        let has_caught_up = async || self.world.all_serve() && self.has_caught_up().await;
        self.world
            .until(
                "all nodes are up, and have applied group 0",
                POLL,
                has_caught_up,
            )
            .await;
    }

    /// Waits until every tablet has its replicas, and none moves.
    pub(crate) async fn come_to_rest(&self) {
        self.catch_up().await;
        self.operator.finish(&mut self.new_rng()).await;
        let has_rested = async || !self.world.state().tablets.has_transitions();
        self.world.until("no tablet moves", POLL, has_rested).await;
        self.catch_up().await;
    }
}
