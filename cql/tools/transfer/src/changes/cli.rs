//! The command line of `messina changes`.

use std::path::PathBuf;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use cql_client::{Address, KafkaOptions, Options, SaslMechanism};
use jiff::Timestamp;
use scylla::statement::Consistency;

use crate::error::Error;
use crate::fault;
use crate::feed::position::Position;
use crate::statement::qualified_name;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Debezium,
}

const FORMATS: [(&str, Format); 2] = [("json", Format::Json), ("debezium", Format::Debezium)];

/// An image without which the command delivers no change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Required {
    Preimage,
    FullPreimage,
    Postimage,
}

const IMAGES: [(&str, Required); 3] = [
    ("preimage", Required::Preimage),
    ("full-preimage", Required::FullPreimage),
    ("postimage", Required::Postimage),
];
const LEVELS: [(&str, Consistency); 3] = [
    ("QUORUM", Consistency::Quorum),
    ("LOCAL_QUORUM", Consistency::LocalQuorum),
    ("ALL", Consistency::All),
];
const MECHANISMS: [(&str, SaslMechanism); 3] = [
    ("SCRAM-SHA-512", SaslMechanism::ScramSha512),
    ("SCRAM-SHA-256", SaslMechanism::ScramSha256),
    ("PLAIN", SaslMechanism::Plain),
];
const KAFKA_PORT: u16 = 9092;
/// What stands for the name of a table in that of a topic, which can have no braces.
const TABLE: &str = "{table}";

fn flag(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).value_name(value).help(help)
}

fn switch(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .action(ArgAction::SetTrue)
        .help(help)
}

/// The first choice is the default.
fn one_of<T>(flag: Arg, choices: &[(&'static str, T)]) -> Arg {
    let names = Vec::from_iter(choices.iter().map(|(name, _)| *name));
    flag.default_value(names.first().copied())
        .value_parser(names)
        .ignore_case(true)
}

fn chosen<T: Copy>(matches: &ArgMatches, id: &str, choices: &[(&str, T)]) -> T {
    let given: &String = matches.get_one(id).expect("it has a default");
    let choice = choices
        .iter()
        .find(|(name, _)| given.eq_ignore_ascii_case(name));
    choice.expect("clap checks it").1
}

/// Where the first run begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Now,
    After(Position),
    /// In microseconds.
    Time(i64),
}

fn start(text: &str) -> Result<Start, &'static str> {
    // The offset of a time may follow a space, as in `messina restore --at`.
    let time = text.replace(" +", "+").replace(" -", "-").parse();
    match (text, time.map(Timestamp::as_microsecond)) {
        ("now", _) => Ok(Start::Now),
        ("start", _) => Ok(Start::After(Position::default())),
        (_, Ok(micros)) => Ok(Start::Time(micros)),
        _ => text.to_owned().try_into().map(Start::After).map_err(|_| {
            "write now, start, the position of a line, or a time with its zone, as in 2027-03-01T14:04:00Z"
        }),
    }
}

/// The command line of `messina changes`.
#[must_use]
pub fn command() -> Command {
    let table = Arg::new("table")
        .value_name("KEYSPACE[.TABLE]")
        .required(true)
        .value_parser(qualified_name);
    Command::new("changes")
        .bin_name("messina changes")
        .about("Print the changes of a table or keyspace as JSON lines, or send them to Kafka")
        .after_help("Exit status: 0 once caught up, 1 on a failure or a gap, 2 on a usage error.")
        .args([
            table.help("A table with CDC enabled, or a keyspace for all such tables"),
            flag(
                "exclude",
                "TABLES",
                "Tables of the keyspace to leave out, between commas",
            )
            .action(ArgAction::Append)
            .value_delimiter(',')
            .value_parser(qualified_name),
            flag(
                "state",
                "FILE",
                "Save the position in this file, and resume from it",
            )
            .value_parser(value_parser!(PathBuf)),
            flag(
                "from",
                "WHERE",
                "Begin at now, at the start of the log, at a time, or after a position",
            )
            .value_parser(start)
            .default_value("now"),
            switch("snapshot", "Begin with all rows of each table").conflicts_with("from"),
            switch("until-caught-up", "Exit after the changes made so far"),
            one_of(flag("format", "FORMAT", "The shape of a change"), &FORMATS),
            flag(
                "require",
                "IMAGES",
                "Fail at a change that was logged without these, between commas",
            )
            .action(ArgAction::Append)
            .value_delimiter(',')
            .value_parser(IMAGES.map(|(name, _)| name)),
            switch(
                "heartbeats",
                "Also print the position while nothing changes",
            )
            .conflicts_with("kafka"),
            one_of(
                flag("consistency", "LEVEL", "The consistency level"),
                &LEVELS,
            ),
            flag("page-size", "ROWS", "Rows to read with one request")
                .value_parser(value_parser!(i32).range(1..=100_000))
                .default_value("1000"),
            fault::retry_timeout(),
        ])
        .args(cql_client::args())
        .args(kafka_args())
}

fn kafka_args() -> impl Iterator<Item = Arg> {
    let own = [
        flag(
            "kafka-topic",
            "NAME",
            "A topic that exists [default: {keyspace}.{table}]",
        ),
        one_of(
            flag("kafka-sasl", "MECHANISM", "How to log in"),
            &MECHANISMS,
        ),
    ];
    let adapt = |arg: Arg| match arg.get_id().as_str() {
        "kafka" => arg
            .value_delimiter(',')
            .help("Send to these brokers, between commas, in place of printing"),
        "kafka-port" => arg.help("Their port, unless a host has one [default: 9092]"),
        "kafka-username" => arg.value_name("USER").help("The user to log in as"),
        _ => arg,
    };
    let all = cql_client::prefixed_args("kafka").into_iter().chain(own);
    all.filter(|arg| arg.get_id() != "kafka-token-file")
        .map(move |arg| adapt(arg).help_heading("Kafka"))
}

