//! What a standby knows of itself: the state of each table in group 0, and its row in `messina_standby`.

pub(super) mod lease;

use std::collections::BTreeMap;

use cql_client::{quote_literal, quote_table};
use cql_types::Uuid;
use scylla::response::query_result::QueryRowsResult;
use scylla::serialize::row::SerializeRow;
use scylla::value::CqlTimestamp;

use super::schema;
use super::statements::Statements;
use crate::error::Error;
use crate::fault::Fault;
use crate::source::Cluster;
use crate::table::joined;

/// By this `APPLICATION_NAME` a node tells a follower from other writers.
pub(super) const APPLICATION_NAME: &str = "messina-follower";

/// A schema batch may have 1,000 statements and 8 MiB, and each statement writes its whole table.
const DEMOTIONS_MAX: usize = 256;

/// The problems that a table has although its follower runs.
pub(super) const UNCHECKED: &str = "it had rows before it was followed, and no comparison has found it equal yet; \
    run the follower with --until-caught-up";
pub(super) const LACKS_INDEX: &str = "it may lack a unique index, because the source has not built that yet; see the health of the source";
pub(super) const BEHIND: &str =
    "it had another follower, and has not caught up with the other tables yet";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The rows are not exact yet.
    Copying,
    Following,
    /// The source has dropped the table.
    Detached,
    /// Others have written too much to it.
    Stopped,
    Promoted,
}

impl Phase {
    const ALL: [(Self, &str); 5] = [
        (Self::Copying, "copying"),
        (Self::Following, "following"),
        (Self::Detached, "detached"),
        (Self::Stopped, "stopped"),
        (Self::Promoted, "promoted"),
    ];

    fn name(self) -> &'static str {
        let found = Self::ALL.iter().find(|(phase, _)| *phase == self);
        found.expect("all are listed").1
    }

    /// Whether the table has a row in `messina_standby`.
    pub(super) const fn is_followed(self) -> bool {
        matches!(self, Self::Copying | Self::Following)
    }
}

/// A row of `system.messina_standby_tables`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StandbyTable {
    pub(super) id: Uuid,
    pub(super) keyspace: String,
    pub(super) name: String,
    pub(super) phase: Phase,
    pub(super) follower: Uuid,
    /// The IDs of the cluster and of the table that it follows.
    pub(super) source: String,
    pub(super) source_table: Uuid,
    pub(super) is_read_only: bool,
    /// Up to which microsecond a promoted table has the source's changes.
    pub(super) whole_until: Option<i64>,
    /// Why it was stopped or, while it is copying, why the standby may have lost rows.
    pub(super) cause: Option<String>,
}

impl StandbyTable {
    pub(super) fn quoted(&self) -> String {
        quote_table(&self.keyspace, &self.name)
    }

    /// The statement that gives the table this state.
    fn statement(&self, condition: Condition<'_>) -> String {
        let mut entries = vec![
            ("state", self.phase.name().to_owned()),
            ("follower", self.follower.to_string()),
            ("source", self.source.clone()),
            ("source_table", self.source_table.to_string()),
            ("read_only", self.is_read_only.to_string()),
        ];
        entries.extend((self.whole_until).map(|time| ("whole_until", time.to_string())));
        entries.extend(
            self.cause
                .clone()
                .filter(|_| self.phase == Phase::Copying)
                .map(|cause| ("cause", cause)),
        );
        match condition {
            Condition::None => {}
            Condition::Demoting => entries.push(("demote", "true".to_owned())),
            Condition::After(before) => {
                entries.push(("from", before.phase.name().to_owned()));
                entries.push(("replaces", before.follower.to_string()));
                entries.extend(
                    (before.cause.is_some() && self.cause.is_none())
                        .then(|| ("noted", "true".to_owned())),
                );
            }
        }
        let entries = joined(entries, ", ", |(key, value)| {
            format!("'{key}': {}", quote_literal(&value))
        });
        format!("ALTER TABLE {} WITH standby = {{{entries}}}", self.quoted())
    }
}

/// The schema batches that give tables these states.
fn demotions(tables: &[StandbyTable]) -> Vec<String> {
    let batch = |tables: &[StandbyTable]| {
        let statements = joined(tables, "", |table| {
            table.statement(Condition::Demoting) + ";\n"
        });
        format!("BEGIN SCHEMA BATCH\n{statements}APPLY BATCH")
    };
    tables.chunks(DEMOTIONS_MAX).map(batch).collect()
}

/// What a change of a table's state depends on.
#[derive(Clone, Copy)]
pub(super) enum Condition<'t> {
    None,
    /// It may end a promotion or a stop.
    Demoting,
    /// The table still has this state, so a follower that has stalled cannot undo the work of its successor.
    After(&'t StandbyTable),
}

