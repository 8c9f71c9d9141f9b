//! The choice of the seeds that run without the fast paths.

use node_env::{FastPaths, Rng as _, SeededRng};

/// Disables the fast paths for one of each two consecutive seeds. Which one is drawn from a stream
/// of its own, so it neither shifts the schedule nor follows the number of nodes.
#[must_use]
pub fn of_seed(seed: u64) -> FastPaths {
    if SeededRng::new(seed / 2).fork("fast paths").below(2) == seed % 2 {
        FastPaths::DISABLED
    } else {
        FastPaths::ENABLED
    }
}
