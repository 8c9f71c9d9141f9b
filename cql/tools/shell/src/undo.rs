//! Tells a person who drops or truncates a table that a snapshot can undo it.

use std::collections::BTreeSet;
use std::io;

use cql_client::{escape_controls, quote_literal};

use crate::connection::Connection;
use crate::failure::Failure;
use crate::scan::code;
use crate::terminal;

/// A statement that removes data, and the automatic snapshots that the node had before it.
pub(crate) struct Removal {
    keyspace: String,
    table: Option<String>,
    before: BTreeSet<String>,
}

/// The keyspace and the table of `DROP TABLE`, `DROP KEYSPACE` or `TRUNCATE`.
fn target(text: &str, current: Option<String>) -> Option<(String, Option<String>)> {
    let mut tokens = code(text).peekable();
    let verb = tokens
        .next()
        .filter(|verb| verb.is_any(&["DROP", "TRUNCATE"]))?;
    let kind = tokens.next_if(|kind| kind.is_any(&["TABLE", "COLUMNFAMILY", "KEYSPACE", "SCHEMA"]));
    if verb.is("DROP") && kind.is_none() {
        return None;
    }
    if tokens.next_if(|word| word.is("IF")).is_some() {
        tokens.next();
    }
    let name = tokens.next()?.name()?;
    if kind.is_some_and(|kind| kind.is_any(&["KEYSPACE", "SCHEMA"])) {
        return Some((name, None));
    }
    match tokens.next_if(|dot| dot.is(".")) {
        Some(_) => Some((name, Some(tokens.next()?.name()?))),
        None => Some((current?, Some(name))),
    }
}

/// It names the shell's node, because the default one may belong to another cluster.
fn command(host: &str, rest_port: Option<u16>, name: &str) -> String {
    let mut words = vec!["messina restore".to_owned()];
    words.extend((host != "127.0.0.1").then(|| format!("--host {host}")));
    words.extend(rest_port.map(|port| format!("--port {port}")));
    words.push(name.to_owned());
    words.join(" ")
}

impl Removal {
    /// `None` for other statements, and if the server does not list its snapshots to this role.
    pub(crate) fn of(text: &str, connection: &mut Connection) -> Result<Option<Self>, Failure> {
        let Some((keyspace, table)) = target(text, connection.keyspace()) else {
            return Ok(None);
        };
        let removal = Self {
            keyspace,
            table,
            before: BTreeSet::new(),
        };
        Ok(removal
            .snapshots(connection)?
            .map(|before| Self { before, ..removal }))
    }

    fn snapshots(&self, connection: &mut Connection) -> Result<Option<BTreeSet<String>>, Failure> {
        let mut query = format!(
            "SELECT snapshot_name FROM system.snapshots WHERE keyspace_name = {}",
            quote_literal(&self.keyspace)
        );
        query.extend(
            self.table
                .iter()
                .map(|table| format!(" AND table_name = {}", quote_literal(table))),
        );
        let result = connection
            .waiter
            .wait(connection.session.query_unpaged(query, ()))?;
        Ok(result.ok().and_then(|result| {
            let rows = result.into_rows_result().ok()?;
            let tags = rows.rows::<(String,)>().ok()?.flatten().map(|(tag,)| tag);
            Some(
                tags.filter(|tag| tag.starts_with("dropped-") || tag.starts_with("truncated-"))
                    .collect(),
            )
        }))
    }

    /// What to say once the statement has run; nothing if it has left no snapshot.
    pub(crate) fn advice(&self, connection: &mut Connection) -> Result<Option<String>, Failure> {
        let now = self.snapshots(connection)?.unwrap_or_default();
        let name = self.table.as_ref().map_or(self.keyspace.clone(), |table| {
            format!("{}.{table}", self.keyspace)
        });
        Ok(now.difference(&self.before).next().map(|tag| {
            let kept = format!(
                "The data is kept in the snapshot {tag} until that expires. To undo this, run:"
            );
            let kept = terminal::filled(&escape_controls(&kept), 0, io::stderr());
            // A line break within the command would keep it from being pasted.
            let command = command(&connection.options.host, connection.rest_port, &name);
            format!("{kept}\n  {}", escape_controls(&command))
        }))
    }
}
