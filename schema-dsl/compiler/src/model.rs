//! The semantic model of the files: tables, types and keyspaces with all names resolved and all numbers given.

mod annotations;
mod derived;
mod functions;
mod statements;
mod types;

use std::collections::BTreeMap;
use std::fmt;

use md5::{Digest as _, Md5};

use crate::ast::{Order, Role};
use crate::diagnostic::Diagnostic;
use crate::names;
use crate::options::Options;
use crate::source::Span;

pub use annotations::{Annotated, AnnotationKind, Annotations};
pub use derived::{Condition, Constraint, Index, IndexPart, Mask, View, ViewColumn};
pub use functions::{Aggregate, Function, FunctionKind, Scalar};
pub use statements::{Parameter, Statement};
pub use types::{Form, Native, Type};

/// Everything that the files of a run declare, in the order in which they declare it.
#[derive(Clone, Debug, Default)]
pub struct Model {
    /// Keyspaces.
    pub keyspaces: Vec<Keyspace>,
    /// User-defined types of CQL, each behind those that it uses.
    pub user_types: Vec<Fields>,
    /// Tuples with named fields.
    pub tuples: Vec<Fields>,
    /// Enums.
    pub enums: Vec<Enum>,
    /// Tables.
    pub tables: Vec<Table>,
    /// Materialized views.
    pub views: Vec<View>,
    /// Functions, and behind them aggregates.
    pub functions: Vec<Function>,
    /// Named CQL statements.
    pub statements: Vec<Statement>,
    /// Comments and security labels.
    pub annotations: Annotations,
    /// Tables that once were.
    pub retired_tables: Vec<RetiredTable>,
    /// Names in keyspaces of applications that CQL tells apart and Rust does not. Only generating Rust fails on them.
    pub(crate) rust_collisions: Vec<Diagnostic>,
}

/// A keyspace.
#[derive(Clone, Debug)]
pub struct Keyspace {
    /// Name in CQL, without quotes.
    pub name: String,
    /// Its documentation.
    pub doc: String,
    /// The class and its parameters, as CQL's replication map.
    pub replication: BTreeMap<String, String>,
    /// Are its writes logged?
    pub durable_writes: bool,
    /// CQL's `tablets` map, with `enabled` and `initial`; empty if it is not written.
    pub tablets: BTreeMap<String, String>,
    /// Is its `consistency` `global`?
    pub is_strongly_consistent: bool,
    /// The data center that it prefers for its Raft leaders.
    pub leader_data_center: Option<String>,
    /// Its name in the text.
    pub span: Span,
}

impl Keyspace {
    /// Are its tablets switched off?
    pub fn uses_vnodes(&self) -> bool {
        self.tablets.get("enabled").is_some_and(|on| on == "false")
    }

    /// Could an application create it? Only nodes have keyspaces that are not replicated.
    pub fn is_application(&self) -> bool {
        let class = self.replication.get("class");
        class.is_none_or(|class| names::short_class(class) != "LocalStrategy")
    }
}

/// Where a table lives, which decides who may write it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Home {
    /// On each node, with content of its own.
    Local,
    /// On each shard of each node.
    ShardLocal,
    /// On each node, with content that all agree on.
    Group0,
    /// In a replicated keyspace.
    Distributed,
    /// Nowhere: made when it is read.
    Virtual,
}

impl Home {
    /// All of them.
    pub const ALL: [Self; 5] = [
        Self::Local,
        Self::ShardLocal,
        Self::Group0,
        Self::Distributed,
        Self::Virtual,
    ];

    /// As the language writes it.
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::ShardLocal => "shard_local",
            Self::Group0 => "group0",
            Self::Distributed => "distributed",
            Self::Virtual => "virtual",
        }
    }
}

/// How the keys of a table become tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Partitioner {
    /// By a hash; that of all tables that say nothing else.
    #[default]
    Murmur3,
    /// By the shard that the key names, then a hash.
    FixedShard,
}

impl Partitioner {
    /// All of them.
    pub const ALL: [Self; 2] = [Self::Murmur3, Self::FixedShard];

    /// As the language writes it.
    pub fn class(self) -> &'static str {
        match self {
            Self::Murmur3 => "org.apache.cassandra.dht.Murmur3Partitioner",
            Self::FixedShard => "com.scylladb.dht.FixedShardPartitioner",
        }
    }
}

/// The id of a table, a UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableId(pub u128);

