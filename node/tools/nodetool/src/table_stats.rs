//! `tablestats`, in Cassandra's layout.

use std::cmp::Reverse;

use clap::{Arg, ArgMatches, Command, value_parser};
use node_api_types::reports::{LatencySummary, ROWS_MAX, TableList, TableReport};
use node_env::ColdSort as _;
use serde_json::{Map, Value, json};

use crate::arguments::{flag, text};
use crate::client::{Client, escaped};
use crate::output::Output;
use crate::progress::size;
use crate::snapshots;
use crate::table_stats_lines::{STATISTICS, TableFacts};

const RULE: &str = "----------------";

/// Cassandra's other names for `--sort`. A statistic without values leaves the tables sorted by name.
const SORT_ALIASES: [(&str, &str); 6] = [
    ("reads", "local_read_count"),
    ("writes", "local_write_count"),
    ("read_latency", "local_read_latency_ms"),
    ("write_latency", "local_write_latency_ms"),
    ("full_name", ""),
    ("table_name", ""),
];

pub(crate) fn command() -> Command {
    Command::new("tablestats")
        .alias("cfstats")
        .about("Print the size, requests and latency of user tables on this node")
        .args([
            Arg::new("tables")
                .num_args(0..)
                .help("`keyspace` or `keyspace.table`; default: all"),
            flag("ignore", "Print all tables except those").short('i'),
            flag("human-readable", "Print sizes with units").short('H'),
            Arg::new("format")
                .short('F')
                .long("format")
                .value_parser(["json"])
                .help("The same as --json"),
            Arg::new("sort")
                .short('s')
                .long("sort")
                .value_parser(Vec::from_iter(
                    STATISTICS
                        .iter()
                        .map(|one| one.key)
                        .chain(SORT_ALIASES.map(|(alias, _)| alias)),
                ))
                .help("Sort by this statistic, highest first"),
            Arg::new("top")
                .short('t')
                .long("top")
                .requires("sort")
                .value_parser(value_parser!(usize))
                .help("Only the first so many tables"),
        ])
}

/// The tables of `keyspace.table`, of `keyspace`, or all; by name.
pub(crate) async fn fetch(node: &Client<'_>, name: &str) -> Result<Vec<TableReport>, String> {
    let (keyspace, table) = name.split_once(['.', '/']).unwrap_or((name, ""));
    let query = format!("keyspace={}&table={}", escaped(keyspace), escaped(table));
    let mut tables = Vec::new();
    loop {
        let path = format!(
            "/messina/tables?{query}&sort=name&limit={ROWS_MAX}&offset={}",
            tables.len()
        );
        let page: TableList = node.get(&path).await?;
        let is_last = page.tables.len() < ROWS_MAX;
        tables.extend(page.tables);
        if is_last {
            return Ok(tables);
        }
    }
}

pub(crate) async fn run(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let mut tables = Vec::new();
    for name in given.get_many::<String>("tables").into_iter().flatten() {
        tables.extend(fetch(node, name).await?);
    }
    let name = |table: &TableReport| (table.keyspace.clone(), table.table.clone());
    tables.cold_sort_by_key(name);
    tables.dedup_by_key(|table| name(table));
    if given.get_flag("ignore") || !given.contains_id("tables") {
        let ignored = std::mem::replace(&mut tables, fetch(node, "").await?);
        tables.retain(|table| ignored.binary_search_by_key(&name(table), name).is_err());
    }
    let snapshot_bytes = snapshots::bytes_by_table(node).await?;
    let mut tables = Vec::from_iter(tables.into_iter().map(|report| TableFacts {
        snapshot_bytes: snapshot_bytes.get(&name(&report)).copied().unwrap_or(0),
        report,
    }));
    let mut lines = vec![
        format!("Total number of tables: {}", tables.len()),
        RULE.to_owned(),
    ];
    let mut json = Map::from_iter([("total_number_of_tables".to_owned(), tables.len().into())]);
    let has_units = given.get_flag("human-readable");
    if given.contains_id("sort") {
        sort(&mut tables, text(given, "sort"));
        for table in tables
            .iter()
            .take(given.get_one("top").copied().unwrap_or(tables.len()))
        {
            let name = format!("{}.{}", table.report.keyspace, table.report.table);
            json.insert(
                name.clone(),
                print_table(table, &name, "\t", has_units, &mut lines),
            );
        }
        lines.push(RULE.to_owned());
    } else {
        for tables in tables.chunk_by(|one, next| one.report.keyspace == next.report.keyspace) {
            json.extend(print_keyspace(tables, has_units, &mut lines));
        }
    }
    if given.contains_id("format") {
        lines = vec![format!("{:#}", json!(json))];
    }
    Ok(Output::new(lines, json))
}

