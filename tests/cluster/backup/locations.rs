//! A mistyped location does not become a local directory.

use std::process::Command;

use messina_tests::program;

use super::with_rows;

#[tokio::test]
async fn a_location_that_looks_remote_is_refused() {
    let (node, folder) = (with_rows(&[]).await, tempfile::tempdir().unwrap());
    let (host, port) = (
        node.address().ip().to_string(),
        node.api("GET", "/v2/config/api_port").await.unwrap().1,
    );
    let run = |words: &[&str]| {
        let mut command = Command::new(program());
        command
            .env_clear()
            .current_dir(&folder)
            .arg("backup")
            .args(words);
        let output = command
            .args(["--host", &host, "--port", &port])
            .output()
            .unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    for name in [
        "s3:/b/x",
        "S3:b/x",
        "s3//b/x",
        "ann@host:/x",
        "host:x",
        "minio01:9000/b",
        "10.0.0.12:22/b",
        "~/x",
    ] {
        let said = run(&[name]);
        assert!(said.contains("; write "), "{name}: {said}");
    }
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 0);
    let root = folder.path().canonicalize().unwrap();
    for name in ["at-2026-01-01T10:15:00", "a/b:c", "./s3:/b"] {
        let (said, path) = (run(&[name]), root.join(name.trim_start_matches("./")));
        assert!(
            said.contains(&format!("It is in {}\n", path.display())),
            "{said}"
        );
    }
    let whole = root.join("a/b:c");
    let said = run(&[whole.to_str().unwrap()]);
    assert!(
        said.lines().any(|line| line.ends_with(" are new.")),
        "{said}"
    );

    let mut manifests = std::fs::read_dir(whole.join("backups")).unwrap();
    std::fs::File::create(manifests.next().unwrap().unwrap().path()).unwrap();
    let mut list = Command::new(program());
    let list = list.args(["backup", "list"]).arg(whole).output().unwrap();
    let lines = String::from_utf8(list.stdout).unwrap();
    assert_eq!(
        (list.status.code(), lines.lines().count()),
        (Some(1), 2),
        "{lines}"
    );

    // What an earlier release has saved there can be read, but gets no new backup.
    assert!(run(&["verify", "s3:/b"]).contains("is intact"));
    assert!(run(&["s3:/b"]).contains("looks like a remote one"));
}
