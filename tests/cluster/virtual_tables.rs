//! The virtual tables that tools read.

use std::collections::BTreeSet;
use std::time::Duration;

use messina_tests::HANG_TIMEOUT;
use messina_tests::client::{Connection, one};
use serde_json::{Value, json};
use system_tables::{HomeKind, catalog};

use crate::cluster::cluster;

/// All pages of `SELECT JSON {rest}`.
pub(crate) async fn select(
    client: &mut Connection,
    rest: &str,
    page_size: Option<i32>,
) -> Vec<Value> {
    let (mut rows, mut state) = (Vec::new(), None::<Vec<u8>>);
    loop {
        let mut parameters = one();
        (parameters.page_size, parameters.paging_state) = (page_size, state.as_deref());
        let page = client
            .query_with(&format!("SELECT JSON {rest}"), &parameters)
            .await
            .unwrap();
        let cells = page.cells().into_iter().flatten().flatten();
        rows.extend(cells.map(|cell| serde_json::from_slice::<Value>(&cell).unwrap()));
        state = page.rows().unwrap().metadata.paging_state.clone();
        if state.is_none() {
            return rows;
        }
    }
}

async fn describe(client: &mut Connection, table: &str) -> String {
    let mut rows = client
        .query(&format!("DESCRIBE TABLE {table}"))
        .await
        .unwrap()
        .cells();
    String::from_utf8(rows[0].pop().flatten().unwrap()).unwrap()
}

#[tokio::test]
async fn every_declared_table_is_served_from_the_first_connection_of_each_start() {
    let mut node = cluster(&[2], &[]).await.remove(0);
    let declared = catalog::tables()
        .iter()
        .filter(|table| table.home() == HomeKind::Virtual);
    let declared = Vec::from_iter(declared.map(|table| table.schema()));
    let mut stored = BTreeSet::new();
    for _ in 0..2 {
        node.kill();
        node.begin_start(2, &[]);
        let connecting = async {
            loop {
                match Connection::open(node.address()).await {
                    Ok(client) => return client,
                    Err(_) => tokio::time::sleep(Duration::from_millis(1)).await,
                }
            }
        };
        let client = &mut tokio::time::timeout(HANG_TIMEOUT, connecting)
            .await
            .unwrap();
        let listed = select(
            client,
            "keyspace_name, table_name FROM system_virtual_schema.tables",
            None,
        )
        .await;
        assert_eq!(listed.len(), declared.len());
        for table in &declared {
            assert!(
                listed.contains(
                    &json!({"keyspace_name": *table.keyspace, "table_name": *table.name})
                )
            );
            let name = format!("{}.\"{}\"", table.keyspace, table.name);
            select(client, &format!("* FROM {name}"), Some(100)).await;
            assert!(describe(client, &name).await.contains(&*table.name));
            if &*table.name != "config" {
                let refusal = client
                    .query(&format!("INSERT INTO {name} JSON '{{}}'"))
                    .await
                    .unwrap_err()
                    .to_string();
                assert!(refusal.contains("not user-modifiable"), "{refusal}");
            }
        }
        stored.insert(
            json!(select(client, "table_name, id FROM system_schema.tables", None).await)
                .to_string(),
        );
    }
    assert_eq!(stored.len(), 1);
}

#[tokio::test]
async fn tables_have_the_columns_of_cassandra_and_real_values() {
    let node = &cluster(&[2], &[]).await[0];
    let client = &mut node.connect().await;
    for recorded in include_str!("cassandra-5.0.8-tables.txt")
        .trim()
        .split("\n\n")
    {
        let own = describe(client, recorded.split(' ').nth(1).unwrap()).await;
        assert!(own.contains(recorded), "{own}\n{recorded}");
    }
    client.query("USE k").await.unwrap();
    client.query("INSERT INTO t (p) VALUES (1)").await.unwrap();
    node.nodetool(&["flush"]).await.unwrap();
    // A read that must wait for the disk is not counted by the row cache.
    for _ in 0..5 {
        client.query("SELECT * FROM t WHERE p = 1").await.unwrap();
    }
    let mut value = async |column: &str, rest: &str| {
        let query = format!("{column} AS v FROM {rest} ALLOW FILTERING");
        let mut rows = select(client, &query, None).await;
        rows.first_mut().expect(&query)["v"].take()
    };
    let own = "system_views.clients WHERE keyspace_name = 'k'";
    let requests = value("request_count", own).await.as_u64().unwrap();
    assert_eq!(value("request_count", own).await, requests + 1);
    assert_eq!(
        value("value", "system_views.settings WHERE name = 'smp'").await,
        "2"
    );
    assert_eq!(
        value(
            "value",
            "system_views.system_properties WHERE name = 'os.name'"
        )
        .await,
        "linux"
    );
    assert_eq!(value("mebibytes", "system_views.disk_usage").await, 1);
    for name in ["chunks", "rows"] {
        let used = format!("system_views.caches WHERE name = '{name}' AND request_count > 0");
        assert_eq!(value("name", &used).await, name);
    }
    for kind in ["primary", "local_primary"] {
        let rest = format!("system.table_estimates WHERE range_type = '{kind}'");
        assert_eq!(value("sum(partitions_count)", &rest).await, 1);
    }
    assert!(
        value(
            "features",
            "system.unsupported_features WHERE area = 'Deployment'"
        )
        .await
        .is_string()
    );
}
