//! Reads a table as rows of cells, each with its write time and TTL.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::net::IpAddr;

use cql_client::{Environment, describe_failure};
use cql_types::{CqlType, ListIter, MapIter, TupleIter, Uuid, to_literal, validate};
use scylla::client::session::Session;
use scylla::deserialize::row::DeserializeRow;
use scylla::errors::ExecutionError;
use scylla::policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy};
use scylla::response::query_result::QueryRowsResult;
use scylla::serialize::row::SerializeRow;
use scylla::statement::prepared::PreparedStatement;
use scylla::statement::{Consistency, Statement};
use scylla::value::CqlValue;

use crate::error::Error;
use crate::masks::{Masked, Masks};
use crate::request::{
    Bound, ReadError, Retry, Scan, TokenRange, WriteOutcome, binds_tokens, each_row, prepare,
    push_value, select_all, token,
};
use crate::table::{Column, Kind, Table, is_list, joined};
use crate::value::cql_type;

pub(crate) type Extensions = BTreeMap<String, Vec<u8>>;

pub(crate) struct Cluster {
    pub(crate) environment: &'static dyn Environment,
    pub(crate) session: Session,
    /// `source`, `target` or `cluster`.
    pub(crate) name: &'static str,
    pub(crate) consistency: Consistency,
    pub(crate) page_rows: i32,
    pub(crate) masks: Masks,
}

impl Cluster {
    pub(crate) fn blame(&self, error: &impl std::fmt::Display) -> Error {
        format!("on the {}: {error}", self.name).into()
    }

    pub(crate) fn blame_read(&self, failure: ReadError) -> ReadError {
        ReadError {
            error: self.blame(&failure.error),
            ..failure
        }
    }

    /// Returns `None` only if the role is known to read the values of a table.
    pub(crate) async fn masked(&self, keyspace: &str, name: &str) -> Result<Option<Masked>, Error> {
        let found = Box::pin(self.masks.find(&self.session, (keyspace, name))).await;
        found.map_err(|error| self.blame(&error))
    }

    pub(crate) async fn prepare(&self, text: &str) -> Result<PreparedStatement, Error> {
        Ok(self.try_prepare(text).await?)
    }

    /// Like [`Self::prepare`], but tells a refusal from a failure that may pass.
    pub(crate) async fn try_prepare(&self, text: &str) -> Result<PreparedStatement, ReadError> {
        let mut statement = prepare(&self.session, text)
            .await
            .map_err(|e| self.blame_read(e))?;
        statement.set_consistency(self.consistency);
        statement.set_page_size(self.page_rows);
        Ok(statement)
    }

    /// The options of a table that have no column in `system_schema.tables`; `None` if it is not listed, as a view is not.
    pub(crate) async fn extensions(&self, table: &Table) -> Result<Option<Extensions>, Error> {
        let query = "SELECT extensions FROM system_schema.tables WHERE keyspace_name = ? AND table_name = ?";
        let mut rows: Vec<(Option<Extensions>,)> =
            self.query(query, (&table.keyspace, &table.name)).await?;
        Ok(rows.pop().map(|(all,)| all.unwrap_or_default()))
    }

    /// Whether a table takes `USING TIMESTAMP`, as strongly consistent ones do not.
    pub(crate) async fn takes_times(&self, table: &Table) -> Result<bool, Error> {
        // The console reports a refused probe as a failing statement, so the schema comes first.
        let extensions = self.extensions(table).await?;
        if extensions.is_some_and(|all| all.contains_key("transactional_mode")) {
            return Ok(false);
        }
        // A follower may prepare the probe on any table.
        if self.has_global_consistency(&table.keyspace).await? {
            return Ok(false);
        }
        let (name, key) = (table.quoted(), key_condition(table, true));
        let text = format!("DELETE FROM {name} USING TIMESTAMP ? WHERE {key}");
        let prepare =
            || async { Ok::<_, ExecutionError>(self.session.prepare(text.as_str()).await?) };
        match Retry(3).run(prepare).await {
            Ok(_) => Ok(true),
            Err(error) if WriteOutcome::of(&error) == WriteOutcome::Refused => {
                Ok(!describe_failure(&error)
                    .to_lowercase()
                    .contains("timestamp"))
            }
            Err(error) => Err(self.blame(&describe_failure(&error))),
        }
    }

