//! Statements that were parsed and planned, sorted by who carries them out.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cql_plan::{
    BatchPlan, DescribePlan, DiagnosticCode, ExplainPlan, LiteralTypes, NativeCalls, PlanSummary,
    Prepared, PreparedKind, ReadPlan, ResultColumn, SchemaBatchPlan, TransactionPlan, TypeSource,
    UserCode, UserFunctions, Variable, WritePlan,
};
use cql_protocol::{ColumnSpec, ColumnsMetadata, ErrorBody};
use cql_schema::{Change, Schema, Table};
use cql_syntax::{LiteralToken, without_passwords};
use cql_types::{CqlType, TableId, Uuid};
use node_auth::{AccessChange, AccessList, AccessStatement};
use node_cluster::{ClusterFeature, ClusterState};
use node_env::injected_bug;

use crate::failure;
use crate::statement_id::Fingerprint;
use crate::stats::{Description, RequestClass, Subject};

/// A statement that was parsed and planned, with its metadata in the form in which it is sent.
#[derive(Debug)]
pub(crate) struct Statement {
    /// The text it was made from, without its literals if it is parameterized.
    pub(crate) text: Arc<str>,
    /// The markers, in the order of their indexes.
    pub(crate) markers: Vec<Variable>,
    /// What it does.
    pub(crate) kind: StatementKind,
    /// About what it takes in memory.
    pub(crate) bytes: usize,
    /// Whether its result may have had other columns when a client prepared it before.
    pub(crate) has_changed: bool,
    /// Whether a rename may be the cause of that.
    pub(crate) reads_renamed: bool,
    /// Whether its paging states name their table, which all nodes must understand.
    pub(crate) pages_name_table: bool,
    /// Whether it is a write that was planned for a follower. No other session may get it.
    pub(crate) is_for_follower: bool,
    /// Of the keyspace and text that it was prepared with, if it was.
    pub(crate) fingerprint: Option<Fingerprint>,
    /// For statistics, if it reads or writes a table.
    pub(crate) subject: Option<Subject>,
    /// Of its text without literals.
    digest: u64,
    /// The markers as described to clients.
    variables: ColumnsMetadata,
    /// The markers that are the partition key.
    pub(crate) partition_key: Vec<u16>,
    /// The tables it was planned against, with their versions.
    tables: Vec<(TableId, Uuid)>,
    /// Its user-defined functions, if it has any.
    pub(crate) functions: Option<Arc<UserFunctions>>,
    /// The names that a user-defined function may yet take from a native one.
    native_calls: NativeCalls,
    /// The patterns and function bodies that it runs or defines, if there are any.
    pub(crate) code: Option<Arc<UserCode>>,
    /// The schema it was planned against.
    schema: Uuid,
    /// See [`Statement::redacted`].
    redacted: OnceLock<String>,
    /// See [`Statement::describe`].
    described: [OnceLock<Arc<Description>>; 2],
}

/// The kind of a statement, by the component that executes it.
#[derive(Debug)]
pub(crate) enum StatementKind {
    /// SELECT.
    Read(Arc<Select>),
    /// INSERT, UPDATE, DELETE and BATCH.
    Write(WriteStatement),
    /// BEGIN TRANSACTION.
    Transaction(Arc<Transaction>),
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
    /// The same for roles without UNMASK, if the table has masks.
    pub(crate) masked: Option<Arc<Self>>,
}

/// A transaction: shared by its executions.
#[derive(Debug)]
pub(crate) struct Transaction {
    /// The text and the keyspace that it was planned with, for a leader that is to plan it too.
    pub(crate) text: Arc<str>,
    pub(crate) keyspace: Option<Box<str>>,
    pub(crate) plan: Arc<TransactionPlan>,
    /// The columns of the result, if the plan has one.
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

impl WriteStatement {
    #[inline]
    pub(crate) fn is_conditional(&self) -> bool {
        match self {
            Self::One(plan) => plan.is_conditional(),
            Self::Batch(batch) => batch.is_conditional(),
        }
    }

    #[inline]
    pub(crate) fn bypasses_guardrails(&self) -> bool {
        matches!(self, Self::One(plan) if plan.bypasses_guardrails())
    }

    /// The tables that it writes with `USING TIMESTAMP`.
    #[inline]
    pub(crate) fn tables_with_timestamps(&self) -> impl Iterator<Item = TableId> {
        let is_for_all = matches!(self, Self::Batch(batch) if batch.has_timestamp());
        let plans = self
            .plans()
            .iter()
            .filter(move |plan| is_for_all || plan.has_timestamp());
        plans.map(|plan| plan.table().id)
    }

