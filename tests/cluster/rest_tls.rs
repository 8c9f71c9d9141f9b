//! REST and metrics over TLS, as `nodetool`, `backup` and `restore` meet them.

use std::path::Path;
use std::time::Duration;

use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use tokio::time::{sleep, timeout};

/// `ca.pem` has signed `plain.pem`, which names 127.0.0.1 and has the key `p256.key`.
fn file(name: &str) -> String {
    format!(
        "{}/../node/base/tls/testdata/{name}",
        env!("CARGO_MANIFEST_DIR")
    )
}

/// `authority.pem`, another CA, has signed `node.pem`, which names 127.0.0.1 too.
fn foreign(name: &str) -> String {
    format!(
        "{}/../node/base/rpc/testdata/{name}",
        env!("CARGO_MANIFEST_DIR")
    )
}

/// The flag that turns on TLS for `api` or `prometheus`.
fn encryption(port: &str, more: &str) -> String {
    let (certificate, key) = (file("plain.pem"), file("p256.key"));
    format!(
        "--{port}-encryption-options={{enabled: true, certificate: {certificate:?}, keyfile: {key:?}{more}}}"
    )
}

/// A node answers CQL a moment before it answers REST.
async fn until_ready(node: &Node, flags: &[&str]) {
    let arguments = [&["ready"], flags].concat();
    let ready = async {
        while node.nodetool(&arguments).await.is_err() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    if timeout(HANG_TIMEOUT, ready).await.is_err() {
        node.nodetool(&arguments).await.unwrap();
    }
}

async fn refused(node: &Node, flags: &[&str], expected: &str) {
    let why = node
        .nodetool(&[&["ready"], flags].concat())
        .await
        .unwrap_err();
    assert!(why.contains(expected), "{flags:?}: {why}");
}

#[tokio::test]
async fn both_ports_serve_tls_and_tell_plain_clients_the_remedy() {
    let options = [encryption("api", ""), encryption("prometheus", "")];
    let mut node = Node::start(program(), 1, &[&options[0], &options[1]]).await;
    let (ca, port) = (file("ca.pem"), node.metrics_port().to_string());
    until_ready(&node, &["--ssl-ca", &ca]).await;
    until_ready(&node, &["--ssl-ca", &ca, "--port", &port]).await;
    until_ready(&node, &["--ssl-verify", "none"]).await;
    let variables = [("NODETOOL_SSL_CA", ca.as_str())];
    node.tool("nodetool", &["status"], &variables)
        .await
        .unwrap();

    refused(&node, &["--ssl"], "not trusted").await;
    refused(
        &node,
        &["--ssl-ca", &foreign("authority.pem")],
        "not trusted",
    )
    .await;
    // The health check of the image and the Python package look for these words.
    refused(&node, &[], "takes only TLS connections").await;
    let (status, body) = node.api("GET", "/").await.unwrap();
    assert!(
        status == 400 && body.contains("(api_encryption_options); use https://"),
        "{body}"
    );
    let body = node.metrics().await.unwrap();
    assert!(body.contains("(prometheus_encryption_options)"), "{body}");

    assert!(node.terminate().await.success());
    let log = node.log();
    assert!(log.contains("https://127.0.0.1:"), "{log}");
    assert!(log.contains("the client sent plain HTTP"), "{log}");
}

#[tokio::test]
async fn an_optional_port_serves_both_and_a_plain_port_refuses_tls() {
    let node = Node::start(
        program(),
        1,
        &[&encryption("prometheus", ", optional: true")],
    )
    .await;
    let (ca, port) = (file("ca.pem"), node.metrics_port().to_string());
    until_ready(&node, &[]).await;
    until_ready(&node, &["--port", &port]).await;
    until_ready(&node, &["--ssl-ca", &ca, "--port", &port]).await;
    refused(&node, &["--ssl-ca", &ca], "connect without the --ssl flags").await;

    let url = format!("https://127.0.0.1:{port}/metrics");
    for path in ["/metrics", "/status"] {
        let (_, body) = node.api("GET", path).await.unwrap();
        assert!(body.contains(&url), "{body}");
    }

    refused(&node, &["--ssl", "--port", &port], "not trusted").await;
    let counted = async {
        let one = "\nmessina_tls_handshake_failures_total 1\n";
        while !node.metrics().await.unwrap().contains(one) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(HANG_TIMEOUT, counted).await.unwrap();
}

#[tokio::test]
async fn backup_and_restore_show_a_client_certificate() {
    let (ca, certificate, key) = (file("ca.pem"), file("plain.pem"), file("p256.key"));
    let more = format!(", require_client_auth: true, truststore: {ca:?}");
    let node = Node::start(program(), 1, &[&encryption("api", &more)]).await;
    let trusted = [
        "--ssl-ca",
        &ca,
        "--ssl-cert",
        &certificate,
        "--ssl-key",
        &key,
    ];
    until_ready(&node, &trusted).await;
    refused(&node, &["--ssl-ca", &ca], "--ssl-cert and --ssl-key").await;
    let (other, other_key) = (foreign("node.pem"), foreign("node.key"));
    let untrusted = [
        "--ssl-ca",
        &ca,
        "--ssl-cert",
        &other,
        "--ssl-key",
        &other_key,
    ];
    refused(&node, &untrusted, "its truststore covers").await;

    let mut client = node.connect().await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (id int PRIMARY KEY)",
        "INSERT INTO k.t (id) VALUES (1)",
    ] {
        client.query(statement).await.unwrap();
    }
    let folder = tempfile::tempdir().unwrap();
    let (location, unused) = (folder.path().join("a"), folder.path().join("b"));
    let location = location.to_str().unwrap();
    let arguments = [unused.to_str().unwrap(), "--ssl"];
    let why = node.tool("backup", &arguments, &[]).await.unwrap_err();
    assert!(why.contains("not trusted"), "{why}");

    let arguments = [&[location], trusted.as_slice()].concat();
    node.tool("backup", &arguments, &[]).await.unwrap();
    client.query("DROP KEYSPACE k").await.unwrap();
    node.tool("restore", &arguments, &[]).await.unwrap();
    let rows = client.query("SELECT id FROM k.t").await.unwrap().cells();
    assert_eq!(rows.len(), 1);
}

#[tokio::test]
async fn certificates_are_reloaded_and_checked_at_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let (certificate, key) = (
        folder.path().join("node.pem"),
        folder.path().join("node.key"),
    );
    let install = |source: String, target: &Path| {
        std::fs::copy(source, target).unwrap();
    };
    install(file("self-expired.pem"), &certificate);
    install(file("p256.key"), &key);
    let tls = format!(
        "--api-encryption-options={{enabled: true, certificate: {certificate:?}, keyfile: {key:?}}}"
    );
    let mut node = Node::start(program(), 1, &[&tls]).await;
    until_ready(&node, &["--ssl-verify", "none"]).await;

    install(foreign("node.pem"), &certificate);
    install(foreign("node.key"), &key);
    until_ready(&node, &["--ssl-ca", &foreign("authority.pem")]).await;
    assert!(node.terminate().await.success());
    assert!(node.log().contains("has expired at"), "{}", node.log());

    install(file("p256.key"), &key);
    assert!(!node.start_until_exit(1).await.success());
    let cause = "cannot use api_encryption_options: the keyfile does not fit the certificate";
    assert!(node.log().contains(cause), "{}", node.log());
}
