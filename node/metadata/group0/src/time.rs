//! The time as group 0 sees it.

use std::time::Duration;

use cql_types::WriteTime;

/// The length of a tick.
pub(crate) const TICK: Duration = Duration::from_millis(TICK_MILLIS);
const TICK_MILLIS: u64 = 100;

/// The time of an event.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Now {
    /// Ticks since the start. They stop while a frame is being persisted.
    pub(crate) tick: u64,
    /// The node's write time, which never goes back.
    pub(crate) local: WriteTime,
    /// The node's clock, while `local` is ahead of it.
    pub(crate) corrected: Option<WriteTime>,
    /// Whether the other nodes have outvoted the node's clock.
    pub(crate) is_outvoted: bool,
}

impl Now {
    /// The time to compare with those of other nodes.
    pub(crate) fn for_peers(self) -> WriteTime {
        self.corrected.unwrap_or(self.local)
    }

    /// The time of a new state, unless it is `local`. An outvoted node has none, so its states just follow the last one:
    /// all later states, and the writes of outvoted leaders of tablets, would have to follow a time that is ahead.
    pub(crate) fn for_states(self) -> Option<WriteTime> {
        self.is_outvoted.then_some(WriteTime(0)).or(self.corrected)
    }
}

/// The length of so many ticks.
pub(crate) fn duration(ticks: u64) -> Duration {
    Duration::from_millis(ticks.saturating_mul(TICK_MILLIS))
}
