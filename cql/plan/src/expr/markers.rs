//! Bind markers: what a statement tells of them, noted while it is compiled.

use std::sync::Arc;

use cql_schema::{ColumnKind, Keyspace, Schema, Table};
use cql_syntax::{Marker, Name, QualifiedName};
use cql_types::CqlType;

use crate::error::{DiagnosticCode, PlanError};
use crate::expr::label::Labels;
use crate::expr::native_calls::NativeCalls;
use crate::expr::references::{Clause, References};
use crate::expr::term::Term;
use crate::expr::user_call::UserCall;
use crate::expr::user_functions::UserFunctions;

/// The most markers and calls in the terms of a statement. The markers of INSERT JSON lie above.
const MARKERS_MAX: usize = 1 << u16::BITS;

/// The names of the receivers that always have the same type.
const CLAUSES: [&str; 6] = [
    "[json]",
    "[limit]",
    "[per_partition_limit]",
    "[timeout]",
    "[timestamp]",
    "[ttl]",
];

/// The column, argument or clause that a term is for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Receiver<'a> {
    /// The name for messages and for the marker's metadata.
    pub(crate) name: &'a str,
    /// The type that a bound value must have.
    pub(crate) ty: &'a CqlType,
}

/// A bind marker.
#[derive(Debug, Clone, PartialEq)]
pub struct Variable {
    /// Its name: the marker's own, or what it is bound to.
    pub name: Arc<str>,
    /// The type of its values.
    pub ty: CqlType,
    /// The keyspace of the table it belongs to.
    pub keyspace: Arc<str>,
    /// The table that the value is for; drivers show it.
    pub table: Arc<str>,
    /// What decides its type.
    pub source: TypeSource,
}

/// What decides the type of a bind marker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TypeSource {
    /// The column of this name.
    Column(Arc<str>),
    /// A clause that always takes the same type, such as LIMIT.
    Clause,
    /// An expression, which may depend on any column that the statement names.
    Expression,
}

/// Refuses a request with more or fewer values than markers.
///
/// # Errors
/// `INVALID` with both numbers.
pub fn check_count(markers: &[Variable], values: usize) -> Result<(), PlanError> {
    if values == markers.len() {
        return Ok(());
    }
    Err(PlanError::invalid(format!(
        "Invalid amount of bind variables: expected {} but {values} were bound",
        markers.len()
    ))
    .with_code(DiagnosticCode::Markers))
}

/// Collects the markers while a statement is compiled.
#[derive(Debug, Clone)]
pub(crate) struct Variables {
    slots: Vec<Option<Variable>>,
    /// The table to which the markers belong.
    table: Option<Arc<Table>>,
    /// By the position of a partition key column: the last marker that stands for it.
    keys: Vec<Option<u16>>,
    /// Statements of a batch may be about several tables; then no key is told.
    has_several_tables: bool,
    /// Only a transaction has these.
    references: Option<Box<References>>,
    /// The schema in which functions are looked up; `None` where only native ones may be called.
    pub(crate) schema: Option<Schema>,
    pub(crate) functions: UserFunctions,
    pub(crate) native_calls: NativeCalls,
    pub(crate) labels: Labels,
    pub(crate) calls_coalesce: bool,
}

impl Variables {
    /// For a statement with this many markers.
    pub(crate) fn new(markers: usize) -> Self {
        Self {
            slots: vec![None; markers],
            table: None,
            keys: Vec::new(),
            has_several_tables: false,
            references: None,
            schema: None,
            functions: UserFunctions::default(),
            native_calls: NativeCalls::default(),
            labels: Labels::default(),
            calls_coalesce: false,
        }
    }

    /// The table to which the markers that follow belong.
    pub(crate) fn enter(&mut self, table: &Arc<Table>) {
        match &self.table {
            Some(before) => self.has_several_tables |= before.id != table.id,
            None => self.keys = vec![None; table.partition_key().len()],
        }
        self.table = Some(Arc::clone(table));
    }

    /// The references of the statement, which is a transaction.
    pub(crate) fn references(&mut self) -> &mut References {
        self.references.get_or_insert_default()
    }

    pub(crate) fn is_in_transaction(&self) -> bool {
        self.references.is_some()
    }

    /// Begins a statement of a transaction, which has a partition key of its own.
    pub(crate) fn begin_key(&mut self, table: &Table) {
        self.keys = vec![None; table.partition_key().len()];
    }

    /// The markers of the partition key so far.
    pub(crate) fn key(&self) -> Vec<Option<u16>> {
        self.keys.clone()
    }

