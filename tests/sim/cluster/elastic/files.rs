//! Tablets that move as files: in parts, beside writes, from bad sources, and through crashes.

use std::time::Duration;

use backend_memory::EngineKind;
use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{One, Quorum};
use messina_sim::tablets::replicas;
use node_env::injection::{Action, Parameters, Times};
use node_env::{InjectedBugs, Rng as _, SeededRng};
use rstest::rstest;
use tokio::time::sleep;

use super::super::Member;
use super::injected_bugs::assert_needed;
use super::streams::streamed;
use super::{
    Cluster, HOLD, KEYS, SECOND, all_keys, begin_move, end_move, move_tablet, replication, until,
};
use crate::machine::{Machine, run};

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int, t text)";
const SELECT: &str = "SELECT v FROM k.t WHERE p = 0";
const UPDATE: &str = "UPDATE k.t SET v = 7 WHERE p = 0";

/// The length of the text in each row, which does not compress.
const ROW_BYTES: u64 = 1_024;

/// Nodes that send even a few rows as files, in parts of about two rows, unless `change` objects.
async fn start(
    bugs: InjectedBugs,
    (nodes, factor): (u8, usize),
    change: impl Fn(u8, &mut Machine),
) -> Cluster {
    let mut cluster = Cluster::empty(bugs);
    cluster.engine = Some(EngineKind::Sstable);
    for number in 1..=nodes {
        let mut machine = cluster.machine(number);
        machine.options.storage.streamed_file_bytes = 1..=3 * ROW_BYTES;
        change(number, &mut machine);
        cluster.start(number, machine).await;
    }
    let cluster = Cluster::found(cluster, 0, factor, TABLE).await;
    cluster.stop_balancer().await;
    cluster
}

/// Writes [`all_keys`] with `v = 1`.
async fn fill(cluster: &Cluster) {
    let mut rng = SeededRng::new(1);
    for key in 0..KEYS {
        let words = (0..ROW_BYTES / 16).map(|_| format!("{:016x}", rng.next_u64()));
        let text = String::from_iter(words);
        let insert = format!("INSERT INTO k.t (p, v, t) VALUES ({key}, 1, '{text}')");
        cluster.members[0].run(Quorum, &insert).await;
    }
}

async fn filled(bugs: InjectedBugs, nodes: u8, factor: usize) -> Cluster {
    let cluster = start(bugs, (nodes, factor), |_, _| {}).await;
    fill(&cluster).await;
    cluster
}

/// A replica of partition 0, and a node that is none.
fn ends(cluster: &Cluster) -> (&Member, &Member) {
    let (old, others) = cluster.replicas(0);
    (old[0], others[0])
}

fn file_bytes(member: &Member) -> u64 {
    streamed(member, "file_bytes_total")
}

async fn await_no_exports(cluster: &Cluster) {
    let has_none = |member: &Member| streamed(member, "open_exports") == 0;
    until("no export is open", || cluster.members.iter().all(has_none)).await;
}

fn send_bad_files(member: &Member, how: &str) {
    let parameters = Parameters::from([("value".to_owned(), how.to_owned())]);
    let injections = &member.node.shared.env.injections;
    injections
        .enable("stream_bad_file", Action::Fail, Times::Always, parameters)
        .unwrap();
}

#[test]
fn a_tablet_moves_there_and_back_and_no_row_is_sent_besides_its_files() {
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 2, 1).await;
        let (first, second) = ends(&cluster);
        for (from, to) in [(first, second), (second, first)] {
            let before = [file_bytes(to), streamed(to, "received_bytes_total")];
            move_tablet(0, from, to).await;
            let files = file_bytes(to) - before[0];
            let others = streamed(to, "received_bytes_total") - before[1] - files;
            assert!(
                files > 4 * ROW_BYTES && others < ROW_BYTES,
                "{files} bytes of files, and {others} others"
            );
            cluster.assert_all_have(&all_keys()).await;
            await_no_exports(&cluster).await;
        }
    });
}

#[rstest]
#[case::small_tablet(|_: u8, machine: &mut Machine| {
    machine.options.storage.streamed_file_bytes = 1 << 20..=1 << 20;
})]
#[case::without_the_option(|_: u8, machine: &mut Machine| {
    machine.options.balancing.receives_files = false;
})]
#[case::other_engine(|number: u8, machine: &mut Machine| {
    machine.engine = [EngineKind::Memory, EngineKind::Sstable][usize::from(number == 1)];
})]
fn rows_are_sent_where_files_are_not(#[case] change: fn(u8, &mut Machine)) {
    run(1, async {
        let cluster = start(InjectedBugs::NONE, (2, 1), change).await;
        fill(&cluster).await;
        let (first, second) = ends(&cluster);
        for (from, to) in [(first, second), (second, first)] {
            move_tablet(0, from, to).await;
            assert_eq!(file_bytes(to), 0);
            cluster.assert_all_have(&all_keys()).await;
        }
    });
}

