//! The commands for data files: flush, compaction and verification.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Command};
use http::Method;
use node_api_types::{CompactionRecord, CompactionStatus};
use node_env::ColdFromIter as _;
use serde_json::json;

use crate::arguments::{flag, list_of, text};
use crate::client::{Client, escaped};
use crate::output::{Output, table};
use crate::progress::size;

const AUTO_COMPACTION: &str = "/storage_service/auto_compaction";
const STATUS: &str = "/compaction_manager/status";

pub(crate) fn commands() -> [Command; 9] {
    let with_target = |name, about, is_hidden| {
        let target = [Arg::new("keyspace"), Arg::new("tables").num_args(0..)];
        Command::new(name)
            .about(about)
            .args(target.map(|one| one.hide(is_hidden)))
    };
    let of_tables = |name, about| with_target(name, about, false);
    // These take names only to say why they cannot.
    let of_node = |name, about| with_target(name, about, true);
    [
        of_tables(
            "flush",
            "Write memtables to data files; covers at least the tables that are named",
        ),
        of_tables(
            "compact",
            "Flush, then run a major compaction; covers at least the tables that are named",
        ),
        Command::new("compactionstats")
            .about("Print the totals and the progress of compactions")
            .arg(flag("human-readable", "Print sizes with units").short('H')),
        Command::new("compactionhistory")
            .about("Print the last 1,000 compactions since the node started")
            .arg(
                Arg::new("format")
                    .short('F')
                    .long("format")
                    .value_parser(["json"])
                    .help("As --json"),
            ),
        of_node(
            "disableautocompaction",
            "Pause automatic compactions, except while their backlog delays writes",
        ),
        of_node("enableautocompaction", "Resume automatic compactions"),
        of_node(
            "statusautocompaction",
            "Print whether automatic compactions are enabled",
        ),
        of_node(
            "verify",
            "Read all data files; exit with 1 if any is damaged",
        ),
        of_node("scrub", "With --mode VALIDATE, as `verify`")
            .arg(Arg::new("mode").short('m').long("mode")),
    ]
}

pub(crate) async fn run(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
) -> Result<Output, String> {
    let keyspace = escaped(text(given, "keyspace"));
    match name {
        "flush" | "compact" => {
            let tables = list_of(given, "tables");
            let path = match (name, &*keyspace) {
                (_, "") => format!("/storage_service/{name}"),
                ("flush", _) => format!("/storage_service/keyspace_flush/{keyspace}?cf={tables}"),
                _ => format!("/storage_service/keyspace_compaction/{keyspace}?cf={tables}"),
            };
            node.wait(Method::POST, &path).await?;
            Ok(Output::silent())
        }
        "scrub" if !text(given, "mode").eq_ignore_ascii_case("validate") => Err(
            "scrub supports only --mode VALIDATE; to recover from damage, see docs/operations/troubleshooting.md".to_owned(),
        ),
        _ if !keyspace.is_empty() => Err(format!("a data file can hold several tables, so {name} applies to the whole node; omit the keyspace")),
        "compactionstats" => Ok(stats(&node.get(STATUS).await?, given)),
        "compactionhistory" => {
            let records: Vec<_> = node.get("/compaction_manager/compaction_history").await?;
            Ok(history(&records, given.contains_id("format")))
        }
        "disableautocompaction" => node.change(Method::DELETE, AUTO_COMPACTION).await,
        "enableautocompaction" => node.change(Method::POST, AUTO_COMPACTION).await,
        "statusautocompaction" => Ok(Output::running("", node.get::<CompactionStatus>(STATUS).await?.auto_compaction)),
        "verify" | "scrub" => {
            node.wait(Method::POST, "/messina/verify").await?;
            Ok(Output::message("No damage found."))
        }
        other => unreachable!("unknown command `{other}`"),
    }
}

fn stats(status: &CompactionStatus, given: &ArgMatches) -> Output {
    let written = if given.get_flag("human-readable") {
        size(status.written_bytes)
    } else {
        status.written_bytes.to_string()
    };
    // There is no queue: the engine chooses a compaction when the last one has ended.
    let pending = status.compactions.len().to_string();
    let totals = [
        ("compactions completed", status.completed.to_string()),
        ("data compacted", written),
        ("compactions aborted", status.failed.to_string()),
        ("sorted runs", status.sorted_runs.to_string()),
    ];
    let mut lines = table(
        " ",
        ["pending tasks", &pending],
        totals.map(|(name, value)| [name.to_owned(), value]),
    );
    if given.get_flag("cassandra")
        && let Some(first) = lines.first_mut()
    {
        *first = format!("pending tasks: {pending}");
    }
    let rows = status.compactions.iter().map(|one| {
        let unknown = || "n/a".to_owned();
        [
            one.id.clone(),
            one.task_type.clone(),
            one.ks.clone(),
            one.cf.clone(),
            one.completed.to_string(),
            one.total.map_or_else(unknown, |total| total.to_string()),
            one.unit.clone(),
            one.completion_ratio()
                .map_or_else(unknown, |ratio| format!("{:.2}%", ratio * 100.0)),
        ]
    });
    if !status.compactions.is_empty() {
        lines.extend(table(
            " ",
            [
                "id",
                "compaction type",
                "keyspace",
                "table",
                "completed",
                "total",
                "unit",
                "progress",
            ],
            rows,
        ));
    }
    Output::new(lines, status)
}

fn history(records: &[CompactionRecord], is_json: bool) -> Output {
    const HEADER: [&str; 8] = [
        "id",
        "keyspace_name",
        "columnfamily_name",
        "compacted_at",
        "bytes_in",
        "bytes_out",
        "rows_merged",
        "compaction_properties",
    ];
    let rows = records.iter().map(|one| {
        let time = jiff::Timestamp::from_millisecond(one.compacted_at).unwrap_or_default();
        let properties = format!(
            "{{compaction_type:{}, duration_ms:{}}}",
            one.compaction_type, one.duration_ms
        );
        [
            json!(one.id),
            json!(one.ks),
            json!(one.cf),
            json!(time.to_string().trim_end_matches('Z')),
            json!(one.bytes_in),
            json!(one.bytes_out),
            json!("{}"),
            json!(properties),
        ]
    });
    let objects = rows
        .clone()
        .map(|row| BTreeMap::cold_from_iter(HEADER.into_iter().zip(row)));
    let json = json!({"CompactionHistory": Vec::from_iter(objects)});
    let mut lines = vec!["Compaction History:".to_owned()];
    if is_json {
        lines = vec![format!("{json:#}")];
    } else if records.is_empty() {
        lines.push("There is no compaction history".to_owned());
    } else {
        let texts = rows.map(|row| {
            row.map(|cell| cell.as_str().map_or_else(|| cell.to_string(), String::from))
        });
        lines.extend(table(" ", HEADER, texts));
    }
    Output::new(lines, json)
}
