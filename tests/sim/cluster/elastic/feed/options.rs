//! What readers get when an `ALTER` changes the content of the log.

use cql_types::Consistency::Quorum;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::SECOND;
use super::super::injected_bugs::assert_needed;
use super::injected_bugs::lagging_node;
use super::{DEFAULT, ENABLED, LOGGED_KEYS, Reader, Setup, alter};
use crate::machine::run;

const KEYS: &str = "'enabled': true, 'delta': 'keys'";
const GAP: &str = "The position is followed by a gap";

async fn set(member: &Member, key: i32, value: i32) {
    let update = format!("UPDATE k.t SET v = {value} WHERE p = {key} AND c = 0");
    member.run(Quorum, &update).await;
}

async fn values(reader: &mut Reader, member: &Member) -> Vec<Option<i32>> {
    let rows = reader.rows(member).await;
    Vec::from_iter(rows.iter().map(|row| row.values[0]))
}

#[rstest]
fn another_delta_is_a_gap_and_fewer_images_are_not(#[values(false, true)] is_strong: bool) {
    run(1, async {
        let setup = Setup {
            is_strong,
            cdc: "'enabled': true, 'preimage': 'full', 'postimage': true",
            ..DEFAULT
        };
        let cluster = setup.start().await;
        let node = cluster.node(1);
        let mut reader = Reader::from_now(node).await;
        alter(node, ENABLED).await;
        set(node, 1, 1).await;
        assert_eq!(values(&mut reader, node).await, [Some(1)]);

        alter(node, KEYS).await;
        let mut of_keys = Reader::from_now(node).await;
        set(node, 1, 2).await;
        reader.assert_refused(node, GAP).await;
        assert_eq!(values(&mut of_keys, node).await, [None]);

        alter(node, ENABLED).await;
        set(node, 1, 3).await;
        reader.assert_refused(node, GAP).await;
        of_keys.assert_refused(node, GAP).await;
        assert_eq!(values(&mut Reader::default(), node).await, [Some(3)]);
    });
}

#[rstest]
#[case::reader(ENABLED, KEYS)]
#[case::writer(KEYS, ENABLED)]
fn a_node_that_has_missed_another_delta_gives_no_reader_a_change_without_values(
    #[case] before: &'static str,
    #[case] after: &str,
) {
    run(1, async {
        let setup = Setup {
            cdc: before,
            nodes: 4,
            factor: 1,
            ..DEFAULT
        };
        let cluster = setup.start().await;
        let (current, lagging) = (cluster.replicas(1).0[0], lagging_node(&cluster).await);
        let (reading, writing) = match before {
            KEYS => (current, lagging),
            _ => (lagging, current),
        };
        // Any other replica would refuse the write of a lagging coordinator as stale.
        let is_own = |key: &i32| cluster.replicas(*key).0[0].number == writing.number;
        let key = (1..1_000_000).find(is_own).unwrap();
        // It cannot return while a live node lags.
        let statement = format!("ALTER TABLE k.t WITH cdc = {{{after}}}");
        let (_either, mut reader) = tokio::join!(current.request(Quorum, &statement), async {
            sleep(SECOND).await;
            let reader = Reader::from_now(reading).await;
            set(writing, key, 1).await;
            sleep(6 * SECOND).await;
            let page = reader.clone().next_page(reading).await;
            assert_eq!(page.unwrap_or_default(), []);
            lagging.end_injections();
            reader
        });
        if before == KEYS {
            sleep(10 * SECOND).await;
            assert_eq!(reading.run(Quorum, LOGGED_KEYS).await, [key]);
            assert_eq!(reader.rows(reading).await, []);
        }
    });
}

#[test]
fn a_write_that_is_retried_after_deltas_have_got_values_is_logged_with_them() {
    assert_needed(node_replica::bugs::CdcRetryWithoutValues, async |bugs| {
        let setup = Setup {
            bugs,
            cdc: KEYS,
            nodes: 4,
            factor: 1,
            ..DEFAULT
        };
        let cluster = setup.start().await;
        let (node, lagging) = (cluster.replicas(1).0[0], lagging_node(&cluster).await);
        lagging.set_options(|options| options.write_timeout = 30 * SECOND);
        let statement = format!("ALTER TABLE k.t WITH cdc = {{{ENABLED}}}");
        let (_either, mut reader) = tokio::join!(node.request(Quorum, &statement), async {
            sleep(SECOND).await;
            let reader = Reader::from_now(node).await;
            // The replica refuses the write as stale, and its coordinator retries it once it has caught up.
            tokio::join!(set(lagging, 1, 1), async {
                sleep(SECOND / 2).await;
                lagging.end_injections();
            });
            reader
        });
        values(&mut reader, node).await.contains(&Some(1))
    });
}
