//! The fuzz target of chunks, manifests, journals and steps.

use bytes::Bytes;
use cql_types::Token;
use node_cluster::RestoreMarker;

use crate::archived_schema::decode_archived_schema;
use crate::chunk::Chunk;
use crate::columns::ColumnMap;
use crate::error::StepError;
use crate::format::decode_document;
use crate::journal::Journal;
use crate::manifest::Manifest;
use crate::step::{LimitedRequest, Message};
use crate::usage::TableUsage;

/// What nodes respond when all list their snapshots.
type Listings = Vec<Result<Vec<TableUsage>, StepError>>;

/// Reads any bytes as each of them, also behind a valid checksum. Rows that are accepted must survive renumbering and encoding.
///
/// # Panics
/// If they do not.
pub fn backup(bytes: &[u8]) {
    let shared = Bytes::copy_from_slice(bytes);
    drop(Message::<LimitedRequest>::decode(shared.clone()));
    drop(decode_document::<Manifest>(bytes));
    let text = String::from_utf8_lossy(bytes);
    drop(serde_json::from_str::<LimitedRequest>(&text));
    drop(serde_json::from_str::<Journal>(&text));
    drop(decode_document::<Journal>(bytes));
    drop(decode_archived_schema(bytes));
    drop(serde_json::from_str::<Listings>(&text));
    let _ = RestoreMarker::split(&text);
    let columns = ColumnMap {
        numbers: [(0, 2), (1, 0)].into(),
        void: vec![(1, 5)],
        is_identity: false,
        expiry: None,
    };
    let chunks = Chunk::parse(shared)
        .into_iter()
        .chain([Chunk::compress(bytes, (Token::MIN, Token::MAX))]);
    for mut rows in chunks.filter_map(|chunk| chunk.decode().ok()) {
        columns.apply(&mut rows);
        let expiry = crate::cell_expiry::CellExpiry {
            saved_at: 5,
            removes_ttls: true,
        };
        drop(expiry.apply_to(&mut rows, cql_types::Seconds(9)));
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

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};
    use serde::Serialize;
    use serde::de::DeserializeOwned;

    use super::*;
    use crate::step::Request;

    // The texts are what nodes send and store, so they pin the names.
    const STEPS: [&str; 13] = [
        r#"{"MissingRows":{"Scan":[{"staging":"ID","table":"ID","version":"ID","truncation":1,"was_emptied":false,"began":2,"writes":true},[["ID",{"first":1,"last":2,"key":[3],"resume":null}]]]}}"#,
        r#"{"Restoring":[["k.t"],[["ID",{"done":1,"total":2}]]]}"#,
        r#"{"Checked":{"lineage":"ID","checked_at":1,"expires_at":2,"error":null,"earliest":3,"latest":4,"lagging":[{"keyspace":"k","table":"t","latest":4,"reason":"r"}],"lagging_count":1,"deleted_backups":0,"gaps":[{"from":3,"until":4,"tables":["k.t"],"table_count":1,"reason":"r","found_at":null}]}}"#,
        r#"{"BackingUp":{"run":"ID","state":"Running","ranges":{"done":1,"total":2}}}"#,
        r#"{"ReadJournal":["k"]}"#,
        r#"{"Record":{"id":"ID","serial":1,"phase":{"Creating":["k"]}}}"#,
        r#"{"Record":{"id":"ID","serial":2,"phase":{"Loaded":"ID"}}}"#,
        r#"{"Record":{"id":"ID","serial":3,"phase":{"Ended":[["ID",4]]}}}"#,
        r#"{"Plan":{"statements":["DROP TABLE k.t"],"is_from_scratch":true}}"#,
        r#"{"Snapshots":{"Prepare":"a"}}"#,
        r#"{"Snapshots":{"Take":{"tag":"a","names":["k.t"],"ttl":5,"skip_flush":false}}}"#,
        r#"{"Snapshots":"List"}"#,
        r#"{"Snapshots":{"Clear":["a",["k"]]}}"#,
    ];
    const JOURNAL: &str = concat!(
        r#"{"statements":[{"after":1,"at":2,"losses":[{"kind":"Rows","keyspace":"k","table":"t","name":"t","#,
        r#""incarnation":["ID",3],"create":null}]}],"forgotten_until":4,"#,
        r#""restores":[{"id":"ID","serial":5,"phase":{"Ended":[]}}],"undone":[["ID",6]]}"#
    );
    const LISTINGS: &str = concat!(
        r#"[{"Ok":[{"tag":"a","keyspace":"k","table":"t","total":1,"live":2,"created_at":3,"expires_at":4,"#,
        r#""directory":"/d"}]},{"Err":{"Transient":"down"}}]"#
    );

    /// The sample is read and written back unchanged. What is accepted of its damaged copies is read the same way again.
    fn check<T: Serialize + DeserializeOwned>(sample: &str, rng: &mut SeededRng) {
        let sample = sample.replace("ID", &"7".repeat(32));
        let rewritten = |bytes: &[u8]| {
            let value = serde_json::from_slice::<T>(bytes).ok()?;
            serde_json::to_string(&value).ok()
        };
        assert_eq!(rewritten(sample.as_bytes()).as_ref(), Some(&sample));
        for _ in 0..300 {
            let mut bytes = sample.clone().into_bytes();
            let (at, other) = (rng.index(bytes.len()), rng.index(bytes.len()));
            match rng.index(3) {
                0 => bytes.truncate(at),
                1 => bytes.insert(at, bytes[other]),
                _ => bytes[at] ^= 1 << rng.index(8),
            }
            backup(&bytes);
            if let Some(text) = rewritten(&bytes) {
                assert_eq!(rewritten(text.as_bytes()).as_ref(), Some(&text));
            }
        }
    }

    #[test]
    fn steps_journals_and_listings_keep_their_format_and_withstand_damage() {
        let mut rng = SeededRng::new(1);
        for step in STEPS {
            let limits = r#""limits":{"stall_seconds":9,"without":["ID"],"full":["ID"]}"#;
            let request = format!(r#"{{"hosts":["ID"],"step":{step},{limits}}}"#);
            check::<LimitedRequest>(&request, &mut rng);
        }
        check::<Journal>(JOURNAL, &mut rng);
        check::<Listings>(LISTINGS, &mut rng);
    }

    #[test]
    fn requests_with_and_without_limits_are_read_as_each_other() {
        let of_release_0_4 = r#"{"hosts":[],"step":"ImportLimit"}"#;
        let limited: LimitedRequest = serde_json::from_str(of_release_0_4).unwrap();
        assert_eq!(limited.limits.stall_seconds, None);
        let plain = Message::<Request>::decode(Message::encode(&limited, &[])).unwrap();
        assert_eq!(serde_json::to_string(&plain.value).unwrap(), of_release_0_4);
    }
}
