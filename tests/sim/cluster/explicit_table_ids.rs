//! A table that is created `WITH ID` of a dropped one has nothing of that, and keeps what is written to it.

use std::time::Duration;

use cql_types::Consistency::{All, One, Quorum};
use cql_types::{TableId, WriteTime};
use node_env::SeededRng;
use node_env::files::Crash;
use node_env::injection::{Action, Parameters, Times};
use node_replica::{ApplyError, Origin};
use node_rpc::simulation::SimNetwork;
use system_tables::system::truncated;
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, Member, cluster, cluster_of};
use crate::machine::{Machine, run};

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";
const NO_ROWS: [i32; 0] = [];

fn id(member: &Member) -> TableId {
    member
        .node
        .shared
        .published
        .load()
        .schema
        .table("k", "t")
        .unwrap()
        .id
}

/// Drops `k.t`, and gives its id to `k.mine`.
async fn replace(member: &Member) {
    let create = format!(
        "CREATE TABLE k.mine (p int PRIMARY KEY) WITH ID = '{}'",
        id(member)
    );
    member.request(One, "DROP TABLE k.t").await.unwrap();
    member.request(One, &create).await.unwrap();
}

async fn shorten_logs(members: &[Member]) {
    for member in members {
        member
            .node
            .shared
            .group0
            .snapshot(HEAL_TIMEOUT)
            .await
            .unwrap();
    }
}

#[test]
fn hints_and_snapshots_bring_no_former_rows() {
    run(1, async {
        let (_network, mut members) = cluster(1, &[TABLE]).await;
        members[0].insert(All, "k.t", 1).await.unwrap();
        let Member {
            mut machine, node, ..
        } = members.remove(2);
        machine.crash(Some(node), Crash::Process, 1).await;
        sleep(HEAL_TIMEOUT).await;
        members[0].insert(Quorum, "k.t", 2).await.unwrap();
        replace(&members[0]).await;
        members[0].insert(Quorum, "k.mine", 3).await.unwrap();
        shorten_logs(&members).await;
        let third = Member::start(3, machine).await;
        sleep(2 * HEAL_TIMEOUT).await;
        assert_eq!(third.keys("k.mine").await, [3]);
    });
}

#[test]
fn a_later_snapshot_and_a_restart_leave_the_new_rows() {
    run(1, async {
        let (_network, mut members) = cluster(1, &[TABLE]).await;
        members[0].insert(All, "k.t", 1).await.unwrap();
        replace(&members[0]).await;
        members[0].insert(All, "k.mine", 2).await.unwrap();
        members[2].inject("rpc_receive_group0", Action::Fail);
        members[0].request(One, TABLE).await.unwrap();
        shorten_logs(&members[..2]).await;
        members[2].end_injections();
        sleep(2 * HEAL_TIMEOUT).await;
        assert_eq!(members[2].keys("k.t").await, NO_ROWS);
        let mut rng = SeededRng::new(1);
        let third = members.remove(2).crash_and_start(&mut rng).await;
        assert_eq!(third.keys("k.mine").await, [2]);
    });
}

#[test]
fn writes_under_way_and_left_batches_do_not_continue_in_the_new_table() {
    const BATCH: &str =
        "BEGIN BATCH INSERT INTO k.t (p) VALUES (2); INSERT INTO k.t (p) VALUES (3); APPLY BATCH";
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        let late = Action::Delay(Duration::from_secs(1));
        members[0].inject("batch_logged", Action::Fail);
        members[0].request(Quorum, BATCH).await.unwrap_err();
        members[1].inject("batch_logged", late);
        members[2].inject("rpc_receive_write", late);
        let replacing = async {
            sleep(Duration::from_millis(100)).await;
            replace(&members[0]).await;
            // The time of the creation outlasts a truncation.
            members[0].request(One, "TRUNCATE k.mine").await.unwrap();
        };
        let (write, batch, ()) = tokio::join!(
            members[0].request(All, "INSERT INTO k.t (p) VALUES (1) USING TIMEOUT 9s"),
            members[1].request(Quorum, BATCH),
            replacing
        );
        assert!(write.is_err() && batch.is_err(), "{write:?}, {batch:?}");
        members.iter().for_each(Member::end_injections);
        sleep(Duration::from_secs(125)).await;
        assert_eq!(
            members[0]
                .request(All, "SELECT p FROM k.mine")
                .await
                .unwrap(),
            NO_ROWS
        );
    });
}

#[test]
fn a_coordinator_that_is_behind_neither_reads_nor_writes_the_new_table() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[2].inject("rpc_receive_group0", Action::Fail);
        replace(&members[0]).await;
        members[0].insert(Quorum, "k.mine", 1).await.unwrap();
        members[2]
            .request(Quorum, "SELECT p FROM k.t")
            .await
            .unwrap_err();
        let healing = async {
            sleep(Duration::from_secs(1)).await;
            members[2].end_injections();
        };
        let write = members[2].request(Quorum, "INSERT INTO k.t (p) VALUES (2) USING TIMEOUT 30s");
        tokio::join!(write, healing).0.unwrap_err();
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(
            members[0]
                .request(All, "SELECT p FROM k.mine")
                .await
                .unwrap(),
            [1]
        );
    });
}

#[test]
fn a_single_node_refuses_a_write_that_was_planned_for_the_former_table() {
    run(1, async {
        let (_network, members) = cluster_of(1, 1, &[TABLE]).await;
        let (table, replica) = (id(&members[0]), &members[0].node.shards[0].replica);
        let planned = replica.state().time();
        replace(&members[0]).await;
        // Its content is never looked at.
        let rows = truncated::delete_partition(
            &truncated::Key {
                table_uuid: table.0,
            },
            WriteTime(1),
        );
        let mut mutations = rows.into_mutations().unwrap();
        mutations[0].table = table;
        let applied = replica.apply(mutations, Origin::planned(None, planned));
        assert_eq!(applied, Err(ApplyError::NoTable(table)));
    });
}

#[test]
fn an_id_is_rejected_while_an_older_node_is_there() {
    run(1, async {
        let (network, mut members) = (SimNetwork::new(SeededRng::new(1)), Vec::new());
        for number in 1..=2 {
            let machine = Machine::in_network(&network, number, 1);
            if number == 1 {
                let value =
                    Parameters::from([("value".to_owned(), "table_incarnations".to_owned())]);
                machine.injections.enable_early(
                    "suppress_features",
                    Action::Fail,
                    Times::Always,
                    value,
                );
            }
            members.push(Member::start(number, machine).await);
        }
        let keyspace = "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 2}";
        members[1].request(One, keyspace).await.unwrap();
        let with_id = "CREATE TABLE IF NOT EXISTS k.t (p int PRIMARY KEY) WITH ID = 5a1c395e-b41f-11e5-9f22-ba0be0483c18";
        let rejection = members[1]
            .request(One, with_id)
            .await
            .unwrap_err()
            .to_string();
        assert!(rejection.contains("table_incarnations"), "{rejection}");
        members[1].request(One, TABLE).await.unwrap();
        members[1].request(One, with_id).await.unwrap();
    });
}