    /// Tells drivers this partition key, if all markers belong to its table.
    pub(crate) fn route_by(&mut self, key: Vec<Option<u16>>) {
        let tables = self
            .slots
            .iter()
            .flatten()
            .map(|one| (&one.keyspace, &one.table));
        (self.keys, self.has_several_tables) = (key, !tables.is_sorted_by(|a, b| a == b));
    }

    /// Notes the type of a marker and gives its term.
    pub(crate) fn marker<C>(&mut self, marker: &Marker, to: Receiver<'_>) -> Term<C> {
        let index = usize::from(marker.index);
        let name: Arc<str> = Arc::from(marker.name.as_ref().map_or(to.name, Name::as_str));
        let table = self.table.as_deref();
        let column = table.and_then(|table| table.column(to.name));
        if let Some(column) = column
            && column.kind == ColumnKind::PartitionKey
            && column.ty == *to.ty
            && let Some(key) = self.keys.get_mut(usize::from(column.position))
        {
            *key = Some(marker.index);
        }
        let source = self.source(to.name);
        if let Some(slot) = self.slots.get_mut(index) {
            let nowhere = || Arc::from("");
            *slot = Some(Variable {
                name,
                ty: to.ty.clone(),
                keyspace: table.map_or_else(nowhere, |table| Arc::clone(&table.keyspace)),
                table: table.map_or_else(nowhere, |table| Arc::clone(&table.name)),
                source,
            });
        }
        Term::Marker {
            index,
            ty: to.ty.clone(),
            name: Arc::from(to.name),
        }
    }

    /// What decides the type of a marker whose receiver has this name.
    fn source(&self, receiver: &str) -> TypeSource {
        // The names in the conditions of a transaction may be aliases, or belong to another table.
        let clause = self.references.as_ref().map(|all| all.clause);
        if matches!(clause, Some(Clause::Condition(_))) {
            return TypeSource::Expression;
        }
        let name = receiver.strip_circumfix("in(", ')').unwrap_or(receiver);
        match self.table.as_ref().and_then(|table| table.column(name)) {
            Some(column) => TypeSource::Column(Arc::clone(&column.name)),
            None if CLAUSES.contains(&name) => TypeSource::Clause,
            None => TypeSource::Expression,
        }
    }

    /// The keyspace of a function or type. As in Cassandra, the default is that of the table, not that of the session.
    pub(super) fn keyspace(&self, written: Option<&Name>) -> Option<&Arc<Keyspace>> {
        let name = written
            .map(Name::as_str)
            .or(self.table.as_ref().map(|table| &*table.keyspace));
        self.schema.as_ref()?.keyspace(name?)
    }

    /// The keyspace that has user-defined functions or aggregates of a name. If there is none, the name is noted, because the
    /// statement depends on that too.
    pub(crate) fn defining_keyspace(&mut self, name: &QualifiedName) -> Option<Arc<Keyspace>> {
        let keyspace = Arc::clone(self.keyspace(name.keyspace.as_ref())?);
        let text = name.name.as_str();
        if keyspace.functions_named(text).next().is_some()
            || keyspace.aggregates_named(text).next().is_some()
        {
            return Some(keyspace);
        }
        self.native_calls.note(&keyspace, text);
        None
    }

    /// Notes the call of a user-defined function, and gives the marker to which its result is bound.
    pub(super) fn result_of(&mut self, call: UserCall) -> Result<Term, PlanError> {
        let (ty, name) = (
            call.callee.returns().clone(),
            Arc::clone(&call.callee.function().name),
        );
        let mut markers = call.arguments.iter().filter_map(Term::last_marker);
        if markers.any(|marker| References::locate(marker).is_some()) {
            let references = self.references();
            let index = References::FIRST_CALL + references.calls.len();
            references.calls.push((references.clause, call));
            return Ok(Term::Marker { index, ty, name });
        }
        let index = self.slots.len() + self.functions.calls.len();
        if index >= MARKERS_MAX {
            return Err(PlanError::invalid(format!("a statement may have at most {MARKERS_MAX} bind markers and calls of user-defined functions"))
                .with_code(DiagnosticCode::Limit)
                .help("split it into several"));
        }
        self.functions.calls.push(call);
        Ok(Term::Marker { index, ty, name })
    }

    /// All variables, and those that form the partition key; a marker whose type nothing determined is refused.
    pub(crate) fn finish(self) -> Result<(Vec<Variable>, Vec<u16>), PlanError> {
        let variables = self
            .slots
            .into_iter()
            .collect::<Option<Vec<_>>>()
            .ok_or_else(|| PlanError::invalid("cannot infer the type of a bind marker"))?;
        let keys = self.keys.into_iter().collect::<Option<Vec<u16>>>();
        let keys = keys.filter(|_| !self.has_several_tables);
        Ok((variables, keys.unwrap_or_default()))
    }
}
