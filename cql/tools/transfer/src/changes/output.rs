//! Where changes go: standard output, or a topic.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;

use cql_client::{Environment, KafkaError, KafkaOptions, KafkaRecord, KafkaTopic};

use super::cli::{Format, Settings};
use super::{debezium, json, kafka};
use crate::error::Error;
use crate::fault::Fault;
use crate::feed::change::{Change, Operation};
use crate::table::Table;

pub(super) struct Output<'a> {
    environment: &'static dyn Environment,
    settings: &'a Settings,
    /// `None` after a failure, since partitions may have other leaders then.
    topic: Option<Box<dyn KafkaTopic>>,
    /// A write that failed may have left half a line, so nothing may follow it.
    failure: Option<Error>,
}

impl<'a> Output<'a> {
    pub(super) async fn open(
        environment: &'static dyn Environment,
        settings: &'a Settings,
    ) -> Result<Self, Fault> {
        let mut output = Self {
            environment,
            settings,
            topic: None,
            failure: None,
        };
        if let Some(options) = &settings.kafka {
            output.send(options, Vec::new()).await?;
        }
        Ok(output)
    }

    /// Returns when the changes would survive the end of this process.
    pub(super) async fn write(&mut self, table: &Table, changes: &[Change]) -> Result<(), Fault> {
        if changes.is_empty() {
            return Ok(());
        }
        let now = self.environment.wall_micros();
        let lines = changes.iter().map(|change| match self.settings.format {
            Format::Json => Ok(json::line(table, change)),
            Format::Debezium => debezium::envelope(table, change, now),
        });
        let lines: Vec<String> = lines.collect::<Result<_, _>>().map_err(Fault::Permanent)?;
        let Some(options) = &self.settings.kafka else {
            return self.print(lines.join("\n"));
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
        self.send(options, records).await
    }

    pub(super) fn print(&mut self, lines: String) -> Result<(), Fault> {
        if self.failure.is_none()
            && let Err(error) = print(&(lines + "\n"), self.settings.state.is_some())
        {
            self.failure = Some(format!("cannot write the output: {error}").into());
        }
        self.failure
            .clone()
            .map(Fault::Permanent)
            .map_or(Ok(()), Err)
    }

    async fn send(
        &mut self,
        options: &KafkaOptions,
        records: Vec<kafka::Routed>,
    ) -> Result<(), Fault> {
        let topic = match self.topic.take() {
            Some(topic) => topic,
            None => self.environment.kafka_topic(options).await.map_err(fault)?,
        };
        kafka::send(&*topic, records).await.map_err(fault)?;
        self.topic = Some(topic);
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
