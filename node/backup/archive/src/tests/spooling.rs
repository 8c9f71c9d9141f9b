//! Which mutations become records, and what the chain does when its spool is full or its node restarts.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{Space, WriteTime};
use node_cluster::HexId;
use node_env::files::{Access, read_all};
use node_env::simulation::run;
use node_env::spawn::SimSpawnOptions;
use node_env::{Env, Keyring, SimMachine};
use node_replica::batchlog_entry;
use system_tables::system::{batchlog_v2, messina_hints};
use system_tables::types::BatchStage;
use system_tables::{Stamp, Timestamp};

use super::{SECOND, TABLE, TIMELINE, encoded, mutation};
use crate::chain_writer::{ChainWriter, Stored};
use crate::format::{Blocks, Record, encode};
use crate::handle::Archive;
use crate::names::{Cause, Kind};
use crate::packer::{Packed, Packer};
use crate::spaces::{Spaces, UserTable};
use crate::spool::Spool;

const HOST: HexId = HexId(1);

/// The truncation and the mutation of each record.
fn records(packed: &Packed) -> Vec<(i64, Vec<u8>)> {
    let object = encode("", &packed.blocks);
    let (mut blocks, mut found) = (Blocks::verify("", object.into()).unwrap(), Vec::new());
    while let Some(block) = blocks.next_block().unwrap() {
        let mut rest = block.as_slice();
        while let Some(record) = Record::take(&mut rest) {
            found.push((record.truncation, record.mutation.to_vec()));
        }
    }
    found
}

#[test]
fn only_rows_of_user_tables_are_archived() {
    let mut spaces = Spaces::default();
    spaces.add(Space(2_000), Some(3));
    spaces.add(Space(2_001), None);
    let (mut packer, bytes) = (Packer::new(&spaces), encoded(&mutation(1)));
    for space in [
        Space(2_000),
        Space(2_000).companion(),
        Space(2_001),
        Space(7),
    ] {
        packer.add(1, space, &bytes);
    }
    let packed = packer.finish();
    assert!(!packed.is_incomplete);
    assert_eq!(records(&packed), [(3, bytes.clone())]);
    let mut packer = Packer::new(&spaces);
    packer.add(1, Space(2_002), &bytes);
    assert!(packer.finish().is_incomplete);
}

#[test]
fn a_hint_is_archived_only_if_it_is_the_only_copy() {
    let (spaces, at) = (Spaces::default(), WriteTime(1));
    let mut packer = Packer::new(&spaces);
    let key = messina_hints::Key {
        shard: 0,
        target: HOST.uuid(),
    };
    for (number, stamp) in [(1, Stamp::expiring(at, 60)), (2, Stamp::from(at))] {
        let row = messina_hints::Row {
            written_at: number,
            mutation: encoded(&mutation(number)),
            truncation: 4,
        };
        let rows = messina_hints::insert(&key, &row, stamp).into_mutations();
        packer.add(1, Space(43), &encoded(&rows.unwrap()[0]));
    }
    assert_eq!(records(&packer.finish()), [(4, encoded(&mutation(2)))]);
}

/// The truncations of the records for a batch of two mutations, whose tables were last truncated at 4.
fn truncations_of_batch(spaces: &Spaces) -> Vec<i64> {
    let batch = [mutation(1), mutation(2)];
    let key = batchlog_entry::keys(BatchStage::Initial).next().unwrap();
    let row = batchlog_v2::Row {
        written_at: Timestamp(0),
        id: HOST.uuid(),
        data: batchlog_entry::encode(WriteTime(4), &batch),
    };
    let entry = batchlog_v2::insert(&key, &row, WriteTime(1)).into_mutations();
    let mut packer = Packer::new(spaces);
    packer.add(1, Space(7), &encoded(&entry.unwrap()[0]));
    let (truncations, mutations): (Vec<_>, Vec<_>) = records(&packer.finish()).into_iter().unzip();
    assert!(mutations.is_empty() || mutations == [encoded(&batch[0]), encoded(&batch[1])]);
    truncations
}

fn follow_table(spaces: &mut Spaces, truncation: i64, is_strongly_consistent: bool) {
    let table = UserTable {
        truncation,
        strong_since: if is_strongly_consistent {
            i64::MIN
        } else {
            i64::MAX
        },
    };
    spaces.follow_tables([(TABLE, Some(table))].into(), 0, 0);
}

#[test]
fn a_logged_batch_is_archived_whole_with_its_entry() {
    for (truncation, is_strongly_consistent, count) in [(3, false, 2), (5, false, 0), (3, true, 0)]
    {
        let mut spaces = Spaces::default();
        follow_table(&mut spaces, truncation, is_strongly_consistent);
        assert_eq!(truncations_of_batch(&spaces), vec![3; count]);
    }
}

