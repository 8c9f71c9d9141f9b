//! The tablets of which a node has lost rows, in a form whose size is bounded.

use std::collections::BTreeSet;

use cql_types::{TableId, Token};
use serde::{Deserialize, Serialize};

/// Each takes up to 38 bytes of a heartbeat.
const SPANS_MAX: usize = 32;

/// The tablets of which a node has lost rows with a damaged block. If they are many, it includes intact ones too.
///
/// It names whole tablets, so that a heartbeat does not change with each step of a restore. The field names are wire format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DamagedTablets {
    /// A table's id in two halves, and the least and the greatest last token of its tablets that are included.
    spans: Vec<((u64, u64), i64, i64)>,
    /// Their tables are too many to list.
    are_all: bool,
}

impl DamagedTablets {
    /// These tablets, each named by its table and its last token.
    #[must_use]
    pub fn new(tablets: &BTreeSet<(TableId, Token)>) -> Self {
        let mut spans = Vec::<((u64, u64), i64, i64)>::new();
        for &(TableId(table), Token(last)) in tablets {
            let table = table.as_u64_pair();
            match spans.last_mut() {
                Some(span) if span.0 == table && tablets.len() > SPANS_MAX => span.2 = last,
                Some(_) | None => spans.push((table, last, last)),
            }
        }
        let are_all = spans.len() > SPANS_MAX;
        if are_all {
            spans = Vec::new();
        }
        Self { spans, are_all }
    }

    /// Whether it includes no tablet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.are_all && self.spans.is_empty()
    }

    /// Whether the tablet with this last token is among them.
    #[must_use]
    pub fn includes(&self, table: TableId, last_token: Token) -> bool {
        let (table, mut spans) = (table.0.as_u64_pair(), self.spans.iter());
        self.are_all
            || spans.any(|span| span.0 == table && (span.1..=span.2).contains(&last_token.0))
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;
    use node_rpc::body;

    use super::*;

    fn table(number: u128) -> TableId {
        TableId(Uuid::from_u128(u128::MAX - number))
    }

    /// The tablets of so many tables that end at the tokens 0, 10, 20 and so on.
    fn damaged(tables: u128, tablets: i64) -> DamagedTablets {
        let of = |number| (0..tablets).map(move |index| (table(number), Token(10 * index)));
        DamagedTablets::new(&(0..tables).flat_map(of).collect())
    }

    #[test]
    fn few_tablets_are_named_exactly() {
        assert!(damaged(0, 0).is_empty());
        let few = damaged(2, 16);
        assert!(few.includes(table(0), Token(0)) && few.includes(table(1), Token(150)));
        assert!(!few.includes(table(0), Token(5)) && !few.includes(table(2), Token(0)));
    }

    #[test]
    fn many_tablets_become_one_span_for_each_table_and_then_all() {
        let spans = damaged(32, 3);
        for token in [0, 5, 20] {
            assert!(spans.includes(table(31), Token(token)));
        }
        assert!(!spans.includes(table(31), Token(21)) && !spans.includes(table(32), Token(0)));
        let all = damaged(33, 1);
        assert!(!all.is_empty() && all.includes(table(99), Token(7)));
    }

    #[test]
    fn the_longest_list_is_small_and_is_read_back() {
        let tablets = (0..32).map(|number| (table(number), Token(i64::MAX)));
        let longest = DamagedTablets::new(&tablets.collect());
        let bytes = body::to_bytes(&longest);
        assert!(bytes.len() < 1_250, "{}", bytes.len());
        assert_eq!(body::from_bytes::<DamagedTablets>(&bytes), Ok(longest));
    }
}
