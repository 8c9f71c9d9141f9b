//! Some keyspaces of a cluster at one moment: their definitions, and the IDs by which tables and columns are stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_client::described::statements;
use cql_client::{quote_identifier, quote_table};
use cql_schema::TransactionalMode;
use cql_types::{CqlType, UdtType, Uuid, parse_type};
use schema_plan::ast::{Order, Role};
use schema_plan::definition::{Schema, Table, Type};
use schema_plan::plan::{Live, Product, Server};
use schema_plan::{Severity, Sources, codes};
use scylla::value::{CqlTimestamp, CqlValue};

use super::node::{self, Node, unless_refused};
use crate::error::{Error, excerpt};
use crate::migrate::booleans::with_quoted_names;
use crate::migrate::schema::{Described, is_internal, is_standby_positions};
use crate::request::ReadError;
use crate::source::{Cluster, Extensions};
use crate::table::{self, Kind};

/// How often a schema may change while it is read.
const READS_MAX: u32 = 5;

/// What `DESCRIBE` does not tell of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StoredTable {
    pub(super) keyspace: String,
    pub(super) name: String,
    pub(super) id: String,
    /// Its `CREATE TABLE`.
    pub(super) statement: String,
    pub(super) cdc: Option<Vec<u8>>,
    pub(super) renames: u32,
    pub(super) is_converting: bool,
    /// The millisecond of the last drop of a column, by its name, even if it was added again.
    pub(super) dropped: BTreeMap<String, i64>,
    /// Messina's numbers of the static and regular columns. Release 0.5 does not show them to every role.
    pub(super) column_numbers: BTreeMap<String, i32>,
    /// The microsecond of the last drop of a column, by its number.
    pub(super) void_until: BTreeMap<i32, i64>,
    /// Messina's numbers of the indexes, if the role may read them.
    pub(super) index_numbers: BTreeMap<String, i32>,
}

/// The last microsecond of a millisecond.
pub(super) const fn end_of(millis: i64) -> i64 {
    millis.saturating_mul(1_000).saturating_add(999)
}

impl StoredTable {
    pub(super) fn quoted(&self) -> String {
        quote_table(&self.keyspace, &self.name)
    }

    pub(super) fn is_among(&self, names: &[String]) -> bool {
        names.contains(&format!("{}.{}", self.keyspace, self.name))
    }

    pub(super) fn dropped_until(&self) -> i64 {
        self.dropped
            .values()
            .max()
            .map_or(i64::MIN, |ms| end_of(*ms))
    }
}

/// All that is read. It is equal for equal definitions.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) script: String,
    /// The description of each keyspace that exists, without its contents.
    pub(super) keyspaces: BTreeMap<String, String>,
    pub(super) tables: Vec<StoredTable>,
}

/// The statements of a description, as the planner reads them.
pub(super) fn script(described: &Described, product: Product) -> String {
    let rows = described.iter().filter(|row| !is_internal(&row.2));
    let all = rows.flat_map(|row| statements(row.3.as_deref().unwrap_or_default()));
    String::from_iter(all.map(|statement| match product {
        Product::Cassandra => with_quoted_names(&statement) + "\n",
        Product::Messina | Product::OlderMessina | Product::Scylla => statement + "\n",
    }))
}

/// The schema of a script, and a text for each statement that the planner cannot read.
pub(super) fn parse(script: String) -> (Live, Vec<String>) {
    let (mut live, diagnostics) = Live::read(Sources::new().add("", ""), script);
    let skipped = diagnostics
        .iter()
        .filter(|one| one.severity == Severity::Error || one.code == codes::S0004);
    let unread = Vec::from_iter(skipped.map(|one| {
        let before = live.script.get(..one.primary.span.start as usize);
        let start = before.and_then(|before| before.rfind(";\n"));
        let statement = live.script.get(start.map_or(0, |at| at + 2)..);
        let head = statement.and_then(|text| text.lines().next());
        format!("{}: {}", excerpt(head.unwrap_or_default()), one.message)
    }));
    for table in &mut live.schema.tables {
        table.comment.truncate(without_marker(&table.comment).len());
    }
    (live, unread)
}

/// A restore marks its table at the end of the comment, and a copy of that mark would begin a restore on the target.
fn without_marker(comment: &str) -> &str {
    let is_marked = [" from a backup]", " ranges done]"].map(|end| comment.ends_with(end));
    let split = comment.rsplit_once("[restoring ");
    let split = split.filter(|_| is_marked.contains(&true));
    split.map_or(comment, |(own, _)| own)
}

