//! Schema statements: from the AST to a [`Change`].
//!
//! Types and option values go over as CQL text: what they mean depends on the schema at the moment of the change, which
//! only the state machine knows.

use std::collections::BTreeSet;

use cql_schema::{
    AlterKeyspace, AlterTable, AlterTableAction, AlterType, AlterTypeAction, AlterView, Annotate,
    AnnotationKind, AnnotationTarget, Change, Column, ColumnDefinition, Constraint, CreateIndex,
    CreateKeyspace, CreateTable, CreateType, DropIndex, DropKeyspace, DropTable, DropType,
    DropView, IndexTarget, IndexedColumn, Properties, PropertyValue,
};
use cql_syntax as ast;
use cql_types::{ComponentOrder, WriteTime};

use crate::compile::resolve::Scope;
use crate::compile::{constraint, mask, view};
use crate::error::{PlanError, PlanErrorKind};

/// The change that a schema statement asks for, or `None` if the statement is none.
pub(crate) fn plan(
    statement: &ast::StatementKind,
    scope: &Scope<'_>,
) -> Result<Option<Change>, PlanError> {
    use ast::StatementKind as Kind;
    let change = match statement {
        Kind::CreateKeyspace(create) => Change::CreateKeyspace(CreateKeyspace {
            name: create.name.as_str().to_owned(),
            properties: properties(&create.options),
            if_not_exists: create.if_not_exists,
        }),
        Kind::AlterKeyspace(alter) => Change::AlterKeyspace(AlterKeyspace {
            name: alter.name.as_str().to_owned(),
            properties: properties(&alter.options),
            if_exists: alter.if_exists,
        }),
        Kind::DropKeyspace(drop) => Change::DropKeyspace(DropKeyspace {
            name: drop.name.as_str().to_owned(),
            if_exists: drop.if_exists,
        }),
        Kind::CreateTable(create) => Change::CreateTable(create_table(create, scope)?),
        Kind::AlterTable(alter) => Change::AlterTable(alter_table(alter, scope)?),
        Kind::DropTable(drop) => Change::DropTable(DropTable {
            keyspace: scope.keyspace_of(&drop.name)?,
            name: drop.name.name.as_str().to_owned(),
            if_exists: drop.if_exists,
        }),
        Kind::CreateType(create) => Change::CreateType(CreateType {
            keyspace: scope.keyspace_of(&create.name)?,
            name: new_type(&create.name.name)?,
            fields: create
                .fields
                .iter()
                .map(|(name, ty)| Ok((owned(name), type_text(ty, &create.name, scope)?)))
                .collect::<Result<_, PlanError>>()?,
            if_not_exists: create.if_not_exists,
        }),
        Kind::AlterType(alter) => Change::AlterType(AlterType {
            keyspace: scope.keyspace_of(&alter.name)?,
            name: alter.name.name.as_str().to_owned(),
            if_exists: alter.if_exists,
            action: match &alter.action {
                ast::AlterTypeAction::Add {
                    if_not_exists,
                    field,
                    ty,
                } => AlterTypeAction::Add {
                    field: owned(field),
                    ty: type_text(ty, &alter.name, scope)?,
                    if_not_exists: *if_not_exists,
                },
                ast::AlterTypeAction::Rename { if_exists, names } => AlterTypeAction::Rename {
                    fields: pairs(names),
                    if_exists: *if_exists,
                },
                ast::AlterTypeAction::AlterField { field, .. } => AlterTypeAction::AlterType {
                    field: field.as_str().to_owned(),
                },
            },
        }),
        Kind::DropType(drop) => Change::DropType(DropType {
            keyspace: scope.keyspace_of(&drop.name)?,
            name: drop.name.name.as_str().to_owned(),
            if_exists: drop.if_exists,
        }),
        Kind::Comment(set) => annotation(set, AnnotationKind::Comment, scope)?,
        Kind::SecurityLabel(set) => annotation(set, AnnotationKind::SecurityLabel, scope)?,
        _ => return index_or_view(statement, scope),
    };
    Ok(Some(change))
}

