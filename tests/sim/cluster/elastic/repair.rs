//! Repair: what it exchanges, and when it runs.

mod ballot_floors;
mod bounded_state;
mod cdc_log;
mod damage;
mod damaged_files;
mod dead_replicas;
mod healed_nodes;
mod incremental;
mod large_deletions;
mod old_commits;
mod only_copies;
mod orphans;
mod retained_rows;
mod sessions;
mod spellings;
mod system_tables;
mod tombstones;

use backend_memory::EngineKind;
use cql_types::Consistency::{All, One};
use cql_types::{Seconds, Token};
use messina_sim::tablets::tablets;
use node_api::{RepairRequest, RepairTablets};
use node_env::injection::Action;
use node_env::{InjectedBugs, Rng as _, SeededRng};
use node_repair::{RepairProgress, RepairStatus};
use tokio::time::sleep;

use super::super::{Member, address};
use super::{Cluster, HOLD, SECOND, TABLE, all_keys, begin_move, until};
use crate::machine::run;

const TEXTS: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v text)";

fn whole() -> RepairRequest {
    RepairRequest {
        keyspace: "k".to_owned(),
        tablets: RepairTablets::All,
        ..RepairRequest::default()
    }
}

impl Member {
    async fn try_repair(&self, request: RepairRequest) -> Result<RepairProgress, String> {
        let node = &self.node.shared;
        let id = messina::request_repair(node, &request).map_err(|error| error.to_string())?;
        let task = node
            .repairs
            .tasks
            .list()
            .into_iter()
            .find(|task| task.id == id.task)
            .unwrap();
        until("a repair has ended", || task.has_ended()).await;
        // Until all have its time.
        sleep(SECOND / 10).await;
        task.outcome().await.map(|()| task.job.progress())
    }

    /// Gives how many rows it has written.
    pub(super) async fn repair_all(&self) -> u64 {
        self.try_repair(whole()).await.unwrap().rows_written
    }

    fn repair_times(&self) -> Vec<Option<Seconds>> {
        let state = self.state();
        let map = state
            .tablets
            .get(state.schema.table("k", "t").unwrap().id)
            .unwrap();
        map.ranges()
            .map(|(first, _)| map.repair_times(first).repaired)
            .collect()
    }

    /// What it stores of `k.t`, tombstones included.
    async fn fragments(&self) -> Vec<String> {
        let mut client = self.node.connect(0).await.unwrap();
        let rows = client
            .query("SELECT * FROM MUTATION_FRAGMENTS(k.t)")
            .await
            .unwrap()
            .cells();
        rows.into_iter()
            .map(|row| {
                row.into_iter()
                    .flatten()
                    .map(|cell| cell.escape_ascii().to_string() + " ")
                    .collect()
            })
            .collect()
    }

    /// Runs statements that no other replica hears of.
    pub(super) async fn run_alone(&self, statements: &[&str]) {
        self.inject("rpc_send_write", Action::Fail);
        for statement in statements {
            self.run(One, statement).await;
        }
        sleep(SECOND / 100).await;
        self.node
            .shared
            .env
            .injections
            .disable("rpc_send_write")
            .unwrap();
    }
}

impl Cluster {
    /// At factor 3, without hints or moves.
    async fn for_repair(bugs: InjectedBugs, nodes: u8, table: &str) -> Self {
        Self::found_for_repair(Self::empty(bugs), nodes, table).await
    }

    /// The same with three nodes of one engine.
    async fn for_repair_on(engine: EngineKind, table: &str) -> Self {
        let empty = Self {
            engine: Some(engine),
            ..Self::empty(InjectedBugs::NONE)
        };
        Self::found_for_repair(empty, 3, table).await
    }

    async fn found_for_repair(empty: Self, nodes: u8, table: &str) -> Self {
        let cluster = Self::found(empty, nodes, 3, table).await;
        cluster.stop_balancer().await;
        cluster.set_hint_window(0);
        cluster
    }

    pub(super) fn set_hint_window(&self, seconds: u32) {
        self.members
            .iter()
            .for_each(|member| member.set_hints(|hints| hints.window = seconds * SECOND));
    }

