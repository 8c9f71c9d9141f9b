//! Balancing by load as a whole: nodes report a known load, the leader records it, and plans
//! follow.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::Tablets;
use cql_types::{HostId, TableId, Token, Uuid, WriteTime};
use node_cluster::{
    LoadProfile, Measure, NodeLoad, RangeLoad, TabletMap, TabletReplica, load_profiles,
};
use node_env::{Rng as _, SeededRng};

use super::model::{GIB, HOT_REQUESTS, Model, VNODES, host, replication, table};
use crate::plan::{Action, TabletChange, describe_actions};
use crate::tablet_load::report::{OUTLIERS_MAX, TableLoad};
use crate::tablet_load::{LoadHistory, LoadLimits, LoadReport, load_notes, load_report};

const LIMITS: LoadLimits = LoadLimits {
    target_tablet_bytes: 5 * GIB,
    hot_requests: HOT_REQUESTS,
};

/// After so many rounds without a change, no streak is under way.
const QUIET_ROUNDS: usize = 61;

const FOUR_NODES: &str = "a/1 a/1 a/1 a/1";

fn sum(loads: &[RangeLoad], first: Token, last: Token) -> u64 {
    loads.iter().map(|load| load.share(first, last)).sum()
}

fn partition(token: Token, amount: u64) -> RangeLoad {
    RangeLoad {
        first: token,
        last: token,
        amount,
    }
}

fn tables_of(report: &mut LoadReport) -> impl Iterator<Item = &mut TableLoad> {
    report.rates.iter_mut().chain(&mut report.sizes).flatten()
}

/// A cluster with the table `k.t`, whose true load is a sum of ranges.
struct World {
    model: Model,
    table: TableId,
    factors: String,
    rates: Vec<RangeLoad>,
    sizes: Vec<RangeLoad>,
    /// By how much each figure of a report is wrong at most.
    noise_percent: u64,
    rng: SeededRng,
    history: LoadHistory,
    /// Without noise; empty when they have to be made again.
    reports: BTreeMap<HostId, LoadReport>,
    commands: i64,
    actions: Vec<Action>,
}

impl World {
    fn new(places: &str, factors: &str, tablets: Option<Tablets>, bytes: u64) -> Self {
        let mut model = Model::new(places, 8);
        model.keyspace("k", factors, tablets);
        let table = model.table("k", "t", bytes);
        model.settle();
        Self {
            model,
            table,
            factors: factors.to_owned(),
            rates: Vec::new(),
            sizes: vec![RangeLoad::of_ring(bytes)],
            noise_percent: 0,
            rng: SeededRng::new(0),
            history: LoadHistory::default(),
            reports: BTreeMap::new(),
            commands: 0,
            actions: Vec::new(),
        }
    }

    fn map(&self) -> &TabletMap {
        self.model.map(self.table)
    }

    fn set_rates(&mut self, rates: Vec<RangeLoad>) {
        self.rates = rates;
        self.reports.clear();
    }

    /// The second quarter of the widest tablet, which a split in the middle would not divide.
    fn within_a_tablet(&self, amount: u64) -> RangeLoad {
        let ranges = self.map().ranges();
        let ranges = ranges.map(|(first, tablet)| (first.unsigned(), tablet.last_token.unsigned()));
        let (first, last) = ranges.max_by_key(|(first, last)| last - first).unwrap();
        RangeLoad {
            first: Token::from_unsigned(first + (last - first) / 4),
            last: Token::from_unsigned(first + (last - first) / 2),
            amount,
        }
    }

    /// What each shard truly has.
    fn on_shards(&self, loads: &[RangeLoad]) -> BTreeMap<TabletReplica, u64> {
        let mut shards = BTreeMap::new();
        for (first, tablet) in self.map().ranges() {
            for replica in &tablet.replicas {
                *shards.entry(*replica).or_default() += sum(loads, first, tablet.last_token);
            }
        }
        shards
    }

    fn on_node(&self, loads: &[RangeLoad], host: HostId) -> u64 {
        let shards = self.on_shards(loads).into_iter();
        let own = shards.filter(|(shard, _)| shard.host == host);
        own.map(|(_, amount)| amount).sum()
    }

    fn hottest_shard(&self) -> u64 {
        self.on_shards(&self.rates).into_values().max().unwrap()
    }

