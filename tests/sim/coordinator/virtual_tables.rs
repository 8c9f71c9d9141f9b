//! Reads of virtual tables, whose rows are made one read at a time.

use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use cql_mutation::{Partitions, ReadCommand};
use cql_types::{Consistency, PartitionKey, Seconds};
use messina_sim::machine::{Machine, Node};
use node_coordinator::{Coordinator, CoordinatorOptions, PendingRead};
use node_env::simulation::run;

fn coordinator(node: &Node) -> &Rc<Coordinator> {
    let shard = node.shards.first().unwrap();
    shard.service.executor.coordinator()
}

fn read(node: &Node, table: &str, partitions: Partitions) -> PendingRead {
    let state = coordinator(node).state();
    let table = Arc::clone(state.schema.table("system", table).unwrap());
    let command = ReadCommand::all_of(&table, partitions, Seconds(0));
    coordinator(node).read_async(state, table, command, Consistency::One.into())
}

fn everything() -> Partitions {
    Partitions::Range {
        start: Bound::Unbounded,
        end: Bound::Unbounded,
    }
}

#[test]
fn reads_of_virtual_tables_leave_users_their_memory() {
    run(async {
        let mut machine = Machine::new(1);
        let node = machine.boot(2).await.unwrap();
        let mut reads: Vec<PendingRead> = (0..100)
            .map(|_| read(&node, "config", everything()))
            .collect();
        let mut context = Context::from_waker(Waker::noop());
        for read in &mut reads {
            assert!(read.as_mut().poll(&mut context).is_pending());
        }
        let memory = coordinator(&node).read_memory();
        assert_eq!(memory.used_bytes(), 0);
        // Some give up, and the others have their turn.
        reads.truncate(50);
        for read in reads {
            assert!(read.await.unwrap().byte_count() > 0);
        }
        // The node reads its batch log at a start.
        assert!(memory.peak_bytes() < memory.limit_bytes() / 4);
    });
}

#[test]
fn the_time_of_scans_does_not_count_for_an_option_that_is_read_by_its_name() {
    run(async {
        let mut machine = Machine::new(1);
        let node = machine.boot(1).await.unwrap();
        let options = *node.shared.coordinator.load();
        node.shared.coordinator.publish(CoordinatorOptions {
            range_timeout: Duration::ZERO,
            ..options
        });
        read(&node, "config", everything()).await.unwrap_err();
        let name = PartitionKey::from_components(&[b"range_request_timeout_in_ms"]).unwrap();
        let found = read(&node, "config", Partitions::Keys(vec![name]));
        assert!(found.await.unwrap().byte_count() > 0);
    });
}
