//! Deadlines in slots of 10 ms, so that many calls share one timer.

use std::collections::BTreeMap;
use std::time::Duration;

/// Hundredths of a second since the connection began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tick(u64);

const TICK_MILLIS: u64 = 10;

impl Tick {
    /// The first one at which `time` is over.
    pub(crate) fn after(time: Duration) -> Self {
        // Ages of a connection fit.
        let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Self(millis / TICK_MILLIS + 1)
    }

    pub(crate) fn time(self) -> Duration {
        Duration::from_millis(self.0.saturating_mul(TICK_MILLIS))
    }
}

/// Which calls are due when. One that has ended may stay listed until then; code that looks it up must see that.
#[derive(Debug, Default)]
pub(crate) struct TimerQueue {
    due: BTreeMap<Tick, Vec<u32>>,
}

impl TimerQueue {
    pub(crate) fn add(&mut self, tick: Tick, call: u32) {
        self.due.entry(tick).or_default().push(call);
    }

    /// Drops the ticks before this one, so that nobody wakes for them. All their calls must have ended.
    pub(crate) fn drop_before(&mut self, tick: Tick) {
        while let Some(first) = self.due.first_entry()
            && *first.key() < tick
        {
            first.remove();
        }
    }

    /// The calls of the first tick that is over.
    pub(crate) fn next_due(&mut self, now: Duration) -> Option<(Tick, Vec<u32>)> {
        let first = self.due.first_entry()?;
        (first.key().time() <= now).then(|| first.remove_entry())
    }

    /// When something is due next.
    pub(crate) fn next(&self) -> Option<Duration> {
        self.due.first_key_value().map(|(tick, _)| tick.time())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_due_soon_after_their_time_and_never_before() {
        let mut table = TimerQueue::default();
        let at = Duration::from_millis;
        for (call, time) in [(1, 25), (2, 20), (3, 29), (4, 30)] {
            table.add(Tick::after(at(time)), call);
        }
        assert_eq!(table.next(), Some(at(30)));
        assert_eq!(table.next_due(at(29)), None);
        assert_eq!(table.next_due(at(31)).unwrap().1, [1, 2, 3]);
        assert_eq!(table.next_due(at(31)), None);
        assert_eq!(table.next_due(at(40)).unwrap().1, [4]);
        assert_eq!(table.next(), None);
    }
}
