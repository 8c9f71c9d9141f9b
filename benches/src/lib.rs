//! Shared code of the benchmarks in `src/bin`. Each prints Markdown tables, and lists its options with `--help`.
//!
//! Build them with the server that they start: `cargo build --profile dist -p messina -p messina-benches`.
//! Most run the server as a child process (`node`) and load it over one connection (`pipeline`); `model`, `requests` and `rpc` link its crates.
//! Data is stored below `TMPDIR`, so point that at the disk to be measured.

pub mod arguments;
pub mod node;
pub mod pipeline;
pub mod rows;
pub mod stats;
pub mod stopwatch;
pub mod threads;
pub mod usage;

/// A benchmark exits at the first error and prints it.
pub type BenchResult<T = ()> = Result<T, Box<dyn std::error::Error>>;
