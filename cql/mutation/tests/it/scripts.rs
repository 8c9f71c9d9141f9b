//! Golden scripts: `testscripts/*.txt`, one partition each, from the first line to the last.
//!
//! A command stands behind `>`. Values and paths are text of our own: `a` is the byte 0x61, and `7` an int in set `s`.
//!
//! ```text
//! insert ck=1 a=x m[k]=y @100 [ttl=5 expires=60]   cells and the row marker; without ck the static row
//! update ck=1 a=null s[7] @100 [at=50]             cells only; null deletes, also a whole collection
//! delete ck=1 @100 | delete ck=1..3 @100 | delete @100    row, range from..before, partition; [at=50]
//! read [now=5] [limit=2] [per_partition=1] [reverse] [distinct] [ck=1..3] [page=1] [tombstones=1] [a=x]
//!                                                  a page of so many rows or tombstones; a filter
//! purge now=100 gc_before=90 floor=200
//! stored                                           the rows as they are
//! ```
//!
//! Every read is done twice: over one merged update, and over one source for each write.
//!
//! There are also two replicas. A write with `on=1` or `on=2` has reached only one of them.
//!
//! ```text
//! reconcile ...                                    as read, of both; and what each of them lacks afterwards
//! ```

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;

use cql_mutation::{
    CellRef, ColumnRef, Comparison, Deletion, FilterColumn, Liveness, Operator, Order, PageLimit,
    PartitionUpdate, PartitionUpdateBuilder, Partitions, Predicate, PurgePolicy, Purged,
    RangeTombstone, ReadCommand, ReadResult, ReplicaRows, Row, RowBuf, RowBuilder, RowRef, Slice,
    Slices, Statics, purge, reconcile,
};
use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime};
use goldenscript::{Command, Context, Runner};

use crate::reading::{Copying, Data, read};
use crate::replicas::read_rows;
use crate::table::{clustering, clustering_value, is_complex, name, number, partition, table};

#[test]
fn scripts_print_what_they_say() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("testscripts");
    for script in std::fs::read_dir(folder).unwrap() {
        goldenscript::run(&mut State::default(), script.unwrap().path()).unwrap();
    }
}

#[derive(Default)]
struct State {
    writes: Vec<PartitionUpdate>,
    /// Those that have reached each replica.
    replicas: [Vec<PartitionUpdate>; 2],
}

impl Runner for State {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        let mut printed = String::new();
        let mut words = command.name.split_whitespace();
        let command = words.next().unwrap();
        let line = Line::parse(words);
        match command {
            "insert" | "update" => self.write(&line, &line.write(command == "insert")),
            "delete" => self.write(&line, &line.delete()),
            "read" => self.read(&line, &mut printed),
            "reconcile" => self.reconcile(&line, &mut printed),
            "purge" => self.purge(&line),
            "stored" => self.stored(&mut printed),
            _ => return Err(format!("unknown command {command}").into()),
        }
        Ok(printed)
    }
}

impl State {
    fn write(&mut self, line: &Line, update: &PartitionUpdate) {
        self.writes.push(update.clone());
        for (number, replica) in (1..).zip(&mut self.replicas) {
            if line.option("on").is_none_or(|on| on == number) {
                replica.push(update.clone());
            }
        }
    }

    fn reconcile(&self, line: &Line, printed: &mut String) {
        let table = table();
        let mut command = line.command(&table);
        let ask = |replica: &Vec<PartitionUpdate>, command: &ReadCommand| {
            let data = Data::from([(1, replica.clone())]);
            read_rows(command, &table, &data, Copying::Whole)
        };
        let replicas = self.replicas.iter();
        let mut answers: Vec<ReplicaRows> = replicas.map(|one| ask(one, &command)).collect();
        loop {
            let found = reconcile(&command, &table, &answers);
            print(&found.result, command.now.0, printed);
            for (number, answer) in (1..).zip(&answers) {
                for mutation in found.merged.missing_in(answer, &table, usize::MAX) {
                    writeln!(printed, "replica {number} lacks").unwrap();
                    print_update(&mutation.update, "  ", printed);
                }
            }
            let Some(more) = found.more else { return };
            for number in more.replicas {
                writeln!(printed, "replica {} is asked for more", number + 1).unwrap();
                answers[number] = ask(&self.replicas[number], &more.command);
            }
            command = more.command;
        }
    }

    fn merged(&self) -> PartitionUpdate {
        let mut builder = PartitionUpdateBuilder::new();
        self.writes.iter().for_each(|update| {
            builder.add(update.clone());
        });
        builder.finish()
    }

