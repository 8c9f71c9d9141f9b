//! What the threads of a process use, by their names or grouped by those without numbers.

use std::collections::BTreeMap;
use std::fs;

use crate::BenchResult;
use crate::usage::Usage;

/// The threads that share a name.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadGroup {
    /// How many there are.
    pub threads: u16,
    /// Their CPU time.
    pub cpu_seconds: f64,
    /// Their system calls that read.
    pub reads: u64,
}

/// Returns what each group has used since its threads began.
///
/// # Errors
/// The process has gone.
pub fn thread_groups(process: Usage) -> BenchResult<BTreeMap<String, ThreadGroup>> {
    let mut groups = BTreeMap::<String, ThreadGroup>::new();
    for entry in fs::read_dir(format!("/proc/{}/task", process.0))? {
        let folder = entry?.path();
        let read = |name| fs::read_to_string(folder.join(name));
        // A thread may end meanwhile.
        let (Ok(name), Ok(schedstat), Ok(io)) = (read("comm"), read("schedstat"), read("io"))
        else {
            continue;
        };
        let name = name.trim_end_matches(|c: char| c.is_ascii_digit() || "- \n".contains(c));
        let nanoseconds = schedstat.split(' ').next().ok_or("no CPU time")?;
        let reads = io.lines().find_map(|line| line.strip_prefix("syscr: "));
        let group = groups.entry(name.to_owned()).or_default();
        group.threads += 1;
        group.cpu_seconds += nanoseconds.parse::<f64>()? / 1e9;
        group.reads += reads.ok_or("no count of reads")?.parse::<u64>()?;
    }
    Ok(groups)
}

/// Returns the name of each thread, and the CPU seconds that it has used since it began.
///
/// # Errors
/// The process has gone.
pub fn thread_times(process: Usage) -> BenchResult<Vec<(String, f64)>> {
    let mut threads = Vec::new();
    for entry in fs::read_dir(format!("/proc/{}/task", process.0))? {
        let folder = entry?.path();
        let read = |name| fs::read_to_string(folder.join(name));
        // A thread may end meanwhile.
        if let (Ok(name), Ok(schedstat)) = (read("comm"), read("schedstat")) {
            let nanoseconds = schedstat.split(' ').next().ok_or("no CPU time")?;
            threads.push((name.trim().to_owned(), nanoseconds.parse::<f64>()? / 1e9));
        }
    }
    Ok(threads)
}

/// Whether a node with the default engine and so many shards would have no more such threads with
/// more shards. It goes by the name, since a pool that starts its threads on demand may have few.
#[must_use]
pub fn is_serial(name: &str, shards: u16) -> bool {
    let parallel = [
        "shard ",
        "log ",
        "flush-",
        "compaction-",
        "offload ",
        "read ",
    ];
    // The last flush worker is the node's.
    name == "log lines"
        || name == format!("flush-{shards}")
        || !parallel.iter().any(|prefix| name.starts_with(prefix))
}
