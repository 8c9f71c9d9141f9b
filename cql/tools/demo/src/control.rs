//! The thread that owns the cluster, from its start until the shell ends or a signal comes.

use std::cell::Cell;
use std::io::{self, IsTerminal as _, Write as _};
use std::os::unix::process::parent_id;
use std::time::Duration;

use cql_client::{Environment, connect};
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcsetattr};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot};

use crate::addresses::host;
use crate::cluster::Cluster;
use crate::directory::Shop;
use crate::settings::Settings;
use crate::shell::{Action, Request, Target};
use crate::shop;

const PARENT_PERIOD: Duration = Duration::from_millis(200);

/// Returns when the shell has ended. Whatever else ends the demo also ends the process, since the shell may be reading.
pub(crate) fn run(
    environment: &'static dyn Environment,
    settings: &Settings,
    ready: oneshot::Sender<Target>,
    requests: mpsc::Receiver<Request>,
) {
    let terminal = tcgetattr(io::stdin()).ok().filter(|_| settings.has_shell);
    let is_ready = Cell::new(false);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let outcome = match runtime {
        Ok(runtime) => {
            let serving = serve(environment, settings, &is_ready, ready, requests);
            runtime.block_on(until_stopped(serving, settings.has_shell, &is_ready))
        }
        Err(error) => Err(format!("cannot start a runtime: {error}")),
    };
    let status = match outcome {
        Ok(None) => return,
        Ok(Some(status)) => status,
        Err(message) => {
            note(&format!("error: {message}"));
            1
        }
    };
    if let Some(usual) = terminal {
        restore_terminal(&usual);
    }
    std::process::exit(status);
}

/// Drops `serving`, and with it the cluster, before it returns. Gives the exit status, unless the shell has ended.
async fn until_stopped(
    serving: impl Future<Output = Result<(), String>>,
    has_shell: bool,
    is_ready: &Cell<bool>,
) -> Result<Option<i32>, String> {
    let listen =
        |kind: SignalKind| signal(kind).map_err(|error| format!("cannot handle signals: {error}"));
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let mut hangup = listen(SignalKind::hangup())?;
    let has_prompt = has_shell && io::stdin().is_terminal();
    let interrupted = async {
        // At the prompt, Ctrl-C only cancels a statement.
        while interrupt.recv().await.is_some() && has_prompt && is_ready.get() {}
    };
    let parent = parent_id();
    let orphaned = async {
        while parent_id() == parent {
            tokio::time::sleep(PARENT_PERIOD).await;
        }
    };
    let kind = tokio::select! {
        outcome = serving => return outcome.map(|()| None),
        () = orphaned, if !has_shell => return Ok(Some(0)),
        () = interrupted => SignalKind::interrupt(),
        _ = terminate.recv() => SignalKind::terminate(),
        _ = hangup.recv() => SignalKind::hangup(),
    };
    // Without a shell, a signal is the usual way to end.
    let is_usual = !has_shell && is_ready.get();
    Ok(Some(if is_usual {
        0
    } else {
        128 + kind.as_raw_value()
    }))
}

async fn serve(
    environment: &'static dyn Environment,
    settings: &Settings,
    is_ready: &Cell<bool>,
    ready: oneshot::Sender<Target>,
    mut requests: mpsc::Receiver<Request>,
) -> Result<(), String> {
    // The driver's futures are large and deeply nested, so each step that uses them is boxed.
    let mut cluster = Box::pin(Cluster::start(environment, settings)).await?;
    for failure in cluster.ended() {
        note(&format!("warning: {failure}"));
    }
    let (ports, node) = (cluster.state.ports, cluster.first());
    let has_load = cluster.state.shop != Shop::Unwanted;
    let has_shop = has_load && Box::pin(open_shop(environment, &mut cluster)).await?;
    is_ready.set(true);
    if settings.has_shell {
        note(&greeting(&mut cluster, has_shop));
        let _is_awaited = ready.send(Target {
            ports,
            node,
            has_shop,
        });
    } else {
        let line = description(&mut cluster, has_shop);
        writeln!(io::stdout(), "{line}")
            .map_err(|error| format!("cannot print the addresses: {error}"))?;
    }
    let answering = async {
        while let Some(Request { action, mut reply }) = requests.recv().await {
            let outcome = tokio::select! {
                outcome = Box::pin(act(&mut cluster, action)) => outcome,
                // A node that was started goes on, but nobody waits for it.
                () = reply.closed() => continue,
            };
            let _is_awaited = reply.send(outcome);
        }
    };
    tokio::select! {
        () = answering => {}
        () = Box::pin(shop::load(environment, ports)), if has_load => {}
    }
    Ok(())
}