    fn report(&self, host: HostId) -> LoadReport {
        let meter = |_: TableId, measure: Measure, first: Token, last: Token| {
            let loads = match measure {
                Measure::Requests => &self.rates,
                Measure::Bytes => &self.sizes,
            };
            Some(if (first, last) == (Token::MIN, Token::MAX) {
                self.on_node(loads, host)
            } else {
                sum(loads, first, last)
            })
        };
        let state = &self.model.state;
        let profiles = load_profiles(&state.system_cache);
        load_report(state, &profiles, host, LIMITS, &meter)
    }

    fn measure(&mut self) -> BTreeMap<HostId, LoadReport> {
        if self.reports.is_empty() {
            let hosts = self.model.loads.keys();
            self.reports = hosts.map(|host| (*host, self.report(*host))).collect();
        }
        let (mut reports, noise) = (self.reports.clone(), self.noise_percent);
        let mut blur = |amount: &mut u64| {
            *amount = *amount * self.rng.between(100 - noise, 101 + noise) / 100;
        };
        for report in reports.values_mut() {
            blur(&mut report.requests);
            for load in tables_of(report) {
                blur(&mut load.rest);
                for tablet in &mut load.tablets {
                    blur(&mut tablet.amount);
                }
            }
        }
        reports
    }

    /// Returns whether a profile has changed.
    fn record(&mut self, reports: &BTreeMap<HostId, LoadReport>) -> bool {
        let state = &self.model.state;
        let profiles = load_profiles(&state.system_cache);
        let changes = self.history.observe(state, &profiles, LIMITS, reports);
        for (key, profile) in &changes {
            self.store(*key, profile);
        }
        !changes.is_empty()
    }

    fn store(&mut self, key: (TableId, Measure), profile: &LoadProfile) {
        self.commands += 1;
        let rows = profile.rows(key, WriteTime(self.commands * 10));
        let state = &mut self.model.state;
        let system_cache = state.system_cache.with(&rows.into_mutations().unwrap());
        state.system_cache = system_cache.into();
    }

    /// Runs rounds of reports, each with the plans that follow. Returns how many changed a profile.
    fn run(&mut self, rounds: usize) -> usize {
        let mut changed = 0;
        for _ in 0..rounds {
            let reports = self.measure();
            if self.record(&reports) {
                self.actions.extend(self.model.settle());
                self.reports.clear();
                changed += 1;
            }
        }
        changed
    }

    fn converge(&mut self) {
        let mut quiet = 0;
        for _ in 0..800 {
            quiet = if self.run(1) == 0 { quiet + 1 } else { 0 };
            if quiet == QUIET_ROUNDS {
                return;
            }
        }
        let profiles = load_profiles(&self.model.state.system_cache);
        panic!("the profiles keep changing: {profiles:?}");
    }

    fn has_profile(&self, measure: Measure) -> bool {
        load_profiles(&self.model.state.system_cache).contains_key(&(self.table, measure))
    }

    fn is_at_home(&self) -> bool {
        self.model
            .is_at_home(self.map(), &replication(&self.factors))
    }

    fn is_isolated(&self, token: Token) -> bool {
        let mut ranges = self.map().ranges();
        ranges.any(|(first, tablet)| first == token && tablet.last_token == token)
    }

    fn reasons(&self, words: &str) -> usize {
        let actions = self.actions.iter();
        actions.filter(|one| one.reason.contains(words)).count()
    }

    /// The moves between nodes, and those between shards.
    fn moves(&self) -> (usize, usize) {
        let changes = || self.actions.iter().map(|action| &action.change);
        let nodes = changes().filter(|change| matches!(change, TabletChange::Transition(_)));
        let shards = changes().filter(|change| matches!(change, TabletChange::Reassign(_)));
        (nodes.count(), shards.count())
    }
}

/// Four nodes of two shards, and a small table with 40,000 requests a second in one tablet.
fn with_hot_range(tablets: Option<Tablets>) -> World {
    let mut world = World::new(FOUR_NODES, "1", tablets, 0);
    let hot = world.within_a_tablet(40_000);
    world.set_rates(vec![hot]);
    world
}

