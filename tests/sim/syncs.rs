//! Every sync of a node has a reason: without it, some scenario goes wrong.
//!
//! The storage's own tests show the same for its parts; here the whole node is booted, and written by clients.
//! The others are shown there only, because they need a cut at one certain step, a full disk, or logs in a place of their own:
//! those of the names of data directory and format file, of removed and of replayed logs, of the space of segments, and of statistics.
//! That of snapshots is shown in `snapshots`, and the file of the ballot floor meets power cuts in `ballot_floors`.

use std::collections::BTreeSet;

use node_env::SyncPoint;
use node_storage::{
    SYNC_DIRECTORY, SYNC_FORMAT, SYNC_FORMAT_NAME, SYNC_LOG_DIRECTORY, SYNC_LOG_FRAMES,
    SYNC_LOG_REMOVALS, SYNC_LOG_REPLAY, SYNC_LOG_SEGMENT,
};

use crate::run_scenario_or_panic;
use crate::scenario::{ScenarioConfig, run_scenario};

fn fails_without(point: SyncPoint) {
    let (seed, why) = test_seeds::search(&format!("scenarios without {point}"), |seed| {
        let config = ScenarioConfig {
            ignored: Some(point),
            ..ScenarioConfig::new(seed)
        };
        run_scenario(config).err()
    });
    assert!(
        run_scenario(ScenarioConfig::new(seed)).is_ok(),
        "seed {seed} goes wrong anyway"
    );
    println!("without {point}, seed {seed}: {why}");
}

#[test]
fn without_the_sync_of_the_format_a_scenario_fails() {
    fails_without(SYNC_FORMAT);
}

#[test]
fn without_the_sync_of_directories_a_scenario_fails() {
    fails_without(SYNC_DIRECTORY);
}

#[test]
fn without_the_sync_of_the_names_of_segments_a_scenario_fails() {
    fails_without(SYNC_LOG_DIRECTORY);
}

#[test]
fn without_the_sync_of_frames_a_scenario_fails() {
    fails_without(SYNC_LOG_FRAMES);
}

/// A sync that is not in this list has no test anywhere.
#[test]
fn every_sync_of_a_node_is_known() {
    let known = [
        SYNC_DIRECTORY,
        SYNC_FORMAT,
        SYNC_FORMAT_NAME,
        SYNC_LOG_DIRECTORY,
        SYNC_LOG_FRAMES,
        SYNC_LOG_REMOVALS,
        SYNC_LOG_REPLAY,
        SYNC_LOG_SEGMENT,
        SyncPoint("ballot_floor.file"),
        SyncPoint("storage.statistics"),
        SyncPoint("storage.verified"),
    ];
    let known: BTreeSet<&str> = known.iter().map(|point| point.0).collect();
    let mut used = BTreeSet::new();
    let is_same = test_seeds::cover(0..4, |seed| {
        used.extend(run_scenario_or_panic(ScenarioConfig::new(seed)).syncs);
        used == known
    });
    assert!(is_same, "{used:?} are used, and {known:?} known");
}
