//! The producer of `messina changes`, on `rskafka`, which always asks for `acks=all`.

use std::time::Duration;

use cql_client::{KafkaError, KafkaOptions, KafkaRecord, KafkaTopic, SaslMechanism};
use futures_util::{StreamExt, TryStreamExt, stream};
use node_env::{Clock as _, SystemClock};
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::error::{Error, ProtocolError};
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{Client, ClientBuilder, Credentials, SaslConfig};
use rskafka::record::Record;

use crate::tls::client_tls;

/// Partitions whose leaders are looked up at once.
const LOOKUPS: usize = 16;
/// What the library puts around the cause of a failure, once for each of its layers.
const WRAPPING: &str = "Retry exceeded deadline. Source: ";

pub(crate) struct Producer {
    partitions: Vec<PartitionClient>,
    timeout: Duration,
    clock: SystemClock,
}

impl Producer {
    pub(crate) async fn open(options: &KafkaOptions) -> Result<Self, KafkaError> {
        let (name, timeout) = (&options.topic, options.request_timeout);
        let client = connect(options).await?;
        let topics = within(timeout, client.list_topics()).await?;
        let topic = topics.into_iter().find(|topic| topic.name == *name);
        // A broker that is starting may not know the topic yet.
        let topic = topic
            .filter(|topic| !topic.partitions.is_empty())
            .ok_or_else(|| {
                transient(format!(
                    "there is no topic {name}; create it, and let this user describe and write it"
                ))
            })?;
        let open = |index| {
            within(
                timeout,
                client.partition_client(name.clone(), index, UnknownTopicHandling::Error),
            )
        };
        let partitions = stream::iter(topic.partitions).map(open).buffered(LOOKUPS);
        Ok(Self {
            partitions: partitions.try_collect().await?,
            timeout,
            clock: SystemClock::new(),
        })
    }
}

async fn connect(options: &KafkaOptions) -> Result<Client, KafkaError> {
    // The caller retries, because the library would do so for ever and in silence.
    let backoff = BackoffConfig {
        init_backoff: Duration::from_millis(50),
        deadline: Some(Duration::from_millis(100)),
        ..BackoffConfig::default()
    };
    let builder = ClientBuilder::new(options.brokers.clone());
    let mut builder = builder.client_id("messina-changes").backoff_config(backoff);
    if let Some(tls) = &options.tls {
        // Without a contact point, each broker's certificate must have the name that is dialled.
        let tls = client_tls(tls, "").map_err(permanent)?;
        builder = builder.tls_config(tls.into_config());
    }
    if let Some((user, password)) = options.login.clone() {
        let credentials = Credentials::new(user, password);
        builder = builder.sasl_config(match options.mechanism {
            SaslMechanism::Plain => SaslConfig::Plain(credentials),
            SaslMechanism::ScramSha256 => SaslConfig::ScramSha256(credentials),
            SaslMechanism::ScramSha512 => SaslConfig::ScramSha512(credentials),
        });
    }
    within(options.connect_timeout, builder.build()).await.map_err(|error| {
        transient(format!(
            "cannot connect to {}: {error}; check the address, and that --kafka-ssl and the login fit the listener",
            options.brokers.join(",")
        ))
    })
}

#[async_trait::async_trait]
impl KafkaTopic for Producer {
    fn partitions(&self) -> usize {
        self.partitions.len()
    }

    async fn append(&self, partition: usize, records: Vec<KafkaRecord>) -> Result<(), KafkaError> {
        // Retention counts from this time, so a back-dated write must not bring its own.
        let timestamp = DateTime::from_timestamp_millis(self.clock.wall_micros() / 1_000);
        let records = records.into_iter().map(|record| Record {
            key: Some(record.key),
            value: record.value,
            headers: [].into(),
            timestamp: timestamp.unwrap_or_default(),
        });
        let client = self
            .partitions
            .get(partition)
            .expect("the caller knows the count");
        let produce = client.produce(records.collect(), Compression::Snappy);
        match tokio::time::timeout(self.timeout, produce).await {
            Ok(result) => result.map(drop).map_err(|error| explain(&error)),
            // The library sends a batch again for as long as the broker throttles it.
            Err(_) => Err(transient(format!(
                "no acknowledgement within {:?}; check the brokers, and that no quota limits this client",
                self.timeout
            ))),
        }
    }
}

async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, KafkaError> {
    match tokio::time::timeout(limit, request).await {
        Ok(result) => result.map_err(|error| explain(&error)),
        Err(_) => Err(transient(format!("no response within {limit:?}"))),
    }
}

fn explain(error: &Error) -> KafkaError {
    let Error::ServerError { protocol_error, .. } = error else {
        let text = error.to_string();
        return transient(text.rsplit(WRAPPING).next().unwrap_or_default().to_owned());
    };
    let remedy = match protocol_error {
        ProtocolError::MessageTooLarge | ProtocolError::RecordListTooLarge => {
            "raise the topic's max.message.bytes"
        }
        ProtocolError::TopicAuthorizationFailed => "let this user write the topic",
        ProtocolError::InvalidTimestamp => "correct the clock of this machine",
        _ => return transient(format!("the broker responds {protocol_error}")),
    };
    permanent(format!("the broker responds {protocol_error}; {remedy}"))
}

const fn transient(message: String) -> KafkaError {
    KafkaError {
        message,
        is_permanent: false,
    }
}

const fn permanent(message: String) -> KafkaError {
    KafkaError {
        message,
        is_permanent: true,
    }
}
