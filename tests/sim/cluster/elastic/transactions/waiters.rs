//! The limit on the requests that wait for the locks of a tablet.

use cql_protocol::ErrorCode;
use cql_types::Consistency::Quorum;
use futures_util::future::{join, join_all};
use node_env::InjectedBugs;

use super::super::strong::{answer, strong_with};
use super::super::{SECOND, until};
use super::{AFTER, Bank, select, set, transaction, transfer};
use crate::machine::run;

const WAITING_MAX: u64 = 2_048;

#[test]
fn a_blocked_partition_leaves_room_for_the_others_of_its_tablet() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 3, 1).await;
        cluster.stop_balancer().await;
        let bank = Bank::open(cluster, 0, 1).await;
        bank.set_timeout(60 * SECOND);
        bank.transfer_unresolved().await;
        let (node, blocked) = (bank.node(3), set(0, 7));
        let waiters = join_all((0..WAITING_MAX).map(|_| node.run(Quorum, &blocked)));
        let others = async {
            until("the queue is full", || {
                let members = bank.cluster.members.iter();
                let waits = members.map(|one| one.node.shared.strong.counters().lock_waits.get());
                waits.sum::<u64>() == WAITING_MAX
            })
            .await;
            // Partition 1 is blocked too, and the limit is that of the tablet.
            for statement in [set(0, 8), set(1, 8), transfer(0, 2)] {
                let response = answer(node, &statement).await;
                assert_eq!(response, Err(Some(ErrorCode::Overloaded)), "{statement}");
            }
            let decrement = transaction("UPDATE k.t SET v -= 1 WHERE p = 3;");
            for statement in [set(3, 30), decrement] {
                node.run(Quorum, &statement).await;
            }
            assert_eq!(node.run(Quorum, &select(3)).await, [29]);
            bank.end_injections();
        };
        join(waiters, others).await;
        assert_eq!(bank.balances().await, [7, AFTER[1]]);
        // Requests can wait again.
        for response in join_all((0..3).map(|_| bank.transfer())).await {
            response.unwrap();
        }
    });
}
