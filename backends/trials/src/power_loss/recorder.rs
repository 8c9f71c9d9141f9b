//! A recorder of system calls: runs this program again as a traced child and keeps what its folder looks like at
//! every sync.
//!
//! It uses `ptrace` and not a preloaded library, because engines rename by raw system calls. File contents are not
//! followed write by write: the child is stopped, so the folder itself tells.
//!
//! The child may have threads. Each stops at its system calls, and one that changes files is carried out while all others
//! can at most run up to their next one; so nothing changes while the folder is looked at.
#![expect(
    unsafe_code,
    reason = "ptrace has no safe interface in the standard library"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

/// Tells the child that it is one, and which folder to use.
pub(super) const CHILD_VARIABLE: &str = "MESSINA_POWER_LOSS_FOLDER";

/// Why nothing could be recorded on this machine.
#[derive(Debug)]
pub(super) struct Unavailable(pub(super) String);

/// A file or folder, whatever its name; a new one with an old inode number is another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId(u64);

impl FileId {
    /// The recorded folder itself, which has no name in it.
    pub(super) const ROOT: Self = Self(0);
}

/// The folder or file that a name refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Node {
    Folder(FileId),
    File(FileId),
}

/// The target of a sync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Folder(FileId),
    File(FileId),
    /// What was there before the run.
    Everything,
    /// The end of the run.
    Nothing,
}

/// The bytes of a file, without the zeros at its end: journals are made longer than what is in them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) bytes: Vec<u8>,
    /// With the zeros.
    pub(super) length: u64,
}

impl Content {
    fn read(path: &Path) -> io::Result<Self> {
        let mut bytes = fs::read(path)?;
        let length = bytes.len() as u64;
        let end = bytes.iter().rposition(|byte| *byte != 0);
        bytes.truncate(end.map_or(0, |last| last + 1));
        bytes.shrink_to_fit();
        Ok(Self { bytes, length })
    }
}

/// The folder as the child sees it just before a sync.
pub(super) struct CrashPoint {
    pub(super) names: BTreeMap<PathBuf, Node>,
    pub(super) contents: BTreeMap<FileId, Arc<Content>>,
    pub(super) target: Target,
    /// Steps that the child had been told were done.
    pub(super) acknowledged: usize,
}

/// The recorded folder, followed from one change to the next.
struct Follower {
    root: PathBuf,
    names: BTreeMap<PathBuf, Node>,
    /// Which file has an inode number now.
    inodes: BTreeMap<u64, FileId>,
    next: u64,
}

impl Follower {
    /// Looks at the names again, after a system call that may have changed them.
    fn rescan(&mut self) -> io::Result<()> {
        let mut names = BTreeMap::new();
        let mut inodes = BTreeMap::new();
        let mut folders = vec![self.root.clone()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(&folder)? {
                let path = entry?.path();
                let metadata = fs::symlink_metadata(&path)?;
                let known = inodes
                    .get(&metadata.ino())
                    .or_else(|| self.inodes.get(&metadata.ino()));
                let id = known.copied().unwrap_or_else(|| {
                    self.next += 1;
                    FileId(self.next)
                });
                inodes.insert(metadata.ino(), id);
                if metadata.is_dir() {
                    names.insert(path.clone(), Node::Folder(id));
                    folders.push(path);
                } else {
                    names.insert(path, Node::File(id));
                }
            }
        }
        (self.names, self.inodes) = (names, inodes);
        Ok(())
    }

    fn moment(&self, target: Target, acknowledged: usize) -> io::Result<CrashPoint> {
        let mut contents = BTreeMap::new();
        for (path, node) in &self.names {
            if let Node::File(id) = node {
                contents.insert(*id, Arc::new(Content::read(path)?));
            }
        }
        Ok(CrashPoint {
            names: self.names.clone(),
            contents,
            target,
            acknowledged,
        })
    }

    /// What the child's descriptor is, if it lies in the recorded folder.
    fn target(&self, child: u32, descriptor: u64) -> Option<Target> {
        let link = PathBuf::from(format!("/proc/{child}/fd/{descriptor}"));
        let path = fs::read_link(&link).ok()?;
        if !path.starts_with(&self.root) {
            return None;
        }
        let metadata = fs::metadata(&link).ok()?;
        if path == self.root {
            return Some(Target::Folder(FileId::ROOT));
        }
        let id = self.inodes.get(&metadata.ino()).copied()?;
        Some(if metadata.is_dir() {
            Target::Folder(id)
        } else {
            Target::File(id)
        })
    }
}

