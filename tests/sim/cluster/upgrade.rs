//! An upgrade can be undone until it is finalized, which needs the confirmation of every node.
//!
//! In a cluster of two nodes the first is the only voter, so it leads group 0 even while the second is down.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_types::Consistency::All;
use cql_types::Space;
use node_api::UpgradeStage::{EarlierRelease, Finalized, Held, Unreachable, Upgraded};
use node_api::{AdminError, Downgrade, UpgradeStage};
use node_cluster::ClusterFeature;
use node_env::files::{Crash, Fault, SyncFault};
use node_env::injection::{Action, Parameters, Times};
use node_env::{Clock as _, Deadline, Files as _, SyncPoint};
use node_rpc::simulation::{SimLink, SimNetwork};
use node_storage::{SYNC_FORMAT, SYNC_FORMAT_NAME};
use rstest::rstest;
use system_tables::system::raft_groups;
use tokio::time::sleep;

use super::membership::kill;
use super::node_identity::{Backup, rejection};
use super::{HEAL_TIMEOUT, Member, address, cluster_with, isolate};
use crate::machine::{Machine, run};

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";

const FEATURE: ClusterFeature = ClusterFeature::FINALIZED;

const SECOND: Duration = Duration::from_secs(1);

/// What a machine runs from its next start on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Release {
    Previous,
    /// This release with `hold_upgrade`.
    Holding,
    Current,
}

fn install(machine: &mut Machine, release: Release) {
    machine.options.group0.holds_upgrade = release == Release::Holding;
    if release == Release::Previous {
        let value = Parameters::from([("value".to_owned(), FEATURE.name().to_owned())]);
        let injections = &machine.injections;
        injections.enable_early("suppress_features", Action::Custom, Times::Always, value);
    }
}

async fn start(number: u8, mut machine: Machine, release: Release) -> Member {
    install(&mut machine, release);
    Member::start(number, machine).await
}

async fn restart(members: &mut Vec<Member>, place: usize, release: Release) {
    let member = members.remove(place);
    let (number, machine) = (member.number, kill(member).await);
    members.insert(place, start(number, machine, release).await);
}

/// A cluster of the previous release, whose nodes were then given these releases one after the other.
async fn upgraded(releases: &[Release]) -> (SimNetwork, Vec<Member>) {
    let nodes = u8::try_from(releases.len()).unwrap();
    let previous = |_: u8, machine: &mut Machine| install(machine, Release::Previous);
    let (network, mut members) = cluster_with(nodes, 1, &[TABLE], previous).await;
    for (place, release) in releases.iter().enumerate() {
        if *release != Release::Previous {
            restart(&mut members, place, *release).await;
        }
    }
    // Until all have heard each other.
    sleep(2 * SECOND).await;
    (network, members)
}

fn new_machine(network: &SimNetwork, number: u8, seed: &Member) -> Machine {
    let now = seed.machine.sim.clock.wall_micros();
    Machine::in_network(network, number, 1).joining([address(seed.number)], now)
}

fn has_finalized_storage(member: &Member) -> bool {
    member.node.shared.storage.is_finalized()
}

fn knows_of_finalization(member: &Member) -> bool {
    member.node.shared.published.load().feature_enabled(FEATURE)
}

/// Whether the topology of the witness lists the feature in the row of the member.
fn sees_announcement(witness: &Member, member: &Member) -> bool {
    let host = member.node.shared.published.load().local.host_id;
    let state = witness.node.shared.published.load();
    let row = state.topology.nodes.get(&host);
    row.is_some_and(|row| row.supports(FEATURE))
}

/// The stages are in the order of the nodes' numbers.
async fn upgrade_status(member: &Member) -> (Downgrade, Vec<UpgradeStage>) {
    let status = member.node.shared.upgrade.status().await.unwrap();
    assert_eq!(status.is_finalized, knows_of_finalization(member));
    let nodes = status.nodes.into_iter();
    let stages = BTreeMap::from_iter(nodes.map(|node| (node.address, node.stage)));
    (status.downgrade, stages.into_values().collect())
}

async fn assert_refuses_to_finalize(member: &Member, reason: &str) {
    let error = member.node.shared.upgrade.finalize().await.unwrap_err();
    let is_expected = matches!(&error, AdminError::Rejected { why } if why.contains(reason));
    assert!(is_expected, "{error:?}");
}

