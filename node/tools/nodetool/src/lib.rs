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
mod compatibility;
mod data_at_risk;
mod encryption;
mod healing;
mod help;
mod histograms;
pub mod http_client;
mod init;
mod keyspace_ring;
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
    let nodetool = remote::with_connection_arguments(Command::new("nodetool"))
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
                "Print Cassandra's layouts, and take its port 7199 for the default; implied under the name nodetool",
            )
            .global(true),
        );
    let nodetool = help::with_groups(nodetool, groups()).mut_subcommand("cluster", |cluster| {
        cluster
            .subcommand(repair::cluster_command())
            .subcommands(cluster_snapshots::commands())
    });
    compatibility::with_ignored_flags(nodetool)
}

fn groups() -> [help::Group; 8] {
    [
        (
            "Cluster",
            [
                Vec::from(placement::commands()),
                Vec::from(availability::commands()),
                vec![checklist::command(), init::command(), upgrade::command()],
            ]
            .concat(),
        ),
        (
            "This node and its clients",
            [Vec::from(node::commands()), vec![report::command()]].concat(),
        ),
        (
            "Statistics",
            [
                vec![table_stats::command(), top_partitions::command()],
                Vec::from(histograms::commands()),
                vec![transactions::command()],
            ]
            .concat(),
        ),
        (
            "Data files and snapshots",
            [
                Vec::from(compaction::commands()),
                Vec::from(snapshots::commands()),
                Vec::from(encryption::commands()),
            ]
            .concat(),
        ),
        (
            "Topology and long operations",
            [
                Vec::from(removal::commands()),
                Vec::from(resize::commands()),
                Vec::from(operations::commands()),
            ]
            .concat(),
        ),
        (
            "Repair and recovery",
            [
                vec![
                    repair::command(),
                    recover::command(),
                    recover_tablets::command(),
                ],
                Vec::from(healing::commands()),
                Vec::from(views::commands()),
            ]
            .concat(),
        ),
        (
            "Roles and network access",
            [vec![roles::command()], Vec::from(cidr_groups::commands())].concat(),
        ),
        (
            "Log and live options",
            [
                Vec::from(logging::commands()),
                Vec::from(settings::commands()),
            ]
            .concat(),
        ),
    ]
}

/// The command line under the name `nodetool`, which implies `--cassandra`.
fn linked_command() -> Command {
    command()
        .bin_name("nodetool")
        .mut_arg("cassandra", |flag| flag.default_value("true"))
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
    boxed_run(command(), Vec::from_iter(arguments), read_file, console).await
}

/// As [`run`], for a program that is named `nodetool`.
///
/// # Errors
/// As [`run`].
///
/// # Cancel safety
/// As [`run`].
pub async fn run_linked(
    arguments: Vec<OsString>,
    read_file: ReadFile<'_>,
    console: Console<'_>,
) -> Result<Outcome, String> {
    boxed_run(linked_command(), arguments, read_file, console).await
}

/// With the box, the commands are compiled here, and not with every change to the server.
#[inline(never)]
fn boxed_run<'a>(
    parser: Command,
    arguments: Vec<OsString>,
    read_file: ReadFile<'a>,
    console: Console<'a>,
) -> Pin<Box<dyn Future<Output = Result<Outcome, String>> + 'a>> {
    Box::pin(run_command(parser, arguments, read_file, console))
}

fn parse(parser: Command, arguments: Vec<OsString>) -> Result<ArgMatches, clap::Error> {
    let arguments = compatibility::with_long_switches(login::with_long_flags(arguments));
    parser.try_get_matches_from(arguments)
}

