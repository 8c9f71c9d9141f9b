//! `docs/reference/options.md`, made from the table.

use std::fmt::Write;

use crate::aliases::ALIASES;
use crate::docker;
use crate::options::{Live, TABLE};

/// The page on options, in Markdown, one sentence a line.
#[must_use]
pub fn options_markdown() -> String {
    let mut page = String::from(
        "# Options\n\
         \n\
         Generated from `node/base/config/src/options.rs`; do not edit.\n\
         \n\
         Set an option with a flag, an environment variable, or a `name: value` line in the YAML file given with `--options-file`.\n\
         Precedence, highest first: flag, `MESSINA_` variable, [`CASSANDRA_` variable](../operations/running.md#variables-of-cassandras-docker-image), options file, default.\n\
         \n\
         - An empty variable counts as unset.\n\
         - Names and paths are taken literally, with or without quotes: `rack: 01` is `01`.\n\
         - The file can be UTF-8, UTF-16 or UTF-32, with any line endings.\n\
         - ScyllaDB and Cassandra files are accepted, with the names and units of Cassandra 3.x to 5.0. One warning lists the unsupported options that are ignored.\n\
         - A *live* option can be changed on a running node: edit the file and send SIGHUP, call `POST /v2/config/<option>?value=<value>`, or UPDATE `system.config`. The change applies from the next request. Other options need a restart.\n",
    );
    let mut section = "";
    for spec in TABLE {
        if spec.section != section {
            section = spec.section;
            // Writing to a string cannot fail.
            _ = write!(page, "\n## {section}\n");
        }
        _ = write!(page, "\n### `{}`\n\n", spec.name);
        for line in spec.doc.lines() {
            _ = writeln!(page, "{}", linked(line.trim()));
        }
        let default = spec.default_doc();
        let live = match spec.live {
            Live::Yes => "; live",
            Live::AtStart => "",
        };
        let range = spec
            .range
            .as_ref()
            .map(|range| format!("; range {} to {}", range.start(), range.end()));
        _ = write!(
            page,
            "\nDefault: {default}{}{live}; `--{} {}`, `{}`.\n",
            range.unwrap_or_default(),
            spec.flag(),
            spec.kind,
            spec.variable()
        );
        if spec.is_capped {
            _ = writeln!(
                page,
                "A larger value in a flag, a variable or the file counts as the maximum, with a warning."
            );
        }
        if docker::OPTIONS.contains(&spec.name) {
            _ = writeln!(page, "Also `{}`.", docker::variable(spec.name));
        }
        for former in spec.former_names() {
            _ = writeln!(
                page,
                "Formerly `{former}`, which still works as a flag, a variable, in the file and in `system.config`."
            );
        }
        for alias in ALIASES.iter().filter(|alias| alias.option == spec.name) {
            _ = writeln!(page, "The options file also accepts `{}`.", alias.example);
        }
    }
    page
}

/// Turns a pointer to a page, which `--help` prints as a path, into a link from `docs/reference/`.
fn linked(line: &str) -> String {
    let page = line.strip_prefix("See `docs/");
    match page.and_then(|page| page.strip_suffix("`.")) {
        Some(page) => format!("See [docs/{page}](../{page})."),
        None => line.to_owned(),
    }
}
