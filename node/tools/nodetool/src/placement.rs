//! The commands that show the nodes of the cluster, and where data is.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use clap::{Arg, ArgMatches, Command};
use node_api_types::{APPLICATION_STATES, EndpointState, Pair, TokenRange};
use node_env::{ColdCollect as _, ColdSort as _};
use serde::Serialize;
use serde_json::json;

use crate::arguments::{flag, text};
use crate::client::{Client, escaped};
use crate::keyspace_ring;
use crate::output::{Output, table};
use crate::progress::size;
use crate::table_stats;

pub(crate) fn commands() -> [Command; 7] {
    let required = |name| Arg::new(name).required(true);
    let resolve = || {
        flag(
            "resolve-ip",
            "Print the host names of addresses that have one",
        )
        .short('r')
    };
    [
        Command::new("status")
            .about("Print the status of all nodes; with a keyspace or a table, also their ownership of it")
            .args([Arg::new("keyspace"), Arg::new("table"), resolve()]),
        Command::new("gossipinfo").about("Print this node's view of every node").arg(resolve()),
        Command::new("describecluster").about("Print the cluster name, Raft leader and schema versions"),
        Command::new("clusterid").about("Print the ID of the cluster, for the option cluster_id"),
        Command::new("ring")
            .about("Print the tokens of all nodes, or each replica of a table's tablets with the tablet's last token")
            .args([Arg::new("keyspace"), Arg::new("table"), resolve()]),
        Command::new("describering")
            .about("Print the token range and replicas of each tablet of a table, or of each range of a keyspace")
            .args([required("keyspace"), Arg::new("table")]),
        Command::new("getendpoints").about("Print the replicas of a partition").args([
            required("keyspace"),
            required("table"),
            required("key").allow_hyphen_values(true).help("Partition key; separate the columns of a composite key with colons"),
        ]),
    ]
}

pub(crate) async fn run(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
) -> Result<Output, String> {
    let [keyspace, table, key] =
        ["keyspace", "table", "key"].map(|name| escaped(text(given, name)));
    let ring_path = format!("/storage_service/describe_ring/{keyspace}?table={table}");
    let is_cassandra = given.get_flag("cassandra");
    let names = if matches!(name, "status" | "ring" | "gossipinfo") && given.get_flag("resolve-ip")
    {
        host_names(&nodes(node).await?)
    } else {
        HostNames::new()
    };
    Ok(match name {
        "status" => {
            let members = members(node, &keyspace, &table, &names).await?;
            Output::new(status(&members, is_cassandra), members)
        }
        "gossipinfo" => {
            let nodes = nodes(node).await?;
            let json = nodes.iter().map(|node| {
                let fields = APPLICATION_STATES.map(|(_, name)| (name, node.state_value(name)));
                (&node.addrs, BTreeMap::from(fields))
            });
            Output::new(
                nodes.iter().flat_map(|node| gossip_info(node, &names)),
                BTreeMap::from_iter(json),
            )
        }
        "describecluster" => describe_cluster(node).await?,
        "clusterid" => cluster_id(node).await?,
        "ring" if table.is_empty() => {
            let tokens = tokens(node).await?;
            Output::new(
                token_ring(&members(node, &keyspace, "", &names).await?, &tokens),
                tokens,
            )
        }
        "ring" => {
            let ranges: Vec<TokenRange> = node.get(&ring_path).await?;
            let tokens = Vec::from_iter(ranges.iter().flat_map(|range| {
                range.endpoints.iter().map(|address| RingEntry {
                    token: range.end_token.clone(),
                    address: address.clone(),
                })
            }));
            let lines = if is_cassandra {
                token_ring(&members(node, &keyspace, &table, &names).await?, &tokens)
            } else {
                ring(ranges, &names)
            };
            Output::new(lines, tokens)
        }
        "describering" => {
            let ranges: Vec<TokenRange> = if table.is_empty() {
                keyspace_ring::ranges(node, text(given, "keyspace")).await?
            } else {
                node.get(&ring_path).await?
            };
            let mut lines = Vec::new();
            if is_cassandra {
                let version: String = node.get("/storage_service/schema_version").await?;
                lines.push(format!("Schema Version:{version}\nTokenRange: "));
            }
            lines.extend(
                ranges
                    .iter()
                    .map(|range| describe_range(range, is_cassandra)),
            );
            Output::new(lines, ranges)
        }
        "getendpoints" => {
            let path =
                format!("/storage_service/natural_endpoints/{keyspace}?cf={table}&key={key}");
            Output::items(&node.get::<Vec<_>>(&path).await?)
        }
        other => unreachable!("unknown command `{other}`"),
    })
}

