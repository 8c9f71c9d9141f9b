//! `removenode` and `previewalter`: the changes that can cost replicas, and what each would do.

use clap::{Arg, ArgMatches, Command};
use http::Method;
use node_api_types::Stakes;

use crate::arguments::{flag, text};
use crate::client::{Client, escaped};
use crate::data_at_risk;
use crate::operations::{Watched, removal_status, with_progress};
use crate::output::Output;
use crate::placement::host_ids_by_name;
use crate::progress::Console;

pub(crate) fn commands() -> [Command; 2] {
    [
        Command::new("removenode").about("Remove a dead node, and rebuild its replicas on the others").args([
            Arg::new("host_id").required(true).help("A host ID or name, as `nodetool status` prints it; the word `status` lists the running removals"),
            Arg::new("nodes")
                .long("ignore-dead-nodes")
                .help("Comma-separated host IDs or addresses of other dead nodes; remove or replace them afterwards"),
            flag("allow-fewer-replicas", "Also if keyspaces then have fewer replicas than their factor"),
            flag("accept-data-loss", "Also if acknowledged writes that only the dead nodes had are lost"),
            flag("force", "Both --allow-fewer-replicas and --accept-data-loss").short('f'),
            flag("dry-run", "Print what is at stake, and change nothing"),
        ]),
        Command::new("previewalter")
            .about("Print which replicas an ALTER KEYSPACE would add and delete, and change nothing")
            .arg(Arg::new("statement").required(true).help("The whole statement, in quotes")),
    ]
}

/// Carries out one of [`commands`].
pub(crate) async fn run(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    match (name, text(given, "host_id")) {
        ("previewalter", _) => {
            let statement = escaped(text(given, "statement"));
            let path = format!("/messina/dry_run/alter_keyspace?statement={statement}");
            node.get(&path).await.map(dry_run)
        }
        (_, "status") => removal_status(node).await,
        (_, "force") => {
            Err("a removal cannot be cut short; `netstats` shows what it waits for".to_owned())
        }
        (_, host) => {
            let ids = host_ids_by_name(node).await;
            remove(
                node,
                ids.get(host).map_or(host, String::as_str),
                given,
                console,
            )
            .await
        }
    }
}

pub(crate) fn dry_run(stakes: Stakes) -> Output {
    let refusal = stakes.refusal.iter();
    let refusal = refusal.map(|why| format!("The command would be refused: {why}."));
    let lines = stakes.effects.iter().cloned().chain(refusal);
    let lines = Vec::from_iter(lines.chain(["Nothing was changed.".to_owned()]));
    Output::new(lines, stakes)
}

async fn remove(
    node: &Client<'_>,
    host: &str,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    let (ignored, force) = (escaped(text(given, "nodes")), given.get_flag("force"));
    let mut query = format!(
        "host_id={}&ignore_nodes={ignored}&force={force}",
        escaped(host)
    );
    // Only if they are given: a node of an earlier release refuses parameters that it does not know.
    for (name, parameter) in [
        ("allow-fewer-replicas", "&allow_fewer_replicas=true"),
        ("accept-data-loss", "&accept_data_loss=true"),
    ] {
        if given.get_flag(name) {
            query.push_str(parameter);
        }
    }
    let stakes: Result<Stakes, _> = node
        .get(&format!("/messina/dry_run/remove_node?{query}"))
        .await;
    let dead = Vec::from_iter(text(given, "nodes").split_terminator(',').chain([host]));
    // A node of release 0.4 cannot tell, and an unknown name fails the command itself.
    let risk = data_at_risk::fetch(node, &dead).await;
    let risk = Vec::from_iter(risk.iter().flat_map(data_at_risk::describe));
    if given.get_flag("dry-run") {
        let mut stakes = stakes?;
        stakes.effects.extend(risk);
        return Ok(dry_run(stakes));
    }
    // The request itself decides, and says why it is refused. If a flag would overcome that, the data at risk comes first, since
    // the next try may have it. Otherwise nothing is at risk: the node may be up.
    if let Ok(Stakes { effects, refusal }) = stakes {
        let effects = effects.into_iter().filter(|_| refusal.is_none());
        for line in effects.chain(risk) {
            (console.write)(&format!("{line}\n"));
        }
    }
    let path = format!("/storage_service/remove_node?{query}");
    let watched = Watched::Request("remove node", host);
    with_progress(node, node.wait(Method::POST, &path), &watched, console).await?;
    Ok(Output::message(
        if force || given.get_flag("accept-data-loss") {
            "The node is removed. If tablets have lost their last replica, the log of the Raft leader names their token ranges."
        } else {
            "The node is removed."
        },
    ))
}