    pub(crate) fn plans(&self) -> &[Arc<WritePlan>] {
        match self {
            Self::One(plan) => std::slice::from_ref(plan),
            Self::Batch(batch) => &batch.statements,
        }
    }
}

/// A statement that looks at none of the values bound to it.
#[derive(Debug)]
pub(crate) struct Utility {
    /// The text, into which errors point.
    pub(crate) text: Arc<str>,
    /// What it does.
    pub(crate) kind: UtilityKind,
    /// For the history of group 0.
    pub(crate) description: String,
}

/// The action of a [`Utility`].
#[derive(Debug)]
pub(crate) enum UtilityKind {
    /// Goes through group 0.
    Group0(Group0Statement),
    /// BEGIN SCHEMA BATCH.
    SchemaBatch(Arc<SchemaBatchPlan>),
    /// PRUNE MATERIALIZED VIEW.
    PruneView(Box<ReadPlan>),
    /// DROP IF EXISTS of what does not exist.
    Nothing,
    /// DESCRIBE: rows made of the schema.
    Describe(ColumnsMetadata, DescribePlan),
    /// LIST, whose columns come with its rows.
    List(AccessList),
}

/// A change that is committed through group 0.
#[derive(Debug, Clone)]
pub(crate) enum Group0Statement {
    /// CREATE, ALTER or DROP.
    Schema(Change),
    /// TRUNCATE, with its `USING TIMEOUT`.
    Truncate(Arc<Table>, Option<Duration>),
    /// Of roles, permissions or service levels.
    Access(AccessChange),
}

/// What a column of the result or a marker takes in memory beside its text.
const ITEM_BYTES: usize = 256;

/// So much of a text is in traces and in the audit.
const SHOWN_BYTES: usize = 4 << 10;

impl Statement {
    /// The tables that it was planned against.
    pub(crate) fn table_ids(&self) -> impl Iterator<Item = TableId> {
        self.tables.iter().map(|(id, _)| *id)
    }

    /// Parses and plans a statement.
    ///
    /// # Errors
    /// As the client is told: what is wrong with it, and where.
    pub(crate) fn plan(
        state: &ClusterState,
        keyspace: Option<&str>,
        text: &str,
    ) -> Result<Self, ErrorBody> {
        Self::plan_for(state, keyspace, text, false)
    }

    /// As [`Statement::plan`], for a session that may be a follower's.
    pub(crate) fn plan_for(
        state: &ClusterState,
        keyspace: Option<&str>,
        text: &str,
        is_follower: bool,
    ) -> Result<Self, ErrorBody> {
        let (parsed, digest) =
            cql_syntax::parse_with_digest(text).map_err(|error| failure::syntax(&error))?;
        let prepare = if is_follower {
            cql_plan::prepare_for_follower
        } else {
            cql_plan::prepare
        };
        let prepared = prepare(&parsed, &state.schema, keyspace)
            .map_err(|error| failure::plan(&error, text))?;
        crate::features::check(&prepared, state)?;
        let access = matches!(prepared.kind, PreparedKind::Access)
            .then(|| node_auth::plan(&parsed.kind, keyspace));
        let access = access
            .transpose()
            .map_err(|error| failure::schema(&error, text))?;
        if access.is_some() && without_passwords(text).len() > SHOWN_BYTES {
            // Nothing but its text tells the audit what it has done.
            return Err(failure::invalid(format!(
                "a role or service level statement must not exceed {SHOWN_BYTES} bytes"
            ))
            .with_code(DiagnosticCode::Limit.as_str()));
        }
        let mut statement = Self::new(text, keyspace, digest, prepared, access, state);
        statement.is_for_follower =
            is_follower && matches!(statement.kind, StatementKind::Write(_));
        Ok(statement)
    }

    /// Plans a valid read or write with markers in place of its `literals`; `None` if it cannot
    /// serve other ones. It is shared by all clients, so it keeps only the normalized text, and the
    /// spans of its errors do not fit that.
    pub(crate) fn parameterized(
        state: &ClusterState,
        keyspace: Option<&str>,
        text: &str,
        literals: &[LiteralToken],
    ) -> Option<(Self, LiteralTypes)> {
        let (parsed, digest) = cql_syntax::parse_with_digest(text).ok()?;
        let (prepared, types) =
            cql_plan::prepare_parameterized(parsed, literals, &state.schema, keyspace)?;
        let normalized = cql_syntax::normalized(text.trim_end());
        let statement = Self::new(&normalized, keyspace, digest, prepared, None, state);
        Some((statement, types))
    }

