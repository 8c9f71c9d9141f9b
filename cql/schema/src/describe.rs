//! Objects as the CREATE statements that make them again; what DESCRIBE answers.

use cql_types::{ComponentOrder, CqlType, UdtType, quoted, to_text};

use crate::keyspace::{Keyspace, KeyspaceKind};
use crate::options::{OptionMap, RateLimit, TabletOptions};
use crate::table::{Column, ColumnKind, Table};
use crate::types;

/// Whether a description shows what only the cluster itself knows, as WITH INTERNALS asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Internals {
    /// Only what a user would write.
    Hide,
    /// Also the id of a table and its dropped columns.
    Show,
}

/// The statements that make a keyspace with all types and tables, in an order that works.
#[must_use]
pub fn describe_keyspace(keyspace: &Keyspace, internals: Internals) -> String {
    let mut out = describe_keyspace_only(keyspace);
    for def in types::in_order_of_use(&keyspace.types) {
        out.push_str("\n\n");
        out.push_str(&describe_type(def));
    }
    for table in keyspace.tables.values() {
        out.push_str("\n\n");
        out.push_str(&describe_table(table, internals));
    }
    out
}

/// The statement that makes an empty keyspace.
#[must_use]
pub fn describe_keyspace_only(keyspace: &Keyspace) -> String {
    if keyspace.kind == KeyspaceKind::Virtual {
        return for_reference(&format!("KEYSPACE {};", quoted(&keyspace.name)));
    }
    let mut factors = keyspace.replication.factors();
    factors.insert(
        "class".to_owned(),
        keyspace.replication.strategy().to_owned(),
    );
    let class_first = |(key, value): (&String, &String)| format!("{}: {}", text(key), text(value));
    let class = factors
        .iter()
        .filter(|(key, _)| *key == "class")
        .map(class_first);
    let rest = factors
        .iter()
        .filter(|(key, _)| *key != "class")
        .map(class_first);
    let map = class.chain(rest).collect::<Vec<_>>().join(", ");
    let mut out = format!(
        "CREATE KEYSPACE {} WITH replication = {{{map}}}  AND durable_writes = {}",
        quoted(&keyspace.name),
        keyspace.durable_writes
    );
    if let Some(tablets) = keyspace.tablets {
        out += &format!(" AND tablets = {{'enabled': {}", tablets.enabled);
        if let Some(initial) = tablets.initial {
            out += &format!(", 'initial': {initial}");
        }
        out.push('}');
    }
    out.push(';');
    out
}

/// The statement that makes a user type.
#[must_use]
pub fn describe_type(def: &UdtType) -> String {
    let fields: Vec<String> = def
        .fields
        .iter()
        .map(|(name, ty)| format!("    {} {ty}", quoted(name)))
        .collect();
    format!(
        "CREATE TYPE {}.{} (\n{}\n);",
        quoted(&def.keyspace),
        quoted(&def.name),
        fields.join(",\n")
    )
}

/// The statement that makes a table.
#[must_use]
pub fn describe_table(table: &Table, internals: Internals) -> String {
    let mut out = format!("CREATE {} WITH ", table_with_columns(table));
    let mut options = options(table);
    if table.options.large_data_guardrails_enabled {
        options.push("large_data_guardrails_enabled = true".to_owned());
    }
    let rate_limit = table.options.rate_limit.to_map();
    if !rate_limit.is_empty() {
        options.push(format!("{} = {}", RateLimit::NAME, map(&rate_limit)));
    }
    let tablets = table.options.tablets.to_map();
    if !tablets.is_empty() {
        options.push(format!("{} = {}", TabletOptions::NAME, map(&tablets)));
    }
    if !table.clustering().is_empty() {
        options.insert(0, clustering_order(table));
    }
    if internals == Internals::Show {
        options.insert(0, format!("ID = {}", table.id));
    }
    out += &options.join("\n    AND ");
    out.push(';');
    if internals == Internals::Show {
        let name = format!("{}.{}", quoted(&table.keyspace), quoted(&table.name));
        for dropped in &table.dropped {
            let column = quoted(&dropped.name);
            let again = table.column(&dropped.name);
            let ty = again.map_or(&dropped.ty, |column| &column.ty);
            let kind = if dropped.kind == ColumnKind::Static {
                " static"
            } else {
                ""
            };
            let add = format!("\nALTER TABLE {name} ADD {column} {ty}{kind};");
            let drop = format!(
                "\nALTER TABLE {name} DROP {column} USING TIMESTAMP {};",
                dropped.dropped_at
            );
            match again.map(|column| column.kind) {
                None => out.extend([add, drop]),
                Some(ColumnKind::Static | ColumnKind::Regular) => out.extend([drop, add]),
                // A column of the key was renamed to it, and has no values that could come back.
                Some(ColumnKind::PartitionKey | ColumnKind::Clustering) => {}
            }
        }
    }
    out
}

