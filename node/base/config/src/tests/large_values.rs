//! People switch a limit off with a huge number.

use rstest::rstest;

use super::{config, problem};
use crate::TABLE;

#[rstest]
fn no_threshold_has_an_upper_bound(
    #[values(
        "2000000",
        "2147483647",
        "9223372036854775807",
        "99999999999999999999999"
    )]
    value: &str,
) {
    let thresholds = TABLE.iter().filter(|spec| spec.name.contains("_threshold"));
    for spec in thresholds.filter(|spec| spec.name != "components_memory_reclaim_threshold") {
        let expected = value.parse().unwrap_or(u32::MAX).to_string();
        let flag = format!("--{}={value}", spec.flag());
        for config in [
            config(&format!("{}: {value}", spec.name), &[], &[]),
            config("", &[(spec.variable().as_str(), value)], &[]),
            config("", &[], &[flag.as_str()]),
        ] {
            assert_eq!(config.value(spec.name).unwrap(), expected, "{}", spec.name);
        }
    }
}

#[test]
fn a_value_above_a_capped_range_counts_as_its_end() {
    for spec in TABLE.iter().filter(|spec| spec.is_capped) {
        let end = *spec.range.as_ref().unwrap().end();
        let config = config(&format!("{}: {}", spec.name, end + 1), &[], &[]);
        assert_eq!(config.value(spec.name).unwrap(), end.to_string());
        let warning = format!(
            "{} (from m.yaml:1) counts as {end}, which is its maximum",
            spec.name
        );
        assert!(config.warnings.contains(&warning), "{:?}", config.warnings);
    }
    let with_unit = config("write_request_timeout: 2h", &[], &[]);
    assert_eq!(with_unit.options.write_request_timeout_in_ms, 3_600_000);
    let text = problem(
        "read_request_timeout_in_ms: 99999999999999999999999x",
        &[],
        &[],
    );
    assert!(text.contains("read_request_timeout_in_ms"), "{text}");
}

#[test]
fn a_limit_that_is_lowered_gets_a_warning() {
    for (file, warning) in [
        (
            "rows_count_fail_threshold: 4294967296",
            "rows_count_fail_threshold (from m.yaml:1) counts as 4294967295",
        ),
        (
            "batch_size_fail_threshold_in_kb: 16385",
            "batch_size_fail_threshold_in_kb counts as 16384",
        ),
        (
            "commitlog_segment_size_in_mb: 1",
            "batch_size_fail_threshold_in_kb counts as 512",
        ),
    ] {
        let warnings = config(file, &[], &[]).warnings.concat();
        assert!(warnings.contains(warning), "{file}: {warnings}");
    }
    let file = "rows_count_fail_threshold: -1\nbatch_size_fail_threshold_in_kb: 16384";
    assert_eq!(config(file, &[], &[]).warnings, [""; 0]);
}
