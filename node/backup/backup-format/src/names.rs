//! The names of the objects. All lie in one folder, which no command of format 1 reads or prunes.

use node_snapshot::Id;

use crate::backup_id::BackupId;
use crate::manifest::PartRef;

pub(crate) const ROOTS: &str = "format-2/backups";
pub(crate) const CLUSTER: &str = "format-2/cluster";
pub(crate) const PINS: &str = "format-2/pins";
pub(crate) const NODES: &str = "format-2/nodes";

pub(crate) fn root(id: BackupId) -> String {
    format!("{ROOTS}/{id}")
}

pub(crate) fn schema(id: BackupId) -> String {
    format!("{CLUSTER}/{id}/schema")
}

/// The folder in which leaders keep what they know of an unfinished backup. A prune deletes it with the backup.
#[must_use]
pub fn draft_folder(id: BackupId) -> String {
    format!("{CLUSTER}/{id}/drafts")
}

/// It says which backup was the newest when the backup `id` began.
pub(crate) fn follows(id: BackupId, newest: Option<BackupId>) -> String {
    let newest = newest.map_or_else(|| "none".to_owned(), String::from);
    format!("{CLUSTER}/{id}/follows/{newest}")
}

pub(crate) fn parse_follows(name: &str) -> Option<(BackupId, Option<BackupId>)> {
    let id = backup_in(CLUSTER, name)?;
    let newest = BackupId::parse(name.rsplit_once('/')?.1);
    (follows(id, newest) == name).then_some((id, newest))
}

pub(crate) fn manifests(host: Id) -> String {
    format!("{NODES}/{host}/manifests")
}

pub(crate) fn node_manifest(host: Id, id: BackupId, unique: u64) -> String {
    format!("{}/{id}/node_{unique:016x}", manifests(host))
}

/// The name says which ranges the part has, so a listing is the index of an unfinished backup.
pub(crate) fn part(host: Id, part: &PartRef) -> String {
    let (id, (first_table, first), (last_table, last)) = (part.backup, part.first, part.last);
    format!(
        "{}/{id}/{first_table}_{first}_{last_table}_{last}_{:016x}",
        manifests(host),
        part.unique
    )
}

pub(crate) fn parse_part(host: Id, name: &str, bytes: u64) -> Option<PartRef> {
    let mut fields = name.rsplit_once('/')?.1.split('_');
    let mut position = || {
        Some((
            parse_id(fields.next()?)?,
            fields.next()?.parse::<i64>().ok()?,
        ))
    };
    let (first, last) = (position()?, position()?);
    let found = PartRef {
        backup: backup_in(&manifests(host), name)?,
        first,
        last,
        unique: u64::from_str_radix(fields.next()?, 16).ok()?,
        bytes: usize::try_from(bytes).ok()?,
    };
    (part(host, &found) == name).then_some(found)
}

pub(crate) fn data_folder(host: Id) -> String {
    format!("{NODES}/{host}/data")
}

/// The names ascend as the IDs do. The folders keep a directory from getting millions of files.
pub(crate) fn data(host: Id, object: Id) -> String {
    let (backup, fan) = (object.0 >> 64, (object.0 >> 56) & 0xff);
    format!("{}/{backup:016x}/{fan:02x}/{object}", data_folder(host))
}

pub(crate) fn damage_folder(host: Id) -> String {
    format!("{NODES}/{host}/damaged")
}

pub(crate) fn damage(host: Id, object: Id) -> String {
    format!("{}/{object}", damage_folder(host))
}

pub(crate) fn parse_id(text: &str) -> Option<Id> {
    let id = Id(u128::from_str_radix(text, 16).ok()?);
    (id.to_string() == text).then_some(id)
}

/// The ID with which a name ends.
pub(crate) fn last_id(name: &str) -> Option<Id> {
    parse_id(name.rsplit_once('/')?.1)
}

/// The part of a name that follows a folder.
pub(crate) fn child<'n>(folder: &str, name: &'n str) -> Option<&'n str> {
    let rest = name.strip_prefix(folder)?.strip_prefix('/')?;
    rest.split('/').next()
}

pub(crate) fn backup_in(folder: &str, name: &str) -> Option<BackupId> {
    BackupId::parse(child(folder, name)?)
}

/// A name that is greater than all below a folder, and less than those of the next.
pub(crate) fn after_all(folder: &str) -> String {
    format!("{folder}/~")
}
