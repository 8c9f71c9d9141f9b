//! Encrypted locations: tampering, mixing, racing creators and rotation.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use node_env::simulation::run;

use super::{keys, location, names, open, server};
use crate::{Access, Fault, SimFaults};

fn marker() -> Bytes {
    Bytes::from_static(b"a marker in a row")
}

#[test]
fn an_object_is_secret_and_bound_to_its_name() {
    run(async {
        let (server, location) = (server(1), location());
        let repository = open(&server, &[1], Access::Create).await.unwrap();
        for name in ["a/one", "a/two"] {
            repository.put(name, marker()).await.unwrap();
        }
        assert_ne!(repository.content_id(7), 7);
        assert_eq!(names(repository.list("", None)).await, ["a/one", "a/two"]);
        assert_eq!(names(repository.list("a", Some("a/one"))).await, ["a/two"]);
        assert_eq!(repository.head("a/one").await.unwrap().unwrap().bytes, 17);
        assert_eq!(repository.get("a/one", 17).await, Ok(Some(marker())));
        let stored = server.contents(&location);
        for bytes in stored.values() {
            assert!(bytes.windows(6).all(|part| part != b"marker"));
        }
        let one = &stored["encrypted/objects/a/one"];
        let mut bad = vec![stored["encrypted/objects/a/two"].clone(), marker()];
        for at in 0..one.len() {
            let mut flipped = one.to_vec();
            flipped[at] ^= 1;
            bad.extend([Bytes::from(flipped), one.slice(..at)]);
        }
        for bytes in bad {
            server.set(&location, "encrypted/objects/a/one", Some(bytes));
            let error = repository.get("a/one", 100).await.unwrap_err();
            assert_eq!(error.fault, Fault::Damaged, "{error}");
        }
    });
}

#[test]
fn keys_that_do_not_fit_change_nothing() {
    run(async {
        let (encrypted, plain) = (server(1), server(2));
        for (server, numbers) in [(&encrypted, &[1_u8][..]), (&plain, &[][..])] {
            let repository = open(server, numbers, Access::Create).await.unwrap();
            repository.put("backups/1", marker()).await.unwrap();
        }
        let contents = || [&encrypted, &plain].map(|server| server.contents(&location()));
        let (before, needed) = (contents(), keys(&[1]).current_id().to_string());
        for access in [Access::Read, Access::Write, Access::Create] {
            for numbers in [&[][..], &[2_u8, 3][..]] {
                let error = open(&encrypted, numbers, access).await.unwrap_err();
                assert_eq!(error.fault, Fault::WrongKey);
                assert!(error.message.contains(&needed), "{error}");
                let names_key = error.message.contains(&format!("add the key {needed}"));
                assert_eq!(names_key, !numbers.is_empty(), "{error}");
            }
            let error = open(&plain, &[1], access).await.unwrap_err();
            assert_eq!(error.fault, Fault::NotEncrypted);
        }
        let reader = open(&plain, &[1], Access::ReadUnencrypted).await.unwrap();
        assert_eq!(reader.get("backups/1", 100).await, Ok(Some(marker())));
        reader.put("backups/2", marker()).await.unwrap_err();
        assert_eq!(contents(), before);

        // A new keyring would hide the loss of the old one.
        for name in ["encrypted/keyring", "encrypted/copies/keyring"] {
            encrypted.set(&location(), name, None);
        }
        let error = open(&encrypted, &[1], Access::Create).await.unwrap_err();
        assert_eq!(error.fault, Fault::Missing);
    });
}

#[test]
fn creators_that_race_agree_on_one_keyring() {
    for seed in 0..60_u64 {
        run(async {
            let server = server(seed);
            server.set_faults(SimFaults {
                is_down: false,
                latency_max: Duration::from_millis(seed % 3 * 40),
                loses_one_in: seed % 4 * 100,
                lacks_conditions: seed % 5 < 4,
            });
            let create = async || loop {
                match open(&server, &[1], Access::Create).await {
                    Ok(repository) => break repository.content_id(1),
                    Err(error) => assert_eq!(error.fault, Fault::Unreachable, "{seed}: {error}"),
                }
            };
            let count = if seed == 1 { 200 } else { 2 + seed % 7 };
            let ids = BTreeSet::from_iter(join_all((0..count).map(|_| create())).await);
            assert_eq!(ids, BTreeSet::from([create().await]), "{seed}");
        });
    }
}

