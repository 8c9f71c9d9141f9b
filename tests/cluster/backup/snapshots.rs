//! Snapshots on request, and those of DROP and TRUNCATE.

use rstest::rstest;

use super::{count, cql, files, messina, refused, with_rows};
use crate::cluster::{post, until_rows};

#[rstest]
#[tokio::test]
async fn a_snapshot_outlives_its_table_and_a_crash(
    #[values("--backend=sstable", "--backend=lsm", "--backend=fjall")] backend: &str,
) {
    let mut node = with_rows(&[backend, "--auto-snapshot=false"]).await;
    messina(&node, "nodetool snapshot -t monday k")
        .await
        .unwrap();
    for (arguments, why) in [
        ("-t monday", "already exists"),
        ("-t ../x", "invalid snapshot tag"),
        ("nope", "no user keyspace"),
        ("--ttl soon", "invalid ttl"),
    ] {
        refused(&node, &format!("nodetool snapshot {arguments}"), why).await;
    }
    cql(&node, "INSERT INTO k.t (p) VALUES (100)").await;
    messina(&node, "nodetool snapshot --ttl 1s -cf t k")
        .await
        .unwrap();
    cql(&node, "DROP KEYSPACE k").await;
    refused(
        &node,
        "restore --undo k",
        "no node has an automatic snapshot",
    )
    .await;
    messina(&node, "nodetool compact").await.unwrap();
    node.kill();
    node.start_again(1).await;
    until_rows(&node, "SELECT * FROM system.snapshots", 1).await;
    assert_eq!(
        count(&node, "system.snapshots WHERE live > 0 ALLOW FILTERING").await,
        1
    );
    assert!(
        messina(&node, "nodetool listsnapshots")
            .await
            .unwrap()
            .contains("\nmonday ")
    );
    messina(&node, "restore --snapshot monday").await.unwrap();
    assert_eq!(count(&node, "k.t").await, 40);
    messina(&node, "nodetool clearsnapshot -t monday")
        .await
        .unwrap();
    assert_eq!(files(node.workdir().join("data/snapshots")), [].into());
}

#[tokio::test]
async fn one_command_undoes_a_truncate_or_a_drop() {
    let mut node = with_rows(&[]).await;
    let script = "
        CREATE INDEX ON k.t (v) USING 'sai'
        CREATE INDEX global_v ON k.t (v)
        CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)
        TRUNCATE k.t
        INSERT INTO k.t (p, v) VALUES (1, 'new')";
    cql(&node, script).await;
    // The old rows are only in the commit log.
    node.kill();
    node.start_again(1).await;
    // The check of a view waits for two write timeouts.
    post(&node, "/v2/config/write_request_timeout_in_ms?value=2000").await;
    for (statement, name) in [("", "k.t"), ("DROP KEYSPACE k", "k")] {
        cql(&node, statement).await;
        messina(&node, "nodetool compact").await.unwrap();
        messina(&node, &format!("restore --undo {name}"))
            .await
            .unwrap();
        for table in ["k.t", "k.by_v"] {
            assert_eq!(count(&node, table).await, 40);
            assert_eq!(count(&node, &format!("{table} WHERE v = 'old'")).await, 39);
        }
        messina(&node, "nodetool viewcheck k global_v")
            .await
            .unwrap();
    }
    messina(&node, "nodetool clearsnapshot --all")
        .await
        .unwrap();
    cql(
        &node,
        "CREATE TABLE k.u (p int PRIMARY KEY) WITH allow_auto_snapshot = false\nDROP TABLE k.u",
    )
    .await;
    assert_eq!(count(&node, "system.snapshots").await, 0);
    post(&node, "/v2/config/auto_snapshot_ttl?value=2h").await;
    cql(&node, "TRUNCATE k.t").await;
    assert_eq!(
        count(
            &node,
            "system.snapshots WHERE expires_at < toTimestamp(now()) + 3h ALLOW FILTERING"
        )
        .await,
        1
    );
}
