//! Compares a table on both clusters cell by cell, walking each token range on both at once.

use std::cmp::Ordering;

use cql_types::{CqlType, compare};
use futures_util::future::try_join;
use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;

use crate::error::{Error, counted, say};
use crate::progress::{Progress, share};
use crate::request::{RING, TokenRange, split};
use crate::source::{Cell, Row, Source};
use crate::table::{Column, Kind, Table};

/// Seconds by which a copy may expire later: its TTL ran on between reading and writing.
const TTL_SLACK: i64 = 120;
const SHOWN: usize = 10;

#[derive(Default)]
struct Tally {
    rows: u64,
    different: u64,
    examples: Vec<String>,
}

/// Reports the result, and returns whether the sides are equal.
pub(super) async fn table(from: &Source<'_>, to: &Source<'_>, jobs: usize) -> Result<bool, Error> {
    let name = from.table.quoted();
    let progress = Progress::new(&format!("{name}: comparing"), Some(share(RING)));
    let tally = Mutex::new(Tally::default());
    let ranges = stream::iter(split(RING, jobs * 2)).map(|r| range(from, to, r, &tally, &progress));
    ranges.buffer_unordered(jobs).try_collect::<()>().await?;
    drop(progress);
    let Tally {
        rows,
        different,
        examples,
    } = tally.into_inner();
    if different == 0 {
        say(&format!("{name}: {} equal", counted(rows, "row")));
    } else {
        say(&format!(
            "{name}: DIFFERENT in {}",
            counted(different, "row")
        ));
        examples
            .iter()
            .for_each(|example| say(&format!("  {example}")));
    }
    Ok(different == 0)
}

async fn range(
    from: &Source<'_>,
    to: &Source<'_>,
    range: TokenRange,
    tally: &Mutex<Tally>,
    progress: &Progress,
) -> Result<(), Error> {
    let (table, mut done) = (&from.table, range.0);
    let (mut ours, mut theirs) = (from.scan(range), to.scan(range));
    let (mut source, mut target) = try_join(ours.next(), theirs.next()).await?;
    loop {
        let (order, row) = match (&source, &target) {
            (None, None) => break,
            (Some(row), None) => (Ordering::Less, row),
            (None, Some(row)) => (Ordering::Greater, row),
            (Some(a), Some(b)) => match order(table, a, b) {
                Ordering::Greater => (Ordering::Greater, b),
                order => (order, a),
            },
        };
        let is_lasting = || row.cells.is_empty() || !row.cells.iter().all(is_expiring);
        let difference = match (order, source.as_ref().zip(target.as_ref())) {
            (Ordering::Equal, Some((a, b))) => difference(table, a, b, to.takes_times),
            (Ordering::Less, _) => is_lasting().then(|| "missing on the target".to_owned()),
            _ => is_lasting().then(|| "only on the target".to_owned()),
        };
        {
            let mut tally = tally.lock();
            tally.rows += u64::from(!row.is_static);
            tally.different += u64::from(difference.is_some());
            if let Some(why) = difference.filter(|_| tally.examples.len() < SHOWN) {
                tally
                    .examples
                    .push(format!("{}: {why}", row.describe(table)));
            }
            if tally.rows.is_multiple_of(1_024) {
                progress.advance(share((done, row.token)), tally.rows);
                done = row.token;
            }
        }
        if order != Ordering::Greater {
            source = ours.next().await?;
        }
        if order != Ordering::Less {
            target = theirs.next().await?;
        }
    }
    progress.advance(share((done, range.1)), tally.lock().rows);
    Ok(())
}

/// The order of a scan. Static cells come before the rows of their partition.
fn order(table: &Table, a: &Row, b: &Row) -> Ordering {
    let is_composite = table
        .columns
        .get(1)
        .is_some_and(|column| column.kind == Kind::Partition);
    let parts = table.columns.iter().zip(a.key.iter().zip(&b.key));
    let mut parts = parts.map(|(column, (a, b))| match column.kind {
        // Keys with one token are ordered by their serialized form.
        Kind::Partition if is_composite => (a.len(), a).cmp(&(b.len(), b)),
        Kind::Partition => a.cmp(b),
        _ if column.is_descending && !a.is_empty() && !b.is_empty() => compare(&column.ty, b, a),
        _ => compare(&column.ty, a, b),
    });
    (a.token.cmp(&b.token))
        .then_with(|| parts.find(|order| order.is_ne()).unwrap_or(Ordering::Equal))
        .then(a.key.len().cmp(&b.key.len()))
}

/// Whether the other side may have dropped it already.
fn is_expiring(cell: &Cell) -> bool {
    (1..=TTL_SLACK).contains(&i64::from(cell.ttl))
}

fn difference(table: &Table, source: &Row, target: &Row, has_times: bool) -> Option<String> {
    table.columns.iter().enumerate().find_map(|(at, column)| {
        let (mut ours, mut theirs): (Vec<&Cell>, Vec<&Cell>) = (
            source.cells_of(at).iter().collect(),
            target.cells_of(at).iter().collect(),
        );
        if ours.len() != theirs.len() {
            ours.retain(|cell| !is_expiring(cell));
            theirs.retain(|cell| !is_expiring(cell));
        }
        let what = if ours.len() == theirs.len() {
            let age = target.read_at - source.read_at;
            ours.iter()
                .zip(theirs)
                .find_map(|(a, b)| cell_difference(column, a, b, age, has_times))?
        } else {
            "value"
        };
        Some(format!("the {what} of {} differs", column.quoted()))
    })
}

/// `age` is how many seconds later the second was read.
fn cell_difference(
    column: &Column,
    a: &Cell,
    b: &Cell,
    age: i64,
    has_times: bool,
) -> Option<&'static str> {
    // A user type may or may not end with its null fields.
    let has_udt = || column.ty.any(&|ty| matches!(ty, CqlType::Udt { .. }));
    let is_equal =
        |ty: &CqlType, a: &[u8], b: &[u8]| a == b || has_udt() && compare(ty, a, b).is_eq();
    let has_same_value = match &column.ty {
        ty if !column.is_multi_cell => is_equal(ty, &a.value, &b.value),
        CqlType::List { element, .. } => is_equal(element, &a.value, &b.value),
        CqlType::Set { element, .. } => is_equal(element, &a.path, &b.path),
        CqlType::Map { key, value, .. } => {
            is_equal(key, &a.path, &b.path) && is_equal(value, &a.value, &b.value)
        }
        _ => a.path == b.path && a.value == b.value,
    };
    if !has_same_value {
        return Some("value");
    }
    let (a_time, b_time) = a.time.zip(b.time)?;
    if has_times && a_time != b_time {
        return Some("write time");
    }
    let gap = i64::from(b.ttl) + age - i64::from(a.ttl);
    ((a.ttl == 0) != (b.ttl == 0) || a.ttl != 0 && gap.abs() > TTL_SLACK).then_some("TTL")
}
