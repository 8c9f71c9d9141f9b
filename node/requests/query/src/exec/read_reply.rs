//! Encodes the rows of a read as its response.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use cql_mutation::{
    CrossPartitionMerge, CrossPartitionOrder, Position, ReadCommand, ReadResult, ReadStats,
    WrittenRows,
};
use cql_plan::{Computation, Groups, Meter, PlainRows, PlanError, RowContext, RowCursor, RowSink};
use cql_protocol::{ColumnsMetadata, Described, ErrorBody, Head, RowsMetadata, RowsWriter};
use cql_schema::Table;
use cql_types::{Seconds, length_u32, length_usize};
use node_coordinator::{
    Coordinator, PART_BYTES_MAX, ReadError, ReadOutcome, ReadPage, ReadPermit, RequestOptions,
    ShardView,
};
use node_env::YieldTimer;
use tokio::task::yield_now;

use crate::exec::execution::Execution;
use crate::exec::full_page::FullPage;
use crate::exec::offload::OffloadQueue;
use crate::exec::pacer::Pacer;
use crate::failure;
use crate::limits::QueryLimits;
use crate::responder::Responder;
use crate::response::{RequestKind, Response, SyncWait};
use crate::rights::Rights;
use crate::routing::Routing;
use crate::statement::Select;

/// About so many bytes of a page are merged in one time slice.
const READ_BYTES_PER_SLICE: usize = 128 << 10;

/// A row cannot be divided, so one that takes more work than copying so many bytes is written on an offload thread.
const HUGE_ROW_WORK: usize = 2 << 20;

/// A response that outgrows its rows by this factor and by [`PART_BYTES_MAX`] is written on an offload thread. There only one
/// grows at a time, and the copies of its buffer stall nobody.
const EXPANSION_MAX: u64 = 4;

/// A scan for want of an index is worth a warning above this many rows and partitions; a smaller table is indexed in a moment.
const NOTICEABLE_SCAN: u64 = 1_000;

/// All that it takes to answer a read once its rows are there, now or later.
pub(crate) struct RowsReply {
    pub(super) responder: Responder,
    pub(super) select: Arc<Select>,
    pub(super) options: RequestOptions,
    /// The warnings that are known before the read, such as that of a view which is still being built.
    pub(super) warnings: Vec<String>,
    /// For a driver that has asked the wrong shard.
    pub(super) routing: Option<Routing>,
    /// The context for computing the result's cells.
    pub(super) context: RowContext,
    /// How the rows of several partitions are ordered together.
    across: Option<CrossPartitionOrder>,
    /// For the rows of an aggregate.
    pub(super) groups: Option<Box<Groups>>,
    /// A selection that calls user-defined functions has one from when its read begins.
    pub(super) pacer: Option<Box<Pacer>>,
    /// For a read whose page may end before its rows do.
    pub(super) full_page: Option<FullPage>,
    rights: Option<Arc<Rights>>,
    described: Described,
    /// Whether the limit for responses without paging does not apply.
    pub(super) is_paged: bool,
    /// The most bytes of rows that a response without paging may hold.
    unpaged_bytes: u64,
    /// Above this many tombstones the client is warned.
    pub(super) tombstone_warn: u64,
    pages_name_table: bool,
}

/// A summary of a response, known before its rows are written.
#[derive(Default)]
pub(super) struct Summary<'a> {
    pub(super) rows: u64,
    pub(super) bytes: u64,
    pub(super) stats: ReadStats,
    pub(super) more: Option<&'a Position>,
}

impl Summary<'static> {
    /// That of a page, without its paging state.
    fn of(page: &ReadPage) -> Self {
        Self {
            rows: page.parts.iter().map(ReadResult::row_count).sum(),
            bytes: page.byte_count(),
            stats: page.stats,
            more: None,
        }
    }
}

