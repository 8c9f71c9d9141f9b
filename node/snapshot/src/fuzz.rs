//! The fuzz target of chunks, manifests, journals and steps.

use bytes::Bytes;
use cql_types::Token;

use crate::chunk::Chunk;
use crate::columns::ColumnMap;
use crate::format::decode_document;
use crate::journal::Journal;
use crate::manifest::Manifest;
use crate::marker::RestoreMarker;
use crate::step::{LimitedRequest, Message};

/// Reads any bytes as each of them, also behind a valid checksum. Rows that are accepted must survive renumbering and encoding.
///
/// # Panics
/// If they do not.
pub fn backup(bytes: &[u8]) {
    let shared = Bytes::copy_from_slice(bytes);
    drop(Message::<LimitedRequest>::decode(shared.clone()));
    drop(decode_document::<Manifest>(bytes));
    drop(serde_json::from_slice::<LimitedRequest>(bytes));
    drop(serde_json::from_slice::<Journal>(bytes));
    RestoreMarker::split(&String::from_utf8_lossy(bytes));
    let columns = ColumnMap {
        numbers: [(0, 2), (1, 0)].into(),
        void: vec![(1, 5)],
        is_identity: false,
    };
    let chunks = Chunk::parse(shared)
        .into_iter()
        .chain([Chunk::compress(bytes, (Token::MIN, Token::MAX))]);
    for mut rows in chunks.filter_map(|chunk| chunk.decode().ok()) {
        columns.apply(&mut rows);
        if let Some(chunk) = Chunk::encode(&rows) {
            let again = Chunk::from_file(chunk.as_bytes().clone(), chunk.info)
                .and_then(|chunk| chunk.decode());
            assert_eq!(
                again.ok().map(|again| (again.mutations, again.rows)),
                Some((rows.mutations, rows.rows))
            );
        }
    }
}
