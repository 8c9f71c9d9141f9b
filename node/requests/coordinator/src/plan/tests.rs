//! The paths that shard 0 of node 1 plans, in a cluster of five nodes with two shards each.

use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::Bound;
use std::sync::Arc;

use cql_mutation::{Mutation, PartitionUpdate, Partitions, ReadCommand, Slice, Slices};
use cql_schema::{Keyspace, KeyspaceKind, Replication, Schema, Table};
use cql_types::Consistency::{self, All, Any, LocalQuorum, One, Quorum, Serial, Two};
use cql_types::{CqlType, HostId, PartitionKey, Seconds, ShardId, Space, TableId, Token, Uuid};
use node_cluster::{
    ClusterFeature, ClusterState, LocalNode, RaftGroup, SpaceAssignment, Tablet, TabletMap,
    TabletReplica, Topology,
};
use node_replica::ShardView;
use node_rpc::verb;
use rstest::rstest;

use super::WriteKind::{self, Counter, Logged, Unlogged};
use super::{Planner, plan_cas, plan_list_write, plan_read, plan_write};

/// The tables that shards store, each in a keyspace of the same name, with their replication factors.
const STORED: [(&str, u32); 4] = [("one", 1), ("three", 3), ("five", 5), ("strong", 3)];

/// The tables of the keyspace `system`, which no shard stores.
const SYSTEM: [&str; 3] = ["cached", "virtual", "scylla_local"];

const fn host(number: u32) -> HostId {
    HostId(Uuid::from_u128(number as u128))
}

fn table(name: &str) -> Arc<Table> {
    let names = STORED
        .iter()
        .map(|(name, _)| *name)
        .chain(SYSTEM)
        .chain(["dropped"]);
    let (id, _) = (1_u128..)
        .zip(names)
        .find(|(_, known)| *known == name)
        .unwrap();
    let keyspace = if SYSTEM.contains(&name) {
        "system"
    } else {
        name
    };
    let table = Table::builder(keyspace, name).id(TableId(Uuid::from_u128(id)));
    let mut table = table.partition_key("p", CqlType::Int).build().unwrap();
    table.system_writes = (name == "scylla_local").then_some(cql_schema::SystemWrites::Stored);
    table.is_strongly_consistent = name == "strong";
    Arc::new(table)
}

/// The tablet with the negative tokens is on shard 0 of its nodes, and the other one on shard 1.
fn tablets(table: &Table, factor: u32) -> TabletMap {
    let tablet = |last_token, shard| {
        let replica = |number| TabletReplica {
            host: host(number),
            shard: ShardId(shard),
        };
        let group = RaftGroup {
            id: Uuid::from_u128(u128::from(shard) + 1),
            members: (1..=factor)
                .map(|number| (host(number), u64::from(number)))
                .collect(),
            founding: None,
            merge: None,
        };
        Tablet {
            last_token,
            replicas: (1..=factor).map(replica).collect(),
            transition: None,
            raft_group: table.is_strongly_consistent.then(|| Arc::new(group)),
        }
    };
    TabletMap::new(vec![tablet(Token(-1), 0_u32), tablet(Token::MAX, 1)]).unwrap()
}

fn state() -> ShardView {
    let system = Keyspace::new("system", KeyspaceKind::System, Replication::Local);
    let system = SYSTEM
        .iter()
        .fold(system, |keyspace, name| keyspace.with_table(table(name)));
    let keyspaces = STORED.iter().map(|(name, rf)| {
        let replication = Replication::Simple { rf: *rf };
        Keyspace::new(name, KeyspaceKind::User, replication).with_table(table(name))
    });
    let space = SpaceAssignment {
        is_pending: false,
        first: Token::MIN,
        last: Token::MAX,
        space: Space(1),
    };
    let mut topology = Topology::default();
    let features = [
        Some(ClusterFeature::LightweightTransactions.name()),
        verb::DIGEST.feature,
        verb::ROW_DIGEST.feature,
    ];
    topology
        .features
        .extend(features.into_iter().flatten().map(str::to_owned));
    let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
    ShardView::of(Arc::new(ClusterState {
        access: Default::default(),
        version: 1,
        schema: Schema::from_parts(keyspaces.chain([system]).collect(), Uuid::nil()),
        local: Arc::new(LocalNode {
            bugs: Default::default(),
            join: Default::default(),
            host_id: host(1),
            cluster_name: "test".to_owned(),
            deployment_name: None,
            data_center: "dc1".to_owned(),
            rack: "rack1".to_owned(),
            listen_address: address,
            storage_port: 7000,
            rpc_address: address,
            native_port: 9042,
            shards: 2,
            ignore_msb: 12,
        }),
        topology: Arc::new(topology),
        tablets: STORED
            .iter()
            .map(|(name, rf)| (table(name).id, tablets(&table(name), *rf)))
            .collect(),
        spaces: FromIterator::from_iter([(table("one").id, Arc::from([space]))]),
        system_cache: Arc::default(),
    }))
}