async fn run_command(
    parser: Command,
    arguments: Vec<OsString>,
    read_file: ReadFile<'_>,
    console: Console<'_>,
) -> Result<Outcome, String> {
    let matches = match parse(parser, arguments) {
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
    let (Some((name, given)), Some(port)) = (matches.subcommand(), matches.get_one::<u16>("port"))
    else {
        unreachable!("a command is required, and the port has a default")
    };
    let host = text(&matches, "host");
    let port = if given.get_flag("cassandra") {
        compatibility::rest_port(host, *port).await
    } else {
        *port
    };
    let node = Client {
        host,
        port,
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
        _ if is_in(&node::commands()) => node::run(node, name, given, console).await,
        _ if is_in(&compaction::commands()) => compaction::run(node, name, given).await,
        _ if is_in(&snapshots::commands()) => snapshots::run(node, name, given, console).await,
        _ if is_in(&logging::commands()) => logging::run(node, name, given).await,
        _ if is_in(&settings::commands()) => settings::run(node, name, given).await,
        _ => operations::run(node, name, given, console).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(parser: Command, line: &str) -> Result<ArgMatches, clap::Error> {
        let words = ["nodetool"].into_iter().chain(line.split(' '));
        parse(parser, Vec::from_iter(words.map(OsString::from)))
    }

    #[test]
    fn the_name_nodetool_implies_cassandra() {
        let is_cassandra = |parser, line| {
            let matches = parsed(parser, line).unwrap();
            matches.subcommand().unwrap().1.get_flag("cassandra")
        };
        assert!(!is_cassandra(command(), "status"));
        assert!(is_cassandra(linked_command(), "status"));
        assert!(is_cassandra(linked_command(), "--cassandra status"));
    }

    #[test]
    fn flags_that_only_tune_are_accepted() {
        for line in [
            "-Dcom.sun.jndi.rmiURLParsing=legacy -Da -Xmx128m -XX:+UseG1GC -h db -p 7199 status -r",
            "version -Da=b",
            "cleanup -j 2 k t",
            "scrub -m VALIDATE -ns --jobs 0",
            "repair -pr -full -seq -j 4 -os k",
            "repair -dcpar --job-threads=2",
            "verify -e",
            "netstats -H",
        ] {
            assert!(parsed(linked_command(), line).is_ok(), "{line}");
        }
    }

    #[test]
    fn flags_that_ask_for_something_else_are_refused() {
        for line in [
            "repair -prv",
            "repair --preview",
            "repair -paxos-only",
            "repair -pl",
            "compact --user-defined a",
            "cleanup -j k",
            "status -seq",
        ] {
            assert!(parsed(linked_command(), line).is_err(), "{line}");
        }
    }

    /// The commands of Cassandra 5.0.
    const OF_CASSANDRA: &str = "
        abortbootstrap assassinate bootstrap cidrfilteringstats cleanup clearsnapshot clientstats
        compact compactionhistory compactionstats datapaths decommission describecluster
        describering disableauditlog disableautocompaction disablebackup disablebinary
        disablefullquerylog disablegossip disablehandoff disablehintsfordc
        disableoldprotocolversions drain dropcidrgroup enableauditlog enableautocompaction
        enablebackup enablebinary enablefullquerylog enablegossip enablehandoff enablehintsfordc
        enableoldprotocolversions failuredetector flush forcecompact garbagecollect gcstats
        getauditlog getauthcacheconfig getbatchlogreplaythrottle getcidrgroupsofip
        getcolumnindexsize getcompactionthreshold getcompactionthroughput getconcurrency
        getconcurrentcompactors getconcurrentviewbuilders getdefaultrf getendpoints getfullquerylog
        getguardrailsconfig getinterdcstreamthroughput getlogginglevels getmaxhintwindow getseeds
        getsnapshotthrottle getsstables getstreamthroughput gettimeout gettraceprobability
        gossipinfo import info invalidatecidrpermissionscache invalidatecountercache
        invalidatecredentialscache invalidatejmxpermissionscache invalidatekeycache
        invalidatenetworkpermissionscache invalidatepermissionscache invalidaterolescache
        invalidaterowcache join listcidrgroups listpendinghints listsnapshots move netstats
        pausehandoff profileload proxyhistograms rangekeysample rebuild rebuild_index
        recompress_sstables refresh refreshsizeestimates reloadcidrgroupscache reloadlocalschema
        reloadseeds reloadssl reloadtriggers relocatesstables removenode repair repair_admin
        replaybatchlog resetfullquerylog resetlocalschema resumehandoff ring scrub
        setauthcacheconfig setbatchlogreplaythrottle setcachecapacity setcachekeystosave
        setcolumnindexsize setcompactionthreshold setcompactionthroughput setconcurrency
        setconcurrentcompactors setconcurrentviewbuilders setdefaultrf setguardrailsconfig
        sethintedhandoffthrottlekb setinterdcstreamthroughput setlogginglevel setmaxhintwindow
        setsnapshotthrottle setstreamthroughput settimeout settraceprobability sjk snapshot status
        statusautocompaction statusbackup statusbinary statusgossip statushandoff stop stopdaemon
        tablehistograms tablestats toppartitions tpstats truncatehints updatecidrgroup
        upgradesstables verify version viewbuildstatus";

    #[test]
    fn every_command_of_cassandra_exists_or_has_a_reason() {
        for name in OF_CASSANDRA.split_whitespace() {
            let error = parsed(linked_command(), &format!("{name} --help")).unwrap_err();
            let has_reason = unsupported::explain(&error).contains(" is not supported: ");
            let exists = error.kind() == ErrorKind::DisplayHelp;
            assert!(exists || has_reason, "{name}");
        }
    }

    #[test]
    fn the_usage_of_viewbuildstatus_asks_for_a_view() {
        let error = parsed(command(), "viewbuildstatus")
            .unwrap_err()
            .to_string();
        for form in ["<keyspace> <view>", "<keyspace>.<view>"] {
            assert!(error.contains(form), "{error}");
        }
    }

    #[test]
    fn the_property_for_tls_is_heeded() {
        for line in ["-Dssl.enable=true status", "--ssl -Dssl.enable=true status"] {
            assert!(parsed(command(), line).unwrap().get_flag("ssl"), "{line}");
        }
    }

    #[test]
    fn a_key_or_a_password_may_look_like_a_flag() {
        for (line, name, value) in [
            ("getendpoints k t -seq", "key", "-seq"),
            ("getendpoints k t -Da=b", "key", "-Da=b"),
            ("repair -pw -seq", "password", "-seq"),
        ] {
            let matches = parsed(command(), line).unwrap();
            assert_eq!(text(matches.subcommand().unwrap().1, name), value);
        }
    }

    #[test]
    fn the_help_lists_every_command_in_a_group() {
        let help = command().render_help().to_string();
        assert!(
            help.contains("\nCluster:\n  status ") && help.contains("--token-file"),
            "{help}"
        );
        for one in command().get_subcommands() {
            let line = format!("\n  {} ", one.get_name());
            assert_eq!(help.matches(&line).count(), 1, "{line}");
        }
    }
}
