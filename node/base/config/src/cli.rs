//! Flags, made from the table.

use std::collections::BTreeSet;
use std::ffi::OsString;

use clap::{Arg, ArgAction, Command};

use crate::options::{OptionSpec, TABLE};
use crate::unsupported;

/// The flags of the command line.
#[derive(Clone, Debug)]
pub(crate) struct Flags {
    /// Whether the options are to be checked, and no node is to start.
    pub(crate) only_checks: bool,
    /// The options file.
    pub(crate) file: Option<String>,
    /// Values of options in the table, by name.
    pub(crate) values: Vec<(&'static str, String)>,
    /// Values of options that we know and do not support.
    pub(crate) unsupported: Vec<(&'static str, String)>,
}

/// The outcome of reading the command line.
#[derive(Debug)]
pub(crate) enum Parsed {
    Flags(Flags),
    /// Something to print, then leave: help or version.
    Print(String),
}

const FILE: &str = "options_file";
const CHECK: &str = "check_options";

/// The command line of a node, with every supported option as a flag.
#[must_use]
pub fn command() -> Command {
    let file = Arg::new(FILE)
        .long("options-file")
        .visible_alias("config")
        .value_name("PATH")
        .help("Options file (YAML)");
    let check = Arg::new(CHECK)
        .long("check-options")
        .action(ArgAction::SetTrue)
        .help(
            "Check the names and values of the options from flags, variables and the options file, and exit \
             with 0 or 2. It changes nothing, so it can run beside a node",
        );
    Command::new("messina")
        .version(env!("CARGO_PKG_VERSION"))
        .about("Runs a node of Messina, a database compatible with Apache Cassandra and ScyllaDB drivers")
        .override_usage("messina [start] [OPTIONS]")
        .after_help(
            "Precedence, highest first: flag, environment variable (MESSINA_API_PORT for --api-port), \
             CASSANDRA_* variable of Cassandra's Docker image, options file, default. No option is \
             required.\n\nRun `messina nodetool --help` for the commands that administer a running node and \
             its cluster.",
        )
        .args([file, check])
        .args(TABLE.iter().map(flag))
}

/// Of the hundreds of options that are not supported, only those that the arguments name become flags, hidden ones.
fn command_for(arguments: &[OsString]) -> Command {
    let mut command = command();
    let given: BTreeSet<String> = arguments
        .iter()
        .filter_map(|argument| argument.to_str()?.strip_prefix("--"))
        .map(|flag| flag.split('=').next().unwrap_or(flag).replace('-', "_"))
        .collect();
    for name in unsupported::names().filter(|name| given.contains(*name)) {
        let hidden = Arg::new(name)
            .long(name.replace('_', "-"))
            .alias(name)
            .hide(true)
            // Some are given several times, such as `--logger-log-level`.
            .action(ArgAction::Append)
            .allow_negative_numbers(true)
            .num_args(0..=1);
        command = command.arg(hidden.default_missing_value("true"));
    }
    command
}

fn flag(spec: &'static OptionSpec) -> Arg {
    let default = spec.default_doc().replace('`', "");
    let help = format!("{} [default: {default}]", sentence(spec.doc));
    let mut arg = Arg::new(spec.name)
        .long(spec.flag())
        .value_name(spec.kind)
        .help(help)
        .help_heading(spec.section)
        .allow_negative_numbers(true)
        .action(ArgAction::Set);
    match spec.name {
        "smp" => arg = arg.short_alias('c'),
        "memory" => arg = arg.short_alias('m'),
        // A list that begins with a negative token is no number.
        "initial_token" => arg = arg.allow_hyphen_values(true),
        _ => {}
    }
    if spec.name.contains('_') {
        arg = arg.alias(spec.name);
    }
    for former in spec.former_names() {
        arg = arg.alias(former).visible_alias(former.replace('_', "-"));
    }
    if spec.kind == "true|false" {
        arg = arg.num_args(0..=1).default_missing_value("true");
    }
    arg
}

/// A doc comment as one line.
pub(crate) fn sentence(doc: &str) -> String {
    doc.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Reads the command line, program name first.
pub(crate) fn parse(arguments: Vec<OsString>, version: &'static str) -> Result<Parsed, String> {
    use clap::error::ErrorKind;
    let command = command_for(&arguments).version(version);
    let matches = match command.try_get_matches_from(arguments) {
        Ok(matches) => matches,
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::DisplayHelp | ErrorKind::DisplayVersion
            ) =>
        {
            return Ok(Parsed::Print(error.to_string()));
        }
        Err(error) => return Err(error.to_string()),
    };
    let given = |name: &'static str| {
        let value = matches.try_get_one::<String>(name).ok().flatten()?;
        Some((name, value.clone()))
    };
    // An unsupported option that was not given is no argument of the command.
    let all_given = |name: &'static str| {
        let values = matches.try_get_many::<String>(name).ok().flatten();
        values
            .into_iter()
            .flatten()
            .map(move |value| (name, value.clone()))
    };
    Ok(Parsed::Flags(Flags {
        only_checks: matches.get_flag(CHECK),
        file: matches.get_one::<String>(FILE).cloned(),
        values: TABLE.iter().filter_map(|spec| given(spec.name)).collect(),
        unsupported: unsupported::names().flat_map(all_given).collect(),
    }))
}
