//! The responses of a replica: `00` and the content, or the kind of an error and its cause as text.

use std::collections::BTreeSet;

use bytes::Bytes;
use node_cluster::ClusterFeature;

use crate::error::{ReadCause, ReadError, WriteCause, WriteError};

/// The first byte of a successful response.
pub(super) const OK: u8 = 0;

/// The kinds of failures, as both reads and writes have them.
const OVERLOADED: u8 = 1;

const REJECTED: u8 = 2;
const UNKNOWN: u8 = 3;
const FAILED: u8 = 4;
const ROW_OUTGROWS_PAGE: u8 = 5;
const STALE: u8 = 6;
const VIEWS_PENDING: u8 = 7;
const DISK_FULL: u8 = 8;

fn encode_error(kind: u8, text: &str) -> Bytes {
    [&[kind], text.as_bytes()].concat().into()
}

fn decode_text(text: &[u8]) -> Box<str> {
    String::from_utf8_lossy(text).into()
}

/// Encodes the response to a write.
#[must_use]
pub fn encode_write(written: Result<(), WriteError>) -> Bytes {
    let Err(error) = written else {
        return Bytes::from_static(&[OK]);
    };
    let kind = match &error {
        WriteError::Unknown(WriteCause::ViewsPending) => VIEWS_PENDING,
        // Without its prefix, which the coordinator adds again.
        WriteError::Unknown(cause) => return encode_error(UNKNOWN, &cause.to_string()),
        WriteError::Overloaded(_) => OVERLOADED,
        WriteError::Rejected(_) | WriteError::TooLarge(_) => REJECTED,
        WriteError::Failed(_) | WriteError::Unreachable(_) => FAILED,
        WriteError::Stale => STALE,
        WriteError::Unavailable(_)
        | WriteError::TooFewResponses { .. }
        | WriteError::NotLogged(_) => UNKNOWN,
    };
    encode_error(kind, &error.to_string())
}

/// As [`encode_write`], for a peer with these features.
#[must_use]
pub fn encode_write_for(features: &BTreeSet<String>, written: Result<(), WriteError>) -> Bytes {
    match written {
        Err(error)
            if error.is_full_disk() && features.contains(ClusterFeature::FullDiskStatus.name()) =>
        {
            encode_error(DISK_FULL, &error.to_string())
        }
        written => encode_write(written),
    }
}

/// Decodes the response to a write.
///
/// # Errors
/// The error of the replica.
pub fn decode_write(response: &Bytes) -> Result<(), WriteError> {
    let (kind, cause) = match response.split_first() {
        Some((&OK, _)) => return Ok(()),
        Some((&DISK_FULL, text)) => (OVERLOADED, WriteCause::RemoteDiskFull(decode_text(text))),
        Some((kind, text)) => (*kind, WriteCause::Remote(decode_text(text))),
        None => (UNKNOWN, WriteCause::EmptyResponse),
    };
    Err(match kind {
        OVERLOADED => WriteError::Overloaded(cause),
        REJECTED => WriteError::Rejected(cause),
        FAILED => WriteError::Failed(cause),
        STALE => WriteError::Stale,
        VIEWS_PENDING => WriteError::Unknown(WriteCause::ViewsPending),
        // Also the kinds of later releases: this one promises least.
        _ => WriteError::Unknown(cause),
    })
}

/// Encodes the response to a read.
pub fn encode_read<T>(read: Result<T, ReadError>, encode: impl FnOnce(&T, &mut Vec<u8>)) -> Bytes {
    let error = match read {
        Ok(content) => {
            // A digest fits exactly, so it is not copied.
            let mut out = Vec::with_capacity(1 + size_of::<u128>());
            out.push(OK);
            encode(&content, &mut out);
            return out.into();
        }
        Err(error) => error,
    };
    let text = error.to_string();
    let kind = match error {
        ReadError::Overloaded { .. } => OVERLOADED,
        ReadError::Rejected { .. } => REJECTED,
        ReadError::Timeout(ReadCause::StaleTopology) => STALE,
        ReadError::Timeout { .. } => UNKNOWN,
        ReadError::Failed { .. }
        | ReadError::Tombstones(_)
        | ReadError::Unavailable(_)
        | ReadError::TooFewResponses { .. } => FAILED,
        ReadError::RowOutgrowsPage => ROW_OUTGROWS_PAGE,
    };
    encode_error(kind, &text)
}

