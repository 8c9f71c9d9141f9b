//! Digest reads: the rows of the nearest replica, and digests of as many more as the level needs. A mismatch starts a read repair.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{IndexedCondition, Partitions, ReadCommand, ReadResult};
use cql_schema::{Index, Table};
use cql_types::HostId;
use node_cluster::ClusterFeature;
use node_env::injected_bug;
use node_replica::{ReadCause, ReadError, ReadHosts, ReadMode, RequestContext};
use node_rpc::verb;
use smallvec::SmallVec;

use super::executor::{ReadKind, ReplicatedRead, ReplicatedReader};
use super::short_row::SentDigest;
use crate::quorum::{Quorum, needs_one_replica};
use crate::remote_replicas::verb_supported;

enum ReadResponse {
    Rows(ReadResult),
    Digest(u128),
}

impl ReplicatedReader {
    /// Reads a part of a page whose partitions these nodes keep in the current topology, from as many as the level needs.
    ///
    /// It fails as [stale](ReadError::stale) once this node has a newer topology to route it by.
    /// One replica may have been `sent` the request for its digest already.
    pub(super) async fn read(
        &self,
        sent: Option<SentDigest>,
        hosts: &ReadHosts,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
        context: RequestContext,
    ) -> Result<ReadResult, ReadError> {
        debug_assert!(
            !table.is_strongly_consistent || needs_one_replica(context.level),
            "a linearizable read was planned without its read barrier"
        );
        #[cfg(feature = "simulation")]
        self.count_general_read(table.id);
        let hold = self.local.replica().hold_version();
        let (version, deadline) = (hold.version(), context.deadline);
        let mut read =
            self.choose_replicas(hosts, table, command, mode, context.at_version(version))?;
        // In another topology, its replica may no longer be one.
        let sent = sent.filter(|sent| sent.version == version);
        if let Some(sent) = &sent {
            read.waited = self.clock.monotonic() - sent.at;
        }
        let is_one_response = read.quorum.is_one_response();
        let condition = if is_one_response || table.indexes().is_empty() {
            None
        } else {
            IndexedCondition::of(table, command, Index::is_attached)
        };
        let driven = condition
            .filter(|condition| condition.digests_suffice(table, command))
            .map(|condition| {
                Box::new(ReadCommand {
                    driving: Some(condition.position),
                    ..command.clone()
                })
            });
        let digested = driven.as_deref().unwrap_or(command);
        let digests_suffice = is_one_response
            || digested.digests_suffice() && verb_supported(&self.local.state(), &verb::DIGEST);
        let matched = if digests_suffice {
            let skips_rejected = injected_bug!(self.bugs, DigestWithoutRejected);
            let command = if skips_rejected { command } else { digested };
            self.read_and_match_digests(&read, command, sent).await
        } else {
            Ok(None)
        };
        read.waited = Duration::ZERO;
        let late = |_| ReadError::Timeout(ReadCause::RepairTimedOut);
        // Mismatches are rare, and their futures large: other reads need not carry them.
        let rows = match (matched.transpose(), condition) {
            (Some(rows), _) => rows,
            (None, Some(condition)) => {
                Box::pin(deadline.run(self.read_candidates(read, command, condition)))
                    .await
                    .map_err(late)?
            }
            (None, None) => Box::pin(deadline.run(self.read_and_repair(read, command)))
                .await
                .map_err(late)?,
        };
        drop(hold);
        if rows.as_ref().is_err_and(ReadError::is_stale) {
            let newer = self
                .local
                .await_state(|state| state.topology.version > version);
            let late = |_| ReadError::Timeout(ReadCause::Replica(Box::new(ReadError::stale())));
            Box::pin(deadline.run(newer)).await.map_err(late)?;
        }
        rows
    }

    pub(super) fn choose_replicas<'r>(
        &self,
        ReadHosts { hosts, pending }: &ReadHosts,
        table: &'r Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
        context: RequestContext,
    ) -> Result<ReplicatedRead<'r>, ReadError> {
        let state = self.local.replica().state_seen();
        let of = |hosts: &[HostId]| {
            let quorum = Quorum::for_table(&state, table, context.level, hosts.iter().copied());
            quorum.ok_or_else(|| ReadError::no_table(table))
        };
        let mut quorum = of(hosts)?;
        if let Some(pending) = pending
            && !injected_bug!(state.local.bugs, ReadOneReplicaSet)
        {
            quorum = quorum.and(of(pending)?);
        }
        quorum
            .check_alive(|host| self.remote.is_up(&state, host))
            .map_err(ReadError::Unavailable)?;
        if command.filter.is_extended() && !state.feature_enabled(ClusterFeature::ExtendedFilters) {
            return Err(ReadError::Rejected(ReadCause::UnsupportedFilter));
        }
        let mut nearest = self.nearest_first(&SmallVec::<[HostId; 3]>::from_iter(quorum.hosts()));
        if let Some(pending) = pending {
            // Those that stay count for both sets. The new one comes last, since it may lack rows.
            nearest.sort_by_key(|host| (!hosts.contains(host), !pending.contains(host)));
        }
        Ok(ReplicatedRead {
            table,
            context,
            mode,
            quorum,
            hosts: nearest,
            may_speculate: matches!(command.partitions, Partitions::Keys(_)),
            waited: Duration::ZERO,
        })
    }

    /// The rows, if all replicas that respond have the same.
    async fn read_and_match_digests(
        &self,
        read: &ReplicatedRead<'_>,
        command: &ReadCommand,
        sent: Option<SentDigest>,
    ) -> Result<Option<ReadResult>, ReadError> {
        let ReplicatedRead {
            table,
            context,
            mode,
            ..
        } = *read;
        let sent = &RefCell::new(sent);
        let send = |host, kind| async move {
            let is_sent = |sent: &mut SentDigest| sent.host == host && kind == ReadKind::Digest;
            let sent = sent.borrow_mut().take_if(is_sent);
            if let Some(sent) = sent {
                let digest = self.remote.decode_digest(host, sent.response().await);
                return digest.map(ReadResponse::Digest);
            }
            match kind {
                ReadKind::Digest if host != self.local.state().local.host_id => self
                    .remote
                    .read_digest(host, command, context)
                    .await
                    .map(ReadResponse::Digest),
                ReadKind::Rows | ReadKind::Digest => self
                    .remote
                    .read_rows(host, table, command, mode, context)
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
