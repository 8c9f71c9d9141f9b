//! The JSON line of a change. Its shape is stable; see `docs/reference/cdc.md`.

use std::fmt::{Display, Write as _};

use cql_types::{CqlType, TupleIter};

use crate::feed::change::{Change, Delta, Image, Operation, Preimage};
use crate::feed::layout::{removed_fields, removed_type, value_type};
use crate::feed::position::Position;
use crate::table::{Column, Table, joined};
use crate::value::write;

/// The text of an object that is being written. Writing to a string cannot fail.
pub(super) struct Object(String);

impl Object {
    pub(super) fn build(fill: impl FnOnce(&mut Self)) -> String {
        let mut object = Self(String::from("{"));
        fill(&mut object);
        object.0 + "}"
    }

    fn name(&mut self, name: &str) -> &mut String {
        if !self.0.ends_with('{') {
            self.0.push_str(", ");
        }
        write::json(&CqlType::Text, Some(name.as_bytes()), &mut self.0);
        self.0.push_str(": ");
        &mut self.0
    }

    /// A value that is displayed as JSON, or null.
    pub(super) fn raw(&mut self, name: &str, value: Option<impl Display>) {
        let out = self.name(name);
        match value {
            Some(value) => _ = write!(out, "{value}"),
            None => out.push_str("null"),
        }
    }

    pub(super) fn text<'t>(&mut self, name: &str, text: impl Into<Option<&'t str>>) {
        self.value(name, &CqlType::Text, text.into().map(str::as_bytes));
    }

    fn value(&mut self, name: &str, ty: &CqlType, value: Option<&[u8]>) {
        write::json(ty, value, self.name(name));
    }

    pub(super) fn object(&mut self, name: &str, fill: impl FnOnce(&mut Self)) {
        self.name(name).push('{');
        fill(self);
        self.0.push('}');
    }

    fn key<'c>(&mut self, columns: impl IntoIterator<Item = &'c Column>, key: &[Vec<u8>]) {
        for (column, value) in columns.into_iter().zip(key) {
            self.value(&column.name, &column.ty, Some(value));
        }
    }
}

pub(super) fn line(table: &Table, change: &Change) -> String {
    let has_delta = matches!(change.operation, Operation::Insert | Operation::Update);
    Object::build(|out| {
        out.text("operation", operation(change));
        out.text("keyspace", &*table.keyspace);
        out.text("table", &*table.name);
        out.object("key", |out| out.key(&table.columns, &change.key));
        out.raw("static", Some(change.is_static));
        out.raw("before", row(table, change, change.before.as_ref()));
        out.raw("after", row(table, change, change.after.as_ref()));
        image_options(change, out);
        out.raw("delta", has_delta.then(|| delta(table, &change.deltas)));
        out.raw("range", range(table, change));
        out.raw("write_time", change.write_time);
        out.raw("ttl", change.ttl);
        out.text("transaction", transaction(change).as_deref());
        out.text(
            "position",
            change.position.as_ref().map(Position::to_string).as_deref(),
        );
    })
}

pub(super) fn image_options(change: &Change, out: &mut Object) {
    out.text("preimage", change.preimage.map(Preimage::as_str));
    out.raw("postimage", change.postimage);
}

/// It names its table if the command follows several.
pub(super) fn heartbeat(table: Option<&Table>, position: &Position) -> String {
    Object::build(|out| {
        out.text("operation", "heartbeat");
        if let Some(table) = table {
            out.text("keyspace", &*table.keyspace);
            out.text("table", &*table.name);
        }
        out.text("position", &*position.to_string());
    })
}

/// The first columns of the key. Kafka's partitions follow from these bytes, so they must never change.
pub(super) fn key(table: &Table, change: &Change, len: usize) -> String {
    Object::build(|out| out.key(table.columns.iter().take(len), &change.key))
}

pub(super) const fn operation(change: &Change) -> &'static str {
    match change.operation {
        Operation::Snapshot => "snapshot",
        Operation::Insert => "insert",
        Operation::Update => "update",
        Operation::DeleteRow => "delete",
        Operation::DeleteRange(_) => "delete_range",
        Operation::DeletePartition => "delete_partition",
        Operation::Truncate => "truncate",
    }
}

pub(super) fn transaction(change: &Change) -> Option<String> {
    let (id, time) = change.transaction_id().zip(change.write_time)?;
    // A deletion precedes the commit by a microsecond if its transaction writes those rows again.
    let committed = time + i64::from(change.captured_at == time + 1);
    Some(format!("{committed}-{}", hex::encode(id)))
}

/// An image with its key.
pub(super) fn row(table: &Table, change: &Change, image: Option<&Image>) -> Option<String> {
    let values = image?
        .iter()
        .filter_map(|(at, value)| Some((table.columns.get(*at)?, value)));
    Some(Object::build(|out| {
        out.key(&table.columns, &change.key);
        values.for_each(|(column, value)| out.value(&column.name, &column.ty, value.as_deref()));
    }))
}

pub(super) fn range(table: &Table, change: &Change) -> Option<String> {
    let Operation::DeleteRange(bounds) = &change.operation else {
        return None;
    };
    Some(Object::build(|out| {
        for (name, bound) in ["start", "end"].into_iter().zip(bounds) {
            let text = Object::build(|out| {
                let clustering = table.columns.iter().skip(table.partition_len());
                out.object("key", |out| out.key(clustering, &bound.prefix));
                out.raw("inclusive", Some(bound.is_inclusive));
            });
            out.raw(name, (!bound.prefix.is_empty()).then_some(text));
        }
    }))
}

fn delta(table: &Table, deltas: &[Delta]) -> String {
    let all = || {
        deltas
            .iter()
            .filter_map(|delta| Some((table.columns.get(delta.column)?, delta)))
    };
    let is_whole = |(column, delta): &(&Column, &Delta)| delta.is_deleted || !column.is_multi_cell;
    let partial = || all().filter(|one| !is_whole(one));
    Object::build(|out| {
        out.object("set", |out| {
            for (column, delta) in all().filter(is_whole) {
                out.value(&column.name, &value_type(column), delta.value.as_deref());
            }
        });
        out.object("add", |out| {
            partial().for_each(|(column, delta)| added(column, delta, out))
        });
        out.object("remove", |out| {
            partial().for_each(|(column, delta)| removed(column, delta, out))
        });
    })
}

fn added(column: &Column, delta: &Delta, out: &mut Object) {
    match (&delta.value, &column.ty) {
        (None, _) => {}
        (Some(value), CqlType::Udt { def, .. }) => out.object(&column.name, |out| {
            let fields = def.fields.iter().zip(TupleIter::trusted(value));
            for ((name, ty), value) in fields.filter(|(_, value)| value.is_some()) {
                out.value(name, ty, value);
            }
        }),
        (Some(value), _) => out.value(&column.name, &value_type(column), Some(value)),
    }
}

fn removed(column: &Column, delta: &Delta, out: &mut Object) {
    match (&delta.removed, &column.ty) {
        (None, _) => {}
        (Some(keys), CqlType::Udt { def, .. }) => {
            let fields = removed_fields(keys).filter_map(|at| def.fields.get(at));
            let names = joined(fields, ", ", |(name, _)| {
                serde_json::Value::from(&**name).to_string()
            });
            out.raw(&column.name, Some(format!("[{names}]")));
        }
        (Some(keys), _) => out.value(&column.name, &removed_type(column), Some(keys)),
    }
}
