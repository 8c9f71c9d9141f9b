//! Nodes that are not who the cluster takes them for: wiped, restored from a copy, of another cluster, or dead while joining.

use std::time::Duration;

use backend_memory::MemoryDisk;
use cql_types::Consistency::{All, One};
use futures_util::future::join_all;
use messina::boot::Phase;
use node_config::{Host, Seed, Seeds};
use node_env::SeededRng;
use node_env::files::Crash;
use node_env::injection::{Action, Parameters, Times};
use node_rpc::simulation::SimNetwork;
use node_storage::SyncMode;
use tokio::time::{sleep, timeout};

use super::membership::{kill, start_at};
use super::{HEAL_TIMEOUT, Member, address, cluster, cluster_of, isolate};
use crate::machine::{Machine, run};

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";

const SECOND: Duration = Duration::from_secs(1);

/// A data directory at one moment.
pub(super) struct Backup(MemoryDisk);

impl Backup {
    pub(super) fn of(machine: &Machine) -> Self {
        Self(machine.disk.copy())
    }

    pub(super) fn restore(&self, machine: &mut Machine) {
        machine.set_disk(self.0.copy());
    }
}

/// Why a node ends, at its start or soon after.
pub(super) async fn rejection(machine: &mut Machine) -> String {
    let (node, why) = match timeout(HEAL_TIMEOUT, machine.boot(1)).await.unwrap() {
        Ok(node) => {
            let fail_stop = node.shared.env.fail_stop.clone();
            timeout(2 * SECOND, fail_stop.ended()).await.unwrap();
            assert!(fail_stop.is_refusal());
            (Some(node), fail_stop.reason().unwrap().to_owned())
        }
        Err(error) => (None, error.why),
    };
    machine.crash(node, Crash::Power { seed: 1 }, 1).await;
    why
}

/// Does what a refusal says.
pub(super) fn force(machine: &mut Machine, why: &str) {
    let (_, rest) = why.split_once("--force-start ").unwrap();
    machine.options.config.options.force_start = rest.split(' ').next().map(str::to_owned);
}

async fn start_all(machines: Vec<Machine>) -> Vec<Member> {
    let numbered = (1..).zip(machines);
    join_all(numbered.map(|(number, machine)| Member::start(number, machine))).await
}

async fn assert_all_go_on(members: &[Member]) {
    sleep(HEAL_TIMEOUT).await;
    for member in members {
        assert_eq!(member.node.shared.env.fail_stop.reason(), None);
        assert_eq!(*member.node.shared.liveness.down.load(), [].into());
    }
}

/// A machine whose node founds a cluster, at the address with this number.
fn first_node(network: &SimNetwork, number: u8, seed: u64) -> Machine {
    let mut machine = Machine::in_network(network, number, seed);
    machine.options.config.options.seeds = Seeds(vec![Seed {
        host: Host::Address(address(number)),
        port: None,
    }]);
    machine
}

#[test]
fn a_wiped_first_node_ends_and_stays_down_until_it_is_forced() {
    run(1, async {
        let (network, mut members) = cluster(1, &[]).await;
        kill(members.remove(0)).await;
        sleep(HEAL_TIMEOUT).await;
        let mut wiped = first_node(&network, 1, 2);
        let why = rejection(&mut wiped).await;
        assert!(why.contains("has created a second cluster"), "{why}");
        assert_eq!(wiped.boot(1).await.err().unwrap().why, why);
        wiped.crash(None, Crash::Process, 1).await;
        force(&mut wiped, &why);
        let mut forced = kill(Member::start(1, wiped).await).await;
        forced.options.config.options.force_start = None;
        assert_all_go_on(&[Member::start(1, forced).await]).await;
        assert_eq!(members[0].node.shared.liveness.down.load().len(), 1);
    });
}

#[test]
fn a_first_node_that_was_wiped_while_all_were_down_ends_when_they_are_back() {
    run(1, async {
        let (network, members) = cluster(1, &[]).await;
        let mut machines = join_all(members.into_iter().map(kill)).await;
        let wiped = first_node(&network, 1, 2);
        // The clock of each new machine begins at the same time.
        wiped.sim.clock.jump_wall_micros(5_000_000);
        let mut wiped = kill(Member::start(1, wiped).await).await;
        let _second = Member::start(2, machines.remove(1)).await;
        let why = rejection(&mut wiped).await;
        assert!(why.contains("has created a second cluster"), "{why}");
    });
}

