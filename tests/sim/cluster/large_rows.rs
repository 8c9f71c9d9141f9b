//! Rows and writes that are larger than a read may hold, or than a node takes from another.

use std::time::Duration;

use cql_protocol::{ErrorCode, OutgoingParameters, OutgoingValues};
use cql_types::Bound;
use cql_types::Consistency::{self, All, One, Quorum};
use messina_tests::client::ClientError;
use node_coordinator::LargeResponses;
use node_env::injection::Action;
use node_storage::{LogOptions, PART_BYTES};
use tokio::time::sleep;

use super::hints::are_delivered;
use super::{HEAL_TIMEOUT, Member, NODES, cluster, cluster_with};
use crate::machine::{Machine, run};

/// Runs a statement with a value of so many bytes.
async fn write(
    member: &Member,
    level: Consistency,
    statement: &str,
    bytes: usize,
) -> Result<(), ClientError> {
    let value = vec![7; bytes];
    let values = [Bound::Value(&value[..])];
    let mut parameters = OutgoingParameters::new(level);
    parameters.values = OutgoingValues::Positional(&values);
    let mut client = member.node.connect(0).await?;
    client.query_with(statement, &parameters).await.map(drop)
}

/// The length of the one value that a statement selects.
async fn length(member: &Member, level: Consistency, select: &str) -> Result<usize, ClientError> {
    let mut client = member.node.connect(0).await?;
    let parameters = OutgoingParameters::new(level);
    let cells = client.query_with(select, &parameters).await?.cells();
    Ok(cells[0][0].as_ref().map_or(0, Vec::len))
}

/// The last member misses a write, and gets no hint.
async fn missed(members: &[Member], statement: &str) {
    members[0].set_hints(|hints| hints.window = Duration::ZERO);
    members[2].inject("rpc_receive_write", Action::Fail);
    members[0].request(Quorum, statement).await.unwrap();
    sleep(HEAL_TIMEOUT).await;
    members[2].end_injections();
}

#[test]
fn small_columns_of_a_row_that_no_answer_holds_are_compared() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int, c int, v int, l list<int>, m map<int, blob>, \
                     s int STATIC, sm map<int, blob> STATIC, PRIMARY KEY (p, c))";
        let (_network, members) = cluster_with(NODES, 1, &[table], |_, machine| {
            machine.options.large_responses = LargeResponses::new(1, 300_000);
            machine.options.storage.part_bytes = PART_BYTES;
        })
        .await;
        let (reader, row) = (&members[2], "WHERE p = 1 AND c = 2");
        for key in 0..20 {
            for update in [
                format!("m[{key}] = ? {row}"),
                format!("sm[{key}] = ? WHERE p = 1"),
            ] {
                let update = format!("UPDATE k.t SET {update}");
                write(&members[0], All, &update, 20_000).await.unwrap();
            }
        }
        let count = "SELECT CAST(count(*) AS int) FROM k.t";
        assert_eq!(
            reader
                .request(Quorum, "SELECT DISTINCT p FROM k.t")
                .await
                .unwrap(),
            [1]
        );

        for (value, select) in (10..).zip([
            format!("SELECT v FROM k.t {row}"),
            "SELECT v FROM k.t".to_owned(),
            "SELECT v FROM k.t WHERE v > 0 ALLOW FILTERING".to_owned(),
            "SELECT max(v) FROM k.t".to_owned(),
            "SELECT DISTINCT s FROM k.t WHERE p = 1".to_owned(),
        ]) {
            missed(
                &members,
                &format!("UPDATE k.t SET v = {value}, s = {value} {row}"),
            )
            .await;
            for level in [Quorum, One] {
                assert_eq!(
                    reader.request(level, &select).await.unwrap(),
                    [value],
                    "{select}"
                );
            }
        }

        missed(
            &members,
            &format!("UPDATE k.t SET m[3] = 0x00000009, l = [1, 2] {row}"),
        )
        .await;
        let element = format!("SELECT m[3] FROM k.t {row}");
        assert_eq!(reader.request(Quorum, &element).await.unwrap(), [9]);
        let by_index = format!("UPDATE k.t SET l[1] = 5 {row}");
        reader.request(Quorum, &by_index).await.unwrap();

        let whole = reader
            .request(Quorum, "SELECT m FROM k.t")
            .await
            .unwrap_err();
        assert_eq!(whole.code(), Some(ErrorCode::Invalid), "{whole}");

        // Every cell that the reader has is dead, which it takes several rounds to find out without repairs.
        let unrepaired = "ALTER TABLE k.t WITH read_repair = 'NONE'";
        reader.request(One, unrepaired).await.unwrap();
        missed(&members, "DELETE FROM k.t WHERE p = 1").await;
        assert_eq!(reader.request(One, count).await.unwrap(), [1]);
        assert_eq!(reader.request(Quorum, count).await.unwrap(), [0]);
    });
}

