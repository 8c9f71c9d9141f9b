//! The fuzz target of the messages of repair, and of the delivery of retained rows.

use std::collections::{BTreeMap, BTreeSet};

use node_rpc::body;

use crate::error::NodeError;
use crate::exchange::Differences;
use crate::message::{
    Cursor, Fold, Fragments, Mark, PaxosPage, Request, Step, Summary, decode_hashes,
};
use crate::relay::batches;
use crate::retained::message as delivery;
use crate::sketch;

/// Reads any bytes as a request, as responses, as a sketch, as a set of hashes, as stored marks and as incomplete ranges.
///
/// # Panics
/// A request does not survive another encoding, or a sketch gives a wrong difference.
pub fn repair(bytes: &[u8]) {
    if let Ok(request) = body::from_bytes::<Request>(bytes) {
        if let Step::RelayWrites(_, writes) = &request.step {
            drop(batches(3, writes, &BTreeMap::new()));
        }
        assert_eq!(
            body::from_bytes(&body::to_bytes(&request)).ok(),
            Some(request)
        );
    }
    if let Ok(request) = body::from_bytes::<delivery::Request>(bytes) {
        assert_eq!(
            body::from_bytes(&body::to_bytes(&request)).ok(),
            Some(request)
        );
    }
    drop(body::from_bytes::<Result<delivery::Standing, NodeError>>(
        bytes,
    ));
    drop(body::from_bytes::<Result<Summary, NodeError>>(bytes));
    drop(body::from_bytes::<Result<PaxosPage, NodeError>>(bytes));
    drop(body::from_bytes::<Vec<Result<Summary, NodeError>>>(bytes));
    drop(body::from_bytes::<Vec<Option<Mark>>>(bytes));
    drop(body::from_bytes::<Vec<(u64, Cursor)>>(bytes));
    node_storage::fuzz_repair_marks(bytes);
    crate::incomplete::fuzz(bytes);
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
        .into_writes(None),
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
    use crate::message::{Read, RelayedWrite, Selection, Source};

    fn read(selection: Selection) -> Read {
        Read {
            tokens: (1, 2),
            from: Cursor::before(1),
            bytes: 3,
            gc_before: 4,
            now: 5,
            selection,
        }
    }

    /// A read of release 0.4.
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    struct EarlierRead {
        tokens: (i64, i64),
        from: Cursor,
        bytes: u64,
        gc_before: i64,
        now: i64,
    }

    #[test]
    fn a_read_of_all_rows_is_that_of_the_earlier_release() {
        let earlier: EarlierRead =
            body::from_bytes(&body::to_bytes(&read(Selection::All))).unwrap();
        let again = body::from_bytes(&body::to_bytes(&earlier));
        assert_eq!(again, Ok(read(Selection::All)));
    }

    #[test]
    fn requests_survive_encoding_and_damaged_ones_cause_no_panic() {
        use crate::message::{ConvertStep, Hold};

        let mut rng = SeededRng::new(1);
        for step in [
            Step::Flush,
            Step::Convert(ConvertStep::Seal(Hold {
                attempt: -7,
                version: 3,
                of_views: true,
            })),
            Step::ScanPaxos((i64::MIN, 7), Cursor::before(3)),
            Step::Apply(vec![vec![7; 5_000].into()]),
            Step::Close(vec![(1, 2)]),
            Step::CloseAndMark(vec![(1, 2)], vec![((1, 2), -3)]),
            Step::RelayRead(
                vec![u128::MAX, 1],
                read(Selection::Rows(vec![Cursor::before(4)])),
            ),
            Step::RelayWrites(
                vec![1, 2],
                vec![
                    RelayedWrite(Source::Bytes(vec![7; 9].into()), vec![0, 1]),
                    RelayedWrite(Source::Held(0, u64::MAX), vec![1]),
                ],
            ),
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

    #[test]
    fn deliveries_survive_encoding_and_damaged_ones_cause_no_panic() {
        let mut rng = SeededRng::new(2);
        let target = delivery::Target {
            table: u128::MAX,
            truncation: 0,
            held_at: i64::MAX,
            tokens: (i64::MIN, 7),
            replicas: vec![1, u128::MAX],
        };
        let comparison = delivery::Comparison {
            from: Cursor::before(3),
            bytes: 1 << 20,
            seed: rng.next_u64(),
            now: 1,
            hashes: vec![7; 80].into(),
        };
        for request in [
            delivery::Request::Standing,
            delivery::Request::Compare(target.clone(), comparison),
            delivery::Request::Write(target, vec![vec![7; 300].into()]),
        ] {
            let bytes = body::to_bytes(&request);
            assert_eq!(body::from_bytes(&bytes), Ok(request));
            for _ in 0..200 {
                let (mut damaged, at) = (bytes.clone(), rng.index(bytes.len()));
                rng.fill(&mut damaged[at..=at]);
                repair(&damaged);
            }
        }
    }
}
