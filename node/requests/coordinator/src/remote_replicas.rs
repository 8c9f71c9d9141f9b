//! Calls from one shard to a single replica: one function for each verb. A call to this node skips the network.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{Mutation, ReadCommand, ReadResult, ReplicaRows, RowRead};
use cql_schema::Table;
use cql_types::HostId;
use futures_util::future::try_join_all;
use node_cluster::{ClusterFeature, ClusterState};
use node_env::{Deadline, Reader};
use node_replica::messages::level;
use node_replica::messages::read;
use node_replica::messages::response::{decode_read, decode_write};
use node_replica::messages::row_digest;
use node_replica::messages::traced;
use node_replica::messages::update;
use node_replica::messages::write::WriteRequest;
use node_replica::truncation::request_truncation;
use node_replica::{
    Fallback, Fence, LocalShards, MessageError, ReadCause, ReadError, ReadMode, RequestContext,
    ShardView, Trace, TracedCall, Update, Updated, WriteCause, WriteError,
};
use node_rpc::{CallError, Peer, Peers, RemoteError, ResponseCallback, SendError, Verb, verb};

use crate::counters::CoordinatorCounters;

/// About so many bytes of a [`FencedWriter`] are in flight at a time: a replica accepts only so much that it has not acknowledged.
const WINDOW_BYTES: usize = 4 << 20;

/// Enough for most requests of `row_digest`.
const ROW_REQUEST_BYTES: usize = 96;

/// Who gets the response to a request that has no future.
pub(crate) struct ResponseTarget {
    pub(crate) callback: Weak<dyn ResponseCallback>,
    pub(crate) tag: usize,
}

/// One shard's client of the other nodes.
pub(crate) struct RemoteReplicas {
    local: Rc<LocalShards>,
    peers: Rc<Peers>,
    /// The nodes that the failure detector has marked down.
    down: RefCell<Reader<BTreeSet<HostId>>>,
    counters: Arc<CoordinatorCounters>,
    /// The traced writes that wait for their callback, which comes by their deadline.
    traced_writes: RefCell<BTreeMap<(usize, Option<HostId>), TracedCall>>,
    /// The buffer in which a request of `row_digest` is encoded.
    row_request: RefCell<Vec<u8>>,
}

impl RemoteReplicas {
    pub(crate) fn new(
        local: Rc<LocalShards>,
        peers: Rc<Peers>,
        down: Reader<BTreeSet<HostId>>,
        counters: Arc<CoordinatorCounters>,
    ) -> Self {
        Self {
            local,
            peers,
            down: RefCell::new(down),
            counters,
            traced_writes: RefCell::default(),
            row_request: RefCell::default(),
        }
    }

    /// Whether a node is neither marked down nor excluded in `state`.
    pub(crate) fn is_up(&self, state: &ClusterState, host: HostId) -> bool {
        state.topology.is_up(host, self.down.borrow_mut().load())
    }

    /// Whether the failure detector misses one of these nodes.
    #[inline]
    pub(crate) fn is_any_marked_down(&self, mut hosts: impl Iterator<Item = HostId>) -> bool {
        let mut down = self.down.borrow_mut();
        let down = down.load();
        !down.is_empty() && hosts.any(|host| down.contains(&host))
    }

    /// Whether the failure detector misses a node. It does not miss one that has left.
    pub(crate) fn is_marked_down(&self, host: HostId) -> bool {
        self.down.borrow_mut().load().contains(&host)
    }

    /// A number that changes whenever the nodes that are marked down do.
    #[inline]
    pub(crate) fn down_version(&self) -> u64 {
        let mut down = self.down.borrow_mut();
        down.load();
        down.version()
    }

    /// See [`Peers::request_max`].
    pub(crate) fn request_max(&self) -> usize {
        self.peers.request_max()
    }

    /// Follows the nodes that are marked down.
    pub(crate) fn watch_down(&self) -> Reader<BTreeSet<HostId>> {
        self.down.borrow().clone()
    }

    /// Calls a node at the address that it has now; the call does not hold the state.
    pub(crate) fn call<'c>(
        &'c self,

