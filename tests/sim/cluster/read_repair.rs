//! A replica that does not take its read repair fails no read that the others can answer, and no read goes back in time.

use std::time::Duration;

use cql_protocol::ErrorKind;
use cql_types::Consistency::{All, EachQuorum, LocalQuorum, One, Quorum};
use messina_tests::client::ClientError;
use node_env::injection::Action;
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, cluster};
use crate::machine::run;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";
const KEYS: i32 = 12;

#[test]
fn another_replica_stands_in_for_one_that_is_not_repaired() {
    for action in [Action::Fail, Action::Delay(Duration::from_secs(3_600))] {
        run(1, async {
            let (_network, members) = cluster(1, &[TABLE]).await;
            // It has one shard, which remembers the replica.
            let reader = &members[1];
            reader.set_hints(|hints| hints.window = Duration::ZERO);
            members[2].inject("rpc_receive_write", action);
            for key in 0..KEYS {
                reader.insert(Quorum, "k.t", key).await.unwrap();
            }
            let (all, repairs) = (Vec::from_iter(0..KEYS), &reader.counters().read_repairs);
            for level in [Quorum, LocalQuorum, EachQuorum] {
                sleep(2 * HEAL_TIMEOUT).await;
                let before = repairs.get();
                for key in 0..KEYS {
                    let select = format!("SELECT p FROM k.t WHERE p = {key}");
                    assert_eq!(reader.request(level, &select).await.unwrap(), [key]);
                }
                assert_eq!(repairs.get(), before + 1, "it is asked last from then on");
                for scan in ["SELECT p FROM k.t", "SELECT DISTINCT p FROM k.t"] {
                    sleep(2 * HEAL_TIMEOUT).await;
                    let before = repairs.get();
                    let mut client = reader.node.connect(0).await.unwrap();
                    let level = cql_protocol::OutgoingParameters::new(level);
                    let found = client.query_with(scan, &level).await.unwrap();
                    assert_eq!(found.cells().len(), all.len());
                    assert!(repairs.get() > before);
                }
            }
            assert_eq!(members[2].keys("k.t").await, [0; 0]);
        });
    }
}

#[test]
fn a_row_is_not_shown_before_a_quorum_has_it() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        let select = "SELECT p FROM k.t WHERE p = 1";
        members[0].set_hints(|hints| hints.window = Duration::ZERO);
        for member in &members[1..] {
            member.inject("rpc_receive_write", Action::Fail);
        }
        members[0].insert(One, "k.t", 1).await.unwrap();
        let counts = async |level| match members[0].request(level, select).await {
            Err(ClientError::Server(rejection)) => match rejection.error.kind {
                ErrorKind::ReadTimeout {
                    received,
                    block_for,
                    ..
                } => (received, block_for),
                _ => panic!("{rejection:?}"),
            },
            other => panic!("{other:?}"),
        };
        assert_eq!(counts(Quorum).await, (1, 2));

        // Such a table promises nothing of later reads.
        let alter = async |to| {
            let alter = format!("ALTER TABLE k.t WITH read_repair = '{to}'");
            members[0].request(One, &alter).await.unwrap()
        };
        alter("NONE").await;
        assert_eq!(members[0].request(All, select).await.unwrap(), [1]);
        alter("BLOCKING").await;

        members[1].end_injections();
        assert_eq!(members[0].request(Quorum, select).await.unwrap(), [1]);
        assert_eq!(members[1].keys("k.t").await, [1]);
        assert_eq!(counts(All).await, (2, 3));
    });
}
