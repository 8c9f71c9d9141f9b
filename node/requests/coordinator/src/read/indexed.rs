//! Reads by an attached index whose replicas may differ.
//!
//! One replica may match a row by a stale value, or have only half of what a row needs to match. So each replica names the rows
//! that satisfy one condition, the same for all, and their union is read, reconciled, repaired and filtered.

use cql_mutation::{Candidates, IndexedCondition, ReadCommand, ReadResult};
use node_env::injected_bug;
use node_replica::ReadError;

use super::executor::{ReplicatedRead, ReplicatedReader};

/// How many candidates a source is asked for at a time, at least and at most.
const CANDIDATES: (u64, u64) = (32, 1_024);

/// One more than a page takes, so that an answer which fits shows that nothing is left.
pub(super) fn candidate_count(command: &ReadCommand) -> u64 {
    command
        .page
        .rows
        .min(command.rows_left())
        .saturating_add(1)
        .clamp(CANDIDATES.0, CANDIDATES.1)
}

impl ReplicatedReader {
    /// The rows that the replicas have together, as far as one round of candidates reaches.
    pub(super) async fn read_candidates(
        &self,
        read: ReplicatedRead<'_>,
        command: &ReadCommand,
        condition: IndexedCondition<'_>,
    ) -> Result<ReadResult, ReadError> {
        let ReplicatedRead {
            table,
            context,
            mode,
            ..
        } = read;
        self.counters.index_reconciliations.add(1);
        let mut candidates = Candidates::new(table, command);
        let mut keys = candidates.replica_read(&condition, candidate_count(command));
        if injected_bug!(self.bugs, CandidatesByWholeFilter) {
            (keys.filter, keys.columns) = (command.filter.clone(), command.columns.clone());
        }
        let answers = self.query_replicas(&read, |host, _| {
            self.remote.read_rows(host, table, &keys, mode, context)
        });
        for (_, answer) in answers.await? {
            candidates.add_replica(&answer);
        }
        let mut rows = match candidates.read() {
            Some(named) => self.read_and_repair(read, &named).await?,
            None => ReadResult::default(),
        };
        rows.more = candidates.continuation(rows.more.take(), std::slice::from_ref(&rows));
        Ok(rows)
    }
}
