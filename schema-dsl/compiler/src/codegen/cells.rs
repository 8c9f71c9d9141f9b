//! The module `cell` of a table: a constant for each static and regular column, which finds its cell in a row.
//!
//! No name here can collide with one that is made of a declared name. Declared types begin with a capital letter, unlike the
//! modules `cell` and `borrowed`, and the constants differ wherever the fields of `Row` and `Static` do.

use super::rust_types::RustType;
use super::table_code::{ColumnForm, TableCode, column_form};
use super::writer::{PARENT, Writer};
use crate::ast::Role;
use crate::names;

pub(super) fn module(code: &TableCode<'_>, out: &mut Writer) {
    let TableCode { model, table, .. } = code;
    if !table.has(Role::Static) && !table.has(Role::Regular) {
        return;
    }
    out.blank();
    out.doc(
        "The columns outside the key, for reading single cells with their write times and TTLs.",
    );
    out.open("pub mod cell");
    out.line(&format!("use {PARENT}::*;"));
    out.blank();
    let columns = table
        .with_role(Role::Static)
        .chain(table.with_role(Role::Regular));
    let constants = Vec::from_iter(columns.map(|column| {
        let name = names::snake(&column.name);
        (name.trim_start_matches("r#").to_ascii_uppercase(), column)
    }));
    // The constant of a column named `table` hides that of the table.
    let owner = if constants.iter().any(|(name, _)| name == "TABLE") {
        format!("{PARENT}::TABLE")
    } else {
        "TABLE".to_owned()
    };
    for (name, column) in constants {
        let Some(number) = column.number else {
            unreachable!(
                "column {} is outside the key, and has no number",
                column.name
            )
        };
        let cql = model.cql_type(&column.ty);
        out.doc(&format!("The column `{} {cql}`.", column.name));
        out.line(&match column_form(column) {
            ColumnForm::Value | ColumnForm::Optional => format!(
                "pub const {name}: borrowed::SimpleColumn<{}> = borrowed::SimpleColumn::new(&{owner}, {number});",
                RustType::of(model, &column.ty).text
            ),
            ColumnForm::Set
            | ColumnForm::Map
            | ColumnForm::List
            | ColumnForm::UserType
            | ColumnForm::Counter => format!(
                "pub const {name}: borrowed::ComplexColumn = borrowed::ComplexColumn::new({number});"
            ),
        });
    }
    out.close();
}
