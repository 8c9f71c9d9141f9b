//! The same statements for a node and for Apache Cassandra; rows, their order, metadata and the codes of errors must be equal.
//!
//! ```text
//!  seed ─► a table ─► 50 programs, each of writes and reads on the emptied table ─► both servers ─► verdicts
//!                                                   a difference ─► fewer and fewer writes ─► a golden script
//! ```
//!
//! `MESSINA_ORACLE_AGAINST=127.0.0.1:9142` names the Cassandra, and `MESSINA_ORACLE_SEEDS=0..400` the tables.
//! `MESSINA_ORACLE_SEEDS=conditional:0..400`, `counters:0..400`, `indexed:0..400` and `transactions:0..400` choose the other workloads.
//! Without one, the node is compared with `answers.txt`, which a run with `UPDATE_GOLDENFILES=1` records: a line for each program,
//! in it a checksum of each answer of Cassandra, or `-` for a statement that is left out because its answers differ for a reason.
//! `--nocapture` shows those statements.
//! Transactions need Cassandra 6, so `MESSINA_ORACLE_SEEDS=transactions` records them apart, in `answers_transactions.txt`.

#![expect(
    clippy::disallowed_methods,
    reason = "a test may stop at the first surprise, talks to who started it, and keeps a file of the repository"
)]

mod cdc;
mod conditions;
mod constraints;
mod counters;
mod indexes;
mod reads;
mod replicator;
mod server;
mod table;
mod transactions;
mod values;
mod verdict;
mod writes;

use std::collections::BTreeMap;
use std::env::var;
use std::net::SocketAddr;
use std::ops::Range;

use messina_tests::node::Node;
use messina_tests::program;

use crate::oracle::server::{Server, Step};
use crate::oracle::table::{Table, Workload};
use crate::oracle::values::Generator;
use crate::oracle::verdict::{ONLY_HERE, SAME, SAME_ERROR, is_error, verdict};

const PROGRAMS: usize = 50;
const STEPS: i64 = 50;

/// A file of answers, and the tables that they are about.
struct Recording {
    path: &'static str,
    tables: &'static [(Workload, Range<u64>)],
}

const CASSANDRA_5: Recording = Recording {
    path: concat!(env!("CARGO_MANIFEST_DIR"), "/oracle/answers.txt"),
    tables: &[
        (Workload::Plain, 0..40),
        (Workload::Conditional, 0..20),
        (Workload::Counters, 0..8),
        (Workload::Indexed, 0..8),
    ],
};
const CASSANDRA_6: Recording = Recording {
    path: concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/oracle/answers_transactions.txt"
    ),
    tables: &[(Workload::Transactions, 0..5)],
};
/// The programs of each recorded table.
const RECORDED_PROGRAMS: usize = 5;
const UNEXPLAINED: &str = "unexplained";

struct Schema {
    table: Table,
    definitions: Vec<String>,
    programs: Vec<Vec<Step>>,
}

impl Schema {
    fn new(workload: Workload, seed: u64) -> Self {
        let mut generator = Generator::new(seed);
        let table = Table::new(workload, &mut generator);
        let mut definitions = table.definitions(&generator);
        if workload == Workload::Indexed {
            definitions.extend(indexes::definitions(&table, &mut generator));
        }
        let mut step = |time| {
            let generator = &mut generator;
            let text = match workload {
                Workload::Plain | Workload::Indexed if time <= 10 || generator.one_in(4) => {
                    writes::write(&table, generator)
                }
                Workload::Conditional | Workload::Transactions if generator.one_in(8) => {
                    "SELECT * FROM t".to_owned()
                }
                Workload::Conditional => conditions::write(&table, generator),
                Workload::Transactions => transactions::transaction(&table, generator),
                Workload::Counters if time <= 10 || generator.one_in(3) => {
                    counters::write(&table, time > counters::LAST_INCREMENT, generator)
                }
                Workload::Indexed => indexes::select(&table, generator),
                Workload::Plain | Workload::Counters => reads::select(&table, generator),
            };
            Step {
                text,
                is_prepared: generator.one_in(6),
                page: *generator.pick(&[None, None, Some(1), Some(2), Some(3), Some(5_000)]),
                time,
            }
        };
        let programs = (0..PROGRAMS)
            .map(|_| (1..=STEPS).map(&mut step).collect())
            .collect();
        Self {
            table,
            definitions,
            programs,
        }
    }
}

