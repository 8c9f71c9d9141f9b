//! Internal reads and writes of the system tables that are stored in shards: hints, batchlog, pending view updates and
//! audit log.

use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{Partitions, ReadCommand};
use cql_types::{Partitioner, ShardId};
use node_env::{Deadline, DeadlinePassed, NodeClock, Setting};
use node_replica::{LocalShards, Origin, ReadError, SystemTablePager, WriteError};
use system_tables::{Change, ShardLocal, Table, TableError};
use thiserror::Error;

use crate::options::CoordinatorOptions;
use crate::read::{PagedReader, PendingRead};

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

    /// The pages of a read of `table`.
    pub(crate) fn pages(
        &self,
        table: &'static Table<ShardLocal>,
        command: ReadCommand,
    ) -> SystemTablePager<impl FnMut(ReadCommand) -> PendingRead> {
        assert_eq!(command.table, table.id(), "the command reads another table");
        SystemTablePager::new(command, move |command| {
            self.reader.read_stored(table.schema(), command)
        })
        .filling_lost_cells(table.schema())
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
