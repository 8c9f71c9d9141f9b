//! Rows into and out of a cluster: `COPY` with CSV and JSON Lines, `messina copy` and `messina changes`.
//!
//! Values stay the bytes of the native protocol from end to end; [`value`] turns them into text and back.
//! Everything needs a Tokio runtime with timers. Dropping a future stops its transfer.

pub mod changes;
mod charset;
mod compress;
mod declaration;
mod error;
mod export;
mod extension;
mod fault;
mod feed;
pub mod fuzz;
mod import;
mod inline;
mod masks;
mod migrate;
mod options;
mod progress;
mod rate_file;
mod request;
mod run;
mod source;
mod state_file;
mod statement;
mod summary;
mod table;
pub mod value;

use std::io::Read;

use cql_client::Environment;
use scylla::client::session::Session;
use scylla::statement::Consistency;

pub use error::Error;
pub use inline::{InlineRows, Lines};
use masks::Masks;
pub use migrate::{command, main, promote};
use options::Options;
use statement::Statement;
pub use summary::Summary;
use table::Table;

/// Runs cqlsh's `COPY table [(columns)] FROM|TO 'file'|STDIN|STDOUT [WITH options]`.
///
/// `connection` is what the session was opened with. A progress bar is drawn if standard error is a terminal.
/// `STDIN` is read up to a line `\.`, from `input` if the rows follow the statement in a script.
///
/// # Errors
/// Also if any row was rejected; the text then begins with the [`Summary`].
pub async fn copy(
    environment: &'static dyn Environment,
    session: &Session,
    connection: &cql_client::Options,
    keyspace: Option<&str>,
    consistency: Consistency,
    statement: &str,
    input: Option<Box<dyn Read + Send>>,
) -> Result<Summary, Error> {
    let statement = Statement::parse(statement)?;
    let options = Options::parse(&statement)?;
    let keyspace = (statement.keyspace.as_deref().or(keyspace))
        .ok_or("no keyspace is in use: write COPY keyspace.table, or run USE first")?;
    let table = Table::load(session, keyspace, &statement.table).await?;
    if statement.is_import {
        import::run(
            environment,
            session,
            consistency,
            &statement,
            options,
            &table,
            input,
        )
        .await
    } else {
        export::run(
            environment,
            session,
            &Masks::new(connection, "cluster"),
            consistency,
            &statement,
            options,
            &table,
        )
        .await
    }
}

/// Whether the text is a valid `COPY ... FROM STDIN`.
#[must_use]
pub fn reads_stdin(statement: &str) -> bool {
    Statement::parse(statement).is_ok_and(|copy| copy.is_import && copy.file.is_none())
}

/// The options that `COPY` takes after `WITH`, for completion.
pub fn option_names(is_import: bool) -> impl Iterator<Item = &'static str> {
    options::names(is_import)
}
