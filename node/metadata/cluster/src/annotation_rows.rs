//! The rows of comments and security labels.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::{Annotations, Diff, Keyspace, Table, TableParts, TypePart};
use cql_types::{WriteTime, length_u32};
use system_tables::system::{
    messina_keyspace_annotations as of_keyspaces, messina_table_annotations as of_tables,
};
use system_tables::{Change, Group0, TableReader};

use crate::load_error::{LoadError, stored_column};
use crate::row_difference::row_difference;

pub(crate) fn keyspace_annotation_rows(diff: &Diff<Keyspace>, at: WriteTime) -> Change<Group0> {
    let key = of_keyspaces::Key {
        keyspace_name: diff.outcome().1.name.to_string(),
    };
    let rows = |keyspace: &Keyspace| {
        let types = keyspace
            .type_annotations
            .iter()
            .map(|(part, texts)| (&*part.name, part.field, texts));
        let all = types
            .chain([("", None, &keyspace.annotations)])
            .filter(|(.., texts)| !texts.is_empty());
        BTreeMap::from_iter(all.map(|(name, field, texts)| {
            let field_position = field.map_or(-1, |field| length_u32(field).cast_signed());
            let row = of_keyspaces::Row {
                type_name: name.to_owned(),
                field_position,
                comment: texts.comment.as_deref().map(str::to_owned),
                security_label: texts.security_label.as_deref().map(str::to_owned),
            };
            (
                of_keyspaces::Clustering {
                    type_name: name.to_owned(),
                    field_position,
                },
                row,
            )
        }))
    };
    row_difference(
        diff,
        rows,
        |row| of_keyspaces::upsert(&key, row, at),
        |place| of_keyspaces::delete_row(&key, place, at),
    )
}

pub(crate) fn table_annotation_rows(diff: &Diff<Table>, at: WriteTime) -> Change<Group0> {
    let (_, table) = diff.outcome();
    let key = of_tables::Key {
        keyspace_name: table.keyspace.to_string(),
        table_name: table.name.to_string(),
    };
    let rows = |table: &Table| {
        let own = Annotations {
            comment: None,
            security_label: table.options.security_label.clone(),
        };
        let columns = table
            .columns()
            .iter()
            .map(|column| (&*column.name, &column.annotations));
        let all = columns
            .chain([("", &own)])
            .filter(|(_, texts)| !texts.is_empty());
        BTreeMap::from_iter(all.map(|(name, texts)| {
            let row = of_tables::Row {
                column_name: name.to_owned(),
                comment: texts.comment.as_deref().map(str::to_owned),
                security_label: texts.security_label.as_deref().map(str::to_owned),
            };
            (
                of_tables::Clustering {
                    column_name: name.to_owned(),
                },
                row,
            )
        }))
    };
    row_difference(
        diff,
        rows,
        |row| of_tables::upsert(&key, row, at),
        |place| of_tables::delete_row(&key, place, at),
    )
}

pub(crate) fn load_keyspace_annotations(
    system_cache: &impl TableReader,
    keyspace: &mut Keyspace,
) -> Result<(), LoadError> {
    let key = of_keyspaces::Key {
        keyspace_name: keyspace.name.to_string(),
    };
    for row in of_keyspaces::read(system_cache, &key)? {
        let texts = annotations(row.comment, row.security_label);
        if row.type_name.is_empty() {
            keyspace.annotations = texts;
        } else {
            let part = TypePart {
                name: Arc::from(row.type_name),
                field: usize::try_from(row.field_position).ok(),
            };
            keyspace.type_annotations.insert(part, texts);
        }
    }
    Ok(())
}

pub(crate) fn load_table_annotations(
    system_cache: &impl TableReader,
    table: &mut TableParts,
) -> Result<(), LoadError> {
    let key = of_tables::Key {
        keyspace_name: table.keyspace.to_string(),
        table_name: table.name.to_string(),
    };
    for row in of_tables::read(system_cache, &key)? {
        let texts = annotations(row.comment, row.security_label);
        if row.column_name.is_empty() {
            table.options.security_label = texts.security_label;
        } else {
            stored_column(table, &row.column_name)?.annotations = texts;
        }
    }
    Ok(())
}

fn annotations(comment: Option<String>, security_label: Option<String>) -> Annotations {
    Annotations {
        comment: comment.map(Arc::from),
        security_label: security_label.map(Arc::from),
    }
}
