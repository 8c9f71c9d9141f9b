//! The fuzz target: any bytes as what the reader of a feed gets. None may panic.

use super::json;
use crate::feed::decode::Decoder;
use crate::feed::layout::Layout;
use crate::feed::option::CdcOption;
use crate::feed::position::Position;
use crate::fuzz::clustered;
use crate::statement::qualified_name;

/// Reads the bytes as a table's name, a position, the `cdc` option, and a page of a feed.
pub fn feed(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let _ = qualified_name(&text);
    let _ = Position::try_from(text.into_owned());
    let _ = CdcOption::decode(bytes);
    page(bytes);
}

/// Reads the bytes as the rows of a feed, in which a byte before each value is its length or stands for null.
fn page(mut bytes: &[u8]) {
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
        let line = json::line(&table, &change);
        assert!(
            serde_json::from_str::<serde_json::Value>(&line).is_ok(),
            "{line}"
        );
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
