//! The command line, and the two threads.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, value_parser};
use cql_client::Environment;
use tokio::sync::{mpsc, oneshot};

use crate::settings::{NODES_DEFAULT, NODES_MAX, Settings};
use crate::{control, shell};

/// As much as a main thread has, since the driver's futures are large.
const STACK_BYTES: usize = 8 << 20;

const SHELL_COMMANDS: &str =
    "In the shell, NODE lists the nodes. NODE KILL 1, NODE RESTART 1 and NODE ADD change them.";

/// The flags of `messina demo`.
#[must_use]
pub fn command() -> clap::Command {
    let switch = |name: &'static str, help: &'static str| {
        Arg::new(name)
            .long(name)
            .action(ArgAction::SetTrue)
            .help(help)
    };
    clap::Command::new("demo")
        .bin_name("messina demo")
        .about("Try a cluster on this machine, with data, a load and the shell")
        .after_help(SHELL_COMMANDS)
        .args([
            Arg::new("nodes")
                .long("nodes")
                .value_name("NUMBER")
                .value_parser(value_parser!(u8).range(1..=i64::from(NODES_MAX)))
                .help(format!(
                    "How many nodes to start, up to {NODES_MAX} [default: {NODES_DEFAULT}]"
                )),
            switch("empty", "Create no shop and run no load"),
            Arg::new("dir")
                .long("dir")
                .value_name("DIRECTORY")
                .value_parser(value_parser!(PathBuf))
                .help("Keep the cluster here, or resume it [default: a temporary directory]"),
            switch(
                "no-shell",
                "Print the addresses as JSON, and run until a signal or the parent's end",
            ),
        ])
}

/// Runs the demo that the `matches` of [`command`] describe.
///
/// The nodes are copies of the running program, whose `main` must call [`crate::end_with_demo`].
pub fn run(environment: &'static dyn Environment, matches: &ArgMatches) -> ExitCode {
    let settings = Settings {
        nodes: matches.get_one::<u8>("nodes").copied(),
        is_empty: matches.get_flag("empty"),
        directory: matches.get_one::<PathBuf>("dir").cloned(),
        has_shell: !matches.get_flag("no-shell"),
    };
    // The scope waits for the control thread to clean up, also after a panic of the shell.
    std::thread::scope(move |scope| {
        let (ready_sender, ready) = oneshot::channel();
        let (requests, request_receiver) = mpsc::channel(1);
        let control = std::thread::Builder::new()
            .name("demo".to_owned())
            .stack_size(STACK_BYTES)
            .spawn_scoped(scope, move || {
                control::run(environment, &settings, ready_sender, request_receiver);
            });
        if let Err(error) = control {
            let _unsaid = writeln!(io::stderr(), "error: cannot start a thread: {error}");
            return ExitCode::FAILURE;
        }
        match ready.blocking_recv() {
            Ok(target) => shell::run(environment, target, requests),
            Err(_) => ExitCode::FAILURE,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_nodes_is_bounded() {
        for (nodes, is_valid) in [("0", false), ("1", true), ("9", true), ("10", false)] {
            let matches = command().try_get_matches_from(["demo", "--nodes", nodes]);
            assert_eq!(matches.is_ok(), is_valid, "{nodes}");
        }
    }
}
