//! What the clients have asked for and when, and what follows from that for a restore. All times are true ones, in microseconds.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use node_env::{Clock as _, Rng as _, SeededRng, SimClock};
use tokio::time::Instant;

/// Simulated time passes in whole milliseconds, so a request and its record may have the same time.
const RESOLUTION_MICROS: i64 = 2_000;

/// Without the archive of its leader, a strongly consistent write is dated after an election.
const ELECTION_MICROS: i64 = 30_000_000;

/// The keyspace and the name of a table.
pub(crate) type Table = (&'static str, &'static str);

/// It gains and loses columns.
pub(crate) const PLAIN: Table = ("k", "t");
/// It is dropped and created again.
pub(crate) const RECREATED: Table = ("k", "d");
pub(crate) const CONDITIONAL: Table = ("k", "c");
pub(crate) const COUNTERS: Table = ("k", "n");
pub(crate) const STRONG: Table = ("s", "t");
pub(crate) const TABLES: [Table; 5] = [PLAIN, RECREATED, CONDITIONAL, COUNTERS, STRONG];

pub(crate) const PARTITIONS: usize = 4;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) began: i64,
    /// `None` while it runs, and if it has failed.
    pub(crate) acknowledged: Option<i64>,
    /// Whether a majority of the replicas has it by then.
    pub(crate) is_quorum: bool,
}

/// The insertion of a row that no other write has, or an update of a counter. Its position in the journal is the key and the
/// value of that row, or the increment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    pub(crate) table: Table,
    pub(crate) partition: usize,
    pub(crate) request: Request,
    /// The timestamp that its client has set.
    pub(crate) timestamp: Option<i64>,
    /// The added column that it sets too.
    pub(crate) column: Option<usize>,
    pub(crate) deletion: Option<Request>,
    /// When a linearizable read began that has shown that it had no effect.
    pub(crate) void_at: Option<i64>,
}

/// A logged batch that has failed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FailedBatch {
    /// The positions of its writes.
    pub(crate) parts: [usize; 2],
    pub(crate) failed_at: i64,
}

/// A column of [`PLAIN`], which is named after its position in the journal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Column {
    pub(crate) added: Request,
    pub(crate) dropped: Option<Request>,
}

/// A restore, as far as it decides what must be there.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Restored {
    pub(crate) time: i64,
    /// Whether it came without a warning.
    pub(crate) is_complete: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    Present,
    Absent,
    Either,
}

pub(crate) struct Journal {
    clock: Arc<SimClock>,
    /// A restore is exact to within this.
    bound: i64,
    pub(crate) writes: RefCell<Vec<Write>>,
    pub(crate) failed_batches: RefCell<Vec<FailedBatch>>,
    /// Each is repeated until it succeeds. A DROP counts as one, together with the CREATE that follows it.
    pub(crate) truncations: RefCell<Vec<(Table, Request)>>,
    pub(crate) columns: RefCell<Vec<Column>>,
    /// When a node first died for good, with the writes that only it had.
    pub(crate) node_lost_at: Cell<Option<i64>>,
    /// When damage first may have cost a node such writes, and when the last such damage was over.
    pub(crate) damage_period: Cell<Option<(i64, i64)>>,
}

impl Journal {
    pub(crate) fn new(clock: Arc<SimClock>, skew_micros: i64) -> Self {
        Self {
            clock,
            bound: skew_micros + RESOLUTION_MICROS,
            writes: RefCell::default(),
            failed_batches: RefCell::default(),
            truncations: RefCell::default(),
            columns: RefCell::default(),
            node_lost_at: Cell::new(None),
            damage_period: Cell::new(None),
        }
    }

    pub(crate) fn now(&self) -> i64 {
        self.clock.wall_micros()
    }

    pub(crate) fn time_of(&self, past: Instant) -> i64 {
        self.now() - i64::try_from(past.elapsed().as_micros()).unwrap()
    }

    /// A request that begins now.
    pub(crate) fn new_request(&self, is_quorum: bool) -> Request {
        Request {
            began: self.now(),
            acknowledged: None,
            is_quorum,
        }
    }

    fn may_have_begun(&self, request: Request, time: i64) -> bool {
        request.began - self.bound <= time
    }

    fn is_acknowledged_before(&self, request: Request, time: i64) -> bool {
        let acknowledged = request.acknowledged;
        acknowledged.is_some_and(|at| at + self.bound < time)
    }

    /// Whether a restore must have the effect of a request even if only one node had it.
    /// A lost part of the archive gives a warning, but a backup after a loss lacks such a write without one.
    fn has_all_nodes(&self, request: Request, restored: Restored) -> bool {
        let precedes = |loss: i64| restored.time + self.bound < loss;
        let is_spared = |(from, until): (i64, i64)| precedes(from) || until < request.began;
        restored.is_complete
            && self.node_lost_at.get().is_none_or(precedes)
            && self.damage_period.get().is_none_or(is_spared)
    }

