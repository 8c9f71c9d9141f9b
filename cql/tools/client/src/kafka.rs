//! A Kafka topic, as `messina changes` needs it. The [`Environment`](crate::Environment) opens it.

use std::time::Duration;

use crate::options::Tls;

/// How a password is shown to a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslMechanism {
    /// `PLAIN`.
    Plain,
    /// `SCRAM-SHA-256`.
    ScramSha256,
    /// `SCRAM-SHA-512`.
    ScramSha512,
}

/// How to reach a topic.
#[derive(Clone)]
pub struct KafkaOptions {
    /// `HOST:PORT` of the bootstrap brokers.
    pub brokers: Vec<String>,
    /// The name of a topic that exists.
    pub topic: String,
    /// The user and the password.
    pub login: Option<(String, String)>,
    /// For the login.
    pub mechanism: SaslMechanism,
    /// `None` for unencrypted connections.
    pub tls: Option<Tls>,
    /// For reaching a broker, and logging in.
    pub connect_timeout: Duration,
    /// For each request.
    pub request_timeout: Duration,
}

/// A record of a topic.
#[derive(Clone, Debug)]
pub struct KafkaRecord {
    /// Its key.
    pub key: Vec<u8>,
    /// `None` is a tombstone.
    pub value: Option<Vec<u8>>,
}

/// Why a topic is unusable.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct KafkaError {
    /// The cause and the remedy.
    pub message: String,
    /// Whether the same request would fail again.
    pub is_permanent: bool,
}

impl KafkaError {
    /// One that may pass.
    #[must_use]
    pub const fn transient(message: String) -> Self {
        Self {
            message,
            is_permanent: false,
        }
    }

    /// One that would happen again.
    #[must_use]
    pub const fn permanent(message: String) -> Self {
        Self {
            message,
            is_permanent: true,
        }
    }
}

/// The connections to the leaders of a topic's partitions.
#[async_trait::async_trait]
pub trait KafkaTopic: Send + Sync {
    /// How many partitions it had when it was opened; at least one.
    fn partitions(&self) -> usize;

    /// Appends the records of each partition in order, and returns when all in-sync replicas have them.
    async fn append(&self, partitions: Vec<Vec<KafkaRecord>>) -> Result<(), KafkaError>;
}
