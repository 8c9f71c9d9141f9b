//! A schema change in progress: failing look-ups, deltas, and events.

use std::sync::Arc;

use cql_types::{UdtType, Uuid};

use super::proposer::Proposer;
use crate::delta::{ChangeKind, ChangeTarget, Delta, Diff, SchemaChange};
use crate::error::SchemaError;
use crate::keyspace::{Keyspace, KeyspaceKind};
use crate::schema::Schema;
use crate::table::{Table, TablePartsError};

/// A change in the making.
pub(super) struct Transaction<'a> {
    pub(super) schema: &'a Schema,
    pub(super) proposer: &'a mut dyn Proposer,
}

impl Transaction<'_> {
    pub(super) fn nothing(&self) -> Delta {
        Delta::nothing(self.schema)
    }

    /// The keyspace of that name, which a user may change.
    pub(super) fn keyspace(&self, name: &str) -> Result<&Arc<Keyspace>, SchemaError> {
        let Some(keyspace) = self.schema.keyspace(name) else {
            let users = self
                .schema
                .keyspaces()
                .filter(|keyspace| keyspace.kind == KeyspaceKind::User);
            return Err(
                SchemaError::invalid(format!("Keyspace '{name}' doesn't exist"))
                    .at(name)
                    .did_you_mean(name, users.map(|keyspace| &*keyspace.name)),
            );
        };
        match keyspace.kind {
            KeyspaceKind::User => Ok(keyspace),
            KeyspaceKind::System | KeyspaceKind::Virtual => Err(SchemaError::system_keyspace(
                format!("{name} keyspace is not user-modifiable."),
            )
            .at(name)),
        }
    }

    /// The keyspace of that name; `None` if the statement says that it may be missing.
    pub(super) fn keyspace_if(
        &self,
        name: &str,
        if_exists: bool,
    ) -> Result<Option<&Arc<Keyspace>>, SchemaError> {
        match self.schema.keyspace(name) {
            None if if_exists => Ok(None),
            None | Some(_) => self.keyspace(name).map(Some),
        }
    }

    /// A delta in which `keyspace` takes the place of the one with its name.
    pub(super) fn replace(&self, keyspace: Keyspace, version: Uuid) -> Delta {
        Delta {
            schema: self.schema.with_keyspace(keyspace, version),
            ..self.nothing()
        }
    }

    /// A delta in which one keyspace is new or its own properties changed.
    pub(super) fn put_keyspace(&self, keyspace: Keyspace, version: Uuid) -> Delta {
        let after = Arc::new(keyspace);
        let mut delta = self.nothing();
        delta.schema = self.schema.with_keyspace(Arc::clone(&after), version);
        let kind = match self.schema.keyspace(&after.name) {
            Some(before) => {
                delta.keyspaces.push(Diff::Updated {
                    before: Arc::clone(before),
                    after: Arc::clone(&after),
                });
                ChangeKind::Updated
            }
            None => {
                delta.keyspaces.push(Diff::Created(Arc::clone(&after)));
                ChangeKind::Created
            }
        };
        delta.push_event(event(kind, ChangeTarget::Keyspace, &after.name, None));
        delta
    }

    /// A delta in which tables of `keyspace` are dropped, new, renamed or changed. The last of these answers the statement.
    pub(super) fn change_tables(
        &self,
        keyspace: &Keyspace,
        version: Uuid,
        changes: Vec<TableChange>,
    ) -> Delta {
        let (mut delta, mut next, mut names) = (self.nothing(), keyspace.clone(), Vec::new());
        for change in changes {
            let (kind, table, diff) = match change {
                TableChange::Drop(table) => {
                    next.tables.remove_mut(&table.name);
                    (
                        ChangeKind::Dropped,
                        Arc::clone(&table),
                        Diff::Dropped(table),
                    )
                }
                TableChange::Put(table) => {
                    let after = Arc::<Table>::from(table);
                    let before = self.schema.table_by_id(after.id).cloned();
                    let former = before.as_ref().filter(|one| one.name != after.name);
                    if let Some(former) = former {
                        next.tables.remove_mut(&former.name);
                        names.push(Arc::clone(&former.name));
                        if !former.is_index() {
                            delta.push_event(table_event(ChangeKind::Dropped, former));
                        }
                    }
                    next = next.with_table(Arc::clone(&after));
                    // The protocol knows no renames, so clients learn of a new table.
                    let kind = match (&before, former) {
                        (Some(_), None) => ChangeKind::Updated,
                        (Some(_), Some(_)) | (None, _) => ChangeKind::Created,
                    };
                    let table = Arc::clone(&after);
                    match before {
                        Some(before) => (kind, table, Diff::Updated { before, after }),
                        None => (kind, table, Diff::Created(after)),
                    }
                }
            };
            if !table.is_index() {
                delta.push_event(table_event(kind, &table));
            }
            names.push(Arc::clone(&table.name));
            delta.tables.push(diff);
        }
        delta.schema = self.schema.with_tables(Arc::new(next), names, version);
        delta
    }
}

/// The change of one table.
pub(super) enum TableChange {
    Put(Box<Table>),
    Drop(Arc<Table>),
}

impl From<Table> for TableChange {
    fn from(table: Table) -> Self {
        Self::Put(Box::new(table))
    }
}

pub(super) fn type_event(kind: ChangeKind, def: &UdtType) -> SchemaChange {
    event(kind, ChangeTarget::Type, &def.keyspace, Some(&def.name))
}

pub(super) fn table_event(kind: ChangeKind, table: &Table) -> SchemaChange {
    event(
        kind,
        ChangeTarget::Table,
        &table.keyspace,
        Some(&table.name),
    )
}

pub(super) fn event(
    change: ChangeKind,
    target: ChangeTarget,
    keyspace: &Arc<str>,
    name: Option<&Arc<str>>,
) -> SchemaChange {
    SchemaChange {
        change,
        target,
        keyspace: Arc::clone(keyspace),
        name: name.map(Arc::clone),
        argument_types: Vec::new(),
    }
}

/// The rules above [`Table::from_parts`] leave nothing for it to refuse; what it still refuses is told.
pub(super) fn table_error(error: &TablePartsError) -> SchemaError {
    SchemaError::invalid(error.to_string())
}
