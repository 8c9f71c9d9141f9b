//! `messina nodetool`: asks a node's REST interface, and prints the answers for people.

mod arguments;
mod client;
mod login;
mod operations;
mod progress;
mod views;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use axum::http::Method;
use clap::error::ErrorKind;
use clap::{Arg, Command, value_parser};

use crate::rest::gossip::{APPLICATION_STATES, EndpointState, Pair};
use crate::rest::ring::TokenRange;
use arguments::text;
use client::{Client, Message, escaped};
use progress::size;

pub use login::ReadFile;
pub use progress::Console;

const TRACE_PROBABILITY: &str = "/storage_service/trace_probability";

/// The command line of nodetool.
#[must_use]
pub fn command() -> Command {
    let of_table = |name, about| {
        Command::new(name)
            .about(about)
            .args(["keyspace", "table"].map(|name| Arg::new(name).required(true)))
    };
    Command::new("nodetool")
        .bin_name("messina nodetool")
        .about("Inspects and administers a running node and its cluster through the REST API")
        .subcommand_required(true)
        // As with other tools of this name, `-h` is the host.
        .disable_help_flag(true)
        .arg(
            Arg::new("help")
                .long("help")
                .action(clap::ArgAction::Help)
                .global(true)
                .help("Print help"),
        )
        .arg(
            Arg::new("host")
                .short('h')
                .long("host")
                .default_value("127.0.0.1")
                .global(true)
                .help("Address of the node's REST API"),
        )
        .arg(
            Arg::new("port")
                .short('p')
                .long("port")
                .default_value("10000")
                .value_parser(value_parser!(u16))
                .global(true)
                .help("Port of the node's REST API"),
        )
        .args(login::arguments())
        .subcommands([
            Command::new("status")
                .about("Print the status of all nodes; with a table or a vnode keyspace, also their ownership of it")
                .args([Arg::new("keyspace"), Arg::new("table")]),
            Command::new("gettraceprobability")
                .about("Print the fraction of requests that this node traces"),
            Command::new("settraceprobability")
                .about("Set the fraction of requests that this node traces")
                .arg(Arg::new("probability").required(true).help("From 0 to 1")),
            Command::new("invalidatepermissionscache")
                .visible_aliases(["invalidaterolescache", "invalidatecredentialscache"])
                .about("Wait until this node has applied all changes to roles, permissions and service levels")
                .arg(
                    Arg::new("roles")
                        .num_args(0..)
                        .help("Accepted for compatibility; all roles are refreshed"),
                ),
            Command::new("clientstats").about("Print client connection counts by service level and role"),
            Command::new("health").about("Print the node's problems; exit with 1 unless it is ok or degraded"),
            Command::new("ready").about("Print the node's problems; exit with 1 unless it is ready for clients"),
            Command::new("info").about("Print information about this node"),
            Command::new("gossipinfo").about("Print this node's view of every node"),
            Command::new("describecluster").about("Print the cluster name, Raft leader and schema versions"),
            of_table(
                "ring",
                "Print each replica of a table's tablets, with the tablet's last token",
            ),
            of_table(
                "describering",
                "Print the token range and replicas of each tablet of a table, or of each vnode of a keyspace",
            ).mut_arg("table", |table| table.required(false)),
            of_table("getendpoints", "Print the replicas of a partition").arg(
                Arg::new("key")
                    .required(true)
                    .allow_hyphen_values(true)
                    .help("Partition key; separate the columns of a composite key with colons"),
            ),
        ])
        .subcommands(operations::commands())
        .subcommands(views::commands())
}

/// Carries out a command line, `nodetool` first; gives the text to print. Long operations show their progress on `console`.
///
/// # Errors
/// For standard error: the arguments are wrong, or the node does not answer or refuses.
///
/// # Cancel safety
/// A setting may have changed, and an operation goes on.
pub async fn run(
    arguments: impl IntoIterator<Item = OsString>,
    read_file: ReadFile<'_>,
    console: Console<'_>,
) -> Result<String, String> {
    let matches = match command().try_get_matches_from(login::with_long_flags(arguments)) {
        Ok(matches) => matches,
        Err(error) if error.kind() == ErrorKind::InvalidSubcommand => {
            return Err(format!(
                "{error}Operations that are not supported yet are listed in docs/guide/limits.md (GET /limits)."
            ));
        }
        Err(error) if error.use_stderr() => return Err(error.to_string()),
        Err(help) => return Ok(help.to_string()),
    };
    let (Some((name, given)), Some(port)) = (matches.subcommand(), matches.get_one("port")) else {
        unreachable!("a command is required, and the port has a default")
    };
    let node = Client {
        host: text(&matches, "host"),
        port: *port,
        credentials: login::credentials(given, read_file)?,
    };
    let [keyspace, table, key] =
        ["keyspace", "table", "key"].map(|name| escaped(text(given, name)));
    let ring_path = format!("/storage_service/describe_ring/{keyspace}?table={table}");
    let lines = match name {
        "status" if keyspace.is_empty() => status(&nodes(&node).await?, &[]),
        "status" => {
            let shares: Vec<_> = node
                .get(&format!("/storage_service/ownership/{keyspace}?cf={table}"))
                .await?;
            status(&nodes(&node).await?, &shares)
        }
        "gettraceprobability" => vec![format!(
            "Current trace probability: {:?}",
            node.get::<f64>(TRACE_PROBABILITY).await?
        )],
        "settraceprobability" => {
            let probability = escaped(text(given, "probability"));
            node.request(
                Method::POST,
                &format!("{TRACE_PROBABILITY}?probability={probability}"),
            )
            .await?;
            Vec::new()
        }
        "invalidatepermissionscache" => {
            node.request(Method::POST, "/authorization_cache/reset")
                .await?;
            Vec::new()
        }
        "clientstats" => client_stats(&node.get("/service_levels/count_connections").await?),
        "health" | "ready" => vec![node.get::<Message>(&format!("/{name}")).await?.message],
        "info" => info(&node).await?,
        "gossipinfo" => nodes(&node).await?.iter().flat_map(gossip_info).collect(),
        "describecluster" => describe_cluster(&node).await?,
        "ring" => ring(node.get(&ring_path).await?),
        "describering" => describe_ring(node.get(&ring_path).await?),
        "getendpoints" => {
            node.get(&format!(
                "/storage_service/natural_endpoints/{keyspace}?cf={table}&key={key}"
            ))
            .await?
        }
        "viewcheck" => views::check(&node, given, console).await?,
        "viewbuildstatus" => views::build_status(&node, given).await?,
        other => operations::run(&node, other, given, console).await?,
    };
    Ok(lines.join("\n"))
}

