//! `report`: one archive about all nodes, for a bug report. Each node leaves out its keys, values and secrets itself.

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::pin::pin;

use bytes::Bytes;
use clap::{Arg, ArgMatches, Command, value_parser};
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::stream::{self, StreamExt as _};
use http::{Method, StatusCode};
use node_api_types::reports::is_older_release;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::client::{Client, escaped};
use crate::output::Output;

/// Nodes that are asked at a time.
const CONCURRENT_MAX: usize = 4;

/// A busy node may miss the timeout of the node that asks it.
const ATTEMPTS: usize = 3;

const README: &str = "\
This archive was written by `messina nodetool report`.

It holds the names of keyspaces, tables, columns and service levels, addresses, paths and figures.
It holds no keys, values, statements, roles or secrets; <redacted> and ? stand for what was left out.

summary.json    Each node's version and health, or why it sent no report
topology.json   The nodes, and the tablets of each table
schema.cql      The user keyspaces
nodes/ADDRESS/  A node's version, options, health, recent warnings and metrics

Times are in milliseconds since the epoch.
";

#[derive(Deserialize)]
struct Cluster {
    now: i64,
    topology: Value,
    schema: String,
}

#[derive(Deserialize)]
struct Member {
    host_id: String,
    address: IpAddr,
}

#[derive(Deserialize)]
struct Response {
    up: bool,
    report: Option<Parts>,
    error: Option<String>,
}

#[derive(Deserialize)]
struct Parts {
    version: Value,
    options: Value,
    health: Value,
    warnings: Value,
    metrics: String,
}

/// A node in `summary.json`.
#[derive(Serialize)]
struct Summary {
    address: IpAddr,
    host_id: String,
    version: Option<Value>,
    health: Option<Value>,
    /// Why it has no folder.
    error: Option<String>,
}

pub(crate) fn command() -> Command {
    let file = |name| {
        Arg::new(name)
            .value_name("FILE")
            .value_parser(value_parser!(PathBuf))
    };
    Command::new("report")
        .about("Write an archive about all nodes for a bug report, without keys, values or secrets")
        .args([
            file("file").help("A new .tar.gz file; default: messina-report-TIME.tar.gz"),
            file("output")
                .short('o')
                .long("output")
                .conflicts_with("file")
                .help("The same as FILE"),
        ])
}

pub(crate) async fn run(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let wanted = given.get_one::<PathBuf>("file").or(given.get_one("output"));
    wanted.map(|path| check_path(path)).transpose()?;
    let cluster = fetch_cluster(node).await?;
    let time = jiff::Timestamp::from_millisecond(cluster.now).unwrap_or_default();
    let name = format!("messina-report-{}", time.strftime("%Y%m%d-%H%M%S"));
    let path = wanted.cloned().unwrap_or(format!("{name}.tar.gz").into());
    let members = cluster.topology.get("nodes").unwrap_or(&Value::Null);
    let members = Vec::<Member>::deserialize(members)
        .map_err(|error| format!("unexpected response; is this a Messina REST port? {error}"))?;
    let failed = |error: io::Error| format!("cannot write {}: {error}", path.display());

    let mut archive = Archive::create(&path, name, time).map_err(failed)?;
    archive.add_cluster(&cluster).map_err(failed)?;
    let asking =
        stream::iter(members).map(async |member| (fetch_node(node, &member).await, member));
    let (mut responses, mut nodes) = (pin!(asking.buffered(CONCURRENT_MAX)), Vec::<Summary>::new());
    while let Some((parts, Member { host_id, address })) = responses.next().await {
        if let Ok(parts) = &parts {
            // A node that replaces another may have its address.
            let is_taken = nodes
                .iter()
                .any(|one| one.address == address && one.error.is_none());
            let suffix = if is_taken {
                format!("-{}", nodes.len())
            } else {
                String::new()
            };
            let folder = format!("nodes/{address}{suffix}").replace(':', "_");
            archive.add_node(&folder, parts).map_err(failed)?;
        }
        let sent = parts.as_ref().ok();
        nodes.push(Summary {
            address,
            host_id,
            version: sent.and_then(|parts| parts.version.get("version").cloned()),
            health: sent.and_then(|parts| parts.health.get("health").cloned()),
            error: parts.err(),
        });
    }
    add_overviews(node, &mut nodes).await;
    let summary = json!({ "time": cluster.now, "nodes": nodes });
    archive.add_json("summary.json", &summary).map_err(failed)?;
    archive.finish(&path).map_err(failed)?;

    let missing = nodes.iter().filter_map(|one| {
        let error = one.error.as_ref()?;
        Some(format!("No report from {}: {error}", one.address))
    });
    let mut lines = Vec::from_iter(missing);
    let (file, sent) = (path.display().to_string(), nodes.len() - lines.len());
    lines.push(format!(
        "Wrote {file} with the reports of {sent} of {} nodes.",
        nodes.len()
    ));
    lines.push("It has names and addresses, but no keys, values or secrets.".to_owned());
    Ok(Output::new(lines, json!({ "file": file, "nodes": nodes })))
}

