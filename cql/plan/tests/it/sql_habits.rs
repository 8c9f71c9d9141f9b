//! A habit from SQL either works, or gets an error that names Messina's way to do it.

use cql_plan::PreparedKind;

use crate::support::{Outcome, Session};

/// Each statement with a part of its remedy; none if it works.
const HABITS: &[(&str, Option<&str>)] = &[
    ("CREATE DATABASE app", Some("KEYSPACE in place")),
    ("CREATE KEYSPACE app", None),
    ("SHOW TABLES", Some("DESCRIBE TABLES")),
    (
        "CREATE TABLE a (id serial PRIMARY KEY, name text)",
        Some("uuid()"),
    ),
    ("CREATE TABLE a (id integer PRIMARY KEY, name text)", None),
    (
        "CREATE TABLE a (id int PRIMARY KEY, name varchar(255))",
        Some("CHECK LENGTH()"),
    ),
    (
        "CREATE TABLE a (id int PRIMARY KEY, email text UNIQUE)",
        Some("CREATE UNIQUE INDEX"),
    ),
    (
        "CREATE TABLE a (id int PRIMARY KEY, made timestamp DEFAULT now())",
        Some("in each INSERT"),
    ),
    (
        "CREATE TABLE a (id int PRIMARY KEY, owner int REFERENCES users (id))",
        Some("transaction"),
    ),
    (
        "CREATE TABLE a (id int, name text)",
        Some("add PRIMARY KEY"),
    ),
    (
        "CREATE TABLE a (id int PRIMARY KEY, age int CHECK (age > 0))",
        None,
    ),
    (
        "CREATE UNIQUE INDEX ON users (name)",
        Some("transactional_mode"),
    ),
    (
        "INSERT INTO users VALUES (3, 'Cy', 30)",
        Some("name the columns"),
    ),
    (
        "INSERT INTO users (id, name) VALUES (3, 'Cy'), (4, 'Di')",
        None,
    ),
    (
        r#"INSERT INTO users (id, name) VALUES (3, "Cy")"#,
        Some("single quotes"),
    ),
    (
        "INSERT INTO users (id, name) VALUES (3, 'Cy') ON CONFLICT DO NOTHING",
        Some("IF NOT EXISTS"),
    ),
    (
        "SELECT * FROM users JOIN orders ON users.id = orders.owner",
        Some("each table by itself"),
    ),
    ("SELECT * FROM users WHERE id = 1 OR id = 2", Some("use IN")),
    (
        "SELECT * FROM users WHERE id IN (SELECT owner FROM orders)",
        Some("inner SELECT first"),
    ),
    (
        "SELECT * FROM users WHERE name = 'Ada'",
        Some("CREATE INDEX ON ks.users (name) USING 'sai'"),
    ),
    (
        "SELECT * FROM users ORDER BY name",
        Some("materialized view"),
    ),
    ("SELECT * FROM users LIMIT 10 OFFSET 10", Some("paging")),
    (
        "SELECT age, count(*) FROM users GROUP BY age",
        Some("materialized view"),
    ),
    (
        "UPDATE users SET age = age + 1 WHERE id = 1",
        Some("IF EXISTS"),
    ),
    ("DELETE FROM users", Some("TRUNCATE")),
    ("BEGIN;", Some("BEGIN TRANSACTION")),
    ("CREATE TABLE a (id int NOT NULL PRIMARY KEY)", None),
    ("CREATE TABLE a (id int PRIMARY KEY, ok bool)", None),
    (
        "CREATE TABLE a (id int PRIMARY KEY, ok jsonb)",
        Some("CHECK JSON"),
    ),
    (
        "CREATE TABLE a (id int PRIMARY KEY, ok datetime)",
        Some("did you mean timestamp"),
    ),
    ("SELECT 1", Some("FROM system.local")),
    ("SELECT now()", Some("FROM system.local")),
    ("SELECT * FROM users WHERE age <> 3 ALLOW FILTERING", None),
    ("SELECT lower(name) FROM users", Some("CREATE FUNCTION")),
    ("SELECT coalesce(name, 'x') FROM users", None),
    (
        "SELECT ifnull(name, 'x') FROM users",
        Some("write coalesce()"),
    ),
    (
        "SELECT count(DISTINCT name) FROM users",
        Some("SELECT DISTINCT"),
    ),
    ("SELECT u.name FROM users u", Some("omit the alias")),
    (
        "UPDATE users SET age = 3 WHERE name = 'Ada'",
        Some("SELECT the keys first"),
    ),
    ("ALTER TABLE users ADD COLUMN email text", None),
    ("ALTER TABLE users ADD COLUMN date", None),
    ("ALTER TABLE users DROP COLUMN age", None),
    ("ALTER TABLE users RENAME TO people", None),
    ("ALTER TABLE users RENAME name TO fullname", None),
    ("RENAME TABLE users TO people", Some("RENAME TO name")),
    (
        "ALTER TABLE users RENAME TO app.people",
        Some("stays in its keyspace"),
    ),
    (
        "ALTER MATERIALIZED VIEW v RENAME TO w",
        Some("create it again"),
    ),
    (
        "CREATE VIEW v AS SELECT * FROM users",
        Some("CREATE MATERIALIZED VIEW"),
    ),
    (
        "INSERT INTO users (id, name) SELECT id, name FROM users",
        Some("COPY TO"),
    ),
    (
        "INSERT INTO orders (owner, id, at) VALUES (1, 1, now())",
        Some("current_timestamp()"),
    ),
    (
        "BEGIN TRANSACTION UPDATE users SET age = 1 WHERE id = 1; COMMIT TRANSACTION",
        Some("transactional_mode"),
    ),
    ("ROLLBACK", Some("BEGIN TRANSACTION")),
    ("SELECT * FROM users WHERE id = '1'", Some("without quotes")),
    (
        "SELECT * FROM users WHERE id > 1",
        Some("clustering column"),
    ),
    (
        "SELECT * FROM information_schema.tables",
        Some("system_schema.tables"),
    ),
    ("ALTER TABLE users WITH transactional_mode = 'full'", None),
    (
        "CREATE KEYSPACE three WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3}",
        None,
    ),
    (
        "CREATE TABLE a (id int PRIMARY KEY NOT NULL, p double precision CHECK (p > 0) NOT NULL)",
        None,
    ),
    (
        "CREATE TABLE a (id int PRIMARY KEY, p text, UNIQUE (p))",
        Some("CREATE UNIQUE INDEX"),
    ),
    (
        "CREATE TABLE a (id int PRIMARY KEY, p int, CHECK (p > 0))",
        Some("after the type of its column"),
    ),
    (
        "CREATE TABLE a (id int PRIMARY KEY, p int, CONSTRAINT c CHECK (p > 0))",
        Some("constraints have no names"),
    ),
    (
        "CREATE TABLE a (id int PRIMARY KEY, p text[])",
        Some("list<text>"),
    ),
    (
        "CREATE TABLE a AS SELECT * FROM users",
        Some("CREATE TABLE ... LIKE"),
    ),
    ("ALTER TABLE users ALTER COLUMN age CHECK (age >= 0)", None),
    (
        "ALTER TABLE users ADD COLUMN a int, ADD COLUMN b int",
        Some("write the verb once"),
    ),
    (
        "CREATE INDEX i ON users USING btree (name)",
        Some("USING 'sai'"),
    ),
    (
        "INSERT INTO users (id) VALUES (1), (2) IF NOT EXISTS",
        Some("for each row"),
    ),
    (
        "INSERT INTO orders (owner, id, at) VALUES (1, 1, CURRENT_TIMESTAMP)",
        Some("current_timestamp()"),
    ),
    (
        "SELECT * FROM orders WHERE at > now() - INTERVAL '1 day'",
        Some("without INTERVAL"),
    ),
    (
        "SELECT id, count(*) FROM users GROUP BY id HAVING count(*) > 1",
        Some("filter the groups"),
    ),
    ("SELECT name || 'x' FROM users", Some("join text with +")),
    ("SELECT CAST(age AS numeric) FROM users", None),
];