        host: HostId,
        verb: &'static Verb,
        request: &'c [u8],
        deadline: Deadline,
    ) -> impl Future<Output = Result<Bytes, CallError>> + use<'c> {
        let state = &self.local.state();
        debug_assert!(
            verb_supported(state, verb),
            "verb `{}` is not supported by all nodes",
            verb.name
        );
        let peer = peer(state, host);
        // `aggregate` brings its steps itself, since a request that is wrapped cannot be cancelled.
        let unwrapped = [verb::AWAIT_SCHEMA.number, verb::AGGREGATE.number];
        let trace = self
            .trace(state)
            .filter(|_| !unwrapped.contains(&verb.number));
        async move {
            let peer = peer.ok_or(CallError::NotSent(SendError::UnknownAddress))?;
            match trace {
                None => {
                    let named = self.with_level(verb, request);
                    let request = named.as_deref().unwrap_or(request);
                    self.peers.call(peer, verb, request, deadline).await
                }
                Some(trace) => {
                    Box::pin(self.call_traced(trace, peer, verb, request, deadline)).await
                }
            }
        }
    }

    async fn call_traced(
        &self,
        trace: Trace,
        peer: Peer,
        verb: &Verb,
        request: &[u8],
        deadline: Deadline,
    ) -> Result<Bytes, CallError> {
        let call = TracedCall::begin(trace, peer, verb, request.len());
        let request = traced::encode(verb, request);
        let request = self.with_level(&verb::TRACED, &request).unwrap_or(request);
        call.finish(
            self.peers
                .call(peer, &verb::TRACED, &request, deadline)
                .await,
        )
    }

    /// The request behind the service level that is being polled, if there is one and other nodes understand it.
    #[inline]
    fn with_level(&self, verb: &Verb, request: &[u8]) -> Option<Vec<u8>> {
        let share = self.local.level_for_peers()?;
        level::encode(&share, verb, request)
    }

    /// The trace of the current request, if it has one and other nodes can add to it.
    #[inline]
    fn trace(&self, state: &ClusterState) -> Option<Trace> {
        let trace = self.local.tracer().current();
        trace.filter(|_| verb_supported(state, &verb::TRACED))
    }

    /// Sends a write without a future, if the connection can take it now. `callback` gets the
    /// response under `tag`, and must pass it to [`RemoteReplicas::write_response`].
    pub(crate) fn try_send_write(
        &self,
        state: &ClusterState,
        peer: Peer,
        request: &WriteRequest,
        deadline: Deadline,
        callback: Weak<dyn ResponseCallback>,
        tag: usize,
    ) -> bool {
        let request = request.as_bytes();
        let Some(trace) = self.trace(state) else {
            let named = self.with_level(&verb::WRITE, request);
            let request = named.as_deref().unwrap_or(request);
            return self
                .peers
                .try_send(peer, &verb::WRITE, request, deadline, callback, tag);
        };
        let wrapped = traced::encode(&verb::WRITE, request);
        let wrapped = self.with_level(&verb::TRACED, &wrapped).unwrap_or(wrapped);
        let is_sent = self
            .peers
            .try_send(peer, &verb::TRACED, &wrapped, deadline, callback, tag);
        if is_sent {
            let call = TracedCall::begin(trace, peer, &verb::WRITE, request.len());
            self.traced_writes
                .borrow_mut()
                .insert((tag, peer.host_id), call);
        }
        is_sent
    }

    /// The result of a write that [`RemoteReplicas::try_send_write`] has sent under `tag`.
    #[inline]
    pub(crate) fn write_response(
        &self,
        tag: usize,
        host: HostId,
        response: Result<Bytes, CallError>,
    ) -> Result<(), WriteError> {
        let traced = self.traced_writes.borrow_mut().remove(&(tag, Some(host)));
        match traced {
            None => write_result(host, response),
            Some(call) => write_result(host, call.finish(response)),
        }
    }

    /// Writes to a replica on another node.
    pub(crate) async fn write_remote(
        &self,
        host: HostId,
        request: &WriteRequest,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let response = self.call(host, &verb::WRITE, request.as_bytes(), deadline);
        write_result(host, response.await)
    }

    /// Has one replica, which may be this node, read and write a partition.
    pub(crate) async fn update(
        &self,
        host: HostId,
        call: &UpdateCall,
    ) -> Result<Updated, WriteError> {
        let UpdateCall {
            update,
            fence,
            deadline,
            encoded,
        } = call;
        if host == self.local.state().local.host_id {
            return self.local.update(update, *deadline).await;
        }
        let (verb, request) = encoded.get_or_init(|| update::encode(update, *fence));
        let response = self
            .call(host, verb, request, *deadline)
            .await
            .map_err(|error| write_call_error(host, error))?;
        update::decode_response(&response, &update.operation)
    }

    /// For writes to one replica, which may be this node, without a consistency level or hints.
    pub(crate) fn writer(
        &self,
        host: HostId,
        fence: Fence,
        deadline: Deadline,
    ) -> FencedWriter<'_> {
        FencedWriter {
            remote: self,
            host,
            fence,
            deadline,
        }
    }

    /// The live rows of one replica, which may be this node.
    pub(crate) async fn read_rows(
        &self,
        host: HostId,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
        context: RequestContext,
    ) -> Result<ReadResult, ReadError> {
        if host == self.local.state().local.host_id {
            return self
                .local
                .read_local(table, command, mode, context.deadline)
                .await;
        }
        let decode = |content: &Bytes| Ok(ReadResult::decode_response(content, command)?);
        self.call_read(host, &verb::READ, command, context, decode)
            .await
    }

    /// The digest of another node. This one is always read for rows.
    pub(crate) async fn read_digest(
        &self,
        host: HostId,
        command: &ReadCommand,
        context: RequestContext,
    ) -> Result<u128, ReadError> {
        let decode = |content: &Bytes| read::decode_digest(content);
        self.call_read(host, &verb::DIGEST, command, context, decode)
            .await
    }

    /// The digest of one row of another node, which is that of [`ReadResult::row_digest`].
    pub(crate) async fn read_row_digest(
        &self,
        host: HostId,
        row: &RowRead,
        context: RequestContext,
    ) -> Result<u128, ReadError> {
        let mut request = Vec::with_capacity(ROW_REQUEST_BYTES);
        encode_row_digest(&self.local.state(), row, context.version, &mut request);
        let response = self.call(host, &verb::ROW_DIGEST, &request, context.deadline);
        self.digest_response(host, None, response.await)
    }

    /// Asks another node for the digest of a row, without a future. The target must pass the
    /// response and the returned call to [`RemoteReplicas::digest_response`].
    #[inline]
    pub(crate) fn try_send_row_digest(
        &self,
        state: &ShardView,
        host: HostId,
        row: &RowRead,
        context: RequestContext,
        target: ResponseTarget,
    ) -> Result<Option<Box<TracedCall>>, Fallback> {
        let request = &mut *self.row_request.borrow_mut();
        request.clear();
        encode_row_digest(state, row, context.version, request);
        self.try_send_to(
            state,
            host,
            &verb::ROW_DIGEST,
            request,
            context.deadline,
            target,
        )
    }

    /// Asks another node for a row, without a future. The target must pass the response and the
    /// returned call to [`RemoteReplicas::row_response`].
    pub(crate) fn try_send_read(
        &self,
        state: &ShardView,
        host: HostId,
        command: &ReadCommand,
        context: RequestContext,
        target: ResponseTarget,
    ) -> Result<Option<Box<TracedCall>>, Fallback> {
        let request = encode_read(state, command, context.version);
        self.try_send_to(state, host, &verb::READ, &request, context.deadline, target)
    }

    /// Sends a request if the connection can take it now. Returns its call if it is traced.
    #[inline]
    fn try_send_to(
        &self,
        state: &ClusterState,
        host: HostId,
        verb: &Verb,
        request: &[u8],
        deadline: Deadline,
        ResponseTarget { callback, tag }: ResponseTarget,
    ) -> Result<Option<Box<TracedCall>>, Fallback> {
        let (peers, not_sent) = (&self.peers, Fallback::ConnectionNotReady);
        let peer = peer(state, host).ok_or(not_sent)?;
        let Some(trace) = self.trace(state) else {
            let named = self.with_level(verb, request);
            let request = named.as_deref().unwrap_or(request);
            let is_sent = peers.try_send(peer, verb, request, deadline, callback, tag);
            return is_sent.then_some(None).ok_or(not_sent);
        };
        let wrapped = traced::encode(verb, request);
        let wrapped = self.with_level(&verb::TRACED, &wrapped).unwrap_or(wrapped);
        if !peers.try_send(peer, &verb::TRACED, &wrapped, deadline, callback, tag) {
            return Err(not_sent);
        }
        let call = TracedCall::begin(trace, peer, verb, request.len());
        Ok(Some(Box::new(call)))
    }

    /// The digest in the response to `row_digest`.
    #[inline]
    pub(crate) fn digest_response(
        &self,
        host: HostId,
        traced: Option<Box<TracedCall>>,
        response: Result<Bytes, CallError>,
    ) -> Result<u128, ReadError> {
        let response = unwrap_traced(traced, response);
        self.decode_response(host, response, |content| read::decode_digest(content))
    }

    /// The rows in the response to [`RemoteReplicas::try_send_read`].
    pub(crate) fn row_response(
        &self,
        host: HostId,
        traced: Option<Box<TracedCall>>,
        row: &RowRead,
        response: Result<Bytes, CallError>,
    ) -> Result<ReadResult, ReadError> {
        let response = unwrap_traced(traced, response);
        self.decode_response(host, response, |content| Ok(row.decode_response(content)?))
    }

    /// The rows and tombstones of one replica, which may be this node.
    pub(crate) async fn read_mutations(
        &self,
        host: HostId,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
        context: RequestContext,
    ) -> Result<ReplicaRows, ReadError> {
        if host == self.local.state().local.host_id {
            return self
                .local
                .read_mutations(table, command, mode, context.deadline)
                .await;
        }
        let decode = |content: &Bytes| Ok(ReplicaRows::decode(content, command, table)?);
        self.call_read(host, &verb::MUTATION_READ, command, context, decode)
            .await
    }

    async fn call_read<T>(
        &self,
        host: HostId,
        verb: &'static Verb,
        command: &ReadCommand,
        context: RequestContext,
        decode: impl FnOnce(&Bytes) -> Result<T, MessageError>,
    ) -> Result<T, ReadError> {
        let request = encode_read(&self.local.state(), command, context.version);
        let response = self.call(host, verb, &request, context.deadline).await;
        self.decode_response(host, response, decode)
    }

    fn decode_response<T>(
        &self,
        host: HostId,
        response: Result<Bytes, CallError>,
        decode: impl FnOnce(&Bytes) -> Result<T, MessageError>,
    ) -> Result<T, ReadError> {
        let response = response.map_err(|error| read_call_error(host, error))?;
        decode(&decode_read(&response)?)
            .inspect_err(|_| self.counters.bad_responses.add(1))
            .map_err(|error| ReadError::Failed(ReadCause::BadResponse(host, Box::new(error))))
    }
}

