//! The schema change that a DDL statement requests, before validation.
//!
//! Types and option values are text: they mean something only together with the schema they are
//! applied to, and a change may be applied again to a newer one.

use cql_types::{ComponentOrder, TableId, WriteTime};

use crate::annotation::AnnotationKind;
use crate::column::ColumnId;
use crate::constraint::Constraint;
use crate::index::IndexTarget;
use crate::mask::Mask;

/// A schema change.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// CREATE KEYSPACE.
    CreateKeyspace(CreateKeyspace),
    /// ALTER KEYSPACE.
    AlterKeyspace(AlterKeyspace),
    /// DROP KEYSPACE.
    DropKeyspace(DropKeyspace),
    /// CREATE TABLE.
    CreateTable(CreateTable),
    /// ALTER TABLE.
    AlterTable(AlterTable),
    /// DROP TABLE.
    DropTable(DropTable),
    /// CREATE TYPE.
    CreateType(CreateType),
    /// ALTER TYPE.
    AlterType(AlterType),
    /// DROP TYPE.
    DropType(DropType),
    /// CREATE INDEX.
    CreateIndex(CreateIndex),
    /// DROP INDEX.
    DropIndex(DropIndex),
    /// CREATE MATERIALIZED VIEW.
    CreateView(CreateView),
    /// ALTER MATERIALIZED VIEW.
    AlterView(AlterView),
    /// DROP MATERIALIZED VIEW.
    DropView(DropView),
    /// CREATE FUNCTION.
    CreateFunction(CreateFunction),
    /// DROP FUNCTION.
    DropFunction(DropFunction),
    /// CREATE AGGREGATE.
    CreateAggregate(CreateAggregate),
    /// DROP AGGREGATE.
    DropAggregate(DropFunction),
    /// COMMENT ON or SECURITY LABEL ON.
    Annotate(Annotate),
}

impl Change {
    /// Whether it creates a table or view WITH ID. A dropped table may have had that id.
    #[must_use]
    pub fn names_table_id(&self) -> bool {
        matches!(
            self,
            Self::CreateTable(CreateTable { properties, .. }) | Self::CreateView(CreateView { properties, .. })
                if properties.iter().any(|(name, _)| name == "id")
        )
    }

    /// The options of an `ALTER TABLE ... WITH`.
    #[must_use]
    pub fn altered_options(&self) -> &[(String, PropertyValue)] {
        if let Self::AlterTable(AlterTable {
            action: AlterTableAction::With { properties },
            ..
        }) = self
        {
            return properties;
        }
        &[]
    }

    /// The keyspace that it changes, and the object in it. A new index changes its table.
    #[must_use]
    pub fn subject(&self) -> (&str, Option<&str>) {
        match self {
            Self::CreateKeyspace(CreateKeyspace { name, .. })
            | Self::AlterKeyspace(AlterKeyspace { name, .. })
            | Self::DropKeyspace(DropKeyspace { name, .. }) => (name, None),
            Self::CreateTable(CreateTable { keyspace, name, .. })
            | Self::AlterTable(AlterTable { keyspace, name, .. })
            | Self::DropTable(DropTable { keyspace, name, .. })
            | Self::CreateType(CreateType { keyspace, name, .. })
            | Self::AlterType(AlterType { keyspace, name, .. })
            | Self::CreateIndex(CreateIndex {
                keyspace,
                table: name,
                ..
            })
            | Self::DropIndex(DropIndex { keyspace, name, .. })
            | Self::CreateView(CreateView { keyspace, name, .. })
            | Self::AlterView(AlterView { keyspace, name, .. })
            | Self::DropView(DropView { keyspace, name, .. })
            | Self::CreateFunction(CreateFunction { keyspace, name, .. })
            | Self::DropFunction(DropFunction { keyspace, name, .. })
            | Self::CreateAggregate(CreateAggregate { keyspace, name, .. })
            | Self::DropAggregate(DropFunction { keyspace, name, .. })
            | Self::DropType(DropType { keyspace, name, .. }) => (keyspace, Some(name)),
            Self::Annotate(Annotate {
                keyspace, target, ..
            }) => match target {
                AnnotationTarget::Keyspace => (keyspace, None),
                AnnotationTarget::Table(name)
                | AnnotationTarget::Column(name, _)
                | AnnotationTarget::Type(name)
                | AnnotationTarget::Field(name, _) => (keyspace, Some(name)),
            },
        }
    }
}

