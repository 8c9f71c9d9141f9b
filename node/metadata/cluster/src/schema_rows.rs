//! From a change of the schema to rows of the tables that keep it.
//!
//! An object that was created or altered is written whole, over what was there; what it no longer has is deleted row by row.
//! A dropped object loses its rows by deletions of the same write time, which only grows from change to change.
//!
//! Most rows of a table are keyed by names, so a rename deletes them all and writes them anew. A view keeps some keys when its
//! base table is renamed, so those deletions are a microsecond earlier, which covers every earlier change and none of this one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_schema::{
    CdcOptions, Column, ColumnKind, Delta, Diff, Keyspace, RateLimit, Table, TombstoneGc,
    TransactionalMode, cdc,
};
use cql_types::{ComponentOrder, Partitioner, UdtType, WriteTime, length_u32};
use node_env::{ColdCollect as _, ColdFromIter as _};
use system_tables::types::{ClusteringOrder, ColumnRole};
use system_tables::{Change, Group0, system, system_schema};

use crate::annotation_rows::{keyspace_annotation_rows, table_annotation_rows};
use crate::cdc_rows::cdc_rows;
use crate::column_rule_rows::{constraint_rows, ttl_column_rows};
use crate::dependent_rows::{dependent_rows, view_row};
use crate::function_rows::{aggregate_rows, function_rows};
use crate::standby_rows::standby_rows;

/// The entry of `storage_options` that marks a vnode keyspace. Drivers take any `initial_tablets` to mean tablets.
pub(crate) const VNODES: (&str, &str) = ("tablets", "disabled");

/// The key in `extensions` of [`Table::renames`], as an `int`. It is absent until the first rename.
pub(crate) const RENAMES: &str = "messina_renames";

/// The `consistency` of a strongly consistent keyspace; others have none.
pub(crate) const GLOBAL: &str = "global";

/// The rows that make a delta lasting.
pub fn rows_of_delta(delta: &Delta, at: WriteTime) -> Change<Group0> {
    let mut change = Change::new();
    for diff in &delta.keyspaces {
        change.add(keyspace_rows(diff, at));
    }
    for diff in &delta.types {
        change.add(type_rows(diff, at));
    }
    if let Some(diff) = &delta.annotated {
        change.add(keyspace_annotation_rows(diff, at));
        // Nodes of every release give the schema a new version only for a row of `system_schema`.
        if let Some(keyspace) = diff.after().filter(|_| delta.keyspaces.is_empty()) {
            change.add(keyspace_row(keyspace, at));
        }
    }
    for diff in &delta.functions {
        change.add(function_rows(diff, at));
    }
    for diff in &delta.aggregates {
        change.add(aggregate_rows(diff, at));
    }
    for diff in &delta.tables {
        change.add(rows_by_id(diff, at));
        change.add(standby_rows(diff, at));
        match diff {
            Diff::Updated { before, after } if row_keys(before) != row_keys(after) => {
                let (old, new) = (Arc::clone(before), Arc::clone(after));
                change.add(rows_by_name(&Diff::Dropped(old), at.previous()));
                change.add(rows_by_name(&Diff::Created(new), at));
            }
            Diff::Created(_) | Diff::Updated { .. } | Diff::Dropped(_) => {
                change.add(rows_by_name(diff, at));
            }
        }
    }
    change
}

/// The names by which the rows of a table are keyed: its own, and for a materialized view that of its base table.
fn row_keys(table: &Table) -> (&str, Option<&str>) {
    let view = table.view.as_ref().and_then(|view| view.materialized());
    (&table.name, view.map(|view| &*view.base_name))
}

fn rows_by_name(diff: &Diff<Table>, at: WriteTime) -> Change<Group0> {
    table_rows(diff, at).and(dependent_rows(diff, at))
}

