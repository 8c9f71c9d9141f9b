//! Key material, its fingerprint, and the derivation of other keys from it.

use std::fmt;

use ring::{aead, hkdf, hmac};
use zeroize::Zeroizing;

/// The bytes of a master key or a data key.
pub(crate) const KEY_LEN: usize = 32;

/// The public fingerprint of a master key or a data key. It is displayed as 16 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(pub(crate) [u8; 8]);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A master key or a data key. It is boxed, so that a move leaves no copy behind.
#[derive(Clone)]
pub(crate) struct Secret {
    id: KeyId,
    bytes: Box<Zeroizing<[u8; KEY_LEN]>>,
}

impl Secret {
    pub(crate) fn new(bytes: &[u8; KEY_LEN]) -> Self {
        let key = derive(bytes, &[], "messina key id", "");
        Self {
            id: KeyId(*key.first_chunk().expect("a key is longer than an ID")),
            bytes: Box::new(Zeroizing::new(*bytes)),
        }
    }

    pub(crate) fn id(&self) -> KeyId {
        self.id
    }

    pub(crate) fn bytes(&self) -> &[u8; KEY_LEN] {
        &self.bytes
    }

    pub(crate) fn cipher(&self, salt: &[u8], purpose: &str) -> aead::LessSafeKey {
        let key = derive(self.bytes(), salt, "messina cipher ", purpose);
        let key = aead::UnboundKey::new(&aead::AES_256_GCM, key.as_slice());
        aead::LessSafeKey::new(key.expect("the key has 256 bits"))
    }

    pub(crate) fn hash_key(&self, purpose: &str) -> hmac::Key {
        let key = derive(self.bytes(), &[], "messina hash ", purpose);
        hmac::Key::new(hmac::HMAC_SHA256, key.as_slice())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.id, f)
    }
}

/// No label is the prefix of another, so no two pairs of label and purpose give the same key.
fn derive(
    secret: &[u8; KEY_LEN],
    salt: &[u8],
    label: &str,
    purpose: &str,
) -> Zeroizing<[u8; KEY_LEN]> {
    let mut key = Zeroizing::new([0; KEY_LEN]);
    let info = [label.as_bytes(), purpose.as_bytes()];
    let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret);
    extracted
        .expand(&info, hkdf::HKDF_SHA256)
        .and_then(|output| output.fill(key.as_mut_slice()))
        .expect("a key is one block of SHA-256");
    key
}
