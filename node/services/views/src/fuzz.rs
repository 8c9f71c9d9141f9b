//! The fuzz target of the messages of view checks.

use crate::checks::message::{RoundRequest, RoundResponse};

/// Reads any bytes as the request for a round, and as its response.
///
/// # Panics
/// A message does not survive another encoding.
pub fn view_check(bytes: &[u8]) {
    if let Ok(request) = RoundRequest::decode(bytes) {
        assert_eq!(RoundRequest::decode(&request.encode()), Ok(request));
    }
    if let Ok(response) = RoundResponse::decode(bytes) {
        assert_eq!(RoundResponse::decode(&response.encode()), Ok(response));
    }
}

#[cfg(test)]
mod tests {
    use cql_types::{TableId, Token, Uuid};
    use node_coordinator::{CheckRange, CheckedTable, ViewCheckReport};
    use node_env::{Rng as _, SeededRng};

    use super::*;
    use crate::checks::message::RANGES_MAX;

    fn range(table: CheckedTable, first: i64, last: i64) -> CheckRange {
        let (first, last) = (Token(first), Token(last));
        CheckRange { table, first, last }
    }

    fn request(ranges: Vec<CheckRange>) -> RoundRequest {
        RoundRequest {
            view: TableId(Uuid::from_u128(u128::MAX)),
            repairs: true,
            rewrites_base: false,
            ranges,
        }
    }

    fn response(repaired: u64, rest: Vec<CheckRange>) -> RoundResponse {
        let report = ViewCheckReport {
            base_rows: 70_000,
            view_rows: 6,
            missing: 1,
            surplus: 2,
            different: 3,
            skipped: 4,
            repaired,
        };
        RoundResponse { report, rest }
    }

    #[test]
    fn messages_survive_encoding_and_damaged_ones_cause_no_panic() {
        let ranges = vec![
            range(CheckedTable::Base, i64::MIN, -1),
            range(CheckedTable::View, i64::MAX, i64::MAX),
        ];
        let (request, response) = (request(ranges.clone()), response(5, ranges));
        let encoded = [request.encode(), response.encode()];
        assert_eq!(RoundRequest::decode(&encoded[0]), Ok(request));
        assert_eq!(RoundResponse::decode(&encoded[1]), Ok(response));
        let mut rng = SeededRng::new(1);
        for bytes in encoded.iter().cycle().take(2_000) {
            let (mut damaged, at) = (bytes.clone(), rng.index(bytes.len()));
            rng.fill(&mut damaged[at..=at]);
            view_check(&damaged);
            view_check(&damaged[..at]);
        }
    }

    #[test]
    fn impossible_ranges_and_counts_are_refused() {
        let too_many = vec![range(CheckedTable::Base, 0, 0); RANGES_MAX + 1];
        for ranges in [vec![range(CheckedTable::View, 1, 0)], too_many] {
            assert!(RoundRequest::decode(&request(ranges.clone()).encode()).is_err());
            assert!(RoundResponse::decode(&response(0, ranges).encode()).is_err());
        }
        assert!(RoundResponse::decode(&response(7, Vec::new()).encode()).is_err());
    }
}
