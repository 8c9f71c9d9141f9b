//! Runs `testscripts/*.txt`: requests, and word for word what is answered.
//!
//! `> GET /path` or `> POST /path BODY` is a request. Its answer is status and body, then `~` lines with the work that the
//! node was asked for. `> restart boots` and the like begin a new node with that behavior.
//! `> upgrade possible held unreachable` and the like set [`FakeNode::upgrade`].

use std::error::Error;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::Request;
use goldenfile::Mint;
use goldenscript::{Command, Context, Runner};
use node_api::{Limits, router, serve};
use node_env::simulation::run;
use node_env::spawn::local_runtime;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use crate::fake::{Behavior, FakeNode, services};

/// Whether progress is shown depends on how long a request takes.
pub(crate) const SILENT: node_nodetool::Console<'static> = node_nodetool::Console {
    write: &|_| {},
    is_terminal: false,
};

/// Sends a request and gives the answer as text: status, then body.
pub(crate) async fn send(router: &Router, request: Request<Body>) -> String {
    let response = router.clone().oneshot(request).await.unwrap();
    let status = response.status().as_u16();
    let body = to_bytes(response.into_body(), 1 << 20).await.unwrap();
    let body = String::from_utf8(body.to_vec()).unwrap();
    format!("{status} {body}").trim_end().to_owned()
}

pub(crate) fn request(method: &str, path: &str, body: impl Into<Body>) -> Request<Body> {
    let request = Request::builder().method(method).uri(path);
    request.body(body.into()).unwrap()
}

struct Session {
    node: Arc<FakeNode>,
    router: Router,
}

impl Session {
    fn new(behavior: Behavior) -> Self {
        let node = FakeNode::new(behavior);
        let router = router(services(Arc::clone(&node)), Limits::default());
        Self { node, router }
    }

    fn restart(&mut self, behavior: &str) {
        let behavior = match behavior {
            "serves" => Behavior::Serves,
            "boots" => Behavior::Boots,
            "hangs" => Behavior::Hangs,
            "fails" => Behavior::Fails,
            "leaves" => Behavior::Leaves,
            other => panic!("no mood `{other}`"),
        };
        *self = Self::new(behavior);
    }

    async fn nodetool(&self, line: &str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let line = format!("{line} --port {}", listener.local_addr().unwrap().port());
        let mut answer = tokio::select! {
            () = serve("api", listener, self.router.clone(), CancellationToken::new()) => unreachable!(),
            said = node_nodetool::run(line.split(' ').map(Into::into), &|path| std::fs::read_to_string(path), SILENT) => said.map_or_else(|error| format!("fails: {error}"), |outcome| outcome.text),
        };
        self.add_work(&mut answer);
        answer
    }

    fn add_work(&self, answer: &mut String) {
        for work in self.node.operations.lock().unwrap().drain(..) {
            write!(answer, "\n~ {work}").unwrap();
        }
    }

    async fn execute(&self, line: &str) -> String {
        let mut words = line.splitn(3, ' ');
        let (method, path) = (words.next().unwrap(), words.next().unwrap());
        let body = words.next().unwrap_or_default().to_owned();
        let mut answer = send(&self.router, request(method, path, body)).await;
        self.add_work(&mut answer);
        answer
    }
}

impl Runner for Session {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        if let Some(behavior) = command.name.strip_prefix("restart ") {
            self.restart(behavior);
            return Ok(String::new());
        }
        if let Some(words) = command.name.strip_prefix("upgrade ") {
            words.clone_into(&mut self.node.upgrade.lock().unwrap());
            return Ok(String::new());
        }
        if command.name.starts_with("nodetool") {
            return Ok(local_runtime()?.block_on(self.nodetool(&command.name)));
        }
        Ok(run(self.execute(&command.name)))
    }
}

fn scripts() -> Vec<PathBuf> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testscripts");
    let mut paths: Vec<PathBuf> = std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "txt"))
        .collect();
    paths.sort();
    paths
}

/// What the file must hold.
pub(crate) fn check(path: &Path, fresh: &str) {
    let mut folder = Mint::new(path.parent().unwrap());
    let mut file = folder.new_goldenfile(path.file_name().unwrap()).unwrap();
    file.write_all(fresh.as_bytes()).unwrap();
}

