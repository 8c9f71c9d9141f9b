//! Three nodes go from the previous release to this build with a hold, back, and forward again, under load. Then they are finalized.
//!
//! It fails if this build stores or sends anything during the hold that the previous release cannot read. `MESSINA_UPGRADE_FROM`
//! must name that release, because the way back reaches no earlier one. `hold` has the short tests.

mod backups;
mod feed;
mod hold;
mod releases;
mod symptoms;
mod tables;

use std::ops::RangeInclusive;

use cql_protocol::Consistency::{All, Any, One};
use messina_tests::HANG_TIMEOUT;
use test_seeds::by_length;

use self::backups::{Backups, RestorePoint, check_snapshot, take_snapshot};
use self::feed::Feed;
use self::releases::Release::{Held, Previous};
use self::releases::{Cluster, Release};
use super::{define, released_program};
use crate::cluster::backup::cql;
use crate::cluster::migration::{move_path, placement};
use crate::cluster::timed_journal::{TimedJournal, micros};
use crate::cluster::transactions::Load;
use crate::cluster::{post, request, until_rows};

/// With three replicas on three nodes, no other tablet could move. A write at ANY to it can also be left in a hint alone.
const LONE_TABLE: &str = "
    CREATE KEYSPACE lone WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND tablets = {'initial': 1}
    CREATE TABLE lone.t (p int, c text, PRIMARY KEY (p, c))
    INSERT INTO lone.t (p, c) VALUES (0, 'moved')";

/// Repairs would bring back what a replica has lost.
const NO_REPAIRS: [&str; 2] = ["--auto-repair-enabled", "false"];

struct Scenario<'a> {
    cluster: Cluster,
    journal: &'a TimedJournal,
    transactions: &'a Load,
    backups: &'a Backups,
    restore_points: Vec<RestorePoint>,
    feeds: [Feed; 2],
    /// The last check has found the writes before this time on every replica.
    checked_until: i64,
}

/// The phases.
impl Scenario<'_> {
    async fn run_previous_release(&mut self) {
        self.backups.set_schedule(&self.cluster.nodes[0]).await;
        self.flush_compact_and_kill(0, Previous).await;
    }

    /// Returns the times within which it has taken a snapshot.
    async fn upgrade_with_a_hold(&mut self) -> RangeInclusive<i64> {
        for number in [2, 1, 0] {
            self.restart(number, Held).await;
        }
        let node = &self.cluster.nodes[1];
        define(node, "plain", "dropped").await;
        let changes = "ALTER TABLE plain.t ADD added text\nDROP TABLE plain.dropped";
        cql(node, changes).await;
        let saved = self.backups.take(node, self.transactions).await;
        self.restore_points.extend(saved);
        let snapshot = take_snapshot(node).await;
        let receiver = usize::from(self.lone_replica().await == 0);
        self.move_lone_tablet(receiver).await;
        self.flush_compact_and_kill(0, Held).await;
        let time = self.backups.mark_time(self.transactions).await;
        self.restore_points.push(time);
        snapshot
    }

    async fn go_back(&mut self) {
        // The first node that goes back gets a snapshot of group 0, a tablet and a repair from this build.
        self.stop(2).await;
        define(&self.cluster.nodes[0], "plain", "missed").await;
        for node in &self.cluster.nodes[..2] {
            post(node, "/raft/trigger_snapshot/0").await;
        }
        self.start(2, Previous).await;
        self.move_lone_tablet(2).await;
        let repair = self.cluster.nodes[0].nodetool(&["repair", "plain", "t"]);
        repair.await.unwrap();
        let missed = "SELECT u FROM plain.missed";
        assert_eq!(request(&self.cluster.nodes[2], All, missed).await, Ok(1));

        self.go_back_after_a_crash().await;
        self.restart(0, Previous).await;
        self.flush_compact_and_kill(1, Previous).await;
        // A restore to this time reads an archive that both releases have written.
        let time = self.backups.mark_time(self.transactions).await;
        self.restore_points.push(time);
    }

    /// Node 1 is killed with hints for node 2, and while each quorum needs it. The previous release must replay its commit log,
    /// its hints and its Raft state.
    async fn go_back_after_a_crash(&mut self) {
        self.kill(2).await;
        let hinted = "INSERT INTO lone.t (p, c) VALUES (0, 'hinted')";
        request(&self.cluster.nodes[1], Any, hinted).await.unwrap();
        self.cluster.kill(1);
        self.note_end(1);
        self.cluster.start(1, Previous).await;
        self.some_writes().await;
        self.start(2, Previous).await;
        until_rows(&self.cluster.nodes[2], "SELECT c FROM lone.t", 2).await;
    }

    /// It needs a checked history, so no transaction may be running.
    async fn restore_with_the_previous_release(&self, snapshot: RangeInclusive<i64>) {
        let (points, journal) = (&self.restore_points, self.journal);
        let restoring = self
            .backups
            .check_restores(points, journal, self.transactions);
        restoring.await;
        let node = &self.cluster.nodes[0];
        check_snapshot(node, journal, &snapshot).await;
        let undo = node.tool("restore", &["--undo", "plain.dropped"], &[]);
        undo.await.unwrap();
        for select in [
            "SELECT u FROM plain.dropped",
            "SELECT added FROM plain.t LIMIT 1",
        ] {
            assert_eq!(request(node, All, select).await, Ok(1), "{select}");
        }
    }

    async fn upgrade_and_finalize(&mut self) {
        for number in [0, 1, 2] {
            self.restart(number, Held).await;
        }
        self.move_lone_tablet(0).await;
        self.cluster.finalize().await;
        self.flush_compact_and_kill(2, Held).await;
        // The feeds lag by one check.
        self.check(0).await;
    }
}

