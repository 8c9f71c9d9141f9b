//! The commands for the state of one node and its clients.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Command};
use http::Method;
use serde_json::{Value, json};

use crate::arguments::flag;
use crate::client::{Client, Message};
use crate::output::{Output, table};
use crate::progress::{Console, size};

const NATIVE_TRANSPORT: &str = "/storage_service/native_transport";

pub(crate) fn commands() -> [Command; 12] {
    [
        Command::new("info").about("Print information about this node")
            .arg(flag("tokens", "Also print its tokens").short('T')),
        Command::new("version")
            .about("Print the Cassandra version that the node reports to drivers")
            .arg(flag("verbose", "Also print its Messina version").short('v')),
        Command::new("health").about("Print the node's problems; exit with 1 unless it is ok or degraded"),
        Command::new("ready").about("Print the node's problems; exit with 1 unless it is ready for clients"),
        Command::new("clientstats").about("Print client connection counts by service level and role")
            .arg(flag("all", "List the connections instead, the one with the most memory first")),
        Command::new("disablebinary").about("Close the CQL ports and connections; the node stays a replica"),
        Command::new("enablebinary").about("Open the CQL ports again"),
        Command::new("statusbinary").about("Print whether the node accepts CQL connections"),
        Command::new("statusgossip").about("Print whether the node tells the others that it is up"),
        Command::new("resetlocalschema")
            .visible_alias("reloadlocalschema")
            .about("Wait until this node has applied all schema changes"),
        Command::new("checkAndRepairCdcStreams")
            .alias("checkandrepaircdcstreams")
            .about("Check that every table with CDC has its log; streams never need a repair"),
        Command::new("invalidatepermissionscache")
            .visible_aliases([
                "invalidaterolescache",
                "invalidatecredentialscache",
                "invalidatenetworkpermissionscache",
                "invalidatecidrpermissionscache",
                "reloadcidrgroupscache",
            ])
            .about("Wait until this node has applied all changes to roles, permissions and service levels")
            .arg(Arg::new("roles").num_args(0..).help("Accepted for compatibility; all roles are refreshed")),
    ]
}

pub(crate) async fn run(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    match name {
        "info" => info(node, given.get_flag("tokens")).await,
        "version" => {
            let release: String = node.get("/storage_service/release_version").await?;
            let own: String = node.get("/storage_service/scylla_release_version").await?;
            let mut lines = vec![format!("ReleaseVersion: {release}")];
            lines.extend(
                given
                    .get_flag("verbose")
                    .then(|| format!("MessinaVersion: {own}")),
            );
            Ok(Output::new(
                lines,
                json!({"release_version": release, "messina_version": own}),
            ))
        }
        "health" | "ready" => {
            let body = node.request(Method::GET, &format!("/{name}")).await?;
            let json = Client::parse::<Value>(&body)?;
            let age = json.get("restorable_age_seconds").and_then(Value::as_u64);
            // Scripts compare the output with `ok`, so this goes to standard error.
            if let Some(age) = age.filter(|_| name == "health") {
                (console.write)(&format!("The last restorable time is {age} s old.\n"));
            }
            let standby = json.pointer("/standby/summary").and_then(Value::as_str);
            if let Some(summary) = standby.filter(|_| name == "health") {
                (console.write)(&format!("{summary}\n"));
            }
            let message = Client::parse::<Message>(&body)?.message;
            Ok(Output::new([message], json))
        }
        "clientstats" if given.get_flag("all") => connections(node).await,
        "clientstats" => {
            let levels = node.get("/service_levels/count_connections").await?;
            Ok(Output::new(client_stats(&levels), levels))
        }
        "disablebinary" => node.change(Method::DELETE, NATIVE_TRANSPORT).await,
        "enablebinary" => node.change(Method::POST, NATIVE_TRANSPORT).await,
        "statusbinary" => Ok(Output::running("", node.get(NATIVE_TRANSPORT).await?)),
        "statusgossip" => Ok(Output::running(
            "",
            node.get("/storage_service/gossiping").await?,
        )),
        "resetlocalschema" => {
            node.wait(Method::POST, "/raft/read_barrier").await?;
            Ok(Output::silent())
        }
        "checkAndRepairCdcStreams" => {
            node.wait(
                Method::POST,
                "/storage_service/cdc_streams_check_and_repair",
            )
            .await?;
            Ok(Output::silent())
        }
        "invalidatepermissionscache" => {
            node.change(Method::POST, "/authorization_cache/reset")
                .await
        }
        other => unreachable!("unknown command `{other}`"),
    }
}

