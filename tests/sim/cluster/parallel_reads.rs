//! The parts of an `IN` or a scan are read in parallel, and give what reading them in turn would.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Partitions, ReadCommand};
use cql_protocol::{ErrorCode, OutgoingParameters};
use cql_schema::Table;
use cql_types::Consistency::{self, All, One, Quorum};
use cql_types::{PartitionKey, Token};
use futures_util::FutureExt as _;
use node_cluster::ClusterFeature;
use node_env::injection::{Action, Parameters, Times};
use node_env::{Deadline, Rng as _, SeededRng};
use node_query::QueryLimits;
use node_replica::ReadMode;
use node_rpc::simulation::{SimLink, SimNetwork};
use rstest::rstest;
use tokio::time::{Instant, sleep};

use super::{HEAL_TIMEOUT, Member, address, cluster_with};
use crate::machine::{Machine, run};

const SINGLE: &str =
    "{'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND tablets = {'initial': 64}";
const DOUBLE: &str =
    "{'class': 'NetworkTopologyStrategy', 'replication_factor': 2} AND tablets = {'initial': 16}";
const DOUBLE_64: &str =
    "{'class': 'NetworkTopologyStrategy', 'replication_factor': 2} AND tablets = {'initial': 64}";
const TRIPLE: &str =
    "{'class': 'NetworkTopologyStrategy', 'replication_factor': 3} AND tablets = {'initial': 64}";
const STRONG: &str = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 3} AND tablets = {'initial': 4} AND consistency = 'global'";

const TABLE: &str = "CREATE TABLE s.t (p int, c int, v int, PRIMARY KEY (p, c))";

/// So long that all other delays of the simulation do not add up to it.
const ONE_WAY: Duration = Duration::from_millis(50);

const TOMBSTONES_MAX: i32 = 200;

/// Three nodes with the table `s.t`.
async fn start(seed: u64, replication: &str) -> (SimNetwork, Vec<Member>) {
    let keyspace = format!("CREATE KEYSPACE s WITH replication = {replication}");
    cluster_with(3, seed, &[keyspace.as_str(), TABLE], |_, machine| {
        machine.options.query.limits = QueryLimits {
            tombstone_warn: 100,
            tombstone_fail: 200,
            ..QueryLimits::default()
        };
    })
    .await
}

fn table_of(member: &Member) -> Arc<Table> {
    let state = member.node.shared.published.load();
    Arc::clone(state.schema.table("s", "t").unwrap())
}

fn token(table: &Table, p: i32) -> Token {
    table.token(&PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap())
}

/// The first key from `from` on that a node stores.
fn key_of(member: &Member, from: i32) -> i32 {
    let (state, table) = (member.node.shared.published.load(), table_of(member));
    let is_stored = |p: &i32| state.owner(table.id, token(&table, *p)).is_some();
    (from..from + 1_000).find(is_stored).unwrap()
}

fn list(keys: impl IntoIterator<Item = i32>) -> String {
    Vec::from_iter(keys.into_iter().map(|p| p.to_string())).join(", ")
}

async fn insert(member: &Member, level: Consistency, p: i32, c: i32) {
    let insert = format!("INSERT INTO s.t (p, c, v) VALUES ({p}, {c}, {})", p + c);
    member.request(level, &insert).await.unwrap();
}

/// Runs a statement on the first node over slow links. Returns its cells and its round trips.
async fn round_trips(
    network: &SimNetwork,
    members: &[Member],
    level: Consistency,
    select: &str,
) -> (Vec<i32>, u128) {
    // It opens the connections.
    members[0].request(level, select).await.unwrap();
    for (from, to) in [(1, 2), (2, 1), (1, 3), (3, 1)] {
        let link = SimLink {
            is_cut: false,
            delay: ONE_WAY..ONE_WAY + Duration::from_micros(1),
        };
        network.set_link(address(from), address(to), link);
    }
    let began = Instant::now();
    let cells = members[0].request(level, select).await.unwrap();
    let trips = began.elapsed().as_millis() / (2 * ONE_WAY.as_millis());
    (cells, trips)
}

