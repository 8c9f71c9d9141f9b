//! `messina --check-options` refuses the values that a start refuses, and touches nothing.

use std::path::Path;
use std::process::{Command, Output};

use messina_tests::node::Node;
use messina_tests::program;
use rstest::rstest;

use crate::cluster::OPTIONS;

const CHECK: &str = "--check-options";
const LOGINS: &str = "--authenticator=PasswordAuthenticator";
const LDAP: [&str; 3] = [
    "--ldap-urls=ldaps://127.0.0.1:1",
    "--ldap-user-base-dn=dc=example",
    "--ldap-role-mapping={'cn=a,dc=example': [a]}",
];

/// The default `workdir` is inside `folder`.
fn messina(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(program());
    command.current_dir(folder).env_clear().args(arguments);
    command
}

/// Returns the warnings.
#[track_caller]
fn passed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("are valid. Not checked: "), "{text}");
    String::from_utf8(output.stderr).unwrap()
}

/// Returns the errors.
#[track_caller]
fn refused(command: &mut Command, code: i32) -> String {
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    let Output { stdout, stderr, .. } = output;
    assert_eq!(String::from_utf8(stdout).unwrap(), "");
    String::from_utf8(stderr).unwrap()
}

fn is_empty(folder: &Path) -> bool {
    folder.read_dir().unwrap().next().is_none()
}

#[test]
fn it_needs_no_directory_file_command_or_host() {
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(passed(&mut messina(folder.path(), &[CHECK])), "");
    let mut named = messina(folder.path(), &[CHECK, LOGINS]);
    named.args(LDAP).args([
        "--workdir=/dev/null/no-directory",
        "--listen-address=node.invalid",
        "--seeds=seed.invalid",
        "--auth-superuser-password-file=missing",
        "--api-token-file=missing",
        "--backup-credentials-file=missing",
        "--encryption-key-command=: > was-run",
        "--client-encryption-options={enabled: true, keystore: missing.pem}",
        "--ldap-bind-dn=cn=reader",
        "--ldap-bind-password-file=missing",
        "--oidc-issuers=[{issuer: a, audience: b, jwks_file: missing, user_roles: {c: [d]}}]",
    ]);
    assert_eq!(passed(&mut named), "");
    assert!(is_empty(folder.path()));
}

#[tokio::test]
async fn it_runs_beside_a_node_with_the_same_directories_and_ports() {
    let mut node = Node::start(program(), 1, &OPTIONS).await;
    let folder = tempfile::tempdir().unwrap();
    let mut check = messina(folder.path(), &[CHECK]);
    check.args(OPTIONS).arg("--workdir").arg(node.workdir());
    check.arg(format!("--native-transport-port={}", node.address().port()));
    assert_eq!(passed(&mut check), "");
    node.nodetool(&["reloadconfig"]).await.unwrap();
    assert!(node.terminate().await.success());
}

#[test]
fn it_prints_the_warnings_of_a_start_and_admits_what_it_cannot_know() {
    let folder = tempfile::tempdir().unwrap();
    let flags = [
        CHECK,
        "--rpc-address=192.0.2.1",
        "--concurrent-reads=7",
        "--error-injections-at-startup=no_such_point",
    ];
    let warnings = passed(messina(folder.path(), &flags).env("MESSINA_API_PROT", "1"));
    for expected in [
        "did you mean MESSINA_API_PORT?",
        "ignoring unsupported options: concurrent_reads",
        "PasswordAuthenticator",
        "the names in error_injections_at_startup were not checked",
    ] {
        assert!(warnings.contains(expected), "{warnings}");
    }
}

#[rstest]
#[case::unknown_flag(&["--no-such-option=1"], "--no-such-option")]
#[case::value(&["--smp=many"], "smp = many")]
#[case::ports_despite_a_host_name(&["--seeds=seed.invalid", "--api-port=9042"], "conflicts with native_transport_port")]
#[case::wildcard_despite_a_host_name(&["--seeds=seed.invalid", "--listen-address=0.0.0.0"], "cannot be advertised")]
fn what_loading_refuses_exits_with_2(#[case] flags: &[&str], #[case] expected: &str) {
    let folder = tempfile::tempdir().unwrap();
    let error = refused(messina(folder.path(), &[CHECK]).args(flags), 2);
    assert!(error.contains(expected), "{error}");
}

#[rstest]
#[case::injection(&["--error-injections-at-startup=[{name: stop_begins, action: delay}]"], "needs `delay_ms`")]
#[case::commit_log(&["--start-without-commitlog=yesterday"], "not a commit log name")]
#[case::superuser_without_password(&[LOGINS, "--auth-superuser-name=admin"], "could not log in")]
#[case::superuser_hash(&[LOGINS, "--auth-superuser-salted-password=plain"], "auth_superuser_salted_password")]
#[case::backup_location(&["--backup-allowed-locations=relative"], "neither an absolute directory")]
#[case::engine_without_encryption(&["--backend=lsm", "--encryption-key-command=printf %064d 1"], "does not support encryption")]
#[case::tokens(&["--initial-token=1,1"], "twice")]
#[case::ldap_filter(&[LOGINS, LDAP[0], LDAP[1], LDAP[2], "--ldap-user-filter=none"], "ldap_user_filter")]
#[case::ldap_without_logins(&LDAP, "LDAP logins need an authenticator")]
#[case::oidc_url(&[LOGINS, "--oidc-issuers=[{issuer: 'https://me@127.0.0.1:1', audience: b, user_roles: {c: [d]}}]"], "is not a URL")]
#[tokio::test]
async fn what_a_start_refuses_later_is_refused_in_the_same_words(
    #[case] flags: &[&str],
    #[case] expected: &str,
) {
    let folder = tempfile::tempdir().unwrap();
    let error = refused(messina(folder.path(), &[CHECK]).args(flags), 2);
    assert!(error.contains(expected), "{error}");
    assert!(is_empty(folder.path()));

    let mut node = Node::new(program(), &[&OPTIONS[..], flags].concat());
    assert_eq!(node.start_until_exit(1).await.code(), Some(1));
    let log = node.log();
    assert!(log.contains(error.trim()), "{error}{log}");
}

#[test]
fn cipher_suites_are_checked_without_the_certificate_and_all_errors_are_listed() {
    let folder = tempfile::tempdir().unwrap();
    let flags = [
        CHECK,
        "--api-encryption-options={enabled: true, keystore: missing.pem, protocol: SSLv3}",
        "--initial-token=one",
    ];
    let errors = refused(&mut messina(folder.path(), &flags), 2);
    for expected in ["allow no cipher suite", "is not a token"] {
        assert!(errors.contains(expected), "{errors}");
    }
}

#[rstest]
#[case::local(&["local", "edit", "forget-group"])]
#[case::convert(&["convert", "--to", "lsm"])]
fn commands_that_change_a_directory_refuse_the_flag(#[case] command: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    let error = refused(messina(folder.path(), command).args(["--", CHECK]), 1);
    assert!(error.contains("does not take --check-options"), "{error}");
    let error = refused(messina(folder.path(), command).arg(CHECK), 2);
    assert!(error.contains("unexpected argument"), "{error}");
}
