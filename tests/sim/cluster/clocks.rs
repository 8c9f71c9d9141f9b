//! A node whose clock is wrong does no harm, and has none from it once the clock is right again.

use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::{All, One, Quorum};
use node_env::Clock as _;
use node_env::files::Crash;
use node_env::injection::Action;
use node_rpc::simulation::SimNetwork;
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, Member, address, cluster, cluster_of, isolate};
use crate::machine::{Machine, run};

const DAY: i64 = 86_400_000_000;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int) WITH gc_grace_seconds = 0 AND tombstone_gc = {'mode': 'timeout'}";
const LIVING: &str = "INSERT INTO k.t (p) VALUES (1) USING TTL 3600";

/// Two rounds of replays of the batch log.
const REPLAYED: Duration = Duration::from_secs(125);

impl Member {
    /// The power fails, and the node comes back with a clock that has jumped.
    async fn start_after_jump(mut self, micros: i64) -> Self {
        let crash = Crash::Power { seed: 1 };
        self.machine.crash(Some(self.node), crash, 1).await;
        self.machine.sim.clock.jump_wall_micros(micros);
        Self::start(self.number, self.machine).await
    }

    async fn is_refusing(&self) -> bool {
        let read = self.request(One, "SELECT p FROM k.t").await;
        read.is_err_and(|error| error.code() == Some(ErrorCode::IsBootstrapping))
    }

    fn follows_wall(&self) -> bool {
        let time = self.node.shared.env.clock.newest_time().0;
        (time - self.machine.sim.clock.wall_micros()).abs() < 1_000_000
    }
}

/// Three nodes, of which the last has once started a day ahead.
async fn corrected_cluster(definitions: &[&str]) -> (SimNetwork, Vec<Member>) {
    let (network, mut members) = cluster(1, definitions).await;
    let wrong = members.remove(2).start_after_jump(DAY).await;
    members.push(wrong.start_after_jump(-DAY).await);
    sleep(HEAL_TIMEOUT).await;
    (network, members)
}

#[test]
fn a_member_that_returns_with_a_wrong_clock_coordinates_and_purges_nothing() {
    for (nodes, jump) in [(3, DAY), (2, DAY), (3, -DAY), (2, -DAY)] {
        run(1, async {
            let (_network, mut members) = cluster_of(nodes, 1, &[TABLE]).await;
            members[0].request(Quorum, LIVING).await.unwrap();
            // A clock that is behind goes on at the last stored time, and is wrong by the downtime.
            let mut last = members.pop().unwrap();
            last.machine.crash(Some(last.node), Crash::Process, 1).await;
            sleep(3 * HEAL_TIMEOUT).await;
            last.machine.sim.clock.jump_wall_micros(jump);
            let wrong = Member::start(last.number, last.machine).await;
            // The second start finds stored times that fit the wrong clock.
            let wrong = wrong.start_after_jump(0).await;
            for statement in [
                "SELECT p FROM k.t",
                "SELECT CAST(count(*) AS int) FROM k.t",
                "INSERT INTO k.t (p) VALUES (2)",
                "BEGIN BATCH INSERT INTO k.t (p) VALUES (2); DELETE FROM k.t WHERE p = 1 APPLY BATCH",
                "ALTER TABLE k.t DROP v",
            ] {
                let rejection = wrong.request(One, statement).await.unwrap_err();
                assert_eq!(rejection.code(), Some(ErrorCode::IsBootstrapping));
            }
            let own = "SELECT gossip_generation FROM system.local";
            assert_eq!(wrong.request(One, own).await.unwrap().len(), 1);
            // It is a replica as before.
            let later = "INSERT INTO k.t (p) VALUES (3) USING TTL 3600";
            members[0].request(Quorum, later).await.unwrap();
            sleep(HEAL_TIMEOUT).await;
            for shard in &wrong.node.shards {
                shard.replica.store().flush().await.unwrap();
            }
            wrong.node.shared.storage.compact().await.unwrap();
            let skews = members[0].node.shared.liveness.clock_skews.load();
            let skew = skews.as_ref().as_ref().unwrap()[&address(nodes)];
            assert!(skew * jump.signum() < -20_000_000, "{skew}");

            // Nobody has to confirm a clock that has the time of the others.
            wrong.machine.sim.clock.jump_wall_micros(-jump);
            sleep(HEAL_TIMEOUT).await;
            assert!(wrong.follows_wall());
            assert_eq!(wrong.keys("k.t").await, [1, 3], "{nodes} nodes, {jump}");
        });
    }
}

