//! How much memory there is, and how it is shared out.

use crate::value::Bytes;

/// The least that a node runs with.
pub const MIN_MEMORY: Bytes = Bytes(64 << 20);

/// Cores and memory of the machine; detected by the code that starts the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Machine {
    /// Processors that this process may use.
    pub processors: u32,
    /// Bytes of memory that this process may use: the machine's, or its group's limit.
    pub memory: Bytes,
}

/// The memory budget of all shards together. What is left out is for code, the engine's and the runtime's own needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemorySplit {
    /// Memtables: 35 %.
    pub memtables: u64,
    /// Block caches and filters: 35 %. The row cache takes what they and the memtables leave.
    pub caches: u64,
    /// Reads, their answers and prepared statements: 10 %.
    pub requests: u64,
    /// Large requests, from when they arrive until they are answered: 10 %.
    pub large_requests: u64,
}

impl MemorySplit {
    /// Shares out a total.
    #[must_use]
    pub fn of(total: Bytes) -> Self {
        let percent = |part: u64| total.0 / 100 * part;
        Self {
            memtables: percent(35),
            caches: percent(35),
            requests: percent(10),
            large_requests: percent(10),
        }
    }
}

/// The resident size that the caches shrink to stay within.
///
/// The program's own pages take half of the smallest `memory`, which would leave the caches nothing.
/// So a small node gets up to 64 MiB on top.
#[must_use]
pub fn resident_limit(memory: Bytes) -> Bytes {
    let with_allowance = memory.0.saturating_add(64 << 20).min(256 << 20);
    Bytes(memory.0.max(with_allowance))
}

/// A quarter of what there is, at least [`MIN_MEMORY`].
#[must_use]
pub fn default_memory(machine: &Machine) -> Bytes {
    // Whole megabytes, so that it reads well.
    let quarter = machine.memory.0 / 4 / (1 << 20) * (1 << 20);
    Bytes(quarter).max(MIN_MEMORY)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    #[test]
    fn only_a_small_node_may_exceed_its_memory() {
        let limits = [64, 128, 200, 256, 1024].map(|mb| resident_limit(Bytes(mb * MB)).0 / MB);
        assert_eq!(limits, [128, 192, 256, 256, 1024]);
    }

    #[test]
    fn memory_is_shared_out() {
        let machine = |memory| Machine {
            processors: 1,
            memory: Bytes(memory),
        };
        assert_eq!(default_memory(&machine(1024 * MB)), Bytes(256 * MB));
        assert_eq!(default_memory(&machine(100 * MB)), MIN_MEMORY);
        let split = MemorySplit::of(Bytes(1000));
        assert_eq!(
            (split.memtables, split.caches, split.requests),
            (350, 350, 100)
        );
    }
}
