//! The checks that a node must run because view updates may have been lost, in `system.messina_view_checks`.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use cql_mutation::{Partitions, ReadCommand};
use cql_types::{HostId, TableId, Token};
use system_tables::system::messina_view_checks as table;

use super::cursor::CheckPosition;
use super::error::ViewCheckError;
use crate::coordinator::Coordinator;
use crate::system_tables::SystemTableStore;

const PAGE_BYTES: u64 = 64 << 10;

/// A check with repair that has not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequiredCheck {
    /// Why updates may have been lost.
    pub reason: String,
    /// Where it goes on.
    pub position: CheckPosition,
}

/// Keeps the required checks of this node over restarts.
pub struct RequiredChecks {
    tables: Rc<SystemTableStore>,
}

fn key() -> table::Key {
    table::Key {
        key: "checks".to_owned(),
    }
}

impl RequiredChecks {
    /// On the shard of `coordinator`.
    #[must_use]
    pub fn new(coordinator: &Coordinator) -> Self {
        Self {
            tables: Rc::clone(&coordinator.batchlog.tables),
        }
    }

    /// The checks by view, and the lost nodes that have been dealt with.
    ///
    /// # Errors
    /// The table cannot be read.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn load(
        &self,
    ) -> Result<(BTreeMap<TableId, RequiredCheck>, BTreeSet<HostId>), ViewCheckError> {
        let (schema, now) = (table::TABLE.schema(), self.tables.clock.expiry_seconds());
        let own = Partitions::Keys(vec![table::TABLE.key(&key())?]);
        let mut command = ReadCommand::all_of(schema, own, now);
        command.page.bytes = PAGE_BYTES;
        let (mut checks, mut lost_nodes) = (BTreeMap::new(), BTreeSet::new());
        let mut pages = self.tables.pages(&table::TABLE, command);
        while let Some(partition) = pages.next(|page| table::read(page, &key())).await? {
            let Some((statics, rows)) = partition? else {
                continue;
            };
            lost_nodes.extend(statics.lost_nodes.into_iter().flatten().map(HostId));
            for row in rows {
                let position = if row.is_base_done {
                    CheckPosition::View(Token(row.next_token))
                } else {
                    CheckPosition::Base(Token(row.next_token))
                };
                let reason = row.reason;
                checks.insert(TableId(row.view_id), RequiredCheck { reason, position });
            }
        }
        Ok((checks, lost_nodes))
    }

    /// Stores a check, or removes one that has reached its end.
    ///
    /// # Errors
    /// It may not be durable.
    ///
    /// # Cancel safety
    /// It may be stored all the same.
    pub async fn save(&self, view: TableId, check: &RequiredCheck) -> Result<(), ViewCheckError> {
        let (is_base_done, next) = match check.position {
            CheckPosition::Base(token) => (false, token),
            CheckPosition::View(token) => (true, token),
            CheckPosition::End => return self.remove(view).await,
        };
        let row = table::Row {
            view_id: view.0,
            reason: check.reason.clone(),
            is_base_done,
            next_token: next.0,
        };
        let change = table::insert(&key(), &row, self.tables.clock.write_time());
        Ok(self.tables.write([change]).await?)
    }

    /// Removes a check.
    ///
    /// # Errors
    /// It may still be there.
    ///
    /// # Cancel safety
    /// It may be removed all the same.
    pub async fn remove(&self, view: TableId) -> Result<(), ViewCheckError> {
        let row = table::Clustering { view_id: view.0 };
        let change = table::delete_row(&key(), &row, self.tables.clock.write_time());
        Ok(self.tables.write([change]).await?)
    }

    /// Notes that the checks for these lost nodes are stored.
    ///
    /// # Errors
    /// It may not be durable.
    ///
    /// # Cancel safety
    /// It may be stored all the same.
    pub async fn save_lost_nodes(&self, nodes: &BTreeSet<HostId>) -> Result<(), ViewCheckError> {
        let statics = table::Static {
            lost_nodes: Some(nodes.iter().map(|host| host.0).collect()),
        };
        let change = table::upsert_static(&key(), &statics, self.tables.clock.write_time());
        Ok(self.tables.write([change]).await?)
    }
}
