//! `encryptionstatus` and `rotatemasterkey`: encryption at rest on one node.

use clap::Command;
use http::Method;
use node_api_types::EncryptionStatus;

use crate::client::Client;
use crate::output::Output;
use crate::progress::size;

const PATH: &str = "/messina/encryption";

pub(crate) fn commands() -> [Command; 2] {
    [
        Command::new("encryptionstatus").about(
            "Print whether the node encrypts its data at rest, its master key, and what is still in the clear",
        ),
        Command::new("rotatemasterkey")
            .about("Load the node's master keys again, and rotate to the first one if it is new"),
    ]
}

pub(crate) async fn status(node: &Client<'_>) -> Result<Output, String> {
    let found: EncryptionStatus = node.get(PATH).await?;
    Ok(Output::new(lines(&found), found))
}

pub(crate) async fn rotate(node: &Client<'_>) -> Result<Output, String> {
    let before: EncryptionStatus = node.get(PATH).await?;
    node.wait(Method::POST, &format!("{PATH}/rotate")).await?;
    let after: EncryptionStatus = node.get(PATH).await?;
    let [old, new] = [&before, &after].map(|one| one.master_key.clone().unwrap_or_default());
    let line = if let (None, Some(key)) = (&after.master_key, &after.backup_key) {
        format!(
            "The master key of backups is {key}. It opens the scheduled location, if there is one."
        )
    } else if old == new {
        format!("The master key is still {new}. To rotate it, put a new key on the first line.")
    } else {
        format!(
            "Rotated the master key from {old} to {new}. Keep the old key for copies of the data directory, and for backups outside of the scheduled location until you run `messina backup rekey` on them."
        )
    };
    Ok(Output::new([line], after))
}

fn lines(status: &EncryptionStatus) -> Vec<String> {
    let mut lines = lines_of_data(status);
    let backup_key = status.backup_key.iter();
    lines.extend(backup_key.map(|key| format!("Master key of backups: {key}")));
    let problems = status.key_problems.iter();
    lines.extend(problems.map(|problem| format!("warning: {problem}")));
    lines
}

fn lines_of_data(status: &EncryptionStatus) -> Vec<String> {
    let Some(master_key) = &status.master_key else {
        return vec![
            "Encryption at rest is off; set encryption_key_file or encryption_key_command to turn it on.".to_owned(),
        ];
    };
    let found = &status.unencrypted;
    let heading = if found.is_empty() {
        "All data is encrypted."
    } else {
        "Still in the clear:"
    };
    let mut lines = vec![
        format!("Master key: {master_key}"),
        format!("Data keys: {}", status.data_keys),
        heading.to_owned(),
    ];
    if found.sstables > 0 {
        lines.push(format!(
            "  SSTables: {} ({}); compaction rewrites them",
            found.sstables,
            size(found.sstable_bytes)
        ));
    }
    if found.commitlog_segments > 0 {
        lines.push(format!(
            "  Commit log segments: {}; a flush removes them, but you must delete those named *.damaged",
            found.commitlog_segments
        ));
    }
    for path in &found.damaged_files {
        lines.push(format!(
            "  Damaged file {path}, if it predates encryption; delete it"
        ));
    }
    for path in &found.other_files {
        lines.push(format!(
            "  File {path:?}; a restart encrypts it if it is the node's, and otherwise move or delete it"
        ));
    }
    for tag in &found.snapshots {
        lines.push(format!(
            "  Snapshot {tag}; remove it with `messina nodetool clearsnapshot -t {tag}`"
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_names_what_is_in_the_clear_and_its_remedy() {
        let mut status = EncryptionStatus {
            enabled: true,
            master_key: Some("0a".to_owned()),
            data_keys: 1,
            ..EncryptionStatus::default()
        };
        assert_eq!(lines(&status)[2..], ["All data is encrypted."]);
        (
            status.unencrypted.sstables,
            status.unencrypted.sstable_bytes,
        ) = (2, 2_048);
        status.unencrypted.snapshots.push("old".to_owned());
        assert_eq!(
            lines(&status)[2..],
            [
                "Still in the clear:",
                "  SSTables: 2 (2.00 KiB); compaction rewrites them",
                "  Snapshot old; remove it with `messina nodetool clearsnapshot -t old`",
            ]
        );
    }
}
