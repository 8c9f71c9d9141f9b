//! Measures what each phase of a large cluster costs, and prints it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use cql_types::{HostId, TableId, Token};
use node_rpc::simulation::{Traffic, TrafficByVerb};
use tokio::time::Instant;

use super::cluster::{LargeCluster, resident_bytes};
use crate::world::Counts;

/// The nodes of each tablet, by its table and its last token.
type Placement = BTreeMap<(TableId, Token), Vec<HostId>>;

/// What was measured when the last phase ended.
pub(super) struct Costs {
    /// The replicas that each phase has put on other nodes.
    pub(super) moves: Counts,
    placement: Placement,
    time: Instant,
    cpu_seconds: f64,
}

/// The user and system time of this thread, which runs all nodes; 0 where Linux does not tell it.
fn cpu_seconds() -> f64 {
    const TICKS_PER_SECOND: f64 = 100.0;
    let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap_or_default();
    // The name of the thread, in parentheses, may contain anything.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    let ticks = fields.split_whitespace().skip(11).take(2);
    ticks
        .filter_map(|ticks| ticks.parse::<f64>().ok())
        .sum::<f64>()
        / TICKS_PER_SECOND
}

fn placement(cluster: &LargeCluster) -> Placement {
    let mut placement = Placement::new();
    let Some(state) = cluster.state() else {
        return placement;
    };
    for (table, map) in state.user_tablets() {
        for (_, tablet) in map.ranges() {
            let hosts = tablet.replicas.iter().map(|replica| replica.host);
            placement.insert((table, tablet.last_token), hosts.collect());
        }
    }
    placement
}

/// The replicas whose nodes did not have their last token before. One that moves twice counts once.
fn moved_replicas(before: &Placement, after: &Placement) -> usize {
    let moved = after.iter().filter_map(|(&(table, last), hosts)| {
        let (_, old) = before.range((table, last)..=(table, Token::MAX)).next()?;
        Some(hosts.iter().filter(|host| !old.contains(host)).count())
    });
    moved.sum()
}

impl Costs {
    pub(super) fn begin(cluster: &LargeCluster) -> Self {
        Self {
            moves: Counts::new(),
            placement: placement(cluster),
            time: Instant::now(),
            cpu_seconds: cpu_seconds(),
        }
    }

    /// Prints the costs since the last phase.
    pub(super) fn end_phase(&mut self, phase: &'static str, cluster: &LargeCluster) {
        let (seconds, cpu) = (
            self.time.elapsed().as_secs_f64(),
            cpu_seconds() - self.cpu_seconds,
        );
        let (placement, nodes) = (placement(cluster), cluster.nodes().count());
        let moves = moved_replicas(&self.placement, &placement);
        println!(
            "{phase}: {nodes} nodes, {} tablets, {seconds:.1} s of virtual time, {cpu:.2} s of CPU, {} MiB, {} connections",
            placement.len(),
            resident_bytes() >> 20,
            cluster.network.connections(),
        );
        let micros = cpu * 1e6 / nodes as f64;
        if moves > 0 {
            let per_move = micros / moves as f64;
            println!("  {moves} tablet moves, {per_move:.1} µs of CPU per node and move");
        } else {
            println!(
                "  no tablet moves, {:.0} µs of CPU per node and second",
                micros / seconds
            );
        }
        print_traffic(&cluster.network.take_traffic(), nodes, seconds);
        self.moves.insert(phase, moves as u64);
        self.placement = placement;
        (self.time, self.cpu_seconds) = (Instant::now(), cpu_seconds());
    }
}

/// Prints what a node sends in a second: on average by verb, and in all for the median and the busiest node.
fn print_traffic(traffic: &TrafficByVerb, nodes: usize, seconds: f64) {
    let print = |name: &str, sent: Traffic, senders: usize| {
        let rate = |count: u64| count as f64 / senders as f64 / seconds;
        println!(
            "  {name:<20}{:>12.1}{:>12.0}",
            rate(sent.messages),
            rate(sent.bytes)
        );
    };
    let sum = |is_counted: &dyn Fn(IpAddr, &str) -> bool| {
        let mut sum = Traffic::default();
        for (&(sender, verb), sent) in traffic {
            if is_counted(sender, verb) {
                sum += *sent;
            }
        }
        sum
    };
    println!(
        "  {:<20}{:>12}{:>12}",
        "sent by a node", "messages/s", "bytes/s"
    );
    for verb in BTreeSet::from_iter(traffic.keys().map(|(_, verb)| *verb)) {
        print(verb, sum(&|_, other| other == verb), nodes);
    }
    print("all verbs", sum(&|_, _| true), nodes);
    let senders = BTreeSet::from_iter(traffic.keys().map(|(sender, _)| *sender));
    let mut by_sender = Vec::from_iter(
        senders
            .into_iter()
            .map(|sender| sum(&|other, _| other == sender)),
    );
    by_sender.sort_by_key(|sent| sent.messages);
    if let Some(busiest) = by_sender.last() {
        print("median node", by_sender[by_sender.len() / 2], 1);
        print("busiest node", *busiest, 1);
    }
}