#[derive(Serialize)]
struct RingEntry {
    token: String,
    address: String,
}

#[derive(Serialize)]
struct Member {
    address: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    host_name: Option<String>,
    host_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    datacenter: String,
    rack: String,
    up: bool,
    state: &'static str,
    #[serde(skip)]
    state_letter: char,
    load_bytes: Option<u64>,
    tokens: Option<usize>,
    owns: Option<f64>,
}

impl Member {
    fn name_or_address(&self) -> String {
        self.host_name.as_ref().unwrap_or(&self.address).clone()
    }
}

/// The host name of each address that has one.
type HostNames = BTreeMap<String, String>;

/// It blocks until the resolver answers or times out, while nodetool has nothing else to do.
fn host_names(nodes: &[EndpointState]) -> HostNames {
    let named = nodes.iter().filter_map(|node| {
        let address: IpAddr = node.addrs.parse().ok()?;
        Some((node.addrs.clone(), dns_lookup::lookup_addr(&address).ok()?))
    });
    named.cold_collect()
}

fn or_unknown(text: Option<String>) -> String {
    text.unwrap_or_else(|| "?".to_owned())
}

async fn nodes(node: &Client<'_>) -> Result<Vec<EndpointState>, String> {
    let mut nodes: Vec<EndpointState> = node.get("/failure_detector/endpoints").await?;
    nodes.cold_sort_by_key(|node| node.addrs.parse::<IpAddr>().ok());
    Ok(nodes)
}

/// The host ID of each node that has a name. If the node does not answer, the next request says why.
pub(crate) async fn host_ids_by_name(node: &Client<'_>) -> BTreeMap<String, String> {
    let mut nodes = nodes(node).await.unwrap_or_default();
    // An excluded node shares its name with its successor, which a repeated removal must not hit.
    nodes.cold_sort_by_key(|node| node.state_value("STATUS") == "removing");
    let named = nodes
        .iter()
        .filter_map(|node| Some((node.name.clone()?, node.state_value("HOST_ID").to_owned())));
    named.cold_collect()
}

async fn tokens(node: &Client<'_>) -> Result<Vec<RingEntry>, String> {
    let pairs: Vec<Pair<String>> = node.get("/storage_service/tokens_endpoint").await?;
    Ok(Vec::from_iter(pairs.into_iter().map(|pair| RingEntry {
        token: pair.key,
        address: pair.value,
    })))
}

/// Empty without a keyspace, and for one with tablets whose tables the node does not list.
async fn shares(node: &Client<'_>, keyspace: &str, table: &str) -> Result<Vec<Pair<f64>>, String> {
    if keyspace.is_empty() {
        return Ok(Vec::new());
    }
    let shares = node
        .get(&format!("/storage_service/ownership/{keyspace}?cf={table}"))
        .await;
    if shares.is_err() && table.is_empty() {
        let known: Vec<String> = node.get("/storage_service/keyspaces").await?;
        if known.iter().any(|name| name == keyspace) {
            // A table that is dropped meanwhile must not fail a health check.
            return Ok(shares_of_tables(node, keyspace).await.unwrap_or_default());
        }
    }
    shares
}

/// Each table has its own tablets, so the share of a keyspace is the mean of its tables.
async fn shares_of_tables(node: &Client<'_>, keyspace: &str) -> Result<Vec<Pair<f64>>, String> {
    let mut tables: Vec<Vec<Pair<f64>>> = Vec::new();
    for report in table_stats::fetch(node, keyspace).await? {
        let table = escaped(&report.table);
        let path = format!("/storage_service/ownership/{keyspace}?cf={table}");
        tables.push(node.get(&path).await?);
    }
    Ok(mean(&tables))
}

fn mean(tables: &[Vec<Pair<f64>>]) -> Vec<Pair<f64>> {
    let mut means: BTreeMap<String, f64> = BTreeMap::new();
    for share in tables.iter().flatten() {
        *means.entry(share.key.clone()).or_default() += share.value / tables.len() as f64;
    }
    Vec::from_iter(means.into_iter().map(|(key, value)| Pair { key, value }))
}