fn checksum(response: &[String]) -> String {
    format!(
        "{:05x}",
        crc32fast::hash(response.join("\n").as_bytes()) >> 12
    )
}

struct ServerPair<'t> {
    table: &'t Table,
    theirs: Server,
    ours: Server,
}

struct Comparison {
    verdict: &'static str,
    theirs: Vec<String>,
    ours: Vec<String>,
}

impl ServerPair<'_> {
    /// Up to the first difference that nothing explains.
    async fn run(&mut self, program: &[Step]) -> Vec<Comparison> {
        let mut all = Vec::new();
        self.theirs.begin(self.table).await;
        self.ours.begin(self.table).await;
        for step in program {
            let theirs = self.theirs.request(step).await;
            let is_read = step.text.starts_with("SELECT");
            // What was not written there must not be written here. EXPLAIN checks a statement and its values.
            // A list index of a conditional statement is checked only when it runs.
            let is_conditional = matches!(
                self.table.workload,
                Workload::Conditional | Workload::Transactions
            );
            let ours = if is_error(&theirs)
                && !is_read
                && !(is_conditional && theirs == ["error INVALID"] && step.text.contains("[‹"))
            {
                self.ours
                    .request(&Step {
                        text: format!("EXPLAIN {}", step.text),
                        ..step.clone()
                    })
                    .await
            } else {
                self.ours.request(step).await
            };
            let mut found = verdict(step, &theirs, &ours);
            if found.is_none() && is_read && step.page.is_some() && !is_error(&theirs) {
                let whole = self
                    .theirs
                    .request(&Step {
                        page: None,
                        ..step.clone()
                    })
                    .await;
                found = verdict(step, &whole, &ours)
                    .map(|_| "Cassandra has this answer only without paging");
            }
            if found.is_none()
                && ours == ["error FUNCTION_FAILURE"]
                && !self.theirs.accepts(step).await
            {
                found = Some(ONLY_HERE);
            }
            all.push(Comparison {
                verdict: found.unwrap_or(UNEXPLAINED),
                theirs,
                ours,
            });
            if found.is_none() {
                break;
            }
        }
        all
    }

    /// A script with the steps that the difference in the last one needs.
    async fn shrunk(&mut self, program: &[Step], mut last: Comparison) -> String {
        let mut program = program.to_vec();
        let end = program.last().unwrap().time;
        program.retain(|step| step.time == end || !step.text.starts_with("SELECT"));
        for index in (0..program.len() - 1).rev() {
            let mut shorter = program.clone();
            shorter.remove(index);
            if let Some(compared) = self
                .run(&shorter)
                .await
                .pop()
                .filter(|compared| compared.verdict == UNEXPLAINED)
            {
                (program, last) = (shorter, compared);
            }
        }
        format!(
            "{}\n-- {}\n# here: {}",
            Vec::from_iter(program.iter().map(Step::script)).join("\n"),
            last.theirs.join("\n-- "),
            last.ours.join("\n#       ")
        )
    }
}

/// `first..end`, or `workload:first..end`.
fn parse_seeds(text: &str) -> (Workload, Range<u64>) {
    let (workload, seeds) = match text.split_once(':') {
        None => (Workload::Plain, text),
        Some(("conditional", seeds)) => (Workload::Conditional, seeds),
        Some(("counters", seeds)) => (Workload::Counters, seeds),
        Some(("indexed", seeds)) => (Workload::Indexed, seeds),
        Some(("transactions", seeds)) => (Workload::Transactions, seeds),
        Some((other, _)) => panic!("no workload is called {other}"),
    };
    let (first, end) = seeds.split_once("..").unwrap();
    (workload, first.parse().unwrap()..end.parse().unwrap())
}

