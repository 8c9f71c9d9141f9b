//! The positions by which a reader finds a consistent cut of several tables.

use std::cell::Cell;
use std::collections::BTreeSet;

use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{One, Quorum};
use cql_types::{Token, WriteTime};
use messina_sim::changes::{COLUMNS, Page, Position};
use messina_sim::tablets::token;
use node_env::injection::Action;
use node_env::{Clock as _, InjectedBugs};
use node_strong::Origin;
use node_topology::TabletChange;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::conversion::CONVERT;
use super::super::injected_bugs::assert_needed;
use super::super::strong_merges::resize;
use super::super::{Cluster, SECOND};
use super::injected_bugs::{HIGH, LOW, lagging_node, split_and_hasten_low};
use super::{DEFAULT, DISABLED, ENABLED, Reader, Setup, alter, insert, page, write};
use crate::machine::run;

const STRONG: Setup = Setup {
    is_strong: true,
    ..DEFAULT
};

/// A strongly consistent `k.t`, and a table `k.u` without CDC.
async fn two_tables(bugs: InjectedBugs, nodes: u8) -> Cluster {
    let setup = Setup {
        bugs,
        nodes,
        ..STRONG
    };
    let cluster = setup.start().await;
    let create = format!("CREATE TABLE k.u ({COLUMNS})");
    cluster.node(1).run(One, &create).await;
    sleep(4 * SECOND).await;
    cluster
}

async fn frontier(member: &Member) -> Position {
    let page = page(member, "frontier() USING TIMEOUT 20s").await;
    page.unwrap().end
}

/// The keys of a page up to a position, its last position, and whether a row has only that.
async fn page_until(
    member: &Member,
    (after, last): (&Position, &Position),
    limit: u32,
) -> (Vec<i32>, Position, bool) {
    let select = Page::select(format!("{after} AND position <= {last} LIMIT {limit}"));
    let (mut client, parameters) = (
        member.node.connect(0).await.unwrap(),
        OutgoingParameters::new(Quorum),
    );
    let response = client.query_with(&select, &parameters).await;
    let mut rows = response.unwrap().cells();
    let bare = rows.pop_if(|row| row[0].is_none());
    let bare = bare.map(|row| Page::parse(vec![row]).end);
    let changes = (!rows.is_empty()).then(|| Page::parse(rows));
    let keys = changes.iter().flat_map(|page| &page.rows);
    let keys = Vec::from_iter(keys.map(|(row, _)| row.key.0));
    let is_bare = bare.is_some();
    (
        keys,
        bare.or(changes.map(|page| page.end)).unwrap(),
        is_bare,
    )
}

/// Writes to both tables, and leaves the records prepared until the injections end.
async fn write_unresolved(cluster: &Cluster, member: &Member) {
    for member in &cluster.members {
        member.inject("transaction_before_resolve", Action::Fail);
        member.inject("transaction_before_query", Action::Fail);
    }
    let body = format!("{}; INSERT INTO k.u (p, c) VALUES (1, 0);", insert(HIGH));
    let transaction = format!("BEGIN TRANSACTION {body} COMMIT TRANSACTION");
    member.run(Quorum, &transaction).await;
}

#[test]
fn a_frontier_is_not_before_a_commit_whose_time_comes_from_another_table() {
    let bug = node_coordinator::bugs::CdcFrontierWithoutWait;
    assert_needed(bug, async |bugs| {
        let cluster = two_tables(bugs, 3).await;
        let node = cluster.node(1);
        let start = frontier(node).await;
        for member in &cluster.members {
            member.inject("transaction_before_prepare", Action::Delay(SECOND / 2));
        }
        // The other table leaps ahead after the locks were granted, so only its own record has the commit time.
        tokio::join!(write_unresolved(&cluster, node), async {
            sleep(SECOND / 5).await;
            let state = node.state();
            let table = state.schema.table("k", "u").unwrap().id;
            let ranges = BTreeSet::from([(Token::MIN, Token::MAX)]);
            let time = WriteTime(node.machine.sim.clock.wall_micros() + 3_600_000_000);
            let strong = &node.node.shared.strong;
            let covering = strong.cover(&state, table, &ranges, (time, Origin::Import));
            covering.await.unwrap();
        });
        let (last, ()) = tokio::join!(frontier(node), async {
            sleep(SECOND).await;
            cluster.members.iter().for_each(Member::end_injections);
        });
        page_until(node, (&start, &last), 9).await.0 == [HIGH]
    });
}

#[test]
fn a_frontier_waits_for_a_transaction_that_was_prepared_below_it_meanwhile() {
    assert_needed(node_coordinator::bugs::CdcFrontierUndecided, async |bugs| {
        let cluster = two_tables(bugs, 4).await;
        let (replicas, others) = cluster.replicas(HIGH);
        let (writer, reader) = (replicas[0], others[0]);
        frontier(reader).await;
        split_and_hasten_low(&cluster).await;
        sleep(4 * SECOND).await;
        // The tablets are asked for their times after one second, and commit the frontier after two.
        reader.inject("rpc_send_tablet_operation", Action::Delay(SECOND));
        let has_responded = Cell::new(false);
        let reading = async {
            frontier(reader).await;
            has_responded.set(true);
        };
        let ((), has_waited) = tokio::join!(reading, async {
            sleep(3 * SECOND / 2).await;
            write_unresolved(&cluster, writer).await;
            sleep(2 * SECOND).await;
            let has_waited = !has_responded.get();
            cluster.members.iter().for_each(Member::end_injections);
            has_waited
        });
        has_waited
    });
}