/// One stop of the child.
enum Stop {
    Entry { call: u64, first: u64 },
    Exit { result: i64 },
    Other,
}

/// Runs the child to its end and returns a moment for each sync, and one for the end.
pub(super) fn record(root: &Path) -> Result<Vec<CrashPoint>, Unavailable> {
    let program =
        std::env::current_exe().map_err(|error| Unavailable(format!("no program: {error}")))?;
    let mut command = Command::new(program);
    command.env(CHILD_VARIABLE, root).stdout(Stdio::null());
    record_command(root, command)
}

/// As [`record`], for any program. What the folder holds at the start counts as synced.
pub(super) fn record_command(
    root: &Path,
    mut command: Command,
) -> Result<Vec<CrashPoint>, Unavailable> {
    let root = root
        .canonicalize()
        .map_err(|error| Unavailable(format!("no folder: {error}")))?;
    // SAFETY: the closure makes one system call, which is safe between fork and exec.
    unsafe {
        command.pre_exec(|| match libc::ptrace(libc::PTRACE_TRACEME, 0, 0, 0) {
            -1 => Err(io::Error::last_os_error()),
            _ => Ok(()),
        });
    }
    let child = command
        .spawn()
        .map_err(|error| Unavailable(format!("tracing is not allowed: {error}")))?;
    let mut follower = Follower {
        root,
        names: BTreeMap::new(),
        inodes: BTreeMap::new(),
        next: 0,
    };
    follow(child.id(), &mut follower)
        .map_err(|error| Unavailable(format!("tracing failed: {error}")))
}

fn follow(child: u32, follower: &mut Follower) -> io::Result<Vec<CrashPoint>> {
    let first = libc::pid_t::try_from(child).map_err(io::Error::other)?;
    let mut acknowledged = 0;
    wait(first)?;
    follower.rescan()?;
    let mut moments = Vec::new();
    if !follower.names.is_empty() {
        moments.push(follower.moment(Target::Everything, 0)?);
    }
    let options = libc::PTRACE_O_TRACESYSGOOD | libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_EXITKILL;
    request(libc::PTRACE_SETOPTIONS, first, options)?;
    request(libc::PTRACE_SYSCALL, first, 0)?;
    let mut threads = BTreeSet::from([first]);
    loop {
        let (thread, status) = wait(-1)?;
        if !libc::WIFSTOPPED(status) {
            if thread == first {
                break;
            }
            continue;
        }
        let mut signal = 0;
        match libc::WSTOPSIG(status) {
            SYSTEM_CALL => {
                if let Stop::Entry { call, first } = stop(thread)?
                    && changes_files(call)
                {
                    if is_sync(call)
                        && let Some(target) = follower.target(child, first)
                    {
                        moments.push(follower.moment(target, acknowledged)?);
                    }
                    let result = execute(thread)?;
                    if call == number(libc::SYS_write) && first == 1 {
                        acknowledged += usize::try_from(result).unwrap_or(0);
                    } else if result >= 0 && changes_names(call) {
                        follower.rescan()?;
                    }
                }
            }
            // A thread was made, and this is how it begins.
            libc::SIGTRAP if status >> 16 != 0 => {}
            libc::SIGSTOP if threads.insert(thread) => {}
            other => signal = other,
        }
        request(libc::PTRACE_SYSCALL, thread, signal)?;
    }
    moments.push(follower.moment(Target::Nothing, acknowledged)?);
    Ok(moments)
}

/// How a stop at a system call is told from a signal.
const SYSTEM_CALL: libc::c_int = libc::SIGTRAP | 0x80;

/// Lets one thread finish the system call that it has begun; what the call says.
fn execute(thread: libc::pid_t) -> io::Result<i64> {
    let mut signal = 0;
    loop {
        request(libc::PTRACE_SYSCALL, thread, signal)?;
        let (_, status) = wait(thread)?;
        if !libc::WIFSTOPPED(status) {
            return Err(io::Error::other(
                "the run ended in the middle of a system call",
            ));
        }
        match libc::WSTOPSIG(status) {
            SYSTEM_CALL => {
                return match stop(thread)? {
                    Stop::Exit { result } => Ok(result),
                    Stop::Entry { .. } | Stop::Other => {
                        Err(io::Error::other("a system call did not return"))
                    }
                };
            }
            other => signal = other,
        }
    }
}

