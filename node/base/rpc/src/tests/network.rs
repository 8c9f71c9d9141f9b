//! Nodes that talk over the simulated network, and over TCP.

use std::cell::RefCell;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cql_types::ShardId;
use futures_util::future::join_all;
use node_env::injection::{Action, Parameters, Times};
use node_env::simulation::run;
use node_env::spawn::SimSpawnOptions;
use node_env::{Deadline, Env, Rng as _, SeededRng, SimMachine, Stopwatch, TaskGroup};
use node_tls::{Credentials, NodeTls};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;

use crate::client::CallResult;
use crate::error::{CallError, RemoteError, SendError};
use crate::frame::{FrameKind, Header};
use crate::handlers::{Handlers, Reply, echo};
use crate::handshake::Hello;
use crate::handshake::tests::hello;
use crate::network::{Listener, Network};
use crate::simulation::{SimLink, SimNetwork};
use crate::verb::{DIGEST, ECHO, READ, SHARD_ECHO, Verb};
use crate::{
    ConnectionOptions, Endpoint, Peer, Peers, ResponseCallback, ServerThreads, TcpNetwork,
};

/// The length of a body that nearly fills a window. Six of them reach the memory limit of a node.
const LONG: usize = 900_000;

/// A node that answers echoes: immediately on its control thread, later on its only shard.
struct Node {
    endpoint: Endpoint,
    peers: Peers,
    env: Env,
    hello: Hello,
    tasks: TaskGroup,
}

fn address(number: u8) -> IpAddr {
    Ipv4Addr::new(127, 0, 0, number).into()
}

impl Node {
    fn new(
        hello: Hello,
        options: ConnectionOptions,
        env: Env,
        network: Arc<dyn Network>,
        listener: Box<dyn Listener>,
    ) -> Self {
        let endpoint = Endpoint::new(hello.clone(), network, options, &env);
        let tasks = TaskGroup::new("node");
        let handlers = Handlers::default()
            .with(&ECHO, echo)
            .with(&READ, |_| {
                Reply::later(async {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                    Ok(vec![0_u8; LONG].into())
                })
            })
            .with(&SHARD_ECHO, |request| {
                Reply::later(async move {
                    let timeout = request.body.first().copied().unwrap_or(0);
                    tokio::time::sleep(Duration::from_millis(timeout.into())).await;
                    Ok(request.body)
                })
            });
        let (sender, mut accepted) = mpsc::channel(8);
        let threads = ServerThreads {
            control: sender.clone(),
            shards: vec![sender],
        };
        let listening = endpoint.clone();
        let received = async move { listening.listen(listener, threads).await };
        tasks.spawn("listener", received).unwrap();
        let (serving, handlers) = (endpoint.clone(), Rc::new(handlers));
        let connections = TaskGroup::new("connections");
        let served = async move {
            while let Some(incoming) = accepted.recv().await {
                let (endpoint, handlers) = (serving.clone(), Rc::clone(&handlers));
                let response = async move { endpoint.serve(incoming, handlers).await };
                connections.spawn("connection", response).unwrap();
            }
        };
        tasks.spawn("answers", served).unwrap();
        Self {
            peers: Peers::new(endpoint.clone(), ShardId(0)),
            endpoint,
            env,
            hello,
            tasks,
        }
    }

    fn simulated(network: &SimNetwork, hello: Hello) -> Self {
        Self::with(network, hello, ConnectionOptions::default())
    }

    fn with(network: &SimNetwork, hello: Hello, options: ConnectionOptions) -> Self {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let host = network.at(hello.address.ip());
        let listener = host.listen(hello.address.port());
        Self::new(hello, options, env, Arc::new(host), Box::new(listener))
    }

    fn peer(&self) -> Peer {
        Peer {
            address: self.hello.address,
            host_id: Some(self.hello.host_id),
        }
    }

    async fn call_echo(&self, peer: &Self, timeout: u64) -> Result<Bytes, CallError> {
        let deadline = Deadline::after(Duration::from_millis(timeout));
        self.peers.call(peer.peer(), &ECHO, b"hey", deadline).await
    }
}

fn two() -> (SimNetwork, Node, Node) {
    let network = SimNetwork::new(SeededRng::new(1));
    let nodes = [1, 2].map(|number| Node::simulated(&network, hello(number)));
    let [one, other] = nodes;
    (network, one, other)
}

