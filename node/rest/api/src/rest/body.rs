//! Reads the body of a request within its bounds.

use axum::body::{Body, Bytes, HttpBody as _};
use futures_util::StreamExt as _;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::error::ApiError;

/// Only an import with a very large value is longer.
const ORDINARY_BYTES_MAX: usize = 36 << 20;

/// Refuses a body by its declared length, and holds any other only once. One that is longer than usual first waits for a permit
/// of `large`, which the caller keeps for as long as the bytes.
pub(super) async fn read(
    body: Body,
    bytes_max: usize,
    large: &Semaphore,
) -> Result<(Bytes, Option<SemaphorePermit<'_>>), ApiError> {
    let declared = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    let (mut parts, mut bytes, mut permit) = (body.into_data_stream(), Vec::new(), None);
    let mut part = Bytes::new();
    loop {
        let length = declared.max(bytes.len() + part.len());
        if length > bytes_max {
            return Err(ApiError::too_large(bytes_max));
        }
        if length > ORDINARY_BYTES_MAX && permit.is_none() {
            permit = large.acquire().await.ok();
        }
        bytes.reserve(length - bytes.len());
        bytes.extend_from_slice(&part);
        part = match parts.next().await {
            Some(Ok(part)) => part,
            Some(Err(error)) => {
                return Err(ApiError::bad(format!(
                    "cannot read the request body: {error}"
                )));
            }
            None => return Ok((bytes.into(), permit)),
        };
    }
}
