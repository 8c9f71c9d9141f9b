//! A disk that can lose power: ext4 on a loop device, whose image has only what the kernel has written to the device.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

const BYTES: u64 = 512 << 20;

/// No periodic commit and no background initialisation, so the image rests while it is copied.
const MOUNT_OPTIONS: &str = "loop,commit=3600,noinit_itable";

pub(crate) struct Disk(TempDir);

impl Disk {
    /// Fails without root, loop devices or e2fsprogs.
    pub(crate) fn mount() -> Result<Self, String> {
        let disk = Self(TempDir::new().unwrap());
        fs::create_dir(disk.path()).unwrap();
        let image = File::create(disk.0.path().join("image")).unwrap();
        image.set_len(BYTES).unwrap();
        disk.run(&["mkfs.ext4", "-q", "image"])?;
        disk.run(&["mount", "-o", MOUNT_OPTIONS, "image", "mounted"])?;
        Ok(disk)
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.0.path().join("mounted")
    }

    /// Makes a node's folder a link to one on this disk.
    pub(crate) fn link(&self, workdir: &Path) {
        let folder = self.path().join("data");
        fs::create_dir(&folder).unwrap();
        File::open(self.path()).unwrap().sync_all().unwrap();
        std::os::unix::fs::symlink(folder, workdir).unwrap();
    }

    /// Loses all that is only in the page cache. No process may have a file open.
    #[expect(clippy::disallowed_methods, reason = "a file that must not survive")]
    pub(crate) fn lose_power(&self) {
        let unsynced = self.path().join("unsynced");
        fs::write(&unsynced, "lost").unwrap();
        for command in [
            &["cp", "--sparse=always", "image", "copy"][..],
            &["umount", "mounted"],
            &["mv", "copy", "image"],
            &["mount", "-o", MOUNT_OPTIONS, "image", "mounted"],
        ] {
            self.run(command).unwrap();
        }
        assert_eq!(fs::read(unsynced).unwrap_or_default(), b"");
    }

    fn run(&self, command: &[&str]) -> Result<(), String> {
        let output = Command::new(command[0])
            .args(&command[1..])
            .current_dir(self.0.path())
            .output()
            .map_err(|error| format!("{}: {error}", command[0]))?;
        if output.status.success() {
            return Ok(());
        }
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // It is not mounted if `mount` has failed.
        drop(self.run(&["umount", "--lazy", "mounted"]));
    }
}
