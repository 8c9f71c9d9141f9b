//! The same schema as CQL statements: keyspaces, types, functions, tables with their indexes, views, comments.

use schema_compiler::clause;

use crate::ast::{Order, Role};
use crate::definition::{Column, Function, Schema, Table, UserType, signature};
use crate::model::{
    Annotated, AnnotationKind, Constraint, FunctionKind, Home, Index, Keyspace, Model, View,
};
use crate::names::{cql, cql_text, dollar_text, qualified};
use crate::options::{OptionValue, Options};

/// All statements, in an order in which they can be executed; a table's documentation becomes its comment.
pub fn statements(model: &Model) -> String {
    let schema = Schema::of(model);
    let mut statements = Vec::from_iter(schema.keyspaces.iter().map(|one| keyspace(one, "")));
    statements.extend(schema.types.iter().map(|one| user_type(one, "")));
    statements.extend(schema.functions.iter().map(|one| function(one, "", "")));
    for (one, described) in schema.tables.iter().zip(&model.tables) {
        let remark = if described.home == Home::Virtual {
            "-- a virtual table: provided by the node\n"
        } else if described.is_companion {
            "-- stored in the companion space of each table: CQL cannot read it\n"
        } else {
            ""
        };
        statements.push(format!("{remark}{}", table(one, "")));
        statements.extend(one.indexes.iter().map(|each| index(one, each, "")));
    }
    statements.extend(schema.views.iter().map(|one| view(one, "")));
    statements.extend(
        schema
            .annotations
            .iter()
            .map(|(subject, text)| annotation(subject, Some(text))),
    );
    Vec::from_iter(statements.iter().map(|statement| format!("{statement};\n"))).join("\n")
}

/// CREATE KEYSPACE. In all these functions, `guard` is empty or `IF NOT EXISTS ` and the semicolon is left out.
#[doc(hidden)]
pub fn keyspace(keyspace: &Keyspace, guard: &str) -> String {
    let mut properties = vec![format!("replication = {}", map(&keyspace.replication))];
    if !keyspace.durable_writes {
        properties.push("durable_writes = false".to_owned());
    }
    if !keyspace.tablets.is_empty() {
        properties.push(format!("tablets = {}", map(&keyspace.tablets)));
    }
    if let Some(name) = &keyspace.leader_data_center {
        properties.push(format!("leader_data_center = {}", cql_text(name)));
    }
    if keyspace.is_strongly_consistent {
        properties.push("consistency = 'global'".to_owned());
    }
    format!(
        "CREATE KEYSPACE {guard}{}\n   {}",
        cql(&keyspace.name),
        with(&properties)
    )
}

pub(crate) fn map<'a>(entries: impl IntoIterator<Item = (&'a String, &'a String)>) -> String {
    let entries: Vec<String> = entries
        .into_iter()
        .map(|(key, value)| format!("{}: {}", cql_text(key), cql_text(value)))
        .collect();
    format!("{{{}}}", entries.join(", "))
}

/// CREATE TYPE.
pub fn user_type(ty: &UserType, guard: &str) -> String {
    let fields = Vec::from_iter(
        ty.fields
            .iter()
            .map(|field| format!("    {} {}", cql(&field.name), field.ty)),
    );
    format!(
        "CREATE TYPE {guard}{} (\n{}\n)",
        qualified(&ty.keyspace, &ty.name),
        fields.join(",\n")
    )
}

