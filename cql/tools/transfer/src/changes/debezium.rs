//! A change in Debezium's envelope, as Kafka Connect writes it in JSON without schemas.

use super::json::{self, Object};
use crate::feed::change::{Change, Image, Operation};
use crate::table::Table;

pub(super) const WEAK_WRITES: &str = "the feed may miss a write that was not acknowledged at QUORUM, \
    and the last envelope of its key is then not the row's state.";
pub(super) const EXPIRY: &str =
    "values that expire by their TTL get no envelope, so the last one of their key keeps them.";
pub(super) const HIDDEN_TTLS: &str = "with 'delta': 'keys' the feed does not show which values have a TTL; \
    they get no envelope when they expire, so the last one of their key keeps them.";
pub(super) const FREE_NAME: &str = "the envelopes under this name keep the rows of the former table, \
    so empty its topic before another table takes the name.";

/// Why a change leaves keys whose last envelope is not the state of their row, if it does.
pub(super) const fn exception(change: &Change) -> Option<&'static str> {
    match change.operation {
        Operation::DeleteRange(_) | Operation::DeletePartition => Some(
            "the deletion of a range or partition has one envelope, so the last ones of its rows keep them.",
        ),
        Operation::Truncate => {
            Some("a truncation has one envelope, so the last ones of the rows keep them.")
        }
        _ if change.ttl.is_some() => Some(EXPIRY),
        _ => None,
    }
}

/// `now` is in microseconds.
pub(super) fn envelope(table: &Table, change: &Change, now: i64) -> String {
    let (only_key, before) = (Image::new(), change.before.as_ref());
    let (op, before) = match change.operation {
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
    Object::build(|out| {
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
            json::image_options(change, out);
        });
        out.text("op", op);
        times(out, now);
    })
}