fn check_path(path: &Path) -> Result<(), String> {
    let name = path.display().to_string();
    if !name.ends_with(".tar.gz") && !name.ends_with(".tgz") {
        return Err(format!(
            "the report is a gzipped tar archive; end the name {name} in .tar.gz"
        ));
    }
    if path.exists() {
        return Err(format!("{name} exists; remove it, or choose another name"));
    }
    Ok(())
}

async fn fetch_cluster(node: &Client<'_>) -> Result<Cluster, String> {
    const PATH: &str = "/messina/diagnostics";
    let error = match node.get(PATH).await {
        Ok(cluster) => return Ok(cluster),
        Err(error) => error,
    };
    let probe = node.send(Method::GET, PATH, Bytes::new());
    match tokio::time::timeout(std::time::Duration::from_secs(2), probe).await {
        Ok(Ok(response)) if response.status() == StatusCode::NOT_FOUND => Err(format!(
            "{} runs an older release, which writes no report; ask an upgraded node with --host",
            node.host
        )),
        _ => Err(error),
    }
}

/// Asks through the node that nodetool is connected to, since the REST ports of the others may be out of reach.
async fn fetch_node(node: &Client<'_>, member: &Member) -> Result<Parts, String> {
    let path = format!("/messina/diagnostics/{}", escaped(&member.host_id));
    let mut why = String::new();
    for _ in 0..ATTEMPTS {
        match node.get::<Response>(&path).await {
            Ok(Response {
                report: Some(parts),
                ..
            }) => return Ok(parts),
            Ok(Response { up: false, .. }) => return Err("the node is down".to_owned()),
            Ok(Response { error, .. }) => why = error.unwrap_or_default(),
            Err(error) => why = error,
        }
        if is_older_release(&why) {
            break;
        }
    }
    Err(why)
}

/// Adds the version and health of the nodes without a report, which an older release still tells the console.
async fn add_overviews(node: &Client<'_>, nodes: &mut [Summary]) {
    if nodes.iter().all(|one| one.error.is_none()) {
        return;
    }
    let cluster: Value = node
        .get("/messina/cluster/overview")
        .await
        .unwrap_or_default();
    let overviews = cluster.get("nodes").and_then(Value::as_array);
    for overview in overviews.into_iter().flatten() {
        let id = overview.get("host_id").and_then(Value::as_str);
        if let Some(one) = nodes
            .iter_mut()
            .find(|one| one.error.is_some() && Some(&*one.host_id) == id)
        {
            one.version = overview.pointer("/report/version").cloned();
            one.health = overview.pointer("/report/health").cloned();
        }
    }
}

/// A file that gets its name only when it is complete. Only its owner can read it.
struct Archive {
    builder: tar::Builder<GzEncoder<NamedTempFile>>,
    /// The folder that holds everything.
    root: String,
    seconds: u64,
}

impl Archive {
    fn create(path: &Path, root: String, time: jiff::Timestamp) -> io::Result<Self> {
        let folder = path.parent().filter(|folder| *folder != Path::new(""));
        let file = NamedTempFile::new_in(folder.unwrap_or(Path::new(".")))?;
        Ok(Self {
            builder: tar::Builder::new(GzEncoder::new(file, Compression::default())),
            root,
            seconds: time.as_second().try_into().unwrap_or_default(),
        })
    }

    fn add(&mut self, name: &str, text: &str) -> io::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(self.seconds);
        let path = format!("{}/{name}", self.root);
        self.builder.append_data(&mut header, path, text.as_bytes())
    }

    fn add_json(&mut self, name: &str, value: &Value) -> io::Result<()> {
        self.add(name, &format!("{value:#}\n"))
    }

    fn add_cluster(&mut self, cluster: &Cluster) -> io::Result<()> {
        self.add("README.txt", README)?;
        self.add_json("topology.json", &cluster.topology)?;
        self.add("schema.cql", &cluster.schema)
    }

    fn add_node(&mut self, folder: &str, parts: &Parts) -> io::Result<()> {
        for (name, value) in [
            ("version", &parts.version),
            ("options", &parts.options),
            ("health", &parts.health),
            ("warnings", &parts.warnings),
        ] {
            self.add_json(&format!("{folder}/{name}.json"), value)?;
        }
        self.add(&format!("{folder}/metrics.txt"), &parts.metrics)
    }

    fn finish(self, path: &Path) -> io::Result<()> {
        let file = self.builder.into_inner()?.finish()?;
        file.as_file().sync_all()?;
        file.persist_noclobber(path).map_err(|error| error.error)?;
        Ok(())
    }
}
