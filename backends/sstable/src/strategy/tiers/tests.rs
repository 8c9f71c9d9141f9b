//! A model of one group, in which runs have only sizes and all keys are unique.

use proptest::prelude::*;
use rstest::rstest;

use super::*;
use crate::strategy::{FRUGAL_PERCENT, PERCENT};

const MIB: u64 = 1 << 20;

fn tiers(fanout: usize) -> Tiers {
    Tiers {
        fanout,
        floor_bytes: MIB / 16,
        last_run: Some(LastRun {
            percent: PERCENT,
            eager_bytes: 256 * MIB,
        }),
    }
}

/// Adds a run, merges until nothing is due, and returns the bytes written, with the flush.
fn flush(tiers: &Tiers, sizes: &mut Vec<u64>, bytes: u64) -> u64 {
    sizes.insert(0, bytes);
    let mut written = bytes;
    while let Some(runs) = tiers.choose(sizes) {
        assert!(runs.len() > 1, "a merge of {runs:?} would never end");
        let merged = sizes.drain(runs.clone()).sum();
        sizes.insert(runs.start, merged);
        written += merged;
    }
    written
}

fn frugal(fanout: usize) -> Tiers {
    Tiers {
        last_run: Some(LastRun {
            percent: FRUGAL_PERCENT,
            eager_bytes: 0,
        }),
        ..tiers(fanout)
    }
}

/// Adds a watched run, merges until nothing is due, and returns how many merges crossed the mark.
fn flush_watched(tiers: &Tiers, sizes: &mut Vec<u64>, watched: &mut usize, bytes: u64) -> usize {
    sizes.insert(0, bytes);
    *watched += 1;
    let mut crossings = 0;
    while let Some(runs) = tiers.choose_apart(sizes, || *watched) {
        assert!(runs.len() > 1, "a merge of {runs:?} would never end");
        if runs.start < *watched {
            crossings += usize::from(runs.end > *watched);
            *watched = runs.start + 1 + watched.saturating_sub(runs.end);
        }
        let merged = sizes.drain(runs.clone()).sum();
        sizes.insert(runs.start, merged);
    }
    crossings
}

/// The worst write amplification is taken over the last third of the flushes, since it peaks after
/// each merge into the last run.
#[rstest]
#[case::of_64_gb_on_32_shards(128, 16, 7.0, 4)]
#[case::of_64_gb_on_4_shards(32, 128, 7.0, 7)]
#[case::of_10_tb_on_32_shards(2, 2560, 10.0, 14)]
fn a_tablet_meets_the_targets(
    #[case] flush_mib: u64,
    #[case] flushes: u64,
    #[case] amplification_max: f64,
    #[case] runs_max: usize,
) {
    let (mut sizes, mut written) = (Vec::new(), 0);
    for count in 1..=flushes {
        written += flush(&tiers(4), &mut sizes, flush_mib * MIB);
        assert!(sizes.len() <= runs_max, "{sizes:?}");
        if count * 3 > flushes * 2 {
            let all = count * flush_mib * MIB;
            let amplification = written as f64 / all as f64;
            assert!(
                amplification <= amplification_max,
                "{amplification} after {count}"
            );
            assert!(
                sizes.last().is_some_and(|last| all * 3 <= last * 4),
                "{sizes:?}"
            );
        }
    }
}

#[test]
fn a_small_last_run_waits_for_as_many_runs_as_the_fanout() {
    assert_eq!(tiers(4).choose(&[30 * MIB, 30 * MIB, 90 * MIB]), None);
    assert_eq!(
        tiers(4).choose(&[MIB, MIB, 30 * MIB, 30 * MIB, 90 * MIB]),
        Some(0..5)
    );
    assert_eq!(tiers(4).choose(&[300 * MIB, 900 * MIB]), Some(0..2));
}

#[test]
fn a_merge_includes_the_tier_that_its_result_would_fill() {
    let sizes = [1, 1, 1, 1, 4, 4, 4, 16, 1000].map(|size| size * MIB);
    assert_eq!(tiers(4).choose(&sizes), Some(0..7));
}

