//! Makes the last envelope of a key the state of its row, which the log alone does not always tell.
//!
//! The row of a doubtful change is read. If it differs, the cause is mostly a later write that is still on its way
//! through the feed. So a correction follows only if the feed has passed the time of the read without such a change.

use std::collections::{HashMap, HashSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

use super::json;
use crate::fault::Fault;
use crate::feed::change::{Change, Operation, Page};
use crate::feed::{EVENTUAL_LAG_MICROS, Feed};
use crate::request::{Retry, select_all};
use crate::source::{Row, Source, assembled};
use crate::table::{Kind, Table};

/// The rows of one table that are read at once.
pub(super) const READS: usize = 64;
/// What the doubts of a table may take. Beyond that, the oldest are corrected at once, which a later change may undo.
const DOUBTS_BYTES: usize = 128 << 10;
/// What a doubt takes beside its key.
const DOUBT_BYTES: usize = 32;

/// A key whose last envelope was found to differ from its row.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Doubt {
    key: Vec<Vec<u8>>,
    /// Up to this time, the feed may still have the write that the read has seen.
    until: i64,
}

pub(super) struct Verifier<'a> {
    feed: &'a Feed<'a>,
    /// The images of the changes up to this time may be stale, and those changes may have lost against earlier ones.
    inexact_until: i64,
    /// A mask may take the place of a null in an image.
    has_masks: bool,
}

const fn is_write(change: &Change) -> bool {
    matches!(change.operation, Operation::Insert | Operation::Update)
}

/// A row with the newest write time and the longest TTL of its cells.
pub(super) fn scanned(table: &Table, row: Row) -> Change {
    let columns = table.of_kind(if row.is_static {
        Kind::Static
    } else {
        Kind::Regular
    });
    let image = columns.map(|(at, column)| {
        let cells = row.cells_of(at);
        (at, (!cells.is_empty()).then(|| assembled(column, cells)))
    });
    let ttl = row
        .cells
        .iter()
        .map(|cell| cell.ttl)
        .max_by_key(|ttl| (*ttl == 0, *ttl));
    Change {
        after: Some(image.collect()),
        write_time: row.cells.iter().filter_map(|cell| cell.time).max(),
        ttl: ttl.filter(|ttl| *ttl != 0).map(i64::from),
        is_static: row.is_static,
        key: row.key,
        ..Change::default()
    }
}

/// A time by which a table had become strongly consistent, if it was not so from its beginning.
async fn converted_by(source: &Source<'_>) -> Result<Option<i64>, Fault> {
    let (cluster, name) = (source.cluster, (&source.table.keyspace, &source.table.name));
    let query =
        "SELECT state FROM system.table_conversions WHERE keyspace_name = ? AND table_name = ?";
    match select_all::<(String,)>(&cluster.session, query.into(), name, Retry::default()).await {
        Ok(rows) if !rows.is_empty() => {}
        // A release without that table converts nothing.
        Err(error) if !error.is_refusal => return Err(cluster.blame(&error).into()),
        Ok(_) | Err(_) => return Ok(None),
    }
    // The conversion has ended with a change of the schema, which was the last one or an earlier one.
    let query = "SELECT writetime(comment) FROM system_schema.tables WHERE keyspace_name = ? AND table_name = ?";
    let rows: Vec<(Option<i64>,)> = cluster.query(query, name).await?;
    let altered_at = rows.first().and_then(|row| row.0).unwrap_or(i64::MAX);
    Ok(Some(altered_at.saturating_add(EVENTUAL_LAG_MICROS)))
}

impl<'a> Verifier<'a> {
    pub(super) async fn new(feed: &'a Feed<'a>) -> Result<Self, Fault> {
        let inexact_until = if feed.source.takes_times {
            i64::MAX
        } else {
            converted_by(feed.source).await?.unwrap_or(i64::MIN)
        };
        Ok(Self {
            feed,
            inexact_until,
            has_masks: feed.source.cluster.masks.has_accepted(&feed.source.table),
        })
    }

    /// The change that gives a key its present state.
    async fn read(&self, key: &[Vec<u8>]) -> Result<Change, Fault> {
        let source = self.feed.source;
        let wanted = Row::of_key(&source.table, key);
        Ok(match source.read(&wanted).await? {
            None if !wanted.is_static => Change {
                operation: Operation::DeleteRow,
                key: wanted.key,
                ..Change::default()
            },
            found => Change {
                operation: Operation::Update,
                ..scanned(&source.table, found.unwrap_or(wanted))
            },
        })
    }

    async fn differs(&self, logged: &Change) -> Result<bool, Fault> {
        let (table, actual) = (&self.feed.source.table, self.read(&logged.key).await?);
        // A value of a user type has several encodings.
        let text = |change: &Change| json::row(table, change, change.after.as_ref());
        Ok(actual.after != logged.after && text(&actual) != text(logged))
    }

