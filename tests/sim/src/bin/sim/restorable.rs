//! A cluster loses objects of its location, keys or nodes, and must restore the times that its status then calls restorable.
//!
//! ```text
//!  three backups, an outage ─► faults ─► a verification, after damage ─► check ─► restores in a second cluster
//!                                          restores ◄─ check ◄─ a new backup ◄─ the faults end ◄─┘
//! ```

mod objects;
mod plan;
mod status;

use std::net::IpAddr;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use messina_sim::machine::Machine;
use node_backup_format::restore::time_text;
use node_cluster::backups::{BackupChange, BackupJob, RestoreCheck, Schedule};
use node_env::{Files as _, Rng as _, SeededRng};
use tokio::time::{Instant, sleep, sleep_until};

use crate::churn::Operator;
use crate::point_in_time::checks::{RESTORED, Restores};
use crate::point_in_time::clients::{Clients, replication, until_all_serve};
use crate::point_in_time::command::restore_calmly;
use crate::point_in_time::journal::{Journal, TABLES, Table};
use crate::point_in_time::location::{self, URL};
use crate::point_in_time::plan::Event;
use crate::point_in_time::{KEY_FILE, Site, events, run_at_site};
use crate::scenario::ScenarioConfig;
use crate::world::{Counts, Host, TIMEOUT, Variant, World, random_duration, until};
pub(crate) use plan::Plan;
use plan::{Fault, Outage};

/// Counts the checks that had a gap.
pub(crate) const WITH_GAPS: &str = "checks with gaps";

/// No backup or verification is due by itself a second time.
const DAY_SECONDS: u32 = 86_400;

/// A table lags after two minutes, and the cluster asks for a backup two minutes after the last one.
const HEALING_TIMEOUT: Duration = Duration::from_secs(600);

/// A gap ends with the next object of its node, which comes within 15 s, and a restore replays 10 s before its base.
const GAP_END: Duration = Duration::from_secs(26);

const LOST_KEY_FILE: &str = "/keys/lost";

/// The nodes of an outage, with their machines.
type Stopped = Vec<(Rc<Host>, Machine)>;

struct Scenario<'a> {
    plan: &'a Plan,
    site: &'a Site<'a>,
    /// The cluster that is backed up.
    world: &'a Rc<World>,
    journal: &'a Journal,
    clients: &'a Clients<'a>,
}

fn rename_key(hosts: &[Rc<Host>], from: &str, to: &str) {
    for host in hosts {
        let files = host.files.borrow();
        files.rename(Path::new(from), Path::new(to)).unwrap();
    }
}

/// Whether a check calls a later time than this one restorable, for all tables.
fn reaches(check: &RestoreCheck, time: i64) -> bool {
    let latest = check.latest.filter(|latest| *latest > time);
    latest.is_some_and(|latest| status::restorable_tables(check, latest) == TABLES)
}

