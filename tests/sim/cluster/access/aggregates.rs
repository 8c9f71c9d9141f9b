//! The masks and rights of a role hold for the ranges that other nodes aggregate.

use std::time::Duration;

use cql_protocol::{ErrorCode, OutgoingParameters};
use cql_types::Consistency::One;
use tokio::time::sleep;

use super::super::aggregates::{delay_requests, delayed_requests, served};
use super::cluster;
use crate::machine::run;

#[test]
fn a_parallel_aggregate_shows_nothing_that_is_masked_or_revoked() {
    const MAX: &str = "SELECT max(v) FROM s.t USING TIMEOUT 10s";
    const COUNT: &str = "SELECT count(*) FROM s.t USING TIMEOUT 10s";
    run(1, async {
        let (_network, members) = cluster(2).await;
        let mut admin = members[0].node.connect(0).await.unwrap();
        for statement in [
            "CREATE KEYSPACE s WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND tablets = {'initial': 16}",
            "CREATE TABLE s.t (p int PRIMARY KEY, v int MASKED WITH DEFAULT)",
            "GRANT SELECT ON s.t TO ann",
        ] {
            admin.query(statement).await.unwrap();
        }
        for p in 1..=300 {
            let insert = format!("INSERT INTO s.t (p, v) VALUES ({p}, {p})");
            admin.query(&insert).await.unwrap();
        }
        let parameters = OutgoingParameters {
            page_size: Some(100),
            ..OutgoingParameters::new(One)
        };
        let mut ann = members[0].node.log_in(0, "ann").await.unwrap();
        let masked = ann.query_with(MAX, &parameters).await.unwrap().cells();
        assert_eq!(masked[0][0], Some(0_i32.to_be_bytes().to_vec()));
        assert_eq!(served(&members), [0, 0]);
        let clear = admin.query_with(MAX, &parameters).await.unwrap().cells();
        assert_eq!(clear[0][0], Some(300_i32.to_be_bytes().to_vec()));
        assert_ne!(served(&members[1..]), [0]);

        let delay = Duration::from_secs(2);
        delay_requests(&members[1..], delay);
        let revoking = async {
            sleep(delay / 4).await;
            assert!(delayed_requests(&members[1..]) > 0);
            admin.query("REVOKE SELECT ON s.t FROM ann").await.unwrap();
        };
        let (counted, ()) = tokio::join!(ann.query_with(COUNT, &parameters), revoking);
        assert_eq!(counted.unwrap_err().code(), Some(ErrorCode::Unauthorized));
    });
}