#[test]
fn a_jump_that_the_others_contradict_is_not_followed_or_stops_the_node() {
    run(1, async {
        let (network, members) = cluster(1, &[TABLE]).await;
        let clock = |member: &Member| member.node.shared.env.clock.clone();
        members
            .iter()
            .for_each(|member| clock(member).set_jump_timeout(Duration::ZERO));
        let first = &members[0];
        first.machine.sim.clock.jump_wall_micros(-DAY);
        clock(first).follow_wall();
        assert!(!first.follows_wall() && !first.is_refusing().await);

        clock(first).trust_wall();
        assert!(first.is_refusing().await);
        // It led group 0, and would have refused every change as far ahead.
        sleep(HEAL_TIMEOUT).await;
        members[1]
            .request(One, "ALTER TABLE k.t ADD w int")
            .await
            .unwrap();
        isolate(&network, 1);
        sleep(HEAL_TIMEOUT).await;
        assert!(first.is_refusing().await, "silence acquits nobody");
        let skews = Option::clone(&first.node.shared.liveness.clock_skews.load()).unwrap();
        assert!(skews.values().any(|skew| *skew < -DAY / 2), "{skews:?}");

        // When all clocks are corrected, all nodes follow.
        network.heal();
        for _ in 0..2 {
            for member in members[1..]
                .iter()
                .filter(|member| clock(member).jump() == 0)
            {
                let wall = &member.machine.sim.clock;
                wall.jump_wall_micros(first.machine.sim.clock.wall_micros() - wall.wall_micros());
            }
            sleep(HEAL_TIMEOUT).await;
            members
                .iter()
                .for_each(|member| clock(member).follow_wall());
        }
        sleep(HEAL_TIMEOUT).await;
        for member in &members {
            assert!(member.follows_wall() && !member.is_refusing().await);
        }
    });
}

#[test]
fn a_member_that_starts_alone_serves_but_destroys_nothing() {
    run(1, async {
        let hinted = "CREATE TABLE k.hinted (p int PRIMARY KEY)";
        let (network, mut members) = cluster(1, &[TABLE, hinted]).await;
        members[0].request(All, LIVING).await.unwrap();
        isolate(&network, 3);
        sleep(HEAL_TIMEOUT).await;
        members[2].insert(One, "k.hinted", 1).await.unwrap();
        sleep(HEAL_TIMEOUT).await;
        members[2].machine.clock_jump_timeout = Duration::ZERO;
        let alone = members.remove(2).start_after_jump(20 * DAY).await;
        alone.node.shared.env.clock.follow_wall();
        assert!(!alone.is_refusing().await);
        alone.node.shared.storage.compact().await.unwrap();
        network.heal();
        sleep(HEAL_TIMEOUT).await;
        assert!(alone.is_refusing().await);
        alone.machine.sim.clock.jump_wall_micros(-20 * DAY);
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(alone.keys("k.t").await, [1]);
        assert_eq!(members[0].keys("k.hinted").await, [1]);
    });
}

#[test]
fn a_corrected_member_stays_so_and_changes_the_schema() {
    run(1, async {
        let (network, mut members) = corrected_cluster(&[TABLE]).await;
        members[2]
            .request(One, "ALTER TABLE k.t ADD w int")
            .await
            .unwrap();
        members[2].request(One, "TRUNCATE k.t").await.unwrap();
        // Without the others, who would tell it the time.
        isolate(&network, 3);
        let last = members.remove(2).start_after_jump(0).await;
        assert!(last.follows_wall());
    });
}

#[test]
fn a_recovery_on_a_corrected_member_leaves_the_time_of_group_0() {
    run(1, async {
        let (network, mut members) = corrected_cluster(&[]).await;
        let mut dead = Vec::new();
        for mut member in members.drain(..2) {
            dead.push(address(member.number).to_string());
            (member.machine.crash(Some(member.node), Crash::Process, 1)).await;
        }
        sleep(HEAL_TIMEOUT).await;
        let (shared, wall) = (&members[0].node.shared, &members[0].machine.sim.clock);
        assert!(shared.env.clock.is_write_time_ahead());
        shared.recovery.recover(dead).await.unwrap();
        let create = "CREATE TYPE k.u (v int)";
        members[0].request(One, create).await.unwrap();
        let newest = shared.published.load().newest_change_time();
        assert!(newest.0 < wall.wall_micros() + DAY / 24, "{newest:?}");
        let new = Machine::in_network(&network, 4, 4).joining([address(3)], wall.wall_micros());
        assert!(Member::start(4, new).await.follows_wall());
    });
}

#[test]
fn an_outvoted_member_leaves_the_time_of_group_0() {
    run(1, async {
        let (_network, mut members) = cluster(1, &[TABLE]).await;
        let wrong = members.remove(2).start_after_jump(DAY).await;
        sleep(HEAL_TIMEOUT).await;
        let (shared, wall) = (&wrong.node.shared, &wrong.machine.sim.clock);
        let assert_is_not_ahead = || {
            let newest = shared.published.load().newest_change_time();
            assert!(newest.0 < wall.wall_micros() - DAY / 2, "{newest:?}");
        };
        let state = shared.published.load();
        let table = state.schema.table("k", "t").unwrap().id;
        let floor = state.newest_change_time();
        let raised = shared.group0.raise_ballot_floor(table, floor).await;
        raised.unwrap();
        drop(state);
        assert_is_not_ahead();

        let mut dead = Vec::new();
        for mut member in members {
            dead.push(address(member.number).to_string());
            (member.machine.crash(Some(member.node), Crash::Process, 1)).await;
        }
        sleep(HEAL_TIMEOUT).await;
        shared.recovery.recover(dead).await.unwrap();
        assert_is_not_ahead();
    });
}