/// A row of `messina_standby`.
#[derive(Clone, Debug, Default, PartialEq, Eq, scylla::DeserializeRow)]
pub(super) struct Progress {
    pub(super) term: Option<Uuid>,
    pub(super) is_closed: Option<bool>,
    pub(super) position: Option<Vec<u8>>,
    pub(super) progress: Option<String>,
    pub(super) current_at: Option<i64>,
    pub(super) is_ordered: Option<bool>,
    pub(super) problem: Option<String>,
    pub(super) written: Option<BTreeMap<i64, i64>>,
}

const PROGRESS_COLUMNS: &str =
    "term, is_closed, position, progress, current_at, is_ordered, problem, written";

fn positions(keyspace: &str) -> String {
    quote_table(keyspace, "messina_standby")
}

pub(super) fn random_id() -> Result<Uuid, Error> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| format!("cannot make a random ID: {error}"))?;
    Ok(Uuid::from_bytes(bytes))
}

pub(super) fn uuid(id: &str) -> Result<Uuid, Error> {
    Uuid::parse_str(id).map_err(|_| format!("{id} is no ID of a table").into())
}

/// A cluster that can be a standby.
pub(super) struct Standby<'a> {
    pub(super) cluster: &'a Cluster,
    /// It tells this cluster from all others.
    pub(super) id: String,
    pub(super) statements: Statements<'a>,
}

impl<'a> Standby<'a> {
    /// `None` for Cassandra, and for a cluster that has not finalized its upgrade from release 0.5.
    pub(super) async fn of(cluster: &'a Cluster) -> Result<Option<Self>, Error> {
        let Some(id) = cluster.standby_id().await? else {
            return Ok(None);
        };
        let id =
            id.ok_or_else(|| cluster.blame(&"group 0 is being recovered; try again afterwards"))?;
        Ok(Some(Self {
            cluster,
            id: id.to_string(),
            statements: Statements::new(cluster),
        }))
    }