/// Options after WITH, in the order written.
pub type Properties = Vec<(String, PropertyValue)>;

/// Value of an option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PropertyValue {
    /// A constant: the content of a string, or a number, `true` and so on as written.
    Literal(String),
    /// A map of constants.
    Map(Vec<(String, String)>),
}

/// CREATE KEYSPACE.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateKeyspace {
    /// Name, exact (not quoted).
    pub name: String,
    /// The options of `WITH`.
    pub properties: Properties,
    /// Do nothing if it exists.
    pub if_not_exists: bool,
}

/// ALTER KEYSPACE.
#[derive(Debug, Clone, PartialEq)]
pub struct AlterKeyspace {
    /// Name, exact (not quoted).
    pub name: String,
    /// Options; those not named stay.
    pub properties: Properties,
    /// Do nothing if it is missing.
    pub if_exists: bool,
}

/// DROP KEYSPACE.
#[derive(Debug, Clone, PartialEq)]
pub struct DropKeyspace {
    /// Name, exact (not quoted).
    pub name: String,
    /// Do nothing if it is missing.
    pub if_exists: bool,
}

/// A column as a statement declares it.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ColumnDefinition {
    /// Name, exact (not quoted).
    pub name: String,
    /// Type as CQL text, user types without a keyspace or with it: `frozen<list<addr>>`.
    pub ty: String,
    /// Declared STATIC.
    pub is_static: bool,
    /// MASKED WITH.
    pub mask: Option<Mask>,
    /// CHECK and NOT NULL.
    pub constraints: Vec<Constraint>,
    /// Declared TTL.
    pub is_ttl: bool,
}

/// What CREATE TABLE ... LIKE copies beside the columns and options.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LikeOptions {
    /// WITH INDEXES.
    pub indexes: bool,
    /// WITH COMMENTS, which means those of the columns: the table's own is an option.
    pub comments: bool,
    /// WITH SECURITY LABELS.
    pub security_labels: bool,
}

/// CREATE TABLE.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreateTable {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// Keyspace and name of a table whose columns, key and options are taken; it has no columns of its own then.
    pub like: Option<(String, String)>,
    /// What else is taken from that table.
    pub copies: LikeOptions,
    /// COMPACT STORAGE was written.
    pub is_compact: bool,
    /// All columns, in the order written.
    pub columns: Vec<ColumnDefinition>,
    /// Names of the partition key's columns.
    pub partition_key: Vec<String>,
    /// Names of the clustering key's columns.
    pub clustering: Vec<String>,
    /// CLUSTERING ORDER BY; empty if not written.
    pub clustering_order: Vec<(String, ComponentOrder)>,
    /// The options of `WITH`.
    pub properties: Properties,
    /// Do nothing if it exists.
    pub if_not_exists: bool,
}

/// ALTER TABLE.
#[derive(Debug, Clone, PartialEq)]
pub struct AlterTable {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// Do nothing if it is missing.
    pub if_exists: bool,
    /// One of the things that a statement can change.
    pub action: AlterTableAction,
}

