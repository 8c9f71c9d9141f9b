//! The older version that `breaking` compares with, read from a git revision.
//!
//! The `git` program does the reading, so every kind of revision, work tree and object store works. Nothing is checked out.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::path::{Component, Path, PathBuf};
use std::process::{Command, Stdio};

use crate::source::{FILE_BYTES_MAX, Sources, is_tables};

/// The most that is read of one answer of git: the largest file, with its header.
const ANSWER_BYTES_MAX: u64 = FILE_BYTES_MAX + 4096;

/// How many directories an error suggests.
const SUGGESTIONS_MAX: usize = 3;

/// Why a revision cannot be read. Each text has the cause, and the remedy on a second line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GitError {
    #[error(
        "`{against}` is not a file or directory, and git is needed to read it as a revision: {cause}\n\
         help: install git, or pass a directory with the older version"
    )]
    NoGit { against: String, cause: io::Error },
    #[error(
        "`{against}` is not a file or directory, and git cannot open a repository at `{directory}`: {cause}\n\
         help: run this in a clone, or pass a directory with the older version"
    )]
    NoRepository {
        against: String,
        directory: String,
        cause: String,
    },
    #[error(
        "`{0}` is neither a file, a directory nor a git revision\n\
         help: check its spelling, or run `git fetch --tags`; a branch that is not checked out is called `origin/NAME`"
    )]
    UnknownRevision(String),
    #[error(
        "`{0}` is neither a file, a directory nor a revision of this shallow clone\n\
         help: run `git fetch --unshallow --tags`, or have the CI clone the whole history"
    )]
    Shallow(String),
    #[error(
        "`{path}` is outside the repository `{root}`\n\
         help: compare the files of one repository at a time"
    )]
    Outside { path: String, root: String },
    #[error("there is no `.tables` file at {paths} in revision `{revision}`\nhelp: {help}")]
    Absent {
        revision: String,
        paths: String,
        help: String,
    },
    #[error(
        "cannot read `{name}`: {cause}\n\
         help: copy the older version into a directory, and pass that"
    )]
    Unreadable { name: String, cause: String },
}

/// The version of `paths` at `against`, which is `REVISION` or `REVISION:PATH`. Files are named as `git show` takes them.
///
/// A directory stands for the files that it had then. A file also stands for those beside it that are gone since:
/// `*.tables` in a shell cannot name them, and their tables must not vanish unnoticed.
pub(crate) fn load(against: &str, paths: &[PathBuf]) -> Result<Sources, GitError> {
    let (revision, old_path) = split(against);
    let first = paths.first().map_or(Path::new("."), PathBuf::as_path);
    let snapshot = Snapshot::open(against, revision, first)?;
    let wanted = match old_path {
        Some(path) if path.starts_with("./") || path.starts_with("../") => {
            let here = canonical(Path::new("."))?;
            vec![snapshot.relative(&without_dots(&here.join(path)))?]
        }
        Some(path) => vec![without_dots(Path::new(path))],
        None => paths
            .iter()
            .map(|path| snapshot.relative(&canonical(path)?))
            .collect::<Result<_, _>>()?,
    };
    let mut files = BTreeSet::new();
    for path in &wanted {
        let is_file = old_path.is_none() && snapshot.root.join(path).is_file();
        let directory = path.parent().filter(|_| is_file).unwrap_or(path);
        for entry in snapshot.list(directory)? {
            let now = snapshot.root.join(&entry.path);
            let is_gone = entry.path.parent() == Some(directory) && !now.exists();
            if entry.is_link && now.is_dir() && !is_file {
                return Err(
                    snapshot.unreadable(&entry.path, "it is a submodule or a linked directory")
                );
            }
            if entry.path == *path || is_tables(&entry.path) && (!is_file || is_gone) {
                files.insert(entry.path);
            }
        }
    }
    if files.is_empty() {
        return Err(snapshot.absent(&wanted));
    }
    let mut sources = Sources::new();
    for path in files {
        sources.add(snapshot.name(&path), snapshot.read(&path)?);
    }
    Ok(sources)
}

/// At the first colon that is not in braces, as in `main@{10:00}`.
fn split(against: &str) -> (&str, Option<&str>) {
    let mut depth = 0_usize;
    let colon = against.split_once(|c| {
        match c {
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        c == ':' && depth == 0
    });
    colon.map_or((against, None), |(revision, path)| (revision, Some(path)))
}

fn canonical(path: &Path) -> Result<PathBuf, GitError> {
    path.canonicalize().map_err(|error| GitError::Unreadable {
        name: path.display().to_string(),
        cause: error.to_string(),
    })
}

/// By the text alone, because an old path need not exist any more.
fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for component in path.components() {
        let is_undone = component == Component::ParentDir && plain.pop();
        if !is_undone && component != Component::CurDir {
            plain.push(component);
        }
    }
    plain
}

/// A commit of a repository.
struct Snapshot<'a> {
    root: PathBuf,
    /// As the user wrote it.
    revision: &'a str,
    commit: String,
}

/// A file of a commit.
struct Entry {
    /// From the root of the repository.
    path: PathBuf,
    /// A symbolic link or a submodule.
    is_link: bool,
}

