//! Variables: ours, and those of Cassandra's Docker image.

use rstest::rstest;

use super::{config, problem, started};

/// `A=b C=d` as pairs, with a prefix before each name.
fn pairs(prefix: &str, text: &str) -> Vec<(String, String)> {
    let pairs = text
        .split_whitespace()
        .filter_map(|pair| pair.split_once('='));
    pairs
        .map(|(name, value)| (format!("{prefix}{name}"), value.to_owned()))
        .collect()
}

#[rstest]
#[case::names(
    "CLUSTER_NAME=007 DC=no RACK=01 NUM_TOKENS=16 START_RPC=false",
    "cluster_name=007 dc=no rack=01 num_tokens=16 listen_address=127.0.0.1"
)]
#[case::quoted("CLUSTER_NAME='shop'", "cluster_name=shop")]
#[case::no_file(
    "ENDPOINT_SNITCH=GossipingPropertyFileSnitch DC=east",
    "dc=east rack=rack1"
)]
#[case::the_file_of_the_image("ENDPOINT_SNITCH=GossipingPropertyFileSnitch", "dc=dc1 rack=rack1")]
#[case::over_properties(
    "ENDPOINT_SNITCH=GossipingPropertyFileSnitch CONF=/conf RACK=r9",
    "dc=west rack=r9"
)]
#[case::auto(
    "LISTEN_ADDRESS=auto SEEDS=a,b",
    "listen_address=10.0.0.9 rpc_address=0.0.0.0 broadcast_rpc_address=10.0.0.9 api_address=127.0.0.1 seeds=a,b"
)]
#[case::loopback("LISTEN_ADDRESS=127.0.0.2", "rpc_address=127.0.0.2")]
#[case::everywhere(
    "LISTEN_ADDRESS=auto RPC_ADDRESS=0.0.0.0",
    "rpc_address=0.0.0.0 broadcast_rpc_address=10.0.0.9"
)]
#[case::behind_nat(
    "LISTEN_ADDRESS=10.0.0.1 BROADCAST_ADDRESS=auto",
    "broadcast_address=10.0.0.9 rpc_address=0.0.0.0 broadcast_rpc_address=10.0.0.9"
)]
#[case::advertised(
    "RPC_ADDRESS=0.0.0.0 BROADCAST_RPC_ADDRESS=10.0.0.2",
    "broadcast_rpc_address=10.0.0.2"
)]
#[case::empty(
    "CLUSTER_NAME= LISTEN_ADDRESS=",
    "cluster_name=Messina listen_address=127.0.0.1"
)]
fn variables_of_the_image_count(#[case] variables: &str, #[case] expected: &str) {
    let variables = pairs("CASSANDRA_", variables);
    let variables: Vec<(&str, &str)> = variables
        .iter()
        .map(|(name, value)| (&**name, &**value))
        .collect();
    let files: [(&str, &[u8]); 1] =
        [("/conf/cassandra-rackdc.properties", b"dc= west\nrack= r1\n")];
    let config = started(&files, &variables, &[]).unwrap();
    for (option, value) in pairs("", expected) {
        assert_eq!(config.value(&option).unwrap(), value, "{option}");
    }
    assert_eq!(config.warnings, [""; 0]);
}

#[rstest]
#[case::variable(&[("MESSINA_LISTEN_ADDRESS", "10.0.0.1")], &[])]
#[case::flag(&[], &["--listen-address", "10.0.0.1"])]
#[case::both_addresses(&[("MESSINA_RPC_ADDRESS", "0.0.0.0")], &["--listen-address", "10.0.0.1"])]
fn the_defaults_of_the_image_hold_however_its_address_is_set(
    #[case] variables: &[(&str, &str)],
    #[case] flags: &[&str],
) {
    let variables = [variables, &[("CASSANDRA_LISTEN_ADDRESS", "auto")]].concat();
    let config = config("", &variables, flags);
    let expected = "listen_address=10.0.0.1 rpc_address=0.0.0.0 broadcast_rpc_address=10.0.0.1 api_address=127.0.0.1";
    for (option, value) in pairs("", expected) {
        assert_eq!(config.value(&option).unwrap(), value, "{option}");
    }
}

#[rstest]
fn a_host_name_that_no_request_could_have_is_refused(
    #[values("db.example.com:443", "https://db.example.com", "*.example.com")] name: &str,
) {
    let error = problem("", &[("MESSINA_API_HOST_NAMES", name)], &[]);
    assert!(
        error.contains("without scheme, port or wildcard"),
        "{error}"
    );
}

#[test]
fn they_win_over_the_file_only() {
    let environment = [
        ("CASSANDRA_CLUSTER_NAME", "image"),
        ("CASSANDRA_DC", "image"),
        ("CASSANDRA_NUM_TOKENS", "wrong"),
        ("MESSINA_DC", "ours"),
    ];
    let options = config(
        "cluster_name: file\ndc: file\n",
        &environment,
        &["--num-tokens", "4"],
    )
    .options;
    assert_eq!(
        (&*options.cluster_name, &*options.dc, options.num_tokens),
        ("image", "ours", 4)
    );
    let error = problem("", &environment, &[]);
    assert!(error.contains("variable CASSANDRA_NUM_TOKENS"), "{error}");
}

#[rstest]
#[case("CASSANDRA_SEEDS", "db1", "set CASSANDRA_LISTEN_ADDRESS=auto")]
#[case("CASSANDRA_BROADCAST_ADDRESS", "10.0.0.1", "listens on 127.0.0.1 only")]
#[case("CASSANDRA_START_RPC", "true", "unsupported options: start_rpc")]
#[case(
    "CASSANDRA_AUTHENTICATOR",
    "PasswordAuthenticator",
    "set MESSINA_AUTHENTICATOR"
)]
fn what_they_do_not_do_is_said(
    #[case] variable: &str,
    #[case] value: &str,
    #[case] expected: &str,
) {
    let warnings = config("", &[(variable, value)], &[]).warnings;
    assert!(warnings.concat().contains(expected), "{warnings:?}");
}

#[test]
fn an_empty_variable_is_unset() {
    let environment = [
        ("MESSINA_SMP", ""),
        ("MESSINA_BROADCAST_ADDRESS", "\r"),
        ("MESSINA_OPTIONS_FILE", ""),
        ("MESSINA_DC", "east\r"),
    ];
    assert_eq!(config("", &environment, &[]).options.dc, "east");
    assert_eq!(config("smp: 1", &environment, &[]).shards(), 1);
}
