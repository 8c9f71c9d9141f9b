//! Topology requests as their callers see them, and what a node reports of its part in them.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, TableId, Uuid};
use node_env::ColdSort as _;
use system_tables::Timestamp;
use system_tables::system::topology_requests;

use crate::state::ClusterState;

/// A row of `system.topology_requests`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopologyRequest {
    /// Its id.
    pub id: Uuid,
    /// `join`, `leave`, `remove`, `replace`, `truncate_table`, `new_cdc_generation` or `keyspace_rf_change`.
    pub kind: String,
    /// The node that has made it.
    pub initiator: Option<HostId>,
    /// The node that leaves, or is removed or replaced.
    pub target: Option<HostId>,
    /// The keyspace whose replication changes.
    pub keyspace: Option<String>,
    /// When it was made.
    pub started: Option<Timestamp>,
    /// When it was done.
    pub ended: Option<Timestamp>,
    /// `None` while it is pending; an error says why it has failed.
    pub outcome: Option<Result<(), String>>,
}

/// What a node has done for pending transitions and requests. It is lost at a restart, and the work is done again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LocalProgress {
    /// The sessions whose data it has received durably.
    pub streamed: BTreeSet<Uuid>,
    /// The sessions whose data it cannot receive, and why.
    pub failed: BTreeMap<Uuid, String>,
    /// The nodes that its streams cannot read at the moment, each with the last error.
    pub failing_sources: BTreeMap<HostId, String>,
    /// The transitions of strongly consistent tablets whose new voters it has stored.
    pub reconfigured: BTreeSet<Uuid>,
    /// Whether it is being decommissioned, and has handed over its hints and logged batches.
    pub is_ready_to_leave: bool,
}

impl TopologyRequest {
    fn of(id: Uuid, row: topology_requests::Row) -> Self {
        let error = row.error.filter(|error| !error.is_empty());
        Self {
            id,
            kind: row.request_type.unwrap_or_default(),
            initiator: row.initiating_host.map(HostId),
            target: row.target_host.map(HostId),
            keyspace: row.new_keyspace_rf_change_ks_name,
            started: row.start_time,
            ended: row.end_time,
            outcome: (row.done == Some(true)).then(|| error.map_or(Ok(()), Err)),
        }
    }
}

impl ClusterState {
    /// The request with this id, unless it is unknown or was done long ago.
    #[must_use]
    pub fn request(&self, id: Uuid) -> Option<TopologyRequest> {
        match topology_requests::read(&*self.system_cache, &topology_requests::Key { id }) {
            Ok(row) => row.map(|row| TopologyRequest::of(id, row)),
            Err(error) => unreachable!("a request has only optional columns: {error}"),
        }
    }

    /// The pending requests and the latest finished ones, oldest first.
    #[must_use]
    pub fn requests(&self) -> Vec<TopologyRequest> {
        let rows = match topology_requests::scan(&*self.system_cache) {
            Ok(rows) => rows.into_iter(),
            Err(error) => unreachable!("a request has only optional columns: {error}"),
        };
        let mut requests = Vec::from_iter(rows.map(|(key, row)| TopologyRequest::of(key.id, row)));
        requests.cold_sort_by_key(|request| request.started);
        requests
    }

    /// Whether a table is in a keyspace with vnodes.
    #[must_use]
    pub fn uses_vnodes(&self, table: TableId) -> bool {
        let table = self.schema.table_by_id(table);
        let keyspace = table.and_then(|table| self.schema.keyspace(&table.keyspace));
        keyspace.is_some_and(|keyspace| keyspace.uses_vnodes())
    }

    /// Whether ranges of vnode keyspaces are moving, which keeps [`Topology::session`](crate::Topology::session) open.
    #[must_use]
    pub fn moves_vnodes(&self) -> bool {
        self.tablets
            .transitions()
            .any(|(table, ..)| self.uses_vnodes(table))
    }

    /// Whether the session of the topology is open, and nothing needs it any more.
    #[must_use]
    pub fn has_idle_session(&self) -> bool {
        self.topology.session.is_some() && self.topology.requests.is_empty() && !self.moves_vnodes()
    }

    /// How many tablets name a node among their old or new replicas.
    #[must_use]
    pub fn tablets_naming(&self, host: HostId) -> usize {
        self.tablets.counts_on(host).map(|(_, count)| count).sum()
    }
}
