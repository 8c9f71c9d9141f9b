//! What `nodetool report` gathers. Strangers will read it, so it holds names and figures, but no keys, values or secrets.
//!
//! Each part lists what it shows. A new option, log field or task field is left out until it is listed.

mod options;
mod schema;

use node_api::{
    AdminApi, AdminError, Liveness, MetricsFormat, TaskModule, TaskState, metrics_text,
};
use serde_json::{Value, json};

use super::tables::user_tables;
use crate::context::MonitorContext;
use crate::redaction::without_cause;
use crate::warnings::warnings;

const TASKS_PER_MODULE_MAX: usize = 50;

/// The beginnings of the problems that are made of names and figures. Any other may end in an error, which may quote a key.
const WHOLE_PROBLEMS: [&str; 13] = [
    "A factor exceeds the nodes",
    "A write to the Raft log is stalled",
    "Data is ",
    "Medusa ",
    "Node ",
    "The Raft log has no ",
    "The clock ",
    "The disk of ",
    "The node is not ready until ",
    "The restore of ",
    "The wall clock ",
    "This node is overloaded",
    "these nodes were recovered apart ",
];

fn problem(text: &str) -> String {
    if WHOLE_PROBLEMS.iter().any(|start| text.starts_with(start)) {
        text.to_owned()
    } else {
        without_cause(text)
    }
}

/// The topology and the schema, as this node knows them.
pub(super) fn of_cluster(node: &MonitorContext, admin: &dyn AdminApi) -> Result<Value, AdminError> {
    let state = node.published.load();
    let nodes = admin.ring().endpoints()?.into_iter().map(|endpoint| {
        let host = state.topology.find_node(&endpoint.host_id);
        let member = host.and_then(|host| state.topology.nodes.get(&host));
        json!({
            "host_id": endpoint.host_id,
            "address": endpoint.address,
            "data_center": endpoint.data_center,
            "rack": endpoint.rack,
            "state": format!("{:?}", endpoint.membership).to_lowercase(),
            "up": endpoint.liveness == Liveness::Up,
            "shards": member.map(|member| member.shards),
            "features": member.map(|member| &member.features),
            "tokens": endpoint.tokens.len(),
            "disk_bytes": endpoint.disk_bytes,
            "schema_version": endpoint.schema_version,
        })
    });
    let everything = Default::default();
    let tables = user_tables(&state, &everything).map(|table| {
        let tablets = state.tablets.get(table.id).map(|map| map.tablets());
        let moving = tablets.iter().copied().flatten();
        json!({
            "keyspace": &*table.keyspace,
            "table": &*table.name,
            "id": table.id.0.to_string(),
            "tablets": tablets.map(|tablets| tablets.len()),
            "tablets_in_transition": moving.filter(|tablet| tablet.transition.is_some()).count(),
        })
    });
    Ok(json!({
        "now": node.env.clock.request_time().millis(),
        "topology": {
            "cluster_name": state.local.cluster_name,
            "seen_from": state.local.listen_address,
            "version": state.topology.version,
            "features": state.topology.features,
            "nodes": Value::from_iter(nodes),
            "tables": Value::from_iter(tables),
        },
        "schema": schema::describe(&state.schema),
    }))
}

/// The parts that become the files of this node's folder in the archive.
pub(super) async fn of_node(node: &MonitorContext, admin: &dyn AdminApi, findings: Value) -> Value {
    let (status, series, mut topology) = tokio::join!(
        admin.monitoring().status(),
        admin.monitoring().series(),
        admin.progress().topology()
    );
    topology.waiting = Vec::from_iter(topology.waiting.iter().map(|text| without_cause(text)));
    let endpoints = admin.ring().endpoints().unwrap_or_default().into_iter();
    let down = endpoints.filter(|endpoint| endpoint.liveness == Liveness::Down);
    let state = node.published.load();
    let health = json!({
        "health": status.health().as_str(),
        "mode": status.mode,
        "ready": status.ready,
        "problems": Value::from_iter(status.problems.iter().map(|text| problem(text))),
        "findings": findings,
        "uptime_seconds": admin.monitoring().uptime().as_secs(),
        "leader": admin.group0().leader().0.to_string(),
        "down": Value::from_iter(down.map(|endpoint| endpoint.address.to_string())),
        "schema_version": state.schema.version().to_string(),
        "topology_version": state.topology.version,
        "topology": topology,
        "tasks": tasks(admin),
    });
    let warnings = warnings().into_iter().map(|warning| {
        json!({
            "time": warning.time,
            "level": warning.level,
            "source": warning.source,
            "message": warning.redacted,
        })
    });
    json!({
        "version": {
            "version": node.program.version,
            "commit": node.program.commit,
            "build_mode": node.program.build_mode,
            "os": std::env::consts::OS,
            "architecture": std::env::consts::ARCH,
        },
        "options": options::redacted(&node.config.load()),
        "health": health,
        "warnings": Value::from_iter(warnings),
        "metrics": metrics_text(status, series, MetricsFormat::Prometheus),
    })
}

/// Their descriptions and errors are left out, since those may quote statements and tokens.
fn tasks(admin: &dyn AdminApi) -> Value {
    let tasks = TaskModule::ALL.into_iter().flat_map(|module| {
        let latest = admin.tasks(module).into_iter().rev();
        latest.take(TASKS_PER_MODULE_MAX).map(move |task| {
            json!({
                "module": module.as_str(),
                "kind": task.kind,
                "state": match task.state {
                    TaskState::Running => "running",
                    TaskState::Done => "done",
                    TaskState::Failed(_) => "failed",
                },
                "started": task.started,
                "ended": task.ended,
                "keyspace": task.keyspace,
                "table": task.table,
            })
        })
    });
    tasks.collect()
}