    fn new(
        text: &str,
        keyspace: Option<&str>,
        digest: u64,
        prepared: Prepared,
        access: Option<AccessStatement>,
        state: &ClusterState,
    ) -> Self {
        let schema = &state.schema;
        let code = UserCode::of(&prepared, schema);
        let Prepared {
            variables: markers,
            pk_indexes,
            columns,
            tables,
            functions,
            native_calls,
            calls_coalesce: _,
            kind,
        } = prepared;
        let variables = metadata(&markers, |marker| ColumnSpec {
            keyspace: &marker.keyspace,
            table: &marker.table,
            name: &marker.name,
            ty: &marker.ty,
        });
        let columns = columns.as_deref().unwrap_or_default();
        // The node may have forgotten the statement since, by a restart for one. Only a rename changes the columns that it names.
        let is_user_type = |ty: &CqlType| matches!(ty, CqlType::Udt { .. });
        let may_differ = |read: &ReadPlan| {
            // A function may have been dropped, and created with another return type.
            functions.is_some()
                || read.table().renames > 0
                || read.table().may_be_altered()
                    && (columns.len() == read.table().columns().len()
                        || columns.iter().any(|column| column.ty.any(&is_user_type)))
        };
        let has_changed = any_read(&kind, may_differ);
        let reads_renamed = any_read(&kind, |read| read.table().renames > 0);
        let items = columns.len() + markers.len();
        let columns = result_metadata(columns);
        let metadata_bytes = variables.encoded_bytes() + columns.encoded_bytes();
        // A plan takes a few times its text.
        let mut bytes = 2_048 + text.len() * 8 + items * ITEM_BYTES + metadata_bytes;
        // A row of an INSERT has a whole plan for a few bytes of text.
        if let PreparedKind::Batch(batch) = &kind {
            bytes += batch.statements.len() * (size_of::<WritePlan>() + ITEM_BYTES);
        }
        let text: Arc<str> = Arc::from(text);
        let subject = match &kind {
            PreparedKind::Read(plan) if plan.changes_of().is_some() => {
                Some((plan.table(), RequestClass::Feed))
            }
            PreparedKind::Read(plan) => Some((plan.table(), RequestClass::Read)),
            PreparedKind::Write(plan) => Some((plan.table(), RequestClass::Write)),
            PreparedKind::Transaction(plan) => {
                Some((plan.first_table(), RequestClass::Transaction))
            }
            PreparedKind::Batch(batch) => batch
                .statements
                .first()
                .map(|plan| (plan.table(), RequestClass::Batch)),
            _ => None,
        };
        Self {
            subject: subject.map(|(table, class)| Subject::new(digest, table, class)),
            kind: StatementKind::new(&text, keyspace, kind, access, columns),
            text,
            markers,
            bytes,
            has_changed,
            reads_renamed,
            pages_name_table: state.feature_enabled(ClusterFeature::Renames)
                && !injected_bug!(state.local.bugs, PageWithoutTable),
            is_for_follower: false,
            fingerprint: None,
            digest,
            variables,
            partition_key: pk_indexes,
            tables,
            functions,
            native_calls,
            code,
            schema: schema.version(),
            redacted: OnceLock::new(),
            described: Default::default(),
        }
    }

    /// Its text for the audit; the first call costs a look at all of it.
    pub(crate) fn redacted(&self) -> &str {
        self.redacted.get_or_init(|| described(&self.text))
    }

    /// What the statistics show of a statement that has a subject.
    pub(crate) fn describe(&self, schema: &Schema, begins_batch: bool) -> Arc<Description> {
        let [alone, in_batch] = &self.described;
        let described = if begins_batch { in_batch } else { alone };
        Arc::clone(described.get_or_init(|| Arc::new(self.describe_anew(schema, begins_batch))))
    }

    fn describe_anew(&self, schema: &Schema, begins_batch: bool) -> Description {
        let first_write = match &self.kind {
            StatementKind::Write(write) => write.plans().first(),
            _ => None,
        };
        let (table, plan) = match (&self.kind, first_write) {
            (StatementKind::Read(read), _) => (read.plan.table(), PlanSummary::of_read(&read.plan)),
            (StatementKind::Transaction(one), _) => (
                one.plan.first_table(),
                PlanSummary::of_transaction(&one.plan),
            ),
            (_, Some(write)) => (write.table(), PlanSummary::of_write(write)),
            (_, None) => unreachable!("only reads and writes have a subject"),
        };
        Description::planned(&self.text, self.digest, schema, table, plan, begins_batch)
    }

