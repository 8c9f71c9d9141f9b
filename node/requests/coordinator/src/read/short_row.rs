//! Reads of one row from its replicas, in the hope that it is short.
//!
//! There are permits for a few pages at a time only, and so few would be on their way between nodes; a short row takes no more
//! than its request, which is counted.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{PageLimit, ReadCommand};
use cql_schema::Table;
use cql_types::Token;
use node_replica::{
    Fallback, LogPosition, ReadError, ReadHosts, ReadMode, ReadPage, RequestContext,
    check_tombstones,
};

use super::outcome::PendingRead;
use super::paged::PagedReader;
use super::sent::SentRequests;
use crate::plan::{ReadPath, Replicas};

/// What the read needs if it must be repeated.
pub(super) struct ShortRowRead {
    reader: Rc<PagedReader>,
    token: Token,
    table: Arc<Table>,
    command: ReadCommand,
    /// That of the client.
    limit: PageLimit,
    replicas: Replicas,
    context: RequestContext,
}

impl PagedReader {
    /// Executes [`ReadPath::ShortRow`].
    pub(crate) fn read_short_row(
        self: &Rc<Self>,
        token: Token,
        replicas: Replicas,
        table: &Arc<Table>,
        command: &ReadCommand,
        context: RequestContext,
    ) -> PendingRead {
        let read = ShortRowRead::new(self, token, replicas, table, command.clone(), context);
        Box::pin(read.run(None))
    }
}

impl ShortRowRead {
    #[inline]
    pub(super) fn new(
        reader: &Rc<PagedReader>,
        token: Token,
        replicas: Replicas,
        table: &Arc<Table>,
        command: ReadCommand,
        context: RequestContext,
    ) -> Self {
        let mut read = Self {
            reader: Rc::clone(reader),
            token,
            table: Arc::clone(table),
            limit: command.page,
            command,
            replicas,
            context,
        };
        read.command.page = ReadMode::short_row_limit(read.limit);
        read
    }

    /// Continues as a read from all replicas that the level needs.
    #[cold]
    pub(super) fn fall_back(self, sent: Option<SentRequests>, why: Fallback) -> PendingRead {
        let path = ReadPath::ShortRow(self.token, self.replicas);
        self.reader.local.note_fallback(path, why);
        Box::pin(self.run(sent))
    }

    /// Reads the row from its replicas; a row that is not short is read again as a page.
    async fn run(mut self, sent: Option<SentRequests>) -> Result<ReadPage, ReadError> {
        let (reader, table, context) = (self.reader, self.table, self.context);
        let (replicated, mode) = (&reader.replicated, ReadMode::ShortRow);
        let row = if self.replicas == Replicas::StronglyConsistent {
            Box::pin(replicated.strong.read(&table, &self.command, mode, context)).await
        } else {
            let route = reader.local.state().route(table.id);
            let route = route.ok_or_else(|| ReadError::no_table(&table))?;
            let needs_several = self.replicas == Replicas::Several;
            let hosts = ReadHosts::new(route.replica_sets(self.token), needs_several);
            drop(route);
            replicated
                .read(sent, &hosts, &table, &self.command, mode, context)
                .await
        };
        let why = match row {
            Ok(row) if row.more.is_none() => {
                check_tombstones(&row.stats, &self.limit)?;
                return Ok(ReadPage::of(row, LogPosition::NONE));
            }
            Ok(_) | Err(ReadError::RowOutgrowsPage) => Fallback::LongRow,
            Err(error) if error.is_stale() => Fallback::TabletMoved,
            Err(error) => return Err(error),
        };
        self.command.page = self.limit;
        reader.fall_back(table, self.command, context, why).await
    }
}