/// An update for several replicas, which is encoded once.
pub(crate) struct UpdateCall {
    update: Arc<Update>,
    fence: Fence,
    deadline: Deadline,
    encoded: OnceCell<(&'static Verb, Vec<u8>)>,
}

impl UpdateCall {
    pub(crate) fn new(update: Arc<Update>, fence: Fence, deadline: Deadline) -> Self {
        Self {
            update,
            fence,
            deadline,
            encoded: OnceCell::new(),
        }
    }

    pub(crate) fn update(&self) -> &Update {
        &self.update
    }
}

/// Writes to one replica under one fence and deadline.
#[derive(Clone, Copy)]
pub(crate) struct FencedWriter<'r> {
    remote: &'r RemoteReplicas,
    host: HostId,
    fence: Fence,
    deadline: Deadline,
}

impl FencedWriter<'_> {
    /// Writes mutations in one request.
    pub(crate) async fn write(self, mutations: Vec<Mutation>) -> Result<(), WriteError> {
        let Self {
            remote,
            host,
            fence,
            deadline,
        } = self;
        if host == remote.local.state().local.host_id {
            return remote
                .local
                .write_local(mutations, fence.into(), deadline)
                .await;
        }
        remote
            .write_remote(host, &WriteRequest::new(fence, &mutations), deadline)
            .await
    }

    /// Writes each mutation in a request of its own, [`WINDOW_BYTES`] at a time.
    pub(crate) async fn write_each(self, mutations: Vec<Mutation>) -> Result<(), WriteError> {
        let (mut window, mut bytes) = (Vec::new(), 0);
        for mutation in mutations {
            let more = mutation.encoded_len();
            if bytes + more > WINDOW_BYTES {
                try_join_all(std::mem::take(&mut window)).await?;
                bytes = 0;
            }
            bytes += more;
            window.push(self.write(vec![mutation]));
        }
        try_join_all(window).await.map(drop)
    }
}

