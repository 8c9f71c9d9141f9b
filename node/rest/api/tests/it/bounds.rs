//! What a request may take, and who may send it.

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::HeaderValue;
use node_api::{Limits, metrics_router, router};
use node_env::simulation::run;
use rstest::rstest;
use tokio::time::Instant;

use crate::fake::{Behavior, FakeNode, services};
use crate::scripts::{request, send};

const LIMITS: Limits = Limits {
    request_timeout: Duration::from_secs(10),
    operation_timeout: Duration::from_secs(600),
    concurrent: 2,
    concurrent_operations: 1,
    body_bytes: 64 << 10,
};

fn rest(behavior: Behavior) -> Router {
    router(services(FakeNode::new(behavior)), LIMITS)
}

fn metrics(behavior: Behavior) -> Router {
    metrics_router(
        services(FakeNode::new(behavior)).admin,
        Default::default(),
        LIMITS,
    )
}

#[rstest]
#[case::asking(rest(Behavior::Hangs), "GET", "/messina/status", LIMITS.request_timeout)]
#[case::page(rest(Behavior::Hangs), "GET", "/status", LIMITS.request_timeout)]
#[case::work(rest(Behavior::Hangs), "POST", "/storage_service/flush", LIMITS.operation_timeout)]
#[case::scrape(metrics(Behavior::Hangs), "GET", "/metrics", LIMITS.request_timeout)]
fn a_request_ends_in_time(
    #[case] router: Router,
    #[case] method: &str,
    #[case] path: &str,
    #[case] timeout: Duration,
) {
    run(async {
        let start = Instant::now();
        let answer = send(&router, request(method, path, Body::empty())).await;
        assert_eq!(start.elapsed(), timeout);
        let message = format!(
            "timed out after {} s; the operation continues in the background",
            timeout.as_secs()
        );
        assert_eq!(
            answer,
            format!("504 {{\"message\":\"{message}\",\"code\":504}}")
        );
    });
}

/// Work has places of its own: whoever looks is not kept out by those who wait.
#[test]
fn places_are_bounded() {
    run(async {
        let router = rest(Behavior::Hangs);
        let get = |path: &str| send(&router, request("GET", path, Body::empty()));
        let post = || {
            send(
                &router,
                request("POST", "/storage_service/flush", Body::empty()),
            )
        };
        let (first, second, third, mode, working, refused) = tokio::join!(
            get("/messina/status"),
            get("/messina/status"),
            get("/messina/status"),
            get("/storage_service/operation_mode"),
            post(),
            post(),
        );
        assert_eq!([&first[..3], &second[..3], &working[..3]], ["504"; 3]);
        assert_eq!([&third[..3], &mode[..3], &refused[..3]], ["503"; 3]);
        // Places come back, also of requests that ended by time.
        assert_eq!(
            get("/storage_service/operation_mode").await,
            "200 \"NORMAL\""
        );
    });
}

#[rstest]
#[case::allowed(64 << 10, "400")]
#[case::too_large((64 << 10) + 1, "413")]
fn bodies_are_bounded(#[case] bytes: usize, #[case] status: &str) {
    run(async {
        let path = "/v2/error_injection/injection/log_before_sync";
        let answer = send(
            &rest(Behavior::Serves),
            request("POST", path, vec![b' '; bytes]),
        )
        .await;
        assert_eq!(&answer[..3], status);
    });
}

#[rstest]
#[case::looks("GET", "/system/logger", "200")]
#[case::changes("POST", "/system/logger?level=trace", "403")]
fn pages_of_the_web_change_nothing(#[case] method: &str, #[case] path: &str, #[case] status: &str) {
    run(async {
        let mut request = request(method, path, Body::empty());
        let origin = HeaderValue::from_static("http://example.com");
        request.headers_mut().insert("Origin", origin);
        let answer = send(&rest(Behavior::Serves), request).await;
        assert_eq!(&answer[..3], status);
    });
}

#[test]
fn a_node_can_refuse_injected_errors() {
    run(async {
        let mut services = services(FakeNode::new(Behavior::Serves));
        services.injections = None;
        let router = router(services, LIMITS);
        let path = "/v2/error_injection/injection";
        let answer = send(&router, request("GET", path, Body::empty())).await;
        assert_eq!(
            answer,
            "404 {\"message\":\"error injection is not available on this node\",\"code\":404}"
        );
    });
}

#[test]
fn points_can_be_set_before_the_node_has_started() {
    run(async {
        let mut starting = services(FakeNode::new(Behavior::Hangs));
        starting.admin = Default::default();
        let router = router(starting, LIMITS);
        for (method, path, status) in [
            ("POST", "/v2/error_injection/injection/not_known_yet", "200"),
            ("GET", "/system/logger", "200"),
            ("GET", "/status", "503"),
        ] {
            let answer = send(&router, request(method, path, Body::empty())).await;
            assert!(answer.starts_with(status), "{path}: {answer}");
        }
    });
}

#[test]
fn a_node_that_starts_says_so() {
    run(async {
        let mut starting = services(FakeNode::new(Behavior::Hangs));
        starting.admin = Default::default();
        let metrics = metrics_router(Default::default(), Default::default(), LIMITS);
        let rest = router(starting, LIMITS);
        let not_yet = r#"503 {"status":"starting","ready":false"#;
        for (router, path, expected) in [
            (&rest, "/storage_service/operation_mode", "200 \"STARTING\""),
            (&rest, "/storage_service/is_starting", "200 true"),
            (&rest, "/storage_service/is_initialized", "200 false"),
            (&rest, "/health", not_yet),
            (&rest, "/ready", not_yet),
            (&metrics, "/health", not_yet),
            (&metrics, "/ready", not_yet),
            (&metrics, "/metrics", "\nscylla_node_operation_mode 1\n"),
        ] {
            let answer = send(router, request("GET", path, Body::empty())).await;
            assert!(answer.contains(expected), "{path}: {answer}");
        }
    });
}