/// Watches for longer than the leader takes to ask all nodes, also when one does not respond.
async fn assert_stays_unfinalized(members: &[Member]) {
    let end = Deadline::after(5 * SECOND);
    while !end.has_passed() {
        for member in members {
            let number = member.number;
            assert_eq!(member.node.shared.env.fail_stop.reason(), None);
            assert!(!knows_of_finalization(member), "node {number}");
            assert!(!has_finalized_storage(member), "node {number}");
            let state = member.node.shared.published.load();
            let mut rows = state.topology.present();
            assert!(rows.all(|(_, row)| !row.supports(FEATURE)), "node {number}");
        }
        sleep(SECOND / 100).await;
    }
}

/// Waits until all nodes know that all are finalized. Meanwhile none may announce a data format that it does not have.
async fn until_finalized(members: &[Member], timeout: Duration) {
    let deadline = Deadline::after(timeout);
    loop {
        let mut is_done = members.iter().all(knows_of_finalization);
        for member in members {
            for witness in members {
                let is_announced = sees_announcement(witness, member);
                let is_true = has_finalized_storage(member) && knows_of_finalization(witness);
                assert!(is_true || !is_announced, "node {}", member.number);
                is_done &= is_announced;
            }
        }
        if is_done {
            return;
        }
        assert!(!deadline.has_passed(), "the upgrade is not finalized");
        sleep(SECOND / 1_000).await;
    }
}

#[test]
fn the_last_upgraded_node_finalizes_the_cluster() {
    run(1, async {
        let releases = [Release::Current, Release::Current, Release::Previous];
        let (_network, mut members) = upgraded(&releases).await;
        assert_stays_unfinalized(&members).await;
        assert_eq!(
            upgrade_status(&members[0]).await,
            (
                Downgrade::Possible,
                vec![Upgraded, Upgraded, EarlierRelease]
            )
        );
        restart(&mut members, 2, Release::Current).await;
        until_finalized(&members, HEAL_TIMEOUT).await;
        assert_eq!(
            upgrade_status(&members[2]).await,
            (Downgrade::Impossible, vec![Finalized; 3])
        );
    });
}

#[test]
fn one_node_holds_all_also_while_it_is_cut_off_or_down() {
    run(1, async {
        let (network, mut members) = upgraded(&[Release::Current, Release::Holding]).await;
        assert_stays_unfinalized(&members).await;
        assert_eq!(
            upgrade_status(&members[0]).await,
            (Downgrade::Possible, vec![Upgraded, Held])
        );

        isolate(&network, 2);
        assert_stays_unfinalized(&members).await;
        assert_eq!(
            upgrade_status(&members[0]).await,
            (Downgrade::Possible, vec![Upgraded, Unreachable])
        );
        assert_eq!(
            upgrade_status(&members[1]).await,
            (Downgrade::Unknown, vec![Unreachable, Held])
        );

        let machine = kill(members.remove(1)).await;
        network.heal();
        assert_stays_unfinalized(&members).await;
        members.push(start(2, machine, Release::Current).await);
        until_finalized(&members, HEAL_TIMEOUT).await;
    });
}

#[rstest]
#[case::leader(0, "run an earlier release (127.0.0.1)")]
#[case::follower(1, "run an earlier release (127.0.0.2)")]
fn a_node_that_went_back_blocks_finalization(#[case] back: usize, #[case] reason: &str) {
    run(1, async {
        let (_network, mut members) = upgraded(&[Release::Holding; 2]).await;
        let other = 1 - back;
        restart(&mut members, back, Release::Previous).await;
        restart(&mut members, other, Release::Current).await;
        assert_stays_unfinalized(&members).await;
        let first = members[0].node.shared.published.load().local.host_id;
        assert_eq!(members[other].node.shared.group0.leader(), first);
        assert_refuses_to_finalize(&members[other], reason).await;
        assert_stays_unfinalized(&members).await;
        restart(&mut members, back, Release::Current).await;
        until_finalized(&members, HEAL_TIMEOUT).await;
    });
}

#[test]
fn confirmations_expire_while_the_node_waits_for_its_disk() {
    run(1, async {
        let (network, members) = upgraded(&[Release::Holding; 2]).await;
        let host = |member: &Member| member.node.shared.published.load().local.host_id;
        let confirmed = members.iter().map(host).collect();
        // The second node gets the new column, and stalls on it, before the response to its read barrier.
        let (is_cut, delay) = (false, SECOND / 2..SECOND * 51 / 100);
        network.set_link(address(1), address(2), SimLink { is_cut, delay });
        let (stall, once) = (Action::Delay(8 * SECOND), Times::Once { skip: 0 });
        let shared = &members[1].node.shared;
        let injections = &shared.env.injections;
        let enabled = injections.enable("group0_keep_after", stall, once, Parameters::new());
        enabled.unwrap();
        let (_, finalized) = tokio::join!(
            members[0].request(All, "ALTER TABLE k.t ADD v int"),
            async {
                sleep(SECOND / 4).await;
                shared.group0.finalize_upgrade(confirmed, 5 * SECOND).await
            },
        );
        let why = finalized.unwrap_err().to_string();
        assert!(why.contains("local commit log"), "{why}");
        assert_stays_unfinalized(&members).await;
    });
}

