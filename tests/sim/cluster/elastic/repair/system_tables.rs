//! Each remedy for a loss in the system tables, on a running node and at a start.

use std::ops::{Bound, Range};
use std::path::Path;

use backend::Direction;
use backend_memory::EngineKind;
use cql_types::Consistency::{All, One, Quorum};
use cql_types::Space;
use messina::health::{Response, StopCheck};
use node_api::StopRequest;
use node_cluster::{Remedy, remedies};
use node_env::InjectedBugs;
use node_env::injection::Action;
use node_repair::system_losses::{problems, stop_obstacle};
use node_storage::bugs::LocalLossWithoutRemedy;
use system_tables::AnyTable;
use system_tables::system::{
    batchlog_v2, discovery, messina_hints, messina_raft_groups, messina_view_checks,
    messina_view_updates, peers, peers_v2, raft_groups, tablets, topology,
};
use tokio::time::sleep;

use super::super::super::Member;
use super::super::super::node_identity::rejection;
use super::super::injected_bugs::assert_needed;
use super::super::strong_loss::{VALUES, all, heals, member_ids, set_all};
use super::super::{Cluster, SECOND, TABLE, all_keys, replication};
use super::damage::{has_losses, keys};
use crate::machine::{Machine, run};

const VIEW: &str = "CREATE MATERIALIZED VIEW k.by_v AS SELECT p, v FROM k.t \
     WHERE p IS NOT NULL AND v IS NOT NULL PRIMARY KEY (v, p)";

/// The engine `memory` can lose any keys.
async fn cluster(bugs: InjectedBugs, nodes: u8, table: &str) -> Cluster {
    let empty = Cluster {
        engine: Some(EngineKind::Memory),
        ..Cluster::empty(bugs)
    };
    Cluster::found(empty, nodes, usize::from(nodes), table).await
}

async fn strong(bugs: InjectedBugs, nodes: u8) -> Cluster {
    let cluster = cluster(bugs, nodes, "DROP KEYSPACE k").await;
    let keyspace = format!(
        "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 2}} AND consistency = 'global'",
        replication(usize::from(nodes))
    );
    for definition in [&keyspace, TABLE] {
        cluster.node(1).run(One, definition).await;
    }
    sleep(SECOND).await;
    set_all(&cluster, 1).await;
    cluster
}

fn keys_of(table: &dyn AnyTable) -> Range<Vec<u8>> {
    let space = table.declaration().space.unwrap();
    keys(Space(space), Space(space + 1))
}

fn all_system_tables() -> Range<Vec<u8>> {
    keys(Space(1), Space::FIRST_DYNAMIC)
}

/// Afterwards no commit log brings a row back.
async fn flush(member: &Member) {
    member.node.local.flush().await.unwrap();
    for shard in &member.node.shards {
        shard.replica.store().flush().await.unwrap();
    }
}

fn lose(machine: &Machine, keys: Range<Vec<u8>>) {
    machine.disk.lose(Path::new("/node/engine"), keys);
}

/// Returns whether the loss has ended some seconds later.
async fn gets_over(member: &Member, keys: Range<Vec<u8>>) -> bool {
    flush(member).await;
    lose(&member.machine, keys);
    sleep(15 * SECOND).await;
    !has_losses(member)
}

async fn restart(cluster: &mut Cluster, number: u8) {
    let machine = cluster.kill(number).await;
    cluster.start(number, machine).await;
    sleep(3 * SECOND).await;
}

/// Starts a node that has lost some tables while it was stopped; returns whether it serves.
async fn starts_without(cluster: &mut Cluster, number: u8, lost: &[Range<Vec<u8>>]) -> bool {
    flush(cluster.node(number)).await;
    let mut machine = cluster.kill(number).await;
    lost.iter().for_each(|keys| lose(&machine, keys.clone()));
    let booted = machine.boot(1 + u32::from(number) % 2).await;
    let Ok(node) = booted.inspect_err(|error| println!("{error}")) else {
        return false;
    };
    cluster.members.push(Member {
        number,
        machine,
        node,
    });
    sleep(3 * SECOND).await;
    true
}

fn digest(member: &Member) -> u128 {
    member.state().system_cache.group0_digest()
}

#[test]
fn a_running_node_writes_all_system_tables_again_and_starts_from_them() {
    for nodes in [1, 3] {
        assert_needed(LocalLossWithoutRemedy, async |bugs| {
            let mut cluster = cluster(bugs, nodes, TABLE).await;
            cluster.node(1).run(One, "TRUNCATE k.t").await;
            cluster.fill(All).await;
            let (host, before) = (cluster.node(1).host(), digest(cluster.node(1)));
            if !gets_over(cluster.node(1), all_system_tables()).await {
                return false;
            }
            assert_eq!(digest(cluster.node(1)), before);
            // The second start has only the engine to go by.
            for _ in 0..2 {
                restart(&mut cluster, 1).await;
                flush(cluster.node(1)).await;
            }
            let node = cluster.node(1);
            node.run(One, "CREATE TABLE k.u (p int PRIMARY KEY)").await;
            sleep(SECOND).await;
            assert!(
                cluster
                    .members
                    .iter()
                    .all(|one| digest(one) == digest(node))
            );
            node.host() == host && node.keys("k.t").await == all_keys()
        });
    }
}