/// CREATE FUNCTION or CREATE AGGREGATE; `replace` is empty or `OR REPLACE `.
pub fn function(function: &Function, replace: &str, guard: &str) -> String {
    let lines = match &function.kind {
        FunctionKind::Scalar(scalar) => {
            let name = qualified(&function.keyspace, &function.name);
            let parameters = scalar.names.iter().zip(&function.parameters);
            let parameters =
                Vec::from_iter(parameters.map(|(name, ty)| format!("{} {ty}", cql(name))));
            let on_null = if scalar.called_on_null_input {
                "CALLED"
            } else {
                "RETURNS NULL"
            };
            let body = dollar_text(&scalar.body).unwrap_or_else(|| cql_text(&scalar.body));
            vec![
                format!("FUNCTION {guard}{name}({})", parameters.join(", ")),
                format!("{on_null} ON NULL INPUT"),
                format!("RETURNS {}", function.ty),
                format!("LANGUAGE {}", cql(&scalar.language)),
                format!("AS {body}"),
            ]
        }
        FunctionKind::Aggregate(aggregate) => {
            let clauses = [
                ("AGGREGATE", Some(format!("{guard}{}", signature(function)))),
                ("SFUNC", Some(cql(&aggregate.state_function))),
                ("STYPE", Some(function.ty.to_string())),
                ("REDUCEFUNC", aggregate.reduce_function.as_deref().map(cql)),
                ("FINALFUNC", aggregate.final_function.as_deref().map(cql)),
                ("INITCOND", aggregate.initial.clone()),
            ];
            clauses
                .into_iter()
                .filter_map(|(word, value)| Some(format!("{word} {}", value?)))
                .collect()
        }
    };
    format!("CREATE {replace}{}", lines.join("\n    "))
}

/// COMMENT ON or SECURITY LABEL ON; without a text, it removes one.
pub fn annotation((target, kind): &(Annotated, AnnotationKind), text: Option<&str>) -> String {
    let verb = match kind {
        AnnotationKind::Comment => "COMMENT",
        AnnotationKind::SecurityLabel => "SECURITY LABEL",
    };
    let text = text.map_or_else(|| "NULL".to_owned(), cql_text);
    format!("{verb} ON {} IS {text}", annotated(target))
}

/// `COLUMN keyspace.table.name` and the like.
pub fn annotated(target: &Annotated) -> String {
    match target {
        Annotated::Keyspace(keyspace) => format!("KEYSPACE {}", cql(keyspace)),
        Annotated::Type(keyspace, ty) => format!("TYPE {}", qualified(keyspace, ty)),
        Annotated::Field(keyspace, ty, name) => {
            format!("FIELD {}.{}", qualified(keyspace, ty), cql(name))
        }
        Annotated::Table(keyspace, table) => format!("TABLE {}", qualified(keyspace, table)),
        Annotated::Column(keyspace, table, name) => {
            format!("COLUMN {}.{}", qualified(keyspace, table), cql(name))
        }
    }
}

#[doc(hidden)]
pub fn table(table: &Table, guard: &str) -> String {
    let mut out = format!(
        "CREATE TABLE {guard}{} (\n",
        qualified(&table.keyspace, &table.name)
    );
    for role in [
        Role::Partition,
        Role::Clustering,
        Role::Static,
        Role::Regular,
    ] {
        out.extend(
            table
                .with_role(role)
                .map(|one| format!("    {},\n", column(one))),
        );
    }
    let key = |role| {
        Vec::from_iter(
            table
                .with_role(role)
                .map(|one| (one.name.as_str(), one.order)),
        )
    };
    let clustering = key(Role::Clustering);
    let mut properties = Vec::from_iter(clustering_order(&clustering));
    properties.extend(table.id.iter().map(|id| format!("ID = {id}")));
    properties.extend(options(&table.comment, &table.options));
    format!(
        "{out}    {}\n){}",
        primary_key(&key(Role::Partition), &clustering),
        with(&properties)
    )
}

/// A column as CREATE TABLE and ALTER TABLE ... ADD write it.
pub(crate) fn column(column: &Column) -> String {
    let kind = if column.role == Role::Static {
        " static"
    } else if column.is_ttl {
        " TTL"
    } else {
        ""
    };
    let mask = column
        .mask
        .as_ref()
        .map(|mask| format!(" MASKED WITH {mask}"));
    let check = (!column.constraints.is_empty()).then(|| {
        format!(
            " CHECK {}",
            Constraint::joined(&column.constraints, &column.name)
        )
    });
    format!(
        "{} {}{kind}{}{}",
        cql(&column.name),
        column.ty,
        mask.unwrap_or_default(),
        check.unwrap_or_default()
    )
}

