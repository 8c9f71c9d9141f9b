//! A node that writes down all that it can, and the search for passwords and hashes in what it has written.

use messina_tests::client::{Connection, one};
use messina_tests::node::Node;
use messina_tests::program;

use crate::golden::run::{PASSWORD, log_in};
use crate::golden::script::Script;

pub(crate) const LOGINS: [&str; 2] = [
    "--authenticator=PasswordAuthenticator",
    "--authorizer=CassandraAuthorizer",
];
/// That of `cassandra`.
const HASH: &str = "--auth-superuser-salted-password=$6$messinasuperuser$acp8o1mru36A78J61RunWIi5S6sfDmpGMDwMCbpRCj25CoxbHemCNUwGo9c96wH4HPoIfWu9CCexlpXuFMvb4.";
/// Parts of that, of the one that scripts import, and of all that the node makes.
const HASH_MARKS: [&str; 3] = ["acp8o1mru36A", "E5YPO9kmyuRG", "$6$rounds"];
/// A name, which must be found.
const CONTROL: &str = "control7mark";

pub(crate) async fn verbose_node() -> Node {
    let options = [
        HASH,
        crate::golden::WRITE_TIMEOUT,
        "--log-level=trace",
        "--audit=log,table",
        "--audit-categories=AUTH,DCL,DDL,DML,QUERY,ADMIN,PREPARE,OTHER,ERROR",
    ];
    let node = Node::start(program(), 2, &[&LOGINS[..], &options].concat()).await;
    node.until_api_says("/storage_service/native_transport", "true")
        .await;
    assert_eq!(
        node.api(
            "POST",
            "/storage_service/slow_query?enable=true&threshold=0"
        )
        .await
        .unwrap()
        .0,
        200
    );
    node
}

/// Each execution of one prepared statement gives a new role, which logs in with its new password.
async fn generated_passwords(node: &Node, connection: &mut Connection) -> Vec<String> {
    let create = "CREATE GENERATED ROLE WITH GENERATED PASSWORD AND LOGIN = true";
    let (prepared, mut passwords) = (connection.prepare(create).await.unwrap(), Vec::new());
    for _ in 0..2 {
        let mut row = connection
            .execute(&prepared.id, &one())
            .await
            .unwrap()
            .cells()
            .remove(0);
        let [password, role] = [(); 2].map(|()| String::from_utf8(row.remove(0).unwrap()).unwrap());
        log_in(node.address(), &role, &password).await.unwrap();
        assert!(!passwords.contains(&password));
        passwords.push(password);
    }
    passwords
}

/// Looks through the answers of a script, all tables, the metrics and the log.
pub(crate) async fn search(mut node: Node, script: &Script) {
    let mut connection = node.connect().await;
    connection.is_traced = true;
    let prepared = connection
        .prepare(&format!(
            "CREATE ROLE {CONTROL} WITH PASSWORD = '{PASSWORD}'"
        ))
        .await
        .unwrap();
    connection.execute(&prepared.id, &one()).await.unwrap();
    assert!(log_in(node.address(), CONTROL, PASSWORD).await.is_err());
    let mut passwords = generated_passwords(&node, &mut connection).await;
    passwords.push(PASSWORD.to_owned());
    for mistyped in ["CRATE ROLE r WITH", "LOGIN r"] {
        connection
            .query(&format!("{mistyped} '{PASSWORD}'"))
            .await
            .unwrap_err();
    }
    let mut places = vec![
        (
            "answers".to_owned(),
            script.steps().map(|step| step.expected.concat()).collect(),
        ),
        ("metrics".to_owned(), node.metrics().await.unwrap()),
    ];
    for table in system_tables::catalog::tables() {
        let name = format!(
            "{}.{}",
            table.schema().keyspace,
            cql_types::quoted(&table.schema().name)
        );
        let cells = connection
            .query(&format!("SELECT * FROM {name}"))
            .await
            .unwrap()
            .cells();
        places.push((
            name,
            cells
                .iter()
                .flatten()
                .flatten()
                .map(|cell| String::from_utf8_lossy(cell))
                .collect(),
        ));
    }
    node.terminate().await;
    assert!(node.log().contains("has its default password"));
    assert!(node.log().contains("does not have LOGIN = true"));
    places.push(("log".to_owned(), node.log()));
    for (place, text) in places {
        assert!(
            !passwords.iter().any(|one| text.contains(one)),
            "a password in {place}"
        );
        assert_eq!(
            HASH_MARKS.iter().any(|mark| text.contains(mark)),
            place.ends_with(".roles"),
            "hashes in {place}"
        );
        if [
            "log",
            "system.audit_log",
            "system.group0_history",
            "system_traces.sessions",
        ]
        .contains(&&*place)
        {
            assert!(text.contains(CONTROL), "{place} is not searched");
        }
    }
}
