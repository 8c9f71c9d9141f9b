//! Feed positions, captured writes and change records.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use cql_mutation::cdc::{FeedPosition, LogPage, log_mutations};
use cql_mutation::{
    Liveness, Mutation, PartitionRows, PartitionUpdate, Partitions, ReadCommand, ReplicaRows,
    RowBuilder, reconcile,
};
use cql_schema::Table;
use cql_schema::cdc::{CdcLog, RECORD, log_table};
use cql_types::{ComponentOrder, CqlType, PartitionKey, Seconds, TableId, Token, WriteTime};

/// A base table and its log.
static TABLES: LazyLock<(Table, Table)> = LazyLock::new(|| {
    let (element, frozen) = (|| Arc::new(CqlType::Blob), false);
    let base = Table::builder("k", "t")
        .partition_key("p", CqlType::Blob)
        .clustering("c", CqlType::Blob, ComponentOrder::Desc)
        .regular("v", CqlType::Blob)
        .regular(
            "l",
            CqlType::List {
                element: element(),
                frozen,
            },
        )
        .regular(
            "s",
            CqlType::Set {
                element: element(),
                frozen,
            },
        );
    let mut base = base.build().expect("the columns make a table");
    base.options.cdc.enabled = true;
    base.options.cdc.postimage = true;
    base.dependents.cdc_log = Some(CdcLog {
        table: TableId::default(),
        created_at: WriteTime(0),
        generation: WriteTime(0),
        former_ttl: None,
    });
    let log = log_table(&base).ok().flatten();
    (base, log.expect("the table has a log"))
});

pub(crate) fn cdc(bytes: &[u8]) {
    assert!(cql_schema::cdc::from_extension(bytes).is_none_or(|options| options.enabled));
    if let Ok(position) = FeedPosition::decode(bytes) {
        assert_eq!(position.encode(), bytes);
        assert!(!position.key.end().is_empty());
    }
    let (base, log) = &*TABLES;
    let key = PartitionKey::from_slice(b"p").expect("one byte is a key");
    if let Ok(mut update) = PartitionUpdate::from_bytes(bytes)
        && let Some(capture) = update.capture.take()
    {
        let write = Mutation::new(base, key.clone(), update);
        log_mutations(&write, &capture, log.id, Token::MAX).for_each(read);
    }
    let (time, mut clustering) = (cql_types::timeuuid_min(0), Vec::new());
    cql_types::encode_clustering(
        log.clustering_types(),
        &[time.as_bytes(), &[0; 4]],
        &mut clustering,
    )
    .expect("the values are a clustering");
    let record = RowBuilder::row_of_values(
        Liveness::non_expiring(WriteTime(0)),
        false,
        &[(RECORD, bytes)],
    );
    read(Mutation::new(
        log,
        key,
        PartitionUpdate::of_row(clustering.into(), record),
    ));
}

/// Reads the log rows of a stored partition.
fn read(
    Mutation {
        token, key, update, ..
    }: Mutation,
) {
    let (base, log) = &*TABLES;
    let command = ReadCommand::all_of(log, Partitions::Keys(vec![key.clone()]), Seconds(0));
    let stored = ReplicaRows {
        partitions: vec![PartitionRows {
            token,
            key,
            update,
            narrowed: BTreeMap::new(),
            complete_to: None,
        }],
        complete_to: None,
    };
    let mut page = LogPage::new(base, log, &command).expect("the log is that of the table");
    let mut merge = page.next_merge(1);
    merge
        .add(&reconcile(&command, log, &[stored]).result)
        .expect("each row has a record");
    if page.add(&merge.finish()).is_ok() {
        let rows = page.finish();
        assert_eq!(rows.iter().count() as u64, rows.row_count());
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    #[test]
    fn damaged_inputs_do_no_harm() {
        let mut rng = SeededRng::new(1);
        for line in include_str!("../corpus/cdc.hex").lines() {
            for _ in 0..50 {
                let mut bytes = hex::decode(line).unwrap();
                let at = rng.index(bytes.len().max(1));
                if let Some(byte) = bytes.get_mut(at) {
                    *byte ^= 1 << rng.index(8);
                }
                super::cdc(&bytes);
            }
        }
    }
}