    /// As [`Standby::of`], but also `None` if one of the keyspaces uses vnodes or would get them from the source.
    /// Such a keyspace cannot have the strongly consistent table of the positions.
    pub(super) async fn for_keyspaces(
        [from, to]: [&'a Cluster; 2],
        keyspaces: &[String],
    ) -> Result<Option<Self>, Error> {
        let Some(standby) = Self::of(to).await? else {
            return Ok(None);
        };
        for keyspace in keyspaces {
            let query = "SELECT keyspace_name FROM system_schema.keyspaces WHERE keyspace_name = ?";
            let existing: Vec<(String,)> = to.query(query, (keyspace,)).await?;
            let model = if existing.is_empty() { from } else { to };
            let query = "SELECT storage_options['tablets'] FROM system_schema.scylla_keyspaces WHERE keyspace_name = ?";
            // A source that lacks this table is no Messina, which the check of its tables explains.
            let tablets: Vec<(Option<String>,)> = match model.query(query, (keyspace,)).await {
                Err(_) if existing.is_empty() && Self::of(from).await?.is_none() => {
                    return Ok(None);
                }
                rows => rows?,
            };
            if tablets
                .iter()
                .flat_map(|row| &row.0)
                .any(|mode| mode == "disabled")
            {
                return Ok(None);
            }
        }
        Ok(Some(standby))
    }

    /// The tables in these keyspaces, or in all, that are or have been followed.
    pub(super) async fn tables(&self, keyspaces: &[String]) -> Result<Vec<StandbyTable>, Error> {
        type Names = (Uuid, String, String, String);
        let query = "SELECT table_id, keyspace_name, table_name, state, follower, source, source_table, \
            read_only, whole_until, cause FROM system.messina_standby_tables";
        let mut tables = Vec::new();
        for row in self.cluster.query(query, ()).await? {
            let (
                id,
                keyspace,
                name,
                state,
                follower,
                source,
                source_table,
                read_only,
                until,
                cause,
            ) = row;
            let (id, keyspace, name, state): Names = (id, keyspace, name, state);
            let phase = Phase::ALL.iter().find(|(_, known)| *known == state);
            let unknown = "a table has a standby state that this program does not know; use the release that the cluster runs";
            tables.push(StandbyTable {
                id,
                keyspace,
                name,
                phase: phase.ok_or_else(|| self.cluster.blame(&unknown))?.0,
                follower: Option::unwrap_or_default(follower),
                source: Option::unwrap_or_default(source),
                source_table: Option::unwrap_or_default(source_table),
                is_read_only: Option::unwrap_or_default(read_only),
                whole_until: Option::map(until, |time: CqlTimestamp| time.0.saturating_mul(1_000)),
                cause,
            });
        }
        tables.retain(|table| keyspaces.is_empty() || keyspaces.contains(&table.keyspace));
        tables.sort_by_key(StandbyTable::quoted);
        Ok(tables)
    }

    /// Gives a table this state.
    pub(super) async fn set(
        &self,
        table: &StandbyTable,
        condition: Condition<'_>,
    ) -> Result<(), Fault> {
        let (name, statement) = (table.quoted(), table.statement(condition));
        let refusal = |why| Fault::Permanent(self.cluster.blame(&format!("{name}: {why}")));
        let result = schema::execute(self.cluster, &statement).await?;
        result.map_err(refusal)
    }

    /// Gives tables their states, whatever they have been. Each schema batch changes all of its tables or none.
    pub(super) async fn demote(&self, tables: &[StandbyTable]) -> Result<(), Fault> {
        for batch in demotions(tables) {
            let result = schema::execute(self.cluster, &batch).await?;
            result.map_err(|why| Fault::Permanent(self.cluster.blame(&why)))?;
        }
        Ok(())
    }

    /// Runs a statement on `messina_standby` once.
    async fn execute(
        &self,
        text: &str,
        values: impl SerializeRow,
    ) -> Result<Option<QueryRowsResult>, Fault> {
        let statement = self.statements.get(text).await?;
        let result = self.cluster.session.execute_unpaged(&statement, values);
        let result = result.await.map_err(|e| Fault::of(self.cluster, &e))?;
        Ok(result.into_rows_result().ok())
    }

    /// The row of a followed table. It is empty before the follower has begun.
    pub(super) async fn progress(&self, table: &StandbyTable) -> Result<Progress, Fault> {
        let from = positions(&table.keyspace);
        let query = format!("SELECT {PROGRESS_COLUMNS} FROM {from} WHERE table_id = ?");
        let rows = self.execute(&query, (table.id,)).await?;
        let row = rows.map(|rows| rows.maybe_first_row()).transpose();
        let row = row.map_err(|error| self.cluster.blame(&error))?;
        Ok(row.flatten().unwrap_or_default())
    }

    /// Lets no further transaction of a follower commit on the table.
    pub(super) async fn close(&self, table: &StandbyTable) -> Result<(), Fault> {
        let name = positions(&table.keyspace);
        let text = format!("UPDATE {name} SET is_closed = true, term = null WHERE table_id = ?");
        self.execute(&text, (table.id,)).await.map(drop)
    }

    /// Notes that an ordered table is not at the state of the others.
    pub(super) async fn note_behind(&self, table: &StandbyTable) -> Result<(), Fault> {
        let name = positions(&table.keyspace);
        let text = format!("UPDATE {name} SET problem = ?, term = null WHERE table_id = ?");
        self.execute(&text, (BEHIND, table.id)).await.map(drop)
    }

    /// When the present state of a table began, in microseconds.
    pub(super) async fn since(&self, table: &StandbyTable) -> Result<Option<i64>, Error> {
        let query = "SELECT since FROM system.messina_standby_tables WHERE table_id = ?";
        let rows: Vec<(Option<i64>,)> = self.cluster.query(query, (table.id,)).await?;
        Ok(rows.first().and_then(|(since,)| *since))
    }

    /// Deletes the row that an earlier time as a standby has left.
    pub(super) async fn clear(&self, table: &StandbyTable) -> Result<(), Fault> {
        let name = positions(&table.keyspace);
        let text = format!("DELETE FROM {name} WHERE table_id = ?");
        self.execute(&text, (table.id,)).await.map(drop)
    }
}

/// A microsecond in UTC, to the millisecond.
pub(super) fn shown_time(micros: i64) -> String {
    let time = jiff::Timestamp::from_microsecond(micros);
    time.map_or_else(|_| micros.to_string(), |time| format!("{time:.3}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_tables_than_a_schema_batch_takes_are_all_demoted() {
        let table = StandbyTable {
            id: Uuid::nil(),
            keyspace: "k".to_owned(),
            name: "t".to_owned(),
            phase: Phase::Following,
            follower: Uuid::nil(),
            source: String::new(),
            source_table: Uuid::nil(),
            is_read_only: true,
            whole_until: None,
            cause: None,
        };
        let batches = demotions(&vec![table; 1_001]);
        let counts = batches.iter().map(|batch| batch.matches("ALTER").count());
        assert_eq!(Vec::from_iter(counts), [256, 256, 256, 233]);
    }
}