impl TableId {
    /// The ecosystem's rule: the name-based UUID (version 3) of the keyspace's name followed by the table's.
    pub fn of(keyspace: &str, name: &str) -> Self {
        let mut hash = Md5::new();
        hash.update(keyspace.as_bytes());
        hash.update(name.as_bytes());
        let bytes: [u8; 16] = hash.finalize().into();
        let bits = u128::from_be_bytes(bytes);
        let version = (bits & !(0xf_u128 << 76)) | (3_u128 << 76);
        Self((version & !(0b11_u128 << 62)) | (0b10_u128 << 62))
    }

    /// Reads `xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx`.
    pub fn parse(text: &str) -> Option<Self> {
        let groups: Vec<&str> = text.split('-').collect();
        let lengths: Vec<usize> = groups.iter().map(|group| group.len()).collect();
        if lengths != [8, 4, 4, 4, 12] {
            return None;
        }
        u128::from_str_radix(&groups.concat(), 16).ok().map(Self)
    }
}

impl fmt::Display for TableId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = format!("{:032x}", self.0);
        let part = |from: usize, to: usize| hex.get(from..to).unwrap_or("").to_owned();
        write!(
            f,
            "{}-{}-{}-{}-{}",
            part(0, 8),
            part(8, 12),
            part(12, 16),
            part(16, 20),
            part(20, 32)
        )
    }
}

/// A table.
#[derive(Clone, Debug)]
pub struct Table {
    /// The keyspace's name in CQL.
    pub keyspace: String,
    /// Name in CQL, without quotes.
    pub name: String,
    /// Its documentation; also its comment in CQL.
    pub doc: String,
    /// Written in the description, or made of keyspace and name.
    pub id: TableId,
    /// Where it lives.
    pub home: Home,
    /// Does the cluster choose its id, since the text has neither `home` nor `id`?
    pub cluster_chooses_id: bool,
    /// The number under which a node stores it, where its home has such numbers.
    pub space: Option<u32>,
    /// The version that introduced it, from 1.
    pub since: u32,
    /// All columns in the order of the text, retired ones included.
    pub columns: Vec<Column>,
    /// Its secondary indexes.
    pub indexes: Vec<Index>,
    /// Properties other than the comment.
    pub options: Options,
    /// How its keys become tokens.
    pub partitioner: Partitioner,
    /// Whether superusers may write to it with CQL, although it is a system table.
    pub is_writable: bool,
    /// Whether its rows are stored in the companion spaces of other tables, so that no schema lists it.
    pub is_companion: bool,
    /// What it was called before, by `@renamed_from`.
    pub former_names: Vec<String>,
    /// Its name in the text.
    pub span: Span,
}

impl Table {
    /// `keyspace.name`
    pub fn full_name(&self) -> String {
        format!("{}.{}", self.keyspace, self.name)
    }

    /// The columns of one role, in the order of the text.
    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &Column> {
        self.columns
            .iter()
            .filter(move |column| column.role == role)
    }

    /// Is there such a column?
    pub fn has(&self, role: Role) -> bool {
        self.with_role(role).next().is_some()
    }

    /// Is it a table of counters?
    pub fn has_counters(&self) -> bool {
        let is_counter = |column: &Column| column.ty == Type::Native(Native::Counter);
        self.columns
            .iter()
            .any(|column| column.role != Role::Retired && is_counter(column))
    }

    /// Is any of its columns marked `@extension`?
    pub fn has_extensions(&self) -> bool {
        self.columns.iter().any(|column| column.is_extension)
    }

    /// The table as its generated `Row` and `Static` show it.
    pub(crate) fn without_extensions(&self) -> Self {
        let mut table = self.clone();
        table.columns.retain(|column| !column.is_extension);
        table
    }

    /// The column that an older version has under that name, even if it is retired.
    pub(crate) fn column_once_called(&self, name: &str) -> Option<&Column> {
        self.columns
            .iter()
            .find(|column| column.name == name || column.former_names.iter().any(|one| one == name))
    }

    /// The column of that name, unless it is retired.
    pub fn column(&self, name: &str) -> Option<&Column> {
        self.columns
            .iter()
            .find(|column| column.name == name && column.role != Role::Retired)
    }
}

