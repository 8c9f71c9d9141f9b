//! Reading and pruning the objects of a location.

use bytes::Bytes;
use node_cluster::HexId;
use node_env::simulation::run;
use node_env::{Rng as _, SeededRng};
use node_repository::{Fault, Repository};

use super::{SECOND, TABLE, TIMELINE, base, encoded, entry, members, mutation, repository};
use crate::format::{Blocks, Record, compress, encode};
use crate::index::{CHAINS_AT_ONCE, hosts};
use crate::names::{Document, Kind};
use crate::{
    Base, Coverage, Index, Losses, Scope, SelectedTable, Selection, Span, UnitReader, prune, units,
};

async fn put(repository: &Repository, name: &str, raw: &[u8]) {
    let object = Bytes::from(encode(name, &[compress(raw)]));
    repository.put(name, object).await.unwrap();
}

/// One node that writes its time as a key each second, for 400 s. The table is truncated at 300 s.
async fn filled() -> Repository {
    let (repository, host) = (repository().await, HexId(1));
    let json = serde_json::to_vec(&members(&[1], 0)).unwrap();
    put(&repository, &Document::Members.name(TIMELINE, 0), &json).await;
    for (time, text) in [(0, "first"), (30, "second"), (300, "third")] {
        let name = Document::Schema.name(TIMELINE, time * SECOND);
        put(&repository, &name, text.as_bytes()).await;
    }
    let start = entry(0, 0, 0, Kind::Start);
    put(&repository, &start.name(TIMELINE, host), b"").await;
    for number in 1..=20_i64 {
        let (from, until, mut raw) = (number * 20 - 20, number * 20, Vec::new());
        for second in from..until {
            let record = Record {
                time: second * SECOND,
                truncation: i64::from(second >= 300),
                mutation: &encoded(&mutation(second)),
            };
            record.encode(&mut raw);
        }
        let entry = entry(number.unsigned_abs(), from, until, Kind::Writes);
        put(&repository, &entry.name(TIMELINE, host), &raw).await;
    }
    repository
}

fn selection(truncation: i64, is_strongly_consistent: bool) -> Selection {
    Selection::from([(
        TABLE,
        SelectedTable {
            truncation,
            is_strongly_consistent,
        },
    )])
}

async fn keys(repository: &Repository, base: Base, time: i64, truncation: i64) -> Vec<i64> {
    selected_keys(repository, base, time, selection(truncation, false)).await
}

async fn selected_keys(
    repository: &Repository,
    base: Base,
    time: i64,
    tables: Selection,
) -> Vec<i64> {
    let mut found = Vec::new();
    for unit in units(repository, &base, time * SECOND).await.unwrap() {
        let mut reader = UnitReader::open(repository, &unit).await.unwrap();
        while let Some(batch) = reader.next_batch(&tables).unwrap() {
            assert!(batch[&TABLE].is_sorted_by_key(|one| one.token));
            found.extend(batch.into_values().flatten());
        }
    }
    Vec::from_iter((0..400).filter(|key| found.contains(&mutation(*key))))
}

#[test]
fn short_blocks_are_read_in_batches_of_a_bounded_length() {
    run(async {
        let (repository, bytes) = (repository().await, encoded(&mutation(1)));
        let (mut raw, per_block) = (Vec::new(), (100 << 10) / bytes.len());
        let record = Record {
            time: 1,
            truncation: 0,
            mutation: &bytes,
        };
        (0..per_block).for_each(|_| record.encode(&mut raw));
        let object = encode("a/b", &vec![compress(&raw); 30]);
        let unit = crate::Unit {
            name: "a/b".to_owned(),
            bytes: object.len() as u64,
            from: 0,
            plain_from: 0,
            until: 1,
        };
        repository.put(&unit.name, object.into()).await.unwrap();
        let mut reader = UnitReader::open(&repository, &unit).await.unwrap();
        let tables = selection(0, false);
        let batches = std::iter::from_fn(|| reader.next_batch(&tables).unwrap());
        let lengths = Vec::from_iter(batches.map(|batch| batch[&TABLE].len()));
        assert_eq!(lengths, [21 * per_block, 9 * per_block]);
    });
}

