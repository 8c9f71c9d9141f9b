//! Follows a keyspace, with a reader for each table that has CDC or gets it later.

use std::collections::HashSet;
use std::pin::pin;
use std::time::Duration;

use cql_client::{quote_identifier, quote_table};
use cql_types::Uuid;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};

use super::identity::{Listed, Tables};
use super::reader::{Beginning, Context, Reader};
use crate::error::{Error, warn};
use crate::fault::{Backoff, Fault};

const LISTING: Duration = Duration::from_secs(2);
const SAVING: Duration = Duration::from_secs(1);
/// The tables that are opened at once at the start.
const OPENINGS: usize = 16;
const EXCLUDE: &str = "--exclude leaves a table out";

struct Keyspace<'a> {
    context: &'a Context<'a>,
    /// The tables that have a reader.
    running: HashSet<Uuid>,
    /// Those of which the user has been told that they get none.
    reported: HashSet<Uuid>,
}

async fn list(context: &Context<'_>) -> Result<Tables, Fault> {
    let (cluster, keyspace) = (context.cluster, &context.settings.keyspace);
    let tables = Tables::load(cluster, keyspace).await?;
    if tables.0.is_empty() {
        let query = "SELECT keyspace_name FROM system_schema.keyspaces WHERE keyspace_name = ?";
        let found: Vec<(String,)> = cluster.query(query, (keyspace,)).await?;
        if found.is_empty() {
            return Err(Fault::permanent(format!(
                "there is no keyspace {}; write KEYSPACE or KEYSPACE.TABLE",
                quote_identifier(keyspace)
            )));
        }
    }
    Ok(tables)
}

async fn list_patiently(context: &Context<'_>) -> Result<Tables, Error> {
    let backoff = Backoff::new(context.cluster.environment, context.settings.retry_timeout);
    loop {
        match list(context).await {
            Ok(tables) => return Ok(tables),
            Err(fault) => backoff.pause("cannot list the tables", fault).await?,
        }
    }
}

/// Whether the cluster has made a table for itself, as a CDC log, for a restore or for a standby.
fn is_internal(table: &Listed) -> bool {
    table.name.starts_with("messina-staging-")
        || table.is_standby_positions
        || !table.has_cdc && table.name.ends_with("_scylla_cdc_log")
}

/// Opens a table that has appeared, and follows it.
async fn follow_new(context: &Context<'_>, id: Uuid) -> Result<Uuid, Error> {
    let (cluster, settings) = (context.cluster, context.settings);
    let backoff = Backoff::new(cluster.environment, settings.retry_timeout);
    loop {
        let tables = list_patiently(context).await?;
        let Some(table) = tables.with_id(id.as_bytes()).filter(|table| table.has_cdc) else {
            return Ok(id);
        };
        let beginning = (context.state.get(id)).map_or(Beginning::New, Beginning::Saved);
        let why = match Reader::open(context, &table.name, Some(id), beginning).await {
            Ok(reader) => return reader.run().await,
            Err(fault) => format!("{}; {EXCLUDE}", fault.into_error()),
        };
        // A new table often gets its options, grants or topic later, and must not stop the others.
        let name = quote_table(&settings.keyspace, &table.name);
        backoff.pause(&name, Fault::Transient(why.into())).await?;
    }
}

impl Keyspace<'_> {
    /// Forgets the tables that are gone, and returns those that need a reader.
    fn review<'t>(&mut self, tables: &'t Tables) -> Vec<&'t Listed> {
        let (settings, state) = (self.context.settings, &self.context.state);
        let is_excluded = |table: &Listed| settings.excluded.contains(&table.name);
        state.retain(|id, saved| match tables.with_id(id.as_bytes()) {
            _ if self.running.contains(&id) => true,
            Some(table) => !is_excluded(table),
            None => {
                let name = &saved.table;
                warn(&format!(
                    "warning: {name} was dropped, with the changes that had not been read."
                ));
                self.context.warn_of_free_name(name);
                false
            }
        });
        self.reported
            .retain(|id| tables.with_id(id.as_bytes()).is_some());
        let mut new = Vec::new();
        for table in &tables.0 {
            if self.running.contains(&table.id) || is_excluded(table) || is_internal(table) {
                continue;
            }
            let why = match (table.has_cdc, state.get(table.id).is_some()) {
                (false, false) => "has no CDC, and is left out until it has",
                (false, true) => "has no CDC any more, so its changes end here",
                // The end of the restore would be a gap.
                (true, false) if table.is_restoring => "is being restored, and is left out so long",
                (true, _) => {
                    self.reported.remove(&table.id);
                    new.push(table);
                    continue;
                }
            };
            if self.reported.insert(table.id) {
                let name = quote_table(&settings.keyspace, &table.name);
                warn(&format!("warning: {name} {why}."));
            }
        }
        new
    }

    async fn run(&mut self, first: Vec<Reader<'_>>) -> Result<(), Error> {
        let context = self.context;
        let ends = context.settings.ends_when_caught_up;
        let first = first.into_iter().map(|reader| reader.run().boxed_local());
        let mut readers = FuturesUnordered::from_iter(first);
        let mut listings = pin!(stream::repeat(()).then(async |()| {
            tokio::time::sleep(LISTING).await;
            list_patiently(context).await
        }));
        let mut saves = pin!(stream::repeat(SAVING).then(tokio::time::sleep));
        while !(ends && readers.is_empty()) {
            tokio::select! {
                biased;
                _ = saves.next() => context.state.flush()?,
                Some(tables) = listings.next(), if !ends => {
                    for table in self.review(&tables?) {
                        let name = quote_table(&context.settings.keyspace, &table.name);
                        warn(&format!("{name} has CDC now; following it."));
                        self.running.insert(table.id);
                        readers.push(follow_new(context, table.id).boxed_local());
                    }
                }
                Some(id) = readers.next() => {
                    self.running.remove(&id?);
                }
            }
        }
        // This reports the tables whose readers have ended before they had caught up.
        self.review(&list_patiently(context).await?);
        Ok(())
    }
}

/// Nothing is retried for long at the start, so that a mistake shows at once.
pub(super) async fn follow(context: &Context<'_>) -> Result<(), Error> {
    let mut keyspace = Keyspace {
        context,
        running: HashSet::new(),
        reported: HashSet::new(),
    };
    let tables = list(context).await.map_err(Fault::into_error)?;
    let first = keyspace.review(&tables);
    keyspace.running.extend(first.iter().map(|table| table.id));
    let opened = stream::iter(first).map(async |table| {
        let beginning = match context.state.get(table.id) {
            Some(saved) => Beginning::Saved(saved),
            None if context.state.is_resumed => Beginning::New,
            None => Beginning::First,
        };
        let reader = Reader::open(context, &table.name, Some(table.id), beginning).await;
        reader.map_err(|fault| {
            let name = quote_table(&context.settings.keyspace, &table.name);
            Error::from(format!("{name}: {}; {EXCLUDE}", fault.into_error()))
        })
    });
    let readers = opened.buffered(OPENINGS).try_collect().await?;
    // A file with only some of the first tables would make the next run take the others for new ones.
    context.state.flush()?;
    let followed = Box::pin(keyspace.run(readers)).await;
    followed.and(context.state.flush())
}
