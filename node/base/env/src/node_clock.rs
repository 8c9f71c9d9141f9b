//! The time that the node goes by: the wall clock's, without its jumps.
//!
//! ```text
//! monotonic time + offset = steady time ─┬─► request_time()    write times of requests, and their "now"
//!            ▲                           ├─► expiry_seconds()  what has expired
//!            │                           ├─► purge_seconds()   what may be removed for good
//!  wall clock, when it is trusted        └─► write_time()      order of the node's own rows; never an age
//! ```
//!
//! A wall clock that is ahead by days for three seconds would make rows expire, remove tombstones that are needed, and stamp
//! writes that nobody with a right clock can change for days. Nothing of that can be taken back.
//! So steady time follows the wall clock in steps of 10 seconds at most.
//! A larger difference is a *jump*: steady time goes on at its old pace until the wall clock has kept to its new time for a
//! while (the *jump timeout*), or an operator confirms it.
//!
//! In a cluster the other clocks have a vote ([`NodeClock::compare`]). Nothing is purged before they or an operator have spoken
//! for this one. A jump that they contradict is not followed, and one that brings the node to their time is followed at once.
//!
//! No thread of its own: somebody calls [`NodeClock::follow_wall`] every second or so.

mod conditional;
mod peers;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use cql_types::{Seconds, WriteTime};
use parking_lot::{Mutex, MutexGuard};

use crate::clock::{Clock, micros};
use peers::{Vote, vote};

pub use conditional::ConditionalTimes;
pub use peers::{ClockStatus, PeerClock};

/// By how much the wall clock may be corrected without anybody asking why.
const STEP_MAX: Duration = Duration::from_secs(10);

/// How long a jumped wall clock must keep to its new time before it is followed, unless another time is set.
const JUMP_TIMEOUT: Duration = Duration::from_secs(600);

/// Differences below this are noise.
const MARGIN: Duration = Duration::from_secs(1);

/// A limit that is none.
const UNLIMITED: i64 = i64::MAX;

/// In place of an offset: steady time is as right as the node can know.
const OWN_TIME: i64 = i64::MAX;

/// In place of an offset: the node has heard no other clock since its start.
const UNKNOWN_TIME: i64 = i64::MIN;

/// In place of an offset: the clock that the node would go by is ahead of all others, and nothing speaks for it.
const DISPUTED_TIME: i64 = i64::MIN + 1;

/// The node's clock, one for all shards. All times are µs since 1970 unless their name says otherwise.
///
/// Cost of a time: one reading of the monotonic clock and two or three atomics (tens of nanoseconds).
pub struct NodeClock {
    clock: Arc<dyn Clock>,
    /// Steady time minus monotonic time.
    offset: AtomicI64,
    /// Steady time stands still below this: a small step back of the wall clock is waited out.
    lower_bound: AtomicI64,
    /// The largest write time of a request.
    last_request: AtomicI64,
    /// The largest write time of all, also of earlier runs.
    last_own: AtomicI64,
    /// Nothing is purged that was alive at this time, whatever time it is.
    purge_limit: AtomicI64,
    /// The same, while the clock waits for other nodes to speak for it.
    unchecked_limit: AtomicI64,
    /// The status is [`ClockStatus::Outvoted`]: for requests, which take no lock.
    is_outvoted: AtomicBool,
    /// [`NodeClock::agreed_time`] minus monotonic time, [`OWN_TIME`], [`UNKNOWN_TIME`] or [`DISPUTED_TIME`].
    agreed_offset: AtomicI64,
    /// The highest offset among the other clocks that agree with the majority, or `i64::MIN`.
    fastest_offset: AtomicI64,
    conditional: ConditionalTimes,
    wall: Mutex<WallState>,
}

/// Knowledge of the wall clock. Offsets are wall time minus monotonic time.
#[derive(Debug)]
struct WallState {
    jump_timeout: Duration,
    /// The offset that steady time may follow.
    trusted: i64,
    /// The offset that the wall clock has kept to since `since`.
    seen: i64,
    since: Duration,
    status: ClockStatus,
    /// The clocks of the other nodes that answer; `None` if there are no other nodes.
    peers: Option<Vec<PeerClock>>,
}

impl WallState {
    /// By how much the wall clock has jumped; 0 if it is trusted.
    fn jump(&self) -> i64 {
        let jump = self.seen.saturating_sub(self.trusted);
        if is_step(jump) { 0 } else { jump }
    }

