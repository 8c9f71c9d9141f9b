//! Scans a table and then follows its feed. After a fault it begins again from its last progress.

use cql_client::{quote_identifier, quote_table};
use cql_types::Uuid;
use futures_util::future::{OptionFuture, join};
use futures_util::{StreamExt, stream};
use tokio::sync::Semaphore;

use super::cli::{Format, Settings};
use super::identity::{Tables, has_name};
use super::output::{Output, Printer};
use super::state::{Saved, State};
use super::verify::{self, Verifier, scanned};
use super::{debezium, images, json, start};
use crate::error::{Error, warn};
use crate::fault::{Backoff, Fault};
use crate::feed::Feed;
use crate::feed::change::{Change, Page};
use crate::feed::option::CdcOption;
use crate::request::{RING, ReadError, split};
use crate::source::{Cluster, Row, Rows, Source};
use crate::table::{Table, joined};

/// The token ranges of a snapshot, which are all read at once.
const SNAPSHOT_RANGES: usize = 8;
/// The tables of a keyspace that are scanned at once.
const SNAPSHOTS: usize = 2;

/// What the readers of one command share.
pub(super) struct Context<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) settings: &'a Settings,
    pub(super) state: State,
    printer: Printer,
    snapshots: Semaphore,
}

impl<'a> Context<'a> {
    pub(super) fn new(cluster: &'a Cluster, settings: &'a Settings) -> Result<Self, Error> {
        Ok(Self {
            cluster,
            settings,
            state: State::open(settings)?,
            printer: Printer::new(settings),
            snapshots: Semaphore::new(SNAPSHOTS),
        })
    }

    /// In a keyspace, the envelopes and the topic of a table go by its name, which another table may take.
    pub(super) fn warn_of_free_name(&self, name: &str) {
        if self.settings.format == Format::Debezium && self.settings.table.is_none() {
            warn(&format!("warning: {name}: {}", debezium::FREE_NAME));
        }
    }

    /// `scans` is whether a snapshot will be read.
    async fn load(&self, name: &str, scans: bool) -> Result<Source<'a>, Fault> {
        let (cluster, keyspace) = (self.cluster, &self.settings.keyspace);
        // Unlike loading, this tells a table that is gone from a node that is down.
        let select = format!("SELECT * FROM {}", quote_table(keyspace, name));
        cluster
            .session
            .prepare(select)
            .await
            .map_err(|error| Fault::of(cluster, &error.into()))?;
        let table = Table::load(&cluster.session, keyspace, name).await?;
        let needed = (self.settings.format == Format::Debezium).then_some(("postimage", "true"));
        CdcOption::load(cluster, &table)
            .await?
            .require(&table, needed)
            .map_err(Fault::Permanent)?;
        self.check_masks(&table, scans).await?;
        Ok(Source::new(cluster, table).await?.read_only())
    }

    /// A role without `UNMASK` may be meant to publish masks, so only the work that needs the keys is refused.
    async fn check_masks(&self, table: &Table, scans: bool) -> Result<(), Fault> {
        let Some(masked) = self.cluster.masked(&table.keyspace, &table.name).await? else {
            return Ok(());
        };
        let covers = |len| (table.columns.iter().take(len)).any(|column| masked.covers(column));
        let (why, covers_key) = (&masked.why, covers(table.key_len()));
        let refused = match self.settings.format {
            Format::Debezium if covers_key => Some("--format debezium"),
            _ if scans && covers(table.partition_len()) => Some("--snapshot"),
            Format::Debezium | Format::Json => None,
        };
        if let Some(flag) = refused {
            return Err(Fault::permanent(format!(
                "{why}, but {flag} needs the values of the key; log in with a role that has UNMASK"
            )));
        }
        if self.cluster.masks.accept(&masked) {
            let columns = joined(&masked.columns, ", ", |name| {
                quote_identifier(name).to_string()
            });
            let keys = if covers_key {
                ", and different rows can have the same key"
            } else {
                ""
            };
            warn(&format!(
                "warning: {why}, so the changes have masks in place of the values of {columns}{keys}."
            ));
        }
        Ok(())
    }
}

/// Where the reader of a table begins.
pub(super) enum Beginning {
    Saved(Saved),
    /// As the command line says.
    First,
    /// With the log of a table that has appeared in the keyspace since the first run began.
    New,
}

pub(super) struct Reader<'a> {
    context: &'a Context<'a>,
    output: Output<'a>,
    saved: Saved,
    /// The ID of the table, and the name that it had last.
    id: Uuid,
    name: String,
    backoff: Backoff,
    /// The time up to which it reads, once the snapshot is done.
    end: Option<i64>,
}

