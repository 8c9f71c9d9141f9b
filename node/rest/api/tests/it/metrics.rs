//! The text that Prometheus reads.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use axum::body::Body;
use node_api::{Limits, MetricsFormat, NodeStatus, metrics_router, metrics_text};
use node_env::simulation::run;
use tower::ServiceExt;

use crate::fake::{Behavior, FakeNode, services, status};
use crate::scripts::{check, request, send};

/// Samples by name and labels, after checking what the format wants.
fn parse(text: &str) -> BTreeMap<String, f64> {
    let mut samples = BTreeMap::new();
    let mut families = BTreeSet::new();
    let (mut family, mut kind) = (String::new(), String::new());
    let body = text.strip_suffix("# EOF\n").unwrap();
    for line in body.lines() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            family = help.split(' ').next().unwrap().to_owned();
            assert!(families.insert(family.clone()), "{family} stands twice");
            continue;
        }
        if let Some(named) = line.strip_prefix("# TYPE ") {
            let (name, named_kind) = named.split_once(' ').unwrap();
            assert_eq!(name, family);
            kind = named_kind.to_owned();
            continue;
        }
        let (sample, value) = line.split_once(' ').unwrap();
        let name = sample.split('{').next().unwrap();
        let ends: &[&str] = match kind.as_str() {
            "counter" => &["_total"],
            "histogram" => &["_sum", "_count", "_bucket"],
            "gauge" | "unknown" => &[""],
            other => panic!("{family} has the type {other}"),
        };
        let end = name.strip_prefix(family.as_str()).unwrap();
        assert!(ends.contains(&end), "{name}");
        assert!(
            name.chars()
                .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
        );
        let before = samples.insert(sample.to_owned(), value.parse().unwrap());
        assert_eq!(before, None, "{sample} stands twice");
    }
    samples
}

#[test]
fn every_kind_of_metric_has_its_lines() {
    let text = metrics_text(status(), Vec::new(), MetricsFormat::OpenMetrics);
    parse(&text);
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("testscripts/metrics.prom");
    check(&path, &text);
}

#[test]
fn each_shard_has_its_own_line() {
    let samples = parse(&metrics_text(
        status(),
        Vec::new(),
        MetricsFormat::OpenMetrics,
    ));
    for (shard, writes) in [(0, 101.0), (1, 201.0)] {
        let sample = format!("messina_writes_total{{shard=\"{shard}\"}}");
        assert_eq!(samples[&sample], writes);
    }
}

#[test]
fn what_is_unknown_is_absent() {
    let stopped = NodeStatus {
        shards: Vec::new(),
        ..status()
    };
    let samples = parse(&metrics_text(
        stopped,
        Vec::new(),
        MetricsFormat::OpenMetrics,
    ));
    assert!(samples.keys().all(|name| !name.contains("shard=")));
    assert!(samples.contains_key("process_cpu_seconds_total"));
    assert!(!samples.contains_key("process_threads"));
}

#[test]
fn metrics_are_served_with_their_type() {
    run(async {
        let router = metrics_router(
            services(FakeNode::new(Behavior::Boots)).admin,
            Default::default(),
            Limits::default(),
        );
        let scrape = |accept: &str| {
            let mut request = request("GET", "/metrics", Body::empty());
            request
                .headers_mut()
                .insert("accept", accept.parse().unwrap());
            request
        };
        for (accept, kind) in [
            ("*/*", "text/plain; version=0.0.4; charset=utf-8"),
            (
                "application/openmetrics-text",
                "application/openmetrics-text; version=1.0.0; charset=utf-8",
            ),
        ] {
            let page = router.clone().oneshot(scrape(accept)).await.unwrap();
            assert_eq!(page.headers()["content-type"], kind);
        }
        let index = send(&router, request("GET", "/", Body::empty())).await;
        assert!(index.starts_with("200 <!doctype html>"));
        let elsewhere = send(&router, request("GET", "/metric", Body::empty())).await;
        assert_eq!(
            elsewhere,
            "404 {\"message\":\"metrics are at /metrics\",\"code\":404}"
        );
        let text = send(&router, scrape("application/openmetrics-text")).await;
        let text = format!("{}\n", text.strip_prefix("200 ").unwrap());
        assert_eq!(parse(&text)["messina_uptime_seconds"], 90_061.007);
        assert!(
            text.contains(r#"messina_table_partitions{keyspace="shop",table="a\"b"} 3"#),
            "{text}"
        );
    });
}

#[test]
fn the_prometheus_format_has_the_same_samples_under_its_own_types() {
    let [plain, open] = [MetricsFormat::Prometheus, MetricsFormat::OpenMetrics]
        .map(|format| metrics_text(status(), Vec::new(), format));
    let samples = |text: &str| {
        Vec::from_iter(
            text.lines()
                .filter(|line| !line.starts_with('#'))
                .map(str::to_owned),
        )
    };
    assert_eq!(samples(&plain), samples(&open));
    assert!(
        !plain.contains("unknown") && !plain.contains("# EOF"),
        "{plain}"
    );
    for name in ["messina_writes_total", "scylla_database_total_writes"] {
        assert!(plain.contains(&format!("# HELP {name} ")), "{plain}");
        assert!(
            plain.contains(&format!("# TYPE {name} counter\n")),
            "{plain}"
        );
    }
}
