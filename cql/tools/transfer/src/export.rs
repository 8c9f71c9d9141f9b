//! `COPY TO`: token ranges are read side by side, and other threads turn their pages into text.

mod output;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cql_client::{Environment, offload, quote_identifier};
use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use scylla::client::session::Session;
use scylla::response::query_result::QueryRowsResult;
use scylla::statement::Consistency;
use tokio::sync::Semaphore;

use crate::error::Error;
use crate::masks::Masks;
use crate::options::Options;
use crate::progress::Progress;
use crate::rate_file::RateFile;
use crate::request::{RING, Retry, Scan, binds_tokens, each_row, prepare, split};
use crate::statement::Statement;
use crate::summary::Summary;
use crate::table::{Column, Table, joined};
use crate::value::encode::Encoder;
use output::Output;

/// More ranges than requests, so that all end at about the same time.
const RANGES_PER_REQUEST: usize = 8;

struct Writer {
    environment: &'static dyn Environment,
    encoder: Encoder,
    output: Mutex<Output>,
    threads: Semaphore,
    rows: AtomicU64,
    started: Duration,
    rates: Mutex<RateFile>,
}

/// An export goes on with masks, as that of cqlsh does, but its summary says so.
struct MaskWatch<'a> {
    session: &'a Session,
    masks: &'a Masks,
    table: &'a Table,
    columns: Vec<Column>,
    notes: Mutex<Vec<String>>,
}

impl MaskWatch<'_> {
    async fn check(&self, page: &QueryRowsResult) -> Result<(), Error> {
        let read = (self.table, &*self.columns);
        if page.rows_num() > 0
            && let Some(masked) = Box::pin(self.masks.notice(self.session, read, page)).await?
            && self.masks.accept(&masked)
        {
            let columns = joined(&masked.columns, ", ", |name| {
                quote_identifier(name).to_string()
            });
            self.notes.lock().push(format!(
                "{}; without UNMASK, the export has masks in place of the values of {columns}.",
                masked.why
            ));
        }
        Ok(())
    }
}

impl Writer {
    async fn write(self: &Arc<Self>, page: QueryRowsResult) -> Result<(), Error> {
        let _thread = self.threads.acquire().await;
        let this = Arc::clone(self);
        let work = offload(self.environment, move || {
            let mut text = String::with_capacity(page.rows_bytes_size() * 2);
            let mut ends = Vec::with_capacity(page.rows_num());
            each_row(&page, |row| {
                this.encoder.row(row, &mut text);
                ends.push(text.len());
                Ok(())
            })?;
            this.output.lock().write_rows(&text, &ends)?;
            let count = ends.len() as u64;
            let rows = this.rows.fetch_add(count, Ordering::Relaxed) + count;
            this.rates
                .lock()
                .report(this.environment.monotonic() - this.started, rows);
            Ok(())
        });
        work.await?
    }

    fn finish(&self, result: Result<(), Error>, mut notes: Vec<String>) -> Result<Summary, Error> {
        let mut output = self.output.lock();
        // A reader such as `head` has all that it wants.
        if !output.is_closed() {
            result?;
            notes.extend(output.finish()?);
        }
        let rows = self.rows.load(Ordering::Relaxed);
        let elapsed = self.environment.monotonic() - self.started;
        notes.extend(self.rates.lock().finish(elapsed, rows));
        Ok(Summary {
            is_import: false,
            rows,
            elapsed,
            notes,
        })
    }
}

pub(crate) async fn run(
    environment: &'static dyn Environment,
    session: &Session,
    masks: &Masks,
    consistency: Consistency,
    statement: &Statement,
    mut options: Options,
    table: &Table,
) -> Result<Summary, Error> {
    let started = environment.monotonic();
    let columns = table.select(&statement.columns)?;
    let select = format!(
        "SELECT {} FROM {}",
        joined(&columns, ", ", Column::quoted),
        table.quoted()
    );
    let mut whole = prepare(session, &select).await?;
    let token = table.token();
    let ranged = prepare(
        session,
        &format!("{select} WHERE {token} > ? AND {token} <= ?"),
    )
    .await;
    let mut ranged = ranged.ok().filter(binds_tokens);
    for prepared in ranged.iter_mut().chain([&mut whole]) {
        prepared.set_consistency(consistency);
        prepared.set_page_size(options.page_rows);
        prepared.set_request_timeout(options.timeout);
    }
    let range = (
        options.begin_token.unwrap_or(RING.0),
        options.end_token.unwrap_or(RING.1),
    );
    if ranged.is_none() && range != RING {
        return Err("BEGINTOKEN and ENDTOKEN need a table with Murmur3 tokens".into());
    }

    let mut output = Output::create(statement.file.as_deref(), &options)?;
    let progress = if output.is_terminal() {
        Progress::hidden()
    } else {
        let ranges = (options.requests * RANGES_PER_REQUEST) as u64;
        Progress::new(&table.quoted(), ranged.as_ref().map(|_| ranges))
            .every(options.report_interval)
    };
    let watch = MaskWatch {
        session,
        masks,
        table,
        columns: columns.clone(),
        notes: Mutex::default(),
    };
    let encoder = Encoder::new(columns, &options);
    output.write(&encoder.header())?;
    let writer = Arc::new(Writer {
        environment,
        encoder,
        output: Mutex::new(output),
        threads: Semaphore::new(options.threads),
        rows: AtomicU64::new(0),
        started,
        rates: Mutex::new(RateFile::create(&options)?),
    });
    let retry = Retry(options.attempts);
    let scans = match &ranged {
        None => vec![Scan::new(session, &whole, None, retry)],
        // The server takes the lowest token as an end for the end of the ring.
        Some(_) if range.0 >= range.1 => Vec::new(),
        Some(ranged) => {
            // A table that fits one page takes one request, and stays in order.
            let mut first = Scan::new(session, ranged, Some(range), retry);
            if let Some(page) = first.page().await?.filter(|_| first.is_finished()) {
                watch.check(&page).await?;
                writer.write(page).await?;
                Vec::new()
            } else {
                let ranges = split(range, options.requests * RANGES_PER_REQUEST).into_iter();
                ranges
                    .map(|range| Scan::new(session, ranged, Some(range), retry))
                    .collect()
            }
        }
    };
    let exports = stream::iter(scans).map(|scan| export(scan, &watch, &writer, &progress));
    let result = exports
        .buffer_unordered(options.requests)
        .try_collect::<()>()
        .await;
    options.notes.extend(watch.notes.into_inner());
    writer.finish(result, options.notes)
}

async fn export(
    mut scan: Scan<'_>,
    watch: &MaskWatch<'_>,
    writer: &Arc<Writer>,
    progress: &Progress,
) -> Result<(), Error> {
    while let Some(page) = scan.page().await? {
        watch.check(&page).await?;
        writer.write(page).await?;
        progress.advance(
            scan.is_finished().into(),
            writer.rows.load(Ordering::Relaxed),
        );
    }
    Ok(())
}