#[test]
fn a_corrected_sole_voter_shows_the_schema_version_of_its_changes() {
    run(1, async {
        let (_network, mut members) = cluster_of(2, 1, &[]).await;
        let wrong = members.remove(0).start_after_jump(DAY).await;
        members.insert(0, wrong.start_after_jump(-DAY).await);
        sleep(HEAL_TIMEOUT).await;
        for (node, name) in [(1, "a"), (0, "b")] {
            let create = format!("CREATE TYPE k.{name} (v int)");
            members[node].request(One, &create).await.unwrap();
        }
        let mut versions = Vec::new();
        for member in &members {
            let mut client = member.node.connect(0).await.unwrap();
            let select = client.query("SELECT schema_version FROM system.local");
            versions.push(select.await.unwrap().cells());
        }
        assert_eq!(versions[0], versions[1]);
    });
}

#[test]
fn a_node_that_was_rejected_for_its_clock_joins_with_a_right_one() {
    run(1, async {
        let (network, _members) = cluster(1, &[]).await;
        let mut machine = Machine::in_network(&network, 4, 1);
        machine.sim.clock.jump_wall_micros(DAY);
        let rejection = machine.boot(1).await.err().unwrap();
        assert!(rejection.why.contains("clock"), "{rejection}");
        machine.crash(None, Crash::Process, 1).await;
        machine.sim.clock.jump_wall_micros(-DAY);
        assert!(Member::start(4, machine).await.follows_wall());
    });
}

/// Leaves a batch of two rows to its keepers.
async fn leave_batch(member: &Member, first: i32) {
    member.inject("batch_logged", Action::Fail);
    let second = first + 1;
    let batch = format!(
        "BEGIN BATCH INSERT INTO k.t (p) VALUES ({first}); INSERT INTO k.t (p) VALUES ({second}) APPLY BATCH"
    );
    member.request(One, &batch).await.unwrap_err();
}

#[test]
fn batches_and_hints_of_a_corrected_member_have_their_true_age() {
    run(1, async {
        let tables = [
            "CREATE TABLE k.t (p int PRIMARY KEY)",
            "CREATE TABLE k.brief (p int PRIMARY KEY) WITH gc_grace_seconds = 30",
        ];
        let (_network, members) = corrected_cluster(&tables).await;
        members[0].inject("rpc_receive_write", Action::Fail);
        members[0].inject("rpc_receive_hints", Action::Fail);
        members[2].insert(Quorum, "k.brief", 1).await.unwrap();
        members[2].insert(Quorum, "k.t", 1).await.unwrap();
        sleep(3 * HEAL_TIMEOUT).await;
        members[0].end_injections();
        leave_batch(&members[2], 2).await;
        leave_batch(&members[0], 4).await;
        sleep(REPLAYED).await;
        assert_eq!(members[0].keys("k.brief").await, [0; 0]);
        for member in &members {
            assert_eq!(member.keys("k.t").await, [1, 2, 3, 4, 5]);
            assert_eq!(member.own_rows("batchlog_v2").await, 0);
            assert_eq!(member.own_rows("messina_hints").await, 0);
        }
    });
}

#[test]
fn a_batch_from_the_future_is_finished_and_moves_no_clock() {
    run(1, async {
        let (_network, mut members) = cluster(1, &["CREATE TABLE k.t (p int PRIMARY KEY)"]).await;
        // It does not learn that it is wrong, as a node of an older version.
        members[0].inject("rpc_send_alive", Action::Fail);
        sleep(HEAL_TIMEOUT).await;
        members[0].machine.sim.clock.jump_wall_micros(DAY);
        members[0].node.shared.env.clock.trust_wall();
        leave_batch(&members[0], 1).await;
        members[1].inject("storage_proxy_fail_replay_batch", Action::Fail);
        members[2].inject("skip_batch_replay", Action::Fail);
        sleep(REPLAYED).await;
        assert_eq!(members[1].own_rows("batchlog_v2").await, 1);
        members[1].end_injections();
        sleep(REPLAYED).await;
        assert_eq!(members[1].keys("k.t").await, [1, 2]);
        assert_eq!(members[1].own_rows("batchlog_v2").await, 0);
        let keeper = members.remove(1).start_after_jump(0).await;
        assert!(!keeper.node.shared.env.clock.is_write_time_ahead());
    });
}
