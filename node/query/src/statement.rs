//! Statements that were parsed and planned, sorted by who carries them out.

use std::sync::Arc;

use cql_plan::{
    BatchPlan, DescribePlan, ExplainPlan, Prepared, PreparedKind, ReadPlan, ResultColumn, Variable,
    WritePlan,
};
use cql_protocol::{ColumnSpec, ColumnsMetadata, ErrorBody};
use cql_schema::Change;
use cql_types::{CqlType, TableId, Uuid};
use node_cluster::ClusterState;

use crate::failure;

/// A statement that was parsed and planned, with its metadata in the form in which it is sent.
#[derive(Debug)]
pub(crate) struct Statement {
    /// The text it was made from.
    pub(crate) text: Arc<str>,
    /// The markers, in the order of their indexes.
    pub(crate) markers: Vec<Variable>,
    /// What it does.
    pub(crate) kind: StatementKind,
    /// About what it takes in memory.
    pub(crate) bytes: usize,
    /// Whether its result may have had other columns when a client prepared it before.
    pub(crate) has_changed: bool,
    /// The markers as described to clients.
    variables: ColumnsMetadata,
    /// The markers that are the partition key.
    partition_key: Vec<u16>,
    /// The tables it was planned against, with their versions.
    tables: Vec<(TableId, Uuid)>,
    /// The schema it was planned against.
    schema: Uuid,
}

/// The kind of a statement, by the component that executes it.
#[derive(Debug)]
pub(crate) enum StatementKind {
    /// SELECT.
    Read(Arc<Select>),
    /// INSERT, UPDATE, DELETE and BATCH.
    Write(WriteStatement),
    /// USE of this keyspace.
    Use(Arc<str>),
    /// EXPLAIN.
    Explain(Arc<Explain>),
    /// All others.
    Utility(Arc<Utility>),
}

/// A SELECT: shared by those who answer it later.
#[derive(Debug)]
pub(crate) struct Select {
    /// The text, into which errors point.
    pub(crate) text: Arc<str>,
    /// The plan.
    pub(crate) plan: ReadPlan,
    /// The columns of the result.
    pub(crate) columns: ColumnsMetadata,
}

/// An EXPLAIN; see [`ExplainPlan`].
#[derive(Debug)]
pub(crate) struct Explain {
    pub(crate) columns: ColumnsMetadata,
    pub(crate) lines: Vec<String>,
    pub(crate) analyzes: bool,
    pub(crate) explained: StatementKind,
}

/// A statement that writes rows.
#[derive(Debug)]
pub(crate) enum WriteStatement {
    /// INSERT, UPDATE or DELETE.
    One(Arc<WritePlan>),
    /// BATCH as a statement.
    Batch(BatchPlan),
}

/// A statement that looks at none of the values bound to it.
#[derive(Debug)]
pub(crate) struct Utility {
    /// The text, into which errors point.
    pub(crate) text: Arc<str>,
    /// What it does.
    pub(crate) kind: UtilityKind,
}

/// The action of a [`Utility`].
#[derive(Debug)]
pub(crate) enum UtilityKind {
    /// Changes what the cluster agrees on.
    Agree(Agreement),
    /// DROP IF EXISTS of what does not exist.
    Nothing,
    /// DESCRIBE: rows made of the schema.
    Describe(ColumnsMetadata, DescribePlan),
}

/// A schema change or truncation, which the cluster must agree on.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "the large one is the usual one")]
pub(crate) enum Agreement {
    /// CREATE, ALTER or DROP.
    Schema(Change),
    /// TRUNCATE.
    Truncate(TableId),
}

/// What a column of the result or a marker takes in memory beside its text.
const ITEM_BYTES: usize = 256;

impl Statement {
    /// Parses and plans a statement.
    ///
    /// # Errors
    /// As the client is told: what is wrong with it, and where.
    pub(crate) fn plan(
        state: &ClusterState,
        keyspace: Option<&str>,
        text: &str,
    ) -> Result<Self, ErrorBody> {
        let parsed = cql_syntax::parse_statement(text).map_err(|error| failure::syntax(&error))?;
        let prepared = cql_plan::prepare(&parsed, &state.schema, keyspace)
            .map_err(|error| failure::plan(&error, text))?;
        Ok(Self::new(text, prepared, state.schema.version()))
    }

