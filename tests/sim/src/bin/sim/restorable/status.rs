//! The schedule and its restore checks, as an operator sees them. Any node may be down.

use std::time::Duration;

use node_cluster::backups::{BackupChange, BackupState, RestoreCheck};
use node_env::{Deadline, Rng as _, SeededRng};
use tokio::time::sleep;

use crate::point_in_time::journal::{TABLES, Table};
use crate::world::{TIMEOUT, World, until};

const POLL: Duration = Duration::from_millis(250);

/// Each change is one that may be repeated.
pub(crate) async fn change(world: &World, change: BackupChange) {
    tracing::info!(%change, "operator");
    let is_made = async || {
        let node = world.serving().swap_remove(0);
        let now = node.env.clock.request_time();
        let made = node.group0.change_backups(change.clone(), now).await;
        made.is_ok()
    };
    until("the schedule is changed", POLL, is_made).await;
}

pub(crate) fn schedule_state(world: &World) -> BackupState {
    let state = BackupState::from_tables(&world.state().system_cache);
    state.unwrap().unwrap()
}

/// Asks for a backup, and waits until one has succeeded.
pub(crate) async fn take_backup(world: &World) {
    let before = schedule_state(world).last_good;
    change(world, BackupChange::Request).await;
    let has_ended = async || schedule_state(world).last_good != before;
    until("a backup has succeeded", POLL, has_ended).await;
}

/// Waits until a node shows such a check.
pub(crate) async fn await_check(
    world: &World,
    what: &str,
    limit: Duration,
    holds: impl Fn(&RestoreCheck) -> bool,
) -> RestoreCheck {
    let deadline = Deadline::after(limit);
    loop {
        let mut checks = Vec::<RestoreCheck>::new();
        for node in world.serving() {
            let check = node.backups().restore_check.load();
            checks.extend(Option::clone(&check));
        }
        let newest = checks.into_iter().max_by_key(|check| check.checked_at);
        if let Some(check) = newest.as_ref().filter(|check| holds(check)) {
            tracing::info!(?check, "{what}");
            return check.clone();
        }
        assert!(
            !deadline.has_passed(),
            "timed out waiting until {what}: {newest:?}, {:?}",
            schedule_state(world).outcomes
        );
        sleep(POLL).await;
    }
}

/// Waits for a check that began after this time in milliseconds.
pub(crate) async fn check_after(world: &World, time: i64) -> RestoreCheck {
    let is_later = |check: &RestoreCheck| check.checked_at > time;
    await_check(world, "a check has followed the faults", TIMEOUT, is_later).await
}

/// The tables that a check calls restorable at a time in milliseconds.
pub(crate) fn restorable_tables(check: &RestoreCheck, time: i64) -> Vec<Table> {
    let is_restorable = |&(keyspace, name): &Table| {
        let mut lagging = check.lagging.iter();
        let lag = lagging.find(|one| one.keyspace == keyspace && one.table == name);
        let ends = check
            .earliest
            .zip(lag.map_or(check.latest, |lag| lag.latest));
        let full_name = format!("{keyspace}.{name}");
        let mut gaps = check
            .gaps
            .iter()
            .filter(|gap| gap.tables.contains(&full_name));
        ends.is_some_and(|(first, last)| (first..=last).contains(&time))
            && !gaps.any(|gap| (gap.from..=gap.until).contains(&time))
    };
    TABLES.into_iter().filter(is_restorable).collect()
}

/// The first and the last restorable time, those beside one gap and at the end of one table that lags, and a random one.
pub(crate) fn choose_times(check: &RestoreCheck, rng: &mut SeededRng) -> Vec<i64> {
    let mut times = Vec::from_iter(check.earliest.into_iter().chain(check.latest));
    if !check.gaps.is_empty() {
        let gap = &check.gaps[rng.index(check.gaps.len())];
        times.extend([gap.from - 1, gap.until + 1]);
    }
    times.extend(check.lagging.iter().find_map(|one| one.latest));
    let is_restorable = |time: &i64| !restorable_tables(check, *time).is_empty();
    if let Some((first, last)) = check.earliest.zip(times.iter().copied().max()) {
        let mut random = (0..20).map(|_| first + rng.below(last.abs_diff(first) + 1).cast_signed());
        times.extend(random.find(is_restorable));
    }
    times.retain(is_restorable);
    times.sort_unstable();
    times.dedup();
    times
}