fn annotation(
    set: &ast::Annotation,
    kind: AnnotationKind,
    scope: &Scope<'_>,
) -> Result<Change, PlanError> {
    use ast::AnnotationTarget as Written;
    let (keyspace, target) = match &set.target {
        Written::Keyspace(name) => (owned(name), AnnotationTarget::Keyspace),
        Written::Table(table) => (
            scope.keyspace_of(table)?,
            AnnotationTarget::Table(owned(&table.name)),
        ),
        Written::Column(table, column) => (
            scope.keyspace_of(table)?,
            AnnotationTarget::Column(owned(&table.name), owned(column)),
        ),
        Written::Type(ty) => (
            scope.keyspace_of(ty)?,
            AnnotationTarget::Type(owned(&ty.name)),
        ),
        Written::Field(ty, field) => (
            scope.keyspace_of(ty)?,
            AnnotationTarget::Field(owned(&ty.name), owned(field)),
        ),
    };
    Ok(Change::Annotate(Annotate {
        keyspace,
        target,
        kind,
        text: set.text.node.as_deref().map(str::to_owned),
        provider: set.provider.as_ref().map(owned),
    }))
}

fn index_or_view(
    statement: &ast::StatementKind,
    scope: &Scope<'_>,
) -> Result<Option<Change>, PlanError> {
    use ast::StatementKind as Kind;
    Ok(Some(match statement {
        Kind::CreateIndex(create) => Change::CreateIndex(create_index(create, scope)?),
        Kind::DropIndex(drop) => Change::DropIndex(DropIndex {
            failed_build: None,
            keyspace: scope.keyspace_of(&drop.name)?,
            name: owned(&drop.name.name),
            if_exists: drop.if_exists,
        }),
        Kind::CreateView(create) => {
            let mut view = view::query(create, scope)?;
            for option in &create.options {
                match option {
                    ast::TableOption::ClusteringOrder(columns, _) => {
                        view.clustering_order.extend(columns.iter().map(ordered))
                    }
                    ast::TableOption::Property(property) => {
                        view.properties.push(one_property(property))
                    }
                    ast::TableOption::CompactStorage(span) => {
                        return Err(PlanError::invalid(
                            "Cannot use 'COMPACT STORAGE' when defining a materialized view",
                        )
                        .kind(PlanErrorKind::Syntax)
                        .at(*span));
                    }
                }
            }
            Change::CreateView(view)
        }
        Kind::AlterView(alter) => Change::AlterView(AlterView {
            keyspace: scope.keyspace_of(&alter.name)?,
            name: owned(&alter.name.name),
            properties: altered_properties(&alter.options)?,
            if_exists: alter.if_exists,
        }),
        Kind::DropView(drop) => Change::DropView(DropView {
            keyspace: scope.keyspace_of(&drop.name)?,
            name: owned(&drop.name.name),
            if_exists: drop.if_exists,
        }),
        _ => return Ok(None),
    }))
}

fn create_index(create: &ast::CreateIndex, scope: &Scope<'_>) -> Result<CreateIndex, PlanError> {
    use ast::IndexTarget as Written;
    let refuse = |why: &str| Err(PlanError::invalid(why).at(create.table.span()));
    let of_index = create.name.as_ref().and_then(|name| name.keyspace.as_ref());
    let keyspace = match (of_index, &create.table.keyspace) {
        (Some(own), Some(other)) if own.text != other.text => {
            return refuse("The index and its table must be in the same keyspace");
        }
        (Some(own), _) => owned(own),
        (None, _) => scope.keyspace_of(&create.table)?,
    };
    let (partition_key, targets) = match create.targets.as_slice() {
        // In YugabyteDB, inner parentheses say how the index is partitioned, and not what is unique.
        all if create.is_unique => (None, all),
        [Written::Columns(_)] | [Written::Columns(_), Written::Columns(_)] => {
            return refuse(
                "A local index names the partition key and then one column: ((key), column)",
            );
        }
        [Written::Columns(key), target] => (
            Some(key.iter().map(owned).collect()),
            std::slice::from_ref(target),
        ),
        one @ [_] => (None, one),
        _ => return refuse("An index has one target column; create one index for each column"),
    };
    let columns = Vec::from_iter(targets.iter().flat_map(indexed_columns));
    let Some(column) = columns.first().cloned() else {
        return refuse("A unique index needs at least one column");
    };
    Ok(CreateIndex {
        keyspace,
        table: owned(&create.table.name),
        name: create.name.as_ref().map(|name| owned(&name.name)),
        partition_key,
        is_custom: create.custom,
        column,
        unique: if create.is_unique {
            columns
        } else {
            Vec::new()
        },
        class: create.using.as_ref().map(|class| class.node.to_string()),
        properties: properties(&create.options),
        if_not_exists: create.if_not_exists,
    })
}

