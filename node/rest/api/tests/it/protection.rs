//! With a guard: which endpoints need credentials, what is audited, and how `nodetool` sends them.

use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::Request;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_api::{AuditEntry, AuthError, Credentials, Guard, Limits, router, serve};
use node_env::simulation::run;
use node_env::spawn::local_runtime;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::fake::queries::queries;
use crate::fake::{Behavior, FakeNode, services};
use crate::query::query;
use crate::scripts::{SILENT, request, send};

const TOKEN: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/// All that anybody may do besides reading. Add to it only what cannot defeat logins or the audit, show user data, lose
/// data or stop the node.
const HARMLESS_CHANGES: [&str; 10] = [
    "/storage_service/flush",
    "/storage_service/keyspace_flush/{keyspace}",
    "/storage_service/compact",
    "/storage_service/keyspace_compaction/{keyspace}",
    "/hinted_handoff/sync_point",
    "/raft/read_barrier",
    "/raft/trigger_snapshot/{group_id}",
    "/raft/trigger_stepdown",
    "/authorization_cache/reset",
    "/service_levels/switch_tenants",
];

const PROTECTED_READS: [&str; 27] = [
    "/messina/backup/schedule",
    "/messina/cidr_groups",
    "/messina/cidr_groups/lookup",
    "/messina/cluster/hot_keys",
    "/messina/cluster/transactions",
    "/messina/cluster/large_data",
    "/messina/cluster/statements",
    "/messina/cluster/errors",
    "/messina/cluster/slow_queries",
    "/messina/cluster/clients",
    "/messina/cluster/warnings",
    "/messina/cluster/checklist",
    "/messina/diagnostics",
    "/messina/diagnostics/{host_id}",
    "/messina/dry_run/alter_keyspace",
    "/messina/dry_run/remove_node",
    "/messina/dry_run/resize",
    "/messina/encryption",
    "/messina/events",
    "/messina/keyspaces",
    "/messina/login",
    "/messina/schema/{keyspace}/{table}",
    "/messina/snapshots",
    "/messina/top_partitions",
    "/raft/tablet_recovery",
    "/storage_service/index_recall/{keyspace}/{index}",
    "/v2/error_injection/injection/{name}",
];

/// All that anybody may do on a node that requires logins. None may name a keyspace, a table or a role.
const PUBLIC_READS: [&str; 14] = [
    "/",
    "/console/{file}",
    "/live",
    "/health",
    "/ready",
    "/limits",
    "/errors",
    "/api-doc",
    "/api-doc/{module}",
    "/openapi.json",
    "/storage_service/operation_mode",
    "/storage_service/is_initialized",
    "/storage_service/is_starting",
    "/messina/upgrade",
];

/// Takes the token, one superuser, and `ann` as a reader; its records go among the work of the node, in order.
struct FakeGuard {
    node: Arc<FakeNode>,
    last: Mutex<Option<AuditEntry>>,
}

impl Guard for FakeGuard {
    fn authorize(
        &self,
        credentials: Option<Credentials>,
        _: IpAddr,
    ) -> BoxFuture<'_, Result<Option<String>, AuthError>> {
        let verdict = match credentials {
            Some(Credentials::Token(token)) if token == TOKEN => Ok(None),
            Some(Credentials::Password { role, password })
                if role == "admin" && password == b"-pw:\xc3\xa9" =>
            {
                Ok(Some(role))
            }
            _ => Err(AuthError::Unauthenticated("who?".to_owned())),
        };
        ready(verdict).boxed()
    }

    fn authenticate(
        &self,
        credentials: Option<Credentials>,
        client: IpAddr,
    ) -> BoxFuture<'_, Result<(), AuthError>> {
        if matches!(&credentials, Some(Credentials::Password { role, .. }) if role == "ann") {
            return ready(Ok(())).boxed();
        }
        let verdict = self.authorize(credentials, client);
        verdict.map(|verdict| verdict.map(drop)).boxed()
    }

    fn audit(&self, entry: AuditEntry) -> BoxFuture<'_, bool> {
        let user = entry.username.as_deref().unwrap_or("nobody");
        let line = format!("{user} {} {}", entry.operation, entry.is_error);
        self.node.operations.lock().unwrap().push(line);
        *self.last.lock().unwrap() = Some(entry);
        ready(true).boxed()
    }
}

impl FakeGuard {
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.node.operations.lock().unwrap())
    }
}

fn guarded(has_started: bool) -> (Router, Arc<FakeGuard>) {
    guarded_with(has_started, false)
}

fn guarded_with(has_started: bool, requires_login: bool) -> (Router, Arc<FakeGuard>) {
    let node = FakeNode::new(Behavior::Serves);
    let mut services = services(Arc::clone(&node));
    services.requires_login = requires_login;
    let guard = Arc::new(FakeGuard {
        node,
        last: Mutex::default(),
    });
    services.guard = Some(Arc::<FakeGuard>::clone(&guard));
    services.queries = queries(true);
    if !has_started {
        services.admin = Default::default();
    }
    (router(services, Limits::default()), guard)
}

