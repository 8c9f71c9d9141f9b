//! A table with an attached index of every kind, and random writes and reads of it.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{
    CellRef, ClusteringKey, Comparison, Deletion, Liveness, Mutation, Operator, Order,
    PartitionUpdateBuilder, Partitions, Predicate, RangeTombstone, ReadCommand, RowBuilder, Slice,
    Slices, Statics, TermMatch, TermTest,
};
use cql_schema::{
    Analysis, Case, ColumnId, ColumnNumber, Index, IndexClass, IndexTarget, OptionMap, SasiMode,
    Table, Tokenizer,
};
use cql_types::{
    BoundKind, ComponentOrder, CqlType, PartitionKey, Seconds, Token, WriteTime, bound_bytes,
    encode_clustering, encode_clustering_prefix,
};
use node_env::{Rng as _, SeededRng};

/// The longest TTL that passes in a test.
pub(crate) const SHORT_TTL_S: u32 = 100;

const INDEXED: [(&str, IndexTarget); 15] = [
    ("b", IndexTarget::Whole),
    ("c", IndexTarget::Whole),
    ("d", IndexTarget::Whole),
    ("s", IndexTarget::Whole),
    ("v", IndexTarget::Whole),
    ("w", IndexTarget::Whole),
    ("text", IndexTarget::Whole),
    ("words", IndexTarget::Whole),
    ("list", IndexTarget::Values),
    ("set", IndexTarget::Values),
    ("map", IndexTarget::Keys),
    ("map", IndexTarget::Values),
    ("map", IndexTarget::Entries),
    ("frozen", IndexTarget::Values),
    ("frozen", IndexTarget::Whole),
];

fn analysis(column: &str) -> Analysis {
    match column {
        "words" => Analysis {
            tokenizer: Tokenizer::Delimiter(','),
            case: Case::Lower,
            ..Analysis::default()
        },
        "set" => Analysis {
            case: Case::Lower,
            ..Analysis::default()
        },
        _ => Analysis::default(),
    }
}

pub(crate) fn plain_table() -> Table {
    let int = || Arc::new(CqlType::Int);
    Table::builder("ks", "t")
        .partition_key("a", CqlType::Int)
        .partition_key("b", CqlType::Int)
        .clustering("c", CqlType::Int, ComponentOrder::Desc)
        .clustering("d", CqlType::Int, ComponentOrder::Asc)
        .static_column("s", CqlType::Int)
        .regular("v", CqlType::Int)
        .regular("w", CqlType::Int)
        .regular("text", CqlType::Text)
        .regular("words", CqlType::Text)
        .regular(
            "list",
            CqlType::List {
                element: int(),
                frozen: false,
            },
        )
        .regular(
            "set",
            CqlType::Set {
                element: Arc::new(CqlType::Text),
                frozen: false,
            },
        )
        .regular(
            "map",
            CqlType::Map {
                key: int(),
                value: int(),
                frozen: false,
            },
        )
        .regular(
            "frozen",
            CqlType::List {
                element: int(),
                frozen: true,
            },
        )
        .build()
        .unwrap()
}

/// The same table with a new index in the place of those on some columns.
pub(crate) fn with_new_indexes(table: &Table, mut is_new: impl FnMut(&str) -> bool) -> Arc<Table> {
    let mut table = table.clone();
    for (name, target) in INDEXED.into_iter().filter(|(name, _)| is_new(name)) {
        let index = Index {
            name: format!("{name}_{target:?}").into(),
            number: table.dependents.next_index,
            column: id(&table, name),
            unique: Vec::new(),
            target,
            class: if name == "words" {
                IndexClass::Sasi(SasiMode::Contains)
            } else {
                IndexClass::Sai
            },
            analysis: analysis(name),
            options: OptionMap::default(),
            table: None,
        };
        table.dependents.next_index += 1;
        table
            .dependents
            .indexes
            .retain(|old| old.name != index.name);
        table.dependents.indexes.push(index);
    }
    Arc::new(table)
}

fn id(table: &Table, name: &str) -> ColumnId {
    table.column(name).unwrap().id()
}

pub(crate) fn number(table: &Table, name: &str) -> ColumnNumber {
    match id(table, name) {
        ColumnId::Cell(number) => number,
        key => panic!("{key:?} has no number"),
    }
}

pub(crate) fn int(value: u64) -> Bytes {
    Bytes::copy_from_slice(&(value as i32).to_be_bytes())
}

pub(crate) fn key(a: u64, b: u64) -> PartitionKey {
    PartitionKey::from_components(&[&int(a), &int(b)]).unwrap()
}

