//! The process: arguments, log, exit code.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::IpAddr;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use backend::Factory;
use clap::Command;
use cql_types::length_u32;
use node_config::{
    Config, ConfigError, FILE_BYTES_MAX, Loaded, Machine, Sources, load_with_version,
};
use node_env::spawn::{RealSpawnOptions, local_runtime};
use node_env::{Env, MemoryBudget};
use node_nodetool::{Console, Outcome};
use node_roles::read_credentials;

use crate::boot::PROGRAM;
use crate::command_tree::{Invocation, Request, START, Subcommand, resolve};
use crate::engines::with_shared;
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

/// In the order of `messina -h`.
const SUBCOMMANDS: &[Subcommand] = &[
    Subcommand {
        name: "demo",
        summary: "Try a cluster on this machine, with data, a load and the shell",
        examples: &[
            "",
            "--nodes 5 --dir my-demo",
            "--nodes 1 --empty --no-shell",
        ],
        command: cql_demo::command,
        run: |given| {
            let matches = cql_demo::command().get_matches_from(given.arguments);
            cql_demo::run(cql_environment::system(), &matches)
        },
    },
    Subcommand {
        name: START,
        summary: "Start a node",
        examples: &[
            "--workdir one",
            "--workdir two --listen-address 127.0.0.2 --rpc-address 127.0.0.2 --seeds 127.0.0.1",
            "--check-options --options-file messina.yaml",
        ],
        command: node_config::command,
        run: start,
    },
    Subcommand {
        name: "cql",
        summary: "Run CQL statements in a shell, or from a script",
        examples: &[
            "",
            "10.0.0.5 -e \"SELECT * FROM shop.orders\"",
            "-k shop -f seed.cql",
        ],
        command: cql_shell::command,
        run: |given| cql_shell::main(cql_environment::system(), given.arguments),
    },
    Subcommand {
        name: "nodetool",
        summary: "Inspect and administer a running node and its cluster",
        examples: &["status", "-h 10.0.0.5 repair shop"],
        command: node_nodetool::command,
        run: |given| {
            nodetool(node_nodetool::run(
                given.arguments,
                &read_credentials,
                console(),
            ))
        },
    },
    Subcommand {
        name: "schema",
        summary: "Check schema files, and apply them to a cluster",
        examples: &["plan shop.tables", "apply shop.tables"],
        command: schema_dsl::cli::command,
        run: schema,
    },
    Subcommand {
        name: "changes",
        summary: "Print the changes of tables, or send them to Kafka",
        examples: &[
            "shop.orders",
            "shop.orders --snapshot --state orders.json --kafka kafka1:9092",
            "shop --from 2027-03-01T14:04:00Z",
        ],
        command: cql_transfer::changes::command,
        run: |given| cql_transfer::changes::main(cql_environment::system(), given.arguments),
    },
    Subcommand {
        name: "copy",
        summary: "Copy keyspaces from a Cassandra, ScyllaDB or Messina cluster",
        examples: &[
            "--check --from old.example.com shop",
            "--from old.example.com --to new.example.com shop",
        ],
        command: cql_transfer::command,
        run: |given| cql_transfer::main(cql_environment::system(), given.arguments),
    },
    Subcommand {
        name: "promote",
        summary: "Let a standby cluster take writes",
        examples: &["--host standby.example.com"],
        command: cql_transfer::promote::command,
        run: |given| cql_transfer::promote::main(cql_environment::system(), given.arguments),
    },
    Subcommand {
        name: "backup",
        summary: "Back up a running cluster, now or on a schedule",
        examples: &[
            "set s3://backups/production --keep 30d",
            "now",
            "status shop.orders",
        ],
        command: || {
            let [command, _] = node_backup::commands();
            command
        },
        run: backup,
    },
    Subcommand {
        name: "restore",
        summary: "Bring back rows, a table, a keyspace or a whole cluster",
        examples: &[
            "shop.orders",
            "shop.orders --at 2027-03-01T14:04:00Z --missing-rows",
            "shop --at 2027-03-01T14:04:00Z --replace",
            "--from s3://backups/production",
        ],
        command: || {
            let [_, command] = node_backup::commands();
            command
        },
        run: backup,
    },
    Subcommand {
        name: "local",
        summary: "Show and edit the system tables of a stopped node",
        examples: &["tablets shop.orders -- --workdir one"],
        command: local::command,
        run: run_local,
    },
    Subcommand {
        name: "convert",
        summary: "Convert the data of a stopped node to another storage engine",
        examples: &["--to sstable -- --workdir one"],
        command: convert::command,
        run: run_convert,
    },
    Subcommand {
        name: "completions",
        summary: "Print a script that completes commands in a shell",
        examples: &["bash"],
        command: completions::command,
        run: print_completions,
    },
    Subcommand {
        name: "version",
        summary: "Print the version",
        examples: &[""],
        command: version_command,
        run: print_version,
    },
];

