//! Unique indexes and materialized views of strongly consistent tables.

mod builds;
mod faults;
mod random;
mod restores;
mod statements;

use cql_types::Consistency::{One, Quorum};
use node_env::InjectedBugs;

use super::super::Member;
use super::super::view_check::await_builds;
use super::Cluster;
use super::strong::strong_with;

const UNIQUE: &str = "CREATE UNIQUE INDEX one_v ON k.t (v)";
const VIEW: &str = "CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)";
const DUPLICATE: &str = "Duplicate value disallowed by unique index";

/// A strongly consistent `k.t`, and definitions whose views are built.
async fn cluster_with(nodes: u8, factor: usize, definitions: &[&str]) -> Cluster {
    let cluster = strong_with(InjectedBugs::NONE, nodes, factor, 2).await;
    for definition in definitions {
        cluster.node(1).run(One, definition).await;
    }
    await_builds(&cluster.members).await;
    cluster
}

fn set(p: i32, v: i32) -> String {
    format!("UPDATE k.t SET v = {v} WHERE p = {p}")
}

async fn assert_refused(member: &Member, statement: &str, why: &str) {
    let error = member
        .request(Quorum, statement)
        .await
        .expect_err(statement)
        .to_string();
    assert!(error.contains(why), "{statement:.100}: {error}");
}

/// Every replica of these views has exactly what the base rows derive.
async fn assert_exact(member: &Member, views: &[&str]) {
    for view in views {
        let result = messina::check_view(&member.node.shared, "k", view, false)
            .await
            .unwrap();
        assert_eq!(
            [result.missing, result.surplus, result.different],
            [0; 3],
            "{view}"
        );
    }
}
