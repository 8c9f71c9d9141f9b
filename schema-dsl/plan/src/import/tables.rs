//! Tables, their columns, and the types of columns.

use cql_syntax::{
    AlterTable, AlterTableAction, ColumnDefinition, ColumnMask, CreateTable, Name, PrimaryKey,
    QualifiedName, Span, TypeName, TypeNameKind, standard_type,
};
use schema_compiler::clause;
use schema_compiler::clause::tokens::Kind;

use super::properties::{With, with};
use super::reader::{Imported, Reader};
use crate::ast::{Order, Role};
use crate::definition::{Column, Schema, Table, Type};
use crate::model::{Constraint, Mask};
use crate::options::LOG_SUFFIX;
use crate::parse::DEPTH_MAX;
use crate::{codes, names};

pub(super) fn table(reader: &mut Reader<'_>, create: &CreateTable) -> Imported<Table> {
    let (keyspace, name) = reader.qualified_name(&create.name)?;
    if let Some(model) = &create.like {
        return reader.fail(model.span(), "CREATE TABLE ... LIKE is not imported");
    }
    let mut rest = columns(reader, &keyspace, &create.columns)?;
    let With {
        orders,
        comment,
        id,
        options,
    } = with(reader, &create.options)?;
    let mut columns = Vec::new();
    for (key, role) in primary_key(create) {
        let name = key.as_str();
        let Some(place) = rest.iter().position(|column| column.name == name) else {
            return reader.fail(
                key.span,
                &format!("the primary key names `{name}`, which is no column"),
            );
        };
        let order = orders.get(name).copied().unwrap_or_default();
        let mut column = rest.remove(place);
        // A key is never null anyway, and the server ignores SQL's `NOT NULL` on it.
        column
            .constraints
            .retain(|one| *one != Constraint::NOT_NULL);
        columns.push(Column {
            role,
            order,
            ..column
        });
    }
    columns.append(&mut rest);
    Ok(Table {
        keyspace,
        name,
        columns,
        comment,
        id,
        options,
        indexes: Vec::new(),
        former_names: Vec::new(),
        span: reader.span(create.name.span()),
    })
}

/// Of several primary keys, the last counts.
fn primary_key(create: &CreateTable) -> Vec<(&Name, Role)> {
    let inline = create
        .columns
        .iter()
        .filter_map(|column| Some((column.primary_key?, vec![(&column.name, Role::Partition)])));
    let separate = create
        .primary_keys
        .iter()
        .map(|key| (key.span, key_columns(key)));
    let last = inline.chain(separate).max_by_key(|(span, _)| *span);
    last.map(|(_, columns)| columns).unwrap_or_default()
}

pub(super) fn key_columns(key: &PrimaryKey) -> Vec<(&Name, Role)> {
    let partition = key.partition.iter().map(|name| (name, Role::Partition));
    let clustering = key.clustering.iter().map(|name| (name, Role::Clustering));
    partition.chain(clustering).collect()
}

fn columns(
    reader: &mut Reader<'_>,
    keyspace: &str,
    written: &[ColumnDefinition],
) -> Imported<Vec<Column>> {
    let column = |written: &ColumnDefinition| {
        let mut constraints = constraints(reader, &written.name, &written.constraints)?;
        constraints.extend(written.not_null.map(|_| Constraint::NOT_NULL));
        Ok(Column {
            name: written.name.text.to_string(),
            ty: ty(reader, &written.ty, 0)?,
            role: written.is_static.map_or(Role::Regular, |_| Role::Static),
            order: Order::Ascending,
            mask: written
                .mask
                .as_ref()
                .map(|written| mask(reader, keyspace, written)),
            constraints,
            is_ttl: written.ttl.is_some(),
            former_names: Vec::new(),
            span: reader.span(written.name.span),
        })
    };
    written.iter().map(column).collect()
}

fn constraints(
    reader: &mut Reader<'_>,
    column: &Name,
    written: &[cql_syntax::Constraint],
) -> Imported<Vec<Constraint>> {
    let mut all = Vec::new();
    for one in written {
        match clause::constraints(&reader.tokens(one.span), column.as_str()) {
            Some(found) => all.extend(found),
            None => {
                return reader.fail(
                    one.span,
                    &format!("this is no known constraint on `{}`", column.text),
                );
            }
        }
    }
    Ok(all)
}

fn mask(reader: &Reader<'_>, own_keyspace: &str, written: &ColumnMask) -> Mask {
    let (keyspace, function, arguments) = match written {
        ColumnMask::Default => (None, "mask_default", &[][..]),
        ColumnMask::Call(function, arguments) => (
            function.keyspace.as_ref(),
            function.name.as_str(),
            &arguments[..],
        ),
    };
    let keyspace = match keyspace {
        Some(keyspace) => keyspace.as_str(),
        None if Mask::NATIVE.contains(&function) => "system",
        None => own_keyspace,
    };
    let arguments = arguments
        .iter()
        .map(|one| clause::text(&reader.tokens(one.span)));
    Mask {
        keyspace: (keyspace != "system").then(|| keyspace.to_owned()),
        function: function.to_owned(),
        arguments: arguments.collect(),
    }
}

