//! Only the steps of a restore give a table a marker, and a user's comment is text.

use cql_types::Consistency::One;
use cql_types::ShardId;
use node_rpc::Peers;
use node_snapshot::{
    Id, LimitedRequest, Limits, Message, Request, RestoreMarker, Step, StepError, route,
};

use super::super::Member;
use super::availability::{monitor, serve};
use super::{Cluster, TABLE};
use crate::machine::run;

/// Gives `k.t` a marker, as `messina restore` does.
pub(super) async fn mark_restoring(member: &Member, id: Id) {
    set_comment(member, &RestoreMarker { id, done: 0 }.to_string(), true)
        .await
        .unwrap();
}

/// The command of release 0.5 awaits no rebuilds.
pub(super) async fn set_comment(
    member: &Member,
    comment: &str,
    awaits_rebuilds: bool,
) -> Result<Vec<String>, StepError> {
    let request = Request {
        hosts: Vec::new(),
        step: Step::Execute {
            statement: format!("ALTER TABLE k.t WITH comment = '{comment}'"),
            column_order: Vec::new(),
            unique_indexes: Vec::new(),
            awaits_rebuilds,
        },
    };
    let shared = &member.node.shared;
    let peers = Peers::new(shared.endpoint.clone(), ShardId(0));
    let response = route(shared.backups(), &peers, request.encode()).await;
    let response = Message::<Result<Vec<String>, StepError>>::decode(response).unwrap();
    response.value
}

/// Asks whether `k.t` has data, as a restore does before its first change.
pub(super) async fn has_data(member: &Member, awaits_rebuilds: bool) -> Result<bool, StepError> {
    let table = member.state().schema.table("k", "t").unwrap().id;
    let request = LimitedRequest {
        hosts: Vec::new(),
        step: Step::HasData(table.0.into()),
        limits: Limits {
            awaits_rebuilds,
            ..Limits::default()
        },
    };
    let shared = &member.node.shared;
    let peers = Peers::new(shared.endpoint.clone(), ShardId(0));
    let response = route(shared.backups(), &peers, request.encode(&[])).await;
    let response = Message::<Result<bool, StepError>>::decode(response).unwrap();
    response.value
}

#[test]
fn no_statement_of_a_user_begins_a_restore() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        serve(&cluster).await;
        let (node, id) = (cluster.node(1), Id(1));
        let marker = RestoreMarker { id, done: 0 };
        for statement in [
            format!("CREATE TABLE k.a (p int PRIMARY KEY) WITH comment = '{marker}'"),
            "CREATE TABLE k.b LIKE k.a".to_owned(),
            format!("ALTER TABLE k.t WITH comment = '{marker}'"),
            format!("COMMENT ON TABLE k.t IS 'and {marker}'"),
            "ALTER TABLE k.t WITH gc_grace_seconds = 7".to_owned(),
            format!(
                "CREATE MATERIALIZED VIEW k.m AS SELECT * FROM k.t WHERE p IS NOT NULL AND v IS NOT NULL
                 PRIMARY KEY (v, p) WITH comment = '{marker}'"
            ),
        ] {
            node.run(One, &statement).await;
            assert!(monitor(node).restore_tasks().is_empty(), "{statement}");
        }

        mark_restoring(node, id).await;
        node.run(One, "CREATE TABLE k.c LIKE k.t").await;
        let state = node.state();
        let [model, copy] = ["t", "c"].map(|name| state.schema.table("k", name).unwrap());
        assert_eq!(state.restore_of(model), Some(marker));
        assert_eq!((state.restore_of(copy), &*copy.options.comment), (None, ""));
    });
}

#[test]
fn a_late_record_of_progress_begins_no_abandoned_restore_again() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        serve(&cluster).await;
        let (node, id) = (cluster.node(1), Id(1));
        mark_restoring(node, id).await;
        node.run(One, "ALTER TABLE k.t WITH comment = ''").await;
        let progress = RestoreMarker { id, done: 3 }.to_string();
        let error = set_comment(node, &progress, true).await.unwrap_err();
        assert!(error.to_string().contains("ends its restore"), "{error}");
        let state = node.state();
        assert_eq!(
            state.restore_of(state.schema.table("k", "t").unwrap()),
            None
        );
    });
}
