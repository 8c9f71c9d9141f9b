//! The one time of a transaction in the archive of writes; see `docs/internals/point-in-time.md`.
//!
//! It is not the commit time, which may be any distance ahead of all clocks.

use std::sync::atomic::Ordering;

use crate::context::Context;
use crate::transaction::records::Records;

/// Two clocks that are not outvoted differ by less. A time that is further ahead is from a clock that was wrong.
const AHEAD_MICROS_MAX: i64 = 20_000_000;

/// A restore replays the 10 s before its base backup, which must include each transaction that is prepared after that backup.
const AGE_MICROS_MAX: i64 = 5_000_000;

/// The time of this node, or that of the others if they have outvoted it. Only readings of other clocks outvote one, and
/// their skews stay published for as long as it is outvoted, even if those nodes fall silent.
fn now(cx: &Context) -> i64 {
    let own = cx.clock.newest_time().0;
    if !cx.clock.is_outvoted() {
        return own;
    }
    let skews = cx.clock_skews.load();
    let mut skews = Vec::from_iter(skews.iter().flat_map(|all| all.values().copied()));
    skews.sort_unstable();
    own.saturating_sub(skews.get(skews.len() / 2).copied().unwrap_or(0))
}

fn is_ahead(time: i64, now: i64) -> bool {
    (1..=AHEAD_MICROS_MAX).contains(&time.saturating_sub(now))
}

/// Keeps the archive of this node from passing a time, until the next tick.
fn hold(time: i64, cx: &Context) {
    let since = &cx.transactions().unresolved_since;
    if time < since.load(Ordering::SeqCst) {
        since.store(time, Ordering::SeqCst);
    }
}

/// The earliest time for a transaction that gets a lock now.
pub(crate) fn for_grant(records: &Records, cx: &Context) -> i64 {
    // The clock is read again after the hold, so the archive cannot have passed the result in between.
    hold(now(cx), cx);
    let now = now(cx);
    if is_ahead(records.archive_time, now) {
        records.archive_time
    } else {
        now
    }
}

/// The time for a plain write, if the clock would put it before a transaction that precedes it in the log.
pub(crate) fn for_write(records: &Records, cx: &Context) -> Option<i64> {
    Some(records.archive_time).filter(|time| *time > 0 && is_ahead(*time, now(cx)))
}

/// Whether a prepare must be refused, so that its next attempt gets a new time.
pub(crate) fn is_stale(time: i64, cx: &Context) -> bool {
    now(cx).saturating_sub(time) > AGE_MICROS_MAX && cx.replica.store().is_archived()
}

/// Follows a prepare that is applied.
pub(crate) fn add_prepare(time: i64, records: &mut Records, cx: &mut Context) {
    hold(time, cx);
    let latest_valid = now(cx).saturating_add(AHEAD_MICROS_MAX);
    for latest in [&mut records.archive_time, &mut cx.archive_time] {
        if !(time..=latest_valid).contains(latest) {
            *latest = time;
        }
    }
    cx.handle.transactions().set_used();
}

/// Follows a group that starts from a snapshot, or installs one.
pub(crate) fn add_snapshot(records: &Records, cx: &mut Context) {
    if records.archive_time > 0 {
        hold(records.unresolved_since(), cx);
        cx.archive_time = cx.archive_time.max(records.archive_time);
        cx.handle.transactions().set_used();
    }
}
