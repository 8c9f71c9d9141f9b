//! The replicas of a tablet have the same shard number, so their requests take no second hop.

use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{All, One};
use messina_sim::tablets::{tablet, tablets};
use node_env::InjectedBugs;
use node_group0::NodeOperation;
use tokio::time::sleep;

use super::super::Member;
use super::{Cluster, KEYS, SECOND, TABLE, replication, until};
use crate::machine::run;

const SHARDS: u32 = 4;

async fn join(cluster: &mut Cluster, number: u8) {
    let mut machine = cluster.machine(number);
    let node = machine.boot(SHARDS).await.unwrap();
    cluster.members.push(Member {
        number,
        machine,
        node,
    });
}

/// Writes and reads each key through the shard that owns it on each replica, as a driver that knows
/// the tablets does. Returns how many requests the replicas have forwarded meanwhile.
async fn forwarded(cluster: &Cluster) -> u64 {
    let total = || -> u64 {
        let shards = cluster
            .members
            .iter()
            .flat_map(|member| &member.node.shards);
        shards
            .map(|shard| shard.replica.counters().forwarded.get())
            .sum()
    };
    let before = total();
    for key in 0..KEYS {
        for member in cluster.replicas(key).0 {
            let shard = tablet(&member.state(), key).shard_on(member.host(), SHARDS);
            let mut client = member.node.connect(shard.unwrap().index()).await.unwrap();
            for statement in [
                format!("INSERT INTO k.t (p) VALUES ({key})"),
                format!("SELECT p FROM k.t WHERE p = {key}"),
            ] {
                let parameters = OutgoingParameters::new(All);
                client.query_with(&statement, &parameters).await.unwrap();
            }
        }
    }
    total() - before
}

fn is_aligned(member: &Member) -> bool {
    let state = member.state();
    tablets(&state).iter().all(|tablet| {
        let replicas = &tablet.replicas;
        replicas.iter().all(|one| one.shard == replicas[0].shard)
    })
}

#[test]
fn replicas_forward_no_request_of_a_shard_aware_client() {
    run(1, async {
        let mut cluster = Cluster::empty(InjectedBugs::NONE);
        join(&mut cluster, 1).await;
        let keyspace = format!("CREATE KEYSPACE k WITH {}", replication(3));
        for definition in [keyspace.as_str(), TABLE] {
            cluster.node(1).run(One, definition).await;
        }
        for number in [2, 3] {
            join(&mut cluster, number).await;
        }
        cluster.settle(3).await;
        sleep(SECOND).await;
        assert_eq!(forwarded(&cluster).await, 0);

        // One node has each tablet on the next shard, as an earlier release may have placed it.
        cluster.stop_balancer().await;
        let member = cluster.node(2);
        for one in tablets(&member.state()).to_vec() {
            let from = one.shard_on(member.host(), SHARDS).unwrap().0;
            let to = (from + 1) % SHARDS;
            member
                .node
                .move_tablet(one.last_token, from, to)
                .await
                .unwrap();
        }
        sleep(30 * SECOND).await;
        // Of the six pairs of coordinator and replica, four are misaligned, for writes and reads.
        assert!(forwarded(&cluster).await >= 8 * u64::from(KEYS.unsigned_abs()));

        let enable = NodeOperation::SetBalancing(true);
        member.operate(enable).await.unwrap();
        until("the replicas are aligned", || {
            cluster.members.iter().all(is_aligned)
        })
        .await;
        sleep(SECOND).await;
        assert_eq!(forwarded(&cluster).await, 0);
    });
}
