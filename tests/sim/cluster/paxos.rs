//! Lightweight transactions: their cost, contention, and proposals that their coordinator has given up.

use std::path::Path;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_mutation::{ClusteringKey, Mutation, PARTITION_END, PartitionUpdate, RowBuilder};
use cql_protocol::{ErrorCode, ErrorKind, OutgoingParameters, OutgoingValues, Version, WriteType};
use cql_schema::ColumnNumber;
use cql_types::Consistency::{self, All, LocalQuorum, LocalSerial, One, Quorum, Serial};
use cql_types::{Bound, PartitionKey, Token, WriteTime};
use futures_util::future::join_all;
use messina_sim::tablets::token;
use messina_tests::client::{ClientError, Connection, QueryResponse};
use node_env::SeededRng;
use node_env::injection::Action;
use node_replica::Fence;
use node_storage::{LogCounters, SyncMode};
use rstest::rstest;
use tokio::time::{Instant, sleep};

use super::{HEAL_TIMEOUT, Member, address, cluster, cluster_of, cluster_with};
use crate::machine::run;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int)";
const INSERT: &str = "INSERT INTO k.t (p, v) VALUES (1, 7) IF NOT EXISTS";
const UPDATE: &str = "UPDATE k.t SET v = 8 WHERE p = 1 IF EXISTS";
const SELECT: &str = "SELECT v FROM k.t WHERE p = 1";

const SECOND: Duration = Duration::from_secs(1);

fn is_applied(response: &QueryResponse) -> bool {
    response.cells()[0][0] == Some(vec![1])
}

/// Runs a conditional statement on the first shard; gives whether it was applied.
async fn cas(member: &Member, level: Consistency, statement: &str) -> Result<bool, ClientError> {
    let mut client = member.node.connect(0).await?;
    let response = client
        .query_with(statement, &OutgoingParameters::new(level))
        .await?;
    Ok(is_applied(&response))
}

fn kind(error: ClientError) -> ErrorKind {
    let ClientError::Server(rejection) = error else {
        panic!("{error}")
    };
    rejection.error.kind
}

/// The sum of one counter of the commit logs of all shards.
fn logged(members: &[Member], counter: impl Fn(&LogCounters) -> u64) -> u64 {
    let shards = members.iter().flat_map(|member| &member.node.shards);
    shards
        .map(|shard| counter(shard.replica.store().log_counters()))
        .sum()
}

async fn assert_all_have(members: &[Member], values: &[i32]) {
    for member in members {
        assert_eq!(
            member.request(One, SELECT).await.unwrap(),
            values,
            "node {}",
            member.number
        );
    }
}

#[rstest]
fn contending_coordinators_all_get_their_turn(#[values(0, 50_000)] skew_micros: i64) {
    for seed in crate::seeds(1) {
        run(seed, async {
            let (_network, members) = cluster(seed, &[TABLE]).await;
            for (member, sign) in members.iter().zip([-1, 0, 1]) {
                member
                    .machine
                    .sim
                    .clock
                    .jump_wall_micros(sign * skew_micros);
                member.node.shared.env.clock.follow_wall();
                // A simulated round takes 3 ms, so 64 transactions take 0.4 s even if none is preempted.
                member.set_options(|options| options.cas_contention_timeout = 3 * SECOND);
            }
            assert!(cas(&members[0], Quorum, INSERT).await.unwrap());
            let end = Instant::now() + 8 * SECOND;
            let clients = (0..64).map(async |number| {
                let mut client = members[number % 3].node.connect(number / 3).await.unwrap();
                let mut count = 0;
                while Instant::now() < end {
                    let response = client
                        .query_with(UPDATE, &OutgoingParameters::new(Quorum))
                        .await;
                    assert!(is_applied(&response.unwrap()));
                    count += 1;
                }
                count
            });
            let counts = join_all(clients).await;
            let shares = [0, 1, 2].map(|node| counts.iter().skip(node).step_by(3).sum::<u32>());
            // Shards contend, and the second node has one of five.
            let total: u32 = shares.iter().sum();
            assert!(
                shares.iter().all(|share| *share * 10 >= total),
                "{shares:?}"
            );
        });
    }
}

