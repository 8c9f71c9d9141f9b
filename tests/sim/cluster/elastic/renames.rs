//! Each safety rule of renames and schema batches, in a scenario that ends well with it and badly without it.

use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{All, One};
use node_env::InjectedBugs;
use node_env::injection::Action;
use node_snapshot::Id;
use tokio::time::sleep;

use super::availability::serve;
use super::injected_bugs::assert_needed;
use super::restore_records::{mark_restoring, set_comment};
use super::{Cluster, SECOND, TABLE, all_keys};

const SELECT: &str = "SELECT p FROM k.t";
const SWAP: &str = "BEGIN SCHEMA BATCH ALTER TABLE k.t RENAME TO spare; ALTER TABLE k.u RENAME TO t; \
                    ALTER TABLE k.spare RENAME TO u; APPLY BATCH";

/// Gives the name `t` to a new table.
const REPLACE: &str = "BEGIN SCHEMA BATCH ALTER TABLE k.t RENAME TO former; \
                       CREATE TABLE k.t (p int PRIMARY KEY, v int); APPLY BATCH";

/// One node, with rows in `k.t` and none in `k.u`.
async fn with_two_tables(bugs: InjectedBugs) -> Cluster {
    let cluster = Cluster::with_bugs(bugs, 1, 1, TABLE).await;
    cluster.node(1).run(One, "CREATE TABLE k.u LIKE k.t").await;
    cluster.fill(One).await;
    cluster
}

/// Two nodes, and the user `ann`, who may read `k.t`.
async fn with_a_reader(bugs: InjectedBugs) -> Cluster {
    let mut cluster = Cluster::empty(bugs);
    for number in 1..=2 {
        let machine = cluster.machine(number).with_logins();
        cluster.start(number, machine).await;
    }
    // Until the superuser exists.
    sleep(2 * SECOND).await;
    let cluster = Cluster::found(cluster, 0, 2, TABLE).await;
    for statement in [
        "CREATE USER ann WITH PASSWORD 'ann'",
        "GRANT SELECT ON k.t TO ann",
    ] {
        cluster.node(1).run(One, statement).await;
    }
    cluster.fill(All).await;
    cluster
}

#[test]
fn a_prepared_statement_means_the_table_that_has_its_name_now() {
    assert_needed(node_query::bugs::KeepPlanAfterRename, async |bugs| {
        let cluster = with_two_tables(bugs).await;
        let (member, parameters) = (cluster.node(1), OutgoingParameters::new(One));
        let insert = "INSERT INTO k.t (p) VALUES (-1)";
        let mut client = member.node.connect(0).await.unwrap();
        let id = client.prepare(insert).await.unwrap().id;
        member.run(One, SWAP).await;
        // A driver prepares it again if the node asks for that.
        if client.execute(&id, &parameters).await.is_err() {
            let id = client.prepare(insert).await.unwrap().id;
            client.execute(&id, &parameters).await.unwrap();
        }
        member.keys("k.t").await == [-1] && member.keys("k.u").await == all_keys()
    });
}

#[test]
fn a_read_does_not_go_on_in_another_table() {
    assert_needed(node_query::bugs::PageWithoutTable, async |bugs| {
        let cluster = with_two_tables(bugs).await;
        let member = cluster.node(1);
        let mut client = member.node.connect(0).await.unwrap();
        let mut parameters = OutgoingParameters::new(One);
        parameters.page_size = Some(2);
        let first = client.query_with(SELECT, &parameters).await.unwrap();
        let position = first.rows().unwrap().metadata.paging_state.as_deref();
        parameters.paging_state = Some(position.unwrap());
        // After a rename, a paging state that names no table is refused too.
        member.run(One, "DROP TABLE k.t").await;
        member.run(One, TABLE).await;
        client.query_with(SELECT, &parameters).await.is_err()
    });
}

