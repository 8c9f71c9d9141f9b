//! CQL into the language: what `DESCRIBE` prints becomes a file of tables.
//!
//! Reads CREATE KEYSPACE, TYPE, FUNCTION, AGGREGATE, TABLE, INDEX and MATERIALIZED VIEW with their properties,
//! comments and labels, and the forms of ALTER TABLE that add or drop columns, constraints and the TTL column.
//! `cql-syntax` parses them in its lenient mode, and this module converts the trees.
//! Other statements are reported and left out.
//! What CQL does not say must be added by hand: the home of tables (`distributed` is assumed), enums, and which
//! columns can be absent (all are assumed to).

mod annotations;
mod derived;
mod functions;
mod properties;
mod reader;
mod script;
mod statements;
mod tables;

use schema_compiler::clause::tokens;

use crate::ast::Role;
use crate::definition::Schema;
use crate::diagnostic::{self, Diagnostic};
use crate::names::short_class;
use crate::source::{FileId, Sources};
use crate::{fmt, options, parse};

/// The keyspaces, types, functions, tables and views of a script of CREATE statements.
pub fn import(file: FileId, text: &str) -> (String, Vec<Diagnostic>) {
    let (schema, diagnostics) = read(file, text);
    (write(&schema), diagnostics)
}

/// The schema that a script of CREATE statements makes.
pub fn read(file: FileId, text: &str) -> (Schema, Vec<Diagnostic>) {
    let (tokens, mut diagnostics) = tokens::lex(file, text);
    let (schema, found) = statements::read(file, text, &tokens);
    diagnostics.extend(found);
    diagnostic::sort(&mut diagnostics);
    (schema, diagnostics)
}

/// A schema as a formatted file.
pub fn write(schema: &Schema) -> String {
    // What is written is correct by construction; only its layout is not final.
    let written = script::write(schema);
    let (tree, _) = parse::parse(Sources::new().add("", ""), &written);
    fmt::format(&tree)
}

/// Removes what a cluster adds to a schema by itself: ids, dropped columns, packages, and options at their defaults.
pub fn simplify(schema: &mut Schema) {
    for keyspace in &mut schema.keyspaces {
        if let Some(class) = keyspace.replication.get_mut("class") {
            *class = short_class(class).to_owned();
        }
    }
    for table in &mut schema.tables {
        table.id = None;
        table.columns.retain(|column| column.role != Role::Retired);
        table.options = options::without_defaults(&table.options);
    }
    for view in &mut schema.views {
        view.options = options::without_defaults(&view.options);
    }
}
