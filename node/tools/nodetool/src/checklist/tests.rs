//! Tests of the output and the exit code of the checklist.

use node_api_types::reports::LACKS_REPORT;

use super::*;

/// Returns 200 nodes with the same finding.
fn cluster(severity: Severity) -> Vec<Node> {
    let report = NodeChecklist {
        checks: vec!["tls".into()],
        findings: vec![Finding {
            severity,
            check: "tls".into(),
            problem: "it is off".into(),
            remedy: "turn it on".into(),
        }],
        settings: [("audit".into(), "table".into())].into(),
        error: None,
    };
    let node = |number: u8| Node {
        address: [192, 0, 2, number].into(),
        state: "normal".into(),
        report: Some(report.clone()),
        error: None,
    };
    (0..200).map(node).collect()
}

#[test]
fn many_nodes_take_few_lines() {
    let mut nodes = cluster(Severity::Critical);
    nodes[50].report.as_mut().unwrap().settings = [("audit".into(), "no\x1bne".into())].into();
    (nodes[60].report, nodes[60].error) = (None, Some(LACKS_REPORT.into()));
    let expected = "\
CRITICAL tls on 192.0.2.0, 192.0.2.1, 192.0.2.2, 192.0.2.3, 192.0.2.4, 192.0.2.5, 192.0.2.6, 192.0.2.7 and 191 more (--json lists all)
  Problem: it is off
  Remedy:  turn it on

WARNING nodes-differ on 192.0.2.50
  Problem: audit is `no ne`, but `table` on 198 of the other nodes
  Remedy:  make it the same on all nodes

NOT CHECKED 192.0.2.60: the node runs an older release, which lacks this report

Result: failed. Nodes checked: 199 of 200. Critical: 1, warnings: 1, ignored: 0.";
    assert_eq!(
        summarize(nodes, &[], false).unwrap().render(false),
        expected
    );
}

#[test]
fn a_cluster_passes_only_if_every_member_was_checked() {
    let code = |change: fn(&mut Node)| {
        let mut nodes = cluster(Severity::Warning);
        change(&mut nodes[7]);
        summarize(nodes, &[], false).unwrap().exit_code
    };
    assert_eq!(code(|_| ()), 0);
    assert_eq!(code(|node| node.report = None), EXIT_INCOMPLETE);
    assert_eq!(
        code(|node| node.report.as_mut().unwrap().error = Some("busy".into())),
        EXIT_INCOMPLETE
    );
    assert_eq!(
        code(|node| (node.report, node.state) = (None, "excluded".into())),
        0
    );
}
