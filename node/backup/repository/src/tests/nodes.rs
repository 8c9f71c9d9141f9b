//! The handle of a node: outages, the bytes in flight, and nodes with and without keys.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use node_env::simulation::run;
use node_env::spawn::SimSpawnOptions;
use node_env::{Deadline, Env, KeyHolder, KeySource, SimMachine, SyncPoint};

use super::{key_text, keys, location, names, open, server};
use crate::workers::{Queue, Workers};
use crate::{Access, Error, Fault, Location, Repositories, Resources, SimFaults, SimStores};

async fn node(server: &SimStores, key: Option<u8>) -> Repositories {
    let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
    let source = key.map(|number| KeySource::Command(format!("echo {}", key_text(number))));
    node_with(&env, server, source).await
}

async fn node_with(env: &Env, server: &SimStores, source: Option<KeySource>) -> Repositories {
    let resources = Resources {
        threads: 2,
        bytes_in_flight: 4 << 20,
    };
    let mut holder = None;
    if let Some(source) = source {
        holder = Some(KeyHolder::load(env, source).await.unwrap());
    }
    Repositories::new(env, Arc::new(server.clone()), holder, resources)
}

#[test]
fn a_node_writes_only_to_a_location_that_was_created() {
    for key in [None, Some(1)] {
        run(async {
            let (server, location) = (server(1), location());
            let node = node(&server, key).await;
            let error = node.open(&location, Access::Write).await.unwrap_err();
            assert_eq!(error.fault, Fault::Missing);
            node.open(&location, Access::Create).await.unwrap();
            let repository = node.open(&location, Access::Write).await.unwrap();
            assert_eq!(repository.is_encrypted(), key.is_some());
            let all = Vec::from_iter((0..1_100).map(|number| format!("a/{number:04}")));
            let puts = all.iter().map(|name| repository.put(name, Bytes::new()));
            assert!(join_all(puts).await.iter().all(Result::is_ok));
            assert_eq!(names(repository.list("", None)).await, all);
            for name in ["", "a//b", "../b", "unencrypted", "encrypted/keyring"] {
                repository.put(name, Bytes::new()).await.unwrap_err();
            }
            server.set_cut_off(true);
            let error = repository.get("a/0000", 1).await.unwrap_err();
            assert_eq!(error.fault, Fault::Unreachable);
        });
    }
}

#[test]
fn a_node_with_a_key_and_one_without_never_both_get_a_location() {
    for seed in 0..30 {
        run(async {
            let (server, location) = (server(seed), location());
            server.set_faults(SimFaults {
                latency_max: Duration::from_millis(50),
                ..SimFaults::default()
            });
            let (with, without) = (node(&server, Some(1)).await, node(&server, None).await);
            let later = async {
                tokio::time::sleep(Duration::from_millis(seed * 20)).await;
                without.open(&location, Access::Create).await
            };
            let (one, other) = tokio::join!(with.open(&location, Access::Create), later);
            assert!(one.is_err() || other.is_err(), "{seed}");
        });
    }
}

#[test]
fn requests_that_hang_keep_their_room_and_block_no_other_location() {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let workers = Arc::new(Workers::new(env.spawn, 1, 4 << 20));
        let send = async |url: &str, bytes: usize, hangs: bool| {
            let queue = Queue::new(&workers, &Location::new(url));
            let request = async move {
                if hangs {
                    std::future::pending::<()>().await;
                }
                Ok::<(), Error>(())
            };
            let sending = queue.run::<()>(bytes, Box::pin(request));
            Deadline::after(Duration::from_secs(1))
                .run(sending)
                .await
                .is_ok()
        };
        assert!(send("/a", 1 << 30, false).await);
        assert!(!send("/a", 3 << 20, true).await);
        assert!(send("/a", 1 << 20, false).await);
        assert!(!send("/a", 2 << 20, false).await);
        assert!(send("/b", 2 << 20, false).await);
    });
}

const KEY_FILE: &str = "/etc/keys";

fn write_keys(env: &Env, numbers: &[u8]) {
    let (path, sync) = (Path::new(KEY_FILE), SyncPoint("test"));
    env.files.create_dir_all(Path::new("/etc"), sync).unwrap();
    drop(env.files.remove(path));
    let text = String::from_iter(numbers.iter().copied().map(key_text));
    let file = env.files.create(path, 0, sync).unwrap();
    file.write_at(0, text.as_bytes()).unwrap();
}