impl RowsReply {
    /// The reply to an execution of a SELECT, whose `command` may have waited too long. The poll of a feed has none.
    #[inline(always)]
    pub(super) fn new(
        execution: &Execution<'_>,
        select: &Arc<Select>,
        command: Option<&ReadCommand>,
        limits: &QueryLimits,
    ) -> Result<Self, ErrorBody> {
        let Execution {
            caller,
            parameters,
            values,
            context,
            ..
        } = execution;
        let failed = |error| failure::plan(&error, &select.text);
        let is_paged = parameters.page_size.is_some();
        let groups = if select.plan.is_aggregate() {
            Some(Box::new(
                select
                    .plan
                    .groups(values, context, &execution.paging(is_paged, limits))
                    .map_err(failed)?,
            ))
        } else {
            None
        };
        let timeout = select.plan.timeout(values, context).map_err(failed)?;
        let mut options = RequestOptions {
            level: parameters.consistency,
            timeout: timeout.or(caller.timeout),
            waited_millis: 0,
        };
        if let Some(command) = command {
            caller.check_wait(&mut options, |node| node.page_timeout(command))?;
        }
        Ok(Self {
            responder: execution.responder,
            select: Arc::clone(select),
            options,
            routing: None,
            warnings: Vec::from_iter(execution.time_warning()),
            full_page: None,
            pacer: None,
            context: select.plan.row_context(values, context),
            across: select
                .plan
                .cross_partition_order(values, context)
                .map_err(failed)?,
            rights: caller.rights.clone(),
            described: execution.described(&select.columns),
            is_paged,
            groups,
            unpaged_bytes: limits.unpaged_bytes,
            tombstone_warn: limits.tombstone_warn,
            pages_name_table: execution.pages_name_table(),
        })
    }

    /// Rejects rows that have been read if the client may not see them any more.
    #[inline]
    pub(super) fn check_rights(&self) -> Result<(), ErrorBody> {
        let rights = self.rights.as_ref();
        rights.map_or(Ok(()), |rights| rights.readmit_select(&self.select))
    }

    /// Begins the timeout of the selection's functions, if it has any.
    #[inline]
    pub(super) fn pace(&mut self, coordinator: &Coordinator, default: impl FnOnce() -> Duration) {
        if self.select.plan.projection().has_calls() {
            let timeout = self.options.timeout.unwrap_or_else(default);
            self.pacer = Some(Pacer::new(
                coordinator,
                RequestKind::Read(self.options.level),
                timeout,
            ));
        }
    }

    /// Begins to read a page of the statement.
    #[inline]
    pub(super) fn read(
        &self,
        coordinator: &Coordinator,
        state: &Rc<ShardView>,
        command: &ReadCommand,
    ) -> Result<ReadOutcome, ReadError> {
        let (plan, options) = (&self.select.plan, self.options);
        match plan.fragments_of() {
            None => coordinator.read(state, plan.table(), command, options),
            Some(base) => coordinator.read_fragments(state, base, plan.table(), command, options),
        }
    }