#[test]
fn nodes_answer_each_other() {
    run(async {
        let (_, one, other) = two();
        assert_eq!(one.call_echo(&other, 1_000).await.unwrap(), "hey");
        assert_eq!(other.call_echo(&one, 1_000).await.unwrap(), "hey");
        let long = vec![0; 900_000];
        let deadline = Deadline::after(Duration::from_secs(9));
        let response = one
            .peers
            .call(other.peer(), &SHARD_ECHO, &long, deadline)
            .await;
        assert_eq!(response.unwrap(), long);
        assert_eq!(one.endpoint.counters().connections_opened.get(), 2);
        let too_long = vec![0; 2 << 20];
        let response = one
            .peers
            .call(other.peer(), &SHARD_ECHO, &too_long, deadline)
            .await;
        assert!(!response.unwrap_err().may_have_executed());
    });
}

#[test]
fn an_answer_that_takes_too_long_is_late_and_the_next_is_not() {
    run(async {
        let (_, one, other) = two();
        let soon = || Deadline::after(Duration::from_millis(100));
        let expired = one
            .peers
            .call(other.peer(), &SHARD_ECHO, &[200], soon())
            .await;
        assert!(expired.unwrap_err().may_have_executed());
        let response = one
            .peers
            .call(other.peer(), &SHARD_ECHO, &[20], soon())
            .await;
        assert_eq!(response.unwrap(), &[20][..]);
    });
}

/// Collects each response with its tag and the time that it took.
struct Responses {
    since: Stopwatch,
    received: RefCell<Vec<(usize, Duration, CallResult)>>,
}

impl ResponseCallback for Responses {
    fn on_response(&self, tag: usize, _: Peer, response: Result<Bytes, CallError>) {
        let response = (tag, self.since.elapsed(), response);
        self.received.borrow_mut().push(response);
    }
}

