//! What the page of another site can read through its reader's browser.

use axum::Router;
use axum::body::Body;
use node_api::{Limits, router};
use node_env::simulation::run;
use serde_json::Value;

use crate::fake::{Behavior, FakeNode, services};
use crate::scripts::{request, send};

/// The protected reads that show no keys, schemas, statements, clients or options.
const FOR_ANY_HOST: [&str; 6] = [
    "/messina/dry_run/alter_keyspace",
    "/messina/dry_run/remove_node",
    "/messina/snapshots",
    "/raft/tablet_recovery",
    "/storage_service/index_recall/{keyspace}/{index}",
    "/v2/error_injection/injection/{name}",
];

/// The other endpoints that do.
const PRIVATE: [&str; 5] = [
    "GET /service_levels/count_connections",
    "GET /v2/config",
    "GET /v2/config/{id}",
    "POST /messina/backup",
    "POST /messina/query",
];

/// Without an authenticator, these check the name on every address.
const ALWAYS_CHECKED: [&str; 2] = ["/messina/login", "/messina/query"];

fn rest(is_on_loopback: bool) -> Router {
    let mut services = services(FakeNode::new(Behavior::Serves));
    services.host_names = is_on_loopback.then(|| ["db.example.com".to_owned()].into());
    router(services, Limits::default())
}

async fn ask(
    router: &Router,
    method: &str,
    path: &str,
    (name, value): (&'static str, &str),
) -> String {
    let mut request = request(method, path, Body::empty());
    request.headers_mut().insert(name, value.parse().unwrap());
    send(router, request).await
}

#[test]
fn exactly_the_private_endpoints_refuse_a_foreign_name() {
    run(async {
        let (local, public, foreign) = (rest(true), rest(false), ("host", "other.test:10000"));
        let listing = ask(&local, "GET", "/api-doc/", foreign).await;
        let listing: Vec<Value> = serde_json::from_str(&listing[4..]).unwrap();
        let mut refusals = 0;
        for listed in listing {
            let [method, path] = ["method", "path"].map(|name| listed[name].as_str().unwrap());
            let is_protected = listed["protected"] == true;
            let is_private = method == "GET" && is_protected && !FOR_ANY_HOST.contains(&path)
                || PRIVATE.contains(&&*format!("{method} {path}"));
            refusals += usize::from(is_private);
            let is_always_checked = ALWAYS_CHECKED.contains(&path);
            let path = path.replace(['{', '}'], "");
            for path in [format!("{path}/"), path] {
                let answer = ask(&local, method, &path, foreign).await;
                let is_refused = answer.starts_with("403") && answer.contains("api_host_names");
                assert_eq!(is_refused, is_private, "{method} {path}: {answer:.200}");
                let answer = ask(&public, method, &path, foreign).await;
                assert_eq!(
                    answer.starts_with("403"),
                    is_always_checked,
                    "{method} {path}"
                );
                let answer = ask(&public, method, &path, ("sec-fetch-site", "cross-site")).await;
                assert_eq!(
                    answer.starts_with("403"),
                    is_private || is_protected,
                    "{method} {path}"
                );
                if method == "GET" {
                    let answer = ask(&local, "HEAD", &path, foreign).await;
                    assert_eq!(answer.starts_with("403"), is_private, "HEAD {path}");
                }
            }
        }
        assert!(refusals > PRIVATE.len());
    });
}

#[test]
fn a_name_must_be_known_as_a_whole() {
    run(async {
        let router = rest(true);
        for (status, hosts) in [
            (
                "200",
                "127.0.0.1 10.0.0.1:10000 [::1] [::1]:10000 localhost LocalHost.:80 DB.example.com db.example.com.:443",
            ),
            (
                "403",
                "example.com a.db.example.com db.example.com.test localhost.test:80 127.0.0.1.test 1.test [test] test:localhost",
            ),
        ] {
            for host in hosts.split(' ') {
                let answer = ask(&router, "GET", "/v2/config/smp", ("host", host)).await;
                assert!(answer.starts_with(status), "{host}: {answer}");
            }
        }
    });
}