    /// Whether a restore must have both parts of a batch or neither. The nodes date its entry and its parts a little apart.
    pub(crate) fn is_atomic(&self, batch: FailedBatch, restored: Restored) -> bool {
        let writes = self.writes.borrow();
        let is_kept = |part: &usize| self.truncations_of(&writes[*part]).is_empty();
        self.has_all_nodes(writes[batch.parts[0]].request, restored)
            && batch.failed_at + self.bound < restored.time
            && batch.parts.iter().all(is_kept)
    }

    /// Whether a restore must show the effect of a request.
    fn is_due(&self, table: Table, request: Request, restored: Restored) -> bool {
        let Restored { time, is_complete } = restored;
        let has_all_nodes = self.has_all_nodes(request, restored);
        let is_late = table == STRONG && !is_complete;
        let time = time - i64::from(is_late) * ELECTION_MICROS;
        (request.is_quorum || has_all_nodes) && self.is_acknowledged_before(request, time)
    }

    /// The truncations that may have removed a write.
    pub(crate) fn truncations_of(&self, write: &Write) -> Vec<Request> {
        let all = self.truncations.borrow();
        let later = all.iter().filter(|(table, truncation)| {
            let ended = truncation.acknowledged;
            *table == write.table && ended.is_none_or(|at| at >= write.request.began)
        });
        later.map(|(_, truncation)| *truncation).collect()
    }

    pub(crate) fn expected_write(&self, write: &Write, restored: Restored) -> Expected {
        let (time, truncations) = (restored.time, self.truncations_of(write));
        let is_due = |request: Request| self.is_due(write.table, request, restored);
        let is_truncated = truncations.iter().any(|truncation| {
            let acknowledged = write.request.acknowledged;
            acknowledged.is_some_and(|at| at < truncation.began)
                && self.is_acknowledged_before(*truncation, time)
        });
        let mut removals = truncations.into_iter().chain(write.deletion);
        if !self.may_have_begun(write.request, time)
            || is_truncated
            || write.deletion.is_some_and(is_due)
            || write.void_at.is_some_and(|at| time + self.bound < at)
        {
            Expected::Absent
        } else if is_due(write.request) && !removals.any(|one| self.may_have_begun(one, time)) {
            Expected::Present
        } else {
            Expected::Either
        }
    }

    pub(crate) fn expected_column(&self, column: Column, time: i64) -> Expected {
        let Column { added, dropped } = column;
        if !self.may_have_begun(added, time)
            || dropped.is_some_and(|one| self.is_acknowledged_before(one, time))
        {
            Expected::Absent
        } else if self.is_acknowledged_before(added, time)
            && dropped.is_none_or(|one| !self.may_have_begun(one, time))
        {
            Expected::Present
        } else {
            Expected::Either
        }
    }

    /// Whether the clocks may disagree on which side of a truncation a time is.
    pub(crate) fn is_near_truncation(&self, time: i64) -> bool {
        let all = self.truncations.borrow();
        all.iter().any(|(_, one)| {
            self.may_have_begun(*one, time) && !self.is_acknowledged_before(*one, time)
        })
    }

    /// Half of the times are the nearest at which a request must be there, or must not.
    pub(crate) fn choose_time(&self, first: i64, last: i64, rng: &mut SeededRng) -> i64 {
        let mut requests = Vec::from_iter(self.truncations.borrow().iter().map(|one| one.1));
        requests.extend(self.columns.borrow().iter().map(|column| column.added));
        if requests.is_empty() || rng.one_in(2) {
            requests.extend(self.writes.borrow().iter().map(|write| write.request));
        }
        let margin = self.bound + 1;
        let edges = requests.iter().flat_map(|one| {
            let after = one.acknowledged.map(|at| at + margin);
            after.into_iter().chain([one.began - margin])
        });
        let edges = Vec::from_iter(edges.filter(|time| (first..=last).contains(time)));
        if edges.is_empty() || rng.one_in(2) {
            first + rng.below(last.abs_diff(first)).cast_signed()
        } else {
            edges[rng.index(edges.len())]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_excuses_only_an_earlier_write_at_one_in_a_later_restore() {
        const SECOND: i64 = 1_000_000;
        node_env::simulation::runtime(1).block_on(async {
            let clock = Arc::new(SimClock::follow_tokio(SimClock::START_MICROS));
            let journal = Journal::new(clock, 0);
            journal.damage_period.set(Some((10 * SECOND, 20 * SECOND)));
            let is_due = |written: i64, restored: i64| {
                let request = Request {
                    began: written * SECOND,
                    acknowledged: Some(written * SECOND),
                    is_quorum: false,
                };
                let (time, is_complete) = (restored * SECOND, true);
                journal.is_due(PLAIN, request, Restored { time, is_complete })
            };
            assert!(is_due(5, 9) && is_due(21, 30));
            assert!(!is_due(5, 30) && !is_due(15, 30));
        });
    }
}
