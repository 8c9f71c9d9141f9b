//! `resize` and `recommission`: nodes leave, or may join again, by their names.

use std::time::Duration;

use bytes::Bytes;
use clap::{Arg, ArgMatches, Command};
use http::{Method, StatusCode};
use node_env::Deadline;

use crate::arguments::{flag, list_of, text};
use crate::client::{Client, SendError, escaped};
use crate::operations::{Watched, with_progress};
use crate::output::Output;
use crate::progress::Console;
use crate::removal::dry_run;

/// The command gives up after so long without a node that takes the request.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A request is repeated after so long, because a machine that fails closes no connection.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) fn commands() -> [Command; 2] {
    [
        Command::new("resize").about("Decommission the nodes whose names match a pattern, except for those to keep").args([
            Arg::new("pattern").long("match").required(true).help("A node_name with one `*`, which stands for any text"),
            Arg::new("names").long("keep").required(true).help("Comma-separated names of the nodes that stay, or may join"),
            flag("dry-run", "Print what would happen, and change nothing"),
        ]),
        Command::new("recommission")
            .about("Let nodes join under the names of decommissioned ones, or cancel their decommission")
            .arg(Arg::new("names").required(true).num_args(1..).help("The node_name of each")),
    ]
}

/// Carries out one of [`commands`].
pub(crate) async fn run(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    let keep = list_of(given, "names");
    if name == "recommission" {
        node.wait(Method::POST, &format!("/messina/resize?keep={keep}"))
            .await?;
        return Ok(Output::message("The nodes stay, or may join again."));
    }
    let query = format!("match={}&keep={keep}", escaped(text(given, "pattern")));
    if given.get_flag("dry-run") {
        return node
            .get(&format!("/messina/dry_run/resize?{query}"))
            .await
            .map(dry_run);
    }
    let path = format!("/messina/resize?{query}");
    let work = repeat(node, &path, console);
    with_progress(node, work, &Watched::Request("decommission", ""), console).await?;
    Ok(Output::message(
        "No matching node is a member, except for those to keep.",
    ))
}

/// Repeats a request while the node restarts. Behind a load balancer, it may also be one that leaves.
async fn repeat(node: &Client<'_>, path: &str, console: Console<'_>) -> Result<(), String> {
    let (mut deadline, mut last) = (Deadline::after(RETRY_TIMEOUT), String::new());
    loop {
        let long = Deadline::after(RETRY_TIMEOUT / 4);
        let sent = node.send(Method::POST, path, Bytes::new());
        let why = match Deadline::after(REQUEST_TIMEOUT).run(sent).await {
            Ok(Ok(response)) if response.status() == StatusCode::SERVICE_UNAVAILABLE => {
                node.body_of(response).err().unwrap_or_default()
            }
            Ok(Ok(response)) => return node.body_of(response).map(drop),
            Ok(Err(SendError::Refused(why))) => return Err(why),
            Ok(Err(SendError::NoResponse(why) | SendError::Interrupted(why))) => why,
            Err(_) => "the nodes are still leaving".to_owned(),
        };
        // A request that has lasted was taken, so the time without a node begins only now.
        if long.has_passed() {
            deadline = Deadline::after(RETRY_TIMEOUT);
        } else if deadline.has_passed() {
            return Err(format!(
                "{why}\nDecommissions that have begun go on; repeat the command on a node that stays."
            ));
        }
        if why != last {
            (console.write)(&format!("waiting: {why}\n"));
            last = why;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
