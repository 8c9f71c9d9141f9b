//! The encryption of a manifest's records.
//!
//! Each record is a document with a key of its own, so one that is written again after a failure or
//! a crash repeats no nonce. Its tag covers its offset and the tag before, so records can be neither
//! reordered nor taken from another manifest.

use std::path::Path;

use backend::{Error, Keyring};
use encryption::TAG_LEN;

const PURPOSE: &str = "sstable manifest";

/// The end of an encrypted record. That of zeros stands before the first.
pub(super) type Tag = [u8; TAG_LEN];

pub(super) fn tag_of(record: &[u8]) -> Tag {
    record.last_chunk().copied().unwrap_or_default()
}

fn associated(offset: usize, previous: &Tag) -> Vec<u8> {
    [
        (offset as u64).to_le_bytes().as_slice(),
        previous.as_slice(),
    ]
    .concat()
}

/// The record that holds `edits` at `offset` of a half.
pub(super) fn encrypt(keyring: &Keyring, offset: usize, previous: &Tag, edits: &[u8]) -> Vec<u8> {
    keyring.encrypt(PURPOSE, &associated(offset, previous), edits)
}

/// Shows `visit` the offset and the edits of each record of the manifest at `path`.
pub(super) fn decrypt_each(
    keyring: &Keyring,
    path: &Path,
    records: &[(usize, &[u8])],
    mut visit: impl FnMut(usize, &[u8]) -> Result<(), Error>,
) -> Result<(), Error> {
    let (path, mut previous) = (path.display(), Tag::default());
    for &(offset, record) in records {
        match keyring.decrypt(PURPOSE, &associated(offset, &previous), record) {
            Ok(edits) => visit(offset, &edits)?,
            // The checksum of the record is right, so no damage has changed the ID of its key.
            Err(encryption::Error::UnknownDataKey(id)) => {
                return Err(Error::wrong_key(format!(
                    "{path} needs the data key {id}, which the keyring {} lacks; \
                     put back the keyring that belongs to these files",
                    keyring.id()
                )));
            }
            Err(_) => {
                let what = format!("the record at offset {offset} of {path} fails authentication");
                return Err(Error::Corrupt { what });
            }
        }
        previous = tag_of(record);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three records of one length, at the offsets 0 to 2.
    fn log(keyring: &Keyring) -> [Vec<u8>; 3] {
        let mut previous = Tag::default();
        [0, 1, 2].map(|offset| {
            let record = encrypt(keyring, offset, &previous, b"edits");
            previous = tag_of(&record);
            record
        })
    }

    fn read(keyring: &Keyring, records: [&Vec<u8>; 3]) -> Result<(), Error> {
        let records = Vec::from_iter(records.into_iter().map(Vec::as_slice).enumerate());
        decrypt_each(keyring, Path::new("manifest"), &records, |_, edits| {
            assert_eq!(edits, b"edits");
            Ok(())
        })
    }

    #[test]
    fn a_record_counts_only_in_its_place_of_its_log() {
        let keyring = Keyring::seeded(1);
        let ([a, b, c], [_, other, _]) = (log(&keyring), log(&keyring));
        assert_ne!(b, other, "a nonce was repeated");
        read(&keyring, [&a, &b, &c]).unwrap();
        let plain = b"edits".to_vec();
        for records in [
            [&a, &c, &b],
            [&a, &other, &c],
            [&a, &b, &b],
            [&a, &b, &plain],
        ] {
            assert!(matches!(
                read(&keyring, records),
                Err(Error::Corrupt { .. })
            ));
        }
        let error = read(&Keyring::seeded(2), [&a, &b, &c]).unwrap_err();
        assert!(error.is_wrong_key(), "{error}");
    }
}
