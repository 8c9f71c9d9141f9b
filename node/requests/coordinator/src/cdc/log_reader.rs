//! Reads the stored partitions of a CDC log, and merges them into streams.

use std::cell::{Cell, RefCell};
use std::ops::{Bound, RangeInclusive};
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::cdc::{LogPage, MergedRecords, RecordMerge};
use cql_mutation::{PageLimit, Partitions, ReadCommand, Slices};
use cql_schema::Table;
use cql_types::{CdcStream, Token};
use futures_util::{TryStreamExt as _, stream};
use node_env::injected_bug;
use node_replica::{LogPosition, ReadDeadline, ReadError, ReadPage, RequestContext};
use tokio::sync::Semaphore;

use crate::options::RequestOptions;
use crate::read::{PagedRead, PagedReader};

/// A shard runs so many merges at a time, each of which holds a few MiB.
const MERGES_MAX: usize = 8;

/// One merge reads so many tablets at a time.
const TABLETS_AT_ONCE: usize = 32;

/// The page of one such read.
const PAGE: PageLimit = PageLimit {
    rows: 8192,
    bytes: 128 << 10,
    ..PageLimit::NONE
};

/// The tokens of a tablet, or of its part in some streams.
pub(super) type Tokens = RangeInclusive<Token>;

/// Reads CDC logs for the clients of one shard.
pub(crate) struct LogReader {
    pub(super) reader: Rc<PagedReader>,
    merges: Semaphore,
}

/// The reads of one request.
pub(super) struct LogRead<'r> {
    pub(super) log: &'r Arc<Table>,
    pub(super) context: RequestContext,
    /// The response may leave when this position of the shard's commit log is durable.
    pub(super) depends_on: Cell<LogPosition>,
}

impl LogReader {
    pub(crate) const fn new(reader: Rc<PagedReader>) -> Self {
        Self {
            reader,
            merges: Semaphore::const_new(MERGES_MAX),
        }
    }

    /// The present base table of a log or feed table, and its present log.
    pub(super) fn tables(&self, log: &Table) -> Result<(Arc<Table>, Arc<Table>), ReadError> {
        let state = self.reader.local.state();
        let find = |id| state.schema.table_by_id(id).cloned();
        let both = log.cdc_base.and_then(find).zip(find(log.id));
        both.ok_or_else(|| ReadError::no_table(log))
    }

    /// The whole tablets that have tokens of some streams.
    pub(super) fn tablets(
        &self,
        log: &Table,
        streams: &RangeInclusive<CdcStream>,
    ) -> Result<Vec<Tokens>, ReadError> {
        let route = self.reader.local.state().route(log.id);
        let route = route.ok_or_else(|| ReadError::no_table(log))?;
        let from = |first: Token| first..=route.tablet(first).last_token;
        let next = |tablet: &Tokens| {
            let first = tablet.end().next();
            first
                .filter(|first| *first <= streams.end().last_token())
                .map(from)
        };
        Ok(std::iter::successors(Some(from(streams.start().first_token())), next).collect())
    }

    /// Reads a page of a log table.
    pub(crate) async fn read(
        &self,
        log: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> Result<ReadPage, ReadError> {
        let deadline = ReadDeadline::after(self.reader.page_timeout(command, options));
        let read = LogRead {
            log,
            context: RequestContext::new(&self.reader.local.state(), options.level, deadline.at),
            depends_on: Cell::new(LogPosition::NONE),
        };
        let (base, _) = self.tables(log)?;
        let mut page = LogPage::new(&base, log, command)?;
        while let Some(stream) = page.next_stream() {
            let tablets = self.tablets(log, &(stream..=stream))?;
            let merge = page.next_merge(tablets.len() as u64);
            let merging = deadline.at.run(self.merge(&read, &tablets, stream, merge));
            page.add(&merging.await.map_err(|_| deadline.timed_out())??)?;
            // Without a limit of rows nobody could resume, so the response is whole.
            if command.page.rows != u64::MAX && deadline.at.remaining() < deadline.timeout / 2 {
                break;
            }
            tokio::task::yield_now().await;
        }
        Ok(ReadPage::of(page.finish(), read.depends_on.get()))
    }

    /// Fills a merge from all partitions of some tablets, up to the end of the stream `last`.
    pub(super) async fn merge(
        &self,
        read: &LogRead<'_>,
        tablets: &[Tokens],
        last: CdcStream,
        merge: RecordMerge,
    ) -> Result<MergedRecords, ReadError> {
        let _permit = self.merges.acquire().await;
        let (limit, merge) = (merge.per_partition_limit(), RefCell::new(merge));
        let skips = injected_bug!(self.reader.local.state().local.bugs, CdcMergeSkipsPartition);
        // Merges of tablets leave partitions at tokens that no state names, so each tablet is scanned.
        let scans = tablets.iter().map(|tablet| {
            let end = last.last_token().min(*tablet.end());
            let start = if skips {
                CdcStream::of(*tablet.start()).last_token()
            } else {
                *tablet.start()
            };
            Ok(Partitions::Range {
                start: Bound::Included(start),
                end: Bound::Included(end),
            })
        });
        let scan = |range| self.read_into(read, &merge, (range, None), limit);
        stream::iter(scans)
            .try_for_each_concurrent(TABLETS_AT_ONCE, scan)
            .await?;
        let next_read = || merge.borrow_mut().next_read();
        while let Some((key, slices, limit)) = next_read() {
            let rows = (Partitions::Keys(vec![key]), Some(slices));
            self.read_into(read, &merge, rows, limit).await?;
        }
        Ok(merge.into_inner().finish())
    }

    /// Adds the first `limit` records of each partition to a merge.
    async fn read_into(
        &self,
        read: &LogRead<'_>,
        merge: &RefCell<RecordMerge>,
        (partitions, slices): (Partitions, Option<Slices>),
        limit: u64,
    ) -> Result<(), ReadError> {
        let (local, level) = (&self.reader.local, read.context.level);
        let mut command = ReadCommand {
            order: merge.borrow().order(),
            per_partition_limit: Some(limit),
            page: PAGE,
            slices: slices.unwrap_or_else(|| merge.borrow().slices()),
            ..ReadCommand::all_of(
                read.log,
                partitions,
                local.replica().clock().expiry_seconds(),
            )
        };
        while !command.slices.as_slice().is_empty() {
            let stored = PagedRead::of_partitions(
                local.state(),
                Arc::clone(read.log),
                command.clone(),
                level,
            );
            let page = self.reader.read_within(stored, read.context).await?;
            read.depends_on
                .update(|position| position.max(page.depends_on));
            let mut merge = merge.borrow_mut();
            page.parts.iter().try_for_each(|part| merge.add(part))?;
            if page.more.is_none() {
                break;
            }
            (command.resume, command.slices) = (page.more, merge.narrow(&command.slices));
        }
        Ok(())
    }
}