pub(crate) fn clustering(table: &Table, c: u64, d: u64) -> ClusteringKey {
    let mut out = Vec::new();
    encode_clustering(table.clustering_types(), &[&int(c), &int(d)], &mut out).unwrap();
    out.into()
}

pub(crate) fn comparison(table: &Table, name: &str, predicate: Predicate) -> Comparison {
    Comparison {
        column: id(table, name),
        predicate,
    }
}

pub(crate) fn read_all(table: &Table, now: Seconds) -> ReadCommand {
    ReadCommand::all_of(
        table,
        Partitions::Range {
            start: Bound::Unbounded,
            end: Bound::Unbounded,
        },
        now,
    )
}

/// Draws from few values, so that writes and conditions meet.
pub(crate) struct Generator {
    pub(crate) rng: SeededRng,
    table: Table,
    partitions: u64,
    rows: u64,
    time: i64,
}

impl Generator {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = SeededRng::new(seed).fork("indexed table");
        let (partitions, rows) = [(1, 30), (3, 3), (30, 2)][rng.index(3)];
        Self {
            rng,
            table: plain_table(),
            partitions,
            rows,
            time: 100,
        }
    }

    fn small(&mut self) -> Bytes {
        int(self.rng.below(4))
    }

    fn key(&mut self) -> PartitionKey {
        key(self.rng.below(self.partitions), self.rng.below(2))
    }

    /// Some differ only behind the end of a term.
    fn text(&mut self, letters: &str) -> String {
        let mut text = if self.rng.one_in(6) {
            "a".repeat(251 + self.rng.index(2) * 49)
        } else {
            String::new()
        };
        for _ in 0..self.rng.below(if letters.len() > 3 { 9 } else { 3 }) {
            text.push(letters.as_bytes()[self.rng.index(letters.len())].into());
        }
        text
    }

    fn value(&mut self, column: &str) -> Bytes {
        match column {
            "text" => self.text("ab\0").into(),
            "words" => self.text("aAb,b").into(),
            "set" => self.text("aA").into(),
            "frozen" => [int(2), int(4), self.small(), int(4), self.small()]
                .concat()
                .into(),
            "c" => int(self.rng.below(self.rows)),
            _ => self.small(),
        }
    }

    fn slice(&mut self) -> Slice {
        let (c, d) = (self.rng.below(self.rows), self.rng.below(3));
        let (start, end) = match self.rng.below(5) {
            0 => return Slice::row(&clustering(&self.table, c, d)),
            1 => (vec![c], vec![c]),
            2 => (vec![c, d], vec![c]),
            3 => (vec![], vec![c]),
            _ => (vec![c + 2], vec![c]),
        };
        let bound = |values: Vec<u64>, kind| {
            let (values, mut prefix) = (Vec::from_iter(values.into_iter().map(int)), Vec::new());
            let values = Vec::from_iter(values.iter().map(|value| &value[..]));
            encode_clustering_prefix(self.table.clustering_types(), &values, &mut prefix).unwrap();
            bound_bytes(&prefix, kind).into()
        };
        Slice {
            start: bound(start, BoundKind::StartInclusive),
            end: bound(end, BoundKind::EndInclusive),
        }
    }

    pub(crate) fn mutation(&mut self, now: Seconds) -> Mutation {
        self.time += 1;
        let timestamp = WriteTime(self.time - self.rng.below(30) as i64);
        let ttl = [0, 0, 0, 0, 0, 5, SHORT_TTL_S, 1_000_000][self.rng.index(8)];
        let deletion = Deletion {
            timestamp,
            deleted_at: now,
        };
        let (mut update, mut row) = (PartitionUpdateBuilder::new(), RowBuilder::new());
        let clustering = clustering(&self.table, self.rng.below(self.rows), self.rng.below(3));
        match self.rng.below(100) {
            0 => update.delete_partition(deletion),
            1..4 => {
                let Slice { start, end } = self.slice();
                update.delete_range(RangeTombstone {
                    start,
                    end,
                    deletion,
                })
            }
            4..10 => update.row(clustering, row.delete_row(deletion).take()),
            10..20 => {
                self.add_column(&mut row, "s", deletion, ttl);
                update.static_row(row.take())
            }
            _ => {
                if self.rng.one_in(2) {
                    row.liveness(Liveness::expiring(timestamp, ttl, now.after(ttl)));
                }
                let mut columns = ["v", "w", "text", "words", "list", "set", "map", "frozen"];
                columns.sort_by_key(|name| number(&self.table, name));
                for name in columns {
                    if self.rng.one_in(2) {
                        self.add_column(&mut row, name, deletion, ttl);
                    }
                }
                update.row(clustering, row.take())
            }
        };
        let key = self.key();
        Mutation::new(&self.table, key, update.finish())
    }

    fn add_column(&mut self, row: &mut RowBuilder, name: &str, at: Deletion, ttl: u32) {
        let (number, value, is_deleted) = (
            number(&self.table, name),
            self.value(name),
            self.rng.one_in(5),
        );
        let cell = |value| {
            if is_deleted {
                CellRef::tombstone(at.timestamp, at.deleted_at)
            } else {
                CellRef::expiring(at.timestamp, ttl, at.deleted_at.after(ttl), value)
            }
        };
        if !["list", "set", "map"].contains(&name) {
            row.cell(number, cell(&value));
            return;
        }
        if self.rng.one_in(10) {
            row.collection_deletion(
                number,
                Deletion {
                    timestamp: WriteTime(at.timestamp.0 - 1),
                    ..at
                },
            );
        }
        let first = self.rng.below(3);
        if name == "set" {
            row.element(number, &value, cell(&[]));
            return;
        }
        for at in first..first + 2 {
            let path = if name == "list" {
                u128::from(at).to_be_bytes().to_vec().into()
            } else {
                int(at)
            };
            row.element(number, &path, cell(&value));
        }
    }

    fn comparison(&mut self) -> Comparison {
        let (name, target) = INDEXED[self.rng.index(INDEXED.len())];
        let value = self.value(name);
        let predicate = match (name, target) {
            ("words" | "set", _) => {
                let test = [
                    TermTest::Equal,
                    TermTest::Prefix,
                    TermTest::Suffix,
                    TermTest::Substring,
                ][self.rng.index(4)];
                let text = String::from_utf8_lossy(&value[..value.len().min(4)]);
                Predicate::Terms(Box::new(TermMatch::new(
                    target,
                    analysis(name),
                    test,
                    &text,
                )))
            }
            (_, IndexTarget::Values) => Predicate::Contains(self.small()),
            (_, IndexTarget::Keys) => Predicate::ContainsKey(value),
            (_, IndexTarget::Entries) => Predicate::Entry {
                key: self.small(),
                value,
            },
            ("text", _) if self.rng.one_in(3) => {
                Predicate::Like([&value[..], b"%"].concat().into())
            }
            (_, IndexTarget::Whole) => match self.rng.index(9) {
                at @ 0..4 => Predicate::Compare(
                    [Operator::Lt, Operator::LtEq, Operator::Gt, Operator::GtEq][at],
                    value,
                ),
                4 => Predicate::In(vec![value, self.value(name)].into()),
                5 if name == "v" => Predicate::In((2..100).map(int).collect()),
                _ => Predicate::Compare(Operator::Eq, value),
            },
        };
        comparison(&self.table, name, predicate)
    }

    /// A read without page limits; the caller drops the keys that a shard does not own.
    pub(crate) fn read(&mut self, now: Seconds) -> ReadCommand {
        let mut command = read_all(&self.table, now);
        let conditions = [0, 1, 1, 1, 2, 2, 3][self.rng.index(7)];
        command.filter = Vec::from_iter((0..conditions).map(|_| self.comparison())).into();
        command.driving =
            (conditions > 0 && self.rng.one_in(4)).then(|| self.rng.below(conditions) as u16);
        match self.rng.below(6) {
            0 => command.partitions = Partitions::Keys(vec![self.key()]),
            1 => {
                command.partitions =
                    Partitions::Keys(vec![key(0, 1), key(1, 0), key(0, 0), key(2, 1)])
            }
            2 => {
                command.partitions = Partitions::Range {
                    start: Bound::Excluded(Token(i64::MIN / 2)),
                    end: Bound::Included(plain_table().token(&self.key())),
                }
            }
            _ => {}
        }
        if conditions == 0 || self.rng.one_in(4) {
            command.slices = Slices::new(Vec::from_iter(
                (0..=self.rng.below(2)).map(|_| self.slice()),
            ));
            command.statics = Statics::Fetch;
        }
        command.order = if self.rng.one_in(4) {
            Order::Reverse
        } else {
            Order::Forward
        };
        command.row_limit = self.rng.one_in(5).then(|| 1 + self.rng.below(30));
        command.per_partition_limit = self.rng.one_in(5).then(|| 1 + self.rng.below(20));
        command
    }
}
