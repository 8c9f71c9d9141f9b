//! The fuzz target of the messages of repair.

use std::collections::BTreeSet;

use node_rpc::body;

use crate::error::NodeError;
use crate::exchange::Differences;
use crate::message::{Fold, Fragments, PaxosPage, Request, Summary, decode_hashes};
use crate::sketch;

/// Reads any bytes as a request, as responses, as a sketch and as a set of hashes.
///
/// # Panics
/// A request does not survive another encoding, or a sketch gives a wrong difference.
pub fn repair(bytes: &[u8]) {
    if let Ok(request) = body::from_bytes::<Request>(bytes) {
        assert_eq!(
            body::from_bytes(&body::to_bytes(&request)).ok(),
            Some(request)
        );
    }
    drop(body::from_bytes::<Result<Summary, NodeError>>(bytes));
    drop(body::from_bytes::<Result<PaxosPage, NodeError>>(bytes));
    let fragments =
        body::from_bytes::<Fragments>(bytes).unwrap_or_else(|_| vec![(1, bytes.to_vec().into())]);
    let fold = Fold {
        running: vec![1],
        before: i64::MAX,
        now: 1,
    };
    drop(
        Differences {
            by_replica: vec![BTreeSet::new(), BTreeSet::from([1])],
            of_reference: Vec::new(),
            of_others: fragments.clone(),
            counters: Some((fold.into(), fragments)),
        }
        .into_writes(),
    );
    drop(sketch::difference(bytes, &vec![0; bytes.len()]));
    let hashes = BTreeSet::from_iter(decode_hashes(bytes).take(64));
    let encoded = sketch::encode(hashes.iter().copied(), 0..9);
    assert!(
        sketch::difference(&encoded, &vec![0; encoded.len()]).is_none_or(|found| found == hashes)
    );
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;
    use crate::message::{Cursor, Step};

    #[test]
    fn requests_survive_encoding_and_damaged_ones_cause_no_panic() {
        let mut rng = SeededRng::new(1);
        for step in [
            Step::Flush,
            Step::ScanPaxos((i64::MIN, 7), Cursor::before(3)),
            Step::Apply(vec![vec![7; 5_000].into()]),
            Step::Close(vec![(1, 2)]),
        ] {
            let request = Request {
                session: rng.next_u64(),
                table: u128::MAX,
                step,
            };
            let bytes = body::to_bytes(&request);
            assert_eq!(body::from_bytes(&bytes), Ok(request));
            for _ in 0..200 {
                let (mut damaged, at) = (bytes.clone(), rng.index(bytes.len().min(80)));
                rng.fill(&mut damaged[at..=at]);
                repair(&damaged);
            }
        }
    }
}