impl Scenario<'_> {
    /// In milliseconds. No clock has passed it yet.
    fn latest_clock(&self) -> i64 {
        (self.journal.now() + self.plan.site.skew_micros) / 1_000 + 1
    }

    async fn begin_outage(&self, rng: &mut SeededRng) -> Stopped {
        let (rack, mut stopped) = (["a", "b", "c"][rng.index(3)], Vec::new());
        for (host, place) in self.world.hosts().into_iter().zip(self.plan.places()) {
            let is_struck = match self.plan.outage {
                Some(Outage::Rack) => place.1 == rack,
                Some(Outage::DataCenter) => place.0 == "west",
                None => false,
            };
            if is_struck {
                tracing::info!(node = %host.address, ?place, "outage");
                let machine = host.stop().await;
                stopped.push((host, machine));
            }
        }
        stopped
    }

    async fn end_outage(&self, stopped: Stopped) {
        for (host, machine) in stopped {
            host.start(machine);
        }
        until_all_serve(self.world).await;
    }

    /// Takes three backups, and returns the nodes that are still down.
    async fn make_history(&self, rng: &mut SeededRng) -> Stopped {
        let (plan, world) = (self.plan, self.world);
        sleep(Duration::from_secs(3)).await;
        location::set_schedule(world, DAY_SECONDS).await;
        let first = location::await_first_backup(world).await;
        if plan.changes_columns {
            let set_up = |machine: Machine| self.site.set_up(machine);
            let operator = Operator::new(world, &self.site.machines, &set_up);
            Box::pin(events::play(Event::Columns, &operator, self.clients, rng)).await;
        }
        sleep(random_duration(rng, 25_000)).await;
        status::take_backup(world).await;
        let mut stopped = self.begin_outage(rng).await;
        let down_at = self.latest_clock();
        sleep(Duration::from_secs(10) + random_duration(rng, 25_000)).await;
        status::take_backup(world).await;
        if plan.outage.is_some() {
            let goes_on = |check: &RestoreCheck| reaches(check, down_at);
            let what = "the span has passed the outage";
            let check = status::await_check(world, what, TIMEOUT, goes_on).await;
            let has_first = check.earliest.is_some_and(|time| time <= first / 1_000 + 1);
            assert!(
                has_first && check.gaps.is_empty() && check.lagging.is_empty(),
                "an outage has cost times since {first}: {check:?}"
            );
            world.count("outages");
        }
        if plan.has_return {
            self.end_outage(std::mem::take(&mut stopped)).await;
        }
        sleep(random_duration(rng, 15_000)).await;
        stopped
    }

    /// Returns the nodes that have lost their key.
    fn strike(&self, rng: &mut SeededRng) -> Vec<Rc<Host>> {
        for &fault in &self.plan.faults {
            for _ in 0..objects::strike(&self.site.stores, fault, rng) {
                self.world.count("objects deleted or damaged");
            }
        }
        if !self.plan.has(Fault::LostKey) {
            return Vec::new();
        }
        let mut hosts = self.world.hosts();
        hosts.retain(|host| !host.is_stopped());
        if rng.one_in(2) {
            hosts = vec![hosts.swap_remove(rng.index(hosts.len()))];
        }
        rename_key(&hosts, KEY_FILE, LOST_KEY_FILE);
        self.world.count("lost keys");
        hosts
    }

    /// Lets the schedule verify once. It is then paused, so that no later finding changes what the check has said.
    async fn verify(&self) {
        let schedule = Schedule {
            verify_seconds: Some(DAY_SECONDS),
            ..location::schedule(DAY_SECONDS)
        };
        status::change(self.world, BackupChange::Set(schedule)).await;
        let has_ended = async || {
            let outcomes = status::schedule_state(self.world).outcomes;
            outcomes.contains_key(&BackupJob::Verification)
        };
        until(
            "a verification has ended",
            Duration::from_secs(1),
            has_ended,
        )
        .await;
        status::change(self.world, BackupChange::Pause).await;
        self.world.count("verifications");
    }

    /// Returns the check that calls the present restorable again.
    async fn recover(&self, struck_at: Instant) -> RestoreCheck {
        let (plan, world) = (self.plan, self.world);
        sleep_until(struck_at + GAP_END).await;
        let (since, mut limit) = (self.latest_clock(), TIMEOUT);
        if plan.has(Fault::DeletedMarker) {
            // It begins a timeline, which takes its first backup by itself.
            status::change(world, BackupChange::Resume { takes_over: true }).await;
        } else if plan.is_healing {
            limit = HEALING_TIMEOUT;
        } else {
            status::change(world, BackupChange::Request).await;
        }
        let is_well = |check: &RestoreCheck| reaches(check, since);
        status::await_check(world, "the present is restorable again", limit, is_well).await
    }

    /// Restores all tables or one, and compares their rows with the journal.
    async fn restore(
        &self,
        target: &World,
        time: i64,
        only: Option<Table>,
        rng: &mut SeededRng,
    ) -> Result<(), String> {
        let (at, map) = (time_text(time), replication(1));
        let name = only.map(|(keyspace, table)| format!("{keyspace}.{table}"));
        let mut arguments = vec![URL, "--at", at.as_str(), "--replication", map.as_str()];
        if let Some(name) = &name {
            arguments.extend(["--only", name.as_str()]);
        }
        let output = restore_calmly(target, &arguments, rng).await?;
        // The warning about a replica that cannot be read is among the progress, and not in this summary.
        let output = (!self.plan.strikes_replicas()).then_some(output.as_str());
        let restores = Restores {
            world: target,
            journal: self.journal,
            span: &[],
            plan: &self.plan.site,
        };
        let tables = only.map_or_else(|| TABLES.to_vec(), |table| vec![table]);
        let names = [("k", "k"), ("s", "s")];
        Box::pin(restores.compare(time, output, &names, &tables)).await;
        Ok(())
    }

    async fn restore_times(&self, target: &World, check: &RestoreCheck, rng: &mut SeededRng) {
        let times = status::choose_times(check, rng);
        if times.is_empty() {
            target.count("checks without a time");
        } else if !check.gaps.is_empty() {
            target.count(WITH_GAPS);
        }
        for millis in times {
            let (time, tables) = (millis * 1_000, status::restorable_tables(check, millis));
            target.count(RESTORED);
            if tables == TABLES {
                let Err(why) = Box::pin(self.restore(target, time, None, rng)).await else {
                    continue;
                };
                // One restore takes one base, and each base may have lost other tables.
                assert!(
                    self.plan.strikes_replicas() && why.contains("cannot restore"),
                    "a restore of {millis} fails after {check:?}: {why}"
                );
            }
            target.count("times restored table by table");
            for table in tables {
                if let Err(why) = Box::pin(self.restore(target, time, Some(table), rng)).await {
                    panic!("a restore of {table:?} at {millis} fails after {check:?}: {why}");
                }
            }
        }
    }

    async fn play(&self) -> Counts {
        let (plan, world, clients) = (self.plan, self.world, self.clients);
        let mut rng = SeededRng::new(plan.site.seed).fork("faults");
        clients.create_schema(plan.replication(), false).await;
        let stopped = clients.beside(Box::pin(self.make_history(&mut rng))).await;
        let (keyless, struck_at) = (self.strike(&mut rng), Instant::now());
        // A check reads no data, so damage counts as a fault until a verification has ended.
        if plan.has_damage() {
            self.verify().await;
        }
        let check = status::check_after(world, self.latest_clock()).await;
        // The nodes of the second cluster have the key, so no restore would show this.
        assert!(
            keyless.len() < world.serving().len()
                || (check.error.is_some() && check.earliest.is_none()),
            "no node would have the key after a start, but the check says {check:?}"
        );
        let target = self.site.start_cluster(rng.next_u64(), 1).await;
        Box::pin(self.restore_times(&target, &check, &mut rng)).await;

        rename_key(&keyless, LOST_KEY_FILE, KEY_FILE);
        self.end_outage(stopped).await;
        let check = clients.beside(Box::pin(self.recover(struck_at))).await;
        Box::pin(self.restore_times(&target, &check, &mut rng)).await;
        let mut counts = world.counts.take();
        for (what, count) in target.counts.take() {
            *counts.entry(what).or_default() += count;
        }
        counts
    }
}

