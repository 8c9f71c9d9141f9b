//! Which checks of the production checklist a configuration fails.

use rstest::rstest;

use super::config;
use crate::{checks, failed_checks};

const MANUAL: &str = include_str!("../../../../../docs/operations/production-checklist.md");

fn failed(file: &str, flags: &[&str]) -> String {
    let failed = failed_checks(&config(file, &[], flags));
    Vec::from_iter(failed.iter().map(|check| check.name)).join(" ")
}

#[rstest]
#[case("", "")]
#[case("rpc_address: '::ffff:127.0.0.1'", "")]
#[case(
    "rpc_address: 10.0.0.1",
    "cql-authentication cql-tls connection-limit audit"
)]
#[case("broadcast_address: 10.0.0.1", "internode-tls")]
#[case(
    "listen_address: 10.0.0.1",
    "rest-authentication metrics-anonymous audit internode-tls"
)]
#[case(
    "listen_address: 10.0.0.1\napi_port: 0\nprometheus_port: 0",
    "internode-tls"
)]
fn the_defaults_are_unsafe_only_on_ports_that_others_reach(
    #[case] file: &str,
    #[case] expected: &str,
) {
    assert_eq!(failed(file, &["--workdir=/data"]), expected);
}

#[rstest]
#[case("--smp=1", "")]
#[case("--authorizer=AllowAllAuthorizer", "cql-authorization")]
#[case(
    "--client-encryption-options={enabled: true, keystore: k, optional: true}",
    "cql-tls"
)]
#[case(
    "--server-encryption-options={internode_encryption: all, keystore: k, truststore: t, optional: true}",
    "internode-tls"
)]
#[case(
    "--server-encryption-options={internode_encryption: all, keystore: k, truststore: /etc/messina/clients-ca.pem}",
    "internode-verification shared-truststore"
)]
#[case("--failed-login-delay-max-in-ms=0", "login-delay")]
#[case("--audit=none", "audit")]
#[case("--commitlog-sync=periodic", "commitlog-sync")]
#[case("--error-injections-at-startup=[point]", "error-injection")]
#[case("--force-start=code", "startup-override")]
#[case("--commitlog-directory=log", "relative-directory")]
#[case("--auto-snapshot=false", "auto-snapshot")]
#[case("--auto-repair-enabled=false", "auto-repair")]
#[case("--max-hint-window-in-ms=0", "hinted-handoff")]
fn the_example_of_the_manual_passes_until_it_is_weakened(
    #[case] flag: &str,
    #[case] expected: &str,
) {
    let (_, rest) = MANUAL.split_once("```yaml\n").unwrap();
    let (example, _) = rest.split_once("```").unwrap();
    assert_eq!(failed(example, &[flag]), expected);
}

#[rstest]
#[case("AllowAll", false, false, "rest-authentication")]
#[case("AllowAll", true, true, "rest-authentication")]
#[case("AllowAll", false, true, "")]
#[case("Password", true, true, "rest-tls rest-anonymous")]
#[case("Password", false, false, "rest-anonymous")]
#[case("Password", false, true, "")]
fn only_required_tls_protects_an_api_on_the_network(
    #[case] authenticator: &str,
    #[case] optional: bool,
    #[case] client_auth: bool,
    #[case] expected: &str,
) {
    let file = format!(
        "workdir: /data\naudit: log\nauthenticator: {authenticator}Authenticator\napi_encryption_options: \
         {{enabled: true, keystore: k, truststore: t, optional: {optional}, require_client_auth: {client_auth}}}"
    );
    assert_eq!(failed(&file, &["--api-address=0.0.0.0"]), expected);
    assert_eq!(failed(&file, &[]), "");
}

#[test]
fn required_logins_close_an_api_on_the_network() {
    let file = "workdir: /data\naudit: log\nauthenticator: PasswordAuthenticator\napi_address: 0.0.0.0\n\
                api_encryption_options: {enabled: true, keystore: k}";
    assert_eq!(failed(file, &[]), "rest-anonymous");
    assert_eq!(failed(file, &["--api-require-login=true"]), "");
}

#[test]
fn a_name_with_the_records_of_other_nodes_is_not_the_only_seed() {
    for (second, expected) in [("2001:db8::1", true), ("10.0.0.2", false)] {
        let records = vec!["10.0.0.1".parse().unwrap(), second.parse().unwrap()];
        let config = config("listen_address: 10.0.0.1\nseeds: nodes", &[], &[]);
        let config = config.with_hosts([("nodes".to_owned(), Ok(records))].into());
        assert_eq!(config.unwrap().is_own_only_seed(), expected);
    }
}

#[test]
fn the_manual_lists_each_check_with_its_severity() {
    for check in checks::ALL {
        let severity = if check.is_critical {
            "Critical"
        } else {
            "Warning"
        };
        let row = format!("| `{}` | {severity} |", check.name);
        assert!(MANUAL.contains(&row), "{row}");
    }
}