fn with_token(method: &str, path: &str) -> Request<Body> {
    let mut request = request(method, path, Body::empty());
    request
        .headers_mut()
        .insert("authorization", format!("Bearer {TOKEN}").parse().unwrap());
    request
}

#[derive(Deserialize)]
struct Listed {
    method: String,
    path: String,
    protected: bool,
}

async fn endpoints(router: &Router) -> Vec<Listed> {
    let listing = router
        .clone()
        .oneshot(request("GET", "/api-doc", Body::empty()));
    let listing = to_bytes(listing.await.unwrap().into_body(), 1 << 20).await;
    axum::Json::<Vec<Listed>>::from_bytes(&listing.unwrap())
        .unwrap()
        .0
}

#[test]
fn a_node_that_requires_logins_serves_anonymous_clients_only_public_reads() {
    run(async {
        let (router, guard) = guarded_with(true, true);
        let (role, password) = ("ann".to_owned(), b"any".to_vec());
        let reader = Credentials::Password { role, password }.header();
        for Listed {
            method,
            path,
            protected,
        } in endpoints(&router).await
        {
            let is_public = method == "GET" && PUBLIC_READS.contains(&&*path);
            let path = path.replace(['{', '}'], "");
            let answer = send(&router, request(&method, &path, Body::empty())).await;
            assert_eq!(answer.starts_with("401"), !is_public, "{method} {path}");
            // A refusal is recorded, and has no other effect.
            let records = guard.take();
            assert!(is_public || records.len() == 1, "{path}: {records:?}");
            if !protected {
                let mut as_reader = request(&method, &path, Body::empty());
                let headers = as_reader.headers_mut();
                headers.insert("authorization", reader.parse().unwrap());
                let answer = send(&router, as_reader).await;
                assert_eq!(answer.starts_with("401"), method != "GET", "{path}");
            }
            let answer = send(&router, with_token(&method, &path)).await;
            assert!(!answer.starts_with("401"), "{method} {path}: {answer}");
            let is_recorded = guard.take().concat().contains("<token>");
            assert_eq!(
                is_recorded,
                protected || method != "GET" || path == "/v2/config",
                "{method} {path}"
            );
        }
    });
}

#[test]
fn a_probe_without_a_login_gets_the_verdict_but_not_the_problems() {
    run(async {
        let node = FakeNode::new(Behavior::Fails);
        let mut services = services(Arc::clone(&node));
        let last = Mutex::default();
        services.guard = Some(Arc::new(FakeGuard { node, last }));
        let open = router(services.clone(), Limits::default());
        services.requires_login = true;
        let closed = router(services, Limits::default());
        for path in ["/health", "/ready"] {
            let full = send(&open, request("GET", path, Body::empty())).await;
            assert_eq!(send(&closed, with_token("GET", path)).await, full);
            let reduced = send(&closed, request("GET", path, Body::empty())).await;
            assert_eq!(reduced.get(..3), full.get(..3));
            let hidden = r#""problems":["Log in to see the problems of this node"]"#;
            assert!(
                reduced.contains(hidden) && !full.contains(hidden),
                "{reduced}"
            );
        }
    });
}

#[test]
fn every_endpoint_is_protected_or_known_to_be_harmless() {
    run(async {
        let ((router, guard), (starting, _)) = (guarded(true), guarded(false));
        for Listed {
            method,
            path,
            protected,
        } in endpoints(&router).await
        {
            let expected = match &*method {
                "GET" => PROTECTED_READS.contains(&&*path),
                _ => !HARMLESS_CHANGES.contains(&&*path),
            };
            assert_eq!(protected, expected, "{method} {path}");
            let path = path.replace(['{', '}'], "");
            let methods = if method == "GET" {
                vec!["GET", "HEAD"]
            } else {
                vec![&*method]
            };
            for (method, end) in methods
                .into_iter()
                .flat_map(|method| [(method, ""), (method, "/")])
            {
                let path = format!("{path}{end}");
                let answer = send(&router, request(method, &path, Body::empty())).await;
                assert_eq!(
                    answer.starts_with("401"),
                    protected,
                    "{method} {path}: {answer}"
                );
                let records = guard
                    .take()
                    .into_iter()
                    .filter(|line| line.starts_with("nobody"));
                assert_eq!(records.count(), usize::from(protected), "{method} {path}");
                let early = send(&starting, request(method, &path, Body::empty())).await;
                assert!(
                    !protected || early.starts_with("401") || early.starts_with("503"),
                    "{path}: {early}"
                );
            }
            let answer = send(&router, with_token(&method, &path)).await;
            assert!(!answer.starts_with("401"), "{method} {path}: {answer}");
            assert_eq!(
                guard.take().concat().contains("<token>"),
                // It shows more to a superuser.
                protected || path == "/v2/config",
                "{method} {path}"
            );
            // No handler that is served early may need the node.
            send(&starting, with_token(&method, &path)).await;
        }
    });
}

