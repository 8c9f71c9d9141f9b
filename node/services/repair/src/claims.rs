//! The sessions that are open on any shard of a node.
//!
//! A token is in one session at a time, which the folding of counters and the repair marks rely on.
//! A session is closed by removing its claim. That is safe between any two steps: the next one fails.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{HostId, TableId, length_u32};
use node_env::Stopwatch;
use parking_lot::Mutex;

use crate::error::NodeError;
use crate::message::{Open, Tokens};

/// The open sessions, by their IDs.
#[derive(Default)]
pub(crate) struct Claims(Mutex<BTreeMap<u64, Claim>>);

pub(crate) struct Claim {
    coordinator: HostId,
    table: TableId,
    ranges: Vec<Tokens>,
    is_automatic: bool,
    converts: bool,
    /// Its steps in progress. It is not closed while it has one, so that it outlasts its writes.
    steps: u32,
    idle: Stopwatch,
}

impl Claim {
    pub(crate) fn new(coordinator: HostId, table: TableId, open: &Open) -> Self {
        Self {
            coordinator,
            table,
            ranges: open.ranges.clone(),
            is_automatic: open.is_automatic,
            converts: open.converts,
            steps: 0,
            idle: Stopwatch::start(),
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        let touches = |(first, last): &Tokens| {
            let mut others = other.ranges.iter();
            others.any(|(from, to)| from <= last && first <= to)
        };
        self.table == other.table && self.ranges.iter().any(touches)
    }

    /// A coordinator has no two sessions of one purpose for one token, so it has given the earlier one up.
    fn gives_way_to(&self, new: &Self) -> bool {
        (self.coordinator, self.converts) == (new.coordinator, new.converts)
            || self.is_automatic && !new.is_automatic
    }
}

/// A step in progress.
pub(crate) struct RunningStep<'c> {
    claims: &'c Claims,
    session: u64,
}

impl Drop for RunningStep<'_> {
    fn drop(&mut self) {
        if let Some(claim) = self.claims.0.lock().get_mut(&self.session) {
            claim.steps -= 1;
        }
    }
}

impl Claims {
    /// Opens a session, unless another has some of its tokens or there are `sessions_max`.
    pub(crate) fn open(&self, id: u64, new: Claim, sessions_max: usize) -> Result<(), NodeError> {
        let mut claims = self.0.lock();
        claims.retain(|_, old| old.steps > 0 || !(old.overlaps(&new) && old.gives_way_to(&new)));
        if claims.len() >= sessions_max
            || claims.contains_key(&id)
            || claims.values().any(|old| old.overlaps(&new))
        {
            return Err(NodeError::Busy);
        }
        claims.insert(id, new);
        Ok(())
    }

    pub(crate) fn begin_step(&self, session: u64) -> Result<RunningStep<'_>, NodeError> {
        let mut claims = self.0.lock();
        let claim = claims.get_mut(&session).ok_or(NodeError::SessionClosed)?;
        claim.steps += 1;
        claim.idle = Stopwatch::start();
        Ok(RunningStep {
            claims: self,
            session,
        })
    }

    pub(crate) fn close(&self, session: u64) {
        let mut claims = self.0.lock();
        claims.retain(|id, claim| *id != session || claim.steps > 0);
    }

    /// Closes the sessions whose coordinators are down, or have sent no step for `idle_max`.
    pub(crate) fn close_abandoned(&self, idle_max: Duration, is_up: impl Fn(HostId) -> bool) {
        self.0.lock().retain(|_, claim| {
            claim.steps > 0 || is_up(claim.coordinator) && claim.idle.elapsed() <= idle_max
        });
    }

    pub(crate) fn is_open(&self, session: u64) -> bool {
        self.0.lock().contains_key(&session)
    }

    /// Counts the open sessions of one kind, which share a throttle.
    pub(crate) fn count(&self, is_automatic: bool) -> u32 {
        let claims = self.0.lock();
        let alike = claims
            .values()
            .filter(|one| one.is_automatic == is_automatic);
        length_u32(alike.count())
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    fn claim(coordinator: u128, table: u128, tokens: Tokens, is_automatic: bool) -> Claim {
        let open = Open {
            truncation: 0,
            replicas: Vec::new(),
            ranges: vec![tokens],
            is_automatic,
            restores: false,
            serves_restore: false,
            converts: false,
            is_urgent: false,
        };
        let [coordinator, table] = [coordinator, table].map(Uuid::from_u128);
        Claim::new(HostId(coordinator), TableId(table), &open)
    }

    #[test]
    fn a_token_is_in_one_session_at_a_time() {
        let (claims, busy) = (Claims::default(), Err(NodeError::Busy));
        claims.open(1, claim(1, 1, (0, 9), false), 3).unwrap();
        assert_eq!(claims.open(2, claim(2, 1, (9, 19), false), 3), busy);
        claims.open(2, claim(1, 1, (10, 19), false), 3).unwrap();
        claims.open(3, claim(2, 2, (0, 9), false), 3).unwrap();
        assert_eq!(claims.open(4, claim(2, 3, (0, 9), false), 3), busy);
        assert_eq!(claims.count(false), 3);
    }

    #[test]
    fn a_conversion_and_a_requested_repair_of_one_coordinator_do_not_close_each_other() {
        for converts in [false, true] {
            let claims = Claims::default();
            let of = |converts| Claim {
                converts,
                ..claim(1, 1, (0, 9), false)
            };
            claims.open(1, of(converts), 9).unwrap();
            assert_eq!(claims.open(2, of(!converts), 9), Err(NodeError::Busy));
            assert_eq!(claims.open(3, of(converts), 9), Ok(()));
        }
    }

    #[test]
    fn a_session_gives_way_only_between_its_steps() {
        for (coordinator, is_automatic) in [(1, true), (2, false)] {
            let claims = Claims::default();
            let open = || claims.open(2, claim(coordinator, 1, (5, 5), is_automatic), 9);
            claims.open(1, claim(1, 1, (0, 9), true), 9).unwrap();
            let step = claims.begin_step(1).unwrap();
            claims.close(1);
            claims.close_abandoned(Duration::ZERO, |_| false);
            assert_eq!(open(), Err(NodeError::Busy));
            drop(step);
            assert_eq!(open(), Ok(()));
            assert!(claims.begin_step(1).is_err() && claims.is_open(2));
        }
    }
}
