//! Which tablets this node repairs by itself: its share of those that are due, and those for which it has lost hints.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{Seconds, TableId, Token};
use node_cluster::{ClusterState, Tablet, TokenRanges, empty_at};
use node_env::{Backoff, Deadline, SeededRng, Stopwatch};

use crate::context::RepairContext;
use crate::job::primary_replica;
use crate::only_copies::reporters;
use crate::status::interval_s;

/// Lost hints gather for so many seconds, so that one repair covers them.
const LOSS_DELAY_S: u32 = 30;
/// Periodic repairs wait so long after a start, for hints and for the rest of a rolling restart.
const START_DELAY_S: u32 = 300;
/// The wait after a failed attempt.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(3_600));

#[derive(Default)]
struct TableSchedule {
    /// The tokens in which a replica may lack writes, and the time of the last one. A move copies such gaps.
    loss: Option<(TokenRanges, Seconds)>,
    /// The attempts that have failed in a row.
    failures: u32,
    not_before: Option<Deadline>,
}

/// Whether a time is at least an interval away. One in the future is from clocks that were ahead.
fn is_old(time: Option<Seconds>, interval_s: u32, now: Seconds) -> bool {
    time.is_none_or(|time| time.0.abs_diff(now.0) >= interval_s.into())
}

/// Whether another repair would leave the repair times of a table old, because a node that is down may keep older writes.
fn is_held(node: &RepairContext, state: &ClusterState, table: &Table, interval_s: u32) -> bool {
    let (now, reports) = (node.env.clock.purge_seconds(), &node.repairs.only_copies);
    let hosts = reporters(state, table, now, |host| node.is_up(host));
    let mut down = hosts.into_iter().filter(|host| !node.is_up(*host));
    down.any(|host| {
        let holder = reports.absent((state, table.id), host, now);
        holder.since.after(interval_s) <= now
    })
}

/// Whether a repair that began in the state `before` has left all its tablets due, as an undecided Paxos value or an
/// undelivered write does.
pub(crate) fn is_stuck(
    node: &RepairContext,
    before: &ClusterState,
    table: &Table,
    tablets: &[(Token, Token)],
) -> bool {
    let (after, now) = (node.states.load(), node.env.clock.expiry_seconds());
    let interval = interval_s(table, (node.options)().interval_s);
    let is_free = !is_held(node, &after, table, interval);
    let Some((old, new)) = before
        .tablets
        .get(table.id)
        .zip(after.tablets.get(table.id))
    else {
        return false;
    };
    tablets.iter().all(|(token, _)| {
        let (old, new) = (old.repair_times(*token), new.repair_times(*token));
        old.compared() == new.compared()
            || is_free && old.repaired == new.repaired && is_old(new.repaired, interval, now)
    })
}

pub(crate) struct Schedule {
    uptime: Stopwatch,
    tables: BTreeMap<TableId, TableSchedule>,
    rng: SeededRng,
}

impl Schedule {
    pub(crate) fn new(rng: SeededRng) -> Self {
        Self {
            uptime: Stopwatch::start(),
            tables: BTreeMap::new(),
            rng,
        }
    }

    pub(crate) fn add_loss(&mut self, table: TableId, ranges: &TokenRanges, at: Seconds) {
        let (known, last) = self
            .tables
            .entry(table)
            .or_default()
            .loss
            .get_or_insert((TokenRanges::default(), at));
        ranges
            .iter()
            .for_each(|(first, last)| known.add(first, last));
        *last = at.max(*last);
    }

    /// Takes in the lost hints, and forgets the tables that are gone.
    pub(crate) fn refresh(&mut self, node: &RepairContext) {
        let by = node.env.clock.expiry_seconds().before(LOSS_DELAY_S);
        for (table, missed) in node.hints.missed_writes().take_lost(by) {
            self.add_loss(table, &missed.ranges(), missed.last);
        }
        let state = node.states.load();
        self.tables
            .retain(|table, _| state.tablets.get(*table).is_some());
        node.repairs
            .holders
            .lock()
            .retain(|table, _| state.tablets.get(*table).is_some());
        node.repairs
            .failed_at
            .lock()
            .retain(|table, _| state.tablets.get(*table).is_some());
    }

    /// The tablets of a table that are due and can be repaired now.
    pub(crate) fn due(
        &mut self,
        node: &RepairContext,
        state: &ClusterState,
        table: &Table,
    ) -> Vec<(Token, Token)> {
        let schedule = self.tables.entry(table.id).or_default();
        let Some(map) = state
            .tablets
            .get(table.id)
            .filter(|_| schedule.not_before.is_none_or(Deadline::has_passed))
            .filter(|_| state.restore_of(table).is_none())
        else {
            return Vec::new();
        };
        let (now, interval) = (
            node.env.clock.expiry_seconds(),
            interval_s(table, (node.options)().interval_s),
        );
        let is_periodic = self.uptime.elapsed().as_secs() >= interval.min(START_DELAY_S).into()
            && empty_at(state, table).0.abs_diff(now.0) >= interval.into();
        // Repairs repeat until tombstones may be purged, unless that waits for a node that is down.
        let awaits_node = is_periodic && is_held(node, state, table, interval);
        schedule.loss.take_if(|(ranges, at)| {
            let is_open = |first: Token, tablet: &Tablet| {
                // A time in the future is from clocks that were ahead, and the repair corrects it.
                let repaired = map.repair_times(first).compared();
                tablet.replicas.len() > 1 && (repaired <= Some(*at) || repaired > Some(now))
            };
            *ranges = ranges.intersection(
                &map.ranges()
                    .filter(|(first, tablet)| is_open(*first, tablet))
                    .map(|(first, tablet)| (first, tablet.last_token))
                    .collect(),
            );
            ranges.iter().next().is_none()
        });
        // A repair counts for a rebuild only from the second after the view was emptied.
        let views = table.views().iter().copied();
        let emptied = views.filter(|view| state.truncation(*view).seconds() < now);
        let awaited = Vec::from_iter(emptied.map(|view| state.tokens_awaiting_repair(view)));
        let due = map.ranges().filter(|(first, tablet)| {
            let needs_repair = || {
                let times = map.repair_times(*first);
                is_old(times.compared(), interval, now)
                    || !awaits_node && is_old(times.repaired, interval, now)
            };
            let has_loss = schedule.loss.as_ref().is_some_and(|(ranges, _)| {
                ranges.first_gap(*first, tablet.last_token) != Some((*first, tablet.last_token))
            });
            let is_awaited = awaited
                .iter()
                .any(|tokens| tokens.first_gap(*first, tablet.last_token).is_none());
            tablet.replicas.len() > 1
                && (has_loss
                    || (is_awaited || is_periodic && needs_repair())
                        && primary_replica(table.id, tablet) == Some(state.local.host_id))
                && tablet.transition.is_none()
                && tablet
                    .replicas
                    .iter()
                    .all(|replica| node.is_up(replica.host))
        });
        due.map(|(first, tablet)| (first, tablet.last_token))
            .collect()
    }

    pub(crate) fn attempted(&mut self, table: TableId, has_failed: bool) {
        let schedule = self.tables.entry(table).or_default();
        if has_failed {
            let delay = BACKOFF.with_jitter(schedule.failures, &mut self.rng);
            schedule.failures = schedule.failures.saturating_add(1);
            schedule.not_before = Some(Deadline::after(delay));
        } else {
            (schedule.failures, schedule.not_before) = (0, None);
        }
    }
}
