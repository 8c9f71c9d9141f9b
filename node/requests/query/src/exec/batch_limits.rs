//! Which batches are rejected for their size, and which draw a warning.

use std::collections::BTreeSet;

use cql_mutation::Mutation;
use cql_plan::DiagnosticCode;
use cql_protocol::{ErrorBody, WriteType};
use cql_schema::Schema;

use crate::failure;
use crate::limits::QueryLimits;

/// A batch to one partition is one write, and the thresholds are not for it. No more than this is bound of it.
pub(super) const PARTITION_BYTES_MAX: usize = 16 << 20;

pub(super) fn check_bytes(bytes: usize, most: usize) -> Result<(), ErrorBody> {
    if bytes <= most {
        return Ok(());
    }
    Err(failure::invalid(format!(
        "Batch too large: {bytes} bytes, at most {most} are allowed; split the batch"
    ))
    .with_code(DiagnosticCode::Limit.as_str()))
}

/// The warnings of a batch that may be written. Drivers know them by their first words.
pub(super) fn check_batch(
    mutations: &[Mutation],
    kind: WriteType,
    schema: &Schema,
    limits: &QueryLimits,
) -> Result<Vec<String>, ErrorBody> {
    let mut warnings = Vec::new();
    // One partition key is one place to write to, so such a batch burdens no coordinator.
    if mutations
        .iter()
        .zip(mutations.iter().skip(1))
        .all(|(one, next)| one.key == next.key)
    {
        return Ok(warnings);
    }
    let (bytes, most) = (
        mutations.iter().map(Mutation::encoded_len).sum(),
        limits.batch_warn_bytes,
    );
    check_bytes(bytes, limits.batch_fail_bytes)?;
    let ids = BTreeSet::from_iter(mutations.iter().map(|one| one.table));
    let tables = || ids.iter().filter_map(|id| schema.table_by_id(*id));
    let names = || {
        Vec::from_iter(tables().map(|table| format!("{}.{}", table.keyspace, table.name)))
            .join(", ")
    };
    if bytes > most {
        warnings.push(format!(
            "Batch for [{}] is of size {bytes}, exceeding specified threshold of {most} by {}.",
            names(),
            bytes - most
        ));
    }
    if kind == WriteType::UnloggedBatch {
        let partitions = BTreeSet::from_iter(mutations.iter().map(|one| one.token)).len();
        if partitions > limits.batch_warn_partitions as usize {
            warnings.push(format!(
                "Unlogged batch covering {partitions} partitions detected against [{}]; separate writes balance the load better",
                names()
            ));
        }
    } else if kind == WriteType::Batch
        && let Some(table) = tables().find(|table| table.options.gc_grace_seconds == 0)
    {
        warnings.push(format!(
            "Executing a LOGGED BATCH on table {}.{}, whose gc_grace_seconds is 0: no other node can replay it",
            table.keyspace, table.name
        ));
    }
    Ok(warnings)
}
