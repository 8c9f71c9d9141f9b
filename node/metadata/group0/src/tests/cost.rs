//! The work of a command does not grow with the tablets or tables beside those that it changes.
//!
//! Work is counted as bytes allocated: reading a row, copying a tablet and copying a map all
//! allocate.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::Arc;

use cql_schema::{Change, PropertyValue};
use cql_types::{ShardId, Token};
use node_cluster::{ClusterFeature, ClusterState, TabletReplica};

use super::scripts::{Machine, VERSIONS, create_keyspace, create_table, drop_table};
use crate::event::Effect;
use crate::request::ChangeKind;
use crate::versions::Versions;
use crate::{Author, TabletMove};

thread_local! {
    static ALLOCATED: Cell<usize> = const { Cell::new(0) };
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

#[expect(
    unsafe_code,
    reason = "an allocator cannot be counted without being one; it only hands on to another"
)]
// SAFETY: every call is handed on unchanged to another allocator, which keeps the contract.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get().wrapping_add(layout.size()));
        // SAFETY: the caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the same contract.
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// A node alone with two shards, all features and a keyspace `k`.
struct Node {
    machine: Machine,
    state: Option<Arc<ClusterState>>,
}

impl Node {
    fn new() -> Self {
        let versions = Versions {
            features: ClusterFeature::NAMES,
            ..VERSIONS
        };
        let mut node = Self {
            machine: Machine::with_versions(versions),
            state: None,
        };
        let effects = node.machine.start(2, 10 << 20, u64::MAX / 2);
        node.run(effects);
        node.cost_of(ChangeKind::UpdateNode(versions));
        node.cost_of_schema(create_keyspace("k"));
        node
    }

    fn state(&self) -> &ClusterState {
        self.state.as_ref().unwrap()
    }

    fn run(&mut self, effects: Vec<Effect>) {
        let mut effects = VecDeque::from(effects);
        while let Some(effect) = effects.pop_front() {
            if let Effect::Publish { state, .. } = &effect {
                // A node of a cluster sends it to the others.
                std::hint::black_box(state.system_cache.group0_digest());
                self.state = Some(Arc::clone(state));
            }
            effects.extend(self.machine.carry_out(effect));
        }
    }

    fn cost_of(&mut self, kind: ChangeKind) -> usize {
        let before = ALLOCATED.get();
        let event = self.machine.ask(kind, "a change");
        let effects = self.machine.step(event);
        self.run(effects);
        ALLOCATED.get() - before
    }

    fn cost_of_schema(&mut self, change: Change) -> usize {
        self.cost_of(ChangeKind::Schema(Box::new(change), Author::default()))
    }
}

/// The cost of a move in a table with so many tablets, once another has gone before.
fn cost_of_move(tablets: usize) -> usize {
    let (mut node, mut change) = (Node::new(), create_table("k.t", "int"));
    if let Change::CreateTable(table) = &mut change {
        let count = vec![("min_tablet_count".to_owned(), tablets.to_string())];
        table.properties = vec![("tablets".to_owned(), PropertyValue::Map(count))];
    }
    node.cost_of_schema(change);
    assert_eq!(node.state().tablets.count(), tablets);
    let (table, host) = (
        node.state().schema.table("k", "t").unwrap().id,
        node.state().local.host_id,
    );
    let [_, cost] = [[0, 1], [1, 0]].map(|shards| {
        let [from, to] = shards.map(|shard| TabletReplica {
            host,
            shard: ShardId(shard),
        });
        let cost = node.cost_of(ChangeKind::MoveTablet(TabletMove {
            table,
            token: Token::MIN,
            from,
            to,
            force: false,
        }));
        assert_eq!(node.state().owner(table, Token::MIN), Some(to.shard));
        cost
    });
    cost
}

#[test]
fn a_move_among_16384_tablets_costs_at_most_twice_as_much_as_among_16() {
    // With 16 tablets, a debug build also reads everything to compare it. With 1,024 it does not.
    let [few, some, many] = [16, 1_024, 16_384].map(cost_of_move);
    assert!(many <= 2 * few.min(some), "{few}, {some} and {many} bytes");
}

#[test]
fn a_table_is_created_and_dropped_among_many_at_the_cost_among_few() {
    let (mut node, mut tables) = (Node::new(), 0);
    let [few, many] = [40, 240].map(|count| {
        while tables < count {
            node.cost_of_schema(create_table(&format!("k.t{tables}"), "int"));
            tables += 1;
        }
        assert_eq!(node.state().tablets.count(), 16 * count);
        node.cost_of_schema(create_table("k.new", "int")) + node.cost_of_schema(drop_table("k.new"))
    });
    assert!(2 * many <= 3 * few, "{few} and {many} bytes");
}
