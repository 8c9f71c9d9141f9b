//! What is refused changes nothing.
#![expect(clippy::disallowed_methods, reason = "it damages real files")]

use std::fs;

use super::{count, cql, files, location, messina, refused, with_rows};

#[tokio::test]
async fn bad_files_and_unfit_tables_are_refused_before_any_import() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let (restore, verify) = (
        format!("restore {directory} --as copy"),
        format!("backup verify {directory}"),
    );
    refused(&node, &restore, "cannot open the directory").await;
    refused(
        &node,
        &format!("backup {directory} --only k.nope"),
        "no user table",
    )
    .await;
    refused(
        &node,
        &format!("backup {directory} --resume"),
        "no backup to resume",
    )
    .await;
    refused(&node, &restore, "no complete backup").await;
    messina(&node, &format!("backup {directory}"))
        .await
        .unwrap();

    let all = Vec::from_iter(files(&directory));
    let (manifest, chunk) = (&all[0], &all[1]);
    let changed = |path, at: usize| {
        let mut bytes = fs::read(path).unwrap();
        bytes[at] += 1;
        Some(bytes)
    };
    for (path, content, why) in [
        (chunk, None, "missing (rows of copy.t)"),
        (chunk, Some(Vec::new()), "damaged"),
        (chunk, changed(chunk, 50), "checksum mismatch"),
        (chunk, changed(chunk, 7), "newer"),
        (chunk, fs::read(&all[2]).ok(), "another file"),
        (manifest, changed(manifest, 100), "checksum mismatch"),
        (manifest, changed(manifest, 15), "newer"),
    ] {
        let intact = fs::read(path).unwrap();
        content
            .map_or_else(|| fs::remove_file(path), |bytes| fs::write(path, bytes))
            .unwrap();
        refused(&node, &restore, why).await;
        refused(&node, &verify, path.to_str().unwrap()).await;
        fs::write(path, intact).unwrap();
    }
    assert_eq!(
        count(
            &node,
            "system_schema.keyspaces WHERE keyspace_name = 'copy'"
        )
        .await,
        0
    );
    messina(&node, &verify).await.unwrap();

    refused(&node, &format!("restore {directory}"), "--merge").await;
    refused(
        &node,
        &format!("restore {directory} --id ../x"),
        "no such backup",
    )
    .await;
    refused(
        &node,
        &format!("restore {directory} --as a;b"),
        "--as takes",
    )
    .await;
    refused(&node, &format!("{restore} --replication 3"), "takes a map").await;
    for (name, columns, why) in [
        ("a", "p int PRIMARY KEY, v int", "saved as `regular text`"),
        ("b", "p text PRIMARY KEY, v text", "primary key"),
        (
            "c",
            "p int PRIMARY KEY, w text",
            "lacks the saved column `v`",
        ),
    ] {
        cql(&node, &format!("CREATE TABLE k.{name} ({columns})")).await;
        refused(&node, &format!("restore {directory} --as k.{name}"), why).await;
        assert_eq!(count(&node, &format!("k.{name}")).await, 0);
    }
    let masked = "
        CREATE TABLE k.m (p int PRIMARY KEY, v text MASKED WITH DEFAULT)
        DROP TABLE k.m
        CREATE TABLE k.m (p int PRIMARY KEY, v text)";
    cql(&node, masked).await;
    refused(&node, "restore --undo k.m", "saved with a mask").await;
    cql(&node, "TRUNCATE k.m\nALTER TABLE k.m RENAME p TO q").await;
    let output = messina(&node, "restore --undo k.m").await.unwrap();
    assert!(output.contains("It has no rows"), "{output}");
    // Columns go by name, and newer writes and deletions win.
    cql(&node, "ALTER TABLE k.c ADD v text\nDELETE FROM k.c WHERE p = 1\nUPDATE k.c SET v = 'new' WHERE p = 2").await;
    messina(&node, &format!("restore {directory} --as k.c --merge"))
        .await
        .unwrap();
    assert_eq!(
        count(&node, "k.c WHERE v = 'old' ALLOW FILTERING").await,
        38
    );
    assert_eq!(count(&node, "k.c WHERE w = 'old' ALLOW FILTERING").await, 0);
}