    /// `None` for Cassandra, and for a cluster that has not finalized its upgrade from release 0.5. Any other can be a
    /// standby and tells row markers, but has no ID while group 0 is being recovered.
    pub(crate) async fn standby_id(&self) -> Result<Option<Option<Uuid>>, Error> {
        let query = "SELECT cluster_id, enabled_features FROM system.messina_cluster";
        let result = Retry::default().run(|| self.session.query_unpaged(query, ()));
        let rows = match result.await {
            Err(error) if WriteOutcome::of(&error) == WriteOutcome::Refused => return Ok(None),
            Err(error) => return Err(self.blame(&describe_failure(&error))),
            Ok(result) => result.into_rows_result().map_err(|e| self.blame(&e))?,
        };
        let (id, features): (Option<Uuid>, Option<Vec<String>>) =
            rows.first_row().map_err(|e| self.blame(&e))?;
        let mut features = features.iter().flatten();
        Ok(features.any(|name| name == "standby_tables").then_some(id))
    }

    /// Whether all tables of a keyspace are strongly consistent.
    async fn has_global_consistency(&self, keyspace: &str) -> Result<bool, Error> {
        let query = "SELECT column_name FROM system_schema.columns WHERE keyspace_name = 'system_schema' \
            AND table_name = 'scylla_keyspaces' AND column_name = 'consistency'";
        if self.query::<(String,)>(query, ()).await?.is_empty() {
            return Ok(false);
        }
        let query =
            "SELECT consistency FROM system_schema.scylla_keyspaces WHERE keyspace_name = ?";
        let rows: Vec<(Option<String>,)> = self.query(query, (keyspace,)).await?;
        Ok(rows.iter().any(|(mode,)| mode.as_deref() == Some("global")))
    }

    /// Whether a query for the write times in a collection gives lists. Cassandra before 5.0 refuses it, or gives none.
    /// Any other failure is an error, because a copy that went on would lose those times and the TTLs.
    async fn selects_lists(&self, text: &str) -> Result<bool, Error> {
        let prepare = || async { Ok::<_, ExecutionError>(self.session.prepare(text).await?) };
        match Retry(3).run(prepare).await {
            Ok(probe) => {
                let specs = probe.get_current_result_set_col_specs();
                Ok(specs
                    .get()
                    .iter()
                    .all(|spec| cql_type(spec.typ()).is_collection()))
            }
            Err(error) if WriteOutcome::of(&error) == WriteOutcome::Refused => Ok(false),
            Err(error) => Err(self.blame(&describe_failure(&error))),
        }
    }

    /// The rows of a query about the schema.
    pub(crate) async fn query<R: for<'a> DeserializeRow<'a, 'a>>(
        &self,
        text: &str,
        values: impl SerializeRow + Copy,
    ) -> Result<Vec<R>, Error> {
        self.rows(Statement::new(text), values).await
    }

    /// The ID of each node with the address that its peers know, which no tunnel changes. A cloned cluster has the same IDs.
    pub(crate) async fn hosts(&self) -> Result<HashSet<(String, IpAddr)>, Error> {
        let state = self.session.get_cluster_state();
        let node = state
            .get_nodes_info()
            .iter()
            .find(|node| node.is_connected());
        let node = node.ok_or_else(|| self.blame(&"no node is connected"))?;
        let mut hosts = HashSet::new();
        for text in [
            "SELECT host_id, broadcast_address FROM system.local",
            "SELECT host_id, peer FROM system.peers",
        ] {
            // Only the answers of one node add up to the cluster.
            let policy =
                SingleTargetLoadBalancingPolicy::new(NodeIdentifier::HostId(node.host_id), None);
            let mut statement = Statement::new(text);
            statement.set_load_balancing_policy(Some(policy));
            let rows: Vec<(Option<CqlValue>, IpAddr)> = self.rows(statement, ()).await?;
            hosts.extend(
                rows.into_iter()
                    .filter_map(|(id, ip)| Some((id?.as_uuid()?.to_string(), ip))),
            );
        }
        Ok(hosts)
    }

    async fn rows<R: for<'a> DeserializeRow<'a, 'a>>(
        &self,
        statement: Statement,
        values: impl SerializeRow + Copy,
    ) -> Result<Vec<R>, Error> {
        let rows = select_all(&self.session, statement, values, Retry::default()).await;
        rows.map_err(|error| self.blame(&error))
    }
}

