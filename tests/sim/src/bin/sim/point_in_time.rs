//! A cluster archives a journalled load under faults, and is then restored to several times.
//!
//! ```text
//!  plan ─► first backup ─► events, beside clients and a failing location ─► restores, here or in a new cluster
//!                                            │                                  │
//!                                            └─► journal, in true time ─────────┴─► what each restore must and may have
//! ```

pub(crate) mod checks;
pub(crate) mod clients;
pub(crate) mod command;
pub(crate) mod events;
pub(crate) mod journal;
pub(crate) mod location;
pub(crate) mod plan;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use messina_sim::machine::Machine;
use node_backup_format::restore::time_text;
use node_env::{Clock as _, Deadline, Rng as _, SeededRng, SimClock, TaskGroup};
use node_repository::SimStores;
use tokio::time::sleep;

use crate::churn::Operator;
use crate::scenario::{ScenarioConfig, catch_violation};
use crate::world::{Counts, Variant, World, random_duration, write_key};
use crate::{damage, remedies};
use checks::Restores;
#[cfg(test)]
pub(crate) use checks::{DUE, EXCLUDED, REFUSED, RESTORED};
use clients::{Clients, replication, until_all_serve};
use journal::Journal;
pub(crate) use plan::Plan;
use plan::{Event, Target};

const TIMES: usize = 3;

/// It has the master key of the backups.
pub(crate) const KEY_FILE: &str = "/keys/backups";

/// The destruction of a cluster loses no older writes.
const LOST_MICROS_MAX: i64 = 60_000_000;

/// After a gap, the span waits for a base backup, which an outage of the location may have failed once or twice.
const SPAN_TIMEOUT: Duration = Duration::from_secs(600);
const SPAN_INTERVAL: Duration = Duration::from_secs(5);

/// What the machines of both clusters share.
pub(crate) struct Site<'a> {
    plan: &'a Plan,
    config: &'a ScenarioConfig,
    /// It has the true time.
    pub(crate) clock: Arc<SimClock>,
    pub(crate) stores: SimStores,
    pub(crate) machines: TaskGroup,
}

