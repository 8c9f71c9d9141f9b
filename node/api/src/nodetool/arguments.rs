//! Reads the arguments of a command.

use clap::ArgMatches;

/// An argument; empty if the command has none of that name, or it was not given.
pub(super) fn text<'m>(matches: &'m ArgMatches, name: &str) -> &'m str {
    matches
        .try_get_one::<String>(name)
        .ok()
        .flatten()
        .map_or("", String::as_str)
}
