//! Data that a released version stored under another reading of the same configuration.
//!
//! Releases up to data format 3 passed texts through numbers and booleans (`rack: 01` was `1`), took a file with CR line
//! ends for empty if it began with a comment, and ignored the `CASSANDRA_*` variables. What they stored is still found
//! and keeps its names, and what is refused for a new node is only a warning for one that has data.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use cql_text::Lookalike;

use crate::merge::Merge;
use crate::options::{Options, TABLE, spec};
use crate::problem::Source;
use crate::value::DataDirectory;
use crate::yaml::{self, Entry};

/// The file that every directory of data or of commit logs has.
const FORMAT_FILE: &str = "FORMAT";

/// A file in the data directory that only the engine `fjall` has.
const FJALL_FILE: &str = "engine/database/version";

/// The default engine of releases up to 0.4.
pub(crate) const RELEASED_ENGINE: &str = "lsm";

/// The options that a node stores among its data.
const STORED: [&str; 4] = [
    "cluster_name",
    "dc",
    "rack",
    "murmur3_partitioner_ignore_msb_bits",
];

/// The entries of an options file as the releases read them.
pub(crate) fn released_entries(file: &[u8], entries: &[Entry]) -> Vec<Entry> {
    if std::str::from_utf8(file).is_ok_and(yaml::is_blank) {
        return Vec::new();
    }
    let retyped = entries.iter().map(|entry| Entry {
        value: entry.value.retyped(),
        ..entry.clone()
    });
    retyped.collect()
}

fn differ_in_one_bit(one: &[u8], other: &[u8]) -> bool {
    let bits = one.iter().zip(other).map(|(a, b)| (a ^ b).count_ones());
    one.len() == other.len() && bits.sum::<u32>() == 1
}

/// Compares two readings of a configuration, and looks at the directories only where they differ.
pub(crate) struct Upgrade<'a> {
    /// The reading of the releases.
    pub(crate) released: Merge,
    pub(crate) read_file: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
    /// The engines that the program has.
    pub(crate) engines: &'a [&'a str],
}

