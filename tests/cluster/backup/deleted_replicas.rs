//! The commands around changes that cost replicas: their dry runs, and the snapshot that an `ALTER KEYSPACE` leaves.

use super::{count, cql, messina, refused, with_rows};
use crate::cluster::elastic::grow;
use crate::cluster::host_id;

const RAISE: &str =
    "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}";
const LOWER: &str =
    "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 2}";

#[tokio::test]
async fn changes_are_previewed_and_deleted_replicas_are_restored() {
    let mut nodes = vec![with_rows(&[]).await];
    grow(&mut nodes, &[2, 3], &["--num-tokens", "4"]).await;
    cql(&nodes[0], RAISE).await;

    let preview = nodes[0].nodetool(&["previewalter", LOWER]).await.unwrap();
    assert!(
        preview.contains("in data center datacenter1, which keeps 2 of each tablet"),
        "{preview}"
    );
    for (statement, why) in [
        ("DROP KEYSPACE k", "only an ALTER KEYSPACE"),
        ("ALTER KEYSPACE", "expected"),
    ] {
        let refusal = nodes[0].nodetool(&["previewalter", statement]).await;
        assert!(
            refusal.as_ref().is_err_and(|error| error.contains(why)),
            "{refusal:?}"
        );
    }

    cql(&nodes[0], LOWER).await;
    let mut listed = String::new();
    for node in &nodes {
        listed += &messina(node, "nodetool listsnapshots").await.unwrap();
    }
    let mut words = listed.split_whitespace();
    let tag = words
        .find(|word| word.starts_with("altered-"))
        .expect(&listed);
    refused(&nodes[0], "restore --undo k", "snapshot").await;
    let restore = format!("restore --snapshot {tag} --only k.t --as k.copy");
    let summary = messina(&nodes[0], &restore).await.unwrap();
    assert!(!summary.contains("lacks"), "{summary}");
    assert_eq!(count(&nodes[0], "k.copy").await, 40);

    // Without the part of one node, some tablets are missing.
    for node in &nodes {
        if count(node, "system.snapshots").await > 0 {
            node.nodetool(&["clearsnapshot", "-t", tag]).await.unwrap();
            break;
        }
    }
    for mode in [" --dry-run", ""] {
        let line = format!("restore --snapshot {tag} --only k.t --as k.part{mode}");
        let output = messina(&nodes[0], &line).await.unwrap();
        assert!(output.contains("% of the tokens of k.t"), "{output}");
    }

    cql(&nodes[0], RAISE).await;
    let dead = host_id(&nodes[2]).await;
    nodes[2].kill();
    nodes[0]
        .until_api_says("/failure_detector/count/endpoint/down", "1")
        .await;
    let removal = format!("nodetool removenode {dead}");
    let preview = messina(&nodes[0], &format!("{removal} --dry-run"))
        .await
        .unwrap();
    for part in [
        "Keyspace k is left with 2 of its 3 replicas",
        "would be refused",
        "Nothing was changed",
    ] {
        assert!(preview.contains(part), "{preview}");
    }
    refused(
        &nodes[0],
        &format!("{removal} --accept-data-loss"),
        "--allow-fewer-replicas",
    )
    .await;
    messina(&nodes[0], &format!("{removal} --allow-fewer-replicas"))
        .await
        .unwrap();
}
