//! The sources of virtual table rows, and their destination.

use std::collections::BTreeSet;
use std::error::Error;
use std::ops::RangeBounds as _;
use std::sync::{Arc, Weak};
use std::time::Duration;

use cql_mutation::{MutationsByPartition, Partitions, ReadCommand};
use cql_schema::Table;
use cql_types::{PartitionKey, WriteTime};
use node_cluster::{ClusterState, SystemTableCache};
use node_config::Config;
use node_env::Deadline;
use node_replica::ShardStats;
use system_tables::{Change, Home};

use crate::context::MonitorContext;

/// How long a read waits for shards that have much to do: it tells what it knows without them.
const SHARD_TIMEOUT: Duration = Duration::from_millis(200);

/// The node at one moment.
pub(super) struct NodeView {
    pub(super) node: Arc<MonitorContext>,
    pub(super) state: Arc<ClusterState>,
    pub(super) config: Arc<Config>,
    /// The stores of the shards that have answered.
    pub(super) stores: Vec<ShardStats>,
    /// The write time of all rows.
    pub(super) now: WriteTime,
}

impl NodeView {
    pub(super) async fn of(node: Arc<MonitorContext>) -> Self {
        let deadline = Deadline::after(SHARD_TIMEOUT);
        let mut stores = Vec::with_capacity(node.requests.len());
        for shard in &node.requests {
            let response = deadline.run(shard.stats()).await;
            stores.extend(response.ok().flatten());
        }
        Self {
            state: node.published.load(),
            config: node.config.load(),
            stores,
            now: node.env.clock.request_time(),
            node,
        }
    }
}

/// Why the rows of a table could not be added.
pub(super) type RowsError = Box<dyn Error + Send + Sync>;

/// Whether they could.
pub(super) type RowsResult = Result<(), RowsError>;

/// The rows of a table in the partitions that a read asks for; others are forgotten at once.
pub(super) struct Rows<'c> {
    table: &'c Table,
    command: &'c ReadCommand,
    /// The partitions, if the read names them.
    keys: BTreeSet<&'c PartitionKey>,
    gathered: MutationsByPartition,
    /// Whoever waits for them.
    reader: Weak<()>,
}

impl<'c> Rows<'c> {
    pub(super) fn wanted_by(table: &'c Table, command: &'c ReadCommand, reader: Weak<()>) -> Self {
        let keys = match &command.partitions {
            Partitions::Keys(keys) => keys.iter().collect(),
            Partitions::Range { .. } => BTreeSet::new(),
        };
        Self {
            table,
            command,
            keys,
            gathered: MutationsByPartition::default(),
            reader,
        }
    }

    /// Adds a row, or ends the work if its reader has given up.
    pub(super) fn add(&mut self, row: Change<impl Home>) -> RowsResult {
        if self.reader.strong_count() == 0 {
            return Err("the read was cancelled".into());
        }
        for mutation in row.into_mutations()? {
            if self.want(&mutation.key) {
                self.gathered.add(mutation);
            }
        }
        Ok(())
    }

    /// Whether the read asks for this partition.
    pub(super) fn want(&self, key: &PartitionKey) -> bool {
        match &self.command.partitions {
            Partitions::Keys(_) => self.keys.contains(key),
            Partitions::Range { start, end } => {
                let token = self.table.token(key);
                let from = self.command.resume.as_ref();
                from.is_none_or(|from| (token, key) >= (from.token, &from.key))
                    && (*start, *end).contains(&token)
            }
        }
    }

    /// The rows as they are read, and how many bytes they have.
    pub(super) fn finish(self) -> (SystemTableCache, usize) {
        let (mut rows, mut bytes) = (SystemTableCache::default(), 0);
        for partition in self.gathered.finish() {
            rows.apply(&partition);
            bytes += rows.partition_bytes(self.table, &partition.key);
        }
        (rows, bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;

    use cql_types::Seconds;
    use system_tables::system;

    use super::*;

    #[test]
    fn rows_are_made_as_long_as_somebody_waits() {
        let table = system::config::TABLE.schema();
        let all = Partitions::Range {
            start: Bound::Unbounded,
            end: Bound::Unbounded,
        };
        let command = ReadCommand::all_of(table, all, Seconds(0));
        let row = || {
            let key = system::config::Key {
                name: "one".to_owned(),
            };
            let row = system::config::Row {
                source: String::new(),
                r#type: String::new(),
                value: String::new(),
            };
            system::config::insert(&key, &row, WriteTime(1))
        };
        let reader = Arc::new(());
        let mut rows = Rows::wanted_by(table, &command, Arc::downgrade(&reader));
        rows.add(row()).unwrap();
        drop(reader);
        rows.add(row()).unwrap_err();
        assert!(rows.finish().1 > 0);
    }
}