/// One of the forms of ALTER TABLE.
#[derive(Debug, Clone, PartialEq)]
pub enum AlterTableAction {
    /// ADD.
    Add {
        /// New columns.
        columns: Vec<ColumnDefinition>,
        /// Skip those that exist.
        if_not_exists: bool,
    },
    /// DROP.
    Drop {
        /// Names.
        columns: Vec<String>,
        /// Skip those that are missing.
        if_exists: bool,
        /// USING TIMESTAMP, µs.
        timestamp: Option<WriteTime>,
    },
    /// DROP COMPACT STORAGE, which no table has.
    DropCompactStorage,
    /// RENAME.
    Rename {
        /// From, to.
        columns: Vec<(String, String)>,
        /// Skip those that are missing.
        if_exists: bool,
    },
    /// RENAME TO.
    RenameTo {
        /// The new name of the table, in the same keyspace.
        name: String,
    },
    /// ALTER column TYPE, which is always refused.
    AlterType {
        /// The column whose type would change.
        column: String,
    },
    /// ALTER column MASKED WITH, or DROP MASKED.
    Mask {
        /// The column.
        column: String,
        /// Do nothing if it is missing.
        if_exists: bool,
        /// The new mask.
        mask: Option<Mask>,
    },
    /// ALTER column CHECK, or DROP CHECK.
    Check {
        /// The column.
        column: String,
        /// Do nothing if it is missing.
        if_exists: bool,
        /// All its constraints; `None` if they could not be compiled, because the column was missing.
        constraints: Option<Vec<Constraint>>,
    },
    /// TTL column, or TTL NULL.
    Ttl {
        /// The new TTL column.
        column: Option<String>,
    },
    /// WITH.
    With {
        /// Options; those not named stay.
        properties: Properties,
    },
}

/// DROP TABLE.
#[derive(Debug, Clone, PartialEq)]
pub struct DropTable {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// Do nothing if it is missing.
    pub if_exists: bool,
}

/// CREATE TYPE.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateType {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// Names and types of the fields.
    pub fields: Vec<(String, String)>,
    /// Do nothing if it exists.
    pub if_not_exists: bool,
}

/// ALTER TYPE.
#[derive(Debug, Clone, PartialEq)]
pub struct AlterType {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// Do nothing if it is missing.
    pub if_exists: bool,
    /// The change to make to the type.
    pub action: AlterTypeAction,
}

/// One of the three forms of ALTER TYPE.
#[derive(Debug, Clone, PartialEq)]
pub enum AlterTypeAction {
    /// ADD.
    Add {
        /// Name of the new field.
        field: String,
        /// The type of the new field, in CQL text.
        ty: String,
        /// Do nothing if the field exists.
        if_not_exists: bool,
    },
    /// RENAME.
    Rename {
        /// From, to.
        fields: Vec<(String, String)>,
        /// Skip those that are missing.
        if_exists: bool,
    },
    /// ALTER field TYPE, which is always refused.
    AlterType {
        /// The field whose type would change.
        field: String,
    },
}

/// DROP TYPE.
#[derive(Debug, Clone, PartialEq)]
pub struct DropType {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// Do nothing if it is missing.
    pub if_exists: bool,
}

/// CREATE INDEX.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateIndex {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// The indexed table.
    pub table: String,
    /// Name, exact (not quoted); generated if absent.
    pub name: Option<String>,
    /// The partition key, if the statement names it to ask for a local index.
    pub partition_key: Option<Vec<String>>,
    /// The indexed column; of a unique index, the first.
    pub column: IndexedColumn,
    /// For `CREATE UNIQUE INDEX`, all its columns; otherwise none.
    pub unique: Vec<IndexedColumn>,
    /// `CREATE CUSTOM INDEX` was written.
    pub is_custom: bool,
    /// The class of `USING`.
    pub class: Option<String>,
    /// The properties of `WITH`.
    pub properties: Properties,
    /// Do nothing if it, or an equal one, exists.
    pub if_not_exists: bool,
}

impl CreateIndex {
    /// Whether it asks for a unique index that ignores case.
    #[must_use]
    pub fn ignores_case(&self) -> bool {
        let is_off = |(name, value): &(String, String)| {
            name == "case_sensitive" && value.eq_ignore_ascii_case("false")
        };
        !self.unique.is_empty()
            && self.properties.iter().any(
                |(_, value)| matches!(value, PropertyValue::Map(options) if options.iter().any(is_off)),
            )
    }
}

/// The target of CREATE INDEX.
#[derive(Debug, Clone, PartialEq)]
pub struct IndexedColumn {
    /// The name of the column.
    pub name: String,
    /// `full`, `keys`, `values` or `entries`, if one was written.
    pub target: Option<IndexTarget>,
}

/// DROP INDEX.
#[derive(Debug, Clone, PartialEq)]
pub struct DropIndex {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// Do nothing if it is missing.
    pub if_exists: bool,
    /// Set if a new unique index is dropped because rows violate it.
    pub failed_build: Option<FailedBuild>,
}

