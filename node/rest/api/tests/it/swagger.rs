//! The descriptions that `scylla-api-client` reads.

use axum::body::Body;
use node_api::{Limits, router};
use node_env::simulation::run;
use serde_json::Value;

use crate::fake::{Behavior, FakeNode, services};
use crate::scripts::{request, send};

async fn get(path: &str, host: &str, content_type: Option<&str>) -> Value {
    let mut request = request("GET", path, Body::empty());
    let headers = request.headers_mut();
    headers.insert("host", host.parse().unwrap());
    headers.extend(
        content_type.map(|value| (axum::http::header::CONTENT_TYPE, value.parse().unwrap())),
    );
    let router = router(services(FakeNode::new(Behavior::Serves)), Limits::default());
    serde_json::from_str(send(&router, request).await.strip_prefix("200 ").unwrap()).unwrap()
}

#[test]
fn the_client_finds_every_command_and_scripts_keep_their_array() {
    run(async {
        let json = Some("application/json");
        let listing = get("/api-doc", "localhost", None).await;
        assert_eq!(get("/api-doc/", "localhost", json).await, listing);
        assert_eq!(get("/api-doc", "localhost:10000", json).await, listing);
        let mut found = Vec::new();
        for module in get("/api-doc", "localhost", json).await["apis"]
            .as_array()
            .unwrap()
        {
            assert!(module["description"].is_string());
            let path = format!("/api-doc{}/", module["path"].as_str().unwrap());
            for command in get(&path, "localhost", json).await["apis"]
                .as_array()
                .unwrap()
            {
                for operation in command["operations"].as_array().unwrap() {
                    let parameters = operation["parameters"].as_array().unwrap().iter();
                    let in_path = parameters.filter(|one| one["paramType"] == "path");
                    assert_eq!(
                        in_path.count(),
                        command["path"].as_str().unwrap().matches('{').count()
                    );
                    found.push(
                        [
                            &command["path"],
                            &operation["method"],
                            &operation["summary"],
                        ]
                        .map(Value::clone),
                    );
                }
            }
        }
        for listed in listing.as_array().unwrap() {
            let parts = Vec::from_iter(listed["path"].as_str().unwrap().split('/'));
            if parts.len() > 2 && !["api-doc", "console"].contains(&parts[1]) {
                assert!(
                    found.contains(&["path", "method", "summary"].map(|name| listed[name].clone())),
                    "{listed}"
                );
            }
        }
    });
}
