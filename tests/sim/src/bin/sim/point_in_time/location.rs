//! The location of the backups: its schedule, its faults, and the span that it reports.

use std::collections::BTreeSet;
use std::time::Duration;

use node_archive::{Base, Coverage, Index, Scope, Span};
use node_backup_format::Backups;
use node_cluster::backups::{self, BackupChange, BackupState, Schedule};
use node_env::{Rng as _, SeededRng};
use node_repository::{Access, Location, SimFaults, SimStores};
use tokio::time::sleep;

use super::clients::until_all_serve;
use super::plan::Plan;
use crate::world::{World, random_duration, until};

pub(crate) const URL: &str = "/backups";

const POLL: Duration = Duration::from_millis(100);

/// The first time, the one after the last, and which writes a restore has.
pub(crate) type Interval = (i64, i64, Coverage);

pub(crate) fn schedule(interval_seconds: u32) -> Schedule {
    Schedule {
        location: backups::Location {
            url: URL.to_owned(),
            ..backups::Location::default()
        },
        interval_seconds,
        keep_count: None,
        keep_seconds: None,
        verify_seconds: None,
        archives_writes: true,
    }
}

pub(crate) async fn set_schedule(world: &World, interval_seconds: u32) {
    let schedule = schedule(interval_seconds);
    let node = world.host(0).shared().unwrap();
    let (change, now) = (BackupChange::Set(schedule), node.env.clock.request_time());
    node.group0.change_backups(change, now).await.unwrap();
}

async fn read_bases(world: &World) -> (Backups, Vec<Base>) {
    until_all_serve(world).await;
    let (node, location) = (world.host(0).shared().unwrap(), Location::new(URL));
    let repository = node.repositories.open(&location, Access::Read).await;
    let (backups, mut bases) = (Backups::new(repository.unwrap()), Vec::new());
    for id in backups.ids().await.unwrap() {
        let root = backups.root(id).await.unwrap();
        bases.extend(root.timeline.map(|timeline| Base {
            timeline,
            begin: root.began_at,
            end: root.ended_at,
            group0_time: root.group0_time,
            is_whole: root.is_whole(),
            lacks_cut: root.lacks_cut,
        }));
    }
    (backups, bases)
}

/// Returns the time at which the span begins.
pub(crate) async fn await_first_backup(world: &World) -> i64 {
    let has_ended = async || {
        let backups = BackupState::from_tables(&world.state().system_cache).unwrap();
        backups.is_some_and(|backups| backups.last_good.is_some())
    };
    until("the first backup has ended", POLL, has_ended).await;
    let (_, bases) = read_bases(world).await;
    assert!(!bases.is_empty(), "the first backup has no timeline");
    bases[0].end
}

/// The restorable times, as `messina backup list` computes them.
pub(crate) async fn span(world: &World) -> Vec<Interval> {
    let ((backups, bases), mut indexes) = (read_bases(world).await, Vec::new());
    for timeline in BTreeSet::from_iter(bases.iter().map(|base| base.timeline)) {
        indexes.push(Index::load(&backups.repository, timeline).await.unwrap());
    }
    Span::of(&indexes, &bases, &Scope::default()).merged(&bases)
}

/// Whether a span has all times from `first` to `last`.
pub(crate) fn covers(span: &[Interval], first: i64, last: i64) -> bool {
    let mut missing = first;
    for &(from, end, _) in span {
        if (from..end).contains(&missing) {
            missing = end;
        }
    }
    last < missing
}

/// The location is down for a while if the plan says so, and is then slow and loses requests for a while.
pub(crate) async fn disturb(stores: &SimStores, plan: &Plan, mut rng: SeededRng) {
    sleep(random_duration(&mut rng, 20_000)).await;
    if plan.has_outage {
        tracing::info!("the location is down");
        stores.set_faults(SimFaults {
            is_down: true,
            ..SimFaults::default()
        });
        sleep(random_duration(&mut rng, 50_000)).await;
    }
    stores.set_faults(SimFaults {
        latency_max: random_duration(&mut rng, 200),
        loses_one_in: [0, 10][rng.index(2)],
        ..SimFaults::default()
    });
    sleep(random_duration(&mut rng, 20_000)).await;
    stores.set_faults(SimFaults::default());
}
