//! `messina restore --at latest`, and the procedure for a lost cluster.

use super::point_in_time::{ALLOWED, back_up, folder};
use super::schedule::says;
use super::scheduled_sources::{archived_time, back_up_and_write, damage};
use super::{POINTS, count, cql, inject, messina, refused, single, with_rows};

#[tokio::test]
async fn a_lost_cluster_gets_its_archived_writes_and_is_told_what_it_lacks() {
    let (_folder, location) = folder();
    let source = with_rows(&[ALLOWED, &location]).await;
    back_up_and_write(&source, &location).await;
    archived_time(&source, &location).await;
    drop(source);

    let (node, line) = (
        single(&[ALLOWED, &location]).await,
        format!("restore {location}"),
    );
    let (dry_run, warning) = (format!("{line} --dry-run"), "--at latest restores them");
    let said = says(&node, &dry_run, warning).await;
    let id = said.split_whitespace().nth(2).unwrap();
    let said = says(&node, &format!("{dry_run} --id {id}"), "Dry run").await;
    assert!(
        !said.contains(warning) && !said.contains("--replication"),
        "{said}"
    );
    let map = "{'class':'NetworkTopologyStrategy','replication_factor':3}";
    let too_many = format!("{dry_run} --replication {map}");
    says(&node, &too_many, "keyspace k asks for 3 replicas").await;

    let summary = says(&node, &format!("{line} --at latest"), "--take-over").await;
    assert!(summary.contains("with the writes up to 20"), "{summary}");
    assert_eq!(count(&node, "k.t").await, 41);
}

#[tokio::test]
async fn a_repeated_restore_of_the_latest_time_keeps_its_first_time() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    back_up_and_write(&node, &location).await;
    archived_time(&node, &location).await;
    let (latest, point) = (
        format!("restore {location} --at latest"),
        "restore_before_import",
    );
    let line = format!("{latest} --only k --as past");
    inject(&node, &format!("{point}?action=fail")).await;
    let impatient = format!("{line} --retry-timeout 1");
    refused(&node, &impatient, "the latest restorable time is --at 20").await;
    let path = format!("{POINTS}/{point}");
    node.api("DELETE", &path).await.unwrap();

    cql(&node, "INSERT INTO k.t (p) VALUES (41)").await;
    archived_time(&node, &location).await;
    let other = format!("{latest} --only k.t --as past.t --merge");
    refused(&node, &other, "is in an unfinished restore").await;
    messina(&node, &line).await.unwrap();
    assert_eq!(count(&node, "past.t").await, 41);

    // The time of a restore that has ended no longer holds.
    cql(&node, "DROP KEYSPACE past").await;
    messina(&node, &line).await.unwrap();
    assert_eq!(count(&node, "past.t").await, 42);
}

#[tokio::test]
async fn a_location_without_an_archive_has_no_latest_time_and_no_warning() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    back_up(&node, &location, false).await;
    let line = format!("restore {location} --only k --as copy --dry-run");
    let said = says(&node, &line, "Dry run").await;
    assert!(!said.contains("--at latest"), "{said}");
    refused(&node, &format!("{line} --at latest"), "can restore no time").await;
}

#[tokio::test]
async fn the_latest_time_is_not_taken_in_place_of_a_later_backup() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    back_up_and_write(&node, &location).await;
    archived_time(&node, &location).await;
    back_up(&node, &location, false).await;
    messina(&node, "backup schedule run").await.unwrap();
    let line = format!("restore {location} --only k --as copy --at latest");
    refused(&node, &line, "is later than the last restorable time").await;
    // A newer backup whose root is damaged does not hide it.
    messina(&node, "backup schedule run").await.unwrap();
    let roots = std::fs::read_dir(format!("{location}/format-2/backups")).unwrap();
    let newest = roots.map(|root| root.unwrap().path()).max().unwrap();
    damage(&location, &[newest.to_str().unwrap()]);
    refused(&node, &line, "is later than the last restorable time").await;
}

#[tokio::test]
async fn a_replacement_brings_no_dropped_role_back_unless_it_is_asked_to() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    cql(&node, "CREATE SERVICE LEVEL gone").await;
    back_up(&node, &location, false).await;
    let (line, roles) = (
        format!("restore {location} --replace --yes --dry-run"),
        "roles, service levels",
    );
    says(&node, &format!("{line} --roles"), roles).await;
    assert!(!says(&node, &line, "Dry run").await.contains(roles));
}

#[tokio::test]
async fn the_latest_time_has_its_own_service_levels_and_not_those_of_the_backup() {
    let (_folder, location) = folder();
    let source = with_rows(&[ALLOWED, &location]).await;
    cql(&source, "CREATE SERVICE LEVEL former").await;
    back_up_and_write(&source, &location).await;
    cql(
        &source,
        "DROP SERVICE LEVEL former\nCREATE SERVICE LEVEL later",
    )
    .await;
    archived_time(&source, &location).await;
    drop(source);

    let node = single(&[ALLOWED, &location]).await;
    says(
        &node,
        &format!("restore {location} --at latest"),
        "Restored",
    )
    .await;
    for (name, rows) in [("former", 0), ("later", 1)] {
        let from = format!("system.service_levels_v2 WHERE service_level = '{name}'");
        assert_eq!(count(&node, &from).await, rows, "{name}");
    }
}

#[tokio::test]
async fn a_damaged_schema_of_an_ended_timeline_does_not_stop_the_latest_time() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    back_up_and_write(&node, &location).await;
    archived_time(&node, &location).await;
    back_up(&node, &location, false).await;
    damage(&location, &["/archive/", "/schema/"]);
    back_up(&node, &location, true).await;
    messina(&node, "backup schedule run").await.unwrap();
    archived_time(&node, &location).await;
    let line = format!("restore {location} --only k --as copy --at latest");
    messina(&node, &line).await.unwrap();
    assert_eq!(count(&node, "copy.t").await, 41);
}