fn indexed_columns(written: &ast::IndexTarget) -> Vec<IndexedColumn> {
    use ast::IndexTarget as Written;
    let column = |name, target| IndexedColumn {
        name: owned(name),
        target,
    };
    vec![match written {
        Written::Column(name) => column(name, None),
        Written::Keys(name) => column(name, Some(IndexTarget::Keys)),
        Written::Values(name) => column(name, Some(IndexTarget::Values)),
        Written::Entries(name) => column(name, Some(IndexTarget::Entries)),
        Written::Full(name) => column(name, Some(IndexTarget::Whole)),
        Written::Columns(names) => return names.iter().map(|name| column(name, None)).collect(),
    }]
}

fn altered_properties(options: &[ast::TableOption]) -> Result<Properties, PlanError> {
    let property = |option: &ast::TableOption| {
        let (what, span) = match option {
            ast::TableOption::Property(property) => return Ok(one_property(property)),
            ast::TableOption::CompactStorage(span) => ("COMPACT STORAGE", *span),
            ast::TableOption::ClusteringOrder(_, span) => ("CLUSTERING ORDER BY", *span),
        };
        let message = format!("{what} cannot be changed once a table exists");
        Err(PlanError::invalid(message)
            .kind(PlanErrorKind::Syntax)
            .at(span))
    };
    options.iter().map(property).collect()
}

fn create_table(create: &ast::CreateTable, scope: &Scope<'_>) -> Result<CreateTable, PlanError> {
    let mut table = CreateTable {
        keyspace: scope.keyspace_of(&create.name)?,
        name: create.name.name.as_str().to_owned(),
        columns: columns(&create.columns, &create.name, scope)?,
        if_not_exists: create.if_not_exists,
        ..CreateTable::default()
    };
    if let Some(model) = &create.like {
        table.like = Some((scope.keyspace_of(model)?, owned(&model.name)));
    }
    for option in &create.like_options {
        match option.node {
            ast::LikeOption::Indexes => table.copies.indexes = true,
            ast::LikeOption::Comments => table.copies.comments = true,
            ast::LikeOption::SecurityLabels => table.copies.security_labels = true,
        }
    }
    let inline: Vec<&ast::ColumnDefinition> = create
        .columns
        .iter()
        .filter(|column| column.primary_key.is_some())
        .collect();
    match (inline.as_slice(), create.primary_keys.as_slice()) {
        ([column], []) => table.partition_key.push(column.name.as_str().to_owned()),
        ([], [key]) => {
            table.partition_key = key.partition.iter().map(owned).collect();
            table.clustering = key.clustering.iter().map(owned).collect();
        }
        ([], []) if table.like.is_some() => {}
        ([], []) => {
            return Err(
                PlanError::invalid("No PRIMARY KEY specified (exactly one required)")
                    .at(create.name.span())
                    .help("add PRIMARY KEY (column, ...) after the columns"),
            );
        }
        (inline, keys) => {
            let second = match (inline, keys) {
                ([_, second, ..], _) => second.name.span,
                (_, [.., last]) => last.span,
                _ => create.name.span(),
            };
            return Err(PlanError::invalid(
                "Multiple PRIMARY KEYs specified (exactly one required)",
            )
            .at(second));
        }
    }
    for option in &create.options {
        match option {
            ast::TableOption::CompactStorage(_) => table.is_compact = true,
            // Several clauses add up.
            ast::TableOption::ClusteringOrder(columns, _) => {
                table.clustering_order.extend(columns.iter().map(ordered));
            }
            ast::TableOption::Property(property) => table.properties.push(one_property(property)),
        }
    }
    drop_not_null_of_keys(&mut table, &create.columns);
    Ok(table)
}

/// SQL users declare a key `NOT NULL`, which it is anyway. The schema refuses that constraint.
fn drop_not_null_of_keys(table: &mut CreateTable, written: &[ast::ColumnDefinition]) {
    let keys: BTreeSet<&String> = table
        .partition_key
        .iter()
        .chain(&table.clustering)
        .collect();
    for (column, written) in table.columns.iter_mut().zip(written) {
        if written.not_null.is_some() && keys.contains(&column.name) {
            column.constraints.retain(|one| *one != Constraint::NotNull);
        }
    }
}

