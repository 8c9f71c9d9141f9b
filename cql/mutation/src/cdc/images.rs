//! Reads the rows from which pre-images and post-images are made.

use std::borrow::Cow;
use std::collections::BTreeMap;

use cql_schema::{Preimage, Table};
use cql_types::{PartitionKey, Seconds, WriteTime};

use super::split::{has_content, named_rows};
use crate::clustering::{ClusteringKey, Slice, Slices};
use crate::conditional::{ConditionError, ConditionalResult, ConditionalUpdate};
use crate::read::{
    ColumnSet, PageLimit, PartitionRows, Partitions, ReadCommand, ReadResult, ReplicaRows, Statics,
    reconcile,
};
use crate::row::{Liveness, RowBuilder, RowRef};
use crate::update::PartitionUpdate;
use crate::update::capture::OldRows;

/// Whether an update deletes the only row of its partition, and that has a pre-image.
fn deletes_only_row(table: &Table, update: &PartitionUpdate) -> bool {
    update.deletion.is_some()
        && table.clustering().is_empty()
        && table.options.cdc.preimage != Preimage::Off
}

/// A deletion has no post-image, so without pre-images even the largest row can be deleted.
fn has_image(table: &Table, row: RowRef<'_>) -> bool {
    table.options.cdc.preimage != Preimage::Off || row.deletion().is_none() || has_content(row)
}

/// The rows of an update that have an image.
fn written_rows(table: &Table, update: &PartitionUpdate) -> impl Iterator<Item = Slice> {
    let rows = update.rows.iter();
    let rows = rows.filter(|(_, row)| has_image(table, row.as_ref()));
    let rows = rows.map(|(key, _)| Slice::row(key));
    rows.chain(deletes_only_row(table, update).then(|| Slice::row(&[])))
}

/// The read that the images of a write need; `None` if it gets none. Its page is that of a condition.
#[must_use]
pub fn read_for_images(
    table: &Table,
    key: &PartitionKey,
    update: &PartitionUpdate,
    now: Seconds,
) -> Option<ReadCommand> {
    let options = table.options.cdc;
    if !options.has_images() {
        return None;
    }
    let slices = Slices::new(written_rows(table, update));
    if slices.as_slice().is_empty() && update.static_row.is_none() {
        return None;
    }
    let mut command = ReadCommand::all_of(table, Partitions::Keys(vec![key.clone()]), now);
    command.slices = slices;
    command.page.bytes = ConditionalUpdate::SHORT_READ_BYTES;
    command.page.row_bytes = ConditionalUpdate::SHORT_READ_BYTES;
    if update.static_row.is_none() {
        command.statics = Statics::Skip;
    }
    command.columns = image_columns(table, update);
    Some(command)
}

fn image_columns(table: &Table, update: &PartitionUpdate) -> ColumnSet {
    let (options, rows) = (table.options.cdc, || named_rows(update).map(|(_, row)| row));
    let deletes = update.deletion.is_some() || rows().any(|row| row.deletion().is_some());
    if options.preimage == Preimage::Full || options.postimage || deletes {
        return ColumnSet::all_of(table);
    }
    // A static row exists only by its cells.
    let statics = table
        .statics()
        .iter()
        .filter(|_| update.static_row.is_some());
    let written = rows().flat_map(RowRef::cells).map(|(number, _)| number);
    written.chain(statics.map(|column| column.number)).collect()
}

/// Picks the rows that an update writes from the result of a read.
#[must_use]
pub fn old_rows(table: &Table, update: &PartitionUpdate, found: &ReadResult) -> OldRows {
    let is_written = |key: &[u8]| {
        let rows = &update.rows;
        let found = rows.binary_search_by(|(one, _)| one.as_bytes().cmp(key));
        let row = found.ok().and_then(|index| rows.get(index));
        row.is_some_and(|(_, row)| has_image(table, row.as_ref()))
            || deletes_only_row(table, update)
    };
    let rows = found.iter().filter_map(|one| {
        let (key, row) = one.clustering.zip(one.row)?;
        is_written(key).then(|| (Some(ClusteringKey::new(key)), row.to_buf()))
    });
    let first = found.iter().next().filter(|_| update.static_row.is_some());
    let statics = first.and_then(|one| Some((None, one.partition.static_row?.to_buf())));
    let mut old = OldRows::new();
    old.extend(rows.chain(statics));
    old
}

