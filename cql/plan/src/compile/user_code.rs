//! The patterns and function bodies that a statement runs or defines. Planning only lists them.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::{
    AlterTableAction, Change, Constraint, CreateFunction, DropType, Keyspace, Schema, Table,
    UserFunction,
};
use cql_syntax::StatementKind;
use cql_types::quoted;

use crate::code::{CodeCache, Source, compile_body, may_name_types};
use crate::error::{DiagnosticCode, PlanError};
use crate::pattern::Pattern;
use crate::plan::{Prepared, PreparedKind, WritePlan};

/// What must be compiled between the authorization of a statement and its execution.
#[derive(Debug, Default)]
pub struct UserCode {
    /// The written tables that have patterns.
    tables: Vec<Arc<Table>>,
    functions: Vec<(Arc<UserFunction>, Arc<Keyspace>)>,
    definitions: Vec<Definition>,
}

/// A part of a schema change that only compiling can validate.
#[derive(Debug)]
enum Definition {
    Pattern { text: String, column: String },
    Body(Box<CreateFunction>),
    DroppedType(DropType),
}

impl UserCode {
    /// `None` if the statement has none.
    #[must_use]
    pub fn of(prepared: &Prepared, schema: &Schema) -> Option<Arc<Self>> {
        let mut code = Self::default();
        code.add(&prepared.kind, schema);
        if let Some(functions) = &prepared.functions {
            code.functions.extend(functions.bodies());
        }
        let is_empty = code.sources().next().is_none() && code.definitions.is_empty();
        (!is_empty).then(|| Arc::new(code))
    }

    /// What a change of the schema defines.
    #[must_use]
    pub fn of_change(change: &Change) -> Self {
        Self {
            definitions: definitions(change),
            ..Self::default()
        }
    }

    fn add(&mut self, kind: &PreparedKind, schema: &Schema) {
        match kind {
            PreparedKind::Write(plan) => self.add_write(plan, schema),
            PreparedKind::Batch(batch) => {
                for plan in &batch.statements {
                    self.add_write(plan, schema);
                }
            }
            PreparedKind::Transaction(transaction) => {
                for plan in transaction.writes() {
                    self.add_write(plan, schema);
                }
            }
            PreparedKind::Explain(explain) => self.add(&explain.explained, schema),
            PreparedKind::Schema(change) => self.definitions = definitions(change),
            _ => {}
        }
    }

    fn add_write(&mut self, plan: &WritePlan, schema: &Schema) {
        let table = plan.table();
        if table.has_constraints()
            && !self.tables.iter().any(|known| Arc::ptr_eq(known, table))
            && patterns(table).next().is_some()
        {
            self.tables.push(Arc::clone(table));
        }
        // The result of a condition shows masks.
        if table.has_masks()
            && plan.is_conditional()
            && let Some(keyspace) = schema.keyspace(&table.keyspace)
        {
            let masks = table.columns().iter().filter_map(|one| one.mask.as_ref());
            let functions = masks.filter_map(|mask| mask.user_function(keyspace));
            self.functions
                .extend(functions.map(|one| (Arc::clone(one), Arc::clone(keyspace))));
        }
    }

    fn sources(&self) -> impl Iterator<Item = Source<'_>> {
        let bodies = self.functions.iter();
        (self.tables.iter().flat_map(|table| patterns(table)))
            .chain(bodies.map(|(function, keyspace)| Source::Body(function, keyspace)))
    }

    /// Whether all that the statement runs is compiled.
    #[must_use]
    pub fn is_compiled(&self) -> bool {
        self.sources().all(Source::is_compiled)
    }

    /// Whether the statement can run without [`Self::compile_next`].
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.definitions.is_empty() && self.is_compiled()
    }

    /// Whether the statement defines a function.
    #[must_use]
    pub fn defines_function(&self) -> bool {
        matches!(self.definitions.first(), Some(Definition::Body(_)))
    }

    /// Whether the statement defines a function whose body release 0.5 refuses. This compiles the body.
    #[must_use]
    pub fn defines_new_java(&self, schema: &Schema) -> bool {
        if let Some(Definition::Body(create)) = self.definitions.first()
            && let Some(keyspace) = schema.keyspace(&create.keyspace)
            && let Ok(function) = create.to_function(keyspace)
        {
            compile_body(&function, keyspace).is_ok_and(|program| program.is_new())
        } else {
            false
        }
    }

    /// Compiles all the patterns and bodies that a change defines, on the calling thread.
    ///
    /// # Errors
    /// `INVALID` if one does not compile.
    pub fn check_definitions(change: &Change, schema: &Schema) -> Result<(), PlanError> {
        definitions(change)
            .iter()
            .try_for_each(|definition| definition.check(schema))
    }

    /// Compiles one item, which can take tens of milliseconds. `position` is zero at first, and then what the last call has
    /// returned; `None` means that all is done. `text` is that of the statement.
    ///
    /// # Errors
    /// `INVALID` if a definition does not compile.
    pub fn compile_next(
        &self,
        position: usize,
        cache: &CodeCache,
        schema: &Schema,
        text: &str,
    ) -> Result<Option<usize>, PlanError> {
        if let Some(definition) = self.definitions.get(position) {
            definition
                .check(schema)
                .map_err(|error| with_place(error, text))?;
            let next = position + 1;
            return Ok((next < self.definitions.len()).then_some(next));
        }
        let mut missing =
            (self.sources().enumerate().skip(position)).filter(|(_, one)| !one.is_compiled());
        if let Some((_, source)) = missing.next() {
            source.load(cache);
        }
        Ok(missing.next().map(|(next, _)| next))
    }
}

