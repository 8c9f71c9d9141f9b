//! Looks at the records of all groups of a shard, for the archive of writes, for pauses and for the operator.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use cql_types::TableId;
use node_raft::{GroupId, LogEntry, Payload};
use node_transactions::Record;

use crate::command::Command;
use crate::context::Context;
use crate::group::Group;
use crate::maintenance::LEADERLESS_TICKS;
use crate::participant::Participant;
use crate::transaction::overdue::SWEEP_TICKS;
use crate::transaction::records::{RecordChange, Records};
use crate::transaction::report::Cause;
use crate::transaction::shared::{Tables, selects};

/// The changes of records in the entries that a group has not applied. An entry that cannot be read fails when it is applied.
fn unapplied_changes(group: &Group, cx: &Context) -> impl Iterator<Item = RecordChange> + use<> {
    let entries = cx.driver.entries_after(group.id, group.applied);
    entries.into_iter().flat_map(|LogEntry { payload, .. }| {
        if let Payload::Command(data) = payload
            && Command::has_records(&data)
            && let Ok(Command::Write(writes)) = Command::decode(&data)
        {
            return writes.records;
        }
        Vec::new()
    })
}

/// Whether a group has a record that a pause must wait for.
pub(crate) fn has_records(group: &Group, tables: &Tables) -> bool {
    let proposed = group.participant().map(Participant::records);
    let mut records = proposed
        .into_iter()
        .chain([&group.records])
        .flat_map(Records::iter);
    // A committed record changes no rows, so only a DROP waits for it.
    records.any(|(_, _, record)| {
        selects(tables, record.partitions())
            && (!tables.is_empty() || matches!(record, Record::Prepared(_)))
    })
}

/// Reports the transactions that are unfinished at the end of the log of a replica that goes on alone.
pub(crate) fn report_survivor(group: &Group, cx: &mut Context) {
    let mut records = group.records.clone();
    for change in unapplied_changes(group, cx) {
        records.apply(change.token, change.id, change.command);
    }
    report_records(group.identity.table, &records, cx);
}

/// The same for records that have all entries.
pub(crate) fn report_records(table: TableId, records: &Records, cx: &mut Context) {
    let now = cx.clock.newest_time().millis();
    cx.overdue.add_survivor(table, records, &cx.state, now);
    *cx.transactions().unfinished.lock() = cx.overdue.unfinished();
}

#[derive(Default)]
pub(crate) struct Survey {
    ticks: u64,
    /// For each group that has not caught up with a leader: its last index, and the earliest prepare that it had not applied then.
    logs: BTreeMap<GroupId, (u64, i64)>,
}

impl Survey {
    /// A group that has records, locks or no leader is always among those that are `awake`.
    pub(crate) fn tick<'g>(
        &mut self,
        awake: impl Iterator<Item = &'g Group> + Clone,
        cx: &mut Context,
    ) {
        self.ticks += 1;
        let since = self.unresolved_since(awake.clone(), cx);
        cx.transactions()
            .unresolved_since
            .store(since, Ordering::SeqCst);
        if !self.ticks.is_multiple_of(SWEEP_TICKS) {
            return;
        }
        let records = awake.map(|group| (group.identity.table, &group.records));
        for report in cx
            .overdue
            .sweep(records, &cx.state, cx.clock.newest_time().millis())
        {
            let is_affected = report.cause > Cause::Blocked;
            cx.handle
                .counters()
                .transactions_affected
                .add(is_affected.into());
            cx.handle.transactions().add_ended(report);
        }
        *cx.transactions().unfinished.lock() = cx.overdue.unfinished();
    }

    fn unresolved_since<'g>(
        &mut self,
        awake: impl Iterator<Item = &'g Group>,
        cx: &Context,
    ) -> i64 {
        let (known, mut since) = (std::mem::take(&mut self.logs), i64::MAX);
        for group in awake {
            let proposed = group
                .proposals
                .iter()
                .flat_map(|one| &one.batch.writes.records);
            let times = proposed.filter_map(RecordChange::archive_time);
            let times = times.chain(group.participant().map(Participant::unresolved_since));
            since = times.fold(since.min(group.records.unresolved_since()), i64::min);
            let position = cx.driver.position(group.id);
            let Some(at) =
                position.filter(|at| at.leader.is_none() || at.term != group.applied_term)
            else {
                continue;
            };
            let log = known.get(&group.id).filter(|log| log.0 == at.last_index);
            let log = log.copied().unwrap_or_else(|| {
                let times = unapplied_changes(group, cx).filter_map(|one| one.archive_time());
                (at.last_index, times.min().unwrap_or(i64::MAX))
            });
            self.logs.insert(group.id, log);
            // Before a crash, this node may have sent prepares as the leader that are only in the logs of the others.
            let may_lack_prepares =
                self.ticks <= u64::from(LEADERLESS_TICKS) && group.records.archive_time > 0;
            since = since.min(if may_lack_prepares { 0 } else { log.1 });
        }
        since
    }
}
