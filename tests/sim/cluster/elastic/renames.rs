//! Each safety rule of renames and schema batches, in a scenario that ends well with it and badly without it.

use std::collections::BTreeSet;

use cql_protocol::{
    Event, EventType, OutgoingParameters, OutgoingValues, SchemaChangeKind, SchemaTarget,
};
use cql_schema::{Change, CreateView};
use cql_types::Bound;
use cql_types::Consistency::{All, One};
use node_cluster::ClusterFeature;
use node_env::injection::{Action, Parameters, Times};
use node_env::{InjectedBug, InjectedBugs};
use node_group0::{Author, TruncateStatement};
use node_snapshot::Id;
use rstest::rstest;
use tokio::time::{sleep, timeout};

use super::super::view_check::await_builds;
use super::availability::serve;
use super::conversion::CONVERT;
use super::injected_bugs::assert_needed;
use super::restore_records::{mark_restoring, set_comment};
use super::{Cluster, SECOND, TABLE, all_keys};

const SELECT: &str = "SELECT p FROM k.t";
const SWAP: &str = "BEGIN SCHEMA BATCH ALTER TABLE k.t RENAME TO spare; ALTER TABLE k.u RENAME TO t; \
                    ALTER TABLE k.spare RENAME TO u; APPLY BATCH";

/// Gives the name `t` to a new table.
const REPLACE: &str = "BEGIN SCHEMA BATCH ALTER TABLE k.t RENAME TO former; \
                       CREATE TABLE k.t (p int PRIMARY KEY, v int); APPLY BATCH";

const RENAME: &str = "ALTER TABLE k.t RENAME TO former";
const SWAP_COLUMNS: &str = "ALTER TABLE k.t RENAME v TO spare AND w TO v AND spare TO w";
const VIEW: &str = "CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.t \
                    WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)";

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

#[rstest]
#[case(node_query::bugs::KeepIdOfRetypedStatement)]
#[case(node_group0::bugs::ForgetFormerTypes)]
fn a_name_that_gets_another_type_takes_no_value_of_the_old_one(#[case] bug: InjectedBug) {
    assert_needed(bug, async |bugs| {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, v int, w float)";
        let cluster = Cluster::with_bugs(bugs, 1, 1, table).await;
        let member = cluster.node(1);
        let insert = "INSERT INTO k.t (p, v) VALUES (0, ?)";
        let mut client = member.node.connect(0).await.unwrap();
        let id = client.prepare(insert).await.unwrap().id;
        member.run(One, SWAP_COLUMNS).await;
        // A driver prepares it again, but keeps the types that it has for the ID.
        client.prepare(insert).await.unwrap();
        let int = 7_i32.to_be_bytes();
        let values = [Bound::Value(&int[..])];
        let mut parameters = OutgoingParameters::new(One);
        parameters.values = OutgoingValues::Positional(&values);
        let _maybe_refused = client.execute(&id, &parameters).await;
        member.keys("k.t").await.is_empty()
    });
}

#[rstest]
#[case(node_group0::bugs::LeaveViewAtFormerName, VIEW, "by_v")]
#[case(
    node_group0::bugs::LeaveIndexAtFormerName,
    "CREATE INDEX ON k.t (v)",
    "t"
)]
fn views_and_indexes_follow_their_column(
    #[case] bug: InjectedBug,
    #[case] create: &str,
    #[case] read: &str,
) {
    assert_needed(bug, async |bugs| {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, v int, w int)";
        let cluster = Cluster::with_bugs(bugs, 1, 1, table).await;
        let member = cluster.node(1);
        member.run(One, create).await;
        sleep(SECOND).await;
        await_builds(&cluster.members).await;
        member
            .run(One, "INSERT INTO k.t (p, v, w) VALUES (0, 1, 2)")
            .await;
        member.run(One, SWAP_COLUMNS).await;
        let select = format!("SELECT p FROM k.{read} WHERE w = 1");
        let rows = member.request(One, &select).await;
        rows.is_ok_and(|keys| keys == [0])
    });
}

