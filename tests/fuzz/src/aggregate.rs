//! The verb `aggregate`: its request and response, and the aggregates and partial states in them.

use std::sync::Arc;

use cql_plan::RangeAggregates;
use cql_schema::Table;
use cql_types::{ComponentOrder, CqlType};
use node_replica::messages::aggregate::{AggregateRequest, AggregateResponse};

/// The first byte is the length of the aggregates, and their states follow them.
pub(crate) fn aggregate(bytes: &[u8]) {
    drop(AggregateResponse::from_bytes(bytes));
    if let Some(request) = AggregateRequest::from_bytes(bytes) {
        assert!(AggregateRequest::from_bytes(&request.to_bytes()).is_some());
    }
    let parts = bytes.split_first();
    let parts = parts.and_then(|(length, rest)| rest.split_at_checked(usize::from(*length)));
    let Some((aggregates, states)) = parts else {
        return;
    };
    let Some(aggregates) = RangeAggregates::decode(&table(), aggregates) else {
        return;
    };
    let mut merged = aggregates.empty_states();
    for rank in [1, 0] {
        let Some(states) = aggregates.decode_states(states) else {
            return;
        };
        aggregates.merge_states(&mut merged, states, rank);
    }
    assert!(aggregates.decode_states(&merged.encode()).is_some());
}

fn table() -> Arc<Table> {
    let table = Table::builder("k", "t")
        .partition_key("p", CqlType::Int)
        .clustering("c", CqlType::Varint, ComponentOrder::Asc)
        .regular("d", CqlType::Decimal)
        .regular("t", CqlType::Tuple([CqlType::Text, CqlType::Uuid].into()));
    match table.build() {
        Ok(table) => Arc::new(table),
        Err(error) => unreachable!("the example is no table: {error}"),
    }
}
