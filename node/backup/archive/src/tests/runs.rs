//! How the objects of a chain are divided for a restore.

use super::{SECOND, entry};
use crate::names::{Cause, Kind};
use crate::runs::{CHAIN_RUNS, Runs};

#[test]
fn the_runs_of_a_chain_are_few_however_many_objects_it_has() {
    for bytes in [1, 8 << 20, 1 << 30] {
        let mut runs = Runs::new(0..=i64::MAX);
        for number in 0..100_000_i64 {
            let entry = entry(number.unsigned_abs(), number, number + 1, Kind::Writes);
            runs.add(entry, number.to_string(), bytes);
        }
        let (runs, mut next) = (runs.finish(), 0_usize);
        assert!((CHAIN_RUNS / 4..=CHAIN_RUNS).contains(&runs.len()));
        for run in runs {
            assert_eq!(run.first, next.to_string());
            next += run.objects;
            assert_eq!(run.last, (next - 1).to_string());
        }
        assert_eq!(next, 100_000);
    }
}

#[test]
fn a_run_has_the_objects_that_count_until_the_same_time() {
    let chain = [
        entry(0, 0, 20, Kind::Writes),
        entry(1, 20, 40, Kind::Writes),
        entry(2, 40, 90, Kind::Writes),
        entry(3, 50, 50, Kind::Gap(Cause::Clock)),
        entry(4, 50, 60, Kind::Writes),
        entry(5, 60, 80, Kind::Writes),
        entry(6, 80, 90, Kind::Writes),
    ];
    let mut runs = Runs::new(30 * SECOND..=70 * SECOND);
    for entry in chain {
        runs.add(entry, entry.sequence.to_string(), 1);
    }
    let runs = runs.finish().into_iter();
    let shown = runs.map(|run| format!("{} {} {}", run.first, run.last, run.until));
    assert_eq!(Vec::from_iter(shown), ["1 2 49999999", "4 5 70000000"]);
}

#[test]
fn an_object_with_a_late_transaction_is_read_without_those_before_it() {
    let mut runs = Runs::new(0..=10 * SECOND);
    for (number, (from, until)) in (0..).zip([(0, 20), (20, 40), (5, 60), (60, 80)]) {
        runs.add(
            entry(number, from, until, Kind::Writes),
            number.to_string(),
            1,
        );
    }
    let shown = runs
        .finish()
        .into_iter()
        .map(|run| format!("{} {}", run.first, run.last));
    assert_eq!(Vec::from_iter(shown), ["0 0", "2 2"]);
}