/// A value, or an element or field of one that is not frozen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cell {
    /// By its index in the table.
    pub(crate) column: usize,
    /// The element of a set, the key of a map, or the index of a field or of a list's element.
    pub(crate) path: Vec<u8>,
    pub(crate) value: Vec<u8>,
    /// `None` if the cluster does not tell it, nor then the TTL.
    pub(crate) time: Option<i64>,
    /// Seconds that are left, at least one; zero if it never expires.
    pub(crate) ttl: i32,
}

/// What lets a row exist without cells. An `INSERT` writes one, and an `UPDATE` does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Marker {
    /// The read does not tell.
    Unknown,
    Absent,
    /// Its write time and TTL, as in a [`Cell`].
    Live(i64, i32),
}

impl Marker {
    pub(crate) const fn live(self) -> Option<(i64, i32)> {
        match self {
            Self::Live(time, ttl) => Some((time, ttl)),
            Self::Unknown | Self::Absent => None,
        }
    }
}

/// A row, or the static cells of a partition.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) token: i64,
    pub(crate) key: Vec<Vec<u8>>,
    pub(crate) is_static: bool,
    /// In the order of the columns.
    pub(crate) cells: Vec<Cell>,
    /// Seconds since the Unix epoch.
    pub(crate) read_at: i64,
    pub(crate) marker: Marker,
}

impl Row {
    /// A row without cells. A key without its clustering values stands for the static cells.
    pub(crate) fn of_key(table: &Table, key: &[Vec<u8>]) -> Self {
        Self {
            token: token(key.iter().take(table.partition_len()).map(Vec::as_slice)),
            key: key.to_vec(),
            is_static: key.len() < table.key_len(),
            cells: Vec::new(),
            read_at: 0,
            marker: Marker::Unknown,
        }
    }

    pub(crate) fn cells_of(&self, column: usize) -> &[Cell] {
        let before = |column| self.cells.partition_point(|cell| cell.column < column);
        self.cells
            .get(before(column)..before(column + 1))
            .unwrap_or_default()
    }

    pub(crate) fn push_key(&self, out: &mut Vec<u8>) {
        for part in &self.key {
            push_value(Some(part), out);
        }
    }

    /// `id = 7 AND day = '2026-03-04'`.
    pub(crate) fn describe(&self, table: &Table) -> String {
        joined(
            table.columns.iter().zip(&self.key),
            " AND ",
            |(column, value)| {
                format!(
                    "{} = {:.100}",
                    column.quoted(),
                    to_literal(&column.ty, value)
                )
            },
        )
    }
}

/// `a = ? AND b = ?`, for the partition key or the primary key.
pub(crate) fn key_condition(table: &Table, is_static: bool) -> String {
    let last = if is_static {
        Kind::Partition
    } else {
        Kind::Clustering
    };
    joined(
        table.columns.iter().filter(|c| c.kind <= last),
        " AND ",
        |c| format!("{} = ?", c.quoted()),
    )
}

pub(crate) struct Source<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) table: Table,
    /// For each column, whether the cluster tells the write times of its cells.
    pub(crate) has_times: Vec<bool>,
    /// Whether it takes `USING TIMESTAMP`, as strongly consistent tables do not.
    pub(crate) takes_times: bool,
    /// Whether rows have their markers.
    pub(crate) has_markers: bool,
    /// Whether the elements of lists have their keys as paths.
    is_exact: bool,
    /// The beginning of each query, up to `WHERE`.
    select: String,
    range: PreparedStatement,
    first_in_range: PreparedStatement,
    row: PreparedStatement,
    statics: PreparedStatement,
}

impl<'a> Source<'a> {
    pub(crate) async fn new(cluster: &'a Cluster, table: Table) -> Result<Self, Error> {
        Self::with(cluster, table, false, false).await
    }

    /// Also reads the row markers if the cluster tells them.
    pub(crate) async fn with_markers(cluster: &'a Cluster, table: Table) -> Result<Self, Error> {
        let has_markers = !table.has_counters() && cluster.standby_id().await?.is_some();
        Self::with(cluster, table, has_markers, false).await
    }

    /// Reads the row markers and the keys of lists, which only Messina tells, after release 0.5.
    pub(crate) async fn exact(cluster: &'a Cluster, table: Table) -> Result<Self, Error> {
        Self::with(cluster, table, true, true).await
    }

