//! What options mean, where they come from and which are refused.

mod check;
mod checklist;
mod files;
mod joining;
mod large_values;
mod released;
mod variables;

use std::io::{self, Write as _};
use std::path::Path;

use goldenfile::Mint;
use rstest::rstest;

use crate::*;

const MACHINE: Machine = Machine {
    processors: 2,
    memory: Bytes(4 << 30),
};

/// Loads with a file's text, variables and flags.
fn loaded(file: &str, environment: &[(&str, &str)], flags: &[&str]) -> Result<Loaded, ConfigError> {
    loaded_beside(&[], file, environment, flags)
}

/// The same, with other files beside that one.
fn loaded_beside(
    files: &[(&str, &str)],
    file: &str,
    environment: &[(&str, &str)],
    flags: &[&str],
) -> Result<Loaded, ConfigError> {
    let options_file = [("m.yaml", file)];
    let files = files.iter().chain(&options_file);
    let files: Vec<(&str, &[u8])> = files.map(|(name, text)| (*name, text.as_bytes())).collect();
    let named: &[&str] = if file.is_empty() {
        &[]
    } else {
        &["--options-file", "m.yaml"]
    };
    loaded_among(&files, environment, &[named, flags].concat())
}

/// Loads on a machine that has these files.
fn loaded_among(
    files: &[(&str, &[u8])],
    environment: &[(&str, &str)],
    flags: &[&str],
) -> Result<Loaded, ConfigError> {
    let environment = environment
        .iter()
        .map(|(name, value)| ((*name).into(), (*value).into()));
    load(Sources {
        arguments: ["messina"].iter().chain(flags).map(Into::into).collect(),
        environment: environment.collect(),
        read_file: &|path| {
            let found = files.iter().find(|(name, _)| path == Path::new(name));
            let (_, bytes) = found.ok_or(io::ErrorKind::NotFound)?;
            Ok(bytes.to_vec())
        },
        own_address: &|| Ok([10, 0, 0, 9].into()),
        machine: MACHINE,
        engines: &["lsm", "other"],
    })
}

/// The same for a node that is to run.
fn started(
    files: &[(&str, &[u8])],
    environment: &[(&str, &str)],
    flags: &[&str],
) -> Result<Config, String> {
    match loaded_among(files, environment, flags).map_err(|error| error.to_string())? {
        Loaded::Run(config) => Ok(*config),
        Loaded::Check(_) => panic!("nobody asked for a check"),
        Loaded::Print(text) => panic!("{text}"),
    }
}

fn config(file: &str, environment: &[(&str, &str)], flags: &[&str]) -> Config {
    match loaded(file, environment, flags).unwrap() {
        Loaded::Run(config) => *config,
        Loaded::Check(_) => panic!("nobody asked for a check"),
        Loaded::Print(text) => panic!("{text}"),
    }
}

fn problem(file: &str, environment: &[(&str, &str)], flags: &[&str]) -> String {
    loaded(file, environment, flags).unwrap_err().to_string()
}

#[test]
fn no_argument_at_all_must_do() {
    let config = config("", &[], &[]);
    assert_eq!(config.warnings, Vec::<String>::new());
    assert_eq!((config.shards(), config.memory()), (2, Bytes(1 << 30)));
    assert_eq!(
        config.commitlog_directory(),
        Path::new("./messina-data/commitlog")
    );
    assert_eq!(
        config.api().unwrap().to_owned(),
        ("127.0.0.1".parse().unwrap(), 10000)
    );
    assert_eq!(config.options.native_transport_port, 9042);
    assert_eq!(config.shard_aware_port(), Some(19042));
    assert_eq!(config.source("smp"), Source::Default);
}

#[test]
fn flags_win_over_environment_over_file_over_defaults() {
    let file = "native_transport_port: 1\napi_port: 1\nprometheus_port: 1111\n";
    let environment = [
        ("MESSINA_NATIVE_TRANSPORT_PORT", "2"),
        ("MESSINA_API_PORT", "22"),
        ("HOME", "/"),
    ];
    let config = config(file, &environment, &["--native-transport-port", "3"]);
    assert_eq!(config.options.native_transport_port, 3);
    assert_eq!(
        config.source("native_transport_port").to_string(),
        "the flag --native-transport-port"
    );
    assert_eq!(
        config.source("api_port").to_string(),
        "the environment variable MESSINA_API_PORT"
    );
    assert_eq!(config.source("prometheus_port").to_string(), "m.yaml:3");
    let row = config
        .rows()
        .into_iter()
        .find(|row| row.name == "api_port")
        .unwrap();
    assert_eq!((row.source, row.value.as_str()), ("env", "22"));
}