#[test]
fn a_comparison_holds_a_long_row_only_with_a_reservation() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, v int, body blob)";
        let (_network, members) = cluster_with(NODES, 1, &[table], |_, machine| {
            machine.options.storage.part_bytes = PART_BYTES;
        })
        .await;
        let insert = "INSERT INTO k.t (p, v, body) VALUES (1, 1, ?)";
        write(&members[0], All, insert, 20_000).await.unwrap();
        // It has one shard.
        let reader = &members[1];
        let memory = reader.node.shards[0]
            .service
            .executor
            .coordinator()
            .read_memory();
        reader.inject("rpc_send_versions", Action::Delay(Duration::from_secs(1)));
        for (column, bytes, takes_room) in [("v", 4, false), ("body", 20_000, true)] {
            let select = format!("SELECT {column} FROM k.t WHERE p = 1 AND v = 1 ALLOW FILTERING");
            let (found, taken) = tokio::join!(length(reader, Quorum, &select), async {
                sleep(Duration::from_millis(500)).await;
                memory.used_bytes()
            });
            assert_eq!((found.unwrap(), taken > 0), (bytes, takes_room));
        }

        // A row of this length is repaired whole, whatever is selected.
        let body = "00".repeat(10_000);
        missed(
            &members,
            &format!("INSERT INTO k.t (p, v, body) VALUES (2, 2, 0x{body})"),
        )
        .await;
        assert_eq!(
            members[2]
                .request(Quorum, "SELECT v FROM k.t WHERE p = 2")
                .await
                .unwrap(),
            [2]
        );
        let body = length(&members[2], One, "SELECT body FROM k.t WHERE p = 2").await;
        assert_eq!(body.unwrap(), 10_000);
    });
}

#[test]
fn a_scan_repairs_rows_whole_that_exceed_the_share_of_a_wave() {
    run(1, async {
        let definitions = [
            "CREATE KEYSPACE s WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 2} \
             AND tablets = {'initial': 64}",
            "CREATE TABLE s.t (p int PRIMARY KEY, a blob, b blob)",
        ];
        let (_network, members) = cluster_with(NODES, 1, &definitions, |_, machine| {
            machine.options.storage.part_bytes = PART_BYTES;
        })
        .await;
        members[0].set_hints(|hints| hints.window = Duration::ZERO);
        members[2].inject("rpc_receive_write", Action::Fail);
        let cells = || (0..8).flat_map(|p| [(p, "a"), (p, "b")]);
        for (p, column) in cells() {
            let insert = format!("INSERT INTO s.t (p, {column}) VALUES ({p}, ?)");
            write(&members[0], One, &insert, 10_000).await.unwrap();
        }
        sleep(HEAL_TIMEOUT).await;
        members[2].end_injections();

        let keys = members[0].request(All, "SELECT p FROM s.t").await;
        assert_eq!(keys.unwrap(), Vec::from_iter(0..8));
        for (p, column) in cells() {
            let select = format!("SELECT {column} FROM s.t WHERE p = {p}");
            let bytes = length(&members[2], One, &select).await;
            assert_eq!(bytes.unwrap(), 10_000, "{select}");
        }
    });
}