/// Sends requests in one poll, each with its timeout in milliseconds. Returns the number of
/// messages, and the time and response of each request.
async fn send_together(
    from: &Node,
    to: &Node,
    requests: &[(&Verb, &[u8], u64)],
) -> (u64, Vec<(Duration, CallResult)>) {
    let connected = from
        .peers
        .call(to.peer(), &SHARD_ECHO, &[], Deadline::never());
    connected.await.unwrap();
    let messages = || from.endpoint.counters().call_messages.get();
    let before = messages();
    let responses = Rc::new(Responses {
        since: Stopwatch::start(),
        received: RefCell::default(),
    });
    for (tag, (verb, body, timeout)) in requests.iter().enumerate() {
        let deadline = Deadline::after(Duration::from_millis(*timeout));
        let callback = Rc::<Responses>::downgrade(&responses);
        assert!(
            from.peers
                .try_send(to.peer(), verb, body, deadline, callback, tag)
        );
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    let mut received = responses.received.take();
    received.sort_by_key(|(tag, ..)| *tag);
    assert!(received.iter().map(|(tag, ..)| *tag).eq(0..requests.len()));
    let received = received.into_iter().map(|(_, at, response)| (at, response));
    (messages() - before, received.collect())
}

#[test]
fn requests_share_a_message_and_a_slow_one_delays_no_other() {
    run(async {
        let (_, one, other) = two();
        let requests: [(&Verb, &[u8], u64); 6] = [
            (&SHARD_ECHO, &[250], 150),
            (&DIGEST, &[], 150),
            (&SHARD_ECHO, &[80], 150),
            (&DIGEST, &[], 150),
            (&SHARD_ECHO, &[0, 1], 150),
            (&SHARD_ECHO, &[250], 1_000),
        ];
        let (messages, responses) = send_together(&one, &other, &requests).await;
        assert_eq!(messages, 3);
        assert_eq!(other.endpoint.counters().requests.get(), 1 + 6);
        assert_eq!(one.endpoint.counters().calls.get(), 1 + 6);
        assert_eq!(one.endpoint.counters().calls_failed.get(), 3);
        let millis = |index: usize| responses[index].0.as_millis();
        assert!((150..170).contains(&millis(0)), "{responses:?}");
        assert!(responses[0].1.as_ref().unwrap_err().may_have_executed());
        for index in [1, 3] {
            let error = responses[index].1.as_ref().unwrap_err();
            assert!(matches!(error, CallError::Remote(RemoteError::UnknownVerb)));
        }
        assert!(millis(4) < 80 && millis(2) < 150, "{responses:?}");
        for index in [2, 4, 5] {
            assert_eq!(responses[index].1.as_ref().unwrap()[..], *requests[index].1);
        }
    });
}

#[test]
fn a_message_is_bounded_in_requests_and_in_bytes() {
    run(async {
        let (_, one, other) = two();
        for (count, bytes, expected) in [(130, 1, 3), (9, 4_000, 3), (2, 5_000, 2)] {
            let body = vec![0; bytes];
            let requests = vec![(&SHARD_ECHO, &body[..], 1_000); count];
            let (messages, responses) = send_together(&one, &other, &requests).await;
            assert_eq!(messages, expected);
            for (_, response) in responses {
                assert_eq!(response.unwrap(), body);
            }
        }
    });
}

#[test]
fn an_injection_point_fails_one_request_of_a_message() {
    run(async {
        let (_, one, other) = two();
        // The first request opens the connection.
        let (point, third) = (SHARD_ECHO.receive_point.name, Times::Once { skip: 2 });
        let injections = &other.env.injections;
        injections
            .enable(point, Action::Fail, third, Parameters::new())
            .unwrap();
        let requests = [(&SHARD_ECHO, &[0_u8][..], 1_000); 3];
        let (messages, responses) = send_together(&one, &other, &requests).await;
        let failed = responses.iter().filter(|(_, response)| response.is_err());
        assert_eq!((messages, failed.count()), (1, 1));
    });
}

/// Returns how many of the calls a node has rejected for lack of memory. No other may have failed.
fn count_overloaded(responses: &[CallResult]) -> usize {
    let errors = responses.iter().filter_map(|one| one.as_ref().err());
    for error in errors.clone() {
        let is_overloaded = matches!(error, CallError::Remote(RemoteError::Overloaded));
        assert!(is_overloaded && !error.may_have_executed(), "{error}");
    }
    errors.count()
}

async fn call(from: &Node, to: &Node, verb: &'static Verb, body: &[u8]) -> CallResult {
    let deadline = Deadline::after(Duration::from_secs(5));
    from.peers.call(to.peer(), verb, body, deadline).await
}

#[test]
fn all_peers_share_a_memory_limit_that_spares_control_traffic_and_idle_connections() {
    run(async {
        let (network, server, late) = two();
        let clients = Vec::from_iter((3..15).map(|one| Node::simulated(&network, hello(one))));
        for client in &clients {
            call(client, &server, &SHARD_ECHO, &[]).await.unwrap();
        }
        // The first byte makes the handler wait for 250 ms.
        let long = vec![250; LONG];
        let flood = clients
            .iter()
            .map(|client| call(client, &server, &SHARD_ECHO, &long));
        let meanwhile = async {
            tokio::time::sleep(Duration::from_millis(100)).await;
            call(&late, &server, &ECHO, &long).await.unwrap();
            let short = vec![20; 40_000];
            let calls = (0..2).map(|_| call(&late, &server, &SHARD_ECHO, &short));
            assert_eq!(count_overloaded(&join_all(calls).await), 1);
        };
        let (responses, ()) = tokio::join!(join_all(flood), meanwhile);
        assert_eq!(count_overloaded(&responses), 6);
        assert_eq!(server.endpoint.counters().requests_rejected.get(), 7);

        // The memory is free again, and the rejections have broken no connection.
        for client in &clients {
            let response = call(client, &server, &SHARD_ECHO, &long).await;
            assert_eq!(response.unwrap(), long);
            assert_eq!(client.endpoint.counters().connections_opened.get(), 1);
        }
    });
}

#[test]
fn responses_that_wait_for_the_network_count_against_the_memory_limit() {
    run(async {
        let (_, one, other) = two();
        let responses = join_all((0..20).map(|_| call(&one, &other, &READ, &[]))).await;
        assert!((10..=14).contains(&count_overloaded(&responses)));
        assert_eq!(call(&one, &other, &READ, &[]).await.unwrap().len(), LONG);
    });
}

#[test]
fn stalled_peers_share_a_memory_limit_that_spares_healthy_ones_and_control_traffic() {
    run(async {
        let (network, one, healthy) = two();
        let stalled = Vec::from_iter((3..11).map(|one| Node::simulated(&network, hello(one))));
        for node in &stalled {
            call(&one, node, &SHARD_ECHO, &[]).await.unwrap();
            network.set_cut(address(1), node.hello.address.ip(), true);
        }
        // The 19 requests to a peer fit into its window.
        let (sender, body) = (&one, &vec![0; 50_000]);
        let flood = (0..19).flat_map(|millis| {
            stalled.iter().map(move |node| async move {
                tokio::time::sleep(Duration::from_millis(10 * millis)).await;
                call(sender, node, &SHARD_ECHO, body).await
            })
        });
        let held = || one.endpoint.inner.outbound_bytes.load(Ordering::Relaxed);
        let meanwhile = async {
            tokio::time::sleep(Duration::from_millis(300)).await;
            assert!((LONG..=1 << 20).contains(&held()), "{}", held());
            for verb in [&SHARD_ECHO, &ECHO] {
                call(&one, &healthy, verb, &vec![0; LONG]).await.unwrap();
            }
        };
        let (responses, ()) = tokio::join!(join_all(flood), meanwhile);
        let is_refused = |response: &CallResult| {
            matches!(response, Err(CallError::NotSent(SendError::OutOfMemory)))
        };
        assert!(responses.iter().any(is_refused));
        assert_eq!(held(), 0);
    });
}

#[test]
fn a_cut_is_noticed_and_healed() {
    run(async {
        let (network, one, other) = two();
        one.call_echo(&other, 1_000).await.unwrap();
        network.set_cut(address(1), address(2), true);
        let start = Deadline::after(Duration::ZERO).instant();
        let lost = one.call_echo(&other, 60_000).await.unwrap_err();
        assert!(matches!(lost, CallError::ConnectionLost(_)), "{lost}");
        assert!(
            start.elapsed() < Duration::from_secs(3),
            "{:?}",
            start.elapsed()
        );
        let unreached = one.call_echo(&other, 500).await.unwrap_err();
        assert!(!unreached.may_have_executed(), "{unreached}");
        network.set_cut(address(1), address(2), false);
        // The dial in flight waits in vain until it gives up; then the next call gets through.
        tokio::time::sleep(Duration::from_secs(6)).await;
        assert_eq!(one.call_echo(&other, 1_000).await.unwrap(), "hey");
    });
}

#[test]
fn one_way_is_not_enough() {
    run(async {
        let (network, one, other) = two();
        one.call_echo(&other, 1_000).await.unwrap();
        let cut = SimLink {
            is_cut: true,
            ..SimLink::default()
        };
        network.set_link(address(2), address(1), cut);
        let lost = one.call_echo(&other, 60_000).await.unwrap_err();
        assert!(
            lost.may_have_executed(),
            "it arrived, and only the answer did not"
        );
    });
}

#[test]
fn a_reset_fails_calls_under_way_and_the_next_connect_anew() {
    run(async {
        let (network, one, other) = two();
        let slow = Deadline::after(Duration::from_secs(5));
        let call = one.peers.call(other.peer(), &SHARD_ECHO, &[250], slow);
        let reset = async {
            tokio::time::sleep(Duration::from_millis(100)).await;
            network.reset(address(1), address(2));
        };
        let (lost, ()) = tokio::join!(call, reset);
        assert!(matches!(lost, Err(CallError::ConnectionLost(_))));
        assert_eq!(one.call_echo(&other, 1_000).await.unwrap(), "hey");
        // As an operator does it, from either side.
        for node in [&one, &other] {
            let call = one.peers.call(other.peer(), &SHARD_ECHO, &[250], slow);
            let cut = async {
                tokio::time::sleep(Duration::from_millis(100)).await;
                let far = if std::ptr::eq(node, &one) { 2 } else { 1 };
                node.endpoint.disconnect(address(far));
            };
            let (lost, ()) = tokio::join!(call, cut);
            assert!(matches!(lost, Err(CallError::ConnectionLost(_))));
            assert_eq!(one.call_echo(&other, 1_000).await.unwrap(), "hey");
        }
    });
}

#[test]
fn a_node_that_is_not_there_is_asked_again_soon() {
    run(async {
        let network = SimNetwork::new(SeededRng::new(1));
        let one = Node::simulated(&network, hello(1));
        let other = hello(2);
        let peer = Peer {
            address: other.address,
            host_id: None,
        };
        let call_echo = || {
            one.peers
                .call(peer, &ECHO, b"hey", Deadline::after(Duration::from_secs(9)))
        };
        for _ in 0..20 {
            let why = call_echo().await.unwrap_err();
            assert!(!why.may_have_executed());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let _other = Node::simulated(&network, other);
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(call_echo().await.unwrap(), "hey");
    });
}

#[test]
fn the_features_of_a_peer_are_those_of_its_running_process() {
    run(async {
        let network = SimNetwork::new(SeededRng::new(1));
        let one = Node::simulated(&network, hello(1));
        let soon = || Deadline::after(Duration::from_secs(1));
        for has_feature in [true, false] {
            let mut said = hello(2);
            said.features.extend(has_feature.then(|| "new".to_owned()));
            let other = Node::simulated(&network, said);
            let peer = other.peer();
            tokio::time::sleep(Duration::from_secs(1)).await;
            let features = one.peers.current_features(peer, soon()).await.unwrap();
            assert_eq!(features.contains("new"), has_feature);
            drop(other);
            tokio::time::sleep(Duration::from_secs(1)).await;
            one.peers.current_features(peer, soon()).await.unwrap_err();
        }
    });
}

#[test]
fn those_who_do_not_belong_together_are_told() {
    run(async {
        let network = SimNetwork::new(SeededRng::new(1));
        let one = Node::simulated(&network, hello(1));
        let untrusted = Hello {
            cluster_name: "prod".to_owned(),
            ..hello(2)
        };
        let untrusted = Node::simulated(&network, untrusted);
        let why = untrusted
            .call_echo(&one, 1_000)
            .await
            .unwrap_err()
            .to_string();
        assert!(why.contains("belongs to the cluster"), "{why}");
        assert_eq!(one.endpoint.counters().connections_rejected.get(), 1);
        // Another node has come to the address.
        let moved = Peer {
            host_id: Some(hello(3).host_id),
            ..one.peer()
        };
        let two = Node::simulated(&network, hello(4));
        let soon = Deadline::after(Duration::from_secs(1));
        let why = two.peers.call(moved, &ECHO, b"", soon).await.unwrap_err();
        assert!(why.to_string().contains("another node is at"), "{why}");
    });
}

#[test]
fn points_of_a_verb_disturb_it_at_both_ends() {
    run(async {
        let (_, one, other) = two();
        let enable = |node: &Node, name: &str, action| {
            let once = Times::Once { skip: 0 };
            let injections = &node.env.injections;
            injections
                .enable(name, action, once, Parameters::new())
                .unwrap();
        };
        enable(&one, ECHO.send_point.name, Action::Fail);
        assert!(
            !one.call_echo(&other, 1_000)
                .await
                .unwrap_err()
                .may_have_executed()
        );
        enable(&other, ECHO.receive_point.name, Action::Fail);
        let refused = one.call_echo(&other, 1_000).await.unwrap_err();
        assert!(
            matches!(refused, CallError::Remote(RemoteError::Rejected(_))),
            "{refused}"
        );
        enable(
            &other,
            ECHO.receive_point.name,
            Action::Delay(Duration::from_millis(300)),
        );
        assert!(
            one.call_echo(&other, 100)
                .await
                .unwrap_err()
                .may_have_executed()
        );
        assert_eq!(one.call_echo(&other, 1_000).await.unwrap(), "hey");
    });
}

#[test]
fn whatever_comes_to_the_port_does_no_harm() {
    run(async {
        let (network, one, other) = two();
        let host = network.at(address(9));
        let mut rng = SeededRng::new(3);
        for round in 0..200 {
            let mut socket = host.dial(one.hello.address).await.unwrap();
            let mut garbage = vec![0; rng.index(300)];
            rng.fill(&mut garbage);
            // Some get beyond the opening, some beyond the hello.
            let mut bytes = Vec::new();
            if round % 3 > 0 {
                bytes.extend(b"MSNA\x01\x00\0\0");
            }
            if round % 3 > 1 {
                let mut hello_frame = BytesMut::new();
                let header = Header::bare(FrameKind::Hello);
                crate::frame::write(&mut hello_frame, header, &hello(9).to_bytes());
                bytes.extend(&hello_frame);
            }
            bytes.extend(&garbage);
            socket.write_all(&bytes).await.unwrap();
            if round % 2 == 0 {
                let mut rest = Vec::new();
                let read = Deadline::after(Duration::from_secs(100));
                let _ = read
                    .run(socket.read_to_end(&mut rest))
                    .await
                    .expect("it hangs up");
            }
        }
        assert_eq!(other.call_echo(&one, 1_000).await.unwrap(), "hey");
        assert_eq!(one.tasks.running().len(), 2);
    });
}

#[test]
fn nodes_answer_each_other_over_tcp() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build_local(Default::default());
    runtime.unwrap().block_on(async {
        let mut nodes = Vec::new();
        for number in [1, 2] {
            let listener = std::net::TcpListener::bind((address(number), 0)).unwrap();
            listener.set_nonblocking(true).unwrap();
            let hello = Hello {
                address: listener.local_addr().unwrap(),
                ..hello(number)
            };
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            let env = Env::real(node_env::spawn::RealSpawnOptions::default()).unwrap();
            let network = Arc::new(TcpNetwork {
                from: address(number),
            });
            nodes.push(Node::new(
                hello,
                secure(MEMBER, |_| {}),
                env,
                network,
                Box::new(listener),
            ));
        }
        for (one, other) in [(&nodes[0], &nodes[1]), (&nodes[1], &nodes[0])] {
            assert_eq!(one.call_echo(other, 300_000).await.unwrap(), "hey");
            let deadline = Deadline::after(Duration::from_mins(5));
            let response = one
                .peers
                .call(other.peer(), &SHARD_ECHO, &[1], deadline)
                .await;
            assert_eq!(response.unwrap(), &[1][..]);
        }
        let nobody = Peer {
            address: SocketAddr::new(address(3), 9),
            host_id: None,
        };
        let soon = Deadline::after(Duration::from_secs(10));
        let why = nodes[0]
            .peers
            .call(nobody, &ECHO, b"", soon)
            .await
            .unwrap_err();
        assert!(!why.may_have_executed(), "{why}");
    });
}

#[test]
fn bytes_between_data_centers_are_counted_and_each_end_compresses_by_its_own_option() {
    run(async {
        let network = SimNetwork::new(SeededRng::new(1));
        let between_data_centers = ConnectionOptions {
            compress_remote_dc: true,
            ..ConnectionOptions::default()
        };
        let [one, near] =
            [1, 2].map(|number| Node::with(&network, hello(number), between_data_centers.clone()));
        let elsewhere = Hello {
            data_center: "there".to_owned(),
            ..hello(3)
        };
        let far = Node::simulated(&network, elsewhere);
        let body = [0; 10_000];
        for peer in [&near, &far] {
            let response = one.peers.call(peer.peer(), &ECHO, &body, Deadline::never());
            assert_eq!(response.await.unwrap(), body[..]);
        }
        let traffic = |node: &Node| {
            let counters = node.endpoint.counters();
            (
                counters.cross_dc_uncompressed_bytes.get(),
                counters.cross_dc_sent_bytes.get(),
            )
        };
        let (uncompressed, sent) = traffic(&one);
        assert_eq!(uncompressed, 10_016);
        assert!((16..200).contains(&sent), "{sent}");
        assert_eq!(traffic(&near), (0, 0));
        assert_eq!(traffic(&far), (10_016, 10_016));
    });
}

#[test]
fn frames_are_compressed_only_where_the_option_says_and_the_peer_reads_them() {
    run(async {
        let network = SimNetwork::new(SeededRng::new(1));
        let options = ConnectionOptions {
            compress_remote_dc: true,
            ..ConnectionOptions::default()
        };
        let node = Node::with(&network, hello(1), options);
        for (data_center, feature, is_compressed) in [
            ("there", "lz4", true),
            ("there", "other", false),
            ("here", "lz4", false),
        ] {
            let peer = Hello {
                data_center: data_center.to_owned(),
                features: [feature.to_owned()].into(),
                ..hello(2)
            };
            let (mut out, header) = (BytesMut::new(), Header::bare(FrameKind::OneWay));
            let mut packer = node.endpoint.packer(&peer);
            packer.pack(&mut out, header, &[0; 1_000]);
            assert_eq!(out.len() < 1_000, is_compressed, "{peer:?}");
        }
    });
}

const MEMBER: Credentials<'_> = Credentials {
    certificate: include_bytes!("../../testdata/node.pem"),
    key: include_bytes!("../../testdata/node.key"),
    authorities: Some(include_bytes!("../../testdata/authority.pem")),
    protocols: &[],
    cipher_suites: &[],
};