/// Creates the shop in a new demo, and returns whether it is there.
async fn open_shop(
    environment: &'static dyn Environment,
    cluster: &mut Cluster,
) -> Result<bool, String> {
    let node = cluster.first();
    let options = cluster.state.ports.client_options(node);
    let session = connect(environment, &options).await;
    let session = session.map_err(|error| error.to_string())?;
    if cluster.state.shop == Shop::Wanted {
        shop::create(&session, cluster.state.replication_factor).await?;
        cluster.state.shop = Shop::Created;
        cluster.directory.save(&cluster.state)?;
    }
    Ok(shop::exists(&session).await)
}

async fn act(cluster: &mut Cluster, action: Action) -> Result<String, String> {
    match action {
        Action::List => Ok(cluster.list()),
        Action::Kill(node) => cluster.kill(node),
        Action::Restart(node) => cluster.restart(node).await,
        Action::Add => cluster.add().await,
    }
}

/// What a person needs to know before the first prompt.
fn greeting(cluster: &mut Cluster, has_shop: bool) -> String {
    let (ports, node) = (cluster.state.ports, cluster.first());
    let (address, cql, console) = (host(node), ports.cql(), ports.console(node));
    let rest = match node {
        1 => format!("--port {}", ports.rest()),
        _ => format!("--host {address} --port {}", ports.rest()),
    };
    let nodes = match cluster.running().len() {
        1 => "1 node is".to_owned(),
        nodes => format!("{nodes} nodes are"),
    };
    let (contents, table) = if has_shop {
        (", with the keyspace shop under a light load", "shop.orders")
    } else {
        ("", "KEYSPACE.TABLE")
    };
    let fate = if cluster.directory.is_temporary() {
        "are removed at the end"
    } else {
        "stay"
    };
    let path = cluster.directory.path.display();
    format!(
        "{nodes} up{contents}.
Data and logs are in {path}, and {fate}.

  Console   {console}
  Drivers   {address}, port {cql}, data center datacenter1
  Commands  messina cql {address}:{cql}
            messina changes --host {address}:{cql} {table}
            messina nodetool {rest} status
            messina restore {rest} {table}

NODE lists the nodes. NODE KILL 1, NODE RESTART 1 and NODE ADD change them. EXIT ends the demo.
"
    )
}

/// What a program needs to know.
fn description(cluster: &mut Cluster, has_shop: bool) -> serde_json::Value {
    let (ports, first) = (cluster.state.ports, cluster.first());
    let nodes = cluster.running().into_iter();
    let nodes = nodes.map(|(node, pid)| json!({ "host": host(node).to_string(), "pid": pid }));
    let nodes = Vec::from_iter(nodes);
    json!({
        "cluster_name": cluster.state.cluster_name,
        "console": ports.console(first),
        "cql_port": ports.cql(),
        "datacenter": "datacenter1",
        "directory": cluster.directory.path.display().to_string(),
        "keyspace": has_shop.then_some(shop::KEYSPACE),
        "metrics_port": ports.metrics(),
        "nodes": nodes,
        "rest_port": ports.rest(),
    })
}

/// The line editor cannot leave its raw mode if the process ends while it reads.
fn restore_terminal(usual: &Termios) {
    if tcgetattr(io::stdin()).is_ok_and(|now| now.local_modes != usual.local_modes) {
        let _is_restored = tcsetattr(io::stdin(), OptionalActions::Now, usual);
        // This ends bracketed paste.
        note("\x1b[?2004l");
    }
}

/// Writes a line to standard error. If that fails, there is nowhere to say so.
fn note(text: &str) {
    let _unsaid = writeln!(io::stderr(), "{text}");
}
