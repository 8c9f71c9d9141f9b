//! The command line.

use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, value_parser};
use cql_client::{Address, Environment, Options};

use crate::commands;
use crate::connection::Connection;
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
    clap::Command::new("cql")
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
        ])
        .args(cql_client::args())
}

/// Runs the shell. The first of `args` is the command's name.
pub fn main(
    environment: &'static dyn Environment,
    args: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> ExitCode {
    match run(environment, &command().get_matches_from(args)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if let Some(message) = failure.message() {
                terminal::note(&format!("error: {}", terminal::escape_lines(&message)));
            }
            ExitCode::from(failure.status())
        }
    }
}

fn run(environment: &'static dyn Environment, matches: &ArgMatches) -> Result<(), Failure> {
    let script = match (
        matches.get_one::<String>("execute"),
        matches.get_one::<PathBuf>("file"),
    ) {
        (Some(text), _) => Some(Script::inline(text)),
        (_, Some(path)) if path.as_os_str() == "-" => Some(Script::stdin()?),
        (_, Some(path)) => Some(Script::open(path)?),
        _ if io::stdin().is_terminal() => None,
        _ => Some(Script::stdin()?),
    };
    let mut options = Options::from_matches(matches)?;
    options.port = matches.get_one("PORT").copied().unwrap_or(options.port);
    if let Some(address) = matches.get_one("HOST") {
        options.set_address(address);
    }
    let mut connection = Connection::open(environment, options)?;
    if let Some(keyspace) = matches.get_one::<String>("keyspace") {
        connection.use_keyspace(keyspace)?;
    }
    let color = ["color", "no-color"]
        .into_iter()
        .find(|flag| matches.get_flag(flag));
    let format = matches.get_one("format").copied().unwrap_or(Format::Table);
    let output = Output::new(format, color.map(|flag| flag == "color"));
    let mut shell = Shell::new(connection, output);
    shell.continues_on_error = matches.get_flag("continue-on-error");
    let settings = &mut shell.settings;
    settings.consistency = *matches
        .get_one("consistency-level")
        .unwrap_or(&settings.consistency);
    settings.serial = *matches
        .get_one("serial-consistency-level")
        .unwrap_or(&settings.serial);
    match script {
        Some(script) => shell.run_script(script),
        None => editor::run(&mut shell, !matches.get_flag("disable-history")),
    }
}
