//! What may stand at a cursor. Completion lists it; hover and go to definition pick the one that does stand there.

use std::cell::LazyCell;

use gen_lsp_types::CompletionItemKind as Kind;

use super::context::Context;
use super::keywords::{self, Words};
use crate::ast::{Order, Role};
use crate::model::{
    Column, Enum, Fields, Function, Home, Keyspace, Model, Native, Partitioner, Table,
};
use crate::names;
use crate::options::{OPTIONS, OptionKind};
use crate::source::Span;
use crate::statements::Planner;

/// A keyword, or something that the files declare.
pub(super) struct Symbol {
    /// Without quotes.
    pub(super) name: String,
    /// As it is written in a file.
    pub(super) spelling: String,
    pub(super) kind: Kind,
    /// Its declaration in short; may be empty.
    pub(super) signature: String,
    /// Markdown; may be empty.
    pub(super) doc: String,
    /// Its name in its declaration.
    pub(super) span: Option<Span>,
}

impl Symbol {
    fn word(kind: Kind, name: &str, doc: &str) -> Self {
        Self {
            name: name.to_owned(),
            spelling: name.to_owned(),
            kind,
            signature: String::new(),
            doc: doc.to_owned(),
            span: None,
        }
    }

    fn declared(kind: Kind, name: &str, signature: String, doc: &str, span: Span) -> Self {
        Self {
            spelling: names::dsl(name),
            signature,
            span: Some(span),
            ..Self::word(kind, name, doc)
        }
    }

    /// For names of tuples and enums, which have capitals without quotes.
    fn unquoted(self) -> Self {
        Self {
            spelling: self.name.clone(),
            ..self
        }
    }

    /// For texts.
    fn quoted(self) -> Self {
        Self {
            spelling: format!("\"{}\"", self.name),
            ..self
        }
    }
}

fn words(kind: Kind, words: Words) -> Vec<Symbol> {
    words
        .iter()
        .map(|(name, doc)| Symbol::word(kind, name, doc))
        .collect()
}

fn values(names: &[&str]) -> Vec<Symbol> {
    names
        .iter()
        .map(|name| Symbol::word(Kind::Value, name, ""))
        .collect()
}

fn texts(phrase: &[String]) -> Vec<&str> {
    phrase.iter().map(String::as_str).collect()
}

