//! Latency of `fdatasync` on the disk of `TMPDIR`.
//!
//! Like the commit log, it overwrites a zero-filled, synced file, 4 KiB per sync.

use std::io::{Seek as _, SeekFrom, Write as _};

use messina_benches::BenchResult;
use messina_benches::arguments::{Arguments, option};
use messina_benches::stats::{Samples, Table, ms};
use messina_benches::stopwatch::Stopwatch;

/// Bytes of the file.
const FILE_BYTES: usize = 32 << 20;

/// Bytes of a write.
const WRITE_BYTES: usize = 4 << 10;

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "Latency of fdatasync on the disk of TMPDIR",
        [option::<u32>("syncs", "Syncs to time").default_value("2000")],
    );
    let syncs: u32 = arguments.get("syncs")?;
    let mut file = tempfile::tempfile()?;
    file.write_all(&vec![0; FILE_BYTES])?;
    file.sync_all()?;
    file.seek(SeekFrom::Start(0))?;
    let block = vec![7; WRITE_BYTES];
    let mut samples = Samples::default();
    for _ in 0..syncs {
        if file.stream_position()? >= u64::try_from(FILE_BYTES)? {
            file.seek(SeekFrom::Start(0))?;
        }
        let watch = Stopwatch::start();
        file.write_all(&block)?;
        file.sync_data()?;
        samples.add(watch.elapsed());
    }
    let mut table = Table::new(&["4 KiB and fdatasync", "ms"]);
    for (name, per_mille) in [("median", 500), ("p99", 990), ("max", 1_000)] {
        table.row([
            name.to_owned(),
            format!("{:.2}", ms(samples.percentile(per_mille))),
        ]);
    }
    table.print();
    Ok(())
}
