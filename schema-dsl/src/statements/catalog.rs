//! The schema that a server would have for the files, as far as it decides how statements are planned.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_plan::compile_ddl;
use cql_schema::{DataCenter, DryRun, Schema};
use cql_syntax::{Expr, ExprKind, Let, QualifiedName, StatementKind, TableOption, parse_statement};
use cql_types::Uuid;

use super::types;
use crate::model::{Column, Model, Type};
use crate::{cql, definition, names};

/// The options of tables that statements depend on. A mistake in another one must not hide its table.
const OPTIONS: [&str; 2] = ["cdc", "transactional_mode"];

pub(super) struct Catalog {
    pub(super) schema: Schema,
    /// What the server's code has not taken: the name by which statements would use it, and the reason.
    pub(super) refused: Vec<(String, String)>,
}

impl Catalog {
    pub(super) fn of(model: &Model) -> Self {
        let files = definition::Schema::of(model);
        let schema = Schema::empty(Uuid::nil());
        let data_center = DataCenter {
            name: Arc::from("datacenter1"),
            nodes: 1,
        };
        let mut proposer = DryRun::new(&schema, vec![data_center]);
        let mut catalog = Self {
            schema,
            refused: Vec::new(),
        };
        let mut create = |name: &str, text: String| match catalog.with(&text, &mut proposer) {
            Ok(schema) => catalog.schema = schema,
            Err(reason) => catalog.refused.push((name.to_owned(), reason)),
        };
        // Files need not declare their keyspaces.
        let keyspaces = (files.keyspaces.iter().map(|one| &one.name))
            .chain(files.tables.iter().map(|one| &one.keyspace));
        for name in BTreeSet::from_iter(keyspaces) {
            let mut text = format!(
                "CREATE KEYSPACE {} WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}}",
                names::cql(name)
            );
            if (model.keyspace(name)).is_some_and(|one| one.is_strongly_consistent) {
                text.push_str(" AND consistency = 'global'");
            }
            create(name, text);
        }
        for ty in &files.types {
            create(&ty.name, cql::user_type(ty, ""));
        }
        for function in &files.functions {
            create(&function.name, cql::function(function, "", ""));
        }
        for table in &files.tables {
            create(&table.name, cql::table(table, ""));
            for index in &table.indexes {
                create(&table.name, cql::index(table, index, ""));
            }
        }
        for view in &files.views {
            create(&view.name, cql::view(view, ""));
        }
        catalog
    }

    /// The schema after one more statement.
    fn with(&self, text: &str, proposer: &mut DryRun) -> Result<Schema, String> {
        let mut statement = parse_statement(text).map_err(|error| error.kind.to_string())?;
        if let StatementKind::CreateTable(create) = &mut statement.kind {
            create.options.retain(|option| match option {
                TableOption::Property(property) => OPTIONS.contains(&property.name.as_str()),
                TableOption::ClusteringOrder(..) | TableOption::CompactStorage(_) => true,
            });
        }
        let change = compile_ddl(&statement.kind, statement.span, &self.schema, None)
            .map_err(|error| error.message)?;
        let delta = cql_schema::apply(&change, &self.schema, proposer);
        Ok(delta.map_err(|error| error.message)?.schema)
    }
}

/// What the names in one part of a statement mean in the files.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub(super) model: &'a Model,
    pub(super) schema: &'a Schema,
    /// That of the statement.
    pub(super) keyspace: &'a str,
    /// The table that the part reads or writes.
    pub(super) table: Option<&'a QualifiedName>,
    /// The rows that a transaction names.
    pub(super) lets: &'a [Let],
    /// Are the values returned, and therefore masked?
    pub(super) is_result: bool,
}

impl<'a> Scope<'a> {
    pub(super) fn of(self, table: &'a QualifiedName) -> Self {
        Self {
            table: Some(table),
            ..self
        }
    }

    fn names(self) -> Option<(&'a str, &'a str)> {
        let QualifiedName { keyspace, name } = self.table?;
        let keyspace = keyspace.as_ref().map_or(self.keyspace, |one| one.as_str());
        Some((keyspace, name.as_str()))
    }

    /// The table as the server has it.
    pub(super) fn planned(self) -> Option<&'a cql_schema::Table> {
        let (keyspace, name) = self.names()?;
        self.schema.table(keyspace, name).map(|table| &**table)
    }

    /// A column of the table, or of the base of the view.
    pub(super) fn column(self, column: &str) -> Option<&'a Column> {
        let (keyspace, name) = self.names()?;
        let mut views = self.model.views.iter();
        let view = views.find(|view| view.keyspace == keyspace && view.name == name);
        let name = view.map_or(name, |view| &view.base);
        self.model.table(keyspace, name)?.column(column)
    }

    pub(super) fn column_type(self, column: &str) -> Option<&'a Type> {
        let column = self.column(column)?;
        let is_lost = self.is_result && types::mask_leaves_type(self.model, column);
        (!is_lost).then_some(&column.ty)
    }

    /// The type of an expression that yields a column or a part of one.
    pub(super) fn type_of(self, expr: &Expr) -> Option<&'a Type> {
        if let ExprKind::Column(name) = &expr.kind {
            self.column_type(name.as_str())
        } else if let ExprKind::Field { base, field } = &expr.kind {
            let is_base = |row: &&Let| matches!(&base.kind, ExprKind::Column(name) if name.text == row.name.text);
            match self.lets.iter().find(is_base) {
                Some(row) => self.of(&row.select.from).column_type(field.as_str()),
                None => types::field(self.model, self.type_of(base), field.as_str()),
            }
        } else if let ExprKind::Element { base, .. } = &expr.kind {
            types::element(self.type_of(base)).1
        } else if let ExprKind::Slice { base, .. } = &expr.kind {
            self.type_of(base)
        } else {
            let arguments = self.native_call(expr, &["coalesce", "max", "min"])?;
            // Literals and markers are checked against the type of the others. Another column may hold anything.
            let is_unknown = |one: &Expr| {
                self.type_of(one).is_none()
                    && matches!(
                        one.kind,
                        ExprKind::Column(_)
                            | ExprKind::Field { .. }
                            | ExprKind::Element { .. }
                            | ExprKind::Slice { .. }
                            | ExprKind::Call { .. }
                    )
            };
            if self.is_result && arguments.iter().any(is_unknown) {
                return None;
            }
            arguments.iter().find_map(|one| self.type_of(one))
        }
    }

    /// The arguments, if the expression calls one of these functions of the server.
    pub(super) fn native_call<'e>(self, expr: &'e Expr, names: &[&str]) -> Option<&'e [Expr]> {
        let ExprKind::Call {
            function,
            arguments,
        } = &expr.kind
        else {
            return None;
        };
        let name = function.name.as_str();
        let is_native = self.model.functions.iter().all(|one| one.name != name);
        (is_native && names.contains(&name)).then_some(arguments)
    }
}
