//! Random SELECTs: each answers with those rows of the table that its WHERE means, in order and up to its limits,
//! however many shards, memtables and pages they come from.

use std::cmp::Reverse;

use messina_tests::client::one;
use node_env::{Rng, SeededRng};

use crate::machine::{Client, Machine, Node, run};

const COLUMNS: [&str; 5] = ["p", "c", "d", "s", "v"];

/// A value for each of [`COLUMNS`].
type Row = [Option<i32>; 5];

fn small(rng: &mut SeededRng, below: u64) -> i32 {
    i32::try_from(rng.below(below)).unwrap()
}

/// A condition on one column.
struct Relation {
    column: usize,
    operator: &'static str,
    /// One, but for IN.
    values: Vec<i32>,
}

impl Relation {
    fn of(column: usize, rng: &mut SeededRng) -> Self {
        let operator = match rng.below(9) {
            0 => "<",
            1 => ">",
            2 => "<=",
            3 => ">=",
            4..7 if column < 3 => "IN",
            _ => "=",
        };
        // Those of a partition key are equal or one of several.
        let operator = match (column, operator) {
            (0, "<" | ">" | "<=" | ">=") => "=",
            (_, operator) => operator,
        };
        let count = if operator == "IN" { 3 } else { 1 };
        let mut values: Vec<i32> = (0..count).map(|_| small(rng, 5)).collect();
        values.sort_unstable();
        values.dedup();
        Self {
            column,
            operator,
            values,
        }
    }

    fn holds(&self, row: &Row) -> bool {
        let Some(value) = row[self.column] else {
            return false;
        };
        let given = self.values[0];
        match self.operator {
            "<" => value < given,
            ">" => value > given,
            "<=" => value <= given,
            ">=" => value >= given,
            _ => self.values.contains(&value),
        }
    }

    fn text(&self) -> String {
        let values: Vec<String> = self.values.iter().map(i32::to_string).collect();
        let values = values.join(", ");
        let (column, operator) = (COLUMNS[self.column], self.operator);
        match operator {
            "IN" => format!("{column} IN ({values})"),
            _ => format!("{column} {operator} {values}"),
        }
    }
}

struct Select {
    relations: Vec<Relation>,
    is_reversed: bool,
    of_partition: Option<usize>,
    limit: Option<usize>,
}

impl Select {
    fn random(rng: &mut SeededRng) -> Self {
        let columns = (0..COLUMNS.len()).filter(|_| rng.one_in(3));
        let columns: Vec<usize> = columns.collect();
        let relations: Vec<Relation> = columns
            .into_iter()
            .map(|column| Relation::of(column, rng))
            .collect();
        let has_one_partition = relations
            .first()
            .is_some_and(|first| first.column == 0 && first.values.len() == 1);
        let limit = |rng: &mut SeededRng| {
            let rows = 1 + small(rng, 4);
            rng.one_in(3).then(|| usize::try_from(rows).unwrap())
        };
        Self {
            is_reversed: has_one_partition && rng.one_in(2),
            of_partition: limit(rng),
            limit: limit(rng),
            relations,
        }
    }

    fn text(&self, selected: &str) -> String {
        let mut text = format!("SELECT {selected} FROM k.t");
        for (index, relation) in self.relations.iter().enumerate() {
            text += if index == 0 { " WHERE " } else { " AND " };
            text += &relation.text();
        }
        if self.is_reversed {
            text += " ORDER BY c DESC, d ASC";
        }
        if let Some(limit) = self.of_partition {
            text += &format!(" PER PARTITION LIMIT {limit}");
        }
        if let Some(limit) = self.limit {
            text += &format!(" LIMIT {limit}");
        }
        text + " ALLOW FILTERING"
    }

    /// What is asked for of all rows of the table.
    fn of(&self, all: &[Row]) -> Vec<Row> {
        let holds = |row: &&Row| self.relations.iter().all(|relation| relation.holds(row));
        let mut rows: Vec<Row> = all.iter().filter(holds).copied().collect();
        if self.relations.iter().any(|relation| relation.column == 0) {
            // Named partitions come as they are named.
            rows.sort_by_key(|row| row[0]);
        }
        if self.is_reversed {
            rows.sort_by_key(|row| (Reverse(row[1]), row[2]));
        }
        if let Some(limit) = self.of_partition {
            let partitions = rows.chunk_by(|a, b| a[0] == b[0]);
            rows = partitions
                .flat_map(|rows| rows.iter().take(limit).copied())
                .collect();
        }
        rows.truncate(self.limit.unwrap_or(usize::MAX));
        rows
    }
}