    /// The status in a tie: a clock that its own wall clock contradicts has least for it.
    fn rank(&self) -> ClockStatus {
        match self.status {
            ClockStatus::Unchecked if self.jump() != 0 => ClockStatus::Outvoted,
            status => status,
        }
    }

    fn is_checked(&self) -> bool {
        match self.status {
            ClockStatus::Outvoted => false,
            ClockStatus::Unchecked => self.peers.as_ref().is_none_or(|peers| !peers.is_empty()),
            ClockStatus::Confirmed | ClockStatus::Agreed => true,
        }
    }

    /// Whether a clock that is ahead of all others has won a tie only because they have even less for them.
    /// `offset` is that of this clock.
    fn is_disputed(&self, offset: i64) -> bool {
        let Some(first) = self.peers().next() else {
            return false;
        };
        match self.status {
            ClockStatus::Unchecked => self
                .peers()
                .all(|peer| peer.skew(offset) > micros(STEP_MAX)),
            ClockStatus::Outvoted => {
                self.peers().count() == 1
                    && first.status < ClockStatus::Confirmed
                    && first.skew(offset) < 0
            }
            ClockStatus::Confirmed | ClockStatus::Agreed => false,
        }
    }

    /// The lower median of the offsets of the other clocks.
    fn median_offset(&self) -> Option<i64> {
        let offset = |peer: PeerClock| peer.time.saturating_sub(micros(peer.received));
        let mut offsets = Vec::from_iter(self.peers().map(offset));
        offsets.sort_unstable();
        offsets.get(offsets.len().checked_sub(1)? / 2).copied()
    }

    fn peers(&self) -> impl Iterator<Item = PeerClock> {
        self.peers.iter().flatten().copied()
    }

    /// Whether most clocks have this offset, this one among them.
    fn is_agreed(&self, offset: i64, peers: impl Iterator<Item = PeerClock>) -> bool {
        vote(offset, self.status, peers, micros(STEP_MAX)) == Vote::Agreed
    }
}

fn is_step(difference: i64) -> bool {
    difference.saturating_abs() <= micros(STEP_MAX)
}

