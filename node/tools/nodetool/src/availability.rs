//! `availability` and `ok-to-stop`: what clients can do now, and what they could without a node.

use std::time::Duration;

use bytes::Bytes;
use clap::{Arg, ArgMatches, Command, value_parser};
use http::{Method, StatusCode};
use node_api_types::reports::ROWS_MAX;
use node_api_types::{Availability, StopVerdict};
use node_env::Deadline;
use tokio::time::{sleep, timeout};

use crate::arguments::{flag, list_of};
use crate::client::{Client, SendError};
use crate::output::{Output, table};
use crate::progress::Console;

/// Above the timeout of the node, which then says why.
const TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) fn commands() -> [Command; 2] {
    [
        Command::new("availability")
            .about("Print the tables whose tablets lack a replica, a quorum or every replica, and for how long"),
        Command::new("ok-to-stop")
            .about("Exit with 0 if stopping a node costs no tablet and not the Raft log its quorum; otherwise print why, and exit with 1")
            .args([
                Arg::new("nodes")
                    .num_args(0..)
                    .value_parser(clap::builder::NonEmptyStringValueParser::new())
                    .help("Addresses or host IDs of nodes that would stop together; default: the node that is asked"),
                Arg::new("wait")
                    .long("wait")
                    .value_name("SECONDS")
                    .value_parser(value_parser!(u32))
                    .help("Repeat the check for up to so long, also while the node that is asked starts"),
                flag("reserve", "If it is ok, let other checks count the node as stopped, for 60 s or until it restarts")
                    .conflicts_with("nodes"),
                flag(
                    "allow-low-replication",
                    "Accept the outage of keyspaces with a replication factor below 3, and of the Raft log of fewer than 3 nodes",
                ),
            ]),
    ]
}

pub(crate) async fn tables(node: &Client<'_>) -> Result<Output, String> {
    let path = format!("/messina/availability?limit={ROWS_MAX}");
    let found: Availability = node.get(&path).await?;
    let rows = found.lacking.iter().map(|one| {
        let place = one.data_center.as_ref().map(|name| format!(" in {name}"));
        [
            format!("{}.{}", one.keyspace, one.table),
            one.lacks.as_str().replace('_', " ") + &place.unwrap_or_default(),
            format!("{} of {}", one.tablets, one.of_tablets),
            format!("{} s", one.seconds),
        ]
    });
    let mut lines = match found.total {
        0 => vec!["Every tablet has all its replicas.".to_owned()],
        _ => table("  ", ["Table", "Lacks", "Tablets", "For"], rows),
    };
    if let more @ 1.. = found.total.saturating_sub(found.lacking.len()) {
        lines.push(format!("and {more} more"));
    }
    let problems = found.problems.iter();
    lines.extend(problems.map(|one| format!("{}; {}", one.text, one.remedy)));
    Ok(Output::new(lines, found))
}

/// Why the answer is not yes.
struct Refusal {
    text: String,
    is_final: bool,
}

async fn ask(node: &Client<'_>, method: Method, path: &str) -> Result<StopVerdict, Refusal> {
    let refusal = |is_final| move |text| Refusal { text, is_final };
    let response = timeout(TIMEOUT, node.send(method, path, Bytes::new())).await;
    let is_refused = matches!(response, Ok(Err(SendError::Refused(_))));
    let silence = |_| Err(format!("{}:{} does not respond", node.host, node.port));
    let response = response
        .map_or_else(silence, |sent| sent.map_err(String::from))
        .map_err(refusal(is_refused))?;
    let status = response.status();
    let body = match status {
        StatusCode::CONFLICT => response.into_body(),
        StatusCode::NOT_FOUND => {
            return Err(refusal(true)(format!(
                "{} runs a release without this check; ask an upgraded node about it: `messina nodetool -h UPGRADED ok-to-stop NODE`",
                node.host
            )));
        }
        _ => node
            .body_of(response)
            .map_err(refusal(status.is_client_error()))?,
    };
    match Client::parse::<StopVerdict>(&body).map_err(refusal(true))? {
        verdict if verdict.ok => Ok(verdict),
        verdict => Err(refusal(verdict.is_final)(verdict.message())),
    }
}

pub(crate) async fn ok_to_stop(
    node: &Client<'_>,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    let method = if given.get_flag("reserve") {
        Method::POST
    } else {
        Method::GET
    };
    let mut path = format!(
        "/messina/ok_to_stop?allow_low_replication={}",
        given.get_flag("allow-low-replication")
    );
    if given.contains_id("nodes") {
        path += &format!("&nodes={}", list_of(given, "nodes"));
    }
    let seconds = given.get_one::<u32>("wait").copied().unwrap_or(0);
    let deadline = Deadline::after(Duration::from_secs(seconds.into()));
    // Two operators whose reservations have met must not ask in step again.
    let pause = Duration::from_millis(500 + u64::from(std::process::id() % 32) * 16);
    let mut shown = String::new();
    loop {
        let Refusal { text, is_final } = match ask(node, method.clone(), &path).await {
            Ok(verdict) => return Ok(Output::new([verdict.message()], verdict)),
            Err(refusal) => refusal,
        };
        if is_final || seconds == 0 {
            return Err(text);
        }
        if deadline.has_passed() {
            return Err(format!("{text}\nGave up after {seconds} s"));
        }
        if text != shown {
            (console.write)(&format!("waiting: {text}\n"));
            shown = text;
        }
        sleep(pause.min(deadline.remaining())).await;
    }
}
