//! Recoveries of group 0 and backups while a healed node has writes to deliver.

use cql_types::Consistency::{All, One};
use cql_types::{HostId, ShardId};
use node_env::InjectedBugs;
use node_env::injection::Action;
use node_rpc::Peers;
use node_snapshot::{
    Description, Id, Manifest, Message, Names, Request, Step, StepError, Take, route,
};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use super::super::super::Member;
use super::super::healing::{SELECT, await_delivered, cluster};
use super::super::injected_bugs::assert_needed;
use super::super::recovery::give_up;
use super::super::{Cluster, SECOND, TABLE, TIMEOUT, until};
use super::retained_rows::{lone_write, start_without_delivery};
use crate::machine::run;

/// The nodes of four other than node 1 and the healed one.
fn others(healed: u8) -> [u8; 2] {
    let numbers = Vec::from_iter((2..=4).filter(|number| *number != healed));
    numbers.try_into().unwrap()
}

/// Kills two of the three nodes that vote while the fourth is out, and returns them.
async fn lose_majority(cluster: &mut Cluster, healed: u8) -> [HostId; 2] {
    let dead = others(healed).map(|number| cluster.node(number).host());
    until("the three live nodes vote", || {
        let voters = cluster.node(1).state().voters();
        let live = Vec::from_iter(cluster.members.iter().map(Member::host));
        (voters.iter().flatten()).all(|host| live.contains(host))
    })
    .await;
    sleep(SECOND).await;
    for number in others(healed) {
        cluster.kill(number).await;
    }
    sleep(5 * SECOND).await;
    dead
}

fn names(hosts: &[HostId]) -> Vec<String> {
    hosts.iter().map(HostId::to_string).collect()
}

/// What node 1 has of the row, once it answers alone again.
async fn read_alone(cluster: &Cluster) -> Vec<i32> {
    let required = &cluster
        .node(1)
        .node
        .shared
        .group0
        .reports()
        .quorum_keyspaces;
    until("one replica is enough again", || required.load().is_empty()).await;
    cluster.node(1).run(One, SELECT).await
}

#[test]
fn a_node_that_is_out_waits_for_the_end_of_a_recovery_and_then_delivers() {
    assert_needed(messina::bugs::ServeDuringRecovery, async |bugs| {
        let mut cluster = cluster(bugs, "1111", 3, TABLE).await;
        let (number, machine) = lone_write(&mut cluster).await;
        let dead = lose_majority(&mut cluster, number).await;
        let first = cluster.node(1);
        first.inject(
            "group0_recovery_before_founding",
            Action::Delay(20 * SECOND),
        );
        let starting = async {
            let member = timeout(TIMEOUT, Member::start(number, machine))
                .await
                .unwrap();
            let has_new_tables = member.state().topology.is_excluded(dead[0]);
            (member, has_new_tables)
        };
        let ((member, has_new_tables), ()) = tokio::join!(Box::pin(starting), async {
            sleep(5 * SECOND).await;
            first
                .node
                .shared
                .recovery
                .recover(names(&dead))
                .await
                .unwrap();
        });
        if !has_new_tables {
            return false;
        }
        cluster.members.push(member);
        await_delivered(&cluster).await;
        assert_eq!(read_alone(&cluster).await, [7]);
        true
    });
}

#[test]
fn a_recovery_gives_up_a_node_that_is_out_only_if_it_is_named() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, "1111", 3, TABLE).await;
        let hosts = Vec::from_iter(cluster.members.iter().skip(1).map(Member::host));
        let (number, _machine) = lone_write(&mut cluster).await;
        let dead = lose_majority(&mut cluster, number).await;
        let recovery = &cluster.node(1).node.shared.recovery;
        let refusal = recovery
            .recover(names(&dead))
            .await
            .unwrap_err()
            .to_string();
        assert!(refusal.contains(&format!("127.0.0.{number}")), "{refusal}");
        recovery.recover(names(&hosts)).await.unwrap();
        // Its mark and its purge hold end.
        await_delivered(&cluster).await;
        assert_eq!(read_alone(&cluster).await, [0; 0]);
    });
}

#[test]
fn a_delivery_goes_on_after_a_recovery() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, "1111", 3, TABLE).await;
        let (number, machine) = lone_write(&mut cluster).await;
        start_without_delivery(&mut cluster, number, machine).await;
        give_up(&mut cluster, others(number)).await;
        await_delivered(&cluster).await;
        assert_eq!(read_alone(&cluster).await, [7]);
    });
}

/// Sends a step of a backup, as `messina backup` does.
async fn post<T: DeserializeOwned>(member: &Member, hosts: Vec<Id>, step: Step) -> T {
    let node = &member.node.shared;
    let peers = Peers::new(node.endpoint.clone(), ShardId(0));
    let request = Message::encode(&Request { hosts, step }, &[]);
    let response = route(node.backups(), &peers, request).await;
    let response = Message::<Result<T, StepError>>::decode(response).unwrap();
    response.value.unwrap()
}

#[test]
fn a_backup_does_without_a_healed_node_until_it_returns() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, "1111", 3, TABLE).await;
        let (number, machine) = lone_write(&mut cluster).await;
        let keyspaces = || Names(vec!["k".to_owned()]);
        let describe = || Step::Describe(keyspaces());
        let live: Description = post(cluster.node(1), Vec::new(), describe()).await;
        let hosts = Vec::from_iter(live.members.iter().map(|member| member.host));
        let take = Step::Take(Take {
            tag: "backup".to_owned(),
            names: keyspaces(),
            ttl: 0,
            skip_flush: false,
        });
        let manifests: Vec<Result<Manifest, StepError>> = post(cluster.node(1), hosts, take).await;
        assert_eq!(manifests.len(), 3);
        for manifest in manifests {
            assert!(manifest.unwrap().catalog.table("k", "t").is_some());
        }
        cluster.start(number, machine).await;
        await_delivered(&cluster).await;
        let live: Description = post(cluster.node(1), Vec::new(), describe()).await;
        assert_eq!(live.members.len(), 4);
        assert_eq!(cluster.node(1).run(All, SELECT).await, [7]);
    });
}