    async fn with(
        cluster: &'a Cluster,
        table: Table,
        has_markers: bool,
        is_exact: bool,
    ) -> Result<Self, Error> {
        let (name, token) = (table.quoted(), table.token());
        let mut has_times = Vec::new();
        let mut select = format!("SELECT {token}");
        for column in &table.columns {
            let facts = format!("writetime({0}), ttl({0})", column.quoted());
            let mut has = !column.is_key() && !table.has_counters();
            if has && column.is_multi_cell {
                has = cluster
                    .selects_lists(&format!("SELECT {facts} FROM {name}"))
                    .await?;
            }
            select += &format!(", {}", column.quoted());
            if has {
                select += &format!(", {facts}");
            }
            if is_exact && is_list(column) {
                select += &format!(", system.list_keys({})", column.quoted());
            }
            has_times.push(has);
        }
        if has_markers {
            select += ", system.row_marker_writetime(), system.row_marker_ttl()";
        }
        let select = format!("{select} FROM {name} WHERE");
        let in_range = format!("{select} {token} > ? AND {token} <= ?");
        let range = cluster.prepare(&in_range).await?;
        if !binds_tokens(&range) {
            return Err(cluster.blame(
                &"the partitioner is not Murmur3; move the table with COPY TO and COPY FROM",
            ));
        }
        let (partition, key) = (key_condition(&table, true), key_condition(&table, false));
        let mut source = Self {
            cluster,
            has_times,
            has_markers,
            is_exact,
            takes_times: cluster.takes_times(&table).await?,
            range,
            first_in_range: cluster.prepare(&format!("{in_range} LIMIT 1")).await?,
            row: cluster.prepare(&format!("{select} {key}")).await?,
            statics: cluster
                .prepare(&format!("{select} {partition} LIMIT 1"))
                .await?,
            select,
            table,
        };
        // An increment or an append that timed out may be on one replica alone.
        let has_lists = source.table.columns.iter().any(is_list);
        if source.table.has_counters() || has_lists {
            for statement in [
                &mut source.first_in_range,
                &mut source.row,
                &mut source.statics,
            ] {
                statement.set_consistency(Consistency::All);
            }
        }
        Ok(source)
    }

    /// Finds rows at the cluster's consistency level, which suffices where the copy does not write.
    pub(crate) fn read_only(mut self) -> Self {
        self.row.set_consistency(self.cluster.consistency);
        self.statics.set_consistency(self.cluster.consistency);
        self
    }

    /// The text of a query for [`Source::select`].
    pub(crate) fn query(&self, condition: &str) -> String {
        format!("{} {condition}", self.select)
    }

