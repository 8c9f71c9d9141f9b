//! What an application written with the Rust driver does, step by step.
//!
//! The test starts a node, runs the smoke test, restarts the node with another number of shards and looks at what stayed.
//! `MESSINA_DIALOGUE_AGAINST=host:port` runs the smoke test against a server that runs already; it speaks nothing that only one server understands.

mod basics;
mod concurrency;
mod language;
mod smoke_test;
mod transactions;
mod types;

use std::net::SocketAddr;
use std::sync::Arc;

use messina_tests::node::Node;
use messina_tests::program;

use smoke_test::{KEYSPACE, SmokeTest, connect};

async fn before(address: SocketAddr) {
    let smoke_test = SmokeTest {
        address,
        session: Arc::new(connect(address).await),
    };
    macro_rules! steps {
        ($($module:ident::$step:ident),* $(,)?) => {
            $(
                $module::$step(&smoke_test).await;
                println!("rust: {} ok", stringify!($step));
            )*
        };
    }
    steps![
        basics::metadata,
        basics::keyspace,
        types::all_types_prepared,
        types::nan,
        types::empty_values,
        basics::simple_statements_with_values,
        basics::named_markers_and_unset,
        language::clustering_and_order,
        language::batches,
        concurrency::paging,
        language::collections,
        language::list_elements,
        types::user_types,
        language::static_columns,
        language::time_to_live,
        language::write_timestamps,
        transactions::conditional_writes,
        transactions::counters,
        basics::errors,
        basics::consistency,
        basics::schema_changes_reach_an_open_connection,
        concurrency::many_sessions_at_once,
    ];
}

/// What a restart must not change.
async fn after(address: SocketAddr) {
    let session = connect(address).await;
    session.use_keyspace(KEYSPACE, false).await.unwrap();
    let smoke_test = SmokeTest {
        address,
        session: Arc::new(session),
    };
    assert_eq!(
        smoke_test.one::<(i64,)>("SELECT count(*) FROM paged").await,
        (11_000,)
    );
    assert_eq!(
        smoke_test
            .one::<(i64,)>("SELECT count(*) FROM crowded")
            .await,
        (600,)
    );
    language::collections_are_there(&smoke_test).await;
    assert_eq!(
        smoke_test
            .one::<(Option<String>, String)>("SELECT v, w FROM expiring WHERE id = 1")
            .await,
        (None, "long".to_owned())
    );
    assert_eq!(
        smoke_test
            .one::<(i32, i64)>("SELECT v, writetime(v) FROM timed WHERE id = 1")
            .await,
        (1, 2000)
    );
    assert_eq!(
        smoke_test
            .one::<(i32,)>("SELECT extra FROM simple WHERE id = 1")
            .await,
        (5,)
    );
    let state = smoke_test.session.get_cluster_state();
    assert!(state.get_keyspace(KEYSPACE).unwrap().tables.len() >= 12);
    println!("rust: after the restart ok");
}

#[tokio::test]
async fn smoke_test() {
    if let Ok(address) = std::env::var("MESSINA_DIALOGUE_AGAINST") {
        let address = tokio::net::lookup_host(address)
            .await
            .unwrap()
            .next()
            .unwrap();
        before(address).await;
        after(address).await;
        return;
    }
    for (shards, shards_after) in [(1, 3), (3, 1)] {
        println!("{shards} shards, after the restart {shards_after}");
        let program = program();
        let mut node = Node::start(program, shards, &[]).await;
        before(node.address()).await;
        let status = node.terminate().await;
        assert!(status.success(), "{status}");
        node.start_again(shards_after).await;
        after(node.address()).await;
    }
}
