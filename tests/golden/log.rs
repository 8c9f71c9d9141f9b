//! What clients leave in the log of a node at its usual level.

use messina_tests::node::Node;
use messina_tests::program;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::golden::run::PASSWORD;

#[tokio::test]
async fn the_log_has_ddl_and_a_missing_authorizer_but_no_negotiation() {
    let options = [
        "--authenticator=PasswordAuthenticator",
        "--authorizer",
        "CassandraAuthorizer",
    ];
    let mut node = Node::start(program(), 1, &options).await;
    let mut newer = TcpStream::connect(node.address()).await.unwrap();
    newer.write_all(&[6, 0, 0, 0, 5, 0, 0, 0, 0]).await.unwrap();
    assert!(newer.read_to_end(&mut Vec::new()).await.unwrap() > 0);

    let mut client = node.connect().await;
    let changes = [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int PRIMARY KEY)",
        "ALTER TABLE k.t WITH comment = '\nERROR forged\r\u{1b}[2J\u{2028}\" role=\"other'",
        "TRUNCATE k.t",
        "DROP TABLE k.t",
        &format!("CREATE ROLE ann WITH PASSWORD = '{PASSWORD}'"),
    ];
    for statement in changes {
        client.query(statement).await.unwrap();
    }
    client.query("DROP TABLE IF EXISTS k.t").await.unwrap();
    client.query("DROP TABLE k.t").await.unwrap_err();
    node.terminate().await;

    let log = node.log();
    let lines = Vec::from_iter(log.lines().filter(|line| line.contains(" DDL ")));
    assert_eq!(lines.len(), changes.len(), "{log}");
    for (line, statement) in lines.iter().zip(changes) {
        let shown = format!("statement={:?}", statement.replace(PASSWORD, "***"));
        assert!(line.contains(" INFO ") && line.ends_with(&shown), "{line}");
        assert!(
            line.contains(r#"outcome="applied" role="cassandra""#),
            "{line}"
        );
    }
    assert!(!log.contains(['\r', '\u{1b}', '\u{2028}']), "{log}");
    for absent in [
        PASSWORD,
        "unsupported protocol version",
        "AllowAllAuthorizer",
    ] {
        assert!(!log.contains(absent), "{log}");
    }

    node.forget_option("--authorizer");
    node.start_again(1).await;
    node.connect().await;
    node.terminate().await;
    let log = node.log();
    let warns = |line: &str| line.contains("WARN") && line.contains("AllowAllAuthorizer");
    assert!(log.lines().any(warns), "{log}");
}
