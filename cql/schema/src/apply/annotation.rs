//! COMMENT ON and SECURITY LABEL ON.

use std::sync::Arc;

use super::cdc_log::{check_not_log, follow_option};
use super::table::no_column;
use super::transaction::{Transaction, event, table_error, type_event};
use super::{table, user_type};
use crate::annotation::{AnnotationKind, TypePart};
use crate::change::{Annotate, AnnotationTarget};
use crate::delta::{ChangeKind, ChangeTarget, Delta, SchemaChange};
use crate::error::SchemaError;
use crate::keyspace::Keyspace;
use crate::table::Table;

/// Cassandra's limits, in UTF-16 units.
const MAX_COMMENT: usize = 128;
const MAX_SECURITY_LABEL: usize = 48;

pub(super) fn set(set: &Annotate, transaction: &mut Transaction<'_>) -> Result<Delta, SchemaError> {
    let keyspace = Arc::clone(transaction.keyspace(&set.keyspace)?);
    let kind = set.kind.keywords().to_ascii_lowercase();
    if set.text.as_deref() == Some("") {
        return Err(SchemaError::invalid(format!("A {kind} cannot be empty"))
            .help("write IS NULL to remove it"));
    }
    let mut delta = match &set.target {
        AnnotationTarget::Keyspace => {
            let mut next = Keyspace::clone(&keyspace);
            next.annotations.annotate(set.kind, set.text.as_deref());
            let done = event(
                ChangeKind::Updated,
                ChangeTarget::Keyspace,
                &keyspace.name,
                None,
            );
            in_keyspace(&keyspace, next, done, transaction)
        }
        AnnotationTarget::Table(name) => on_table(set, &keyspace, name, None, transaction)?,
        AnnotationTarget::Column(name, column) => {
            on_table(set, &keyspace, name, Some(column), transaction)?
        }
        AnnotationTarget::Type(name) => on_type(set, &keyspace, name, None, transaction)?,
        AnnotationTarget::Field(name, field) => {
            on_type(set, &keyspace, name, Some(field), transaction)?
        }
    };
    let length = set
        .text
        .as_ref()
        .map_or(0, |text| text.encode_utf16().count());
    let limit = match set.kind {
        AnnotationKind::Comment => MAX_COMMENT,
        AnnotationKind::SecurityLabel => MAX_SECURITY_LABEL,
    };
    // Cassandra's DESCRIBE repeats the option `comment`, which has no limit, as a COMMENT ON TABLE.
    if length > limit && delta.done.is_some() {
        return Err(SchemaError::invalid(format!(
            "A {kind} may have at most {limit} characters, but this one has {length}"
        )));
    }
    if set.provider.is_some() {
        let warning = "the provider is accepted but has no effect: an object has one security label, which is only stored and shown";
        delta.warnings.push(warning.to_owned());
    }
    Ok(delta)
}

fn on_table(
    set: &Annotate,
    keyspace: &Keyspace,
    name: &str,
    column: Option<&str>,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let Some(before) = table::find(keyspace, name, false)? else {
        unreachable!("a missing table is an error")
    };
    let action = format!("set a {} on", set.kind.keywords().to_ascii_lowercase());
    check_not_log(before, &action)?;
    if before.view.is_some() {
        return Err(
            SchemaError::invalid(format!("Cannot {action} a materialized view"))
                .at(name)
                .help("name its base table"),
        );
    }
    let (mut parts, text) = (before.to_parts(), set.text.as_deref());
    match (column, set.kind) {
        (None, AnnotationKind::Comment) => text
            .unwrap_or_default()
            .clone_into(&mut parts.options.comment),
        (None, AnnotationKind::SecurityLabel) => parts.options.security_label = text.map(Arc::from),
        (Some(name), kind) => {
            let column = parts.columns.iter_mut().find(|one| *one.name == *name);
            column
                .ok_or_else(|| no_column(before, name))?
                .annotations
                .annotate(kind, text);
        }
    }
    let mut after = Table::from_parts(parts).map_err(|error| table_error(&error))?;
    if after == **before {
        return Ok(transaction.nothing());
    }
    after.version = transaction.proposer.version();
    // A new comment abandons a restore, whose end begins a new generation of the CDC log.
    follow_option(Some(before), &mut after, transaction);
    Ok(transaction.change_tables(keyspace, after.version, vec![after.into()]))
}

fn on_type(
    set: &Annotate,
    keyspace: &Keyspace,
    name: &str,
    field: Option<&str>,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let Some(def) = user_type::find(keyspace, name, false)? else {
        unreachable!("a missing type is an error")
    };
    let known = || def.fields.iter().map(|(field, _)| &**field);
    let position = |field| {
        known().position(|one| one == field).ok_or_else(|| {
            SchemaError::invalid(format!("Unrecognized field {field} in user type {name}"))
                .at(field)
                .did_you_mean(field, known())
        })
    };
    let part = TypePart {
        name: Arc::clone(&def.name),
        field: field.map(position).transpose()?,
    };
    let mut next = keyspace.clone();
    next.type_annotations
        .entry(part)
        .or_default()
        .annotate(set.kind, set.text.as_deref());
    next.type_annotations
        .retain(|_, annotations| !annotations.is_empty());
    Ok(in_keyspace(
        keyspace,
        next,
        type_event(ChangeKind::Updated, def),
        transaction,
    ))
}

fn in_keyspace(
    before: &Keyspace,
    after: Keyspace,
    done: SchemaChange,
    transaction: &mut Transaction<'_>,
) -> Delta {
    if before.has_annotations_of(&after) {
        return transaction.nothing();
    }
    let version = transaction.proposer.version();
    let mut delta = transaction.replace(after, version);
    delta.push_event(done);
    delta
}