#[test]
fn a_hot_range_is_spread_over_all_shards_and_stays_there_until_it_has_long_been_cool() {
    let mut world = with_hot_range(None);
    let hot = world.rates.clone();
    assert_eq!((world.run(4), world.run(1)), (0, 1));
    assert!(world.hottest_shard() <= 5_001, "{:?}", world.actions);
    assert_eq!(world.moves(), (6, 1));
    assert_eq!(world.reasons("is hot with 40000 requests a second"), 2);
    assert_eq!(world.reasons("5000 of them for this tablet"), 7);

    for _ in 0..3 {
        world.set_rates(Vec::new());
        assert_eq!(world.run(30), 0);
        world.set_rates(hot.clone());
        assert_eq!(world.run(10), 0);
    }
    world.set_rates(Vec::new());
    assert_eq!(world.run(50), 0);
    // A new leader has to see all of the cool rounds itself.
    world.history = LoadHistory::default();
    assert_eq!(world.run(59), 0);
    assert!(world.model.plan().actions.is_empty() && !world.is_at_home());
    assert_eq!(world.run(1), 1);
    assert!(world.is_at_home() && !world.has_profile(Measure::Requests));
}

#[test]
fn bursts_and_low_rates_change_no_tablet() {
    let mut world = with_hot_range(None);
    let hot = world.rates.clone();
    for _ in 0..5 {
        world.set_rates(hot.clone());
        assert_eq!(world.run(4), 0);
        world.set_rates(Vec::new());
        assert_eq!(world.run(1), 0);
    }
    world.set_rates(vec![partition(hot[0].first, HOT_REQUESTS / 10)]);
    assert_eq!(world.run(10), 0);
    world.set_rates(vec![partition(hot[0].first, HOT_REQUESTS)]);
    world.converge();
    assert_eq!(world.actions, []);
}

#[test]
fn a_hot_partition_is_isolated_once_and_named() {
    let mut world = World::new(FOUR_NODES, "1", None, 0);
    let (token, count) = (world.within_a_tablet(0).first, world.map().tablets().len());
    world.set_rates(vec![partition(token, 30_000)]);
    world.converge();
    assert!(world.is_isolated(token) && world.map().tablets().len() <= count + 2);
    assert_eq!(world.moves(), (0, 0));
    assert_eq!(world.reasons("one partition has 30000 requests"), 1);
    let notes = load_notes(&world.model.state);
    assert_eq!(
        Vec::from_iter(notes.iter().map(|note| (note.is_isolated, &*note.text))),
        [(
            true,
            "has a partition with 30000 requests a second; it has a tablet of its own, which cannot be split further"
        )]
    );
}

#[test]
fn a_huge_partition_is_isolated_and_its_node_relieved() {
    let mut world = World::new(FOUR_NODES, "1", None, 64 * GIB);
    let token = world.within_a_tablet(0).first;
    world.sizes.push(partition(token, 12 * GIB));
    let owner = world.map().tablet(token).unwrap().replicas[0].host;
    assert!(world.on_node(&world.sizes, owner) > 25 * GIB);
    world.converge();
    assert!(world.is_isolated(token));
    assert_eq!(world.reasons("gets a tablet of its own"), 1);
    for number in 1..=4 {
        assert!(world.on_node(&world.sizes, host(number)) < 24 * GIB);
    }
}

#[test]
fn the_history_names_the_reason_of_a_move_between_shards_wherever_it_is_in_a_plan() {
    let mut world = with_hot_range(None);
    world.run(5);
    let is_of_shards = |one: &&Action| matches!(one.change, TabletChange::Reassign(_));
    let moved = world.actions.iter().find(is_of_shards).unwrap();
    assert_ne!(moved.reason, world.actions[0].reason);
    assert!(describe_actions(&world.actions).contains(&*moved.reason));
    let many = Vec::from_iter((0..1_000).map(|number| Action {
        reason: format!("{} {number}", moved.reason).into(),
        ..moved.clone()
    }));
    let text = describe_actions(&many);
    assert!(text.len() < 1_000 && text.ends_with("has more"), "{text}");
}

