//! The command line.

use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, value_parser};
use cql_client::{Address, Environment, Error, Options};

use crate::commands;
use crate::config::{self, Config, leftovers};
use crate::connection::Connection;
use crate::copy_options::CopyOptions;
use crate::dialect::{CQLSH_VERSION, Dialect};
use crate::extension::Extension;
use crate::failure::Failure;
use crate::output::{Format, Output};
use crate::script::Script;
use crate::shell::Shell;
use crate::{editor, terminal};

/// The flags of `messina cql`.
#[must_use]
pub fn command() -> clap::Command {
    let option =
        |name: &'static str, value, help| Arg::new(name).long(name).value_name(value).help(help);
    let switch = |name: &'static str, help| {
        Arg::new(name)
            .long(name)
            .action(ArgAction::SetTrue)
            .help(help)
    };
    let file = |name, help| option(name, "FILE", help).value_parser(value_parser!(PathBuf));
    // An empty variable is not set.
    let connection = cql_client::args().into_iter().map(|arg| {
        let is_empty = arg
            .get_env()
            .and_then(std::env::var_os)
            .is_some_and(|value| value.is_empty());
        if is_empty && arg.get_id() != "password" {
            arg.env(None)
        } else {
            arg
        }
    });
    clap::Command::new("cql")
        .version(env!("CARGO_PKG_VERSION"))
        .disable_version_flag(true)
        // Python's parser takes abbreviations, and the last of a repeated flag.
        .infer_long_args(true)
        .args_override_self(true)
        .bin_name("messina cql")
        .about("Run CQL statements, interactively or from a script")
        .after_help("Exit status: 0 on success, 1 if it cannot connect or read the script, 2 if a statement fails.")
        .args([
            Arg::new("HOST")
                .value_name("HOST[:PORT]")
                .value_parser(str::parse::<Address>)
                .help("The node to connect to [default: 127.0.0.1]"),
            Arg::new("PORT").value_parser(value_parser!(u16).range(1..)).help("Its CQL port [default: 9042]"),
            option("execute", "STATEMENTS", "Run these statements and exit")
                .short('e')
                .allow_hyphen_values(true)
                .conflicts_with("file"),
            option("file", "FILE", "Run this script and exit; - is standard input")
                .short('f')
                .value_parser(value_parser!(PathBuf)),
            option("keyspace", "KEYSPACE", "The keyspace to use").short('k'),
            option("format", "FORMAT", "table, csv, or json for one object per line [default: table]")
                .value_parser(commands::format),
            option("consistency-level", "LEVEL", "The initial consistency level [default: ONE]")
                .value_parser(commands::consistency),
            option("serial-consistency-level", "LEVEL", "The same for conditional updates [default: SERIAL]")
                .value_parser(commands::serial_consistency),
            switch("continue-on-error", "Run the rest of a script after a statement fails"),
            switch("color", "Use color even if the output is not a terminal").short('C'),
            switch("no-color", "Use no color").overrides_with("color"),
            switch("disable-history", "Neither read nor write the history file"),
            file("cqlshrc", "A file with settings of cqlsh [default under the name cqlsh: ~/.cassandra/cqlshrc]"),
            file("credentials", "The file with the role and its password [default: credentials beside cqlshrc]"),
            switch("tty", "Prompt even if the input is not a terminal").short('t').alias("t"),
            switch("debug", "Show the settings in use"),
            option("cqlversion", "VERSION", "Fail if the server has an older version of CQL").value_parser(config::cql_version),
            switch("version", "Print the version").short('v').action(ArgAction::Version),
        ])
        // These flags of cqlsh either ask for what the shell does anyway, or get a warning.
        .args(
            [
                option("protocol-version", "VERSION", "").value_parser(config::protocol_version),
                option("encoding", "NAME", ""),
                option("browser", "COMMAND", ""),
                switch("coverage", ""),
                switch("driver-debug", ""),
                switch("no-compression", ""),
                switch("insecure-password-without-warning", ""),
            ]
            .map(|arg| arg.hide(true)),
        )
        .args(connection)
}

