//! The functions of a client in no language: what each one sends, and what it reads.

use std::collections::BTreeSet;

use crate::ast::Role;
use crate::diagnostic::Diagnostic;
use crate::model::{
    Column, Constraint, Enum, EnumValue, Form, Model, Native, Statement, Stored, Table, Type,
};
use crate::names::{cql, qualified};
use crate::source::Span;
use crate::statements::{Kind, Planner, Rows, Typed, can_read_null, mask_leaves_type};

/// The enum of that column of a feed. No enum of the files can have this name.
pub(super) const OPERATION: &str = "cdc$operation";

/// An idle feed waits for half of this. Half of a node's own timeout could outlast that of the driver.
const FEED_TIMEOUT: &str = "10s";

/// A parameter, a column of a result, or a field.
#[derive(Clone)]
pub(super) struct Member {
    pub(super) name: String,
    pub(super) doc: String,
    pub(super) ty: Type,
    pub(super) is_nullable: bool,
    pub(super) may_be_unset: bool,
    /// Can it be a user type of which any fields are missing, as in a change that wrote only some?
    pub(super) is_partial: bool,
    /// Can it hold, at any depth, a value that its enum lacks or a user type with missing fields, as under a mask?
    pub(super) is_raw: bool,
    pub(super) span: Span,
}

impl Member {
    pub(super) fn new(name: &str, ty: Type, is_nullable: bool, span: Span) -> Self {
        Self {
            name: name.to_owned(),
            doc: String::new(),
            ty,
            is_nullable,
            may_be_unset: false,
            is_partial: false,
            is_raw: false,
            span,
        }
    }

    fn documented(self, doc: &str) -> Self {
        Self {
            doc: doc.to_owned(),
            ..self
        }
    }

    fn of(column: &Column) -> Self {
        // These are null until something is written to them.
        let begins_null =
            column.ty == Type::Native(Native::Counter) || is_unfrozen_user_type(&column.ty);
        let is_nullable = column.optional || begins_null;
        Self::new(&column.name, column.ty.clone(), is_nullable, column.span).documented(&column.doc)
    }
}

fn is_unfrozen_user_type(ty: &Type) -> bool {
    matches!(ty, Type::User { .. }) && ty.is_multi_cell()
}

/// The type of a result.
pub(super) struct Row {
    /// The words of its name.
    pub(super) name: String,
    pub(super) doc: String,
    /// Each with the index of its column.
    pub(super) columns: Vec<(usize, Member)>,
}

/// A function.
pub(super) struct Call {
    /// The words of its name.
    pub(super) name: String,
    /// What it comes from, for messages.
    pub(super) origin: String,
    pub(super) span: Span,
    pub(super) doc: String,
    pub(super) cql: String,
    pub(super) parameters: Vec<Member>,
    /// For each marker, the index of its parameter.
    pub(super) binds: Vec<usize>,
    pub(super) is_idempotent: bool,
    pub(super) is_transaction: bool,
    /// As the templates know it.
    pub(super) returns: &'static str,
    pub(super) row: Option<Row>,
    /// The index of `[applied]`.
    pub(super) applied: Option<usize>,
}

/// The name, behind its keyspace if `all` has it in another keyspace too.
pub(super) fn distinct<'a>(
    keyspace: &str,
    name: &str,
    mut all: impl Iterator<Item = (&'a str, &'a str)>,
) -> String {
    if all.any(|other| other.1 == name && other.0 != keyspace) {
        format!("{keyspace} {name}")
    } else {
        name.to_owned()
    }
}

