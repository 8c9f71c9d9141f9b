//! Seeded vectors in clusters, and an index of them in memory.

use std::any::Any;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rstest::rstest;

use crate::estimator::{Estimator, Selection};
use crate::growth::LIST_MAX;
use crate::{
    Candidate, Code, Codes, Directory, Growth, InvalidVector, OneThread, SearchWidth, Shortlist,
    Similarity, Store, Threads, mean, padded, rotate,
};

const DIMENSION: usize = 64;

/// Uniform from -1 to 1.
fn noise(seed: usize, dimension: usize) -> Vec<f32> {
    let draw = |at: usize| {
        let mut hash = ((seed as u64) << 20 | at as u64)
            .wrapping_add(1)
            .wrapping_mul(0x9E37_79B9_7F4A_7C15);
        hash = (hash ^ hash >> 31).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        (hash >> 48) as f32 / 32_768.0 - 1.0
    };
    (0..dimension).map(draw).collect()
}

/// Topics are grouped into subjects.
fn of_topic(topic: usize, seed: usize) -> Vec<f32> {
    let [subject, topic, own] =
        [topic / 16, 1_000 + topic, 10_000 + seed].map(|seed| noise(seed, DIMENSION));
    (0..DIMENSION)
        .map(|at| subject[at] + 0.8 * topic[at] + 0.6 * own[at])
        .collect()
}

fn bytes(vector: &[f32]) -> Vec<u8> {
    vector.iter().flat_map(|one| one.to_be_bytes()).collect()
}

#[derive(Clone, Default)]
struct Memory {
    vectors: BTreeMap<usize, Vec<f32>>,
    lists: BTreeMap<u64, BTreeMap<usize, Code>>,
    /// The members and vectors that were read.
    reads: Arc<AtomicUsize>,
}

impl Store for Memory {
    type Key = usize;
    type Error = Infallible;

    fn members(&self, list: u64) -> Result<Vec<(usize, Code)>, Infallible> {
        let members = Vec::from_iter(self.lists.get(&list).cloned().unwrap_or_default());
        self.reads.fetch_add(members.len(), Ordering::Relaxed);
        Ok(members)
    }

    fn vector(&self, key: &usize) -> Result<Option<Vec<f32>>, Infallible> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        Ok(self.vectors.get(key).cloned())
    }
}

/// Works backwards, keeps the items as a late thread would, and counts the reads of its tasks.
struct Backwards {
    reads: Arc<AtomicUsize>,
    shared_reads: Cell<usize>,
    late: Cell<Option<Box<dyn Any>>>,
}

impl Threads for Backwards {
    fn map_items<I: Send + Sync + 'static, T: Send + 'static, E: 'static>(
        &self,
        items: Arc<[I]>,
        _: usize,
        work: impl Fn(&I) -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<Vec<T>, E> {
        let before = self.reads.load(Ordering::Relaxed);
        let backwards = Vec::from_iter(items.iter().rev().map(&work));
        let reads = self.reads.load(Ordering::Relaxed) - before;
        self.shared_reads.set(self.shared_reads.get() + reads);
        self.late.set(Some(Box::new((items, work))));
        backwards.into_iter().rev().collect()
    }
}

struct Index {
    store: Memory,
    directory: Directory,
    last_id: u64,
}

impl Index {
    fn new() -> Self {
        Self {
            store: Memory::default(),
            directory: Directory::new(Vec::new(), DIMENSION),
            last_id: 0,
        }
    }

    /// Adds or replaces vectors, in one batch.
    fn put(&mut self, vectors: impl Iterator<Item = (usize, Vec<f32>)>) {
        self.put_with(&OneThread, vectors);
    }

