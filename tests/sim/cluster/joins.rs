//! A new node joins, or says which node keeps it out and why.

use node_env::files::Crash;
use node_env::injection::Action;
use node_env::{Clock as _, SeededRng};
use node_rpc::simulation::SimNetwork;
use rstest::rstest;
use tokio::time::timeout;

use super::membership::kill;
use super::{HEAL_TIMEOUT, Member, address, cluster, cluster_of};
use crate::machine::{Machine, run};

const HOUR: i64 = 3_600_000_000;

async fn refusal(machine: &mut Machine) -> String {
    let started = timeout(3 * HEAL_TIMEOUT, machine.boot(1)).await;
    let why = started.expect("it waits").err().expect("it starts").why;
    machine.crash(None, Crash::Process, 1).await;
    why
}

#[rstest]
fn a_seed_whose_clock_was_corrected_admits_nodes(#[values(false, true)] restarts: bool) {
    run(1, async {
        let network = SimNetwork::new(SeededRng::new(1));
        let machine = Machine::in_network(&network, 1, 1);
        machine.sim.clock.jump_wall_micros(2 * HOUR);
        let machine = kill(Member::start(1, machine).await).await;
        machine.sim.clock.jump_wall_micros(-2 * HOUR);
        let mut seed = Member::start(1, machine).await;
        seed.node.shared.clock_file.confirm().await.unwrap();
        if restarts {
            seed = Member::start(1, kill(seed).await).await;
        }
        let now = seed.machine.sim.clock.wall_micros();
        let new = Machine::in_network(&network, 2, 1).joining([address(1)], now);
        timeout(HEAL_TIMEOUT, Member::start(2, new)).await.unwrap();
    });
}

#[rstest]
fn another_cluster_name_ends_the_start(#[values(&[1], &[1, 9])] seeds: &[u8]) {
    run(1, async {
        let (network, members) = cluster_of(1, 1, &[]).await;
        let now = members[0].machine.sim.clock.wall_micros();
        let seeds = seeds.iter().copied().map(address);
        let mut new = Machine::in_network(&network, 2, 1).joining(seeds, now);
        let name = std::mem::replace(&mut new.options.identity.cluster_name, "typo".to_owned());
        let why = refusal(&mut new).await;
        assert!(
            why.contains("127.0.0.1:7000 belongs to the cluster"),
            "{why}"
        );
        // Its directory has kept nothing of the wrong name.
        new.options.identity.cluster_name = name;
        Member::start(2, new).await;
    });
}

#[test]
fn one_seed_of_another_cluster_keeps_nobody_out() {
    run(1, async {
        let (network, members) = cluster_of(1, 1, &[]).await;
        let now = members[0].machine.sim.clock.wall_micros();
        let mut other = Machine::in_network(&network, 2, 1).joining([address(2)], now);
        other.options.identity.cluster_name = "other".to_owned();
        let _other = Member::start(2, other).await;
        let new = Machine::in_network(&network, 3, 1).joining([1, 2].map(address), now);
        Member::start(3, new).await;
    });
}

#[test]
fn a_join_that_times_out_names_the_silent_seed() {
    run(1, async {
        let (network, members) = cluster_of(1, 1, &[]).await;
        members[0].inject("rpc_receive_group0", Action::Fail);
        let why = refusal(&mut Machine::in_network(&network, 2, 1)).await;
        assert!(why.contains("node 127.0.0.1 does not answer"), "{why}");
    });
}

#[test]
fn a_copy_of_a_running_node_does_not_serve() {
    run(1, async {
        let (network, members) = cluster(1, &[]).await;
        let (original, mut copy) = (&members[2].machine, Machine::in_network(&network, 4, 1));
        copy.set_disk(original.disk.copy());
        let why = refusal(&mut copy).await;
        assert!(why.contains("have the same host ID"), "{why}");
    });
}
