//! What a statement means for the restores of its tables.
//!
//! A restore sends its marker at the end of a table's comment. Until the cluster keeps records of restores, it stays there.
//! Afterwards it becomes a row of `system.messina_restores`, and the comment only shows that there is one.

use std::borrow::Cow;

use cql_schema::{
    AlterTable, AlterTableAction, Change as Statement, PropertyValue, SchemaError, Table,
};
use cql_types::WriteTime;
use node_cluster::{ClusterFeature, ClusterState, RestoreMarker};
use system_tables::system::messina_restores;
use system_tables::{Change, Group0};

use crate::request::Author;

const COMMENT: &str = "comment";

/// The marker that a statement sets, if any, and the state before it.
#[derive(Clone, Copy)]
pub(super) struct Marking<'s> {
    state: &'s ClusterState,
    marker: Option<RestoreMarker>,
}

impl<'s> Marking<'s> {
    pub(super) const fn none(state: &'s ClusterState) -> Self {
        Self {
            state,
            marker: None,
        }
    }

    /// Takes the marker out of a restore's statement, and returns the statement to apply instead.
    pub(super) fn of<'c>(
        statement: &'c Statement,
        author: &Author,
        state: &'s ClusterState,
    ) -> (Self, Cow<'c, Statement>) {
        let mut marking = Self::none(state);
        if !marking.keeps_records() {
            return (marking, Cow::Borrowed(statement));
        }
        if !author.is_restore {
            return (marking, marking.without_copied_suffix(statement));
        }
        let own = marking
            .subject(statement)
            .map(|table| state.comment_of(table));
        let mut statement = statement.clone();
        // A restore ends by putting back the user's comment, which may itself look like a marker.
        if let Some(comment) = comment_mut(&mut statement)
            && own != Some(comment.as_str())
            && let (text, Some(marker)) = RestoreMarker::split(comment)
        {
            *comment = format!("{text}{}", RestoreMarker::SUFFIX);
            marking.marker = Some(marker);
        }
        (marking, Cow::Owned(statement))
    }

    /// A restore begins with no range done, so any other marker only records the progress of the restore that it names.
    ///
    /// # Errors
    /// That restore has ended.
    pub(super) fn check_progress(self, statement: &Statement) -> Result<(), SchemaError> {
        if let Some(marker) = self.marker.filter(|marker| marker.done > 0)
            && let Some(table) = self.subject(statement)
            && self.state.restore_of(table).map(|open| open.id) != Some(marker.id)
        {
            return Err(SchemaError::invalid(format!(
                "the comment of {}.{} was changed, which ends its restore",
                table.keyspace, table.name
            )));
        }
        Ok(())
    }

    /// The restore that a table is in after the statement.
    pub(super) fn restore_after(
        self,
        before: Option<&Table>,
        after: &Table,
    ) -> Option<RestoreMarker> {
        if !self.keeps_records() {
            return RestoreMarker::split(&after.options.comment).1;
        }
        let is_base = after.view.is_none() && !after.is_cdc_log();
        // Any other change of the comment abandons the restore.
        let kept = before.filter(|before| before.options.comment == after.options.comment);
        let set = self.marker.filter(|_| is_base);
        set.or_else(|| self.state.restore_of(kept?))
    }

    /// Whether the statement begins a restore, or records its progress.
    pub(super) const fn sets_marker(self) -> bool {
        self.marker.is_some()
    }

    pub(super) fn ends_restore(self, before: &Table, after: &Table) -> bool {
        self.state.restore_of(before).is_some() && self.restore_after(Some(before), after).is_none()
    }

    /// The record of a table that the statement creates, alters or drops.
    pub(super) fn rows(
        self,
        before: Option<&Table>,
        after: Option<&Table>,
        at: WriteTime,
    ) -> Change<Group0> {
        let tables = &self.state.system_cache;
        match (before, after) {
            // Without a new comment, nothing about its restore has changed.
            (Some(before), Some(after))
                if self.marker.is_none() && before.options.comment == after.options.comment =>
            {
                Change::new()
            }
            (_, Some(after)) if self.keeps_records() => {
                RestoreMarker::rows(tables, after, self.restore_after(before, after), at)
            }
            (Some(dropped), None) => RestoreMarker::removal_rows(tables, dropped, at),
            (_, Some(_)) | (None, None) => Change::new(),
        }
    }

    /// The next marker of a restore, from a statement that leaves the schema as it is.
    pub(super) fn progress_rows(self, statement: &Statement, at: WriteTime) -> Change<Group0> {
        let alters = matches!(statement, Statement::AlterTable(_));
        let is_next = |table: &&Table| {
            let current = self.state.restore_of(table);
            alters && self.marker.is_some() && current.is_some() && current != self.marker
        };
        let table = self.subject(statement).filter(is_next);
        table.map_or_else(Change::new, |table| self.rows(Some(table), Some(table), at))
    }

    /// A row shows that the feature was enabled, even if a recovery of group 0 has yet to enable it again.
    fn keeps_records(self) -> bool {
        let records = messina_restores::TABLE.id();
        self.state.feature_enabled(ClusterFeature::RestoreRecords)
            || self.state.system_cache.has_rows(records)
    }

    fn subject(self, statement: &Statement) -> Option<&'s Table> {
        let (keyspace, name) = statement.subject();
        Some(&**self.state.schema.table(keyspace, name?)?)
    }

    /// A table that is created `LIKE` one under restore gets the user's part of its comment.
    fn without_copied_suffix(self, statement: &Statement) -> Cow<'_, Statement> {
        if let Statement::CreateTable(create) = statement
            && let Some((keyspace, name)) = &create.like
            && let Some(model) = self.state.schema.table(keyspace, name)
            && self.state.restore_of(model).is_some()
            && create.properties.iter().all(|(name, _)| name != COMMENT)
        {
            let comment = PropertyValue::Literal(self.state.comment_of(model).to_owned());
            let mut create = create.clone();
            create.properties.push((COMMENT.to_owned(), comment));
            return Cow::Owned(Statement::CreateTable(create));
        }
        Cow::Borrowed(statement)
    }
}

fn comment_mut(statement: &mut Statement) -> Option<&mut String> {
    let properties = if let Statement::CreateTable(create) = statement {
        &mut create.properties
    } else if let Statement::AlterTable(AlterTable {
        action: AlterTableAction::With { properties },
        ..
    }) = statement
    {
        properties
    } else {
        return None;
    };
    match properties.iter_mut().find(|(name, _)| name == COMMENT)? {
        (_, PropertyValue::Literal(text)) => Some(text),
        (_, PropertyValue::Map(_)) => None,
    }
}
