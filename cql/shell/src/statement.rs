//! Sends a CQL statement, and shows its pages, warnings and trace.

use std::time::Duration;

use cql_client::describe_failure;
use scylla::errors::{DbError, ExecutionError, RequestAttemptError};
use scylla::response::query_result::QueryResult;
use scylla::response::{PagingState, PagingStateResponse};
use scylla::statement::{Consistency, SerialConsistency, Statement};
use uuid::Uuid;

use crate::connection::Connection;
use crate::failure::Failure;
use crate::output::{Output, Page, Results};
use crate::report::{locate, with_hint};
use crate::scan::code;
use crate::terminal;

/// The page size when nobody looks at single pages.
const FETCH_ROWS: i32 = 5000;

/// Nodes write traces in the background.
const TRACE_POLLS: u32 = 100;
const TRACE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How statements run.
pub(crate) struct Settings {
    pub(crate) consistency: Consistency,
    pub(crate) serial: SerialConsistency,
    /// Rows per page; `None` for no pauses.
    pub(crate) paging: Option<i32>,
    pub(crate) is_tracing: bool,
    pub(crate) shows_elapsed: bool,
    /// Somebody is there to press a key.
    pub(crate) is_interactive: bool,
}

pub(crate) fn run(
    text: &str,
    settings: &Settings,
    connection: &mut Connection,
    output: &mut Output,
) -> Result<(), Failure> {
    let is_describe = code(text)
        .next()
        .is_some_and(|first| first.is_any(&["DESC", "DESCRIBE"]));
    let page_rows = settings.paging.filter(|_| !is_describe);
    let pauses = page_rows.is_some() && settings.is_interactive && output.is_terminal();
    let mut statement = Statement::new(text).with_page_size(page_rows.unwrap_or(FETCH_ROWS));
    statement.set_consistency(settings.consistency);
    statement.set_serial_consistency(Some(settings.serial));
    statement.set_tracing(settings.is_tracing);
    let mut results = Results::new(is_describe);
    let (mut state, mut traces, mut warnings) = (PagingState::start(), Vec::new(), Vec::new());
    let (mut elapsed, mut is_page_unread) = (Duration::ZERO, false);
    let is_complete = loop {
        let started = connection.environment.monotonic();
        let response = connection.query(&statement, &state)?;
        elapsed += connection.environment.monotonic() - started;
        let (result, next) = response.map_err(|error| rejection(&error, text))?;
        traces.extend(result.tracing_id());
        for warning in result.warnings() {
            if !warnings.iter().any(|known| known == warning) {
                warnings.push(warning.to_owned());
            }
        }
        if let Some(page) = page(result)? {
            // Asking only now spares the question before an empty last page.
            if is_page_unread && !page.is_empty() {
                if !terminal::wants_more(output.error_colors)? {
                    break false;
                }
                results.repeat_header();
            }
            is_page_unread |= pauses && !page.is_empty();
            results.add(&page, output)?;
        }
        match next {
            PagingStateResponse::HasMorePages { state: next } => state = next,
            PagingStateResponse::NoMorePages => break true,
        }
    };
    results.finish(is_complete, output)?;
    for warning in warnings {
        output.warn(&warning);
    }
    for id in traces {
        // The statement has run, and must not be taken for failed.
        match show_trace(id, connection, output) {
            Err(Failure::Statement { message, .. }) => output.warn(&message),
            shown => shown?,
        }
    }
    if settings.shows_elapsed {
        output.status(&format!(
            "({:.1} ms elapsed)",
            elapsed.as_secs_f64() * 1000.0
        ))?;
    }
    Ok(())
}

fn page(result: QueryResult) -> Result<Option<Page>, Failure> {
    let page = result.is_rows().then(|| Page::new(result));
    page.transpose()
        .map_err(|error| Failure::statement(format!("cannot read the response: {error}")))
}

fn rejection(error: &ExecutionError, text: &str) -> Failure {
    let (mut message, place) = locate(&describe_failure(error), text);
    if matches!(
        error,
        ExecutionError::LastAttemptError(RequestAttemptError::DbError(DbError::SyntaxError, _))
    ) {
        message = with_hint(message, text);
    }
    Failure::Statement { message, place }
}

pub(crate) fn show_trace(
    id: Uuid,
    connection: &mut Connection,
    output: &mut Output,
) -> Result<(), Failure> {
    let read = |connection: &mut Connection, columns: &str, table: &str| {
        let mut statement = Statement::new(format!(
            "SELECT {columns} FROM system_traces.{table} WHERE session_id = {id}"
        ));
        statement.set_consistency(Consistency::One);
        let result = connection
            .waiter
            .wait(connection.session.query_unpaged(statement, ()))?;
        let result = result.map_err(|error| {
            Failure::statement(format!(
                "cannot read trace {id}: {}",
                describe_failure(&error)
            ))
        })?;
        page(result)?.ok_or_else(|| Failure::statement("system_traces gave no rows"))
    };
    for _ in 0..TRACE_POLLS {
        if let Some(micros) = read(connection, "duration", "sessions")?.first_text() {
            let columns = "source_elapsed AS elapsed_us, source, thread, activity";
            let events = read(connection, columns, "events")?;
            output.status(&format!("Tracing session: {id}"))?;
            output.aside(&events)?;
            return Ok(output.status(&format!("Request complete in {micros} us"))?);
        }
        connection
            .waiter
            .wait(async { tokio::time::sleep(TRACE_POLL_INTERVAL).await })?;
    }
    Err(Failure::statement(format!(
        "trace {id} is unknown, expired or not complete yet; SHOW SESSION {id} tries again"
    )))
}
