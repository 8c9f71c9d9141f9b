//! Digest reads: the rows of the nearest replica, and digests of as many more as the level needs. A mismatch starts a read repair.

use std::sync::Arc;

use cql_mutation::{Partitions, ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{Consistency, HostId};
use node_env::Deadline;
use node_replica::{ReadCause, ReadError, ReadMode};
use node_rpc::verb;

use super::executor::{ReadKind, ReplicatedRead, ReplicatedReader};
use crate::quorum::Quorum;
use crate::remote_replicas::verb_supported;

enum ReadResponse {
    Rows(ReadResult),
    Digest(u128),
}

impl ReplicatedReader {
    /// Reads a part of a page whose partitions these nodes keep, from as many as the level needs.
    pub(crate) async fn read(
        &self,
        hosts: &[HostId],
        table: &Arc<Table>,
        command: &ReadCommand,
        level: Consistency,
        mode: ReadMode,
        deadline: Deadline,
    ) -> Result<ReadResult, ReadError> {
        let quorum = Quorum::for_table(&self.local.state(), table, level, hosts.iter().copied());
        let quorum = quorum.ok_or_else(|| ReadError::no_table(table))?;
        quorum
            .check_alive(|host| self.remote.is_up(host))
            .map_err(ReadError::Unavailable)?;
        if command.filter.is_extended() && !self.local.state().feature_enabled("extended_filters") {
            return Err(ReadError::Rejected(ReadCause::UnsupportedFilter));
        }
        let read = ReplicatedRead {
            table,
            deadline,
            mode,
            quorum,
            hosts: self.nearest_first(hosts),
            may_speculate: matches!(command.partitions, Partitions::Keys(_)),
        };
        let digests_suffice = read.quorum.required() == 1
            || command.digests_suffice() && verb_supported(&self.local.state(), &verb::DIGEST);
        if digests_suffice && let Some(rows) = self.read_and_match_digests(&read, command).await? {
            return Ok(rows);
        }
        // Rare, and large: other reads need not carry it in their futures.
        let reconciled = Box::pin(deadline.run(self.read_and_repair(read, command))).await;
        reconciled.map_err(|_| ReadError::Timeout(ReadCause::RepairTimedOut))?
    }

    /// The rows, if all replicas that respond have the same.
    async fn read_and_match_digests(
        &self,
        read: &ReplicatedRead<'_>,
        command: &ReadCommand,
    ) -> Result<Option<ReadResult>, ReadError> {
        let ReplicatedRead {
            table,
            deadline,
            mode,
            ..
        } = *read;
        let send = |host, kind| async move {
            match kind {
                ReadKind::Digest if host != self.local.state().local.host_id => self
                    .remote
                    .read_digest(host, command, deadline)
                    .await
                    .map(ReadResponse::Digest),
                ReadKind::Rows | ReadKind::Digest => self
                    .remote
                    .read_rows(host, table, command, mode, deadline)
                    .await
                    .map(ReadResponse::Rows),
            }
        };
        let responses = self.query_replicas(read, send).await?;
        if responses.len() > 1 {
            let mut digests = responses.iter().map(|(_, response)| match response {
                ReadResponse::Rows(rows) => rows.digest(),
                ReadResponse::Digest(digest) => *digest,
            });
            let first = digests.next();
            if digests.any(|digest| Some(digest) != first) {
                self.counters.digest_mismatches.add(1);
                self.local
                    .note(|| "Digest mismatch: starting read repair".to_owned());
                return Ok(None);
            }
        }
        Ok(responses
            .into_iter()
            .find_map(|(_, response)| match response {
                ReadResponse::Rows(rows) => Some(rows),
                ReadResponse::Digest(_) => None,
            }))
    }
}