/// The functions of all tables and views, and then those of the declared statements.
pub(super) fn all(model: &Model) -> (Vec<Call>, Vec<Diagnostic>) {
    let tables = model.tables.iter().filter(|table| !table.is_companion);
    let views = Vec::from_iter(
        model
            .views
            .iter()
            .filter_map(|view| model.view_as_table(view)),
    );
    let names = BTreeSet::from_iter(
        (tables.clone().chain(&views)).map(|table| (table.keyspace.as_str(), table.name.as_str())),
    );
    let of = |table| TableCalls::new(model, table, &names);
    let (mut calls, mut diagnostics) = (Vec::new(), Vec::new());
    for table in tables.map(of) {
        calls.push(table.get());
        // A repeated write could undo a later one, which a strongly consistent table must not allow.
        let is_idempotent = !model.is_strongly_consistent(table.table);
        calls.extend(table.writes().map(|call| Call {
            is_idempotent,
            ..call
        }));
        if table.table.options.cdc().is_some() {
            calls.extend([table.changes(), table.position()]);
        }
    }
    calls.extend(views.iter().map(|view| of(view).get()));
    let planner = Planner::new(model);
    for statement in &model.statements {
        match planner.declared(statement) {
            Ok(typed) => calls.push(declared(model, statement, typed)),
            Err(found) => diagnostics.extend(found),
        }
    }
    (calls, diagnostics)
}

fn declared(model: &Model, statement: &Statement, typed: Typed) -> Call {
    let all = model.statements.iter();
    let all = all.map(|one| (one.keyspace.as_str(), one.name.as_str()));
    let name = distinct(&statement.keyspace, &statement.name, all);
    let (title, span) = (
        format!("`{}.{}`", statement.keyspace, statement.name),
        statement.span,
    );
    let (returns, applied) = match (&typed.kind, &typed.rows) {
        (Kind::Conditional, _) => ("condition", Some(0)),
        (
            Kind::Transaction {
                applied: Some(index),
                ..
            },
            _,
        ) => ("outcome", Some(*index)),
        (_, Rows::None) => ("nothing", None),
        (_, Rows::One) => ("one", None),
        (_, Rows::AtMostOne) => ("optional", None),
        (_, Rows::Many) => ("many", None),
    };
    // A batch that is not applied returns several rows, in no order that its statements tell.
    let has_row = applied.is_none() || typed.rows != Rows::Many;
    let columns = typed.columns.into_iter().enumerate();
    let columns = columns.filter(|(index, _)| has_row && Some(*index) != applied);
    let columns = Vec::from_iter(columns.map(|(index, one)| {
        let mut member = Member::new(&one.name, one.ty, one.is_nullable, span);
        member.is_raw = one.is_raw;
        (index, member)
    }));
    let parameters = typed.parameters.into_iter().map(|one| Member {
        may_be_unset: one.may_be_unset,
        ..Member::new(&one.name, one.ty, one.is_nullable, span)
    });
    Call {
        row: (!columns.is_empty()).then(|| Row {
            name: format!("{name} row"),
            doc: format!("A row that {title} returns."),
            columns,
        }),
        name,
        origin: format!("the statement {title}"),
        span,
        doc: match statement.doc.as_str() {
            "" => format!("Runs the statement {title}."),
            doc => doc.to_owned(),
        },
        cql: typed.cql,
        parameters: parameters.collect(),
        binds: typed.binds,
        is_idempotent: typed.is_idempotent,
        is_transaction: matches!(typed.kind, Kind::Transaction { .. }),
        returns,
        applied,
    }
}

struct TableCalls<'a> {
    model: &'a Model,
    table: &'a Table,
    /// The words that stand for it in names.
    name: String,
    /// As CQL writes it.
    cql: String,
}

impl<'a> TableCalls<'a> {
    fn new(model: &'a Model, table: &'a Table, names: &BTreeSet<(&str, &str)>) -> Self {
        Self {
            model,
            table,
            name: distinct(&table.keyspace, &table.name, names.iter().copied()),
            cql: qualified(&table.keyspace, &table.name),
        }
    }

