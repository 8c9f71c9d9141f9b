//! A wall clock that is wrong for some seconds: what has a time to live stays, and later writes win.

use std::time::Duration;

use messina_tests::client::one;
use node_env::files::Crash;

use crate::machine::{Client, Machine, Node, run};

const DAY: i64 = 86_400_000_000;

/// Time passes, and the node looks at the wall clock each second.
async fn pass(node: &Node, seconds: u32) {
    for _ in 0..seconds {
        tokio::time::sleep(Duration::from_secs(1)).await;
        node.shared.env.clock.follow_wall();
    }
}

async fn values(client: &mut Client) -> Vec<Option<Vec<u8>>> {
    let response = client.query_with("SELECT v FROM k.t", &one()).await;
    response.unwrap().cells().into_iter().flatten().collect()
}

#[test]
fn three_seconds_of_a_wrong_clock_take_nothing() {
    for jump in [11 * DAY, -11 * DAY] {
        run(1, async {
            let mut machine = Machine::new(1);
            let node = machine.boot(1).await.unwrap();
            let mut client = node.connect(0).await.unwrap();
            for text in [
                "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
                "CREATE TABLE k.t (p int PRIMARY KEY, v int) WITH gc_grace_seconds = 0",
                "INSERT INTO k.t (p, v) VALUES (1, 1) USING TTL 86400",
            ] {
                client.query_with(text, &one()).await.unwrap();
            }
            machine.sim.clock.jump_wall_micros(jump);
            pass(&node, 3).await;
            assert_eq!(values(&mut client).await.len(), 1);
            let text = "UPDATE k.t SET v = 4 WHERE p = 1";
            client.query_with(text, &one()).await.unwrap();
            // What is merged now is merged for good.
            node.shards[0].replica.store().flush().await.unwrap();
            machine.sim.clock.jump_wall_micros(-jump);
            pass(&node, 1).await;
            drop(client);
            machine.crash(Some(node), Crash::Process, 1).await;
            let node = machine.boot(1).await.unwrap();
            let mut client = node.connect(0).await.unwrap();
            // A client whose clock is right writes later, and wins.
            let now = node_env::Clock::wall_micros(&*machine.sim.clock);
            let text = format!("UPDATE k.t USING TIMESTAMP {now} SET v = 5 WHERE p = 1");
            client.query_with(&text, &one()).await.unwrap();
            assert_eq!(values(&mut client).await, [Some(vec![0, 0, 0, 5])]);
        });
    }
}

#[test]
fn a_confirmation_of_the_clock_lasts_over_restarts() {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.sim.clock.jump_wall_micros(DAY);
        let node = machine.boot(1).await.unwrap();
        machine.crash(Some(node), Crash::Process, 1).await;
        machine.sim.clock.jump_wall_micros(-DAY);
        let mut node = machine.boot(1).await.unwrap();
        let floor = node.shared.env.clock.write_time();
        assert!(node.shared.env.clock.jump() < 0);
        node.shared.clock_file.confirm().await.unwrap();
        for seed in 0..3 {
            machine.crash(Some(node), Crash::Power { seed }, seed).await;
            node = machine.boot(1).await.unwrap();
            let clock = &node.shared.env.clock;
            let wall = node_env::Clock::wall_micros(&*machine.sim.clock);
            assert_eq!(clock.jump(), 0);
            assert!((clock.request_time().0 - wall).abs() < 1_000_000);
            assert!(clock.write_time().0 > floor.0 - 1_000_000);
            pass(&node, 30).await;
        }
        // It vouches for no later jump.
        machine.crash(Some(node), Crash::Process, 1).await;
        machine.sim.clock.jump_wall_micros(-DAY);
        let node = machine.boot(1).await.unwrap();
        assert!(node.shared.env.clock.jump() < -DAY / 2);
    });
}
