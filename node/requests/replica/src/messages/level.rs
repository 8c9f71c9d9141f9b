//! The service level in front of a request, once the upgrade from release 0.5 is finalized.
//!
//! ```text
//! ff fd ff ff ff ff ff ff    length u8    name; empty for background work    request
//! ```
//!
//! Most requests that may have one begin with a topology version, a verb number or a consistency level, and none of those looks like this.
//! Those of `tablet_operation` and `tablet_read` begin with a table ID, which may. So they have the first eight bytes three
//! times, which reaches into the time of the last truncation.

use bytes::{Buf as _, Bytes};
use node_env::scheduler::Share;
use node_rpc::{Verb, verb};

const NAMES_LEVEL: [u8; 8] = [0xff, 0xfd, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
static NAMES_LEVEL_OF_TABLET: [[u8; 8]; 3] = [NAMES_LEVEL; 3];

/// The reads whose requests may name a level.
pub(crate) const READS: [&Verb; 6] = [
    &verb::READ,
    &verb::DIGEST,
    &verb::ROW_DIGEST,
    &verb::MUTATION_READ,
    &verb::TABLET_READ,
    &verb::AGGREGATE,
];

/// The other verbs whose requests may.
pub(crate) const OTHERS: [&Verb; 9] = [
    &verb::WRITE,
    &verb::PAXOS_READ,
    &verb::PAXOS_PREPARE,
    &verb::PAXOS_PROPOSE,
    &verb::CONDITIONAL_UPDATE,
    &verb::COUNTER_UPDATE,
    &verb::TRACED,
    &verb::TABLET_OPERATION,
    &verb::TABLET_TRACED,
];

/// The bytes that announce a level.
#[inline]
fn marker(verb: &Verb) -> &'static [u8] {
    if verb.number == verb::TABLET_OPERATION.number || verb.number == verb::TABLET_READ.number {
        NAMES_LEVEL_OF_TABLET.as_flattened()
    } else {
        &NAMES_LEVEL
    }
}

/// Whether a request, without its level, is an operation of a tablet's Raft group.
#[inline]
pub(crate) fn is_tablet_operation(verb: &Verb, request: &[u8]) -> bool {
    let operation = verb::TABLET_OPERATION.number;
    verb.number == operation
        || verb.number == verb::TABLET_TRACED.number
            && request.starts_with(&operation.to_le_bytes())
}

/// The request behind its level; `None` if the verb takes none, or other nodes do not know the share.
#[must_use]
pub fn encode(share: &Share, verb: &Verb, request: &[u8]) -> Option<Vec<u8>> {
    let name = match share.name() {
        Some(name) => name,
        None => share.is_background().then_some("")?,
    };
    let length = u8::try_from(name.len()).ok()?;
    let mut verbs = READS.into_iter().chain(OTHERS);
    let parts: [&[u8]; 4] = [marker(verb), &[length], name.as_bytes(), request];
    verbs
        .any(|known| known.number == verb.number)
        .then(|| parts.concat())
}

/// Takes the name of the level off a request, if it has one.
#[inline]
pub(crate) fn take(verb: &Verb, request: &mut Bytes) -> Option<Bytes> {
    let marker = marker(verb);
    let (length, rest) = request.strip_prefix(marker)?.split_first()?;
    let length = usize::from(*length);
    if rest.len() < length {
        return None;
    }
    request.advance(marker.len() + 1);
    Some(request.split_to(length))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::traced;

    #[test]
    fn a_level_comes_off_its_request() {
        for (share, name) in [
            (Share::named("etl".into()), "etl"),
            (Share::background(), ""),
        ] {
            for verb in READS.into_iter().chain(OTHERS) {
                let mut request = Bytes::from(encode(&share, verb, b"body").unwrap());
                assert_eq!(take(verb, &mut request).unwrap(), name.as_bytes());
                assert_eq!(take(verb, &mut request), None);
                assert_eq!(request, "body");
            }
            assert_eq!(encode(&share, &verb::TABLET_RAFT, b"body"), None);
            assert_eq!(encode(&share, &verb::HINTS, b"body"), None);
        }
        assert_eq!(encode(&Share::default(), &verb::READ, b"body"), None);
    }

    #[test]
    fn a_truncated_level_is_left_to_the_decoder_of_the_verb() {
        let whole = encode(&Share::named("etl".into()), &verb::READ, b"").unwrap();
        for length in 0..whole.len() {
            let mut request = Bytes::copy_from_slice(&whole[..length]);
            assert_eq!(
                (take(&verb::READ, &mut request), request.len()),
                (None, length)
            );
        }
    }

    #[test]
    fn a_table_id_is_not_taken_for_a_level() {
        let header = [NAMES_LEVEL, NAMES_LEVEL, i64::MIN.to_le_bytes()];
        let body = [header.as_flattened(), &[0; 300]].concat();
        for verb in [&verb::TABLET_OPERATION, &verb::TABLET_READ] {
            assert_eq!(take(verb, &mut Bytes::from(body.clone())), None);
        }
    }

    #[test]
    fn an_operation_of_a_tablet_is_known_under_a_trace() {
        for (verb, expected) in [(&verb::TABLET_OPERATION, true), (&verb::TABLET_READ, false)] {
            assert_eq!(is_tablet_operation(verb, b"body"), expected);
            let wrapped = traced::encode(verb, b"body");
            assert_eq!(
                is_tablet_operation(&verb::TABLET_TRACED, &wrapped),
                expected
            );
        }
    }
}
