//! The coordinator's side of a session: repairs some tablets of a table that have the same replicas.
//!
//! ```text
//! flush hints ─► open ─► flush memtables ─► for each tablet: scan Paxos state, compare chunks ─► close ─► record in group 0
//! ```
//!
//! A CDC log has the repair times of its base, so a second session compares it before they are recorded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::{Table, TombstoneGcMode};
use cql_types::{HostId, Seconds, Token, WriteTime};
use futures_util::future::join_all;
use node_cluster::{ClusterFeature, ClusterState, PurgeHold, RepairRecord, RepairTimes};
use node_env::{Deadline, InjectionPoint, Stopwatch, Throttle, injected_bug};
use tokio::time::sleep;

use crate::client::SessionClient;
use crate::compare::Comparison;
use crate::context::RepairContext;
use crate::error::{NodeError, RepairError};
use crate::invariants::assert_established;
use crate::message::{
    Cursor, Fold, Mark, OnlyCopies, Open, Opened, PaxosPage, Read, Selection, Step, Tokens,
};
use crate::only_copies::{Hold, reporters};
use crate::participant::Participant;
use crate::status::is_long_out;
use crate::tasks::{Purpose, RepairTask, is_automatic};
use crate::walk::Walk;

pub(crate) const BEFORE_CLOSE: InjectionPoint = InjectionPoint::new(
    "repair_before_close",
    "the coordinator of a repair has compared the tablets of a session, and is about to close it",
);

/// After so long a session begins no further tablet, so that a failure loses little.
const DURATION_MAX: Duration = Duration::from_secs(300);
/// The replicas would close a session that pauses for much longer.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long a delete gets to reach all replicas of a table that purges at once.
const DELETE_DELAY: Duration = Duration::from_secs(2);
/// Values that have expired are left out after so many seconds, as compaction does.
const EXPIRY_MARGIN_S: u32 = 60;

/// What has come of the session of a restore.
pub(crate) enum Restored {
    Done {
        /// Whether a replica was left out that has lost these tokens too.
        has_met_damage: bool,
    },
    /// Nothing was done, because the intact replicas are the same only up to this token.
    CutAt(i64),
}

pub(crate) struct Session<'s> {
    node: &'s RepairContext,
    client: SessionClient<'s>,
    task: &'s RepairTask,
    /// From before the session was opened.
    state: &'s ClusterState,
    table: &'s Arc<Table>,
    request: Open,
    /// How many sessions share the limit of traffic.
    pub(crate) parallelism: u32,
    /// The replicas that have opened it: this node, then the others of its data center, then the rest by theirs.
    hosts: Vec<HostId>,
    opened: Vec<Opened>,
    /// In a restore, the first lost tokens of each replica that is left out for them.
    lost_elsewhere: Vec<Tokens>,
    /// The first ballot of the oldest undecided Paxos value in each range that has one.
    undecided: BTreeMap<Tokens, WriteTime>,
    /// The ranges of which only the changes are compared, each with the second of its last full repair.
    incremental: BTreeMap<Tokens, i64>,
    /// After [`Session::close`], the ranges that all those replicas have confirmed.
    pub(crate) repaired: Vec<Tokens>,
}

impl<'s> Session<'s> {
    pub(crate) fn new(
        local: &'s Participant,
        task: &'s RepairTask,
        (state, table): (&'s ClusterState, &'s Arc<Table>),
        replicas: &[HostId],
        ranges: Vec<Tokens>,
    ) -> Self {
        Self {
            node: &local.node,
            client: SessionClient {
                local,
                session: local.node.repairs.session_id(),
                table: table.id,
                network_bytes: 0.into(),
            },
            task,
            state,
            table,
            request: Open {
                truncation: state.truncation(table.id).0,
                replicas: replicas.iter().map(|host| host.0.as_u128()).collect(),
                ranges,
                is_automatic: is_automatic(task),
                restores: false,
                serves_restore: false,
                converts: task.job.purpose != Purpose::Repair,
                is_urgent: task.job.is_urgent(),
            },
            parallelism: 1,
            hosts: Vec::new(),
            opened: Vec::new(),
            lost_elsewhere: Vec::new(),
            undecided: BTreeMap::new(),
            incremental: BTreeMap::new(),
            repaired: Vec::new(),
        }
    }