/// Runs the shell. The first of `args` is the command's name.
pub fn main(
    environment: &'static dyn Environment,
    args: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> ExitCode {
    exit(run(
        environment,
        Dialect::Messina,
        &command().get_matches_from(args),
        None,
    ))
}

/// Runs the shell with further commands. The first of `args` is the command's name.
///
/// The caller says where to connect, so variables such as `CQLSH_HOST` and `CQL_USERNAME` have no effect.
pub fn extended_main(
    environment: &'static dyn Environment,
    args: Vec<String>,
    extension: Extension,
) -> ExitCode {
    let command = command().mut_args(|arg| arg.env(None));
    exit(run(
        environment,
        Dialect::Messina,
        &command.get_matches_from(args),
        Some(extension),
    ))
}

/// Runs the shell under the name `cqlsh`, with the output of cqlsh. The first of `args` is the program's name.
pub fn cqlsh_main(
    environment: &'static dyn Environment,
    args: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> ExitCode {
    let version = format!("{CQLSH_VERSION} (Messina {})", env!("CARGO_PKG_VERSION"));
    let command = command().name("cqlsh").bin_name("cqlsh").version(version);
    exit(run(
        environment,
        Dialect::Cqlsh,
        &command.get_matches_from(args),
        None,
    ))
}

fn exit(outcome: Result<(), Failure>) -> ExitCode {
    let Err(failure) = outcome else {
        return ExitCode::SUCCESS;
    };
    if let Some(message) = failure.message() {
        let message = format!("error: {}", terminal::escape_lines(&message));
        terminal::note(&terminal::filled(&message, 0, io::stderr()));
    }
    ExitCode::from(failure.status())
}

fn run(
    environment: &'static dyn Environment,
    dialect: Dialect,
    matches: &ArgMatches,
    extension: Option<Extension>,
) -> Result<(), Failure> {
    let mut warnings = Vec::new();
    let mut config = Config::load(dialect, matches, &mut warnings)?;
    let format = matches.get_one("format").copied().unwrap_or(Format::Table);
    let output = Output::new(format, config.color, config.style.clone());
    warnings.iter().for_each(|warning| output.warn(warning));
    if matches.get_flag("debug") {
        terminal::note(&terminal::escape_lines(&config.describe()));
    }
    if let Some((role, password)) = config.login.take() {
        let password = password.map_or_else(|| config::ask_password(&role, dialect), Ok)?;
        config.options.login = Some((role, password));
    }
    let (mut prompts, is_terminal) = (false, io::stdin().is_terminal());
    let execute = matches.get_one::<String>("execute");
    let script = match (
        // cqlsh takes an empty `-e` for none, and reads its input.
        execute.filter(|text| dialect == Dialect::Messina || !text.is_empty()),
        matches.get_one::<PathBuf>("file"),
    ) {
        (Some(text), _) => Some(Script::inline(text)),
        (_, Some(path)) if path.as_os_str() == "-" => Some(Script::stdin()?),
        (_, Some(path)) => Some(Script::open(path)?),
        _ if is_terminal && config.tty != Some(false) => None,
        _ if config.tty == Some(true) => {
            prompts = true;
            None
        }
        _ => Some(Script::stdin()?),
    };
    let connection = connect(environment, dialect, matches, &config, &output)?;
    let mut shell = Shell::new(connection, output);
    if let Some(extension) = extension {
        shell.extend_with(extension);
    }
    shell.continues_on_error |= matches.get_flag("continue-on-error") || prompts;
    shell.prompts = prompts;
    shell.copy_options = CopyOptions {
        cqlshrc: config.cqlshrc,
        time_format: config
            .style
            .time_format
            .filter(|_| dialect == Dialect::Cqlsh),
    };
    let settings = &mut shell.settings;
    settings.trace_wait = config.trace_wait.unwrap_or(settings.trace_wait);
    settings.consistency = *matches
        .get_one("consistency-level")
        .unwrap_or(&settings.consistency);
    settings.serial = *matches
        .get_one("serial-consistency-level")
        .unwrap_or(&settings.serial);
    match script {
        Some(script) => shell.run_script(script),
        None if prompts => {
            shell.greet()?;
            match shell.run_script(Script::typed_stdin()) {
                // As at a terminal, a failed statement does not change the exit status.
                Ok(()) | Err(Failure::Reported) => Ok(shell.output.prompt("\n")?),
                failed => failed,
            }
        }
        None => editor::run(&mut shell, config.keeps_history),
    }
}

/// Tries again with the login of cqlsh's default files, if the node asks for one and none was given.
fn open_with_saved_login(
    environment: &'static dyn Environment,
    flags: &ArgMatches,
    options: &Options,
    output: &Output,
) -> Result<Connection, Failure> {
    let mut message = match Connection::open(environment, options.clone())? {
        Ok(connection) => return Ok(connection),
        Err(error @ Error::Login { .. })
            if options.login.is_none() && options.token_file.is_none() =>
        {
            let mut warnings = Vec::new();
            let login = leftovers::login(flags, options, &mut warnings);
            warnings.iter().for_each(|warning| output.warn(warning));
            match login? {
                Some((role, password)) => {
                    let password = password
                        .map_or_else(|| config::ask_password(&role, Dialect::Messina), Ok)?;
                    let source = format!(
                        "The role {role} is that of cqlsh's credentials or cqlshrc; --username gives another"
                    );
                    if flags.get_flag("debug") {
                        terminal::note(&terminal::escape_lines(&source));
                    }
                    let options = Options {
                        login: Some((role, password)),
                        ..options.clone()
                    };
                    match Connection::open(environment, options)? {
                        Ok(connection) => return Ok(connection),
                        Err(error) => format!("{error}\n{source}"),
                    }
                }
                None => error.to_string(),
            }
        }
        Err(error) => error.to_string(),
    };
    message.extend(leftovers::advice(flags, options).map(|advice| format!("\n{advice}")));
    Err(Failure::Setup(message))
}

fn connect(
    environment: &'static dyn Environment,
    dialect: Dialect,
    flags: &ArgMatches,
    config: &Config,
    output: &Output,
) -> Result<Connection, Failure> {
    let unusable = |failure: Failure| match (dialect, failure.message()) {
        (Dialect::Cqlsh, Some(message)) => Failure::Setup(format!(
            "Connection error: Unable to connect to any servers: {message}"
        )),
        _ => failure,
    };
    let mut connection = match dialect {
        Dialect::Messina => open_with_saved_login(environment, flags, &config.options, output)?,
        Dialect::Cqlsh => Connection::open(environment, config.options.clone())?
            .map_err(|error| unusable(error.into()))?,
    };
    if let Some(wanted) = config.cql_version {
        let (.., offered) = connection.about()?;
        match config::cql_version(&offered) {
            Ok(version) if version == wanted => {}
            Ok(version) if version < wanted => {
                return Err(Failure::Setup(format!(
                    "the server has only CQL {offered}; lower or remove --cqlversion or [cql] version"
                )));
            }
            _ => output.warn(&format!(
                "--cqlversion or [cql] version has no effect: the server uses CQL {offered}"
            )),
        }
    }
    if let Some(keyspace) = &config.keyspace {
        connection.use_keyspace(keyspace).map_err(unusable)?;
    }
    Ok(connection)
}