#[test]
fn a_restore_gets_the_writes_of_its_truncation_up_to_its_time() {
    run(async {
        let repository = filled().await;
        let read = keys(&repository, base(55, 60), 130, 0).await;
        assert_eq!(read, Vec::from_iter(45..=130));
        let read = keys(&repository, base(55, 60), 310, 1).await;
        assert_eq!(read, Vec::from_iter(300..=310));
    });
}

/// A row of those older writes may have been deleted, and its tombstone purged before the backup.
#[test]
fn an_undrained_base_takes_older_writes_only_for_tables_with_transactions() {
    run(async {
        let (repository, undrained) = (
            filled().await,
            Base {
                lacks_cut: true,
                ..base(55, 60)
            },
        );
        for (is_strong, first) in [(false, 45), (true, 40)] {
            let read = selected_keys(&repository, undrained, 130, selection(0, is_strong)).await;
            assert_eq!(read, Vec::from_iter(first..=130));
        }
    });
}

#[test]
fn a_missing_or_swapped_object_is_an_error() {
    run(async {
        let repository = filled().await;
        let units = units(&repository, &base(55, 60), i64::MAX).await.unwrap();
        let other = repository.get_existing(&units[0].name, 1 << 20).await;
        let swapped = repository.put(&units[1].name, other.unwrap()).await;
        swapped.unwrap();
        repository.delete(&units[0].name).await.unwrap();
        for (unit, fault) in units.iter().zip([Fault::Missing, Fault::Damaged]) {
            let error = UnitReader::open(&repository, unit).await.unwrap_err();
            assert_eq!(error.fault, fault);
        }
    });
}

#[test]
fn a_bad_document_of_the_members_ends_only_the_span_that_meets_it() {
    run(async {
        let (repository, bases) = (filled().await, [base(40, 50), base(220, 230)]);
        let name = |time: i64| Document::Members.name(TIMELINE, time * SECOND);
        repository.put(&name(100), "bad".into()).await.unwrap();
        let json = serde_json::to_vec(&members(&[1], 0)).unwrap();
        put(&repository, &name(200), &json).await;
        let index = Index::load(&repository, TIMELINE).await.unwrap();
        let (bad, is_in_effect) = index.verify_documents(&repository).await.unwrap();
        assert!(matches!(bad.as_slice(), [one] if one.message.contains(&name(100))));
        assert!(!is_in_effect);
        let merged = Span::of(&[index], &bases, &Scope::default()).merged(&bases);
        let seconds = merged.iter().map(|one| (one.0 / SECOND, one.1 / SECOND));
        assert_eq!(Vec::from_iter(seconds), [(50, 100), (230, 400)]);
        let pruned = prune(&repository, 150 * SECOND, &[TIMELINE].into()).await;
        assert!(pruned.unwrap().objects > 0);
    });
}

#[test]
fn a_backup_needs_no_object_from_before_its_own_documents() {
    run(async {
        let (repository, host, change) = (filled().await, HexId(1), 401 * SECOND);
        let old = Document::Members.name(TIMELINE, 0);
        repository.put(&old, "bad".into()).await.unwrap();
        let json = serde_json::to_vec(&members(&[1], 0)).unwrap();
        put(
            &repository,
            &Document::Members.name(TIMELINE, change),
            &json,
        )
        .await;
        let refers = Kind::Refers {
            document: Document::Members,
            change,
            at: change,
        };
        let after = entry(22, 400, 420, Kind::Writes).name(TIMELINE, host);
        put(
            &repository,
            &entry(21, 400, 400, refers).name(TIMELINE, host),
            b"",
        )
        .await;
        put(&repository, &after, b"").await;
        let bases = [base(401, 402)];
        let found = units(&repository, &bases[0], 410 * SECOND).await.unwrap();
        assert!(found.iter().map(|unit| &unit.name).eq([&after]));

        let before = entry(20, 380, 400, Kind::Writes).name(TIMELINE, host);
        repository.delete(&before).await.unwrap();
        let indexes = [Index::load(&repository, TIMELINE).await.unwrap()];
        let merged = Span::of(&indexes, &bases, &Scope::default()).merged(&bases);
        assert_eq!(merged, [(402 * SECOND, 420 * SECOND, Coverage::ALL)]);
        // The node may have sealed the missing object after the snapshots of a backup that began earlier.
        let earlier = Base {
            group0_time: change - 1,
            ..bases[0]
        };
        assert!(
            Losses::of(&indexes[0], &earlier, 410 * SECOND, &Scope::default())
                .quorum
                .is_some()
        );
    });
}

