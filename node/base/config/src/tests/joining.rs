//! The options of a node that joins, replaces and streams.

use rstest::rstest;

use super::{config, problem};

const HOST: &str = "11111111-2222-4333-8444-555555555555";

#[rstest]
#[case(
    "replace_node_first_boot: 11111111-2222-4333-8444-555555555555",
    Some(HOST)
)]
#[case("replace_address: 10.0.0.2", Some("10.0.0.2"))]
#[case("replace_address_first_boot: 10.0.0.2:7000", Some("10.0.0.2"))]
#[case("replace_address: ''", None)]
fn a_dead_node_is_named_by_id_or_address(#[case] file: &str, #[case] expected: Option<&str>) {
    let config = config(
        file,
        &[],
        &["--ignore-dead-nodes-for-replace", "10.0.0.3:7000"],
    );
    assert_eq!(
        config
            .options
            .replaced_node()
            .map(|(_, name)| name)
            .as_deref(),
        expected
    );
    assert_eq!(
        config.options.ignored_dead_nodes(),
        Vec::from_iter(expected.map(|_| "10.0.0.3"))
    );
    assert_eq!(config.warnings.is_empty(), expected.is_some());
}

#[rstest]
#[case("num_tokens: 0", "unless join_ring is false")]
#[case("join_ring: false\ninitial_token: 1", "has no tokens")]
#[case(
    "join_ring: false\nreplace_address: 10.0.0.2",
    "cannot take over replicas"
)]
#[case("replace_node_first_boot: 10.0.0.2", "expected a host ID")]
#[case("cluster_id: production", "nodetool clusterid")]
#[case("replace_address: db2", "expected an IP address")]
#[case(
    "replace_address: 10.0.0.2\nreplace_address_first_boot: 10.0.0.3",
    "set only one of them"
)]
#[case("ignore_dead_nodes_for_replace: [10.0.0.2, db3]", "`db3` is neither")]
#[case("stream_throughput_outbound: 24", "expected a rate")]
fn contradictions_are_refused(#[case] file: &str, #[case] expected: &str) {
    let error = problem(file, &[], &[]);
    assert!(error.contains(expected), "{error}");
}

#[test]
fn a_cluster_id_makes_a_node_wait_unless_it_is_blank() {
    let with_id = config("", &[], &["--cluster-id", HOST]).options;
    assert_eq!(
        with_id.cluster_id(),
        Some(0x1111_1111_2222_4333_8444_5555_5555_5555)
    );
    assert!(with_id.waits_for_cluster());
    assert!(
        !config("cluster_id: ''", &[], &[])
            .options
            .waits_for_cluster()
    );
}

#[test]
fn tokens_are_asked_for() {
    assert_eq!(config("", &[], &[]).options.num_tokens, 16);
    assert!(
        !config("num_tokens: 0\njoin_ring: no", &[], &[])
            .options
            .join_ring
    );
    assert_eq!(
        config("", &[], &["--initial-token", "-5,7"])
            .options
            .initial_token(),
        Some("-5,7")
    );
}

#[test]
fn a_node_that_declines_its_data_is_warned() {
    let warnings = config("auto_bootstrap: false", &[], &[]).warnings;
    assert!(
        warnings.concat().contains("receives its share"),
        "{warnings:?}"
    );
}

#[rstest]
#[case("stream_throughput_outbound: 24MiB/s", 24)]
#[case("stream_throughput_outbound: 1KiB/s", 1)]
#[case("stream_throughput_outbound: 0MiB/s", 0)]
#[case("stream_throughput_outbound_megabits_per_sec: 200", 24)]
fn stream_rates_of_cassandra_are_converted(#[case] file: &str, #[case] expected: u32) {
    assert_eq!(
        config(file, &[], &[])
            .options
            .stream_io_throughput_mb_per_sec,
        expected
    );
}