    fn put_with(
        &mut self,
        threads: &impl Threads,
        vectors: impl Iterator<Item = (usize, Vec<f32>)>,
    ) {
        let added = BTreeMap::from_iter(vectors);
        let members = self
            .store
            .lists
            .iter()
            .flat_map(|(list, members)| members.keys().map(|key| (*list, *key)));
        let replaced = Vec::from_iter(members.filter(|(_, key)| added.contains_key(key)));
        self.store.vectors.extend(added.clone());
        let store = Arc::new(self.store.clone());
        let mut growth = Growth::new(store, threads, self.directory.clone(), self.last_id);
        replaced
            .into_iter()
            .for_each(|(list, key)| growth.remove(list, key));
        assert_eq!(growth.insert(&Vec::from_iter(added.into_keys())), Ok(0));
        let changes;
        (self.directory, changes, self.last_id) = growth.finish().unwrap();
        for (list, changes) in changes {
            let members = self.store.lists.entry(list).or_default();
            members.retain(|key, _| !changes.contains_key(key));
            members.extend(
                changes
                    .into_iter()
                    .filter_map(|(key, code)| Some((key, code?))),
            );
        }
        self.store.lists.retain(|_, members| !members.is_empty());
        let keys = Vec::from_iter(self.store.lists.values().flat_map(BTreeMap::keys));
        assert_eq!(keys.len(), self.store.vectors.len());
        assert_eq!(BTreeSet::from_iter(keys).len(), self.store.vectors.len());
        for (id, members) in &self.store.lists {
            assert_eq!(
                self.directory.get(*id).unwrap().size as usize,
                members.len()
            );
            assert!(members.len() <= 2 * LIST_MAX as usize);
        }
    }

    /// Recall@10 of the 100 best codes in the 6 nearest lists.
    fn recall(&self, queries: impl Iterator<Item = Vec<f32>>) -> f32 {
        let (mut hits, mut wanted) = (0_u16, 0_u16);
        for query in queries {
            let distance = |vector: &Vec<f32>| Similarity::Euclidean.distance(&query, vector);
            let mut truth = Vec::from_iter(self.store.vectors.values().map(distance));
            truth.sort_by(f32::total_cmp);
            let mut shortlist =
                Shortlist::new(Similarity::Euclidean, &query, SearchWidth::default(), 100);
            let lists = self.directory.nearest(Similarity::Euclidean, &query, 6);
            for (source, (_, list)) in lists.iter().enumerate() {
                let mut codes = Codes::new(DIMENSION);
                self.store.lists[&list.id]
                    .values()
                    .for_each(|code| assert!(codes.push(code.as_bytes())));
                shortlist.scan(
                    (source, &list.centroid, &codes),
                    std::iter::once(0..codes.len()),
                    |_| true,
                );
            }
            let found = shortlist.finish().0.into_iter().take(100).map(|one| {
                let key = self.store.lists[&lists[one.source].1.id]
                    .keys()
                    .nth(one.at)
                    .unwrap();
                distance(&self.store.vectors[key])
            });
            hits += found
                .filter(|found| *found <= truth[9])
                .take(10)
                .map(|_| 1)
                .sum::<u16>();
            wanted += 10;
        }
        f32::from(hits) / f32::from(wanted)
    }
}

#[test]
fn lists_keep_their_recall_when_vectors_come_by_topic_and_are_all_replaced_five_times() {
    const ROWS: usize = 6_400;
    let mut index = Index::new();
    for round in 0..6 {
        let topic = |key: usize| round * 128 + key / 50;
        for start in (0..ROWS).step_by(800) {
            index.put(
                (start..start + 800).map(|key| (key, of_topic(topic(key), round * ROWS + key))),
            );
        }
        let recall = index.recall(
            (0..ROWS)
                .step_by(400)
                .map(|key| of_topic(topic(key), 100_000 + key)),
        );
        let lists = index.directory.lists().len();
        assert!(
            recall >= 0.95 && (13..40).contains(&lists),
            "round {round}: {recall} with {lists} lists"
        );
    }
}

