//! Which replicas a read contacts: the nearest that the level needs, and one more for each that fails or is slow.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::{SpeculativeRetry, Table};
use cql_types::HostId;
use futures_util::FutureExt as _;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_cluster::ClusterState;
use node_env::{Deadline, InjectedBugs, NodeClock, Stopwatch};
use node_replica::{LocalShards, ReadCause, ReadError, ReadMode, RequestContext, ResponseCounts};
use node_strong::StrongClient;
use smallvec::SmallVec;

use super::speculation::Speculation;
use crate::counters::CoordinatorCounters;
use crate::quorum::{Quorum, Verdict};
use crate::remote_replicas::{RemoteReplicas, addresses};

/// How long reads contact a replica last that hangs, or whose read repair has failed.
const REPAIR_BACKOFF: Duration = Duration::from_secs(10);

/// Reads partitions from as many replicas as a consistency level needs.
pub(crate) struct ReplicatedReader {
    pub(super) local: Rc<LocalShards>,
    pub(super) remote: Rc<RemoteReplicas>,
    pub(crate) strong: Rc<StrongClient>,
    pub(super) counters: Arc<CoordinatorCounters>,
    pub(super) bugs: InjectedBugs,
    pub(super) clock: Arc<NodeClock>,
    pub(super) speculation: RefCell<Speculation>,
    /// Replicas that hang or whose read repair has failed, and until when reads contact them last.
    unrepaired: RefCell<BTreeMap<HostId, Deadline>>,
    /// The number of general reads of each table, from which tests see the path of a read.
    #[cfg(feature = "simulation")]
    pub(crate) general_reads: RefCell<BTreeMap<cql_types::TableId, u64>>,
}

/// A part of a page whose partitions have the same replicas.
pub(super) struct ReplicatedRead<'r> {
    pub(super) table: &'r Arc<Table>,
    /// The context of the request, with the version of the topology that names the replicas.
    pub(super) context: RequestContext,
    pub(super) mode: ReadMode,
    pub(super) quorum: Quorum,
    /// Those that live, nearest first.
    pub(super) hosts: SmallVec<HostId, 3>,
    /// Only reads by key take about the same time, so only they can tell a slow replica.
    pub(super) may_speculate: bool,
    /// For how long a replica has had its request already.
    pub(super) waited: Duration,
}

impl ReplicatedRead<'_> {
    /// Whether the level can be reached without a replica.
    pub(super) fn can_exclude(&self, excluded: HostId) -> bool {
        let is_left = |host| self.hosts.contains(&host) && host != excluded;
        self.quorum.check_alive(is_left).is_ok()
    }

    /// Goes on without the replicas whose repair has failed, as far as the level allows; `repaired` have what the client is to see.
    ///
    /// # Errors
    /// The level needs every one of them. As in Cassandra, that is a timeout.
    pub(super) fn exclude(
        &mut self,
        failed: &[HostId],
        repaired: &[HostId],
        cause: ReadCause,
    ) -> Result<(), ReadError> {
        let before = self.hosts.len();
        // One that stays may only have been slow, and has all of the time in the next round.
        for host in failed {
            if self.can_exclude(*host) {
                self.hosts.retain(|other| other != host);
            }
        }
        if self.hosts.len() < before {
            return Ok(());
        }
        let mut quorum = self.quorum.clone();
        repaired.iter().for_each(|host| quorum.count(*host, true));
        Err(ReadError::TooFewResponses {
            responses: ResponseCounts {
                required: quorum.required(),
                received: quorum.received(),
                failed: Box::default(),
            },
            has_rows: true,
            cause: Box::new(cause),
        })
    }
}

/// What a replica has to send at least.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadKind {
    Rows,
    Digest,
}

impl ReplicatedReader {
    pub(crate) fn new(
        local: Rc<LocalShards>,
        remote: Rc<RemoteReplicas>,
        strong: Rc<StrongClient>,
        clock: Arc<NodeClock>,
        counters: Arc<CoordinatorCounters>,
        bugs: InjectedBugs,
    ) -> Self {
        Self {
            local,
            remote,
            strong,
            counters,
            bugs,
            clock,
            speculation: RefCell::default(),
            unrepaired: RefCell::default(),
            #[cfg(feature = "simulation")]
            general_reads: RefCell::default(),
        }
    }

