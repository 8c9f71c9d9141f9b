//! The producer of `messina changes`. It waits for all in-sync replicas, and is not idempotent.
//!
//! It takes only the protocol from `rskafka`, whose clients dial brokers in turn without a time
//! limit, and send a throttled batch again although the broker has it.

mod connection;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cql_client::{KafkaError, KafkaOptions, KafkaRecord, KafkaTopic};
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use node_env::{Clock as _, SystemClock};
use rskafka::client::error::ProtocolError;
use tokio::sync::Mutex;

use self::connection::{Batch, Connection};

/// Half of what a broker takes by default. A larger record is a batch of its own.
const BATCH_BYTES: usize = 512 << 10;
/// A request takes no further batch from this size on.
const REQUEST_BYTES: usize = 1 << 20;
/// The time for the brokers to learn of a new leader.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The size of a topic's batches, which outlives its producers.
///
/// It shrinks when a batch is refused, because reading the topic's limit needs another permission.
#[derive(Clone)]
pub(crate) struct BatchBytes(Arc<AtomicUsize>);

impl Default for BatchBytes {
    fn default() -> Self {
        Self(Arc::new(AtomicUsize::new(BATCH_BYTES)))
    }
}

pub(crate) struct Producer {
    options: KafkaOptions,
    partitions: usize,
    leaders: Mutex<Vec<Leader>>,
    batch_bytes: BatchBytes,
}

/// A broker, and the partitions that it leads.
struct Leader {
    address: String,
    partitions: BTreeSet<i32>,
    /// It is opened for the first record, so a broker that gets none may be down.
    connection: Option<Connection>,
}

/// The records of a partition that are not yet acknowledged.
struct Queue {
    partition: i32,
    records: VecDeque<KafkaRecord>,
}

impl Producer {
    pub(crate) async fn open(
        options: &KafkaOptions,
        batch_bytes: BatchBytes,
    ) -> Result<Self, KafkaError> {
        let (partitions, leaders) = look_up(options, &[]).await?;
        Ok(Self {
            options: options.clone(),
            partitions,
            leaders: Mutex::new(leaders),
            batch_bytes,
        })
    }

    /// Drains the queues at all leaders at once.
    async fn deliver(
        &self,
        leaders: &mut [Leader],
        queues: &mut [Queue],
    ) -> Result<(), KafkaError> {
        let mut rest: Vec<_> = queues.iter_mut().collect();
        rest.retain(|queue| !queue.records.is_empty());
        let mut drains = Vec::new();
        for leader in leaders {
            let own = rest.extract_if(.., |queue| leader.partitions.contains(&queue.partition));
            let own = own.collect();
            drains.push(self.drain(leader, own));
        }
        // A request that is abandoned could arrive after its retry, so a failure waits for the others.
        let results = join_all(drains).await;
        let leaderless = rest.first().map(|queue| {
            let (partition, topic) = (queue.partition, &self.options.topic);
            KafkaError::transient(format!(
                "partition {partition} of {topic} has no leader; check the brokers"
            ))
        });
        let errors = results
            .into_iter()
            .filter_map(Result::err)
            .chain(leaderless);
        errors
            .max_by_key(|error| error.is_permanent)
            .map_or(Ok(()), Err)
    }

    /// A partition has one batch in flight at most, so a refusal cannot reorder its records.
    async fn drain(
        &self,
        leader: &mut Leader,
        mut queues: Vec<&mut Queue>,
    ) -> Result<(), KafkaError> {
        while !queues.is_empty() {
            let connection = match &mut leader.connection {
                Some(connection) => connection,
                none => none.insert(Connection::open(&self.options, &leader.address).await?),
            };
            let limit = self.batch_bytes.0.load(Ordering::Relaxed);
            let (mut batches, mut sizes, mut total) = (Vec::new(), Vec::new(), 0);
            for queue in &queues {
                let (batch, bytes) = queue.first_batch(limit);
                sizes.push((batch.records.len(), bytes));
                batches.push(batch);
                total += bytes;
                if total >= REQUEST_BYTES {
                    break;
                }
            }
            let refusals = connection.produce(&self.options, batches).await?;
            let mut result = Ok(());
            for ((queue, (count, bytes)), refusal) in queues.iter_mut().zip(sizes).zip(refusals) {
                match refusal {
                    None => drop(queue.records.drain(..count)),
                    Some(ProtocolError::MessageTooLarge | ProtocolError::RecordListTooLarge)
                        if count > 1 =>
                    {
                        self.batch_bytes.0.fetch_min(bytes / 2, Ordering::Relaxed);
                    }
                    Some(error) => result = Err(explain(error, &self.options.topic, bytes)),
                }
            }
            result?;
            queues.retain(|queue| !queue.records.is_empty());
        }
        Ok(())
    }
}