fn patterns(table: &Table) -> impl Iterator<Item = Source<'_>> {
    let constraints = table.columns().iter().flat_map(|one| &one.constraints);
    constraints.filter_map(|constraint| match constraint {
        Constraint::Regexp {
            pattern, compiled, ..
        } => Some(Source::Pattern(pattern, compiled)),
        _ => None,
    })
}

fn definitions(change: &Change) -> Vec<Definition> {
    let columns = match change {
        Change::CreateFunction(create) => return vec![Definition::Body(Box::new(create.clone()))],
        Change::DropType(drop) => return vec![Definition::DroppedType(drop.clone())],
        Change::CreateTable(create) => &create.columns,
        Change::AlterTable(alter) => match &alter.action {
            AlterTableAction::Add { columns, .. } => columns,
            AlterTableAction::Check {
                column,
                constraints: Some(constraints),
                ..
            } => return distinct_patterns([(column, constraints)]),
            _ => return Vec::new(),
        },
        _ => return Vec::new(),
    };
    distinct_patterns(columns.iter().map(|one| (&one.name, &one.constraints)))
}

fn distinct_patterns<'a>(
    columns: impl IntoIterator<Item = (&'a String, &'a Vec<Constraint>)>,
) -> Vec<Definition> {
    let mut found = BTreeMap::new();
    for (column, constraints) in columns {
        for constraint in constraints {
            if let Constraint::Regexp { pattern, .. } = constraint {
                found.entry(pattern).or_insert(column);
            }
        }
    }
    Vec::from_iter(found.into_iter().map(|(text, column)| Definition::Pattern {
        text: text.clone(),
        column: column.clone(),
    }))
}

impl Definition {
    /// A keyspace or type that is missing is reported when the change is applied.
    fn check(&self, schema: &Schema) -> Result<(), PlanError> {
        match self {
            Self::Pattern { text, column } => Pattern::check_size(text).map_err(|why| {
                PlanError::invalid(format!(
                    "Invalid regular expression for column '{column}': {why}"
                ))
                .with_code(DiagnosticCode::Constraint)
            }),
            Self::Body(create) => {
                if let Some(keyspace) = schema.keyspace(&create.keyspace)
                    && let Ok(function) = create.to_function(keyspace)
                    && let Err(error) = compile_body(&function, keyspace)
                {
                    let message = format!("Java source compilation failed: {error}");
                    return Err(PlanError::invalid(message).with_code(DiagnosticCode::Function));
                }
                Ok(())
            }
            Self::DroppedType(drop) => schema
                .keyspace(&drop.keyspace)
                .map_or(Ok(()), |keyspace| check_unnamed(&drop.name, keyspace)),
        }
    }
}

/// Refuses to drop a type that a body names, because no restore could create that function again.
fn check_unnamed(ty: &str, keyspace: &Keyspace) -> Result<(), PlanError> {
    let mut without = Keyspace::clone(keyspace);
    without.types.remove(ty);
    for (signature, function) in &keyspace.functions {
        if may_name_types(function)
            && compile_body(function, &without).is_err()
            && compile_body(function, keyspace).is_ok()
        {
            return Err(PlanError::invalid(format!(
                "Cannot drop user type {}, because the body of function {signature} names it",
                quoted(ty)
            ))
            .with_code(DiagnosticCode::Ddl)
            .help("drop or replace the function first"));
        }
    }
    Ok(())
}

/// A change has no spans, so the text is parsed again.
fn with_place(error: PlanError, text: &str) -> PlanError {
    let Ok(statement) = cql_syntax::parse_statement(text) else {
        return error;
    };
    match &statement.kind {
        StatementKind::CreateFunction(create) => error.at(create.body.span),
        StatementKind::DropType(drop) => error.at(drop.name.name.span),
        _ => error,
    }
}
