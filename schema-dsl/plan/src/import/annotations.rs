//! `COMMENT ON` and `SECURITY LABEL ON`.

use cql_syntax::{Annotation, AnnotationTarget};

use super::reader::{Imported, Reader};
use super::tables::known_table;
use crate::definition::Schema;
use crate::model::{Annotated, AnnotationKind};
use crate::{codes, cql};

pub(super) fn set(
    reader: &mut Reader<'_>,
    kind: AnnotationKind,
    written: &Annotation,
    schema: &mut Schema,
) -> Imported<()> {
    let target = target(reader, &written.target, schema)?;
    let text = written.text.node.as_deref().map(str::to_owned);
    if schema.place(&target).is_none() {
        let message = format!(
            "{} is not created before this statement",
            cql::annotated(&target)
        );
        reader.warn(
            codes::S0004,
            reader.span(written.text.span),
            &message,
            "it is skipped",
        );
    } else if let (AnnotationTarget::Table(table), AnnotationKind::Comment) =
        (&written.target, kind)
    {
        known_table(reader, table, schema)?.comment = text.unwrap_or_default();
    } else if let Some(text) = text {
        schema.annotations.insert((target, kind), text);
    } else {
        schema.annotations.remove(&(target, kind));
    }
    Ok(())
}

fn target(
    reader: &mut Reader<'_>,
    written: &AnnotationTarget,
    schema: &Schema,
) -> Imported<Annotated> {
    Ok(match written {
        AnnotationTarget::Keyspace(name) => Annotated::Keyspace(name.text.to_string()),
        AnnotationTarget::Table(table) => {
            let (keyspace, table) = reader.qualified_name(table)?;
            Annotated::Table(keyspace, table)
        }
        AnnotationTarget::Column(table, name) => {
            let (keyspace, table) = reader.qualified_name(table)?;
            Annotated::Column(keyspace, table, name.text.to_string())
        }
        AnnotationTarget::Type(ty) => {
            let (keyspace, ty) = reader.qualified_name(ty)?;
            Annotated::Type(keyspace, ty)
        }
        AnnotationTarget::Field(ty, name) => {
            let (keyspace, ty) = reader.qualified_name(ty)?;
            let field =
                |name: &str| Annotated::Field(keyspace.clone(), ty.clone(), name.to_owned());
            // Cassandra's DESCRIBE leaves the quotes of the name out.
            Some(field(name.as_str()))
                .filter(|folded| schema.place(folded).is_some())
                .unwrap_or_else(|| field(name.span.text(reader.statement)))
        }
    })
}
