//! The fuzz target: any bytes as a statement, a value, a file and a feed. None may panic.

use std::sync::Arc;

use cql_types::{CqlType, UdtType, parse_type};

use crate::feed::decode::Decoder;
use crate::feed::layout::Layout;
use crate::feed::position::Position;
use crate::options::Options;
use crate::statement::Statement;
use crate::table::{Column, Kind, Table};
use crate::value::style::Style;
use crate::value::{read, write};

const TYPES: [&str; 12] = [
    "int",
    "varint",
    "decimal",
    "float",
    "timestamp",
    "date",
    "time",
    "uuid",
    "blob",
    "map<text, frozen<list<timestamp>>>",
    "tuple<int, place>",
    "vector<float, 2>",
];

/// Reads the bytes as a `COPY` statement, as values of several types, as a file to import, and as a feed.
pub fn copy(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let options = Statement::parse(&text).and_then(|statement| Options::parse(&statement));
    let style = options.map_or_else(|_| Style::default(), |options| options.style);
    for ty in TYPES.map(ty) {
        let mut value = Vec::new();
        if read::text(&ty, &text, &style, &mut value).is_ok() {
            assert_eq!(cql_types::validate(&ty, &value), Ok(()));
        }
        let _ = read::json(&ty, &text, &style);
        write::text(&ty, bytes, &style, &mut String::new());
        write::json(&ty, Some(bytes), &mut String::new());
    }
    let _ = crate::statement::qualified_name(&text);
    let _ = Position::try_from(text.to_string());
    let _ = crate::feed::option::CdcOption::decode(bytes);
    feed(bytes);
    let table = table("id int, day date, name text, price double");
    let _ = crate::import::dry_run(&table, "COPY t FROM STDIN", bytes);
    // The first line may be a statement, whose options then apply to the others.
    let (statement, rows) = text.split_once('\n').unwrap_or(("", &text));
    let _ = crate::import::dry_run(&table, statement, rows.as_bytes());
    let _ = crate::InlineRows::read(statement, &mut crate::Lines::new(rows.as_bytes(), true));
}

/// Reads the bytes as the rows of a feed, in which a byte before each value is its length or stands for null.
pub(crate) fn feed(mut bytes: &[u8]) {
    let table = clustered(1, "k int, c int, l list<int>, u place, v int");
    let columns = Layout::columns_of(&table);
    let layout = Layout::new(&table, &columns).expect("they are the table's");
    let mut decoder = Decoder::new(&layout, Position::default());
    let time = cql_types::timeuuid_from(0, [0; 6], 0);
    while let Some((&[position, operation, end], rest)) = bytes.split_first_chunk() {
        bytes = rest;
        let (position, operation, end) = ([position; 9], [operation % 12], [u8::from(end != 0)]);
        let mut row = [&position[..], &operation, time.as_bytes(), &end]
            .map(Some)
            .to_vec();
        row.resize_with(columns.len(), || {
            let len = usize::from(*bytes.split_off_first()?);
            bytes.split_off(..Some(len).filter(|len| *len < 40)?)
        });
        let _ = decoder.push(&row);
    }
    for change in decoder.finish().into_iter().flat_map(|page| page.changes) {
        let line = crate::changes::json::line(&table, &change);
        assert!(
            serde_json::from_str::<serde_json::Value>(&line).is_ok(),
            "{line}"
        );
    }
}

/// A [`table`] in which so many columns after the first are clustering columns.
pub(crate) fn clustered(count: usize, columns: &str) -> Table {
    let mut table = table(columns);
    table
        .columns
        .iter_mut()
        .skip(1)
        .take(count)
        .for_each(|column| column.kind = Kind::Clustering);
    table
}

/// The type of a name, which may use the user type `place`.
pub(crate) fn ty(name: &str) -> CqlType {
    let place = Arc::new(UdtType {
        keyspace: "k".into(),
        name: "place".into(),
        fields: vec![
            ("name".into(), CqlType::Text),
            ("Zip Code".into(), CqlType::Int),
        ],
        added: 0,
    });
    parse_type(name, &|_| Some(Arc::clone(&place))).expect("the name is a type")
}

/// A table of `name type, name type`, whose first column is the key.
pub(crate) fn table(columns: &str) -> Table {
    let columns = columns
        .split(", ")
        .filter_map(|column| column.split_once(' '));
    let columns = columns.enumerate().map(|(at, (name, declared))| Column {
        name: name.to_owned(),
        ty: ty(declared),
        kind: if at == 0 {
            Kind::Partition
        } else {
            Kind::Regular
        },
        is_descending: false,
        is_multi_cell: ty(declared).is_multi_cell(),
    });
    Table {
        keyspace: "k".to_owned(),
        name: "t".to_owned(),
        columns: columns.collect(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_feed_gives_valid_json_or_an_error(
            bytes in prop::collection::vec(prop_oneof![Just(0_u8), Just(255), 0..12_u8, any::<u8>()], 0..600),
        ) {
            super::feed(&bytes);
        }
    }
}