    /// Repairs among `hosts`, which ascend. If they are all replicas, it records the time of what it has finished.
    pub(crate) async fn run(&mut self, hosts: &[HostId]) -> Result<(), RepairError> {
        if self.task.job.purpose != Purpose::Repair {
            let compared = self.compare_only(hosts, true).await;
            return compared.and(Box::pin(self.repair_log(hosts, true)).await);
        }
        let bugs = self.node.env.bugs;
        // A replica that is left out may lack a tombstone. If a repair time let the others purge
        // it, the deleted rows would come back from that replica.
        let is_complete = hosts.len() == self.request.replicas.len()
            || injected_bug!(bugs, RepairTimeWithoutReplica);
        // A hint or a logged batch that arrived after the repair could bring back a row whose
        // tombstone is purged by then.
        let flushed = if is_complete {
            self.flush_hints().await
        } else {
            Ok(None)
        };
        // Before the comparison, which may miss what is delivered while it runs.
        let (hold, opened) = tokio::join!(biased; self.hold(is_complete), self.open(hosts));
        let compared = match opened {
            Ok(()) => self.compare(is_complete).await,
            Err(error) => Err(error),
        };
        let closed = self.close(is_complete).await;
        let closed = closed.and(Box::pin(self.repair_log(hosts, is_complete)).await);
        if is_complete && !self.repaired.is_empty() {
            let flushed = match flushed {
                Err(_) if injected_bug!(bugs, RepairTimeAfterFailedFlush) => None,
                flushed => flushed.map_err(|error| RepairError::NotFlushed(Box::new(error)))?,
            };
            self.node.repairs.note_holder(self.table.id, hold.holder);
            self.record(flushed, hold.limit(self.began())).await?;
        }
        compared.and(closed)
    }

    /// Compares the table's CDC log in the repaired ranges, and keeps only those in which that succeeds.
    async fn repair_log(&mut self, hosts: &[HostId], is_complete: bool) -> Result<(), RepairError> {
        let (state, local) = (self.state, self.client.local);
        let log = state
            .cdc_log(self.table.id)
            .filter(|_| !self.repaired.is_empty());
        let Some(log) = log.and_then(|id| state.schema.table_by_id(id)) else {
            return Ok(());
        };
        let mut session = Self::new(local, self.task, (state, log), &[], self.repaired.clone());
        session.request.replicas.clone_from(&self.request.replicas);
        session.parallelism = self.parallelism;
        let compared = session.compare_only(hosts, is_complete).await;
        let counted = std::mem::replace(&mut self.repaired, session.repaired);
        self.take_back_progress(&counted);
        compared
    }

    /// Compares the rows, without a look at Paxos state or counters, and without recording a time.
    async fn compare_only(
        &mut self,
        hosts: &[HostId],
        is_complete: bool,
    ) -> Result<(), RepairError> {
        let compared = match self.open(hosts).await {
            Ok(()) => self.compare(false).await,
            Err(error) => Err(error),
        };
        compared.and(self.close(is_complete).await)
    }

    /// How many tablets some ranges count as, and how many of those as incremental. The tablets of
    /// a CDC log count with their base.
    fn count(&self, ranges: &[Tokens]) -> (u64, u64) {
        if self.table.is_cdc_log() {
            return (0, 0);
        }
        let incremental = ranges
            .iter()
            .filter(|one| self.incremental.contains_key(*one));
        (ranges.len() as u64, incremental.count() as u64)
    }

    /// Subtracts from the task's progress those of the `counted` ranges that are not repaired after all.
    fn take_back_progress(&self, counted: &[Tokens]) {
        let (before, after) = (self.count(counted), self.count(&self.repaired));
        self.task.job.update(|progress| {
            progress.tablets_done -= before.0 - after.0;
            progress.tablets_incremental -= before.1 - after.1;
        });
    }

