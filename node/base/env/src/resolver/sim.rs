//! The hosts that a simulated machine can name.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;

use super::Resolver;

/// A hosts table filled in by a test; a clone is the same table, so that machines can share one.
#[derive(Clone, Debug, Default)]
pub struct SimResolver {
    table: Arc<Mutex<BTreeMap<String, Vec<IpAddr>>>>,
}

impl SimResolver {
    /// From now on a host has these addresses; with none, nobody knows it.
    pub fn set(&self, name: &str, addresses: &[IpAddr]) {
        let mut table = self.table.lock();
        table.insert(name.to_owned(), addresses.to_vec());
    }
}

impl Resolver for SimResolver {
    fn addresses(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        let table = self.table.lock();
        Ok(table.get(name).cloned().unwrap_or_default())
    }
}
