//! `MUTATION_FRAGMENTS` of partitions that take many reads, and in a cluster.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::cluster::cluster;
use crate::cluster::virtual_tables::select;

#[tokio::test]
async fn fragments_do_not_depend_on_where_reads_and_pages_end() {
    let node = &cluster(&[2], &[]).await[0];
    let client = &mut node.connect().await;
    let mut statements = vec![
        "CREATE TABLE k.w (p int, c int, s text STATIC, v text, l list<int>, PRIMARY KEY (p, c))"
            .to_owned(),
        "DELETE FROM k.w USING TIMESTAMP 1 WHERE p = 0 AND c >= 10".to_owned(),
        format!("UPDATE k.w SET s = '{}' WHERE p = 0", "x".repeat(100_000)),
        format!(
            "UPDATE k.w SET l = {:?} WHERE p = 2 AND c = 0",
            vec![7; 19_000]
        ),
    ];
    let batch = |count, one: fn(i32) -> String| {
        format!(
            "BEGIN UNLOGGED BATCH {} APPLY BATCH",
            String::from_iter((0..count).map(one))
        )
    };
    statements.extend([
        batch(400, |c| format!("INSERT INTO k.w (p, c) VALUES (0, {c});")),
        batch(700, |c| {
            format!("DELETE FROM k.w WHERE p = 1 AND c > {c} AND c < {};", c + 1)
        }),
        batch(3_000, |p| format!("INSERT INTO k.t (p) VALUES ({p});")),
    ]);
    for statement in statements {
        client.query(&statement).await.unwrap();
    }
    let all = "* FROM MUTATION_FRAGMENTS(k.w)";
    let whole = select(client, all, None).await;
    let of = |p: i32| Vec::from_iter(whole.iter().filter(|row| row["p"] == p));
    assert_eq!([0, 1, 2].map(|p| of(p).len()), [405, 1_402, 3]);
    assert_eq!(of(0)[1]["value"], r#"{"s":{"omitted_bytes":100000}}"#);
    assert!(
        of(2)[1]["value"]
            .as_str()
            .unwrap()
            .contains("omitted_cells")
    );
    for row in &whole {
        assert_eq!(
            row["position_weight"].is_number(),
            row["partition_region"] == 2
        );
        for text in ["metadata", "value"]
            .iter()
            .filter_map(|name| row[name].as_str())
        {
            serde_json::from_str::<Value>(text).unwrap();
        }
    }
    for _ in 0..2 {
        for page_size in [Some(7), Some(500), None] {
            assert!(
                select(client, all, page_size).await == whole,
                "{page_size:?}"
            );
            assert!(select(client, &format!("{all} LIMIT 20"), page_size).await == whole[..20]);
        }
        assert_eq!(
            select(client, "count(*) FROM MUTATION_FRAGMENTS(k.t)", Some(1_000)).await[0]["count"],
            9_000
        );
        node.nodetool(&["flush"]).await.unwrap();
    }
    select(
        client,
        "* FROM MUTATION_FRAGMENTS(system.batchlog_v2)",
        Some(100),
    )
    .await;
}

#[tokio::test]
async fn each_node_lists_only_its_own_fragments() {
    let nodes = cluster(&[1, 1, 1], &[]).await;
    let mut client = nodes[0].connect().await;
    client.query("CREATE KEYSPACE o WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}").await.unwrap();
    client
        .query("CREATE TABLE o.t (p int PRIMARY KEY)")
        .await
        .unwrap();
    nodes[0]
        .api("POST", "/storage_service/tablets/balancing?enabled=false")
        .await
        .unwrap();
    for p in 0..30 {
        client
            .query(&format!("DELETE FROM o.t WHERE p = {p}"))
            .await
            .unwrap();
    }
    for (condition, expected) in [("", 30), ("AND p IN (1, 2, 3, 4)", 4)] {
        let query =
            format!("p FROM MUTATION_FRAGMENTS(o.t) WHERE partition_region = 0 {condition}");
        let mut rows = Vec::new();
        for node in &nodes {
            rows.extend(select(&mut node.connect().await, &query, Some(2)).await);
        }
        assert_eq!(rows.len(), expected);
        assert_eq!(
            BTreeSet::from_iter(rows.iter().map(Value::to_string)).len(),
            expected
        );
    }
}
