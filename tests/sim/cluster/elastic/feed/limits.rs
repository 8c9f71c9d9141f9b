//! Writes and options at the limits of CDC.

use cql_protocol::ErrorCode;
use cql_types::Consistency::Quorum;
use messina_sim::changes::Operation;
use node_env::Deadline;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::SECOND;
use super::super::strong::{answer, too_many_deletes};
use super::{DEFAULT, DISABLED, ENABLED, Reader, Setup, alter, insert, page, write};
use crate::machine::run;

const ALONE: Setup = Setup {
    nodes: 1,
    factor: 1,
    is_strong: true,
    ..DEFAULT
};

fn large_batch() -> String {
    format!(
        "BEGIN BATCH {}; {} APPLY BATCH",
        insert(1),
        too_many_deletes()
    )
}

#[test]
fn a_batch_above_the_limits_of_a_transaction_is_refused() {
    run(1, async {
        let cluster = ALONE.start().await;
        let node = cluster.node(1);
        assert_eq!(
            answer(node, &large_batch()).await,
            Err(Some(ErrorCode::Invalid))
        );
        assert!(node.run(Quorum, "SELECT p FROM k.t").await.is_empty());
    });
}

#[test]
fn a_single_node_replays_and_captures_a_batch_from_before_cdc() {
    run(1, async {
        let cluster = Setup {
            cdc: DISABLED,
            ..ALONE
        }
        .start()
        .await;
        let node = cluster.node(1);
        node.inject("batch_logged", Action::Fail);
        answer(node, &large_batch()).await.unwrap_err();
        node.end_injections();
        alter(node, ENABLED).await;
        let mut reader = Reader::from_now(node).await;
        sleep(130 * SECOND).await;
        assert_eq!(node.run(Quorum, "SELECT p FROM k.t").await, [1]);
        // A replay replaces each row that it changes.
        let rows = reader.rows(node).await;
        let changes = Vec::from_iter(rows.iter().map(|row| (row.operation, row.key.0)));
        assert_eq!(changes, [(Operation::RowDelete, 1), (Operation::Insert, 1)]);
    });
}

#[test]
fn a_feed_works_with_a_ttl_below_its_lag() {
    run(1, async {
        let cdc = "'enabled': true, 'ttl': 3";
        let cluster = Setup {
            is_strong: false,
            cdc,
            ..ALONE
        }
        .start()
        .await;
        write(cluster.node(1), 1).await;
        assert_eq!(Reader::default().keys(cluster.node(1)).await, [1]);
    });
}

#[test]
fn a_position_within_the_oldest_change_lasts_as_long_as_that_change() {
    run(1, async {
        let cdc = "'enabled': true, 'postimage': true";
        let cluster = Setup { cdc, ..ALONE }.start().await;
        let node = cluster.node(1);
        write(node, 1).await;
        let (_, position) = page(node, "0x").await.unwrap().rows.remove(0);
        sleep(70 * SECOND).await;
        assert_eq!(Reader(position).keys(node).await, [1, 1]);
    });
}

#[test]
fn a_long_poll_ends_with_a_schema_change_or_a_truncation() {
    run(1, async {
        let cluster = ALONE.start().await;
        let node = cluster.node(1);
        for statement in ["ALTER TABLE k.t ADD added int", "TRUNCATE k.t"] {
            let after = format!("{} USING TIMEOUT 1h", Reader::from_now(node).await.0);
            let polling = Deadline::after(20 * SECOND).run(page(node, &after));
            let (response, _) = tokio::join!(polling, async {
                sleep(SECOND).await;
                node.run(Quorum, statement).await
            });
            assert!(matches!(response, Ok(Ok(_))), "{statement}");
        }
    });
}
