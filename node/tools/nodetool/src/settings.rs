//! The commands that read or change a live setting of one node.

use clap::{Arg, ArgMatches, Command, value_parser};
use http::Method;
use serde_json::json;

use crate::arguments::{flag, text};
use crate::client::{Client, escaped};
use crate::output::Output;

const TRACE_PROBABILITY: &str = "/storage_service/trace_probability";
const STREAM_THROUGHPUT: &str = "/storage_service/stream_throughput";
const HANDOFF: &str = "/v2/config/hinted_handoff_enabled";
const HINT_WINDOW: &str = "/v2/config/max_hint_window_in_ms";

const MEGABIT_BYTES: u64 = 125_000;
const MEBIBYTE: u64 = 1 << 20;

const TIMEOUTS: [(&str, &str); 6] = [
    ("read", "read_request_timeout_in_ms"),
    ("range", "range_request_timeout_in_ms"),
    ("write", "write_request_timeout_in_ms"),
    ("counterwrite", "counter_write_request_timeout_in_ms"),
    ("cascontention", "cas_contention_timeout_in_ms"),
    ("truncate", "truncate_request_timeout_in_ms"),
];

pub(crate) fn commands() -> [Command; 13] {
    let number = |help: &'static str| {
        Arg::new("value")
            .required(true)
            .value_parser(value_parser!(u32))
            .help(help)
    };
    let timeout = || {
        Arg::new("type")
            .required(true)
            .value_parser(TIMEOUTS.map(|(name, _)| name))
    };
    let mib = || flag("mib", "In MiB/s instead of megabits per second").short('m');
    [
        Command::new("gettraceprobability")
            .about("Print the fraction of requests that this node traces"),
        Command::new("settraceprobability")
            .about("Set the fraction of requests that this node traces")
            .arg(Arg::new("probability").required(true).help("From 0 to 1")),
        Command::new("getstreamthroughput")
            .about("Print the throughput limit of this node's streams")
            .args([
                mib(),
                flag("precise-mbit", "Do not round")
                    .short('d')
                    .conflicts_with("mib"),
            ]),
        Command::new("setstreamthroughput")
            .about("Limit the throughput of this node's streams")
            .args([
                mib(),
                number("Megabits per second, rounded up to whole MiB/s; 0 is unthrottled"),
            ]),
        Command::new("gettimeout")
            .about("Print a request timeout")
            .arg(timeout()),
        Command::new("settimeout")
            .about("Set a request timeout")
            .args([timeout(), number("Milliseconds")]),
        Command::new("disablehandoff").about("Stop storing hints"),
        Command::new("enablehandoff").about("Store hints again"),
        Command::new("statushandoff").about("Print whether this node stores hints"),
        Command::new("getmaxhintwindow").about("Print how long hints are stored"),
        Command::new("setmaxhintwindow")
            .about("Set how long hints are stored")
            .arg(number("Milliseconds")),
        Command::new("sethintedhandoffthrottlekb")
            .about("Limit the replay of hints")
            .arg(number("KiB/s; 0 is unthrottled")),
        Command::new("reloadconfig")
            .about("Read the options again; exit with 1 if they are invalid"),
    ]
}

pub(crate) async fn run(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
) -> Result<Output, String> {
    let value = || {
        given
            .get_one::<u32>("value")
            .map_or(0, |value| u64::from(*value))
    };
    let kind = text(given, "type");
    let timeout = TIMEOUTS
        .iter()
        .find(|(name, _)| *name == kind)
        .map_or("", |(_, option)| option);
    let milliseconds = async |what: &str, path: &str| {
        let value: u64 = node.get(path).await?;
        Ok(Output::new(
            [format!("Current {what}: {value} ms")],
            json!({"milliseconds": value}),
        ))
    };
    let path = match name {
        "gettraceprobability" => {
            let probability: f64 = node.get(TRACE_PROBABILITY).await?;
            return Ok(Output::new(
                [format!("Current trace probability: {probability:?}")],
                json!({"probability": probability}),
            ));
        }
        "getstreamthroughput" => {
            return Ok(stream_throughput(node.get(STREAM_THROUGHPUT).await?, given));
        }
        "gettimeout" => {
            return milliseconds(
                &format!("timeout for type {kind}"),
                &format!("/v2/config/{timeout}"),
            )
            .await;
        }
        "getmaxhintwindow" => return milliseconds("max hint window", HINT_WINDOW).await,
        "statushandoff" => {
            return Ok(Output::running(
                "Hinted handoff is ",
                node.get(HANDOFF).await?,
            ));
        }
        "settraceprobability" => format!(
            "{TRACE_PROBABILITY}?probability={}",
            escaped(text(given, "probability"))
        ),
        "setstreamthroughput" => {
            let unit = if given.get_flag("mib") {
                MEBIBYTE
            } else {
                MEGABIT_BYTES
            };
            format!(
                "{STREAM_THROUGHPUT}?value={}",
                (value() * unit).div_ceil(MEBIBYTE)
            )
        }
        "settimeout" => format!("/v2/config/{timeout}?value={}", value()),
        "disablehandoff" => format!("{HANDOFF}?value=false"),
        "enablehandoff" => format!("{HANDOFF}?value=true"),
        "setmaxhintwindow" => format!("{HINT_WINDOW}?value={}", value()),
        "sethintedhandoffthrottlekb" => {
            format!("/v2/config/hinted_handoff_throttle_in_kb?value={}", value())
        }
        "reloadconfig" => "/messina/reload_config".to_owned(),
        other => unreachable!("unknown command `{other}`"),
    };
    node.change(Method::POST, &path).await
}

fn stream_throughput(mib: u32, given: &ArgMatches) -> Output {
    let bytes = u64::from(mib) * MEBIBYTE;
    let limit = match mib {
        0 => "unlimited".to_owned(),
        _ if given.get_flag("mib") => format!("{mib}.0 MiB/s"),
        _ if given.get_flag("precise-mbit") => {
            format!("{} Mb/s", bytes as f64 / MEGABIT_BYTES as f64)
        }
        // Rounded down, so that setting this value again changes nothing.
        _ => format!("{} Mb/s", bytes / MEGABIT_BYTES),
    };
    Output::new(
        [format!("Current stream throughput: {limit}")],
        json!({"mib_per_second": mib}),
    )
}