fn alter_table(alter: &ast::AlterTable, scope: &Scope<'_>) -> Result<AlterTable, PlanError> {
    let keyspace = scope.keyspace_of(&alter.name)?;
    // What is missing is reported, or excused by IF EXISTS, when the change is applied.
    let table = scope.schema.table(&keyspace, alter.name.name.as_str());
    let existing = |column: &ast::Name| -> Option<&Column> { table?.column(column.as_str()) };
    let action = match &alter.action {
        ast::AlterTableAction::Add {
            if_not_exists,
            columns: added,
        } => {
            if let Some(span) = added.iter().find_map(|column| column.primary_key) {
                return Err(PlanError::invalid(
                    "the PRIMARY KEY cannot be changed once a table exists",
                )
                .kind(PlanErrorKind::Syntax)
                .at(span));
            }
            AlterTableAction::Add {
                columns: columns(added, &alter.name, scope)?,
                if_not_exists: *if_not_exists,
            }
        }
        ast::AlterTableAction::Drop {
            if_exists,
            columns,
            timestamp,
        } => AlterTableAction::Drop {
            columns: columns.iter().map(owned).collect(),
            if_exists: *if_exists,
            timestamp: match timestamp {
                None => None,
                Some(expr) => Some(WriteTime(whole_number(expr)?)),
            },
        },
        ast::AlterTableAction::DropCompactStorage => AlterTableAction::DropCompactStorage,
        ast::AlterTableAction::Rename { if_exists, names } => AlterTableAction::Rename {
            columns: pairs(names),
            if_exists: *if_exists,
        },
        ast::AlterTableAction::RenameTo(name) => AlterTableAction::RenameTo { name: owned(name) },
        ast::AlterTableAction::AlterColumn { column, .. } => AlterTableAction::AlterType {
            column: column.as_str().to_owned(),
        },
        ast::AlterTableAction::Mask {
            if_exists,
            column,
            mask,
        } => AlterTableAction::Mask {
            column: owned(column),
            if_exists: *if_exists,
            mask: mask
                .as_ref()
                .zip(existing(column))
                .map(|(mask, column)| {
                    mask::definition(mask, &column.name, &column.ty, &keyspace, scope)
                })
                .transpose()?,
        },
        ast::AlterTableAction::Check {
            if_exists,
            column,
            constraints,
        } => AlterTableAction::Check {
            column: owned(column),
            if_exists: *if_exists,
            constraints: if constraints.is_empty() {
                Some(Vec::new())
            } else {
                existing(column)
                    .map(|column| constraint::definition(constraints, &column.name, &column.ty))
                    .transpose()?
            },
        },
        ast::AlterTableAction::Ttl(column) => AlterTableAction::Ttl {
            column: column.as_ref().map(owned),
        },
        ast::AlterTableAction::With(with) => AlterTableAction::With {
            properties: altered_properties(with)?,
        },
    };
    Ok(AlterTable {
        keyspace,
        name: alter.name.name.as_str().to_owned(),
        if_exists: alter.if_exists,
        action,
    })
}

fn whole_number(expr: &ast::Expr) -> Result<i64, PlanError> {
    match &expr.kind {
        ast::ExprKind::Literal(ast::Literal::Integer(digits)) => digits.parse().map_err(|_| {
            PlanError::invalid(format!("{digits} is not a valid 64-bit timestamp")).at(expr.span)
        }),
        _ => Err(PlanError::invalid("expected an integer").at(expr.span)),
    }
}

fn columns(
    definitions: &[ast::ColumnDefinition],
    table: &ast::QualifiedName,
    scope: &Scope<'_>,
) -> Result<Vec<ColumnDefinition>, PlanError> {
    let keyspace = scope.keyspace_of(table)?;
    let definition = |column: &ast::ColumnDefinition| {
        let mut definition = ColumnDefinition {
            name: owned(&column.name),
            ty: type_text(&column.ty, table, scope)?,
            is_static: column.is_static.is_some(),
            is_ttl: column.ttl.is_some(),
            ..ColumnDefinition::default()
        };
        let resolved = || {
            let user_type = |name: &str| scope.schema.user_type(&keyspace, name).cloned();
            cql_types::parse_type(&definition.ty, &user_type).map_err(|error| {
                let error = PlanError::invalid(error.to_string()).at(column.name.span);
                // SQL's `CONSTRAINT name CHECK (...)` reads as a column of the type `name`.
                if column.name.as_str() == "constraint" {
                    error
                        .help("constraints have no names; write CHECK after the type of its column")
                } else {
                    error
                }
            })
        };
        if let Some(mask) = &column.mask {
            definition.mask = Some(mask::definition(
                mask,
                &definition.name,
                &resolved()?,
                &keyspace,
                scope,
            )?);
        }
        let mut written = column.constraints.clone();
        written.extend(column.not_null.map(|span| ast::Constraint {
            kind: ast::ConstraintKind::NotNull,
            span,
        }));
        if !written.is_empty() {
            definition.constraints =
                constraint::definition(&written, &definition.name, &resolved()?)?;
        }
        Ok(definition)
    };
    definitions.iter().map(definition).collect()
}

