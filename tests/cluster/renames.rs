//! Renamed tables and columns in prepared statements, and on a node that has missed the renames.

use cql_protocol::{ErrorCode, OutgoingParameters, Version};
use cql_types::Consistency::One;
use messina_tests::client::{Connection, one};
use messina_tests::node::Node;

use super::backup::cql;
use super::{cluster, request, texts, until_all_are_up, until_rows};

const SELECT: &str = "SELECT v FROM k.a WHERE p = 1";

async fn connect_v4(node: &Node) -> Connection {
    Connection::open_with(node.address(), Version::V4, None)
        .await
        .unwrap()
}

/// As drivers execute with protocol v4: they read the rows by the columns that they got when they prepared.
async fn execute(client: &mut Connection, id: &[u8]) -> Result<Vec<u8>, Option<ErrorCode>> {
    let parameters = OutgoingParameters {
        skip_metadata: true,
        ..one()
    };
    let response = client.execute(id, &parameters).await;
    let cells = response.map_err(|error| error.code())?.cells();
    Ok(cells.concat().remove(0).unwrap())
}

#[tokio::test]
async fn a_prepared_statement_reads_what_it_names_now_and_its_client_learns_the_type() {
    let mut nodes = cluster(&[1; 3], &[]).await;
    let tables = "
        CREATE TABLE k.a (p int PRIMARY KEY, v text, w int)
        INSERT INTO k.a (p, v, w) VALUES (1, 'text', 7)
        CREATE TABLE k.b (p int PRIMARY KEY, v ascii)
        INSERT INTO k.b (p, v) VALUES (1, 'other')";
    cql(&nodes[0], tables).await;
    let mut client = connect_v4(&nodes[1]).await;
    let id = client.prepare(SELECT).await.unwrap().id;
    assert_eq!(execute(&mut client, &id).await, Ok(b"text".to_vec()));
    let unprepared = Err(Some(ErrorCode::Unprepared));

    let swap = "ALTER TABLE k.a RENAME v TO x AND w TO v AND x TO w";
    cql(&nodes[0], swap).await;
    assert_eq!(execute(&mut client, &id).await, unprepared);
    client.prepare(SELECT).await.unwrap();
    assert_eq!(execute(&mut client, &id).await, Ok(vec![0, 0, 0, 7]));

    cql(&nodes[0], "ALTER TABLE k.a RENAME TO k_old").await;
    assert_eq!(execute(&mut client, &id).await, unprepared);
    let error = client.prepare(SELECT).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::Invalid));

    // The node forgets the statement, and another client prepares it first.
    cql(&nodes[0], "ALTER TABLE k.b RENAME TO a").await;
    nodes[1].kill();
    nodes[1].start_again(1).await;
    until_rows(&nodes[1], "SELECT * FROM k.a", 1).await;
    connect_v4(&nodes[1]).await.prepare(SELECT).await.unwrap();
    let mut client = connect_v4(&nodes[1]).await;
    assert_eq!(execute(&mut client, &id).await, unprepared);
    client.prepare(SELECT).await.unwrap();
    assert_eq!(execute(&mut client, &id).await, Ok(b"other".to_vec()));
}

#[tokio::test]
async fn all_nodes_give_a_statement_the_same_new_id_when_its_marker_gets_another_type() {
    const UPDATE: &str = "UPDATE k.a SET v = ? WHERE p = 1";
    let mut nodes = cluster(&[1; 3], &[]).await;
    let table = "CREATE TABLE k.a (p int PRIMARY KEY, v int, w float)";
    cql(&nodes[0], table).await;
    let mut client = connect_v4(&nodes[0]).await;
    let old = client.prepare(UPDATE).await.unwrap().id;
    cql(&nodes[0], "ALTER TABLE k.a RENAME v TO x AND w TO v").await;
    let new = client.prepare(UPDATE).await.unwrap().id;
    assert_ne!(new, old);
    nodes[1].kill();
    nodes[1].start_again(1).await;
    until_rows(&nodes[1], "SELECT x FROM k.a", 0).await;
    for node in &nodes[1..] {
        let mut client = connect_v4(node).await;
        assert_eq!(client.prepare(UPDATE).await.unwrap().id, new);
    }
}

#[tokio::test]
async fn a_node_that_was_down_gets_the_names_and_its_hints_go_to_the_renamed_table() {
    let mut nodes = cluster(&[1; 3], &[]).await;
    let tables = "
        CREATE TABLE k.a (p int PRIMARY KEY, v text, w text)
        CREATE INDEX gone ON k.a (w) USING 'sai'
        INSERT INTO k.a (p, v, w) VALUES (1, 'v1', 'w1')
        DROP INDEX k.gone";
    cql(&nodes[0], tables).await;
    nodes[2].kill();
    for statement in [
        "INSERT INTO k.a (p, v, w) VALUES (2, 'v2', 'w2')",
        "ALTER TABLE k.a RENAME v TO x AND w TO v AND x TO w",
        "ALTER TABLE k.a RENAME TO b",
        "CREATE TABLE k.a (p int PRIMARY KEY, v text, w text)",
        // It must not get the number, and with it the postings, of the dropped index.
        "CREATE INDEX ON k.b (w) USING 'sai'",
    ] {
        request(&nodes[0], One, statement).await.unwrap();
    }
    nodes[2].start_again(1).await;
    until_all_are_up(&nodes).await;
    let stored = "SELECT * FROM MUTATION_FRAGMENTS(k.b) WHERE p = 2 AND mutation_fragment_kind = 'clustering row' ALLOW FILTERING";
    until_rows(&nodes[2], stored, 1).await;
    let select = "SELECT v, w FROM k.b WHERE w = 'v2'";
    assert_eq!(texts(&nodes[2], select).await, [["w2", "v2"]]);
    assert_eq!(request(&nodes[2], One, "SELECT * FROM k.a").await, Ok(0));
    let number = "SELECT toJson(number) FROM system.messina_indexes WHERE keyspace_name = 'k' AND table_name = 'b'";
    assert_eq!(texts(&nodes[2], number).await, [["1"]]);
}