#[rstest]
#[case::a_directory_list("data_file_directories:\n  - /d\n", "data_file_directories", "/d")]
#[case::nested_seeds(
    "seed_provider:\n  - class_name: org.apache.cassandra.locator.SimpleSeedProvider\n    parameters:\n      - seeds: \"127.0.0.1:7000\"\n",
    "seeds",
    "127.0.0.1:7000"
)]
#[case::seeds_on_this_machine(
    "seeds: localhost,::1,[::1]:7000,[::1]\nlisten_address: ::1\nbroadcast_address: 127.0.0.1\n",
    "seeds",
    "127.0.0.1,::1,[::1]:7000,::1"
)]
#[case::a_class_with_package(
    "partitioner: org.apache.cassandra.dht.Murmur3Partitioner",
    "partitioner",
    "Murmur3Partitioner"
)]
#[case::nothing("cluster_name:\n", "cluster_name", "Messina")]
#[case::a_number_as_name("cluster_name: 7\n", "cluster_name", "7")]
#[case::a_unit("memory: 1.5G\n", "memory", "1536MB")]
#[case::a_quoted_number("api_port: '10001'\n", "api_port", "10001")]
#[case::milliseconds("read_request_timeout: 2500ms\n", "read_request_timeout_in_ms", "2500")]
#[case::minutes(
    "truncate_request_timeout: 2m\n",
    "truncate_request_timeout_in_ms",
    "120000"
)]
#[case::mebibytes(
    "commitlog_segment_size: 64MiB\n",
    "commitlog_segment_size_in_mb",
    "64"
)]
#[case::kibibytes(
    "batch_size_warn_threshold: 1MiB\n",
    "batch_size_warn_threshold_in_kb",
    "1024"
)]
#[case::an_old_unit(
    "native_transport_max_frame_size_in_mb: 32\n",
    "native_transport_max_frame_size",
    "32MB"
)]
#[case::a_class_with_parameters(
    "authenticator:\n  class_name: AllowAllAuthenticator\n",
    "authenticator",
    "AllowAllAuthenticator"
)]
#[case::a_host("rpc_address: db-1.example.com.\n", "rpc_address", "db-1.example.com.")]
#[case::a_container("listen_address: 3f0_db\n", "listen_address", "3f0_db")]
#[case::names_of_points(
    "error_injections_at_startup: [a, b]\n",
    "error_injections_at_startup",
    "a,b"
)]
#[case::points_with_parameters(
    "error_injections_at_startup:\n  - a\n  - name: b\n    one_shot: true\n    rows: 7\n",
    "error_injections_at_startup",
    r#"[{"name":"a"},{"name":"b","one_shot":"true","rows":"7"}]"#
)]
#[case::localhost("rpc_address: localhost\n", "rpc_address", "127.0.0.1")]
fn the_file_takes(#[case] file: &str, #[case] name: &str, #[case] value: &str) {
    assert_eq!(config(file, &[], &[]).value(name).unwrap(), value);
}

