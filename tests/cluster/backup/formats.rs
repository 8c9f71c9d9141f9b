//! A backup of the first format stays readable.

use super::{count, messina, single};

const FORMAT_1: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/released/backup-1");

#[tokio::test]
async fn a_backup_of_the_first_format_is_restored() {
    let node = single(&["--backend=memory"]).await;
    node.tool("restore", &[FORMAT_1], &[]).await.unwrap();
    assert_eq!(
        count(
            &node,
            "shop.orders WHERE id = 1 AND item = 'tea' AND owner = 'ann' ALLOW FILTERING"
        )
        .await,
        1
    );
    messina(&node, "nodetool snapshot -t now").await.unwrap();
    messina(&node, "restore --snapshot now --as copy")
        .await
        .unwrap();
    assert_eq!(count(&node, "copy.orders").await, 2);
}