/// CREATE INDEX.
pub fn index(table: &Table, index: &Index, guard: &str) -> String {
    let mut target = index.target();
    if index.is_unique {
        let whole = |name| match table.column(name) {
            Some(column) if column.ty.is_frozen_collection() => format!("full({})", cql(name)),
            Some(_) | None => cql(name),
        };
        target = Vec::from_iter(index.columns().map(whole)).join(", ");
    } else if index.is_local {
        let key = Vec::from_iter(
            table
                .with_role(Role::Partition)
                .map(|column| cql(&column.name)),
        );
        target = format!("({}), {target}", key.join(", "));
    }
    let subject = format!(
        "INDEX {guard}{} ON {} ({target})",
        cql(&index.name),
        qualified(&table.keyspace, &table.name)
    );
    let options = if index.options.is_empty() {
        String::new()
    } else {
        format!("\n    WITH OPTIONS = {}", map(&index.options))
    };
    match (&index.class, index.kind()) {
        (None, _) if index.is_unique => format!("CREATE UNIQUE {subject}{options}"),
        (None, _) => format!("CREATE {subject}"),
        (Some(class), None) => format!("CREATE {subject} USING {}", cql_text(class)),
        (Some(class), Some(_)) => {
            format!("CREATE CUSTOM {subject} USING {}{options}", cql_text(class))
        }
    }
}

/// CREATE MATERIALIZED VIEW.
pub fn view(view: &View, guard: &str) -> String {
    let selected = if view.has_all_columns {
        "*".to_owned()
    } else {
        Vec::from_iter(
            view.key()
                .chain(view.with_role(Role::Regular))
                .map(|one| cql(&one.name)),
        )
        .join(", ")
    };
    let key = |role| {
        Vec::from_iter(
            view.with_role(role)
                .map(|one| (one.name.as_str(), one.order)),
        )
    };
    let clustering = key(Role::Clustering);
    let mut properties = Vec::from_iter(clustering_order(&clustering));
    properties.extend(options(&view.doc, &view.options));
    format!(
        "CREATE MATERIALIZED VIEW {guard}{} AS\n    SELECT {selected} FROM {}\n    WHERE {}\n    {}{}{}",
        qualified(&view.keyspace, &view.name),
        qualified(&view.keyspace, &view.base),
        clause::joined(&view.conditions),
        primary_key(&key(Role::Partition), &clustering),
        if properties.is_empty() { "" } else { "\n   " },
        with(&properties)
    )
}

fn primary_key(partition: &[(&str, Order)], clustering: &[(&str, Order)]) -> String {
    let names =
        |columns: &[(&str, Order)]| Vec::from_iter(columns.iter().map(|(name, _)| cql(name)));
    let mut key = match names(partition).as_slice() {
        [single] => vec![single.clone()],
        several => vec![format!("({})", several.join(", "))],
    };
    key.extend(names(clustering));
    format!("PRIMARY KEY ({})", key.join(", "))
}

fn clustering_order(clustering: &[(&str, Order)]) -> Option<String> {
    let columns = Vec::from_iter(clustering.iter().map(|(name, order)| match order {
        Order::Ascending => format!("{} ASC", cql(name)),
        Order::Descending => format!("{} DESC", cql(name)),
    }));
    (!columns.is_empty()).then(|| format!("CLUSTERING ORDER BY ({})", columns.join(", ")))
}

fn options(comment: &str, options: &Options) -> Vec<String> {
    let comment = (!comment.is_empty()).then(|| format!("comment = {}", cql_text(comment)));
    let set = options
        .set
        .iter()
        .map(|(spec, one)| format!("{} = {}", spec.cql, value(one)));
    comment.into_iter().chain(set).collect()
}

/// The value of an option.
pub fn value(value: &OptionValue) -> String {
    match value {
        OptionValue::Number(number) => number.clone(),
        OptionValue::Boolean(on) => on.to_string(),
        OptionValue::Text(text) => cql_text(text),
        OptionValue::Map(entries) => map(entries.iter().map(|(key, value)| (key, value))),
    }
}

/// ` WITH a AND b`, or nothing.
pub(crate) fn with(properties: &[String]) -> String {
    if properties.is_empty() {
        String::new()
    } else {
        format!(" WITH {}", properties.join("\n    AND "))
    }
}
