//! What `messina restore` makes of an archive whose cluster has lost nodes or objects.

use std::sync::Arc;

use bytes::Bytes;
use cql_types::Consistency::{One, Quorum};
use cql_types::ShardId;
use futures_util::TryStreamExt as _;
use futures_util::future::LocalBoxFuture;
use node_backup::{Contact, restore_through};
use node_backup_format::restore::time_text;
use node_env::files::Crash;
use node_env::{Clock as _, SimClock};
use node_nodetool::Console;
use node_repository::{Location, SimStores};
use node_rpc::Peers;
use node_snapshot::{StepError, route};
use tokio::time::sleep;

use super::super::{Member, cluster_with};
use super::{BackupChange, LOCATION, UPLOADED, between_writes, change, open, schedule};
use crate::machine::run;

const ONE_REPLICA: &str = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}";
const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";

/// The only node of the cluster that gets the rows.
struct Target(Member);

impl Contact for Target {
    fn send_step(&self, request: Bytes) -> LocalBoxFuture<'_, Result<Bytes, StepError>> {
        Box::pin(async move {
            let node = &self.0.node.shared;
            let peers = Peers::new(node.endpoint.clone(), ShardId(0));
            Ok(route(node.backups(), &peers, request).await)
        })
    }

    fn check_view<'a>(
        &'a self,
        _: &'a str,
        _: &'a str,
    ) -> LocalBoxFuture<'a, Result<u64, StepError>> {
        unreachable!("these tables have no views")
    }
}

fn log(text: &str) {
    tracing::info!("restore: {}", text.trim_end());
}

impl Target {
    async fn restore(&self, line: &str) -> Result<String, String> {
        let mut arguments = vec![LOCATION, "--replication", ONE_REPLICA];
        arguments.extend(line.split(' '));
        let console = Console {
            write: &log,
            is_terminal: false,
        };
        restore_through(self, &arguments, console).await
    }

    async fn expect_refusal(&self, line: &str, words: &[&str]) {
        let why = self.restore(line).await.unwrap_err();
        assert!(words.iter().all(|word| why.contains(*word)), "{why}");
    }
}

/// A cluster with a node for each of the racks, which has taken its first backup, and another cluster.
async fn clusters(racks: &[&str], definitions: &[&str]) -> (SimStores, Vec<Member>, Target) {
    let clock = Arc::new(SimClock::follow_tokio(SimClock::START_MICROS));
    let server = SimStores::new(1, Arc::<SimClock>::clone(&clock));
    let mut all = Vec::new();
    for (seed, racks, definitions) in [(1, racks, definitions), (2, &["a"][..], &[][..])] {
        let nodes = u8::try_from(racks.len()).unwrap();
        let started = cluster_with(nodes, seed, definitions, |number, machine| {
            let own = &machine.sim.clock;
            own.jump_wall_micros(clock.wall_micros() - own.wall_micros());
            machine.options.backup_stores = Some(Arc::new(server.client()));
            machine.options.identity.rack = racks[usize::from(number - 1)].to_owned();
        });
        all.push(started.await.1);
    }
    let (target, members) = (Target(all.pop().unwrap().remove(0)), all.remove(0));
    change(&members[0], BackupChange::Set(schedule(LOCATION))).await;
    sleep(UPLOADED).await;
    (server, members, target)
}

async fn crash_last(members: &mut Vec<Member>) {
    let mut last = members.pop().unwrap();
    last.machine.crash(Some(last.node), Crash::Process, 1).await;
    sleep(UPLOADED).await;
}

#[test]
fn the_quorum_writes_while_a_rack_of_two_nodes_is_down_are_restored() {
    run(1, async {
        let (_server, mut members, target) = clusters(&["a", "b", "b", "c", "c"], &[TABLE]).await;
        crash_last(&mut members).await;
        crash_last(&mut members).await;
        for key in 0..20 {
            members[0].insert(Quorum, "k.t", key).await.unwrap();
        }
        sleep(UPLOADED * 2).await;
        let said = target
            .restore("--at latest --only k --as past")
            .await
            .unwrap();
        assert!(
            said.contains("every write at QUORUM or LOCAL_QUORUM is restored"),
            "{said}"
        );
        assert_eq!(target.0.keys("past.t").await, Vec::from_iter(0..20));
    });
}

#[test]
fn a_table_without_a_replica_is_named_and_holds_back_no_other() {
    run(1, async {
        let keyspace = format!(
            "CREATE KEYSPACE s WITH replication = {ONE_REPLICA} AND tablets = {{'initial': 8}}"
        );
        let definitions = [
            TABLE,
            keyspace.as_str(),
            "CREATE TABLE s.t (p int PRIMARY KEY)",
        ];
        let (_server, mut members, target) = clusters(&["a"; 3], &definitions).await;
        crash_last(&mut members).await;
        members[0].insert(Quorum, "k.t", 1).await.unwrap();
        let time = time_text(between_writes(&members[0]).await);
        sleep(UPLOADED * 2).await;
        let words = ["s.t: even writes at QUORUM", "--allow-missing-writes"];
        target.expect_refusal("--at latest", &words).await;
        target.expect_refusal(&format!("--at {time}"), &words).await;
        target
            .restore("--at latest --only k --as past")
            .await
            .unwrap();
        assert_eq!(target.0.keys("past.t").await, [1]);
        let said = target
            .restore("--at latest --allow-missing-writes")
            .await
            .unwrap();
        assert!(said.contains(words[0]), "{said}");
        assert!(said.contains("it is partial"), "{said}");
        assert_eq!(target.0.keys("k.t").await, [1]);
    });
}

async fn names_in(member: &Member, folder: &str) -> Vec<String> {
    let objects = open(member).await.list(folder, None);
    objects.map_ok(|one| one.name).try_collect().await.unwrap()
}

fn delete_all(server: &SimStores, names: &[String]) {
    assert!(!names.is_empty());
    for name in names {
        server.set(&Location::new(LOCATION), name, None);
    }
}

#[test]
fn a_backup_right_after_the_archive_was_deleted_makes_later_times_restorable() {
    run(1, async {
        let (server, members, target) = clusters(&["a"; 3], &[TABLE]).await;
        members[0].insert(Quorum, "k.t", 0).await.unwrap();
        sleep(UPLOADED).await;
        delete_all(&server, &names_in(&members[0], "archive").await);
        change(&members[0], BackupChange::Request).await;
        sleep(UPLOADED).await;
        members[0].insert(One, "k.t", 1).await.unwrap();
        let time = time_text(between_writes(&members[0]).await);
        let said = target
            .restore(&format!("--at {time} --only k --as past"))
            .await
            .unwrap();
        assert!(!said.contains("Warning"), "{said}");
        assert_eq!(target.0.keys("past.t").await, [0, 1]);
    });
}

#[test]
fn a_time_is_restored_from_an_earlier_backup_if_the_objects_of_the_newest_are_gone() {
    run(1, async {
        let (server, members, target) = clusters(&["a"], &[TABLE]).await;
        let old = names_in(&members[0], "format-2/nodes").await;
        members[0].insert(One, "k.t", 0).await.unwrap();
        change(&members[0], BackupChange::Request).await;
        sleep(UPLOADED * 2).await;
        let mut new = names_in(&members[0], "format-2/nodes").await;
        new.retain(|name| name.contains("/data/") && !old.contains(name));
        delete_all(&server, &new);
        target
            .restore("--at latest --only k --as past")
            .await
            .unwrap();
        assert_eq!(target.0.keys("past.t").await, [0]);
    });
}
