//! Lightweight transactions and counters.

use scylla::frame::types::Consistency;
use scylla::statement::batch::{Batch, BatchType};
use scylla::statement::unprepared::Statement;
use scylla::value::Counter;

use crate::drivers::rust::smoke_test::{SmokeTest, rows};

pub(crate) async fn conditional_writes(smoke_test: &SmokeTest) {
    let session = &smoke_test.session;
    smoke_test
        .run("CREATE TABLE conditional (pk int, ck int, v int, PRIMARY KEY (pk, ck))")
        .await;
    let insert = "INSERT INTO conditional (pk, ck, v) VALUES (1, 1, 10) IF NOT EXISTS";
    assert_eq!(smoke_test.one::<(bool,)>(insert).await, (true,));
    assert_eq!(
        smoke_test.one::<(bool, i32, i32, i32)>(insert).await,
        (false, 1, 1, 10)
    );

    let update = "UPDATE conditional SET v = ? WHERE pk = 1 AND ck = 1 IF v = ?";
    let update = session.prepare(update).await.unwrap();
    let result = session.execute_unpaged(&update, (11, 10)).await.unwrap();
    assert_eq!(rows::<(bool,)>(result), [(true,)]);
    let result = session.execute_unpaged(&update, (12, 10)).await.unwrap();
    assert_eq!(rows::<(bool, i32)>(result), [(false, 11)]);

    let plain = "INSERT INTO conditional (pk, ck, v) VALUES (1, ?, ?)";
    let plain = session.prepare(plain).await.unwrap();
    let mut batch = Batch::new(BatchType::Logged);
    batch.append_statement(update.clone());
    batch.append_statement(plain.clone());
    let result = session.batch(&batch, ((12, 11), (2, 20))).await.unwrap();
    assert_eq!(rows::<(bool,)>(result), [(true,)]);
    let result = session.batch(&batch, ((13, 11), (3, 30))).await.unwrap();
    assert_eq!(rows::<(bool, i32, i32, i32)>(result), [(false, 1, 1, 12)]);

    let mut select = Statement::new("SELECT ck, v FROM conditional WHERE pk = 1");
    select.set_consistency(Consistency::Serial);
    let result = session.query_unpaged(select, ()).await.unwrap();
    assert_eq!(rows::<(i32, i32)>(result), [(1, 12), (2, 20)]);

    // The mark is a ScyllaDB extension, like shard awareness; Cassandra has neither.
    let state = session.get_cluster_state();
    let mut nodes = state.get_nodes_info().iter();
    let has_extensions = nodes.any(|node| node.sharder().is_some());
    assert_eq!(
        update.is_confirmed_lwt(),
        has_extensions,
        "SUPPORTED must offer SCYLLA_LWT_ADD_METADATA_MARK, and STARTUP must enable it"
    );
    assert!(!plain.is_confirmed_lwt());
}

pub(crate) async fn counters(smoke_test: &SmokeTest) {
    let session = &smoke_test.session;
    for statement in [
        "CREATE TABLE counted (id int PRIMARY KEY, hits counter)",
        "UPDATE counted SET hits = hits + 5 WHERE id = 1",
    ] {
        smoke_test.run(statement).await;
    }
    let add = "UPDATE counted SET hits = hits + ? WHERE id = ?";
    let add = session.prepare(add).await.unwrap();
    let mut batch = Batch::new(BatchType::Counter);
    let values = vec![(Counter(2), 1), (Counter(3), 1), (Counter(-4), 2)];
    for _ in &values {
        batch.append_statement(add.clone());
    }
    session.batch(&batch, &values).await.unwrap();
    let select = "SELECT id, hits FROM counted WHERE id IN (1, 2)";
    assert_eq!(
        smoke_test.rows::<(i32, Counter)>(select).await,
        [(1, Counter(10)), (2, Counter(-4))]
    );
}