#[rstest]
#[case::unknown("native_transprt_port: 1", &[], "m.yaml:1): unknown option; did you mean `native_transport_port`?")]
#[case::nonsense("xyzzy: 1", &[], "xyzzy = 1 (from m.yaml:1): unknown option")]
#[case::no_number("api_port: many", &[], "api_port = many (from m.yaml:1): expected an integer")]
#[case::out_of_range("native_transport_port: 0", &[], "must be from 1 to 65535")]
#[case::a_list("api_port: [1]", &[], "expected a NUMBER, not a list")]
#[case::too_little_memory("", &["--memory", "10MB"], "memory = 10MB (from the flag --memory): must be from 64MB to 1PB")]
#[case::no_login("authorizer: CassandraAuthorizer", &[], "authorization requires authentication")]
#[case::no_certificates("authenticator: MutualTlsAuthenticator", &[], "requires client_encryption_options")]
#[case::misspelled_switch("client_encryption_options: {enabled: true, keystore: k.pem, require_client_aut: true}", &[], "`require_client_aut` is not supported")]
#[case::two_backup_key_sources("backup_encryption_key_file: keys\nbackup_encryption_key_command: cat keys", &[], "conflicts with backup_encryption_key_file")]
#[case::two_key_sources("encryption_key_file: keys\nencryption_key_command: cat keys", &[], "conflicts with encryption_key_file")]
#[case::reset_to_nothing("auth_superuser_reset: true\nauth_superuser_salted_password: ''", &[], "requires auth_superuser_salted_password")]
#[case::secret("client_encryption_options: {keystore_password: word}", &[], "client_encryption_options = ***")]
#[case::api_encryption("api_encryption_options: {enabled: true, keystore: k.pem, require_client_auth: true}", &[], "`truststore` is missing")]
#[case::metrics_encryption("prometheus_encryption_options: {keystore: k.pem}", &[], "`enabled` must be")]
#[case::encryption("client_encryption_options:\n  enabled: true\n", &[], "`certificate` is missing")]
#[case::half_an_address("rpc_address: 10.0.0", &[], "rpc_address = 10.0.0 (from m.yaml:1): expected an IP address such as 127.0.0.1, or a host name")]
#[case::no_name("rpc_address: db 1", &[], "or a host name")]
#[case::no_port_of_a_seed("seeds: 'db1:x'", &[], "expected a port such as 7000 after the colon")]
#[case::another_snitch("endpoint_snitch: Ec2Snitch", &[], "this snitch is not supported yet: use SimpleSnitch")]
#[case::two_directories("data_file_directories: [/a, /b]", &[], "one directory is supported, not 2")]
#[case::two_directories_in_a_flag("", &["--data-file-directories", "/a,/b"], "one directory is supported, not 2")]
#[case::no_port("", &["--api-port", "99999"], "must not exceed 65535")]
#[case::no_shards("", &["--smp", "abc"], "expected an integer, from 1 to 256")]
#[case::no_unit("read_request_timeout: 5000", &[], "missing unit; write 5000ms")]
#[case::no_unit_of_size("commitlog_segment_size: 32", &[], "missing unit; write 32MiB")]
#[case::half_a_unit("batch_size_fail_threshold: 1500B", &[], "whole number of KiB")]
#[case::a_new_name_out_of_range("write_request_timeout: 0s", &[], "write_request_timeout = 0s (from m.yaml:1): must be from 1 to 3600000")]
#[case::both_spellings("read_request_timeout: 5s\nread_request_timeout_in_ms: 5000\n", &[], "duplicates read_request_timeout, which sets the same option")]
#[case::a_new_name_misspelt("read_request_timout: 5s", &[], "did you mean `read_request_timeout`?")]
#[case::no_colon("smp 2", &[], "cannot use the options file m.yaml: line 1: missing colon")]
#[case::network_permissions("network_authorizer: CassandraNetworkAuthorizer", &[], "authorization requires authentication")]
#[case::cidrs_without_logins("cidr_authorizer: CassandraCIDRAuthorizer", &[], "authorization requires authentication")]
#[case::cidrs_without_class("cidr_authorizer: {parameters: {}}", &[], "`class_name` is missing")]
#[case::a_misplaced_cidr_mode("cidr_authorizer: {class_name: CassandraCIDRAuthorizer, cidr_authorizer_mode: ENFORCE}", &[], "valid keys are class_name, parameters")]
#[case::an_unknown_cidr_mode("cidr_authorizer: {class_name: CassandraCIDRAuthorizer, parameters: [{cidr_authorizer_mode: DENY}]}", &[], "expected MONITOR or ENFORCE")]
#[case::one_port("", &["--api-port", "9042"], "conflicts with native_transport_port; choose another")]
#[case::the_port_of_others("", &["--storage-port", "9042"], "storage_port = 9042 (from the flag --storage-port): conflicts with native_transport_port")]
#[case::everywhere("rpc_address: 0.0.0.0", &[], "set broadcast_rpc_address")]
#[case::an_unknown_flag("", &["--native-transport-prt", "1"], "--native-transport-port")]
#[case::a_flag_not_served("", &["--maintenance-mode", "true"], "maintenance mode is not supported")]
#[case::a_point_without_name("error_injections_at_startup: [{one_shot: true}]", &[], "missing the `name` of the injection point")]
#[case::a_list_as_parameter("error_injections_at_startup: [{name: a, rows: [1]}]", &[], "`rows` must be a single value, not a list")]
#[case::no_yaml("a: [", &[], "cannot use the options file m.yaml")]
fn mistakes_are_explained(#[case] file: &str, #[case] flags: &[&str], #[case] expected: &str) {
    let text = problem(file, &[], flags);
    assert!(text.contains(expected), "{text}");
}