    #[cfg(feature = "simulation")]
    pub(super) fn count_general_read(&self, table: cql_types::TableId) {
        *self.general_reads.borrow_mut().entry(table).or_default() += 1;
    }

    /// The responses of as many replicas as the level needs; the nearest are contacted first.
    pub(super) async fn query_replicas<T, F: Future<Output = Result<T, ReadError>>>(
        &self,
        read: &ReplicatedRead<'_>,
        send: impl Fn(HostId, ReadKind) -> F,
    ) -> Result<Vec<(HostId, T)>, ReadError> {
        debug_assert!(
            read.quorum.is_reachable(),
            "a read requires more responses than it has replicas"
        );
        let send = |host, kind| send(host, kind).map(move |response| (host, kind, response));
        let (mut quorum, began) = (read.quorum.clone(), self.clock.monotonic());
        let mut contacted = SmallVec::<HostId, 3>::new();
        let mut pending = FuturesUnordered::new();
        let (mut responses, mut errors, mut has_rows) = (Vec::new(), Vec::new(), false);
        let (mut delay, mut retry) = (self.speculation_delay(read), None);
        // One timer: first for a slow replica, then for the end. That comes before the page gives up, which
        // knows nothing of who has responded.
        let end = read.context.deadline.instant();
        let slow_at =
            delay.and_then(|delay| Deadline::after(delay).instant().checked_sub(read.waited));
        let mut timer = pin!(tokio::time::sleep_until(
            slow_at.map_or(end, |at| at.min(end))
        ));
        while quorum.verdict() != Verdict::Reached {
            for host in &read.hosts {
                if !contacted.contains(host) && quorum.needs(*host, &contacted) {
                    // A substitute sends rows: it may stand in for the one replica that should have.
                    let kind = if contacted.is_empty() || !errors.is_empty() {
                        ReadKind::Rows
                    } else {
                        ReadKind::Digest
                    };
                    pending.push(send(*host, kind));
                    contacted.push(*host);
                }
            }
            let next = tokio::select! {
                biased;
                next = pending.next() => next,
                () = &mut timer => {
                    if read.context.deadline.has_passed() {
                        return Err(too_few_responses(&self.local.state(), &quorum, errors, has_rows));
                    }
                    timer.as_mut().reset(read.context.deadline.instant());
                    let is_always = delay.take() == Some(Duration::ZERO);
                    let is_spare = |host: &&HostId| !contacted.contains(host) && quorum.can_use(**host);
                    if let Some(host) = read.hosts.iter().find(is_spare)
                        && (is_always || self.speculation.borrow_mut().try_speculate())
                    {
                        retry = (!is_always).then(|| (self.clock.monotonic(), contacted.len()));
                        self.counters.speculative_reads.add(1);
                        self.local.note(|| "A replica is slow: sending a speculative retry".to_owned());
                        pending.push(send(*host, ReadKind::Rows));
                        contacted.push(*host);
                    }
                    continue;
                }
            };
            let Some((host, kind, response)) = next else {
                return Err(too_few_responses(
                    &self.local.state(),
                    &quorum,
                    errors,
                    has_rows,
                ));
            };
            quorum.count(host, response.is_ok());
            match response {
                Ok(response) => {
                    has_rows |= kind == ReadKind::Rows;
                    responses.push((host, response));
                }
                // Another replica would say the same.
                Err(error @ (ReadError::Rejected { .. } | ReadError::RowOutgrowsPage)) => {
                    return Err(error);
                }
                // Waiting for the others would only hold up the barrier that has fenced it.
                Err(error)
                    if error.is_stale()
                        && self.local.state().topology.version > read.context.version =>
                {
                    return Err(error);
                }
                Err(error) => errors.push((host, error)),
            }
        }
        debug_assert!(
            responses.len() + errors.len() <= contacted.len()
                && contacted.len() <= read.hosts.len(),
            "a read has more responses than requests, or more requests than replicas"
        );
        if read.may_speculate {
            let retry = retry.and_then(|(at, earlier)| Some((at, contacted.get(..earlier)?)));
            let responded = responses.iter().map(|(host, _)| *host);
            self.record_read(began.saturating_sub(read.waited), retry, responded);
        }
        Ok(responses)
    }

