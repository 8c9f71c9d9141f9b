//! Flipped bits, torn blocks and read errors, as a fault of every workload.
//!
//! ```text
//!  a node ─► flush ─► may it lose all that it has? ─ yes ─► any file, at any place
//!                       (intact_copies)             └─ no ──► only what holds no sole copy
//! ```
//!
//! The faults draw from a stream of their own, so a seed without damage keeps its schedule.
//! `remedies` follows each damaged node until it is healed or replaced.

pub(crate) mod disk;
mod intact_copies;

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_types::{Consistency, HostId};
use messina_sim::machine::Machine;
use node_env::{Deadline, Rng as _, SeededRng};
use tokio::time::{Instant, sleep};

use crate::nodetool;
use crate::world::{Host, HostDamage, World, random_duration, write_key};
use disk::{Disk, Reach};
use intact_copies::{Replicas, leaves_a_copy};

/// The key under which the summary of a workload counts its seeds with damage.
pub(crate) const SEEDS_WITH: &str = "seeds with damage";

/// Counts each flipped bit, torn block and read error.
pub(crate) const STRUCK: &str = "damage struck";

/// Counts those that may have cost the node its copy of a write.
const STRUCK_ANYWHERE: &str = "damage struck anywhere";

/// The period of the background verification. Reads, repairs and moves often come first.
pub(crate) const VERIFY_INTERVAL_S: u32 = 6;

/// The longest pause before each fault of a seed, in milliseconds.
const PAUSES_MS: [u64; 4] = [5_000, 5_000, 15_000, 40_000];

/// Clients wait for at most so long while replicas are made equal.
const HOLD_MAX: Duration = Duration::from_secs(4);

const POLL: Duration = Duration::from_millis(50);

/// Whether a seed has damage unless `--damage` says otherwise. That holds for a quarter of them.
pub(crate) fn is_default(damage_seed: u64) -> bool {
    SeededRng::new(damage_seed).fork("has damage").one_in(4)
}

/// Gives a node what damage should meet: large rows, encryption and a small cache.
pub(crate) fn set_up(machine: &mut Machine, seed: u64) {
    let mut rng = SeededRng::new(seed).fork("damage set-up");
    machine.choose_keyring(seed);
    // With a master key instead, the node keeps its keyring in files, which damage can strike.
    if machine.keyring.take().is_some() {
        let path = write_key(machine, "/keys/master");
        machine.options.config.options.encryption_key_file = Some(path);
    }
    let storage = &mut machine.options.storage;
    storage.part_bytes = [60, 300, node_storage::PART_BYTES][rng.index(3)];
    storage.cache_bytes = [16 << 10, storage.cache_bytes][rng.index(2)];
    let options = &mut machine.options.config.options;
    options.verify_interval_in_seconds = VERIFY_INTERVAL_S;
    // A node restores lost ranges by itself only with automatic repair. Without it, health must name the remedy.
    if !options.auto_repair_enabled {
        options.auto_repair_enabled = rng.one_in(2);
        options.auto_repair_interval_in_seconds = 1_000_000;
    }
}

/// Lost Paxos state is settled after a table's propagation delay, and the default of an hour takes too long to simulate.
pub(crate) const SHORT_PROPAGATION_DELAY: &str =
    "tombstone_gc = {'mode': 'timeout', 'propagation_delay_in_seconds': 15}";

/// Gives a table [`SHORT_PROPAGATION_DELAY`], if the seed has damage.
pub(crate) async fn hasten_paxos_recovery(world: &World, table: &str) {
    if world.variant.has_damage {
        let alter = format!("ALTER TABLE {table} WITH {SHORT_PROPAGATION_DELAY}");
        world.request(0, Consistency::One, &alter).await.unwrap();
    }
}

/// Strikes a few times, ever more seldom. Never ends.
pub(crate) async fn keep_striking(world: &World, rng: &mut SeededRng) {
    for longest_ms in PAUSES_MS {
        sleep(random_duration(rng, longest_ms)).await;
        while !world.damage_bans.is_zero() {
            sleep(random_duration(rng, 3_000)).await;
        }
        strike_any(world, rng).await;
    }
    std::future::pending().await
}

/// Snapshots or archives that are written from now on will be read. Nothing heals those, so damage keeps to one node.
pub(crate) fn keep_snapshots(world: &World) {
    let mut hosts = world.hosts();
    hosts.retain(|host| host.damage().is_some_and(|known| known.may_lose_writes));
    let mut damaged = world.damaged_snapshots.borrow_mut();
    let ids = damaged.get_or_insert_with(BTreeSet::new);
    ids.extend(hosts.iter().filter_map(|host| host.id.get()));
}

/// Strikes once, if the seed has damage. It draws nothing from `rng`.
pub(crate) async fn strike_now(world: &World, rng: &SeededRng) {
    if world.variant.has_damage {
        Box::pin(strike_any(world, &mut rng.fork("damage"))).await;
    }
}

/// Whether some node has lost, or may have lost, its copy of a write.
pub(crate) fn has_struck_anywhere(world: &World) -> bool {
    world.counts.borrow().contains_key(STRUCK_ANYWHERE)
}

