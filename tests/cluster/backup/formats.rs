//! A backup of the first format stays readable, and no change to its bytes goes unnoticed.

use node_env::{Rng as _, SeededRng};
use node_snapshot::{Chunk, Id, decode_document};

use super::{count, files, messina, single};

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

#[test]
fn changed_files_are_refused_and_never_panic() {
    let samples = Vec::from_iter(
        files(FORMAT_1)
            .iter()
            .map(|file| std::fs::read(file).unwrap()),
    );
    let is_accepted = |bytes: &[u8]| {
        decode_document::<serde_json::Value>(bytes).is_ok()
            || Chunk::parse(bytes.to_vec().into()).is_ok_and(|chunk| chunk.decode().is_ok())
    };
    assert!(samples.iter().all(|sample| is_accepted(sample)));
    let (mut rng, mut resealed) = (SeededRng::new(1), 0);
    for _ in 0..3_000 {
        let mut bytes = samples[rng.index(samples.len())].clone();
        let at = rng.index(bytes.len());
        bytes[at] ^= 1 << rng.below(8);
        bytes.truncate(bytes.len() - rng.index(2) * rng.index(bytes.len()));
        assert!(!is_accepted(&bytes));
        // With a matching checksum, it reaches the parsers of rows.
        if bytes.len() > 24 {
            let checksum = Id::checksum(&bytes[24..]);
            bytes[8..24].copy_from_slice(&checksum.0.to_le_bytes());
            resealed += usize::from(is_accepted(&bytes));
        }
        node_snapshot::fuzz::backup(&bytes);
    }
    assert!(resealed > 100, "{resealed}");
}
