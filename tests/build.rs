//! Runs more black-box tests at a time than a small machine has cores, because they mostly wait for their nodes.

use std::num::NonZero;

/// `.ci/time_tests.py` has this number too.
const THREADS_MIN: usize = 8;

fn main() {
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    // Cargo also sets this variable when it runs the tests of this package. `--test-threads` overrides it.
    println!(
        "cargo::rustc-env=RUST_TEST_THREADS={}",
        cores.max(THREADS_MIN)
    );
    // Otherwise any changed file under `tests` would compile this crate again.
    println!("cargo::rerun-if-changed=build.rs");
}
