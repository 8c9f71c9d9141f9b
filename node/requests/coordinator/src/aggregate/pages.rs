//! Reads the next pages of a token range as its coordinator, and adds them up.

use std::sync::Arc;

use cql_mutation::ReadCommand;
use cql_plan::RangeAggregates;
use node_env::Deadline;
use node_replica::messages::aggregate::{AggregateResponse, PageCounts};
use node_replica::{FetchError, LogPosition, ReadError};
use thiserror::Error;
use tokio::task::yield_now;

use crate::coordinator::Coordinator;
use crate::options::RequestOptions;

/// The most pages of one request. If it fails, these are read again.
const PAGES_MAX: usize = 16;

/// Why a range was not aggregated.
#[derive(Debug, Error)]
pub(super) enum AggregateError {
    /// A page could not be read, as could happen to any scan.
    #[error(transparent)]
    Read(ReadError),
    /// Only one pass over all pages tells what the client must get.
    #[error("{0}")]
    NeedsSerialScan(&'static str),
}

impl AggregateError {
    pub(super) const TOMBSTONES: Self = Self::NeedsSerialScan("its pages have many tombstones");
    pub(super) const INDEX_BUILDING: Self = Self::NeedsSerialScan("an index is being built");

    fn of_page(error: ReadError) -> Self {
        // The pages of a serial scan end elsewhere, and may all stay below the limit.
        if matches!(error, ReadError::Tombstones(_)) {
            Self::TOMBSTONES
        } else {
            Self::Read(error)
        }
    }
}

/// Adds up at least one page, and begins none after `until`. What it returns depends only on durable writes.
pub(super) async fn aggregate_pages(
    coordinator: &Coordinator,
    aggregates: &RangeAggregates,
    mut command: ReadCommand,
    options: RequestOptions,
    until: Deadline,
) -> Result<AggregateResponse, AggregateError> {
    let (mut states, mut pages) = (aggregates.empty_states(), Vec::new());
    let mut position = LogPosition::NONE;
    loop {
        let table = Arc::clone(aggregates.table());
        let reading = coordinator.read_async(coordinator.state(), table, command.clone(), options);
        let mut page = reading.await.map_err(AggregateError::of_page)?;
        if page.stats.is_index_building {
            return Err(AggregateError::INDEX_BUILDING);
        }
        pages.push(PageCounts {
            rows: page.row_count(),
            scanned: page.stats.rows_scanned,
            tombstones: page.stats.tombstones,
        });
        for part in std::mem::take(&mut page.parts) {
            if !aggregates.add_rows(&mut states, &part, command.now) {
                return Err(AggregateError::NeedsSerialScan("a value is large"));
            }
            yield_now().await;
        }
        position = position.max(page.depends_on);
        command.resume = page.more.take();
        if command.resume.is_none() || pages.len() == PAGES_MAX || until.has_passed() {
            break;
        }
    }
    if !coordinator.is_durable(position)
        && let Err(error) = coordinator.durable_at(position).await
    {
        let error = ReadError::from_fetch(FetchError::Log(error), &command.page);
        return Err(AggregateError::Read(error));
    }
    Ok(AggregateResponse {
        states: states.encode(),
        more: command.resume.map(|at| at.encode()).unwrap_or_default(),
        pages,
        steps: Vec::new(),
    })
}