    pub(super) fn repair_automatically(&self, interval_s: u32) {
        for config in self.members.iter().map(|member| &member.node.shared.config) {
            let mut changed = node_config::Config::clone(&config.load());
            (
                changed.options.auto_repair_enabled,
                changed.options.auto_repair_interval_in_seconds,
            ) = (true, interval_s);
            config.publish(changed);
        }
    }

    /// Writes 100 bytes for each key to a table like [`TEXTS`].
    async fn write_texts(&self, keys: std::ops::Range<i32>) {
        for keys in Vec::from_iter(keys).chunks(25) {
            let insert = |key: &i32| {
                let mut rng = SeededRng::new(key.unsigned_abs().into());
                let text =
                    String::from_iter((0..10).map(|_| format!("{:010x}", rng.below(1 << 40))));
                format!("INSERT INTO k.t (p, v) VALUES ({key}, '{text}');")
            };
            let inserts = String::from_iter(keys.iter().map(insert));
            let batch = format!("BEGIN UNLOGGED BATCH {inserts} APPLY BATCH");
            self.node(1).run(All, &batch).await;
        }
    }

    async fn purge_all(&self) {
        for member in &self.members {
            member.node.purge().await.unwrap();
        }
    }
}

fn random_write(rng: &mut SeededRng, time: u64) -> String {
    let (p, c, n) = (rng.below(3), rng.below(60), rng.below(9));
    let (row, using) = (
        format!("WHERE p = {p} AND c = {c}"),
        format!("k.t USING TIMESTAMP {time}"),
    );
    match rng.below(24) {
        0 => format!("DELETE FROM k.t USING TIMESTAMP {} WHERE p = {p}", time / 3),
        1..=3 => format!(
            "DELETE FROM {using} WHERE p = {p} AND c > {c} AND c <= {}",
            c + n
        ),
        4 => format!("DELETE FROM {using} {row}"),
        5 => format!("DELETE v, m[{n}] FROM {using} {row}"),
        6 | 7 => format!("UPDATE {using} SET s[{n}] = {c} WHERE p = {p}"),
        8 => format!("UPDATE {using} SET m = {{{n}: 'new'}} {row}"),
        9 => format!("UPDATE {using} AND TTL 1000 SET v = {n} {row}"),
        _ => format!(
            "UPDATE {using} SET v = {n}, m[{n}] = '{}' {row}",
            "x".repeat(rng.index(900))
        ),
    }
}

#[test]
fn replicas_get_the_merge_of_all_however_they_store_it() {
    for seed in crate::seeds(3) {
        run(seed, async {
            let table = "CREATE TABLE k.t (p int, c int, s map<int, int> STATIC, v int, m map<int, text>, PRIMARY KEY (p, c))";
            let (mut cluster, mut rng) = (
                Cluster::for_repair(InjectedBugs::NONE, 3, table).await,
                SeededRng::new(seed),
            );
            let mut machine = cluster.kill(2).await;
            machine.options.storage.part_bytes = 40;
            cluster.start(2, machine).await;
            sleep(3 * SECOND).await;
            cluster.set_hint_window(0);
            cluster
                .node(1)
                .run(One, &table.replace("k.t", "k.model"))
                .await;
            for time in 1..250 {
                let (member, write) =
                    (&cluster.members[rng.index(3)], random_write(&mut rng, time));
                member.run(All, &write.replace("k.t", "k.model")).await;
                if rng.one_in(3) {
                    member.run_alone(&[&write]).await
                } else {
                    drop(member.run(All, &write).await)
                }
                if rng.one_in(40) {
                    member.node.purge().await.unwrap();
                }
            }
            assert!(cluster.node(2).repair_all().await > 0);
            assert_eq!(
                cluster.node(3).repair_all().await,
                0,
                "equal replicas exchange rows"
            );
            for member in &cluster.members {
                assert_eq!(member.fragments().await, cluster.node(1).fragments().await);
                let mut client = member.node.connect(0).await.unwrap();
                let model = client.query("SELECT * FROM k.model").await.unwrap().cells();
                assert_eq!(
                    client.query("SELECT * FROM k.t").await.unwrap().cells(),
                    model
                );
            }
        });
    }
}