fn session(statements: &[&str]) -> Session {
    let mut session = Session::new();
    for text in statements {
        if let Outcome::Forbidden(code, error) = session.run(text) {
            panic!("{text}: {code} {error}");
        }
    }
    session
}

const USERS: &str = "CREATE TABLE users (id int PRIMARY KEY, name text, age int)";
const ORDERS: &str =
    "CREATE TABLE orders (owner int, id int, at timestamp, PRIMARY KEY (owner, id))";

/// The type of a column of `users`.
fn type_of(session: &Session, column: &str) -> Option<String> {
    let table = session.schema.table("ks", "users")?;
    Some(table.column(column)?.ty.to_string())
}

#[test]
fn each_habit_works_or_gets_its_remedy_before_any_tokens() {
    let mut findings = Vec::new();
    for (text, remedy) in HABITS {
        let error = match session(&[USERS, ORDERS]).run(text) {
            Outcome::Forbidden(_, error) => Some(error),
            Outcome::Prepared(_) | Outcome::Changed(_) => None,
        };
        let is_right = match (&error, remedy) {
            (Some(error), Some(remedy)) => error
                .find(remedy)
                .is_some_and(|at| error.find(" but found ").is_none_or(|tokens| at < tokens)),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        };
        if !is_right {
            findings.push(format!("{text}: wanted {remedy:?}, got {error:?}"));
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn names_of_cql_keep_their_meaning() {
    let session = session(&[
        USERS,
        "ALTER TABLE users ADD COLUMN date",
        "ALTER TABLE users ADD COLUMN date date",
        "ALTER TABLE users ADD COLUMN numbers list<integer>",
        "CREATE TYPE integer (digits text, is_negative bool)",
        "ALTER TABLE users ADD own frozen<integer>",
        "ALTER TABLE users DROP COLUMN age",
    ]);
    for (column, ty) in [
        ("column", Some("date")),
        ("date", Some("date")),
        ("numbers", Some("list<int>")),
        ("own", Some("frozen<integer>")),
        ("age", None),
    ] {
        assert_eq!(type_of(&session, column).as_deref(), ty, "{column}");
    }
}

#[test]
fn only_several_rows_make_a_batch() {
    let mut session = session(&[USERS]);
    for (rows, count) in [("(?)", None), ("(?), (2), (?)", Some(3))] {
        let text = format!("INSERT INTO users (id) VALUES {rows} USING TTL ?");
        let Outcome::Prepared(prepared) = session.run(&text) else {
            panic!("{text}");
        };
        let batch = if let PreparedKind::Batch(batch) = &prepared.kind {
            Some(batch.statements.len())
        } else {
            None
        };
        assert_eq!(batch, count, "{text}");
        assert_eq!(prepared.variables.len(), text.matches('?').count());
    }
}