#[test]
fn answers_are_as_written() {
    for path in scripts() {
        goldenscript::run(&mut Session::new(Behavior::Serves), path).unwrap();
    }
}

#[test]
fn a_decommission_has_no_timeout() {
    run(async {
        let router = Session::new(Behavior::Hangs).router;
        let waiting = send(
            &router,
            request("POST", "/storage_service/decommission", Body::empty()),
        );
        let outcome =
            tokio::time::timeout(100 * Limits::default().operation_timeout, waiting).await;
        assert!(outcome.is_err(), "{outcome:?}");
    });
}

#[derive(Deserialize)]
struct Listed {
    method: String,
    path: String,
}

/// The scripts use every endpoint there is.
#[test]
fn every_endpoint_is_in_a_script() {
    run(async {
        let texts = scripts().into_iter().map(std::fs::read_to_string);
        let texts: Vec<String> = texts.collect::<Result<_, _>>().unwrap();
        let lines = texts.iter().flat_map(|text| text.lines());
        let requests: Vec<(&str, &str)> = lines
            .filter_map(|line| line.strip_prefix("> ")?.split_once(' '))
            .collect();
        let router = Session::new(Behavior::Serves).router;
        let listing = router.oneshot(request("GET", "/api-doc/", Body::empty()));
        let listing = to_bytes(listing.await.unwrap().into_body(), 1 << 20).await;
        let axum::Json(listing) = axum::Json::<Vec<Listed>>::from_bytes(&listing.unwrap()).unwrap();
        assert!(listing.len() > 40, "{} endpoints", listing.len());
        // The pages that these show would be in the script, and differ with each change of them.
        let listing = listing.into_iter().filter(|listed| {
            !["/", "/limits", "/errors", "/openapi.json"].contains(&&*listed.path)
        });
        for Listed { method, path } in listing {
            let used = requests.iter().any(|(used_method, used)| {
                *used_method == method && is_at(&path, used.split(['?', ' ']).next().unwrap())
            });
            assert!(used, "no script uses {method} {path}");
        }
    });
}

#[test]
fn the_openapi_description_has_every_endpoint_once() {
    run(async {
        let router = Session::new(Behavior::Serves).router;
        let get = async |path| {
            let answer = send(&router, request("GET", path, Body::empty())).await;
            serde_json::from_str::<serde_json::Value>(answer.strip_prefix("200 ").unwrap()).unwrap()
        };
        let (listing, description) = (get("/api-doc").await, get("/openapi.json").await);
        let mut ids = std::collections::BTreeSet::new();
        for listed in listing.as_array().unwrap() {
            let [method, path] = ["method", "path"].map(|name| listed[name].as_str().unwrap());
            let operation = &description["paths"][path][method.to_lowercase()];
            assert!(ids.insert(operation["operationId"].as_str().unwrap()));
            assert_eq!(operation["security"].is_array(), listed["protected"]);
            let [own, query] =
                [operation, listed].map(|one| one["parameters"].as_array().unwrap().len());
            assert_eq!(own, query + path.matches('{').count(), "{path}");
        }
    });
}

#[test]
fn the_pages_on_limits_and_errors_are_served() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs");
    run(async {
        let router = Session::new(Behavior::Serves).router;
        for (path, pages) in [
            (
                "/limits",
                &["guide/limits.md", "guide/compatibility.md"][..],
            ),
            ("/errors", &["reference/errors.md"]),
        ] {
            let pages = pages
                .iter()
                .map(|page| std::fs::read_to_string(docs.join(page)).unwrap());
            let expected = format!("200 {}", Vec::from_iter(pages).join("\n"));
            let served = send(&router, request("GET", path, Body::empty())).await;
            assert_eq!(served, expected.trim_end());
        }
    });
}

fn is_at(pattern: &str, path: &str) -> bool {
    let parts = |path: &str| -> Vec<String> {
        let path = path.trim_end_matches('/');
        path.split('/').map(str::to_owned).collect()
    };
    let (pattern, path) = (parts(pattern), parts(path));
    pattern.len() == path.len()
        && pattern
            .iter()
            .zip(&path)
            .all(|(part, given)| part.starts_with('{') || part == given)
}
