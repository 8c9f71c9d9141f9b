//! A cluster for tests, which applies plans as group 0 does and checks each of them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use cql_schema::{
    Keyspace, KeyspaceKind, Replication, Table, TableOptions, TabletOptions, Tablets,
};
use cql_types::{CqlType, HostId, TableId, Token, Uuid, WriteTime};
use node_cluster::{
    ClusterFeature, ClusterNode, ClusterState, NodeAddresses, NodeLoad, ReplicationChange, Ring,
    Tablet, TabletMap, TabletReplica, Topology, Transition,
};
use system_tables::types::{NodeState, TabletStage, TabletTransition};

use crate::fixtures;
use crate::new_table::{PlacementLimits, tablets_for_new_table};
use crate::plan::{Action, Plan, ReplicaChange, TabletChange};
use crate::removal::replication_reached;
use crate::tokens::allocate_tokens;

pub(crate) const GIB: u64 = 1 << 30;

pub(crate) const HOT_REQUESTS: u64 = 1_000;

pub(crate) const VNODES: Tablets = Tablets {
    enabled: false,
    initial: None,
};

pub(crate) fn host(number: u8) -> HostId {
    fixtures::host(number.into(), 1)
}

/// `3` for SimpleStrategy, or `a=3 b=1`.
pub(crate) fn replication(factors: &str) -> Replication {
    if let Ok(rf) = factors.parse() {
        return Replication::Simple { rf };
    }
    let pairs = factors.split(' ').map(|pair| pair.split_once('=').unwrap());
    Replication::from_map(pairs.chain([("class", "NetworkTopologyStrategy")])).unwrap()
}

/// A table with this `tablets` option.
pub(crate) fn table(keyspace: &str, name: &str, tablets: &[(&str, &str)]) -> Table {
    let map = tablets
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let options = TableOptions {
        tablets: TabletOptions::from_map(&map.collect(), &mut Vec::new()),
        ..TableOptions::default()
    };
    Table::builder(keyspace, name)
        .partition_key("p", CqlType::Int)
        .options(options)
        .build()
        .unwrap()
}

pub(crate) fn transition(from: &[TabletReplica], to: Vec<TabletReplica>) -> Box<Transition> {
    Box::new(Transition {
        stage: TabletStage::Streaming,
        kind: if from.len() == to.len() {
            TabletTransition::Migration
        } else {
            TabletTransition::Rebuild
        },
        new_replicas: to,
        id: Uuid::nil(),
        version: 1,
        started: WriteTime(0),
        reason: "".into(),
    })
}

pub(crate) struct Model {
    pub(crate) state: ClusterState,
    pub(crate) loads: BTreeMap<HostId, NodeLoad>,
    pub(crate) down: BTreeSet<HostId>,
    pub(crate) target_tablet_bytes: u64,
    num_tokens: u32,
}

impl Model {
    /// Nodes 1, 2, ... by data center and rack, as in `a/1 a/2 b/1`, with two shards and 1 TiB each.
    pub(crate) fn new(places: &str, num_tokens: u32) -> Self {
        let mut model = Self {
            state: fixtures::cluster(&[]),
            loads: BTreeMap::new(),
            down: BTreeSet::new(),
            target_tablet_bytes: 5 * GIB,
            num_tokens,
        };
        model
            .topology()
            .features
            .insert(ClusterFeature::TabletMigration.name().to_owned());
        for place in places.split_whitespace() {
            model.join(place);
        }
        model
    }

    pub(crate) fn topology(&mut self) -> &mut Topology {
        Arc::make_mut(&mut self.state.topology)
    }

    pub(crate) fn node(&mut self, number: u8) -> &mut ClusterNode {
        self.topology().nodes.get_mut(&host(number)).unwrap()
    }

    pub(crate) fn load(&mut self, number: u8) -> &mut NodeLoad {
        self.loads.get_mut(&host(number)).unwrap()
    }

    pub(crate) fn join(&mut self, place: &str) {
        let number = u8::try_from(self.state.topology.nodes.len() + 1).unwrap();
        let (data_center, rack) = place.split_once('/').unwrap();
        let address = IpAddr::V4(Ipv4Addr::new(10, 0, 0, number));
        let usual = fixtures::topology(&[(1, NodeState::Normal)]).nodes[&host(1)].clone();
        let node = ClusterNode {
            data_center: data_center.to_owned(),
            rack: rack.to_owned(),
            addresses: Some(NodeAddresses {
                internal: address,
                clients: address,
                native_port: 9042,
            }),
            shards: 2,
            tokens: Vec::new(),
            num_tokens: self.num_tokens,
            ..usual
        };
        self.topology().nodes.insert(host(number), node);
        self.node(number).tokens = allocate_tokens(&self.state, host(number)).unwrap();
        let load = NodeLoad {
            used_bytes: 0,
            available_bytes: 1_024 * GIB,
            table_bytes: self
                .loads
                .values()
                .next()
                .map(|load| load.table_bytes.clone())
                .unwrap_or_default(),
        };
        self.loads.insert(host(number), load);
    }

