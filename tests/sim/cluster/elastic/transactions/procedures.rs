//! What an operator learns of transactions that are blocked, or that lose a table or a majority.

use cql_types::Consistency::{One, Quorum};
use messina_sim::tablets::token;
use node_env::InjectedBugs;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::recovery::{give_up, recover_tablets};
use super::{Bank, Member, RESOLVE, SECOND, select, set, transaction};
use crate::machine::run;

fn blocked(member: &Member) -> u64 {
    member
        .node
        .shared
        .strong
        .transactions()
        .blocked_partitions()
}

/// Whether a node lists a transaction that has ended with an outcome and a cause.
fn has_ended(member: &Member, expected: (&str, &str)) -> bool {
    let reports = member.node.shared.strong.transactions().reports();
    reports
        .iter()
        .any(|one| one.has_ended && (one.outcome(), one.cause()) == expected)
}

#[test]
fn a_lost_majority_blocks_partitions_and_its_recovery_names_their_transactions() {
    run(1, async {
        let mut bank = Bank::new(InjectedBugs::NONE).await;
        bank.transfer_unresolved().await;
        sleep(SECOND / 2).await;
        assert_eq!(blocked(bank.node(1)), 0);
        give_up(&mut bank.cluster, [2, 3]).await;
        sleep(SECOND).await;
        let survivor = bank.node(1);
        assert_eq!(blocked(survivor), 2);
        recover_tablets(survivor).await;
        sleep(3 * SECOND).await;
        assert_eq!(blocked(survivor), 0);
        assert!(has_ended(survivor, ("committed", "lost_replicas")));
        let reports = survivor.node.shared.strong.transactions().reports();
        for key in [bank.from, bank.to] {
            let mut partitions = reports.iter().flat_map(|one| &one.partitions);
            assert!(
                partitions.any(|one| one.token == token(&survivor.state(), key)
                    && one.key == key.to_be_bytes())
            );
        }
    });
}

#[test]
fn a_drop_waits_for_prepared_transactions_and_reports_those_that_stay() {
    for (seconds, gives_up) in [(2, false), (13, true)] {
        run(1, async {
            let bank = Bank::new(InjectedBugs::NONE).await;
            let node = bank.node(3);
            node.run(One, "CREATE TABLE k.u (p int PRIMARY KEY)").await;
            sleep(2 * SECOND).await;
            bank.inject_all(RESOLVE, Action::Fail);
            let write = |key| {
                transaction(&format!(
                    "{}; INSERT INTO k.u (p) VALUES ({key});",
                    set(key, 7)
                ))
            };
            node.run(Quorum, &write(bank.from)).await;
            let meanwhile = async {
                sleep(SECOND / 2).await;
                let wait = async {
                    sleep(seconds * SECOND).await;
                    assert_eq!(node.state().schema.table("k", "u").is_none(), gives_up);
                    bank.end_injections();
                };
                let refused = write(bank.to);
                tokio::join!(node.request(Quorum, &refused), wait)
                    .0
                    .unwrap_err();
            };
            let (warnings, ()) = tokio::join!(node.warnings("DROP TABLE k.u"), meanwhile);
            assert_eq!(warnings.contains("nodetool transactions"), gives_up);
            sleep(5 * SECOND).await;
            assert_eq!(has_ended(node, ("committed", "dropped_table")), gives_up);
            assert_eq!(node.run(Quorum, &select(bank.from)).await, [7]);
            assert_eq!(node.run(Quorum, &select(bank.to)).await, [20]);
        });
    }
}
