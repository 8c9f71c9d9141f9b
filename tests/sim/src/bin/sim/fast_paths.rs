//! The names of the fast paths' states, in flags and summaries.

use node_env::FastPaths;

/// The values of `--fast-paths`.
pub(crate) const NAMES: [&str; 2] = ["on", "off"];

/// The key under which the summary of a workload counts its seeds without the fast paths.
pub(crate) const SEEDS_WITHOUT: &str = "seeds with fast paths off";

pub(crate) fn name(fast_paths: FastPaths) -> &'static str {
    if fast_paths.is_enabled() { "on" } else { "off" }
}

/// Parses one of [`NAMES`].
pub(crate) fn named(name: &str) -> FastPaths {
    if name == "off" {
        FastPaths::DISABLED
    } else {
        FastPaths::ENABLED
    }
}

#[cfg(test)]
mod tests {
    use messina_sim::fast_paths::of_seed;

    #[test]
    fn half_of_the_seeds_run_without_fast_paths() {
        let without = Vec::from_iter((0..200).filter(|seed| !of_seed(*seed).is_enabled()));
        assert_eq!(without.len(), 100);
        // Even seeds have three nodes, and odd ones five.
        let even = without.iter().filter(|seed| seed.is_multiple_of(2)).count();
        assert!((25..75).contains(&even), "{even}");
    }
}