    /// What a client learns when it prepares the statement.
    pub(crate) fn description<'s>(&'s self, id: &'s [u8]) -> cql_protocol::Prepared<'s> {
        cql_protocol::Prepared {
            id,
            variables: &self.variables,
            partition_key: &self.partition_key,
            result: self.kind.columns(),
            // Drivers then choose the first replica, which leads a strongly consistent tablet.
            is_lwt: match &self.kind {
                StatementKind::Write(write) => write
                    .plans()
                    .iter()
                    .any(|plan| plan.is_conditional() || plan.table().is_strongly_consistent),
                other => matches!(other, StatementKind::Transaction(_)),
            },
        }
    }

    /// Its functions, if some must be called before it is bound.
    #[inline]
    pub(crate) fn term_functions(&self) -> Option<&Arc<UserFunctions>> {
        self.functions
            .as_ref()
            .filter(|functions| functions.precede_binding())
    }

    /// Its code, if some must be compiled before it is bound.
    #[inline]
    pub(crate) fn unready_code(&self) -> Option<&Arc<UserCode>> {
        self.code.as_ref().filter(|code| !code.is_ready())
    }

    /// Its code, if it defines a function.
    pub(crate) fn defined_function(&self) -> Option<&Arc<UserCode>> {
        self.code.as_ref().filter(|code| code.defines_function())
    }

    /// Whether a marker may take its type from a column whose name had another type before a rename.
    pub(crate) fn binds_retyped(&self, state: &ClusterState) -> bool {
        let tables = self
            .table_ids()
            .filter_map(|id| state.schema.table_by_id(id));
        let mut retyped = tables.flat_map(|table| node_cluster::retyped_columns(state, table));
        retyped.any(|column| {
            let is_named = may_name(&self.text, &column.name);
            self.markers.iter().any(|marker| match &marker.source {
                TypeSource::Column(name) => *name == column.name,
                TypeSource::Clause => false,
                TypeSource::Expression => is_named,
            })
        })
    }

    /// Whether the tables and functions it was planned against are still the same.
    pub(crate) fn is_current(&self, state: &ClusterState) -> bool {
        self.schema == state.schema.version()
            || self.pages_name_table == state.feature_enabled(ClusterFeature::Renames)
                && self.tables.iter().all(|(id, version)| {
                    state.schema.table_by_id(*id).is_some_and(|table| {
                        table.version == *version
                            || injected_bug!(state.local.bugs, KeepPlanAfterRename)
                                && table.renames > 0
                    })
                })
                && self
                    .functions
                    .as_ref()
                    .is_none_or(|functions| functions.are_current(&state.schema))
                && self.native_calls.are_current(&state.schema)
    }
}

/// Whether a text has the name of a column as a word. A name that is no word can be in any text.
fn may_name(text: &str, name: &str) -> bool {
    let ends_word = |one: char| !one.is_ascii_alphanumeric() && one != '_';
    let mut words = text.split(ends_word);
    name.contains(ends_word) || words.any(|word| word.eq_ignore_ascii_case(name))
}

fn any_read(kind: &PreparedKind, test: impl Fn(&ReadPlan) -> bool) -> bool {
    match kind {
        PreparedKind::Read(plan) => test(plan),
        PreparedKind::Transaction(plan) => plan.reads().any(test),
        _ => false,
    }
}

impl StatementKind {
    fn new(
        text: &Arc<str>,
        keyspace: Option<&str>,
        kind: PreparedKind,
        access: Option<AccessStatement>,
        columns: ColumnsMetadata,
    ) -> Self {
        let text = Arc::clone(text);
        let kind = match kind {
            PreparedKind::Read(mut plan) => {
                let masked = plan.take_masked().map(|plan| {
                    Arc::new(Select {
                        text: Arc::clone(&text),
                        plan,
                        columns: columns.clone(),
                        masked: None,
                    })
                });
                return Self::Read(Arc::new(Select {
                    masked,
                    text,
                    plan,
                    columns,
                }));
            }
            PreparedKind::Write(plan) => return Self::Write(WriteStatement::One(plan)),
            PreparedKind::Batch(plan) => return Self::Write(WriteStatement::Batch(plan)),
            PreparedKind::Transaction(plan) => {
                return Self::Transaction(Arc::new(Transaction {
                    text,
                    keyspace: keyspace.map(Box::from),
                    plan,
                    columns,
                }));
            }
            PreparedKind::Use(used) => return Self::Use(used),
            PreparedKind::Schema(change) => UtilityKind::Group0(Group0Statement::Schema(change)),
            PreparedKind::SchemaBatch(plan) => UtilityKind::SchemaBatch(plan),
            PreparedKind::Truncate(table, timeout) => {
                UtilityKind::Group0(Group0Statement::Truncate(table, timeout))
            }
            PreparedKind::Access => match access {
                Some(AccessStatement::Change(change)) => {
                    UtilityKind::Group0(Group0Statement::Access(change))
                }
                Some(AccessStatement::List(list)) => UtilityKind::List(list),
                None => unreachable!("EXPLAIN does not accept role statements"),
            },
            PreparedKind::PruneView(plan) => UtilityKind::PruneView(plan),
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
                    keyspace,
                    explained,
                    None,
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
        Self::Utility(Arc::new(Utility {
            description: described(&text),
            text,
            kind,
        }))
    }

    /// Its category in the audit.
    pub(crate) fn category(&self) -> &'static str {
        match self {
            Self::Read(_) => "QUERY",
            // Of the system tables only its options can be written.
            Self::Write(write)
                if !write.plans().is_empty()
                    && write
                        .plans()
                        .iter()
                        .all(|plan| &*plan.table().keyspace == "system") =>
            {
                "ADMIN"
            }
            Self::Transaction(one) if one.plan.is_read_only() => "QUERY",
            Self::Write(_) | Self::Transaction(_) => "DML",
            Self::Explain(explain) if explain.analyzes => explain.explained.category(),
            Self::Use(_) | Self::Explain(_) => "OTHER",
            Self::Utility(utility) => match &utility.kind {
                UtilityKind::Group0(Group0Statement::Access(change))
                    if change.is_about_levels() =>
                {
                    "ADMIN"
                }
                UtilityKind::List(list) if list.is_about_levels() => "ADMIN",
                UtilityKind::Group0(Group0Statement::Access(_)) | UtilityKind::List(_) => "DCL",
                UtilityKind::Group0(_) | UtilityKind::SchemaBatch(_) | UtilityKind::Nothing => {
                    "DDL"
                }
                UtilityKind::PruneView(_) => "DML",
                UtilityKind::Describe(..) => "OTHER",
            },
        }
    }