#[test]
fn a_node_whose_shards_do_not_respond_yet_confirms_nothing() {
    run(1, async {
        let (_network, mut members) = upgraded(&[Release::Current, Release::Previous]).await;
        members[0].inject("rpc_send_shard_echo", Action::Fail);
        restart(&mut members, 1, Release::Current).await;
        assert_refuses_to_finalize(&members[0], "do not respond (127.0.0.2)").await;
        assert_stays_unfinalized(&members).await;
    });
}

#[test]
fn an_upgraded_node_that_is_down_blocks_finalization() {
    run(1, async {
        let (_network, mut members) = upgraded(&[Release::Holding, Release::Current]).await;
        let machine = kill(members.remove(1)).await;
        restart(&mut members, 0, Release::Current).await;
        let reason = "do not respond (127.0.0.2)";
        assert_refuses_to_finalize(&members[0], reason).await;
        assert_stays_unfinalized(&members).await;
        // It may have been stopped in order to go back.
        members.push(start(2, machine, Release::Previous).await);
        assert_stays_unfinalized(&members).await;
    });
}

#[test]
fn the_command_overrides_holds_and_closes_the_cluster_to_the_previous_release() {
    run(1, async {
        let (network, mut members) = upgraded(&[Release::Holding; 2]).await;
        for place in [1, 1, 0] {
            let upgrade = &members[place].node.shared.upgrade;
            let status = upgrade.finalize().await.unwrap();
            assert!(members.iter().all(has_finalized_storage));
            assert!(status.is_finalized);
            assert_eq!(status.downgrade, Downgrade::Impossible);
            let stages = Vec::from_iter(status.nodes.iter().map(|node| node.stage));
            assert_eq!(stages, [Finalized; 2]);
        }

        let machine = new_machine(&network, 3, &members[0]);
        let joined = start(3, machine, Release::Holding).await;
        assert!(has_finalized_storage(&joined));

        let stranger = new_machine(&network, 4, &members[0]);
        for mut machine in [stranger, kill(members.remove(1)).await] {
            install(&mut machine, Release::Previous);
            let why = rejection(&mut machine).await;
            assert!(why.contains(FEATURE.name()), "{why}");
        }
    });
}

#[test]
fn a_node_that_joins_a_held_cluster_can_go_back() {
    run(1, async {
        let (network, mut members) = upgraded(&[Release::Holding]).await;
        let machine = new_machine(&network, 2, &members[0]);
        members.push(start(2, machine, Release::Current).await);
        assert_stays_unfinalized(&members).await;
        assert_eq!(
            upgrade_status(&members[1]).await,
            (Downgrade::Possible, vec![Held, Upgraded])
        );
        restart(&mut members, 1, Release::Previous).await;
        assert_stays_unfinalized(&members).await;
    });
}

#[test]
fn a_node_that_joins_while_the_others_confirm_blocks_finalization() {
    run(1, async {
        let (network, mut members) = upgraded(&[Release::Holding; 2]).await;
        // This is less than a node may take to confirm, and more than a join request takes.
        members[0].inject("rpc_send_echo", Action::Delay(5 * SECOND / 2));
        let machine = new_machine(&network, 3, &members[0]);
        let ((), joined) = tokio::join!(
            assert_refuses_to_finalize(&members[0], "has begun to join"),
            start(3, machine, Release::Previous),
        );
        members.push(joined);
        assert_stays_unfinalized(&members).await;
    });
}