/// The build of a unique index has found rows that violate it.
#[derive(Debug, Clone, PartialEq)]
pub struct FailedBuild {
    /// The table of the index. A later index with the same name is not dropped.
    pub table: TableId,
    /// The message for the user, which may quote rows.
    pub reason: String,
}

/// CREATE MATERIALIZED VIEW.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateView {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// The base table that the WHERE clause was compiled for.
    pub base: TableId,
    /// The name that the statement gives it.
    pub base_name: String,
    /// The selected columns; `None` for `*`. An empty list, which only a restore gives, is `*` without the static columns.
    pub columns: Option<Vec<String>>,
    /// Names of the partition key's columns.
    pub partition_key: Vec<String>,
    /// Names of the clustering key's columns.
    pub clustering: Vec<String>,
    /// CLUSTERING ORDER BY; empty if not written.
    pub clustering_order: Vec<(String, ComponentOrder)>,
    /// The columns that the WHERE clause names, and those that it was compiled for.
    pub restricted: Vec<(String, ColumnId)>,
    /// See [`crate::MaterializedView::where_clause`].
    pub where_clause: String,
    /// See [`crate::MaterializedView::selection`].
    pub selection: Vec<u8>,
    /// The options of `WITH`.
    pub properties: Properties,
    /// Do nothing if it exists.
    pub if_not_exists: bool,
}

/// ALTER MATERIALIZED VIEW.
#[derive(Debug, Clone, PartialEq)]
pub struct AlterView {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// Options; those not named stay.
    pub properties: Properties,
    /// Do nothing if it is missing.
    pub if_exists: bool,
}

/// DROP MATERIALIZED VIEW.
#[derive(Debug, Clone, PartialEq)]
pub struct DropView {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// Do nothing if it is missing.
    pub if_exists: bool,
}

/// CREATE FUNCTION. The planner has checked the language and the body.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreateFunction {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// Names and types of the parameters.
    pub arguments: Vec<(String, String)>,
    /// RETURNS.
    pub return_type: String,
    /// CALLED ON NULL INPUT, and not RETURNS NULL ON NULL INPUT.
    pub called_on_null_input: bool,
    /// LANGUAGE.
    pub language: String,
    /// The source code.
    pub body: String,
    /// Replace it if it exists.
    pub or_replace: bool,
    /// Do nothing if it exists.
    pub if_not_exists: bool,
}

/// CREATE AGGREGATE.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreateAggregate {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// The types of the arguments, without the state.
    pub argument_types: Vec<String>,
    /// SFUNC.
    pub state_function: String,
    /// STYPE.
    pub state_type: String,
    /// FINALFUNC.
    pub final_function: Option<String>,
    /// REDUCEFUNC.
    pub reduce_function: Option<String>,
    /// INITCOND, serialized.
    pub initial_state: Option<Vec<u8>>,
    /// Replace it if it exists.
    pub or_replace: bool,
    /// Do nothing if it exists.
    pub if_not_exists: bool,
}

/// DROP FUNCTION or DROP AGGREGATE.
#[derive(Debug, Clone, PartialEq)]
pub struct DropFunction {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// Name, exact (not quoted).
    pub name: String,
    /// The types of the arguments, if they are written.
    pub argument_types: Option<Vec<String>>,
    /// Do nothing if it is missing.
    pub if_exists: bool,
}

/// COMMENT ON or SECURITY LABEL ON.
#[derive(Debug, Clone, PartialEq)]
pub struct Annotate {
    /// The keyspace, from the statement or the session.
    pub keyspace: String,
    /// The object in it.
    pub target: AnnotationTarget,
    /// Which of the two statements it is.
    pub kind: AnnotationKind,
    /// The new text; `None` removes the old one.
    pub text: Option<String>,
    /// FOR provider, which only causes a warning.
    pub provider: Option<String>,
}

/// The object of a comment or security label.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnnotationTarget {
    /// The keyspace itself.
    Keyspace,
    /// A table.
    Table(String),
    /// A table, and its column.
    Column(String, String),
    /// A user type.
    Type(String),
    /// A user type, and its field.
    Field(String, String),
}
