//! Automatic snapshots across a power loss, and to the end of their time.

use std::time::Duration;

use cql_types::Token;
use node_config::Ttl;
use node_env::files::Crash;
use node_snapshot::SYNC_SNAPSHOT;
use tokio::time::sleep;

use crate::machine::{Machine, run};

/// Whether the unflushed row of a dropped table is kept after a power loss. If so, it must go when its snapshot expires.
fn is_kept(seed: u64, syncs: bool) -> bool {
    run(seed, async move {
        let mut machine = Machine::new(seed);
        let options = &mut machine.options.config.options;
        (options.auto_snapshot, options.auto_snapshot_ttl) = (true, Ttl(30));
        if !syncs {
            machine.sim.files.ignore_sync(SYNC_SNAPSHOT);
        }
        let node = machine.boot(2).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        for statement in [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE TABLE k.t (p int PRIMARY KEY)",
            "INSERT INTO k.t (p) VALUES (1)",
            "DROP TABLE k.t",
        ] {
            client.query(statement).await.unwrap();
        }
        machine.crash(Some(node), Crash::Power { seed }, seed).await;
        let Ok(node) = machine.boot(1).await else {
            return false;
        };
        let Some(&space) = node.shared.snapshots.kept().load().first() else {
            return false;
        };
        sleep(Duration::from_secs(10)).await;
        node.shared.requests[0].flush().await.unwrap();
        let storage = &node.shared.storage;
        let partitions = async || {
            storage.compact().await.unwrap();
            storage
                .sample(space, 1 << 20)
                .unwrap()
                .estimate(Token::MIN, Token::MAX)
                .partitions
        };
        assert_eq!(partitions().await, 1);
        sleep(Duration::from_secs(30)).await;
        assert_eq!(partitions().await, 0);
        true
    })
}

#[test]
fn an_automatic_snapshot_survives_a_power_loss_and_frees_its_space_in_time() {
    assert!(crate::seeds(4).all(|seed| is_kept(seed, true)));
    test_seeds::search("snapshots without their sync", |seed| {
        (!is_kept(seed, false)).then_some(())
    });
}
