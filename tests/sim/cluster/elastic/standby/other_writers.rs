//! Writes of others to a standby that is not read-only.

use cql_protocol::{ErrorCode, OutgoingParameters};
use cql_schema::StandbyState;
use cql_types::Consistency::{One, Quorum};
use cql_types::PartitionKey;
use messina_sim::tablets::{replicas, token};
use node_env::InjectedBugs;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::injected_bugs::{assert_needed, unbalanced};
use super::super::{Cluster, SECOND, TABLE, until};
use super::{
    BATCH, CONDITIONAL, COUNTERS, FOLLOWER, INCREMENT, INSERT, SHUT_OUT, STRONG, TRANSACTION,
    has_positions, is_refused, send_batch, session, standby, writable,
};
use crate::machine::run;

const LISTS: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v list<int>)";

fn row_of_t(member: &Member) -> String {
    let id = member.state().schema.table("k", "t").unwrap().id;
    format!("WHERE table_id = {id}")
}

/// A cell of the position of `k.t`.
async fn position(member: &Member, selector: &str) -> Option<Vec<u8>> {
    let select = format!(
        "SELECT {selector} FROM k.messina_standby {}",
        row_of_t(member)
    );
    let (mut client, parameters) = (
        member.node.connect(0).await.unwrap(),
        OutgoingParameters::new(Quorum),
    );
    let response = client.query_with(&select, &parameters).await.unwrap();
    response.cells().pop().unwrap().pop().unwrap()
}

/// Makes the position of `k.t` that of a follower which has seen all other writes.
async fn reset_position(member: &Member) {
    let assignments = format!("SET term = {FOLLOWER}, written = null, is_closed = false");
    let update = format!(
        "UPDATE k.messina_standby {assignments} {}",
        row_of_t(member)
    );
    member.run(Quorum, &update).await;
}

async fn followed(bugs: InjectedBugs, nodes: u8, table: &str) -> Cluster {
    let cluster = unbalanced(bugs, nodes, 1, table).await;
    cluster.node(1).run(One, &writable("t")).await;
    sleep(SECOND).await;
    reset_position(cluster.node(1)).await;
    cluster
}

/// Whether the follower has been told of a write to partition 0 since the last call.
async fn was_told(member: &Member) -> bool {
    let element = format!("written[{}]", token(&member.state(), 0).0);
    let was_told =
        position(member, &element).await.is_some() && position(member, "term").await.is_none();
    reset_position(member).await;
    was_told
}

#[rstest]
#[case(TABLE, INSERT)]
#[case(TABLE, CONDITIONAL)]
#[case(TABLE, BATCH)]
#[case(COUNTERS, INCREMENT)]
#[case(LISTS, "UPDATE k.t SET v = v - [1] WHERE p = 0")]
#[case(STRONG, INSERT)]
#[case(STRONG, TRANSACTION)]
fn the_follower_is_told_of_each_kind_of_write(#[case] table: &str, #[case] write: &str) {
    assert_needed(node_query::bugs::WriteWithoutNote, async |bugs| {
        let cluster = followed(bugs, 1, table).await;
        let (member, parameters) = (cluster.node(1), OutgoingParameters::new(Quorum));
        let (mut client, mut told) = (member.node.connect(0).await.unwrap(), Vec::new());
        // The plan cache has the text from the second time on.
        for _ in 0..3 {
            client.query_with(write, &parameters).await.unwrap();
            told.push(was_told(member).await);
        }
        let id = client.prepare(write).await.unwrap().id;
        client.execute(&id, &parameters).await.unwrap();
        told.push(was_told(member).await);
        if write.starts_with("INSERT") {
            send_batch(&mut client, &[write]).await.unwrap();
            told.push(was_told(member).await);
        }
        let mut follower = session(member, FOLLOWER).await;
        follower.query_with(write, &parameters).await.unwrap();
        assert!(!was_told(member).await);
        !told.contains(&false)
    });
}

#[rstest]
fn many_writes_stop_the_table_and_none_of_them_fails(#[values(TABLE, STRONG)] table: &str) {
    run(1, async {
        let cluster = followed(InjectedBugs::NONE, 2, table).await;
        let member = cluster.node(2);
        for key in 0..100 {
            member.insert(Quorum, "k.t", key).await.unwrap();
        }
        sleep(SECOND).await;
        assert_eq!(standby(member).state, StandbyState::Following);
        for key in 100..300 {
            member.insert(Quorum, "k.t", key).await.unwrap();
        }
        until("the positions are gone", || !has_positions(member)).await;
        let cause = standby(member).cause.unwrap();
        assert!(cause.starts_with("a client has written through"), "{cause}");
        let written = session(member, FOLLOWER).await.query(INSERT).await;
        assert!(is_refused(written, &format!("{SHUT_OUT} k.t is stopped")));
    });
}

#[test]
fn a_truncation_closes_the_position_and_stops_the_table() {
    assert_needed(node_query::bugs::StopWithoutClosing, async |bugs| {
        let cluster = followed(bugs, 1, TABLE).await;
        let member = cluster.node(1);
        // It keeps the positions there.
        member.run(One, "CREATE TABLE k.u LIKE k.t").await;
        member.run(One, &writable("u")).await;
        member.run(One, INSERT).await;
        reset_position(member).await;
        member.run(One, "TRUNCATE k.t").await;
        assert_eq!(standby(member).state, StandbyState::Stopped);
        assert!(member.keys("k.t").await.is_empty());
        position(member, "is_closed").await == Some(vec![1])
            && position(member, "term").await.is_none()
    });
}

/// Loses the only replica of the position of `k.t`, and returns a key that the others have.
pub(super) async fn lose_position(cluster: &mut Cluster) -> i32 {
    let state = cluster.node(1).state();
    let [table, positions] = ["t", "messina_standby"].map(|name| state.schema.table("k", name));
    let key = PartitionKey::from_components(&[table.unwrap().id.0.as_bytes()]).unwrap();
    let (token, map) = (
        positions.unwrap().token(&key),
        state.tablets.get(positions.unwrap().id).unwrap(),
    );
    let host = map.tablet(token).unwrap().replicas[0].host;
    let holder = cluster.members.iter().find(|one| one.host() == host);
    cluster.lose(holder.unwrap().number).await;
    // Until group 0 has a leader.
    sleep(10 * SECOND).await;
    (0..100)
        .find(|key| replicas(&state, *key) != [host])
        .unwrap()
}

#[test]
fn a_strongly_consistent_write_fails_if_the_follower_cannot_be_told() {
    assert_needed(node_query::bugs::WriteAfterFailedNote, async |bugs| {
        let mut cluster = followed(bugs, 3, STRONG).await;
        let key = lose_position(&mut cluster).await;
        let member = &cluster.members[0];
        let written = member.insert(Quorum, "k.t", key).await;
        let select = format!("SELECT p FROM k.t WHERE p = {key}");
        written.is_err_and(|error| error.code() == Some(ErrorCode::Overloaded))
            && member.run(Quorum, &select).await.is_empty()
    });
}

#[test]
fn an_eventually_consistent_write_stops_its_table_if_the_follower_cannot_be_told() {
    run(1, async {
        let mut cluster = followed(InjectedBugs::NONE, 3, TABLE).await;
        let key = lose_position(&mut cluster).await;
        let member = &cluster.members[0];
        member.insert(One, "k.t", key).await.unwrap();
        let is_stopped = || standby(member).state == StandbyState::Stopped;
        until("the table is stopped", is_stopped).await;
    });
}
