//! Internal reads and writes of the system tables that are stored in shards: hints, batchlog, pending view updates and
//! audit log.

use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{Partitions, ReadCommand, ReadStats};
use cql_schema::Table;
use cql_types::{Partitioner, ShardId};
use node_cluster::SystemTableCache;
use node_env::{Deadline, DeadlinePassed, NodeClock, Setting};
use node_replica::{LocalShards, Origin, ReadError, WriteError};
use system_tables::{Change, ShardLocal, TableError};
use thiserror::Error;

use crate::options::CoordinatorOptions;
use crate::read::PagedReader;

/// Why hints or batchlog entries were not replayed; the replay is retried.
#[derive(Debug, Error)]
pub(crate) enum ReplayError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error(transparent)]
    Table(#[from] TableError),
    #[error(transparent)]
    Cache(Box<dyn std::error::Error + Send + Sync>),
    #[error(transparent)]
    Timeout(#[from] DeadlinePassed),
}

/// Reads and writes these tables for their typed accessors.
pub(crate) struct SystemTableStore {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) reader: Rc<PagedReader>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) options: Setting<CoordinatorOptions>,
}

impl SystemTableStore {
    /// The partitions of this shard in a table whose keys name a shard. The last one has those of shards that are gone, too.
    pub(crate) fn own_queues(&self) -> Partitions {
        let ShardId(shard) = self.local.shard();
        let last_token = |shard| Partitioner::last_token_of(ShardId(shard));
        Partitions::Range {
            start: shard.checked_sub(1).map_or(Bound::Unbounded, |before| {
                Bound::Excluded(last_token(before))
            }),
            end: if shard + 1 == self.local.state().local.shards {
                Bound::Unbounded
            } else {
                Bound::Included(last_token(shard))
            },
        }
    }

    /// Reads a page; `command` then says where to go on.
    pub(crate) async fn read_page(
        &self,
        table: &Arc<Table>,
        command: &mut ReadCommand,
    ) -> Result<(SystemTableCache, ReadStats), ReadError> {
        let page = self.reader.read_stored(table, command.clone()).await?;
        let mut cache = SystemTableCache::default();
        for part in &page.parts {
            cache.load(table.id, part);
        }
        command.resume = page.more;
        Ok((cache, page.stats))
    }

    /// Writes rows. The next start goes on behind the times of these rows.
    pub(crate) async fn write(
        &self,
        changes: impl IntoIterator<Item = Change<ShardLocal>>,
    ) -> Result<(), WriteError> {
        let deadline = Deadline::after(self.options.get().write_timeout);
        let mut mutations = Vec::new();
        for change in changes {
            mutations.extend(change.into_mutations()?);
        }
        // Not that of the rows: the removal of a logged batch may have the time of another node.
        let assigned = Some(self.clock.write_time());
        self.local
            .write_in_frames(mutations, Origin::local(assigned), deadline)
            .await
    }
}
