//! Opens the directory or the bucket that a command line names.

use std::path::Path;
use std::sync::Arc;

use encryption::{MasterKeys, OsRandom};
use node_repository::{
    Access, Credentials, Error, FORMAT_1_FOLDERS, Fault, Location, has_encrypted_format_1,
    open_store,
};

use crate::repository::Repository;

/// What the flags say of a location.
pub(crate) struct Target {
    pub(crate) location: Location,
    pub(crate) uses_instance_credentials: bool,
    pub(crate) keys: Option<MasterKeys>,
}

/// Whether the first colon of a name is that of a time of day, as in `backup-10:15`.
fn has_time_of_day(name: &str) -> bool {
    name.split_once(':').is_some_and(|(hours, minutes)| {
        hours.bytes().rev().take_while(u8::is_ascii_digit).count() >= 2
            && hours.parse::<std::net::Ipv4Addr>().is_err()
            && minutes.bytes().take_while(u8::is_ascii_digit).count() == 2
    })
}

/// Refuses a relative path that was probably meant for another machine. A backup there would be lost with this one.
fn check_local(name: &str, creates: bool) -> Result<(), String> {
    let first = name.split('/').next().unwrap_or_default();
    let lowercase = name.to_ascii_lowercase();
    let is_remote = ["s3:", "s3//", "s3;/"]
        .iter()
        .any(|start| lowercase.starts_with(start))
        || first.ends_with(':')
        || first.contains(':') && first.contains('@');
    let is_doubtful = first == "~" || first.contains(':') && !has_time_of_day(first);
    // Backups that a mistake has put there can still be read.
    let is_refused = if Path::new(name).is_dir() {
        is_remote && creates
    } else {
        is_remote || is_doubtful
    };
    // The name is not quoted, because it may have a password.
    if !is_refused {
        Ok(())
    } else if first == "~" {
        Err("the shell has not expanded the `~` of the location; write the whole path".to_owned())
    } else {
        Err("the location looks like a remote one; write s3://BUCKET/PREFIX, or mount a remote directory. For a local directory of this name, begin it with ./".to_owned())
    }
}

/// Whether a directory of this machine has, or has begun, backups of any format.
pub(crate) fn holds_backups(path: &str) -> bool {
    let mut folders = FORMAT_1_FOLDERS
        .into_iter()
        .chain(["format-2", "encrypted"]);
    folders.any(|folder| Path::new(path).join(folder).is_dir())
}

/// Fails before any write if the bucket is missing, because opening lists it. Some S3 servers create a bucket with the first write,
/// which would hide a mistyped name.
pub(crate) async fn open(target: &Target, access: Access) -> Result<Repository, String> {
    try_open(target, access).await.map_err(String::from)
}

/// Whether the command, which has failed to open the location with this error, would find no backup there that it reads itself.
pub(crate) async fn is_only_for_nodes(target: &Target, error: &Error) -> bool {
    if error.fault != Fault::WrongKey {
        return false;
    }
    let credentials = Credentials::from_environment(target.uses_instance_credentials);
    let Ok(store) = open_store(&target.location, &credentials, &[]) else {
        return false;
    };
    has_encrypted_format_1(&*store).await == Ok(false)
}

/// As [`open`], with the kind of the error.
pub(crate) async fn try_open(target: &Target, access: Access) -> Result<Repository, Error> {
    let (location, creates) = (&target.location, access == Access::Create);
    let mut resolved = None;
    if location.is_directory() {
        if location.endpoint.is_some()
            || location.is_virtual_hosted
            || target.uses_instance_credentials
        {
            let why = "--endpoint, --instance-credentials and --virtual-hosted need a location of the form s3://BUCKET/PREFIX";
            return Err(Error::new(Fault::Refused, why));
        }
        check_local(&location.url, creates).map_err(|why| Error::new(Fault::Refused, why))?;
        if Path::new(&location.url).is_relative() {
            resolved = std::path::absolute(&location.url).ok();
        }
    }
    let create: &[&str] = if !creates {
        &[]
    } else if target.keys.is_some() {
        &[""]
    } else {
        &FORMAT_1_FOLDERS
    };
    let credentials = Credentials::from_environment(target.uses_instance_credentials);
    let store = open_store(location, &credentials, create)?;
    let (keys, random) = (target.keys.as_ref(), Arc::new(OsRandom));
    let opened = node_repository::Repository::open(store, location, keys, access, random).await;
    let objects = opened.map_err(|mut error| {
        if error.fault == Fault::WrongKey && keys.is_none() {
            error.message += "; pass --key-file or --key-command";
        }
        error
    })?;
    Ok(Repository::new(objects, resolved))
}
