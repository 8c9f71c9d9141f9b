//! The memory, CPU time and disk reads of a process, from Linux's `/proc`.

use std::time::Duration;

use perf_event::events::Software;
use perf_event::{Builder, Counter};

use crate::BenchResult;
use crate::stopwatch::sleep;

/// Ticks of a second in `/proc/PID/stat`: what Linux shows to programs, whatever it counts in.
const TICKS: u64 = 100;

/// What a process of this machine uses.
#[derive(Debug, Clone, Copy)]
pub struct Usage(pub(crate) u32);

impl Usage {
    /// Any process.
    #[must_use]
    pub fn of(pid: u32) -> Self {
        Self(pid)
    }

    /// Bytes resident now.
    ///
    /// # Errors
    /// The process has gone.
    pub fn resident(self) -> BenchResult<u64> {
        self.status("VmRSS:")
    }

    /// The most bytes that were ever resident.
    ///
    /// # Errors
    /// The process has gone.
    pub fn resident_peak(self) -> BenchResult<u64> {
        self.status("VmHWM:")
    }

    /// CPU time of all its threads, in user and kernel mode, to 10 ms.
    ///
    /// # Errors
    /// The process has gone.
    pub fn cpu_time(self) -> BenchResult<Duration> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.0))?;
        // The name in parentheses may hold anything; utime and stime are the 12th and 13th words after it.
        let (_, after) = stat
            .rsplit_once(')')
            .ok_or("failed to parse /proc/PID/stat")?;
        let ticks = after
            .split_whitespace()
            .skip(11)
            .take(2)
            .map(str::parse::<u64>)
            .sum::<Result<u64, _>>()?;
        Ok(Duration::from_millis(ticks * 1_000 / TICKS))
    }

    /// Bytes that it has read from disks, without those that the page cache had.
    ///
    /// # Errors
    /// The process has gone, or the kernel does not count them.
    pub fn disk_read_bytes(self) -> BenchResult<u64> {
        let io = std::fs::read_to_string(format!("/proc/{}/io", self.0))?;
        let bytes = io
            .lines()
            .find_map(|line| line.strip_prefix("read_bytes: "));
        Ok(bytes.ok_or("no read_bytes in /proc/PID/io")?.parse()?)
    }

    /// A clock that counts the CPU time of its thread of that name.
    ///
    /// # Errors
    /// There is no such thread, or the kernel lets nobody count (`sysctl kernel.perf_event_paranoid=1` allows it).
    pub fn thread(self, name: &str) -> BenchResult<ThreadClock> {
        for entry in std::fs::read_dir(format!("/proc/{}/task", self.0))? {
            let entry = entry?;
            if std::fs::read_to_string(entry.path().join("comm"))?.trim() == name {
                let thread = entry.file_name().to_string_lossy().parse()?;
                let mut clock = Builder::new(Software::TASK_CLOCK)
                    .observe_pid(thread)
                    .include_kernel()
                    .build()?;
                clock.enable()?;
                return Ok(ThreadClock(clock));
            }
        }
        Err(format!("thread {name:?} not found").into())
    }

    /// Waits until the process does next to nothing for three seconds in a row.
    ///
    /// # Errors
    /// The process has gone.
    pub fn wait_until_idle(self) -> BenchResult {
        let mut idle = 0;
        while idle < 3 {
            let before = self.cpu_time()?;
            sleep(Duration::from_secs(1));
            let busy = self.cpu_time()? - before;
            idle = if busy < Duration::from_millis(50) {
                idle + 1
            } else {
                0
            };
        }
        Ok(())
    }

    fn status(self, field: &str) -> BenchResult<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.0))?;
        let line = status.lines().find_map(|line| line.strip_prefix(field));
        let kib = line.and_then(|rest| rest.split_whitespace().next());
        let kib: u64 = kib
            .ok_or(format!("{field} not found in /proc/PID/status"))?
            .parse()?;
        Ok(kib << 10)
    }
}

/// Counts the CPU time of a thread, exactly, also while it runs.
pub struct ThreadClock(Counter);

impl ThreadClock {
    /// CPU time since the clock was made.
    ///
    /// # Errors
    /// The kernel's error if the clock cannot be read.
    pub fn read(&mut self) -> BenchResult<Duration> {
        Ok(Duration::from_nanos(self.0.read()?))
    }
}
