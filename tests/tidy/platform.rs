//! Only one shipped crate makes calls that differ between operating systems.

use crate::tree::{File, Tree};

const HOME: &str = "backends/platform/";

/// It is only a dependency of tests.
const TRIALS: &str = "backends/trials/";

const UNPORTABLE: &[&str] = &[
    "\"/proc\"",
    "\"/proc/",
    "\"/sys\"",
    "\"/sys/",
    "\"/dev/shm",
    "target_os",
    "target_vendor",
    "os::linux",
    "libc::",
    "rustix::thread",
    "O_DIRECT",
    "OFlags::DIRECT",
    "OFlags::TMPFILE",
    "copy_file_range",
    "epoll",
    "eventfd",
    "fadvise",
    "fallocate",
    "fcntl_get_seals",
    "inotify",
    "io_uring",
    "memfd_create",
    "pidfd",
    "prctl",
    "preadv2",
    "pwritev2",
    "renameat_with",
    "sched_setaffinity",
    "setpriority",
    "statx",
    "sync_file_range",
    "syncfs",
];

fn is_checked(file: &File) -> bool {
    let is_exempt = [HOME, TRIALS]
        .iter()
        .any(|folder| file.path.starts_with(folder));
    !is_exempt && !file.is_test() && !file.path.contains("/examples/")
}

/// Calls and paths that not every Unix system has, or that mean something else there.
pub(crate) fn unportable_calls(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    for file in tree.rust().filter(|file| is_checked(file)) {
        for (number, line) in file.source_lines() {
            if !line.trim_start().starts_with("//")
                && let Some(call) = UNPORTABLE.iter().find(|call| line.contains(**call))
            {
                findings.push(format!(
                    "{}:{number}: `{call}` is not portable; move it to {HOME}, and give it a fallback",
                    file.path
                ));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_call_in_other_shipped_code_is_found() {
        let findings = |path: &str, text: &str| {
            let (path, text) = (path.to_owned(), text.to_owned());
            let files = vec![File { path, text }];
            unportable_calls(&Tree { files }).len()
        };
        let call = "read(\"/proc/meminfo\");";
        assert_eq!(findings("node/server/src/a.rs", call), 1);
        assert_eq!(findings("node/server/tests/a.rs", call), 0);
        assert_eq!(findings("backends/platform/src/a.rs", call), 0);
        assert_eq!(findings("node/server/src/a.rs", "get(\"/system\");"), 0);
    }
}
