//! A table on its way into code, as all parts of its module look at it.

use crate::ast::Role;
use crate::model::{Column, Home, Model, Native, Table, Type};

/// The Rust marker type of a home.
pub(super) fn home_type(home: Home) -> &'static str {
    match home {
        Home::Local => "Local",
        Home::ShardLocal => "ShardLocal",
        Home::Group0 => "Group0",
        Home::Distributed => "Distributed",
        Home::Virtual => "Virtual",
    }
}

/// One table on its way into code.
pub(super) struct TableCode<'a> {
    pub(super) model: &'a Model,
    pub(super) table: &'a Table,
}

/// How a column is written and read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ColumnForm {
    Value,
    Optional,
    Set,
    Map,
    List,
    /// Not frozen.
    UserType,
    Counter,
}

pub(super) fn column_form(column: &Column) -> ColumnForm {
    match &column.ty {
        Type::Set(..) if column.ty.is_multi_cell() => ColumnForm::Set,
        Type::Map(..) if column.ty.is_multi_cell() => ColumnForm::Map,
        Type::List(..) if column.ty.is_multi_cell() => ColumnForm::List,
        Type::User { .. } if column.ty.is_multi_cell() => ColumnForm::UserType,
        Type::Native(Native::Counter) => ColumnForm::Counter,
        _ if column.optional => ColumnForm::Optional,
        _ => ColumnForm::Value,
    }
}

/// A user-defined type that is not frozen has no `?`, but is null while none of its fields has a value.
pub(super) fn is_optional(column: &Column) -> bool {
    column.optional || column_form(column) == ColumnForm::UserType
}

pub(super) fn is_counter(column: &Column) -> bool {
    column_form(column) == ColumnForm::Counter
}

impl<'a> TableCode<'a> {
    pub(super) fn columns(&self, role: Role) -> Vec<&'a Column> {
        self.table.with_role(role).collect()
    }

    pub(super) fn has_clustering(&self) -> bool {
        self.table.has(Role::Clustering)
    }

    pub(super) fn has_statics(&self) -> bool {
        self.table.has(Role::Static)
    }
}
