//! What health says of a standby.

use cql_types::Consistency::{One, Quorum};
use node_api::StandbyStatus;
use node_env::{Clock as _, InjectedBugs};
use tokio::time::sleep;

use super::super::super::Member;
use super::super::super::view_check::await_builds;
use super::super::availability::{monitor, serve};
use super::super::injected_bugs::unbalanced;
use super::super::{Cluster, SECOND};
use super::other_writers::lose_position;
use super::{FOLLOWER, INSERT, PROMOTE, STRONG, read_only, set_standby, writable};
use crate::machine::run;

/// Stores that an ordered table had all changes so many seconds ago. `further` are more assignments, each after a comma.
async fn store(member: &Member, table: &str, age: i64, further: &str) {
    let id = member.state().schema.table("k", table).unwrap().id;
    let time = member.machine.sim.clock.wall_micros() - age * 1_000_000;
    let update = format!(
        "UPDATE k.messina_standby SET current_at = {time}, is_ordered = true{further} WHERE table_id = {id}"
    );
    member.run(Quorum, &update).await;
}

/// The standby and all problems of the data, once the node has read the positions again.
async fn health(member: &Member) -> (Option<StandbyStatus>, Vec<String>) {
    sleep(3 * SECOND).await;
    let data = monitor(member).data();
    (data.standby(), data.problems())
}

async fn assert_only_problem(member: &Member, parts: &[&str]) -> StandbyStatus {
    let (status, problems) = health(member).await;
    let says_all = |text: &String| parts.iter().all(|part| text.contains(part));
    assert!(
        matches!(&problems[..], [only] if says_all(only)),
        "{problems:?}"
    );
    status.unwrap()
}

async fn assert_no_problem(member: &Member) -> Option<StandbyStatus> {
    let (status, problems) = health(member).await;
    assert_eq!(problems, [""; 0]);
    status
}

#[test]
fn health_follows_a_standby_from_its_copy_to_its_promotion() {
    run(1, async {
        let cluster = Cluster::new(3, 3, STRONG).await;
        serve(&cluster).await;
        let (writer, observer) = (cluster.node(1), cluster.node(3));
        writer.run(One, "CREATE TABLE k.u LIKE k.t").await;
        writer.run(One, "CREATE UNIQUE INDEX ON k.t (v)").await;
        assert_eq!(assert_no_problem(observer).await, None);

        writer.run(One, &read_only("copying")).await;
        let status = assert_only_problem(observer, &["not consistent", "copy of k.t"]).await;
        assert_eq!((status.tables, status.consistent), (1, Some(false)));

        let other = set_standby("u", "following", FOLLOWER, ", 'read_only': 'true'");
        writer.run(One, &other).await;
        writer.run(One, &read_only("following")).await;
        await_builds(&cluster.members).await;
        store(writer, "t", 900, "").await;
        assert_no_time(observer).await;

        store(writer, "u", 10, "").await;
        let status = assert_no_problem(observer).await.unwrap();
        assert!(
            status.read_only && status.consistent == Some(true),
            "{status:?}"
        );
        assert!(
            (12.0..16.0).contains(&status.delay_seconds.unwrap()),
            "{status:?}"
        );

        store(writer, "u", 0, ", problem = 'a gap\nin <b>'").await;
        assert_only_problem(observer, &["not consistent", "k.u", "a gap in <b>"]).await;

        store(writer, "u", 0, ", problem = null").await;
        sleep(60 * SECOND).await;
        let status = assert_only_problem(observer, &["is behind", "messina promote"]).await;
        assert!(status.whole_until.is_some());

        writer.run(One, PROMOTE).await;
        writer.run(One, &PROMOTE.replace("k.t", "k.u")).await;
        assert_eq!(assert_no_problem(observer).await, None);
    });
}

/// An ordered table without a time of its own does not share that of the others.
async fn assert_no_time(member: &Member) {
    let (status, problems) = health(member).await;
    let says = |text: &String| text.contains("not consistent") && text.contains("changes of k.u");
    assert!(problems.iter().any(says), "{problems:?}");
    assert_eq!(status.unwrap().whole_until, None);
}

#[test]
fn a_target_that_is_used_without_a_promotion_stays_healthy() {
    run(1, async {
        let cluster = Cluster::new(1, 1, STRONG).await;
        serve(&cluster).await;
        let member = cluster.node(1);
        member.run(One, &writable("t")).await;
        store(member, "t", 900, "").await;
        member.run(One, INSERT).await;
        let status = assert_no_problem(member).await.unwrap();
        assert!(
            status.written_tables == 1 && status.delay_seconds > Some(900.0),
            "{status:?}"
        );
        member.run(One, "TRUNCATE k.t").await;
        let status = assert_no_problem(member).await.unwrap();
        assert_eq!((status.tables, status.stopped_tables), (0, 1));
    });
}

#[test]
fn positions_that_cannot_be_read_are_unknown() {
    run(1, async {
        let mut cluster = unbalanced(InjectedBugs::NONE, 3, 1, STRONG).await;
        serve(&cluster).await;
        cluster.node(1).run(One, &read_only("following")).await;
        sleep(SECOND).await;
        store(cluster.node(1), "t", 0, "").await;
        for member in &cluster.members {
            assert_eq!(
                assert_no_problem(member).await.unwrap().consistent,
                Some(true)
            );
        }
        lose_position(&mut cluster).await;
        let (status, problems) = health(&cluster.members[0]).await;
        assert!(
            problems.concat().contains("standby is unknown"),
            "{problems:?}"
        );
        let status = status.unwrap();
        assert_eq!((status.consistent, status.delay_seconds), (None, None));
    });
}