fn write_random(rng: &mut SeededRng) -> String {
    let [p, c, d, v] = [5, 5, 3, 5].map(|below| small(rng, below));
    let row = format!("p = {p} AND c = {c} AND d = {d}");
    match rng.below(16) {
        0 => format!("UPDATE k.t SET v = {v} WHERE {row}"),
        1 => format!("INSERT INTO k.t (p, s) VALUES ({p}, {v})"),
        2 => format!("DELETE FROM k.t WHERE p = {p} AND c = {c}"),
        3 => format!("DELETE FROM k.t WHERE p = {p} AND c > {c}"),
        4 => format!("DELETE v FROM k.t WHERE {row}"),
        5 => format!("DELETE s FROM k.t WHERE p = {p}"),
        6 => format!("DELETE FROM k.t WHERE {row}"),
        _ => format!("INSERT INTO k.t (p, c, d, v) VALUES ({p}, {c}, {d}, {v})"),
    }
}

async fn rows(client: &mut Client, text: &str, page: Option<i32>) -> Vec<Row> {
    let rows = cells(client, text, page).await.into_iter();
    rows.map(|row| Row::try_from(row).unwrap()).collect()
}

/// All ints of an answer, row by row.
async fn cells(client: &mut Client, text: &str, page: Option<i32>) -> Vec<Vec<Option<i32>>> {
    let mut rows = Vec::new();
    let mut state: Option<Vec<u8>> = None;
    loop {
        let mut parameters = one();
        parameters.page_size = page;
        parameters.paging_state = state.as_deref();
        let response = client.query_with(text, &parameters).await;
        let response = response.unwrap_or_else(|error| panic!("{text}: {error}"));
        let int = |cell: Option<Vec<u8>>| Some(i32::from_be_bytes(cell?.try_into().unwrap()));
        let cells = response.cells().into_iter();
        rows.extend(cells.map(|row| row.into_iter().map(int).collect::<Vec<_>>()));
        state = response.rows().unwrap().metadata.paging_state.clone();
        if state.is_none() {
            return rows;
        }
    }
}

async fn flush(node: &Node) {
    for shard in &node.shards {
        shard.replica.store().flush().await.unwrap();
    }
}

#[test]
fn selects_answer_with_the_rows_that_they_mean() {
    for number in 0..6_u32 {
        let seed = u64::from(number);
        run(seed, async {
            let mut rng = SeededRng::new(seed);
            let mut machine = Machine::new(seed);
            let node = machine.boot(1 + number % 3).await.unwrap();
            let mut client = node.connect(0).await.unwrap();
            for text in [
                "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
                "CREATE TABLE k.t (p int, c int, d int, s int static, v int, PRIMARY KEY (p, c, d)) \
                 WITH CLUSTERING ORDER BY (c ASC, d DESC)",
            ] {
                client.query(text).await.unwrap();
            }
            for _ in 0..80 {
                client.query(&write_random(&mut rng)).await.unwrap();
                if rng.one_in(30) {
                    flush(&node).await;
                }
            }
            let all = rows(&mut client, "SELECT p, c, d, s, v FROM k.t", None).await;
            for _ in 0..40 {
                let select = Select::random(&mut rng);
                let (text, expected) = (select.text(&COLUMNS.join(", ")), select.of(&all));
                if select.of_partition.is_none() && select.limit.is_none() {
                    let text = select.text("cast(count(*) AS int), max(v)");
                    let most = expected.iter().filter_map(|row| row[4]).max();
                    let count = i32::try_from(expected.len()).unwrap();
                    let totals = cells(&mut client, &text, Some(1)).await;
                    assert_eq!(totals, [[Some(count), most]], "seed {seed}: {text}");
                }
                for page in [None, Some(1 + small(&mut rng, 4))] {
                    let found = rows(&mut client, &text, page).await;
                    assert_eq!(found, expected, "seed {seed}, pages of {page:?}: {text}");
                }
            }
        });
    }
}