impl<'a> Snapshot<'a> {
    fn open(against: &str, revision: &'a str, path: &Path) -> Result<Self, GitError> {
        let path = canonical(path)?;
        let directory = path.parent().filter(|_| !path.is_dir()).unwrap_or(&path);
        let ask = |arguments: &[&str]| {
            let answer = git(directory, arguments, "").map_err(|cause| GitError::NoGit {
                against: against.to_owned(),
                cause,
            })?;
            Ok(answer.map(|out| String::from_utf8_lossy(&out).trim_end().to_owned()))
        };
        let root = ask(&["rev-parse", "--show-toplevel"])?;
        let root = root.map_err(|cause| GitError::NoRepository {
            against: against.to_owned(),
            directory: directory.display().to_string(),
            cause,
        })?;
        // Git would take a leading `-` for an option, and a leading `^` for an exclusion.
        if !revision.starts_with(['-', '^'])
            && let Ok(commit) = ask(&["rev-parse", "--verify", &format!("{revision}^{{commit}}")])?
        {
            return Ok(Self {
                root: canonical(Path::new(&root))?,
                revision,
                commit,
            });
        }
        let shallow = ask(&["rev-parse", "--is-shallow-repository"])?;
        Err(if shallow.as_deref() == Ok("true") {
            GitError::Shallow(against.to_owned())
        } else {
            GitError::UnknownRevision(against.to_owned())
        })
    }

    fn relative(&self, path: &Path) -> Result<PathBuf, GitError> {
        let relative = path.strip_prefix(&self.root).map(Path::to_owned);
        relative.map_err(|_| GitError::Outside {
            path: path.display().to_string(),
            root: self.root.display().to_string(),
        })
    }

    fn name(&self, path: &Path) -> String {
        format!("{}:{}", self.revision, path.display())
    }

    fn unreadable(&self, path: &Path, cause: impl ToString) -> GitError {
        GitError::Unreadable {
            name: self.name(path),
            cause: cause.to_string(),
        }
    }

    fn ask(&self, about: &Path, arguments: &[&str], input: &str) -> Result<Vec<u8>, GitError> {
        git(&self.root, arguments, input)
            .map_err(|error| self.unreadable(about, error))?
            .map_err(|cause| self.unreadable(about, cause))
    }

    /// All files at or below `path`.
    fn list(&self, path: &Path) -> Result<Vec<Entry>, GitError> {
        let pattern = Path::new(".").join(path).display().to_string();
        let listing = self.ask(path, &["ls-tree", "-rz", &self.commit, "--", &pattern], "")?;
        let listing = String::from_utf8_lossy(&listing);
        let entries = listing.split('\0').filter_map(|line| line.split_once('\t'));
        let entries = entries.map(|(head, path)| Entry {
            path: path.into(),
            is_link: !head.starts_with("100"),
        });
        Ok(entries.collect())
    }

    fn read(&self, path: &Path) -> Result<String, GitError> {
        let input = format!("{}:{}\n", self.commit, path.display());
        let answer = self.ask(path, &["cat-file", "--batch", "--follow-symlinks"], &input)?;
        // `ID blob SIZE`, the contents, and a line end.
        let mut parts = answer.splitn(2, |byte| *byte == b'\n');
        let header = String::from_utf8_lossy(parts.next().unwrap_or_default());
        let contents = parts.next().and_then(|rest| rest.strip_suffix(b"\n"));
        match contents.filter(|_| header.split(' ').nth(1) == Some("blob")) {
            Some(bytes) => cql_text::decode(bytes).map_err(|error| self.unreadable(path, error)),
            None => Err(self.unreadable(
                path,
                "it is not a file of the repository, nor a link to one",
            )),
        }
    }

    fn absent(&self, paths: &[PathBuf]) -> GitError {
        // Only for the hint, so a listing that fails is an empty one.
        let all = self.list(Path::new("")).unwrap_or_default();
        let tables = all.iter().filter(|entry| is_tables(&entry.path));
        let directories: BTreeSet<&Path> = tables.filter_map(|entry| entry.path.parent()).collect();
        let suggestions: Vec<String> = directories
            .into_iter()
            .take(SUGGESTIONS_MAX)
            .map(|directory| format!("`--against {}`", self.name(directory)))
            .collect();
        let paths: Vec<String> = paths
            .iter()
            .map(|path| format!("`{}`", Path::new(".").join(path).display()))
            .collect();
        GitError::Absent {
            revision: self.revision.to_owned(),
            paths: paths.join(", "),
            help: if suggestions.is_empty() {
                "pass a revision that has the files; a new schema has nothing to break".to_owned()
            } else {
                format!(
                    "if the files have moved, name their old place: {}",
                    suggestions.join(" or ")
                )
            },
        }
    }
}

/// What git prints, or the first line of its complaint. The outer error is that it could not be run.
fn git(directory: &Path, arguments: &[&str], input: &str) -> io::Result<Result<Vec<u8>, String>> {
    let mut child = Command::new("git")
        .current_dir(directory)
        .arg("--literal-pathspecs")
        .args(arguments)
        // Hooks are run with these, which would make `directory` the root of the work tree.
        .env_remove("GIT_DIR")
        .env_remove("GIT_WORK_TREE")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // If git has ended already, its status says why.
        _ = stdin.write_all(input.as_bytes());
    }
    let mut out = Vec::new();
    if let Some(stdout) = child.stdout.take() {
        stdout.take(ANSWER_BYTES_MAX).read_to_end(&mut out)?;
    }
    let ended = child.wait_with_output()?;
    Ok(if out.len() as u64 == ANSWER_BYTES_MAX {
        Err(format!("it is larger than {FILE_BYTES_MAX} bytes"))
    } else if ended.status.success() {
        Ok(out)
    } else {
        let complaint = String::from_utf8_lossy(&ended.stderr);
        Err(complaint.lines().next().unwrap_or("git failed").to_owned())
    })
}