#[test]
fn all_problems_are_told_at_once() {
    let text = problem(
        "api_port: x\nsmp: 0\n",
        &[("MESSINA_DC", "dc"), ("MESSINA_MEMORY", "lots")],
        &[],
    );
    assert_eq!(text.lines().count(), 4, "{text}");
}

#[test]
fn only_engines_that_there_are_can_be_chosen() {
    assert_eq!(
        config("", &[], &["--backend", "other"]).options.backend,
        "other"
    );
    let text = problem("backend: rocks\n", &[], &[]);
    for part in ["m.yaml:1", "rocks", "expected lsm or other"] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn a_missing_file_is_named() {
    let error = load(Sources {
        arguments: vec!["messina".into(), "--config".into(), "nowhere.yaml".into()],
        environment: Vec::new(),
        read_file: &|_| Err(io::Error::from(io::ErrorKind::NotFound)),
        own_address: &|| panic!("nothing asks for it"),
        machine: MACHINE,
        engines: &["lsm", "other"],
    })
    .unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("cannot use the options file nowhere.yaml"),
        "{error}"
    );
}

#[test]
fn what_is_not_served_is_ignored_with_a_warning() {
    let file = "auto_hints_cleanup_enabled: true\nclient_encryption_options: {enabled: false}\n";
    let flags = ["--developer-mode", "1", "--overprovisioned", "--smp", "4"];
    let config = config(file, &[("MESSINA_API_PROT", "1")], &flags);
    let expected = [
        "ignoring the environment variable MESSINA_API_PROT: unknown option; did you mean MESSINA_API_PORT?",
        "ignoring unsupported options: auto_hints_cleanup_enabled (from m.yaml); developer_mode, overprovisioned (from the command line)",
        "smp is 4 but only 2 CPUs are available; shards will compete for CPU time",
    ];
    assert_eq!(config.warnings, expected);
}

#[test]
fn nodes_on_their_own_addresses_do_not_disturb_each_other() {
    let flags = [
        "--listen-address",
        "127.0.0.2",
        "--rpc-address",
        "127.0.0.2",
    ];
    let config = config("", &[], &flags);
    let address = "127.0.0.2".parse().unwrap();
    assert_eq!(
        (config.api().unwrap().0, config.prometheus().unwrap().0),
        (address, address)
    );
    assert_eq!(config.broadcast_rpc_address(), address);
}

/// What happens to a configuration when its hosts are looked up in a network of two.
fn looked_up(file: &str) -> Result<Config, ConfigError> {
    let config = config(file, &[], &[]);
    let hosts = config.host_names().map(|name| {
        let addresses: &[&str] = match name {
            "db1" => &["fe80::1", "10.0.0.1", "10.0.0.3"],
            "db2" => &["10.0.0.2"],
            "myself" => &["127.0.1.1"],
            _ => return (name.to_owned(), Err("no such name".to_owned())),
        };
        let addresses = addresses.iter().map(|address| address.parse().unwrap());
        (name.to_owned(), Ok(addresses.collect()))
    });
    let hosts = hosts.collect();
    config.with_hosts(hosts)
}

