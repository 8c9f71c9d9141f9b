//! Key files, keyrings and encrypted documents.

use std::sync::Arc;

use encryption::{Keyring, MasterKeys, SeededRandom};

const KEY: &[u8] = b"000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";

/// Any bytes as each of the three.
pub(crate) fn keys(bytes: &[u8]) {
    let keyring = Keyring::seeded(1);
    let open = |file: &[u8], masters: &MasterKeys| {
        Keyring::open(file, masters, Arc::new(SeededRandom::new(2))).map(|one| one.id())
    };
    if let Ok(masters) = MasterKeys::parse(bytes) {
        assert_eq!(open(&keyring.wrap(&masters), &masters), Ok(keyring.id()));
    }
    drop(open(bytes, &MasterKeys::parse(KEY).expect("a key")));
    drop(keyring.decrypt("test", b"name", bytes));
}