fn number(call: libc::c_long) -> u64 {
    u64::try_from(call).unwrap_or(u64::MAX)
}

fn is_sync(call: u64) -> bool {
    [libc::SYS_fsync, libc::SYS_fdatasync]
        .into_iter()
        .any(|sync| number(sync) == call)
}

/// Calls that change names or bytes, or make them durable.
fn changes_files(call: u64) -> bool {
    let writes = [
        libc::SYS_write,
        libc::SYS_writev,
        libc::SYS_pwrite64,
        libc::SYS_pwritev,
        libc::SYS_ftruncate,
        libc::SYS_fallocate,
        libc::SYS_copy_file_range,
        libc::SYS_sendfile,
    ];
    is_sync(call)
        || changes_names(call)
        || writes.into_iter().any(|writing| number(writing) == call)
}

/// Calls that may add or remove a name; those of older kernels exist on some processors only.
fn changes_names(call: u64) -> bool {
    let calls = [
        libc::SYS_openat,
        libc::SYS_renameat2,
        libc::SYS_unlinkat,
        libc::SYS_mkdirat,
        libc::SYS_linkat,
    ];
    #[cfg(target_arch = "x86_64")]
    let older = [
        libc::SYS_open,
        libc::SYS_creat,
        libc::SYS_rename,
        libc::SYS_renameat,
        libc::SYS_unlink,
        libc::SYS_rmdir,
        libc::SYS_mkdir,
        libc::SYS_link,
    ];
    #[cfg(not(target_arch = "x86_64"))]
    let older = [];
    calls
        .into_iter()
        .chain(older)
        .any(|changing| number(changing) == call)
}

/// A thread that was killed meanwhile is no error: the others tell how the run ended.
fn request(request: libc::c_uint, thread: libc::pid_t, data: libc::c_int) -> io::Result<()> {
    // SAFETY: these requests take numbers only, and the thread is ours and stopped.
    let done = unsafe { libc::ptrace(request, thread, 0, libc::c_long::from(data)) };
    match io::Error::last_os_error() {
        error if done == -1 && error.raw_os_error() != Some(libc::ESRCH) => Err(error),
        _ => Ok(()),
    }
}

/// Waits for a thread, or for any with -1; which it was, and what happened to it.
fn wait(thread: libc::pid_t) -> io::Result<(libc::pid_t, libc::c_int)> {
    let mut status = 0;
    // Other threads of a test program have children of their own.
    let options = libc::__WALL | libc::__WNOTHREAD;
    // SAFETY: `status` lives as long as the call.
    let waited = unsafe { libc::waitpid(thread, &raw mut status, options) };
    match waited {
        -1 => Err(io::Error::last_os_error()),
        thread => Ok((thread, status)),
    }
}

/// Asks why the child stopped.
fn stop(pid: libc::pid_t) -> io::Result<Stop> {
    // SAFETY: all bytes zero is a value of this structure of numbers.
    let mut info: libc::ptrace_syscall_info = unsafe { std::mem::zeroed() };
    let size = size_of::<libc::ptrace_syscall_info>();
    // SAFETY: the kernel writes at most `size` bytes into `info`.
    let got = unsafe { libc::ptrace(libc::PTRACE_GET_SYSCALL_INFO, pid, size, &raw mut info) };
    if got == -1 {
        return match io::Error::last_os_error() {
            error if error.raw_os_error() == Some(libc::ESRCH) => Ok(Stop::Other),
            error => Err(error),
        };
    }
    Ok(match info.op {
        libc::PTRACE_SYSCALL_INFO_ENTRY => {
            // SAFETY: the kernel says that this member was written.
            let entry = unsafe { info.u.entry };
            Stop::Entry {
                call: entry.nr,
                first: entry.args[0],
            }
        }
        libc::PTRACE_SYSCALL_INFO_EXIT => {
            // SAFETY: the kernel says that this member was written.
            let exit = unsafe { info.u.exit };
            Stop::Exit { result: exit.sval }
        }
        _ => Stop::Other,
    })
}