    /// Learns from a read that has succeeded. `retry` is when it sent a speculative retry, with the replicas that it had asked before.
    fn record_read(
        &self,
        mut began: Duration,
        retry: Option<(Duration, &[HostId])>,
        responded: impl Iterator<Item = HostId> + Clone,
    ) {
        let mut speculation = self.speculation.borrow_mut();
        for host in responded.clone() {
            speculation.record_response(host);
        }
        if let Some((retried_at, asked)) = retry {
            for host in asked {
                if !responded.clone().any(|other| other == *host) {
                    began = retried_at;
                    // Retries are rationed, so most reads would time out if it stayed their first choice.
                    if speculation.record_miss(*host) {
                        self.mark_unrepaired(*host);
                    }
                }
            }
        }
        speculation.record(self.clock.monotonic() - began);
    }

    /// Learns from a read whose first requests, for the rows and perhaps a digest, were enough.
    #[inline]
    pub(super) fn record_direct_read(
        &self,
        began: Stopwatch,
        rows: HostId,
        digest: Option<HostId>,
    ) {
        let mut speculation = self.speculation.borrow_mut();
        speculation.record(began.elapsed());
        speculation.record_response(rows);
        if let Some(digest) = digest {
            speculation.record_response(digest);
        }
    }

    fn speculation_delay(&self, read: &ReplicatedRead<'_>) -> Option<Duration> {
        if !read.may_speculate {
            return None;
        }
        self.delay_of(SpeculativeRetry::parse(
            &read.table.options.speculative_retry,
        ))
    }

    /// The time that a read by key waits before it contacts one more replica.
    #[inline]
    pub(super) fn delay_of(&self, policy: SpeculativeRetry) -> Option<Duration> {
        let speculation = self.speculation.borrow();
        policy.delay(|percent| speculation.percentile(percent))
    }

    /// The nodes that live: this one first, and those of this data center and rack before others. Last come those that
    /// have hung or failed a read repair lately.
    pub(crate) fn nearest_first(&self, hosts: &[HostId]) -> SmallVec<HostId, 3> {
        let state = self.local.state();
        let local = &state.local;
        let mut ranked = SmallVec::<_, 3>::new();
        for host in hosts
            .iter()
            .filter(|host| self.remote.is_up(&state, **host))
        {
            let node = state.topology.nodes.get(host);
            let is_near = node.is_some_and(|node| node.data_center == local.data_center);
            let is_next = is_near && node.is_some_and(|node| node.rack == local.rack);
            let rank = u32::from_be_bytes(
                [
                    self.is_unrepaired(*host),
                    *host != local.host_id,
                    !is_near,
                    !is_next,
                ]
                .map(u8::from),
            );
            ranked.push((rank, *host));
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.iter().map(|(_, host)| *host).collect()
    }

    /// Contacts a replica last for a while.
    pub(super) fn mark_unrepaired(&self, host: HostId) {
        self.unrepaired
            .borrow_mut()
            .insert(host, Deadline::after(REPAIR_BACKOFF));
    }

    /// Returns whether any replica is contacted last for now.
    #[inline]
    pub(super) fn avoids_replicas(&self) -> bool {
        let mut unrepaired = self.unrepaired.borrow_mut();
        if !unrepaired.is_empty() {
            unrepaired.retain(|_, until| !until.has_passed());
        }
        !unrepaired.is_empty()
    }

    /// Whether a replica has failed a read repair lately.
    fn is_unrepaired(&self, host: HostId) -> bool {
        let unrepaired = self.unrepaired.borrow();
        unrepaired
            .get(&host)
            .is_some_and(|until| !until.has_passed())
    }
}

fn too_few_responses(
    state: &ClusterState,
    quorum: &Quorum,
    mut errors: Vec<(HostId, ReadError)>,
    has_rows: bool,
) -> ReadError {
    if errors.iter().any(|(_, error)| error.is_stale()) {
        return ReadError::stale();
    }
    let failed = errors
        .iter()
        .filter(|(_, error)| !matches!(error, ReadError::Timeout { .. }));
    ReadError::TooFewResponses {
        responses: ResponseCounts {
            required: quorum.required(),
            received: quorum.received(),
            failed: addresses(state, failed.map(|(host, _)| *host)),
        },
        has_rows,
        cause: Box::new(
            errors
                .pop()
                .map_or(ReadCause::ReplicasTimedOut, |(_, error)| {
                    ReadCause::Replica(Box::new(error))
                }),
        ),
    }
}
