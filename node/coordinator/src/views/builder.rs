//! Builds a view from the base rows that this node stores, a page at a time.
//!
//! A build takes no lock and stores no pending update. A write that comes after a page was read derives its own updates, which
//! commute with those of the page, and the cursor moves only when a page is delivered.

use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    ColumnSet, Mutation, Narrowing, PageLimit, Partitions, Position, ReadCommand, ReplicaRows,
    Statics, ViewUpdater, ViewUpdates,
};
use cql_types::{TableId, Token, WriteTime};
use node_env::{Deadline, Injected, Injections};
use node_replica::{LossCause, ReadError, ReadMode, WriteError};

use super::delivery::ViewDelivery;
use crate::injection_points::BUILD_VIEW_PAGE;

/// A page is derived in one poll, and written to a shard in another.
const PAGE_ROWS: u64 = 512;
const PAGE_BYTES: u64 = 256 << 10;
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Of a longer row, only the columns that the view needs are read.
const WHOLE_ROW_BYTES: u64 = 64 << 10;

/// Why a build does not get on for now.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The view is gone.
    #[error("the view was dropped")]
    Dropped,
    /// The base rows cannot be read; their tablet may have left.
    #[error("cannot read the base table: {0}")]
    Read(#[from] ReadError),
    /// Too few view replicas take the rows.
    #[error("cannot write the view: {0}")]
    Write(#[from] WriteError),
    /// An injection point failed it.
    #[error(transparent)]
    Injected(#[from] Injected),
}

/// How far a range of base tokens is built.
#[derive(Debug, Clone)]
pub struct BuildCursor {
    first: Token,
    last: Token,
    resume: Option<Box<Position>>,
    is_done: bool,
    /// The size of the next page, which shrinks to get past a row that is too large.
    rows: u64,
}

impl BuildCursor {
    /// Before the first row of these tokens.
    #[must_use]
    pub const fn new(first: Token, last: Token) -> Self {
        Self {
            first,
            last,
            resume: None,
            is_done: false,
            rows: PAGE_ROWS,
        }
    }

    /// The first and the last token that are left; `None` at the end.
    #[must_use]
    pub fn remaining(&self) -> Option<(Token, Token)> {
        (!self.is_done).then_some((self.next_token(), self.last))
    }

    fn next_token(&self) -> Token {
        self.resume
            .as_ref()
            .map_or(self.first, |position| position.token)
    }

    fn behind(&self, page: &ReplicaRows) -> Self {
        let resume = page.complete_to.clone().map(|(token, key)| {
            let last = page.partitions.last().filter(|last| last.key == key);
            Box::new(Position {
                token,
                key,
                clustering: last.and_then(|last| last.complete_to.clone()),
                partition_has_rows: false,
                remaining_rows: None,
                remaining_in_partition: None,
            })
        });
        Self {
            is_done: resume.is_none(),
            resume,
            rows: PAGE_ROWS.min(2 * self.rows),
            ..*self
        }
    }
}

/// The view updates of some base rows.
struct Page {
    mutations: Vec<Mutation>,
    truncation: WriteTime,
    next: BuildCursor,
}

/// Builds views on one shard, from the rows of all.
pub struct ViewBuilder {
    pub(crate) delivery: Rc<ViewDelivery>,
    pub(crate) injections: Injections,
}

impl ViewBuilder {
    /// Builds up to so many pages of a view. This node must be a complete replica of the cursor's tokens.
    ///
    /// # Errors
    /// [`BuildError`]; the cursor says what is built.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn build(
        &self,
        view: TableId,
        cursor: &mut BuildCursor,
        pages: usize,
    ) -> Result<(), BuildError> {
        self.injections.pass(BUILD_VIEW_PAGE).await?;
        let mut page = Some(self.read_page(view, cursor.clone()).await?);
        for left in (0..pages).rev() {
            let Some(Page {
                mutations,
                truncation,
                next,
            }) = page
            else {
                break;
            };
            let reading = async {
                if left == 0 || next.is_done {
                    Ok(None)
                } else {
                    self.read_page(view, next.clone()).await.map(Some)
                }
            };
            let (written, read) =
                tokio::join!(biased; self.delivery.deliver(mutations, truncation), reading);
            written?;
            *cursor = next;
            page = read?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn read_page(&self, view: TableId, mut cursor: BuildCursor) -> Result<Page, BuildError> {
        let (local, state) = (&self.delivery.local, self.delivery.local.state());
        let base = state
            .schema
            .table_by_id(view)
            .and_then(|table| state.route(table.view.as_ref()?.base));
        let updaters = base.as_deref().map_or(&[][..], |base| base.views());
        let updater = updaters
            .iter()
            .find(|one| one.view().id == view)
            .ok_or(BuildError::Dropped)?;
        let (backlog, mut derived) = (local.replica().view_backlog(), ViewUpdates::default());
        let rows = loop {
            match self
                .read_rows(updater, &cursor, updater.columns().collect())
                .await
            {
                Err(ReadError::RowOutgrowsPage) if cursor.rows > 1 => cursor.rows /= 2,
                Err(ReadError::RowOutgrowsPage) => {
                    backlog.losses.note(Some(view), LossCause::TooLarge);
                    let mut skipped = self.read_rows(updater, &cursor, ColumnSet::new()).await?;
                    skipped
                        .partitions
                        .iter_mut()
                        .for_each(|one| one.update.rows.clear());
                    break skipped;
                }
                rows => break rows?,
            }
        };
        let (next, now) = (cursor.behind(&rows), self.delivery.clock.expiry_seconds());
        for partition in rows.partitions {
            updater.assert_rows(
                &Mutation::new(updater.base(), partition.key, partition.update),
                now,
                &mut derived,
            );
        }
        backlog.counters.skipped.add(derived.skipped.len() as u64);
        Ok(Page {
            mutations: derived
                .updates
                .into_iter()
                .map(|update| update.mutation)
                .collect(),
            truncation: state.last_truncation([view]),
            next,
        })
    }

    async fn read_rows(
        &self,
        updater: &ViewUpdater,
        cursor: &BuildCursor,
        columns: ColumnSet,
    ) -> Result<ReplicaRows, ReadError> {
        let local = &self.delivery.local;
        let tokens = Partitions::Range {
            start: Bound::Included(cursor.next_token()),
            end: Bound::Included(cursor.last),
        };
        let command = ReadCommand {
            columns,
            statics: Statics::Skip,
            page: PageLimit {
                bytes: PAGE_BYTES,
                // A partition counts as a visit, too.
                visits: 2 * cursor.rows,
                rows: cursor.rows,
                row_bytes: local.batch_max() as u64,
                ..PageLimit::NONE
            },
            resume: cursor.resume.clone(),
            narrowing: Some(Arc::new(Narrowing::new(WHOLE_ROW_BYTES))),
            ..ReadCommand::all_of(updater.base(), tokens, self.delivery.clock.expiry_seconds())
        };
        local
            .read_mutations(
                updater.base(),
                &command,
                ReadMode::Paged,
                Deadline::after(READ_TIMEOUT),
            )
            .await
    }
}
