//! The shell of a demo, and its command `NODE`.

use std::process::ExitCode;

use cql_client::Environment;
use cql_shell::{AddedCommand, Extension, Reply};
use tokio::sync::{mpsc, oneshot};

use crate::addresses::{Ports, host};
use crate::settings::NODES_MAX;
use crate::shop;

const USAGE: &str = "NODE [LIST | KILL number | RESTART number | ADD]";
const COMMANDS: &[AddedCommand] = &[AddedCommand {
    name: "NODE",
    usage: USAGE,
    purpose: "List the demo's nodes, or kill, restart or add one",
    words: &["LIST", "KILL", "RESTART", "ADD"],
}];

/// Where the shell connects.
#[derive(Clone, Copy)]
pub(crate) struct Target {
    pub(crate) ports: Ports,
    pub(crate) node: u8,
    pub(crate) has_shop: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    List,
    Kill(u8),
    Restart(u8),
    Add,
}

pub(crate) struct Request {
    pub(crate) action: Action,
    /// It closes if the user cancels the command.
    pub(crate) reply: oneshot::Sender<Result<String, String>>,
}

fn parse(words: &[String]) -> Option<Action> {
    let words = Vec::from_iter(words.iter().map(String::as_str));
    match words.as_slice() {
        ["NODE"] | ["NODE", "LIST"] => Some(Action::List),
        ["NODE", "KILL", node] => node.parse().ok().map(Action::Kill),
        ["NODE", "RESTART", node] => node.parse().ok().map(Action::Restart),
        ["NODE", "ADD"] => Some(Action::Add),
        _ => None,
    }
}

async fn ask(requests: mpsc::Sender<Request>, words: Vec<String>) -> Result<String, String> {
    const ENDED: &str = "the demo has ended";
    let action = parse(&words).ok_or_else(|| format!("write {USAGE}"))?;
    let (reply, answer) = oneshot::channel();
    let sent = requests.send(Request { action, reply }).await;
    sent.map_err(|_| ENDED.to_owned())?;
    answer.await.map_err(|_| ENDED.to_owned())?
}

/// Returns at the end of the input, and closes `requests`.
pub(crate) fn run(
    environment: &'static dyn Environment,
    target: Target,
    requests: mpsc::Sender<Request>,
) -> ExitCode {
    let address = target.ports.client_options(target.node).address();
    let mut args = vec!["cql".to_owned(), address];
    if target.has_shop {
        args.push(format!("--keyspace={}", shop::KEYSPACE));
    }
    let extension = Extension {
        commands: COMMANDS,
        run: Box::new(move |words: Vec<String>| -> Reply {
            Box::pin(ask(requests.clone(), words))
        }),
        hosts: Vec::from_iter((1..=NODES_MAX).map(|node| host(node).to_string())),
        rest_port: target.ports.rest(),
    };
    cql_shell::extended_main(environment, args, extension)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_commands_are_understood() {
        for (text, action) in [
            ("NODE", Some(Action::List)),
            ("NODE LIST", Some(Action::List)),
            ("NODE KILL 2", Some(Action::Kill(2))),
            ("NODE RESTART 1", Some(Action::Restart(1))),
            ("NODE ADD", Some(Action::Add)),
            ("NODE KILL", None),
            ("NODE KILL 1 2", None),
            ("NODE KILL 257", None),
            ("NODE ADD 2", None),
        ] {
            let words = Vec::from_iter(text.split(' ').map(str::to_owned));
            assert_eq!(parse(&words), action, "{text}");
        }
    }
}
