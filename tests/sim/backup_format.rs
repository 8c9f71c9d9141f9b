//! No change to the bytes of a backup goes unnoticed.

use std::path::{Path, PathBuf};

use node_env::{Rng as _, SeededRng};
use node_snapshot::{Chunk, Id, decode_document};

const FORMAT_1: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../cluster/released/backup-1");

/// Reads every file below a path, in the order of their names.
fn contents(path: &Path) -> Vec<Vec<u8>> {
    if path.is_file() {
        return vec![std::fs::read(path).unwrap()];
    }
    let entries = std::fs::read_dir(path).unwrap();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths.iter().flat_map(|path| contents(path)).collect()
}

#[test]
fn changed_files_are_refused_and_never_panic() {
    let samples = contents(Path::new(FORMAT_1));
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
