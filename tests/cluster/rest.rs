//! REST on a node with an authenticator: who gets through, and what the audit keeps of it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use messina_tests::client::SUPERUSER;
use messina_tests::client::cheap_hash;
use messina_tests::node::Node;
use messina_tests::program;

const TRACING: &str = "/storage_service/trace_probability?probability=0";

async fn post(node: &Node, login: Option<&str>, path: &str) -> u16 {
    let basic = login.map(|login| format!("Basic {}", STANDARD.encode(login)));
    node.api_as(basic.as_deref(), "POST", path).await.unwrap().0
}

/// User, request and outcome of the records of REST.
async fn audit(node: &Node) -> Vec<String> {
    let select = "SELECT username, operation, CAST(error AS text), CAST(source AS text) FROM system.audit_log \
                  WHERE category = 'ADMIN' ALLOW FILTERING";
    let rows = node.connect().await.query(select).await.unwrap().cells();
    let lines = rows.into_iter().map(|row| {
        let cells = row
            .into_iter()
            .map(|cell| String::from_utf8_lossy(&cell.unwrap()).into_owned());
        Vec::from_iter(cells).join(" ")
    });
    lines.collect()
}

#[tokio::test]
async fn protected_endpoints_need_a_superuser_or_the_token_and_are_audited() {
    let hash = format!("--auth-superuser-salted-password={}", cheap_hash(SUPERUSER));
    let options = [
        "--authenticator",
        "PasswordAuthenticator",
        "--audit=table",
        "--log-level=debug",
        &hash,
    ];
    let mut node = Node::start(program(), 1, &options).await;
    let mut client = node.connect().await;
    let create = format!(
        "CREATE ROLE ann WITH HASHED PASSWORD = '{}' AND LOGIN = true",
        cheap_hash("ann")
    );
    client.query(&create).await.unwrap();
    let off = "/v2/config/audit?value=none";
    assert_eq!(post(&node, None, off).await, 401);
    assert_eq!(post(&node, Some("cassandra:guess"), off).await, 401);
    assert_eq!(post(&node, Some("ann:ann"), off).await, 403);
    let wrong = node.api_as(Some("Bearer 00"), "POST", off).await;
    assert_eq!(wrong.unwrap().0, 401);
    assert_eq!(post(&node, None, "/storage_service/flush").await, 200);
    for (change, expected) in [
        ("GRANT cassandra TO ann", 200),
        ("REVOKE cassandra FROM ann", 403),
        (
            "ALTER ROLE ann WITH SUPERUSER = true AND LOGIN = false",
            401,
        ),
        ("DROP ROLE ann", 401),
    ] {
        client.query(change).await.unwrap();
        assert_eq!(
            post(&node, Some("ann:ann"), TRACING).await,
            expected,
            "{change}"
        );
    }
    // A token in the wrong place is not written down either.
    let token = node.token().unwrap();
    assert_eq!(post(&node, Some(&format!("{token}:")), TRACING).await, 401);
    assert_eq!(post(&node, Some("cassandra:cassandra"), off).await, 200);
    let on = "/v2/config/audit?value=table";
    assert_eq!(node.api("POST", on).await.unwrap().0, 200);
    let records = audit(&node).await;
    for (user, path, error) in [
        ("anonymous", off, true),
        ("cassandra", off, true),
        ("ann", off, true),
        ("<token>", off, true),
        ("ann", TRACING, false),
        ("***", TRACING, true),
        ("cassandra", off, false),
        ("<token>", on, false),
    ] {
        let record = format!("{user} POST {path} {error} 127.0.0.1");
        assert!(records.contains(&record), "{record} in {records:#?}");
    }

    // While it starts only the token counts, and the records reach the table later.
    node.kill();
    let hold = "--error-injections-at-startup";
    node.begin_start(
        2,
        &[hold, "[{name: group0_keep_before, action: await_message}]"],
    );
    node.until_api_says("/storage_service/operation_mode", "\"STARTING\"")
        .await;
    let point = "/v2/error_injection/injection/group0_keep_before";
    node.until_api_says(&format!("{point}/enters"), "1").await;
    let message = format!("{point}/message");
    assert_eq!(post(&node, None, &message).await, 401);
    assert_eq!(
        post(&node, Some("cassandra:cassandra"), &message).await,
        503
    );
    assert_eq!(node.api("POST", &message).await.unwrap().0, 200);
    let healthy =
        r#"{"status":"ok","ready":true,"problems":[],"troubles":[],"message":"ok","code":200}"#;
    node.until_api_says("/health", healthy).await;
    assert!(
        node.metrics()
            .await
            .unwrap()
            .contains("\nmessina_raft_has_leader 1\n")
    );
    assert_eq!(node.api("DELETE", point).await.unwrap().0, 200);
    let record = format!("<token> POST {message} false 127.0.0.1");
    assert!(audit(&node).await.contains(&record));
    assert!(node.terminate().await.success());

    // An authenticator that takes no passwords takes none by REST.
    let tls = |name: &str| {
        format!(
            "{}/../node/base/rpc/testdata/{name}",
            env!("CARGO_MANIFEST_DIR")
        )
    };
    let tls = format!(
        "--client-encryption-options={{enabled: true, require_client_auth: true, certificate: {:?}, keyfile: {:?}, truststore: {:?}}}",
        tls("node.pem"),
        tls("node.key"),
        tls("authority.pem")
    );
    node.forget_option(hold);
    node.forget_option("--authenticator");
    node.begin_start(2, &["--authenticator=CertificateAuthenticator", &tls]);
    node.until_api_says("/health", healthy).await;
    assert_eq!(post(&node, Some("cassandra:cassandra"), TRACING).await, 401);
    assert_eq!(node.api("POST", TRACING).await.unwrap().0, 200);
    assert!(node.terminate().await.success());
    assert_eq!(node.token(), Some(token.clone()));
    assert!(!node.log().contains(&token) && !node.log().contains("guess"));
}
