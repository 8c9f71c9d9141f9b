//! Directories, locations and credentials.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use encryption::OsRandom;
use futures_util::future::join_all;
use node_env::spawn::local_runtime;
use node_env::{Rng as _, SeededRng};

use super::names;
use crate::directory::blocking;
use crate::directory_listing::Walk;
use crate::library::{failure, read_failure};
use crate::{
    Access, AllowedLocations, Conditional, Credentials, Fault, Location, Repository,
    fuzz_credentials, open_store,
};

#[test]
fn a_directory_stores_objects() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().join("new");
    let (location, credentials) = (
        Location::new(root.to_str().unwrap()),
        Credentials::default(),
    );
    let error = open_store(&location, &credentials, &[]).unwrap_err();
    assert_eq!(error.fault, Fault::Missing);
    let store = open_store(&location, &credentials, &[""]).unwrap();
    local_runtime().unwrap().block_on(async {
        let puts = (0..8_u8).map(|byte| store.put_if_absent("a/b/c", Bytes::from(vec![byte; 3])));
        let results = join_all(puts).await;
        let winners = results
            .iter()
            .filter(|one| **one == Ok(Conditional::Written));
        assert_eq!(winners.count(), 1);
        store.put("a/b/c", Bytes::from("new")).await.unwrap();
        assert_eq!(store.get("a/b/c", 3).await, Ok(Some(Bytes::from("new"))));
        assert_eq!(
            store.get("a/b/c", 2).await.unwrap_err().fault,
            Fault::Damaged
        );
        assert_eq!(store.head("a/b/c").await.unwrap().unwrap().bytes, 3);
        let mode = root.join("a").metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
        File::create(root.join("a/b/d#1")).unwrap();
        assert_eq!(names(store.list("a", None)).await, ["a/b/c"]);
        for _ in 0..2 {
            store.delete("a/b/c").await.unwrap();
        }
        assert_eq!(store.get("a/b/c", 3).await, Ok(None));
        std::fs::remove_dir_all(&root).unwrap();
        store.put("a/b/c", Bytes::new()).await.unwrap_err();
    });
}

#[test]
fn a_writer_removes_the_old_files_of_interrupted_writes() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path();
    std::fs::create_dir_all(root.join("a/b")).unwrap();
    for name in ["a/b/c", "a/b/old#1", "foreign#1"] {
        let file = File::create(root.join(name)).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }
    File::create(root.join("a/b/running#1")).unwrap();
    let location = Location::new(root.to_str().unwrap());
    let store = open_store(&location, &Credentials::default(), &[]).unwrap();
    local_runtime().unwrap().block_on(async {
        for (access, stays) in [(Access::Read, true), (Access::Write, false)] {
            let opening = Repository::open(
                Arc::clone(&store),
                &location,
                None,
                access,
                Arc::new(OsRandom),
            );
            let repository = opening.await.unwrap();
            for listed in ["", "a"] {
                assert_eq!(names(repository.list(listed, None)).await, ["a/b/c"]);
            }
            assert_eq!(root.join("a/b/old#1").exists(), stays);
        }
    });
    assert!(root.join("foreign#1").exists() && root.join("a/b/running#1").exists());
}

#[test]
fn a_writer_removes_old_empty_folders() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path();
    for name in ["a/old/deep", "a/used", "a/new", "top"] {
        std::fs::create_dir_all(root.join(name)).unwrap();
    }
    File::create(root.join("a/used/c")).unwrap();
    for name in ["a", "a/old", "a/old/deep", "a/used", "top"] {
        let old = File::open(root.join(name)).unwrap();
        old.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }
    let location = Location::new(root.to_str().unwrap());
    let store = open_store(&location, &Credentials::default(), &[]).unwrap();
    local_runtime().unwrap().block_on(async {
        assert_eq!(names(store.list("", None)).await, ["a/used/c"]);
        assert!(root.join("a/old/deep").exists());
        assert_eq!(names(store.list_and_clean("", None)).await, ["a/used/c"]);
    });
    let left = ["a/old", "a/used/c", "a/new", "top"].map(|name| root.join(name).exists());
    assert_eq!(left, [false, true, true, true]);
}

