//! Markdown pages: what each table is, where it lives, and what each column means.

use schema_compiler::clause;

use crate::ast::{Order, Role};
use crate::model::{
    Column, Constraint, Enum, EnumValue, Field, Fields, Model, Partitioner, Stored, Table, Type,
    View,
};
use crate::options::{OptionValue, Options};
use crate::statements::Planner;
use crate::{cql, definition};

/// One page for all tables and types, with a list of contents.
pub fn markdown(model: &Model) -> String {
    let mut out = String::from("# Tables\n");
    if !model.tables.is_empty() {
        out.push_str("\n| table | home | description |\n|---|---|---|\n");
        for table in &model.tables {
            let name = table.full_name();
            let first = sentence(&table.doc);
            out.push_str(&format!(
                "| [`{name}`](#{}) | {} | {} |\n",
                anchor(&name),
                table.home.keyword(),
                cell(&first)
            ));
        }
    }
    for table in &model.tables {
        table_section(model, table, &mut out);
    }
    if !model.views.is_empty() {
        out.push_str("\n# Views\n");
    }
    for view in &model.views {
        view_section(view, &mut out);
    }
    let keyspaces = Vec::from_iter(model.keyspaces.iter().filter(|one| one.is_application()));
    if !keyspaces.is_empty() {
        out.push_str("\n# Keyspaces\n");
    }
    for keyspace in keyspaces {
        out.push_str(&format!("\n## `{}`\n", keyspace.name));
        paragraph(&keyspace.doc, &mut out);
        out.push_str(&format!(
            "\n```sql\n{};\n```\n",
            cql::keyspace(keyspace, "")
        ));
    }
    if !(model.tuples.is_empty() && model.enums.is_empty() && model.user_types.is_empty()) {
        out.push_str("\n# Types\n");
    }
    for fields in &model.user_types {
        let name = format!(
            "{}.{}",
            fields.keyspace.as_deref().unwrap_or(""),
            fields.name
        );
        fields_section(model, fields, &name, "user-defined type", &mut out);
    }
    for tuple in &model.tuples {
        fields_section(model, tuple, &tuple.name, "tuple", &mut out);
    }
    for enumeration in &model.enums {
        enum_section(enumeration, &mut out);
    }
    function_sections(model, &mut out);
    statement_sections(model, &mut out);
    annotation_section(model, &mut out);
    out
}

fn function_sections(model: &Model, out: &mut String) {
    if !model.functions.is_empty() {
        out.push_str("\n# Functions\n");
    }
    for function in &model.functions {
        let function = definition::function(model, function);
        out.push_str(&format!("\n## `{}`\n", definition::signature(&function)));
        paragraph(&function.doc, out);
        let statement = cql::function(&function, "", "");
        let fence = backticks_around(&statement, 3);
        out.push_str(&format!("\n{fence}sql\n{statement};\n{fence}\n"));
    }
}

fn statement_sections(model: &Model, out: &mut String) {
    if model.statements.is_empty() {
        return;
    }
    out.push_str("\n# Statements\n");
    let planner = Planner::new(model);
    for statement in &model.statements {
        out.push_str(&format!("\n## {}\n", code(&statement.full_name())));
        paragraph(&statement.doc, out);
        if let Ok(typed) = planner.declared(statement) {
            for (language, text) in [("text", typed.signature(statement)), ("sql", typed.cql)] {
                let fence = backticks_around(&text, 3);
                out.push_str(&format!("\n{fence}{language}\n{text}\n{fence}\n"));
            }
        }
    }
}

fn annotation_section(model: &Model, out: &mut String) {
    if !model.annotations.is_empty() {
        out.push_str("\n# Comments and security labels\n\n| on | kind | text |\n|---|---|---|\n");
    }
    for ((target, kind), text) in &model.annotations {
        let [target, text] = [&cql::annotated(target), text].map(|text| cell(&code(text)));
        out.push_str(&format!(
            "| {target} | {} | {text} |\n",
            kind.keyword().replace('_', " ")
        ));
    }
}

/// More backticks than the text has in a row, so that it cannot end its code span or block.
fn backticks_around(text: &str, least: usize) -> String {
    let runs = text.split(|c| c != '`').map(|run| run.len() + 1);
    "`".repeat(runs.fold(least, usize::max))
}

