//! Commands that the shell's caller adds, as `messina demo` does.

use std::pin::Pin;
use std::sync::OnceLock;

use crate::scan::code;

/// A process has one shell, so splitting, completion, highlighting and help all find the commands here.
static COMMANDS: OnceLock<&'static [AddedCommand]> = OnceLock::new();

/// A command that ends with its line, as the shell's own do.
pub struct AddedCommand {
    /// One word in upper case, with which no statement begins.
    pub name: &'static str,
    /// How it is written.
    pub usage: &'static str,
    /// Its line in `HELP`, without a full stop.
    pub purpose: &'static str,
    /// The words that may follow the name.
    pub words: &'static [&'static str],
}

/// What an added command prints, or why it failed. Ctrl-C drops it.
pub type Reply = Pin<Box<dyn Future<Output = Result<String, String>>>>;

/// What a caller adds to the shell.
pub struct Extension {
    pub commands: &'static [AddedCommand],
    /// Runs one of the commands, given as its words in upper case, with the name first.
    pub run: Box<dyn Fn(Vec<String>) -> Reply>,
    /// The shell goes on with the first of these that answers when its own node is down. All have the same port.
    pub hosts: Vec<String>,
    /// The REST port of those nodes, for the commands that the shell suggests.
    pub rest_port: u16,
}

pub(crate) fn register(extension: &Extension) {
    COMMANDS.get_or_init(|| extension.commands);
}

pub(crate) fn commands() -> &'static [AddedCommand] {
    COMMANDS.get().copied().unwrap_or_default()
}

/// The words of an added command; `None` for any other text.
pub(crate) fn words(text: &str) -> Option<Vec<String>> {
    let first = code(text).next()?;
    let is_added = commands().iter().any(|command| first.is(command.name));
    let words = code(text).filter(|token| !token.is(";"));
    is_added.then(|| words.map(|word| word.text.to_ascii_uppercase()).collect())
}
