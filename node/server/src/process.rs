//! The process: arguments, log, exit code.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::IpAddr;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use backend::Factory;
use cql_types::length_u32;
use node_config::{
    Config, ConfigError, FILE_BYTES_MAX, Loaded, Machine, Sources, load_with_version,
};
use node_env::spawn::{RealSpawnOptions, local_runtime};
use node_env::{Env, MemoryBudget};
use node_nodetool::Console;
use node_roles::read_credentials;

use crate::boot::PROGRAM;
use crate::error::{BootContext as _, BootError};
use crate::log::{Log, log_level};
use crate::open_files::{RaisedLimit, raise_limit};
use crate::process_memory::SystemMemory;
use crate::run::run;
use crate::{check_options, completions, convert, local};

/// Arguments or configuration are wrong.
const EXIT_USAGE: u8 = 2;

/// The node must not go on, and a restart alone will not change that.
const EXIT_REFUSED: i32 = 1;

/// The node could not keep a promise and ended as after a crash.
const EXIT_FAIL_STOP: i32 = 3;

/// Runs the node that arguments, environment and configuration file describe, until it is told to stop. The option
/// `backend` names one of the `engines`.
#[must_use]
#[warn(missing_docs, reason = "this function is part of the stable API")]
pub fn main(engines: &[Box<dyn Factory>]) -> ExitCode {
    cql_demo::end_with_demo();
    let file_limit = raise_limit();
    let program = std::env::args_os().next().unwrap_or_default();
    if Path::new(&program)
        .file_stem()
        .is_some_and(|name| name == "cqlsh")
    {
        return cql_shell::cqlsh_main(cql_environment::system(), std::env::args_os());
    }
    match std::env::args_os().nth(1) {
        Some(command) if command == "nodetool" => return nodetool(),
        Some(command) if command == "local" => return run_local(engines),
        Some(command) if command == "convert" => return run_convert(engines),
        Some(command) if command == "cql" => {
            return cql_shell::main(cql_environment::system(), std::env::args_os().skip(1));
        }
        Some(command) if command == "demo" => {
            let matches = cql_demo::command().get_matches_from(std::env::args_os().skip(1));
            return cql_demo::run(cql_environment::system(), &matches);
        }
        Some(command) if command == "copy" => {
            return cql_transfer::main(cql_environment::system(), std::env::args_os().skip(1));
        }
        Some(command) if command == "changes" => {
            let args = std::env::args_os().skip(1);
            return cql_transfer::changes::main(cql_environment::system(), args);
        }
        Some(command) if command == "schema" => {
            let environment = Some(cql_environment::system());
            return schema_dsl::cli::main_with_version(
                "messina schema",
                PROGRAM.long_version,
                environment,
                std::env::args_os().skip(2),
            );
        }
        Some(command) if command == "backup" || command == "restore" => return backup(),
        Some(command) if command == "completions" => return print_completions(),
        _ => {}
    }
    let names: Vec<_> = engines.iter().map(|engine| engine.name()).collect();
    let config = match read_sources(&names) {
        Ok(Loaded::Run(config)) => config,
        Ok(Loaded::Check(config)) => return print_check(check_options::run(*config, engines)),
        Ok(Loaded::Print(text)) => {
            print(&text);
            return ExitCode::SUCCESS;
        }
        Err(error) => {
            print_error(&error.to_string());
            return ExitCode::from(EXIT_USAGE);
        }
    };
    let log = match Log::start(
        log_level(config.options.log_level),
        config.options.log_format,
    ) {
        Ok(log) => log,
        Err(error) => {
            print_error(&format!("cannot start the log: {error}"));
            return ExitCode::FAILURE;
        }
    };
    let mut known = engines.iter();
    let Some(engine) = known.find(|engine| engine.name() == config.options.backend) else {
        unreachable!("the configuration names one of {names:?}");
    };
    let ended = run_node(*config, names, &**engine, &log, file_limit);
    if let Err(error) = &ended {
        tracing::error!("{error}");
    }
    log.drain();
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn console() -> Console<'static> {
    Console {
        write: &|text| drop(io::stderr().write_all(text.as_bytes())),
        is_terminal: io::IsTerminal::is_terminal(&io::stderr()),
    }
}

