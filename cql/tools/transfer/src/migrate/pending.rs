//! Waits for the hints and logged batches of a source, whose writes are in its feeds only once they are replayed.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::Uuid;
use futures_util::future::join_all;
use scylla::policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy};
use scylla::statement::Statement;
use scylla::value::CqlTimestamp;

use crate::error::{Error, say};
use crate::request::{Retry, select_all};
use crate::source::Cluster;

/// The clocks of the nodes may differ by this, as for a feed.
const SKEW_MILLIS: i64 = 2_000;
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The batches that are in flight under load end sooner, and need no message.
const QUIET: Duration = Duration::from_secs(4);

/// A row of `system.messina_pending_writes`.
type Row = (String, Uuid, CqlTimestamp);

/// What is waited for.
struct Wait<'a> {
    tables: &'a BTreeMap<Uuid, String>,
    /// Whether these tables refuse writes.
    is_fenced: bool,
    /// For each node, its own time at its first response.
    began: BTreeMap<Uuid, i64>,
}

/// What one look at all nodes has found.
pub(super) struct Found {
    /// One of the things that are left to wait for.
    pending: Option<String>,
    /// The addresses of the nodes that cannot be asked.
    pub(super) unreachable: Vec<String>,
    /// The tables whose feeds may lack a replayed write, each with the millisecond of the last.
    pub(super) slow_replays: BTreeMap<String, i64>,
}

/// Waits until the writes to these tables that nodes have stored so far are replayed.
pub(super) async fn await_replays(
    source: &Cluster,
    tables: &BTreeMap<Uuid, String>,
    is_fenced: bool,
    timeout: Duration,
) -> Result<Found, Error> {
    let mut wait = Wait {
        tables,
        is_fenced,
        began: BTreeMap::new(),
    };
    let (began, mut is_told) = (source.environment.monotonic(), false);
    loop {
        let found = wait.look(source).await;
        let Some(pending) = &found.pending else {
            return Ok(found);
        };
        let waited = source.environment.monotonic().saturating_sub(began);
        if waited >= timeout {
            return Err(format!(
                "cannot switch: {pending}, so the standby could lack some writes, or have a part of a batch. \
                 See `messina nodetool health` on the source, start or remove its nodes that are down, and run this command again. \
                 To go on without those writes, stop the application, follow with --until-caught-up, and run `messina promote`"
            )
            .into());
        }
        if waited >= QUIET && !std::mem::replace(&mut is_told, true) {
            say(&format!("Waiting, because {pending}."));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The time of a node and what it has yet to replay, or `None` if another node has responded in its place.
///
/// The connections for a node that does not answer lead to the contact point, so only the response tells whose it is.
async fn ask(source: &Cluster, host: Uuid) -> Result<Option<(i64, Vec<Row>)>, Error> {
    let policy = SingleTargetLoadBalancingPolicy::new(NodeIdentifier::HostId(host), None);
    let mut statement = Statement::new("SELECT kind, id, since FROM system.messina_pending_writes");
    statement.set_load_balancing_policy(Some(policy));
    let rows = select_all(&source.session, statement, (), Retry(1)).await;
    let rows: Vec<Row> = rows.map_err(|failure| failure.error)?;
    let own = rows
        .iter()
        .find(|(kind, id, _)| kind == "node" && *id == host);
    let now = own.map(|(_, _, now)| now.0);
    Ok(now.map(|now| (now, rows)))
}

impl Wait<'_> {
    async fn look(&mut self, source: &Cluster) -> Found {
        let state = source.session.get_cluster_state();
        let nodes = state.get_nodes_info().iter();
        let (up, mut unreachable): (Vec<_>, Vec<_>) = nodes.partition(|node| node.is_connected());
        let responses = join_all(up.iter().map(|node| ask(source, node.host_id))).await;
        let mut asked = Vec::new();
        for (node, response) in up.into_iter().zip(responses) {
            match response.transpose() {
                Some(response) => asked.push((node, response)),
                None => unreachable.push(node),
            }
        }
        let unasked = Vec::from_iter(unreachable.iter().map(|node| node.host_id));
        let mut pending = (asked.is_empty()).then(|| "no node of the source responds".to_owned());
        let mut slow_replays = BTreeMap::new();
        for (node, response) in asked {
            for (kind, id, time) in response.iter().flat_map(|(_, rows)| rows) {
                if let Some(table) = self.tables.get(id).filter(|_| kind == "slow_replay") {
                    let last = slow_replays.entry(table.clone()).or_insert(time.0);
                    *last = time.0.max(*last);
                }
            }
            let what = match response {
                Ok((now, rows)) => (self.awaited(node.host_id, now, &rows, &unasked))
                    .map(|what| format!("has yet to replay {what}")),
                Err(error) => Some(format!("does not tell what it has yet to replay ({error})")),
            };
            let ip = node.address.ip();
            pending = pending.or_else(|| Some(format!("the source's node {ip} {}", what?)));
        }
        let unreachable = unreachable.iter().map(|node| node.address.ip().to_string());
        Found {
            pending,
            unreachable: unreachable.collect(),
            slow_replays,
        }
    }

    /// Describes one of the rows of a node that the switch must wait for. `now` is the time of that node.
    fn awaited(
        &mut self,
        host: Uuid,
        now: i64,
        rows: &[Row],
        unreachable: &[Uuid],
    ) -> Option<String> {
        let until = self.began.entry(host).or_insert(now);
        let until = until.saturating_add(SKEW_MILLIS);
        rows.iter().find_map(|(kind, id, since)| match &**kind {
            // The time of a batch is its coordinator's, and after the fence none is new, whatever that says.
            "batch" if self.is_fenced || since.0 <= until => {
                Some(format!("a logged batch for {}", self.tables.get(id)?))
            }
            // The replay of a write that has missed its level brings it to all replicas, so a hint for one that is down adds nothing.
            // A node that only this command cannot reach is not down.
            "hint_for_down_node" if unreachable.contains(id) => None,
            "hint" | "hint_for_down_node" if since.0 <= until => {
                Some(format!("hints for the node {id}"))
            }
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_are_awaited_unless_neither_side_reaches_their_node() {
        let [holder, target] = [1, 2].map(Uuid::from_u128);
        let mut wait = Wait {
            tables: &BTreeMap::new(),
            is_fenced: true,
            began: BTreeMap::new(),
        };
        let mut is_awaited = |kind: &str, unreachable: &[Uuid]| {
            let rows = [(kind.to_owned(), target, CqlTimestamp(0))];
            wait.awaited(holder, 0, &rows, unreachable).is_some()
        };
        assert!(is_awaited("hint", &[target]));
        assert!(is_awaited("hint_for_down_node", &[]));
        assert!(!is_awaited("hint_for_down_node", &[target]));
    }

    #[test]
    fn a_wrong_clock_hides_nothing() {
        const HOUR: i64 = 3_600_000;
        let [right, ahead, table] = [1, 2, 3].map(Uuid::from_u128);
        let tables = BTreeMap::from([(table, "k.t".to_owned())]);
        let mut wait = Wait {
            tables: &tables,
            is_fenced: true,
            began: BTreeMap::new(),
        };
        let batch = [("batch".to_owned(), table, CqlTimestamp(HOUR))];
        assert!(wait.awaited(right, 0, &batch, &[]).is_some());
        let hint = |since| [("hint".to_owned(), right, CqlTimestamp(since))];
        assert!(wait.awaited(ahead, HOUR, &hint(HOUR), &[]).is_some());
        let later = 2 * HOUR;
        assert!(wait.awaited(ahead, later, &hint(later), &[]).is_none());
    }
}
