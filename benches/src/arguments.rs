//! Command lines of the benchmarks.

use std::error::Error;
use std::path::PathBuf;
use std::str::FromStr;

use clap::{Arg, ArgMatches, Command};

use crate::BenchResult;

/// `--name VALUE`, parsed as a `T`.
#[must_use]
pub fn option<T>(name: &'static str, help: &'static str) -> Arg
where
    T: FromStr + Clone + Send + Sync + 'static,
    T::Err: Error + Send + Sync + 'static,
{
    Arg::new(name)
        .long(name)
        .value_name("VALUE")
        .help(help)
        .value_parser(str::parse::<T>)
}

/// `--program`, read by [`Arguments::program`].
#[must_use]
pub fn program() -> Arg {
    option::<PathBuf>(
        "program",
        "The server binary [default: messina, beside this benchmark]",
    )
}

/// `--memory` of the node.
#[must_use]
pub fn memory() -> Arg {
    option::<String>("memory", "Memory of the node").default_value("128MB")
}

/// `--smp` of the node.
#[must_use]
pub fn smp() -> Arg {
    option::<u16>("smp", "Shards of the node")
}

/// `--sync`, the node's `commitlog_sync`.
#[must_use]
pub fn sync() -> Arg {
    option::<String>("sync", "Commit log sync mode").value_parser(["batch", "periodic"])
}

/// `--value`, the size of the values written.
#[must_use]
pub fn value_bytes() -> Arg {
    option::<usize>("value", "Random bytes per row")
}

/// The parsed command line.
#[derive(Debug)]
pub struct Arguments(ArgMatches);

impl Arguments {
    /// Parses the command line of this process; prints the help or a usage error and exits if there is one.
    pub fn parse(about: &'static str, options: impl IntoIterator<Item = Arg>) -> Self {
        let command = Command::new(env!("CARGO_PKG_NAME"))
            .about(about)
            .args_override_self(true)
            .args(options);
        Self(command.get_matches())
    }

    /// The value of an option without a default.
    #[must_use]
    pub fn optional<T: Clone + Send + Sync + 'static>(&self, name: &str) -> Option<T> {
        self.0.get_one(name).cloned()
    }

    /// The value of an option, or its default.
    ///
    /// # Errors
    /// It has neither.
    pub fn get<T: Clone + Send + Sync + 'static>(&self, name: &str) -> BenchResult<T> {
        Ok(self.optional(name).ok_or(format!("--{name} is required"))?)
    }

    /// The server to start: `--program`, or `messina` beside this benchmark.
    ///
    /// # Errors
    /// There is no such file.
    pub fn program(&self) -> BenchResult<PathBuf> {
        let program: PathBuf = match self.optional("program") {
            Some(program) => program,
            None => std::env::current_exe()?.with_file_name("messina"),
        };
        // A node runs in its own directory, where a relative path would mean another file.
        let missing = |error| format!("{}: {error}; build it first", program.display());
        Ok(program.canonicalize().map_err(missing)?)
    }
}