/// Follows one table. Nothing is retried for long at the start, so that a mistake shows at once.
pub(super) async fn follow(context: &Context<'_>, name: &str) -> Result<(), Error> {
    let keyspace = &context.settings.keyspace;
    let tables = Tables::load(context.cluster, keyspace).await?;
    let saved = context.state.of_table();
    if let (Some(file), Some(saved)) = (&context.state.file, &saved) {
        let (owner, given) = (&saved.table, quote_table(keyspace, name));
        let listed = saved.position.table_id().and_then(|id| tables.with_id(id));
        let now = listed.map_or_else(|| owner.clone(), |one| quote_table(keyspace, &one.name));
        if now != given {
            return Err(if now == *owner {
                format!("{file} belongs to {owner}; name another file with --state").into()
            } else {
                format!("{file} belongs to {owner}, which is now {now}; name that table").into()
            });
        }
    }
    let id = tables.named(name).map(|table| table.id);
    let beginning = saved.map_or(Beginning::First, Beginning::Saved);
    let reader = Reader::open(context, name, id, beginning).await;
    reader.map_err(Fault::into_error)?.run().await.map(drop)
}

impl<'a> Reader<'a> {
    /// `id` is `None` if the schema has listed no table of this name.
    pub(super) async fn open(
        context: &'a Context<'a>,
        name: &str,
        id: Option<Uuid>,
        beginning: Beginning,
    ) -> Result<Self, Fault> {
        let (environment, settings) = (context.cluster.environment, context.settings);
        let scans = match &beginning {
            Beginning::Saved(saved) => !saved.snapshot.is_empty(),
            Beginning::First => settings.has_snapshot,
            Beginning::New => context.state.has_snapshots(),
        };
        let source = context.load(name, scans).await?;
        let (id, table) = (id.ok_or(Fault::Altered)?, source.table.quoted());
        let output = Output::open(environment, settings, &context.printer, name).await?;
        if settings.format == Format::Debezium {
            if source.takes_times {
                warn(&format!("warning: {table}: {}", debezium::WEAK_WRITES));
            }
            let (cdc, only_keys) = (
                CdcOption::load(context.cluster, &source.table).await?,
                Some(("delta", "keys")),
            );
            if cdc.require(&source.table, only_keys).is_ok() {
                warn(&format!("warning: {table}: {}", debezium::HIDDEN_TTLS));
            }
        }
        let feed = Feed {
            source: &source,
            remedy: "",
        };
        let at = |position| Saved {
            table: String::new(),
            position,
            snapshot: split(RING, if scans { SNAPSHOT_RANGES } else { 0 }),
            is_waiting: scans && settings.table.is_none(),
            doubts: Vec::new(),
        };
        let saved = match beginning {
            Beginning::Saved(saved) => {
                // It was renamed between two runs.
                if saved.table != table {
                    context.warn_of_free_name(&saved.table);
                }
                saved
            }
            Beginning::First => at(start::position(&feed, id, &settings.from).await?),
            Beginning::New => at(start::of_new_table(&feed, id).await?),
        };
        let reader = Self {
            context,
            output,
            saved: Saved { table, ..saved },
            id,
            name: name.to_owned(),
            backoff: Backoff::new(environment, settings.retry_timeout),
            end: None,
        };
        reader.save().map(|()| reader)
    }

    /// Returns the table's ID once it has caught up as asked, or the keyspace that is followed has lost its feed.
    pub(super) async fn run(mut self) -> Result<Uuid, Error> {
        while let Err(fault) = Box::pin(self.attempt()).await {
            self.backoff.pause(&self.saved.table, fault).await?;
        }
        Ok(self.id)
    }

    fn save(&self) -> Result<(), Fault> {
        let noted = self.context.state.note(self.id, &self.saved);
        noted.map_err(Fault::Permanent)?;
        self.backoff.note_progress();
        Ok(())
    }

    /// Takes the present name of the table, and returns whether it has a feed. One that is dropped keeps its last name.
    async fn locate(&mut self) -> Result<bool, Fault> {
        let keyspace = &self.context.settings.keyspace;
        let tables = Tables::load(self.context.cluster, keyspace).await?;
        let listed = tables.with_id(self.id.as_bytes());
        if let Some(table) = listed.filter(|table| table.name != self.name) {
            let now = quote_table(keyspace, &table.name);
            let former = std::mem::replace(&mut self.saved.table, now.clone());
            warn(&format!("{former} was renamed to {now}; following it."));
            self.context.warn_of_free_name(&former);
            self.name.clone_from(&table.name);
            self.save()?;
        }
        Ok(listed.is_some_and(|table| table.has_cdc))
    }

    /// Unlike a feed, a read of rows would go on in another table that has taken the name.
    async fn check_name(&self) -> Result<(), Fault> {
        let name = (&*self.context.settings.keyspace, &*self.name);
        if has_name(self.context.cluster, name, self.id).await? {
            Ok(())
        } else {
            Err(Fault::permanent("the table was dropped or renamed"))
        }
    }

    fn remedy(&self) -> String {
        let rest = "empty what the changes have filled, and give --snapshot";
        match (&self.context.state.file, &self.context.settings.table) {
            (None, _) => format!("To begin again, {rest}"),
            (Some(file), Some(_)) => format!("To begin again, delete {file}, {rest}"),
            (Some(_), None) => format!(
                "To begin again with this table, run once with --exclude {}; then {rest}",
                self.saved.table
            ),
        }
    }

