//! Changes of the schema: cut at every step, and asked for by many at once.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use backend_memory::Fault as EngineFault;
use cql_protocol::ErrorCode;
use messina_tests::client::one;
use node_env::files::{Crash, Fault, SyncFault};
use node_env::{Rng, SeededRng, TaskGroup};
use rstest::rstest;

use crate::actor::{Actor, Faults, Stop};
use crate::machine::{Machine, Node, run};
use crate::model::{LONG_GRACE_S, Shape};
use crate::partition_model::Column;
use crate::verify::{verify_group0_log, verify_rows, verify_schema};
use crate::world::{KEYSPACE, TRANSIENT_KEYSPACE, TableChange, World};

/// Steps of a change that are cut, at least.
const STEPS: u64 = 40;

/// The writes of the engine count as steps too, so a change that waits for an ingest may need more.
const STEPS_MAX: u64 = 400;

/// A kind of change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    CreateTable,
    AddColumn,
    DropColumn,
    Truncate,
    DropTable,
    /// Create, change and drop, in turn.
    Type,
    /// Create it, give it a table and drop it, in turn.
    Keyspace,
}

fn text(stop: Stop) -> String {
    match stop {
        Stop::Failed(text) => text,
        Stop::Down => "the node is down".to_owned(),
        Stop::Unknown(code) => format!("{code:?}"),
    }
}

async fn actor(world: &Rc<RefCell<World>>, node: &Node, shard: usize, seed: u64) -> Actor {
    Actor {
        world: Rc::clone(world),
        client: node.connect(shard).await.unwrap(),
        rng: SeededRng::new(seed),
        number: (0, 1),
        faults: Faults::None,
        node: node.shared.clone(),
        prepared: BTreeMap::new(),
    }
}

async fn make_keyspace(actor: &mut Actor) {
    let text = format!(
        "CREATE KEYSPACE {KEYSPACE} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}}"
    );
    assert!(actor.request_ok(&text, &one()).await.is_ok());
}

/// Makes what the change needs: a table with rows, or none; with a third column, or without.
async fn prepare(actor: &mut Actor, kind: Kind) -> Result<(), Stop> {
    let name = format!("{KEYSPACE}.t0");
    let exists = actor.world.borrow().tables[0].table.is_some();
    match kind {
        Kind::Type | Kind::Keyspace => return Ok(()),
        Kind::CreateTable if exists => {
            let text = format!("DROP TABLE {name}");
            return actor.make(0, TableChange::Drop, &text).await;
        }
        Kind::CreateTable => return Ok(()),
        _ if exists => {}
        _ => {
            let (change, text) = actor.create(&name, SHAPE);
            actor.make(0, change, &text).await?;
        }
    }
    let has_column = actor.world.borrow().tables[0]
        .table
        .iter()
        .any(|table| table.columns.iter().any(|column| column.name == "c"));
    match (kind, has_column) {
        (Kind::AddColumn, true) => {
            let text = format!("ALTER TABLE {name} DROP c");
            actor.make(0, TableChange::Remove("c"), &text).await?;
        }
        (Kind::DropColumn, false) => add_column(actor).await?,
        _ => {}
    }
    for _ in 0..6 {
        actor.write(0).await?;
    }
    Ok(())
}

const SHAPE: Shape = Shape {
    has_rows: true,
    is_descending: true,
    grace_s: LONG_GRACE_S,
};

async fn add_column(actor: &mut Actor) -> Result<(), Stop> {
    let column = Column::new("c", actor.world.borrow_mut().number(), false);
    let text = format!("ALTER TABLE {KEYSPACE}.t0 ADD c {}", column.kind.name());
    actor.make(0, TableChange::Add(column), &text).await
}

async fn change(actor: &mut Actor, kind: Kind) -> Result<(), Stop> {
    let name = format!("{KEYSPACE}.t0");
    match kind {
        Kind::CreateTable => {
            let (change, text) = actor.create(&name, SHAPE);
            actor.make(0, change, &text).await
        }
        Kind::AddColumn => add_column(actor).await,
        Kind::DropColumn => {
            let text = format!("ALTER TABLE {name} DROP c");
            actor.make(0, TableChange::Remove("c"), &text).await
        }
        Kind::Truncate => {
            actor
                .make(0, TableChange::Truncate, &format!("TRUNCATE {name}"))
                .await
        }
        Kind::DropTable => {
            actor
                .make(0, TableChange::Drop, &format!("DROP TABLE {name}"))
                .await
        }
        Kind::Type => actor.step_type(0).await,
        Kind::Keyspace => actor.step_keyspace().await,
    }
}

