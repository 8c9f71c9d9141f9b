//! From flags, environment and file to a configuration.

use std::ffi::OsString;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use crate::cli::{self, Parsed};
use crate::config::Config;
use crate::memory::Machine;
use crate::merge::Merge;
use crate::problem::{ConfigError, Source};
use crate::upgrade::{RELEASED_ENGINE, Upgrade, released_entries};
use crate::{docker, yaml};

/// Where values come from; everything that reads the world is handed in.
pub struct Sources<'a> {
    /// The command line, program name first.
    pub arguments: Vec<OsString>,
    /// The environment; only variables that begin with [`crate::PREFIX`] or `CASSANDRA_` matter.
    pub environment: Vec<(String, String)>,
    /// Reads the options file, what lies beside it, and the format file of a data directory. It may stop after more than
    /// [`crate::FILE_BYTES_MAX`] bytes.
    pub read_file: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
    /// The machine's first address in a network, for `CASSANDRA_LISTEN_ADDRESS=auto`.
    pub own_address: &'a dyn Fn() -> io::Result<IpAddr>,
    /// Cores and memory of the machine.
    pub machine: Machine,
    /// The names of the storage engines that there are.
    pub engines: &'a [&'static str],
}

impl std::fmt::Debug for Sources<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sources")
            .field("arguments", &self.arguments)
            .finish_non_exhaustive()
    }
}

/// The outcome of loading.
#[derive(Debug)]
pub enum Loaded {
    /// Start a node. Boxed: it is much larger than a text.
    Run(Box<Config>),
    /// Start no node, and only finish checking these options: `--check-options`.
    Check(Box<Config>),
    /// Print this and leave: help or version.
    Print(String),
}

/// Reads all sources and checks everything; all problems are reported together.
///
/// # Errors
/// [`ConfigError`], whose text is for the person who starts the node.
pub fn load(sources: Sources<'_>) -> Result<Loaded, ConfigError> {
    load_with_version(sources, env!("CARGO_PKG_VERSION"))
}

/// As [`load`], with the text that `--version` prints after the name of the program.
///
/// # Errors
/// As [`load`].
pub fn load_with_version(
    sources: Sources<'_>,
    version: &'static str,
) -> Result<Loaded, ConfigError> {
    let parsed = cli::parse(sources.arguments, version);
    let flags = match parsed.map_err(ConfigError::CommandLine)? {
        Parsed::Flags(flags) => flags,
        Parsed::Print(text) => return Ok(Loaded::Print(text)),
    };
    let only_checks = flags.only_checks;
    let (mut merge, mut released) = (Merge::default(), Merge::default());
    // Compose makes an empty variable of an unset one, and a file of variables with CRLF line ends leaves its CR in each.
    let environment: Vec<(String, String)> = sources
        .environment
        .iter()
        .map(|(variable, value)| (variable.clone(), value.trim_end_matches('\r').to_owned()))
        .filter(|(_, value)| !value.trim().is_empty())
        .collect();
    let from_environment = |name: &str| {
        let found = environment.iter().find(|(variable, _)| variable == name);
        found.map(|(_, value)| value.clone())
    };
    let file = flags.file.clone().or_else(|| {
        ["OPTIONS_FILE", "CONFIG"]
            .into_iter()
            .find_map(|name| from_environment(&format!("{}{name}", crate::PREFIX)))
    });
    let mut folders = vec![PathBuf::from(".")];
    if let Some(path) = file {
        let beside = Path::new(&path).parent();
        if let Some(beside) = beside.filter(|folder| !folder.as_os_str().is_empty()) {
            folders = vec![beside.to_owned()];
        }
        let unusable = |text: String| ConfigError::File {
            path: path.clone(),
            text,
        };
        let bytes =
            (sources.read_file)(Path::new(&path)).map_err(|error| unusable(error.to_string()))?;
        let entries = yaml::parse(&bytes).map_err(unusable)?;
        released.file(&path, released_entries(&bytes, &entries));
        merge.file(&path, entries);
    }
    folders.extend(from_environment("CASSANDRA_CONF").map(PathBuf::from));

    released.environment(&sources.environment);
    released.flags(flags.clone());
    released.apply_snitch(sources.read_file, &folders);

    merge.environment(&environment);
    merge.flags(flags);
    docker::apply(&mut merge, &environment, sources.own_address);
    merge.apply_snitch(sources.read_file, &folders);
    if merge.source("backend") == Source::Default
        && !sources.engines.contains(&&*merge.options.backend)
    {
        // A program may list the engines that it knew when it was written.
        RELEASED_ENGINE.clone_into(&mut merge.options.backend);
    }
    let read_file = sources.read_file;
    let stored = Upgrade {
        released,
        read_file,
        engines: sources.engines,
    }
    .apply(&mut merge);
    merge.check_engine(sources.engines);
    let config = Box::new(merge.finish(sources.machine)?.with_released(stored));
    Ok(if only_checks {
        Loaded::Check(config)
    } else {
        Loaded::Run(config)
    })
}
