//! A backup has each transaction wholly or not at all, and clients notice only a short pause.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_mutation::{ColumnRef, RowRef};
use cql_types::Consistency::Quorum;
use cql_types::{Seconds, ShardId};
use node_backup_format::Root;
use node_env::files::Crash;
use node_env::injection::Action;
use node_env::{InjectedBugs, SimClock};
use node_repository::SimStores;
use node_rpc::Peers;
use node_snapshot::{CutScope, CutStep, Names, Step, Take, call_node};
use tokio::time::{sleep, timeout};

use super::super::{NODES, cluster_with};
use super::{Cluster, schedule};
use crate::machine::run;

const SECOND: Duration = Duration::from_secs(1);
const RESOLVE: &str = "transaction_before_resolve";

async fn start(factor: u8, bugs: InjectedBugs) -> Cluster {
    let stores = SimStores::new(1, Arc::new(SimClock::follow_tokio(SimClock::START_MICROS)));
    let keyspace = format!(
        "CREATE KEYSPACE s WITH replication = {{'class': 'NetworkTopologyStrategy', 'datacenter1': {factor}}} AND tablets = {{'initial': 4}} AND consistency = 'global'"
    );
    let definitions = [
        &keyspace,
        "CREATE TABLE s.t (p int PRIMARY KEY, v int, later int)",
    ];
    let (network, members) = cluster_with(NODES, 1, &definitions, |number, machine| {
        machine.engine = [EngineKind::Sstable, EngineKind::Memory][usize::from(number == 3)];
        machine.bugs = bugs;
        machine.options.backup_stores = Some(Arc::new(stores.client()));
    })
    .await;
    Cluster {
        _network: network,
        members,
        stores,
    }
}

/// Writes the values from `4 * number` on: three in a transaction, and the fourth after it.
async fn write(cluster: &Cluster, number: i32) {
    let (member, first) = (&cluster.members[0], 4 * number);
    let inserts =
        (first..first + 3).map(|key| format!("INSERT INTO s.t (p, v) VALUES ({key}, {key}); "));
    let statement = format!(
        "BEGIN TRANSACTION {} COMMIT TRANSACTION",
        String::from_iter(inserts)
    );
    member.request(Quorum, &statement).await.unwrap();
    let later = format!("UPDATE s.t SET later = {} WHERE p = {first}", first + 3);
    member.request(Quorum, &later).await.unwrap();
}

async fn saved_values(cluster: &Cluster, root: &Root) -> BTreeSet<i32> {
    let values = RefCell::new(BTreeSet::new());
    let add = |row: RowRef<'_>| {
        for (_, column) in row.cells() {
            if let ColumnRef::Simple(cell) = column {
                let value = cell.live_value(Seconds::MIN).unwrap();
                values
                    .borrow_mut()
                    .insert(i32::from_be_bytes(value.try_into().unwrap()));
            }
        }
        None
    };
    for chunk in cluster.chunks(root).await.into_iter().flatten() {
        let rows = chunk.decode().unwrap();
        let _none = rows.rows.filter_map(&add);
        for (_, row) in rows.mutations.iter().flat_map(|one| &one.update.rows) {
            add(row.as_ref());
        }
    }
    values.into_inner()
}

/// Whether a backup under load has only whole transactions, although node 2 resolves late, flushes often, and is slow to take its snapshot.
async fn saves_whole_transactions(cluster: &Cluster) -> bool {
    let (next, slow) = (Cell::new(1), &cluster.members[1]);
    slow.inject(RESOLVE, Action::Delay(SECOND / 10));
    slow.inject("snapshot_before_write", Action::Delay(3 * SECOND));
    write(cluster, 0).await;
    let client = async || loop {
        let written = timeout(SECOND * 3 / 2, write(cluster, next.replace(next.get() + 1)));
        written.await.unwrap();
        sleep(SECOND / 25).await;
    };
    let flushes = async {
        loop {
            for shard in &slow.node.shards {
                shard.replica.store().flush().await.unwrap();
            }
            sleep(SECOND / 2).await;
        }
    };
    let root = tokio::select! {
        biased;
        root = cluster.first_backup(schedule()) => root,
        () = client() => unreachable!(),
        () = client() => unreachable!(),
        () = flushes => unreachable!(),
    };
    assert!(
        !root.warnings.concat().contains("transactions"),
        "{:?}",
        root.warnings
    );
    let values = saved_values(cluster, &root).await;
    assert!(values.contains(&3));
    values
        .iter()
        .all(|value| (0..3).all(|part| values.contains(&(value / 4 * 4 + part))))
}

