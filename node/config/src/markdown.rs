//! `docs/reference/options.md`, made from the table.

use std::fmt::Write;

use crate::docker;
use crate::options::{Live, TABLE};
use crate::spelling::SPELLINGS;

/// The page on options, in Markdown, one sentence a line.
#[must_use]
pub fn options_markdown() -> String {
    let mut page = String::from(
        "# Options\n\
         \n\
         Made from the table in `node/config/src/options.rs`; a test compares them.\n\
         An option is a line `name: value` in the file given with `--options-file`, a flag, and an environment variable.\n\
         A flag wins over a `MESSINA_` variable, which wins over a [`CASSANDRA_` variable](operations.md#variables-of-cassandras-docker-image), which wins over the file, which wins over the default.\n\
         An empty variable counts as unset.\n\
         Names and paths count as they are written, with or without quotes: `rack: 01` is `01`.\n\
         The file may be UTF-8, UTF-16 or UTF-32, with any line ends.\n\
         Files of ScyllaDB and of Cassandra are understood, in the names and units of 3.x to 5.0; one warning names the options that ask for something and are not served.\n\
         A *live* option of a running node changes when its file was edited and the node gets SIGHUP, by `POST /v2/config/<option>?value=<value>`, or by an UPDATE of `system.config`; it counts for the next request. The others count at the next start.\n",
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
            _ = writeln!(page, "{}", line.trim());
        }
        let default = match spec.default_text() {
            text if text.is_empty() => "see above".to_owned(),
            text => format!("`{text}`"),
        };
        let live = match spec.live {
            Live::Yes => ", live",
            Live::AtStart => "",
        };
        let range = spec
            .range
            .as_ref()
            .map(|range| format!(", {} to {}", range.start(), range.end()));
        _ = write!(
            page,
            "\nDefault {default}{}{live}; `--{} {}`, `{}`.\n",
            range.unwrap_or_default(),
            spec.flag(),
            spec.kind,
            spec.variable()
        );
        if docker::OPTIONS.contains(&spec.name) {
            _ = writeln!(page, "Also `{}`.", docker::variable(spec.name));
        }
        for spelling in SPELLINGS
            .iter()
            .filter(|spelling| spelling.option == spec.name)
        {
            _ = writeln!(page, "A file may also say `{}`.", spelling.example);
        }
    }
    page
}