    /// The node is gone for good.
    pub(crate) fn remove(&mut self, number: u8) {
        let node = self.node(number);
        (node.state, node.request, node.is_excluded) = (NodeState::Left, None, true);
    }

    fn put(&mut self, keyspace: Keyspace) {
        self.state.schema = self.state.schema.with_keyspace(keyspace, Uuid::nil());
    }

    pub(crate) fn keyspace(&mut self, name: &str, factors: &str, tablets: Option<Tablets>) {
        self.put(Keyspace {
            tablets,
            ..Keyspace::new(name, KeyspaceKind::User, replication(factors))
        });
    }

    /// Begins an ALTER KEYSPACE; [`Model::settle`] ends it.
    pub(crate) fn alter(&mut self, keyspace: &str, factors: &str) {
        let change = ReplicationChange {
            request: Uuid::nil(),
            goal: replication(factors),
            replaces_another: false,
        };
        self.topology()
            .replication_changes
            .insert(keyspace.to_owned(), change);
    }

    pub(crate) fn put_table(&mut self, table: Table) {
        self.put(
            Keyspace::clone(self.state.schema.keyspace(&table.keyspace).unwrap()).with_table(table),
        );
    }

    pub(crate) fn table(&mut self, keyspace: &str, name: &str, bytes: u64) -> TableId {
        let limits = PlacementLimits {
            downtimes: &BTreeMap::new(),
            bytes_max: usize::MAX,
        };
        let (table, keyspace) = (
            table(keyspace, name, &[]),
            self.state.schema.keyspace(keyspace).unwrap(),
        );
        let map = tablets_for_new_table(&self.state, keyspace, &table, &limits, &mut Vec::new());
        let id = table.id;
        self.state.tablets.set(id, Some(map.unwrap()), host(1));
        self.put_table(table);
        self.report(id, bytes);
        id
    }

    /// All nodes report a size.
    pub(crate) fn report(&mut self, table: TableId, bytes: u64) {
        for load in self.loads.values_mut() {
            load.table_bytes.insert(table, bytes);
        }
    }

    pub(crate) fn map(&self, table: TableId) -> &TabletMap {
        self.state.tablets.get(table).unwrap()
    }

    pub(crate) fn edit(&mut self, table: TableId, change: impl FnOnce(&mut Vec<Tablet>)) {
        let mut tablets = self.map(table).tablets().to_vec();
        change(&mut tablets);
        self.state
            .tablets
            .set(table, Some(TabletMap::new(tablets).unwrap()), host(1));
    }

    /// Whether every token is on the nodes where drivers look for it.
    pub(crate) fn is_at_home(&self, map: &TabletMap, replication: &Replication) -> bool {
        let ring = Ring::new(&self.state.topology);
        let ends = map.tablets().iter().map(|tablet| tablet.last_token);
        ends.chain(ring.tokens().map(|(token, _)| token))
            .all(|token| {
                hosts(&map.tablet(token).unwrap().replicas)
                    == BTreeSet::from_iter(ring.replicas(replication, token))
            })
    }

