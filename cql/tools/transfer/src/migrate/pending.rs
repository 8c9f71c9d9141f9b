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

/// What one look at all nodes has found.
struct Found {
    /// One of the things that are left to wait for.
    pending: Option<String>,
    /// The addresses of the nodes without a connection.
    unreachable: Vec<String>,
}

/// Waits until the writes to these tables that nodes have stored so far are replayed. Returns the nodes that it cannot ask.
pub(super) async fn await_replays(
    source: &Cluster,
    tables: &BTreeMap<Uuid, String>,
    timeout: Duration,
) -> Result<Vec<String>, Error> {
    let query = "SELECT toUnixTimestamp(now()) FROM system.local WHERE key = 'local'";
    let rows: Vec<(i64,)> = source.query(query, ()).await?;
    let (now,) = rows.first().ok_or("the source does not tell its time")?;
    let (began, mut is_told) = (source.environment.monotonic(), false);
    loop {
        let found = look(source, tables, now.saturating_add(SKEW_MILLIS)).await;
        let Some(pending) = found.pending else {
            return Ok(found.unreachable);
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

async fn look(source: &Cluster, tables: &BTreeMap<Uuid, String>, until: i64) -> Found {
    let state = source.session.get_cluster_state();
    let nodes = state.get_nodes_info();
    let (up, down): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| node.is_connected());
    // The replay of a write that has missed its level brings it to all replicas, so a hint for one that is down adds nothing.
    let describe = |kind: &str, id: Uuid| {
        if kind == "batch" {
            return tables
                .get(&id)
                .map(|name| format!("a logged batch for {name}"));
        }
        let is_down = down.iter().any(|node| node.host_id == id);
        (!is_down).then(|| format!("hints for the node {id}"))
    };
    let ask = async |host: Uuid| {
        let policy = SingleTargetLoadBalancingPolicy::new(NodeIdentifier::HostId(host), None);
        let mut statement =
            Statement::new("SELECT kind, id, since FROM system.messina_pending_writes");
        statement.set_load_balancing_policy(Some(policy));
        let rows: Result<Vec<(String, Uuid, CqlTimestamp)>, _> =
            select_all(&source.session, statement, (), Retry(1)).await;
        match rows {
            Ok(rows) => rows
                .iter()
                .filter(|(_, _, since)| since.0 <= until)
                .find_map(|(kind, id, _)| describe(kind, *id))
                .map(|what| format!("has yet to replay {what}")),
            Err(failure) => Some(format!(
                "does not tell what it has yet to replay ({})",
                failure.error
            )),
        }
    };
    let answers = join_all(up.iter().map(|node| ask(node.host_id))).await;
    let pending = up.iter().zip(answers).find_map(|(node, answer)| {
        answer.map(|what| format!("the source's node {} {what}", node.address.ip()))
    });
    Found {
        pending: pending.or_else(|| {
            up.is_empty()
                .then(|| "no node of the source responds".to_owned())
        }),
        unreachable: Vec::from_iter(down.iter().map(|node| node.address.ip().to_string())),
    }
}
