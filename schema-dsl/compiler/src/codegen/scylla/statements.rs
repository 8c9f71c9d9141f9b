//! The functions of a table, each with its statement as a constant for those who need a batch or other options.

use super::types::{Scope, field_name};
use crate::ast::Role;
use crate::codegen::table_code::{is_counter, is_optional};
use crate::codegen::writer::Writer;
use crate::model::{Column, Constraint, Field, Table, Type};
use crate::names;

/// What a function does with its statement: the function of `support`, and its result.
type Action = (&'static str, &'static str);

const WRITE: Action = ("write", "Result<(), support::ExecutionError>");
const ROW: Action = ("one", "Result<Option<Row>, support::ReadError>");
const STATIC: Action = ("one", "Result<Option<Static>, support::ReadError>");
const ROWS: Action = ("many", "Result<support::Rows<Row>, support::ReadError>");

/// A part of a statement, with the arguments of the function and the values of its markers.
#[derive(Clone, Default)]
struct Clause {
    cql: String,
    arguments: Vec<String>,
    values: Vec<String>,
    /// Why a cluster refuses the statement, whatever its values are.
    refusal: Option<String>,
}

impl Clause {
    /// With a marker for each argument, given as name and type.
    fn new(cql: String, arguments: &[(&str, &str)]) -> Self {
        Self {
            cql,
            arguments: arguments
                .iter()
                .map(|(name, ty)| format!("{name}: {ty}"))
                .collect(),
            values: arguments
                .iter()
                .map(|(name, _)| format!("&{name}"))
                .collect(),
            refusal: None,
        }
    }

    /// With the key, which is the first argument and the last values.
    fn at(self, key: &Self) -> Self {
        Self {
            cql: format!("{} {}", self.cql, key.cql),
            arguments: [key.arguments.clone(), self.arguments].concat(),
            values: [self.values, key.values.clone()].concat(),
            refusal: self.refusal,
        }
    }
}

pub(super) struct Statements<'w, 'a> {
    scope: Scope<'a>,
    table: &'a Table,
    /// As CQL writes it.
    name: String,
    partition: Clause,
    primary_key: Clause,
    out: &'w mut Writer,
}

impl<'w, 'a> Statements<'w, 'a> {
    pub(super) fn new(scope: Scope<'a>, table: &'a Table, out: &'w mut Writer) -> Self {
        let key = |ty: &str, roles: &[Role]| {
            let columns = columns(table, roles);
            Clause {
                cql: format!("WHERE {}", joined(&columns, " = ?", " AND ")),
                arguments: vec![format!("key: &{ty}")],
                values: fields("key", &columns),
                refusal: None,
            }
        };
        let whole = if table.has(Role::Clustering) {
            "PrimaryKey"
        } else {
            "Key"
        };
        Self {
            scope,
            table,
            name: format!(
                "{}.{}",
                names::cql(&table.keyspace),
                names::cql(&table.name)
            ),
            partition: key("Key", &[Role::Partition]),
            primary_key: key(whole, &[Role::Partition, Role::Clustering]),
            out,
        }
    }

    fn function(&mut self, (call, result): Action, doc: &str, name: &str, clause: Clause) {
        let constant = name.to_uppercase();
        let arguments = [
            vec!["session: &support::CachingSession".to_owned()],
            clause.arguments,
        ]
        .concat();
        self.out.blank();
        let body = if let Some(why) = &clause.refusal {
            // Both names stay, so that programs which use them still compile.
            let deprecated = format!("#[deprecated = {why:?}]");
            self.out.doc(&format!("[`{name}`] has no statement."));
            self.out.line(&deprecated);
            self.out
                .line(&format!("pub const {constant}: &str = \"\";"));
            self.out.blank();
            self.out.doc("Always fails, without a request.");
            self.out.line(&deprecated);
            self.out
                .line("#[allow(unused_variables, reason = \"generated\")]");
            format!(
                "use ::scylla::errors::{{DbError, RequestAttemptError}};\n\
                 let why = {why:?};\n\
                 Err(RequestAttemptError::DbError(DbError::Invalid, why.to_owned()).into())"
            )
        } else {
            self.out.doc(&format!("The statement of [`{name}`]."));
            self.out
                .line(&format!("pub const {constant}: &str = {:?};", clause.cql));
            self.out.blank();
            self.out.doc(doc);
            format!(
                "let values: support::Values<'_> = &[{}];\nsupport::{call}(session, {constant}, values).await",
                clause.values.join(", ")
            )
        };
        self.out
            .function(&format!("pub async fn {name}"), &arguments, result, &body);
    }

    /// Why a cluster refuses each INSERT or UPDATE that names only these columns.
    fn refusal(&self, written: &[&Column]) -> Option<String> {
        let model = self.scope.model;
        // `self.table` may lack its extensions.
        let table = model.table(&self.table.keyspace, &self.table.name)?;
        if model.is_strongly_consistent(table) && !table.has_counters() {
            return None;
        }
        let left_out = table.columns.iter().find(|column| {
            is_not_null(column) && written.iter().all(|one| one.name != column.name)
        })?;
        Some(format!(
            "every INSERT and UPDATE must set the NOT NULL column `{}`; use a statement that does",
            left_out.name
        ))
    }