#[test]
fn only_the_cell_that_differs_travels_of_a_large_row() {
    run(1, async {
        let cluster = Cluster::for_repair(
            InjectedBugs::NONE,
            3,
            "CREATE TABLE k.t (p int PRIMARY KEY, m map<int, text>)",
        )
        .await;
        let put = |key: i32, letter: &str| {
            format!(
                "UPDATE k.t SET m[{key}] = '{}' WHERE p = 0",
                letter.repeat(4_000)
            )
        };
        for key in 0..100 {
            cluster.node(1).run(All, &put(key, "a")).await;
        }
        cluster.node(3).run_alone(&[&put(70, "b")]).await;
        let repaired = cluster.node(1).try_repair(whole()).await.unwrap();
        assert!(
            repaired.rows_written == 2 && repaired.network_bytes < 80_000,
            "{repaired:?}"
        );
        let select = format!(
            "SELECT p FROM k.t WHERE m[70] = '{}' ALLOW FILTERING",
            "b".repeat(4_000)
        );
        assert_eq!(cluster.node(2).run(One, &select).await, [0]);
    });
}

#[test]
fn views_and_indexes_follow() {
    run(1, async {
        let cluster = Cluster::for_repair(InjectedBugs::NONE, 3, TABLE).await;
        for statement in [
            "CREATE INDEX ON k.t (v) USING 'sai'",
            "CREATE MATERIALIZED VIEW k.v AS SELECT * FROM k.t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)",
        ] {
            cluster.node(1).run(One, statement).await;
        }
        sleep(SECOND).await;
        for number in 1..=2 {
            cluster
                .node(number)
                .run_alone(&[&format!(
                    "UPDATE k.t USING TIMESTAMP {number} SET v = {number} WHERE p = 0"
                )])
                .await;
        }
        cluster.node(3).repair_all().await;
        sleep(3 * SECOND).await;
        for member in &cluster.members {
            assert_eq!(member.run(One, "SELECT v FROM k.v").await, [2]);
            assert_eq!(member.run(One, "SELECT p FROM k.t WHERE v = 2").await, [0]);
        }
    });
}

#[test]
fn dropped_and_expired_hints_start_a_repair_and_delivered_ones_do_not() {
    for (window_s, repairs) in [(0, true), (5, true), (3_600, false)] {
        run(1, async {
            let mut cluster = Cluster::for_repair(InjectedBugs::NONE, 3, TABLE).await;
            cluster.set_hint_window(window_s);
            cluster.repair_automatically(0);
            let (_, machine) = cluster.lose(3).await;
            cluster.fill(One).await;
            sleep(10 * SECOND).await;
            cluster.start(3, machine).await;
            sleep(45 * SECOND).await;
            assert_eq!(cluster.node(3).keys("k.t").await, all_keys());
            assert_eq!(
                cluster.node(1).repair_times().iter().any(Option::is_some),
                repairs
            );
        });
    }
}

#[test]
fn the_status_names_the_node_that_holds_repair_back() {
    run(1, async {
        let mut cluster = Cluster::for_repair(InjectedBugs::NONE, 3, TABLE).await;
        let status = |cluster: &Cluster| {
            let (node, state) = (&cluster.node(1).node.shared, cluster.node(1).state());
            RepairStatus::of(
                state.schema.table("k", "t").unwrap(),
                &state,
                &node.liveness.down.load(),
                &node.repairs,
                5,
                node.env.clock.expiry_seconds(),
            )
            .unwrap()
        };
        cluster.repair_automatically(5);
        sleep(25 * SECOND).await;
        assert!(!status(&cluster).is_overdue && status(&cluster).blocked_by.is_empty());
        let (host, _machine) = cluster.lose(3).await;
        sleep(11 * SECOND).await;
        assert!(status(&cluster).is_overdue && status(&cluster).blocked_by == [host].into());
        let error = cluster.node(1).try_repair(whole()).await.unwrap_err();
        assert!(error.contains("127.0.0.3 is down"), "{error}");
    });
}

