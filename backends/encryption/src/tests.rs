//! Known answers, which Python's `cryptography` computed, and the refusal of bad input.

use std::sync::Arc;

use proptest::prelude::{ProptestConfig, any};
use proptest::test_runner::RngSeed;

use crate::{
    DOCUMENT_OVERHEAD, Error, KeyHeader, KeyTextError, Keyring, MasterKeys, OsRandom, TAG_LEN,
    is_encrypted,
};

const OLD: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
const NEW: &str = "0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f20";

fn masters(text: &str) -> MasterKeys {
    MasterKeys::parse(text.as_bytes()).expect("keys")
}

fn open(file: &[u8], keys: &str) -> Result<Keyring, Error> {
    Keyring::open(file, &masters(keys), Arc::new(OsRandom))
}

#[test]
fn the_formats_have_their_known_bytes() {
    assert_eq!(masters(OLD).current_id().to_string(), "bee96e7191531a23");
    let keyring = Keyring::seeded(1);
    assert_eq!(
        hex::encode(keyring.wrap(&masters(OLD))),
        "894d45534b455901bee96e7191531a235aa4d5cd5734c6dc57c7fd8056058eb95ade160a83d0bd7205c12ab5b05b85447183754ae54010de65e2c05f74f4718c74a248fe17c500153179bd3fc3a52d2eae87f3d355df5269f14244700ad2971b709bfb6085e2b2387d6a15f99fae8c4b836d359ae3b6e06e1f8a06540e6384ec"
    );
    assert_eq!(
        hex::encode(keyring.encrypt("test", b"name", b"hello")),
        "894d4553454e4301ea22eeb0fb58acebc6082264c0f6a09f569cd03bbf2cfd3e3d1eba674d2af326e526493948d1eb42c269bd3fa0372148aa1fc291e4eea56c9919d9a408"
    );
    let (key, mut block) = (keyring.file_key("test"), b"block".to_vec());
    key.encrypt_tail(4096, b"index", &mut block, 0);
    assert_eq!(
        hex::encode(key.header().to_bytes()),
        "ea22eeb0fb58acebfa78577a95b1e763dae71f1a3d31a29928c9740810e6a6b402999049bd54e3c0"
    );
    assert_eq!(
        hex::encode(block),
        "9419efcc7947aea05ac206013b51d182f1ad5dcd5d"
    );
    assert_eq!(
        hex::encode(keyring.keyed_hash("test", b"hello")),
        "bc5616c46991957b11cd6f7db497db2447bf53dcf85eff3b22620d1733785850"
    );
}

#[test]
fn a_key_has_several_spellings() {
    let text = format!(
        "\u{feff}# new\r\n {NEW} \r\n\nAAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n{}",
        OLD.to_uppercase()
    );
    let ids = [masters(NEW).current_id(), masters(OLD).current_id()];
    assert_eq!(masters(&text).ids(), ids);
    assert!(!format!("{:?}", masters(OLD)).contains("1, 2, 3"));
}

#[test]
fn other_text_is_refused() {
    for (text, error) in [
        ("# none\n".to_owned(), KeyTextError::Empty),
        (format!("{OLD}\npassword"), KeyTextError::Malformed(2)),
        (OLD[2..].to_owned(), KeyTextError::Malformed(1)),
        (OLD.replace('f', "g"), KeyTextError::Malformed(1)),
        ("0".repeat(64), KeyTextError::Constant(1)),
        ("\n".repeat(70_000), KeyTextError::TooLong(65_536)),
    ] {
        assert_eq!(MasterKeys::parse(text.as_bytes()).err(), Some(error));
    }
}

#[test]
fn a_wrong_master_key_is_told_from_damage() {
    let file = Keyring::seeded(1).wrap(&masters(OLD));
    let (needed, given) = (masters(OLD).current_id(), masters(NEW).ids());
    assert_eq!(Keyring::wrapped_by(&file), Ok(needed));
    assert_eq!(
        open(&file, NEW).err(),
        Some(Error::WrongMasterKey { needed, given })
    );
    for index in 0..file.len() {
        let mut changed = file.clone();
        changed[index] ^= 1;
        assert_eq!(open(&changed, OLD).err(), Some(Error::DamagedKeyring));
        assert_eq!(open(&file[..index], OLD).err(), Some(Error::DamagedKeyring));
    }
}