/// The rows of a table's tablets, and of the build of a view.
fn rows_by_id(diff: &Diff<Table>, at: WriteTime) -> Change<Group0> {
    let (_, table) = diff.outcome();
    let tablets = system::tablets::Key {
        table_id: table.id.0,
    };
    match diff {
        Diff::Dropped(_) => {
            let mut change = system::tablets::delete_partition(&tablets, at);
            if table.view.is_some() {
                let key = system::messina_view_builds::Key {
                    view_id: table.id.0,
                };
                change.add(system::messina_view_builds::delete_partition(&key, at));
            }
            change
        }
        Diff::Updated { before, after } if before.name != after.name => {
            system::tablets::set_table_name(&tablets, &after.name, at)
        }
        Diff::Created(_) | Diff::Updated { .. } => Change::new(),
    }
}

/// The rows of a keyspace that has only types and tables, such as one of the node's own.
pub fn rows_of_keyspace(keyspace: &Keyspace, at: WriteTime) -> Change<Group0> {
    let mut change = keyspace_row(keyspace, at);
    for ty in keyspace.types.values() {
        change.add(type_row(ty, at));
    }
    for table in keyspace.tables.values() {
        change.add(rows_by_name(&Diff::Created(Arc::clone(table)), at));
    }
    change
}

fn keyspace_rows(diff: &Diff<Keyspace>, at: WriteTime) -> Change<Group0> {
    match diff {
        // Only then is the column deleted, which a node of an earlier release does not know.
        Diff::Updated { before, after }
            if before.leader_data_center.is_some() && after.leader_data_center.is_none() =>
        {
            let key = system_schema::scylla_keyspaces::Key {
                keyspace_name: after.name.to_string(),
            };
            let cleared = system_schema::scylla_keyspaces::clear_leader_data_center(&key, at);
            keyspace_row(after, at).and(cleared)
        }
        Diff::Created(after) | Diff::Updated { after, .. } => keyspace_row(after, at),
        Diff::Dropped(before) => drop_keyspace(&before.name, at),
    }
}

fn keyspace_row(keyspace: &Keyspace, at: WriteTime) -> Change<Group0> {
    let key = system_schema::keyspaces::Key {
        keyspace_name: keyspace.name.to_string(),
    };
    let row = system_schema::keyspaces::Row {
        durable_writes: keyspace.durable_writes,
        next_replication: None,
        replication: keyspace.replication.to_map(),
        replication_v2: None,
    };
    let mut change = system_schema::keyspaces::upsert(&key, &row, at);
    let scylla = system_schema::scylla_keyspaces::Key {
        keyspace_name: keyspace.name.to_string(),
    };
    if keyspace.is_strongly_consistent {
        change.add(system_schema::scylla_keyspaces::set_consistency(
            &scylla, GLOBAL, at,
        ));
    }
    if let Some(name) = keyspace.leader_data_center.as_deref() {
        change.add(system_schema::scylla_keyspaces::set_leader_data_center(
            &scylla, name, at,
        ));
    }
    if keyspace.uses_vnodes() {
        let options = BTreeMap::cold_from_iter([(VNODES.0.to_owned(), VNODES.1.to_owned())]);
        change.add(system_schema::scylla_keyspaces::set_storage_options(
            &scylla, &options, at,
        ));
    } else if let Some(tablets) = keyspace.tablets {
        // A schema takes far fewer than fit, and 0 stands for none.
        let initial = tablets.initial.map_or(0, u32::cast_signed);
        change.add(system_schema::scylla_keyspaces::set_initial_tablets(
            &scylla, initial, at,
        ));
    }
    change
}

/// One deletion of each partition that carries the keyspace's name; tables drop their own rows elsewhere.
fn drop_keyspace(name: &str, at: WriteTime) -> Change<Group0> {
    let keyspace_name = name.to_owned();
    macro_rules! delete {
        ($($table:ident),*) => {{
            let mut change = Change::new();
            $(
                let key = system_schema::$table::Key { keyspace_name: keyspace_name.clone() };
                change.add(system_schema::$table::delete_partition(&key, at));
            )*
            change
        }};
    }
    delete!(
        keyspaces,
        scylla_keyspaces,
        tables,
        scylla_tables,
        columns,
        dropped_columns,
        types
    )
}

