//! `transactions`: lists the transactions that block partitions, or that may have lost a part.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Command;
use node_api_types::ListedTransaction;
use node_env::ColdSort as _;
use serde::Deserialize;
use serde_json::json;

use crate::client::Client;
use crate::output::{Output, table};

const PATH: &str = "/messina/cluster/transactions?limit=1000";

/// After a recovery, the command waits for the outcomes for so many intervals.
const POLLS: u32 = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

const BLOCKED: &str = "blocked";

#[derive(Deserialize)]
struct Cluster {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    address: String,
    report: Option<Report>,
    error: Option<String>,
}

#[derive(Deserialize)]
struct Report {
    transactions: Vec<ListedTransaction>,
}

pub(crate) fn command() -> Command {
    Command::new("transactions").about("List the transactions of the cluster that have blocked partitions, or may be applied in part after a recovery or a DROP")
}

/// Each replica knows only its own keys, and may have missed the outcome. The oldest transaction comes first.
fn merge(reports: impl Iterator<Item = ListedTransaction>) -> Vec<ListedTransaction> {
    let mut by_id = BTreeMap::<String, ListedTransaction>::new();
    for one in reports {
        let all = by_id.entry(one.id.clone()).or_insert_with(|| one.clone());
        (all.since, all.has_ended) = (all.since.min(one.since), all.has_ended && one.has_ended);
        if all.outcome == "unknown" || one.outcome == "committed" {
            all.outcome = one.outcome;
        }
        if all.cause == BLOCKED {
            all.cause = one.cause;
        }
        for (all, one) in all.partitions.iter_mut().zip(one.partitions) {
            all.is_blocked |= one.is_blocked;
            all.key = all.key.take().or(one.key);
        }
    }
    let mut all = Vec::from_iter(by_id.into_values());
    all.cold_sort_by_key(|one| one.since);
    all
}

/// The transactions, and a line for each node that has not told its own.
async fn fetch(node: &Client<'_>) -> Result<(Vec<ListedTransaction>, Vec<String>), String> {
    let Cluster { nodes } = node.get(PATH).await?;
    let missing = |one: &Node| {
        Some(format!(
            "Node {} is missing: {}",
            one.address,
            one.error.as_ref()?
        ))
    };
    let missing = Vec::from_iter(nodes.iter().filter_map(missing));
    let reports = nodes.into_iter().filter_map(|one| one.report);
    Ok((merge(reports.flat_map(|one| one.transactions)), missing))
}

fn lines(all: &[ListedTransaction]) -> Vec<String> {
    let rows = all.iter().flat_map(|one| {
        one.partitions.iter().map(|partition| {
            [
                one.id.clone(),
                one.outcome.clone(),
                one.cause.replace('_', " "),
                format!("{}.{}", partition.keyspace, partition.table),
                partition.token.clone(),
                if partition.is_blocked { "yes" } else { "no" }.to_owned(),
                // A key must not steer the terminal.
                cql_types::escape_controls(partition.key.as_deref().unwrap_or("?")).into_owned(),
            ]
        })
    });
    let mut lines = table(
        "  ",
        [
            "Transaction",
            "Outcome",
            "Cause",
            "Table",
            "Token",
            "Blocked",
            "Key",
        ],
        rows,
    );
    if all.iter().any(|one| one.cause != BLOCKED) {
        lines.push("Transactions that have lost replicas or a table may be applied in part; check their rows. See docs/operations/transactions.md.".to_owned());
    }
    lines
}

/// The lines that tell which transactions a recovery of tablets affects. After it, this waits a while for their outcomes.
pub(crate) async fn affected(node: &Client<'_>, is_recovered: bool) -> Vec<String> {
    let mut polls_left = if is_recovered { POLLS } else { 0 };
    // A node of an older release has no transactions, and the recovery has succeeded in any case.
    while let Ok((mut all, _)) = fetch(node).await {
        all.retain(|one| !one.has_ended || one.cause != BLOCKED);
        // The first poll may come before the survivors have heard of the recovery.
        if polls_left == 0 || polls_left < POLLS && all.iter().all(|one| one.has_ended) {
            return if all.is_empty() {
                Vec::new()
            } else {
                lines(&all)
            };
        }
        polls_left -= 1;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Vec::new()
}

pub(crate) async fn run(node: &Client<'_>) -> Result<Output, String> {
    let (all, missing) = fetch(node).await?;
    let mut lines = if all.is_empty() {
        vec![
            "No transaction has been blocked or has lost a participant since the nodes started."
                .to_owned(),
        ]
    } else {
        lines(&all)
    };
    lines.extend(missing.iter().cloned());
    Ok(Output::new(
        lines,
        json!({ "transactions": all, "missing": missing }),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reports_of_replicas_complete_each_other() {
        let report = |outcome: &str, cause: &str, keys: [Option<&str>; 2]| {
            let partitions = keys.map(|key| json!({"keyspace": "k", "table": "t", "token": "7", "key": key, "is_blocked": false}));
            serde_json::from_value(json!({"id": "1", "since": 0, "outcome": outcome, "cause": cause, "has_ended": true, "partitions": partitions})).unwrap()
        };
        let reports = [
            report("unknown", "lost_replicas", [Some("a\x1b"), None]),
            report("aborted", BLOCKED, [None, Some("b")]),
        ];
        let all = merge(reports.into_iter());
        assert_eq!(
            all,
            [report(
                "aborted",
                "lost_replicas",
                [Some("a\x1b"), Some("b")]
            )]
        );
        let text = lines(&all).join("\n");
        assert!(
            text.contains("a\\x1b") && text.contains("in part"),
            "{text}"
        );
    }
}
