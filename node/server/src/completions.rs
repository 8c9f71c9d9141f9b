//! `messina completions SHELL`: a script that completes flags and nodetool commands.

use std::ffi::OsString;

use clap::{Arg, Command, value_parser};
use clap_complete::Shell;

use crate::command_tree::Subcommand;

pub(crate) fn command() -> Command {
    let shell = Arg::new("shell").required(true);
    Command::new("completions")
        .about("Prints shell completions")
        .arg(shell.value_parser(value_parser!(Shell)))
}

/// The script that a command line asks for, `completions` first.
///
/// # Errors
/// The arguments are wrong, or ask for help.
pub(crate) fn script(
    subcommands: &[Subcommand],
    arguments: impl IntoIterator<Item = OsString>,
) -> Result<String, clap::Error> {
    let parser = command().bin_name("messina completions");
    let matches = parser.try_get_matches_from(arguments)?;
    let Some(shell) = matches.get_one::<Shell>("shell") else {
        unreachable!("the shell is required");
    };
    let mut all = node_config::command().subcommands(subcommands.iter().map(Subcommand::parser));
    let mut script = Vec::new();
    clap_complete::generate(*shell, &mut all, "messina", &mut script);
    Ok(String::from_utf8_lossy(&script).into_owned())
}
