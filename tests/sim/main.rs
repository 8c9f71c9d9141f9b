//! Single nodes and whole clusters, in one thread, on simulated files, clock and network, from a seed.
//!
//! Clusters are in the module `cluster`; the stories described here run one node with its shards.
//!
//! ```text
//!  story ─► machine: files, engine, clock ─► node (booted as the real one) ◄─ pipes ─ actors: clients
//!    │                                                                                  │
//!    └─► crash, restart with other shards ─► verify ◄──── world, model: what must be there ◄┘
//! ```
//!
//! Every seed is a story of several lives: clients change tables and types, write, read and empty tables; tablets move between shards; storage flushes;
//! the node dies at some moment, at some change of a file or at some operation of the engine, and starts again with another number of shards.
//! Statements go as text or prepared; columns are ints and collections, some values expire, tombstones are purged, agreed logs are shortened.
//! Now and then a sync, a write or an operation of the engine fails once, or the disk is full, while the node starts or while it serves; then it goes on as well as it can, or ends.
//! The wall clock jumps by days, either way, and comes back; some changes are a few bytes too large for the agreed log.
//! Nothing acknowledged may be lost, nothing read may disappear, no row may be torn, no batch and no schema change be half there.
//!
//! `MESSINA_SIM_SEEDS=1000` plays so many seeds, `MESSINA_SIM_SEED=17` plays one and, with `--nocapture`, prints every statement and answer;
//! `RUST_LOG=debug` adds what the node says.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test may stop at the first surprise and talks to who started it"
)]

mod actor;
mod agreed;
mod amplified;
mod arrival;
mod batches;
mod changes;
mod clock;
mod cluster;
mod content;
mod damage;
mod foreign;
mod hostile;
mod log_corruption;
mod machine;
mod model;
mod pages;
mod reads;
mod rules;
mod selects;
mod shards;
mod statements;
mod story;
mod syncs;
mod template;
mod turns;
mod verify;
mod workload;
mod world;
mod writes;

use story::{Plot, play};
use world::Told;

/// Seeds that are played when nothing else is asked for.
const SEEDS: u64 = 50;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

/// The seeds to play: so many, or what is asked for: the one `MESSINA_SIM_SEED`, or `MESSINA_SIM_SEEDS`, as in `3000` or
/// `1000..2000`.
fn seeds(count: u64) -> std::ops::Range<u64> {
    if let Some(seed) = number("MESSINA_SIM_SEED") {
        let _by_another_test = tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .without_time()
            .try_init();
        return seed..seed + 1;
    }
    let Ok(seeds) = std::env::var("MESSINA_SIM_SEEDS") else {
        return 0..count;
    };
    let (first, end) = seeds.split_once("..").unwrap_or(("0", &seeds));
    first.parse().unwrap()..end.parse().unwrap()
}

fn play_or_tell(plot: Plot) -> story::Played {
    let plot = Plot {
        is_loud: number("MESSINA_SIM_SEED").is_some(),
        ..plot
    };
    play(plot).unwrap_or_else(|why| {
        let seed = plot.seed;
        let story = if plot.logs_rot { "rot" } else { "stories" };
        panic!(
            "seed {seed}: {why}\n\nto play it again:\n  \
             MESSINA_SIM_SEED={seed} cargo test -p messina-tests --test sim {story} -- --nocapture"
        )
    })
}

#[test]
fn nothing_is_lost_in_stories_of_crashes() {
    let seeds = seeds(SEEDS);
    let (mut answers, mut told) = (0, Told::default());
    for seed in seeds.clone() {
        let played = play_or_tell(Plot::new(seed));
        answers += played.answers;
        told += played.told;
    }
    let seeds = seeds.end - seeds.start;
    println!("{seeds} seeds, {answers} answers, {told:?}");
    if seeds >= SEEDS {
        let Told {
            changes_made,
            changes_not_made,
            writes_made,
            writes_not_made,
            rows,
            starts_cut,
            prepared_again,
            shortened_logs,
            errors,
            too_large,
            starts_failed,
            clock_jumps,
            ranges,
            moves,
            ..
        } = told;
        // Seldom: a node that has decided a change hardly ever dies before it has answered.
        assert!(changes_made > 0);
        let least = [
            changes_not_made,
            writes_made,
            writes_not_made,
            starts_cut,
            prepared_again,
            shortened_logs,
            errors,
            too_large,
            starts_failed,
            clock_jumps,
            ranges,
            moves / 10,
            rows / 100,
        ];
        assert!(
            least.into_iter().min() >= Some(5),
            "stories of nothing: {told:?}"
        );
    }
}

#[test]
fn the_same_seed_tells_the_same_story() {
    for seed in [3, 4] {
        let plot = Plot::new(seed);
        assert_eq!(play_or_tell(plot), play_or_tell(plot));
    }
    let trace = |seed| play_or_tell(Plot::new(seed)).trace;
    assert_ne!(trace(3), trace(4));
}

#[test]
fn a_batch_right_behind_a_truncation_is_finished() {
    play_or_tell(Plot::new(599));
}