#[test]
fn schema_changes_go_on_while_the_tables_are_written_again() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, 3, TABLE).await;
        for number in 0..40 {
            let create = format!("CREATE TABLE k.t{number} (p int PRIMARY KEY)");
            cluster.node(1).run(One, &create).await;
        }
        let node = cluster.node(2);
        flush(node).await;
        lose(&node.machine, all_system_tables());
        for number in 0..40 {
            node.run(One, &format!("DROP TABLE k.t{number}")).await;
            sleep(SECOND / 30).await;
        }
        sleep(5 * SECOND).await;
        assert!(!has_losses(node));
        flush(node).await;
        restart(&mut cluster, 2).await;
        assert_eq!(digest(cluster.node(2)), digest(cluster.node(1)));
    });
}

#[test]
fn a_node_that_could_not_start_again_says_so() {
    run(1, async {
        let cluster = cluster(InjectedBugs::only(LocalLossWithoutRemedy), 3, TABLE).await;
        let (damaged, asked) = (cluster.node(2), cluster.node(1));
        let health = || problems(&damaged.state(), &damaged.node.shared.storage).join("\n");
        let request = StopRequest {
            nodes: vec![damaged.host().to_string()],
            ..StopRequest::default()
        };
        let standing = async |host| {
            let member = cluster.members.iter().find(|one| one.host() == host);
            Response::Standing(StopCheck::new(member.unwrap().node.shared.clone()).standing())
        };
        let reasons = async || {
            let check = StopCheck::new(asked.node.shared.clone());
            check
                .run(&request, &standing)
                .await
                .unwrap()
                .reasons
                .join("\n")
        };
        // A start fetches this one.
        lose(&damaged.machine, keys_of(&tablets::TABLE));
        assert_eq!(health(), "");
        assert!(!reasons().await.contains("could not start again"));

        lose(&damaged.machine, all_system_tables());
        for text in [health(), reasons().await] {
            let parts = ["could not start again", "system.local", "replace this node"];
            assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        }
    });
}

/// The engine `memory` isolates no damage.
#[test]
fn a_node_whose_verification_keeps_failing_is_not_ok_to_stop() {
    run(1, async {
        let cluster = cluster(InjectedBugs::NONE, 1, TABLE).await;
        let member = cluster.node(1);
        let storage = &member.node.shared.storage;
        let insert = "INSERT INTO k.t (p, v) VALUES (1, 1)";
        member.run(One, insert).await;
        flush(member).await;
        storage.compact().await.unwrap();
        let obstacle = || stop_obstacle(&member.state(), storage);
        assert_eq!(obstacle(), None);

        let (key, _) = {
            let start = Space::FIRST_DYNAMIC.0.to_be_bytes();
            let snapshot = storage.engine().snapshot();
            let from = Bound::Included(&start[..]);
            let scan = snapshot.scan(from, Bound::Unbounded, Direction::Forward);
            scan.unwrap().next().unwrap().unwrap()
        };
        let disk = &member.machine.disk;
        assert!(disk.damage_key(Path::new("/node/engine"), &key));
        storage.verifier().set_interval(10 * SECOND);
        for _ in 0..600 {
            if obstacle().is_some() {
                break;
            }
            sleep(SECOND).await;
        }
        let obstacle = obstacle().unwrap();
        let cause = "verification keeps failing";
        assert!(obstacle.contains(cause), "{obstacle}");
    });
}

#[test]
fn a_start_fetches_the_lost_tables_of_group_0() {
    let fetched = remedies().into_iter();
    let fetched = fetched.filter(|(.., remedy)| *remedy == Remedy::RewriteOrFetch);
    let every = Vec::from_iter(fetched.map(|(_, table, _)| keys_of(table)));
    let some = [
        vec![keys_of(&topology::TABLE), keys_of(&discovery::TABLE)],
        vec![keys_of(&peers_v2::TABLE)],
        every,
    ];
    for lost in some {
        assert_needed(LocalLossWithoutRemedy, async |bugs| {
            let mut cluster = cluster(bugs, 3, TABLE).await;
            cluster.fill(All).await;
            if !starts_without(&mut cluster, 2, &lost).await {
                return false;
            }
            for _ in 0..2 {
                let node = cluster.node(2);
                assert!(!has_losses(node));
                assert_eq!(digest(node), digest(cluster.node(1)));
                assert_eq!(node.keys("k.t").await, all_keys());
                let own = &*node.state().system_cache;
                assert_eq!(peers::scan(own).unwrap().len(), 2);
                assert_eq!(peers_v2::scan(own).unwrap().len(), 2);
                flush(node).await;
                restart(&mut cluster, 2).await;
            }
            true
        });
    }
}