#[test]
fn a_write_takes_two_rounds_and_a_commit_and_a_quiet_read_one_round() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        let points = [
            "paxos_read",
            "paxos_prepare",
            "paxos_propose",
            "write",
            "read",
        ]
        .map(|verb| format!("rpc_receive_{verb}"));
        let others = &members[1..];
        for (member, point) in others
            .iter()
            .flat_map(|member| points.iter().map(move |point| (member, point)))
        {
            member.inject(point, Action::Custom);
        }
        // A round asks the nearest majority, and a commit all.
        let received = || {
            points.each_ref().map(|point| {
                let hits =
                    |member: &Member| member.node.shared.env.injections.state(point).unwrap().hits;
                others.iter().map(hits).sum::<u64>()
            })
        };
        assert!(cas(&members[0], All, INSERT).await.unwrap());
        assert_eq!(received(), [0, 1, 1, 2, 0]);
        // One more write prunes what the other acceptor has.
        sleep(SECOND).await;
        assert_eq!(received(), [0, 1, 1, 3, 0]);

        let frames = logged(&members, |log| log.frames.get());
        assert_eq!(members[0].request(Serial, SELECT).await.unwrap(), [7]);
        sleep(SECOND).await;
        let [reads, rest @ ..] = received();
        assert!(
            (1..=2).contains(&reads) && rest == [1, 1, 3, 0],
            "{:?}",
            received()
        );
        assert_eq!(logged(&members, |log| log.frames.get()), frames);
    });
}

#[rstest]
fn the_only_replica_syncs_once(
    #[values(SyncMode::Batch, SyncMode::Periodic(3_600 * SECOND))] mode: SyncMode,
) {
    run(1, async {
        let (_network, members) = cluster_with(1, 1, &[TABLE], |_, machine| {
            machine.options.storage.log.sync = mode
        })
        .await;
        // The first write creates a segment.
        assert!(cas(&members[0], One, INSERT).await.unwrap());
        sleep(SECOND).await;
        let syncs = || logged(&members, |log| log.syncs.get());
        let before = syncs();
        assert!(cas(&members[0], One, UPDATE).await.unwrap());
        assert_eq!(syncs(), before + 1);
        assert!(!cas(&members[0], One, INSERT).await.unwrap());
        assert_eq!(members[0].request(Serial, SELECT).await.unwrap(), [8]);
        sleep(SECOND).await;
        assert_eq!(syncs(), before + 1);
    });
}

/// Leaves a proposal that only the first node has accepted, and which every majority sees; gives the client's error.
async fn abandon(members: &[Member], version: Version) -> ClientError {
    for point in ["rpc_receive_paxos_read", "rpc_receive_paxos_prepare"] {
        members[2].inject(point, Action::Fail);
    }
    for member in &members[1..] {
        member.inject("rpc_receive_paxos_propose", Action::Fail);
    }
    let mut client = Connection::start(members[0].node.pipe(0, 64 << 10), version, None)
        .await
        .unwrap();
    let error = client.query(INSERT).await.unwrap_err();
    // Until the last attempt has arrived.
    sleep(SECOND / 10).await;
    for member in &members[1..] {
        let injections = &member.node.shared.env.injections;
        injections.disable("rpc_receive_paxos_propose").unwrap();
    }
    assert!(members[0].stored("t").await.unwrap().0.is_undecided());
    assert_all_have(members, &[]).await;
    error
}

#[test]
fn a_node_with_a_wrong_clock_says_why_it_cannot_settle() {
    run(1, async {
        let (_network, mut members) = cluster(1, &[TABLE]).await;
        abandon(&members, Version::V4).await;
        let member = members.remove(0);
        member.machine.sim.clock.jump_wall_micros(3_600_000_000);
        let member = member.crash_and_start(&mut SeededRng::new(1)).await;
        sleep(3 * SECOND).await;
        let state = member.node.shared.published.load();
        let (table, mut errors) = (state.schema.table("k", "t").unwrap().id, String::new());
        for shard in &member.node.shards {
            let paxos = shard.service.executor.coordinator().paxos();
            let settling = paxos.settle(table, Token::MIN..=Token::MAX);
            let settled = tokio::time::timeout(SECOND, settling).await.unwrap();
            errors.extend(settled.err().map(|error| error.to_string()));
        }
        assert!(errors.contains("synchronize the clocks"), "{errors}");
    });
}

