//! A paused runtime for tests: virtual time, one thread, tasks that need not be `Send`.
//!
//! Behind the feature `simulation`, because it switches tokio's virtual time on for the whole build.

use std::future::Future;

use tokio::runtime::{Builder, LocalOptions, LocalRuntime, RngSeed};

/// Runs a future on a [`runtime`].
///
/// # Panics
/// With whatever the future panics with.
pub fn run<T>(future: impl Future<Output = T>) -> T {
    runtime(0).block_on(future)
}

/// A paused local runtime whose choices come from a seed: time passes only when everybody waits, and then at once.
///
/// # Panics
/// If the operating system gives none.
#[must_use]
pub fn runtime(seed: u64) -> LocalRuntime {
    #[expect(
        clippy::expect_used,
        reason = "a test cannot go on without its runtime"
    )]
    Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .build_local(LocalOptions::default())
        .expect("a runtime for a test")
}
