//! Captures and positions as bytes, and pages of logs and feeds over streams that splits have cut.

use std::collections::{BTreeMap, BTreeSet};

use cql_mutation::cdc::{
    Capturer, FeedKey, FeedPage, FeedPosition, LogPage, MergedRecords, OldRows, PositionError,
    RecordMerge, list_key, list_path, log_mutations,
};
use cql_mutation::{
    ClusteringKey, ColumnRef, LIST_MIDDLE, Mutation, Order, PartitionRows, PartitionUpdate,
    Partitions, ReadCommand, ReadResult, ReplicaRows, RowBuilder, Slice, Slices, reconcile,
};
use cql_schema::cdc::{CdcLog, feed_table, log_table};
use cql_schema::{ColumnNumber, Table};
use cql_types::{
    CdcStream, CqlType, PartitionKey, Seconds, TableId, Token, WriteTime, compare_timeuuid,
};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

const NOW: Seconds = Seconds(0);

fn base() -> Table {
    let table = Table::builder("k", "t").partition_key("p", CqlType::Blob);
    let table = table
        .regular("a", CqlType::Blob)
        .regular("b", CqlType::Blob);
    let mut table = table.build().unwrap();
    (table.options.cdc.enabled, table.options.cdc.postimage) = (true, true);
    table.dependents.cdc_log = Some(CdcLog {
        table: TableId::default(),
        created_at: WriteTime(0),
        generation: WriteTime(0),
        former_ttl: None,
    });
    table
}

/// The key of the write is its first time and its partition within the transaction of that time.
fn captured(base: &Table, times: [i64; 2], partition: u8, value: &[u8]) -> Mutation {
    let mut row = RowBuilder::new();
    for (number, time) in (0..).zip(times) {
        row.set(ColumnNumber(number), WriteTime(time), value);
    }
    let mut update = PartitionUpdate::of_row(ClusteringKey::default(), row.finish());
    let key = PartitionKey::from_slice(&[times[0] as u8, partition]).unwrap();
    let capturer = Capturer {
        table: base,
        id: partition.into(),
        time: WriteTime(0),
        now: NOW,
    };
    capturer
        .capture(&key, &mut update, Some(OldRows::new()))
        .unwrap();
    Mutation::new(base, key, update)
}

fn start(base: &Table) -> FeedPosition {
    FeedPosition {
        key: FeedKey::after(WriteTime(-1)),
        table: base.id,
        generation: WriteTime(0),
        truncation: WriteTime(0),
        streams: CdcStream::of(Token::MIN)..=CdcStream::of(Token::MAX),
    }
}

/// For each time and partition, the tokens that store its record, and whether it is large.
type Writes = BTreeMap<(u8, u8), (Vec<i64>, bool)>;

fn writes() -> impl Strategy<Value = Writes> {
    let places = (vec(0..4_i64, 1..3), proptest::bool::weighted(0.05));
    btree_map((0..40_u8, 0..3_u8), places, 0..60)
}

struct Stored {
    base: Table,
    log: Table,
    partitions: BTreeMap<PartitionKey, PartitionUpdate>,
}

impl Stored {
    fn new(writes: &Writes) -> Self {
        let (base, mut partitions) = (base(), BTreeMap::<_, PartitionUpdate>::new());
        let log = log_table(&base).unwrap().unwrap();
        for (&(time, partition), (tokens, is_large)) in writes {
            let value = vec![7; if *is_large { 100_000 } else { 1 }];
            let mut write = captured(&base, [time.into(); 2], partition, &value);
            let capture = write.update.capture.take().unwrap();
            let records = tokens
                .iter()
                .flat_map(|token| log_mutations(&write, &capture, log.id, Token(*token)));
            for record in records {
                let stored = partitions.entry(record.key).or_default();
                *stored = std::mem::take(stored).merge(record.update);
            }
        }
        Self {
            base,
            log,
            partitions,
        }
    }

    fn merge(&self, mut merge: RecordMerge) -> MergedRecords {
        let read = |merge: &mut RecordMerge, key: &PartitionKey, slices: Slices, limit| {
            let mut update = self.partitions[key].clone();
            update.rows.retain(|(row, _)| slices.contains(row));
            let command = ReadCommand {
                slices,
                order: merge.order(),
                per_partition_limit: Some(limit),
                ..ReadCommand::all_of(&self.log, Partitions::Keys(vec![key.clone()]), NOW)
            };
            let (token, key) = (self.log.token(key), key.clone());
            let rows = ReplicaRows {
                partitions: vec![PartitionRows {
                    token,
                    key,
                    update,
                    narrowed: BTreeMap::new(),
                    complete_to: None,
                }],
                complete_to: None,
            };
            merge
                .add(&reconcile(&command, &self.log, &[rows]).result)
                .unwrap();
        };
        for key in self.partitions.keys() {
            let (slices, limit) = (merge.slices(), merge.per_partition_limit());
            read(&mut merge, key, slices, limit);
        }
        while let Some((key, slices, limit)) = merge.next_read() {
            read(&mut merge, &key, slices, limit);
        }
        merge.finish()
    }

    fn keys(&self, page: &ReadResult) -> Vec<(u8, u8)> {
        let number = self.log.column("p").unwrap().number;
        let keys = page.iter().filter_map(|row| match row.row?.cell(number)? {
            ColumnRef::Simple(cell) => cell.live_value(NOW).map(|key| (key[0], key[1])),
            ColumnRef::Complex(_) => None,
        });
        keys.collect()
    }
}