impl NodeClock {
    /// Starts at the wall clock's time.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        let since = clock.monotonic();
        let offset = clock.wall_micros().saturating_sub(micros(since));
        Self {
            clock,
            offset: AtomicI64::new(offset),
            lower_bound: AtomicI64::new(i64::MIN),
            last_request: AtomicI64::new(0),
            last_own: AtomicI64::new(0),
            purge_limit: AtomicI64::new(UNLIMITED),
            unchecked_limit: AtomicI64::new(UNLIMITED),
            is_outvoted: AtomicBool::new(false),
            agreed_offset: AtomicI64::new(OWN_TIME),
            fastest_offset: AtomicI64::new(i64::MIN),
            conditional: ConditionalTimes::default(),
            wall: Mutex::new(WallState {
                jump_timeout: JUMP_TIMEOUT,
                trusted: offset,
                seen: offset,
                since,
                status: ClockStatus::Unchecked,
                peers: None,
            }),
        }
    }

    /// Goes on after an earlier run of the node, whose steady time had come to `newest`.
    ///
    /// A wall clock that is behind that time has gone back, and is treated as one that jumps, unless other nodes have its time.
    /// One that is ahead may be so because the node was down: requests follow it, but until it has proved stable nothing is
    /// purged that was alive at `newest`.
    pub fn resume(&self, WriteTime(newest): WriteTime) {
        self.last_own.fetch_max(newest, Ordering::AcqRel);
        let mut wall = self.lock();
        let behind = newest.saturating_sub(self.now());
        if behind < 0 {
            let limit = if is_step(behind) { UNLIMITED } else { newest };
            self.purge_limit.store(limit, Ordering::Release);
        } else if is_step(behind) {
            self.lower_bound
                .fetch_max(newest.saturating_add(1), Ordering::AcqRel);
        } else if wall.status != ClockStatus::Agreed || wall.peers.is_none() {
            let offset = newest
                .saturating_add(1)
                .saturating_sub(micros(self.clock.monotonic()));
            self.offset.store(offset, Ordering::Release);
            wall.trusted = offset;
            wall.status = wall.status.min(ClockStatus::Unchecked);
            warn_of_jump(&wall);
            self.count_votes(&mut wall);
        }
    }

    /// Looks at the wall clock and follows it, unless it has jumped.
    pub fn follow_wall(&self) {
        let monotonic = self.clock.monotonic();
        let seen = self.clock.wall_micros().saturating_sub(micros(monotonic));
        let mut wall = self.lock();
        if !is_step(seen.saturating_sub(wall.seen)) {
            (wall.seen, wall.since) = (seen, monotonic);
            match wall.jump() {
                0 => tracing::warn!("the wall clock has returned to its previous time"),
                _ => warn_of_jump(&wall),
            }
        }
        if monotonic.saturating_sub(wall.since) >= wall.jump_timeout
            && (wall.jump() == 0 || wall.is_agreed(seen, wall.peers().map(|peer| peer.wall())))
        {
            if wall.jump() != 0 {
                tracing::warn!(
                    "the wall clock has been stable since its jump; the node now follows it"
                );
            }
            wall.seen = seen;
            self.trust(&mut wall);
        } else if is_step(seen.saturating_sub(wall.trusted)) {
            self.set_offset(seen);
        }
        self.count_votes(&mut wall);
    }

    /// An operator says that the wall clock is right: it is followed from now on. Other nodes may still outvote it.
    pub fn trust_wall(&self) {
        self.follow_wall();
        let mut wall = self.lock();
        if wall.jump() != 0 {
            tracing::warn!("an operator confirmed the wall clock; the node now follows it");
        }
        self.trust(&mut wall);
        wall.status = wall.status.max(ClockStatus::Confirmed);
        self.count_votes(&mut wall);
    }

    /// For a start: nothing is purged until the node knows that it is alone, or somebody has spoken for its clock.
    pub fn expect_peers(&self) {
        let mut wall = self.lock();
        wall.peers = Some(Vec::new());
        self.unchecked_limit.store(0, Ordering::Release);
        self.publish_agreed_offset(&wall);
    }

    /// The cluster has no other node, so this clock is its majority.
    pub fn set_single_node(&self) {
        let mut wall = self.lock();
        (wall.peers, wall.status) = (None, ClockStatus::Agreed);
        self.count_votes(&mut wall);
    }

    /// Takes readings of the other nodes that answer, in place of the last ones. Without any, the status stays.
    pub fn compare(&self, peers: Vec<PeerClock>) {
        let mut wall = self.lock();
        wall.peers = Some(peers);
        self.count_votes(&mut wall);
    }

    /// By how many microseconds this clock is ahead of another at least, behind if negative.
    #[must_use]
    pub fn skew(&self, peer: &PeerClock) -> i64 {
        peer.skew(self.offset.load(Ordering::Acquire))
    }

    /// By how many microseconds this clock is ahead of the slowest other one, or 0; `None` while no other node answers.
    #[must_use]
    pub fn lead(&self) -> Option<i64> {
        let wall = self.lock();
        let lead = wall.peers().map(|peer| self.skew(&peer).max(0)).max();
        lead.or(wall.peers.is_none().then_some(0))
    }

    /// Whether two clocks that differ by so many microseconds count as having one time.
    #[must_use]
    pub fn is_tolerable(skew: i64) -> bool {
        is_step(skew)
    }

    /// What other nodes hold against their own status in a tie.
    #[must_use]
    pub fn status(&self) -> ClockStatus {
        self.lock().rank()
    }

    /// Whether other nodes have outvoted this clock: the node must not coordinate requests then.
    #[must_use]
    #[inline]
    pub fn is_outvoted(&self) -> bool {
        self.is_outvoted.load(Ordering::Relaxed)
    }

    /// Whether the clock is as right as the node can know. That of one which has started and hears no other is not.
    #[must_use]
    pub fn is_checked(&self) -> bool {
        self.lock().is_checked()
    }

    /// The time that no single wrong clock decides: [`NodeClock::newest_time`] if this clock [is checked](NodeClock::is_checked),
    /// and the median of the others if they have outvoted it. There is none while that would be the time of one unchecked clock
    /// which is ahead of the others. It takes no lock.
    #[must_use]
    pub fn agreed_time(&self) -> Option<WriteTime> {
        match self.agreed_offset.load(Ordering::Acquire) {
            OWN_TIME => Some(self.newest_time()),
            UNKNOWN_TIME | DISPUTED_TIME => None,
            offset => Some(WriteTime(
                offset.saturating_add(micros(self.clock.monotonic())),
            )),
        }
    }

    /// Whether there is an [agreed time](NodeClock::agreed_time), or other clocks dispute it. It does not read the clock.
    #[must_use]
    #[inline]
    pub fn is_compared(&self) -> bool {
        self.agreed_offset.load(Ordering::Acquire) != UNKNOWN_TIME
    }

    /// By how many microseconds this clock is behind the fastest one that agrees with the majority, at least. It takes no
    /// lock, and does not read the clock.
    #[must_use]
    #[inline]
    pub fn lag(&self) -> i64 {
        let fastest = self.fastest_offset.load(Ordering::Acquire);
        let lag = fastest.saturating_sub(self.offset.load(Ordering::Acquire));
        lag.clamp(0, 2 * micros(STEP_MAX))
    }

    /// How long a jumped wall clock must keep to its new time before it is followed.
    pub fn set_jump_timeout(&self, jump_timeout: Duration) {
        self.lock().jump_timeout = jump_timeout;
    }

    /// By how many microseconds the wall clock has jumped, back if negative; 0 while the node follows it.
    #[must_use]
    pub fn jump(&self) -> i64 {
        self.lock().jump()
    }

    /// The write time of a request, larger than that of every request whose time was asked for before, on any shard.
    /// Only when the node follows a wall clock that has gone back by a jump do write times go back too.
    #[must_use]
    pub fn request_time(&self) -> WriteTime {
        next_above(&self.last_request, self.now())
    }

    /// A write time for the node's own tables, larger than all before it, those of earlier runs included, whatever the wall
    /// clock does: their rows must never lose against an older row. It is for order only, and may be days ahead,
    /// so no time of user data may be derived from it.
    #[must_use]
    pub fn write_time(&self) -> WriteTime {
        next_above(&self.last_own, self.now())
    }

    /// The times that conditional updates have used without storing a ballot.
    #[must_use]
    pub const fn conditional_times(&self) -> &ConditionalTimes {
        &self.conditional
    }

    /// Makes every later [`NodeClock::write_time`] larger than `time`.
    pub fn raise_above(&self, time: WriteTime) {
        self.last_own.fetch_max(time.0, Ordering::AcqRel);
    }

    /// Whether [`NodeClock::write_time`] is ahead of steady time, because that has gone back.
    #[must_use]
    pub fn is_write_time_ahead(&self) -> bool {
        self.last_own.load(Ordering::Acquire) > self.now().saturating_add(micros(MARGIN))
    }

    /// Steady time, and no less than that of any request: for ages, and for [`NodeClock::resume`] in a later run.
    #[must_use]
    pub fn newest_time(&self) -> WriteTime {
        WriteTime(self.now().max(self.last_request.load(Ordering::Acquire)))
    }

    /// The largest time that [`NodeClock::request_time`] has returned. It does not read the clock.
    #[must_use]
    #[inline]
    pub fn last_request_time(&self) -> WriteTime {
        WriteTime(self.last_request.load(Ordering::Acquire))
    }

    /// Seconds since 1970: what expires at this time or before is gone.
    #[must_use]
    pub fn expiry_seconds(&self) -> Seconds {
        WriteTime(self.now()).seconds()
    }

    /// Seconds since 1970 for everything that cannot be taken back: what had expired by then may be removed, and a tombstone
    /// is as old as it is then. Steady time and the wall clock must agree that it is so late: if one of them is ahead by
    /// mistake, nothing is lost.
    #[must_use]
    pub fn purge_seconds(&self) -> Seconds {
        if self.purge_limit.load(Ordering::Acquire) != UNLIMITED {
            // Perhaps it has proved stable meanwhile.
            self.follow_wall();
        }
        // Before the limits, which are set before steady time jumps.
        let now = self.now().min(self.clock.wall_micros());
        let limit = self.purge_limit.load(Ordering::Acquire);
        let unchecked_limit = self.unchecked_limit.load(Ordering::Acquire);
        WriteTime(now.min(limit).min(unchecked_limit)).seconds()
    }

    /// Time since some fixed moment of this process, for measuring.
    #[must_use]
    pub fn monotonic(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Steady time.
    fn now(&self) -> i64 {
        self.offset
            .load(Ordering::Acquire)
            .saturating_add(micros(self.clock.monotonic()))
            .max(self.lower_bound.load(Ordering::Acquire))
    }

    /// Gives the clock the status that the readings of the others give it.
    fn count_votes(&self, wall: &mut WallState) {
        if wall.peers().next().is_some() {
            let offset = || self.offset.load(Ordering::Acquire);
            if !wall.is_agreed(offset(), wall.peers()) {
                let monotonic = self.clock.monotonic();
                let seen = self.clock.wall_micros().saturating_sub(micros(monotonic));
                if !is_step(seen.saturating_sub(wall.trusted)) && wall.is_agreed(seen, wall.peers())
                {
                    tracing::warn!(
                        "the wall clock agrees with the other nodes; the node now follows it"
                    );
                    (wall.seen, wall.since) = (seen, monotonic);
                    self.trust(wall);
                }
            }
            // A clock at the limit is not in and out with each reading.
            let tolerance = if self.is_outvoted() {
                STEP_MAX.saturating_sub(MARGIN)
            } else {
                STEP_MAX
            };
            wall.status = match vote(offset(), wall.rank(), wall.peers(), micros(tolerance)) {
                Vote::Agreed => ClockStatus::Agreed,
                Vote::Open => wall.status.max(ClockStatus::Unchecked),
                Vote::Outvoted => ClockStatus::Outvoted,
            };
        }
        if wall.peers.is_none() || wall.status >= ClockStatus::Confirmed {
            self.unchecked_limit.store(UNLIMITED, Ordering::Release);
        } else {
            self.unchecked_limit.fetch_min(self.now(), Ordering::AcqRel);
        }
        self.publish_agreed_offset(wall);
        let settled = wall.peers().filter(PeerClock::is_settled);
        let offsets = settled.map(|peer| peer.time.saturating_sub(micros(peer.received)));
        (self.fastest_offset).store(offsets.max().unwrap_or(i64::MIN), Ordering::Release);
        let is_outvoted = wall.status == ClockStatus::Outvoted;
        match (
            self.is_outvoted.swap(is_outvoted, Ordering::AcqRel),
            is_outvoted,
        ) {
            (false, true) => tracing::warn!(
                "the clock of this node differs too much from the other nodes: it will not coordinate requests or purge \
                 tombstones until the clocks are synchronised"
            ),
            (true, false) => tracing::info!(
                "the clock is in sync with the cluster again; the node coordinates requests again"
            ),
            _ => {}
        }
    }

    fn publish_agreed_offset(&self, wall: &WallState) {
        let offset = if wall.is_disputed(self.offset.load(Ordering::Acquire)) {
            Some(DISPUTED_TIME)
        } else if wall.is_checked() {
            Some(OWN_TIME)
        } else if wall.status == ClockStatus::Outvoted {
            // The last one stays while all others are silent.
            wall.median_offset()
        } else {
            Some(UNKNOWN_TIME)
        };
        if let Some(offset) = offset {
            self.agreed_offset.store(offset, Ordering::Release);
        }
    }

    fn trust(&self, wall: &mut WallState) {
        if wall.jump() != 0 && wall.peers.is_some() {
            // Nobody has spoken for the new time yet.
            wall.status = wall.status.min(ClockStatus::Unchecked);
            self.unchecked_limit.fetch_min(self.now(), Ordering::AcqRel);
        }
        wall.trusted = wall.seen;
        self.set_offset(wall.seen);
        self.purge_limit.store(UNLIMITED, Ordering::Release);
    }

    /// Moves steady time. Only the holder of the lock does.
    fn set_offset(&self, offset: i64) {
        let by = offset.saturating_sub(self.offset.load(Ordering::Acquire));
        if by < 0 && is_step(by) {
            self.lower_bound.fetch_max(self.now(), Ordering::AcqRel);
        } else if by < 0 {
            // Storage has the times of requests, too.
            self.raise_above(self.newest_time());
        }
        self.offset.store(offset, Ordering::Release);
        if !is_step(by) {
            self.lower_bound.store(i64::MIN, Ordering::Release);
            self.last_request.store(self.now() - 1, Ordering::Release);
        }
    }

    fn lock(&self) -> MutexGuard<'_, WallState> {
        self.wall.lock()
    }
}

/// Raises `last` to `now`, or by one if it is there already.
fn next_above(last: &AtomicI64, now: i64) -> WriteTime {
    let mut before = last.load(Ordering::Relaxed);
    loop {
        let next = now.max(before.saturating_add(1));
        match last.compare_exchange_weak(before, next, Ordering::AcqRel, Ordering::Relaxed) {
            Ok(_) => return WriteTime(next),
            Err(newer) => before = newer,
        }
    }
}

fn warn_of_jump(wall: &WallState) {
    let jump = wall.jump();
    tracing::warn!(
        seconds = jump / 1_000_000,
        jump_timeout = ?wall.jump_timeout,
        "the wall clock has jumped: expiry, purging and write timestamps ignore the jump until the clock has been stable for \
         the jump timeout, or POST /messina/clock confirms it"
    );
}

impl fmt::Debug for NodeClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeClock")
            .field("now", &self.now())
            .field("watch", &self.lock())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
