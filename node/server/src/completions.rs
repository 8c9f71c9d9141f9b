//! `messina completions SHELL`: a script that completes flags and nodetool commands.

use std::ffi::OsString;

use clap::{Arg, Command, value_parser};
use clap_complete::Shell;

fn command() -> Command {
    let shell = Arg::new("shell").required(true);
    Command::new("completions")
        .about("Prints shell completions")
        .arg(shell.value_parser(value_parser!(Shell)))
}

/// The script that a command line asks for, `completions` first.
///
/// # Errors
/// The arguments are wrong, or ask for help.
pub(crate) fn script(arguments: impl IntoIterator<Item = OsString>) -> Result<String, clap::Error> {
    let parser = command().bin_name("messina completions");
    let matches = parser.try_get_matches_from(arguments)?;
    let Some(shell) = matches.get_one::<Shell>("shell") else {
        unreachable!("the shell is required");
    };
    let mut all = node_config::command()
        .subcommands([
            node_nodetool::command(),
            crate::local::command(),
            crate::convert::command(),
            cql_shell::command().name("cql"),
            cql_demo::command(),
            cql_transfer::command(),
            cql_transfer::changes::command(),
            schema_dsl::cli::command().name("schema"),
            command(),
        ])
        .subcommands(node_backup::commands());
    let mut script = Vec::new();
    clap_complete::generate(*shell, &mut all, "messina", &mut script);
    Ok(String::from_utf8_lossy(&script).into_owned())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    fn flags_and_nodetool_commands_are_completed(#[values("bash", "zsh", "fish")] shell: &str) {
        let script = script(["completions", shell].map(OsString::from)).unwrap();
        assert!(script.contains("cluster-name") && script.contains("describecluster"));
    }

    #[test]
    fn an_unknown_shell_is_told_the_known_ones() {
        let error = script(["completions", "csh"].map(OsString::from)).unwrap_err();
        assert!(error.to_string().contains("bash"), "{error}");
    }
}