#[test]
fn grants_follow_their_table() {
    assert_needed(node_group0::bugs::LeaveGrantsAtFormerName, async |bugs| {
        let cluster = with_a_reader(bugs).await;
        let member = cluster.node(1);
        member.run(One, REPLACE).await;
        let mut ann = member.node.log_in(0, "ann").await.unwrap();
        ann.query(SELECT).await.is_err() && ann.query("SELECT p FROM k.former").await.is_ok()
    });
}

#[test]
fn a_waiting_read_gains_nothing_from_a_grant_on_its_former_name() {
    assert_needed(node_query::bugs::ReadmitByFormerName, async |bugs| {
        let cluster = with_a_reader(bugs).await;
        let member = cluster.node(1);
        for point in ["rpc_receive_read", "rpc_receive_digest"] {
            cluster.node(2).inject(point, Action::Delay(10 * SECOND));
        }
        let mut ann = member.node.log_in(0, "ann").await.unwrap();
        let select = "SELECT p FROM k.t WHERE p = 0 USING TIMEOUT 60s";
        let parameters = OutgoingParameters::new(All);
        let changing = async {
            sleep(SECOND / 10).await;
            for statement in [
                REPLACE,
                "REVOKE SELECT ON k.former FROM ann",
                "GRANT SELECT ON k.t TO ann",
            ] {
                member.run(One, statement).await;
            }
        };
        let (response, ()) = tokio::join!(ann.query_with(select, &parameters), changing);
        response.is_err()
    });
}

#[test]
fn a_truncation_spares_a_table_that_has_lost_its_name() {
    assert_needed(node_group0::bugs::TruncateRenamedTable, async |bugs| {
        let cluster = with_two_tables(bugs).await;
        let member = cluster.node(1);
        // So `TRUNCATE k.t` is planned before the swap, and reaches group 0 after it.
        let planned = member.state().schema.table("k", "t").unwrap().id;
        member.run(One, SWAP).await;
        let group0 = &member.node.shared.group0;
        let truncating = group0.truncate(planned, Some("t".into()), None, "TRUNCATE k.t");
        let _maybe_refused = truncating.await;
        member.keys("k.u").await == all_keys()
    });
}

#[test]
fn a_restore_finds_its_table_until_it_ends() {
    assert_needed(node_group0::bugs::RenameDuringRestore, async |bugs| {
        let cluster = with_two_tables(bugs).await;
        serve(&cluster).await;
        let member = cluster.node(1);
        mark_restoring(member, Id(1)).await;
        let _maybe_refused = member.request(One, SWAP).await;
        // The last step of a restore names its table.
        set_comment(member, "", true).await.unwrap();
        let state = member.state();
        let tables = ["t", "u"].map(|name| state.schema.table("k", name).unwrap());
        tables.iter().all(|table| state.restore_of(table).is_none())
    });
}

#[test]
fn a_batch_needs_the_schema_that_it_was_planned_against() {
    assert_needed(node_group0::bugs::IgnoreBatchVersion, async |bugs| {
        let cluster = with_two_tables(bugs).await;
        let member = cluster.node(1);
        let version = member.state().schema.version();
        member.run(One, SWAP).await;
        let batch =
            format!("BEGIN SCHEMA BATCH IF VERSION = {version} DROP TABLE k.u; APPLY BATCH");
        let _maybe_refused = member.request(One, &batch).await;
        let rows = member.request(One, "SELECT p FROM k.u").await;
        rows.is_ok_and(|keys| keys == all_keys())
    });
}

#[test]
fn a_batch_commits_whole_or_not_at_all() {
    assert_needed(node_group0::bugs::CommitPartOfBatch, async |bugs| {
        let cluster = with_two_tables(bugs).await;
        let member = cluster.node(1);
        let batch = "BEGIN SCHEMA BATCH ALTER TABLE k.t RENAME TO former; \
                     ALTER TABLE k.u RENAME TO former; APPLY BATCH";
        let _maybe_refused = member.request(One, batch).await;
        member.request(One, SELECT).await.is_ok()
    });
}