#[test]
fn a_view_is_not_created_on_a_table_that_has_lost_its_name() {
    assert_needed(node_group0::bugs::CreateViewOfRenamedTable, async |bugs| {
        let cluster = with_two_tables(bugs).await;
        let member = cluster.node(1);
        member.run(One, VIEW).await;
        // So a second view like it is planned before the swap, and reaches group 0 after it.
        let state = member.state();
        let [base, like] = ["t", "by_v"].map(|name| state.schema.table("k", name).unwrap());
        let like = like.view.as_ref().unwrap().materialized().unwrap();
        let restricted = ["v", "p"].map(|name| (name.into(), base.column(name).unwrap().id()));
        let planned = Change::CreateView(CreateView {
            keyspace: "k".into(),
            name: "second".into(),
            base: base.id,
            base_name: "t".into(),
            columns: None,
            partition_key: vec!["v".into()],
            clustering: vec!["p".into()],
            clustering_order: Vec::new(),
            restricted: restricted.into(),
            where_clause: like.where_clause.clone(),
            selection: like.selection.clone(),
            properties: Vec::new(),
            if_not_exists: false,
        });
        member.run(One, SWAP).await;
        let group0 = &member.node.shared.group0;
        let creating = group0.change_schema(planned, Author::default(), "CREATE VIEW");
        let _maybe_refused = creating.await;
        let state = member.state();
        let renamed = state.schema.table("k", "u").unwrap();
        state.schema.views_of(renamed).count() == 1
    });
}

#[test]
fn drivers_learn_that_a_name_is_gone() {
    assert_needed(node_group0::bugs::SkipDroppedEvents, async |bugs| {
        let cluster = Cluster::with_bugs(bugs, 1, 1, TABLE).await;
        let member = cluster.node(1);
        let mut driver = member.node.connect(0).await.unwrap();
        driver.register(&[EventType::SchemaChange]).await.unwrap();
        member.run(One, RENAME).await;
        let mut tables = BTreeSet::from(["t".to_owned()]);
        while let Ok(event) = timeout(SECOND, driver.event()).await {
            if let Event::Schema(event) = event.unwrap()
                && let SchemaTarget::Table(name) = event.target
            {
                if event.change == SchemaChangeKind::Dropped {
                    tables.remove(&name);
                } else {
                    tables.insert(name);
                }
            }
        }
        tables.iter().eq(["former"])
    });
}

#[rstest]
#[case(node_group0::bugs::RenameBeforeUpgrade, RENAME)]
#[case(node_group0::bugs::ConvertBeforeUpgrade, CONVERT)]
fn the_previous_release_can_read_the_schema_until_the_upgrade_is_finalized(
    #[case] bug: InjectedBug,
    #[case] statement: &str,
) {
    assert_needed(bug, async |bugs| {
        let mut cluster = Cluster::empty(bugs);
        let machine = cluster.machine(1);
        let feature = ClusterFeature::FINALIZED.name().to_owned();
        let value = Parameters::from([("value".to_owned(), feature)]);
        let injections = &machine.injections;
        injections.enable_early("suppress_features", Action::Custom, Times::Always, value);
        cluster.start(1, machine).await;
        let cluster = Cluster::found(cluster, 0, 1, TABLE).await;
        let member = cluster.node(1);
        let version = member.state().schema.version();
        let _maybe_refused = timeout(SECOND, member.request(One, statement)).await;
        member.state().schema.version() == version
    });
}

#[test]
fn who_may_not_drop_a_table_may_not_take_its_name_away() {
    assert_needed(node_group0::bugs::RenameWithAlterOnly, async |bugs| {
        let cluster = with_a_reader(bugs).await;
        let member = cluster.node(1);
        member.run(One, "GRANT ALTER ON k.t TO ann").await;
        let mut ann = member.node.log_in(0, "ann").await.unwrap();
        let _maybe_refused = ann.query(RENAME).await;
        member.request(One, SELECT).await.is_ok()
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
        let statement = TruncateStatement {
            name: "t".into(),
            follower: None,
        };
        let truncating = group0.truncate(planned, Some(statement), None, "TRUNCATE k.t");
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

#[test]
fn a_batch_gives_no_new_table_the_id_of_one_that_it_drops() {
    assert_needed(node_group0::bugs::ReuseIdInBatch, async |bugs| {
        let cluster = with_two_tables(bugs).await;
        let member = cluster.node(1);
        let id = member.state().schema.table("k", "t").unwrap().id.0;
        let batch =
            format!("BEGIN SCHEMA BATCH DROP TABLE k.t; {TABLE} WITH ID = {id}; APPLY BATCH");
        member.request(One, &batch).await.is_err() && member.keys("k.t").await == all_keys()
    });
}