#[test]
fn threads_do_most_reads_and_leave_the_same_lists() {
    let [mut alone, mut helped] = [Index::new(), Index::new()];
    let threads = Backwards {
        reads: Arc::clone(&helped.store.reads),
        shared_reads: Cell::new(0),
        late: Cell::new(None),
    };
    for start in (0..8_000).step_by(2_000) {
        let batch = || (start..start + 2_000).map(|key| (key, of_topic(key % 128, key)));
        alone.put(batch());
        helped.put_with(&threads, batch());
    }
    assert_eq!(alone.directory.lists(), helped.directory.lists());
    assert_eq!(alone.store.lists, helped.store.lists);
    let (shared, all) = (
        threads.shared_reads.get(),
        threads.reads.load(Ordering::Relaxed),
    );
    assert!(shared * 3 > all * 2, "{shared} of {all}");
}

#[test]
fn equal_vectors_are_split_too() {
    let mut index = Index::new();
    for start in (0..10_000).step_by(2_000) {
        index.put((start..start + 2_000).map(|key| (key, of_topic(0, 0))));
    }
    index.put((10_000..10_100).map(|key| (key, of_topic(99, key))));
    assert_eq!(
        index.recall([of_topic(0, 0), of_topic(99, 0)].into_iter()),
        1.0
    );
}

#[rstest]
fn estimates_are_unbiased_and_their_bounds_mostly_hold(
    #[values(Similarity::Euclidean, Similarity::DotProduct)] similarity: Similarity,
    #[values(5, 100, 384, 960, 9_000)] dimension: usize,
) {
    let [query, centroid] = [1, 2].map(|seed| rotate(&noise(seed, dimension)));
    let vectors = Vec::from_iter((3..403).map(|seed| rotate(&noise(seed, dimension))));
    let mut codes = Codes::new(padded(dimension));
    vectors
        .iter()
        .for_each(|vector| assert!(codes.push(Code::new(vector, &centroid).as_bytes())));
    let too_high = |errors| {
        let mut count = 0;
        let found = |at: usize, bound| {
            count += usize::from(bound > similarity.distance(&query, &vectors[at]));
            f32::INFINITY
        };
        Estimator::new(similarity, &query, &centroid, errors).scan(
            &codes,
            &Selection::all(&codes),
            f32::INFINITY,
            found,
        );
        count
    };
    let counts = [-4.0, 2.0, 4.0].map(too_high);
    assert!(
        counts[0] == 400 && counts[1] < 40 && counts[2] == 0,
        "{counts:?}"
    );
}

#[rstest]
fn unit_vectors_get_closer_bounds_that_mostly_hold(#[values(1, 2)] query_topic: usize) {
    let unit = |topic: usize, seed: usize| {
        let [centre, own] = [topic, seed].map(|seed| noise(seed, 384));
        let vector = Vec::from_iter(centre.iter().zip(own).map(|(a, b)| a + 0.7 * b));
        rotate(&Similarity::Cosine.decode(&bytes(&vector), 384).unwrap())
    };
    let query = unit(query_topic, 9);
    let vectors = Vec::from_iter((10..410).map(|seed| unit(1, seed)));
    let centroid = mean(vectors.iter().map(Vec::as_slice), 384);
    let mut codes = Codes::new(384);
    for vector in &vectors {
        assert!(codes.push(Code::new(vector, &centroid).as_bytes()));
    }
    let [unit, any] = [Similarity::Cosine, Similarity::Euclidean].map(|similarity| {
        let mut gaps = Vec::new();
        Estimator::new(similarity, &query, &centroid, 2.0).scan(
            &codes,
            &Selection::all(&codes),
            f32::INFINITY,
            |at, bound| {
                gaps.push(similarity.distance(&query, &vectors[at]) - bound);
                f32::INFINITY
            },
        );
        assert!(gaps.iter().filter(|gap| **gap < 0.0).count() < 40);
        gaps.iter().sum::<f32>()
    });
    let most = if query_topic == 1 { 1.1 } else { 0.9 };
    assert!(unit < most * any, "{unit} and {any}");
}

