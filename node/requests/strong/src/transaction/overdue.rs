//! Follows the transactions that stay on a shard for long or lose a participant, in order to tell the operator.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_types::{HostId, TableId, Token};
use node_cluster::{ClusterState, Tablet};
use node_transactions::{Decision, Partition, Record, TransactionId};

use crate::transaction::records::{Records, WriteIntent};
use crate::transaction::report::{Cause, ReportedPartition, TransactionReport};
use crate::transaction::shared::short_key;

/// The records are looked at once in so many ticks.
pub(crate) const SWEEP_TICKS: u64 = 10;

/// A transaction is described once it is so many sweeps old, so that ordinary ones cost little.
const DESCRIBED_SWEEPS: u32 = 1;

/// It counts as blocked after so many, which outlast an election and a recovery.
const BLOCKED_SWEEPS: u32 = 10;

/// A shard lists so many transactions that have not ended.
const LISTED_MAX: usize = 256;

struct Followed {
    report: TransactionReport,
    /// The nodes that had each partition when it was described.
    hosts: Vec<Vec<HostId>>,
    sweeps: u32,
    has_record: bool,
}

fn tablet_of(state: &ClusterState, table: TableId, token: Token) -> Option<&Tablet> {
    state.tablets.get(table)?.tablet(token)
}

impl Followed {
    fn describe(
        &mut self,
        own: Partition,
        record: &Record<Arc<WriteIntent>>,
        state: &ClusterState,
    ) {
        let partitions = &mut self.report.partitions;
        for &Partition { table, token } in record.partitions().iter().skip(partitions.len()) {
            let replicas = tablet_of(state, table, token)
                .into_iter()
                .flat_map(|one| one.replicas.iter());
            self.hosts.push(replicas.map(|one| one.host).collect());
            partitions.push(ReportedPartition {
                table_id: table,
                table: state.schema.table_by_id(table).cloned(),
                token,
                key: Vec::new(),
                is_blocked: false,
            });
        }
        let own =
            (partitions.iter_mut()).find(|one| (one.table_id, one.token) == (own.table, own.token));
        match (record, own) {
            (Record::Committed(time, _), _) => self.report.decision = Some(Decision::Commit(*time)),
            (Record::Prepared(prepared), Some(own)) => {
                let first = prepared
                    .write
                    .as_ref()
                    .and_then(|one| one.mutations.first());
                own.key = short_key(first.map(|one| &one.key));
                own.is_blocked = self.sweeps >= BLOCKED_SWEEPS;
            }
            (Record::Prepared(_), None) => {}
        }
    }

    fn follow_losses(&mut self, state: &ClusterState) {
        for (partition, hosts) in self.report.partitions.iter().zip(&self.hosts) {
            // A recovery can come and go between two sweeps, and then shows only in the replicas that are left.
            let is_lost = |tablet: &Tablet| {
                let left = hosts.iter().filter(|host| {
                    tablet.storage_on(**host).is_some() && !state.topology.is_excluded(**host)
                });
                !hosts.is_empty() && 2 * left.count() <= hosts.len()
            };
            let cause = match tablet_of(state, partition.table_id, partition.token) {
                None if (self.has_record || self.report.decision.is_none())
                    && state.newest_change_time() > self.report.id.change_time() =>
                {
                    Cause::DroppedTable
                }
                Some(tablet) if is_lost(tablet) => Cause::LostReplicas,
                Some(_) | None => Cause::Blocked,
            };
            self.report.cause = self.report.cause.max(cause);
        }
    }

    fn is_reported(&self) -> bool {
        self.sweeps >= BLOCKED_SWEEPS || self.report.cause > Cause::Blocked
    }

    /// A replica that goes on alone may have a record only in its log, until it has elected itself.
    fn has_ended(&self) -> bool {
        let may_appear = self.report.cause == Cause::LostReplicas
            && self.report.decision.is_none()
            && self.sweeps < BLOCKED_SWEEPS;
        !self.has_record && !may_appear
    }
}

