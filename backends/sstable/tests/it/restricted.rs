//! A snapshot or changes that are restricted to some ranges read the same there, and pin no other files.

use std::ops::Bound::{Excluded, Included};
use std::ops::{ControlFlow, Range};

use backend::{Changes, Direction, Entry, Snapshot, Visited};
use backend_sstable::Sizes;

use crate::support::{Database, Random, compact_until_idle, key, merge};

fn scanned(snapshot: &dyn Snapshot, range: &Range<Vec<u8>>, direction: Direction) -> Vec<Entry> {
    let (start, end) = (Included(&*range.start), Excluded(&*range.end));
    let mut scan = snapshot.scan(start, end, direction).expect("a scan");
    std::iter::from_fn(|| scan.next().expect("an entry")).collect()
}

fn changed(changes: &dyn Changes, range: &Range<Vec<u8>>) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut found = Vec::new();
    let mut visit = |key: &[u8], visited: Visited<'_>| {
        if let Visited::Changed(value) = visited {
            found.push((key.to_vec(), value.to_vec()));
        }
        ControlFlow::Continue(())
    };
    changes
        .visit(&range.start, &range.end, &mut visit)
        .expect("changes");
    found
}

#[test]
fn only_the_files_of_the_ranges_outlive_their_replacement() {
    let database = Database::new();
    let engine = database.open();
    let sequence = engine.sequence().unwrap();
    (0..20).for_each(|number| merge(&*engine, [number], b"a").unwrap());
    let ranges = [key(3)..key(4), key(11)..key(12)];
    let whole = (engine.snapshot(), engine.changes_since(sequence).unwrap());
    let snapshot = whole.0.restricted_to(&ranges[..1]).unwrap();
    let changes = whole.1.restricted_to(&ranges[1..]).unwrap();
    engine.discard_range(b"", None).unwrap();
    compact_until_idle(&*engine);
    assert_eq!(database.data_files().len(), 20);
    drop(whole);
    compact_until_idle(&*engine);
    assert_eq!(database.data_files().len(), 2);
    assert_eq!(snapshot.get(&key(3)).unwrap().unwrap(), "a");
    assert_eq!(changed(&*changes, &ranges[1]), [(key(11), b"a".to_vec())]);
}

#[test]
fn the_ranges_read_as_in_the_whole() {
    const KEYS: u32 = 4_000;
    let mut sizes = Sizes::default();
    sizes.group_bytes = 2_000;
    let (database, mut random) = (Database::with_sizes(sizes), Random(1));
    let engine = database.open();
    for round in 0..12_u32 {
        let sequence = engine.sequence().unwrap();
        let keys = Vec::from_iter((0..KEYS).filter(|_| random.below(3) == 0));
        merge(&*engine, keys, &round.to_be_bytes()).unwrap();
        if round % 3 == 0 {
            compact_until_idle(&*engine);
        }
        let numbers = [(); 3].map(|()| {
            let first = random.below(KEYS);
            first..first + random.below(KEYS / 4)
        });
        let ranges = numbers.clone().map(|one| key(one.start)..key(one.end));
        let whole = (engine.snapshot(), engine.changes_since(sequence).unwrap());
        let snapshot = whole.0.restricted_to(&ranges).unwrap();
        let changes = whole.1.restricted_to(&ranges).unwrap();
        for range in &ranges {
            for direction in [Direction::Forward, Direction::Reverse] {
                let expected = scanned(&*whole.0, range, direction);
                assert_eq!(scanned(&*snapshot, range, direction), expected);
            }
            assert_eq!(changed(&*changes, range), changed(&*whole.1, range));
        }
        for key in numbers.into_iter().flatten().step_by(7).map(key) {
            assert_eq!(snapshot.get(&key).unwrap(), whole.0.get(&key).unwrap());
        }
    }
    assert!(engine.backlog_above(0).unwrap().len() > 4);
}
