//! The runtime of a command.

use std::io::Write;
use std::process::ExitCode;

use crate::error::Error;

/// Runs a command, and prints its error.
pub(crate) fn to_end(command: impl Future<Output = Result<ExitCode, Error>>) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| Error::from(error.to_string()));
    runtime
        .and_then(|runtime| runtime.block_on(Box::pin(command)))
        .unwrap_or_else(|error| {
            let _ = writeln!(std::io::stderr(), "error: {error}");
            ExitCode::FAILURE
        })
}
