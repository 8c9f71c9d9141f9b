//! Tablets that are split and moved because they are hot, or because their partitions are uneven.

use std::collections::BTreeSet;

use backend_memory::EngineKind;
use cql_types::Consistency::{All, One};
use messina::boot::BalancerOptions;
use messina_sim::tablets::{tablet, tablets, token};
use node_cluster::{ClusterState, history_key, load_profiles};
use node_env::{InjectedBugs, Rng as _, SeededRng};
use node_topology::load_notes;
use rstest::rstest;
use system_tables::system::group0_history;
use tokio::time::sleep;

use super::injected_bugs::assert_needed;
use super::{Cluster, SECOND, TABLE, until};
use crate::machine::run;

/// Also for the next start of each node.
fn set_options(cluster: &mut Cluster, change: impl Fn(&mut BalancerOptions)) {
    for member in &mut cluster.members {
        let options = &mut member.machine.options.balancing;
        options.load_interval = SECOND;
        change(options);
        member.node.shared.balancing.publish(*options);
    }
}

/// Whether the history of group 0 gives a reason with these words.
fn has_reason(state: &ClusterState, words: &str) -> bool {
    let rows = group0_history::read(&*state.system_cache, &history_key()).unwrap();
    let mut descriptions = rows.into_iter().filter_map(|row| row.description);
    descriptions.any(|text| text.contains(words))
}

/// Whether the tablets soon stay as they are for two seconds.
async fn comes_to_rest(cluster: &Cluster) -> bool {
    for _ in 0..6 {
        let before = cluster.members[0].state();
        sleep(2 * SECOND).await;
        let state = cluster.members[0].state();
        if state.topology.version == before.topology.version && !state.tablets.has_transitions() {
            return true;
        }
    }
    false
}

/// Reads the keys about ten times a second.
async fn read_often(cluster: &Cluster, keys: &[i32], times: u32) {
    let list = Vec::from_iter(keys.iter().map(i32::to_string)).join(", ");
    let select = format!("SELECT p FROM k.t WHERE p IN ({list})");
    for _ in 0..times {
        // A read may fail while its tablet moves, but none may miss a row.
        if let Ok(found) = cluster.members[0].request(One, &select).await {
            assert_eq!(found, keys);
        }
        sleep(SECOND / 10).await;
    }
}

/// Three nodes with five shards in all, and 32 keys of one tablet with one replica.
async fn with_keys_of_one_tablet(bugs: InjectedBugs) -> (Cluster, Vec<i32>) {
    let mut cluster = Cluster::with_bugs(bugs, 3, 1, TABLE).await;
    let state = cluster.members[0].state();
    let last_token = |key| tablet(&state, key).last_token;
    let keys = (0..).filter(|key| last_token(*key) == last_token(0));
    let keys = Vec::from_iter(keys.take(32));
    for key in &keys {
        cluster.members[0].insert(One, "k.t", *key).await.unwrap();
    }
    set_options(&mut cluster, |options| options.hot_requests = 20);
    sleep(3 * SECOND).await;
    (cluster, keys)
}

fn shards_of(state: &ClusterState, keys: &[i32]) -> usize {
    BTreeSet::from_iter(keys.iter().map(|key| tablet(state, *key).replicas[0])).len()
}

#[test]
fn a_hot_range_is_spread_and_stays_so_until_it_has_long_been_cool() {
    run(1, async {
        let (mut cluster, keys) = with_keys_of_one_tablet(InjectedBugs::NONE).await;
        read_often(&cluster, &keys, 15).await;
        sleep(3 * SECOND).await;
        let state = cluster.members[0].state();
        assert!(load_profiles(&state.system_cache).is_empty(), "a burst");

        read_often(&cluster, &keys, 80).await;
        assert!(comes_to_rest(&cluster).await);
        let spread = cluster.members[0].state();
        assert!(shards_of(&spread, &keys) >= 4, "{:?}", tablets(&spread));
        assert!(has_reason(&spread, "the tablet is hot with"));
        assert!(has_reason(&spread, "of them for this tablet"));

        let leader = cluster.leader().await;
        let machine = cluster.kill(leader).await;
        cluster.leader().await;
        cluster.start(leader, machine).await;
        sleep(8 * SECOND).await;
        assert_eq!(tablets(&cluster.members[0].state()), tablets(&spread));

        let is_cool = || load_profiles(&cluster.members[0].state().system_cache).is_empty();
        until("the tablets have long been cool", is_cool).await;
        assert!(comes_to_rest(&cluster).await);
        assert!(has_reason(
            &cluster.members[0].state(),
            "the ring places it"
        ));
        cluster.assert_all_have(&keys).await;
    });
}

