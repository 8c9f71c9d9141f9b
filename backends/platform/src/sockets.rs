//! Finds a connection among the sockets of this process.

use std::net::{SocketAddr, SocketAddrV4};
use std::os::fd::RawFd;

use nix::sys::socket::{SockaddrIn, getpeername, getsockname};

/// A new descriptor has the lowest free number, so only a process with this many open files has a higher one.
const DESCRIPTORS_MAX: RawFd = 1 << 16;

/// Whether this process has an IPv4 socket that is connected from `local` to `peer`. No two TCP connections share both ends, so
/// this tells whether an accepted connection comes from the process itself. If in doubt, the answer is no.
#[must_use]
pub fn owns_connection(local: SocketAddr, peer: SocketAddr) -> bool {
    let is = |found: nix::Result<SockaddrIn>, wanted: SocketAddr| {
        found.is_ok_and(|found| SocketAddr::V4(SocketAddrV4::from(found)) == wanted)
    };
    (0..DESCRIPTORS_MAX).any(|descriptor| {
        is(getsockname(descriptor), local)
            && is(getpeername(descriptor), peer)
            // Another thread may have reused the number between the two calls.
            && is(getsockname(descriptor), local)
    })
}
