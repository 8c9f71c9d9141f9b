//! A replica gets the writes that it has missed without anybody reading them, and gets nothing that is void by then.

use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::{Any, One, Quorum};
use cql_types::WriteTime;
use node_coordinator::WriteKind;
use node_env::files::Crash;
use node_env::injection::Action;
use node_env::{Rng as _, SeededRng};
use system_tables::system::messina_hints;
use tokio::time::{sleep, timeout};

use super::{HEAL_TIMEOUT, Member, NODES, cluster, disturb, isolate};
use crate::machine::run;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";

/// Whether the hints that a node has now are delivered soon.
pub(super) async fn are_delivered(member: &Member) -> bool {
    let shared = &member.node.shared;
    timeout(
        HEAL_TIMEOUT * 3,
        shared
            .hint_backlog
            .delivered(shared.env.clock.write_time(), &[]),
    )
    .await
    .is_ok()
}

/// Writes at ONE while the network breaks and nodes die; gives whether every replica has all that was acknowledged.
async fn converges(seed: u64, window: Duration) -> bool {
    let mut rng = SeededRng::new(seed).fork("hints");
    let (network, mut members) = cluster(seed, &[TABLE]).await;
    let mut acknowledged = Vec::new();
    for key in 0..100 {
        let member = &members[rng.index(members.len())];
        member.set_hints(|hints| hints.window = window);
        acknowledged.extend(member.insert(One, "k.t", key).await.map(|()| key));
        sleep(Duration::from_millis(rng.below(400))).await;
        match rng.below(30) {
            0..4 => disturb(&network, NODES, &mut rng),
            4..7 => network.heal(),
            7 => {
                // A hint is made when the time of its write is over; a coordinator that dies before promises none.
                sleep(Duration::from_secs(3)).await;
                let member = members.remove(rng.index(members.len()));
                members.push(member.crash_and_start(&mut rng).await);
            }
            _ => {}
        }
    }
    assert!(acknowledged.len() > 90, "seed {seed}");
    network.heal();
    sleep(HEAL_TIMEOUT).await;
    for member in &members {
        assert!(are_delivered(member).await, "seed {seed}");
        assert_eq!(member.own_rows("messina_hints").await, 0, "seed {seed}");
    }
    let mut has_all = true;
    for member in &members {
        let keys = member.keys("k.t").await;
        has_all &= acknowledged.iter().all(|key| keys.contains(key));
    }
    has_all
}

#[test]
fn replicas_become_equal_without_a_read() {
    for seed in crate::seeds(4) {
        assert!(
            run(seed, converges(seed, Duration::from_secs(3_600))),
            "seed {seed}"
        );
    }
    assert!(
        !run(0, converges(0, Duration::ZERO)),
        "they do without hints, too"
    );
}

#[test]
fn hints_outlive_a_power_cut_and_their_shard() {
    run(1, async {
        let (network, mut members) = cluster(1, &[TABLE]).await;
        isolate(&network, 3);
        sleep(HEAL_TIMEOUT).await;
        for key in 0..600 {
            members[0].insert(Quorum, "k.t", key).await.unwrap();
        }
        assert!(!are_delivered(&members[0]).await);
        assert_eq!(members[0].node.shared.hint_backlog.queues(), 2);
        let Member {
            number,
            mut machine,
            node,
        } = members.remove(0);
        machine.crash(Some(node), Crash::Power { seed: 1 }, 1).await;
        let node = machine.boot(1).await.unwrap();
        let first = Member {
            number,
            machine,
            node,
        };
        network.heal();
        assert!(are_delivered(&first).await);
        assert_eq!(members[1].keys("k.t").await, Vec::from_iter(0..600));
    });
}

#[test]
fn hints_bring_nothing_back_that_was_truncated_dropped_or_may_be_purged() {
    run(1, async {
        let tables = [
            TABLE,
            "CREATE TABLE k.dropped (p int PRIMARY KEY)",
            "CREATE TABLE k.brief (p int PRIMARY KEY) WITH gc_grace_seconds = 5",
        ];
        let (_network, members) = cluster(1, &tables).await;
        members[2].inject("rpc_receive_write", Action::Fail);
        members[2].inject("rpc_receive_hints", Action::Fail);
        for table in ["k.t", "k.dropped", "k.brief"] {
            members[0].insert(Quorum, table, 1).await.unwrap();
        }
        members[1].request(One, "TRUNCATE k.t").await.unwrap();
        members[1]
            .request(One, "DROP TABLE k.dropped")
            .await
            .unwrap();
        members[0].insert(Quorum, "k.t", 2).await.unwrap();
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(members[0].counters().hints_written.get(), 4);
        members[2].end_injections();
        assert!(are_delivered(&members[0]).await);
        assert_eq!(members[2].keys("k.t").await, [2]);
        assert_eq!(members[2].keys("k.brief").await, [0; 0]);
    });
}

#[test]
fn a_hint_that_cannot_be_read_blocks_no_other() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        // It has one shard.
        let sender = &members[1];
        let key = messina_hints::Key {
            shard: 0,
            target: members[2].node.shared.published.load().local.host_id.0,
        };
        let row = messina_hints::Row {
            written_at: 1,
            mutation: vec![0xff],
            truncation: 0,
        };
        let damaged = messina_hints::insert(&key, &row, WriteTime(1)).into_mutations();
        let coordinator = sender.node.shards[0].service.executor.coordinator();
        let writing = coordinator.write(
            &coordinator.state(),
            damaged.unwrap(),
            One.into(),
            WriteKind::Unlogged,
        );
        coordinator
            .await_write(writing.unwrap(), One.into())
            .await
            .unwrap();
        members[2].inject("rpc_receive_write", Action::Fail);
        sender.insert(Quorum, "k.t", 1).await.unwrap();
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(members[2].keys("k.t").await, [1]);
        assert_eq!(sender.counters().hints_discarded.get(), 1);
    });
}

