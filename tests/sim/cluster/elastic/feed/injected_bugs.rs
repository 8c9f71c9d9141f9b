//! Each scenario loses a change if one rule is switched off.

use std::collections::BTreeSet;

use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{One, Quorum, Serial};
use cql_types::{ShardId, Token, WriteTime};
use messina_sim::tablets::{migration, token};
use node_env::Clock as _;
use node_env::files::{Crash, Fault, WriteFault};
use node_env::injection::Action;
use node_strong::Origin;
use node_topology::TabletChange;
use rstest::rstest;
use tokio::time::{sleep, timeout};

use super::super::super::Member;
use super::super::injected_bugs::assert_needed;
use super::super::strong_merges::resize;
use super::super::{Cluster, SECOND, move_tablet};
use super::{DEFAULT, LOGGED_KEYS, Reader, Setup, insert, page, write};

/// Two keys, in the order of their tokens.
pub(super) const LOW: i32 = 1;
pub(super) const HIGH: i32 = 0;

#[test]
fn a_torn_commit_log_has_a_write_with_its_log_rows_or_neither() {
    assert_needed(node_replica::bugs::CdcLogInOwnFrame, async |bugs| {
        let mut cluster = Setup {
            bugs,
            nodes: 1,
            factor: 1,
            ..DEFAULT
        }
        .start()
        .await;
        // The tear moves on, by less than a change record, until a write survives it.
        for (key, bytes) in (1..20).zip((40..).step_by(60)) {
            write(cluster.node(1), -key).await;
            // Until the log has written its end marker.
            sleep(2 * SECOND).await;
            let member = cluster.members.remove(0);
            let tear = Fault::Write("/log/".to_owned(), WriteFault::Torn { bytes });
            member.machine.sim.files.inject(tear, 0);
            // The log would otherwise write the frames again in another segment.
            member.machine.sim.files.go_down_after(1);
            let _unknown = timeout(SECOND, member.request(One, &insert(key))).await;
            let Member {
                mut machine, node, ..
            } = member;
            machine.crash(Some(node), Crash::Process, 1).await;
            cluster.start(1, machine).await;
            let keys = cluster.node(1).keys("k.t").await;
            if keys.contains(&key) {
                assert!(key > 1, "no write was torn");
                return keys == cluster.node(1).run(One, LOGGED_KEYS).await;
            }
        }
        panic!("no write survives")
    });
}

#[test]
fn whoever_finishes_a_paxos_round_writes_its_log_rows() {
    assert_needed(
        node_coordinator::bugs::CdcPaxosRecoveryWithoutLog,
        async |bugs| {
            let cluster = Setup { bugs, ..DEFAULT }.start().await;
            let [first, second, third] = [1, 2, 3].map(|number| cluster.node(number));
            // Only the first node accepts the proposal, and every majority has that node.
            for verb in ["read", "prepare", "propose"] {
                third.inject(&format!("rpc_receive_paxos_{verb}"), Action::Fail);
            }
            second.inject("rpc_receive_paxos_propose", Action::Fail);
            first
                .request(Quorum, &format!("{} IF NOT EXISTS", insert(1)))
                .await
                .unwrap_err();
            sleep(SECOND / 10).await;
            second.end_injections();
            assert!(second.run(Quorum, LOGGED_KEYS).await.is_empty());
            assert_eq!(
                second.run(Serial, "SELECT p FROM k.t WHERE p = 1").await,
                [1]
            );
            second.run(Quorum, LOGGED_KEYS).await == [1]
        },
    );
}

/// Splits the tablet between the two keys, and takes the write times of the lower one an hour ahead.
pub(super) async fn split_and_hasten_low(cluster: &Cluster) {
    let member = cluster.replicas(LOW).0[0];
    let [low, high] = [LOW, HIGH].map(|key| token(&member.state(), key));
    resize(member, TabletChange::Split(vec![Token(high.0 - 1)])).await;
    sleep(SECOND).await;
    let (state, ranges) = (member.state(), BTreeSet::from([(low, low)]));
    let table = state.schema.table("k", "t").unwrap().id;
    let time = WriteTime(member.machine.sim.clock.wall_micros() + 3_600_000_000);
    let covering = member
        .node
        .shared
        .strong
        .cover(&state, table, &ranges, (time, Origin::Import));
    covering.await.unwrap();
}

/// Keeps the changes of group 0 from a node that neither leads it nor is a replica of [`HIGH`].
pub(super) async fn lagging_node(cluster: &Cluster) -> &Member {
    let leader = cluster.leader().await;
    let mut others = cluster.replicas(HIGH).1.into_iter();
    let lagging = others.find(|member| member.number != leader).unwrap();
    lagging.inject("rpc_receive_group0", Action::Fail);
    lagging
}

