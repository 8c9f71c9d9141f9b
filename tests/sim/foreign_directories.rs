//! Directories that are not this node's, or not all of them: the node does not start in them and leaves nothing there.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use backend::{KeepAll, OpenOptions};
use node_env::files::{Access, Crash, read_all};
use node_env::{Files as _, SyncPoint};

use crate::machine::{Machine, run};

#[test]
fn not_even_a_lock_file_is_left_in_a_directory_of_somebody_else() {
    run(1, async {
        let mut machine = Machine::new(1);
        let files = machine.sim.files.clone();
        let directory = Path::new("/node");
        let test = SyncPoint("test");
        files.create_dir_all(directory, test).unwrap();
        files.create(&directory.join("notes.txt"), 0, test).unwrap();
        let before = files.list(directory).unwrap();
        let Err(error) = machine.boot(1).await else {
            panic!("the node started among notes")
        };
        assert!(error.to_string().contains("notes.txt"), "{error}");
        assert_eq!(files.list(directory).unwrap(), before);
    });
}

/// A machine whose node had a table and some rows when it was killed for the second time.
async fn machine_with_rows(seed: u64) -> Machine {
    let mut machine = Machine::new(seed);
    for statements in [
        &[
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE TABLE k.t (p int PRIMARY KEY)",
            "INSERT INTO k.t (p) VALUES (1)",
        ][..],
        &["INSERT INTO k.t (p) VALUES (2)"],
    ] {
        let node = machine.boot(1).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        for statement in statements {
            client.query(statement).await.unwrap();
        }
        drop(client);
        // Old logs go when their rows are in the engine.
        tokio::time::sleep(Duration::from_secs(5)).await;
        machine.crash(Some(node), Crash::Process, seed).await;
    }
    machine
}

/// Starts a node that must refuse and leave both directories as they are; what it says.
async fn refused(machine: &mut Machine) -> String {
    let files = machine.sim.files.clone();
    let content = || ["/node", "/node/log"].map(|folder| files.list(Path::new(folder)).unwrap());
    let before = content();
    let Err(error) = machine.boot(1).await else {
        panic!("the node started")
    };
    assert_eq!(content(), before);
    machine.crash(None, Crash::Process, 1).await;
    error.to_string()
}

#[test]
fn logs_without_their_data_are_rejected_and_kept() {
    run(2, async {
        let mut machine = machine_with_rows(2).await;
        let engine = Path::new("/node/engine");
        machine.disk.remove_directory(engine);
        // Opening makes an empty database.
        let factory = machine.engine.factory(&machine.disk);
        drop(factory.open(&OpenOptions::new(engine), Arc::new(KeepAll)));
        let why = refused(&mut machine).await;
        machine.disk.remove_directory(engine);
        assert!(why.contains("/node/engine"), "{why}");
        for file in ["/node/FORMAT", "/node/BALLOT_FLOOR"] {
            machine.sim.files.remove(Path::new(file)).unwrap();
        }
        let why = refused(&mut machine).await;
        assert!(why.contains("/node/log"), "{why}");
    });
}

#[test]
fn the_logs_of_another_node_are_rejected_and_kept() {
    run(3, async {
        let (mut ours, theirs) = (machine_with_rows(3).await, machine_with_rows(4).await);
        let format = Path::new("/node/log/FORMAT");
        let open = |machine: &Machine| machine.sim.files.open(format, Access::ReadWrite).unwrap();
        let read = |machine| read_all(&*open(machine), 1_000).unwrap();
        let (own, foreign) = (read(&ours), read(&theirs));
        assert_ne!(own, foreign);
        open(&ours).write_at(0, &foreign).unwrap();
        let why = refused(&mut ours).await;
        assert!(why.contains("belongs to another data directory"), "{why}");
        open(&ours).write_at(0, &own).unwrap();
        let node = ours.boot(1).await.unwrap();
        node.stop().await;
    });
}