/// One machine; at each turn the change is cut one step later than before, until it is over before the cut.
fn cut_at_every_step(kind: Kind, seed: u64) {
    run(seed, async {
        let mut machine = Machine::new(seed);
        let world: Rc<RefCell<World>> = Rc::default();
        let mut rng = SeededRng::new(seed).fork("cuts");
        let mut is_first = true;
        let mut whole = 0;
        for step in 0..STEPS_MAX {
            if step >= STEPS && whole > 0 {
                break;
            }
            let shards = u32::try_from(1 + rng.below(3)).unwrap();
            let describe = |why: String| panic!("{kind:?} cut at step {step}, seed {seed}: {why}");
            let node = match machine.boot(shards).await {
                Ok(node) => node,
                Err(error) => return describe(error.to_string()),
            };
            let mut actor = actor(&world, &node, 0, seed ^ step).await;
            if is_first {
                make_keyspace(&mut actor).await;
                is_first = false;
            }
            let verified = async {
                verify_schema(&mut actor).await?;
                verify_group0_log(&mut actor, machine.options.group0.log_retention).await?;
                verify_rows(&mut actor).await?;
                prepare(&mut actor, kind).await
            };
            if let Err(stop) = verified.await {
                return describe(text(stop));
            }
            let files = machine.sim.files.clone();
            files.go_down_after(step);
            actor.faults = Faults::Planned;
            match change(&mut actor, kind).await {
                Ok(()) => whole += 1,
                Err(Stop::Down) => {}
                Err(stop) => return describe(text(stop)),
            }
            drop(actor);
            let power = rng.next_u64();
            let how = if rng.one_in(3) {
                Crash::Process
            } else {
                Crash::Power { seed: power }
            };
            let now = node.shared.env.clock.expiry_seconds();
            machine.crash(Some(node), how, power).await;
            world.borrow_mut().node_down(now.0);
        }
        assert!(whole > 0, "{STEPS_MAX} steps were not enough for {kind:?}");
        let coverage = world.borrow().coverage;
        let cut = coverage.changes_not_made;
        assert!(
            cut > 0 || kind == Kind::Truncate,
            "{kind:?} was never cut: {coverage:?}"
        );
    });
}

#[test]
fn creating_a_table_may_be_cut_at_any_step() {
    cut_at_every_step(Kind::CreateTable, 1);
}

#[test]
fn adding_a_column_may_be_cut_at_any_step() {
    cut_at_every_step(Kind::AddColumn, 2);
}

#[test]
fn dropping_a_column_may_be_cut_at_any_step() {
    cut_at_every_step(Kind::DropColumn, 3);
}

#[test]
fn emptying_a_table_may_be_cut_at_any_step() {
    cut_at_every_step(Kind::Truncate, 4);
}

#[test]
fn dropping_a_table_may_be_cut_at_any_step() {
    cut_at_every_step(Kind::DropTable, 5);
}

#[test]
fn changing_a_type_may_be_cut_at_any_step() {
    cut_at_every_step(Kind::Type, 6);
}

#[test]
fn changing_a_keyspace_may_be_cut_at_any_step() {
    cut_at_every_step(Kind::Keyspace, 7);
}

/// What goes wrong while a change is made, and not for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TransientFault {
    /// A sync fails, after so many others.
    Sync(u64),
    /// Neither files nor engine get more room, with a log that so many changes have filled.
    Full(u64),
}

