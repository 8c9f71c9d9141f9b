//! What a real node shows under a foreign host name, and to those who have not logged in.

use messina_tests::client::{SUPERUSER, cheap_hash};
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Sends a request without a body.
async fn send(node: &Node, line: &str, headers: &str) -> TcpStream {
    let port = node.api("GET", "/v2/config/api_port").await.unwrap().1;
    let mut stream = TcpStream::connect((node.address().ip(), port.parse().unwrap()))
        .await
        .unwrap();
    let head = format!("{line} HTTP/1.1\r\n{headers}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    stream
}

/// The status of the response to such a request.
async fn status(node: &Node, line: &str, headers: &str) -> String {
    let (mut stream, mut status) = (send(node, line, headers).await, [0; 12]);
    stream.read_exact(&mut status).await.unwrap();
    String::from_utf8_lossy(&status[9..]).into_owned()
}

#[tokio::test]
async fn options_need_a_known_host_name_and_some_a_login() {
    let hash = format!("--auth-superuser-salted-password={}", cheap_hash(SUPERUSER));
    let options = [
        "--authenticator=PasswordAuthenticator",
        "--auth-superuser-name=cassandra",
        "--api-host-names=proxy.test",
        "--audit-logging-options={enabled: true}",
        &hash,
    ];
    let node = Node::start(program(), 1, &options).await;
    let own = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    for (host, expected) in [
        (own.trim(), "200"),
        ("proxy.test", "200"),
        ("other.test", "403"),
    ] {
        let header = format!("Host: {host}:10000");
        assert_eq!(
            status(&node, "GET /v2/config", &header).await,
            expected,
            "{host}"
        );
        assert_eq!(status(&node, "GET /ready", &header).await, "200");
    }

    for (target, host, expected) in [
        ("other.test", "localhost", "403"),
        ("[::1]:10000", "other.test", "200"),
    ] {
        let line = format!("GET http://{target}/v2/config");
        assert_eq!(
            status(&node, &line, &format!("Host: {host}")).await,
            expected,
            "{target}"
        );
    }

    let _client = node.connect().await;
    for (host, role) in [("proxy.test", "cassandra"), ("other.test", "***")] {
        let headers = format!("Host: {host}\r\nConnection: close");
        let (mut stream, mut response) = (
            send(&node, "GET /messina/status", &headers).await,
            String::new(),
        );
        stream.read_to_string(&mut response).await.unwrap();
        assert!(
            response.contains(&format!(r#""connections":{{"{role}":"#)),
            "{host}"
        );
        assert_eq!(response.contains(r#""cassandra""#), role == "cassandra");
    }

    let audit = node.api_as(None, "GET", "/v2/config/audit_logging_options");
    assert!(audit.await.unwrap().1.contains("enabled"));
    let name = "/v2/config/auth_superuser_name";
    assert_eq!(node.api("GET", name).await.unwrap().1, r#""cassandra""#);
    for login in [None, Some("Bearer 00")] {
        assert_eq!(
            node.api_as(login, "GET", name).await.unwrap(),
            (200, r#""***""#.to_owned())
        );
        let (_, all) = node.api_as(login, "GET", "/v2/config").await.unwrap();
        assert!(
            all.contains(r#""auth_superuser_name","value":"***""#),
            "{all}"
        );
    }

    // The response comes before any byte of the body.
    let headers = format!(
        "Host: localhost\r\nAuthorization: Bearer {}\r\nContent-Length: {}",
        node.token().unwrap(),
        289 << 20
    );
    let response = tokio::time::timeout(
        HANG_TIMEOUT,
        status(&node, "POST /messina/backup", &headers),
    );
    assert_eq!(response.await.unwrap(), "413");
}
