//! Writes whose partitions succeed or fail each by itself.

use futures_util::{StreamExt as _, stream};
use node_replica::WriteError;

/// So many partitions of a request are in flight at a time.
pub(crate) const CONCURRENCY: usize = 64;

/// Runs all writes. The first error is returned, as a partial one if any of them may have been applied.
pub(crate) async fn write_each<T>(
    writes: impl Iterator<Item = impl Future<Output = Result<T, WriteError>>>,
) -> Result<(), WriteError> {
    let mut results = stream::iter(writes).buffer_unordered(CONCURRENCY);
    let (mut failure, mut is_partial) = (None, false);
    while let Some(result) = results.next().await {
        is_partial |= result.as_ref().err().is_none_or(WriteError::may_be_applied);
        failure = failure.or(result.err());
    }
    match failure {
        Some(error) if is_partial => Err(error.into_partial()),
        Some(error) => Err(error),
        None => Ok(()),
    }
}