/// The read of a conditional update, and of all that its images need.
#[must_use]
#[inline]
pub fn widen<'u>(table: &Table, conditional: &'u ConditionalUpdate) -> Cow<'u, ReadCommand> {
    if table.options.cdc.has_images() {
        Cow::Owned(widened(table, conditional))
    } else {
        Cow::Borrowed(&conditional.read)
    }
}

fn widened(table: &Table, conditional: &ConditionalUpdate) -> ReadCommand {
    let (mut read, update) = (conditional.read.clone(), &conditional.update);
    let mut slices = Vec::from_iter(written_rows(table, update));
    if slices.is_empty() && update.static_row.is_none() && !conditional.has_dependent_changes() {
        return read;
    }
    read.columns = image_columns(table, update);
    for number in conditional.read.columns.iter() {
        read.columns.insert(number);
    }
    if read.statics != Statics::Skip || update.static_row.is_some() {
        read.statics = Statics::StandAlone;
        for column in table.statics() {
            read.columns.insert(column.number);
        }
    }
    if !slices.is_empty() {
        // A condition on static columns reads any one row, for which the written ones stand in.
        if read.row_limit.take().is_none() {
            slices.extend_from_slice(read.slices.as_slice());
        }
        read.slices = Slices::new(slices);
    }
    read
}

/// As [`ConditionalUpdate::evaluate`], for the result of the [widened](widen) read. It also returns
/// the old rows of what is written, if the table has images.
///
/// # Errors
/// As [`ConditionalUpdate::evaluate`].
#[inline]
pub fn evaluate(
    table: &Table,
    conditional: &ConditionalUpdate,
    found: ReadResult,
    time: WriteTime,
) -> Result<(ConditionalResult, Option<PartitionUpdate>, Option<OldRows>), ConditionError> {
    if !table.options.cdc.has_images() {
        let (result, update) = conditional.evaluate(table, found, time)?;
        return Ok((result, update, None));
    }
    // The client of a failed condition gets these rows.
    let rows = narrow(table, &conditional.key, &conditional.read, &found);
    let (result, update) = conditional.evaluate(table, rows, time)?;
    let old = update
        .as_ref()
        .map(|update| old_rows(table, update, &found));
    Ok((result, update, old))
}

/// What a read of one partition would have found, given the result of a read with more rows or columns.
#[must_use]
pub fn narrow(
    table: &Table,
    key: &PartitionKey,
    read: &ReadCommand,
    found: &ReadResult,
) -> ReadResult {
    let command = ReadCommand {
        page: PageLimit::NONE,
        ..read.clone()
    };
    let rows = found.iter().filter_map(|one| one.clustering.zip(one.row));
    let rows = rows.filter(|(key, _)| command.slices.contains(key));
    // A row that lives by a column which was not read has no cells here, and must still exist.
    let exists = RowBuilder::new()
        .liveness(Liveness::non_expiring(WriteTime(0)))
        .take();
    let live = |row: RowRef<'_>| {
        if row.is_live(command.now) {
            row.to_buf()
        } else {
            exists.clone()
        }
    };
    let statics = found.iter().next().and_then(|one| one.partition.static_row);
    let update = PartitionUpdate {
        static_row: statics.map(RowRef::to_buf),
        rows: Vec::from_iter(rows.map(|(key, row)| (key.into(), live(row)))),
        ..PartitionUpdate::default()
    };
    let source = ReplicaRows {
        partitions: vec![PartitionRows {
            token: table.token(key),
            key: key.clone(),
            update,
            narrowed: BTreeMap::new(),
            complete_to: None,
        }],
        complete_to: None,
    };
    reconcile(&command, table, &[source]).result
}
