//! Lets a node limit how many reads at a time load a block of megabytes, as a long set element makes one.
//!
//! A read cannot know the length of a block in advance. So an engine may refuse such a block with
//! [`Error::would_block`](crate::Error::would_block), and the caller repeats the read when it has the
//! memory. An engine asks [`is_refused`] before it loads a data block.

use std::cell::Cell;

/// A block or a value of more bytes than this is long.
pub const LONG_BYTES: usize = 2 << 20;

thread_local! {
    static IS_REFUSING: Cell<bool> = const { Cell::new(false) };
}

/// Restores the flag when it is dropped, so also after a panic.
struct Restore(bool);

impl Drop for Restore {
    fn drop(&mut self) {
        IS_REFUSING.set(self.0);
    }
}

/// Runs reads that may wait for the disk, but may not load a long block.
pub fn refusing<T>(reads: impl FnOnce() -> T) -> T {
    let _outer = Restore(IS_REFUSING.replace(true));
    reads()
}

/// Whether a read may not load a data block of so many bytes. A nonblocking one never loads a long block.
#[inline]
#[must_use]
pub fn is_refused(bytes: usize, nonblocking: bool) -> bool {
    bytes > LONG_BYTES && (nonblocking || IS_REFUSING.get())
}
