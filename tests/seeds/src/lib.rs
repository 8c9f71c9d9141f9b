//! Chooses the seeds of random tests: few by default, and all with `LONG_TESTS=1`.
//!
//! A search for an injected bug begins at its seed in `recorded.txt`. That file is read when the test runs, so a new
//! seed needs no compilation.

mod search;

use std::ops::Range;

pub use search::{recorded, search, search_among};

fn is_set(variable: &str) -> bool {
    std::env::var(variable).is_ok_and(|value| value == "1")
}

/// The name does not begin with `MESSINA_`, because the nodes of a test would warn of an unknown option.
fn is_long() -> bool {
    is_set("LONG_TESTS")
}

/// Returns `long` with `LONG_TESTS=1`, and `short` otherwise.
pub fn by_length<T>(short: T, long: T) -> T {
    if is_long() { long } else { short }
}

/// The seeds that a variable asks for, as in `3000` or `1000..2000`.
///
/// # Panics
/// It has another form, or names no seed.
#[must_use]
pub fn asked(variable: &str) -> Option<Range<u64>> {
    let text = std::env::var(variable).ok()?;
    let seeds = parse(&text);
    assert!(
        seeds.is_some(),
        "{variable}={text} names no seeds; write `3000` or `1000..2000`"
    );
    seeds
}

fn parse(text: &str) -> Option<Range<u64>> {
    let (first, end) = text.split_once("..").unwrap_or(("0", text));
    Some(first.parse().ok()?..end.parse().ok()?).filter(|seeds| !seeds.is_empty())
}

/// Runs seeds until `run` says that those so far have exercised enough; with `LONG_TESTS=1`, it runs them all.
/// Returns what `run` said last.
///
/// So a short test has the same assertions as the long one, and needs no seeds that were chosen for them.
#[must_use]
pub fn cover<T>(seeds: impl IntoIterator<Item = T>, run: impl FnMut(T) -> bool) -> bool {
    run_seeds(seeds, is_long(), run)
}

/// As [`cover`], but if the variable [asks](asked) for seeds, it runs all of those instead.
#[must_use]
pub fn cover_or_asked(variable: &str, seeds: Range<u64>, run: impl FnMut(u64) -> bool) -> bool {
    match asked(variable) {
        Some(asked) => run_seeds(asked, true, run),
        None => cover(seeds, run),
    }
}

fn run_seeds<T>(
    seeds: impl IntoIterator<Item = T>,
    runs_all: bool,
    mut run: impl FnMut(T) -> bool,
) -> bool {
    let mut is_covered = false;
    for seed in seeds {
        is_covered = run(seed);
        if is_covered && !runs_all {
            break;
        }
    }
    is_covered
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_names_a_count_or_a_range() {
        let seeds = ["3", "5..7", "0", "7..5", "many"].map(parse);
        assert_eq!(seeds, [Some(0..3), Some(5..7), None, None, None]);
    }

    #[test]
    fn only_a_short_test_ends_when_it_has_exercised_enough() {
        let outcome = |count: u64, runs_all| {
            let mut runs = 0;
            let is_covered = run_seeds(0..count, runs_all, |_| {
                runs += 1;
                runs >= 3
            });
            (is_covered, runs)
        };
        assert_eq!(outcome(9, false), (true, 3));
        assert_eq!(outcome(9, true), (true, 9));
        assert_eq!(outcome(2, false), (false, 2));
        assert_eq!(outcome(0, true), (false, 0));
    }
}