/// A different key for each digit, on the shard that the digit names.
fn keys(table: &Table, shards: &str) -> Vec<PartitionKey> {
    let mut all = (0_i32..).map(|p| PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap());
    let key_on = |shard| {
        all.find(|key| (table.token(key).0 < 0) == (shard == '0'))
            .unwrap()
    };
    shards.chars().map(key_on).collect()
}

/// The path that `plan` prints with the fast paths, and the one without them.
fn both_ways(plan: impl Fn(Planner<'_>) -> String) -> [String; 2] {
    let (state, is_virtual) = (state(), |id: TableId| id == table("virtual").id);
    let planner = Planner {
        state: &state,
        shard: ShardId(0),
        uses_fast_paths: true,
        is_virtual: &is_virtual,
    };
    [plan(planner), plan(planner.general())]
}

fn printed(path: Result<impl Display, impl Display>) -> String {
    path.map_or_else(|error| format!("! {error}"), |path| path.to_string())
}

/// `rows` is `scan`, or the shards of the keys, which a `*` follows if all of their rows are read.
fn read(name: &str, rows: &str, level: Consistency) -> [String; 2] {
    let table = table(name);
    let partitions = if rows == "scan" {
        Partitions::Range {
            start: Bound::Unbounded,
            end: Bound::Unbounded,
        }
    } else {
        Partitions::Keys(keys(&table, rows.trim_end_matches('*')))
    };
    let mut command = ReadCommand::all_of(&table, partitions, Seconds(0));
    if rows.ends_with(['0', '1']) {
        command.slices = Slices::new(vec![Slice::row(&[])]);
    }
    both_ways(|planner| printed(plan_read(planner, &table, &command, level)))
}

/// Writes to the keys on `shards` of each table.
fn write(names: &str, shards: &str, level: Consistency, kind: WriteKind) -> [String; 2] {
    let mut mutations = Vec::new();
    for table in names.split(' ').map(table) {
        let mutation = |key| Mutation::new(&table, key, PartitionUpdate::default());
        mutations.extend(keys(&table, shards).into_iter().map(mutation));
    }
    both_ways(|planner| printed(plan_write(planner, &mutations, level, kind)))
}

const NEAREST: &str = "a paged read from the nearest replica";
const SEVERAL: &str = "a paged read from as many replicas as the level needs";
const BARRIER: &str = "a paged read from one replica after a Raft read barrier";
const ONE_DIGEST: &str = "an inline read with one digest from another replica";
const OTHER_ROW: &str =
    "a point read sent to another shard or node, with one digest from another replica";
const ONE_ROW: &str = "a read of one row from as many replicas as the level needs";

#[rstest]
#[case("one", "0", One, "an inline read on shard 0", NEAREST)]
#[case("one", "00", Quorum, "an inline read on shard 0", SEVERAL)]
#[case("one", "1", One, "a point read sent to shard 1", NEAREST)]
#[case("three", "0", One, "an inline read on shard 0", NEAREST)]
#[case("three", "0", Quorum, ONE_DIGEST, SEVERAL)]
#[case("three", "0", LocalQuorum, ONE_DIGEST, SEVERAL)]
#[case("three", "1", Quorum, OTHER_ROW, SEVERAL)]
#[case("three", "0", All, ONE_ROW, SEVERAL)]
#[case("five", "0", Quorum, ONE_ROW, SEVERAL)]
#[case("five", "0", Two, ONE_DIGEST, SEVERAL)]
#[case("strong", "0", One, "an inline read on shard 0", NEAREST)]
#[case(
    "strong",
    "0",
    Serial,
    "a read of one row from one replica after a Raft read barrier",
    BARRIER
)]
fn point_reads_have_a_fast_and_a_general_path(
    #[case] table: &str,
    #[case] rows: &str,
    #[case] level: Consistency,
    #[case] fast: &str,
    #[case] general: &str,
) {
    assert_eq!(read(table, rows, level), [fast, general]);
}

#[rstest]
#[case("one", "0*", Quorum, "an inline slice read on shard 0", SEVERAL)]
#[case("one", "1*", One, "a slice read sent to shard 1", NEAREST)]
#[case("three", "0*", One, "an inline slice read on shard 0", NEAREST)]
fn slices_of_one_replica_have_a_fast_and_a_general_path(
    #[case] table: &str,
    #[case] rows: &str,
    #[case] level: Consistency,
    #[case] fast: &str,
    #[case] general: &str,
) {
    assert_eq!(read(table, rows, level), [fast, general]);
}

