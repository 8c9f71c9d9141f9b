//! CPU time and allocations per request, on one core and without client sockets.
//!
//! ```text
//!  pre-encoded frames ─► pipe ─► node_query::serve ─► executor ─► shard ─► responses ─► pipe ─► counted
//! ```
//!
//! A node with one shard boots in this process, on real files, with a periodic commit log.
//! CPU time is that of this thread, which runs everything but the log, flushes and the engine's background work, and includes the pipe.
//! Allocations are those of all threads. Requests are sent `--in-flight` at a time.
//!
//! Rows have the shape of `cassandra-stress`. The *read* cases find them in the memtable, the *engine* cases after a flush.
//! `benches/instructions` runs this program under callgrind, and depends on the name `measured_instructions` and on the table's headings.

mod allocations;
mod cases;
mod node;
mod renamed;

use messina_benches::BenchResult;
use messina_benches::arguments::{Arguments, option};
use messina_benches::stats::{Table, per_op};

use crate::cases::{Case, Frames};
use crate::node::InProcess;

#[global_allocator]
static ALLOCATOR: allocations::Counting = allocations::Counting;

fn parse_arguments() -> Arguments {
    Arguments::parse(
        "CPU time and allocations per request, without client sockets",
        [
            option::<u64>("rows", "Rows in each table").default_value("100000"),
            option::<u32>("passes", "Passes over the rows in each case").default_value("5"),
            option::<u64>("points", "Rows per partition of the wide table").default_value("100"),
            option::<String>("case", "Measure only this case")
                .value_parser(Case::ALL.map(Case::name)),
            option::<u8>(
                "nodes",
                "Replicas, on one thread and over TCP; several use QUORUM",
            )
            .default_value("1"),
            option::<String>(
                "engine",
                "The storage engine; renamed is sstable as a custom one",
            )
            .default_value("sstable"),
            option::<u16>("in-flight", "Requests in flight")
                .value_parser(clap::value_parser!(u16).range(1..=256))
                .default_value("256"),
            option::<String>(
                "as",
                "Log in as a role with inherited grants; leveled adds an unused service level",
            )
            .value_parser(["granted", "leveled"]),
        ],
    )
}

fn main() -> BenchResult {
    let arguments = parse_arguments();
    let rows: u64 = arguments.get("rows")?;
    let passes: u32 = arguments.get("passes")?;
    let points: u64 = arguments.get("points")?;
    let only: Option<String> = arguments.optional("case");
    let nodes: u8 = arguments.get("nodes")?;
    let role: Option<String> = arguments.optional("as");
    let in_flight: u16 = arguments.get("in-flight")?;
    let name: String = arguments.get("engine")?;
    let mut engines = messina::engines();
    engines.push(Box::new(renamed::Renamed::default()));
    let Some(engine) = engines.iter().find(|engine| engine.name() == name) else {
        let names = Vec::from_iter(engines.iter().map(|engine| engine.name()));
        return Err(format!("--engine takes one of {}", names.join(", ")).into());
    };
    let mut node = InProcess::boot(nodes, &**engine, role.is_some())?;
    let mut statements = cases::prepare(&mut node, nodes)?;
    cases::log_in(&mut node, role.as_deref())?;
    let mut table = Table::new(&[
        "case",
        "operations",
        "µs CPU/op",
        "allocations/op",
        "bytes allocated/op",
        "response bytes/op",
    ]);
    for case in Case::ALL {
        if case.is_after_flush() {
            node.flush()?;
        }
        if case == Case::LwtInsert && only.as_deref().is_none_or(|name| name.starts_with("lwt")) {
            cases::warm_up_conditional_updates(&mut node)?;
        }
        if case == Case::StrongWrite {
            cases::prepare_strong(&mut node, &mut statements, nodes, role.is_some())?;
        }
        let frames = Frames::encode(case, &statements, rows, points, in_flight.into());
        // A case that fills the table for others runs once even if it is not selected.
        let wanted = only.as_deref().is_none_or(|name| name == case.name());
        if !wanted {
            if case.fills() || case == Case::StrongWrite {
                node.send_all(&frames)?;
            }
            continue;
        }
        let passes = if case.fills() { 1 } else { passes };
        if !case.fills() {
            node.send_all(&frames)?;
        }
        allocations::await_idle_threads();
        let measurement = measured_instructions(&mut node, &frames, passes)?;
        table.row([
            case.name().to_owned(),
            measurement.operations.to_string(),
            format!(
                "{:.2}",
                per_op(
                    measurement.cpu_time.as_secs_f64() * 1e6,
                    measurement.operations
                )
            ),
            format!(
                "{:.2}",
                per_op(measurement.allocations, measurement.operations)
            ),
            format!(
                "{:.0}",
                per_op(measurement.allocated, measurement.operations)
            ),
            format!(
                "{:.0}",
                per_op(measurement.response_bytes, measurement.operations)
            ),
        ]);
        if only.is_some() {
            break;
        }
    }
    table.print();
    node.stop()
}

/// What a case took.
struct Measurement {
    operations: u64,
    cpu_time: std::time::Duration,
    allocations: f64,
    allocated: f64,
    response_bytes: f64,
}

/// The measured part alone, under a name that a profiler can be told.
#[inline(never)]
#[expect(clippy::cast_precision_loss, reason = "figures for readers")]
fn measured_instructions(
    node: &mut InProcess,
    frames: &Frames,
    passes: u32,
) -> BenchResult<Measurement> {
    let allocations = allocations::counted();
    let cpu_time = node::thread_cpu_time()?;
    let mut response_bytes = 0;
    for _ in 0..passes {
        response_bytes += node.send_all(frames)?;
    }
    let cpu_time = node::thread_cpu_time()? - cpu_time;
    let after = allocations::counted();
    Ok(Measurement {
        operations: frames.count() * u64::from(passes),
        cpu_time,
        allocations: (after.calls - allocations.calls) as f64,
        allocated: (after.bytes - allocations.bytes) as f64,
        response_bytes: response_bytes as f64,
    })
}