/// The reads of `s.t` that the storage of all nodes has served.
async fn storage_reads(members: &[Member]) -> u64 {
    sleep(Duration::from_millis(200)).await;
    let table = table_of(&members[0]).id;
    let counts = members.iter().map(|member| {
        let activity = member.node.shared.storage.table_activity();
        let [reads, scans, _] = activity.of(table);
        reads.count + scans.count
    });
    counts.sum()
}

#[test]
fn an_in_takes_one_round_trip_and_a_low_limit_reads_one_part() {
    run(1, async {
        let (network, members) = start(1, SINGLE).await;
        for p in 0..100 {
            insert(&members[0], One, p, 0).await;
        }
        let select = format!("SELECT p FROM s.t WHERE p IN ({})", list(0..100));
        let before = storage_reads(&members).await;
        let first = members[0].request(One, &format!("{select} LIMIT 1")).await;
        assert_eq!(first.unwrap(), [0]);
        let between = storage_reads(&members).await;
        assert_eq!(between - before, 1);

        members[0].request(One, &select).await.unwrap();
        let reads = storage_reads(&members).await - between;
        assert!(reads <= 5, "{reads} reads of five shards");
        let found = round_trips(&network, &members, One, &select).await;
        assert_eq!(found, (Vec::from_iter(0..100), 1));
    });
}

/// Writes 20 partitions, and returns the round trips of an `IN` of them.
async fn round_trips_of_in(network: &SimNetwork, members: &[Member]) -> u128 {
    for p in 0..20 {
        insert(&members[0], One, p, 0).await;
    }
    let select = format!("SELECT p FROM s.t WHERE p IN ({})", list(0..20));
    let (found, trips) = round_trips(network, members, One, &select).await;
    assert_eq!(found, Vec::from_iter(0..20));
    trips
}

#[rstest]
#[case::some_is_spare(2, true)]
#[case::none_is_spare(3, false)]
fn a_wave_takes_only_spare_memory(#[case] quarters_in_use: u64, #[case] is_parallel: bool) {
    run(1, async move {
        let (network, members) = start(1, SINGLE).await;
        let shards = members[0].node.shards.iter();
        let _held = Vec::from_iter(shards.map(|shard| {
            let memory = shard.service.executor.coordinator().read_memory();
            let bytes = memory.limit_bytes() / 4 * quarters_in_use;
            memory.try_acquire(bytes).unwrap()
        }));
        let trips = round_trips_of_in(&network, &members).await;
        assert_eq!(trips == 1, is_parallel, "{trips} round trips");
    });
}

#[test]
fn keys_share_no_request_until_the_upgrade_is_finalized() {
    run(1, async {
        let keyspace = format!("CREATE KEYSPACE s WITH replication = {SINGLE}");
        let (network, members) = cluster_with(3, 1, &[keyspace.as_str(), TABLE], |_, machine| {
            let feature = ClusterFeature::FINALIZED.name().to_owned();
            let value = Parameters::from([("value".to_owned(), feature)]);
            let injections = &machine.injections;
            injections.enable_early("suppress_features", Action::Custom, Times::Always, value);
        })
        .await;
        let trips = round_trips_of_in(&network, &members).await;
        assert!(trips > 1, "{trips} round trips");
    });
}

#[test]
fn a_sparse_scan_takes_few_round_trips_and_a_dense_one_does_not_read_ahead() {
    run(1, async {
        let (network, members) = start(1, SINGLE).await;
        for p in 0..640 {
            insert(&members[0], One, p, 0).await;
        }
        let before = storage_reads(&members).await;
        let first = members[0].request(One, "SELECT p FROM s.t LIMIT 1").await;
        assert_eq!(first.unwrap().len(), 1);
        assert_eq!(storage_reads(&members).await - before, 1);

        let select = "SELECT p FROM s.t WHERE v = 7 ALLOW FILTERING";
        let (found, trips) = round_trips(&network, &members, One, select).await;
        assert_eq!(found, [7]);
        assert!(trips <= 6, "{trips} round trips for 64 tablets");
    });
}