/// A column.
#[derive(Clone, Debug)]
pub struct Column {
    /// Its name in CQL.
    pub name: String,
    /// Its part in the table: key, clustering, static, regular or retired.
    pub role: Role,
    /// The type of its cells.
    pub ty: Type,
    /// May its value be absent?
    pub optional: bool,
    /// The direction of a clustering column.
    pub order: Order,
    /// Are its values left out of what a node keeps in memory?
    pub on_disk: bool,
    /// Is it marked `@extension`, which keeps it out of the generated `Row` and `Static`?
    pub is_extension: bool,
    /// What hides its values from roles without `UNMASK`.
    pub mask: Option<Mask>,
    /// What written values must satisfy.
    pub constraints: Vec<Constraint>,
    /// Does it say when its row expires?
    pub is_ttl: bool,
    /// What it was called before, by `@renamed_from`.
    pub former_names: Vec<String>,
    /// The version that introduced it.
    pub since: u32,
    /// Under which number values are stored; columns of the key have none.
    ///
    /// Numbers are given in the order of the text, columns of an older version first.
    pub number: Option<u16>,
    /// Its documentation.
    pub doc: String,
    /// Its name in the text.
    pub span: Span,
}

/// A tuple with named fields or a user-defined type.
#[derive(Clone, Debug)]
pub struct Fields {
    /// The keyspace of a user-defined type.
    pub keyspace: Option<String>,
    /// Name in CQL, or in Rust for a tuple.
    pub name: String,
    /// Its documentation.
    pub doc: String,
    /// The fields.
    pub fields: Vec<Field>,
    /// Its name in the text.
    pub span: Span,
}

/// A field.
#[derive(Clone, Debug)]
pub struct Field {
    /// Name in CQL, without quotes.
    pub name: String,
    /// The type of its values.
    pub ty: Type,
    /// Is it a collection that CQL declares without `frozen`? Its values are stored whole all the same.
    pub is_unfrozen: bool,
    /// May its value be absent?
    pub optional: bool,
    /// Its documentation.
    pub doc: String,
    /// Its name in the text.
    pub span: Span,
}

/// An enum.
#[derive(Clone, Debug)]
pub struct Enum {
    /// Name in Rust.
    pub name: String,
    /// Its documentation.
    pub doc: String,
    /// The type in which values are stored: text, ascii, or an integer.
    pub base: Native,
    /// Every value, with what is stored for it.
    pub values: Vec<EnumValue>,
    /// Values that once were.
    pub retired: Vec<EnumValue>,
    /// Its name in the text.
    pub span: Span,
}

/// A value of an enum.
#[derive(Clone, Debug)]
pub struct EnumValue {
    /// Name in Rust.
    pub name: String,
    /// The stored value.
    pub stored: Stored,
    /// Its documentation.
    pub doc: String,
    /// Its name in the text.
    pub span: Span,
}

/// The stored form of an enum's value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stored {
    /// A text.
    Text(String),
    /// A number.
    Number(i64),
}

impl fmt::Display for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Number(number) => write!(f, "{number}"),
        }
    }
}

/// A table that once was.
#[derive(Clone, Debug)]
pub struct RetiredTable {
    /// The keyspace's name in CQL.
    pub keyspace: String,
    /// Name in CQL, which stays taken.
    pub name: String,
    /// Its name in the text.
    pub span: Span,
}

impl Model {
    /// The keyspace of that name.
    pub fn keyspace(&self, name: &str) -> Option<&Keyspace> {
        self.keyspaces.iter().find(|keyspace| keyspace.name == name)
    }

    /// The table of that name.
    pub fn table(&self, keyspace: &str, name: &str) -> Option<&Table> {
        self.tables
            .iter()
            .find(|table| table.keyspace == keyspace && table.name == name)
    }

    /// The table that an older version has under that name.
    pub(crate) fn table_once_called(&self, keyspace: &str, name: &str) -> Option<&Table> {
        self.tables.iter().find(|table| {
            table.keyspace == keyspace
                && (table.name == name || table.former_names.iter().any(|one| one == name))
        })
    }

    /// Is the table strongly consistent, by its own option or by that of its keyspace?
    pub fn is_strongly_consistent(&self, table: &Table) -> bool {
        let keyspace = self.keyspace(&table.keyspace);
        table.options.transactional_mode().is_some()
            || keyspace.is_some_and(|keyspace| keyspace.is_strongly_consistent)
    }

