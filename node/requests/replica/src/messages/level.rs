//! The service level in front of a request, once the upgrade from release 0.5 is finalized.
//!
//! ```text
//! ff fd ff ff ff ff ff ff    length u8    name; empty for background work    request
//! ```
//!
//! The requests that may have one begin with a topology version or a verb number, and none of those looks like this.

use bytes::{Buf as _, Bytes};
use node_env::scheduler::Share;
use node_rpc::{Verb, verb};

const NAMES_LEVEL: [u8; 8] = [0xff, 0xfd, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];

/// The reads whose requests may name a level.
pub(crate) const READS: [&Verb; 4] = [
    &verb::READ,
    &verb::DIGEST,
    &verb::ROW_DIGEST,
    &verb::MUTATION_READ,
];

/// The other verbs whose requests may.
pub(crate) const OTHERS: [&Verb; 7] = [
    &verb::WRITE,
    &verb::PAXOS_READ,
    &verb::PAXOS_PREPARE,
    &verb::PAXOS_PROPOSE,
    &verb::CONDITIONAL_UPDATE,
    &verb::COUNTER_UPDATE,
    &verb::TRACED,
];

/// The request behind its level; `None` if the verb takes none, or other nodes do not know the share.
#[must_use]
pub fn encode(share: &Share, verb: &Verb, request: &[u8]) -> Option<Vec<u8>> {
    let name = match share.name() {
        Some(name) => name,
        None => share.is_background().then_some("")?,
    };
    let length = u8::try_from(name.len()).ok()?;
    let mut verbs = READS.into_iter().chain(OTHERS);
    let parts: [&[u8]; 4] = [&NAMES_LEVEL, &[length], name.as_bytes(), request];
    verbs
        .any(|known| known.number == verb.number)
        .then(|| parts.concat())
}

/// Takes the name of the level off a request, if it has one.
#[inline]
pub(crate) fn take(request: &mut Bytes) -> Option<Bytes> {
    let (length, rest) = request.strip_prefix(&NAMES_LEVEL)?.split_first()?;
    let length = usize::from(*length);
    if rest.len() < length {
        return None;
    }
    request.advance(NAMES_LEVEL.len() + 1);
    Some(request.split_to(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_comes_off_its_request() {
        for (share, name) in [
            (Share::named("etl".into()), "etl"),
            (Share::background(), ""),
        ] {
            let mut request = Bytes::from(encode(&share, &verb::READ, b"body").unwrap());
            assert_eq!(take(&mut request).unwrap(), name.as_bytes());
            assert_eq!(take(&mut request), None);
            assert_eq!(request, "body");
            assert_eq!(encode(&share, &verb::HINTS, b"body"), None);
        }
        assert_eq!(encode(&Share::default(), &verb::READ, b"body"), None);
    }

    #[test]
    fn a_truncated_level_is_left_to_the_decoder_of_the_verb() {
        let whole = encode(&Share::named("etl".into()), &verb::READ, b"").unwrap();
        for length in 0..whole.len() {
            let mut request = Bytes::copy_from_slice(&whole[..length]);
            assert_eq!((take(&mut request), request.len()), (None, length));
        }
    }
}