/// No tablet has enough rows to end a response, and all of them take more round trips than the timeout allows.
#[rstest]
#[case::one_replica(SINGLE, One)]
#[case::compared_replicas(DOUBLE_64, All)]
fn a_scan_of_small_parts_ends_its_page_after_half_of_its_timeout(
    #[case] replication: &'static str,
    #[case] level: Consistency,
) {
    run(1, async move {
        let (network, members) = start(1, replication).await;
        let (member, table) = (&members[0], table_of(&members[0]));
        for p in 0..640 {
            insert(member, level, p, 0).await;
        }
        let sparse = "SELECT p FROM s.t WHERE v = 7 ALLOW FILTERING";
        let limited = "SELECT p FROM s.t WHERE v >= 0 LIMIT 600 ALLOW FILTERING";
        let grouped = "SELECT max(p) FROM s.t GROUP BY p";
        // They open the connections of their shards.
        member.request(level, grouped).await.unwrap();
        let mut client = member.node.connect(0).await.unwrap();
        let unpaged = OutgoingParameters::new(level);
        client.query_with(sparse, &unpaged).await.unwrap();
        let (_, trips) = round_trips(&network, &members, level, sparse).await;

        // Nobody could resume an unpaged query, so it may use all of its time.
        let enough = ONE_WAY * 2 * u32::try_from(trips + 1).unwrap();
        member.set_options(|options| options.range_timeout = enough);
        assert_eq!(member.request(level, sparse).await.unwrap(), [7]);

        // The second round trip passes the half, and the third is the last that fits.
        member.set_options(|options| options.range_timeout = ONE_WAY * 39 / 5);
        let mut first = Vec::from_iter(0..640);
        assert_eq!(member.request(level, grouped).await.unwrap(), first);
        first.sort_by_key(|p| token(&table, *p));
        first.truncate(600);
        let number = |cell: Vec<u8>| i32::from_be_bytes(cell.try_into().unwrap());
        for (select, expected) in [(sparse, vec![7]), (limited, first)] {
            let (mut found, mut pages, mut state) = (Vec::new(), 0, None::<Vec<u8>>);
            while pages == 0 || state.is_some() {
                let parameters = OutgoingParameters {
                    page_size: Some(5_000),
                    paging_state: state.as_deref(),
                    ..OutgoingParameters::new(level)
                };
                let response = client.query_with(select, &parameters).await.unwrap();
                found.extend(response.cells().into_iter().flatten().flatten().map(number));
                state = response.rows().unwrap().metadata.paging_state.clone();
                pages += 1;
                assert!(pages <= 64, "{select} makes no progress");
            }
            assert_eq!(found, expected, "{select}");
            assert!(pages > 1, "{select}");
        }
    });
}

#[test]
fn a_node_that_the_page_does_not_reach_may_hang_or_fail() {
    run(1, async {
        let (_network, members) = start(1, SINGLE).await;
        let near = key_of(&members[0], 0);
        let far = key_of(&members[1], near + 1);
        for c in 0..3 {
            insert(&members[0], One, near, c).await;
        }
        let select = format!("SELECT c FROM s.t WHERE p IN ({near}, {far})");
        for action in [Action::Delay(Duration::from_secs(60)), Action::Fail] {
            members[1].inject("rpc_receive_read", action);
            let first = members[0].request(One, &format!("{select} LIMIT 3")).await;
            assert_eq!(first.unwrap(), [0, 1, 2]);
            let alone = format!("SELECT c FROM s.t WHERE p = {far}");
            let expected = members[0].request(One, &alone).await.unwrap_err();
            let error = members[0].request(One, &select).await.unwrap_err();
            assert_eq!(error.code(), expected.code(), "{error}");
            members[1].end_injections();
        }
    });
}

/// Polls a future only when all other tasks have had their time. Returns its output, and how often it has waited for them.
async fn count_waits<F: Future>(future: F) -> (F::Output, u32) {
    let (mut future, mut waits) = (pin!(future), 0);
    loop {
        if let Some(output) = future.as_mut().now_or_never() {
            return (output, waits);
        }
        sleep(Duration::from_millis(20)).await;
        waits += 1;
    }
}

