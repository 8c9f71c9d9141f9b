//! Where an export goes. A file replaces the old one only when it is complete.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::TempPath;

use crate::error::{Error, printable};
use crate::statement::path;

pub(super) struct Output {
    name: String,
    /// `None` for standard output.
    file: Option<File>,
    /// The file while it is written, and its name afterwards.
    rename: Option<(TempPath, PathBuf)>,
    is_closed: bool,
}

impl Output {
    pub(super) fn create(file: Option<&str>) -> Result<Self, Error> {
        let name = file.unwrap_or("standard output").to_owned();
        let mut output = Self {
            name,
            file: None,
            rename: None,
            is_closed: false,
        };
        if let Some(file) = file {
            output
                .open(&path(file))
                .map_err(|error| output.failure(&error))?;
        }
        Ok(output)
    }

    fn open(&mut self, path: &Path) -> io::Result<()> {
        let old = fs::metadata(path).ok();
        if let Some(old) = &old {
            // Renaming would get around a file's write protection.
            let file = File::options().append(true).open(path)?;
            if !old.is_file() || path.starts_with("/dev/fd") || path == Path::new("/dev/stdout") {
                self.file = Some(file);
                return Ok(());
            }
        }
        let target = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
        let folder = target.parent().unwrap_or(&target);
        fs::metadata(folder)?;
        let (file, partial) = tempfile::Builder::new()
            .prefix("export-")
            .suffix(".partial")
            .permissions(old.map_or(Permissions::from_mode(0o666), |old| old.permissions()))
            .tempfile_in(folder)?
            .into_parts();
        (self.file, self.rename) = (Some(file), Some((partial, target)));
        Ok(())
    }

    fn failure(&self, error: &io::Error) -> Error {
        format!("cannot write {}: {error}", self.name).into()
    }

    pub(super) fn is_terminal(&self) -> bool {
        (self.file.as_ref()).map_or_else(|| io::stdout().is_terminal(), File::is_terminal)
    }

    /// Whether the reader of the pipe has gone.
    pub(super) const fn is_closed(&self) -> bool {
        self.is_closed
    }

    pub(super) fn write(&mut self, text: &str) -> Result<(), Error> {
        let shown: Option<String> = self.is_terminal().then(|| {
            let cells = |line: &str| {
                line.split('\t')
                    .map(printable)
                    .collect::<Vec<_>>()
                    .join("\t")
            };
            text.split_terminator('\n')
                .map(|line| cells(line) + "\n")
                .collect()
        });
        let bytes = shown.as_deref().unwrap_or(text).as_bytes();
        let written = match &mut self.file {
            Some(file) => file.write_all(bytes),
            None => io::stdout().write_all(bytes),
        };
        written.map_err(|error| {
            self.is_closed = self.file.is_none() && error.kind() == ErrorKind::BrokenPipe;
            self.failure(&error)
        })
    }

    pub(super) fn finish(&mut self) -> Result<(), Error> {
        let finished = match self.file.as_ref().zip(self.rename.take()) {
            Some((file, (partial, target))) => {
                file.sync_all().and_then(|()| Ok(partial.persist(target)?))
            }
            None => io::stdout().flush(),
        };
        finished.map_err(|error| self.failure(&error))
    }
}