fn client_stats(levels: &BTreeMap<String, BTreeMap<String, u64>>) -> Vec<String> {
    let total: u64 = levels.values().flat_map(BTreeMap::values).sum();
    let rows = levels.iter().flat_map(|(level, roles)| {
        roles
            .iter()
            .map(move |(role, count)| format!("{level:20}  {role:20}  {count}"))
    });
    [format!("Total connected clients: {total}")]
        .into_iter()
        .chain(rows)
        .collect()
}

/// The connections of this node, which lists them by their memory.
async fn connections(node: &Client<'_>) -> Result<Output, String> {
    let id: String = node.get("/storage_service/hostid/local").await?;
    let cluster: Value = node.get("/messina/cluster/clients").await?;
    let nodes = cluster.get("nodes").and_then(Value::as_array);
    let is_own = |one: &&Value| one.get("host_id").and_then(Value::as_str) == Some(id.as_str());
    let own = nodes.into_iter().flatten().find(is_own);
    let report = own.and_then(|own| own.get("report"));
    let Some(report) = report.filter(|report| report.is_object()) else {
        return Err("the node has not reported its connections; try again".to_owned());
    };
    let clients = report.get("clients").and_then(Value::as_array);
    let rows = clients.into_iter().flatten().map(|client| {
        let memory = client.get("memory_bytes").and_then(Value::as_u64);
        [
            cell(client, "address"),
            cell(client, "port"),
            cell(client, "shard"),
            cell(client, "role"),
            cell(client, "driver_name"),
            memory.map_or_else(|| "-".to_owned(), size),
        ]
    });
    let header = ["Address", "Port", "Shard", "Role", "Driver", "Memory"];
    let mut lines = table("  ", header, rows);
    let total = cell(report, "total");
    lines.push(format!("Total connected clients: {total}"));
    Ok(Output::new(lines, report))
}

/// A field as text. Clients choose some of them, so control characters are escaped.
fn cell(object: &Value, field: &str) -> String {
    match object.get(field) {
        Some(Value::String(text)) => cql_types::escape_controls(text).into_owned(),
        None | Some(Value::Null) => "-".to_owned(),
        Some(other) => other.to_string(),
    }
}

async fn info(node: &Client<'_>, has_tokens: bool) -> Result<Output, String> {
    let id: String = node.get("/storage_service/hostid/local").await?;
    let mode: String = node.get("/storage_service/operation_mode").await?;
    let is_active: bool = node.get(NATIVE_TRANSPORT).await?;
    let is_gossiping: bool = node.get("/storage_service/gossiping").await?;
    let load: u64 = node.get("/storage_service/load").await?;
    let uptime = node.get::<u64>("/system/uptime_ms").await? / 1_000;
    let datacenter: String = node.get("/snitch/datacenter").await?;
    let rack: String = node.get("/snitch/rack").await?;
    let mut json = json!({
        "host_id": id,
        "mode": mode,
        "gossip_active": is_gossiping,
        "native_transport_active": is_active,
        "load_bytes": load,
        "uptime_seconds": uptime,
        "datacenter": datacenter,
        "rack": rack,
    });
    let mut tokens: Vec<String> = Vec::new();
    if has_tokens {
        tokens = node.get("/storage_service/tokens").await?;
        if let Some(object) = json.as_object_mut() {
            object.insert("tokens".to_owned(), json!(tokens));
        }
    }
    let fields = [
        ("ID", id),
        ("Mode", mode),
        ("Gossip active", is_gossiping.to_string()),
        ("Native Transport active", is_active.to_string()),
        ("Load", size(load)),
        ("Uptime (seconds)", uptime.to_string()),
        ("Data Center", datacenter),
        ("Rack", rack),
    ];
    let tokens = tokens.into_iter().map(|token| ("Token", token));
    Ok(Output::new(
        fields
            .into_iter()
            .chain(tokens)
            .map(|(name, value)| format!("{name:23}: {value}")),
        json,
    ))
}