#[test]
fn a_restart_finds_an_abandoned_proposal_behind_lost_state() {
    run(1, async {
        let (_network, mut members) = cluster_with(3, 1, &[TABLE], |_, machine| {
            machine.engine = EngineKind::Memory;
        })
        .await;
        abandon(&members, Version::V4).await;
        let member = members.remove(0);
        let state = member.node.shared.published.load();
        let (table, own) = (state.schema.table("k", "t").unwrap().id, token(&state, 1));
        let space = state.space(table, own).unwrap().companion().0.to_be_bytes();
        let key = |before: u64| [&space[..], &(own.unsigned() - before).to_be_bytes()].concat();
        let disk = &member.machine.disk;
        disk.lose(Path::new("/node/engine"), key(20)..key(10));
        drop(state);
        members.insert(0, member.crash_and_start(&mut SeededRng::new(1)).await);
        sleep(2 * HEAL_TIMEOUT + SECOND).await;
        let engine = members[0].node.shared.storage.engine();
        assert!(!engine.damage().lost.is_empty());
        assert_all_have(&members, &[7]).await;
    });
}

#[derive(Debug, Clone, Copy)]
enum Finisher {
    SerialRead,
    BackgroundTask,
    Restart,
    Settle,
}

#[rstest]
fn an_abandoned_proposal_is_finished(
    #[values(
        Finisher::SerialRead,
        Finisher::BackgroundTask,
        Finisher::Restart,
        Finisher::Settle
    )]
    by: Finisher,
) {
    run(1, async {
        let (_network, mut members) = cluster(1, &[TABLE]).await;
        abandon(&members, Version::V4).await;
        match by {
            Finisher::SerialRead => {
                assert_eq!(members[1].request(Serial, SELECT).await.unwrap(), [7])
            }
            Finisher::BackgroundTask => sleep(HEAL_TIMEOUT).await,
            Finisher::Restart => {
                let restarted = members
                    .remove(0)
                    .crash_and_start(&mut SeededRng::new(1))
                    .await;
                members.insert(0, restarted);
                sleep(2 * HEAL_TIMEOUT).await;
            }
            Finisher::Settle => {
                let node = &members[0].node;
                let table = node
                    .shared
                    .published
                    .load()
                    .schema
                    .table("k", "t")
                    .unwrap()
                    .id;
                let mut count = 0;
                for shard in &node.shards {
                    let paxos = shard.service.executor.coordinator().paxos();
                    count += paxos.settle(table, Token::MIN..=Token::MAX).await.unwrap();
                }
                assert_eq!(count, 1);
            }
        }
        // Too short for the background task.
        sleep(SECOND).await;
        assert_all_have(&members, &[7]).await;
        assert!(!members[0].stored("t").await.unwrap().0.is_undecided());
        assert_eq!(
            members
                .iter()
                .map(|member| member.counters().cas_recovered.get())
                .sum::<u64>(),
            1
        );
    });
}

#[test]
fn an_unknown_outcome_has_its_own_code_from_protocol_5() {
    let error = |version| {
        run(1, async {
            let (_network, members) = cluster(1, &[TABLE]).await;
            let error = abandon(&members, version).await;
            assert!(
                error.to_string().contains("may have been applied"),
                "{error}"
            );
            kind(error)
        })
    };
    let (consistency, block_for) = (Serial, 2);
    let ErrorKind::CasWriteUnknown { received, .. } = error(Version::V5) else {
        panic!("{:?}", error(Version::V5))
    };
    assert!(received < block_for);
    assert_eq!(
        error(Version::V4),
        ErrorKind::WriteTimeout {
            consistency,
            received,
            block_for,
            write_type: WriteType::Cas
        }
    );
}

#[test]
fn a_value_is_pruned_once_all_replicas_have_its_commit() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[2].inject("rpc_receive_write", Action::Fail);
        for (statement, is_kept) in [(INSERT, true), (UPDATE, false)] {
            assert!(cas(&members[0], Quorum, statement).await.unwrap());
            sleep(SECOND).await;
            let mut keeping = 0;
            for member in &members {
                keeping += u8::from(member.stored("t").await.unwrap().0.accepted.is_some());
            }
            assert_eq!(
                keeping,
                if is_kept { 2 } else { 0 },
                "a majority has accepted it"
            );
            members[2].end_injections();
        }
    });
}

