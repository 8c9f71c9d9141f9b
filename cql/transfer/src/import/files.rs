//! The files of an import, and the thread that reads them.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cql_client::Environment;
use tokio::sync::mpsc::{self, Receiver, Sender};

use super::detect::Target;
use super::input::Stdin;
use super::reader::{Chunk, Reader};
use crate::error::Error;
use crate::statement::path;

pub(super) enum Message<T> {
    Chunk(T),
    /// A file has ended.
    Notes(Vec<String>),
    Failed(String),
}

impl<T> Message<T> {
    pub(super) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Message<U> {
        match self {
            Self::Chunk(chunk) => Message::Chunk(convert(chunk)),
            Self::Notes(notes) => Message::Notes(notes),
            Self::Failed(why) => Message::Failed(why),
        }
    }
}

pub(super) struct Files {
    paths: Vec<PathBuf>,
    stdin: Option<Box<dyn Read + Send>>,
}

impl Files {
    /// As in cqlsh, `names` may have several, between commas or by a `*`.
    pub(super) fn new(
        names: Option<&str>,
        input: Option<Box<dyn Read + Send>>,
    ) -> Result<Self, Error> {
        let Some(names) = names else {
            let stdin = input.or_else(|| Some(Box::new(Stdin::default())));
            return Ok(Self {
                paths: Vec::new(),
                stdin,
            });
        };
        if path(names).exists() {
            return Ok(Self {
                paths: vec![path(names)],
                stdin: None,
            });
        }
        let mut paths = Vec::new();
        for name in names.split(',').map(str::trim) {
            let found = matching(&path(name));
            if found.is_empty() {
                let here = std::env::current_dir().unwrap_or_default();
                return Err(format!(
                    "there is no file '{name}'; the current directory is {}",
                    here.display()
                )
                .into());
            }
            paths.extend(found);
        }
        Ok(Self { paths, stdin: None })
    }

    /// `None` for a pipe.
    pub(super) fn bytes(&self) -> Option<u64> {
        let len = |path| {
            fs::metadata(path)
                .ok()
                .filter(fs::Metadata::is_file)
                .map(|file| file.len())
        };
        self.paths
            .iter()
            .map(len)
            .sum::<Option<u64>>()
            .filter(|_| self.stdin.is_none())
    }

    /// The thread ends with the files, or when the receiver is dropped.
    pub(super) fn read(
        self,
        environment: &dyn Environment,
        target: Arc<Target>,
    ) -> Result<Receiver<Message<Chunk>>, Error> {
        let (sender, receiver) = mpsc::channel(2);
        // Not a thread of the runtime, which would wait for it while it waits for a terminal.
        let job = Box::new(move || {
            let read = std::panic::AssertUnwindSafe(|| self.send(&target, &sender));
            let result = std::panic::catch_unwind(read);
            if let Err(why) = result.unwrap_or_else(|_| Err("the reader has crashed".to_owned())) {
                let _ = sender.blocking_send(Message::Failed(why));
            }
        });
        let started = environment.spawn_thread("COPY reader", job);
        started.map_err(|error| format!("cannot start a thread: {error}"))?;
        Ok(receiver)
    }

    fn send(self, target: &Target, sender: &Sender<Message<Chunk>>) -> Result<(), String> {
        let has_several = self.paths.len() > 1;
        let stdin = self.stdin.map(|stdin| ("STDIN".to_owned(), Ok(stdin)));
        let files = self.paths.iter().map(|path| {
            let file = File::open(path).map(|file| Box::new(file) as Box<dyn Read + Send>);
            (path.display().to_string(), file)
        });
        let mut limits = None;
        for (name, source) in stdin.into_iter().chain(files) {
            let failure = |why: String| format!("cannot import {name}: {why}");
            let source = source.map_err(|error| failure(error.to_string()))?;
            let mut reader = Reader::new(&name, source, target).map_err(failure)?;
            (reader.skip, reader.left) = limits.unwrap_or((reader.skip, reader.left));
            while let Some(chunk) = reader.chunk().map_err(failure)? {
                sender
                    .blocking_send(Message::Chunk(chunk))
                    .map_err(|e| e.to_string())?;
            }
            limits = Some((reader.skip, reader.left));
            let named = |note| {
                if has_several {
                    format!("{name}: {note}")
                } else {
                    note
                }
            };
            let notes = reader.notes().into_iter().map(named).collect();
            sender
                .blocking_send(Message::Notes(notes))
                .map_err(|e| e.to_string())?;
        }
        Ok(())
    }
}

/// The file itself, or those whose names match its name with `*`.
fn matching(pattern: &Path) -> Vec<PathBuf> {
    if pattern.exists() {
        return vec![pattern.to_owned()];
    }
    let name = pattern.file_name().unwrap_or_default().to_string_lossy();
    let Some((start, (middle, end))) = (name.split_once('*'))
        .map(|(start, rest)| (start, rest.rsplit_once('*').unwrap_or(("", rest))))
    else {
        return Vec::new();
    };
    let matches = |name: &str| {
        let inner = name.strip_prefix(start)?.strip_suffix(end)?;
        let after = middle
            .split('*')
            .try_fold(inner, |rest, part| Some(rest.split_once(part)?.1));
        after
            .filter(|_| !name.starts_with('.') || start.starts_with('.'))
            .map(drop)
    };
    let entries = fs::read_dir(pattern.with_file_name("."))
        .into_iter()
        .flatten()
        .flatten();
    let names = entries.map(|entry| entry.file_name());
    let names = names.filter(|name| matches(&name.to_string_lossy()).is_some());
    let mut paths: Vec<PathBuf> = names.map(|name| pattern.with_file_name(name)).collect();
    paths.sort();
    paths
}
