//! The texts of `HELP`.

use crate::commands::COMMANDS;

/// What the commands do.
const PURPOSES: [(&str, &str); 15] = [
    (
        "CAPTURE",
        "Append results to a file instead of showing them",
    ),
    ("CLEAR", "Clear the screen"),
    ("CONSISTENCY", "Show or set the consistency level"),
    ("COPY", "Import or export CSV or JSON Lines"),
    ("ELAPSED", "Show how long each statement takes"),
    ("EXIT", "Leave the shell; so do QUIT and Ctrl-D"),
    (
        "EXPAND",
        "One line per column; AUTO if a table does not fit",
    ),
    ("FORMAT", "Show or set the format of results"),
    ("HELP", "Show this, or the form of a command or statement"),
    ("LOGIN", "Connect as another role"),
    ("PAGING", "Pause after each page of rows"),
    ("SERIAL", "The consistency level of conditional updates"),
    ("SHOW", "The server's version, the connection, or a trace"),
    ("SOURCE", "Run a script"),
    ("TRACING", "Show the trace of each statement"),
];

/// The usual forms of statements, by their first words.
const STATEMENTS: [(&[&str], &str); 12] = [
    (&["ALTER"], "\
ALTER TABLE table ADD column type | DROP column | RENAME column TO name | WITH option = value;
ALTER KEYSPACE keyspace WITH replication = {...};
ALTER TYPE type ADD field type | RENAME field TO name;
ALTER ROLE role WITH PASSWORD = 'password';"),
    (&["BEGIN", "BATCH", "APPLY"], "\
BEGIN [UNLOGGED | COUNTER] BATCH [USING TIMESTAMP microseconds]
    INSERT ...; UPDATE ...; DELETE ...;
APPLY BATCH;"),
    (&["CREATE"], "\
CREATE KEYSPACE name WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3};
CREATE TABLE name (column type, ..., PRIMARY KEY ((partition key), clustering columns))
    [WITH CLUSTERING ORDER BY (column DESC) AND option = value];
CREATE TYPE name (field type, ...);
CREATE INDEX [name] ON table (column) [USING 'sai'];
CREATE MATERIALIZED VIEW name AS SELECT ... PRIMARY KEY (...);
CREATE ROLE name WITH PASSWORD = 'password' AND LOGIN = true;"),
    (&["DELETE"], "DELETE [columns] FROM table WHERE key = value [IF EXISTS | IF conditions];"),
    (&["DESCRIBE", "DESC"], "\
DESCRIBE CLUSTER | KEYSPACES | TABLES | TYPES | FUNCTIONS | AGGREGATES | [FULL] SCHEMA
DESCRIBE [KEYSPACE | TABLE | TYPE | INDEX | MATERIALIZED VIEW] name"),
    (&["DROP"], "DROP KEYSPACE | TABLE | TYPE | INDEX | MATERIALIZED VIEW | ROLE [IF EXISTS] name;"),
    (&["GRANT", "REVOKE", "LIST"], "\
GRANT permission ON resource TO role;
REVOKE permission ON resource FROM role;
LIST ROLES | ALL PERMISSIONS [OF role];"),
    (&["INSERT"], "\
INSERT INTO table (columns) VALUES (values) [IF NOT EXISTS] [USING TTL seconds];
INSERT INTO table JSON '{...}';"),
    (&["SELECT"], "\
SELECT [JSON] [DISTINCT] * | selectors FROM table [WHERE relations] [GROUP BY columns]
    [ORDER BY column [DESC | ANN OF vector]] [PER PARTITION LIMIT n] [LIMIT n] [ALLOW FILTERING];"),
    (&["TRUNCATE"], "TRUNCATE table;"),
    (&["UPDATE"], "UPDATE table [USING TTL seconds] SET column = value, ... WHERE key = value [IF EXISTS | IF conditions];"),
    (&["USE"], "USE keyspace;"),
];

pub(crate) fn overview() -> String {
    let mut text = "CQL statements end with a semicolon. Tab completes, Ctrl-R searches the history,\nand Ctrl-C cancels.\n\n".to_owned();
    text.push_str("  DESCRIBE     Show the schema, as in DESCRIBE TABLES or DESCRIBE name\n");
    for (name, purpose) in PURPOSES {
        text.push_str(&format!("  {name:12} {purpose}\n"));
    }
    text + "\nHELP COPY or HELP SELECT shows how one is written."
}

/// `name` is in capitals; cqlsh's topics, such as `CREATE_TABLE`, count by their first word.
pub(crate) fn topic(name: &str) -> Option<String> {
    let name = name.split('_').next()?;
    if let Some((_, forms)) = STATEMENTS.iter().find(|(names, _)| names.contains(&name)) {
        return Some((*forms).to_owned());
    }
    let (_, usage, words) = COMMANDS.iter().find(|(one, ..)| *one == name)?;
    let mut text = (*usage).to_owned();
    if let Some((_, purpose)) = PURPOSES.iter().find(|(one, _)| *one == name) {
        text.push_str(&format!("\n{purpose}."));
    }
    let list = |words: Vec<&str>| words.join(", ").to_uppercase();
    if name == "CONSISTENCY" {
        text.push_str(&format!("\nLevels: {}", list(words.to_vec())));
    } else if name == "COPY" {
        for (direction, is_import) in [("FROM", true), ("TO", false)] {
            let options = list(cql_transfer::option_names(is_import).collect());
            text.push_str(&format!("\n\nOptions of COPY {direction}: {options}"));
        }
    }
    Some(text)
}

pub(crate) fn topics() -> impl Iterator<Item = &'static str> {
    let statements = STATEMENTS
        .iter()
        .flat_map(|(names, _)| names.first().copied());
    PURPOSES.iter().map(|(name, _)| *name).chain(statements)
}