fn type_rows(diff: &Diff<UdtType>, at: WriteTime) -> Change<Group0> {
    let key = |ty: &UdtType| system::messina_types::Key {
        keyspace_name: ty.keyspace.to_string(),
        type_name: ty.name.to_string(),
    };
    // Other types have no row there, so that older nodes, which lack the table, can apply what concerns them.
    match diff {
        Diff::Created(after) | Diff::Updated { after, .. } => {
            let mut change = type_row(after, at);
            if after.added > 0 {
                let added = length_u32(after.added).cast_signed();
                change.add(system::messina_types::set_added_fields(
                    &key(after),
                    added,
                    at,
                ));
            }
            change
        }
        Diff::Dropped(before) => {
            let clustering = system_schema::types::Clustering {
                type_name: before.name.to_string(),
            };
            let keyspace_name = before.keyspace.to_string();
            let mut change = system_schema::types::delete_row(
                &system_schema::types::Key { keyspace_name },
                &clustering,
                at,
            );
            if before.added > 0 {
                change.add(system::messina_types::delete_partition(&key(before), at));
            }
            change
        }
    }
}

fn type_row(ty: &UdtType, at: WriteTime) -> Change<Group0> {
    let key = system_schema::types::Key {
        keyspace_name: ty.keyspace.to_string(),
    };
    let row = system_schema::types::Row {
        type_name: ty.name.to_string(),
        field_names: ty.fields.iter().map(|(name, _)| name.to_string()).collect(),
        field_types: ty.fields.iter().map(|(_, ty)| ty.to_string()).collect(),
    };
    system_schema::types::upsert(&key, &row, at)
}

fn table_rows(diff: &Diff<Table>, at: WriteTime) -> Change<Group0> {
    let mut change = cdc_rows(diff, at);
    change.add(constraint_rows(diff, at));
    change.add(ttl_column_rows(diff, at));
    change.add(table_annotation_rows(diff, at));
    // The table of a global index follows from the rows of its index.
    if diff
        .before()
        .or(diff.after())
        .is_some_and(|table| table.is_index())
    {
        return change;
    }
    if let Some(before) = diff.before() {
        let kept: BTreeSet<&str> = diff
            .after()
            .iter()
            .flat_map(|after| after.columns())
            .map(|column| &*column.name)
            .cold_collect();
        for column in before.columns() {
            if !kept.contains(&*column.name) {
                let (key, clustering) = column_clustering(before, &column.name);
                change.add(system_schema::columns::delete_row(&key, &clustering, at));
            }
        }
        change.add(former_dropped_columns(before, diff.after(), at));
        if diff.after().is_none() {
            change.add(drop_table(before, at));
        }
    }
    if let Some(after) = diff.after() {
        change.add(table_row(after, at));
    }
    change
}

fn column_clustering(
    table: &Table,
    column: &str,
) -> (
    system_schema::columns::Key,
    system_schema::columns::Clustering,
) {
    (
        system_schema::columns::Key {
            keyspace_name: table.keyspace.to_string(),
        },
        system_schema::columns::Clustering {
            table_name: table.name.to_string(),
            column_name: column.to_owned(),
        },
    )
}

/// Deletes the rows of dropped columns that have another name now, or whose table is gone.
fn former_dropped_columns(
    before: &Table,
    after: Option<&Arc<Table>>,
    at: WriteTime,
) -> Change<Group0> {
    let key = system_schema::dropped_columns::Key {
        keyspace_name: before.keyspace.to_string(),
    };
    let kept = after.into_iter().flat_map(|after| &after.dropped);
    let kept: BTreeSet<&str> = kept.map(|one| &*one.name).cold_collect();
    let mut change = Change::new();
    for dropped in &before.dropped {
        if !kept.contains(&*dropped.name) {
            let place = system_schema::dropped_columns::Clustering {
                table_name: before.name.to_string(),
                column_name: dropped.name.to_string(),
            };
            change.add(system_schema::dropped_columns::delete_row(&key, &place, at));
        }
    }
    change
}

