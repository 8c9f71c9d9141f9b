//! What was written at QUORUM is read at QUORUM, by everybody and from then on, while the network breaks and nodes die.
//!
//! Each row is a register with a value that grows: a write names its own time. A read must give the newest value that was
//! acknowledged before it began, or a newer one that somebody has tried to write; and what one reader has seen, no later
//! reader may miss.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use cql_types::Consistency;
use messina_tests::client::{Answer, ClientError};
use node_env::{Deadline, Rng as _, SeededRng, TaskGroup};

use super::{HEALING, Member, cluster_of, disturb, mend, nodes_of};
use crate::machine::{Client, run};

/// Registers of a story.
const REGISTERS: usize = 4;

/// Clients that write and read them.
const CLIENTS: u8 = 4;

/// Things that go wrong in a story.
const FAULTS: u32 = 10;

/// After this time a client gives up and connects with another node.
const PATIENCE: Duration = Duration::from_secs(12);

/// A row whose value grows.
#[derive(Default)]
struct Register {
    /// Everything that somebody has tried to write.
    tried: BTreeSet<i64>,
    /// The newest value that must be seen from now on.
    known: i64,
}

/// What clients have done and seen.
#[derive(Default)]
struct World {
    registers: [Register; REGISTERS],
    /// The largest value so far.
    last: i64,
    acknowledged: usize,
    answered: usize,
    /// Ways to the nodes that run.
    nodes: Vec<Rc<dyn Fn() -> Dial>>,
}

type Dial = std::pin::Pin<Box<dyn Future<Output = Result<Client, ClientError>>>>;

/// Runs a statement at a level.
async fn ask(
    client: &mut Client,
    statement: &str,
    level: Consistency,
) -> Result<Answer, ClientError> {
    let parameters = cql_protocol::OutgoingParameters::new(level);
    client.query_with(statement, &parameters).await
}

/// The value of a register; 0 if nobody has written it.
async fn read(
    client: &mut Client,
    register: usize,
    level: Consistency,
) -> Result<i64, ClientError> {
    let select = format!("SELECT v FROM k.registers WHERE p = {register}");
    let answer = ask(client, &select, level).await?;
    let cells = answer.cells();
    let value = cells.first().and_then(|row| row.first()?.clone());
    Ok(value.map_or(0, |bytes| i64::from_be_bytes(bytes.try_into().unwrap())))
}

/// One act of a client.
async fn act(
    world: &RefCell<World>,
    client: &mut Client,
    chance: &mut SeededRng,
) -> Result<(), ClientError> {
    let register = chance.index(REGISTERS);
    if chance.one_in(2) {
        let value = {
            let mut world = world.borrow_mut();
            world.last += 1;
            let value = world.last;
            world.registers[register].tried.insert(value);
            value
        };
        let insert = format!(
            "INSERT INTO k.registers (p, v) VALUES ({register}, {value}) USING TIMESTAMP {value}"
        );
        ask(client, &insert, Consistency::Quorum).await?;
        let mut world = world.borrow_mut();
        let known = &mut world.registers[register].known;
        *known = (*known).max(value);
        world.acknowledged += 1;
        return Ok(());
    }
    let least = world.borrow().registers[register].known;
    let value = read(client, register, Consistency::Quorum).await?;
    let mut world = world.borrow_mut();
    let Register { tried, known } = &mut world.registers[register];
    assert!(
        value >= least,
        "register {register} had {least}, and a later read gives {value}"
    );
    assert!(value == 0 || tried.contains(&value), "nobody wrote {value}");
    *known = (*known).max(value);
    world.answered += 1;
    Ok(())
}