async fn nodes(node: &Client<'_>) -> Result<Vec<EndpointState>, String> {
    let mut nodes: Vec<EndpointState> = node.get("/failure_detector/endpoints").await?;
    nodes.sort_by_key(|node| node.addrs.parse::<std::net::IpAddr>().ok());
    Ok(nodes)
}

fn status(nodes: &[EndpointState], shares: &[Pair<f64>]) -> Vec<String> {
    let row = |[state, address, load, owns, id, rack]: [&str; 6]| {
        format!("{state}  {address:15}  {load:11}  {owns:6}  {id:36}  {rack}")
    };
    let mut lines = Vec::new();
    for data_center in BTreeSet::from_iter(nodes.iter().map(|node| node.state_value("DC"))) {
        lines.push(format!(
            "Datacenter: {data_center}\nStatus=Up/Down\n|/ State=Normal/Leaving/Joining/eXcluded"
        ));
        lines.push(row(["--", "Address", "Load", "Owns", "Host ID", "Rack"]));
        for node in nodes
            .iter()
            .filter(|node| node.state_value("DC") == data_center)
        {
            let state = [
                if node.is_alive { "U" } else { "D" },
                match node.state_value("STATUS") {
                    "NORMAL" => "N",
                    "LEAVING" => "L",
                    "removing" => "X",
                    _ => "J",
                },
            ];
            let load = node
                .state_value("LOAD")
                .parse()
                .map_or("?".to_owned(), size);
            let share = shares.iter().find(|share| share.key == node.addrs);
            let owns = share.map_or("?".to_owned(), |share| {
                format!("{:.1}%", share.value * 100.0)
            });
            lines.push(row([
                &state.concat(),
                &node.addrs,
                &load,
                &owns,
                node.state_value("HOST_ID"),
                node.state_value("RACK"),
            ]));
        }
    }
    if shares.is_empty() {
        lines.push("Ownership is per table; specify a keyspace and a table to see it.".to_owned());
    }
    lines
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

async fn info(node: &Client<'_>) -> Result<Vec<String>, String> {
    let fields = [
        ("ID", node.get("/storage_service/hostid/local").await?),
        ("Mode", node.get("/storage_service/operation_mode").await?),
        (
            "Native Transport active",
            node.get::<bool>("/storage_service/native_transport")
                .await?
                .to_string(),
        ),
        ("Load", size(node.get("/storage_service/load").await?)),
        (
            "Uptime (seconds)",
            (node.get::<u64>("/system/uptime_ms").await? / 1_000).to_string(),
        ),
        ("Data Center", node.get("/snitch/datacenter").await?),
        ("Rack", node.get("/snitch/rack").await?),
    ];
    Ok(fields
        .map(|(name, value)| format!("{name:23}: {value}"))
        .into())
}

fn gossip_info(node: &EndpointState) -> impl Iterator<Item = String> {
    let fields = APPLICATION_STATES.map(|(_, name)| format!("  {name}:{}", node.state_value(name)));
    [format!("/{}", node.addrs)].into_iter().chain(fields)
}

async fn describe_cluster(node: &Client<'_>) -> Result<Vec<String>, String> {
    let mut lines = vec!["Cluster Information:".to_owned()];
    for (name, path) in [
        ("Name", "/storage_service/cluster_name"),
        ("Snitch", "/snitch/name"),
        ("Partitioner", "/storage_service/partitioner_name"),
        ("Leader", "/raft/leader_host"),
    ] {
        lines.push(format!("\t{name}: {}", node.get::<String>(path).await?));
    }
    lines.push("\tSchema versions:".to_owned());
    let versions: Vec<Pair<Vec<String>>> = node.get("/storage_proxy/schema_versions").await?;
    lines.extend(
        versions
            .iter()
            .map(|Pair { key, value }| format!("\t\t{key}: [{}]", value.join(", "))),
    );
    Ok(lines)
}

fn ring(ranges: Vec<TokenRange>) -> Vec<String> {
    let row = |[address, data_center, rack, token]: [&str; 4]| {
        format!("{address:15}  {data_center:12}  {rack:8}  {token}")
    };
    let mut lines = vec![row(["Address", "Datacenter", "Rack", "Token"])];
    for range in ranges {
        lines.extend(
            range
                .endpoint_details
                .iter()
                .map(|node| row([&node.host, &node.datacenter, &node.rack, &range.end_token])),
        );
    }
    lines
}

fn describe_ring(ranges: Vec<TokenRange>) -> Vec<String> {
    let line = |range: TokenRange| {
        format!(
            "TokenRange(start_token:{}, end_token:{}, endpoints:[{}], rpc_endpoints:[{}])",
            range.start_token,
            range.end_token,
            range.endpoints.join(", "),
            range.rpc_endpoints.join(", ")
        )
    };
    ranges.into_iter().map(line).collect()
}