fn drop_table(table: &Table, at: WriteTime) -> Change<Group0> {
    let keyspace_name = table.keyspace.to_string();
    let table_name = table.name.to_string();
    let mut change = system_schema::tables::delete_row(
        &system_schema::tables::Key {
            keyspace_name: keyspace_name.clone(),
        },
        &system_schema::tables::Clustering {
            table_name: table_name.clone(),
        },
        at,
    );
    change.add(system_schema::scylla_tables::delete_row(
        &system_schema::scylla_tables::Key {
            keyspace_name: keyspace_name.clone(),
        },
        &system_schema::scylla_tables::Clustering {
            table_name: table_name.clone(),
        },
        at,
    ));
    change.add(system::messina_columns::delete_partition(
        &system::messina_columns::Key {
            keyspace_name,
            table_name,
        },
        at,
    ));
    change
}

fn options_row(table: &Table) -> system_schema::tables::Row {
    let options = &table.options;
    let int = |value: u32| match i32::try_from(value) {
        Ok(value) => value,
        Err(_) => {
            unreachable!("option value {value} is out of range and should have failed validation")
        }
    };
    system_schema::tables::Row {
        table_name: table.name.to_string(),
        additional_write_policy: Some(options.additional_write_policy.clone()),
        // As in Cassandra, these are absent unless they differ from the default.
        allow_auto_snapshot: (!options.allow_auto_snapshot).then_some(false),
        cdc: None,
        incremental_backups: (!options.incremental_backups).then_some(false),
        memtable: None,
        bloom_filter_fp_chance: options.bloom_filter_fp_chance,
        caching: options.caching.clone(),
        comment: options.comment.clone(),
        compaction: options.compaction.clone(),
        compression: options.compression.clone(),
        crc_check_chance: options.crc_check_chance,
        dclocal_read_repair_chance: Some(0.0),
        default_time_to_live: int(options.default_time_to_live),
        extensions: BTreeMap::cold_from_iter(
            [
                (CdcOptions::NAME, cdc::to_extension(options.cdc)),
                (RateLimit::NAME, options.rate_limit.to_bytes()),
                (
                    RENAMES,
                    (table.renames > 0).then(|| table.renames.to_be_bytes().to_vec()),
                ),
                (TombstoneGc::NAME, options.tombstone_gc.to_bytes()),
                (
                    TransactionalMode::NAME,
                    options.transactional_mode.to_bytes(),
                ),
                (TransactionalMode::PENDING, options.pending_mode.to_bytes()),
            ]
            .into_iter()
            .filter_map(|(name, bytes)| Some((name.to_owned(), bytes?))),
        ),
        flags: ["compound"]
            .into_iter()
            .chain(table.is_counter().then_some("counter"))
            .map(str::to_owned)
            .collect(),
        gc_grace_seconds: int(options.gc_grace_seconds),
        id: table.id.0,
        max_index_interval: int(options.max_index_interval),
        memtable_flush_period_in_ms: int(options.memtable_flush_period_in_ms),
        min_index_interval: int(options.min_index_interval),
        read_repair: Some(options.read_repair.clone()),
        read_repair_chance: Some(0.0),
        speculative_retry: options.speculative_retry.clone(),
    }
}