/// The keys change their shard about 30 times. A filter above ONE makes a replica read mutations.
#[test]
fn a_replica_reads_the_keys_of_its_shards_in_parallel() {
    run(1, async {
        let (_network, members) = start(1, TRIPLE).await;
        for p in 0..60 {
            insert(&members[0], All, p, 0).await;
        }
        let (node, table) = (&members[0].node, table_of(&members[0]));
        let key = |p: i32| PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap();
        let keys = Vec::from_iter((0..60).map(key));
        let now = node.shared.env.clock.expiry_seconds();
        let mut command = ReadCommand::all_of(&table, Partitions::Keys(keys.clone()), now);
        (command.page.bytes, command.page.visits) = (256 << 10, 2_048);
        let local = node.shards[0].service.executor.coordinator().local_shards();
        let deadline = Deadline::after(Duration::from_secs(10));

        let reading = local.read_local(&table, &command, ReadMode::Paged, deadline);
        let (rows, waits) = count_waits(Box::pin(reading)).await;
        assert_eq!(rows.unwrap().row_count(), 60);
        assert!(waits <= 6, "{waits} waits for rows");

        let reading = local.read_mutations(&table, &command, ReadMode::Paged, deadline);
        let (rows, waits) = count_waits(Box::pin(reading)).await;
        let found = rows.unwrap().partitions.into_iter().map(|one| one.key);
        assert_eq!(Vec::from_iter(found), keys);
        assert!(waits <= 6, "{waits} waits for mutations");
    });
}

#[rstest]
#[case::eventually_consistent(TRIPLE)]
#[case::strongly_consistent(STRONG)]
fn explain_counts_the_shards_of_replicas(#[case] replication: &'static str) {
    run(1, async move {
        let (_network, members) = start(1, replication).await;
        let mut client = members[0].node.connect(0).await.unwrap();
        let explain = format!("EXPLAIN SELECT p FROM s.t WHERE p IN ({})", list(0..29));
        let parameters = OutgoingParameters::new(Quorum);
        let response = client.query_with(&explain, &parameters).await.unwrap();
        let cells = response.cells().into_iter().flatten().flatten();
        let text = String::from_utf8(Vec::from_iter(cells.flatten())).unwrap();
        assert!(text.contains("parallel: several partitions"), "{text}");
    });
}

/// Writes a partition of so many hundred rows.
async fn insert_hundreds(member: &Member, p: i32, hundreds: i32) {
    for first in (0..hundreds).map(|hundred| hundred * 100) {
        let insert = |c: i32| format!("INSERT INTO s.t (p, c, v) VALUES ({p}, {c}, {})", p + c);
        let writes = Vec::from_iter((first..first + 100).map(insert)).join("; ");
        let batch = format!("BEGIN UNLOGGED BATCH {writes}; APPLY BATCH");
        member.request(All, &batch).await.unwrap();
    }
}

/// One range would take a round trip for every 2,048 of the 48,000 rows.
#[test]
fn a_sparse_scan_reads_the_shards_of_its_replicas_in_parallel() {
    run(1, async {
        let network = SimNetwork::new(SeededRng::new(1).fork("network"));
        let mut members = Vec::new();
        for (number, shards) in [(1, 16), (2, 1), (3, 1)] {
            let mut machine = Machine::in_network(&network, number, 1);
            let node = machine.boot(shards).await.unwrap();
            members.push(Member {
                number,
                machine,
                node,
            });
        }
        let keyspace = format!("CREATE KEYSPACE s WITH replication = {TRIPLE}");
        for definition in [keyspace.as_str(), TABLE] {
            members[0].request(One, definition).await.unwrap();
        }
        sleep(Duration::from_secs(2)).await;
        for p in 0..480 {
            insert_hundreds(&members[0], p, 1).await;
        }
        let select = "SELECT p FROM s.t WHERE v = 300 ALLOW FILTERING";
        let mut expected = Vec::from_iter((201..=300).map(|p| vec![p]));
        let table = table_of(&members[0]);
        expected.sort_by_key(|row| token(&table, row[0]));
        assert_eq!(all_pages(&members[0], Quorum, select, 70).await, expected);

        let (found, trips) = round_trips(&network, &members, Quorum, select).await;
        assert_eq!(found, Vec::from_iter(201..=300));
        assert!(trips < 22, "{trips} round trips");
    });
}