    pub(super) fn readers(&mut self) {
        // `support::many` wants the last column of the key first.
        let mut selected = columns(self.table, &[Role::Partition, Role::Clustering]);
        selected.rotate_right(1.min(self.primary_key.values.len()));
        selected.extend(self.table.with_role(Role::Regular));
        let select = |columns: &[&Column]| {
            Clause::new(
                format!("SELECT {} FROM {}", joined(columns, "", ", "), self.name),
                &[],
            )
        };
        let (rows, statics) = (
            select(&selected),
            select(&columns(self.table, &[Role::Static])),
        );
        if self.table.has(Role::Clustering) {
            let doc = "Reads the rows of a partition, in clustering order.";
            self.function(ROWS, doc, "read", rows.clone().at(&self.partition));
            self.function(
                ROW,
                "Reads a row.",
                "read_row",
                rows.clone().at(&self.primary_key),
            );
        } else {
            self.function(
                ROW,
                "Reads a row.",
                "read",
                rows.clone().at(&self.partition),
            );
        }
        if self.table.has(Role::Static) {
            let mut clause = statics.at(&self.partition);
            clause.cql.push_str(" LIMIT 1");
            self.function(
                STATIC,
                "Reads the static columns of a partition.",
                "read_static",
                clause,
            );
        }
        self.function(ROWS, "Reads all rows, in token order.", "scan", rows);
        self.out.blank();
        self.out.doc("Reads the rows that `clauses` select: all that follows the table in a SELECT, with markers for `values`.");
        let arguments = [
            "session: &support::CachingSession",
            "clauses: &str",
            "values: impl support::SerializeRow",
        ];
        let body = "support::many(session, &format!(\"{SCAN} {clauses}\"), values).await";
        self.out.function(
            "pub async fn select",
            &arguments.map(str::to_owned),
            ROWS.1,
            body,
        );
    }

    /// The functions that write one column, and those that delete.
    pub(super) fn writers(&mut self) {
        let cells = columns(self.table, &[Role::Static, Role::Regular]);
        for column in cells {
            self.column(column);
        }
        let delete = Clause::new(format!("DELETE FROM {}", self.name), &[]);
        if self.table.has(Role::Clustering) {
            self.function(
                WRITE,
                "Deletes a row.",
                "delete_row",
                delete.clone().at(&self.primary_key),
            );
        }
        self.function(
            WRITE,
            "Deletes a partition.",
            "delete_partition",
            delete.at(&self.partition),
        );
    }

    pub(super) fn inserts(&mut self) {
        let all = columns(
            self.table,
            &[Role::Partition, Role::Clustering, Role::Regular],
        );
        let markers = vec!["?"; all.len()].join(", ");
        let upsert = Clause {
            cql: format!(
                "INSERT INTO {} ({}) VALUES ({markers})",
                self.name,
                joined(&all, "", ", ")
            ),
            arguments: vec!["row: &Row".to_owned()],
            values: fields("row", &all),
            refusal: self.refusal(&all),
        };
        let unset = all.iter().map(|column| {
            let field = format!("row.{}", field_name(&column.name));
            if is_optional(column) {
                format!("&support::MaybeUnset::from_option({field}.as_ref())")
            } else if column.ty.is_multi_cell() {
                format!(
                    "&support::MaybeUnset::from_option((!{field}.is_empty()).then_some(&{field}))"
                )
            } else {
                format!("&{field}")
            }
        });
        let insert = Clause {
            values: unset.collect(),
            ..upsert.clone()
        };
        self.function(
            WRITE,
            "Writes a row that does not exist yet: absent values are not written.",
            "insert",
            insert,
        );
        self.function(
            WRITE,
            "Overwrites a row: absent values are deleted.",
            "upsert",
            upsert,
        );
        let statics = columns(self.table, &[Role::Static]);
        if !statics.is_empty() {
            let clause = Clause {
                cql: format!(
                    "UPDATE {} SET {}",
                    self.name,
                    joined(&statics, " = ?", ", ")
                ),
                arguments: vec!["statics: &Static".to_owned()],
                values: fields("statics", &statics),
                refusal: self.refusal(&statics),
            };
            let doc = "Writes the static columns of a partition: absent values are deleted.";
            self.function(WRITE, doc, "upsert_static", clause.at(&self.partition));
        }
    }

    fn update(&self, set: &str, arguments: &[(&str, &str)]) -> Clause {
        Clause::new(format!("UPDATE {} SET {set}", self.name), arguments)
    }

    fn delete(&self, what: &str, arguments: &[(&str, &str)]) -> Clause {
        Clause::new(format!("DELETE {what} FROM {}", self.name), arguments)
    }

