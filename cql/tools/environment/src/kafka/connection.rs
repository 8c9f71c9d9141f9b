//! A connection to one broker, with a time limit for each step.

use std::error::Error;
use std::time::Duration;

use cql_client::{KafkaError, KafkaOptions, KafkaRecord, SaslMechanism};
use node_env::{Clock as _, SystemClock};
use node_tls::CqlClientTls;
use rskafka::client::error::ProtocolError;
use rskafka::client::{Credentials, SaslConfig};
use rskafka::messenger::{Messenger, RequestError};
use rskafka::protocol::messages::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, ProduceRequest,
    ProduceRequestPartitionData, ProduceRequestTopicData,
};
use rskafka::protocol::primitives::{Boolean, Int16, Int32, NullableString, Records, String_};
use rskafka::protocol::record::{
    ControlBatchOrRecords, Record, RecordBatch, RecordBatchCompression, RecordBatchTimestampType,
};
use tokio::io::{AsyncRead, AsyncWrite, BufStream};
use tokio::net::TcpStream;

use crate::tls::client_tls;

/// Administrators name it in quotas.
const CLIENT_ID: &str = "messina-changes";
const RESPONSE_BYTES_MAX: usize = 100 << 20;
const ALL_IN_SYNC_REPLICAS: Int16 = Int16(-1);
/// How long the leader waits for them.
const REPLICATION_TIMEOUT_MS: Int32 = Int32(30_000);

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Records for one partition.
pub(super) struct Batch {
    pub(super) partition: i32,
    pub(super) records: Vec<KafkaRecord>,
}

pub(super) struct Connection {
    address: String,
    messenger: Messenger<Box<dyn Socket>>,
    clock: SystemClock,
    /// The monotonic time until which a quota keeps the broker from reading this connection.
    throttled_until: Duration,
}

impl Connection {
    /// Connects to `HOST:PORT`, and logs in.
    pub(super) async fn open(options: &KafkaOptions, address: &str) -> Result<Self, KafkaError> {
        let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
        let host = host.trim_matches(['[', ']']);
        let tls = options.tls.as_ref().map(|tls| client_tls(tls, host));
        let tls = tls.transpose().map_err(KafkaError::permanent)?;
        let messenger = within(options.connect_timeout, dial(options, host, port, tls)).await;
        let messenger = messenger.map_err(|cause| {
            KafkaError::transient(format!(
                "cannot connect to {address}: {cause}; check the address, and that --kafka-ssl and the login fit the listener"
            ))
        })?;
        Ok(Self {
            address: address.to_owned(),
            messenger,
            clock: SystemClock::new(),
            throttled_until: Duration::ZERO,
        })
    }

    /// The brokers, and the partitions of the topic, which is not created if it is missing.
    pub(super) async fn metadata(
        &self,
        options: &KafkaOptions,
    ) -> Result<MetadataResponse, KafkaError> {
        let name = String_(options.topic.clone());
        let request = MetadataRequest {
            topics: Some(vec![MetadataRequestTopic { name }]),
            allow_auto_topic_creation: Some(Boolean(false)),
        };
        self.response(options, self.messenger.request(request))
            .await
    }