    /// The columns of the result, if there is one.
    pub(crate) fn columns(&self) -> Option<&ColumnsMetadata> {
        match self {
            Self::Read(select) => Some(&select.columns),
            Self::Explain(explain) => Some(&explain.columns),
            Self::Transaction(one) => one.plan.has_result().then_some(&one.columns),
            Self::Write(_) | Self::Use(_) => None,
            Self::Utility(utility) => match &utility.kind {
                UtilityKind::Describe(columns, _) => Some(columns),
                UtilityKind::Group0(_)
                | UtilityKind::SchemaBatch(_)
                | UtilityKind::PruneView(_)
                | UtilityKind::Nothing
                | UtilityKind::List(_) => None,
            },
        }
    }
}

/// Rejects the keyspace that a request names for itself if there is none, whether or not its statement needs one.
#[inline]
pub(crate) fn check_keyspace(state: &ClusterState, named: Option<&str>) -> Result<(), ErrorBody> {
    match named {
        Some(name) if state.schema.keyspace(name).is_none() => Err(failure::invalid(format!(
            "Keyspace '{name}' does not exist"
        ))
        .with_code(DiagnosticCode::Keyspace.as_str())),
        _ => Ok(()),
    }
}

fn metadata<T>(items: &[T], spec: impl Fn(&T) -> ColumnSpec<'_>) -> ColumnsMetadata {
    let specs: Vec<ColumnSpec<'_>> = items.iter().map(spec).collect();
    ColumnsMetadata::new(&specs)
}

pub(crate) fn result_metadata(columns: &[ResultColumn]) -> ColumnsMetadata {
    metadata(columns, |column| ColumnSpec {
        keyspace: &column.keyspace,
        table: &column.table,
        name: &column.name,
        ty: &column.ty,
    })
}

/// As [`redacted`], but made of the whole text, so that no padding pushes its words out.
pub(crate) fn described(text: &str) -> String {
    beginning(&without_passwords(text)).to_owned()
}

/// The beginning of a statement without its passwords.
pub(crate) fn redacted(text: &str) -> String {
    without_passwords(beginning(text))
}

fn beginning(text: &str) -> &str {
    text.split_at(text.floor_char_boundary(SHOWN_BYTES)).0
}
