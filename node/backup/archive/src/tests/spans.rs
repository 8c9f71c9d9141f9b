//! Which times the names of objects make restorable.

use node_cluster::HexId;
use node_env::{Rng as _, SeededRng};

use super::{SECOND, TIMELINE, base, entry, members};
use crate::names::{self, Cause, Entry, Item, Kind};
use crate::{Base, Coverage, Index, Losses, Scope, Span};

/// A chain from the start, with an object for each 20 s.
pub(super) fn chain(until: i64) -> Vec<Entry> {
    let writes =
        (1..=until / 20).map(|n| entry(n.unsigned_abs(), n * 20 - 20, n * 20, Kind::Writes));
    let start = [entry(0, 0, 0, Kind::Start)];
    start.into_iter().chain(writes).collect()
}

pub(super) fn index(chains: &[Vec<Entry>], spare: usize) -> Index {
    let mut index = Index::new(TIMELINE);
    let hosts = Vec::from_iter(0..chains.len() as u128);
    index.members.push((0, members(&hosts, spare)));
    for (host, chain) in hosts.iter().zip(chains) {
        for entry in chain {
            index.add(Item::Entry(HexId(*host), *entry), 0);
        }
    }
    index
}

fn seconds(index: &Index, bases: &[Base]) -> Vec<(i64, i64, bool)> {
    let span = Span::of(std::slice::from_ref(index), bases, &Scope::default());
    let merged = span.merged(bases).into_iter();
    merged
        .map(|one| (one.0 / SECOND, one.1 / SECOND, one.2 == Coverage::ALL))
        .collect()
}

#[test]
fn the_span_goes_from_the_snapshots_to_the_slowest_chain_and_then_with_a_warning() {
    let chains = [chain(200), chain(300), chain(400)];
    let expected = [(50, 200, true), (200, 300, false)];
    assert_eq!(seconds(&index(&chains, 1), &[base(40, 50)]), expected);
    assert_eq!(seconds(&index(&chains, 0), &[base(40, 50)]), expected[..1]);
    let other = Base {
        timeline: HexId(8),
        ..base(40, 50)
    };
    assert_eq!(seconds(&index(&chains, 1), &[other]), []);
}

#[test]
fn a_gap_lasts_until_a_backup_that_begins_after_it() {
    let mut chains = [chain(400)];
    chains[0][6].kind = Kind::Gap(Cause::Backlog);
    let index = index(&chains, 0);
    let bases = [base(40, 50), base(125, 126), base(200, 210)];
    assert_eq!(seconds(&index, &bases), [(50, 100, true), (210, 400, true)]);
    let losses = Losses::of(&index, &bases[0], 150 * SECOND, &Scope::default());
    let span = Span::of(&[index], &bases, &Scope::default());
    assert_eq!(span.choose(300 * SECOND, &bases).unwrap().base, 2);
    assert_eq!(span.choose(150 * SECOND, &bases), None);
    let (_, gaps) = losses.quorum.unwrap();
    assert!(gaps.iter().map(|gap| gap.cause).eq([Cause::Backlog]));
}

#[test]
fn a_backup_that_left_out_nodes_serves_only_the_times_that_no_whole_one_does() {
    let mut chains = [chain(400)];
    chains[0][6].kind = Kind::Gap(Cause::Backlog);
    let partial = |begin: i64| Base {
        is_whole: false,
        ..base(begin, begin + 1)
    };
    let bases = [base(40, 50), partial(60), partial(200)];
    let span = Span::of(&[index(&chains, 0)], &bases, &Scope::default());
    assert_eq!(span.choose(90 * SECOND, &bases).unwrap().base, 0);
    assert_eq!(span.choose(300 * SECOND, &bases).unwrap().base, 2);
    let lacking = Coverage {
        partial_base: Some(2),
        is_complete: true,
    };
    let expected = [
        (50 * SECOND, 100 * SECOND, Coverage::ALL),
        (201 * SECOND, 400 * SECOND, lacking),
    ];
    assert_eq!(span.merged(&bases), expected);
}

#[test]
fn the_span_shows_the_gaps_of_a_whole_backup_that_a_restore_prefers() {
    let mut chains = [chain(400), chain(400), chain(400)];
    chains[0][6].kind = Kind::Gap(Cause::Backlog);
    let partial = Base {
        is_whole: false,
        ..base(200, 210)
    };
    assert_eq!(
        seconds(&index(&chains, 1), &[base(40, 50), partial]),
        [(50, 100, true), (100, 400, false)]
    );
}

#[test]
fn the_newest_timeline_restores_the_times_that_two_have() {
    let (older, mut newer) = (index(&[chain(400)], 0), index(&[chain(300)], 0));
    newer.timeline = HexId(8);
    let second = Base {
        timeline: newer.timeline,
        ..base(40, 50)
    };
    let bases = [base(90, 100), second];
    let span = Span::of(&[older, newer], &bases, &Scope::default());
    assert_eq!(span.choose(200 * SECOND, &bases).unwrap().base, 1);
    assert_eq!(span.choose(350 * SECOND, &bases).unwrap().base, 0);
}

