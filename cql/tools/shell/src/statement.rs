//! Sends a CQL statement, and shows its pages, warnings and trace.

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use cql_client::describe_failure;
use scylla::errors::{DbError, ExecutionError, RequestAttemptError};
use scylla::response::query_result::QueryResult;
use scylla::response::{PagingState, PagingStateResponse};
use scylla::statement::{Consistency, SerialConsistency, Statement};

use crate::commands::Paging;
use crate::connection::Connection;
use crate::dialect::cqlsh_error;
use crate::failure::Failure;
use crate::output::{Description, Format, Output, Page, Pause, Results};
use crate::report::{locate, with_hint};
use crate::scan::code;
use crate::undo::Removal;
use crate::{terminal, trace};

/// The page size when nobody looks at single pages.
const FETCH_ROWS: i32 = 5000;
/// The page size of `PAGING ON` where the height of a screen does not set it.
pub(crate) const PAGE_ROWS: i32 = 100;

/// How statements run.
#[derive(Clone, Copy)]
pub(crate) struct Settings {
    pub(crate) consistency: Consistency,
    pub(crate) serial: SerialConsistency,
    pub(crate) paging: Paging,
    pub(crate) is_tracing: bool,
    pub(crate) trace_wait: Duration,
    pub(crate) shows_elapsed: bool,
    /// Somebody is there to press a key.
    pub(crate) is_interactive: bool,
}

/// The rows to ask for at a time, and when to wait for a key.
fn pages(settings: &Settings, output: &Output) -> (i32, Pause) {
    let is_watched = settings.is_interactive && output.is_terminal();
    let pause = if is_watched {
        Pause::AfterPage
    } else {
        Pause::Never
    };
    // The statement stays on the screen above the rows, and the question below them.
    let room = terminal::lines(io::stdout())
        .filter(|_| is_watched)
        .map(|lines| lines.saturating_sub(2));
    match (settings.paging, room) {
        (Paging::Off, _) => (FETCH_ROWS, Pause::Never),
        (Paging::Rows(rows), _) => (rows, pause),
        (Paging::Screen, None) => (PAGE_ROWS, pause),
        (Paging::Screen, Some(room)) if output.format == Format::Table && !output.is_cqlsh() => {
            (PAGE_ROWS, Pause::AfterLines(room))
        }
        // A header takes up to three lines.
        (Paging::Screen, Some(room)) => (
            room.saturating_sub(3)
                .max(1)
                .try_into()
                .unwrap_or(PAGE_ROWS),
            pause,
        ),
    }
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
    let description = is_describe.then(|| {
        let has_internals = code(text).any(|word| word.is("INTERNALS"));
        Description::new(
            output.is_cqlsh(),
            connection.keyspace().is_some(),
            has_internals,
        )
    });
    let (page_rows, pause) = if is_describe {
        (FETCH_ROWS, Pause::Never)
    } else {
        pages(settings, output)
    };
    let mut statement = Statement::new(text).with_page_size(page_rows);
    statement.set_consistency(settings.consistency);
    statement.set_serial_consistency(Some(settings.serial));
    statement.set_tracing(settings.is_tracing);
    let is_watched = settings.is_interactive || io::stderr().is_terminal() && !output.is_cqlsh();
    let removal = if is_watched {
        Removal::of(text, connection)?
    } else {
        None
    };
    let mut results = Results::new(description, pause);
    let (mut state, mut traces, mut warnings) = (PagingState::start(), Vec::new(), Vec::new());
    let mut elapsed = Duration::ZERO;
    let is_complete = loop {
        let started = connection.environment.monotonic();
        let mut response = connection.query(&statement, &state)?;
        // `PAGING OFF` still reads in pages, to bound its memory, unless the statement cannot have any.
        if settings.paging == Paging::Off && response.as_ref().is_err_and(cannot_be_paged) {
            let whole = connection
                .waiter
                .wait(connection.session.query_unpaged(statement.clone(), ()))?;
            response = whole.map(|result| (result, PagingStateResponse::NoMorePages));
        }
        elapsed += connection.environment.monotonic() - started;
        let (result, next) =
            response.map_err(|error| rejection(&error, text, output.is_cqlsh() && !is_describe))?;
        traces.extend(result.tracing_id());
        for warning in result.warnings() {
            if !warnings.iter().any(|known| known == warning) {
                warnings.push(warning.to_owned());
            }
        }
        if let Some(page) = page(result)?
            && !results.add(&page, output)?
        {
            break false;
        }
        match next {
            PagingStateResponse::HasMorePages { state: next } => state = next,
            PagingStateResponse::NoMorePages => break true,
        }
    };
    results.finish(is_complete, output)?;
    if output.is_cqlsh() && !warnings.is_empty() {
        output.status(&format!("\nWarnings :\n{}\n", warnings.join("\n\n")))?;
    } else {
        warnings.iter().for_each(|warning| output.warn(warning));
    }
    if let Some(removal) = removal
        && let Some(advice) = removal.advice(connection)?
    {
        terminal::note(&advice);
    }
    for id in traces {
        // The statement has run, and must not be taken for failed.
        match trace::show(id, settings.trace_wait, connection, output) {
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

fn cannot_be_paged(error: &ExecutionError) -> bool {
    matches!(error, ExecutionError::LastAttemptError(RequestAttemptError::DbError(DbError::Invalid, message)) if message.starts_with("Cannot page queries"))
}

/// cqlsh begins with the class of the error, except after `DESCRIBE`.
fn rejection(error: &ExecutionError, text: &str, has_class: bool) -> Failure {
    if has_class {
        return Failure::statement(cqlsh_error(error));
    }
    let (mut message, place) = locate(&describe_failure(error), text);
    if matches!(
        error,
        ExecutionError::LastAttemptError(RequestAttemptError::DbError(DbError::SyntaxError, _))
    ) {
        message = with_hint(message, text);
    }
    Failure::Statement { message, place }
}
