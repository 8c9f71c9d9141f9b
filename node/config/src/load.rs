//! From flags, environment and file to a configuration.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use cql_suggest::did_you_mean;

use crate::cli::{self, Flags, Parsed};
use crate::config::Config;
use crate::memory::Machine;
use crate::options::{Given, OptionSpec, Options, TABLE, spec};
use crate::place::RackDc;
use crate::problem::{ConfigError, Problem, Source};
use crate::spelling;
use crate::unserved::{self, Verdict};
use crate::value::Snitch;
use crate::yaml::{self, Node};

/// Where values come from; everything that reads the world is handed in.
pub struct Sources<'a> {
    /// The command line, program name first.
    pub arguments: Vec<OsString>,
    /// The environment; only variables that begin with [`crate::PREFIX`] matter, and `CASSANDRA_CONF`.
    pub environment: Vec<(String, String)>,
    /// Reads the options file, and what lies beside it.
    pub read_file: &'a dyn Fn(&Path) -> io::Result<String>,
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
    /// Start a node. Boxed: it is much larger than the other.
    Run(Box<Config>),
    /// Print this and leave: help or version.
    Print(String),
}

/// Reads all sources and checks everything; all problems are reported together.
///
/// # Errors
/// [`ConfigError`], whose text is for the person who starts the node.
pub fn load(sources: Sources<'_>) -> Result<Loaded, ConfigError> {
    let flags = match cli::parse(sources.arguments).map_err(ConfigError::CommandLine)? {
        Parsed::Flags(flags) => flags,
        Parsed::Print(text) => return Ok(Loaded::Print(text)),
    };
    let mut merge = Merge::default();
    let cassandra = sources.environment.iter();
    let cassandra = cassandra.filter(|(variable, _)| variable == "CASSANDRA_CONF");
    let cassandra: Vec<PathBuf> = cassandra.map(|(_, folder)| folder.into()).collect();
    let environment: Vec<(String, String)> = sources
        .environment
        .into_iter()
        .filter(|(variable, _)| variable.starts_with(crate::PREFIX))
        .collect();
    let from_environment = |name: &str| {
        environment
            .iter()
            .find(|(variable, _)| *variable == format!("{}{name}", crate::PREFIX))
    };
    let file = flags.file.clone().or_else(|| {
        ["OPTIONS_FILE", "CONFIG"]
            .into_iter()
            .find_map(from_environment)
            .map(|(_, path)| path.clone())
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
        let text =
            (sources.read_file)(Path::new(&path)).map_err(|error| unusable(error.to_string()))?;
        let entries = yaml::parse(&text).map_err(unusable)?;
        merge.file(&path, entries);
    }
    merge.environment(&environment);
    merge.flags(flags);
    match merge.options.endpoint_snitch {
        Snitch::Simple => {}
        Snitch::GossipingPropertyFile => {
            folders.extend(cassandra);
            merge.place(RackDc::read(sources.read_file, &folders));
        }
    }
    merge.check_engine(sources.engines);
    merge
        .finish(sources.machine)
        .map(|config| Loaded::Run(Box::new(config)))
}

#[derive(Default)]
struct Merge {
    options: Options,
    sources: BTreeMap<&'static str, Source>,
    problems: Vec<Problem>,
    warnings: Vec<String>,
}

impl Merge {
    fn file(&mut self, path: &str, entries: Vec<yaml::Entry>) {
        let mut written: BTreeMap<&'static str, String> = BTreeMap::new();
        for entry in entries {
            let source = Source::File {
                path: path.to_owned(),
                line: entry.line,
            };
            let spelling = spelling::find(&entry.name);
            let name = spelling.map_or(entry.name.as_str(), |spelling| spelling.option);
            let Some(spec) = spec(name) else {
                self.unserved(&entry.name, &entry.value, source);
                continue;
            };
            // A name without a value is as good as none.
            if entry.value == Node::Null {
                continue;
            }
            let shown = entry.value.to_string();
            if let Some(other) = written.insert(spec.name, entry.name.clone()) {
                let cure = format!("{other} stands there too and means the same: keep one of them");
                self.problem(&entry.name, &shown, source, cure);
                continue;
            }
            let rewritten = spelling.map_or(Ok(None), |spelling| spelling.rewritten(&entry.value));
            let set = match &rewritten {
                Ok(Some(text)) => (spec.set)(&mut self.options, Given::Text(text)),
                Ok(None) => (spec.set)(&mut self.options, Given::Node(&entry.value)),
                Err(cure) => Err(cure.clone()),
            };
            match set {
                Ok(()) => drop(self.sources.insert(spec.name, source)),
                Err(cure) => self.problem(&entry.name, &shown, source, cure),
            }
        }
    }

    fn environment(&mut self, variables: &[(String, String)]) {
        for (variable, value) in variables {
            let source = Source::Environment {
                variable: variable.clone(),
            };
            if let Some(spec) = TABLE.iter().find(|spec| spec.variable() == *variable) {
                self.set(spec, value, source);
            } else if !["OPTIONS_FILE", "CONFIG"]
                .iter()
                .any(|name| variable.ends_with(name))
            {
                let all: Vec<String> = TABLE.iter().map(OptionSpec::variable).collect();
                let similar = did_you_mean(variable, all.iter().map(String::as_str));
                let hint = similar
                    .map(|name| format!("; did you mean {name}?"))
                    .unwrap_or_default();
                self.warnings
                    .push(format!("{source} is no option and is ignored{hint}"));
            }
        }
    }

    fn flags(&mut self, flags: Flags) {
        let source = |name: &str| Source::CommandLine {
            flag: format!("--{}", name.replace('_', "-")),
        };
        for (name, value) in flags.values {
            if let Some(spec) = spec(name) {
                self.set(spec, &value, source(name));
            }
        }
        for (name, value) in flags.unserved {
            self.unserved(name, &Node::Text(value), source(name));
        }
    }

    fn set(&mut self, spec: &'static OptionSpec, value: &str, source: Source) {
        match (spec.set)(&mut self.options, Given::Text(value)) {
            Ok(()) => drop(self.sources.insert(spec.name, source)),
            Err(cure) => self.problem(spec.name, value, source, cure),
        }
    }

    /// Takes data center and rack from a file of their own.
    fn place(&mut self, place: Result<RackDc, String>) {
        let place = match place {
            Ok(place) => place,
            Err(cure) => {
                let source = self.sources.get("endpoint_snitch").cloned();
                let snitch = self.options.endpoint_snitch.to_string();
                let source = source.unwrap_or(Source::Default);
                return self.problem("endpoint_snitch", &snitch, source, cure);
            }
        };
        for property in [&place.dc, &place.rack] {
            let Some(spec) = spec(&property.name) else {
                unreachable!("{} is an option", property.name);
            };
            if let Some(source) = self.sources.get(spec.name).cloned() {
                let value = (spec.get)(&self.options);
                let cure = format!("{} says it, too: leave it out here", place.path);
                self.problem(spec.name, &value, source, cure);
            } else {
                self.set(spec, &property.value, place.source(property));
            }
        }
        for property in &place.others {
            let (name, source) = (&property.name, place.source(property));
            self.warnings.push(format!(
                "{name} (from {source}) is not supported yet and is ignored"
            ));
        }
    }

    /// Which engines there are is known to the program only.
    fn check_engine(&mut self, engines: &[&str]) {
        let engine = self.options.backend.clone();
        if !engines.contains(&engine.as_str()) {
            let source = self.sources.get("backend").cloned();
            let cure = format!("{} is needed", engines.join(" or "));
            self.problem("backend", &engine, source.unwrap_or(Source::Default), cure);
        }
    }

    fn unserved(&mut self, name: &str, value: &Node, source: Source) {
        match unserved::judge(name, value) {
            Verdict::Ignored => {
                self.warnings.push(format!(
                    "{name} (from {source}) is not supported yet and is ignored"
                ));
            }
            Verdict::Refused { cure } => self.problem(name, &value.to_string(), source, cure),
            Verdict::Unknown { similar } => {
                let hint = similar
                    .map(|name| format!("; did you mean `{name}`?"))
                    .unwrap_or_default();
                self.problem(
                    name,
                    &value.to_string(),
                    source,
                    format!("there is no such option{hint}"),
                );
            }
        }
    }

    fn problem(&mut self, name: &str, value: &str, source: Source, cure: String) {
        let is_secret = name.contains("password")
            || ["_password", "PRIVATE KEY", "$2", "$5$", "$6$"]
                .iter()
                .any(|mark| value.contains(mark));
        self.problems.push(Problem {
            name: name.to_owned(),
            value: if is_secret { "***" } else { value }.to_owned(),
            source,
            cure,
        });
    }

    fn finish(self, machine: Machine) -> Result<Config, ConfigError> {
        if !self.problems.is_empty() {
            return Err(ConfigError::Values(self.problems));
        }
        Config::new(self.options, self.sources, self.warnings, machine)
    }
}