#[test]
fn a_logged_batch_stays_whole_if_a_truncate_or_drop_is_seen_before_its_frame() {
    let mut spaces = Spaces::default();
    for truncation in [1, 3, 5] {
        follow_table(&mut spaces, truncation, false);
    }
    assert_eq!(truncations_of_batch(&spaces), [3, 3]);
    spaces.follow_tables(BTreeMap::new(), 0, 0);
    // A restart reads the frames of the last run under the newest state.
    let json = serde_json::to_vec(&spaces).unwrap();
    let mut restarted: Spaces = serde_json::from_slice(&json).unwrap();
    assert_eq!(truncations_of_batch(&restarted), [3, 3]);
    restarted.follow_tables(BTreeMap::new(), 0, 3_600 * SECOND);
    assert!(truncations_of_batch(&restarted).is_empty());
}

fn archive(env: &Env) -> Archive {
    Archive::new(env, Spool::new(env, PathBuf::from("/data/archive")))
}

fn start(archive: &Archive, bytes_max: u64) -> ChainWriter {
    let (shared, logs) = (Arc::clone(&archive.0), (1, BTreeMap::new()));
    ChainWriter::start(shared, (TIMELINE, HOST), logs, true, bytes_max)
}

/// Adds 1,000 bytes as the frame `position`, and lets an object become due.
async fn write(archive: &Archive, chain: &mut ChainWriter, position: u64) {
    chain.add(Packed {
        blocks: vec![vec![b'm'; 1_000]],
        newest: archive.0.now(),
        oldest: None,
        is_incomplete: false,
    });
    chain.received.insert(0, position);
    tokio::time::sleep(Duration::from_secs(16)).await;
    chain.advance(archive.0.now(), false);
}

fn kinds(archive: &Archive) -> Vec<Kind> {
    let waiting = archive.0.spool.current.oldest(usize::MAX).into_iter();
    waiting.flat_map(|one| one.1).map(|one| one.kind).collect()
}

#[test]
fn a_full_spool_gives_up_writes_and_then_records_the_gap() {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let archive = archive(&env);
        let mut chain = start(&archive, 2_500);
        for position in 1..=5 {
            write(&archive, &mut chain, position).await;
            chain.commit();
            assert_eq!(chain.stored.positions[&0], position);
        }
        assert_eq!(kinds(&archive), [Kind::Start, Kind::Writes, Kind::Writes]);
        assert!(archive.problem().unwrap().contains("spool was full"));
        let (_, uploaded) = archive.0.spool.current.oldest(3).unwrap();
        for entry in &uploaded {
            archive.0.spool.remove(TIMELINE, entry);
        }
        write(&archive, &mut chain, 6).await;
        chain.commit();
        let gap = archive.0.spool.current.oldest(1).unwrap().1[0];
        assert_eq!(gap.kind, Kind::Gap(Cause::Backlog));
        assert_eq!((gap.from, gap.newest), (uploaded[2].until, archive.0.now()));
        assert!(archive.0.progress.lock().needs_base_at > Some(gap.newest));
    });
}

#[test]
fn a_restart_keeps_the_counted_objects_and_none_is_in_the_clear() {
    run(async {
        let mut env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        env.keyring = Some(Arc::new(Keyring::seeded(1)));
        let first = archive(&env);
        let mut chain = start(&first, 1 << 20);
        write(&first, &mut chain, 1).await;
        chain.commit();
        write(&first, &mut chain, 2).await;
        let directory = PathBuf::from("/data/archive");
        for file in env.files.list(&directory).unwrap() {
            let path = directory.join(file.name);
            let file = env.files.open(&path, Access::Read).unwrap();
            let bytes = read_all(&*file, 1 << 20).unwrap();
            assert!(encryption::is_encrypted(&bytes));
        }
        let second = archive(&env);
        let stored = Stored::decode(second.0.spool.read_state().unwrap().unwrap()).unwrap();
        assert_eq!(stored.positions[&0], 1);
        ChainWriter::resume(Arc::clone(&second.0), HOST, stored, 1 << 20);
        assert_eq!(kinds(&second), [Kind::Start, Kind::Writes]);
        assert_eq!(env.files.list(&directory).unwrap().len(), 3);
    });
}

#[test]
fn the_objects_of_an_ended_timeline_outlast_the_start_of_the_next() {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let archive = archive(&env);
        let (spool, mut chain) = (&archive.0.spool, start(&archive, 1 << 20));
        write(&archive, &mut chain, 1).await;
        chain.commit();
        spool.end_timeline();
        let (shared, logs) = (Arc::clone(&archive.0), (1, BTreeMap::new()));
        ChainWriter::start(shared, (HexId(8), HOST), logs, true, 1 << 20).commit();
        assert_eq!(kinds(&archive), [Kind::Start]);
        let (timeline, ended) = spool.ended.oldest(usize::MAX).unwrap();
        assert_eq!((timeline, ended.len()), (TIMELINE, 2));
        assert!(spool.read(TIMELINE, &ended[1]).unwrap().is_some());
        spool.discard(&spool.ended);
        assert!(spool.read(TIMELINE, &ended[1]).unwrap().is_none());
        assert_eq!(kinds(&archive), [Kind::Start]);
    });
}

