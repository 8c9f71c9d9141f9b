//! Ends the loss of Paxos state that a damaged block held.
//!
//! An acceptor must not forget what it has promised or accepted, so its reads of that range fail. Once repairs have settled all
//! ballots up to the time of the loss, the state is one that compaction would drop, and the range is readable again.

use cql_schema::Table;
use cql_types::Seconds;
use node_cluster::{ClusterState, RepairTimes, TokenRanges};
use node_storage::{LostRange, SpaceRange};

use crate::damage::mark_restored;
use crate::error::RepairError;
use crate::local_session::stored_ranges;
use crate::participant::Participant;
use crate::schedule::Schedule;

/// How far a lost ballot may have been ahead of this node's clock.
const SKEW_S: u32 = 60;

/// The lost ranges, each with a second that is later than its ballots. After a restart the wait begins again.
#[derive(Default)]
pub(crate) struct LostPaxosState(Vec<(LostRange, Seconds)>);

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
        ended
    }

    fn refresh(&mut self, local: &Participant) {
        let (known, now) = (
            std::mem::take(&mut self.0),
            local.node.env.clock.expiry_seconds(),
        );
        for lost in local.node.storage.for_repair().lost_ranges() {
            // No ballot enters a lost range, so its parts keep its time.
            let earlier = known.iter().filter(|(old, _)| old.covers(&lost));
            let time = earlier.map(|(_, time)| *time).min();
            self.0.push((lost, time.unwrap_or(now.after(SKEW_S))));
        }
    }

    async fn end_settled(
        &self,
        local: &Participant,
        schedule: &mut Schedule,
    ) -> Result<(), RepairError> {
        let node = &local.node;
        let (storage, now) = (node.storage.for_repair(), node.env.clock.expiry_seconds());
        let state = node.states.load();
        for (lost, time) in &self.0 {
            for (table, range, times) in lost_parts(&state, lost) {
                if times
                    .paxos_settled_before
                    .is_some_and(|ballot| ballot.seconds() > *time)
                {
                    // Each restored part changes the list.
                    let mut rests = storage.lost_ranges().into_iter();
                    if let Some(rest) =
                        rests.find(|rest| lost.covers(rest) && rest.within(range).is_some())
                    {
                        // A merge of tablets can lower the settled ballot, and an older file may lack a lost commit.
                        storage.erase_outdated(&rest, range).await?;
                        mark_restored(local, rest, range).await?;
                        node.repairs.counters.restored_ranges.add(1);
                        tracing::info!(keyspace = %table.keyspace, table = %table.name, first_token = range.first.0, last_token = range.last.0, "repair has settled the Paxos state of a damaged range");
                    }
                } else if now.before(RepairTimes::ballot_age_s(table)) > *time {
                    // One repair raises the ballot floor past the loss, and the next settles it.
                    let tokens = TokenRanges::from_iter([(range.first, range.last)]);
                    schedule.add_loss(table.id, &tokens, now);
                }
            }
        }
        Ok(())
    }
}

/// What a lost range has of each tablet's Paxos state.
fn lost_parts<'s>(
    state: &'s ClusterState,
    lost: &LostRange,
) -> Vec<(&'s Table, SpaceRange, RepairTimes)> {
    let mut parts = Vec::new();
    // A CDC log has no Paxos state, but a lost range may span its empty companion space.
    for (id, map) in state.user_tablets_with_logs() {
        let (Some(table), Some(spaces)) = (
            state.schema.table_by_id(state.tablets.base_of(id)),
            state.space_assignments(id),
        ) else {
            continue;
        };
        let touched = |tokens| {
            stored_ranges(spaces, tokens).filter_map(|range| lost.within(range.companion()))
        };
        if touched((i64::MIN, i64::MAX)).next().is_none() {
            continue;
        }
        for (first, tablet) in map.ranges() {
            let ranges = touched((first.0, tablet.last_token.0));
            parts.extend(ranges.map(|range| (&**table, range, map.repair_times(first))));
        }
    }
    parts
}