const UNTRUSTED: Credentials<'_> = Credentials {
    certificate: include_bytes!("../../testdata/stranger.pem"),
    key: include_bytes!("../../testdata/stranger.key"),
    ..MEMBER
};

fn secure(credentials: Credentials<'_>, change: impl FnOnce(&mut NodeTls)) -> ConnectionOptions {
    let mut tls = NodeTls::new(credentials, false).unwrap();
    change(&mut tls);
    ConnectionOptions {
        tls: Some(node_env::Published::new(tls)),
        compress_local_dc: true,
        compress_remote_dc: true,
    }
}

#[test]
fn only_members_get_through_tls() {
    let (plain, member, untrusted) = (
        ConnectionOptions::default(),
        secure(MEMBER, |_| {}),
        secure(UNTRUSTED, |_| {}),
    );
    let strict = secure(MEMBER, |tls| *tls = NodeTls::new(MEMBER, true).unwrap());
    let prepared = secure(MEMBER, |tls| {
        (tls.encrypts_outbound, tls.is_required) = (false, false)
    });
    for (client, server, refusal) in [
        (&member, &member, ""),
        (&member, &prepared, ""),
        (&plain, &prepared, ""),
        (&prepared, &plain, ""),
        (&plain, &member, "only encrypted"),
        (&member, &plain, "TLS handshake with"),
        (&member, &untrusted, "neither in the truststore"),
        (&untrusted, &member, "does not trust this node"),
        (&strict, &member, "does not name the address"),
    ] {
        run(async {
            let network = SimNetwork::new(SeededRng::new(1));
            let one = Node::with(&network, hello(1), client.clone());
            let other = Node::with(&network, hello(2), server.clone());
            let mut body = vec![0; 900_000];
            SeededRng::new(1).fill(&mut body[..500_000]);
            match one
                .peers
                .call(other.peer(), &ECHO, &body, Deadline::never())
                .await
            {
                Ok(response) => assert!(refusal.is_empty() && response == body, "{refusal}"),
                Err(error) => assert!(
                    !refusal.is_empty() && error.to_string().contains(refusal),
                    "{error}"
                ),
            }
        });
    }
    assert!(
        NodeTls::new(
            Credentials {
                key: UNTRUSTED.key,
                ..MEMBER
            },
            false
        )
        .is_err()
    );
}

