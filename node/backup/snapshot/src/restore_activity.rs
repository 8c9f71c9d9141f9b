//! When a restore command last gave a sign of life. A table's marker looks the same whether its command runs or has died.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::TableId;
use node_cluster::ClusterState;
use parking_lot::Mutex;

use crate::catalog::Names;
use crate::format::Id;
use crate::progress::RangeProgress;

/// How often a restore command names its tables to all nodes.
pub const RESTORE_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
struct Heard {
    /// The time is on the node's monotonic clock.
    at: Duration,
    ranges: Option<RangeProgress>,
}

/// What the commands have last said of the tables with a marker.
#[derive(Debug, Default)]
pub struct RestoreActivity(Mutex<BTreeMap<TableId, Heard>>);

impl RestoreActivity {
    /// When a command last named a table, or imported into it here.
    #[must_use]
    pub fn last_heard(&self, table: TableId) -> Option<Duration> {
        self.0.lock().get(&table).map(|heard| heard.at)
    }

    /// Returns how far a table is, once its command has said so.
    #[must_use]
    pub fn progress(&self, table: TableId) -> Option<RangeProgress> {
        self.0.lock().get(&table)?.ranges
    }

    pub(crate) fn note_heartbeat(
        &self,
        state: &ClusterState,
        names: &Names,
        progress: &[(Id, RangeProgress)],
        now: Duration,
    ) {
        let tables = names.0.iter().filter_map(|name| {
            let (keyspace, table) = name.split_once('.')?;
            Some(state.schema.table(keyspace, table)?.id)
        });
        self.note(state, tables, now);
        let mut heard = self.0.lock();
        for (table, ranges) in progress {
            if let Some(heard) = heard.get_mut(&TableId(table.uuid())) {
                heard.ranges = Some(*ranges);
            }
        }
    }

    pub(crate) fn note(
        &self,
        state: &ClusterState,
        tables: impl IntoIterator<Item = TableId>,
        now: Duration,
    ) {
        let mut heard = self.0.lock();
        for table in tables {
            heard.entry(table).or_default().at = now;
        }
        heard.retain(|id, _| state.restore_by_id(*id).is_some());
    }
}
