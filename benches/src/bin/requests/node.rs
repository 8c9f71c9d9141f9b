//! A node in this process: one shard, one thread for everything that is not the log, a flush or the engine.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use backend::Factory;
use messina::boot::{Control, Identity, NodeOptions, Shard, Transport, boot};
use messina_benches::BenchResult;
use messina_tests::client::{Connection, SUPERUSER};
use node_config::{Authenticator, Authorizer, Bytes, Config, Host, Machine, Seed, Seeds};
use node_coordinator::{CoordinatorOptions, HintOptions, LargeResponses};
use node_env::spawn::RealSpawnOptions;
use node_env::{Deadline, Env, NodeClock, TaskGroup};
use node_group0::{ChangeTimeouts, Group0Options, LogRetention};
use node_query::{QueryLimits, QueryOptions};
use node_rpc::TcpNetwork;
use node_storage::{LogOptions, Storage, StorageOptions, SyncMode};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, LocalOptions, LocalRuntime};

use crate::cases::Frames;

/// Bytes that a direction of the pipe holds.
const PIPE_BYTES: usize = 256 << 10;

/// Bytes of a frame's header; the last four are the length of what follows.
const HEADER_BYTES: usize = 9;

/// How often it looks whether conditional updates still store their ballots.
const BALLOT_POLLS_MAX: u32 = 600;

/// A node and the runtime it lives in.
pub(crate) struct InProcess {
    runtime: LocalRuntime,
    /// Receives the requests.
    coordinator: Node,
    others: Vec<Node>,
    connections: TaskGroup,
    client: DuplexStream,
    input: Vec<u8>,
    _directory: TempDir,
}

struct Node {
    shard: Shard,
    storage: Storage,
    clock: Arc<NodeClock>,
    control: Rc<TaskGroup>,
}

impl Node {
    async fn boot(
        directory: &Path,
        number: u8,
        listener: TcpListener,
        engine: &dyn Factory,
        has_logins: bool,
    ) -> BenchResult<Self> {
        let local = listener.local_addr()?;
        let (address, port) = (local.ip(), local.port());
        let env = Env::real(RealSpawnOptions::default())?;
        let mut options = options(&directory.join(number.to_string()), address, port)?;
        if has_logins {
            let given = &mut options.config.options;
            (given.authenticator, given.authorizer) =
                (Authenticator::Password, Authorizer::Cassandra);
            options.query.policy = messina::policy(given);
        }
        let transport = Transport {
            network: Arc::new(TcpNetwork { from: address }),
            listener: Some(Box::new(listener)),
        };
        let (control, seeds) =
            boot(env, options, engine, messina::engines().into(), transport).await?;
        let Control {
            shared,
            running,
            tasks,
        } = control;
        let seed = seeds.into_iter().next().ok_or("the node has no shard")?;
        let shard = seed.start()?;
        shard.replay_batchlog().await;
        let stop = tasks.stop_token();
        tasks
            .spawn("group 0", async move {
                stop.run_until_cancelled_owned(running.run()).await;
            })
            .map_err(|_| "the node is shutting down")?;

        Ok(Self {
            shard,
            clock: Arc::clone(&shared.env.clock),
            storage: shared.storage,
            control: tasks,
        })
    }
}

impl InProcess {
    /// Boots so many nodes, in a directory of their own.
    pub(crate) fn boot(nodes: u8, engine: &dyn Factory, has_logins: bool) -> BenchResult<Self> {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .build_local(LocalOptions::default())?;
        let directory = tempfile::tempdir()?;
        let connections = TaskGroup::new("connections");
        let listeners = runtime.block_on(listen(nodes))?;
        let mut started = (1..).zip(listeners).map(|(number, listener)| {
            runtime.block_on(Node::boot(
                directory.path(),
                number,
                listener,
                engine,
                has_logins,
            ))
        });
        let coordinator = started.next().ok_or("a cluster needs a node")??;
        let others = started.collect::<BenchResult<_>>()?;
        let client = runtime.block_on(async { pipe(&coordinator.shard, &connections) })?;
        let mut node = Self {
            runtime,
            coordinator,
            others,
            connections,
            client,
            input: vec![0; PIPE_BYTES],
            _directory: directory,
        };
        node.send_all(&Frames::startup())?;
        Ok(node)
    }