    fn read(&self, line: &Line, printed: &mut String) {
        let table = table();
        let command = line.command(&table);
        let one = read(
            &command,
            &table,
            &Data::from([(1, vec![self.merged()])]),
            Copying::Whole,
        );
        let backwards = self.writes.iter().rev().cloned().collect();
        let many = read(
            &command,
            &table,
            &Data::from([(1, backwards)]),
            Copying::Whole,
        );
        assert_eq!(one.digest(), many.digest());
        assert_eq!(one.more, many.more);
        print(&one, command.now.0, printed);
    }

    fn purge(&mut self, line: &Line) {
        let policy = PurgePolicy {
            now: Seconds(line.option("now").unwrap()),
            gc_before: Seconds(line.option("gc_before").unwrap()),
            floor: WriteTime(line.option("floor").unwrap()),
        };
        let mut merged = self.merged();
        let purged = |row: RowBuf| match purge(row.as_ref(), &policy) {
            Purged::Unchanged => Some(row),
            Purged::Changed(rest) => Some(rest),
            Purged::Nothing => None,
        };
        merged.static_row = merged.static_row.and_then(purged);
        merged.rows = merged
            .rows
            .into_iter()
            .filter_map(|(key, row)| Some((key, purged(row)?)))
            .collect();
        self.writes = vec![merged];
    }

    fn stored(&self, printed: &mut String) {
        let merged = self.merged();
        if merged.is_empty() {
            printed.push_str("(nothing)\n");
        }
        print_update(&merged, "", printed);
    }
}

fn print_update(update: &PartitionUpdate, indent: &str, printed: &mut String) {
    let deleted =
        |deletion: Deletion| format!("deleted@{}/{}", deletion.timestamp, deletion.deleted_at);
    let mut line = |text: String| writeln!(printed, "{indent}{text}").unwrap();
    if let Some(found) = update.deletion {
        line(format!("partition {}", deleted(found)));
    }
    for range in update.tombstones.iter() {
        let (start, end) = (position(range.start), position(range.end));
        line(format!("{start}..{end} {}", deleted(range.deletion)));
    }
    if let Some(row) = &update.static_row {
        line(format!("static {}", Row::from(row.as_ref())));
    }
    for (key, row) in &update.rows {
        line(format!(
            "ck={} {}",
            clustering_value(key),
            Row::from(row.as_ref())
        ));
    }
}

/// A row by its number, or the position right behind it.
fn position(bytes: &[u8]) -> String {
    match (0..10).find(|ck| Slice::row(&clustering(*ck)).end.as_bytes() == bytes) {
        Some(ck) => format!("behind {ck}"),
        None => clustering_value(bytes).to_string(),
    }
}

/// The words of a command.
#[derive(Default)]
struct Line {
    /// `ck=1` or `ck=1..3`.
    rows: Option<(i32, Option<i32>)>,
    /// `a=x`, `a=null`, `m[k]=x`, `s[7]`: column, path, value.
    cells: Vec<(u16, Vec<u8>, Option<Vec<u8>>)>,
    options: BTreeMap<String, i64>,
    timestamp: i64,
}