async fn drive(plan: &Plan, site: &Site<'_>) -> Counts {
    tracing::info!(?plan, "plan");
    let (seed, places) = (plan.site.seed, plan.places());
    let set_up = |machine: Machine| {
        let mut machine = site.set_up(machine);
        let identity = &mut machine.options.identity;
        let IpAddr::V4(address) = identity.listen_address else {
            unreachable!("the machines of a world are numbered")
        };
        let (data_center, rack) = places[usize::from(address.octets()[3]) - 1];
        (identity.data_center, identity.rack) = (data_center.to_owned(), rack.to_owned());
        machine
    };
    let nodes = u8::try_from(places.len()).unwrap();
    let world = World::start(seed, nodes, Variant::DEFAULT, set_up, &site.machines);
    until_all_serve(&world).await;
    let journal = Journal::new(Arc::clone(&site.clock), plan.site.skew_micros);
    let clients = Clients::new(&world, &journal, SeededRng::new(seed).fork("clients"));
    let scenario = Scenario {
        plan,
        site,
        world: &world,
        journal: &journal,
        clients: &clients,
    };
    Box::pin(scenario.play()).await
}

/// Gives what has happened, or the first thing that went wrong.
pub(crate) fn run(plan: &Plan, config: &ScenarioConfig) -> Result<Counts, String> {
    run_at_site(&plan.site, config, async |site: &Site<'_>| {
        drive(plan, site).await
    })
}
