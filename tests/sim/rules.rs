//! Rules that look like overhead until they are gone: without one of them, some story goes wrong.
//!
//! The storage's own tests show the same step by step; here the whole node is booted, and nobody aims at the rule.

use std::time::Duration;

use node_env::{InjectedBug, InjectedBugs};

use crate::story::{Plot, play};

/// Stories that may be told until one goes wrong; one in ten or twenty does.
const STORIES: u64 = 200;

/// Some story goes wrong in the way that `breaks` plots, and not otherwise.
fn some_story_goes_wrong(plot: Plot, breaks: impl Fn(Plot) -> Plot) {
    let broken = |seed| breaks(Plot { seed, ..plot });
    let wrong = (0..STORIES).find_map(|seed| Some((seed, play(broken(seed)).err()?)));
    let Some((seed, why)) = wrong else {
        panic!("{:?} does no harm", broken(0));
    };
    let kept = play(Plot { seed, ..plot });
    assert!(kept.is_ok(), "seed {seed} goes wrong anyway");
    println!("with {:?}: {why}", broken(seed));
}

/// A flush beside a slice of the clean-up, which then deletes what it has not seen.
#[test]
fn with_two_merges_at_once_a_story_goes_wrong() {
    let plot = Plot {
        writes_late: true,
        ..Plot::new(0)
    };
    some_story_goes_wrong(plot, |plot| Plot {
        bugs: InjectedBugs::only(InjectedBug::ConcurrentFlushes),
        ..plot
    });
}

#[test]
fn without_the_floor_a_story_goes_wrong() {
    let plot = Plot {
        writes_late: true,
        ..Plot::new(0)
    };
    some_story_goes_wrong(plot, |plot| Plot {
        bugs: InjectedBugs::only(InjectedBug::IgnorePurgeWatermark),
        ..plot
    });
}

/// A tablet comes to another shard, which answers before it can read what the first one has not flushed.
#[test]
fn without_waiting_for_the_shard_before_a_story_goes_wrong() {
    some_story_goes_wrong(Plot::new(0), |plot| Plot {
        bugs: InjectedBugs::only(InjectedBug::SkipMigrationWait),
        ..plot
    });
}

#[test]
fn without_patience_for_jumps_of_the_clock_a_story_goes_wrong() {
    some_story_goes_wrong(Plot::new(0), |plot| Plot {
        clock_patience: Duration::ZERO,
        ..plot
    });
}
