//! The files that an operator gives a node.

use std::io;

use node_config::{Bytes, Machine, Sources, load};
use platform::cgroup_memory_limit;

/// Any bytes as the options file, as the file of properties, and as what the kernel says of cgroups.
pub(crate) fn options(bytes: &[u8]) {
    for flag in [
        "--config=any",
        "--endpoint-snitch=GossipingPropertyFileSnitch",
    ] {
        drop(load(Sources {
            arguments: vec!["messina".into(), flag.into()],
            environment: Vec::new(),
            read_file: &|_| Ok(bytes.to_vec()),
            own_address: &|| Err(io::ErrorKind::NotFound.into()),
            machine: Machine {
                processors: 1,
                memory: Bytes(1 << 30),
            },
            engines: &["lsm"],
        }));
    }
    _ = cgroup_memory_limit(&|_| Some(String::from_utf8_lossy(bytes).into_owned()));
}