pub(super) fn expected(model: &Model, context: &Context) -> Vec<Symbol> {
    let phrase = texts(&context.phrase);
    let blocks: Vec<Vec<&str>> = context.blocks.iter().map(|head| texts(head)).collect();
    let blocks: Vec<&[&str]> = blocks.iter().map(Vec::as_slice).collect();
    match (blocks.as_slice(), phrase.as_slice()) {
        ([], head) => in_head(model, head),
        ([["keyspace", ..]], []) => words(Kind::Property, keywords::KEYSPACE),
        ([["keyspace", ..]], ["replication", "="]) => words(Kind::Value, keywords::REPLICATION),
        ([["keyspace", ..]], ["durable_writes", "="]) => values(&["true", "false"]),
        ([["keyspace", ..]], ["consistency", "="]) => values(&["eventual", "global"]),
        ([["table", keyspace, ".", name, ..]], ["index", _, rest @ ..]) => {
            in_index(model, model.table(keyspace, name), rest)
        }
        ([["table", keyspace, ..]], member) => in_table(model, keyspace, member),
        ([["view", keyspace, ".", _, "of", base]], member) => {
            in_view(model, model.table(keyspace, base), member)
        }
        ([["type", keyspace, ..]], [_, ty @ ..]) if starts_type(ty) => types(model, Some(keyspace)),
        ([["tuple", ..]], [_, ty @ ..]) if starts_type(ty) => types(model, None),
        ([["type", ..]], [.., "@"]) => words(Kind::Property, keywords::ANNOTATIONS),
        ([["function", ..]], []) => words(Kind::Property, keywords::FUNCTION),
        ([["function", ..]], ["called_on_null_input", "="]) => values(&["true", "false"]),
        ([["aggregate", ..]], []) => words(Kind::Property, keywords::AGGREGATE),
        ([["aggregate", keyspace, ..]], ["sfunc" | "finalfunc" | "reducefunc", "="]) => {
            functions(model, keyspace)
        }
        ([["enum", ..]], []) => words(Kind::Keyword, keywords::ENUM),
        ([_, ["options"]], []) => options(),
        ([_, ["options"]], ["caching", "="]) => values(&["all", "keys", "rows", "none"]),
        ([_, ["options"]], ["transactional_mode", "="]) => values(&["full", "off"]),
        ([_, ["options"]], [name, "="]) if is_boolean(name) => values(&["true", "false"]),
        ([item, .., [owner, "="] | ["index", .., "using", owner]], entry) => match entry {
            [] => values(keywords::map_keys(owner, item.first() == Some(&"keyspace"))),
            ["class", "="] => values(keywords::map_values(owner, "class"))
                .into_iter()
                .map(Symbol::quoted)
                .collect(),
            [key, "="] => values(keywords::map_values(owner, key)),
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

/// Outside of all braces.
fn in_head(model: &Model, head: &[&str]) -> Vec<Symbol> {
    match head {
        [] => words(Kind::Keyword, keywords::ITEMS),
        ["retired"] => vec![Symbol::word(Kind::Keyword, "table", "")],
        ["table" | "type" | "view" | "function" | "aggregate" | "statement"]
        | ["retired", "table"] => model.keyspaces.iter().map(keyspace).collect(),
        ["view", _, ".", _] => words(Kind::Keyword, keywords::OF),
        ["view", keyspace, ".", _, "of"] => model
            .tables
            .iter()
            .filter(|table| table.keyspace == *keyspace)
            .map(table)
            .collect(),
        ["table", .., "@"] => words(Kind::Property, keywords::TABLE_ATTRIBUTES),
        ["keyspace" | "type", .., "@"] => words(Kind::Property, keywords::ANNOTATIONS),
        ["statement", .., "@"] if head.contains(&")") => {
            words(Kind::Property, keywords::STATEMENT_ATTRIBUTES)
        }
        ["statement", .., "@"] => words(Kind::Property, keywords::PARAMETER_ATTRIBUTES),
        ["function", .., ")"] => vec![Symbol::word(Kind::Keyword, "returns", "")],
        ["aggregate", .., ")"] => vec![Symbol::word(Kind::Keyword, "stype", "")],
        ["function", keyspace, .., "returns" | "<"]
        | ["function", keyspace, .., "(" | ",", _]
        | ["aggregate", keyspace, .., "stype" | "(" | "," | "<"] => types(model, Some(keyspace)),
        ["enum", _, ":"] => values(&["text", "ascii", "tinyint", "smallint", "int", "bigint"]),
        _ => Vec::new(),
    }
}

fn in_table(model: &Model, keyspace: &str, member: &[&str]) -> Vec<Symbol> {
    let is_column = |first: &str| Role::ALL.iter().any(|role| role.keyword() == first);
    match member {
        [] => words(Kind::Keyword, keywords::TABLE),
        ["home"] => Home::ALL
            .map(|home| Symbol::word(Kind::Value, home.keyword(), keywords::home(home)))
            .into(),
        ["partitioner"] => values(&Partitioner::ALL.map(Partitioner::class))
            .into_iter()
            .map(Symbol::quoted)
            .collect(),
        [.., "@", "mask", "("] => functions(model, keyspace),
        [first, _, .., "@"] if is_column(first) => {
            words(Kind::Property, keywords::COLUMN_ATTRIBUTES)
        }
        [first, _, ty @ ..] if is_column(first) && starts_type(ty) => types(model, Some(keyspace)),
        ["clustering", _, _] | ["clustering", _, .., ">"] => words(Kind::Keyword, keywords::ORDER),
        _ => Vec::new(),
    }
}

/// `written` is what follows the name of the index.
fn in_index(model: &Model, table: Option<&Table>, written: &[&str]) -> Vec<Symbol> {
    match written {
        [] => words(Kind::Keyword, keywords::ON),
        ["on"] => columns(model, table)
            .chain(words(Kind::Function, keywords::INDEX_PARTS))
            .collect(),
        ["on", _, "("] | ["on", "("] => columns(model, table).collect(),
        ["on", _] | [.., ")"] => words(Kind::Keyword, keywords::INDEX_TAIL),
        [.., "local"] => words(Kind::Keyword, &[keywords::USING]),
        [.., "using"] => words(Kind::Value, keywords::INDEX_CLASSES),
        _ => Vec::new(),
    }
}

fn in_view(model: &Model, base: Option<&Table>, member: &[&str]) -> Vec<Symbol> {
    match member {
        [] => words(Kind::Keyword, keywords::VIEW),
        ["partition" | "clustering" | "column"] => columns(model, base).collect(),
        ["clustering", _] => words(Kind::Keyword, keywords::ORDER),
        _ => Vec::new(),
    }
}

fn columns(model: &Model, table: Option<&Table>) -> impl Iterator<Item = Symbol> {
    let all = table.into_iter().flat_map(|table| &table.columns);
    all.filter(|declared| declared.role != Role::Retired)
        .map(|declared| column(model, declared))
}

fn is_boolean(name: &str) -> bool {
    OPTIONS.iter().any(|option| {
        option.name == name && matches!(option.kind, OptionKind::Boolean | OptionKind::BooleanOrMap)
    })
}

/// Whether a type follows this beginning of one.
fn starts_type(written: &[&str]) -> bool {
    !matches!(written, [.., "vector", "<", _, ","]) && matches!(written, [] | [.., "<" | ","])
}

/// Those that can be used in a keyspace, the declared ones first.
fn types(model: &Model, keyspace: Option<&str>) -> Vec<Symbol> {
    let user_types = model
        .user_types
        .iter()
        .filter(|ty| ty.keyspace.as_deref() == keyspace);
    let declared = model
        .tuples
        .iter()
        .chain(user_types)
        .map(|ty| fields(model, ty));
    let natives = Native::ALL
        .map(|native| Symbol::word(Kind::Class, native.name(), keywords::native(native)));
    let declared = declared.chain(model.enums.iter().map(enumeration));
    declared
        .chain(natives)
        .chain(words(Kind::Class, keywords::CONSTRUCTORS))
        .collect()
}

fn options() -> Vec<Symbol> {
    let all = OPTIONS.iter().map(|option| {
        let takes = match option.kind {
            OptionKind::Seconds | OptionKind::Milliseconds => {
                "A duration, such as `30d`, `12h`, `10m` or `0s`"
            }
            OptionKind::Number => "A number",
            OptionKind::Boolean => "`true` or `false`",
            OptionKind::BooleanOrMap => "`true`, `false` or a map such as `{ enabled = true }`",
            OptionKind::Text => "A quoted string",
            OptionKind::Caching => "`all`, `keys`, `rows`, `none` or a map",
            OptionKind::Map => "A map",
        };
        Symbol::word(
            Kind::Property,
            option.name,
            &format!("CQL's `{}`. {takes}.", option.cql),
        )
    });
    all.collect()
}

/// Everything that the files declare.
pub(super) fn declared(model: &Model) -> Vec<Symbol> {
    let mut all: Vec<Symbol> = model.keyspaces.iter().map(keyspace).collect();
    for declared in &model.tables {
        all.push(table(declared));
        all.extend(
            declared
                .columns
                .iter()
                .map(|declared| column(model, declared)),
        );
        all.extend(declared.indexes.iter().map(|index| {
            let class = index
                .kind()
                .map(|kind| format!(" using {kind}"))
                .unwrap_or_default();
            let signature = format!(
                "index {} on {}{class}",
                names::dsl(&index.name),
                index.target()
            );
            Symbol::declared(
                Kind::Reference,
                &index.name,
                signature,
                &index.doc,
                index.span,
            )
        }));
    }
    all.extend(model.views.iter().map(|view| {
        let key = primary_key(|role| view.with_role(role).map(|column| names::cql(&column.name)));
        let signature = format!("view {} of {}\n{key}", view.full_name(), view.base);
        Symbol::declared(Kind::Struct, &view.name, signature, &view.doc, view.span)
    }));
    for ty in model.tuples.iter().chain(&model.user_types) {
        all.push(fields(model, ty));
        all.extend(ty.fields.iter().map(|field| {
            let signature = format!("{} {}", names::dsl(&field.name), model.cql_type(&field.ty));
            Symbol::declared(Kind::Field, &field.name, signature, &field.doc, field.span)
        }));
    }
    all.extend(model.functions.iter().map(|one| function(model, one)));
    all.extend(statements(model));
    for ty in &model.enums {
        all.push(enumeration(ty));
        all.extend(ty.values.iter().map(|value| {
            let signature = format!("{} = {}", value.name, value.stored);
            Symbol::declared(
                Kind::EnumMember,
                &value.name,
                signature,
                &value.doc,
                value.span,
            )
        }));
    }
    all
}

/// With their types, where they have no errors.
fn statements(model: &Model) -> impl Iterator<Item = Symbol> {
    let planner = LazyCell::new(|| Planner::new(model));
    model.statements.iter().map(move |one| {
        let typed = planner.declared(one).map(|typed| typed.signature(one));
        let signature = typed.unwrap_or_else(|_| format!("statement {}", one.full_name()));
        Symbol::declared(Kind::Function, &one.name, signature, &one.doc, one.span)
    })
}

/// Those that an aggregate or a mask can name.
fn functions(model: &Model, keyspace: &str) -> Vec<Symbol> {
    let all = model.functions.iter();
    all.filter(|one| one.keyspace == keyspace && !one.is_aggregate())
        .map(|one| function(model, one))
        .collect()
}

fn function(model: &Model, function: &Function) -> Symbol {
    let [item, word] = crate::ast::Function::keywords(function.is_aggregate());
    let signature = format!(
        "{item} {}.{}({}) {word} {}",
        function.keyspace,
        names::dsl(&function.name),
        model.signature(&function.parameters),
        model.signature([&function.ty])
    );
    Symbol::declared(
        Kind::Function,
        &function.name,
        signature,
        &function.doc,
        function.span,
    )
}

fn keyspace(keyspace: &Keyspace) -> Symbol {
    let replication = keyspace
        .replication
        .iter()
        .map(|(key, value)| format!("{key} = {value}"));
    let signature = format!(
        "keyspace {}\nreplication {{ {} }}",
        names::dsl(&keyspace.name),
        list(replication)
    );
    Symbol::declared(
        Kind::Module,
        &keyspace.name,
        signature,
        &keyspace.doc,
        keyspace.span,
    )
}

fn primary_key<I: Iterator<Item = String>>(names: impl Fn(Role) -> I) -> String {
    let partition = format!("({})", list(names(Role::Partition)));
    format!(
        "PRIMARY KEY ({})",
        list([partition].into_iter().chain(names(Role::Clustering)))
    )
}

fn table(table: &Table) -> Symbol {
    let key = primary_key(|role| table.with_role(role).map(|column| names::cql(&column.name)));
    let signature = format!("table {}\n{key}", table.full_name());
    Symbol::declared(Kind::Struct, &table.name, signature, &table.doc, table.span)
}

/// With the type that CQL sees.
fn column(model: &Model, column: &Column) -> Symbol {
    let optional = if column.optional { "?" } else { "" };
    let order = if column.order == Order::Descending {
        " desc"
    } else {
        ""
    };
    let (name, ty) = (names::dsl(&column.name), model.cql_type(&column.ty));
    let signature = format!("{} {name} {ty}{optional}{order}", column.role.keyword());
    Symbol::declared(
        Kind::Field,
        &column.name,
        signature,
        &column.doc,
        column.span,
    )
}

fn fields(model: &Model, ty: &Fields) -> Symbol {
    let fields = list(ty.fields.iter().map(|field| {
        let optional = if field.optional { "?" } else { "" };
        format!(
            "{} {}{optional}",
            names::dsl(&field.name),
            model.cql_type(&field.ty)
        )
    }));
    let symbol = |head: String| {
        Symbol::declared(
            Kind::Struct,
            &ty.name,
            format!("{head} {{ {fields} }}"),
            &ty.doc,
            ty.span,
        )
    };
    match &ty.keyspace {
        Some(keyspace) => symbol(format!("type {keyspace}.{}", names::dsl(&ty.name))),
        None => symbol(format!("tuple {}", ty.name)).unquoted(),
    }
}

fn enumeration(ty: &Enum) -> Symbol {
    let values = list(ty.values.iter().map(|value| value.name.clone()));
    let signature = format!("enum {} : {} {{ {values} }}", ty.name, ty.base.name());
    Symbol::declared(Kind::Enum, &ty.name, signature, &ty.doc, ty.span).unquoted()
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}
