//! The status of encryption at rest.

use serde::{Deserialize, Serialize};

/// Encryption at rest on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncryptionStatus {
    /// Whether the node encrypts what it writes. Otherwise all its data is in the clear, and the next three fields are empty.
    pub enabled: bool,
    /// The ID of the master key that the next start needs.
    pub master_key: Option<String>,
    /// The number of data keys. Each rotation adds one.
    pub data_keys: usize,
    /// What is still in the clear.
    pub unencrypted: UnencryptedData,
    /// The ID of the first master key of backups, if they have keys of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_key: Option<String>,
    /// Why the next start would lack a master key, with the remedies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub key_problems: Vec<String>,
}

/// The files of an encrypting node that are still in the clear.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnencryptedData {
    /// The SSTables that compaction has yet to rewrite.
    pub sstables: u64,
    /// Their size.
    pub sstable_bytes: u64,
    /// The commit log segments, including those that were set aside as damaged.
    pub commitlog_segments: usize,
    /// The paths of the damaged data files that the engine has kept. The node does not read them, so some may be encrypted.
    pub damaged_files: Vec<String>,
    /// The tags of the snapshots that have such files.
    pub snapshots: Vec<String>,
    /// The paths of up to 100 other files that are not encrypted, and not known to hold no user data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_files: Vec<String>,
}

impl UnencryptedData {
    /// Whether nothing is in the clear.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
