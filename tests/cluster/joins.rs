//! What the log of a new node says while it cannot join.

use std::time::Duration;

use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use node_env::Deadline;

use crate::cluster::OPTIONS;

/// The first line of the log that has these words, unless the node stops waiting before.
async fn line_with(node: &Node, words: &str) -> String {
    let deadline = Deadline::after(HANG_TIMEOUT);
    loop {
        let log = node.log();
        if let Some(line) = log.lines().find(|line| line.contains(words)) {
            return line.to_owned();
        }
        assert!(!log.contains("ERROR") && !deadline.has_passed(), "{log}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn a_node_that_waits_names_the_node_and_the_reason() {
    let mut nodes = Node::start_cluster(program(), &[1, 1], &OPTIONS).await;
    // The only voter.
    nodes[0].kill();
    let [dead, seed] = [0, 1].map(|number| nodes[number].address().ip());
    let mut of_dead = nodes[0].new_peer(3, &OPTIONS);
    let mut of_live = nodes[1].new_peer(4, &OPTIONS);
    of_dead.begin_start(1, &[]);
    of_live.begin_start(1, &[]);
    let line = line_with(&of_dead, "waiting for other nodes").await;
    assert!(line.contains(&format!("connect to {dead}")), "{line}");
    let line = line_with(&of_live, "waiting to join").await;
    assert!(line.contains(&format!("{seed} has not admitted")), "{line}");
    assert!(line.contains(&format!("are down: {dead}")), "{line}");
}