#[test]
fn a_shortlist_names_the_last_source_of_its_best_candidates() {
    let mut shortlist = Shortlist::new(Similarity::Cosine, &[], SearchWidth::default(), 8);
    assert_eq!(shortlist.last_source_of_best(1), None);
    for (source, bound) in [3.0, 1.0, 4.0, 2.0, 5.0].into_iter().enumerate() {
        shortlist.add(Candidate {
            bound,
            source,
            at: 0,
        });
    }
    let last = [1, 2, 4, 5, 9].map(|count| shortlist.last_source_of_best(count));
    assert_eq!(last, [1, 3, 3, 4, 4].map(Some));
}

/// Stored codes depend on it.
#[test]
fn the_rotation_and_the_code_do_not_change() {
    let code = Code::new(&rotate(&noise(1, 130)), &[0.0; 192]);
    let hex = String::from_iter(code.as_bytes().iter().map(|byte| format!("{byte:02x}")));
    assert_eq!(
        hex,
        "29fa34421410203f7149ca3e5486d33d095a7995befcc5695a2e191cf759e961522a7db0"
    );
}

#[rstest]
#[case(&[f32::NAN, 1.0], Similarity::Euclidean, Err(InvalidVector::OutOfBounds))]
#[case(&[1.0, f32::NEG_INFINITY], Similarity::DotProduct, Err(InvalidVector::OutOfBounds))]
#[case(&[0.0, -0.0], Similarity::Cosine, Err(InvalidVector::Zero))]
#[case(&[1.0], Similarity::Cosine, Err(InvalidVector::Dimension))]
#[case(&[0.0, 0.0], Similarity::Euclidean, Ok(vec![0.0, 0.0]))]
#[case(&[0.0, -1e-42], Similarity::Cosine, Ok(vec![0.0, -1.0]))]
#[case(&[1e17, 0.0], Similarity::Cosine, Ok(vec![1.0, 0.0]))]
fn only_vectors_with_a_similarity_are_read(
    #[case] vector: &[f32],
    #[case] similarity: Similarity,
    #[case] read: Result<Vec<f32>, InvalidVector>,
) {
    assert_eq!(similarity.decode(&bytes(vector), 2), read);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn a_rotation_keeps_distances(dimension in 1..2_000_usize, seed in 0..1_000_usize) {
        let [a, b] = [seed, seed + 1].map(|seed| noise(seed, dimension));
        let exact: f64 = a.iter().zip(&b).map(|(a, b)| f64::from(a - b).powi(2)).sum();
        for distance in [Similarity::Euclidean.distance(&a, &b), Similarity::Euclidean.distance(&rotate(&a), &rotate(&b))] {
            prop_assert!((f64::from(distance) - exact).abs() <= exact * 1e-4 + 1e-6);
        }
    }

    #[test]
    fn any_stored_code_can_be_scanned(codes in prop::collection::vec(any::<[u8; 20]>(), 1..50), scale in -1e17..1e17_f32) {
        let mut packed = Codes::new(DIMENSION);
        prop_assert!(codes.iter().all(|code| packed.push(code)) && !packed.push(&[0; 19]));
        let query = Vec::from_iter(noise(1, DIMENSION).into_iter().map(|one| one * scale));
        let mut shortlist = Shortlist::new(Similarity::Cosine, &query, SearchWidth::default(), 4);
        shortlist.scan((0, &[0.0; DIMENSION], &packed), std::iter::once(0..codes.len()), |_| true);
        let (candidates, is_complete) = shortlist.finish();
        prop_assert!(candidates.len() >= codes.len().min(4) && candidates.is_sorted_by_key(|one| one.bound));
        prop_assert_eq!(is_complete, codes.len() < 8);
    }
}
