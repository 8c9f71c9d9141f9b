//! Ends the loss of Paxos state that a damaged block held.
//!
//! An acceptor must not forget what it has promised or accepted, so its reads of that range fail. Once repairs have settled all
//! ballots up to the time of the loss, the state is one that compaction would drop, and the range is readable again.
//! Those repairs need all replicas, so the rebuild of a dead one passes the lost state by.

use std::sync::atomic::Ordering;
use std::time::Duration;

use cql_types::Seconds;
use node_cluster::{RepairTimes, TokenRanges};
use node_env::Deadline;
use node_storage::LostRange;

use crate::damage::mark_restored;
use crate::error::RepairError;
use crate::losses::{LostPart, lost_paxos_state};
use crate::participant::Participant;
use crate::schedule::Schedule;

/// How far a lost ballot may have been ahead of this node's clock.
const SKEW_S: u32 = 60;

/// Health reports a loss whose repairs have been possible for so long.
const SETTLING_TIME: Duration = Duration::from_secs(1_800);

#[derive(Default)]
pub(crate) struct LostPaxosState {
    /// The lost ranges, each with a second that is later than its ballots. After a restart the wait begins again.
    losses: Vec<(LostRange, Seconds)>,
    /// While repairs can settle some of them: when they should have.
    overdue_at: Option<Deadline>,
}

impl LostPaxosState {
    /// Ends the losses that are settled, and schedules repairs for the others.
    pub(crate) async fn settle(
        &mut self,
        local: &Participant,
        schedule: &mut Schedule,
    ) -> Result<(), RepairError> {
        self.refresh(local);
        let ended = self.end_settled(local, schedule).await;
        // A range that has ended must not pass its time on to a later loss.
        self.refresh(local);
        self.overdue_at = if ended? {
            self.overdue_at.or(Some(Deadline::after(SETTLING_TIME)))
        } else {
            None
        };
        let is_overdue = self.overdue_at.is_some_and(Deadline::has_passed);
        (local.node.repairs.is_settling_overdue).store(is_overdue, Ordering::Relaxed);
        Ok(())
    }

    fn refresh(&mut self, local: &Participant) {
        let (known, now) = (
            std::mem::take(&mut self.losses),
            local.node.env.clock.expiry_seconds(),
        );
        for lost in local.node.storage.for_repair().lost_ranges() {
            // No ballot enters a lost range, so its parts keep its time.
            let earlier = known.iter().filter(|(old, _)| old.covers(&lost));
            let time = earlier.map(|(_, time)| *time).min();
            self.losses.push((lost, time.unwrap_or(now.after(SKEW_S))));
        }
    }

    /// Returns whether some state waits for nothing but its repairs.
    async fn end_settled(
        &self,
        local: &Participant,
        schedule: &mut Schedule,
    ) -> Result<bool, RepairError> {
        let (node, mut is_due) = (&local.node, false);
        let (storage, now) = (node.storage.for_repair(), node.env.clock.expiry_seconds());
        let state = node.states.load();
        for (lost, time) in &self.losses {
            for part in lost_paxos_state(&state, std::slice::from_ref(lost)) {
                let LostPart { table, range, .. } = part;
                let settled = part.times.paxos_settled_before;
                if settled.is_some_and(|ballot| ballot.seconds() > *time)
                    || !part.has_acceptor(state.local.host_id)
                {
                    // Each restored part changes the list.
                    let mut rests = storage.lost_ranges().into_iter();
                    if let Some(rest) =
                        rests.find(|rest| lost.covers(rest) && rest.within(range).is_some())
                    {
                        // A merge of tablets can lower the settled ballot, and an older file may lack a lost commit.
                        storage.erase_outdated(&rest, range).await?;
                        mark_restored(local, vec![rest], range).await?;
                        node.repairs.counters.restored_ranges.add(1);
                        tracing::info!(keyspace = %table.keyspace, table = %table.name, first_token = range.first.0, last_token = range.last.0, "repair has settled the Paxos state of a damaged range");
                    }
                } else if now.before(RepairTimes::ballot_age_s(table)) > *time {
                    // One repair raises the ballot floor past the loss, and the next settles it.
                    let tokens = TokenRanges::from_iter([(range.first, range.last)]);
                    schedule.add_loss(table.id, &tokens, now);
                    is_due |= (node.options)().is_automatic
                        && part.tablet.transition.is_none()
                        && part.tablet.replicas.iter().all(|one| node.is_up(one.host));
                }
            }
        }
        Ok(is_due)
    }
}
