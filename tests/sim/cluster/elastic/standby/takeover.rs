//! Which follower may change the standby state, and what a loss on the standby does to it.

use cql_schema::StandbyState;
use cql_types::Consistency::{One, Quorum};
use cql_types::Token;
use messina_sim::tablets::replicas;
use node_env::InjectedBugs;
use tokio::time::sleep;

use super::super::super::view_check::await_builds;
use super::super::injected_bugs::unbalanced;
use super::super::strong_loss::restart_without_logs;
use super::super::{Cluster, SECOND, TABLE, until};
use super::{
    FOLLOWER, INSERT, SHUT_OUT, STRONG, SUCCESSOR, has_positions, is_refused, read_only, session,
    set_standby, standby, writable,
};
use crate::machine::run;

const LOSS: &str = "a recovery of the standby may have lost rows";

#[test]
fn a_follower_changes_only_the_state_that_it_has_seen() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        let member = cluster.node(1);
        let (mut first, mut second) = (
            session(member, FOLLOWER).await,
            session(member, SUCCESSOR).await,
        );
        let set = |state: &str, further: &str| set_standby("t", state, SUCCESSOR, further);
        let takeover = |old: &str, from: &str| {
            set(
                "copying",
                &format!(", 'replaces': '{old}', 'from': '{from}'"),
            )
        };
        first.query(&writable("t")).await.unwrap();
        for refused in [
            set("copying", ", 'from': 'following'"),
            takeover(SUCCESSOR, "following"),
            takeover(FOLLOWER, "copying"),
        ] {
            assert!(
                is_refused(second.query(&refused).await, SHUT_OUT),
                "{refused}"
            );
        }
        // The second one stands for the repetition after a timeout.
        for _ in 0..2 {
            second
                .query(&takeover(FOLLOWER, "following"))
                .await
                .unwrap();
        }
        for state in ["following", "promoted"] {
            assert!(is_refused(first.query(&read_only(state)).await, SHUT_OUT));
        }
        let stale = set("detached", ", 'from': 'following'");
        assert!(is_refused(second.query(&stale).await, "is copying"));

        member.run(One, &set("stopped", "")).await;
        let resumed = set("following", ", 'from': 'stopped'");
        assert!(is_refused(second.query(&resumed).await, SHUT_OUT));
        let demotion = set_standby("t", "following", FOLLOWER, ", 'demote': 'true'");
        first.query(&demotion).await.unwrap();
        first.query(INSERT).await.unwrap();
    });
}

#[test]
fn a_table_that_loses_a_tablet_is_copying_until_its_follower_has_noted_that() {
    run(1, async {
        let mut cluster = unbalanced(InjectedBugs::NONE, 3, 1, TABLE).await;
        let view = "CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.t \
                    WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)";
        cluster.node(1).run(One, view).await;
        await_builds(&cluster.members).await;
        cluster.node(1).run(One, &read_only("following")).await;
        let state = cluster.node(1).state();
        let id = |name: &str| state.schema.table("k", name).unwrap().id;
        let (view, positions) = (id("by_v"), state.tablets.get(id("messina_standby")));
        let spared = positions.unwrap().tablet(Token::MAX).unwrap().replicas[0].host;
        let key = (0..100).find(|key| replicas(&state, *key) != [spared]);
        drop(state);
        let victim = cluster.replicas(key.unwrap()).0[0].number;
        let (dead, _) = cluster.lose(victim).await;
        let member = cluster.node(cluster.leader().await);
        member.operate(member.removal(dead, true)).await.unwrap();
        let is_removed = || member.state().tablets_naming(dead) == 0;
        until("the node has no tablets", is_removed).await;
        let lost = standby(member);
        assert_eq!(lost.state, StandbyState::Copying);
        assert!(lost.cause.as_ref().unwrap().starts_with(LOSS));
        assert!(!member.state().is_view_built(view));

        let (mut follower, following) = (session(member, FOLLOWER).await, read_only("following"));
        follower.query(&read_only("copying")).await.unwrap();
        assert_eq!(standby(member), lost);
        assert!(is_refused(follower.query(&following).await, LOSS));
        let noted = read_only("copying").replace('}', ", 'noted': 'true'}");
        follower.query(&noted).await.unwrap();
        assert_eq!(standby(member).cause, None);
        follower.query(&following).await.unwrap();
    });
}

#[test]
fn a_loss_of_positions_has_all_followed_tables_of_the_keyspace_copied_again() {
    run(1, async {
        let mut cluster = unbalanced(InjectedBugs::NONE, 3, 3, TABLE).await;
        let position =
            format!("UPDATE k.messina_standby SET progress = '' WHERE table_id = {FOLLOWER}");
        for statement in [
            &STRONG.replace("k.t", "k.u"),
            &set_standby("u", "detached", FOLLOWER, ""),
            &read_only("following"),
            &position,
        ] {
            cluster.node(1).run(Quorum, statement).await;
        }
        // The eventually consistent table has no Raft log to lose.
        for (numbers, expected) in [
            (&[3][..], StandbyState::Following),
            (&[2, 3], StandbyState::Copying),
        ] {
            restart_without_logs(&mut cluster, numbers).await;
            sleep(20 * SECOND).await;
            cluster.settle(3).await;
            for member in &cluster.members {
                assert_eq!(standby(member).state, expected);
                assert!(!member.state().schema.table("k", "u").unwrap().is_followed());
            }
        }
    });
}

#[test]
fn a_loss_stops_and_fences_a_writable_table_whose_promotion_drops_the_positions() {
    run(1, async {
        let mut cluster = unbalanced(InjectedBugs::NONE, 3, 3, TABLE).await;
        let position =
            format!("UPDATE k.messina_standby SET progress = '' WHERE table_id = {FOLLOWER}");
        for statement in [writable("t"), position] {
            cluster.node(1).run(Quorum, &statement).await;
        }
        restart_without_logs(&mut cluster, &[2, 3]).await;
        sleep(20 * SECOND).await;
        cluster.settle(3).await;
        let member = cluster.node(1);
        let lost = standby(member);
        assert_eq!(lost.state, StandbyState::Stopped);
        assert_eq!(lost.fenced_at, lost.since);
        member.run(Quorum, INSERT).await;

        let promotion = "ALTER TABLE k.t WITH standby = {'state': 'promoted'}";
        member.run(One, promotion).await;
        assert!(!has_positions(member));
    });
}
