//! Scans a table and then follows its feed. After a fault it begins again from its last progress.

use futures_util::future::{OptionFuture, join};
use futures_util::{StreamExt, stream};
use serde::{Deserialize, Serialize};

use super::cli::{Format, Settings};
use super::identity::{Tables, has_name};
use super::json;
use super::output::Output;
use crate::error::{Error, warn};
use crate::fault::{Backoff, Fault};
use crate::feed::Feed;
use crate::feed::change::{Change, Page};
use crate::feed::option::CdcOption;
use crate::feed::position::Position;
use crate::request::{RING, TokenRange, split};
use crate::source::{Cluster, Row, Rows, Source, assembled};
use crate::state_file::StateFile;
use crate::table::{Kind, Table};

/// The token ranges of a snapshot, which are all read at once.
const SNAPSHOT_RANGES: usize = 8;

/// The contents of the state file.
#[derive(Serialize, Deserialize)]
struct Saved {
    table: String,
    position: Position,
    /// What is left to scan.
    snapshot: Vec<TokenRange>,
}

pub(super) struct Reader<'a> {
    cluster: &'a Cluster,
    settings: &'a Settings,
    output: Output<'a>,
    file: Option<StateFile>,
    saved: Saved,
    /// The ID of the table, and the name that it had last.
    id: [u8; 16],
    name: String,
    backoff: Backoff,
    /// The time up to which it reads, once the snapshot is done.
    end: Option<i64>,
}

async fn load<'a>(
    cluster: &'a Cluster,
    settings: &Settings,
    name: &str,
) -> Result<Source<'a>, Fault> {
    // Unlike loading, this tells a table that is gone from a node that is down.
    let select = format!(
        "SELECT * FROM {}",
        cql_client::quote_table(&settings.keyspace, name)
    );
    cluster
        .session
        .prepare(select)
        .await
        .map_err(|error| Fault::of(cluster, &error.into()))?;
    let table = Table::load(&cluster.session, &settings.keyspace, name).await?;
    let needed = (settings.format == Format::Debezium).then_some(("postimage", "true"));
    CdcOption::load(cluster, &table)
        .await?
        .require(&table, needed)
        .map_err(Fault::Permanent)?;
    Ok(Source::new(cluster, table).await?)
}

impl<'a> Reader<'a> {
    /// Nothing is retried for long here, so that a mistake shows at once.
    pub(super) async fn open(cluster: &'a Cluster, settings: &'a Settings) -> Result<Self, Error> {
        let file = settings
            .state
            .as_deref()
            .map(|path| StateFile::lock(path, "reader"))
            .transpose()?;
        let tables = Tables::load(cluster, &settings.keyspace).await?;
        let saved = file.as_ref().map(StateFile::read::<Saved>).transpose()?;
        let mut saved = saved.flatten();
        if let (Some(file), Some(saved)) = (&file, &mut saved)
            && let Some(name) = saved.position.table_id().and_then(|id| tables.name_of(id))
        {
            let now = cql_client::quote_table(&settings.keyspace, name);
            if name != settings.table && now != saved.table {
                let former = &saved.table;
                let why =
                    format!("{file} belongs to {former}, which is now {now}; name that table");
                return Err(why.into());
            }
            saved.table = now;
        }
        let source = load(cluster, settings, &settings.table).await;
        let source = source.map_err(Fault::into_error)?;
        let id = tables.id_of(&settings.table);
        let id = id.ok_or_else(|| Fault::Altered.into_error())?;
        let output = Output::open(cluster.environment, settings)
            .await
            .map_err(Fault::into_error)?;
        let table = source.table.quoted();
        let saved = if let Some(file) = &file
            && let Some(saved) = saved
        {
            if saved.table != table {
                return Err(format!(
                    "{file} belongs to {}; name another file with --state",
                    saved.table
                )
                .into());
            }
            if settings.has_snapshot || settings.from.is_some() {
                warn(&format!("Resuming from {file}; delete it to begin again."));
            }
            saved
        } else {
            let feed = Feed {
                source: &source,
                remedy: "",
            };
            let position = match &settings.from {
                Some(position) => position.clone(),
                None => feed.now().await.map_err(Fault::into_error)?,
            };
            let snapshot = split(
                RING,
                if settings.has_snapshot {
                    SNAPSHOT_RANGES
                } else {
                    0
                },
            );
            Saved {
                table,
                position,
                snapshot,
            }
        };
        let backoff = Backoff::new(cluster.environment, settings.retry_timeout);
        let reader = Self {
            cluster,
            settings,
            output,
            file,
            saved,
            id,
            name: settings.table.clone(),
            backoff,
            end: None,
        };
        reader.save().map(|()| reader)
    }

    pub(super) async fn run(mut self) -> Result<(), Error> {
        while let Err(fault) = self.attempt().await {
            self.backoff.pause(&self.saved.table, fault).await?;
        }
        Ok(())
    }