#[test]
fn a_host_will_do_for_an_address() {
    let file = "listen_address: db1\nbroadcast_rpc_address: db2\nseeds: db1,10.0.0.1,localhost\n";
    let config = looked_up(file).unwrap();
    let address = "10.0.0.1".parse().unwrap();
    assert_eq!(config.storage(), (address, 7000));
    assert_eq!(config.api(), Some((address, 10000)));
    assert_eq!(config.broadcast_rpc_address().to_string(), "10.0.0.2");
    assert_eq!(config.value("listen_address").unwrap(), "db1");
    assert_eq!(config.warnings, Vec::<String>::new());
    // Options that are read again are not looked up again.
    let again = self::config(&format!("{file}log_level: warn"), &[], &[]);
    let config = config.with_live_changes(&again).unwrap();
    assert_eq!(config.options.log_level, LogLevel::Warn);
    assert_eq!(config.broadcast_address(), address);
    let config = looked_up("listen_address: myself").unwrap();
    let warning = "listen_address is myself, which resolves to the loopback address 127.0.1.1 and is unreachable from other machines; use an IP address";
    assert_eq!(config.warnings, [warning]);
}

#[rstest]
#[case::unknown(
    "rpc_address: db3",
    "rpc_address = db3 (from m.yaml:1): cannot resolve host (no such name); use"
)]
#[case::one_port(
    "listen_address: db1\nrpc_address: 10.0.0.1\nstorage_port: 9042",
    "conflicts with native_transport_port"
)]
fn hosts_are_checked_when_they_are_known(#[case] file: &str, #[case] expected: &str) {
    let text = looked_up(file).unwrap_err().to_string();
    assert!(text.contains(expected), "{text}");
}

#[rstest]
#[case::nobody("", "")]
#[case::itself("seeds: 127.0.0.1", "")]
#[case::a_file_from_elsewhere("listen_address: 10.0.0.7\nseeds: 127.0.0.1", "")]
#[case::others(
    "listen_address: 127.0.0.2\nseeds: '127.0.0.1,127.0.0.2,db3:7001'",
    "127.0.0.1 db3:7001"
)]
fn a_node_asks_others_than_itself(#[case] file: &str, #[case] expected: &str) {
    let config = looked_up(file).unwrap();
    let seeds: Vec<String> = config.other_seeds().map(ToString::to_string).collect();
    assert_eq!(seeds.join(" "), expected);
}

const RACKDC: &str = "cassandra-rackdc.properties";

#[rstest]
#[case::beside_the_options_file("./", "m.yaml")]
#[case::where_cassandra_has_it("/etc/cassandra/", "")]
fn a_file_says_where_the_node_is(#[case] folder: &str, #[case] options_file: &str) {
    let path = format!("{folder}{RACKDC}");
    let text = "# here\ndc = DC 2\nrack=RAC1\nprefer_local=false\ndc_suffix=_1\n";
    let snitch = "GossipingPropertyFileSnitch";
    let (file, flags) = match options_file {
        "" => (String::new(), vec!["--endpoint-snitch", snitch]),
        _ => (format!("endpoint_snitch: {snitch}"), Vec::new()),
    };
    let environment = [("CASSANDRA_CONF", "/etc/cassandra")];
    let loaded = loaded_beside(&[(&path, text)], &file, &environment, &flags).unwrap();
    let Loaded::Run(config) = loaded else {
        panic!("nobody asked for help")
    };
    assert_eq!(
        (&*config.options.dc, &*config.options.rack),
        ("DC 2", "RAC1")
    );
    assert_eq!(config.source("rack").to_string(), format!("{path}:3"));
    let ignored = format!("ignoring unsupported options: dc_suffix (from {path})");
    assert_eq!(config.warnings, [ignored]);
}