fn nodetool() -> ExitCode {
    let mut exit_code = None;
    let code = run_tool(async {
        let arguments = std::env::args_os().skip(1);
        let outcome = node_nodetool::run(arguments, &read_credentials, console()).await?;
        exit_code = Some(outcome.exit_code);
        Ok(outcome.text)
    });
    exit_code.map_or(code, ExitCode::from)
}

fn backup() -> ExitCode {
    // It often runs beside a node, whose clients come first.
    let _is_lowered = rustix::process::nice(19);
    let arguments = std::env::args_os().collect();
    let mut failure_code = None;
    let code = run_tool(async {
        let result = node_backup::run(arguments, &read_credentials, console(), print).await;
        result.map_err(|failure| {
            failure_code = Some(failure.exit_code);
            failure.text
        })
    });
    failure_code.map_or(code, ExitCode::from)
}

fn run_tool(tool: impl Future<Output = Result<String, String>>) -> ExitCode {
    let runtime = local_runtime().map_err(|error| error.to_string());
    match runtime.and_then(|runtime| runtime.block_on(tool)) {
        Ok(text) if text.is_empty() => ExitCode::SUCCESS,
        Ok(text) => {
            print(&text);
            ExitCode::SUCCESS
        }
        Err(text) => {
            print_error(&text);
            ExitCode::FAILURE
        }
    }
}

fn run_local(engines: &[Box<dyn Factory>]) -> ExitCode {
    let matches = local::command()
        .bin_name("messina local")
        .get_matches_from(std::env::args_os().skip(1));
    let run = || -> Result<String, Box<dyn std::error::Error>> {
        let names = Vec::from_iter(engines.iter().map(|engine| engine.name()));
        let config = match read_arguments(local::node_arguments(&matches), &names)? {
            Loaded::Run(config) => *config,
            Loaded::Check(_) => return Err(check_options::MISPLACED.into()),
            Loaded::Print(text) => return Ok(text),
        };
        let engine = engines
            .iter()
            .find(|engine| engine.name() == config.options.backend);
        let (engine, env) = (
            engine.ok_or("unknown backend")?,
            Env::real(RealSpawnOptions::default())?,
        );
        local_runtime()?.block_on(local::run(&matches, config, &env, &**engine))
    };
    print_outcome(run())
}

fn run_convert(engines: &[Box<dyn Factory>]) -> ExitCode {
    let matches = convert::command()
        .bin_name("messina convert")
        .get_matches_from(std::env::args_os().skip(1));
    let run = || -> Result<String, Box<dyn std::error::Error>> {
        let names = Vec::from_iter(engines.iter().map(|engine| engine.name()));
        match read_arguments(convert::node_arguments(&matches), &names)? {
            Loaded::Run(config) => {
                let env = Env::real(RealSpawnOptions::default())?;
                convert::run(&matches, &config, &env, engines)
            }
            Loaded::Check(_) => Err(check_options::MISPLACED.into()),
            Loaded::Print(text) => Ok(text),
        }
    };
    print_outcome(run())
}