    /// Restores this node's replica of one range from the intact ones. `erase` runs once these are known to be there.
    pub(crate) async fn restore(
        &mut self,
        hosts: &[HostId],
        erase: impl Future<Output = Result<(), node_storage::StorageError>>,
    ) -> Result<Restored, RepairError> {
        let request = &mut self.request;
        (request.restores, request.serves_restore) = (true, true);
        request.is_automatic = false;
        let [range] = request.ranges[..] else {
            unreachable!("a restore has one range")
        };
        let comparing = async {
            self.open(hosts).await?;
            // A damaged replica may have the only intact copy of the tokens beside its loss.
            let end = end_of_same_losses(range, &self.lost_elsewhere);
            if end < range.1 && !injected_bug!(self.node.env.bugs, RestoreSkipsDamagedReplica) {
                return Ok(Restored::CutAt(end));
            }
            if self.hosts.len() < 2 {
                return Err(RepairError::NoIntactReplica);
            }
            erase.await?;
            self.compare(false).await?;
            Ok(Restored::Done {
                has_met_damage: !self.lost_elsewhere.is_empty(),
            })
        };
        let restored = comparing.await;
        let closed = self.close(false).await;
        restored.and_then(|restored| closed.map(|()| restored))
    }

    /// Returns when the earliest flush began, if the table needs any.
    async fn flush_hints(&self) -> Result<Option<i64>, RepairError> {
        if self.table.options.tombstone_gc.mode != TombstoneGcMode::Repair {
            return Ok(None);
        }
        let (topology, now) = (&self.state.topology, self.node.env.clock.purge_seconds());
        let members = Vec::from_iter(
            topology
                .nodes
                .keys()
                .copied()
                .filter(|host| topology.is_member(*host) && !topology.is_excluded(*host))
                .filter(|host| !is_long_out(self.state, self.table, *host, now)),
        );
        // The others would wait for their hints to it.
        if let Some(&host) = members.iter().find(|host| !self.node.is_up(**host)) {
            return Err(RepairError::Node {
                host,
                address: self.node.name_of(host),
                error: NodeError::Down,
            });
        }
        Ok(self
            .client
            .call_all(&members, Step::FlushHints)
            .await?
            .into_iter()
            .min())
    }