#[test]
fn neither_a_late_commit_nor_an_abandoned_proposal_outlives_a_truncation() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        for is_abandoned in [true, false] {
            if is_abandoned {
                abandon(&members, Version::V4).await;
            } else {
                members[2].inject("rpc_receive_write", Action::Delay(3 * SECOND));
                assert!(cas(&members[0], Quorum, INSERT).await.unwrap());
            }
            members[1].request(One, "TRUNCATE k.t").await.unwrap();
            sleep(2 * HEAL_TIMEOUT).await;
            members[2].end_injections();
            assert_eq!(members[0].request(Serial, SELECT).await.unwrap(), [0; 0]);
            assert_all_have(&members, &[]).await;
        }
        assert!(cas(&members[2], All, INSERT).await.unwrap());
    });
}

#[rstest]
#[case(Duration::from_millis(200), false)]
#[case(SECOND, true)]
fn a_transaction_waits_for_others_until_the_contention_timeout(
    #[case] timeout: Duration,
    #[case] gets_its_turn: bool,
) {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[0].set_options(|options| options.cas_contention_timeout = timeout);
        members[0].inject("rpc_send_paxos_propose", Action::Delay(SECOND / 2));
        let (first, second) = tokio::join!(cas(&members[0], All, INSERT), async {
            sleep(SECOND / 100).await;
            cas(&members[0], All, UPDATE).await
        });
        assert!(first.unwrap());
        assert_eq!(second.is_ok(), gets_its_turn);
        if let Err(error) = second {
            assert!(
                error.to_string().contains("timed out and was not applied"),
                "{error}"
            );
            assert!(matches!(
                kind(error),
                ErrorKind::WriteTimeout {
                    write_type: WriteType::Cas,
                    ..
                }
            ));
        }
        assert_all_have(&members, if gets_its_turn { &[8] } else { &[7] }).await;
    });
}

#[rstest]
fn a_proposal_of_an_unknown_format_is_an_error_and_is_kept(#[values(1, 3)] nodes: u8) {
    const ACCEPTED: ColumnNumber = ColumnNumber(1);
    run(1, async {
        let (_network, mut members) = cluster_of(nodes, 1, &[TABLE]).await;
        for Member { node, .. } in &members {
            let state = node.shared.published.load();
            let (mut row, mut update) = (RowBuilder::new(), PartitionUpdate::default());
            row.set(ACCEPTED, WriteTime(1), &[200; 20]);
            update
                .rows
                .push((ClusteringKey::new(PARTITION_END), row.finish()));
            let key = PartitionKey::from_components(&[&1_i32.to_be_bytes()]).unwrap();
            let mutation = Mutation::new(state.schema.table("k", "t").unwrap(), key, update);
            let owner = state.owner(mutation.table, mutation.token).unwrap();
            let fence = Fence {
                version: state.topology.version,
                truncation: None,
            };
            node.shards[owner.index()]
                .replica
                .write(vec![mutation], fence.into())
                .await
                .unwrap();
        }
        sleep(SECOND).await;
        let write = cas(&members[0], One, INSERT).await.unwrap_err();
        let read = members[0].request(Serial, SELECT).await.unwrap_err();
        for error in [write, read] {
            assert!(error.to_string().contains("unknown format 200"), "{error}");
        }
        let member = members
            .remove(0)
            .crash_and_start(&mut SeededRng::new(1))
            .await;
        sleep(2 * HEAL_TIMEOUT).await;
        let error = member.stored("t").await.unwrap_err();
        assert!(error.to_string().contains("unknown format 200"), "{error}");
        assert!(
            cas(&member, One, "INSERT INTO k.t (p) VALUES (2) IF NOT EXISTS")
                .await
                .unwrap()
        );
    });
}