    /// Runs `work` with a connection of the ordinary client.
    pub(crate) fn with_client<T>(
        &mut self,
        work: impl AsyncFnOnce(&mut Connection<DuplexStream>) -> BenchResult<T>,
    ) -> BenchResult<T> {
        let stream = self
            .runtime
            .block_on(async { pipe(&self.coordinator.shard, &self.connections) })?;
        self.runtime.block_on(async {
            let mut client = Connection::start(stream, cql_protocol::Version::V4, None)
                .await?
                .log_in(SUPERUSER, SUPERUSER)
                .await?;
            work(&mut client).await
        })
    }

    /// Sends the frames, a window at a time, and reads a response for each; returns the bytes of the responses.
    pub(crate) fn send_all(&mut self, frames: &Frames) -> BenchResult<u64> {
        let Self {
            runtime,
            client,
            input,
            ..
        } = self;
        runtime.block_on(async {
            let mut bytes = 0;
            for (window, count) in frames.windows() {
                client.write_all(window).await?;
                bytes += receive(client, input, count).await?;
            }
            Ok(bytes)
        })
    }

    /// Waits until conditional updates store no ballot, which they do for about a second from the first one of a run.
    pub(crate) fn await_updates_without_ballot(&self) -> BenchResult {
        self.runtime.block_on(async {
            for _ in 0..BALLOT_POLLS_MAX {
                if !self.coordinator.clock.conditional_times().was_refused() {
                    return Ok(());
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            Err("conditional updates still store their ballots".into())
        })
    }

    /// Writes the memtable into the engine.
    pub(crate) fn flush(&mut self) -> BenchResult {
        for node in self.others.iter().chain([&self.coordinator]) {
            self.runtime.block_on(node.shard.replica.store().flush())?;
        }
        Ok(())
    }

    /// Stops it.
    pub(crate) fn stop(self) -> BenchResult {
        let deadline = || Deadline::after(Duration::from_secs(10));
        let Self {
            runtime,
            coordinator,
            others,
            connections,
            ..
        } = self;
        runtime.block_on(async move {
            connections.close(deadline()).await;
            for Node {
                shard,
                storage,
                control,
                ..
            } in others.into_iter().chain([coordinator])
            {
                shard.replica.store().close(deadline()).await?;
                shard.tasks.close(deadline()).await;
                control.close(deadline()).await;
                storage.close(deadline()).await?;
            }
            Ok(())
        })
    }
}

/// A new connection to the shard; must be called inside of its runtime.
fn pipe(shard: &Shard, connections: &TaskGroup) -> BenchResult<DuplexStream> {
    let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
    let service = Rc::clone(&shard.service);
    let stop = connections.stop_token();
    let client = (Ipv4Addr::LOCALHOST, 1).into();
    connections
        .spawn("connection", async move {
            node_query::serve(theirs, client, None, service, stop).await;
        })
        .map_err(|_| "the node is shutting down")?;
    Ok(ours)
}

/// Reads `count` responses; an error among them ends the program.
async fn receive(client: &mut DuplexStream, input: &mut Vec<u8>, count: u64) -> BenchResult<u64> {
    let (mut responses, mut total) = (0, 0);
    let (mut start, mut end) = (0, 0);
    while responses < count {
        let header = input
            .get(start..end)
            .and_then(|bytes| bytes.get(..HEADER_BYTES));
        let length = header.and_then(frame_bytes);
        match length {
            Some(length) if end - start >= length => {
                check(input.get(start..start + length).unwrap_or_default())?;
                start += length;
                responses += 1;
                total += u64::try_from(length)?;
            }
            _ => {
                input.copy_within(start..end, 0);
                (start, end) = (0, end - start);
                if end == input.len() {
                    input.resize(end * 2, 0);
                }
                let spare = input.get_mut(end..).unwrap_or_default();
                let read = client.read(spare).await?;
                if read == 0 {
                    return Err("the node closed the connection".into());
                }
                end += read;
            }
        }
    }
    Ok(total)
}

/// Bytes of the frame with this header.
fn frame_bytes(header: &[u8]) -> Option<usize> {
    let length = u32::from_be_bytes(header.last_chunk().copied()?);
    Some(HEADER_BYTES + usize::try_from(length).ok()?)
}

fn check(frame: &[u8]) -> BenchResult {
    if frame.get(4) == Some(&cql_protocol::Opcode::Error.code()) {
        return Err(format!("request failed: {}", String::from_utf8_lossy(frame)).into());
    }
    Ok(())
}

/// CPU time of this thread.
pub(crate) fn thread_cpu_time() -> BenchResult<Duration> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    let nanos = text
        .split_whitespace()
        .next()
        .ok_or("failed to parse schedstat")?;
    Ok(Duration::from_nanos(nanos.parse()?))
}

/// Listens on one port of 127.0.0.1 and the following addresses.
async fn listen(nodes: u8) -> BenchResult<Vec<TcpListener>> {
    // The port of the first address may be in use on another, by a connection of an earlier run.
    'ports: for _ in 0..100 {
        let first = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let port = first.local_addr()?.port();
        let mut listeners = vec![first];
        for number in 2..=nodes {
            match TcpListener::bind((Ipv4Addr::new(127, 0, 0, number), port)).await {
                Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => continue 'ports,
                bound => listeners.push(bound?),
            }
        }
        return Ok(listeners);
    }
    Err("found no port that is free on the addresses of all nodes".into())
}