#[test]
fn a_removed_node_counts_only_until_its_removal() {
    let mut index = index(&[chain(100), chain(400), chain(400)], 1);
    index.members.push((200 * SECOND, members(&[1, 2], 1)));
    assert_eq!(
        seconds(&index, &[base(40, 50), base(250, 260)]),
        [(50, 100, true), (100, 260, false), (260, 400, true)]
    );
}

#[test]
fn a_clock_that_goes_back_voids_the_times_that_come_again() {
    let mut chains = [chain(400)];
    chains[0].push(entry(21, 150, 150, Kind::Gap(Cause::Clock)));
    chains[0].push(entry(22, 150, 300, Kind::Writes));
    assert_eq!(
        seconds(&index(&chains, 0), &[base(40, 50), base(200, 210)]),
        [(50, 150, true), (210, 300, true)]
    );
}

#[test]
fn an_import_ends_the_span_of_its_table() {
    let (mut index, mut later) = (index(&[chain(400)], 0), members(&[0], 0));
    later.imports.insert(HexId(9), 100 * SECOND);
    index.members.push((100 * SECOND, later));
    assert_eq!(seconds(&index, &[base(40, 50)]), [(50, 100, true)]);
    let scope = Scope {
        tables: [HexId(10)].into(),
        ..Scope::default()
    };
    let span = Span::of(&[index], &[base(40, 50)], &scope);
    assert_eq!(
        span.merged(&[base(40, 50)]),
        [(50 * SECOND, 400 * SECOND, Coverage::ALL)]
    );
}

#[test]
fn an_import_counts_from_when_a_node_saw_it_if_group_0_is_ahead() {
    let (mut index, mut later) = (index(&[chain(400)], 0), members(&[0], 0));
    later.imports.insert(HexId(9), 5_000 * SECOND);
    index.members.push((100 * SECOND, later));
    assert_eq!(
        seconds(&index, &[base(40, 50), base(200, 210)]),
        [(50, 100, true), (210, 400, true)]
    );
}

#[test]
fn no_restorable_time_needs_more_missing_objects_than_it_may() {
    for seed in 0..200 {
        let (mut rng, mut lost) = (SeededRng::new(seed), Vec::new());
        let mut chains = [chain(600), chain(600), chain(600)];
        for (host, chain) in chains.iter_mut().enumerate() {
            chain.retain(|entry| {
                let is_lost = rng.one_in(25);
                lost.extend(is_lost.then_some((host, *entry)));
                !is_lost
            });
        }
        let bases = [base(40, 50), base(300, 320)];
        let span = Span::of(&[index(&chains, 1)], &bases, &Scope::default());
        for time in (0..620).step_by(7).map(|second| second * SECOND) {
            let Some(interval) = span.choose(time, &bases) else {
                continue;
            };
            let base = bases[interval.base];
            let needed = lost
                .iter()
                .filter(|(_, entry)| entry.until > base.begin && entry.from <= time);
            let needed = Vec::from_iter(needed);
            assert!(base.end <= time && time < 600 * SECOND, "seed {seed}");
            assert!(!interval.is_complete || needed.is_empty(), "seed {seed}");
            for (host, entry) in &needed {
                let mut others = needed.iter().filter(|other| other.0 != *host);
                assert!(others.all(|other| other.1 != *entry), "seed {seed}");
            }
        }
    }
}

#[test]
fn names_come_back_and_sort_by_their_numbers() {
    let refers = Kind::Refers {
        document: names::Document::Members,
        change: 5,
        at: 4,
    };
    let kinds = [Kind::Start, Kind::Writes, Kind::Gap(Cause::Log), refers];
    let mut last = String::new();
    for (sequence, kind) in [9, 10, 16, 1 << 32].into_iter().zip(kinds) {
        let entry = entry(sequence, 1, 2, kind);
        let name = entry.name(TIMELINE, HexId(1));
        let item = Item::Entry(HexId(1), entry);
        assert_eq!(names::parse(&name), Some((TIMELINE, item)));
        assert_eq!(names::parse(&format!("{name}-1")), None);
        assert!(std::mem::replace(&mut last, name.clone()) < name);
    }
}

#[test]
fn the_times_since_a_clock_had_jumped_ahead_are_a_gap_once_it_is_back() {
    let mut chains = [chain(100)];
    chains[0].push(entry(6, 100, 9_000, Kind::Writes));
    chains[0].push(entry(7, 9_000, 9_020, Kind::Writes));
    chains[0].push(entry(8, 150, 150, Kind::Gap(Cause::Clock)));
    let span = seconds(&index(&chains, 0), &[base(40, 50)]);
    assert_eq!(span, [(50, 100, true)]);
}
