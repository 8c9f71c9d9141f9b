//! The text of an imported schema; its layout is made by the formatter.

use std::collections::BTreeMap;

use schema_compiler::clause;

use crate::ast::{self, Order, Role};
use crate::definition::{Column, Field, Function, Schema, Table, Type, UserType};
use crate::model::{
    Annotated, AnnotationKind, Condition, Constraint, FunctionKind, Index, IndexPart, Keyspace,
    Mask, TableId, View,
};
use crate::names::{dsl, dsl_text, is_plain, is_unprintable, short_class};
use crate::options::{OptionKind, OptionValue, Options};

pub(super) fn write(schema: &Schema) -> String {
    let mut out: String = schema
        .keyspaces
        .iter()
        .map(|one| keyspace(schema, one))
        .collect();
    out.extend(schema.types.iter().map(|one| user_type(schema, one)));
    out.extend(schema.functions.iter().map(function));
    out.extend(schema.tables.iter().map(|one| {
        let mut keyspaces = schema.keyspaces.iter();
        table(
            schema,
            one,
            !keyspaces.any(|known| known.name == one.keyspace && known.is_application()),
        )
    }));
    out.extend(schema.views.iter().map(view));
    out
}

/// The attributes for the comment and label of an object.
fn annotations(schema: &Schema, target: &Annotated) -> String {
    let attributes = AnnotationKind::ALL.into_iter().filter_map(|kind| {
        let text = schema.annotations.get(&(target.clone(), kind))?;
        schema
            .place(target)
            .map(|_| format!(" @{}({})", kind.keyword(), dsl_text(text)))
    });
    attributes.collect()
}

fn keyspace(schema: &Schema, keyspace: &Keyspace) -> String {
    let class = keyspace.replication.get("class");
    let replication = match class.map(|class| short_class(class)) {
        Some("LocalStrategy") | None => "local".to_owned(),
        Some("EverywhereStrategy") => "everywhere".to_owned(),
        Some(_) => sorted_map(&keyspace.replication),
    };
    let mut settings = vec![format!("replication = {replication}")];
    if !keyspace.durable_writes {
        settings.push("durable_writes = false".to_owned());
    }
    if !keyspace.tablets.is_empty() {
        settings.push(format!("tablets = {}", sorted_map(&keyspace.tablets)));
    }
    if keyspace.is_strongly_consistent {
        settings.push("consistency = global".to_owned());
    }
    if let Some(name) = &keyspace.leader_data_center {
        settings.push(format!("leader_data_center = {}", dsl_text(name)));
    }
    format!(
        "keyspace {}{} {{ {} }}\n",
        dsl(&keyspace.name),
        annotations(schema, &Annotated::Keyspace(keyspace.name.clone())),
        settings.join(", ")
    )
}

fn user_type(schema: &Schema, ty: &UserType) -> String {
    let fields = ty.fields.iter().map(
        |Field {
             name, ty: field, ..
         }| {
            let target = Annotated::Field(ty.keyspace.clone(), ty.name.clone(), name.clone());
            let (text, attributes) = (type_text(field), annotations(schema, &target));
            if field.is_bare_collection() {
                format!("{} unfrozen<{text}>?{attributes}\n", dsl(name))
            } else {
                format!("{} {text}?{attributes}\n", dsl(name))
            }
        },
    );
    format!(
        "type {}.{}{} {{\n{}}}\n",
        dsl(&ty.keyspace),
        dsl(&ty.name),
        annotations(
            schema,
            &Annotated::Type(ty.keyspace.clone(), ty.name.clone())
        ),
        String::from_iter(fields)
    )
}

fn function(function: &Function) -> String {
    let mut parameters = Vec::from_iter(function.parameters.iter().map(type_text));
    let settings = match &function.kind {
        FunctionKind::Scalar(scalar) => {
            for (parameter, name) in parameters.iter_mut().zip(&scalar.names) {
                *parameter = format!("{} {parameter}", dsl(name));
            }
            vec![
                (
                    "called_on_null_input",
                    scalar.called_on_null_input.then(|| "true".to_owned()),
                ),
                (
                    "language",
                    (scalar.language != "java").then(|| dsl(&scalar.language)),
                ),
                ("body", Some(dsl_text(&scalar.body))),
            ]
        }
        FunctionKind::Aggregate(aggregate) => {
            let takes_strings = clause::has_string_literals(&function.ty.to_string());
            vec![
                ("sfunc", Some(dsl(&aggregate.state_function))),
                ("reducefunc", aggregate.reduce_function.as_deref().map(dsl)),
                ("finalfunc", aggregate.final_function.as_deref().map(dsl)),
                (
                    "initcond",
                    aggregate
                        .initial
                        .as_ref()
                        .map(|text| literal(text, takes_strings)),
                ),
            ]
        }
    };
    let settings = settings
        .into_iter()
        .filter_map(|(name, value)| Some(format!("{name} = {}\n", value?)));
    let [item, word] = ast::Function::keywords(function.is_aggregate());
    format!(
        "{item} {}.{}({}) {word} {} {{\n{}}}\n",
        dsl(&function.keyspace),
        dsl(&function.name),
        parameters.join(", "),
        type_text(&function.ty),
        String::from_iter(settings)
    )
}

