//! Tests of stores, encryption and the handle of a node.

mod buckets;
mod encrypted;
mod nodes;
mod stores;

use std::sync::Arc;

use encryption::MasterKeys;
use futures_util::TryStreamExt as _;
use node_env::SimClock;

use crate::{Access, Error, Listing, Location, Repository, SimStores, Stores as _};

fn location() -> Location {
    Location::new("s3://bucket/prefix")
}

fn server(seed: u64) -> SimStores {
    SimStores::new(seed, Arc::new(SimClock::manual(0)))
}

fn key_text(number: u8) -> String {
    format!(
        "{number:02x}{}\n",
        "0123456789abcdef".repeat(4).split_off(2)
    )
}

fn keys(numbers: &[u8]) -> MasterKeys {
    let text = String::from_iter(numbers.iter().copied().map(key_text));
    MasterKeys::parse(text.as_bytes()).unwrap()
}

/// Opens the location as a command with these keys does.
async fn open(server: &SimStores, numbers: &[u8], access: Access) -> Result<Repository, Error> {
    let keys = (!numbers.is_empty()).then(|| keys(numbers));
    let store = server.open(&location(), false).await?;
    Repository::open(store, &location(), keys.as_ref(), access, server.random()).await
}

async fn names(listing: Listing) -> Vec<String> {
    let names = listing.map_ok(|object| object.name);
    names.try_collect().await.unwrap()
}
