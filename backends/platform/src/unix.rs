//! What every Unix system reports of the machine and of this process.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// What the system reports of this process; `None` is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessStatus {
    pub resident_bytes: Option<u64>,
    pub threads: Option<u64>,
}

/// The name of the machine.
#[must_use]
pub fn host_name() -> String {
    let system = rustix::system::uname();
    system.nodename().to_string_lossy().into_owned()
}

/// The user and system CPU time of all threads of this process.
#[must_use]
pub fn process_cpu_time() -> Option<Duration> {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).ok()
}

/// The memory of the machine, in bytes.
pub(crate) fn physical_memory() -> Option<u64> {
    sysconf(libc::_SC_PHYS_PAGES)?.checked_mul(sysconf(libc::_SC_PAGESIZE)?)
}

#[expect(
    unsafe_code,
    reason = "rustix lacks the call, and nix knows the number of pages only on Linux"
)]
fn sysconf(name: libc::c_int) -> Option<u64> {
    // SAFETY: The call takes no pointer, is thread-safe, and returns -1 for a name that it does not know.
    let value = unsafe { libc::sysconf(name) };
    u64::try_from(value).ok().filter(|value| *value > 0)
}