#[async_trait::async_trait]
impl KafkaTopic for Producer {
    fn partitions(&self) -> usize {
        self.partitions
    }

    async fn append(&self, partitions: Vec<Vec<KafkaRecord>>) -> Result<(), KafkaError> {
        let queue = |(partition, records): (_, Vec<_>)| Queue {
            partition,
            records: records.into(),
        };
        let mut queues: Vec<_> = (0..).zip(partitions).map(queue).collect();
        let mut leaders = self.leaders.lock().await;
        let clock = SystemClock::new();
        let (mut left_before, mut since, mut pause) = (usize::MAX, Duration::ZERO, FIRST_PAUSE);
        // Leaders move, and brokers close idle connections. The caller would send everything again,
        // also to healthy partitions, so it gets only a failure that lasts for the request timeout.
        while let Err(error) = self.deliver(&mut leaders, &mut queues).await {
            let left: usize = queues.iter().map(|queue| queue.records.len()).sum();
            let now = clock.monotonic();
            if left < left_before {
                (left_before, since, pause) = (left, now, FIRST_PAUSE);
            }
            if error.is_permanent || now.saturating_sub(since) >= self.options.request_timeout {
                return Err(error);
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
            let mut known = Vec::new();
            for leader in leaders.iter_mut() {
                leader.connection = None;
                known.push(leader.address.clone());
            }
            match look_up(&self.options, &known).await {
                Ok((_, found)) => *leaders = found,
                Err(error) if error.is_permanent => return Err(error),
                // The former leaders are tried again.
                Err(_) => {}
            }
        }
        Ok(())
    }
}

impl Queue {
    /// At least one record, and the size of the batch.
    fn first_batch(&self, limit: usize) -> (Batch, usize) {
        let (mut records, mut bytes) = (Vec::new(), 0);
        for record in &self.records {
            let size = record.key.len() + record.value.as_ref().map_or(0, Vec::len);
            if !records.is_empty() && bytes + size > limit {
                break;
            }
            bytes += size;
            records.push(record.clone());
        }
        let partition = self.partition;
        (Batch { partition, records }, bytes)
    }
}

/// The number of partitions and their leaders. All brokers are asked at once, since any may hang.
async fn look_up(
    options: &KafkaOptions,
    known: &[String],
) -> Result<(usize, Vec<Leader>), KafkaError> {
    let brokers: BTreeSet<_> = options.brokers.iter().chain(known).collect();
    let mut answers = FuturesUnordered::new();
    for address in brokers {
        answers.push(ask(options, address));
    }
    let (mut messages, mut is_permanent) = (BTreeSet::new(), true);
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(answer) => return Ok(answer),
            Err(error) => {
                is_permanent &= error.is_permanent;
                messages.insert(error.message);
            }
        }
    }
    Err(KafkaError {
        message: Vec::from_iter(messages).join("; "),
        is_permanent,
    })
}

async fn ask(options: &KafkaOptions, address: &str) -> Result<(usize, Vec<Leader>), KafkaError> {
    let connection = Connection::open(options, address).await?;
    let metadata = connection.metadata(options).await?;
    let partitions = metadata
        .topics
        .into_iter()
        .flat_map(|topic| topic.partitions);
    let partitions: Vec<_> = partitions.collect();
    // A broker that is starting may not know the topic yet.
    if partitions.is_empty() {
        return Err(KafkaError::transient(format!(
            "there is no topic {}; create it, and let this user describe and write it",
            options.topic
        )));
    }
    let leaders = metadata.brokers.into_iter().map(|broker| {
        let own = partitions
            .iter()
            .filter(|one| one.leader_id == broker.node_id);
        Leader {
            address: format!("{}:{}", broker.host.0, broker.port.0),
            partitions: own.map(|one| one.partition_index.0).collect(),
            connection: None,
        }
    });
    Ok((partitions.len(), leaders.collect()))
}

/// Why a batch of `bytes` was refused. One that is too large has a single record.
fn explain(error: ProtocolError, topic: &str, bytes: usize) -> KafkaError {
    let remedy = match error {
        ProtocolError::MessageTooLarge => {
            format!("raise max.message.bytes of {topic}, so that a record of {bytes} bytes fits")
        }
        ProtocolError::RecordListTooLarge => {
            format!("raise segment.bytes of {topic}, so that a record of {bytes} bytes fits")
        }
        ProtocolError::TopicAuthorizationFailed => format!("let this user write {topic}"),
        ProtocolError::InvalidTimestamp => "correct the clock of this machine".to_owned(),
        _ => return KafkaError::transient(format!("the broker responds {error}")),
    };
    KafkaError::permanent(format!("the broker responds {error}; {remedy}"))
}