fn options(directory: &Path, address: IpAddr, storage_port: u16) -> BenchResult<NodeOptions> {
    let machine = Machine {
        processors: 1,
        memory: Bytes(1 << 30),
    };
    Ok(NodeOptions {
        backup_stores: None,
        startup: Default::default(),
        config: Config::with(machine, |options| {
            options.listen_address = Host::Address(address);
            options.seeds = Seeds(vec![Seed {
                host: Host::Address(Ipv4Addr::LOCALHOST.into()),
                port: None,
            }]);
        })?,
        identity: Identity {
            cluster_name: "measured".to_owned(),
            data_center: "datacenter1".to_owned(),
            rack: "rack1".to_owned(),
            listen_address: address,
            storage_port,
            rpc_address: address,
            native_port: 9042,
            ignore_msb: 12,
            join: Default::default(),
        },
        storage: StorageOptions {
            log_directory: directory.join("commitlog"),
            memtable_bytes: 1 << 30,
            cache_bytes: 256 << 20,
            log: LogOptions {
                sync: SyncMode::Periodic(Duration::from_secs(10)),
                ..LogOptions::default()
            },
            ..StorageOptions::new(directory.join("data"), 1)
        },
        group0: Group0Options {
            timeouts: ChangeTimeouts {
                change: Duration::from_secs(60),
                truncate: Duration::from_secs(60),
            },
            schema_max: usize::MAX,
            consistent_cluster_management: true,
            holds_upgrade: false,
            relaying: Default::default(),
            log_retention: LogRetention::default(),
        },
        coordinator: CoordinatorOptions {
            counter_timeout: Duration::from_secs(5),
            cas_contention_timeout: Duration::from_secs(1),
            write_timeout: Duration::from_secs(60),
            read_timeout: Duration::from_secs(60),
            range_timeout: Duration::from_secs(60),
            read_bytes: 256 << 20,
            replays_per_cleanup: 1,
            hints: HintOptions::default(),
        },
        large_responses: LargeResponses::new(1, 64 << 20),
        balancing: Default::default(),
        query: QueryOptions {
            policy: Default::default(),
            snitch: "SimpleSnitch".to_owned(),
            limits: QueryLimits::default(),
            statement_bytes: 1 << 20,
            code_bytes: 4 << 20,
            frame_bytes: 16 << 20,
            request_bytes: 64 << 20,
            shard_awareness: None,
            offers_extensions: true,
        },
    })
}
