//! Statements that name some elements of a long collection read only those.

use std::ops::Range;
use std::time::Duration;

use cql_protocol::{OutgoingParameters, OutgoingValues};
use cql_types::Bound;
use cql_types::Consistency::{self, All, One, Quorum};
use node_cluster::ClusterFeature;
use node_env::injection::{Action, Parameters, Times};
use node_rpc::simulation::SimNetwork;
use rstest::rstest;

use super::{HEAL_TIMEOUT, Member, NODES, cluster_with, isolate};
use crate::machine::run;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int, m map<int, blob>)";

/// The map has more than an acceptor sends with a promise.
const MAP_BYTES: usize = 100_000;

async fn start(definitions: &[&str], is_finalized: bool) -> (SimNetwork, Vec<Member>) {
    cluster_with(NODES, 1, definitions, |_, machine| {
        if !is_finalized {
            let feature = ClusterFeature::FINALIZED.name().to_owned();
            let value = Parameters::from([("value".to_owned(), feature)]);
            let injections = &machine.injections;
            injections.enable_early("suppress_features", Action::Custom, Times::Always, value);
        }
    })
    .await
}

/// Gives row 1 long values at these keys, and short ones at 7 and 8.
async fn fill(member: &Member, table: &str, keys: Range<i32>, level: Consistency) {
    let value = vec![7; MAP_BYTES / 5];
    let values = [Bound::Value(&value[..])];
    let mut parameters = OutgoingParameters::new(level);
    parameters.values = OutgoingValues::Positional(&values);
    let mut client = member.node.connect(0).await.unwrap();
    for key in keys {
        let update = format!("UPDATE {table} SET m[{key}] = ? WHERE p = 1");
        client.query_with(&update, &parameters).await.unwrap();
    }
    let update = format!("UPDATE {table} SET m[7] = 0x07, m[8] = 0x08 WHERE p = 1");
    member.request(level, &update).await.unwrap();
}

async fn cells(member: &Member, level: Consistency, statement: &str) -> Vec<Vec<u8>> {
    let mut client = member.node.connect(0).await.unwrap();
    let parameters = OutgoingParameters::new(level);
    let response = client.query_with(statement, &parameters).await.unwrap();
    response.cells().into_iter().flatten().flatten().collect()
}

async fn analysis(member: &Member, level: Consistency, statement: &str) -> String {
    let lines = cells(member, level, &format!("EXPLAIN ANALYZE {statement}")).await;
    String::from_utf8(lines.join(&b'\n')).unwrap()
}

#[rstest]
fn a_slice_is_read_alone_once_the_upgrade_is_finalized(#[values(true, false)] is_finalized: bool) {
    run(1, async {
        let (_network, members) = start(&[TABLE], is_finalized).await;
        fill(&members[0], "k.t", 0..5, All).await;
        let select = "SELECT m[6..9] FROM k.t WHERE p = 1";
        let whole = cells(&members[0], All, "SELECT m[6..9], m FROM k.t WHERE p = 1").await;
        assert_eq!(cells(&members[0], All, select).await, whole[..1]);

        let plan = analysis(&members[0], One, select).await;
        let (_, total) = plan.split_once("replicas read").unwrap();
        let (before, _) = total.split_once(" bytes").unwrap();
        let bytes: usize = before.rsplit(' ').next().unwrap().parse().unwrap();
        assert_eq!(bytes < MAP_BYTES, is_finalized, "{plan}");
    });
}

#[rstest]
#[case::paxos(3, "", true)]
#[case::paxos_beside_the_previous_release(3, "", false)]
#[case::only_replica(1, "", true)]
#[case::strong(3, "WITH transactional_mode = 'full'", true)]
fn only_a_failed_condition_needs_the_whole_collection(
    #[case] replicas: u8,
    #[case] options: &str,
    #[case] is_finalized: bool,
) {
    run(1, async {
        let keyspace = format!(
            "CREATE KEYSPACE s WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {replicas}}}"
        );
        let table = format!("{} {options}", TABLE.replace("k.t", "s.t"));
        let (_network, members) = start(&[keyspace.as_str(), table.as_str()], is_finalized).await;
        let level = if options.is_empty() { All } else { Quorum };
        fill(&members[0], "s.t", 0..5, level).await;
        // Simulated time stands still, so those writes may be later than the clock of the only replica.
        tokio::time::sleep(Duration::from_secs(1)).await;

        let update = "UPDATE s.t SET v = 1, m[7] = 0x70 WHERE p = 1 IF m[7] = 0x07";
        let plan = analysis(&members[0], level, update).await;
        assert_eq!(
            plan.contains("reading from a majority"),
            !is_finalized,
            "{plan}"
        );
        let select = "SELECT v FROM s.t WHERE p = 1";
        assert_eq!(members[0].request(Quorum, select).await.unwrap(), [1]);

        let whole = cells(&members[0], Quorum, "SELECT m FROM s.t WHERE p = 1").await;
        let failed = cells(&members[0], level, update).await;
        assert!(failed[0] == [0] && failed[1..] == whole);
    });
}

/// The third replica has missed a write, so one acceptor reports the element and the other the whole map.
#[rstest]
#[case::holds_on_the_stale_one("0x07", false)]
#[case::fails_on_the_stale_one("0x70", true)]
fn acceptors_that_differ_on_an_element_do_not_decide_by_it(
    #[case] expected: &str,
    #[case] is_applied: bool,
) {
    run(1, async {
        let (network, members) = start(&[TABLE], true).await;
        let first = "UPDATE k.t SET m = {7: 0x07, 8: 0x08} WHERE p = 1";
        members[0].request(All, first).await.unwrap();
        members[0].set_hints(|hints| hints.window = Duration::ZERO);
        members[2].inject("rpc_receive_write", Action::Fail);
        let missed = "UPDATE k.t SET m[7] = 0x70, m[9] = 0x09 WHERE p = 1";
        members[0].request(Quorum, missed).await.unwrap();
        isolate(&network, 2);
        tokio::time::sleep(HEAL_TIMEOUT).await;
        members[2].end_injections();
        let whole = cells(&members[0], One, "SELECT m FROM k.t WHERE p = 1").await;

        let update = format!("UPDATE k.t SET v = 1 WHERE p = 1 IF m[7] = {expected}");
        let result = cells(&members[2], Quorum, &update).await;
        assert_eq!(result[0], [u8::from(is_applied)]);
        assert!(is_applied || result[1..] == whole);
    });
}

#[test]
fn a_leader_tests_an_element_of_a_map_that_it_could_not_read_whole() {
    run(1, async {
        let table = format!("{TABLE} WITH transactional_mode = 'full'");
        let (_network, members) = start(&[table.as_str()], true).await;
        // A leader reads at most 4 MiB for a condition.
        fill(&members[0], "k.t", 100..315, Quorum).await;
        let update = "UPDATE k.t SET v = 1 WHERE p = 1 IF m[7] = 0x07";
        assert_eq!(cells(&members[0], Quorum, update).await, [[1_u8]]);
    });
}