#[test]
fn a_tablet_whose_times_lag_writes_nothing_before_a_position() {
    assert_needed(
        node_coordinator::bugs::CdcFeedWithoutEmptyEntry,
        async |bugs| {
            let cluster = Setup {
                bugs,
                is_strong: true,
                ..DEFAULT
            }
            .start()
            .await;
            let (node, mut reader) = (cluster.node(1), Reader::default());
            split_and_hasten_low(&cluster).await;
            write(node, LOW).await;
            assert_eq!(reader.keys(node).await, [LOW]);
            write(node, HIGH).await;
            reader.keys(node).await == [HIGH]
        },
    );
}

#[test]
fn a_node_that_has_missed_a_split_gives_no_position_for_half_of_a_tablet() {
    assert_needed(node_strong::bugs::CdcFeedWithoutCoverage, async |bugs| {
        let cluster = Setup {
            bugs,
            nodes: 4,
            factor: 1,
            is_strong: true,
            ..DEFAULT
        }
        .start()
        .await;
        let leader = cluster.node(cluster.leader().await);
        let lagging = lagging_node(&cluster).await;
        split_and_hasten_low(&cluster).await;
        let attempt = page(lagging, "now()").await;
        lagging.end_injections();
        let mut reader = match attempt {
            Ok(page) => Reader(page.end),
            Err(_) => Reader::from_now(lagging).await,
        };
        write(leader, HIGH).await;
        reader.keys(leader).await == [HIGH]
    });
}

#[rstest]
#[case::plain("", "rpc_send_write")]
#[case::conditional(" IF NOT EXISTS", "rpc_send_paxos_propose")]
fn a_write_that_is_acknowledged_after_the_feed_has_passed_it_gets_a_copy(
    #[case] condition: &str,
    #[case] point: &str,
) {
    assert_needed(node_replica::bugs::CdcWithoutLateCopy, async |bugs| {
        let cluster = Setup {
            bugs,
            nodes: 4,
            ..DEFAULT
        }
        .start()
        .await;
        let (replicas, others) = cluster.replicas(1);
        let (node, coordinator, mut reader) = (replicas[0], others[0], Reader::default());
        for member in &cluster.members {
            member.set_options(|options| options.write_timeout = 30 * SECOND);
            member.inject(point, Action::Delay(20 * SECOND));
        }
        let (mut client, insert) = (
            coordinator.node.connect(0).await.unwrap(),
            insert(1) + condition,
        );
        let parameters = OutgoingParameters::new(Quorum);
        let (response, ()) = tokio::join!(client.query_with(&insert, &parameters), async {
            sleep(SECOND).await;
            assert_eq!(reader.rows(node).await, []);
            cluster.members.iter().for_each(Member::end_injections);
        });
        response.unwrap();
        assert_eq!(node.run(Quorum, LOGGED_KEYS).await, [1]);
        reader.keys(node).await.contains(&1)
    });
}

#[test]
fn a_batch_that_falls_back_to_the_batchlog_gets_a_copy() {
    assert_needed(node_replica::bugs::CdcWithoutLateCopy, async |bugs| {
        let mut cluster = Setup {
            bugs,
            nodes: 1,
            factor: 1,
            ..DEFAULT
        }
        .start()
        .await;
        let node = cluster.node(1);
        let cut = Token(token(&node.state(), HIGH).0 - 1);
        resize(node, TabletChange::Split(vec![cut])).await;
        sleep(SECOND).await;
        let place = async |key, shard| {
            let mut wanted = migration(&node.state(), key, node.host(), node.host());
            wanted.to.shard = ShardId(shard);
            if wanted.from != wanted.to {
                node.node
                    .shared
                    .group0
                    .move_tablet(wanted, "move")
                    .await
                    .unwrap();
            }
            sleep(SECOND).await;
        };
        place(HIGH, 1).await;
        place(LOW, 0).await;
        // Shard 1 then owns both tablets, and the batch waits there for the lower one.
        let pause = Action::Delay(300 * SECOND);
        node.inject("hand_over_ends", pause);
        place(LOW, 1).await;
        cluster.join(2).await;
        let (node, other, mut reader) = (cluster.node(1), cluster.node(2), Reader::default());
        for member in &cluster.members {
            member.set_options(|options| options.write_timeout = 120 * SECOND);
        }
        let mut client = node.node.connect(0).await.unwrap();
        let batch = format!("BEGIN BATCH {}; {} APPLY BATCH", insert(LOW), insert(HIGH));
        let parameters = OutgoingParameters::new(Quorum);
        let (response, ()) = tokio::join!(client.query_with(&batch, &parameters), async {
            sleep(SECOND).await;
            move_tablet(HIGH, node, other).await;
            node.end_injections();
            // Sending refreshes a capture, so the delay must follow that, and spare the batchlog entry.
            node.inject("batch_logged", Action::Delay(3 * SECOND));
            node.hit("batch_logged").await;
            node.inject("rpc_send_write", pause);
            sleep(4 * SECOND).await;
            assert!(!reader.keys(other).await.contains(&HIGH));
            node.end_injections();
        });
        response.unwrap();
        reader.keys(other).await.contains(&HIGH)
    });
}
