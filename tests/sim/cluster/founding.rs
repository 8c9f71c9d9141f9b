//! A node creates no second cluster, and joins no wrong one.

use std::sync::Arc;
use std::time::Duration;

use cql_types::Uuid;
use futures_util::future::join_all;
use node_config::{Host, Seed, Seeds};
use node_env::files::Crash;
use node_env::injection::{Action, Parameters, Times};
use node_env::{Clock as _, SeededRng, SimResolver};
use node_rpc::simulation::SimNetwork;
use tokio::time::{sleep, timeout};

use super::membership::kill;
use super::{HEAL_TIMEOUT, Member, address, cluster};
use crate::machine::{Machine, run};

fn count_members(member: &Member) -> usize {
    let state = member.node.shared.published.load();
    state.topology.present().count()
}

#[test]
fn nobody_begins_to_join_a_founder_that_can_still_lose_its_cluster() {
    run(1, async {
        let network = SimNetwork::new(SeededRng::new(1));
        let mut first = Machine::in_network(&network, 1, 1);
        let (delay, once) = (Action::Delay(HEAL_TIMEOUT), Times::Once { skip: 0 });
        first
            .injections
            .enable_early("group0_keep_after", delay, once, Parameters::new());
        let founding = async {
            assert!(
                timeout(Duration::from_secs(3), first.boot(1))
                    .await
                    .is_err()
            );
            let now = first.sim.clock.wall_micros();
            first.crash(None, Crash::Process, 1).await;
            // The disk has kept nothing, so the node has another host ID.
            let empty = Machine::in_network(&network, 1, 2).joining([address(1)], now);
            Member::start(1, empty).await
        };
        let joining = Member::start(2, Machine::in_network(&network, 2, 1));
        let both = async { tokio::join!(founding, joining) };
        let (_founder, joined) = timeout(6 * HEAL_TIMEOUT, both).await.unwrap();
        assert_eq!(count_members(&joined), 2);
    });
}

fn cluster_id(member: &Member) -> Uuid {
    let membership = member.node.shared.endpoint.membership();
    membership.cluster_id().unwrap()
}

fn with_id(mut machine: Machine, id: Uuid) -> Machine {
    machine.options.identity.join.waits = true;
    machine.options.config.options.cluster_id = Some(id.to_string());
    machine
}

#[test]
fn an_empty_sole_seed_with_a_cluster_id_creates_no_cluster_even_on_request() {
    run(1, async {
        let (network, members) = cluster(1, &[]).await;
        let id = cluster_id(&members[0]);
        // No member is left to call the empty node.
        let _machines = join_all(members.into_iter().map(kill)).await;
        let mut empty = with_id(Machine::in_network(&network, 1, 2), id);
        let startup = Arc::clone(&empty.options.startup);
        let init = async {
            sleep(HEAL_TIMEOUT).await;
            (startup.wait().unwrap(), startup.init(1).await.unwrap_err())
        };
        let (started, (wait, refusal)) =
            tokio::join!(timeout(6 * HEAL_TIMEOUT, empty.boot(1)), init);
        assert!(started.is_err());
        assert!(wait.contains(&id.to_string()), "{wait}");
        assert!(refusal.contains("remove cluster_id"), "{refusal}");
    });
}

#[test]
fn a_node_with_a_cluster_id_passes_over_another_cluster_of_the_same_name() {
    run(1, async {
        let ((network, members), dns) = (cluster(1, &[]).await, SimResolver::default());
        let now = members[0].machine.sim.clock.wall_micros();
        let alone =
            |number| Machine::in_network(&network, number, 1).joining([address(number)], now);
        let other = Member::start(4, alone(4)).await;
        let mut machine = with_id(alone(5), cluster_id(&members[0]));
        machine.sim.resolver = dns.clone();
        machine.options.config.options.seeds = Seeds(vec![Seed {
            host: Host::Name("nodes".to_owned()),
            port: None,
        }]);
        dns.set("nodes", &[address(4)]);
        let startup = Arc::clone(&machine.options.startup);
        let correct = async {
            sleep(HEAL_TIMEOUT).await;
            dns.set("nodes", &[address(4), address(2)]);
            startup.wait()
        };
        let (joined, wait) = tokio::join!(
            timeout(6 * HEAL_TIMEOUT, Member::start(5, machine)),
            correct
        );
        let (joined, wait) = (joined.unwrap(), wait.unwrap());
        assert!(wait.contains(&cluster_id(&other).to_string()), "{wait}");
        assert_eq!((count_members(&joined), count_members(&other)), (4, 1));
        assert_eq!(cluster_id(&joined), cluster_id(&members[0]));
    });
}

#[test]
fn a_member_starts_only_with_the_id_of_its_cluster() {
    run(1, async {
        let (_network, mut members) = cluster(1, &[]).await;
        let id = cluster_id(&members[0]);
        let mut machine = with_id(kill(members.remove(2)).await, Uuid::from_u128(7));
        let why = machine.boot(1).await.map(drop).unwrap_err().to_string();
        assert!(why.contains(&format!("the ID {id}")), "{why}");
        machine.crash(None, Crash::Process, 1).await;
        let member = Member::start(3, with_id(machine, id)).await;
        assert_eq!(count_members(&member), 3);
    });
}