    /// Finds the writes at ANY and the logged batches that nodes may still deliver to the replicas.
    fn hold(&self, is_complete: bool) -> impl Future<Output = Hold> + use<'s> {
        let (node, now) = (self.node, self.node.env.clock.purge_seconds());
        let is_up = move |host: HostId| node.is_up(host);
        let hosts = if is_complete {
            reporters(self.state, self.table, now, is_up)
        } else {
            Vec::new()
        };
        let table = (self.state, self.table.id);
        let client = SessionClient {
            network_bytes: 0.into(),
            ..self.client
        };
        async move {
            let ask = async |host| {
                let report = client.call::<OnlyCopies>(host, Step::OnlyCopies).await;
                report.ok().flatten()
            };
            node.repairs
                .only_copies
                .hold(table, &hosts, now, is_up, ask)
                .await
        }
    }

    /// In one order, so that two coordinators cannot keep each other out.
    async fn open(&mut self, hosts: &[HostId]) -> Result<(), RepairError> {
        for &host in hosts {
            let is_local = host == self.state.local.host_id;
            let open = Open {
                restores: self.request.restores && is_local,
                ..self.request.clone()
            };
            match self.client.call(host, Step::Open(open)).await {
                Err(RepairError::Node {
                    error: NodeError::DamagedAt(first, last),
                    ..
                }) if self.request.restores => self.lost_elsewhere.push((first, last)),
                // Release 0.5 does not say which tokens.
                Err(RepairError::Node {
                    error: NodeError::Damaged,
                    ..
                }) if self.request.restores => self.lost_elsewhere.push((i64::MIN, i64::MAX)),
                opened => {
                    self.opened.push(opened?);
                    self.hosts.push(host);
                }
            }
        }
        let state = self.state;
        let own = state.local.host_id;
        self.hosts
            .sort_by_key(|host| (*host != own, other_data_center(state, *host)));
        Ok(())
    }

    fn repair_times(&self, tokens: Tokens) -> RepairTimes {
        let map = self.state.tablets.get(self.table.id);
        map.map(|map| map.repair_times(Token(tokens.0)))
            .unwrap_or_default()
    }

    /// Whether the repair time of a range is from clocks that were ahead. The sessions since then have left out tombstones
    /// that no repair had covered.
    fn is_time_ahead(&self, tokens: Tokens) -> bool {
        self.repair_times(tokens).repaired > Some(self.began())
    }

    /// Whether a replica may have purged a delete that no repair has covered. Its changes would not show that the others
    /// still have the row.
    fn may_have_purged_changes(&self, tokens: Tokens) -> bool {
        let covered = self.repair_times(tokens).repaired_before(self.table);
        self.purges_unrepaired_deletes() && self.began().before(self.grace_s()) >= covered
    }

    /// Whether the table purges deletes by their age alone. A CDC log has none.
    fn purges_unrepaired_deletes(&self) -> bool {
        !self.table.options.tombstone_gc.awaits_repair() && !self.table.is_cdc_log()
    }

    /// Whether a restart has ended counter totals that this session can fold, and that a full repair at that second could not.
    fn has_totals_to_fold(&self, full_repair: i64) -> bool {
        let delay_s = self.table.options.tombstone_gc.propagation_delay_s;
        let foldable = Seconds(full_repair).before(delay_s).0..self.began().before(delay_s).0;
        self.opened
            .iter()
            .any(|one| foldable.contains(&one.started))
    }

    /// Has the replicas flush and take their snapshots, and decides which ranges need no full repair.
    async fn flush(&mut self, folds_counters: bool) -> Result<(), RepairError> {
        let full_interval_s = match self.task.job.purpose {
            Purpose::Repair => u64::from((self.node.options)().full_interval_s),
            // The last round holds writes, so it must not read all rows.
            Purpose::Conversion | Purpose::UrgentConversion => u64::MAX,
        };
        let may_be_incremental = self.task.job.scope.is_incremental
            && !self.request.restores
            && full_interval_s > 0
            && self
                .state
                .feature_enabled(ClusterFeature::IncrementalRepair);
        if !may_be_incremental {
            let flushed = self.client.call_all::<()>(&self.hosts, Step::Flush).await;
            return flushed.map(drop);
        }
        let by_replica: Vec<Vec<Option<Mark>>> = self
            .client
            .call_all(&self.hosts, Step::FlushChanges)
            .await?;
        let bugs = self.node.env.bugs;
        let accepts_any = injected_bug!(bugs, IgnoreMissingRepairMark);
        let mut incremental = BTreeMap::new();
        for (position, &tokens) in self.request.ranges.iter().enumerate() {
            let mut marks = by_replica
                .iter()
                .map(|marks| marks.get(position).copied().flatten());
            // Only a session that all have finished proves that each has what the others had before it.
            let first = marks.next().flatten();
            let common = first.filter(|_| accepts_any || marks.all(|other| other == first));
            if let Some(Mark { full_repair, .. }) = common
                && full_repair.abs_diff(self.began().0) < full_interval_s
                && (!self.is_time_ahead(tokens)
                    || injected_bug!(bugs, IncrementalRepairWithTimeAhead))
                && (!self.may_have_purged_changes(tokens)
                    || injected_bug!(bugs, IncrementalRepairAfterGrace))
                && !(folds_counters && self.has_totals_to_fold(full_repair))
            {
                incremental.insert(tokens, full_repair);
            }
        }
        self.incremental = incremental;
        Ok(())
    }

    fn began(&self) -> Seconds {
        self.opened
            .iter()
            .map(|one| Seconds(one.second))
            .min()
            .unwrap_or(Seconds::MIN)
    }

    fn grace_s(&self) -> u32 {
        self.table
            .options
            .tombstone_gc
            .grace_s(self.table.options.gc_grace_seconds)
    }

    async fn compare(&mut self, is_complete: bool) -> Result<(), RepairError> {
        let gc = self.table.options.tombstone_gc;
        if self.purges_unrepaired_deletes() && u64::from(self.grace_s()) <= DELETE_DELAY.as_secs() {
            // One replica may have purged a delete that is still on its way to another.
            sleep(DELETE_DELAY).await;
        }
        // A total would count twice if it came back after its tombstone was purged.
        // A strongly consistent counter has only one.
        let has_totals = self.table.is_counter() && !self.table.is_strongly_consistent;
        // A node that is out may yet deliver a total that is folded here, which would count twice.
        let is_held = PurgeHold::kept_since(self.state, self.table.id) < Seconds::MAX
            && !injected_bug!(self.node.env.bugs, FoldDuringHold);
        // A node that restores a range imports its rows, and the archive of writes needs each fold in a commit log.
        let may_fold = !is_held && !self.request.restores;
        let folds_counters = is_complete && has_totals && gc.awaits_repair() && may_fold;
        // All replicas hold their tombstones by now. So a delete is either in what the session
        // reads, or still there to shadow the older rows that the session writes.
        self.flush(folds_counters).await?;
        let fold = folds_counters.then(|| Fold {
            running: self.opened.iter().map(|one| one.process_id).collect(),
            before: self.began().before(gc.propagation_delay_s).0,
            now: self.node.env.clock.request_time().0,
        });
        let state = self.state;
        let has_relays = state.feature_enabled(ClusterFeature::IncrementalRepair);
        let share_relay = |one: HostId, other: HostId| {
            let center = other_data_center(state, one);
            has_relays && center.is_some() && center == other_data_center(state, other)
        };
        let (comparison, throttle, deadline) = (
            Comparison::new(&self.client, &self.hosts, share_relay, fold, &self.request),
            self.node.throttle(&self.request),
            Deadline::after(DURATION_MAX),
        );
        for &tokens in self
            .request
            .ranges
            .iter()
            .take_while(|_| !deadline.has_passed())
        {
            if is_complete {
                // Before the rows, which then have every value that was seen as committed.
                for oldest in join_all(
                    self.hosts
                        .iter()
                        .map(|host| self.oldest_undecided(*host, tokens, &throttle)),
                )
                .await
                {
                    let oldest = oldest?;
                    if oldest < WriteTime::MAX {
                        let own = self.undecided.entry(tokens).or_insert(oldest);
                        *own = oldest.min(*own);
                    }
                }
            }
            self.compare_range(&comparison, tokens, &throttle).await?;
            self.repaired.push(tokens);
            let (tablets, incremental) = self.count(&[tokens]);
            self.task.job.update(|progress| {
                progress.tablets_done += tablets;
                progress.tablets_incremental += incremental;
            });
        }
        Ok(self.node.env.injections.pass(BEFORE_CLOSE).await?)
    }

    async fn oldest_undecided(
        &self,
        host: HostId,
        tokens: Tokens,
        throttle: &Throttle,
    ) -> Result<WriteTime, RepairError> {
        let (mut oldest, mut from) = (WriteTime::MAX, Cursor::before(tokens.0));
        loop {
            let watch = Stopwatch::start();
            let page: PaxosPage = self
                .client
                .call(host, Step::ScanPaxos(tokens, from.clone()))
                .await?;
            oldest = page
                .undecided
                .map_or(oldest, |ballot| oldest.min(WriteTime(ballot)));
            match page.next {
                None => return Ok(oldest),
                Some(next) if next > from => from = next,
                Some(_) => return Err(RepairError::BadResponse("its cursor makes no progress")),
            }
            self.pause(throttle.charge_weighted(Duration::ZERO, watch.elapsed()))
                .await?;
        }
    }

    async fn compare_range(
        &self,
        comparison: &Comparison<'_>,
        tokens: Tokens,
        throttle: &Throttle,
    ) -> Result<(), RepairError> {
        let now = self.node.env.clock.purge_seconds().min(self.began());
        // Leaving out a tombstone that no repair has covered would keep it from a replica that
        // still has the deleted row.
        let gc_before = match now.before(self.grace_s()) {
            // An expired change record shadows nothing, and other replicas may have purged it.
            _ if self.table.is_cdc_log() => now,
            _ if self.request.restores || self.is_time_ahead(tokens) => Seconds::MIN,
            // Also where tombstones do not wait for repair: the repair time must hold if the mode changes.
            by_age => by_age.min(self.repair_times(tokens).repaired_before(self.table)),
        };
        let mut walk = Walk::new(Read {
            tokens,
            from: Cursor::before(tokens.0),
            bytes: self.node.chunk_bytes(),
            gc_before: gc_before.0,
            now: now.before(EXPIRY_MARGIN_S).0,
            selection: if self.incremental.contains_key(&tokens) {
                Selection::Changes
            } else {
                Selection::All
            },
        });
        loop {
            let Some(outcome) = walk.step(comparison).await? else {
                return Ok(());
            };
            self.task
                .job
                .update(|progress| progress.rows_written += outcome.written);
            // Each replica has charged its own CPU time, this one too.
            self.pause(throttle.charge_weighted(Duration::ZERO, outcome.busy))
                .await?;
        }
    }

    /// Keeps to the throttles, and ends a repair that is no longer wanted.
    async fn pause(&self, for_budget: Duration) -> Result<(), RepairError> {
        let (options, bytes) = ((self.node.options)(), self.client.network_bytes.take());
        self.task
            .job
            .update(|progress| progress.network_bytes += bytes);
        let for_traffic = (bytes * 1_000_000 * u64::from(self.parallelism))
            .checked_div(options.bytes_per_second)
            .map_or(Duration::ZERO, Duration::from_micros);
        if self.request.is_automatic {
            let has_other_work = self.node.repairs.tasks.next_queued().is_some()
                || self.node.repairs.has_damage_alert();
            if has_other_work || !options.is_automatic {
                return Err(RepairError::Aborted);
            }
        }
        if self.task.has_ended() {
            return Err(RepairError::Aborted);
        }
        let pause = for_budget.max(for_traffic);
        if !pause.is_zero() && !self.request.is_urgent {
            sleep(pause.min(PAUSE_MAX)).await;
        }
        Ok(())
    }

    /// A session that leaves replicas out keeps the marks as they are, since those replicas could not get the new ones.
    fn closing_step(&self, compared: &[Tokens], is_complete: bool) -> Step {
        if !is_complete
            || !self
                .state
                .feature_enabled(ClusterFeature::IncrementalRepair)
        {
            return Step::Close(compared.to_vec());
        }
        let mut marked = compared;
        if injected_bug!(self.node.env.bugs, RepairMarkWithoutComparison) {
            marked = &self.request.ranges;
        }
        let with_full_repair = |tokens: &Tokens| {
            let earlier = self.incremental.get(tokens).copied();
            (*tokens, earlier.unwrap_or(self.began().0))
        };
        let marked = marked.iter().map(with_full_repair).collect();
        Step::CloseAndMark(compared.to_vec(), marked)
    }

    async fn close(&mut self, is_complete: bool) -> Result<(), RepairError> {
        let compared = std::mem::take(&mut self.repaired);
        let step = self.closing_step(&compared, is_complete);
        let confirmed = self.client.call_all::<Vec<Tokens>>(&self.hosts, step).await;
        if let Ok(confirmed) = &confirmed {
            assert_eq!(
                confirmed.len(),
                self.hosts.len(),
                "a replica has not confirmed the session"
            );
            // A tablet that has begun to move may have been streamed before the repair wrote to it,
            // so its new replica could lack those rows.
            self.repaired = compared
                .iter()
                .copied()
                .filter(|tokens| confirmed.iter().all(|one| one.contains(tokens)))
                .collect();
        }
        self.take_back_progress(&compared);
        let (tablets, incremental) = self.count(&self.repaired);
        let counters = &self.node.repairs.counters;
        counters.tablets.add(tablets);
        counters.incremental_tablets.add(incremental);
        match confirmed?
            .iter()
            .zip(&self.hosts)
            .find(|(one, _)| **one != compared)
        {
            Some((_, &host)) => Err(RepairError::Node {
                host,
                address: self.node.name_of(host),
                error: NodeError::TabletChanged,
            }),
            None => Ok(()),
        }
    }

    /// `hints_until` is the second from which hints may be missing from the replicas, and `held` is [`RepairRecord::held`].
    async fn record(&self, hints_until: Option<i64>, held: Seconds) -> Result<(), RepairError> {
        // Each tablet is held back by its own undecided values alone. Those of another could take
        // back a time before which its tombstones are purged, and an old hint would then be replayed.
        let mut groups = BTreeMap::<WriteTime, Vec<Tokens>>::new();
        for tokens in &self.repaired {
            let mut undecided = self.undecided.get(tokens);
            if injected_bug!(self.node.env.bugs, RepairTimeOfOtherTablet) {
                undecided = self.undecided.values().min();
            }
            // Under load each tablet has a recent ballot, which would get a command of its own.
            let holds_back = |ballot: &WriteTime| {
                ballot.seconds() < self.began()
                    || self.opened.iter().all(|one| ballot.0 < one.ballot_floor)
            };
            let undecided = undecided.copied().filter(holds_back);
            let undecided = undecided.unwrap_or(WriteTime::MAX);
            groups.entry(undecided).or_default().push(*tokens);
        }
        for (undecided, ranges) in groups {
            self.record_group(hints_until, held, undecided, &ranges)
                .await?;
        }
        Ok(())
    }

    /// Records one time for ranges whose oldest undecided value has the ballot `undecided`.
    async fn record_group(
        &self,
        hints_until: Option<i64>,
        held: Seconds,
        undecided: WriteTime,
        ranges: &[Tokens],
    ) -> Result<(), RepairError> {
        // An undecided value is a write of its ballot's time that the replicas may still get.
        let mut began = hints_until
            .map(Seconds)
            .into_iter()
            .fold(self.began().min(undecided.seconds()), Ord::min);
        if injected_bug!(self.node.env.bugs, RepairTimeAtEnd) {
            began = self.node.env.clock.expiry_seconds();
        }
        let settled = self
            .opened
            .iter()
            .map(|one| WriteTime(one.ballot_floor))
            .fold(undecided, Ord::min);
        let record = RepairRecord {
            table: self.table.id,
            truncation: WriteTime(self.request.truncation),
            ranges: ranges
                .iter()
                .map(|(first, last)| (Token(*first), Token(*last)))
                .collect(),
            has_flushed_hints: self.table.options.tombstone_gc.mode == TombstoneGcMode::Repair,
            held: Some(held).filter(|held| *held < self.began()),
            times: RepairTimes {
                repaired: Some(began).filter(|began| *began > Seconds(0)),
                held_repair: None,
                paxos_settled_before: Some(settled).filter(|ballot| *ballot > WriteTime::MIN),
            },
        };
        // Injected bugs break these on purpose, and their tests expect the effect on the data.
        if !self.node.env.bugs.any() {
            assert_eq!(
                self.opened.len(),
                self.request.replicas.len(),
                "a repair time is recorded without all replicas"
            );
            assert_established(record.times, &self.opened, undecided);
        }
        Ok(self.node.group0.record_repair(record).await?)
    }
}

/// The last token of a range up to which each of some losses has all tokens or none.
fn end_of_same_losses((first, last): Tokens, losses: &[Tokens]) -> i64 {
    let end = |&(from, to): &Tokens| {
        if from > first {
            from - 1
        } else {
            to.max(first)
        }
    };
    losses.iter().map(end).fold(last, i64::min)
}

/// The data center of a node, unless it is that of this one.
fn other_data_center(state: &ClusterState, host: HostId) -> Option<&str> {
    let [own, other] = [state.local.host_id, host].map(|one| {
        let node = state.topology.nodes.get(&one);
        node.map(|node| node.data_center.as_str())
    });
    other.filter(|_| other != own)
}