#[rstest]
#[case("one", "01", One, NEAREST)]
#[case("one", "11*", One, NEAREST)]
#[case("three", "0*", Quorum, SEVERAL)]
#[case("three", "00", Quorum, SEVERAL)]
#[case("three", "0", Serial, "a read by Paxos")]
#[case("three", "scan", Serial, SEVERAL)]
#[case("strong", "scan", Quorum, BARRIER)]
#[case("cached", "0", All, "a read of a cached system table")]
#[case("virtual", "scan", One, "a read of a virtual table")]
fn other_reads_have_one_path(
    #[case] table: &str,
    #[case] rows: &str,
    #[case] level: Consistency,
    #[case] path: &str,
) {
    assert_eq!(read(table, rows, level), [path; 2]);
}

#[rstest]
#[case(
    "one",
    "00",
    Logged,
    "an inline write on shard 0",
    "a write that waits for shard 0"
)]
#[case(
    "one",
    "1",
    Unlogged,
    "a write sent to shard 1",
    "a write that waits for shard 1"
)]
#[case(
    "three",
    "0",
    Counter,
    "a counter update led inline on shard 0",
    "a counter update led by a replica of each partition"
)]
fn writes_to_one_shard_have_a_fast_and_a_general_path(
    #[case] table: &str,
    #[case] shards: &str,
    #[case] kind: WriteKind,
    #[case] fast: &str,
    #[case] general: &str,
) {
    assert_eq!(write(table, shards, Quorum, kind), [fast, general]);
}

#[rstest]
#[case("one", "", Logged, "an empty write")]
#[case("one", "010", Unlogged, "a write to several shards of this node")]
#[case("one", "01", Logged, "a write through the batchlog")]
#[case("three", "0", Logged, "a write to all replicas")]
#[case("three one", "0", Unlogged, "a write to all replicas")]
#[case("three", "00", Logged, "a write through the batchlog")]
#[case("three three", "0", Logged, "a write to all replicas")]
#[case("three five", "0", Logged, "a write through the batchlog")]
#[case(
    "three",
    "00",
    Counter,
    "a counter update led by a replica of each partition"
)]
#[case(
    "strong strong",
    "0",
    Logged,
    "a write by the Raft leader of each partition"
)]
#[case(
    "strong",
    "01",
    Counter,
    "a write by the Raft leader of each partition"
)]
#[case(
    "strong",
    "00",
    Logged,
    "a write through the batchlog and the Raft leaders"
)]
#[case("virtual", "0", Unlogged, "a write to a virtual table")]
#[case("scylla_local", "0", Unlogged, "a write to a stored system table")]
fn other_writes_have_one_path(
    #[case] tables: &str,
    #[case] shards: &str,
    #[case] kind: WriteKind,
    #[case] path: &str,
) {
    assert_eq!(write(tables, shards, One, kind), [path; 2]);
}

#[rstest]
#[case(
    "one",
    "0",
    "an inline conditional update on shard 0",
    "a conditional update on the only replica"
)]
#[case(
    "one",
    "1",
    "a conditional update on the only replica",
    "a conditional update on the only replica"
)]
#[case(
    "three",
    "0",
    "a conditional update by Paxos",
    "a conditional update by Paxos"
)]
#[case(
    "strong",
    "0",
    "a conditional update by the Raft leader",
    "a conditional update by the Raft leader"
)]
fn conditional_updates_are_decided_where_their_replicas_are(
    #[case] name: &str,
    #[case] shard: &str,
    #[case] fast: &str,
    #[case] general: &str,
) {
    let table = table(name);
    let token = table.token(&keys(&table, shard)[0]);
    let paths = both_ways(|planner| plan_cas(planner, &table, token).to_string());
    assert_eq!(paths, [fast, general]);
}

#[test]
fn no_path_skips_the_checks_of_levels_and_tables() {
    for ([fast, general], why) in [
        (read("one", "0", Two), "Cannot achieve consistency level"),
        (read("three", "0", Any), "ANY"),
        (read("dropped", "0", One), "unconfigured table"),
        (
            write("one", "0", Two, Unlogged),
            "Cannot achieve consistency level",
        ),
        (write("one", "0", Serial, Unlogged), "conditional updates"),
        (write("three", "0", Serial, Unlogged), "conditional updates"),
        (
            write("strong", "0", Serial, Unlogged),
            "conditional updates",
        ),
        (
            write("three", "0", Any, Counter),
            "not supported for counter tables",
        ),
        (write("one dropped", "0", One, Logged), "unconfigured table"),
        (write("one virtual", "0", One, Logged), "virtual"),
    ] {
        assert!(fast.starts_with('!') && fast.contains(why), "{fast}");
        assert_eq!(fast, general);
    }
    assert!(plan_list_write(&state(), 2, One, Unlogged).is_ok());
    assert!(plan_list_write(&state(), 2, One, Logged).is_err());
}