#[test]
fn local_serial_needs_only_its_data_center() {
    run(1, async {
        let (network, members) = cluster_with(6, 1, &[TABLE], |number, machine| {
            if number > 3 {
                machine.options.identity.data_center = "far".to_owned();
            }
        })
        .await;
        for (near, far) in (1..=3).flat_map(|near| (4..=6).map(move |far| (near, far))) {
            network.set_cut(address(near), address(far), true);
        }
        sleep(HEAL_TIMEOUT).await;
        let mut client = members[0].node.connect(0).await.unwrap();
        let mut parameters = OutgoingParameters::new(LocalQuorum);
        let error = client.query_with(INSERT, &parameters).await.unwrap_err();
        assert_eq!(
            kind(error),
            ErrorKind::Unavailable {
                consistency: Serial,
                required: 4,
                alive: 3
            }
        );
        parameters.serial_consistency = Some(LocalSerial);
        assert!(is_applied(
            &client.query_with(INSERT, &parameters).await.unwrap()
        ));
        assert!(!is_applied(
            &client.query_with(INSERT, &parameters).await.unwrap()
        ));
        assert_eq!(members[1].request(LocalSerial, SELECT).await.unwrap(), [7]);
        assert_eq!(
            members[1].request(Serial, SELECT).await.unwrap_err().code(),
            Some(ErrorCode::Unavailable)
        );

        network.heal();
        sleep(3 * HEAL_TIMEOUT).await;
        assert_all_have(&members, &[7]).await;
        assert!(cas(&members[4], All, UPDATE).await.unwrap());
        assert_eq!(members[0].request(LocalSerial, SELECT).await.unwrap(), [8]);
    });
}

#[test]
fn a_value_that_exceeds_a_message_is_refused_and_blocks_no_partition() {
    const MESSAGE_BYTES: usize = 20 << 20;
    run(1, async {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, v int, b blob)";
        let (_network, members) = cluster_with(3, 1, &[table], |number, machine| {
            if number == 1 {
                machine.options.storage.log.segment_bytes = 44 << 20;
                machine.options.query.frame_bytes = MESSAGE_BYTES;
                machine.options.query.request_bytes = 20 << 20;
            }
        })
        .await;
        let blob = vec![7; MESSAGE_BYTES - 400];
        let values = [Bound::Value(blob.as_slice())];
        let mut parameters = OutgoingParameters::new(Quorum);
        parameters.values = OutgoingValues::Positional(&values);
        let mut client = members[0].node.connect(0).await.unwrap();
        let insert = "INSERT INTO k.t (p, b) VALUES (1, ?) IF NOT EXISTS";
        let error = client.query_with(insert, &parameters).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::Invalid), "{error}");
        assert!(error.to_string().contains("a message between nodes"));
        assert!(cas(&members[0], All, INSERT).await.unwrap());
        assert_all_have(&members, &[7]).await;
    });
}

#[rstest]
fn a_condition_reads_rows_that_are_too_large_for_a_promise(#[values(1, 3)] nodes: u8) {
    const VALUE_BYTES: usize = 12 << 10;
    run(1, async {
        let (_network, members) = cluster_of(
            nodes,
            1,
            &["CREATE TABLE k.t (p int PRIMARY KEY, v int, m map<int, text>)"],
        )
        .await;
        let (member, text) = (&members[0], "x".repeat(VALUE_BYTES));
        for key in 0..8 {
            let update = format!("UPDATE k.t SET m[{key}] = '{text}' WHERE p = 1");
            member.request(All, &update).await.unwrap();
        }
        let mut client = member.node.connect(0).await.unwrap();
        for statement in [INSERT, "UPDATE k.t SET v = 1 WHERE p = 1 IF m = null"] {
            let response = client.query(statement).await.unwrap();
            assert!(!is_applied(&response));
            assert!(
                response.cells()[0]
                    .iter()
                    .flatten()
                    .any(|cell| cell.len() > 8 * VALUE_BYTES)
            );
        }
        assert!(
            cas(member, All, "UPDATE k.t SET v = 2 WHERE p = 1 IF m != null")
                .await
                .unwrap()
        );
        assert!(
            cas(member, All, "UPDATE k.t SET v = 3 WHERE p = 1 IF v = 2")
                .await
                .unwrap()
        );
        let read = client
            .query_with(
                "SELECT v, m FROM k.t WHERE p = 1",
                &OutgoingParameters::new(Serial),
            )
            .await;
        let row = Vec::from_iter(read.unwrap().cells().remove(0).into_iter().flatten());
        assert_eq!(row[0], 3_i32.to_be_bytes());
        assert!(row[1].len() > 8 * VALUE_BYTES);
    });
}
