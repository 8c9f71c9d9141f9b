//! The files of an import, and the thread that reads them.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cql_client::Environment;
use tokio::sync::mpsc::{self, Receiver, Sender};

use super::input::Input;
use super::pattern::matching;
use super::reader::{Chunk, Limits, Reader};
use super::stdin::Stdin;
use super::target::Target;
use crate::error::Error;
use crate::statement::{Statement, path};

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

pub(super) enum Files {
    Paths(Vec<PathBuf>),
    /// The rows behind the statement in a script.
    Inline(Box<dyn Read + Send>),
    /// With the options of the statement.
    Stdin(Vec<(String, String)>),
}

impl Files {
    /// As in cqlsh, the statement may name several files, between commas or by patterns.
    pub(super) fn new(
        statement: &Statement,
        input: Option<Box<dyn Read + Send>>,
    ) -> Result<Self, Error> {
        let Some(names) = &statement.file else {
            return Ok(input.map_or_else(|| Self::Stdin(statement.options.clone()), Self::Inline));
        };
        if path(names).exists() {
            return Ok(Self::Paths(vec![path(names)]));
        }
        let mut paths = Vec::new();
        for name in names.split(',').map(str::trim) {
            let found =
                matching(&path(name)).map_err(|why| format!("cannot list '{name}': {why}"))?;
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
        Ok(Self::Paths(paths))
    }

    /// `None` for a pipe.
    pub(super) fn bytes(&self) -> Option<u64> {
        let len = |path| {
            fs::metadata(path)
                .ok()
                .filter(fs::Metadata::is_file)
                .map(|file| file.len())
        };
        match self {
            Self::Paths(paths) => paths.iter().map(len).sum(),
            Self::Inline(_) | Self::Stdin(_) => None,
        }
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
        let send = |message| sender.blocking_send(message).map_err(|e| e.to_string());
        let mut limits = Limits::new(&target.options);
        let mut import =
            |name: &str, source: io::Result<Box<dyn Read>>, target: &Target, prefix: &str| {
                let failure = |why: String| format!("cannot import {name}: {why}");
                let source = source.map_err(|error| failure(error.to_string()))?;
                let mut reader = Reader::new(name, source, target, limits).map_err(failure)?;
                let outcome = loop {
                    match reader.chunk() {
                        Ok(Some(chunk)) => send(Message::Chunk(chunk))?,
                        last => break last.map(drop).map_err(failure),
                    }
                };
                limits = reader.limits;
                let notes = reader
                    .notes()
                    .into_iter()
                    .map(|note| format!("{prefix}{note}"));
                send(Message::Notes(notes.collect())).and(outcome)
            };
        match self {
            Self::Inline(rows) => import("STDIN", Ok(rows), target, ""),
            Self::Stdin(options) => {
                import("STDIN", Stdin::open(&options).map(boxed), target, "")?;
                send(Message::Notes(Vec::from_iter(Stdin::note())))
            }
            Self::Paths(paths) => {
                // Only the first of the files that MAXOUTPUTSIZE splits an export into has the header.
                let mut of_later = target.clone();
                of_later.options.header.take_if(|is_declared| *is_declared);
                let all: HashSet<&Path> = paths.iter().map(PathBuf::as_path).collect();
                paths.iter().try_for_each(|path| {
                    let is_numbered = path
                        .extension()
                        .is_some_and(|end| end.to_string_lossy().parse::<u64>().is_ok());
                    // `wget` and `logrotate` number files too, and each of those repeats the header.
                    let first = path.with_extension("");
                    let is_later = is_numbered
                        && all.contains(first.as_path())
                        && first_line(path) != first_line(&first);
                    let name = path.display().to_string();
                    let prefix = if paths.len() > 1 {
                        format!("{name}: ")
                    } else {
                        String::new()
                    };
                    import(
                        &name,
                        File::open(path).map(boxed),
                        if is_later { &of_later } else { target },
                        &prefix,
                    )
                })
            }
        }
    }
}

fn boxed(source: impl Read + 'static) -> Box<dyn Read> {
    Box::new(source)
}

/// Empty unless it is a file that can be read.
fn first_line(path: &Path) -> Vec<u8> {
    let read = || {
        let source = boxed(File::open(path).ok()?);
        let mut input = Input::new(&path.to_string_lossy(), source, None).ok()?;
        input.fill(1).ok()?;
        let mut lines = input.window().0.split(|byte| b"\r\n".contains(byte));
        lines.next().map(<[u8]>::to_vec)
    };
    path.is_file().then(read).flatten().unwrap_or_default()
}
