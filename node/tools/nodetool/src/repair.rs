//! `repair` and `cluster repair`.

use clap::{Arg, ArgAction, ArgMatches, Command};
use http::Method;
use node_api_types::TaskModule;

use crate::arguments::{flag, list_of, text};
use crate::client::{Client, escaped};
use crate::operations::{Watched, list, with_progress};
use crate::output::Output;
use crate::progress::Console;

/// How a node of release 0.4 refuses an incremental repair.
const ONLY_FULL: &str = "every repair is a full one";

/// The command for the tablets of all nodes.
pub(crate) fn cluster_command() -> Command {
    let option = |name: &'static str, help: &'static str| Arg::new(name).long(name).help(help);
    Command::new("repair")
        .about("Repair the tablets of all nodes")
        .args([
            Arg::new("keyspace").help("Default: all user keyspaces"),
            Arg::new("tables")
                .num_args(0..)
                .help("Default: all; a table brings its views and global indexes"),
            option(
                "start-token",
                "The token behind which the range begins; also -st",
            )
            .allow_negative_numbers(true),
            option("end-token", "The last token of the range; also -et")
                .allow_negative_numbers(true),
            option(
                "in-hosts",
                "Only among these comma-separated nodes; also -hosts",
            )
            .action(ArgAction::Append),
            option(
                "in-dc",
                "Only within these comma-separated data centers; also -dc",
            )
            .action(ArgAction::Append),
            flag(
                "in-local-dc",
                "Only within this node's data center; also -local",
            )
            .conflicts_with("in-dc"),
            flag(
                "full",
                "Compare all data, and not only what has changed since the last repair; also -full",
            ),
        ])
}

pub(crate) fn command() -> Command {
    let share = flag(
        "partitioner-range",
        "Only this node's share, so that all nodes together repair each tablet once; also -pr",
    );
    cluster_command()
        .about("Repair this node's tablets now, at full speed unless clients keep the nodes busy")
        .arg(share)
}

/// Queues a repair, and returns its number.
async fn begin(node: &Client<'_>, path: &str, is_full: bool) -> Result<u32, String> {
    let with_kind = format!("{path}&incremental={}", !is_full);
    let response = match node.request(Method::POST, &with_kind).await {
        Err(why) if why.contains(ONLY_FULL) => node.request(Method::POST, path).await?,
        response => response?,
    };
    Client::parse::<u32>(&response)
}

pub(crate) async fn run(
    node: &Client<'_>,
    given: &ArgMatches,
    is_global: bool,
    console: Console<'_>,
) -> Result<Output, String> {
    let keyspaces: Vec<String> = match text(given, "keyspace") {
        "" => node.get("/storage_service/keyspaces?type=user").await?,
        keyspace => vec![keyspace.to_owned()],
    };
    let data_centers = if given.get_flag("in-local-dc") {
        escaped(&node.get::<String>("/snitch/datacenter").await?)
    } else {
        list_of(given, "in-dc")
    };
    let query = format!(
        "cluster={is_global}&primaryRange={}&columnFamilies={}&startToken={}&endToken={}&hosts={}&dataCenters={data_centers}",
        !is_global && given.get_flag("partitioner-range"),
        list_of(given, "tables"),
        list_of(given, "start-token"),
        list_of(given, "end-token"),
        list_of(given, "in-hosts"),
    );
    let (mut lines, mut tasks) = (Vec::new(), Vec::new());
    for keyspace in keyspaces {
        let path = format!(
            "/storage_service/repair_async/{}?{query}",
            escaped(&keyspace)
        );
        let number = begin(node, &path, given.get_flag("full"))
            .await?
            .to_string();
        let find = async || {
            Ok::<_, String>(
                list(node, TaskModule::Repair.as_str())
                    .await?
                    .into_iter()
                    .find(|task| task.entity == number),
            )
        };
        let id = find().await?.map(|task| task.id).unwrap_or_default();
        let path = format!("/storage_service/repair_status?id={number}");
        let status: String = Client::parse(
            &with_progress(
                node,
                node.wait(Method::GET, &path),
                &Watched::Task(&id),
                console,
            )
            .await?,
        )?;
        // With `user_task_ttl_in_seconds: 0` only the status is left.
        let task = find().await?;
        let details = task
            .iter()
            .flat_map(|task| [task.description.as_str(), &task.error])
            .filter(|text| !text.is_empty());
        let verb = if status == "SUCCESSFUL" {
            "finished"
        } else {
            "failed"
        };
        lines.push(format!(
            "Repair of {keyspace} {verb}: {}",
            Vec::from_iter(details).join("\n")
        ));
        tasks.push((status == "SUCCESSFUL", task));
    }
    if tasks.iter().any(|(has_succeeded, _)| !has_succeeded) {
        return Err(lines.join("\n"));
    }
    Ok(Output::new(
        lines,
        Vec::from_iter(tasks.into_iter().filter_map(|(_, task)| task)),
    ))
}
