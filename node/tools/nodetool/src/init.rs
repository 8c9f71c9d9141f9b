//! `init`: creates the cluster of nodes that wait for it.

use std::time::Duration;

use bytes::Bytes;
use clap::{Arg, ArgMatches, Command, value_parser};
use http::Method;
use node_env::Deadline;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::client::{Client, SendError};
use crate::output::Output;
use crate::progress::Console;

/// This is above the timeout of the node, which then says why.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

const RETRY_PAUSE: Duration = Duration::from_millis(500);

#[derive(Deserialize, Serialize)]
struct Outcome {
    created: bool,
}

pub(crate) fn command() -> Command {
    Command::new("init")
        .about("Create the cluster of nodes that run with wait_for_init, unless it exists")
        .args([
            Arg::new("nodes")
                .long("nodes")
                .value_name("COUNT")
                .required(true)
                .value_parser(value_parser!(u32).range(1..))
                .help("How many nodes the seeds name; all must respond, and be empty"),
            Arg::new("timeout")
                .long("timeout")
                .value_name("SECONDS")
                .default_value("600")
                .value_parser(value_parser!(u32))
                .help("Repeat the request for up to so long while the nodes start"),
        ])
}

pub(crate) async fn run(
    node: &Client<'_>,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    let [Some(nodes), Some(&seconds)] = ["nodes", "timeout"].map(|name| given.get_one::<u32>(name))
    else {
        unreachable!("one argument is required, and the other has a default")
    };
    let path = format!("/storage_service/init?nodes={nodes}");
    let deadline = Deadline::after(Duration::from_secs(seconds.into()));
    let mut shown = String::new();
    loop {
        let why = match timeout(
            REQUEST_TIMEOUT,
            node.send(Method::POST, &path, Bytes::new()),
        )
        .await
        {
            Ok(Ok(response)) => match (response.status().is_client_error(), node.body_of(response))
            {
                (_, Ok(body)) => return Client::parse(&body).map(output),
                (true, Err(why)) => return Err(why),
                (false, Err(why)) => why,
            },
            Ok(Err(SendError::Refused(why))) => return Err(why),
            Ok(Err(SendError::NoResponse(why) | SendError::Interrupted(why))) => why,
            Err(_) => format!("{}:{} does not respond", node.host, node.port),
        };
        if deadline.has_passed() {
            return Err(format!("{why}\nGave up after {seconds} s"));
        }
        if why != shown {
            (console.write)(&format!("waiting: {why}\n"));
            shown = why;
        }
        sleep(RETRY_PAUSE).await;
    }
}

fn output(outcome: Outcome) -> Output {
    let line = if outcome.created {
        "The cluster was created."
    } else {
        "The cluster exists already."
    };
    Output::new([line.to_owned()], outcome)
}