impl Stored {
    async fn read(
        node: &Node<'_>,
        keyspaces: &[String],
        product: Product,
    ) -> Result<Self, ReadError> {
        let (mut stored, mut tables) = (Self::default(), BTreeMap::new());
        let existing = node.keyspaces().await?;
        for keyspace in keyspaces.iter().filter(|name| existing.contains(*name)) {
            let mut own = read_tables(node, keyspace).await?;
            let name = quote_identifier(keyspace);
            let describe = format!("DESCRIBE KEYSPACE {name} WITH INTERNALS");
            let described: Described = node.rows(&describe).await?;
            stored.script += &script(&described, product);
            for (_, kind, name, text) in described {
                let text = text.unwrap_or_default();
                if kind == "keyspace" {
                    stored.keyspaces.insert(keyspace.clone(), text);
                } else if let Some(table) = own.get_mut(name.trim_matches('"'))
                    && kind == "table"
                {
                    table.statement = text;
                }
            }
            let own = own.into_iter();
            tables.extend(own.map(|(name, table)| ((keyspace.clone(), name), table)));
        }
        if matches!(product, Product::Messina | Product::OlderMessina) {
            add_numbers(node, &mut tables).await?;
        }
        stored.tables = tables.into_values().collect();
        Ok(stored)
    }
}

async fn read_tables(
    node: &Node<'_>,
    keyspace: &str,
) -> Result<BTreeMap<String, StoredTable>, ReadError> {
    let columns = "table_name, id, comment, extensions";
    let rows: Vec<(String, CqlValue, Option<String>, Option<Extensions>)> =
        node.schema_rows(columns, "tables", keyspace).await?;
    let mut tables = BTreeMap::new();
    for (name, id, comment, extensions) in rows {
        if is_internal(&name) || is_standby_positions(&name, comment.as_deref()) {
            continue;
        }
        let mut extensions = extensions.unwrap_or_default();
        let renames = extensions.get("messina_renames");
        let renames = renames.and_then(|bytes| bytes.first_chunk());
        let table = StoredTable {
            keyspace: keyspace.to_owned(),
            name: name.clone(),
            id: id.as_uuid().unwrap_or_default().to_string(),
            renames: renames.map_or(0, |bytes| u32::from_be_bytes(*bytes)),
            is_converting: extensions.contains_key(TransactionalMode::PENDING),
            cdc: extensions.remove("cdc"),
            ..StoredTable::default()
        };
        tables.insert(name, table);
    }
    let columns = "table_name, column_name, dropped_time";
    let rows: Vec<(String, String, CqlTimestamp)> = node
        .schema_rows(columns, "dropped_columns", keyspace)
        .await?;
    for (table, column, time) in rows {
        if let Some(table) = tables.get_mut(&table) {
            table.dropped.insert(column, time.0);
        }
    }
    Ok(tables)
}

/// A partition that has only its static cells gives a row of nulls.
type NumberRow = (
    String,
    String,
    Option<i32>,
    Option<String>,
    Option<bool>,
    Option<i64>,
);

async fn add_numbers(
    node: &Node<'_>,
    tables: &mut BTreeMap<(String, String), StoredTable>,
) -> Result<(), ReadError> {
    let query = "SELECT keyspace_name, table_name, number, column_name, retired, void_until FROM system.messina_columns";
    let rows: Option<Vec<NumberRow>> = unless_refused(node.rows(query).await)?;
    for (keyspace, name, number, column, is_retired, void_until) in rows.unwrap_or_default() {
        if let (Some(table), Some(number)) = (tables.get_mut(&(keyspace, name)), number) {
            let column = column.filter(|_| is_retired != Some(true));
            table.column_numbers.extend(column.zip(Some(number)));
            table.void_until.extend(Some(number).zip(void_until));
        }
    }
    let query = "SELECT keyspace_name, table_name, index_name, number FROM system.messina_indexes";
    let rows = node.rows::<(String, String, Option<String>, Option<i32>)>(query);
    for (keyspace, name, index, number) in unless_refused(rows.await)?.unwrap_or_default() {
        if let Some(table) = tables.get_mut(&(keyspace, name)) {
            table.index_numbers.extend(index.zip(number));
        }
    }
    Ok(())
}

/// Reads what the cluster has had at some moment of this call, and a version of the schema that is not newer.
pub(super) async fn read(
    cluster: &Cluster,
    keyspaces: &[String],
    product: Product,
) -> Result<(Stored, Uuid), ReadError> {
    let mut previous = None;
    for _ in 0..READS_MAX {
        let (node, version) = if product == Product::OlderMessina {
            Node::newest(cluster).await?
        } else {
            let node = Node::any(cluster).await?;
            let version = node.schema_version().await?;
            (node, version)
        };
        let is_unchanged = async || {
            if product == Product::Messina {
                node.has_version(version).await
            } else {
                Ok(node.schema_version().await? == version)
            }
        };
        // The first check brings the node up to date.
        let was_newest = is_unchanged().await?;
        let stored = Stored::read(&node, keyspaces, product).await?;
        // Other keyspaces may change all the time.
        if previous.as_ref() == Some(&stored) || was_newest && is_unchanged().await? {
            return Ok((stored, version));
        }
        previous = Some(stored);
    }
    let error: Error = cluster.blame(&"the schema keeps changing while it is read");
    Err(error.into())
}

