//! The fuzz target of the messages of a stream.

use bytes::Bytes;
use cql_types::Token;
use node_rpc::body;
use node_storage::{ExportCursor, StoredRows};

use crate::compare::missing;
use crate::message::{ChunkRequest, Flush, Known, decode_chunk, decode_offer, encode_chunk};

fn request() -> ChunkRequest {
    ChunkRequest {
        schema_time: None,
        session: 1,
        table: 7,
        first: i64::MIN,
        last: i64::MAX,
        truncation: 0,
        is_paxos_state: false,
        cursor: ExportCursor::before(Token::MIN).into(),
        bytes: 1,
        row_format: Some(StoredRows::FORMAT),
        member: None,
        known: None,
        files: None,
    }
}

/// Takes any bytes as the hashes of a receiver. The first one chooses their form.
fn known(bytes: &[u8]) -> Known {
    let (layers, hashes) = bytes.split_first().unwrap_or((&0, &[][..]));
    Known {
        end: None,
        now: 0,
        layers: (*layers < 12).then_some(*layers),
        hashes: hashes.to_vec().into(),
        flush: Flush::Allowed,
    }
}

/// Reads any bytes as a request, hashes, an offer and a chunk. What is accepted must survive another
/// encoding, and a source must find only hashes that it has.
///
/// # Panics
/// If it does not.
pub fn stream(bytes: &[u8]) {
    let found = missing(1..=8, &known(bytes)).unwrap_or_default();
    assert!(found.iter().all(|hash| (1..=8).contains(hash)));
    if let Ok(offer) = decode_offer(bytes, Token(-9), Token(9)) {
        assert!(offer.last.abs() <= 9, "an offer leaves its range");
    }
    if let Ok(asked) = body::from_bytes::<ChunkRequest>(bytes) {
        assert_eq!(body::from_bytes(&body::to_bytes(&asked)).ok(), Some(asked));
    }
    if let Ok(chunk) = decode_chunk(&Bytes::copy_from_slice(bytes), &request()) {
        let expected = (
            chunk.mutations.clone(),
            chunk.rows.clone(),
            chunk.next.clone(),
        );
        let again = decode_chunk(&encode_chunk(chunk).into(), &request()).ok();
        assert_eq!(
            again.map(|chunk| (chunk.mutations, chunk.rows, chunk.next)),
            Some(expected)
        );
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::{ClusteringKey, Mutation, PartitionUpdate, RowBuilder};
    use cql_schema::ColumnNumber;
    use cql_types::{PartitionKey, Partitioner, TableId, Uuid, WriteTime};
    use node_env::{Rng as _, SeededRng};
    use node_storage::ExportChunk;

    use super::*;
    use crate::message::{ChunkError, FileRequest, FileStep, Offer};

    fn chunk(table: u128, next: Option<ExportCursor>) -> Vec<u8> {
        let key = PartitionKey::from_components(&[b"key"]).unwrap();
        let mut row = RowBuilder::with_capacity([1].into_iter());
        row.set(ColumnNumber(0), WriteTime(5), b"v");
        let row = row.finish();
        let stored_key = [
            &cql_types::encode_token(Partitioner::Murmur3.token(b"key"))[..],
            b"key\0\x38\x02\0",
        ]
        .concat();
        let stored = [&stored_key, row.as_bytes()]
            .map(|piece| [&cql_types::length_u32(piece.len()).to_le_bytes(), piece].concat());
        let mutation = Mutation {
            table: TableId(Uuid::from_u128(table)),
            token: Partitioner::Murmur3.token(key.as_bytes()),
            key,
            partitioner: Partitioner::Murmur3,
            update: PartitionUpdate::of_row(ClusteringKey::new(&[]), row),
        };
        encode_chunk(ExportChunk {
            mutations: vec![mutation.clone(), mutation],
            rows: StoredRows::parse(stored.concat().into()).unwrap(),
            next,
        })
    }

    #[test]
    fn a_chunk_that_was_not_asked_for_is_refused() {
        let decode = |bytes: Vec<u8>, request| {
            decode_chunk(&bytes.into(), &request).map(|chunk| chunk.mutations.len())
        };
        let narrow = ChunkRequest {
            last: i64::MIN + 1,
            ..request()
        };
        assert!(matches!(decode(chunk(7, None), request()), Ok(2)));
        assert!(matches!(
            decode(chunk(8, None), request()),
            Err(ChunkError::Foreign)
        ));
        assert!(matches!(
            decode(chunk(7, None), narrow.clone()),
            Err(ChunkError::Foreign)
        ));
        let mutations_only = ChunkRequest {
            row_format: None,
            member: None,
            ..request()
        };
        assert!(matches!(
            decode(chunk(7, None), mutations_only),
            Err(ChunkError::Foreign)
        ));
        let cursor = |token| Some(ExportCursor::before(token));
        assert!(matches!(
            decode(chunk(7, cursor(Token::MIN)), request()),
            Err(ChunkError::NoProgress)
        ));
        assert!(matches!(
            decode(chunk(7, cursor(Token(0))), narrow),
            Err(ChunkError::NoProgress)
        ));
    }

    fn offer(last: i64) -> Vec<u8> {
        let bytes = Some(7);
        body::to_bytes(&Offer { last, bytes })
    }

    #[test]
    fn an_offer_of_other_tokens_is_refused() {
        let decode = |last| decode_offer(&offer(last), Token(1), Token(2)).map(|offer| offer.last);
        assert!(matches!([1, 2].map(decode), [Ok(1), Ok(2)]));
        assert!(matches!(
            [0, 3].map(decode),
            [Err(ChunkError::Foreign), Err(ChunkError::Foreign)]
        ));
    }

    #[test]
    fn damaged_messages_are_refused_or_survive_an_encoding() {
        let samples = [
            chunk(7, Some(ExportCursor::before(Token(3)))),
            body::to_bytes(&request()),
            offer(3),
            body::to_bytes(&ChunkRequest {
                files: Some(FileRequest {
                    receiver: 2,
                    part: 3,
                    step: FileStep::Read(vec![4].into()),
                }),
                ..request()
            }),
            body::to_bytes(&ChunkRequest {
                known: Some(known(&[2; 37])),
                ..request()
            }),
        ];
        let mut rng = SeededRng::new(1);
        for _ in 0..5_000 {
            let mut bytes = samples[rng.index(samples.len())].clone();
            let at = rng.index(bytes.len());
            bytes[at] ^= 1 << rng.below(8);
            bytes.truncate(bytes.len() - rng.index(2) * rng.index(bytes.len()));
            stream(&bytes);
        }
    }
}