#[test]
fn a_rotation_keeps_old_data_and_names() {
    let both = format!("{NEW}\n{OLD}");
    let stale = Keyring::seeded(1);
    let keyring = open(&stale.wrap(&masters(OLD)), &both).expect("an older key opens it");
    let old = keyring.encrypt("test", b"", b"old");
    let next = keyring.rotated().expect("room");
    assert_eq!(keyring.current_id(), stale.current_id());
    let file = next.wrap(&masters(&both));
    assert_eq!(keyring.adopt(&next), Ok(()));
    assert_eq!(keyring.adopt(&stale), Ok(()));
    assert_eq!(
        (keyring.key_count(), keyring.current_id()),
        (2, next.current_id())
    );
    let new = keyring.encrypt("test", b"", b"new");

    let reopened = open(&file, NEW).expect("the new key is enough");
    assert_eq!(reopened.decrypt("test", b"", &old), Ok(b"old".to_vec()));
    assert_eq!(reopened.decrypt("test", b"", &new), Ok(b"new".to_vec()));
    assert_eq!(reopened.keyed_hash("a", b"x"), stale.keyed_hash("a", b"x"));
    assert_ne!(reopened.keyed_hash("a", b"x"), stale.keyed_hash("b", b"x"));
    assert_eq!(
        stale.decrypt("test", b"", &new),
        Err(Error::UnknownDataKey(next.current_id()))
    );
    assert!(open(&file, OLD).is_err());
    assert!(keyring.adopt(&Keyring::seeded(2)).is_err());
}

#[test]
fn copies_of_a_keyring_never_share_a_file_key() {
    let file = Keyring::seeded(1).wrap(&masters(OLD));
    let header = || open(&file, OLD).expect("opens").file_key("test").header();
    let (first, second) = (header(), header());
    assert_ne!(first, second);
}

#[test]
fn a_changed_document_is_refused() {
    let keyring = Keyring::seeded(1);
    let document = keyring.encrypt("test", b"name", b"hello");
    assert!(is_encrypted(&document));
    assert_eq!(
        keyring.decrypt("other", b"name", &document),
        Err(Error::Corrupt)
    );
    assert_eq!(
        keyring.decrypt("test", b"other", &document),
        Err(Error::Corrupt)
    );
    assert_eq!(
        keyring.decrypt("test", b"name", b"{}"),
        Err(Error::NotEncrypted)
    );
    for index in 0..document.len() {
        let mut changed = document.clone();
        changed[index] ^= 0x80;
        assert!(keyring.decrypt("test", b"name", &changed).is_err());
        assert!(
            keyring
                .decrypt("test", b"name", &document[..index])
                .is_err()
        );
    }
}

#[test]
fn a_block_is_bound_to_its_file_and_offset() {
    let keyring = Keyring::seeded(1);
    let (key, mut block) = (keyring.file_key("test"), [7_u8; 5 + TAG_LEN]);
    key.encrypt(100, b"", &mut block);
    let header = KeyHeader::from_bytes(&key.header().to_bytes());
    let read = keyring.read_key("test", &header).expect("a known key");
    let other = keyring.file_key("test");
    for (key, offset, len, expected) in [
        (&read, 100, 21, Ok(vec![7_u8; 5])),
        (&read, 101, 21, Err(Error::Corrupt)),
        (&read, 100, 20, Err(Error::Corrupt)),
        (&read, 100, 3, Err(Error::Corrupt)),
        (other.read_key(), 100, 21, Err(Error::Corrupt)),
    ] {
        let mut copy = block[..len].to_vec();
        let plaintext = key.decrypt(offset, b"", &mut copy);
        assert_eq!(plaintext.map(|bytes| bytes.to_vec()), expected);
    }
}

#[test]
#[should_panic(expected = "the nonces of a key must increase")]
fn a_nonce_is_never_taken_twice() {
    let key = Keyring::seeded(1).file_key("test");
    key.encrypt_detached(5, b"", &mut [1]);
    key.encrypt_detached(5, b"", &mut [2]);
}

proptest::proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_bytes_make_the_round_trip_and_pass_for_nothing(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        let keyring = Keyring::seeded(1);
        let document = keyring.encrypt("test", b"", &bytes);
        assert_eq!(document.len(), bytes.len() + DOCUMENT_OVERHEAD);
        assert!(MasterKeys::parse(&bytes).is_err());
        assert!(open(&bytes, OLD).is_err());
        assert!(keyring.decrypt("test", b"", &bytes).is_err());
        assert_eq!(keyring.decrypt("test", b"", &document), Ok(bytes));
    }
}
