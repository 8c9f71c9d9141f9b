//! Divides records among the partitions of a topic.

use cql_client::{KafkaError, KafkaRecord, KafkaTopic};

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
    topic.append(partitions).await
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
