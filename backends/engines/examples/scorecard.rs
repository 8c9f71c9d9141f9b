//! Each engine's features and costs: two tables in Markdown.
//!
//! ```text
//! cargo run --release -p messina-backend-engines --example scorecard
//! ```
//!
//! Costs are processor time of the whole process, the engine's own threads included, which other work on the machine
//! disturbs least. They need Linux, because they are read from `/proc`.
#![expect(clippy::print_stdout, reason = "printing is what it does")]

use std::error::Error;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

use backend::{
    CompactionGoal, Direction, Engine, Factory, Feature, KeepAll, OpenOptions, Progress,
};

/// Rows in the map, with values of [`VALUE_BYTES`].
const ROWS: u32 = 500_000;

/// They come in so many ingests, each all over the map.
const INGESTS: u32 = 10;

const VALUE_BYTES: usize = 100;

/// Rows that one scan reads.
const SCANNED: u32 = 100;

/// Clock ticks of `/proc` in a second.
const TICKS: f64 = 100.0;

/// Each read is measured for at least this much processor time.
const MEASURED_SECONDS: f64 = 1.0;

type Outcome<T> = Result<T, Box<dyn Error>>;

fn main() -> Outcome<()> {
    let engines = backend_engines::engines();
    let names: Vec<_> = engines.iter().map(|engine| engine.name()).collect();
    heading("features", &names);
    for feature in Feature::ALL {
        let has = engines
            .iter()
            .map(|engine| feature.is_supported_by(&**engine));
        let words = has.map(|has| if has { "yes" } else { "no" }.to_owned());
        row(feature.name(), words);
    }
    println!();
    let mut costs = Vec::new();
    for engine in &engines {
        costs.push(measure(&**engine)?);
    }
    heading("costs", &names);
    for (number, what) in COSTS.iter().enumerate() {
        let cells = costs.iter().filter_map(|costs| costs.get(number));
        row(what, cells.map(|cost| format!("{cost:.2}")));
    }
    Ok(())
}

fn heading(first: &str, names: &[&str]) {
    println!("| {first} | {} |", names.join(" | "));
    println!("|---|{}", "---|".repeat(names.len()));
}

fn row(first: &str, cells: impl Iterator<Item = String>) {
    println!("| {first} | {} |", cells.collect::<Vec<_>>().join(" | "));
}

/// What [`measure`] gives, in its order.
const COSTS: [&str; 7] = [
    "ingest and compact a row, µs",
    "get a value, µs",
    "get nothing, µs",
    "take and drop a snapshot, µs",
    "scan 100 rows, µs",
    "open the database, ms",
    "bytes on disk for each byte of rows",
];

fn measure(factory: &dyn Factory) -> Outcome<[f64; 7]> {
    let folder = tempfile::tempdir()?;
    let options = OpenOptions {
        directory: folder.path().join("database"),
        cache_bytes: 256 << 20,
    };
    let open = || factory.open(&options, Arc::new(KeepAll));
    let engine = open()?;
    let filling = microseconds(u64::from(ROWS), || fill(&*engine))?;
    let disk_bytes = engine.stats().disk_bytes;
    // Once without measuring: the cache is cold.
    read(&*engine, 0)?;
    let hits = repeated(u64::from(ROWS), || read(&*engine, 0))?;
    let misses = repeated(u64::from(ROWS), || read(&*engine, 1))?;
    let snapshots = repeated(u64::from(ROWS), || {
        (0..ROWS).for_each(|_| drop(engine.snapshot()));
        Ok(())
    })?;
    let scans = u64::from(ROWS / SCANNED);
    let scans = repeated(scans, || scan(&*engine))?;
    engine.close()?;
    drop(engine);
    let opening = repeated(1, || Ok(open()?.close()?))?;
    let row_bytes = f64::from(ROWS) * (key(0, 0).len() + VALUE_BYTES) as f64;
    Ok([
        filling,
        hits,
        misses,
        snapshots,
        scans,
        opening / 1e3,
        disk_bytes as f64 / row_bytes,
    ])
}

/// Keys end with a byte that is 0 for those that are there.
fn key(number: u32, last: u8) -> [u8; 30] {
    let mut key = [b'k'; 30];
    if let Some(place) = key.first_chunk_mut() {
        *place = number.to_be_bytes();
    }
    if let Some(place) = key.last_mut() {
        *place = last;
    }
    key
}

/// Half of it compresses.
fn value(number: u32) -> [u8; VALUE_BYTES] {
    let mut state = u64::from(number) | 1 << 40;
    let mut value = [b'v'; VALUE_BYTES];
    for chunk in value.as_chunks_mut::<16>().0 {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        chunk[..8].copy_from_slice(&state.to_be_bytes());
    }
    value
}

fn fill(engine: &dyn Engine) -> Outcome<()> {
    for first in 0..INGESTS {
        let mut ingest = engine.ingest()?;
        for number in (first..ROWS).step_by(INGESTS as usize) {
            ingest.put(&key(number, 0), &value(number))?;
        }
        ingest.finish()?;
        while engine.compact(CompactionGoal::Due)? != Progress::Idle {}
    }
    engine.compact(CompactionGoal::Everything)?;
    Ok(())
}

/// Reads as many keys as there are, all over the map.
fn read(engine: &dyn Engine, last: u8) -> Outcome<()> {
    let mut number = 1_u32;
    for _ in 0..ROWS {
        number = number.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let found = engine.get(&key(number % ROWS, last))?;
        if found.is_some() != (last == 0) {
            return Err("a wrong answer".into());
        }
    }
    Ok(())
}

fn scan(engine: &dyn Engine) -> Outcome<()> {
    let snapshot = engine.snapshot();
    for first in (0..ROWS).step_by(SCANNED as usize) {
        let start = key(first, 0);
        let mut scan = snapshot.scan(
            Bound::Included(&start),
            Bound::Unbounded,
            Direction::Forward,
        )?;
        for _ in 0..SCANNED {
            scan.next()?.ok_or("a row is missing")?;
        }
    }
    Ok(())
}

/// As [`microseconds`], for a `body` that is repeated until the ticks are too many to matter.
fn repeated(operations: u64, mut body: impl FnMut() -> Outcome<()>) -> Outcome<f64> {
    let (before, mut done) = (processor_seconds()?, 0);
    loop {
        body()?;
        done += operations;
        let seconds = processor_seconds()? - before;
        if seconds >= MEASURED_SECONDS {
            return Ok(seconds * 1e6 / done as f64);
        }
    }
}

/// Processor time of each of so many operations.
fn microseconds(operations: u64, body: impl FnOnce() -> Outcome<()>) -> Outcome<f64> {
    let before = processor_seconds()?;
    body()?;
    Ok((processor_seconds()? - before) * 1e6 / operations as f64)
}

/// What this process has used, in all threads, those that have ended included.
fn processor_seconds() -> Outcome<f64> {
    let stat = std::fs::read_to_string(Path::new("/proc/self/stat"))?;
    let (_, fields) = stat.rsplit_once(')').ok_or("no statistics")?;
    let ticks = fields.split_whitespace().skip(11).take(2);
    let ticks: f64 = ticks.map(|ticks| ticks.parse().unwrap_or(0.0)).sum();
    Ok(ticks / TICKS)
}
