//! Objects as the CREATE statements that make them again; what DESCRIBE answers.

mod annotation;
mod function;

use cql_types::{ComponentOrder, CqlType, UdtType, quoted, to_literal, to_text};
pub use function::{describe_aggregate, describe_function};

use crate::column::{Column, ColumnKind};
use crate::index::{CLASS_NAME, Index, IndexClass, TARGET, UNIQUE};
use crate::keyspace::{Keyspace, KeyspaceKind};
use crate::options::{
    OptionMap, RateLimit, TableOptions, TabletOptions, TombstoneGc, TransactionalMode,
};
use crate::table::Table;
use crate::types;
use crate::view::MaterializedView;

/// Whether a description shows what only the cluster itself knows, as WITH INTERNALS asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Internals {
    /// Only what a user would write.
    Hide,
    /// Also the id of a table and its dropped columns.
    Show,
}

/// The statements that make a keyspace with all its objects, in an order that works.
#[must_use]
pub fn describe_keyspace(keyspace: &Keyspace, internals: Internals) -> String {
    let mut out = describe_keyspace_only(keyspace);
    for def in types::in_order_of_use(&keyspace.types) {
        out.push_str("\n\n");
        out.push_str(&describe_type_in(keyspace, def));
    }
    let functions = keyspace
        .functions
        .values()
        .map(|one| describe_function(one));
    let aggregates = keyspace
        .aggregates
        .values()
        .map(|one| describe_aggregate(one));
    out.extend(
        functions
            .chain(aggregates)
            .map(|text| format!("\n\n{text}")),
    );
    let tables = keyspace
        .tables
        .values()
        .filter(|table| !table.is_index() && !table.is_cdc_log() && !table.is_standby_positions());
    let (tables, views): (Vec<_>, Vec<_>) = tables.partition(|table| table.view.is_none());
    for table in tables.into_iter().chain(views) {
        out.push_str("\n\n");
        out.push_str(&describe_table_in(keyspace, table, internals));
        for index in table.indexes() {
            out.push_str("\n\n");
            out.push_str(&describe_index(table, index));
        }
    }
    out
}

/// The statements that make an empty keyspace, with its comment and security label.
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
    // While the replicas of a new data center are built, the replication above lacks it, and the
    // statement would be refused.
    let mut named = keyspace.replication.named_data_centers();
    if let Some(name) = keyspace.leader_data_center.as_deref()
        && named.any(|one| one == name)
    {
        out += &format!(" AND leader_data_center = {}", text(name));
    }
    // Restores find this option at the end.
    if keyspace.is_strongly_consistent {
        out += " AND consistency = 'global'";
    }
    out.push(';');
    out + &annotation::of_keyspace(keyspace)
}

