//! Each row of the positions has the permissions of the table that it names.

use cql_protocol::{
    BatchKind, ErrorCode, OutgoingBatch, OutgoingBatchStatement, OutgoingParameters,
    StatementSource,
};
use cql_types::Consistency::{One, Quorum};
use messina_tests::client::ClientError;
use node_env::InjectedBugs;
use tokio::time::sleep;

use super::super::injected_bugs::assert_needed;
use super::super::{Cluster, SECOND};
use super::{FOLLOWER, STRONG, is_refused, session, writable};
use crate::machine::{Client, run};

/// `$own` is the ID of a table that the role may alter, and `$id` that of the table in question.
const STATEMENTS: [&str; 16] = [
    "UPDATE k.messina_standby SET progress = 'a' WHERE table_id = $id",
    "UPDATE k.messina_standby SET progress = 'a' WHERE table_id = $id IF term = null",
    "UPDATE k.messina_standby SET progress = 'a' WHERE table_id IN ($own, $id)",
    "INSERT INTO k.messina_standby (table_id, is_closed) VALUES ($id, true)",
    "INSERT INTO k.messina_standby (table_id, progress) VALUES ($own, 'a'), ($id, 'a')",
    r#"INSERT INTO k.messina_standby JSON '{"table_id": "$id", "is_closed": true}'"#,
    "DELETE FROM k.messina_standby WHERE table_id = $id",
    "BEGIN BATCH INSERT INTO k.t (p) VALUES (0); DELETE FROM k.messina_standby WHERE table_id = $id; APPLY BATCH",
    "BEGIN BATCH UPDATE k.messina_standby SET progress = 'a' WHERE table_id = $own IF term = null; \
     DELETE FROM k.messina_standby WHERE table_id = $id; APPLY BATCH",
    "BEGIN TRANSACTION DELETE FROM k.messina_standby WHERE table_id = $id; COMMIT TRANSACTION",
    "EXPLAIN ANALYZE DELETE FROM k.messina_standby WHERE table_id = $id",
    "SELECT written FROM k.messina_standby WHERE table_id = $id",
    "SELECT written FROM k.messina_standby WHERE table_id IN ($own, $id)",
    "SELECT * FROM MUTATION_FRAGMENTS(k.messina_standby) WHERE table_id = $id",
    "BEGIN TRANSACTION SELECT written FROM k.messina_standby WHERE table_id = $id; COMMIT TRANSACTION",
    "EXPLAIN ANALYZE SELECT written FROM k.messina_standby WHERE table_id = $id",
];

const DELETE: &str = "DELETE FROM k.messina_standby WHERE table_id = $id";
const SELECT: &str = "SELECT progress FROM k.messina_standby WHERE table_id = $id";
const SCAN: &str = "SELECT * FROM k.messina_standby";

/// A standby with the followed tables `k.t` and `k.u`. Bob may alter only the first, Ann may read and write the keyspace,
/// and Eve may alter it.
async fn standby_with_roles(bugs: InjectedBugs) -> Cluster {
    let mut cluster = Cluster::empty(bugs);
    let machine = cluster.machine(1).with_logins();
    cluster.start(1, machine).await;
    // Until the superuser exists.
    sleep(2 * SECOND).await;
    let cluster = Cluster::found(cluster, 0, 1, STRONG).await;
    for statement in [
        "CREATE TABLE k.u (p int PRIMARY KEY, v int) WITH transactional_mode = 'full'",
        &writable("t"),
        &writable("u"),
        "CREATE USER ann WITH PASSWORD 'ann'",
        "CREATE USER bob WITH PASSWORD 'bob'",
        "CREATE USER eve WITH PASSWORD 'eve'",
        "GRANT MODIFY ON KEYSPACE k TO ann",
        "GRANT SELECT ON KEYSPACE k TO ann",
        "GRANT MODIFY ON KEYSPACE k TO bob",
        "GRANT ALTER ON k.t TO bob",
        "GRANT ALTER ON KEYSPACE k TO eve",
    ] {
        cluster.node(1).run(One, statement).await;
    }
    // Until the tablets have leaders.
    sleep(4 * SECOND).await;
    cluster
}

async fn log_in(cluster: &Cluster, role: &str) -> Client {
    cluster.node(1).node.log_in(0, role).await.unwrap()
}

/// The statement for the row of a table.
fn for_table(cluster: &Cluster, table: &str, statement: &str) -> String {
    let state = cluster.node(1).state();
    let [own, id] = ["t", table].map(|name| state.schema.table("k", name).unwrap().id.to_string());
    statement.replace("$own", &own).replace("$id", &id)
}

