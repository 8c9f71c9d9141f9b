//! A change in Debezium's envelope, as Kafka Connect writes it in JSON without schemas.

use super::json::{self, Object};
use crate::error::Error;
use crate::feed::change::{Change, Image, Operation};
use crate::table::Table;

const NO_POSTIMAGE: &str = "a change was logged without the post-image that --format debezium needs; \
    wait ten seconds after enabling 'postimage', and begin again with --snapshot";

/// `now` is in microseconds.
pub(super) fn envelope(table: &Table, change: &Change, now: i64) -> Result<String, Error> {
    let (only_key, before) = (Image::new(), change.before.as_ref());
    let (op, before) = match change.operation {
        Operation::Insert | Operation::Update if change.after.is_none() => {
            return Err(NO_POSTIMAGE.into());
        }
        // Debezium's own codes would make a consumer take these for one row.
        Operation::DeleteRange(_) | Operation::DeletePartition => {
            (json::operation(change), Some(&only_key))
        }
        Operation::Snapshot | Operation::Insert | Operation::Update if change.is_static => {
            ("static", before)
        }
        Operation::Snapshot => ("r", None),
        Operation::Insert if before.is_none() => ("c", None),
        Operation::Insert | Operation::Update => ("u", before),
        Operation::DeleteRow => ("d", before.or(Some(&only_key))),
        Operation::Truncate => ("t", None),
    };
    let times = |out: &mut Object, micros: i64| {
        out.raw("ts_ms", Some(micros.div_euclid(1_000)));
        out.raw("ts_us", Some(micros));
    };
    Ok(Object::build(|out| {
        out.raw("before", json::row(table, change, before));
        out.raw("after", json::row(table, change, change.after.as_ref()));
        out.object("source", |out| {
            out.text("version", env!("CARGO_PKG_VERSION"));
            out.text("connector", "messina");
            out.text("name", "messina");
            times(out, change.write_time.unwrap_or(now));
            let is_snapshot = change.operation == Operation::Snapshot;
            out.text("snapshot", if is_snapshot { "true" } else { "false" });
            out.text("db", &*table.keyspace);
            out.text("table", &*table.name);
            out.text("txId", json::transaction(change).as_deref());
            out.raw("range", json::range(table, change));
            out.raw("ttl", change.ttl);
        });
        out.text("op", op);
        times(out, now);
    }))
}
