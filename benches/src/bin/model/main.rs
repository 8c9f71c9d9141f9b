//! Models large nodes with the real engine, by shrinking its sizes, flushes and tablets by one
//! factor, and prints the results as JSON.
//!
//! ```sh
//! cargo run --release -p messina-benches --bin model [-- --times-only]
//! ```
#![expect(clippy::print_stdout, reason = "it prints its results")]
#![expect(clippy::disallowed_methods, reason = "it measures real time")]

mod unsynced;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use backend::{
    CompactionGoal, CompactionStrategy, Engine, Factory, GcHooks, GcRun, KeepAll, OpenOptions,
    Progress, RangeHooks, RangeOptions,
};
use backend_sstable::{Sizes, SstableFactory};
use tempfile::TempDir;
use xxhash_rust::xxh3::xxh3_64_with_seed;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The node's allocator, since opening is mostly allocation.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const GIB: u64 = 1 << 30;
const FLUSH_BYTES: u64 = 128 << 20;
const ROW_BYTES: u64 = 256;
const FILES: u16 = 16_000;

/// The first two bytes of a key are its tablet.
#[derive(Clone, Copy)]
struct Tablets(CompactionStrategy);

impl GcHooks for Tablets {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(KeepAll)
    }

    fn range_hooks(&self) -> Option<Arc<dyn RangeHooks>> {
        Some(Arc::new(*self))
    }
}

impl RangeHooks for Tablets {
    fn split_key(&self, first: &[u8], middle: &[u8], last: &[u8]) -> Option<Vec<u8>> {
        let tablet = u16::from_be_bytes([0, 1].map(|at| middle.get(at).copied().unwrap_or(0)));
        let keys = [tablet, tablet.saturating_add(1)].map(|it| it.to_be_bytes().to_vec());
        keys.into_iter()
            .find(|key| first < key.as_slice() && key.as_slice() <= last)
    }

    fn options(&self, _key: &[u8]) -> (RangeOptions, Option<Vec<u8>>) {
        let mut options = RangeOptions::default();
        options.compaction = self.0;
        (options, None)
    }
}

fn open(path: &Path, sizes: Sizes, strategy: CompactionStrategy) -> Result<Arc<dyn Engine>> {
    let factory = SstableFactory::new(Arc::new(unsynced::Unsynced), sizes);
    Ok(factory.open(&OpenOptions::new(path), Arc::new(Tablets(strategy)))?)
}

fn hash(number: u64, seed: u64) -> u64 {
    xxh3_64_with_seed(&number.to_le_bytes(), seed)
}

/// Flushes the same incompressible rows into each of some tablets, and returns the bytes written.
fn flush(engine: &dyn Engine, tablets: Range<u16>, rows: impl Iterator<Item = u64>) -> Result<u64> {
    let mut tokens = Vec::from_iter(rows.map(|row| hash(row, 0)));
    tokens.sort_unstable();
    tokens.dedup();
    let (before, mut ingest) = (engine.stats().disk_bytes, engine.ingest()?);
    for tablet in tablets {
        for token in &tokens {
            let words = (1..ROW_BYTES / 8).map(|word| hash(token ^ word, tablet.into()));
            let value = Vec::from_iter(words.flat_map(u64::to_le_bytes));
            ingest.put(
                &[&tablet.to_be_bytes()[..], &token.to_be_bytes()].concat(),
                &value,
            )?;
        }
    }
    ingest.finish()?;
    Ok(engine.stats().disk_bytes - before)
}

/// Compacts until nothing is due, and returns the most bytes that the files had meanwhile.
fn settle(engine: &dyn Engine) -> Result<u64> {
    let mut peak = 0;
    loop {
        let before = engine.stats().disk_bytes;
        match engine.compact(CompactionGoal::Due)? {
            Progress::Idle => return Ok(peak.max(before)),
            Progress::Worked { written_bytes, .. } => peak = peak.max(before + written_bytes),
        }
    }
}

/// A node whose shards each flush into their own tablets.
struct Node {
    bytes: u64,
    shards: u16,
    tablets_per_shard: u16,
    factor: u64,
    /// How many shards, and tablets of each, are written. Groups are independent of each other.
    sample: (u16, u16),
}