pub(super) struct Settings {
    pub(super) keyspace: String,
    /// `None` for all tables of the keyspace.
    pub(super) table: Option<String>,
    pub(super) excluded: Vec<String>,
    pub(super) state: Option<PathBuf>,
    pub(super) from: Start,
    pub(super) has_snapshot: bool,
    pub(super) has_heartbeats: bool,
    pub(super) ends_when_caught_up: bool,
    pub(super) format: Format,
    pub(super) required: Vec<Required>,
    pub(super) consistency: Consistency,
    pub(super) page_rows: i32,
    pub(super) retry_timeout: Duration,
    /// Its topic may hold [`TABLE`].
    kafka: Option<KafkaOptions>,
}

impl Settings {
    pub(super) fn new(matches: &ArgMatches) -> Result<Self, Error> {
        let (keyspace, table): (String, Option<String>) =
            matches.get_one("table").cloned().expect("it is required");
        let (format, has_heartbeats) = (
            chosen(matches, "format", &FORMATS),
            matches.get_flag("heartbeats"),
        );
        if has_heartbeats && format != Format::Json {
            return Err("--heartbeats needs --format json".into());
        }
        let from: &Start = matches.get_one("from").expect("it has a default");
        if table.is_none() && matches!(from, Start::After(position) if !position.0.is_empty()) {
            return Err("a position belongs to one table; for a keyspace, give --from a time, or use --state".into());
        }
        let mut kafka = kafka(matches, format!("{keyspace}.{TABLE}"))?;
        if let Some(KafkaOptions { topic, .. }) = &mut kafka {
            *topic = topic.replace("{keyspace}", &keyspace);
            if let Some(table) = &table {
                *topic = topic.replace(TABLE, table);
            } else if format == Format::Debezium && !topic.contains(TABLE) {
                return Err(format!("the keys of different tables would replace each other in one topic; write {TABLE} in --kafka-topic").into());
            }
        }
        Ok(Self {
            kafka,
            excluded: excluded(matches, &keyspace, table.is_some())?,
            keyspace,
            table,
            state: matches.get_one("state").cloned(),
            from: from.clone(),
            has_snapshot: matches.get_flag("snapshot"),
            has_heartbeats,
            ends_when_caught_up: matches.get_flag("until-caught-up"),
            format,
            required: required(matches),
            consistency: chosen(matches, "consistency", &LEVELS),
            page_rows: *matches.get_one("page-size").expect("it has a default"),
            retry_timeout: fault::retry_timeout_of(matches),
        })
    }

    /// How to reach the topic of a table, unless changes are printed.
    pub(super) fn kafka_of(&self, table: &str) -> Option<KafkaOptions> {
        let mut options = self.kafka.clone()?;
        options.topic = options.topic.replace(TABLE, table);
        Some(options)
    }
}

fn required(matches: &ArgMatches) -> Vec<Required> {
    let given = matches.get_many::<String>("require").into_iter().flatten();
    let images = given.filter_map(|given| IMAGES.iter().find(|(name, _)| given == name));
    images.map(|(_, image)| *image).collect()
}

fn excluded(matches: &ArgMatches, keyspace: &str, has_table: bool) -> Result<Vec<String>, Error> {
    let names = matches.get_many::<(String, Option<String>)>("exclude");
    let names = names.into_iter().flatten().map(|name| match name {
        _ if has_table => Err("--exclude needs a keyspace in place of a table".into()),
        (table, None) => Ok(table.clone()),
        (own, Some(table)) if own == keyspace => Ok(table.clone()),
        (own, Some(table)) => {
            Err(format!("--exclude {own}.{table} is not in the keyspace {keyspace}").into())
        }
    });
    names.collect()
}

fn kafka(matches: &ArgMatches, default_topic: String) -> Result<Option<KafkaOptions>, Error> {
    // Variables may be set for another run, so clap's `requires` would be too strict.
    let is_given = |id: &str| matches.value_source(id) == Some(ValueSource::CommandLine);
    let Some(brokers) = matches.get_many::<Address>("kafka") else {
        let stray = kafka_args().find(|arg| is_given(arg.get_id().as_str()));
        return stray.map_or(Ok(None), |arg| {
            Err(format!("--{} needs --kafka", arg.get_id()).into())
        });
    };
    let mut options =
        Options::from_prefixed_matches(matches, "kafka").map_err(|e| e.to_string())?;
    if is_given("kafka-sasl") && options.login.is_none() {
        return Err("--kafka-sasl needs --kafka-username".into());
    }
    let brokers = brokers.map(|broker| {
        options.port = matches.get_one("kafka-port").copied().unwrap_or(KAFKA_PORT);
        options.set_address(broker);
        options.address()
    });
    Ok(Some(KafkaOptions {
        brokers: brokers.collect(),
        topic: matches
            .get_one("kafka-topic")
            .cloned()
            .unwrap_or(default_topic),
        login: options.login,
        mechanism: chosen(matches, "kafka-sasl", &MECHANISMS),
        tls: options.tls,
        connect_timeout: options.connect_timeout,
        request_timeout: options.request_timeout,
    }))
}