    /// The projection for rows that go straight into the response; `None` if they need more than that.
    #[inline]
    pub(super) fn plain_rows(&self, now: Seconds) -> Option<PlainRows<'_>> {
        let plan = &self.select.plan;
        // A statement that repeats its columns can make a long response of one row.
        let repeats_columns = plan.projection().repeats() > 1;
        if repeats_columns || self.across.is_some() || plan.fragments_of().is_some() {
            return None;
        }
        PlainRows::of(plan.projection(), plan.table(), now)
    }

    /// Makes a response of the rows that a direct read has written to `out`, from `start` on.
    #[inline]
    pub(super) fn frame_written(&self, written: &WrittenRows, start: usize, out: &mut BytesMut) {
        let summary = Summary {
            rows: written.rows,
            bytes: written.bytes,
            stats: written.stats,
            more: written.more.as_deref(),
        };
        let bytes = out.len() - start;
        let framed = self.begin(&summary, out).and_then(|mut writer| {
            writer.adopt(bytes, length_u32(length_usize(written.rows)));
            finish(writer)
        });
        if framed.is_err() {
            out.truncate(start);
        }
        self.check_written(framed, out);
    }

    /// Bounds the response: what was read is bounded, but a statement can name a large value many times.
    pub(super) fn limit_body(&mut self, largest_row: u64) {
        let most = largest_row.max(self.unpaged_bytes * 2) * 2;
        let encoder = &mut self.responder.encoder;
        encoder.max_body = encoder.max_body.min(length_usize(most));
    }

    /// Whether rows keep the shard for long if they are aggregated or passed to functions, which do not yield by time.
    ///
    /// One has more bytes than a part of a page has without it, or the result looks at them again and again.
    pub(super) fn needs_offload(&self, rows: &ReadResult) -> bool {
        /// Bytes that are copied while a row is taken apart.
        const ROW: u64 = 64;
        let bytes = rows.byte_count() as u64 + rows.row_count() * ROW;
        // How often a statement names a column knows no limit but its length.
        bytes.saturating_mul(self.select.plan.projection().repeats()) > 2 * PART_BYTES_MAX
    }

    #[inline]
    fn has_huge_row(&self, rows: &ReadResult) -> bool {
        let projection = self.select.plan.projection();
        projection.has_row_above(rows, HUGE_ROW_WORK)
    }

    /// Writes a response that was found immediately. If that takes more than a time slice, it writes nothing and returns `false`.
    #[inline]
    pub(super) fn try_write(&self, result: &ReadResult, out: &mut BytesMut) -> bool {
        self.pacer.is_none()
            && !self.has_huge_row(result)
            && self.write(result, YieldTimer::default(), out)
    }

    /// Returns `false` if it has given up because of the timer.
    fn write(&self, result: &ReadResult, mut timer: YieldTimer, out: &mut BytesMut) -> bool {
        let written = self.write_result(result, &mut timer, out);
        self.check_finished(written, out)
    }

    fn write_result(
        &self,
        result: &ReadResult,
        timer: &mut YieldTimer,
        out: &mut BytesMut,
    ) -> Result<bool, ErrorBody> {
        let end = self.end_of_full_page(std::slice::from_ref(result), result.more.as_deref());
        let summary = Summary {
            rows: result.row_count(),
            bytes: result.byte_count() as u64,
            stats: result.stats,
            more: end.as_ref().or(result.more.as_deref()),
        };
        let mut writer = self.begin(&summary, out)?;
        let table = self.select.plan.table();
        let ordered = self
            .across
            .map(|across| result.sort_across_partitions(table, across));
        let mut cursor = RowCursor::new(ordered.as_ref().unwrap_or(result));
        self.write_rows(&mut cursor, timer, &mut writer)?;
        if !cursor.is_done() {
            return Ok(false);
        }
        finish(writer).map(|()| true)
    }

    #[inline]
    fn end_of_full_page(&self, parts: &[ReadResult], more: Option<&Position>) -> Option<Position> {
        // A row that is added to the last partition belongs in the next page, although that partition has ended for now.
        let has_ended = more.is_none_or(|more| more.clustering.is_none());
        let full_page = self.full_page.as_ref().filter(|_| has_ended)?;
        full_page.end(parts, parts.iter().map(ReadResult::row_count).sum())
    }

    /// The response that a page becomes. It yields between rows, and leaves huge rows and responses to another thread.
    pub(super) async fn respond(
        mut self,
        mut page: ReadPage,
        offload: Rc<OffloadQueue>,
    ) -> Result<Response, ErrorBody> {
        let has_huge_row = page.parts.iter().any(|part| self.has_huge_row(part));
        if let Some(pacer) = self.pacer.take() {
            let is_heavy = has_huge_row || page.parts.iter().any(|part| self.needs_offload(part));
            return Box::pin(self.respond_with_calls(page, pacer, &offload, is_heavy)).await;
        }
        if !has_huge_row && let Some(response) = self.respond_in_parts(&mut page).await {
            return Ok(response);
        }
        self.respond_offloaded(page, &offload).await
    }

    async fn respond_with_calls(
        mut self,
        mut page: ReadPage,
        mut pacer: Box<Pacer>,
        offload: &OffloadQueue,
        is_heavy: bool,
    ) -> Result<Response, ErrorBody> {
        let sync = SyncWait::read(page.depends_on, self.options.level);
        if let Some(permit) = page.permit.take() {
            pacer.permit = permit;
        }
        let end = self.end_of_full_page(&page.parts, page.more.as_deref());
        let totals = Summary::of(&page);
        if let Some(across) = self.across {
            page.parts = in_order(page.parts, self.select.plan.table(), across).await;
        }
        let computation = Computation::new(move |mut meter| async move {
            let summary = Summary {
                more: end.as_ref().or(page.more.as_deref()),
                ..totals
            };
            let mut bytes = frame_for(summary.bytes);
            let written = self
                .write_with_calls(page.parts, &summary, &mut meter, &mut bytes)
                .await;
            self.check_written(written, &mut bytes);
            bytes
        });
        let bytes = pacer.run(computation, offload, is_heavy).await?;
        let permit = Some(Box::new(pacer.permit.shrink_to(bytes.len())));
        Ok(Response {
            bytes,
            sync,
            permit,
        })
    }

    async fn write_with_calls(
        &mut self,
        parts: Vec<ReadResult>,
        summary: &Summary<'_>,
        meter: &mut Meter,
        out: &mut BytesMut,
    ) -> Result<(), ErrorBody> {
        let (mut writer, plan) = (self.begin(summary, out)?, &self.select.plan);
        for part in parts {
            let sink = &mut Sink(&mut writer);
            let writing =
                plan.projection()
                    .rows_with_calls(plan.table(), &part, &self.context, sink, meter);
            writing.await.map_err(|error| self.failure(&error))?;
            self.context.advance(part.row_count());
        }
        finish(writer)
    }

    async fn respond_offloaded(
        self,
        mut page: ReadPage,
        offload: &OffloadQueue,
    ) -> Result<Response, ErrorBody> {
        let sync = SyncWait::read(page.depends_on, self.options.level);
        let writing = offload.run(move || {
            let permit = page.permit.take();
            let mut bytes = frame_for(page.byte_count());
            self.write(&page.into_result(), YieldTimer::disabled(), &mut bytes);
            (bytes, permit)
        });
        let (bytes, permit) = writing.await?;
        let permit = permit.map(|permit| Box::new(permit.shrink_to(bytes.len())));
        Ok(Response {
            bytes,
            sync,
            permit,
        })
    }

    /// Returns `None`, and leaves the page as it was, if the response grows too large for the shard.
    async fn respond_in_parts(&mut self, page: &mut ReadPage) -> Option<Response> {
        let mut bytes = frame_for(page.byte_count());
        let written = self.write_parts(page, &mut bytes).await;
        if !self.check_finished(written, &mut bytes) {
            return None;
        }
        let sync = SyncWait::read(page.depends_on, self.options.level);
        let permit = page.permit.take();
        let permit = permit.map(|permit| Box::new(permit.shrink_to(bytes.len())));
        Some(Response {
            bytes,
            sync,
            permit,
        })
    }

    /// Writes a page part by part, and yields between rows. Returns `false` if it has given up because of the response's size.
    async fn write_parts(
        &mut self,
        page: &mut ReadPage,
        out: &mut BytesMut,
    ) -> Result<bool, ErrorBody> {
        let end = self.end_of_full_page(&page.parts, page.more.as_deref());
        let summary = Summary {
            more: end.as_ref().or(page.more.as_deref()),
            ..Summary::of(page)
        };
        let mut writer = self.begin(&summary, out)?;
        let (may_expand, read_bytes) = (self.select.plan.projection().may_expand(), summary.bytes);
        let mut parts = if may_expand {
            page.parts.clone()
        } else {
            // Each part gives its memory back when it is written.
            std::mem::take(&mut page.parts)
        };
        if let Some(across) = self.across {
            parts = in_order(parts, self.select.plan.table(), across).await;
        }
        let mut timer = YieldTimer::default();
        for part in parts {
            let mut cursor = RowCursor::new(&part);
            loop {
                self.write_rows(&mut cursor, &mut timer, &mut writer)?;
                if cursor.is_done() {
                    break;
                }
                if may_expand
                    && !reserve_expansion(page.permit.as_mut(), read_bytes, writer.len() as u64)
                {
                    return Ok(false);
                }
                timer.yield_now().await;
            }
            self.context.advance(part.row_count());
        }
        finish(writer).map(|()| true)
    }

    /// Writes the rows of an aggregate.
    pub(super) fn write_groups(
        &self,
        groups: &Groups,
        more: Option<Position>,
        read: &Summary<'_>,
        out: &mut BytesMut,
    ) -> Result<(), ErrorBody> {
        let mut writer = self.begin(
            &Summary {
                // Only a response that was cut for its size is too large: a single row has its own bound.
                bytes: more.as_ref().map_or(0, |_| groups.byte_count()),
                more: more.as_ref(),
                ..*read
            },
            out,
        )?;
        groups.write(&mut Sink(&mut writer));
        finish(writer)
    }

    /// Writes what comes before the rows. Dropping the writer takes back all that it has written.
    fn begin<'o>(
        &self,
        response: &Summary<'_>,
        out: &'o mut BytesMut,
    ) -> Result<RowsWriter<'o>, ErrorBody> {
        self.check_rights()?;
        let most = self.unpaged_bytes;
        if !self.is_paged && response.bytes > most {
            return Err(failure::invalid(format!(
                "the result exceeds the limit of {most} bytes for unpaged queries; set a page size"
            )));
        }
        let plan = &self.select.plan;
        let mut warnings = plan.warnings().to_vec();
        warnings.extend_from_slice(&self.warnings);
        if response.stats.is_index_building && response.stats.visits() > NOTICEABLE_SCAN {
            warnings.push(format!(
                "An index of {}.{} is still being built, so this query scanned the table",
                plan.table().keyspace,
                plan.table().name
            ));
        }
        if response.stats.tombstones > self.tombstone_warn {
            warnings.push(format!(
                "Read {} live rows and {} tombstone cells for a query on {}.{}",
                response.rows,
                response.stats.tombstones,
                plan.table().keyspace,
                plan.table().name
            ));
        }
        let paging_state = response.more.map(|more| {
            let mut state = more.encode();
            if self.pages_name_table {
                // Another table may have this name when the client asks for the next page.
                state.extend_from_slice(plan.table().id.0.as_bytes());
            }
            state
        });
        let metadata = RowsMetadata {
            columns: &self.select.columns,
            described: self.described,
            paging_state: paging_state.as_deref(),
        };
        let payload = self.routing.as_ref().map(Routing::payload);
        let head = Head {
            payload: payload.as_slice(),
            ..self.responder.head(&warnings)
        };
        Ok(self.responder.encoder.rows(out, head, &metadata))
    }

    /// Writes rows until the timer ends the time slice.
    fn write_rows<'r>(
        &'r self,
        cursor: &mut RowCursor<'r>,
        timer: &mut YieldTimer,
        writer: &mut RowsWriter<'_>,
    ) -> Result<(), ErrorBody> {
        let (plan, mut sink) = (&self.select.plan, Sink(writer));
        let should_yield = |bytes| timer.should_yield(bytes);
        let filled = plan.projection().rows_until(
            plan.table(),
            cursor,
            &self.context,
            &mut sink,
            should_yield,
        );
        filled.map_err(|error| self.failure(&error))
    }

    /// Whether `out` has a response, which is an error if the rows could not be written.
    fn check_finished(&self, written: Result<bool, ErrorBody>, out: &mut BytesMut) -> bool {
        written.unwrap_or_else(|error| {
            self.responder.error(&error, out);
            true
        })
    }

    /// A response that cannot be written to its end becomes an error.
    pub(super) fn check_written(&self, written: Result<(), ErrorBody>, out: &mut BytesMut) {
        if let Err(error) = written {
            self.responder.error(&error, out);
        }
    }

    /// The error that the client gets for a row that cannot be computed.
    pub(super) fn failure(&self, error: &PlanError) -> ErrorBody {
        failure::plan(error, &self.select.text)
    }
}