#[rstest]
#[case::no_file(
    "other",
    "",
    "",
    "cassandra-rackdc.properties not found in .; create it with the lines dc=... and rack=..."
)]
#[case::no_rack(
    RACKDC,
    "dc=DC1",
    "",
    "(from m.yaml:1): ./cassandra-rackdc.properties does not set rack; add a line rack=..."
)]
#[case::an_empty_name(
    RACKDC,
    "dc=\nrack=r",
    "",
    "dc = \"\" (from ./cassandra-rackdc.properties:1): must not be empty"
)]
#[case::said_twice(
    RACKDC,
    "dc=DC1\nrack=r2",
    "rack: r1",
    "rack = r1 (from m.yaml:2): also set in ./cassandra-rackdc.properties; remove it here"
)]
#[case::no_property(
    RACKDC,
    "dc=\\u1",
    "",
    "./cassandra-rackdc.properties: line 1: expected four hexadecimal digits"
)]
fn a_place_that_is_not_clear_is_refused(
    #[case] name: &str,
    #[case] text: &str,
    #[case] options: &str,
    #[case] expected: &str,
) {
    let path = format!("./{name}");
    let file = format!("endpoint_snitch: GossipingPropertyFileSnitch\n{options}\n");
    let rejected = loaded_beside(&[(&path, text)], &file, &[], &[]);
    let error = rejected.unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn help_is_made_from_the_table() {
    let Loaded::Print(help) = loaded("", &[], &["--help"]).unwrap() else {
        panic!("help was asked for")
    };
    for spec in TABLE {
        assert!(
            help.contains(&format!("--{} ", spec.flag())),
            "{}",
            spec.name
        );
    }
    assert!(!help.contains("]("), "links are for the pages");
    assert!(!help.contains("developer"), "what is not served is hidden");
    let Loaded::Print(version) = loaded("", &[], &["--version"]).unwrap() else {
        panic!("the version was asked for")
    };
    assert!(version.starts_with("messina "));
}

#[test]
fn help_states_every_default() {
    let Loaded::Print(help) = loaded("", &[], &["--help"]).unwrap() else {
        panic!("help was asked for")
    };
    assert_eq!(help.matches("[default: ").count(), TABLE.len());
    assert!(help.contains("[default: commitlog in workdir]"), "{help}");
}

#[test]
fn the_period_of_row_expiry_has_a_plain_name_and_that_of_scylladb() {
    for name in [
        "row_ttl_period_in_seconds",
        "alternator_ttl_period_in_seconds",
    ] {
        let config = config(&format!("{name}: 5"), &[], &[]);
        assert_eq!(config.options.row_ttl_period_in_seconds, TtlPeriod(5));
    }
}

#[rstest]
#[case::file("clock_jump_patience_in_ms: 7000", &[], &[])]
#[case::file_with_unit("clock_jump_patience: 7s", &[], &[])]
#[case::variable("", &[("MESSINA_CLOCK_JUMP_PATIENCE_IN_MS", "7000")], &[])]
#[case::both_variables("", &[("MESSINA_CLOCK_JUMP_GRACE_PERIOD_IN_MS", "7000"), ("MESSINA_CLOCK_JUMP_PATIENCE_IN_MS", "1")], &[])]
#[case::flag("", &[], &["--clock-jump-patience-in-ms", "7000"])]
#[case::flag_with_underscores("", &[], &["--clock_jump_patience_in_ms=7000"])]
#[case::current_name("", &[], &["--clock-jump-grace-period-in-ms", "7000"])]
fn a_renamed_option_works_under_its_former_name(
    #[case] file: &str,
    #[case] environment: &[(&str, &str)],
    #[case] flags: &[&str],
) {
    let config = config(file, environment, flags);
    assert_eq!(config.options.clock_jump_grace_period_in_ms, 7000);
    assert_eq!(config.warnings, [""; 0]);

    let names = ["clock_jump_grace_period_in_ms", "clock_jump_patience_in_ms"];
    let changed = config.with_live_value(names[1], "8", &Source::Rest);
    let rows = changed.unwrap().rows();
    for name in names {
        let row = rows.iter().find(|row| row.name == name).unwrap();
        assert_eq!((row.source, &*row.value), ("api", "8"));
    }
}

#[test]
fn the_table_is_in_order() {
    let mut names: Vec<&str> = TABLE.iter().map(|spec| spec.name).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), TABLE.len());
    for spec in TABLE {
        assert!(spec.doc.trim_end().ends_with('.'), "{}", spec.name);
        assert!(
            !unsupported::names().any(|other| other == spec.name),
            "{} is served",
            spec.name
        );
        // Every default passes its own check.
        let default = spec.default_text();
        if !default.is_empty() {
            let taken = (spec.set)(&mut Options::default(), options::RawValue::Text(&default));
            assert!(taken.is_ok(), "{} {taken:?}", spec.name);
        }
    }
}

