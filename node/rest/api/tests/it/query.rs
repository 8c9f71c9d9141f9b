//! Which requests reach the console's queries, and their bounds.

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use futures_util::future::join_all;
use node_api::{Limits, router};
use node_env::simulation::run;
use tower::ServiceExt as _;

use crate::fake::{Behavior, FakeNode, services};
use crate::scripts::{request, send};

/// A node without an authenticator, on an address that is no loopback address.
fn rest() -> Router {
    router(services(FakeNode::new(Behavior::Serves)), Limits::default())
}

pub(crate) fn query(statement: &str, headers: &[(&'static str, &str)]) -> Request<Body> {
    let body = serde_json::json!({ "statement": statement }).to_string();
    let mut request = request("POST", "/messina/query", body);
    let usual: [(&'static str, &str); 2] = [
        ("content-type", "application/json"),
        ("host", "10.0.0.1:10000"),
    ];
    for (name, value) in usual.iter().chain(headers) {
        request.headers_mut().insert(*name, value.parse().unwrap());
    }
    request
}

#[test]
fn only_programs_and_the_own_pages_run_a_query() {
    const SITE: &str = "sec-fetch-site";
    const PROXY: (&str, &str) = ("origin", "https://db.example.com");
    const REBOUND: (&str, &str) = ("origin", "http://other.test:10000");
    let cases: &[(&str, &[(&'static str, &str)])] = &[
        ("200", &[]),
        ("200", &[("origin", "http://10.0.0.1:10000")]),
        ("200", &[PROXY, ("host", "db.example.com")]),
        ("200", &[PROXY, (SITE, "same-origin")]),
        ("403", &[("origin", "http://10.0.0.1:8080")]),
        ("403", &[("origin", "null")]),
        ("403", &[PROXY]),
        ("403", &[(SITE, "same-site")]),
        ("403", &[(SITE, "cross-site")]),
        ("403", &[REBOUND, ("host", "other.test:10000")]),
        ("403", &[REBOUND, (SITE, "same-origin")]),
        ("400", &[("content-type", "text/plain")]),
    ];
    run(async {
        for (status, headers) in cases {
            let answer = send(&rest(), query("marker", headers)).await;
            assert!(answer.starts_with(*status), "{headers:?}: {answer}");
            assert_eq!(answer.contains("marker"), *status == "200", "{answer}");
        }
    });
}

#[test]
fn neither_a_url_nor_a_preflight_leads_to_a_query() {
    run(async {
        let path = "/messina/query?statement=SELECT";
        for (method, status) in [("GET", 405), ("OPTIONS", 405), ("POST", 400)] {
            let sent = rest().oneshot(request(method, path, Body::empty()));
            let response = sent.await.unwrap();
            assert_eq!(response.status().as_u16(), status, "{method}");
            let headers = response.headers();
            assert!(!headers.contains_key("access-control-allow-origin"));
        }
        let response = rest().oneshot(query("SELECT", &[])).await.unwrap();
        assert_eq!(response.headers()["cache-control"], "no-store");
    });
}

#[test]
fn queries_are_bounded_and_keep_out_no_login() {
    run(async {
        let (router, limits) = (rest(), Limits::default());
        let long = "a".repeat(limits.body_bytes);
        assert!(send(&router, query(&long, &[])).await.starts_with("413"));
        let hanging = (0..limits.concurrent_operations).map(|_| send(&router, query("hang", &[])));
        let later = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert!(send(&router, query("SELECT", &[])).await.starts_with("503"));
            let login = request("GET", "/messina/login", Body::empty());
            assert!(send(&router, login).await.starts_with("200"));
        };
        let (answers, ()) = tokio::join!(join_all(hanging), later);
        assert!(answers.iter().all(|answer| answer.starts_with("504")));
        assert!(send(&router, query("SELECT", &[])).await.starts_with("200"));
    });
}
