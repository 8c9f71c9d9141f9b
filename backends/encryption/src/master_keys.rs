//! The keys that the operator holds, and their text.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use crate::error::KeyTextError;
use crate::secret::{KEY_LEN, KeyId, Secret};

/// The current master key, which wraps keyrings, and older ones, which only unwrap them. `Debug` shows their IDs.
#[derive(Debug, Clone)]
pub struct MasterKeys {
    current: Secret,
    older: Vec<Secret>,
}

impl MasterKeys {
    /// The most bytes that [`Self::parse`] accepts.
    pub const TEXT_MAX: usize = 64 << 10;

    /// Parses one key of 32 bytes from each line, in hexadecimal or Base64. The first key is the current one.
    /// It skips a byte order mark, blank lines, lines that begin with `#`, and repeated keys.
    pub fn parse(text: &[u8]) -> Result<Self, KeyTextError> {
        if text.len() > Self::TEXT_MAX {
            return Err(KeyTextError::TooLong(Self::TEXT_MAX));
        }
        let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
        let mut keys: Vec<Secret> = Vec::new();
        for (index, line) in text.split(|byte| *byte == b'\n').enumerate() {
            let line = line.trim_ascii();
            if line.is_empty() || line.starts_with(b"#") {
                continue;
            }
            let bytes = decode(line).ok_or(KeyTextError::Malformed(index + 1))?;
            if bytes.iter().all(|byte| Some(byte) == bytes.first()) {
                return Err(KeyTextError::Constant(index + 1));
            }
            let key = Secret::new(&bytes);
            if keys.iter().all(|other| other.id() != key.id()) {
                keys.push(key);
            }
        }
        let mut keys = keys.into_iter();
        let current = keys.next().ok_or(KeyTextError::Empty)?;
        let older = keys.collect();
        Ok(Self { current, older })
    }

    /// The ID of the first key.
    pub fn current_id(&self) -> KeyId {
        self.current.id()
    }

    /// The IDs of all keys, beginning with the current one.
    pub fn ids(&self) -> Vec<KeyId> {
        self.all().map(Secret::id).collect()
    }

    /// These keys, and after them those that only `others` has.
    #[must_use]
    pub fn followed_by(&self, others: &Self) -> Self {
        let (known, mut all) = (self.ids(), self.clone());
        let added = others.all().filter(|key| !known.contains(&key.id()));
        all.older.extend(added.cloned());
        all
    }

    pub(crate) fn current(&self) -> &Secret {
        &self.current
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Secret> {
        std::iter::once(&self.current).chain(&self.older)
    }
}

fn decode(line: &[u8]) -> Option<Zeroizing<[u8; KEY_LEN]>> {
    let mut key = Zeroizing::new([0; KEY_LEN]);
    if line.len() == 2 * KEY_LEN {
        let digit = |byte: u8| u8::try_from(char::from(byte).to_digit(16)?).ok();
        for (byte, &[high, low]) in key.iter_mut().zip(line.as_chunks::<2>().0) {
            *byte = (digit(high)? << 4) | digit(low)?;
        }
    } else {
        let decoded = Zeroizing::new(STANDARD.decode(line).ok()?);
        *key = decoded.as_slice().try_into().ok()?;
    }
    Some(key)
}