#[test]
fn a_put_succeeds_while_its_folders_are_removed() {
    let folder = tempfile::tempdir().unwrap();
    let location = Location::new(folder.path().to_str().unwrap());
    let store = open_store(&location, &Credentials::default(), &[]).unwrap();
    local_runtime().unwrap().block_on(async {
        for _ in 0..100 {
            std::fs::create_dir_all(folder.path().join("a/b/c")).unwrap();
            let mut walk = Walk::new(folder.path().to_owned(), "a", None, 3);
            walk.abandoned_before = Some(i64::MAX);
            let cleaning = blocking(move || Ok(walk.next_page(5).is_ok()));
            let (put, cleaned) = tokio::join!(store.put("a/b/c/d/e", Bytes::new()), cleaning);
            assert_eq!((put, cleaned), (Ok(()), Ok(true)));
            assert_eq!(names(store.list("a", None)).await, ["a/b/c/d/e"]);
            std::fs::remove_dir_all(folder.path().join("a/b")).unwrap();
        }
    });
}

#[test]
fn a_directory_is_listed_in_order_from_any_offset() {
    let (folder, mut rng) = (tempfile::tempdir().unwrap(), SeededRng::new(1));
    let mut all = BTreeSet::new();
    for _ in 0..80 {
        // These sort before and after the `/` that follows the folder `a`.
        let parts = ["a/", "a-/", "a0/", "b/", ""];
        let folders = String::from_iter((0..2).map(|_| parts[rng.index(parts.len())]));
        std::fs::create_dir_all(folder.path().join(&folders)).unwrap();
        let name = format!("{folders}a.{}", rng.below(12));
        File::create(folder.path().join(&name)).unwrap();
        all.insert(name);
    }
    for after in all.iter().map(String::as_str).chain(["", "a", "a/", "z"]) {
        let mut walk = Walk::new(folder.path().to_owned(), "", Some(after), 3);
        let pages = std::iter::repeat_with(|| walk.next_page(5).unwrap());
        let listed = pages.take_while(|page| !page.is_empty()).flatten();
        let expected = all.iter().filter(|name| name.as_str() > after).cloned();
        assert_eq!(
            Vec::from_iter(listed.map(|one| one.name)),
            Vec::from_iter(expected),
            "{after}"
        );
    }
}

#[test]
fn an_io_error_is_an_outage_except_in_the_read_of_an_object() {
    let error = object_store::Error::Generic {
        store: "test",
        source: Box::new(std::io::Error::from_raw_os_error(5)),
    };
    assert_eq!(failure(&error).fault, Fault::Unreachable);
    assert_eq!(read_failure(&error).fault, Fault::Unusable);
}

#[test]
fn a_node_goes_only_where_its_options_allow() {
    let allowed = AllowedLocations::parse("/mnt/backups, https://s3.example.com").unwrap();
    let bucket = |endpoint: Option<&str>, region: Option<&str>| Location {
        endpoint: endpoint.map(str::to_owned),
        region: region.map(str::to_owned),
        ..Location::new("s3://bucket/prefix")
    };
    for (location, is_allowed) in [
        (Location::new("/mnt/backups/one"), true),
        (Location::new("/mnt/backups2"), false),
        (Location::new("/mnt/backups/../other"), false),
        (Location::new("backups"), false),
        (Location::new("s3://id:secret@bucket"), false),
        (bucket(None, Some("eu-west-1")), true),
        (bucket(None, Some("example.org/")), false),
        (bucket(Some("https://s3.example.com:443/"), None), true),
        (bucket(Some("https://own.example.com"), None), true),
        (bucket(Some("http://s3.example.com"), None), false),
        (
            bucket(Some("https://s3.example.com.example.org"), None),
            false,
        ),
        (
            bucket(Some("https://id:secret@s3.example.com"), None),
            false,
        ),
    ] {
        let own = Some("https://own.example.com");
        let checked = location
            .check()
            .and_then(|()| allowed.check(&location, own));
        assert_eq!(checked.is_ok(), is_allowed, "{location:?}");
        assert!(!format!("{checked:?}").contains("secret"));
    }
    let by_default = AllowedLocations::default();
    by_default
        .check(&Location::new("/mnt/backups"), None)
        .unwrap_err();
    AllowedLocations::parse("backups").unwrap_err();
}