    /// A function that writes one column; its name ends `verb` and `doc`.
    fn cells(&mut self, column: &Column, verb: &str, doc: &str, clause: Clause) {
        let key = if column.role == Role::Static {
            &self.partition
        } else {
            &self.primary_key
        };
        let mut clause = clause.at(key);
        clause.refusal = if clause.cql.starts_with("DELETE") {
            let why = || format!("`{}` is NOT NULL; delete the whole row", column.name);
            is_not_null(column).then(why)
        } else {
            self.refusal(&[column])
        };
        let function = format!("{verb}_{}", names::bare_snake(&column.name));
        self.function(
            WRITE,
            &format!("{doc} `{}`.", column.name),
            &function,
            clause,
        );
    }

    fn column(&mut self, column: &Column) {
        let name = names::cql(&column.name);
        if is_counter(column) {
            let mut clause = self.update(&format!("{name} = {name} + ?"), &[("by", "i64")]);
            clause.values = vec!["&::scylla::value::Counter(by)".to_owned()];
            return self.cells(
                column,
                "increment",
                "Adds `by`, which may be negative, to",
                clause,
            );
        }
        let set = self.update(
            &format!("{name} = ?"),
            &[("value", &self.scope.borrowed(&column.ty))],
        );
        self.cells(column, "set", "Sets", set);
        if is_optional(column) {
            self.cells(column, "clear", "Deletes", self.delete(&name, &[]));
        }
        if column.ty.is_multi_cell() {
            self.parts(column, &name);
        }
    }

    /// The elements or fields of a column that is not frozen.
    fn parts(&mut self, column: &Column, name: &str) {
        let scope = self.scope;
        match &column.ty {
            Type::List(..) => {
                let whole = scope.borrowed(&column.ty);
                let elements = [("elements", whole.as_str())];
                let append = self.update(&format!("{name} = {name} + ?"), &elements);
                self.cells(column, "append", "Adds elements at the end of", append);
                let prepend = self.update(&format!("{name} = ? + {name}"), &elements);
                self.cells(column, "prepend", "Adds elements at the start of", prepend);
            }
            Type::Set(element, _) => {
                let element = scope.borrowed(element);
                for (verb, doc, sign) in [
                    ("add", "Adds an element to", '+'),
                    ("remove", "Removes an element of", '-'),
                ] {
                    let mut clause = self.update(
                        &format!("{name} = {name} {sign} ?"),
                        &[("element", &element)],
                    );
                    clause.values = vec!["&vec![element]".to_owned()];
                    self.cells(column, verb, doc, clause);
                }
            }
            Type::Map(entry, value, _) => {
                let (entry, value) = (scope.borrowed(entry), scope.borrowed(value));
                let put = self.update(
                    &format!("{name}[?] = ?"),
                    &[("entry", &entry), ("value", &value)],
                );
                self.cells(column, "put", "Puts an entry into", put);
                let remove = self.delete(&format!("{name}[?]"), &[("entry", &entry)]);
                self.cells(column, "remove", "Removes an entry of", remove);
            }
            Type::User {
                keyspace, name: ty, ..
            } => {
                let ty = scope.model.user_type(keyspace, ty);
                for field in ty.into_iter().flat_map(|ty| &ty.fields) {
                    self.field(column, field);
                }
            }
            Type::Native(_)
            | Type::Tuple(_)
            | Type::Vector(..)
            | Type::Record(_)
            | Type::Enum(_)
            | Type::Unknown => {}
        }
    }

    fn field(&mut self, column: &Column, field: &Field) {
        let target = format!("{}.{}", names::cql(&column.name), names::cql(&field.name));
        let part = names::bare_snake(&field.name);
        let set = self.update(
            &format!("{target} = ?"),
            &[("value", &self.scope.borrowed(&field.ty))],
        );
        self.cells(
            column,
            &format!("set_{part}_of"),
            &format!("Sets `{}` of", field.name),
            set,
        );
        if field.optional {
            let doc = format!("Deletes `{}` of", field.name);
            self.cells(
                column,
                &format!("clear_{part}_of"),
                &doc,
                self.delete(&target, &[]),
            );
        }
    }
}

/// The columns of these roles, role by role.
pub(super) fn columns<'a>(table: &'a Table, roles: &[Role]) -> Vec<&'a Column> {
    roles
        .iter()
        .flat_map(|role| table.with_role(*role))
        .collect()
}

fn is_not_null(column: &Column) -> bool {
    column.constraints.contains(&Constraint::NOT_NULL)
}

fn joined(columns: &[&Column], suffix: &str, separator: &str) -> String {
    let names = columns
        .iter()
        .map(|column| names::cql(&column.name) + suffix);
    names.collect::<Vec<_>>().join(separator)
}

fn fields(of: &str, columns: &[&Column]) -> Vec<String> {
    columns
        .iter()
        .map(|column| format!("&{of}.{}", field_name(&column.name)))
        .collect()
}