/// Runs the subcommand that the arguments name. Without one, it runs the node that arguments, environment and
/// configuration file describe, until it is told to stop. The option `backend` names one of the `engines`.
///
/// The program should make [`Allocator`](crate::Allocator) its global allocator.
#[warn(missing_docs, reason = "this function is part of the stable API")]
pub fn main(engines: &[Box<dyn Factory>]) -> ExitCode {
    // Freed memory goes back to the system after 1 s instead of 4 s, so that the resident size follows a flush.
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
    cql_demo::end_with_demo();
    let file_limit = raise_limit();
    let program = std::env::args_os().next().unwrap_or_default();
    let is_named = |name: &str| {
        Path::new(&program)
            .file_stem()
            .is_some_and(|stem| stem == name)
    };
    if is_named("cqlsh") {
        return cql_shell::cqlsh_main(cql_environment::system(), std::env::args_os());
    }
    if is_named("nodetool") {
        let arguments = std::env::args_os().collect();
        return nodetool(node_nodetool::run_linked(
            arguments,
            &read_credentials,
            console(),
        ));
    }
    match resolve(SUBCOMMANDS, std::env::args_os().skip(1).collect()) {
        Request::Run(subcommand, arguments) => (subcommand.run)(Invocation {
            arguments,
            engines,
            file_limit,
        }),
        Request::Help(text) => {
            print(text.trim_end());
            ExitCode::SUCCESS
        }
        Request::Mistake(text) => {
            print_error(text.trim_end());
            ExitCode::from(EXIT_USAGE)
        }
    }
}