#[test]
fn a_stray_caller_ends_no_established_node() {
    run(1, async {
        let (network, mut strays) = cluster(1, &[]).await;
        kill(strays.remove(0)).await;
        let mut strays = join_all(strays.into_iter().map(kill)).await;
        // A newer cluster of the same name has two of their addresses.
        let first = Member::start(1, first_node(&network, 1, 2)).await;
        let second = Member::start(2, Machine::in_network(&network, 2, 2)).await;
        let stray = Member::start(3, strays.remove(1)).await;
        assert_all_go_on(&[first, second]).await;
        assert!(!stray.node.shared.env.fail_stop.is_ended());
        let counters = stray.node.shared.endpoint.counters();
        assert_eq!(counters.connections_opened.get(), 0);
    });
    run(1, async {
        let network = SimNetwork::new(SeededRng::new(1));
        let older = kill(Member::start(9, first_node(&network, 9, 2)).await).await;
        let first = first_node(&network, 1, 1);
        first.sim.clock.jump_wall_micros(5_000_000);
        let _first = Member::start(1, first).await;
        kill(Member::start(2, Machine::in_network(&network, 2, 1)).await).await;
        assert_all_go_on(&[start_at(2, older).await]).await;
    });
}

#[test]
fn a_lone_node_is_rejected_by_seeds_of_another_cluster() {
    run(1, async {
        let network = SimNetwork::new(SeededRng::new(1));
        let seed = Member::start(1, first_node(&network, 1, 1)).await;
        let mut machine = kill(Member::start(2, first_node(&network, 2, 1)).await).await;
        machine.options.config.options.seeds = seed.machine.options.config.options.seeds.clone();
        let both = [seed, Member::start(2, machine).await];
        assert_all_go_on(&both).await;
        let counters = both[0].node.shared.endpoint.counters();
        assert_eq!(counters.connections_rejected.get(), 1);
    });
}

#[test]
fn a_copy_from_before_the_others_joined_can_be_forced() {
    run(1, async {
        let (network, mut members) = cluster_of(1, 1, &[]).await;
        let mut machine = kill(members.remove(0)).await;
        // With the shards of the start that is refused, or that would commit a change of its own.
        let node = machine.boot(1).await.unwrap();
        machine.crash(Some(node), Crash::Process, 1).await;
        let backup = Backup::of(&machine);
        let first = Member::start(1, machine).await;
        for number in [2, 3] {
            members.push(Member::start(number, Machine::in_network(&network, number, 1)).await);
        }
        sleep(HEAL_TIMEOUT).await;
        let mut machine = kill(first).await;
        backup.restore(&mut machine);
        sleep(HEAL_TIMEOUT).await;
        let why = rejection(&mut machine).await;
        force(&mut machine, &why);
        // It knows no member to ask for a snapshot until one calls.
        isolate(&network, 1);
        let mending = async {
            sleep(SECOND).await;
            network.heal();
        };
        members.push(tokio::join!(Member::start(1, machine), mending).0);
        assert_all_go_on(&members).await;
    });
}

#[test]
fn an_older_copy_is_rejected_after_all_have_restarted_and_can_be_forced() {
    // Of two nodes, the first is the only voter.
    for (nodes, victim) in [(3, 3), (3, 1), (2, 1)] {
        run(1, async {
            let keyspace = format!(
                "CREATE KEYSPACE r WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {nodes}}}"
            );
            let table = "CREATE TABLE r.t (p int PRIMARY KEY)";
            let (_network, mut members) = cluster_of(nodes, 1, &[&keyspace, table]).await;
            let place = usize::from(victim) - 1;
            members[0].insert(All, "r.t", 1).await.unwrap();
            let machine = kill(members.remove(place)).await;
            let backup = Backup::of(&machine);
            members.insert(place, Member::start(victim, machine).await);
            sleep(SECOND).await;
            members[0].insert(All, "r.t", 2).await.unwrap();
            let mut machines = join_all(members.into_iter().map(kill)).await;
            let mut machine = machines.remove(place);
            let others = (1..=nodes).filter(|number| *number != victim).zip(machines);
            let mut members =
                join_all(others.map(|(number, machine)| Member::start(number, machine))).await;

            backup.restore(&mut machine);
            let why = rejection(&mut machine).await;
            assert!(why.contains("older copy of its data directory"), "{why}");
            force(&mut machine, "--force-start copy-0");
            assert_eq!(rejection(&mut machine).await, why);
            force(&mut machine, &why);
            members.push(
                timeout(HEAL_TIMEOUT, Member::start(victim, machine))
                    .await
                    .unwrap(),
            );
            assert_all_go_on(&members).await;
            let forced = members.pop().unwrap();
            assert_eq!(forced.keys("r.t").await, [1]);
            forced.request(All, "SELECT p FROM r.t").await.unwrap();
            assert_eq!(forced.keys("r.t").await, [1, 2]);
            forced.request(One, "DROP TABLE r.t").await.unwrap();

            // The option that was left behind does not cover the next restore.
            let mut machine = kill(forced).await;
            backup.restore(&mut machine);
            let again = rejection(&mut machine).await;
            assert_ne!(again, why);
            assert_eq!(rejection(&mut machine).await, again);
        });
    }
}

