//! Options as they come together from their sources, with all that is wrong with them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use cql_suggest::did_you_mean;
use cql_text::Lookalike;

use crate::aliases;
use crate::cli::Flags;
use crate::config::Config;
use crate::memory::Machine;
use crate::options::{self, OptionSpec, Options, RawValue, TABLE, spec};
use crate::problem::{ConfigError, Problem, Source};
use crate::snitch::{self, RackDc};
use crate::unsupported::{self, Verdict};
use crate::value::Snitch;
use crate::yaml::{self, Node};

/// The place that the file of properties in Cassandra's Docker image says.
const DOCKER_RACKDC: [(&str, &str); 2] = [("dc", "dc1"), ("rack", "rack1")];

#[derive(Default)]
pub(crate) struct Merge {
    pub(crate) options: Options,
    pub(crate) sources: BTreeMap<&'static str, Source>,
    /// The options that the file gives as lists.
    pub(crate) lists: BTreeSet<&'static str>,
    pub(crate) warnings: Vec<String>,
    pub(crate) problems: Vec<Problem>,
    /// Options that ask for something and are ignored, by where they stand.
    ignored: BTreeMap<String, BTreeSet<String>>,
}

impl Merge {
    pub(crate) fn source(&self, name: &str) -> Source {
        self.sources.get(name).cloned().unwrap_or(Source::Default)
    }

    pub(crate) fn file(&mut self, path: &str, entries: Vec<yaml::Entry>) {
        let mut written: BTreeMap<&'static str, String> = BTreeMap::new();
        for entry in entries {
            let source = Source::File {
                path: path.to_owned(),
                line: entry.line,
            };
            let alias = aliases::find(&entry.name);
            let name = alias.map_or(entry.name.as_str(), |alias| alias.option);
            let Some(spec) = spec(name) else {
                self.unsupported(&entry.name, &entry.value, source);
                continue;
            };
            // A name without a value is as good as none.
            if entry.value == Node::Null {
                continue;
            }
            let shown = entry.value.to_string();
            if let Some(other) = written.insert(spec.name, entry.name.clone()) {
                let hint =
                    format!("duplicates {other}, which sets the same option; remove one of them");
                self.problem(&entry.name, &shown, source, hint);
                continue;
            }
            if matches!(entry.value, Node::List(_)) {
                self.lists.insert(spec.name);
            }
            let rewritten = alias.map_or(Ok(None), |alias| alias.rewritten(&entry.value));
            let set = match &rewritten {
                Ok(Some(text)) => self.store(spec, RawValue::Text(text), &source),
                Ok(None) => self.store(spec, RawValue::Node(&entry.value), &source),
                Err(hint) => Err(hint.clone()),
            };
            match set {
                Ok(()) => drop(self.sources.insert(spec.name, source)),
                Err(hint) => self.problem(&entry.name, &shown, source, hint),
            }
        }
    }

    pub(crate) fn environment(&mut self, variables: &[(String, String)]) {
        let ours = variables
            .iter()
            .filter(|(variable, _)| variable.starts_with(crate::PREFIX));
        for (variable, value) in ours {
            let source = Source::Environment {
                variable: variable.clone(),
            };
            let is_named = |spec: &&OptionSpec| {
                spec.names()
                    .any(|name| options::variable(name) == *variable)
            };
            if let Some(spec) = TABLE.iter().find(is_named) {
                // The current name wins over a former one, in whatever order they come.
                let current = spec.variable();
                if *variable == current || variables.iter().all(|(other, _)| *other != current) {
                    self.set(spec, value, source);
                }
            } else if variable.contains("_HOLD") && variable.contains("UPG") {
                // To ignore a misspelled hold would finalize an upgrade, which cannot be undone.
                let hint = "unknown option; did you mean MESSINA_HOLD_UPGRADE?".to_owned();
                self.problem(variable, value, source, hint);
            } else if !["OPTIONS_FILE", "CONFIG"]
                .iter()
                .any(|name| variable.ends_with(name))
            {
                let all: Vec<String> = TABLE.iter().map(OptionSpec::variable).collect();
                let similar = did_you_mean(variable, all.iter().map(String::as_str));
                let suggestion = similar
                    .map(|name| format!("; did you mean {name}?"))
                    .unwrap_or_default();
                self.warnings
                    .push(format!("ignoring {source}: unknown option{suggestion}"));
            }
        }
    }

    pub(crate) fn flags(&mut self, flags: Flags) {
        let source = |name: &str| Source::CommandLine {
            flag: format!("--{}", name.replace('_', "-")),
        };
        for (name, value) in flags.values {
            if let Some(spec) = spec(name) {
                self.set(spec, &value, source(name));
            }
        }
        for (name, value) in flags.unsupported {
            self.unsupported(name, &Node::Text(value), source(name));
        }
    }

    pub(crate) fn set(&mut self, spec: &'static OptionSpec, value: &str, source: Source) {
        match self.store(spec, RawValue::Text(value), &source) {
            Ok(()) => drop(self.sources.insert(spec.name, source)),
            Err(hint) => self.problem(spec.name, value, source, hint),
        }
    }