fn code(text: &str) -> String {
    let (ticks, space) = (
        backticks_around(text, 1),
        if text.contains('`') { " " } else { "" },
    );
    format!("{ticks}{space}{text}{space}{ticks}")
}

fn table_section(model: &Model, table: &Table, out: &mut String) {
    out.push_str(&format!("\n## `{}`\n", table.full_name()));
    paragraph(&table.doc, out);
    out.push_str(&format!("\n- Home: {}.\n", table.home.keyword()));
    if !table.cluster_chooses_id {
        out.push_str(&format!("- Id: `{}`.\n", table.id));
    }
    out.extend(formerly(&table.former_names).map(|text| format!("- {text}\n")));
    if table.since > 1 {
        out.push_str(&format!("- Since version {}.\n", table.since));
    }
    if table.partitioner != Partitioner::default() {
        let class = table.partitioner.class();
        out.push_str(&format!("- Partitioner: `{class}`.\n"));
    }
    if table.is_writable {
        out.push_str("- Superusers may write to it.\n");
    }
    if table.is_companion {
        out.push_str("- Stored in the companion space of each table; CQL cannot read it.\n");
    }
    option_lines(&table.options, out);
    out.push_str("\n| column | kind | type | |\n|---|---|---|---|\n");
    for role in Role::ALL {
        for column in table.with_role(role) {
            column_line(model, column, out);
        }
    }
    if !table.indexes.is_empty() {
        out.push_str("\n| index | on | kind | |\n|---|---|---|---|\n");
    }
    for index in &table.indexes {
        let mut kind = index
            .kind()
            .or(index.is_unique.then_some("unique"))
            .unwrap_or(if index.is_local { "local" } else { "plain" })
            .to_owned();
        kind.extend(
            index
                .options
                .iter()
                .map(|(key, value)| format!(", `{key}`: `{value}`")),
        );
        out.push_str(&format!(
            "| `{}` | `{}` | {} | {} |\n",
            index.name,
            cell(&index.target()),
            cell(&kind),
            cell(&index.doc)
        ));
    }
}

fn view_section(view: &View, out: &mut String) {
    out.push_str(&format!("\n## `{}`\n", view.full_name()));
    paragraph(&view.doc, out);
    let base = format!("{}.{}", view.keyspace, view.base);
    out.push_str(&format!(
        "\n- The rows of [`{base}`](#{}) where `{}`.\n",
        anchor(&base),
        clause::joined(&view.conditions)
    ));
    option_lines(&view.options, out);
    out.push_str("\n| column | kind |\n|---|---|\n");
    for column in view.key().chain(view.with_role(Role::Regular)) {
        out.push_str(&format!(
            "| `{}` | {} |\n",
            cell(&column.name),
            kind(column.role, column.order)
        ));
    }
    if view.has_all_columns {
        out.push_str("| all others | regular |\n");
    }
}

fn option_lines(options: &Options, out: &mut String) {
    for (spec, value) in &options.set {
        let value = match value {
            OptionValue::Boolean(on) => on.to_string(),
            OptionValue::Number(text) | OptionValue::Text(text) => text.clone(),
            OptionValue::Map(entries) => {
                let entries: Vec<String> = entries
                    .iter()
                    .map(|(key, value)| format!("{key}: {value}"))
                    .collect();
                format!("{{{}}}", entries.join(", "))
            }
        };
        out.push_str(&format!("- `{}`: `{value}`.\n", spec.cql));
    }
}

fn kind(role: Role, order: Order) -> &'static str {
    match role {
        Role::Partition => "partition key",
        Role::Clustering if order == Order::Descending => "clustering, descending",
        Role::Clustering => "clustering",
        Role::Static => "static",
        Role::Regular => "regular",
        Role::Retired => "retired",
    }
}

fn formerly(names: &[String]) -> Option<String> {
    let names = Vec::from_iter(names.iter().map(|name| code(name)));
    (!names.is_empty()).then(|| format!("It was called {}.", names.join(" or ")))
}