    /// The key, and then the other columns in the order of the text.
    fn columns(&self) -> impl Iterator<Item = &'a Column> {
        let cells = self.table.columns.iter();
        self.key()
            .chain(cells.filter(|column| matches!(column.role, Role::Static | Role::Regular)))
    }

    fn key(&self) -> impl Iterator<Item = &'a Column> + use<'a> {
        let table = self.table;
        table
            .with_role(Role::Partition)
            .chain(table.with_role(Role::Clustering))
    }

    fn call(&self, name: String, doc: String, cql: String, parameters: Vec<Member>) -> Call {
        Call {
            name,
            origin: format!("the table `{}`", self.table.full_name()),
            span: self.table.span,
            doc,
            cql,
            binds: (0..parameters.len()).collect(),
            parameters,
            is_idempotent: true,
            is_transaction: false,
            returns: "nothing",
            row: None,
            applied: None,
        }
    }

    /// A statement on one row; `head` is all before its WHERE.
    fn by_key(&self, verb: &str, doc: &str, head: &str) -> Call {
        let tests = Vec::from_iter(self.key().map(|column| cql(&column.name) + " = ?"));
        self.call(
            format!("{verb} {}", self.name),
            format!("{doc} a row of `{}`.", self.table.full_name()),
            format!("{head} FROM {} WHERE {}", self.cql, tests.join(" AND ")),
            self.key().map(Member::of).collect(),
        )
    }

    fn get(&self) -> Call {
        let columns = Vec::from_iter(self.columns().map(|column| {
            let mut member = Member::of(column);
            member.is_nullable |= can_read_null(column);
            member.is_raw = mask_leaves_type(self.model, column);
            member
        }));
        let head = format!("SELECT {}", listed(&columns));
        let doc = match self.table.doc.as_str() {
            "" => format!("A row of `{}`.", self.table.full_name()),
            doc => doc.to_owned(),
        };
        Call {
            returns: "optional",
            row: Some(row(format!("{} row", self.name), doc, columns)),
            ..self.by_key("get", "Reads", &head)
        }
    }

    fn writes(&self) -> impl Iterator<Item = Call> {
        let insert = (!self.table.has_counters()).then(|| self.insert());
        insert
            .into_iter()
            .chain([self.by_key("delete", "Deletes", "DELETE")])
    }

    fn insert(&self) -> Call {
        let parameters = Vec::from_iter(self.columns().map(|column| {
            let mut member = Member::of(column);
            let is_required = column.constraints.contains(&Constraint::NOT_NULL);
            member.may_be_unset = !is_required
                && (member.is_nullable || column.ty.is_multi_cell() || column.role == Role::Static);
            // Null satisfies no constraint.
            member.is_nullable &= column.constraints.is_empty();
            member
        }));
        let (names, markers) = (listed(&parameters), vec!["?"; parameters.len()].join(", "));
        self.call(
            format!("insert {}", self.name),
            format!(
                "Writes a row of `{}`. A column that is unset keeps its value, and null deletes it.",
                self.table.full_name()
            ),
            format!("INSERT INTO {} ({names}) VALUES ({markers})", self.cql),
            parameters,
        )
    }

    /// What the feed calls its position in a result.
    fn position_column(&self) -> &'static str {
        match self.table.column("position") {
            Some(_) => "\"cdc$position\"",
            None => "position",
        }
    }

    fn native(&self, name: &str, native: Native, is_nullable: bool) -> Member {
        Member::new(name, Type::Native(native), is_nullable, self.table.span)
    }

    fn changes(&self) -> Call {
        let (span, table) = (self.table.span, self.table.full_name());
        let mut columns = vec![
            Member::new(OPERATION, Type::Enum(OPERATION.to_owned()), false, span),
            self.native("cdc$time", Native::TimeUuid, false)
                .documented("The write time, which all rows of one write to a partition share."),
            self.native("cdc$ttl", Native::BigInt, true)
                .documented("The TTL of the written values, in seconds."),
            self.native("cdc$preimage", Native::Text, true).documented(
                "In the delta of a row, `full`, `true` or `false`. With `false`, a missing pre-image does not mean a new row.",
            ),
            self.native("cdc$postimage", Native::Boolean, true)
                .documented("In an insert or update, whether a post-image follows."),
        ];
        columns.extend(self.columns().flat_map(|one| logged(self.model, one)));
        let cql = format!(
            "SELECT {} AS \"cdc$position\", {} FROM CHANGES({}) WHERE position > ? USING TIMEOUT {FEED_TIMEOUT}",
            self.position_column(),
            listed(&columns),
            self.cql
        );
        columns.insert(0, self.native("cdc$position", Native::Blob, false));
        let doc = format!(
            "Reads a page of the changes of `{table}` after a position, and waits a little if there is none.\n\
             An empty position is that of the oldest change. Save the page's position even if it has no changes."
        );
        let parameters = vec![self.native("position", Native::Blob, false)];
        Call {
            returns: "changes",
            row: Some(row(
                format!("{} change", self.name),
                format!("A change of `{table}`."),
                columns,
            )),
            ..self.call(format!("get {} changes", self.name), doc, cql, parameters)
        }
    }

    fn position(&self) -> Call {
        let table = self.table.full_name();
        let cql = format!(
            "SELECT {} AS position FROM CHANGES({}) WHERE position > now()",
            self.position_column(),
            self.cql
        );
        let doc = format!("Reads the position that all later changes of `{table}` follow.");
        let columns = vec![self.native("position", Native::Blob, false)];
        let what = format!("A position in the feed of `{table}`.");
        Call {
            returns: "one",
            row: Some(row(format!("{} position", self.name), what, columns)),
            ..self.call(format!("get {} position", self.name), doc, cql, Vec::new())
        }
    }
}

