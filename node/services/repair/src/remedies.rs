//! What health says of the losses that do not end by themselves, and of possibly incomplete ranges.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use cql_schema::{Table, TombstoneGcMode};
use cql_types::{HostId, Seconds};
use node_cluster::{ClusterState, IncompleteRange, Tablet};
use node_storage::LostRange;
use system_tables::types::{NodeRequest, NodeState};

use crate::error::{NodeError, RepairError};
use crate::local_session::written_hosts;
use crate::losses::{LostPart, Sources, lost_paxos_state, lost_rows};
use crate::status::is_long_out;
use crate::tasks::{Repairs, RestoreFailure};

/// So many tables are named for one remedy, and so many incomplete ranges are listed.
const NAMED_MAX: usize = 10;

const ACCEPT_LOSS: &str = "docs/operations/troubleshooting.md#corrupt-data-block";

/// What a node knows of its losses at one moment.
pub struct Recovery<'r> {
    pub repairs: &'r Repairs,
    pub state: &'r ClusterState,
    pub losses: &'r [LostRange],
    /// The nodes that are down.
    pub down: &'r BTreeSet<HostId>,
    /// Whether repairs start by themselves.
    pub is_automatic: bool,
    pub now: Seconds,
}

impl Recovery<'_> {
    /// One sentence for each thing that an operator must do or know.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if !self.losses.is_empty() {
            let rows = lost_rows(self.state, self.losses);
            problems.extend(by_remedy("Lost rows", &rows, |part| self.for_rows(part)));
            let paxos = lost_paxos_state(self.state, self.losses);
            problems.extend(by_remedy("Lost Paxos promises", &paxos, |part| {
                self.for_paxos_state(part)
            }));
        }
        let incomplete = self.repairs.incomplete.open_ranges(self.state);
        problems.extend(incomplete_notices(&incomplete, self.state, self.down));
        problems
    }

    fn wait_for(&self, hosts: impl IntoIterator<Item = HostId>) -> Option<String> {
        let nodes = self.state.topology.format_addresses(hosts)?;
        Some(format!(
            "wait for a node that is down ({nodes}); start it, or else replace it or run `messina nodetool removenode`"
        ))
    }

    fn for_rows(&self, part: &LostPart<'_>) -> Option<String> {
        let (topology, replicas) = (&self.state.topology, written_hosts(part.tablet));
        if !replicas.contains(&self.state.local.host_id) {
            return None;
        }
        let sources = Sources::of(self.state, (part.table, &replicas), self.down, None);
        let no_copy = || {
            format!(
                "have no intact replica; restore them from a backup and accept the loss, as {ACCEPT_LOSS} describes"
            )
        };
        if sources.live.is_empty() {
            let others = sources.awaited.into_iter().chain(sources.absent);
            let down = others.filter(|host| !topology.is_excluded(*host));
            return Some(self.wait_for(down).unwrap_or_else(no_copy));
        }
        if !sources.awaited.is_empty() {
            return self.wait_for(sources.awaited);
        }
        let failure = self.repairs.restore_failure.lock();
        let error = failure
            .as_ref()
            .and_then(|RestoreFailure { table, error }| {
                let is_past = matches!(
                    error,
                    RepairError::Node {
                        error: NodeError::Down,
                        ..
                    }
                );
                let is_own = table.is_none_or(|table| table == part.table.id);
                (is_own && !is_past && !error.is_transient()).then_some(error)
            });
        match error {
            Some(RepairError::NoIntactReplica) => {
                let absent = sources.absent.into_iter();
                let down = absent.filter(|host| !topology.is_excluded(*host));
                Some(self.wait_for(down).unwrap_or_else(no_copy))
            }
            Some(error) => Some(self.for_failure(error, &sources.live)),
            None => (!self.is_automatic).then(|| {
                "are not restored while automatic repair is off; run `messina nodetool repair` on this node".to_owned()
            }),
        }
    }

    /// A restore needs each of the `live` sources, since any may have the only other copy of an acknowledged write.
    fn for_failure(&self, error: &RepairError, live: &[HostId]) -> String {
        let mut steps = vec![format!("could not be restored so far: {error}")];
        if let RepairError::Node {
            host,
            address,
            error: NodeError::Failed(_),
        } = error
            && live.contains(host)
        {
            steps.push(format!(
                "remove that cause, and see `messina nodetool health` on {address}"
            ));
            if live.len() > 1 {
                steps.push(
                    "if you cannot, stop that node, and replace it or run `messina nodetool removenode`".to_owned(),
                );
            }
        }
        if !self.is_automatic {
            steps.push(
                "automatic repair is off, so run `messina nodetool repair` on this node afterwards"
                    .to_owned(),
            );
        }
        steps.join("; ")
    }

    fn for_paxos_state(&self, part: &LostPart<'_>) -> Option<String> {
        if !part.has_acceptor(self.state.local.host_id) {
            return None;
        }
        if part.tablet.replicas.len() == 1 {
            return Some(format!(
                "have no other replica; accept the loss, as {ACCEPT_LOSS} describes"
            ));
        }
        let is_needed = |host: &HostId| self.is_needed(part.table, part.tablet, *host);
        if let Some(wait) = self.wait_for(self.down.iter().copied().filter(is_needed)) {
            return Some(wait);
        }
        if !self.is_automatic {
            return Some("are not settled while automatic repair is off; set auto_repair_enabled to true on this node".to_owned());
        }
        let is_overdue = self.repairs.is_settling_overdue.load(Ordering::Relaxed);
        is_overdue.then(|| {
            "should have been settled by now; if they stay after two runs of `messina nodetool repair`, a transaction \
             in progress lacks a majority without them, so replace this node"
                .to_owned()
        })
    }

    /// Whether no repair gives the tablet a time without a node.
    fn is_needed(&self, table: &Table, tablet: &Tablet, host: HostId) -> bool {
        let topology = &self.state.topology;
        let flushes_hints = table.options.tombstone_gc.mode == TombstoneGcMode::Repair
            && topology.is_member(host)
            && !is_long_out(self.state, table, host, self.now);
        !topology.is_excluded(host) && (flushes_hints || tablet.storage_on(host).is_some())
    }
}