/// A type in the definition of `owner` as text, for the schema of the moment of the change.
pub(crate) fn type_text(
    ty: &ast::TypeName,
    owner: &ast::QualifiedName,
    scope: &Scope<'_>,
) -> Result<String, PlanError> {
    check_dimensions(ty)?;
    let keyspace = scope.keyspace_of(owner)?;
    let is_user_type = |name: &str| scope.schema.user_type(&keyspace, name).is_some();
    Ok(ast::standard_type(ty, &is_user_type).to_string())
}

fn check_dimensions(ty: &ast::TypeName) -> Result<(), PlanError> {
    use ast::TypeNameKind as Kind;
    let parts: &[&ast::TypeName] = match &ty.kind {
        Kind::Named(_) | Kind::Custom(_) => &[],
        Kind::List(part) | Kind::Set(part) | Kind::Frozen(part) => &[part],
        Kind::Map(key, value) => &[key, value],
        Kind::Tuple(parts) | Kind::Unchecked(_, parts) => &parts.iter().collect::<Vec<_>>(),
        Kind::Vector {
            element,
            dimensions,
        } => {
            if u16::try_from(dimensions.node).is_ok_and(|count| count > 0) {
                &[element]
            } else {
                return Err(
                    PlanError::invalid("a vector must have 1 to 65535 dimensions")
                        .at(dimensions.span),
                );
            }
        }
    };
    for part in parts {
        check_dimensions(part)?;
    }
    Ok(())
}

/// Names that a type has only in quotes, beside those of the language.
const RESERVED_TYPE_NAMES: [&str; 6] = [
    "bitstring",
    "byte",
    "complex",
    "enum",
    "interval",
    "macaddr",
];

fn new_type(name: &ast::Name) -> Result<String, PlanError> {
    let text = name.as_str();
    let is_native = || cql_types::parse_type(text, &|_| None).is_ok();
    if !name.quoted && (RESERVED_TYPE_NAMES.contains(&text) || is_native()) {
        return Err(
            PlanError::invalid(format!("Invalid (reserved) user type name {text}"))
                .kind(PlanErrorKind::Syntax)
                .at(name.span),
        );
    }
    Ok(owned(name))
}

fn ordered((name, direction): &(ast::Name, ast::Direction)) -> (String, ComponentOrder) {
    let order = match direction {
        ast::Direction::Ascending => ComponentOrder::Asc,
        ast::Direction::Descending => ComponentOrder::Desc,
    };
    (owned(name), order)
}

fn properties(properties: &[ast::Property]) -> Properties {
    properties.iter().map(one_property).collect()
}

fn one_property(property: &ast::Property) -> (String, PropertyValue) {
    let value = match &property.value.node {
        ast::PropertyValue::Literal(literal) => PropertyValue::Literal(plain(literal)),
        ast::PropertyValue::Word(name) => PropertyValue::Literal(owned(name)),
        ast::PropertyValue::Map(entries) => PropertyValue::Map(
            entries
                .iter()
                .map(|(key, value)| (plain(&key.node), plain(&value.node)))
                .collect(),
        ),
    };
    (owned(&property.name), value)
}

/// The text of a literal without its quotes.
pub(crate) fn plain(literal: &ast::Literal) -> String {
    match literal {
        ast::Literal::Null => "null".to_owned(),
        ast::Literal::Boolean(value) => value.to_string(),
        ast::Literal::Integer(text)
        | ast::Literal::Float(text)
        | ast::Literal::String(text)
        | ast::Literal::Uuid(text)
        | ast::Literal::Blob(text)
        | ast::Literal::Duration(text) => text.to_string(),
    }
}

fn owned(name: &ast::Name) -> String {
    name.as_str().to_owned()
}

fn pairs(names: &[(ast::Name, ast::Name)]) -> Vec<(String, String)> {
    names
        .iter()
        .map(|(from, to)| (owned(from), owned(to)))
        .collect()
}
