//! Storage engines side by side in whole nodes: CPU, the share of it that cannot use more cores, disk space, DROP, and many tables.
//!
//! `benches/storage` runs it with the other benchmarks of storage.

mod cpu;
mod drop_table;
mod indexed;
mod many_tables;
mod serial;
mod server;
mod space;
mod workloads;

use std::net::SocketAddr;

use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};

use self::server::Setup;

/// Each part prints a table.
type Part = fn(&Setup) -> BenchResult;

const PARTS: [(&str, Part); 7] = [
    ("serial", serial::run),
    ("indexed", indexed::run),
    ("cpu", cpu::run),
    ("uncached", cpu::run_uncached),
    ("space", space::run),
    ("drop", drop_table::run),
    ("tables", many_tables::run),
];

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "Storage engines side by side in whole nodes",
        [
            arguments::program(),
            option::<String>("engines", "The engines, separated by commas")
                .default_value("sstable,lsm"),
            option::<String>("parts", "The parts to run, separated by commas")
                .default_value("serial,indexed,cpu,uncached,space,drop,tables"),
            option::<u64>("rows", "Rows of 210 bytes; the other sizes follow")
                .default_value("2000000"),
            option::<SocketAddr>(
                "load-into",
                "Only load the tables of `space` into this server, such as Cassandra",
            ),
        ],
    );
    let list = |name| -> BenchResult<Vec<String>> {
        let text: String = arguments.get(name)?;
        Ok(text.split(',').map(str::to_owned).collect())
    };
    let setup = Setup {
        program: arguments.program()?,
        engines: list("engines")?,
        rows: arguments.get("rows")?,
    };
    if let Some(address) = arguments.optional("load-into") {
        return space::load_into(address, &setup);
    }
    for name in list("parts")? {
        let part = PARTS.iter().find(|(known, _)| *known == name);
        let (_, run) = part.ok_or(format!("there is no part {name:?}; see --help"))?;
        run(&setup)?;
    }
    Ok(())
}
