//! Statements that name some elements of a long collection read only those.

use cql_protocol::{OutgoingParameters, OutgoingValues};
use cql_types::Bound;
use cql_types::Consistency::{self, All, One};
use node_cluster::ClusterFeature;
use node_env::injection::{Action, Parameters, Times};
use node_rpc::simulation::SimNetwork;
use rstest::rstest;

use super::{Member, NODES, cluster_with};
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

/// Gives row 1 long values at the keys 0 to 4, and short ones at 7 and 8.
async fn fill(member: &Member, table: &str, level: Consistency) {
    let value = vec![7; MAP_BYTES / 5];
    let values = [Bound::Value(&value[..])];
    let mut parameters = OutgoingParameters::new(level);
    parameters.values = OutgoingValues::Positional(&values);
    let mut client = member.node.connect(0).await.unwrap();
    for key in 0..5 {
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
        fill(&members[0], "k.t", All).await;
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
