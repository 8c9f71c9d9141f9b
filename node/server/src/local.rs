//! `messina local`: shows and edits the system tables of a node that does not start.

use std::error::Error;
use std::ffi::OsString;

use backend::Factory;
use clap::{Arg, ArgMatches, Command, arg, value_parser};
use cql_types::{HostId, Uuid};
use node_config::Config;
use node_env::Env;
use node_group0::recovery::{MarkerWrite, OfflineEdit, UpgradeState, describe_tablets};

use crate::boot::OfflineTables;
use crate::hosts::resolve_hosts;
use crate::options::node_options;

pub(crate) fn command() -> Command {
    let leaf = |name, about, arguments: Vec<Arg>| {
        let options = arg!([options] ... "The options that the node is started with").last(true);
        Command::new(name)
            .about(about)
            .args(arguments)
            .arg(options.value_parser(value_parser!(OsString)))
    };
    let table = || arg!(<table> "KEYSPACE.TABLE");
    let states = [UpgradeState::Recovery, UpgradeState::PostRaft].map(UpgradeState::name);
    let tablet = vec![
        table(),
        arg!(<last_token> "The last token of the tablet")
            .allow_negative_numbers(true)
            .value_parser(value_parser!(i64)),
        arg!(--replicas <LIST> "Comma-separated HOST_ID:SHARD of the nodes that have its data")
            .value_delimiter(',')
            .value_parser(replica)
            .required_unless_present("delete"),
        arg!(--delete "Delete the row, so that the next tablet covers its tokens")
            .conflicts_with("replicas"),
    ];
    let edit = Command::new("edit")
        .about("Change a row")
        .subcommand_required(true)
        .subcommands([
            leaf(
                "tablet",
                "Replace a row of system.tablets, and enter recovery mode",
                tablet,
            ),
            leaf(
                "state",
                "Set group0_upgrade_state",
                vec![arg!(<state>).value_parser(states)],
            ),
            leaf("forget-group", "Delete raft_group0_id", Vec::new()),
        ]);
    Command::new("local")
        .about("Shows and edits the system tables of a stopped node")
        .subcommand_required(true)
        .subcommands([
            leaf(
                "tablets",
                "Print the stored tablets of a table",
                vec![table()],
            ),
            edit,
        ])
}

fn replica(text: &str) -> Result<(HostId, u16), &'static str> {
    let parsed = text
        .split_once(':')
        .and_then(|(host, shard)| Some((HostId(Uuid::parse_str(host).ok()?), shard.parse().ok()?)));
    parsed.ok_or("expected HOST_ID:SHARD")
}

/// The innermost subcommand.
fn leaf(matches: &ArgMatches) -> (&str, &ArgMatches) {
    match matches.subcommand() {
        Some(("edit", edit)) => leaf(edit),
        Some(leaf) => leaf,
        None => unreachable!("a subcommand is required"),
    }
}

/// The command line of the node, program name first.
pub(crate) fn node_arguments(matches: &ArgMatches) -> Vec<OsString> {
    let options = leaf(matches)
        .1
        .get_many::<OsString>("options")
        .into_iter()
        .flatten();
    ["messina".into()]
        .into_iter()
        .chain(options.cloned())
        .collect()
}

/// Gives the text to print.
pub(crate) async fn run(
    matches: &ArgMatches,
    config: Config,
    env: &Env,
    factory: &dyn Factory,
) -> Result<String, Box<dyn Error>> {
    let options = node_options(&resolve_hosts(config, env).await?);
    let directory = &options.storage.directory;
    if !directory.is_dir() {
        return Err(format!(
            "there is no data directory {}; give the options of the node after `--`",
            directory.display()
        )
        .into());
    }
    let tables = OfflineTables::open(env, options, factory).await?;
    let (name, given) = leaf(matches);
    let text = |name| given.get_one::<String>(name).cloned().unwrap_or_default();
    let edit = match name {
        "tablets" => return Ok(describe_tablets(tables.tables(), &text("table"))?.join("\n")),
        "state" => OfflineEdit::Marker(MarkerWrite::State(Some(text("state")))),
        "forget-group" => OfflineEdit::Marker(MarkerWrite::Detach),
        _ => OfflineEdit::Tablet {
            table: text("table"),
            last_token: given.get_one("last_token").copied().unwrap_or_default(),
            replicas: given
                .get_many("replicas")
                .into_iter()
                .flatten()
                .copied()
                .collect(),
        },
    };
    Ok(match (tables.edit(&edit, env).await?, edit) {
        (Some(problem), _) => format!("The edit is stored, but the node cannot start yet: {problem}"),
        (None, OfflineEdit::Marker(_)) => "The edit is stored.".to_owned(),
        (None, OfflineEdit::Tablet { .. }) => "The edit is stored, and the node starts in recovery mode. Once all nodes are up, run `messina nodetool recover`.".to_owned(),
    })
}