/// Whether the decommission of this node has been requested.
pub(crate) fn is_leaving(state: &ClusterState) -> bool {
    let own = state.topology.nodes.get(&state.local.host_id);
    own.is_some_and(|own| {
        own.request == Some(NodeRequest::Leave) || own.state == NodeState::Decommissioning
    })
}

/// Why this node must not begin its decommission: it has possibly incomplete ranges that group 0 lacks.
#[must_use]
pub fn decommission_obstacle(
    repairs: &Repairs,
    state: &ClusterState,
    down: &BTreeSet<HostId>,
) -> Option<String> {
    let notices = unshared_notices(repairs, state, down);
    // A repeated command only follows the decommission that is under way.
    (!notices.is_empty() && !is_leaving(state)).then(|| {
        format!(
            "only this node knows of these ranges, because group 0 records them only with a quorum and after \
             `messina nodetool upgrade finalize`; repeat the command then, or end the notices first. {}",
            notices.join(". ")
        )
    })
}

/// The notices that would leave with this node.
pub(crate) fn unshared_notices(
    repairs: &Repairs,
    state: &ClusterState,
    down: &BTreeSet<HostId>,
) -> Vec<String> {
    let mut own = repairs.incomplete.own_ranges(state);
    own.retain(|range| !range.is_shared(state));
    incomplete_notices(&own, state, down)
}

fn incomplete_notices(
    incomplete: &[IncompleteRange],
    state: &ClusterState,
    down: &BTreeSet<HostId>,
) -> Vec<String> {
    let listed = incomplete.iter().take(NAMED_MAX);
    let mut notices = Vec::from_iter(listed.filter_map(|range| describe(range, state, down)));
    if let more @ 1.. = incomplete.len().saturating_sub(NAMED_MAX) {
        notices.push(format!(
            "{more} more ranges are possibly incomplete; system.messina_incomplete_ranges and the logs of the damaged nodes name them"
        ));
    }
    notices
}

fn describe(
    range: &IncompleteRange,
    state: &ClusterState,
    down: &BTreeSet<HostId>,
) -> Option<String> {
    let Table { keyspace, name, .. } = &**state.schema.table_by_id(range.table())?;
    let repair = format!("`messina nodetool repair {keyspace} {name}`");
    let (other, remedy) = match state.topology.format_addresses(range.host()) {
        Some(node) => (
            format!("node {node}"),
            match range.awaited(state) {
                Some(host) if down.contains(&host) => Some(
                    "start that node, or give such writes up with `messina nodetool removenode`"
                        .to_owned(),
                ),
                Some(_) => Some(format!(
                    "that node is back, and such writes return with its delivery and the next repair, which {repair} starts"
                )),
                None => None,
            },
        ),
        None => ("a damaged block of another replica".to_owned(), None),
    };
    let remedy = remedy.unwrap_or_else(|| {
        format!("such writes are lost, so check the data, and run {repair} on this node to end this notice")
    });
    let (first, last) = range.tokens();
    let reporter = state.topology.format_addresses([range.reporter()])?;
    Some(format!(
        "The tokens {} to {} of {keyspace}.{name} are possibly incomplete, because a damaged block may have \
         taken writes that only node {reporter} and {other} had; {remedy}",
        first.0, last.0
    ))
}

fn by_remedy(
    what: &str,
    parts: &[LostPart<'_>],
    remedy: impl Fn(&LostPart<'_>) -> Option<String>,
) -> Vec<String> {
    let mut tables = BTreeMap::<String, BTreeSet<String>>::new();
    for part in parts {
        if let Some(remedy) = remedy(part) {
            let name = format!("{}.{}", part.table.keyspace, part.table.name);
            tables.entry(remedy).or_default().insert(name);
        }
    }
    let sentence = |(remedy, names): (String, BTreeSet<String>)| {
        let more = names.len().saturating_sub(NAMED_MAX);
        let mut names = Vec::from_iter(names.into_iter().take(NAMED_MAX));
        names.extend((more > 0).then(|| format!("and {more} more")));
        format!("{what} of {} {remedy}", names.join(", "))
    };
    tables.into_iter().map(sentence).collect()
}
