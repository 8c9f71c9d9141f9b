//! Random statements, after each of which the views must show what the base table has.

use std::collections::BTreeSet;

use cql_protocol::ErrorCode;
use node_env::{Rng as _, SeededRng};
use tokio::time::sleep;

use super::super::super::Member;
use super::super::SECOND;
use super::super::strong::answer;
use super::{assert_exact, cluster_with};
use crate::machine::run;

pub(super) const DEFINITIONS: [&str; 4] = [
    "CREATE TABLE k.r (p int, c int, s int STATIC, u int, a int, b int, l list<int>, m map<int, int>, PRIMARY KEY (p, c))",
    "CREATE UNIQUE INDEX one_u ON k.r (u)",
    "CREATE MATERIALIZED VIEW k.by_a AS SELECT b, l, m FROM k.r \
     WHERE a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (a, p, c)",
    "CREATE MATERIALIZED VIEW k.by_c AS SELECT l FROM k.r WHERE p IS NOT NULL AND c > 0 PRIMARY KEY (c, p)",
];

pub(super) const VIEWS: [&str; 3] = ["one_u", "by_a", "by_c"];

fn write(rng: &mut SeededRng, using: &str) -> String {
    let [p, c, x, y, u] = [3, 3, 3, 100, 6].map(|bound| rng.below(bound));
    let row = format!("WHERE p = {p} AND c = {c}");
    let column = ["u", "a", "b", "l", "m", "m[1]", "l[0]"][rng.index(7)];
    let assignment = match rng.below(18) {
        0 => return format!("DELETE FROM k.r WHERE p = {p}"),
        1 => return format!("DELETE FROM k.r WHERE p = {p} AND c > {c}"),
        2 => return format!("DELETE FROM k.r {row}"),
        3 | 4 => return format!("DELETE {column} FROM k.r {row}"),
        5 => return format!("INSERT INTO k.r (p, c) VALUES ({p}, {c}) {using}"),
        6 | 7 => {
            return format!(
                "INSERT INTO k.r (p, c, a, l) VALUES ({p}, {c}, {x}, [{x}, {y}]) {using}"
            );
        }
        8..=10 => format!("u = {u}"),
        11 => format!("a = {x}"),
        12 => format!("b = {y}, s = {y}"),
        13 => format!("l = l + [{y}]"),
        14 => format!("l = [{y}] + l"),
        15 => format!("l[0] = {y}"),
        16 => format!("l = l - [{x}]"),
        _ => format!("m[{x}] = {y}"),
    };
    format!("UPDATE k.r {using} SET {assignment} {row}")
}

/// A write of any kind, with this `USING` clause. Some are invalid.
pub(super) fn statement(rng: &mut SeededRng, using: &str) -> String {
    let (one, other) = (write(rng, using), write(rng, ""));
    match rng.below(8) {
        0 => format!("BEGIN BATCH {one}; {other} APPLY BATCH"),
        1 => format!("BEGIN UNLOGGED BATCH {one}; {other} APPLY BATCH"),
        2 => format!("BEGIN TRANSACTION {one}; {other}; COMMIT TRANSACTION"),
        3 if one.starts_with("UPDATE") => format!("{one} IF EXISTS"),
        _ => one,
    }
}

/// Compares the views with filtered scans, which share no code with their derivation. Returns how many rows they have.
pub(super) async fn assert_views_match(member: &Member, after: &str) -> usize {
    let rows = async |select: &str| {
        let mut rows = answer(member, select).await.unwrap();
        rows.sort();
        rows
    };
    let mut count = 0;
    for (columns, view, filter) in [
        ("p, c, a, b, l, m", "by_a", "a >= 0"),
        ("p, c, l", "by_c", "c > 0"),
        ("u, p, c", "r WHERE u IN (0, 1, 2, 3, 4, 5)", "u >= 0"),
    ] {
        let scan = format!("SELECT {columns} FROM k.r WHERE {filter} ALLOW FILTERING");
        let (wanted, found) = (
            rows(&scan).await,
            rows(&format!("SELECT {columns} FROM k.{view}")).await,
        );
        // A cell may expire between the reads.
        assert!(
            found == wanted || found == rows(&scan).await,
            "{view} after {after}:\n{found:?}\n{wanted:?}"
        );
        let values = BTreeSet::from_iter(wanted.iter().map(|row| &row[0]));
        assert!(
            !columns.starts_with('u') || values.len() == wanted.len(),
            "a duplicate after {after}"
        );
        count += wanted.len();
    }
    count
}

#[test]
fn views_follow_every_kind_of_write_and_its_expiry() {
    for seed in crate::seeds(1) {
        run(seed, async {
            let (cluster, mut rng) = (cluster_with(1, 1, &DEFINITIONS).await, SeededRng::new(seed));
            let (node, mut compared) = (cluster.node(1), 0);
            for _ in 0..300 {
                let using = ["", "", "", "USING TTL 2", "USING TTL 5"][rng.index(5)];
                let statement = statement(&mut rng, using);
                if let Err(code) = answer(node, &statement).await {
                    let is_partial = statement.contains("UNLOGGED");
                    assert!(
                        code == Some(ErrorCode::Invalid) || is_partial,
                        "{statement}: {code:?}"
                    );
                }
                compared += assert_views_match(node, &statement).await;
                sleep(SECOND / 5).await;
            }
            assert!(compared > 600, "only {compared} rows were compared");
            assert_exact(node, &VIEWS).await;
        });
    }
}