#[test]
fn the_gap_of_a_clock_that_went_back_has_the_writes_until_it_is_trusted() {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let archive = archive(&env);
        let (mut chain, went_back) = (start(&archive, 1 << 20), archive.0.now());
        chain.seal(went_back + 3_600 * SECOND);
        chain.advance(went_back, true);
        write(&archive, &mut chain, 1).await;
        chain.commit();
        let (_, entries) = archive.0.spool.current.oldest(usize::MAX).unwrap();
        let gap = entries.last().unwrap();
        assert_eq!(gap.kind, Kind::Gap(Cause::Clock));
        assert!(gap.from <= went_back && gap.newest == archive.0.now());
    });
}

#[test]
fn a_clock_that_was_behind_for_a_while_costs_no_earlier_writes() {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let archive = archive(&env);
        let mut chain = start(&archive, 1 << 20);
        let end = archive.0.now() + 60 * SECOND;
        chain.seal(end);
        chain.advance(archive.0.now(), true);
        tokio::time::sleep(Duration::from_secs(60)).await;
        write(&archive, &mut chain, 1).await;
        chain.commit();
        let (_, entries) = archive.0.spool.current.oldest(usize::MAX).unwrap();
        let gap = entries.last().unwrap();
        assert_eq!((gap.kind, gap.from), (Kind::Gap(Cause::Clock), end));
    });
}

#[test]
fn an_object_that_waits_from_before_the_clock_went_back_is_reported() {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let archive = archive(&env);
        let (mut chain, ahead) = (start(&archive, 1 << 20), archive.0.now() + 3_600 * SECOND);
        chain.seal(ahead);
        chain.seal(ahead + SECOND);
        chain.advance(archive.0.now(), false);
        chain.commit();
        for entry in &archive.0.spool.current.oldest(2).unwrap().1 {
            archive.0.spool.remove(TIMELINE, entry);
        }
        assert!(!archive.finish(Duration::from_secs(120)).await);
        assert!(archive.problem().unwrap().contains("behind"));
        // The short object of the gap may arrive first.
        let (_, entries) = archive.0.spool.current.oldest(2).unwrap();
        archive.0.spool.remove(TIMELINE, &entries[1]);
        assert!(!archive.finish(Duration::from_secs(1)).await);
    });
}

#[test]
fn an_outvoted_clock_makes_a_gap_of_the_times_that_nobody_agreed_with() {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let archive = archive(&env);
        let (mut chain, agreed) = (start(&archive, 1 << 20), archive.0.now());
        chain.stored.agreed_until = Some(agreed);
        chain.seal(agreed + 120 * SECOND);
        chain.lose_to_clock();
        chain.lose_to_clock();
        chain.commit();
        let expected = [Kind::Start, Kind::Writes, Kind::Gap(Cause::Clock)];
        assert_eq!(kinds(&archive), expected);
        let (_, entries) = archive.0.spool.current.oldest(usize::MAX).unwrap();
        assert_eq!(entries[2].from, agreed);
    });
}

#[test]
fn a_new_space_is_stored_before_the_next_object() {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let archive = archive(&env);
        let mut chain = start(&archive, 1 << 20);
        chain.commit();
        chain.stored.spaces.add(Space::FIRST_DYNAMIC, Some(0));
        chain.commit();
        let stored = Stored::decode(archive.0.spool.read_state().unwrap().unwrap());
        assert!(stored.unwrap().spaces.get(Space::FIRST_DYNAMIC).is_some());
    });
}

#[test]
fn an_object_begins_at_a_transaction_that_the_chain_has_passed() {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let archive = archive(&env);
        let (mut chain, late) = (start(&archive, 1 << 20), archive.0.now() - SECOND);
        chain.add(Packed {
            blocks: vec![vec![0]],
            oldest: Some(late),
            ..Packed::default()
        });
        for position in 1..=2 {
            write(&archive, &mut chain, position).await;
        }
        chain.commit();
        let (_, entries) = archive.0.spool.current.oldest(3).unwrap();
        assert_eq!((entries[1].from, entries[2].from), (late, entries[1].until));
    });
}

#[test]
fn an_unresolved_transaction_holds_back_the_names_and_not_the_objects() {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let archive = archive(&env);
        let (mut chain, held) = (start(&archive, 1 << 20), archive.0.now() + SECOND);
        for (position, resolved) in [(1, held), (2, held), (3, i64::MAX)] {
            chain.resolved = Some(resolved);
            write(&archive, &mut chain, position).await;
        }
        chain.commit();
        let (_, entries) = archive.0.spool.current.oldest(4).unwrap();
        let times = Vec::from_iter(entries[2..].iter().map(|one| (one.from, one.until)));
        assert_eq!(times, [(held, held), (held, archive.0.now())]);
    });
}
