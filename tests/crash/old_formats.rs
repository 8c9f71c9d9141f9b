//! Directories of former versions: every row is there, and what their clients were told to have failed does not happen late.

use std::path::Path;
use std::process::Command;

use messina_tests::client::Connection;
use messina_tests::node::Node;
use messina_tests::program;

/// The bytes of the last comment that could be carried out.
const COMMENT: usize = 261_457;

/// Unpacks a directory that a node of a former version left.
fn unpack(name: &str) -> impl FnOnce(&Path) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/crash/directories");
    let archive = format!("{folder}/{name}.tar.gz");
    move |workdir| {
        std::fs::create_dir_all(workdir).unwrap();
        let unpacked = Command::new("tar")
            .args(["-xzf", &archive, "-C"])
            .arg(workdir)
            .status();
        assert!(unpacked.unwrap().success());
    }
}

async fn count(connection: &mut Connection, text: &str) -> usize {
    connection.query(text).await.unwrap().cells().len()
}

async fn check(connection: &mut Connection) {
    // 40 customers with two orders, of three, and 20 with three; a part was flushed, the rest only logged.
    assert_eq!(count(connection, "SELECT * FROM shop.orders").await, 140);
    let text =
        "SELECT item, home.street, greeting FROM shop.orders WHERE customer = 7 AND number = 2";
    let row = connection.query(text).await.unwrap().cells().remove(0);
    let row: Vec<_> = row.into_iter().map(Option::unwrap).collect();
    assert_eq!(row, [&b"item 2 of 7"[..], b"s7", b"hello 7"]);
    // Emptied once, and written again before and after the change that could not be carried out.
    assert_eq!(count(connection, "SELECT * FROM shop.emptied").await, 2);
    for gone in ["SELECT old FROM shop.orders", "SELECT * FROM shop.dropped"] {
        assert!(connection.query(gone).await.is_err(), "{gone}");
    }
}

/// Its group 0 log ends with a change that the version that wrote it could never carry out: it did not start any more.
#[tokio::test]
async fn a_directory_whose_node_did_not_start_any_more_opens_with_every_row() {
    let mut node = Node::start_on(unpack("first"), program(), 3).await;
    let mut connection = node.connect().await;
    check(&mut connection).await;
    let text = "SELECT comment FROM system_schema.tables WHERE keyspace_name = 'shop' AND table_name = 'emptied'";
    let comment = connection
        .query(text)
        .await
        .unwrap()
        .cells()
        .remove(0)
        .remove(0);
    assert_eq!(comment.unwrap().len(), COMMENT);
    for change in [
        "ALTER TABLE shop.orders ADD new int",
        "CREATE TABLE shop.made (p int PRIMARY KEY)",
        "DROP TABLE shop.made",
    ] {
        connection.query(change).await.unwrap();
    }
    node.kill();
    node.start_again(1).await;
    check(&mut node.connect().await).await;
}

/// It says that its engine is called fjall, which is another one since.
#[tokio::test]
async fn a_directory_of_the_engine_that_was_called_fjall_opens_with_every_row() {
    let mut node = Node::start_on(unpack("second"), program(), 3).await;
    check(&mut node.connect().await).await;
    node.kill();
    node.start_again(1).await;
    check(&mut node.connect().await).await;
}
