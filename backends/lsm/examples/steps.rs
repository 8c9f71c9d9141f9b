//! The number of files and the CPU time of a compaction step as a database grows, with each size divided by 1,024.
//!
//! ```text
//! cargo run --release -p messina-backend-lsm --example steps -- 256    # the modelled gigabytes
//! ```
#![expect(clippy::print_stdout, reason = "printing is what it does")]

use std::error::Error;
use std::sync::Arc;

use backend::{CompactionGoal, Factory, KeepAll, OpenOptions, Progress};
use backend_lsm::LsmFactory;
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// With values of 1 KiB, an ingest stands for 2 GB.
const INGEST_ROWS: u64 = 2_048;

fn main() -> Result<(), Box<dyn Error>> {
    let gigabytes: u64 = std::env::args()
        .nth(1)
        .map_or(Ok(256), |text| text.parse())?;
    let folder = tempfile::tempdir()?;
    let factory = LsmFactory::default().with_table_bytes(64 << 10);
    let engine = factory.open(&OpenOptions::new(folder.path()), Arc::new(KeepAll))?;
    let (mut steps, mut nanoseconds) = (0_u32, 0);
    for round in 1..=gigabytes / 2 {
        let hash =
            |number: u64, seed| xxh3_128_with_seed(&number.to_be_bytes(), seed).to_be_bytes();
        let mut keys = Vec::from_iter((0..INGEST_ROWS).map(|number| (hash(number, round), number)));
        keys.sort_unstable();
        let mut ingest = engine.ingest()?;
        for (key, number) in keys {
            ingest.put(
                &key,
                &Vec::from_iter((0..64).flat_map(|seed| hash(number, seed))),
            )?;
        }
        ingest.finish()?;
        let before = thread_nanoseconds()?;
        while engine.compact(CompactionGoal::Due)? != Progress::Idle {
            steps += 1;
        }
        nanoseconds += thread_nanoseconds()? - before;
        if round.is_multiple_of(16) {
            let milliseconds = nanoseconds as f64 / 1e6 / f64::from(steps.max(1));
            let files = engine.stats().files;
            println!(
                "{} GB: {files} files, {milliseconds:.1} ms a step",
                round * 2
            );
            (steps, nanoseconds) = (0, 0);
        }
    }
    Ok(())
}

fn thread_nanoseconds() -> Result<u64, Box<dyn Error>> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    Ok(text.split(' ').next().ok_or("no CPU time")?.parse()?)
}
