//! The possibly incomplete ranges in a cluster: reports, acceptances and their races.

use std::collections::BTreeSet;

use node_cluster::{ClusterFeature, IncompleteChange, IncompleteRange};

use super::scripts::create_table;
use super::upgrades::{SETTLE, change, cluster, restart, state};
use super::world::{Fate, World, host};
use crate::request::ChangeKind;

const OLD: &[&str] = &["one"];
const NEW: &[&str] = &[
    "one",
    ClusterFeature::FINALIZED.name(),
    ClusterFeature::IncompleteRanges.name(),
];

/// Three nodes with the table `k.t`, and a range of that which the first has noted.
fn noted(features: &'static [&'static str]) -> (World, IncompleteRange) {
    let mut world = cluster(&[features; 3]);
    assert_eq!(
        change(&mut world, 1, create_table("k.t", "int")),
        Fate::Done
    );
    let table = state(&world, 1).schema.table("k", "t").unwrap().id;
    let range = IncompleteRange {
        id: 1,
        reporter: host(1).0.as_u128(),
        table: table.0.as_u128(),
        truncation: state(&world, 1).truncation(table).0,
        host: None,
        first: -5,
        last: 5,
        since: 1,
        times_ahead: BTreeSet::from([2]),
        is_too_old: false,
    };
    (world, range)
}

fn ask(world: &mut World, id: u64, change: IncompleteChange) {
    let asked = world.ask(id, ChangeKind::Incomplete(change), 60).unwrap();
    world.run(SETTLE);
    assert_eq!(world.fates[asked], Fate::Done);
}

fn report(world: &mut World, range: Option<&IncompleteRange>, is_saved: bool) {
    let own = Vec::from_iter(range.cloned());
    ask(world, 1, IncompleteChange::Report { own, is_saved });
}

fn open(world: &World) -> Vec<IncompleteRange> {
    IncompleteRange::all_open(state(world, 3), &[])
}

#[test]
fn nothing_is_stored_without_the_feature() {
    let (mut world, range) = noted(OLD);
    report(&mut world, Some(&range), true);
    assert!(!IncompleteRange::any(state(&world, 1)));
}

#[test]
fn a_snapshot_has_the_range_and_a_repeated_report_writes_nothing() {
    let (mut world, range) = noted(NEW);
    world.crash(3, u64::MAX / 2);
    world.run(SETTLE);
    report(&mut world, Some(&range), true);
    let newest = state(&world, 1).newest_change();
    report(&mut world, Some(&range), true);
    ask(&mut world, 1, IncompleteChange::Review);
    assert_eq!(state(&world, 1).newest_change(), newest);
    for id in [1, 2] {
        world.ask(id, ChangeKind::Snapshot, 60).unwrap();
    }
    world.run(SETTLE);
    restart(&mut world, 3, NEW);
    assert_eq!(open(&world), [range]);
}

#[test]
fn an_accepted_range_does_not_come_back_and_its_row_goes_when_the_file_lacks_it() {
    let (mut world, range) = noted(NEW);
    report(&mut world, Some(&range), true);
    ask(&mut world, 2, IncompleteChange::Accept(vec![range.clone()]));
    ask(&mut world, 2, IncompleteChange::Review);
    report(&mut world, None, false);
    report(&mut world, Some(&range), true);
    assert!(open(&world).is_empty() && range.is_ended_in_group0(state(&world, 1)));
    report(&mut world, None, true);
    assert!(!IncompleteRange::any(state(&world, 3)));
}

#[test]
fn an_acceptance_ends_no_later_loss() {
    let (mut world, first) = noted(NEW);
    let later = |id, last| IncompleteRange {
        id,
        first: last,
        last,
        ..first.clone()
    };
    report(&mut world, Some(&first), true);
    // As after the loss of the file, the report lacks the earlier tokens.
    report(&mut world, Some(&later(2, 9)), true);
    ask(&mut world, 2, IncompleteChange::Accept(vec![first.clone()]));
    let both = IncompleteRange {
        first: first.first,
        ..later(2, 9)
    };
    let known = open(&world);
    assert_eq!(known, [both]);
    ask(&mut world, 2, IncompleteChange::Accept(known));
    report(&mut world, Some(&later(3, 20)), true);
    assert_eq!(open(&world), [later(3, 20)]);
}