    /// Replaces the doubts about the keys of a page. A write without a post-image gets the present row.
    /// Returns whether there was one.
    pub(super) async fn check(
        &self,
        page: &mut Page,
        doubts: &mut Vec<Doubt>,
    ) -> Result<bool, Fault> {
        let last = last_changes(&page.changes, self.inexact_until, self.has_masks);
        let doubtful = last.values().filter(|(_, is_doubtful)| *is_doubtful);
        let reads = stream::iter(doubtful).map(async |(change, _)| {
            Ok::<_, Fault>(self.differs(change).await?.then_some(&*change.key))
        });
        let different: Vec<_> = reads.buffer_unordered(READS).try_collect().await?;
        let mut different: HashSet<_> = different.into_iter().flatten().collect();
        let until = if different.is_empty() {
            0
        } else {
            self.feed.end().await?
        };
        doubts.retain(|doubt| !last.contains_key(&*doubt.key));
        let keys = page.changes.iter().map(|change| &*change.key);
        doubts.extend(keys.filter(|key| different.remove(key)).map(|key| Doubt {
            key: key.to_vec(),
            until,
        }));

        let bare = page.changes.iter_mut();
        let bare = bare.filter(|change| is_write(change) && change.after.is_none());
        let reads = stream::iter(bare).map(async |change| {
            let actual = self.read(&change.key).await?;
            if actual.operation == Operation::DeleteRow {
                change.operation = Operation::DeleteRow;
            }
            change.after = actual.after;
            Ok::<_, Fault>(())
        });
        let filled: Vec<()> = reads.buffer_unordered(READS).try_collect().await?;
        Ok(!filled.is_empty())
    }

    /// The present states of these keys.
    pub(super) async fn corrections(&self, doubts: &[Doubt]) -> Result<Vec<Change>, Fault> {
        let reads = stream::iter(doubts).map(|doubt| self.read(&doubt.key));
        reads.buffered(READS).try_collect().await
    }
}

/// The last change of each row and of each partition's static cells, and whether its image may not be their state.
fn last_changes(
    changes: &[Change],
    inexact_until: i64,
    has_masks: bool,
) -> HashMap<&[Vec<u8>], (&Change, bool)> {
    let mut last: HashMap<&[Vec<u8>], (&Change, bool)> = HashMap::new();
    let of_rows = |change: &&Change| is_write(change) || change.operation == Operation::DeleteRow;
    for change in changes.iter().filter(of_rows) {
        // A row that no INSERT has made ends with its last cell, but has a post-image even so.
        let mut values = change.after.iter().flatten();
        let may_end = change.operation == Operation::Update
            && !change.is_static
            && (has_masks || values.all(|(_, value)| value.is_none()));
        // The log does not order the parts of one write by which of them wins.
        let former = last.get(&*change.key);
        let is_part = former.is_some_and(|(former, _)| former.id == change.id);
        let is_read_anyway = is_write(change) && change.after.is_none();
        let is_doubtful = change.captured_at <= inexact_until || may_end || is_part;
        last.insert(&change.key, (change, is_doubtful && !is_read_anyway));
    }
    last
}

/// How many of the first doubts must be corrected after a page.
pub(super) fn due(doubts: &[Doubt], page: &Page) -> usize {
    let mut bytes = 0;
    doubts
        .iter()
        .rposition(|doubt| {
            bytes += DOUBT_BYTES + doubt.key.iter().map(Vec::len).sum::<usize>();
            bytes > DOUBTS_BYTES || page.reaches(doubt.until)
        })
        .map_or(0, |last| last + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::feed::position::Position;

    #[test]
    fn a_masked_update_may_have_ended_its_row() {
        let changes = [Change {
            operation: Operation::Update,
            after: Some(vec![(1, Some(b"****".to_vec()))]),
            ..Change::default()
        }];
        for has_masks in [false, true] {
            let last = last_changes(&changes, i64::MIN, has_masks);
            assert_eq!(Vec::from_iter(last.values().map(|one| one.1)), [has_masks]);
        }
    }

    #[test]
    fn doubts_wait_for_the_feed_unless_they_are_too_many() {
        let page = Page {
            changes: Vec::new(),
            position: Position([&[1][..], &20_i64.to_be_bytes()].concat().into()),
        };
        let doubt = |until| Doubt {
            key: vec![vec![0; 1_024 - DOUBT_BYTES]],
            until,
        };
        assert_eq!(due(&[10, 20, 30].map(doubt), &page), 2);
        assert_eq!(due(&vec![doubt(30); 128], &page), 0);
        assert_eq!(due(&vec![doubt(30); 200], &page), 72);
    }
}
