//! CDC logs and their feeds, in scenarios that aim at one rule each.

mod cuts;
mod gaps;
mod injected_bugs;
mod limits;
mod options;
mod streams;

use cql_protocol::{ErrorCode, OutgoingParameters};
use cql_types::Consistency::{One, Quorum};
use messina_sim::changes::{COLUMNS, LogRow, Page, Position};
use messina_tests::client::ClientError;
use node_env::{Clock as _, Deadline, InjectedBugs};
use tokio::time::sleep;

use super::super::Member;
use super::{Cluster, SECOND, TIMEOUT, replication};

const ENABLED: &str = "'enabled': true";
const DISABLED: &str = "'enabled': false";
const LOGGED_KEYS: &str = "SELECT p FROM k.t_scylla_cdc_log";

#[derive(Clone, Copy)]
struct Setup {
    bugs: InjectedBugs,
    nodes: u8,
    factor: usize,
    is_strong: bool,
    /// The entries of the option `cdc`.
    cdc: &'static str,
}

const DEFAULT: Setup = Setup {
    bugs: InjectedBugs::NONE,
    nodes: 3,
    factor: 3,
    is_strong: false,
    cdc: ENABLED,
};

impl Setup {
    async fn start(self) -> Cluster {
        let cluster =
            Cluster::with_bugs(self.bugs, self.nodes, self.factor, "DROP KEYSPACE k").await;
        cluster.stop_balancer().await;
        let consistency = if self.is_strong {
            " AND consistency = 'global'"
        } else {
            ""
        };
        let replication = replication(self.factor);
        for statement in [
            format!(
                "CREATE KEYSPACE k WITH {replication} AND tablets = {{'initial': 1}}{consistency}"
            ),
            format!("CREATE TABLE k.t ({COLUMNS}) WITH cdc = {{{}}}", self.cdc),
        ] {
            cluster.node(1).run(One, &statement).await;
        }
        sleep(SECOND).await;
        cluster
    }
}

fn insert(key: i32) -> String {
    format!("INSERT INTO k.t (p, c) VALUES ({key}, 0)")
}

async fn write(member: &Member, key: i32) {
    member.run(Quorum, &insert(key)).await;
}

async fn alter(member: &Member, cdc: &str) {
    member
        .run(One, &format!("ALTER TABLE k.t WITH cdc = {{{cdc}}}"))
        .await;
}

async fn page(member: &Member, after: &str) -> Result<Page, ClientError> {
    let (mut client, select) = (member.node.connect(0).await?, Page::select(after));
    let response = client
        .query_with(&select, &OutgoingParameters::new(Quorum))
        .await?;
    Ok(Page::parse(response.cells()))
}

#[test]
fn a_feed_goes_on_through_the_conversion_of_its_table() {
    crate::machine::run(1, async {
        let cluster = DEFAULT.start().await;
        let member = cluster.node(1);
        let mut reader = Reader::from_now(member).await;
        write(member, 0).await;
        assert_eq!(reader.keys(member).await, [0]);
        // These are behind the reader's position when the table is converted, and one has a copy under another time.
        write(member, 1).await;
        member
            .run(Quorum, &(insert(2) + " USING TIMESTAMP 5"))
            .await;
        member.run(One, super::conversion::CONVERT).await;
        write(member, 3).await;
        assert_eq!(reader.keys(cluster.node(2)).await, [1, 2, 3]);
        assert_eq!(member.run(One, LOGGED_KEYS).await, [0, 1, 2, 3]);
    });
}

/// A consumer of the feed, which by default begins at the oldest change.
#[derive(Clone, Default)]
struct Reader(Position);

impl Reader {
    async fn from_now(member: &Member) -> Self {
        Self(page(member, "now()").await.unwrap().end)
    }

    async fn next_page(&mut self, member: &Member) -> Result<Vec<LogRow>, ClientError> {
        let page = page(member, &self.0.to_string()).await?;
        self.0 = page.end;
        Ok(page.rows.into_iter().map(|(row, _)| row).collect())
    }

    /// Reads all that has been written so far.
    async fn rows(&mut self, member: &Member) -> Vec<LogRow> {
        let is_strong = member
            .state()
            .schema
            .table("k", "t")
            .unwrap()
            .is_strongly_consistent;
        let (now, deadline) = (
            member.machine.sim.clock.wall_micros(),
            Deadline::after(TIMEOUT),
        );
        let mut rows = Vec::new();
        loop {
            let more = self.next_page(member).await.unwrap();
            if more.is_empty() && (is_strong || self.0.micros() > now) {
                return rows;
            }
            assert!(!deadline.has_passed(), "the feed does not end: {more:?}");
            rows.extend(more);
        }
    }

    async fn keys(&mut self, member: &Member) -> Vec<i32> {
        self.rows(member)
            .await
            .iter()
            .map(|row| row.key.0)
            .collect()
    }

    async fn assert_refused(&mut self, member: &Member, why: &str) {
        let error = self.next_page(member).await.unwrap_err();
        let is_expected =
            error.code() == Some(ErrorCode::Invalid) && error.to_string().contains(why);
        assert!(is_expected, "{error}");
    }
}