/// One partition exceeds its share of a response, and another a whole response.
#[rstest]
#[case::one_set_of_replicas(TRIPLE)]
#[case::several_sets_of_replicas(DOUBLE)]
fn a_filtered_in_has_all_rows_of_long_partitions(#[case] replication: &'static str) {
    run(1, async move {
        let (_network, members) = start(1, replication).await;
        for p in 0..40 {
            insert(&members[0], All, p, 0).await;
        }
        insert_hundreds(&members[0], 5, 25).await;
        insert_hundreds(&members[0], 20, 8).await;
        let select = format!(
            "SELECT p, c FROM s.t WHERE p IN ({}) AND v >= 0 ALLOW FILTERING",
            list(0..40)
        );
        let rows_of = |p: i32| match p {
            5 => 2_500,
            20 => 800,
            _ => 1,
        };
        let expected = (0..40).flat_map(|p| (0..rows_of(p)).map(move |c| vec![p, c]));
        let rows = all_pages(&members[0], Quorum, &select, 1_000).await;
        assert_eq!(rows, Vec::from_iter(expected));
    });
}

/// Digests cannot confirm these reads, so the coordinator compares the mutations of each set of replicas.
#[rstest]
#[case::filtered("p", "AND v >= 10 ALLOW FILTERING", 10)]
#[case::distinct("DISTINCT p", "", 0)]
fn an_in_compares_its_sets_of_replicas_in_parallel(
    #[case] selection: &'static str,
    #[case] rest: &'static str,
    #[case] first: i32,
) {
    run(1, async move {
        let (network, members) = start(1, DOUBLE).await;
        for p in 0..40 {
            insert(&members[0], All, p, 0).await;
        }
        let keys = list(0..40);
        let select = format!("SELECT {selection} FROM s.t WHERE p IN ({keys}) {rest}");
        let (found, trips) = round_trips(&network, &members, Quorum, &select).await;
        assert_eq!(found, Vec::from_iter(first..40));
        assert!(trips <= 2, "{trips} round trips");
    });
}

#[test]
fn a_filtered_in_repairs_only_what_its_page_reaches() {
    run(1, async {
        let (_network, members) = start(1, DOUBLE).await;
        // The page ends in the first partition, but its wave asks for the next ones too.
        for c in 1..=20 {
            insert(&members[0], All, 0, c).await;
        }
        for p in 1..40 {
            insert(&members[0], All, p, 0).await;
        }
        members[0].set_hints(|hints| hints.window = Duration::ZERO);
        members[2].inject("rpc_receive_write", Action::Fail);
        for p in (1..40).step_by(2) {
            let update = format!("UPDATE s.t SET v = -1 WHERE p = {p} AND c = 0");
            members[0].request(One, &update).await.unwrap();
        }
        sleep(HEAL_TIMEOUT).await;
        members[2].end_injections();
        let keys = list(0..40);
        let select = |limit: i32| {
            format!("SELECT p FROM s.t WHERE p IN ({keys}) AND v > 0 LIMIT {limit} ALLOW FILTERING")
        };
        let first = members[0].request(Quorum, &select(19)).await;
        assert_eq!(first.unwrap(), [0; 19]);
        assert_eq!(members[0].counters().read_repairs.get(), 0);

        let expected = Vec::from_iter([0; 20].into_iter().chain((2..40).step_by(2)));
        let all = select(100);
        assert_ne!(members[2].request(One, &all).await.unwrap(), expected);
        assert_eq!(members[0].request(Quorum, &all).await.unwrap(), expected);
        assert_eq!(members[2].request(One, &all).await.unwrap(), expected);
    });
}

/// The first and the last key share a request.
#[rstest]
#[case::warning(150)]
#[case::failure(TOMBSTONES_MAX + 50)]
fn tombstones_count_only_if_the_page_reaches_them(#[case] tombstones: i32) {
    run(1, async {
        let (_network, members) = start(1, SINGLE).await;
        let first = key_of(&members[1], 0);
        let second = key_of(&members[0], first + 1);
        let last = key_of(&members[1], second + 1);
        for (p, c) in [(first, 0), (second, 1), (second, 2)] {
            insert(&members[0], One, p, c).await;
        }
        for c in 0..tombstones {
            let delete = format!("DELETE FROM s.t WHERE p = {last} AND c = {c}");
            members[0].request(One, &delete).await.unwrap();
        }
        let select = format!("SELECT c FROM s.t WHERE p IN ({first}, {second}, {last})");
        assert_eq!(members[0].warnings(&format!("{select} LIMIT 3")).await, "");
        if tombstones < TOMBSTONES_MAX {
            let warnings = members[0].warnings(&select).await;
            assert!(warnings.contains("150 tombstone"), "{warnings}");
        } else {
            let error = members[0].request(One, &select).await.unwrap_err();
            assert_eq!(error.code(), Some(ErrorCode::ReadFailure), "{error}");
        }
    });
}

