//! The serialized partition key: what is hashed, compared, sent and stored.
//!
//! One component is its serialized bytes as they are.
//! Several are written one after the other as `[u16 length][bytes][0x00]`.
//! These are also the routing-key bytes that drivers compute.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use bytes::{BufMut, Bytes, BytesMut};

use crate::error::ValueError;

/// The longest serialized partition key, component, or clustering component: 65,535 bytes.
pub const MAX_KEY_BYTES: usize = u16::MAX as usize;

/// Keys up to this length fit into the room of a shared one.
const INLINE_BYTES: usize = 23;

/// A serialized partition key of at most [`MAX_KEY_BYTES`]. A short one lives in the value itself, which spares an allocation
/// and a cache miss; clones of a long one share its bytes.
///
/// Equality and hash are those of the bytes. The order is that of the bytes too and means nothing in CQL:
/// partitions are ordered by token first.
#[derive(Clone)]
pub struct PartitionKey(Repr);

/// The length decides which, and the rest of an inline key is zero, so equal keys are equal here.
#[derive(Clone, PartialEq)]
enum Repr {
    Inline { len: u8, bytes: [u8; INLINE_BYTES] },
    Shared(Bytes),
}

impl Repr {
    #[inline]
    fn inline(key: &[u8]) -> Option<Self> {
        let mut bytes = [0; INLINE_BYTES];
        bytes.get_mut(..key.len())?.copy_from_slice(key);
        let len = u8::try_from(key.len()).ok()?;
        Some(Self::Inline { len, bytes })
    }
}

impl PartitionKey {
    /// Builds the key from its serialized components, in key order.
    ///
    /// # Errors
    /// [`KeyError::NoComponents`], [`KeyError::EmptyKey`] for one empty component,
    /// [`KeyError::TooLong`] if a component or the whole exceeds [`MAX_KEY_BYTES`].
    pub fn from_components(components: &[&[u8]]) -> Result<Self, KeyError> {
        match components {
            [] => Err(KeyError::NoComponents),
            [single] => Self::from_slice(check_len(single)?),
            several => {
                let len = several.iter().map(|c| c.len() + 3).sum();
                if len > MAX_KEY_BYTES {
                    return Err(KeyError::TooLong { len });
                }
                let mut out = BytesMut::with_capacity(len);
                for component in several {
                    let Ok(len) = u16::try_from(component.len()) else {
                        return Err(KeyError::TooLong {
                            len: component.len(),
                        });
                    };
                    out.put_u16(len);
                    out.put_slice(component);
                    out.put_u8(0);
                }
                Self::from_bytes(out.freeze())
            }
        }
    }

    /// Takes bytes that are a serialized key already, from a peer or from disk, without looking into them;
    /// [`PartitionKey::components`] does that. They may be empty: a view can be keyed by a regular column.
    ///
    /// # Errors
    /// [`KeyError::TooLong`].
    pub fn from_bytes(bytes: Bytes) -> Result<Self, KeyError> {
        if let Some(inline) = Repr::inline(&bytes) {
            return Ok(Self(inline));
        }
        check_len(&bytes)?;
        Ok(Self(Repr::Shared(bytes)))
    }

    /// As [`PartitionKey::from_bytes`], with a copy.
    ///
    /// # Errors
    /// [`KeyError::TooLong`].
    #[inline]
    pub fn from_slice(bytes: &[u8]) -> Result<Self, KeyError> {
        Ok(Self(match Repr::inline(bytes) {
            Some(inline) => inline,
            None => Repr::Shared(Bytes::copy_from_slice(check_len(bytes)?)),
        }))
    }

    /// The components of a key that has `count` of them, in key order. Allocates nothing.
    ///
    /// # Errors
    /// [`KeyError::NoComponents`] if `count` is 0, [`KeyError::Malformed`] if the bytes are not a key of
    /// exactly `count` components. Checked whole, before the first component comes out.
    pub fn components(&self, count: usize) -> Result<Components<'_>, KeyError> {
        match count {
            0 => Err(KeyError::NoComponents),
            1 => Ok(Components(Rest::Single(Some(self.as_bytes())))),
            _ => {
                let mut rest = self.as_bytes();
                for _ in 0..count {
                    let Some((_, after)) = split_component(rest) else {
                        return Err(KeyError::Malformed {
                            what: "a partition key component is truncated",
                        });
                    };
                    rest = after;
                }
                match rest {
                    [] => Ok(Components(Rest::Several(self.as_bytes()))),
                    _ => Err(KeyError::Malformed {
                        what: "bytes after the last partition key component",
                    }),
                }
            }
        }
    }

    /// The serialized key.
    #[must_use]
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Repr::Inline { len, bytes } => bytes.get(..usize::from(*len)).unwrap_or_default(),
            Repr::Shared(bytes) => bytes,
        }
    }

    /// The serialized key, sharing the memory of a long one.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        match &self.0 {
            Repr::Inline { .. } => Bytes::copy_from_slice(self.as_bytes()),
            Repr::Shared(bytes) => bytes.clone(),
        }
    }
}

impl PartialEq for PartitionKey {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Eq for PartitionKey {}

impl PartialOrd for PartitionKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for PartitionKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_bytes().cmp(other.as_bytes())
    }
}

impl Hash for PartitionKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_bytes().hash(state);
    }
}

impl AsRef<[u8]> for PartitionKey {
    fn as_ref(&self) -> &[u8] {
        self.as_bytes()
    }
}