/// The content of the response to a read.
///
/// # Errors
/// The error of the replica.
pub fn decode_read(response: &Bytes) -> Result<Bytes, ReadError> {
    let (kind, cause) = match response.split_first() {
        Some((&OK, _)) => return Ok(response.slice(1..)),
        Some((kind, text)) => (*kind, ReadCause::Remote(decode_text(text))),
        None => (UNKNOWN, ReadCause::EmptyResponse),
    };
    Err(match kind {
        OVERLOADED => ReadError::Overloaded(cause),
        REJECTED => ReadError::Rejected(cause),
        UNKNOWN => ReadError::Timeout(cause),
        STALE => ReadError::stale(),
        ROW_OUTGROWS_PAGE => ReadError::RowOutgrowsPage,
        _ => ReadError::Failed(cause),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_keep_their_kind() {
        let cause = || WriteCause::Remote("no memory".into());
        for error in [
            WriteError::Overloaded(cause()),
            WriteError::Rejected(cause()),
            WriteError::Unknown(cause()),
            WriteError::Failed(cause()),
            WriteError::Stale,
        ] {
            let sent = format!("{error:?}");
            let received = decode_write(&encode_write(Err(error))).unwrap_err();
            assert_eq!(format!("{received:?}"), sent);
        }
        decode_write(&encode_write(Ok(()))).unwrap();
        let cause = || ReadCause::Remote("no memory".into());
        for error in [
            ReadError::Overloaded(cause()),
            ReadError::Rejected(cause()),
            ReadError::Timeout(cause()),
            ReadError::Failed(cause()),
            ReadError::RowOutgrowsPage,
        ] {
            let sent = format!("{error:?}");
            let received = decode_read(&encode_read(Err(error), |(), _| {})).unwrap_err();
            assert_eq!(format!("{received:?}"), sent);
        }
        let rows = decode_read(&encode_read(Ok(()), |(), out| out.extend(b"rows")));
        assert_eq!(rows.unwrap(), Bytes::from("rows"));
        let strange = decode_write(&Bytes::from_static(&[200]));
        assert!(matches!(strange, Err(WriteError::Unknown(_))));
    }

    #[test]
    fn only_a_peer_with_the_feature_is_told_of_a_full_disk() {
        let full = node_storage::WriteError::DiskFull {
            directory: "/data".into(),
            accepts_deletes: true,
        };
        for features in [
            BTreeSet::new(),
            [ClusterFeature::FullDiskStatus.name().to_owned()].into(),
        ] {
            let error = crate::error::ApplyError::Storage(full.clone()).into();
            let received = decode_write(&encode_write_for(&features, Err(error))).unwrap_err();
            assert!(matches!(received, WriteError::Overloaded(_)));
            assert_eq!(received.to_string(), full.to_string());
            assert_eq!(received.is_full_disk(), !features.is_empty());
        }
    }

    #[test]
    fn errors_are_a_kind_and_the_text_of_their_cause() {
        let unknown = WriteError::Unknown(WriteCause::Remote("x".into()));
        assert_eq!(encode_write(Err(unknown)), Bytes::from("\x03x"));
        let empty = Bytes::new();
        assert!(matches!(
            decode_write(&empty),
            Err(WriteError::Unknown(WriteCause::EmptyResponse))
        ));
        assert!(matches!(
            decode_read(&empty),
            Err(ReadError::Timeout(ReadCause::EmptyResponse))
        ));
    }
}