/// The log gets no keys.
fn log(report: &TransactionReport) {
    let partitions = Vec::from_iter(report.partitions.iter().map(ToString::to_string)).join(", ");
    let (transaction, outcome, cause) = (report.id, report.outcome(), report.cause());
    if report.cause == Cause::Blocked {
        tracing::info!(%transaction, outcome, partitions, "a transaction that was blocked has ended");
    } else {
        tracing::warn!(%transaction, outcome, cause, partitions, "a transaction has lost a participant, and may be applied in part; see `messina nodetool transactions`");
    }
}

/// It has an entry for each transaction with a record, and those are bounded.
#[derive(Default)]
pub(crate) struct Overdue(BTreeMap<TransactionId, Followed>);

impl Overdue {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn follow(&mut self, id: TransactionId, since: i64) -> &mut Followed {
        self.0.entry(id).or_insert_with(|| Followed {
            report: TransactionReport {
                id,
                since,
                has_ended: false,
                partitions: Vec::new(),
                cause: Cause::Blocked,
                decision: None,
            },
            hosts: Vec::new(),
            sweeps: 0,
            has_record: false,
        })
    }

    /// Notes the first outcome, because a late recovery may send an abort for a commit that is forgotten.
    pub(crate) fn resolve(&mut self, id: TransactionId, decision: Decision) {
        if let Some(followed) = self.0.get_mut(&id) {
            followed.report.decision.get_or_insert(decision);
        }
    }

    /// Reports all records of a replica that goes on alone. `now` is in milliseconds.
    pub(crate) fn add_survivor(
        &mut self,
        table: TableId,
        records: &Records,
        state: &ClusterState,
        now: i64,
    ) {
        for (token, id, record) in records.iter() {
            let followed = self.follow(id, now);
            followed.report.cause = Cause::LostReplicas;
            followed.describe(Partition { table, token }, record, state);
        }
    }

    /// Looks at all records of the shard. It logs and returns the transactions that have ended and must be reported.
    pub(crate) fn sweep<'r>(
        &mut self,
        groups: impl Iterator<Item = (TableId, &'r Records)>,
        state: &ClusterState,
        now: i64,
    ) -> Vec<TransactionReport> {
        for one in self.0.values_mut() {
            (one.sweeps, one.has_record) = (one.sweeps.saturating_add(1), false);
            (one.report.partitions.iter_mut()).for_each(|partition| partition.is_blocked = false);
        }
        for (table, records) in groups {
            for (token, id, record) in records.iter() {
                let followed = self.follow(id, now);
                followed.has_record = true;
                if followed.sweeps >= DESCRIBED_SWEEPS {
                    followed.describe(Partition { table, token }, record, state);
                }
            }
        }
        self.0.values_mut().for_each(|one| one.follow_losses(state));
        let ended = self.0.extract_if(.., |_, one| one.has_ended());
        let reported = ended.filter(|(_, one)| one.is_reported());
        let reports = reported.map(|(_, one)| TransactionReport {
            has_ended: true,
            ..one.report
        });
        reports.inspect(log).collect()
    }

    /// The number of blocked partitions, and the oldest transactions that must be reported.
    pub(crate) fn unfinished(&self) -> (u64, Vec<Arc<TransactionReport>>) {
        let reported = self.0.values().filter(|one| one.is_reported());
        let mut reports = Vec::from_iter(reported.map(|one| &one.report));
        let partitions = reports.iter().flat_map(|one| &one.partitions);
        let blocked = partitions.filter(|one| one.is_blocked).count() as u64;
        reports.sort_by_key(|one| one.since);
        (
            blocked,
            reports
                .into_iter()
                .take(LISTED_MAX)
                .cloned()
                .map(Arc::new)
                .collect(),
        )
    }
}
