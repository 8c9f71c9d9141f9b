//! State ids, and the clock that gives them their times.

use cql_types::{Uuid, WriteTime, timeuuid_from, timeuuid_micros};
use node_env::{Rng, SeededRng};

/// Times of states and of the node's own rows, each above the last, whatever the node's clock does.
///
/// It follows the node's clock and never moves it: a state id from a clock that is ahead must not push user writes there.
#[derive(Debug)]
pub(crate) struct StateClock {
    last: WriteTime,
}

impl StateClock {
    /// A clock that goes on after the newest state.
    pub(crate) const fn after(last: WriteTime) -> Self {
        Self { last }
    }

    /// Goes on after a state that another node has made.
    pub(crate) fn follow(&mut self, state: Uuid) {
        self.last = self.last.max(write_time(state));
    }

    /// Makes the next time one of another millisecond than all before.
    pub(crate) fn skip_millisecond(&mut self) {
        self.last = WriteTime(self.last.millis() * 1_000 + 999);
    }

    /// The next time, at `now` by the node's clock.
    pub(crate) fn next(&mut self, now: WriteTime) -> WriteTime {
        self.last = now.max(WriteTime(self.last.0 + 1));
        self.last
    }

    /// The id of the state after `last`, and the write time of the local rows that go with it. With `is_apart`, the id has a
    /// millisecond of its own. The `room` microseconds before it stay free, for the statements of a schema batch.
    ///
    /// A write time that is ahead of the `corrected` clock must not get into a state: a leader would reject it, or all later
    /// states would have to follow it.
    pub(crate) fn next_state(
        &mut self,
        last: Option<Uuid>,
        (local, corrected): (WriteTime, Option<WriteTime>),
        is_apart: bool,
        room: i64,
        rng: &mut SeededRng,
    ) -> (Uuid, WriteTime) {
        let mut separate = Self::after(last.map_or(WriteTime(0), write_time));
        let (clock, time) = match corrected {
            Some(time) => (&mut separate, time),
            None => (&mut *self, local),
        };
        if is_apart {
            clock.skip_millisecond();
        }
        clock.last.0 += room;
        let id = state_id(clock.next(time), rng);
        if corrected.is_some() {
            // This node's local rows must still win over its earlier ones.
            self.next(local);
            self.follow(id);
        }
        (id, self.last)
    }
}

/// A fresh id of a state, a time-based uuid.
pub(crate) fn state_id(at: WriteTime, rng: &mut SeededRng) -> Uuid {
    let [a, b, c, d, e, f, g, h] = rng.next_u64().to_be_bytes();
    // The multicast bit says that the node id is not a hardware address.
    let node = [a | 1, b, c, d, e, f];
    timeuuid_from(at.0, node, u16::from_be_bytes([g, h]) & 0x3fff)
}

/// The write time of everything that a state id brings.
pub(crate) fn write_time(id: Uuid) -> WriteTime {
    match timeuuid_micros(&id) {
        Some(micros) => WriteTime(micros),
        // Made above, or checked where it was read.
        None => unreachable!("the state id {id} has no timestamp"),
    }
}