#[test]
fn every_name_in_a_file_has_one_meaning() {
    let known: Vec<&str> = unsupported::names().collect();
    for alias in aliases::ALIASES {
        assert!(spec(alias.option).is_some(), "{}", alias.option);
        assert!(!known.contains(&alias.name), "{}", alias.name);
        assert_eq!(
            config(alias.example, &[], &[]).warnings,
            Vec::<String>::new()
        );
    }
    let mut names = known.clone();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), known.len());
}

#[test]
fn the_page_on_options_is_complete() {
    let page = options_markdown();
    for spec in TABLE {
        assert!(page.contains(&format!("### `{}`", spec.name)));
    }
    assert!(
        page.contains(
            "Default: `5000`; range 1 to 3600000; live; `--read-request-timeout-in-ms NUMBER`"
        ),
        "{page}"
    );
}

#[test]
fn the_page_on_options_is_what_the_table_says() {
    let mut docs = Mint::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs"));
    let mut page = docs.new_goldenfile("reference/options.md").unwrap();
    page.write_all(options_markdown().as_bytes()).unwrap();
}

#[test]
fn an_operator_changes_one_live_option() {
    let now = config("", &[], &[]);
    let then = now
        .with_live_value("read_request_timeout_in_ms", "7", &Source::Rest)
        .unwrap();
    assert_eq!(then.options.read_request_timeout_in_ms, 7);
    assert_eq!(then.source("read_request_timeout_in_ms").word(), "api");
    for (name, value, hint) in [
        ("smp", "2", "restart"),
        ("nothing", "2", "unknown option"),
        ("read_request_timeout_in_ms", "0", "from 1"),
        ("read_request_timeout_in_ms", "3600001", "to 3600000"),
    ] {
        let error = now
            .with_live_value(name, value, &Source::Rest)
            .unwrap_err()
            .to_string();
        assert!(error.contains(hint), "{error}");
    }
}

#[rstest]
#[case::nothing("", "")]
#[case::names("a, b", "a,b")]
#[case::a_list(
    "[a, {name: b, value: '1,5'}]",
    r#"[{"name":"a"},{"name":"b","value":"1,5"}]"#
)]
fn injections_are_written_as_they_are_read(#[case] text: &str, #[case] expected: &str) {
    let name = "error_injections_at_startup";
    let value = |text: &str| config("", &[], &["--error-injections-at-startup", text]).value(name);
    assert_eq!(value(text).unwrap(), expected);
    assert_eq!(value(expected).unwrap(), expected);
}

#[test]
fn only_live_options_change_in_a_running_node() {
    let now = config("", &[], &[]);
    let new = config("read_request_timeout_in_ms: 7\napi_port: 7\n", &[], &[]);
    let changes = now.changes_to(&new);
    let names: Vec<(&str, Live)> = changes
        .iter()
        .map(|change| (change.name, change.live))
        .collect();
    assert_eq!(
        names,
        [
            ("api_port", Live::AtStart),
            ("read_request_timeout_in_ms", Live::Yes)
        ]
    );
    let then = now.with_live_changes(&new).unwrap();
    assert_eq!(
        (
            then.options.read_request_timeout_in_ms,
            then.options.api_port
        ),
        (7, 10000)
    );
    assert_eq!(then.source("read_request_timeout_in_ms").word(), "config");
}

#[test]
fn a_live_option_that_leaves_the_file_is_unset_again() {
    let set = config("self_healing_delay_in_s: 0", &[], &[]);
    assert_eq!(set.options.self_healing_delay_in_s, Some(0));
    let then = set.with_live_changes(&config("", &[], &[])).unwrap();
    assert_eq!(then.options.self_healing_delay_in_s, None);
}

#[rstest]
#[case("64MB", "64MB")]
#[case("64 MiB", "64MB")]
#[case("65536k", "64MB")]
#[case("2g", "2GB")]
#[case("123456789", "123456789")]
fn sizes_have_units(#[case] text: &str, #[case] expected: &str) {
    assert_eq!(
        config("", &[], &["--memory", text]).memory().to_string(),
        expected
    );
}

#[test]
fn a_broken_file_is_not_quoted() {
    let error = yaml::parse("auth_superuser_salted_password: mark\nsmp: : [\n").unwrap_err();
    assert!(
        error.contains("line 2") && !error.contains("mark"),
        "{error}"
    );
}