#[test]
fn the_base_of_a_view_moves_as_rows() {
    assert_needed(
        node_streaming::bugs::FilesWithoutViewUpdates,
        async |bugs| {
            let cluster = start(bugs, (2, 1), |_, _| {}).await;
            let view = "CREATE MATERIALIZED VIEW k.by_v AS SELECT v, p FROM k.t \
                    WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)";
            cluster.node(1).run(One, view).await;
            let has_view = |member: &Member| {
                let state = member.state();
                state.views().any(|view| state.is_view_built(view.id))
            };
            until("the view is built", || cluster.members.iter().all(has_view)).await;
            fill(&cluster).await;
            // Until the view has all rows.
            sleep(3 * SECOND).await;
            let (from, to) = ends(&cluster);
            to.inject("stream_before_fetch", Action::Delay(10 * SECOND));
            begin_move(0, from, to).await;
            to.hit("stream_before_fetch").await;
            // Only the pending replica gets this write, and it has not seen the value that it replaces.
            to.set_hints(|hints| hints.window = Duration::ZERO);
            to.inject("rpc_send_write", Action::Fail);
            to.request(One, UPDATE).await.unwrap_err();
            to.end_injections();
            end_move(0, to).await;
            assert_eq!(file_bytes(to) > 0, bugs.any());
            cluster.assert_all_have(&all_keys()).await;
            assert_eq!(to.run(One, SELECT).await, [7]);
            // Until the view updates are delivered.
            sleep(10 * SECOND).await;
            to.run(One, "SELECT p FROM k.by_v WHERE v = 1").await == Vec::from_iter(1..KEYS)
        },
    );
}

#[test]
fn a_table_with_an_index_moves_as_rows() {
    assert_needed(node_storage::bugs::FilesWithoutPostings, async |bugs| {
        let cluster = start(bugs, (2, 1), |_, _| {}).await;
        let index = "CREATE INDEX ON k.t (v) USING 'sai'";
        cluster.node(1).run(One, index).await;
        fill(&cluster).await;
        sleep(3 * SECOND).await;
        let (from, to) = ends(&cluster);
        // No build of the empty tablet is still under way when the data comes.
        to.inject("stream_before_import", Action::Delay(SECOND));
        move_tablet(0, from, to).await;
        let found = to.request(One, "SELECT p FROM k.t WHERE v = 1").await;
        found.ok() == Some(all_keys())
    });
}

#[test]
fn the_receiver_keeps_the_writes_that_it_has_flushed_meanwhile() {
    assert_needed(node_storage::bugs::FilesReplaceOwnRows, async |bugs| {
        let cluster = filled(bugs, 2, 1).await;
        let (from, to) = ends(&cluster);
        to.inject("stream_before_import", HOLD);
        begin_move(0, from, to).await;
        to.hit("stream_before_import").await;
        to.run(One, UPDATE).await;
        to.node.purge().await.unwrap();
        to.end_injections();
        end_move(0, to).await;
        cluster.assert_all_have(&all_keys()).await;
        to.run(One, SELECT).await == [7]
    });
}

#[rstest]
fn a_bad_file_is_refused_and_the_tablet_comes_from_another_replica_or_as_rows(
    #[values("damaged", "truncated", "foreign")] how: &str,
    #[values(1, 2)] factor: usize,
) {
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 3, factor).await;
        let (from, to) = ends(&cluster);
        send_bad_files(from, how);
        move_tablet(0, from, to).await;
        let counts = ["refused_files_total", "failed_total"].map(|name| streamed(to, name));
        assert_eq!((counts, file_bytes(to) > 0), ([1, 0], factor == 2));
        cluster.assert_all_have(&all_keys()).await;
        await_no_exports(&cluster).await;
    });
}

#[test]
fn another_replica_sends_the_files_after_a_damaged_offer() {
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 3, 2).await;
        let (from, to) = ends(&cluster);
        from.inject("stream_bad_offer", Action::Fail);
        move_tablet(0, from, to).await;
        let counts = ["refused_files_total", "failed_total"].map(|name| streamed(to, name));
        assert_eq!((counts, file_bytes(to) > 0), ([1, 0], true));
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[rstest]
fn a_replica_with_another_engine_is_passed_over(#[values(1, 2, 3, 4)] other: u8) {
    run(1, async {
        let change = |number: u8, machine: &mut Machine| {
            if number == other {
                machine.engine = EngineKind::Memory;
            }
        };
        let cluster = start(InjectedBugs::NONE, (4, 3), change).await;
        fill(&cluster).await;
        let (old, others) = cluster.replicas(0);
        let from = old.into_iter().rfind(|member| member.number != other);
        let (from, to) = (from.unwrap(), others[0]);
        send_bad_files(from, "damaged");
        move_tablet(0, from, to).await;
        assert_eq!(file_bytes(to) > 0, to.number != other);
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn a_write_that_only_the_source_of_refused_files_has_arrives() {
    assert_needed(
        node_streaming::bugs::SkipSourceOfRefusedFiles,
        async |bugs| {
            let cluster = filled(bugs, 3, 2).await;
            let (old, others) = cluster.replicas(0);
            let (from, deaf, to) = (old[0], old[1], others[0]);
            cluster.stop_hints();
            deaf.inject("rpc_receive_write", Action::Fail);
            from.run(One, UPDATE).await;
            // A write that is still under way would hold up the move.
            sleep(3 * SECOND).await;
            send_bad_files(from, "damaged");
            move_tablet(0, from, to).await;
            to.run(One, SELECT).await == [7]
        },
    );
}

#[test]
fn a_receiver_without_room_for_the_files_stops_the_move() {
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 2, 1).await;
        let (from, to) = ends(&cluster);
        // The leader has not heard of it yet.
        let files = &to.machine.sim.files;
        files.set_quota(Some(files.used() + (16 << 20)));
        begin_move(0, from, to).await;
        cluster.settle(1).await;
        assert_eq!((streamed(to, "failed_total"), file_bytes(to)), (1, 0));
        assert_eq!(replicas(&from.state(), 0), [from.host()]);
        cluster.assert_all_have(&all_keys()).await;
        await_no_exports(&cluster).await;
    });
}

