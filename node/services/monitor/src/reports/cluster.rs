//! Asks every node for a report. One that does not respond is listed with the reason.

use std::cell::Cell;
use std::net::IpAddr;
use std::time::Duration;

use cql_types::HostId;
use futures_util::future::join_all;
use node_api::reports::{LACKS_REPORT, Report, Selection};
use node_api::{Endpoint, Liveness, Membership};
use node_env::{ColdSort as _, Deadline};
use node_rpc::{CallError, Peer, Peers, verb};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use crate::context::MonitorContext;
use crate::report_errors::is_older_release;

const TIMEOUT: Duration = Duration::from_secs(2);

/// The reports in one response may have this many bytes together.
const BYTES_MAX: usize = 16 << 20;

#[derive(Serialize)]
pub(super) struct NodeReport {
    pub(super) host_id: String,
    pub(super) address: IpAddr,
    data_center: String,
    rack: String,
    state: &'static str,
    pub(super) up: bool,
    pub(super) report: Option<Box<RawValue>>,
    error: Option<String>,
}

#[derive(Debug, thiserror::Error)]
enum NoReport {
    #[error("the node is down")]
    Down,
    #[error("the node did not respond within {TIMEOUT:?}")]
    Timeout,
    #[error("{LACKS_REPORT}")]
    OlderRelease,
    #[error("the reports exceed {BYTES_MAX} bytes; narrow the request")]
    TooLarge,
    #[error(transparent)]
    Call(CallError),
    #[error("malformed report: {0}")]
    Malformed(#[from] serde_json::Error),
}

/// By data center and address.
pub(super) async fn gather(
    node: &MonitorContext,
    peers: &Peers,
    mut endpoints: Vec<Endpoint>,
    request: (Report, &Selection),
    local: impl Future<Output = Value>,
) -> Vec<NodeReport> {
    endpoints.cold_sort_by(|one, other| {
        (&one.data_center, one.address).cmp(&(&other.data_center, other.address))
    });
    let (own, deadline) = (
        node.published.load().local.clone(),
        Deadline::after(TIMEOUT),
    );
    let (body, local, bytes_left) = (
        json!(request).to_string(),
        Cell::new(Some(Box::pin(local))),
        Cell::new(BYTES_MAX),
    );
    let fetch = async |endpoint: &Endpoint| {
        let host_id = endpoint.host_id.parse().ok().map(HostId);
        if host_id == Some(own.host_id)
            && let Some(local) = local.take()
        {
            return Ok(to_raw_value(
                &deadline.run(local).await.map_err(|_| NoReport::Timeout)?,
            )?);
        }
        if endpoint.liveness == Liveness::Down {
            return Err(NoReport::Down);
        }
        let peer = Peer {
            address: (endpoint.address, own.storage_port).into(),
            host_id,
        };
        let response = peers
            .call(peer, &verb::REPORT, body.as_bytes(), deadline)
            .await
            .map_err(|error| match error {
                _ if is_older_release(&error) => NoReport::OlderRelease,
                _ if deadline.has_passed() => NoReport::Timeout,
                error => NoReport::Call(error),
            })?;
        bytes_left.set(
            bytes_left
                .get()
                .checked_sub(response.len())
                .ok_or(NoReport::TooLarge)?,
        );
        Ok(serde_json::from_slice(&response)?)
    };
    let reports = join_all(endpoints.iter().map(fetch)).await;
    let nodes = endpoints
        .into_iter()
        .zip(reports)
        .map(|(endpoint, report)| NodeReport {
            host_id: endpoint.host_id,
            address: endpoint.address,
            data_center: endpoint.data_center,
            rack: endpoint.rack,
            state: match endpoint.membership {
                Membership::Joining => "joining",
                Membership::Normal => "normal",
                Membership::Leaving => "leaving",
                Membership::Excluded => "excluded",
            },
            up: endpoint.liveness == Liveness::Up,
            error: report.as_ref().err().map(ToString::to_string),
            report: report.ok(),
        });
    nodes.collect()
}

pub(super) fn to_json(node: &MonitorContext, nodes: &[NodeReport]) -> String {
    #[derive(Serialize)]
    struct Response<'r> {
        cluster_name: &'r str,
        local: String,
        leader: Option<String>,
        now: i64,
        requires_login: bool,
        nodes: &'r [NodeReport],
    }
    let (state, leader) = (node.published.load(), node.group0.leader().0);
    let response = Response {
        cluster_name: &state.local.cluster_name,
        local: state.local.host_id.0.to_string(),
        leader: (!leader.is_nil()).then(|| leader.to_string()),
        now: node.env.clock.request_time().millis(),
        requires_login: node.clients.policy.load().authentication.is_on(),
        nodes,
    };
    encode(&response)
}

pub(super) fn encode(response: &impl Serialize) -> String {
    serde_json::to_string(response)
        .unwrap_or_else(|error| unreachable!("failed to encode reports: {error}"))
}