#[test]
fn a_rotation_keeps_all_objects_readable() {
    run(async {
        let server = server(1);
        let old = open(&server, &[1], Access::Create).await.unwrap();
        old.put("first", marker()).await.unwrap();
        let both = open(&server, &[2, 1], Access::Write).await.unwrap();
        both.put("second", marker()).await.unwrap();
        old.put("third", marker()).await.unwrap();
        for number in [1, 2] {
            let reader = open(&server, &[number], Access::Read).await.unwrap();
            assert_eq!(reader.content_id(1), old.content_id(1));
            for name in ["first", "second", "third"] {
                assert_eq!(reader.get(name, 100).await, Ok(Some(marker())));
            }
        }
        let [one, two] = [1, 2].map(|number| keys(&[number]).current_id().to_string());
        let given = keys(&[2, 1]);
        for id in [two.as_str(), "../keyring"] {
            both.rekey(&given, Some(id)).await.unwrap_err();
        }
        assert_eq!(both.rekey(&given, Some(one.as_str())).await, Ok(vec![two]));
        let error = open(&server, &[1], Access::Read).await.unwrap_err();
        assert_eq!(error.fault, Fault::WrongKey);
        open(&server, &[2], Access::Read).await.unwrap();
    });
}

#[test]
fn writers_that_have_a_retired_key_do_not_bring_it_back() {
    for seed in 0..30_u64 {
        run(async {
            let server = &server(seed);
            open(server, &[1], Access::Create).await.unwrap();
            let command = open(server, &[2, 1], Access::Write).await.unwrap();
            server.set_faults(SimFaults {
                latency_max: Duration::from_millis(20),
                ..SimFaults::default()
            });
            let writers = (0..8_u64).map(|number| async move {
                tokio::time::sleep(Duration::from_millis(number * 15)).await;
                open(server, &[1], Access::Write).await
            });
            let (given, old) = (keys(&[2, 1]), keys(&[1]).current_id().to_string());
            let retiring = command.rekey(&given, Some(old.as_str()));
            tokio::join!(retiring, join_all(writers)).0.unwrap();
            open(server, &[1, 2], Access::Write).await.unwrap();
            let error = open(server, &[1], Access::Read).await.unwrap_err();
            assert_eq!(error.fault, Fault::WrongKey, "{seed}");
            open(server, &[2], Access::Read).await.unwrap();
        });
    }
}

#[test]
fn commands_that_retire_the_keys_of_each_other_leave_one() {
    for seed in 0..60_u64 {
        run(async {
            let server = server(seed);
            open(&server, &[1], Access::Create).await.unwrap();
            open(&server, &[2, 1], Access::Write).await.unwrap();
            server.set_faults(SimFaults {
                latency_max: Duration::from_millis(20),
                ..SimFaults::default()
            });
            let retire = async |own: u8, other: u8| {
                let id = keys(&[other]).current_id().to_string();
                let given = keys(&[own, other]);
                let command = open(&server, &[own, other], Access::Write).await.ok()?;
                command.rekey(&given, Some(id.as_str())).await.ok()
            };
            let (one, other) = tokio::join!(retire(1, 2), retire(2, 1));
            assert!(one.is_some() || other.is_some(), "{seed}");
            open(&server, &[1, 2], Access::Read).await.unwrap();
        });
    }
}

#[test]
fn one_bad_file_of_the_keyring_loses_nothing_and_a_writer_replaces_it() {
    run(async {
        let (server, location) = (server(1), location());
        let repository = open(&server, &[1], Access::Create).await.unwrap();
        repository.put("first", marker()).await.unwrap();
        let mut files = server.contents(&location);
        files.retain(|name, _| name.contains("/key"));
        assert_eq!(files.len(), 4);
        for (name, bytes) in &files {
            let mut changed = bytes.to_vec();
            changed[8] = if changed[8] == b'0' { b'1' } else { b'0' };
            for bad in [None, Some(vec![0; 4_096]), Some(changed)] {
                let bad = bad.map(Bytes::from);
                server.set(&location, name, bad.clone());
                let reader = open(&server, &[1], Access::Read).await.unwrap();
                assert_eq!(reader.get("first", 100).await, Ok(Some(marker())));
                assert_eq!(server.contents(&location).get(name), bad.as_ref());
                open(&server, &[1], Access::Write).await.unwrap();
                assert_eq!(server.contents(&location)[name].len(), bytes.len());
                assert_ne!(server.contents(&location).get(name), bad.as_ref());
            }
        }
    });
}
