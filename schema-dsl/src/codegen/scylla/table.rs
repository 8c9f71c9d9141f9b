//! The module of a table: its structs and its functions.

use super::statements::{Statements, columns};
use super::types::{Member, Scope, field_name, is_copy};
use crate::ast::Role;
use crate::codegen::table_code::{is_counter, is_optional};
use crate::codegen::values::documented;
use crate::codegen::writer::Writer;
use crate::model::{Model, Table};

/// Whether clients can write to a table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    ReadAndWrite,
}

pub(super) fn module(model: &Model, name: &str, table: &Table, access: Access, out: &mut Writer) {
    const ROW: &str = "::scylla::DeserializeRow";
    let scope = Scope::table(model);
    documented(&table.doc, &format!("`{}`.", table.full_name()), out);
    out.open(&format!("pub mod {name}"));
    out.line("use super::{support, types};");
    let mut record = |name: &str, doc: &str, roles: &[Role], macros: &str| {
        let members = columns(table, roles).into_iter().map(|column| Member {
            name: &column.name,
            doc: &column.doc,
            ty: &column.ty,
            // A counter is null until its first increment.
            optional: is_optional(column) || is_counter(column),
        });
        out.blank();
        out.doc(doc);
        scope.record(name, &members.collect::<Vec<_>>(), macros, out);
    };
    let primary_key = [Role::Partition, Role::Clustering];
    record("Key", "The partition key.", &[Role::Partition], "");
    if table.has(Role::Clustering) {
        record("PrimaryKey", "The key of a row.", &primary_key, "");
    }
    if table.has(Role::Static) {
        record(
            "Static",
            "The static columns of a partition.",
            &[Role::Static],
            ROW,
        );
    }
    record(
        "Row",
        "A row.",
        &[Role::Partition, Role::Clustering, Role::Regular],
        ROW,
    );
    out.blank();
    out.open("impl Row");
    key_method(table, ("key", "Key"), &[Role::Partition], out);
    if table.has(Role::Clustering) {
        out.blank();
        key_method(table, ("primary_key", "PrimaryKey"), &primary_key, out);
    }
    out.close();
    let mut statements = Statements::new(scope, table, out);
    statements.readers();
    if access == Access::ReadAndWrite {
        statements.writers();
    }
    out.close();
}

fn key_method(table: &Table, (name, ty): (&str, &str), roles: &[Role], out: &mut Writer) {
    let fields = columns(table, roles).into_iter().map(|column| {
        let clone = if is_copy(&column.ty) { "" } else { ".clone()" };
        format!("    {0}: self.{0}{clone},\n", field_name(&column.name))
    });
    out.doc(&format!("Its [`{ty}`]."));
    let body = format!("{ty} {{\n{}}}", fields.collect::<String>());
    out.function(&format!("pub fn {name}"), &["&self".to_owned()], ty, &body);
}