/// The steps of the phases.
impl Scenario<'_> {
    /// Waits until each running node has coordinated each kind of write.
    async fn some_writes(&self) {
        let coordinators = self.cluster.addresses();
        self.journal.until_written_through(&coordinators).await;
        self.transactions.until_commits(1).await;
    }

    /// Leaves compacted and flushed files on all nodes, and writes that only the commit log has on the one that is killed.
    async fn flush_compact_and_kill(&mut self, number: usize, release: Release) {
        for operation in ["flush", "compact", "flush"] {
            self.some_writes().await;
            for node in &self.cluster.nodes {
                post(node, &format!("/storage_service/{operation}")).await;
            }
        }
        self.some_writes().await;
        self.kill(number).await;
        self.start(number, release).await;
    }

    async fn restart(&mut self, number: usize, release: Release) {
        self.stop(number).await;
        self.start(number, release).await;
    }

    async fn stop(&mut self, number: usize) {
        let wait = format!("--wait={}", HANG_TIMEOUT.as_secs());
        let words = ["ok-to-stop", "--reserve", "--allow-low-replication", &wait];
        self.cluster.nodes[number].nodetool(&words).await.unwrap();
        self.cluster.stop(number).await;
        self.go_on_without(number).await;
    }

    async fn kill(&mut self, number: usize) {
        self.cluster.kill(number);
        self.go_on_without(number).await;
    }

    /// With one node down, each write needs both others, whatever their releases.
    async fn go_on_without(&self, number: usize) {
        self.note_end(number);
        self.cluster.until_nodes_agree().await;
        self.some_writes().await;
        self.cluster.check_upgrade().await;
    }

    fn note_end(&self, number: usize) {
        let address = self.cluster.nodes[number].address();
        self.journal.note_end_of(address, self.checked_until);
    }

    async fn start(&mut self, number: usize, release: Release) {
        self.cluster.start(number, release).await;
        self.check(number).await;
    }

    /// Checks the tables on every node, the feeds through one, and the state of the upgrade.
    async fn check(&mut self, reader: usize) {
        self.some_writes().await;
        self.cluster.assert_no_symptoms();
        let (nodes, now) = (&self.cluster.nodes, micros());
        // The replicas come first, because a read at ALL repairs them.
        for node in nodes {
            tables::check_replica(node, self.journal, now).await;
        }
        for node in nodes {
            tables::check(node, self.journal, now..=i64::MAX).await;
        }
        // A change takes some seconds to reach the feed of an eventually consistent table, which no check should wait for.
        for feed in &mut self.feeds {
            let reading = feed.read_until(&nodes[reader], self.journal, self.checked_until);
            reading.await;
        }
        self.checked_until = now;
        self.cluster.check_upgrade().await;
    }

    async fn lone_replica(&self) -> usize {
        let nodes = &self.cluster.nodes;
        let (replicas, _) = placement(nodes, &nodes[0], "lone").await;
        replicas[0]
    }

    async fn move_lone_tablet(&self, receiver: usize) {
        let nodes = &self.cluster.nodes;
        let (from, to) = (&nodes[self.lone_replica().await], &nodes[receiver]);
        post(to, &move_path("lone", from, to).await).await;
        assert_eq!(self.lone_replica().await, receiver);
        let select = "SELECT c FROM lone.t WHERE p = 0 AND c = 'moved'";
        assert_eq!(request(to, One, select).await, Ok(1));
    }
}

#[tokio::test]
async fn a_held_upgrade_is_undone_and_repeated_without_a_loss() {
    if released_program().is_none() && by_length(true, false) {
        let why = "it takes minutes, so it runs only with MESSINA_UPGRADE_FROM or LONG_TESTS=1";
        backend_trials::skip("an upgrade that is undone under load", why);
        return;
    }
    let backups = Backups::new();
    let options = [&backups.options()[..], &NO_REPAIRS].concat();
    let cluster = Cluster::create(&[Previous; 3], 1, &options).await;
    let (first, addresses) = (&cluster.nodes[0], cluster.addresses());
    // The balancer would move the lone tablet too.
    post(first, "/storage_service/tablets/balancing?enabled=false").await;
    let load = Load::on_cluster(&cluster.nodes).await;
    tables::create(first, 3).await;
    cql(first, LONE_TABLE).await;

    let journal = TimedJournal::new(&tables::TABLES);
    let mut scenario = Scenario {
        cluster,
        journal: &journal,
        transactions: &load,
        backups: &backups,
        restore_points: Vec::new(),
        feeds: tables::feeds(),
        checked_until: micros(),
    };
    let phases = Box::pin(async {
        let phase = Box::pin(scenario.run_previous_release());
        load.check_lightly_during(phase).await;
        let phase = Box::pin(scenario.upgrade_with_a_hold());
        let snapshot = load.check_lightly_during(phase).await;
        let phase = Box::pin(scenario.go_back());
        load.check_lightly_during(phase).await;
        Box::pin(scenario.restore_with_the_previous_release(snapshot)).await;
        let phase = Box::pin(scenario.upgrade_and_finalize());
        load.check_lightly_during(phase).await;
    });
    journal.during(&addresses, phases).await;
    scenario.cluster.assert_previous_release_refuses().await;
}