#[test]
fn a_prune_keeps_what_the_oldest_backup_needs() {
    run(async {
        let (repository, bases) = (filled().await, [base(205, 210)]);
        let kept = [TIMELINE].into();
        let pruned = prune(&repository, bases[0].begin, &kept).await.unwrap();
        assert_eq!(pruned.objects, 10);
        let again = prune(&repository, bases[0].begin, &kept).await.unwrap();
        assert_eq!(again.objects, 0);
        let index = Index::load(&repository, TIMELINE).await.unwrap();
        for (time, text) in [(299, "second"), (300, "third")] {
            let schema = index.schema_at(&repository, time * SECOND).await.unwrap();
            assert_eq!(schema, text.as_bytes());
        }
        let both = [base(55, 60), bases[0]];
        let merged = Span::of(&[index], &both, &Scope::default()).merged(&both);
        assert_eq!(merged, [(210 * SECOND, 400 * SECOND, Coverage::ALL)]);
        let read = keys(&repository, bases[0], 220, 0).await;
        assert_eq!(read, Vec::from_iter(195..=220));
        prune(&repository, i64::MAX, &[].into()).await.unwrap();
        let index = Index::load(&repository, TIMELINE).await.unwrap();
        assert!(index.members.is_empty() && index.end() == i64::MIN);
    });
}

#[test]
fn each_of_many_chains_is_listed_and_pruned() {
    run(async {
        let repository = repository().await;
        let all = Vec::from_iter(1..=CHAINS_AT_ONCE as u128 + 2);
        let json = serde_json::to_vec(&members(&all, 0)).unwrap();
        put(&repository, &Document::Members.name(TIMELINE, 0), &json).await;
        put(
            &repository,
            &Document::Schema.name(TIMELINE, 50 * SECOND),
            b"new",
        )
        .await;
        let last = HexId(*all.last().unwrap());
        for host in all.iter().copied().map(HexId) {
            let refers = Kind::Refers {
                document: Document::Schema,
                change: 50 * SECOND,
                at: SECOND * if host == last { 45 } else { 50 },
            };
            let chain = [
                entry(0, 0, 0, Kind::Start),
                entry(1, 0, 20, Kind::Writes),
                entry(2, 20, 50, Kind::Writes),
                entry(3, 50, 50, refers),
                entry(4, 50, 60, Kind::Writes),
            ];
            for entry in chain {
                put(&repository, &entry.name(TIMELINE, host), b"").await;
            }
        }
        assert_eq!(hosts(&repository, TIMELINE).await.unwrap().len(), all.len());
        let (bases, kept) = ([base(40, 41)], [TIMELINE].into());
        let pruned = prune(&repository, bases[0].begin, &kept).await.unwrap();
        assert_eq!(pruned.objects, all.len() as u64);
        let index = Index::load(&repository, TIMELINE).await.unwrap();
        let schema = index.schema_at(&repository, 45 * SECOND).await.unwrap();
        assert_eq!(schema, b"new");
        let span = Span::of(&[index], &bases, &Scope::default());
        assert_eq!(
            span.merged(&bases),
            [(41 * SECOND, 60 * SECOND, Coverage::ALL)]
        );
        let found = units(&repository, &bases[0], 45 * SECOND).await.unwrap();
        assert_eq!(found.len(), all.len());
        let restore = Some((bases[0], 55 * SECOND));
        let listed = Index::load_with_runs(&repository, TIMELINE, restore).await;
        let objects = listed.unwrap().1.into_iter().map(|run| run.objects);
        assert_eq!(Vec::from_iter(objects), vec![2; all.len()]);
    });
}

#[test]
fn any_changed_byte_is_refused_and_no_bytes_cause_a_panic() {
    let mut raw = Vec::new();
    let record = Record {
        time: 1,
        truncation: 0,
        mutation: &encoded(&mutation(1)),
    };
    record.encode(&mut raw);
    for seed in 0..500 {
        let mut rng = SeededRng::new(seed);
        let mut all = [encode("", &[compress(&raw)]), compress(&raw), raw.clone()];
        for bytes in &mut all {
            let at = rng.index(bytes.len());
            bytes[at] ^= 1 << rng.below(8);
            crate::fuzz::archive(bytes);
        }
        assert!(Blocks::verify("", Bytes::from(all[0].clone())).is_err());
    }
}