#[test]
fn a_node_is_taken_at_another_address_only_when_it_is_silent_at_the_first() {
    run(async {
        let (network, one, other) = two();
        let copy = Node::simulated(
            &network,
            Hello {
                host_id: other.hello.host_id,
                ..hello(3)
            },
        );
        other.call_echo(&one, 1_000).await.unwrap();
        assert!(
            copy.call_echo(&one, 1_000)
                .await
                .unwrap_err()
                .to_string()
                .contains("copy")
        );
        tokio::time::sleep(Duration::from_secs(2)).await;
        copy.call_echo(&one, 1_000).await.unwrap();
        other.call_echo(&one, 1_000).await.unwrap_err();
    });
}

#[test]
fn a_slow_tls_handshake_gets_more_time_at_the_next_attempt() {
    run(async {
        let network = SimNetwork::new(SeededRng::new(1));
        let [one, other] =
            [1, 2].map(|number| Node::with(&network, hello(number), secure(MEMBER, |_| {})));
        for (from, to) in [(1, 2), (2, 1)] {
            let delay = Duration::from_millis(500)..Duration::from_millis(501);
            network.set_link(
                address(from),
                address(to),
                SimLink {
                    is_cut: false,
                    delay,
                },
            );
        }
        one.call_echo(&other, 9_000).await.unwrap_err();
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(one.call_echo(&other, 9_000).await.unwrap(), "hey");
    });
}