/// A node that has written a row under the key 1.
async fn node_with_key_file(server: &SimStores) -> (Env, Repositories) {
    let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
    write_keys(&env, &[1]);
    let node = node_with(&env, server, Some(KeySource::File(KEY_FILE.into()))).await;
    let repository = node.open(&location(), Access::Create).await.unwrap();
    repository.put("a/b", Bytes::from("row")).await.unwrap();
    (env, node)
}

#[test]
fn a_location_that_was_down_during_a_rotation_still_gets_the_new_key() {
    run(async {
        let (server, location) = (server(1), location());
        let (env, node) = node_with_key_file(&server).await;
        assert!(!node.has_older_keys());
        write_keys(&env, &[2, 1]);
        server.set_cut_off(true);
        node.rekey(&location).await.unwrap_err();
        assert!(node.has_older_keys());
        server.set_cut_off(false);
        open(&server, &[2], Access::Read).await.unwrap_err();
        write_keys(&env, &[2]);
        node.rekey(&location).await.unwrap();
        let reader = open(&server, &[2], Access::Read).await.unwrap();
        assert_eq!(reader.get("a/b", 3).await, Ok(Some(Bytes::from("row"))));
    });
}

#[test]
fn a_lost_key_serves_from_memory_until_a_rotation_replaces_it() {
    run(async {
        let (server, location) = (server(1), location());
        let (env, node) = node_with_key_file(&server).await;
        for numbers in [&[][..], &[3][..], &[4][..]] {
            write_keys(&env, numbers);
            node.refresh_keys().await;
            node.open(&location, Access::Write).await.unwrap();
        }
        open(&server, &[3, 4], Access::Read).await.unwrap_err();
        node.rekey(&location).await.unwrap();
        assert!(node.keys().unwrap().former().is_none());
        open(&server, &[3], Access::Read).await.unwrap_err();
        let reader = open(&server, &[4], Access::Read).await.unwrap();
        assert_eq!(reader.get("a/b", 3).await, Ok(Some(Bytes::from("row"))));
    });
}

#[test]
fn a_retired_key_does_not_serve_from_memory() {
    run(async {
        let (server, location) = (server(1), location());
        let (env, node) = node_with_key_file(&server).await;
        write_keys(&env, &[3]);
        node.refresh_keys().await;
        let command = open(&server, &[2, 1], Access::Write).await.unwrap();
        let (given, old) = (keys(&[2, 1]), keys(&[1]).current_id().to_string());
        command.rekey(&given, Some(old.as_str())).await.unwrap();
        let error = node.open(&location, Access::Write).await.unwrap_err();
        assert_eq!(error.fault, Fault::WrongKey);
        node.rekey(&location).await.unwrap_err();
        open(&server, &[1, 3], Access::Read).await.unwrap_err();
    });
}

#[test]
fn only_a_command_lets_a_retired_key_open_a_location_again() {
    run(async {
        let (server, location) = (server(1), location());
        open(&server, &[1], Access::Create).await.unwrap();
        let command = open(&server, &[2, 1], Access::Write).await.unwrap();
        let old = keys(&[1]).current_id().to_string();
        command
            .rekey(&keys(&[2, 1]), Some(old.as_str()))
            .await
            .unwrap();

        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let source = KeySource::Command(format!("echo {}echo {}", key_text(1), key_text(2)));
        let node = node_with(&env, &server, Some(source)).await;
        let error = node.rekey(&location).await.unwrap_err();
        assert!(error.message.contains("was retired"), "{error}");
        open(&server, &[1], Access::Read).await.unwrap_err();

        let command = open(&server, &[1, 2], Access::Write).await.unwrap();
        let given = keys(&[1, 2]);
        command.rekey(&given, Some(&old)).await.unwrap_err();
        open(&server, &[1], Access::Read).await.unwrap_err();
        command.rekey(&given, None).await.unwrap();
        node.rekey(&location).await.unwrap();
        open(&server, &[1], Access::Read).await.unwrap();
    });
}

#[test]
fn keys_that_do_not_fit_run_the_key_command_once_a_minute() {
    run(async {
        let (server, location) = (server(1), location());
        open(&server, &[1], Access::Create).await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("runs");
        let command = format!("echo >> '{}'; echo {}", log.display(), key_text(2));
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let node = node_with(&env, &server, Some(KeySource::Command(command))).await;
        // The first run was at the start.
        for (seconds, runs) in [(0, 2), (5, 2), (5, 2), (60, 3)] {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            let error = node.open(&location, Access::Write).await.unwrap_err();
            assert_eq!(error.fault, Fault::WrongKey);
            assert_eq!(log.metadata().unwrap().len(), runs);
        }
    });
}
