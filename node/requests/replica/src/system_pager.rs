//! Reads a system table that is stored in shards, a page at a time, for its typed accessors.

use cql_mutation::ReadCommand;
use cql_schema::Table;
use node_cluster::SystemTableCache;

use crate::paging::ReadPage;

/// The pages of one read. `read` answers a command with one page.
pub struct SystemTablePager<F> {
    /// The command for the next page.
    command: ReadCommand,
    read: F,
    /// The table, if its rows get placeholders for the cells that they have lost.
    filled: Option<&'static Table>,
    is_done: bool,
    rows_scanned: u64,
}

impl<F, Reading, E> SystemTablePager<F>
where
    F: FnMut(ReadCommand) -> Reading,
    Reading: Future<Output = Result<ReadPage, E>>,
{
    pub fn new(command: ReadCommand, read: F) -> Self {
        Self {
            command,
            read,
            filled: None,
            is_done: false,
            rows_scanned: 0,
        }
    }

    /// Lets [`Self::next`] show a row that has lost cells [with placeholders](SystemTableCache::fill_lost_cells), so that its
    /// reader can discard it. Otherwise that row would block its queue for good.
    #[must_use]
    pub fn filling_lost_cells(mut self, table: &'static Table) -> Self {
        self.filled = Some(table);
        self
    }

    /// Reads the next page, and returns what `decode`, such as the table's `scan`, makes of it. A page may be empty, and a
    /// partition may continue on the next one.
    ///
    /// # Errors
    /// The page cannot be read. The next call tries it again.
    ///
    /// # Cancel safety
    /// Safe. The next call reads the same page.
    pub async fn next<T>(
        &mut self,
        decode: impl FnOnce(&SystemTableCache) -> T,
    ) -> Result<Option<T>, E> {
        if self.is_done {
            return Ok(None);
        }
        let mut page = SystemTableCache::default();
        self.load_page(&mut page).await?;
        if let Some(table) = self.filled {
            page.fill_lost_cells(table);
        }
        Ok(Some(decode(&page)))
    }

    /// Adds all remaining pages to `cache`.
    ///
    /// # Errors
    /// A page cannot be read.
    ///
    /// # Cancel safety
    /// `cache` keeps the pages that have been read.
    pub async fn load_all(mut self, cache: &mut SystemTableCache) -> Result<(), E> {
        while !self.is_done {
            self.load_page(cache).await?;
        }
        Ok(())
    }

    async fn load_page(&mut self, cache: &mut SystemTableCache) -> Result<(), E> {
        let page = (self.read)(self.command.clone()).await?;
        for part in &page.parts {
            cache.load(self.command.table, part);
        }
        self.rows_scanned += page.stats.rows_scanned;
        self.is_done = page.more.is_none();
        self.command.resume = page.more;
        Ok(())
    }

    /// Whether the last page has been read.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// The rows that all pages so far have looked at, including dead ones.
    pub fn rows_scanned(&self) -> u64 {
        self.rows_scanned
    }

    /// Changes the size limit of the following pages.
    pub fn set_page_bytes(&mut self, bytes: u64) {
        self.command.page.bytes = bytes;
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::future::ready;

    use cql_mutation::Partitions;
    use cql_types::{Seconds, Uuid, WriteTime};
    use futures_util::FutureExt as _;
    use system_tables::system::messina_hints::{self, Key, Row, TABLE};

    use super::*;
    use crate::LogPosition;

    #[test]
    fn every_row_is_read_once() {
        let key = Key {
            shard: 0,
            target: Uuid::nil(),
        };
        let rows = Vec::from_iter((0..5).map(|written_at| Row {
            written_at,
            mutation: vec![7],
            truncation: 0,
        }));
        let mut stored = SystemTableCache::default();
        for row in &rows {
            let change = messina_hints::insert(&key, row, WriteTime(1));
            stored = stored.with(&change.into_mutations().unwrap());
        }
        let partitions = Partitions::Keys(vec![TABLE.key(&key).unwrap()]);
        let mut command = ReadCommand::all_of(TABLE.schema(), partitions, Seconds(0));
        command.page.rows = 2;
        let read = |command| {
            let result = stored.read(&command, TABLE.schema());
            ready(Ok::<_, Infallible>(ReadPage::of(result, LogPosition::NONE)))
        };
        let decode = |page: &SystemTableCache| messina_hints::read(page, &key).unwrap();

        let (mut pager, mut pages) = (SystemTablePager::new(command.clone(), read), Vec::new());
        while let Some(page) = pager.next(decode).now_or_never().unwrap().unwrap() {
            pages.push(page);
        }
        assert_eq!(pages, Vec::from_iter(rows.chunks(2)));

        let mut all = SystemTableCache::default();
        let loading = SystemTablePager::new(command, read).load_all(&mut all);
        loading.now_or_never().unwrap().unwrap();
        assert_eq!(decode(&all), rows);
    }
}