fn table_row(table: &Table, at: WriteTime) -> Change<Group0> {
    let keyspace_name = table.keyspace.to_string();
    let options = &table.options;
    let key = system_schema::tables::Key {
        keyspace_name: keyspace_name.clone(),
    };
    let row = options_row(table);
    let mut change = match view_row(table, &row, at) {
        Some(view) => view,
        // Replicas store none of its columns.
        None if table.is_cdc_log() => system_schema::tables::upsert(&key, &row, at),
        None => {
            let mut change = system_schema::tables::upsert(&key, &row, at);
            change.add(number_rows(table, at));
            change
        }
    };
    let scylla_key = system_schema::scylla_tables::Key {
        keyspace_name: keyspace_name.clone(),
    };
    let more = system_schema::scylla_tables::Row {
        version: Some(table.version),
        cdc: options.cdc.enabled.then(|| options.cdc.entries().collect()),
        committed_by_group0: Some(true),
        // As the ecosystem has it, what is usual is absent.
        partitioner: match table.partitioner {
            Partitioner::Murmur3 => None,
            _ if table.is_cdc_log() => Some(Partitioner::CDC_CLASS.to_owned()),
            other @ Partitioner::FixedShard => Some(other.class().to_owned()),
        },
        large_data_guardrails_enabled: options.large_data_guardrails_enabled.then_some(true),
        tablets: Some(options.tablets.to_map()).filter(|map| !map.is_empty()),
        ..system_schema::scylla_tables::Row::new(table.name.to_string())
    };
    change.add(system_schema::scylla_tables::upsert(&scylla_key, &more, at));
    for column in table.columns() {
        change.add(column_row(table, column, at));
    }
    for dropped in &table.dropped {
        let key = system_schema::dropped_columns::Key {
            keyspace_name: keyspace_name.clone(),
        };
        let row = system_schema::dropped_columns::Row {
            table_name: table.name.to_string(),
            column_name: dropped.name.to_string(),
            dropped_time: dropped.dropped_at.into(),
            r#type: dropped.ty.to_string(),
            kind: Some(role_of(dropped.kind)),
        };
        change.add(system_schema::dropped_columns::upsert(&key, &row, at));
    }
    change
}

/// A column's role in the key, as the tables of columns record it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ColumnPart {
    /// Of the key, static or regular.
    pub role: ColumnRole,
    /// The order of a clustering column.
    pub order: ClusteringOrder,
    /// Its place in the key; -1 for other columns.
    pub position: i32,
}

impl ColumnPart {
    /// The part of a column.
    #[must_use]
    pub fn of(column: &Column) -> Self {
        let position = i32::from(column.position);
        let (order, position) = match (column.kind, column.order) {
            (ColumnKind::PartitionKey, _) => (ClusteringOrder::None, position),
            (ColumnKind::Clustering, ComponentOrder::Asc) => (ClusteringOrder::Asc, position),
            (ColumnKind::Clustering, ComponentOrder::Desc) => (ClusteringOrder::Desc, position),
            (ColumnKind::Static | ColumnKind::Regular, _) => (ClusteringOrder::None, -1),
        };
        Self {
            role: role_of(column.kind),
            order,
            position,
        }
    }
}

fn role_of(kind: ColumnKind) -> ColumnRole {
    match kind {
        ColumnKind::PartitionKey => ColumnRole::PartitionKey,
        ColumnKind::Clustering => ColumnRole::Clustering,
        ColumnKind::Static => ColumnRole::Static,
        ColumnKind::Regular => ColumnRole::Regular,
    }
}

fn column_row(table: &Table, column: &Column, at: WriteTime) -> Change<Group0> {
    let (key, names) = column_clustering(table, &column.name);
    let part = ColumnPart::of(column);
    let row = system_schema::columns::Row {
        table_name: names.table_name,
        column_name: names.column_name,
        clustering_order: part.order,
        column_name_bytes: column.name.as_bytes().to_vec(),
        kind: part.role,
        position: part.position,
        r#type: column.ty.to_string(),
    };
    system_schema::columns::upsert(&key, &row, at)
}

/// The numbers under which columns are stored: those in use; the next one says which were given before.
fn number_rows(table: &Table, at: WriteTime) -> Change<Group0> {
    let key = system::messina_columns::Key {
        keyspace_name: table.keyspace.to_string(),
        table_name: table.name.to_string(),
    };
    let mut change =
        system::messina_columns::set_next_number(&key, i32::from(table.next_column()), at);
    let mut rows = BTreeMap::new();
    for column in &table.dropped {
        let row = (&column.name, true, Some(column.dropped_at));
        rows.insert(column.number, row);
    }
    // A column that was added again has the number that it had.
    for column in table.statics().iter().chain(table.regulars()) {
        rows.insert(column.number, (&column.name, false, column.void_until));
    }
    for (number, (name, retired, void_until)) in rows {
        let row = system::messina_columns::Row {
            number: i32::from(number.0),
            column_name: name.to_string(),
            retired,
            void_until: void_until.map(|time| time.0),
        };
        change.add(system::messina_columns::upsert(&key, &row, at));
    }
    change
}
