//! Jumps both ways, restarts, and write times that stay unique.

use super::*;
use crate::clock::{SimClock, SystemClock};

const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;
const START: i64 = 1_000 * DAY;

fn node() -> (Arc<SimClock>, NodeClock) {
    let sim = Arc::new(SimClock::manual(START));
    (sim.clone(), NodeClock::new(sim))
}

/// Time passes, and the node looks at the wall clock each second.
fn pass(sim: &SimClock, node: &NodeClock, time: Duration) {
    for _ in 0..time.as_secs() {
        sim.advance(Duration::from_secs(1));
        node.follow_wall();
    }
}

#[test]
fn write_times_are_unique_while_time_stands_still() {
    let (_, node) = node();
    let times = [node.request_time().0, node.request_time().0];
    assert_eq!(times, [START, START + 1]);
    assert_eq!(node.newest_time().0, START + 1);
}

#[test]
fn a_small_correction_is_followed_and_time_never_goes_back() {
    let (sim, node) = node();
    sim.jump_wall_micros(7 * SECOND);
    node.follow_wall();
    assert_eq!(node.request_time().0, START + 7 * SECOND);
    sim.jump_wall_micros(-7 * SECOND);
    node.follow_wall();
    assert_eq!(node.request_time().0, START + 7 * SECOND + 1);
    pass(&sim, &node, Duration::from_secs(8));
    assert_eq!(node.expiry_seconds().0, (START + 8 * SECOND) / SECOND);
    assert_eq!(node.jump(), 0);
}

#[test]
fn small_corrections_do_not_add_up_to_a_jump() {
    let (sim, node) = node();
    for _ in 0..100 {
        sim.jump_wall_micros(9 * SECOND);
        node.follow_wall();
    }
    assert_eq!(node.expiry_seconds().0, (START + 9 * SECOND) / SECOND);
    assert_eq!(node.jump(), 900 * SECOND);
}

#[test]
fn a_short_jump_changes_nothing_in_either_direction() {
    for jump in [11 * DAY, -11 * DAY] {
        let (sim, node) = node();
        sim.jump_wall_micros(jump);
        pass(&sim, &node, Duration::from_secs(3));
        assert_eq!(node.jump(), jump);
        let now = START + 3 * SECOND;
        assert_eq!(node.request_time().0, now);
        assert_eq!(node.expiry_seconds().0, now / SECOND);
        assert_eq!(node.purge_seconds().0, (now + jump.min(0)) / SECOND);
        sim.jump_wall_micros(-jump);
        pass(&sim, &node, Duration::from_secs(1));
        assert_eq!(node.jump(), 0);
        assert_eq!(node.request_time().0, now + SECOND);
    }
}

#[test]
fn a_jump_that_lasts_is_followed() {
    for jump in [11 * DAY, -11 * DAY] {
        let (sim, node) = node();
        sim.jump_wall_micros(jump);
        node.follow_wall();
        pass(&sim, &node, JUMP_TIMEOUT - Duration::from_secs(1));
        assert_eq!(node.request_time().0, sim.wall_micros() - jump);
        pass(&sim, &node, Duration::from_secs(1));
        assert_eq!(node.request_time().0, sim.wall_micros());
        assert_eq!(node.jump(), 0);
        // The node's own rows never lose against older ones.
        let own = node.write_time().0;
        assert!(own >= sim.wall_micros() && node.write_time().0 > own);
    }
}

#[test]
fn an_operator_confirms_a_jump_at_once() {
    let (sim, node) = node();
    sim.jump_wall_micros(11 * DAY);
    node.trust_wall();
    assert_eq!((node.jump(), node.request_time().0), (0, START + 11 * DAY));
    let (sim, node) = self::node();
    sim.jump_wall_micros(11 * DAY);
    node.set_jump_timeout(Duration::ZERO);
    node.follow_wall();
    assert_eq!(node.expiry_seconds().0, (START + 11 * DAY) / SECOND);
}

#[test]
fn a_restart_goes_on_behind_the_newest_write() {
    // The clock was corrected by a little meanwhile.
    let (sim, node) = node();
    node.resume(WriteTime(START + SECOND));
    assert_eq!(node.request_time().0, START + SECOND + 1);
    pass(&sim, &node, Duration::from_secs(2));
    assert_eq!(node.request_time().0, START + 2 * SECOND);
    // The clock has gone back far: it may be wrong.
    let (sim, node) = self::node();
    node.resume(WriteTime(START + 11 * DAY));
    assert_eq!(node.jump(), -11 * DAY - 1);
    // It may as well have been wrong before: what lives by the wall clock must stay.
    assert_eq!(node.purge_seconds().0, START / SECOND);
    assert_eq!(node.request_time().0, START + 11 * DAY + 1);
    pass(&sim, &node, JUMP_TIMEOUT);
    assert_eq!(node.request_time().0, sim.wall_micros());
    assert!(node.write_time().0 > START + 11 * DAY);
}

