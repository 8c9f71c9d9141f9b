//! libFuzzer on the target that `MESSINA_FUZZ` names.

#![no_main]

use std::sync::LazyLock;

static TARGET: LazyLock<String> =
    LazyLock::new(|| std::env::var("MESSINA_FUZZ").unwrap_or_default());

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| messina_fuzz::feed(&TARGET, bytes));