#[test]
fn at_the_limit_of_ranges_the_operator_is_told_and_growing_tablets_are_still_split() {
    let mut world = World::new(FOUR_NODES, "1", None, 64 * GIB);
    let (key, token) = (
        (world.table, Measure::Bytes),
        world.within_a_tablet(0).first,
    );
    let last = world.map().tablet(token).unwrap().last_token;
    let (first, _) = (world.map().ranges().find(|(_, one)| one.last_token == last)).unwrap();
    let range = |amount| RangeLoad {
        first,
        last,
        amount,
    };
    let profile = |ranges| LoadProfile {
        base: 64 * GIB,
        ranges,
    };
    // The tablets of the range, and the notes about limits.
    let settle = |world: &mut World| {
        world.model.settle();
        let notes = load_notes(&world.model.state).into_iter();
        let texts = Vec::from_iter(notes.filter(|one| one.is_at_limit).map(|one| one.text));
        (world.map().overlapping(first, last).count(), texts)
    };
    world.store(key, &profile(vec![range(36 * GIB)]));
    assert_eq!(settle(&mut world), (1, Vec::new()));

    for (other, count) in [(1, 1_024), (2, 1_023)] {
        let ranges = (0..count).map(|at| partition(Token(at), GIB)).collect();
        let other = TableId(Uuid::from_u128(other));
        world.store((other, Measure::Bytes), &profile(ranges));
    }
    let (tablets, notes) = settle(&mut world);
    assert_eq!((tablets, notes.len()), (4, 1));
    assert!(notes[0].starts_with("has 1 of the 2048 token ranges whose sizes"));

    world.sizes.push(range(60 * GIB));
    let (reports, state) = (world.measure(), &world.model.state);
    let (profiles, mut history) = (load_profiles(&state.system_cache), LoadHistory::default());
    history.observe(state, &profiles, LIMITS, &reports);
    let changes = BTreeMap::from_iter(history.observe(state, &profiles, LIMITS, &reports));
    assert_eq!(changes[&key].ranges.len(), 1);
    world.store(key, &changes[&key]);
    assert_eq!(settle(&mut world).0, 8);
}

#[test]
fn hot_tablets_stay_on_their_node_if_they_may_not_leave() {
    let restrictions: [fn(&mut Model, HostId); 2] = [
        |model, other| _ = model.down.insert(other),
        |model, other| {
            let load = model.loads.get_mut(&other).unwrap();
            load.available_bytes = NodeLoad::RESERVE_BYTES - 1;
        },
    ];
    let restricted = restrictions.map(|restrict| {
        let mut world = with_hot_range(None);
        let owner = world.map().tablet(world.rates[0].first).unwrap().replicas[0].host;
        for other in (1..=4).map(host).filter(|other| *other != owner) {
            restrict(&mut world.model, other);
        }
        world
    });
    for mut world in restricted.into_iter().chain([with_hot_range(Some(VNODES))]) {
        world.converge();
        assert_eq!(world.moves().0, 0);
        assert!(world.hottest_shard() <= 25_001 && world.is_at_home());
    }

    let mut world = with_hot_range(None);
    world.model.topology().is_balancing_disabled = true;
    world.converge();
    assert!(world.has_profile(Measure::Requests) && world.actions.is_empty());
}

#[test]
fn a_report_lists_few_tablets_however_many_are_hot() {
    let mut world = World::new("a/1", "1", None, 0);
    let options = [("min_tablet_count", "1024")];
    world.model.put_table(table("k", "t", &options));
    world.model.settle();
    world.set_rates(vec![RangeLoad::of_ring(1 << 30)]);
    let report = world.report(host(1));
    assert_eq!(report.sizes, Some(Vec::new()));
    let load = &report.rates.as_ref().unwrap()[0];
    assert_eq!(load.tablets.len(), OUTLIERS_MAX);
    let listed: u64 = load.tablets.iter().map(|tablet| tablet.amount).sum();
    assert_eq!(load.rest + listed, report.requests);
    let divided = load.tablets.iter().filter(|one| !one.quantiles.is_empty());
    assert_eq!(divided.count(), 8);
}

fn random_rates(rng: &mut SeededRng) -> Vec<RangeLoad> {
    let mut rates = vec![RangeLoad::of_ring(rng.below(20_000))];
    for _ in 0..rng.between(1, 5) {
        let first = 1 + rng.below(3 << 62);
        let width = if rng.one_in(2) {
            0
        } else {
            1_u64 << rng.between(40, 62)
        };
        rates.push(RangeLoad {
            first: Token::from_unsigned(first),
            last: Token::from_unsigned(first + width),
            amount: rng.below(40_000),
        });
    }
    rates
}

/// Six nodes in three racks. With an odd seed the table is large, and has some huge partitions.
fn random_world(seed: u64) -> World {
    println!("seed {seed}");
    let mut rng = SeededRng::new(seed);
    let (factors, bytes) = (format!("a={}", 1 + seed % 3), seed % 2 * 40 * GIB);
    let mut world = World::new("a/0 a/1 a/2 a/0 a/1 a/2", &factors, None, bytes);
    for _ in 0..seed % 2 * 3 {
        let token = Token::from_unsigned(rng.between(1, u64::MAX));
        world.sizes.push(partition(token, rng.below(25) * GIB));
    }
    world.set_rates(random_rates(&mut rng));
    world.rng = rng;
    world
}