#[test]
fn nothing_is_purged_by_a_clock_that_has_not_proved_stable() {
    let (sim, node) = node();
    let newest = START - 11 * DAY;
    node.resume(WriteTime(newest));
    assert_eq!(node.expiry_seconds().0, START / SECOND);
    assert_eq!(node.purge_seconds().0, newest / SECOND);
    // The clock had been wrong at the start: nothing was lost by it.
    sim.jump_wall_micros(-11 * DAY);
    node.follow_wall();
    pass(&sim, &node, JUMP_TIMEOUT - Duration::from_secs(1));
    assert_eq!(node.purge_seconds().0, newest / SECOND);
    pass(&sim, &node, Duration::from_secs(1));
    assert_eq!(node.purge_seconds().0, sim.wall_micros() / SECOND);
    assert_eq!(node.expiry_seconds().0, sim.wall_micros() / SECOND);
}

#[test]
fn threads_never_get_the_same_time() {
    let node = NodeClock::new(Arc::new(SystemClock::new()));
    let times = || (0..5_000).map(|_| node.request_time().0).collect();
    let mut all: Vec<i64> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..4).map(|_| scope.spawn(times)).collect();
        workers
            .into_iter()
            .flat_map(|worker| {
                let times: Vec<i64> = worker.join().unwrap();
                assert!(times.is_sorted_by(|a, b| a < b));
                times
            })
            .collect()
    });
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), 20_000);
}

#[test]
fn the_agreed_time_is_never_that_of_one_wrong_clock() {
    let (_, node) = node();
    let peer = |time| PeerClock {
        time,
        jump: 0,
        status: ClockStatus::Agreed,
        sent: node.monotonic(),
        received: node.monotonic(),
    };
    node.expect_peers();
    assert_eq!(node.agreed_time(), None);
    node.compare(vec![peer(START - DAY), peer(START - DAY + SECOND)]);
    assert_eq!(node.agreed_time(), Some(WriteTime(START - DAY)));
    node.compare(Vec::new());
    assert_eq!(node.agreed_time(), Some(WriteTime(START - DAY)));
    node.compare(vec![peer(START + SECOND), peer(START + DAY)]);
    assert_eq!(node.agreed_time(), Some(WriteTime(START)));
}

#[test]
fn an_unchecked_clock_that_is_ahead_of_the_only_other_gives_no_agreed_time() {
    use ClockStatus::{Agreed, Outvoted, Unchecked};
    let ahead = 30 * SECOND;
    // This clock has jumped in the cases with a jump, so it loses the tie.
    for (jump, other, status, expected) in [
        (0, START - ahead, Outvoted, None),
        (DAY, START + ahead, Unchecked, None),
        (DAY, START + ahead, Agreed, Some(START + ahead)),
        (0, START - ahead, Unchecked, Some(START - ahead)),
        (0, START + ahead, Unchecked, Some(START)),
    ] {
        let (sim, node) = node();
        let peer = |time, status| PeerClock {
            time,
            jump: 0,
            status,
            sent: node.monotonic(),
            received: node.monotonic(),
        };
        node.expect_peers();
        sim.jump_wall_micros(jump);
        node.follow_wall();
        node.compare(vec![peer(other, status)]);
        let case = (jump, other, status);
        assert_eq!(node.agreed_time(), expected.map(WriteTime), "{case:?}");
        assert!(node.is_compared());
        node.compare(vec![peer(other, status), peer(START, Unchecked)]);
        assert_eq!(node.agreed_time(), Some(WriteTime(START)), "{case:?}");
    }
}

#[test]
fn only_a_clock_that_agrees_with_the_majority_gives_a_lag() {
    let (_, node) = node();
    let peer = |time, status| PeerClock {
        time,
        jump: 0,
        status,
        sent: node.monotonic(),
        received: node.monotonic(),
    };
    node.compare(vec![
        peer(START + 3 * SECOND, ClockStatus::Agreed),
        peer(START + DAY, ClockStatus::Outvoted),
    ]);
    assert_eq!(node.lag(), 3 * SECOND);
    node.compare(vec![peer(START - SECOND, ClockStatus::Agreed)]);
    assert_eq!(node.lag(), 0);
}