proptest! {
    #[test]
    fn runs_of_any_sizes_never_pile_up(
        fanout in 2..64_usize,
        exponents in prop::collection::vec(0..40_u32, 1..200),
        is_shrinking: bool,
    ) {
        let mut exponents = exponents;
        if is_shrinking {
            exponents.sort_unstable_by(|left, right| right.cmp(left));
        }
        let mut sizes = Vec::new();
        for exponent in exponents {
            flush(&tiers(fanout), &mut sizes, 1 << exponent);
            prop_assert!(sizes.len() < RUNS_MAX.max(fanout.min(FANOUT_MAX)));
        }
    }
}

#[rstest]
#[case::nothing_is_watched(&[1, 1, 1, 1, 999], 0, Some(0..4))]
#[case::a_tier_of_watched_runs(&[1, 1, 1, 1, 999], 4, Some(0..4))]
#[case::a_tier_across(&[1, 1, 1, 1, 999], 2, None)]
#[case::a_full_tier_on_the_older_side(&[1, 1, 1, 1, 1, 999], 1, Some(1..5))]
#[case::the_last_run_takes_the_older_side(&[10, 400, 999], 1, Some(1..3))]
#[case::much_is_watched(&[400, 10, 999], 1, Some(0..3))]
fn watched_runs_stay_apart(
    #[case] mebibytes: &[u64],
    #[case] watched: usize,
    #[case] expected: Option<Range<usize>>,
) {
    let sizes = Vec::from_iter(mebibytes.iter().map(|size| size * MIB));
    assert_eq!(tiers(4).choose_apart(&sizes, || watched), expected);
}

/// A repair after every 50 flushes watches the runs that follow it.
#[test]
fn watched_runs_cost_few_runs_and_are_seldom_merged_with_older_ones() {
    let (tiers, mut sizes) = (tiers(4), vec![5_000 * MIB]);
    let (mut watched, mut crossings) = (0, 0);
    for flush in 0..5_000 {
        if flush % 50 == 0 {
            watched = 0;
        }
        crossings += flush_watched(&tiers, &mut sizes, &mut watched, MIB);
        assert!(sizes.len() < RUNS_MAX + 4, "{sizes:?}");
    }
    assert_eq!(crossings, 0);
    assert!(sizes[sizes.len() - 1] > 7_500 * MIB, "{sizes:?}");
}

#[rstest]
#[case::only_watched_runs_wait(&[125, 999], 0..2)]
#[case::most_is_watched(&[119, 2, 999], 0..3)]
#[case::little_is_watched(&[2, 119, 999], 1..3)]
fn a_mark_does_not_keep_space_that_is_short(
    #[case] mebibytes: &[u64],
    #[case] expected: Range<usize>,
) {
    let sizes = Vec::from_iter(mebibytes.iter().map(|size| size * MIB));
    assert_eq!(frugal(4).choose_apart(&sizes, || 1), Some(expected));
}

#[test]
fn a_high_fanout_does_not_fill_a_tier_on_each_side_of_a_mark() {
    let (mut sizes, mut watched) = (vec![MIB; 30], 0);
    sizes.push(5_000 * MIB);
    for _ in 0..100 {
        flush_watched(&tiers(FANOUT_MAX), &mut sizes, &mut watched, MIB);
        assert!(sizes.len() < FANOUT_MAX, "{sizes:?}");
    }
}

proptest! {
    /// Repairs come at any times, and then stop.
    #[test]
    fn a_mark_neither_piles_up_runs_nor_delays_the_last_run(
        fanout in 2..64_usize,
        exponents in prop::collection::vec(0..40_u32, 1..200),
        repairs in prop::collection::vec(0..100_usize, 0..8),
        is_frugal: bool,
    ) {
        let tiers = if is_frugal { frugal(fanout) } else { tiers(fanout) };
        let (mut sizes, mut watched) = (Vec::new(), 0);
        for (flush, exponent) in exponents.into_iter().enumerate() {
            if repairs.contains(&flush) {
                watched = 0;
            }
            flush_watched(&tiers, &mut sizes, &mut watched, 1 << exponent);
            prop_assert!(sizes.len() < FANOUT_MAX);
            prop_assert!(!tiers.is_last_run_due(&sizes));
        }
    }
}
