//! The `messina` binary.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: messina::Allocator = messina::Allocator;

fn main() -> ExitCode {
    messina::main(&messina::engines())
}

#[cfg(test)]
mod tests {
    /// With `MI_ENABLE_LARGE_PAGES`, mimalloc keeps mostly empty pages of 4 MiB for each thread and size, and a node
    /// that takes large values needs half as much memory again. It must be off by default: `cargo install` reads no
    /// `.cargo/config.toml`.
    #[test]
    fn long_blocks_have_pages_of_their_own() {
        let blocks: Vec<Vec<u8>> = (0..8).map(|_| Vec::with_capacity(200_000)).collect();
        // Pages are aligned to 64 KiB, and their first block lies in their first 4 KiB.
        let offset = |block: &Vec<u8>| block.as_ptr().addr() % (64 << 10);
        let offsets: Vec<usize> = blocks.iter().map(offset).collect();
        assert!(offsets.iter().all(|offset| *offset < 4096), "{offsets:?}");
    }
}
