//! Opens a directory or a bucket.

use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use object_store::local::LocalFileSystem;

use crate::bucket::{self, BucketOptions};
use crate::repository::{FOLDERS, Repository};

/// The library's files are readable by all, and have all data and password hashes. It syncs only the directories that it creates.
fn create_private(directory: &Path) -> std::io::Result<()> {
    let Some(parent) = directory.parent().filter(|_| !directory.exists()) else {
        return Ok(());
    };
    create_private(parent)?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    File::open(parent)?.sync_all()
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

fn open_directory(name: &str, creates: bool) -> Result<Repository, String> {
    let failed =
        |error: &dyn std::error::Error| format!("cannot open the directory {name}: {error}");
    let root = std::path::absolute(name).map_err(|error| failed(&error))?;
    if creates {
        for folder in FOLDERS {
            create_private(&root.join(folder)).map_err(|error| failed(&error))?;
        }
    }
    std::fs::read_dir(&root).map_err(|error| failed(&error))?;
    let store = LocalFileSystem::new_with_prefix(&root).map_err(|error| failed(&error))?;
    let mut repository = Repository::new(Box::new(store.with_fsync(true)), name);
    repository.resolved = Path::new(name).is_relative().then_some(root);
    Ok(repository)
}

/// Opens the location that a command line names. If it `creates`, a directory need not exist.
pub(crate) fn open(
    name: &str,
    s3: &BucketOptions<'_>,
    creates: bool,
) -> Result<Repository, String> {
    match name.split_once("://") {
        Some(("s3", path)) => bucket::open(path, s3),
        Some(_) => Err("a location is a directory or s3://BUCKET/PREFIX; name the S3 server with --endpoint".to_owned()),
        None if s3.endpoint.is_some() || s3.uses_instance_credentials || s3.is_virtual_hosted => Err(
            "--endpoint, --instance-credentials and --virtual-hosted need a location of the form s3://BUCKET/PREFIX".to_owned(),
        ),
        None => check_local(name, creates).and_then(|()| open_directory(name, creates)),
    }
}