    /// A value that is merely too large must not keep a node from starting.
    fn store(
        &mut self,
        spec: &OptionSpec,
        given: RawValue<'_>,
        source: &Source,
    ) -> Result<(), String> {
        let Some(cap) = spec.cap_for(given) else {
            return (spec.set)(&mut self.options, given);
        };
        self.warnings.push(format!(
            "{} (from {source}) counts as {cap}, which is its maximum",
            spec.name
        ));
        (spec.set)(&mut self.options, RawValue::Text(&cap.to_string()))
    }

    /// Takes data center and rack from a file of their own, if the snitch says so.
    pub(crate) fn apply_snitch(
        &mut self,
        read_file: &dyn Fn(&Path) -> io::Result<Vec<u8>>,
        folders: &[PathBuf],
    ) {
        let applied = match self.options.endpoint_snitch {
            Snitch::Simple => Ok(()),
            Snitch::GossipingPropertyFile => RackDc::read(read_file, folders)
                .and_then(|file| self.apply_rackdc(file.as_ref(), folders)),
        };
        if let Err(hint) = applied {
            let snitch = self.options.endpoint_snitch.to_string();
            self.problem(
                "endpoint_snitch",
                &snitch,
                self.source("endpoint_snitch"),
                hint,
            );
        }
    }

    fn apply_rackdc(&mut self, file: Option<&RackDc>, folders: &[PathBuf]) -> Result<(), String> {
        // Whoever uses the variables of the image counts on the file that it brings along.
        let sources = ["endpoint_snitch", "dc", "rack"].map(|name| self.source(name));
        let image = sources.into_iter().find(Source::is_docker_variable);
        for (name, in_image) in DOCKER_RACKDC {
            let Some(spec) = spec(name) else {
                unreachable!("{name} is an option");
            };
            let property = file.and_then(|file| Some((file, file.properties.get(name)?)));
            match (self.source(name), property, &image) {
                (Source::Default, Some((file, property)), _) => {
                    self.set(spec, &property.value, file.source(property));
                }
                (Source::Default, None, Some(image)) => self.set(spec, in_image, image.clone()),
                (_, _, Some(_)) => {}
                (source, Some((file, _)), None) => {
                    let value = (spec.get)(&self.options);
                    let hint = format!("also set in {}; remove it here", file.path);
                    self.problem(name, &value, source, hint);
                }
                (_, None, None) => return Err(snitch::missing(file, name, folders)),
            }
        }
        let Some(file) = file else {
            return Ok(());
        };
        for (name, property) in &file.properties {
            let is_satisfied = matches!(name.as_str(), "dc" | "rack")
                || name == "prefer_local" && property.value.eq_ignore_ascii_case("false");
            if !is_satisfied {
                self.ignore(name, file.source(property));
            }
        }
        Ok(())
    }

    /// Which engines there are is known to the program only.
    pub(crate) fn check_engine(&mut self, engines: &[&str]) {
        let engine = self.options.backend.clone();
        if !engines.contains(&engine.as_str()) {
            let source = self.sources.get("backend").cloned();
            let hint = format!("expected {}", engines.join(" or "));
            self.problem("backend", &engine, source.unwrap_or(Source::Default), hint);
        }
    }

    pub(crate) fn unsupported(&mut self, name: &str, value: &Node, source: Source) {
        match unsupported::classify(name, value) {
            Verdict::Satisfied => {}
            Verdict::Ignored => self.ignore(name, source),
            Verdict::Rejected { hint } => self.problem(name, &value.to_string(), source, hint),
            Verdict::Unknown { similar } => {
                let suggestion = similar
                    .map(|name| format!("; did you mean `{name}`?"))
                    .unwrap_or_default();
                self.problem(
                    name,
                    &value.to_string(),
                    source,
                    format!("unknown option{suggestion}"),
                );
            }
        }
    }

    fn ignore(&mut self, name: &str, source: Source) {
        let place = match source {
            Source::File { path, .. } => path,
            Source::CommandLine { .. } => "the command line".to_owned(),
            other => other.to_string(),
        };
        self.ignored
            .entry(place)
            .or_default()
            .insert(name.to_owned());
    }

    pub(crate) fn problem(&mut self, name: &str, value: &str, source: Source, mut hint: String) {
        // What cannot be seen in the message may be the whole mistake.
        let found = Lookalike::first_in(name).or(Lookalike::first_in(value));
        if let Some(found) = found.filter(|_| !hint.contains("(U+")) {
            hint = format!("{hint}; it contains {found}");
        }
        // The name of a secret may be misspelled, or be the one that another program uses.
        let is_secret = ["pas", "pw", "secret", "ldap_bind"]
            .iter()
            .any(|mark| name.to_lowercase().contains(mark))
            || ["_password", "PRIVATE KEY", "$2", "$5$", "$6$"]
                .iter()
                .any(|mark| value.contains(mark));
        self.problems.push(Problem {
            name: name.to_owned(),
            value: if is_secret { "***" } else { value }.to_owned(),
            source,
            hint,
        });
    }

    pub(crate) fn finish(mut self, machine: Machine) -> Result<Config, ConfigError> {
        if !self.problems.is_empty() {
            return Err(ConfigError::Values(self.problems));
        }
        if !self.ignored.is_empty() {
            let places = self.ignored.into_iter();
            let places = places.map(|(place, names)| {
                format!("{} (from {place})", Vec::from_iter(names).join(", "))
            });
            self.warnings.push(format!(
                "ignoring unsupported options: {}",
                Vec::from_iter(places).join("; ")
            ));
        }
        Config::new(self.options, self.sources, self.warnings, machine)
    }
}