#[test]
fn a_hot_tablet_is_not_sent_home_to_a_shard_without_room() {
    assert_needed(node_topology::bugs::GoHomeToHotShard, async |bugs| {
        let (cluster, keys) = with_keys_of_one_tablet(bugs).await;
        read_often(&cluster, &keys, 70).await;
        comes_to_rest(&cluster).await && shards_of(&cluster.members[0].state(), &keys) >= 4
    });
}

/// Otherwise a split could lower the size enough for a merge, which would raise it again.
#[test]
fn the_size_of_a_table_with_few_partitions_does_not_depend_on_its_tablets() {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        set_options(&mut cluster, |options| options.balances_by_load = false);
        let member = cluster.node(1);
        let table = member.state().schema.table("k", "t").unwrap().id;
        // A node measures its tables again only after a flush that has written something.
        let size = async |written: &str| {
            member.run(All, written).await;
            for shard in &member.node.shared.requests {
                shard.flush().await.unwrap();
            }
            sleep(3 * SECOND).await;
            let load = member.node.shared.group0.reports().load.load();
            load.table_bytes.get(&table).copied().unwrap_or(0)
        };
        member
            .run(One, "CREATE TABLE k.other (p int PRIMARY KEY)")
            .await;
        for key in 0..3 {
            member.insert(All, "k.t", key).await.unwrap();
        }
        let before = size("INSERT INTO k.other (p) VALUES (1)").await;

        let split = "ALTER TABLE k.t WITH tablets = {'min_tablet_count': 32}";
        member.run(One, split).await;
        until("tablets split", || tablets(&member.state()).len() >= 32).await;
        cluster.stop_balancer().await;
        until("tablets rest", || !member.state().tablets.has_transitions()).await;
        let after = size("INSERT INTO k.other (p) VALUES (2)").await;
        assert!(before.abs_diff(after) < before / 4, "{before}, {after}");
    });
}

#[rstest]
fn a_huge_partition_gets_a_tablet_of_its_own(
    #[values(EngineKind::Memory, EngineKind::Sstable)] engine: EngineKind,
) {
    run(1, async {
        let empty = Cluster {
            engine: Some(engine),
            ..Cluster::empty(InjectedBugs::NONE)
        };
        let table = "CREATE TABLE k.t (p int, c int, v text, PRIMARY KEY (p, c))";
        let mut cluster = Cluster::found(empty, 3, 2, table).await;
        let mut rng = SeededRng::new(1);
        let small = (1..16).map(|key| (key, 0, 1));
        for (key, row, words) in small.chain((0..50).map(|row| (0, row, 256))) {
            let text = String::from_iter((0..words).map(|_| format!("{:016x}", rng.next_u64())));
            let insert = format!("INSERT INTO k.t (p, c, v) VALUES ({key}, {row}, '{text}')");
            cluster.members[0].run(All, &insert).await;
        }
        for member in &cluster.members {
            for shard in &member.node.shared.requests {
                shard.flush().await.unwrap();
            }
        }
        set_options(&mut cluster, |options| {
            options.target_tablet_bytes = 32 << 10;
        });

        let state = || cluster.members[0].state();
        let huge = token(&state(), 0);
        let is_isolated = || {
            let state = state();
            let ends = Vec::from_iter(tablets(&state).iter().map(|one| one.last_token.0));
            ends.contains(&(huge.0 - 1)) && ends.contains(&huge.0)
        };
        until("the partition has a tablet of its own", is_isolated).await;
        sleep(6 * SECOND).await;
        assert!(comes_to_rest(&cluster).await && is_isolated());
        assert!(has_reason(&state(), "gets a tablet of its own"));
        assert!(load_notes(&state()).iter().any(|note| note.is_isolated));
        let rows = cluster.members[1].run(All, "SELECT c FROM k.t WHERE p = 0");
        assert_eq!(rows.await, Vec::from_iter(0..50));

        set_options(&mut cluster, |options| options.balances_by_load = false);
        let is_forgotten = || load_profiles(&cluster.members[0].state().system_cache).is_empty();
        until("the profiles are deleted", is_forgotten).await;
    });
}
