//! The reads of a transaction. Statements that need the same rows share one.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_mutation::{ClusteringKey, Partitions, ReadCommand, Statics};
use cql_schema::Table;
use cql_types::{PartitionKey, TableId};

/// Reads of one partition each.
#[derive(Default)]
pub(super) struct Reads {
    pub(super) commands: Vec<(Arc<Table>, ReadCommand)>,
    /// The index of the first command that starts at each row.
    starts: BTreeMap<(TableId, PartitionKey, Option<ClusteringKey>), usize>,
}

impl Reads {
    /// Has a command read one partition, whichever it names itself. Returns the index of the result.
    pub(super) fn add(
        &mut self,
        table: &Arc<Table>,
        key: &PartitionKey,
        command: &ReadCommand,
    ) -> usize {
        let (start, next) = (command.slices.as_slice().first(), self.commands.len());
        let start = (
            table.id,
            key.clone(),
            start.map(|slice| slice.start.clone()),
        );
        let first = *self.starts.entry(start).or_insert(next);
        if let Some((_, shared)) = self.commands.get_mut(first)
            && has_same_rows(shared, command)
        {
            shared.columns.insert_all(&command.columns);
            if shared.statics == Statics::Skip {
                shared.statics = command.statics;
            }
            return first;
        }
        let mut command = command.clone();
        command.partitions = Partitions::Keys(vec![key.clone()]);
        self.commands.push((Arc::clone(table), command));
        next
    }
}

fn has_same_rows(one: &ReadCommand, other: &ReadCommand) -> bool {
    let limits = |command: &ReadCommand| (command.row_limit, command.per_partition_limit);
    let is_one_row = matches!(one.slices.as_slice(), [slice] if slice.single_row().is_some());
    one.slices == other.slices
        && (is_one_row || limits(one) == limits(other))
        && (one.statics == Statics::StandAlone) == (other.statics == Statics::StandAlone)
        && one.distinct == other.distinct
        && one.filter == other.filter
}
