//! The search for a seed that detects an injected bug, and the file of the seeds that were found.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::{is_long, is_set};

/// Each line is the name of a search, a space, and its seed.
const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/recorded.txt");

/// The tests of a program share the file.
static FILE_LOCK: Mutex<()> = Mutex::new(());

/// A change of the product shifts what a seed does, so a replay may go on to a few more.
const REPLAYED_MAX: usize = 10;
const SEARCHED_MAX: usize = 1_000;

fn read() -> BTreeMap<String, u64> {
    let text = std::fs::read_to_string(FILE).unwrap();
    let entries = text.lines().map(|line| line.rsplit_once(' ').unwrap());
    entries
        .map(|(name, seed)| (name.to_owned(), seed.parse().unwrap()))
        .collect()
}

/// The seed at which the search with this name last ended.
///
/// # Panics
/// The file is missing or malformed.
#[must_use]
pub fn recorded(name: &str) -> Option<u64> {
    let _alone = FILE_LOCK.lock().unwrap();
    read().remove(name)
}

#[expect(clippy::disallowed_methods, reason = "it is a file of the repository")]
fn record(name: &str, seed: u64) {
    let _alone = FILE_LOCK.lock().unwrap();
    let mut seeds = read();
    seeds.insert(name.to_owned(), seed);
    let lines = seeds.iter().map(|(name, seed)| format!("{name} {seed}\n"));
    std::fs::write(FILE, String::from_iter(lines)).unwrap();
}

/// Returns the first seed, from the recorded one on, for which `detect` gives something, and what it gave.
/// `UPDATE_GOLDENFILES=1` records that seed under the name, which must be unique in the workspace.
///
/// # Panics
/// No seed is recorded, or none of 10 gives anything. A long test and a search that records try 1,000.
pub fn search<T>(name: &str, detect: impl FnMut(u64) -> Option<T>) -> (u64, T) {
    search_among(name, |first| first..u64::MAX, detect)
}

/// As [`search`], but it tries only the candidates, which begin at a given seed.
///
/// # Panics
/// As [`search`].
pub fn search_among<T, S: Iterator<Item = u64>>(
    name: &str,
    candidates: impl FnOnce(u64) -> S,
    mut detect: impl FnMut(u64) -> Option<T>,
) -> (u64, T) {
    let (first, is_recording) = (recorded(name), is_set("UPDATE_GOLDENFILES"));
    assert!(
        first.is_some() || is_recording,
        "{name}: no seed is recorded. {}",
        remedy()
    );
    let is_replay = !is_recording && !is_long();
    let count = if is_replay {
        REPLAYED_MAX
    } else {
        SEARCHED_MAX
    };
    let first = first.unwrap_or(0);
    let mut seeds = candidates(first).take(count);
    let Some((seed, found)) = seeds.find_map(|seed| Some((seed, detect(seed)?))) else {
        assert!(is_replay, "{name}: not detected in {count} seeds");
        panic!(
            "{name}: not detected in {count} seeds from {first} on. {}",
            remedy()
        );
    };
    if is_recording {
        record(name, seed);
    }
    (seed, found)
}

fn remedy() -> String {
    // With a single test thread, a test runs on the main thread, which does not have its name.
    let thread = std::thread::current();
    let test = thread.name().filter(|name| *name != "main");
    format!(
        "To find and record a new seed, run\n  UPDATE_GOLDENFILES=1 cargo test --workspace -- --exact {}",
        test.unwrap_or("NAME_OF_THIS_TEST")
    )
}