#[test]
fn a_file_of_credentials_is_never_quoted() {
    let text = "[default]\r\naws_access_key_id = hidden-id\nexport AWS_SECRET_ACCESS_KEY='hidden=key'\n# A note.\n";
    let credentials = Credentials::parse(text.as_bytes(), false).unwrap();
    assert_eq!(
        credentials.variable("AWS_SECRET_ACCESS_KEY"),
        Some("hidden=key")
    );
    assert_eq!(
        credentials.redact("hidden-id, hidden=key".to_owned()),
        "***, ***"
    );
    // Opening sends no request.
    let store = open_store(&Location::new("s3://bucket"), &credentials, &[]).unwrap();
    assert!(!format!("{store:?}").contains("hidden"));
    let mut rng = SeededRng::new(1);
    for _ in 0..2_000 {
        let mut bytes = text.as_bytes().to_vec();
        let at = rng.index(bytes.len());
        rng.fill(&mut bytes[at..=at]);
        fuzz_credentials(&bytes);
        let parsed = Credentials::parse(&bytes, false);
        assert!(!format!("{parsed:?}").contains("hidden"));
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_long_object_does_not_stay_in_the_page_cache() {
    let folder = tempfile::tempdir().unwrap();
    let read_from_disks = || {
        let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap_or_default();
        let line = counters.lines().find(|line| line.starts_with("read_bytes"));
        line.map(str::to_owned)
    };
    let is_on_disk_only = |name: &str| {
        let before = read_from_disks();
        std::fs::read(folder.path().join(name)).unwrap();
        read_from_disks() != before
    };
    let location = Location::new(folder.path().to_str().unwrap());
    let store = open_store(&location, &Credentials::default(), &[""]).unwrap();
    let bytes = Bytes::from(vec![7; 1 << 20]);
    let runtime = local_runtime().unwrap();
    runtime.block_on(async {
        store.put("a/control", bytes.clone()).await.unwrap();
        store.put("a/long", bytes.clone()).await.unwrap();
    });
    // A file system in memory keeps every page.
    let control = File::open(folder.path().join("a/control")).unwrap();
    rustix::fs::fadvise(control, 0, None, rustix::fs::Advice::DontNeed).unwrap();
    assert_eq!(is_on_disk_only("a/long"), is_on_disk_only("a/control"));
    let read = runtime.block_on(store.get("a/long", bytes.len()));
    assert_eq!(read, Ok(Some(bytes)));
}

#[cfg(target_os = "linux")]
#[test]
fn nothing_is_written_once_the_directory_is_on_another_file_system() {
    let folder = tempfile::tempdir().unwrap();
    let (mounted, root) = (folder.path().join("mounted"), folder.path().join("root"));
    std::fs::create_dir(&mounted).unwrap();
    std::os::unix::fs::symlink(&mounted, &root).unwrap();
    let location = Location::new(root.to_str().unwrap());
    let store = open_store(&location, &Credentials::default(), &[]).unwrap();
    // A test cannot unmount, so the name leads to the file system of processes instead, which takes no files.
    std::fs::remove_dir_all(&root).unwrap();
    std::os::unix::fs::symlink("/proc/self", &root).unwrap();
    let put = store.put("a", Bytes::new());
    let error = local_runtime().unwrap().block_on(put).unwrap_err();
    assert!(error.message.contains("unmounted"), "{error}");
    assert_eq!(error.fault, Fault::Unreachable);
}