fn column_line(model: &Model, column: &Column, out: &mut String) {
    let kind = kind(column.role, column.order);
    let optional = if column.optional {
        ", may be absent"
    } else {
        ""
    };
    let on_disk = if column.on_disk {
        ", reads as null"
    } else {
        ""
    };
    let mut remarks: Vec<String> = Vec::new();
    remarks.extend(
        named_types(&column.ty)
            .into_iter()
            .map(|name| format!("See [`{name}`](#{}).", anchor(&name))),
    );
    remarks.extend(
        column
            .mask
            .iter()
            .map(|mask| format!("Masked with `{mask}`.")),
    );
    if !column.constraints.is_empty() {
        let check = Constraint::joined(&column.constraints, &column.name);
        remarks.push(format!("Writes must satisfy {}.", code(&check)));
    }
    if column.is_ttl {
        remarks.push("The row expires at this time.".to_owned());
    }
    remarks.extend(formerly(&column.former_names));
    if column.since > 1 {
        remarks.push(format!("Since version {}.", column.since));
    }
    if column.is_extension {
        remarks.push("In Rust, a field of the module `extended`.".to_owned());
    }
    let doc = column.doc.trim_end();
    if !doc.is_empty() {
        // Column documentation is often a phrase, which must not run into the sentences after it.
        let needs_stop = !remarks.is_empty() && !doc.ends_with(['.', '!', '?', ':']);
        remarks.insert(0, format!("{doc}{}", if needs_stop { "." } else { "" }));
    }
    out.push_str(&format!(
        "| `{}` | {kind} | `{}`{optional}{on_disk} | {} |\n",
        column.name,
        model.cql_type(&column.ty).replace('|', "\\|"),
        cell(&remarks.join(" "))
    ));
}

fn named_types(ty: &Type) -> Vec<String> {
    let mut names = Vec::new();
    ty.walk(&mut |ty| match ty {
        Type::Record(name) | Type::Enum(name) => names.push(name.clone()),
        Type::User { keyspace, name, .. } => names.push(format!("{keyspace}.{name}")),
        Type::Native(_) | Type::List(..) | Type::Set(..) | Type::Map(..) => {}
        Type::Tuple(_) | Type::Vector(..) | Type::Unknown => {}
    });
    names.dedup();
    names
}

fn fields_section(model: &Model, fields: &Fields, name: &str, what: &str, out: &mut String) {
    out.push_str(&format!("\n## `{name}`\n"));
    paragraph(&fields.doc, out);
    out.push_str(&format!(
        "\nA {what}.\n\n| field | type | |\n|---|---|---|\n"
    ));
    for Field {
        name,
        ty,
        optional,
        doc,
        ..
    } in &fields.fields
    {
        let optional = if *optional { ", may be absent" } else { "" };
        out.push_str(&format!(
            "| `{name}` | `{}`{optional} | {} |\n",
            model.cql_type(ty),
            cell(doc)
        ));
    }
}

fn enum_section(enumeration: &Enum, out: &mut String) {
    out.push_str(&format!("\n## `{}`\n", enumeration.name));
    paragraph(&enumeration.doc, out);
    out.push_str(&format!(
        "\nAn enum, stored as `{}`.\n\n| value | |\n|---|---|\n",
        enumeration.base.name()
    ));
    for value in &enumeration.values {
        out.push_str(&format!("| {} | {} |\n", shown(value), cell(&value.doc)));
    }
    for value in &enumeration.retired {
        let doc = if value.doc.is_empty() {
            "retired".to_owned()
        } else {
            format!("retired: {}", value.doc)
        };
        out.push_str(&format!("| {} | {} |\n", shown(value), cell(&doc)));
    }
}

fn shown(value: &EnumValue) -> String {
    match &value.stored {
        Stored::Text(text) => format!("`{text}`"),
        Stored::Number(number) => format!("`{number}`, {}", value.name),
    }
}

fn paragraph(doc: &str, out: &mut String) {
    if !doc.is_empty() {
        out.push('\n');
        out.push_str(doc);
        out.push('\n');
    }
}

fn sentence(doc: &str) -> String {
    doc.lines().next().unwrap_or("").to_owned()
}

fn cell(text: &str) -> String {
    text.replace('\n', " ").replace('|', "\\|")
}

/// The anchor that Markdown renderers give a heading.
fn anchor(heading: &str) -> String {
    heading
        .chars()
        .filter(|c| c.is_alphanumeric() || *c == '_' || *c == '-')
        .flat_map(char::to_lowercase)
        .collect()
}
