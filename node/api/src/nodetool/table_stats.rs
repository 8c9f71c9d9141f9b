//! `tablestats`, with Cassandra's labels. Those of statistics that one shared engine does not have are left out.

use std::cmp::Reverse;

use clap::{Arg, ArgMatches, Command, value_parser};
use serde_json::{Map, Value, json};

use super::arguments::{flag, text};
use super::client::{Client, escaped};
use super::output::Output;
use super::progress::size;
use crate::reports::{LatencySummary, ROWS_MAX, TableList, TableReport};

const RULE: &str = "----------------";

/// A label, a JSON key, and the value if it is known.
type Statistic = (&'static str, &'static str, fn(&TableReport) -> Option<f64>);

const STATISTICS: [Statistic; 12] = [
    ("Space used (live)", "space_used_live", |table| {
        Some(table.disk_bytes? as f64)
    }),
    ("Space used (total)", "space_used_total", |table| {
        Some(table.disk_bytes? as f64)
    }),
    (
        "Number of partitions (estimate)",
        "number_of_partitions_estimate",
        |table| Some(table.partitions? as f64),
    ),
    ("Local read count", "local_read_count", |table| {
        Some(table.local_reads.count as f64)
    }),
    ("Local read latency", "local_read_latency_ms", |table| {
        Some(table.local_reads.mean? / 1e3)
    }),
    ("Local write count", "local_write_count", |table| {
        Some(table.local_writes.count as f64)
    }),
    ("Local write latency", "local_write_latency_ms", |table| {
        Some(table.local_writes.mean? / 1e3)
    }),
    (
        "Average live cells per slice (since start)",
        "average_live_cells_per_slice",
        |table| ratio(table.rows_read, table.reads.count),
    ),
    (
        "Average tombstones per slice (since start)",
        "average_tombstones_per_slice",
        |table| ratio(table.tombstones_read, table.reads.count),
    ),
    (
        "Maximum tombstones per slice (since start)",
        "maximum_tombstones_per_slice",
        |table| Some(table.max_tombstones.into()),
    ),
    ("Block cache hit ratio", "block_cache_hit_ratio", |table| {
        ratio(table.cache_hits?, table.cache_hits? + table.cache_misses?)
    }),
    ("Tablet replicas", "tablet_replicas", |table| {
        Some(table.tablets as f64)
    }),
];

fn ratio(sum: u64, count: u64) -> Option<f64> {
    (count > 0).then(|| (sum as f64 * 1e3 / count as f64).round() / 1e3)
}

pub(super) fn command() -> Command {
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
                .value_parser(STATISTICS.map(|(_, key, _)| key))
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
pub(super) async fn fetch(node: &Client<'_>, name: &str) -> Result<Vec<TableReport>, String> {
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

pub(super) async fn run(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let mut tables = Vec::new();
    for name in given.get_many::<String>("tables").into_iter().flatten() {
        tables.extend(fetch(node, name).await?);
    }
    let name = |table: &TableReport| (table.keyspace.clone(), table.table.clone());
    tables.sort_by_cached_key(name);
    tables.dedup_by_key(|table| name(table));
    if given.get_flag("ignore") || !given.contains_id("tables") {
        let ignored = std::mem::replace(&mut tables, fetch(node, "").await?);
        tables.retain(|table| ignored.binary_search_by_key(&name(table), name).is_err());
    }
    let mut lines = vec![
        format!("Total number of tables: {}", tables.len()),
        RULE.to_owned(),
    ];
    let mut json = Map::from_iter([("total_number_of_tables".to_owned(), tables.len().into())]);
    let has_units = given.get_flag("human-readable");
    if let Some((.., value)) = STATISTICS
        .iter()
        .find(|(_, key, _)| *key == text(given, "sort"))
    {
        // No value is negative, so their bits sort as they do.
        tables.sort_by_key(|table| Reverse(value(table).map(f64::to_bits)));
        for table in tables
            .iter()
            .take(given.get_one("top").copied().unwrap_or(tables.len()))
        {
            let name = format!("{}.{}", table.keyspace, table.table);
            json.insert(
                name.clone(),
                print_table(table, &name, "\t", has_units, &mut lines),
            );
        }
        lines.push(RULE.to_owned());
    } else {
        for tables in tables.chunk_by(|one, next| one.keyspace == next.keyspace) {
            json.extend(print_keyspace(tables, has_units, &mut lines));
        }
    }
    if given.contains_id("format") {
        lines = vec![format!("{:#}", json!(json))];
    }
    Ok(Output::new(lines, json))
}

fn print_keyspace(
    tables: &[TableReport],
    has_units: bool,
    lines: &mut Vec<String>,
) -> Option<(String, Value)> {
    let keyspace = &tables.first()?.keyspace;
    lines.push(format!("Keyspace: {keyspace}"));
    let mut total = |label: &str, of: fn(&TableReport) -> LatencySummary| {
        let count: u64 = tables.iter().map(|table| of(table).count).sum();
        let micros: f64 = tables
            .iter()
            .map(of)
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
    let tables = Value::from_iter(tables.iter().map(|table| {
        (
            &table.table,
            print_table(table, &table.table, "\t\t", has_units, lines),
        )
    }));
    lines.push(RULE.to_owned());
    let json = json!({
        "read_count": reads.0,
        "read_latency_ms": reads.1,
        "write_count": writes.0,
        "write_latency_ms": writes.1,
        "tables": tables,
    });
    Some((keyspace.clone(), json))
}

fn print_table(
    table: &TableReport,
    name: &str,
    indent: &str,
    has_units: bool,
    lines: &mut Vec<String>,
) -> Value {
    lines.push(format!("{indent}Table: {name}"));
    let json = STATISTICS.map(|(label, key, value)| {
        let value = value(table).unwrap_or(f64::NAN);
        let shown = match table.disk_bytes {
            Some(bytes) if has_units && key.starts_with("space") => size(bytes),
            _ if key.ends_with("_ms") => format!("{value:.3} ms"),
            _ => value.to_string(),
        };
        lines.push(format!("{indent}{label}: {shown}"));
        // Through its text, so that a count stays an integer.
        (key, value.to_string().parse().unwrap_or(Value::Null))
    });
    lines.push(String::new());
    Value::from_iter(json)
}