#[rstest]
fn a_move_goes_on_after_a_crash_between_two_chunks(#[values(true, false)] kills_source: bool) {
    run(1, async {
        let mut cluster = filled(InjectedBugs::NONE, 3, 1).await;
        let (from, to) = ends(&cluster);
        let (injections, point) = (&to.node.shared.env.injections, "stream_before_fetch");
        // The Paxos state and the first chunk of files pass.
        injections
            .enable(point, HOLD, Times::Once { skip: 2 }, Parameters::new())
            .unwrap();
        begin_move(0, from, to).await;
        until("the third fetch", || {
            injections.state(point).unwrap().hits == 3
        })
        .await;
        let victim = if kills_source { from } else { to };
        let (victim, to) = (victim.number, to.number);
        let machine = cluster.kill(victim).await;
        cluster.start(victim, machine).await;
        let to = cluster.node(to);
        to.end_injections();
        cluster.settle(1).await;
        assert_eq!(replicas(&to.state(), 0), [to.host()]);
        assert!(file_bytes(to) > 4 * ROW_BYTES);
        assert_eq!(streamed(to, "refused_files_total"), 0);
        sleep(SECOND).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

/// Makes `k.t` strongly consistent with so many tablets, and fills it.
async fn fill_strong(cluster: &Cluster, tablets: usize) {
    let keyspace = format!(
        "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': {tablets}}} AND consistency = 'global'",
        replication(1)
    );
    for definition in ["DROP KEYSPACE k", keyspace.as_str(), TABLE] {
        cluster.node(1).run(One, definition).await;
    }
    sleep(SECOND).await;
    fill(cluster).await;
}

/// The largest of the times that a statement selects.
async fn latest(member: &Member, select: &str) -> Option<i64> {
    let mut client = member.node.connect(0).await.unwrap();
    let parameters = OutgoingParameters::new(One);
    let response = client.query_with(select, &parameters).await.unwrap();
    let cells = response.cells().into_iter().flatten().flatten();
    let times = cells.map(|cell| i64::from_be_bytes(cell.try_into().unwrap()));
    times.max()
}

/// After a crash, the replica could otherwise assign write times that the rows of the files shadow.
#[test]
fn a_strongly_consistent_replica_stores_the_newest_write_time_before_the_files() {
    assert_needed(node_streaming::bugs::FilesWithoutWriteTime, async |bugs| {
        let in_one_part = |_: u8, machine: &mut Machine| {
            machine.options.storage.streamed_file_bytes = 1..=1 << 20;
        };
        let cluster = start(bugs, (2, 1), in_one_part).await;
        fill_strong(&cluster, 1).await;
        let (from, to) = ends(&cluster);
        let newest = latest(from, "SELECT WRITETIME(v) FROM k.t WHERE p = 0").await;
        to.inject("stream_before_import", HOLD);
        begin_move(0, from, to).await;
        to.hit("stream_before_import").await;
        let stored = latest(to, "SELECT last_write_time FROM system.messina_raft_groups").await;
        to.end_injections();
        end_move(0, to).await;
        assert!(newest.is_some() && file_bytes(to) > 4 * ROW_BYTES);
        stored >= newest
    });
}

#[test]
fn a_strongly_consistent_tablet_is_copied_as_files() {
    run(1, async {
        let cluster = start(InjectedBugs::NONE, (2, 1), |_, _| {}).await;
        fill_strong(&cluster, 2).await;
        let (from, to) = ends(&cluster);
        move_tablet(0, from, to).await;
        assert!(file_bytes(to) > 4 * ROW_BYTES);
        to.run(Quorum, UPDATE).await;
        assert_eq!(to.run(Quorum, SELECT).await, [7]);
        assert_eq!(to.run(Quorum, "SELECT p FROM k.t").await, all_keys());
    });
}
