//! Tests of what the scripts of `node-api` cannot show: a large cluster, and a node of the previous release.

use node_api_types::NodeUpgrade;

use super::*;

#[test]
fn two_hundred_nodes_take_few_lines_and_are_sorted() {
    let address = |number: u8| format!("192.0.2.{number}");
    let node = |number: u8| NodeUpgrade {
        address: address(number),
        host_id: String::new(),
        stage: if number == 199 {
            UpgradeStage::Unreachable
        } else {
            UpgradeStage::Held
        },
    };
    let lines = node_lines(&UpgradeStatus {
        version: "0.6.0".to_owned(),
        previous_release: "0.5".to_owned(),
        is_finalized: false,
        downgrade: Downgrade::Possible,
        nodes: (0..200).rev().map(node).collect(),
    });
    assert_eq!(lines.len(), 32);
    assert!(lines.iter().all(|line| line.len() <= LINE_WIDTH));
    assert_eq!(lines[0], "Upgraded, with a hold (199 nodes):");
    assert_eq!(lines[30..], ["Not responding (1 node):", "  192.0.2.199"]);
    let listed = lines[1..30].iter().flat_map(|line| line.split_whitespace());
    assert_eq!(
        Vec::from_iter(listed),
        Vec::from_iter((0..199).map(address))
    );
}

#[test]
fn a_node_without_the_route_refers_to_an_upgraded_one() {
    let node = Client {
        host: "192.0.2.1",
        port: 10_000,
        credentials: None,
        tls: None,
    };
    let response = Response::builder().status(StatusCode::NOT_FOUND);
    assert_eq!(
        parse(&node, "finalize", response.body(Bytes::new()).unwrap()).unwrap_err(),
        "192.0.2.1 runs a release without this command; ask an upgraded node: `messina nodetool -h UPGRADED upgrade finalize`"
    );
}