/// The statements that make a user type, with its comments and security labels.
#[must_use]
pub fn describe_type_in(keyspace: &Keyspace, def: &UdtType) -> String {
    describe_type(def) + &annotation::of_type(keyspace, def)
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

/// The statement that makes an index of a table.
#[must_use]
pub fn describe_index(table: &Table, index: &Index) -> String {
    let mut options = index.options.clone();
    let mut target = options.remove(TARGET).unwrap_or_default();
    if index.class == IndexClass::Local {
        target = format!("({}), {target}", names(table.partition_key()));
    }
    let subject = format!(
        "INDEX {} ON {}.{} ({target})",
        quoted(&index.name),
        quoted(&table.keyspace),
        quoted(&table.name)
    );
    match options.remove(CLASS_NAME) {
        None if index.is_unique() => {
            options.remove(UNIQUE);
            if options.is_empty() {
                format!("CREATE UNIQUE {subject};")
            } else {
                format!("CREATE UNIQUE {subject} WITH OPTIONS = {};", map(&options))
            }
        }
        None => format!("CREATE {subject};"),
        Some(class) if options.is_empty() => {
            format!("CREATE CUSTOM {subject} USING {};", text(&class))
        }
        Some(class) => format!(
            "CREATE CUSTOM {subject} USING {} WITH OPTIONS = {};",
            text(&class),
            map(&options)
        ),
    }
}

/// The statements that make a table or a materialized view, with its comments and security labels.
#[must_use]
pub fn describe_table(table: &Table, internals: Internals) -> String {
    table_or_view(table, options(&table.options), internals, true)
}

/// As [`describe_table`], but without the options that have their default values.
#[must_use]
pub fn describe_table_briefly(table: &Table) -> String {
    let (defaults, mut chosen) = (options(&TableOptions::default()), options(&table.options));
    chosen.retain(|option| !defaults.contains(option));
    table_or_view(table, chosen, Internals::Hide, true)
}

/// As [`describe_table`], but a `SELECT *` view names its columns if its base has since got a static one, which `*` would select.
/// A CDC log is in a comment, because no statement makes it.
#[must_use]
pub fn describe_table_in(keyspace: &Keyspace, table: &Table, internals: Internals) -> String {
    if table.is_cdc_log() {
        let definition = describe_table(table, internals).replace("*/", "* /");
        return format!("/*\nThe cdc option of its base table creates this log.\n{definition}\n*/");
    }
    let view = table.view.as_ref().and_then(|view| view.materialized());
    let base = view.and_then(|view| keyspace.table(&view.base_name));
    let allows_star = base.is_none_or(|base| !base.has_static());
    table_or_view(table, options(&table.options), internals, allows_star)
}

fn table_or_view(
    table: &Table,
    mut options: Vec<String>,
    internals: Internals,
    allows_star: bool,
) -> String {
    let (mut out, with) = match table.view.as_ref().and_then(|view| view.materialized()) {
        Some(view) => {
            options.retain(|option| !option.starts_with("default_time_to_live"));
            let query = view_with_query(table, view, allows_star);
            (format!("CREATE {query}"), "\n WITH ")
        }
        None => (format!("CREATE {}", table_with_columns(table)), " WITH "),
    };
    if table
        .view
        .as_ref()
        .is_some_and(|view| !view.synchronous_updates)
    {
        options.push("synchronous_updates = false".to_owned());
    }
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
    if table.options.tombstone_gc != TombstoneGc::default() {
        options.push(format!(
            "{} = {}",
            TombstoneGc::NAME,
            map(&table.options.tombstone_gc.to_map())
        ));
    }
    let mode = table.options.transactional_mode;
    if mode.is_on() && table.view.is_none() {
        options.push(format!(
            "{} = {}",
            TransactionalMode::NAME,
            text(mode.as_str())
        ));
    }
    if !table.clustering().is_empty() {
        options.insert(0, clustering_order(table));
    }
    if internals == Internals::Show {
        options.insert(0, format!("ID = {}", table.id));
    }
    if !options.is_empty() {
        out += with;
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
            let clauses = again
                .map(|column| clauses(table, column))
                .unwrap_or_default();
            if again.is_some_and(|column| column.is_ttl) {
                out += &format!("\nALTER TABLE {name} TTL NULL;");
            }
            let add = format!("\nALTER TABLE {name} ADD {column} {ty}{kind}{clauses};");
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
    out + &annotation::of_table(table)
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
    let mut lines: Vec<String> = in_described_order(table)
        .into_iter()
        .map(|column| {
            let (before, after) = match column.kind {
                ColumnKind::PartitionKey if single => ("", " PRIMARY KEY"),
                ColumnKind::Static => (" static", ""),
                ColumnKind::PartitionKey | ColumnKind::Clustering | ColumnKind::Regular => ("", ""),
            };
            format!(
                "    {} {}{before}{}{after}",
                quoted(&column.name),
                column.ty,
                clauses(table, column)
            )
        })
        .collect();
    if !single {
        lines.push(format!("    PRIMARY KEY ({})", primary_key(table)));
    }
    out += &lines.join(",\n");
    out + "\n)"
}

/// What follows the type of a column and the word `static`.
fn clauses(table: &Table, column: &Column) -> String {
    let mut out = if column.is_ttl { " TTL" } else { "" }.to_owned() + &mask(table, column);
    for (index, constraint) in column.constraints.iter().enumerate() {
        out += if index == 0 { " CHECK " } else { " AND " };
        out += &constraint.to_cql(&column.name);
    }
    out
}

fn mask(table: &Table, column: &Column) -> String {
    let Some(mask) = &column.mask else {
        return String::new();
    };
    let arguments = mask
        .typed_arguments(&column.ty)
        .map(|(ty, value)| value.map_or_else(|| "null".to_owned(), |value| to_literal(&ty, value)));
    format!(
        " MASKED WITH {}.{}({})",
        quoted(mask.function_keyspace(&table.keyspace)),
        quoted(&mask.function),
        Vec::from_iter(arguments).join(", ")
    )
}

fn view_with_query(table: &Table, view: &MaterializedView, allows_star: bool) -> String {
    let keyspace = quoted(&table.keyspace);
    let columns = if view.includes_all_columns && allows_star {
        "*".to_owned()
    } else {
        names(in_described_order(table))
    };
    format!(
        "MATERIALIZED VIEW {keyspace}.{} AS\n    SELECT {columns}\n    FROM {keyspace}.{}\n    WHERE {}\n    PRIMARY KEY ({})",
        quoted(&table.name),
        quoted(&view.base_name),
        view.where_clause,
        primary_key(table)
    )
}

/// As in the ecosystem, columns in parts stand behind the others of their kind.
fn in_described_order(table: &Table) -> Vec<&Column> {
    let mut columns: Vec<&Column> = table.columns().iter().collect();
    columns.sort_by_key(|column| {
        (
            column.kind == ColumnKind::Regular,
            column.ty.is_multi_cell(),
        )
    });
    columns
}

fn names<'a>(columns: impl IntoIterator<Item = &'a Column>) -> String {
    Vec::from_iter(columns.into_iter().map(|column| quoted(&column.name))).join(", ")
}

fn primary_key(table: &Table) -> String {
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

fn options(options: &TableOptions) -> Vec<String> {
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
        if options.cdc.enabled {
            format!("cdc = {}", map(&options.cdc.entries().collect()))
        } else {
            "cdc = false".to_owned()
        },
        format!("comment = {}", text(&options.comment)),
        format!("compaction = {}", map(&options.compaction)),
        format!("compression = {}", map(&options.compression)),
        // Those without a field can have one value only.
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
