//! What scripts for Cassandra's nodetool pass, and Messina has no use for: flags that tune the JVM or its threads, and the JMX port.
//!
//! A flag belongs here only if the command does what was asked without it. All other unknown flags stay errors.

use std::ffi::OsString;
use std::time::Duration;

use clap::{Arg, ArgAction, Command, value_parser};
use tokio::net::TcpStream;
use tokio::time::timeout;

const JMX_PORT: u16 = 7199;
const REST_PORT: u16 = 10_000;

/// A firewall may drop a connection to the JMX port without an answer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The commands that take a number of threads as `-j`, and its long name.
const THREADS: [(&str, &str); 3] = [
    ("cleanup", "jobs"),
    ("scrub", "jobs"),
    ("repair", "job-threads"),
];

/// A command, and the short and the long form of a switch.
const SWITCHES: [(&str, &str, &str); 14] = [
    // These choose how a repair is scheduled, and not what it repairs.
    ("repair", "-seq", "sequential"),
    ("repair", "-par", "parallel"),
    ("repair", "-dcpar", "dc-parallel"),
    ("repair", "-os", "optimise-streams"),
    // These ask for what the command does anyway, or allow it to do less.
    ("repair", "-inc", "incremental"),
    ("repair", "-iuk", "ignore-unreplicated-keyspaces"),
    ("repair", "-skip-paxos", "skip-paxos"),
    ("scrub", "-ns", "no-snapshot"),
    ("verify", "-e", "extended-verify"),
    ("verify", "-f", "force"),
    ("verify", "-q", "quick"),
    ("disablebinary", "-f", "force"),
    ("netstats", "-H", "human-readable"),
    ("listsnapshots", "-e", "ephemeral"),
];

/// Adds the flags, which the help does not list.
pub(crate) fn with_ignored_flags(nodetool: Command) -> Command {
    let hidden = |name: &'static str| Arg::new(name).hide(true);
    let of_jvm = |name, letter: char| {
        hidden(name)
            .short(letter)
            .action(ArgAction::Append)
            .global(true)
    };
    let mut nodetool = nodetool
        .args([of_jvm("jvm-property", 'D'), of_jvm("jvm-option", 'X')])
        // A script may give both `--ssl` and the property for it.
        .mut_arg("ssl", |ssl| ssl.overrides_with("ssl"));
    for (name, long) in THREADS {
        let threads = hidden(long)
            .short('j')
            .long(long)
            .value_parser(value_parser!(u32));
        nodetool = nodetool.mut_subcommand(name, |command| command.arg(threads));
    }
    for (name, _, long) in SWITCHES {
        let switch = hidden(long).long(long).action(ArgAction::SetTrue);
        nodetool = nodetool.mut_subcommand(name, |command| command.arg(switch));
    }
    nodetool
}

/// Spells out the short forms behind their commands, since most would be read as several letters.
pub(crate) fn with_long_switches(arguments: Vec<OsString>) -> Vec<OsString> {
    let mut spelled: Vec<OsString> = Vec::new();
    for argument in arguments {
        let has = |word: &str| spelled.iter().any(|before| before == word);
        let is_value = spelled.last().is_some_and(|last| last == "--password") || has("--");
        let switch = SWITCHES
            .into_iter()
            .find(|(command, short, _)| argument == *short && has(command));
        spelled.push(match switch {
            _ if is_value => argument,
            Some((_, _, long)) => format!("--{long}").into(),
            // To ignore this property would send a password in the clear.
            None if argument.eq_ignore_ascii_case("-Dssl.enable=true") => "--ssl".into(),
            None => argument,
        });
    }
    spelled
}

/// The default port of the REST API in place of the JMX port, unless something listens there: that is a node with this `api_port`,
/// or a Cassandra whose commands must not reach the node beside it.
pub(crate) async fn rest_port(host: &str, port: u16) -> u16 {
    if port != JMX_PORT {
        return port;
    }
    let probe = timeout(PROBE_TIMEOUT, TcpStream::connect((host, port))).await;
    if matches!(probe, Ok(Ok(_))) {
        port
    } else {
        REST_PORT
    }
}
