//! Further clients, which stop reading or sending for a while or for good.
//!
//! They change no data, so any workload can run beside them. The workload's own requests and operations must still end, and
//! another client of the same shard must not lack memory.

use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::{ErrorCode, OutgoingParameters, RequestEncoder, Version};
use cql_types::Consistency;
use messina_tests::client::{ClientError, Connection, SUPERUSER, one};
use node_env::{Rng as _, SeededRng};
use tokio::io::{AsyncWriteExt as _, DuplexStream};
use tokio::time::{sleep, timeout};

use crate::world::{Host, TIMEOUT, World, random_duration};

/// The count of the seeds with stalled clients.
pub(crate) const SEEDS_WITH: &str = "seeds with stalls";

/// The counts of the clients, by where they have stalled.
pub(crate) const KINDS: [&str; 4] = [READER, SMALL_FRAME, LARGE_FRAME, LOGIN];
const READER: &str = "stalled readers";
const SMALL_FRAME: &str = "stalls in small frames";
const LARGE_FRAME: &str = "stalls in large frames";
const LOGIN: &str = "stalls in logins";

/// The count of the requests that were answered beside a stalled client.
pub(crate) const PROBES: &str = "requests beside stalls";

/// A client that has not got to its stall by then stalls where it is.
const SEND_TIMEOUT: Duration = Duration::from_secs(2);

const ENCODER: RequestEncoder = RequestEncoder {
    version: Version::V4,
    compression: None,
};

const SMALL_READ: &str = "SELECT key FROM system.local";

/// Whether a seed has stalled clients unless `--stalls` says otherwise. That holds for a quarter of them.
pub(crate) fn is_default(seed: u64) -> bool {
    SeededRng::new(seed).fork("has stalls").one_in(4)
}

/// Runs `work`, and with a seed also clients that stall.
pub(crate) fn beside_stalls<F: Future>(
    world: &World,
    seed: Option<u64>,
    work: F,
) -> impl Future<Output = F::Output> {
    let work = Box::pin(work);
    async move {
        let Some(seed) = seed else {
            return work.await;
        };
        let rng = SeededRng::new(seed);
        tokio::select! {
            biased;
            result = work => result,
            () = Box::pin(keep_stalling(world, rng.fork("stalls 0"))) => unreachable!(),
            () = Box::pin(keep_stalling(world, rng.fork("stalls 1"))) => unreachable!(),
        }
    }
}

async fn keep_stalling(world: &World, mut rng: SeededRng) {
    let mut abandoned = Vec::new();
    loop {
        sleep(random_duration(&mut rng, 1_000)).await;
        let (host, shard) = (world.host(rng.index(world.hosts().len())), rng.index(2));
        if host.shared().is_none() || !world.request_holds.is_zero() {
            continue;
        }
        let kind = if rng.one_in(3) {
            READER
        } else {
            KINDS[rng.index(KINDS.len())]
        };
        let mut pipe = host.pipe(shard, 512 << rng.index(8)).await;
        let sent = timeout(SEND_TIMEOUT, send(kind, &mut pipe, &mut rng)).await;
        let Ok(Ok(rest)) = sent else {
            abandoned.push(pipe);
            continue;
        };
        let is_for_good = rng.one_in(3);
        tracing::info!(node = %host.address, shard, kind, is_for_good, "a client stalls");
        world.count(kind);
        sleep(random_duration(&mut rng, 500)).await;
        probe(world, &host, shard).await;
        if is_for_good {
            abandoned.push(pipe);
            continue;
        }
        sleep(random_duration(&mut rng, 4_000)).await;
        let ((mut reader, mut writer), mut sink) = (tokio::io::split(pipe), tokio::io::sink());
        let (sending, reading) = (
            writer.write_all(&rest),
            tokio::io::copy(&mut reader, &mut sink),
        );
        let resuming = async { tokio::join!(sending, reading) };
        // It hangs up whether or not all of its requests are answered.
        let _closed_by_node = timeout(random_duration(&mut rng, 1_000), resuming).await;
    }
}

/// Sends what comes before the stall, and returns the rest.
async fn send(
    kind: &str,
    pipe: &mut DuplexStream,
    rng: &mut SeededRng,
) -> Result<BytesMut, ClientError> {
    let mut out = BytesMut::new();
    if kind == LOGIN {
        ENCODER.startup(&mut out, 0, &[("CQL_VERSION", "3.0.0")]);
        let token = format!("\0{SUPERUSER}\0{SUPERUSER}");
        ENCODER.auth_response(&mut out, 1, Some(token.as_bytes()));
    } else {
        let started = Connection::start(&mut *pipe, Version::V4, None).await?;
        started.log_in(SUPERUSER, SUPERUSER).await?;
    }
    match kind {
        READER => write_requests(&mut out, rng),
        SMALL_FRAME => ENCODER.query(&mut out, 0, SMALL_READ, &one()),
        LARGE_FRAME => {
            let statement = padded_read(70_000 + rng.index(900_000));
            ENCODER.query(&mut out, 0, &statement, &one());
        }
        _ => {}
    }
    let length = if kind == READER {
        out.len()
    } else {
        rng.index(out.len())
    };
    pipe.write_all(&out.split_to(length)).await?;
    Ok(out)
}

fn padded_read(bytes: usize) -> String {
    SMALL_READ.to_owned() + &" ".repeat(bytes)
}

/// Requests that hold memory, locks or a state of the cluster. Those that do not fit the workload's table are invalid.
fn write_requests(out: &mut BytesMut, rng: &mut SeededRng) {
    for stream in 0..i16::try_from(rng.between(2, 48)).unwrap() {
        let statement = match rng.below(8) {
            0 | 1 => "SELECT * FROM system_schema.columns".to_owned(),
            2 => "SELECT * FROM k.t".to_owned(),
            3 => "SELECT count(*) FROM k.t".to_owned(),
            4 => "LIST ROLES".to_owned(),
            5 => "DESCRIBE SCHEMA".to_owned(),
            // No workload writes these rows, so the conditions never hold.
            6 => "DELETE FROM k.t WHERE p = -7777777 IF EXISTS".to_owned(),
            _ => format!(
                "DELETE FROM k.t WHERE p = {} AND c = -7777777 IF EXISTS",
                rng.below(4)
            ),
        };
        let parameters = OutgoingParameters {
            page_size: Some(5_000),
            ..OutgoingParameters::new([Consistency::One, Consistency::Quorum][rng.index(2)])
        };
        ENCODER.query(out, stream, &statement, &parameters);
    }
}

/// Other faults may fail these requests, but none of them exhausts the memory for reads or for large requests.
async fn probe(world: &World, host: &Host, shard: usize) {
    let node = host.address;
    for statement in [
        "SELECT * FROM k.t WHERE p IN (0, 1)".to_owned(),
        padded_read(100_000),
    ] {
        let asking = async {
            let mut client = host.log_in(shard, SUPERUSER).await?;
            client.query(&statement).await
        };
        match timeout(TIMEOUT, asking).await {
            Ok(Ok(_)) => world.count(PROBES),
            Ok(Err(error)) => assert!(
                error.code() != Some(ErrorCode::Overloaded)
                    || !error.to_string().contains("memory"),
                "a stalled client of node {node} harms another: {error}"
            ),
            Err(_) => panic!("node {node} timed out beside a stalled client"),
        }
    }
}
