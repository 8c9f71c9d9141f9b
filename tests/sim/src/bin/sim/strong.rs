//! What scenarios with a strongly consistent keyspace add to their workloads: faults at Raft groups, and checks of all replicas.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use cql_types::Consistency::{One, Quorum};
use cql_types::ShardId;
use messina::boot::NodeShared;
use messina_sim::machine::Machine;
use messina_sim::tablets::{migration, replicas, tablets};
use node_cluster::ClusterState;
use node_env::injection::{Action, Parameters, Scope, Times};
use node_env::{Rng as _, SeededRng};
use node_rpc::verb::{self, Verb};
use tokio::time::{sleep, timeout};

use crate::world::{Host, World, random_duration, until};
use crate::{faults, update};

pub(crate) const KEYSPACE_OPTIONS: &str =
    " AND tablets = {'initial': 1} AND consistency = 'global'";

const BEFORE_MEMBERS: &str = "tablet_before_applying_members";

/// In half of the scenarios the logs are so short that a replica that was away must copy the tablet.
/// Some of those have two racks, so that it may copy a follower that is nearer than the leader.
pub(crate) fn set_up(machine: &mut Machine, seed: u64) {
    if seed % 4 < 2 {
        machine.options.storage.memtable_bytes = 32 << 10;
    }
    let identity = &mut machine.options.identity;
    if let IpAddr::V4(address) = identity.listen_address
        && seed % 16 == 5
    {
        identity.rack = format!("rack{}", 1 + address.octets()[3] % 2);
    }
}

/// A node that leads some tablet, or any.
pub(crate) fn leader(world: &World, rng: &mut SeededRng) -> usize {
    let leads = |node: &usize| {
        world
            .host(*node)
            .shared()
            .is_some_and(|node| node.strong.led_groups() > 0)
    };
    let (count, first) = (world.hosts().len(), rng.index(world.hosts().len()));
    (first..first + count).find(leads).unwrap_or(first) % count
}

pub(crate) async fn inject_fault(world: &World, rng: &mut SeededRng) {
    let (victim, form) = (leader(world, rng), rng.below(8));
    let (host, verb) = (
        &world.host(victim),
        [
            &verb::TABLET_RAFT,
            &verb::TABLET_RAFT,
            &verb::TABLET_OPERATION,
        ][rng.index(3)],
    );
    tracing::info!(victim = %host.address, form, verb.name, "injecting Raft fault");
    match form {
        0 => faults::die_at(host, verb, rng).await,
        1 => update::disturb_verb(world, verb, rng).await,
        2 => {
            // No node can sync what it acknowledges meanwhile.
            world
                .hosts()
                .iter()
                .for_each(|host| host.stall.hold(Duration::from_secs(1)));
            sleep(random_duration(rng, 900)).await;
            world.hosts().iter().for_each(|host| host.kill());
        }
        3 => faults::inject_at(victim, "pause", world, false, rng).await,
        4 => faults::inject_at(victim, "delay", world, false, rng).await,
        _ => {
            // The others elect a leader, while an idle one may not even notice.
            let point = [
                verb::TABLET_RAFT.send_point,
                verb::TABLET_RAFT.receive_point,
            ];
            let Some(node) = host.shared() else { return };
            let deafen = |point: &node_env::InjectionPoint| {
                node.env
                    .injections
                    .enable_within(point.name, Action::Fail, Times::Always, Parameters::new())
                    .unwrap()
            };
            let _guards = Vec::from_iter(point.iter().skip(usize::from(form == 5)).map(deafen));
            sleep(random_duration(rng, 3_000)).await;
        }
    }
}

