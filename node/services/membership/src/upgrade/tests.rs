//! What hellos and topology rows say of an upgrade.

use std::net::Ipv4Addr;

use cql_types::Uuid;
use node_cluster::{ClusterNode, NodeAddresses};
use system_tables::types::NodeState;

use super::*;

const FINALIZED: &str = ClusterFeature::FINALIZED.name();

fn names(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

fn host(number: u8) -> HostId {
    HostId(Uuid::from_u128(number.into()))
}

/// A cluster that has enabled these features. Its nodes are numbered from 1, each with its state and the features in its row.
fn topology(enabled: &[&str], rows: &[(NodeState, &[&str])]) -> Topology {
    let nodes = (1_u8..).zip(rows).map(|(number, (state, features))| {
        let address = Ipv4Addr::new(127, 0, 0, number).into();
        let node = ClusterNode {
            state: *state,
            request: None,
            request_id: None,
            data_center: "dc1".to_owned(),
            rack: "rack1".to_owned(),
            release: String::new(),
            shards: 1,
            features: names(features),
            addresses: Some(NodeAddresses {
                internal: address,
                clients: address,
                native_port: 9042,
            }),
            tokens: Vec::new(),
            num_tokens: 0,
            initial_token: None,
            replaces: None,
            is_excluded: false,
            is_forced: false,
            name: None,
            is_decommissioned: false,
        };
        (host(number), node)
    });
    Topology {
        features: names(enabled),
        nodes: nodes.collect(),
        ..Topology::default()
    }
}

/// A normal node that has not raised its data format, and one that has.
const BEHIND: (NodeState, &[&str]) = (NodeState::Normal, &[]);
const RAISED: (NodeState, &[&str]) = (NodeState::Normal, &[FINALIZED]);

fn stages(stages: &[UpgradeStage]) -> Stages {
    (1_u8..).map(host).zip(stages.iter().copied()).collect()
}

#[test]
fn a_hello_tells_the_release_and_the_hold() {
    // The transport adds names to a hello that are no cluster features.
    let own = names(&[FINALIZED, "transport"]);
    let stage = |features: &[&str]| stage_of(&names(features), &own);
    assert_eq!(stage(&["transport"]), UpgradeStage::EarlierRelease);
    assert_eq!(stage(&["unknown", HOLD]), UpgradeStage::EarlierRelease);
    assert_eq!(stage(&[FINALIZED, "transport"]), UpgradeStage::Upgraded);
    assert_eq!(stage(ClusterFeature::NAMES), UpgradeStage::Upgraded);
    assert_eq!(stage(&[FINALIZED, HOLD]), UpgradeStage::Held);
    assert_eq!(stage(&[FINALIZED, "unknown"]), UpgradeStage::LaterRelease);
    assert_eq!(
        stage(&[FINALIZED, "unknown", HOLD]),
        UpgradeStage::LaterRelease
    );
}

#[test]
fn a_refusal_names_each_node_that_has_not_confirmed_with_its_remedy() {
    let topology = topology(&[], &[BEHIND; 7]);
    let all = [
        UpgradeStage::Held,
        UpgradeStage::Upgraded,
        UpgradeStage::Unreachable,
        UpgradeStage::EarlierRelease,
        UpgradeStage::JoiningOrLeaving,
        UpgradeStage::LaterRelease,
        UpgradeStage::EarlierRelease,
    ];
    // The command goes by the refusal, and the leader by the confirmations.
    for stage in all {
        let is_refused = refusal(&topology, &stages(&[stage])).is_some();
        assert_ne!(is_refused, confirms(stage), "{stage:?}");
    }
    assert_eq!(
        refusal(&topology, &stages(&all)).unwrap(),
        "cannot finalize the upgrade, because every node must confirm it; \
         upgrade the nodes that run an earlier release (127.0.0.4, 127.0.0.7), \
         and start or remove the nodes that do not respond (127.0.0.3), \
         and wait for the nodes that are joining or leaving (127.0.0.5), \
         and run this command on one of the nodes that run a later release (127.0.0.6)"
    );
}

#[test]
fn a_finalized_upgrade_waits_for_normal_nodes_and_then_for_the_features() {
    let (own, leaving) = (names(&[FINALIZED]), (NodeState::Decommissioning, BEHIND.1));
    let why = unfinished(&topology(&[FINALIZED], &[RAISED, BEHIND, leaving]), &own).unwrap();
    assert!(why.contains("data format: 127.0.0.2;"), "{why}");
    let raised = topology(&[FINALIZED], &[RAISED, RAISED, leaving]);
    assert_eq!(unfinished(&raised, &own), None);
    let other = ClusterFeature::Counters.name();
    let why = unfinished(&raised, &names(&[FINALIZED, other])).unwrap();
    assert!(why.contains(&format!("{other} is not enabled")), "{why}");
}

#[test]
fn only_a_node_with_the_current_state_promises_a_way_back() {
    let downgrade = |topology: &Topology, second, is_current| {
        status_of(topology, &stages(&[UpgradeStage::Held, second]), is_current).downgrade
    };
    // The row of a joining node lists the feature, although it has not raised its data format.
    let held = topology(&[], &[BEHIND, (NodeState::Bootstrapping, RAISED.1)]);
    let joining = UpgradeStage::JoiningOrLeaving;
    assert_eq!(downgrade(&held, joining, true), Downgrade::Possible);
    assert_eq!(downgrade(&held, joining, false), Downgrade::Unknown);
    let (held, later) = (topology(&[], &[BEHIND; 2]), UpgradeStage::LaterRelease);
    assert_eq!(downgrade(&held, later, true), Downgrade::Impossible);
    let (finalized, down) = (
        topology(&[FINALIZED], &[BEHIND; 2]),
        UpgradeStage::Unreachable,
    );
    assert_eq!(downgrade(&finalized, down, false), Downgrade::Impossible);
}

/// The node has joined under a leader of the previous release, or a recovery has lost the finalization that it had applied.
#[test]
fn a_row_alone_does_not_close_the_way_back() {
    let topology = topology(&[], &[BEHIND, RAISED]);
    let downgrade =
        |second| status_of(&topology, &stages(&[UpgradeStage::Held, second]), true).downgrade;
    assert_eq!(downgrade(UpgradeStage::EarlierRelease), Downgrade::Possible);
    assert_eq!(downgrade(UpgradeStage::Unreachable), Downgrade::Unknown);
    assert_eq!(downgrade(UpgradeStage::Held), Downgrade::Impossible);
}
