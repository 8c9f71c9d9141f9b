//! SELECT. Most statements make sense, and some break a rule.

use cql_types::CqlType;

use crate::oracle::table::{Column, Table, Workload, bindable, names, values};
use crate::oracle::values::{Generator, commas, is_number};

pub(crate) fn select(table: &Table, generator: &mut Generator) -> String {
    let (columns, key) = (table.columns(), names(&table.partition));
    let (kind, way) = (generator.below(12), generator.below(8));
    let shown = match kind {
        0..3 => "*".to_owned(),
        3 => format!(
            "DISTINCT {}",
            names(
                table
                    .partition
                    .iter()
                    .chain(table.statics.iter().take(generator.below(3)))
            )
        ),
        4 => format!("token({key}), {}", generator.pick(&columns).name),
        5..9 => generator.list(1, 2, |generator| {
            selector(generator.pick::<&Column>(&columns), table, generator)
        }),
        _ => generator.list(1, 3, |generator| {
            aggregate(generator.pick::<&Column>(&columns), generator)
        }),
    };
    let mut relations = match way {
        0..3 => Vec::new(),
        3 => vec![format!(
            "token({key}) {} token({})",
            generator.word("<|<=|=|>|>="),
            values(&table.partition, generator)
        )],
        _ => table.rows(generator),
    };
    let filters = generator.below(8).saturating_sub(5);
    relations.extend((0..filters).map(|_| generator.pick(&columns).filter(generator)));
    let order = table.order(generator.one_in(2));
    let clauses = [
        (
            !relations.is_empty(),
            format!(" WHERE {}", relations.join(" AND ")),
        ),
        (
            generator.one_in(if kind >= 9 { 2 } else { 12 }),
            format!(" GROUP BY {}", groups(table, generator)),
        ),
        (
            way > 3 && !order.is_empty() && generator.one_in(3),
            format!(
                " ORDER BY {}",
                commas(order.iter().take(1 + generator.below(3)))
            ),
        ),
        (
            generator.one_in(8),
            format!(" PER PARTITION LIMIT ‹{}›", 1 + generator.below(3)),
        ),
        (
            generator.one_in(4),
            format!(" LIMIT ‹{}›", 1 + generator.below(5)),
        ),
        (
            filters > 0 && !generator.one_in(12),
            " ALLOW FILTERING".to_owned(),
        ),
    ];
    let clauses: String = clauses
        .into_iter()
        .filter_map(|(is_there, clause)| is_there.then_some(clause))
        .collect();
    format!(
        "SELECT {}{shown} FROM t{clauses}",
        if generator.one_in(7) { "JSON " } else { "" }
    )
}

fn groups(table: &Table, generator: &mut Generator) -> String {
    let mut columns = Vec::from_iter(table.key().take(table.partition.len() + generator.below(4)));
    let Column { name, ty, .. } = columns.pop().unwrap();
    let last = match ty {
        CqlType::Timestamp | CqlType::TimeUuid | CqlType::Date | CqlType::Time
            if name.starts_with('c') =>
        {
            format!("floor({name}, {})", generator.word("1h|2d|1mo"))
        }
        _ => name.clone(),
    };
    commas(
        columns
            .iter()
            .map(|column| &column.name)
            .filter(|_| !generator.one_in(8))
            .chain([&last]),
    )
}

fn aggregate(Column { name, ty, .. }: &Column, generator: &mut Generator) -> String {
    generator
        .word(if is_number(ty) {
            "sum(#)|avg(#)|min(#)|max(#) - min(#)|#"
        } else {
            "count(*)|count(#)|min(#)|max(#)|#"
        })
        .replace('#', name)
}

fn selector(column: &Column, table: &Table, generator: &mut Generator) -> String {
    // Only plain writes have the same write times on both servers.
    if table.workload == Workload::Plain && generator.one_in(6) {
        // The margin of a TTL is more than half a day.
        let facts = if column.ty.is_multi_cell() {
            "writetime(#)|maxwritetime(#)"
        } else {
            "writetime(#)|ttl(#) / 100000"
        };
        return generator.word(facts).replace('#', &column.name);
    }
    let (mut text, mut ty) = (column.name.clone(), column.ty.clone());
    for _ in 0..=generator.below(2) {
        let (form, result) = function(&ty, table, generator);
        text = form.replace('#', &text);
        let Some(result) = result else { break };
        ty = result;
    }
    text
}