    /// A view as readers see it.
    pub fn view_as_table(&self, view: &View) -> Option<Table> {
        let base = self.table(&view.keyspace, &view.base)?;
        let named = view.columns.iter().filter_map(|column| {
            let source = base.column(&column.name)?;
            let optional = source.optional && !column.role.is_key();
            Some(Column {
                role: column.role,
                optional,
                is_extension: source.is_extension && !column.role.is_key(),
                ..source.clone()
            })
        });
        let is_named = |column: &Column| view.columns.iter().any(|named| named.name == column.name);
        let others = base
            .with_role(Role::Regular)
            .filter(|column| view.has_all_columns && !is_named(column));
        Some(Table {
            name: view.name.clone(),
            doc: view.doc.clone(),
            span: view.span,
            former_names: Vec::new(),
            columns: named.chain(others.cloned()).collect(),
            ..base.clone()
        })
    }

    /// The tuple of that name.
    pub fn tuple(&self, name: &str) -> Option<&Fields> {
        self.tuples.iter().find(|tuple| tuple.name == name)
    }

    /// The enum of that name.
    pub fn enumeration(&self, name: &str) -> Option<&Enum> {
        self.enums
            .iter()
            .find(|enumeration| enumeration.name == name)
    }

    /// The user-defined type of that name.
    pub fn user_type(&self, keyspace: &str, name: &str) -> Option<&Fields> {
        self.user_types
            .iter()
            .find(|ty| ty.keyspace.as_deref() == Some(keyspace) && ty.name == name)
    }

    /// Types as they tell overloaded functions apart, for which `frozen` does not count.
    pub fn signature<'a>(&self, types: impl IntoIterator<Item = &'a Type>) -> String {
        let texts = types.into_iter().map(|ty| {
            let text = self.cql_type(ty);
            let thawed = text
                .strip_prefix("frozen<")
                .and_then(|rest| rest.strip_suffix('>'));
            thawed.unwrap_or(&text).to_owned()
        });
        Vec::from_iter(texts).join(", ")
    }

    /// The functions and aggregates of that name.
    pub fn functions_named(&self, keyspace: &str, name: &str) -> impl Iterator<Item = &Function> {
        self.functions
            .iter()
            .filter(move |one| one.keyspace == keyspace && one.name == name)
    }

    /// The type as `system_schema` shows it: tuples by their fields, enums by what is stored.
    pub fn cql_type(&self, ty: &Type) -> String {
        let wrap = |text: String, form: Form| match form {
            Form::Frozen => format!("frozen<{text}>"),
            Form::Cells => text,
        };
        let tuple = |elements: Vec<String>| format!("frozen<tuple<{}>>", elements.join(", "));
        match ty {
            Type::Native(native) => native.name().to_owned(),
            Type::List(element, form) => wrap(format!("list<{}>", self.cql_type(element)), *form),
            Type::Set(element, form) => wrap(format!("set<{}>", self.cql_type(element)), *form),
            Type::Map(key, value, form) => wrap(
                format!("map<{}, {}>", self.cql_type(key), self.cql_type(value)),
                *form,
            ),
            Type::Tuple(elements) => tuple(
                elements
                    .iter()
                    .map(|element| self.cql_type(element))
                    .collect(),
            ),
            Type::Vector(element, dimensions) => {
                format!("vector<{}, {dimensions}>", self.cql_type(element))
            }
            Type::Record(name) => match self.tuple(name) {
                Some(record) => tuple(
                    record
                        .fields
                        .iter()
                        .map(|field| self.cql_type(&field.ty))
                        .collect(),
                ),
                None => name.clone(),
            },
            Type::User { name, form, .. } => wrap(names::cql(name), *form),
            Type::Enum(name) => self
                .enumeration(name)
                .map_or("text", |found| found.base.name())
                .to_owned(),
            Type::Unknown => "unknown".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_follow_the_ecosystem_s_rule() {
        let id = |keyspace, name| TableId::of(keyspace, name).to_string();
        assert_eq!(
            id("system", "local"),
            "7ad54392-bcdd-35a6-8417-4e047860b377"
        );
        assert_eq!(
            id("system_schema", "keyspaces"),
            "abac5682-dea6-31c5-b535-b3d6cffd0fb6"
        );
        assert_eq!(
            id("system_schema", "columns"),
            "24101c25-a2ae-3af7-87c1-b40ee1aca33f"
        );
        let local = TableId::of("system", "local");
        assert_eq!(TableId::parse(&local.to_string()), Some(local));
        assert_eq!(TableId::parse("7ad54392"), None);
    }
}
