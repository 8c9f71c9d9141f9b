//! The arguments that several commands have, and how their values are read.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Arg, ArgAction, ArgMatches};
use encryption::MasterKeys;
use node_env::{KeySource, RealFiles};
use node_repository::Location;

use crate::location::Target;

pub(crate) fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .value_name(value)
        .value_parser(NonEmptyStringValueParser::new())
        .help(help)
}

pub(crate) fn flag(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .action(ArgAction::SetTrue)
        .help(help)
}

pub(crate) fn location() -> Arg {
    Arg::new("location")
        .value_name("LOCATION")
        .value_parser(NonEmptyStringValueParser::new())
        .help("A directory, or s3://BUCKET/PREFIX")
}

pub(crate) fn id() -> Arg {
    option(
        "id",
        "ID",
        "A backup, as `messina backup list` prints it; default: the newest",
    )
}

pub(crate) fn text<'m>(given: &'m ArgMatches, name: &str) -> Option<&'m str> {
    given.get_one::<String>(name).map(String::as_str)
}

pub(crate) fn number(given: &ArgMatches, name: &str) -> u32 {
    let Some(number) = given.get_one(name) else {
        unreachable!("--{name} is required or has a default")
    };
    *number
}

fn keys(given: &ArgMatches) -> Result<Option<MasterKeys>, String> {
    let (file, command) = (text(given, "key-file"), text(given, "key-command"));
    if file.is_some() && command.is_some() {
        return Err("give either --key-file or --key-command".to_owned());
    }
    if file.is_some_and(|path| path.starts_with("/dev/fd/") || path == "/dev/stdin") {
        return Err(
            "--key-file cannot read a pipe; give the command that prints the keys as --key-command"
                .to_owned(),
        );
    }
    let source = KeySource::of(file.map(PathBuf::from), command.map(str::to_owned));
    let keys = source.map(|source| source.read_keys(&RealFiles));
    keys.transpose().map_err(|error| error.to_string())
}

pub(crate) fn target(given: &ArgMatches) -> Result<Target, String> {
    target_at(given, text(given, "location").unwrap_or_default())
}

pub(crate) fn target_at(given: &ArgMatches, url: &str) -> Result<Target, String> {
    Ok(Target {
        location: Location {
            url: url.to_owned(),
            endpoint: text(given, "endpoint").map(str::to_owned),
            is_virtual_hosted: given.get_flag("virtual-hosted"),
            region: text(given, "region").map(str::to_owned),
        },
        uses_instance_credentials: given.get_flag("instance-credentials"),
        keys: keys(given)?,
    })
}