fn print_outcome(outcome: Result<String, Box<dyn std::error::Error>>) -> ExitCode {
    match outcome {
        Ok(text) => {
            print(&text);
            ExitCode::SUCCESS
        }
        Err(error) => {
            print_error(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

fn print_check(outcome: Result<Vec<String>, String>) -> ExitCode {
    match outcome {
        Ok(warnings) => {
            for warning in warnings {
                print_error(&format!("warning: {warning}"));
            }
            print(check_options::PASSED);
            ExitCode::SUCCESS
        }
        Err(errors) => {
            print_error(&errors);
            ExitCode::from(EXIT_USAGE)
        }
    }
}

fn print_completions() -> ExitCode {
    match completions::script(std::env::args_os().skip(1)) {
        Ok(script) => print(&script),
        Err(error) if error.use_stderr() => {
            print_error(&error.to_string());
            return ExitCode::from(EXIT_USAGE);
        }
        Err(help) => print(&help.to_string()),
    }
    ExitCode::SUCCESS
}

fn read_sources(engines: &[&'static str]) -> Result<Loaded, ConfigError> {
    read_arguments(std::env::args_os().collect(), engines)
}

fn read_arguments(
    arguments: Vec<OsString>,
    engines: &[&'static str],
) -> Result<Loaded, ConfigError> {
    let sources = Sources {
        arguments,
        environment: environment(),
        read_file: &read_file,
        own_address: &own_address,
        machine: machine(),
        engines,
    };
    load_with_version(sources, PROGRAM.long_version)
}

/// The options of a node that runs already.
fn reload_config(engines: &[&'static str]) -> Result<Config, ConfigError> {
    match read_sources(engines)? {
        Loaded::Run(config) => Ok(*config),
        Loaded::Check(_) => unreachable!("arguments that started a node cannot ask for a check"),
        Loaded::Print(text) => {
            unreachable!("arguments that started a node cannot ask for help: {text}")
        }
    }
}

fn run_node(
    config: Config,
    engines: Vec<&'static str>,
    engine: &dyn Factory,
    log: &Log,
    file_limit: RaisedLimit,
) -> Result<(), BootError> {
    let mut threads = RealSpawnOptions::default();
    threads.offload_threads = threads.offload_threads.max(config.shards() as usize);
    let mut env = Env::real(threads).context("start the offload threads")?;
    env.process_memory = Some(Arc::new(SystemMemory));
    let resident_limit = node_config::resident_limit(config.memory());
    env.memory = MemoryBudget::new(Arc::new(SystemMemory), resident_limit.0);
    let (final_log, ended) = (log.clone(), env.fail_stop.clone());
    env.fail_stop.set_exit(move || {
        final_log.drain();
        // Without destructors: other threads may be in the middle of anything, as in a crash.
        std::process::exit(if ended.is_refusal() {
            EXIT_REFUSED
        } else {
            EXIT_FAIL_STOP
        })
    });
    let runtime = local_runtime().context("start a runtime")?;
    let fail_stop = env.fail_stop.clone();
    let _whole = fail_stop.guard("controlling the node");
    let log_levels = Arc::clone(&log.levels);
    let reload_config = Arc::new(move || reload_config(&engines));
    runtime.block_on(run(
        config,
        reload_config,
        env,
        engine,
        log_levels,
        file_limit,
    ))
}

/// The variables; bytes that are no text are replaced, and then refused by the option that they are for.
fn environment() -> Vec<(String, String)> {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    std::env::vars_os()
        // It is meant for the build script, and is still set under `cargo run`.
        .filter(|(name, _)| name != "MESSINA_COMMIT")
        .map(|(name, value)| (text(name), text(value)))
        .collect()
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(FILE_BYTES_MAX as u64 + 1)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The address of the first interface that is not the loopback; IPv4 if there is any.
fn own_address() -> io::Result<IpAddr> {
    let interfaces = if_addrs::get_if_addrs()?.into_iter();
    let outside = interfaces.filter(|interface| {
        interface.name != "lo" && !interface.is_loopback() && !interface.is_link_local()
    });
    let first = outside
        .map(|interface| interface.ip())
        .min_by_key(IpAddr::is_ipv6);
    first.ok_or_else(|| io::Error::other("this machine has only loopback addresses"))
}

/// The machine's resources, as far as this process may use them.
fn machine() -> Machine {
    // It heeds the affinity mask, and the CPU quotas of cgroup v1 and v2 from the process's group up.
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let Some(memory) = platform::Platform::current().usable_memory() else {
        print_error(
            "the system does not report how much memory it has; run the node on Linux, with the proc file system mounted",
        );
        std::process::exit(EXIT_REFUSED);
    };
    Machine {
        processors: length_u32(processors),
        memory: node_config::Bytes(memory),
    }
}

/// Exits if the output is lost, unless the caller has stopped reading.
fn print(text: &str) {
    if let Err(error) = writeln!(io::stdout(), "{text}")
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        print_error(&format!("failed to write the output: {error}"));
        std::process::exit(EXIT_REFUSED);
    }
}

/// For what is wrong before there is a log.
fn print_error(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}