impl Node {
    /// Fills the node with unique rows, and then overwrites as many at random.
    fn run(&self) -> Result<String> {
        let directory = TempDir::new()?;
        let strategy = RangeOptions::default().compaction;
        let engine = open(directory.path(), Sizes::divided_by(self.factor), strategy)?;
        let (shards, tablets) = self.sample;
        if self.sample != (self.shards, self.tablets_per_shard) {
            // A small database merges more lazily, so this stands for the tablets that are left out.
            flush(
                &*engine,
                u16::MAX - 1..u16::MAX,
                0..3 * GIB / self.factor / ROW_BYTES,
            )?;
        }
        let ballast = engine.stats().disk_bytes;
        let flushes = self.bytes / u64::from(self.shards) / FLUSH_BYTES;
        let rows = FLUSH_BYTES / self.factor / u64::from(self.tablets_per_shard) / ROW_BYTES;
        let (mut flushed, mut amplification, mut worst, mut data) = (0, 0.0, 0.0_f64, 0);
        let (mut runs, mut peak) = (Vec::new(), 0);
        for round in 0..2 * flushes {
            let is_overwrite = round >= flushes;
            let row = |row| {
                if is_overwrite {
                    hash(row, 1) % (flushes * rows)
                } else {
                    row
                }
            };
            for first in (0..shards).map(|shard| shard * tablets) {
                let numbers = (round * rows..(round + 1) * rows).map(row);
                flushed += flush(&*engine, first..first + tablets, numbers)?;
                peak = peak.max(settle(&*engine)? - ballast);
            }
            if !is_overwrite && round * 3 >= flushes * 2 {
                let written = flushed + engine.stats().compaction_written_bytes;
                (amplification, data) = (written as f64 / flushed as f64, flushed);
                worst = worst.max(amplification);
                runs.push(engine.stats().runs);
            }
        }
        let mean_runs = runs.iter().sum::<u64>() as f64 / runs.len() as f64;
        Ok(format!(
            r#"{{"gib": {}, "shards": {}, "factor": {}, "tablets": {}, "tablets_written": {}, "write_amplification": {amplification:.2}, "write_amplification_max": {worst:.2}, "runs_mean": {mean_runs:.1}, "runs_max": {}, "peak_space": {:.2}}}"#,
            self.bytes / GIB,
            self.shards,
            self.factor,
            self.shards * self.tablets_per_shard,
            shards * tablets,
            runs.iter().max().unwrap_or(&0),
            peak as f64 / data as f64,
        ))
    }
}

/// The CPU time of this thread in milliseconds, which only Linux tells.
fn cpu_ms() -> Option<f64> {
    // The kernel brings the count up to date when it schedules.
    std::thread::yield_now();
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    Some(text.split(' ').next()?.parse::<f64>().ok()? / 1e6)
}

/// Does `work` so many times, and returns its last result and its mean times as JSON.
fn timed<T>(times: u32, mut work: impl FnMut() -> Result<T>) -> Result<(T, String)> {
    let (cpu_before, began) = (cpu_ms(), Instant::now());
    let last = (1..times).try_fold(work()?, |_, _| work())?;
    let wall = began.elapsed().as_secs_f64() * 1e3 / f64::from(times);
    let cpu = cpu_ms()
        .zip(cpu_before)
        .map(|(now, before)| (now - before) / f64::from(times));
    let cpu = cpu.map_or("null".to_owned(), |cpu| format!("{cpu:.3}"));
    Ok((
        last,
        format!(r#"{{"wall_ms": {wall:.3}, "cpu_ms": {cpu}}}"#),
    ))
}

/// Times startup, and whole steps that merge 32 rows of each run, with the creation and removal of their files.
fn many_files(groups: u16) -> Result<String> {
    let directory = TempDir::new()?;
    let mut sizes = Sizes::default();
    sizes.group_bytes = ROW_BYTES;
    let engine = open(directory.path(), sizes, CompactionStrategy::Disabled)?;
    flush(&*engine, 0..groups, 0..32)?;
    settle(&*engine)?;
    engine.compact(CompactionGoal::Everything)?;
    let runs = FILES / groups;
    for tablet in (1..runs).flat_map(|_| 0..groups) {
        flush(&*engine, tablet..tablet + 1, 0..32)?;
    }
    engine.close()?;
    let strategy = RangeOptions::default().compaction;
    let (engine, startup) = timed(1, || open(directory.path(), sizes, strategy))?;
    let files = engine.stats().files;
    let groups = engine.backlog_above(0).map_or(0, |it| it.len());
    let step = || match engine.compact(CompactionGoal::Due)? {
        Progress::Idle => Err("no step was due".into()),
        Progress::Worked { .. } => Ok(()),
    };
    // The first step sorts all groups by their runs.
    let (((), first), ((), mean)) = (timed(1, step)?, timed(200, step)?);
    Ok(format!(
        r#"{{"files": {files}, "groups": {groups}, "startup": {startup}, "first_step": {first}, "step": {mean}}}"#
    ))
}

fn main() -> Result<()> {
    let node = |gib, shards, tablets_per_shard, factor, sample| {
        let bytes = gib * GIB;
        Node {
            bytes,
            shards,
            tablets_per_shard,
            factor,
            sample,
        }
        .run()
    };
    let mut nodes = Vec::new();
    if !std::env::args().any(|argument| argument == "--times-only") {
        nodes.push(node(64, 32, 1, 2048, (32, 1))?);
        nodes.push(node(64, 4, 4, 2048, (4, 4))?);
        nodes.push(node(10_240, 32, 64, 256, (1, 2))?);
    }
    let files = [many_files(2000)?, many_files(8000)?];
    let directory = TempDir::new()?;
    let path = directory.path().join("empty");
    let (engine, empty) = timed(1, || {
        open(&path, Sizes::default(), CompactionStrategy::Disabled)
    })?;
    engine.close()?;
    println!(
        "{{\n  \"method\": \"the real engine on files that are not synced\",\n  \"nodes\": [\n    {}\n  ],\n  \"many_files\": [\n    {}\n  ],\n  \"empty_startup\": {empty}\n}}",
        nodes.join(",\n    "),
        files.join(",\n    "),
    );
    Ok(())
}