fn row(name: String, doc: String, columns: Vec<Member>) -> Row {
    let columns = columns.into_iter().enumerate().collect();
    Row { name, doc, columns }
}

fn listed(members: &[Member]) -> String {
    Vec::from_iter(members.iter().map(|member| cql(&member.name))).join(", ")
}

/// The columns that a feed has for a column of its table.
fn logged(model: &Model, column: &Column) -> Vec<Member> {
    let member = |prefix: &str, ty| Member {
        is_raw: mask_leaves_type(model, column),
        ..Member::new(&format!("{prefix}{}", column.name), ty, true, column.span)
    };
    let time = || Box::new(Type::Native(Native::TimeUuid));
    let mut value = member("", column.ty.clone()).documented(&column.doc);
    let element_key = match &column.ty {
        Type::List(element, Form::Cells) => {
            value.ty = Type::Map(time(), element.clone(), Form::Frozen);
            Some(time())
        }
        Type::Set(key, Form::Cells) | Type::Map(key, _, Form::Cells) => Some(key.clone()),
        ty if is_unfrozen_user_type(ty) => {
            value.is_partial = true;
            Some(Box::new(Type::Native(Native::SmallInt)))
        }
        _ => None,
    };
    let mut members = vec![value];
    if !column.role.is_key() {
        let deleted = member("cdc$deleted_", Type::Native(Native::Boolean));
        members.push(deleted.documented("True if the column was set to null or replaced."));
    }
    members.extend(element_key.map(|key| {
        member("cdc$deleted_elements_", Type::Set(key, Form::Frozen))
            .documented("The removed keys, elements or numbers of fields.")
    }));
    members
}

/// The values of `cdc$operation`.
pub(super) fn operations(span: Span) -> Enum {
    let names = [
        "pre_image",
        "update",
        "insert",
        "row_delete",
        "partition_delete",
        "range_start_inclusive",
        "range_start_exclusive",
        "range_end_inclusive",
        "range_end_exclusive",
        "post_image",
        "truncate",
    ];
    let values = names.into_iter().zip(0..).map(|(name, number)| EnumValue {
        name: name.to_owned(),
        stored: Stored::Number(number),
        doc: String::new(),
        span,
    });
    Enum {
        name: OPERATION.to_owned(),
        doc: "What a row of a feed stands for.".to_owned(),
        base: Native::TinyInt,
        values: values.collect(),
        retired: Vec::new(),
        span,
    }
}