    fn save(&self) -> Result<(), Error> {
        self.file
            .iter()
            .try_for_each(|file| file.write(&self.saved))?;
        self.backoff.note_progress();
        Ok(())
    }

    /// Takes the present name of the table. One that is dropped keeps its last, under which loading it fails.
    async fn follow_rename(&mut self) -> Result<(), Fault> {
        let keyspace = &self.settings.keyspace;
        let tables = Tables::load(self.cluster, keyspace).await?;
        if let Some(name) = tables.name_of(&self.id).filter(|name| *name != self.name) {
            let now = cql_client::quote_table(keyspace, name);
            let former = std::mem::replace(&mut self.saved.table, now.clone());
            warn(&format!("{former} was renamed to {now}; following it."));
            name.clone_into(&mut self.name);
            self.save().map_err(Fault::Permanent)?;
        }
        Ok(())
    }

    async fn attempt(&mut self) -> Result<(), Fault> {
        self.follow_rename().await?;
        let source = load(self.cluster, self.settings, &self.name).await?;
        let delete = self.file.as_ref().map(|file| format!("delete {file}, "));
        let remedy = format!(
            "To begin again, {}empty what the changes have filled, and give --snapshot",
            delete.unwrap_or_default()
        );
        let feed = Feed {
            source: &source,
            remedy: &remedy,
        };
        if !self.saved.snapshot.is_empty() {
            self.snapshot(&source).await?;
        }
        if self.settings.ends_when_caught_up && self.end.is_none() {
            self.end = Some(feed.end().await?);
        }
        let mut page = feed.page(&self.saved.position).await?;
        loop {
            let is_last = self.end.is_some_and(|end| page.reaches(end));
            let next = OptionFuture::from((!is_last).then(|| feed.page(&page.position)));
            let (next, delivered) = join(next, self.deliver(&source.table, &page)).await;
            delivered?;
            let Some(next) = next else {
                return Ok(());
            };
            page = next?;
        }
    }

    async fn deliver(&mut self, table: &Table, page: &Page) -> Result<(), Fault> {
        self.output.write(table, &page.changes).await?;
        if page.changes.is_empty() && self.settings.has_heartbeats {
            self.output.print(json::heartbeat(&page.position))?;
        }
        self.saved.position = page.position.clone();
        self.save().map_err(Fault::Permanent)
    }

    async fn snapshot(&mut self, source: &Source<'_>) -> Result<(), Fault> {
        async fn read(
            at: usize,
            mut rows: Rows<'_>,
        ) -> (usize, Result<Option<Vec<Row>>, Error>, Rows<'_>) {
            (at, rows.page().await, rows)
        }
        self.saved.snapshot.retain(|(after, last)| after < last);
        let ranges = self.saved.snapshot.iter().enumerate();
        let mut reads = stream::FuturesUnordered::from_iter(
            ranges.map(|(at, range)| read(at, source.scan(*range))),
        );
        while let Some((at, page, rows)) = reads.next().await {
            let mut done = i64::MAX;
            let (page, name) = (page?, (&*source.table.keyspace, &*source.table.name));
            // Unlike a feed, a scan would go on in another table that has taken the name.
            if !has_name(self.cluster, name, self.id).await? {
                return Err(Fault::permanent("the table was dropped or renamed"));
            }
            if let Some(page) = page {
                reads.push(read(at, rows));
                // The last partition may go on in the next page.
                done = page
                    .last()
                    .map_or(i64::MIN, |row| row.token.saturating_sub(1));
                let changes =
                    Vec::from_iter(page.into_iter().map(|row| scanned(&source.table, row)));
                self.output.write(&source.table, &changes).await?;
            }
            if let Some((after, _)) = self
                .saved
                .snapshot
                .get_mut(at)
                .filter(|range| range.0 < done)
            {
                *after = done;
                self.save().map_err(Fault::Permanent)?;
            }
        }
        self.saved.snapshot.clear();
        Ok(())
    }
}

/// A row with the newest write time and the longest TTL of its cells.
fn scanned(table: &Table, row: Row) -> Change {
    let columns = table.of_kind(if row.is_static {
        Kind::Static
    } else {
        Kind::Regular
    });
    let image = columns.map(|(at, column)| {
        let cells = row.cells_of(at);
        (at, (!cells.is_empty()).then(|| assembled(column, cells)))
    });
    let ttl = row
        .cells
        .iter()
        .map(|cell| cell.ttl)
        .max_by_key(|ttl| (*ttl == 0, *ttl));
    Change {
        after: Some(image.collect()),
        write_time: row.cells.iter().filter_map(|cell| cell.time).max(),
        ttl: ttl.filter(|ttl| *ttl != 0).map(i64::from),
        is_static: row.is_static,
        key: row.key,
        ..Change::default()
    }
}