/// A buffer for a response of rows that took so many bytes to read.
///
/// Usually enough, although rows repeat their keys: to grow means to copy everything in one time slice.
fn frame_for(read_bytes: u64) -> BytesMut {
    BytesMut::with_capacity(length_usize(read_bytes * 2))
}

/// Whether an unfinished response may stay on the shard. Hundreds can be unfinished, so what exceeds their rows must be reserved.
fn reserve_expansion(permit: Option<&mut ReadPermit>, read_bytes: u64, written_bytes: u64) -> bool {
    written_bytes <= read_bytes
        || (written_bytes <= read_bytes * EXPANSION_MAX + PART_BYTES_MAX
            && permit.is_some_and(|permit| permit.try_cover(written_bytes)))
}

/// Puts the rows of all parts into one order, a part a time slice.
async fn in_order(
    parts: Vec<ReadResult>,
    table: &Table,
    across: CrossPartitionOrder,
) -> Vec<ReadResult> {
    let mut sorted = Vec::with_capacity(parts.len());
    for part in parts {
        sorted.push(part.sort_across_partitions(table, across));
        yield_now().await;
    }
    if sorted.len() < 2 {
        return sorted;
    }
    let mut merging = CrossPartitionMerge::new(&sorted, table, across);
    let mut merged = Vec::with_capacity(sorted.len());
    while let Some(part) = merging.next_part(READ_BYTES_PER_SLICE) {
        merged.push(part);
        yield_now().await;
    }
    merged
}

