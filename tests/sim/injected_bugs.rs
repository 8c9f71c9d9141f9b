//! Safety rules that look like overhead: with the bug injected that disables one, some scenario fails.
//!
//! The storage's own tests show the same step by step; here the whole node is booted, and nobody aims at the rule.

use std::time::Duration;

use backend_memory::EngineKind;
use node_env::InjectedBugs;

use crate::scenario::{ScenarioConfig, run_scenario};
use crate::world::Workload;

/// Some scenario goes wrong with the config that `breaks` makes, and not otherwise.
fn some_scenario_fails(
    name: &str,
    config: ScenarioConfig,
    breaks: impl Fn(ScenarioConfig) -> ScenarioConfig,
) {
    // The rules of operands have a workload of their own in the `sim` program.
    let config = ScenarioConfig {
        engine: Some(EngineKind::Memory),
        ..config
    };
    let broken = |seed| breaks(ScenarioConfig { seed, ..config });
    let (seed, why) = test_seeds::search(&format!("scenarios {name}"), |seed| {
        run_scenario(broken(seed)).err()
    });
    let kept = run_scenario(ScenarioConfig { seed, ..config });
    assert!(kept.is_ok(), "seed {seed} goes wrong anyway");
    println!("with {:?}: {why}", broken(seed));
}

/// A flush misses that tombstone GC removes the header of a partition, and does not write it again.
/// Reads then miss the new range tombstone, and return a late write.
#[test]
fn with_two_merges_at_once_a_scenario_fails() {
    let config = ScenarioConfig {
        workload: Workload::FlushesDuringGc,
        ..ScenarioConfig::new(0)
    };
    some_scenario_fails("ConcurrentFlushes", config, |config| ScenarioConfig {
        bugs: InjectedBugs::only(node_storage::bugs::ConcurrentFlushes),
        ..config
    });
}

#[test]
fn without_the_purge_watermark_a_scenario_fails() {
    let config = ScenarioConfig {
        workload: Workload::LateWrites,
        ..ScenarioConfig::new(0)
    };
    some_scenario_fails("IgnorePurgeWatermark", config, |config| ScenarioConfig {
        bugs: InjectedBugs::only(node_storage::bugs::IgnorePurgeWatermark),
        ..config
    });
}

/// A tablet comes to another shard, which answers before it can read what the first one has not flushed.
#[test]
fn without_waiting_for_the_shard_before_a_scenario_fails() {
    some_scenario_fails("SkipMigrationWait", ScenarioConfig::new(0), |config| {
        ScenarioConfig {
            bugs: InjectedBugs::only(node_replica::bugs::SkipMigrationWait),
            ..config
        }
    });
}

#[test]
fn without_the_clock_jump_timeout_a_scenario_fails() {
    some_scenario_fails(
        "without clock_jump_timeout",
        ScenarioConfig::new(0),
        |config| ScenarioConfig {
            clock_jump_timeout: Duration::ZERO,
            ..config
        },
    );
}