    pub(crate) fn select(&'a self, query: &PreparedStatement, values: Vec<u8>) -> Rows<'a> {
        let scan = Scan::new(&self.cluster.session, query, None, Retry::default());
        self.rows_of(scan.with_values(values))
    }

    pub(crate) fn scan(&'a self, range: TokenRange) -> Rows<'a> {
        let scan = Scan::new(
            &self.cluster.session,
            &self.range,
            Some(range),
            Retry::default(),
        );
        self.rows_of(scan)
    }

    const fn rows_of(&'a self, scan: Scan<'a>) -> Rows<'a> {
        Rows {
            source: self,
            scan,
            partition: Vec::new(),
            ready: VecDeque::new(),
        }
    }

    pub(crate) async fn is_empty(&self, range: TokenRange) -> Result<bool, Error> {
        let mut scan = Scan::new(
            &self.cluster.session,
            &self.first_in_range,
            Some(range),
            Retry::default(),
        );
        while let Some(page) = scan.page().await.map_err(|e| self.cluster.blame(&e))? {
            if page.rows_num() > 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Fails if a page of the table or of its feed may hold masks that the command has not accepted.
    pub(crate) async fn check_masks(&self, page: &QueryRowsResult) -> Result<(), Error> {
        if page.rows_num() == 0 {
            return Ok(());
        }
        let (cluster, read) = (self.cluster, (&self.table, &*self.table.columns));
        match Box::pin(cluster.masks.notice(&cluster.session, read, page)).await {
            Ok(None) => Ok(()),
            Ok(Some(Masked { why, .. })) => Err(format!(
                "{why}, which was not so when the reading began; grant UNMASK to read the values"
            )
            .into()),
            Err(error) => Err(cluster.blame(&error)),
        }
    }

    /// This cluster's row with the same key.
    pub(crate) async fn find(&self, row: &Row) -> Result<Option<Row>, Error> {
        Ok(self.read(row).await?)
    }

    /// As [`Source::find`], for a caller that begins again unless the read was refused.
    pub(crate) async fn read(&self, row: &Row) -> Result<Option<Row>, ReadError> {
        let (statement, mut key) = (
            if row.is_static {
                &self.statics
            } else {
                &self.row
            },
            Vec::new(),
        );
        row.push_key(&mut key);
        let read = || {
            self.cluster
                .session
                .execute_unpaged(statement, Bound(&key, None))
        };
        let result = Retry::default().run(read).await;
        let result = result.map_err(|error| self.cluster.blame_read(ReadError::of(&error)))?;
        let page = result
            .into_rows_result()
            .map_err(|e| self.cluster.blame(&e))?;
        self.check_masks(&page).await?;
        let rows = self.rows(&page, &mut Vec::new())?;
        Ok(rows
            .into_iter()
            .find(|found| found.is_static == row.is_static))
    }

    /// `partition` is the key of the row before, so that static cells come once.
    fn rows(
        &self,
        page: &QueryRowsResult,
        partition: &mut Vec<Vec<u8>>,
    ) -> Result<Vec<Row>, Error> {
        let read_at = self.cluster.environment.wall_micros() / 1_000_000;
        let mut rows = Vec::with_capacity(page.rows_num());
        let columns = &self.table.columns;
        let (partition_len, key_len) = (self.table.partition_len(), self.table.key_len());
        let result = each_row(page, |values| {
            let mut values = values.iter().copied();
            let mut next = || values.next().flatten();
            let token = next().and_then(bigint).ok_or("a row has no token")?;
            let (mut key, mut cells, mut statics) = (Vec::new(), Vec::new(), Vec::new());
            for (at, (column, has_times)) in columns.iter().zip(&self.has_times).enumerate() {
                let (value, facts) = (next(), has_times.then(|| [next(), next()]));
                let keys = (self.is_exact && is_list(column)).then(&mut next);
                let (value, out) = match (value, column.kind) {
                    (None, _) => continue,
                    (Some(value), Kind::Partition | Kind::Clustering) => {
                        key.push(value.to_vec());
                        continue;
                    }
                    (Some(value), Kind::Static) => (value, &mut statics),
                    (Some(value), Kind::Regular) => (value, &mut cells),
                };
                let first = out.len();
                push_cells(at, column, value, facts, out)?;
                if let Some(keys) = keys {
                    name_elements(column, keys, out.split_at_mut(first).1)?;
                }
            }
            let marker = match next().and_then(bigint) {
                Some(time) => Marker::Live(time, next().and_then(seconds).unwrap_or(0)),
                // Otherwise the row lives by cells that the read does not show, as under a mask.
                None if self.has_markers && !cells.is_empty() => Marker::Absent,
                None => Marker::Unknown,
            };
            let own = key
                .get(..partition_len)
                .ok_or("a row has no partition key")?;
            if !statics.is_empty() && own != partition {
                *partition = own.to_vec();
                rows.push(Row {
                    token,
                    key: own.to_vec(),
                    is_static: true,
                    cells: statics,
                    read_at,
                    marker: Marker::Unknown,
                });
            }
            if key.len() == key_len {
                rows.push(Row {
                    token,
                    key,
                    is_static: false,
                    cells,
                    read_at,
                    marker,
                });
            } else if key.len() > partition_len || !cells.is_empty() {
                return Err("a row lacks clustering values, as only COMPACT STORAGE allows".into());
            }
            Ok(())
        });
        result
            .map(|()| rows)
            .map_err(|error| self.cluster.blame(&error))
    }
}

pub(crate) fn bigint(bytes: &[u8]) -> Option<i64> {
    bytes.try_into().ok().map(i64::from_be_bytes)
}

/// A TTL of zero would keep forever what is about to expire.
fn seconds(bytes: &[u8]) -> Option<i32> {
    Some(i32::from_be_bytes(bytes.try_into().ok()?).max(1))
}

/// Gives the elements of a list the result of `list_keys` as their paths.
fn name_elements(column: &Column, keys: Option<&[u8]>, cells: &mut [Cell]) -> Result<(), Error> {
    let ty = CqlType::List {
        element: CqlType::TimeUuid.into(),
        frozen: true,
    };
    let keys = keys.filter(|keys| validate(&ty, keys).is_ok());
    let mut keys = keys.into_iter().flat_map(ListIter::trusted).flatten();
    for cell in cells {
        let missing = || format!("the keys of {} are hidden; grant UNMASK", column.quoted());
        cell.path = keys.next().ok_or_else(missing)?.to_vec();
    }
    Ok(())
}

/// `facts` are the results of `writetime` and `ttl`.
fn push_cells(
    at: usize,
    column: &Column,
    value: &[u8],
    facts: Option<[Option<&[u8]>; 2]>,
    out: &mut Vec<Cell>,
) -> Result<(), Error> {
    let cell = |path: &[u8], value: &[u8], [time, ttl]: [Option<&[u8]>; 2]| Cell {
        column: at,
        path: path.to_vec(),
        value: value.to_vec(),
        time: time.and_then(bigint),
        ttl: ttl.and_then(seconds).unwrap_or(0),
    };
    if !column.is_multi_cell {
        out.push(cell(&[], value, facts.unwrap_or_default()));
        return Ok(());
    }
    validate(&column.ty, value).map_err(|error| format!("column {}: {error}", column.quoted()))?;
    let [mut times, mut ttls] = facts
        .unwrap_or_default()
        .map(|list| list.into_iter().flat_map(ListIter::trusted));
    let mut push = |path: &[u8], value: Option<&[u8]>| {
        let facts = [times.next().flatten(), ttls.next().flatten()];
        out.extend(value.map(|value| cell(path, value, facts)));
    };
    let indexes = (0_u32..).map(u32::to_be_bytes);
    match column.ty {
        CqlType::Set { .. } => ListIter::trusted(value)
            .flatten()
            .for_each(|element| push(element, Some(&[]))),
        CqlType::Map { .. } => {
            MapIter::trusted(value).for_each(|(key, value)| push(key, Some(value)))
        }
        CqlType::List { .. } => indexes
            .zip(ListIter::trusted(value))
            .for_each(|(at, value)| push(&at, value)),
        _ => indexes
            .zip(TupleIter::trusted(value))
            .for_each(|(at, value)| push(&at, value)),
    }
    Ok(())
}

/// The rows of a token range, in order.
pub(crate) struct Rows<'a> {
    source: &'a Source<'a>,
    scan: Scan<'a>,
    partition: Vec<Vec<u8>>,
    ready: VecDeque<Row>,
}

impl Rows<'_> {
    pub(crate) async fn page(&mut self) -> Result<Option<Vec<Row>>, Error> {
        Ok(self.read().await?)
    }

    /// As [`Rows::page`], for a caller that begins again unless the read was refused.
    pub(crate) async fn read(&mut self) -> Result<Option<Vec<Row>>, ReadError> {
        let (source, page) = (self.source, self.scan.page().await);
        let Some(page) = page.map_err(|error| source.cluster.blame_read(error))? else {
            return Ok(None);
        };
        source.check_masks(&page).await?;
        Ok(Some(source.rows(&page, &mut self.partition)?))
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Row>, Error> {
        while self.ready.is_empty()
            && let Some(rows) = self.page().await?
        {
            self.ready = rows.into();
        }
        Ok(self.ready.pop_front())
    }
}

/// The values of the first `count` fields of a user type.
pub(crate) fn fields(count: usize, cells: &[Cell]) -> impl Iterator<Item = Option<&[u8]>> {
    let field = |at: u32| cells.iter().find(|cell| cell.path == at.to_be_bytes());
    (0..)
        .take(count)
        .map(move |at| field(at).map(|cell| cell.value.as_slice()))
}

/// The value that the cells of one column make up.
pub(crate) fn assembled(column: &Column, cells: &[Cell]) -> Vec<u8> {
    let mut out = Vec::new();
    match &column.ty {
        _ if !column.is_multi_cell => cells
            .iter()
            .for_each(|cell| out.extend_from_slice(&cell.value)),
        CqlType::Udt { def, .. } => {
            fields(def.fields.len(), cells).for_each(|field| push_value(field, &mut out))
        }
        ty => {
            cql_types::push_count(cells.len(), &mut out)
                .expect("they were counted in as many bits");
            for cell in cells {
                if !matches!(ty, CqlType::List { .. }) {
                    push_value(Some(&cell.path), &mut out);
                }
                if !matches!(ty, CqlType::Set { .. }) {
                    push_value(Some(&cell.value), &mut out);
                }
            }
        }
    }
    out
}