/// Damages one node as far as that leaves an intact copy of each acknowledged write.
pub(crate) async fn strike_any(world: &World, rng: &mut SeededRng) {
    let Some(host) = choose_victim(world, rng) else {
        return;
    };
    if !rng.one_in(4) {
        host.flush(rng.one_in(3)).await;
    }
    let is_eligible = || {
        let (damaged, id) = (world.damaged_snapshots.borrow(), host.id.get().unwrap());
        (damaged.as_ref()).is_none_or(|ids| ids.is_empty() || ids.contains(&id))
    };
    let allows =
        |replicas: &Replicas| is_eligible() && leaves_a_copy(world, Some(&*host), replicas);
    let (mut replicas, mut hold) = (Replicas::Unequal, None);
    let without = Replicas::EqualWithout(absent_members(world));
    if !allows(&replicas) && allows(&without) {
        hold = Some(world.request_holds.enter());
        if make_replicas_equal(world).await {
            replicas = without;
        }
    }
    let needs_replacement = host.damage().is_some_and(|known| known.needs_replacement);
    if !world.damage_bans.is_zero() || !world.has(&host) || needs_replacement {
        return;
    }
    if allows(&replicas) {
        strike(world, &host, &Reach::Anywhere, rng);
    } else if host.damage().is_none() {
        strike(world, &host, &Reach::Redundant, rng);
    }
    drop(hold);
}

/// Mostly a node that is damaged already, because the rule seldom allows a second one.
fn choose_victim(world: &World, rng: &mut SeededRng) -> Option<Rc<Host>> {
    let mut hosts = world.hosts();
    // Damage ends in a restart, and a node that starts and hears no other goes by its own clock.
    hosts.retain(|host| host.id.get().is_some() && !host.has_wrong_clock.get());
    let is_damaged = |host: &&Rc<Host>| host.damage().is_some_and(|known| known.may_lose_writes);
    let damaged = hosts.iter().find(is_damaged).filter(|_| !rng.one_in(4));
    damaged
        .or_else(|| hosts.get(rng.index(hosts.len().max(1))))
        .cloned()
}

/// The members that are dead for good, or that are kept down.
pub(crate) fn absent_members(world: &World) -> Vec<HostId> {
    let (state, mut hosts) = (world.state(), world.hosts());
    hosts.retain(|host| !host.is_stopped());
    let members = state.topology.present().map(|(id, _)| id);
    let is_absent = |id: &HostId| hosts.iter().all(|host| host.id.get() != Some(*id));
    members.filter(is_absent).collect()
}

/// Repairs all tables among the nodes that are not absent.
pub(crate) async fn repair_all(
    world: &World,
    host: &Host,
    is_full: bool,
    limit: Duration,
) -> Result<(), String> {
    let state = world.state();
    let tables = state
        .user_tablets()
        .map(|(id, _)| state.schema.table_by_id(id));
    for keyspace in BTreeSet::from_iter(tables.flatten().map(|table| table.keyspace.to_string())) {
        let mut request = nodetool::repair_request(&keyspace, &absent_members(world));
        request.is_incremental = !is_full;
        nodetool::repair(host, &request, limit).await?;
    }
    Ok(())
}

/// New requests must be held.
async fn make_replicas_equal(world: &World) -> bool {
    let deadline = Deadline::after(HOLD_MAX);
    while !world.running_requests.is_zero() && !deadline.has_passed() {
        sleep(POLL).await;
    }
    let (absent, mut hosts) = (absent_members(world), world.hosts().into_iter());
    let Some(host) = hosts.find(|host| host.shared().is_some()) else {
        return false;
    };
    world.running_requests.is_zero()
        && repair_all(world, &host, false, HOLD_MAX).await.is_ok()
        && absent == absent_members(world)
}

pub(crate) fn disk_of(host: &Host) -> Disk {
    let node = host.shared().filter(|_| host.engine == EngineKind::Memory);
    Disk {
        files: host.files.borrow().clone(),
        engine_disk: host.disk.borrow().clone(),
        memory_engine: node.map(|node| node.storage.engine().clone()),
    }
}

/// Causes one fault on a node. The caller has made sure that an intact copy of each write remains.
pub(crate) fn strike(world: &World, host: &Host, reach: &Reach, rng: &mut SeededRng) {
    tracing::info!(node = %host.address, "injecting damage");
    let Some(fault) = disk_of(host).strike(reach, rng) else {
        return;
    };
    let (before, may_lose_writes) = (host.damage(), fault.may_lose_writes);
    host.set_damage(Some(HostDamage {
        struck_at: Instant::now(),
        may_lose_writes: may_lose_writes || before.as_ref().is_some_and(|it| it.may_lose_writes),
        is_in_data_files: fault.is_in_data_file && before.is_none_or(|it| it.is_in_data_files),
        exits: Vec::new(),
        problems: Vec::new(),
        needs_replacement: false,
    }));
    world.count(STRUCK);
    if may_lose_writes {
        world.count(STRUCK_ANYWHERE);
        host.was_damaged.set(true);
        extend_period(world);
        if let Some(ids) = &mut *world.damaged_snapshots.borrow_mut() {
            ids.extend(host.id.get());
        }
    }
    // Its caches are cold afterwards, and it reads the files that only a start reads.
    if rng.one_in(4) && !matches!(reach, Reach::Files(_)) {
        host.kill();
    }
}

/// Records that damage may have cost a copy of any write until now.
pub(crate) fn extend_period(world: &World) {
    let now = Instant::now();
    let first = world.damage_period.get().map_or(now, |(first, _)| first);
    world.damage_period.set(Some((first, now)));
}

/// Waits until the damage that there is leaves an intact copy of each acknowledged write, also with the coming factor.
pub(crate) async fn until_a_copy_is_left(world: &World) {
    while world.is_damaged() && !leaves_a_copy(world, None, &Replicas::Unequal) {
        sleep(4 * POLL).await;
    }
}

/// Waits until no node is being replaced for its damage.
pub(crate) async fn until_replaced(world: &World) {
    while !world.replacements_for_damage.is_zero() {
        sleep(POLL).await;
    }
}

/// Waits until no node is damaged, or is being replaced for that. `remedies` bounds the wait.
pub(crate) async fn until_healed(world: &World) {
    while world.is_damaged() {
        sleep(4 * POLL).await;
    }
}
