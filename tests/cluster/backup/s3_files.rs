//! Files that are missing, damaged, archived or unreadable: each gets its own advice, and no new backup builds on one.

use super::mock_s3::{MockS3, Request, error, ok};
use super::with_rows;

#[tokio::test]
async fn only_a_damaged_file_is_to_be_deleted() {
    let (node, s3) = (with_rows(&[]).await, MockS3::start().await);
    s3.run(&node, "backup", |_| None).await.unwrap();
    for command in ["backup verify", "restore --as copy"] {
        for (status, code, advice) in [
            (400, "ExpiredToken", "renew the credentials"),
            (403, "AccessDenied", "permissions"),
            (403, "InvalidObjectState", "restore the archived files"),
            (404, "NoSuchBucket", "bucket does not exist"),
            (404, "NoSuchAccessPoint", "NoSuchAccessPoint"),
            (404, "NoSuchKey", "it is missing"),
            (200, "APageOfAProxy", "another length"),
        ] {
            let refuse = |request: &Request| request.reads_chunk().then(|| error(status, code));
            let why = s3.run(&node, command, refuse).await.unwrap_err();
            assert!(why.contains(advice), "{why}");
            assert_eq!(
                why.matches("may be intact").count(),
                usize::from(code != "NoSuchKey"),
                "{why}"
            );
            for word in ["delete", "damaged", "secret"] {
                assert!(!why.to_lowercase().contains(word), "{why}");
            }
        }
    }
    let mut garbled = Some(ok("garbled on its way"));
    let once = |request: &Request| garbled.take_if(|_| request.reads_chunk());
    s3.run(&node, "backup verify", once).await.unwrap();

    // The version of the format.
    s3.change_chunk(|chunk| chunk.bytes[7] += 1);
    let why = s3.run(&node, "backup verify", |_| None).await.unwrap_err();
    assert!(why.contains("newer") && !why.contains("Delete"), "{why}");
    s3.change_chunk(|chunk| chunk.bytes.truncate(10));
    let why = s3.run(&node, "backup verify", |_| None).await.unwrap_err();
    assert!(
        why.contains("it is damaged") && why.contains("Delete"),
        "{why}"
    );

    for folder in ["/backups/", "/pending/"] {
        let refuse = |request: &Request| {
            request
                .target
                .contains(folder)
                .then(|| error(403, "AccessDenied"))
        };
        let why = s3.run(&node, "backup list", refuse).await.unwrap_err();
        assert!(why.contains("AccessDenied"), "{why}");
    }
}

#[tokio::test]
async fn a_backup_builds_only_on_files_that_can_be_read() {
    let (node, s3) = (with_rows(&[]).await, MockS3::start().await);
    let uploads =
        || s3.count(|request| request.method == "PUT" && request.target.contains("/chunks/"));
    s3.run(&node, "backup", |_| None).await.unwrap();
    let all = uploads();
    assert!(all > 2, "the listing needs several pages");
    for (class, is_archived, expected) in [
        ("GLACIER_IR", false, 0),
        ("DEEP_ARCHIVE", true, 1),
        // It was restored for some days.
        ("GLACIER", false, 1),
        ("INTELLIGENT_TIERING", true, all),
    ] {
        s3.change_chunk(|chunk| (chunk.class, chunk.is_archived) = (class, is_archived));
        s3.run(&node, "backup", |_| None).await.unwrap();
        assert_eq!(uploads(), expected, "{class}");
        s3.run(&node, "backup verify", |_| None).await.unwrap();
    }
    s3.change_chunk(|chunk| chunk.bytes[50] ^= 1);
    s3.run(&node, "backup", |_| None).await.unwrap();
    s3.run(&node, "backup verify", |_| None).await.unwrap();

    let write_only = |request: &Request| request.reads_chunk().then(|| error(403, "AccessDenied"));
    let summary = s3.run(&node, "backup", write_only).await.unwrap();
    assert!(summary.contains("\nWarning: it shares files"), "{summary}");
}
