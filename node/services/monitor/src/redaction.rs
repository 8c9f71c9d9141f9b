//! Log events as a bug report may show them: without keys, values and secrets.
//!
//! A message is a constant of the program, unless its file is listed here; `tests/tidy` finds those that should be.
//! Of the fields, only figures and the listed names keep their values.

use std::fmt::{self, Write as _};

use tracing::Event;
use tracing::field::{Field, Visit};

/// Stands for what is left out.
pub(crate) const REDACTED: &str = "<redacted>";

const BYTES_MAX: usize = 1 << 10;

/// Files with a message that is another library's text, or an error.
const FOREIGN_MESSAGES: [&str; 2] = [
    "node/consensus/raft/src/logger.rs",
    "node/server/src/process.rs",
];

/// Files with a message that ends in a colon and a cause.
const MESSAGES_WITH_CAUSES: [&str; 8] = [
    "node/base/env/src/fail_stop.rs",
    "node/metadata/group0/src/task.rs",
    "node/metadata/group0/src/topology_coordinator.rs",
    "node/services/membership/src/decommission.rs",
    "node/requests/query/src/inbound.rs",
    "node/server/src/config_reload.rs",
    "node/server/src/log.rs",
    "node/server/src/run.rs",
];

/// Fields that hold the name or id of a node, table, file or part of the program.
const NAMES: [&str; 25] = [
    "address",
    "blocked_by",
    "directory",
    "engine",
    "file",
    "founder",
    "from",
    "group",
    "index",
    "keyspace",
    "leader",
    "location",
    "log",
    "member",
    "node",
    "nodes",
    "option",
    "path",
    "peer",
    "point",
    "space",
    "store",
    "table",
    "view",
    "worker",
];

/// A sentence up to its first colon or quotation. A cause follows a colon, and an error may quote a key or a value.
pub(crate) fn without_cause(text: &str) -> String {
    let ends = [text.find(": ").map(|at| at + 2), text.find('"')];
    match ends.into_iter().flatten().min().map(|at| text.split_at(at)) {
        Some((sentence, cause)) => format!("{sentence}{}", redacted(cause)),
        None => text.to_owned(),
    }
}

/// Only the number of an error of the operating system is kept.
fn redacted(text: &str) -> String {
    let after = text.rsplit_once("(os error ").map(|(_, after)| after);
    match after.and_then(|after| after.split_once(')')?.0.parse::<u8>().ok()) {
        Some(number) => format!("{REDACTED} (os error {number})"),
        None => REDACTED.to_owned(),
    }
}

/// The message of an event, and its fields.
pub(crate) fn redact(event: &Event<'_>) -> String {
    let module = event.metadata().module_path().unwrap_or_default();
    let mut visitor = Redactor {
        is_ours: module.starts_with("node_") || module.starts_with("messina"),
        file: event.metadata().file().unwrap_or_default(),
        text: String::new(),
    };
    event.record(&mut visitor);
    let mut text = visitor.text;
    text.truncate(text.floor_char_boundary(BYTES_MAX));
    text.shrink_to_fit();
    text
}

struct Redactor {
    file: &'static str,
    /// Whether the event comes from one of our crates, and not from a library.
    is_ours: bool,
    text: String,
}

impl Redactor {
    /// A crate that is built from its package has other folders above `src`, so those do not count.
    fn is_in(&self, files: &[&str]) -> bool {
        let in_crate = |path: &str| path.rsplit_once("src/").map(|(_, rest)| rest.to_owned());
        files
            .iter()
            .any(|file| in_crate(file) == in_crate(self.file))
    }

    fn figure(&mut self, field: &Field, value: impl fmt::Display) {
        // The token of a short key gives that key away.
        _ = match field.name() {
            name if name.contains("token") => write!(self.text, " {name}={REDACTED}"),
            name => write!(self.text, " {name}={value}"),
        };
    }
}

impl Visit for Redactor {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let value = format!("{value:?}");
        self.text += &match field.name() {
            "message" if !self.is_ours || self.is_in(&FOREIGN_MESSAGES) => redacted(&value),
            "message" if self.is_in(&MESSAGES_WITH_CAUSES) => without_cause(&value),
            "message" => value,
            name if NAMES.contains(&name) => format!(" {name}={value}"),
            name => format!(" {name}={}", redacted(&value)),
        };
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.figure(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.figure(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.figure(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.figure(field, value);
    }
}
