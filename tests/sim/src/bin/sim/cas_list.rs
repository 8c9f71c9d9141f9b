//! Conditional appends to a list: each is applied once at most, as its client was told, and in the order of real time.

use std::cell::RefCell;

use cql_types::Consistency::{self, Quorum, Serial};
use node_env::{Rng as _, SeededRng};

use crate::scenario::Workload;
use crate::update::{self, Outcome, Ticks, burst, commit_level};
use crate::world::{Variant, World, ints};

/// Its element is the tick at which it began.
#[derive(Debug)]
struct Append {
    began: i32,
    ended: i32,
    outcome: Outcome,
    /// Whether a majority has acknowledged its commit.
    is_on_quorum: bool,
}

#[derive(Debug)]
struct Read {
    began: i32,
    ended: i32,
    elements: Vec<i32>,
}

#[derive(Default)]
struct List {
    appends: RefCell<Vec<Append>>,
    reads: RefCell<Vec<Read>>,
}

impl List {
    /// The last read came after everything else.
    fn check(&self, reads_settle_writes: bool) {
        let (appends, reads) = (self.appends.take(), self.reads.take());
        let whole = &reads.last().unwrap().elements;
        let mut known = 0;
        for append in &appends {
            let count = whole
                .iter()
                .filter(|element| **element == append.began)
                .count();
            let allowed = match append.outcome {
                Outcome::Applied => 1..=1,
                Outcome::Unknown => 0..=1,
                Outcome::Failed => 0..=0,
                Outcome::NotApplied(_) => panic!("the condition of {append:?} always holds"),
            };
            assert!(
                allowed.contains(&count),
                "{append:?} is {count} times in {whole:?}"
            );
            known += count;
            let Some(place) = whole.iter().position(|element| *element == append.began) else {
                continue;
            };
            assert!(
                append.outcome == Outcome::Unknown
                    || whole[..place].iter().all(|began| *began < append.ended),
                "{append:?} comes after a later append in {whole:?}"
            );
            if append.outcome == Outcome::Unknown && !reads_settle_writes {
                continue;
            }
            for read in reads.iter().filter(|read| read.began > append.ended) {
                assert!(read.elements.len() > place, "{read:?} misses {append:?}");
            }
        }
        assert_eq!(
            known,
            whole.len(),
            "{whole:?} has elements that were never appended"
        );
        for read in &reads {
            assert!(
                whole.starts_with(&read.elements),
                "{read:?} became {whole:?}"
            );
            for earlier in reads.iter().filter(|earlier| earlier.ended < read.began) {
                assert!(
                    earlier.elements.len() <= read.elements.len(),
                    "{read:?} came after {earlier:?}"
                );
            }
        }
    }
}

#[derive(Default)]
pub(crate) struct CasLists {
    lists: [List; 2],
    ticks: Ticks,
}

async fn elements(world: &World, node: usize, level: Consistency, key: usize) -> Option<Vec<i32>> {
    let select = format!("SELECT l FROM k.t WHERE p = {key}");
    let list = world.request(node, level, &select).await.ok()?;
    // A count, and a length before each element.
    let elements = list.iter().flat_map(|list| list[4..].chunks(8));
    Some(ints(
        elements.map(|element| element[4..].to_vec()).collect(),
    ))
}

impl CasLists {
    async fn read(&self, world: &World, node: usize, key: usize) -> bool {
        let began = self.ticks.next();
        let Some(elements) = elements(world, node, Serial, key).await else {
            return false;
        };
        let ended = self.ticks.next();
        self.lists[key].reads.borrow_mut().push(Read {
            began,
            ended,
            elements,
        });
        true
    }

    async fn read_quorum(&self, world: &World, node: usize, key: usize) {
        let began = self.ticks.next();
        let Some(elements) = elements(world, node, Quorum, key).await else {
            return;
        };
        for append in self.lists[key].appends.borrow().iter() {
            assert!(
                !append.is_on_quorum || append.ended > began || elements.contains(&append.began),
                "a QUORUM read misses {append:?}: {elements:?}"
            );
        }
    }

    async fn append(&self, world: &World, node: usize, key: usize, level: Consistency) -> bool {
        let began = self.ticks.next();
        let append = format!("UPDATE k.t SET l = l + [{began}] WHERE p = {key} IF v = null");
        let response = world.request(node, level, &append).await;
        let is_ok = response.is_ok();
        self.lists[key].appends.borrow_mut().push(Append {
            began,
            ended: self.ticks.next(),
            outcome: Outcome::of(response),
            is_on_quorum: is_ok && level == Quorum,
        });
        is_ok
    }
}

impl Workload for CasLists {
    const COLUMNS: Option<&str> = Some("p int PRIMARY KEY, v int, l list<int>");

    fn variant(seed: u64) -> Variant {
        update::variant(seed)
    }

    async fn inject_fault(&self, kind: &str, world: &World, rng: &mut SeededRng) {
        update::inject_fault(kind, world, rng).await;
    }

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let key = rng.index(self.lists.len());
        burst(world, node, rng, async |node, rng| match rng.below(8) {
            0 => self.read_quorum(world, node, key).await,
            1 | 2 => _ = self.read(world, node, key).await,
            _ => _ = self.append(world, node, key, commit_level(rng)).await,
        })
        .await;
    }

    async fn check(&self, world: &World) {
        for (key, list) in self.lists.iter().enumerate() {
            assert!(
                self.append(world, 0, key, Quorum).await,
                "writes did not resume"
            );
            assert!(self.read(world, 1, key).await, "reads did not resume");
            list.check(update::reads_settle_writes(world));
        }
    }
}
