//! CPU cost of an RPC, both ends together: two endpoints on one thread, over loopback TCP.
//!
//! Echoes without and with TLS. With 64 in flight they share messages, and the goals are 1.2 µs and
//! 1.3 µs. With 2 in flight they have little to share.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, ShardId, Uuid};
use messina_benches::BenchResult;
use messina_benches::arguments::{Arguments, option};
use messina_benches::rows::micros_per_op;
use messina_benches::stats::{Table, per_op};
use messina_benches::usage::Usage;
use node_env::{Deadline, Env, Published, TaskGroup};
use node_rpc::verb::SHARD_ECHO;
use node_rpc::{
    CallError, ConnectionOptions, Endpoint, Handlers, Hello, Peer, Peers, ResponseCallback,
    ServerThreads, TcpNetwork, echo,
};
use node_tls::{Credentials, NodeTls};
use tokio::sync::{Notify, mpsc};

const IN_FLIGHT: [u32; 2] = [64, 2];

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Default)]
struct Window {
    in_flight: Cell<u32>,
    has_capacity: Notify,
}

impl ResponseCallback for Window {
    fn on_response(&self, _: usize, _: Peer, response: Result<Bytes, CallError>) {
        assert!(response.is_ok(), "{response:?}");
        self.in_flight.update(|in_flight| in_flight - 1);
        self.has_capacity.notify_one();
    }
}

fn endpoint(
    number: u128,
    address: SocketAddr,
    tls: Option<Published<NodeTls>>,
    env: &Env,
) -> Endpoint {
    let hello = Hello {
        cluster_name: String::new(),
        host_id: HostId(Uuid::from_u128(number)),
        incarnation: 0,
        data_center: String::new(),
        address,
        features: Default::default(),
        claims: Default::default(),
        shards: 1,
        max_in_flight_bytes: 64 << 20,
        max_response_bytes: None,
        time: 0,
    };
    Endpoint::new(
        hello,
        Arc::new(TcpNetwork { from: address.ip() }),
        ConnectionOptions {
            tls,
            ..ConnectionOptions::default()
        },
        env,
    )
}

/// Returns the CPU time of the calls, and the number of messages that carried their requests.
async fn measure(
    tls: Option<Published<NodeTls>>,
    in_flight_max: u32,
    calls: u64,
    body: &[u8],
) -> BenchResult<(Duration, u64)> {
    let (env, tasks) = (Env::real(Default::default())?, TaskGroup::new("peer"));
    let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let peer = Peer {
        address: listener.local_addr()?,
        host_id: None,
    };
    let [client, server] = [1, 2].map(|number| endpoint(number, peer.address, tls.clone(), &env));
    let ((control, mut arrivals), acceptor) = (mpsc::channel(1), server.clone());
    let threads = ServerThreads {
        shards: vec![control.clone()],
        control,
    };
    tasks.spawn("listener", async move {
        acceptor.listen(Box::new(listener), threads).await
    })?;
    tasks.spawn("server", async move {
        if let Some(arrival) = arrivals.recv().await {
            server
                .serve(
                    arrival,
                    Rc::new(Handlers::default().with(&SHARD_ECHO, echo)),
                )
                .await;
        }
    })?;

    let (peers, window, wait) = (
        Peers::new(client.clone(), ShardId(0)),
        Rc::new(Window::default()),
        Duration::from_secs(2),
    );
    peers
        .call(peer, &SHARD_ECHO, body, Deadline::after(wait))
        .await?;
    let usage = Usage::of(std::process::id());
    let began = usage.cpu_time()?;
    for _ in 0..calls {
        while window.in_flight.get() == in_flight_max {
            window.has_capacity.notified().await;
        }
        window.in_flight.update(|in_flight| in_flight + 1);
        assert!(peers.try_send(
            peer,
            &SHARD_ECHO,
            body,
            Deadline::after(wait),
            Rc::<Window>::downgrade(&window),
            0
        ));
    }
    let cpu_time = usage.cpu_time()? - began;
    Ok((cpu_time, client.counters().call_messages.get()))
}

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "CPU cost of an RPC, without and with TLS",
        [
            option::<u64>("calls", "Calls to time").default_value("1000000"),
            option::<usize>("bytes", "Bytes of a request and of a response").default_value("100"),
        ],
    );
    let calls: u64 = arguments.get("calls")?;
    let body = vec![7; arguments.get("bytes")?];
    let tls = NodeTls::new(
        Credentials {
            certificate: include_bytes!("../../testdata/node.pem"),
            key: include_bytes!("../../testdata/node.key"),
            authorities: Some(include_bytes!("../../testdata/authority.pem")),
            protocols: &[],
            cipher_suites: &[],
        },
        true,
    )
    .map_err(|error| error.to_string())?;
    let runtime = tokio::runtime::LocalRuntime::new()?;
    let mut table = Table::new(&["link", "in flight", "µs CPU/call", "calls/message"]);
    for (name, tls) in [("TCP", None), ("TLS", Some(Published::new(tls)))] {
        for in_flight in IN_FLIGHT {
            let (cpu_time, messages) =
                runtime.block_on(measure(tls.clone(), in_flight, calls, &body))?;
            table.row([
                name.to_owned(),
                in_flight.to_string(),
                micros_per_op(cpu_time, calls),
                format!("{:.1}", per_op(calls as f64, messages)),
            ]);
        }
    }
    table.print();
    Ok(())
}