#[rstest]
fn a_node_that_cannot_write_its_format_serves_and_catches_up(
    #[values(false, true)] loses_power: bool,
) {
    run(1, async {
        let (_network, mut members) = upgraded(&[Release::Holding; 2]).await;
        // An injected fault happens once, but a directory of this name fails every attempt.
        let (files, test) = (members[1].machine.sim.files.clone(), SyncPoint("test"));
        let obstacle = Path::new("/node/FORMAT.new");
        files.create_dir_all(obstacle, test).unwrap();
        let upgrade = members[0].node.shared.upgrade.clone();
        let error = upgrade.finalize().await.unwrap_err();
        let names = "raise their data format: 127.0.0.2;";
        let is_named = matches!(&error, AdminError::Timeout { why } if why.contains(names));
        assert!(is_named, "{error:?}");
        assert!(!has_finalized_storage(&members[1]));
        assert_eq!(
            upgrade_status(&members[1]).await,
            (Downgrade::Impossible, vec![Finalized, Held])
        );
        members[1].insert(All, "k.t", 1).await.unwrap();

        files.rename(obstacle, Path::new("/node/.moved")).unwrap();
        files.sync_dir(Path::new("/node"), test).unwrap();
        if loses_power {
            let Member {
                mut machine, node, ..
            } = members.remove(1);
            machine.crash(Some(node), Crash::Power { seed: 1 }, 1).await;
            members.push(start(2, machine, Release::Holding).await);
            assert!(has_finalized_storage(&members[1]));
        }
        until_finalized(&members, 2 * HEAL_TIMEOUT).await;
        upgrade.finalize().await.unwrap();
        assert_eq!(members[1].keys("k.t").await, [1]);
    });
}

#[rstest]
fn a_node_that_dies_at_any_sync_of_its_format_is_finalized_when_it_is_back(
    #[values(Crash::Process, Crash::Power { seed: 1 })] crash: Crash,
) {
    run(1, async {
        let (_network, mut members) = upgraded(&[Release::Previous]).await;
        let mut machine = kill(members.remove(0)).await;
        let backup = Backup::of(&machine);
        // Each of the two directories syncs the new file twice, and then its name.
        let content = (0..4).map(|skip| (SYNC_FORMAT, skip));
        for (point, skip) in content.chain((0..2).map(|skip| (SYNC_FORMAT_NAME, skip))) {
            backup.restore(&mut machine);
            let mut member = start(1, machine, Release::Holding).await;
            let fault = Fault::Sync(Some(point), SyncFault::Fail);
            member.machine.sim.files.inject(fault, skip);
            let mut states = member.node.shared.published.subscribe();
            let enabled = async {
                while !states.load().feature_enabled(FEATURE) {
                    states.changed().await;
                }
            };
            tokio::select! {
                biased;
                () = enabled => {}
                result = member.node.shared.upgrade.finalize() => panic!("{result:?}"),
            }
            // The write has failed by then, and has not been retried.
            sleep(SECOND).await;
            assert!(!has_finalized_storage(&member), "{point} {skip}");
            member.machine.crash(Some(member.node), crash, skip).await;

            let member = start(1, member.machine, Release::Holding).await;
            assert!(has_finalized_storage(&member), "{point} {skip}");
            assert!(sees_announcement(&member, &member), "{point} {skip}");
            machine = kill(member).await;
        }
    });
}

#[rstest]
fn a_single_node_is_finalized_by_a_start_without_a_hold_or_by_the_command(
    #[values(false, true)] by_command: bool,
) {
    run(1, async {
        let (_network, mut members) = upgraded(&[Release::Holding]).await;
        members[0].insert(All, "k.t", 1).await.unwrap();
        assert_stays_unfinalized(&members).await;
        assert_eq!(
            upgrade_status(&members[0]).await,
            (Downgrade::Possible, vec![Held])
        );
        restart(&mut members, 0, Release::Previous).await;
        assert_eq!(members[0].keys("k.t").await, [1]);
        if by_command {
            restart(&mut members, 0, Release::Holding).await;
            members[0].node.shared.upgrade.finalize().await.unwrap();
        } else {
            restart(&mut members, 0, Release::Current).await;
        }
        until_finalized(&members, Duration::ZERO).await;
    });
}

#[test]
fn a_new_cluster_begins_finalized_in_spite_of_a_hold() {
    run(1, async {
        let member = start(1, Machine::new(1), Release::Holding).await;
        until_finalized(&[member], Duration::ZERO).await;
    });
}

#[test]
fn lost_raft_state_is_not_recorded_for_a_release_that_would_take_it_as_accepted() {
    run(1, async {
        let previous = |_: u8, machine: &mut Machine| {
            machine.engine = EngineKind::Memory;
            install(machine, Release::Previous);
        };
        let (_network, mut members) = cluster_with(1, 1, &[TABLE], previous).await;
        restart(&mut members, 0, Release::Holding).await;
        let space = raft_groups::TABLE.declaration().space.unwrap();
        let first_key = |space| Space(space).0.to_be_bytes().to_vec();
        let mut machine = kill(members.remove(0)).await;
        let lost = first_key(space)..first_key(space + 1);
        machine.disk.lose(Path::new("/node/engine"), lost);
        let why = rejection(&mut machine).await;
        let parts = ["raft_groups", "finalized", "replace this node"];
        assert!(parts.iter().all(|part| why.contains(part)), "{why}");
    });
}