/// Each write has a delta and a post-image.
fn expected(writes: &Writes) -> Vec<(u8, u8)> {
    writes.keys().flat_map(|key| [*key; 2]).collect()
}

/// Readers take the remaining TTL of a back-dated write from that time.
#[test]
fn a_skipped_record_does_not_move_the_position_of_the_change_before_it() {
    let mut stored = Stored::new(&Writes::from([((1, 0), (vec![0], false))]));
    let mut future = captured(&stored.base, [9_000_000; 2], 0, b"v");
    let capture = future.update.capture.take().unwrap();
    let original = log_mutations(&future, &capture, stored.log.id, Token(1))
        .next()
        .unwrap();
    stored.partitions.insert(original.key, original.update);
    let merged = stored.merge(RecordMerge::new(Slices::all(), Order::Forward, true, 9, 1));
    let (feed, mut page) = (
        feed_table(&stored.log, false).unwrap(),
        FeedPage::new(start(&stored.base)),
    );
    page.add(
        (&stored.base, &feed),
        &merged,
        FeedKey::after(WriteTime::MAX),
        9,
    )
    .unwrap();
    assert_eq!(page.position().key.time, WriteTime(1));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn the_pages_of_a_cut_stream_have_each_row_once(
        writes in writes(), rows in 1..30_u64, limit in 1..200_u64, is_reverse: bool,
    ) {
        let stored = Stored::new(&writes);
        let id = PartitionKey::from_slice(&CdcStream::of(Token(0)).id()).unwrap();
        let mut command = ReadCommand::all_of(&stored.log, Partitions::Keys(vec![id]), NOW);
        let (mut found, mut expected) = (Vec::new(), expected(&writes));
        if is_reverse {
            command.order = Order::Reverse;
            expected.reverse();
        }
        expected.truncate(limit as usize);
        (command.page.rows, command.row_limit) = (rows, Some(limit));
        loop {
            let mut page = LogPage::new(&stored.base, &stored.log, &command).unwrap();
            while page.next_stream().is_some() {
                page.add(&stored.merge(page.next_merge(2))).unwrap();
            }
            let page = page.finish();
            prop_assert!(page.row_count() <= rows);
            found.extend(stored.keys(&page));
            command.resume = page.more;
            if command.resume.is_none() {
                break;
            }
        }
        prop_assert_eq!(found, expected);
    }

    #[test]
    fn a_feed_has_each_transaction_once_and_in_one_page(writes in writes(), limit in 1..100_u64) {
        let (stored, frontier) = (Stored::new(&writes), FeedKey::after(WriteTime(50)));
        let (feed, mut position) = (feed_table(&stored.log, true).unwrap(), start(&stored.base));
        let (mut found, mut times) = (Vec::new(), BTreeSet::new());
        while position.key < frontier {
            let slices = Slices::new([Slice { start: position.key.end(), end: frontier.end() }]);
            let merged = stored.merge(RecordMerge::new(slices, Order::Forward, true, limit, 64));
            let mut page = FeedPage::new(position);
            page.add((&stored.base, &feed), &merged, frontier, limit).unwrap();
            let page = page.finish();
            let positions = Vec::from_iter(page.iter().map(|row| FeedPosition::decode(row.partition.key).unwrap()));
            let keys = stored.keys(&page);
            for (earlier, (time, _)) in positions.iter().zip(keys.iter().skip(1)) {
                prop_assert!(earlier.key.time < WriteTime((*time).into()));
            }
            prop_assert!(keys.iter().all(|(time, _)| !times.contains(time)));
            times.extend(keys.iter().map(|(time, _)| *time));
            found.extend(keys);
            position = positions.last().unwrap().clone();
        }
        prop_assert_eq!(found, expected(&writes));
    }

    #[test]
    fn a_captured_write_keeps_its_bytes_and_counts_its_records(
        times in [-9_000_000..9_000_000_i64, 0..2], value in vec(any::<u8>(), 0..300),
    ) {
        let (mut write, mut bytes) = (captured(&base(), times, 0, &value), Vec::new());
        write.encode(&mut bytes);
        prop_assert_eq!(&Mutation::decode(&bytes).unwrap(), &write);
        let (bound, capture) = (write.encoded_len(), write.update.capture.take().unwrap());
        let records = log_mutations(&write, &capture, write.table, Token(0));
        let logged = write.encoded_len() + records.map(|one| 8 + one.encoded_len()).sum::<usize>();
        prop_assert!(bytes.len().max(logged) <= bound);
    }

    #[test]
    fn a_changed_position_is_refused(time: i64, at in 0..FeedPosition::BYTES, flip in 1..=255_u8) {
        let position = FeedPosition { key: FeedKey::after(WriteTime(time)), ..start(&base()) };
        let mut bytes = position.encode();
        prop_assert_eq!(FeedPosition::decode(&bytes), Ok(position));
        prop_assert_eq!(FeedPosition::decode(&bytes[..at]), Err(PositionError::Damaged));
        bytes[at] ^= flip;
        prop_assert_eq!(FeedPosition::decode(&bytes), Err(PositionError::Damaged));
    }

    #[test]
    fn list_keys_have_the_order_of_their_paths(paths: [(i8, u64); 2]) {
        let [a, b] = paths.map(|(distance, rest)| {
            let position = LIST_MIDDLE.wrapping_add_signed(i64::from(distance >> 6) << 52);
            (u128::from(position) << 64 | u128::from(rest)).to_be_bytes()
        });
        prop_assert_eq!(compare_timeuuid(&list_key(a), &list_key(b)), a.cmp(&b));
        prop_assert_eq!(list_path(&list_key(a)), a);
    }
}