    pub(super) fn input(&self) -> super::BalancerInput<'_> {
        super::BalancerInput {
            state: &self.state,
            loads: &self.loads,
            down: &self.down,
            target_tablet_bytes: self.target_tablet_bytes,
            hot_requests: HOT_REQUESTS,
        }
    }

    pub(crate) fn plan(&self) -> Plan {
        super::plan(&self.input())
    }

    pub(crate) fn plan_alignment(&self) -> Plan {
        Plan {
            actions: super::plan_alignment(&self.input(), 0).actions,
            ..Plan::default()
        }
    }

    /// Applies a plan, and checks the contracts of its actions. Its transitions stay in flight.
    pub(crate) fn apply(&mut self, plan: &Plan) {
        assert!(plan.actions.len() <= 256);
        let (mut touched, mut resized) = (BTreeSet::new(), 0);
        let mut maps: BTreeMap<TableId, BTreeMap<Token, Tablet>> = BTreeMap::new();
        for action in &plan.actions {
            let before = self.map(action.table);
            let all = || {
                before
                    .tablets()
                    .iter()
                    .map(|tablet| (tablet.last_token, tablet.clone()))
                    .collect()
            };
            let tablets = maps.entry(action.table).or_insert_with(all);
            let mut concerned = BTreeSet::new();
            match &action.change {
                TabletChange::Transition(change) | TabletChange::Reassign(change) => {
                    concerned.insert(change.last_token);
                    self.change(tablets.get_mut(&change.last_token).unwrap(), change, action);
                }
                TabletChange::Split(tokens) => {
                    resized += tokens.len();
                    for &last_token in tokens {
                        let whole = before.tablet(last_token).unwrap();
                        concerned.insert(whole.last_token);
                        assert_eq!(
                            tablets.insert(
                                last_token,
                                Tablet {
                                    last_token,
                                    ..whole.clone()
                                }
                            ),
                            None
                        );
                    }
                }
                TabletChange::Merge(tokens) => {
                    resized += tokens.len();
                    for token in tokens {
                        let (left, right) = (
                            tablets.remove(token).unwrap(),
                            before.tablet(token.next().unwrap()).unwrap(),
                        );
                        assert_eq!(
                            BTreeSet::from_iter(&left.replicas),
                            BTreeSet::from_iter(&right.replicas)
                        );
                        concerned.extend([left.last_token, right.last_token]);
                    }
                }
            }
            for token in concerned {
                assert!(touched.insert((action.table, token)), "{action:?}");
                assert_eq!(before.tablet(token).unwrap().transition, None, "{action:?}");
            }
        }
        for (table, tablets) in maps {
            self.edit(table, |all| *all = tablets.into_values().collect());
        }
        assert!(resized <= 2_000 && self.state.tablets.transitions().count() <= 256);
    }

    fn change(&self, tablet: &mut Tablet, change: &ReplicaChange, action: &Action) {
        let topology = &self.state.topology;
        let (old, new) = (hosts(&change.from), hosts(&change.to));
        assert!(
            tablet.replicas == change.from
                && change.from != change.to
                && new.len() == change.to.len(),
            "{action:?}"
        );
        assert!(
            new.difference(&old)
                .all(|host| topology.nodes[host].accepts_tablets()),
            "{action:?}"
        );
        assert!(
            new.iter().any(|host| !topology.is_excluded(*host)),
            "{action:?}"
        );
        if matches!(action.change, TabletChange::Reassign(_)) {
            assert!(
                old == new || old.iter().all(|host| topology.is_excluded(*host)),
                "{action:?}"
            );
            tablet.replicas.clone_from(&change.to);
            return;
        }
        assert!(
            old != new && old.difference(&new).count() <= 1 && new.difference(&old).count() <= 1,
            "{action:?}"
        );
        assert!(
            change
                .to
                .iter()
                .all(|one| change.from.contains(one) || !old.contains(&one.host)),
            "{action:?}"
        );
        assert!(
            old.union(&new).all(|host| topology.is_excluded(*host)
                || topology.is_out(*host)
                || !self.down.contains(host)),
            "{action:?}"
        );
        tablet.transition = Some(transition(&change.from, change.to.clone()));
    }

    /// Ends the transitions for which `ends` says so.
    pub(crate) fn finish(&mut self, mut ends: impl FnMut() -> bool) {
        for table in BTreeSet::from_iter(self.state.tablets.transitions().map(|(table, ..)| table))
        {
            self.edit(table, |tablets| {
                for tablet in tablets {
                    if let Some(transition) = tablet.transition.take_if(|_| ends()) {
                        tablet.replicas = transition.new_replicas;
                    }
                }
            });
        }
    }

    /// Ends each ALTER KEYSPACE that has reached its goal.
    fn finish_changes(&mut self) {
        for (name, change) in self.state.topology.replication_changes.clone() {
            if replication_reached(&self.state, &name, &change.goal) {
                let before = Keyspace::clone(self.state.schema.keyspace(&name).unwrap());
                self.put(Keyspace {
                    replication: change.goal,
                    ..before
                });
                self.topology().replication_changes.remove(&name);
            }
        }
    }

    /// Applies plans until one has no actions, and returns the actions of all.
    pub(crate) fn settle(&mut self) -> Vec<Action> {
        let mut actions = Vec::new();
        for _ in 0..500 {
            self.finish(|| true);
            self.finish_changes();
            let plan = self.plan();
            if plan.actions.is_empty() {
                return actions;
            }
            self.apply(&plan);
            actions.extend(plan.actions);
        }
        panic!("planning does not end: {:?}", self.plan());
    }
}

pub(crate) fn hosts(replicas: &[TabletReplica]) -> BTreeSet<HostId> {
    replicas.iter().map(|replica| replica.host).collect()
}