fn start(given: Invocation<'_>) -> ExitCode {
    let Invocation {
        arguments,
        engines,
        file_limit,
    } = given;
    let names: Vec<_> = engines.iter().map(|engine| engine.name()).collect();
    let config = match read_arguments(arguments.clone(), &names) {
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
    let ended = with_shared(engines, |all| {
        run_node(*config, arguments, names, all, &**engine, &log, file_limit)
    });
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

fn nodetool(command: impl Future<Output = Result<Outcome, String>>) -> ExitCode {
    let mut exit_code = None;
    let code = run_tool(async {
        let outcome = command.await?;
        exit_code = Some(outcome.exit_code);
        Ok(outcome.text)
    });
    exit_code.map_or(code, ExitCode::from)
}

fn schema(given: Invocation<'_>) -> ExitCode {
    schema_dsl::cli::main_with_version(
        "messina schema",
        PROGRAM.long_version,
        Some(cql_environment::system()),
        given.arguments.into_iter().skip(1),
    )
}

fn version_command() -> Command {
    Command::new("version")
        .bin_name("messina version")
        .about("Prints the version")
}

fn print_version(given: Invocation<'_>) -> ExitCode {
    version_command().get_matches_from(given.arguments);
    print(&format!("messina {}", PROGRAM.long_version));
    ExitCode::SUCCESS
}

fn backup(given: Invocation<'_>) -> ExitCode {
    // It often runs beside a node, whose clients come first.
    let _is_lowered = rustix::process::nice(19);
    let arguments = [vec![OsString::from("messina")], given.arguments].concat();
    let mut failure_code = None;
    let code = run_tool(async {
        let print = |text: &str| print(&node_backup::printable(text));
        match node_backup::run(arguments, &read_credentials, console(), print).await {
            Ok(text) => Ok(node_backup::printable(&text)),
            Err(failure) => {
                failure_code = Some(failure.exit_code);
                Err(node_backup::printable(&failure.text))
            }
        }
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

fn run_local(given: Invocation<'_>) -> ExitCode {
    let engines = given.engines;
    let matches = local::command()
        .bin_name("messina local")
        .get_matches_from(given.arguments);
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

fn run_convert(given: Invocation<'_>) -> ExitCode {
    let engines = given.engines;
    let matches = convert::command()
        .bin_name("messina convert")
        .get_matches_from(given.arguments);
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

fn print_completions(given: Invocation<'_>) -> ExitCode {
    match completions::script(SUBCOMMANDS, given.arguments) {
        Ok(script) => print(&script),
        Err(error) if error.use_stderr() => {
            print_error(&error.to_string());
            return ExitCode::from(EXIT_USAGE);
        }
        Err(help) => print(&help.to_string()),
    }
    ExitCode::SUCCESS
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
fn reload_config(arguments: &[OsString], engines: &[&'static str]) -> Result<Config, ConfigError> {
    match read_arguments(arguments.to_vec(), engines)? {
        Loaded::Run(config) => Ok(*config),
        Loaded::Check(_) => unreachable!("arguments that started a node cannot ask for a check"),
        Loaded::Print(text) => {
            unreachable!("arguments that started a node cannot ask for help: {text}")
        }
    }
}

fn run_node(
    config: Config,
    arguments: Vec<OsString>,
    names: Vec<&'static str>,
    engines: Arc<[Box<dyn Factory>]>,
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
    let reload_config = Arc::new(move || reload_config(&arguments, &names));
    runtime.block_on(run(
        config,
        reload_config,
        env,
        engine,
        engines,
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

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// Splits a line as a shell does, if its only quotes are double ones.
    fn words(line: &str) -> Vec<OsString> {
        let mut words = Vec::new();
        for (part, is_quoted) in line.split('"').zip([false, true].into_iter().cycle()) {
            if is_quoted {
                words.push(OsString::from(part));
            } else {
                words.extend(part.split_whitespace().map(OsString::from));
            }
        }
        words
    }

    fn answer(line: &str) -> String {
        match resolve(SUBCOMMANDS, words(line)) {
            Request::Run(one, arguments) => format!("run {}: {arguments:?}", one.name),
            Request::Help(text) => format!("help: {text}"),
            Request::Mistake(text) => format!("mistake: {text}"),
        }
    }

    #[rstest]
    fn the_short_help_fits_a_screen(#[values("-h", "help", "help help")] line: &str) {
        let Request::Help(help) = resolve(SUBCOMMANDS, words(line)) else {
            panic!("help was asked for")
        };
        // The last line of the screen is for the prompt.
        assert!(help.lines().count() < 24, "{help}");
        assert!(help.lines().all(|line| line.len() <= 80), "{help}");
        assert!(SUBCOMMANDS.iter().all(|one| help.contains(one.summary)));
    }

    #[rstest]
    fn the_long_help_lists_every_option(
        #[values("--help", "help start", "start --help")] line: &str,
    ) {
        let help = answer(line);
        assert!(help.contains("--check-options"));
        for spec in node_config::TABLE {
            assert!(
                help.contains(&format!("--{} ", spec.flag())),
                "{}",
                spec.name
            );
        }
    }

    #[test]
    fn the_help_of_each_subcommand_has_examples_that_parse() {
        for one in SUBCOMMANDS {
            let name = one.name;
            assert!(!one.examples.is_empty(), "{name}");
            for line in [
                format!("help {name}"),
                format!("{name} --help"),
                format!("{name} -h"),
            ] {
                let help = answer(&line);
                assert!(
                    help.contains(&format!("Examples:\n  messina {name}")),
                    "{line}: {help}"
                );
            }
            for example in one.examples {
                let parsed = one
                    .parser()
                    .try_get_matches_from(words(&format!("{name} {example}")));
                assert!(parsed.is_ok(), "{name} {example}: {parsed:?}");
            }
        }
    }

    #[rstest]
    #[case("", r#"run start: ["start"]"#)]
    #[case("--smp 2", r#"run start: ["start", "--smp", "2"]"#)]
    #[case("start --smp 2", r#"run start: ["start", "--smp", "2"]"#)]
    #[case("--version", "run start")]
    #[case("nodetool -h db status", "run nodetool")]
    #[case("help nodetool ring", "help: Print the tokens")]
    #[case("nodetol status", "'nodetool'")]
    #[case("help bakup", "'backup'")]
    #[case("status", "'messina nodetool status'")]
    #[case("cqlsh", "'messina cql'")]
    #[case("-h db drain", "mistake: ")]
    #[case("help nodetool nothing", "mistake: ")]
    fn a_command_line_finds_its_subcommand(#[case] line: &str, #[case] expected: &str) {
        let answer = answer(line);
        assert!(answer.contains(expected), "{answer}");
    }

    #[rstest]
    fn flags_and_nodetool_commands_are_completed(#[values("bash", "zsh", "fish")] shell: &str) {
        let arguments = ["completions", shell].map(OsString::from);
        let script = completions::script(SUBCOMMANDS, arguments).unwrap();
        assert!(script.contains("cluster-name") && script.contains("describecluster"));
    }

    #[test]
    fn an_unknown_shell_is_told_the_known_ones() {
        let error = completions::script(SUBCOMMANDS, words("completions csh")).unwrap_err();
        assert!(error.to_string().contains("bash"), "{error}");
    }
}
