//! Tests of the status and the metrics of a whole node, which only this crate can start.

use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use backend_memory::MemoryFactory;
use goldenfile::Mint;
use node_api::{
    MetricsFormat, Mode, NodeStatus, Series, endpoints_markdown, metrics_markdown, metrics_text,
};
use node_config::{Config, MIN_MEMORY, Machine};
use node_env::injection::{ALIASES, Action, Messages, Times};
use node_env::simulation::run;
use node_env::spawn::SimSpawnOptions;
use node_env::{Env, SimMachine};
use node_monitor::health::HealthMonitor;
use node_monitor::metrics::{LocalStatus, node_status};
use node_monitor::reports::example_series;
use node_rpc::TcpNetwork;

use crate::boot::{Shard, Transport, boot};
use crate::options::node_options;
use crate::run::CLOCK_TICK;

/// The status of a node that has just started.
async fn first_status() -> NodeStatus {
    status_after(|_, _| {}).await
}

async fn status_after(fault: impl FnOnce(&SimMachine, &Env)) -> NodeStatus {
    metrics_after(fault).await.0
}

async fn metrics_after(fault: impl FnOnce(&SimMachine, &Env)) -> (NodeStatus, Vec<Series>) {
    let mut sim = SimMachine::new(1, SimSpawnOptions::default());
    let env = sim.boot();
    let machine = Machine {
        processors: 2,
        memory: MIN_MEMORY,
    };
    let config = Config::with(machine, |_| {}).unwrap();
    let options = node_options(&config);
    let transport = Transport {
        network: Arc::new(TcpNetwork {
            from: options.identity.listen_address,
        }),
        listener: None,
    };
    let factory = MemoryFactory::default();
    let (control, inits) = boot(env, options, &factory, crate::engines().into(), transport)
        .await
        .unwrap();
    let shards = inits.into_iter().map(|init| init.start().unwrap());
    let _shards: Vec<Shard> = shards.collect();
    fault(&sim, &control.shared.env);
    let local = LocalStatus::from(control.running.store().store());
    let (uptime, directory) = (Duration::from_secs(1), config.data_directory());
    let monitor = HealthMonitor::new(control.shared.clone());
    let cluster = (monitor.now(), monitor.data());
    let status = node_status(
        &control.shared.monitor_context(),
        &local,
        &cluster,
        0,
        Mode::Normal,
        uptime,
        directory,
    )
    .await;
    (status, example_series(&control.shared.monitor_context()))
}

#[test]
fn the_reference_pages_list_all_endpoints_and_metrics() {
    let (mut status, series) = run(metrics_after(|_, _| {}));
    status.metrics.extend(node_identity::example_metrics());
    assert_eq!(status.problems, [""; 0]);
    let mut golden = Mint::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference"));
    for (name, page) in [
        ("rest-api.md", endpoints_markdown()),
        ("metrics.md", metrics_markdown(&status, &series)),
    ] {
        let mut file = golden.new_goldenfile(name).unwrap();
        file.write_all(page.as_bytes()).unwrap();
    }
}

#[test]
fn renamed_metrics_are_exported_under_both_names() {
    let status = run(first_status());
    let page = metrics_markdown(&status, &[]);
    let (_, renamed) = page
        .split_once("| former name | current name |\n|---|---|\n")
        .unwrap();
    // An alias is listed only if a metric is declared under its former name.
    assert_eq!(renamed.lines().count(), 23);
    let json = serde_json::json!(status);
    let text = metrics_text(status, Vec::new(), MetricsFormat::Prometheus);
    for row in renamed.lines() {
        let names = Vec::from_iter(row.split('`').skip(1).step_by(2));
        let [former, current] = [names[0], names[1]].map(|name| {
            let samples = text.lines().filter_map(|line| line.strip_prefix(name));
            let samples = Vec::from_iter(samples.filter(|rest| rest.starts_with([' ', '{'])));
            let value = json["metrics"]
                .get(name)
                .or(json["shards"][0]["metrics"].get(name));
            assert!(!samples.is_empty() && value.is_some(), "{name}");
            (samples, value)
        });
        assert_eq!(former, current, "{row}");
    }
}

#[test]
fn renamed_injection_points_work_under_both_names() {
    run(status_after(|_, env| {
        let injections = &env.injections;
        // `run` registers it, which a simulated node does without.
        injections.register(&[CLOCK_TICK]);
        for (former, current) in ALIASES {
            for (one, other) in [(former, current), (current, former)] {
                injections
                    .enable(one, Action::Custom, Times::Always, [].into())
                    .unwrap();
                let state = injections.state(other).unwrap();
                let mut activation = injections.enter(state.point).unwrap();
                injections.message(other).unwrap();
                assert!(activation.poll_for_message(Messages::Shared), "{other}");
                injections.disable(other).unwrap();
                assert_eq!(injections.state(one).unwrap().action, None);
            }
        }
    }));
}

#[test]
fn a_node_with_a_full_disk_is_unhealthy_and_stays_in_service() {
    let status = run(status_after(|machine, _| {
        machine.files.set_quota(Some(machine.files.used()))
    }));
    assert!(
        status.problems.concat().contains("is full"),
        "{:?}",
        status.problems
    );
    assert!(status.is_impaired && status.ready);
}

#[test]
fn no_two_metrics_have_the_same_name() {
    let status = run(first_status());
    let shard = status.shards.first().unwrap();
    let metrics = status.metrics.iter().chain(&shard.metrics);
    let mut names: Vec<&str> = metrics.map(|metric| metric.name).collect();
    names.sort_unstable();
    let twice = names.windows(2).find(|pair| pair[0] == pair[1]);
    assert_eq!(twice, None);
}