/// Checks the true load, with room for the error that a profile may have.
fn check_balanced(world: &World) {
    let mean = world.on_shards(&world.rates).into_values().sum::<u64>() / 12;
    let mut limit = HOT_REQUESTS.max(mean + mean / 4);
    let tablet_max = limit + limit / 4;
    let topology = &world.model.state.topology;
    for (first, tablet) in world.map().ranges() {
        let last = tablet.last_token;
        let (rate, bytes) = (
            sum(&world.rates, first, last),
            sum(&world.sizes, first, last),
        );
        assert!(
            first == last || (rate <= tablet_max && bytes <= 20 * GIB),
            "{tablet:?} has {rate} requests and {bytes} bytes"
        );
        limit = limit.max(rate);
        let nodes = tablet.replicas.iter().map(|one| &topology.nodes[&one.host]);
        let racks = BTreeSet::from_iter(nodes.map(|node| &node.rack));
        assert_eq!(racks.len(), tablet.replicas.len(), "{tablet:?}");
    }
    assert!(world.hottest_shard() <= 4 * limit, "above {limit}");
}

/// No token is split at twice, and no move is made again and again.
fn check_no_oscillation(world: &World) {
    let (mut splits, mut moves) = (BTreeSet::new(), BTreeMap::new());
    for action in &world.actions {
        match &action.change {
            TabletChange::Split(tokens) => {
                assert!(tokens.iter().all(|at| splits.insert(*at)), "{action:?}");
            }
            TabletChange::Transition(change) | TabletChange::Reassign(change) => {
                let key = (change.last_token, &change.from, &change.to);
                let count = moves.entry(key).or_insert(0);
                *count += 1;
                assert!(*count <= 2, "{action:?}");
            }
            TabletChange::Merge(_) => {}
        }
    }
}

#[test]
fn a_steady_load_comes_to_rest_which_a_new_leader_keeps() {
    for seed in 0..6 {
        let mut world = random_world(seed);
        world.converge();
        check_balanced(&world);
        check_no_oscillation(&world);
        world.history = LoadHistory::default();
        assert_eq!(world.run(QUIET_ROUNDS), 0);
    }
}

#[test]
fn a_noisy_load_comes_to_rest() {
    for seed in 6..12 {
        let mut world = random_world(seed);
        world.noise_percent = 8;
        world.converge();
        world.run(QUIET_ROUNDS);
        check_balanced(&world);
        check_no_oscillation(&world);
    }
}

#[test]
fn a_shifting_load_is_followed_and_leaves_nothing_behind() {
    for seed in 12..15 {
        let mut world = random_world(seed);
        for _ in 0..3 {
            let (rates, rounds) = (random_rates(&mut world.rng), 3 + world.rng.index(20));
            world.run(rounds);
            world.set_rates(rates);
            if world.rng.one_in(2) {
                world.history = LoadHistory::default();
            }
        }
        world.converge();
        check_balanced(&world);
        world.set_rates(Vec::new());
        world.converge();
        assert!(!world.has_profile(Measure::Requests));
        if seed.is_multiple_of(2) {
            assert!(world.is_at_home());
            assert!(world.map().tablets().len() <= 2 * (16 + 6 * 8));
        }
    }
}

#[test]
fn no_report_makes_the_leader_fail() {
    let mut world = random_world(5);
    let mut rng = SeededRng::new(1);
    let mut changed = 0;
    for _ in 0..40 {
        let mut reports = world.measure();
        let mut damage = |number: &mut u64| {
            if rng.one_in(20) {
                *number = rng.next_u64() >> rng.below(64);
            }
        };
        for report in reports.values_mut() {
            damage(&mut report.requests);
            for load in tables_of(report) {
                damage(&mut load.rest);
                for tablet in &mut load.tablets {
                    damage(&mut tablet.amount);
                    for token in tablet.quantiles.iter_mut().chain([&mut tablet.first]) {
                        let mut number = token.cast_unsigned();
                        damage(&mut number);
                        *token = number.cast_signed();
                    }
                }
            }
        }
        changed += usize::from(world.record(&reports));
        assert!(world.model.plan().actions.len() <= 256);
    }
    assert!(changed > 0);
}