    fn new(text: &str, prepared: Prepared, schema: Uuid) -> Self {
        let Prepared {
            variables: markers,
            pk_indexes,
            columns,
            tables,
            kind,
        } = prepared;
        let variables = metadata(&markers, |marker| ColumnSpec {
            keyspace: &marker.keyspace,
            table: &marker.table,
            name: &marker.name,
            ty: &marker.ty,
        });
        let columns = columns.as_deref().unwrap_or_default();
        // The node may have forgotten the statement since, by a restart for one. Columns that it names stay as they are.
        let is_user_type = |ty: &CqlType| matches!(ty, CqlType::Udt { .. });
        let has_changed = matches!(&kind, PreparedKind::Read(plan) if plan.table().may_be_altered()
 && (columns.len() == plan.table().columns().len() || columns.iter().any(|column| column.ty.any(&is_user_type))));
        let items = columns.len() + markers.len();
        let columns = result_metadata(columns);
        let metadata_bytes = variables.encoded_bytes() + columns.encoded_bytes();
        // A plan takes a few times its text.
        let bytes = 2_048 + text.len() * 8 + items * ITEM_BYTES + metadata_bytes;
        let text: Arc<str> = Arc::from(text);
        Self {
            kind: StatementKind::new(&text, kind, columns),
            text,
            markers,
            bytes,
            has_changed,
            variables,
            partition_key: pk_indexes,
            tables,
            schema,
        }
    }

    /// What a client learns when it prepares the statement.
    pub(crate) fn description<'s>(&'s self, id: &'s [u8]) -> cql_protocol::Prepared<'s> {
        cql_protocol::Prepared {
            id,
            variables: &self.variables,
            partition_key: &self.partition_key,
            result: self.kind.columns(),
            is_lwt: false,
        }
    }

    /// Whether the tables it was planned against are still the same.
    pub(crate) fn is_current(&self, state: &ClusterState) -> bool {
        self.schema == state.schema.version()
            || self.tables.iter().all(|(id, version)| {
                state
                    .schema
                    .table_by_id(*id)
                    .is_some_and(|table| table.version == *version)
            })
    }
}

impl StatementKind {
    fn new(text: &Arc<str>, kind: PreparedKind, columns: ColumnsMetadata) -> Self {
        let text = Arc::clone(text);
        let kind = match kind {
            PreparedKind::Read(plan) => {
                return Self::Read(Arc::new(Select {
                    text,
                    plan,
                    columns,
                }));
            }
            PreparedKind::Write(plan) => return Self::Write(WriteStatement::One(plan)),
            PreparedKind::Batch(plan) => return Self::Write(WriteStatement::Batch(plan)),
            PreparedKind::Use(keyspace) => return Self::Use(keyspace),
            PreparedKind::Schema(change) => UtilityKind::Agree(Agreement::Schema(change)),
            PreparedKind::Truncate(table) => UtilityKind::Agree(Agreement::Truncate(table.id)),
            PreparedKind::Nothing => UtilityKind::Nothing,
            PreparedKind::Describe(plan) => UtilityKind::Describe(columns, plan),
            PreparedKind::Explain(plan) => {
                let ExplainPlan {
                    lines,
                    analyzes,
                    explained,
                    columns: inner,
                } = *plan;
                let explained = Self::new(
                    &text,
                    explained,
                    result_metadata(inner.as_deref().unwrap_or_default()),
                );
                return Self::Explain(Arc::new(Explain {
                    columns,
                    lines,
                    analyzes,
                    explained,
                }));
            }
        };
        Self::Utility(Arc::new(Utility { text, kind }))
    }

    /// The columns of the result, if there is one.
    pub(crate) fn columns(&self) -> Option<&ColumnsMetadata> {
        match self {
            Self::Read(select) => Some(&select.columns),
            Self::Explain(explain) => Some(&explain.columns),
            Self::Write(_) | Self::Use(_) => None,
            Self::Utility(utility) => match &utility.kind {
                UtilityKind::Describe(columns, _) => Some(columns),
                UtilityKind::Agree(_) | UtilityKind::Nothing => None,
            },
        }
    }
}

fn metadata<T>(items: &[T], spec: impl Fn(&T) -> ColumnSpec<'_>) -> ColumnsMetadata {
    let specs: Vec<ColumnSpec<'_>> = items.iter().map(spec).collect();
    ColumnsMetadata::new(&specs)
}

fn result_metadata(columns: &[ResultColumn]) -> ColumnsMetadata {
    metadata(columns, |column| ColumnSpec {
        keyspace: &column.keyspace,
        table: &column.table,
        name: &column.name,
        ty: &column.ty,
    })
}