impl Upgrade<'_> {
    /// Makes `now` fit the data that is there. Returns what a release may have stored in place of each stored option.
    pub(crate) fn apply(&self, now: &mut Merge) -> BTreeMap<&'static str, Vec<String>> {
        self.find_directories(now);
        self.default_to_stored_engine(now);
        self.keep_engine(now);
        self.check_commas(now);
        self.check_lookalikes(now);
        self.tolerate_docker_variables(now);
        let [was, is] = [&self.released, &*now].map(|merge| &merge.options.auth_superuser_name);
        if let (Some(was), Some(is)) = (was, is)
            && was != is
            && self.has_data(&now.options)
        {
            now.warnings.push(format!(
                "auth_superuser_name is {is:?}, which an earlier version read as {was:?}; a superuser \
                 created by that version keeps the old name: log in with it, and quote it in the options \
                 file"
            ));
        }
        let stored = STORED.into_iter().filter_map(spec).map(|spec| {
            let mut values = vec![(spec.get)(&self.released.options)];
            // Whoever has noticed the other name has put quotes around the right one since.
            if matches!(now.source(spec.name), Source::File { .. }) {
                let plain = yaml::parse_value(&(spec.get)(&now.options));
                values.extend(plain.ok().and_then(|plain| plain.canonical_text()));
            }
            (spec.name, values)
        });
        stored.collect()
    }

    fn is_in_use(&self, directory: &Path) -> bool {
        // One that may not be read is not known to be free; opening it will say why.
        (self.read_file)(&directory.join(FORMAT_FILE)).map_or_else(
            |error| error.kind() == io::ErrorKind::PermissionDenied,
            |_| true,
        )
    }

    fn has_data(&self, options: &Options) -> bool {
        self.is_in_use(&options.data_directory())
    }

    fn find_directories(&self, now: &mut Merge) {
        let was = &self.released.options;
        let data = (was.data_directory(), now.options.data_directory());
        let logs = (was.commitlog_directory(), now.options.commitlog_directory());
        let (old, new) = if data.0 == data.1 { &logs } else { &data };
        if old == new || !self.has_data(was) || !self.is_in_use(old) {
            return;
        }
        let (old_shown, new_shown) = (old.display(), new.display());
        if self.is_in_use(new) {
            return now.warnings.push(format!(
                "using {new_shown}; an earlier version read this configuration as {old_shown}, which also contains data"
            ));
        }
        now.warnings.push(format!(
            "an earlier version read this configuration as {old_shown}, not {new_shown}; using the \
             existing data there: write data_file_directories: [{:?}] and commitlog_directory: {:?}, or \
             stop the node and move the directories",
            data.0, logs.0
        ));
        now.options.workdir.clone_from(&was.workdir);
        now.options
            .data_file_directories
            .clone_from(&was.data_file_directories);
        now.options
            .commitlog_directory
            .clone_from(&was.commitlog_directory);
        for option in ["workdir", "data_file_directories", "commitlog_directory"] {
            now.sources.insert(option, self.released.source(option));
        }
    }

    /// The engine that the data directory names. Opening it reports a file that makes no sense.
    fn stored_engine(&self, options: &Options) -> Option<String> {
        let data = options.data_directory();
        let format = (self.read_file)(&data.join(FORMAT_FILE)).ok()?;
        let engine = self.engine_in(&format, &data);
        let is_known = |name: &String| self.engines.contains(&name.as_str());
        if engine.as_ref().is_some_and(is_known) {
            return engine;
        }
        // The start corrects a flipped bit from the copy of the file, but it needs the engine first.
        match (self.read_file)(&options.commitlog_directory().join(FORMAT_FILE)) {
            Ok(copy) if differ_in_one_bit(&format, &copy) => self.engine_in(&copy, &data),
            _ => engine,
        }
    }

    /// The engine that a format file names for a data directory.
    fn engine_in(&self, format: &[u8], data: &Path) -> Option<String> {
        let format = std::str::from_utf8(format).ok()?;
        // Before the third format there was one engine on disk, the default. One bit can make a later version 2.
        if format == "messina data 1\n"
            || format.starts_with("messina data 2\n")
                && format.ends_with("engine fjall\n")
                && (self.read_file)(&data.join(FJALL_FILE)).is_err()
        {
            return Some(RELEASED_ENGINE.to_owned());
        }
        Some(format.lines().last()?.strip_prefix("engine ")?.to_owned())
    }

    fn default_to_stored_engine(&self, now: &mut Merge) {
        // An engine that persists nothing must be asked for each time.
        if now.source("backend") == Source::Default
            && let Some(stored) = self
                .stored_engine(&now.options)
                .filter(|name| name != "memory")
        {
            now.options.backend = stored;
        }
    }

    fn keep_engine(&self, now: &mut Merge) {
        let was = match self.released.source("backend") {
            Source::Default => RELEASED_ENGINE,
            _ => &self.released.options.backend,
        };
        if was != now.options.backend && self.stored_engine(&now.options).as_deref() == Some(was) {
            now.warnings.push(format!(
                "backend is {} (from {}), which an earlier version ignored; the existing data requires \
                 {was}: write backend: {was}",
                now.options.backend,
                now.source("backend")
            ));
            was.clone_into(&mut now.options.backend);
            now.sources
                .insert("backend", self.released.source("backend"));
        }
    }

    /// A node that has data may have run with a `CASSANDRA_*` value that cannot be honoured.
    fn tolerate_docker_variables(&self, now: &mut Merge) {
        if now.problems.is_empty() || !self.has_data(&now.options) {
            return;
        }
        let ignored = now
            .problems
            .extract_if(.., |one| one.source.is_docker_variable());
        let warnings = ignored.map(|one| format!("ignored, because the node has data: {one}"));
        now.warnings.extend(warnings);
    }

    /// `a,b` means two directories, and the releases made one of that name.
    fn check_commas(&self, now: &mut Merge) {
        const OPTION: &str = "data_file_directories";
        let Some(DataDirectory(path)) = &now.options.data_file_directories else {
            return;
        };
        let (path, source) = (path.display().to_string(), now.source(OPTION));
        let count = path.split(',').count();
        if count == 1 {
            return;
        }
        let is_listed = now.lists.contains(OPTION) && matches!(source, Source::File { .. });
        let one = format!("{OPTION} (from {source}) is one directory with a comma in its name");
        match (is_listed, self.has_data(&now.options)) {
            (true, true) => {}
            (true, false) => now.warnings.push(format!("{one}, {path}; several are not supported")),
            (false, true) => now.warnings.push(format!(
                "{one}, because an earlier version stored its data there: write {OPTION}: [{path:?}] in the options file"
            )),
            (false, false) => {
                let hint = format!("one directory is supported, not {count}");
                now.problem(OPTION, &path, source, hint);
            }
        }
    }

    /// Typographic quotes and invisible characters would become part of a name or a path, for good.
    fn check_lookalikes(&self, now: &mut Merge) {
        for spec in TABLE {
            let source = now.source(spec.name);
            if !matches!(source, Source::File { .. }) {
                continue;
            }
            let shown = (spec.get)(&now.options);
            let value = match &now.options.auth_superuser_salted_password {
                Some(secret) if spec.name == "auth_superuser_salted_password" => &secret.0,
                _ => &shown,
            };
            // Dashes, apostrophes and full-width letters have their place inside of names.
            let is_suspect = |(at, found): &(usize, Lookalike)| match found.plain {
                None | Some(' ') => true,
                Some('"' | '\'') => {
                    *at == 0 || spec.kind != "TEXT" && found.character != '\u{2019}'
                }
                Some(_) => false,
            };
            let found = value
                .char_indices()
                .filter_map(|(at, c)| Some((at, Lookalike::of(c)?)));
            let Some((_, found)) = found.into_iter().find(is_suspect) else {
                continue;
            };
            if self.has_data(&now.options) {
                now.warnings.push(format!(
                    "{} (from {source}) contains {found}; accepted only because the node already has data",
                    spec.name
                ));
            } else {
                let hint =
                    format!("contains {found}; if this is intended, pass the value as a flag");
                now.problem(spec.name, &shown, source, hint);
            }
        }
    }
}