/// Completes a response, unless it is too large for a frame.
pub(super) fn finish(writer: RowsWriter<'_>) -> Result<(), ErrorBody> {
    let finished = writer.finish();
    finished.map_err(|error| failure::invalid(error.to_string()))
}

/// Writes cells into a frame and counts rows.
pub(super) struct Sink<'w, 'o>(pub(super) &'w mut RowsWriter<'o>);

impl RowSink for Sink<'_, '_> {
    /// A row that fails takes the whole frame with it, so it can be counted before its cells.
    #[inline(always)]
    fn begin_row(&mut self) {
        self.0.end_row();
    }

    #[inline(always)]
    fn cell(&mut self, value: Option<&[u8]>) {
        self.0.cell_or_null(value);
    }
}

/// Answers with rows that come from no table.
pub(super) fn write_cells(
    responder: Responder,
    columns: &ColumnsMetadata,
    rows: impl IntoIterator<Item: IntoIterator<Item = Option<impl AsRef<[u8]>>>>,
    paging_state: Option<&[u8]>,
    out: &mut BytesMut,
) -> Result<(), ErrorBody> {
    let metadata = RowsMetadata {
        columns,
        described: Described::Yes,
        paging_state,
    };
    let mut writer = responder.encoder.rows(out, responder.stream, &metadata);
    for row in rows {
        for cell in row {
            match cell {
                Some(cell) => writer.cell(cell.as_ref()),
                None => writer.null(),
            }
        }
        writer.end_row();
    }
    finish(writer)
}
