//! Whose clock is right when the clocks of a cluster differ: the majority's, and in a tie the one with the better status.

use std::cmp::Ordering;
use std::time::Duration;

use crate::clock::micros;

/// What speaks for a node's clock, worst first. A jump that the node follows makes it `Unchecked` again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClockStatus {
    /// Other nodes have outvoted it.
    Outvoted,
    /// Nothing.
    Unchecked,
    /// An operator has confirmed it.
    Confirmed,
    /// Most of the nodes that it was compared with had its time.
    Agreed,
}

/// A reading of another node's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerClock {
    /// Its steady time, in microseconds since 1970.
    pub time: i64,
    /// By how much its wall clock is ahead of that, if it has jumped.
    pub jump: i64,
    /// What speaks for it.
    pub status: ClockStatus,
    /// It had that time no earlier than this, by the monotonic clock of this node.
    pub sent: Duration,
    /// And no later than this.
    pub received: Duration,
}

impl PeerClock {
    /// Whether a majority agrees with it, and its wall clock has not jumped.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.status == ClockStatus::Agreed && self.jump == 0
    }

    /// By how much a clock with this offset from monotonic time is ahead at least: latency is never taken for skew.
    pub(super) fn skew(&self, offset: i64) -> i64 {
        let least = self.time.saturating_sub(micros(self.received));
        let most = self.time.saturating_sub(micros(self.sent));
        offset.saturating_sub(offset.max(least).min(most))
    }

    /// The same reading of its wall clock.
    pub(super) fn wall(&self) -> Self {
        Self {
            time: self.time.saturating_add(self.jump),
            ..*self
        }
    }
}

/// What the other clocks say of one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Vote {
    /// Most have its time.
    Agreed,
    /// Most have not, and no other time has more for it.
    Open,
    /// Another time wins.
    Outvoted,
}

/// The vote on a clock with this offset from monotonic time. Clocks that differ by `tolerance` µs at most agree.
pub(super) fn vote(
    offset: i64,
    status: ClockStatus,
    peers: impl IntoIterator<Item = PeerClock>,
    tolerance: i64,
) -> Vote {
    // How many clocks there are on each side, and the best status among them.
    let none = (0_usize, ClockStatus::Outvoted);
    let (mut earlier, mut same, mut later) = (none, (1, status), none);
    for peer in peers {
        let side = match peer.skew(offset) {
            skew if skew > tolerance => &mut earlier,
            skew if skew < -tolerance => &mut later,
            _ => &mut same,
        };
        *side = (side.0 + 1, side.1.max(peer.status));
    }
    let all = earlier.0 + same.0 + later.0;
    let wins = |(count, best): (usize, ClockStatus), wins_draw| {
        let order = (2 * count).cmp(&all).then(best.cmp(&same.1));
        order == Ordering::Greater || order == Ordering::Equal && wins_draw
    };
    // A draw goes to the earlier time: a clock that is ahead destroys data, and its node cannot tell it from downtime.
    if 2 * same.0 > all {
        Vote::Agreed
    } else if wins(earlier, true) || wins(later, false) {
        Vote::Outvoted
    } else {
        Vote::Open
    }
}

#[cfg(test)]
mod tests {
    use super::ClockStatus::{Agreed, Confirmed, Outvoted, Unchecked};
    use super::*;

    /// The vote on each of these clocks, by its first letter.
    fn votes(clocks: &[(i64, ClockStatus)]) -> String {
        let on = |(place, &(time, status))| {
            let others = clocks.iter().enumerate().filter(|(at, _)| *at != place);
            let peers = others.map(|(_, &(time, status))| PeerClock {
                time,
                jump: 0,
                status,
                sent: Duration::ZERO,
                received: Duration::ZERO,
            });
            match vote(time, status, peers, 10) {
                Vote::Agreed => 'A',
                Vote::Open => '-',
                Vote::Outvoted => 'O',
            }
        };
        clocks.iter().enumerate().map(on).collect()
    }

    #[test]
    fn the_majority_wins_whatever_the_status() {
        assert_eq!(votes(&[(0, Unchecked), (9, Outvoted), (99, Agreed)]), "AAO");
        assert_eq!(votes(&[(0, Agreed), (-99, Agreed), (0, Agreed)]), "AOA");
        assert_eq!(votes(&[(0, Agreed), (-99, Agreed), (99, Agreed)]), "-OO");
        assert_eq!(
            votes(&[(0, Agreed), (i64::MIN, Agreed), (0, Agreed)]),
            "AOA"
        );
    }

    #[test]
    fn one_side_of_a_tie_yields() {
        assert_eq!(votes(&[(0, Agreed), (-99, Unchecked)]), "-O");
        assert_eq!(votes(&[(0, Agreed), (-99, Confirmed)]), "-O");
        assert_eq!(votes(&[(0, Unchecked), (99, Confirmed)]), "O-");
        assert_eq!(votes(&[(0, Unchecked), (99, Unchecked)]), "-O");
        let halves = [
            (99, Agreed),
            (99, Unchecked),
            (0, Unchecked),
            (0, Unchecked),
        ];
        assert_eq!(votes(&halves), "--OO");
    }

    #[test]
    fn latency_is_no_skew() {
        let slow = PeerClock {
            time: 1_000,
            jump: 0,
            status: Agreed,
            sent: Duration::from_micros(100),
            received: Duration::from_micros(900),
        };
        let skews = [50, 100, 500, 900, 930].map(|offset| slow.skew(offset));
        assert_eq!(skews, [-50, 0, 0, 0, 30]);
    }
}