impl fmt::Debug for PartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PartitionKey(")?;
        self.as_bytes()
            .iter()
            .try_for_each(|byte| write!(f, "{byte:02x}"))?;
        f.write_str(")")
    }
}

/// The components of a [`PartitionKey`], in key order; made by [`PartitionKey::components`].
#[derive(Clone, Debug)]
pub struct Components<'a>(Rest<'a>);

#[derive(Clone, Debug)]
enum Rest<'a> {
    Single(Option<&'a [u8]>),
    Several(&'a [u8]),
}

impl<'a> Iterator for Components<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        match &mut self.0 {
            Rest::Single(component) => component.take(),
            Rest::Several(rest) => {
                let (component, after) = split_component(rest)?;
                *rest = after;
                Some(component)
            }
        }
    }
}

/// A component of a serialized key that has several; `None` if the key ends before it.
#[must_use]
#[inline]
pub fn key_component(key: &[u8], index: usize) -> Option<&[u8]> {
    Components(Rest::Several(key)).nth(index)
}

/// One component of a key with several, and what follows it.
#[inline]
fn split_component(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first_chunk::<2>()?;
    let (component, rest) = rest.split_at_checked(usize::from(u16::from_be_bytes(*len)))?;
    match rest.split_first()? {
        (0, rest) => Some((component, rest)),
        _ => None,
    }
}

fn check_len(component: &[u8]) -> Result<&[u8], KeyError> {
    match component.len() {
        0 => Err(KeyError::EmptyKey),
        len if len > MAX_KEY_BYTES => Err(KeyError::TooLong { len }),
        _ => Ok(component),
    }
}

/// Why bytes are not, or cannot become, a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// A key needs at least one component; a caller's mistake.
    #[error("a key needs at least one component")]
    NoComponents,
    /// A partition key of one component that is empty; CQL forbids it.
    #[error("Key may not be empty")]
    EmptyKey,
    /// Longer than [`MAX_KEY_BYTES`]; the client must send a shorter key.
    #[error("Key length of {len} is longer than maximum of {MAX_KEY_BYTES}")]
    TooLong {
        /// Bytes found.
        len: usize,
    },
    /// More or fewer values than the clustering has columns; a caller's mistake.
    #[error("expected {expected} clustering values but got {found}")]
    WrongCount {
        /// Clustering columns.
        expected: usize,
        /// Values given.
        found: usize,
    },
    /// A component's bytes are not of its column's type.
    #[error("{0}")]
    Value(#[from] ValueError),
    /// Stored or sent key bytes that do not parse: they are corrupt or of another table.
    #[error("malformed key: {what}")]
    Malformed {
        /// What does not fit.
        what: &'static str,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_keys_compare_as_their_bytes() {
        assert_eq!(size_of::<PartitionKey>(), size_of::<Bytes>());
        let all = Vec::from_iter((0..40).flat_map(|len| [vec![0; len], vec![7; len]]));
        for one in &all {
            let key = PartitionKey::from_slice(one).unwrap();
            assert_eq!((key.as_bytes(), &key.to_bytes()[..]), (&one[..], &one[..]));
            for other in &all {
                let shared = PartitionKey::from_bytes(other.clone().into()).unwrap();
                assert_eq!(
                    (key == shared, key.cmp(&shared)),
                    (one == other, one.cmp(other))
                );
            }
        }
        PartitionKey::from_slice(&vec![1; MAX_KEY_BYTES + 1]).unwrap_err();
    }

    #[test]
    fn one_component_is_raw_and_several_are_framed() {
        let one = PartitionKey::from_components(&[b"ab"]).unwrap();
        assert_eq!(one.as_bytes(), b"ab");
        assert_eq!(one.components(1).unwrap().collect::<Vec<_>>(), [b"ab"]);

        let two = PartitionKey::from_components(&[b"ab", b""]).unwrap();
        assert_eq!(two.as_bytes(), b"\0\x02ab\0\0\0\0");
        let parts: Vec<_> = two.components(2).unwrap().collect();
        assert_eq!(parts, [&b"ab"[..], b""]);
        assert_eq!(format!("{two:?}"), "PartitionKey(0002616200000000)");
    }

    #[test]
    fn keys_are_bounded() {
        let long = vec![1; MAX_KEY_BYTES];
        assert!(PartitionKey::from_components(&[&long]).is_ok());
        let longer = vec![1; MAX_KEY_BYTES + 1];
        let error = PartitionKey::from_components(&[&longer]).unwrap_err();
        assert_eq!(
            error,
            KeyError::TooLong {
                len: MAX_KEY_BYTES + 1
            }
        );
        assert!(PartitionKey::from_components(&[&long, b"a"]).is_err());
        assert_eq!(
            PartitionKey::from_components(&[b""]),
            Err(KeyError::EmptyKey)
        );
        assert_eq!(
            PartitionKey::from_components(&[]),
            Err(KeyError::NoComponents)
        );
    }

    #[test]
    fn a_key_of_another_shape_is_refused() {
        let two = PartitionKey::from_components(&[b"ab", b"c"]).unwrap();
        assert!(two.components(0).is_err());
        assert!(two.components(3).is_err());
        let three = PartitionKey::from_components(&[b"ab", b"c", b"d"]).unwrap();
        assert!(three.components(2).is_err());
        let unmarked =
            PartitionKey::from_bytes(Bytes::from_static(b"\0\x01a\x01\0\x01b\0")).unwrap();
        assert!(unmarked.components(2).is_err());
    }
}
