//! The progress of topology changes and of their streams.

use futures_util::future::BoxFuture;
use node_api_types::{Stream, StreamTotals, TopologyStatus};

/// The area that [`AdminApi::progress`](crate::AdminApi::progress) returns.
pub trait ProgressApi {
    /// What changes of the cluster have left to do.
    fn topology(&self) -> BoxFuture<'static, TopologyStatus>;

    /// What this node is receiving from other nodes.
    fn streams(&self) -> Vec<Stream>;

    /// How much this node has streamed.
    fn stream_totals(&self) -> StreamTotals;
}
