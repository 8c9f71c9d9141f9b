//! C49: the limit of the memory of Bloom filters.

use super::engine_under_test::EngineUnderTest;
use super::fixtures::{Checked, contents, expect, key, open, put_numbers, settle};
use super::report::ensure;

pub(super) fn filters_stay_within_their_limit(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    for run in 0..3 {
        put_numbers(&*engine, (run..3_000).step_by(4), 0, 20)?;
    }
    let model = contents(&*engine.snapshot())?;
    // An engine may load its filters on demand.
    expect(&*engine, &model, "without a limit")?;
    let all = engine.filter_memory().used_bytes;
    for limit in [all / 2, 0, u64::MAX] {
        engine.limit_filter_memory(limit);
        settle(&*engine)?;
        let when = format!("with a limit of {limit} bytes");
        expect(&*engine, &model, &when)?;
        ensure!(engine.get(&key(3))?.is_none(), "{when}: a key appeared");
        let used = engine.filter_memory().used_bytes;
        ensure!(used <= limit, "{when}: the filters use {used}");
    }
    Ok(())
}