#[test]
fn credentials_in_a_backup_location_are_not_recorded() {
    run(async {
        let (router, guard) = guarded(true);
        let path = "/messina/backup/schedule?location=s3://key:secret@bucket";
        send(&router, with_token("POST", path)).await;
        assert_eq!(
            guard.take()[0],
            "<token> POST /messina/backup/schedule?location=*** false"
        );
    });
}

#[test]
fn a_request_is_recorded_before_its_effect_and_without_secrets() {
    run(async {
        let (router, guard) = guarded(true);
        send(&router, with_token("POST", "/v2/config/api_port?value=1")).await;
        assert_eq!(
            guard.take(),
            [
                "<token> POST /v2/config/api_port?value=1 false",
                "api_port=1"
            ]
        );
        for (path, shown) in [
            (
                "/v2/config/smp?value=a%0Ab&password=secret",
                "/v2/config/smp?value=a%0Ab",
            ),
            (
                "/v2/config/my_password?value=secret",
                "/v2/config/my_password?value=***",
            ),
            (
                &format!("/storage_service/tablets/move?token={TOKEN}"),
                "/storage_service/tablets/move?token=***",
            ),
        ] {
            send(&router, with_token("POST", path)).await;
            assert_eq!(
                guard.take(),
                [false, true].map(|failed| format!("<token> POST {shown} {failed}"))
            );
        }
        let mut of_a_page = with_token("POST", "/messina/clock");
        of_a_page
            .headers_mut()
            .insert("origin", "http://example.com".parse().unwrap());
        assert!(send(&router, of_a_page).await.starts_with("403"));
        assert_eq!(guard.take(), ["<token> POST /messina/clock true"]);
        let refused = router
            .oneshot(request("POST", "/messina/clock", Body::empty()))
            .await
            .unwrap();
        assert!(
            refused.headers()["www-authenticate"]
                .as_bytes()
                .starts_with(b"Basic realm=")
        );
    });
}

#[test]
fn any_role_runs_a_query_and_each_attempt_is_recorded() {
    run(async {
        let (router, guard) = guarded(true);
        let cases: [(&str, &str, &str, &[bool]); 3] = [
            ("right", "SELECT", "200", &[false]),
            ("right", "deny", "403", &[false, true]),
            ("wrong", "SELECT", "401", &[true]),
        ];
        for (password, statement, status, failures) in cases {
            let (role, password) = ("ann".to_owned(), password.into());
            let header = Credentials::Password { role, password }.header();
            let answer = send(
                &router,
                query(statement, &[("authorization", header.as_str())]),
            )
            .await;
            assert!(answer.starts_with(status), "{answer}");
            let records = failures
                .iter()
                .map(|failed| format!("ann POST /messina/query {failed}"));
            assert_eq!(guard.take(), Vec::from_iter(records));
        }
    });
}

#[test]
fn nodetool_sends_a_password_or_the_token() {
    let read = |path: &Path| match path.to_str().unwrap() {
        "token" => Ok(format!("{TOKEN}\n")),
        "passwords" => Ok("\u{feff}admin2 other\r\n# admin old\r\nadmin \t-pw:é\r\n".to_owned()),
        _ => Err(std::io::ErrorKind::NotFound.into()),
    };
    local_runtime().unwrap().block_on(async {
        let (router, guard) = guarded(true);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let asking = async {
            for (flags, error) in [
                ("-u admin -pw -pw:é", ""),
                ("--username=admin -pw=-pw:é", ""),
                ("-u admin -pwf passwords", ""),
                ("--token-file token", ""),
                ("-h 127.0.0.1", "--token-file"),
                ("-u admin -pw wrong", "who?"),
                ("-u admin", "either -pw or -pwf"),
                (
                    "-u ann -pwf passwords",
                    "no line of the form `ann <password>`",
                ),
                ("--token-file passwords", "does not contain a token"),
                ("--token-file absent", "cannot read absent"),
            ] {
                for line in [
                    format!("nodetool -p {port} {flags} settraceprobability 1"),
                    format!("nodetool settraceprobability 1 {flags} -p {port}"),
                ] {
                    let said =
                        node_nodetool::run(line.split(' ').map(Into::into), &read, SILENT).await;
                    assert_eq!(said.is_ok(), error.is_empty(), "{line}: {said:?}");
                    assert!(said.err().unwrap_or_default().contains(error), "{line}");
                }
            }
        };
        tokio::select! {
            () = serve("api", listener, router, CancellationToken::new()) => unreachable!(),
            () = asking => {}
        }
        assert!(
            guard
                .last
                .lock()
                .unwrap()
                .take()
                .unwrap()
                .source
                .is_loopback()
        );
    });
}