#[test]
fn a_node_that_has_missed_a_split_gives_no_frontier_below_a_write() {
    assert_needed(node_strong::bugs::CdcFeedWithoutCoverage, async |bugs| {
        let setup = Setup {
            bugs,
            nodes: 4,
            factor: 1,
            ..STRONG
        };
        let cluster = setup.start().await;
        let (node, lagging) = (cluster.replicas(HIGH).0[0], lagging_node(&cluster).await);
        let start = frontier(lagging).await;
        let cut = Token(token(&node.state(), HIGH).0 - 1);
        resize(node, TabletChange::Split(vec![cut])).await;
        sleep(SECOND).await;
        write(node, HIGH).await;
        let attempt = page(lagging, "frontier()").await;
        lagging.end_injections();
        let last = match attempt {
            Ok(page) => page.end,
            Err(_) => frontier(lagging).await,
        };
        page_until(node, (&start, &last), 9).await.0 == [HIGH]
    });
}

#[test]
fn a_frontier_stands_still_until_a_write_or_its_renewal() {
    run(1, async {
        let cluster = STRONG.start().await;
        let node = cluster.node(1);
        write(node, LOW).await;
        let first = frontier(node).await.micros();
        let cut = Token(token(&node.state(), HIGH).0 - 1);
        resize(node, TabletChange::Split(vec![cut])).await;
        for member in &cluster.members {
            sleep(SECOND).await;
            assert_eq!(frontier(member).await.micros(), first);
        }
        write(node, HIGH).await;
        let second = frontier(node).await.micros();
        assert!(second > first);
        assert_eq!(frontier(cluster.node(2)).await.micros(), second);
        sleep(61 * SECOND).await;
        assert!(frontier(node).await.micros() > second + 60_000_000);
    });
}

#[test]
fn a_page_ends_at_the_last_position_and_does_not_wait() {
    run(1, async {
        let cluster = STRONG.start().await;
        let node = cluster.node(1);
        let start = frontier(node).await;
        for key in 1..=3 {
            write(node, key).await;
        }
        let last = frontier(node).await;
        write(node, 4).await;

        let clock = || node.machine.sim.clock.wall_micros();
        let began = clock();
        let (keys, middle, is_bare) = page_until(node, (&start, &last), 2).await;
        assert_eq!((keys, is_bare), (vec![1, 2], false));
        assert!(page_until(node, (&middle, &last), 2).await == (vec![3], last.clone(), true));
        assert!(page_until(node, (&last, &start), 2).await == (vec![], last.clone(), true));
        assert!(clock() - began < 100_000);
        assert_eq!(Reader(last.clone()).keys(node).await, [4]);

        node.run(Quorum, "TRUNCATE k.t").await;
        let (keys, end, is_bare) = page_until(node, (&start, &last), 2).await;
        assert_eq!(
            (keys, end.micros(), is_bare),
            (vec![0], start.micros(), false)
        );
    });
}

#[rstest]
fn all_writes_follow_the_creation_until_the_first_may_have_expired(
    #[values(false, true)] is_strong: bool,
) {
    run(1, async {
        let setup = Setup {
            is_strong,
            cdc: "'enabled': true, 'ttl': 60",
            ..DEFAULT
        };
        let cluster = setup.start().await;
        let node = cluster.node(1);
        let mut early = Reader(page(node, "created()").await.unwrap().end);
        write(node, 1).await;
        sleep(10 * SECOND).await;
        write(node, 2).await;
        let late = page(cluster.node(2), "created()").await.unwrap();
        assert!(late.rows.is_empty());
        assert_eq!(Reader(late.end).keys(node).await, [1, 2]);
        assert_eq!(early.keys(node).await, [1, 2]);
        sleep(60 * SECOND).await;
        let error = page(node, "created()").await.err().unwrap().to_string();
        assert!(
            error.contains("The position is older than the TTL"),
            "{error}"
        );
    });
}

#[rstest]
#[case::enabled_later(DISABLED, None)]
#[case::truncated(ENABLED, Some("TRUNCATE k.t"))]
#[case::converted(ENABLED, Some(CONVERT))]
fn a_log_that_is_not_whole_has_no_position_of_its_creation(
    #[case] cdc: &'static str,
    #[case] statement: Option<&str>,
) {
    let bug = node_coordinator::bugs::CdcCreatedWithoutCheck;
    assert_needed(bug, async |bugs| {
        let setup = Setup {
            bugs,
            cdc,
            ..DEFAULT
        };
        let cluster = setup.start().await;
        let node = cluster.node(1);
        write(node, 1).await;
        alter(node, ENABLED).await;
        if let Some(statement) = statement {
            node.run(Quorum, statement).await;
        }
        let error = page(node, "created()").await.err();
        error.is_some_and(|error| error.to_string().contains("created() is followed by a gap"))
    });
}
