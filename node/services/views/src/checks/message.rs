//! The request for a round of a view check and its response, and their CBOR in the verb `view_check`.

use cql_types::{TableId, Token, Uuid};
use node_coordinator::{CheckRange, CheckedTable, ViewCheckReport};
use node_rpc::body::{self, BadBody};
use serde::{Deserialize, Serialize};

/// The most ranges in a request or a response. No node has as many shards.
pub(crate) const RANGES_MAX: usize = 1_024;

/// Asks a node to check ranges, the first ones first, for the time of a round.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RoundRequest {
    pub(crate) view: TableId,
    pub(crate) repairs: bool,
    /// Whether the repair may write base cells again.
    pub(crate) rewrites_base: bool,
    pub(crate) ranges: Vec<CheckRange>,
}

/// What a round has found in the tokens that it has scanned, and those that it has not.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RoundResponse {
    pub(crate) report: ViewCheckReport,
    pub(crate) rest: Vec<CheckRange>,
}

/// Whether the tokens are of the view, and the first and the last of them.
type EncodedRange = (bool, i64, i64);

#[derive(Serialize, Deserialize)]
struct EncodedRequest {
    view: u128,
    repairs: bool,
    /// Release 0.5 ignores it, and counts those rows as not repaired.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    rewrites_base: bool,
    ranges: Vec<EncodedRange>,
}

/// No round counts to the end of a `u32`, and no peer can make a sum of them overflow.
#[derive(Serialize, Deserialize)]
struct EncodedResponse {
    base_rows: u32,
    view_rows: u32,
    missing: u32,
    surplus: u32,
    different: u32,
    skipped: u32,
    repaired: u32,
    rest: Vec<EncodedRange>,
}

fn encode_ranges(ranges: &[CheckRange]) -> Vec<EncodedRange> {
    let encode = |one: &CheckRange| (one.table == CheckedTable::View, one.first.0, one.last.0);
    ranges.iter().map(encode).collect()
}

fn decode_ranges(ranges: Vec<EncodedRange>) -> Result<Vec<CheckRange>, BadBody> {
    if ranges.len() > RANGES_MAX || ranges.iter().any(|(_, first, last)| first > last) {
        let why = "a view check has too many token ranges, or an empty one".to_owned();
        return Err(BadBody { why });
    }
    let decode = |(is_of_view, first, last): EncodedRange| CheckRange {
        table: if is_of_view {
            CheckedTable::View
        } else {
            CheckedTable::Base
        },
        first: Token(first),
        last: Token(last),
    };
    Ok(ranges.into_iter().map(decode).collect())
}

impl RoundRequest {
    pub(crate) fn encode(&self) -> Vec<u8> {
        body::to_bytes(&EncodedRequest {
            view: self.view.0.as_u128(),
            repairs: self.repairs,
            rewrites_base: self.rewrites_base,
            ranges: encode_ranges(&self.ranges),
        })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, BadBody> {
        let encoded: EncodedRequest = body::from_bytes(bytes)?;
        Ok(Self {
            view: TableId(Uuid::from_u128(encoded.view)),
            repairs: encoded.repairs,
            rewrites_base: encoded.rewrites_base,
            ranges: decode_ranges(encoded.ranges)?,
        })
    }
}

impl RoundResponse {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let count = |count: u64| u32::try_from(count).unwrap_or(u32::MAX);
        body::to_bytes(&EncodedResponse {
            base_rows: count(self.report.base_rows),
            view_rows: count(self.report.view_rows),
            missing: count(self.report.missing),
            surplus: count(self.report.surplus),
            different: count(self.report.different),
            skipped: count(self.report.skipped),
            repaired: count(self.report.repaired),
            rest: encode_ranges(&self.rest),
        })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, BadBody> {
        let encoded: EncodedResponse = body::from_bytes(bytes)?;
        let report = ViewCheckReport {
            base_rows: encoded.base_rows.into(),
            view_rows: encoded.view_rows.into(),
            missing: encoded.missing.into(),
            surplus: encoded.surplus.into(),
            different: encoded.different.into(),
            skipped: encoded.skipped.into(),
            repaired: encoded.repaired.into(),
        };
        if report.repaired > report.differences() {
            let why = "a view check has repaired more rows than it has found".to_owned();
            return Err(BadBody { why });
        }
        let rest = decode_ranges(encoded.rest)?;
        Ok(Self { report, rest })
    }
}
