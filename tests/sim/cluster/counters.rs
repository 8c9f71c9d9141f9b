//! Counters: their timeout, truncations, and their size.

use std::time::Duration;

use cql_protocol::{ErrorKind, WriteType};
use cql_types::Consistency::{All, One, Quorum};
use messina_tests::client::ClientError;
use node_env::SeededRng;
use node_env::injection::Action;
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, cluster, cluster_of};
use crate::machine::run;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY, n counter)";
const INCREMENT: &str = "UPDATE k.t SET n = n + 1 WHERE p = 1";
const SELECT: &str = "SELECT cast(n AS int) FROM k.t WHERE p = 1";

#[test]
fn a_late_total_does_not_outlive_a_truncation() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[2].inject("rpc_receive_write", Action::Delay(Duration::from_secs(3)));
        members[0].request(Quorum, INCREMENT).await.unwrap();
        members[1].request(One, "TRUNCATE k.t").await.unwrap();
        sleep(2 * HEAL_TIMEOUT).await;
        members[2].end_injections();
        for member in &members {
            assert_eq!(member.keys("k.t").await, [0; 0]);
        }
        members[0].request(All, INCREMENT).await.unwrap();
        assert_eq!(members[2].request(All, SELECT).await.unwrap(), [1]);
    });
}

#[test]
fn an_update_waits_until_the_counter_timeout() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        // Longer than the timeout of other writes.
        members[2].inject("rpc_receive_write", Action::Delay(Duration::from_secs(3)));
        members[0].request(All, INCREMENT).await.unwrap();
        members[0].set_options(|options| options.counter_timeout = Duration::from_secs(1));
        members[2].inject(
            "rpc_receive_write",
            Action::Delay(Duration::from_millis(1_500)),
        );
        let error = members[0].request(All, INCREMENT).await.unwrap_err();
        let timeout = ErrorKind::WriteTimeout {
            consistency: All,
            received: 2,
            block_for: 3,
            write_type: WriteType::Counter,
        };
        assert!(
            matches!(&error, ClientError::Server(rejection) if rejection.error.kind == timeout),
            "{error}"
        );
        // The total arrives late and as a hint, and counts once.
        sleep(2 * HEAL_TIMEOUT).await;
        assert_eq!(members[2].request(One, SELECT).await.unwrap(), [2]);
    });
}

#[test]
fn a_counter_on_the_only_replica_does_not_grow_with_restarts() {
    run(1, async {
        let (_network, mut members) = cluster_of(1, 1, &[TABLE]).await;
        let (mut member, mut rng, mut sizes) = (members.remove(0), SeededRng::new(1), Vec::new());
        for total in 1..=20 {
            member.request(One, INCREMENT).await.unwrap();
            member = member.crash_and_start(&mut rng).await;
            assert_eq!(member.request(One, SELECT).await.unwrap(), [total]);
            sizes.push(member.stored("t").await.unwrap().1.unwrap().byte_count());
        }
        assert!(sizes.iter().all(|size| *size < 2 * sizes[0]), "{sizes:?}");
    });
}