#[test]
fn a_value_that_a_node_does_not_take_blocks_no_hint_and_is_read_through_it() {
    /// Every node takes requests of 20 MiB.
    const VALUE_BYTES: usize = (20 << 20) + 1;
    run(1, async {
        let tables = [
            "CREATE TABLE k.files (p int PRIMARY KEY, v blob)",
            "CREATE TABLE k.t (p int PRIMARY KEY)",
        ];
        let (network, members) = cluster_with(NODES, 1, &tables, |number, machine| {
            let options = &mut machine.options;
            options.storage.part_bytes = PART_BYTES;
            if number == 1 {
                options.storage.log = LogOptions::with_segments(42 << 20);
                options.storage.memtable_bytes = 256 << 20;
                (options.query.frame_bytes, options.query.request_bytes) = (32 << 20, 64 << 20);
            }
        })
        .await;
        // These keep nothing of the tables.
        let [late, mut small] = [4, 5].map(|number| {
            let mut machine = Machine::in_network(&network, number, 1);
            machine.set_num_tokens(0);
            machine
        });
        let late = Member::start(4, late).await;
        small.options.large_responses = LargeResponses::new(1, 1 << 20);
        let small = Member::start(5, small).await;

        members[2].inject("rpc_receive_write", Action::Fail);
        members[0].insert(Quorum, "k.t", 1).await.unwrap();
        let insert = "INSERT INTO k.files (p, v) VALUES (1, ?)";
        write(&members[0], One, insert, VALUE_BYTES).await.unwrap();
        sleep(HEAL_TIMEOUT).await;
        members[0].insert(Quorum, "k.t", 2).await.unwrap();
        sleep(HEAL_TIMEOUT).await;
        assert!(are_delivered(&members[0]).await);
        assert_eq!(members[2].keys("k.t").await, [1, 2]);
        assert_eq!(members[0].counters().hints_discarded.get(), 2);

        // Only the first node has it.
        for member in &members[1..] {
            member.inject("rpc_receive_read", Action::Fail);
        }
        let select = "SELECT v FROM k.files WHERE p = 1";
        assert_eq!(length(&late, One, select).await.unwrap(), VALUE_BYTES);
        let refused = length(&small, One, select).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::Invalid), "{refused}");
    });
}

#[test]
fn a_write_at_any_is_kept_although_no_replica_takes_a_message_of_its_size() {
    run(1, async {
        let table = "CREATE TABLE k.files (p int PRIMARY KEY, v blob)";
        let (network, _members) = cluster(1, &[table]).await;
        let mut machine = Machine::in_network(&network, 4, 1);
        machine.set_num_tokens(0);
        let options = &mut machine.options;
        options.storage.part_bytes = PART_BYTES;
        options.storage.log = LogOptions::with_segments(42 << 20);
        options.storage.memtable_bytes = 256 << 20;
        (options.query.frame_bytes, options.query.request_bytes) = (32 << 20, 64 << 20);
        let large = Member::start(4, machine).await;
        sleep(HEAL_TIMEOUT).await;
        large.inject("rpc_send_write", Action::Fail);
        let insert = "INSERT INTO k.files (p, v) VALUES (1, ?)";
        write(&large, Consistency::Any, insert, (20 << 20) + 1)
            .await
            .unwrap();
        sleep(Duration::from_secs(4)).await;
        assert!(large.counters().hint_send_errors.get() > 0);
        assert_eq!(large.counters().hints_discarded.get(), 0);
    });
}

#[test]
fn a_paxos_commit_is_applied_when_its_view_updates_nearly_fill_the_frame() {
    run(1, async {
        let schema = [
            "CREATE TABLE k.t (p text PRIMARY KEY, a int, v blob)",
            "CREATE MATERIALIZED VIEW k.v AS SELECT * FROM k.t \
             WHERE p IS NOT NULL AND a IS NOT NULL PRIMARY KEY (p, a)",
        ];
        let (_network, members) = cluster(1, &schema).await;
        sleep(HEAL_TIMEOUT).await;
        // A frame holds 32 KiB. It has the key three times, and the value twice.
        for bytes in (9_000..14_000).step_by(500) {
            let key = format!("{bytes:0>4000}");
            let insert = format!("INSERT INTO k.t (p, a, v) VALUES ('{key}', 1, ?) IF NOT EXISTS");
            write(&members[0], All, &insert, bytes).await.unwrap();
            let select = format!("SELECT v FROM k.t WHERE p = '{key}'");
            assert_eq!(length(&members[0], All, &select).await.unwrap(), bytes);
            sleep(Duration::from_secs(1)).await;
        }
    });
}