/// Makes changes under a transient fault. One that is refused must not come back, not with what is written afterwards and not with the
/// next start; one without an answer is made or not made, but the node has ended.
fn change_with_fault(kind: Kind, seed: u64, troubles: &[TransientFault]) {
    run(seed, async {
        let mut machine = Machine::new(seed);
        let world: Rc<RefCell<World>> = Rc::default();
        let mut without = 0;
        for (round, transient_fault) in troubles.iter().enumerate() {
            let describe = |stop| {
                panic!(
                    "{kind:?} with {transient_fault:?}, seed {seed}: {}",
                    text(stop)
                )
            };
            let node = match machine.boot(2).await {
                Ok(node) => node,
                Err(error) => panic!("{kind:?} before {transient_fault:?}, seed {seed}: {error}"),
            };
            let mut actor = actor(&world, &node, 0, seed ^ round as u64).await;
            if round == 0 {
                make_keyspace(&mut actor).await;
            }
            let prepared = async {
                verify_schema(&mut actor).await?;
                verify_rows(&mut actor).await?;
                prepare(&mut actor, kind).await
            };
            prepared.await.unwrap_or_else(describe);
            let files = machine.sim.files.clone();
            match *transient_fault {
                TransientFault::Sync(skip) => {
                    files.inject(Fault::Sync(None, SyncFault::Fail), skip)
                }
                TransientFault::Full(changes) => {
                    for _ in 0..changes {
                        actor.step_comment().await.unwrap_or_else(describe);
                    }
                    files.set_quota(Some(files.used()));
                    machine.disk.refuse_writes(Some(EngineFault::NoSpace));
                }
            }
            actor.faults = Faults::Errors;
            match change(&mut actor, kind).await {
                Ok(()) => {}
                Err(Stop::Down | Stop::Unknown(_)) => without += 1,
                Err(stop) => describe(stop),
            }
            files.set_quota(None);
            machine.disk.refuse_writes(None);
            if !node.shared.env.fail_stop.is_ended() {
                tokio::time::sleep(Duration::from_secs(2)).await;
                for _ in 0..4 {
                    match (actor.write(0).await, transient_fault) {
                        (Ok(()), _) => {}
                        // The sync that fails is that of a row.
                        (Err(Stop::Down | Stop::Unknown(_)), TransientFault::Sync(_)) => break,
                        (Err(stop), _) => describe(stop),
                    }
                }
            }
            drop(actor);
            let now = node.shared.env.clock.expiry_seconds();
            machine.crash(Some(node), Crash::Process, seed).await;
            world.borrow_mut().node_down(now.0);
        }
        assert!(without > 0, "{kind:?} was always made");
    });
}

#[rstest]
#[case::create_table(Kind::CreateTable, 0)]
#[case::add_column(Kind::AddColumn, 1)]
#[case::drop_column(Kind::DropColumn, 2)]
#[case::truncate(Kind::Truncate, 3)]
#[case::drop_table(Kind::DropTable, 4)]
#[case::user_type(Kind::Type, 5)]
#[case::keyspace(Kind::Keyspace, 6)]
fn a_change_whose_sync_fails_ends_the_node_and_one_that_a_full_disk_refuses_is_never_made(
    #[case] kind: Kind,
    #[case] seed: u64,
) {
    let failed_syncs = Vec::from_iter((0..4).map(TransientFault::Sync));
    change_with_fault(kind, 10 + seed, &failed_syncs);
    let full_disks = Vec::from_iter((0..6).map(TransientFault::Full));
    change_with_fault(kind, 20 + seed, &full_disks);
}

/// The wall clock of the machine is set back by an hour while the node is down, again and again.
/// What the node writes then must still come after what it has written before.
#[test]
fn a_clock_that_was_set_back_takes_no_change_back() {
    run(8, async {
        let mut machine = Machine::new(8);
        let world: Rc<RefCell<World>> = Rc::default();
        for run_index in 0..6_usize {
            let node = machine.boot(2).await.unwrap();
            let mut actor = actor(&world, &node, run_index, 8).await;
            if run_index == 0 {
                make_keyspace(&mut actor).await;
            }
            assert_eq!(verify_schema(&mut actor).await.map_err(text), Ok(()));
            assert_eq!(actor.step_type(0).await.map_err(text), Ok(()));
            assert_eq!(actor.step_keyspace().await.map_err(text), Ok(()));
            drop(actor);
            machine.crash(Some(node), Crash::Process, 8).await;
            machine.sim.clock.jump_wall_micros(-3_600_000_000);
        }
    });
}

