//! The runtime of a command.

use std::io::Write;
use std::process::ExitCode;

use tokio::runtime::Builder;

use crate::error::Error;

/// Runs a command, and prints its error.
pub(crate) fn to_end(command: impl Future<Output = Result<ExitCode, Error>>) -> ExitCode {
    to_end_on(Builder::new_multi_thread(), command)
}

/// As [`to_end`], on a runtime of the caller's choice.
pub(crate) fn to_end_on(
    mut builder: Builder,
    command: impl Future<Output = Result<ExitCode, Error>>,
) -> ExitCode {
    let runtime = builder.enable_all().build();
    let runtime = runtime.map_err(|error| Error::from(error.to_string()));
    runtime
        .and_then(|runtime| runtime.block_on(Box::pin(command)))
        .unwrap_or_else(|error| {
            let _ = writeln!(std::io::stderr(), "error: {error}");
            ExitCode::FAILURE
        })
}
