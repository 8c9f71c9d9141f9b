//! The `messina` binary.

use std::process::ExitCode;

// Requests come and go in bursts of hundreds; the C library's allocator spends a fifth of a slice on them.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    messina::main(&messina::engines())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    /// With `MI_ENABLE_LARGE_PAGES`, mimalloc keeps mostly empty pages of 4 MiB for each thread and size, and a node
    /// that takes large values needs half as much memory again. It must be off by default: `cargo install` reads no
    /// `.cargo/config.toml`.
    #[test]
    fn long_blocks_have_pages_of_their_own() {
        let blocks: Vec<Vec<u8>> = (0..8).map(|_| Vec::with_capacity(200_000)).collect();
        let places = blocks.iter().map(|block| block.as_ptr().addr());
        let in_page: BTreeSet<usize> = places.map(|place| place % (64 << 10)).collect();
        assert_eq!(in_page.len(), 1, "{in_page:?}");
    }
}