/// Asks the same of the node through as many connections as there are texts, at once; who was answered with OK.
async fn at_once(
    world: &Rc<RefCell<World>>,
    node: &Node,
    texts: &[String],
) -> Vec<Result<(), ErrorCode>> {
    let results = Rc::new(RefCell::new(vec![Ok(()); texts.len()]));
    let clients = TaskGroup::new("clients");
    for (place, text) in texts.iter().enumerate() {
        let mut actor = actor(world, node, place, 0).await;
        let (text, results) = (text.clone(), Rc::clone(&results));
        clients
            .spawn(format!("client {place}"), async move {
                let response = actor.request(&text, &one()).await;
                let Ok(response) = response else {
                    panic!("{text} has no answer");
                };
                // A client that has an answer finds the change on every shard.
                results.borrow_mut()[place] = response.map(drop).map_err(|(code, _)| code);
            })
            .unwrap();
    }
    while !clients.running().is_empty() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let panicked = tokio::time::timeout(Duration::ZERO, clients.panicked()).await;
    assert!(panicked.is_err(), "{panicked:?}");
    results.take()
}

fn rejections(responses: &[Result<(), ErrorCode>], code: ErrorCode) -> usize {
    responses
        .iter()
        .filter(|response| **response == Err(code))
        .count()
}

#[test]
fn changes_of_many_connections_are_one_after_another() {
    for seed in crate::seeds(6) {
        run(seed, async {
            let mut machine = Machine::new(seed);
            let world: Rc<RefCell<World>> = Rc::default();
            let node = machine.boot(3).await.unwrap();
            let mut first = actor(&world, &node, 0, 0).await;
            make_keyspace(&mut first).await;

            // The same table: one wins.
            let create = format!("CREATE TABLE {KEYSPACE}.race (pk int PRIMARY KEY, v int)");
            let responses = at_once(&world, &node, &vec![create; 7]).await;
            assert_eq!(
                rejections(&responses, ErrorCode::AlreadyExists),
                6,
                "{responses:?}"
            );

            // Different columns: all are there. The same column: one wins.
            let add = |name: String| format!("ALTER TABLE {KEYSPACE}.race ADD {name} int");
            let texts: Vec<String> = (0..8).map(|place| add(format!("c{place}"))).collect();
            assert_eq!(at_once(&world, &node, &texts).await, vec![Ok(()); 8]);
            let responses = at_once(&world, &node, &vec![add("d".to_owned()); 5]).await;
            assert_eq!(
                rejections(&responses, ErrorCode::Invalid),
                4,
                "{responses:?}"
            );

            // One drops while others write: every write is made or refused, and nobody gets anything else.
            let mut texts = vec![format!("DROP TABLE {KEYSPACE}.race")];
            texts.extend((0..6).map(|pk| {
                format!("INSERT INTO {KEYSPACE}.race (pk, v, c0, d) VALUES ({pk}, 1, 1, 1)")
            }));
            let responses = at_once(&world, &node, &texts).await;
            assert_eq!(responses[0], Ok(()));
            let refused = rejections(&responses, ErrorCode::Invalid);
            assert_eq!(
                refused + responses.iter().filter(|response| response.is_ok()).count(),
                7
            );

            // A keyspace goes while tables are made in it: it is gone with all of them.
            let make = format!(
                "CREATE KEYSPACE {TRANSIENT_KEYSPACE} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}}"
            );
            assert_eq!(at_once(&world, &node, &[make]).await, [Ok(())]);
            let mut texts: Vec<String> = (0..5)
                .map(|table| {
                    format!("CREATE TABLE {TRANSIENT_KEYSPACE}.g{table} (pk int PRIMARY KEY)")
                })
                .collect();
            texts.insert(2, format!("DROP KEYSPACE {TRANSIENT_KEYSPACE}"));
            let responses = at_once(&world, &node, &texts).await;
            assert_eq!(responses[2], Ok(()), "{responses:?}");
            for shard in 0..3 {
                let mut actor = actor(&world, &node, shard, 0).await;
                assert_eq!(verify_schema(&mut actor).await.map_err(text), Ok(()));
            }
        });
    }
}
