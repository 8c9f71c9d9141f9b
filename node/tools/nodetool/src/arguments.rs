//! Reads the arguments of a command.

use clap::{Arg, ArgAction, ArgMatches};

use crate::client::escaped;

/// An argument; empty if the command has none of that name, or it was not given.
pub(crate) fn text<'m>(matches: &'m ArgMatches, name: &str) -> &'m str {
    matches
        .try_get_one::<String>(name)
        .ok()
        .flatten()
        .map_or("", String::as_str)
}

/// The values of an argument, as one parameter of a request.
pub(crate) fn list_of(given: &ArgMatches, name: &str) -> String {
    let values = given.get_many::<String>(name).into_iter().flatten();
    Vec::from_iter(values.map(|value| escaped(value))).join(",")
}

pub(crate) fn flag(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .action(ArgAction::SetTrue)
        .help(help)
}