impl Site<'_> {
    pub(crate) fn set_up(&self, mut machine: Machine) -> Machine {
        let (plan, config) = (self.plan, self.config);
        (machine.bugs, machine.fast_paths) = (config.bugs, config.fast_paths);
        machine.choose_engine(config.engines);
        machine.set_num_tokens(1);
        machine.options.backup_stores = Some(Arc::new(self.stores.client()));
        if plan.is_encrypted {
            machine.choose_keyring(plan.seed);
            let path = write_key(&machine, KEY_FILE);
            machine.options.config.options.backup_encryption_key_file = Some(path);
        }
        if config.has_damage {
            damage::set_up(&mut machine, plan.seed);
            // A master key would also encrypt the backups.
            if !plan.is_encrypted {
                machine.options.config.options.encryption_key_file = None;
            }
        }
        let address = machine.options.identity.listen_address;
        let mut rng = SeededRng::new(plan.seed).fork(&format!("clock of {address}"));
        let error = plan.skew_micros * [-2, -1, 0, 1, 2][rng.index(5)] / 2;
        let own = &machine.sim.clock;
        own.jump_wall_micros(self.clock.wall_micros() + error - own.wall_micros());
        machine
    }

    pub(crate) async fn start_cluster(&self, seed: u64, nodes: u8) -> Rc<World> {
        let variant = Variant {
            loses_nodes: true,
            has_damage: self.config.has_damage,
            ..Variant::DEFAULT
        };
        let set_up = |machine: Machine| self.set_up(machine);
        let world = World::start(seed, nodes, variant, set_up, &self.machines);
        damage::keep_snapshots(&world);
        until_all_serve(&world).await;
        world
    }

    /// Plays the events beside the clients, and returns the first and the last time to restore.
    async fn archive_load(&self, world: &Rc<World>, journal: &Journal) -> (i64, i64) {
        let (plan, rng) = (self.plan, SeededRng::new(self.plan.seed));
        let set_up = |machine: Machine| self.set_up(machine);
        let operator = Operator::new(world, &self.machines, &set_up);
        let clients = Clients::new(world, journal, rng.fork("clients"));
        clients.create_schema(&replication(3), plan.has_view).await;
        let playing = async {
            sleep(Duration::from_secs(3)).await;
            location::set_schedule(world, plan.interval_seconds).await;
            let first = location::await_first_backup(world).await;
            let events = async {
                let mut rng = rng.fork("events");
                for event in plan.events {
                    sleep(random_duration(&mut rng, 12_000)).await;
                    Box::pin(events::play(event, &operator, &clients, &mut rng)).await;
                }
                sleep(random_duration(&mut rng, 12_000)).await;
            };
            let faults = location::disturb(&self.stores, plan, rng.fork("location"));
            let work = async { tokio::join!(events, faults) };
            remedies::beside_damage(&operator, self.config.damage_seed, work).await;
            if let Some((from, until)) = world.damage_period.get() {
                let period = (journal.time_of(from), journal.time_of(until));
                journal.damage_period.set(Some(period));
            }
            (first, journal.now())
        };
        let (first, last) = clients.beside(Box::pin(playing)).await;
        clients.find_void_writes().await;
        let ending = async {
            let deadline = Deadline::after(SPAN_TIMEOUT);
            while location::span(world)
                .await
                .last()
                .is_none_or(|one| one.1 <= last)
            {
                assert!(!deadline.has_passed(), "the span does not go on");
                sleep(SPAN_INTERVAL).await;
            }
            if plan.target == Target::AfterDestruction {
                sleep(random_duration(&mut rng.fork("destruction"), 70_000)).await;
            }
        };
        clients.beside(Box::pin(ending)).await;
        (first, last)
    }

    async fn drive(&self) -> Counts {
        let (plan, mut rng) = (self.plan, SeededRng::new(self.plan.seed).fork("restores"));
        tracing::info!(?plan, "plan");
        let journal = Journal::new(Arc::clone(&self.clock), plan.skew_micros);
        let mut world = self.start_cluster(plan.seed, plan.nodes).await;
        let (first, last) = Box::pin(self.archive_load(&world, &journal)).await;
        let ended_at = journal.now();
        if plan.target != Target::SameCluster {
            let (hosts, counts) = (world.hosts(), world.counts.take());
            hosts.iter().for_each(|host| world.lose(host));
            let mut sizes = vec![1_u8, 2, 3, 5];
            sizes.retain(|size| usize::from(*size) != hosts.len());
            let (seed, nodes) = (rng.next_u64(), sizes[rng.index(sizes.len())]);
            world = self.start_cluster(seed, nodes).await;
            world.counts.replace(counts);
        }
        let span = location::span(&world).await;
        // Damage keeps to one node, and the span goes on without the archive of one.
        let may_have_gaps = journal.node_lost_at.get().is_some()
            || plan.has(Event::FullSpools)
            || world.counts.borrow().contains_key(remedies::REPLACED);
        assert!(
            may_have_gaps || location::covers(&span, span[0].0, last),
            "no node has given writes up, but the span has a hole before {last}: {span:?}"
        );
        let mut times = Vec::new();
        for _ in 0..TIMES {
            times.push(journal.choose_time(first, last, &mut rng));
        }
        if plan.target == Target::AfterDestruction {
            let newest = span.last().unwrap().1 - 1;
            assert!(
                newest >= ended_at - LOST_MICROS_MAX,
                "the cluster was destroyed at {}, and the span ends at {}",
                time_text(ended_at),
                time_text(newest)
            );
            times[0] = newest;
            world.count("destroyed clusters");
        }
        let restores = Restores {
            world: &world,
            journal: &journal,
            span: &span,
            plan,
        };
        restores.expect_refusal(first - 1, &mut rng).await;
        for (number, time) in times.into_iter().enumerate() {
            Box::pin(restores.check_time(number, time, &mut rng)).await;
        }
        world.counts.take()
    }
}

/// Gives what has happened, or the first thing that went wrong.
pub(crate) fn run(plan: &Plan, config: &ScenarioConfig) -> Result<Counts, String> {
    run_at_site(plan, config, async |site: &Site<'_>| site.drive().await)
}

/// As [`run`], for any scenario of clusters that share a location.
pub(crate) fn run_at_site(
    plan: &Plan,
    config: &ScenarioConfig,
    drive: impl AsyncFnOnce(&Site<'_>) -> Counts,
) -> Result<Counts, String> {
    catch_violation(|| {
        node_env::simulation::runtime(plan.seed).block_on(async {
            let clock = Arc::new(SimClock::follow_tokio(SimClock::START_MICROS));
            let site = Site {
                plan,
                config,
                stores: SimStores::new(plan.seed, Arc::<SimClock>::clone(&clock)),
                clock,
                machines: TaskGroup::new("machines"),
            };
            tokio::select! {
                biased;
                _ = site.machines.panicked() => Counts::new(),
                counts = Box::pin(drive(&site)) => counts,
            }
        })
    })
}