pub(super) struct Snapshot {
    pub(super) stored: Stored,
    pub(super) live: Live,
    /// The statements that the planner cannot read, each with the cause.
    pub(super) unread: Vec<String>,
    pub(super) server: Server,
    pub(super) version: Uuid,
}

impl Snapshot {
    pub(super) fn new(stored: Stored, server: Server, version: Uuid) -> Self {
        let (live, unread) = parse(stored.script.clone());
        Self {
            stored,
            live,
            unread,
            server,
            version,
        }
    }

    pub(super) async fn load(cluster: &Cluster, keyspaces: &[String]) -> Result<Self, ReadError> {
        let server = node::server(cluster).await?;
        let (stored, version) = read(cluster, keyspaces, server.product).await?;
        Ok(Self::new(stored, server, version))
    }

    pub(super) fn with_id(&self, id: &str) -> Option<&StoredTable> {
        self.stored.tables.iter().find(|table| table.id == id)
    }

    /// The table that has the name of `other`.
    pub(super) fn namesake(&self, other: &StoredTable) -> Option<&StoredTable> {
        let mut tables = self.stored.tables.iter();
        tables.find(|table| table.name == other.name && table.keyspace == other.keyspace)
    }

    /// `None` if the planner cannot read the table, as with Cassandra's `COMPACT STORAGE`.
    pub(super) fn side<'a>(&'a self, stored: &'a StoredTable) -> Option<Side<'a>> {
        let schema = &self.live.schema;
        Some(Side {
            stored,
            table: schema.table(&stored.keyspace, &stored.name)?,
            schema,
        })
    }
}

pub(super) fn is_strong(schema: &Schema, table: &Table) -> bool {
    let keyspace = schema.keyspace(&table.keyspace);
    table.options.transactional_mode().is_some()
        || keyspace.is_some_and(|keyspace| keyspace.is_strongly_consistent)
}

/// A table on one cluster.
#[derive(Clone, Copy)]
pub(super) struct Side<'a> {
    pub(super) stored: &'a StoredTable,
    pub(super) table: &'a Table,
    pub(super) schema: &'a Schema,
}

impl Side<'_> {
    pub(super) fn is_strong(&self) -> bool {
        is_strong(self.schema, self.table)
    }

    /// What [`table::Table::load`] would give.
    pub(super) fn columns(&self) -> table::Table {
        let mut values = Vec::from_iter(self.table.values());
        values.sort_by_key(|column| &column.name);
        let columns = self.table.key().chain(values).map(|column| {
            let ty = self.cql_type(&column.ty);
            table::Column {
                name: column.name.clone(),
                kind: match column.role {
                    Role::Partition => Kind::Partition,
                    Role::Clustering => Kind::Clustering,
                    Role::Static => Kind::Static,
                    Role::Regular | Role::Retired => Kind::Regular,
                },
                is_descending: column.order == Order::Descending,
                is_multi_cell: ty.is_multi_cell() && *column.ty.thawed() == column.ty,
                ty,
                skips_null: false,
            }
        });
        table::Table {
            keyspace: self.table.keyspace.clone(),
            name: self.table.name.clone(),
            columns: columns.collect(),
        }
    }

    /// As in the protocol, nothing is frozen.
    fn cql_type(&self, ty: &Type) -> CqlType {
        let (part, frozen) = (|ty| Arc::new(self.cql_type(ty)), false);
        match ty.thawed() {
            Type::Composed(name, parts) => match (name.as_str(), parts.as_slice()) {
                ("list", [element]) => CqlType::List {
                    element: part(element),
                    frozen,
                },
                ("set", [element]) => CqlType::Set {
                    element: part(element),
                    frozen,
                },
                ("map", [key, value]) => CqlType::Map {
                    key: part(key),
                    value: part(value),
                    frozen,
                },
                ("vector", [element, Type::Literal(dimensions)]) => CqlType::Vector {
                    element: part(element),
                    dimensions: dimensions.parse().unwrap_or_default(),
                },
                _ => CqlType::Tuple(parts.iter().map(|ty| self.cql_type(ty)).collect()),
            },
            Type::Named(name) => match self.schema.user_type(&self.table.keyspace, name) {
                Some(ty) => CqlType::Udt {
                    def: Arc::new(UdtType {
                        keyspace: ty.keyspace.as_str().into(),
                        name: ty.name.as_str().into(),
                        fields: (ty.fields.iter())
                            .map(|field| (field.name.as_str().into(), self.cql_type(&field.ty)))
                            .collect(),
                        added: 0,
                    }),
                    frozen,
                },
                None => parse_type(name, &|_| None).unwrap_or(CqlType::Blob),
            },
            Type::Literal(_) => CqlType::Blob,
        }
    }
}
