//! `messina changes`: the changes of a table or keyspace, as JSON lines or as the records of Kafka topics.
//!
//! Progress is saved only after the output has taken what precedes it, so a run may be killed at any moment.

mod cli;
mod debezium;
pub mod fuzz;
mod identity;
mod images;
mod json;
mod kafka;
mod keyspace;
mod output;
mod reader;
mod start;
mod state;
mod verify;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::ArgMatches;
use cql_client::Environment;

use crate::error::Error;
use crate::masks::Masks;
use crate::run::to_end;
use crate::source::Cluster;
use cli::Settings;
pub use cli::command;
use reader::Context;

/// Runs `messina changes`. The first argument is the command's name.
pub fn main(
    environment: &'static dyn Environment,
    args: impl IntoIterator<Item = OsString>,
) -> ExitCode {
    run_to_end(environment, &command().get_matches_from(args))
}

/// It is not generic, so that the reader is compiled here and not in the crate that calls [`main`].
fn run_to_end(environment: &'static dyn Environment, matches: &ArgMatches) -> ExitCode {
    to_end(run(environment, matches))
}

async fn run(
    environment: &'static dyn Environment,
    matches: &ArgMatches,
) -> Result<ExitCode, Error> {
    let options = cql_client::Options::from_matches(matches).map_err(|e| e.to_string())?;
    let settings = Settings::new(matches)?;
    let session = cql_client::connect(environment, &options).await;
    let cluster = Cluster {
        environment,
        session: session.map_err(|e| e.to_string())?,
        name: "cluster",
        consistency: settings.consistency,
        page_rows: settings.page_rows,
        masks: Masks::new(&options, "cluster"),
    };
    let context = Context::new(&cluster, &settings)?;
    match &settings.table {
        Some(name) => Box::pin(reader::follow(&context, name)).await?,
        None => Box::pin(keyspace::follow(&context)).await?,
    }
    Ok(ExitCode::SUCCESS)
}