/// Something that is computed of `#`, and its type if more may be computed of that.
fn function(ty: &CqlType, table: &Table, generator: &mut Generator) -> (String, Option<CqlType>) {
    let same = Some(ty.clone());
    let (forms, result) = match (ty, generator.below(8)) {
        (_, 0) => (
            "to_json(#)|mask_hash(#)|mask_default(#)|mask_null(#)|(#, p0)|(#)|[#]|{p0: #}"
                .to_owned(),
            None,
        ),
        (CqlType::Map { key, value, .. }, 1..3) => (
            format!("#[‹{}›]", generator.constant(key)),
            Some(value.freeze()),
        ),
        (CqlType::Map { key, .. } | CqlType::Set { element: key, .. }, 3..6) => (
            format!(
                "#[{0}..{1}]|#[..{0}]|#[{1}..]|#[{0}]",
                bindable(&generator.constant(key)),
                generator.constant(key)
            ),
            None,
        ),
        (CqlType::Map { .. }, _) => (
            "map_keys(#)|map_values(#)|collection_count(#)".to_owned(),
            None,
        ),
        (CqlType::List { element, .. } | CqlType::Set { element, .. }, _) => (
            format!(
                "collection_{}(#)",
                generator.word(if is_number(element) {
                    "min|max|sum|avg"
                } else {
                    "min|max"
                })
            ),
            Some(element.freeze()),
        ),
        (CqlType::Udt { def, .. }, _) => {
            let (field, ty) = generator.pick(&def.fields);
            (format!("#.{field}"), Some(ty.clone()))
        }
        (CqlType::Vector { element, .. }, _) if **element == CqlType::Float => (
            format!(
                "similarity_{}(#, [1.5, -2.0])",
                generator.word("cosine|euclidean|dot_product")
            ),
            None,
        ),
        (CqlType::Vector { .. } | CqlType::Tuple(_), _) => ("#".to_owned(), same),
        (_, 1) => (
            format!("{ty}_as_blob(#)|{ty}AsBlob(#)"),
            Some(CqlType::Blob),
        ),
        (_, 2) => {
            let to = if generator.one_in(2) {
                CqlType::Text
            } else if is_number(ty) {
                generator.number()
            } else {
                generator.scalar()
            };
            (format!("cast(# AS {to})"), Some(to))
        }
        (_, 3 | 4) if is_number(ty) => ("abs(#)|round(#)|(-#)".to_owned(), same),
        (_, kind) if is_number(ty) => {
            let other = match generator.number() {
                // Beside a decimal, a counter becomes a double, whose digits depend on the Java version.
                CqlType::Decimal if table.workload == Workload::Counters => CqlType::Varint,
                other => other,
            };
            let mut columns = table.columns();
            columns.retain(|column| is_number(&column.ty));
            let right = match kind {
                5 if !columns.is_empty() => generator.pick(&columns).name.clone(),
                6 => bindable(&generator.constant(ty)),
                _ => format!("({other}) ‹{}›", generator.constant(&other)),
            };
            (format!("# {} {right}", generator.word("+|-|*|/|%")), None)
        }
        (CqlType::Timestamp | CqlType::Date | CqlType::TimeUuid | CqlType::Time, _) => (
            format!(
                "to_date(#)|to_timestamp(#)|toUnixTimestamp(#)|min_timeuuid(#)|floor(#, {0})|# + {0}|# - {0}",
                generator.constant(&CqlType::Duration)
            ),
            None,
        ),
        (CqlType::Text | CqlType::Ascii, _) => (
            "mask_inner(#, 1, 0)|mask_outer(#, 1, null, '-')|mask_replace(#, 'x')|(# + #)"
                .to_owned(),
            same,
        ),
        (CqlType::Blob, _) => {
            let to = generator.scalar();
            (format!("blob_as_{to}(#)"), None)
        }
        _ => ("#".to_owned(), same),
    };
    (generator.word(&forms).to_owned(), result)
}