    /// A snapshot needs no change from before its turn, and those could expire while other tables are scanned.
    async fn begin_snapshot(&mut self) -> Result<(), Fault> {
        let source = self.context.load(&self.name, true).await?;
        let feed = Feed {
            source: &source,
            remedy: "",
        };
        let position = feed.now().await?;
        self.check_name().await?;
        (self.saved.position, self.saved.is_waiting) = (position, false);
        self.save()?;
        // A later run that took a new position would miss the deletion of a row that this one delivers.
        self.context.state.flush().map_err(Fault::Permanent)
    }

    async fn attempt(&mut self) -> Result<(), Fault> {
        let (context, settings) = (self.context, self.context.settings);
        let scans = !self.saved.snapshot.is_empty();
        let turn = OptionFuture::from(scans.then(|| context.snapshots.acquire())).await;
        // For a single table, loading fails with the cause.
        if !self.locate().await? && settings.table.is_none() {
            return Ok(());
        }
        if self.saved.is_waiting {
            Box::pin(self.begin_snapshot()).await?;
        }
        let (source, remedy) = (context.load(&self.name, scans).await?, self.remedy());
        let feed = Feed {
            source: &source,
            remedy: &remedy,
        };
        if scans {
            self.snapshot(&source).await?;
        }
        drop(turn);
        if settings.ends_when_caught_up && self.end.is_none() {
            self.end = Some(feed.end().await?);
        }
        let verifier = match settings.format {
            Format::Debezium => Some(Verifier::new(&feed).await?),
            Format::Json => None,
        };
        let mut page = images::page(&feed, &self.saved.position, &settings.required).await?;
        loop {
            let is_last = self.end.is_some_and(|end| page.reaches(end));
            let position = page.position.clone();
            let next = OptionFuture::from(
                (!is_last).then(|| images::page(&feed, &position, &settings.required)),
            );
            let delivery = self.deliver(&source.table, verifier.as_ref(), page, is_last);
            let (next, delivered) = join(next, delivery).await;
            delivered?;
            let Some(next) = next else {
                return Ok(());
            };
            page = next?;
        }
    }

    async fn deliver(
        &mut self,
        table: &Table,
        verifier: Option<&Verifier<'_>>,
        mut page: Page,
        is_last: bool,
    ) -> Result<(), Fault> {
        let settings = self.context.settings;
        if let Some(verifier) = verifier
            && verifier.check(&mut page, &mut self.saved.doubts).await?
        {
            self.check_name().await?;
        }
        self.output.write(table, &page.changes).await?;
        if page.changes.is_empty() && settings.has_heartbeats {
            let named = settings.table.is_none().then_some(table);
            (self.context.printer).print(json::heartbeat(named, &page.position))?;
        }
        if let Some(verifier) = verifier {
            let doubts = &self.saved.doubts;
            let count = if is_last {
                doubts.len()
            } else {
                verify::due(doubts, &page)
            };
            for doubts in doubts.split_at(count).0.chunks(verify::READS) {
                let corrections = verifier.corrections(doubts).await?;
                self.check_name().await?;
                self.output.write(table, &corrections).await?;
            }
            self.saved.doubts.drain(..count);
        }
        self.saved.position = page.position;
        self.save()
    }

    async fn snapshot(&mut self, source: &Source<'_>) -> Result<(), Fault> {
        async fn read(
            at: usize,
            mut rows: Rows<'_>,
        ) -> (usize, Result<Option<Vec<Row>>, ReadError>, Rows<'_>) {
            (at, rows.read().await, rows)
        }
        self.saved.snapshot.retain(|(after, last)| after < last);
        let ranges = self.saved.snapshot.iter().enumerate();
        let mut reads = stream::FuturesUnordered::from_iter(
            ranges.map(|(at, range)| read(at, source.scan(*range))),
        );
        while let Some((at, page, rows)) = reads.next().await {
            let (mut done, page, table) = (i64::MAX, page?, &source.table);
            self.check_name().await?;
            if let Some(page) = page {
                reads.push(read(at, rows));
                // The last partition may go on in the next page.
                done = page
                    .last()
                    .map_or(i64::MIN, |row| row.token.saturating_sub(1));
                // The change of a row shows no TTL if any of its cells stays.
                let mut cells = page.iter().flat_map(|row| &row.cells);
                if cells.any(|cell| cell.ttl != 0) {
                    self.output.warn_once(table, debezium::EXPIRY);
                }
                let changes: Vec<Change> =
                    page.into_iter().map(|row| scanned(table, row)).collect();
                self.output.write(table, &changes).await?;
            }
            if let Some((after, _)) = self
                .saved
                .snapshot
                .get_mut(at)
                .filter(|range| range.0 < done)
            {
                *after = done;
                self.save()?;
            }
        }
        self.saved.snapshot.clear();
        Ok(())
    }
}