fn encode_read(state: &ShardView, command: &ReadCommand, version: i64) -> Vec<u8> {
    read::encode(
        state.may_migrate().then_some(version),
        request_truncation(state, [command.table]),
        command,
        |feature| state.feature_enabled(feature),
    )
}

#[inline]
fn encode_row_digest(state: &ShardView, row: &RowRead, version: i64, out: &mut Vec<u8>) {
    let version = state.may_migrate().then_some(version);
    row_digest::encode(version, request_truncation(state, [row.table]), row, out);
}

/// The response to the verb that a call has wrapped, if it is traced.
#[inline]
fn unwrap_traced(
    traced: Option<Box<TracedCall>>,
    response: Result<Bytes, CallError>,
) -> Result<Bytes, CallError> {
    match traced {
        None => response,
        Some(call) => call.finish(response),
    }
}

/// Whether every node understands `row_digest`, and `digest` for the reads that it cannot serve.
#[inline]
pub(crate) fn supports_row_digests(state: &ShardView) -> bool {
    state.feature_enabled(ClusterFeature::RowDigests)
        && state.feature_enabled(ClusterFeature::DigestReads)
}

/// The result of a write that was sent to a node.
pub(crate) fn write_result(
    host: HostId,
    response: Result<Bytes, CallError>,
) -> Result<(), WriteError> {
    decode_write(&response.map_err(|error| write_call_error(host, error))?)
}