#[test]
fn a_hint_is_enough_at_any_as_long_as_the_window_is_open() {
    run(1, async {
        let single = [
            "CREATE KEYSPACE single WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE TABLE single.t (p int PRIMARY KEY)",
        ];
        let (network, members) = cluster(1, &single).await;
        isolate(&network, 1);
        sleep(HEAL_TIMEOUT).await;
        let mut elsewhere = Vec::new();
        for key in 0..10 {
            elsewhere.extend(
                members[0]
                    .insert(One, "single.t", key)
                    .await
                    .err()
                    .map(|_| key),
            );
            members[0].insert(Any, "single.t", key).await.unwrap();
        }
        members[0].set_hints(|hints| hints.window = HEAL_TIMEOUT / 2);
        let refused = members[0].insert(Any, "single.t", elsewhere[0]).await;
        assert_eq!(refused.unwrap_err().code(), Some(ErrorCode::Unavailable));
        network.heal();
        assert!(are_delivered(&members[0]).await);
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(members[1].keys("single.t").await, Vec::from_iter(0..10));
    });
}

#[test]
fn writes_are_rejected_while_too_many_hints_wait_for_the_disk() {
    run(1, async {
        let (network, members) = cluster(1, &[TABLE]).await;
        isolate(&network, 3);
        sleep(HEAL_TIMEOUT).await;
        members[0].set_hints(|hints| hints.unstored_bytes = 3_000);
        members[0].inject("hints_store", Action::Delay(HEAL_TIMEOUT));
        let mut written = Vec::new();
        for key in 0..50 {
            match members[0].insert(One, "k.t", key).await {
                Ok(()) => written.push(key),
                Err(error) => assert_eq!(error.code(), Some(ErrorCode::Overloaded)),
            }
        }
        assert!((10..30).contains(&written.len()), "{written:?}");
        members[0].end_injections();
        network.heal();
        assert!(are_delivered(&members[0]).await);
        assert_eq!(members[2].keys("k.t").await, written);
        members[0].insert(One, "k.t", 50).await.unwrap();
    });
}

#[test]
fn a_replica_that_falls_silent_costs_no_write_and_no_hint() {
    run(1, async {
        let (network, members) = cluster(1, &[TABLE]).await;
        members[0].set_hints(|hints| hints.unstored_bytes = 8_000);
        isolate(&network, 3);
        for key in 0..200 {
            members[0].insert(Quorum, "k.t", key).await.unwrap();
        }
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(members[0].counters().hints_written.get(), 200);
    });
}

#[test]
fn sync_points_and_stops_wait_for_writes_that_are_no_hints_yet() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[2].inject("rpc_receive_write", Action::Delay(HEAL_TIMEOUT));
        members[2].inject("rpc_receive_hints", Action::Fail);
        // It has one shard.
        let (member, shared) = (&members[1], &members[1].node.shared);
        member.insert(Quorum, "k.t", 1).await.unwrap();
        shared
            .hint_backlog
            .settled(shared.coordinator.load().write_timeout)
            .await;
        assert_eq!(shared.hint_backlog.queues(), 1);
        member.insert(Quorum, "k.t", 2).await.unwrap();
        member.node.shards[0]
            .service
            .executor
            .coordinator()
            .flush_hints()
            .await;
        assert_eq!(member.own_rows("messina_hints").await, 2);
    });
}

#[test]
fn the_age_of_a_hint_counts_from_its_write_and_leaves_time_for_the_call() {
    run(1, async {
        let brief = "CREATE TABLE k.brief (p int PRIMARY KEY) WITH gc_grace_seconds = 40";
        let (_network, members) = cluster(1, &[TABLE, brief]).await;
        let coordinator = &members[0].node.shared.coordinator;
        let mut options = *coordinator.load();
        options.write_timeout = 2 * HEAL_TIMEOUT;
        coordinator.publish(options);
        // The hints are made after 20 s, and can be sent after 35.
        members[0].inject("rpc_send_write", Action::Delay(10 * HEAL_TIMEOUT));
        members[0].inject("rpc_send_hints", Action::Fail);
        for table in ["k.t", "k.brief"] {
            members[0].insert(One, table, 1).await.unwrap();
        }
        sleep(Duration::from_secs(35)).await;
        members[0]
            .node
            .shared
            .env
            .injections
            .disable("rpc_send_hints")
            .unwrap();
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(members[0].counters().hints_written.get(), 4);
        assert_eq!(members[2].keys("k.t").await, [1]);
        assert_eq!(members[2].keys("k.brief").await, [0; 0]);
    });
}

#[test]
fn a_replica_applies_no_hint_that_has_waited_beyond_the_grace() {
    run(1, async {
        let brief = "CREATE TABLE k.brief (p int PRIMARY KEY) WITH gc_grace_seconds = 6";
        let (_network, members) = cluster(1, &[brief]).await;
        members[2].inject("rpc_receive_write", Action::Fail);
        members[2].inject("rpc_receive_hints", Action::Delay(Duration::from_secs(8)));
        members[0].insert(Quorum, "k.brief", 1).await.unwrap();
        sleep(2 * HEAL_TIMEOUT).await;
        assert_eq!(members[0].counters().hints_written.get(), 1);
        assert_eq!(members[2].keys("k.brief").await, [0; 0]);
    });
}