/// The rows of all pages, each of which but the last must be full.
async fn all_pages(member: &Member, level: Consistency, select: &str, size: i32) -> Vec<Vec<i32>> {
    let mut client = member.node.connect(0).await.unwrap();
    let (mut rows, mut state) = (Vec::new(), None::<Vec<u8>>);
    let number = |cell: Option<Vec<u8>>| i32::from_be_bytes(cell.unwrap().try_into().unwrap());
    loop {
        let parameters = OutgoingParameters {
            page_size: Some(size),
            paging_state: state.as_deref(),
            ..OutgoingParameters::new(level)
        };
        let response = client.query_with(select, &parameters).await.unwrap();
        let page = response.cells();
        let count = i32::try_from(page.len()).unwrap();
        for row in page {
            rows.push(Vec::from_iter(row.into_iter().map(number)));
        }
        state = response.rows().unwrap().metadata.paging_state.clone();
        if state.is_none() {
            assert!(count <= size, "{select}");
            return rows;
        }
        assert_eq!(count, size, "{select}");
    }
}

#[rstest]
#[case::one_replica(1, SINGLE, One)]
#[case::nearest_replica(2, DOUBLE, One)]
#[case::two_replicas(3, DOUBLE, All)]
#[case::all_nodes_are_replicas(5, TRIPLE, Quorum)]
#[case::strongly_consistent(4, STRONG, Quorum)]
fn pages_agree_with_a_model(
    #[case] seed: u64,
    #[case] replication: &'static str,
    #[case] level: Consistency,
) {
    run(seed, async move {
        let (_network, members) = start(seed, replication).await;
        let (mut rng, table) = (SeededRng::new(seed), table_of(&members[0]));
        let mut below = |bound: u64| i32::try_from(rng.below(bound)).unwrap();
        let written = if level == One { All } else { level };
        let mut model = Vec::new();
        for p in 0..60 {
            let rows = if below(10) == 0 { 25 } else { below(3) };
            for c in 0..rows {
                if below(12) == 0 {
                    let delete = format!("DELETE FROM s.t WHERE p = {p} AND c = {c}");
                    members[0].request(written, &delete).await.unwrap();
                } else {
                    insert(&members[0], written, p, c).await;
                    model.push(vec![p, c]);
                }
            }
        }
        for member in members.iter().cycle().take(90) {
            let (mut expected, mut conditions) = (model.clone(), Vec::new());
            if below(3) == 0 {
                expected.sort_by_key(|row| token(&table, row[0]));
            } else {
                let keys = Vec::from_iter((0..70).filter(|p| *p == 0 || below(3) > 0));
                expected.retain(|row| keys.contains(&row[0]));
                conditions.push(format!("p IN ({})", list(keys)));
            }
            if below(3) == 0 {
                let least = below(70);
                expected.retain(|row| row[0] + row[1] >= least);
                conditions.push(format!("v >= {least}"));
            }
            let mut select = "SELECT p, c FROM s.t".to_owned();
            if !conditions.is_empty() {
                select = format!("{select} WHERE {}", conditions.join(" AND "));
            }
            if below(4) == 0 {
                expected.dedup_by_key(|row| row[0]);
                select.push_str(" PER PARTITION LIMIT 1");
            }
            let limit = if below(2) == 0 { 1 + below(60) } else { 9_999 };
            expected.truncate(usize::try_from(limit).unwrap());
            let select = format!("{select} LIMIT {limit} ALLOW FILTERING");
            let size = if below(4) == 0 { 5_000 } else { 1 + below(50) };
            let rows = all_pages(member, level, &select, size).await;
            assert_eq!(rows, expected, "{select} in pages of {size}");
        }
    });
}