fn write_call_error(host: HostId, error: CallError) -> WriteError {
    let kind = match &error {
        CallError::NotSent(_) | CallError::Remote(RemoteError::Overloaded) => {
            WriteError::Unreachable
        }
        CallError::TooLarge(_) => WriteError::TooLarge,
        error if error.may_have_executed() => WriteError::Unknown,
        _ => WriteError::Failed,
    };
    kind(WriteCause::Call(host, Box::new(error)))
}

fn read_call_error(host: HostId, error: CallError) -> ReadError {
    match error {
        CallError::Remote(RemoteError::TooLarge(size)) => {
            ReadError::Rejected(ReadCause::ResponseTooLarge(host, size))
        }
        CallError::TooLarge(size) => ReadError::Rejected(ReadCause::RequestTooLarge(host, size)),
        // A replica that was not reached has not failed: drivers retry after a timeout, and not after a failure.
        error => ReadError::Timeout(ReadCause::Call(host, Box::new(error))),
    }
}

/// Whether every node understands a verb; during an upgrade some may not.
pub(crate) fn verb_supported(state: &ClusterState, verb: &Verb) -> bool {
    verb.feature
        .is_none_or(|name| state.topology.features.contains(name))
}

/// Where a node is reached, if the state has its addresses.
pub(crate) fn peer(state: &ClusterState, host: HostId) -> Option<Peer> {
    let addresses = state.topology.nodes.get(&host)?.addresses?;
    Some(Peer {
        address: (addresses.internal, state.local.storage_port).into(),
        host_id: Some(host),
    })
}

/// The addresses by which clients know some nodes in errors.
pub(crate) fn addresses(
    state: &ClusterState,
    hosts: impl Iterator<Item = HostId>,
) -> Box<[IpAddr]> {
    hosts
        .filter_map(|host| Some(peer(state, host)?.address.ip()))
        .collect()
}
