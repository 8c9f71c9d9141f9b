//! `messina nodetool`: asks a node's REST interface, and prints the answers for people or as JSON.
//!
//! A file of commands has `commands`, which declares them, and `run`, which turns one into an `Output`.

mod arguments;
mod availability;
mod checklist;
mod cidr_groups;
mod client;
mod cluster_snapshots;
mod compaction;
mod data_at_risk;
mod encryption;
mod healing;
mod histograms;
pub mod http_client;
mod init;
mod logging;
mod login;
mod node;
mod operations;
mod output;
mod placement;
mod progress;
mod recover;
mod recover_all;
mod recover_tablets;
pub mod remote;
mod removal;
mod repair;
mod report;
mod resize;
mod roles;
mod settings;
mod snapshots;
mod table_stats;
mod table_stats_lines;
mod tls;
mod top_partitions;
mod transactions;
mod unsupported;
mod upgrade;
mod views;

use std::ffi::OsString;
use std::pin::Pin;

use clap::error::ErrorKind;
use clap::{ArgMatches, Command};

use arguments::{flag, text};
use client::Client;
use output::Output;

pub use login::ReadFile;
pub use output::Outcome;
pub use progress::Console;

/// The command line of nodetool.
#[must_use]
pub fn command() -> Command {
    remote::with_connection_arguments(Command::new("nodetool"))
        .bin_name("messina nodetool")
        .about("Inspects and administers a running node and its cluster through the REST API")
        .subcommand_required(true)
        .arg(
            flag(
                "json",
                "Print the result as JSON; errors stay text on standard error",
            )
            .global(true),
        )
        .arg(
            flag(
                "cassandra",
                "Print `status` and the `ring` of a table with Cassandra's columns",
            )
            .global(true),
        )
        .subcommands(placement::commands())
        .subcommands(node::commands())
        .subcommands(availability::commands())
        .subcommands([table_stats::command(), top_partitions::command()])
        .subcommand(report::command())
        .subcommand(checklist::command())
        .subcommand(upgrade::command())
        .subcommand(transactions::command())
        .subcommands(histograms::commands())
        .subcommands(compaction::commands())
        .subcommands(snapshots::commands())
        .subcommands(logging::commands())
        .subcommand(roles::command())
        .subcommands(cidr_groups::commands())
        .subcommands(settings::commands())
        .subcommand(init::command())
        .subcommands(operations::commands())
        .subcommands(removal::commands())
        .subcommands(resize::commands())
        .subcommands(healing::commands())
        .subcommands(encryption::commands())
        .subcommand(repair::command())
        .mut_subcommand("cluster", |cluster| {
            cluster
                .subcommand(repair::cluster_command())
                .subcommands(cluster_snapshots::commands())
        })
        .subcommands([recover::command(), recover_tablets::command()])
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
) -> Result<Outcome, String> {
    boxed_run(Vec::from_iter(arguments), read_file, console).await
}

/// With the box, the commands are compiled here, and not with every change to the server.
#[inline(never)]
fn boxed_run<'a>(
    arguments: Vec<OsString>,
    read_file: ReadFile<'a>,
    console: Console<'a>,
) -> Pin<Box<dyn Future<Output = Result<Outcome, String>> + 'a>> {
    Box::pin(run_command(arguments, read_file, console))
}

async fn run_command(
    arguments: Vec<OsString>,
    read_file: ReadFile<'_>,
    console: Console<'_>,
) -> Result<Outcome, String> {
    let matches = match command().try_get_matches_from(login::with_long_flags(arguments)) {
        Ok(matches) => matches,
        Err(error) if error.kind() == ErrorKind::InvalidSubcommand => {
            return Err(unsupported::explain(&error));
        }
        Err(error) if error.use_stderr() => return Err(error.to_string()),
        Err(help) => {
            return Ok(Outcome {
                text: help.to_string(),
                exit_code: 0,
            });
        }
    };
    let (Some((name, given)), Some(port)) = (matches.subcommand(), matches.get_one("port")) else {
        unreachable!("a command is required, and the port has a default")
    };
    let node = Client {
        host: text(&matches, "host"),
        port: *port,
        credentials: login::credentials(given, read_file)?,
        tls: tls::connector(given, read_file)?,
    };
    let output = dispatch(&node, name, given, console).await?;
    Ok(Outcome {
        text: output.render(given.get_flag("json")),
        exit_code: output.exit_code,
    })
}

async fn dispatch(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    let is_in = |commands: &[Command]| commands.iter().any(|one| one.get_name() == name);
    if let ("cluster", Some(("repair", given))) = (name, given.subcommand()) {
        return repair::run(node, given, true, console).await;
    }
    if let ("cluster", Some((name, given))) = (name, given.subcommand())
        && cluster_snapshots::commands()
            .iter()
            .any(|one| one.get_name() == name)
    {
        return cluster_snapshots::run(node, name, given, console).await;
    }
    match name {
        "repair" => repair::run(node, given, false, console).await,
        "availability" => availability::tables(node).await,
        "ok-to-stop" => availability::ok_to_stop(node, given, console).await,
        "init" => init::run(node, given, console).await,
        "selfhealing" => healing::status(node).await,
        "maintenance" => healing::maintenance(node, given).await,
        "encryptionstatus" => encryption::status(node).await,
        "rotatemasterkey" => encryption::rotate(node).await,
        "tablestats" => table_stats::run(node, given).await,
        "tablehistograms" => histograms::of_tables(node, given).await,
        "proxyhistograms" => histograms::of_coordinator(node).await,
        "importroles" => roles::run(node, given).await,
        "toppartitions" => top_partitions::run(node, given).await,
        "transactions" => transactions::run(node).await,
        "checklist" => checklist::run(node, given).await,
        "upgrade" => upgrade::run(node, given).await,
        "report" => report::run(node, given).await,
        "recover" if given.get_flag("all") => recover_all::run(node, given, console).await,
        "recover" => recover::run(node, given, console).await,
        "recovertablets" => recover_tablets::run(node, given).await,
        "removenode" | "previewalter" => removal::run(node, name, given, console).await,
        "resize" | "recommission" => resize::run(node, name, given, console).await,
        "viewcheck" => views::check(node, given, console).await,
        "viewbuildstatus" => views::build_status(node, given).await,
        _ if is_in(&placement::commands()) => placement::run(node, name, given).await,
        _ if is_in(&cidr_groups::commands()) => cidr_groups::run(node, name, given).await,
        _ if is_in(&node::commands()) => node::run(node, name, given).await,
        _ if is_in(&compaction::commands()) => compaction::run(node, name, given).await,
        _ if is_in(&snapshots::commands()) => snapshots::run(node, name, given, console).await,
        _ if is_in(&logging::commands()) => logging::run(node, name, given).await,
        _ if is_in(&settings::commands()) => settings::run(node, name, given).await,
        _ => operations::run(node, name, given, console).await,
    }
}
