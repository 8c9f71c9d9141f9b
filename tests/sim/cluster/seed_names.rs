//! New nodes without `wait_for_init` that have a name among their seeds.

use std::sync::Arc;

use node_config::{Host, Seed};
use node_env::{Clock as _, SimResolver};
use rstest::rstest;
use tokio::time::{sleep, timeout};

use super::{HEAL_TIMEOUT, Member, address, cluster};
use crate::machine::{Machine, run};

const NAME: &str = "cluster";

/// In one of the cases the peer has the smaller host ID, which makes it the one to create a cluster.
#[rstest]
#[case(4, 5)]
#[case(5, 4)]
fn a_peer_waits_for_the_unresolved_seed_of_another_node(#[case] named: u8, #[case] peer: u8) {
    run(1, async {
        let ((network, members), dns) = (cluster(1, &[]).await, SimResolver::default());
        let now = members[0].machine.sim.clock.wall_micros();
        let new =
            |number, seed| Machine::in_network(&network, number, 1).joining([address(seed)], now);
        let (mut with_name, without_name) = (new(named, peer), new(peer, named));
        with_name.sim.resolver = dns.clone();
        with_name.options.config.options.seeds.0.push(Seed {
            host: Host::Name(NAME.to_owned()),
            port: None,
        });
        let startup = Arc::clone(&without_name.options.startup);
        let resolve = async {
            sleep(HEAL_TIMEOUT).await;
            dns.set(NAME, &[address(1)]);
            startup.wait()
        };
        let all = async {
            tokio::join!(
                Member::start(named, with_name),
                Member::start(peer, without_name),
                resolve
            )
        };
        let (_named, _peer, wait) = timeout(18 * HEAL_TIMEOUT, all).await.unwrap();
        sleep(HEAL_TIMEOUT).await;
        let state = members[0].node.shared.published.load();
        assert_eq!(state.topology.present().count(), 5);
        let wait = wait.unwrap();
        assert!(wait.contains("cannot resolve a seed"), "{wait}");
    });
}
