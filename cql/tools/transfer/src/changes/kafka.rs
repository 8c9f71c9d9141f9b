//! Divides records among the partitions of a topic, and sends those of each in order.

use cql_client::{KafkaError, KafkaRecord, KafkaTopic};
use futures_util::{StreamExt, stream};

/// Half of what a broker takes by default. A larger record is a batch of its own.
const BATCH_BYTES: usize = 512 << 10;
/// Partitions with a batch in flight.
const REQUESTS: usize = 64;
/// The key of a truncation, which the consumer of each partition must see.
const WHOLE_TABLE: &str = "{}";

/// A record after the JSON of its partition key, which places it.
pub(super) type Routed = (String, KafkaRecord);

/// Returns when the brokers have acknowledged all records.
pub(super) async fn send(topic: &dyn KafkaTopic, records: Vec<Routed>) -> Result<(), KafkaError> {
    let mut partitions = vec![Vec::new(); topic.partitions()];
    for (partition_key, record) in records {
        if partition_key == WHOLE_TABLE {
            partitions
                .iter_mut()
                .for_each(|all| all.push(record.clone()));
        } else {
            let index =
                (murmur2(partition_key.as_bytes()) & 0x7fff_ffff) as usize % partitions.len();
            partitions
                .get_mut(index)
                .expect("it is a remainder")
                .push(record);
        }
    }
    let sends = stream::iter(partitions.into_iter().enumerate())
        .map(|(index, records)| append(topic, index, records));
    // A request that is abandoned could arrive after its retry, so a failure waits for the others.
    let results: Vec<_> = sends.buffer_unordered(REQUESTS).collect().await;
    results.into_iter().collect()
}

async fn append(
    topic: &dyn KafkaTopic,
    partition: usize,
    records: Vec<KafkaRecord>,
) -> Result<(), KafkaError> {
    let size = |record: &KafkaRecord| record.key.len() + record.value.as_ref().map_or(0, Vec::len);
    let mut records = records.into_iter().peekable();
    while let Some(first) = records.next() {
        let (mut bytes, mut batch) = (size(&first), vec![first]);
        while let Some(record) = records.next_if(|record| bytes + size(record) <= BATCH_BYTES) {
            bytes += size(&record);
            batch.push(record);
        }
        topic.append(partition, batch).await?;
    }
    Ok(())
}

/// MurmurHash2 with the seed of Kafka's default partitioner.
fn murmur2(key: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const FACTOR: u32 = 0x5bd1_e995;
    let (words, rest) = key.as_chunks();
    let mut hash = SEED ^ cql_types::length_u32(key.len());
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(FACTOR);
        hash = hash.wrapping_mul(FACTOR) ^ (word ^ (word >> 24)).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let word = rest
            .iter()
            .rev()
            .fold(0, |word, byte| word << 8 | u32::from(*byte));
        hash = (hash ^ word).wrapping_mul(FACTOR);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(FACTOR);
    hash ^ (hash >> 15)
}
