//! C40: the options of key ranges.

use std::sync::Arc;

use parking_lot::Mutex;

use super::engine_under_test::EngineUnderTest;
use super::fixtures::{Checked, Model, expect, ingest, key, open_with, reopen, settle, value};
use super::report::ensure;
use crate::engine::{CompactionGoal, Engine};
use crate::gc::{GcHooks, GcRun, KeepAll};
use crate::range_options::{CompactionStrategy, Compression, RangeHooks, RangeOptions};

/// The first key of the upper range.
const BOUNDARY: u32 = 100;

/// The options of the lower and the upper range.
#[derive(Clone, Default)]
struct TwoRanges(Arc<Mutex<[RangeOptions; 2]>>);

impl GcHooks for TwoRanges {
    fn run(&self, last_level: bool) -> Box<dyn GcRun> {
        KeepAll.run(last_level)
    }

    fn range_hooks(&self) -> Option<Arc<dyn RangeHooks>> {
        Some(Arc::new(self.clone()))
    }
}

impl RangeHooks for TwoRanges {
    fn split_key(&self, first: &[u8], _middle: &[u8], last: &[u8]) -> Option<Vec<u8>> {
        let mut tens = (0..2 * BOUNDARY).step_by(10).map(key);
        tens.find(|key| first < &key[..] && &key[..] <= last)
    }

    fn options(&self, of: &[u8]) -> (RangeOptions, Option<Vec<u8>>) {
        let [lower, upper] = *self.0.lock();
        if of < &key(BOUNDARY)[..] {
            (lower, Some(key(BOUNDARY)))
        } else {
            (upper, None)
        }
    }
}

/// Puts values that compress to almost nothing.
fn put_repetitive(
    engine: &dyn Engine,
    model: &mut Model,
    numbers: std::ops::Range<u32>,
    generation: u32,
) -> Checked {
    let values = numbers.map(|n| {
        (
            key(n),
            value(n, generation, 20).repeat(100 + n as usize % 7),
        )
    });
    let values = Model::from_iter(values);
    let puts = values.iter().map(|(k, v)| (k.clone(), Some(v.clone())));
    ingest(engine, &puts.collect())?;
    model.extend(values);
    Ok(())
}

pub(super) fn ranges_are_compressed_as_asked(under_test: &dyn EngineUnderTest) -> Checked {
    let hooks = TwoRanges::default();
    let engine = open_with(under_test, Arc::new(hooks.clone()))?;
    let mut model = Model::new();
    let (none, zstd) = (Compression::None, Compression::Zstd { level: 3 });
    // Each range has about 200 KB.
    for (compressions, bytes) in [
        ([none, none], 400_000..600_000),
        ([none, Compression::Lz4], 200_000..300_000),
        ([zstd, none], 200_000..300_000),
        ([Compression::Lz4, zstd], 1..100_000),
    ] {
        *hooks.0.lock() = compressions.map(|compression| RangeOptions {
            compression,
            ..RangeOptions::default()
        });
        put_repetitive(&*engine, &mut model, 0..2 * BOUNDARY, 0)?;
        settle(&*engine)?;
        engine.compact(CompactionGoal::Everything)?;
        let stored = engine.stats().disk_bytes;
        ensure!(
            bytes.contains(&stored),
            "{stored} bytes are stored with {compressions:?}, not {bytes:?}"
        );
        expect(&*engine, &model, &format!("with {compressions:?}"))?;
    }
    Ok(())
}

pub(super) fn changed_options_change_no_value(under_test: &dyn EngineUnderTest) -> Checked {
    let choice = |n: usize| {
        let strategies = [
            CompactionStrategy::Tiered { fanout: 2 },
            CompactionStrategy::Disabled,
            CompactionStrategy::TimeWindow {
                fanout: 4,
                window_seconds: 60,
            },
        ];
        let zstd = Compression::Zstd { level: 1 };
        let compressions = [Compression::None, Compression::Lz4, zstd, zstd];
        let mut options = RangeOptions::default();
        options.compaction = *strategies.get(n % 3).unwrap_or(&options.compaction);
        options.compression = *compressions.get(n % 4).unwrap_or(&zstd);
        options.block_bytes = (n % 5).checked_sub(1).map(|shift| 1024 << shift);
        options.filter_false_positive_rate = if n.is_multiple_of(2) { 1.0 } else { 0.001 };
        options
    };
    let hooks = TwoRanges::default();
    let engine = open_with(under_test, Arc::new(hooks.clone()))?;
    let mut model = Model::new();
    for round in 0..12 {
        *hooks.0.lock() = [round, round * 2 + 1].map(|n| choice(n as usize));
        put_repetitive(&*engine, &mut model, 60 + round * 3..110 + round * 3, round)?;
        settle(&*engine)?;
        expect(&*engine, &model, &format!("round {round}"))?;
    }
    let engine = reopen(under_test, engine)?;
    expect(&*engine, &model, "without the hooks")
}