fn sort(tables: &mut [TableFacts], by: &str) {
    let alias = SORT_ALIASES.iter().find(|(alias, _)| *alias == by);
    let key = alias.map_or(by, |(_, key)| key);
    let statistic = STATISTICS.iter().find(|one| one.key == key);
    if let Some(value) = statistic.and_then(|one| one.value) {
        // No value is negative, so their bits sort as they do.
        tables.cold_sort_by_key(|table| Reverse(value(table).map(f64::to_bits)));
    } else if by == "table_name" {
        tables.cold_sort_by(|a, b| a.report.table.cmp(&b.report.table));
    }
}

fn print_keyspace(
    tables: &[TableFacts],
    has_units: bool,
    lines: &mut Vec<String>,
) -> Option<(String, Value)> {
    let keyspace = &tables.first()?.report.keyspace;
    lines.push(format!("Keyspace: {keyspace}"));
    let mut total = |label: &str, of: fn(&TableReport) -> LatencySummary| {
        let count: u64 = tables.iter().map(|table| of(&table.report).count).sum();
        let micros: f64 = tables
            .iter()
            .map(|table| of(&table.report))
            .filter_map(|one| Some(one.mean? * one.count as f64))
            .sum();
        let millis = micros / count as f64 / 1e3;
        lines.extend([
            format!("\t{label} Count: {count}"),
            format!("\t{label} Latency: {millis:.3} ms"),
        ]);
        (count, millis)
    };
    let (reads, writes) = (
        total("Read", |table| table.local_reads),
        total("Write", |table| table.local_writes),
    );
    lines.push("\tPending Flushes: NaN".to_owned());
    let tables = Value::from_iter(tables.iter().map(|table| {
        (
            &table.report.table,
            print_table(table, &table.report.table, "\t\t", has_units, lines),
        )
    }));
    lines.push(RULE.to_owned());
    let json = json!({
        "read_latency": reads.1,
        "read_count": reads.0,
        "read_latency_ms": reads.1,
        "write_count": writes.0,
        "write_latency_ms": writes.1,
        "pending_flushes": null,
        "tables": tables,
    });
    Some((keyspace.clone(), json))
}

fn print_table(
    table: &TableFacts,
    name: &str,
    indent: &str,
    has_units: bool,
    lines: &mut Vec<String>,
) -> Value {
    lines.push(format!("{indent}Table: {name}"));
    let json = STATISTICS.map(|statistic| {
        let (label, key) = (statistic.label, statistic.key);
        let value = statistic.value.and_then(|value| value(table));
        let text = value.unwrap_or(f64::NAN).to_string();
        let shown = match text.parse() {
            Ok(bytes) if has_units && (key.starts_with("space") || key == "memtable_data_size") => {
                size(bytes)
            }
            _ if key.ends_with("_ms") => format!("{:.3} ms", value.unwrap_or(f64::NAN)),
            _ if key == "local_read_write_ratio" => format!("{:.5}", value.unwrap_or(f64::NAN)),
            _ => text.clone(),
        };
        lines.push(format!("{indent}{label}: {shown}"));
        // Through its text, so that a count stays an integer.
        (key, text.parse().unwrap_or(Value::Null))
    });
    lines.push(String::new());
    Value::from_iter(json)
}
