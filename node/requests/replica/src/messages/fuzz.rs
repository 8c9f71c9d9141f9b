//! The bodies of these verbs, for the targets in `tests/fuzz`, and the examples that pin their bytes.

use std::ops::Bound;

use bytes::Bytes;
use cql_mutation::{
    Mutation, Narrowing, Partitions, Ranking, ReadCommand, ReadResult, ReplicaRows, RowMutation,
    RowRead, reconcile_narrowed,
};
use cql_types::Seconds;
use system_tables::system::messina_hints::TABLE;

use super::{hints, mutations, read, response, row_digest, write};
use crate::known_columns;

pub use super::fuzz_updates::updates;

fn command() -> ReadCommand {
    ReadCommand::all_of(
        TABLE.schema(),
        Partitions::Range {
            start: Bound::Unbounded,
            end: Bound::Unbounded,
        },
        Seconds(5),
    )
}

/// Reads the bytes as each request and as each response, and merges what are rows.
///
/// # Panics
/// The view of a row or of a batch differs from the decoded write.
pub fn bodies(bytes: &Bytes) {
    drop((
        write::decode(bytes),
        hints::decode(bytes),
        read::decode(bytes),
        response::decode_write(bytes),
    ));
    if let Ok((.., mutations)) = write::decode(bytes) {
        let columns = known_columns::example(1);
        let _are_known = mutations.iter().all(|one| columns.cover(&one.update));
    }
    if let Ok(request) = row_digest::decode(bytes) {
        let read = request.read;
        assert_eq!(
            RowRead::of(&read.clone().into_command()).as_ref(),
            Some(&read)
        );
        let mut again = Vec::new();
        read.encode(&mut again);
        assert_eq!(RowRead::decode(&again), Ok(read));
    }
    if let Ok((.., list)) = write::split(bytes)
        && let Some(row) = mutations::single(list).and_then(RowMutation::parse)
    {
        let (owned, columns) = (row.to_mutation(), known_columns::example(1));
        assert_eq!(columns.cover_mutation(&row), columns.cover(&owned.update));
        assert_eq!(mutations::decode(list), Ok(vec![owned]));
    }
    if let Ok((.., list)) = write::split(bytes)
        && let Some(batch) = mutations::borrow(list)
    {
        let owned = batch.to_mutations();
        let bound: usize = owned.iter().map(Mutation::encoded_len).sum();
        assert_eq!(batch.encoded_len(), bound);
        for (one, owned) in batch.mutations().zip(&owned) {
            // The commit log reserves no more than this for the bytes.
            assert!(one.as_bytes().len() <= owned.encoded_len());
            assert_eq!(Some(one.min_timestamp()), owned.update.min_timestamp());
        }
        assert_eq!(mutations::decode(list), Ok(owned));
    }
    if let Ok(content) = response::decode_read(bytes) {
        let command = ReadCommand {
            narrowing: Some(Narrowing::new(1 << 10).into()),
            ..command()
        };
        if let Ok(rows) = ReadResult::decode_response(&content, &command) {
            drop(Ranking::of_responses([&rows], 10).encode());
        }
        if let Ok(rows) = ReplicaRows::decode(&content, &command, TABLE.schema()) {
            drop(reconcile_narrowed(
                &command,
                TABLE.schema(),
                &mut [rows.clone(), rows],
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use cql_mutation::{Nearest, PartitionRows, reconcile};
    use cql_schema::{ColumnId, ColumnNumber};
    use cql_types::{Token, Uuid, WriteTime};
    use system_tables::system::messina_hints::{Key, Row, insert};

    use super::*;
    use crate::fencing::Fence;

    #[test]
    fn verbs_have_these_bytes() {
        let row = Row {
            written_at: 1,
            mutation: vec![2],
            truncation: 3,
        };
        let mutations = insert(
            &Key {
                shard: 0,
                target: Uuid::nil(),
            },
            &row,
            WriteTime(4),
        )
        .into_mutations()
        .unwrap();
        let write = write::WriteRequest::new(
            Fence {
                version: 7,
                truncation: Some(WriteTime(9)),
            },
            &mutations,
        );
        let partitions = mutations.into_iter().map(|one| PartitionRows {
            token: one.token,
            key: one.key,
            update: one.update,
            narrowed: Default::default(),
            complete_to: None,
        });
        let versions = [ReplicaRows {
            partitions: partitions.collect(),
            complete_to: None,
        }];
        let rows = reconcile(&command(), TABLE.schema(), &versions).result;
        let read = response::encode_read(Ok(rows.clone()), ReadResult::encode);

        let nearest = Nearest {
            column: ColumnId::Cell(ColumnNumber(1)),
            similarity: Default::default(),
            vector: Bytes::from_static(&[0x3f, 0x80, 0, 0]),
            ranges: vec![(Token::MIN, Token(7))],
        };
        let search = ReadCommand {
            nearest: Some(nearest.into()),
            ..command()
        };

        let mut mint = goldenfile::Mint::new("testdata");
        let mut file = mint.new_goldenfile("verbs.txt").unwrap();
        for (name, bytes) in [
            ("write", write.as_bytes()),
            ("hints", &hints::encode(&[WriteTime(8)], &write)),
            ("answer to both", &response::encode_write(Ok(()))),
            (
                "read, digest, versions",
                &read::encode(None, Some(WriteTime(9)), &command(), |_| true),
            ),
            (
                "read of a vector search",
                &read::encode(None, None, &search, |_| true),
            ),
            ("answer to read", &read),
            (
                "answer to digest",
                &response::encode_read(Ok(rows), read::encode_digest),
            ),
            (
                "answer to versions",
                &response::encode_read(Ok(versions[0].clone()), ReplicaRows::encode),
            ),
        ] {
            writeln!(file, "{name}: {:x}", Bytes::copy_from_slice(bytes)).unwrap();
        }

        let other = ReadCommand {
            partitions: Partitions::Keys(Vec::new()),
            ..command()
        };
        assert!(ReadResult::decode_response(&read.slice(1..), &command()).is_ok());
        assert!(ReadResult::decode_response(&read.slice(1..), &other).is_err());
    }
}