fn each_seed(tables: Vec<(Workload, Range<u64>)>) -> impl Iterator<Item = (Workload, u64)> {
    tables
        .into_iter()
        .flat_map(|(workload, seeds)| seeds.map(move |seed| (workload, seed)))
}

async fn compare(node: SocketAddr, cassandra: SocketAddr) {
    let recorded = |Recording { path, tables }| (tables.to_vec(), RECORDED_PROGRAMS, Some(path));
    let (tables, programs, path) = match var("MESSINA_ORACLE_SEEDS").as_deref() {
        Err(_) => recorded(CASSANDRA_5),
        Ok("transactions") => recorded(CASSANDRA_6),
        Ok(text) => (vec![parse_seeds(text)], PROGRAMS, None),
    };
    let (mut counts, mut record) = (BTreeMap::<&str, u64>::new(), String::new());
    for (workload, seed) in each_seed(tables) {
        let schema = Schema::new(workload, seed);
        let mut both = ServerPair {
            table: &schema.table,
            theirs: Server::open(cassandra, seed, &schema.definitions).await,
            ours: Server::open(node, seed, &schema.definitions).await,
        };
        for program in &schema.programs[..programs] {
            let mut all = both.run(program).await;
            all.iter()
                .for_each(|one| *counts.entry(one.verdict).or_default() += 1);
            let sums = all.iter().map(|one| {
                if [SAME, SAME_ERROR].contains(&one.verdict) {
                    checksum(&one.theirs)
                } else {
                    "-".to_owned()
                }
            });
            record += &(Vec::from_iter(sums).join(" ") + "\n");
            if let Some(last) = all.pop_if(|last| last.verdict == UNEXPLAINED) {
                println!(
                    "# seed {seed}\n{};\n{}\n",
                    schema.definitions.join(";\n"),
                    both.shrunk(&program[..=all.len()], last).await
                );
                // The next ones of this table are mostly the same.
                break;
            }
        }
        both.theirs.close(&schema.table).await;
        both.ours.close(&schema.table).await;
    }
    println!("{} statements: {counts:#?}", counts.values().sum::<u64>());
    assert_eq!(counts.get(UNEXPLAINED), None);
    if var("UPDATE_GOLDENFILES").is_ok()
        && let Some(path) = path
    {
        std::fs::write(path, record).unwrap();
    }
}

async fn replay(node: SocketAddr, recording: Recording) {
    let record = std::fs::read_to_string(recording.path).unwrap();
    let mut lines = record.lines();
    for (workload, seed) in each_seed(recording.tables.to_vec()) {
        let schema = Schema::new(workload, seed);
        let definitions = schema.definitions.join(";\n");
        println!("# {workload:?} seed {seed}\n{definitions};");
        let mut ours = Server::open(node, seed, &schema.definitions).await;
        for program in &schema.programs[..RECORDED_PROGRAMS] {
            ours.begin(&schema.table).await;
            for (step, theirs) in program.iter().zip(lines.next().unwrap().split(' ')) {
                if theirs == "-" {
                    println!("# left out\n{}", step.script());
                    continue;
                }
                let response = ours.request(step).await;
                assert_eq!(
                    checksum(&response),
                    theirs,
                    "{workload:?} seed {seed}: {}\n{response:#?}",
                    step.script()
                );
            }
        }
    }
}

#[tokio::test]
async fn responses_are_those_of_cassandra() {
    let node = Node::start(program(), 2, &["--commitlog-sync", "periodic"]).await;
    match var("MESSINA_ORACLE_AGAINST") {
        Ok(address) => compare(node.address(), address.parse().unwrap()).await,
        Err(_) => {
            for recording in [CASSANDRA_5, CASSANDRA_6] {
                replay(node.address(), recording).await;
            }
        }
    }
}
