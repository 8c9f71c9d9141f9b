//! Digest reads: the rows of the nearest replica, and digests of as many more as the level needs. A mismatch starts a read repair.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{IndexedCondition, Partitions, ReadCommand, ReadResult, RowRead};
use cql_schema::{Index, Table};
use cql_types::HostId;
use node_cluster::ClusterFeature;
use node_env::injected_bug;
use node_replica::{ReadCause, ReadError, ReadHosts, ReadMode, RequestContext};
use node_rpc::verb;
use smallvec::SmallVec;

use super::executor::{ReadKind, ReplicatedRead, ReplicatedReader};
use super::sent::SentRequests;
use crate::quorum::{Quorum, needs_one_replica};
use crate::remote_replicas::{supports_row_digests, verb_supported};

enum ReadResponse {
    Rows(ReadResult),
    Digest(u128),
}

impl ReplicatedReader {
    /// Reads a part of a page whose partitions these nodes keep in the current topology, from as many as the level needs.
    ///
    /// It fails as [stale](ReadError::stale) once this node has a newer topology to route it by.
    /// A fast path may have `sent` its first requests already.
    pub(super) async fn read(
        &self,
        sent: Option<SentRequests>,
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
        // In another topology, their replicas may no longer be replicas.
        let sent = sent.filter(|sent| sent.version == version);
        if let Some(sent) = &sent {
            read.waited = sent.began.elapsed();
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
        // A wave has reserved memory for each request. After a mismatch, its comparison would only find that it must repair.
        let is_comparison_of_wave = || {
            mode == ReadMode::Wave
                && !digests_suffice
                && condition.is_none()
                && matches!(command.partitions, Partitions::Keys(_))
        };
        // Mismatches are rare, and their futures large: other reads need not carry them.
        let rows = match (matched.transpose(), condition) {
            (Some(rows), _) => rows,
            // A comparison holds all that it scans, and repairs a row whole only within the limits of a page.
            (None, _) if command.page.is_tentative() && !is_comparison_of_wave() => {
                Err(ReadError::RowOutgrowsPage)
            }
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
        let mut nearest = self.nearest_first(&SmallVec::<HostId, 3>::from_iter(quorum.hosts()));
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
        sent: Option<SentRequests>,
    ) -> Result<Option<ReadResult>, ReadError> {
        let ReplicatedRead {
            table,
            context,
            mode,
            ..
        } = *read;
        let (sent_rows, sent_digest) = sent.map_or((None, None), |sent| (sent.rows, sent.digest));
        // All digests of a read have one verb, because each verb has its own hash.
        let is_by_row = sent_digest.is_some()
            || mode == ReadMode::ShortRow && supports_row_digests(&self.local.state());
        let row = is_by_row.then(|| RowRead::of(command)).flatten();
        let row = row.as_ref();
        let (sent_rows, sent_digest) = (&RefCell::new(sent_rows), &RefCell::new(sent_digest));
        let send = |host: HostId, kind: ReadKind| async move {
            if kind == ReadKind::Rows || host == self.local.state().local.host_id {
                let sent = sent_rows.borrow_mut().take_if(|sent| sent.host == host);
                let rows = match sent {
                    Some(sent) => sent.into_response().await,
                    None => {
                        self.remote
                            .read_rows(host, table, command, mode, context)
                            .await
                    }
                };
                return rows.map(ReadResponse::Rows);
            }
            let sent = sent_digest.borrow_mut().take_if(|sent| sent.host == host);
            let digest = match (sent, row) {
                (Some(sent), _) => sent.into_response().await,
                (None, Some(row)) => self.remote.read_row_digest(host, row, context).await,
                (None, None) => self.remote.read_digest(host, command, context).await,
            };
            digest.map(ReadResponse::Digest)
        };
        let responses = self.query_replicas(read, send).await?;
        let (mut first, mut digests) = (None, SmallVec::<u128, 2>::new());
        for (_, response) in responses {
            match response {
                ReadResponse::Rows(rows) if first.is_none() => first = Some(rows),
                ReadResponse::Rows(rows) if row.is_some() => digests.push(rows.row_digest()),
                ReadResponse::Rows(rows) => digests.push(rows.digest()),
                ReadResponse::Digest(digest) => digests.push(digest),
            }
        }
        let Some(mut rows) = first else {
            return Ok(None);
        };
        let is_match = match row {
            Some(_) => digests.iter().all(|digest| *digest == rows.row_digest()),
            None => digests.is_empty() || rows.match_digests(&digests, command),
        };
        if !is_match {
            self.counters.digest_mismatches.add(1);
            self.local
                .note(|| "Digest mismatch: starting read repair".to_owned());
        }
        Ok(is_match.then_some(rows))
    }
}
