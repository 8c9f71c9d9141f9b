//! The fallbacks, beside what Linux does where the tests run on it.

use std::io::{ErrorKind, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};

use rustix::fs::fcntl_getfl;
use rustix::io::Errno;
use rustix::process::getpriority_process;

use crate::{Platform, ProcessStatus, host_name, owns_connection, process_cpu_time};

#[test]
fn the_fallbacks_leave_a_file_as_it_is() {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(b"abcd").unwrap();
    let (platform, flags) = (Platform::Portable, fcntl_getfl(&file).unwrap());
    let read = platform.read_cached_at(&file, 0, &mut [0; 4]);
    assert_eq!(read.unwrap_err().kind(), ErrorKind::WouldBlock);
    assert_eq!(platform.preallocate(&file, 0, 9), Err(Errno::OPNOTSUPP));
    platform.set_direct(&file, true);
    platform.release_pages(&file, 0, None);
    assert_eq!(fcntl_getfl(&file).unwrap(), flags);
    assert_eq!(file.metadata().unwrap().len(), 4);
}

#[test]
fn the_fallback_lowers_no_priority() {
    let before = getpriority_process(None).unwrap();
    let error = Platform::Portable.lower_thread_priority().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unsupported);
    assert_eq!(getpriority_process(None).unwrap(), before);
}

#[test]
fn the_fallback_knows_the_memory_but_not_the_resident_size() {
    let (platform, unknown) = (Platform::Portable, ProcessStatus::default());
    assert!(platform.usable_memory().unwrap() > 64 << 20);
    assert_eq!(platform.process_status(), unknown);
    assert!(!process_cpu_time().unwrap().is_zero());
}

#[test]
fn the_host_name_is_that_of_uname() {
    let output = Command::new("uname").arg("-n").output().unwrap();
    assert_eq!(host_name(), String::from_utf8_lossy(&output.stdout).trim());
}

#[test]
fn a_connection_is_owned_until_only_another_process_has_it() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let server = listener.local_addr().unwrap();
    let socket = TcpStream::connect(server).unwrap();
    let (_accepted, client) = listener.accept().unwrap();
    assert!(owns_connection(client, server));
    assert!(!owns_connection(client, client));

    let mut child = Command::new("cat")
        .stdin(Stdio::piped())
        .stdout(OwnedFd::from(socket))
        .spawn()
        .unwrap();
    let is_owned = owns_connection(client, server);
    // This closes its input first.
    child.wait().unwrap();
    assert!(!is_owned);
}