impl Line {
    fn parse<'a>(words: impl Iterator<Item = &'a str>) -> Self {
        let mut line = Self::default();
        for word in words {
            let word = word.trim_matches(|c| c == '[' || c == ']' && !word.contains('['));
            if let Some(timestamp) = word.strip_prefix('@') {
                line.timestamp = timestamp.parse().unwrap();
                continue;
            }
            let (left, right) = word.split_once('=').unwrap_or((word, "1"));
            if left == "ck" {
                let (start, end) = right.split_once("..").unwrap_or((right, ""));
                line.rows = Some((start.parse().unwrap(), end.parse().ok()));
            } else if let Some((column, path)) = left.split_once('[') {
                let path = path.trim_end_matches(']');
                let path = match column {
                    "s" => path.parse::<i32>().unwrap().to_be_bytes().to_vec(),
                    _ => path.as_bytes().to_vec(),
                };
                let value = if word.contains('=') {
                    value(right)
                } else {
                    Some(Vec::new())
                };
                line.cells.push((number(column), path, value));
            } else if (0..6).any(|column| name(column) == left) {
                line.cells.push((number(left), Vec::new(), value(right)));
            } else {
                line.options
                    .insert(left.to_string(), right.parse().unwrap());
            }
        }
        line
    }

    fn option(&self, name: &str) -> Option<i64> {
        self.options.get(name).copied()
    }

    fn deletion(&self) -> Deletion {
        Deletion {
            timestamp: WriteTime(self.timestamp),
            deleted_at: Seconds(self.option("at").unwrap_or(0)),
        }
    }

    fn write(&self, with_marker: bool) -> PartitionUpdate {
        let (at, ttl) = (self.timestamp, self.option("ttl").unwrap_or(0) as u32);
        let expires = self.option("expires").unwrap_or(0);
        let mut row = RowBuilder::new();
        if with_marker && self.rows.is_some() {
            row.liveness(Liveness::expiring(WriteTime(at), ttl, Seconds(expires)));
        }
        for (column, path, value) in &self.cells {
            let number = ColumnNumber(*column);
            let cell = match value {
                Some(value) => CellRef::expiring(WriteTime(at), ttl, Seconds(expires), value),
                None => CellRef::tombstone(WriteTime(at), self.deletion().deleted_at),
            };
            match (is_complex(*column), path.is_empty()) {
                (true, true) => row.collection_deletion(number, self.deletion()),
                (true, false) => row.element(number, path, cell),
                (false, _) => row.cell(number, cell),
            };
        }
        let mut update = PartitionUpdateBuilder::new();
        match self.rows {
            Some((ck, _)) => update.row(clustering(ck), row.finish()),
            None => update.static_row(row.finish()),
        };
        update.finish()
    }

    fn delete(&self) -> PartitionUpdate {
        let mut update = PartitionUpdateBuilder::new();
        match self.rows {
            None => update.delete_partition(self.deletion()),
            Some((ck, None)) => {
                let mut row = RowBuilder::new();
                row.delete_row(self.deletion());
                update.row(clustering(ck), row.finish())
            }
            Some((start, Some(end))) => update.delete_range(RangeTombstone {
                start: clustering(start),
                end: clustering(end),
                deletion: self.deletion(),
            }),
        };
        update.finish()
    }

    fn command(&self, table: &cql_schema::Table) -> ReadCommand {
        let partitions = Partitions::Keys(vec![partition(1)]);
        let now = self.option("now").unwrap_or(0);
        let mut command = ReadCommand::all_of(table, partitions, Seconds(now));
        let limit = |name: &str| self.option(name).map(|limit| limit as u64);
        command.row_limit = limit("limit");
        command.per_partition_limit = limit("per_partition");
        command.distinct = self.options.contains_key("distinct");
        if self.options.contains_key("reverse") {
            command.order = Order::Reverse;
        }
        command.page = PageLimit {
            rows: limit("page").unwrap_or(u64::MAX),
            tombstones: limit("tombstones").unwrap_or(u64::MAX),
            ..PageLimit::NONE
        };
        let filter = self.cells.iter().map(|(column, _, value)| Comparison {
            column: FilterColumn::Cell(ColumnNumber(*column)),
            predicate: Predicate::Compare(Operator::Eq, value.clone().unwrap().into()),
        });
        command.filter = filter.collect::<Vec<_>>().into();
        if self.rows.is_some() {
            command.statics = Statics::Fetch;
        }
        command.slices = match self.rows {
            None => Slices::all(),
            Some((ck, None)) => Slices::new([Slice::row(&clustering(ck))]),
            Some((start, Some(end))) => Slices::new([Slice {
                start: clustering(start),
                end: clustering(end),
            }]),
        };
        command
    }
}

fn value(text: &str) -> Option<Vec<u8>> {
    (text != "null").then(|| text.as_bytes().to_vec())
}

fn print(result: &ReadResult, now: i64, printed: &mut String) {
    for found in result {
        match found.clustering {
            Some(key) => write!(printed, "ck={}", clustering_value(key)).unwrap(),
            None => printed.push_str("ck=null"),
        }
        for row in [found.row, found.partition.static_row]
            .into_iter()
            .flatten()
        {
            print_cells(row, now, printed);
        }
        printed.push('\n');
    }
    if result.row_count() == 0 {
        printed.push_str("(no rows)\n");
    }
    if result.more.is_some() {
        printed.push_str("(more)\n");
    }
}

fn print_cells(row: RowRef<'_>, now: i64, printed: &mut String) {
    let mut print = |column: u16, path: &str, cell: CellRef<'_>| {
        let value = String::from_utf8_lossy(cell.live_value(Seconds(now)).unwrap()).into_owned();
        let value = if column == 3 {
            String::new()
        } else {
            format!("={value}")
        };
        write!(printed, " {}{path}{value}@{}", name(column), cell.timestamp).unwrap();
        if let Some(left) = cell.ttl_left(Seconds(now)) {
            write!(printed, "(ttl {left})").unwrap();
        }
    };
    for (number, column) in row.cells() {
        match column {
            ColumnRef::Simple(cell) => print(number.0, "", cell),
            ColumnRef::Complex(complex) => {
                for (path, cell) in complex.elements() {
                    let path = match number.0 {
                        3 => i32::from_be_bytes(path.try_into().unwrap()).to_string(),
                        _ => String::from_utf8_lossy(path).into_owned(),
                    };
                    print(number.0, &format!("[{path}]"), cell);
                }
            }
        }
    }
}
