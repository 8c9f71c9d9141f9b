//! The fake node's [`ProgressApi`].

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_api::{ProgressApi, Stream, StreamTotals, TopologyStatus};

use super::node::{Behavior, FakeNode};

impl ProgressApi for FakeNode {
    fn topology(&self) -> BoxFuture<'static, TopologyStatus> {
        ready(TopologyStatus {
            balancing_enabled: true,
            tablets_in_transition: 1,
            tablets_missing_replicas: 5,
            ranges_to_clean: 2,
            waiting: vec!["node 127.0.0.2 is down".to_owned()],
            uneven: vec![
                "shop.orders has a token range with 9000 requests a second, which is more than its share"
                    .to_owned(),
            ],
        })
        .boxed()
    }

    fn streams(&self) -> Vec<Stream> {
        let stream = Stream {
            keyspace: "shop".to_owned(),
            table: "orders".to_owned(),
            first_token: "-9".to_owned(),
            last_token: "0".to_owned(),
            peer: "127.0.0.2".to_owned(),
            bytes: 3 << 20,
            seconds: 2.0,
            fraction: 0.25,
        };
        Vec::from_iter((self.behavior == Behavior::Leaves).then_some(stream))
    }

    fn stream_totals(&self) -> StreamTotals {
        StreamTotals {
            received_bytes: 7 << 20,
            sent_bytes: 1 << 30,
        }
    }
}