/// A virtual table, which no statement makes.
#[must_use]
pub fn describe_virtual_table(table: &Table) -> String {
    let order = (!table.clustering().is_empty()).then(|| clustering_order(table) + "\n    AND ");
    for_reference(&format!(
        "{} WITH {}comment = {};",
        table_with_columns(table),
        order.unwrap_or_default(),
        text(&table.options.comment)
    ))
}

/// In a comment, so that the description of everything can be run.
fn for_reference(definition: &str) -> String {
    format!(
        "/*\nWarning: this object is virtual and cannot be recreated with CQL.\nVIRTUAL {definition}\n*/"
    )
}

fn table_with_columns(table: &Table) -> String {
    let mut out = format!(
        "TABLE {}.{} (\n",
        quoted(&table.keyspace),
        quoted(&table.name)
    );
    let single = table.partition_key().len() == 1 && table.clustering().is_empty();
    // As in the ecosystem, columns in parts stand behind the others of their kind.
    let mut columns: Vec<&Column> = table.columns().iter().collect();
    columns.sort_by_key(|column| {
        (
            column.kind == ColumnKind::Regular,
            column.ty.is_multi_cell(),
        )
    });
    let mut lines: Vec<String> = columns
        .into_iter()
        .map(|column| {
            let suffix = match column.kind {
                ColumnKind::PartitionKey if single => " PRIMARY KEY",
                ColumnKind::Static => " static",
                ColumnKind::PartitionKey | ColumnKind::Clustering | ColumnKind::Regular => "",
            };
            format!("    {} {}{suffix}", quoted(&column.name), column.ty)
        })
        .collect();
    if !single {
        lines.push(format!("    PRIMARY KEY ({})", primary_key(table)));
    }
    out += &lines.join(",\n");
    out + "\n)"
}

fn primary_key(table: &Table) -> String {
    let names = |columns: &[Column]| {
        columns
            .iter()
            .map(|column| quoted(&column.name).into_owned())
            .collect::<Vec<_>>()
            .join(", ")
    };
    let partition = match table.partition_key() {
        [single] => quoted(&single.name).into_owned(),
        several => format!("({})", names(several)),
    };
    match table.clustering() {
        [] => partition,
        clustering => format!("{partition}, {}", names(clustering)),
    }
}

fn clustering_order(table: &Table) -> String {
    let orders: Vec<String> = table
        .clustering()
        .iter()
        .map(|column| {
            let word = match column.order {
                ComponentOrder::Asc => "ASC",
                ComponentOrder::Desc => "DESC",
            };
            format!("{} {word}", quoted(&column.name))
        })
        .collect();
    format!("CLUSTERING ORDER BY ({})", orders.join(", "))
}

fn options(table: &Table) -> Vec<String> {
    let options = &table.options;
    vec![
        format!(
            "additional_write_policy = {}",
            text(&options.additional_write_policy)
        ),
        format!("allow_auto_snapshot = {}", options.allow_auto_snapshot),
        format!(
            "bloom_filter_fp_chance = {}",
            double(options.bloom_filter_fp_chance)
        ),
        format!("caching = {}", map(&options.caching)),
        // Those without a field can have one value only.
        "cdc = false".to_owned(),
        format!("comment = {}", text(&options.comment)),
        format!("compaction = {}", map(&options.compaction)),
        format!("compression = {}", map(&options.compression)),
        "memtable = 'default'".to_owned(),
        format!("crc_check_chance = {}", double(options.crc_check_chance)),
        format!("default_time_to_live = {}", options.default_time_to_live),
        "extensions = {}".to_owned(),
        format!("gc_grace_seconds = {}", options.gc_grace_seconds),
        format!("incremental_backups = {}", options.incremental_backups),
        format!("max_index_interval = {}", options.max_index_interval),
        format!(
            "memtable_flush_period_in_ms = {}",
            options.memtable_flush_period_in_ms
        ),
        format!("min_index_interval = {}", options.min_index_interval),
        format!("read_repair = {}", text(&options.read_repair)),
        format!("speculative_retry = {}", text(&options.speculative_retry)),
    ]
}

fn map(map: &OptionMap) -> String {
    let pairs: Vec<String> = map
        .iter()
        .map(|(key, value)| format!("{}: {}", text(key), text(value)))
        .collect();
    format!("{{{}}}", pairs.join(", "))
}

fn double(value: f64) -> String {
    to_text(&CqlType::Double, &value.to_be_bytes())
        .unwrap_or_else(|| unreachable!("{value} has a text"))
}

fn text(content: &str) -> String {
    format!("'{}'", content.replace('\'', "''"))
}
