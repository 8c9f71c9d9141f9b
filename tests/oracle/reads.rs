//! SELECT. Most statements make sense, and some break a rule.

use cql_types::CqlType;

use crate::table::{Column, Table, bindable, names, values};
use crate::values::{Draw, commas, is_number};

pub(crate) fn select(table: &Table, draw: &mut Draw) -> String {
    let (columns, key) = (table.columns(), names(&table.partition));
    let (kind, way) = (draw.below(12), draw.below(8));
    let shown = match kind {
        0..3 => "*".to_owned(),
        3 => format!(
            "DISTINCT {}",
            names(
                table
                    .partition
                    .iter()
                    .chain(table.statics.iter().take(draw.below(3)))
            )
        ),
        4 => format!("token({key}), {}", draw.pick(&columns).name),
        5..9 => draw.list(1, 2, |draw| {
            selector(draw.pick::<&Column>(&columns), table, draw)
        }),
        _ => draw.list(1, 3, |draw| aggregate(draw.pick::<&Column>(&columns), draw)),
    };
    let mut relations = match way {
        0..3 => Vec::new(),
        3 => vec![format!(
            "token({key}) {} token({})",
            draw.word("<|<=|=|>|>="),
            values(&table.partition, draw)
        )],
        _ => table.rows(draw),
    };
    let filters = draw.below(8).saturating_sub(5);
    relations.extend((0..filters).map(|_| draw.pick(&columns).filter(draw)));
    let order = table.order(draw.one_in(2));
    let clauses = [
        (
            !relations.is_empty(),
            format!(" WHERE {}", relations.join(" AND ")),
        ),
        (
            draw.one_in(if kind >= 9 { 2 } else { 12 }),
            format!(" GROUP BY {}", groups(table, draw)),
        ),
        (
            way > 3 && !order.is_empty() && draw.one_in(3),
            format!(" ORDER BY {}", commas(order.iter().take(1 + draw.below(3)))),
        ),
        (
            draw.one_in(8),
            format!(" PER PARTITION LIMIT ‹{}›", 1 + draw.below(3)),
        ),
        (draw.one_in(4), format!(" LIMIT ‹{}›", 1 + draw.below(5))),
        (
            filters > 0 && !draw.one_in(12),
            " ALLOW FILTERING".to_owned(),
        ),
    ];
    let clauses: String = clauses
        .into_iter()
        .filter_map(|(is_there, clause)| is_there.then_some(clause))
        .collect();
    format!(
        "SELECT {}{shown} FROM t{clauses}",
        if draw.one_in(7) { "JSON " } else { "" }
    )
}

fn groups(table: &Table, draw: &mut Draw) -> String {
    let mut columns = Vec::from_iter(table.key().take(table.partition.len() + draw.below(4)));
    let Column { name, ty, .. } = columns.pop().unwrap();
    let last = match ty {
        CqlType::Timestamp | CqlType::TimeUuid | CqlType::Date | CqlType::Time
            if name.starts_with('c') =>
        {
            format!("floor({name}, {})", draw.word("1h|2d|1mo"))
        }
        _ => name.clone(),
    };
    commas(
        columns
            .iter()
            .map(|column| &column.name)
            .filter(|_| !draw.one_in(8))
            .chain([&last]),
    )
}

fn aggregate(Column { name, ty, .. }: &Column, draw: &mut Draw) -> String {
    draw.word(if is_number(ty) {
        "sum(#)|avg(#)|min(#)|max(#) - min(#)|#"
    } else {
        "count(*)|count(#)|min(#)|max(#)|#"
    })
    .replace('#', name)
}

fn selector(column: &Column, table: &Table, draw: &mut Draw) -> String {
    if draw.one_in(6) {
        // The margin of a TTL is more than half a day.
        let facts = if column.ty.is_multi_cell() {
            "writetime(#)|maxwritetime(#)"
        } else {
            "writetime(#)|ttl(#) / 100000"
        };
        return draw.word(facts).replace('#', &column.name);
    }
    let (mut text, mut ty) = (column.name.clone(), column.ty.clone());
    for _ in 0..=draw.below(2) {
        let (form, result) = function(&ty, table, draw);
        text = form.replace('#', &text);
        let Some(result) = result else { break };
        ty = result;
    }
    text
}

/// Something that is computed of `#`, and its type if more may be computed of that.
fn function(ty: &CqlType, table: &Table, draw: &mut Draw) -> (String, Option<CqlType>) {
    let same = Some(ty.clone());
    let (forms, result) = match (ty, draw.below(8)) {
        (_, 0) => (
            "to_json(#)|mask_hash(#)|mask_default(#)|mask_null(#)|(#, p0)|(#)|[#]|{p0: #}"
                .to_owned(),
            None,
        ),
        (CqlType::Map { key, value, .. }, 1..3) => {
            (format!("#[‹{}›]", draw.constant(key)), Some(value.freeze()))
        }
        (CqlType::Map { key, .. } | CqlType::Set { element: key, .. }, 3..6) => (
            format!(
                "#[{0}..{1}]|#[..{0}]|#[{1}..]|#[{0}]",
                bindable(&draw.constant(key)),
                draw.constant(key)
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
                draw.word(if is_number(element) {
                    "min|max|sum|avg"
                } else {
                    "min|max"
                })
            ),
            Some(element.freeze()),
        ),
        (CqlType::Udt { def, .. }, _) => {
            let (field, ty) = draw.pick(&def.fields);
            (format!("#.{field}"), Some(ty.clone()))
        }
        (CqlType::Vector { element, .. }, _) if **element == CqlType::Float => (
            format!(
                "similarity_{}(#, [1.5, -2.0])",
                draw.word("cosine|euclidean|dot_product")
            ),
            None,
        ),
        (CqlType::Vector { .. } | CqlType::Tuple(_), _) => ("#".to_owned(), same),
        (_, 1) => (
            format!("{ty}_as_blob(#)|{ty}AsBlob(#)"),
            Some(CqlType::Blob),
        ),
        (_, 2) => {
            let to = if draw.one_in(2) {
                CqlType::Text
            } else if is_number(ty) {
                draw.number()
            } else {
                draw.scalar()
            };
            (format!("cast(# AS {to})"), Some(to))
        }
        (_, 3 | 4) if is_number(ty) => ("abs(#)|round(#)|(-#)".to_owned(), same),
        (_, kind) if is_number(ty) => {
            let other = draw.number();
            let mut columns = table.columns();
            columns.retain(|column| is_number(&column.ty));
            let right = match kind {
                5 if !columns.is_empty() => draw.pick(&columns).name.clone(),
                6 => bindable(&draw.constant(ty)),
                _ => format!("({other}) ‹{}›", draw.constant(&other)),
            };
            (format!("# {} {right}", draw.word("+|-|*|/|%")), None)
        }
        (CqlType::Timestamp | CqlType::Date | CqlType::TimeUuid | CqlType::Time, _) => (
            format!(
                "to_date(#)|to_timestamp(#)|toUnixTimestamp(#)|min_timeuuid(#)|floor(#, {0})|# + {0}|# - {0}",
                draw.constant(&CqlType::Duration)
            ),
            None,
        ),
        (CqlType::Text | CqlType::Ascii, _) => (
            "mask_inner(#, 1, 0)|mask_outer(#, 1, null, '-')|mask_replace(#, 'x')|(# + #)"
                .to_owned(),
            same,
        ),
        (CqlType::Blob, _) => {
            let to = draw.scalar();
            (format!("blob_as_{to}(#)"), None)
        }
        _ => ("#".to_owned(), same),
    };
    (draw.word(&forms).to_owned(), result)
}
