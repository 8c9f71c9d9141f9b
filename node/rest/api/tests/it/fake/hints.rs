//! The fake node's [`HintApi`].

use cql_types::{HostId, WriteTime};
use futures_util::future::BoxFuture;
use node_api::HintApi;

use super::node::FakeNode;

impl HintApi for FakeNode {
    fn hint_time(&self) -> BoxFuture<'static, WriteTime> {
        Box::pin(async { WriteTime(100) })
    }

    /// Those before the present time are.
    fn hints_delivered(&self, until: WriteTime, _: Vec<HostId>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if until >= WriteTime(100) {
                std::future::pending::<()>().await;
            }
        })
    }
}