#[test]
fn a_backup_has_each_transaction_wholly_or_not_at_all() {
    let bug = InjectedBugs::only(node_snapshot::bugs::BackupWithoutDraining);
    for (factor, bugs) in [(1, InjectedBugs::NONE), (3, InjectedBugs::NONE), (1, bug)] {
        let is_whole = run(1, async {
            saves_whole_transactions(&start(factor, bugs).await).await
        });
        assert_eq!(is_whole, !bugs.any(), "factor {factor}");
    }
}

#[test]
fn a_node_that_is_down_does_not_split_transactions() {
    run(1, async {
        let mut cluster = start(3, InjectedBugs::NONE).await;
        let mut last = cluster.members.pop().unwrap();
        last.machine.crash(Some(last.node), Crash::Process, 1).await;
        sleep(10 * SECOND).await;
        assert!(saves_whole_transactions(&cluster).await);
    });
}

#[test]
fn a_blocked_transaction_gives_the_backup_a_warning() {
    run(1, async {
        let cluster = start(3, InjectedBugs::NONE).await;
        cluster
            .members
            .iter()
            .for_each(|member| member.inject(RESOLVE, Action::Fail));
        timeout(SECOND, write(&cluster, 0)).await.unwrap_err();
        let warnings = cluster.first_backup(schedule()).await.warnings.concat();
        assert!(
            warnings.contains("in part, because a tablet of s.t"),
            "{warnings}"
        );
    });
}

#[test]
fn the_pause_of_a_backup_that_dies_ends_by_itself() {
    run(1, async {
        let cluster = start(3, InjectedBugs::NONE).await;
        write(&cluster, 0).await;
        let node = &cluster.members[0].node.shared;
        let step = Step::Cut(CutStep::Begin(CutScope {
            tag: "dies".to_owned(),
            names: Names::default(),
            hosts: (0..3).map(|index| cluster.host(index)).collect(),
        }));
        cluster.members[2].inject("backup_before_step", Action::Delay(SECOND / 10));
        let peers = Peers::new(node.endpoint.clone(), ShardId(0));
        let cut = call_node::<bool>(node.backups(), &peers, cluster.host(0), step, 60);
        timeout(SECOND / 4, cut).await.unwrap_err();
        let retries = node.strong.counters().transaction_retries.get();
        timeout(SECOND * 3 / 2, write(&cluster, 1)).await.unwrap();
        assert!(node.strong.counters().transaction_retries.get() > retries);
    });
}

#[test]
fn a_snapshot_that_fails_holds_no_flush_and_fails_the_verification() {
    run(1, async {
        let cluster = start(3, InjectedBugs::NONE).await;
        write(&cluster, 0).await;
        let (member, host) = (&cluster.members[0], cluster.host(0));
        let service = member.node.shared.backups();
        let peers = Peers::new(member.node.shared.endpoint.clone(), ShardId(0));
        let (tag, names) = ("fails".to_owned(), Names::default());
        let scope = CutScope {
            tag: tag.clone(),
            names: names.clone(),
            hosts: vec![host],
        };
        let begin = Step::Cut(CutStep::Begin(scope.clone()));
        assert!(
            call_node::<bool>(service, &peers, host, begin, 60)
                .await
                .unwrap()
        );
        write(&cluster, 1).await;
        let flush = async || {
            for shard in &member.node.shards {
                shard.replica.store().flush().await.unwrap();
            }
        };
        timeout(2 * SECOND, flush()).await.unwrap_err();
        member.inject("snapshot_before_write", Action::Fail);
        let take = Take {
            tag,
            names,
            ttl: 0,
            skip_flush: false,
        };
        assert!(service.take(take, false).await.is_err());
        timeout(2 * SECOND, flush()).await.unwrap();
        let verify = Step::Cut(CutStep::Verify(scope));
        let warning: Option<String> = call_node(service, &peers, host, verify, 60).await.unwrap();
        assert!(warning.unwrap().contains("node 127.0.0.1"));
    });
}
