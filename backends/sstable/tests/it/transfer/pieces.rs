//! Ranges that are saved as pieces, and read again in a scratch database.

use std::ops::{ControlFlow, Range};
use std::path::Path;

use backend::{CompactionGoal, Compression, Error};
use backend_sstable::Sizes;
use rstest::rstest;

use super::{Node, ROWS, Rows, rows, within};
use crate::support::{Database, Random, append, contents};

/// The ID and the bytes of each chunk, in order.
type Backup = Vec<(u128, Vec<u8>)>;

fn save(node: &Node, numbers: &Range<u32>) -> Result<Backup, Error> {
    let mut backup = Backup::new();
    for piece in node.engine.pieces(&node.range(numbers))? {
        let mut cursor = Some(Vec::new());
        while let Some(at) = cursor {
            let chunk = piece.read(&at, 16 << 10)?;
            backup.push((piece.id(), chunk.bytes));
            cursor = chunk.next;
        }
    }
    Ok(backup)
}

/// Merges the pieces in an encrypted database that has another space.
fn restore(backup: &Backup, numbers: &Range<u32>) -> Result<Rows, Error> {
    let scratch = Node::open(Database::new().with_keyring(Some(9)), 3, Compression::Lz4);
    let mut ids = Vec::from_iter(backup.iter().map(|(id, _)| *id));
    ids.dedup();
    let mut import = scratch
        .engine
        .import_pieces(&scratch.range(numbers), &ids)?;
    for (_, chunk) in backup {
        import.add(chunk, &mut |_, _| ControlFlow::Continue(()))?;
    }
    let number = |key: &[u8]| u32::from_be_bytes(*key.last_chunk().expect("a row"));
    let entries = contents(&*import.snapshot()?)?.into_iter();
    Ok(entries.map(|(key, value)| (number(&key), value)).collect())
}

fn apply(all: &mut Rows, operands: Rows) {
    for (number, operand) in operands {
        let row = all.entry(number).or_default();
        *row = append(row, &operand);
    }
}

#[rstest]
fn pieces_merge_as_their_database_does(#[values(None, Some(1))] keyring: Option<u64>) {
    for seed in 0..8 {
        let database = Database::with_sizes(Sizes::divided_by(1 << 15)).with_keyring(keyring);
        let node = Node::open(database, 7, Compression::Lz4);
        let (mut random, mut all) = (Random(seed), Rows::new());
        for round in 0..12 {
            let start = random.below(500);
            let numbers = start..start + 1 + random.below(300);
            let operands =
                Rows::from_iter(numbers.map(|it| (it, format!("{round}:{it},").into_bytes())));
            node.merge(&operands);
            apply(&mut all, operands);
            for _ in 0..random.below(3) {
                node.engine.compact(CompactionGoal::Due).unwrap();
            }
            let start = random.below(600);
            let saved = start..start + 1 + random.below(600);
            let restored = restore(&save(&node, &saved).unwrap(), &saved).unwrap();
            assert!(
                restored == within(&all, saved),
                "seed {seed}, round {round}"
            );
        }
    }
}

#[test]
fn a_hundredth_of_new_rows_is_about_a_hundredth_of_new_chunks() {
    let node = Node::new(7, Compression::Lz4);
    node.load(&rows(0..ROWS, 0, 100));
    let before = save(&node, &(0..ROWS)).unwrap();
    let mut more = rows(0..ROWS, 0, 100);
    more.retain(|number, _| number.is_multiple_of(100));
    node.merge(&more);
    let after = save(&Node::of_copy(&node.database.path(), 7), &(0..ROWS)).unwrap();
    assert!(after.starts_with(&before));
    let bytes = |chunks: &[(u128, Vec<u8>)]| chunks.iter().map(|it| it.1.len()).sum::<usize>();
    assert!(bytes(&after[before.len()..]) < bytes(&before) / 50);
}

#[rstest]
fn damage_is_not_saved(#[values(None, Some(1))] keyring: Option<u64>) {
    let node = Node::open(Database::new().with_keyring(keyring), 7, Compression::Lz4);
    node.merge(&rows(0..ROWS, 0, 100));
    let path = node.database.data_files().remove(0);
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[100_000] ^= 1;
    std::fs::write(path, bytes).unwrap();
    let refusal = save(&node, &(0..ROWS)).err();
    assert!(
        matches!(refusal, Some(Error::Corrupt { .. })),
        "{refusal:?}"
    );
    assert!(node.engine.damage().awaits_compaction);
}

#[test]
fn an_sstable_without_a_digest_has_a_stable_id() {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/databases/version-1-imported");
    let [first, second] = [(); 2].map(|()| save(&Node::of_copy(&golden, 9), &(0..ROWS)).unwrap());
    assert!(first == second);
    assert!(restore(&first, &(0..ROWS)).unwrap() == within(&rows(0..200, 8, 20), 10..190));
}

/// Backups keep such chunks, so every later release must read the file. Never change it.
///
/// It has an ID, a length (u32) and the bytes for each chunk. `UPDATE_GOLDENFILES=1` has written it.
#[test]
fn the_pinned_pieces_are_restored() {
    let (path, saved) = ("tests/golden/pieces.bin", 10..ROWS);
    // These give split blocks, blocks with a dictionary, plain blocks, and operands above them.
    let parts = [
        (Compression::Lz4, rows(0..300, 8, 2)),
        (Compression::Zstd { level: 3 }, rows(300..550, 1_500, 20)),
        (Compression::None, rows(550..600, 0, 100)),
        (Compression::Lz4, rows(280..320, 0, 1)),
    ];
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() && !std::fs::exists(path).unwrap() {
        let mut file = Vec::new();
        for (compression, part) in &parts {
            let node = Node::new(7, *compression);
            node.load(part);
            for (id, chunk) in save(&node, &saved).unwrap() {
                file.extend(id.to_le_bytes());
                file.extend(u32::try_from(chunk.len()).unwrap().to_le_bytes());
                file.extend(chunk);
            }
        }
        std::fs::write(path, file).unwrap();
    }
    let (file, mut backup) = (std::fs::read(path).unwrap(), Backup::new());
    let mut rest = file.as_slice();
    while let Some((id, later)) = rest.split_first_chunk::<16>() {
        let (length, later) = later.split_first_chunk::<4>().unwrap();
        let (chunk, later) = later.split_at(u32::from_le_bytes(*length) as usize);
        backup.push((u128::from_le_bytes(*id), chunk.to_vec()));
        rest = later;
    }
    let mut all = Rows::new();
    for (_, part) in parts {
        apply(&mut all, part);
    }
    assert!(restore(&backup, &saved).unwrap() == within(&all, saved));
}
