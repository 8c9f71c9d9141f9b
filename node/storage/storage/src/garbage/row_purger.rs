//! The purge rule of compactions, for the rows of one space.
//!
//! A compaction may see only a part of a row; the rest lies in other SSTables and in memtables. So a tombstone, an expired cell
//! or settled Paxos state goes only if it is older than everything that these can have for its key:
//!
//! 1. The purge watermark is read. It covers memtables and logs.
//! 2. The engine is asked for older and newer SSTables with the key, and their properties for their lowest write time.
//!
//! A flush drops its pin only after its install, so in this order each write is seen by one of the two steps.

use std::sync::Arc;

use backend::{Age, OtherVersions};
use cql_mutation::{PurgePolicy, Purged, RowRef, purge, purge_dropped};
use cql_schema::{ColumnNumber, Table};
use cql_types::{Seconds, Space, Token, WriteTime};
use node_env::injected_bug;

use super::context::FilterContext;
use crate::engine::properties::format::Properties;
use crate::layout::key::Kind;
use crate::layout::row_key::{RowKey, column_of_piece};
use crate::spaces::rules::SpaceRules;
use crate::spaces::watermark::SpaceWatermark;

/// The watermark is read again after so many rows, because writes may have come since.
const ROWS_PER_WATERMARK: u32 = 256;

pub(super) struct RowPurger {
    pub(super) space: Space,
    /// Whether somebody has said what its table wants.
    pub(super) is_described: bool,
    is_append_only: bool,
    now: Seconds,
    /// It has no floor.
    policy: PurgePolicy,
    dropped: Vec<(ColumnNumber, WriteTime)>,
    /// It is looked up for the first part that may have a dropped column.
    table: Option<Arc<Table>>,
    paxos_settled_before: Option<WriteTime>,
    watermark: SpaceWatermark,
    /// That of the partition whose rows come next.
    pub(super) token: Token,
    /// For so many more rows the watermark is fresh.
    rows_left: u32,
    has_noted_loss: bool,
}

impl RowPurger {
    pub(super) fn new(space: Space, rules: &SpaceRules, now: Seconds) -> Self {
        Self {
            space,
            is_described: rules.gc_grace_s(space).is_some(),
            is_append_only: rules.is_append_only(space),
            now,
            policy: rules.policy(space, now, WriteTime::MAX),
            dropped: rules.dropped_columns(space).to_vec(),
            table: None,
            paxos_settled_before: rules.paxos_settled_before(space),
            watermark: SpaceWatermark::nothing(space),
            token: Token::MIN,
            rows_left: 0,
            has_noted_loss: false,
        }
    }

    /// Removes the values of dropped columns from a part of a large row, or from a piece of a long value.
    pub(super) fn purge_dropped_part(
        &mut self,
        key: &[u8],
        part: RowRef<'_>,
        context: &FilterContext,
    ) -> Purged {
        if self.dropped.is_empty() {
            return Purged::Unchanged;
        }
        if self.table.is_none() {
            self.table = context.catalogs.statistics.large_rows.table(self.space);
        }
        let Some(table) = &self.table else {
            return Purged::Unchanged;
        };
        // A piece says column 0 whatever column it belongs to, so only its key tells.
        if let Some(column) = column_of_piece(table, key) {
            let written = part.max_timestamp();
            let is_void = |&(number, until): &(ColumnNumber, WriteTime)| {
                number == column && written.is_some_and(|time| time <= until)
            };
            return if self.dropped.iter().any(is_void) {
                Purged::Nothing
            } else {
                Purged::Unchanged
            };
        }
        if RowKey::of_entry(table, key).is_none() {
            return Purged::Unchanged;
        }
        match purge_dropped(part, &self.dropped) {
            // Its only cell stays, and written anew it would pass for the value.
            Purged::Changed(_) if part.is_reference() => Purged::Unchanged,
            purged => purged,
        }
    }

    /// Without `others` the row is whole.
    pub(super) fn purge(
        &mut self,
        kind: Kind,
        row: RowRef<'_>,
        others: Option<&mut (dyn OtherVersions + '_)>,
        context: &FilterContext,
    ) -> Purged {
        self.rows_left = self.rows_left.saturating_sub(1);
        let purged = self.purge_below(WriteTime::MAX, kind, row);
        if purged == Purged::Unchanged || self.is_append_only {
            return purged;
        }
        // Values that have expired, and those of dropped columns, go whatever else there is.
        let Some(newest) = self.newest_below(WriteTime::MAX, kind, row) else {
            return purged;
        };
        if self.rows_left == 0 {
            self.watermark = context.catalogs.watermarks.of_space(self.space);
            self.rows_left = ROWS_PER_WATERMARK;
        }
        let mut floor = self.watermark.at(self.token, newest);
        if let Some(others) = others
            && let Some(timestamp) = self.newest_below(floor, kind, row)
            && self.may_shadow(others, timestamp, context)
        {
            floor = WriteTime::MIN;
        }
        if newest < floor {
            purged
        } else {
            self.purge_below(floor, kind, row)
        }
    }

    fn may_shadow(
        &mut self,
        others: &mut dyn OtherVersions,
        timestamp: WriteTime,
        context: &FilterContext,
    ) -> bool {
        let mut matches = |properties: &[u8]| {
            let Some(properties) = Properties::parse(properties) else {
                if !std::mem::replace(&mut self.has_noted_loss, true) {
                    context
                        .catalogs
                        .statistics
                        .unpurged
                        .note_loss(self.space, self.now);
                }
                return true;
            };
            properties.rows(self.space).reaches_back_to(timestamp)
        };
        !injected_bug!(context.bugs, PurgeWithoutOlderSstables)
            && others.any(Age::Older, &mut matches)
            || !injected_bug!(context.bugs, PurgeWithoutNewerSstables)
                && others.any(Age::Newer, &mut matches)
    }

    /// The latest write time of a row of Paxos state, if all of it is settled and below `floor`.
    fn settled_below(&self, floor: WriteTime, kind: Kind, row: RowRef<'_>) -> Option<WriteTime> {
        let settled = self.paxos_settled_before?;
        let newest = row.max_timestamp()?;
        (kind != Kind::Part && !row.is_head() && newest < settled.min(floor)).then_some(newest)
    }

    /// The latest write time of what [`Self::purge_below`] drops because of `floor`.
    fn newest_below(&self, floor: WriteTime, kind: Kind, row: RowRef<'_>) -> Option<WriteTime> {
        let policy = PurgePolicy {
            floor,
            ..self.policy
        };
        self.settled_below(floor, kind, row)
            .or_else(|| policy.newest_purged(row))
    }

    #[inline]
    fn purge_below(&self, floor: WriteTime, kind: Kind, row: RowRef<'_>) -> Purged {
        if self.settled_below(floor, kind, row).is_some() {
            return Purged::Nothing;
        }
        let policy = PurgePolicy {
            floor,
            ..self.policy
        };
        if self.dropped.is_empty() && row.plain_columns().is_some() {
            return Purged::Unchanged;
        }
        if kind == Kind::Part {
            // Its dropped columns are for `purge_dropped_part`, which has the key.
            return purge(row, &policy);
        }
        match purge_dropped(row, &self.dropped) {
            Purged::Unchanged => purge(row, &policy),
            Purged::Nothing => Purged::Nothing,
            Purged::Changed(rest) => match purge(rest.as_ref(), &policy) {
                Purged::Unchanged => Purged::Changed(rest),
                less => less,
            },
        }
    }
}