#[test]
fn a_start_without_a_remedy_names_the_tables_and_the_replacement() {
    for (nodes, lost, table) in [
        (3, all_system_tables(), "system.local"),
        (1, keys_of(&tablets::TABLE), "system.tablets"),
    ] {
        run(1, async {
            let mut cluster = cluster(InjectedBugs::NONE, nodes, TABLE).await;
            flush(cluster.node(1)).await;
            let mut machine = cluster.kill(1).await;
            lose(&machine, lost.clone());
            for _ in 0..2 {
                let why = rejection(&mut machine).await;
                let parts = ["stored data is damaged", table, "replace this node"];
                assert!(parts.iter().all(|part| why.contains(part)), "{why}");
            }
        });
    }
}

#[test]
fn running_replicas_write_their_raft_state_again_and_keep_their_majority() {
    assert_needed(LocalLossWithoutRemedy, async |bugs| {
        let mut cluster = strong(bugs, 3).await;
        let ids = member_ids(&cluster, 1);
        cluster.lose(3).await;
        if !gets_over(cluster.node(1), all_system_tables()).await {
            return false;
        }
        set_all(&cluster, 2).await;
        flush(cluster.node(1)).await;
        restart(&mut cluster, 1).await;
        sleep(5 * SECOND).await;
        let strong = &cluster.node(1).node.shared.strong;
        assert_eq!((strong.suspended_groups(), strong.failed_groups()), (0, 0));
        assert_eq!(cluster.node(1).run(Quorum, VALUES).await, all(2));
        set_all(&cluster, 3).await;
        member_ids(&cluster, 1) == ids && cluster.node(2).run(Quorum, VALUES).await == all(3)
    });
}

#[test]
fn a_start_that_lacks_raft_state_has_its_replicas_rebuilt() {
    for lost in [
        keys_of(&raft_groups::TABLE),
        keys_of(&messina_raft_groups::TABLE),
    ] {
        for nodes in [1, 3] {
            assert_needed(LocalLossWithoutRemedy, async |bugs| {
                let mut cluster = strong(bugs, nodes).await;
                let ids = member_ids(&cluster, 1);
                assert!(starts_without(&mut cluster, 1, std::slice::from_ref(&lost)).await);
                if has_losses(cluster.node(1)) || !heals(&cluster, nodes.into(), 1).await {
                    return false;
                }
                set_all(&cluster, 2).await;
                nodes == 1 || member_ids(&cluster, 1).is_disjoint(&ids)
            });
        }
    }
}

#[test]
fn repair_makes_up_for_lost_hints() {
    for is_running in [true, false] {
        assert_needed(LocalLossWithoutRemedy, async |bugs| {
            let mut cluster = cluster(bugs, 3, TABLE).await;
            let (_, absent) = cluster.lose(3).await;
            cluster.fill(Quorum).await;
            sleep(SECOND).await;
            let lost = [keys_of(&messina_hints::TABLE), keys_of(&batchlog_v2::TABLE)];
            if is_running {
                flush(cluster.node(1)).await;
                (lost.into_iter()).for_each(|keys| lose(&cluster.node(1).machine, keys));
            } else {
                assert!(starts_without(&mut cluster, 1, &lost).await);
            }
            cluster.start(3, absent).await;
            cluster.repair_automatically(0);
            sleep(90 * SECOND).await;
            let backlog = &cluster.node(1).node.shared.hint_backlog;
            backlog.queues() == 0 && cluster.node(3).keys("k.t").await == all_keys()
        });
    }
}

#[test]
fn a_view_check_makes_up_for_lost_view_updates() {
    for loses_checks in [false, true] {
        assert_needed(LocalLossWithoutRemedy, async |bugs| {
            let mut cluster = cluster(bugs, 3, TABLE).await;
            cluster.node(1).run(One, VIEW).await;
            sleep(10 * SECOND).await;
            for member in &cluster.members {
                member.inject("view_update_send", Action::Fail);
            }
            let update = "UPDATE k.t SET v = 7 WHERE p = 1";
            drop(cluster.node(1).request(All, update).await);
            if loses_checks {
                let lost = [
                    keys_of(&messina_view_checks::TABLE),
                    keys_of(&messina_view_updates::TABLE),
                ];
                assert!(starts_without(&mut cluster, 3, &lost).await);
            }
            for member in &cluster.members {
                flush(member).await;
                lose(&member.machine, keys_of(&messina_view_updates::TABLE));
                member.end_injections();
            }
            sleep(120 * SECOND).await;
            let (node, select) = (cluster.node(1), "SELECT v FROM k.by_v");
            if cluster.members.iter().any(has_losses) || node.run(All, select).await != [7] {
                return false;
            }
            // No later write waits for the update that is gone.
            node.run(All, "UPDATE k.t SET v = 8 WHERE p = 1").await;
            node.run(All, select).await == [8]
        });
    }
}
