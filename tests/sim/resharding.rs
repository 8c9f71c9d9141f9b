//! Another number of shards at each start: tablets move between shards while clients write and read.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::PartitionKey;
use node_env::InjectionPoint;
use node_env::files::Crash;
use node_env::injection::{Action, Parameters, Times};
use node_replica::MIGRATION_POINTS;

use crate::machine::{Client, Machine, Node, run};

const ROWS: i32 = 400;

async fn create_table(node: &Node) {
    let mut client = node.connect(0).await.unwrap();
    client.query("CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}").await.unwrap();
    client
        .query("CREATE TABLE k.t (p int PRIMARY KEY, v int)")
        .await
        .unwrap();
}

/// Writes a round of rows, and reads each that an earlier round has written.
async fn work(client: &mut Client, rows: std::ops::Range<i32>, round: i32) {
    for key in rows {
        if round > 0 {
            assert_eq!(value(client, key).await, Some(round - 1), "row {key}");
        }
        let insert = format!("INSERT INTO k.t (p, v) VALUES ({key}, {round})");
        client.query(&insert).await.unwrap();
        assert_eq!(value(client, key).await, Some(round), "row {key}");
    }
}

async fn value(client: &mut Client, key: i32) -> Option<i32> {
    let select = format!("SELECT v FROM k.t WHERE p = {key}");
    let response = client.query(&select).await.unwrap();
    let rows = response.cells();
    let cell: &[u8] = rows.first()?.first()?.as_ref()?;
    Some(i32::from_be_bytes(cell.try_into().unwrap()))
}

/// How many of the rows each shard owns.
fn owned(node: &Node) -> Vec<u64> {
    let state = node.shards[0].replica.state();
    let table = state.schema.table("k", "t").unwrap();
    let mut owned: BTreeMap<_, u64> = BTreeMap::new();
    for key in 0..ROWS {
        let key = PartitionKey::from_components(&[&key.to_be_bytes()]).unwrap();
        *owned
            .entry(state.owner(table.id, table.token(&key)))
            .or_default() += 1;
    }
    owned.into_values().collect()
}

#[test]
fn every_shard_of_every_start_has_rows_and_work() {
    run(1, async {
        let mut machine = Machine::new(1);
        for (round, shards) in [1, 4, 2, 3].into_iter().enumerate() {
            let node = machine.boot(shards).await.unwrap();
            let round = i32::try_from(round).unwrap();
            if round == 0 {
                create_table(&node).await;
            }
            // From the first moment on, on all shards at once.
            let clients = (0..4).map(|number| {
                let node = &node;
                async move {
                    let mut client = node.connect(number).await.unwrap();
                    let number = i32::try_from(number).unwrap();
                    work(
                        &mut client,
                        number * ROWS / 4..(number + 1) * ROWS / 4,
                        round,
                    )
                    .await;
                }
            });
            futures_util::future::join_all(clients).await;
            let owned = owned(&node);
            assert_eq!(owned.len(), shards as usize);
            for (shard, rows) in node.shards.iter().zip(owned) {
                let counters = shard.replica.store().counters();
                let fair = u64::from(ROWS.unsigned_abs() / shards);
                assert!(
                    rows > fair / 2,
                    "{rows} rows of {ROWS} on one of {shards} shards"
                );
                assert!(counters.writes.get() > fair / 2, "{counters:?}");
                assert!(counters.reads.get() > fair / 2, "{counters:?}");
            }
            // Some starts find everything in logs, some in the engine.
            if round % 2 == 0 {
                machine.crash(Some(node), Crash::Process, 1).await;
            } else {
                tokio::time::sleep(Duration::from_secs(1)).await;
                node.stop().await;
            }
        }
    });
}

/// What happens while a migration is held up.
#[derive(Clone, Copy, Debug)]
enum ConcurrentEvent {
    Flush,
    /// The tablet is sent on, to the shard so many places behind its first one.
    Move(u32),
    PowerCut,
}

/// Moves the tablet of row 0 while clients on all shards write and read, and holds the migration up at a point.
async fn hold_migration(point: InjectionPoint, meanwhile: ConcurrentEvent) {
    let mut machine = Machine::new(1);
    let mut node = machine.boot(3).await.unwrap();
    create_table(&node).await;
    work(&mut node.connect(0).await.unwrap(), 0..30, 0).await;
    let state = node.shared.published.load();
    let table = state.schema.table("k", "t").unwrap();
    let token = table.token(&PartitionKey::from_components(&[&[0; 4]]).unwrap());
    let shard = |behind| (state.owner(table.id, token).unwrap().0 + behind) % 3;
    let injections = node.shared.env.injections.clone();
    let delay = Action::Delay(Duration::from_millis(500));
    injections
        .enable(point.name, delay, Times::Always, Parameters::new())
        .unwrap();
    let moving = node.move_tablet(token, shard(0), shard(1));
    if let ConcurrentEvent::PowerCut = meanwhile {
        tokio::select! {
            moved = moving => panic!("{} was not passed: {moved:?}", point.name),
            () = injections.reached(point, 1) => {}
        }
        machine.crash(Some(node), Crash::Power { seed: 1 }, 1).await;
        node = machine.boot(3).await.unwrap();
        return work(&mut node.connect(0).await.unwrap(), 0..30, 1).await;
    }
    let client = async |number, rows| {
        injections.reached(point, 1).await;
        work(&mut node.connect(number).await.unwrap(), rows, 1).await;
    };
    let disturbing = async {
        injections.reached(point, 1).await;
        if let ConcurrentEvent::Move(behind) = meanwhile {
            return node
                .move_tablet(token, shard(1), shard(behind))
                .await
                .unwrap();
        }
        for shard in &node.shards {
            shard.replica.store().flush().await.unwrap();
        }
    };
    let (moved, ..) = tokio::join!(
        moving,
        disturbing,
        client(0, 0..10),
        client(1, 10..20),
        client(2, 20..30)
    );
    moved.unwrap();
    work(&mut node.connect(0).await.unwrap(), 0..30, 2).await;
}

#[test]
fn a_migration_may_be_held_up_at_every_wait() {
    for point in MIGRATION_POINTS {
        for meanwhile in [
            ConcurrentEvent::Flush,
            ConcurrentEvent::Move(0),
            ConcurrentEvent::Move(2),
            ConcurrentEvent::PowerCut,
        ] {
            println!("{}: {meanwhile:?}", point.name);
            run(1, hold_migration(point, meanwhile));
        }
    }
}
