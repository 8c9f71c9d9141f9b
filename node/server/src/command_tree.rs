//! The subcommands of `messina` as one tree: which of them a command line names, and their help.
//!
//! Each subcommand parses its own arguments. The tree answers only requests for help, so that it can add the examples.

use std::ffi::OsString;
use std::process::ExitCode;

use backend::Factory;
use clap::Command;
use clap::error::ErrorKind;

use crate::open_files::RaisedLimit;

/// The subcommand of a command line that names none.
pub(crate) const START: &str = "start";

pub(crate) struct Subcommand {
    pub(crate) name: &'static str,
    /// Its line in `messina -h`, which has room for 65 characters.
    pub(crate) summary: &'static str,
    /// The arguments behind its name. A quoted one is in double quotes.
    pub(crate) examples: &'static [&'static str],
    pub(crate) command: fn() -> Command,
    pub(crate) run: fn(Invocation<'_>) -> ExitCode,
}

pub(crate) struct Invocation<'e> {
    /// The name of the subcommand comes first.
    pub(crate) arguments: Vec<OsString>,
    pub(crate) engines: &'e [Box<dyn Factory>],
    pub(crate) file_limit: RaisedLimit,
}

/// What a command line asks for.
pub(crate) enum Request<'t> {
    /// A subcommand, and its arguments with its name first.
    Run(&'t Subcommand, Vec<OsString>),
    Help(String),
    Mistake(String),
}

impl Subcommand {
    /// Its command line, with the examples in its help.
    pub(crate) fn parser(&self) -> Command {
        let command = (self.command)();
        let name = format!("messina {}", self.name);
        let notes = command.get_after_help().map(|text| format!("{text}\n\n"));
        let mut text = notes.unwrap_or_default() + "Examples:";
        for example in self.examples {
            text += format!("\n  {name} {example}").trim_end();
        }
        command.name(self.name).bin_name(name).after_help(text)
    }
}

/// The arguments come without the name of the program.
pub(crate) fn resolve(all: &[Subcommand], mut arguments: Vec<OsString>) -> Request<'_> {
    let first = arguments
        .first()
        .map(|word| word.to_string_lossy().into_owned());
    match first.as_deref() {
        Some("help" | "-h") => return help(all, &arguments, overview),
        Some("--help") => return help(all, &arguments, overview_with_options),
        Some(word) if !word.starts_with('-') => {}
        Some(_) | None => arguments.insert(0, START.into()),
    }
    let is_named = |one: &&Subcommand| arguments.first().is_some_and(|name| name == one.name);
    let Some(named) = all.iter().find(is_named) else {
        return describe(all, arguments);
    };
    // Some subcommands take `-h HOST`, but `-h` alone can only ask for help.
    if let [_, flag] = arguments.as_mut_slice()
        && *flag == "-h"
    {
        *flag = "--help".into();
    }
    match named.parser().try_get_matches_from(&arguments) {
        Err(help) if help.kind() == ErrorKind::DisplayHelp => Request::Help(help.to_string()),
        Ok(_) | Err(_) => Request::Run(named, arguments),
    }
}

/// Any word behind the request for help must name a subcommand, so that `messina -h HOST drain` does not succeed.
fn help<'t>(
    all: &'t [Subcommand],
    arguments: &[OsString],
    of_all: fn(&[Subcommand]) -> String,
) -> Request<'t> {
    let is_name = |word: &&OsString| !word.to_string_lossy().starts_with('-') && *word != "help";
    let names = Vec::from_iter(arguments.iter().skip(1).take_while(is_name).cloned());
    match names.first() {
        None => Request::Help(of_all(all)),
        Some(name) if all.iter().any(|one| name == one.name) => {
            describe(all, [vec![OsString::from("help")], names].concat())
        }
        Some(_) => describe(all, names),
    }
}

/// The answer of clap to `help` with names, or to a name that is unknown.
fn describe(all: &[Subcommand], arguments: Vec<OsString>) -> Request<'_> {
    let tip = arguments.first().and_then(|word| tip(word.to_str()?));
    let tree = Command::new("messina")
        .bin_name("messina")
        .no_binary_name(true)
        .subcommands(all.iter().map(Subcommand::parser));
    match tree.try_get_matches_from(arguments) {
        Err(help) if !help.use_stderr() => Request::Help(help.to_string()),
        Err(error) => Request::Mistake(format!("{error}{}", tip.unwrap_or_default())),
        Ok(_) => unreachable!("the arguments ask for help, or begin with no subcommand"),
    }
}

fn tip(word: &str) -> Option<String> {
    if matches!(word, "cqlsh" | "shell" | "sql") {
        return Some("For the CQL shell, try 'messina cql'.".to_owned());
    }
    let is_of_nodetool = word != "help" && node_nodetool::command().find_subcommand(word).is_some();
    is_of_nodetool.then(|| format!("To administer a running node, try 'messina nodetool {word}'."))
}

/// It fits a screen of 24 lines and 80 columns.
fn overview(all: &[Subcommand]) -> String {
    let lines = all.iter().map(|one| (one.name, one.summary));
    let lines = lines.chain([("help", "Print the flags and examples of a command")]);
    let commands =
        String::from_iter(lines.map(|(name, summary)| format!("  {name:11}  {summary}\n")));
    format!(
        "Messina, a database compatible with Apache Cassandra and ScyllaDB drivers\n\n\
         Usage: messina [COMMAND] [OPTIONS]\n\n\
         Commands:\n{commands}\n\
         Without a command, messina starts a node. `messina --help` lists its options."
    )
}

fn overview_with_options(all: &[Subcommand]) -> String {
    let mut options = node_config::command().help_template("{all-args}{after-help}");
    format!("{}\n\n{}", overview(all), options.render_help())
}