/// A client that goes from node to node.
async fn live(world: Rc<RefCell<World>>, mut chance: SeededRng) {
    loop {
        let dial = {
            let world = world.borrow();
            let node = chance.index(world.nodes.len());
            world.nodes.get(node).cloned()
        };
        let Some(dial) = dial else {
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let Ok(Ok(mut client)) = Deadline::after(PATIENCE).run(dial()).await else {
            continue;
        };
        for _ in 0..20 {
            let acted = act(&world, &mut client, &mut chance);
            if !matches!(Deadline::after(PATIENCE).run(acted).await, Ok(Ok(()))) {
                // UNAVAILABLE takes no time, and nothing would ever heal.
                tokio::time::sleep(Duration::from_millis(100)).await;
                break;
            }
            tokio::time::sleep(Duration::from_millis(chance.below(500))).await;
        }
    }
}

fn ways(members: &[Rc<Member>]) -> Vec<Rc<dyn Fn() -> Dial>> {
    let way = |member: &Rc<Member>| {
        let member = Rc::downgrade(member);
        let dial = move || {
            let member = member.clone();
            let connecting = async move {
                match member.upgrade() {
                    Some(member) => member.node.connect(0).await,
                    None => std::future::pending().await,
                }
            };
            Box::pin(connecting) as Dial
        };
        Rc::new(dial) as Rc<dyn Fn() -> Dial>
    };
    members.iter().map(way).collect()
}

/// Plays the story of a seed; gives how much was acknowledged and read.
async fn play(seed: u64) -> (usize, usize) {
    let mut chance = SeededRng::new(seed).fork("registers");
    let (network, members) = cluster_of(
        nodes_of(seed),
        seed,
        &["CREATE TABLE k.registers (p int PRIMARY KEY, v bigint)"],
    )
    .await;
    let mut members: Vec<Rc<Member>> = members.into_iter().map(Rc::new).collect();
    let world = Rc::new(RefCell::new(World::default()));
    let clients = TaskGroup::new("clients");
    world.borrow_mut().nodes = ways(&members);
    for number in 0..CLIENTS {
        let chance = chance.fork(&format!("client {number}"));
        clients
            .spawn("client", live(Rc::clone(&world), chance))
            .unwrap();
    }
    for _ in 0..FAULTS {
        tokio::time::sleep(Duration::from_millis(chance.below(3_000))).await;
        if chance.one_in(3) {
            world.borrow_mut().nodes.clear();
            let member = members.remove(chance.index(members.len()));
            // A client may be about to connect.
            while Rc::strong_count(&member) > 1 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            world.borrow_mut().nodes = ways(&members);
            let member = Rc::into_inner(member).unwrap();
            members.push(Rc::new(member.crash_and_start(&mut chance).await));
            world.borrow_mut().nodes = ways(&members);
        } else {
            disturb(&network, nodes_of(seed), &mut chance);
        }
        if chance.one_in(2) {
            mend(&network);
        }
    }
    mend(&network);
    tokio::time::sleep(HEALING).await;
    if let Ok(panic) = Deadline::after(Duration::ZERO)
        .run(clients.panicked())
        .await
    {
        panic!("seed {seed}: {}", panic.text);
    }
    drop(clients);
    let known: Vec<i64> = {
        let world = world.borrow();
        world.registers.iter().map(|one| one.known).collect()
    };
    for member in &members {
        let mut client = member.node.connect(0).await.unwrap();
        for (number, known) in known.iter().enumerate() {
            let value = read(&mut client, number, Consistency::Quorum)
                .await
                .unwrap();
            assert!(
                value >= *known,
                "seed {seed}: register {number} lost {known}"
            );
        }
    }
    let world = world.borrow();
    (world.acknowledged, world.answered)
}

#[test]
fn what_a_quorum_has_is_never_lost() {
    let (mut acknowledged, mut answered) = (0, 0);
    for seed in crate::seeds(4) {
        let (written, read) = run(seed, play(seed));
        acknowledged += written;
        answered += read;
    }
    assert!(
        acknowledged > 100 && answered > 100,
        "{acknowledged} writes, {answered} reads"
    );
}
