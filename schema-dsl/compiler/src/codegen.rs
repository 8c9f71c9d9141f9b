//! Rust code for the tables of a model: one module per keyspace, in it one per table, and one of declared types.
//!
//! What is generated is plain: data, structs, and functions of one line that call the shared code of
//! `system-tables`; names are CQL's, documentation is the author's.
//! The file is included into a module of a crate that has `crate::prelude` and, for types, itself.
//! That is for code inside a node; applications use [`scylla`].

mod cells;
mod extended;
mod prefixes;
mod readers;
mod rust_types;
pub mod scylla;
mod table;
mod table_code;
mod values;
mod writer;
mod writers;

use crate::ast::Role;
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::{Model, Table, Type};
use crate::names;
use crate::source::Span;
use rust_types::RustType;
use writer::Writer;

/// The code, and complaints about what cannot be generated.
pub fn generate(model: &Model) -> (String, Vec<Diagnostic>) {
    let mut out = Writer::default();
    let mut keyspaces: Vec<&str> = model
        .tables
        .iter()
        .map(|table| table.keyspace.as_str())
        .collect();
    keyspaces.sort_unstable();
    keyspaces.dedup();

    out.line("use crate::prelude::*;");
    out.blank();
    lists(model, &mut out);
    values::module(model, &mut out);
    for keyspace in keyspaces {
        out.blank();
        let doc = model
            .keyspaces
            .iter()
            .find(|declared| declared.name == keyspace)
            .map(|declared| &declared.doc);
        match doc.filter(|doc| !doc.is_empty()) {
            Some(doc) => out.doc(doc),
            None => out.doc(&format!("The keyspace `{keyspace}`.")),
        }
        out.open(&format!("pub mod {}", names::snake(keyspace)));
        let tables = model
            .tables
            .iter()
            .filter(|table| table.keyspace == keyspace);
        for (index, described) in tables.enumerate() {
            if index > 0 {
                out.blank();
            }
            table::module(model, described, &mut out);
        }
        out.close();
    }
    let diagnostics = model
        .tables
        .iter()
        .flat_map(|table| unsupported_features(model, table))
        .chain(
            model
                .views
                .iter()
                .map(|view| ignored(view.span, &format!("the view `{}`", view.name))),
        )
        .chain(model.rust_collisions.iter().cloned())
        .collect();
    (out.finish(), diagnostics)
}

/// Everything that exists, for those who boot a node or write documents.
fn lists(model: &Model, out: &mut Writer) {
    let listed = Vec::from_iter(model.tables.iter().filter(|table| !table.is_companion));
    out.doc("All tables, in declaration order.");
    out.open_with(
        &format!("pub static TABLES: [&dyn AnyTable; {}] =", listed.len()),
        "[",
    );
    for table in listed {
        out.line(&format!(
            "&{}::{}::TABLE,",
            names::snake(&table.keyspace),
            names::snake(&table.name)
        ));
    }
    out.close_with("];");
    out.blank();
    out.doc("All keyspaces.");
    out.open_with(
        &format!(
            "pub static KEYSPACES: [KeyspaceDeclaration; {}] =",
            model.keyspaces.len()
        ),
        "[",
    );
    for keyspace in &model.keyspaces {
        out.open("KeyspaceDeclaration");
        out.line(&format!("name: {:?},", keyspace.name));
        let entries: Vec<String> = keyspace
            .replication
            .iter()
            .map(|(key, value)| format!("({key:?}, {value:?})"))
            .collect();
        out.line(&format!("replication: &[{}],", entries.join(", ")));
        out.line(&format!("durable_writes: {},", keyspace.durable_writes));
        out.close_with("},");
    }
    out.close_with("];");
    out.blank();
    out.doc("All user-defined types, each after those that it uses.");
    out.open_with(
        &format!(
            "pub static USER_TYPES: [TypeDeclaration; {}] =",
            model.user_types.len()
        ),
        "[",
    );
    for ty in &model.user_types {
        out.open("TypeDeclaration");
        out.line(&format!(
            "keyspace: {:?},",
            ty.keyspace.as_deref().unwrap_or("")
        ));
        out.line(&format!("name: {:?},", ty.name));
        out.open_with("fields: &", "[");
        for field in &ty.fields {
            out.line(&format!(
                "({:?}, {:?}),",
                field.name,
                model.cql_type(&field.ty)
            ));
        }
        out.close_with("],");
        out.close_with("},");
    }
    out.close_with("];");
}

/// Columns, masks, indexes and options that have no generated form.
fn unsupported_features(model: &Model, table: &Table) -> Vec<Diagnostic> {
    let mut diagnostics = Vec::new();
    for column in table
        .columns
        .iter()
        .filter(|column| column.role != Role::Retired)
    {
        if has_unordered_key(model, &column.ty) {
            let message = format!(
                "no code is generated for `{}`: it is a set or map whose keys have no total order in Rust",
                column.name
            );
            diagnostics.push(
                Diagnostic::error(codes::S0501, column.span, message).help(
                    "use another type for the keys; for an application, pass `--driver scylla`",
                ),
            );
        }
    }
    for column in table.columns.iter().filter(|column| column.mask.is_some()) {
        diagnostics.push(ignored(
            column.span,
            &format!("the mask of `{}`", column.name),
        ));
    }
    for column in &table.columns {
        if column.is_ttl || !column.constraints.is_empty() {
            let attribute = if column.is_ttl { "@ttl" } else { "@check" };
            diagnostics.push(ignored(
                column.span,
                &format!("the `{attribute}` of `{}`", column.name),
            ));
        }
    }
    for index in &table.indexes {
        diagnostics.push(ignored(index.span, &format!("the index `{}`", index.name)));
    }
    for (spec, _) in &table.options.set {
        if !matches!(
            spec.name,
            "gc_grace" | "default_ttl" | "caching" | "comment"
        ) {
            let message = format!(
                "generated code ignores the option `{}` of `{}`",
                spec.name, table.name
            );
            diagnostics.push(
                Diagnostic::error(codes::S0503, table.span, message)
                    .help("remove it: generated tables use the node's settings; for an application, pass `--driver scylla`"),
            );
        }
    }
    diagnostics
}

fn ignored(span: Span, what: &str) -> Diagnostic {
    Diagnostic::error(codes::S0503, span, format!("generated code ignores {what}"))
        .help("remove it: system tables have none; for an application, pass `--driver scylla`")
}

fn has_unordered_key(model: &Model, ty: &Type) -> bool {
    let mut found = false;
    ty.walk(&mut |inner| {
        if let Type::Set(key, _) | Type::Map(key, _, _) = inner {
            found |= !RustType::of(model, key).is_ordered();
        }
    });
    found
}