/// The comment as documentation, and the `options` line, which takes a comment that documentation would change.
fn comment_and_options(comment: &str, options: &Options) -> (String, String) {
    let is_kept = |line: &str| line.trim_end() == line && !line.contains(is_unprintable);
    let mut settings = Vec::new();
    let mut doc = String::new();
    if !comment.split('\n').all(is_kept) {
        settings.push(format!("comment = {}", dsl_text(comment)));
    } else if !comment.is_empty() {
        doc.extend(comment.split('\n').map(|line| format!("/// {line}\n")));
    }
    settings.extend(
        options
            .set
            .iter()
            .map(|(spec, value)| format!("{} = {}", spec.name, option(spec.kind, value))),
    );
    if settings.is_empty() {
        return (doc, String::new());
    }
    (doc, format!("options {{ {} }}\n", settings.join(", ")))
}

fn table(schema: &Schema, table: &Table, needs_home: bool) -> String {
    let (mut out, options) = comment_and_options(&table.comment, &table.options);
    out.push_str(&format!(
        "table {}.{}{} {{\n",
        dsl(&table.keyspace),
        dsl(&table.name),
        annotations(
            schema,
            &Annotated::Table(table.keyspace.clone(), table.name.clone())
        )
    ));
    if needs_home {
        out.push_str("home distributed\n");
    }
    let rule = TableId::of(&table.keyspace, &table.name).to_string();
    if let Some(id) = table.id.as_ref().filter(|id| !needs_home || **id != rule) {
        out.push_str(&format!("id {id}\n"));
    }
    out.push_str(&options);
    out.push('\n');
    out.extend(table.columns.iter().map(|one| {
        let target =
            Annotated::Column(table.keyspace.clone(), table.name.clone(), one.name.clone());
        format!("{}{}\n", column(one), annotations(schema, &target))
    }));
    out.push('\n');
    out.extend(table.indexes.iter().map(index));
    out + "}\n"
}

fn column(column: &Column) -> String {
    let is_user_type =
        matches!(&column.ty, Type::Named(name) if crate::model::Native::of_name(name).is_none());
    // What is stored as cells is never absent, only empty.
    let is_cells = column.ty.is_bare_collection() || is_user_type;
    let end = match column.role {
        Role::Clustering if column.order == Order::Descending => " desc",
        Role::Static | Role::Regular if !is_cells => "?",
        Role::Partition | Role::Clustering | Role::Static | Role::Regular | Role::Retired => "",
    };
    let mut attributes = String::from_iter(column.mask.as_ref().map(|one| mask(one, &column.ty)));
    if !column.constraints.is_empty() {
        let check = Constraint::joined(&column.constraints, &column.name);
        attributes.push_str(&format!(" @check({})", dsl_text(&check)));
    }
    if column.is_ttl {
        attributes.push_str(" @ttl");
    }
    format!(
        "{} {} {}{end}{attributes}",
        column.role.keyword(),
        dsl(&column.name),
        type_text(&column.ty),
    )
}

fn mask(mask: &Mask, column: &Type) -> String {
    let takes_strings =
        mask.function != "mask_replace" || clause::has_string_literals(&column.to_string());
    let mut arguments = Vec::from_iter(
        mask.arguments
            .iter()
            .map(|text| literal(text, takes_strings)),
    );
    if mask.keyspace.is_none() {
        return format!(" @{}({})", dsl(&mask.function), arguments.join(", "));
    }
    arguments.insert(0, dsl(&mask.function));
    format!(" @mask({})", arguments.join(", "))
}

/// A CQL literal as the language writes it.
fn literal(text: &str, takes_strings: bool) -> String {
    match text
        .strip_prefix('\'')
        .and_then(|rest| rest.strip_suffix('\''))
    {
        Some(string) if takes_strings => dsl_text(&string.replace("''", "'")),
        _ if text == "NULL" => "null".to_owned(),
        _ => scalar(text),
    }
}

fn index(index: &Index) -> String {
    let column = Vec::from_iter(index.columns().map(dsl)).join(", ");
    let mut out = match index.part {
        _ if !index.more_columns.is_empty() => format!("index {} on ({column})", dsl(&index.name)),
        None | Some(IndexPart::Values) => format!("index {} on {column}", dsl(&index.name)),
        Some(part) => format!("index {} on {}({column})", dsl(&index.name), part.keyword()),
    };
    if index.is_unique {
        out.push_str(" unique");
    }
    if index.is_local {
        out.push_str(" local");
    }
    match index.class.as_deref() {
        Some(Index::SASI) => out.push_str(" using sasi"),
        Some(class) => out.push_str(&format!(" using {}", dsl(class))),
        None => {}
    }
    if !index.options.is_empty() {
        out.push_str(&format!(" {}", sorted_map(&index.options)));
    }
    out + "\n"
}

