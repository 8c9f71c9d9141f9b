//! `system_views.schema_comments` and `schema_security_labels`.

use cql_schema::{AnnotationKind, Keyspace, KeyspaceKind};
use system_tables::system_views::{schema_comments, schema_security_labels};

use super::view::{NodeView, Rows, RowsResult};

/// Declares the function that fills one of the two tables, which differ only in the name of a column.
macro_rules! add_rows {
    ($name:ident, $kind:ident, $table:ident . $column:ident) => {
        pub(super) fn $name(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
            let keyspaces = view.state.schema.keyspaces();
            for keyspace in keyspaces.filter(|one| one.kind != KeyspaceKind::Virtual) {
                for (object_type, names, text) in annotated(keyspace, AnnotationKind::$kind) {
                    let key = $table::Key {
                        object_type: object_type.to_owned(),
                        keyspace_name: keyspace.name.to_string(),
                    };
                    let [table_name, column_name, udt_name, field_name] = names.map(str::to_owned);
                    let row = $table::Row {
                        table_name,
                        column_name,
                        udt_name,
                        field_name,
                        $column: text.to_owned(),
                    };
                    rows.add($table::insert(&key, &row, view.now))?;
                }
            }
            Ok(())
        }
    };
}

add_rows!(add_comments, Comment, schema_comments.comment);
add_rows!(
    add_security_labels,
    SecurityLabel,
    schema_security_labels.security_label
);

/// The type, the clustering key and the text of each object in a keyspace that has such a text.
fn annotated<'k>(
    keyspace: &'k Keyspace,
    kind: AnnotationKind,
) -> Vec<(&'static str, [&'k str; 4], &'k str)> {
    let mut found = Vec::new();
    let mut add = |object_type, names: [&'k str; 4], text: Option<&'k str>| {
        found.extend(
            text.filter(|text| !text.is_empty())
                .map(|text| (object_type, names, text)),
        );
    };
    add("KEYSPACE", [""; 4], keyspace.annotations.of_kind(kind));
    for table in keyspace
        .tables
        .values()
        .filter(|table| table.view.is_none())
    {
        let own = match kind {
            AnnotationKind::Comment => Some(table.options.comment.as_str()),
            AnnotationKind::SecurityLabel => table.options.security_label.as_deref(),
        };
        add("TABLE", [&table.name, "", "", ""], own);
        for column in table.columns() {
            add(
                "COLUMN",
                [&table.name, &column.name, "", ""],
                column.annotations.of_kind(kind),
            );
        }
    }
    for def in keyspace.types.values() {
        for (field, annotations) in keyspace.annotations_of_type(def) {
            add(
                field.map_or("UDT", |_| "FIELD"),
                ["", "", &def.name, field.unwrap_or_default()],
                annotations.of_kind(kind),
            );
        }
    }
    found
}