#[test]
fn a_forced_copy_gets_the_schema_that_it_has_forgotten() {
    run(1, async {
        let (_network, mut members) = cluster(1, &[TABLE]).await;
        let backup = Backup::of(&members[2].machine);
        for change in ["DROP TABLE k.t", "CREATE TABLE k.u (p int PRIMARY KEY)"] {
            members[0].request(One, change).await.unwrap();
        }
        sleep(SECOND).await;
        let mut machine = kill(members.remove(2)).await;
        backup.restore(&mut machine);
        let why = rejection(&mut machine).await;
        assert!(why.contains("of the Raft log"), "{why}");
        force(&mut machine, &why);
        members.push(Member::start(3, machine).await);
        assert_all_go_on(&members).await;
        members[2].insert(All, "k.u", 1).await.unwrap();
        // Its vote counts again.
        kill(members.remove(0)).await;
        members[1].request(One, TABLE).await.unwrap();
    });
}

#[test]
fn a_copy_of_a_running_node_is_rejected_after_a_while_or_a_stop() {
    for is_stopped in [false, true] {
        run(1, async {
            let (_network, mut members) = cluster(1, &[]).await;
            let member = members.remove(2);
            let backup = Backup::of(&member.machine);
            if is_stopped {
                member.node.shared.liveness.phase.publish(Phase::Stopping);
            }
            sleep(if is_stopped { SECOND / 10 } else { 11 * SECOND }).await;
            let mut machine = kill(member).await;
            backup.restore(&mut machine);
            let why = rejection(&mut machine).await;
            assert!(why.contains("has seen its generation"), "{why}");
        });
    }
}

#[test]
fn power_cuts_and_a_restore_of_all_nodes_are_no_reason_to_refuse() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[0].insert(All, "k.t", 1).await.unwrap();
        let mut machines = join_all(members.into_iter().map(kill)).await;
        let backups = Vec::from_iter(machines.iter().map(Backup::of));
        machines[0].options.storage.log.sync = SyncMode::Periodic(60 * SECOND);
        let (mut members, mut rng) = (start_all(machines).await, SeededRng::new(1));
        // More runs than a lineage keeps, of which one peer hears nothing.
        let absent = kill(members.remove(2)).await;
        for _ in 0..20 {
            let member = members.remove(0).crash_and_start(&mut rng).await;
            members.insert(0, member);
        }
        members.push(Member::start(3, absent).await);
        assert_all_go_on(&members).await;
        members[0].insert(All, "k.t", 2).await.unwrap();
        let mut machines = join_all(members.into_iter().map(kill)).await;
        for (backup, machine) in backups.iter().zip(&mut machines) {
            backup.restore(machine);
        }
        let members = start_all(machines).await;
        assert_all_go_on(&members).await;
        assert_eq!(
            members[0].request(All, "SELECT p FROM k.t").await.unwrap(),
            [1]
        );
    });
}

fn without_traces(machine: Machine) -> Machine {
    let value = Parameters::from([("value".to_owned(), "traces".to_owned())]);
    let injections = &machine.injections;
    injections.enable_early("suppress_features", Action::Custom, Times::Always, value);
    machine
}

#[test]
fn a_node_that_died_while_it_joined_holds_nothing_back() {
    for nodes in [1, 2] {
        run(1, async {
            let network = SimNetwork::new(SeededRng::new(1));
            let old = |number| without_traces(Machine::in_network(&network, number, 1));
            let members = start_all((1..=nodes).map(old).collect()).await;
            let mut joiner = old(4);
            joiner.options.identity.data_center = "far".to_owned();
            let mut states = members[0].node.shared.published.subscribe();
            let asked = async {
                while states.load().topology.nodes.len() == usize::from(nodes) {
                    states.changed().await;
                }
            };
            tokio::select! {
                biased;
                () = asked => {}
                _ = joiner.boot(1) => unreachable!("it is seen before it has joined"),
            }
            joiner.crash(None, Crash::Process, 1).await;
            let keyspace = "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}";
            for definition in [keyspace, TABLE] {
                members[0].request(One, definition).await.unwrap();
            }
            members[0].insert(All, "k.t", 1).await.unwrap();

            let members = start_all(join_all(members.into_iter().map(kill)).await).await;
            sleep(HEAL_TIMEOUT).await;
            assert_all_go_on(&members).await;
            let state = members[0].node.shared.published.load();
            assert!(state.topology.features.contains("traces"));
            let why = rejection(&mut joiner).await;
            assert!(why.contains("rejected or removed earlier"), "{why}");
        });
    }
}
