//! The delivery of the hints that this node has stored.

use cql_types::{HostId, WriteTime};
use futures_util::future::BoxFuture;

/// The area that [`AdminApi::hints`](crate::AdminApi::hints) returns.
pub trait HintApi {
    /// A time behind the hints of all writes that this node has responded to so far.
    fn hint_time(&self) -> BoxFuture<'static, WriteTime>;

    /// Waits until no hint up to that time is left for these nodes, or for any if none is named.
    fn hints_delivered(&self, until: WriteTime, targets: Vec<HostId>) -> BoxFuture<'static, ()>;
}