fn view(view: &View) -> String {
    let (mut out, options) = comment_and_options(&view.doc, &view.options);
    out.push_str(&format!(
        "view {}.{} of {} {{\n",
        dsl(&view.keyspace),
        dsl(&view.name),
        dsl(&view.base)
    ));
    let implied = Vec::from_iter(view.key().map(|column| Condition::not_null(&column.name)));
    if view.conditions != implied {
        out.push_str(&format!(
            "where {}\n",
            dsl_text(&clause::joined(&view.conditions))
        ));
    }
    out.push_str(&options);
    out.push('\n');
    for column in view.key().chain(view.with_role(Role::Regular)) {
        let order = if column.order == Order::Descending {
            " desc"
        } else {
            ""
        };
        out.push_str(&format!(
            "{} {}{order}\n",
            column.role.keyword(),
            dsl(&column.name)
        ));
    }
    if view.has_all_columns {
        out.push_str("column *\n");
    }
    out + "}\n"
}

fn type_text(ty: &Type) -> String {
    match (ty, ty.thawed()) {
        (Type::Named(name), _) => dsl(name),
        (Type::Literal(text), _) => scalar(text),
        // The language says of itself that tuples and vectors are frozen.
        (_, inner @ Type::Composed(name, _))
            if inner != ty && matches!(name.as_str(), "tuple" | "vector") =>
        {
            type_text(inner)
        }
        (Type::Composed(name, arguments), _) => {
            format!(
                "{}<{}>",
                dsl(name),
                Vec::from_iter(arguments.iter().map(type_text)).join(", ")
            )
        }
    }
}

/// The value as the language writes it: times get the unit that CQL leaves out.
fn option(kind: OptionKind, value: &OptionValue) -> String {
    match (kind, value) {
        (OptionKind::Seconds, OptionValue::Number(number)) => readable(number.parse().unwrap_or(0)),
        (OptionKind::Milliseconds, OptionValue::Number(number)) => {
            match number.parse::<u64>().unwrap_or(0) {
                whole if whole % 1000 == 0 => readable(whole / 1000),
                milliseconds => format!("{milliseconds}ms"),
            }
        }
        (_, OptionValue::Number(number)) if is_number(number) => number.clone(),
        // The language has no exponents.
        (_, OptionValue::Number(number)) => scalar(
            &number
                .parse::<f64>()
                .map_or(number.clone(), |number| number.to_string()),
        ),
        (_, OptionValue::Boolean(on)) => on.to_string(),
        (_, OptionValue::Text(text)) => dsl_text(text),
        (_, OptionValue::Map(entries)) => {
            let of = |name: &str| {
                entries
                    .iter()
                    .find(|(key, _)| key == name)
                    .map(|(_, value)| value.as_str())
            };
            match (entries.len(), of("keys"), of("rows_per_partition")) {
                (2, Some("ALL"), Some("ALL")) => "all".to_owned(),
                (2, Some("ALL"), Some("NONE")) => "keys".to_owned(),
                (2, Some("NONE"), Some("ALL")) => "rows".to_owned(),
                (2, Some("NONE"), Some("NONE")) => "none".to_owned(),
                _ => map(entries.iter().map(|(key, value)| (key, value))),
            }
        }
    }
}

/// Seconds in the largest unit that gives a whole number.
fn readable(seconds: u64) -> String {
    let unit = [(86_400, "d"), (3_600, "h"), (60, "m")]
        .into_iter()
        .find(|(factor, _)| seconds > 0 && seconds.is_multiple_of(*factor));
    match unit {
        Some((factor, unit)) => format!("{}{unit}", seconds / factor),
        None => format!("{seconds}s"),
    }
}

/// A map with its class first.
fn sorted_map(entries: &BTreeMap<String, String>) -> String {
    let (class, rest): (Vec<_>, Vec<_>) = entries.iter().partition(|(key, _)| *key == "class");
    map(class.into_iter().chain(rest))
}

fn map<'a>(entries: impl Iterator<Item = (&'a String, &'a String)>) -> String {
    let entries =
        Vec::from_iter(entries.map(|(key, value)| format!("{} = {}", dsl(key), scalar(value))));
    format!("{{ {} }}", entries.join(", "))
}

/// A number or word as it is, anything else between quotes.
fn scalar(text: &str) -> String {
    if is_number(text) || is_plain(text) {
        text.to_owned()
    } else {
        dsl_text(text)
    }
}

fn is_number(text: &str) -> bool {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    unsigned
        .splitn(2, '.')
        .all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit()))
}