/// The keyspace before a name is dropped: a type can only be of the keyspace in which it is used.
pub(super) fn ty(reader: &mut Reader<'_>, written: &TypeName, depth: usize) -> Imported<Type> {
    if depth >= DEPTH_MAX {
        return reader.fail(written.span, "the type is nested too deeply");
    }
    let standard =
        (depth == 0).then(|| standard_type(written, &|name| reader.user_types.contains(name)));
    Ok(match &standard.as_ref().unwrap_or(written).kind {
        TypeNameKind::Custom(class) => Type::Literal(names::cql_text(class)),
        TypeNameKind::Named(QualifiedName { keyspace, name }) => match name.as_str() {
            "varchar" => Type::Named("text".to_owned()),
            number if keyspace.is_none() && !name.quoted && number.parse::<u32>().is_ok() => {
                Type::Literal(number.to_owned())
            }
            other => Type::Named(other.to_owned()),
        },
        TypeNameKind::Unchecked(name, arguments) => {
            let arguments = arguments.iter().map(|one| ty(reader, one, depth + 1));
            Type::Composed(
                name.name.text.to_string(),
                arguments.collect::<Imported<_>>()?,
            )
        }
        _ => unreachable!("the lenient parser leaves every type with arguments unchecked"),
    })
}

/// The table that a statement names, which an earlier one has created.
pub(super) fn known_table<'a>(
    reader: &mut Reader<'_>,
    written: &QualifiedName,
    schema: &'a mut Schema,
) -> Imported<&'a mut Table> {
    let (keyspace, name) = reader.qualified_name(written)?;
    let mut tables = schema.tables.iter_mut();
    match tables.rfind(|table| table.keyspace == keyspace && table.name == name) {
        Some(table) => Ok(table),
        None => reader.fail(
            written.span(),
            &format!("the table `{keyspace}.{name}` is not created before this statement"),
        ),
    }
}

/// `ALTER TABLE t DROP c USING TIMESTAMP n`, `ADD c type`, `ALTER c CHECK ...` and `TTL c`.
pub(super) fn alter(
    reader: &mut Reader<'_>,
    alter: &AlterTable,
    schema: &mut Schema,
) -> Imported<()> {
    // ScyllaDB describes the options of a log in this way, without creating it.
    let (keyspace, name) = reader.qualified_name(&alter.name)?;
    if name.ends_with(LOG_SUFFIX) && schema.table(&keyspace, &name).is_none() {
        return Ok(());
    }
    let table = known_table(reader, &alter.name, schema)?;
    match &alter.action {
        AlterTableAction::Add { columns, .. } => add_columns(reader, columns, table),
        AlterTableAction::Drop { columns, .. } => columns
            .iter()
            .try_for_each(|name| drop_column(reader, name, table)),
        AlterTableAction::Check {
            column,
            if_exists: true,
            ..
        } if table.column(column.as_str()).is_none() => Ok(()),
        AlterTableAction::Check {
            column,
            constraints: written,
            ..
        } => {
            known_column(reader, column, table)?.constraints =
                constraints(reader, column, written)?;
            Ok(())
        }
        AlterTableAction::Ttl(column) => {
            table.columns.iter_mut().for_each(|one| one.is_ttl = false);
            if let Some(column) = column {
                known_column(reader, column, table)?.is_ttl = true;
            }
            Ok(())
        }
        _ => {
            let message = "only ALTER TABLE ... ADD, DROP, CHECK and TTL are imported";
            let first = alter.name.keyspace.as_ref().unwrap_or(&alter.name.name);
            reader.warn(
                codes::S0004,
                reader.span(first.span),
                message,
                "it is skipped",
            );
            Ok(())
        }
    }
}

fn add_columns(
    reader: &mut Reader<'_>,
    written: &[ColumnDefinition],
    table: &mut Table,
) -> Imported<()> {
    if let Some(span) = written.iter().find_map(|column| column.primary_key) {
        return reader.fail(span, "a column that is added cannot be the primary key");
    }
    let added = columns(reader, &table.keyspace, written)?;
    table
        .columns
        .retain(|old| added.iter().all(|new| old.name != new.name));
    table.columns.extend(added);
    Ok(())
}

fn known_column<'a>(
    reader: &mut Reader<'_>,
    written: &Name,
    table: &'a mut Table,
) -> Imported<&'a mut Column> {
    let name = written.as_str();
    let Some(column) = table.columns.iter_mut().find(|known| known.name == name) else {
        let message = format!("`{}.{}` has no column `{name}`", table.keyspace, table.name);
        return reader.fail(written.span, &message);
    };
    Ok(column)
}

fn drop_column(reader: &mut Reader<'_>, written: &Name, table: &mut Table) -> Imported<()> {
    let column = known_column(reader, written, table)?;
    (column.role, column.mask) = (Role::Retired, None);
    (column.constraints, column.is_ttl) = (Vec::new(), false);
    let end = u32::try_from(reader.statement.len()).unwrap_or(u32::MAX);
    let rest = Span::new(written.span.end, end);
    if reader.tokens(rest).first() == Some(&Kind::Punct(',')) {
        let message = "only the first column of a DROP is imported";
        reader.warn(
            codes::S0004,
            reader.span(rest),
            message,
            "write one statement for each column",
        );
    }
    Ok(())
}