    /// For each batch, why it was refused, or `None` if all in-sync replicas have it.
    pub(super) async fn produce(
        &mut self,
        options: &KafkaOptions,
        batches: Vec<Batch>,
    ) -> Result<Vec<Option<ProtocolError>>, KafkaError> {
        // A quota may hold the connection back for longer than a request may take.
        let throttle = self.throttled_until.saturating_sub(self.clock.monotonic());
        if !throttle.is_zero() {
            tokio::time::sleep(throttle).await;
        }
        let partitions: Vec<_> = batches.iter().map(|batch| batch.partition).collect();
        // Retention counts from this time, so a back-dated write must not bring its own.
        let now = self.clock.wall_micros() / 1_000;
        let request = ProduceRequest {
            transactional_id: NullableString(None),
            acks: ALL_IN_SYNC_REPLICAS,
            timeout_ms: REPLICATION_TIMEOUT_MS,
            topic_data: vec![ProduceRequestTopicData {
                name: String_(options.topic.clone()),
                partition_data: batches.into_iter().map(|one| encode(one, now)).collect(),
            }],
        };
        let response = self
            .response(options, self.messenger.request(request))
            .await?;
        // A throttled response is an acknowledgement like any other.
        let throttle = response.throttle_time_ms.map_or(0, |time| time.0);
        self.throttled_until =
            self.clock.monotonic() + Duration::from_millis(throttle.try_into().unwrap_or(0));
        let answers = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partition_responses);
        let refusal = |partition| {
            let answer = answers.clone().find(|answer| answer.index.0 == partition);
            answer.map_or(Some(ProtocolError::UnknownServerError), |answer| {
                answer.error
            })
        };
        Ok(partitions.into_iter().map(refusal).collect())
    }

    async fn response<T>(
        &self,
        options: &KafkaOptions,
        request: impl Future<Output = Result<T, RequestError>>,
    ) -> Result<T, KafkaError> {
        within(options.request_timeout, request).await.map_err(|cause| {
            KafkaError::transient(format!(
                "a request to {} failed: {cause}; check the broker, and whether its listener needs a login",
                self.address
            ))
        })
    }
}

async fn dial(
    options: &KafkaOptions,
    host: &str,
    port: &str,
    tls: Option<CqlClientTls>,
) -> Result<Messenger<Box<dyn Socket>>, Box<dyn Error + Send + Sync>> {
    let port: u16 = port.parse()?;
    let socket = TcpStream::connect((host, port)).await?;
    socket.set_nodelay(true)?;
    let peer = socket.peer_addr()?.ip();
    let socket: Box<dyn Socket> = match tls {
        // Each broker is its own contact point, so its certificate must have the name that is dialled.
        Some(tls) => Box::new(BufStream::new(tls.connect(peer, true, socket).await?)),
        None => Box::new(BufStream::new(socket)),
    };
    let mut messenger = Messenger::new(socket, RESPONSE_BYTES_MAX, CLIENT_ID.into());
    messenger.sync_versions().await?;
    if let Some((user, password)) = options.login.clone() {
        let credentials = Credentials::new(user, password);
        let login = match options.mechanism {
            SaslMechanism::Plain => SaslConfig::Plain(credentials),
            SaslMechanism::ScramSha256 => SaslConfig::ScramSha256(credentials),
            SaslMechanism::ScramSha512 => SaslConfig::ScramSha512(credentials),
        };
        let login = messenger.do_sasl(login).await;
        login.map_err(|error| format!("the login failed: {error}"))?;
    }
    Ok(messenger)
}

async fn within<T, E: ToString>(
    limit: Duration,
    step: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    match tokio::time::timeout(limit, step).await {
        Ok(result) => result.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no response within {limit:?}")),
    }
}

fn encode(batch: Batch, timestamp: i64) -> ProduceRequestPartitionData {
    let records = (0..)
        .zip(batch.records)
        .map(|(offset_delta, record)| Record {
            timestamp_delta: 0,
            offset_delta,
            key: Some(record.key),
            value: record.value,
            headers: Vec::new(),
        });
    let records: Vec<_> = records.collect();
    ProduceRequestPartitionData {
        index: Int32(batch.partition),
        records: Records(vec![RecordBatch {
            base_offset: 0,
            partition_leader_epoch: 0,
            last_offset_delta: records.last().map_or(0, |record| record.offset_delta),
            first_timestamp: timestamp,
            max_timestamp: timestamp,
            producer_id: -1,
            producer_epoch: -1,
            base_sequence: -1,
            records: ControlBatchOrRecords::Records(records),
            compression: RecordBatchCompression::Snappy,
            is_transactional: false,
            timestamp_type: RecordBatchTimestampType::CreateTime,
        }]),
    }
}
