//! Files as people type and save them.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rstest::rstest;

use super::{RACKDC, config, loaded_beside, problem, started};
use crate::{Authenticator, Config, yaml};

const CLEAN: &str =
    "# Options\ncluster_name: Zürich\nauthenticator: PasswordAuthenticator\nseeds:\n  - db1\n";

fn from_bytes(file: &[u8]) -> Result<Config, String> {
    started(&[("m.yaml", file)], &[], &["--config", "m.yaml"])
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

fn utf32(text: &str, bytes: fn(u32) -> [u8; 4]) -> Vec<u8> {
    text.chars().map(u32::from).flat_map(bytes).collect()
}

/// A text in all the ways to save it.
fn saved(clean: &str) -> Vec<Vec<u8>> {
    let mut files = Vec::new();
    for end in ["\n", "\r\n", "\r", "\r\r\n", "\u{85}", "\u{2028}"] {
        for (mark, padding) in [
            ("", ""),
            ("\u{feff}", ""),
            ("", "\u{1a}"),
            ("\u{feff}", "\0\0\0"),
        ] {
            let text = format!("{mark}{}{padding}", clean.replace('\n', end));
            files.extend([u16::to_le_bytes, u16::to_be_bytes].map(|bytes| utf16(&text, bytes)));
            files.extend([u32::to_le_bytes, u32::to_be_bytes].map(|bytes| utf32(&text, bytes)));
            files.push(text.into_bytes());
        }
    }
    files
}

#[test]
fn encodings_and_line_ends_change_nothing() {
    let clean = config(CLEAN, &[], &[]);
    assert_eq!(clean.options.authenticator, Authenticator::Password);
    for file in saved(CLEAN) {
        let config = from_bytes(&file).unwrap();
        assert_eq!(config.options, clean.options, "{file:?}");
        assert_eq!(config.source("authenticator").to_string(), "m.yaml:3");
        assert_eq!(config.warnings, clean.warnings);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(64) })]

    #[test]
    fn any_text_comes_back_however_it_is_saved(clean in "#([a-z :äß€😀]{1,9}\n){1,4}") {
        for file in saved(&clean) {
            prop_assert_eq!(cql_text::decode(&file), Ok(clean.clone()));
        }
    }

    #[test]
    fn a_name_is_what_was_typed(name in "[-+]?[0-9][0-9_.exEo]{0,6}|[yYnN]|on|Off|NO|True|\\.inf") {
        let config = config(&format!("# é\ndc: &a {name} # é\nrack: *a\naudit_keyspaces: [{name}]\n"), &[], &[]);
        for option in ["dc", "rack", "audit_keyspaces"] {
            prop_assert_eq!(config.value(option), Some(name.clone()));
        }
    }
}

#[rstest]
#[case("cluster_name: 2024.10", "2024.10")]
#[case("cluster_name: 12e45678", "12e45678")]
#[case("cluster_name: 0x1A", "0x1A")]
#[case("rack: 01", "01")]
#[case("dc: no", "no")]
#[case("dc: l’est", "l’est")]
#[case("auth_superuser_name: 0012", "0012")]
#[case("workdir: 1.10", "1.10")]
#[case("data_file_directories: [007]", "007")]
#[case("rpc_address: n", "n")]
#[case("seeds: [y, n]", "y,n")]
#[case(
    "error_injections_at_startup: {name: a, one_shot: yes, v: 007}",
    r#"[{"name":"a","one_shot":"true","v":"007"}]"#
)]
#[case("api_port: 10_001", "10001")]
#[case("api_port: 0x10", "16")]
#[case("hinted_handoff_enabled: n", "false")]
#[case("restrict_twcs_without_default_ttl: yes", "true")]
fn the_type_of_an_option_reads_its_value(#[case] line: &str, #[case] expected: &str) {
    let (name, _) = line.split_once(':').unwrap();
    assert_eq!(config(line, &[], &[]).value(name).unwrap(), expected);
}

#[rstest]
#[case::latin_1(b"dc: a\rrack: Z\xfcrich\r", "line 2 is not UTF-8")]
#[case::zeroed(&[0; 64], "line 1 has NUL bytes")]
#[case::a_hole(
    b"dc: a\n\0\0\nauthenticator: PasswordAuthenticator\n",
    "line 2 has NUL bytes"
)]
#[case::cut_off(b"\xff\xfea\0b", "it begins as UTF-16")]
#[case::appended(b"\xff\xfe#\0\n\0rack: a\n", "it begins as UTF-16")]
fn bytes_that_are_no_text_are_named(#[case] file: &[u8], #[case] expected: &str) {
    let error = from_bytes(file).unwrap_err();
    assert!(error.contains(expected), "{error}");
}

