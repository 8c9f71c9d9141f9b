//! The report of data at risk, which the commands that give up dead nodes print.

use std::collections::BTreeMap;

use node_api_types::{DataAtRisk, DeadNode};

use crate::client::{Client, escaped};
use crate::output::table;

/// A line names at most this many token ranges of a table; `--json` has all.
const RANGES_MAX: usize = 8;

/// The automatic check begins only after a delay, and clients rely on these views to be exact.
pub(crate) const REPAIR_VIEWS: &str = "If strongly consistent tables have unique indexes or views, run `messina nodetool viewcheck --repair KEYSPACE` \
    after the recovery, and keep clients away until it has ended. Until then a unique index can admit duplicates, and a view can be stale.";

/// Asks what is lost with the excluded nodes and these, or with those that are down if none is named.
pub(crate) async fn fetch(node: &Client<'_>, dead: &[&str]) -> Result<DataAtRisk, String> {
    let names = escaped(&dead.join(","));
    let query = if dead.is_empty() { "" } else { "?dead_nodes=" };
    node.get(&format!("/raft/data_at_risk{query}{names}")).await
}

/// Asks what is lost with the excluded nodes alone. A node that is only down keeps its tablets.
pub(crate) async fn fetch_excluded(node: &Client<'_>) -> Result<DataAtRisk, String> {
    let all = fetch(node, &[]).await?;
    let excluded = all.nodes.iter().filter(|one| one.is_excluded);
    let excluded = Vec::from_iter(excluded.map(|one| one.host_id.as_str()));
    match excluded.len() {
        count if count == all.nodes.len() => Ok(all),
        0 => Ok(DataAtRisk {
            emptied: all.emptied,
            ..DataAtRisk::default()
        }),
        _ => fetch(node, &excluded).await,
    }
}

pub(crate) fn time(seconds: i64) -> String {
    jiff::Timestamp::from_second(seconds)
        .map_or_else(|_| seconds.to_string(), |time| time.to_string())
}

/// Returns the line that says since when a node is out of touch.
pub(crate) fn silence(node: &DeadNode) -> String {
    let (address, place, since) = (&node.address, &node.data_center, time(node.silent_since));
    let seconds = node.silent_seconds;
    if node.was_heard {
        format!("Node {address} in {place} is out of touch since {since}, for {seconds} s.")
    } else {
        format!(
            "Node {address} in {place} is out of touch since before {since}, when the node that was asked started; another survivor may know more."
        )
    }
}

fn ranges(all: &[(i64, i64)]) -> String {
    let named = all
        .iter()
        .take(RANGES_MAX)
        .map(|(first, last)| format!("[{first}, {last}]"));
    let more = all.len().saturating_sub(RANGES_MAX);
    let more = (more > 0).then(|| format!("and {more} more ranges, which --json lists"));
    Vec::from_iter(named.chain(more)).join(", ")
}

/// Returns the lines about the dead nodes and the writes that may be lost with them, or none if no node is dead.
pub(crate) fn describe(risk: &DataAtRisk) -> Vec<String> {
    let mut lines = Vec::from_iter(risk.nodes.iter().map(silence));
    let (severe, mild): (Vec<_>, Vec<_>) = risk
        .tables
        .iter()
        .partition(|one| one.tablets_without_quorum > 0);
    if !severe.is_empty() {
        lines.push("Data at risk: writes that were acknowledged at these levels, and that only the dead nodes have, are lost with them.".to_owned());
        let rows = severe.iter().map(|one| {
            [
                format!("{}.{}", one.keyspace, one.table),
                format!("{} of {}", one.tablets_without_quorum, one.tablets),
                one.levels.join(", "),
            ]
        });
        lines.extend(table(
            "  ",
            ["Table", "Tablets", "Consistency levels"],
            rows,
        ));
    }
    if let Some(worst) = mild.iter().max_by_key(|one| one.levels.len()) {
        let (keep, lose) = match mild.len() {
            1 => ("table keeps", "It loses"),
            _ => ("tables keep", "They lose"),
        };
        lines.push(format!(
            "{} {}{keep} every write of a quorum. {lose} only the writes at {} that no other replica has.",
            mild.len(),
            if severe.is_empty() { "" } else { "other " },
            worst.levels.join(", ")
        ));
    }
    lines.extend(without_replica(risk));
    // Such tablets begin again without `recovertablets`, which says this for the others.
    if without_replica(risk).next().is_some() {
        lines.push(REPAIR_VIEWS.to_owned());
    }
    lines
}

/// Returns a line for each table with tokens that have no surviving replica.
pub(crate) fn without_replica(risk: &DataAtRisk) -> impl Iterator<Item = String> {
    let tables = risk
        .tables
        .iter()
        .filter(|one| !one.ranges_without_replica.is_empty());
    tables.map(|one| {
        format!(
            "{}.{} has no surviving replica of these tokens, which begin again empty: {}. Restore them from a backup.",
            one.keyspace,
            one.table,
            ranges(&one.ranges_without_replica)
        )
    })
}

/// Returns a line for each strongly consistent table with tokens that have begun again empty.
pub(crate) fn emptied(risk: &DataAtRisk) -> Vec<String> {
    let mut tables = BTreeMap::<_, (i64, Vec<_>)>::new();
    for range in &risk.emptied {
        let (at, all) = tables.entry((&range.keyspace, &range.table)).or_default();
        *at = range.emptied_at.max(*at);
        all.push((range.first_token, range.last_token));
    }
    let lines = tables.into_iter().map(|((keyspace, table), (at, all))| {
        format!(
            "{keyspace}.{table} had lost all replicas of these tokens, which began again empty by {}: {}. Restore them from a backup, unless you have.",
            time(at),
            ranges(&all)
        )
    });
    lines.collect()
}