#[test]
fn a_split_keeps_the_repair_time_and_a_merge_takes_the_earliest() {
    run(1, async {
        let cluster = Cluster::new(3, 3, TABLE).await;
        let node = cluster.node(1);
        let resize = async |count| {
            node.run(
                One,
                &format!("ALTER TABLE k.t WITH tablets = {{'min_tablet_count': {count}}}"),
            )
            .await
        };
        node.repair_all().await;
        let first = node.repair_times()[0];
        resize(32).await;
        until("tablets split", || node.repair_times().len() >= 32).await;
        assert!(first.is_some() && node.repair_times().iter().all(|time| *time == first));
        sleep(2 * SECOND).await;
        let state = node.state();
        let odd = Vec::from_iter(
            tablets(&state)
                .iter()
                .step_by(2)
                .map(|tablet| tablet.last_token),
        );
        node.try_repair(RepairRequest {
            tablets: RepairTablets::Owning(odd.clone()),
            ..whole()
        })
        .await
        .unwrap();
        assert_eq!(
            node.repair_times()
                .iter()
                .filter(|time| **time > first)
                .count(),
            odd.len()
        );
        resize(1).await;
        until("tablets merge", || node.repair_times().len() < 24).await;
        let merged = node.state();
        let map = merged
            .tablets
            .get(merged.schema.table("k", "t").unwrap().id)
            .unwrap();
        assert!(
            tablets(&state)
                .iter()
                .skip(1)
                .step_by(2)
                .all(|tablet| map.repair_times(tablet.last_token).repaired == first)
        );
    });
}

#[test]
fn bad_requests_are_refused_and_a_part_of_a_tablet_gets_no_time() {
    run(1, async {
        let cluster = Cluster::for_repair(InjectedBugs::NONE, 4, TABLE).await;
        let (replicas, others) = cluster.replicas(0);
        let part = RepairRequest {
            ranges: vec![(Token(5), Token(9))],
            ..whole()
        };
        assert_eq!(others[0].try_repair(part).await.unwrap().tablets_done, 1);
        assert!(others[0].repair_times().iter().all(Option::is_none));
        others[0].inject("stream_before_fetch", HOLD);
        begin_move(0, replicas[0], others[0]).await;
        for (request, text) in [
            (
                RepairRequest {
                    tables: vec!["x".to_owned()],
                    ..whole()
                },
                "does not exist",
            ),
            (
                RepairRequest {
                    hosts: vec![address(9).to_string()],
                    ..whole()
                },
                "is no node",
            ),
            (
                RepairRequest {
                    hosts: vec![address(1).to_string()],
                    ..whole()
                },
                "at least two replicas",
            ),
            (
                RepairRequest {
                    data_centers: vec!["x".to_owned()],
                    ..whole()
                },
                "is no data center",
            ),
            (whole(), "stage streaming"),
        ] {
            let error = others[0].try_repair(request).await.unwrap_err();
            assert!(error.contains(text), "{error}");
        }
        assert_eq!(
            others[0]
                .repair_times()
                .iter()
                .filter(|time| time.is_none())
                .count(),
            1
        );
    });
}

#[test]
fn a_flush_of_one_replica_during_a_session_is_no_difference() {
    run(1, async {
        let cluster = Cluster::for_repair(InjectedBugs::NONE, 3, TABLE).await;
        let node = cluster.node(1);
        cluster
            .node(2)
            .inject("rpc_receive_repair", Action::Delay(SECOND));
        let (written, ()) = tokio::join!(node.repair_all(), async {
            // Behind the steps that open and flush.
            sleep(SECOND * 5 / 2).await;
            for p in 0..10 {
                node.run(All, &format!("INSERT INTO k.t (p, v) VALUES ({p}, 1)"))
                    .await;
            }
            node.node.purge().await.unwrap();
        });
        assert_eq!(written, 0);
    });
}