async fn batch(
    client: &mut Client,
    kind: BatchKind,
    statements: &[String],
) -> Result<(), ClientError> {
    let statements = Vec::from_iter(statements.iter().map(|text| OutgoingBatchStatement {
        source: StatementSource::Text(text),
        values: &[],
    }));
    let batch = OutgoingBatch {
        kind,
        statements: &statements,
        consistency: Quorum,
        serial_consistency: None,
        timestamp: None,
        keyspace: None,
    };
    client.batch(&batch).await.map(drop)
}

/// Uses the row of a table in every way. Returns each request with what has become of it.
async fn use_row(
    cluster: &Cluster,
    client: &mut Client,
    table: &str,
) -> Vec<(String, Result<(), ClientError>)> {
    let (parameters, mut results) = (OutgoingParameters::new(Quorum), Vec::new());
    for statement in STATEMENTS {
        let text = for_table(cluster, table, statement);
        // The second time, the node knows the plan.
        for _ in 0..2 {
            let result = client.query_with(&text, &parameters).await;
            results.push((text.clone(), result.map(drop)));
        }
        let id = client.prepare(&text).await.unwrap().id;
        results.push((text, client.execute(&id, &parameters).await.map(drop)));
    }
    let [plain, conditional, ..] = STATEMENTS;
    // A long batch is bound in several time slices. A conditional one is a follower's own kind, if its session is one.
    for (kind, first, count, last) in [
        (BatchKind::Unlogged, plain, 1, plain),
        (BatchKind::Unlogged, plain, 200, plain),
        (BatchKind::Logged, conditional, 1, conditional),
        (BatchKind::Logged, conditional, 1, plain),
    ] {
        let mut statements = vec![for_table(cluster, "t", first); count];
        statements.push(for_table(cluster, table, last));
        let name = format!("a batch of {count} times {first}, and {last}");
        results.push((name, batch(client, kind, &statements).await));
    }
    results
}

fn is_unauthorized<T>(result: Result<T, ClientError>) -> bool {
    result.is_err_and(|error| error.code() == Some(ErrorCode::Unauthorized))
}

#[test]
fn a_role_has_only_the_positions_of_its_own_tables() {
    assert_needed(node_query::bugs::AdmitAnyPosition, async |bugs| {
        let cluster = standby_with_roles(bugs).await;
        let follower = session(cluster.node(1), FOLLOWER).await;
        let follower = follower.log_in("bob", "bob").await.unwrap();
        let mut admitted = Vec::new();
        for mut bob in [follower, log_in(&cluster, "bob").await] {
            for (request, result) in use_row(&cluster, &mut bob, "t").await {
                assert!(result.is_ok(), "{request}: {result:?}");
            }
            for (request, result) in use_row(&cluster, &mut bob, "u").await {
                admitted.extend((!is_unauthorized(result)).then_some(request));
            }
            let is_refused = is_unauthorized(bob.query(SCAN).await);
            admitted.extend((!is_refused).then(|| SCAN.to_owned()));
        }
        let (mut ann, select) = (
            log_in(&cluster, "ann").await,
            for_table(&cluster, "u", SELECT),
        );
        let is_untouched = ann.query(&select).await.unwrap().cells().is_empty();
        assert!(admitted.is_empty() || !is_untouched, "{admitted:#?}");
        admitted.is_empty() && is_untouched
    });
}

#[test]
fn a_writer_changes_a_position_only_through_the_node() {
    run(1, async {
        let cluster = standby_with_roles(InjectedBugs::NONE).await;
        let mut ann = log_in(&cluster, "ann").await;
        ann.query("INSERT INTO k.u (p) VALUES (0)").await.unwrap();
        let delete = for_table(&cluster, "u", DELETE);
        assert!(is_unauthorized(ann.query(&delete).await));
        assert_eq!(ann.query(SCAN).await.unwrap().cells().len(), 1);
    });
}

#[test]
fn the_position_of_a_dropped_table_needs_alter_on_the_keyspace() {
    run(1, async {
        let cluster = standby_with_roles(InjectedBugs::NONE).await;
        let (mut bob, mut eve) = (log_in(&cluster, "bob").await, log_in(&cluster, "eve").await);
        let update = for_table(&cluster, "u", STATEMENTS[0]);
        let delete = for_table(&cluster, "u", DELETE);
        eve.query(&update).await.unwrap();
        cluster.node(1).run(One, "DROP TABLE k.u").await;
        let refused = bob.query(&delete).await;
        assert!(is_refused(refused, "needs ALTER on the keyspace"));
        assert_eq!(eve.query(SCAN).await.unwrap().cells().len(), 1);
        eve.query(&delete).await.unwrap();
        assert!(eve.query(SCAN).await.unwrap().cells().is_empty());
    });
}
