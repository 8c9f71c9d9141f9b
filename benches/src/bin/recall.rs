//! The recall of vector lists that grew by splits, without a server. Goal: 0.95 at the default width.
//!
//! The file holds vectors of 384 floats; `benches/versus/run vectors` makes one. Beyond its size, vectors are mixtures of two
//! that are near each other in it.
#![expect(clippy::indexing_slicing, reason = "keys are positions")]

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;

use cql_vector::{
    Code, Codes, Directory, Growth, OneThread, SearchWidth, Shortlist, Similarity, Store, rotate,
};
use messina_benches::BenchResult;
use messina_benches::arguments::{Arguments, option};
use messina_benches::stats::Table;
use messina_benches::stopwatch::Stopwatch;

const DIMENSION: usize = 384;
const NPY_HEADER_BYTES: usize = 128;
const QUERIES: usize = 200;
const LIMIT: usize = 10;
const BATCH: usize = 16_384;

#[derive(Clone)]
struct Memory {
    vectors: Arc<[Vec<f32>]>,
    lists: BTreeMap<u64, BTreeMap<usize, Code>>,
}

impl Store for Memory {
    type Key = usize;
    type Error = Infallible;

    fn members(&self, list: u64) -> Result<Vec<(usize, Code)>, Infallible> {
        Ok(Vec::from_iter(
            self.lists.get(&list).cloned().unwrap_or_default(),
        ))
    }

    fn vector(&self, key: &usize) -> Result<Option<Vec<f32>>, Infallible> {
        Ok(Some(self.vectors[*key].clone()))
    }
}

fn hash(number: usize) -> usize {
    let mixed = (number + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    (mixed ^ mixed >> 29).wrapping_mul(0xBF58_476D_1CE4_E5B9) >> 16
}

/// The queries, and `count` other vectors; all rotated.
fn load(file: &[u8], count: usize, is_sorted: bool) -> (Vec<Vec<f32>>, Vec<Vec<f32>>) {
    let floats =
        |row: &[u8]| Vec::from_iter(row.as_chunks().0.iter().map(|one| f32::from_le_bytes(*one)));
    let (rows, _) = file[NPY_HEADER_BYTES..].as_chunks::<{ DIMENSION * 4 }>();
    let mut real = Vec::from_iter(rows.iter().map(|row| rotate(&floats(row))));
    let queries = Vec::from_iter((0..QUERIES).map(|at| real.remove(hash(at) % real.len())));
    let mut vectors = Vec::from_iter((0..count).map(|at| {
        let (base, other) = (at % real.len(), (at + 1 + hash(at) % 64) % real.len());
        let share = if at < real.len() { 0.0 } else { 0.5 };
        let mixed = Vec::from_iter(
            real[base]
                .iter()
                .zip(&real[other])
                .map(|(a, b)| a + share * (b - a)),
        );
        let length = (-Similarity::DotProduct.distance(&mixed, &mixed)).sqrt();
        let rank = if is_sorted { base } else { hash(at) };
        (rank, Vec::from_iter(mixed.iter().map(|one| one / length)))
    }));
    vectors.sort_by_key(|(rank, _)| *rank);
    (
        queries,
        vectors.into_iter().map(|(_, vector)| vector).collect(),
    )
}

fn grow(store: &mut Arc<Memory>) -> Result<Directory, Infallible> {
    let (count, mut directory, mut last_id) = (
        store.vectors.len(),
        Directory::new(Vec::new(), DIMENSION),
        0,
    );
    for start in (0..count).step_by(BATCH) {
        // A flush goes by token.
        let mut keys = Vec::from_iter(start..count.min(start + BATCH));
        keys.sort_by_key(|key| hash(*key));
        let mut growth = Growth::new(Arc::clone(store), &OneThread, directory, last_id);
        growth.insert(&keys)?;
        let changes;
        (directory, changes, last_id) = growth.finish()?;
        for (list, changes) in changes {
            let members = Arc::make_mut(store).lists.entry(list).or_default();
            for (key, code) in changes {
                match code {
                    Some(code) => members.insert(key, code),
                    None => members.remove(&key),
                };
            }
        }
    }
    Ok(directory)
}

fn keep_nearest(best: &mut Vec<(f32, usize)>, found: (f32, usize)) {
    best.insert(best.partition_point(|other| other.0 <= found.0), found);
    best.truncate(LIMIT);
}

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "The recall of a vector index",
        [
            option::<PathBuf>("vectors", "A .npy file of embeddings").required(true),
            option::<usize>("rows", "Vectors to add").default_value("100000"),
            option::<bool>(
                "sorted",
                "Add them in the order of the file, which is by topic",
            )
            .default_value("false"),
        ],
    );
    let file = std::fs::read(arguments.get::<PathBuf>("vectors")?)?;
    let (queries, vectors) = load(&file, arguments.get("rows")?, arguments.get("sorted")?);
    let vectors = Arc::<[Vec<f32>]>::from(vectors);
    let distance =
        |query: &[f32], key: usize| (Similarity::Cosine.distance(query, &vectors[key]), key);
    let mut store = Arc::new(Memory {
        vectors: Arc::clone(&vectors),
        lists: BTreeMap::new(),
    });
    let directory = grow(&mut store)?;
    let (lists, count) = (directory.lists().len(), vectors.len());
    let packed = BTreeMap::from_iter(store.lists.iter().map(|(id, members)| {
        let mut codes = Codes::new(DIMENSION);
        members
            .values()
            .for_each(|code| assert!(codes.push(code.as_bytes())));
        (*id, (codes, Vec::from_iter(members.keys().copied())))
    }));
    let mut truth = vec![Vec::new(); QUERIES];
    for key in 0..count {
        for (best, query) in truth.iter_mut().zip(&queries) {
            keep_nearest(best, distance(query, key));
        }
    }
    let mut table = Table::new(&["search_width", "recall@10", "codes", "exact scores", "time"]);
    for width in [250, 500, 1_000, 1_500, 2_000, 4_000].map(SearchWidth) {
        let (began, mut hits, mut scanned, mut scored) = (Stopwatch::start(), 0, 0, 0);
        for (query, truth) in queries.iter().zip(&truth) {
            let probed = directory.nearest(Similarity::Cosine, query, width.probes(lists, LIMIT));
            let mut shortlist = Shortlist::new(Similarity::Cosine, query, width, 256);
            for (source, (_, list)) in probed.iter().enumerate() {
                let (codes, _) = &packed[&list.id];
                shortlist.scan(
                    (source, &list.centroid, codes),
                    std::iter::once(0..codes.len()),
                    |_| true,
                );
            }
            scanned += shortlist.scanned();
            let mut best: Vec<(f32, usize)> = Vec::new();
            for candidate in shortlist.finish().0 {
                if best
                    .get(LIMIT - 1)
                    .is_some_and(|last| last.0 <= candidate.bound)
                {
                    break;
                }
                scored += 1;
                keep_nearest(
                    &mut best,
                    distance(
                        query,
                        packed[&probed[candidate.source].1.id].1[candidate.at],
                    ),
                );
            }
            hits += best
                .iter()
                .filter(|found| found.0 <= truth[LIMIT - 1].0)
                .count();
        }
        let (recall, time) = (
            hits as f64 / (QUERIES * LIMIT) as f64,
            began.elapsed() / QUERIES.try_into()?,
        );
        table.row([
            (f64::from(width.0) / 1e3).to_string(),
            format!("{recall:.3}"),
            (scanned / QUERIES).to_string(),
            (scored / QUERIES).to_string(),
            format!("{time:?}"),
        ]);
    }
    table.print();
    Ok(())
}
