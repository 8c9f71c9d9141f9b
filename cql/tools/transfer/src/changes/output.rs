//! Where changes go: standard output, or a topic.

use std::cell::OnceCell;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;

use cql_client::{Environment, KafkaError, KafkaOptions, KafkaRecord, KafkaTopic};

use super::cli::{Format, Settings};
use super::{debezium, json, kafka};
use crate::error::{Error, warn};
use crate::fault::Fault;
use crate::feed::change::{Change, Operation};
use crate::table::Table;

/// Standard output, which the readers of all tables share.
pub(super) struct Printer {
    syncs: bool,
    /// A write that failed may have left half a line, so nothing may follow it. Nor may a batch that Kafka has refused
    /// for good be sent again, which would repeat the records that it has taken.
    failure: OnceCell<Error>,
}

impl Printer {
    pub(super) const fn new(settings: &Settings) -> Self {
        Self {
            syncs: settings.state.is_some(),
            failure: OnceCell::new(),
        }
    }

    pub(super) fn print(&self, lines: String) -> Result<(), Fault> {
        if self.failure.get().is_none()
            && let Err(error) = print(&(lines + "\n"), self.syncs)
        {
            self.failure
                .get_or_init(|| format!("cannot write the output: {error}").into());
        }
        let failure = self.failure.get().cloned();
        failure.map(Fault::Permanent).map_or(Ok(()), Err)
    }
}

/// The output of one table.
pub(super) struct Output<'a> {
    environment: &'static dyn Environment,
    settings: &'a Settings,
    printer: &'a Printer,
    /// With its name. `None` after a failure, since partitions may have other leaders then.
    topic: Option<(String, Box<dyn KafkaTopic>)>,
    warnings: Vec<&'static str>,
}

impl<'a> Output<'a> {
    pub(super) async fn open(
        environment: &'static dyn Environment,
        settings: &'a Settings,
        printer: &'a Printer,
        table: &str,
    ) -> Result<Self, Fault> {
        let mut output = Self {
            environment,
            settings,
            printer,
            topic: None,
            warnings: Vec::new(),
        };
        if let Some(options) = settings.kafka_of(table) {
            output.send(options, Vec::new()).await?;
        }
        Ok(output)
    }

    /// Tells of an exception to what Debezium's envelopes promise.
    pub(super) fn warn_once(&mut self, table: &Table, exception: &'static str) {
        if self.settings.format == Format::Debezium && !self.warnings.contains(&exception) {
            self.warnings.push(exception);
            warn(&format!("warning: {}: {exception}", table.quoted()));
        }
    }

    /// Returns when the changes would survive the end of this process.
    pub(super) async fn write(&mut self, table: &Table, changes: &[Change]) -> Result<(), Fault> {
        if changes.is_empty() {
            return Ok(());
        }
        for exception in changes.iter().filter_map(debezium::exception) {
            self.warn_once(table, exception);
        }
        let now = self.environment.wall_micros();
        let lines = Vec::from_iter(changes.iter().map(|change| match self.settings.format {
            Format::Json => json::line(table, change),
            Format::Debezium => debezium::envelope(table, change, now),
        }));
        let Some(options) = self.settings.kafka_of(&table.name) else {
            return self.printer.print(lines.join("\n"));
        };
        let (mut records, is_debezium) = (Vec::new(), self.settings.format == Format::Debezium);
        let key_len = if is_debezium {
            table.key_len()
        } else {
            table.partition_len()
        };
        for (change, line) in changes.iter().zip(lines) {
            let mut push = |value| {
                let key = json::key(table, change, key_len).into_bytes();
                records.push((
                    json::key(table, change, table.partition_len()),
                    KafkaRecord { key, value },
                ));
            };
            push(Some(line.into_bytes()));
            if is_debezium && change.operation == Operation::DeleteRow {
                push(None);
            }
        }
        if let Some(failure) = self.printer.failure.get() {
            return Err(Fault::Permanent(failure.clone()));
        }
        let sent = self.send(options, records).await;
        if let Err(Fault::Permanent(error)) = &sent {
            self.printer.failure.get_or_init(|| error.clone());
        }
        sent
    }

    async fn send(
        &mut self,
        options: KafkaOptions,
        records: Vec<kafka::Routed>,
    ) -> Result<(), Fault> {
        let topic = match self.topic.take() {
            Some((name, topic)) if name == options.topic => topic,
            _ => self
                .environment
                .kafka_topic(&options)
                .await
                .map_err(fault)?,
        };
        kafka::send(&*topic, records).await.map_err(fault)?;
        self.topic = Some((options.topic, topic));
        Ok(())
    }
}

/// The state file is synced, so a file with the output must be synced before it.
fn print(text: &str, syncs: bool) -> io::Result<()> {
    let mut out = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    out.write_all(text.as_bytes())?;
    if syncs && out.metadata()?.is_file() {
        out.sync_data()?;
    }
    Ok(())
}

fn fault(error: KafkaError) -> Fault {
    let described = format!("on Kafka: {error}").into();
    if error.is_permanent {
        Fault::Permanent(described)
    } else {
        Fault::Transient(described)
    }
}