/// Kills the first node that has stored a change of members, before it applies that.
pub(crate) async fn die_before_applying_members(world: &World, rng: &mut SeededRng) {
    let hosts = Vec::from_iter(
        world
            .hosts()
            .into_iter()
            .filter(|_| !rng.one_in(3))
            .filter_map(|host| Some((host.shared()?.env.injections, host))),
    );
    let hold = |(injections, _): &(node_env::Injections, _)| {
        let hits = injections.state(BEFORE_MEMBERS).unwrap().hits;
        (
            injections
                .enable_within(
                    BEFORE_MEMBERS,
                    Action::Fail,
                    Times::Always,
                    Parameters::new(),
                )
                .unwrap(),
            hits,
        )
    };
    let guards = Vec::from_iter(hosts.iter().map(hold));
    let first = async {
        loop {
            let mut all = hosts.iter().zip(&guards);
            if let Some(((_, host), _)) = all.find(|((injections, _), (_, hits))| {
                injections.state(BEFORE_MEMBERS).unwrap().hits > *hits
            }) {
                return host;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    if let Ok(host) = timeout(Duration::from_secs(2), first).await {
        world.count("crashes before applying members");
        host.kill();
        sleep(Duration::from_millis(1)).await;
    }
}

/// Moves the tablet of a partition that most workloads use to another shard of a node, if that has the tablet and such a shard.
pub(crate) async fn move_between_shards(world: &World, node: &NodeShared, rng: &mut SeededRng) {
    let (state, key) = (node.published.load(), [0, 1, 2][rng.index(3)]);
    let (host, shards) = (state.local.host_id, state.local.shards);
    // A node that has just joined may not have the table yet.
    let has_table = state.schema.table("k", "t").is_some();
    if shards == 1 || !has_table || !replicas(&state, key).contains(&host) {
        return;
    }
    let mut wanted = migration(&state, key, host, host);
    wanted.to.shard = ShardId((wanted.from.shard.0 + 1) % shards);
    // A node that is killed never responds.
    let moving = node.group0.move_tablet(wanted, "move by hand");
    let moved = timeout(Duration::from_secs(7), moving).await;
    tracing::info!(?wanted, ?moved, "operator: move between shards");
    if matches!(moved, Ok(Ok(_))) {
        world.count("moves between shards");
    }
}

/// Makes the next merge, or a step of each node's next move between shards, so slow that other faults meet it.
pub(crate) fn delay_merge_or_move(world: &World, rng: &mut SeededRng) {
    let points = [
        "tablet_merge_before_ending",
        "tablet_merge_before_ending",
        "tablet_move_before_storing",
        "tablet_move_before_deleting",
        "tablet_move_before_starting",
    ];
    let (point, delay) = (points[rng.index(points.len())], random_duration(rng, 2_500));
    tracing::info!(point, ?delay, "delaying a merge or a move between shards");
    for node in world.serving() {
        let (action, times) = (Action::Delay(delay), Times::Once { skip: 0 });
        let injections = &node.env.injections;
        let enabled = injections.enable(point, action, times, Parameters::new());
        enabled.unwrap();
    }
}

/// Whether the newest state of group 0 soon has a property, which may last only for a few messages.
async fn catch_state(world: &World, holds: impl Fn(&ClusterState) -> bool) -> bool {
    let caught = async {
        while !holds(&world.state()) {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(Duration::from_secs(10), caught).await.is_ok()
}

/// A node receives nothing of a verb until the guard is dropped.
fn drop_received(node: &NodeShared, verb: &Verb) -> Scope {
    let (injections, point) = (&node.env.injections, verb.receive_point.name);
    let scope = injections.enable_within(point, Action::Fail, Times::Always, Parameters::new());
    scope.unwrap()
}

/// Takes the quorum from group 0 when the next merge has begun, mostly for long enough that its tablets thaw by themselves.
pub(crate) async fn lose_group_0_in_a_merge(world: &World, mut rng: SeededRng) {
    let is_frozen = |state: &ClusterState| state.tablets.frozen().next().is_some();
    if !catch_state(world, is_frozen).await {
        return;
    }
    tracing::info!("silencing group 0 during a merge");
    let nodes = world.serving();
    let _guards = Vec::from_iter(nodes.iter().map(|node| drop_received(node, &verb::GROUP0)));
    drop(nodes);
    sleep(Duration::from_secs(2) + random_duration(&mut rng, 4_000)).await;
    if is_frozen(&world.state()) {
        world.count("merges without group 0");
    }
}

/// When a node gives up one of four replicas, cuts another one off, before or while the leader removes the retired voter.
pub(crate) async fn cut_beside_a_retired_voter(world: &World, host: &Host, mut rng: SeededRng) {
    let has_left = |state: &ClusterState| tablets(state).iter().any(|one| one.replicas.len() == 3);
    if !catch_state(world, has_left).await {
        return;
    }
    // A leader proposes the removal at its next tick.
    sleep(random_duration(&mut rng, 60)).await;
    let victim = world.host(leader(world, &mut rng));
    if let Some(node) = victim.shared().filter(|_| victim.address != host.address) {
        tracing::info!(victim = %victim.address, "cutting a replica off beside a retired voter");
        let _guard = drop_received(&node, &verb::TABLET_RAFT);
        drop(node);
        sleep(Duration::from_secs(2) + random_duration(&mut rng, 3_000)).await;
        world.count("cuts beside a retired voter");
    }
}

/// All replicas come to have the same rows, all groups fall silent, and each has stored the vote that made its leader.
pub(crate) async fn check(world: &World) {
    const SELECT: &str = "SELECT * FROM k.t";
    let second = Duration::from_secs(1);
    until("all replicas have the same rows", second, async || {
        let committed = world.request(0, Quorum, SELECT).await.ok();
        let mut are_same = committed.is_some();
        for node in 0..world.hosts().len() {
            // A connection that a healed fault has left stuck can make a node seem down for some seconds more.
            let rows = world.request(node, One, SELECT).await.ok();
            are_same &= rows == committed;
        }
        are_same
    })
    .await;
    until("all groups are silent", second, async || {
        world
            .serving()
            .iter()
            .all(|node| node.strong.awake_groups() == 0)
    })
    .await;
    let mut newest = BTreeMap::new();
    for (node, host) in world.hosts().iter().enumerate() {
        world.assert_no_failed_groups(host);
        let groups = "SELECT DISTINCT shard, group_id, vote_term, vote FROM system.raft_groups";
        let mut cells = world
            .request(node, One, groups)
            .await
            .unwrap()
            .into_iter()
            .peekable();
        while let (Some(_), Some(group), Some(term)) = (cells.next(), cells.next(), cells.next()) {
            let stored = (term, cells.next_if(|vote| vote.len() == 16).is_some());
            let known = newest.entry(group).or_insert_with(|| stored.clone());
            *known = stored.max(known.clone());
        }
        for _ in 0..host
            .shared()
            .unwrap()
            .strong
            .counters()
            .snapshots_installed
            .get()
        {
            world.count("tablets copied");
        }
        let strong = host.shared().unwrap().strong;
        for _ in strong.counters().merges_aborted.get()..strong.counters().merges.get() {
            world.count("merges of Raft groups");
        }
    }
    assert!(
        !newest.is_empty() && newest.values().all(|(_, has_vote)| *has_vote),
        "a vote is not stored: {newest:?}"
    );
}