async fn members(
    node: &Client<'_>,
    keyspace: &str,
    table: &str,
    names: &HostNames,
) -> Result<Vec<Member>, String> {
    let (nodes, shares) = (nodes(node).await?, shares(node, keyspace, table).await?);
    // A node of an older release does not tell them.
    let tokens = tokens(node).await.ok();
    let member = |node: &EndpointState| {
        let (state, state_letter) = match node.state_value("STATUS") {
            "NORMAL" => ("Normal", 'N'),
            "LEAVING" => ("Leaving", 'L'),
            "removing" => ("Excluded", 'X'),
            _ => ("Joining", 'J'),
        };
        Member {
            address: node.addrs.clone(),
            host_name: names.get(&node.addrs).cloned(),
            host_id: node.state_value("HOST_ID").to_owned(),
            name: node.name.clone(),
            datacenter: node.state_value("DC").to_owned(),
            rack: node.state_value("RACK").to_owned(),
            up: node.is_alive,
            state,
            state_letter,
            load_bytes: node.state_value("LOAD").parse().ok(),
            tokens: tokens
                .as_ref()
                .map(|all| all.iter().filter(|one| one.address == node.addrs).count()),
            owns: shares
                .iter()
                .find(|share| share.key == node.addrs)
                .map(|share| share.value),
        }
    };
    Ok(nodes.iter().map(member).collect())
}

fn datacenters(members: &[Member]) -> BTreeSet<&String> {
    members.iter().map(|one| &one.datacenter).cold_collect()
}

/// Scripts count the columns, so the released form stays without Tokens.
fn status(members: &[Member], is_cassandra: bool) -> Vec<String> {
    const LEGEND: &str = "Status=Up/Down\n|/ State=Normal/Leaving/Joining/eXcluded";
    let has_names = members.iter().any(|one| one.name.is_some());
    let rack_width = members
        .iter()
        .map(|one| one.rack.len())
        .fold("Rack".len(), usize::max);
    let has_shares = members.iter().any(|one| one.owns.is_some());
    let owns = if has_shares && is_cassandra {
        "Owns (effective)"
    } else {
        "Owns"
    };
    let header = ["--", "Address", "Load", "Tokens", owns, "Host ID", "Rack"];
    let mut lines = Vec::new();
    for datacenter in datacenters(members) {
        let rows = members
            .iter()
            .filter(|one| one.datacenter == *datacenter)
            .map(|one| {
                [
                    String::from_iter([if one.up { 'U' } else { 'D' }, one.state_letter]),
                    one.name_or_address(),
                    or_unknown(one.load_bytes.map(size)),
                    or_unknown(one.tokens.map(|count| count.to_string())),
                    or_unknown(one.owns.map(|owns| format!("{:.1}%", owns * 100.0))),
                    one.host_id.clone(),
                    one.rack.clone(),
                ]
            });
        let title = format!("Datacenter: {datacenter}");
        if is_cassandra {
            lines.push(format!("{title}\n{}\n{LEGEND}", "=".repeat(title.len())));
            lines.extend(table("  ", header, rows));
        } else {
            lines.push(format!("{title}\n{LEGEND}"));
            for [state, address, load, _, owns, id, rack] in
                [header.map(String::from)].into_iter().chain(rows)
            {
                let line = format!(
                    "{state}  {address:15}  {load:11}  {owns:6}  {id:36}  {rack:rack_width$}"
                );
                let name = match members.iter().find(|one| one.host_id == id) {
                    _ if !has_names => "",
                    Some(one) => one.name.as_deref().unwrap_or("?"),
                    None => "Name",
                };
                lines.push(format!("{line}  {name}").trim_end().to_owned());
            }
        }
    }
    if !has_shares {
        let note = if is_cassandra { "\nNote: " } else { "" };
        lines.push(format!(
            "{note}Ownership is per table; specify a keyspace and a table to see it."
        ));
    }
    lines
}