#[rstest]
#[case(
    "cluster_name:a",
    "line 1: missing space after the colon of `cluster_name:`"
)]
#[case("dc: a\n---\nrack: b", "begins a second document")]
#[case("dc: a\n  rack: b", "indent the line")]
#[case("dc: a\nrack:b\nsmp: 1", "line 2: missing space")]
#[case(
    "client_encryption_options:\n  enabled:true",
    "write a space after each colon"
)]
#[case(
    "cluster_name:\u{a0}a",
    "line 1: contains a no-break space (U+00A0): write a plain space"
)]
#[case("cluster_name\u{a0}: a", "no-break space")]
#[case("cluster_name: a\u{a0}", "no-break space")]
#[case("cluster_name: a\u{200b}", "invisible character")]
#[case("seeds:\n\u{a0}\u{a0}- a", "no-break space")]
#[case("cluster_name：a", "full-width character (U+FF1A): write a plain :")]
#[case("seeds:\n\t- a", "line 2: YAML does not allow tabs")]
#[case("cluster_name: “shop”", "typographic quote (U+201C): write a plain \"")]
#[case("audit_keyspaces: [a, ‘b’]", "typographic quote")]
#[case("authenticator: ‘PasswordAuthenticator’", "typographic quote")]
#[case("```yaml\ndc: a\n```", "line 1: ``` is Markdown")]
fn slips_of_editors_are_named(#[case] file: &str, #[case] expected: &str) {
    let error = problem(file, &[], &[]);
    assert!(error.contains(expected), "{error}");
}

#[test]
fn a_line_without_a_colon_is_not_quoted() {
    let error = yaml::parse("auth_superuser_salted_password mark\n").unwrap_err();
    assert!(!error.contains("mark"), "{error}");
}

#[test]
fn properties_may_be_latin_1_too() {
    let mut files = saved("# Ort\ndc=Zürich\nrack=r\n");
    files.push(b"# Z\xfcrich\ndc=Z\xfcrich\nrack=r\n".to_vec());
    files.push("\u{feff}dc=Zürich\nrack=r".into());
    for file in files {
        let flags = ["--endpoint-snitch", "GossipingPropertyFileSnitch"];
        let options = started(&[(&format!("./{RACKDC}"), &file)], &[], &flags)
            .unwrap()
            .options;
        assert_eq!((&*options.dc, &*options.rack), ("Zürich", "r"));
    }
}

#[test]
fn files_and_flags_of_scylladb_start_a_node() {
    let file = "force_schema_commit_log: true\nenable_keyspace_column_family_metrics: false\ntriggers_policy: enabled\n\
                start_native_transport: true\njoin_ring: yes\nrow_cache_size: 0MiB\nenable_cache: false\nallow_filtering_enabled: false\n";
    let flags = "-c 1 -m 1G --default-log-level info --reactor-backend=epoll --logger-log-level a=warn --logger-log-level b=warn \
                 --commitlog-total-space-in-mb -1 --max-concurrent-requests-per-shard -1 --developer-mode 0";
    let flags: Vec<&str> = flags.split_whitespace().collect();
    let config = config(file, &[], &flags);
    assert_eq!((config.shards(), config.memory().0), (1, 1 << 30));
    let warning = "ignoring unsupported options: allow_filtering_enabled, enable_cache, force_schema_commit_log, \
                   triggers_policy (from m.yaml); commitlog_total_space_in_mb, default_log_level, logger_log_level, \
                   reactor_backend (from the command line)";
    assert_eq!(config.warnings, [warning]);
}

#[test]
fn disabling_functions_warns_and_enabling_them_does_not() {
    for name in [
        "user_defined_functions_enabled",
        "enable_user_defined_functions",
    ] {
        let warnings = |value: bool| config(&format!("{name}: {value}"), &[], &[]).warnings;
        assert!(warnings(true).is_empty());
        assert!(warnings(false).concat().contains(name));
    }
}

#[rstest]
#[case("start_native_transport: false", &[], "native transport cannot be disabled")]
#[case("", &["--start-native-transport", "0"], "native transport cannot be disabled")]
fn a_wish_to_stay_out_is_not_ignored(
    #[case] file: &str,
    #[case] flags: &[&str],
    #[case] expected: &str,
) {
    let error = loaded_beside(&[], file, &[], flags)
        .unwrap_err()
        .to_string();
    assert!(error.contains(expected), "{error}");
}
