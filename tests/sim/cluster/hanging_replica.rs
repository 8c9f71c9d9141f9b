//! Reads while a replica sends heartbeats, and answers no read.

use std::time::Duration;

use cql_types::Consistency::{All, Quorum};
use node_env::injection::Action;
use tokio::time::Instant;

use super::{Member, cluster};
use crate::machine::run;

const SELECT: &str = "SELECT p FROM k.t WHERE p = 1";

/// Reads so often, and gives the longest time that it took.
async fn slowest(reader: &Member, reads: usize) -> Duration {
    let (mut client, mut slowest) = (reader.node.connect(0).await.unwrap(), Duration::ZERO);
    let level = cql_protocol::OutgoingParameters::new(Quorum);
    for _ in 0..reads {
        let began = Instant::now();
        client.query_with(SELECT, &level).await.unwrap();
        slowest = slowest.max(began.elapsed());
    }
    slowest
}

#[test]
fn the_retry_delay_does_not_grow_and_the_retries_do_not_run_out() {
    run(1, async {
        let (_network, members) = cluster(1, &["CREATE TABLE k.t (p int PRIMARY KEY)"]).await;
        let reader = &members[1];
        reader.insert(All, "k.t", 1).await.unwrap();
        slowest(reader, 100).await;
        let retries = || reader.counters().speculative_reads.get();
        let before = retries();
        // One of the two is the first choice.
        for hanging in [&members[0], &members[2]] {
            for point in ["rpc_receive_digest", "rpc_receive_read"] {
                hanging.inject(point, Action::Delay(Duration::from_secs(60)));
            }
            let slowest = slowest(reader, 320).await;
            assert!(slowest < Duration::from_millis(50), "{slowest:?}");
            hanging.end_injections();
        }
        assert!(retries() > before);
    });
}