fn token_ring(members: &[Member], tokens: &[RingEntry]) -> Vec<String> {
    let mut lines = Vec::new();
    for datacenter in datacenters(members) {
        let rows = tokens.iter().filter_map(|entry| {
            let one = members
                .iter()
                .find(|one| one.address == entry.address && one.datacenter == *datacenter)?;
            Some([
                one.name_or_address(),
                one.rack.clone(),
                if one.up { "Up" } else { "Down" }.to_owned(),
                one.state.to_owned(),
                or_unknown(one.load_bytes.map(size)),
                or_unknown(one.owns.map(|owns| format!("{:.2}%", owns * 100.0))),
                entry.token.clone(),
            ])
        });
        lines.push(format!("\nDatacenter: {datacenter}\n=========="));
        lines.extend(table(
            "  ",
            [
                "Address", "Rack", "Status", "State", "Load", "Owns", "Token",
            ],
            rows,
        ));
    }
    lines
}

fn gossip_info(node: &EndpointState, names: &HostNames) -> Vec<String> {
    let fields = APPLICATION_STATES.map(|(_, name)| format!("  {name}:{}", node.state_value(name)));
    let host_name = names.get(&node.addrs).map_or("", String::as_str);
    Vec::from_iter(
        [format!("{host_name}/{}", node.addrs)]
            .into_iter()
            .chain(fields),
    )
}

async fn cluster_id(node: &Client<'_>) -> Result<Output, String> {
    let id: Option<String> = node.get("/storage_service/cluster_id").await?;
    let id = id.ok_or("this node has no group 0; finish the recovery, or ask another node")?;
    Ok(Output::new([id.clone()], id))
}

async fn describe_cluster(node: &Client<'_>) -> Result<Output, String> {
    let name: String = node.get("/storage_service/cluster_name").await?;
    let snitch: String = node.get("/snitch/name").await?;
    let partitioner: String = node.get("/storage_service/partitioner_name").await?;
    let leader: String = node.get("/raft/leader_host").await?;
    let hosts: Vec<Pair<String>> = node.get("/storage_service/host_id").await?;
    let address = hosts
        .iter()
        .find(|host| host.value == leader)
        .map(|host| &host.key);
    let versions: Vec<Pair<Vec<String>>> = node.get("/storage_proxy/schema_versions").await?;
    let mut lines = vec![
        "Cluster Information:".to_owned(),
        format!("\tName: {name}"),
        format!("\tSnitch: {snitch}"),
        format!("\tPartitioner: {partitioner}"),
        format!("\tLeader: {leader}"),
    ];
    lines.extend(address.map(|address| format!("\tAddress of the leader: {address}")));
    lines.push("\tSchema versions:".to_owned());
    lines.extend(
        versions
            .iter()
            .map(|Pair { key, value }| format!("\t\t{key}: [{}]", value.join(", "))),
    );
    let json = json!({
        "name": name,
        "snitch": snitch,
        "partitioner": partitioner,
        "leader": leader,
        "leader_address": address,
        "schema_versions": BTreeMap::from_iter(versions.iter().map(|one| (&one.key, &one.value))),
    });
    Ok(Output::new(lines, json))
}

fn ring(ranges: Vec<TokenRange>, names: &HostNames) -> Vec<String> {
    let row = |[address, data_center, rack, token]: [&str; 4]| {
        let address = names.get(address).map_or(address, String::as_str);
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

fn describe_range(range: &TokenRange, is_cassandra: bool) -> String {
    let fields = format!(
        "start_token:{}, end_token:{}, endpoints:[{}], rpc_endpoints:[{}]",
        range.start_token,
        range.end_token,
        range.endpoints.join(", "),
        range.rpc_endpoints.join(", ")
    );
    if !is_cassandra {
        return format!("TokenRange({fields})");
    }
    let details = range.endpoint_details.iter().map(|node| {
        format!(
            "EndpointDetails(host:{}, datacenter:{}, rack:{})",
            node.host, node.datacenter, node.rack
        )
    });
    format!(
        "\tTokenRange({fields}, endpoint_details:[{}])",
        Vec::from_iter(details).join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_of_a_keyspace_is_the_mean_of_its_tables() {
        let pair = |(key, value): (&str, f64)| Pair {
            key: key.to_owned(),
            value,
        };
        let tables = [[("a", 1.0), ("b", 0.0)], [("a", 0.5), ("b", 0.5)]];
        let means = mean(&tables.map(|shares| Vec::from(shares.map(pair))));
        let found = means.iter().map(|one| format!("{} {}", one.key, one.value));
        assert_eq!(Vec::from_iter(found), ["a 0.75", "b 0.25"]);
        assert!(mean(&[]).is_empty());
    }
}
