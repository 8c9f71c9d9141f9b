//! Tests of the format, the spool, the span, the reader and the prune.

mod location;
mod replicas;
mod runs;
mod spans;
mod spooling;

use std::sync::Arc;

use cql_mutation::{ClusteringKey, Liveness, Mutation, PartitionUpdate, RowBuilder};
use cql_types::{PartitionKey, Partitioner, TableId, Uuid, WriteTime};
use node_cluster::HexId;
use node_env::SimClock;
use node_repository::{Access, Location, Repository, SimStores, Stores as _};

use crate::base::Base;
use crate::members::Members;
use crate::names::{Entry, Kind};

const SECOND: i64 = 1_000_000;
const TIMELINE: HexId = HexId(7);
const TABLE: TableId = TableId(Uuid::from_bytes([1; 16]));

/// Times are in seconds.
fn entry(sequence: u64, from: i64, until: i64, kind: Kind) -> Entry {
    Entry {
        sequence,
        from: from * SECOND,
        until: until * SECOND,
        newest: until * SECOND,
        kind,
    }
}

fn base(begin: i64, end: i64) -> Base {
    Base {
        timeline: TIMELINE,
        begin: begin * SECOND,
        end: end * SECOND,
        group0_time: begin * SECOND,
        is_whole: true,
        lacks_cut: false,
    }
}

fn members(hosts: &[u128], spare: usize) -> Members {
    let nodes = hosts.iter().map(|host| (HexId(*host), host.to_string()));
    Members {
        nodes: nodes.collect(),
        spare: [("ks".to_owned(), spare)].into(),
        ..Members::default()
    }
}

fn mutation(key: i64) -> Mutation {
    let key = PartitionKey::from_components(&[&key.to_be_bytes()]).unwrap();
    let mut row = RowBuilder::new();
    row.liveness(Liveness::non_expiring(WriteTime(5)));
    Mutation {
        table: TABLE,
        token: Partitioner::Murmur3.token(key.as_bytes()),
        partitioner: Partitioner::Murmur3,
        key,
        update: PartitionUpdate::of_row(ClusteringKey::new(b"a"), row.take()),
    }
}

fn encoded(mutation: &Mutation) -> Vec<u8> {
    let mut bytes = Vec::new();
    mutation.encode(&mut bytes);
    bytes
}

async fn repository() -> Repository {
    let server = SimStores::new(1, Arc::new(SimClock::manual(0)));
    let location = Location::new("s3://bucket/prefix");
    let store = server.open(&location, true).await.unwrap();
    let opening = Repository::open(store, &location, None, Access::Create, server.random());
    opening.await.unwrap()
}
